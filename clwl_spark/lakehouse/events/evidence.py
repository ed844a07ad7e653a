"""Put everything that is known about the time between two captures into one series.

The *facts* are the period's events, and the changes and statuses that the next capture dates within
it.

A snapshot's *base* is the one from which it copies whatever its own files lack. A period's times
are in microseconds, and an event's time AT is a datetime.
"""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from functools import partial
from itertools import filterfalse
from operator import itemgetter
from typing import Any

from clwl_spark.lakehouse.events.alterations import Alterations
from clwl_spark.lakehouse.events.changes import (
    Estate,
    changed_table,
    is_status_event,
    lacks_clusters,
)
from clwl_spark.lakehouse.events.differences import CapturePair
from clwl_spark.lakehouse.events.gaps import Gap, GapKind, joined
from clwl_spark.lakehouse.events.outages import CAPTURE, OutageReader, is_down
from clwl_spark.lakehouse.events.periods import Events, Period
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.capture_log import capture_time
from clwl_spark.lakehouse.stored_snapshots.fact_times import FactTimes
from clwl_spark.mq.vocabulary import STATUS_TIERS
from clwl_spark.routing.paths.network import Network
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import STATUS_TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, ORIGIN
from clwl_spark.tables.timestamps import LAST, from_epoch_micros, to_epoch_micros


class Evidence:
    """The facts of a period, and the estate that they change."""

    def __init__(self, lake: Lake, period: Period, events: Events) -> None:
        self._period = period
        self._gaps: list[Gap] = []
        # The snapshot does not reflect these earlier events, because it has no status, its status
        # is copied from its base, or its definitions or statuses were taken before it starts.
        earlier = [
            *_continued_outages(lake, period, events),
            *_inherited_events(lake, period, events),
            *_events_since_definitions(period, events),
            *_events_since_status(lake, period, events),
        ]
        start = from_epoch_micros(period.start)
        self._facts = [event | {AT: start} for event in earlier]
        self._facts += events.between(period.start, period.end)
        capture = Network(Snapshot.of(lake, period.head.snapshot_id), {})
        following = None
        if period.next and period.next.repeat:
            following = capture
            times = FactTimes.read(lake, period.next.repeat.name)
            self._add_early_statuses(following, times)
        elif period.next:
            following = Network(Snapshot.of(lake, period.next.snapshot_id), {})
            self._add_next_capture(lake, capture, following)
        self.estate = Estate(lake, capture.snapshot, self._facts)
        self._outages = OutageReader(self.estate, capture, following, start)

    def _add_next_capture(self, lake: Lake, capture: Network, following: Network) -> None:
        """Add the changes and statuses that the next capture dates within this period."""
        times = FactTimes.read(lake, following.snapshot_id)
        # A snapshot has no zones if the user has stated that its changes were made at its start.
        if times.zones:
            start = from_epoch_micros(self._period.start)
            end = from_epoch_micros(self._period.end)
            # A change that an event reports needs no dating. An event that names a namelist in
            # place of the clusters does not report it completely.
            recorded = [
                event
                for event in self._facts
                if not is_status_event(event) and not lacks_clusters(event)
            ]
            both_times = (FactTimes.read(lake, self._period.capture), times)
            pair = CapturePair(capture, following)
            last_seen = partial(capture_time, lake, self._period.capture)
            alterations = Alterations(pair, start, end, both_times, last_seen)
            changes, self._gaps = alterations.find(recorded)
            self._facts += changes
        self._add_early_statuses(following, times)

    def _add_early_statuses(self, following: Network, times: FactTimes) -> None:
        """Add the statuses of the next capture that were taken before it starts."""
        if times.statuses:
            # They come first, so that an event of the same second outranks them.
            self._facts = [*_early_statuses(following, times, self._period), *self._facts]
        # At the same time, configuration events come before channel events.
        self._facts.sort(key=lambda event: (event[AT], is_status_event(event)))

    def changes(self) -> Iterator[Row]:
        """Yield the events to apply to `estate`, in order.

        Apply each one before you take the next, because the next depends on the current statuses.
        """
        return self._outages.read(self._facts)

    def gaps(self) -> list[Gap]:
        """Return what the facts leave open, once they have all been applied."""
        gaps = [*self._gaps, *self._outages.gaps]
        # An event has put these objects into a namelist's clusters, without naming them.
        for (qmgr, name), since in self.estate.without_clusters.items():
            gaps.append(Gap(GapKind.UNKNOWN_CLUSTERS, since, None, qmgr, name))
        # An open gap ends with the period. The last period has no end, which LAST stands for.
        end = None if self._period.end == LAST else from_epoch_micros(self._period.end)
        return [gap._replace(until=gap.until or end) for gap in joined(gaps)]


def _continued_outages(lake: Lake, period: Period, events: Events) -> list[Row]:
    """Return the scraped outages that last into a period, where its snapshot has no status."""
    outages = events.scraped_outages(period.start)
    if not outages:
        return []
    captured = {qmgr for qmgr, *_ in _statuses(lake, period.head.snapshot_id)}
    return [outage for outage in outages if outage[c.QMGR] not in captured]


def _events_since_definitions(period: Period, events: Events) -> Iterator[Row]:
    """Yield the configuration events that a snapshot's definitions are too old to include (S10).

    A table can have been captured before its snapshot starts. The events in between are repeated at
    that start.
    """
    since = min(period.defined_at.values(), default=period.start)
    for event in filterfalse(is_status_event, events.between(since, period.start)):
        captured_at = period.defined_at.get(changed_table(event), since)
        if captured_at <= to_epoch_micros(event[AT]):
            yield event


def _events_since_status(lake: Lake, period: Period, events: Events) -> Sequence[Row]:
    """Return the channel events that a snapshot's statuses are too old to include.

    A status can have been taken before its snapshot starts. The events in between are repeated at
    that start.
    """
    earlier = events.between(period.first_status, period.start)
    if not earlier:
        return []
    times = FactTimes.read(lake, period.capture)
    repeated = []
    for event in earlier:
        # There is no such time for an event without a channel, or if the status was taken at the
        # snapshot's start.
        taken_at = event.get(c.CHANNEL) and times.status_time(event[c.QMGR], event[c.CHANNEL])
        if taken_at and taken_at <= to_epoch_micros(event[AT]):
            repeated.append(event)
    return repeated


def _early_statuses(following: Network, times: FactTimes, period: Period) -> Iterator[Row]:
    """Yield the statuses of the next capture that were taken within a period, as events.

    `following` is that capture, and `times` says when its statuses were taken. The origin CAPTURE
    distinguishes them from real events.
    """
    for table in STATUS_TABLES:
        for row in following.snapshot.select(table).to_pylist():
            time = times.status_time(row[c.QMGR], row[c.CHANNEL]) or period.end
            # A status such as BINDING shows neither that a channel works nor that it is down.
            is_settled = is_down(row[c.STATUS]) or STATUS_TIERS.get(row[c.STATUS]) == 1
            # A status with a backlog (XQMSGSA) needs no event. That number already shows which of
            # the last messages are waiting (P60).
            if period.start < time < period.end and is_settled and not row[c.BACKLOG]:
                yield row | {AT: from_epoch_micros(time), ORIGIN: CAPTURE}


def _inherited_events(lake: Lake, period: Period, events: Events) -> list[Row]:
    """Return the earlier channel events that still apply to a snapshot created with --base.

    Such a snapshot copies the statuses that its own files lack from its base. The copies do not
    reflect the events since the base's start, so those events are repeated at this period's start.
    The base may itself have a base, back to the time `inherited_from`.
    """
    earlier_events = events.between(period.inherited_from, period.start)
    undecided = list(filter(is_status_event, earlier_events))
    heads = {head.snapshot_id: head for head in snapshot_catalog(lake).ordered}
    inherited: list[Row] = []
    head = period.head
    # Go back from base to base. Stop at a snapshot that events have derived, which has
    # `changed_tables`. A channel's earlier events are dropped once a snapshot has captured its
    # status again.
    while undecided and head.changed_tables is None and head.base in heads:
        base = heads.pop(head.base)
        # A status that was only copied from the base is the same in both, including its source
        # file.
        differing = _statuses(lake, head.snapshot_id) ^ _statuses(lake, base.snapshot_id)
        captured = {(qmgr, channel) for qmgr, channel, _status, _source in differing}
        undecided = [
            event for event in undecided if (event[c.QMGR], event[c.CHANNEL]) not in captured
        ]
        # The events since the base's start are inherited. Earlier ones depend on its own base.
        first = bisect_left(undecided, from_epoch_micros(base.valid_from or 0), key=itemgetter(AT))
        inherited = undecided[first:] + inherited
        undecided = undecided[:first]
        head = base
    return inherited


def _statuses(lake: Lake, snapshot_id: str) -> set[tuple[Any, ...]]:
    statuses: set[tuple[Any, ...]] = set()
    for table in STATUS_TABLES:
        rows = lake.in_memory(table, c.SNAPSHOT_ID, [snapshot_id])
        statuses.update(column_tuples(rows, c.QMGR, c.CHANNEL, c.STATUS, c.SOURCE))
    return statuses
