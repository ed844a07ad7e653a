"""Find what decides routing in a whole topology, for all of its traffic.

- Deciding rules: the last rule that eliminated a destination, by number of messages.
- Idle attributes: those that differ from MQ's default but decide no put.
- False availability: a queue has several hosts, but its messages depend on one.
- Views: objects that a queue manager sees differently from their owner, or does not see.
- Releases: where MQ 7's rules or balancing would route differently from MQ 9's.

Source: SEMANTICS 4, 5, R3, S2; the MQSC reference; Dick's article (rank and priority); Hughson's
deck (views, the older algorithm).
"""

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
    MESSAGE_COUNT,
    SHARE,
    Baseline,
    as_routes,
    clwlmruc_of_senders,
    plan_traffic_for_rule_sets,
    taken_channel,
)
from clwl_spark.analyses.shares.mix import RequestStream, mixed_shares
from clwl_spark.mq.algorithm.rules import ORDER, PUT_ENABLED, RECENTLY_USED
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
    DEFAULT_OBSERVER,
    TOPOLOGY_DEFAULTS,
    TopologyFrames,
    effective_qmgr_rows,
)
from clwl_spark.spark.conf import capabilities
from clwl_spark.spark.materialize import checkpoint, materializer_for
from clwl_spark.tables import columns as c

Decides = Callable[["_AttributeUse"], DataFrame]

_IDLE: Final = {"requests_decided": 0, "messages_decided": 0.0}
_OBJECT_KEYS: Final = {
    "queue_managers": (c.QMGR,),
    "cluster_channels": (c.QMGR, c.CHANNEL),
    "queues": (c.QMGR, c.QUEUE),
}
"""The columns that identify an object. A channel or queue has one row per cluster."""


@dataclass(frozen=True, slots=True)
class _AttributeUse:
    """The objects `having` an attribute set, all candidates, and those `touched` by the objects."""

    base: Baseline
    judged: DataFrame
    touched: DataFrame
    having: DataFrame


@dataclass(frozen=True, slots=True)
class _Attribute:
    """A workload attribute, and how to find the requests that it decides.

    Attributes:
        decided: returns those requests, as rows with a plan_id.
        messages: the column that counts the messages of a request that it decides.
    """

    name: str
    table: str
    column: str
    decided: Decides
    messages: str = MESSAGE_COUNT


def attribute_effects(base: Baseline, candidates: DataFrame, topology: TopologyFrames) -> list[Row]:
    """Count the puts whose route each non-default workload attribute decides, the fewest first.

    Grain: one row per attribute in use: (attribute, set_on, requests_decided, messages_decided).
    """
    defined = {x: _definitions(topology, x) for x in dict.fromkeys(x.table for x in _ATTRIBUTES)}
    counts = {x: _count_objects_set(rows, x) for x, rows in defined.items()}
    in_use = [x for x in _ATTRIBUTES if counts[x.table][x.column]]
    if not in_use:
        return []

    def decided_by(attribute: _Attribute) -> DataFrame:
        having = defined[attribute.table].where(_is_set(attribute.table, attribute.column))
        touched = _candidates_using(candidates, having, attribute.table)
        decided = attribute.decided(_AttributeUse(base, candidates, touched, having))
        labels = (F.lit(attribute.name).alias("attribute"), F.lit(attribute.messages).alias("of"))
        return decided.select(c.PLAN_ID, *labels)

    totals = _decided_totals(base, reduce(DataFrame.union, map(decided_by, in_use)))
    attributes = [
        {"attribute": x.name, "set_on": counts[x.table][x.column], **totals.get(x.name, _IDLE)}
        for x in in_use
    ]
    return sorted(attributes, key=lambda row: (row["messages_decided"], row["attribute"]))


def _decided_totals(base: Baseline, decided: DataFrame) -> dict[str, Row]:
    """Count the distinct puts and the messages whose route each workload attribute decides."""
    messages = F.when(F.col("of") == AS_Q_DEF, F.col(AS_Q_DEF)).otherwise(F.col(MESSAGE_COUNT))
    plans = base.plans.join(decided.distinct(), c.PLAN_ID).where(messages > 0)
    rows = plans.groupBy("attribute").agg(F.count(F.lit(1)), F.sum(messages)).collect()
    return {name: {"requests_decided": x, "messages_decided": float(y)} for name, x, y in rows}


def _definitions(topology: TopologyFrames, table: str) -> DataFrame:
    """Return the MQ objects of one table as their owners define them, without cached copies."""
    if table == "queue_managers":
        return effective_qmgr_rows(topology.queue_managers)
    rows: DataFrame = getattr(topology, table)
    return rows.where(F.col(c.OBSERVER) == DEFAULT_OBSERVER)


def _is_set(table: str, column: str) -> Column:
    """True where an MQ object's attribute differs from MQ's default."""
    return F.col(column) != F.lit(TOPOLOGY_DEFAULTS[table][column])


def _count_objects_set(rows: DataFrame, table: str) -> Row:
    """Count, for each workload attribute, the MQ objects on which it is not MQ's default."""
    columns = dict.fromkeys(x.column for x in _ATTRIBUTES if x.table == table)
    name = F.concat_ws(" ", *_OBJECT_KEYS[table])
    counts = rows.agg(
        *(F.count_distinct(F.when(_is_set(table, x), name)).alias(x) for x in columns)
    )
    return counts.collect()[0].asDict()


def _candidates_using(candidates: DataFrame, having: DataFrame, table: str) -> DataFrame:
    """Keep the candidate destinations that use one of the queues or channels in `having`.

    An alias is matched by its queue manager. A queue manager's attributes match no candidates,
    because they apply where it puts.
    """
    of_qmgr = F.col(c.DEST_QMGR) == F.col("owner")
    if table == "queue_managers":
        return candidates.limit(0)
    if table == "cluster_channels":
        objects = having.select(F.col(c.QMGR).alias("owner"), F.col(c.CHANNEL).alias("object"))
        same = of_qmgr & (F.col(c.CHANNEL) == F.col("object"))
    else:
        objects = having.select(F.col(c.QMGR).alias("owner"), F.col(c.QUEUE).alias("object"))
        same = of_qmgr & (F.col(c.IS_ALIAS) | (F.col(c.DEST_OBJECT) == F.col("object")))
    return candidates.join(F.broadcast(objects.distinct()), same, "left_semi")


def _decided_by_rules(*rules: int) -> Decides:
    """Return a function that finds the puts whose route an attribute such as NETPRTY decides.

    Such a put has a candidate destination with the attribute set, and loses a candidate to one of
    these numbered workload balancing rules.
    """

    def decided(usage: _AttributeUse) -> DataFrame:
        acted = usage.judged.where(F.col(c.ELIMINATED_BY).isin(*rules)).select(c.PLAN_ID)
        return usage.touched.join(acted, c.PLAN_ID, "left_semi")

    return decided


def _decided_by_put_disabled(usage: _AttributeUse) -> DataFrame:
    """Find the puts that lose a destination to PUT(DISABLED), or fail as put-inhibited."""
    ended = usage.base.plans.where(F.col(c.REASON) == Reason.PUT_INHIBITED.value)
    return _decided_by_rules(PUT_ENABLED)(usage).select(c.PLAN_ID).union(ended.select(c.PLAN_ID))


def _decided_by_queue_clwluseq(usage: _AttributeUse) -> DataFrame:
    """Find the puts whose local instance of the queue sets its own CLWLUSEQ."""
    return usage.touched.where(c.IS_LOCAL)


def _decided_by_qmgr_clwluseq(usage: _AttributeUse) -> DataFrame:
    """Find the puts whose local queue competes with remote ones due to the qmgr's CLWLUSEQ."""
    queues = _definitions(usage.base.topology, "queues").where(_is_set("queues", c.CLWLUSEQ))
    of_queues = usage.base.plans.where(F.col(c.KIND) == PlanKind.QUEUE.value).select(c.PLAN_ID)
    local = usage.judged.where(F.col(c.IS_LOCAL) & ~F.col(c.USES_LOCAL))
    overriding = queues.select(
        F.col(c.QMGR).alias(c.DEST_QMGR), F.col(c.QUEUE).alias(c.DEST_OBJECT)
    )
    return local.join(overriding, [c.DEST_QMGR, c.DEST_OBJECT], "left_anti").join(
        of_queues, c.PLAN_ID
    )


def _decided_by_clwlmruc(usage: _AttributeUse) -> DataFrame:
    """Find the puts that have more remote routes than their sender's non-default CLWLMRUC."""
    return choices_over_clwlmruc(usage.base, usage.having)


def choices_over_clwlmruc(base: Baseline, qmgrs: DataFrame) -> DataFrame:
    """Find the puts that have more remote routes than their sender's CLWLMRUC in `qmgrs`.

    Grain: one row per plan and choice: (qmgr, plan_id, choice, routes, clwlmruc).
    """
    remote = _surviving_routes(base).where(~F.col(c.IS_LOCAL))
    counts = remote.groupBy(c.PLAN_ID, c.QMGR, c.CHOICE).agg(F.count(F.lit(1)).alias("routes"))
    limits = qmgrs.select(c.QMGR, c.CLWLMRUC)
    return counts.join(limits, c.QMGR).where(F.col("routes") > F.col(c.CLWLMRUC))


def _decided_by_clwlwght(usage: _AttributeUse) -> DataFrame:
    """Find the puts whose routes are weighted unequally, comparing 1000 div CLWLWGHT."""
    step = F.floor(F.lit(LARGEST_STEP) / F.col(c.CLWLWGHT))
    used = _surviving_routes(usage.base).where(F.col(SHARE) > 0)
    steps = used.groupBy(c.PLAN_ID, c.CHOICE).agg(F.count_distinct(step).alias("steps"))
    return steps.where("steps > 1")


def _decided_by_defbind(usage: _AttributeUse) -> DataFrame:
    """Find the puts that have several routes and a DEFBIND other than MQ's default."""
    used = _surviving_routes(usage.base).where(F.col(SHARE) > 0)
    routes = used.groupBy(c.PLAN_ID, c.CHOICE).agg(F.count(F.lit(1)).alias("routes"))
    usual = TOPOLOGY_DEFAULTS["queues"][c.DEFBIND]
    unlike = usage.base.plans.where(F.col(c.BIND_DEFAULT) != F.lit(usual)).select(c.PLAN_ID)
    return routes.where("routes > 1").join(unlike, c.PLAN_ID)


def _surviving_routes(base: Baseline) -> DataFrame:
    """Return each put's routes that the workload balancing rules leave, with their shares."""
    return base.ends.where(F.col(c.CHANNEL).isNotNull())


_ATTRIBUTES: Final = (
    _Attribute("CLWLRANK of channels", "cluster_channels", c.CLWLRANK, _decided_by_rules(3)),
    _Attribute("CLWLRANK of queues", "queues", c.CLWLRANK, _decided_by_rules(3, 4)),
    _Attribute("PUT(DISABLED)", "queues", c.PUT_ENABLED, _decided_by_put_disabled),
    _Attribute("CLWLUSEQ of queues", "queues", c.CLWLUSEQ, _decided_by_queue_clwluseq),
    _Attribute(
        "CLWLUSEQ of queue managers", "queue_managers", c.CLWLUSEQ, _decided_by_qmgr_clwluseq
    ),
    _Attribute("SUSPEND QMGR", "cluster_channels", c.SUSPENDED, _decided_by_rules(7)),
    _Attribute("NETPRTY", "cluster_channels", c.NETPRTY, _decided_by_rules(12)),
    _Attribute("CLWLPRTY of channels", "cluster_channels", c.CLWLPRTY, _decided_by_rules(13)),
    _Attribute("CLWLPRTY of queues", "queues", c.CLWLPRTY, _decided_by_rules(13, 14)),
    _Attribute("CLWLMRUC", "queue_managers", c.CLWLMRUC, _decided_by_clwlmruc),
    _Attribute("CLWLWGHT", "cluster_channels", c.CLWLWGHT, _decided_by_clwlwght),
    _Attribute("DEFBIND", "queues", c.DEFBIND, _decided_by_defbind, AS_Q_DEF),
)
"""An alias's CLWLRANK and CLWLPRTY count in rules 3 and 13."""


_RequestRoutes = list[Row]

BALANCING_SENDERS: Final = 20
"""The number of queue managers whose balancing is compared. The busiest are chosen."""
_SIMULATED_CHOICES: Final = 2_000_000
"""The choices to count per queue manager if its shares do not repeat."""
_EXACT_TOLERANCE: Final = 1e-6
_COUNTED_TOLERANCE: Final = 1e-3
"""The fraction of a request's messages by which counted shares can differ by chance."""
_PUT_COLUMNS: Final = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR)


def balancing_moves(base: Baseline, topology: TopologyFrames, edition: Edition) -> list[Row]:
    """Return the puts that MQ 7 and 9 balance differently over the same routes, most moved first.

    MQ 9 takes turns if all weights are 50, while MQ 7 always balances by the factor. They differ
    where one sender's requests share some of their channels but not all. In the first edition of
    the semantics, they never differ.

    Grain: one row per request: (qmgr, object_name, object_qmgr, messages, moved, is_exact).
    """
    if edition < Edition.SECOND:
        return []
    rows = _collect_rows(_busiest_senders_routes(base))
    limits = {x[c.QMGR]: x[c.CLWLMRUC] for x in clwlmruc_of_senders(base.plans, topology).collect()}
    moves: list[Row] = []
    for qmgr, routes in groupby(rows, key=lambda row: row[c.QMGR]):
        requests = [list(x) for _, x in groupby(routes, key=lambda row: row[c.PLAN_ID])]
        requests = [x for x in requests if not all(row[c.IS_LOCAL] for row in x)]
        if _channels_overlap(requests):
            moves += _sender_balancing_moves(requests, limits.get(qmgr, DEFAULT_MRUC))
    return sorted(moves, key=lambda row: (-row["moved"], *(row[x] for x in _PUT_COLUMNS)))


def _busiest_senders_routes(base: Baseline) -> DataFrame:
    """Return the routes of the busiest queue managers' puts, without multi-copy publications."""
    putting = base.plans.groupBy(c.QMGR).agg(F.sum(MESSAGE_COUNT).alias("_put"))
    senders = putting.orderBy(F.desc("_put"), c.QMGR).limit(BALANCING_SENDERS).select(c.QMGR)
    routes = base.ends.where(F.col(c.CHANNEL).isNotNull() & (F.col("choices") == 1))
    return (
        routes.join(senders, c.QMGR, "left_semi")
        .select(c.PLAN_ID, *_PUT_COLUMNS, MESSAGE_COUNT, *ROUTE_ORDER, c.IS_LOCAL, c.CLWLWGHT)
        .orderBy(c.QMGR, c.PLAN_ID, *ROUTE_ORDER)
    )


def _channels_overlap(requests: Sequence[_RequestRoutes]) -> bool:
    """Return whether any two puts' routes share some of their channels but not all."""
    channels = {frozenset((x[c.DEST_QMGR], x[c.CHANNEL]) for x in rows) for rows in requests}
    return any(one & other for one in channels for other in channels if one != other)


def _sender_balancing_moves(requests: Sequence[_RequestRoutes], mruc: int) -> Iterable[Row]:
    """Yield one sender's puts that MQ 7 and MQ 9 balance differently, with the messages moved."""
    streams = [
        RequestStream(as_routes(rows), max(round(rows[0][MESSAGE_COUNT]), 1)) for rows in requests
    ]
    sides = [
        mixed_shares(streams, mruc, by_factor=x, choices=_SIMULATED_CHOICES) for x in (False, True)
    ]
    is_exact = sides[0].is_exact and sides[1].is_exact
    every = sum(x.messages for x in streams)
    for rows, one, other in zip(requests, sides[0].shares, sides[1].shares, strict=True):
        moved = float(
            sum(max(x, Fraction(0)) for x in _share_differences(rows, one, other).values())
        )
        messages = rows[0][MESSAGE_COUNT]
        # When counting stops, each route may be one choice ahead, which matters for a rare request.
        chance = max(
            _COUNTED_TOLERANCE, len(rows) * every / (_SIMULATED_CHOICES * max(messages, 1))
        )
        if moved > (_EXACT_TOLERANCE if is_exact else chance):
            put = {name: rows[0][name] for name in (*_PUT_COLUMNS, MESSAGE_COUNT)}
            yield {**put, "moved": moved * messages, "is_exact": is_exact}


def _share_differences(
    rows: _RequestRoutes, one: Sequence[Fraction], other: Sequence[Fraction]
) -> Mapping[tuple[Any, ...], Fraction]:
    """Return each route's share of a put in `one` minus that in `other`, merging local routes."""
    by_route: dict[tuple[Any, ...], Fraction] = defaultdict(Fraction)
    for row, x, y in zip(rows, one, other, strict=True):
        route = () if row[c.IS_LOCAL] else tuple(row[name] for name in ROUTE_ORDER)
        by_route[route] += x - y
    return by_route


_PLANNED_AT_ONCE: Final = 25_000
_ROUNDED: Final = 9
_MEMBERSHIP_RULES: Final = (1, 2)
_RANK_RULES: Final = (3, 4)


@dataclass(frozen=True, slots=True)
class Insights:
    """The results of `clwl insights`. Message counts refer to the analysed traffic.

    Attributes:
        deciding: (rule, messages, requests). Rule 0 means balancing, or a single destination.
        idle: (attribute, set_on, requests_decided, messages_decided) of each attribute in use.
        illusions: (qmgr, object_name, object_qmgr, hosts, destinations, why, messages).
        views: (observer, table, differs, unknown, absent): the rows that an observer sees
            differently, that nobody defines, and that are missing from its view.
        releases: (qmgr, object_name, object_qmgr, messages, moved) by the other release's rules.
        balancing: the same and is_exact, by the other release's balancing over the same routes.
        failing: (qmgr, object_type, object_name, object_qmgr, via, reason, messages).
    """

    deciding: Sequence[Row]
    idle: Sequence[Row]
    illusions: Sequence[Row]
    views: Sequence[Row]
    releases: Sequence[Row]
    balancing: Sequence[Row]
    failing: Sequence[Row] = ()

    def to_json(self) -> Row:
        """Return the document of `clwl insights --json`."""
        return asdict(self)


def find_insights(
    traffic: DataFrame, topology: TopologyFrames, rules: RuleSet, views: Sequence[Row]
) -> Insights:
    """Report which rules and attributes decide the traffic's routes, and how MQ 7 and 9 differ.

    Args:
        traffic: (plan_id, *REQUEST, messages, as_q_def) of one snapshot.
        views: the rows for `Insights.views`.
    """
    older = Algorithm.V7 if rules.algorithm is Algorithm.V9 else Algorithm.V9
    base, other = _plan_in_parts(
        traffic,
        topology,
        [rules, replace(rules, semantics=replace(rules.semantics, algorithm=older))],
    )
    candidates = base.candidates.join(base.plans.select(c.PLAN_ID, MESSAGE_COUNT), c.PLAN_ID)
    return Insights(
        deciding=_deciding_rules(base, candidates, topology),
        idle=attribute_effects(base, candidates, topology),
        illusions=_false_availability(base, candidates),
        views=views,
        # Sail fails to plan this comparison without rows.
        releases=[] if base.plans.isEmpty() else _rule_order_moves(base, other),
        balancing=balancing_moves(base, topology, rules.semantics.edition),
        failing=_failing_requests(base),
    )


def _plan_in_parts(
    traffic: DataFrame, topology: TopologyFrames, rule_sets: Sequence[RuleSet]
) -> list[Baseline]:
    """Compute every put's possible routes and their shares under each set of workload rules.

    On the Sail engine, whose joins cannot spill to disk, the puts are processed in batches.
    """
    if capabilities(traffic.sparkSession).spills_joins:
        return plan_traffic_for_rule_sets(traffic, topology, rule_sets)
    traffic = checkpoint(traffic)
    requests = traffic.count()
    count = -(-requests // _PLANNED_AT_ONCE)
    if count <= 1:
        return plan_traffic_for_rule_sets(traffic, topology, rule_sets, materializer_for(requests))
    part = F.pmod(c.PLAN_ID, F.lit(count))
    parts = [
        plan_traffic_for_rule_sets(traffic.where(part == x), topology, rule_sets)
        for x in range(count)
    ]
    return [reduce(_union_baselines, x) for x in zip(*parts, strict=True)]


def _union_baselines(one: Baseline, other: Baseline) -> Baseline:
    """Union the DataFrames of routes and shares that were computed for two batches of puts."""
    return replace(
        one,
        plans=one.plans.unionByName(other.plans),
        candidates=one.candidates.unionByName(other.candidates),
        ends=one.ends.unionByName(other.ends),
    )


def _failing_requests(base: Baseline) -> list[Row]:
    """Return the distinct puts that fail with an MQ reason code, the most messages first."""
    request = (c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR, c.VIA)
    rows = base.plans.where(F.col(c.REASON) != 0).select(*request, c.REASON, MESSAGE_COUNT)
    return _collect_rows(rows.orderBy(F.desc(MESSAGE_COUNT), *_PUT_COLUMNS, c.OBJECT_TYPE, c.VIA))


def _deciding_rules(base: Baseline, candidates: DataFrame, topology: TopologyFrames) -> list[Row]:
    """Count the messages by the last workload rule that eliminated one of their destinations.

    Rule 15 is the last for any choice that has more remote routes than CLWLMRUC.
    """
    order = ORDER[base.rules.algorithm]
    positions = {number: at for at, numbers in enumerate(order) for number in numbers}
    pairs = [F.lit(x) for pair in positions.items() for x in pair]
    position = F.create_map(*pairs)[F.col(c.ELIMINATED_BY)]
    counted = ~F.col(c.ELIMINATED_BY).isin(*_MEMBERSHIP_RULES, 0)
    last = candidates.groupBy(c.PLAN_ID).agg(
        F.max_by(F.when(counted, F.col(c.ELIMINATED_BY)), F.when(counted, position)).alias("rule")
    )
    limited = (
        choices_over_clwlmruc(base, effective_qmgr_rows(topology.queue_managers))
        .select(c.PLAN_ID)
        .distinct()
    )
    is_limited = F.col("limited").isNotNull()
    chosen = (
        base.plans.join(last, c.PLAN_ID)
        .join(limited.withColumn("limited", F.lit(True)), c.PLAN_ID, "left")
        .withColumn("rule", F.when(is_limited, RECENTLY_USED).otherwise(F.col("rule")))
        .fillna({"rule": 0})
    )
    rows = chosen.groupBy("rule").agg(
        F.sum(MESSAGE_COUNT).alias(MESSAGE_COUNT), F.count(F.lit(1)).alias("requests")
    )
    return _collect_rows(rows.orderBy(F.desc(MESSAGE_COUNT), "rule"))


def _false_availability(base: Baseline, candidates: DataFrame) -> list[Row]:
    """Find the puts to a queue with several hosts whose messages still depend on one host.

    CLWLRANK and PUT(DISABLED) cause this because they ignore channel status, and DEFBIND(OPEN) does
    for each open. A host that a later rule eliminates takes over when the chosen one is down.
    """
    inside = ~F.coalesce(F.col(c.ELIMINATED_BY).isin(*_MEMBERSHIP_RULES), F.lit(False))
    # In two steps: for several count_distinct, Sail keeps about 20 KB per group.
    hosts = (
        candidates.where(inside & F.col(c.DEST_QMGR).isNotNull())
        .groupBy(c.PLAN_ID, c.DEST_QMGR)
        .agg(
            _survives_rules(*_RANK_RULES).alias("unranked"),
            _survives_rules(*_RANK_RULES, PUT_ENABLED).alias("kept"),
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
    hanging = F.when(is_one, F.col(MESSAGE_COUNT)).otherwise(F.col(AS_Q_DEF))
    rows = (
        base.plans.where(F.col(c.KIND) == PlanKind.QUEUE.value)
        .join(hosts, c.PLAN_ID)
        .join(used, c.PLAN_ID)
        .withColumn("why", why)
        .where("hosts > 1 AND why IS NOT NULL")
        .select(*_PUT_COLUMNS, "hosts", "destinations", "why", hanging.alias(MESSAGE_COUNT))
    )
    return _collect_rows(rows.orderBy(F.desc(MESSAGE_COUNT), *_PUT_COLUMNS))


def _survives_rules(*rules: int) -> Column:
    """Aggregate candidate destinations to 1 if any survives these workload rules, else 0."""
    return F.max(F.when(F.col(c.ELIMINATED_BY).isin(*rules), 0).otherwise(1))


def _rule_order_moves(base: Baseline, other: Baseline) -> list[Row]:
    """Return the puts that MQ 7's and MQ 9's rule order route differently, most moved first."""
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
        .withColumn("moved", F.col("moved") * F.col(MESSAGE_COUNT))
        .select(*_PUT_COLUMNS, MESSAGE_COUNT, "moved")
    )
    return _collect_rows(rows.orderBy(F.desc("moved"), *_PUT_COLUMNS))


def _collect_rows(frame: DataFrame) -> list[Row]:
    """Collect a DataFrame as a list of dictionaries."""
    return [row.asDict() for row in frame.collect()]
