"""Match MQ's records and counts with predicted outcomes.

A record is compared only in the fields that it has: the destination, the channel, the
transmission queue, or the reason code of a failed put.

The fields of `observed_routes` get the prefix `seen_`, to keep them apart from the predicted ones.

Source: CONTRACT, `observed_routes`, `observed_counts`, `clwl conform`.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import reduce
from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.mq.vocabulary import ObjectType, Reason
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import (
    HOPS,
    MESSAGES,
    OBSERVED_COUNTS,
    OBSERVED_ROUTES,
    OUTCOMES,
    ROUTE_PLANS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import HOP
from clwl_spark.tables.portable import nullif
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros

AGREES: Final = "agrees"
IS_CHOICE: Final = "is_choice"
HAS_MOVED: Final = "has_moved"
SWITCHES: Final = "switches"
MAY_BE_BOUND: Final = "may_be_bound"
STORED_REASON: Final = "stored_reason"
"""The reason code in `outcomes`, which is that of the recorded route if a handle is bound to it."""
WHY_NOT: Final = "why_not"
RECORD_COUNT: Final = "records"
FIRST_SEQ: Final = "first_seq"
FIRST_TIME: Final = "first_time"
_DESTINATION_FIELDS: Final = (c.DEST_QMGR, c.CHANNEL, c.XMITQ)
ROUTE_FIELDS: Final = (c.REASON, *_DESTINATION_FIELDS)
"""The fields of a message's route that a record can contain."""
SEEN: Final = {name: f"seen_{name}" for name in ROUTE_FIELDS}
_OUTCOME: Final = (*ROUTE_FIELDS, c.PLAN_ID, c.BOUND, STORED_REASON)
_RECORDED_PUT: Final = {name: f"told_{name}" for name in (c.OBJECT_NAME, c.PUT_TIME)}
_ROUTED_SEQ: Final = "routed_seq"
_IS_LATER_HOP: Final = "is_later_hop"
_LAST_SEQ: Final = "last_seq"
TALLY_KEY: Final = (
    c.QMGR,
    c.OBJECT_NAME,
    *ROUTE_FIELDS,
    *SEEN.values(),
    AGREES,
    WHY_NOT,
    c.PLAN_ID,
    IS_CHOICE,
    HAS_MOVED,
    STORED_REASON,
)


class SkipReason(StrEnum):
    """Why a record cannot be compared with a prediction."""

    UNTOLD = "the record does not show where the message went"
    NAMELESS = "the record has neither put_seq nor message_id"
    AMBIGUOUS = "several messages on the queue manager have the same message_id"
    NO_OUTCOME = "the message has no outcome: run clwl route, or see rejected_messages"
    NO_MESSAGE = "the message is not in the messages table"
    FORWARDED = "the record is of a later hop, and counts only at the end of the path"
    PUBLICATION = "the message is a publication, which has no single destination"
    WAITED = "the message is predicted to wait for a channel, and can be reallocated"
    NO_HOPS = "the message passes a gateway: run clwl route --hops"
    OPEN_END = "the message's path leaves the queue managers that were ingested"


@dataclass(frozen=True, slots=True)
class RecordFilter:
    """Selects records by object, queue manager and put time (in microseconds). None means any."""

    object_name: str | None = None
    qmgr: str | None = None
    since: int | None = None
    until: int | None = None

    def __post_init__(self) -> None:
        if self.since is not None and self.until is not None and self.since > self.until:
            raise UsageError("--since is after --until: swap them")

    def selects(self, qmgr: str | None, name: str | None) -> bool:
        """Return whether a queue manager and an object name pass. A name of None always does."""
        return self.qmgr in (None, qmgr) and (name is None or self.object_name in (None, name))

    def condition(self) -> Column:
        """Return a Spark filter on qmgr, object name and put time. A null name or time passes."""
        passes = F.lit(True)
        if self.qmgr is not None:
            passes = passes & (F.col(c.QMGR) == self.qmgr)
        if self.object_name is not None:
            passes = passes & F.coalesce(F.col(c.OBJECT_NAME) == self.object_name, F.lit(True))
        put_time = F.col(c.PUT_TIME)
        if self.since is not None:
            passes = passes & F.coalesce(
                put_time >= F.lit(from_epoch_micros(self.since)), F.lit(True)
            )
        if self.until is not None:
            passes = passes & F.coalesce(
                put_time <= F.lit(from_epoch_micros(self.until)), F.lit(True)
            )
        return passes


ALL_RECORDS: Final = RecordFilter()


def seen_route(row: Row) -> Row:
    """Return what MQ recorded in a row of the tally, under the names of `ROUTE_FIELDS`."""
    return {name: row[column] for name, column in SEEN.items()}


def match_records(lake: TableSource, outcomes: DataFrame, selection: RecordFilter) -> DataFrame:
    """Join the routes that MQ recorded to the predicted ones, and mark whether they agree.

    Grain: one row per record. Records are made distinct if there are publications or duplicates,
    or if they are matched by message_id. The put's columns come from the message, or else from the
    record. `ROUTE_FIELDS` are predicted (for one copy of a publication), and `seen_*` are recorded.
    `agrees` is null where `why_not` is set, and message_id is null after a match by put_seq.
    """
    records = _read_records(lake, selection)
    # _ROUTED_SEQ is null after a join that finds no outcome. The prefix `own_` keeps the message's
    # name and time apart from the record's.
    outcomes = outcomes.select(
        c.QMGR,
        F.col(c.PUT_SEQ).alias(_ROUTED_SEQ),
        c.MESSAGE_ID,
        *(F.col(name).alias(f"own_{name}") for name in (c.OBJECT_NAME, c.PUT_TIME)),
        *_OUTCOME,
    )
    has_seq = F.col(c.PUT_SEQ).isNotNull()
    # The join by message_id is for the records that have no put_seq. A join that no record needs is
    # left out, to save its cost.
    identified = _comparable_records(records).where(has_seq | F.col(c.MESSAGE_ID).isNotNull())
    parts: list[DataFrame] = []
    for (is_by_seq,) in identified.select(has_seq).distinct().collect():
        if is_by_seq:
            parts += _match_by_put_seq(lake, records, outcomes)
        else:
            usable = identified.where(~has_seq).drop(c.PUT_SEQ)
            routed = outcomes.withColumn(c.PUT_SEQ, F.col(_ROUTED_SEQ))
            parts += _match_distinct(usable, routed, c.MESSAGE_ID)
    parts.append(_unmatchable_records(records))
    pairs = reduce(DataFrame.unionByName, parts)
    return pairs.where(selection.condition())


def tally_matches(pairs: DataFrame) -> DataFrame:
    """Count messages by queue manager, object, predicted route, observed route and agreement.

    `pairs` has each record next to its predicted outcome. SWITCHES counts the choices whose route
    differs from the previous one, and MAY_BE_BOUND those whose bind option was not recorded.

    Grain: one row per `TALLY_KEY`, with the number of records and their first put_seq and put_time.
    """
    return pairs.groupBy(*TALLY_KEY).agg(
        F.count(F.lit(1)).alias(RECORD_COUNT),
        F.min(c.PUT_SEQ).alias(FIRST_SEQ),
        F.unix_micros(F.min(c.PUT_TIME)).alias(FIRST_TIME),
        *(F.count(F.when(F.col(name), 1)).alias(name) for name in (SWITCHES, MAY_BE_BOUND)),
    )


def count_without_message(lake: TableSource, pairs: DataFrame) -> dict[str, int]:
    """Count the recorded puts that are not in the `messages` table, by `SkipReason`.

    A record counts as forwarded if a later hop has its message ID.
    """
    without = pairs.where(F.col(WHY_NOT) == SkipReason.NO_OUTCOME.value)
    messages = lake.read_or_empty(MESSAGES.name)
    # Of the records without an outcome, keep those that match no message by either key.
    for name in (c.PUT_SEQ, c.MESSAGE_ID):
        keys = messages.select(c.QMGR, name).dropna().distinct()
        without = without.join(keys, [c.QMGR, name], "left_anti")
    later = lake.read_or_empty(HOPS.name).where(F.col(HOP) > 1).select(c.MESSAGE_ID).distinct()
    marked = without.join(later.withColumn("is_later", F.lit(True)), c.MESSAGE_ID, "left")
    return {
        (SkipReason.FORWARDED if is_later else SkipReason.NO_MESSAGE).value: count
        for is_later, count in marked.groupBy("is_later").count().collect()
    }


def _read_records(lake: TableSource, selection: RecordFilter) -> DataFrame:
    """Read the selected `observed_routes`, with blank names as null."""
    rows = lake.read_or_empty(OBSERVED_ROUTES.name).where(selection.condition())
    return rows.select(
        c.QMGR,
        c.PUT_SEQ,
        c.MESSAGE_ID,
        *(F.col(name).alias(alias) for name, alias in _RECORDED_PUT.items()),
        F.col(c.REASON).alias(SEEN[c.REASON]),
        *(nullif(F.col(name), F.lit("")).alias(SEEN[name]) for name in _DESTINATION_FIELDS),
        # A put that a receiving channel made is a later hop of another message, unless it was
        # loaded as a message itself and so has a put_seq.
        (F.isnotnull(c.INBOUND_CHANNEL) & F.isnull(c.PUT_SEQ)).alias(_IS_LATER_HOP),
    )


def _has_result() -> Column:
    """True where an observed route shows where its message went, or why the put failed."""
    failed = F.coalesce(F.col(SEEN[c.REASON]) != 0, F.lit(False))
    has_fields = [F.col(SEEN[name]).isNotNull() for name in _DESTINATION_FIELDS]
    return reduce(Column.__or__, has_fields, failed)


def _comparable_records(records: DataFrame) -> DataFrame:
    """Keep the observed routes that have a queue manager, and a destination or a reason code.

    Records of later hops are left out, because an outcome describes only the first hop.
    """
    return records.where(_has_result() & F.col(c.QMGR).isNotNull() & ~F.col(_IS_LATER_HOP))


def _match_by_put_seq(
    lake: TableSource, records: DataFrame, outcomes: DataFrame
) -> Sequence[DataFrame]:
    """Join observed routes to predictions by put_seq. Of several copies, the best match counts."""
    usable = _comparable_records(records).where(F.col(c.PUT_SEQ).isNotNull())
    # The put_seq identifies the message, so the message ID is left out of the comparison.
    usable = usable.withColumn(c.MESSAGE_ID, F.lit(None).cast("binary"))
    by_seq = outcomes.drop(c.MESSAGE_ID).withColumnRenamed(_ROUTED_SEQ, c.PUT_SEQ)
    routed = by_seq.withColumn(_ROUTED_SEQ, F.col(c.PUT_SEQ))
    # A put_seq can have several outcomes, as for the copies of a publication. Otherwise a plain
    # join is enough, and is cheaper.
    is_topic = (F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value) | F.col(c.TOPICSTR).isNotNull()
    has_publications = not lake.read_or_empty(ROUTE_PLANS.name).where(is_topic).isEmpty()
    if has_publications or not _repeated_keys(routed, c.PUT_SEQ).isEmpty():
        return _match_distinct(usable, routed, c.PUT_SEQ)
    return [_join_outcomes(usable, routed, c.PUT_SEQ).select(*_COLUMNS)]


def _match_distinct(records: DataFrame, outcomes: DataFrame, key: str) -> Sequence[DataFrame]:
    """Join each distinct observed route to one prediction by `key`, the best if there are several.

    Picking the best is costly, so repeated keys are matched in a separate DataFrame.
    """
    several = _repeated_keys(outcomes, key)
    lone = records.join(several, [c.QMGR, key], "left_anti")
    others = records.join(several, [c.QMGR, key], "left_semi")
    return [
        _join_outcomes(lone.distinct(), outcomes, key).select(*_COLUMNS),
        _best_copy(_join_outcomes(others, outcomes, key), key),
    ]


_COLUMNS: Final = (
    c.QMGR,
    c.PUT_SEQ,
    c.MESSAGE_ID,
    c.OBJECT_NAME,
    c.PUT_TIME,
    *_OUTCOME,
    *SEEN.values(),
    AGREES,
    WHY_NOT,
)
_RECORD_COLUMNS: Final = (c.QMGR, c.MESSAGE_ID, *_RECORDED_PUT.values(), *SEEN.values())


def _join_outcomes(records: DataFrame, outcomes: DataFrame, key: str) -> DataFrame:
    """Left-join MQ's recorded routes to the predicted ones by `key`, and add whether they agree.

    The object name and put time come from the prediction, if there is one.
    """
    pairs = records.join(outcomes, [c.QMGR, key], "left")
    is_routed = F.col(_ROUTED_SEQ).isNotNull()
    put_columns = {
        name: F.coalesce(F.col(f"own_{name}"), F.col(recorded))
        for name, recorded in _RECORDED_PUT.items()
    }
    why = F.when(~is_routed, F.lit(SkipReason.NO_OUTCOME.value))
    return pairs.withColumns({**put_columns, AGREES: F.when(is_routed, _agrees()), WHY_NOT: why})


def _agrees() -> Column:
    """True where each field of a route that MQ recorded equals the predicted one."""
    reason = F.coalesce(F.col(SEEN[c.REASON]), F.lit(0))
    field_matches = [
        F.col(SEEN[name]).isNull() | F.coalesce(F.col(SEEN[name]) == F.col(name), F.lit(False))
        for name in _DESTINATION_FIELDS
    ]
    is_same_route = reduce(Column.__and__, field_matches, F.lit(True))
    # IBM documents both reason codes for a queue whose instances are all disabled (P47).
    is_disabled = (F.col(c.REASON) == Reason.CLUSTER_PUT_INHIBITED.value) & (
        reason == Reason.PUT_INHIBITED.value
    )
    return is_disabled | (F.col(c.REASON) == reason) & ((reason != 0) | is_same_route)


def _best_copy(pairs: DataFrame, key: str) -> DataFrame:
    """Keep the best prediction for each route that MQ recorded, where a message has several copies.

    An exact match is preferred, and then the same destination. A record that matches several
    different messages is marked as ambiguous.

    `pairs` has each record next to every outcome with the same `key`, which is put_seq or
    message_id.

    Grain: one row per distinct record.
    """
    agree = F.coalesce(AGREES, F.lit(False)).alias(AGREES)
    is_there = F.coalesce(F.col(SEEN[c.DEST_QMGR]) == F.col(c.DEST_QMGR), F.lit(False))
    # Structs are compared field by field, so the greatest one is the best match.
    copy = F.struct(agree, is_there.alias("is_there"), *_OUTCOME, WHY_NOT, *_RECORDED_PUT)
    group_columns = dict.fromkeys((*_RECORD_COLUMNS, key))
    best = pairs.groupBy(*group_columns).agg(
        F.min(_ROUTED_SEQ).alias(_ROUTED_SEQ),
        F.max(_ROUTED_SEQ).alias(_LAST_SEQ),
        F.max(copy).alias("copy"),
    )

    # The copies of one message share a put_seq, so different values mean different messages.
    several = F.coalesce(F.col(_ROUTED_SEQ) != F.col(_LAST_SEQ), F.lit(False))
    why = F.when(several, F.lit(SkipReason.AMBIGUOUS.value)).otherwise(F.col(f"copy.{WHY_NOT}"))
    marked = best.withColumn(WHY_NOT, why)

    # Such a record has no put_seq, so it gets that of its message.
    if key == c.MESSAGE_ID:
        marked = marked.withColumn(c.PUT_SEQ, F.when(~several, F.col(_ROUTED_SEQ)))
    agrees = F.when(F.col(WHY_NOT).isNull(), F.col(f"copy.{AGREES}"))
    columns = {name: F.col(f"copy.{name}") for name in (*_OUTCOME, *_RECORDED_PUT)}
    return marked.withColumns(columns | {AGREES: agrees}).select(*_COLUMNS)


def _repeated_keys(outcomes: DataFrame, key: str) -> DataFrame:
    return outcomes.groupBy(c.QMGR, key).count().where(F.col("count") > 1).drop("count")


def _unmatchable_records(records: DataFrame) -> DataFrame:
    """Return the observed routes that lack a result or a message key, each with the reason.

    Records of later hops are included. The result has the columns of a matched record, with null
    predictions.
    """
    is_named = F.col(c.QMGR).isNotNull() & (
        F.col(c.PUT_SEQ).isNotNull() | F.col(c.MESSAGE_ID).isNotNull()
    )
    why = F.when(~_has_result(), SkipReason.UNTOLD.value).when(~is_named, SkipReason.NAMELESS.value)
    why = why.when(F.col(_IS_LATER_HOP), SkipReason.FORWARDED.value)
    null_outcome = {
        column.name: F.lit(None).cast(column.type)
        for column in OUTCOMES.columns
        if column.name in _OUTCOME
    }
    null_outcome[STORED_REASON] = null_outcome[c.REASON]
    put_columns = {name: F.col(recorded) for name, recorded in _RECORDED_PUT.items()}
    unmatchable = records.withColumn(WHY_NOT, why).where(F.col(WHY_NOT).isNotNull())
    return unmatchable.withColumns(
        {**null_outcome, **put_columns, AGREES: F.lit(None).cast("boolean")}
    ).select(*_COLUMNS)


_FROM = "from_time"
_TO = "to_time"
_MESSAGES = "messages"
_COUNTED = "counted"
_PREDICTED = "predicted"
_SIGN = "sign"
_CHANNEL = "CHANNEL"
_INTERVAL = (c.QMGR, c.CHANNEL, _FROM, _TO)


def compare_channel_counts(
    lake: TableSource, selection: RecordFilter, puts: DataFrame | None = None
) -> list[Row]:
    """Return MQ's message counts per channel next to the predicted ones, largest gap first.

    The result is empty if an object is selected, because channels are not counted by object.
    `puts` are counted instead of the outcomes, if given.

    Grain: one row per queue manager, channel and interval.
    """
    if not lake.exists(OBSERVED_COUNTS.name) or selection.object_name is not None:
        return []
    counts = _observed_channel_counts(lake, selection)
    both = _with_predicted(counts, lake.read(OUTCOMES.name) if puts is None else puts)
    documents = [
        {
            c.QMGR: row[c.QMGR],
            c.CHANNEL: row[c.CHANNEL],
            "from": format_timestamp(row[_FROM].astimezone()),
            "to": format_timestamp(row[_TO].astimezone()),
            "counted": int(row[_COUNTED] or 0),
            "predicted": max(int(row[_PREDICTED]), 0),
        }
        for row in both.collect()
    ]
    return sorted(documents, key=_largest_difference_first)


def _observed_channel_counts(lake: TableSource, selection: RecordFilter) -> DataFrame:
    rows = lake.read(OBSERVED_COUNTS.name).where(F.col(c.OBJECT_TYPE) == _CHANNEL)
    if selection.qmgr is not None:
        rows = rows.where(F.col(c.QMGR) == selection.qmgr)
    if selection.since is not None:
        rows = rows.where(F.col(_FROM) >= F.lit(from_epoch_micros(selection.since)))
    if selection.until is not None:
        rows = rows.where(F.col(_TO) <= F.lit(from_epoch_micros(selection.until)))
    # A duplicate count is used once, as in `clwl validate --observed`.
    keyed = rows.fillna({c.REMOTE_QMGR: ""}).groupBy(*OBSERVED_COUNTS.keys)
    once = keyed.agg(F.max(_MESSAGES).alias(_MESSAGES))
    by_interval = once.groupBy(c.QMGR, F.col(c.OBJECT_NAME).alias(c.CHANNEL), _FROM, _TO)
    return by_interval.agg(F.sum(_MESSAGES).alias(_COUNTED))


def _with_predicted(counts: DataFrame, outcomes: DataFrame) -> DataFrame:
    """Add to each of MQ's channel message counts the number predicted for the same interval.

    It subtracts running totals, because a join would pair each message with every count of its
    channel.

    Grain: one row per count.
    """
    keys = [c.QMGR, c.CHANNEL]
    sent = outcomes.select(*keys, c.PUT_TIME).join(counts.select(*keys).distinct(), keys)
    # Sort a marker for each end of an interval in among the puts. The number of puts before its
    # end, minus the number before its start, is the number within it.
    rows = sent.withColumn(_SIGN, F.lit(0))
    for end, sign in ((_FROM, -1), (_TO, 1)):
        ends = counts.withColumns({c.PUT_TIME: F.col(end), _SIGN: F.lit(sign)})
        rows = rows.unionByName(ends, allowMissingColumns=True)
    is_put = (F.col(_SIGN) == 0).cast("int")
    order = Window.partitionBy(*keys).orderBy(c.PUT_TIME, is_put)
    before = F.sum(is_put).over(order.rowsBetween(Window.unboundedPreceding, Window.currentRow))
    signed = rows.withColumn(_PREDICTED, before * F.col(_SIGN)).where(F.col(_SIGN) != 0)
    return signed.groupBy(*_INTERVAL, _COUNTED).agg(F.sum(_PREDICTED).alias(_PREDICTED))


def _largest_difference_first(count: Row) -> tuple[int, str, str, str]:
    difference = abs(count["counted"] - count["predicted"])
    return -difference, count[c.QMGR], count[c.CHANNEL], count["from"]
