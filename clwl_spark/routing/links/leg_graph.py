"""Find every node and leg that a batch's messages can reach from their first puts.

The graph grows in passes. Each pass plans the new nodes' puts, gives the nodes a leg for each
route, and adds the nodes that those legs lead to. `transitions` then turns the graph into arrays.

Source: SEMANTICS 6 and 11.
"""

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import cache
from itertools import chain, groupby
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN
from clwl_spark.mq.algorithm.resolution import Request, binds_channel
from clwl_spark.mq.algorithm.walk import NO_NODE
from clwl_spark.mq.vocabulary import PlanKind
from clwl_spark.routing.arrow_rows import as_tuples, columns_of, table_from_tuples
from clwl_spark.routing.links.channel_handles import ChannelUse, Instance, Place, idle_limit
from clwl_spark.routing.links.hops import LEG_RESULT, UNKNOWN_ROUTE, HopReader, LegRow
from clwl_spark.routing.links.leg_cases import (
    Case,
    LegResults,
    Possibilities,
    binding_kind,
    find_cases,
    options_by_header,
)
from clwl_spark.routing.links.legs import SETTLED, Leg, arrival_channel
from clwl_spark.routing.links.starts import HAS_OPEN, IN_GROUP, NONPERSISTENT, PERSISTENT
from clwl_spark.routing.paths.later_hops import with_later_hops
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.planning.facts import FACTS, parse_facts
from clwl_spark.routing.planning.name_classes import OTHER_QUEUE
from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.routing.plans.bucket_plans import (
    BY_GROUP,
    BY_OPEN,
    ROUTE_SCHEMA,
    BucketPlans,
    read_facts,
)
from clwl_spark.routing.plans.plan_cache import InMemoryPlans
from clwl_spark.routing.plans.plan_maker import index_requests
from clwl_spark.routing.results.answers import AnswerCodes, decode_dictionaries
from clwl_spark.routing.stored_bindings import Route
from clwl_spark.routing.transport.blocks import BIND_CODES
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotRef, snapshot_names
from clwl_spark.tables import ROUTE_CANDIDATES
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import HOP

_BIND_NAMES: Final = {code: name for name, code in BIND_CODES.items()}
_OTHER_CLUSTER_RULES: Final = (1, 2)
"""The rules that eliminate what a queue manager cannot reach at all."""
_OUTCOME_COLUMNS: Final = (
    c.SNAPSHOT_ID,
    c.PLAN_ID,
    c.QMGR,
    c.REASON,
    c.DEST_QMGR,
    c.DEST_OBJECT,
    c.CHANNEL,
    c.CLUSTER,
    c.XMITQ,
    c.IS_LOCAL,
    c.BOUND,
)
"""The columns of an outcome that are the first fields of a `Leg`."""


class Node(NamedTuple):
    """A put on one hop, with everything that decides how it continues.

    Attributes:
        position: of its snapshot. The `request` has the head of that snapshot's timeline.
        options: as in `routing.links.starts`.
        length: a length that exceeds the same limits as the messages'; 0 if they exceed none.
        arrival: as in `Leg`.

    In a walk that is planned ahead, `options` and `length` are 0: see `routing.links.leg_cases`.
    """

    hop: int
    position: int
    request: Request
    options: int
    length: int
    arrival: str = ""

    @property
    def place(self) -> Place:
        return Place(self.request.qmgr, self.request.object_name, self.request.object_qmgr)


class Departure(NamedTuple):
    """A node with one of its routes: a leg whose result is not known yet.

    Attributes:
        plan: the plan's index in the pass that found it.
        copy: which of a publication's copies it is; otherwise 0.
        number: the route's number among its queue manager's, or NOT_CHOSEN.
        is_bound: only messages that are bound to the route take it.
    """

    node: int
    plan: int
    copy: int
    number: int
    route: Route | None
    is_bound: bool = False


class GraphLeg(NamedTuple):
    """A departure with the node that it leads to, and the channel on the way.

    Attributes:
        base: the index of the leg that this is a case of, or its own index.
        case: the messages for which it replaces that leg; None for the base itself.
    """

    departure: Departure
    to: int
    use: ChannelUse | None
    base: int
    case: Case | None


class _Crossing(NamedTuple):
    """The next request of a leg, and its channel with its `idle_limit` if handles depend on it."""

    request: Request
    instance: Instance | None
    idle: int


class LegGraph:
    """The nodes and legs of a walk, under construction. Nodes are referred to by their index.

    Attributes:
        plan_ids: for each node that has its legs, the plan that applies in its own snapshot.
        leg_rows: each leg's hop, request, answer and LEG_RESULT, in the order of `legs`.
        endings: the rows of `hop_endings` that the legs refer to, by ID and ordinal.
        bindable_routes: those that a binding can have at each place, from any snapshot or state.
        bound_routes: for each node where messages can be bound, the routes that have a leg.
        handle_routes: for each node where a channel's handle binds them, the routes it can keep.
        name_numbers: the numbers of the queue names in `Cases`.
        nodes_by_name: for each node that a leg leads to, its replacements, by number of name.
    """

    def __init__(
        self,
        plans: InMemoryPlans,
        refs: Sequence[SnapshotRef],
        reader: HopReader,
        hop_limit: int,
        ahead: Possibilities | None,
    ) -> None:
        self.nodes: list[Node] = []
        self.legs: list[GraphLeg] = []
        self.plan_ids: list[int] = []
        self.leg_rows: list[pa.Table] = []
        self.endings: dict[tuple[int, int], Row] = {}
        self.bindable_routes: dict[Place, set[Route]] = defaultdict(set)
        self.bound_routes: dict[int, set[Route]] = {}
        self.handle_routes: dict[int, set[Route]] = {}
        self.name_numbers = {OTHER_QUEUE: 0}
        self.nodes_by_name: dict[int, dict[int, int]] = {}

        self._plans = plans
        self._refs = refs
        self._reader = reader
        self._hop_limit = hop_limit
        self._ahead = ahead
        self._semantics = plans.rule_set.semantics
        self._inner_results = LegResults(reader, is_last=False)
        self._last_results = LegResults(reader, is_last=True)
        self._indexes: dict[Node, int] = {}
        self._crossings: dict[Hashable, _Crossing] = {}

    def add(self, node: Node) -> int:
        if node not in self._indexes:
            self._indexes[node] = len(self.nodes)
            self.nodes.append(node)
        return self._indexes[node]

    def targets(self, to: int) -> list[int]:
        """List the node that a leg leads to, and those that replace it for particular names."""
        return [] if to == NO_NODE else [to, *self.nodes_by_name[to].values()]

    def complete(self) -> None:
        """Add legs, and the nodes that they lead to, until none is missing."""
        while True:
            new_nodes = range(len(self.plan_ids), len(self.nodes))
            missing_bound = list(self._missing_bound_routes())
            if not new_nodes and not missing_bound:
                return
            self._add_legs(new_nodes, missing_bound)

    def _missing_bound_routes(self) -> Iterator[tuple[int, Route]]:
        for index, with_leg in self.bound_routes.items():
            possible = self.handle_routes.get(index) or self._routes_at(self.nodes[index].place)
            for route in sorted(possible - with_leg):
                yield index, route

    def _routes_at(self, place: Place) -> set[Route]:
        # The routes of replies are stored without a queue name, and stand for every name.
        any_queue = self.bindable_routes[place._replace(object_name="")]
        replies = {with_dest_object(route, place.object_name) for route in any_queue}
        return self.bindable_routes[place] | replies

    def _add_legs(self, new_nodes: range, missing_bound: Sequence[tuple[int, Route]]) -> None:
        restored: dict[str, dict[Route, int]] = defaultdict(dict)
        for index, route in missing_bound:
            numbers = restored[self.nodes[index].request.qmgr]
            numbers.setdefault(route, len(numbers))
        plans = self._read_plans([*new_nodes, *(index for index, _ in missing_bound)], restored)
        departures = self._chosen_departures(plans, new_nodes)

        # A queue manager's restored routes are numbered after its planned ones.
        planned_counts = np.diff(plans.first_planned_route)
        for index, route in missing_bound:
            plan = plans.index[self.plan_ids[index]]
            restored_number = restored[self.nodes[index].request.qmgr][route]
            number = planned_counts[plans.sender[plan]] + restored_number
            departures.append(Departure(index, plan, 0, number, route, is_bound=True))
            self.bound_routes[index].add(route)

        departures.sort(key=self._is_on_last_hop)
        for is_last, group in groupby(departures, self._is_on_last_hop):
            self._evaluate(plans, list(group), is_last=is_last)

    def _is_on_last_hop(self, departure: Departure) -> bool:
        return self.nodes[departure.node].hop == self._hop_limit

    def _read_plans(
        self, indexes: Collection[int], restored: Mapping[str, Collection[Route]]
    ) -> BucketPlans:
        requests = list(dict.fromkeys(self.nodes[index].request for index in indexes))
        facts = self._plans.facts(
            index_requests(requests),
            self._refs,
            has_state=True,
            is_complete=True,
            ahead=index_requests(self._probable_later_puts(requests)),
        )
        documents = {row[c.QMGR]: parse_facts(row[FACTS]) for row in facts.to_pylist()}
        return read_facts(documents, snapshot_names(self._refs), restored)

    def _probable_later_puts(self, requests: Sequence[Request]) -> Iterable[Request]:
        """Guess the puts of later hops, to plan them now: each pass of the planner is expensive."""
        snapshot_ids = {request.snapshot_id for request in requests}
        # An exit must see only the puts that can really be made.
        if len(snapshot_ids) != 1 or self._hop_limit <= 1 or self._plans.rule_set.exit_function:
            return []
        network = self._reader.paths_of(snapshot_ids.pop()).network
        return with_later_hops(network, self._plans.unplanned(requests))

    def _chosen_departures(self, plans: BucketPlans, new_nodes: range) -> list[Departure]:
        nodes = self.nodes[new_nodes.start : new_nodes.stop]
        plan_id_of = cache(spark_hash)
        head_plans = np.array([plans.index[plan_id_of(node.request)] for node in nodes], np.int32)
        times = np.array([self._refs[node.position].valid_from for node in nodes], np.int64)
        in_force = plans.steps.at(head_plans, times)
        self.plan_ids += plans.plans[c.PLAN_ID].take(in_force).to_pylist()
        plan_lists = _PlanLists(plans)

        departures: list[Departure] = []
        sets_to_widen: dict[int, list[set[Route]]] = defaultdict(list)
        for index, plan in zip(new_nodes, in_force.tolist(), strict=True):
            departures += plan_lists.departures(index, plan)
            if plans.is_publication[plan] or self.nodes[index].arrival == SETTLED:
                continue
            if (to_widen := self._note_bindings(index, plan, plan_lists)) is not None:
                sets_to_widen[self.plan_ids[index]].append(to_widen)
        # Each set gains all routes that its plan may have chosen at another time.
        rows = self._plans.tables.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, list(sets_to_widen))
        keys = as_tuples(rows.select([c.PLAN_ID, c.ELIMINATED_BY]))
        routes = as_tuples(rows.select(ROUTE_SCHEMA.names))
        for (plan_id, eliminated_by), route in zip(keys, routes, strict=True):
            if eliminated_by not in _OTHER_CLUSTER_RULES:
                for route_set in sets_to_widen[plan_id]:
                    route_set.add(route)
        return departures

    def _note_bindings(self, index: int, plan: int, plans: "_PlanLists") -> set[Route] | None:
        """Note whether messages can be bound on a node, and to which routes.

        If the binding can be older than anything that the driver has seen, return its set of
        routes. That set then needs all of the plan's candidates too.
        """
        node = self.nodes[index]
        routes = plans.routes_of(plan)
        can_keep_handle = node.arrival and routes and self._semantics.keeps_channel_handles
        if can_keep_handle and binds_channel(node.request, plans.kinds[plan], plans.defbinds[plan]):
            self.bound_routes[index] = set()
            self.handle_routes[index] = set(routes)
            return self.handle_routes[index]

        options = self._ahead.options if self._ahead else (node.options,)
        implied = HAS_OPEN if self._semantics.shares_null_opens else 0
        if _has_binding_key(options, plans.bind_defaults[plan], implied, is_first=node.hop == 1):
            self.bound_routes[index] = set()
            bindable = self.bindable_routes[node.place]
            bindable.update(routes)
            if self._ahead and self._ahead.hides_bindings:
                bindable.add(UNKNOWN_ROUTE)
                return bindable
        return None

    def _evaluate(
        self, plans: BucketPlans, departures: Sequence[Departure], *, is_last: bool
    ) -> None:
        """Find out how some departures end, and add their legs and the nodes that these lead to."""
        nodes = [self.nodes[departure.node] for departure in departures]
        outcomes = self._outcome_rows(plans, departures, nodes)
        outcome_cells = as_tuples(outcomes.select(_OUTCOME_COLUMNS))
        legs = [_leg_of(cells, node) for cells, node in zip(outcome_cells, nodes, strict=True)]

        results = self._last_results if is_last else self._inner_results
        cases = self._cases(plans, departures, legs, results)
        case_legs = [case.leg for case in chain.from_iterable(cases)]
        results.add(case_legs)

        outcome_rows = []
        result_cells = []
        # Go snapshot by snapshot, because only a few stay open at a time.
        for row in sorted(range(len(nodes)), key=lambda row: nodes[row].position):
            base = len(self.legs)
            for number, case in enumerate(cases[row]):
                result = results.rows[case.leg]
                to, use = (NO_NODE, None) if is_last else self._follow(nodes[row], case.leg, result)
                self.legs.append(GraphLeg(departures[row], to, use, base, case if number else None))
                outcome_rows.append(row)
                result_cells.append(result.cells)

        self.endings |= results.endings_of(case_legs)
        left = outcomes.take(outcome_rows)
        right = table_from_tuples(result_cells, LEG_RESULT)
        self.leg_rows.append(
            pa.table(left.columns + right.columns, left.schema.names + right.schema.names)
        )

    def _outcome_rows(
        self, plans: BucketPlans, departures: Sequence[Departure], nodes: Sequence[Node]
    ) -> pa.Table:
        answer_codes = AnswerCodes(plans)
        _node, plan, copy, number, _route, is_bound = zip(*departures, strict=True)
        codes = answer_codes.codes(
            np.array(plan, np.int64),
            np.array(copy, np.int64),
            np.array(number, np.int64),
            np.array(is_bound),
        )
        answers = decode_dictionaries(answer_codes.answers(codes))
        columns = columns_of(answers)
        columns[c.SNAPSHOT_ID] = [self._refs[node.position].snapshot_id for node in nodes]
        columns[HOP] = pa.array([node.hop for node in nodes], pa.int32())
        return plans.with_requests(pa.table(columns))

    def _cases(
        self,
        plans: BucketPlans,
        departures: Sequence[Departure],
        legs: Sequence[Leg],
        results: LegResults,
    ) -> list[list[Case]]:
        """Return the cases of each leg. The first is for the messages that no other one fits."""
        if self._ahead is None:
            return [[Case(options=0, exceeded=0, leg=leg)] for leg in legs]
        kinds = plans.plans[c.KIND].to_pylist()
        headers = []
        for departure, leg in zip(departures, legs, strict=True):
            # The bind option matters only where a cluster queue's route is chosen afresh.
            bind_matters = leg.channel and not leg.bound and kinds[departure.plan] == PlanKind.QUEUE
            bind_default = int(plans.bind_default[departure.plan]) if bind_matters else None
            headers.append(
                options_by_header(self._ahead.options, bind_default, is_first=not leg.arrival)
            )
        return find_cases(legs, headers, self._ahead.lengths, results)

    def _follow(self, node: Node, leg: Leg, result: LegRow) -> tuple[int, ChannelUse | None]:
        """Add the node that a leg leads to. Return it, and the channel on the way."""
        if result.to is None:
            return NO_NODE, None
        key = (node.request.snapshot_id, leg.at_qmgr, leg.channel, result.to, result.arrival)
        if key not in self._crossings:
            self._crossings[key] = self._find_crossing(*key)
        crossing = self._crossings[key]

        # The channel opens the queue, so its DEFBIND applies and there is no open_id.
        options = node.options & (IN_GROUP | NONPERSISTENT | PERSISTENT)
        following = Node(
            node.hop + 1, node.position, crossing.request, options, node.length, result.arrival
        )
        to = self.add(following)
        if to not in self.nodes_by_name:
            self.nodes_by_name[to] = self._add_named_nodes(following)
        if crossing.instance is None:
            return to, None
        return to, ChannelUse(crossing.instance, node.position, crossing.idle)

    def _add_named_nodes(self, node: Node) -> dict[int, int]:
        if self._ahead is None:
            return {}
        by_name = {}
        for name in self._ahead.names_at(node.request):
            number = self.name_numbers.setdefault(name, len(self.name_numbers))
            request = node.request._replace(object_name=name)
            by_name[number] = self.add(node._replace(request=request))
        return by_name

    def _find_crossing(
        self, head: str, sender: str, cluster_channel: str | None, put: Put, arrival: str
    ) -> _Crossing:
        """Describe how a leg gets to its next put. The result holds for the head's timeline."""
        request = put.request(head)
        if arrival == SETTLED or not self._semantics.keeps_channel_handles:
            return _Crossing(request, None, 0)
        channel = arrival_channel(arrival)
        # A cluster-sender channel has the attributes of the CLUSRCVR.
        owner = put.qmgr if cluster_channel else sender
        idle = idle_limit(self._reader.paths_of(head).network, owner, channel)
        return _Crossing(request, Instance(sender, channel, put.qmgr), idle)


class _PlanLists:
    """A pass's plans as Python lists, which are faster than arrays to read an item at a time."""

    def __init__(self, plans: BucketPlans) -> None:
        self.kinds: list[str] = plans.plans[c.KIND].to_pylist()
        self.defbinds: list[str] = plans.plans[c.BIND_DEFAULT].to_pylist()
        self.bind_defaults: list[int] = plans.bind_default.tolist()
        self._plans = plans
        self._routes: list[Route] = list(as_tuples(plans.routes))
        self._first_route: list[int] = plans.first_route.tolist()
        self._first_choice: list[int] = plans.first_choice.tolist()

    def routes_of(self, plan: int) -> list[Route]:
        begin = self._first_route[self._first_choice[plan]]
        end = self._first_route[self._first_choice[plan + 1]]
        local = self._local_instance(plan)
        return self._routes[begin:end] + ([] if local is None else [local])

    def departures(self, node: int, plan: int) -> Iterator[Departure]:
        """Yield a departure for each route of each choice, or a single one if a choice has none."""
        first_of_sender = int(self._plans.first_planned_route[self._plans.sender[plan]])
        choices = range(self._first_choice[plan], self._first_choice[plan + 1])
        for copy, choice in enumerate(choices):
            rows = range(self._first_route[choice], self._first_route[choice + 1])
            if not rows:
                yield Departure(node, plan, copy, NOT_CHOSEN, self._local_instance(plan))
            for row in rows:
                yield Departure(node, plan, copy, row - first_of_sender, self._routes[row])

    def _local_instance(self, plan: int) -> Route | None:
        """Return the route that an open binds to if only the local instance remains."""
        number = self._plans.local_route[plan]
        if number == NOT_CHOSEN:
            return None
        return self._routes[int(self._plans.first_restored[self._plans.sender[plan]] + number)]


@cache
def _has_binding_key(
    possible_options: tuple[int, ...], bind_default: int, implied: int, *, is_first: bool
) -> bool:
    """Return whether a message with one of the options, and the `implied` flags, has a key."""
    for first_options in possible_options:
        # After the first hop, only the message's group is left of the application's options.
        options = first_options if is_first else first_options & IN_GROUP
        options |= implied
        kind = binding_kind(options, bind_default)
        if (kind == BY_OPEN and options & HAS_OPEN) or (kind == BY_GROUP and options & IN_GROUP):
            return True
    return False


def with_dest_object(route: Route, dest_object: str) -> Route:
    dest_qmgr, _, channel, cluster, is_local = route
    return dest_qmgr, dest_object, channel, cluster, is_local


def _leg_of(outcome: Sequence[Any], node: Node) -> Leg:
    bind = _BIND_NAMES[node.options % HAS_OPEN]
    in_group = bool(node.options & IN_GROUP)
    persistence = node.options // NONPERSISTENT
    return Leg._make((*outcome, bind, in_group, persistence, node.arrival, node.length or None))
