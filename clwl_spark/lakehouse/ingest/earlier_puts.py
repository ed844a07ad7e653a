"""Let a lake's first capture also serve the puts before it. Source: SEMANTICS S9.

A copy of the capture starts on the day of the first put. It has no status, which shows only one
moment. The copy is derived, so it is dropped as soon as another capture is the first.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

import pyarrow.compute as pc

from clwl_spark.lakehouse.ingest.drop import drop_snapshot
from clwl_spark.lakehouse.ingest.ingest import inspect_tables, snapshot_tables
from clwl_spark.lakehouse.ingest.stored_status import MOMENTARY_SUBJECTS, MOMENTARY_TABLES
from clwl_spark.lakehouse.runs.horizon import first_put_time, horizon
from clwl_spark.lakehouse.runs.runs import imported_before, is_running
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import outermost_times
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.stored_snapshots.capture_log import read_log, write_log
from clwl_spark.lakehouse.stored_snapshots.fact_times import FactTimes
from clwl_spark.lakehouse.stored_snapshots.write import (
    SnapshotRow,
    commit_snapshots,
    snapshot_frame,
)
from clwl_spark.snapshots.catalog import EARLIER, SnapshotHead, snapshot_catalog
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.tables import ACTIONS, CAPTURES, MESSAGES, SNAPSHOTS, STATUS_TABLES, VIEWS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import DAY, LAST, WRONG_CLOCK, from_epoch_micros
from clwl_spark.time_options import TimeSpan

_STATED_START: Final = "stated_start"
"""The property with the start, in microseconds, that the user has given the first snapshot."""


def record_stated_start(lake: Lake, snapshot_id: str) -> None:
    """Note that the user has said when a snapshot starts, so that it serves no earlier puts."""
    first = _first_capture(lake)
    if first and first.snapshot_id == snapshot_id:
        lake.write_property(_STATED_START, str(first.valid_from))


def serve_earlier_puts(lake: Lake) -> bool:
    """Give the puts from before the first capture a snapshot, by storing a copy of that capture.

    Return False if an unfinished run prevents that, so that the caller can retry after the run.
    Otherwise return True, even if no copy is needed or possible.
    """
    if not drop_outdated_copy(lake):
        return False
    first_capture = _first_capture(lake)
    # Only a snapshot with a capture log is known to be the whole estate.
    if first_capture is None or not read_log(lake, first_capture.snapshot_id):
        return True

    earliest_snapshot = snapshot_catalog(lake).valid[0]
    first_put = _first_put_to_serve(lake, first_capture, earliest_snapshot)
    # LAST means that no put needs a copy. A copy makes all later puts stale. They cannot be routed
    # again if old messages were deleted or a state was imported, so then there is none either.
    if first_put == LAST or horizon(lake) or imported_before(lake):
        return True
    if lake.read_property(_STATED_START) == str(first_capture.valid_from):
        return True

    # The existing copy starts too late, so it is replaced by one that starts earlier.
    if earliest_snapshot.is_copy:
        if is_running(lake):
            return False
        drop_snapshot(lake, earliest_snapshot.snapshot_id)
    _write_copy(lake, first_capture.snapshot_id, first_put // DAY * DAY)
    return True


def _first_put_to_serve(lake: Lake, first_capture: SnapshotHead, earliest: SnapshotHead) -> int:
    """Return the time of the first put that is older than every snapshot; LAST if there is none."""
    served_from = earliest.valid_from or 0
    credible_from = (first_capture.valid_from or 0) - WRONG_CLOCK
    # With --base and --valid-from, the user can start a snapshot before the first capture. The user
    # has then chosen where the history begins, and no copy is made.
    is_dated_by_user = not earliest.is_copy and earliest != first_capture
    if served_from <= credible_from or is_dated_by_user:
        return LAST
    # On most nights the log's statistics show, without a query, that no put is that old.
    oldest_times = outermost_times(lake, MESSAGES.name)[0]
    if oldest_times.start >= served_from:
        return LAST
    period = TimeSpan(from_epoch_micros(credible_from), from_epoch_micros(served_from))
    puts = lake.read_times(MESSAGES.name, TimeRanges.during(period))
    return LAST if is_known_empty(puts) else first_put_time(puts)


def drop_outdated_copy(lake: Lake) -> bool:
    """Drop any copy that is half written, or no longer matches the lake's first capture.

    Return False if one has to stay for now, because an unfinished run may be using it.
    """
    first = _first_capture(lake)
    for copy in [head for head in _all_snapshots(lake) if head.is_copy]:
        if first and not copy.being_written and _is_copy_of(lake, copy, first):
            continue
        if is_running(lake):
            return False
        drop_snapshot(lake, copy.snapshot_id)
    return True


def _first_capture(lake: Lake) -> SnapshotHead | None:
    """Return the lake's earliest capture; None if there is none, or if it is in quarantine.

    Copies, snapshots that change a base, replaced ones and half-written ones are not captures.
    """
    for head in _all_snapshots(lake):
        if not (head.is_copy or head.base or head.replaced_by or head.being_written):
            return head if head.is_valid else None
    return None


def _all_snapshots(lake: Lake) -> Sequence[SnapshotHead]:
    return snapshot_catalog(lake, or_empty=True).ordered


def _is_copy_of(lake: Lake, copy: SnapshotHead, first: SnapshotHead) -> bool:
    """Return whether a copy has the current content of the capture `first`.

    It does if it is named after that capture, and was written after the capture's last ingest.
    """
    if copy.snapshot_id != first.snapshot_id + EARLIER:
        return False
    rows = lake.in_memory(SNAPSHOTS.name, c.SNAPSHOT_ID, [copy.snapshot_id, first.snapshot_id])
    loaded_at = dict(column_tuples(rows, c.SNAPSHOT_ID, c.LOADED_AT))
    return bool(loaded_at[first.snapshot_id] <= loaded_at[copy.snapshot_id])


def _write_copy(lake: Lake, first: str, start: int) -> None:
    """Store a copy of the snapshot `first`, without its status, that is valid from `start`."""
    # `merging` gives the rows exactly as they are stored. Then all that was true only at the time
    # of the capture is removed: the status, the REFRESH and RESET commands in `actions`, and the
    # rows of `captures` and `views` which say that status was captured.
    tables = snapshot_tables(lake, first, merging=True)
    for table in (*MOMENTARY_TABLES, ACTIONS.name):
        tables[table] = tables[table].slice(0, 0)
    is_status_capture = pc.field(c.SUBJECT).isin(MOMENTARY_SUBJECTS)
    tables[CAPTURES.name] = tables[CAPTURES.name].filter(~is_status_capture)
    tables[VIEWS.name] = tables[VIEWS.name].filter(~pc.field(c.TABLE).isin(STATUS_TABLES))

    name = first + EARLIER
    inspection = inspect_tables(lake, name, tables)
    write_log(lake, name, read_log(lake, first).values())
    fact_times = replace(FactTimes.read(lake, first), statuses={})
    fact_times.write(lake, name)
    row = SnapshotRow(name, from_epoch_micros(start), f"snapshot {first}, for the puts before it")
    commit_snapshots(lake, inspection, snapshot_frame(lake, row))
