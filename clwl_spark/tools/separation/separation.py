"""Which queues share a channel or a transmission queue, and can delay each other.

A route is a (transmission queue, channel, destination) that the configuration allows, whatever the
channel status. A candidate that loses only by status or priority counts, because its rival may be
down tomorrow. The workload exit is not called.

Planning 100,000 queues from each of 1,000 queue managers would be too slow, so equivalent ones
share a stand-in. Its name starts with `~`, which no MQ name does. Queues are of one kind if they
have the same hosts, clusters, PUT, CLWLRANK and CLWLPRTY. Queue managers are equivalent if they
have the same clusters and transmission queues. A queue that a queue manager defines, or has in its
own view, is an exception: it is subtracted from its kind and planned by name.

In the DataFrames, `viewer` is the sending queue manager, and `planned_as` is the name under which
its routes are planned. A `unit` is the name under which a queue is planned: the stand-in of its
kind, or its own name if it is an exception.

Source: SEMANTICS 3, 4, 7, P16; IBM's page on transmission queues.
"""

import json
from collections.abc import Collection, Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from functools import reduce
from typing import Any, Final, NamedTuple

import pyarrow as pa
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, UsageError, near_names
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.algorithm.rules import CONFIGURED
from clwl_spark.mq.algorithm.transmit import (
    TransmissionQueues,
    current_xmitq,
    xmitq_after_next_start,
)
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import ObjectType, PlanKind, QueueType, Via
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import MAX_HOPS, Hop, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE, PutPlan
from clwl_spark.routing.paths.visits import walk_hops
from clwl_spark.routing.planning.facts import sender_attributes, transmission_queues
from clwl_spark.routing.planning.names import NAME, visible_queues
from clwl_spark.routing.planning.plans import Planner, Plans, RuleSet, plan_id
from clwl_spark.rows import Row, pick
from clwl_spark.snapshots.catalog import select_snapshot
from clwl_spark.snapshots.snapshot import read_checked_topology
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import (
    CHANNELS_SEEN_BY,
    CLUSTERS,
    DEFAULT_OBSERVER,
    QUEUES_SEEN_BY,
    TOPOLOGY_DEFAULTS,
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    check_qmgr,
    defined_qmgr_names,
    defined_qmgrs,
    describe_viewers,
    with_first_opens,
)
from clwl_spark.spark.frames import MAX_LIMIT, collect_dicts, frame_from_rows
from clwl_spark.spark.materialize import checkpoint, materializer_for
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema

_PLANNED_AS: Final = "planned_as"
KIND: Final = "kind_of_queue"
STAND_IN: Final = "~"
_LAYOUT: Final = "layout"
_LAYOUT_SCHEMA: Final = pa.schema([(column, pa.string()) for column in (*VIEW_KEY, _LAYOUT)])


@dataclass(frozen=True, slots=True)
class PlanningScope:
    """The puts to plan, and how stand-ins map to real queues and queue managers.

    Attributes:
        topology: the snapshot, with stand-ins.
        planned_as: (snapshot_id, viewer, planned_as): each queue manager's stand-in, or its own
            name if it has its own view.
        facts: the queue managers' rows of `sender_attributes`.
        requests: (plan_id, *REQUEST), distinct.
        kinds: (kind, queue).
        exceptions: (viewer, queue), distinct: queues that it defines or has in its own view.
    """

    topology: TopologyFrames
    planned_as: DataFrame
    facts: DataFrame
    requests: DataFrame
    kinds: DataFrame
    exceptions: DataFrame


def planning_scope(view_keys: DataFrame, topology: TopologyFrames) -> PlanningScope:
    """Build a reduced list of puts that represents those from every queue manager to every queue.

    Queues that route alike share one placeholder name, and so do queue managers, so that their
    routes are computed only once. `view_keys` has the queue managers, as (snapshot_id, viewer).
    """
    facts = checkpoint(sender_attributes(view_keys, topology))
    planned_as = checkpoint(_with_qmgr_stand_ins(describe_viewers(view_keys, topology), facts))
    # Add a stand-in for each kind of cluster queue in the full repositories' view, and stand-in
    # channels for the equivalent queue managers.
    is_qmgr_alias = (F.col(c.QTYPE) == QueueType.QREMOTE.value) & (F.col(c.RNAME) == "")
    shared = topology.queues.where(
        (F.col(c.OBSERVER) == DEFAULT_OBSERVER) & (F.col(c.CLUSTER) != "") & ~is_qmgr_alias
    )
    kinds = checkpoint(_queue_kinds(shared))
    first_of_kind = shared.join(kinds.groupBy(KIND).agg(F.min(c.QUEUE).alias(c.QUEUE)), c.QUEUE)
    stand_ins = first_of_kind.withColumn(c.QUEUE, F.col(KIND)).select(*shared.columns)
    topology_with_stand_ins = replace(
        topology,
        queues=checkpoint(topology.queues.unionByName(stand_ins)),
        cluster_channels=checkpoint(_with_stand_in_channels(planned_as, topology)),
    )
    exceptions = checkpoint(_exception_queues(view_keys, topology.queues))
    # A QLOCAL that is in no cluster needs no channel.
    is_local = (F.col(c.QTYPE) == QueueType.QLOCAL.value) & (F.col(c.CLUSTER) == "")
    by_name = exceptions.where(~is_local).select(*VIEW_KEY, F.col(c.QUEUE).alias(NAME)).distinct()
    requests = _puts_to_kinds(planned_as, topology_with_stand_ins).union(by_name)
    return PlanningScope(
        topology_with_stand_ins,
        checkpoint(planned_as.select(*VIEW_KEY, _PLANNED_AS)),
        facts,
        checkpoint(_as_requests(requests)),
        kinds,
        checkpoint(exceptions.select(VIEWER, c.QUEUE).distinct()),
    )


def is_stand_in(name: str) -> Column:
    """Return a Spark filter for the placeholder names of groups of like queues or qmgrs."""
    return F.col(name).startswith(STAND_IN)


def _with_qmgr_stand_ins(observers: DataFrame, facts: DataFrame) -> DataFrame:
    """Add a column `planned_as`, a placeholder name shared by queue managers that route alike.

    They route alike if they have the same clusters and transmission queues. A queue manager that
    has its own DISPLAY output of the cluster keeps its name.

    `observers` has each queue manager's clusters and whose view it uses. `facts` has its
    transmission queue settings.
    """
    layouts = facts.mapInArrow(_layout_batches, from_arrow_schema(_LAYOUT_SCHEMA))
    has_default_view = (F.col(QUEUES_SEEN_BY) == DEFAULT_OBSERVER) & (
        F.col(CHANNELS_SEEN_BY) == DEFAULT_OBSERVER
    )
    clusters = F.concat_ws(" ", F.array_sort(CLUSTERS))
    stand_in = _stand_in_name(F.concat_ws("|", clusters, _LAYOUT))
    return observers.join(layouts, list(VIEW_KEY)).withColumn(
        _PLANNED_AS, F.when(has_default_view, stand_in).otherwise(F.col(VIEWER))
    )


def _stand_in_name(text: Column) -> Column:
    """Hash what equivalent queues or queue managers have in common into a name for their group."""
    return F.concat(F.lit(STAND_IN), F.xxhash64(text).cast("string"))


def _layout_batches(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    for batch in batches:
        rows = [
            {
                **pick(row, VIEW_KEY),
                _LAYOUT: _xmitq_layout(transmission_queues(row)),
            }
            for row in batch.to_pylist()
        ]
        yield pa.RecordBatch.from_pylist(rows, schema=_LAYOUT_SCHEMA)


def _xmitq_layout(queues: TransmissionQueues) -> str:
    """Serialize what determines transmission queues: DEFCLXQ, CLCHNAMEs and pending switches."""
    # A switch is pending if a channel's current queue is not the one that it gets at its next
    # start.
    pending = sorted(
        (channel, remote_qmgr, xmitq)
        for (channel, remote_qmgr), xmitq in queues.current.items()
        if xmitq != xmitq_after_next_start(channel, queues)
    )
    layout: list[Any] = [queues.defclxq, sorted(queues.definitions), pending]
    return json.dumps(layout)


def _queue_kinds(shared: DataFrame) -> DataFrame:
    """Group cluster queues with the same hosts, clusters, PUT, rank and priority: (kind, queue)."""
    row = F.concat_ws("|", c.QMGR, c.CLUSTER, c.PUT_ENABLED, c.CLWLRANK, c.CLWLPRTY)
    rows = F.array_sort(F.collect_list(row))
    grouped = shared.groupBy(c.QUEUE).agg(F.concat_ws(" ", rows).alias("rows"))
    return grouped.select(_stand_in_name(F.col("rows")).alias(KIND), c.QUEUE)


def _with_stand_in_channels(planned_as: DataFrame, topology: TopologyFrames) -> DataFrame:
    """Return the CLUSRCVRs, plus placeholders for each group of queue managers that route alike.

    A stand-in needs a CLUSRCVR in each of its clusters, because that makes it a member.
    """
    table = topology.cluster_channels
    members = planned_as.where(is_stand_in(_PLANNED_AS)).select(
        c.SNAPSHOT_ID, _PLANNED_AS, F.explode(CLUSTERS).alias(c.CLUSTER)
    )
    identity = {
        c.OBSERVER: F.lit(DEFAULT_OBSERVER),
        c.QMGR: F.col(_PLANNED_AS),
        c.CHANNEL: F.col(_PLANNED_AS),
        c.SNAPSHOT_ID: F.col(c.SNAPSHOT_ID),
        c.CLUSTER: F.col(c.CLUSTER),
    }
    nulls = {field.name: F.lit(None).cast(field.dataType) for field in table.schema}
    columns = [(nulls | identity)[column].alias(column) for column in table.columns]
    rows = members.distinct().select(*columns).fillna(TOPOLOGY_DEFAULTS["cluster_channels"])
    return table.unionByName(rows)


def _exception_queues(view_keys: DataFrame, queues: DataFrame) -> DataFrame:
    """Return the queues whose routes must be computed individually for each queue manager.

    These are the queues that it defines or has in its own DISPLAY output. A row with
    DEFAULT_OBSERVER is a definition, and counts for its owner. Any other counts for its observer.
    """
    is_owner = F.col(c.QMGR) == F.col(VIEWER)
    is_observer = F.col(c.OBSERVER) == F.col(VIEWER)
    default_view = queues.where(F.col(c.OBSERVER) == DEFAULT_OBSERVER).withColumn(
        VIEWER, F.col(c.QMGR)
    )
    own_views = queues.where(F.col(c.OBSERVER) != DEFAULT_OBSERVER).withColumn(
        VIEWER, F.col(c.OBSERVER)
    )
    rows = default_view.unionByName(own_views).where(is_owner | is_observer)
    selected = rows.join(view_keys, list(VIEW_KEY), "left_semi")
    return selected.select(*VIEW_KEY, c.QUEUE, c.QTYPE, c.CLUSTER)


def _puts_to_kinds(planned_as: DataFrame, topology: TopologyFrames) -> DataFrame:
    """List a put from each sender to each visible group of cluster queues that route alike.

    The columns are snapshot_id, `viewer` (the sender) and `name` (the group's placeholder queue).
    `planned_as` has the senders with their stand-ins.
    """
    view_keys = planned_as.select(c.SNAPSHOT_ID, F.col(_PLANNED_AS).alias(VIEWER)).distinct()
    observers = with_first_opens(describe_viewers(view_keys, topology), topology)
    kinds = replace(topology, queues=topology.queues.where(is_stand_in(c.QUEUE)))
    return visible_queues(observers, kinds).select(*VIEW_KEY, NAME)


def _as_requests(rows: DataFrame) -> DataFrame:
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


UNIT: Final = "unit"
NEXT_XMITQ: Final = "next_xmitq"
_ROUTE: Final = (c.XMITQ, c.CHANNEL, c.DEST_QMGR)
_CHANNELS: Final = "channels"
_SCHEMA: Final = pa.schema(
    [(column, pa.string()) for column in (_PLANNED_AS, c.CHANNEL, c.DEST_QMGR, c.XMITQ, NEXT_XMITQ)]
)


@dataclass(frozen=True, slots=True)
class PossibleRoutes:
    """The routes that the configuration allows for all requests of a scope.

    `routes` has distinct (planned_as, unit, xmitq, channel, dest_qmgr, next_xmitq). `unit` is a
    kind of queue, or a queue planned by name. `next_xmitq` applies after the channel's next start.
    `channel` is blank if a definition names the transmission queue.
    """

    scope: PlanningScope
    routes: DataFrame


def find_possible_routes(scope: PlanningScope, rules: RuleSet) -> PossibleRoutes:
    """Return the channels and xmitqs that each put can use, whatever the channel status or exit."""
    materialize = materializer_for(scope.requests.count())
    planner = Planner(scope.topology, replace(rules, exit_function=None), materialize)
    planned = planner.plan(scope.requests, (ObjectType.QUEUE.value,))
    return PossibleRoutes(scope, checkpoint(_routes_of_plans(planned, scope)))


def _routes_of_plans(planned: Plans, scope: PlanningScope) -> DataFrame:
    """Return each put's possible remote routes, with the xmitq now and after a channel restart."""
    sender = F.col(c.QMGR).alias(_PLANNED_AS)
    unit = F.col(c.OBJECT_NAME).alias(UNIT)
    put_of_plan = planned.plans.select(c.PLAN_ID, sender, unit)
    # CONFIGURED has the rules that eliminate a candidate whatever the channel status.
    rule = F.col(c.ELIMINATED_BY)
    rows = planned.candidates.where((rule.isNull() | ~rule.isin(*CONFIGURED)) & ~F.col(c.IS_LOCAL))
    possible = checkpoint(
        rows.join(put_of_plan, c.PLAN_ID)
        .select(_PLANNED_AS, UNIT, c.DEST_QMGR, c.CHANNEL)
        .distinct()
    )
    # A put whose transmission queue a definition names has no candidates and no cluster channel.
    by_definition = planned.plans.where(
        (F.col(c.KIND) == PlanKind.XMITQ.value) & (F.col(c.REASON) == 0)
    ).select(
        sender,
        unit,
        c.XMITQ,
        F.lit("").alias(c.CHANNEL),
        F.col(c.RESOLVED_QMGR).alias(c.DEST_QMGR),
        F.col(c.XMITQ).alias(NEXT_XMITQ),
    )
    channels = possible.select(_PLANNED_AS, c.CHANNEL, c.DEST_QMGR).distinct()
    queues = _with_xmitqs(channels, scope)
    by_channel = possible.join(queues, [_PLANNED_AS, c.CHANNEL, c.DEST_QMGR])
    columns = (_PLANNED_AS, UNIT, *_ROUTE, NEXT_XMITQ)
    return by_channel.select(*columns).unionByName(by_definition.select(*columns)).distinct()


def _with_xmitqs(channels: DataFrame, scope: PlanningScope) -> DataFrame:
    """Add each sender channel's transmission queue, now and after the channel's next start.

    `channels` has distinct (planned_as, channel, dest_qmgr). `planned_as` names a queue manager, or
    a group of them with the same transmission queues, which any member can represent.
    """
    # A group takes the settings of its first member, and a real name takes its own.
    representatives = scope.planned_as.groupBy(_PLANNED_AS).agg(F.min(VIEWER).alias(VIEWER))
    themselves = scope.planned_as.select(F.col(VIEWER).alias(_PLANNED_AS), VIEWER)
    facts = scope.facts.join(representatives.union(themselves).distinct(), VIEWER)
    by_sender = channels.groupBy(_PLANNED_AS).agg(
        F.collect_list(F.struct(c.CHANNEL, c.DEST_QMGR)).alias(_CHANNELS)
    )
    return facts.join(by_sender, _PLANNED_AS).mapInArrow(_xmitq_batches, from_arrow_schema(_SCHEMA))


def _xmitq_batches(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    for batch in batches:
        rows = []
        for facts in batch.to_pylist():
            queues = transmission_queues(facts)
            for channel in facts[_CHANNELS]:
                xmitqs = {
                    c.XMITQ: current_xmitq(channel[c.CHANNEL], channel[c.DEST_QMGR], queues),
                    NEXT_XMITQ: xmitq_after_next_start(channel[c.CHANNEL], queues),
                }
                rows.append({_PLANNED_AS: facts[_PLANNED_AS], **channel, **xmitqs})
        yield pa.RecordBatch.from_pylist(rows, schema=_SCHEMA)


QUEUES: Final = "queues"
BESIDE: Final = "beside"
NAMES: Final = "names"
ON_CHANNEL: Final = "on_channel"
ON_XMITQ: Final = "on_xmitq"
CHANNELS: Final = "channels"
XMITQS: Final = "xmitqs"
_MAX_NAMES: Final = 5
"""The number of queue names to list; all queues are counted."""

_OTHER: Final = "other"
_SAME_CHANNEL: Final = "same_channel"


def count_queues_by_route(possible: PossibleRoutes) -> DataFrame:
    """Count the queues whose messages can use each channel and transmission queue.

    Grain: one row per (viewer, route), with `next_xmitq`, `queues` (those that can use the route)
    and `beside` (others on the same transmission queue).
    """
    by_route = _count_queues(possible, (*_ROUTE, NEXT_XMITQ))
    by_xmitq = _count_queues(possible, (c.XMITQ,)).withColumnRenamed(QUEUES, BESIDE)
    joined = by_route.join(by_xmitq, [VIEWER, c.XMITQ])
    return joined.withColumn(BESIDE, F.col(BESIDE) - F.col(QUEUES))


def _count_queues(possible: PossibleRoutes, key: Sequence[str]) -> DataFrame:
    """Count the queues that each qmgr can send to, by `key` columns such as the channel."""
    routes = possible.routes.select(_PLANNED_AS, UNIT, *key).distinct()
    sizes = possible.scope.kinds.groupBy(F.col(KIND).alias(UNIT)).agg(
        F.count(F.lit(1)).alias(QUEUES)
    )
    planned_as = possible.scope.planned_as.select(VIEWER, _PLANNED_AS)
    of_kinds = routes.join(sizes, UNIT).groupBy(_PLANNED_AS, *key).agg(F.sum(QUEUES).alias(QUEUES))
    # Count all queues of each kind, subtract the sender's exceptions from their kinds, and then add
    # each exception on its own routes.
    kinds = possible.scope.kinds.withColumnRenamed(KIND, UNIT)
    exceptions = possible.scope.exceptions.join(kinds, c.QUEUE).groupBy(VIEWER, UNIT)
    corrections = exceptions.agg((-F.count(F.lit(1))).alias(QUEUES))
    parts = (
        planned_as.join(of_kinds, _PLANNED_AS),
        planned_as.join(corrections, VIEWER).join(routes, [_PLANNED_AS, UNIT]),
        _exception_routes(routes).withColumn(QUEUES, F.lit(1)),
    )
    rows = reduce(DataFrame.union, (part.select(VIEWER, *key, QUEUES) for part in parts))
    counted = rows.groupBy(VIEWER, *key).agg(F.sum(QUEUES).alias(QUEUES))
    return counted.where(F.col(QUEUES) > 0)


def _exception_routes(routes: DataFrame) -> DataFrame:
    """Keep the routes to individual queues, dropping those to placeholders for groups of queues.

    The sending queue manager is added as `viewer`.
    """
    return routes.where(~is_stand_in(UNIT)).withColumn(VIEWER, F.col(_PLANNED_AS))


def _with_queue_names(possible: PossibleRoutes, selected: DataFrame) -> DataFrame:
    """Add to each selected route the first few names of the queues whose messages can use it.

    `selected` has rows of (viewer, xmitq, channel, dest_qmgr).
    """
    planned_as = selected.select(VIEWER, *_ROUTE).join(
        possible.scope.planned_as.select(VIEWER, _PLANNED_AS), VIEWER
    )
    units = planned_as.join(possible.routes.where(is_stand_in(UNIT)), [_PLANNED_AS, *_ROUTE])
    exceptions = _exception_routes(possible.routes).join(
        selected.select(VIEWER, *_ROUTE), [VIEWER, *_ROUTE]
    )
    # A route to a kind stands for each of its queues, except those that the sender plans by name.
    kinds = possible.scope.kinds.withColumnRenamed(KIND, UNIT)
    of_kinds = units.join(kinds, UNIT).select(VIEWER, *_ROUTE, c.QUEUE)
    of_kinds = of_kinds.join(possible.scope.exceptions, [VIEWER, c.QUEUE], "left_anti")
    queues = of_kinds.unionByName(exceptions.select(VIEWER, *_ROUTE, F.col(UNIT).alias(c.QUEUE)))
    names = queues.groupBy(VIEWER, *_ROUTE).agg(_first_names(F.col(c.QUEUE)).alias(NAMES))
    return selected.join(names, [VIEWER, *_ROUTE])


def _first_names(name: Column) -> Column:
    return F.slice(F.array_sort(F.collect_set(name)), 1, _MAX_NAMES)


def _queue_neighbours(
    possible: PossibleRoutes, by_route: DataFrame, names: Sequence[str], limit: int
) -> DataFrame:
    """List the other queues that share a channel or transmission queue with each queue.

    `possible` covers one queue manager. Up to `limit` queues are selected, from `names` if given,
    starting with those on the busiest routes.

    Grain: one row per queue, with its `channels` (`NAME to QM`) and `xmitqs`, and the number and
    first names of the others `on_channel` and only `on_xmitq`.
    """
    kinds = possible.scope.kinds.select(F.col(KIND).alias(UNIT), c.QUEUE)
    of_kinds = kinds.join(possible.scope.exceptions, c.QUEUE, "left_anti")
    exceptions = possible.routes.where(~is_stand_in(UNIT)).select(UNIT, F.col(UNIT).alias(c.QUEUE))
    members = checkpoint(of_kinds.unionByName(exceptions).distinct())

    # `routes` has a row for each queue and route. In `by_route`, QUEUES counts a route's queues, so
    # `ranked` gives each queue the count of its busiest route.
    routes = checkpoint(
        members.join(possible.routes, UNIT).select(UNIT, c.QUEUE, *_ROUTE).distinct()
    )
    busiest = routes.join(by_route.select(*_ROUTE, QUEUES), list(_ROUTE))
    ranked = busiest.groupBy(c.QUEUE, UNIT).agg(F.max(QUEUES).alias(QUEUES))
    if names:
        ranked = ranked.where(F.col(c.QUEUE).isin(*names))
    selected = checkpoint(ranked.orderBy(F.desc(QUEUES), c.QUEUE).limit(limit))
    selected_routes = routes.join(selected.select(c.QUEUE), c.QUEUE)
    channel = F.when(F.col(c.CHANNEL) != "", F.concat_ws(" to ", c.CHANNEL, c.DEST_QMGR))
    by_queue = selected_routes.groupBy(c.QUEUE).agg(
        F.array_sort(F.collect_set(channel)).alias(CHANNELS),
        F.array_sort(F.collect_set(c.XMITQ)).alias(XMITQS),
    )
    counted = by_queue.join(_count_neighbours(selected_routes, routes), c.QUEUE, "left").fillna(0)
    no_names = F.array().cast("array<string>")
    name_lists = {
        column: F.coalesce(column, no_names)
        for column in (f"{ON_CHANNEL}_{NAMES}", f"{ON_XMITQ}_{NAMES}")
    }
    return counted.withColumns(name_lists).join(selected.select(c.QUEUE, QUEUES), c.QUEUE)


def _count_neighbours(selected_routes: DataFrame, routes: DataFrame) -> DataFrame:
    """Count and name the other queues on each selected queue's channels and transmission queues.

    Both arguments have a row per queue and route, and `routes` covers all queues. The result has a
    row per selected queue that has neighbours. Each neighbour counts once: as ON_CHANNEL if the two
    share a channel, and otherwise as ON_XMITQ.
    """
    on_xmitq = selected_routes.select(c.QUEUE, c.XMITQ).distinct()
    # A transmission queue that definitions name has one channel, whatever the destination.
    destination = (
        F.when(F.col(c.CHANNEL) != "", F.col(c.DEST_QMGR)).otherwise("").alias(c.DEST_QMGR)
    )
    others = routes.select(F.col(c.QUEUE).alias(_OTHER), c.XMITQ, c.CHANNEL, destination)
    own_channels = selected_routes.select(
        c.QUEUE, c.XMITQ, c.CHANNEL, destination, F.lit(1).alias(_SAME_CHANNEL)
    )
    pairs = (
        on_xmitq.join(others, c.XMITQ)
        .where(F.col(_OTHER) != F.col(c.QUEUE))
        .join(own_channels, [c.QUEUE, *_ROUTE], "left")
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


class Transport(NamedTuple):
    """A queue manager's transmission queue, and the channel that takes messages from it.

    Attributes:
        xmitq: the channel's queue now, or after its next start.
        channel: None if a definition names the transmission queue.
        is_lasting: the channel uses this queue after its next start.
    """

    qmgr: str
    xmitq: str
    channel: str | None
    dest_qmgr: str
    is_lasting: bool = True


def possible_legs(
    starts: Sequence[Put], network: Network, rule_set: RuleSet
) -> dict[Put, frozenset[Transport]]:
    """Return the channels and transmission queues that each put's messages can use, on all hops.

    `starts` are the applications' puts. A standby is a route that is used only if others are down.
    """
    paths = _paths_with_standbys(network, rule_set)
    paths.explore(starts)
    hops = {put: flow_hop.hop for put, flow_hop in paths.flow_hops.items()}

    rows = sorted({(network.snapshot_id, put.qmgr) for put in hops})
    view_keys = frame_from_rows(
        network.snapshot.spark, rows, f"{c.SNAPSHOT_ID} string, {VIEWER} string"
    )
    facts = sender_attributes(view_keys, network.topology).collect()
    queues = {row[VIEWER]: transmission_queues(row.asDict(recursive=True)) for row in facts}

    def legs_from(start: Put) -> frozenset[Transport]:
        reached, _ = walk_hops(start, lambda put: hops[put].onward, MAX_HOPS)
        return frozenset(leg for put in reached for leg in _hop_legs(hops[put], queues[put.qmgr]))

    return {start: legs_from(start) for start in starts}


def _paths_with_standbys(network: Network, rule_set: RuleSet) -> Paths:
    """Return a route predictor (`Paths`) that also follows the routes that are only standbys.

    A standby is used only if other routes are down. A workload exit is not called.
    """
    usual_paths = Paths(network, replace(rule_set, exit_function=None))

    def with_standbys(requests: Collection[Request]) -> dict[Request, PutPlan]:
        return {
            request: replace(plan, routes=_routes_with_standbys(plan))
            for request, plan in usual_paths.plans_of(requests).items()
        }

    return Paths(network, usual_paths.rule_set, with_standbys)


def _routes_with_standbys(plan: PutPlan) -> list[Row]:
    """Return a put's routes, with equal shares, including those used only if others are down."""
    # CONFIGURED has the rules that eliminate a candidate whatever the channel status.
    rows = [
        candidate for candidate in plan.candidates if candidate[c.ELIMINATED_BY] not in CONFIGURED
    ]
    return [
        {
            **candidate,
            c.CLUSTER: candidate[c.CHANNEL_CLUSTER],
            c.XMITQ: "",
            EXPECTED_SHARE: 1 / len(rows),
        }
        for candidate in rows
    ]


def _hop_legs(hop: Hop, queues: TransmissionQueues) -> Iterator[Transport]:
    """Yield each (xmitq, channel) by which a put can leave a qmgr, now and after a restart."""
    qmgr = hop.place.qmgr
    plan = hop.plan
    # A definition names the transmission queue, so no cluster channel is involved.
    if plan[c.REASON] == 0 and plan[c.KIND] == PlanKind.XMITQ:
        dest_qmgr = next((put.qmgr for put, _ in hop.onward), plan[c.RESOLVED_QMGR])
        yield Transport(qmgr, plan[c.XMITQ], None, dest_qmgr)
    for route in hop.routes:
        if route[c.IS_LOCAL]:
            continue
        channel = route[c.CHANNEL]
        dest_qmgr = route[c.DEST_QMGR]
        next_xmitq = xmitq_after_next_start(channel, queues)
        for xmitq in (current_xmitq(channel, dest_qmgr, queues), next_xmitq):
            yield Transport(qmgr, xmitq, channel, dest_qmgr, is_lasting=xmitq == next_xmitq)


class UnknownQueueError(InputError):
    """The queue manager sends no messages for this queue to another queue manager."""


@dataclass(frozen=True, slots=True)
class SeparationQuestion:
    """The options of `clwl separation`.

    Attributes:
        snapshot_id: None = the last valid one.
        qmgr: only this queue manager, with a list of its queues; blank = all, without that list.
        objects: only these queues; empty = those with the most neighbours.
        limit: the maximum number of rows in each list.
    """

    snapshot_id: str | None = None
    qmgr: str = ""
    objects: Sequence[str] = ()
    limit: int = 15


@dataclass(frozen=True, slots=True)
class Separation:
    """The queues that share channels and transmission queues.

    Attributes:
        qmgr: blank = all queue managers.
        lines_total: the number of lines before the limit was applied.
        lines: (qmgr, xmitq, next_xmitq, channel, dest_qmgr, queues, beside, names), busiest first.
            `queues` can use the channel; `beside` counts the others on its transmission queue.
        queues: (queue, channels, xmitqs, on_channel, on_channel_names, on_xmitq, on_xmitq_names)
            for one queue manager: the other queues that share a channel with each queue, and those
            that share only a transmission queue.
    """

    snapshot_id: str
    qmgr: str
    lines_total: int
    lines: Sequence[Row]
    queues: Sequence[Row]

    def to_json(self) -> Row:
        return asdict(self)


def read_separation(
    lake: TableSource, question: SeparationQuestion, rule_set: RuleSet
) -> Separation:
    """Find the queues that share channels and transmission queues in one of a lake's snapshots.

    Raises UnknownQueueError if no messages for a requested queue leave the queue manager.
    """
    if question.objects and not question.qmgr:
        raise UsageError("--object requires a queue manager: specify one with --qmgr")
    snapshot_id = select_snapshot(lake, question.snapshot_id)
    topology = read_checked_topology(lake, [snapshot_id], checkpoint)
    if question.qmgr:
        check_qmgr(question.qmgr, defined_qmgr_names(topology), snapshot_id)
    return analyse_separation(topology, snapshot_id, question, rule_set)


def analyse_separation(
    topology: TopologyFrames, snapshot_id: str, question: SeparationQuestion, rules: RuleSet
) -> Separation:
    qmgrs = defined_qmgrs(topology).withColumnRenamed(c.QMGR, VIEWER)
    view_keys = checkpoint(qmgrs.where(F.col(VIEWER) == question.qmgr) if question.qmgr else qmgrs)
    possible = find_possible_routes(planning_scope(view_keys, topology), rules)
    by_route = checkpoint(count_queues_by_route(possible))
    limit = min(question.limit, MAX_LIMIT)
    busiest = by_route.orderBy(F.desc(QUEUES), F.desc(BESIDE), VIEWER, *_ROUTE).limit(limit)
    listed = _with_queue_names(possible, checkpoint(busiest)).withColumnRenamed(VIEWER, c.QMGR)
    queues = _collect_neighbours(possible, by_route, question) if question.qmgr else []
    total = by_route.count()
    lines = collect_dicts(listed)
    lines.sort(
        key=lambda row: (-row[QUEUES], -row[BESIDE], row[c.QMGR], *(row[name] for name in _ROUTE))
    )
    return Separation(snapshot_id, question.qmgr, total, lines, queues)


def _collect_neighbours(
    possible: PossibleRoutes, by_route: DataFrame, question: SeparationQuestion
) -> list[Row]:
    """Collect, for each queue, the others that share its channels or transmission queues.

    Raises UnknownQueueError if a requested queue has no remote route.
    """
    rows = collect_dicts(
        _queue_neighbours(possible, by_route, question.objects, min(question.limit, MAX_LIMIT))
    )
    # The sort key also removes the `queues` column, which is needed only for this order.
    rows.sort(key=lambda row: (-row.pop(QUEUES), row[c.QUEUE]))
    listed = {row[c.QUEUE] for row in rows}
    missing = other_than(question.objects, *listed)
    # If the limit cut the list, a missing queue may simply not have fitted.
    if missing and len(rows) < question.limit:
        existing = sorted(row[c.QUEUE] for row in possible.scope.kinds.select(c.QUEUE).collect())
        raise UnknownQueueError(
            f"no messages for queue '{missing[0]}' are sent from {question.qmgr} to another queue "
            "manager: specify a queue in one of its clusters "
            f"({near_names(missing[0], existing) or 'there are none'})"
        )
    return rows
