"""Turn the captures of topology tables into snapshots. Source: SEMANTICS S10.

`table_states` decides what holds when, and each such state becomes a snapshot. `table_captures`
records which captures it consists of, so the lake keeps the history even if the user's tables do
not. If `queues` is captured on Monday and Tuesday and `channel_status` only on Monday, then
Tuesday's snapshot *carries* Monday's status.

A snapshot is *respelled* if only its fingerprints change.
"""

import json
import re
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import lru_cache
from itertools import pairwise, zip_longest
from operator import itemgetter
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
import xxhash

from clwl_spark.lakehouse.ingest.gaps import GapPolicy
from clwl_spark.lakehouse.ingest.lost_columns import kept_columns, with_gaps
from clwl_spark.lakehouse.ingest.revisions import start_of
from clwl_spark.lakehouse.ingest.stored_status import MOMENTARY_TABLES
from clwl_spark.lakehouse.ingest.table_states import (
    Absence,
    Histories,
    Part,
    Replay,
    State,
    TableCapture,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.batches import NewSnapshot, write_snapshots
from clwl_spark.lakehouse.stored_snapshots.capture_log import CaptureState, QmgrCapture, log_rows
from clwl_spark.lakehouse.stored_snapshots.fact_times import OTHER_CHANNELS, FactTimes
from clwl_spark.lakehouse.stored_snapshots.repeats import (
    Repeat,
    can_be_repeated,
    repeats_by_snapshot,
    whole_records,
    write_repeats,
)
from clwl_spark.lakehouse.stored_snapshots.restoring import restore_displaced
from clwl_spark.logs import OnProgress
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.from_frames import in_snapshot
from clwl_spark.snapshots.qmgr_rows import row_owners
from clwl_spark.snapshots.reading import Tables, as_table
from clwl_spark.snapshots.table_values import complete_snapshot
from clwl_spark.tables import CAPTURE_LOG, STATUS_TABLES, TABLE_CAPTURES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import to_epoch_micros

_COMPLETE: Final = CaptureState.COMPLETE


class TableSnapshot(NamedTuple):
    """A state as a snapshot, with its rows of `table_captures` and `capture_log`.

    If it `repeats` an earlier snapshot, it is only recorded under its name (S12).
    """

    snapshot_id: str
    state: State
    records: list[Row]
    log: list[QmgrCapture]
    times: FactTimes = FactTimes()
    repeats: str | None = None

    @property
    def start(self) -> datetime:
        return self.state.start


class _Stored(NamedTuple):
    """A stored snapshot or repeat, with its records and its incomplete queue managers."""

    snapshot_id: str
    records: list[Row]
    incomplete: Mapping[str, QmgrCapture]
    repeat: Repeat | None = None

    def has_content_of(self, snapshot: TableSnapshot) -> bool:
        """Return whether a snapshot would have the same rows and the same gaps."""
        columns = (c.TABLE, "captured_at", "parts")
        gaps = {qmgr: capture.state for qmgr, capture in self.incomplete.items()}
        new_gaps = {new.qmgr: new.state for new in snapshot.log if new.state != _COMPLETE}
        return gaps == new_gaps and _cells(self.records, columns) == _cells(
            snapshot.records, columns
        )

    def is_respelled_by(self, snapshot: TableSnapshot) -> bool:
        columns = (c.TABLE, "captured_at", "is_carried", "fingerprint", "absence")
        return _cells(self.records, columns) != _cells(snapshot.records, columns)


def _cells(records: Sequence[Row], columns: Sequence[str]) -> set[tuple[object, ...]]:
    return set(map(itemgetter(*columns), records))


def parts_text(parts: Mapping[str, Part]) -> str:
    """Return the column `parts` of `table_captures`."""
    return json.dumps({qmgr: part.digest for qmgr, part in parts.items()}, sort_keys=True)


@lru_cache(maxsize=len(CONTENT))
def _stored_parts(text: str, snapshot_id: str) -> Mapping[str, Part]:
    """Parse the column `parts`. A snapshot's repeats mostly have the same text."""
    return {qmgr: Part(digest, stored_in=snapshot_id) for qmgr, digest in json.loads(text).items()}


class SnapshotPlan(NamedTuple):
    """The snapshots that histories give, oldest first.

    Attributes:
        new: those that the lake lacks, or has with other content.
        respelled: those whose tables are written differently, but have the same content.
    """

    snapshots: list[TableSnapshot]
    new: list[TableSnapshot]
    respelled: list[TableSnapshot]


def _rows_of(
    capture: TableCapture, qmgrs: Sequence[str], stored_rows: Callable[[str, str], pa.Table]
) -> list[pa.Table]:
    """Return some queue managers' rows of a capture, from memory or with `stored_rows`."""
    # Most parts share their source, which is then filtered only once.
    by_source = group_by(
        qmgrs, lambda qmgr: (id(capture.parts[qmgr].rows), capture.parts[qmgr].stored_in)
    )
    pieces = []
    for owners in by_source.values():
        part = capture.parts[owners[0]]
        rows = stored_rows(capture.table, part.stored_in) if part.rows is None else part.rows
        pieces.append(rows.filter(pc.is_in(row_owners(rows), pa.array(owners))))
    return pieces


def _assemble(snapshot: TableSnapshot, stored_rows: Callable[[str, str], pa.Table]) -> Tables:
    """Collect a snapshot's tables from the parts that hold."""
    return complete_snapshot({table: _table_of(snapshot, table, stored_rows) for table in CONTENT})


def _table_of(
    snapshot: TableSnapshot, table: str, stored_rows: Callable[[str, str], pa.Table]
) -> pa.Table:
    pieces = [as_table(table, ())]
    schema = pieces[0].schema
    for capture, qmgrs in snapshot.state.holding.items():
        for rows in _rows_of(capture, qmgrs, stored_rows) if capture.table == table else ():
            named = in_snapshot(rows, snapshot.snapshot_id)
            pieces.append(named.select(schema.names).cast(schema))
    return pa.concat_tables(pieces)


def _content_of(state: State) -> set[tuple[object, ...]]:
    """Return what is equal for states with the same rows, from tables that are read alike."""
    content: set[tuple[object, ...]] = set()
    for capture, qmgrs in state.holding.items():
        content.add((capture.table, bool(capture.fingerprint), capture.absence))
        content.update((capture.table, qmgr, capture.parts[qmgr].digest) for qmgr in qmgrs)
    return content


def _records(state: State, origins: Mapping[TableCapture, str]) -> list[Row]:
    """Return a state's rows of `table_captures`. `origins` has the earlier snapshots' captures."""
    return [
        {
            c.TABLE: capture.table,
            "captured_at": capture.time,
            "is_carried": capture in origins,
            "fingerprint": capture.fingerprint,
            "digest": capture.digest,
            "parts": parts_text({qmgr: capture.parts[qmgr] for qmgr in qmgrs}),
            "absence": capture.absence.value,
        }
        for capture, qmgrs in state.holding.items()
    ]


def _log(state: State, origins: Mapping[TableCapture, str]) -> list[QmgrCapture]:
    """Return a state's log, which names the snapshot that each kept queue manager comes from."""
    names = {capture.time: origins.get(capture) for capture in state.holding}
    log = [
        replace(capture, kept_from=names.get(capture.captured_at) or capture.kept_from)
        if capture.kept_from and capture.captured_at
        else capture
        for capture in state.log
    ]
    lost: dict[str, list[str]] = defaultdict(list)
    for capture, qmgrs in state.holding.items():
        for qmgr in qmgrs:
            lost[qmgr] += [f"{capture.table}.{name}" for name in kept_columns(capture.parts[qmgr])]
    return with_gaps(log, lost)


class StoredTables:
    """The snapshots that a lake has from tables.

    Attributes:
        histories: the captures that they consist of.
    """

    def __init__(self, lake: Lake) -> None:
        self._lake = lake
        restore_displaced(lake)
        catalog = snapshot_catalog(lake, or_empty=True)
        self._names = catalog.names
        records = lake.in_memory(TABLE_CAPTURES.name).to_pylist()
        self._rows_by_snapshot = group_by(records, itemgetter(c.SNAPSHOT_ID))

        # A correction comes after the snapshot that it replaces, and counts even in quarantine.
        latest = {
            start_of(head): head.snapshot_id
            for head in catalog.ordered
            if head.snapshot_id in self._rows_by_snapshot and not head.being_written
        }
        incomplete: dict[str, dict[str, QmgrCapture]] = defaultdict(dict)
        states = [state.value for state in CaptureState if state != _COMPLETE]
        for row in lake.in_memory(CAPTURE_LOG.name, "state", states).to_pylist():
            incomplete[row[c.SNAPSHOT_ID]][row[c.QMGR]] = QmgrCapture.of(row)

        self.histories: Histories = defaultdict(dict)
        self._snapshots: dict[datetime, _Stored] = {}
        repeats = repeats_by_snapshot(lake)
        for start, name in latest.items():
            self._snapshots[start] = _Stored(name, self._rows_by_snapshot[name], incomplete[name])
            self._add_captures(self._rows_by_snapshot[name], name, name)
            series = repeats.get(name, [])
            for repeat, whole in zip(series, whole_records(lake, series), strict=True):
                self._snapshots[repeat.start] = _Stored(repeat.name, whole, {}, repeat)
                self._add_captures(repeat.records, repeat.name, name)
        self._repeatable: dict[str, bool] = {}
        self._stored_rows = lru_cache(maxsize=4 * len(CONTENT))(self._read_rows)

    def _add_captures(self, records: Sequence[Row], name: str, snapshot_id: str) -> None:
        """Add the captures of a snapshot or repeat, whose rows are those of `snapshot_id`."""
        for row in records:
            # A capture that was carried over belongs to an earlier snapshot, and only that one adds
            # it to the history. So dropping that snapshot removes a wrong capture from the later
            # ones too.
            if row["is_carried"]:
                continue
            table = row[c.TABLE]
            time = row["captured_at"]
            parts = _stored_parts(row["parts"], snapshot_id)
            absence = Absence(row["absence"])
            self.histories[table][time] = TableCapture(
                table, time, row["fingerprint"], row["digest"], parts, absence, name
            )

    def _read_rows(self, table: str, snapshot_id: str) -> pa.Table:
        return self._lake.in_memory(table, c.SNAPSHOT_ID, [snapshot_id]).drop_columns(c.SNAPSHOT_ID)

    def read(self, capture: TableCapture, qmgr: str) -> pa.Table:
        """Return a queue manager's rows of a capture."""
        return _rows_of(capture, [qmgr], self._stored_rows)[0]

    def plan(
        self,
        histories: Histories,
        policy: GapPolicy,
        names: Mapping[datetime, str],
        dating: Callable[[State], FactTimes],
        expired_until: datetime | None,
        *,
        named_start: datetime | None,
    ) -> SnapshotPlan:
        """Work out which snapshots the histories give, and which of those the lake still lacks.

        Args:
            names: by start time, the names of the snapshots that are not to be named after that
                time.
            dating: returns the time zones of a snapshot whose changes were made at some time before
                its start (SEMANTICS S6).
            expired_until: the puts before it cannot be routed again, so they need no new snapshot.
            named_start: the start of a snapshot that the user has named, which is never a repeat.
        """
        # Most of a long history is equal polls, which need no second look before its first change.
        known = self._untouched_repeats(histories, named_start)
        while True:
            plan = self._plan(histories, policy, names, dating, expired_until, named_start, known)
            starts = [snapshot.start for snapshot in (*plan.new, *plan.respelled)]
            first_change = min(starts, default=None)
            if first_change is None or all(time < first_change for time in known):
                return plan
            known = {time: repeat for time, repeat in known.items() if time < first_change}

    def _untouched_repeats(
        self, histories: Histories, named_start: datetime | None
    ) -> dict[datetime, Repeat]:
        """Return the repeats that consist of stored polls, apart from each day's last."""

        def is_stored_poll(record: Row, name: str) -> bool:
            capture = histories[record[c.TABLE]].get(record["captured_at"])
            return (
                capture is not None
                and capture.table in MOMENTARY_TABLES
                and (capture.stored_in, capture.absence) == (name, record["absence"])
                and (capture.fingerprint, capture.digest)
                == (record["fingerprint"], record["digest"])
            )

        # With each day's last, the summary of a job that repeats an earlier day names that day.
        repeats = (stored.repeat for stored in self._snapshots.values() if stored.repeat)
        return {
            repeat.start: repeat
            for repeat, following in pairwise(repeats)
            if repeat.start.date() == following.start.date() and repeat.start != named_start
            if all(is_stored_poll(record, repeat.name) for record in repeat.records)
        }

    def _plan(  # noqa: PLR0913, PLR0917
        self,
        histories: Histories,
        policy: GapPolicy,
        names: Mapping[datetime, str],
        dating: Callable[[State], FactTimes],
        expired_until: datetime | None,
        named_start: datetime | None,
        known: Mapping[datetime, Repeat],
    ) -> SnapshotPlan:
        plan = SnapshotPlan(snapshots=[], new=[], respelled=[])
        taken = {*self._names, *(stored.snapshot_id for stored in self._snapshots.values())}
        origins = {
            histories[record[c.TABLE]][record["captured_at"]]: repeat.snapshot_id
            for repeat in known.values()
            for record in repeat.records
        }
        logs = {start: stored.incomplete for start, stored in self._snapshots.items()}
        export_ends = {
            start
            for start, stored in self._snapshots.items()
            for record in stored.records
            if record["captured_at"] == start and record[c.TABLE] not in MOMENTARY_TABLES
        }

        # This is the last state that has a snapshot, which the next ones may repeat.
        last = None
        states = list(Replay(histories, policy, logs, export_ends, self.read).states(known))
        for state, following in zip_longest(states, states[1:]):
            stored = self._snapshots.get(state.start)
            repeat = stored.repeat if stored else None
            name = stored.snapshot_id if stored else ""
            snapshot = TableSnapshot(name, state, _records(state, origins), _log(state, origins))
            is_named = state.start == named_start
            is_expired = expired_until and following and following.start <= expired_until
            has_content = bool(stored and stored.has_content_of(snapshot))
            # A state that has had a snapshot keeps one, because routing may have used it.
            may_repeat = (repeat or not stored) and not is_named
            if last and may_repeat and self._is_repeat(snapshot, last, repeat):
                snapshot = snapshot._replace(repeats=last.snapshot_id)
            is_displaced = repeat and repeat.snapshot_id != snapshot.repeats

            if stored and has_content and not is_displaced:
                if stored.is_respelled_by(snapshot):
                    times = FactTimes.read(self._lake, name) if repeat else FactTimes()
                    plan.respelled.append(snapshot._replace(times=times))
            elif is_expired:
                last = None
                continue
            else:
                if is_named or not (repeat and (has_content or snapshot.repeats)):
                    # A correction of a stored snapshot gets that one's name with a number.
                    name = _unused_name(
                        names.get(state.start) or name or _name_of(state.start), taken
                    )
                taken.add(name)
                times = replace(dating(state), statuses=_status_times(state))
                snapshot = snapshot._replace(snapshot_id=name, times=times)
                plan.new.append(snapshot)
            plan.snapshots.append(snapshot)
            if not snapshot.repeats:
                last = snapshot
            for capture in state.holding:
                origins.setdefault(capture, snapshot.repeats or name)
        return plan

    def _is_repeat(
        self, snapshot: TableSnapshot, last: TableSnapshot, known: Repeat | None
    ) -> bool:
        """Return whether a state needs no snapshot, as it adds nothing to the `last` that has one.

        `known` is the repeat that the lake has for it.
        """
        if any(capture.state != _COMPLETE for capture in (*last.log, *snapshot.log)):
            return False
        # In a log of changes, the rows' sources show which of them are new.
        is_log = any(capture.absence == Absence.UNCHANGED for capture in snapshot.state.holding)
        if is_log or _content_of(snapshot.state) != _content_of(last.state):
            return False
        if known and known.snapshot_id == last.snapshot_id:
            return True

        def read(table: str) -> pa.Table:
            return _table_of(last, table, self._stored_rows)

        if last.snapshot_id not in self._repeatable:
            self._repeatable[last.snapshot_id] = can_be_repeated(read)
        return self._repeatable[last.snapshot_id]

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
        # A respelled snapshot keeps its rows, and only gets its new fingerprints.
        self._record([snapshot for snapshot in plan.respelled if not snapshot.repeats])

        def as_new(snapshot: TableSnapshot) -> NewSnapshot:
            return NewSnapshot(
                snapshot.snapshot_id,
                snapshot.start,
                source,
                _assemble(snapshot, self._stored_rows),
                log_rows(snapshot.snapshot_id, snapshot.log),
                snapshot.records,
                snapshot.times.as_row(),
            )

        stored = [snapshot for snapshot in plan.new if not snapshot.repeats]
        write_snapshots(self._lake, map(as_new, stored), len(stored), on_progress)

        now = datetime.now(UTC)
        repeats = []
        for snapshot in (*plan.new, *plan.respelled):
            if snapshot.repeats:
                own = [record for record in snapshot.records if not record["is_carried"]]
                times = snapshot.times.as_row()
                name = snapshot.snapshot_id
                repeats.append(
                    Repeat(name, snapshot.repeats, snapshot.start, source, now, times, records=own)
                )
        restored = [self._snapshots.get(snapshot.start) for snapshot in stored]
        removed = [old.repeat for old in restored if old and old.repeat]
        write_repeats(self._lake, repeats, removed)

    def _record(self, snapshots: Sequence[TableSnapshot]) -> None:
        rows = [
            record | {c.SNAPSHOT_ID: snapshot.snapshot_id}
            for snapshot in snapshots
            for record in snapshot.records
        ]
        snapshot_ids = [snapshot.snapshot_id for snapshot in snapshots]
        arrow_rows = as_table(TABLE_CAPTURES.name, rows)
        self._lake.replace(TABLE_CAPTURES.name, arrow_rows, c.SNAPSHOT_ID, snapshot_ids)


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


def _status_times(state: State) -> dict[str, dict[str, int]]:
    """Return the times of the statuses that are older than a state, as `FactTimes.statuses`.

    If such a status counted as taken at the state's start, it would undo the channel events in
    between.
    """
    polls = [poll for poll in state.holding if poll.table in STATUS_TABLES]
    polls.sort(key=lambda poll: poll.time)
    if not polls:
        return {}
    # The newest poll also shows that a queue manager without rows had no status.
    times = {capture.qmgr: polls[-1].time for capture in state.log}
    times |= {qmgr: poll.time for poll in polls for qmgr in state.holding[poll]}
    return {
        qmgr: {OTHER_CHANNELS: to_epoch_micros(time)}
        for qmgr, time in times.items()
        if time < state.start
    }
