"""The plans by which waiting messages are routed again.

A situation is a (queue manager, snapshot, channel, status). Its plans are those of the snapshot,
evaluated again by the same rules with that one channel status replaced.

Source: SEMANTICS 8, P22, P23, P30, P31, P42; Dick's article.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.analyses.reallocate.waiting import REQUEST_KEY, is_publication, request_key
from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.algorithm.rules import (
    EXIT,
    ORDER,
    Semantics,
    rule_numbers_in_order,
    rules_after_put_enabled,
)
from clwl_spark.mq.vocabulary import Algorithm, Edition, ObjectType, PlanKind
from clwl_spark.planning.facts import FACTS, build_facts_from_frames
from clwl_spark.planning.plans import (
    BASE_ID,
    NEW_STATUS,
    Planner,
    RuleSet,
    patch_candidates,
    plan_id,
    prepare_exit,
)
from clwl_spark.planning.topics import direct_publications
from clwl_spark.rules import apply_rules
from clwl_spark.rules.marking import CHOICE_KEY, choice_reason
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import VIEWER, TopologyFrames
from clwl_spark.spark.frames import distinct_rows, frame_from_rows
from clwl_spark.spark.materialize import Materialize
from clwl_spark.tables import (
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables import waiting as w

SITUATIONS: Final = "situations"
STOPPED_CHANNEL: Final = "stopped_channel"
STOPPED_STATUS: Final = "stopped_status"
IS_DIRECT: Final = "is_direct"
REQUEST_COLUMNS: Final = (c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR, c.VIA)
"""The columns of a put request that do not depend on the snapshot."""
_DECIDED_BY_BALANCING: Final = 15
_NO_OTHER_ROUTE: Final = 0
_SITUATION_TYPES: Final = (
    "qmgr string, snapshot_id string, stopped_channel string, stopped_status string"
)


@dataclass(frozen=True, slots=True)
class SituationPlans:
    """The plans and candidates of put requests while a channel is stopped.

    Attributes:
        plans: one row per (situation, request): the columns of `route_plans` with a new plan_id,
            the situation, `request_key`, `is_direct` and `deciding_rule`.
        candidates: rows of `tables.ROUTE_CANDIDATES`.
    """

    plans: DataFrame
    candidates: DataFrame


def situations_frame(spark: SparkSession, rows: Iterable[tuple[str, str, str, str]]) -> DataFrame:
    """Return distinct (qmgr, snapshot_id, stopped channel, its status) rows as a DataFrame."""
    return frame_from_rows(spark, sorted(set(rows)), _SITUATION_TYPES)


def plan_situations(
    lake: TableSource,
    waiting: DataFrame,
    stops: DataFrame,
    topology: TopologyFrames,
    rules: RuleSet,
    materialize: Materialize,
) -> SituationPlans:
    """Recompute the routes that waiting messages could be reallocated to at each channel stop.

    `waiting` has the distinct puts, `stops` has (qmgr, snapshot_id, stopped channel, its status),
    and `topology` has the MQ definitions of those snapshots.
    """
    of_snapshot = stops.select(c.QMGR, c.SNAPSHOT_ID).distinct()
    requests = materialize(
        waiting.join(F.broadcast(of_snapshot), c.QMGR)
        # A waiting message was not kept local, so it has no scope of its own.
        .withColumn(c.SCOPE, F.lit(None).cast("string"))
        .select(plan_id().alias(c.PLAN_ID), *REQUEST)
    )
    plans, candidates = _read_or_make_plans(lake, requests, topology, rules, materialize)
    direct = direct_topic_plans(plans, topology, rules, materialize).withColumn(
        IS_DIRECT, F.lit(True)
    )
    situated = (
        plans.join(direct, c.PLAN_ID, "left")
        .fillna({IS_DIRECT: False})
        .join(F.broadcast(stops), [c.QMGR, c.SNAPSHOT_ID])
        .withColumn(BASE_ID, F.col(c.PLAN_ID))
        .withColumn(c.PLAN_ID, F.xxhash64(BASE_ID, STOPPED_CHANNEL, STOPPED_STATUS))
        .withColumn(REQUEST_KEY, request_key())
    )
    situated = materialize(situated)
    choosing = situated.where(~F.col(IS_DIRECT))
    # The stopped channel has the event's status (P22, P30).
    statuses = choosing.select(
        c.PLAN_ID,
        F.col(STOPPED_CHANNEL).alias(c.CHANNEL),
        F.lit(False).alias(c.IS_LOCAL),
        F.col(STOPPED_STATUS).alias(NEW_STATUS),
    )
    rows = patch_candidates(
        candidates, *map(F.broadcast, (choosing.select(BASE_ID, c.PLAN_ID), statuses))
    )
    evaluated = materialize(
        apply_rules(materialize(rows), rules.algorithm, prepare_exit(rules, choosing, topology))
    )
    verdicts = _choice_verdicts(evaluated, choosing, rules.algorithm)
    with_verdicts = situated.join(verdicts, c.PLAN_ID, "left").withColumn(
        c.REASON, F.coalesce("choice_reason", c.REASON)
    )
    return SituationPlans(materialize(with_verdicts), evaluated.select(*ROUTE_CANDIDATES.names))


def direct_topic_plans(
    plans: DataFrame, topology: TopologyFrames, rules: RuleSet, materialize: Materialize
) -> DataFrame:
    """Return the plan_id of puts that publish to a CLROUTE(DIRECT) topic, also through an alias.

    Publications that their scope keeps local are excluded: P31 moves them to the local queue.
    """
    object_type = F.when(is_publication(), ObjectType.TOPIC.value).otherwise(F.col(c.OBJECT_TYPE))
    requests = plans.withColumns(
        {c.OBJECT_TYPE: object_type, c.OBJECT_NAME: F.coalesce(c.TOPICSTR, c.OBJECT_NAME)}
    )
    publications = requests.select(c.PLAN_ID, *REQUEST).withColumnRenamed(c.QMGR, VIEWER)
    return direct_publications(publications, topology, rules.semantics.edition, materialize)


def situation_facts(planned: SituationPlans, topology: TopologyFrames, rules: RuleSet) -> DataFrame:
    """Serialize the puts' routes under each channel stop, for the Spark tasks that reallocate.

    `facts` has the possible routes, and `situations` says which put and stop they belong to.

    Grain: one row per queue manager: (qmgr, facts, situations), the last two as JSON.
    """
    plans = planned.plans
    choosing = plans.where(~F.col(IS_DIRECT))
    documents = build_facts_from_frames(
        choosing, planned.candidates, topology, by_factor=rules.semantics.by_factor
    )
    plan_fields = F.struct(
        c.PLAN_ID,
        c.SNAPSHOT_ID,
        STOPPED_CHANNEL,
        STOPPED_STATUS,
        REQUEST_KEY,
        IS_DIRECT,
        w.DECIDING_RULE,
    )
    by_qmgr = plans.groupBy(c.QMGR).agg(F.to_json(F.collect_list(plan_fields)).alias(SITUATIONS))
    return by_qmgr.join(documents, c.QMGR, "left").select(c.QMGR, FACTS, SITUATIONS)


def _read_or_make_plans(
    lake: TableSource,
    requests: DataFrame,
    topology: TopologyFrames,
    rules: RuleSet,
    materialize: Materialize,
) -> tuple[DataFrame, DataFrame]:
    """Return the puts' name resolutions and candidate destinations, computing those not stored."""
    ids = requests.select(c.PLAN_ID)
    columns = [x for x in ROUTE_PLANS.names if x != c.RESET_EPOCH]
    existing = materialize(
        lake.read(ROUTE_PLANS.name).join(F.broadcast(ids), c.PLAN_ID, "left_semi")
    )
    candidates = lake.read(ROUTE_CANDIDATES.name).join(F.broadcast(ids), c.PLAN_ID, "left_semi")
    new = materialize(requests.join(existing.select(c.PLAN_ID), c.PLAN_ID, "left_anti"))
    types = {x for (x,) in distinct_rows(new, c.OBJECT_TYPE)}
    if not types:
        return existing.select(*columns), candidates
    planned = Planner(topology, rules, materialize).plan(new, types)
    return existing.select(*columns).unionByName(planned.plans), candidates.unionByName(
        planned.candidates
    )


def _choice_verdicts(candidates: DataFrame, plans: DataFrame, algorithm: Algorithm) -> DataFrame:
    """Return, per put, the reason code of rerouting it after a channel stop, and the deciding rule.

    That is the workload rule that eliminated the last alternative to the stopped channel.
    """
    with_channel = candidates.join(F.broadcast(plans.select(c.PLAN_ID, STOPPED_CHANNEL)), c.PLAN_ID)
    return (
        with_channel.groupBy(*CHOICE_KEY)
        .agg(
            choice_reason(rules_after_put_enabled(algorithm)).alias("choice_reason"),
            _deciding_rule(algorithm).alias(w.DECIDING_RULE),
        )
        .drop(c.CHOICE)
    )


def _deciding_rule(algorithm: Algorithm) -> Column:
    """Return a Spark aggregate for the workload rule that keeps a put on its stopped channel.

    It is the number of the rule that eliminated the last alternative: 0 if none was left from rule
    2 on, and 15 if one survived all rules (SEMANTICS 8, `deciding_rule`). A local candidate is
    always an alternative, whatever its channel name.
    """
    steps = [(number, at) for at, numbers in enumerate(ORDER[algorithm]) for number in numbers]
    position = F.create_map(*(F.lit(x) for step in steps for x in step))
    other = (F.col(c.CHANNEL) != F.col(STOPPED_CHANNEL)) | F.col(c.IS_LOCAL)
    survives = F.bool_or(other & F.col(c.ELIMINATED_BY).isNull())
    at = F.max(F.when(other, position[F.col(c.ELIMINATED_BY)]))
    last = F.max_by(c.ELIMINATED_BY, F.when(other, position[F.col(c.ELIMINATED_BY)]))
    rule_2 = dict(steps)[2]
    return (
        F.when(survives, F.lit(_DECIDED_BY_BALANCING))
        .when(at.isNull() | (at <= rule_2), F.lit(_NO_OTHER_ROUTE))
        .otherwise(last)
    )


_REACHED: Final = "reached"


def named_qmgr_plans(lake: TableSource, plans: DataFrame, semantics: Semantics) -> DataFrame:
    """Return the plan_id of puts that name one queue manager and so cannot be reallocated.

    Under `Edition.FIRST` of the routing rules, that is every put with a queue manager name.
    """
    naming = plans.where(F.col(c.OBJECT_QMGR) != "")
    if semantics.edition == Edition.FIRST:
        return naming.select(c.PLAN_ID)
    ids = naming.where(F.col(c.KIND) == PlanKind.QMGR.value).select(c.PLAN_ID)
    early_rules = list(_rules_through_exit(semantics.algorithm))
    remaining = (
        lake.read(ROUTE_CANDIDATES.name)
        .join(F.broadcast(ids), c.PLAN_ID, "left_semi")
        .where(F.col(c.ELIMINATED_BY).isNull() | ~F.col(c.ELIMINATED_BY).isin(early_rules))
    )
    reached = remaining.groupBy(c.PLAN_ID).agg(F.countDistinct(c.DEST_QMGR).alias(_REACHED))
    return reached.where(F.col(_REACHED) == 1).select(c.PLAN_ID)


def _rules_through_exit(algorithm: Algorithm) -> list[int]:
    """Return the numbers of the workload rules up to and including the workload exit (P42)."""
    numbers = rule_numbers_in_order(algorithm)
    return numbers[: numbers.index(EXIT) + 1]
