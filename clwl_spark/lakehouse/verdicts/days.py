"""Derive the counts and the findings of each day and feed from its routed messages."""

from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import date
from operator import attrgetter
from typing import NamedTuple

from pyspark.sql import functions as F

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.findings.feed_days import FeedDay, only_feed, span_of_day, times_of_spans
from clwl_spark.lakehouse.findings.model import PeriodFinding
from clwl_spark.lakehouse.store.sizing import sized_for_counts
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.reading import find_doubts
from clwl_spark.lakehouse.verdicts.doubts import finding_of_doubt
from clwl_spark.lakehouse.verdicts.messages import MessageFindings, derive_findings
from clwl_spark.lakehouse.verdicts.model import DayVerdict, MessageCounts
from clwl_spark.lakehouse.verdicts.published import Day
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import group_by
from clwl_spark.spark.embedded import queries_released
from clwl_spark.tables import OBSERVED_ROUTES
from clwl_spark.tables import columns as c
from clwl_spark.tables.days import date_sql
from clwl_spark.tables.findings import FindingKind, FindingSeverity
from clwl_spark.time_options import TimeSpan


class DerivedDay(NamedTuple):
    """A row of `verdicts` that has only its counts yet, and the findings about its messages."""

    row: DayVerdict
    findings: Sequence[PeriodFinding]


def derive_days(
    context: Context, days: Sequence[FeedDay], known: MessageFindings | None = None
) -> Iterator[DerivedDay]:
    """Derive some days, in order, that have no others with puts between them.

    If all of their messages simply arrive, one account serves for them all. Otherwise they are
    halved, so a year with one bad day takes few queries. `known` is that account, if there is one.
    """
    zone = context.zone
    routed = sum(day.puts - day.unrouted for day in days)
    span = TimeSpan(
        span_of_day(days[0].put_date, zone).since, span_of_day(days[-1].put_date, zone).until
    )
    if not routed:
        yield from (_derived(day, MessageCounts(), []) for day in days)
        return

    found = known or derive_period(context.during(span))
    by_date = list(group_by(days, attrgetter("put_date")).values())
    if len(days) == 1:
        own = [finding for finding in found.findings if finding.span.overlaps(span)]
        yield _derived(days[0], found.counts, own)
    elif found.is_uneventful and found.counts.messages == routed:
        for day in days:
            messages = float(day.puts - day.unrouted)
            notes = [note.during(day.span) for note in found.findings if messages]
            yield _derived(day, MessageCounts(messages, arrived=messages), notes)
    elif len(by_date) > 1:
        middle = len(by_date) // 2
        for half in (by_date[:middle], by_date[middle:]):
            yield from derive_days(context, [day for feeds in half for day in feeds])
    else:
        yield from (_derive_feed(context, day) for day in days)


def derive_with_delivery(
    context: Context, feeds: Sequence[FeedDay], own: FeedDay, found: MessageFindings, before: Day
) -> Iterator[DerivedDay]:
    """Derive the feeds of one day, after a job has `found` how those of its `own` end.

    Each other feed costs queries on its single messages. So these keep their rows of `before` if
    the day as a whole shows nothing new, and the job has seen none of their messages end otherwise.
    """
    whole = derive_period(context.during(span_of_day(own.put_date, context.zone)))
    if whole.is_uneventful:
        yield from derive_days(context, feeds, whole)
        return

    yield from derive_days(context, [own], found)
    others = [day for day in feeds if day != own]
    rows = [row for row in before.verdicts if row.feed != own.feed]
    total = sum((row.counts for row in rows), found.counts)
    causes = _causes(whole.findings)
    is_unchanged = (
        [(row.feed, row.puts_span) for row in rows] == [(day.feed, day.span) for day in others]
        and not any(day.unrouted for day in others)
        and replace(total, accepted=0.0) == replace(whole.counts, accepted=0.0)
        and _causes(each for each in before.findings if each.feed != own.feed) <= causes
        and causes <= _causes(before.findings)
    )
    if not is_unchanged:
        yield from (_derive_feed(context, day) for day in others)
        return
    for row in rows:
        yield DerivedDay(row, [each for each in before.findings if each.feed == row.feed])


def _causes(findings: Iterable[PeriodFinding]) -> set[Hashable]:
    """Identify what some findings are about, whichever messages they count."""
    return {
        (each.key, each.severity, each.cause, each.span if each.kind == FindingKind.DOUBT else None)
        for each in findings
        if each.severity != FindingSeverity.INFO
    }


def _derive_feed(context: Context, day: FeedDay) -> DerivedDay:
    lake = only_feed(context.lake.during(span_of_day(day.put_date, context.zone)), day.feed)
    found = derive_period(replace(context, source=lake)) if day.puts > day.unrouted else None
    (derived,) = derive_days(context, [day], found)
    return derived


def derive_days_without_puts(
    context: Context, times: TimeRanges, days_with_puts: Collection[date]
) -> Iterator[DerivedDay]:
    """Yield the other days of some times on which MQ has recorded failures."""
    lake = context.lake
    zone = context.zone
    times &= ~times_of_spans(span_of_day(day, zone) for day in days_with_puts)
    if not (times and lake.count(OBSERVED_ROUTES.name)):
        return
    records = lake.read_times(OBSERVED_ROUTES.name, times).dropna(subset=[c.PUT_TIME])
    for (day,) in records.select(F.expr(date_sql(c.PUT_TIME, zone))).distinct().collect():
        inquiry = Inquiry(context.during(span_of_day(day, zone)))
        doubts = find_doubts(inquiry, [DoubtKind.RECORDED_FAILURES])
        if findings := [replace(finding_of_doubt(doubt), feed="") for doubt in doubts]:
            yield DerivedDay(DayVerdict(day, ""), findings)


def derive_period(context: Context, *, with_all_doubts: bool = False) -> MessageFindings:
    """Derive the findings about the puts that a context reads."""
    with queries_released(context.lake.spark), sized_for_counts(context.lake, OBSERVED_ROUTES):
        return derive_findings(Inquiry(context), with_all_doubts=with_all_doubts)


def _derived(day: FeedDay, counts: MessageCounts, findings: Sequence[PeriodFinding]) -> DerivedDay:
    if day.unrouted:
        detail = f"this day has {counted(day.unrouted, 'message')} left to route"
        span = day.span
        doubt = Doubt(DoubtKind.NOT_ROUTED, detail, "Run `clwl route`", span.since, span.until)
        findings = [*findings, finding_of_doubt(replace(doubt, size=day.unrouted))]
    row = DayVerdict(day.put_date, day.feed, counts, day.first_put, day.last_put)
    return DerivedDay(row, [replace(finding, feed=day.feed) for finding in findings])
