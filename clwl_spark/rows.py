"""The types of a table row and of a result on the driver, and how to group them."""

from collections.abc import Callable, Iterable
from typing import Any, Protocol, TypeVar

Row = dict[str, Any]
"""Values by column name."""

_Item = TypeVar("_Item")
_Key = TypeVar("_Key")


class HasJson(Protocol):
    """A command's result."""

    def to_json(self) -> Any:  # noqa: ANN401  (an object or a list)
        """Return the command's `--json` document."""


def group_by(items: Iterable[_Item], key: Callable[[_Item], _Key]) -> dict[_Key, list[_Item]]:
    """Group items by a key. The groups, and the items of each, keep the order of `items`."""
    groups: dict[_Key, list[_Item]] = {}
    for item in items:
        groups.setdefault(key(item), []).append(item)
    return groups
