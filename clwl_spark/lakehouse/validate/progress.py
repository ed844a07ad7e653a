"""Check that every routed message is counted once, under one kind of progress."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from pyspark.sql import DataFrame

from clwl_spark.lakehouse.counts.reading import Counts, read_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.frames import open_views
from clwl_spark.spark.frames import collect_rows, frame_from_rows
from clwl_spark.tables import OUTCOMES
from clwl_spark.tables.counts import WEIGHT

_SCHEMA: Final = "qmgr string, day string, messages bigint, counted bigint"

# A publication has any number of endings. A path without `via` can lack its last hops.
_TOTALS: Final = """
WITH parts AS (
  SELECT qmgr, put_time, plan_id, messages AS outcomes, 0 AS followed, 0e0 AS ended,
    false AS is_published, false AS may_be_open
  FROM counted_outcomes
  UNION ALL
  SELECT qmgr, put_time, first_plan_id, 0, CASE WHEN hop = 1 THEN messages ELSE 0 END, 0e0,
    object_type = 'TOPIC' OR ends = 'TOPIC', via IS NULL
  FROM weighted_hops
  UNION ALL
  SELECT qmgr, put_time, first_plan_id, 0, 0, messages,
    subscription IS NOT NULL OR disposition = 'no_subscriber', false
  FROM counted_endings
),
by_plan AS (
  SELECT qmgr, floor(unix_seconds(put_time) / 86400) AS day, plan_id,
    sum(outcomes) AS outcomes, sum(followed) AS followed,
    CASE
      WHEN max(is_published) THEN sum(followed)
      WHEN max(may_be_open) THEN greatest(sum(followed), sum(ended))
      ELSE sum(ended)
    END AS ended
  FROM parts
  GROUP BY 1, 2, 3
)
SELECT qmgr, date_from_unix_date(CAST(day AS INT)) AS day, sum(outcomes) AS outcomes,
  sum(followed) AS followed, sum(ended) AS ended, max(abs(ended - followed)) >= 0.5 AS differs
FROM by_plan
GROUP BY 1, 2
"""


@contextmanager
def open_totals(counts: Counts) -> Iterator[DataFrame]:
    """Yield each sender's daily messages and endings. The counts need a grain of a day or less."""
    with open_views(counts, [_TOTALS]) as views:
        views.add("weighted_hops", counts.hops)
        yield views.query(_TOTALS)


def miscounted_messages(lake: Lake, sums: DataFrame, scanned: int | None = None) -> DataFrame:
    """Return each sender and day in `open_totals` whose endings do not add up to its messages.

    A row without a sender means that the counts as a whole differ from the table `outcomes`.
    `scanned` is the number of its rows in the period, if the caller has just read them all.
    """
    totals = collect_rows(sums).to_pylist()
    rows: list[tuple[object, ...]] = [
        (total["qmgr"], str(total["day"]), total["followed"], round(total["ended"]))
        for total in totals
        if total["differs"]
    ]
    counted = sum(total["outcomes"] for total in totals)
    if counted != scanned and counted != (stored := lake.count(OUTCOMES.name)):
        # A run may have committed since the counts were read, so confirm it on an unchanged table.
        ((recounted,),) = read_counts(lake).outcomes.agg({WEIGHT: "sum"}).collect()
        if (recounted or 0) != stored and lake.count(OUTCOMES.name) == stored:
            rows.insert(0, (None, None, stored, recounted or 0))
    return frame_from_rows(lake.spark, rows, _SCHEMA)
