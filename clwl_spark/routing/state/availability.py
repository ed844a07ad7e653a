"""Continue a routing state under a topology that lacks the snapshot that it was made with.

MQ resets a sender's history when a channel becomes available to it, or an available one changes. So
the state records the sender's available channels, and the next topology is compared with those.

Source: SEMANTICS C1.
"""

from base64 import b64decode, b64encode
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

import numpy as np

from clwl_spark.routing.state.history import Memory
from clwl_spark.snapshots.catalog import Pin

_HASH = "<i8"


def encoded_changes(by_snapshot: Iterable[Sequence[int]]) -> Iterator[tuple[int, str]]:
    """Yield a sender's `facts.AVAILABLE`, given its `available_channels` in each snapshot."""
    last = None
    for position, hashes in enumerate(by_snapshot):
        text = b64encode(np.unique(np.array(hashes, _HASH)).tobytes()).decode()
        if text != last:
            yield position, (last := text)


@dataclass(frozen=True, slots=True)
class Availability:
    """A sender's available channels over time. Without `changes`, the methods do nothing."""

    pins: Sequence[Pin]
    changes: Sequence[tuple[int, str]]

    def resume(self, memory: Memory) -> None:
        """Move a state to this topology's snapshot at the time of its latest put."""
        if not self.changes or memory.available is None:
            return
        position = self._position(memory)
        memory.brought = frozenset(x.snapshot_id for x in self.pins[: position + 1])
        now, before = (np.frombuffer(x, _HASH) for x in (self._at(position), memory.available))
        if not np.isin(now, before).all():
            memory.balance = {x: (number, 0) for x, (number, _) in memory.balance.items()}

    def record(self, memory: Memory) -> None:
        """Store the channels that were available at the time of the state's latest put."""
        memory.available = self._at(self._position(memory)) if self.changes else None

    def _position(self, memory: Memory) -> int:
        return max(0, bisect_right(self.pins, memory.span.newest, key=lambda x: x.valid_from) - 1)

    def _at(self, position: int) -> bytes:
        at = bisect_right(self.changes, position, key=lambda x: x[0]) - 1
        return b64decode(self.changes[at][1])
