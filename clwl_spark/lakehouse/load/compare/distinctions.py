"""The values that tell apart two puts of one queue manager and time, if they have no message ID.

A value that one source lacks proves nothing: an export can gain a column, and a job can start to
keep one. So only the values that all sources have are compared.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.kept.columns import INTEGERS
from clwl_spark.tables import columns as c
from clwl_spark.tables.portable import try_cast
from clwl_spark.tables.routing import KEPT_VALUES

DETAILS: Final = (c.APPLICATION, c.OBJECT_QMGR, c.BIND, c.GROUP_ID, c.PERSISTENT, c.MSG_LENGTH)
_SPELLED_TYPES: Final = ("timestamp", "float", "double", "decimal")
"""Files and DataFrames write the same value of these types as different text."""
_SEPARATOR: Final = "\x1f"


def kept_cells(types: Mapping[str, str]) -> list[Column]:
    """Return each kept column's value as text, given the columns' names and types in the lake.

    Kept columns are the user's own, and are stored as one JSON object in `kept_values`.
    """
    cells = []
    for name, type_ in types.items():
        text = F.get_json_object(KEPT_VALUES, f"$.{name.lower()}")
        # Files and DataFrames spell such values differently. A cast and back gives one spelling.
        if type_.startswith(_SPELLED_TYPES):
            text = F.coalesce(try_cast(text, type_).cast("string"), text)
        elif type_ in INTEGERS:  # The load that widens the column to double has 7.0 for 7.
            text = F.regexp_replace(text, r"\.0$", "")
        cells.append(text)
    return cells


def with_shared_values(
    rows: DataFrame, name: str, cells: Sequence[Column], *, place: Sequence[str], source: str
) -> DataFrame:
    """Add a text column `name` by which rows from different sources can be compared.

    The text joins the row's `cells`. A cell is left empty unless every source has a value for it
    among the rows with the same `place`. For example, if only one of two loads names the
    application, the application is not compared.

    Args:
        place: the columns in which the rows to compare are equal.
        source: the column that shows where a row came from.
    """
    if not cells:
        return rows.withColumn(name, F.lit(""))
    same_place = Window.partitionBy(*place)
    same_source = Window.partitionBy(*place, source)
    counts = {}
    shared = []
    for index, cell in enumerate(cells):
        count_name = f"_values_{index}"
        counts[count_name] = F.count(cell).over(same_source)
        is_in_every_source = F.min(count_name).over(same_place) > 0
        shared.append(F.when(is_in_every_source & cell.isNotNull(), cell).otherwise(""))
    return rows.withColumns(counts).withColumn(name, F.concat_ws(_SEPARATOR, *shared)).drop(*counts)
