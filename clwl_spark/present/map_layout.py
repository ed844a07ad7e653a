"""Lay out the explorer's map like a Venn diagram, in pixels at normal zoom.

Queue managers that are in the same clusters form a group. Groups stand side by side, so that a
gateway is between its clusters and inside the outlines of both. Within a group they stand on a
ring, where no channel hides another.
"""

from collections.abc import Mapping, Sequence
from itertools import groupby
from math import cos, pi, sin
from statistics import fmean
from typing import Any, Final

Row = dict[str, Any]
_Group = tuple[str, ...]

_SPACING: Final = 92
_LEAST_RADIUS: Final = 150
_SIDE: Final = 130
_TOP: Final = 80
_STAGGER: Final = 26
_SMALL_GROUP: Final = 4
_ASPECT: Final = 1.9


def layout(
    clusters: Mapping[str, Sequence[str]], centre: str | None = None
) -> tuple[dict[str, Row], list[Row]]:
    """Return the position of each queue manager, and the rectangles around the clusters.

    Args:
        clusters: the clusters of each queue manager.
        centre: a queue manager to place in the middle of its ring, or at the left of a small one.
    """
    groups: dict[_Group, list[str]] = {}
    for qmgr in sorted(clusters, key=lambda x: (x != centre, x)):
        groups.setdefault(tuple(clusters[qmgr]), []).append(qmgr)
    order = _cluster_order(list(groups))
    positions: dict[str, Row] = {}
    spans: dict[_Group, tuple[float, float]] = {}
    left = 0.0
    for group in sorted(groups, key=lambda x: (fmean(map(order.index, x)) if x else -1, x)):
        ring = _ring(groups[group], centre)
        xs = [x for x, _ in ring.values()]
        shift = left + _SIDE - min(xs)
        positions |= {name: {"x": round(x + shift), "y": round(y)} for name, (x, y) in ring.items()}
        spans[group] = (left, left := max(xs) + shift + _SIDE)
    reach = max((abs(x["y"]) for x in positions.values()), default=0)
    # A wide map is scaled down to fit the screen, which leaves height to spread out in.
    stretch = min(2, max(1, (left / _ASPECT / 2 - _TOP) / (reach or 1)))
    positions = {name: x | {"y": round(x["y"] * stretch)} for name, x in positions.items()}
    return positions, _outlines(order, spans, reach * stretch + _TOP)


def _cluster_order(groups: Sequence[_Group]) -> list[str]:
    """Order the clusters so that overlapping ones are close together."""
    names = sorted({x for group in groups for x in group})
    overlapping = {x: {z for group in groups if x in group for z in group} for x in names}
    names.sort(key=lambda x: len(overlapping[x]))
    order: list[str] = []
    for start in (x for x in names if x not in order):  # Breadth first, from the end of a chain.
        found = [start]
        for name in found:
            found += [x for x in names if x in overlapping[name] and x not in found]
        order += found
    return order


def _ring(names: Sequence[str], centre: str | None) -> dict[str, tuple[float, float]]:
    has_hub = centre in names and len(names) > _SMALL_GROUP + 1
    shells = [names[:1], names[1:]] if has_hub else [names]
    radius = max(_LEAST_RADIUS * (1.2 if has_hub else 1), len(names) * _SPACING / (2 * pi))
    angles = {x: 2 * pi * at / len(shells[-1]) for at, x in enumerate(shells[-1]) if names[1:]}
    unit = {name: (cos(x), sin(x)) for name, x in angles.items()}
    if len(names) == 2:  # noqa: PLR2004 (a pair stands upright, to leave the width to others)
        unit = {name: (0, x * -0.7) for name, (x, _) in unit.items()}
    width = 0.45 if len(names) <= _SMALL_GROUP else 1.7 if has_hub else 1.15
    points = {name: unit.get(name, (0, 0)) for name in names}
    return {name: (-x * radius * width, y * radius) for name, (x, y) in points.items()}


def _outlines(
    order: Sequence[str], spans: Mapping[_Group, tuple[float, float]], reach: float
) -> list[Row]:
    """Draw a rectangle around each run of a cluster's groups. Overlapping ones differ in height."""
    outlines: list[Row] = []
    levels: dict[_Group, set[int]] = {x: set() for x in spans}
    for cluster in order:
        for is_inside, adjacent in groupby(spans, key=lambda group: cluster in group):
            if not is_inside:
                continue
            run = list(adjacent)
            level = min(set(range(len(order))).difference(*(levels[x] for x in run)))
            for group in run:
                levels[group].add(level)
            left, right = spans[run[0]][0] + 10 - 4 * level, spans[run[-1]][1] - 10 + 4 * level
            half = reach + level * _STAGGER
            box = {"x": left, "y": -half, "width": right - left, "height": 2 * half}
            outlines.append({"cluster": cluster} | {x: round(y) for x, y in box.items()})
    return outlines
