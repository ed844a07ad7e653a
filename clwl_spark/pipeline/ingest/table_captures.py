"""Turn the captures of topology tables into snapshots. Source: SEMANTICS S10.

Each time of any table starts a snapshot, which has every table's latest capture. `table_captures`
records which those are, so the lake keeps the history even if the user's tables do not.

A *capture* is one table's whole content at one time, and the table's *history* is the series of its
captures. For example, if `queues` is captured on Monday and Tuesday and `channel_status` only on
Monday, then Tuesday's snapshot *carries* Monday's status.

A *fingerprint* is a hash of a capture's rows as the user wrote them, and a *digest* one of the
cleaned rows. A snapshot is *respelled* if only its fingerprints change.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from functools import lru_cache
from typing import Final, NamedTuple

import pyarrow as pa
import xxhash

from clwl_spark.logs import OnProgress
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.pipeline.ingest.revisions import start_of
from clwl_spark.pipeline.snapshots.capture_log import CaptureState, QmgrCapture
from clwl_spark.pipeline.snapshots.fact_times import OTHER_CHANNELS, FactTimes
from clwl_spark.pipeline.snapshots.write import commit_snapshots
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.from_frames import in_snapshot
from clwl_spark.snapshots.inspection import Inspection
from clwl_spark.snapshots.losses import defined_qmgrs
from clwl_spark.snapshots.reading import ON_DEMAND, as_table
from clwl_spark.snapshots.table_values import complete_snapshot
from clwl_spark.spark.materialize import frame_at_hand
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    CAPTURE_LOG,
    CLUSTER_CHANNELS,
    QUEUE_MANAGERS,
    QUEUES,
    SNAPSHOTS,
    STATUS_TABLES,
    TABLE_CAPTURES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import to_epoch_micros

DEFINING: Final = (QUEUE_MANAGERS.name, CLUSTER_CHANNELS.name, QUEUES.name)
"""The tables without which a snapshot would refuse the puts."""

_ROWS_AT_ONCE: Final = 500_000
"""A backfill writes many snapshots with each commit, up to this size."""


@dataclass(frozen=True, slots=True)
class TableCapture:
    """One table's whole content at one time.

    Attributes:
        fingerprint: a hash of the rows as the user wrote them; '' if the table has no time column.
        digest: a hash of the cleaned rows.
        rows: the cleaned rows; None if only the snapshot `stored_in` has them.
    """

    time: datetime
    fingerprint: str
    digest: str
    rows: pa.Table | None = None
    stored_in: str = ""


Histories = dict[str, dict[datetime, TableCapture]]
"""Captures by table and time."""


class TableSnapshot(NamedTuple):
    """A snapshot, and the capture of each table that it consists of."""

    snapshot_id: str
    start: datetime
    captures: Mapping[str, TableCapture]
    times: FactTimes = FactTimes()

    @property
    def content(self) -> dict[str, tuple[datetime, str]]:
        """The time and the digest of each table."""
        return {table: (capture.time, capture.digest) for table, capture in self.captures.items()}


class SnapshotPlan(NamedTuple):
    """The snapshots that histories give, oldest first.

    Attributes:
        new: those that the lake lacks, or has with other content.
        respelled: those whose tables are written differently, but have the same content.
    """

    snapshots: list[TableSnapshot]
    new: list[TableSnapshot]
    respelled: list[TableSnapshot]

    def add_stored(self, snapshot: TableSnapshot, stored: TableSnapshot) -> None:
        """Add a snapshot that the lake already has, as `stored`, with the same cleaned rows.

        If the user has written those rows differently, it is noted for an update of its
        fingerprints.
        """
        self.snapshots.append(snapshot)
        if _fingerprints(stored) != _fingerprints(snapshot):
            self.respelled.append(snapshot)

    def add_new(self, snapshot: TableSnapshot) -> None:
        """Add a snapshot that has to be written."""
        self.snapshots.append(snapshot)
        self.new.append(snapshot)


class _NewSnapshot(NamedTuple):
    """A snapshot to write, with its rows by table."""

    snapshot: TableSnapshot
    tables: dict[str, pa.Table]


def _assemble(snapshot: TableSnapshot, stored_rows: Callable[[str, str], pa.Table]) -> _NewSnapshot:
    """Collect a snapshot's tables from its captures.

    A capture that is not in memory is copied with `stored_rows`, from the snapshot that has it.
    """
    tables = {table: as_table(table, ()) for table in CONTENT}
    for table, capture in snapshot.captures.items():
        rows = stored_rows(table, capture.stored_in) if capture.rows is None else capture.rows
        rows = in_snapshot(rows, snapshot.snapshot_id)
        schema = tables[table].schema
        tables[table] = rows.select(schema.names).cast(schema)
    return _NewSnapshot(snapshot, complete_snapshot(tables))


def _expired_starts(starts: Collection[datetime], expired_until: datetime | None) -> set[datetime]:
    """Return the start times for which no snapshot need be written any more.

    These are the ones before `expired_until`, because the messages of that time were deleted.
    """
    # The last snapshot is needed even if it is old, because new puts will use it.
    all_but_last = sorted(starts)[:-1]
    return {start for start in all_but_last if expired_until and start < expired_until}


def _new_name(snapshot: TableSnapshot, given_name: str | None, taken: set[str]) -> str:
    """Return an unused name for a new snapshot; by default it is named after its start.

    A correction of a stored snapshot gets that one's name with a number, such as NAME.r2.
    """
    return _unused_name(given_name or snapshot.snapshot_id or _name_of(snapshot.start), taken)


class StoredTables:
    """The snapshots that a lake has from tables.

    Attributes:
        histories: the captures that they consist of.
    """

    def __init__(self, lake: Lake) -> None:
        self._lake = lake
        heads = snapshot_catalog(lake).ordered if lake.exists(SNAPSHOTS.name) else ()
        self._names = {head.snapshot_id for head in heads}
        self._rows_by_snapshot = defaultdict(list)
        for row in lake.in_memory(TABLE_CAPTURES.name).to_pylist():
            self._rows_by_snapshot[row[c.SNAPSHOT_ID]].append(row)

        # A correction comes after the snapshot that it replaces, and counts even in quarantine.
        latest = {
            start_of(head): head.snapshot_id
            for head in heads
            if head.snapshot_id in self._rows_by_snapshot and not head.being_written
        }
        self.histories: Histories = defaultdict(dict)
        self._snapshots: dict[datetime, TableSnapshot] = {}
        for start, name in latest.items():
            self._add_stored(name, start)

    def _add_stored(self, snapshot_id: str, start: datetime) -> None:
        """Remember a stored snapshot, and add its new captures to the histories."""
        captures = {}
        for row in self._rows_by_snapshot[snapshot_id]:
            time = row["captured_at"]
            capture = TableCapture(time, row["fingerprint"], row["digest"], stored_in=snapshot_id)
            captures[row[c.TABLE]] = capture
            # A capture that was carried over belongs to an earlier snapshot, and only that one adds
            # it to the history. So dropping that snapshot removes a wrong capture from the later
            # ones too.
            if not row["is_carried"]:
                self.histories[row[c.TABLE]][time] = capture
        self._snapshots[start] = TableSnapshot(snapshot_id, start, captures)

    def plan(
        self,
        histories: Histories,
        names: Mapping[datetime, str],
        times: Mapping[datetime, FactTimes],
        expired_until: datetime | None,
    ) -> SnapshotPlan:
        """Work out which snapshots the histories give, and which of those the lake still lacks.

        Args:
            names: by start time, the names of the snapshots that are not to be named after that
                time.
            times: by start time, the time zones of the snapshots whose changes were made at some
                time before their start (SEMANTICS S6).
            expired_until: the puts before it cannot be routed again, so they need no new snapshot.
        """
        plan = SnapshotPlan(snapshots=[], new=[], respelled=[])
        taken = set(self._names)
        captures_by_start = dict(_latest_captures_by_time(histories))
        expired = _expired_starts(captures_by_start.keys(), expired_until)
        for start, captures in captures_by_start.items():
            stored = self._snapshots.get(start)
            snapshot = TableSnapshot(stored.snapshot_id if stored else "", start, captures)
            if stored and stored.content == snapshot.content:
                plan.add_stored(snapshot, stored)
            elif start not in expired:
                name = _new_name(snapshot, names.get(start), taken)
                taken.add(name)
                plan.add_new(TableSnapshot(name, start, captures, times.get(start, FactTimes())))
        return plan

    def name_without_time(self, digests: Sequence[str]) -> str:
        """Return a name for a snapshot of tables that have no time column, from their `digests`.

        Such a snapshot starts now. Its name does not depend on that time, so that the retry of a
        killed job reuses its rows.
        """
        # The number of stored snapshots gives the same content a new name if it returns later.
        text = repr((sorted(digests), len(self._snapshots)))
        return f"tables-{xxhash.xxh64_hexdigest(text.encode())[:8]}"

    def write(self, plan: SnapshotPlan, source: str, on_progress: OnProgress) -> None:
        """Store the new snapshots. One with the start of an earlier one replaces it (S1)."""
        starts = {snapshot.start for snapshot in plan.snapshots}
        # A respelled snapshot keeps its rows, and only gets its new fingerprints.
        self._record(plan.respelled, starts)

        @lru_cache(maxsize=2 * len(CONTENT))
        def stored_rows(table: str, snapshot_id: str) -> pa.Table:
            rows = self._lake.in_memory(table, c.SNAPSHOT_ID, [snapshot_id])
            return rows.drop_columns(c.SNAPSHOT_ID)

        # The snapshots are committed in batches, each of about _ROWS_AT_ONCE rows.
        batch = []
        batch_rows = 0
        for done, snapshot in enumerate(plan.new, 1):
            assembled = _assemble(snapshot, stored_rows)
            batch.append(assembled)
            batch_rows += sum(rows.num_rows for rows in assembled.tables.values())
            if batch_rows >= _ROWS_AT_ONCE or snapshot is plan.new[-1]:
                self._record([new.snapshot for new in batch], starts)
                self._commit(batch, source)
                on_progress("writing", done, len(plan.new))
                batch = []
                batch_rows = 0

    def _record(self, snapshots: Sequence[TableSnapshot], all_starts: set[datetime]) -> None:
        """Store in `table_captures` which capture of each table some snapshots have.

        Args:
            all_starts: the starts of all snapshots. A capture that has started one of them is only
                carried over into the later ones.
        """
        rows = [
            {
                c.SNAPSHOT_ID: snapshot.snapshot_id,
                c.TABLE: table,
                "captured_at": capture.time,
                "is_carried": capture.time != snapshot.start and capture.time in all_starts,
                "fingerprint": capture.fingerprint,
                "digest": capture.digest,
            }
            for snapshot in snapshots
            for table, capture in snapshot.captures.items()
        ]
        if not rows:
            return
        snapshot_ids = [snapshot.snapshot_id for snapshot in snapshots]
        self._lake.create([TABLE_CAPTURES])
        arrow_rows = as_table(TABLE_CAPTURES.name, rows)
        self._lake.replace(TABLE_CAPTURES.name, arrow_rows, c.SNAPSHOT_ID, snapshot_ids)

    def _commit(self, batch: Sequence[_NewSnapshot], source: str) -> None:
        """Write some snapshots in one commit.

        Their times and log are written first, so that a kill cannot leave a snapshot without them.
        """
        names = frozenset(new.snapshot.snapshot_id for new in batch)
        self._write_times_and_log(batch, names)
        heads = [
            {
                c.SNAPSHOT_ID: new.snapshot.snapshot_id,
                c.VALID_FROM: new.snapshot.start,
                c.STATUS: SnapshotStatus.VALID.value,
                c.SOURCE: source,
            }
            for new in batch
        ]
        inspection = self._as_inspection(batch, names)
        head_frame = frame_at_hand(self._lake.spark, as_table(SNAPSHOTS.name, heads))
        commit_snapshots(self._lake, inspection, head_frame)

    def _write_times_and_log(self, batch: Sequence[_NewSnapshot], names: frozenset[str]) -> None:
        """Date the snapshots' statuses, and log each of their queue managers as complete."""
        # Only a snapshot with a log counts as a capture, which can serve the puts before it (S9).
        log = []
        for snapshot, tables in batch:
            qmgrs = sorted(defined_qmgrs(tables.__getitem__))
            _status_times(snapshot, qmgrs).write(self._lake, snapshot.snapshot_id)
            for qmgr in qmgrs:
                capture = QmgrCapture(qmgr, CaptureState.COMPLETE, snapshot.start)
                log.append(asdict(capture) | {c.SNAPSHOT_ID: snapshot.snapshot_id})
        self._lake.create([CAPTURE_LOG])
        self._lake.replace(CAPTURE_LOG.name, as_table(CAPTURE_LOG.name, log), c.SNAPSHOT_ID, names)

    def _as_inspection(self, batch: Sequence[_NewSnapshot], names: frozenset[str]) -> Inspection:
        """Describe new snapshots as the `Inspection` that `commit_snapshots` needs.

        The lake does not have them yet, so their rows need not be compared with stored ones.
        """
        # A killed job can have left rows under these names. A retry must therefore replace them in
        # every table, even in one for which it has no new rows.
        is_retry = not names.isdisjoint(self._rows_by_snapshot)
        frames = {}
        counts = {}
        changed = {}
        for table in CONTENT:
            rows = pa.concat_tables(new.tables[table] for new in batch)
            # A table that is created on demand is left out unless it gets rows, or may have old
            # ones.
            is_needed = rows.num_rows or table not in ON_DEMAND
            if is_needed or (is_retry and self._lake.exists(table)):
                frames[table] = frame_at_hand(self._lake.spark, rows)
                counts[table] = rows.num_rows
                changed[table] = names if rows.num_rows or is_retry else frozenset()
        # No rows count as replaced, and no table is written as differences.
        return Inspection(frames, counts, replaced={}, changed=changed, few=frozenset())


def _latest_captures_by_time(
    histories: Histories,
) -> Iterator[tuple[datetime, dict[str, TableCapture]]]:
    """Yield each time at which any table was captured, with every table's latest capture then.

    It begins once each of the supplied DEFINING tables has had its first capture.
    """
    first_times = [min(histories[table]) for table in DEFINING if histories.get(table)]
    if not first_times:
        return
    latest: dict[str, TableCapture] = {}
    for time in sorted({time for history in histories.values() for time in history}):
        latest |= {table: history[time] for table, history in histories.items() if time in history}
        if time >= max(first_times):
            yield time, dict(latest)


def _fingerprints(snapshot: TableSnapshot) -> dict[str, str]:
    return {table: capture.fingerprint for table, capture in snapshot.captures.items()}


def _name_of(start: datetime) -> str:
    """Name a snapshot after its start, as in 2024-05-01T020000Z, with any fraction of a second."""
    return f"{start:%Y-%m-%dT%H%M%S.%f}".removesuffix(".000000") + "Z"


def _unused_name(name: str, taken: set[str]) -> str:
    """Number a correction as `Revisions` does: NAME.r2, NAME.r3 and so on."""
    stem = re.sub(r"\.r\d+$", "", name)
    number = 1
    while name in taken:
        number += 1
        name = f"{stem}.r{number}"
    return name


def _status_times(snapshot: TableSnapshot, qmgrs: Sequence[str]) -> FactTimes:
    """Return a snapshot's `times`, with the real time of a status that is older than the snapshot.

    Such a status was carried over from an earlier capture. If it counted as taken at the snapshot's
    start, it would undo the channel events in between.
    """
    times = [snapshot.captures[name].time for name in STATUS_TABLES if name in snapshot.captures]
    if not times or max(times) == snapshot.start:
        return snapshot.times
    # OTHER_CHANNELS stands for all channels of a queue manager.
    taken_at = {OTHER_CHANNELS: to_epoch_micros(max(times))}
    return replace(snapshot.times, statuses=dict.fromkeys(qmgrs, taken_at))
