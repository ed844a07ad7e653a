"""Count the messages of one name that the stored counts have only in its class, such as AMQ.*."""

from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.answers.final_counts import with_paths
from clwl_spark.lakehouse.answers.traffic import traffic_rows
from clwl_spark.lakehouse.counts.counting import count_messages
from clwl_spark.lakehouse.counts.sums import substitute
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.mq.text.lists import among
from clwl_spark.spark.frames import frame_from_arrow, has_row
from clwl_spark.tables import OUTCOMES, PATHS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import FIRST_NAMES
from clwl_spark.tables.hops import CLASS_ID, RENAMED
from clwl_spark.tables.published import FINAL_COUNTS, TRAFFIC

_CLASS: Final = "class_name"
_NAME: Final = "own_name"


def tables_of_member(lake: Lake, name: str) -> dict[str, DataFrame]:
    """Return `traffic`, `final_counts` and `paths` for only the puts to a name, under that name.

    The result is empty if no put to it was routed with a class, because the stored tables do then.
    """
    has_name = F.col(c.OBJECT_NAME) == name
    if not has_row(lake.read_or_empty(OUTCOMES.name).where(has_name & F.isnotnull(CLASS_ID))):
        return {}
    final = with_paths(lake, count_messages(lake, TimeRanges.during(lake.span), has_name))
    traffic = frame_from_arrow(lake.spark, traffic_rows(final))
    traffic = traffic.withColumn(_CLASS, F.col(c.OBJECT_NAME))
    paths = frame_from_arrow(lake.spark, final.path_rows)
    paths = paths.withColumn(_CLASS, F.coalesce(FIRST_NAMES[c.OBJECT_NAME], c.OBJECT_NAME))

    def renamed(rows: DataFrame) -> DataFrame:
        columns = among(RENAMED[c.OBJECT_NAME], rows.columns)
        rows = substitute(rows.withColumn(_NAME, F.lit(name)), columns, old=_CLASS, new=_NAME)
        return rows.drop(_CLASS, _NAME)

    return {
        FINAL_COUNTS.name: frame_from_arrow(lake.spark, final.counts),
        TRAFFIC.name: renamed(traffic),
        PATHS.name: renamed(paths),
    }
