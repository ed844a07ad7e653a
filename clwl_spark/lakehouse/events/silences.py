"""Find the times in which the events show no running channel, or may have been lost (S7).

A *normal stop* is an event with the status INACTIVE.

The timeline counts an idle channel as able to send. These times matter only if messages need it.

A *span* is the time that the caller asks about. An event with a blank channel reports that the
queue manager itself starts (RUNNING) or ends. DEFAULT_STATUS is INACTIVE.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from functools import cache, partial
from itertools import chain, zip_longest
from operator import itemgetter
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.events.periods import Period, snapshot_periods
from clwl_spark.lakehouse.events.start_commands import resolve_starts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.fact_times import FactTimes
from clwl_spark.lakehouse.stored_snapshots.scrapes import IS_SCRAPE
from clwl_spark.mq.traffic.events import Origin
from clwl_spark.mq.vocabulary import DEFAULT_STATUS
from clwl_spark.routing.paths.network import Network
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import CLUSTER_CHANNELS, FAILED_STARTS, STATUS_EVENTS, STATUS_TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, ORIGIN
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import TimeSpan

_RUNNING: Final = "RUNNING"
_MARGIN: Final = timedelta(minutes=5)
"""For the difference between clocks, and the time that a channel takes to start."""
_RETRY_INTERVAL: Final = timedelta(minutes=20)
"""The default LONGTMR. A channel that still cannot start has failed again by then."""
_FETCH_INTERVAL: Final = timedelta(days=1)
"""A site that collects events is assumed to fetch them at least this often."""


class Sender(NamedTuple):
    """The sending end of a channel.

    Attributes:
        hop_name: its name if it is a cluster channel, and otherwise its transmission queue.
        qmgrs: those that put to that queue: several if it is shared.
        reports_starts: its queue manager has CHLEV(ENABLED).
    """

    hop_name: str
    qmgrs: tuple[str, ...]
    partner: str = ""
    reports_starts: bool = False


class Silence(NamedTuple):
    """A time in which a channel did not run, or in which a queue manager's events may be lost.

    Attributes:
        channel: blank = it concerns the queue manager.
        event_time: when the channel stopped or failed to start, or the queue manager became active.
        has_failed: the channel tried to start, so it was not merely idle.
    """

    qmgr: str
    channel: str
    hop_name: str
    event_time: datetime
    since: datetime
    until: datetime
    has_failed: bool = False


class _SignOfLife(NamedTuple):
    """A sender's event, or a time at which it can have started without one.

    Attributes:
        is_start: an event reports a start then.
    """

    time: datetime
    is_start: bool


def idle_times(
    sender: Sender, events: Sequence[Row], other_starts: Sequence[datetime], last_event: datetime
) -> Iterator[Silence]:
    """Yield the times from each normal stop of a sender until it is known to have run again.

    Args:
        events: its events, by time.
        other_starts: when it can have started without an event: a capture shows that it is not
            idle, or its partner has become active.
        last_event: the time of its queue manager's latest event. Later ones may not be loaded.
    """
    for stop, following in zip_longest(events, events[1:]):
        if stop[c.STATUS] != DEFAULT_STATUS:
            continue
        # Without a later event, the silence lasts until further events would have been fetched.
        next_event_at = following[AT] if following else last_event + _FETCH_INTERVAL
        later_starts = [time for time in other_starts if time > stop[AT]]
        since = stop[AT] + _MARGIN
        until = min([next_event_at, *later_starts]) - _MARGIN
        # The lack of a start event proves nothing unless this sender's starts are reported.
        next_is_start = following is not None and following[c.STATUS] == _RUNNING
        are_starts_reported = next_is_start or sender.reports_starts
        if since < until and are_starts_reported:
            yield from _silences_of(sender, stop, since, until, has_failed=False)


def _silences_of(
    sender: Sender, event: Row, since: datetime, until: datetime, *, has_failed: bool
) -> Iterator[Silence]:
    """Yield the silence of a stop or a failed start for each queue manager that uses the sender."""
    for qmgr in sender.qmgrs:
        yield Silence(qmgr, event[c.CHANNEL], sender.hop_name, event[AT], since, until, has_failed)


def silent_times(
    sender: Sender,
    events: Sequence[Row],
    failures: Sequence[Row],
    other_starts: Sequence[datetime],
    last_event: datetime,
) -> list[Silence]:
    """Return a sender's `idle_times`, joined with the times in which it failed to start.

    `failures` are its rows of `failed_starts`. The other arguments are as in `idle_times`.
    """
    idle = idle_times(sender, events, other_starts, last_event)
    failed = _failed_times(sender, events, failures, other_starts, last_event)
    return _join_overlapping([*idle, *failed])


def _failed_times(
    sender: Sender,
    events: Sequence[Row],
    failures: Sequence[Row],
    other_starts: Sequence[datetime],
    last_event: datetime,
) -> Iterator[Silence]:
    """Yield the time from just before each failed start until the sender may have run again."""
    history = [_SignOfLife(event[AT], event[c.STATUS] == _RUNNING) for event in events]
    history += [_SignOfLife(time, is_start=False) for time in other_starts]
    history.sort()
    next_fetch = _SignOfLife(last_event + _FETCH_INTERVAL, is_start=False)
    for failure in failures:
        # The time ends shortly before the sender's next event or possible start, or else before
        # newer events are due to be loaded.
        failed_at = failure[AT]
        # Within one second, a stop precedes the failure, and a start follows it.
        position = bisect_left(history, _SignOfLife(failed_at, is_start=True))

        # The message that caused the attempt was put before it.
        since = failed_at - _MARGIN
        if position:
            since = max(since, history[position - 1].time)

        following = history[position] if position < len(history) else next_fetch
        until = following.time - _MARGIN
        # The sender can have started without an event, so only one retry interval is certain.
        if not (following.is_start or sender.reports_starts):
            until = min(until, failed_at + _RETRY_INTERVAL)
        if failed_at < until:
            yield from _silences_of(sender, failure, since, until, has_failed=True)


def _join_overlapping(silences: Iterable[Silence]) -> list[Silence]:
    """Join a sender's overlapping silences, so that no message is in two of them.

    The joined silence describes the first failed start among them, or else the last stop.
    """
    joined: list[Silence] = []
    for silence in sorted(silences, key=lambda silence: (silence.qmgr, silence.since)):
        if joined and joined[-1].qmgr == silence.qmgr and silence.since <= joined[-1].until:
            earlier = joined.pop()
            described = earlier if earlier.has_failed else silence
            until = max(earlier.until, silence.until)
            joined.append(described._replace(since=earlier.since, until=until))
        else:
            joined.append(silence)
    return joined


def times_of_lost_events(events: Sequence[Row]) -> Iterator[Silence]:
    """Yield the time before each start of a queue manager whose end has no event.

    A restart erases the nonpersistent events that were not fetched, including that of the end.

    Args:
        events: those of one queue manager and its channels, by time.
    """
    has_ended = False
    qmgr_events = [event for event in events if not event[c.CHANNEL]]
    for event in qmgr_events:
        is_active = event[c.STATUS] == _RUNNING
        if is_active and not has_ended:
            # Its channels can start just before it reports that it is active.
            fetched = [earlier[AT] for earlier in events if earlier[AT] < event[AT] - _MARGIN]
            # Events can be missing since the last one that was fetched, but for at most one
            # interval between fetches.
            since = max([event[AT] - _FETCH_INTERVAL, *fetched])
            yield Silence(event[c.QMGR], "", "", event[AT], since, event[AT] - _MARGIN)
        has_ended = not is_active


def find_silences(lake: Lake, span: TimeSpan) -> list[Silence]:
    """Return the silences that overlap a period."""
    events = lake.in_memory(STATUS_EVENTS.name).filter(~IS_SCRAPE)
    failures = lake.in_memory(FAILED_STARTS.name)
    # Only a normal stop can begin a silence, and only a queue manager's event shows a loss.
    is_telling = (pc.field(c.STATUS) == DEFAULT_STATUS) | (pc.field(c.CHANNEL) == "")
    if not (events.filter(is_telling).num_rows or failures.num_rows):
        return []
    captures = [period for period in snapshot_periods(lake).values() if _overlaps(period, span)]
    if not captures:
        return []

    is_command = pc.field(ORIGIN).isin([Origin.COMMAND.value]) & (pc.field(c.STATUS) == _RUNNING)
    reported = resolve_starts(events).filter(~is_command)
    by_qmgr = group_by(_events_around(reported, span), itemgetter(c.QMGR))
    silences: list[Silence] = []
    for qmgr_events in by_qmgr.values():
        silences += times_of_lost_events(qmgr_events)
    silences += _silent_senders(lake, captures, by_qmgr, _events_around(failures, span))
    return [
        silence for silence in silences if span.overlaps(TimeSpan(silence.since, silence.until))
    ]


def _overlaps(period: Period, span: TimeSpan) -> bool:
    has_end = period.next is not None
    ends_before = span.since and has_end and from_epoch_micros(period.end) <= span.since
    starts_after = span.until and from_epoch_micros(period.start) >= span.until
    # A snapshot that routing skips is never in force.
    return not (period.is_skipped or ends_before or starts_after)


def _events_around(events: pa.Table, span: TimeSpan) -> list[Row]:
    """Return the events within a span, in order of time.

    Each channel's last event before the span, and its first one after it, are included too.
    """
    if not events.num_rows:
        return []
    events = events.sort_by(AT)
    rows = events.select([c.QMGR, c.CHANNEL, AT]).to_pandas()
    times = rows.groupby([c.QMGR, c.CHANNEL])[AT]
    is_needed = rows[AT].notna()
    # An event is not needed if its channel's next one is before the span too, or its previous one
    # is after it. Without such a neighbour the comparison is false, so the event stays.
    if span.since:
        next_is_before = times.shift(-1) < span.since
        is_needed &= ~next_is_before
    if span.until:
        previous_is_after = times.shift(1) > span.until
        is_needed &= ~previous_is_after
    return list(events.filter(pa.array(is_needed)).to_pylist())


def _silent_senders(
    lake: Lake, captures: Sequence[Period], by_qmgr: dict[str, list[Row]], failures: Sequence[Row]
) -> Iterator[Silence]:
    """Yield the silences of each sender that has events or failed starts."""
    # The definitions of the last capture decide which channels are senders.
    network = Network(Snapshot.of(lake, captures[-1].head.snapshot_id), {})
    events_of = _group_by_sender(network, chain.from_iterable(by_qmgr.values()))
    failures_of = _group_by_sender(network, failures)
    with_events = chain.from_iterable((*events_of.values(), *failures_of.values()))
    not_idle_at = _times_not_idle(
        lake, captures, set(map(itemgetter(c.QMGR, c.CHANNEL), with_events))
    )
    for sender in events_of | failures_of:
        events = events_of.get(sender, [])
        failed_starts = failures_of.get(sender, [])
        channels = {(event[c.QMGR], event[c.CHANNEL]) for event in (*events, *failed_starts)}
        # The sender can have started without an event whenever a capture shows it other than idle.
        other_starts = [time for channel in channels for time in not_idle_at[channel]]
        other_starts += _starts_by_partner(events, by_qmgr.get(sender.partner, ()))
        # Anything after the latest event of its queue managers may not be loaded yet.
        latest = [by_qmgr[qmgr][-1] for qmgr, _ in channels if qmgr in by_qmgr]
        last_event = max(event[AT] for event in (*latest, *failed_starts))
        yield from silent_times(sender, events, failed_starts, other_starts, last_event)


def _starts_by_partner(events: Sequence[Row], partner_events: Sequence[Row]) -> list[datetime]:
    """Return the times at which a sender may have started unnoticed, judging by its partner.

    These are the times at which the partner's queue manager started or ended. There are none if the
    sender's own `events` include a start, because its starts are then reported.
    """
    if any(event[c.STATUS] == _RUNNING for event in events):
        return []
    return [event[AT] for event in partner_events if not event[c.CHANNEL]]


def _group_by_sender(network: Network, events: Iterable[Row]) -> dict[Sender, list[Row]]:
    """Return each sender's events by time. Those of receivers and clients are left out."""
    # Any channel that serves a transmission queue empties it, on any member that shares it.
    sender_of = cache(partial(_sender, network))
    in_order = sorted(events, key=itemgetter(AT))
    by_sender = group_by(in_order, lambda event: sender_of(event[c.QMGR], event[c.CHANNEL]))
    return {sender: rows for sender, rows in by_sender.items() if sender}


def _sender(network: Network, qmgr: str, channel: str) -> Sender | None:
    """Describe a channel's sending end; None if the channel is not a sender.

    The result is also None for a cluster channel whose name several queue managers receive on,
    because it then has an instance for each of them.
    """
    definition = network.channel(qmgr, channel)
    if definition.get(c.CHLTYPE) in ("SDR", "SVR"):
        # A hop names only the transmission queue of such a channel.
        xmitq = definition.get(c.XMITQ) or ""
        qmgrs = tuple(sorted(network.snapshot.hosts(qmgr, xmitq)))
        sender = Sender(xmitq, qmgrs, partner=network.other_end(qmgr, xmitq, "") or "")
    else:
        # Any other channel is a cluster sender if exactly one other queue manager has its CLUSRCVR.
        receivers = network.snapshot.lookup(CLUSTER_CHANNELS, c.CHANNEL, [channel])
        owners = {receiver[c.QMGR] for receiver in receivers}
        if len(owners) != 1 or qmgr in owners:
            return None
        sender = Sender(channel, (qmgr,), partner=owners.pop())
    levels = {network.attribute(member, "qmgr", member, "CHLEV") for member in sender.qmgrs}
    return sender._replace(reports_starts=levels == {"ENABLED"}) if sender.hop_name else None


def _times_not_idle(
    lake: Lake, captures: Sequence[Period], channels: set[tuple[str, str]]
) -> dict[tuple[str, str], list[datetime]]:
    """Return the times at which a capture shows some channels in a status other than INACTIVE.

    The key is (queue manager, channel). The capture after the last of `captures` is included.
    """
    starts = {period.head.snapshot_id: period.start for period in captures}
    if captures[-1].next:
        starts[captures[-1].next.snapshot_id] = captures[-1].end
    polls = {name: [(FactTimes.read(lake, name), start)] for name, start in starts.items()}
    for period in captures:
        for repeat in period.repeats:
            polls[repeat.snapshot_id].append((FactTimes.of(repeat.times), repeat.valid_from))
    times: dict[tuple[str, str], list[datetime]] = defaultdict(list)
    names = [c.SNAPSHOT_ID, c.QMGR, c.CHANNEL, c.STATUS]
    for table in STATUS_TABLES:
        statuses = lake.in_memory(table, c.SNAPSHOT_ID, list(starts), names=names)
        not_idle = statuses.filter(pc.field(c.STATUS) != DEFAULT_STATUS)
        for capture, qmgr, channel, _ in column_tuples(not_idle, *names):
            if (qmgr, channel) in channels:
                times[qmgr, channel] += [
                    from_epoch_micros(fact_times.status_time(qmgr, channel) or start)
                    for fact_times, start in polls[capture]
                ]
    return times
