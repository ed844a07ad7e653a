"""Requests become plans: resolve the name, gather the candidates, apply the rules.

Plans, not messages, meet the rules: distinct requests are few, messages are many.
"""

# Intermediate frames are materialized because Spark would otherwise recompute them for each later
# step, which makes planning about seven times slower.

from collections.abc import Collection
from dataclasses import dataclass, replace
from functools import reduce
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.ladder import later_than_put_enabled
from clwl_spark.mq.algorithm.request import REQUEST
from clwl_spark.mq.algorithm.semantics import NEWEST, Semantics
from clwl_spark.mq.vocabulary import (
    Algorithm,
    Edition,
    FailedStep,
    ObjectType,
    PlanKind,
    Reason,
    Via,
)
from clwl_spark.planning.failing_routes import (
    duplicated,
    is_closed_xmitq,
    must_duplicate,
    with_closed_xmitqs,
    with_failed_copies,
)
from clwl_spark.planning.lookup import MET_BY, LookupContext
from clwl_spark.rules import eliminate
from clwl_spark.rules.exit import seeing_all
from clwl_spark.rules.marking import CHOICE_KEY, Rule, in_play
from clwl_spark.rules.routes import choice_reason
from clwl_spark.snapshots.first_opens import with_first_opens, without_asking
from clwl_spark.snapshots.views import VIEW_KEY, VIEWER, TopologyFrames, has_row, viewers
from clwl_spark.spark.frames import frame_from_arrow, rows_at_hand
from clwl_spark.spark.materialize import Materialize, as_it_is, select_at_hand
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c

_CHOOSING: Final = (PlanKind.QUEUE.value, PlanKind.QMGR.value, PlanKind.TOPIC.value)


@dataclass(frozen=True, slots=True)
class Plans:
    """What requests lead to.

    Attributes:
        plans: one row per request: `tables.ROUTE_PLANS` less `reset_epoch`.
        candidates: one row per candidate: `tables.ROUTE_CANDIDATES`.
    """

    plans: DataFrame
    candidates: DataFrame


@dataclass(frozen=True, slots=True)
class DraftPlans:
    """What requests lead to before they meet the rules.

    Attributes:
        plans: one row per request: as `Plans` has it, with the reason of the name alone.
        candidates: one row per candidate, without `eliminated_by`.
        known: `viewers` of the senders.
        topology: the snapshots.
    """

    plans: DataFrame
    candidates: DataFrame
    known: DataFrame
    topology: TopologyFrames


@dataclass(frozen=True, slots=True)
class Ladder:
    """Which rules plans meet.

    Attributes:
        semantics: the lake's.
        exit_function: the cluster workload exit, if there is one.
        is_onward: puts are messages on their way: a publication that was received over a cluster
            channel came from its `object_qmgr`, and goes on from a topic host (SEMANTICS 9).
    """

    semantics: Semantics = NEWEST
    exit_function: Rule | None = None
    is_onward: bool = False

    @property
    def algorithm(self) -> Algorithm:
        """Which order of the rules."""
        return self.semantics.algorithm


def plan_id() -> Column:
    """The plan's id: a hash of the request, so that it needs no look-up and never changes.

    64 bits: among a million plans two share an id with a chance of 3e-8; routing refuses such a
    pair (`plan_maker.shared_id`).
    """
    return F.xxhash64(*REQUEST)


def make_plans(
    requests: DataFrame,
    topology: TopologyFrames,
    ladder: Ladder,
    keep: Materialize = as_it_is,
    object_types: Collection[str] = tuple(ObjectType),
) -> Plans:
    """Resolve requests, gather their candidates and apply the rules.

    Args:
        requests: (plan_id, *REQUEST), distinct.
        topology: the snapshots that the requests name.
        ladder: which order of the rules, and the exit.
        keep: what to do with frames that several steps read; without caching them here the
            optimizer meets each step many times over.
        object_types: those that the requests have; what other types need is left out.

    Source: SEMANTICS 2, 3, 4, 9.
    """
    return judged_by(ladder, unjudged(requests, topology, ladder, keep, object_types), keep)


def unjudged(
    requests: DataFrame,
    topology: TopologyFrames,
    ladder: Ladder,
    keep: Materialize,
    object_types: Collection[str] = tuple(ObjectType),
) -> DraftPlans:
    """Resolve requests and gather their candidates, whichever rules they meet then.

    Arguments as of `make_plans`. The ladder's rules only judge the copies of streaming queues.
    """
    draft = _looked_up(requests, topology, ladder, keep, object_types)
    if not has_row(topology.queues, must_duplicate):
        return draft
    streams = keep(duplicated(draft.plans, draft.known, topology))
    if streams.isEmpty():
        return draft
    puts = streams.select(
        c.SNAPSHOT_ID,
        c.QMGR,
        F.lit(ObjectType.QUEUE.value).alias(c.OBJECT_TYPE),
        F.col(c.STREAMQ).alias(c.OBJECT_NAME),
        F.lit("").alias(c.OBJECT_QMGR),
        F.lit(Via.LOCAL.value).alias(c.VIA),
        F.lit(None).cast("string").alias(c.SCOPE),
    )
    puts = keep(puts.distinct().select(plan_id().alias(c.PLAN_ID), *REQUEST))
    copies = judged_by(ladder, _looked_up(puts, topology, ladder, keep, [ObjectType.QUEUE]), keep)
    plans, rows = with_failed_copies(draft.plans, draft.candidates, streams, keep(copies.plans))
    return replace(draft, plans=keep(plans), candidates=keep(rows))


def _looked_up(
    requests: DataFrame,
    topology: TopologyFrames,
    ladder: Ladder,
    keep: Materialize,
    object_types: Collection[str],
) -> DraftPlans:
    """`unjudged` without streaming queues, which is also how their copies are planned."""
    edition = ladder.semantics.edition
    puts = requests.withColumnRenamed(c.QMGR, VIEWER)
    senders = _senders(requests)
    known = without_asking(
        keep(with_first_opens(viewers(senders, topology), topology, edition, senders))
    )
    looking = LookupContext(known, topology, edition, ladder.is_onward, keep)
    types = [x for x in MET_BY if x in object_types]
    parts = [
        MET_BY[x](puts if [x] == types else puts.where(F.col(c.OBJECT_TYPE) == x.value), looking)
        for x in types
    ]
    plans = requests.join(reduce(DataFrame.unionByName, (x.resolved for x in parts)), c.PLAN_ID)
    opened = reduce(DataFrame.union, (x.opened for x in parts)).distinct()
    plans = _with_first_open(plans, opened, edition)
    candidates = keep(reduce(DataFrame.unionByName, (x.candidates for x in parts)))
    if has_row(topology.queues, is_closed_xmitq):
        candidates = keep(with_closed_xmitqs(candidates, requests, known, topology))
    return DraftPlans(plans, candidates, known, topology)


def _senders(requests: DataFrame) -> DataFrame:
    """The distinct (snapshot_id, viewer) of requests."""
    rows = rows_at_hand(requests)
    if rows is None:
        return requests.select(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).distinct()
    distinct = rows.group_by([c.SNAPSHOT_ID, c.QMGR]).aggregate([])
    return frame_from_arrow(requests.sparkSession, distinct.rename_columns(VIEW_KEY))


def judged_by(ladder: Ladder, draft: DraftPlans, keep: Materialize) -> Plans:
    """Apply the rules to what requests lead to; `keep` as of `make_plans`."""
    exit_function = ladder.exit_function
    if exit_function is not None:
        exit_function = seeing_all(exit_function, draft.plans, draft.known, draft.topology)
    judged = keep(eliminate(draft.candidates, ladder.algorithm, exit_function))
    return Plans(
        _with_reasons(draft.plans, judged, ladder.algorithm),
        select_at_hand(judged, ROUTE_CANDIDATES.names),
    )


def exit_for(ladder: Ladder, plans: DataFrame, topology: TopologyFrames) -> Rule | None:
    """The ladder's exit, told all that it may ask for, where plans are judged once more."""
    if ladder.exit_function is None:
        return None
    senders = plans.select(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).distinct()
    return seeing_all(ladder.exit_function, plans, viewers(senders, topology), topology)


def _with_first_open(plans: DataFrame, opened: DataFrame, edition: Edition) -> DataFrame:
    """Add `first_open`; what the first edition does not know is null in it."""
    if edition == Edition.FIRST:
        nothing = {c.FIRST_OPEN: "boolean", c.CLROUTE: "string"}
        return plans.withColumns({x: F.lit(None).cast(type_) for x, type_ in nothing.items()})
    flagged = opened.withColumn(c.FIRST_OPEN, F.lit(True))
    return plans.join(flagged, c.PLAN_ID, "left").fillna({c.FIRST_OPEN: False})


def _with_reasons(resolved: DataFrame, judged: DataFrame, algorithm: Algorithm) -> DataFrame:
    """Add the reason that the choice ends with, and how many choices a message makes.

    A publication with several copies fails as a whole only if all its copies fail.
    """
    causes = {"closed": ~F.col(c.IS_LOCAL), "streamed": F.col(c.IS_LOCAL)}
    of_choice = judged.groupBy(*CHOICE_KEY).agg(
        choice_reason(later_than_put_enabled(algorithm)).alias("choice_reason"),
        *(F.min(F.when(in_play() & x, F.col(c.FAILED_OBJECT))).alias(y) for y, x in causes.items()),
    )
    of_plan = of_choice.groupBy(c.PLAN_ID).agg(
        *(F.min(x).alias(x) for x in ("choice_reason", *causes)),
        (F.max(c.CHOICE) + 1).alias("choices"),
    )
    reason = F.coalesce("choice_reason", F.lit(Reason.NO_DESTINATIONS_AVAILABLE.value))
    fails = F.col(c.KIND).isin(*_CHOOSING) & (F.col(c.REASON) == 0) & (reason != 0)
    closed = F.when(reason == Reason.PUT_INHIBITED.value, F.col("closed"))
    chosen_for = F.when(F.col(c.KIND) == PlanKind.QMGR.value, F.col(c.RESOLVED_QMGR))
    failure = {
        c.REASON: reason,
        c.FAILED_STEP: F.when(closed.isNotNull(), FailedStep.CLUSTER_XMITQ.value)
        .when(F.col("streamed").isNotNull(), FailedStep.STREAMQ.value)
        .otherwise(FailedStep.CHOICE.value),
        c.FAILED_OBJECT: F.coalesce(closed, "streamed", chosen_for, c.RESOLVED_OBJECT),
    }
    columns = [x for x in ROUTE_PLANS.names if x != c.RESET_EPOCH]
    return (
        resolved.join(of_plan, c.PLAN_ID, "left")
        .fillna({"choices": 1})
        .withColumns({x: F.when(fails, y).otherwise(F.col(x)) for x, y in failure.items()})
        .select(*columns)
    )
