"""Compile a batch's distinct puts into the transition table that `mq.algorithm.walk` follows.

The table has every route that the batch's messages can take, so its size depends on the estate and
not on the number of messages. The driver builds it one hop at a time.

Source: SEMANTICS 6 and 11.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.algorithm.walk import NO_NODE
from clwl_spark.mq.vocabulary import End, ObjectType
from clwl_spark.paths.network import with_later_hops
from clwl_spark.planning.facts import FACTS, parse_facts
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.routing.answers import AnswerCodes, decode_dictionaries, dictionary_encode
from clwl_spark.routing.bindings import EFFECTIVE_BINDING
from clwl_spark.routing.blocks import BIND_CODES, NAMES
from clwl_spark.routing.bucket_plans import BY_GROUP, BY_OPEN, BucketPlans, read_facts
from clwl_spark.routing.classes import DistinctPuts, requests_in
from clwl_spark.routing.hops import LEG_RESULT, HopReader, OpenPaths
from clwl_spark.routing.legs import SETTLED, Leg
from clwl_spark.routing.plan_cache import InMemoryPlans
from clwl_spark.routing.plan_maker import index_requests
from clwl_spark.routing.starts import (
    HAS_OPEN,
    IN_GROUP,
    LONGEST,
    NONPERSISTENT,
    OPTIONS,
    POSITION,
    SHORTEST,
    StartMap,
)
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
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.tables import HOPS
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import ENDING_ID, ENDS, HOP

BOUND_ROUTES: Final = pa.schema([(c.QMGR, pa.string()), *map(BINDINGS.field, (*NAMES, *ROUTE))])
"""The distinct routes of stored bindings. A blank object name stands for the name of each put."""
_BINDS: Final = {code: name for name, code in BIND_CODES.items()}
_Place = tuple[str, str, str]
"""A queue manager, and the two names that are opened on it."""


class Node(NamedTuple):
    """A put on one hop, with everything that decides how it continues.

    Attributes:
        position: of its snapshot. The `request` has the head of that snapshot's timeline.
        options: as in `routing.starts`.
        length: a length that exceeds the same limits as the messages'; 0 if they exceed none.
        arrival: as in `Leg`.
    """

    hop: int
    position: int
    request: Request
    options: int
    length: int
    arrival: str = ""

    @property
    def place(self) -> _Place:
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
    to: NDArray[np.int32]
    rows: NDArray[np.int64]
    reason: NDArray[np.int32]
    ending: NDArray[np.int64]
    is_cut_off: NDArray[np.bool_]
    binding_nodes: Mapping[int, Sequence[int]]
    bound_routes: Mapping[int, Route]


@dataclass(frozen=True, slots=True)
class WalkPlan:
    """Everything that the driver prepares for a walk.

    Attributes:
        starts: for the tasks that pack messages.
        legs: for the tasks that build rows: each leg's hop, request, answer and LEG_RESULT.
        endings: the rows of `hop_endings` that the legs refer to, whether or not any is taken.
        requests: the puts whose facts the walk needs.
    """

    starts: StartMap
    transitions: Transitions
    legs: pa.Table
    endings: Sequence[Row]
    requests: Mapping[int, Request]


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


def plan_walk(
    puts: DistinctPuts,
    plans: InMemoryPlans,
    refs: Sequence[SnapshotRef],
    paths_of: OpenPaths,
    hops: int,
    bound: pa.Table,
) -> WalkPlan:
    """Plan every hop that some messages can take.

    Args:
        puts: their starts, from `routing.starts`.
        plans: receives the missing plans, under a rule set with `is_onward`.
        hops: the hop limit.
        bound: the `bound_routes` of the states that the walk starts from.
    """
    reader = HopReader(plans.tables, paths_of)
    limits: list[int] = []
    if pc.max(puts.rows[LONGEST]).as_py():
        snapshots = puts.rows[c.SNAPSHOT_ID].unique().to_pylist()
        limits = sorted({max(x, 0) for x in reader.length_limits(snapshots)})
    table = _TableBuilder(plans, refs, reader, hops)
    for qmgr, name, object_qmgr, *route in as_tuples(bound):
        own = Request("", qmgr, ObjectType.QUEUE.value, name, object_qmgr)
        for x in (own, puts.classes.of(own) if puts.classes else own):
            table.routes[qmgr, x.object_name, x.object_qmgr].add(tuple(route))
    starts = [
        (spark_hash(x.request), x.position, x.options, bisect_left(limits, x.length), table.add(x))
        for x in _first_nodes(puts.rows, refs, limits)
    ]
    table.complete()
    since = np.array([x.valid_from for x in refs], np.int64)
    class_map = puts.class_map(has_hops=True)
    found = StartMap(class_map, since, limits, np.array(starts, np.int64).reshape(-1, 5))
    requests = index_requests({x.request for x in table.nodes})
    return WalkPlan(found, *table.result(), table.endings, requests)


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
    return [
        Node(1, at, x, options, exceeded and (longest[x.object_name, exceeded] or limits[exceeded]))
        for x, at, options, exceeded in sorted(starts, key=lambda x: (x[0].in_order, x[1:]))
    ]


class _NewLeg(NamedTuple):
    """A leg whose result is not known yet. `number` is its route among its queue manager's."""

    node: int
    plan: int
    copy: int
    number: int
    bound_to: Route | None = None


class _TableBuilder:
    """A transition table under construction.

    Attributes:
        routes: those that a binding can have at each place, from any snapshot or stored state.
    """

    def __init__(
        self, plans: InMemoryPlans, refs: Sequence[SnapshotRef], reader: HopReader, hops: int
    ) -> None:
        self.nodes: list[Node] = []
        self.routes: dict[_Place, set[Route]] = defaultdict(set)
        self.endings: list[Row] = []
        self._plans, self._refs, self._reader, self._hops = plans, refs, reader, hops
        self._numbers: dict[Node, int] = {}
        self._plan_ids: list[int] = []
        self._bound: dict[int, set[Route]] = {}
        """For each node where messages can be bound, the routes that have a leg."""
        self._legs: list[_NewLeg] = []
        self._to: list[int] = []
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
                legs.append(_NewLeg(node, plan, 0, planned[plans.sender[plan]] + number, route))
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
            yield from ((node, x) for x in sorted((self.routes[place] | of_replies) - done))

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
        heads = np.array([plans.index[spark_hash(x.request)] for x in nodes], np.int32)
        times = np.array([self._refs[x.position].valid_from for x in nodes], np.int64)
        in_force = plans.steps.at(heads, times)
        self._plan_ids += plans.plans[c.PLAN_ID].take(in_force).to_pylist()
        routes = [*as_tuples(plans.routes)]
        for number, node, plan in zip(new, nodes, in_force.tolist(), strict=True):
            sender = plans.sender[plan]
            bounds = plans.first_route[plans.first_choice[plan] : plans.first_choice[plan + 1] + 1]
            own = (bounds - plans.first_planned_route[sender]).tolist()
            for copy in range(len(own) - 1):
                choices = range(own[copy], own[copy + 1]) or [NOT_CHOSEN]
                yield from (_NewLeg(number, plan, copy, x) for x in choices)
            if self._can_bind(node, plans, plan):
                self._bound[number] = set()
                self.routes[node.place].update(routes[bounds[0] : bounds[-1]])
                if (local := plans.local_route[plan]) != NOT_CHOSEN:
                    self.routes[node.place].add(routes[plans.first_restored[sender] + local])

    def _can_bind(self, node: Node, plans: BucketPlans, plan: int) -> bool:
        if plans.is_publication[plan] or node.arrival == SETTLED:
            return False
        bind = node.options % HAS_OPEN
        kind = EFFECTIVE_BINDING[bind] if bind else plans.bind_default[plan]
        has_open = node.options & HAS_OPEN or self._plans.rule_set.semantics.shares_null_opens
        return bool(has_open if kind == BY_OPEN else kind == BY_GROUP and node.options & IN_GROUP)

    def _evaluate(self, plans: BucketPlans, new: Sequence[_NewLeg], *, is_last: bool) -> None:
        """Find out how some legs end, and add the nodes that they lead to."""
        nodes, coder = [self.nodes[x.node] for x in new], AnswerCodes(plans)
        plan, copy, number = np.array([x[1:4] for x in new], np.int64).T
        is_bound = np.array([x.bound_to is not None for x in new])
        answers = decode_dictionaries(coder.answers(coder.codes(plan, copy, number, is_bound)))
        columns: dict[str, Any] = {x: answers[x] for x in answers.column_names}
        columns[c.SNAPSHOT_ID] = [self._refs[x.position].snapshot_id for x in nodes]
        columns[HOP] = pa.array([x.hop for x in nodes], pa.int32())
        rows = plans.with_requests(pa.table(columns))
        routed = as_tuples(rows.select([c.SNAPSHOT_ID, c.PLAN_ID, c.QMGR, *Leg._fields[3:11]]))
        legs = [Leg._make((*x, *_leg_options(y))) for x, y in zip(routed, nodes, strict=True)]
        results, endings = replace(self._reader, is_last=is_last).results(dict.fromkeys(legs))
        for node, leg in zip(nodes, legs, strict=True):
            _, to, arrival = results[leg]
            if to is None or is_last:
                self._to.append(NO_NODE)
                continue
            # The channel opens the queue, so its DEFBIND applies and there is no open_id.
            options = node.options & (IN_GROUP | NONPERSISTENT)
            request = to.request(node.request.snapshot_id)
            following = Node(node.hop + 1, node.position, request, options, node.length, arrival)
            self._to.append(self.add(following))
        cells = table_from_tuples([results[x].cells for x in legs], LEG_RESULT)
        self._rows.append(
            pa.table(rows.columns + cells.columns, rows.schema.names + LEG_RESULT.names)
        )
        self._legs += new
        self.endings += endings

    def result(self) -> tuple[Transitions, pa.Table]:
        """Return the finished table, and the legs' rows in its order."""
        nodes, places = self.nodes, dict[_Place, int]()
        node = np.array([x.node for x in self._legs], np.int64)
        order = np.argsort(node, kind="stable")
        legs, to = [self._legs[x] for x in order], np.array(self._to, np.int32)[order]
        first_leg = np.searchsorted(node[order], np.arange(len(nodes) + 1)).astype(np.int32)
        bound = np.array([len(self._bound.get(x, ())) for x in range(len(nodes))], np.int32)
        rows, binding = np.ones(len(nodes), np.int64), defaultdict[int, set[int]](set)
        for leg, after in sorted(
            zip(legs, to.tolist(), strict=True), key=lambda x: -nodes[x[0].node].hop
        ):
            rows[leg.node] = max(
                rows[leg.node], 1 + (leg.copy if after == NO_NODE else rows[after])
            )
            if self._bound.get(after) or after in binding:
                binding[leg.node] |= {x for x in (after, *binding[after]) if self._bound.get(x)}
        table = pa.concat_tables(self._rows or [HOPS.arrow(HOPS.names).empty_table()]).take(order)
        transitions = Transitions(
            qmgrs=sorted({x.request.qmgr for x in nodes}),
            plan_id=np.array(self._plan_ids, np.int64),
            snapshot=np.array([x.position for x in nodes], np.int32),
            place=np.array([places.setdefault(x.place, len(places)) for x in nodes], np.int32),
            takes_turn=np.array([x.arrival != SETTLED for x in nodes], np.bool_),
            first_leg=first_leg,
            first_bound=first_leg[1:] - bound,
            to=to,
            rows=rows,
            reason=table[c.REASON].to_numpy(),
            ending=table[ENDING_ID].fill_null(0).to_numpy(),
            is_cut_off=table[ENDS].to_numpy() == End.MORE_HOPS.value,
            binding_nodes={x: sorted(y) for x, y in binding.items() if nodes[x].hop == 1},
            bound_routes={
                at: (x[0], "" if x[1] == nodes[leg.node].request.object_name else x[1], *x[2:])
                for at, leg in enumerate(legs)
                if (x := leg.bound_to)
            },
        )
        return transitions, dictionary_encode(table)


def _leg_options(node: Node) -> tuple[str, bool, bool, str, int | None]:
    """Return the fields of `Leg` that follow those of the outcome."""
    in_group, nonpersistent = bool(node.options & IN_GROUP), bool(node.options & NONPERSISTENT)
    bind = _BINDS[node.options % HAS_OPEN]
    return bind, in_group, nonpersistent, node.arrival, node.length or None
