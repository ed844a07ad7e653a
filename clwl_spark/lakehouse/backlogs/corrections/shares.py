"""Keep the predicted share of each path when MQ's records move messages (SEMANTICS P93).

Which message takes which turn of a round robin is never predicted exactly. If only a healthy host
is traced, its records would take messages away from a broken host, and none would ever go the other
way. So when a record moves a message from path A to path B, a message whose end has no record is
moved from B to A.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from clwl_spark.lakehouse.backlogs.corrections.model import Crossing, Group, Path
from clwl_spark.lakehouse.backlogs.corrections.sending import sent_by
from clwl_spark.routing.links.hops import OpenPaths

Chosen = Sequence[tuple[Group, Path]]
"""The groups of a family, each with the predicted path that best matches its records."""


class Exchange(NamedTuple):
    """Gives another path to a group's messages from position `start` up to `stop`."""

    group_id: int
    path: Path
    start: int
    stop: int


class _Place(NamedTuple):
    """A path that a recorded message has left, and the crossings that sent it at once."""

    path: Path
    crossings: tuple[Crossing, ...]


class _Reach(NamedTuple):
    """A route, and where and why its messages stop. An overflow ends before the route does."""

    destinations: tuple[str | None, ...]
    qmgr: str
    reason: int
    object: str


@dataclass(slots=True)
class _Shifts:
    """How far the messages have moved from their predicted paths.

    Attributes:
        gain_by_path: the net number of messages that each path has gained.
        vacancies_by_place: the messages that have left each place, and are not replaced yet.
        moved_by_group: by group ID, the messages that exchanges have moved.
    """

    gain_by_path: Counter[Path]
    vacancies_by_place: Counter[_Place]
    moved_by_group: Counter[int] = field(default_factory=Counter)


def keep_shares(chosen: Chosen, paths_of: OpenPaths) -> Iterator[Exchange]:
    """Yield the exchanges that give each path its predicted number of messages again.

    For example, A and B were predicted to get 50 messages each, and records move 10 from A to B.
    Then 10 of B's other messages are moved to A, as far as their own records allow it.
    """
    shifts = _Shifts(Counter(), Counter())
    for group, path in _other_turns(chosen):
        shifts.gain_by_path[path] += group.messages
        shifts.gain_by_path[group.path] -= group.messages
        # A crossing without an `until` shows that the messages did not wait at all.
        immediate = tuple(crossing for crossing in group.crossings if not crossing.until)
        shifts.vacancies_by_place[_Place(group.path, immediate)] += group.messages

    # A message keeps its path if a record shows its end, or if it is bound to its route.
    movable = [
        (group, path) for group, path in chosen if not (group.records.disposition or path.is_bound)
    ]
    # The first pass exchanges only equally late messages, which also keeps the number of late ones.
    # The second pass ignores the delay.
    yield from _exchanges(movable, shifts, lambda path: (_reach(path), path.is_delayed), paths_of)
    yield from _exchanges(movable, shifts, _reach, paths_of)


def _exchanges(
    movable: Chosen, shifts: _Shifts, kind_of: Callable[[Path], Hashable], paths_of: OpenPaths
) -> Iterator[Exchange]:
    """Move messages from the kinds of path that have gained some to the kinds that have lost some.

    Paths with the same `kind_of` count as one. Each exchange is also noted in `shifts`.
    """
    surplus: Counter[Hashable] = Counter()  # It is negative for a kind that lost messages.
    for path, gain in shifts.gain_by_path.items():
        surplus[kind_of(path)] += gain
    for group, path in movable:
        old_kind = kind_of(path)
        for place, vacancies in shifts.vacancies_by_place.items():
            new_kind = kind_of(place.path)
            moved = shifts.moved_by_group[group.group_id]
            shortage = -surplus[new_kind]
            count = min(group.messages - moved, vacancies, surplus[old_kind], shortage)
            if count <= 0 or not place.path.agrees_with(group.records):
                continue
            # A wait ends if its channel is known to have run. The crossings of the messages that
            # left the place show that too, except for a channel that this group also waited for.
            inherited = [each for each in place.crossings if not any(map(each.ends, path.waits))]
            new_path = sent_by(place.path, [*group.crossings, *inherited], group.length, paths_of)
            yield Exchange(group.group_id, new_path, moved, moved + count)

            shifts.moved_by_group[group.group_id] += count
            shifts.vacancies_by_place[place] -= count
            shifts.gain_by_path[path] -= count
            shifts.gain_by_path[place.path] += count
            surplus[old_kind] -= count
            surplus[new_kind] += count


def _other_turns(chosen: Chosen) -> Iterator[tuple[Group, Path]]:
    """Yield the groups that only took another turn of the round robin, each with its real path.

    Other messages must take the turns that they left. That does not apply to a bound group, or to
    one whose records show that a predicted failure did not happen on either route.
    """
    predicted_reaches = {_reach(group.path) for group, _ in chosen}
    for group, path in chosen:
        predicted = group.path
        if predicted.is_bound or path.destinations == predicted.destinations:
            continue
        # If the same end was predicted on the new route too, changing the route cannot explain
        # another end. The prediction itself was wrong, so no other message should inherit it.
        same_end_on_new_route = _reach(predicted)._replace(destinations=path.destinations)
        is_predicted_on_both = same_end_on_new_route in predicted_reaches
        passed_shared_obstacle = is_predicted_on_both and same_end_on_new_route != _reach(path)
        if not passed_shared_obstacle:
            yield group, path


def _reach(path: Path) -> _Reach:
    """Return a path's route and end. Paths that agree in these count as equal."""
    ending = path.ending
    return _Reach(path.destinations, ending.qmgr, ending.reason, ending.object)
