"""The plans and the balancing history with which waiting messages are routed again."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from pyspark.sql import Column, DataFrame, Row
from pyspark.sql import functions as F

from clwl_spark.analyses.reallocate.events import LakeEvent, done_events
from clwl_spark.analyses.reallocate.waiting import REQUEST_KEY, is_publication, request_key
from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.algorithm.rules import (
    EXIT,
    ORDER,
    Semantics,
    later_than_put_enabled,
    numbers_in_order,
)
from clwl_spark.mq.vocabulary import Algorithm, Edition, ObjectType, PlanKind
from clwl_spark.pipeline.snapshots.listing import known_snapshots
from clwl_spark.planning.facts import FACTS, facts_of_frames
from clwl_spark.planning.plans import (
    BASE_ID,
    NEW_STATUS,
    RuleSet,
    exit_for,
    make_plans,
    patched,
    plan_id,
)
from clwl_spark.planning.topics import routed_directly
from clwl_spark.rules import eliminate
from clwl_spark.rules.marking import CHOICE_KEY, choice_reason
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.history_resets import Differences, neighbours, pair_rows, resets
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import VIEWER, TopologyFrames, read_topology
from clwl_spark.spark.frames import distinct_rows, frame_from_rows
from clwl_spark.spark.materialize import Materialize
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    BALANCE_HISTORY,
    OUTCOMES,
    REALLOCATION_CHOICES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOT_RESETS,
)
from clwl_spark.tables import analyses as w
from clwl_spark.tables import columns as c

# MERGED situations:
# The plans that waiting messages choose by while a channel has an event's status.
#
# A situation is (queue manager, snapshot, channel, status): all else is as at a put, so its plans
# are
# those of the snapshot with one status replaced, judged again by the same rules.
#
# Source: SEMANTICS 8, P22, P30, P31.


SITUATIONS: Final = "situations"
STOPPED_CHANNEL: Final = "stopped_channel"
STOPPED_STATUS: Final = "stopped_status"
IS_DIRECT: Final = "is_direct"
ASKED: Final = (c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR, c.VIA)
"""What a message asks for again, whatever the snapshot."""
BALANCED: Final = 15
FROM_RULE_2_ON: Final = 0
_SITUATION_TYPES: Final = (
    "qmgr string, snapshot_id string, stopped_channel string, stopped_status string"
)


@dataclass(frozen=True, slots=True)
class SituationPlans:
    """What requests lead to in their situations.

    Attributes:
        plans: one row per (situation, request): the columns of `route_plans` with a plan_id of
            its own, the situation, `request_key`, `is_direct` and `deciding_rule`.
        candidates: one row per candidate: `tables.ROUTE_CANDIDATES`.
    """

    plans: DataFrame
    candidates: DataFrame


def situations(lake: TableSource, events: Sequence[LakeEvent]) -> DataFrame:
    """The distinct situations of events, one row each."""
    rows = {(x.what.qmgr, x.snapshot_id, x.what.channel, x.what.status) for x in events}
    return frame_from_rows(lake.spark, sorted(rows), _SITUATION_TYPES)


def judge(
    lake: TableSource,
    waiting: DataFrame,
    stops: DataFrame,
    topology: TopologyFrames,
    ladder: RuleSet,
    keep: Materialize,
) -> SituationPlans:
    """Plan requests in their situations.

    Args:
        lake: its plans are taken where they are there already.
        waiting: `ASKED`, distinct.
        stops: `situations`.
        topology: the snapshots of the situations.
        ladder: the lake's rules.
        keep: what to do with frames that several steps read.
    """
    of_snapshot = stops.select(c.QMGR, c.SNAPSHOT_ID).distinct()
    requests = keep(
        waiting.join(F.broadcast(of_snapshot), c.QMGR)
        # What waits was not kept local, so it has no scope of its own.
        .withColumn(c.SCOPE, F.lit(None).cast("string"))
        .select(plan_id().alias(c.PLAN_ID), *REQUEST)
    )
    plans, candidates = _plans(lake, requests, topology, ladder, keep)
    direct = direct_plans(plans, topology, ladder, keep).withColumn(IS_DIRECT, F.lit(True))
    situated = (
        plans.join(direct, c.PLAN_ID, "left")
        .fillna({IS_DIRECT: False})
        .join(F.broadcast(stops), [c.QMGR, c.SNAPSHOT_ID])
        .withColumn(BASE_ID, F.col(c.PLAN_ID))
        .withColumn(c.PLAN_ID, F.xxhash64(BASE_ID, STOPPED_CHANNEL, STOPPED_STATUS))
        .withColumn(REQUEST_KEY, request_key())
    )
    situated = keep(situated)
    choosing = situated.where(~F.col(IS_DIRECT))
    # The stopped channel has the event's status (P22, P30).
    statuses = choosing.select(
        c.PLAN_ID,
        F.col(STOPPED_CHANNEL).alias(c.CHANNEL),
        F.lit(False).alias(c.IS_LOCAL),
        F.col(STOPPED_STATUS).alias(NEW_STATUS),
    )
    rows = patched(candidates, *map(F.broadcast, (choosing.select(BASE_ID, c.PLAN_ID), statuses)))
    again = keep(eliminate(keep(rows), ladder.algorithm, exit_for(ladder, choosing, topology)))
    verdicts = _verdicts(again, choosing, ladder.algorithm)
    judged = situated.join(verdicts, c.PLAN_ID, "left").withColumn(
        c.REASON, F.coalesce("choice_reason", c.REASON)
    )
    return SituationPlans(keep(judged), again.select(*ROUTE_CANDIDATES.names))


def direct_plans(
    plans: DataFrame, topology: TopologyFrames, ladder: RuleSet, keep: Materialize
) -> DataFrame:
    """The plans that publish, also through an alias, to a topic with CLROUTE(DIRECT): (plan_id).

    Those that their scope keeps local are none of them: P31 has them MOVED to the local queue.

    Args:
        plans: rows of route_plans.
        topology: the snapshots that they name.
        ladder: the lake's rules.
        keep: what to do with frames that several steps read.
    """
    object_type = F.when(is_publication(), ObjectType.TOPIC.value).otherwise(F.col(c.OBJECT_TYPE))
    requests = plans.withColumns(
        {c.OBJECT_TYPE: object_type, c.OBJECT_NAME: F.coalesce(c.TOPICSTR, c.OBJECT_NAME)}
    )
    publications = requests.select(c.PLAN_ID, *REQUEST).withColumnRenamed(c.QMGR, VIEWER)
    return routed_directly(publications, topology, ladder.semantics.edition, keep)


def situation_facts(judged: SituationPlans, topology: TopologyFrames, ladder: RuleSet) -> DataFrame:
    """What routing's choice needs of each queue manager, and which plan is whose.

    Grain: one row per queue manager: (qmgr, facts, situations), two JSON documents.
    """
    plans = judged.plans
    choosing = plans.where(~F.col(IS_DIRECT))
    documents = facts_of_frames(
        choosing, judged.candidates, topology, by_factor=ladder.semantics.by_factor
    )
    listed = F.struct(
        c.PLAN_ID,
        c.SNAPSHOT_ID,
        STOPPED_CHANNEL,
        STOPPED_STATUS,
        REQUEST_KEY,
        IS_DIRECT,
        w.DECIDING_RULE,
    )
    by_qmgr = plans.groupBy(c.QMGR).agg(F.to_json(F.collect_list(listed)).alias(SITUATIONS))
    return by_qmgr.join(documents, c.QMGR, "left").select(c.QMGR, FACTS, SITUATIONS)


def _plans(
    lake: TableSource,
    requests: DataFrame,
    topology: TopologyFrames,
    ladder: RuleSet,
    keep: Materialize,
) -> tuple[DataFrame, DataFrame]:
    """Plans and candidates of requests: the lake's, and new ones where it has none."""
    ids = requests.select(c.PLAN_ID)
    columns = [x for x in ROUTE_PLANS.names if x != c.RESET_EPOCH]
    existing = keep(lake.read(ROUTE_PLANS.name).join(F.broadcast(ids), c.PLAN_ID, "left_semi"))
    known = lake.read(ROUTE_CANDIDATES.name).join(F.broadcast(ids), c.PLAN_ID, "left_semi")
    new = keep(requests.join(existing.select(c.PLAN_ID), c.PLAN_ID, "left_anti"))
    types = {x for (x,) in distinct_rows(new, c.OBJECT_TYPE)}
    if not types:
        return existing.select(*columns), known
    planned = make_plans(new, topology, ladder, keep, types)
    return existing.select(*columns).unionByName(planned.plans), known.unionByName(
        planned.candidates
    )


def _verdicts(judged: DataFrame, plans: DataFrame, algorithm: Algorithm) -> DataFrame:
    """The reason of each choice, and the rule that decides where the channel stays favoured.

    Grain: one row per plan with candidates: (plan_id, choice_reason, deciding_rule).
    """
    with_channel = judged.join(F.broadcast(plans.select(c.PLAN_ID, STOPPED_CHANNEL)), c.PLAN_ID)
    return (
        with_channel.groupBy(*CHOICE_KEY)
        .agg(
            choice_reason(later_than_put_enabled(algorithm)).alias("choice_reason"),
            _deciding_rule(algorithm).alias(w.DECIDING_RULE),
        )
        .drop(c.CHOICE)
    )


def _deciding_rule(algorithm: Algorithm) -> Column:
    """The first rule after which only rows of the channel were left: the others' last one.

    A local row is no row of the channel, whatever its name. 0 where no other row was left from
    rule 2 on, 15 where one survived all rules.

    Source: SEMANTICS 8, `deciding_rule`.
    """
    steps = [(number, at) for at, numbers in enumerate(ORDER[algorithm]) for number in numbers]
    place = F.create_map(*(F.lit(x) for step in steps for x in step))
    other = (F.col(c.CHANNEL) != F.col(STOPPED_CHANNEL)) | F.col(c.IS_LOCAL)
    survives = F.bool_or(other & F.col(c.ELIMINATED_BY).isNull())
    at = F.max(F.when(other, place[F.col(c.ELIMINATED_BY)]))
    last = F.max_by(c.ELIMINATED_BY, F.when(other, place[F.col(c.ELIMINATED_BY)]))
    rule_2 = dict(steps)[2]
    return (
        F.when(survives, F.lit(BALANCED))
        .when(at.isNull() | (at <= rule_2), F.lit(FROM_RULE_2_ON))
        .otherwise(last)
    )


# MERGED named_qmgr:
# Which plans lead to one queue manager by its name, past the workload management algorithm.
#
# Source: SEMANTICS P23, P42; Dick's article (MQOO_BIND_ON_OPEN and a named queue manager).


_REACHED: Final = "reached"


def plans_for_one(lake: TableSource, plans: DataFrame, semantics: Semantics) -> DataFrame:
    """The plans whose messages are `NAMED_QMGR` for the name of their put: (plan_id).

    In the first edition every put that names a queue manager is one.

    Args:
        lake: with the plans' candidates.
        plans: rows of `route_plans`.
        semantics: the lake's.
    """
    naming = plans.where(F.col(c.OBJECT_QMGR) != "")
    if semantics.edition == Edition.FIRST:
        return naming.select(c.PLAN_ID)
    ids = naming.where(F.col(c.KIND) == PlanKind.QMGR.value).select(c.PLAN_ID)
    gone = list(_up_to_the_exit(semantics.algorithm))
    left = (
        lake.read(ROUTE_CANDIDATES.name)
        .join(F.broadcast(ids), c.PLAN_ID, "left_semi")
        .where(F.col(c.ELIMINATED_BY).isNull() | ~F.col(c.ELIMINATED_BY).isin(gone))
    )
    reached = left.groupBy(c.PLAN_ID).agg(F.countDistinct(c.DEST_QMGR).alias(_REACHED))
    return reached.where(F.col(_REACHED) == 1).select(c.PLAN_ID)


def _up_to_the_exit(algorithm: Algorithm) -> list[int]:
    """The rules that act before the algorithm looks at anything but clusters (P42)."""
    numbers = numbers_in_order(algorithm)
    return numbers[: numbers.index(EXIT) + 1]


# MERGED memories:
# The balancing history that an event begins with.
#
# It is that of the last routed batch, changed by the choices of all earlier events; routing itself
# never sees those. Nothing of an event but its sums per channel is needed for that.
#
# Source: SEMANTICS P29, with C1, P20 and P21 for the resets.


Channel = tuple[str, str]


@dataclass
class PriorHistory:
    """What a queue manager remembers before its first new event.

    Attributes:
        counter: choices ever made.
        balance: (dest_qmgr, channel) -> [dest_seq_number, dest_seq_factor].
        brought: snapshots whose resets were brought.
        resetting: new events (by event_id) that set every factor to 0 before their first choice.
    """

    counter: int = 0
    balance: dict[Channel, list[int]] = field(default_factory=dict)
    brought: set[str] = field(default_factory=set)
    resetting: list[str] = field(default_factory=list)

    def to_json(self) -> dict[str, Any]:
        """As the worker reads it."""
        return {
            "counter": self.counter,
            "balance": [[*channel, *values] for channel, values in self.balance.items()],
            "resetting": self.resetting,
        }

    def add_choices(self, chosen: Sequence[Row], total: int) -> None:
        """Add what an earlier event chose: its rows of `reallocation_choices`, and how many."""
        for row in chosen:
            values = self.balance.setdefault((row[c.DEST_QMGR], row[c.CHANNEL]), [0, 0])
            values[0] = self.counter + row[w.LAST]
            values[1] += row[w.FACTOR]
        self.counter += total

    def reset(self) -> None:
        """Set every factor to 0; numbers and counter stay (C1)."""
        for values in self.balance.values():
            values[1] = 0


@dataclass(frozen=True, slots=True)
class _EventStep:
    """An event among others: which snapshots' resets it may bring."""

    event_id: str
    qmgr: str
    snapshot_id: str


def pasts(lake: Lake, events: Sequence[LakeEvent], keep: Materialize) -> dict[str, PriorHistory]:
    """The past of each event's queue manager, earlier events and all resets counted.

    Args:
        lake: with the routing's tables and earlier events.
        events: the new events, in order.
        keep: what to do with frames that several steps read.
    """
    qmgrs = sorted({event.what.qmgr for event in events})
    order = [pin.snapshot_id for pin in snapshot_catalog(lake).pins]
    by_qmgr = _routed(lake, qmgrs, order)
    earlier = _earlier(lake, qmgrs)
    steps = [_EventStep(row[w.EVENT_ID], row[c.QMGR], row[c.SNAPSHOT_ID]) for row in earlier]
    new = [_EventStep(x.event_id, x.what.qmgr, x.snapshot_id) for x in events]
    resetting = _resets(lake, by_qmgr, [*steps, *new], order, keep)
    chosen = _chosen(lake, [step.event_id for step in steps])
    for step, row in zip(steps, earlier, strict=True):
        past = by_qmgr[step.qmgr]
        if _brings_reset(past, step, order, resetting):
            past.reset()
        past.add_choices(chosen[step.event_id], row[w.CHOICES_MADE])
    for step in new:
        if _brings_reset(by_qmgr[step.qmgr], step, order, resetting):
            by_qmgr[step.qmgr].resetting.append(step.event_id)
    return by_qmgr


def _routed(lake: Lake, qmgrs: Sequence[str], order: Sequence[str]) -> dict[str, PriorHistory]:
    """The histories after the last routed batch; a choice's number is the counter then."""
    by_qmgr = {qmgr: PriorHistory(brought=set(order[:1])) for qmgr in qmgrs}
    rows = _of_qmgrs(lake.read(BALANCE_HISTORY.name), qmgrs).collect()
    for row in rows:
        past = by_qmgr[row[c.QMGR]]
        number, factor = row[c.DEST_SEQ_NUMBER], row[c.DEST_SEQ_FACTOR]
        past.balance[row[c.DEST_QMGR], row[c.CHANNEL]] = [number, factor]
        past.counter = max(past.counter, number)
    used = (
        _of_qmgrs(lake.read(OUTCOMES.name), qmgrs)
        .select(c.QMGR, c.SNAPSHOT_ID)
        .distinct()
        .collect()
    )
    pinned = [set(x.names) for x in known_snapshots(lake)]
    own: dict[str, set[str]] = defaultdict(set)
    for qmgr, snapshot_id in used:
        own[qmgr].add(snapshot_id)
    for qmgr, snapshot_ids in own.items():
        for snapshot_id in _last_ones(snapshot_ids, order, pinned):
            by_qmgr[qmgr].brought |= _brought_by(snapshot_id, order, pinned)
    return by_qmgr


def _last_ones(used: set[str], order: Sequence[str], pinned: Sequence[set[str]]) -> set[str]:
    """Of some snapshots the last of each run, and of those of none: others bring nothing more."""
    groups = [*(used & run for run in pinned), used.difference(*pinned)]
    return {x for group in groups for x in [y for y in order if y in group][-1:]}


def _brought_by(snapshot_id: str, order: Sequence[str], pinned: Sequence[set[str]]) -> set[str]:
    """The snapshots whose resets a routed message of this one brought (P21).

    Those up to its own that a run with its snapshot knew. Where a snapshot was put between two
    known ones, and messages of the later one were routed before and after, the tables do not say
    whose messages came after it: they count as those of this queue manager.
    """
    if snapshot_id not in order:
        return set()
    upto = set(order[: order.index(snapshot_id) + 1])
    known: set[str] = set().union(*(run for run in pinned if snapshot_id in run))
    return upto & (known or upto)


def _earlier(lake: Lake, qmgrs: Sequence[str]) -> list[Row]:
    """The events that ran before, in order."""
    return _of_qmgrs(done_events(lake), qmgrs).orderBy(w.EVENT_NUMBER).collect()


def _chosen(lake: Lake, event_ids: Sequence[str]) -> dict[str, list[Row]]:
    """What each earlier event chose."""
    by_event: dict[str, list[Row]] = defaultdict(list)
    if event_ids:
        rows = lake.read(REALLOCATION_CHOICES.name)
        for row in rows.where(F.col(w.EVENT_ID).isin(list(event_ids))).collect():
            by_event[row[w.EVENT_ID]].append(row)
    return by_event


def _resets(
    lake: Lake,
    by_qmgr: dict[str, PriorHistory],
    steps: Sequence[_EventStep],
    order: Sequence[str],
    keep: Materialize,
) -> set[tuple[str, str]]:
    """The (queue manager, snapshot) that reset, among those that events may bring."""
    before = dict(neighbours(order))
    wanted = {
        (step.qmgr, snapshot, before[snapshot])
        for step in steps
        for snapshot in order[
            1 : order.index(step.snapshot_id) + 1 if step.snapshot_id in order else 1
        ]
        if snapshot not in by_qmgr[step.qmgr].brought
    }
    if not wanted:
        return set()
    types = f"{VIEWER} string, snapshot_id string, previous_id string"
    pairs = frame_from_rows(lake.spark, sorted(wanted), types)
    keys = [c.QMGR, c.SNAPSHOT_ID, c.PREVIOUS_ID]
    known = lake.read_or_empty(SNAPSHOT_RESETS.name).join(
        F.broadcast(pairs.withColumnRenamed(VIEWER, c.QMGR)), keys, "left_semi"
    )
    verdicts = {
        (row[0], row[1], row[2]): row[3] for row in known.select(*keys, c.IS_RESET).collect()
    }
    missing = sorted(wanted - verdicts.keys())
    if missing:
        topology = read_topology(lake, sorted({x for _, *two in missing for x in two}), keep)
        rows = pair_rows(lake.spark, {(later, earlier) for _, later, earlier in missing})
        differences = Differences(rows, topology, keep)
        computed = resets(frame_from_rows(lake.spark, missing, types), differences, keep)
        verdicts |= {(row[0], row[1], row[2]): row[3] for row in computed.collect()}
    return {(qmgr, snapshot) for (qmgr, snapshot, _), is_reset in verdicts.items() if is_reset}


def _brings_reset(
    past: PriorHistory, step: _EventStep, order: Sequence[str], resetting: set[tuple[str, str]]
) -> bool:
    """Bring the resets up to the event's snapshot that were not brought; is any one."""
    if step.snapshot_id not in order:
        return False
    brings = set(order[: order.index(step.snapshot_id) + 1]) - past.brought
    past.brought |= brings
    return any((step.qmgr, snapshot) in resetting for snapshot in brings)


def _of_qmgrs(frame: DataFrame, qmgrs: Sequence[str]) -> DataFrame:
    return frame.where(F.col(c.QMGR).isin(list(qmgrs)))
