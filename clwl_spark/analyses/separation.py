"""Which queues share a channel or a transmission queue, and can delay each other."""

import json
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from functools import reduce
from typing import Any, Final, NamedTuple

import pyarrow as pa
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, UsageError, near_names
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.algorithm.rules import CONFIGURED
from clwl_spark.mq.algorithm.transmit import TransmissionQueues, after_next_start, now
from clwl_spark.mq.vocabulary import Edition, ObjectType, PlanKind, QueueType, Via
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import walk
from clwl_spark.paths.model import MOST_HOPS, Hop, Put
from clwl_spark.paths.network import Network
from clwl_spark.paths.put_plans import EXPECTED_SHARE, PutPlan
from clwl_spark.planning.facts import senders, transmission_queues
from clwl_spark.planning.names import NAME, seen_queues
from clwl_spark.planning.plans import Plans, RuleSet, make_plans, plan_id
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import chosen_snapshot
from clwl_spark.snapshots.snapshot import consistent_topology
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import (
    CHANNELS_SEEN_BY,
    CLUSTERS,
    DEFAULTS,
    EVERYBODY,
    QUEUES_SEEN_BY,
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    check_qmgr,
    defined_qmgrs,
    names_defined,
    viewers,
    with_first_opens,
)
from clwl_spark.spark.frames import MOST_ROWS, frame_from_rows
from clwl_spark.spark.materialize import checkpoint, fitting
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema

# MERGED alike:
# What has to be planned so that the ways of all queues from all queue managers are known.
#
# A thousand queue managers that see 100,000 queues each are too many puts. Queues that are alike in
# all that a way depends on are planned once, by a stand-in, and so are queue managers. What a queue
# manager defines, or sees otherwise than everybody, it asks for itself. The name of a stand-in
# begins with `~`, which no name of MQ does.
#
# A way depends on the hosts of a queue, its clusters, PUT, CLWLRANK and CLWLPRTY, and on the
# clusters
# and transmission queues of the queue manager that puts.


ASKER: Final = "asker"
KIND: Final = "kind_of_queue"
STAND_IN: Final = "~"
_LAYOUT: Final = "layout"
_LAYOUT_SCHEMA: Final = pa.schema([(x, pa.string()) for x in (*VIEW_KEY, _LAYOUT)])


@dataclass(frozen=True, slots=True)
class PlanningScope:
    """What is planned, and for whom.

    Attributes:
        topology: the snapshot, with stand-ins.
        askers: (snapshot_id, viewer, asker): who asks for the kinds of queues in a queue manager's
            place; the queue manager itself where it is alone of its kind of view.
        facts: `facts.senders` of the viewers.
        requests: (plan_id, *REQUEST), distinct.
        kinds: (kind, queue): the queues of each kind.
        known: (viewer, queue), distinct: what a viewer asks for itself, or has for itself alone.
    """

    topology: TopologyFrames
    askers: DataFrame
    facts: DataFrame
    requests: DataFrame
    kinds: DataFrame
    known: DataFrame


def planning_scope(
    view_keys: DataFrame, topology: TopologyFrames, edition: Edition
) -> PlanningScope:
    """What to plan for these queue managers.

    Args:
        view_keys: (snapshot_id, viewer), distinct, of one snapshot.
        topology: the snapshot.
        edition: of the semantics.
    """
    facts = checkpoint(senders(view_keys, topology))
    askers = checkpoint(_with_askers(viewers(view_keys, topology), facts))
    shared = topology.queues.where(
        (F.col(c.OBSERVER) == EVERYBODY) & (F.col(c.CLUSTER) != "") & ~_is_qmgr_alias()
    )
    kinds = checkpoint(_kinds(shared))
    stand_ins = _stand_in_queues(shared, kinds)
    planned_in = replace(
        topology,
        queues=checkpoint(topology.queues.unionByName(stand_ins)),
        cluster_channels=checkpoint(_with_stand_in_channels(askers, topology)),
    )
    rows = checkpoint(_known_to(view_keys, topology.queues))
    requests = _of_kinds(askers, planned_in, edition).union(_of_own(rows))
    return PlanningScope(
        planned_in,
        checkpoint(askers.select(*VIEW_KEY, ASKER)),
        facts,
        checkpoint(_as_requests(requests)),
        kinds,
        checkpoint(rows.select(VIEWER, c.QUEUE).distinct()),
    )


def is_stand_in(name: str) -> Column:
    """True where the column `name` names a stand-in."""
    return F.col(name).startswith(STAND_IN)


def _with_askers(known: DataFrame, facts: DataFrame) -> DataFrame:
    """The viewers, and who asks in the place of each."""
    layouts = facts.mapInArrow(_layouts, from_arrow_schema(_LAYOUT_SCHEMA))
    is_everybodys = (F.col(QUEUES_SEEN_BY) == EVERYBODY) & (F.col(CHANNELS_SEEN_BY) == EVERYBODY)
    clusters = F.concat_ws(" ", F.array_sort(CLUSTERS))
    stand_in = _stand_in(F.concat_ws("|", clusters, _LAYOUT))
    return known.join(layouts, list(VIEW_KEY)).withColumn(
        ASKER, F.when(is_everybodys, stand_in).otherwise(F.col(VIEWER))
    )


def _stand_in(text: Column) -> Column:
    return F.concat(F.lit(STAND_IN), F.xxhash64(text).cast("string"))


def _layouts(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """What decides on a viewer's transmission queues, as a text: rows of `facts.senders` in."""
    for batch in batches:
        rows = [
            {**{x: row[x] for x in VIEW_KEY}, _LAYOUT: _layout(transmission_queues(row))}
            for row in batch.to_pylist()
        ]
        yield pa.RecordBatch.from_pylist(rows, schema=_LAYOUT_SCHEMA)


def _layout(queues: TransmissionQueues) -> str:
    """DEFCLXQ, CLCHNAMEs, and the associations that are not as the next start makes them."""
    pending = sorted(
        (*key, xmitq)
        for key, xmitq in queues.current.items()
        if xmitq != after_next_start(key[0], queues)
    )
    layout: list[Any] = [queues.defclxq, sorted(queues.definitions), pending]
    return json.dumps(layout)


def _kinds(shared: DataFrame) -> DataFrame:
    """(kind, queue): what everybody sees of two queues of one kind is the same."""
    row = F.concat_ws("|", c.QMGR, c.CLUSTER, c.PUT_ENABLED, c.CLWLRANK, c.CLWLPRTY)
    rows = F.array_sort(F.collect_list(row))
    grouped = shared.groupBy(c.QUEUE).agg(F.concat_ws(" ", rows).alias("rows"))
    return grouped.select(_stand_in(F.col("rows")).alias(KIND), c.QUEUE)


def _stand_in_queues(shared: DataFrame, kinds: DataFrame) -> DataFrame:
    """The rows of one queue of each kind, by the kind's name."""
    first = kinds.groupBy(KIND).agg(F.min(c.QUEUE).alias(c.QUEUE))
    return (
        shared.join(first, c.QUEUE)
        .withColumn(c.QUEUE, F.col(KIND))
        .drop(KIND)
        .select(*shared.columns)
    )


def _with_stand_in_channels(askers: DataFrame, topology: TopologyFrames) -> DataFrame:
    """The CLUSRCVRs, and those by which stand-ins are in their clusters."""
    table = topology.cluster_channels
    members = askers.where(is_stand_in(ASKER)).select(
        c.SNAPSHOT_ID, ASKER, F.explode(CLUSTERS).alias(c.CLUSTER)
    )
    identity = {c.OBSERVER: F.lit(EVERYBODY), c.QMGR: F.col(ASKER), c.CHANNEL: F.col(ASKER)}
    nothing = {x.name: F.lit(None).cast(x.dataType) for x in table.schema}
    given = {x: F.col(x) for x in (c.SNAPSHOT_ID, c.CLUSTER)}
    columns = [(nothing | identity | given)[x].alias(x) for x in table.columns]
    rows = members.distinct().select(*columns).fillna(DEFAULTS["cluster_channels"])
    return table.unionByName(rows)


def _known_to(view_keys: DataFrame, queues: DataFrame) -> DataFrame:
    """The rows of what viewers define or see for themselves: (viewer, queue, qtype, cluster)."""
    own = F.col(c.QMGR) == F.col(VIEWER)
    seen = F.col(c.OBSERVER) == F.col(VIEWER)
    everybodys = queues.where(F.col(c.OBSERVER) == EVERYBODY).withColumn(VIEWER, F.col(c.QMGR))
    theirs = queues.where(F.col(c.OBSERVER) != EVERYBODY).withColumn(VIEWER, F.col(c.OBSERVER))
    rows = everybodys.unionByName(theirs).where(own | seen)
    of_viewers = rows.join(view_keys, list(VIEW_KEY), "left_semi")
    return of_viewers.select(*VIEW_KEY, c.QUEUE, c.QTYPE, c.CLUSTER)


def _of_kinds(with_askers: DataFrame, topology: TopologyFrames, edition: Edition) -> DataFrame:
    """(snapshot_id, who asks, kind) of the kinds that are seen."""
    askers = with_askers.select(c.SNAPSHOT_ID, F.col(ASKER).alias(VIEWER)).distinct()
    known = with_first_opens(viewers(askers, topology), topology, edition)
    kinds = replace(topology, queues=topology.queues.where(is_stand_in(c.QUEUE)))
    return seen_queues(known, kinds).select(*VIEW_KEY, NAME)


def _of_own(rows: DataFrame) -> DataFrame:
    """(snapshot_id, who asks, queue) of what is asked for by its name; local queues stay there."""
    is_local = (F.col(c.QTYPE) == QueueType.QLOCAL.value) & (F.col(c.CLUSTER) == "")
    return rows.where(~is_local).select(*VIEW_KEY, F.col(c.QUEUE).alias(NAME)).distinct()


def _as_requests(rows: DataFrame) -> DataFrame:
    """Puts of applications to queues."""
    request = rows.select(
        c.SNAPSHOT_ID,
        F.col(VIEWER).alias(c.QMGR),
        F.lit(ObjectType.QUEUE.value).alias(c.OBJECT_TYPE),
        F.col(NAME).alias(c.OBJECT_NAME),
        F.lit("").alias(c.OBJECT_QMGR),
        F.lit(Via.LOCAL.value).alias(c.VIA),
        F.lit(None).cast("string").alias(c.SCOPE),
    )
    return request.select(plan_id().alias(c.PLAN_ID), *REQUEST)


def _is_qmgr_alias() -> Column:
    return (F.col(c.QTYPE) == QueueType.QREMOTE.value) & (F.col(c.RNAME) == "")


# MERGED ways:
# The ways that messages can take: transmission queue, channel and queue manager at its end.
#
# Looked at is what the configuration allows, in whatever state the channels are: a candidate that
# lost by its status, or by a priority to one that may be down tomorrow, is a way too. The cluster
# workload exit is not asked.
#
# Source: SEMANTICS 3, 4, 7, P16.


UNIT: Final = "unit"
NEXT_XMITQ: Final = "next_xmitq"
WAY: Final = (c.XMITQ, c.CHANNEL, c.DEST_QMGR)
_CHANNELS: Final = "channels"
_SCHEMA: Final = pa.schema(
    [(x, pa.string()) for x in (ASKER, c.CHANNEL, c.DEST_QMGR, c.XMITQ, NEXT_XMITQ)]
)


@dataclass(frozen=True, slots=True)
class PlannedWays:
    """What was asked, and the ways.

    Attributes:
        asked: what was planned.
        ways: (asker, unit, *WAY, next_xmitq), distinct; `unit` is a kind of queues, or a queue that
            the asker asks for itself; `xmitq` is the present transmission queue, `next_xmitq` that
            after the channel's next start. `channel` is blank where a definition names the
            transmission queue.
    """

    asked: PlanningScope
    ways: DataFrame


def find_ways(scope: PlanningScope, ladder: RuleSet) -> PlannedWays:
    """Plan what is asked, and find the ways."""
    planned = make_plans(
        scope.requests,
        scope.topology,
        replace(ladder, exit_function=None),
        fitting(scope.requests.count()),
        (ObjectType.QUEUE.value,),
    )
    return PlannedWays(scope, checkpoint(_ways(planned, scope)))


def is_possible() -> Column:
    """True for candidates that are taken, or would be if others were down."""
    number = F.col(c.ELIMINATED_BY)
    return number.isNull() | ~number.isin(*CONFIGURED)


def _ways(planned: Plans, scope: PlanningScope) -> DataFrame:
    """The ways of all plans."""
    asker = F.col(c.QMGR).alias(ASKER)
    unit = F.col(c.OBJECT_NAME).alias(UNIT)
    of_plan = planned.plans.select(c.PLAN_ID, asker, unit)
    rows = planned.candidates.where(is_possible() & ~F.col(c.IS_LOCAL))
    taken = checkpoint(
        rows.join(of_plan, c.PLAN_ID).select(ASKER, UNIT, c.DEST_QMGR, c.CHANNEL).distinct()
    )
    named = planned.plans.where(
        (F.col(c.KIND) == PlanKind.XMITQ.value) & (F.col(c.REASON) == 0)
    ).select(
        asker,
        unit,
        c.XMITQ,
        F.lit("").alias(c.CHANNEL),
        F.col(c.RESOLVED_QMGR).alias(c.DEST_QMGR),
        F.col(c.XMITQ).alias(NEXT_XMITQ),
    )
    channels = taken.select(ASKER, c.CHANNEL, c.DEST_QMGR).distinct()
    queues = _transmission_queues(channels, scope)
    over = taken.join(queues, [ASKER, c.CHANNEL, c.DEST_QMGR])
    columns = (ASKER, UNIT, *WAY, NEXT_XMITQ)
    return over.select(*columns).unionByName(named.select(*columns)).distinct()


def _transmission_queues(channels: DataFrame, scope: PlanningScope) -> DataFrame:
    """The transmission queues of channels: (asker, channel, dest_qmgr, xmitq, next_xmitq).

    Args:
        channels: (asker, channel, dest_qmgr), distinct.
        scope: which queue managers an asker stands for: all of one layout.
    """
    stood_for = scope.askers.groupBy(ASKER).agg(F.min(VIEWER).alias(VIEWER))
    themselves = scope.askers.select(F.col(VIEWER).alias(ASKER), VIEWER)
    facts = scope.facts.join(stood_for.union(themselves).distinct(), VIEWER)
    listed = channels.groupBy(ASKER).agg(
        F.collect_list(F.struct(c.CHANNEL, c.DEST_QMGR)).alias(_CHANNELS)
    )
    return facts.join(listed, ASKER).mapInArrow(_xmitqs, from_arrow_schema(_SCHEMA))


def _xmitqs(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """One row per asker in, one row per channel out."""
    for batch in batches:
        rows = [row for facts in batch.to_pylist() for row in _xmitqs_of(facts)]
        yield pa.RecordBatch.from_pylist(rows, schema=_SCHEMA)


def _xmitqs_of(facts: dict[str, Any]) -> Iterator[dict[str, str]]:
    queues = transmission_queues(facts)
    for x in facts[_CHANNELS]:
        yield {
            ASKER: facts[ASKER],
            **x,
            c.XMITQ: now(x[c.CHANNEL], x[c.DEST_QMGR], queues),
            NEXT_XMITQ: after_next_start(x[c.CHANNEL], queues),
        }


# MERGED sharing:
# How many queues share each way, and which: of all queue managers, and of one queue's neighbours.
#
# Counts come from the kinds of queues: those that stand in for a queue manager count for it, less
# the
# queues that it knows for itself, and these come to it by their own names.


QUEUES: Final = "queues"
BESIDE: Final = "beside"
NAMES: Final = "names"
ON_CHANNEL: Final = "on_channel"
ON_XMITQ: Final = "on_xmitq"
CHANNELS: Final = "channels"
XMITQS: Final = "xmitqs"
NAMED: Final = 5
"""So many names of queues are told; all are counted."""

_OTHER: Final = "other"
_SAME_CHANNEL: Final = "same_channel"


def lines(survey: PlannedWays) -> DataFrame:
    """Transmission queues with their channels, and how many queues' messages can be there.

    Grain: one row per (viewer, *WAY): `queues` that can take the way, `beside` = those on the same
    transmission queue that can not, and `next_xmitq`.
    """
    by_way = _counted(survey, (*WAY, NEXT_XMITQ))
    by_xmitq = _counted(survey, (c.XMITQ,)).withColumnRenamed(QUEUES, BESIDE)
    joined = by_way.join(by_xmitq, [VIEWER, c.XMITQ])
    return joined.withColumn(BESIDE, F.col(BESIDE) - F.col(QUEUES))


def _counted(survey: PlannedWays, key: Sequence[str]) -> DataFrame:
    """How many queues each viewer has by a key of ways: (viewer, *key, queues), none left out."""
    ways = survey.ways.select(ASKER, UNIT, *key).distinct()
    sizes = survey.asked.kinds.groupBy(F.col(KIND).alias(UNIT)).agg(F.count(F.lit(1)).alias(QUEUES))
    askers = survey.asked.askers.select(VIEWER, ASKER)
    of_kinds = ways.join(sizes, UNIT).groupBy(ASKER, *key).agg(F.sum(QUEUES).alias(QUEUES))
    parts = (
        askers.join(of_kinds, ASKER),
        askers.join(_known_of_kinds(survey), VIEWER).join(ways, [ASKER, UNIT]),
        _own(ways).withColumn(QUEUES, F.lit(1)),
    )
    rows = reduce(DataFrame.union, (x.select(VIEWER, *key, QUEUES) for x in parts))
    counted = rows.groupBy(VIEWER, *key).agg(F.sum(QUEUES).alias(QUEUES))
    return counted.where(F.col(QUEUES) > 0)


def _known_of_kinds(survey: PlannedWays) -> DataFrame:
    """What counts less, as a viewer knows it for itself: (viewer, unit, queues below 0)."""
    kinds = survey.asked.kinds.withColumnRenamed(KIND, UNIT)
    known = survey.asked.known.join(kinds, c.QUEUE).groupBy(VIEWER, UNIT)
    return known.agg((-F.count(F.lit(1))).alias(QUEUES))


def _own(ways: DataFrame) -> DataFrame:
    """Ways of what viewers ask for themselves."""
    return ways.where(~is_stand_in(UNIT)).withColumn(VIEWER, F.col(ASKER))


def with_names(survey: PlannedWays, shown: DataFrame) -> DataFrame:
    """Add the first names of the queues to a few rows of `lines`."""
    asker = shown.select(VIEWER, *WAY).join(survey.asked.askers.select(VIEWER, ASKER), VIEWER)
    units = asker.join(survey.ways.where(is_stand_in(UNIT)), [ASKER, *WAY])
    own = _own(survey.ways).join(shown.select(VIEWER, *WAY), [VIEWER, *WAY])
    named = _named(survey, units).unionByName(own.select(VIEWER, *WAY, F.col(UNIT).alias(c.QUEUE)))
    names = named.groupBy(VIEWER, *WAY).agg(_first_names(F.col(c.QUEUE)).alias(NAMES))
    return shown.join(names, [VIEWER, *WAY])


def _named(survey: PlannedWays, units: DataFrame) -> DataFrame:
    """The queues of kinds, less those that the viewer knows for itself: (viewer, *WAY, queue)."""
    kinds = survey.asked.kinds.withColumnRenamed(KIND, UNIT)
    rows = units.join(kinds, UNIT).select(VIEWER, *WAY, c.QUEUE)
    return rows.join(survey.asked.known, [VIEWER, c.QUEUE], "left_anti").select(
        VIEWER, *WAY, c.QUEUE
    )


def _first_names(name: Column) -> Column:
    return F.slice(F.array_sort(F.collect_set(name)), 1, NAMED)


def neighbours(
    survey: PlannedWays, by_way: DataFrame, names: Sequence[str], limit: int
) -> DataFrame:
    """The queues of one viewer, those with most others on their channel first, and the others.

    Args:
        survey: of one viewer.
        by_way: `lines`.
        names: only these queues; none = all.
        limit: so many queues at most.

    Grain: one row per queue: its `channels` and `xmitqs`, how many others are on its channels
    (`on_channel`) and only beside it on its transmission queues (`on_xmitq`), and the first names
    of either. A channel is `NAME to QM`.
    """
    members = checkpoint(_members(survey))
    ways = checkpoint(members.join(survey.ways, UNIT).select(UNIT, c.QUEUE, *WAY).distinct())
    busiest = ways.join(by_way.select(*WAY, QUEUES), list(WAY))
    ranked = busiest.groupBy(c.QUEUE, UNIT).agg(F.max(QUEUES).alias(QUEUES))
    if names:
        ranked = ranked.where(F.col(c.QUEUE).isin(*names))
    shown = checkpoint(ranked.orderBy(F.desc(QUEUES), c.QUEUE).limit(limit))
    of_shown = ways.join(shown.select(c.QUEUE), c.QUEUE)
    channel = F.when(F.col(c.CHANNEL) != "", F.concat_ws(" to ", c.CHANNEL, c.DEST_QMGR))
    own = of_shown.groupBy(c.QUEUE).agg(
        F.array_sort(F.collect_set(channel)).alias(CHANNELS),
        F.array_sort(F.collect_set(c.XMITQ)).alias(XMITQS),
    )
    counted = own.join(_others(of_shown, ways), c.QUEUE, "left").fillna(0)
    nobody = F.array().cast("array<string>")
    named = {x: F.coalesce(x, nobody) for x in (f"{ON_CHANNEL}_{NAMES}", f"{ON_XMITQ}_{NAMES}")}
    return counted.withColumns(named).join(shown.select(c.QUEUE, QUEUES), c.QUEUE)


def _members(survey: PlannedWays) -> DataFrame:
    """The queues of one viewer's units: (unit, queue)."""
    kinds = survey.asked.kinds.select(F.col(KIND).alias(UNIT), c.QUEUE)
    others = kinds.join(survey.asked.known, c.QUEUE, "left_anti")
    own = survey.ways.where(~is_stand_in(UNIT)).select(UNIT, F.col(UNIT).alias(c.QUEUE))
    return others.unionByName(own).distinct()


def _others(of_shown: DataFrame, ways: DataFrame) -> DataFrame:
    """The others on the transmission queues of a few queues: counts and first names, by queue."""
    on_xmitq = of_shown.select(c.QUEUE, c.XMITQ).distinct()
    # One channel serves a transmission queue that definitions name, for whomever the messages are.
    to = F.when(F.col(c.CHANNEL) != "", F.col(c.DEST_QMGR)).otherwise("").alias(c.DEST_QMGR)
    theirs = ways.select(F.col(c.QUEUE).alias(_OTHER), c.XMITQ, c.CHANNEL, to)
    same = of_shown.select(c.QUEUE, c.XMITQ, c.CHANNEL, to, F.lit(1).alias(_SAME_CHANNEL))
    pairs = (
        on_xmitq.join(theirs, c.XMITQ)
        .where(F.col(_OTHER) != F.col(c.QUEUE))
        .join(same, [c.QUEUE, *WAY], "left")
        .groupBy(c.QUEUE, _OTHER)
        .agg(F.max(F.coalesce(_SAME_CHANNEL, F.lit(0))).alias(_SAME_CHANNEL))
    )
    on_channel = F.col(_SAME_CHANNEL) == 1
    other = F.col(_OTHER)
    return pairs.groupBy(c.QUEUE).agg(
        F.count_if(on_channel).alias(ON_CHANNEL),
        _first_names(F.when(on_channel, other)).alias(f"{ON_CHANNEL}_{NAMES}"),
        F.count_if(~on_channel).alias(ON_XMITQ),
        _first_names(F.when(~on_channel, other)).alias(f"{ON_XMITQ}_{NAMES}"),
    )


# MERGED apart:
# Every transmission queue and channel that messages of a few puts can come to, on the whole way.
#
# Followed are all ways that the configuration allows, as `ways` has them, over gateways too.
#
# Source: SEMANTICS 7, P16 (IBM's page on transmission queues); ways over several queue managers are
# those of `paths.hops`.


class Leg(NamedTuple):
    """A transmission queue of a queue manager, and the channel that takes messages from it.

    Attributes:
        qmgr: whose transmission queue it is.
        xmitq: the transmission queue, now or after the channel's next start.
        channel: None where a definition names the transmission queue.
        dest_qmgr: queue manager at the other end.
        is_lasting: the channel has the transmission queue after its next start, too.
    """

    qmgr: str
    xmitq: str
    channel: str | None
    dest_qmgr: str
    is_lasting: bool = True


def legs_of(starts: Sequence[Put], network: Network, ladder: RuleSet) -> dict[Put, frozenset[Leg]]:
    """What messages of puts can take, on all queue managers that they can come to.

    Args:
        starts: the puts.
        network: the snapshot.
        ladder: the rules; the exit is not asked.
    """
    chosen = Paths(network, replace(ladder, exit_function=None))

    def with_standbys(requests: Collection[Request]) -> dict[Request, PutPlan]:
        return {x: replace(y, routes=_possible(y)) for x, y in chosen.plans_of(requests).items()}

    paths = Paths(network, chosen.ladder, with_standbys)
    paths.explore(starts)
    hops = {place: step.hop for place, step in paths.steps.items()}
    queues = _transmission_queues__from_apart({x.qmgr for x in hops}, network)
    reached = {x: walk(x, lambda at: hops[at].onward, MOST_HOPS)[0] for x in starts}
    return {
        start: frozenset(leg for at in places for leg in _legs(hops[at], queues[at.qmgr]))
        for start, places in reached.items()
    }


def _transmission_queues__from_apart(
    qmgrs: Iterable[str], network: Network
) -> dict[str, TransmissionQueues]:
    """What queue managers choose transmission queues from, by name."""
    rows = [(network.snapshot_id, x) for x in sorted(qmgrs)]
    spark = network.snapshot.spark
    view_keys = frame_from_rows(spark, rows, f"{c.SNAPSHOT_ID} string, {VIEWER} string")
    facts = senders(view_keys, network.topology).collect()
    return {row[VIEWER]: transmission_queues(row.asDict(recursive=True)) for row in facts}


def _possible(plan: PutPlan) -> list[Row]:
    """Return a route with an equal share for each candidate that the definitions allow."""
    rows = [x for x in plan.candidates if x[c.ELIMINATED_BY] not in CONFIGURED]
    return [
        {**x, c.CLUSTER: x[c.CHANNEL_CLUSTER], c.XMITQ: "", EXPECTED_SHARE: 1 / len(rows)}
        for x in rows
    ]


def _legs(hop: Hop, queues: TransmissionQueues) -> Iterator[Leg]:
    """Yield the transmission queues of a hop's channels, now and after their next start."""
    qmgr, plan = hop.place.qmgr, hop.plan
    if plan[c.REASON] == 0 and plan[c.KIND] == PlanKind.XMITQ:
        to = next((x.qmgr for x, _ in hop.onward), plan[c.RESOLVED_QMGR])
        yield Leg(qmgr, plan[c.XMITQ], None, to)
    for route in (x for x in hop.routes if not x[c.IS_LOCAL]):
        channel, to = route[c.CHANNEL], route[c.DEST_QMGR]
        then = after_next_start(channel, queues)
        for xmitq in (now(channel, to, queues), then):
            yield Leg(qmgr, xmitq, channel, to, is_lasting=xmitq == then)


# MERGED separation:
# Who is behind whom: the queues that share a channel or a transmission queue, read from a lake.
#
# Source: SEMANTICS 7 (IBM's page on transmission queues).


class UnknownQueueError(InputError):
    """The queue manager has no such queue whose messages could leave it."""


@dataclass(frozen=True, slots=True)
class SeparationQuestion:
    """What is asked for.

    Attributes:
        snapshot_id: default the last valid one.
        qmgr: only this queue manager, and its queues one by one; blank = all, without that.
        objects: of its queues these alone; none = those with the most others beside them.
        limit: rows of each list.
    """

    snapshot_id: str | None = None
    qmgr: str = ""
    objects: Sequence[str] = ()
    limit: int = 15


@dataclass(frozen=True, slots=True)
class Separation:
    """The answer.

    Attributes:
        snapshot_id: the snapshot that was looked at.
        qmgr: the queue manager; blank = all.
        lines_total: how many lines there are, of which `lines` has the first.
        lines: (qmgr, xmitq, next_xmitq, channel, dest_qmgr, queues, beside, names): a channel with
            its transmission queue, how many queues' messages it carries, and how many more are on
            the transmission queue; those that carry the most first.
        queues: (queue, channels, xmitqs, on_channel, on_channel_names, on_xmitq, on_xmitq_names) of
            one queue manager: how many others share a channel with a queue, and how many more only
            a transmission queue, over other channels.
    """

    snapshot_id: str
    qmgr: str
    lines_total: int
    lines: Sequence[Row]
    queues: Sequence[Row]

    def to_json(self) -> Row:
        """The document of `clwl separation --json`."""
        return asdict(self)


def separation_of(lake: TableSource, question: SeparationQuestion, ladder: RuleSet) -> Separation:
    """Say which queues share channels and transmission queues.

    Raises:
        UnknownQueueManagerError: the snapshot has no such queue manager.
        UnknownQueueError: no message for one of the objects leaves the queue manager.
        MissingSnapshotError: no such snapshot, or no valid one.
    """
    if question.objects and not question.qmgr:
        raise UsageError("--object requires a queue manager: specify one with --qmgr")
    snapshot_id = chosen_snapshot(lake, question.snapshot_id)
    topology = consistent_topology(lake, [snapshot_id], checkpoint)
    if question.qmgr:
        check_qmgr(question.qmgr, names_defined(topology), snapshot_id)
    return separation(topology, snapshot_id, question, ladder)


def separation(
    topology: TopologyFrames, snapshot_id: str, question: SeparationQuestion, ladder: RuleSet
) -> Separation:
    """Say it of a topology of one snapshot."""
    view_keys = checkpoint(_viewers(topology, question.qmgr))
    survey = find_ways(planning_scope(view_keys, topology, ladder.semantics.edition), ladder)
    by_way = checkpoint(lines(survey))
    most = min(question.limit, MOST_ROWS)
    first = by_way.orderBy(F.desc(QUEUES), F.desc(BESIDE), VIEWER, *WAY).limit(most)
    named = with_names(survey, checkpoint(first)).withColumnRenamed(VIEWER, c.QMGR)
    queues = _queues(survey, by_way, question) if question.qmgr else []
    return Separation(
        snapshot_id,
        question.qmgr,
        by_way.count(),
        sorted(
            _rows(named),
            key=lambda x: (-x[QUEUES], -x[BESIDE], x[c.QMGR], *(x[name] for name in WAY)),
        ),
        queues,
    )


def _viewers(topology: TopologyFrames, qmgr: str) -> DataFrame:
    """(snapshot_id, viewer) of those that are looked at."""
    defined = defined_qmgrs(topology).withColumnRenamed(c.QMGR, VIEWER)
    return defined.where(F.col(VIEWER) == qmgr) if qmgr else defined


def _queues(survey: PlannedWays, by_way: DataFrame, question: SeparationQuestion) -> list[Row]:
    """The queues of one queue manager, with the others beside them."""
    rows = _rows(neighbours(survey, by_way, question.objects, min(question.limit, MOST_ROWS)))
    rows.sort(key=lambda x: (-x.pop(QUEUES), x[c.QUEUE]))
    listed = {row[c.QUEUE] for row in rows}
    missing = [x for x in question.objects if x not in listed]
    if missing and len(rows) < question.limit:
        known = sorted(row[c.QUEUE] for row in survey.asked.kinds.select(c.QUEUE).collect())
        raise UnknownQueueError(
            f"no messages for queue '{missing[0]}' are sent from {question.qmgr} to another queue "
            "manager: specify a queue in one of its clusters "
            f"({near_names(missing[0], known) or 'there are none'})"
        )
    return rows


def _rows(frame: DataFrame) -> list[Row]:
    return [row.asDict() for row in frame.collect()]
