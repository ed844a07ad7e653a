"""Long-run shares of several objects that one queue manager puts to: they share its history.

The shares of one request alone have a formula (`shares`). Where requests choose among the same
channels, each changes the numbers and factors that the others choose by. Then the kernel itself
chooses, for one period of the traffic after the other, until the history is what it was at the
start of an earlier period: what lies between repeats for ever, so its shares are exact.

In a period each request has its number of messages, as evenly spaced as they can be. The work
does not grow with these numbers: a period that is too long to be played often is cut in proportion.

Source: SEMANTICS 5. Pure numpy, no Spark.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction
from functools import reduce
from math import gcd
from typing import Final

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import NO_KEY, NOT_CHOSEN, Choices, History, Puts, route_in_turn
from clwl_spark.mq.algorithm.shares import ChannelKey, Route
from clwl_spark.mq.vocabulary import LARGEST_STEP

_CHOICES: Final = 50_000_000
_PERIODS: Final = 2_000
_LONG: Final = 100_000
"""First single periods are looked at, then many together, of as many choices as this."""
_FEWEST_PERIODS: Final = 10


Longs = NDArray[np.int64]


@dataclass(frozen=True, slots=True)
class Stream:
    """Messages of one request.

    Attributes:
        routes: in route order; a local-only request has its first route alone.
        messages: of a period, relative to the other requests'.
    """

    routes: Sequence[Route]
    messages: int


@dataclass(frozen=True, slots=True)
class MixShares:
    """Shares of the requests of a mix.

    Attributes:
        shares: by request, (routes,) of its messages; they sum to 1.
        is_exact: they repeat for ever; else they are counted, or of a period that was cut.
            Counted shares are the coarser, the rarer the request: it may choose ten times only.
    """

    shares: list[list[Fraction]]
    is_exact: bool


def mixed_shares(
    streams: Sequence[Stream], mruc: int, *, by_factor: bool = False, choices: int = _CHOICES
) -> MixShares:
    """What each request's routes get in the long run, from an empty history.

    Args:
        streams: the requests, each with one route at least and one message.
        mruc: CLWLMRUC of the queue manager.
        by_factor: of the semantics (R3).
        choices: over so many, shares that do not repeat are counted; at most as many go before.
    """
    if not streams:
        return MixShares([], is_exact=True)
    period, is_whole = _period([x.messages for x in streams], choices // _FEWEST_PERIODS)
    order = _spaced(period)
    kernel = _Kernel(streams, mruc, order, by_factor)
    seen: dict[tuple[int, ...], tuple[Longs, Longs]] = {}
    counts = np.zeros(kernel.routes, dtype=np.int64)
    early = counts
    periods = max(choices // len(order), 1)
    together = min(max(_LONG // len(order), 1), periods)
    for times, rounds in ((1, min(_PERIODS, periods)), (together, periods // together)):
        early = counts.copy()
        for _ in range(rounds):
            state, gaps = kernel.state()
            before = seen.get(state)
            if before is not None and (gaps >= before[1]).all():
                return MixShares(_of_counts(streams, counts - before[0]), is_exact=is_whole)
            seen[state] = counts.copy(), gaps
            counts += kernel.play(times)
    return MixShares(_of_counts(streams, counts - early), is_exact=False)


def _period(messages: Sequence[int], most: int) -> tuple[list[int], bool]:
    """Each request's messages in a period, and whether that is their exact proportion.

    They are some `most` in all, at the most; but no request has none.
    """
    common, total = reduce(gcd, messages), sum(messages)
    if total // common <= most:
        return [x // common for x in messages], True
    return [max(round(Fraction(x * most, total)), 1) for x in messages], False


def _spaced(counts: Sequence[int]) -> NDArray[np.int32]:
    """Which request each message of a period is of: message k of n stands at (k + 1/2) / n."""
    place = np.concatenate([(np.arange(n) + 0.5) / n for n in counts])
    request = np.concatenate([np.full(n, at, dtype=np.int32) for at, n in enumerate(counts)])
    ordered: NDArray[np.int32] = request[np.lexsort((request, place))]
    return ordered


def _of_counts(streams: Sequence[Stream], counts: Longs) -> list[list[Fraction]]:
    """Shares of each request's own choices."""
    shares, start = [], 0
    for stream in streams:
        own = counts[start : start + len(stream.routes)]
        total = int(own.sum())
        shares.append([Fraction(int(x), total) for x in own])
        start += len(stream.routes)
    return shares


class _Kernel:
    """The kernel, a period of puts, and the history as it goes on."""

    def __init__(
        self,
        streams: Sequence[Stream],
        mruc: int,
        order: NDArray[np.int32],
        by_factor: bool,  # noqa: FBT001
    ) -> None:
        keys: dict[ChannelKey, int] = {}
        every = [route for stream in streams for route in stream.routes]
        channel = [keys.setdefault(route.key, len(keys)) for route in every]
        sizes = [len(stream.routes) for stream in streams]
        self.routes = len(every)
        self._groups = _connected(streams, keys)
        self._farthest = LARGEST_STEP * len(order) + 1
        self._choices = Choices(
            choice_start=np.arange(len(streams) + 1, dtype=np.int32),
            route_start=np.concatenate([[0], np.cumsum(sizes)]).astype(np.int32),
            channel=np.array(channel, dtype=np.int32),
            weight=np.array([route.clwlwght for route in every], dtype=np.int64),
            is_local=np.array([route.is_local for route in every], dtype=np.bool_),
            mruc=np.full(len(streams), mruc, dtype=np.int64),
            by_factor=by_factor,
        )
        self._order = order
        nothing = np.zeros(0, dtype=np.int64)
        self._history = History(
            np.zeros(1, dtype=np.int64),
            np.zeros((len(keys), 2), dtype=np.int64),
            np.zeros(1, dtype=np.int64),
            np.zeros(1, dtype=np.bool_),
            nothing,
            nothing,
        )

    def play(self, periods: int) -> Longs:
        """Choose for some periods; (routes,) how often each was chosen."""
        size = len(self._order) * periods
        puts = Puts(
            np.tile(self._order, periods),
            np.zeros(size, dtype=np.int32),
            np.full(size, NO_KEY, dtype=np.int32),
            np.zeros(size, dtype=np.int64),
            np.arange(size, dtype=np.int64),
        )
        chosen = np.full(size, NOT_CHOSEN, dtype=np.int64)
        flags = np.zeros(size, dtype=np.bool_)
        route_in_turn(puts, self._choices, self._history, 0, chosen, flags)
        return np.bincount(chosen, minlength=self.routes).astype(np.int64)

    def state(self) -> tuple[tuple[int, ...], Longs]:
        """What the next period depends on, and the distances that were cut short in it.

        Only the order of numbers counts, and the differences of factors within channels that some
        request chooses among together. A distance that no period can close is cut to one that it
        cannot close either; where it has grown since a state was seen, the state is the same.
        """
        number, factor = self._history.balance.T
        words: list[int] = []
        gaps: list[Longs] = []
        for group in self._groups:
            words += np.unique(number[group], return_inverse=True)[1].tolist()
            order = np.argsort(factor[group], kind="stable")
            steps = np.diff(factor[group][order])
            far = np.minimum(steps, self._farthest)
            words += order.tolist() + far.tolist()
            gaps.append(np.where(steps > self._farthest, steps, 0))
        return tuple(words), np.concatenate(gaps) if gaps else np.zeros(0, dtype=np.int64)


def _connected(streams: Sequence[Stream], keys: dict[ChannelKey, int]) -> list[Longs]:
    """Channels in groups: those of one request are together, and so are groups that share one."""
    group_of = list(range(len(keys)))
    for stream in streams:
        together = {group_of[keys[route.key]] for route in stream.routes}
        least = min(together)
        group_of = [least if group in together else group for group in group_of]
    groups = np.array(group_of)
    return [np.nonzero(groups == group)[0] for group in sorted(set(group_of))]
