"""Query all queue managers, a few at a time and within a deadline, and save their replies.

A collection is a folder with one JSON file per queue manager, which `clwl ingest` reads. Its name
ends with a digest of what the replies mean for a snapshot, which shows whether anything changed.
"""

import hashlib
import json
import random
import re
import secrets
import shutil
import ssl
import threading
import time
import warnings
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote, unquote, urlsplit

import structlog
from urllib3.exceptions import InsecureRequestWarning

from clwl_spark.errors import UsageError, first_names
from clwl_spark.logs import OnProgress
from clwl_spark.mq.attributes import Role, columns_with_role
from clwl_spark.mq.read.assemble import assemble_rows
from clwl_spark.mq.read.dumps import LAST_KNOWN
from clwl_spark.mq.read.records import SourcedRow
from clwl_spark.mq.read.rest import FAILED, GAP
from clwl_spark.mq.read.texts import parse_file
from clwl_spark.rows import without_keys
from clwl_spark.snapshots.collect import client
from clwl_spark.snapshots.collect.client import Client, CollectLimits, Login, RequestError
from clwl_spark.snapshots.collect.inventory import Target

_IGNORED_COLUMNS: Final = ("source", "altered")
_QUEUE: Final = re.compile(r"\bQUEUE\(([^()\s]+)\s*\)")
_DYNAMIC: Final = re.compile(r"\bDEFTYPE\((?:TEMP|PERM|SHARE)DYN\s*\)")


def hash_texts(parts: Iterable[str]) -> str:
    """Hash a set of strings, ignoring their order and duplicates."""
    return hashlib.sha256("\n".join(sorted(set(parts))).encode()).hexdigest()[:12]


def _lasting_facts(rows: Sequence[SourcedRow], queues: Iterable[str]) -> Iterator[object]:
    """Yield the values from a queue manager's DISPLAY rows that are hashed to detect a change.

    Values that fluctuate are left out: counts, and dynamic queues such as mqweb's own reply queues.
    `queues` is the output of DISPLAY QUEUE.
    """
    dynamic = {
        found[1] for line in queues if _DYNAMIC.search(line) and (found := _QUEUE.search(line))
    }
    for row in rows:
        values = row.values
        name = str(values.get("queue") or values.get("profile") or values.get("object") or "")
        if name in dynamic and not values.get("cluster"):
            continue
        if row.table == "application_status":
            if values["balanced"] in ("YES", "NO"):
                yield "balanced", values["applname"], values["balanced"]
        elif row.table != "queue_status":
            ignored = (*_IGNORED_COLUMNS, *columns_with_role(row.table, Role.COUNT))
            yield row.table, sorted(without_keys(values, ignored).items())
        elif values["ipprocs"] == 0 and not name.startswith("SYSTEM."):
            yield "no reader", name, bool(values["curdepth"])


_PUBLISHED: Final = re.compile(r"(\d{8}T\d{6}Z)-(?:[0-9a-f]{12}|incomplete)")
_OWN_FILE: Final = re.compile(r"(?P<qmgr>[^~]+)(?:~\d+)?(?:(?P<json>\.json)|~last-known\d*\.mqsc)")


@contextmanager
def hidden_folder(out: Path) -> Iterator[Path]:
    """Yield a new dot-folder under `out`, and delete it afterwards unless it was renamed.

    Raises:
        UsageError: the folder cannot be created.
    """
    folder = out / f".collecting-{secrets.token_hex(4)}"
    try:
        folder.mkdir(parents=True)
    except OSError as error:
        raise UsageError(
            f"cannot write to --out {out} ({error.strerror}). Specify a writable folder"
        ) from error
    try:
        yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def delete_expired(out: Path, now: datetime, keep: timedelta) -> int:
    """Delete the saved DISPLAY replies older than `keep`, and return the number of files.

    Links, renamed folders and other files stay, and so does a folder that still contains any.
    """
    deleted = 0
    for folder in out.iterdir():
        name = _PUBLISHED.fullmatch(folder.name)
        if not name or folder.is_symlink() or not folder.is_dir():
            continue
        try:
            age = now.replace(microsecond=0) - datetime.fromisoformat(name[1])
            if age <= keep:
                continue
            files = [file for file in folder.iterdir() if _is_collected_file(file)]
            for file in files:
                file.unlink()
                deleted += 1
            if files and not any(folder.iterdir()):
                folder.rmdir()
        except (OSError, ValueError) as error:
            why = f"the old replies in {folder} were not deleted: {error}"
            structlog.get_logger().warning("not deleted", why=why)
    return deleted


def _is_collected_file(path: Path) -> bool:
    name = _OWN_FILE.fullmatch(path.name)
    if not name or path.is_symlink() or not path.is_file():
        return False
    qmgr = unquote(name["qmgr"])
    start_of_replies = f'[\n {{\n  "qmgr": "{qmgr}",\n  "command": "DISPLAY '
    start = start_of_replies if name["json"] else LAST_KNOWN
    with path.open(encoding="utf-8", errors="replace") as file:
        return file.read(len(start)) == start


def file_names(qmgrs: Sequence[str]) -> dict[str, str]:
    """Give each queue manager a file name that is not hidden and is unique ignoring case."""
    names: dict[str, str] = {}
    taken: set[str] = set()
    for number, qmgr in enumerate(qmgrs, 1):
        stem = re.sub(r"^\.", "%2E", quote(qmgr, safe=""))
        names[qmgr] = f"{stem}~{number}.json" if stem.lower() in taken else f"{stem}.json"
        taken.add(stem.lower())
    return names


def save_records(path: Path, records: Sequence[Mapping[str, Any]]) -> None:
    """Write a queue manager's replies as JSON, indented so that each object has its own line."""
    path.write_text(json.dumps(records, indent=1) + "\n", encoding="utf-8")


def read_saved_rows(path: Path) -> list[SourcedRow]:
    states = parse_file(path.read_text(encoding="utf-8"), path.name).states
    return [row for state in states for row in assemble_rows([state])[0]]


INCOMPLETE: Final = "incomplete"
_POLL_SECONDS: Final = 0.1
_LONGEST_BACKOFF: Final = 30
_MAX_DOUBLINGS: Final = 20


@dataclass(frozen=True, slots=True)
class QmgrResult:
    """What was collected from one queue manager.

    Attributes:
        qmgr: its name.
        file: the name of its file in the collection's folder.
        gap: why its view is unknown; '' = it answered.
        refused: optional commands that failed, each with the reason.
        digest: a hash of its state; '' for a gap.
        repository_for: the clusters in which it is a full repository.
    """

    qmgr: str
    file: str
    gap: str = ""
    refused: tuple[str, ...] = ()
    digest: str = ""
    repository_for: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Replies:
    """A folder of saved replies.

    Attributes:
        folder: named after the start time and `digest`.
        started: when the first request was sent.
        digest: a hash of the state of all queue managers, or `INCOMPLETE` if there is a gap.
        qmgrs: the results, in the order of the inventory.
    """

    folder: Path
    started: datetime
    digest: str
    qmgrs: tuple[QmgrResult, ...]

    @property
    def gaps(self) -> list[QmgrResult]:
        """The results of the queue managers that did not answer all required DISPLAY commands."""
        return [result for result in self.qmgrs if result.gap]

    @property
    def answered(self) -> list[QmgrResult]:
        return [result for result in self.qmgrs if not result.gap]


def collect_replies(
    targets: Sequence[Target], out: Path, limits: CollectLimits, progress: OnProgress
) -> Replies:
    """Run DISPLAY commands on queue managers over REST, and save the replies in a new folder.

    The folder is under `out`, and appears only when it is complete.

    Raises:
        UsageError: `out` is not a writable folder.
    """
    started = datetime.now(UTC)
    names = file_names([target.name for target in targets])
    unverified = [target.name for target in targets if target.tls.verify_mode == ssl.CERT_NONE]
    if unverified:
        why = (
            "the TLS certificates of these queue managers are not checked, so credentials could "
            "be intercepted. In the inventory file, replace `verify: false` with ca_file"
        )
        structlog.get_logger().warning(
            "TLS is not verified", qmgrs=first_names(unverified), why=why
        )
    with hidden_folder(out) as hidden, warnings.catch_warnings():
        warnings.simplefilter("ignore", InsecureRequestWarning)
        credentials = {(target.user, target.password) for target in targets}
        logins = {(user, password): Login(user, password, out) for user, password in credentials}
        run = _Run(limits, time.monotonic() + limits.deadline, logins)
        visits = [_Visit(target, hidden / names[target.name], run) for target in targets]
        _run_visits(visits, run, progress)

        # A visit without a result has run into the deadline.
        results = tuple(visit.result or visit.give_up(visit.out_of_time()) for visit in visits)
        if any(result.gap for result in results):
            digest = INCOMPLETE
        else:
            digest = hash_texts(f"{result.qmgr} {result.digest}" for result in results)
        named_at = started
        while (folder := out / f"{named_at:%Y%m%dT%H%M%SZ}-{digest}").exists():
            named_at += timedelta(seconds=1)  # Another collection has this second.
        return Replies(hidden.rename(folder), started, digest, results)


@dataclass(slots=True)
class _Run:
    """What the visits share.

    Attributes:
        end: the deadline, on the monotonic clock.
        stop: set at the deadline and on Ctrl-C.
        logins: by user and password.
    """

    limits: CollectLimits
    end: float
    logins: dict[tuple[str, str], Login] = field(repr=False)
    stop: threading.Event = field(default_factory=threading.Event)


def _run_visits(visits: Sequence["_Visit"], run: _Run, progress: OnProgress) -> None:
    # A visit that waits for a retry holds no thread and then joins the end of the queue, so that
    # servers that are down do not use up the deadline before the others have had their turn.
    waiting = list(visits)
    running: dict[Future[None], _Visit] = {}
    done = 0
    progress("queue managers", done, len(visits))
    with ThreadPoolExecutor(run.limits.concurrency) as pool:
        try:
            while (waiting or running) and time.monotonic() < run.end:
                now = time.monotonic()
                due = [visit for visit in waiting if visit.not_before <= now]
                waiting = [visit for visit in waiting if visit.not_before > now]
                running |= {pool.submit(visit.attempt): visit for visit in due}
                if not running:
                    time.sleep(_POLL_SECONDS)
                for future in wait(running, _POLL_SECONDS, FIRST_COMPLETED).done:
                    future.result()
                    visit = running.pop(future)
                    if visit.result is None:
                        waiting.append(visit)
                    else:
                        done += 1
                        progress("queue managers", done, len(visits))
        finally:
            run.stop.set()
            pool.shutdown(cancel_futures=True)


class _Visit:
    """The progress of one queue manager. If a required command fails, only the reason is saved."""

    def __init__(self, target: Target, path: Path, run: _Run) -> None:
        self.result: QmgrResult | None = None
        self.not_before = 0.0
        self._target = target
        self._path = path
        self._run = run
        self._todo = [client.QMGR]
        self._records: list[dict[str, Any]] = []
        self._refused: list[str] = []
        self._failures = 0
        self._last_error = ""

    def attempt(self) -> None:
        """Send a queue manager's remaining DISPLAY commands over REST, trying each of its URLs.

        If all fail, schedule a retry or give up.
        """
        errors: list[RequestError] = []
        reasons: list[str] = []
        for url in self._target.urls:
            try:
                self.result = self._run_remaining_commands(url)
            except RequestError as error:
                errors.append(error)
                reasons.append(f"{urlsplit(url).netloc}: {error}")
            if self.result or self._run.stop.is_set():
                return
        self._last_error = "; ".join(reasons)
        self._failures += 1
        has_retries_left = self._failures <= self._run.limits.retries
        if has_retries_left and any(error.is_temporary for error in errors):
            doublings = min(self._failures - 1, _MAX_DOUBLINGS)
            backoff = min(self._run.limits.backoff * 2**doublings, _LONGEST_BACKOFF)
            # The random factor keeps the retries for one server's queue managers apart.
            backoff *= random.uniform(1, 1.5)  # noqa: S311
            requested_delay = max(error.retry_after for error in errors)
            self.not_before = time.monotonic() + max(backoff, requested_delay)
            if self.not_before > self._run.end:
                self.result = self.give_up(self.out_of_time())
        elif self._todo[0] in client.REQUIRED or len(self._todo) == 1:
            self.result = self.give_up(self._last_error)
        else:
            self._skip(self._last_error)

    def out_of_time(self) -> str:
        if self._last_error:
            return f"{self._last_error} (no time for a retry before the --deadline)"
        return "not collected before the --deadline. Increase --deadline or --concurrency"

    def give_up(self, reason: str) -> QmgrResult:
        """End a queue manager's collection, and save the replies if all required ones came.

        Otherwise only the reason is saved.
        """
        if self._todo and self._todo[0] not in client.REQUIRED:
            while self._todo:
                self._skip(reason)
            return self._finish()
        self._records = []
        failed_command = self._todo[0] if self._todo else client.QMGR
        save_records(self._path, [self._record(failed_command, GAP, reason)])
        return QmgrResult(self._target.name, self._path.name, gap=reason)

    def _run_remaining_commands(self, url: str) -> QmgrResult:
        target = self._target
        login = self._run.logins[target.user, target.password]
        with closing(Client(target, url, self._run.limits, self._run.stop)) as session:
            while self._todo:
                command = self._todo[0]
                with login.attempt(url, target.proxy):
                    reply = session.display(command)
                if gap := self._accept(command, reply):
                    return self.give_up(gap)
        return self._finish()

    def _accept(self, command: str, reply: client.Reply) -> str:
        """Record a DISPLAY reply and move on; return why if MQ refused a required command."""
        if refusal := client.refusal_reason(reply):
            refusal = " ".join(refusal.split())
            if command in client.REQUIRED:
                return f"MQ refused {command}: {refusal}"
            self._skip(refusal)
            return ""
        self._records.append(self._record(command, "reply", reply))
        if command == client.QMGR:
            self._todo = list(client.commands_for(reply))
        self._todo.remove(command)
        self._failures = 0
        return ""

    def _skip(self, reason: str) -> None:
        command = self._todo.pop(0)
        self._refused.append(f"{command} failed: {reason}")
        self._records.append(self._record(command, FAILED, reason))
        self._failures = 0

    def _finish(self) -> QmgrResult:
        name = self._target.name
        save_records(self._path, self._records)
        rows = read_saved_rows(self._path)
        defined_qmgrs = [
            row.values["qmgr"]
            for row in rows
            if row.table == "queue_managers" and row.values["observer"] == "*"
        ]
        if defined_qmgrs != [name]:
            return self.give_up(f"the reply to {client.QMGR} does not show {name}")
        queues = next(
            record["reply"] for record in self._records if record["command"] == client.QUEUES
        )
        digest = hash_texts(map(repr, _lasting_facts(rows, client.output_lines(queues))))
        self._records = []  # They are saved, and can be large.
        clusters = frozenset(
            str(row.values["cluster"])
            for row in rows
            if (row.values.get("qmgr"), row.values.get("qmtype")) == (name, "REPOS")
        )
        return QmgrResult(
            name,
            self._path.name,
            refused=tuple(self._refused),
            digest=digest,
            repository_for=clusters,
        )

    def _record(self, command: str, key: str, value: object) -> dict[str, Any]:
        now = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        return {"qmgr": self._target.name, "command": command, "time": now, key: value}
