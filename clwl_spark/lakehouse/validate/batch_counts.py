"""Count a batch's equal results, and derive the gates' small tables from those counts.

That takes dozens of joins and groupings, each of which would be a job in the user's session.
"""

from collections.abc import Mapping
from datetime import UTC
from typing import Final, NamedTuple

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.batch_traffic import batch_endings
from clwl_spark.lakehouse.validate.outcomes import counted_tables, day_text
from clwl_spark.lakehouse.validate.results import Arrivals
from clwl_spark.lakehouse.validate.traffic import disposition_counts
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.text.lists import other_than
from clwl_spark.routing.replan import plan_again
from clwl_spark.routing.router import Router
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.tables import Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import LAST_PUT, OUTCOME_HOP, WEIGHT
from clwl_spark.tables.hops import AT_SEQ, HOP

_MAX_ROWS: Final = 100_000
_PER_MESSAGE: Final = (c.PUT_SEQ, c.MESSAGE_ID, c.PUT_TIME, AT_SEQ, c.RUN_ID)


class Summaries(NamedTuple):
    """Some of the gates' tables by name, including `disposition_counts`, and its totals."""

    tables: Mapping[str, pa.Table]
    arrivals: Arrivals


def count_results(routed: DataFrame, table: Table) -> pa.Table | None:
    """Combine each day's rows that differ only in their message; None if too many are left."""
    key = [*other_than(table.names, *_PER_MESSAGE), c.ROUTE_SOURCE]
    counted = routed.groupBy(*key, day_text(c.PUT_TIME, UTC)).agg(
        F.count(F.lit(1)).alias(WEIGHT),
        F.min(c.PUT_TIME).alias(c.PUT_TIME),
        F.max(c.PUT_TIME).alias(LAST_PUT),
    )
    rows = to_arrow(counted.drop("day").limit(_MAX_ROWS))
    return rows if 0 < rows.num_rows < _MAX_ROWS else None


def plan_first_hops(
    counted: pa.Table, router: Router
) -> tuple[Mapping[int, Request], pa.Table | None]:
    """Return a `Replanned` with its members in Arrow, so that it can be pickled."""
    rows = frame_from_arrow(router.snapshots.source.spark, counted)
    requests, members = plan_again(router, _first_hops(rows))
    return requests, None if members is None else to_arrow(members)


def summarize(counted: pa.Table, source: TableSource) -> Summaries:
    """Build the tables that need only the counts, the plans and the endings."""
    rows = frame_from_arrow(source.spark, counted)
    has_hops = HOP in counted.column_names
    lacking = {c.OUT_OF_ORDER: F.lit(False)} if has_hops else {HOP: F.lit(OUTCOME_HOP)}
    counts = Counts(Lake.of(source), rows.withColumns(lacking))
    frames = counted_tables(counts, has_hops=has_hops)
    endings = batch_endings(counts, has_hops=has_hops)
    frames["disposition_counts"], arrivals = disposition_counts(endings)
    return Summaries({name: to_arrow(frame) for name, frame in frames.items()}, arrivals)


def _first_hops(rows: DataFrame) -> DataFrame:
    return rows.where(F.col(HOP) == 1) if HOP in rows.columns else rows
