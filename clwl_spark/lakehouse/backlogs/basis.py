"""What a verdict on routed messages rests on, and the backlogs that it does not cover.

A capture's *base* is the snapshot from which it copies whatever its own files lack. Times are in
microseconds.
"""

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from itertools import chain
from typing import NamedTuple

import pyarrow.compute as pc
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.channels import DOWN, is_capture, start_of_capture
from clwl_spark.lakehouse.backlogs.corrections.trust import Trust
from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
from clwl_spark.lakehouse.counts.dispositions import format_seconds
from clwl_spark.lakehouse.counts.held import all_held_counts, has_held, held_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.stored_snapshots.repeats import last_confirmed, read_repeats
from clwl_spark.lakehouse.stored_snapshots.saves import read_saves
from clwl_spark.lakehouse.stored_snapshots.scrapes import scrape_times
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotCatalog, SnapshotHead, snapshot_catalog
from clwl_spark.tables import CAPTURES, SNAPSHOTS, STATUS_EVENTS, STATUS_TABLES, TABLE_CAPTURES
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    FAILS_NEXT,
    HELD_PATH_ID,
    HELD_PATHS,
    IS_OVER_LIMIT,
    LEFT_AT,
    PART,
    REACHED_AT,
    WAIT_END,
    Part,
)
from clwl_spark.tables.counts import FIRST_PUT, LAST_PUT, WEIGHT
from clwl_spark.tables.hops import AT_QMGR, DISPOSITION
from clwl_spark.tables.loading import AT
from clwl_spark.tables.timestamps import (
    LAST,
    SECOND,
    optional_datetime,
    optional_epoch_micros,
    optional_timestamp,
    to_epoch_micros,
)
from clwl_spark.time_options import ALL_TIME


class WouldFill(NamedTuple):
    """When a transmission queue overflows, if an outage of unknown length lasted."""

    time: int
    xmitq: str
    qmgr: str


@dataclass(frozen=True, slots=True)
class Basis:
    """The evidence behind a period's predictions. Times are in microseconds.

    Attributes:
        captured_at: when the channel status was last polled up to the last put, if it ever was.
        last_event: the time of the latest event that has changed that capture.
        earlier_waiting: messages from before the period that still wait.
        earlier_failed: those that failed when they were released under its snapshots.
        would_fill: the first overflow that an outage of unknown length can have caused.
        trust: how many results MQ's records confirm or correct.
        first_capture: the time of the lake's first capture, if it also serves earlier puts.
    """

    last_put: int
    captured_at: int | None = None
    last_event: int | None = None
    earlier_waiting: int = 0
    earlier_failed: int = 0
    would_fill: WouldFill | None = None
    trust: Trust = field(default_factory=Trust)
    first_capture: int | None = None

    @property
    def status_age(self) -> float | None:
        """The seconds from the capture to the last put."""
        return None if self.captured_at is None else (self.last_put - self.captured_at) / SECOND

    @property
    def text(self) -> str:
        """The basis in sentences, for users."""
        subject = "This is a prediction"
        # This text is blank unless MQ's records confirm or correct some result.
        if self.trust.text:
            subject = f"{self.trust.text}. The predictions were made"
        text = f"{subject} without captured channel status"
        if self.status_age is not None:
            age = format_seconds(self.status_age)
            text = f"{subject} from channel status that was {age} old at the last put"
        if self.last_event is not None:
            text += f", with events up to {_format_time(self.last_event)}"
        if self.first_capture is not None:
            text += f". The first capture is of {_format_time(self.first_capture)}"
            text += ", and its definitions also serve the puts before it"
        if self.earlier_waiting:
            text += f". Still waiting from before this period: {self.earlier_waiting:,}"
        if self.earlier_failed:
            text += f". Put before this period, and failed after a wait: {self.earlier_failed:,}"
        if self.would_fill:
            time, xmitq, qmgr = self.would_fill
            text += f". If the outage lasted, {xmitq} on {qmgr} was full from {_format_time(time)}"
        return f"{text}."

    def to_json(self) -> Row:
        return {
            "text": self.text,
            "evidence": self.trust.to_json(),
            "status_captured_at": _format_time(self.captured_at),
            "status_age_seconds": self.status_age,
            "last_event_at": _format_time(self.last_event),
            "earlier_waiting": self.earlier_waiting,
            "earlier_failed": self.earlier_failed,
            "would_fill_at": _format_time(self.would_fill.time) if self.would_fill else None,
            "first_capture_at": _format_time(self.first_capture),
        }


def _format_time(micros: int | None) -> str | None:
    return optional_timestamp(optional_datetime(micros), "seconds")


def read_basis(lake: Lake, period: CoveredPeriod, trust: Trust | None = None) -> Basis | None:
    """Return the basis of a period's results; None if it has no puts."""
    if not (period.first_put and period.last_put and lake.exists(SNAPSHOTS.name)):
        return None
    first_put = to_epoch_micros(period.first_put)
    last_put = to_epoch_micros(period.last_put)
    trust = trust or Trust()
    catalog = snapshot_catalog(lake)
    lake = replace(lake, span=ALL_TIME)  # Backlogs can be older than the period.
    captures = [
        head for head in catalog.valid if is_capture(head) and (head.valid_from or 0) <= last_put
    ]
    if not captures:
        return Basis(last_put, trust=trust)

    # Each event that changes a capture starts a patch, whose `root` is that capture.
    root = captures[-1].snapshot_id
    patches = catalog.refs_for(name for name, patch in lake.patches().items() if patch.root == root)
    start = captures[-1].valid_from or 0
    since = last_confirmed(lake, start, until=last_put)
    repeats = (repeat.valid_from for repeat in read_repeats(lake))
    until = min((time for time in repeats if time > last_put), default=LAST)
    patches = tuple(patch for patch in patches if since <= patch.valid_from < until)
    captured_at = _status_captured_at(lake, captures)
    if captured_at and since > start:
        captured_at = since
    # A table of status that was not supplied is recorded as a capture too, but is no poll.
    repeated = _repeated_polls(lake, root, last_put) if captured_at else ()
    polls = (captured_at, _last_scrape(lake, period.last_put), *repeated)
    basis = Basis(
        last_put,
        captured_at=max(filter(None, polls), default=None),
        last_event=patches[-1].valid_from if patches else None,
        trust=trust,
        first_capture=_first_capture_after(catalog, first_put),
    )
    if not has_held(lake):
        return basis
    # Messages have been held, so some from before the period may still wait, or may have failed
    # since the capture that was in force at its first put.
    capture_start = start_of_capture(lake, first_put, default=first_put)
    return _with_backlogs(lake, basis, capture_start, first_put)


def _last_scrape(lake: Lake, last_put: datetime) -> int | None:
    """Return the time of the last stored scrape of channel status up to a put; None if none is."""
    earlier = (times[: bisect_right(times, last_put)] for times in scrape_times(lake).values())
    last = max((times[-1] for times in earlier if times), default=None)
    return optional_epoch_micros(last)


def _repeated_polls(lake: Lake, snapshot_id: str, last_put: int) -> Iterator[int]:
    """Yield the times of recorded polls up to a put. One that shows no change has no snapshot."""
    names = [c.TABLE, "captured_at"]
    rows = lake.in_memory(TABLE_CAPTURES.name, c.SNAPSHOT_ID, [snapshot_id], names=names)
    of_tables = rows.filter(pc.field(c.TABLE).isin(STATUS_TABLES))["captured_at"].drop_null()
    saves = chain.from_iterable(read_saves(lake).values())
    of_files = (save.time for save in saves if save.has_zone)
    times = chain(map(to_epoch_micros, of_tables.to_pylist()), of_files)
    return (time for time in times if time <= last_put)


def _status_captured_at(lake: Lake, captures: Sequence[SnapshotHead]) -> int | None:
    """Return when the last capture's channel status was taken; None if it has none."""
    capture = captures[-1]
    sources = _status_sources(lake, capture.snapshot_id)
    if not sources:
        return None
    # A snapshot that only copies its base's status files is no newer than that base.
    earlier = {head.snapshot_id: head for head in captures[:-1]}
    while capture.base in earlier and _status_sources(lake, capture.base) == sources:
        capture = earlier.pop(capture.base)
    return capture.valid_from


def _first_capture_after(catalog: SnapshotCatalog, put_time: int) -> int | None:
    """Return the time of the lake's first capture if it is after `put_time`, and otherwise None.

    Earlier puts are routed with a copy of it, the earliest snapshot, which users should be told.
    """
    captures = filter(is_capture, catalog.valid)
    earliest = next(captures)
    following = next(captures, None)
    # The real capture is the one that follows its copy.
    if earliest.is_copy and following and put_time < (following.valid_from or 0):
        return following.valid_from
    return None


def had_outage(lake: Lake) -> bool:
    """Return whether a channel went down in a lake's period, or any of its messages waited."""
    # A lake that is only in memory has no stored events or waits.
    if lake.memory is not None:
        return False
    period = TimeRanges.during(lake.span)
    stops = lake.in_memory(STATUS_EVENTS.name, c.STATUS, DOWN, names=[AT])
    # The period's condition tests put_time, so the event's time is given that name.
    if stops.rename_columns([c.PUT_TIME]).filter(period.arrow_condition).num_rows:
        return True
    if not has_held(lake):
        return False
    # Messages that MQ's records correct are held too, without any wait.
    counts = held_counts(lake)
    waits = lake.read(HELD_PATHS.name).where(F.col(PART) == Part.WAIT.value)
    return bool(waits.join(counts, HELD_PATH_ID).select(HELD_PATH_ID).take(1))


def _status_sources(lake: Lake, snapshot_id: str) -> set[str]:
    # Each status row names the file that it was read from.
    tables = [
        lake.in_memory(table, c.SNAPSHOT_ID, [snapshot_id], names=[c.SOURCE])
        for table in STATUS_TABLES
    ]
    # A complete display of channel status counts even if it lists no channel.
    displays = lake.in_memory(CAPTURES.name, c.SNAPSHOT_ID, [snapshot_id])
    tables.append(displays.filter((pc.field(c.SUBJECT) == "CHSTATUS") & pc.field(c.WHOLE)))
    return {source for rows in tables for source in rows[c.SOURCE].unique().to_pylist()}


def _with_backlogs(lake: Lake, basis: Basis, capture_start: int, first_put: int) -> Basis:
    """Return the basis with what the counts of its period do not show about backlogs.

    Failures count from `capture_start`, the start of the capture in force at `first_put`.
    """
    # A null WAIT_END means that the wait has not ended. FAILS_NEXT means that the message fails
    # before any further wait, and LEFT_AT is when it left the queue.
    stays = F.isnull(WAIT_END) & (F.col(DISPOSITION) == Disposition.WAITING.value)
    fails = F.col(FAILS_NEXT) & (F.unix_micros(LEFT_AT) >= capture_start)
    waits = lake.read(HELD_PATHS.name).where(F.col(PART) == Part.WAIT.value)
    waits = waits.where(stays | fails | F.col(IS_OVER_LIMIT))
    counts = all_held_counts(lake)
    rows = waits.join(counts, HELD_PATH_ID).where(F.unix_micros(FIRST_PUT) <= basis.last_put)

    # IS_OVER_LIMIT marks a message that would have found its queue full, had the outage lasted.
    # Without an earlier wait, REACHED_AT is null, and it was queued at its put.
    is_earlier = F.unix_micros(LAST_PUT) < first_put
    queued_at = F.unix_micros(F.coalesce(REACHED_AT, FIRST_PUT))
    over_limit_at = F.when(F.col(IS_OVER_LIMIT) & ~is_earlier, queued_at)
    by_queue = rows.groupBy(c.XMITQ, AT_QMGR).agg(
        F.min(over_limit_at),
        F.sum(F.when(is_earlier & stays, F.col(WEIGHT)).otherwise(0)),
        F.sum(F.when(is_earlier & fails, F.col(WEIGHT)).otherwise(0)),
    )
    all_waiting = 0
    all_failed = 0
    overflows = []
    for xmitq, qmgr, full_at, waiting, failed in by_queue.collect():
        all_waiting += waiting
        all_failed += failed
        if full_at is not None:
            overflows.append(WouldFill(full_at, xmitq, qmgr))
    would_fill = min(overflows, default=None)
    return replace(
        basis, earlier_waiting=all_waiting, earlier_failed=all_failed, would_fill=would_fill
    )
