"""Format the values in a query's answer."""

from datetime import datetime
from typing import Final

from clwl_spark.cli.screen.terminal import printable
from clwl_spark.lakehouse.questions.running import QueryResult
from clwl_spark.rows import Row
from clwl_spark.tables.timestamps import format_timestamp

_IDENTIFIER_COLUMNS: Final = ("reason", "put_seq", "first_put_seq")
"""Columns whose numbers are identifiers, and so are written without separators."""


_SHARES: Final = ("share", "_share", "share_before", "share_after", "_deviation", "_rate")


def rows_by_column(result: QueryResult) -> list[Row]:
    return [dict(zip(result.columns, values, strict=True)) for values in result.rows]


def format_cell(column: str, value: object) -> str:
    """Format a column's value for display: shares in percent, times in UTC, and null as ""."""
    if value is None:
        return ""
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, datetime):
        return f"{value:%Y-%m-%d %a}" if column == "day" else format_timestamp(value, "seconds")
    if isinstance(value, float):
        return _format_float(column, value)
    if isinstance(value, int) and column not in _IDENTIFIER_COLUMNS:
        return f"{value:,}"
    return printable(str(value))


def _format_float(column: str, value: float) -> str:
    """Format a value by its column's name: a share in percent, a delay in whole seconds."""
    if column == "arrival_rate" and value < 1:
        value = min(value, 0.999)  # A day with failures must not read 100.0%.
    if column.endswith(_SHARES):
        return f"{value:.1%}"
    return f"{value:,.0f}" if column.endswith("delay_seconds") else f"{value:,.1f}"
