"""The one account of who waits: each message's routes on every hop, with its stored waits.

Times are in microseconds. Source: SEMANTICS 8 ("Who waits") and 14.

A leg is one route that a message takes out of one queue manager, or is moved from. A held message
is one whose waits are stored in `held_paths`, which then replaces its rows of `outcomes` and
`hops`.
"""

from collections.abc import Collection
from functools import reduce
from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.progress import is_up_to_date
from clwl_spark.lakehouse.counts.held import all_held_counts, has_held, held_steps, without_held
from clwl_spark.lakehouse.route.hops.coverage import hop_limit, hops_missing_from
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import Disposition, ObjectType
from clwl_spark.rows import Row, without_keys
from clwl_spark.spark.frames import collect_dicts
from clwl_spark.tables import HOPS, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    HELD_PATH_ID,
    HELD_PATHS,
    LEFT_AT,
    PART,
    REACHED_AT,
    ROUTED_UNDER,
    STAY_REASON,
    WAIT_CAUSE,
    WAIT_CHANNEL,
    WAIT_END,
    WAIT_OBJECT,
    WAIT_QMGR,
    Part,
    WaitEnd,
)
from clwl_spark.tables.counts import FIRST_PUT, WEIGHT
from clwl_spark.tables.hops import (
    AT_QMGR,
    AT_SEQ,
    CLASS_ID,
    DISPOSITION,
    FIRST_PLAN_ID,
    HAPPENS,
    HOP,
)
from clwl_spark.tables.routing import FIRST_HOPS
from clwl_spark.tables.timestamps import LAST, format_micros

ORIGIN: Final = "origin"
"""The queue manager of the first put; null on the first hop."""
HELD_UNTIL: Final = "held_until"
"""The last time at which the message waits here; null = it does not wait."""
GONE_AT: Final = "gone_at"
"""When MQ reallocates it from this route."""
HOP_VIA: Final = "hop_via"
_ROUTE: Final = other_than(FIRST_HOPS.names, c.OUT_OF_ORDER, c.RUN_ID)
_TEXTS: Final = (
    WAIT_END,
    WAIT_CHANNEL,
    STAY_REASON,
    WAIT_CAUSE,
    WAIT_QMGR,
    WAIT_OBJECT,
)
_ADDED: Final = {
    **dict.fromkeys((ORIGIN, HOP_VIA, *_TEXTS), "string"),
    **dict.fromkeys((AT_SEQ, CLASS_ID, REACHED_AT, LEFT_AT, HELD_UNTIL, GONE_AT), "bigint"),
}
_STAYS: Final = {
    "BIND_ON_OPEN": "it is bound by BIND_ON_OPEN",
    "LOGICAL_GROUP": "it belongs to a group in logical order",
    "NAMED_QMGR": "it is addressed to one queue manager",
    "SYSTEM_MESSAGE": "it is for a SYSTEM queue",
    "IN_DOUBT": "it is in the channel's in-doubt batch",
    "STILL_FAVOURED": "the workload rules favour no other channel",
    "NOT_CLUSTER_CHANNEL": "the channel is not a cluster channel",
    "CHANNEL_STOPPED": "a STOPPED channel does not retry, and reallocates only as it stops",
    "CHANNEL_NOT_STOPPED": "no status shows the sending end as stopped or retrying",
}


def follows_waits(lake: Lake) -> bool:
    """Return whether the stored waits cover all routed messages and all snapshots.

    `hops_missing_from` gives the put time from which later hops are missing. LAST, the end of time,
    means that none are.
    """
    return is_up_to_date(lake) and hops_missing_from(lake, hop_limit(lake)) == LAST


def held_until() -> Column:
    """Return a column with the last time at which a row of `held_paths` waits; null if no wait.

    A message that is sent has gone at the time when it leaves. One that is reallocated still counts
    as waiting at that time, so that a reallocation simulated for the same time finds it.
    """
    left_at = F.unix_micros(LEFT_AT)
    wait_end = F.col(WAIT_END)
    # A wait that has not ended lasts until LAST, the end of time.
    still_waits = wait_end.isNull() & (F.col(DISPOSITION) == Disposition.WAITING.value)
    is_moved = wait_end == WaitEnd.MOVED.value
    until = F.when(still_waits, LAST).when(is_moved, left_at).otherwise(left_at - 1)
    # `held_paths` has rows for both hops and waits, and PART says which a row is.
    return F.when(F.col(PART) == Part.WAIT.value, until)


def waiting_at(lake: Lake, at: int) -> DataFrame:
    """Return the `held_steps` of the messages that wait at a time, for any kind of channel."""
    # A null REACHED_AT means that the message took this route at its put time.
    has_come = F.unix_micros(F.coalesce(REACHED_AT, c.PUT_TIME)) <= at
    return held_steps(lake).where(has_come & (held_until() >= at))


def wait_periods(lake: Lake, qmgrs: Collection[str]) -> list[Row]:
    """Count the messages that wait on some queue managers, by channel and by end of the wait.

    Each row has at_qmgr, channel, HELD_UNTIL and wait_end, the number of messages (WEIGHT), and the
    time at which the first of them arrived (REACHED_AT).
    """
    if not has_held(lake):
        return []
    waits = (
        lake.read(HELD_PATHS.name).withColumn(HELD_UNTIL, held_until()).dropna(subset=[HELD_UNTIL])
    )
    waits = waits.where(F.col(AT_QMGR).isin(*qmgrs))
    counted = waits.join(all_held_counts(lake), HELD_PATH_ID)
    first_arrival = F.unix_micros(F.min(F.coalesce(REACHED_AT, FIRST_PUT)))
    periods = counted.groupBy(AT_QMGR, c.CHANNEL, HELD_UNTIL, WAIT_END).agg(
        first_arrival.alias(REACHED_AT), F.sum(WEIGHT).alias(WEIGHT)
    )
    return collect_dicts(periods)


def routed_legs(
    lake: Lake, condition: Column | None = None, *, with_copies: bool = True
) -> DataFrame:
    """Return a row like an outcome for each route that a message takes, or is moved from.

    `condition` selects messages by qmgr, put_seq and message_id. In the result, `qmgr` is the queue
    manager of the hop. `with_copies` includes the held copies that subscriptions put.
    """
    outcomes = lake.read_or_empty(OUTCOMES.name)
    hops = lake.read_or_empty(HOPS.name)
    as_first_hop = {HOP: F.lit(1), AT_QMGR: F.col(c.QMGR), FIRST_PLAN_ID: F.col(c.PLAN_ID)}
    parts = [outcomes.withColumns(as_first_hop)]
    if lake.exists(HOPS.name):
        # HAPPENS is false for a hop that the message does not reach.
        parts.append(hops.where((F.col(HOP) > 1) & F.col(HAPPENS)))
    if condition is not None:
        parts = [part.where(condition) for part in parts]
    if has_held(lake):
        # A held message's legs come from `held_paths`, so its rows in the other tables are dropped.
        parts = [without_held(lake, part, [FIRST_PLAN_ID]) for part in parts]
        parts.append(_held_legs(lake, condition, with_copies=with_copies))

    return reduce(DataFrame.union, map(_as_leg, parts))


def _held_legs(lake: Lake, condition: Column | None, *, with_copies: bool) -> DataFrame:
    """Return the legs of the held messages, with the start and end of each wait.

    `condition` selects the messages. `with_copies` adds the later hops of the copies that
    subscriptions put, although HAPPENS is false for those rows.
    """
    is_wait = F.col(PART) == Part.WAIT.value
    route = Window.partitionBy(
        HELD_PATH_ID, HOP, AT_QMGR, c.DEST_QMGR, c.CHANNEL, c.PLAN_ID, REACHED_AT
    )
    is_copy = (
        F.lit(with_copies)
        & (F.col(HOP) > 1)
        & (is_wait | (F.col(c.OBJECT_TYPE) == ObjectType.QUEUE.value))
    )
    paths = lake.read(HELD_PATHS.name).where(F.col(HAPPENS) | is_copy)
    # A route on which the message waits is represented by the row of that wait.
    paths = paths.withColumn("has_wait", F.max(is_wait.cast("int")).over(route))
    paths = paths.where(is_wait | (F.col("has_wait") == 0))
    # The route that the put first took, before any reallocation, keeps the plan of its outcome.
    is_as_put = (F.col(HOP) == 1) & F.isnull(REACHED_AT)
    rows = held_steps(lake, condition, paths).withColumn(HELD_UNTIL, held_until())
    return rows.withColumns(
        {
            c.PLAN_ID: F.when(is_as_put, F.col(FIRST_PLAN_ID)).otherwise(F.col(c.PLAN_ID)),
            c.SNAPSHOT_ID: F.col(ROUTED_UNDER),
            GONE_AT: F.when(F.col(WAIT_END) == WaitEnd.MOVED.value, F.col(HELD_UNTIL)),
            **{column: F.unix_micros(column) for column in (REACHED_AT, LEFT_AT)},
        }
    )


def _as_leg(rows: DataFrame) -> DataFrame:
    """Select the columns of a leg from outcomes, hops or held steps; null where they lack one."""
    absent = without_keys(_ADDED, rows.columns)
    cells = {column: F.lit(None).cast(data_type) for column, data_type in absent.items()}
    # In a leg, `qmgr` is where the hop happens. The queue manager of the first put moves to ORIGIN.
    cells[c.QMGR] = F.col(AT_QMGR)
    cells[ORIGIN] = F.when(F.col(HOP) > 1, F.col(c.QMGR))
    if c.VIA in rows.columns:
        cells[HOP_VIA] = F.col(c.VIA)
    columns = (*_ROUTE, HOP, AT_QMGR, *_ADDED)
    return rows.select(*(cells.get(column, F.col(column)).alias(column) for column in columns))


def describe_wait(leg: Row, at: int = LAST) -> str:
    """Return a clause on a held leg's wait, as seen at a time.

    The default time, LAST, is the end of time, so a wait that has ended is described in the past
    tense.
    """
    channel = leg[WAIT_CHANNEL] or "a channel"
    left = leg[LEFT_AT]
    # The parentheses name the fault behind the wait: its cause, its object and where to fix it.
    wait = f"for {channel} ({leg[WAIT_CAUSE]} of {leg[WAIT_OBJECT]} on {leg[WAIT_QMGR]})"
    if left is None:
        return f"it waits {wait}, and is not reallocated because {_STAYS[leg[STAY_REASON]]}"
    until = f"until {format_micros(left, 'seconds')}"
    end = "reallocated" if leg[GONE_AT] else "sent"
    return (
        f"it waited {wait} {until}, and was then {end}"
        if left <= at
        else f"it waits {wait} {until}, when it is {end}"
    )
