"""The expressions that identify a message, and that turn messages into rows of counts."""

from collections.abc import Iterable, Sequence
from datetime import UTC, tzinfo

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.mq.vocabulary import Bind
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import (
    BUCKET,
    BYTES,
    FIRST_PUT,
    LAST_PUT,
    LENGTH_BOUNDS,
    LENGTH_CLASS,
    LONGEST,
    PUT_DATE,
    SIZED,
    TOTALS,
    WEIGHT,
)
from clwl_spark.tables.days import date_sql, round_down_sql


def put_key() -> Column:
    """Hash the columns that a message has in common with its outcomes and hops."""
    # A missing ID counts as an empty one.
    message_id = F.coalesce(c.MESSAGE_ID, F.unhex(F.lit("")))
    return F.xxhash64(c.QMGR, c.PUT_SEQ, F.unix_micros(c.PUT_TIME), message_id)


def single_counts(puts: DataFrame, names: Sequence[str], zone: tzinfo = UTC) -> DataFrame:
    """Turn each message into a row of counts with the weight 1 and the columns `names`."""
    time = F.col(c.PUT_TIME)
    length = F.col(c.MSG_LENGTH)
    start = f"timestamp_micros({round_down_sql(c.PUT_TIME, BUCKET, UTC)})"
    # In the counts, put_time is the start of the bucket. SIZED counts the messages whose length is
    # known.
    cells = {
        FIRST_PUT: time,
        LAST_PUT: time,
        PUT_DATE: F.expr(date_sql(start, zone)),
        c.PUT_TIME: F.expr(start),
        c.BIND: F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value)),
        LENGTH_CLASS: length_class(length),
        WEIGHT: F.lit(1),
        SIZED: length.isNotNull().cast("int"),
        BYTES: length.cast("bigint"),
        LONGEST: length,
    }
    return puts.select(*(cells.get(name, F.col(name)).alias(name) for name in names))


def sum_counts(counts: DataFrame, *keys: Column | str) -> DataFrame:
    """Combine the rows of counts that have the same keys."""
    # TOTALS has each column's aggregate function, such as the sum for the weight.
    totals = [F.call_function(total, name).alias(name) for name, total in TOTALS.items()]
    return counts.groupBy(*keys).agg(*totals)


def bucket_start(time: Column, width: int) -> Column:
    """Round a timestamp down to a multiple of `width`, in microseconds since 1970."""
    micros = F.unix_micros(time)
    offset = (micros % width + width) % width  # SQL's remainder is negative before 1970.
    return micros - offset


def whole_buckets(starts: Iterable[int]) -> TimeRanges:
    """Return the put times of the buckets that start at some times."""
    return TimeRanges.of((start, start + BUCKET) for start in starts)


def length_class(length: Column) -> Column:
    """Return a length's class, which is the number of LENGTH_BOUNDS that it reaches.

    An unknown length has class 0.
    """
    reached = (F.when(length >= bound, 1).otherwise(0) for bound in LENGTH_BOUNDS)
    return sum(reached, F.lit(0))


def substitute(rows: DataFrame, names: Iterable[str], *, old: str, new: str) -> DataFrame:
    """In each of the columns `names`, replace the value of column `old` with that of `new`.

    For example, this turns a class name such as AMQ.* into a message's real queue name. A cell
    stays as it is if it has another value, or if `new` is null.
    """
    replaced = {}
    for name in names:
        new_value = F.when(F.col(name) == F.col(old), F.col(new))
        replaced[name] = F.coalesce(new_value, name)
    return rows.withColumns(replaced)
