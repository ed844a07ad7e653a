"""Keep the cached rows of a small table current after writing to it with Spark.

Reading a table back takes two more jobs. The new rows are derived from the cached ones instead, but
only if the table's version shows that this write was the only commit in between.
"""

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, SparkSession

from clwl_spark.delta.spark_reads import cached_version, keep_rows
from clwl_spark.spark.frames import rows_at_hand
from clwl_spark.spark.limits import setting, takes_setting

Remaining = Callable[[pa.Table, pa.Table], pa.Table | None]
"""Given a table's rows and the written ones, returns the old rows that stay; None = unknown."""
_LAST_COMMIT: Final = "spark.databricks.delta.lastCommitVersionInSession"
_TRANSACTIONS: Final = threading.Lock()


@contextmanager
def writing_through(
    spark: SparkSession,
    name: str,
    frame: DataFrame,
    remaining: Remaining,
    *,
    may_be_skipped: bool = False,
) -> Iterator[None]:
    """Update the cache for a block that writes a frame to a table in exactly one commit.

    Args:
        spark: the session.
        name: the table's name in SQL.
        frame: the written rows. Nothing is cached unless they are in memory.
        remaining: what the write does to the old rows.
        may_be_skipped: the write has a transaction, so the next version may be a rival's.
    """
    new = rows_at_hand(frame)
    is_known = new is not None and new.num_rows > 0
    is_provable = not may_be_skipped or takes_setting(spark, _LAST_COMMIT)
    before = cached_version(spark, name) if is_known and is_provable else None
    if new is None or before is None:
        yield
        return
    old, version = before
    with _TRANSACTIONS if may_be_skipped else nullcontext():
        if may_be_skipped:
            spark.conf.unset(_LAST_COMMIT)
        yield
        if may_be_skipped and setting(spark, _LAST_COMMIT, "") != str(version + 1):
            return
    try:
        new = new.select(old.column_names).cast(old.schema)
    except (pa.ArrowException, KeyError, ValueError):
        return
    if (kept := remaining(old, new)) is not None:
        keep_rows(spark, name, pa.concat_tables([kept, new]), version + 1)


def after_append(old: pa.Table, _new: pa.Table) -> pa.Table:
    """An append keeps all rows."""
    return old


def after_replace(column: str, values: Sequence[str], old: pa.Table, _new: pa.Table) -> pa.Table:
    """A replacement keeps the rows that have none of the values in a column."""
    return old.filter(pc.invert(pc.is_in(old[column], pa.array(values, pa.string()))))


def after_merge(keys: Sequence[str], old: pa.Table, new: pa.Table) -> pa.Table | None:
    """A merge keeps the rows of other keys. It would keep a repeated key repeated."""
    had, written = ([*zip(*(x[y].to_pylist() for y in keys), strict=True)] for x in (old, new))
    if len(set(had)) < len(had):
        return None
    gone = set(written)
    return old.filter(pa.array([x not in gone for x in had], pa.bool_()))
