"""The lake's tables and views as users get them, by name or in a query of their own."""

from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.questions.asking import open_view
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import HOP_ENDINGS, TABLES
from clwl_spark.tables.hops import IS_EXPECTED

_WEIGHTED_BY_COPIES: Final = {
    "traffic": ("messages", "bytes", "confirmed", "corrected"),
    "dispositions_per_hour": ("messages",),
}
"""The counts of each view that are fractions where a subscriber's copy has an expected share."""


def users_table(lake: Lake, name: str) -> DataFrame:
    """Return a table with the columns that it stores. It is empty until its first write."""
    # A column that the table has never been given would keep these rows from being appended.
    absent = set(TABLES[name].names) - set(lake.as_stored(name).names)
    rows = lake.read_or_empty(name)
    return rows.drop(*absent) if absent else rows


def users_view(context: Context, name: str) -> DataFrame:
    """Return a view. Its counts are integers, unless the lake has an expected share of a copy."""
    view = open_view(context, name)
    counts = _WEIGHTED_BY_COPIES.get(name)
    if not counts or context.lake.in_memory(HOP_ENDINGS.name, IS_EXPECTED, [True]).num_rows:
        return view
    # A later run may store a fraction before the DataFrame is read. That must not become 0.
    return view.withColumns({count: F.ceil(count) for count in counts})
