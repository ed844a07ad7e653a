"""Any JSON document as text, for results without a renderer of their own."""

from collections.abc import Iterator
from typing import Any, Final

from rich.console import RenderableType

from clwl_spark.present.listing import Listing

SHOWN_ROWS: Final = 15
_ROWS: Final = "rows"


def entries_of(document: object, path: str = "") -> Iterator[tuple[str, Any]]:
    """Flatten nested objects into dotted keys. Objects with the same keys become a list of rows."""
    if not isinstance(document, dict):
        yield path or _ROWS, document
        return
    shapes = {tuple(x) if isinstance(x, dict) else None for x in document.values()}
    if path and len(shapes) == 1 and None not in shapes:
        yield path, [{"name": name, **row} for name, row in document.items()]
        return
    for key, value in document.items():
        yield from entries_of(value, f"{path}.{key}" if path else key)


def document_parts(document: object) -> Iterator[RenderableType]:
    """Show the document's single values, then the first rows of each of its tables."""
    entries = [(x, y) for x, y in entries_of(document) if y not in (None, "")]
    tables = {x: y for x, y in entries if y and isinstance(y, list) and isinstance(y[0], dict)}
    yield from (f"{x}: {_cell(y) or 'none'}" for x, y in entries if x not in tables)
    for name, rows in tables.items():
        shown = rows[:SHOWN_ROWS]
        columns = list(dict.fromkeys(x for row in shown for x in row if _cell(row[x])))
        more = f" (the first {len(shown)} of {len(rows):,})" if len(rows) > len(shown) else ""
        yield f"{name}{more}:"
        yield Listing(columns, [[_cell(row.get(x)) for x in columns] for row in shown])


def _cell(value: object) -> str:
    if isinstance(value, dict):
        return ", ".join(f"{x}={_cell(y)}" for x, y in value.items())
    if isinstance(value, list):
        return ", ".join(map(_cell, value))
    return "" if value is None else str(value)
