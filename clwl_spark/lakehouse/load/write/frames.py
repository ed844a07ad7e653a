"""Prepare puts that are in a DataFrame for `messages`, without collecting them.

One aggregation surveys the rows. Repeats, restarted numbers and missing numbers cost further
queries only if the survey shows that there may be some.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.feed_senders import HALF_HOUR, WATCHED
from clwl_spark.lakehouse.load.compare.lost_columns import HalfHours
from clwl_spark.lakehouse.load.compare.overlap import (
    IS_REPEAT,
    has_message_id,
    mark_repeats,
    source_order,
)
from clwl_spark.lakehouse.load.loaded.contents import RecordTimes
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.load.loaded.numbering import (
    LastPuts,
    prefix_restarted_frame,
    read_last_puts,
)
from clwl_spark.lakehouse.load.model import CountedFrame
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import MESSAGES, REPEATED_PUTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import COPIES, LOAD_ID
from clwl_spark.tables.timestamps import DAY, from_epoch_micros

_HIGHEST: Final = "highest"
_NEWEST: Final = "newest"


class SenderSurvey(NamedTuple):
    """A summary of one queue manager's puts. Times are in microseconds.

    Attributes:
        numbered: the number of puts that have a put_seq.
        lowest: the lowest put_seq.
        may_restart: two puts that are at least an hour apart may share a put_seq.
        first_with_id: the time of the first put that has a message ID.
        half_hours: each half hour since 1970 that has puts, followed by its numbers in `HalfHours`.
        sums: those that `survey_senders` was asked for.
    """

    qmgr: str | None
    rows: int
    numbered: int
    lowest: int | None
    may_restart: bool | None
    first: int | None
    last: int | None
    first_with_id: int | None
    last_with_id: int | None
    half_hours: Sequence[Sequence[int]]
    sums: Sequence[int]


@dataclass(frozen=True, slots=True)
class PutSurvey:
    """A summary of a DataFrame's puts. `sums` are those that `survey_senders` was asked for."""

    senders: Sequence[SenderSurvey] = ()
    sums: Sequence[int] = ()

    @property
    def rows(self) -> int:
        return sum(sender.rows for sender in self.senders)

    @property
    def numbered(self) -> int:
        """The number of puts that have a put_seq."""
        return sum(sender.numbered for sender in self.senders)

    @property
    def half_hours(self) -> dict[str, HalfHours]:
        """The numbers of each sender's puts and values."""
        return {
            sender.qmgr: {time: numbers for time, *numbers in sender.half_hours}
            for sender in self.senders
            if sender.qmgr
        }

    @property
    def needs_numbers(self) -> bool:
        return self.numbered < self.rows

    @property
    def times(self) -> RecordTimes | None:
        """The times of the first and the last put; None if no put has a time."""
        return RecordTimes.spanning(
            RecordTimes(from_epoch_micros(sender.first), from_epoch_micros(sender.last))
            for sender in self.senders
            if sender.first is not None and sender.last is not None
        )

    @property
    def period_with_ids(self) -> tuple[int, int] | None:
        """The times of the first and the last put with a message ID; None if no put has one."""
        times = [
            time
            for sender in self.senders
            for time in (sender.first_with_id, sender.last_with_id)
            if time is not None
        ]
        return (min(times), max(times)) if times else None


@dataclass(frozen=True, slots=True)
class NewPuts:
    """The rows that a DataFrame adds to the lake.

    Attributes:
        tables: the rows of `repeated_puts`, if there are any, and of `messages`.
        survey: of the new messages, before their numbers were changed.
        renumbered: queue managers whose given numbers restart, and were prefixed.
        reused: messages with a given put_seq that is not above the lake's last one.
        guessed: numbered messages with the same time as the one before.
        late: numbered messages that are earlier than one that the lake has.
        late_times: the time of each day's first one.
    """

    tables: Mapping[str, CountedFrame] = field(default_factory=dict)
    survey: PutSurvey = field(default_factory=PutSurvey)
    renumbered: Sequence[str] = ()
    reused: int = 0
    guessed: int = 0
    late: int = 0
    late_times: Sequence[int] = ()

    def count(self, table: str) -> int:
        return self.tables[table].num_rows if table in self.tables else 0


def survey_senders(puts: DataFrame, summed: Sequence[Column] = ()) -> PutSurvey:
    """Summarize a DataFrame's puts by queue manager: counts, times and put_seq.

    The same query also totals the `summed` integer columns.
    """
    time = F.unix_micros(c.PUT_TIME)
    time_if_id = F.when(has_message_id(), time)
    sum_names = [f"sum_{index}" for index in range(len(summed))]
    periods = puts.groupBy(c.QMGR, F.floor(time / HALF_HOUR).alias("half_hour")).agg(
        F.count(F.lit(1)).alias("rows"),
        F.count(c.PUT_SEQ).alias("numbered"),
        F.min(c.PUT_SEQ).alias("lowest"),
        F.max(c.PUT_SEQ).alias(_HIGHEST),
        F.min(time).alias("first"),
        F.max(time).alias("last"),
        F.min(time_if_id).alias("first_with_id"),
        F.max(time_if_id).alias("last_with_id"),
        *(F.count(column).alias(column) for column in WATCHED),
        *(F.sum(column).alias(name) for name, column in zip(sum_names, summed, strict=True)),
    )
    # This is a cheap test for numbers that restart. `reached` is the highest put_seq up to two half
    # hours earlier, and a restart is possible if a half hour's lowest is not above it.
    in_time_order = Window.partitionBy(c.QMGR).orderBy("half_hour")
    long_before = in_time_order.rangeBetween(Window.unboundedPreceding, -2)
    periods = periods.withColumn("reached", F.max(_HIGHEST).over(long_before))
    # These columns must be in the order of the fields of `SenderSurvey`.
    by_sender = periods.groupBy(c.QMGR).agg(
        F.sum("rows"),
        F.sum("numbered"),
        F.min("lowest"),
        F.max(F.col("lowest") <= F.col("reached")),
        F.min("first"),
        F.max("last"),
        F.min("first_with_id"),
        F.max("last_with_id"),
        F.collect_list(F.struct("half_hour", "rows", *WATCHED)),
        *map(F.sum, sum_names),
    )
    first_sum = SenderSurvey._fields.index("sums")
    senders = [
        SenderSurvey._make([*row[:first_sum], [int(total or 0) for total in row[first_sum:]]])
        for row in by_sender.collect()
    ]
    sums = [sum(sender.sums[index] for sender in senders) for index in range(len(summed))]
    return PutSurvey(senders, sums)


def shared_numbers(puts: DataFrame) -> list[tuple[str, int, int]]:
    """Find the queue managers that use a put_seq more than once.

    Return (queue manager, its lowest such put_seq, number of surplus puts) for each.
    """
    shared = (
        puts.select(c.QMGR, c.PUT_SEQ)
        .dropna()
        .groupBy(c.QMGR, c.PUT_SEQ)
        .count()
        .where("count > 1")
    )
    rows = shared.groupBy(c.QMGR).agg(F.min(c.PUT_SEQ), F.sum(F.col("count") - 1)).collect()
    return list(map(tuple, rows))


def prepare_new_puts(
    lake: Lake,
    puts: DataFrame,
    survey: PutSurvey,
    load_id: str,
    *,
    keep_repeated: bool,
    earlier_loads: Sequence[str] = (),
) -> NewPuts:
    """Prepare a DataFrame's puts for writing: separate the repeats, and assign put_seq.

    A repeat is a put with a message ID that the lake or the input already has. It goes to
    `repeated_puts`.

    Args:
        puts: checkpointed rows with the columns of `messages`, and `line` if they have an order.
        survey: the result of `survey_senders` for them.
        load_id: '' if each row has its own already.
        keep_repeated: do not look for repeats.
        earlier_loads: the loads that supplied the earlier rows of the same table.
    """
    if load_id:
        puts = puts.withColumn(LOAD_ID, F.lit(load_id))
    tables = {}
    period_with_ids = survey.period_with_ids
    marked = None
    if period_with_ids and not keep_repeated:
        # A feed's delivery has lost its copies already.
        finds_copies = survey.needs_numbers and FeedPeriod.of_load(load_id) is None
        marked = mark_repeats(
            lake, puts, period_with_ids, load_id, earlier_loads, finds_copies=finds_copies
        )
    # There are no marks if the lake has no put that could be repeated.
    if marked is not None:
        repeats = marked.where(IS_REPEAT).select(*REPEATED_PUTS.names)
        repeat_count = repeats.count()
        if repeat_count:
            tables[REPEATED_PUTS.name] = CountedFrame(repeats, repeat_count)
            puts = marked.where(~F.col(IS_REPEAT)).drop(IS_REPEAT, COPIES)
            survey = survey_senders(puts)

    puts, new = _number_puts(lake, puts, survey)
    tables[MESSAGES.name] = CountedFrame(puts.select(*MESSAGES.names), survey.rows)
    return replace(new, tables=tables)


def _number_puts(lake: Lake, puts: DataFrame, survey: PutSurvey) -> tuple[DataFrame, NewPuts]:
    """Give the puts their final put_seq, and return them with the counts to report.

    Numbers that restart get a prefix (see `loaded.numbering`). Missing numbers are generated.
    """
    senders = survey.senders
    qmgrs = [sender.qmgr for sender in senders if sender.qmgr]
    lowest = {sender.qmgr: sender.lowest for sender in senders if sender.lowest is not None}
    # If every put has its number, the stored puts with lower ones do not matter.
    last_puts = read_last_puts(
        lake, qmgrs, None if survey.needs_numbers else min(lowest.values(), default=0)
    )
    # These senders may use a stored put_seq again.
    reusing = {
        qmgr: last
        for qmgr, last in last_puts.items()
        if qmgr in lowest and lowest[qmgr] <= last.put_seq
    }

    new = NewPuts(survey=survey)
    if reusing or any(sender.may_restart for sender in senders):
        # This changes nothing unless a closer look confirms the restart. `restarts.plain` has an
        # entry for each sender that does restart.
        puts, restarts = prefix_restarted_frame(lake, puts, last_puts)
        new = replace(new, renumbered=tuple(sorted(restarts.plain)), late_times=restarts.late_times)
    if reusing:
        # Count the numbers that are still not above the lake's, after any prefix was added.
        reused = _join_last_puts(puts, reusing).where(F.col(c.PUT_SEQ) <= F.col(_HIGHEST)).count()
        new = replace(new, reused=reused)
    if survey.needs_numbers:
        puts = checkpoint(_assign_put_seq(puts, last_puts), on_disk=True)
        # Count the messages whose generated put_seq may be out of order.
        # `late_time` is null unless a put is late, so this gives each day's first late put.
        days = puts.groupBy(F.floor(F.col("late_time") / DAY)).agg(
            F.count_if("is_guessed"), F.count("late_time"), F.min("late_time")
        )
        _, guessed, late, first_late_times = zip(*days.collect(), strict=True)
        late_times = sorted(time for time in first_late_times if time is not None)
        new = replace(
            new, guessed=sum(guessed), late=sum(late), late_times=[*new.late_times, *late_times]
        )
    return puts, new


def _join_last_puts(puts: DataFrame, last: LastPuts) -> DataFrame:
    rows = [(qmgr, put.put_seq, put.put_time) for qmgr, put in last.items()]
    types = f"{c.QMGR} string, {_HIGHEST} bigint, {_NEWEST} bigint"
    return puts.join(broadcast(frame_from_rows(puts.sparkSession, rows, types)), c.QMGR, "left")


def _assign_put_seq(puts: DataFrame, last: LastPuts) -> DataFrame:
    """Fill a DataFrame's missing put_seq in time order, after each queue manager's highest.

    Two columns are added for the summary. `is_guessed` is true for a newly numbered put with the
    same time as the one before. `late_time` has its time if it is older than a stored put.
    """
    sender = Window.partitionBy(c.QMGR)
    in_order = sender.orderBy(*source_order(puts))
    time = F.unix_micros(c.PUT_TIME)
    needs_number = F.col(c.PUT_SEQ).isNull()
    highest_taken = F.greatest(F.col(_HIGHEST), F.max(c.PUT_SEQ).over(sender), F.lit(0))
    position = F.count_if(needs_number).over(in_order.rowsBetween(Window.unboundedPreceding, 0))
    return _join_last_puts(puts, last).withColumns(
        {
            c.PUT_SEQ: F.coalesce(F.col(c.PUT_SEQ), highest_taken + position),
            "is_guessed": needs_number & (F.lag(time).over(in_order) == time),
            "late_time": F.when(needs_number & (time < F.col(_NEWEST)), time),
        }
    )
