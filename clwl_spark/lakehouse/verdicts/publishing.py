"""Bring the tables `findings` and `verdicts` up to date.

Only the days that are *due* are derived from their messages again. The rest costs no query, and is
repeated for all days: the ledger's findings are placed, and each verdict follows from its findings.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import date
from typing import NamedTuple

from clwl_spark.lakehouse.choice_changes.listing import ChoiceChange, list_choice_changes
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.feeds import allowed_empty_days
from clwl_spark.lakehouse.findings import marks
from clwl_spark.lakehouse.findings.causes import with_joined_episodes
from clwl_spark.lakehouse.findings.feed_days import (
    FeedDay,
    day_of,
    in_whole_days,
    read_feed_days,
    span_of_day,
    times_of_spans,
)
from clwl_spark.lakehouse.findings.gates import expire_gate_findings, read_gate_findings
from clwl_spark.lakehouse.findings.model import PeriodFinding
from clwl_spark.lakehouse.runs.runs import is_running, newest_run
from clwl_spark.lakehouse.runs.staleness import expired_before, recorded_changes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.reading import LAKE_FINDERS
from clwl_spark.lakehouse.summary.stored import refresh_lake_doubts, stored_doubts
from clwl_spark.lakehouse.summary.unfinished import unrouted_messages
from clwl_spark.lakehouse.verdicts.days import (
    DerivedDay,
    derive_days,
    derive_days_without_puts,
    derive_with_delivery,
)
from clwl_spark.lakehouse.verdicts.doubts import finding_of_doubt
from clwl_spark.lakehouse.verdicts.messages import QUIET_PERIOD, MessageFindings
from clwl_spark.lakehouse.verdicts.model import DayVerdict, PeriodVerdict
from clwl_spark.lakehouse.verdicts.published import (
    NO_DAY,
    Day,
    read_published,
    with_lost_passes,
    write_days,
)
from clwl_spark.lakehouse.verdicts.standing import (
    days_in_doubt,
    findings_of_day,
    is_derived,
    outdated_gates,
)
from clwl_spark.rows import group_by
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import LOADS, MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.findings import FindingKind
from clwl_spark.tables.loading import FIRST_RECORD, LAST_RECORD
from clwl_spark.tables.runs import ChangeKind
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.time_options import TimeSpan


class JobFindings(NamedTuple):
    """What a daily job has derived about its own puts, which need not be derived again.

    Attributes:
        feed: None if it has none.
        found: about its puts; None if it has none.
        days: those puts, if it has left out others of `span`; otherwise None.
        changes: the changes of choice in `span`.
    """

    feed: str | None
    span: TimeSpan
    found: MessageFindings | None
    days: Sequence[FeedDay] | None
    changes: Sequence[ChoiceChange]


def publish_verdicts(context: Context, job: JobFindings | None = None) -> None:
    """Replace the days whose findings or verdicts have changed."""
    context = context.for_all_time()
    lake = context.lake
    lake.look_again()
    if not (lake.is_stored and (marks.has_published(lake) or lake.count(MESSAGES.name))):
        return
    with lake.remembering_looks(), lake.deferring_commits():
        if job is None:  # A job has just stored the doubts.
            refresh_lake_doubts(context)
        if horizon := expired_before(lake):
            expire_gate_findings(lake, horizon)
        stored = read_published(lake)
        backlog = list(unrouted_messages(Inquiry(context)))
        marks.mark_days_due(lake, stored.damaged)
        # Every publication finds these again, so they need no mark.
        unrouted = _times_of_unrouted(lake, backlog) | times_of_spans(
            span_of_day(day, context.zone) for day in _days_with_unrouted(stored.days)
        )
        days = {day: _without_standing(rows) for day, rows in stored.days.items()}

        # Half of a run's results would show false harm, so its days keep their old findings.
        is_whole = not (is_running(lake) or recorded_changes(lake, ChangeKind.RESTATING))
        due = marks.read_due(lake) if is_whole else None
        times = due.times | unrouted if due else NEVER
        if times:
            with releasing():
                days = _with_derived(context, days, times, job, has_backlog=bool(backlog))
        days = _with_standing(context, days, backlog, marks.read_unchecked(lake).times)
        marks.mark_published(lake, due, write_days(lake, days, stored))


def publish_lost_passes(
    context: Context,
    days: Collection[date],
    breaches: Sequence[PeriodFinding],
    unchecked: TimeRanges,
) -> None:
    """Derive some days, and store only the verdicts that are no longer OK.

    The days stay due. `breaches` are those of their new results, which the lake does not have yet.
    """
    context = context.for_all_time()
    lake = context.lake
    stored = read_published(lake)
    marks.mark_days_due(lake, {*days, *stored.damaged})
    times = times_of_spans(span_of_day(day, context.zone) for day in days)
    kept = {day: _without_standing(rows) for day, rows in stored.days.items()}
    with releasing():
        derived = _with_derived(context, kept, times, None, has_backlog=False)
    new = _with_standing(context, derived, [], unchecked, breaches)
    worse = {
        day: old._replace(verdicts=with_lost_passes(old.verdicts, new.get(day, NO_DAY)))
        for day, old in stored.days.items()
        if day in days
    }
    marks.mark_published(lake, None, write_days(lake, {**stored.days, **worse}, stored))


def _times_of_unrouted(lake: Lake, backlog: Sequence[Doubt]) -> TimeRanges:
    """Return the put times in which to look for the messages that are left to route."""
    if all(doubt.span for doubt in backlog):
        return times_of_spans(doubt.span for doubt in backlog)
    # Some are late. Unless another program has added them, they are in the newest loads.
    last_run = newest_run(lake)
    return times_of_spans(
        TimeSpan.including(load[FIRST_RECORD], load[LAST_RECORD])
        for load in lake.in_memory(LOADS.name, c.TABLE, [MESSAGES.name]).to_pylist()
        if load[FIRST_RECORD] and load[c.LOADED_AT]
        if last_run is None or load[c.LOADED_AT] > last_run["started_at"]
    )


def _days_with_unrouted(days: Mapping[date, Day]) -> Iterator[date]:
    for day, rows in days.items():
        if any(each.subject == DoubtKind.NOT_ROUTED and is_derived(each) for each in rows.findings):
            yield day


def _without_standing(day: Day) -> Day:
    """Keep what a day has from its own messages and records."""
    findings = [finding for finding in day.findings if is_derived(finding)]
    feeds = {finding.feed for finding in findings}
    return Day([row for row in day.verdicts if row.first_put or row.feed in feeds], findings)


def _with_derived(
    context: Context,
    stored: Mapping[date, Day],
    due: TimeRanges,
    job: JobFindings | None,
    *,
    has_backlog: bool,
) -> dict[date, Day]:
    """Return the stored days, with those that are `due` derived again."""
    zone = context.zone
    due = in_whole_days(due, zone)
    puts = read_feed_days(context.lake, due, counts_unrouted=has_backlog)
    derived = [*_derive(context, puts, due, job, stored)]
    derived += derive_days_without_puts(context, due, {day.put_date for day in puts})

    days = {
        day: rows
        for day, rows in stored.items()
        if not due & TimeRanges.during(span_of_day(day, zone))
    }
    for day, feeds in sorted(group_by(derived, lambda each: each.row.put_date).items()):
        before = stored.get(day, NO_DAY)
        # One feed's job does not know what the job of another has accepted.
        keeps_accepted = [
            each
            if job and job.feed in (None, each.row.feed)
            else _still_accepted(each, before.findings)
            for each in feeds
        ]
        findings = [finding for each in keeps_accepted for finding in each.findings]
        if any(each.row.counts.messages for each in feeds):
            findings += _changes_of_day(context, day, days, job)
        days[day] = Day([each.row for each in keeps_accepted], findings)
    return days


def _derive(
    context: Context,
    puts: Sequence[FeedDay],
    due: TimeRanges,
    job: JobFindings | None,
    stored: Mapping[date, Day],
) -> Iterator[DerivedDay]:
    """Derive each unbroken run of days. The job's own are known, if it has judged them whole."""
    own: list[FeedDay] = []
    known = job.found if job and job.days is None else None
    if job and known and known.period.first_put and known.period.last_put:
        first = day_of(known.period.first_put, context.zone)
        last = day_of(known.period.last_put, context.zone)
        own = [day for day in puts if first <= day.put_date <= last]
        if any(day.span & job.span != day.span for day in own):
            own = []
        yield from derive_days(context, own, known) if own else ()
    elif job and job.found and job.days and len(job.days) == 1 and job.days[0] in puts:
        (delivery,) = job.days
        own = [day for day in puts if day.put_date == delivery.put_date]
        before = stored.get(delivery.put_date, NO_DAY)
        yield from derive_with_delivery(context, own, delivery, job.found, before)
    if own:
        due &= ~TimeRanges.during(times_of_spans(day.span for day in own).hull)
    others = [day for day in puts if day not in own]
    for start, end in due.ranges:
        if days := [day for day in others if start <= to_epoch_micros(day.first_put) < end]:
            yield from derive_days(context, days)


def _still_accepted(day: DerivedDay, before: Iterable[PeriodFinding]) -> DerivedDay:
    """Accept the failures that were accepted before, unless more messages have them now."""
    allowed = {
        finding.key: finding.actual or 0
        for finding in before
        if finding.is_accepted and finding.feed == day.row.feed
    }
    failures = [finding for finding in day.findings if finding.kind == FindingKind.UNDELIVERED]
    by_key = group_by(failures, lambda finding: finding.key)
    covered = {
        key
        for key, own in by_key.items()
        if sum(finding.actual or 0 for finding in own) <= allowed.get(key, -1)
    }
    added = sum(each.actual or 0 for key in covered for each in by_key[key] if not each.is_accepted)
    counts = replace(day.row.counts, accepted=round(day.row.counts.accepted + added, 6))
    findings = [
        replace(finding, is_accepted=True) if finding.key in covered else finding
        for finding in day.findings
    ]
    return DerivedDay(replace(day.row, counts=counts), findings)


def _changes_of_day(
    context: Context, day: date, others: Mapping[date, Day], job: JobFindings | None
) -> list[PeriodFinding]:
    """Return the changes of choice on a day, and on the days without puts before it."""
    zone = context.zone
    span = span_of_day(day, zone)
    if previous := max((other for other in others if other < day), default=None):
        span = replace(span, since=span_of_day(previous, zone).until)
    # A job also lists the changes that came between the previous job's puts and its own.
    if job and job.found and job.span == span and all(_is_on(each, span) for each in job.changes):
        changes = job.changes
    else:
        changes = list_choice_changes(context.lake.during(span), context.routed_rule_set)
    return [change.as_finding(zone) for change in changes]


def _is_on(change: ChoiceChange, span: TimeSpan) -> bool:
    return span.overlaps(TimeSpan.including(change.at, change.at))


def _with_standing(
    context: Context,
    days: Mapping[date, Day],
    backlog: Sequence[Doubt],
    unchecked: TimeRanges,
    breaches: Sequence[PeriodFinding] = (),
) -> dict[date, Day]:
    """Add the ledger's findings, and the days that have only those. Give each its verdict."""
    lake = context.lake
    zone = context.zone
    kinds = LAKE_FINDERS.keys() - {DoubtKind.NOT_ROUTED}
    stored = [doubt for doubt in stored_doubts(lake) if doubt.kind in kinds]
    placed = sum(
        finding.actual or 0
        for rows in days.values()
        for finding in rows.findings
        if finding.subject == DoubtKind.NOT_ROUTED
    )
    # If the days of some unrouted puts are not known, they can be any.
    unplaced = [doubt for doubt in backlog if placed < (doubt.size or 0)]
    doubts = [finding_of_doubt(doubt) for doubt in (*stored, *unplaced)]
    quiet = {
        (day, feed): replace(QUIET_PERIOD.during(span_of_day(day, zone)), feed=feed)
        for day, feed in allowed_empty_days(context)
    }

    rows: dict[date, dict[str, DayVerdict]] = defaultdict(dict)
    for day, own in days.items():
        for row in own.verdicts:
            rows[day][row.feed] = row
    horizon = expired_before(lake)
    first_day = day_of(horizon, zone) if horizon else date.min
    without_puts = [*quiet, *days_in_doubt(doubts, max(rows, default=None), zone)]
    for day, feed in sorted(without_puts, key=lambda pair: pair[1] is None):
        if day >= first_day and (feed is not None or not rows[day]):
            rows[day].setdefault(feed or "", DayVerdict(day, feed or ""))

    standing = [*doubts, *breaches, *(each.finding for each in read_gate_findings(lake))]
    dated: list[tuple[date, PeriodFinding]] = []
    for day, by_feed in rows.items():
        findings = [*days.get(day, NO_DAY).findings]
        findings += findings_of_day(list(by_feed.values()), standing, zone)
        for row in by_feed.values():
            routed = row.puts_span if row.counts.messages else None
            findings += outdated_gates(routed, unchecked, row.feed, zone)
            if row.first_put is None and (day, row.feed) in quiet:
                findings.append(quiet[day, row.feed])
        dated += ((day, finding) for finding in dict.fromkeys(findings))

    # An outage can last for days.
    joined = with_joined_episodes([finding for _, finding in dated])
    by_day: dict[date, list[PeriodFinding]] = defaultdict(list)
    for (day, _), finding in zip(dated, joined, strict=True):
        by_day[day].append(finding)
    return {
        day: Day([_with_verdict(row, by_day[day]) for row in by_feed.values()], by_day[day])
        for day, by_feed in rows.items()
    }


def _with_verdict(row: DayVerdict, findings: Iterable[PeriodFinding]) -> DayVerdict:
    own = (finding for finding in findings if finding.concerns(row.feed))
    verdict = PeriodVerdict(row.counts).with_findings(own)
    return replace(row, verdict=verdict.verdict, headline=verdict.headline, detail=verdict.detail)
