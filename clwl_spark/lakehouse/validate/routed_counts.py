"""Count the routed messages in Spark, by route and time slot, for comparison with MQ's counts."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import reduce
from typing import Final

import numpy as np
import pandas as pd
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F
from pyspark.sql.pandas.functions import pandas_udf

from clwl_spark.lakehouse.counts.held import current_hops, has_held, held_steps, only_held
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.views import blank_if_null
from clwl_spark.mq.vocabulary import Bind, DefBind, Disposition, ObjectType
from clwl_spark.routing.paths.model import HARMFUL
from clwl_spark.snapshots.catalog import lake_semantics
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import (
    HOPS,
    MESSAGES,
    OUTCOMES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOT_RESETS,
    SNAPSHOTS,
    backlogs,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_QMGR, DISPOSITION, HAPPENS, HOP
from clwl_spark.tables.portable import nullif
from clwl_spark.tables.timestamps import FIRST
from clwl_spark.time_options import ALL_TIME

ROUTE_COLUMNS: Final = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL)
_AT: Final = "at"
_FIRST: Final = "first_at"
_LAST: Final = "last_at"
_UNTIL: Final = "until"
_SIZE: Final = "size"


@dataclass(frozen=True, slots=True)
class RoutedCounts:
    """Routed messages, counted in the slots between the starts and ends of MQ's counts.

    Attributes:
        taken: at, qmgr, plan_id, dest_qmgr, dest_object, channel, xmitq, outcomes: the messages
            put in the slot that starts at `at`, in microseconds. Missing text is blank.
        routes: qmgr, plan_id, dest_qmgr, dest_object, channel: the routes of each plan.
        opens: plan_id, first_at, last_at, squares, largest: opens and groups of more than one
            message; `squares` sums their (size - 1) * size.
        resets: qmgr, at: when a history was reset.
        corrections: signed rows like those of `taken`, for messages that wait or fail after their
            put; None = there are none. Each applies at some time between `at` and `until`.
    """

    taken: pd.DataFrame
    routes: pd.DataFrame
    opens: pd.DataFrame
    resets: pd.DataFrame
    corrections: pd.DataFrame | None = None


@dataclass(frozen=True, slots=True)
class _TimeSlots:
    """The sorted timestamps, in microseconds, at or near which MQ's counts start and end."""

    starts: tuple[int, ...]

    def slot(self, at: Column) -> Column:
        starts = np.array(self.starts)

        def round_down(times: pd.Series) -> pd.Series:
            positions = np.searchsorted(starts, times, side="right") - 1
            return pd.Series(starts[positions])

        return pandas_udf(round_down, "bigint")(at)  # type: ignore[call-overload, no-any-return]

    def has(self, at: Column) -> Column:
        return at.between(self.starts[0], self.starts[-1])


def count_routed(lake: TableSource, timestamps: Sequence[int]) -> RoutedCounts:
    """Count the routed messages, on later hops too, in the slots between sorted timestamps.

    Timestamps are in microseconds since 1970. Outcomes are read once, and again with the messages
    if some are bound. The grouped result must fit into the driver's memory.

    Raises:
        MissingLakeError: there is no table of outcomes, or none of messages where some are bound.
    """
    slots = _TimeSlots(tuple(timestamps) or (0,))
    taken = _sum_by_route(_routed_puts(lake), slots).toPandas()
    is_first_hop = taken.pop(HOP) == 1
    is_bound = taken.pop(c.BOUND) > 0

    opens = [_forwarded_opens(taken[is_bound & ~is_first_hop])]
    if (is_bound & is_first_hop).any():
        opens.append(_open_sizes(lake, slots).toPandas())
    # pandas warns about concatenating empty frames, but needs one for the columns.
    non_empty = [frame for frame in opens if len(frame)]

    return RoutedCounts(
        taken=taken,
        routes=_plan_routes(lake).toPandas(),
        opens=pd.concat(non_empty or opens[:1]),
        resets=_history_resets(lake).toPandas(),
        corrections=_corrections(Lake.of(lake), slots),
    )


def _forwarded_opens(taken: pd.DataFrame) -> pd.DataFrame:
    """Return `RoutedCounts.opens` for bound later hops. Each route may have had only one handle."""
    opens = taken.groupby([c.PLAN_ID, *ROUTE_COLUMNS], as_index=False).agg(
        first_at=(_AT, "min"), last_at=(_AT, "max"), largest=("outcomes", "sum")
    )
    return opens.drop(columns=[*ROUTE_COLUMNS]).assign(squares=opens.largest * (opens.largest - 1))


def _is_counted_earlier() -> Column:
    """True for a later hop that only delivers a message to the queue that it names.

    The previous hop counts the message on that queue, and has the variance of the choice.
    """
    is_counted = (
        F.col(c.IS_LOCAL)
        & (F.col(c.DEST_OBJECT) == F.col(c.OBJECT_NAME))
        & F.coalesce(c.OBJECT_QMGR, F.lit("")).isin(F.lit(""), F.col(AT_QMGR))
    )
    return (F.col(HOP) > 1) & is_counted.eqNullSafe(True)


def _corrections(lake: Lake, slots: _TimeSlots) -> pd.DataFrame | None:
    """Sum the corrections for messages that wait or fail after their put; None if none do."""
    if not lake.exists(HOPS.name):
        return None
    lake = replace(lake, span=ALL_TIME)  # An earlier backlog can be sent in the period.
    parts = _corrections_for_stopped_hops(lake)
    if has_held(lake):
        parts += _corrections_for_held_hops(lake)
    rows = reduce(DataFrame.unionByName, parts)
    rows = rows.where((F.col(_UNTIL) >= slots.starts[0]) & (F.col(_AT) <= slots.starts[-1]))

    # A wait can begin before the first slot.
    all_slots = _TimeSlots((FIRST, *slots.starts))
    rows = rows.withColumns({name: all_slots.slot(F.col(name)) for name in (_AT, _UNTIL)})
    sums = (
        rows.groupBy(_AT, _UNTIL, c.QMGR, *_counted_objects())
        .agg(F.sum("outcomes").alias("outcomes"))
        .toPandas()
    )
    return sums.assign(**{c.PLAN_ID: 0}) if len(sums) else None


def _corrections_for_stopped_hops(lake: Lake) -> list[DataFrame]:
    harmful = [disposition.value for disposition in HARMFUL - {Disposition.LOOPING}]
    stops_here = F.col(DISPOSITION).isin(harmful) & (F.col("final_qmgr") == F.col(AT_QMGR))
    stopped = current_hops(lake).where(_happens()).where(stops_here)

    # A message that has a route still reaches its transmission queue.
    beyond_xmitq = _counted_objects() | {c.XMITQ: F.lit("")}
    with_route = stopped.where(_is_counted_here())

    # Any other was counted by the previous hop, on the queue that it names.
    named_queue = _no_objects() | {c.DEST_QMGR: F.col(AT_QMGR), c.DEST_OBJECT: F.col(c.OBJECT_NAME)}
    without_route = stopped.where((F.col(HOP) > 1) & _is_put_to_queue() & ~_is_counted_here())
    return [
        _signed_rows(with_route, -1, beyond_xmitq, until=backlogs.DELAYED_UNTIL),
        _signed_rows(without_route, -1, named_queue, until=backlogs.DELAYED_UNTIL),
    ]


def _corrections_for_held_hops(lake: Lake) -> list[DataFrame]:
    steps = held_steps(lake).where(_is_counted_here() & F.col(HAPPENS))
    as_routed = only_held(lake, lake.read(HOPS.name)).where(_is_counted_here() & _happens())
    is_hop = F.col(backlogs.PART) == backlogs.Part.HOP.value
    was_moved = F.col(backlogs.WAIT_END) == backlogs.WaitEnd.MOVED.value
    was_refused = F.col(backlogs.WAIT_END) == backlogs.WaitEnd.REFUSED.value

    objects = _counted_objects()
    beyond_xmitq = objects | {c.XMITQ: F.lit("")}
    only_xmitq = _no_objects() | {c.XMITQ: objects[c.XMITQ]}
    return [
        _signed_rows(as_routed, -1, objects, until=c.PUT_TIME),
        _signed_rows(steps.where(is_hop), 1, beyond_xmitq, until=backlogs.DELAYED_UNTIL),
        _signed_rows(steps.where(is_hop | was_moved), 1, only_xmitq, until=backlogs.REACHED_AT),
        _signed_rows(steps.where(was_refused), -1, only_xmitq, until=backlogs.REACHED_AT),
    ]


def _signed_rows(hops: DataFrame, sign: int, objects: dict[str, Column], until: str) -> DataFrame:
    put_time = F.unix_micros(c.PUT_TIME)
    return hops.select(
        *(value.alias(name) for name, value in objects.items()),
        put_time.alias(_AT),
        F.coalesce(F.unix_micros(until), put_time).alias(_UNTIL),
        F.col(AT_QMGR).alias(c.QMGR),
        F.lit(sign).alias("outcomes"),
    )


def _counted_objects() -> dict[str, Column]:
    """Return the columns that name the objects whose statistics count a hop; blank for none."""
    objects = {name: blank_if_null(name) for name in (c.DEST_QMGR, c.CHANNEL, c.XMITQ)}
    objects[c.DEST_OBJECT] = F.when(_is_put_to_queue(), blank_if_null(c.DEST_OBJECT)).otherwise("")
    return objects


def _no_objects() -> dict[str, Column]:
    return dict.fromkeys(_counted_objects(), F.lit(""))


def _is_put_to_queue() -> Column:
    return F.col(c.OBJECT_TYPE) != ObjectType.TOPIC.value


def _is_counted_here() -> Column:
    return (F.col(c.REASON) == 0) & ~_is_counted_earlier()


def _happens() -> Column:
    """True for a hop that takes place. A null counts as true."""
    return F.coalesce(HAPPENS, F.lit(True))


def _routed_puts(lake: TableSource) -> DataFrame:
    first = lake.read(OUTCOMES.name).withColumn(HOP, F.lit(1))
    later = lake.read_or_empty(HOPS.name).where((F.col(HOP) > 1) & _happens())
    later = later.where(~_is_counted_earlier()).withColumn(c.QMGR, F.col(AT_QMGR))
    names = (
        c.QMGR,
        HOP,
        c.PLAN_ID,
        c.PUT_TIME,
        c.OBJECT_TYPE,
        c.REASON,
        c.BOUND,
        c.XMITQ,
        *ROUTE_COLUMNS,
    )
    return first.select(*names).unionByName(later.select(*names))


def _sum_by_route(puts: DataFrame, slots: _TimeSlots) -> DataFrame:
    at = F.unix_micros(c.PUT_TIME)
    is_topic = F.coalesce(c.OBJECT_TYPE, F.lit("")) == ObjectType.TOPIC.value
    texts = (c.DEST_QMGR, c.CHANNEL, c.XMITQ)
    return (
        puts.where((F.col(c.REASON) == 0) & slots.has(at))
        .select(
            slots.slot(at).alias(_AT),
            c.QMGR,
            HOP,
            _plan_key(),
            c.BOUND,
            *(blank_if_null(name) for name in texts),
            F.when(~is_topic, blank_if_null(c.DEST_OBJECT)).otherwise("").alias(c.DEST_OBJECT),
        )
        .groupBy(_AT, c.QMGR, HOP, c.PLAN_ID, *ROUTE_COLUMNS, c.XMITQ)
        .agg(
            F.count("*").alias("outcomes"),
            F.count_if(c.BOUND).alias(c.BOUND),
        )
    )


def _plan_routes(lake: TableSource) -> DataFrame:
    """Return the routes that each kind of put can take. A local route has a blank channel."""
    plans = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, c.QMGR)
    routes = lake.read_or_empty(ROUTE_CANDIDATES.name).where(F.col(c.ELIMINATED_BY).isNull())
    channel = F.when(F.col(c.IS_LOCAL), "").otherwise(blank_if_null(c.CHANNEL)).alias(c.CHANNEL)
    return (
        routes.withColumn(c.CHANNEL, channel)
        .join(plans, c.PLAN_ID)
        .select(c.QMGR, _plan_key(), *(blank_if_null(name) for name in ROUTE_COLUMNS))
        .distinct()
    )


def _open_sizes(lake: TableSource, slots: _TimeSlots) -> DataFrame:
    """Return statistics on how many messages each bound MQOPEN or message group put.

    There is a row per kind of put, first and last time slot. Only opens and groups with several
    messages count. `squares` sums size * (size - 1).
    """
    plans = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, c.BIND_DEFAULT)
    message_id = F.coalesce(c.MESSAGE_ID, F.lit("").cast("binary")).alias(c.MESSAGE_ID)
    put_key = (c.QMGR, c.PUT_SEQ, message_id, c.OBJECT_NAME)
    messages = lake.read(MESSAGES.name).select(*put_key, c.BIND, c.OPEN_ID, c.GROUP_ID)
    put_time = F.unix_micros(c.PUT_TIME)
    outcomes = (
        lake.read(OUTCOMES.name)
        .where((F.col(c.REASON) == 0) & slots.has(put_time))
        .select(*put_key, c.PLAN_ID, put_time.alias(_AT))
    )

    size = F.col(_SIZE)
    bindings = (
        outcomes.join(messages, [c.QMGR, c.PUT_SEQ, c.MESSAGE_ID, c.OBJECT_NAME])
        .join(plans, c.PLAN_ID)
        .groupBy(_plan_key(), _binding_id(lake).alias("key"))
        .agg(F.min(_AT).alias(_FIRST), F.max(_AT).alias(_LAST), F.count("*").alias(_SIZE))
        .where(F.col("key").isNotNull() & (size > 1))
    )

    first_slot = slots.slot(F.col(_FIRST)).alias(_FIRST)
    last_slot = slots.slot(F.col(_LAST)).alias(_LAST)
    return (
        bindings.select(c.PLAN_ID, first_slot, last_slot, _SIZE)
        .groupBy(c.PLAN_ID, _FIRST, _LAST)
        .agg(F.sum(size * (size - 1)).alias("squares"), F.max(size).alias("largest"))
    )


def _binding_id(lake: TableSource) -> Column:
    """Return the ID of the MQOPEN or group that fixes a message's route, as text; or null."""
    queue_default = (
        F.when(F.col(c.BIND_DEFAULT) == DefBind.OPEN.value, Bind.ON_OPEN.value)
        .when(F.col(c.BIND_DEFAULT) == DefBind.GROUP.value, Bind.ON_GROUP.value)
        .otherwise(Bind.NOT_FIXED.value)
    )
    as_queue_default = F.lit(Bind.AS_Q_DEF.value)
    explicit = nullif(F.coalesce(c.BIND, as_queue_default), as_queue_default)
    bind = F.coalesce(explicit, queue_default)

    open_id = F.col(c.OPEN_ID).cast("string")
    if lake_semantics(lake).shares_null_opens:
        open_id = F.coalesce(open_id, F.lit(""))
    group_id = F.hex(c.GROUP_ID)
    return F.when(bind == Bind.ON_OPEN.value, open_id).when(bind == Bind.ON_GROUP.value, group_id)


def _history_resets(lake: TableSource) -> DataFrame:
    starts = lake.read_or_empty(SNAPSHOTS.name).select(
        c.SNAPSHOT_ID, F.unix_micros(c.VALID_FROM).alias(_AT)
    )
    resets = lake.read_or_empty(SNAPSHOT_RESETS.name).where(c.IS_RESET)
    return resets.join(starts, c.SNAPSHOT_ID).select(c.QMGR, _AT)


def _plan_key() -> Column:
    """Return `plan_id` as text, because pandas would round a 64-bit column that has nulls."""
    return F.concat_ws("", c.PLAN_ID).alias(c.PLAN_ID)
