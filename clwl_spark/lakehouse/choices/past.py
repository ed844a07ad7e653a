"""Find the snapshots under which a handle can have been opened, if its open is not known.

A handle can stay open for as long as its application or channel runs, even without a put. So it can
be on a route of any earlier snapshot. Planning them all would be slow, but the few rows that decide
a put's routes seldom change, and one snapshot stands for all that agree in them.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from pyspark.sql import Column, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.choices.history import History
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.attributes import Role, columns_with_role
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER, STATUS_TIERS, ChannelType, QmType
from clwl_spark.routing.paths.model import Put
from clwl_spark.rows import Row, group_by, pick
from clwl_spark.snapshots.snapshot import LEADS_TO, is_in
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS, QUEUE_MANAGERS, QUEUES, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import LAST

_HEALTHY: Final = [status for status, tier in STATUS_TIERS.items() if tier == 1]


class Version(NamedTuple):
    """Some values of a row, and the microseconds in which it had them without a break."""

    row: Row
    period: range


class Past:
    """The versions of the rows that decide the routes of some puts, and of their later hops."""

    def __init__(self, queues: Sequence[Version] = (), others: Sequence[Version] = ()) -> None:
        """`queues` are found by their name, and `others` by the queue manager that they are on."""
        self._by_name = group_by(queues, lambda version: version.row[c.QUEUE])
        self._by_qmgr = group_by(others, lambda version: version.row[c.QMGR])
        self._helpers = {version.row[c.QMGR] for version in others if _is_helper(version.row)}

    def may_have_lost_route(self, place: Put) -> bool:
        """Return whether a put may have had a route that its later plans do not even list."""
        versions = self._versions_of(place, helpers=())
        own = [
            version.period.start
            for version in versions
            if place.qmgr in (version.row[c.QMGR], version.row.get(c.OBSERVER))
        ]
        # A new definition on the sender can hide the cluster's.
        return len(set(own)) > 1 or any(version.period.stop < LAST for version in versions)

    def last_times(self, place: Put, since: int, until: int) -> list[int]:
        """Return the last microsecond of each state that a put's rows had in a period, in order."""
        versions = self._versions_of(place, self._helpers)
        ends = {end - 1 for _, period in versions for end in (period.start, period.stop)}
        by_state = {}
        for time in sorted({until, *(end for end in ends if since <= end < until)}):
            state = frozenset(tuple(row.items()) for row, period in versions if time in period)
            by_state[state] = time
        return sorted(by_state.values())

    def _versions_of(self, place: Put, helpers: Iterable[str]) -> list[Version]:
        names = _names_of([place])
        queues: list[Version] = []
        unread = set(names)
        while unread:
            queues += [version for name in unread for version in self._by_name.get(name, ())]
            unread = _named_by(queues) - names
            names |= unread
        hosts = {place.qmgr, *names, *helpers, *(row[c.QMGR] for row, _ in queues)}
        others = (version for host in hosts for version in self._by_qmgr.get(host, ()))

        def decides(row: Row) -> bool:
            if c.STATUS not in row:
                return row[c.OBSERVER] in (DEFAULT_OBSERVER, place.qmgr, row[c.QMGR])
            is_to_host = row[c.REMOTE_QMGR] in hosts or row[c.CHLTYPE] != ChannelType.CLUSSDR
            return row[c.QMGR] == place.qmgr and is_to_host

        return [version for version in (*queues, *others) if decides(version.row)]


def read_past(
    lake: Lake, history: History, places: Collection[Put], *, is_complete: bool = True
) -> Past:
    """Read the versions of the rows that decide the routes of some puts.

    Args:
        is_complete: False reads only which routes exist, as `may_have_lost_route` needs it.
    """
    of_definitions: dict[str, int] = {}
    of_statuses: dict[str, int] = {}
    for name, period in history.periods.items() if places else ():
        of_definitions.setdefault(history.original(history.paths.heads[name]), period.start)
        of_statuses.setdefault(history.original(name), period.start)
    if len(of_statuses if is_complete else of_definitions) <= 1:
        return Past()

    def read(table: Table, condition: Column, *columns: str) -> list[Version]:
        if is_complete:
            columns += tuple(columns_with_role(table.name, Role.RULE, Role.SETTING))
        starts = of_statuses if table is CHANNEL_STATUS else of_definitions
        return _read_versions(lake, table, starts, condition, columns)

    names: set[str] = set()
    queues: list[Version] = []
    unread = _names_of(places)
    while unread:
        names |= unread
        queues += read(QUEUES, is_in(F.col(c.QUEUE), unread), c.QTYPE, *LEADS_TO)
        unread = _named_by(queues) - names
    hosts = {*names, *(place.qmgr for place in places), *(row[c.QMGR] for row, _ in queues)}
    if not is_complete:
        return Past(queues, read(CLUSTER_CHANNELS, is_in(F.col(c.QMGR), hosts)))

    others = read(QUEUE_MANAGERS, is_in(F.col(c.QMGR), hosts) | (F.col(c.QSGNAME) != ""))
    hosts.update(row[c.QMGR] for row, _ in others)
    is_repository = F.col(c.QMTYPE) == QmType.REPOS.value
    others += read(CLUSTER_CHANNELS, is_in(F.col(c.QMGR), hosts) | is_repository, c.QMTYPE)
    hosts.update(row[c.QMGR] for row, _ in others)
    on_hosts = is_in(F.col(c.QMGR), hosts)
    others += read(QUEUES, on_hosts & (F.col(c.USAGE) == "XMITQ") & ~F.col(c.PUT_ENABLED))
    others += read(CHANNEL_STATUS, on_hosts & ~F.col(c.STATUS).isin(_HEALTHY), c.STATUS)
    return Past(queues, others)


def _read_versions(
    lake: Lake, table: Table, starts: Mapping[str, int], condition: Column, columns: Sequence[str]
) -> list[Version]:
    """Return the versions of some rows' keys and `columns`, in snapshots with these start times."""
    names = list(dict.fromkeys([*other_than(table.keys, c.SNAPSHOT_ID), *columns]))
    schema = f"{c.SNAPSHOT_ID} string, position int"
    positions = frame_from_rows(lake.spark, [(name, at) for at, name in enumerate(starts)], schema)
    rows = lake.read_or_empty(table.name, c.SNAPSHOT_ID, list(starts)).where(condition)
    rows = rows.join(broadcast(positions), c.SNAPSHOT_ID).select(*names, "position")
    # The number of snapshots that have lacked the values so far stays the same during a version.
    gaps = F.col("position") - F.dense_rank().over(Window.partitionBy(*names).orderBy("position"))
    groups = rows.withColumn("gaps", gaps).groupBy(*names, "gaps")
    found = groups.agg(F.min("position").alias("first"), F.max("position").alias("last"))
    bounds = [*starts.values(), LAST]
    return [
        Version(pick(row, names), range(bounds[row["first"]], bounds[row["last"] + 1]))
        for row in to_arrow(found).to_pylist()
    ]


def _names_of(places: Iterable[Put]) -> set[str]:
    return {name for place in places for name in (place.object_name, place.object_qmgr) if name}


def _named_by(queues: Iterable[Version]) -> set[str]:
    return {row[column] for row, _ in queues for column in LEADS_TO if row[column]}


def _is_helper(row: Row) -> bool:
    """Return whether a row shows that its queue manager can matter for a queue that it lacks."""
    return bool(row.get(c.QSGNAME)) or row.get(c.QMTYPE) == QmType.REPOS
