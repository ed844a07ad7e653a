"""Long-run shares from weights, and weights from target shares.

Source: SEMANTICS 5 (rule 15, the choice), P33; CONTRACT, "JSON of a few commands".
"""

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from fractions import Fraction
from math import lcm
from typing import Final, NamedTuple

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
    remote = _remote_routes(routes)
    if routes and not remote:
        return [Fraction(1)] + [Fraction(0)] * (len(routes) - 1)
    if len(remote) <= mruc:
        return _shares_among(routes, range(len(routes)))
    return _shares_among(routes, _stable_recent_routes(routes, mruc))


def _shares_among(routes: Sequence[Route], kept: Sequence[int]) -> list[Fraction]:
    """Return each route's share of the messages, if only those at the indexes `kept` are used."""
    first_of_channel: dict[ChannelKey, int] = {}
    for index in kept:
        first_of_channel.setdefault(routes[index].key, index)

    is_weighted = _has_weights(routes, kept)
    rates = [Fraction(0)] * len(routes)
    for index in first_of_channel.values():
        rates[index] = Fraction(1, routes[index].step if is_weighted else 1)
    total = sum(rates)
    return [rate / total for rate in rates]


def _has_weights(routes: Sequence[Route], kept: Sequence[int]) -> bool:
    return any(routes[index].clwlwght != DEFAULT_WEIGHT for index in kept)


def _remote_routes(routes: Sequence[Route]) -> list[int]:
    return [index for index, route in enumerate(routes) if not route.is_local]


def _recent_routes(routes: Sequence[Route], mruc: int, numbers: Counter[ChannelKey]) -> list[int]:
    """Return the indexes of local routes and the CLWLMRUC most recently used remote ones."""
    remote = _remote_routes(routes)
    remote.sort(key=lambda index: -numbers[routes[index].key])
    dropped = remote[mruc:]
    return sorted(set(range(len(routes))).difference(dropped))


def _stable_recent_routes(routes: Sequence[Route], mruc: int) -> list[int]:
    """Simulate balancing until CLWLMRUC drops no more channels; return the indexes of routes left.

    The chosen channel is among the kept ones and moves to the front, so the set of kept channels
    can only shrink. One cycle of the weights brings them into an order that repeats. If none drops
    out in the next cycle, none ever does.
    """
    numbers: Counter[ChannelKey] = Counter()
    factors: Counter[ChannelKey] = Counter()
    kept = _recent_routes(routes, mruc, numbers)
    steps = _channel_steps(routes, kept)
    choices_without_change = 0
    for number in range(1, _MAX_CHOICES):
        if choices_without_change >= 2 * _cycle_length(steps.values()):
            break
        chosen = _next_route(routes, kept, numbers, factors)
        numbers[chosen.key] = number
        factors[chosen.key] += chosen.step
        kept = _recent_routes(routes, mruc, numbers)
        channels = steps.keys()
        steps = _channel_steps(routes, kept)
        choices_without_change = choices_without_change + 1 if steps.keys() == channels else 0
    return kept


def _next_route(
    routes: Sequence[Route],
    kept: Sequence[int],
    numbers: Counter[ChannelKey],
    factors: Counter[ChannelKey],
) -> Route:
    kept_routes = [routes[index] for index in kept]
    if _has_weights(routes, kept):
        return min(kept_routes, key=lambda route: (factors[route.key], numbers[route.key]))
    return min(kept_routes, key=lambda route: numbers[route.key])


def _channel_steps(routes: Sequence[Route], kept: Sequence[int]) -> dict[ChannelKey, int]:
    return {routes[index].key: routes[index].step for index in kept}


def _cycle_length(steps: Collection[int]) -> int:
    """Return the number of messages after which weighted balancing over some channels repeats."""
    period = lcm(*steps)
    return sum(period // step for step in steps)


@dataclass(frozen=True, slots=True)
class Weights:
    """The CLWLWGHT for all channels of each host, and how far the shares miss their targets.

    `error` is the best-served host's lead over the worst-served one, relative to the targets.
    """

    weights: tuple[int, ...]
    error: Fraction


class _WeightOption(NamedTuple):
    """A CLWLWGHT for one host. `ratio` is proportional to the host's share over its target."""

    ratio: Fraction
    distance_from_default: int
    weight: int
    host: int


def nearest_weights(targets: Sequence[int], channels: Sequence[int]) -> Weights:
    """Return the CLWLWGHT per host that comes nearest to target message shares, preferring 50.

    `targets` has each host's proportion, from 1, and `channels` its number of channels.

    A route is chosen in inverse proportion to its step, 1000 div CLWLWGHT, so each host has some
    sixty possible values of (share / target). The best weights span the smallest range that holds
    a value of every host. One pass over all values in order finds that range exactly.
    """
    options = []
    for host, (target, channel_count) in enumerate(zip(targets, channels, strict=True)):
        for weight in distinct_weights():
            ratio = Fraction(channel_count, (LARGEST_STEP // weight) * target)
            options.append(_WeightOption(ratio, abs(weight - DEFAULT_WEIGHT), weight, host))
    if not options:
        raise ValueError("no target shares were given. Specify at least one")

    # The smallest range that ends at an option has every other host's latest option before it.
    solutions = []
    latest: dict[int, _WeightOption] = {}
    for highest in sorted(options):
        latest[highest.host] = highest
        if len(latest) < len(targets):
            continue
        error = highest.ratio / min(option.ratio for option in latest.values()) - 1
        distance = sum(option.distance_from_default for option in latest.values())
        weights = tuple(latest[host].weight for host in range(len(targets)))
        solutions.append((error, distance, weights))
    error, _, weights = min(solutions)
    return Weights(weights, error)


def distinct_weights() -> list[int]:
    """Return one CLWLWGHT for each distinct value of 1000 div CLWLWGHT: the one nearest to 50."""
    by_step: dict[int, int] = {}
    for weight in range(1, MAX_WEIGHT + 1):
        step = LARGEST_STEP // weight
        previous = by_step.get(step, weight)
        by_step[step] = min(previous, weight, key=lambda value: abs(value - DEFAULT_WEIGHT))
    return list(by_step.values())
