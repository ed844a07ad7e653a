"""Queue-sharing groups, which own their shared queues and group definitions.

A snapshot stores each object under the members whose files listed it. `SharingGroups` gives every
member its group's objects when the snapshot is read, so other code looks at one queue manager only.

Source: SEMANTICS S4.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import chain
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.attributes import ATTRIBUTES
from clwl_spark.mq.read.captures import copy_subject
from clwl_spark.mq.vocabulary import SHARED, ChannelType, QueueType
from clwl_spark.rows import Row, only_keys, without_empty, without_nulls
from clwl_spark.snapshots.comparison import effective_values
from clwl_spark.snapshots.default_view import is_from_repository
from clwl_spark.snapshots.qmgr_rows import (
    fill_from_definition,
    is_displayed,
    is_owners_view,
    row_key,
)
from clwl_spark.snapshots.table_source import TableSource, column_tuples
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import CAPTURES, DEFINITIONS, QUEUE_MANAGERS, QUEUE_STATUS, QUEUES, TABLES
from clwl_spark.tables import columns as c

GROUP: Final = "GROUP"
COPY: Final = "COPY"
_NAMED_BY: Final = {
    QUEUES.name: c.QUEUE,
    "topics": c.TOPIC,
    "message_channels": c.CHANNEL,
    "cluster_senders": c.CHANNEL,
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
        own_rows = queue_managers.filter(is_owners_view(pc.field)).to_pylist()
        # Definitions come first, so that a queue manager's own DISPLAY overrides them.
        groups = {row[c.QMGR]: row[c.QSGNAME] for row in sorted(own_rows, key=is_displayed)}
        return cls(sorted(without_empty(groups).items()))

    def named(self, group: str | None) -> tuple[str, ...]:
        """Return the sorted members of a group; none if there is no group of that name."""
        return tuple(qmgr for qmgr, its_group in self.items() if its_group == group)

    def members(self, qmgr: str) -> tuple[str, ...]:
        """Return the sorted members of a queue manager's group, or only itself if it has none."""
        return self.named(self.get(qmgr)) or (qmgr,)


def disposition(queue: Row | None) -> dict[str, str]:
    """Return the QSGDISP parameter, if any, that a command needs to find a queue."""
    value = (queue or {}).get(c.QSGDISP)
    return {"QSGDISP": value} if value in (SHARED, GROUP, COPY) else {}


def disputed_columns(rows: Sequence[Row]) -> list[str]:
    """Return the attributes in which the members' rows of one shared queue differ."""
    comparison = effective_values(QUEUES.name)
    disputed: set[str] = set()
    for row in rows[1:]:
        disputed.update(comparison.differing(rows[0], row))
    # A DEFINE that omits a limit leaves it unknown on z/OS, so only stated limits can differ.
    for limit in (c.MAXDEPTH, c.MAXMSGL):
        stated = {row[limit] for row in rows} - {None}
        if len(stated) <= 1:
            disputed.discard(limit)
    if len({row[c.CLUSTER] for row in rows}) > 1:
        disputed.add(c.CLUSTER)
    return sorted(disputed)


class MemberObject(NamedTuple):
    """An object on one member of a group."""

    qmgr: str
    kind: str
    name: str


class _Listing(NamedTuple):
    """How one member's files list an object of its group."""

    qmgr: str
    disposition: str
    altered: str
    is_whole: bool

    def reliability(self) -> tuple[bool, bool, str]:
        return self.disposition != COPY, self.is_whole, self.altered


class _GroupObject(NamedTuple):
    snapshot_id: str
    group: str
    kind: str
    name: str


class SharingGroups:
    """The groups of some snapshots. It is false if there are none, and then reads nothing more."""

    def __init__(self, queue_managers: pa.Table, read: Callable[[str], pa.Table]) -> None:
        """Take the snapshots' rows of `queue_managers`, and a function that reads other tables."""
        self._read = read
        self._stored: dict[str, pa.Table] = {}
        self._groups: dict[str, Membership] = {}
        in_groups = queue_managers.filter(pc.field(c.QSGNAME) != "")
        for snapshot_id in in_groups[c.SNAPSHOT_ID].unique().to_pylist():
            of_snapshot = queue_managers.filter(pc.field(c.SNAPSHOT_ID) == snapshot_id)
            self._groups[snapshot_id] = Membership.of(of_snapshot)
        self._qmgrs = sorted(set[str]().union(*self._groups.values()))

    @classmethod
    def of(cls, source: TableSource, snapshot_ids: Sequence[str]) -> "SharingGroups":
        def read(table: str) -> pa.Table:
            return source.in_memory(table, c.SNAPSHOT_ID, snapshot_ids)

        return cls(read(QUEUE_MANAGERS.name), read)

    def __bool__(self) -> bool:
        return bool(self._qmgrs)

    @property
    def listed(self) -> set[MemberObject]:
        """The shared queues and group definitions that each member lists."""
        return self._listed_as(SHARED, GROUP)

    @property
    def copies(self) -> set[MemberObject]:
        """The group definitions, and their copies, that each member lists."""
        return self._listed_as(GROUP, COPY)

    def unlisted(self, table: str) -> list[Row]:
        """Return the definitions that one snapshot's members have only through their groups."""
        if table == QUEUE_STATUS.name:
            return []
        names = self._object_names(table)
        if not names:
            return []
        stored_keys = {row_key(table, row) for row in self._stored_rows_named(table, names)}
        rows = self._rows_for_all_members(table, names)
        return [row for row in rows if row_key(table, row) not in stored_keys]

    def applied(self, table: str, rows: pa.Table) -> pa.Table:
        """Return a table's stored rows with the groups' objects on all of their members."""
        names = self._object_names(table)
        if not names:
            return rows
        others = rows.filter(~self._is_named_on_member(table, names, pc.field))
        of_groups = pa.Table.from_pylist(self._rows_for_all_members(table, names), rows.schema)
        return pa.concat_tables([others, of_groups]).combine_chunks()

    def applied_to_frame(self, table: str, rows: DataFrame) -> DataFrame:
        """Put the groups' objects on all of their members, in a table too large for memory."""
        names = self._object_names(table)
        if not names:
            return rows
        schema = TABLES[table].arrow(TABLES[table].names)
        of_groups = pa.Table.from_pylist(self._rows_for_all_members(table, names), schema)
        others = rows.where(~self._is_named_on_member(table, names, F.col)).select(*schema.names)
        return others.unionByName(frame_from_arrow(rows.sparkSession, of_groups))

    def _listed_as(self, *dispositions: str) -> set[MemberObject]:
        if not self:
            return set()
        return {
            MemberObject(listing.qmgr, group_object.kind, group_object.name)
            for group_object, listings in self._listings.items()
            for listing in listings
            if listing.disposition in dispositions
        }

    def _object_names(self, table: str) -> list[str]:
        if not self or table not in _NAMED_BY:
            return []
        return sorted({key.name for key in self._listings if key.kind == _kind(table, key.kind)})

    def _is_named_on_member(
        self, table: str, names: Collection[str], col: Callable[[str], Any]
    ) -> Any:  # noqa: ANN401
        """Match members' own rows that have one of the names, with Spark's or Arrow's columns."""
        is_named = col(c.QMGR).isin(self._qmgrs) & col(_NAMED_BY[table]).isin(list(names))
        return is_named & is_owners_view(col) if c.OBSERVER in TABLES[table].names else is_named

    def _member_rows(self, table: str) -> pa.Table:
        if table not in self._stored:
            self._stored[table] = self._read(table).filter(pc.field(c.QMGR).isin(self._qmgrs))
        return self._stored[table]

    def _stored_rows_named(self, table: str, names: Collection[str]) -> list[Row]:
        is_named = self._is_named_on_member(table, names, pc.field)
        rows: list[Row] = self._member_rows(table).filter(is_named).to_pylist()
        return rows

    def _group_object(self, table: str, row: Row) -> _GroupObject:
        """Identify a row's object within its queue manager's group, which is '' if it has none."""
        snapshot_id = row[c.SNAPSHOT_ID]
        qmgr, kind, name = listing_key(table, row)
        group = self._groups.get(snapshot_id, Membership()).get(qmgr, "")
        return _GroupObject(snapshot_id, group, kind, name)

    @cached_property
    def _listings(self) -> Mapping[_GroupObject, Sequence[_Listing]]:
        """The groups' objects, each with the members that list it. The most reliable is first."""
        incomplete_rows = self._member_rows(DEFINITIONS.name).filter(~pc.field(c.WHOLE))
        incomplete = {
            (self._group_object(DEFINITIONS.name, row), row[c.QMGR])
            for row in incomplete_rows.to_pylist()
        }
        listings: dict[_GroupObject, set[_Listing]] = defaultdict(set)
        for table, row in self._rows_with_group_disposition():
            key = self._group_object(table, row)
            if key.group and _is_definition(row) and _can_be_of_group(row):
                is_whole = (key, row[c.QMGR]) not in incomplete
                listings[key].add(
                    _Listing(row[c.QMGR], row[c.QSGDISP], row[c.ALTERED] or "", is_whole)
                )
        # Sorting by name first breaks ties.
        return {
            key: sorted(sorted(of_members), key=_Listing.reliability, reverse=True)
            for key, of_members in listings.items()
        }

    def _rows_with_group_disposition(self) -> Iterator[tuple[str, Row]]:
        # Only queues have a column for QSGDISP. Other objects have it among their MQSC attributes.
        definitions = self._member_rows(DEFINITIONS.name)
        qsgdisp = pc.struct_field(pc.extract_regex(definitions[c.ATTRIBUTES], _DISPOSITION), 0)
        tables = {
            QUEUES.name: self._member_rows(QUEUES.name).filter(is_owners_view(pc.field)),
            DEFINITIONS.name: definitions.append_column(c.QSGDISP, pc.utf8_upper(qsgdisp)),
        }
        for table, rows in tables.items():
            for row in rows.filter(pc.field(c.QSGDISP).isin([SHARED, GROUP, COPY])).to_pylist():
                yield table, row

    @cached_property
    def _complete_captures(self) -> set[tuple[str, str, str]]:
        rows = self._member_rows(CAPTURES.name)
        return set(column_tuples(rows.filter(rows[c.WHOLE]), c.SNAPSHOT_ID, c.QMGR, c.SUBJECT))

    def _rows_for_all_members(self, table: str, names: Collection[str]) -> list[Row]:
        """Return the members' rows with these names, after each has got its group's objects."""
        objects: dict[_GroupObject, dict[str, list[Row]]] = defaultdict(lambda: defaultdict(list))
        for row in self._stored_rows_named(table, names):
            objects[self._group_object(table, row)][row[c.QMGR]].append(row)

        rows: list[Row] = []
        for key, by_member in objects.items():
            listings = self._listings.get(key)
            replaced: dict[str, list[Row]] = {}
            if listings and table != QUEUE_STATUS.name:
                replaced = self._definitions_from_group(table, key, by_member)
            elif listings and listings[0].disposition == SHARED:
                members = self._groups[key.snapshot_id].named(key.group)
                replaced = _with_one_depth(members, by_member)
            rows += chain(*(by_member | replaced).values())
        return rows

    def _definitions_from_group(
        self, table: str, key: _GroupObject, by_member: Mapping[str, list[Row]]
    ) -> dict[str, list[Row]]:
        best = self._listings[key][0]
        outdated, partial = _outdated_and_partial(self._listings[key])
        definition = _group_definition(table, by_member, best.qmgr, partial)
        if not definition:
            return {}
        # What partial listings add to the definition applies to the best one's member too.
        to_replace = outdated | partial
        if partial:
            to_replace.add(best.qmgr)

        # These captures show that a member which does not list the object has no copy of it.
        subjects = [copy_subject(key.kind, key.name)]
        if best.disposition == COPY:
            # A member can delete its copy, so its own complete list counts.
            subjects += [key.kind.upper(), "DUMP"]
        new_rows = {}
        for member in self._groups[key.snapshot_id].named(key.group):
            own = by_member.get(member, [])
            has_deleted_copy = any(
                (key.snapshot_id, member, subject) in self._complete_captures
                for subject in subjects
            )
            is_unlisted = not any(map(_is_definition, own)) and not has_deleted_copy
            if is_unlisted or member in to_replace:
                new_rows[member] = _copied(table, definition, member, own)
        return new_rows


def _outdated_and_partial(listings: Sequence[_Listing]) -> tuple[set[str], set[str]]:
    """Return the members whose listing of a shared queue is older than the best, or incomplete."""
    best = listings[0]
    if best.disposition != SHARED:
        return set(), set()
    by_member = {listing.qmgr: listing for listing in listings}
    sharing = [listing for listing in by_member.values() if listing.disposition == SHARED]
    outdated = {
        listing.qmgr for listing in sharing if listing.altered and listing.altered < best.altered
    }
    partial = {listing.qmgr for listing in sharing if not listing.is_whole}
    return outdated, partial - outdated


def _group_definition(
    table: str, by_member: Mapping[str, list[Row]], best_member: str, partial: Collection[str]
) -> list[Row]:
    """Return the most reliable member's rows of an object, with what `partial` members state."""
    definition = [row for row in by_member.get(best_member, ()) if _is_definition(row)]
    for member in sorted(partial):
        for row in filter(_is_definition, by_member.get(member, ())):
            stated = without_nulls(only_keys(row, ATTRIBUTES.get(table, ())))
            definition = [in_cluster | stated for in_cluster in definition]
    return definition


def listing_key(table: str, row: Row) -> MemberObject:
    return MemberObject(row[c.QMGR], _kind(table, row.get(c.KIND, "")), row[_NAMED_BY[table]])


def _kind(table: str, stored: str) -> str:
    return stored if table == DEFINITIONS.name else _NAMED_BY[table]


def _is_definition(row: Row) -> bool:
    """Return False for a row that was read from a cluster cache, which has few attributes."""
    if not row[c.SOURCE]:
        return True  # Another program wrote it.
    return not is_displayed(row) and not is_from_repository(row[c.SOURCE])


def _can_be_of_group(row: Row) -> bool:
    """Only a local queue can be shared, and a CLUSRCVR advertises a single queue manager."""
    if row[c.QSGDISP] == SHARED:
        return row[c.QTYPE] in (None, QueueType.QLOCAL)
    return row.get(c.SUBTYPE) != ChannelType.CLUSRCVR


def _copied(table: str, definition: Sequence[Row], member: str, own: Iterable[Row]) -> list[Row]:
    """Return a member's rows of a group's definition, with its own cluster record of it."""
    rows = []
    for row in definition:
        copy = row | {c.QMGR: member}
        if is_displayed(row):
            copy[c.OBSERVER] = member
        rows.append(copy)
    return rows + [
        fill_from_definition(table, row | {c.QSGDISP: None}, rows[0])
        for row in own
        if is_displayed(row) and not _is_definition(row)
    ]


def _with_one_depth(
    members: Iterable[str], statuses: Mapping[str, list[Row]]
) -> dict[str, list[Row]]:
    """Give each member the greatest CURDEPTH that one displayed. Handles remain its own."""
    with_depth = [row for row in chain(*statuses.values()) if row[c.CURDEPTH] is not None]
    if not with_depth:
        return {}
    deepest = max(with_depth, key=lambda row: row[c.CURDEPTH])
    new_statuses = {}
    for member in members:
        without_handles = deepest | {c.QMGR: member, c.IPPROCS: None, c.OPPROCS: None}
        rows = statuses.get(member) or [without_handles]
        new_statuses[member] = [row | {c.CURDEPTH: deepest[c.CURDEPTH]} for row in rows]
    return new_statuses
