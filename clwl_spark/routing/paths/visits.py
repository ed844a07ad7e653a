"""How often a message passes each hop of its paths, on average.

The hops form a Markov chain: each passes fixed shares on, and the rest ends there. Where messages
can return to a hop, one system of linear equations per loop sums all rounds exactly.

Source: SEMANTICS 11.
"""

from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

import numpy as np
from numpy.typing import NDArray

from clwl_spark.routing.paths.model import Put

Transitions = Sequence[Mapping[int, float]]
"""For each hop, the share of its messages that goes on to each other hop, by index."""
SHARE_DECIMALS = 12
"""Decimal places to which shares are rounded."""
_NOTHING_LEFT = 1e-9


@dataclass(frozen=True, slots=True)
class Loop:
    """Hops that lead back to one another.

    Attributes:
        places: the indexes of the hops on one round, without the first repeated at the end.
        share: of the messages that enter it.
        is_closed: nothing leads out of it, so its messages never end.
    """

    places: tuple[int, ...]
    share: float
    is_closed: bool


@dataclass(frozen=True, slots=True)
class ExpectedVisits:
    """The average visits of one message to each hop (infinite in a closed loop), and its loops."""

    visits: list[float]
    loops: list[Loop] = field(default_factory=list)


def walk_hops(
    start: Put, onward: Callable[[Put], Iterable[tuple[Put, float]]], max_hops: int
) -> tuple[dict[Put, int], ExpectedVisits]:
    """Follow a put from hop to hop, breadth-first.

    Args:
        onward: returns the puts that follow a put, each with its share of the messages.

    Returns:
        Each put reached with its hop number, and in the same order how often a message passes it.
    """
    hop_numbers = {start: 1}
    positions = {start: 0}
    reached = [start]
    transitions = []
    for put in reached:  # The list grows as further puts are found.
        shares: dict[int, float] = {}
        for next_put, share in onward(put):
            position = positions.get(next_put)
            if position is None:
                # A subscriber's queue on the same queue manager is not a further hop.
                number = hop_numbers[put] + int(next_put.qmgr != put.qmgr)
                if number > max_hops:
                    continue
                position = len(reached)
                positions[next_put] = position
                hop_numbers[next_put] = number
                reached.append(next_put)
            shares[position] = shares.get(position, 0.0) + share
        transitions.append(shares)
    return hop_numbers, expected_visits(transitions)


def expected_visits(transitions: Transitions) -> ExpectedVisits:
    """Return how often a message passes each hop on average, and any loops. It starts at hop 0."""
    if all(next_hop > hop for hop, shares in enumerate(transitions) for next_hop in shares):
        return _visits_without_loops(transitions)

    inflow = np.zeros(len(transitions))
    inflow[0] = 1.0
    visits = np.zeros(len(transitions))
    loops = []
    # A group's inflow is complete once all earlier groups have passed their messages on.
    for group in _strongly_connected_groups(transitions):
        is_loop = len(group) > 1 or group[0] in transitions[group[0]]
        if not is_loop:
            visits[group] = inflow[group]
            _add_outflow(transitions, group, visits, inflow)
            continue

        entering = round(float(inflow[group].sum()), SHARE_DECIMALS)
        is_closed = _is_closed_loop(transitions, group)
        if entering > 0:
            loops.append(Loop(_shortest_cycle(transitions, min(group)), entering, is_closed))
        if is_closed:
            visits[group] = np.inf if entering > 0 else 0.0
        else:
            visits[group] = _solve_loop(transitions, group, inflow[group])
            _add_outflow(transitions, group, visits, inflow)

    loops.sort(key=lambda loop: loop.places)
    return ExpectedVisits([round(float(count), SHARE_DECIMALS) for count in visits], loops)


def _visits_without_loops(transitions: Transitions) -> ExpectedVisits:
    """Return how often a message visits each hop on average, if hops lead only to later ones."""
    visits = [1.0] + [0.0] * (len(transitions) - 1)
    for hop, shares in enumerate(transitions):
        for next_hop, share in shares.items():
            visits[next_hop] += visits[hop] * share
    return ExpectedVisits([round(count, SHARE_DECIMALS) for count in visits])


def _add_outflow(
    transitions: Transitions,
    group: list[int],
    visits: NDArray[np.float64],
    inflow: NDArray[np.float64],
) -> None:
    """Add the messages that leave a group of hops to the inflow of the hops that they go to."""
    inside = set(group)
    for hop in group:
        for next_hop, share in transitions[hop].items():
            if next_hop not in inside:
                inflow[next_hop] += visits[hop] * share


def _solve_loop(
    transitions: Transitions, group: list[int], inflow: NDArray[np.float64]
) -> NDArray[np.float64]:
    """Return the expected visits to the hops of a loop that messages can leave, over all rounds."""
    # visits = inflow + matrix @ visits, solved for visits.
    matrix = _transition_matrix(transitions, group)
    return np.linalg.solve(np.eye(len(group)) - matrix, inflow).astype(np.float64)


def _transition_matrix(transitions: Transitions, group: list[int]) -> NDArray[np.float64]:
    """Return the matrix of the shares of messages that pass between the hops of a routing loop."""
    positions = {hop: position for position, hop in enumerate(group)}
    matrix = np.zeros((len(group), len(group)))
    for hop in group:
        for next_hop, share in transitions[hop].items():
            if next_hop in positions:
                matrix[positions[next_hop], positions[hop]] += share
    return matrix


def _is_closed_loop(transitions: Transitions, group: list[int]) -> bool:
    """Return whether messages circle in a routing loop forever, or even multiply as copies."""
    # The largest eigenvalue is the factor by which each further hop multiplies the messages.
    eigenvalues = np.linalg.eigvals(_transition_matrix(transitions, group))
    return bool(1 - np.abs(eigenvalues).max() < _NOTHING_LEFT)


def _strongly_connected_groups(transitions: Transitions) -> list[list[int]]:
    """Group the hops that lead to one another, with each group before those that it leads to."""
    reached = [_reachable_hops(transitions, hop) for hop in range(len(transitions))]
    groups: list[list[int]] = []
    placed: set[int] = set()
    for hop in range(len(transitions)):
        if hop not in placed:
            group = sorted(other for other in reached[hop] if hop in reached[other]) or [hop]
            groups.append(group)
            placed.update(group)
    # A group reaches all that a later one reaches, and itself.
    groups.sort(key=lambda group: -len(reached[group[0]] | set(group)))
    return groups


def _reachable_hops(transitions: Transitions, start: int) -> set[int]:
    """Return the hops that a hop leads to. That includes itself only if it is in a loop."""
    reached: set[int] = set()
    waiting = list(transitions[start])
    while waiting:
        hop = waiting.pop()
        if hop not in reached:
            reached.add(hop)
            waiting.extend(transitions[hop])
    return reached


def _shortest_cycle(transitions: Transitions, start: int) -> tuple[int, ...]:
    """Return the hops on a shortest path from a hop back to itself."""
    waiting: deque[tuple[int, ...]] = deque([(start,)])
    seen: set[int] = set()
    while waiting:
        path = waiting.popleft()
        for next_hop in sorted(transitions[path[-1]]):
            if next_hop == start:
                return path
            if next_hop not in seen:
                seen.add(next_hop)
                waiting.append((*path, next_hop))
    return (start,)
