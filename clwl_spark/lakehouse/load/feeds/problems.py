"""Keep a feed's rows in `load_problems`. A delivery ends the earlier problems of its period.

A feed's problems have its `label` in place of a file name, and apply from SINCE until UNTIL. An
"overlap" is a doubt that some puts may count twice. It has the other load's ID in REPEATS, and that
load's name in REASON.
"""

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import astuple
from datetime import UTC, date, datetime, timedelta
from operator import attrgetter

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.compare.multiplied import factor_of_frame, is_unstated
from clwl_spark.lakehouse.load.compare.problems import Problems, rejection_cells
from clwl_spark.lakehouse.load.compare.unclear_puts import (
    SharedPuts,
    loads_during,
    puts_in_covered_time,
    puts_with_same_id,
    read_puts,
)
from clwl_spark.lakehouse.load.feeds.model import Delivery
from clwl_spark.lakehouse.load.feeds.stored import StoredPeriod
from clwl_spark.lakehouse.load.loaded.contents import RecordTimes, derive_load_id, load_transaction
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.load.write.writing import write_rejects
from clwl_spark.lakehouse.store.day_ranges import times_of_days, whole_days
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.rows import Row, group_by, without_keys
from clwl_spark.snapshots.reading import as_table
from clwl_spark.tables import LOAD_PROBLEMS, LOAD_REJECTS, loading
from clwl_spark.tables import columns as c
from clwl_spark.tables.days import local_sql
from clwl_spark.tables.loading import LoadProblem
from clwl_spark.tables.timestamps import DAY, from_epoch_micros
from clwl_spark.time_options import TimeSpan


def store_problems(
    lake: Lake, period: FeedPeriod, current: Sequence[Row], kinds: Sequence[LoadProblem]
) -> None:
    """Replace a feed's stored problems of some `kinds` in a period with `current`.

    An earlier problem that reaches beyond the period is kept for the time outside it.
    """
    problems = Problems.read(lake)
    earlier = {
        row[loading.PROBLEM_ID]: row
        for row in problems.stored
        if row[loading.FILE] == period.label and row[c.KIND] in kinds
    }
    remaining = [part for row in earlier.values() for part in _parts_outside(row, period)]
    wanted = {row[loading.PROBLEM_ID]: row for row in (*remaining, *current)}
    # The new ones are appended before the old ones are deleted, so a kill cannot hide a problem.
    new = without_keys(wanted, earlier).values()
    if new:
        lake.append(LOAD_PROBLEMS.name, as_table(LOAD_PROBLEMS.name, new))
    problems.delete(list(without_keys(earlier, wanted).values()))


def _parts_outside(problem: Row, period: FeedPeriod) -> Iterator[Row]:
    """Yield what remains of a problem when a period is cut out of its time."""
    times = TimeRanges.during(TimeSpan(problem[loading.SINCE], problem[loading.UNTIL]))
    if not times & period.times:
        yield problem
        return
    for span in (times & ~period.times).spans():
        yield _with_problem_id({**problem, loading.SINCE: span.since, loading.UNTIL: span.until})


def _with_problem_id(problem: Row) -> Row:
    """Add a problem_id that is derived from the row, so that a retry gets the same one."""
    names = (
        loading.LOAD_ID,
        c.KIND,
        loading.ROWS,
        c.REASON,
        loading.REPEATS,
        loading.SINCE,
        loading.UNTIL,
    )
    identity = " ".join(str(problem.get(name)) for name in names)
    return {**problem, loading.PROBLEM_ID: derive_load_id(_digest(identity))}


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def _problem(period: FeedPeriod, kind: LoadProblem, details: Row) -> Row:
    """Return a feed's row for `load_problems`. It covers the period, unless `details` differ."""
    defaults = {
        c.KIND: kind.value,
        loading.FILE: period.label,
        loading.CONTENT: period.load_id,
        loading.LOAD_ID: period.load_id,
        c.QMGR: "",
        loading.SINCE: period.start,
        loading.UNTIL: period.end,
    }
    return _with_problem_id(defaults | details)


def interruption(period: FeedPeriod) -> Row:
    """Return the problem which says that a period's puts are being replaced.

    It is stored before the old puts are deleted, and removed when the new ones are written. So it
    remains only if the delivery is killed in between. Its ROWS is 1, because 0 means harmless.
    """
    details = {loading.ROWS: 1, c.REASON: period.label, loading.REPEATS: period.load_id}
    return _problem(period, LoadProblem.REPLACING, details)


def store_rejects(lake: Lake, delivery: Delivery) -> list[Row]:
    """Store a delivery's invalid rows in `load_rejects`, unless a retry has done so.

    Return one row for `load_problems` that summarizes them, or an empty list.
    """
    if not delivery.rejects:
        return []
    rows = list(map(astuple, delivery.rejects))
    # The same rejects give the same transaction, which Delta commits only once.
    transaction = load_transaction(_digest(repr((delivery.period.load_id, rows))))
    lake.create([LOAD_REJECTS])
    # The rejects expire with the period's puts.
    file_times = {reject.file: delivery.period.start for reject in delivery.rejects}
    write_rejects(lake, delivery.rejects, file_times, transaction)
    details = rejection_cells(LoadProblem.INVALID, delivery.rejects)
    return [_problem(delivery.period, LoadProblem.INVALID, details)]


def overlap_problems(
    stored: StoredPeriod, puts: DataFrame, times: RecordTimes, *, has_ids: bool
) -> Iterator[Row]:
    """Yield a problem for each other load that may have supplied some of a delivery's puts.

    Two feeds are different sources, so they must not share a message ID. A load without a feed is
    not known to be another source, and nor is a feed whose name differs only in case.
    """
    period = stored.period
    names = {}
    of_other_feeds = []
    of_unknown_source = []
    for load in loads_during(stored.loads, times):
        load_id = load[loading.LOAD_ID]
        other = FeedPeriod.of_load(load_id)
        names[load_id] = load[loading.FILE]
        # A load without a file has puts that were generated from counts.
        if not load[loading.FILE] or (other and other.feed == period.feed):
            continue
        if other and has_ids:
            of_other_feeds.append(load_id)
        if not other or other.feed.lower() == period.feed.lower():
            of_unknown_source.append(load_id)

    puts = puts.withColumn(loading.LOAD_ID, F.lit(period.load_id))
    found: list[SharedPuts] = []
    if of_other_feeds:
        found += puts_with_same_id(puts, read_puts(stored.lake, of_other_feeds, times))
    if of_unknown_source:
        found += puts_in_covered_time(puts, read_puts(stored.lake, of_unknown_source, times))
    for other_id, of_load in sorted(group_by(found, attrgetter("other_id")).items()):
        details = {
            loading.ROWS: sum(shared.puts for shared in of_load),
            c.REASON: names[other_id],
            loading.REPEATS: other_id,
            loading.SINCE: from_epoch_micros(min(shared.first for shared in of_load)),
            loading.UNTIL: from_epoch_micros(max(shared.last for shared in of_load) + 1),
        }
        yield _problem(period, LoadProblem.REPEATED, details)


def multiplied_rows(delivery: Delivery, rows: int, *, has_distinct_ids: bool) -> Iterator[Row]:
    """Yield a problem if nearly all of a delivery's `rows` occur several times."""
    period = delivery.period
    of_series = (file.series_factor for file in delivery.inputs)
    of_rows = 1 if has_distinct_ids else factor_of_frame(delivery.puts, rows)
    factor = max([of_rows, *of_series])
    if is_unstated(factor, delivery.equal_puts):
        details = {loading.ROWS: rows, c.REASON: str(factor), loading.REPEATS: period.load_id}
        yield _problem(period, LoadProblem.MULTIPLIED, details)


def lost_columns(period: FeedPeriod, lost: Mapping[str, Mapping[str, int]]) -> Iterator[Row]:
    """Yield a problem for each column that some senders' puts have lost."""
    for column, senders in lost.items():
        details = {
            loading.ROWS: sum(senders.values()),
            c.REASON: column,
            c.QMGR: min(senders) if len(senders) == 1 else "",
            loading.REPEATS: period.load_id,
        }
        yield _problem(period, LoadProblem.LOST_COLUMN, details)


def ambiguous_times(delivery: Delivery) -> Iterator[Row]:
    """Yield a problem for the puts of each input whose local time occurs twice."""
    period = delivery.period
    for doubt in delivery.doubts:
        span = TimeSpan.including(from_epoch_micros(doubt.first), from_epoch_micros(doubt.last))
        details = {loading.ROWS: doubt.puts, c.REASON: doubt.file, loading.REPEATS: period.load_id}
        details |= {loading.SINCE: span.since, loading.UNTIL: span.until}
        if span.overlaps(period.span):
            yield _problem(period, doubt.kind, details)


def empty_times(delivery: Delivery, times: RecordTimes | None) -> Iterator[Row]:
    """Yield a problem for an empty delivery, or for the past days for which it has no puts.

    The feed's coverage decides whether that is a hole. `times` is the period of the puts.
    """
    period = delivery.period
    empty = period.times
    if times:
        past = TimeRanges.during(TimeSpan(None, datetime.now(UTC)))
        empty = whole_days(empty & past, period.zone)
        # The delivery of a single day needs no query.
        first_day, last_day = (time.astimezone(period.zone).date() for time in times)
        days = {first_day, last_day}
        if (last_day - first_day).days > 1:
            day = F.floor(F.expr(local_sql(c.PUT_TIME, period.zone)) / DAY)
            numbers = delivery.puts.select(day).distinct().collect()
            days = {date(1970, 1, 1) + timedelta(days=int(number)) for (number,) in numbers}
        empty &= ~times_of_days(days, period.zone)
    for span in empty.spans():
        details = {loading.ROWS: 0, loading.SINCE: span.since, loading.UNTIL: span.until}
        yield _problem(period, LoadProblem.EMPTY, details)
