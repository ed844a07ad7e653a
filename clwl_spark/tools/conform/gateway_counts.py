"""Count the recorded messages that pass a gateway, and the choices behind them.

A *lane* is the messages that a gateway puts to one name, on one channel's handle if that binds
them. An *open* is a message for which the gateway chooses a host. Later messages on a bound handle
follow that choice.
"""

from collections.abc import Collection, Sequence
from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.checks.splits import FINAL_QMGR
from clwl_spark.lakehouse.counts.held import has_held, without_held
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.rows import Row
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.tables import OBSERVED_ROUTES, QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as hop_columns
from clwl_spark.tools.conform.match import FIRST_SEQ, RECORD_COUNT, RecordFilter
from clwl_spark.tools.conform.prediction import Prediction, has_arrived

KIND: Final = (c.SNAPSHOT_ID, c.PLAN_ID, c.BIND, c.RECORDED_ROUTE)
"""Messages that are equal in these columns have the same visits."""
_VISITS: Final = (
    f"{c.SNAPSHOT_ID} string, {c.PLAN_ID} long, {c.BIND} string, {c.RECORDED_ROUTE} string, "
    f"visit int, lane string, {hop_columns.AT_QMGR} string, "
    "host string, idle long, by_group boolean"
)
_KEY: Final = [c.QMGR, c.PUT_SEQ, c.PUT_TIME]
_PAUSE: Final = 20
"""A gap that is this many times as long as both of its neighbours is not due to sampling."""


def forwarded_messages(
    lake: Lake, predicted: Prediction, period: RecordFilter, plan_ids: Collection[int]
) -> DataFrame:
    """Return the recorded messages that are routed through a gateway, with KIND and FINAL_QMGR.

    A message is included if it is put to a defined queue, or if its plan is in `plan_ids`. Messages
    that waited are left out, because they were forwarded under another snapshot.
    """
    hops = predicted.hops.where(period.condition())
    # Keep the outcomes whose plan leads to a later hop that sends a message on, or is bound.
    outcomes = predicted.outcomes.where(period.condition())
    onward = hops.where((F.col(hop_columns.HOP) > 1) & (~F.col(c.IS_LOCAL) | F.col(c.BOUND)))
    first_plans = onward.select(hop_columns.FIRST_PLAN_ID).distinct()
    rows = outcomes.withColumn(hop_columns.FIRST_PLAN_ID, F.col(c.PLAN_ID))
    rows = rows.join(first_plans, hop_columns.FIRST_PLAN_ID)
    if has_held(lake):
        rows = without_held(lake, rows, only_waits=True)
    queues = lake.read_or_empty(QUEUES.name).select(c.QUEUE).distinct()
    rows = rows.join(queues, F.col(c.QUEUE) == F.col(c.OBJECT_NAME), "left")
    # The 0 only keeps the list from being empty.
    rows = rows.where(F.isnotnull(c.QUEUE) | F.col(c.PLAN_ID).isin([0, *plan_ids]))

    arrivals = hops.where(has_arrived())
    rows = _with_columns_of(rows, arrivals, [FINAL_QMGR])
    messages = predicted.messages.where(period.condition())
    rows = _with_columns_of(rows, messages, [c.BIND, c.GROUP_ID, c.RECORDED_ROUTE])

    rows = rows.join(_routes_by_id(lake), c.MESSAGE_ID, "left").fillna({c.BIND: ""})
    rows = rows.withColumn(c.RECORDED_ROUTE, F.coalesce(c.RECORDED_ROUTE, "by_id"))
    return rows.dropna(subset=[c.RECORDED_ROUTE]).select(*_KEY, *KIND, c.GROUP_ID, FINAL_QMGR)


def _with_columns_of(rows: DataFrame, other: DataFrame, names: Sequence[str]) -> DataFrame:
    """Add to each message some columns from its rows in `other`, without repeating the message."""
    by_message = other.groupBy(*_KEY).agg(*(F.max(name).alias(name) for name in names))
    return rows.join(by_message, _KEY, "left")


def _routes_by_id(lake: Lake) -> DataFrame:
    """Build a recorded route for each message ID in `observed_routes`, in the column `by_id`.

    It stands in for the `recorded_route` of a message that loading has not linked to its records.
    """
    is_sent = (F.coalesce(c.REASON, F.lit(0)) == 0) & (F.col(c.DEST_QMGR) != "")
    records = lake.read_or_empty(OBSERVED_ROUTES.name)
    sent = records.where(is_sent & (F.length(F.hex(c.MESSAGE_ID)) > 0))
    puts = F.sort_array(F.collect_set(F.concat_ws(">", c.QMGR, c.DEST_QMGR)))
    return sent.groupBy(c.MESSAGE_ID).agg(F.array_join(puts, " ").alias("by_id"))


def count_opens(messages: DataFrame, hops: DataFrame, visits: Sequence[Row]) -> list[Row]:
    """Count each visit's messages, and how many of them were a new choice of the gateway.

    The shares are tested on choices, because a bound handle sends many messages for one choice. A
    handle counts as opened again when its host changes, or after a pause at which the simulation
    makes a new choice too.

    Args:
        hops: the simulated hops.
        visits: a row with the columns of _VISITS for each visit of each KIND of message.

    Returns:
        One row for each `visit`, `opener` (the visit whose choice the messages follow) and
        `is_first` (that choice is the handle's first recorded one). It counts the messages, the
        `opens`, the `switches` of host, and the `moves`: switches of a handle that stayed open.
    """
    # Make a row for each visit of each message. `chooses` marks a simulated choice.
    unbound_hops = hops.where((F.col(hop_columns.HOP) > 1) & ~F.col(c.BOUND))
    chosen = unbound_hops.select(*_KEY, hop_columns.AT_QMGR).distinct()
    visits_by_kind = broadcast(frame_from_rows(messages.sparkSession, visits, _VISITS))
    rows = messages.join(visits_by_kind, [*KIND])
    rows = rows.join(chosen.withColumn("chooses", F.lit(True)), chosen.columns, "left")
    # Only with DEFBIND(GROUP) does each message group have a lane of its own.
    rows = rows.withColumn(c.GROUP_ID, F.when(F.col("by_group"), F.col(c.GROUP_ID)))

    # Add how each message differs from the one before it in its lane; null for the first.
    lane = Window.partitionBy("lane", c.GROUP_ID).orderBy(c.PUT_TIME, c.QMGR, c.PUT_SEQ)
    time = F.unix_micros(c.PUT_TIME)
    rows = rows.withColumns(
        {
            "switches": F.col("host") != F.lag("host").over(lane),
            "is_new_snapshot": F.col(c.SNAPSHOT_ID) != F.lag(c.SNAPSHOT_ID).over(lane),
        }
    )
    rows = rows.withColumn("gap", time - F.lag(time).over(lane))

    gap = F.col("gap")
    switches = F.col("switches")
    # `idle` is the idle limit of the channel whose handle binds the message, or 0 if none does.
    is_bound = F.isnotnull(c.GROUP_ID) | (F.col("idle") > 0)
    is_pause = (gap > _PAUSE * F.lag(gap).over(lane)) & (gap > _PAUSE * F.lead(gap).over(lane))
    opens = ~is_bound | gap.isNull() | switches | (F.col("chooses") & is_pause)
    # A channel stops after it has been idle for too long, which closes its handle. Under a new
    # snapshot, it may have been restarted.
    channel_kept_running = (gap <= F.col("idle")) & ~F.col("is_new_snapshot")
    stayed_open = F.isnotnull(c.GROUP_ID) | channel_kept_running
    # A move is a sign that the gateway does not bind as predicted.
    rows = rows.withColumns({"opens": opens, "moves": switches & is_bound & stayed_open})

    so_far = lane.rowsBetween(Window.unboundedPreceding, Window.currentRow)
    opener = F.when(F.col("opens"), F.col("visit"))
    rows = rows.withColumns(
        {
            "opener": F.last(opener, ignorenulls=True).over(so_far),
            # A bound handle's first recorded choice may really have been made before the records.
            "is_first": is_bound & (F.count(opener).over(so_far) == 1),
        }
    )
    counts = rows.groupBy("visit", "opener", "is_first").agg(
        F.count("*").alias(RECORD_COUNT),
        F.min(c.PUT_SEQ).alias(FIRST_SEQ),
        *(F.count(F.when(F.col(name), 1)).alias(name) for name in ("opens", "switches", "moves")),
    )
    return [*to_arrow(counts).to_pylist()]
