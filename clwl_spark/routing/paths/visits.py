"""How often a message passes each hop of its paths, on average.

The hops form a Markov chain: each passes fixed shares on, and the rest ends there. Where messages
can return to a hop, one system of linear equations per loop sums all rounds exactly.

Source: SEMANTICS 11.
"""

import math
from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from operator import attrgetter

import numpy as np

from clwl_spark.routing.paths.model import Put
from clwl_spark.rows import group_by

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
    inflow = [1.0] + [0.0] * (len(transitions) - 1)
    if all(next_hop > hop for hop, shares in enumerate(transitions) for next_hop in shares):
        # Nearly every flow leads only to later hops, and needs no search for loops.
        for hop, shares in enumerate(transitions):
            for next_hop, share in shares.items():
                inflow[next_hop] += inflow[hop] * share
        return ExpectedVisits([round(count, SHARE_DECIMALS) for count in inflow])
    return _visits_with_loops(transitions, inflow)


def _visits_with_loops(transitions: Transitions, inflow: list[float]) -> ExpectedVisits:
    visits = [0.0] * len(transitions)
    loops = []
    # A group's inflow is complete once all earlier groups have passed their messages on.
    for group in _strongly_connected_groups(transitions):
        counts = [inflow[hop] for hop in group]
        if len(group) > 1 or group[0] in transitions[group[0]]:
            matrix = np.array([[transitions[hop].get(to, 0.0) for hop in group] for to in group])
            # The largest eigenvalue is the factor by which each hop multiplies the messages.
            is_closed = bool(1 - np.abs(np.linalg.eigvals(matrix)).max() < _NOTHING_LEFT)
            entering = round(sum(counts), SHARE_DECIMALS)
            if entering > 0:
                loops.append(Loop(_shortest_cycle(transitions, group[0]), entering, is_closed))
            if is_closed:
                for hop in group:
                    visits[hop] = math.inf if entering > 0 else 0.0
                continue
            # visits = inflow + matrix @ visits, solved for visits.
            counts = np.linalg.solve(np.eye(len(group)) - matrix, counts).tolist()

        for hop, count in zip(group, counts, strict=True):
            visits[hop] = round(count, SHARE_DECIMALS)
            for next_hop, share in transitions[hop].items():
                inflow[next_hop] += count * share
    return ExpectedVisits(visits, sorted(loops, key=attrgetter("places")))


def _strongly_connected_groups(transitions: Transitions) -> list[list[int]]:
    """Group the hops that lead to one another, with each group before those that it leads to."""
    # The hops of a group reach the same hops, including all that a later group reaches.
    groups = group_by(range(len(transitions)), partial(_reachable_hops, transitions))
    return [groups[reached] for reached in sorted(groups, key=len, reverse=True)]


def _reachable_hops(transitions: Transitions, start: int) -> frozenset[int]:
    reached = {start}
    waiting = [start]
    while waiting:
        new = transitions[waiting.pop()].keys() - reached
        reached |= new
        waiting += new
    return frozenset(reached)


def _shortest_cycle(transitions: Transitions, start: int) -> tuple[int, ...]:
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
