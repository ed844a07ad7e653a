"""Compile a batch's distinct puts into the transition table that `mq.algorithm.walk` follows.

The table has every route that the batch's messages can take, so its size depends on the estate and
not on the number of messages. The driver builds it one hop at a time.

Source: SEMANTICS 6 and 11.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from itertools import groupby, pairwise
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN
from clwl_spark.mq.algorithm.resolution import Request, binds_channel
from clwl_spark.mq.algorithm.walk import NO_NODE, PAIR, Cases
from clwl_spark.mq.vocabulary import End, ObjectType, PlanKind
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import with_later_hops
from clwl_spark.planning.facts import FACTS, parse_facts
from clwl_spark.planning.name_classes import OTHER_QUEUE, NameClasses
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.routing.links.channel_handles import (
    ChannelUse,
    HandleTable,
    Instance,
    Place,
    idle_limit,
    last_stops,
)
from clwl_spark.routing.links.hops import LEG_RESULT, UNKNOWN_ROUTE, HopReader, LegRow, OpenPaths
from clwl_spark.routing.links.leg_cases import (
    Case,
    LegResults,
    Possibilities,
    binding_kind,
    find_cases,
    options_by_header,
)
from clwl_spark.routing.links.legs import SETTLED, Leg
from clwl_spark.routing.links.starts import (
    HAS_OPEN,
    IN_GROUP,
    LONGEST,
    NONPERSISTENT,
    OPTIONS,
    PERSISTENT,
    POSITION,
    SHORTEST,
    StartMap,
)
from clwl_spark.routing.plans.bucket_plans import (
    BY_GROUP,
    BY_OPEN,
    ROUTE_SCHEMA,
    BucketPlans,
    read_facts,
)
from clwl_spark.routing.plans.classes import DistinctPuts, requests_in
from clwl_spark.routing.plans.plan_cache import InMemoryPlans
from clwl_spark.routing.plans.plan_maker import index_requests
from clwl_spark.routing.results.answers import AnswerCodes, decode_dictionaries, dictionary_encode
from clwl_spark.routing.state import (
    BINDINGS,
    ROUTE,
    Route,
    StoredBindings,
    as_tuples,
    factorize_rows,
    parse_state,
    table_from_tuples,
)
from clwl_spark.routing.transport.blocks import BIND_CODES, NAMES
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.tables import HOPS, ROUTE_CANDIDATES
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import ENDING_ID, ENDS, HOP, ORDINAL

BOUND_ROUTES: Final = pa.schema([(c.QMGR, pa.string()), *map(BINDINGS.field, (*NAMES, *ROUTE))])
"""The distinct routes of stored bindings. A blank object name stands for the name of each put."""
_BINDS: Final = {code: name for name, code in BIND_CODES.items()}
_OTHER_CLUSTER: Final = (1, 2)
"""The rules that eliminate what a queue manager cannot reach at all."""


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
        return self.request.qmgr, self.request.object_name, self.request.object_qmgr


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
        plans: the legs' rows of `route_plans` and `route_candidates`, if a lake is to store them.
    """

    starts: StartMap
    transitions: Transitions
    legs: pa.Table
    endings: Sequence[Row]
    requests: Mapping[int, Request]
    plans: Mapping[str, pa.Table] | None = None


def bound_routes(states: Iterable[tuple[str, bytes]]) -> pa.Table:
    """Return the BOUND_ROUTES of some (queue manager, serialized state)."""
    tables = [BOUND_ROUTES.empty_table()]
    for qmgr, state in states:
        for part in StoredBindings.of(parse_state(state, qmgr).bindings).parts:
            _, rows = factorize_rows(part.rows().select([*NAMES, *ROUTE]))
            columns = {c.QMGR: pa.repeat(qmgr, len(rows)), **{x: rows[x] for x in (*NAMES, *ROUTE)}}
            # Each reply can have its own queue, but they all take the same few channels.
            is_own = pc.equal(rows[c.OBJECT_NAME], rows[c.DEST_OBJECT])
            is_reply = pc.and_(is_own, pc.not_equal(rows[c.OBJECT_QMGR], ""))
            for name in (c.OBJECT_NAME, c.DEST_OBJECT):
                columns[name] = pc.if_else(is_reply, "", rows[name])
            tables.append(pa.table(columns).group_by([*columns]).aggregate([]))
    return pa.concat_tables(tables).group_by(BOUND_ROUTES.names).aggregate([])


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
        snapshots = puts.rows[c.SNAPSHOT_ID].unique().to_pylist()
        limits = sorted({max(x, 0) for x in reader.length_limits(snapshots)})
    table = _TableBuilder(plans, refs, reader, hops, ahead)
    planned = {*as_tuples(puts.rows.select([c.QMGR, *NAMES]))} if len(bound) else set()
    for qmgr, name, object_qmgr, *route in as_tuples(bound):
        own = Request("", qmgr, ObjectType.QUEUE.value, name, object_qmgr)
        forms = {own, puts.classes.of(own) if puts.classes else own}
        if ahead and puts.classes and name and (qmgr, name, object_qmgr) not in planned:
            forms.add(own._replace(object_name=puts.classes.unknown_as(name)))
        for x in forms:
            table.routes[qmgr, x.object_name, x.object_qmgr].add(tuple(route))
    hashed = cache(spark_hash)
    starts = [
        (hashed(x.request), x.position, x.options, bisect_left(limits, x.length), table.add(x))
        for x in _first_nodes(puts.rows, refs, limits)
    ]
    table.complete()
    since = np.array([x.valid_from for x in refs], np.int64)
    class_map = puts.class_map(has_hops=True)
    found = StartMap(class_map, since, limits, np.array(starts, np.int64).reshape(-1, 5))
    if ahead:
        found = replace(found, names=table.names, planned_lengths=len(ahead.lengths))
    requests = index_requests({x.request for x in table.nodes})
    return WalkPlan(found, *table.result(puts.classes), [*table.endings.values()], requests)


def _first_nodes(rows: pa.Table, refs: Sequence[SnapshotRef], limits: Sequence[int]) -> list[Node]:
    """List a node for each start and each class of lengths in its range, in a fixed order."""
    positions = {x.snapshot_id: at for at, x in enumerate(refs)}
    others = as_tuples(rows.select([POSITION, OPTIONS, SHORTEST, LONGEST]))
    starts: set[tuple[Request, int, int, int]] = set()
    # Explanations quote the longest message that is known to be in the class.
    longest: dict[tuple[str, int], int] = defaultdict(int)
    for request, (position, options, *lengths) in zip(requests_in(rows), others, strict=True):
        low, high = (bisect_left(limits, x) for x in lengths)
        at = positions[request.snapshot_id] if position is None else position
        starts.update((request, at, options, x) for x in range(low, high + 1))
        for exceeded, length in zip((low, high), lengths, strict=True):
            key = request.object_name, exceeded
            longest[key] = max(longest[key], length)
    rank = {x: at for at, x in enumerate(sorted({x[0] for x in starts}, key=lambda x: x.in_order))}
    return [
        Node(1, at, x, options, exceeded and (longest[x.object_name, exceeded] or limits[exceeded]))
        for x, at, options, exceeded in sorted(starts, key=lambda x: (rank[x[0]], *x[1:]))
    ]


class _NewLeg(NamedTuple):
    """A leg whose result is not known yet. `number` is its route among its queue manager's."""

    node: int
    plan: int
    copy: int
    number: int
    route: Route | None
    is_bound: bool = False


class _DoneLeg(NamedTuple):
    """A leg with its next node. A `case` is one of the leg with the index `base`."""

    leg: _NewLeg
    to: int
    use: ChannelUse | None
    base: int
    case: Case | None


class _TableBuilder:
    """A transition table under construction.

    Attributes:
        routes: those that a binding can have at each place, from any snapshot or stored state.
        names: the numbers of the queue names in `Cases`.
    """

    def __init__(
        self,
        plans: InMemoryPlans,
        refs: Sequence[SnapshotRef],
        reader: HopReader,
        hops: int,
        ahead: Possibilities | None,
    ) -> None:
        self.nodes: list[Node] = []
        self.routes: dict[Place, set[Route]] = defaultdict(set)
        self.endings: dict[tuple[int, int], Row] = {}
        self.names = {OTHER_QUEUE: 0}
        self._plans, self._refs, self._reader, self._hops = plans, refs, reader, hops
        self._ahead, self._semantics = ahead, plans.rule_set.semantics
        self._results = {x: LegResults(reader, is_last=x) for x in (False, True)}
        self._numbers: dict[Node, int] = {}
        self._plan_ids: list[int] = []
        self._bound: dict[int, set[Route]] = {}
        """For each node where messages can be bound, the routes that have a leg."""
        self._kept: dict[int, set[Route]] = {}
        """For each node where a channel's handle binds them, the routes that it can keep."""
        self._named: dict[int, dict[int, int]] = {}
        """For each node that a leg leads to, the nodes that replace it, by number of name."""
        self._crossings: dict[Hashable, tuple[Request, Instance | None, int]] = {}
        self._legs: list[_DoneLeg] = []
        self._rows: list[pa.Table] = []

    def add(self, node: Node) -> int:
        """Return a node's number, adding the node if it is new."""
        if node not in self._numbers:
            self._numbers[node] = len(self.nodes)
            self.nodes.append(node)
        return self._numbers[node]

    def complete(self) -> None:
        """Add legs, and the nodes that they lead to, until none is missing."""
        while True:
            new, bound = range(len(self._plan_ids), len(self.nodes)), [*self._missing_bound_legs()]
            if not (new or bound):
                return
            restored: dict[str, dict[Route, int]] = defaultdict(dict)
            for node, route in bound:
                numbers = restored[self.nodes[node].request.qmgr]
                numbers.setdefault(route, len(numbers))
            plans = self._read_plans([*new, *(x for x, _ in bound)], restored)
            legs, planned = [*self._free_legs(plans, new)], np.diff(plans.first_planned_route)
            for node, route in bound:
                plan = plans.index[self._plan_ids[node]]
                number = restored[self.nodes[node].request.qmgr][route]
                number += planned[plans.sender[plan]]
                legs.append(_NewLeg(node, plan, 0, number, route, is_bound=True))
                self._bound[node].add(route)
            legs.sort(key=self._is_last)
            for is_last, group in groupby(legs, self._is_last):
                self._evaluate(plans, [*group], is_last=is_last)

    def _is_last(self, leg: _NewLeg) -> bool:
        return self.nodes[leg.node].hop == self._hops

    def _missing_bound_legs(self) -> Iterator[tuple[int, Route]]:
        for node, done in self._bound.items():
            qmgr, name, object_qmgr = place = self.nodes[node].place
            of_replies = {(x[0], name, *x[2:]) for x in self.routes[qmgr, "", object_qmgr]}
            possible = self._kept.get(node) or self.routes[place] | of_replies
            yield from ((node, x) for x in sorted(possible - done))

    def _read_plans(
        self, nodes: Collection[int], restored: Mapping[str, Collection[Route]]
    ) -> BucketPlans:
        """Plan the nodes' puts. Probable later hops are added, because each pass is expensive."""
        requests = [*dict.fromkeys(self.nodes[x].request for x in nodes)]
        snapshots, ahead = {x.snapshot_id for x in requests}, []
        # An exit must see only the puts that can really be made.
        if len(snapshots) == 1 and self._hops > 1 and not self._plans.rule_set.exit_function:
            network = self._reader.paths_of(snapshots.pop()).network
            ahead = with_later_hops(network, self._plans.unplanned(requests))
        facts = self._plans.facts(
            index_requests(requests),
            self._refs,
            has_state=True,
            is_complete=True,
            ahead=index_requests(ahead),
        )
        documents = {x[c.QMGR]: parse_facts(x[FACTS]) for x in facts.to_pylist()}
        names = [x.snapshot_id for x in self._refs]
        return read_facts(documents, names, {x: [*y] for x, y in restored.items()})

    def _free_legs(self, plans: BucketPlans, new: range) -> Iterator[_NewLeg]:
        """Yield the legs of new nodes' choices, and note the routes that these can bind."""
        nodes = self.nodes[new.start : new.stop]
        index = {x: plans.index[spark_hash(x)] for x in {x.request for x in nodes}}
        times = np.array([self._refs[x.position].valid_from for x in nodes], np.int64)
        in_force = plans.steps.at(np.array([index[x.request] for x in nodes], np.int32), times)
        self._plan_ids += plans.plans[c.PLAN_ID].take(in_force).to_pylist()
        routes = [*as_tuples(plans.routes)]
        resolved = [*as_tuples(plans.plans.select([c.KIND, c.BIND_DEFAULT]))]
        first_route, first_choice = plans.first_route.tolist(), plans.first_choice.tolist()
        want_candidates: dict[int, list[set[Route]]] = defaultdict(list)
        for number, node, plan in zip(new, nodes, in_force.tolist(), strict=True):
            sender, local = plans.sender[plan], None
            bounds = first_route[first_choice[plan] : first_choice[plan + 1] + 1]
            first, own = int(plans.first_planned_route[sender]), routes[bounds[0] : bounds[-1]]
            if plans.local_route[plan] != NOT_CHOSEN:
                own.append(local := routes[plans.first_restored[sender] + plans.local_route[plan]])
            for copy, (begin, end) in enumerate(pairwise(bounds)):
                choices: list[tuple[int, Route | None]] = [
                    (x - first, routes[x]) for x in range(begin, end)
                ]
                yield from (
                    _NewLeg(number, plan, copy, *x) for x in choices or [(NOT_CHOSEN, local)]
                )
            if plans.is_publication[plan] or node.arrival == SETTLED:
                continue
            is_kept = node.arrival and own and self._semantics.keeps_channel_handles
            if is_kept and binds_channel(node.request, *resolved[plan]):
                self._bound[number], self._kept[number] = set(), {*own}
                want_candidates[self._plan_ids[number]].append(self._kept[number])
            elif self._can_bind(node, int(plans.bind_default[plan])):
                self._bound[number] = set()
                self.routes[node.place].update(own)
                if self._ahead and self._ahead.hides_bindings:
                    self.routes[node.place].add(UNKNOWN_ROUTE)
                    want_candidates[self._plan_ids[number]].append(self.routes[node.place])
        self._add_candidates(want_candidates)

    def _add_candidates(self, routes: Mapping[int, Sequence[set[Route]]]) -> None:
        """Add to sets of routes all those that their plan may have chosen at another time."""
        rows = self._plans.tables.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, [*routes])
        names = [c.PLAN_ID, c.ELIMINATED_BY, *ROUTE_SCHEMA.names]
        for plan_id, rule, *route in as_tuples(rows.select(names)):
            for known in () if rule in _OTHER_CLUSTER else routes[plan_id]:
                known.add(tuple(route))

    def _can_bind(self, node: Node, bind_default: int) -> bool:
        """Return whether an application's handle or a group can bind a node's messages."""
        options = self._ahead.options if self._ahead else (node.options,)
        shared = HAS_OPEN * self._semantics.shares_null_opens
        return _can_bind(options, bind_default, shared, is_first=node.hop == 1)

    def _evaluate(self, plans: BucketPlans, new: Sequence[_NewLeg], *, is_last: bool) -> None:
        """Find out how some legs end, and add the nodes that they lead to."""
        nodes, coder = [self.nodes[x.node] for x in new], AnswerCodes(plans)
        plan, copy, number = np.array([x[1:4] for x in new], np.int64).T
        is_bound = np.array([x.is_bound for x in new])
        answers = decode_dictionaries(coder.answers(coder.codes(plan, copy, number, is_bound)))
        columns: dict[str, Any] = {x: answers[x] for x in answers.column_names}
        columns[c.SNAPSHOT_ID] = [self._refs[x.position].snapshot_id for x in nodes]
        columns[HOP] = pa.array([x.hop for x in nodes], pa.int32())
        rows = plans.with_requests(pa.table(columns))
        routed = as_tuples(rows.select([c.SNAPSHOT_ID, c.PLAN_ID, c.QMGR, *Leg._fields[3:11]]))
        legs = [Leg._make((*x, *_leg_options(y))) for x, y in zip(routed, nodes, strict=True)]
        results = self._results[is_last]
        cases = self._cases(plans, new, legs, results)
        results.add(y.leg for x in cases for y in x)
        # Only a few snapshots stay open at a time.
        order = sorted(range(len(new)), key=lambda x: nodes[x].position)
        for at in order:
            base = len(self._legs)
            for case in cases[at]:
                result = results.rows[case.leg]
                to, use = (NO_NODE, None) if is_last else self._next(nodes[at], case.leg, result)
                is_base = len(self._legs) == base
                self._legs.append(_DoneLeg(new[at], to, use, base, None if is_base else case))
        self.endings |= {
            (x[ENDING_ID], x[ORDINAL]): x
            for x in results.endings_of(y.leg for x in cases for y in x)
        }
        ends = [results.rows[y.leg].cells for x in order for y in cases[x]]
        rows, cells = (
            rows.take([x for x in order for _ in cases[x]]),
            table_from_tuples(ends, LEG_RESULT),
        )
        self._rows.append(
            pa.table(rows.columns + cells.columns, rows.schema.names + LEG_RESULT.names)
        )

    def _cases(
        self, plans: BucketPlans, new: Sequence[_NewLeg], legs: Sequence[Leg], results: LegResults
    ) -> list[list[Case]]:
        """Return the forms of each leg. The first is for the messages that no other one fits."""
        if self._ahead is None:
            return [[Case(0, 0, x)] for x in legs]
        headers, kinds = [], plans.plans[c.KIND].to_pylist()
        for x, leg in zip(new, legs, strict=True):
            can_differ = leg.channel and not leg.bound and kinds[x.plan] == PlanKind.QUEUE
            default = int(plans.bind_default[x.plan]) if can_differ else None
            headers.append(
                options_by_header(self._ahead.options, default, is_first=not leg.arrival)
            )
        return find_cases(legs, headers, self._ahead.lengths, results)

    def _next(self, node: Node, leg: Leg, result: LegRow) -> tuple[int, ChannelUse | None]:
        """Add the node that a leg leads to. Return it, and the channel on the way."""
        _, put, arrival = result
        if put is None:
            return NO_NODE, None
        # The channel opens the queue, so its DEFBIND applies and there is no open_id.
        options = node.options & (IN_GROUP | NONPERSISTENT | PERSISTENT)
        key = (node.request.snapshot_id, leg.at_qmgr, leg.channel, put, arrival)
        if (crossing := self._crossings.get(key)) is None:
            crossing = self._crossings[key] = self._crossing(*key)
        request, instance, idle = crossing
        following = Node(node.hop + 1, node.position, request, options, node.length, arrival)
        if (to := self.add(following)) not in self._named:
            self._named[to] = {
                self.names.setdefault(x, len(self.names)): self.add(
                    following._replace(request=request._replace(object_name=x))
                )
                for x in (self._ahead.names_at(request) if self._ahead else ())
            }
        return to, instance and ChannelUse(instance, node.position, idle)

    def _crossing(
        self, head: str, qmgr: str, cluster_channel: str | None, put: Put, arrival: str
    ) -> tuple[Request, Instance | None, int]:
        """Return the next request, its channel and that one's idle limit, for a whole timeline."""
        if arrival == SETTLED or not self._semantics.keeps_channel_handles:
            return put.request(head), None, 0
        # A cluster-sender channel has the attributes of the CLUSRCVR.
        channel, owner = arrival[1:], put.qmgr if cluster_channel else qmgr
        idle = idle_limit(self._reader.paths_of(head).network, owner, channel)
        return put.request(head), Instance(qmgr, channel, put.qmgr), idle

    def result(self, classes: NameClasses | None) -> tuple[Transitions, pa.Table]:
        """Return the finished table, and the legs' rows in its order, which has the cases last."""
        nodes = self.nodes
        places = {x: at for at, x in enumerate(dict.fromkeys(x.place for x in nodes))}
        group = np.array([x.leg.node + len(nodes) * bool(x.case) for x in self._legs], np.int64)
        order = np.argsort(group, kind="stable")
        legs = [self._legs[x] for x in order]
        first_leg = np.searchsorted(group[order], np.arange(len(nodes) + 1)).astype(np.int32)
        bound = np.array([len(self._bound.get(x, ())) for x in range(len(nodes))], np.int32)
        rows, binding = self._look_ahead()
        table = pa.concat_tables(self._rows or [HOPS.arrow(HOPS.names).empty_table()]).take(order)
        transitions = Transitions(
            qmgrs=sorted({x.request.qmgr for x in nodes}),
            plan_id=np.array(self._plan_ids, np.int64),
            snapshot=np.array([x.position for x in nodes], np.int32),
            place=np.array([places[x.place] for x in nodes], np.int32),
            takes_turn=np.array([x.arrival != SETTLED for x in nodes], np.bool_),
            first_leg=first_leg,
            first_bound=first_leg[1:] - bound,
            has_handle=np.isin(np.arange(len(nodes)), [*self._kept]),
            to=np.array([x.to for x in legs], np.int32),
            rows=np.array(rows, np.int64),
            reason=table[c.REASON].to_numpy(),
            ending=table[ENDING_ID].fill_null(0).to_numpy(),
            is_cut_off=table[ENDS].to_numpy() == End.MORE_HOPS.value,
            binding_nodes={x: sorted(y) for x, y in binding.items() if nodes[x].hop == 1},
            bound_routes={
                at: _without_own_name(leg.route, nodes[leg.node])
                for at, (leg, *_, case) in enumerate(legs)
                if leg.is_bound and leg.route and not case and leg.node not in self._kept
            },
            cases=self._case_table(legs, np.argsort(order), classes),
            handles=self._handle_table(legs, places),
        )
        return transitions, dictionary_encode(table)

    def _targets(self, to: int) -> list[int]:
        return [] if to == NO_NODE else [to, *self._named[to].values()]

    def _look_ahead(self) -> tuple[list[int], dict[int, set[int]]]:
        """Return each node's most rows, and the later nodes where a key can bind its messages."""
        rows, binding = [1] * len(self.nodes), defaultdict[int, set[int]](set)

        @cache
        def behind(to: int) -> tuple[int, set[int]]:
            targets = self._targets(to)
            own = {x for x in targets if self._bound.get(x) and x not in self._kept}
            most = max((rows[x] for x in targets), default=0)
            return most, own.union(*(binding.get(x, ()) for x in targets))

        for leg, to, *_ in sorted(self._legs, key=lambda x: -self.nodes[x.leg.node].hop):
            most, later = behind(to)
            rows[leg.node] = max(rows[leg.node], 1 + leg.copy + most)
            if later:
                binding[leg.node] |= later
        return rows, binding

    def _case_table(
        self, legs: Sequence[_DoneLeg], position: NDArray[np.int64], classes: NameClasses | None
    ) -> Cases:
        """Build the kernel's cases. `position` has the new index of each of the unsorted legs."""
        cells = [(position[x.base], *x.case[:2], at) for at, x in enumerate(legs) if x.case]
        cases = np.array(cells, np.int64).reshape(-1, 4)
        named = sorted((x * PAIR + y, z) for x, own in self._named.items() for y, z in own.items())
        placeholders = map(classes.unknown_as, self.names) if classes else self.names
        return Cases(
            np.searchsorted(cases[:, 0], np.arange(len(legs) + 1)),
            cases[:, 1:].copy(),
            np.array([x for x, _ in named], np.int64),
            np.array([x for _, x in named], np.int32),
            np.array([self.names.get(x, 0) for x in placeholders], np.int64),
        )

    def _handle_table(self, legs: Sequence[_DoneLeg], places: Mapping[Place, int]) -> HandleTable:
        kept = {x: [y for y in self._targets(x) if y in self._kept] for x in self._named}
        handles = {(x.use.instance, self.nodes[y].place) for x in legs if x.use for y in kept[x.to]}
        uses = [x.use for x in legs]
        routes = [
            (self.nodes[x.node].request.qmgr, x.route) if x.route and x.node in self._kept else None
            for x, *_ in legs
        ]
        stops = last_stops(self._plans.tables, self._refs, {*filter(None, uses)})
        return HandleTable.of(uses, routes, stops, handles, places)


@cache
def _can_bind(options: tuple[int, ...], bind_default: int, implied: int, *, is_first: bool) -> bool:
    """Return whether a message with one of the options, and the `implied` flags, has a key."""
    needed = {BY_OPEN: HAS_OPEN, BY_GROUP: IN_GROUP}
    own = ((x if is_first else x & IN_GROUP) | implied for x in options)
    return any(x & needed.get(binding_kind(x, bind_default), 0) for x in own)


def _without_own_name(route: Route, node: Node) -> Route:
    is_own = route[1] == node.request.object_name and route != UNKNOWN_ROUTE
    return (route[0], "", *route[2:]) if is_own else route


def _leg_options(node: Node) -> tuple[str, bool, int, str, int | None]:
    """Return the fields of `Leg` that follow those of the outcome."""
    in_group, persistence = bool(node.options & IN_GROUP), node.options // NONPERSISTENT
    bind = _BINDS[node.options % HAS_OPEN]
    return bind, in_group, persistence, node.arrival, node.length or None
