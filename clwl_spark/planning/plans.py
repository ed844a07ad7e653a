"""Turn requests into plans: resolve the name, list the candidates, apply the rules."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace
from functools import reduce
from typing import Any, Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.algorithm.rules import NEWEST, Semantics, later_than_put_enabled
from clwl_spark.mq.algorithm.transmit import now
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
    candidates,
    qmgr_instances,
    queue_instances,
    topic_instances,
)
from clwl_spark.planning.facts import senders_among, transmission_queues
from clwl_spark.planning.names import NAME, own_definitions, resolutions
from clwl_spark.planning.topics import (
    aliased_publications,
    destinations,
    matching_topics,
    not_kept_local,
    published,
    rejected,
    topic_ends,
    topic_resolutions,
)
from clwl_spark.rules import eliminate
from clwl_spark.rules.exit import seeing_all
from clwl_spark.rules.marking import CHOICE_KEY, Rule, choice_reason, in_play
from clwl_spark.snapshots.views import (
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    channels_asked,
    has_row,
    status_tier,
    viewers,
    with_channel_status,
    with_first_opens,
    without_asking,
)
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, rows_at_hand
from clwl_spark.spark.materialize import Materialize, as_it_is, broadcast_if_small, select_at_hand
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c

# MERGED lookup:
# Requests of each object type, looked up: how their names end, and what they choose from.
#
# Source: SEMANTICS 2, 3, 9, P36.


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
    """What requests of every type are looked up in: the senders, the tables, and how."""

    senders: DataFrame
    topology: TopologyFrames
    edition: Edition
    is_onward: bool
    materialize: Materialize

    def channels(self, known: DataFrame, ends: DataFrame) -> DataFrame:
        """`channels_asked` with status."""
        in_view = channels_asked(known, self.topology, ends)
        return self.materialize(with_channel_status(in_view, self.topology, ends))


@dataclass(frozen=True, slots=True)
class LookupResult:
    """What requests of one type come to.

    Attributes:
        resolved: one row per request, as name resolution ends.
        candidates: that they have to choose from.
        opened: (plan_id), those that have something by a first open; some may be there twice.
    """

    resolved: DataFrame
    candidates: DataFrame
    opened: DataFrame


def _look_up_queues(requests: DataFrame, looking: LookupContext) -> LookupResult:
    """Puts to queues."""
    known, topology, keep = looking.senders, looking.topology, looking.materialize
    queues = keep(_resolved_queues(requests, known, topology, keep))
    parts = [
        instances_of(queues.where(F.col(c.KIND) == kind).drop(c.KIND), known, topology)
        for kind, instances_of in _of_kinds(queues).items()
    ]
    instances = keep(reduce(DataFrame.unionByName, parts))
    # Of all that a sender sees, only what hosts an instance: a thousand senders of a thousand
    # queue managers see a million channels.
    ends = instances.select(*VIEW_KEY, F.col(c.DEST_QMGR).alias(c.QMGR)).distinct()
    ends = broadcast_if_small(ends, keep)
    channels = looking.channels(known, ends)
    of_topics = (F.lit(None).cast("string").alias(x) for x in (c.CLROUTE, c.TOPICSTR))
    result = LookupResult(
        queues.select(*_RESOLVED, *of_topics),
        candidates(instances, channels),
        _opened(instances, channels),
    )
    if has_row(queues, lambda col: col(c.KIND) == PlanKind.TOPIC.value):
        return _with_topic_aliases(result, queues, looking)
    return result


def _with_topic_aliases(
    puts: LookupResult, queues: DataFrame, looking: LookupContext
) -> LookupResult:
    """Plan the puts that resolve to a topic object as publications; 2082 if there is none."""
    is_alias = F.col(c.KIND) == PlanKind.TOPIC.value
    requests = looking.materialize(
        aliased_publications(queues.where(is_alias), looking.senders, looking.topology)
    )
    unknown = {
        c.REASON: F.lit(Reason.UNKNOWN_ALIAS_BASE_Q.value),
        c.FAILED_STEP: F.lit(FailedStep.ALIAS_TARGET.value),
        c.FAILED_OBJECT: F.col(c.RESOLVED_OBJECT),
    }
    others = puts.resolved.join(requests.select(c.PLAN_ID), c.PLAN_ID, "left_anti").withColumns(
        {name: F.when(is_alias, value).otherwise(F.col(name)) for name, value in unknown.items()}
    )
    topics = _look_up_topics(requests, looking)
    resolved = (
        topics.resolved.drop(c.RESOLUTION_PATH, c.TOPICSTR)
        .join(queues.select(c.PLAN_ID, c.RESOLUTION_PATH), c.PLAN_ID)
        .join(requests.select(c.PLAN_ID, F.col(c.OBJECT_NAME).alias(c.TOPICSTR)), c.PLAN_ID)
    )
    return LookupResult(
        looking.materialize(others.unionByName(resolved)),
        puts.candidates.unionByName(topics.candidates),
        puts.opened.union(topics.opened),
    )


def _of_kinds(queues: DataFrame) -> Mapping[str, Callable[..., DataFrame]]:
    """What makes the instances of each kind, of those that there may be; of one at least."""
    of_kinds = {PlanKind.QUEUE.value: queue_instances, PlanKind.QMGR.value: qmgr_instances}
    rows = rows_at_hand(queues)
    if rows is None:
        return of_kinds
    present = {PlanKind.QUEUE.value, *rows[c.KIND].to_pylist()}
    return {kind: makes for kind, makes in of_kinds.items() if kind in present}


def _look_up_topics(requests: DataFrame, looking: LookupContext) -> LookupResult:
    """Publications."""
    topology, edition = looking.topology, looking.edition
    known = looking.senders.join(requests.select(*VIEW_KEY).distinct(), list(VIEW_KEY), "left_semi")
    requests = published(requests, is_onward=looking.is_onward)
    matched = looking.materialize(matching_topics(requests, known, topology))
    ends = broadcast_if_small(topic_ends(matched, topology), looking.materialize)
    channels = looking.channels(known, ends)
    going = not_kept_local(requests, matched, known, topology, edition)
    chosen = looking.materialize(
        destinations(going, channels, topology, edition, looking.materialize)
    )
    disabled = None
    if has_row(topology.topics, lambda col: ~col(c.PUB_ENABLED)):
        disabled = looking.materialize(rejected(requests, chosen, known, topology))
        chosen = looking.materialize(chosen.join(disabled, c.PLAN_ID, "left_anti"))
    instances = topic_instances(chosen)
    return LookupResult(
        topic_resolutions(requests, matched, chosen, disabled),
        candidates(instances, channels),
        _opened(instances, channels),
    )


def _opened(instances: DataFrame, channels: DataFrame) -> DataFrame:
    """(plan_id) of those whose instances, or channels to them, are there by a first open (P36)."""
    hosts = channels.where(F.col(c.FIRST_OPEN)).select(*VIEW_KEY, F.col(c.QMGR).alias(c.DEST_QMGR))
    by_host = instances.join(hosts.distinct(), [*VIEW_KEY, c.DEST_QMGR], "left_semi")
    return instances.where(F.col(c.FIRST_OPEN)).select(c.PLAN_ID).union(by_host.select(c.PLAN_ID))


def _resolved_queues(
    requests: DataFrame, known: DataFrame, topology: TopologyFrames, keep: Materialize
) -> DataFrame:
    """Requests for queues with their resolution."""
    names = requests.select(*VIEW_KEY, c.OBJECT_NAME, c.OBJECT_QMGR).distinct()
    resolved = resolutions(names, known, topology, keep)
    return requests.join(resolved, [*VIEW_KEY, c.OBJECT_NAME, c.OBJECT_QMGR])


MET_BY: Final[Mapping[ObjectType, Callable[[DataFrame, LookupContext], LookupResult]]] = {
    ObjectType.QUEUE: _look_up_queues,
    ObjectType.TOPIC: _look_up_topics,
}
"""How requests of each object type are looked up; the frame has `qmgr` called viewer."""


# MERGED failing_routes:
# Routes that the rules allow but a put cannot take.
#
# A remote route fails if its cluster transmission queue is put-disabled. A local queue fails if it
# has STRMQOS(MUSTDUP) and the copy to its STREAMQ fails.
#
# Source: SEMANTICS 2 (streaming queues), R5.


def is_closed_xmitq(col: Callable[[str], Any]) -> Any:  # noqa: ANN401 - as of `views.has_row`
    """Test for a put-disabled transmission queue."""
    return (col(c.USAGE) == Usage.XMITQ.value) & ~col(c.PUT_ENABLED)


def must_duplicate(col: Callable[[str], Any]) -> Any:  # noqa: ANN401 - as of `views.has_row`
    """Test for a queue whose puts fail if their copies do."""
    return (col(c.STRMQOS) == StreamQuality.MUSTDUP.value) & (col(c.STREAMQ) != "")


def with_closed_xmitqs(
    candidates: DataFrame, plans: DataFrame, known: DataFrame, topology: TopologyFrames
) -> DataFrame:
    """Set `put_reason` of the remote candidates whose transmission queue is put-disabled.

    Few queue managers have such a queue, so their channels are matched on the driver.
    """
    queues = own_definitions(known, topology).where(is_closed_xmitq(F.col))
    closed = {tuple(row) for row in queues.select(*VIEW_KEY, NAME).collect()}
    if not closed:
        return candidates
    spark, key = candidates.sparkSession, f"{c.SNAPSHOT_ID} string, {VIEWER} string"
    owners = frame_from_rows(spark, sorted({x[:2] for x in closed}), key)
    xmitqs = {
        (row[c.SNAPSHOT_ID], row[VIEWER]): transmission_queues(row.asDict(recursive=True))
        for row in senders_among(known.join(owners, list(VIEW_KEY)), topology).collect()
    }
    senders = plans.select(c.PLAN_ID, c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER))
    senders = senders.join(owners, list(VIEW_KEY))
    remote = candidates.where(~F.col(c.IS_LOCAL)).join(senders, c.PLAN_ID)
    channels = remote.select(*VIEW_KEY, c.DEST_QMGR, c.CHANNEL).distinct().collect()
    rows = [
        (snapshot, qmgr, dest, channel, Reason.PUT_INHIBITED.value, xmitq)
        for snapshot, qmgr, dest, channel in channels
        if (snapshot, qmgr, xmitq := now(channel, dest, xmitqs[snapshot, qmgr])) in closed
    ]
    if not rows:
        return candidates
    types = f"{key}, {c.DEST_QMGR} string, {c.CHANNEL} string, fails int, cause string"
    failing = frame_from_rows(spark, rows, types).join(senders, list(VIEW_KEY)).drop(*VIEW_KEY)
    return _with_failures(candidates, failing)


def duplicated(plans: DataFrame, known: DataFrame, topology: TopologyFrames) -> DataFrame:
    """The plans that can end on an own MUSTDUP queue: (plan_id, snapshot_id, qmgr, streamq)."""
    queues = own_definitions(known, topology).where(must_duplicate(F.col))
    named = queues.select(
        c.SNAPSHOT_ID, F.col(VIEWER).alias(c.QMGR), F.col(NAME).alias(c.RESOLVED_OBJECT), c.STREAMQ
    )
    to_queues = plans.where(
        (F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value)
        & F.col(c.TOPICSTR).isNull()
        & F.col(c.KIND).isin(PlanKind.LOCAL.value, PlanKind.QUEUE.value)
        & (F.col(c.REASON) == 0)
    )
    joined = to_queues.join(named, [c.SNAPSHOT_ID, c.QMGR, c.RESOLVED_OBJECT])
    return joined.select(c.PLAN_ID, c.SNAPSHOT_ID, c.QMGR, c.STREAMQ)


def with_failed_copies(
    plans: DataFrame, candidates: DataFrame, streams: DataFrame, copies: DataFrame
) -> tuple[DataFrame, DataFrame]:
    """Give plans of kind LOCAL, and local candidates, the reason of their failing copy.

    Args:
        plans: before the rules.
        candidates: theirs.
        streams: `duplicated`.
        copies: the plans of puts to these streaming queues.
    """
    failed = copies.where(F.col(c.REASON) != 0).select(
        c.SNAPSHOT_ID, c.QMGR, F.col(c.OBJECT_NAME).alias(c.STREAMQ), F.col(c.REASON).alias("fails")
    )
    failing = streams.join(failed, [c.SNAPSHOT_ID, c.QMGR, c.STREAMQ]).select(
        c.PLAN_ID, "fails", F.col(c.STREAMQ).alias("cause")
    )
    fails = F.col("fails").isNotNull() & (F.col(c.KIND) == PlanKind.LOCAL.value)
    ends = {
        c.REASON: F.col("fails"),
        c.FAILED_STEP: F.lit(FailedStep.STREAMQ.value),
        c.FAILED_OBJECT: F.col("cause"),
    }
    ended = plans.join(failing, c.PLAN_ID, "left").withColumns(
        {name: F.when(fails, value).otherwise(F.col(name)) for name, value in ends.items()}
    )
    local = failing.withColumn(c.IS_LOCAL, F.lit(True))
    return ended.select(*plans.columns), _with_failures(candidates, local)


def _with_failures(candidates: DataFrame, failing: DataFrame) -> DataFrame:
    """Mark candidates with `fails` and `cause` of the rows that agree in their other columns."""
    key = [x for x in failing.columns if x in candidates.columns]
    marks = {
        c.PUT_REASON: F.coalesce("fails", c.PUT_REASON),
        c.FAILED_OBJECT: F.coalesce("cause", c.FAILED_OBJECT),
    }
    return candidates.join(failing, key, "left").withColumns(marks).select(*candidates.columns)


# MERGED patch:
# Copy the candidates of plans with other attribute values, ready to meet the rules again.
#
# A channel's status, or a rank or priority, does not affect name resolution or which candidates
# exist. So many variants of a plan need only one lookup. Any other change needs full planning.


BASE_ID: Final = "base_id"
NEW: Final = "new_"
"""The prefix of an edit's columns that hold new values."""
NEW_STATUS: Final = NEW + c.STATUS
VARIANTS: Final = f"{BASE_ID} bigint, {c.PLAN_ID} bigint"
STATUS_EDITS: Final = (
    f"{c.PLAN_ID} bigint, {c.DEST_QMGR} string, {c.CHANNEL} string, {NEW_STATUS} string"
)


def copied(rows: DataFrame, variants: DataFrame) -> DataFrame:
    """Copy plans or candidates once for each variant of their plan, with the variant's columns.

    Args:
        rows: have `plan_id`.
        variants: `base_id`, the plan to copy; `plan_id`, the copy's; and any other columns.
    """
    return rows.withColumnRenamed(c.PLAN_ID, BASE_ID).join(variants, BASE_ID).drop(BASE_ID)


def patched(candidates: DataFrame, variants: DataFrame, *edits: DataFrame) -> DataFrame:
    """Return `copied` candidates with edits applied in order, and without `eliminated_by`.

    A column `new_X` of an edit replaces X unless it is null, and a new status brings its tier. The
    edit's other columns select the copies, and must be unique.
    """
    rows = copied(candidates.drop(c.ELIMINATED_BY), variants)
    for edit in edits:
        names = [x for x in edit.columns if x.startswith(NEW)]
        values = {x.removeprefix(NEW): F.col(x) for x in names}
        if (status := values.get(c.STATUS)) is not None:
            values[c.STATUS_TIER] = F.when(status.isNotNull(), status_tier(status))
        joined = rows.join(edit, [x for x in edit.columns if x not in names], "left")
        rows = joined.withColumns({x: F.coalesce(y, x) for x, y in values.items()}).drop(*names)
    return rows


# MERGED plans:
# Requests become plans: resolve the name, gather the candidates, apply the rules.
#
# Plans, not messages, meet the rules: distinct requests are few, messages are many.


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
class RuleSet:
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
    ladder: RuleSet,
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
    ladder: RuleSet,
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
    ladder: RuleSet,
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


def judged_by(ladder: RuleSet, draft: DraftPlans, keep: Materialize) -> Plans:
    """Apply the rules to what requests lead to; `keep` as of `make_plans`."""
    exit_function = ladder.exit_function
    if exit_function is not None:
        exit_function = seeing_all(exit_function, draft.plans, draft.known, draft.topology)
    judged = keep(eliminate(draft.candidates, ladder.algorithm, exit_function))
    return Plans(
        _with_reasons(draft.plans, judged, ladder.algorithm),
        select_at_hand(judged, ROUTE_CANDIDATES.names),
    )


def exit_for(ladder: RuleSet, plans: DataFrame, topology: TopologyFrames) -> Rule | None:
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
