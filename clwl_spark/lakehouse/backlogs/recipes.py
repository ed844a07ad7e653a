"""The simulation's state, which repeats one message's work for all messages that are like it.

Millions of messages have only a few distinct histories. So the simulation's Python code runs for
one message, and `State` writes a *recipe*: the answers that the code got, and the changes that it
made. A compiled loop then takes the next messages in order. It makes a recipe's changes if all its
answers still hold, and returns to Python only for a message that fits no recipe.

The simulation never sees which message it works on, so a recipe cannot depend on that. If it
changes anything that is kept outside `State`, it must call `forget`.

- A *node* is an integer for a message's history so far.
- An *entry* has a message's index in its high 32 bits, and the number of a *kind* in the others.
- A *line* is a sequence of entries, such as the messages on a transmission queue.
- A *counter* is an integer that starts at 0. Lines and counters are named by any hashable value.

Whatever grows with the messages is kept in temporary files.
"""

from array import array
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing
from typing import Any, Final, Generic, NamedTuple, TypeVar

import numpy as np
from numpy.typing import DTypeLike, NDArray

from clwl_spark.lakehouse.backlogs.balancing import MAX_TURNS_AT_ONCE, Balancer, turns
from clwl_spark.lakehouse.backlogs.model import Rotation
from clwl_spark.mq.algorithm.compiled import compiled_unless_small, inlined
from clwl_spark.routing.transport.scratch import ArrayFile

_Item = TypeVar("_Item", bound=Hashable)
Longs = NDArray[np.int64]

KIND_BITS: Final = 32
KIND_MASK: Final = 2**KIND_BITS - 1
SAMPLED_TURNS: Final = 1000
CHUNK: Final = 65_536
"""The number of messages that are in memory at a time."""
_MAX_RECIPE_CELLS: Final = 2**22
_NO_TURN: Final = -1
_STEPS_PER_MESSAGE: Final = 16

# An instruction is one of these codes and three operands. A recipe has its tests first.
_IS_KIND: Final = 0  # (kind, the node's previous recipe)
_SUM: Final = 1  # (counter) is added to the sum that the next _IS_WITHIN tests.
_IS_WITHIN: Final = 2  # (least, greatest)
_IS_TURN: Final = 3  # (rotation, turns that this message has taken, route)
_IS_SAMPLE: Final = 4  # (rotation, unused, route)
_IS_BOUND: Final = 5  # (handle, mask for the group, route + 1)
_ADD: Final = 6  # (counter, amount)
_SET: Final = 7  # (counter, value)
_BIND: Final = 8  # (handle, mask for the group, route + 1)
_APPEND: Final = 9  # (line, kind)
_FINISH: Final = 10  # (node)
_LEAST: Final = -(2**62)
_GREATEST: Final = 2**62


class Numbering(Generic[_Item]):
    def __init__(self, items: Iterable[_Item] = ()) -> None:
        self.items = list(items)
        self._numbers = {item: number for number, item in enumerate(self.items)}

    def __call__(self, item: _Item) -> int:
        number = self._numbers.setdefault(item, len(self.items))
        if number == len(self.items):
            self.items.append(item)
        return number


def on_disk(files: ExitStack, length: int, dtype: DTypeLike) -> NDArray[Any]:
    """Return an array of zeros in a temporary file, which is closed with `files`."""
    file = files.enter_context(closing(ArrayFile(dtype)))
    file.reserve(length)
    return file.cells[:length]


def chunks(start: int, end: int) -> Iterator[slice]:
    return (slice(first, min(first + CHUNK, end)) for first in range(start, end, CHUNK))


class _Cells(NamedTuple):
    """The part of the state that has a fixed size.

    Attributes:
        nodes: by message.
        draws: by message, its place among the SAMPLED_TURNS.
        groups: by message, a hash of its group ID.
        turns: by rotation, its next routes, followed by _NO_TURN.
        samples: by rotation, its first routes.
        bindings: a hash table of (key, route + 1), in which a route of 0 marks a free slot.
        appended: the (line, entry) pairs that are not in their lines yet.
        appended_count: the number of those, in its only cell.
    """

    nodes: NDArray[np.int32]
    draws: NDArray[np.int16]
    groups: Longs
    turns: NDArray[np.int16]
    samples: NDArray[np.int16]
    bindings: Longs
    appended: Longs
    appended_count: Longs


class State:
    """The histories, counters, lines, round robins and bindings of a simulation.

    Attributes:
        nodes: by message, the node of its history so far.
    """

    def __init__(
        self,
        files: ExitStack,
        nodes: NDArray[np.int32],
        draws: NDArray[np.int16],
        groups: Longs,
        rotations: Sequence[Rotation],
        max_bindings: int,
    ) -> None:
        self.nodes = nodes
        slots = 1 << (2 * max_bindings).bit_length()
        self._cells = _Cells(
            nodes,
            draws,
            groups,
            turns=np.empty((len(rotations), MAX_TURNS_AT_ONCE + 1), np.int16),
            samples=np.empty((len(rotations), SAMPLED_TURNS), np.int16),
            bindings=on_disk(files, 2 * slots, np.int64).reshape(slots, 2),
            appended=np.empty((2 * CHUNK, 2), np.int64),
            appended_count=np.zeros(1, np.int64),
        )
        self._rotations = rotations
        self._next_turns: dict[int, Iterator[Longs]] = {}
        self._sampled: set[int] = set()
        self._releases = 0
        # A rotation's own number names the counter of its place in `turns`.
        self._counter_numbers = Numbering[Hashable](range(len(rotations)))
        self._counters = array("q", [0]) * len(rotations)
        self._line_numbers = Numbering[Hashable]()
        self._lines: dict[int, list[Longs]] = defaultdict(list)
        self._entries = files.enter_context(closing(ArrayFile(np.int64)))
        self._entry_count = 0

        # The instructions of all recipes, and by node the row at which its newest recipe starts.
        # Row 0 is unused, so that 0 stands for no recipe.
        self._recipes = array("q", [0] * 4)
        self._newest_recipes = array("q")
        self._begin_recipe(0)

    def _begin_recipe(self, message: int) -> None:
        self._message = message
        self._is_repeatable = True
        self._tests: list[tuple[int, int, int, int]] = []
        self._changes: list[tuple[int, int, int, int]] = []
        # The tests run before any change, so they need the values that this message has found.
        self._found: dict[int, int] = {}
        self._own_bindings: set[int] = set()

    def for_each(self, line: Iterable[Longs], act: Callable[[int], object]) -> None:
        """Do for each entry in turn what `act` does for its kind. `act` may call this again."""
        interrupted = self._message
        self.forget()
        for entries in line:
            index = 0
            while (index := self._follow_recipes(entries, index)) < len(entries):
                self._write_recipe(int(entries[index]), act)
                index += 1
        self.forget()
        self._message = interrupted

    def forget(self) -> None:
        """Discard all recipes, including the one that is being written."""
        del self._recipes[4:]
        del self._newest_recipes[:]
        self._is_repeatable = False

    def _follow_recipes(self, entries: Longs, start: int) -> int:
        self._make_room()
        recipes = np.frombuffer(self._recipes, np.int64).reshape(-1, 4)
        newest = np.frombuffer(self._newest_recipes, np.int64)
        counters = np.frombuffer(self._counters, np.int64)
        return _follow_recipes(entries, start, recipes, newest, counters, self._cells)

    def _write_recipe(self, entry: int, act: Callable[[int], object]) -> None:
        self._begin_recipe(entry >> KIND_BITS)
        node = self.node
        act(entry & KIND_MASK)
        # A longer recipe could append more entries than `appended` has room for.
        if not self._is_repeatable or len(self._changes) > CHUNK:
            return
        if len(self._recipes) > _MAX_RECIPE_CELLS:
            self.forget()
        newest = self._newest_recipes
        newest.extend(array("q", [0]) * (node + 1 - len(newest)))
        first = (_IS_KIND, entry & KIND_MASK, newest[node], 0)
        newest[node] = len(self._recipes) // 4
        for instruction in (first, *self._tests, *self._changes, (_FINISH, self.node, 0, 0)):
            self._recipes.extend(instruction)

    @property
    def node(self) -> int:
        return int(self.nodes[self._message])

    @node.setter
    def node(self, node: int) -> None:
        self.nodes[self._message] = node

    def _counter(self, name: Hashable) -> int:
        counter = self._counter_numbers(name)
        if counter == len(self._counters):
            self._counters.append(0)
        self._found.setdefault(counter, self._counters[counter])
        return counter

    def add(self, name: Hashable, amount: int) -> None:
        counter = self._counter(name)
        self._counters[counter] += amount
        self._changes.append((_ADD, counter, amount, 0))

    def assign(self, name: Hashable, value: int) -> None:
        """Set a counter. Within one message, `reaches` must not test it afterwards."""
        counter = self._counter(name)
        self._counters[counter] = value
        self._changes.append((_SET, counter, value, 0))

    def value(self, name: Hashable) -> int:
        """Return a counter. The recipe then fits only this value, so prefer `reaches`."""
        counter = self._counter(name)
        found = self._found[counter]
        self._tests += [(_SUM, counter, 0, 0), (_IS_WITHIN, found, found, 0)]
        return self._counters[counter]

    def reaches(self, names: Iterable[Hashable], limit: int) -> bool:
        """Return whether some counters add up to at least `limit`."""
        counters = [self._counter(name) for name in names]
        total = sum(self._counters[counter] for counter in counters)
        least = limit - total + sum(self._found[counter] for counter in counters)
        bounds = (least, _GREATEST) if total >= limit else (_LEAST, least - 1)
        self._tests += [(_SUM, counter, 0, 0) for counter in counters]
        self._tests.append((_IS_WITHIN, *bounds, 0))
        return total >= limit

    def restart_choices(self) -> None:
        """Start all round robins afresh, and without bindings."""
        self._next_turns = {}
        self._releases += 1

    def next_turn(self, rotation: int) -> int:
        """Return the route that a round robin chooses next."""
        routes = self._cells.turns[rotation]
        if rotation not in self._next_turns:
            self._next_turns[rotation] = turns(self._rotations[rotation])
            routes[self._counters[rotation]] = _NO_TURN
        if routes[self._counters[rotation]] == _NO_TURN:
            more = next(self._next_turns[rotation])
            routes[: len(more) + 1] = np.append(more, _NO_TURN)
            self._counters[rotation] = 0
            self._is_repeatable = False
        place = self._counters[rotation]
        self.add(rotation, 1)
        self._tests.append((_IS_TURN, rotation, place - self._found[rotation], routes[place]))
        return int(routes[place])

    def sampled_turn(self, rotation: int) -> int:
        """Return the route of the turn that the message has drawn from a round robin's first."""
        routes = self._cells.samples[rotation]
        if rotation not in self._sampled:
            self._sampled.add(rotation)
            balancer = Balancer([self._rotations[rotation]])
            routes[:] = balancer.choose(np.zeros(SAMPLED_TURNS, np.int32))
        route = int(routes[self._cells.draws[self._message]])
        self._tests.append((_IS_SAMPLE, rotation, 0, route))
        return route

    def _binding(self, handle: Hashable, *, by_group: bool) -> tuple[int, int]:
        return hash((self._releases, handle)), -1 if by_group else 0

    def bound_route(self, handle: Hashable, *, by_group: bool) -> int | None:
        """Return the route to which a handle is bound, or the message's group within it."""
        binding = self._binding(handle, by_group=by_group)
        slot = _claim_slot(self._cells, self._message, *binding)
        stored = int(self._cells.bindings[slot, 1])
        if slot not in self._own_bindings:
            self._tests.append((_IS_BOUND, *binding, stored))
        return stored - 1 if stored else None

    def bind(self, handle: Hashable, route: int, *, by_group: bool) -> None:
        binding = self._binding(handle, by_group=by_group)
        slot = _claim_slot(self._cells, self._message, *binding)
        self._cells.bindings[slot, 1] = route + 1
        self._own_bindings.add(slot)
        self._changes.append((_BIND, *binding, route + 1))

    def append(self, name: Hashable, kind: int) -> None:
        line = self._line_numbers(name)
        self._make_room()
        _append(self._cells, line, self._message << KIND_BITS | kind)
        self._changes.append((_APPEND, line, kind, 0))

    def take(self, name: Hashable) -> list[Longs]:
        """Empty a line, and return its entries in parts."""
        self._move_appended()
        return self._lines.pop(self._line_numbers(name), [])

    def put_back(self, name: Hashable, parts: list[Longs]) -> None:
        """Insert the result of `take` at the front of a line."""
        self._lines[self._line_numbers(name)][:0] = parts

    def extend(self, name: Hashable, entries: Longs) -> None:
        """Add entries to a line to which nothing was appended since it was taken."""
        self._lines[self._line_numbers(name)].append(self._store(entries))

    def _make_room(self) -> None:
        if self._cells.appended_count[0] >= CHUNK:
            self._move_appended()

    def _move_appended(self) -> None:
        lines, entries = self._cells.appended[: self._cells.appended_count[0]].T
        self._cells.appended_count[0] = 0
        for line in np.flatnonzero(np.bincount(lines)).tolist():
            self._lines[line].append(self._store(entries[lines == line]))

    def _store(self, entries: Longs) -> Longs:
        start = self._entry_count
        self._entry_count += len(entries)
        self._entries.reserve(self._entry_count)
        stored = self._entries.cells[start : self._entry_count]
        stored[:] = entries
        return stored


@compiled_unless_small(lambda entries, start, *_: 0 if start else _STEPS_PER_MESSAGE * len(entries))
def _follow_recipes(
    entries: Longs, start: int, recipes: Longs, newest: Longs, counters: Longs, cells: _Cells
) -> int:
    """Follow recipes for the entries from `start` on, and return the first that needs Python."""
    return _follow_each(entries, start, recipes, newest, counters, cells)


@inlined
def _follow_each(
    entries: Longs, start: int, recipes: Longs, newest: Longs, counters: Longs, cells: _Cells
) -> int:
    for index in range(start, len(entries)):
        node = cells.nodes[entries[index] >> KIND_BITS]
        has_room = 2 * cells.appended_count[0] <= len(cells.appended)
        recipe = newest[node] if has_room and node < len(newest) else 0
        while recipe and not _follow(entries[index], recipe, recipes, counters, cells):
            recipe = recipes[recipe, 2]
        if not recipe:
            return index
    return len(entries)


@inlined
def _follow(entry: int, row: int, recipes: Longs, counters: Longs, cells: _Cells) -> bool:  # noqa: C901
    """Follow the recipe that starts at a row. If it does not fit, nothing is changed."""
    message = entry >> KIND_BITS
    total = 0
    fits = recipes[row, 1] == entry & KIND_MASK
    while fits:
        row += 1
        code = recipes[row, 0]
        first = recipes[row, 1]
        second = recipes[row, 2]
        third = recipes[row, 3]
        if code == _SUM:
            total += counters[first]
        elif code == _IS_WITHIN:
            fits = first <= total <= second
            total = 0
        elif code == _IS_TURN:
            fits = cells.turns[first, counters[first] + second] == third
        elif code == _IS_SAMPLE:
            fits = cells.samples[first, cells.draws[message]] == third
        elif code == _IS_BOUND:
            fits = cells.bindings[_claim_slot(cells, message, first, second), 1] == third
        elif code == _ADD:
            counters[first] += second
        elif code == _SET:
            counters[first] = second
        elif code == _BIND:
            cells.bindings[_claim_slot(cells, message, first, second), 1] = third
        elif code == _APPEND:
            _append(cells, first, message << KIND_BITS | second)
        else:
            cells.nodes[message] = first
            return True
    return False


@inlined
def _claim_slot(cells: _Cells, message: int, handle: int, group_mask: int) -> int:
    """Return the slot of a message's binding. A new one stays free until it gets a route."""
    key = handle ^ (cells.groups[message] & group_mask)
    last_slot = len(cells.bindings) - 1
    slot: int = key & last_slot
    while cells.bindings[slot, 1] and cells.bindings[slot, 0] != key:
        slot = (slot + 1) & last_slot
    cells.bindings[slot, 0] = key
    return slot


@inlined
def _append(cells: _Cells, line: int, entry: int) -> None:
    row = cells.appended_count[0]
    cells.appended[row, 0] = line
    cells.appended[row, 1] = entry
    cells.appended_count[0] = row + 1
