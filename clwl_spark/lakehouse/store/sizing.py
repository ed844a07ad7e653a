"""Tune Spark for the size of what a block of queries reads."""

import math
from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext
from typing import Final

from pyspark.errors import PySparkException

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import file_bounds
from clwl_spark.lakehouse.store.protocol import files_reaching
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.store.uncounted import uncounted_times
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.conf import ONE_JOB_ROWS, in_one_task, tuned_for
from clwl_spark.spark.frames import count_rows
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.tables import OBSERVED_ROUTES, OUTCOMES, ROUTED, Table
from clwl_spark.tables.counts import BUCKET
from clwl_spark.tables.published import FINAL_COUNTS

_BYTES_PER_ROW: Final = 16
"""About the least that a row of traffic takes in a file."""


def sized_for(
    lake: Lake, tables: Iterable[Table], times: TimeRanges
) -> AbstractContextManager[None]:
    """Return a context that tunes Spark for the number of rows that the tables have in `times`.

    If those rows are few, each query in the context runs as one job.
    """
    # Only Apache Spark's queries of stored tables have jobs to save.
    if lake.is_embedded or lake.memory is not None:
        return nullcontext()
    row_count = sum(_estimate_rows(lake, table.name, times) for table in tables) if times else 0
    return tuned_for(lake.spark, row_count)


def are_few(lake: Lake, tables: Iterable[Table], times: TimeRanges) -> bool:
    """Return whether some tables have so few rows in `times` that Spark can broadcast them."""
    if lake.is_embedded or lake.memory is not None:
        return False
    return sum(_estimate_rows(lake, table.name, times) for table in tables) <= ONE_JOB_ROWS


def sized_for_counts(lake: Lake, *others: Table) -> AbstractContextManager[None]:
    """Tune Spark for queries on the counts of a lake's period, and on some other tables."""
    if lake.is_embedded:
        return nullcontext()
    period = TimeRanges.during(lake.span).rounded(BUCKET)
    # Where the stored counts are out of date, the queries have to count the outcomes.
    source = OUTCOMES if uncounted_times(lake) & period else FINAL_COUNTS
    return sized_for(lake, [source, *others], period)


def sized_for_lake(source: TableSource) -> AbstractContextManager[None]:
    """Tune Spark for a command that may read anything in a lake. This takes no query."""
    lake = Lake.of(source)
    if lake.is_embedded or lake.memory is not None:
        return nullcontext()
    total_bytes = 0
    try:
        for table in filter(lake.exists, (*ROUTED, OBSERVED_ROUTES.name)):
            size = lake.backend.size(table)
            if size is None:
                return nullcontext()
            total_bytes += size.total_bytes
    except (PySparkException, Py4JJavaError):  # The command may not need this table.
        return nullcontext()
    return tuned_for(lake.spark, total_bytes / _BYTES_PER_ROW)


def _estimate_rows(lake: Lake, table: str, times: TimeRanges) -> float:
    """Estimate a table's rows with put `times`; infinity if that is not possible.

    The cheapest source is used: the log's statistics, then the table's size, and last a query.
    """
    delta = lake.backend.open_log(table)
    if delta is not None:
        at_least, before = file_bounds(times.hull)
        rows_per_file = files_reaching(delta, at_least, before)["num_records"]
        return math.inf if rows_per_file.null_count else sum(rows_per_file.to_pylist())

    # The whole table's size gives an upper bound. That is enough if it shows that one job will do.
    _, total_bytes = lake.backend.size(table) or (0, math.inf)
    max_rows = total_bytes / _BYTES_PER_ROW
    if max_rows <= ONE_JOB_ROWS:
        return max_rows
    return _count_up_to_one_job(lake, table, times)


def _count_up_to_one_job(lake: Lake, table: str, times: TimeRanges) -> float:
    """Count a table's rows with put `times` in a query; infinity if that fails."""

    def count() -> int:
        rows = lake.read_times(table, times)
        with in_one_task(lake.spark):
            # All numbers above ONE_JOB_ROWS lead to the same settings, so counting stops there.
            return count_rows(rows, limit=ONE_JOB_ROWS + 1)

    try:
        return lake.once_per_version(table, ("rows during", times), count)
    except (PySparkException, Py4JJavaError):  # The caller's queries may not need this table.
        return math.inf
