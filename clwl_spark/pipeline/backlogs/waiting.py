"""Hold millions of waiting messages as arrays of integers. A tuple each takes ten times as much."""

from array import array
from collections.abc import Iterable, Iterator
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray


class WaitKind(NamedTuple):
    """Where and why a message waits. Many messages have the same kind.

    Attributes:
        step: the number of the put and route at which it waits.
        after: the simulation's node at which the message's previous wait ended; 0 if it had none.
        cause: the index of the ending that explains the wait, in `Simulation.causes`.
        is_over_limit: the queue would have been full when it arrived, had the outage lasted.
    """

    step: int
    after: int
    cause: int
    is_over_limit: bool


class Entries:
    """Gives a number to each stay of a message, or of one of its copies, on a transmission queue.

    Such a stay is called an entry. Its message and its kind can be looked up by that number.

    Attributes:
        kinds: the distinct kinds of all entries.
    """

    def __init__(self) -> None:
        self.kinds: list[WaitKind] = []
        self._kind_numbers: dict[tuple[int, int, int, bool], int] = {}
        self._message_by_entry = array("i")
        self._kind_by_entry = array("i")

    def add(self, message: int, kind: tuple[int, int, int, bool]) -> int:
        """Return the number of a new entry. `kind` has the fields of a `WaitKind`."""
        kind_number = self._kind_numbers.setdefault(kind, len(self.kinds))
        if kind_number == len(self.kinds):
            self.kinds.append(WaitKind(*kind))
        self._message_by_entry.append(message)
        self._kind_by_entry.append(kind_number)
        return len(self._message_by_entry) - 1

    def message(self, entry: int) -> int:
        return self._message_by_entry[entry]

    def kind(self, entry: int) -> WaitKind:
        return self.kinds[self._kind_by_entry[entry]]

    def oldest_first(self, entries: Iterable[int]) -> NDArray[np.int32]:
        """Sort some entries in the order of their puts. The copies of one message go by kind."""
        numbers = np.fromiter(entries, np.int32)
        sorted_kinds = sorted(range(len(self.kinds)), key=self.kinds.__getitem__)
        # `argsort` inverts that order, which gives each kind's place in it.
        rank_by_kind = np.argsort(sorted_kinds).astype(np.int32)
        ranks = rank_by_kind[np.array(self._kind_by_entry)[numbers]]
        messages = np.array(self._message_by_entry)[numbers]
        # Messages are numbered in the order of their puts, and `lexsort` sorts by its last key
        # first.
        return numbers[np.lexsort((ranks, messages))]


class WaitingLine:
    """A queue of entries, first in and first out."""

    def __init__(self) -> None:
        self._entries = array("i")
        # The entries before this index have been taken. Deleting each one would move the whole
        # array.
        self._start = 0

    def __len__(self) -> int:
        return len(self._entries) - self._start

    def __iter__(self) -> Iterator[int]:
        return iter(self._entries[self._start :])

    def append(self, entry: int) -> None:
        self._entries.append(entry)

    def take_first(self) -> int:
        self._start += 1
        return self._entries[self._start - 1]

    def put_back(self, entries: "array[int]") -> None:
        """Insert some entries at the front."""
        self._entries = entries + self._entries[self._start :]
        self._start = 0

    def remove(self, entries: NDArray[np.int32]) -> None:
        """Remove some entries from anywhere in the line. The others keep their order."""
        present = np.array(self._entries[self._start :])
        staying = present[np.isin(present, entries, invert=True)]
        self._entries = array("i", staying.tobytes())
        self._start = 0
