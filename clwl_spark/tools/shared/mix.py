"""Long-run shares of several objects that share one queue manager's history.

One request's shares have a formula. Requests that choose among the same channels change each
other's counters, so the routing kernel is run instead, one period of traffic at a time. Once the
history returns to an earlier state, the choices in between repeat forever and the shares are exact.

A period contains each request's messages, spaced as evenly as possible. A very long period is
scaled down, so the work does not grow with the number of messages.

The history has two counters for each channel. Its sequence number says when it was last chosen. Its
factor grows by 1000 div CLWLWGHT with each choice.

Source: SEMANTICS 5.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction
from math import gcd
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import (
    NO_KEY,
    NOT_CHOSEN,
    Choices,
    History,
    Puts,
    choose_in_order,
)
from clwl_spark.mq.algorithm.shares import ChannelKey, Route
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, LARGEST_STEP

_MAX_CHOICES: Final = 50_000_000
_MAX_SINGLE_PERIODS: Final = 2_000
_CHOICES_PER_ROUND: Final = 100_000
"""After the single periods, the state is checked only once in about this many choices."""
_MIN_PERIODS: Final = 10


Longs = NDArray[np.int64]


@dataclass(frozen=True, slots=True)
class RequestStream:
    """One request's routes, in route order, and its relative number of messages.

    A request that has only local routes is given just the first.
    """

    routes: Sequence[Route]
    messages: int


@dataclass(frozen=True, slots=True)
class MixShares:
    """The share of each route, by request. Each request's shares sum to 1.

    If `is_exact` is False, they were counted or the period was scaled down. They are then coarse
    for a rare request, which may have made only ten choices.
    """

    shares: list[list[Fraction]]
    is_exact: bool


class _Visit(NamedTuple):
    """The routes' counts and the large gaps between factors, when a state was last reached."""

    counts: Longs
    gaps: Longs


def mixed_shares(
    streams: Sequence[RequestStream],
    mruc: int,
    *,
    by_factor: bool = False,
    choices: int = _MAX_CHOICES,
) -> MixShares:
    """Simulate balancing of puts that compete for channels; return each route's long-run share.

    Args:
        streams: the requests, each with at least one route and one message.
        mruc: the queue manager's CLWLMRUC.
        by_factor: balance by the factor even with default weights (R3).
        choices: about how many choices to count if the history never repeats. A warm-up of at
            most as many comes first.
    """
    if not streams:
        return MixShares([], is_exact=True)
    messages = [stream.messages for stream in streams]
    period, is_whole = _period_counts(messages, choices // _MIN_PERIODS)
    order = _interleave(period)
    kernel = _PeriodicSimulation(streams, mruc, order, by_factor)
    counts, is_cycle = _count_until_repeat(kernel, len(order), choices)

    shares = [
        [Fraction(int(count), int(chosen.sum())) for count in chosen]
        for chosen in np.split(counts, kernel.route_start[1:-1])
    ]
    return MixShares(shares, is_exact=is_cycle and is_whole)


def _count_until_repeat(
    kernel: "_PeriodicSimulation", period_length: int, choices: int
) -> tuple[Longs, bool]:
    """Run the simulation until its state repeats; return each route's count, and whether it did.

    If it repeats, the counts are those of one cycle, and give exact shares. Otherwise they are
    those of the last phase, and the earlier phases only serve as a warm-up.
    """
    # There are two phases, each of at most about `choices`. The first checks the state after every
    # period, which finds short cycles quickly. The second checks it only after many periods, which
    # makes a long search cheaper.
    periods = max(choices // period_length, 1)
    many = min(max(_CHOICES_PER_ROUND // period_length, 1), periods)
    phases = [(1, min(_MAX_SINGLE_PERIODS, periods)), (many, periods // many)]

    seen: dict[tuple[int, ...], _Visit] = {}
    counts = np.zeros(kernel.routes, dtype=np.int64)
    warm_up = counts
    for periods_per_round, rounds in phases:
        warm_up = counts.copy()
        for _ in range(rounds):
            state, gaps = kernel.state()
            visit = seen.get(state)
            # The key caps the large gaps between factors. If none of those has shrunk, they will
            # never close, and the choices since that visit repeat forever.
            if visit is not None and (gaps >= visit.gaps).all():
                return counts - visit.counts, True
            seen[state] = _Visit(counts.copy(), gaps)
            counts += kernel.play(periods_per_round)
    return counts - warm_up, False


def _period_counts(messages: Sequence[int], limit: int) -> tuple[list[int], bool]:
    """Scale message counts down to a small ratio; return it and whether it is exact.

    The results total about `limit` at most, but each is at least 1.
    """
    common = gcd(*messages)
    total = sum(messages)
    if total // common <= limit:
        return [count // common for count in messages], True
    return [max(round(Fraction(count * limit, total)), 1) for count in messages], False


def _interleave(counts: Sequence[int]) -> NDArray[np.int32]:
    """Spread each put's messages evenly over a cycle, and return the put index of each message.

    Message k of n is at (k + 1/2) / n.
    """
    position = np.concatenate([(np.arange(count) + 0.5) / count for count in counts])
    request = np.repeat(np.arange(len(counts), dtype=np.int32), counts)
    ordered: NDArray[np.int32] = request[np.lexsort((request, position))]
    return ordered


class Simulation:
    """Runs the routing kernel on some streams of puts, starting from an empty history."""

    def __init__(self, streams: Sequence[RequestStream], mruc: int, *, by_factor: bool) -> None:
        all_routes = [route for stream in streams for route in stream.routes]
        self._keys: dict[ChannelKey, int] = {}
        for route in all_routes:
            self._keys.setdefault(route.key, len(self._keys))
        sizes = [len(stream.routes) for stream in streams]

        self.routes = len(all_routes)
        self.route_start = np.concatenate([[0], np.cumsum(sizes)]).astype(np.int32)
        nothing = np.zeros(0, dtype=np.int64)
        self._history = History(
            np.zeros(1, dtype=np.int64),  # The number of choices made.
            np.zeros((len(self._keys), 2), dtype=np.int64),  # Each sequence number and factor.
            np.zeros(1, dtype=np.int64),  # The position of the only snapshot.
            np.zeros(1, dtype=np.bool_),  # That snapshot has no reset pending.
            nothing,  # There are no bindings, and so no bound routes or times.
            nothing,
        )
        self._choices = Choices(
            choice_start=np.arange(len(streams) + 1, dtype=np.int32),
            route_start=self.route_start,
            channel=np.array([self._keys[route.key] for route in all_routes], dtype=np.int32),
            weight=np.array([route.clwlwght for route in all_routes], dtype=np.int64),
            is_local=np.array([route.is_local for route in all_routes], dtype=np.bool_),
            mruc=np.full(len(streams), mruc, dtype=np.int64),
            by_factor=by_factor,
        )

    def choose(self, order: NDArray[np.int32]) -> Longs:
        """Return each message's route among those of all streams. `order` has each one's stream."""
        size = len(order)
        # No message is bound (NO_KEY), so each one makes a choice of its own.
        puts = Puts(
            order,
            np.zeros(size, dtype=np.int32),  # All are under one snapshot.
            np.full(size, NO_KEY, dtype=np.int32),
            np.zeros(size, dtype=np.int64),  # Put times matter only to bindings.
            np.arange(size, dtype=np.int64),  # Each message's position in `chosen`.
        )
        chosen = np.full(size, NOT_CHOSEN, dtype=np.int64)
        is_bound = np.zeros(size, dtype=np.bool_)
        choose_in_order(puts, self._choices, self._history, 0, chosen, is_bound)
        return chosen


class _PeriodicSimulation(Simulation):
    """Repeats one period of puts, and detects when the history repeats too."""

    def __init__(
        self,
        streams: Sequence[RequestStream],
        mruc: int,
        order: NDArray[np.int32],
        by_factor: bool,  # noqa: FBT001
    ) -> None:
        """`order` has the index of the stream of each message in one period."""
        super().__init__(streams, mruc, by_factor=by_factor)
        self._order = order
        self._groups = _competing_channels(streams, self._keys)
        self._factor_groups = _competing_by_factor(streams, self._keys, by_factor=by_factor)
        # A channel's factor grows most in one period if it always wins.
        routes_per_put = np.diff(self._choices.route_start)
        messages_per_route = np.repeat(np.bincount(order), routes_per_put)
        growth = (LARGEST_STEP // self._choices.weight) * messages_per_route
        # A larger difference between two factors cannot close in one period.
        self._farthest = int(np.bincount(self._choices.channel, growth).max()) + 1

    def play(self, periods: int) -> Longs:
        """Workload-balance the mix of puts `periods` more times; return the messages per route."""
        chosen = self.choose(np.tile(self._order, periods))
        return np.bincount(chosen, minlength=self.routes).astype(np.int64)

    def state(self) -> tuple[tuple[int, ...], Longs]:
        """Return a key that detects when the balancing counters repeat, and the gaps that it caps.

        The counters only grow, so the key has just what decides the next choices: the order of the
        sequence numbers, and the gaps between competing channels' factors. A gap that is too large
        to close in one period is capped in the key, and is returned in full in the second result.
        """
        number, factor = self._history.balance.T
        key: list[int] = []
        gaps = [np.zeros(0, dtype=np.int64)]
        for group in self._groups:
            _, ranks = np.unique(number[group], return_inverse=True)
            key += ranks.tolist()
        for group in self._factor_groups:
            order = np.argsort(factor[group], kind="stable")
            factor_gaps = np.diff(factor[group][order])
            capped_gaps = np.minimum(factor_gaps, self._farthest)
            key += order.tolist() + capped_gaps.tolist()
            gaps.append(np.where(factor_gaps > self._farthest, factor_gaps, 0))
        return tuple(key), np.concatenate(gaps)


def _competing_by_factor(
    streams: Sequence[RequestStream], keys: dict[ChannelKey, int], *, by_factor: bool
) -> list[Longs]:
    """Group the channels whose factors are compared with each other.

    Unless `by_factor`, a put with only default weights takes the least recently used channel.
    """
    weighted = [
        stream
        for stream in streams
        if by_factor or {route.clwlwght for route in stream.routes} != {DEFAULT_WEIGHT}
    ]
    return [group for group in _competing_channels(weighted, keys) if len(group) > 1]


def _competing_channels(
    streams: Sequence[RequestStream], keys: dict[ChannelKey, int]
) -> list[Longs]:
    """Group the channels that are balanced against each other, directly or through other puts.

    `keys` numbers the channels, and each group is an array of those numbers.
    """
    group_of = list(range(len(keys)))
    for stream in streams:
        together = {group_of[keys[route.key]] for route in stream.routes}
        least = min(together)
        group_of = [least if group in together else group for group in group_of]
    groups = np.array(group_of)
    return [np.nonzero(groups == group)[0] for group in sorted(set(group_of))]
