"""The types of a table row and of a result on the driver, and how to group and select them."""

from collections.abc import Callable, Container, Iterable, Mapping
from typing import Any, Protocol, TypeVar

Row = dict[str, Any]
"""Values by column name."""

_Item = TypeVar("_Item")
_Key = TypeVar("_Key")
_Number = TypeVar("_Number", int, float)


class HasJson(Protocol):
    """A command's result, or a part of one."""

    def to_json(self) -> Any:  # noqa: ANN401  (an object or a list)
        """Return its form in the `--json` document."""


def json_list(results: Iterable[HasJson]) -> list[Any]:
    return [result.to_json() for result in results]


def optional_json(result: HasJson | None) -> Any:  # noqa: ANN401  (as `to_json`)
    return None if result is None else result.to_json()


def group_by(items: Iterable[_Item], key: Callable[[_Item], _Key]) -> dict[_Key, list[_Item]]:
    """Group items by a key. The groups, and the items of each, keep the order of `items`."""
    groups: dict[_Key, list[_Item]] = {}
    for item in items:
        groups.setdefault(key(item), []).append(item)
    return groups


def only_keys(mapping: Mapping[_Key, _Item], keys: Container[object]) -> dict[_Key, _Item]:
    """Select the entries that have one of the keys, in the order of `mapping`."""
    return {key: value for key, value in mapping.items() if key in keys}


def without_keys(mapping: Mapping[_Key, _Item], keys: Container[object]) -> dict[_Key, _Item]:
    return {key: value for key, value in mapping.items() if key not in keys}


def without_nulls(mapping: Mapping[_Key, _Item | None]) -> dict[_Key, _Item]:
    return {key: value for key, value in mapping.items() if value is not None}


def without_empty(mapping: Mapping[_Key, _Item | None]) -> dict[_Key, _Item]:
    """Drop the entries whose value is null, blank, zero or an empty collection."""
    return {key: value for key, value in mapping.items() if value}


def pick(row: Mapping[_Key, _Item], keys: Iterable[_Key]) -> dict[_Key, _Item]:
    """Select entries that must exist, in the order of `keys`."""
    return {key: row[key] for key in keys}


def sum_by(amounts: Iterable[tuple[_Key, _Number]]) -> dict[_Key, _Number]:
    """Add up the amounts of each key. The keys keep the order in which they first occur."""
    totals: dict[_Key, _Number] = {}
    for key, amount in amounts:
        totals[key] = totals.get(key, 0) + amount
    return totals
