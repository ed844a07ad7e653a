"""Read MQ configuration files into a snapshot."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import structlog

from clwl_spark.errors import UsageError
from clwl_spark.pipeline.snapshots import ingest as snapshots
from clwl_spark.pipeline.snapshots.ingest import IngestSummary
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots.comparison import OF_SNAPSHOTS
from clwl_spark.snapshots.input_files import may_be_large
from clwl_spark.time_options import Moment, moment_of


@dataclass(frozen=True, slots=True)
class IngestOptions:
    """Files, and the snapshot to read them into. The fields are the options of `clwl ingest`."""

    paths: Sequence[Path]
    snapshot: str
    valid_from: Moment | None = None
    observer: str | None = None
    base: str | None = None
    encoding: str | None = None
    strict: bool = False
    member: Sequence[str] | None = None

    def __post_init__(self) -> None:
        check_snapshot_name(self.snapshot)
        self.reading()

    def reading(self) -> snapshots.IngestOptions:
        """Return the parsed options for reading the files."""
        start = None if self.valid_from is None else moment_of("--valid-from", self.valid_from)
        return snapshots.IngestOptions(
            start, self.observer, self.base, self.encoding, self.strict, self.member or ()
        )

    def footprint(self) -> TableAccess:
        """Return the tables that the ingest reads and writes."""
        return TableAccess(writes=OF_SNAPSHOTS, is_much=may_be_large(self.paths))


def ingest(context: Context, options: IngestOptions) -> IngestSummary:
    """Read the files into the snapshot, merging them with what it already contains."""
    summary = snapshots.ingest(
        context.lake, options.paths, options.snapshot, options.reading(), context.progress
    )
    structlog.get_logger().info(
        "ingested", snapshot_id=options.snapshot, rejects=len(summary.rejects)
    )
    return summary


def check_snapshot_name(name: str) -> None:
    """Raise `UsageError` if the name is blank."""
    if not name.strip():
        raise UsageError("the snapshot name is blank; specify a name, such as monday")
