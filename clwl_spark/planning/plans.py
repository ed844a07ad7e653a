"""Turn requests into plans: resolve the name, list the candidates, apply the rules.

The rules run on plans and not on messages, because distinct requests are few.

A route that the rules allow can still fail: a remote one if its cluster transmission queue is
put-disabled, and a local one if STRMQOS(MUSTDUP) requires a copy that fails.

Channel status, rank and priority affect neither name resolution nor which candidates exist. So
`patch_candidates` makes variants of a plan from one lookup. Any other change needs full planning.

Source: SEMANTICS 2, 3, 4, 9, R5, P36.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace
from functools import reduce
from typing import Any, Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.algorithm.rules import NEWEST, Semantics, rules_after_put_enabled
from clwl_spark.mq.algorithm.transmit import current_xmitq
from clwl_spark.mq.vocabulary import (
    Algorithm,
    Edition,
    FailedStep,
    ObjectType,
    PlanKind,
    Reason,
    StreamQuality,
    Usage,
    Via,
)
from clwl_spark.planning.candidates import (
    build_candidates,
    qmgr_instances,
    queue_instances,
    topic_instances,
)
from clwl_spark.planning.facts import add_sender_attributes, transmission_queues
from clwl_spark.planning.names import NAME, local_queue_definitions, resolve_names
from clwl_spark.planning.topics import (
    aliased_publications,
    drop_local_publications,
    inhibited_publications,
    matching_topics,
    possible_topic_targets,
    resolve_publications,
    select_publications,
    topic_destinations,
)
from clwl_spark.rules import apply_rules
from clwl_spark.rules.exit import with_exit_columns
from clwl_spark.rules.marking import CHOICE_KEY, Rule, choice_reason, in_play
from clwl_spark.snapshots.views import (
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    channels_after_first_open,
    describe_viewers,
    drop_unused_first_opens,
    has_row,
    status_tier,
    with_channel_status,
    with_first_opens,
)
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, rows_at_hand
from clwl_spark.spark.materialize import Materialize, broadcast_if_small, keep_lazy, select_at_hand
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c

_RESOLVED: Final = (
    c.PLAN_ID,
    c.KIND,
    c.REASON,
    c.RESOLVED_OBJECT,
    c.RESOLVED_QMGR,
    c.RESOLUTION_PATH,
    c.BIND_DEFAULT,
    c.XMITQ,
    c.FAILED_STEP,
    c.FAILED_OBJECT,
)


@dataclass(frozen=True, slots=True)
class LookupContext:
    """The senders, tables and settings with which requests of every object type are looked up."""

    senders: DataFrame
    topology: TopologyFrames
    edition: Edition
    is_onward: bool
    materialize: Materialize
    dynamic_prefixes: tuple[str, ...]

    def channels(self, senders: DataFrame, targets: DataFrame) -> DataFrame:
        """Return the CLUSRCVRs of `targets` that each sending queue manager sees, with status."""
        in_view = channels_after_first_open(senders, self.topology, targets)
        return self.materialize(with_channel_status(in_view, self.topology, targets))


@dataclass(frozen=True, slots=True)
class LookupResult:
    """The resolved names and the candidates of the requests of one object type.

    `opened` has the plan_id of each request that depends on a first open, possibly twice.
    """

    resolved: DataFrame
    candidates: DataFrame
    opened: DataFrame


def _look_up_queues(requests: DataFrame, context: LookupContext) -> LookupResult:
    """Resolve the names of puts to queues, and list their candidate routes."""
    senders, topology, materialize = context.senders, context.topology, context.materialize
    queues = materialize(_resolve_queue_requests(requests, context))
    parts = [
        list_instances(queues.where(F.col(c.KIND) == kind).drop(c.KIND), senders, topology)
        for kind, list_instances in _instance_builders(queues).items()
    ]
    instances = materialize(reduce(DataFrame.unionByName, parts))
    # Only the hosts' channels are needed. A thousand senders can see a million channels in all.
    hosts = instances.select(*VIEW_KEY, F.col(c.DEST_QMGR).alias(c.QMGR)).distinct()
    hosts = broadcast_if_small(hosts, materialize)
    channels = context.channels(senders, hosts)
    of_topics = (F.lit(None).cast("string").alias(x) for x in (c.CLROUTE, c.TOPICSTR))
    result = LookupResult(
        queues.select(*_RESOLVED, *of_topics),
        build_candidates(instances, channels),
        _first_open_plans(instances, channels),
    )
    if has_row(queues, lambda col: col(c.KIND) == PlanKind.TOPIC.value):
        return _with_topic_aliases(result, queues, context)
    return result


def _with_topic_aliases(
    puts: LookupResult, queues: DataFrame, context: LookupContext
) -> LookupResult:
    """Treat puts to topic aliases as publications; they fail with 2082 if there is no topic."""
    is_alias = F.col(c.KIND) == PlanKind.TOPIC.value
    requests = context.materialize(
        aliased_publications(queues.where(is_alias), context.senders, context.topology)
    )
    unknown = {
        c.REASON: F.lit(Reason.UNKNOWN_ALIAS_BASE_Q.value),
        c.FAILED_STEP: F.lit(FailedStep.ALIAS_TARGET.value),
        c.FAILED_OBJECT: F.col(c.RESOLVED_OBJECT),
    }
    others = puts.resolved.join(requests.select(c.PLAN_ID), c.PLAN_ID, "left_anti").withColumns(
        {name: F.when(is_alias, value).otherwise(F.col(name)) for name, value in unknown.items()}
    )
    topics = _look_up_topics(requests, context)
    resolved = (
        topics.resolved.drop(c.RESOLUTION_PATH, c.TOPICSTR)
        .join(queues.select(c.PLAN_ID, c.RESOLUTION_PATH), c.PLAN_ID)
        .join(requests.select(c.PLAN_ID, F.col(c.OBJECT_NAME).alias(c.TOPICSTR)), c.PLAN_ID)
    )
    return LookupResult(
        context.materialize(others.unionByName(resolved)),
        puts.candidates.unionByName(topics.candidates),
        puts.opened.union(topics.opened),
    )


def _instance_builders(queues: DataFrame) -> Mapping[str, Callable[..., DataFrame]]:
    """Return the functions that list destinations for puts to a cluster queue or queue manager.

    The one for queue managers is left out if no put is known to need it.
    """
    builders = {PlanKind.QUEUE.value: queue_instances, PlanKind.QMGR.value: qmgr_instances}
    rows = rows_at_hand(queues)
    if rows is None:
        return builders
    present = {PlanKind.QUEUE.value, *rows[c.KIND].to_pylist()}
    return {kind: build for kind, build in builders.items() if kind in present}


def _look_up_topics(requests: DataFrame, context: LookupContext) -> LookupResult:
    """Match publications with their topic objects, and list their candidate routes."""
    topology, edition = context.topology, context.edition
    senders = context.senders.join(
        requests.select(*VIEW_KEY).distinct(), list(VIEW_KEY), "left_semi"
    )
    requests = select_publications(requests, is_onward=context.is_onward)
    matched = context.materialize(matching_topics(requests, senders, topology))
    targets = broadcast_if_small(possible_topic_targets(matched, topology), context.materialize)
    channels = context.channels(senders, targets)
    outgoing = drop_local_publications(requests, matched, senders, topology, edition)
    chosen = context.materialize(
        topic_destinations(outgoing, channels, topology, edition, context.materialize)
    )
    disabled = None
    if has_row(topology.topics, lambda col: ~col(c.PUB_ENABLED)):
        disabled = context.materialize(inhibited_publications(requests, chosen, senders, topology))
        chosen = context.materialize(chosen.join(disabled, c.PLAN_ID, "left_anti"))
    instances = topic_instances(chosen)
    return LookupResult(
        resolve_publications(requests, matched, chosen, disabled),
        build_candidates(instances, channels),
        _first_open_plans(instances, channels),
    )


def _first_open_plans(instances: DataFrame, channels: DataFrame) -> DataFrame:
    """Select the plan_id of puts that must ask a full repository for a destination (P36)."""
    hosts = channels.where(F.col(c.FIRST_OPEN)).select(*VIEW_KEY, F.col(c.QMGR).alias(c.DEST_QMGR))
    by_host = instances.join(hosts.distinct(), [*VIEW_KEY, c.DEST_QMGR], "left_semi")
    return instances.where(F.col(c.FIRST_OPEN)).select(c.PLAN_ID).union(by_host.select(c.PLAN_ID))


def _resolve_queue_requests(requests: DataFrame, context: LookupContext) -> DataFrame:
    """Add the result of MQ's name resolution to each distinct put to a queue."""
    names = requests.select(*VIEW_KEY, c.OBJECT_NAME, c.OBJECT_QMGR).distinct()
    resolved = resolve_names(
        names, context.senders, context.topology, context.materialize, context.dynamic_prefixes
    )
    return requests.join(resolved, [*VIEW_KEY, c.OBJECT_NAME, c.OBJECT_QMGR])


_LOOKUPS: Final[Mapping[ObjectType, Callable[[DataFrame, LookupContext], LookupResult]]] = {
    ObjectType.QUEUE: _look_up_queues,
    ObjectType.TOPIC: _look_up_topics,
}
"""The lookup for each object type. In its requests, `qmgr` is renamed to `viewer`."""


def is_put_disabled_xmitq(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
    """Match put-disabled transmission queues, with Spark's or Arrow's columns."""
    return (col(c.USAGE) == Usage.XMITQ.value) & ~col(c.PUT_ENABLED)


def must_duplicate(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
    """Match STRMQOS(MUSTDUP) queues, whose puts fail if the copy does; for Spark or Arrow."""
    return (col(c.STRMQOS) == StreamQuality.MUSTDUP.value) & (col(c.STREAMQ) != "")


def fail_on_disabled_xmitqs(
    candidates: DataFrame, plans: DataFrame, senders: DataFrame, topology: TopologyFrames
) -> DataFrame:
    """Mark the remote routes whose transmission queue is put-disabled as failing with 2051.

    Few queue managers have such a queue, so their channels are matched on the driver.
    """
    queues = local_queue_definitions(senders, topology).where(is_put_disabled_xmitq(F.col))
    closed = {tuple(row) for row in queues.select(*VIEW_KEY, NAME).collect()}
    if not closed:
        return candidates
    spark, key = candidates.sparkSession, f"{c.SNAPSHOT_ID} string, {VIEWER} string"
    owners = frame_from_rows(spark, sorted({x[:2] for x in closed}), key)
    xmitqs = {
        (row[c.SNAPSHOT_ID], row[VIEWER]): transmission_queues(row.asDict(recursive=True))
        for row in add_sender_attributes(senders.join(owners, list(VIEW_KEY)), topology).collect()
    }
    plan_senders = plans.select(c.PLAN_ID, c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER))
    plan_senders = plan_senders.join(owners, list(VIEW_KEY))
    remote = candidates.where(~F.col(c.IS_LOCAL)).join(plan_senders, c.PLAN_ID)
    channels = remote.select(*VIEW_KEY, c.DEST_QMGR, c.CHANNEL).distinct().collect()
    rows = [
        (snapshot, qmgr, dest, channel, Reason.PUT_INHIBITED.value, xmitq)
        for snapshot, qmgr, dest, channel in channels
        if (snapshot, qmgr, xmitq := current_xmitq(channel, dest, xmitqs[snapshot, qmgr])) in closed
    ]
    if not rows:
        return candidates
    types = f"{key}, {c.DEST_QMGR} string, {c.CHANNEL} string, fails int, cause string"
    failing = frame_from_rows(spark, rows, types).join(plan_senders, list(VIEW_KEY)).drop(*VIEW_KEY)
    return _with_failures(candidates, failing)


def plans_with_required_copy(
    plans: DataFrame, senders: DataFrame, topology: TopologyFrames
) -> DataFrame:
    """List the puts that can end on a local STRMQOS(MUSTDUP) queue, each with its STREAMQ."""
    queues = local_queue_definitions(senders, topology).where(must_duplicate(F.col))
    streamed = queues.select(
        c.SNAPSHOT_ID, F.col(VIEWER).alias(c.QMGR), F.col(NAME).alias(c.RESOLVED_OBJECT), c.STREAMQ
    )
    to_queues = plans.where(
        (F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value)
        & F.col(c.TOPICSTR).isNull()
        & F.col(c.KIND).isin(PlanKind.LOCAL.value, PlanKind.QUEUE.value)
        & (F.col(c.REASON) == 0)
    )
    joined = to_queues.join(streamed, [c.SNAPSHOT_ID, c.QMGR, c.RESOLVED_OBJECT])
    return joined.select(c.PLAN_ID, c.SNAPSHOT_ID, c.QMGR, c.STREAMQ)


def with_failed_copies(
    plans: DataFrame, candidates: DataFrame, streams: DataFrame, copies: DataFrame
) -> tuple[DataFrame, DataFrame]:
    """Mark puts to a local queue as failing where its STRMQOS(MUSTDUP) copy would fail.

    Args:
        plans: before the rules.
        streams: the result of `plans_with_required_copy`.
        copies: the plans of puts to those streaming queues.
    """
    failed = copies.where(F.col(c.REASON) != 0).select(
        c.SNAPSHOT_ID, c.QMGR, F.col(c.OBJECT_NAME).alias(c.STREAMQ), F.col(c.REASON).alias("fails")
    )
    failing = streams.join(failed, [c.SNAPSHOT_ID, c.QMGR, c.STREAMQ]).select(
        c.PLAN_ID, "fails", F.col(c.STREAMQ).alias("cause")
    )
    fails = F.col("fails").isNotNull() & (F.col(c.KIND) == PlanKind.LOCAL.value)
    failure = {
        c.REASON: F.col("fails"),
        c.FAILED_STEP: F.lit(FailedStep.STREAMQ.value),
        c.FAILED_OBJECT: F.col("cause"),
    }
    marked = plans.join(failing, c.PLAN_ID, "left").withColumns(
        {name: F.when(fails, value).otherwise(F.col(name)) for name, value in failure.items()}
    )
    local = failing.withColumn(c.IS_LOCAL, F.lit(True))
    return marked.select(*plans.columns), _with_failures(candidates, local)


def _with_failures(candidates: DataFrame, failing: DataFrame) -> DataFrame:
    """Mark the candidate routes that match `failing` with its reason code and failed object."""
    key = [x for x in failing.columns if x in candidates.columns]
    marks = {
        c.PUT_REASON: F.coalesce("fails", c.PUT_REASON),
        c.FAILED_OBJECT: F.coalesce("cause", c.FAILED_OBJECT),
    }
    return candidates.join(failing, key, "left").withColumns(marks).select(*candidates.columns)


BASE_ID: Final = "base_id"
NEW: Final = "new_"
"""The prefix of an edit's columns that hold new values."""
NEW_STATUS: Final = NEW + c.STATUS
VARIANTS: Final = f"{BASE_ID} bigint, {c.PLAN_ID} bigint"
STATUS_EDITS: Final = (
    f"{c.PLAN_ID} bigint, {c.DEST_QMGR} string, {c.CHANNEL} string, {NEW_STATUS} string"
)


def copy_for_variants(rows: DataFrame, variants: DataFrame) -> DataFrame:
    """Duplicate the rows that describe puts' routes under new IDs, so that copies can be altered.

    Args:
        variants: `base_id`, the plan to copy; `plan_id`, the copy's; and any other columns.
    """
    return rows.withColumnRenamed(c.PLAN_ID, BASE_ID).join(variants, BASE_ID).drop(BASE_ID)


def patch_candidates(candidates: DataFrame, variants: DataFrame, *edits: DataFrame) -> DataFrame:
    """Copy puts' candidate routes under new IDs, with attributes such as channel status changed.

    Each of `edits` is a DataFrame, applied in order. Its column `new_X` replaces X unless it is
    null, and its other columns, which must be unique, select the copies. A new status brings its
    tier, and `eliminated_by` is dropped.
    """
    rows = copy_for_variants(candidates.drop(c.ELIMINATED_BY), variants)
    for edit in edits:
        names = [x for x in edit.columns if x.startswith(NEW)]
        values = {x.removeprefix(NEW): F.col(x) for x in names}
        if (status := values.get(c.STATUS)) is not None:
            values[c.STATUS_TIER] = F.when(status.isNotNull(), status_tier(status))
        joined = rows.join(edit, [x for x in edit.columns if x not in names], "left")
        rows = joined.withColumns({x: F.coalesce(y, x) for x, y in values.items()}).drop(*names)
    return rows


_CHOOSING: Final = (PlanKind.QUEUE.value, PlanKind.QMGR.value, PlanKind.TOPIC.value)


@dataclass(frozen=True, slots=True)
class Plans:
    """Rows of `route_plans` (without `reset_epoch`) and of `route_candidates`."""

    plans: DataFrame
    candidates: DataFrame


@dataclass(frozen=True, slots=True)
class DraftPlans:
    """Plans and their candidates before the rules are applied.

    Attributes:
        plans: one row per request. Its reason is only that of name resolution.
        candidates: without `eliminated_by`.
        senders: from `describe_viewers`.
    """

    plans: DataFrame
    candidates: DataFrame
    senders: DataFrame
    topology: TopologyFrames


@dataclass(frozen=True, slots=True)
class RuleSet:
    """The version of the rules that planning applies, and the cluster workload exit if any.

    Attributes:
        is_onward: the puts are later hops. A publication that was received over a cluster channel
            then came from its `object_qmgr`, and continues from a topic host (SEMANTICS 9).
    """

    semantics: Semantics = NEWEST
    exit_function: Rule | None = None
    is_onward: bool = False

    @property
    def algorithm(self) -> Algorithm:
        return self.semantics.algorithm


def plan_id() -> Column:
    """Return the column that identifies a distinct put: a hash of snapshot, sender and target.

    It has 64 bits. Among a million plans, two collide with a chance of 3e-8, and routing then fails
    with `plan_maker.id_collision_error`.
    """
    return F.xxhash64(*REQUEST)


@dataclass(frozen=True, slots=True)
class Planner:
    """Plans requests in some snapshots, under one set of rules.

    Requests are distinct rows of (plan_id, *REQUEST). `object_types` names the types that occur
    in them, so that the steps for the others are skipped.
    """

    topology: TopologyFrames
    rule_set: RuleSet
    materialize: Materialize = keep_lazy

    def plan(self, requests: DataFrame, object_types: Collection[str] = tuple(ObjectType)) -> Plans:
        """Work out each put's possible routes: resolve its name, and apply the workload rules."""
        return self.finish(self.draft(requests, object_types))

    def draft(self, requests: DataFrame, object_types: Collection[str]) -> DraftPlans:
        """Resolve each put's name and list its candidate routes, before the workload rules."""
        materialize = self.materialize
        draft = self._look_up(requests, object_types)
        if not has_row(self.topology.queues, must_duplicate):
            return draft
        streams = materialize(plans_with_required_copy(draft.plans, draft.senders, self.topology))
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
        puts = materialize(puts.distinct().select(plan_id().alias(c.PLAN_ID), *REQUEST))
        copies = self.finish(self._look_up(puts, [ObjectType.QUEUE]))
        plans, rows = with_failed_copies(
            draft.plans, draft.candidates, streams, materialize(copies.plans)
        )
        return replace(draft, plans=materialize(plans), candidates=materialize(rows))

    def finish(self, draft: DraftPlans) -> Plans:
        """Apply the workload rules and exit to candidate routes, and set each put's reason."""
        algorithm, exit_function = self.rule_set.algorithm, self.rule_set.exit_function
        if exit_function is not None:
            exit_function = with_exit_columns(
                exit_function, draft.plans, draft.senders, draft.topology
            )
        marked = self.materialize(apply_rules(draft.candidates, algorithm, exit_function))
        return Plans(
            _with_reasons(draft.plans, marked, algorithm),
            select_at_hand(marked, ROUTE_CANDIDATES.names),
        )

    def _look_up(self, requests: DataFrame, object_types: Collection[str]) -> DraftPlans:
        """Resolve puts and list their candidate routes, ignoring copies to streaming queues."""
        topology, materialize = self.topology, self.materialize
        edition = self.rule_set.semantics.edition
        puts = requests.withColumnRenamed(c.QMGR, VIEWER)
        keys = _sender_keys(requests)
        senders = drop_unused_first_opens(
            materialize(with_first_opens(describe_viewers(keys, topology), topology, edition, keys))
        )
        is_onward, prefixes = self.rule_set.is_onward, self.rule_set.semantics.dynamic_prefixes
        context = LookupContext(senders, topology, edition, is_onward, materialize, prefixes)
        types = [x for x in _LOOKUPS if x in object_types]
        parts = [
            _LOOKUPS[x](
                puts if [x] == types else puts.where(F.col(c.OBJECT_TYPE) == x.value), context
            )
            for x in types
        ]
        plans = requests.join(reduce(DataFrame.unionByName, (x.resolved for x in parts)), c.PLAN_ID)
        opened = reduce(DataFrame.union, (x.opened for x in parts)).distinct()
        plans = _with_first_open(plans, opened, edition)
        candidates = materialize(reduce(DataFrame.unionByName, (x.candidates for x in parts)))
        if has_row(topology.queues, is_put_disabled_xmitq):
            candidates = materialize(
                fail_on_disabled_xmitqs(candidates, requests, senders, topology)
            )
        return DraftPlans(plans, candidates, senders, topology)


def _sender_keys(requests: DataFrame) -> DataFrame:
    """Return the distinct snapshots and sending queue managers (`viewer`) of some puts."""
    rows = rows_at_hand(requests)
    if rows is None:
        return requests.select(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).distinct()
    distinct = rows.group_by([c.SNAPSHOT_ID, c.QMGR]).aggregate([])
    return frame_from_arrow(requests.sparkSession, distinct.rename_columns(VIEW_KEY))


def _with_first_open(plans: DataFrame, opened: DataFrame, edition: Edition) -> DataFrame:
    """Add the column `first_open` to puts: whether MQOPEN must ask a full repository.

    Under the first edition of the routing rules, it and `clroute` are null.
    """
    if edition == Edition.FIRST:
        nothing = {c.FIRST_OPEN: "boolean", c.CLROUTE: "string"}
        return plans.withColumns({x: F.lit(None).cast(type_) for x, type_ in nothing.items()})
    flagged = opened.withColumn(c.FIRST_OPEN, F.lit(True))
    return plans.join(flagged, c.PLAN_ID, "left").fillna({c.FIRST_OPEN: False})


def _with_reasons(resolved: DataFrame, candidates: DataFrame, algorithm: Algorithm) -> DataFrame:
    """Add each put's MQ reason code after the workload rules, and its number of copies.

    A publication with several copies fails as a whole only if all its copies fail.
    """
    causes = {"closed": ~F.col(c.IS_LOCAL), "streamed": F.col(c.IS_LOCAL)}
    of_choice = candidates.groupBy(*CHOICE_KEY).agg(
        choice_reason(rules_after_put_enabled(algorithm)).alias("choice_reason"),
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
