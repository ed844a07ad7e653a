"""`clwl snapshots`: list a lake's snapshots, after dropping one if requested."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.rows import json_list

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.runs.staleness import StaleCause
    from clwl_spark.lakehouse.stored_snapshots.listing import SnapshotEntry


@dataclass(frozen=True)
class SnapshotsOptions(Options):
    drop: str | None = flag(
        "--drop ID",
        "Delete the snapshot with this name. If messages were routed with it, run `clwl restate` "
        "afterwards.",
    )

    def table_access(self) -> TableAccess:
        from clwl_spark.lakehouse.ingest.drop import DROPPED_FROM
        from clwl_spark.snapshots.comparison import WRITABLE
        from clwl_spark.tables import DATA_CHANGES, SNAPSHOTS

        writes = () if self.drop is None else (*DROPPED_FROM, DATA_CHANGES.name)
        return TableAccess(WRITABLE, writes, needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class SnapshotList:
    """A lake's snapshots.

    Attributes:
        snapshots: in the order in which they take effect.
        based_on_dropped: the snapshots based on the dropped one. They keep their rows.
        stale: after a drop, why `clwl restate` is needed.
    """

    snapshots: Sequence[SnapshotEntry]
    based_on_dropped: Sequence[str] = ()
    stale: Sequence[StaleCause] = ()

    def to_json(self) -> dict[str, Any]:
        return {"snapshots": json_list(self.snapshots)}


def run(context: Context, options: SnapshotsOptions) -> SnapshotList:
    """Delete the --drop snapshot, if given, and list the lake's snapshots with row counts."""
    from clwl_spark.lakehouse.derived import apply_events
    from clwl_spark.lakehouse.ingest.drop import drop_snapshot
    from clwl_spark.lakehouse.ingest.gaps import GapPolicy
    from clwl_spark.lakehouse.ingest.later_captures import renew_kept_statuses
    from clwl_spark.lakehouse.runs.staleness import stale_causes
    from clwl_spark.lakehouse.stored_snapshots.listing import list_snapshots
    from clwl_spark.tables import SNAPSHOTS

    context.lake.read(SNAPSHOTS.name)  # A missing table is an error, not an empty list.
    if options.drop is None:
        return SnapshotList(list_snapshots(context.lake))
    based_on_dropped = drop_snapshot(context.lake, options.drop)
    renew_kept_statuses(context.lake, GapPolicy.of(context.settings, (), ()))
    apply_events(context.lake)
    return SnapshotList(list_snapshots(context.lake), based_on_dropped, stale_causes(context.lake))


def show(_context: Context, _options: SnapshotsOptions, result: SnapshotList) -> TextParts:
    from clwl_spark.cli.screen.snapshots import snapshots_table

    yield snapshots_table(result.snapshots)


def drop_notes(options: SnapshotsOptions, result: SnapshotList) -> Iterator[str]:
    """Yield lines that confirm a snapshot's deletion, and warn if messages need routing again."""
    from clwl_spark.lakehouse.job.route import stale_note

    names = ", ".join(result.based_on_dropped)
    rest = f"; snapshots based on it keep their rows: {names}" if names else ""
    yield f"snapshot {options.drop} was dropped{rest}"
    yield from map(stale_note, result.stale[:1])


def main(common: Common, options: SnapshotsOptions) -> int:
    """List the snapshots with their start time, status and row counts.

    A snapshot is marked if its base has changed since it was built. Repeat the same `clwl ingest`
    command to rebuild it.

    [bold]Examples[/bold]

    clwl snapshots --lake build/lake

    clwl snapshots --lake build/lake --json

    clwl snapshots --lake build/lake --drop tuesday
    """
    return execute(common, options, run, show, notes=None if options.drop is None else drop_notes)
