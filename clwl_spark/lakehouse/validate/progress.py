"""Check that every routed message is counted once, under one kind of progress."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from pyspark.sql import DataFrame

from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.frames import open_views
from clwl_spark.spark.frames import collect_rows, frame_from_rows
from clwl_spark.tables import OUTCOMES
from clwl_spark.tables.counts import WEIGHT

_SCHEMA: Final = "qmgr string, day string, messages bigint, counted bigint"

# A publication has any number of endings, and a path without `via` can lack its last hops.
# A row of `traffic` without a cause has no stored ending.
_TOTALS: Final = """
WITH routed AS (
  SELECT path_id, min(qmgr) AS qmgr, count(CASE WHEN hop = 1 THEN 1 END) AS first_hops,
    bool_or(object_type = 'TOPIC' OR coalesce(ends, '') IN ('TOPIC', 'NOT_FOLLOWED')
      OR (via IS NULL AND is_open)) AS has_any_endings
  FROM current_paths
  GROUP BY path_id
),
parts AS (
  SELECT routed_path_id AS path_id, put_date, messages AS puts, 0 AS followed, 0e0 AS ended,
    false AS is_published
  FROM final_counts
  UNION ALL
  SELECT path_id, put_date, 0, messages, 0e0, false FROM final_counts
  UNION ALL
  SELECT path_id, put_date, 0, 0, messages,
    subscription IS NOT NULL OR disposition = 'no_subscriber'
  FROM traffic WHERE cause IS NOT NULL
),
by_path AS (
  SELECT r.qmgr, put_date, sum(puts * coalesce(first_hops, 0)) AS outcomes,
    sum(followed) AS followed,
    if(bool_or(is_published OR has_any_endings), sum(followed), sum(ended)) AS ended
  FROM routed AS r
  RIGHT JOIN parts AS p ON p.path_id = r.path_id
  GROUP BY r.qmgr, put_date, p.path_id
)
SELECT qmgr, put_date AS day, sum(outcomes) AS outcomes, sum(followed) AS followed,
  sum(ended) AS ended, max(abs(ended - followed)) >= 0.5 AS differs
FROM by_path
GROUP BY 1, 2
"""


@contextmanager
def open_totals(lake: Lake) -> Iterator[DataFrame]:
    """Yield each sender's daily outcomes, messages and endings."""
    with open_views(lake, [_TOTALS]) as views:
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
