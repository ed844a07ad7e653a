"""Match MQ's records and counts with predicted outcomes."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import reduce
from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.analyses.conform.model import Document
from clwl_spark.errors import UsageError
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import MESSAGES, OBSERVED_COUNTS, OBSERVED_ROUTES, OUTCOMES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import moment_at, moment_text

# MERGED match:
# Records of where messages went, each beside what was foretold of its message.
#
# A record is compared in what it tells: where the message went, by which channel, on which
# transmission queue it was put, or the reason that its put ended with.
#
# Source: CONTRACT, `observed_routes`, `clwl conform`.


AGREES: Final = "agrees"
UP_TO: Final = "up_to"
_NAMED: Final = 40
WHY_NOT: Final = "why_not"
MESSAGES_OF: Final = "records"
FIRST_SEQ: Final = "first_seq"
FIRST_TIME: Final = "first_time"
TOLD: Final = (c.REASON, c.DEST_QMGR, c.CHANNEL, c.XMITQ)
"""What a record may tell of a message's way."""
_SEEN: Final = {name: f"seen_{name}" for name in TOLD}
_OF_PUT: Final = {name: f"told_{name}" for name in (c.OBJECT_NAME, c.PUT_TIME)}
_ROUTED_SEQ: Final = "routed_seq"
_LAST_SEQ: Final = "last_seq"
GROUP: Final = (
    c.QMGR,
    c.OBJECT_NAME,
    *TOLD,
    *_SEEN.values(),
    AGREES,
    WHY_NOT,
)


class SkipReason(StrEnum):
    """Why a record is counted as seen only."""

    UNTOLD = "the record does not show where the message went"
    NAMELESS = "the record has neither put_seq nor message_id"
    AMBIGUOUS = "several messages on the queue manager have the same message_id"
    NO_OUTCOME = "the message has no outcome: run clwl route, or see rejected_messages"
    NO_MESSAGE = "the message is not in the messages table"


@dataclass(frozen=True, slots=True)
class RecordFilter:
    """Which records are looked at.

    Attributes:
        object_name: only of puts to this object; None = of any.
        qmgr: only of puts on this queue manager; None = on any.
        since: only of puts from then on, in microseconds; None = from the first.
        until: only of puts up to then, in microseconds; None = up to the last.

    Raises:
        UsageError: `since` is after `until`.
    """

    object_name: str | None = None
    qmgr: str | None = None
    since: int | None = None
    until: int | None = None

    def __post_init__(self) -> None:
        """Refuse a time that is turned round."""
        if self.since is not None and self.until is not None and self.since > self.until:
            raise UsageError("--since is after --until: swap them")

    def condition(self) -> Column:
        """What a row fulfils; a name or a time that it does not tell is no obstacle."""
        is_wanted = F.lit(True)
        if self.qmgr is not None:
            is_wanted = is_wanted & (F.col(c.QMGR) == self.qmgr)
        if self.object_name is not None:
            is_wanted = is_wanted & F.coalesce(
                F.col(c.OBJECT_NAME) == self.object_name, F.lit(True)
            )
        put = F.col(c.PUT_TIME)
        if self.since is not None:
            is_wanted = is_wanted & F.coalesce(put >= F.lit(moment_at(self.since)), F.lit(True))
        if self.until is not None:
            is_wanted = is_wanted & F.coalesce(put <= F.lit(moment_at(self.until)), F.lit(True))
        return is_wanted


ALL: Final = RecordFilter()


def matched(
    lake: TableSource, wanted: RecordFilter = ALL, bounds: Mapping[str, int] | None = None
) -> DataFrame:
    """Records beside the outcomes of their messages.

    Args:
        lake: with `observed_routes`, and routed.
        wanted: which records.
        bounds: only of these queue managers, up to these put_seqs; None = all.

    Grain: one row per record (distinct ones where there are publications or duplicates, and of
    those known by their message_id): qmgr, put_seq, object_name and put_time of the message, or the
    record where there is none; reason, dest_qmgr, channel of its outcome, of a publication of one
    copy; `seen_*` what the record tells; `agrees`, null where `why_not` says why the two are not
    compared; message_id, null where the record is matched by put_seq.
    """
    records = within(_records(lake, wanted), bounds)
    outcomes = within(lake.read(OUTCOMES.name), bounds).select(
        c.QMGR,
        F.col(c.PUT_SEQ).alias(_ROUTED_SEQ),
        c.MESSAGE_ID,
        *(F.col(x).alias(f"own_{x}") for x in (c.OBJECT_NAME, c.PUT_TIME)),
        *TOLD,
    )
    parts = [
        part
        for how in _ways(records)
        for part in (_by_seq(lake, records, outcomes) if how else _by_id(records, outcomes))
    ]
    parts.append(_apart(records))
    pairs = reduce(DataFrame.unionByName, parts)
    return pairs.where(wanted.condition())


def tallied(pairs: DataFrame) -> DataFrame:
    """Records counted by all that is told of them together.

    Args:
        pairs: as `matched` has them.

    Grain: one row per GROUP: how many records, and the first put_seq and put_time of them.
    """
    return pairs.groupBy(*GROUP).agg(
        F.count(F.lit(1)).alias(MESSAGES_OF),
        F.min(c.PUT_SEQ).alias(FIRST_SEQ),
        F.min(c.PUT_TIME).alias(FIRST_TIME),
    )


def lost(lake: TableSource, pairs: DataFrame) -> int:
    """How many of the records without outcome have no row of `messages` either."""
    without = pairs.where(F.col(WHY_NOT) == SkipReason.NO_OUTCOME.value)
    messages = lake.read_or_empty(MESSAGES.name)
    for name in (x for x in (c.PUT_SEQ, c.MESSAGE_ID) if x in messages.columns):
        known = messages.select(c.QMGR, name).dropna().distinct()
        without = without.join(known, [c.QMGR, name], "left_anti")
    return without.count()


def within(rows: DataFrame, bounds: Mapping[str, int] | None) -> DataFrame:
    """Rows of some queue managers up to a put_seq each; those without one stay; None = all rows.

    A few are named in the condition, so that files are passed over.
    """
    if bounds is None:
        return rows
    qmgr, seq = F.col(c.QMGR), F.col(c.PUT_SEQ)
    if len(bounds) <= _NAMED:
        each = [(qmgr == name) & (seq.isNull() | (seq <= up_to)) for name, up_to in bounds.items()]
        return rows.where(reduce(Column.__or__, each))
    limits = frame_from_rows(
        rows.sparkSession, list(bounds.items()), f"{c.QMGR} string, {UP_TO} long"
    )
    near = rows.join(F.broadcast(limits), c.QMGR).where(seq.isNull() | (seq <= F.col(UP_TO)))
    return near.drop(UP_TO)


def _records(lake: TableSource, wanted: RecordFilter) -> DataFrame:
    """The records; a blank name tells nothing."""
    rows = lake.read(OBSERVED_ROUTES.name).where(wanted.condition())
    blank = {x: F.nullif(F.col(x), F.lit("")) for x in (c.DEST_QMGR, c.CHANNEL, c.XMITQ)}
    seen_columns = {_SEEN[x]: blank.get(x, F.col(x)) for x in TOLD}
    return rows.select(
        c.QMGR,
        c.PUT_SEQ,
        c.MESSAGE_ID,
        *(F.col(name).alias(told_name) for name, told_name in _OF_PUT.items()),
        *(cell.alias(name) for name, cell in seen_columns.items()),
    )


def _records_an_end() -> Column:
    """Whether a record says where its message went, or why nowhere."""
    failed = F.coalesce(F.col(_SEEN[c.REASON]) != 0, F.lit(False))
    ends = [F.col(_SEEN[x]).isNotNull() for x in TOLD[1:]]
    return reduce(Column.__or__, ends, failed)


def _ways(records: DataFrame) -> Sequence[bool]:
    """By what records are matched: True = put_seq, False = message_id."""
    has_seq = F.col(c.PUT_SEQ).isNotNull()
    named = records.where(_records_an_end() & F.col(c.QMGR).isNotNull()).where(
        has_seq | F.col(c.MESSAGE_ID).isNotNull()
    )
    return [bool(x[0]) for x in named.select(has_seq).distinct().collect()]


def _usable(records: DataFrame) -> DataFrame:
    return records.where(_records_an_end() & F.col(c.QMGR).isNotNull())


def _by_seq(lake: TableSource, records: DataFrame, outcomes: DataFrame) -> Sequence[DataFrame]:
    """Those that tell put_seq: a queue's as they are; with any outcome, where one has several."""
    known = _usable(records).where(F.col(c.PUT_SEQ).isNotNull())
    known = known.withColumn(c.MESSAGE_ID, F.lit(None).cast("binary"))
    by_seq = outcomes.drop(c.MESSAGE_ID).withColumnRenamed(_ROUTED_SEQ, c.PUT_SEQ)
    routed = by_seq.withColumn(_ROUTED_SEQ, F.col(c.PUT_SEQ))
    if _has_publications(lake) or not _repeated(routed, c.PUT_SEQ).isEmpty():
        return _each_once(known, routed, c.PUT_SEQ)
    return [_judged(known, routed, c.PUT_SEQ).select(*_COLUMNS)]


def _by_id(records: DataFrame, outcomes: DataFrame) -> Sequence[DataFrame]:
    """Those that tell message_id alone."""
    no_seq = F.col(c.PUT_SEQ).isNull() & F.col(c.MESSAGE_ID).isNotNull()
    known = _usable(records).where(no_seq).drop(c.PUT_SEQ)
    return _each_once(known, outcomes.withColumn(c.PUT_SEQ, F.col(_ROUTED_SEQ)), c.MESSAGE_ID)


def _each_once(known: DataFrame, outcomes: DataFrame, key: str) -> Sequence[DataFrame]:
    """Distinct records; the best copy is dear, and looked for only where there are several."""
    several = _repeated(outcomes, key)
    lone, others = (known.join(several, [c.QMGR, key], x) for x in ("left_anti", "left_semi"))
    return [
        _judged(lone.distinct(), outcomes, key).select(*_COLUMNS),
        _best_copy(_judged(others, outcomes, key), key),
    ]


_COLUMNS: Final = (
    c.QMGR,
    c.PUT_SEQ,
    c.MESSAGE_ID,
    c.OBJECT_NAME,
    c.PUT_TIME,
    *TOLD,
    *_SEEN.values(),
    AGREES,
    WHY_NOT,
)
_OF_RECORD: Final = (c.QMGR, c.MESSAGE_ID, *_OF_PUT.values(), *_SEEN.values())


def _judged(known: DataFrame, outcomes: DataFrame, key: str) -> DataFrame:
    """Records beside outcomes, and whether the two agree; the message's own name and time win."""
    pairs = known.join(outcomes, [c.QMGR, key], "left")
    is_routed = F.col(_ROUTED_SEQ).isNotNull()
    own = {x: F.coalesce(F.col(f"own_{x}"), F.col(recorded)) for x, recorded in _OF_PUT.items()}
    why = F.when(~is_routed, F.lit(SkipReason.NO_OUTCOME.value))
    return pairs.withColumns({**own, AGREES: F.when(is_routed, _agrees()), WHY_NOT: why})


def _agrees() -> Column:
    """Whether what a record tells is what the outcome says."""
    reason = F.coalesce(F.col(_SEEN[c.REASON]), F.lit(0))
    ends = [
        F.col(_SEEN[x]).isNull() | F.coalesce(F.col(_SEEN[x]) == F.col(x), F.lit(False))
        for x in TOLD[1:]
    ]
    goes = reduce(Column.__and__, ends, F.lit(True))
    return (F.col(c.REASON) == reason) & ((reason != 0) | goes)


def _best_copy(pairs: DataFrame, key: str) -> DataFrame:
    """Of several copies the one that agrees, else one to where it went; of several messages none.

    Grain: one row per distinct record.
    """
    agree = F.coalesce(AGREES, F.lit(False)).alias(AGREES)
    is_there = F.coalesce(F.col(_SEEN[c.DEST_QMGR]) == F.col(c.DEST_QMGR), F.lit(False))
    copy = F.struct(agree, is_there.alias("is_there"), *TOLD, WHY_NOT, *_OF_PUT)
    by = dict.fromkeys((*_OF_RECORD, key))
    best = pairs.groupBy(*by).agg(
        F.min(_ROUTED_SEQ).alias(_ROUTED_SEQ),
        F.max(_ROUTED_SEQ).alias(_LAST_SEQ),
        F.max(copy).alias("copy"),
    )
    several = F.coalesce(F.col(_ROUTED_SEQ) != F.col(_LAST_SEQ), F.lit(False))
    why = F.when(several, F.lit(SkipReason.AMBIGUOUS.value)).otherwise(F.col(f"copy.{WHY_NOT}"))
    judged = best.withColumn(WHY_NOT, why)
    if key == c.MESSAGE_ID:
        judged = judged.withColumn(c.PUT_SEQ, F.when(~several, F.col(_ROUTED_SEQ)))
    agrees = F.when(F.col(WHY_NOT).isNull(), F.col(f"copy.{AGREES}"))
    columns = {x: F.col(f"copy.{x}") for x in (*TOLD, *_OF_PUT)} | {AGREES: agrees}
    return judged.withColumns(columns).select(*_COLUMNS)


def _has_publications(lake: TableSource) -> bool:
    plans = lake.read_or_empty(ROUTE_PLANS.name)
    is_topic = F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value
    return not plans.where(is_topic | F.col(c.TOPICSTR).isNotNull()).isEmpty()


def _repeated(outcomes: DataFrame, key: str) -> DataFrame:
    """The keys of several outcomes: of a publication, or where duplicates are kept."""
    return outcomes.groupBy(c.QMGR, key).count().where(F.col("count") > 1).drop("count")


def _apart(records: DataFrame) -> DataFrame:
    """Those that cannot be matched, with the reason."""
    is_named = F.col(c.QMGR).isNotNull() & (
        F.col(c.PUT_SEQ).isNotNull() | F.col(c.MESSAGE_ID).isNotNull()
    )
    why = F.when(~_records_an_end(), SkipReason.UNTOLD.value).when(
        ~is_named, SkipReason.NAMELESS.value
    )
    nothing = {x: F.lit(None).cast("int" if x == c.REASON else "string") for x in TOLD}
    own = {x: F.col(recorded) for x, recorded in _OF_PUT.items()}
    apart = records.withColumn(WHY_NOT, why).where(F.col(WHY_NOT).isNotNull())
    return apart.withColumns({**nothing, **own, AGREES: F.lit(None).cast("boolean")}).select(
        *_COLUMNS
    )


# MERGED channel_counts:
# Counts that MQ gave of channels, beside the messages that outcomes send by them meanwhile.
#
# Source: CONTRACT, `observed_counts`.


_FROM, _TO, _MESSAGES = "from_time", "to_time", "messages"
_COUNTED, _PREDICTED, _SIGN = "counted", "predicted", "sign"
_CHANNEL = "CHANNEL"
_INTERVAL = (c.QMGR, c.CHANNEL, _FROM, _TO)


def counted(lake: TableSource, wanted: RecordFilter) -> list[Document]:
    """Counts of channels' messages, those that differ most first.

    Args:
        lake: routed.
        wanted: the queue manager and time that are looked at; counts of an object there are none.

    Grain: one row per queue manager, channel and interval: counted, and predicted.
    """
    if not lake.exists(OBSERVED_COUNTS.name) or wanted.object_name is not None:
        return []
    rows = lake.read(OBSERVED_COUNTS.name).where(F.col(c.OBJECT_TYPE) == _CHANNEL)
    if wanted.qmgr is not None:
        rows = rows.where(F.col(c.QMGR) == wanted.qmgr)
    if wanted.since is not None:
        rows = rows.where(F.col(_FROM) >= F.lit(moment_at(wanted.since)))
    if wanted.until is not None:
        rows = rows.where(F.col(_TO) <= F.lit(moment_at(wanted.until)))
    # A count that is there twice is one, as for `clwl validate --observed`.
    keyed = rows.fillna({c.REMOTE_QMGR: ""}).groupBy(*OBSERVED_COUNTS.keys)
    once = keyed.agg(F.max(_MESSAGES).alias(_MESSAGES))
    counts = once.groupBy(c.QMGR, F.col(c.OBJECT_NAME).alias(c.CHANNEL), _FROM, _TO).agg(
        F.sum(_MESSAGES).alias(_COUNTED)
    )
    both = _with_predicted(counts, lake.read(OUTCOMES.name))
    documents = [
        {
            c.QMGR: row[c.QMGR],
            c.CHANNEL: row[c.CHANNEL],
            "from": moment_text(row[_FROM].astimezone()),
            "to": moment_text(row[_TO].astimezone()),
            "counted": int(row[_COUNTED] or 0),
            "predicted": max(int(row[_PREDICTED]), 0),
        }
        for row in both.collect()
    ]
    return sorted(documents, key=_order)


def _with_predicted(counts: DataFrame, outcomes: DataFrame) -> DataFrame:
    """Counts with the messages that were sent before their end, less those before their beginning.

    A join would hold each message against every count of its channel.

    Grain: one row per count.
    """
    keys = [c.QMGR, c.CHANNEL]
    sent = outcomes.select(*keys, c.PUT_TIME).join(counts.select(*keys).distinct(), keys)
    rows = sent.withColumn(_SIGN, F.lit(0))
    for end, sign in ((_FROM, -1), (_TO, 1)):
        ends = counts.withColumns({c.PUT_TIME: F.col(end), _SIGN: F.lit(sign)})
        rows = rows.unionByName(ends, allowMissingColumns=True)
    is_put = (F.col(_SIGN) == 0).cast("int")
    order = Window.partitionBy(*keys).orderBy(c.PUT_TIME, is_put)
    before = F.sum(is_put).over(order.rowsBetween(Window.unboundedPreceding, Window.currentRow))
    signed = rows.withColumn(_PREDICTED, before * F.col(_SIGN)).where(F.col(_SIGN) != 0)
    return signed.groupBy(*_INTERVAL, _COUNTED).agg(F.sum(_PREDICTED).alias(_PREDICTED))


def _order(count: Document) -> tuple[int, str, str, str]:
    difference = abs(count["counted"] - count["predicted"])
    return -difference, count[c.QMGR], count[c.CHANNEL], count["from"]
