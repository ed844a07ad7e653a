"""Read the view `hops` of a stored lake as a DataFrame."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.delta_tables import DeltaTables
from clwl_spark.lakehouse.store.lookups import read_referenced
from clwl_spark.lakehouse.store.spark_tables import load_if_exists
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows, is_known_empty, rows_at_hand
from clwl_spark.spark.materialize import is_releasing
from clwl_spark.tables import HOPS, PATHS
from clwl_spark.tables import columns as c
from clwl_spark.tables.hop_view import IS_HOP_OF_PUT, SPARK_ELEMENT, hop_cells


def hops_of(lake: DeltaTables, outcomes: DataFrame, *, is_part: bool) -> DataFrame:
    """Return the hops of some rows of `outcomes`. For a part of it, only their paths are read.

    The outcomes are read first. A path is committed before its outcomes, so none is then missing.
    """
    if is_known_empty(outcomes):
        return frame_from_rows(lake.spark, [], HOPS.schema)
    # A frame that is handed to the user shows later outcomes, so it must show later paths too.
    shows_later_rows = not (is_releasing() or lake.is_embedded) and rows_at_hand(outcomes) is None
    paths = load_if_exists(lake, PATHS.name) if shows_later_rows else None
    if paths is None and is_part:
        paths = read_referenced(lake, PATHS, outcomes, c.PATH_ID)
    elif paths is None:
        paths = lake.read_or_empty(PATHS.name)
    if is_known_empty(paths):
        return frame_from_rows(lake.spark, [], HOPS.schema)
    if rows_at_hand(paths) is not None:
        paths = broadcast(paths)
    # The paths come first, because the embedded engine keeps the left side of a join in memory.
    rows = paths.alias("p").join(outcomes.alias("o"), F.expr(IS_HOP_OF_PUT))
    return rows.selectExpr(*hop_cells(SPARK_ELEMENT))
