"""Run the check of the gate `outcomes.progress` by itself."""

from pyspark.sql import DataFrame

from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.lakehouse.validate import progress


def miscounted_messages(counts: Counts) -> DataFrame:
    with progress.open_totals(counts) as totals:
        return progress.miscounted_messages(counts.lake, totals)
