"""Derive paths and their counts from the rows of `outcomes`, `hops` and `messages`."""

from collections.abc import Sequence
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import Bind, Disposition, ObjectType
from clwl_spark.paths.model import HARMFUL
from clwl_spark.pipeline.counts.path_ids import with_path_ids
from clwl_spark.routing.blocks import NAMES
from clwl_spark.routing.classes import RENAMED
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.store.lake import Lake
from clwl_spark.store.time_ranges import TimeRanges
from clwl_spark.tables import HOPS, MESSAGES, OUTCOMES, PATH_COUNTS, PATHS, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables import counts as k
from clwl_spark.tables import hops as j
from clwl_spark.tables.backlogs import OPTIONS
from clwl_spark.tables.timestamps import DAY

_MESSAGE: Final = "message_key"
_PUT: Final = "put_key"
_LAST_HOP: Final = "last_hop"
_FIRST_CLASS: Final = "first_class"


def recount(lake: Lake, times: TimeRanges) -> tuple[DataFrame, DataFrame]:
    """Return the rows of `paths` and `path_counts` for some put times."""
    rows = with_path_ids(_by_class(lake, times, _message_rows(lake, times)), _MESSAGE)
    rows = checkpoint(
        rows.select(*PATHS.names, c.PUT_TIME, c.RUN_ID, c.OUT_OF_ORDER, *OPTIONS), on_disk=True
    )
    puts = single_counts(rows.where(F.col(k.STEP) == 1), PATH_COUNTS.names)
    return rows.select(*PATHS.names).distinct(), sum_counts(puts, *k.COUNT_KEY)


def put_key() -> Column:
    """Hash the columns that a message has in common with its outcomes and hops."""
    return F.xxhash64(
        c.QMGR, c.PUT_SEQ, F.unix_micros(c.PUT_TIME), F.coalesce(c.MESSAGE_ID, F.unhex(F.lit("")))
    )


def single_counts(puts: DataFrame, names: Sequence[str]) -> DataFrame:
    """Turn each message into a row of counts with some columns."""
    time, length = F.col(c.PUT_TIME), F.col(c.MSG_LENGTH)
    cells = {
        k.FIRST_PUT: time,
        k.LAST_PUT: time,
        k.PUT_DATE: F.date_from_unix_date((bucket_start(time, DAY) / DAY).cast("int")),
        c.PUT_TIME: F.timestamp_micros(bucket_start(time, k.BUCKET)),
        c.BIND: F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value)),
        k.LENGTH_CLASS: length_class(length),
        k.WEIGHT: F.lit(1),
        k.SIZED: length.isNotNull().cast("int"),
        k.BYTES: length.cast("bigint"),
        k.LONGEST: length,
    }
    return puts.select(*(cells.get(x, F.col(x)).alias(x) for x in names))


def sum_counts(counts: DataFrame, *keys: Column | str) -> DataFrame:
    """Combine the rows of `path_counts` that have the same keys."""
    return counts.groupBy(*keys).agg(*(F.expr(f"{y}({x})").alias(x) for x, y in k.TOTALS.items()))


def bucket_start(time: Column, width: int) -> Column:
    """Round a timestamp down to a multiple of `width`, in microseconds since 1970."""
    micros = F.unix_micros(time)
    return micros - (micros % width + width) % width


def length_class(length: Column) -> Column:
    return sum((F.when(length >= x, 1).otherwise(0) for x in k.LENGTH_BOUNDS), F.lit(0))


def _message_rows(lake: Lake, times: TimeRanges) -> DataFrame:
    """Return the outcomes and hops, each with the options and the first put of its message.

    These are joins, because the embedded engine is slow on windows with many small partitions.
    """
    messages, outcomes, hops = (
        lake.read_times(x.name, times).select(*x.names, put_key().alias(_PUT))
        for x in (MESSAGES, OUTCOMES, HOPS)
    )
    options = messages.groupBy(_PUT).agg(*(F.max(x).alias(x) for x in OPTIONS))
    # Puts without an ID can share a key. Since format 7, plans and runs tell most of them apart.
    hop, own_key = F.col(j.HOP), F.xxhash64(_PUT, j.FIRST_PLAN_ID, c.RUN_ID)
    outcomes = outcomes.withColumns(
        {j.HOP: F.lit(k.OUTCOME_HOP), _MESSAGE: F.xxhash64(_PUT, c.PLAN_ID, c.RUN_ID)}
    )
    hops = hops.withColumn(_MESSAGE, own_key)
    first = {_FIRST_CLASS: j.CLASS_ID, **{f"real_{x}": x for x in NAMES}}
    classes = hops.where((hop == 1) & F.col(j.CLASS_ID).isNotNull()).groupBy(_MESSAGE)
    # Before that, only the disposition of an earlier hop shows that a hop does not happen.
    stops = F.col(j.DISPOSITION).isin([x.value for x in HARMFUL if x != Disposition.LOOPING])
    stops &= F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value
    earlier = hops.where(F.col(j.HAPPENS).isNull()).groupBy(_PUT)
    last_hops = earlier.agg(F.coalesce(F.min(F.when(stops, hop)), F.max(hop)).alias(_LAST_HOP))
    rows = hops.unionByName(outcomes, allowMissingColumns=True)
    rows = classes.agg(*(F.max(y).alias(x) for x, y in first.items())).join(rows, _MESSAGE, "right")
    rows = options.join(last_hops.join(rows, _PUT, "right"), _PUT, "right")
    return rows.withColumns(
        {
            j.HAPPENS: F.when(hop != k.OUTCOME_HOP, F.coalesce(j.HAPPENS, hop <= F.col(_LAST_HOP))),
            _MESSAGE: F.when(F.isnull(_LAST_HOP), F.col(_MESSAGE)).otherwise(F.col(_PUT)),
        }
    )


def _by_class(lake: Lake, times: TimeRanges, rows: DataFrame) -> DataFrame:
    """Give the messages that were routed by class its names and plans: undo `with_real_names`."""
    used = lake.read_times(HOPS.name, times).where(F.col(j.HOP) == 1).select(j.CLASS_ID)
    if not (ids := [x for (x,) in used.distinct().collect() if x is not None]):
        return rows
    plans = lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, ids, names=(c.PLAN_ID, *NAMES))
    plans = plans.group_by(plans.column_names).aggregate([])
    plans = plans.rename_columns([_FIRST_CLASS, *(f"class_{x}" for x in NAMES)])
    rows = F.broadcast(frame_from_arrow(lake.spark, plans)).join(rows, _FIRST_CLASS, "right")
    for name, targets in RENAMED.items():
        real, common = F.col(f"real_{name}"), F.col(f"class_{name}")
        rows = rows.withColumns(
            {x: F.coalesce(F.when(F.col(x) == real, common), x) for x in targets}
        )
    is_outcome = F.col(j.HOP) == k.OUTCOME_HOP
    return rows.withColumns(
        {
            c.PLAN_ID: F.coalesce(j.CLASS_ID, F.when(is_outcome, F.col(_FIRST_CLASS)), c.PLAN_ID),
            j.FIRST_PLAN_ID: F.when(~is_outcome, F.coalesce(_FIRST_CLASS, j.FIRST_PLAN_ID)),
        }
    )
