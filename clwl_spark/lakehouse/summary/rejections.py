"""Find the puts that routing has rejected, with the reason and its fix."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Any, Final

from pyspark.sql import DataFrame, Row
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind, ToleratedDoubt
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import RejectError, SnapshotStatus
from clwl_spark.snapshots.catalog import SnapshotCatalog, snapshot_catalog
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.tables import REJECTED_MESSAGES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import NEWEST_PUT_TIME, OLDEST_PUT_TIME
from clwl_spark.tables.timestamps import DAY, format_micros, from_epoch_micros, to_epoch_micros

_INVALID_VALUE: Final = (
    "a value is missing or invalid",
    (
        "The table rejected_messages has the rows. Correct them, and load the feed's period again. "
        "Without a feed, first run `clwl unload` with their load_id in messages. If your own job "
        "wrote them, correct them in messages and run `clwl restate --from DATE`"
    ),
)


@dataclass(order=True)
class _Rejected:
    """Some puts with one error. The times are in microseconds."""

    is_tolerated: bool
    error: str
    first: int
    last: int
    puts: int


def rejected_puts(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt for each error with which routing has rejected puts.

    An error gets a new doubt whenever it comes back after more than a day.
    """
    for stretch in _join_days(_count_by_day(inquiry)):
        # Every error except NO_SNAPSHOT means that a value in the put's row is wrong.
        reason, remedy = _INVALID_VALUE
        if stretch.error == RejectError.NO_SNAPSHOT:
            catalog = snapshot_catalog(inquiry.lake)
            reason, remedy = _explain_no_snapshot(catalog, stretch.first, stretch.last)
        puts = counted(stretch.puts, "put was", "puts were")
        doubt_type = ToleratedDoubt if stretch.is_tolerated else Doubt
        yield doubt_type(
            DoubtKind.REJECTED_PUTS,
            f"{puts} rejected with {stretch.error}: {reason}",
            remedy,
            from_epoch_micros(stretch.first),
            from_epoch_micros(stretch.last + 1),
            subject=stretch.error,
            size=stretch.puts,
        )


def _join_days(days: Iterable[_Rejected]) -> list[_Rejected]:
    stretches: list[_Rejected] = []
    for day in sorted(days):
        if stretches and _continues(stretches[-1], day):
            stretch = stretches[-1]
            stretch.last = max(stretch.last, day.last)
            stretch.puts += day.puts
        else:
            stretches.append(day)
    return stretches


def _continues(earlier: _Rejected, later: _Rejected) -> bool:
    is_alike = (earlier.is_tolerated, earlier.error) == (later.is_tolerated, later.error)
    return is_alike and later.first - earlier.last <= DAY


def _count_by_day(inquiry: Inquiry) -> Iterator[_Rejected]:
    """Yield the number of rejected puts for each error, run and day of the puts.

    They are tolerated if their run rejected no more than the share that the user allows.
    """
    runs = _runs_that_may_reject(inquiry)
    if not any(run["rejected"] for run in runs):
        return
    # A reject's `rejected_at` is the start time of the run that rejected it.
    runs_by_start = {to_epoch_micros(run["started_at"]): run for run in runs}

    totals = chain.from_iterable(map(_daily_totals, _rejected_rows(inquiry)))
    for error, run_start, _day, first_put, last_put, puts in totals:
        run = runs_by_start.get(run_start, {})
        is_tolerated = inquiry.tolerates(run.get("rejected") or 0, run.get("messages") or 0)
        # A put without a time gets the period of the run that rejected it.
        first, last = _period_of_run(run, run_start) if first_put is None else (first_put, last_put)
        yield _Rejected(is_tolerated, error, first, last, puts)


def _runs_that_may_reject(inquiry: Inquiry) -> Sequence[Mapping[str, Any]]:
    """Return the rows of `runs` that can have rejected puts of the inquiry."""
    if inquiry.only_runs:  # The account covers just the runs that a job is reporting.
        return inquiry.runs or ()
    columns = ["started_at", "messages", "rejected", OLDEST_PUT_TIME, NEWEST_PUT_TIME]
    return list(inquiry.lake.in_memory(RUNS.name, names=columns).to_pylist())


def _period_of_run(run: Mapping[str, Any], started_at: int | None) -> tuple[int, int]:
    """Return a run's first and last put time, in microseconds. Without any, both are its start."""
    put_times = filter(None, (run.get(OLDEST_PUT_TIME), run.get(NEWEST_PUT_TIME)))
    times = list(map(to_epoch_micros, put_times)) or [started_at or 0]
    return min(times), max(times)


def _daily_totals(rejects: DataFrame) -> list[Row]:
    """Return (error, run's start, day, first put, last put, puts), without the duplicates."""
    time = F.unix_micros(c.PUT_TIME)
    run_start = F.unix_micros(c.REJECTED_AT).alias("started")
    day = F.floor(time / DAY).alias("day")
    # A duplicate is no loss, because the same put is in the lake once more.
    rejects = rejects.where(F.col(c.ERROR) != RejectError.DUPLICATE.value)
    groups = rejects.groupBy(c.ERROR, run_start, day)
    return groups.agg(F.min(time), F.max(time), F.count(F.lit(1))).collect()


def _rejected_rows(inquiry: Inquiry) -> Iterator[DataFrame]:
    """Yield the rows of `rejected_messages` that the inquiry covers, in up to two DataFrames.

    The first has the puts of the period. The second has the other puts that the reported runs
    rejected, because a put may have been rejected precisely for a wrong or missing time.
    """
    lake = inquiry.whole_lake
    # An account of only some runs ignores other runs' rejects, so it has only the second frame.
    period = NEVER if inquiry.only_runs else TimeRanges.during(inquiry.span)
    in_period = inquiry.lake.read_times(REJECTED_MESSAGES.name, period)
    if not is_known_empty(in_period):
        yield in_period

    # A reject's `rejected_at` is the start time of the run that rejected it.
    starts = [to_epoch_micros(run["started_at"]) for run in inquiry.runs or () if run["rejected"]]
    other_times = ~period
    if starts and other_times and lake.exists(REJECTED_MESSAGES.name):
        recent = lake.read_from(REJECTED_MESSAGES.name, {c.REJECTED_AT: min(starts)})
        yield recent.where(F.unix_micros(c.REJECTED_AT).isin(starts) & other_times.condition)


def _explain_no_snapshot(catalog: SnapshotCatalog, first: int, last: int) -> tuple[str, str]:
    """Return why the puts between two times, in microseconds, had no snapshot, and the fix."""
    covering = catalog.in_force(last)
    # If a valid snapshot covers the puts now, it came only after they were routed.
    if covering:
        return f"snapshot {covering} was not available yet", "Run `clwl restate`"
    for head in reversed(catalog.ordered):
        if head.status == SnapshotStatus.QUARANTINED and (head.valid_from or 0) <= last:
            return (
                f"snapshot {head.snapshot_id} is quarantined",
                (
                    f"Run `clwl validate --snapshot {head.snapshot_id} --explain`, ingest "
                    "corrected files, and run `clwl restate`"
                ),
            )
    since = format_micros(first, "seconds")
    problem = "the lake has no valid snapshot"
    if catalog.refs:
        oldest = catalog.refs[0]
        start = format_micros(oldest.valid_from, "seconds")
        problem = f"the first snapshot, {oldest.snapshot_id}, starts later, at {start}"
    return problem, (
        "Ingest the configuration that applied to the puts with `clwl ingest FILES "
        f"--snapshot from-{since.replace(':', '')} --valid-from {since}`, then run "
        "`clwl validate` and `clwl restate`"
    )
