"""Decide when an assertion is due, and which shares and standbys a maintenance window excuses."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from functools import reduce
from itertools import pairwise
from operator import or_
from zoneinfo import ZoneInfo

from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables.timestamps import from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.assertions.intent import Intent
from clwl_spark.tools.assertions.intent_checks.queue_names import QueueNames
from clwl_spark.tools.assertions.model import (
    Assertion,
    Fact,
    MaintenanceWindow,
    ShareFact,
    StandbyFact,
)


def can_be_excused(fact: Fact) -> bool:
    """Return whether a fact is about the balance of a queue. No other is ever excused."""
    is_queue_share = isinstance(fact, ShareFact) and not fact.request.is_topic
    return is_queue_share or isinstance(fact, StandbyFact)


def windows_of_whole(
    fact: Fact, windows: Sequence[MaintenanceWindow], queues: QueueNames
) -> list[MaintenanceWindow]:
    """Return the windows that excuse a fact for every queue that it matches."""
    if not can_be_excused(fact):
        return []
    assert isinstance(fact, ShareFact | StandbyFact)  # noqa: S101
    queue, host = (
        (fact.request.object_name, fact.to) if fact.kind == "share" else (fact.queue, fact.host)
    )
    rivals = [queues.rivals(name, host) for name in queues.matching(queue)]
    return [window for window in windows if rivals and all(window.qmgr in each for each in rivals)]


def times_of_windows(intent: Intent, windows: Iterable[MaintenanceWindow]) -> TimeRanges:
    return reduce(or_, map(intent.times_of, windows), NEVER)


def parts_within(times: TimeRanges, period: TimeSpan) -> list[TimeSpan]:
    return [span & period for span in times.spans() if span.overlaps(period)]


def cut_at(span: TimeSpan, others: Iterable[TimeRanges]) -> Iterator[TimeSpan]:
    """Divide a period wherever one of some other times starts or ends."""
    limits = (
        limit for times in others for each in times.spans() for limit in (each.since, each.until)
    )
    inside = {limit for limit in limits if limit and contains(span, limit)} - {span.since}
    for since, until in pairwise([span.since, *sorted(inside), span.until]):
        yield TimeSpan(since, until)


def contains(span: TimeSpan, time: datetime) -> bool:
    return span.overlaps(TimeSpan.including(time, time))


def in_whole_hours(span: TimeSpan, zone: ZoneInfo) -> TimeSpan:
    """Widen a period to the hours that it touches."""

    def hour_of(time: datetime) -> datetime:
        return time.astimezone(zone).replace(minute=0, second=0, microsecond=0).astimezone(UTC)

    since = span.since and hour_of(span.since)
    until = span.until and hour_of(span.until - timedelta.resolution) + timedelta(hours=1)
    return TimeSpan(since, until)


def due_at(intent: Intent, at: datetime, snapshot: Snapshot) -> list[Assertion]:
    """Return the assertions that a snapshot must meet at a time: in force, and not excused."""
    time = to_epoch_micros(at)
    windows = [window for window in intent.windows if time in intent.times_of(window)]
    queues = QueueNames([snapshot] if windows else [])
    in_force = intent.in_force(at)
    return [each for each in in_force if not windows_of_whole(each.statement.fact, windows, queues)]


def last_instant(source: TableSource, snapshot_id: str, start: int | None = None) -> datetime:
    """Return when a snapshot was last in force, which for the newest is now.

    Its start would not do, because a host that is never resumed was suspended within a window.
    `start` is the time of a later capture that repeats it.
    """
    catalog = snapshot_catalog(source)
    start = start or catalog.whole(snapshot_id).valid_from or 0
    end = next((ref.valid_from for ref in catalog.refs if ref.valid_from > start), None)
    return datetime.now(UTC) if end is None else from_epoch_micros(end - 1)
