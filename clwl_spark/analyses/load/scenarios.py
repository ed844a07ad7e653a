"""Pass each hour's puts along their paths, and add up what every host and channel gets.

A *place* is a put on one queue manager, by an application or a channel. It passes its messages on
to queues, channels and later places. A failure alters the routes of a few places, so only the
difference is passed on from those.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from copy import copy
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np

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
from clwl_spark.paths.model import MAX_HOPS, Put
from clwl_spark.paths.steps import Step
from clwl_spark.tables import columns as c

_DIGITS: Final = 6
_NEGLIGIBLE: Final = 1e-9
_MAX_SAMPLED_HOURS: Final = 10_000
"""The most hours of competing puts that a sweep balances again. A larger estate samples them only
without a failure, and divides the share of a lost route by the weights."""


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


Loaded = QueueOn | ChannelFrom


class Estimate(StrEnum):
    """Why a load can differ from that of a replay by more than one rotation."""

    BINDING = "a handle or group stays with one host, which can then get more than its share"
    COMPETITION = "queues with different hosts share a rotation, so the order of the puts matters"
    ORDER = "queues share a rotation, so the order of the puts decides each queue's part"


class Peak(NamedTuple):
    """The messages of the busiest hour. `hour` is None without messages, or for stated puts."""

    messages: float
    hour: datetime | None
    estimates: frozenset[Estimate] = frozenset()


@dataclass(frozen=True)
class Loads:
    """The expected messages of each queue and channel, by hour. One that is missing has none."""

    hours: Sequence[datetime | None]
    messages: Mapping[Loaded, ByHour]
    estimates: Mapping[Loaded, frozenset[Estimate]]

    @cached_property
    def queues(self) -> dict[QueueOn, ByHour]:
        return {key: count for key, count in self.messages.items() if isinstance(key, QueueOn)}

    @cached_property
    def channels(self) -> dict[ChannelFrom, ByHour]:
        return {key: count for key, count in self.messages.items() if isinstance(key, ChannelFrom)}

    def peak(self, keys: Iterable[Loaded]) -> Peak:
        """Return the first hour in which some queues or channels together get the most."""
        used = [key for key in keys if key in self.messages]
        if not used:
            return Peak(0.0, None)
        total = np.add.reduce([self.messages[key] for key in used]).round(_DIGITS)
        busiest = int(total.argmax())
        if total[busiest] <= 0:
            return Peak(0.0, None)
        estimates = frozenset().union(*(self.estimates.get(key, ()) for key in used))
        return Peak(float(total[busiest]), self.hours[busiest], estimates)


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
        flows = usual.copy()
        flows.alter(steps, down_qmgrs(case))
        yield case, flows.loads()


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
            moves.append((key, channel, transfer.share))
        if transfer.to:
            moves.append((key, transfer.to, transfer.share))
        elif transfer.ending and transfer.ending.has_arrived:
            queue = QueueOn(transfer.ending.queue, transfer.ending.qmgr)
            moves.append((key, queue, transfer.share))
    is_bound = keeps_its_choice(step.hop, is_by_channel=is_reached_by_channel)
    routes = () if is_bound else routes_in_rotation(step.hop)
    return _Place(moves, routes, shares, step.hop.plan[c.RESOLVED_OBJECT], is_bound)


class _Flows:
    """The messages at every place, queue and channel. Arrays are replaced, and never changed.

    Attributes:
        steps: those of the places that the puts can reach without a failure.
    """

    def __init__(self, paths: Paths, traffic: HourlyPuts) -> None:
        self._hours = traffic.hours
        self._nothing = np.zeros(len(traffic.hours))
        self._by_factor = paths.rule_set.semantics.by_factor
        self._puts: dict[Put, ByHour] = {}
        for put, messages in traffic.messages.items():
            # Only a persistent message can be refused for what it is, by a temporary queue.
            is_plain = put.persistence == Persistence.NO
            place = replace(put, persistence=Persistence.UNKNOWN) if is_plain else put
            if put.qmgr not in paths.network.down:
                self._puts[place] = self._puts.get(place, self._nothing) + messages

        self.steps = _reached_steps(paths, self._puts)
        self._places = {put: self._place(put, step) for put, step in self.steps.items()}
        self._inflow = dict(self._puts)
        self._totals: dict[Loaded, ByHour] = {}
        self._sent: dict[Put, Sequence[tuple[Put | Loaded, ByHour]]] = {}
        self._sampled: dict[Put, Mapping[ChannelKey, ByHour]] = {}
        self._rotations: dict[str, list[Rotation]] = {}
        self._estimates: dict[Put | Loaded, frozenset[Estimate]] = {}
        self._samples = True
        self._pass_on(set(self._puts))

        # Only the failure of one of its channels or hosts makes a rotation be sampled again.
        rotations = (rotation for of_qmgr in self._rotations.values() for rotation in of_qmgr)
        channels = sum(len(rotation.channels) for rotation in rotations if rotation.is_uneven)
        self._samples = channels * len(self._hours) <= _MAX_SAMPLED_HOURS

    def copy(self) -> "_Flows":
        """Return flows that can be altered separately. They share the arrays."""
        flows = copy(self)
        tables = {name: dict(value) for name, value in vars(self).items() if type(value) is dict}
        vars(flows).update(tables)
        return flows

    def alter(self, steps: Mapping[Put, Step], down: frozenset[str]) -> None:
        """Give some places other steps, and take away the puts of queue managers that are down."""
        self._places |= {put: self._place(put, step) for put, step in steps.items()}
        silenced = [put for put in self._puts if put.qmgr in down]
        for put in silenced:
            self._inflow[put] = self._inflow[put] - self._puts[put]
        self._pass_on({*silenced, *(put for put in steps if put in self._inflow)})

    def loads(self) -> Loads:
        return Loads(self._hours, self._totals, self._estimates)  # type: ignore[arg-type]

    def _place(self, put: Put, step: Step) -> _Place:
        return _place_of(step, is_reached_by_channel=put not in self._puts)

    def _pass_on(self, changed: set[Put]) -> None:
        """Send the messages of some places again, and then those of each place that this alters."""
        for _ in range(MAX_HOPS):
            changed &= self._places.keys()  # The others are beyond the hop limit.
            if not changed:
                break
            if self._samples:
                changed |= self._balance(changed)
            gains: dict[Put | Loaded, ByHour] = {}
            reached = set()
            for put in changed:
                for target, messages in self._sent.get(put, ()):
                    gains[target] = gains.get(target, self._nothing) - messages
                self._sent[put] = self._divide(put)
                for target, messages in self._sent[put]:
                    gains[target] = gains.get(target, self._nothing) + messages
                reached |= self._mark_estimates(put)

            changed = reached
            for target, gain in gains.items():
                if not isinstance(target, Put):
                    self._totals[target] = self._totals.get(target, self._nothing) + gain
                elif np.abs(gain).max() > _NEGLIGIBLE:
                    self._inflow[target] = self._inflow.get(target, self._nothing) + gain
                    changed.add(target)
            changed &= self._inflow.keys()

    def _balance(self, changed: set[Put]) -> set[Put]:
        """Sample the rotations that some places take turns in, or did. Return all their places."""
        by_qmgr = defaultdict(set)
        for put in changed:
            if self._places[put].routes or put in self._sampled:
                by_qmgr[put.qmgr].add(put)

        balanced: set[Put] = set()
        for qmgr, puts in by_qmgr.items():
            kept = []
            for rotation in self._rotations.get(qmgr, ()):
                channels = (route.key for put in puts for route in self._places[put].routes)
                if puts.isdisjoint(rotation.routes) and rotation.channels.isdisjoint(channels):
                    kept.append(rotation)
                else:
                    puts.update(rotation.routes)
            routes = ((put, self._places[put].routes) for put in sorted(puts))
            rotations = rotations_of((put, of_put) for put, of_put in routes if of_put)
            self._rotations[qmgr] = kept + rotations
            for put in puts:
                self._sampled.pop(put, None)
            for rotation in rotations:
                self._sample(rotation)
            balanced |= puts
        return balanced

    def _sample(self, rotation: Rotation) -> None:
        """Find the shares of competing puts, and note that they are estimates."""
        puts = sorted(rotation.routes)
        choosing = [put for put in puts if len(rotation.routes[put]) > 1]
        if not rotation.is_uneven or not choosing:
            if len({self._places[put].queue for put in choosing}) > 1:
                self._note(choosing, {Estimate.ORDER})
            return
        routes = [rotation.routes[put] for put in puts]
        inflow = [self._inflow[put] for put in puts]
        sampled = sampled_shares(routes, inflow, by_factor=self._by_factor)
        for put, of_put, shares in zip(puts, routes, sampled, strict=True):
            keys = (route.key for route in of_put)
            self._sampled[put] = dict(zip(keys, shares, strict=True))
        self._note(choosing, {Estimate.COMPETITION})

    def _divide(self, put: Put) -> list[tuple[Put | Loaded, ByHour]]:
        """Divide the messages of a place among the queues, channels and places that get them."""
        place = self._places[put]
        messages = self._inflow[put]
        sampled = self._sampled.get(put)
        if not sampled:
            return [(target, messages * share) for _, target, share in place.moves]
        # The weights divide the rest: the hours that the sample lacks, and a lost route's share.
        kept = {key: sampled.get(key, self._nothing) for key in place.shares}
        rest = 1 - sum(kept.values(), self._nothing)
        by_route = {key: messages * (kept[key] + rest * own) for key, own in place.shares.items()}
        return [
            (target, by_route[key] if key else messages * share)
            for key, target, share in place.moves
        ]

    def _mark_estimates(self, put: Put) -> set[Put]:
        """Mark all that an estimated place sends to. Return the places that learn of it."""
        place = self._places[put]
        if place.is_bound:
            self._note([put], {Estimate.BINDING})
        reasons = self._estimates.get(put)
        if not reasons:
            return set()
        targets = [target for _, target, _ in place.moves]
        return {target for target in self._note(targets, reasons) if isinstance(target, Put)}

    def _note(
        self, targets: Iterable[Put | Loaded], reasons: set[Estimate] | frozenset[Estimate]
    ) -> list[Put | Loaded]:
        """Add reasons for an estimate to some targets. Return those for which one is new."""
        news = []
        for target in targets:
            known = self._estimates.get(target, frozenset())
            if not known >= reasons:
                self._estimates[target] = known | reasons
                news.append(target)
        return news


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
