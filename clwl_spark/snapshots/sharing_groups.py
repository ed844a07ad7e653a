"""Queue-sharing groups, which own their shared queues and group definitions.

A snapshot stores each object under the members whose files listed it. `SharingGroups` gives every
member its group's objects when the snapshot is read, so other code looks at one queue manager only.

Source: SEMANTICS S4.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.attributes import ATTRIBUTES, OBJECT_TABLES
from clwl_spark.mq.read.captures import copy_subject
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER, SHARED, ChannelType, QueueType
from clwl_spark.rows import Row
from clwl_spark.snapshots.comparison import effective_values
from clwl_spark.snapshots.default_view import is_from_repository
from clwl_spark.snapshots.qmgr_rows import fill_from_definition, is_displayed, row_key
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import CAPTURES, DEFINITIONS, QUEUE_MANAGERS, QUEUE_STATUS, QUEUES, TABLES
from clwl_spark.tables import columns as c

GROUP, COPY = "GROUP", "COPY"
_NAMED_BY: Final = {
    **{
        x: OBJECT_TABLES[x].name
        for x in ("queues", "topics", "message_channels", "cluster_senders")
    },
    DEFINITIONS.name: c.OBJECT,
    QUEUE_STATUS.name: c.QUEUE,
}
GROUP_TABLES: Final = tuple(_NAMED_BY)
"""The tables that can have rows of a group's objects."""
_DISPOSITION: Final = r'(?i)"QSGDISP": ?"\W?(?P<disposition>GROUP|COPY)'


class Membership(dict[str, str]):
    """Maps each queue manager that is in a queue-sharing group to the group's name."""

    @classmethod
    def of(cls, queue_managers: pa.Table) -> "Membership":
        """Read it from one snapshot's rows of `queue_managers`."""
        if not pc.any(pc.not_equal(queue_managers[c.QSGNAME], "")).as_py():
            return cls()
        rows = sorted(queue_managers.filter(_is_own(pc.field)).to_pylist(), key=is_displayed)
        return cls(x for x in sorted({y[c.QMGR]: y[c.QSGNAME] for y in rows}.items()) if x[1])

    def named(self, group: str | None) -> tuple[str, ...]:
        """Return the sorted members of a group; none if there is no group of that name."""
        return tuple(x for x, name in self.items() if name == group)

    def members(self, qmgr: str) -> tuple[str, ...]:
        """Return the sorted members of a queue manager's group, or only itself if it has none."""
        return self.named(self.get(qmgr)) or (qmgr,)


def disposition(queue: Row | None) -> dict[str, str]:
    """Return the QSGDISP parameter, if any, that a command needs to find a queue."""
    value = (queue or {}).get(c.QSGDISP)
    return {"QSGDISP": value} if value in (SHARED, GROUP, COPY) else {}


def disputed_columns(rows: Sequence[Row]) -> list[str]:
    """Return the attributes in which the members' rows of one shared queue differ."""
    differing = effective_values(QUEUES.name).differing
    found = {x for row in rows[1:] for x in differing(rows[0], row)}
    # A DEFINE that omits a limit leaves it unknown on z/OS.
    unknown = {x for x in (c.MAXDEPTH, c.MAXMSGL) if len({y[x] for y in rows} - {None}) <= 1}
    return sorted(
        found - unknown | ({c.CLUSTER} if len({x[c.CLUSTER] for x in rows}) > 1 else set())
    )


class _Listing(NamedTuple):
    """How one member's files list an object of its group."""

    qmgr: str
    disposition: str
    altered: str
    is_whole: bool


class _Object(NamedTuple):
    snapshot_id: str
    group: str
    kind: str
    name: str


class SharingGroups:
    """The groups of some snapshots. It is false if there are none, and then reads nothing more."""

    def __init__(self, queue_managers: pa.Table, read: Callable[[str], pa.Table]) -> None:
        """Take the snapshots' rows of `queue_managers`, and a function that reads other tables."""
        ids = queue_managers.filter(pc.field(c.QSGNAME) != "")[c.SNAPSHOT_ID].unique().to_pylist()
        self._groups = {
            x: Membership.of(queue_managers.filter(pc.field(c.SNAPSHOT_ID) == x)) for x in ids
        }
        self._qmgrs = sorted({y for x in self._groups.values() for y in x})
        self._read, self._stored = read, dict[str, pa.Table]()

    @classmethod
    def of(cls, source: TableSource, snapshot_ids: Sequence[str]) -> "SharingGroups":
        """Read the groups of stored snapshots."""

        def read(table: str) -> pa.Table:
            return source.in_memory(table, c.SNAPSHOT_ID, snapshot_ids)

        return cls(read(QUEUE_MANAGERS.name), read)

    def __bool__(self) -> bool:
        return bool(self._qmgrs)

    @property
    def listed(self) -> set[tuple[str, str, str]]:
        """(member, kind, name) of the shared queues and group definitions that each one lists."""
        listings = self._listings.items() if self else ()
        return {
            (y.qmgr, x.kind, x.name) for x, own in listings for y in own if y.disposition != COPY
        }

    @property
    def copies(self) -> set[tuple[str, str, str]]:
        """(member, kind, name) of the group definitions, and their copies, that each one lists."""
        listings = self._listings.items() if self else ()
        return {
            (y.qmgr, x.kind, x.name) for x, own in listings for y in own if y.disposition != SHARED
        }

    def unlisted(self, table: str) -> list[Row]:
        """Return the definitions that one snapshot's members have only through their groups."""
        if table == QUEUE_STATUS.name or not (names := self._names(table)):
            return []
        stored = self._rows(table).filter(self._selects(table, names, pc.field)).to_pylist()
        keys = {row_key(table, x) for x in stored}
        return [x for x in self._settled(table, names) if row_key(table, x) not in keys]

    def applied(self, table: str, rows: pa.Table) -> pa.Table:
        """Return a table's stored rows with the groups' objects on all of their members."""
        if not (names := self._names(table)):
            return rows
        others = rows.filter(~self._selects(table, names, pc.field))
        settled = pa.Table.from_pylist([*self._settled(table, names)], rows.schema)
        return pa.concat_tables([others, settled]).combine_chunks()

    def applied_to_frame(self, table: str, rows: DataFrame) -> DataFrame:
        """Do the same for a table that is too large for memory."""
        if not (names := self._names(table)):
            return rows
        schema = TABLES[table].arrow(TABLES[table].names)
        settled = pa.Table.from_pylist([*self._settled(table, names)], schema)
        others = rows.where(~self._selects(table, names, F.col)).select(*schema.names)
        return others.unionByName(frame_from_arrow(rows.sparkSession, settled))

    def _names(self, table: str) -> list[str]:
        if not (self and table in _NAMED_BY):
            return []
        return sorted({x.name for x in self._listings if x.kind == _kind(table, x.kind)})

    def _selects(self, table: str, names: Collection[str], col: Callable[[str], Any]) -> Any:  # noqa: ANN401
        selected = col(c.QMGR).isin(self._qmgrs) & col(_NAMED_BY[table]).isin([*names])
        return selected & _is_own(col) if c.OBSERVER in TABLES[table].names else selected

    def _rows(self, table: str) -> pa.Table:
        """Return the members' stored rows."""
        if table not in self._stored:
            self._stored[table] = self._read(table).filter(pc.field(c.QMGR).isin(self._qmgrs))
        return self._stored[table]

    def _object(self, table: str, row: Row) -> _Object:
        group = self._groups.get(row[c.SNAPSHOT_ID], Membership()).get(row[c.QMGR], "")
        return _Object(row[c.SNAPSHOT_ID], group, *listing_key(table, row)[1:])

    @cached_property
    def _listings(self) -> Mapping[_Object, Sequence[_Listing]]:
        """The groups' objects, each with the members that list it. The most reliable is first."""
        definitions = self._rows(DEFINITIONS.name)
        partial = {
            (self._object(DEFINITIONS.name, x), x[c.QMGR])
            for x in definitions.filter(~pc.field(c.WHOLE)).to_pylist()
        }
        stated = pc.struct_field(pc.extract_regex(definitions[c.ATTRIBUTES], _DISPOSITION), 0)
        tables = {
            QUEUES.name: self._rows(QUEUES.name).filter(_is_own(pc.field)),
            DEFINITIONS.name: definitions.append_column(c.QSGDISP, pc.utf8_upper(stated)),
        }
        found: dict[_Object, set[_Listing]] = defaultdict(set)
        for table, rows in tables.items():
            for x in rows.filter(pc.field(c.QSGDISP).isin([SHARED, GROUP, COPY])).to_pylist():
                key = self._object(table, x)
                if key.group and _is_definition(x) and _can_be_of_group(x):
                    is_whole = (key, x[c.QMGR]) not in partial
                    found[key].add(_Listing(x[c.QMGR], x[c.QSGDISP], x[c.ALTERED] or "", is_whole))
        return {
            key: sorted(
                sorted(own),
                key=lambda x: (x.disposition != COPY, x.is_whole, x.altered),
                reverse=True,
            )
            for key, own in found.items()
        }

    @cached_property
    def _captured(self) -> set[tuple[str, str, str]]:
        rows = self._rows(CAPTURES.name).to_pylist()
        return {(x[c.SNAPSHOT_ID], x[c.QMGR], x[c.SUBJECT]) for x in rows if x[c.WHOLE]}

    def _settled(self, table: str, names: Collection[str]) -> Iterator[Row]:
        """Yield the rows that replace those which `_selects` matches."""
        objects: dict[_Object, dict[str, list[Row]]] = defaultdict(lambda: defaultdict(list))
        for row in self._rows(table).filter(self._selects(table, names, pc.field)).to_pylist():
            objects[self._object(table, row)][row[c.QMGR]].append(row)
        for key, rows in objects.items():
            listings, changed = self._listings.get(key), dict[str, list[Row]]()
            if listings and table != QUEUE_STATUS.name:
                changed = dict(self._definitions(table, key, rows))
            elif listings and listings[0].disposition == SHARED:
                changed = dict(_with_one_depth(self._groups[key[0]].named(key.group), rows))
            yield from (x for own in (rows | changed).values() for x in own)

    def _definitions(
        self, table: str, key: _Object, rows: Mapping[str, list[Row]]
    ) -> Iterator[tuple[str, list[Row]]]:
        """Yield the members that take an object's rows from their group, with those rows."""
        best, listings = self._listings[key][0], {x.qmgr: x for x in self._listings[key]}
        master = [*filter(_is_definition, rows.get(best.qmgr, ()))]
        sharing = [x for x in listings.values() if x.disposition == best.disposition == SHARED]
        outdated = {x.qmgr for x in sharing if "" < x.altered < best.altered}
        partial = {x.qmgr for x in sharing if not x.is_whole} - outdated
        shown = (y for x in sorted(partial) for y in rows.get(x, ()) if _is_definition(y))
        for row in shown:
            stated = {x: row[x] for x in ATTRIBUTES.get(table, ()) if row[x] is not None}
            master = [x | stated for x in master]
        for member in self._groups[key.snapshot_id].named(key.group) if master else ():
            own = rows.get(member, [])
            # A member can delete its copy, so its own complete list counts.
            lists = (key.kind.upper(), "DUMP") if best.disposition == COPY else ()
            lacks_copy = any(
                (key.snapshot_id, member, x) in self._captured
                for x in (copy_subject(key.kind, key.name), *lists)
            )
            is_unlisted = not (any(map(_is_definition, own)) or lacks_copy)
            if is_unlisted or member in outdated | partial or (partial and member == best.qmgr):
                yield member, _copied(table, master, member, own)


def listing_key(table: str, row: Row) -> tuple[str, str, str]:
    """Return the queue manager, kind and name of the object in a row of one of GROUP_TABLES."""
    return row[c.QMGR], _kind(table, row.get(c.KIND, "")), row[_NAMED_BY[table]]


def _kind(table: str, stored: str) -> str:
    """Return the kind of a table's objects. `stored` is the one in a row of `definitions`."""
    return stored if table == DEFINITIONS.name else _NAMED_BY[table]


def _is_own(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
    return (col(c.OBSERVER) == DEFAULT_OBSERVER) | (col(c.OBSERVER) == col(c.QMGR))


def _is_definition(row: Row) -> bool:
    """Return False for a row that was read from a cluster cache, which has few attributes."""
    return not (row[c.SOURCE] and (is_displayed(row) or is_from_repository(row[c.SOURCE])))


def _can_be_of_group(row: Row) -> bool:
    """Only a local queue can be shared, and a CLUSRCVR advertises a single queue manager."""
    if row[c.QSGDISP] == SHARED:
        return row[c.QTYPE] in (None, QueueType.QLOCAL)
    return row.get(c.SUBTYPE) != ChannelType.CLUSRCVR


def _copied(table: str, master: Sequence[Row], member: str, own: Iterable[Row]) -> list[Row]:
    """Return a member's rows of a group's definition, with its own cluster record of it."""
    copies = [
        x | {c.QMGR: member} | ({c.OBSERVER: member} if is_displayed(x) else {}) for x in master
    ]
    cached = (x | {c.QSGDISP: None} for x in own if is_displayed(x) and not _is_definition(x))
    return [*copies, *(fill_from_definition(table, x, copies[0]) for x in cached)]


def _with_one_depth(
    members: Iterable[str], rows: Mapping[str, list[Row]]
) -> Iterator[tuple[str, list[Row]]]:
    """Give each member the greatest CURDEPTH that one displayed. Handles remain its own."""
    shown = (x for own in rows.values() for x in own if x[c.CURDEPTH] is not None)
    if deepest := max(shown, key=lambda x: x[c.CURDEPTH], default=None):
        for member in members:
            own = rows.get(member) or [deepest | {c.QMGR: member, c.IPPROCS: None, c.OPPROCS: None}]
            yield member, [x | {c.CURDEPTH: deepest[c.CURDEPTH]} for x in own]
