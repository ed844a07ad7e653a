"""Find the puts that never reached the lake: a silent sender, a missing day or a stopped feed.

The comparison needs weeks of counts. So only jobs make it, and other readers use its stored result.

Each feed is compared with itself, so that another feed of the same sender cannot hide its loss. The
whole lake is compared too, for the puts without a feed and for an end of all puts.

In this module an integer `day` or `hour` is counted from 1970 in the lake's time zone, as in
`volumes`.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, timedelta, tzinfo
from itertools import chain, islice, takewhile
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import functions as F

from clwl_spark.errors import first_names
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.feed_senders import read_feed_volume
from clwl_spark.lakehouse.counts.reading import as_routed, current_counts
from clwl_spark.lakehouse.coverage.feeds import feed_loads
from clwl_spark.lakehouse.coverage.rest_days import rest_days
from clwl_spark.lakehouse.coverage.schedules import with_stored_schedule
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.sizing import sized_for_counts
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.lakehouse.stored_snapshots.repeats import read_repeats
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind, of_kind
from clwl_spark.lakehouse.summary.given_up import given_up_days
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.stopped_feeds import is_retired
from clwl_spark.lakehouse.summary.volumes import (
    ALL_SENDERS,
    HISTORY_DAYS,
    HOURS,
    WEEK,
    PutsByHour,
    Shortfall,
    VolumeRule,
    find_learning,
    find_shortfalls,
    has_stopped,
)
from clwl_spark.mq.text.lists import other_than
from clwl_spark.rows import Row, without_empty
from clwl_spark.settings import Settings
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import (
    CAPTURE_LOG,
    CLUSTER_CHANNELS,
    QUEUE_MANAGERS,
    RUNS,
    SNAPSHOTS,
    TABLE_CAPTURES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import PATH_ID, STEP, WEIGHT
from clwl_spark.tables.days import from_local, local_sql, to_local
from clwl_spark.tables.loading import FEED_LABEL
from clwl_spark.tables.runs import NEWEST_PUT_TIME
from clwl_spark.tables.timestamps import HOUR, format_timestamp, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan

_KINDS: Final = (DoubtKind.MISSING_PUTS, DoubtKind.FEED_STOPPED)
_EPOCH: Final = date(1970, 1, 1)
_STARTED_AT: Final = "started_at"
_LIVE_FEED: Final = timedelta(days=2)
"""A feed is live if its puts are routed within this time. Otherwise it is a backfill."""


@dataclass(frozen=True, slots=True)
class _Source:
    """The puts of one feed, or of the whole lake if `feed` is blank.

    Attributes:
        loaded_until: as for `find_shortfalls`.
        stated_empty: the days without puts that the setting `max_empty_days` allows.
        resting: its days of rest, which the other working days of its first weeks do not predict.
    """

    feed: str
    senders: Mapping[str, PutsByHour]
    rule: VolumeRule
    loaded_until: Mapping[str, int]
    resting: frozenset[int]
    stated_empty: frozenset[int] = frozenset()

    @property
    def subject(self) -> str:
        return self.feed and FEED_LABEL + self.feed


def missing_puts(inquiry: Inquiry) -> list[Doubt]:
    """Return a doubt for each unusual silence, and each time of far too few puts."""
    return _of_period(inquiry, DoubtKind.MISSING_PUTS)


def stopped_feed(inquiry: Inquiry) -> list[Doubt]:
    """Return a doubt if new puts are overdue."""
    return _of_period(inquiry, DoubtKind.FEED_STOPPED)


def _of_period(inquiry: Inquiry, kind: DoubtKind) -> list[Doubt]:
    """Return the doubts of one kind about missing puts that concern the inquiry's period."""
    # `volume_doubts` is None until `check_volumes` has run for this inquiry.
    doubts = inquiry.stored_doubts if inquiry.volume_doubts is None else inquiry.volume_doubts
    # A job that reports only its own runs must report a new doubt even outside its period. That
    # period starts with the runs' first put, which can be later than the missing puts.
    return [
        doubt
        for doubt in doubts
        if doubt.kind == kind and (doubt.span.overlaps(inquiry.span) or _is_new(doubt, inquiry))
    ]


def _is_new(doubt: Doubt, inquiry: Inquiry) -> bool:
    return inquiry.only_runs and all(doubt.key != known.key for known in inquiry.stored_doubts)


def recheck_volumes(inquiry: Inquiry) -> Inquiry:
    """Run `check_volumes` only if the period has a doubt that its new puts may have resolved."""
    return check_volumes(inquiry) if missing_puts(inquiry) or stopped_feed(inquiry) else inquiry


def check_volumes(inquiry: Inquiry, *, expects_puts: bool = False) -> Inquiry:
    """Compare the number of puts with earlier weeks, and return the inquiry with the result.

    The result is in `volume_doubts`. The check starts a week before the inquiry's period, and
    stored doubts from before that are kept. If it cannot run, the inquiry is returned unchanged.

    Args:
        expects_puts: the caller is the daily job. Other lakes need not have a feed at all.
    """
    lake = inquiry.whole_lake
    zone = inquiry.context.zone
    # A share of 0 turns the check off.
    if not inquiry.context.settings.volume_min_share:
        return replace(inquiry, volume_doubts=())
    # Files in memory have no earlier weeks to compare with.
    newest_run = lake.memory is None and _run_of_newest_put(lake)
    if not newest_run:
        return inquiry

    stored = of_kind(inquiry.stored_doubts, *_KINDS)
    feed_stop_times = [doubt.since for doubt in of_kind(stored, DoubtKind.FEED_STOPPED)]
    # The check must cover the period, the newest put and any stored stop of the feed.
    times_to_check = (inquiry.span.since, newest_run[NEWEST_PUT_TIME], *feed_stop_times)
    first_day = _first_day_to_check(min(filter(None, times_to_check)), stored, zone)
    # The weeks before that are read too, to compare with.
    history_start = _midnight(first_day - HISTORY_DAYS - 1, zone)
    senders = _read_volumes(lake, history_start)
    if not senders:
        return inquiry
    feeds = list(_read_feeds(inquiry, history_start))
    senders = _without_retired(lake, senders, feeds) or senders
    rule = _rule_of_lake(inquiry, senders, feeds)
    last_day = max([_newest_hour(senders) // HOURS, *chain(*(feed.resting for feed in feeds))])
    resting = _rest_days(senders, last_day)
    whole = _Source("", senders, rule, _waiting_senders(feeds, senders), resting)

    # Keep the stored doubts that begin before `first_day`, and find later shortfalls afresh.
    start = _midnight(first_day, zone)
    doubts = [doubt for doubt in stored if doubt.since and doubt.since < start]
    learning = {}
    # The whole lake comes last, so that it reports only what no feed has.
    for source in (*feeds, whole):
        doubts += _new_doubts(inquiry, source, first_day, doubts)
        learning[source.feed] = _learning_senders(inquiry, source)
    # A stop that a job has stored shows that this lake has a feed, whoever the caller is.
    is_expected = expects_puts or feed_stop_times
    if is_expected and has_stopped(senders, _hour(_feed_time(lake, newest_run), zone), whole.rule):
        doubts.append(_stop_doubt(senders, zone))
    return replace(inquiry, volume_doubts=doubts, learning_senders=learning)


def _first_day_to_check(start: datetime, stored: Sequence[Doubt], zone: tzinfo) -> int:
    """Return the day on which the check begins, which is normally a week before `start`.

    It begins earlier if a stored doubt from before then is still open at `start`.
    """
    # New puts can end a stored doubt, however long ago it began.
    open_since = [doubt.since for doubt in stored if doubt.span.overlaps(TimeSpan(start))]
    week_before = start - timedelta(days=WEEK)
    checked_from = min(filter(None, (week_before, *open_since)))
    return max(_hour(checked_from, zone) // HOURS, 0)


def _new_doubts(
    inquiry: Inquiry, source: _Source, first_day: int, known: Sequence[Doubt]
) -> list[Doubt]:
    """Return the doubts about a source from `first_day` on that the `known` ones do not cover.

    Retired senders and those of the setting `volume_ignored_senders` are left out.
    """
    zone = inquiry.context.zone
    ignored = set(inquiry.context.settings.volume_ignored_senders)
    ignored |= source.senders.keys() - _current_qmgrs(inquiry.whole_lake)
    # Each sender's latest end comes last, so no hour is reported twice.
    ends = sorted(
        (doubt.qmgr, _hour(doubt.until, zone))
        for doubt in known
        if doubt.until and doubt.subject == source.subject
    )
    shortfalls = find_shortfalls(
        source.senders,
        first_day * HOURS,
        source.rule,
        ignored=ignored,
        known_until=dict(ends),
        loaded_until=source.loaded_until,
    )
    found = (
        _shortfall_doubt(shortfall, source, zone)
        for shortfall in shortfalls
        if not source.resting >= {hour // HOURS for hour in range(shortfall.since, shortfall.until)}
    )
    return [doubt for doubt in found if not _is_covered(doubt, known)]


def _is_covered(doubt: Doubt, known: Iterable[Doubt]) -> bool:
    """Return whether a doubt about the whole lake repeats one about a feed, or the reverse."""
    return any(
        (other.kind, other.qmgr) == (doubt.kind, doubt.qmgr)
        and bool(other.subject) != bool(doubt.subject)
        and doubt.span & other.span == doubt.span
        for other in known
    )


def _learning_senders(inquiry: Inquiry, source: _Source) -> list[str]:
    """Return the senders whose last day in the period has nothing to be compared with yet."""
    end = inquiry.span.until or datetime.now(UTC) + _LIVE_FEED
    last_hour = min(
        _newest_hour(source.senders), _hour(end - timedelta.resolution, inquiry.context.zone)
    )
    names = find_learning(source.senders, last_hour // HOURS, source.rule)
    return other_than(names, *inquiry.context.settings.volume_ignored_senders)


def _read_feeds(inquiry: Inquiry, since: datetime) -> Iterator[_Source]:
    """Yield each feed that has puts since some time. A day that it has not delivered is quiet."""
    zone = inquiry.context.zone
    for feed, loads in sorted(feed_loads(inquiry.whole_lake).items()):
        volume = read_feed_volume(loads, since, zone)
        if volume.puts and volume.delivered:
            settings = with_stored_schedule(inquiry.context, feed).settings
            stated_empty = _stated_empty_days(volume.puts, settings)
            rule = volume_rule(settings, volume.undelivered_days(zone) | stated_empty)
            # An export that breaks off has few puts, but its period says how far it should reach.
            # The empty days after that are holes of the feed.
            end_of_day = (_newest_hour(volume.puts) // HOURS + 1) * HOURS
            last_hour = to_local(volume.delivered.end - 1, zone) // HOUR
            end = min(last_hour + 1, end_of_day)
            resting = _rest_days(volume.puts, last_hour // HOURS)
            yield _Source(feed, volume.puts, rule, {ALL_SENDERS: end}, resting, stated_empty)


def _without_retired(
    lake: Lake, senders: Mapping[str, PutsByHour], feeds: Iterable[_Source]
) -> dict[str, PutsByHour]:
    """Subtract the puts of the feeds that have ended, so that they are no longer the usual ones."""
    loads = feed_loads(lake)
    remaining = dict(senders)
    for feed in feeds:
        if is_retired(lake, feed.feed, loads[feed.feed]):
            for qmgr, puts in feed.senders.items():
                remaining[qmgr] = Counter(remaining.get(qmgr)) - Counter(puts)
    return without_empty(remaining)


def _waiting_senders(feeds: Iterable[_Source], senders: Mapping[str, PutsByHour]) -> dict[str, int]:
    """Return the hour up to which the senders are loaded whose feed is at most a day behind.

    Feeds have their own jobs, and the first one of a night must not miss the others' puts.
    """
    newest = _newest_hour(senders)
    ends: dict[str, int] = {}
    for feed in sorted(feeds, key=lambda feed: -feed.loaded_until[ALL_SENDERS]):
        end = feed.loaded_until[ALL_SENDERS]
        days = range(end // HOURS, newest // HOURS + 1)
        if end <= newest and len(days) - feed.rule.count_quiet_days(end, newest + 1) <= 1:
            ends |= dict.fromkeys(feed.senders, end)
    return ends


def _newest_hour(senders: Mapping[str, PutsByHour]) -> int:
    return max(map(max, senders.values()))


@dataclass(frozen=True, slots=True)
class _QuietDays:
    """The days since 1970 that the setting `volume_quiet_days` lists, and the `excused`."""

    settings: Settings
    excused: Container[int] = ()

    def __contains__(self, day: object) -> bool:
        return day in self.excused or (
            isinstance(day, int) and self.settings.is_quiet_day(_EPOCH + timedelta(days=day))
        )


def _rule_of_lake(
    inquiry: Inquiry, senders: Mapping[str, PutsByHour], feeds: Iterable[_Source]
) -> VolumeRule:
    """Return the rule with the job's quiet days. A day that was given up counts as one."""
    context = with_stored_schedule(inquiry.context)
    excused = {(day - _EPOCH).days for day in given_up_days(inquiry.whole_lake, context.zone)}
    excused |= _stated_empty_days(senders, context.settings)
    excused.update(*(feed.stated_empty for feed in feeds))
    return volume_rule(context.settings, excused)


def _busy_days(senders: Mapping[str, PutsByHour]) -> set[int]:
    return {hour // HOURS for by_hour in senders.values() for hour in by_hour}


def _rest_days(senders: Mapping[str, PutsByHour], last_day: int) -> frozenset[int]:
    busy = {_EPOCH + timedelta(days=day) for day in _busy_days(senders)}
    days = {_EPOCH + timedelta(days=day) for day in range((min(busy) - _EPOCH).days, last_day + 1)}
    return frozenset((day - _EPOCH).days for day in rest_days(busy, days - busy))


def _stated_empty_days(senders: Mapping[str, PutsByHour], settings: Settings) -> frozenset[int]:
    """Return the first `max_empty_days` of each silence, among the days that could have puts."""
    busy = _busy_days(senders)
    weekdays = {day % WEEK for day in busy}
    quiet = _QuietDays(settings)
    empty: set[int] = set()
    for last in busy:
        silence = takewhile(lambda day: day not in busy, range(last + 1, last + HISTORY_DAYS))
        unexpected = (day for day in silence if day % WEEK in weekdays and day not in quiet)
        empty.update(islice(unexpected, settings.max_empty_days))
    return frozenset(empty)


def may_all_be_empty(context: Context, days: Sequence[date]) -> bool:
    """Return whether a lake need not have puts on some days, which follow that of its newest."""
    unstated = {day for day in days if not context.settings.is_quiet_day(day)}
    if len(unstated) > context.settings.max_empty_days:
        since = _midnight((days[0] - _EPOCH).days - HISTORY_DAYS, context.zone)
        senders = _read_volumes(context.for_all_time().lake, since)
        busy = {_EPOCH + timedelta(days=day) for day in _busy_days(senders)}
        started = min(busy, default=date.max)
        week_before = {day - timedelta(days=WEEK) for day in days} - busy
        unstated -= rest_days(busy, unstated | {day for day in week_before if day > started})
    return len(unstated) <= context.settings.max_empty_days


def volume_rule(settings: Settings, excused: Container[int] = ()) -> VolumeRule:
    """Convert the settings to whole hours, and to days since 1970."""
    hour = timedelta(hours=1)
    return VolumeRule(
        min_share=settings.volume_min_share,
        min_puts=settings.volume_min_puts,
        delay_hours=settings.feed_delay // hour,
        max_silence_hours=settings.feed_max_silence // hour,
        quiet_days=_QuietDays(settings, excused),
    )


def _hour(time: datetime, zone: tzinfo) -> int:
    return to_local(to_epoch_micros(time), zone) // HOUR


def _start_of(hour: int, zone: tzinfo) -> datetime:
    return from_epoch_micros(from_local(hour * HOUR, zone))


def _midnight(day: int, zone: tzinfo) -> datetime:
    return _start_of(day * HOURS, zone)


def _run_of_newest_put(lake: Lake) -> Row | None:
    """Return the first run that routed the lake's newest put; None if no run has put times.

    A put that is dated days after its own run suggests a wrong clock. Such a run counts only if
    there is no other.
    """
    runs = lake.in_memory(RUNS.name, names=[_STARTED_AT, NEWEST_PUT_TIME]).drop_null()
    in_order = runs.sort_by(_STARTED_AT).to_pylist()
    credible = [run for run in in_order if run[NEWEST_PUT_TIME] < run[_STARTED_AT] + _LIVE_FEED]
    return max(credible or in_order, key=lambda run: run[NEWEST_PUT_TIME], default=None)


def _read_volumes(lake: Lake, since: datetime) -> Mapping[str, PutsByHour]:
    """Return the number of puts from a time on, as {sender: {hour: puts}}."""
    # One put with a wrong clock must not make the days up to it look missing.
    zone = lake_zone(lake)
    end = _midnight(_hour(datetime.now(UTC) + _LIVE_FEED, zone) // HOURS, zone)
    period = lake.during(TimeSpan(since, end))
    counts, paths = current_counts(period)
    # The counts are by path. A path's first row names the queue manager on which its puts are made.
    first_steps = paths.where(F.col(STEP) == 1).select(PATH_ID, c.QMGR)
    hours = F.floor(F.expr(local_sql(c.PUT_TIME, zone)) / HOUR).alias("hour")
    sums = as_routed(counts).join(first_steps, PATH_ID).groupBy(c.QMGR, hours).agg(F.sum(WEIGHT))
    with sized_for_counts(period):
        volumes = sums.collect()
    senders: dict[str, dict[int, int]] = defaultdict(dict)
    for qmgr, hour, puts in volumes:
        senders[qmgr][int(hour)] = puts
    return senders


def _current_qmgrs(lake: Lake) -> set[str]:
    """Return the queue managers of the newest snapshot. The others have been retired."""
    newest = [ref.snapshot_id for ref in snapshot_catalog(lake).refs[-1:]]
    tables = (QUEUE_MANAGERS, CLUSTER_CHANNELS)
    names = (lake.in_memory(table.name, c.SNAPSHOT_ID, newest)[c.QMGR] for table in tables)
    return set().union(*map(pa.ChunkedArray.to_pylist, names))


def _feed_time(lake: Lake, newest_run: Row) -> datetime:
    """Return the time up to which the lake should have received puts.

    For a live feed that is now. In a backfill of old data, it is the latest time that is shown by a
    capture that was ingested after the newest put was routed, or else the time of that put.
    """
    newest_put: datetime = newest_run[NEWEST_PUT_TIME]
    routed_at = newest_run[_STARTED_AT]
    if routed_at - newest_put < _LIVE_FEED:
        return datetime.now(UTC)
    snapshots = lake.in_memory(SNAPSHOTS.name).filter(pc.field(c.LOADED_AT) > routed_at)
    times = [newest_put, *_stated_times(lake, snapshots[c.SNAPSHOT_ID].to_pylist())]
    captures = list(column_tuples(snapshots, c.VALID_FROM, c.LOADED_AT, c.BASE))
    for repeat in read_repeats(lake):
        if repeat.loaded_at > routed_at:
            times += repeat.stated_times
            captures.append((repeat.start, repeat.loaded_at, None))
    for start, loaded_at, base in captures:
        if start and start < routed_at:
            times.append(start)
        # A later start may only be the time of the ingest, which says nothing about the data's
        # time. For a full capture, add the time that has passed since the last put was routed.
        elif start and start <= loaded_at and not base:
            times.append(newest_put + (start - routed_at))
    return min(max(times), datetime.now(UTC))


def _stated_times(lake: Lake, snapshot_ids: Sequence[str]) -> list[datetime]:
    """Return the times that some snapshots' dumps state in a header, or tables in a column."""
    log = lake.in_memory(CAPTURE_LOG.name, c.SNAPSHOT_ID, snapshot_ids)
    dumps = log.filter(pc.field("has_footer").is_valid())
    tables = lake.in_memory(TABLE_CAPTURES.name, c.SNAPSHOT_ID, snapshot_ids)
    histories = tables.filter(pc.field("fingerprint") != "")
    times = dumps["captured_at"].to_pylist() + histories["captured_at"].to_pylist()
    return list(filter(None, times))


def _shortfall_doubt(shortfall: Shortfall, source: _Source, zone: tzinfo) -> Doubt:
    # A shortfall without senders was found only in the sum of them all.
    names = shortfall.senders or sorted(source.senders)
    since = _start_of(shortfall.since, zone).astimezone(zone)
    until = _start_of(shortfall.until, zone).astimezone(zone)
    end = f"{until:%R}" if until.date() == since.date() else f"{until:%A %F %R}"
    count = f"only {shortfall.puts:,}" if shortfall.puts else "none"
    return Doubt(
        DoubtKind.MISSING_PUTS,
        f"{source.subject or 'the lake'} has {count} of the usual {shortfall.usual:,} puts of "
        f"{first_names(names)} from {since:%A %F %R} to {end} {zone}",
        "Load the missing records. If there are none, use the setting volume_quiet_days, "
        "max_empty_days or volume_ignored_senders",
        since.astimezone(UTC),
        until.astimezone(UTC),
        qmgr=names[0] if len(names) == 1 else "",
        subject=source.subject,
        size=shortfall.usual - shortfall.puts,
    )


def _stop_doubt(senders: Mapping[str, PutsByHour], zone: tzinfo) -> Doubt:
    """Build the doubt that the feed has stopped. It starts at the midnight after the last put."""
    newest_hour = _newest_hour(senders)
    last_seen = format_timestamp(_start_of(newest_hour + 1, zone), "seconds")
    return Doubt(
        DoubtKind.FEED_STOPPED,
        f"no puts have come from {first_names(sorted(senders))} since {last_seen}",
        "Check the export of the records, and load the missing days",
        _midnight(newest_hour // HOURS + 1, zone),
    )
