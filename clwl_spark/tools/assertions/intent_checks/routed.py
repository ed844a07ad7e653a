"""Read from the stored counts which paths a period's messages took, hour by hour."""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property
from itertools import chain
from typing import NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.sizing import sized_for_counts
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.lakehouse.views.frames import open_views
from clwl_spark.mq.vocabulary import Bind, RouteSource, Via
from clwl_spark.routing.paths.model import Put
from clwl_spark.rows import Row
from clwl_spark.spark.frames import distinct_rows, to_arrow
from clwl_spark.tables import QUEUES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import HELD_PATHS
from clwl_spark.tables.counts import PATHS
from clwl_spark.tables.days import round_down_sql
from clwl_spark.tables.timestamps import HOUR, from_epoch_micros
from clwl_spark.tools.assertions.intent_checks.targets import Target
from clwl_spark.tools.assertions.model import Fact, LoadFact, ShareFact, StandbyFact

RouteKey = tuple[str, str, str | None]
"""A hop's queue manager, destination and channel. A local route has no channel."""


@dataclass(slots=True)
class StoredPath:
    """The names and the routes of one stored path.

    Attributes:
        possible_names: the asserted queues that a name on it leads to on any queue manager, or has
            led to. Another reading can take the messages there.
        recorded_on: the queue managers whose choice MQ has recorded.
    """

    used_names: set[str] = field(default_factory=set)
    possible_names: set[str] = field(default_factory=set)
    routes: set[RouteKey] = field(default_factory=set)
    recorded_on: set[str] = field(default_factory=set)
    via: str = Via.LOCAL.value
    is_bound: bool = False

    @property
    def names(self) -> set[str]:
        return self.used_names | self.possible_names


class Group(NamedTuple):
    """The messages of one hour that take one path. `host` and `queue` are set if they arrive.

    Attributes:
        confirmed: those of them whose end MQ has recorded.
    """

    hour: datetime
    snapshot_id: str
    put: Put
    path: StoredPath
    host: str | None
    queue: str | None
    messages: float
    confirmed: float

    def recorded_on(self, qmgr: str) -> float:
        """Return the messages for which MQ's records show what a queue manager chose."""
        return self.messages if qmgr in self.path.recorded_on else self.confirmed

    def reaches(self, target: Target) -> bool:
        if target.is_final:
            return (self.queue, self.host) == (target.queue, target.host)
        return any(
            target.host in (None, dest) and target.channel in (None, channel)
            for _, dest, channel in self.path.routes
        )


class RoutedCounts:
    """The counts that some `facts` need. Each query runs once, when it is first needed."""

    def __init__(self, lake: Lake, facts: Sequence[Fact]) -> None:
        self._lake = lake
        self._facts = facts
        self._limits = [fact for fact in facts if isinstance(fact, LoadFact)]

    @cached_property
    def groups(self) -> list[Group]:
        patterns = [fact.queue for fact in self._facts if isinstance(fact, StandbyFact)]
        patterns += [
            each.request.object_name for each in self._facts if isinstance(each, ShareFact)
        ]
        aliases = self._aliases_of(
            [*patterns, *(fact.queue for fact in self._limits if fact.queue)]
        )
        patterns += [fact.queue or "*" for fact in self._limits]
        patterns += aliases
        is_named = matches_any("object_name", patterns) | matches_any("dest_object", patterns)

        def select(hop_traffic: DataFrame, traffic: DataFrame) -> list[DataFrame]:
            named = hop_traffic.where(is_named).select("path_id").distinct()
            hops = hop_traffic.join(named, "path_id").select(
                *("path_id", "hop", "via", "at_qmgr", "object_name", "dest_object", "dest_qmgr"),
                *("channel", "bound"),
            )
            accepted = traffic.where("disposition <> 'refused'").join(named, "path_id")
            by_path = accepted.groupBy(
                self._hour(),
                *("path_id", "snapshot_id", "qmgr", "object_type", "object_name", "object_qmgr"),
                *("bind", "has_arrived", "final_qmgr", "final_queue"),
            )
            confirmed = F.sum(F.col("confirmed") + F.col("corrected")).alias("confirmed")
            ends = by_path.agg(F.sum("messages").alias("messages"), confirmed)
            return [
                hops.distinct(),
                ends,
                *(each.join(named, "path_id") for each in self._records()),
            ]

        hops, ends, *records = self._read(("hop_traffic", "traffic"), select)
        paths: dict[int, StoredPath] = defaultdict(StoredPath)
        for hop in hops:
            path = paths[hop["path_id"]]
            path.used_names |= {hop["object_name"], hop["dest_object"]}
            path.possible_names.update(aliases.get(hop["object_name"], ()))
            path.routes.add((hop["at_qmgr"], hop["dest_qmgr"], hop["channel"]))
            path.is_bound |= bool(hop["bound"])
            if hop["hop"] == 1:
                path.via = hop["via"] or path.via
        for hop in chain.from_iterable(records):
            paths[hop["path_id"]].recorded_on.add(hop["at_qmgr"])
        return [_group_of(end, paths[end["path_id"]]) for end in ends if end["messages"] > 0]

    @cached_property
    def by_name(self) -> dict[str, dict[datetime, list[Group]]]:
        """The groups whose paths use a name, by hour."""
        by_name: dict[str, dict[datetime, list[Group]]] = defaultdict(lambda: defaultdict(list))
        for group in self.groups:
            for name in group.path.used_names:
                by_name[name][group.hour].append(group)
        return by_name

    @cached_property
    def by_possible_name(self) -> dict[str, list[Group]]:
        """The groups that only another reading can take to a queue, by that queue."""
        by_queue = defaultdict(list)
        for group in self.groups:
            for queue in group.path.possible_names - group.path.used_names:
                by_queue[queue].append(group)
        return by_queue

    @cached_property
    def turns(self) -> Counter[tuple[datetime, str, RouteKey]]:
        """The choices of remote routes for all queues, by hour, snapshot and route."""

        def select(hop_traffic: DataFrame) -> list[DataFrame]:
            chosen = hop_traffic.where("channel IS NOT NULL AND NOT coalesce(bound, false)")
            groups = chosen.groupBy(self._hour(), "snapshot_id", "at_qmgr", "dest_qmgr", "channel")
            return [groups.agg(F.sum("messages").alias("messages"))]

        turns: Counter[tuple[datetime, str, RouteKey]] = Counter()
        for row in self._read(["hop_traffic"], select)[0]:
            key = (row["at_qmgr"], row["dest_qmgr"], row["channel"])
            turns[from_epoch_micros(row["hour"]), row["snapshot_id"], key] = row["messages"]
        return turns

    @cached_property
    def host_loads(self) -> list[Row]:
        limits = [fact for fact in self._limits if not fact.channel]
        is_limited = matches_any("host", [fact.host or "*" for fact in limits])
        is_limited &= matches_any("queue", [fact.queue or "*" for fact in limits])
        return self._read(["host_load"], lambda view: [view.where(is_limited)])[0]

    @cached_property
    def channel_loads(self) -> list[Row]:
        is_limited = matches_any("channel", [fact.channel for fact in self._limits if fact.channel])
        columns = ("hour", "channel", "qmgr", "dest_qmgr", "messages", "forwarded")

        def select(view: DataFrame) -> list[DataFrame]:
            return [view.where(is_limited | (F.col("forwarded") > 0)).select(*columns)]

        return self._read(["channel_load"], select)[0]

    @cached_property
    def lacks_hops(self) -> bool:
        def select(traffic: DataFrame) -> list[DataFrame]:
            return [traffic.where("cause IS NULL AND disposition = 'unknown'").limit(1)]

        return bool(self._read(["traffic"], select)[0])

    def _aliases_of(self, queues: Sequence[str]) -> dict[str, set[str]]:
        """Return the names that have ever led to some queues, each with those that it has led to.

        A handle can keep its alias's earlier target, or be on a gateway that gives it another.
        """
        aliases: dict[str, set[str]] = defaultdict(set)
        if not queues:
            return aliases
        plans = self._lake.read_or_empty(ROUTE_PLANS.name)
        named = plans.select(c.OBJECT_NAME, c.RESOLVED_OBJECT)
        # A handle can be older than its first put, so a target counts even if no put has met it.
        defined = self._lake.read_or_empty(QUEUES.name)
        named = named.union(defined.select(c.QUEUE, F.concat_ws("", c.TARGET, c.RNAME)))
        target = F.col(c.RESOLVED_OBJECT)
        named = named.where((target != "") & (target != F.col(c.OBJECT_NAME)))

        unread = set(queues)
        while unread:
            rows = distinct_rows(
                named.where(matches_any(c.RESOLVED_OBJECT, unread)), *named.columns
            )
            unread = set()
            for name, later in rows:
                reached = {later, *aliases.get(later, ())}
                if not reached <= aliases[name]:
                    aliases[name] |= reached
                    unread.add(name)
        return aliases

    def _records(self) -> Iterator[DataFrame]:
        """Yield the hops of stored paths that have the route which MQ recorded."""
        for table, path_id in ((PATHS, "path_id"), (HELD_PATHS, "held_path_id")):
            if self._lake.exists(table.name):
                hops = self._lake.read(table.name)
                recorded = hops.where(F.col(c.ROUTE_SOURCE) == RouteSource.RECORDED.value)
                yield recorded.select(F.col(path_id).alias("path_id"), "at_qmgr").distinct()

    def _hour(self) -> Column:
        return F.expr(round_down_sql("first_put", HOUR, lake_zone(self._lake))).alias("hour")

    def _read(
        self, views: Sequence[str], select: Callable[..., Sequence[DataFrame]]
    ) -> list[list[Row]]:
        """Collect the results that `select` derives from some views of the period's counts."""
        queries = [f"SELECT * FROM {name}" for name in views]  # noqa: S608  (our views)
        lake = self._lake
        with sized_for_counts(lake), open_views(lake, queries) as opened:
            frames = select(*map(opened.query, queries))
            return [to_arrow(frame).to_pylist() for frame in frames]


def total_of(groups: Iterable[Group]) -> float:
    return sum(group.messages for group in groups)


def matches_any(column: str, patterns: Iterable[str]) -> Column:
    expressions = [".*".join(map(re.escape, pattern.split("*"))) for pattern in patterns]
    return F.col(column).rlike(f"^({'|'.join(expressions)})$")


def _group_of(end: Row, path: StoredPath) -> Group:
    put = Put(
        end["qmgr"],
        end["object_name"],
        end["object_qmgr"],
        via=path.via,
        object_type=end["object_type"],
        bind=end["bind"] or Bind.AS_Q_DEF.value,
    )
    host, queue = (end["final_qmgr"], end["final_queue"]) if end["has_arrived"] else (None, None)
    hour = from_epoch_micros(end["hour"])
    return Group(
        hour, end["snapshot_id"], put, path, host, queue, end["messages"], end["confirmed"]
    )
