"""The messages routed to a channel, after the moves of earlier reallocations.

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

from clwl_spark.analyses.reallocate.account import GONE_AT, HELD_UNTIL, HOP_VIA, ORIGIN, routed_legs
from clwl_spark.analyses.reallocate.events import Sender, WaitingFilter, done_events
from clwl_spark.analyses.reallocate.plans import ineligible_reasons
from clwl_spark.mq.vocabulary import ObjectType, Via
from clwl_spark.pipeline.backlogs.routes import plan_privately
from clwl_spark.planning.plans import RuleSet
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.store.lake import Lake
from clwl_spark.tables import MESSAGES, REALLOCATIONS, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import REACHED_AT, WAIT_END, WaitEnd
from clwl_spark.tables.hops import AT_QMGR, CLASS_ID, HOP
from clwl_spark.tables.timestamps import FIRST, LAST
from clwl_spark.tables.waiting import (
    AT,
    DUPLICATE,
    EVENT_ID,
    EVENT_NUMBER,
    MESSAGE_KEY,
    OUTCOME,
    TO_CHANNEL,
    TO_CLUSTER,
    TO_OBJECT,
    TO_QMGR,
    TO_XMITQ,
    IneligibleReason,
    Reallocation,
)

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
_DESTINATION_COLUMNS: Final = (TO_CHANNEL, TO_XMITQ, TO_QMGR, TO_OBJECT, TO_CLUSTER)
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


def queued_legs(lake: Lake) -> DataFrame:
    """Return the `routed_legs` that put a message on a cluster transmission queue."""
    # A message that a full transmission queue refused was never on it.
    is_refused = F.col(WAIT_END).eqNullSafe(WaitEnd.REFUSED.value)
    return routed_legs(lake).where(F.col(c.CHANNEL).isNotNull() & ~is_refused)


def outcomes_on_channels(lake: Lake, channels: DataFrame, at: int | None = None) -> DataFrame:
    """Return the messages that are routed or reallocated to these channels at `at`, sent or not.

    Grain: one row per leg, with its current channel and xmitq. Adds the columns of
    `with_message_keys`; `moved_at` (its last move, or null) and `put_at` (its put time by P27), in
    microseconds; and the original put's `first_put_at`, `put_to` (destination) and `put_by`
    (channel).
    """
    pairs = F.broadcast(channels)
    outcomes = queued_legs(lake)
    if at is not None:
        # GONE_AT is when MQ really reallocated the message from this route, or null if it did not.
        outcomes = outcomes.where(F.isnull(GONE_AT) | (F.col(GONE_AT) >= at))
    qmgrs = channels.select(c.QMGR).distinct()
    moves = _read_moves(lake, qmgrs, at)
    # Without simulated moves, the channels can be selected at once. With them, a message may have
    # come from any other channel of its queue manager.
    if moves is None:
        outcomes = outcomes.join(pairs, [c.QMGR, c.CHANNEL], "left_semi")
        return _with_turns(_apply_moves(with_message_keys(lake, outcomes), None))
    keyed = with_message_keys(lake, outcomes.join(F.broadcast(qmgrs), c.QMGR, "left_semi"))
    return _with_turns(_apply_moves(keyed, moves).join(pairs, [c.QMGR, c.CHANNEL], "left_semi"))


def _with_turns(rows: DataFrame) -> DataFrame:
    """Add the column `turn`, by which several senders' messages are merged on one XMITQ.

    It is the latest put time so far among the sender's messages. Sorting by it interleaves the
    senders by time, but keeps each one's messages in put_seq order (SEMANTICS 11, Turns).
    """
    in_order = Window.partitionBy(c.QMGR, SENDER).orderBy(c.PUT_SEQ)
    return rows.withColumn(TURN, F.max(FIRST_PUT_AT).over(in_order))


def outcomes_after_events(lake: Lake, outcomes: DataFrame, at: int | None = None) -> DataFrame:
    """Update routed messages with the moves of the reallocations stored up to time `at` (P27).

    Grain: as `outcomes_on_channels`. A message moved to a local queue is local and has no channel.
    """
    moves = _read_moves(lake, outcomes.select(c.QMGR).distinct(), at)
    return _apply_moves(with_message_keys(lake, outcomes), moves)


def _apply_moves(outcomes: DataFrame, moves: DataFrame | None) -> DataFrame:
    """Replace each routed message's destination and put time with those after its reallocation.

    `moves` is the result of `_read_moves`, and None if no message was rerouted. The original put is
    kept in the columns SENDER, FIRST_PUT_AT, PUT_TO and PUT_BY.
    """
    # REACHED_AT is set if the message took this route later than its put.
    put_at = F.coalesce(REACHED_AT, F.unix_micros(c.PUT_TIME))
    original_put = {
        SENDER: F.coalesce(ORIGIN, c.QMGR),
        FIRST_PUT_AT: F.unix_micros(c.PUT_TIME),
        PUT_TO: F.col(c.DEST_QMGR),
        PUT_BY: F.col(c.CHANNEL),
    }
    if moves is None:
        return outcomes.withColumns(
            {**original_put, MOVED_AT: F.lit(None).cast("bigint"), PUT_AT: put_at}
        )
    joined = outcomes.withColumns(original_put).join(
        moves, [c.QMGR, MESSAGE_KEY, DUPLICATE], "left"
    )
    has_moved = F.col(MOVED_AT).isNotNull()
    after_move = {
        c.CHANNEL: F.col(TO_CHANNEL),
        c.XMITQ: F.col(TO_XMITQ),
        c.DEST_QMGR: F.col(TO_QMGR),
        # Events stored by earlier versions have neither to_object nor to_cluster.
        c.DEST_OBJECT: F.coalesce(TO_OBJECT, c.DEST_OBJECT),
        c.CLUSTER: F.col(TO_CLUSTER),
        c.IS_LOCAL: F.col(TO_CHANNEL).isNull() & F.col(TO_XMITQ).isNull(),
    }
    destinations = {
        column: F.when(has_moved, moved).otherwise(F.col(column))
        for column, moved in after_move.items()
    }
    updated = joined.withColumns(destinations).withColumn(PUT_AT, F.coalesce(PUT_AT, put_at))
    return updated.drop(*_DESTINATION_COLUMNS)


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
    limits = F.broadcast(frame_from_rows(outcomes.sparkSession, bounds, schema))
    rows = outcomes.join(limits, [c.QMGR, c.CHANNEL])
    is_unsent = F.col(_PUT_FROM).isNull() | (F.col(PUT_AT) >= F.col(_PUT_FROM))
    if any(waiting.last is not None for waiting in waits.values()):
        rows = rank_newest_first(rows, at)
        is_among_last = (F.col(PUT_AT) > at) | (F.col(RANK) <= F.col(_LAST))
        is_unsent = F.when(F.col(_LAST).isNull(), is_unsent).otherwise(is_among_last)
    # Where the lake's stored waits apply, they decide, except for a message that a simulated stop
    # has moved.
    is_held = (F.col(PUT_AT) > at) | (F.col(HELD_UNTIL) >= min(at, LAST))
    is_unsent = F.when(F.col("stored") & F.isnull(MOVED_AT), is_held).otherwise(is_unsent)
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
    # A message without a stored wait never waits (FIRST). One that a simulated stop has moved waits
    # without an end (LAST).
    held_until = F.when(F.isnull(MOVED_AT), F.coalesce(HELD_UNTIL, F.lit(FIRST))).otherwise(LAST)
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
        F.broadcast(codes)
        .join(rows, _KIND)
        .drop(_KIND, c.SNAPSHOT_ID, c.BIND, c.LOGICAL_ORDER, HOP)
    )


def _ineligible_by_kind(lake: Lake, rows: DataFrame, rules: RuleSet) -> DataFrame:
    """Return the `ineligible` code of each kind of message in `rows`."""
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


def done_reallocations(lake: Lake) -> DataFrame:
    """Read the `reallocations` table, without the rows that a killed run left."""
    rows = lake.read_or_empty(REALLOCATIONS.name)
    return rows.join(done_events(lake).select(EVENT_ID), EVENT_ID, "left_semi")


def _read_moves(lake: Lake, qmgrs: DataFrame, at: int | None) -> DataFrame | None:
    """Read where earlier reallocations left the messages that they rerouted; None if none did.

    Grain: one row per (qmgr, message_key, duplicate). The `to_...` columns and `moved_at` are null
    for a message that never changed channel.
    """
    of_qmgrs = F.broadcast(qmgrs)
    rerouted = (
        done_reallocations(lake)
        .where(F.col(OUTCOME).isin(*REROUTED))
        .join(of_qmgrs, c.QMGR, "left_semi")
    )
    event_at = F.unix_micros(AT)
    if at is not None:
        rerouted = rerouted.where(event_at <= at)
    if rerouted.isEmpty():
        return None
    # `max_by` skips the rows with a null order, so `last` is the latest real move. PUT_AT is the
    # message's new put time, which MQ resets even if it chooses the same channel again.
    moved = F.when(F.col(OUTCOME) == Reallocation.MOVED.value, F.col(EVENT_NUMBER))
    last = F.max_by(F.struct(*_DESTINATION_COLUMNS, event_at.alias(MOVED_AT)), moved)
    return (
        rerouted.groupBy(c.QMGR, MESSAGE_KEY, DUPLICATE)
        .agg(last.alias("last"), F.max(event_at).alias(PUT_AT))
        .select(c.QMGR, MESSAGE_KEY, DUPLICATE, "last.*", PUT_AT)
    )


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
    qmgrs = F.broadcast(channels.select(c.QMGR).distinct())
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
