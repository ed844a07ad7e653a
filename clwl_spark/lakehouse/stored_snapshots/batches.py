"""Write many new snapshots of the whole estate, with one commit to each table."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.write import commit_snapshots
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.rows import Row
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.inspection import Inspection
from clwl_spark.snapshots.reading import ON_DEMAND, Tables, as_table
from clwl_spark.spark.materialize import frame_at_hand
from clwl_spark.tables import CAPTURE_LOG, CAPTURE_TIMES, SNAPSHOTS, TABLE_CAPTURES
from clwl_spark.tables import columns as c

_ROWS_AT_ONCE: Final = 500_000
"""A backfill writes many snapshots with each commit, up to this size."""


class NewSnapshot(NamedTuple):
    """A snapshot's content, and its rows of `capture_log`, `table_captures` and `capture_times`."""

    snapshot_id: str
    start: datetime
    source: str
    tables: Tables
    log: Sequence[Row]
    records: Sequence[Row]
    times: Row | None
    loaded_at: datetime | None = None


def write_snapshots(
    lake: Lake,
    snapshots: Iterable[NewSnapshot],
    count: int,
    on_progress: OnProgress = ignore_progress,
) -> None:
    """Store `count` new snapshots. One with the start of an earlier one replaces it (S1)."""
    done = 0
    for batch in _batches(snapshots):
        _commit(lake, batch)
        done += len(batch)
        on_progress("writing", done, count)


def _batches(snapshots: Iterable[NewSnapshot]) -> Iterator[list[NewSnapshot]]:
    batch = []
    batch_rows = 0
    for snapshot in snapshots:
        batch.append(snapshot)
        batch_rows += sum(rows.num_rows for rows in snapshot.tables.values())
        if batch_rows >= _ROWS_AT_ONCE:
            yield batch
            batch = []
            batch_rows = 0
    if batch:
        yield batch


def _commit(lake: Lake, batch: Sequence[NewSnapshot]) -> None:
    names = frozenset(snapshot.snapshot_id for snapshot in batch)
    is_retry = bool(lake.in_memory(CAPTURE_LOG.name, c.SNAPSHOT_ID, sorted(names)).num_rows)
    records = []
    times = []
    log = []
    heads = []
    for snapshot in batch:
        key = {c.SNAPSHOT_ID: snapshot.snapshot_id}
        records += [row | key for row in snapshot.records]
        times += [snapshot.times | key] if snapshot.times else []
        log += [row | key for row in snapshot.log]
        head = {
            c.VALID_FROM: snapshot.start,
            c.STATUS: SnapshotStatus.VALID.value,
            c.SOURCE: snapshot.source,
            c.LOADED_AT: snapshot.loaded_at,
        }
        heads.append(head | key)

    # These come first, so that a kill cannot leave a snapshot without them.
    for table, rows in ((TABLE_CAPTURES, records), (CAPTURE_TIMES, times), (CAPTURE_LOG, log)):
        lake.replace(table.name, as_table(table.name, rows), c.SNAPSHOT_ID, names)
    inspection = _as_inspection(lake, batch, is_retry=is_retry)
    commit_snapshots(lake, inspection, frame_at_hand(lake.spark, as_table(SNAPSHOTS.name, heads)))


def _as_inspection(lake: Lake, batch: Sequence[NewSnapshot], *, is_retry: bool) -> Inspection:
    """Describe new snapshots without comparing their rows with stored ones.

    A killed job can have left rows under their names. A retry must therefore replace those in every
    table, even in one for which it has no new rows.
    """
    names = frozenset(snapshot.snapshot_id for snapshot in batch)
    frames = {}
    counts = {}
    changed = {}
    for table in CONTENT:
        rows = pa.concat_tables(snapshot.tables[table] for snapshot in batch)
        # A table that is created on demand is left out unless it gets rows, or may have old ones.
        is_needed = rows.num_rows or table not in ON_DEMAND
        if is_needed or (is_retry and lake.exists(table)):
            frames[table] = frame_at_hand(lake.spark, rows)
            counts[table] = rows.num_rows
            changed[table] = names if rows.num_rows or is_retry else frozenset()
    # No rows count as replaced, and no table is written as differences.
    return Inspection(frames, counts, replaced={}, changed=changed, few=frozenset())
