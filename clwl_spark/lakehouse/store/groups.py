"""Divide work into groups of a limited size."""

from collections.abc import Callable, Iterable, Iterator
from operator import attrgetter
from typing import TypeVar

Item = TypeVar("Item")


def group_by_rows(
    items: Iterable[Item], limit: int, rows: Callable[[Item], int] = attrgetter("rows")
) -> Iterator[tuple[Item, ...]]:
    """Yield consecutive items in groups of up to `limit` rows or bytes; a larger one is alone."""
    group: list[Item] = []
    total = 0
    for item in items:
        if group and total + rows(item) > limit:
            yield tuple(group)
            group = []
            total = 0
        group.append(item)
        total += rows(item)
    if group:
        yield tuple(group)
