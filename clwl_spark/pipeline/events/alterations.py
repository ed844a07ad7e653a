"""Date the differences between two captures by ALTDATE and ALTTIME. Source: SEMANTICS S6."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from functools import cached_property
from itertools import groupby
from operator import itemgetter
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.attributes import OBJECT_TABLES
from clwl_spark.mq.read.captures import DUMP
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER
from clwl_spark.paths.network import Network
from clwl_spark.pipeline.events.changes import NEW_ROWS, is_own_row
from clwl_spark.pipeline.events.gaps import Gap, GapKind
from clwl_spark.pipeline.snapshots.capture_time import parse_stamp
from clwl_spark.rows import Row
from clwl_spark.snapshots.comparison import RowComparison, effective_values
from clwl_spark.snapshots.table_source import select_rows
from clwl_spark.tables import CLUSTER_CHANNELS, DEFINITIONS, QUEUE_MANAGERS, QUEUES, TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT

_TABLES: Final = [table for table in OBJECT_TABLES if c.ALTERED in TABLES[table].names]
_NOT_ALTERED: Final = (c.SUSPENDED, c.QMTYPE, c.QMID, c.QUEUES_COMPLETE, "other_qmids")
"""The columns that change without the object's ALTDATE."""
_LONGEST_CAPTURE: Final = timedelta(hours=1)
"""An object can change after its own dump, and before the last dump starts the snapshot."""
_SAME_CHANGE: Final = timedelta(minutes=1)


class _Difference(NamedTuple):
    """An object's rows in both captures, in all views."""

    table: str
    qmgr: str
    name: str
    old: list[Row]
    new: list[Row]

    @property
    def identity(self) -> tuple[str, str, str]:
        """The qmgr, object_type and object_name of its events."""
        name = "" if self.table == QUEUE_MANAGERS.name else self.name
        return self.qmgr, OBJECT_TABLES[self.table].kind.upper(), name


class Alterations:
    """Compares a capture with the next one, whose local times are in `zone`."""

    def __init__(
        self, before: Network, after: Network, start: datetime, end: datetime, zone: str
    ) -> None:
        self._before = before
        self._after = after
        self._start = start
        self._end = end
        self._zone = ZoneInfo(zone)

    def find(self, recorded: Sequence[Row]) -> tuple[list[Row], list[Gap]]:
        """Return the dated changes that no `recorded` event covers, and what they leave open."""
        identity = itemgetter(c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME)
        last_event = {identity(event): event[AT] for event in recorded}
        differences = [each for table in _TABLES for each in self._differences(table)]
        joined = {
            each.qmgr: self._time_of(each)
            for each in differences
            if each.table == CLUSTER_CHANNELS.name and not self._before.is_ingested(each.qmgr)
        }

        events = []
        gaps = []
        for each in differences:
            # A new member brings the objects that it had before it joined.
            time = self._time_of(each) or (None if each.old else joined.get(each.qmgr))
            reported_at = last_event.get(each.identity)
            if time and not (reported_at and reported_at >= time - _SAME_CHANGE):
                events.append(_as_event(each, time))
            elif not reported_at and self._was_last_instance(each):
                place = (each.qmgr, each.name, each.name)
                gaps.append(Gap(GapKind.DELETED_QUEUE, self._start, self._end, *place))

        events = list(_by_minute(events))
        # With configuration events, MQ itself has recorded the states in between.
        if events and len(differences) > 1 and not recorded:
            gaps.append(Gap(GapKind.ORDER_OF_CHANGES, events[0][AT], self._end))
        return events, gaps

    def _differences(self, table: str) -> Iterator[_Difference]:
        """Yield the objects whose own definition differs in a way that can change a path."""
        before = self._before.snapshot.select(table)
        after = self._after.snapshot.select(table)
        effective = effective_values(table)
        compared = {
            name: value for name, value in effective.columns.items() if name not in _NOT_ALTERED
        }
        comparison = RowComparison(effective.keys, compared)
        unmatched = comparison.unmatched(_deciding(table, before), _deciding(table, after))

        column = OBJECT_TABLES[table].name
        changed = {(row[c.QMGR], row[column]) for rows in unmatched for row in rows.to_pylist()}
        names = sorted({name for _, name in changed})
        old = _by_name(select_rows(before, column, names), column)
        new = _by_name(select_rows(after, column, names), column)
        for qmgr, name in sorted(changed):
            # One cached row hides a name's other instances, so only existing views get any.
            viewers = {row.get(c.OBSERVER) for row in old[name]}
            shown = (row for row in new[name] if is_own_row(row) or row[c.OBSERVER] in viewers)
            old_rows = [row for row in old[name] if row[c.QMGR] == qmgr]
            new_rows = [row for row in shown if row[c.QMGR] == qmgr]
            yield _Difference(table, qmgr, name, old_rows, new_rows)

    def _time_of(self, difference: _Difference) -> datetime | None:
        old = list(filter(is_own_row, difference.old))
        new = list(filter(is_own_row, difference.new))
        if _last_altered(old) != _last_altered(new):
            return self._within_period(_last_altered(new))
        if new and {row.get(c.CLUSTER) for row in old} != {row.get(c.CLUSTER) for row in new}:
            # A namelist changes an object's clusters without altering the object.
            return self._within_period(_last_altered(self._namelists[difference.qmgr]))
        return None

    def _within_period(self, altered: str) -> datetime | None:
        date, _, clock = altered.partition(" ")
        time = parse_stamp(f"{date}T{clock.replace('.', ':')}", self._zone)
        if time and self._start - _LONGEST_CAPTURE <= time < self._end:
            return max(time, self._start)
        return None

    @cached_property
    def _namelists(self) -> dict[str, list[Row]]:
        rows = self._after.snapshot.select(DEFINITIONS.name, lambda col: col(c.KIND) == "namelist")
        return _by_name(rows, c.QMGR)

    def _was_last_instance(self, difference: _Difference) -> bool:
        """Return whether a queue was deleted, and no cluster queue takes its puts."""
        if difference.table != QUEUES.name or any(map(is_own_row, difference.new)):
            return False
        others = self._after.snapshot.lookup(QUEUES, c.QUEUE, [difference.name])
        is_shared = any(row[c.CLUSTER] for row in others)
        is_listed = any(self._after.captured(difference.qmgr, whole) for whole in (DUMP, "QUEUE"))
        return is_listed and not is_shared


def _deciding(table: str, rows: pa.Table) -> pa.Table:
    """Reduce a table to the definitions, without the values that change no path."""
    if c.OBSERVER in rows.column_names:
        rows = rows.filter(pc.field(c.OBSERVER) == DEFAULT_OBSERVER)
    if table == QUEUES.name:  # Routed messages fill and trigger only transmission queues.
        for name in (c.MAXDEPTH, c.TRIGGERED):
            values = pc.if_else(pc.equal(rows[c.USAGE], "XMITQ"), rows[name], None)
            rows = rows.set_column(rows.column_names.index(name), name, values)
    return rows


def _by_name(rows: pa.Table, column: str) -> dict[str, list[Row]]:
    groups = defaultdict(list)
    for row in rows.drop_columns(c.SNAPSHOT_ID).to_pylist():
        groups[row[column]].append(row)
    return groups


def _last_altered(rows: Sequence[Row]) -> str:
    return max((row[c.ALTERED] or "" for row in rows), default="")


def _as_event(difference: _Difference, time: datetime) -> Row:
    earlier = {(row.get(c.OBSERVER), row.get(c.CLUSTER)): row for row in difference.old}
    rows = []
    for row in difference.new:
        old = earlier.get((row.get(c.OBSERVER), row.get(c.CLUSTER)), {})
        rows.append(row | {name: old[name] for name in _NOT_ALTERED if name in old})
    qmgr, kind, name = difference.identity
    event = {AT: time, c.QMGR: qmgr, c.OBJECT_TYPE: kind, c.OBJECT_NAME: name}
    return event | {c.TABLE: difference.table, NEW_ROWS: rows}


def _by_minute(events: Sequence[Row]) -> Iterator[Row]:
    """Apply a minute's changes with the last one, so that a deployment creates few snapshots."""
    in_order = sorted(events, key=itemgetter(AT))
    for _, group in groupby(in_order, lambda event: event[AT].replace(second=0)):
        together = list(group)
        yield from (event | {AT: together[-1][AT]} for event in together)
