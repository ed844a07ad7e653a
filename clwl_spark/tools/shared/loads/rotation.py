"""The shares of puts that compete for the channels of one queue manager.

MQ keeps one rotation for all queues. If one queue is only on A, and another on A and B, the first
uses up turns of A, so B gets more than half of the second. No formula gives these shares, so the
routing kernel is run on a sample of each hour. The counts lack the order of the puts, which is
therefore taken to be random.

Source: SEMANTICS 5.
"""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.shares import ChannelKey, Route
from clwl_spark.mq.vocabulary import DEFAULT_MRUC
from clwl_spark.routing.paths.model import Hop, Put
from clwl_spark.tools.shared.loads.handles import ByHour, routes_of
from clwl_spark.tools.shared.mix import RequestStream, Simulation

_CHOICES_IN_PEAK_HOUR: Final = 2_000
"""The size of the sample. It is fixed, so the work does not grow with the messages."""


class Rotation(NamedTuple):
    """The puts on one queue manager that compete for channels, each with its routes."""

    routes: dict[Put, tuple[Route, ...]]
    channels: set[ChannelKey]

    @property
    def qmgr(self) -> str:
        return next(iter(self.routes)).qmgr

    @property
    def is_uneven(self) -> bool:
        """Whether the puts have different routes, so that their own shares do not hold."""
        return len(set(self.routes.values())) > 1


def routes_in_rotation(hop: Hop) -> tuple[Route, ...]:
    """Return the routes among which a put takes its turn; none if it needs no single choice."""
    routes = routes_of(hop)
    if hop.plan["choices"] != 1 or all(route.is_local for route in routes):
        return ()
    return routes


def rotations_of(puts: Iterable[tuple[Put, tuple[Route, ...]]]) -> list[Rotation]:
    """Group one queue manager's puts that share channels, directly or through other puts."""
    rotations: list[Rotation] = []
    for put, routes in puts:
        joined = Rotation({put: routes}, {route.key for route in routes})
        apart = []
        for rotation in rotations:
            if rotation.channels.isdisjoint(joined.channels):
                apart.append(rotation)
            else:
                rotation.routes.update(joined.routes)
                rotation.channels.update(joined.channels)
                joined = rotation
        rotations = [*apart, joined]
    return rotations


def rounding_gain(expected: NDArray[np.float64], parts: NDArray[np.float64]) -> ByHour:
    """Return the most that a load gains when a rotation gives each route whole messages.

    Args:
        expected: by route and hour, its messages in the long run.
        parts: by route and hour, how much a message on it adds to the load.
    """
    best_first = np.argsort(-parts, axis=0)
    fractions = np.take_along_axis(expected % 1, best_first, axis=0)
    # The fractions add up to the messages of an unfinished rotation, and a route gets at most one.
    room = np.ceil(fractions)
    extra = (fractions.sum(axis=0) - (room.cumsum(axis=0) - room)).clip(0, room)
    return np.asarray(((extra - fractions) * np.take_along_axis(parts, best_first, 0)).sum(axis=0))


def sample_of(messages: Sequence[ByHour]) -> NDArray[np.int64]:
    """Return the number of choices that stand for each put in each hour."""
    by_put = np.array(messages).clip(min=0)
    scale = _CHOICES_IN_PEAK_HOUR / (by_put.sum(axis=0).max() or 1)
    return np.asarray(np.rint(by_put * scale), np.int64)


def sampled_shares(
    routes: Sequence[tuple[Route, ...]], messages: Sequence[ByHour], *, by_factor: bool
) -> list[NDArray[np.float64]]:
    """Balance a sample of some puts, hour after hour. Return each put's shares by route and hour.

    The shares are 0 for an hour in which the sample lacks the put.
    """
    sample = sample_of(messages)
    puts, hours = sample.shape

    order = np.repeat(np.tile(np.arange(puts, dtype=np.int32), hours), sample.T.ravel())
    per_hour = sample.sum(axis=0)
    chance = np.random.default_rng(0)  # The same question must get the same answer.
    for of_hour in np.split(order, np.cumsum(per_hour)[:-1]):
        chance.shuffle(of_hour)

    # The routes are those that CLWLMRUC leaves, so it must not remove any more.
    streams = [RequestStream(of_put, 1) for of_put in routes]
    simulation = Simulation(streams, DEFAULT_MRUC, by_factor=by_factor)
    cells = simulation.choose(order) * hours + np.repeat(np.arange(hours), per_hour)
    chosen = np.bincount(cells, minlength=simulation.routes * hours).reshape(-1, hours)
    shares = chosen / np.repeat(sample, np.diff(simulation.route_start), axis=0).clip(min=1)
    return np.split(shares, simulation.route_start[1:-1])
