"""Read and write the facts about a whole lake, such as its format and its time zone."""

from typing import Final, Protocol

import pyarrow as pa

from clwl_spark.tables import LAKE_PROPERTIES, LOADS, RUNS, SNAPSHOTS, Table

FORMAT: Final = 11
"""The format of the lakes that this release reads and writes."""
FORMAT_PROPERTY: Final = "format"
HISTORY: Final = (SNAPSHOTS, LOADS, RUNS)
"""A lake has its format before any of these tables has a row."""


class _Lake(Protocol):
    """The part of a `Lake` that the properties need; see there for each member."""

    @property
    def known_properties(self) -> dict[str, str]: ...

    @property
    def is_stored(self) -> bool: ...

    def exists(self, table: str) -> bool: ...

    def owns(self, table: Table) -> bool: ...

    def count(self, table: str) -> int: ...

    def in_memory(self, table: str) -> pa.Table: ...

    def arrow_rows(self, table: str, rows: list[tuple[str, str]], /) -> pa.Table: ...

    def create(self, tables: list[Table]) -> object: ...

    def append(self, table: str, rows: pa.Table) -> None: ...

    def replace(self, table: str, rows: pa.Table, column: str, values: list[str]) -> None: ...


def read_property(lake: _Lake, name: str) -> str | None:
    """Return a property of a lake; None if it has none of that name.

    The table is read once for all the properties that it has. A missing one is looked up each
    time, because another process may have stored it since.
    """
    if lake.is_stored and name not in lake.known_properties:
        rows = lake.in_memory(LAKE_PROPERTIES.name).to_pylist()
        lake.known_properties.update({row["name"]: row["value"] for row in rows})
    return lake.known_properties.get(name)


def read_migrated(lake: _Lake, name: str) -> str | None:
    """Return a property that only a migration writes. Most lakes lack it, so it is read once."""
    # A migration writes the format last, so whoever has read that has read the property too.
    read_property(lake, FORMAT_PROPERTY)
    return lake.known_properties.get(name)


def write_property(lake: _Lake, name: str, value: str) -> None:
    """Store a property of a lake in one commit, replacing any earlier value."""
    lake.replace(LAKE_PROPERTIES.name, _row_to_write(lake, name, value), "name", [name])
    lake.known_properties[name] = value


def has_history(lake: _Lake) -> bool:
    """Return whether clwl has stored anything in a lake. A user's own tables do not count."""
    return lake.is_stored and any(lake.owns(table) and lake.count(table.name) for table in HISTORY)


def store_format_if_new(lake: _Lake) -> None:
    """Give a lake the current format, unless it has one or needs a migration."""
    if read_property(lake, FORMAT_PROPERTY) is None and not has_history(lake):
        # Two processes can begin a lake together. Their appends do not conflict.
        lake.append(LAKE_PROPERTIES.name, _row_to_write(lake, FORMAT_PROPERTY, str(FORMAT)))
        lake.known_properties[FORMAT_PROPERTY] = str(FORMAT)


def _row_to_write(lake: _Lake, name: str, value: str) -> pa.Table:
    """Return a property as a row, and create its table if the lake lacks that."""
    if not lake.exists(LAKE_PROPERTIES.name):
        lake.create([LAKE_PROPERTIES])
    return lake.arrow_rows(LAKE_PROPERTIES.name, [(name, value)])
