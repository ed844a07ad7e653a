"""Withdraw a day's OK before its new figures are published, if they rule it out.

Readers see each commit, and a kill can follow any. A day that stays healthy keeps its OK meanwhile,
unless it rests on the user's own gates: their pass holds only for the results that they have seen.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import date
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.answers.days import times_of_days
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.findings import marks
from clwl_spark.lakehouse.findings.feed_days import in_whole_days, read_feed_days, span_of_day
from clwl_spark.lakehouse.findings.model import PeriodFinding
from clwl_spark.lakehouse.publish.changed_feeds import with_changed_results
from clwl_spark.lakehouse.runs.staleness import expired_before
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges, micros_or
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.lakehouse.validate.outdated_suites import outdate_suites
from clwl_spark.lakehouse.verdicts.publishing import publish_lost_passes
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.spark.frames import collect_rows
from clwl_spark.tables import VERDICTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import BUCKET, PUT_DATE, WEIGHT
from clwl_spark.tables.findings import FEED
from clwl_spark.tables.published import TRAFFIC
from clwl_spark.tables.timestamps import FIRST

_FIGURE: Final = (c.PUT_TIME, c.QMGR, "progress", "final_qmgr", "final_queue", "failure")


class JobChecks(NamedTuple):
    """What a daily job is going to check, once its figures are published.

    Attributes:
        find_breaches: checks the assertions on a period.
        feed: that of the job's records; blank = they have none; None = it has no records.
        find_suites: returns the job's suites that have a gate of severity error.
    """

    find_breaches: Callable[[Context], Iterable[PeriodFinding]]
    feed: str | None
    find_suites: Callable[[], Sequence[str]]


def withdraw_passes(
    context: Context,
    job: JobChecks | None,
    traffic: Mapping[date, pa.Table],
    intact: Collection[date],
) -> None:
    """Publish the verdicts that some days' new rows of `traffic` make worse.

    Args:
        job: None for any other command, after which the results that the gates have not checked
            are unknown.
        intact: the days whose old rows are as they were published.
    """
    context = context.for_all_time()
    lake = context.lake
    days = sorted(traffic.keys() & marks.read_digests(lake))
    if not days:
        return
    for day in days:
        if day in intact and marks.expects_checks(lake):
            _mark_other_figures(lake, day, traffic[day])

    passes = lake.in_memory(VERDICTS.name, "verdict", [Verdict.OK.value], names=[PUT_DATE, FEED])
    own_passes = [row[PUT_DATE] for row in passes.to_pylist() if job and row[FEED] == job.feed]
    outdated = _outdate_suites(lake, days, job, set(own_passes).intersection(days))
    spans = {
        day: span_of_day(day, context.zone)
        for day in passes[PUT_DATE].unique().to_pylist()
        if day in days
    }
    unchecked = NEVER if job else marks.read_unchecked(lake).times
    breaches = [
        finding.during(finding.span & span)
        for span in spans.values()
        for finding in (job.find_breaches(context.during(span)) if job else ())
        if finding.verdict != Verdict.OK
    ]
    at_risk = [
        day
        for day, span in spans.items()
        if day in outdated
        or not pc.all(traffic[day]["has_arrived"]).as_py()
        or unchecked & TimeRanges.during(span)
        or any(breach.span.overlaps(span) for breach in breaches)
    ]
    if at_risk:
        publish_lost_passes(context, at_risk, breaches, unchecked)


def _outdate_suites(
    lake: Lake, days: Sequence[date], job: JobChecks | None, own_passes: Collection[date]
) -> set[date]:
    """Outdate the user's suites for each feed whose results change on some days. Return its days.

    A job's suites also count on the days that its feed has passed without them, `own_passes`.
    """
    zone = lake_zone(lake)
    required = job.find_suites() if job and own_passes else ()
    with_suites = times_of_days(sorted(own_passes), zone) if required else NEVER
    for checked in marks.read_suite_times(lake).values():
        with_suites |= in_whole_days(checked, zone)
    times = marks.read_unchecked(lake).times & times_of_days(days, zone) & with_suites
    if not times:
        return set()
    changed = with_changed_results(lake, read_feed_days(lake, times), times)
    outdate_suites(lake, changed, times)
    if job and required:
        own = [day for day in changed if day.feed == job.feed and day.put_date in own_passes]
        outdate_suites(lake, own, times, required=required)
    return {day.put_date for day in changed}


def _mark_other_figures(lake: Lake, day: date, traffic: pa.Table) -> None:
    """Mark a day as unchecked if its figures have changed where no run has routed any puts.

    That happens when an outage ends, MQ's records name other hosts, or the last puts are removed.
    """
    zone = lake_zone(lake)
    old = lake.read_times(TRAFFIC.name, times_of_days([day], zone)).select(*_FIGURE, WEIGHT)
    starts = {start for start, *_ in _figures(collect_rows(old)) - _figures(traffic)}
    expired = TimeRanges.of([(FIRST, micros_or(expired_before(lake), FIRST))])
    explained = marks.read_unchecked(lake).times | expired
    if any(not TimeRanges.of([(start, start + BUCKET)]) & explained for start in starts):
        marks.mark_unchecked(lake, TimeRanges.during(span_of_day(day, zone)))


def _figures(traffic: pa.Table) -> set[tuple[int, ...]]:
    """Sum the messages of each ten minutes by how and where they end."""
    rows = traffic.select([*_FIGURE, WEIGHT]).drop_columns(c.PUT_TIME)
    rows = rows.append_column(c.PUT_TIME, traffic[c.PUT_TIME].cast(pa.int64()))
    sums = rows.group_by(list(_FIGURE)).aggregate([(WEIGHT, "sum")])
    return {(*figure, round(messages, 3)) for *figure, messages in as_tuples(sums)}
