"""Pass each hour's puts along their paths, and add up what every host and channel gets.

A *place* is a put on one queue manager, by an application or a channel. It passes its messages on
to queues, channels and later places. A failure alters the routes of a few places, and `Circuit`
passes on the difference.

Those loads are expected values. A limit is only safe if it also holds wherever the bound messages
go, which `Loads.risk` checks.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from copy import copy
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from functools import cached_property
from math import sqrt
from typing import Final, NamedTuple, cast

import numpy as np
from numpy.typing import NDArray

from clwl_spark.analyses.load.circuit import Circuit, Edges, Nodes
from clwl_spark.analyses.load.handles import ByHour, channel_reason
from clwl_spark.analyses.load.rotation import (
    Rotation,
    rotations_of,
    routes_in_rotation,
    sample_of,
    sampled_shares,
)
from clwl_spark.analyses.load.traffic import HourlyPuts
from clwl_spark.checks.binding_notes import keeps_its_choice
from clwl_spark.mq.algorithm.shares import ChannelKey, Route
from clwl_spark.mq.vocabulary import Persistence, Via
from clwl_spark.paths.changes.outages import OutageCase, down_qmgrs, steps_during
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Hop, Put
from clwl_spark.paths.steps import Step
from clwl_spark.snapshots.snapshot import Memo
from clwl_spark.tables import columns as c

_DIGITS: Final = 6
_BALANCING_ROUNDS: Final = 3
"""A sender's shares decide what a gateway gets, and so its shares. Each round settles one hop."""
_DEVIATIONS: Final = 4
"""A sample's share is within this many standard deviations of the real one."""
_KEPT_SAMPLES: Final = 1_000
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


Loaded = QueueOn | ChannelFrom | Intake


class _OwnPuts(NamedTuple):
    """The messages that applications make at a place, to which a channel can also bring some."""

    put: Put


_Node = Put | _OwnPuts | Loaded
_Reach = dict[Loaded, float]
"""The most that one message can add to each load."""


class Estimate(StrEnum):
    """Why a load can differ from that of a replay by more than one rotation."""

    BINDING = "a bound handle or group stays with one host, which can get more than its share"
    COMPETITION = "queues with different hosts share a rotation, so the order of the puts matters"
    ORDER = "queues share a rotation, so the order of the puts decides each queue's part"


class Peak(NamedTuple):
    """The messages of the busiest hour. `hour` is None without messages, or for stated puts."""

    messages: float
    hour: datetime | None
    estimates: frozenset[Estimate] = frozenset()


class Risk(NamedTuple):
    """The most messages that bindings allow in an hour, and the binding that adds the most."""

    messages: int
    reason: str


_BITS: Final = {reason: 1 << position for position, reason in enumerate(Estimate)}


class _Nodes:
    """Numbers the places, queues and channels. All cases share it, so a number never changes."""

    def __init__(self) -> None:
        self.keys: list[_Node] = []
        self.numbers: dict[_Node, int] = {}

    def number(self, key: _Node) -> int:
        number = self.numbers.setdefault(key, len(self.keys))
        if number == len(self.keys):
            self.keys.append(key)
        return number


@dataclass(frozen=True)
class Loads:
    """The expected messages of each queue and channel, by hour. One that is missing has none."""

    hours: Sequence[datetime | None]
    _flows: "_Flows"
    _estimates: NDArray[np.uint8]
    _bindings: "_Bindings"

    @cached_property
    def messages(self) -> dict[Loaded, ByHour]:
        by_node = self._flows.circuit.messages.round(_DIGITS)
        used = self._loaded(np.count_nonzero(by_node, axis=1) > 0)
        return {key: by_node[self._flows.nodes.numbers[key]] for key in used}

    @cached_property
    def queues(self) -> dict[QueueOn, ByHour]:
        return {key: count for key, count in self.messages.items() if isinstance(key, QueueOn)}

    @cached_property
    def channels(self) -> dict[ChannelFrom, ByHour]:
        return {key: count for key, count in self.messages.items() if isinstance(key, ChannelFrom)}

    @property
    def altered(self) -> list[Loaded]:
        """The queues and channels whose messages the failure may have changed."""
        return self._loaded(self._flows.circuit.is_altered)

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
        estimates = frozenset(reason for reason, bit in _BITS.items() if bits & bit)
        return Peak(float(total[busiest]), self.hours[busiest], estimates)

    def risk(self, keys: Iterable[Loaded], limit: int) -> Risk | None:
        """Return the worst case of `peak`, if bindings can take it over a limit."""
        risks = (self._bindings.risk(nodes, limit) for nodes in self._numbers(keys) if nodes)
        return max(filter(None, risks), default=None)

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
    for case, steps in steps_during(paths, usual.steps, cases):
        flows = usual.copy()
        estimates = flows.alter(steps, down_qmgrs(case))
        bindings = _Bindings(flows, usual_bindings)
        yield case, Loads(traffic.hours, flows, estimates, bindings)


class _Place(NamedTuple):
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
        rise: by target and hour, how much more of a message the best route brings than is expected.
        span: by target, how much more the best route brings than the worst.
        passed: the places on the way, including its own.
    """

    targets: NDArray[np.int64]
    rise: NDArray[np.float64]
    span: NDArray[np.float64]
    passed: frozenset[Put]


def _place_for(put: Put) -> Put:
    # Only a persistent message can be refused for what it is, by a temporary queue.
    is_plain = put.persistence == Persistence.NO
    return replace(put, persistence=Persistence.UNKNOWN) if is_plain else put


def _place_of(step: Step, *, is_reached_by_channel: bool) -> _Place:
    moves: list[tuple[ChannelKey | None, Put | Loaded, float]] = []
    shares: dict[ChannelKey, float] = {}
    carried = set()
    for transfer in step.transfers:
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
    is_bound = keeps_its_choice(step.hop, is_by_channel=is_reached_by_channel)
    is_one_handle = is_bound and (is_reached_by_channel or step.hop.place.via == Via.CLUSTER)
    routes = () if is_one_handle else routes_in_rotation(step.hop)
    return _Place(moves, routes, shares, step.hop, is_bound)


class _Flows:
    """The messages at every place, queue and channel.

    Attributes:
        steps: those of the places that the puts can reach without a failure.
        sampled: the shares of the places that compete for channels, by channel.
        sample_sizes: the number of choices on which each of those rests.
        changed: the places whose routes or shares differ from those that were copied.
    """

    def __init__(self, paths: Paths, traffic: HourlyPuts) -> None:
        self._hours = traffic.hours
        self.handles = traffic.handles
        self._by_factor = paths.rule_set.semantics.by_factor
        self.puts: dict[Put, ByHour] = defaultdict(lambda: np.zeros(len(traffic.hours)))
        for put, messages in traffic.messages.items():
            if put.qmgr not in paths.network.down:
                self.puts[_place_for(put)] += messages
        self.steps = _reached_steps(paths, self.puts)

        self.nodes = _Nodes()
        self.circuit = Circuit(len(traffic.hours))
        self.places: dict[Put, _Place] = {}
        self.sampled: dict[Put, Mapping[ChannelKey, ByHour]] = {}
        self._estimates = np.zeros(0, np.uint8)
        self.sample_sizes: dict[Put, int] = {}
        self._samples = Memo(_KEPT_SAMPLES)
        self.changed: set[Put] = set()
        self._follow(self.steps)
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

    def alter(self, steps: Mapping[Put, Step], down: frozenset[str]) -> NDArray[np.uint8]:
        """Give some places other steps, and take away the puts of queue managers that are down.

        Return each node's bits of `Estimate`.
        """
        self._follow(steps)
        silenced = [put for put in self.puts if put.qmgr in down]
        self._add(silenced, -1)
        if self._is_small and (steps or silenced):
            self._balance()
        return self.circuit.spread(self._estimates)

    def own_messages(self, put: Put) -> ByHour:
        """Return the messages at a place that applications put, and not a channel."""
        if put not in self.puts or put.via == Via.CLUSTER:
            return np.zeros(len(self._hours))
        return self.circuit.messages[self.nodes.numbers[_OwnPuts(put)]]  # type: ignore[no-any-return]

    def route_share(self, put: Put, key: ChannelKey | None, share: float) -> ByHour:
        """Return a route's share in each hour, given its share by the weights."""
        shares = np.full(len(self._hours), share)
        if key and (sampled := self.sampled.get(put)):
            # The weights divide the rest: an hour that the sample lacks, or a lost route's share.
            rest = 1 - sum(sampled.get(other, 0.0) for other in self.places[put].shares)
            return sampled.get(key, 0.0) + rest * shares
        return shares

    def _add(self, puts: Collection[Put], sign: int) -> None:
        nodes = np.array([self.nodes.numbers[_OwnPuts(put)] for put in puts], np.int64)
        self.circuit.add(nodes, sign * np.array([self.puts[put] for put in puts]))

    def _follow(self, steps: Mapping[Put, Step]) -> None:
        for put, step in steps.items():
            self.places[put] = _place_of(step, is_reached_by_channel=put not in self.puts)
        self._connect(steps)
        self._note((put for put in steps if self.places[put].is_bound), Estimate.BINDING)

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
        targets = [target for _, target, _ in self.places[put].moves]
        stays = [isinstance(target, QueueOn) and target.host == put.qmgr for target in targets]
        shares = np.array([np.ones(len(self._hours)), onward.shares[stays].sum(axis=0)])
        nodes = np.array([self.nodes.number(put), self.nodes.number(Intake(put.qmgr))])
        return Edges(np.full(2, self.nodes.number(_OwnPuts(put))), nodes, shares)

    def _balance(self) -> list[Rotation]:
        """Give competing puts the shares that they have together. Return their rotations."""
        uneven = []
        for rotation in self._rotations():
            choosing = [put for put, routes in rotation.routes.items() if len(routes) > 1]
            if choosing and rotation.is_uneven:
                uneven.append(rotation)
                self._note(choosing, Estimate.COMPETITION)
            elif len({self.places[put].hop.plan[c.RESOLVED_OBJECT] for put in choosing}) > 1:
                self._note(choosing, Estimate.ORDER)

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

    def _rotations(self) -> Iterator[Rotation]:
        by_qmgr = defaultdict(list)
        for put, place in self.places.items():
            # A put without messages takes no turn from the others. Nor do opens that we ignore.
            is_counted = place.routes and (self.handles or not place.is_bound)
            if is_counted and self.messages_at(put).any():
                by_qmgr[put.qmgr].append((put, place.routes))
        for puts in by_qmgr.values():
            yield from rotations_of(puts)

    def _sample(self, rotation: Rotation) -> dict[Put, Mapping[ChannelKey, ByHour]]:
        """Return the shares of a rotation's puts, by channel. Equal inputs give the same object."""
        puts = sorted(rotation.routes)
        routes = [rotation.routes[put] for put in puts]
        messages = [self._turns_at(put) for put in puts]
        self.sample_sizes.update(zip(puts, sample_of(messages).sum(axis=1).tolist(), strict=True))

        def sample() -> dict[Put, Mapping[ChannelKey, ByHour]]:
            sampled = sampled_shares(routes, messages, by_factor=self._by_factor)
            return {
                put: {route.key: share for route, share in zip(of_put, shares, strict=True)}
                for put, of_put, shares in zip(puts, routes, sampled, strict=True)
            }

        return self._samples.get((*puts, *routes, np.array(messages).tobytes()), sample)

    def _turns_at(self, put: Put) -> ByHour:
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
    """The most that bound messages can add to the loads of some flows.

    Each binding adds what it can by itself, so the result holds whatever the others do. A failure
    changes few places, and the others keep what was worked out for the `usual` flows.
    """

    def __init__(self, flows: _Flows, usual: "_Bindings | None" = None) -> None:
        self._flows = flows
        self._usual = usual
        self._fractions: dict[Put, ByHour] = {}

    def risk(self, nodes: Sequence[int], limit: int) -> Risk | None:
        """Return the most that some nodes can get in an hour, if bindings take it over a limit."""
        flows = self._flows
        if not self.swings:
            return None
        sources, targets, rise, span = self._rows
        rows = np.flatnonzero(np.isin(targets, nodes))
        expected = flows.circuit.messages[nodes].sum(axis=0)
        gains = flows.circuit.messages[sources[rows]] * rise[rows]
        # The messages are read only if it matters how they are divided among handles.
        if not gains.any() or round((expected + gains.sum(axis=0)).max()) <= limit:
            return None
        puts = [cast("Put", flows.nodes.keys[source]) for source in sources[rows].tolist()]
        own = np.array([flows.own_messages(put) for put in puts])
        forwarded = flows.circuit.messages[sources[rows]] - own
        movable = own * np.array([self.movable(put) for put in puts])
        gains = np.minimum(gains, (movable + forwarded) * span[rows, None])
        most = expected + gains.sum(axis=0)
        hour = most.argmax()
        if round(most[hour]) <= limit:
            return None
        row = gains[:, hour].argmax()
        reason = channel_reason(puts[row].qmgr)
        if flows.handles and movable[row, hour] > forwarded[row, hour]:
            reason = flows.handles.reason(flows.places[puts[row]].hop)
        return Risk(round(most[hour]), reason)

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
        targets, rise, span, _ = zip(*self.swings.values(), strict=True)
        sources = np.repeat(places, [len(of_place) for of_place in targets])
        return sources, np.concatenate(targets), np.concatenate(rise), np.concatenate(span)

    def _swing_of(self, put: Put) -> _Swing:
        flows = self._flows
        place = flows.places[put]
        passed: dict[Put, _Reach] = {}
        routes = self._reach_by_route(put, passed)
        for key, target, _ in place.moves if put in flows.puts else ():
            if isinstance(target, QueueOn) and target.host == put.qmgr:
                routes[key][Intake(put.qmgr)] = 1.0  # As in `_edges_of_own`.
        loads = list(dict.fromkeys(load for reach in routes.values() for load in reach))
        parts = np.array([[routes[key][load] for key in place.shares] for load in loads])
        parts = parts.reshape(len(loads), len(place.shares))
        shares = np.array([flows.route_share(put, *route) for route in place.shares.items()])
        targets = np.array([flows.nodes.number(load) for load in loads], np.int64)
        rise = parts.max(axis=1, keepdims=True) - parts @ shares
        return _Swing(targets, rise, np.ptp(parts, axis=1), frozenset(passed))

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
        for key, of_route in self._reach_by_route(put, passed).items():
            for load, part in of_route.items():
                if place.is_bound:
                    reach[load] = max(reach[load], part)
                else:
                    reach[load] += part * (place.shares[key] if key else 1)
        passed[put] = reach
        return reach


def _reached_steps(paths: Paths, puts: Iterable[Put]) -> dict[Put, Step]:
    """Return the steps of some puts, and of all puts that they lead to."""
    pending = list(puts)
    paths.explore(pending)
    steps = {}
    for put in pending:  # The list grows as further puts are found.
        if put not in steps and put in paths.steps:
            steps[put] = paths.steps[put]
            pending += steps[put].next_puts
    return steps
