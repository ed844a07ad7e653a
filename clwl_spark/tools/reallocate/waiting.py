"""The messages routed to a channel. What `clwl reallocate` has simulated plays no part.

`events` determines which of them are still unsent. A time `at` is in microseconds; events after
it are ignored, and None includes all events. `channels` is a small DataFrame of distinct
(qmgr, channel).

A leg is one route that a message takes out of one queue manager. An outcome is a leg's row.

Source: SEMANTICS 8, P22, P23, P27, P28.
"""

from collections.abc import Mapping
from functools import partial
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.routes import plan_privately
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import ObjectType, Via
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import MESSAGES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import REACHED_AT, WAIT_END, WaitEnd
from clwl_spark.tables.hops import AT_QMGR, CLASS_ID, HOP
from clwl_spark.tables.timestamps import FIRST, LAST
from clwl_spark.tables.waiting import DUPLICATE, MESSAGE_KEY, IneligibleReason, Reallocation
from clwl_spark.tools.reallocate.account import GONE_AT, HELD_UNTIL, HOP_VIA, ORIGIN, routed_legs
from clwl_spark.tools.reallocate.events import Sender, WaitingFilter
from clwl_spark.tools.reallocate.plans import ineligible_reasons

IDENTITY: Final = "identity"
REQUEST_KEY: Final = "request_key"
INELIGIBLE: Final = "ineligible"
MOVED_AT: Final = "moved_at"
PUT_AT: Final = "put_at"
PUT_TO: Final = "put_to"
PUT_BY: Final = "put_by"
FIRST_PUT_AT: Final = "first_put_at"
RANK: Final = "rank"
TURN: Final = "turn"
SENDER: Final = "sender"
XMITQ_ORDER: Final = (
    TURN,
    SENDER,
    c.PUT_SEQ,
    c.MESSAGE_ID,
    FIRST_PUT_AT,
    PUT_TO,
    MESSAGE_KEY,
    DUPLICATE,
)
"""The order of a channel's messages.

The columns after message_id (P27) keep ties in routing order, and sort the copies of a publication
by destination.
"""
REROUTED: Final = (Reallocation.MOVED.value, Reallocation.STILL_FAVOURED.value)
"""The results for which a message is put again, with the time of the event."""
_KIND: Final = "put_kind"
_PUT_FROM: Final = "put_from"
_PUT_KEY: Final = "put_key"
_WAS_LOGICAL: Final = "was_logical"
_LAST: Final = "last"
_MESSAGE_COLUMNS: Final = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID, c.PUT_TIME)
_OBJECT_COLUMNS: Final = (c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR)
REQUEST_COLUMNS: Final = (c.QMGR, *_OBJECT_COLUMNS, c.VIA)
"""The columns of a request, without its snapshot. A waiting message has no scope of its own."""
_EXAMPLE: Final = (c.PLAN_ID, c.SNAPSHOT_ID, *REQUEST_COLUMNS, c.BIND, c.LOGICAL_ORDER, HOP)
INELIGIBLE_REASONS: Final = ("", *(reason.value for reason in IneligibleReason))
"""The reason for each code in column `ineligible`; 0 = eligible."""


def outcomes_on_channels(lake: Lake, channels: DataFrame, at: int | None = None) -> DataFrame:
    """Return the messages that are routed or reallocated to these channels at `at`, sent or not.

    Grain: one row per leg, with the columns of `with_puts` and `turn`.
    """
    # A message that a full transmission queue refused was never on it.
    is_refused = F.col(WAIT_END).eqNullSafe(WaitEnd.REFUSED.value)
    queued = routed_legs(lake).where(F.col(c.CHANNEL).isNotNull() & ~is_refused)
    outcomes = queued.join(broadcast(channels), [c.QMGR, c.CHANNEL], "left_semi")
    if at is not None:
        # GONE_AT is when MQ really reallocated the message from this route, or null if it did not.
        outcomes = outcomes.where(F.isnull(GONE_AT) | (F.col(GONE_AT) >= at))

    # A turn is the sender's latest put time so far. Sorting by it interleaves the senders on one
    # XMITQ by time, but keeps each one's messages in put_seq order (SEMANTICS 11, Turns).
    in_order = Window.partitionBy(c.QMGR, SENDER).orderBy(c.PUT_SEQ)
    return with_puts(lake, outcomes).withColumn(TURN, F.max(FIRST_PUT_AT).over(in_order))


def with_puts(lake: Lake, legs: DataFrame) -> DataFrame:
    """Add the columns of `with_message_keys`, and those that describe each leg's put.

    PUT_AT is when the message took the route, and FIRST_PUT_AT when SENDER put it, in microseconds.
    PUT_TO and PUT_BY are its destination and channel.
    """
    return with_message_keys(lake, legs).withColumns(
        {
            SENDER: F.coalesce(ORIGIN, c.QMGR),
            FIRST_PUT_AT: F.unix_micros(c.PUT_TIME),
            PUT_TO: F.col(c.DEST_QMGR),
            PUT_BY: F.col(c.CHANNEL),
            MOVED_AT: F.lit(None).cast("bigint"),  # `clwl where` fills it in from the earlier leg.
            # REACHED_AT is set if the message took this route later than its put.
            PUT_AT: F.coalesce(REACHED_AT, F.unix_micros(c.PUT_TIME)),
        }
    )


def unsent_outcomes(
    outcomes: DataFrame, waits: Mapping[Sender, WaitingFilter], at: int
) -> DataFrame:
    """Keep the routed messages that wait for their channel at time `at`, or are put later.

    `waits` says for each channel which messages are unsent: those put from a time on, the last few,
    or those with a wait stored in the lake. PUT_AT is when a message was put or last rerouted, and
    HELD_UNTIL is the last time at which it waits.
    """
    # If no backlog is known for a channel, only the messages put after `at` are unsent.
    bounds = [
        (*sender, waiting.put_from if waiting.is_known else at + 1, waiting.last, waiting.is_stored)
        for sender, waiting in waits.items()
    ]
    schema = (
        f"{c.QMGR} string, {c.CHANNEL} string, {_PUT_FROM} bigint, {_LAST} bigint, stored boolean"
    )
    limits = broadcast(frame_from_rows(outcomes.sparkSession, bounds, schema))
    rows = outcomes.join(limits, [c.QMGR, c.CHANNEL])
    is_unsent = F.col(_PUT_FROM).isNull() | (F.col(PUT_AT) >= F.col(_PUT_FROM))
    if any(waiting.last is not None for waiting in waits.values()):
        rows = rank_newest_first(rows, at)
        is_among_last = (F.col(PUT_AT) > at) | (F.col(RANK) <= F.col(_LAST))
        is_unsent = F.when(F.col(_LAST).isNull(), is_unsent).otherwise(is_among_last)
    # Where the lake's stored waits apply, they decide.
    is_held = (F.col(PUT_AT) > at) | (F.col(HELD_UNTIL) >= min(at, LAST))
    is_unsent = F.when(F.col("stored"), is_held).otherwise(is_unsent)
    return rows.where(is_unsent).select(*outcomes.columns)


def rank_newest_first(outcomes: DataFrame, at: int) -> DataFrame:
    """Add `rank`, which numbers each channel's messages from 1, newest first, as a backlog does.

    Messages put after `at` are numbered separately.
    """
    by_channel = Window.partitionBy(c.QMGR, c.CHANNEL, F.col(PUT_AT) > at)
    newest = by_channel.orderBy(*(F.desc(column) for column in XMITQ_ORDER))
    return outcomes.withColumn(RANK, F.row_number().over(newest))


def messages_to_reallocate(lake: Lake, channels: DataFrame, rules: RuleSet) -> DataFrame:
    """Return the channels' messages with their xmitq order and eligibility for reallocation.

    A message that is no longer in `messages` counts as put with AS_Q_DEF, without logical order.

    Grain: one row per row of `outcomes_on_channels`; `ineligible` indexes `INELIGIBLE_REASONS`.
    """
    in_order = F.coalesce(F.col(c.LOGICAL_ORDER) | F.col(_WAS_LOGICAL), F.lit(False))
    # A message without a stored wait never waits.
    held_until = F.coalesce(HELD_UNTIL, F.lit(FIRST))
    # Add what eligibility depends on: the bind option, logical order and the plan. Their hash,
    # _KIND, lets eligibility be decided once for all messages that agree in these. If the put was
    # routed as one of a class of like names, the stored plan is that of the class (CLASS_ID).
    rows = (
        outcomes_on_channels(lake, channels)
        .withColumn(_PUT_KEY, _put_key(ORIGIN))
        .join(_bind_options(lake, channels), [c.PUT_SEQ, IDENTITY], "left")
        .join(_logical_puts(lake), _PUT_KEY, "left")
        .withColumns({c.PLAN_ID: F.coalesce(CLASS_ID, c.PLAN_ID), c.LOGICAL_ORDER: in_order})
        .join(_plan_kinds(lake), c.PLAN_ID, "left")
        .select(
            *XMITQ_ORDER,
            *_EXAMPLE,
            c.CHANNEL,
            c.XMITQ,
            F.col(PUT_AT).alias(c.PUT_TIME),
            F.xxhash64(*REQUEST_COLUMNS).alias(REQUEST_KEY),
            F.xxhash64(F.coalesce(_KIND, c.PLAN_ID), c.BIND, c.LOGICAL_ORDER, HOP).alias(_KIND),
            held_until.alias(HELD_UNTIL),
            F.coalesce(GONE_AT, F.lit(LAST)).alias(GONE_AT),
        )
    )
    rows = checkpoint(rows, on_disk=True)
    codes = _ineligible_by_kind(lake, rows, rules)
    return (
        broadcast(codes).join(rows, _KIND).drop(_KIND, c.SNAPSHOT_ID, c.BIND, c.LOGICAL_ORDER, HOP)
    )


def _ineligible_by_kind(lake: Lake, rows: DataFrame, rules: RuleSet) -> DataFrame:
    # Messages of one kind are equally eligible, so one example decides for all of them.
    kinds = rows.groupBy(_KIND).agg(
        *(F.min_by(column, c.PLAN_ID).alias(column) for column in _EXAMPLE)
    )
    examples = [row.asDict() | {AT_QMGR: row[c.QMGR]} for row in kinds.collect()]
    reasons = plan_privately(partial(ineligible_reasons, examples, rules), lake, rules)
    cells = (
        (example[_KIND], INELIGIBLE_REASONS.index(reason or ""))
        for example, reason in zip(examples, reasons, strict=True)
    )
    return frame_from_rows(lake.spark, cells, f"{_KIND} bigint, {INELIGIBLE} int")


def _plan_kinds(lake: Lake) -> DataFrame:
    """Return (plan_id, kind), where plans of one kind are equally eligible for reallocation.

    The kind is a hash of what eligibility depends on. It leaves out the name that was put to, which
    can differ for every message, so that there are few kinds to examine.
    """
    topic = F.when(F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value, F.col(c.RESOLVED_OBJECT))
    put = (c.SNAPSHOT_ID, c.QMGR, c.OBJECT_QMGR, c.VIA, F.col(c.OBJECT_NAME).startswith("SYSTEM."))
    kind = F.xxhash64(*put, c.KIND, c.BIND_DEFAULT, c.RESOLVED_QMGR, c.TOPICSTR, topic)
    return lake.read(ROUTE_PLANS.name).select(c.PLAN_ID, kind.alias(_KIND))


def _put_key(qmgr: str) -> Column:
    """Return a hash of a put's queue manager, put_seq, MsgId and time, which all its hops share.

    `qmgr` names the column with the queue manager on which the application made the put.
    """
    return F.xxhash64(qmgr, *_MESSAGE_COLUMNS[1:]).alias(_PUT_KEY)


def _logical_puts(lake: Lake) -> DataFrame:
    """Return the keys of the puts that an application made with MQPMO_LOGICAL_ORDER.

    A later hop does not record this option, so it is joined to these keys to find it.
    """
    puts = lake.read(MESSAGES.name).where(F.col(c.LOGICAL_ORDER)).select(_put_key(c.QMGR))
    return puts.distinct().withColumn(_WAS_LOGICAL, F.lit(True))


def sort_nulls_first(rows: pa.Table, *columns: pa.ChunkedArray) -> pa.Table:
    """Sort an Arrow table by the given columns, nulls first, as Spark does.

    Workers sort for themselves, because not every engine preserves a DataFrame's order.
    """
    keys = [key for column in columns for key in (pc.is_valid(column), column)]
    table = pa.table(keys, names=[str(index) for index in range(len(keys))])
    return rows.take(pc.sort_indices(table, [(name, "ascending") for name in table.column_names]))


def with_message_keys(lake: Lake, outcomes: DataFrame) -> DataFrame:
    """Add the columns `message_key` and `duplicate`, which together identify a routed message.

    Also adds `via` and `identity`, a hash of the message. Identical messages with the same route
    are interchangeable, so `duplicate` just numbers them.
    """
    via = lake.read(ROUTE_PLANS.name).select(c.PLAN_ID, c.VIA)
    keyed = (
        outcomes.join(via, c.PLAN_ID, "left")
        .withColumn(c.VIA, F.coalesce(c.VIA, HOP_VIA, F.lit(Via.CLUSTER.value)))
        .withColumn(IDENTITY, _message_hash(ORIGIN))
        .withColumn(MESSAGE_KEY, F.xxhash64(IDENTITY, c.PLAN_ID, c.DEST_QMGR, c.CHANNEL))
    )
    identical_messages = Window.partitionBy(c.PUT_SEQ, IDENTITY, MESSAGE_KEY).orderBy(
        HOP, REACHED_AT
    )
    return keyed.withColumn(DUPLICATE, F.row_number().over(identical_messages) - 1)


def _bind_options(lake: Lake, channels: DataFrame) -> DataFrame:
    """Return the bind options of the queue managers' messages, one row per (put_seq, identity).

    The queue managers are those in `channels`. `identity` is the hash from `_message_hash`.
    """
    qmgrs = broadcast(channels.select(c.QMGR).distinct())
    messages = lake.read(MESSAGES.name).join(qmgrs, c.QMGR, "left_semi")
    # Fill in the defaults that routing applies, so that the hash equals that of the outcome.
    defaulted = (
        messages.withColumn(c.OBJECT_TYPE, F.coalesce(c.OBJECT_TYPE, F.lit(ObjectType.QUEUE.value)))
        .withColumn(c.OBJECT_QMGR, F.coalesce(c.OBJECT_QMGR, F.lit("")))
        .withColumn(c.VIA, F.coalesce(c.VIA, F.lit(Via.LOCAL.value)))
        .withColumn(IDENTITY, _message_hash())
    )
    return defaulted.groupBy(c.PUT_SEQ, IDENTITY).agg(
        F.min(c.BIND).alias(c.BIND), F.bool_or(c.LOGICAL_ORDER).alias(c.LOGICAL_ORDER)
    )


def _message_hash(*others: str) -> Column:
    """Hash the columns that identify a message; neither put_seq nor message_id is unique.

    `others` are further columns to include.
    """
    return F.xxhash64(*_MESSAGE_COLUMNS, *_OBJECT_COLUMNS, c.VIA, *others)
