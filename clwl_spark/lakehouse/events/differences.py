"""The objects whose definitions differ between two captures, and the puts that each can affect."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from operator import attrgetter, itemgetter
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.events.changes import is_own_row
from clwl_spark.mq.attributes import OBJECT_TABLES, ObjectTable
from clwl_spark.mq.vocabulary import CHLAUTH, DEFAULT_OBSERVER
from clwl_spark.routing.paths.changes.rows import ChangedRow, changed_rows
from clwl_spark.routing.paths.changes.scope import PutScope, affected_puts
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Ending
from clwl_spark.routing.paths.network import Network
from clwl_spark.rows import Row, group_by, only_keys, without_keys
from clwl_spark.snapshots.comparison import RowComparison, effective_values
from clwl_spark.snapshots.snapshot import Snapshot, every_row
from clwl_spark.snapshots.table_source import select_rows
from clwl_spark.tables import AUTHORITIES, DEFINITIONS, LISTENERS, QUEUE_MANAGERS, QUEUES, TABLES
from clwl_spark.tables import columns as c

_OBJECTS: Final = {
    **{
        table: objects
        for table, objects in OBJECT_TABLES.items()
        if c.ALTERED in TABLES[table].names
    },
    DEFINITIONS.name: ObjectTable(CHLAUTH, c.OBJECT),
    LISTENERS.name: OBJECT_TABLES[LISTENERS.name],
    AUTHORITIES.name: ObjectTable("authrec", c.PROFILE),
}
"""The tables that are compared. Only the CHLAUTH rules in `definitions` are."""
_NOT_ALTERED: Final = (c.SUSPENDED, c.STATUS, c.QMTYPE, c.QMID, c.QUEUES_COMPLETE, "other_qmids")
"""The columns that change without the object's ALTDATE."""


@dataclass(frozen=True, eq=False)
class Difference:
    """An object whose definition differs between two captures, with its old and new rows."""

    table: str
    qmgr: str
    name: str
    old: list[Row]
    new: list[Row]

    @property
    def identity(self) -> tuple[str, str, str]:
        """The qmgr, object_type and object_name of its events."""
        name = "" if self.table == QUEUE_MANAGERS.name else self.name
        return self.qmgr, _OBJECTS[self.table].kind.upper(), name

    @property
    def label(self) -> str:
        """The object's name in gaps and doubts, such as Q1, AUTHREC(Q1) or LISTENER(L1).

        Without its type, an authority profile would be mistaken for the queue of the same name.
        """
        if self.table in (AUTHORITIES.name, LISTENERS.name):
            return f"{_OBJECTS[self.table].kind.upper()}({self.name})"
        return self.name

    @property
    def can_be_dated(self) -> bool:
        """Whether a timeline can apply it before the next capture.

        That takes an ALTDATE, and a table that timelines can change. They do not change CHLAUTH
        rules.
        """
        return self.table != DEFINITIONS.name and c.ALTERED in TABLES[self.table].names

    @property
    def is_deletion(self) -> bool:
        """Whether the next capture lacks its definition. Other queue managers' views can remain."""
        return not any(map(is_own_row, self.new))

    @property
    def altered_rows(self) -> list[Row]:
        """The object's rows as the change itself leaves them.

        They are those of the next capture, except in the columns that ALTER does not set, such as a
        suspension. ALTDATE does not date those, so they keep their old values.
        """
        # An object has a row for each observer and cluster.
        earlier = {(row.get(c.OBSERVER), row.get(c.CLUSTER)): row for row in self.old}
        rows = []
        for row in self.new:
            old = earlier.get((row.get(c.OBSERVER), row.get(c.CLUSTER)), {})
            rows.append(row | only_keys(old, _NOT_ALTERED))
        return rows

    @property
    def resulting_rows(self) -> list[Row]:
        """The object's rows after the change. A view that the next capture lacks stays as it is."""
        if self.is_deletion:
            return []
        viewers = {row.get(c.OBSERVER) for row in self.new}
        kept = [row for row in self.old if not (is_own_row(row) or row[c.OBSERVER] in viewers)]
        return [*kept, *self.altered_rows]


class CapturePair:
    """Compares a capture with the next one."""

    def __init__(self, before: Network, after: Network) -> None:
        self.before = before
        self.after = after
        self._scopes: dict[Difference, PutScope] = {}

    @cached_property
    def differences(self) -> list[Difference]:
        """The objects whose own definition differs in a way that can change a path."""
        return [
            difference
            for table in _OBJECTS
            for difference in self._differences(table)
            if self._is_real(difference)
        ]

    @cached_property
    def changed(self) -> Network:
        """The first capture with all differences applied.

        Unlike the next capture, it keeps the first one's statuses. So comparing the two shows only
        the effect of the changed definitions.
        """
        return Network(apply_differences(self.before.snapshot, self.differences))

    def scope(self, difference: Difference) -> PutScope:
        """Return the puts whose paths a difference can alter. The scope may include other puts."""
        if difference not in self._scopes:
            rows = self._changed_rows[difference.table, difference.qmgr, difference.name]
            self._scopes[difference] = affected_puts(rows, self.before, self.changed)
        return self._scopes[difference]

    @cached_property
    def _changed_rows(self) -> dict[tuple[str, str, str], list[ChangedRow]]:
        """The changed rows of each (table, queue manager, name)."""
        by_object = defaultdict(list)
        for change in changed_rows(self.before.snapshot, self.changed.snapshot, _OBJECTS):
            # This is the old row, or the new one if the object was added. Both have the same name.
            row = change.versions[0]
            name = row[_OBJECTS[change.table].name]
            by_object[change.table, row[c.QMGR], name].append(change)
        return by_object

    def _is_real(self, difference: Difference) -> bool:
        """Return whether an object has changed, and was not merely left out of one capture."""
        qmgr = difference.qmgr
        if difference.table == AUTHORITIES.name:
            # Even a complete dump can be taken without them, so their absence shows no deletion.
            sides = (self.before.snapshot, self.after.snapshot)
            have_records = all(side.lookup(AUTHORITIES, c.QMGR, [qmgr]) for side in sides)
            return have_records and self._is_listed(difference)
        if difference.table == LISTENERS.name:
            # The first capture has no files of this queue manager, so it says nothing about its
            # listeners.
            if not self.before.is_ingested(qmgr):
                return False
            # No dump shows such a listener, so only DISPLAY LSSTATUS can show that it is gone.
            if difference.is_deletion and self._ran_without_definition(difference):
                return bool(self.after.captured(qmgr, "LSSTATUS"))
        # A new or altered object is in the next capture, but a missing one may just not have been
        # listed.
        return not difference.is_deletion or self._is_listed(difference)

    def _ran_without_definition(self, listener: Difference) -> bool:
        """Return whether a listener ran in the first capture without being defined as an object.

        Such a listener was started with runmqlsr. Only DISPLAY LSSTATUS shows it, and a dump does
        not.
        """
        was_defined = self.before.is_whole(listener.qmgr, "listener", listener.name)
        was_running = any(row[c.STATUS] for row in listener.old)
        return was_running and not was_defined

    def _is_listed(self, difference: Difference) -> bool:
        """Return whether the next capture lists all objects of a difference's type and owner.

        Only then does a missing object mean that it was deleted.
        """
        # Either a DISPLAY of that type ran completely, or the capture has a dump or a complete
        # script.
        subject = _OBJECTS[difference.table].kind.upper()
        is_displayed = bool(self.after.captured(difference.qmgr, subject))
        return is_displayed or self.after.is_scripted(difference.qmgr)

    def _differences(self, table: str) -> Iterator[Difference]:
        """Yield the objects of one table whose definitions differ, with their rows in all views."""
        # Only the CHLAUTH rules in the table `definitions` are compared.
        compared_rows = _is_chlauth_rule if table == DEFINITIONS.name else every_row
        before = self.before.snapshot.select(table, compared_rows)
        after = self.after.snapshot.select(table, compared_rows)
        changed = _changed_objects(table, before, after)

        column = _OBJECTS[table].name
        names = sorted({name for _, name in changed})
        old = group_rows(select_rows(before, column, names), column)
        new = group_rows(select_rows(after, column, names), column)
        for qmgr, name in sorted(changed):
            yield _difference(table, qmgr, name, old[name], new[name])


def _difference(table: str, qmgr: str, name: str, old: list[Row], new: list[Row]) -> Difference:
    """Describe a changed object. `old` and `new` have the rows of its name on any queue manager."""
    # Leave out the new rows of an observer that had no view of this name before. Once an observer
    # has cached rows for a name, it sees only those instances. Adding just this object's row would
    # therefore hide the other instances from it.
    viewers = {row.get(c.OBSERVER) for row in old}
    old_rows = [row for row in old if row[c.QMGR] == qmgr]
    new_rows = [
        row
        for row in new
        if row[c.QMGR] == qmgr and (is_own_row(row) or row[c.OBSERVER] in viewers)
    ]
    return Difference(table, qmgr, name, old_rows, new_rows)


def _changed_objects(table: str, before: pa.Table, after: pa.Table) -> set[tuple[str, str]]:
    """Return the (queue manager, name) of each object that was created, altered or deleted."""
    # In this comparison, a null equals MQ's default. The columns that change without an ALTER, such
    # as a suspension, are left out.
    effective = effective_values(table)
    compared = without_keys(effective.columns, _NOT_ALTERED)
    comparison = RowComparison(effective.keys, compared)
    # This gives the rows of each side that have no equal on the other.
    unmatched = comparison.unmatched(
        _deciding_values(table, before), _deciding_values(table, after)
    )
    name_column = _OBJECTS[table].name
    return {(row[c.QMGR], row[name_column]) for rows in unmatched for row in rows.to_pylist()}


def apply_differences(snapshot: Snapshot, differences: Collection[Difference]) -> Snapshot:
    """Return a copy of a snapshot in which some objects have their next definitions."""
    snapshot_key = {c.SNAPSHOT_ID: snapshot.snapshot_id}
    for table, changes in sorted(group_by(differences, attrgetter("table")).items()):
        rows = snapshot.select(table)
        # Arrow's `is_in` takes one column, so the queue manager and the name are joined.
        objects = pc.binary_join_element_wise(rows[c.QMGR], rows[_OBJECTS[table].name], "\0")
        changed_objects = pa.array(f"{change.qmgr}\0{change.name}" for change in changes)
        unchanged = rows.filter(pc.invert(pc.is_in(objects, changed_objects)))
        new_rows = [row | snapshot_key for change in changes for row in change.resulting_rows]
        all_rows = pa.concat_tables([unchanged, pa.Table.from_pylist(new_rows, unchanged.schema)])
        snapshot = snapshot.replacing(table, every_row, all_rows)
    return snapshot


def harmed_shares(flow: Flow) -> tuple[float, float]:
    """Return the share of a put's messages that fail or wait, and the share that never arrives.

    A channel that is down makes the first one high, whatever the definitions behind it are.
    """
    # `eventual` are the endings once all waiting messages have been sent.
    return _harmed_share(flow.endings), _harmed_share(flow.eventual)


def _harmed_share(endings: Mapping[Ending, float]) -> float:
    return round(sum(share for ending, share in endings.items() if ending.is_harm), 9)


def closest_to(differences: Collection[Difference], *flows: Flow) -> list[Difference]:
    """Return the changes that most likely affect a put: those on queue managers along its `flows`.

    If there are none, all are returned. This narrows the changes that were matched to the put by
    name, which can include some in an unrelated cluster.
    """
    hops = [hop for flow in flows for hop in flow.hops]
    qmgrs = {hop.place.qmgr for hop in hops}
    qmgrs |= {row[c.DEST_QMGR] for hop in hops for row in hop.routes}
    on_the_way = [difference for difference in differences if difference.qmgr in qmgrs]
    return on_the_way or list(differences)


def group_rows(rows: pa.Table, column: str) -> dict[str, list[Row]]:
    """Group a snapshot's rows by a column, and leave out their snapshot_id."""
    by_value = group_by(rows.drop_columns(c.SNAPSHOT_ID).to_pylist(), itemgetter(column))
    return defaultdict(list, by_value)


def _is_chlauth_rule(column: Callable[[str], Any]) -> Any:  # noqa: ANN401
    return column(c.KIND) == CHLAUTH


def _deciding_values(table: str, rows: pa.Table) -> pa.Table:
    """Reduce a table to the definitions, without the values that change no path."""
    # The default view has the definitions. The other rows are only queue managers' cached copies.
    if c.OBSERVER in rows.column_names:
        rows = rows.filter(pc.field(c.OBSERVER) == DEFAULT_OBSERVER)
    if table == QUEUES.name:  # Routed messages fill and trigger only transmission queues.
        for name in (c.MAXDEPTH, c.TRIGGERED):
            values = pc.if_else(pc.equal(rows[c.USAGE], "XMITQ"), rows[name], None)
            rows = rows.set_column(rows.column_names.index(name), name, values)
    return rows
