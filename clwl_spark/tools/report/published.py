"""Read a published table for a lake's period."""

from pyspark.sql import DataFrame

from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.frames import open_views
from clwl_spark.spark.materialize import checkpoint


def published(lake: Lake, name: str) -> DataFrame:
    sql = f"SELECT * FROM {name}"  # noqa: S608  (one of our names)
    with open_views(read_counts(lake), [sql]) as views:
        return checkpoint(views.query(sql))
