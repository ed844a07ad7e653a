"""Store a repeat as a snapshot after all, once it shows something new. Source: SEMANTICS S12.

A repeat is *displaced* if the snapshot that has its rows is no longer the capture before it.
"""

import json
from bisect import bisect_right
from collections.abc import Collection, Iterator, Sequence
from operator import attrgetter

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.batches import NewSnapshot, write_snapshots
from clwl_spark.lakehouse.stored_snapshots.repeats import (
    Repeat,
    read_repeats,
    repeats_by_snapshot,
    whole_records,
    write_repeats,
)
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.table_source import with_snapshot_id
from clwl_spark.tables import CAPTURE_LOG, CLUSTER_CHANNELS, QUEUE_MANAGERS, QUEUES
from clwl_spark.tables import columns as c


def restore_repeats(lake: Lake, needed: Collection[Repeat], *, unchecked: bool = False) -> None:
    """Give some repeats their own snapshots. The repeats after each then repeat that one.

    Unless they are to be `unchecked`, they share the validation of the snapshot that they repeat.
    """
    names = {repeat.name for repeat in needed}
    if not names:
        return
    all_series = [
        series
        for series in repeats_by_snapshot(lake).values()
        if any(repeat.name in names for repeat in series)
    ]
    # A killed job can have stored a snapshot without recording that.
    missing = names.difference(snapshot_catalog(lake).names)
    snapshots = (new for series in all_series for new in _as_snapshots(lake, series, missing))
    write_snapshots(lake, snapshots, len(missing))

    changed = []
    for series in all_series:
        snapshot_id = None
        for repeat in series:
            if repeat.name in names:
                snapshot_id = repeat.name
                if not unchecked:
                    changed.append(
                        repeat._replace(times=None, log=(), records=(), is_restored=True)
                    )
            elif snapshot_id:
                changed.append(repeat._replace(snapshot_id=snapshot_id))
    write_repeats(lake, changed, removed=needed)


def _as_snapshots(lake: Lake, series: Sequence[Repeat], names: set[str]) -> Iterator[NewSnapshot]:
    """Yield the snapshots of those of one snapshot's repeats that have one of some names."""
    snapshot_id = series[0].snapshot_id
    tables = lake.tables_of(snapshot_id, CONTENT)
    log = lake.in_memory(CAPTURE_LOG.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist()
    for repeat, records in zip(series, whole_records(lake, series), strict=True):
        if repeat.name in names:
            yield NewSnapshot(
                repeat.name,
                repeat.start,
                repeat.source,
                {table: with_snapshot_id(rows, repeat.name) for table, rows in tables.items()},
                repeat.log or _with_times_of(records, log),
                records,
                repeat.times,
                repeat.loaded_at,
            )


def _with_times_of(records: Sequence[Row], log: Sequence[Row]) -> list[Row]:
    """Date each queue manager in a log by the last capture of a table that defines it."""
    defining = (QUEUE_MANAGERS.name, CLUSTER_CHANNELS.name, QUEUES.name)
    times = {
        qmgr: record["captured_at"]
        for record in sorted(records, key=lambda record: record["captured_at"])
        if record[c.TABLE] in defining
        for qmgr in json.loads(record["parts"])
    }
    return [row | {"captured_at": times[row[c.QMGR]]} for row in log]


def restore_repeats_of(lake: Lake, snapshot_id: str) -> None:
    """Keep a snapshot's rows for its repeats. Call this before the rows are changed or deleted."""
    restore_displaced(lake)
    restore_repeats(lake, repeats_by_snapshot(lake).get(snapshot_id, [])[:1])


def restore_displaced(lake: Lake) -> bool:
    """Restore each repeat that follows a late, corrected or quarantined capture.

    A repeat that has been corrected itself, by a snapshot with its start, is removed instead.
    Return whether any was restored.
    """
    repeats = read_repeats(lake)
    if not repeats:
        return False
    heads = [
        head
        for head in snapshot_catalog(lake).ordered
        if head.changed_tables is None and not head.replaced_by and head.valid_from is not None
    ]
    by_name = {head.snapshot_id: head for head in heads}
    corrected = []
    needed = []
    # The repeats that follow a restored one are not displaced, unless another capture is between.
    restored_after = set()
    for repeat in repeats:
        position = bisect_right(heads, repeat.valid_from, key=attrgetter("valid_from"))
        before = heads[position - 1] if position else None
        own = by_name.get(repeat.snapshot_id)
        if before and before.valid_from == repeat.valid_from and before.snapshot_id != repeat.name:
            corrected.append(repeat)
        elif own and own.status == SnapshotStatus.QUARANTINED:
            needed.append(repeat)  # The gates have to decide about each.
        elif (before is None or before != own) and (own, before) not in restored_after:
            needed.append(repeat)
            restored_after.add((own, before))
    # A corrected repeat's records can be carried by the later ones, so it is removed last.
    restore_repeats(lake, needed)
    write_repeats(lake, (), removed=corrected)
    return bool(needed)
