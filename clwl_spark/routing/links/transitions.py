"""Compile a batch's distinct puts into the transition table that `mq.algorithm.walk` follows.

The table has every route that the batch's messages can take, so its size depends on the estate and
not on the number of messages. `leg_graph` finds its nodes and legs, and this module numbers them.

Source: SEMANTICS 6 and 11.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.algorithm.walk import PAIR, Cases
from clwl_spark.mq.vocabulary import End, ObjectType
from clwl_spark.routing.arrow_rows import as_tuples, factorize_rows, numbered
from clwl_spark.routing.links.channel_handles import (
    ChannelUse,
    HandleTable,
    Instance,
    Place,
    last_stops,
)
from clwl_spark.routing.links.hops import UNKNOWN_ROUTE, HopReader, OpenPaths
from clwl_spark.routing.links.leg_cases import Possibilities
from clwl_spark.routing.links.leg_graph import GraphLeg, LegGraph, Node, with_dest_object
from clwl_spark.routing.links.legs import SETTLED
from clwl_spark.routing.links.starts import OPTIONS, POSITION, StartMap, valid_from_times
from clwl_spark.routing.planning.name_classes import NameClasses
from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.routing.plans.classes import LONGEST, SHORTEST, DistinctPuts, requests_in
from clwl_spark.routing.plans.plan_cache import InMemoryPlans, UnstoredPlans
from clwl_spark.routing.plans.plan_maker import index_requests
from clwl_spark.routing.results.answers import dictionary_encode
from clwl_spark.routing.state import parse_state
from clwl_spark.routing.stored_bindings import BINDINGS, ROUTE, Route, StoredBindings
from clwl_spark.routing.transport.blocks import NAMES
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotRef, snapshot_names
from clwl_spark.tables import HOPS
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import ENDING_ID, ENDS

BOUND_ROUTES: Final = pa.schema([(c.QMGR, pa.string()), *map(BINDINGS.field, (*NAMES, *ROUTE))])
"""The distinct routes of stored bindings. A blank object name stands for the name of each put."""


@dataclass(frozen=True, slots=True)
class Transitions:
    """What the task that walks needs of a transition table. See `mq.algorithm.walk` for the arrays.

    Attributes:
        qmgrs: the queue managers that messages can pass.
        plan_id: (nodes,) the plan that applies in the node's own snapshot.
        rows: (nodes,) the most hops that a message can have from here on.
        reason: (legs,) the MQRC of the put.
        ending: (legs,) its `ending_id`; 0 if it has none.
        is_cut_off: (legs,) the hop limit ends the path.
        binding_nodes: for a first node, the later ones where its messages can be bound.
        bound_routes: by bound leg. The destination object is blank if it is the put's own name.
    """

    qmgrs: Sequence[str]
    plan_id: NDArray[np.int64]
    snapshot: NDArray[np.int32]
    place: NDArray[np.int32]
    takes_turn: NDArray[np.bool_]
    first_leg: NDArray[np.int32]
    first_bound: NDArray[np.int32]
    has_handle: NDArray[np.bool_]
    to: NDArray[np.int32]
    rows: NDArray[np.int64]
    reason: NDArray[np.int32]
    ending: NDArray[np.int64]
    is_cut_off: NDArray[np.bool_]
    binding_nodes: Mapping[int, Sequence[int]]
    bound_routes: Mapping[int, Route]
    cases: Cases
    handles: HandleTable


@dataclass(frozen=True, slots=True)
class WalkPlan:
    """Everything that the driver prepares for a walk.

    Attributes:
        starts: for the tasks that pack messages.
        legs: for the tasks that build rows: each leg's hop, request, answer and LEG_RESULT.
        endings: the rows of `hop_endings` that the legs refer to, whether or not any is taken.
        requests: the puts whose facts the walk needs.
        plans: those of the legs, if a lake is to store them.
    """

    starts: StartMap
    transitions: Transitions
    legs: pa.Table
    endings: Sequence[Row]
    requests: Mapping[int, Request]
    plans: UnstoredPlans | None = None


def bound_routes(states: Iterable[tuple[str, bytes]]) -> pa.Table:
    """Return the BOUND_ROUTES of some (queue manager, serialized state)."""
    tables = [BOUND_ROUTES.empty_table()]
    for qmgr, state in states:
        bindings = StoredBindings.of(parse_state(state, qmgr).bindings)
        tables += (_distinct_routes(qmgr, part.rows()) for part in bindings.parts)
    return pa.concat_tables(tables).group_by(BOUND_ROUTES.names).aggregate([])


def _distinct_routes(qmgr: str, bindings: pa.Table) -> pa.Table:
    _, rows = factorize_rows(bindings.select([*NAMES, *ROUTE]))
    columns = {c.QMGR: pa.repeat(qmgr, len(rows))}
    columns |= zip(rows.column_names, rows.columns, strict=True)

    # Each reply can have its own queue, but they all take the same few channels.
    keeps_name = pc.equal(rows[c.OBJECT_NAME], rows[c.DEST_OBJECT])
    is_reply = pc.and_(keeps_name, pc.not_equal(rows[c.OBJECT_QMGR], ""))
    for name in (c.OBJECT_NAME, c.DEST_OBJECT):
        columns[name] = pc.if_else(is_reply, "", rows[name])
    return pa.table(columns).group_by(list(columns)).aggregate([])


def plan_walk(  # noqa: PLR0913
    puts: DistinctPuts,
    plans: InMemoryPlans,
    refs: Sequence[SnapshotRef],
    paths_of: OpenPaths,
    hops: int,
    bound: pa.Table,
    *,
    ahead: Possibilities | None = None,
) -> WalkPlan:
    """Plan every hop that some messages can take.

    Args:
        puts: their starts, from `routing.links.starts`.
        plans: receives the missing plans, under a rule set with `is_onward`.
        hops: the hop limit.
        bound: the `bound_routes` of the states that the walk starts from.
        ahead: what the messages can be like, if they were not read.
    """
    reader = HopReader(plans.tables, paths_of)
    limits = ahead.limits if ahead else []
    if pc.max(puts.rows[LONGEST]).as_py():
        snapshot_ids = puts.rows[c.SNAPSHOT_ID].unique().to_pylist()
        limits = sorted({max(limit, 0) for limit in reader.length_limits(snapshot_ids)})

    graph = LegGraph(plans, refs, reader, hops, ahead)
    for place, route in _stored_routes(bound, puts, is_ahead=ahead is not None):
        graph.bindable_routes[place].add(route)
    plan_id_of = cache(spark_hash)
    rows = []
    for node in _first_nodes(puts.rows, refs, limits):
        exceeded = bisect_left(limits, node.length)
        index = graph.add(node)
        rows.append((plan_id_of(node.request), node.position, node.options, exceeded, index))
    start_rows = np.array(rows, np.int64).reshape(-1, 5)
    graph.complete()

    starts = StartMap(puts.class_map(has_hops=True), valid_from_times(refs), limits, start_rows)
    if ahead:
        starts = replace(starts, names=graph.name_numbers, planned_lengths=len(ahead.lengths))
    stops = last_stops(plans.tables, refs, {leg.use for leg in graph.legs if leg.use})
    transitions, legs = _build_table(graph, puts.classes, stops)
    requests = index_requests({node.request for node in graph.nodes})
    return WalkPlan(starts, transitions, legs, list(graph.endings.values()), requests)


def _stored_routes(
    bound: pa.Table, puts: DistinctPuts, *, is_ahead: bool
) -> Iterator[tuple[Place, Route]]:
    """Yield each of the BOUND_ROUTES with every place at which its messages may be planned."""
    if not bound.num_rows:
        return
    planned_places = set(as_tuples(puts.rows.select([c.QMGR, *NAMES])))
    places = map(Place._make, as_tuples(bound.select([c.QMGR, *NAMES])))
    for place, route in zip(places, as_tuples(bound.select(ROUTE)), strict=True):
        yield place, route
        if not puts.classes:
            continue
        queue = ObjectType.QUEUE.value
        common = puts.classes.of(
            Request("", place.qmgr, queue, place.object_name, place.object_qmgr)
        )
        yield Place(place.qmgr, common.object_name, common.object_qmgr), route
        if is_ahead and place.object_name and place not in planned_places:
            yield place._replace(object_name=puts.classes.unknown_as(place.object_name)), route


def _first_nodes(rows: pa.Table, refs: Sequence[SnapshotRef], limits: Sequence[int]) -> list[Node]:
    """List a node for each start and each class of lengths in its range, in a fixed order."""
    position_of = numbered(snapshot_names(refs))
    starts: dict[Request, set[tuple[int, int, int]]] = defaultdict(set)
    # Explanations quote the longest message that is known to be in the class.
    longest_known: dict[tuple[str, int], int] = defaultdict(int)
    details = as_tuples(rows.select([POSITION, OPTIONS, SHORTEST, LONGEST]))
    for request, row in zip(requests_in(rows), details, strict=True):
        position, options, shortest, longest = row
        if position is None:
            position = position_of[request.snapshot_id]
        for exceeded in range(bisect_left(limits, shortest), bisect_left(limits, longest) + 1):
            starts[request].add((position, options, exceeded))
        for length in (shortest, longest):
            key = request.object_name, bisect_left(limits, length)
            longest_known[key] = max(longest_known[key], length)

    nodes = []
    for request in sorted(starts, key=lambda request: request.in_order):
        for position, options, exceeded in sorted(starts[request]):
            length = 0
            if exceeded:
                length = longest_known[request.object_name, exceeded] or limits[exceeded]
            nodes.append(Node(1, position, request, options, length))
    return nodes


def _build_table(
    graph: LegGraph, classes: NameClasses | None, stops: Mapping[ChannelUse, int]
) -> tuple[Transitions, pa.Table]:
    nodes = graph.nodes
    node_count = len(nodes)
    places = numbered(dict.fromkeys(node.place for node in nodes))

    # Legs are sorted by node, with the cases of all nodes last. A node's bound legs were added
    # after its others, and the sort keeps them there.
    sort_keys = np.array(
        [leg.departure.node + (node_count if leg.case else 0) for leg in graph.legs], np.int64
    )
    order = np.argsort(sort_keys, kind="stable")
    legs = [graph.legs[index] for index in order]
    parts = graph.leg_rows or [HOPS.arrow(HOPS.names).empty_table()]
    leg_rows = pa.concat_tables(parts).take(order)
    first_leg = np.searchsorted(sort_keys[order], np.arange(node_count + 1)).astype(np.int32)
    bound_counts = [len(graph.bound_routes.get(index, ())) for index in range(node_count)]

    most_rows, binding_nodes = _look_ahead(graph)
    transitions = Transitions(
        qmgrs=sorted({node.request.qmgr for node in nodes}),
        plan_id=np.array(graph.plan_ids, np.int64),
        snapshot=np.array([node.position for node in nodes], np.int32),
        place=np.array([places[node.place] for node in nodes], np.int32),
        takes_turn=np.array([node.arrival != SETTLED for node in nodes], np.bool_),
        first_leg=first_leg,
        first_bound=first_leg[1:] - np.array(bound_counts, np.int32),
        has_handle=np.isin(np.arange(node_count), list(graph.handle_routes)),
        to=np.array([leg.to for leg in legs], np.int32),
        rows=np.array(most_rows, np.int64),
        reason=leg_rows[c.REASON].to_numpy(),
        ending=leg_rows[ENDING_ID].fill_null(0).to_numpy(),
        is_cut_off=leg_rows[ENDS].to_numpy() == End.MORE_HOPS.value,
        binding_nodes={
            index: sorted(later) for index, later in binding_nodes.items() if nodes[index].hop == 1
        },
        bound_routes=_routes_of_bound_legs(graph, legs),
        cases=_case_table(graph, legs, np.argsort(order), classes),
        handles=_handle_table(graph, legs, places, stops),
    )
    return transitions, dictionary_encode(leg_rows)


def _look_ahead(graph: LegGraph) -> tuple[list[int], dict[int, set[int]]]:
    """Return each node's most rows, and the later nodes where a key can bind its messages."""
    most_rows = [1] * len(graph.nodes)
    binding_nodes: dict[int, set[int]] = defaultdict(set)

    @cache
    def from_node_on(to: int) -> tuple[int, set[int]]:
        rows = 0
        binding: set[int] = set()
        for target in graph.targets(to):
            rows = max(rows, most_rows[target])
            binding.update(binding_nodes.get(target, ()))
            if graph.bound_routes.get(target) and target not in graph.handle_routes:
                binding.add(target)
        return rows, binding

    # Work backwards from the last hop, so that all that follows a leg is already known.
    for leg in sorted(graph.legs, key=lambda leg: -graph.nodes[leg.departure.node].hop):
        node = leg.departure.node
        later_rows, later_binding = from_node_on(leg.to)
        most_rows[node] = max(most_rows[node], 1 + leg.departure.copy + later_rows)
        if later_binding:
            binding_nodes[node] |= later_binding
    return most_rows, binding_nodes


def _routes_of_bound_legs(graph: LegGraph, legs: Sequence[GraphLeg]) -> dict[int, Route]:
    """Return `Transitions.bound_routes`. The legs of channels' handles are not among them."""
    routes = {}
    for index, leg in enumerate(legs):
        node = leg.departure.node
        route = leg.departure.route
        if not leg.departure.is_bound or route is None or leg.case or node in graph.handle_routes:
            continue
        _, dest_object, *_ = route
        if dest_object == graph.nodes[node].request.object_name and route != UNKNOWN_ROUTE:
            route = with_dest_object(route, "")
        routes[index] = route
    return routes


def _case_table(
    graph: LegGraph,
    legs: Sequence[GraphLeg],
    sorted_index: NDArray[np.int64],
    classes: NameClasses | None,
) -> Cases:
    """Build the kernel's cases. `sorted_index` has the index in `legs` of each of the graph's."""
    bases = []
    case_rows = []
    for index, leg in enumerate(legs):
        if leg.case:
            bases.append(sorted_index[leg.base])
            case_rows.append((leg.case.options, leg.case.exceeded, index))

    replacements = {
        node * PAIR + name_number: replacement
        for node, by_name in graph.nodes_by_name.items()
        for name_number, replacement in by_name.items()
    }
    pairs = sorted(replacements)
    placeholders = [classes.unknown_as(name) if classes else name for name in graph.name_numbers]
    return Cases(
        first_case=np.searchsorted(bases, np.arange(len(legs) + 1)),
        of_leg=np.array(case_rows, np.int64).reshape(-1, 3),
        named=np.array(pairs, np.int64),
        named_node=np.array([replacements[pair] for pair in pairs], np.int32),
        placeholder=np.array([graph.name_numbers.get(name, 0) for name in placeholders], np.int64),
    )


def _handle_table(
    graph: LegGraph,
    legs: Sequence[GraphLeg],
    places: Mapping[Place, int],
    stops: Mapping[ChannelUse, int],
) -> HandleTable:
    """Number the handles that channels can keep, and the routes that those can be bound to."""

    @cache
    def places_with_handle(to: int) -> list[Place]:
        return [
            graph.nodes[node].place for node in graph.targets(to) if node in graph.handle_routes
        ]

    handles: set[tuple[Instance, Place]] = set()
    routes: list[tuple[str, Route] | None] = []
    for leg in legs:
        if leg.use:
            handles.update((leg.use.instance, place) for place in places_with_handle(leg.to))
        departure = leg.departure
        if departure.route and departure.node in graph.handle_routes:
            routes.append((graph.nodes[departure.node].request.qmgr, departure.route))
        else:
            routes.append(None)
    return HandleTable.of([leg.use for leg in legs], routes, stops, handles, places)
