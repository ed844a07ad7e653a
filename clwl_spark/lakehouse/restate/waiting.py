"""Sum up the messages that wait to be routed, so that a restatement can take them in.

Integer times are in microseconds.
"""

import tempfile
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.errors import PySparkException
from pyspark.sql import functions as F

from clwl_spark.errors import EngineError
from clwl_spark.lakehouse.runs.intake.by_arrow import Split, read_split
from clwl_spark.lakehouse.runs.intake.pending import pending_messages
from clwl_spark.lakehouse.runs.intake.stream import ANY_AGE
from clwl_spark.lakehouse.runs.progress import mark_before, newest_mark
from clwl_spark.lakehouse.runs.run_record import IntakeMark
from clwl_spark.lakehouse.runs.runs import begin_run
from clwl_spark.lakehouse.store.delta_log import count_new_rows
from clwl_spark.lakehouse.store.history import commits_after
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import PERIOD_COLUMNS, Period
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, END, TimeRanges
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.spark.conf import with_settings
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.portable import make_valid_utf8
from clwl_spark.tables.require import conform_to_table
from clwl_spark.tables.timestamps import DAY, FIRST, LAST

_READ_ROWS: Final = 500_000
_DAY: Final = "day"


class SenderDay(NamedTuple):
    """Some waiting messages of one queue manager and day. Those without a put time have no day."""

    qmgr: str | None
    messages: int
    lowest_put_seq: int | None
    first: int | None
    last: int | None

    def is_within(self, period: Period) -> bool:
        """Return whether all of these messages are certainly in a period."""
        if self.first is None or self.last is None:
            return False
        kept_upto = dict(period.kept).get(self.qmgr or "")
        is_kept = kept_upto is not None and (self.lowest_put_seq or 0) <= kept_upto
        start = FIRST if period.since is None else period.since
        return start <= self.first and self.last <= LAST and not is_kept


class Waiting(NamedTuple):
    """The messages that no run has taken, up to a version of the table."""

    upto: IntakeMark
    days: Sequence[SenderDay]


def survey_waiting(lake: Lake, likely_from: int) -> Waiting | None:
    """Sum up the waiting messages; None if only their keys can show which they are.

    The lake must have no unfinished run. The puts from the day of `likely_from` on are searched
    first, which usually saves a scan.
    """
    run = begin_run(lake)  # It only describes the next run, and writes nothing.
    if lake.backend.shows_files:
        with tempfile.TemporaryDirectory(prefix="clwl-waiting-") as scratch:
            pending = pending_messages(lake, run, Path(scratch))
            if pending is not None:
                days = [day for split in pending.splits for day in _sum_split(split)]
                return Waiting(pending.upto, days)

    taken = mark_before(lake, run)
    upto = newest_mark(lake)
    if not (taken and upto and taken.table_id == upto.table_id and taken.version >= 0):
        return None
    commits = commits_after(lake, MESSAGES.name, taken.version, upto.version)
    if commits is None:
        return None
    added = count_new_rows(commits)
    if added == 0:
        return Waiting(upto, [])

    # A late load has made the stored puts exchange their numbers, which must not make them new.
    ignored = [c.PUT_SEQ] if any(commit.edits_rows for commit in commits) else []
    likely = TimeRanges.of([(likely_from, END)]).rounded(DAY)
    # Only Spark reads an older version, and VACUUM may have deleted its files.
    with suppress(EngineError, PySparkException, Py4JJavaError), with_settings(lake.spark, ANY_AGE):
        days = _gained_rows(lake, taken, upto, likely, ignored)
        if added is None or sum(day.messages for day in days) != added:
            days = _gained_rows(lake, taken, upto, ALWAYS, ignored)
        return Waiting(upto, days)
    return None


def _sum_split(split: Split) -> Iterator[SenderDay]:
    sums = [([], "count_all"), (c.PUT_SEQ, "min"), (c.PUT_TIME, "min"), (c.PUT_TIME, "max")]
    for batch in read_split(split, MESSAGES.arrow(PERIOD_COLUMNS), _READ_ROWS):
        times = batch[c.PUT_TIME].cast(pa.int64())
        columns = [batch[c.QMGR], batch[c.PUT_SEQ], times, pc.divide(times, DAY)]
        rows = pa.table(columns, names=[*PERIOD_COLUMNS, _DAY])
        totals = rows.group_by([c.QMGR, _DAY]).aggregate(sums).drop_columns([_DAY])
        yield from map(SenderDay._make, as_tuples(totals))


def _gained_rows(
    lake: Lake, before: IntakeMark, after: IntakeMark, times: TimeRanges, ignored: Sequence[str]
) -> list[SenderDay]:
    """Sum up the rows of some put times that a version has more often than an earlier one."""
    content = F.xxhash64(*(name for name in MESSAGES.names if name not in ignored))
    old, new = (
        conform_to_table(lake.frame_as_of(MESSAGES.name, mark.version), MESSAGES)
        .where(times.condition)
        .select(
            make_valid_utf8(c.QMGR).alias(c.QMGR),
            c.PUT_SEQ,
            F.unix_micros(c.PUT_TIME).alias(c.PUT_TIME),
            content.alias("content"),
            F.lit(weight).alias("gain"),
        )
        for mark, weight in ((before, -1), (after, 1))
    )
    equal_rows = old.union(new).groupBy(c.QMGR, c.PUT_TIME, "content")
    gains = equal_rows.agg(F.sum("gain").alias("gain"), F.min(c.PUT_SEQ).alias(c.PUT_SEQ))
    days = gains.where(F.col("gain") > 0).groupBy(c.QMGR, F.floor(F.col(c.PUT_TIME) / DAY))
    totals = days.agg(F.sum("gain"), F.min(c.PUT_SEQ), F.min(c.PUT_TIME), F.max(c.PUT_TIME))
    return [SenderDay(qmgr, *sums) for qmgr, _day, *sums in totals.collect()]
