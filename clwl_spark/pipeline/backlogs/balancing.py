"""Choose routes for messages that leave a backlog, with routing's kernel."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN, Choices, choose_routes
from clwl_spark.pipeline.backlogs.model import Rotation

_MAX_CHOICES_AT_ONCE: Final = 1 << 16


class Balancer:
    """One queue manager's balancing history, which some rotations share."""

    def __init__(
        self,
        rotations: Sequence[Rotation],
        counter: int = 0,
        history: Mapping[tuple[str, str], Sequence[int]] | None = None,
    ) -> None:
        """Start from a number of choices, and each channel's sequence number and factor."""
        routes = [y for x in rotations for y in x.routes]
        channels = {x: at for at, x in enumerate(dict.fromkeys(x[0] for x in routes))}
        self._choices = Choices(
            np.arange(len(rotations) + 1, dtype=np.int32),
            np.cumsum([0, *(len(x.routes) for x in rotations)], dtype=np.int32),
            np.array([channels[x[0]] for x in routes], np.int32),
            np.array([x[1] for x in routes], np.int64),
            np.array([x[2] for x in routes], np.bool_),
            np.array([x.mruc for x in rotations], np.int64),
            any(x.by_factor for x in rotations),
        )
        self._counter = np.array([counter], np.int64)
        rows = [(history or {}).get(x, (0, 0)) for x in channels]
        self._balance = np.array(rows, np.int64).reshape(-1, 2)

    def choose(self, rotation: NDArray[np.int32]) -> NDArray[np.int64]:
        """Return each message's route within its rotation; 0 if that has no routes."""
        chosen = choose_routes(rotation, self._choices, self._counter, self._balance)
        return np.where(chosen == NOT_CHOSEN, 0, chosen - self._choices.route_start[rotation])


def turns(rotation: Rotation) -> Iterator[int]:
    """Yield the routes that a round robin chooses for ever, starting from an empty history."""
    balancer, size = Balancer([rotation]), 8
    while True:
        yield from balancer.choose(np.zeros(size, np.int32)).tolist()
        size = min(4 * size, _MAX_CHOICES_AT_ONCE)
