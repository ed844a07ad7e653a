"""Choose routes for messages that leave a backlog, with routing's kernel."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from clwl_spark.lakehouse.backlogs.model import Rotation
from clwl_spark.mq.algorithm.choose import NOT_CHOSEN, Choices, choose_routes

MAX_TURNS_AT_ONCE: Final = 8192


class Balancer:
    """Chooses routes for several round robins that share one queue manager's balancing history."""

    def __init__(
        self,
        rotations: Sequence[Rotation],
        counter: int = 0,
        history: Mapping[tuple[str, str], Sequence[int]] | None = None,
    ) -> None:
        """Start after `counter` choices, with each channel's sequence number and factor, if any."""
        self._choices, channels = _as_kernel_arrays(rotations)
        self._counter = np.array([counter], np.int64)
        history = history or {}
        # A channel that was never chosen starts with the sequence number 0 and the factor 0.
        standings = [history.get(channel, (0, 0)) for channel in channels]
        self._balance = np.array(standings, np.int64).reshape(-1, 2)

    def choose(self, rotation: NDArray[np.int32]) -> NDArray[np.int64]:
        """Choose a route for each message. `rotation` has the index of each message's rotation.

        A route is returned as its index within that rotation, or as 0 if the rotation has none.
        """
        # This also advances `_counter` and `_balance`, so the next call continues the round robin.
        chosen = choose_routes(rotation, self._choices, self._counter, self._balance)
        return np.where(chosen == NOT_CHOSEN, 0, chosen - self._choices.route_start[rotation])


def _as_kernel_arrays(rotations: Sequence[Rotation]) -> tuple[Choices, list[tuple[str, str]]]:
    """Lay out the routes of all rotations one after another, in the kernel's flat arrays.

    Also return the (queue manager, channel) that each channel number stands for.
    """
    # Routes over the same channel get the same number, so that they share its history.
    channel_numbers: dict[tuple[str, str], int] = {}
    route_channels = []
    weights = []
    local_flags = []
    route_starts = [0]
    for rotation in rotations:
        for channel, weight, is_local in rotation.routes:
            route_channels.append(channel_numbers.setdefault(channel, len(channel_numbers)))
            weights.append(weight)
            local_flags.append(is_local)
        route_starts.append(len(route_channels))

    choices = Choices(
        choice_start=np.arange(len(rotations) + 1, dtype=np.int32),
        route_start=np.array(route_starts, np.int32),
        channel=np.array(route_channels, np.int32),
        weight=np.array(weights, np.int64),
        is_local=np.array(local_flags, np.bool_),
        mruc=np.array([rotation.mruc for rotation in rotations], np.int64),
        by_factor=any(rotation.by_factor for rotation in rotations),
    )
    return choices, list(channel_numbers)


def turns(rotation: Rotation) -> Iterator[NDArray[np.int64]]:
    """Yield, in batches, the routes that a round robin chooses from an empty history on."""
    balancer = Balancer([rotation])
    size = 8  # Most backlogs are short, so the batches start small.
    while True:
        yield balancer.choose(np.zeros(size, np.int32))
        size = min(4 * size, MAX_TURNS_AT_ONCE)
