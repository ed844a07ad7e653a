"""Attributes that are set otherwise than MQ's default, and how much of the traffic they decide.

One decides a request
- of a rule, if a candidate has it set and the rule took a candidate of the request away;
- PUT(DISABLED) also if the put fails by it before there is a choice;
- CLWLUSEQ, which may keep its rule from acting, if a candidate that has it set is local; that of
  a queue manager, if it is why a local instance does not take all;
- CLWLMRUC, if a choice has more remote routes than that;
- CLWLWGHT, if the routes of a choice that get messages do not all have the same 1000 div CLWLWGHT;
- DEFBIND, of puts that leave it to the queue, if an instance or an alias on the way that has it
  set decided the binding and there are several routes.

Source: SEMANTICS 4, 5; MQSC reference.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import reduce
from typing import Any, Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import LARGEST_STEP, PlanKind, Reason
from clwl_spark.snapshots.views import DEFAULTS, EVERYBODY, TopologyFrames, own_qmgrs
from clwl_spark.studies.shares.baseline import Baseline
from clwl_spark.studies.shares.expected import SHARE
from clwl_spark.studies.shares.traffic import AS_Q_DEF, MESSAGES_OF
from clwl_spark.tables import columns as c

Row = dict[str, Any]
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
