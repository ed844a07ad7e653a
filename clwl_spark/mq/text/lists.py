"""Select names from a list, and join them for a sentence in the same way everywhere."""

from collections.abc import Collection, Container, Iterable
from typing import Final, TypeVar

_MAX_NAMES: Final = 5
_Name = TypeVar("_Name")


def join_names(names: Iterable[str]) -> str:
    """Join distinct names in sorted order: `A, B and C`, or the first few and how many more."""
    items = sorted(set(names))
    if len(items) > _MAX_NAMES:
        items[_MAX_NAMES - 1 :] = [f"{len(items) - _MAX_NAMES + 1} more"]
    return " and ".join(filter(None, (", ".join(items[:-1]), *items[-1:])))


def among(names: Iterable[_Name], wanted: Container[object]) -> list[_Name]:
    return [name for name in names if name in wanted]


def other_than(names: Iterable[str], *excluded: str | None) -> list[str]:
    return [name for name in names if name not in excluded]


def trimmed_items(items: Iterable[object], padding: str | None = None) -> list[str]:
    """Return a list's items as text without white space or other `padding`, except blank ones."""
    texts = (str(item).strip(padding) for item in items)
    return list(filter(None, texts))


def only_name(names: Collection[str]) -> str:
    """Return the name if there is exactly one, and else ''."""
    return min(names) if len(names) == 1 else ""


def and_more(unlisted: int) -> str:
    """Return " and 3 more" for the end of a list that was cut; blank if nothing is left out."""
    return f" and {unlisted:,} more" if unlisted > 0 else ""
