"""Read the draw of a period: the routes that its messages take, and how they were put."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from operator import itemgetter
from typing import Final, NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.resolution import BIND_OF, REQUEST, Request, binds_channel
from clwl_spark.mq.vocabulary import Bind, Disposition, RouteSource
from clwl_spark.routing.choice.recorded import parse_record, recorded_hosts
from clwl_spark.routing.paths.model import HARMFUL, UNREADABLE_CAUSES, Put
from clwl_spark.rows import Row, group_by, sum_by
from clwl_spark.tables import MESSAGES, ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import LAST_PUT, WEIGHT
from clwl_spark.tables.hops import CAUSE, CLASS_ID, DISPOSITION, FIRST_PLAN_ID, HAPPENS, HOP

_SHARED_CLUSTER_RULES: Final = (1, 2)

Turn = tuple[str, str]
"""A queue manager and a channel, which have one turn in a rotation for all queues."""


class RouteKey(NamedTuple):
    """Identifies a route.

    Attributes:
        channel: blank if the route is local.
        dest_object: a handle keeps it, even if its alias gets another target.
    """

    host: str
    channel: str
    dest_object: str

    @property
    def turn(self) -> Turn:
        return self.host, self.channel


def route_key(route: Row) -> RouteKey:
    channel = "" if route[c.IS_LOCAL] else route[c.CHANNEL] or ""
    return RouteKey(route[c.DEST_QMGR], channel, route[c.DEST_OBJECT] or "")


def usable(candidates: Sequence[Row]) -> list[Row]:
    """Return the candidates that a handle can be on, whether or not a new open would take them."""
    return [row for row in candidates if row[c.ELIMINATED_BY] not in _SHARED_CLUSTER_RULES]


class Use(NamedTuple):
    """The messages of one application's put that take one route of a hop, under one snapshot.

    Attributes:
        target: the application's put.
        place: the put of this hop.
        plan: the row of `route_plans` for that put.
        route: None if the put fails.
        happens: False if the messages stop on an earlier hop.
        is_harmed: they wait or fail on this hop.
        first_put, last_put: in microseconds.
    """

    target: Put
    place: Put
    plan: Row
    route: RouteKey | None
    snapshot_id: str
    hop: int
    is_bound: bool
    is_recorded: bool
    happens: bool
    waits: bool
    is_harmed: bool
    first_put: int
    last_put: int
    messages: int

    @property
    def has_channel_handle(self) -> bool:
        """Whether a gateway's channel keeps the route, from these messages or from earlier ones."""
        binds = binds_channel(self.place.request(""), self.plan[c.KIND], self.plan[c.BIND_DEFAULT])
        return self.hop > 1 and (self.is_bound or binds)

    def is_on_lost_route(self, candidates: Mapping[int, Sequence[Row]]) -> bool:
        """Return whether the messages are bound to a route that their plan does not list."""
        routes = set(map(route_key, candidates.get(self.plan[c.PLAN_ID], ())))
        return self.is_bound and self.route is not None and self.route not in routes


def is_recorded() -> Column:
    return F.col(c.ROUTE_SOURCE).eqNullSafe(RouteSource.RECORDED.value)


def drawn_route() -> list[Column]:
    """Return the fields of a hop's `RouteKey`. The first is null if the put fails."""
    channel = F.when(~F.col(c.IS_LOCAL), F.col(c.CHANNEL))
    return [
        F.col(c.DEST_QMGR),
        F.coalesce(channel, F.lit("")).alias(c.CHANNEL),
        F.coalesce(c.DEST_OBJECT, F.lit("")).alias(c.DEST_OBJECT),
    ]


def read_uses(counts: Counts) -> tuple[list[Use], dict[Put, float]]:
    """Return the uses of some counted messages, and how many wait or fail for each target.

    Both are as of the put. The last hop to a host has no stored plan, and so no use.
    """
    is_harmed = F.col(DISPOSITION).isin(*map(str, HARMFUL)) | F.col(CAUSE).isin(*UNREADABLE_CAUSES)
    keys: list[Column | str] = [
        *(FIRST_PLAN_ID, c.PLAN_ID),
        *drawn_route(),
        *(c.SNAPSHOT_ID, HOP),
        F.coalesce(c.BOUND, F.lit(False)).alias(c.BOUND),
        is_recorded().alias("is_recorded"),
        F.coalesce(HAPPENS, F.lit(True)).alias(HAPPENS),  # The hops of `cw.route` lack the column.
        F.col(DISPOSITION).eqNullSafe(Disposition.WAITING.value).alias("waits"),
        F.coalesce(is_harmed, F.lit(False)).alias("is_harmed"),
    ]
    # A dynamic queue has one host, and there can be one for each message.
    groups = counts.hops.where(F.isnull(CLASS_ID)).groupBy(*keys)
    rows = groups.agg(
        F.min(F.unix_micros(c.PUT_TIME)), F.max(F.unix_micros(LAST_PUT)), F.sum(WEIGHT)
    ).collect()

    plan_ids = sorted({plan_id for row in rows for plan_id in row[:2] if plan_id is not None})
    names = [c.PLAN_ID, *REQUEST, c.KIND, c.BIND_DEFAULT, "choices"]
    stored = counts.lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, plan_ids, names=names).to_pylist()
    # Each copy of a DIRECT publication can go to only one queue manager.
    plans = {plan[c.PLAN_ID]: plan for plan in stored if (plan["choices"] or 0) <= 1}
    puts = {
        plan_id: Put.of(Request(*(plan[name] for name in REQUEST)))
        for plan_id, plan in plans.items()
    }
    uses = []
    for first_id, plan_id, dest, channel, dest_object, *others in rows:
        if first_id in plans and plan_id in plans:
            route = RouteKey(dest, channel, dest_object) if dest else None
            uses.append(Use(puts[first_id], puts[plan_id], plans[plan_id], route, *others))
    harmed = ((puts[row[0]], row[-1]) for row in rows if row.is_harmed and row[0] in puts)
    return uses, sum_by(harmed)


def read_candidates(lake: Lake, uses: Collection[Use]) -> dict[int, list[Row]]:
    """Return the stored candidates of each plan that has any."""
    plan_ids = sorted({use.plan[c.PLAN_ID] for use in uses})
    names = [c.PLAN_ID, c.DEST_QMGR, c.CHANNEL, c.IS_LOCAL, c.DEST_OBJECT]
    names += [c.CHANNEL_CLUSTER, c.ELIMINATED_BY]
    rows = lake.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, plan_ids, names=names).to_pylist()
    return group_by(rows, itemgetter(c.PLAN_ID))


class PutKind(NamedTuple):
    """The messages of one application's put that have the same options and record.

    `record` is their `recorded_route`, and `longest` is 0 if no length is known.
    """

    bind: str
    in_group: bool
    lacks_open_id: bool
    record: str
    longest: int
    messages: int

    def may_keep_handle(self, plan: Row) -> bool:
        """Return whether the puts bind on open, and do not show which of them share a handle."""
        bind = BIND_OF.get(plan[c.BIND_DEFAULT]) if self.bind == Bind.AS_Q_DEF else self.bind
        return self.lacks_open_id and bind == Bind.ON_OPEN

    def shown_hosts(self, qmgr: str) -> set[str]:
        """Return where MQ has recorded that a queue manager sent the messages."""
        return recorded_hosts(parse_record(self.record), qmgr)


def puts_to(puts: DataFrame, targets: Collection[Put]) -> DataFrame:
    """Select at least the rows of `messages` or `outcomes` that are puts to some targets."""
    return puts.where(
        F.rtrim(F.col(c.QMGR)).isin(*{target.qmgr for target in targets})
        & F.rtrim(F.col(c.OBJECT_NAME)).isin(*{target.object_name for target in targets})
    )


def bind_option() -> Column:
    return F.coalesce(F.upper(c.BIND), F.lit(Bind.AS_Q_DEF.value))


def read_put_kinds(lake: Lake, targets: Collection[Put]) -> dict[Put, list[PutKind]]:
    """Return the kinds of a period's puts to each target, the commonest first."""
    names = [c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR]
    groups = puts_to(lake.read(MESSAGES.name), targets).groupBy(
        *(F.rtrim(F.coalesce(name, F.lit(""))).alias(name) for name in names),
        bind_option().alias(c.BIND),
        F.isnotnull(c.GROUP_ID).alias("in_group"),
        F.isnull(c.OPEN_ID).alias("lacks_open_id"),
        F.coalesce(c.RECORDED_ROUTE, F.lit("")).alias("record"),
    )
    sums = groups.agg(F.coalesce(F.max(c.MSG_LENGTH), F.lit(0)), F.count(F.lit(1))).collect()
    commonest_first = sorted(sums, key=lambda row: (-row[-1], *row))
    by_names = group_by(commonest_first, lambda row: row[: len(names)])

    def kinds_of(target: Put) -> list[PutKind]:
        rows = by_names.get((target.qmgr, target.object_name, target.object_qmgr), ())
        return [PutKind(*row[len(names) :]) for row in rows]

    # The puts to a class of names have no row with that name.
    unknown = [PutKind(Bind.AS_Q_DEF.value, False, False, "", 0, 0)]
    return {target: kinds_of(target) or unknown for target in targets}


def as_put(use: Use, kinds: Collection[PutKind]) -> Put:
    """Return a use's put with its bind option, and with the length of its longest message."""
    commonest = next(iter(kinds))
    bind = commonest.bind if use.hop == 1 else Bind.AS_Q_DEF.value
    return replace(use.place, bind=bind, length=max(kind.longest for kind in kinds))
