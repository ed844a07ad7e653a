"""Pass each hour's puts along their paths, and add up what every host and channel gets.

A *place* is a put on one queue manager, by an application or a channel. It passes its messages on
to queues, channels and later places. A failure alters the routes of a few places, and `Circuit`
passes on the difference.

Those loads are expected values. A limit is only safe if it also holds wherever the bound messages
go, and with the puts in their real order, which `Loads.risk` checks.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from copy import copy
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from functools import cached_property
from itertools import chain
from math import floor, sqrt
from operator import attrgetter
from typing import Final, NamedTuple, cast

import numpy as np
from numpy.typing import NDArray

from clwl_spark.checks.binding_notes import keeps_its_choice
from clwl_spark.mq.algorithm.shares import ChannelKey, Route
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.vocabulary import Persistence, Via
from clwl_spark.routing.paths.changes.outages import OutageCase, down_qmgrs, flow_hops_during
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.model import Hop, Put
from clwl_spark.routing.paths.readings import Extent
from clwl_spark.rows import group_by
from clwl_spark.snapshots.snapshot import Memo
from clwl_spark.tables import columns as c
from clwl_spark.tools.shared.loads.circuit import Circuit, Edges, Nodes
from clwl_spark.tools.shared.loads.handles import ByHour, Handles, channel_reason
from clwl_spark.tools.shared.loads.order import ALL_TRIALS, Order, Stop, read_orders, replay
from clwl_spark.tools.shared.loads.rotation import (
    Rotation,
    rotations_of,
    rounding_gain,
    routes_in_rotation,
    sample_of,
    sampled_shares,
)
from clwl_spark.tools.shared.loads.traffic import HourlyPuts

_DIGITS: Final = 6
_BALANCING_ROUNDS: Final = 3
"""A sender's shares decide what a gateway gets, and so its shares. Each round settles one hop."""
_DEVIATIONS: Final = 4
"""A sample's share is within this many standard deviations of the real one."""
_KEPT_SAMPLES: Final = 1_000
_FIRST_TRIALS: Final = 3
"""These show whether the order matters. Only if it does are the other trials made."""
_MAX_SAMPLED_HOURS: Final = 10_000
"""The most hours of competing puts that a sweep may have to balance again. A larger estate samples
them only without a failure, and divides the share of a lost route by the weights."""


@dataclass(frozen=True, slots=True, order=True)
class QueueOn:
    """A local queue on one of its hosts."""

    queue: str
    host: str


@dataclass(frozen=True, slots=True, order=True)
class ChannelFrom:
    """A cluster or sender channel from one queue manager to another."""

    channel: str
    sender: str
    dest: str


@dataclass(frozen=True, slots=True, order=True)
class Intake:
    """All that a queue manager gets over channels, and from its own applications for its queues."""

    host: str


class Gauge(NamedTuple):
    """The messages for a host: all of them, or those of some queues or over a channel."""

    host: str
    queue: str = ""
    channel: str = ""
    sender: str = ""

    def __str__(self) -> str:
        if self.channel:
            sender = f" on {self.sender}" if self.sender else ""
            return f"channel {self.channel} to {self.host}{sender}"
        return f"{self.queue} on {self.host}" if self.queue else self.host


Loaded = QueueOn | ChannelFrom | Intake


class _OwnPuts(NamedTuple):
    """The messages that applications make at a place, to which a channel can also bring some."""

    put: Put


_Node = Put | _OwnPuts | Loaded
_Reach = dict[Loaded, float]
"""The most that one message can add to each load, or the least."""


class Estimate(StrEnum):
    """Why a load can differ from that of a replay by more than one rotation."""

    BINDING = "a bound handle or group stays with one host, which can get more than its share"
    COMPETITION = "queues with different hosts share a rotation, so the order of the puts matters"
    ORDER = "queues share a rotation, so the order of the puts decides each queue's part"
    STATED = (
        "stated puts have no order, so they are taken to be mixed at random. Put strictly in turn, "
        "all of a queue's messages can go to one host"
    )


ORDER_REASON: Final = "queues share a rotation, and the order of their puts divides them unevenly"
ROTATION_REASON: Final = "the result depends on where MQ's rotation stood, which cannot be exported"


class Peak(NamedTuple):
    """The messages of the busiest hour. `hour` is None without messages, or for stated puts."""

    messages: float
    hour: datetime | None
    estimates: frozenset[Estimate] = frozenset()


class Risk(NamedTuple):
    """An extreme of an hour's messages that bindings and the order allow, and its main cause."""

    messages: int
    reason: str


class Stake(NamedTuple):
    """A place's routes, in the order of its branches, as they count for a load or a share.

    Attributes:
        parts: by route and hour, how much a message on it adds.
        shares: by route and hour, the share that the estimate gives it.
    """

    parts: NDArray[np.float64]
    shares: NDArray[np.float64]

    @property
    def gains(self) -> NDArray[np.float64]:
        """By route and hour, how much more a message on it adds than is expected."""
        return self.parts - (self.parts * self.shares).sum(axis=0)


_BITS: Final = {reason: 1 << position for position, reason in enumerate(Estimate)}
_BY_ORDER: Final = _BITS[Estimate.ORDER] | _BITS[Estimate.COMPETITION]


class _Nodes:
    """Numbers the places, queues and channels. All cases share it, so a number never changes."""

    def __init__(self) -> None:
        self.keys: list[_Node] = []
        self.numbers: dict[_Node, int] = {}
        self._selections: dict[Hashable, list[bool]] = {}

    def number(self, key: _Node) -> int:
        number = self.numbers.setdefault(key, len(self.keys))
        if number == len(self.keys):
            self.keys.append(key)
        return number

    def select(self, name: Hashable, accepts: Callable[[Loaded], bool]) -> NDArray[np.bool_]:
        """Return by node whether it passes a test. For one `name`, each node is tested once."""
        tested = self._selections.setdefault(name, [])
        tested += [isinstance(key, Loaded) and accepts(key) for key in self.keys[len(tested) :]]
        return np.array(tested, np.bool_)


@dataclass(frozen=True)
class Loads:
    """The expected messages of each queue and channel, by hour. One that is missing has none."""

    hours: Sequence[datetime | None]
    _flows: "_Flows"
    _estimates: NDArray[np.uint8]
    _bindings: "_Bindings"
    _turns: "_Turns"

    @cached_property
    def messages(self) -> dict[Loaded, ByHour]:
        by_node = self._flows.circuit.messages.round(_DIGITS)
        used = self._loaded(np.count_nonzero(by_node, axis=1) > 0)
        return {key: by_node[self._flows.nodes.numbers[key]] for key in used}

    def with_messages(self, name: Hashable, accepts: Callable[[Loaded], bool]) -> list[Loaded]:
        """Return the keys of `messages` that pass a test. All cases share its results by `name`."""
        messages = self._flows.circuit.messages
        # A later case can number more nodes.
        is_accepted = self._flows.nodes.select(name, accepts)[: len(messages)]
        return self._loaded(is_accepted & messages.round(_DIGITS).any(axis=1))

    @property
    def altered(self) -> list[Loaded]:
        """The queues and channels whose messages the failure may have changed."""
        return self._loaded(self._flows.circuit.is_altered | self._turns.reordered())

    def peak(self, keys: Iterable[Loaded]) -> Peak:
        """Return the first hour in which some queues, or some channels, together get the most.

        For a whole queue manager, pass its queues and its `Intake`. The intake has what it forwards
        as a gateway, and the queues have each subscriber's copy, so the greater counts.
        """
        queues, others = self._numbers(keys)
        messages = self._flows.circuit.messages
        total = np.maximum(messages[queues].sum(axis=0), messages[others].sum(axis=0))
        total = total.round(_DIGITS)
        busiest = int(total.argmax())
        if total[busiest] <= 0:
            return Peak(0.0, None)

        bits = int(np.bitwise_or.reduce(self._estimates[queues + others]))
        if others:
            # The order of the puts moves messages between queues, but leaves a channel's total.
            bits &= ~_BITS[Estimate.ORDER]
        if bits & _BY_ORDER and self.hours == [None]:
            bits |= _BITS[Estimate.STATED]
        estimates = frozenset(reason for reason, bit in _BITS.items() if bits & bit)
        return Peak(float(total[busiest]), self.hours[busiest], estimates)

    def puts_behind(self, keys: Iterable[Loaded]) -> list[Put]:
        """Return the applications' puts that add messages to some queues or channels."""
        flows = self._flows
        reach = flows.circuit.reach(np.array([*chain(*self._numbers(keys))], np.int64))
        added = reach * flows.circuit.messages
        numbers = flows.nodes.numbers
        return [put for put in flows.puts if added[numbers[_OwnPuts(put)]].round(_DIGITS).any()]

    def risk(self, keys: Iterable[Loaded], limit: int, *, rounds: bool = False) -> Risk | None:
        """Return the worst case of `peak`, if bindings or the order can take it over a limit.

        With `rounds`, every sender and gateway can also round its rotation up.
        """
        of_kinds = filter(None, self._numbers(keys))
        risks = (self._risk_at(nodes, limit, rounds=rounds) for nodes in of_kinds)
        return max(filter(None, risks), default=None)

    def _risk_at(self, nodes: Sequence[int], limit: int, *, rounds: bool) -> Risk | None:
        flows = self._flows
        expected = flows.circuit.messages[nodes].sum(axis=0)
        stakes = self._turns.stakes_in(nodes, limit)
        rises = (flows.messages_at(put) * stake.gains.max(axis=0) for put, stake in stakes.items())
        # The messages are read only if it matters how they are ordered or divided among handles.
        ceiling = expected + self._bindings.ceiling(nodes) + sum(rises)
        # No route is rounded by a whole message.
        if round(ceiling.max()) + (flows.route_count if rounds else 0) <= limit:
            return None
        rounded = self._rounding(nodes, 1) if rounds else []
        if round((ceiling + sum(gain for _, gain in rounded)).max()) <= limit:
            return None
        by_order = self._turns.rise(stakes)
        by_rounding = self._beyond_order(rounded, stakes, by_order)
        by_bindings, reasons = self._bindings.shift(nodes)
        most = expected + by_order + by_bindings + by_rounding
        hour = most.argmax()
        if round(most[hour]) <= max(limit, round(expected.max())):
            return None
        causes = [(by_order, ORDER_REASON), (by_bindings, reasons[hour])]
        _, reason = max([*causes, (by_rounding, ROTATION_REASON)], key=lambda each: each[0][hour])
        return Risk(round(most[hour]), reason)

    def floor(self, keys: Iterable[Loaded], limit: int) -> Risk:
        """Return the best case of `peak`: what some hour has wherever the messages go."""
        return max(self._floor_at(nodes, limit) for nodes in self._numbers(keys) if nodes)

    def _floor_at(self, nodes: Sequence[int], limit: int) -> Risk:
        stakes = self._turns.stakes_in(nodes, limit)
        losses = {put: Stake(-stake.parts, stake.shares) for put, stake in stakes.items()}
        by_order = self._turns.rise(losses)
        by_bindings, reasons = self._bindings.downward.shift(nodes)
        by_rounding = self._beyond_order(self._rounding(nodes, -1), stakes, by_order)
        least = self._flows.circuit.messages[nodes].sum(axis=0) - by_order - by_bindings
        least -= by_rounding
        hour = least.argmax()
        causes = [(by_bindings, reasons[hour]), (by_order, ORDER_REASON)]
        _, reason = max([*causes, (by_rounding, ROTATION_REASON)], key=lambda each: each[0][hour])
        return Risk(floor(round(least[hour], _DIGITS)), reason)

    def _rounding(self, nodes: Sequence[int], sign: int) -> list[tuple[list[Put], ByHour]]:
        """Return the puts of each rotation, and what its rounding can add to some nodes.

        With the sign -1, return what it can take away.
        """
        flows = self._flows
        reach = flows.circuit.reach(np.array(nodes))
        rotations: dict[object, tuple[NDArray[np.float64], list[Put]]] = {}
        for number in np.flatnonzero(reach.any(axis=1)).tolist():
            put = flows.nodes.keys[number]
            if isinstance(put, Put) and put in flows.places and len(flows.places[put].routes) > 1:
                parts = flows.parts_by_route(put, reach).round(_DIGITS)
                key = (put.qmgr, flows.places[put].routes, parts.tobytes())
                rotations.setdefault(key, (parts, []))[1].append(put)
        rounded = []
        for parts, puts in rotations.values():
            expected = np.sum([flows.messages_at(put) * flows.route_shares(put) for put in puts], 0)
            rounded.append((puts, rounding_gain(expected.round(_DIGITS), sign * parts)))
        return rounded

    def _beyond_order(
        self,
        rounded: Sequence[tuple[list[Put], ByHour]],
        in_turn: Collection[Put],
        by_order: ByHour,
    ) -> ByHour:
        """Return what rounding adds to `by_order`, whose trials count whole messages already."""
        tried = (each for each in rounded if any(put in in_turn for put in each[0]))
        counted = np.minimum(self._unbound_total(tried), by_order.clip(min=0))
        return np.asarray(self._unbound_total(rounded) - counted)

    def _unbound_total(self, rounded: Iterable[tuple[list[Put], ByHour]]) -> ByHour:
        """Add up the results of `_rounding`. What bindings can move includes their rounding."""
        total = np.zeros(len(self.hours))
        for puts, gain in rounded:
            bound = (put for put in puts if gain.any() and self._flows.places[put].is_bound)
            total += np.where(sum(self._bindings.movable(put) for put in bound) > 0, 0.0, gain)
        return total

    def shifts_by_order(self, stakes: Iterable[tuple[Put, Stake]]) -> list[list[Extent]]:
        """Return what the order adds to some stakes in the whole period, by group and trial.

        A stake's parts are for all messages of its place. Those of one place are added up.
        """
        joined: dict[Put, Stake] = {}
        for put, stake in stakes:
            earlier = joined.get(_place_for(put))
            parts = stake.parts + (earlier.parts if earlier else 0)
            joined[_place_for(put)] = Stake(parts, stake.shares)
        return self._turns.total_shifts(self._turns.contested(joined))

    def messages_at(self, put: Put) -> float:
        """Return a place's messages in the whole period."""
        put = _place_for(put)
        return float(self._flows.messages_at(put).sum()) if put in self._flows.places else 0.0

    def place(self, put: Put) -> "Place | None":
        """Return what a put does with its messages; None if none of the traffic can make it."""
        return self._flows.places.get(_place_for(put))

    def competing_turns(self, put: Put) -> float:
        """Return the turns that a message of a place takes from puts with other routes."""
        put = _place_for(put)
        if put not in self._flows.sampled:
            return 0.0
        return float(self._flows.turns_at(put).sum()) / (self.messages_at(put) or 1)

    def takes_turns(self, put: Put) -> bool:
        """Return whether other puts take turns on a place's channels."""
        return self._turns.rotation_of(_place_for(put)) is not None

    def is_competing(self, put: Put) -> bool:
        """Return whether puts with other routes take turns on a place's channels."""
        return _place_for(put) in self._flows.sampled

    def competing_shares(self, put: Put) -> Mapping[ChannelKey, float]:
        """Return a place's shares in the whole period, if other queues clearly take its turns."""
        flows = self._flows
        put = _place_for(put)
        if put not in flows.sampled or not flows.sample_sizes[put]:
            return {}
        weights = flows.places[put].shares
        messages = flows.messages_at(put)
        shares = {
            key: float(flows.route_share(put, key, share) @ messages / (messages.sum() or 1))
            for key, share in weights.items()
        }
        noise = _DEVIATIONS * sqrt(0.25 / flows.sample_sizes[put])
        is_clear = messages.any() and any(abs(shares[key] - weights[key]) > noise for key in shares)
        return shares if is_clear else {}

    def _numbers(self, keys: Iterable[Loaded]) -> tuple[list[int], list[int]]:
        """Return the nodes of the queues among some keys, and those of the others."""
        size = len(self._estimates)  # A later case can number more nodes.
        queues: list[int] = []
        others: list[int] = []
        for key in keys:
            number = self._flows.nodes.numbers.get(key, size)
            if number < size:
                (queues if isinstance(key, QueueOn) else others).append(number)
        return queues, others

    def _loaded(self, is_selected: NDArray[np.bool_]) -> list[Loaded]:
        keys = (self._flows.nodes.keys[number] for number in np.flatnonzero(is_selected).tolist())
        return [key for key in keys if isinstance(key, Loaded)]


def loads_during(
    paths: Paths, traffic: HourlyPuts, cases: Sequence[OutageCase] = ((),), factor: float = 1.0
) -> Iterator[tuple[OutageCase, Loads]]:
    """Yield the loads during each case of outages, in order. The empty case has no failure.

    `paths` can be those after a change. Pass all cases at once, because they share the planning.

    Raises:
        UnknownOutageError: an outage names something that the snapshot does not have.
    """
    usual = _Flows(paths, traffic.times(factor))
    usual_bindings = _Bindings(usual)
    orders = _Orders(usual, factor, traffic.orders)
    for case, flow_hops in flow_hops_during(paths, usual.flow_hops, cases):
        flows = usual.copy()
        estimates = flows.alter(flow_hops, down_qmgrs(case))
        bindings = _Bindings(flows, usual_bindings)
        yield case, Loads(traffic.hours, flows, estimates, bindings, _Turns(flows, orders))


class Place(NamedTuple):
    """What a put does with its messages.

    Attributes:
        moves: (route's channel, where messages go, their share). The channel is None without a
            cluster route. A message that a channel carries has a move to that, and one beyond it.
        routes: those among which it takes its turns in the rotation.
        shares: the share of each route's channel, if the put has the rotation to itself.
    """

    moves: Sequence[tuple[ChannelKey | None, Put | Loaded, float]]
    routes: tuple[Route, ...]
    shares: Mapping[ChannelKey, float]
    hop: Hop
    is_bound: bool


class _Swing(NamedTuple):
    """How a bound place can shift the load of the queues and channels that it leads to.

    Attributes:
        targets: the nodes whose load depends on its route.
        room: by target and hour, how much more of a message the best route brings than is expected,
            or how much less the worst one.
        span: by target, how much more the best route brings than the worst.
        passed: the places on the way, including its own.
    """

    targets: NDArray[np.int64]
    room: NDArray[np.float64]
    span: NDArray[np.float64]
    passed: frozenset[Put]


def _place_for(put: Put) -> Put:
    # Only a persistent message can be refused for what it is, by a temporary queue.
    is_plain = put.persistence == Persistence.NO
    return replace(put, persistence=Persistence.UNKNOWN) if is_plain else put


def _place_of(flow_hop: FlowHop, *, is_reached_by_channel: bool) -> Place:
    moves: list[tuple[ChannelKey | None, Put | Loaded, float]] = []
    shares: dict[ChannelKey, float] = {}
    carried = set()
    for transfer in flow_hop.transfers:
        route = transfer.branch and transfer.branch.route
        key = (route[c.DEST_QMGR], route[c.CHANNEL]) if route else None
        if key:
            shares[key] = transfer.share
        crossing = transfer.crossing
        if crossing and (crossing.wait or crossing.failure):
            continue
        # A publication crosses a channel once, however many subscribers are behind it.
        if crossing and id(transfer.branch) not in carried:
            carried.add(id(transfer.branch))
            link = crossing.link
            channel = ChannelFrom(link.channel or link.xmitq, link.qmgr, link.dest)
            moves += [(key, channel, transfer.share), (key, Intake(link.dest), transfer.share)]
        if transfer.to:
            moves.append((key, transfer.to, transfer.share))
        elif transfer.ending and transfer.ending.has_arrived:
            queue = QueueOn(transfer.ending.queue, transfer.ending.qmgr)
            moves.append((key, queue, transfer.share))
    is_bound = keeps_its_choice(flow_hop.hop, is_by_channel=is_reached_by_channel)
    is_one_handle = is_bound and (is_reached_by_channel or flow_hop.hop.place.via == Via.CLUSTER)
    routes = () if is_one_handle else routes_in_rotation(flow_hop.hop)
    return Place(moves, routes, shares, flow_hop.hop, is_bound)


class _Flows:
    """The messages at every place, queue and channel.

    Attributes:
        flow_hops: those of the places that the puts can reach without a failure.
        sampled: the shares of the places that compete for channels, by channel.
        sample_sizes: the number of choices on which each of those rests.
        changed: the places whose routes or shares differ from those that were copied.
    """

    def __init__(self, paths: Paths, traffic: HourlyPuts) -> None:
        self._hours = traffic.hours
        self.handles = traffic.handles
        self.silenced: list[Put] = []
        self.by_factor = paths.rule_set.semantics.by_factor
        self.puts: dict[Put, ByHour] = defaultdict(lambda: np.zeros(len(traffic.hours)))
        for put, messages in traffic.messages.items():
            if put.qmgr not in paths.network.down:
                self.puts[_place_for(put)] += messages
        self.flow_hops = _reached_flow_hops(paths, self.puts)

        self.nodes = _Nodes()
        self.circuit = Circuit(len(traffic.hours))
        self.places: dict[Put, Place] = {}
        self.sampled: dict[Put, Mapping[ChannelKey, ByHour]] = {}
        self._estimates = np.zeros(0, np.uint8)
        self.sample_sizes: dict[Put, int] = {}
        self._samples = Memo(_KEPT_SAMPLES)
        self.changed: set[Put] = set()
        self._uneven: list[Rotation] = []
        self._had_messages = np.zeros(0, np.bool_)
        self._follow(self.flow_hops)
        self._add(self.puts, 1)
        rotations = self._balance()
        self.circuit.compact()
        # A failure can change what any of them gets, and there is about one for each channel.
        channels = set().union(*(rotation.channels for rotation in rotations))
        self._is_small = len(rotations) * len(channels) * len(self._hours) <= _MAX_SAMPLED_HOURS

    def copy(self) -> "_Flows":
        """Return flows that can be altered separately."""
        flows = copy(self)
        flows.changed = set()
        own = ("circuit", "places", "sampled", "sample_sizes", "_estimates")
        vars(flows).update({name: getattr(self, name).copy() for name in own})
        return flows

    def alter(self, flow_hops: Mapping[Put, FlowHop], down: frozenset[str]) -> NDArray[np.uint8]:
        """Give some places other hops, and take away the puts of queue managers that are down.

        Return each node's bits of `Estimate`.
        """
        self._follow(flow_hops)
        self.silenced = [put for put in self.puts if put.qmgr in down]
        self._add(self.silenced, -1)
        if self._is_small and (flow_hops or self.silenced):
            self._balance()
        return self.circuit.spread(self._estimates)

    def own_messages(self, put: Put) -> ByHour:
        """Return the messages at a place that applications put, and not a channel."""
        if put not in self.puts or put.via == Via.CLUSTER:
            return np.zeros(len(self._hours))
        return self.circuit.messages[self.nodes.numbers[_OwnPuts(put)]]  # type: ignore[no-any-return]

    def route_share(self, put: Put, key: ChannelKey, share: float) -> ByHour:
        """Return a route's share in each hour, given its share by the weights."""
        shares = np.full(len(self._hours), share)
        if sampled := self.sampled.get(put):
            # The weights divide the rest: an hour that the sample lacks, or a lost route's share.
            rest = 1 - sum(sampled.get(other, 0.0) for other in self.places[put].shares)
            return np.asarray(sampled.get(key, 0.0) + rest * shares)
        return shares

    def route_shares(self, put: Put) -> NDArray[np.float64]:
        """Return the shares of a place's routes, by route and hour."""
        return np.array(
            [self.route_share(put, *route) for route in self.places[put].shares.items()]
        )

    def parts_by_route(self, put: Put, reach: NDArray[np.float64]) -> NDArray[np.float64]:
        """Return by route and hour what a message of a place adds, given each node's `reach`."""
        place = self.places[put]
        parts = {key: np.zeros(reach.shape[1]) for key in place.shares}
        for key, target, _ in place.moves:
            if key:
                parts[key] += reach[self.nodes.numbers[target]]
        return np.array(list(parts.values()))

    @property
    def route_count(self) -> int:
        return sum(len(place.routes) for place in self.places.values())

    def _add(self, puts: Collection[Put], sign: int) -> None:
        nodes = np.array([self.nodes.numbers[_OwnPuts(put)] for put in puts], np.int64)
        self.circuit.add(nodes, sign * np.array([self.puts[put] for put in puts]))

    def _follow(self, flow_hops: Mapping[Put, FlowHop]) -> None:
        for put, flow_hop in flow_hops.items():
            self.places[put] = _place_of(flow_hop, is_reached_by_channel=put not in self.puts)
        self._connect(flow_hops)
        self._note((put for put in flow_hops if self.places[put].is_bound), Estimate.BINDING)

    def _connect(self, puts: Iterable[Put]) -> None:
        edges = {}
        for put in puts:
            self.changed.add(put)
            onward = self._edges_of(put)
            edges[self.nodes.number(put)] = onward
            if put in self.puts:
                edges[self.nodes.number(_OwnPuts(put))] = self._edges_of_own(put, onward)
        size = len(self.nodes.keys)
        self._estimates = np.pad(self._estimates, (0, size - len(self._estimates)))
        self.circuit.grow(size)
        self.circuit.connect(edges)

    def _edges_of(self, put: Put) -> Edges:
        place = self.places[put]
        shares = np.empty((len(place.moves), len(self._hours)))
        shares.T[:] = [share for _, _, share in place.moves]
        if put in self.sampled:
            by_key = {key: share for key, _, share in place.moves}
            by_hour = {
                key: self.route_share(put, key, share) for key, share in by_key.items() if key
            }
            for row, (key, _, _) in enumerate(place.moves):
                if key:
                    shares[row] = by_hour[key]
        targets = np.array([self.nodes.number(target) for _, target, _ in place.moves], np.int64)
        return Edges(np.full(len(targets), self.nodes.number(put)), targets, shares)

    def _edges_of_own(self, put: Put, onward: Edges) -> Edges:
        """Pass an application's puts to their place, and count those that stay as intake."""
        moves = self.places[put].moves
        stays = [isinstance(target, QueueOn) and target.host == put.qmgr for _, target, _ in moves]
        shares = np.array([np.ones(len(self._hours)), onward.shares[stays].sum(axis=0)])
        nodes = np.array([self.nodes.number(put), self.nodes.number(Intake(put.qmgr))])
        return Edges(np.full(2, self.nodes.number(_OwnPuts(put))), nodes, shares)

    def _balance(self) -> list[Rotation]:
        """Give competing puts the shares that they have together. Return their rotations."""
        touched = self._qmgrs_with_new_rotations()
        uneven = [rotation for rotation in self._uneven if rotation.qmgr not in touched]
        for rotation in self.rotations(put for put in self.places if put.qmgr in touched):
            choosing = [put for put, routes in rotation.routes.items() if len(routes) > 1]
            if choosing and rotation.is_uneven:
                uneven.append(rotation)
                self._note(choosing, Estimate.COMPETITION)
            elif len({self.places[put].hop.plan[c.RESOLVED_OBJECT] for put in choosing}) > 1:
                self._note(choosing, Estimate.ORDER)
        self._uneven = uneven

        for _ in range(_BALANCING_ROUNDS):
            before = self.sampled
            self.sampled = {}
            for rotation in uneven:
                self.sampled |= self._sample(rotation)
            puts = before | self.sampled
            changed = [put for put in puts if before.get(put) is not self.sampled.get(put)]
            if not changed:
                break
            self._connect(changed)
        return uneven

    def _qmgrs_with_new_rotations(self) -> set[str]:
        """Return the queue managers on which the routes, or the places in use, have changed.

        A failure leaves the rotations of most as they were when these flows were last balanced.
        """
        has_messages = self.circuit.messages.round(_DIGITS).any(axis=1)
        had_messages = np.pad(self._had_messages, (0, len(has_messages) - len(self._had_messages)))
        self._had_messages = has_messages
        switched = np.flatnonzero(has_messages != had_messages).tolist()
        keys = chain(self.changed, (self.nodes.keys[number] for number in switched))
        return {key.qmgr for key in keys if isinstance(key, Put)}

    def rotations(self, puts: Iterable[Put]) -> Iterator[Rotation]:
        by_qmgr = defaultdict(list)
        for put in puts:
            place = self.places[put]
            # A put without messages takes no turn from the others. Nor do opens that we ignore.
            is_counted = place.routes and (self.handles or not place.is_bound)
            if is_counted and self.messages_at(put).any():
                by_qmgr[put.qmgr].append((put, place.routes))
        for of_qmgr in by_qmgr.values():
            yield from rotations_of(of_qmgr)

    def _sample(self, rotation: Rotation) -> dict[Put, Mapping[ChannelKey, ByHour]]:
        """Return the shares of a rotation's puts, by channel. Equal inputs give the same object."""
        puts = sorted(rotation.routes)
        routes = [rotation.routes[put] for put in puts]
        messages = [self.turns_at(put) for put in puts]
        self.sample_sizes.update(zip(puts, sample_of(messages).sum(axis=1).tolist(), strict=True))

        def sample() -> dict[Put, Mapping[ChannelKey, ByHour]]:
            sampled = sampled_shares(routes, messages, by_factor=self.by_factor)
            return {
                put: {route.key: share for route, share in zip(of_put, shares, strict=True)}
                for put, of_put, shares in zip(puts, routes, sampled, strict=True)
            }

        return self._samples.get((*puts, *routes, np.array(messages).tobytes()), sample)

    def turns_at(self, put: Put) -> ByHour:
        place = self.places[put]
        if place.is_bound and self.handles:
            return (self.own_messages(put) * self.handles.choosing(place.hop)).round(_DIGITS) + 0.0
        return self.messages_at(put)

    def messages_at(self, put: Put) -> ByHour:
        # Adding 0.0 turns a rounded -0.0 into 0.0.
        return self.circuit.messages[self.nodes.numbers[put]].round(_DIGITS) + 0.0  # type: ignore[no-any-return]

    def _note(self, puts: Iterable[Put], reason: Estimate) -> None:
        self._estimates[[self.nodes.numbers[put] for put in puts]] |= _BITS[reason]


class _Bindings:
    """The most that bound messages can add to the loads of some flows, or take away if not `is_up`.

    Each binding adds what it can by itself, so the result holds whatever the others do. A failure
    changes few places, and the others keep what was worked out for the `usual` flows.
    """

    def __init__(
        self, flows: _Flows, usual: "_Bindings | None" = None, *, is_up: bool = True
    ) -> None:
        self._flows = flows
        self._usual = usual
        self._is_up = is_up
        self._fractions: dict[Put, ByHour] = {}

    @cached_property
    def downward(self) -> "_Bindings":
        """The same for what they can take away, where later bindings choose the other extreme."""
        return _Bindings(self._flows, self._usual and self._usual.downward, is_up=False)

    def ceiling(self, nodes: Sequence[int]) -> ByHour:
        """Return what some nodes gain if every bound message takes the route to them."""
        messages = self._flows.circuit.messages
        if not self.swings:
            return np.zeros(messages.shape[1])
        sources, targets, rise, _ = self._rows
        rows = np.flatnonzero(np.isin(targets, nodes))
        return (messages[sources[rows]] * rise[rows]).sum(axis=0)

    def shift(self, nodes: Sequence[int]) -> tuple[ByHour, list[str]]:
        """Return the most that bindings add to some nodes or take away, and by hour the cause."""
        flows = self._flows
        hours = flows.circuit.messages.shape[1]
        if not self.swings:
            return np.zeros(hours), [""] * hours
        sources, targets, room, span = self._rows
        rows = np.flatnonzero(np.isin(targets, nodes))
        gains = flows.circuit.messages[sources[rows]] * room[rows]
        if not gains.any():
            return np.zeros(hours), [""] * hours
        puts = [cast("Put", flows.nodes.keys[source]) for source in sources[rows].tolist()]
        own = np.array([flows.own_messages(put) for put in puts])
        forwarded = flows.circuit.messages[sources[rows]] - own
        movable = own * np.array([self.movable(put) for put in puts])
        gains = np.minimum(gains, (movable + forwarded) * span[rows, None])
        reasons = [
            flows.handles.reason(flows.places[puts[row]].hop)
            if flows.handles and movable[row, hour] > forwarded[row, hour]
            else channel_reason(puts[row].qmgr)
            for hour, row in enumerate(gains.argmax(axis=0))
        ]
        return gains.sum(axis=0), reasons

    def movable(self, put: Put) -> ByHour:
        """Return the fraction of a place's own messages that can be on any of its routes."""
        flows = self._flows
        if self._usual and put not in flows.changed:
            return self._usual.movable(put)
        if not flows.handles or put not in flows.puts:
            return np.ones(flows.circuit.messages.shape[1])
        if put not in self._fractions:
            hop = flows.places[put].hop
            self._fractions[put] = flows.handles.movable(hop, is_competing=put in flows.sampled)
        return self._fractions[put]

    @cached_property
    def swings(self) -> dict[Put, _Swing]:
        usual = self._usual.swings if self._usual else {}
        return {
            put: usual[put]
            if put in usual and usual[put].passed.isdisjoint(self._flows.changed)
            else self._swing_of(put)
            for put, place in self._flows.places.items()
            if place.is_bound and place.shares
        }

    @cached_property
    def _rows(self) -> tuple[Nodes, Nodes, NDArray[np.float64], NDArray[np.float64]]:
        """The node of each swing's place, once for each target, and the swings' arrays joined."""
        places = [self._flows.nodes.numbers[put] for put in self.swings]
        targets, room, span, _ = zip(*self.swings.values(), strict=True)
        sources = np.repeat(places, [len(of_place) for of_place in targets])
        return sources, np.concatenate(targets), np.concatenate(room), np.concatenate(span)

    def _swing_of(self, put: Put) -> _Swing:
        flows = self._flows
        place = flows.places[put]
        passed: dict[Put, _Reach] = {}
        routes = self._reach_by_route(put, passed)
        for key, target, _ in place.moves if put in flows.puts else ():
            if isinstance(target, QueueOn) and target.host == put.qmgr:
                routes[key][Intake(put.qmgr)] = 1.0  # As in `_edges_of_own`.
        loads = list(dict.fromkeys(chain.from_iterable(routes.values())))
        parts = np.array([[routes[key][load] for key in place.shares] for load in loads])
        parts = parts.reshape(len(loads), len(place.shares))
        targets = np.array([flows.nodes.number(load) for load in loads], np.int64)
        gains = parts if self._is_up else -parts
        room = gains.max(axis=1, keepdims=True) - gains @ flows.route_shares(put)
        return _Swing(targets, room, np.ptp(parts, axis=1), frozenset(passed))

    def _reach_by_route(
        self, put: Put, passed: dict[Put, _Reach]
    ) -> dict[ChannelKey | None, _Reach]:
        passed[put] = {}  # This ends a loop.
        place = self._flows.places[put]
        routes: dict[ChannelKey | None, _Reach] = defaultdict(lambda: defaultdict(float))
        for key, target, share in place.moves:
            onward = self._reach(target, passed) if isinstance(target, Put) else {target: 1.0}
            for load, part in onward.items():
                routes[key][load] += part * share / (place.shares[key] if key else 1)
        return routes

    def _reach(self, put: Put, passed: dict[Put, _Reach]) -> _Reach:
        if put in passed or put not in self._flows.places:
            return passed.get(put, {})
        place = self._flows.places[put]
        reach: _Reach = defaultdict(float)
        routes = self._reach_by_route(put, passed)
        extreme = max if self._is_up else min
        for key, of_route in routes.items():
            for load, part in of_route.items():
                if place.is_bound:
                    others = (routes.get(other, {}).get(load, 0.0) for other in place.shares)
                    reach[load] = extreme([part, *others])
                else:
                    reach[load] += part * (place.shares[key] if key else 1)
        passed[put] = reach
        return reach


class _Orders:
    """The real order of the puts, which all cases share. It is read once, when first needed.

    Attributes:
        replays: the trials of each group, by its stops. Most failures leave those as they are.
    """

    def __init__(self, usual: _Flows, factor: float, already_read: Memo) -> None:
        self._usual = usual
        self._already_read = already_read
        self.factor = factor
        self.replays = Memo(_KEPT_SAMPLES)

    @cached_property
    def groups(self) -> list[dict[Put, ByHour]]:
        """The puts whose messages take turns on the same queue managers, with their messages."""
        flows = self._usual
        if not (flows.handles and flows.handles.are_stored):
            return []
        sharing: dict[str, frozenset[str]] = {}
        for put in flows.puts:
            turning = (place for place in _later_places(flows, [put]) if flows.places[place].routes)
            qmgrs = {put.qmgr, *(place.qmgr for place in turning)}
            joined = frozenset(qmgrs).union(*(sharing.get(qmgr, ()) for qmgr in qmgrs))
            sharing |= dict.fromkeys(joined, joined)
        groups: dict[frozenset[str], dict[Put, ByHour]] = defaultdict(dict)
        for put, messages in flows.puts.items():
            groups[sharing[put.qmgr]][put] = messages / self.factor
        return [group for group in groups.values() if len(group) > 1]

    @cached_property
    def sources(self) -> Nodes:
        """The nodes at which the messages start."""
        return np.array([self._usual.nodes.numbers[_OwnPuts(put)] for put in self._usual.puts])

    @cached_property
    def places(self) -> list[set[Put]]:
        """The places that each group reaches without a failure."""
        return [set(_later_places(self._usual, group)) for group in self.groups]

    @cached_property
    def read(self) -> list[Order]:
        handles = cast("Handles", self._usual.handles)
        hours = cast("list[datetime]", handles.hours)
        puts = tuple(map(tuple, self.groups))
        return self._already_read.get(puts, lambda: read_orders(handles.lake, self.groups, hours))


class _Turns:
    """What the real order of the puts adds to the loads of some flows, or takes from them."""

    def __init__(self, flows: _Flows, orders: _Orders) -> None:
        self._flows = flows
        self._orders = orders
        self._rotations: dict[str, dict[Put, Rotation]] = {}
        self._replays: dict[tuple[int, int], dict[Put, NDArray[np.int64]]] = {}

    def reordered(self) -> NDArray[np.bool_]:
        """Return by node whether a failure can alter its turns, even if not its expected load."""
        flows = self._flows
        flags = np.zeros(len(flows.circuit.messages), np.uint8)
        for number in self._touched:
            flags[[flows.nodes.numbers[put] for put in self._orders.groups[number]]] = 1
        return flows.circuit.spread(flags) > 0

    def rotation_of(self, put: Put) -> Rotation | None:
        """Return the rotation that a place shares with other puts; None if it has its own."""
        if put.qmgr not in self._rotations:
            rotations = self._flows.rotations(self._by_qmgr.get(put.qmgr, ()))
            shared = [rotation for rotation in rotations if len(rotation.routes) > 1]
            self._rotations[put.qmgr] = {own: each for each in shared for own in each.routes}
        return self._rotations[put.qmgr].get(put)

    def stakes_in(self, nodes: Sequence[int], limit: int) -> dict[Put, Stake]:
        """Return the places at which the order of the puts can take some nodes over a limit."""
        flows = self._flows
        if not self._orders.groups:
            return {}
        reach = flows.circuit.reach(np.array(nodes))
        sources = self._orders.sources
        every_message = flows.circuit.messages[sources] * np.ceil(reach[sources].round(_DIGITS))
        if round(every_message.sum(axis=0).max()) <= limit:
            return {}
        stakes = {}
        for number in np.flatnonzero(reach.any(axis=1)).tolist():
            put = flows.nodes.keys[number]
            if not isinstance(put, Put) or put not in flows.places:
                continue
            place = flows.places[put]
            if len(place.routes) > 1 and self.rotation_of(put):
                stakes[put] = Stake(flows.parts_by_route(put, reach), flows.route_shares(put))
        return self.contested(stakes)

    def contested(self, stakes: Mapping[Put, Stake]) -> dict[Put, Stake]:
        """Leave out the places at which the order cannot matter."""
        has_same_total: dict[int, bool] = {}
        contested = {}
        for put, stake in stakes.items():
            rotation = self.rotation_of(put)
            if not rotation or not stake.gains.round(_DIGITS).any():
                continue
            if id(rotation) not in has_same_total:
                # If all puts of a rotation count alike, what one gains another loses.
                has_same_total[id(rotation)] = not rotation.is_uneven and all(
                    other in stakes and np.allclose(stakes[other].parts, stake.parts)
                    for other in rotation.routes
                )
            if not has_same_total[id(rotation)]:
                contested[put] = stake
        return contested

    def rise(self, stakes: Mapping[Put, Stake]) -> ByHour:
        """Return the most that the order adds in each hour, wherever the rotations stand."""
        by_trial = np.zeros((_FIRST_TRIALS, self._flows.circuit.messages.shape[1]))
        for number, order, shifts, variance in self._shifts(stakes):
            # A pattern counts with its worst start. Chance counts as it fell, and only in whole
            # hours. Senders' chances even out, so they must not all start at the same host.
            is_pattern = _is_clear(shifts, variance) | _is_clear_in_all(order, shifts, variance)
            by_chance = np.roll(shifts[:_FIRST_TRIALS], number, axis=0) * (order.scales == 1)
            rise = np.where(is_pattern, shifts.max(axis=0), by_chance)
            np.add.at(by_trial.T, order.hours, (rise * order.scales).T)
        return by_trial.max(axis=0) * self._orders.factor

    def total_shifts(self, stakes: Mapping[Put, Stake]) -> list[list[Extent]]:
        """Return what patterns in the order add in the whole period, by group and trial."""
        by_group = []
        for number, order, shifts, variance in self._shifts(stakes):
            # A whole hour continues the rotation of the one before. A stretch starts anywhere.
            is_whole = order.scales == 1
            in_whole = shifts[:, is_whole].sum(axis=1) * _is_clear_in_all(order, shifts, variance)
            in_others = shifts * order.scales * (_is_clear(shifts, variance) & ~is_whole)
            messages = np.sum(list(self._orders.groups[number].values()), axis=0)
            unread = messages.sum() / messages[np.unique(order.hours)].sum()
            least = unread * (in_whole + in_others.min(axis=0).sum())
            most = unread * (in_whole + in_others.max(axis=0).sum())
            by_group.append(list(map(Extent, least.tolist(), most.tolist())))
        return by_group

    def _shifts(
        self, stakes: Mapping[Put, Stake]
    ) -> Iterator[tuple[int, Order, NDArray[np.float64], NDArray[np.float64]]]:
        """Yield each group's shifts by trial and stretch, and the variance that chance gives."""
        by_group = defaultdict(list)
        for put in stakes:
            for number in self._groups_at[put]:
                by_group[number].append(put)
        for number, at_stake in by_group.items():
            # A bound message follows its handle, for which `_Bindings` allows.
            is_free = {put: self._choosing(put) == 1 for put in at_stake}
            if not any(by_hour.any() for by_hour in is_free.values()):
                continue
            order = self._orders.read[number]
            if not len(order.hours):
                continue
            free = {put: (stakes[put].gains * is_free[put], stakes[put].shares) for put in at_stake}
            shifts, variance = self._try(number, free, _FIRST_TRIALS)
            if _is_clear(shifts, variance).any() or _is_clear_in_all(order, shifts, variance):
                shifts, variance = self._try(number, free, ALL_TRIALS)
            yield number, order, shifts, variance

    def _try(
        self, number: int, gains_and_shares: Mapping[Put, tuple[ByHour, ByHour]], trials: int
    ) -> tuple[NDArray[np.float64], NDArray[np.float64]]:
        if (number, trials) not in self._replays:
            self._replays[number, trials] = self._replayed(number, trials)
        hours = self._orders.read[number].hours
        shifts = np.zeros((trials, len(hours)))
        variance = np.zeros_like(shifts)
        for put, (gains, shares) in gains_and_shares.items():
            counts = self._replays[number, trials].get(put)
            if counts is not None:
                shifts += (counts * gains[:, hours]).sum(axis=1)
                variance += counts.sum(axis=1) * (shares * gains**2).sum(axis=0)[hours]
        return shifts, variance

    def _replayed(self, number: int, trials: int) -> dict[Put, NDArray[np.int64]]:
        """Return the messages at a group's stops, by trial, route and stretch."""
        flows = self._flows
        # The puts of a queue manager that is down keep their index, but are not followed.
        puts = [None if put in flows.silenced else put for put in self._orders.groups[number]]
        stops: dict[Put, Stop] = {}
        for put in filter(None, puts):
            self._add_stop(put, stops, ())

        def make_trials() -> dict[Put, NDArray[np.int64]]:
            order = self._orders.read[number]
            counts = [
                replay(order, puts, stops, trial, by_factor=flows.by_factor)
                for trial in range(trials)
            ]
            return {put: np.array([of_trial[put] for of_trial in counts]) for put in stops}

        return self._orders.replays.get((number, trials, *puts, *stops.items()), make_trials)

    def _add_stop(self, put: Put, stops: dict[Put, Stop], path: tuple[Put, ...]) -> bool:
        """Add a place and the later ones, as far as turns are taken. Return whether any are."""
        place = self._flows.places.get(put)
        if put in stops or put in path or place is None:
            return put in stops
        onward: dict[ChannelKey | None, Put | None] = dict.fromkeys(place.shares or [None])
        onward |= {
            key: target
            for key, target, _ in place.moves
            if isinstance(target, Put) and self._add_stop(target, stops, (*path, put))
        }
        heights = [stops[later].height for later in onward.values() if later]
        if place.routes or heights:
            routes = tuple({route.key: route for route in place.routes}.values())
            choosing = tuple(self._choosing(put).tolist())
            stops[put] = Stop(routes, tuple(onward.values()), choosing, 1 + max(heights, default=0))
        return put in stops

    def _choosing(self, put: Put) -> ByHour:
        """Return the fraction of a place's messages that take a turn."""
        place = self._flows.places[put]
        if place.routes and place.is_bound and self._flows.handles:
            return self._flows.handles.choosing(place.hop)
        return np.full(self._flows.circuit.messages.shape[1], float(bool(place.routes)))

    @cached_property
    def _touched(self) -> list[int]:
        """The groups of which the failure alters some place."""
        altered = self._flows.changed.union(self._flows.silenced)
        places = enumerate(self._orders.places)
        return [number for number, usual in places if not altered.isdisjoint(usual)]

    @cached_property
    def _groups_at(self) -> dict[Put, list[int]]:
        places = self._orders.places.copy()
        for number in self._touched:
            places[number] = set(_later_places(self._flows, self._orders.groups[number]))
        groups = defaultdict(list)
        for number, of_group in enumerate(places):
            for put in of_group:
                groups[put].append(number)
        return groups

    @cached_property
    def _by_qmgr(self) -> dict[str, list[Put]]:
        return group_by(self._flows.places, attrgetter("qmgr"))


def _is_clear(shifts: NDArray[np.float64], variance: NDArray[np.float64]) -> NDArray[np.bool_]:
    """Return by stretch whether some trial's shift is more than chance would give."""
    return np.asarray((np.abs(shifts) > _DEVIATIONS * np.sqrt(variance) + 1).any(axis=0))


def _is_clear_in_all(
    order: Order, shifts: NDArray[np.float64], variance: NDArray[np.float64]
) -> bool:
    """Return whether the whole hours together show a pattern, as those of few messages can."""
    is_whole = order.scales == 1
    return bool(_is_clear(shifts[:, is_whole].sum(axis=1), variance[:, is_whole].sum(axis=1)))


def _later_places(flows: _Flows, puts: Iterable[Put]) -> list[Put]:
    """Return some places, and all that they lead to."""
    places = among(puts, flows.places)
    found = set(places)
    for put in places:  # The list grows as further places are found.
        for _, target, _ in flows.places[put].moves:
            if isinstance(target, Put) and target in flows.places and target not in found:
                found.add(target)
                places.append(target)
    return places


def _reached_flow_hops(paths: Paths, puts: Iterable[Put]) -> dict[Put, FlowHop]:
    """Return the hops of some puts, and of all puts that they lead to."""
    pending = list(puts)
    paths.explore(pending)
    flow_hops = {}
    for put in pending:  # The list grows as further puts are found.
        if put not in flow_hops and put in paths.flow_hops:
            flow_hops[put] = paths.flow_hops[put]
            pending += flow_hops[put].next_puts
    return flow_hops
