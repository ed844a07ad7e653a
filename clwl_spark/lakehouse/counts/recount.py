"""Derive paths and their counts from the rows of `outcomes`, `hops` and `messages`.

Many messages have the same path. Its rows are numbered by STEP, and an outcome has the hop number
OUTCOME_HOP. OPTIONS are a message's bind option, persistence, length and application.
"""

from collections.abc import Iterable, Sequence
from datetime import UTC, tzinfo
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.path_ids import with_path_ids
from clwl_spark.lakehouse.runs.runs import is_running
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.mq.vocabulary import Bind, Disposition, ObjectType
from clwl_spark.routing.paths.model import HARMFUL
from clwl_spark.routing.transport.blocks import NAMES
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_arrow, is_known_empty
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import HOPS, MESSAGES, OUTCOMES, PATH_COUNTS, PATHS, ROUTE_PLANS, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import (
    BUCKET,
    BYTES,
    COUNT_KEY,
    FIRST_PUT,
    LAST_PUT,
    LENGTH_BOUNDS,
    LENGTH_CLASS,
    LONGEST,
    OUTCOME_HOP,
    PUT_DATE,
    SIZED,
    STEP,
    TOTALS,
    WEIGHT,
)
from clwl_spark.tables.days import date_sql, round_down_sql
from clwl_spark.tables.hops import CLASS_ID, DISPOSITION, FIRST_PLAN_ID, HAPPENS, HOP, RENAMED
from clwl_spark.tables.routing import FIRST_HOPS, OPTIONS

_MESSAGE: Final = "message_key"
_PUT: Final = "put_key"
_LAST_HOP: Final = "last_hop"
_FIRST_CLASS: Final = "first_class"


def recount(lake: Lake, times: TimeRanges) -> tuple[DataFrame, DataFrame]:
    """Return the rows of `paths` and `path_counts` for some put times."""
    names = (*PATHS.names, c.PUT_TIME, c.RUN_ID, c.OUT_OF_ORDER, *OPTIONS)
    rows = checkpoint(message_paths(lake, times).select(*names), on_disk=True)
    # A message has several rows, and is counted by its first.
    puts = single_counts(rows.where(F.col(STEP) == 1), PATH_COUNTS.names, lake_zone(lake))
    return rows.select(*PATHS.names).distinct(), sum_counts(puts, *COUNT_KEY)


def message_paths(lake: Lake, times: TimeRanges) -> DataFrame:
    """Return each message's rows of `paths`, with its own key, run and options."""
    # Literal names are replaced by their class first, so that its messages get the same path ID.
    rows = _by_class(lake, times, _message_rows(lake, times))
    return with_path_ids(rows, _MESSAGE)


def read_results(lake: Lake, table: Table, times: TimeRanges) -> DataFrame:
    """Return a table's rows of some put times, without hops whose outcomes have been replaced.

    A restatement commits its outcomes before its hops. In between, each message would otherwise
    count twice: by its new outcome, and by its old hops.
    """
    rows = lake.read_times(table.name, times)
    if table is not HOPS or is_known_empty(rows) or not (lake.is_stored and is_running(lake)):
        return rows
    key = F.xxhash64(put_key(), c.RUN_ID).alias(_MESSAGE)
    outcomes = lake.read_times(OUTCOMES.name, times).select(key)
    return rows.select("*", key).join(outcomes, _MESSAGE, "left_semi").drop(_MESSAGE)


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
    """Combine the rows of `path_counts` that have the same keys."""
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


def _message_rows(lake: Lake, times: TimeRanges) -> DataFrame:
    """Return the outcomes and hops, each with the options and the first put of its message.

    These are joins, because the embedded engine is slow on windows with many small partitions.
    """

    def read(table: Table) -> DataFrame:
        return read_results(lake, table, times).select(*table.names, put_key().alias(_PUT))

    # Puts without an ID can share a key. Plans and runs tell most of them apart.
    hops = read(HOPS).withColumn(_MESSAGE, F.xxhash64(_PUT, FIRST_PLAN_ID, c.RUN_ID))
    outcomes = read(FIRST_HOPS).withColumn(_MESSAGE, F.xxhash64(_PUT, c.PLAN_ID, c.RUN_ID))
    outcomes = outcomes.withColumn(HOP, F.lit(OUTCOME_HOP))
    options = read(MESSAGES).groupBy(_PUT).agg(*(F.max(name).alias(name) for name in OPTIONS))

    # Give every row its message's class and literal names, last hop, and options.
    rows = hops.unionByName(outcomes, allowMissingColumns=True)
    rows = _first_classes(hops).join(rows, _MESSAGE, "right")
    rows = _last_hops(hops).join(rows, _PUT, "right")
    rows = options.join(rows, _PUT, "right")

    # Only the hops of `cw.route` have a _LAST_HOP. They lack `happens`, which is derived from
    # it. They also lack parts of the message's key, so the put's key is used instead.
    hop = F.col(HOP)
    happens = F.when(hop != OUTCOME_HOP, F.coalesce(HAPPENS, hop <= F.col(_LAST_HOP)))
    message = F.when(F.isnull(_LAST_HOP), F.col(_MESSAGE)).otherwise(F.col(_PUT))
    return rows.withColumns({HAPPENS: happens, _MESSAGE: message})


def _first_classes(hops: DataFrame) -> DataFrame:
    """Return a row for each message whose first put was routed with the plan of a class.

    It has that plan's ID as _FIRST_CLASS, and the names that the message really used as
    `real_object_name` and `real_object_qmgr`.
    """
    first_hops = hops.where((F.col(HOP) == 1) & F.isnotnull(CLASS_ID))
    real_names = [F.max(name).alias(f"real_{name}") for name in NAMES]
    return first_hops.groupBy(_MESSAGE).agg(F.max(CLASS_ID).alias(_FIRST_CLASS), *real_names)


def _last_hops(hops: DataFrame) -> DataFrame:
    """Return the last hop that each put really reaches, for hops without `happens`.

    It is the first one whose disposition stops the message, or else the highest.
    """
    # A looping message travels on, and so can a publication of which only some copies are harmed.
    stopping = [harm.value for harm in HARMFUL if harm != Disposition.LOOPING]
    stops = F.col(DISPOSITION).isin(stopping) & (F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value)
    last_hop = F.coalesce(F.min(F.when(stops, F.col(HOP))), F.max(HOP))
    return hops.where(F.isnull(HAPPENS)).groupBy(_PUT).agg(last_hop.alias(_LAST_HOP))


def _by_class(lake: Lake, times: TimeRanges, rows: DataFrame) -> DataFrame:
    """Give the messages that were routed by class the names and plan of that class.

    This undoes `with_real_names`, so that the messages of one class share a path.

    `rows` are the outcomes and hops of `times`, with the columns of `_first_classes`.
    """
    used = lake.read_times(HOPS.name, times).where(F.col(HOP) == 1).select(CLASS_ID)
    class_ids = [class_id for (class_id,) in used.dropna().distinct().collect()]
    if not class_ids:
        return rows

    plans = lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, class_ids, names=(c.PLAN_ID, *NAMES))
    plans = plans.group_by(plans.column_names).aggregate([])  # Arrow's form of `distinct`.
    plans = plans.rename_columns([_FIRST_CLASS, *(f"class_{name}" for name in NAMES)])
    rows = broadcast(frame_from_arrow(lake.spark, plans)).join(rows, _FIRST_CLASS, "right")
    # RENAMED lists the columns that can repeat each name of the first put.
    for name, targets in RENAMED.items():
        rows = substitute(rows, targets, old=f"real_{name}", new=f"class_{name}")
    # A hop has its class's plan in CLASS_ID. An outcome has no such column, and takes that of its
    # first hop.
    is_outcome = F.col(HOP) == OUTCOME_HOP
    return rows.withColumns(
        {
            c.PLAN_ID: F.coalesce(CLASS_ID, F.when(is_outcome, F.col(_FIRST_CLASS)), c.PLAN_ID),
            FIRST_PLAN_ID: F.when(~is_outcome, F.coalesce(_FIRST_CLASS, FIRST_PLAN_ID)),
        }
    )
