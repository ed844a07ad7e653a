"""Pass each hour's puts along their paths, and add up what every host and channel gets.

A *place* is a put on one queue manager, by an application or a channel. It passes its messages on
to queues, channels and later places. A failure alters the routes of a few places, and `Circuit`
passes on the difference.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from copy import copy
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.analyses.load.circuit import Circuit, Edges
from clwl_spark.analyses.load.rotation import (
    Rotation,
    rotations_of,
    routes_in_rotation,
    sampled_shares,
)
from clwl_spark.analyses.load.traffic import ByHour, HourlyPuts
from clwl_spark.checks.binding_notes import keeps_its_choice
from clwl_spark.mq.algorithm.shares import ChannelKey, Route
from clwl_spark.mq.vocabulary import Persistence
from clwl_spark.paths.changes.outages import OutageCase, down_qmgrs, steps_during
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Put
from clwl_spark.paths.steps import Step
from clwl_spark.snapshots.snapshot import Memo
from clwl_spark.tables import columns as c

_DIGITS: Final = 6
_BALANCING_ROUNDS: Final = 3
"""A sender's shares decide what a gateway gets, and so its shares. Each round settles one hop."""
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
    _nodes: _Nodes
    _circuit: Circuit
    _estimates: NDArray[np.uint8]

    @cached_property
    def messages(self) -> dict[Loaded, ByHour]:
        by_node = self._circuit.messages.round(_DIGITS)
        used = self._loaded(np.count_nonzero(by_node, axis=1) > 0)
        return {key: by_node[self._nodes.numbers[key]] for key in used}

    @cached_property
    def queues(self) -> dict[QueueOn, ByHour]:
        return {key: count for key, count in self.messages.items() if isinstance(key, QueueOn)}

    @cached_property
    def channels(self) -> dict[ChannelFrom, ByHour]:
        return {key: count for key, count in self.messages.items() if isinstance(key, ChannelFrom)}

    @property
    def altered(self) -> list[Loaded]:
        """The queues and channels whose messages the failure may have changed."""
        return self._loaded(self._circuit.is_altered)

    def peak(self, keys: Iterable[Loaded]) -> Peak:
        """Return the first hour in which some queues, or some channels, together get the most.

        For a whole queue manager, pass its queues and its `Intake`. The intake has what it forwards
        as a gateway, and the queues have each subscriber's copy, so the greater counts.
        """
        size = len(self._estimates)  # A later case can number more nodes.
        queues: list[int] = []
        others: list[int] = []
        for key in keys:
            number = self._nodes.numbers.get(key, size)
            if number < size:
                (queues if isinstance(key, QueueOn) else others).append(number)
        messages = self._circuit.messages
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

    def _loaded(self, is_selected: NDArray[np.bool_]) -> list[Loaded]:
        keys = (self._nodes.keys[number] for number in np.flatnonzero(is_selected).tolist())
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
    for case, steps in steps_during(paths, usual.steps, cases):
        yield case, usual.copy().alter(steps, down_qmgrs(case))


class _Place(NamedTuple):
    """What a put does with its messages.

    Attributes:
        moves: (route's channel, where messages go, their share). The channel is None without a
            cluster route. A message that a channel carries has a move to that, and one beyond it.
        routes: those among which each message takes a turn in the rotation.
        shares: the share of each route's channel, if the put has the rotation to itself.
        queue: the name that the put resolves to.
    """

    moves: Sequence[tuple[ChannelKey | None, Put | Loaded, float]]
    routes: tuple[Route, ...]
    shares: Mapping[ChannelKey, float]
    queue: str
    is_bound: bool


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
    routes = () if is_bound else routes_in_rotation(step.hop)
    return _Place(moves, routes, shares, step.hop.plan[c.RESOLVED_OBJECT], is_bound)


class _Flows:
    """The messages at every place, queue and channel.

    Attributes:
        steps: those of the places that the puts can reach without a failure.
    """

    def __init__(self, paths: Paths, traffic: HourlyPuts) -> None:
        self._hours = traffic.hours
        self._by_factor = paths.rule_set.semantics.by_factor
        self._puts: dict[Put, ByHour] = defaultdict(lambda: np.zeros(len(traffic.hours)))
        for put, messages in traffic.messages.items():
            # Only a persistent message can be refused for what it is, by a temporary queue.
            is_plain = put.persistence == Persistence.NO
            place = replace(put, persistence=Persistence.UNKNOWN) if is_plain else put
            if put.qmgr not in paths.network.down:
                self._puts[place] += messages
        self.steps = _reached_steps(paths, self._puts)

        self._nodes = _Nodes()
        self._circuit = Circuit(len(traffic.hours))
        self._places: dict[Put, _Place] = {}
        self._sampled: dict[Put, Mapping[ChannelKey, ByHour]] = {}
        self._estimates = np.zeros(0, np.uint8)
        self._samples = Memo(_KEPT_SAMPLES)
        self._follow(self.steps)
        self._add(self._puts, 1)
        rotations = self._balance()
        self._circuit.compact()
        # A failure can change what any of them gets, and there is about one for each channel.
        channels = set().union(*(rotation.channels for rotation in rotations))
        self._is_small = len(rotations) * len(channels) * len(self._hours) <= _MAX_SAMPLED_HOURS

    def copy(self) -> "_Flows":
        """Return flows that can be altered separately."""
        flows = copy(self)
        own = ("_circuit", "_places", "_sampled", "_estimates")
        vars(flows).update({name: getattr(self, name).copy() for name in own})
        return flows

    def alter(self, steps: Mapping[Put, Step], down: frozenset[str]) -> Loads:
        """Give some places other steps, and take away the puts of queue managers that are down."""
        self._follow(steps)
        silenced = [put for put in self._puts if put.qmgr in down]
        self._add(silenced, -1)
        if self._is_small and (steps or silenced):
            self._balance()
        return Loads(self._hours, self._nodes, self._circuit, self._circuit.spread(self._estimates))

    def _add(self, puts: Collection[Put], sign: int) -> None:
        nodes = np.array([self._nodes.numbers[_OwnPuts(put)] for put in puts], np.int64)
        self._circuit.add(nodes, sign * np.array([self._puts[put] for put in puts]))

    def _follow(self, steps: Mapping[Put, Step]) -> None:
        for put, step in steps.items():
            self._places[put] = _place_of(step, is_reached_by_channel=put not in self._puts)
        self._connect(steps)
        self._note((put for put in steps if self._places[put].is_bound), Estimate.BINDING)

    def _connect(self, puts: Iterable[Put]) -> None:
        edges = {}
        for put in puts:
            onward = self._edges_of(put)
            edges[self._nodes.number(put)] = onward
            if put in self._puts:
                edges[self._nodes.number(_OwnPuts(put))] = self._edges_of_own(put, onward)
        size = len(self._nodes.keys)
        self._estimates = np.pad(self._estimates, (0, size - len(self._estimates)))
        self._circuit.grow(size)
        self._circuit.connect(edges)

    def _edges_of(self, put: Put) -> Edges:
        place = self._places[put]
        shares = np.empty((len(place.moves), len(self._hours)))
        shares.T[:] = [share for _, _, share in place.moves]
        if sampled := self._sampled.get(put):
            # The weights divide the rest: an hour that the sample lacks, or a lost route's share.
            rest = 1 - sum(sampled.get(key, 0.0) for key in place.shares)
            for row, (key, _, share) in enumerate(place.moves):
                if key:
                    shares[row] = sampled.get(key, 0.0) + rest * share
        targets = np.array([self._nodes.number(target) for _, target, _ in place.moves], np.int64)
        return Edges(np.full(len(targets), self._nodes.number(put)), targets, shares)

    def _edges_of_own(self, put: Put, onward: Edges) -> Edges:
        """Pass an application's puts to their place, and count those that stay as intake."""
        targets = [target for _, target, _ in self._places[put].moves]
        stays = [isinstance(target, QueueOn) and target.host == put.qmgr for target in targets]
        shares = np.array([np.ones(len(self._hours)), onward.shares[stays].sum(axis=0)])
        nodes = np.array([self._nodes.number(put), self._nodes.number(Intake(put.qmgr))])
        return Edges(np.full(2, self._nodes.number(_OwnPuts(put))), nodes, shares)

    def _balance(self) -> list[Rotation]:
        """Give competing puts the shares that they have together. Return their rotations."""
        uneven = []
        for rotation in self._rotations():
            choosing = [put for put, routes in rotation.routes.items() if len(routes) > 1]
            if choosing and rotation.is_uneven:
                uneven.append(rotation)
                self._note(choosing, Estimate.COMPETITION)
            elif len({self._places[put].queue for put in choosing}) > 1:
                self._note(choosing, Estimate.ORDER)

        for _ in range(_BALANCING_ROUNDS):
            before = self._sampled
            self._sampled = {}
            for rotation in uneven:
                self._sampled |= self._sample(rotation)
            puts = before | self._sampled
            changed = [put for put in puts if before.get(put) is not self._sampled.get(put)]
            if not changed:
                break
            self._connect(changed)
        return uneven

    def _rotations(self) -> Iterator[Rotation]:
        by_qmgr = defaultdict(list)
        for put, place in self._places.items():
            # A put without messages takes no turn from the others.
            if place.routes and self._messages_at(put).any():
                by_qmgr[put.qmgr].append((put, place.routes))
        for puts in by_qmgr.values():
            yield from rotations_of(puts)

    def _sample(self, rotation: Rotation) -> dict[Put, Mapping[ChannelKey, ByHour]]:
        """Return the shares of a rotation's puts, by channel. Equal inputs give the same object."""
        puts = sorted(rotation.routes)
        routes = [rotation.routes[put] for put in puts]
        messages = [self._messages_at(put) for put in puts]

        def sample() -> dict[Put, Mapping[ChannelKey, ByHour]]:
            sampled = sampled_shares(routes, messages, by_factor=self._by_factor)
            return {
                put: {route.key: share for route, share in zip(of_put, shares, strict=True)}
                for put, of_put, shares in zip(puts, routes, sampled, strict=True)
            }

        return self._samples.get((*puts, *routes, np.array(messages).tobytes()), sample)

    def _messages_at(self, put: Put) -> ByHour:
        # Adding 0.0 turns a rounded -0.0 into 0.0.
        return self._circuit.messages[self._nodes.numbers[put]].round(_DIGITS) + 0.0  # type: ignore[no-any-return]

    def _note(self, puts: Iterable[Put], reason: Estimate) -> None:
        self._estimates[[self._nodes.numbers[put] for put in puts]] |= _BITS[reason]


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
