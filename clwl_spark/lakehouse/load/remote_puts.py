"""Select a file's puts from the DataFrame into which Spark's executors read several files."""

from collections.abc import Sequence
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.model import LoadFile
from clwl_spark.tables import MESSAGES
from clwl_spark.tables.loading import LINE

FILE_SHIFT: Final = 40
"""The column `line` has the file's position above these bits, and the put's within them."""
REPORT_COLUMN: Final = "report"


def puts_of(files: Sequence[LoadFile]) -> DataFrame:
    """Return the puts of some files that the executors read, with `load_id` and `line`.

    Such files share one DataFrame, in which the high bits of `line` identify each put's file.
    """
    positions = [file.remote.position for file in files if file.remote]
    rows = files[0].frames[MESSAGES.name].frame
    # The DataFrame also has a row with each file's report. Its `line` is null, so it is left out.
    return rows.where(F.shiftright(LINE, FILE_SHIFT).isin(positions)).drop(REPORT_COLUMN)
