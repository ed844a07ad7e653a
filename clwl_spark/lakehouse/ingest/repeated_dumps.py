"""Recognize a set of dumps that equals the snapshot before it. Source: SEMANTICS S12."""

from collections.abc import Collection, Sequence
from dataclasses import asdict
from datetime import UTC, datetime

from clwl_spark.lakehouse.ingest.last_outages import TimedTables
from clwl_spark.lakehouse.ingest.revisions import Revisions, start_of
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.capture_log import CaptureState, QmgrCapture, read_log
from clwl_spark.lakehouse.stored_snapshots.repeats import (
    Repeat,
    can_be_repeated,
    find_repeat,
    write_repeats,
)
from clwl_spark.snapshots.catalog import SnapshotHead, snapshot_catalog
from clwl_spark.snapshots.comparison import WRITABLE, stored_values
from clwl_spark.snapshots.reading import Tables
from clwl_spark.snapshots.table_source import with_snapshot_id
from clwl_spark.tables import INGEST_REJECTS
from clwl_spark.tables import columns as c


def store_as_repeat(
    revisions: Revisions,
    capture: TimedTables,
    log: Sequence[QmgrCapture],
    start: datetime,
    source: str,
) -> bool:
    """Record a capture as a repeat if it is one, and return whether it is."""
    lake = revisions.lake
    name = revisions.name
    earlier = find_repeat(lake, name)
    if revisions.latest and not (earlier and earlier.head == revisions.latest):
        return False  # It has a snapshot already.
    head = _capture_before(lake, start)
    if head is None or capture.tables[INGEST_REJECTS.name].num_rows:
        return False
    is_repeat = (
        _are_complete(log, read_log(lake, head.snapshot_id).values())
        and can_be_repeated(capture.tables.__getitem__)
        and _has_rows(lake, head.snapshot_id, capture.tables)
    )
    if is_repeat:
        rows = [asdict(qmgr_capture) for qmgr_capture in log]
        # A retry is not newer input than its first attempt.
        is_retry = earlier and earlier.start == start
        loaded_at = earlier.loaded_at if earlier and is_retry else datetime.now(UTC)
        times = capture.times.as_row()
        repeat = Repeat(name, head.snapshot_id, start, source, loaded_at, times, rows)
        write_repeats(lake, [repeat], removed=[earlier] if earlier else ())
    return is_repeat


def _capture_before(lake: Lake, start: datetime) -> SnapshotHead | None:
    """Return the last ingested snapshot up to a time, if it is an earlier and valid capture."""
    for head in reversed(snapshot_catalog(lake, or_empty=True).ordered):
        if head.changed_tables is None and not head.replaced_by and start_of(head) <= start:
            is_capture = head.is_valid and not (head.base or head.is_copy)
            return head if is_capture and start_of(head) < start else None
    return None


def _are_complete(log: Collection[QmgrCapture], earlier: Collection[QmgrCapture]) -> bool:
    """Return whether two captures have all queue managers whole, and from the same kind of file."""

    def kinds(captures: Collection[QmgrCapture]) -> set[tuple[str, bool, bool | None]]:
        return {(each.qmgr, bool(each.file), each.has_footer) for each in captures}

    is_whole = all(each.state == CaptureState.COMPLETE for each in (*log, *earlier))
    return bool(log) and is_whole and kinds(log) == kinds(earlier)


def _has_rows(lake: Lake, snapshot_id: str, tables: Tables) -> bool:
    """Return whether a snapshot has exactly some rows, apart from their files and lines."""
    for table in WRITABLE:
        old = lake.in_memory(table, c.SNAPSHOT_ID, [snapshot_id])
        new = with_snapshot_id(tables[table], snapshot_id)
        if old.num_rows != new.num_rows or any(map(len, stored_values(table).unmatched(old, new))):
            return False
    return True
