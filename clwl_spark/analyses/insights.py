"""What decides routing in a whole topology, for all its traffic."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from fractions import Fraction
from functools import reduce
from itertools import groupby
from typing import Any, Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.analyses.shares.expected import (
    AS_Q_DEF,
    MESSAGES_OF,
    SHARE,
    Baseline,
    bases_of,
    taken_channel,
)
from clwl_spark.mq.algorithm.rules import ORDER, PUT_ENABLED, RECENTLY_USED
from clwl_spark.mq.algorithm.shares import Route
from clwl_spark.mq.vocabulary import (
    DEFAULT_MRUC,
    LARGEST_STEP,
    Algorithm,
    DefBind,
    Edition,
    PlanKind,
    Reason,
)
from clwl_spark.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.rules.marking import ROUTE_ORDER
from clwl_spark.snapshots.views import (
    DEFAULTS,
    EVERYBODY,
    VIEWER,
    TopologyFrames,
    own_qmgrs,
    own_rows,
)
from clwl_spark.spark.conf import capabilities
from clwl_spark.spark.materialize import checkpoint, fitting
from clwl_spark.tables import columns as c

# MERGED attributes_set:
# Attributes that are set otherwise than MQ's default, and how much of the traffic they decide.
#
# One decides a request
# - of a rule, if a candidate has it set and the rule took a candidate of the request away;
# - PUT(DISABLED) also if the put fails by it before there is a choice;
# - CLWLUSEQ, which may keep its rule from acting, if a candidate that has it set is local; that of
#   a queue manager, if it is why a local instance does not take all;
# - CLWLMRUC, if a choice has more remote routes than that;
# - CLWLWGHT, if the routes of a choice that get messages do not all have the same 1000 div
# CLWLWGHT;
# - DEFBIND, of puts that leave it to the queue, if an instance or an alias on the way that has it
#   set decided the binding and there are several routes.
#
# Source: SEMANTICS 4, 5; MQSC reference.


Decides = Callable[["_AttributeUse"], DataFrame]

_IDLE: Final = {"requests_decided": 0, "messages_decided": 0.0}
_NAMES: Final = {
    "queue_managers": (c.QMGR,),
    "cluster_channels": (c.QMGR, c.CHANNEL),
    "queues": (c.QMGR, c.QUEUE),
}
"""What names an object; a channel or queue has a row for each of its clusters."""


@dataclass(frozen=True, slots=True)
class _AttributeUse:
    """Where an attribute is met.

    Attributes:
        base: the traffic.
        judged: its candidates.
        touched: those of them that are, or go over, an object that has the attribute set.
        having: the objects that have it set.
    """

    base: Baseline
    judged: DataFrame
    touched: DataFrame
    having: DataFrame


@dataclass(frozen=True, slots=True)
class _Attribute:
    """An attribute.

    Attributes:
        name: what it is called.
        table: of the objects that have it.
        column: there.
        decided: the requests that it decides, as rows with plan_id.
        messages: which of a request's messages it decides.
    """

    name: str
    table: str
    column: str
    decided: Decides
    messages: str = MESSAGES_OF


def attributes_set(base: Baseline, judged: DataFrame, topology: TopologyFrames) -> list[Row]:
    """Attributes that are set on some object; those that decide least first.

    Args:
        base: the traffic.
        judged: its candidates, with `messages`.
        topology: the snapshot.

    Returns:
        (attribute, set_on, requests_decided, messages_decided) of each attribute that is set.
    """
    defined = {x: _defined(topology, x) for x in dict.fromkeys(x.table for x in _ATTRIBUTES)}
    counts = {x: _times_set(rows, x) for x, rows in defined.items()}
    in_use = [x for x in _ATTRIBUTES if counts[x.table][x.column]]
    if not in_use:
        return []

    def decided_by(attribute: _Attribute) -> DataFrame:
        having = defined[attribute.table].where(_is_set(attribute.table, attribute.column))
        touched = _of_objects(judged, having, attribute.table)
        decided = attribute.decided(_AttributeUse(base, judged, touched, having))
        labels = (F.lit(attribute.name).alias("attribute"), F.lit(attribute.messages).alias("of"))
        return decided.select(c.PLAN_ID, *labels)

    totals = _totals(base, reduce(DataFrame.union, map(decided_by, in_use)))
    attributes = [
        {"attribute": x.name, "set_on": counts[x.table][x.column], **totals.get(x.name, _IDLE)}
        for x in in_use
    ]
    return sorted(attributes, key=lambda row: (row["messages_decided"], row["attribute"]))


def _totals(base: Baseline, decided: DataFrame) -> dict[str, Row]:
    """Count the requests and messages that each attribute decides, in one query."""
    messages = F.when(F.col("of") == AS_Q_DEF, F.col(AS_Q_DEF)).otherwise(F.col(MESSAGES_OF))
    plans = base.plans.join(decided.distinct(), c.PLAN_ID).where(messages > 0)
    rows = plans.groupBy("attribute").agg(F.count(F.lit(1)), F.sum(messages)).collect()
    return {name: {"requests_decided": x, "messages_decided": float(y)} for name, x, y in rows}


def _defined(topology: TopologyFrames, table: str) -> DataFrame:
    """The rows of objects as they are defined; a queue manager as it sees itself."""
    if table == "queue_managers":
        return own_qmgrs(topology.queue_managers)
    rows: DataFrame = getattr(topology, table)
    return rows.where(F.col(c.OBSERVER) == EVERYBODY)


def _is_set(table: str, column: str) -> Column:
    return F.col(column) != F.lit(DEFAULTS[table][column])


def _times_set(rows: DataFrame, table: str) -> Row:
    """By column, on how many objects of a table it is set, whatever clusters these are in."""
    columns = dict.fromkeys(x.column for x in _ATTRIBUTES if x.table == table)
    name = F.concat_ws(" ", *_NAMES[table])
    counts = rows.agg(
        *(F.count_distinct(F.when(_is_set(table, x), name)).alias(x) for x in columns)
    )
    return counts.collect()[0].asDict()


def _of_objects(judged: DataFrame, having: DataFrame, table: str) -> DataFrame:
    """The candidates that are, or go over, one of the objects; an alias's by its queue manager.

    Of a queue manager's own attributes: none; they count where it puts.
    """
    of_qmgr = F.col(c.DEST_QMGR) == F.col("owner")
    if table == "queue_managers":
        return judged.limit(0)
    if table == "cluster_channels":
        named = having.select(F.col(c.QMGR).alias("owner"), F.col(c.CHANNEL).alias("object"))
        same = of_qmgr & (F.col(c.CHANNEL) == F.col("object"))
    else:
        named = having.select(F.col(c.QMGR).alias("owner"), F.col(c.QUEUE).alias("object"))
        same = of_qmgr & (F.col(c.IS_ALIAS) | (F.col(c.DEST_OBJECT) == F.col("object")))
    return judged.join(F.broadcast(named.distinct()), same, "left_semi")


def _by_rules(*rules: int) -> Decides:
    """Requests of which one of these rules took a candidate away."""

    def decided(usage: _AttributeUse) -> DataFrame:
        acted = usage.judged.where(F.col(c.ELIMINATED_BY).isin(*rules)).select(c.PLAN_ID)
        return usage.touched.join(acted, c.PLAN_ID, "left_semi")

    return decided


def _by_disabled_puts(usage: _AttributeUse) -> DataFrame:
    """Requests that lose a candidate by it, or that end at a definition of their queue manager."""
    ended = usage.base.plans.where(F.col(c.REASON) == Reason.PUT_INHIBITED.value)
    return _by_rules(5)(usage).select(c.PLAN_ID).union(ended.select(c.PLAN_ID))


def _by_locality(usage: _AttributeUse) -> DataFrame:
    return usage.touched.where(c.IS_LOCAL)


def _by_locality_of_qmgr(usage: _AttributeUse) -> DataFrame:
    """Requests whose local instance is one among others, and has no CLWLUSEQ of its own."""
    queues = _defined(usage.base.topology, "queues").where(_is_set("queues", c.CLWLUSEQ))
    of_queues = usage.base.plans.where(F.col(c.KIND) == PlanKind.QUEUE.value).select(c.PLAN_ID)
    local = usage.judged.where(F.col(c.IS_LOCAL) & ~F.col(c.USES_LOCAL))
    own = queues.select(F.col(c.QMGR).alias(c.DEST_QMGR), F.col(c.QUEUE).alias(c.DEST_OBJECT))
    return local.join(own, [c.DEST_QMGR, c.DEST_OBJECT], "left_anti").join(of_queues, c.PLAN_ID)


def _by_recent_use(usage: _AttributeUse) -> DataFrame:
    return by_recent_use(usage.base, usage.having)


def by_recent_use(base: Baseline, qmgrs: DataFrame) -> DataFrame:
    """Choices of a queue manager with more remote routes than its CLWLMRUC.

    Args:
        base: the traffic.
        qmgrs: rows of queue_managers, one each.

    Grain: one row per plan, queue manager and choice: (qmgr, plan_id, choice, routes, clwlmruc).
    """
    remote = _routes(base).where(~F.col(c.IS_LOCAL))
    counts = remote.groupBy(c.PLAN_ID, c.QMGR, c.CHOICE).agg(F.count(F.lit(1)).alias("routes"))
    limits = qmgrs.select(c.QMGR, c.CLWLMRUC)
    return counts.join(limits, c.QMGR).where(F.col("routes") > F.col(c.CLWLMRUC))


def _by_weight(usage: _AttributeUse) -> DataFrame:
    """Choices among routes of different steps."""
    step = F.floor(F.lit(LARGEST_STEP) / F.col(c.CLWLWGHT))
    used = _routes(usage.base).where(F.col(SHARE) > 0)
    steps = used.groupBy(c.PLAN_ID, c.CHOICE).agg(F.count_distinct(step).alias("steps"))
    return steps.where("steps > 1")


def _by_binding(usage: _AttributeUse) -> DataFrame:
    """Requests with several routes whose binding is not MQ's default, whichever object says so."""
    used = _routes(usage.base).where(F.col(SHARE) > 0)
    routes = used.groupBy(c.PLAN_ID, c.CHOICE).agg(F.count(F.lit(1)).alias("routes"))
    usual = DEFAULTS["queues"][c.DEFBIND]
    unlike = usage.base.plans.where(F.col(c.BIND_DEFAULT) != F.lit(usual)).select(c.PLAN_ID)
    return routes.where("routes > 1").join(unlike, c.PLAN_ID)


def _routes(base: Baseline) -> DataFrame:
    """The routes that are left after the rules, with their shares."""
    return base.ends.where(F.col(c.CHANNEL).isNotNull())


_ATTRIBUTES: Final = (
    _Attribute("CLWLRANK of channels", "cluster_channels", c.CLWLRANK, _by_rules(3)),
    _Attribute("CLWLRANK of queues", "queues", c.CLWLRANK, _by_rules(3, 4)),
    _Attribute("PUT(DISABLED)", "queues", c.PUT_ENABLED, _by_disabled_puts),
    _Attribute("CLWLUSEQ of queues", "queues", c.CLWLUSEQ, _by_locality),
    _Attribute("CLWLUSEQ of queue managers", "queue_managers", c.CLWLUSEQ, _by_locality_of_qmgr),
    _Attribute("SUSPEND QMGR", "cluster_channels", c.SUSPENDED, _by_rules(7)),
    _Attribute("NETPRTY", "cluster_channels", c.NETPRTY, _by_rules(12)),
    _Attribute("CLWLPRTY of channels", "cluster_channels", c.CLWLPRTY, _by_rules(13)),
    _Attribute("CLWLPRTY of queues", "queues", c.CLWLPRTY, _by_rules(13, 14)),
    _Attribute("CLWLMRUC", "queue_managers", c.CLWLMRUC, _by_recent_use),
    _Attribute("CLWLWGHT", "cluster_channels", c.CLWLWGHT, _by_weight),
    _Attribute("DEFBIND", "queues", c.DEFBIND, _by_binding, AS_Q_DEF),
)
"""An alias's CLWLRANK and CLWLPRTY count in rules 3 and 13."""


# MERGED release_balancing:
# What the balancing alone of another release of MQ sends otherwise, over the same routes.
#
# MQ 9 takes turns where all weights are 50; MQ 7 always balances by the factor. The two differ
# where
# requests of one queue manager choose among channels of which they share some and not all.
#
# Source: SEMANTICS 5, R3.


Request = list[Row]

SENDERS: Final = 20
"""Queue managers whose balancing is compared: those that put most."""
_CHOICES: Final = 2_000_000
"""Of a queue manager, over which shares that do not repeat are counted."""
_LEAST: Final = 1e-6
_LEAST_COUNTED: Final = 1e-3
"""Part of a request's messages by which counted shares differ by chance."""
_ASKED: Final = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR)


def balancing_moves(base: Baseline, topology: TopologyFrames, edition: Edition) -> list[Row]:
    """Requests whose messages the other release's balancing sends elsewhere, with how many.

    Args:
        base: the traffic.
        topology: the snapshot.
        edition: of the semantics; in the first one both balance alike.

    Returns:
        (qmgr, object_name, object_qmgr, messages, moved, is_exact), the most first, of the
        `SENDERS` queue managers that put most; `is_exact` as of `shares.mix.MixShares`.
    """
    if edition < Edition.SECOND:
        return []
    rows = _routes__from_release_balancing(base).collect()
    limits = _most_recently_used(base, topology)
    moves: list[Row] = []
    for qmgr, own in groupby((row.asDict() for row in rows), key=lambda row: row[c.QMGR]):
        requests = [list(x) for _, x in groupby(own, key=lambda row: row[c.PLAN_ID])]
        requests = [x for x in requests if not all(row[c.IS_LOCAL] for row in x)]
        if _overlap(requests):
            moves += _moves(requests, limits.get(qmgr, DEFAULT_MRUC))
    return sorted(moves, key=lambda row: (-row["moved"], *(row[x] for x in _ASKED)))


def _routes__from_release_balancing(base: Baseline) -> DataFrame:
    """The routes of requests that make one choice, in route order within a request.

    Grain: one row per route.
    """
    putting = base.plans.groupBy(c.QMGR).agg(F.sum(MESSAGES_OF).alias("_put"))
    senders = putting.orderBy(F.desc("_put"), c.QMGR).limit(SENDERS).select(c.QMGR)
    routes = base.ends.where(F.col(c.CHANNEL).isNotNull() & (F.col("choices") == 1))
    return (
        routes.join(senders, c.QMGR, "left_semi")
        .select(
            *(c.PLAN_ID, *_ASKED, MESSAGES_OF, *ROUTE_ORDER, c.IS_LOCAL, c.CLWLWGHT),
        )
        .orderBy(c.QMGR, c.PLAN_ID, *ROUTE_ORDER)
    )


def _most_recently_used(base: Baseline, topology: TopologyFrames) -> dict[str, int]:
    """CLWLMRUC of the queue managers that put."""
    senders = base.plans.select(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).distinct()
    rows = own_rows(senders, topology.queue_managers, ()).select(VIEWER, c.CLWLMRUC).collect()
    return {row[0]: int(row[1]) for row in rows}


def _overlap(requests: Sequence[Request]) -> bool:
    """Whether two requests share a channel, and not all of them."""
    channels = {frozenset((x[c.DEST_QMGR], x[c.CHANNEL]) for x in rows) for rows in requests}
    return any(one & other for one in channels for other in channels if one != other)


def _moves(requests: Sequence[Request], mruc: int) -> Iterable[Row]:
    """The requests of one queue manager that the two ways of balancing share out otherwise."""
    from clwl_spark.analyses.shares.mix import (  # noqa: PLC0415
        Stream,
        mixed_shares,
    )

    streams = [Stream(_in_choice(rows), max(round(rows[0][MESSAGES_OF]), 1)) for rows in requests]
    sides = [mixed_shares(streams, mruc, by_factor=x, choices=_CHOICES) for x in (False, True)]
    is_exact = sides[0].is_exact and sides[1].is_exact
    every = sum(x.messages for x in streams)
    for rows, one, other in zip(requests, sides[0].shares, sides[1].shares, strict=True):
        moved = float(sum(max(x, Fraction(0)) for x in _differences(rows, one, other).values()))
        messages = rows[0][MESSAGES_OF]
        # Where counting ends, each route may be one choice ahead: much for a rare request.
        chance = max(_LEAST_COUNTED, len(rows) * every / (_CHOICES * max(messages, 1)))
        if moved > (_LEAST if is_exact else chance):
            named = {name: rows[0][name] for name in (*_ASKED, MESSAGES_OF)}
            yield {**named, "moved": moved * messages, "is_exact": is_exact}


def _differences(
    rows: Request, one: Sequence[Fraction], other: Sequence[Fraction]
) -> Mapping[tuple[Any, ...], Fraction]:
    """By how much each way's shares differ; what stays on the queue manager is one way."""
    by_way: dict[tuple[Any, ...], Fraction] = defaultdict(Fraction)
    for row, x, y in zip(rows, one, other, strict=True):
        way = () if row[c.IS_LOCAL] else tuple(row[name] for name in ROUTE_ORDER)
        by_way[way] += x - y
    return by_way


def _in_choice(rows: Request) -> list[Route]:
    """The routes of a request."""
    return [Route(x[c.DEST_QMGR], x[c.CHANNEL], x[c.IS_LOCAL], x[c.CLWLWGHT]) for x in rows]


# MERGED insights:
# What a whole topology shows, for all traffic at once: which rules decide, and what deceives.
#
# - Deciding rules: the last rule of the ladder that took a destination away, by messages.
# - Idle attributes: set otherwise than MQ's default, and no put is decided by them.
# - False availability: a queue has several hosts, and yet its messages hang on one.
# - Views: what queue managers see otherwise than its owner defines it, or do not see.
# - Releases: where a queue manager of MQ 7 would send otherwise than one of MQ 9, by its rules and
#   by its balancing.
#
# Source: SEMANTICS 4, R3, S2; Dick's article (rank and priority), Hughson's deck (views, the older
# algorithm).


_PLANNED_AT_ONCE: Final = 25_000
_ROUNDED: Final = 9
_MEMBERSHIP: Final = (1, 2)
_RANKS: Final = (3, 4)


@dataclass(frozen=True, slots=True)
class Insights:
    """What a topology shows; messages are of the traffic that was looked at.

    Attributes:
        deciding: (rule, messages, requests); 0 = no rule, balancing or one destination alone.
        idle: (attribute, set_on, requests_decided, messages_decided) of what is set and idle.
        illusions: (qmgr, object_name, object_qmgr, hosts, destinations, why, messages).
        views: (observer, table, differs, unknown, absent): rows seen otherwise, that nobody
            defines, and that are defined in a cluster of the observer's and not in its view.
        releases: (qmgr, object_name, object_qmgr, messages, moved): what the rules of the other
            release would send otherwise.
        balancing: the same columns and is_exact: what the other release's balancing would send
            otherwise over the same routes.
        failing: (qmgr, object_type, object_name, object_qmgr, via, reason, messages) of requests
            that fail.
    """

    deciding: Sequence[Row]
    idle: Sequence[Row]
    illusions: Sequence[Row]
    views: Sequence[Row]
    releases: Sequence[Row]
    balancing: Sequence[Row]
    failing: Sequence[Row] = ()

    def to_json(self) -> Row:
        """The document of `clwl insights --json`."""
        return asdict(self)


def insights(
    traffic: DataFrame, topology: TopologyFrames, ladder: RuleSet, views: Sequence[Row]
) -> Insights:
    """Look at all of it.

    Args:
        traffic: (plan_id, *REQUEST, messages, as_q_def) of one snapshot.
        topology: the snapshot.
        ladder: the rules.
        views: `own_views.own_views` of the snapshot.
    """
    older = Algorithm.V7 if ladder.algorithm is Algorithm.V9 else Algorithm.V9
    base, other = _planned_in_parts(
        traffic,
        topology,
        [ladder, replace(ladder, semantics=replace(ladder.semantics, algorithm=older))],
    )
    judged = base.candidates.join(base.plans.select(c.PLAN_ID, MESSAGES_OF), c.PLAN_ID)
    return Insights(
        deciding=_deciding(base, judged, topology),
        idle=attributes_set(base, judged, topology),
        illusions=_illusions(base, judged),
        views=views,
        releases=_releases(base, other),
        balancing=balancing_moves(base, topology, ladder.semantics.edition),
        failing=_failing(base),
    )


def _planned_in_parts(
    traffic: DataFrame, topology: TopologyFrames, ladders: Sequence[RuleSet]
) -> list[Baseline]:
    """As `bases_of`. Sail's joins and windows cannot spill, so it plans some requests at a time."""
    if capabilities(traffic.sparkSession).spills_joins:
        return bases_of(traffic, topology, ladders)
    traffic = checkpoint(traffic)
    requests = traffic.count()
    count = -(-requests // _PLANNED_AT_ONCE)
    if count <= 1:
        return bases_of(traffic, topology, ladders, fitting(requests))
    part = F.pmod(c.PLAN_ID, F.lit(count))
    parts = [bases_of(traffic.where(part == x), topology, ladders) for x in range(count)]
    return [reduce(_together, x) for x in zip(*parts, strict=True)]


def _together(one: Baseline, other: Baseline) -> Baseline:
    return replace(
        one,
        plans=one.plans.unionByName(other.plans),
        candidates=one.candidates.unionByName(other.candidates),
        ends=one.ends.unionByName(other.ends),
    )


def _failing(base: Baseline) -> list[Row]:
    """Requests whose messages end with a reason, the most messages first."""
    request = (c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR, c.VIA)
    rows = base.plans.where(F.col(c.REASON) != 0).select(*request, c.REASON, MESSAGES_OF)
    return _rows(rows.orderBy(F.desc(MESSAGES_OF), *_ASKED, c.OBJECT_TYPE, c.VIA))


def _deciding(base: Baseline, judged: DataFrame, topology: TopologyFrames) -> list[Row]:
    """By rule, the messages whose last eliminated destination it took; the most first.

    Rule 15 takes some from each choice that has more remote routes than the CLWLMRUC of its queue
    manager: which ones, the history says.
    """
    order = ORDER[base.ladder.algorithm]
    places = {number: at for at, numbers in enumerate(order) for number in numbers}
    pairs = [F.lit(x) for pair in places.items() for x in pair]
    place = F.create_map(*pairs)[F.col(c.ELIMINATED_BY)]
    counted = ~F.col(c.ELIMINATED_BY).isin(*_MEMBERSHIP, 0)
    last = judged.groupBy(c.PLAN_ID).agg(
        F.max_by(F.when(counted, F.col(c.ELIMINATED_BY)), F.when(counted, place)).alias("rule")
    )
    limited = by_recent_use(base, own_qmgrs(topology.queue_managers)).select(c.PLAN_ID).distinct()
    is_limited = F.col("limited").isNotNull()
    chosen = (
        base.plans.join(last, c.PLAN_ID)
        .join(limited.withColumn("limited", F.lit(True)), c.PLAN_ID, "left")
        .withColumn("rule", F.when(is_limited, RECENTLY_USED).otherwise(F.col("rule")))
        .fillna({"rule": 0})
    )
    rows = chosen.groupBy("rule").agg(
        F.sum(MESSAGES_OF).alias(MESSAGES_OF), F.count(F.lit(1)).alias("requests")
    )
    return _rows(rows.orderBy(F.desc(MESSAGES_OF), "rule"))


def _illusions(base: Baseline, judged: DataFrame) -> list[Row]:
    """Queues with several hosts of which the messages of a put, or of an open, hang on one.

    They hang on it if ranks and disabled puts, which look at no status, leave no other. A host that
    a later rule takes away gets them when this one is down.
    """
    inside = ~F.coalesce(F.col(c.ELIMINATED_BY).isin(*_MEMBERSHIP), F.lit(False))
    # In two steps: for several count_distinct, Sail keeps about 20 KB per group.
    hosts = (
        judged.where(inside & F.col(c.DEST_QMGR).isNotNull())
        .groupBy(c.PLAN_ID, c.DEST_QMGR)
        .agg(
            _is_not_taken_by(*_RANKS).alias("unranked"),
            _is_not_taken_by(*_RANKS, PUT_ENABLED).alias("kept"),
        )
        .groupBy(c.PLAN_ID)
        .agg(F.count(F.lit(1)).alias("hosts"), *(F.sum(x).alias(x) for x in ("unranked", "kept")))
    )
    used = (
        base.ends.where((F.col(c.REASON) == 0) & (F.col(SHARE) > 0))
        .groupBy(c.PLAN_ID)
        .agg(F.count_distinct(c.DEST_QMGR).alias("destinations"))
    )
    is_one = (F.col("destinations") == 1) & (F.col("kept") == 1)
    by_default = (F.col(c.BIND_DEFAULT) == DefBind.OPEN.value) & (F.col(AS_Q_DEF) > 0)
    why = (
        F.when(
            is_one & (F.col("unranked") < F.col("hosts")),
            "CLWLRANK: the other hosts get nothing, even if this one is down",
        )
        .when(is_one, "PUT(DISABLED) on the other hosts")
        .when(
            (F.col("destinations") > 1) & by_default,
            "DEFBIND(OPEN): each open stays bound to one host, even if it is down",
        )
    )
    hanging = F.when(is_one, F.col(MESSAGES_OF)).otherwise(F.col(AS_Q_DEF))
    rows = (
        base.plans.where(F.col(c.KIND) == PlanKind.QUEUE.value)
        .join(hosts, c.PLAN_ID)
        .join(used, c.PLAN_ID)
        .withColumn("why", why)
        .where("hosts > 1 AND why IS NOT NULL")
        .select(*_ASKED, "hosts", "destinations", "why", hanging.alias(MESSAGES_OF))
    )
    return _rows(rows.orderBy(F.desc(MESSAGES_OF), *_ASKED))


def _is_not_taken_by(*rules: int) -> Column:
    """1 if a group has a candidate that none of these rules eliminated, otherwise 0."""
    return F.max(F.when(F.col(c.ELIMINATED_BY).isin(*rules), 0).otherwise(1))


def _releases(base: Baseline, other: Baseline) -> list[Row]:
    """Requests whose messages the other algorithm sends elsewhere, with how many."""
    keys = [c.PLAN_ID, c.CHOICE, c.REASON, c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL]
    sides = [
        x.ends.select(*keys[:-1], taken_channel(), (F.col(SHARE) * sign).alias("difference"))
        for x, sign in ((base, 1), (other, -1))
    ]
    differs = sides[0].union(sides[1]).groupBy(*keys).agg(F.sum("difference").alias("difference"))
    moved = F.sum(F.greatest(F.col("difference"), F.lit(0.0)))
    per_request = differs.groupBy(c.PLAN_ID).agg(F.round(moved, _ROUNDED).alias("moved"))
    rows = (
        base.plans.join(per_request.where("moved > 0"), c.PLAN_ID)
        .withColumn("moved", F.col("moved") * F.col(MESSAGES_OF))
        .select(*_ASKED, MESSAGES_OF, "moved")
    )
    return _rows(rows.orderBy(F.desc("moved"), *_ASKED))


def _rows(frame: DataFrame) -> list[Row]:
    return [row.asDict() for row in frame.collect()]
