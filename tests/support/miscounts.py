"""Run the check of the gate `outcomes.progress` by itself."""

from pyspark.sql import DataFrame

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate import progress


def miscounted_messages(lake: Lake) -> DataFrame:
    with progress.open_totals(lake) as totals:
        return progress.miscounted_messages(lake, totals)
