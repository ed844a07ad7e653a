"""Run change scripts on a snapshot as runmqsc would: it skips a command that fails, and goes on."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from pathlib import PurePath
from typing import Final

from clwl_spark.checks.findings import Cause, Finding
from clwl_spark.checks.review.edits import Edit, edits_between
from clwl_spark.checks.review.result import Kind, concern
from clwl_spark.checks.review.statements import (
    UNNAMED,
    Key,
    Statement,
    rejected_line,
    statements_in,
    unreadable,
)
from clwl_spark.errors import InputError, did_you_mean
from clwl_spark.mq.attributes import OBJECT_TABLES
from clwl_spark.mq.read.mqsc import Command
from clwl_spark.mq.read.naming import Section
from clwl_spark.mq.read.records import DisplayObject, Reject, Script
from clwl_spark.mq.read.scan import scan
from clwl_spark.mq.read.state import gather
from clwl_spark.mq.read.texts import FileReading, observer_of
from clwl_spark.paths.changes.changed_tables import apply_readings
from clwl_spark.paths.network import Network
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.snapshots.project import Entry
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import QUEUE_STATUS, QUEUES, TABLES
from clwl_spark.tables import columns as c

_REQUIRED: Final = {
    "SDR": ("CONNAME", "XMITQ"),
    "SVR": ("XMITQ",),
    "RQSTR": ("CONNAME",),
    "CLUSSDR": ("CONNAME",),
}
_TYPE_FIRST: Final = re.compile(r"[^)]*\)[\s,]*CHLTYPE\b", re.IGNORECASE)
_EXISTS: Final = "it already exists, and the command has no REPLACE"
_MISSING: Final = "it does not exist"


class UnknownTargetError(InputError):
    """A script is for an unknown queue manager. The arguments are the file, the name and a hint."""

    def __str__(self) -> str:
        file, qmgr, hint = self.args
        return (
            f"cannot tell where {file} runs, because there is no queue manager {qmgr}. "
            f"Name the file QMGR.mqsc, or use --observer QMGR; {hint}"
        )


class Scripts(dict[str, str]):
    """The texts of scripts by file name, with the project file's entries and the skipped files."""

    def __init__(self) -> None:
        """Start without scripts."""
        super().__init__()
        self.entries: dict[str, Entry] = {}
        self.skipped: dict[str, str] = {}

    def only(self, files: Iterable[str]) -> "Scripts":
        """Return some of the scripts."""
        found = Scripts()
        found.update({x: self[x] for x in files})
        found.entries, found.skipped = self.entries, self.skipped
        return found


@dataclass(frozen=True, slots=True)
class ScriptRun:
    """The snapshot after some scripts, the commands that ran, and the concerns about the others."""

    snapshot: Snapshot
    statements: Sequence[Statement]
    concerns: Sequence[Finding]


def read_scripts(
    network: Network, texts: Mapping[str, str], observer: str | None
) -> tuple[list[Statement], list[Reject]]:
    """Return the commands of scripts, given by file name, and the lines that cannot be read."""
    statements: list[Statement] = []
    rejects: list[Reject] = []
    for file, text in texts.items():
        own, refused = statements_in(text, file)
        stated = () if observer or not isinstance(texts, Scripts) else texts.entries[file].qmgrs
        named = (replace(x, qmgr=y) if x.qmgr == UNNAMED else x for y in stated for x in own)
        statements += dict.fromkeys(named) or _with_qmgrs(
            own, network.defined, observer_of(observer, file)
        )
        rejects += refused
    return statements, rejects


def run_scripts(network: Network, texts: Mapping[str, str], observer: str | None) -> ScriptRun:
    """Run scripts, given by file name, in order.

    Raises:
        InputError: the queue manager of a script is unknown.
    """
    statements, rejects = read_scripts(network, texts, observer)
    for file in texts.keys() - {x.file for x in statements}:
        if any(isinstance(x, DisplayObject) for x in scan(texts[file])):
            raise InputError(f"{file} is DISPLAY output, not a script; add it to the definitions")
    _check_qmgrs(statements, network.defined)
    run = run_statements(network, statements, rejects)
    used = {x.file for x in statements} | {x.file for x in rejects}
    empty = [x for x in texts if x not in used and lacks_commands(texts[x], or_comments=not used)]
    return replace(run, concerns=[*run.concerns, *map(without_commands, empty)])


def lacks_commands(text: str, *, or_comments: bool = False) -> bool:
    """Return whether a script has text, such as an error log, but no command or definition."""
    events = [*scan(text)] if text.strip() else []
    has_text = bool(events or (or_comments and text.strip()))
    return has_text and not any(isinstance(x, Script | DisplayObject) for x in events)


def without_commands(file: str) -> Finding:
    """Report a script in which no command was read."""
    text, fix = f"no MQSC command was read in {file}", "check that this is the right file"
    return concern(Kind.UNREADABLE, Verdict.UNKNOWN, text, [Cause("", "no command", file)], fix=fix)


def run_statements(
    network: Network,
    statements: Sequence[Statement],
    rejects: Sequence[Reject] = (),
    result: Snapshot | None = None,
) -> ScriptRun:
    """Run commands in order. `result` is the snapshot after them, if the caller has it."""
    objects = _Objects(network)
    failures = {x: why for x in statements if (why := objects.run(x))}
    tried = [x for x in statements if x.qmgr and x.action and x not in failures]
    snapshot, refused = (
        (result, []) if result and not failures else applied(network.snapshot, tried)
    )
    reasons = {(x.file, x.line): x for x in (*rejects, *refused)}
    ran = [x for x in tried if (x.file, x.line) not in reasons]
    concerns = [*_rejections(snapshot, failures, ran), *objects.warnings]
    for x in statements:
        reject = reasons.pop((x.file, x.line), None)
        if why := reject.reason if reject else x.problem:
            concerns.append(unreadable(x, why))
    concerns += (unreadable(rejected_line(x), x.reason) for x in reasons.values())
    return ScriptRun(snapshot, ran, concerns)


def applied(snapshot: Snapshot, statements: Iterable[Statement]) -> tuple[Snapshot, list[Reject]]:
    """Return the snapshot after some commands, and those of them that could not be applied."""
    readings = []
    for (file, qmgr), own in groupby(statements, key=lambda x: (x.file, x.qmgr)):
        events = tuple(
            Script(x.line, x.text, x.action.partition(" ")[0], cut=x.is_cut) for x in own
        )
        states, rejects = gather([Section(qmgr, "", events)], file)
        readings.append(FileReading(file, tuple(states), tuple(rejects)))
    return apply_readings(snapshot, readings) if readings else (snapshot, [])


def _with_qmgrs(
    statements: Sequence[Statement], known: Collection[str], observer: str | None
) -> list[Statement]:
    """Name the commands' queue manager after the observer, or else the file or its folder."""
    if not statements:
        return []
    path, by_upper = PurePath(statements[0].file), {x.upper(): x for x in known}
    words = [x for x in re.split(r"[-_. ]", path.stem) if x.upper() in by_upper]
    guesses = (path.stem, *(words if len(words) == 1 else ()), path.parent.name)
    found = (x if x in known else by_upper.get(x.upper()) for x in guesses)
    name = next(filter(None, found), None)
    if observer and (observer in known or observer not in (path.stem, path.parent.name)):
        name = observer
    # change.mqsc is for the only queue manager, but QM2.mqsc is not for QM1.
    elif not name and len(known) == 1 and not path.stem.isupper():
        (name,) = known
    return [
        replace(x, qmgr=name or observer or path.stem) if x.qmgr == UNNAMED else x
        for x in statements
    ]


def _check_qmgrs(statements: Sequence[Statement], known: Collection[str]) -> None:
    """Accept an unknown queue manager only if its script defines a channel named after it."""
    new = {
        x.qmgr
        for x in statements
        if x.command
        and (x.command.verb, x.command.kind) == ("DEFINE", "channel")
        and x.qmgr in x.command.name
    }
    for x in statements:
        if x.qmgr and x.qmgr not in known and x.qmgr not in new:
            raise UnknownTargetError(x.file, x.qmgr, did_you_mean(x.qmgr, known))


@dataclass
class _Objects:
    """Tracks which objects exist while scripts run. Ingest is more lenient than MQ about that."""

    network: Network
    types: dict[Key, str | None] = field(default_factory=dict)
    emptied: set[Key] = field(default_factory=set)
    local_queues: dict[Key, Mapping[str, str]] = field(default_factory=dict)
    warnings: list[Finding] = field(default_factory=list)

    def run(self, statement: Statement) -> str:
        """Return why MQ would reject a command. If it would not, record the command's effect."""
        command, key = statement.command, statement.key
        if statement.action.startswith(("CLEAR Q", "MOVE Q")):
            self.emptied.add(key)
        if not statement.qmgr or key[2].startswith("SYSTEM.") or statement.problem:
            return ""
        if not command or command.kind == "qmgr" or not statement.is_stored:
            return ""
        subtype = command.subtype or command.attributes.get("CHLTYPE", "")
        if why := self._conflict(statement, command, subtype):
            return why
        if subtype == "QLOCAL":
            queue = self._local_queue_after(key, command)
            if queue.get("USAGE") == "XMITQ" and (queue.get("CLUSTER") or queue.get("CLUSNL")):
                return "a transmission queue cannot be shared in a cluster"
            self.local_queues[key] = queue
        if (
            command.kind == "channel"
            and command.verb != "DELETE"
            and not _TYPE_FIRST.match(statement.text)
        ):
            why = "except on z/OS, CHLTYPE must come directly after the channel's name"
            self.warnings.append(unreadable(statement, why))
        self._warn_if_in_use(statement, command)
        if command.verb != "ALTER":
            self.types[key] = subtype if command.verb == "DEFINE" else None
        return ""

    def _local_queue_after(self, key: Key, command: Command) -> Mapping[str, str]:
        """Return the attributes that a command states, with the usage and cluster that it keeps."""
        if command.verb != "ALTER":
            return command.attributes
        row = self.network.row(QUEUES, key[0], c.QUEUE, command.name)
        stored = {"USAGE": row.get(c.USAGE) or "", "CLUSTER": row.get(c.CLUSTER) or ""}
        # A row does not show whether its cluster comes from a namelist.
        cleared = {"CLUSTER": ""} if "CLUSNL" in command.attributes else {}
        return {**self.local_queues.get(key, stored), **cleared, **command.attributes}

    def _type(self, key: Key) -> str | None:
        """Return an object's type, which can be blank, or None if there is no such object."""
        qmgr, kind, name = key
        if key in self.types:
            return self.types[key]
        for table, x in OBJECT_TABLES.items():
            if x.kind == kind and (row := self.network.row(TABLES[table], qmgr, x.name, name)):
                return str(row.get(c.QTYPE) or row.get(c.CHLTYPE) or x.subtypes[0])
        stored = self.network.rows(TABLES["definitions"], qmgr, c.OBJECT, name)
        return next((x[c.SUBTYPE] or "" for x in stored if x[c.KIND] == kind), None)

    def _conflict(self, statement: Statement, command: Command, subtype: str) -> str:
        existing, network = self._type(statement.key), self.network
        if existing and subtype and existing != subtype:
            return f"it is a {existing}, not a {subtype}"
        if command.verb == "DEFINE":
            missing = [x for x in _REQUIRED.get(subtype, ()) if x not in statement.keywords]
            if command.kind == "sub" and not statement.keywords & {"TOPICSTR", "TOPICOBJ"}:
                missing = ["TOPICSTR or TOPICOBJ"]
            if missing and "LIKE" not in statement.keywords:
                return f"it needs {' and '.join(missing)}"
            return _EXISTS if existing is not None and not command.replace else ""
        if existing is None:
            is_complete = network.has_all_queues if command.kind == "queue" else network.is_scripted
            if is_complete(statement.qmgr) or statement.key in self.types:
                return _MISSING
            if command.verb == "DELETE":
                why = f"the definitions of {statement.qmgr} are incomplete, and lack {command.name}"
                self.warnings.append(unreadable(statement, why))
        needs_type = (command.verb, command.kind, subtype) == ("ALTER", "channel", "")
        return "ALTER CHANNEL needs CHLTYPE" if needs_type else ""

    def _warn_if_in_use(self, statement: Statement, command: Command) -> None:
        """Warn of a DELETE that the captured status would block. It may be different by then."""
        if (command.verb, command.subtype) == ("DELETE", "QLOCAL"):
            status = self.network.row(QUEUE_STATUS, statement.qmgr, c.QUEUE, command.name)
            is_emptied = "PURGE" in statement.keywords or statement.key in self.emptied
            columns = (c.IPPROCS, c.OPPROCS, *(() if is_emptied else (c.CURDEPTH,)))
            if shown := " ".join(f"{x.upper()}({status[x]})" for x in columns if status.get(x)):
                text = f"MQ rejects the DELETE of {command.name} while it still has {shown}"
                self.warnings.append(concern(Kind.REJECTED, Verdict.OK, text, [statement.cause]))


def _rejections(
    snapshot: Snapshot, failures: Mapping[Statement, str], ran: Sequence[Statement]
) -> Iterator[Finding]:
    """Report rejected commands. They are harmless if the result is what the script asks for."""
    repeated = [x for x, why in failures.items() if why == _EXISTS]
    forced, _ = applied(
        snapshot, (replace(x, text=f"{x.text.rstrip('; ')} REPLACE") for x in repeated)
    )
    differing = {(x.qmgr, x.kind, x.name): {*x.keywords} for x in edits_between(snapshot, forced)}
    defined = {x.key for x in ran if x.command and x.command.verb == "DEFINE"}
    for x, why in failures.items():
        is_redundant = why == _MISSING and x.action.startswith("DEL") and x.key in defined
        is_redundant |= why == _EXISTS and not differing.get(x.key, set()) & x.keywords
        if why in (_MISSING, _EXISTS) and re.search(r"(?i)\bIGNSTATE\s*\(\s*YES", x.text):
            continue
        text = f"MQ would reject {x.action}({x.key[2]}) on {x.qmgr}: {why}"
        yield concern(Kind.REJECTED, Verdict.OK if is_redundant else Verdict.HARM, text, [x.cause])


def resets(edits: Iterable[Edit]) -> Iterator[Finding]:
    """Report the attributes that change only because a new DEFINE does not repeat them."""
    for edit in edits:
        own = [x for x in edit.statements if x.key[1] == edit.kind]
        defines = [at for at, x in enumerate(own) if x.command and x.command.verb == "DEFINE"]
        if not (defines and edit.old and edit.is_altered):
            continue
        stated = {y.removeprefix("NO") for x in own[defines[-1] :] for y in x.keywords}
        stated |= {"CLUSTER", "CLUSNL"} if stated & {"CLUSTER", "CLUSNL"} else set()
        if lost := " ".join(edit.old.text(x) for x in edit.keywords if x not in stated):
            text = f"{edit.name} on {edit.qmgr} loses {lost}, which the new definition omits"
            fix = "use ALTER, or repeat these attributes"
            yield concern(Kind.RESET, Verdict.OK, text, [own[defines[-1]].cause], fix=fix)
