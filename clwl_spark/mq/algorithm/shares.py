"""Long-run shares from weights, and weights from target shares.

Source: SEMANTICS 5 (rule 15, the choice), P33; CONTRACT, "JSON of a few commands".
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction
from math import lcm
from typing import Final

from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, LARGEST_STEP, MAX_WEIGHT

_MAX_CHOICES: Final = 20_000
"""After this many choices, rule 15 is assumed to drop no further channel."""

ChannelKey = tuple[str, str]


@dataclass(frozen=True, slots=True)
class Route:
    """A route as balancing sees it: its destination, its channel and its CLWLWGHT."""

    dest_qmgr: str
    channel: str
    is_local: bool
    clwlwght: int = DEFAULT_WEIGHT

    @property
    def key(self) -> ChannelKey:
        """The destination queue manager and channel, by which balancing history is kept."""
        return self.dest_qmgr, self.channel

    @property
    def step(self) -> int:
        """The amount by which each use raises the channel's balancing factor: 1000 div CLWLWGHT."""
        return LARGEST_STEP // self.clwlwght


def long_run_shares(routes: Sequence[Route], mruc: int) -> list[Fraction]:
    """Return the share of messages that workload balancing gives each route in the long run.

    `routes` are in route order, with those over one channel next to each other. `mruc` is CLWLMRUC.

    - If all routes are local, the first one gets everything (R2).
    - Rule 15 keeps the first `mruc` remote routes: with all numbers 0 route order decides, and
      then only kept channels get numbers. Where routes share a channel, one that is chosen takes
      the others with it to the front, so channels at the end drop out, never to come back.
    - If all weights are 50, the channels take turns. Otherwise a channel's share is inverse to its
      step, because the lowest factor goes next.
    - Only the first route over a channel is ever chosen, because the others tie with it.
    """
    if routes and all(route.is_local for route in routes):
        return [Fraction(int(at == 0)) for at in range(len(routes))]
    remote = [route for route in routes if not route.is_local]
    if len(remote) <= mruc:
        return _shares_among(routes, list(range(len(routes))))
    return _shares_among(routes, _stable_recent_routes(routes, mruc))


def _shares_among(routes: Sequence[Route], kept: Sequence[int]) -> list[Fraction]:
    """Return each route's share of the messages, if only those at the indexes `kept` are used."""
    first: dict[ChannelKey, int] = {}
    for at in kept:
        first.setdefault(routes[at].key, at)
    weighted = any(routes[at].clwlwght != DEFAULT_WEIGHT for at in kept)
    pace = {at: Fraction(1, routes[at].step if weighted else 1) for at in first.values()}
    total = sum(pace.values())
    return [pace.get(at, Fraction(0)) / total for at in range(len(routes))]


def _recent_routes(routes: Sequence[Route], mruc: int, numbers: Counter[ChannelKey]) -> list[int]:
    """Return the indexes of local routes and the CLWLMRUC most recently used remote ones."""
    remote = [at for at, route in enumerate(routes) if not route.is_local]
    remote.sort(key=lambda at: -numbers[routes[at].key])
    local = [at for at, route in enumerate(routes) if route.is_local]
    return sorted(local + remote[:mruc])


def _stable_recent_routes(routes: Sequence[Route], mruc: int) -> list[int]:
    """Simulate balancing until CLWLMRUC drops no more channels; return the indexes of routes left.

    The chosen channel is among the kept ones and moves to the front, so the set of kept channels
    can only shrink. One cycle of the weights brings them into an order that repeats. If none drops
    out in the next cycle, none ever does.
    """
    numbers: Counter[ChannelKey] = Counter()
    factors: Counter[ChannelKey] = Counter()
    kept = _recent_routes(routes, mruc, numbers)
    before, unchanged = _channel_keys(routes, kept), 0
    for number in range(1, _MAX_CHOICES):
        if unchanged >= 2 * _cycle_length(routes, kept):
            break
        weighted = any(routes[at].clwlwght != DEFAULT_WEIGHT for at in kept)
        chosen = routes[
            min(kept, key=lambda at: _choice_key(routes[at], numbers, factors, weighted))
        ]
        numbers[chosen.key] = number
        factors[chosen.key] += chosen.step
        kept = _recent_routes(routes, mruc, numbers)
        now = _channel_keys(routes, kept)
        before, unchanged = now, unchanged + 1 if now == before else 0
    return kept


def _choice_key(
    route: Route,
    numbers: Counter[ChannelKey],
    factors: Counter[ChannelKey],
    weighted: bool,  # noqa: FBT001
) -> tuple[int, int]:
    """Return a route's balancing factor and sequence number. The lowest pair is chosen next."""
    return (factors[route.key] if weighted else 0), numbers[route.key]


def _channel_keys(routes: Sequence[Route], kept: Sequence[int]) -> frozenset[ChannelKey]:
    """Return the (queue manager, channel) pairs of the routes at the indexes `kept`."""
    return frozenset(routes[at].key for at in kept)


def _cycle_length(routes: Sequence[Route], kept: Sequence[int]) -> int:
    """Return the number of messages after which weighted balancing over the routes repeats."""
    steps = {routes[at].key: routes[at].step for at in kept}.values()
    period = lcm(*steps)
    return sum(period // step for step in steps)


@dataclass(frozen=True, slots=True)
class Weights:
    """The CLWLWGHT for all channels of each host, and how far the shares miss their targets.

    `error` is the best-served host's lead over the worst-served one, relative to the targets.
    """

    weights: tuple[int, ...]
    error: Fraction


def nearest_weights(targets: Sequence[int], channels: Sequence[int]) -> Weights:
    """Return the CLWLWGHT per host that comes nearest to target message shares, preferring 50.

    `targets` has each host's proportion, from 1, and `channels` its number of channels.

    A route is chosen in inverse proportion to its step, 1000 div CLWLWGHT, so each host has some
    sixty possible values of (share / target). The best weights span the smallest range that holds
    a value of every host. One pass over all values in order finds that range exactly.
    """
    ratios = sorted(
        (
            Fraction(number, (LARGEST_STEP // weight) * share),
            abs(weight - DEFAULT_WEIGHT),
            weight,
            host,
        )
        for host, (share, number) in enumerate(zip(targets, channels, strict=True))
        for weight in _distinct_weights()
    )
    best: tuple[Fraction, int, tuple[int, ...]] | None = None
    latest: list[tuple[Fraction, int, int] | None] = [None] * len(targets)
    for value, off, weight, host in ratios:
        latest[host] = (value, off, weight)
        assigned = [x for x in latest if x is not None]
        if len(assigned) < len(latest):
            continue
        range_ = value / min(x[0] for x in assigned)
        candidate = (range_ - 1, sum(x[1] for x in assigned), tuple(x[2] for x in assigned))
        best = candidate if best is None or candidate < best else best
    if best is None:
        raise ValueError("no target shares were given. Specify at least one")
    return Weights(best[2], best[0])


def _distinct_weights() -> list[int]:
    """Return one CLWLWGHT for each distinct value of 1000 div CLWLWGHT: the one nearest to 50."""
    by_step: dict[int, int] = {}
    for weight in range(1, MAX_WEIGHT + 1):
        step = LARGEST_STEP // weight
        previous = by_step.get(step, weight)
        by_step[step] = min(previous, weight, key=lambda x: abs(x - DEFAULT_WEIGHT))
    return list(by_step.values())
