"""Collect DISPLAY output from running queue managers, and ingest it as a snapshot.

Collecting needs no lake, so it has no `Context`. Spark is imported only to ingest.
"""

# ruff: noqa: PLC0415

from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.errors import UsageError
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.settings import duration
from clwl_spark.snapshots.collect.client import Limits
from clwl_spark.snapshots.collect.inventory import read_inventory
from clwl_spark.snapshots.collect.run import Replies, collect_replies, delete_expired
from clwl_spark.text.limits import DUMP_BYTES

if TYPE_CHECKING:
    from clwl_spark.pipeline.snapshots.ingest import IngestSummary
    from clwl_spark.services.context import Context, TableAccess

_MOST_CONCURRENT: Final = 200
_LONGEST_SECONDS: Final = 24 * 3600


@dataclass(frozen=True, slots=True)
class CollectOptions:
    """Which queue managers to ask, and within which limits. These are `clwl collect`'s options."""

    inventory: Path
    out: Path = Path("collected")
    snapshot: str | None = None
    always: bool = False
    allow_gaps: bool = False
    concurrency: int = 8
    timeout: str = "40s"
    retries: int = 2
    deadline: str = "10m"
    max_reply_mb: int = 64
    keep: str | None = None

    def __post_init__(self) -> None:
        if self.snapshot is not None and not self.snapshot.strip():
            raise UsageError("the snapshot name is blank; specify a name, or omit --snapshot")
        self.limits()
        self.retention()

    def retention(self) -> timedelta | None:
        """Return how long replies are kept; None = always."""
        try:
            return None if self.keep is None else duration(self.keep)
        except (UsageError, OverflowError):
            raise UsageError(f"--keep must be a duration such as 30d, not {self.keep!r}") from None

    def limits(self) -> Limits:
        """Return the parsed limits."""
        return Limits(
            _within("--concurrency", self.concurrency, 1, _MOST_CONCURRENT),
            _seconds("--timeout", self.timeout),
            _within("--retries", self.retries, 0, 100),
            _seconds("--deadline", self.deadline),
            _within("--max-reply-mb", self.max_reply_mb, 1, DUMP_BYTES >> 20) << 20,
        )


@dataclass(frozen=True, slots=True)
class Collection:
    """The saved replies, and the snapshot that has them.

    Attributes:
        options: what was asked for.
        replies: the folder, and the result of each queue manager.
        snapshot_id: the new snapshot, or the latest one if nothing changed; None = not ingested.
        ingest: the summary of the new snapshot; None = none was created.
        last_known: the gaps whose definitions were kept from the previous snapshot.
        deleted_files: the number of files of earlier runs that `keep` deleted.
    """

    options: CollectOptions
    replies: Replies
    snapshot_id: str | None = None
    ingest: "IngestSummary | None" = None
    last_known: tuple[str, ...] = ()
    deleted_files: int = 0

    @property
    def is_unchanged(self) -> bool:
        """Whether the snapshot was skipped because the latest one has the same state."""
        return self.snapshot_id is not None and self.ingest is None

    @property
    def failed(self) -> bool:
        """Whether no queue manager answered, or some did not and gaps are not allowed."""
        return not self.replies.answered or bool(self.replies.gaps and not self.options.allow_gaps)

    def footprint(self) -> "TableAccess":
        """Return the tables that `ingest_collection` reads and writes."""
        from clwl_spark.services.ingest import IngestOptions

        return IngestOptions([self.replies.folder], self.replies.folder.name).footprint()

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl collect --json`."""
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
            "ingest": self.ingest.to_json() if self.ingest else None,
        }


def collect(options: CollectOptions, progress: OnProgress = ignore_progress) -> Collection:
    """Ask every queue manager in the inventory, and save the replies in a new dated folder.

    Raises:
        InputError: the inventory is invalid. No queue manager has been contacted.
        UsageError: the folder cannot be created.
    """
    targets = read_inventory(options.inventory)
    replies = collect_replies(targets, options.out, options.limits(), progress)
    keep = options.retention()
    if keep is None or not replies.answered:  # An outage must not delete the last good replies.
        return Collection(options, replies)
    deleted = delete_expired(options.out, replies.started, keep)
    return Collection(options, replies, deleted_files=deleted)


def ingest_collection(context: "Context", collection: Collection) -> Collection:
    """Create a snapshot from the replies, unless nobody answered or nothing has changed.

    Raises:
        UsageError: the lake already has a snapshot of that name.
    """
    from clwl_spark.pipeline.snapshots.last_known import keep_last_known
    from clwl_spark.services.ingest import IngestOptions, ingest
    from clwl_spark.snapshots.catalog import SnapshotCatalog, snapshot_catalog
    from clwl_spark.tables import SNAPSHOTS
    from clwl_spark.tables import columns as c

    options, replies, lake = collection.options, collection.replies, context.lake
    if not replies.answered:
        return collection
    has_snapshots = lake.exists(SNAPSHOTS.name)
    catalog = snapshot_catalog(lake) if has_snapshots else SnapshotCatalog(lake.root, ())
    latest = catalog.valid[-1] if catalog.valid else None
    may_skip = not (replies.gaps or options.always or options.snapshot)
    if may_skip and latest and latest is catalog.ordered[-1]:
        # A snapshot's source is its folder, whose name ends with the digest of its state.
        sources = {x[c.SNAPSHOT_ID]: x[c.SOURCE] or "" for x in lake.rows(SNAPSHOTS.name)}
        if sources[latest.snapshot_id].endswith(f"Z-{replies.digest}"):
            return replace(collection, snapshot_id=latest.snapshot_id)
    name = options.snapshot or replies.folder.name
    if any(x.snapshot_id == name for x in catalog.ordered):
        # Merging into it would keep the objects that have been deleted since.
        raise UsageError(
            f"snapshot '{name}' already exists. The collected replies are saved in "
            f"{replies.folder}; store them under a new name with `clwl ingest`"
        )
    kept = keep_last_known(lake, latest.snapshot_id, replies) if latest and replies.gaps else []
    summary = ingest(context, IngestOptions([replies.folder], name, replies.started))
    return replace(collection, snapshot_id=name, ingest=summary, last_known=tuple(kept))


def _within(option: str, value: int, least: int, most: int) -> int:
    if not least <= value <= most:
        raise UsageError(f"{option} must be between {least} and {most}, not {value}")
    return value


def _seconds(option: str, text: str) -> float:
    try:
        seconds = duration(text).total_seconds()
    except (UsageError, OverflowError):
        seconds = 0
    if not 0 < seconds <= _LONGEST_SECONDS:
        raise UsageError(f"{option} must be a duration up to 24h, such as 40s or 10m, not {text!r}")
    return seconds
