"""`clwl collect`: save the DISPLAY output of running queue managers, and ingest it as a snapshot.

Collecting needs no lake, and works where PySpark is not installed. Only ingesting imports it.
"""

from __future__ import annotations

import shlex
import sys
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.cli.base.exit_codes import ANYTHING_ELSE
from clwl_spark.cli.base.options import Options, TableAccess, flag, switch
from clwl_spark.cli.base.runner import Common, open_lake, open_screen, showing_progress
from clwl_spark.cli.commands import ingest
from clwl_spark.errors import GateError, UsageError
from clwl_spark.rows import optional_json

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.ingest.ingest import IngestSummary
    from clwl_spark.logs import OnProgress
    from clwl_spark.snapshots.collect.client import CollectLimits
    from clwl_spark.snapshots.collect.run import Replies

_MAX_CONCURRENT: Final = 200
_LONGEST_SECONDS: Final = 24 * 3600


@dataclass(frozen=True)
class CollectOptions(Options):
    inventory: Path | None = flag(
        "INVENTORY",
        "YAML file that lists the queue managers, their URLs and where the credentials are.",
        kind=Path,
    )
    script: bool = switch(
        "--script",
        "Do not connect to MQ. Print the DISPLAY commands that collect would run, as a script "
        "that you can run yourself with runmqsc.",
    )
    out: Path = flag(
        "--out DIR",
        "Folder for the queue managers' replies. Each run saves them in a new subfolder named "
        "after its date and time.",
        default=Path("collected"),
        kind=Path,
    )
    snapshot: str | None = flag(
        "--snapshot ID",
        "Store the collected configuration in the lake as a snapshot with this name, even if "
        "nothing has changed. Default name: the date and time of the run.",
    )
    always: bool = switch(
        "--always",
        "Store the collected configuration in the lake even if it is the same as last time, to "
        "record the current queue depths.",
    )
    allow_gaps: bool = switch(
        "--allow-gaps",
        "Exit with code 0 even if some queue managers do not answer, as long as at least one does.",
    )
    concurrency: int = flag(
        "--concurrency N", "Number of queue managers to query at the same time.", default=8
    )
    timeout: str = flag(
        "--timeout DURATION",
        "Time limit for one DISPLAY command and its whole reply, such as 40s or 2m.",
        default="40s",
    )
    retries: int = flag(
        "--retries N",
        "How many times to repeat a DISPLAY command after a timeout, network error or server "
        "error.",
        default=2,
    )
    deadline: str = flag(
        "--deadline DURATION",
        "Time limit for the whole collection, such as 10m. Queue managers that have not answered "
        "by then are reported as not collected.",
        default="10m",
    )
    max_reply_mb: int = flag(
        "--max-reply-mb N", "Size limit for the reply to one DISPLAY command, in MiB.", default=64
    )
    keep: str | None = flag(
        "--keep DURATION",
        "Delete the replies in --out that are older than this, such as 30d. Only files that "
        "collect wrote are deleted. Default: keep all.",
    )
    time_zone: str | None = flag(
        "--time-zone ZONE",
        "The time zone of the queue managers, such as Europe/Paris. With it, a change since the "
        "last snapshot applies from its ALTDATE and ALTTIME. Default: the setting time_zone.",
    )

    def __post_init__(self) -> None:
        from clwl_spark.settings import parse_time_zone

        if self.script:
            return
        if self.inventory is None:
            raise UsageError(
                "no inventory was specified. Pass the YAML file that lists your queue managers, or "
                "use --script to print the DISPLAY commands"
            )
        if self.snapshot is not None and not self.snapshot.strip():
            raise UsageError("the snapshot name is blank; specify a name, or omit --snapshot")
        self.limits()
        self.retention()
        parse_time_zone(self.time_zone)

    def retention(self) -> timedelta | None:
        """Parse --keep: how long the queue managers' saved replies are kept; None = always."""
        from clwl_spark.settings import parse_duration

        try:
            return None if self.keep is None else parse_duration(self.keep)
        except (UsageError, OverflowError):
            raise UsageError(f"--keep must be a duration such as 30d, not {self.keep!r}") from None

    def limits(self) -> CollectLimits:
        """Parse and check the concurrency, time, retry and size limits for MQ's REST requests."""
        from clwl_spark.mq.text.limits import DUMP_BYTES
        from clwl_spark.snapshots.collect.client import CollectLimits

        return CollectLimits(
            _check_range("--concurrency", self.concurrency, 1, _MAX_CONCURRENT),
            _parse_seconds("--timeout", self.timeout),
            _check_range("--retries", self.retries, 0, 100),
            _parse_seconds("--deadline", self.deadline),
            _check_range("--max-reply-mb", self.max_reply_mb, 1, DUMP_BYTES >> 20) << 20,
        )


@dataclass(frozen=True, slots=True)
class Collection:
    """The saved replies, and the snapshot that has them.

    Attributes:
        replies: the folder, and the result of each queue manager.
        snapshot_id: the new snapshot, or the latest one if nothing changed; None = not ingested.
        ingest: the summary of the new snapshot; None = none was created.
        last_known: the gaps whose definitions were kept from the previous snapshot.
        deleted_files: the number of files of earlier runs that `keep` deleted.
    """

    options: CollectOptions
    replies: Replies
    snapshot_id: str | None = None
    ingest: IngestSummary | None = None
    last_known: tuple[str, ...] = ()
    deleted_files: int = 0

    @property
    def is_unchanged(self) -> bool:
        """Whether no snapshot was created, because the replies match the latest snapshot."""
        return self.snapshot_id is not None and self.ingest is None

    @property
    def failed(self) -> bool:
        """Whether no queue manager answered, or some did not and --allow-gaps is not set."""
        return not self.replies.answered or bool(self.replies.gaps and not self.options.allow_gaps)

    def to_json(self) -> dict[str, Any]:
        replies = self.replies
        return {
            "folder": str(replies.folder),
            "started": replies.started.isoformat().replace("+00:00", "Z"),
            "collected": [x.qmgr for x in replies.answered],
            "gaps": [
                {"qmgr": x.qmgr, "reason": x.gap, "last_known": x.qmgr in self.last_known}
                for x in replies.gaps
            ],
            "warnings": [{"qmgr": x.qmgr, "reason": y} for x in replies.qmgrs for y in x.refused],
            "snapshot_id": self.snapshot_id,
            "deleted_files": self.deleted_files,
            "unchanged": self.is_unchanged,
            "ingest": optional_json(self.ingest),
        }


def run(options: CollectOptions, progress: OnProgress | None = None) -> Collection:
    """Send DISPLAY commands to the inventory's queue managers; save replies in a dated folder.

    If any answered, the replies of earlier runs that are older than --keep are deleted.

    Raises:
        InputError: the inventory is invalid. No queue manager has been contacted.
        UsageError: the folder cannot be created.
    """
    from clwl_spark.logs import ignore_progress
    from clwl_spark.snapshots.collect.inventory import read_inventory
    from clwl_spark.snapshots.collect.run import collect_replies, delete_expired

    targets = read_inventory(Path(options.inventory or ""))
    replies = collect_replies(targets, options.out, options.limits(), progress or ignore_progress)
    keep = options.retention()
    if keep is None or not replies.answered:  # An outage must not delete the last good replies.
        return Collection(options, replies)
    deleted = delete_expired(options.out, replies.started, keep)
    return Collection(options, replies, deleted_files=deleted)


def ingest_access(collection: Collection) -> TableAccess:
    folder = collection.replies.folder
    return ingest.IngestOptions([folder], folder.name).table_access()


def ingest_collection(context: Context, collection: Collection) -> Collection:
    """Store the queue managers' replies as a snapshot, unless none answered or nothing changed.

    Raises:
        UsageError: the lake already has a snapshot of that name.
    """
    from clwl_spark.lakehouse.ingest.gaps import Previous
    from clwl_spark.lakehouse.ingest.last_known import keep_last_known
    from clwl_spark.lakehouse.stored_snapshots.capture_log import write_log
    from clwl_spark.snapshots.catalog import snapshot_catalog
    from clwl_spark.tables import SNAPSHOTS
    from clwl_spark.tables import columns as c

    options, replies, lake = collection.options, collection.replies, context.lake
    if not replies.answered:
        return collection
    catalog = snapshot_catalog(lake, or_empty=True)
    latest = catalog.valid[-1] if catalog.valid else None
    may_skip = not (replies.gaps or options.always or options.snapshot)
    if may_skip and latest and latest is catalog.ordered[-1]:
        # A snapshot's source is its folder, whose name ends with the digest of its state.
        sources = {x[c.SNAPSHOT_ID]: x[c.SOURCE] or "" for x in lake.rows(SNAPSHOTS.name)}
        if sources[latest.snapshot_id].endswith(f"Z-{replies.digest}"):
            return replace(collection, snapshot_id=latest.snapshot_id)
    name = options.snapshot or replies.folder.name
    if name in catalog.names:
        # Merging into it would keep the objects that have been deleted since.
        raise UsageError(
            f"snapshot '{name}' already exists. The collected replies are saved in "
            f"{replies.folder}; store them under a new name with `clwl ingest`"
        )
    kept = []
    if replies.gaps:
        gaps = keep_last_known(Previous.of(lake, latest) if latest else Previous(), replies)
        write_log(lake, name, gaps)
        kept = sorted(gap.qmgr for gap in gaps if gap.kept_from)
    files = ingest.IngestOptions(
        [replies.folder], name, replies.started, time_zone=options.time_zone
    )
    summary = ingest.run(context, files, is_collected=True)
    return replace(collection, snapshot_id=name, ingest=summary, last_known=tuple(kept))


def _check_range(option: str, value: int, minimum: int, maximum: int) -> int:
    if not minimum <= value <= maximum:
        raise UsageError(f"{option} must be between {minimum} and {maximum}, not {value}")
    return value


def _parse_seconds(option: str, text: str) -> float:
    """Parse a duration such as 40s into seconds; reject it unless above 0 and at most 24h."""
    from clwl_spark.settings import parse_duration

    try:
        seconds = parse_duration(text).total_seconds()
    except (UsageError, OverflowError):
        seconds = 0
    if not 0 < seconds <= _LONGEST_SECONDS:
        raise UsageError(f"{option} must be a duration up to 24h, such as 40s or 10m, not {text!r}")
    return seconds


def main(common: Common, options: CollectOptions) -> int:
    """Collect the cluster's state from running queue managers, through MQ's REST API.

    Sends only DISPLAY commands, and saves the replies in a dated folder. With --lake or --catalog,
    it also creates a snapshot, unless nothing has changed. Exits with code 1 if some queue
    managers did not answer, and with code 3 if none did.

    [bold]Examples[/bold]

    clwl collect inventory.yml --out exports

    clwl collect inventory.yml --lake build/lake --allow-gaps

    clwl collect --script > display.mqsc
    """
    from clwl_spark.cli.screen.streams import Screen
    from clwl_spark.settings import read_settings
    from clwl_spark.snapshots.collect.client import display_script

    screen = Screen(sys.stdout, as_json=common.as_json, quiet=common.quiet)
    if options.script:
        screen.document({"script": display_script()})
        screen.write("" if common.as_json else display_script())
        return 0
    overrides = {"lake": common.lake, "catalog": common.catalog, "log": common.log}
    settings = read_settings(common.config, common.assignments, overrides)
    has_lake = bool(settings.lake or settings.catalog)
    if not has_lake and (options.snapshot or options.always):
        raise UsageError(
            "--snapshot and --always store the collected configuration in a lake, but none was "
            "specified. Add --lake or --catalog"
        )
    screen = open_screen(common, options, settings, with_spark=False)
    with screen.progress("collecting") as progress:
        collection = run(options, progress)
    screen.note(*gap_notes(collection.replies))
    if has_lake and collection.replies.answered:
        _ingest_and_print(common, collection)
    else:
        screen.document(collection.to_json())
        screen.show(*_summary_lines(collection))
    if not collection.replies.answered:
        return ANYTHING_ELSE
    return GateError.exit_code if collection.failed else 0


def gap_notes(replies: Replies) -> Iterator[str]:
    """Yield a line for each queue manager that did not answer, and for each rejected command."""
    for result in replies.qmgrs:
        if result.gap:
            yield f"{result.qmgr} was not collected: {result.gap}"
        yield from (f"warning: {result.qmgr}: {x}" for x in result.refused)


def ingest_notes(collection: Collection) -> Iterator[str]:
    """Yield the ingest's notes, without the rejects of the replies that `gap_notes` covers."""
    if collection.ingest:
        summary = collection.ingest.to_json()
        gaps = {str(collection.replies.folder / gap.file) for gap in collection.replies.gaps}
        rejects = [reject for reject in summary["rejects"] if reject["file"] not in gaps]
        yield from ingest.problem_notes({**summary, "rejects": rejects})


def _ingest_and_print(common: Common, collection: Collection) -> None:
    from clwl_spark.cli.screen.snapshots import ingest_table

    tables = ingest_access(collection)
    with open_lake(common, collection.options, tables=tables) as (context, screen):
        with showing_progress(context, screen, "ingesting") as reporting:
            collection = ingest_collection(reporting, collection)
        screen.document(collection.to_json())
        screen.show(*_summary_lines(collection))
        if collection.ingest:
            screen.note(*ingest_notes(collection))
            screen.show(ingest_table(collection.ingest.to_json()))


def _summary_lines(collection: Collection) -> Iterator[str]:
    replies = collection.replies
    count = f"{len(replies.answered):,} of {len(replies.qmgrs):,} queue manager(s)"
    yield f"Collected {count} into {replies.folder}"
    if replies.gaps:
        yield f"Not collected, so their view is unknown: {', '.join(x.qmgr for x in replies.gaps)}"
    if collection.last_known:
        yield f"Definitions kept from the previous snapshot: {', '.join(collection.last_known)}"
    if collection.deleted_files:
        yield f"Deleted {collection.deleted_files:,} file(s) older than {collection.options.keep}"
    if collection.is_unchanged:
        yield f"Nothing changed since snapshot {collection.snapshot_id}, so none was created."
    elif replies.answered and not collection.ingest:
        arguments = ["clwl", "ingest", str(replies.folder), "--snapshot", replies.folder.name]
        yield f"To create a snapshot: {shlex.join(arguments)} --lake LAKE"
