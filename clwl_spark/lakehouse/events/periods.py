"""The period of each ingested snapshot, and a digest of the evidence that falls into it.

The *digest* is a hash that shows whether a period's timeline has to be built again. Times are in
microseconds.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from operator import itemgetter
from types import MappingProxyType
from typing import Any, Final, NamedTuple
from zlib import crc32

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.lakehouse.events.changes import is_status_event
from clwl_spark.lakehouse.events.start_commands import resolve_starts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import current_versions
from clwl_spark.lakehouse.stored_snapshots.repeats import Repeat, repeats_by_snapshot, whole_records
from clwl_spark.lakehouse.stored_snapshots.scrapes import ScrapedOutages, scraped_statuses
from clwl_spark.mq.traffic.events import Origin
from clwl_spark.mq.vocabulary import DEFAULT_STATUS
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.catalog import SnapshotHead, snapshot_catalog
from clwl_spark.snapshots.table_source import by_snapshot_id, column_tuples
from clwl_spark.spark.materialize import once_per_block
from clwl_spark.tables import (
    CAPTURE_TIMES,
    CONFIG_EVENTS,
    SNAPSHOTS,
    STATUS_EVENTS,
    STATUS_TABLES,
    TABLE_CAPTURES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, ATTRIBUTES, ORIGIN
from clwl_spark.tables.timestamps import FIRST, LAST, to_epoch_micros
from clwl_spark.tables.topology import FIRST_STATUS, ZONES

EVENT_TABLES: Final = (STATUS_EVENTS.name, CONFIG_EVENTS.name)
NO_EVIDENCE: Final = "none"
"""The digest of a period that needs neither a timeline nor a mark."""


class Events:
    """A lake's stored events."""

    def __init__(self, lake: Lake) -> None:
        self._tables = {table: lake.in_memory(table) for table in EVENT_TABLES}
        scraped = scraped_statuses(self._tables[STATUS_EVENTS.name])
        self._outages = ScrapedOutages(scraped)
        # MQ writes the same event for START CHANNEL as for a channel that connects. This sets
        # ORIGIN to say which it is.
        reported = resolve_starts(self._tables[STATUS_EVENTS.name])
        self._tables[STATUS_EVENTS.name] = pa.concat_tables(
            [reported, scraped], promote_options="default"
        )

        times = _times_of(self._tables.values())
        hashes = np.concatenate([_hash_events(events) for events in self._tables.values()])
        # With running sums, the digest of each period takes two lookups and not a scan.
        order = np.argsort(times)
        self.times = times[order]
        self._sums = np.concatenate([np.zeros(1, np.uint64), np.cumsum(hashes[order])])

        # Note the times of the events whose effect can depend on the next capture. After a stop,
        # it may show whether the outage has ended. After a change that names only a namelist, and
        # so has a null cluster, it shows the clusters.
        is_healthy = pc.field(c.STATUS).isin(["RUNNING", DEFAULT_STATUS])
        stops = self._tables[STATUS_EVENTS.name].filter(~is_healthy)
        lacks_clusters = pc.match_substring(pc.field(ATTRIBUTES), '"cluster": null')
        changes = self._tables[CONFIG_EVENTS.name].filter(lacks_clusters)
        self._unsettled = _times_of([stops, changes])

    def depend_on_next_capture(self, start: int, end: int) -> bool:
        """Return whether the effect of a period's events can depend on the capture after it."""
        is_in_period = (self._unsettled >= start) & (self._unsettled < end)
        return bool(is_in_period.any())

    def digest(self, start: int, end: int) -> int:
        """Hash the events of a period; 0 if it has none."""
        before, after = self._sums[np.searchsorted(self.times, [start, max(start, end)])]
        return (int(after) - int(before)) % 2**64

    def scraped_outages(self, time: int) -> list[Row]:
        """Return the senders that are down in their last scrape before a time."""
        return sorted(self._outages.before(time), key=_event_order)

    def between(self, start: int, end: int) -> list[Row]:
        """Return a period's events by time, with configuration before status."""
        time = pc.field(AT).cast(pa.int64())
        events = []
        for table in self._tables.values():
            events += table.filter((time >= start) & (time < end)).to_pylist()
        return sorted(events, key=_event_order)


def _event_order(event: Row) -> tuple[object, ...]:
    """Sort by time. At the same time, configuration events come before status events."""
    return event[AT], is_status_event(event), event[c.QMGR], event.get(c.CHANNEL) or ""


def _times_of(tables: Iterable[pa.Table]) -> NDArray[np.int64]:
    return np.concatenate([events[AT].cast(pa.int64()).to_numpy() for events in tables])


def stored_events(lake: Lake) -> Events:
    """Return a lake's events. A command reads them again only after a commit to their tables."""
    # A lake that is only in memory has no table versions to cache by.
    if lake.memory is not None:
        return Events(lake)
    versions = current_versions(lake, (STATUS_EVENTS, CONFIG_EVENTS))
    return once_per_block((Events, lake.root, *versions.values()), lambda: Events(lake))


def _hash_events(events: pa.Table) -> NDArray[Any]:
    """Hash each event, apart from the file that reported it."""
    rows = events.drop_columns(c.SOURCE).to_pandas()
    # pandas 1.5 has nanoseconds, so a lake's hashes would change with the platform.
    rows[AT] = rows[AT].to_numpy("datetime64[us]").view(np.int64)
    # ORIGIN is not hashed with the other columns. That would change the stored hashes, and
    # rebuild their timelines. Instead, a command's event adds 1 to its hash.
    is_command = np.zeros(len(rows), np.uint64)
    if ORIGIN in rows:
        is_command = np.array(rows.pop(ORIGIN) == Origin.COMMAND.value, np.uint64)
    hashes = pd.util.hash_pandas_object(rows, index=False).to_numpy()
    return hashes + is_command


class NextCapture(NamedTuple):
    """The snapshot that ends a period.

    Attributes:
        has_times: it has a row in `capture_times`.
        zones: that row's time zones as text, which a later ingest can correct.
        repeat: it only repeats `snapshot_id`.
    """

    snapshot_id: str
    loaded_at: Any
    has_times: bool
    zones: str | None = None
    repeat: Repeat | None = None


class Period(NamedTuple):
    """The time in which an ingested snapshot applies.

    Attributes:
        inherited_from: the start of the capture that its `--base` goes back to, or its own.
        loaded_at: identifies its content.
        first_status: when its earliest channel status was taken.
        defined_at: if it is from a user's tables, when each table of definitions was captured.
        repeats: the later captures that equal it, which divide it into `parts`.
        repeat: the one with which it begins, if it is such a part.
    """

    head: SnapshotHead
    start: int
    end: int
    inherited_from: int
    loaded_at: Any
    first_status: int = 0
    next: NextCapture | None = None
    defined_at: Mapping[str, int] = MappingProxyType({})
    repeats: Sequence[Repeat] = ()
    repeat: Repeat | None = None

    @property
    def capture(self) -> str:
        """The name of the snapshot or repeat with which it begins."""
        return self.repeat.name if self.repeat else self.head.snapshot_id

    @property
    def last_capture(self) -> int:
        return self.repeats[-1].valid_from if self.repeats else self.start

    def parts(self, lake: Lake, since: int = FIRST) -> Iterator["Period"]:
        """Yield the periods from a time on that there would be if each repeat had a snapshot."""
        part = self._replace(repeats=())
        for repeat, records in zip(self.repeats, whole_records(lake, self.repeats), strict=True):
            start = repeat.valid_from
            if start < since:
                continue
            following = NextCapture(repeat.snapshot_id, None, has_times=False, repeat=repeat)
            if part.start >= since:
                yield part._replace(end=start, next=following)
            first_status = (repeat.times or {}).get(FIRST_STATUS) or repeat.start
            part = part._replace(
                start=start,
                inherited_from=start,
                first_status=to_epoch_micros(first_status),
                defined_at=_definition_times_of(records),
                repeat=repeat,
            )
        yield part

    @property
    def is_skipped(self) -> bool:
        """Whether routing skips the snapshot, so that its period is empty."""
        return not self.end

    def digest(self, events: Events) -> str:
        """Return a text that changes whenever the evidence for this period's timeline does.

        Lakes store it in `event_marks`, so another format would rebuild all their timelines.
        """
        digest = self._digest_of_evidence(events)
        if digest == NO_EVIDENCE or not self.repeats:
            return digest
        return f"{digest} | {self._digest_up_to(self.last_capture, events)}"

    def settled_until(self, digest: str, events: Events) -> int:
        """Return the repeat up to which a timeline with an older digest is right; else FIRST."""
        _, _, earlier_part = digest.partition(" | ")
        time = int(earlier_part.split()[0]) if earlier_part else FIRST
        is_repeat = any(repeat.valid_from == time for repeat in self.repeats)
        return time if is_repeat and earlier_part == self._digest_up_to(time, events) else FIRST

    def _digest_up_to(self, time: int, events: Events) -> str:
        repeats = [repeat for repeat in self.repeats if repeat.valid_from <= time]
        last_written = max(repeat.loaded_at for repeat in repeats).timestamp()
        earlier = self._replace(end=time, next=None, repeats=()).digest(events)
        return f"{time} {len(repeats)} {last_written} {earlier}"

    def _digest_of_evidence(self, events: Events) -> str:
        # Earlier events count too if the snapshot's statuses or definitions are older than it.
        since = min(self.inherited_from, self.first_status, *self.defined_at.values())
        # This is 0 if there are no events.
        events_hash = events.digest(since, self.end)
        for outage in events.scraped_outages(self.start):
            described = f"{outage[c.QMGR]} {outage[c.CHANNEL]} {outage[c.STATUS]}"
            events_hash += crc32(described.encode())
        digest = f"{events_hash:x} {self.loaded_at and self.loaded_at.timestamp()}"
        # The next capture counts only if it can date changes, or can settle an event.
        following = self.next
        if following and (following.has_times or events.depend_on_next_capture(since, self.end)):
            digest += f" {self.end} {following.loaded_at and following.loaded_at.timestamp()}"
            if following.zones:
                digest += f" {crc32(following.zones.encode()):x}"
            return digest
        return digest if events_hash else NO_EVIDENCE


def snapshot_periods(lake: Lake) -> dict[str, Period]:
    """Return the period of each ingested snapshot. It is empty if routing skips the snapshot."""
    heads = snapshot_catalog(lake).ordered
    snapshots = lake.in_memory(SNAPSHOTS.name, names=(c.SNAPSHOT_ID, c.LOADED_AT))
    load_times = dict(column_tuples(snapshots, c.SNAPSHOT_ID, c.LOADED_AT))
    dated = lake.in_memory(CAPTURE_TIMES.name, names=(c.SNAPSHOT_ID, FIRST_STATUS, ZONES))
    capture_times = by_snapshot_id(dated)
    defined_at = _definition_times(lake)
    repeats = repeats_by_snapshot(lake)

    # If C is based on B, and B on A, all three inherit from A's start.
    inherited_from: dict[str | None, int] = {}
    for head in heads:
        inherited_from[head.snapshot_id] = inherited_from.get(head.base, head.valid_from or 0)

    periods = {}
    end = LAST
    following = None
    # Only a snapshot that events have derived from another has `changed_tables`.
    ingested = [head for head in heads if head.changed_tables is None]
    for head in reversed(ingested):  # Each period ends where the next valid one starts.
        name = head.snapshot_id
        loaded_at = load_times.get(name)
        if not head.is_valid:
            periods[name] = Period(head, start=0, end=0, inherited_from=0, loaded_at=loaded_at)
            continue
        start = head.valid_from or 0
        times = capture_times.get(name, {})
        first_status = to_epoch_micros(times[FIRST_STATUS]) if times.get(FIRST_STATUS) else start
        periods[name] = Period(
            head,
            start,
            end,
            inherited_from[name],
            loaded_at,
            first_status,
            following,
            defined_at.get(name, {}),
            # A repeat after the end is about to be restored.
            [repeat for repeat in repeats.get(name, ()) if start < repeat.valid_from < end],
        )
        end = start
        following = NextCapture(name, loaded_at, has_times=bool(times), zones=times.get(ZONES))
    return dict(reversed(periods.items()))


def _definition_times(lake: Lake) -> dict[str, dict[str, int]]:
    """Return when each of a user's tables of definitions was captured, by snapshot and table.

    These times matter only for configuration events, so they are not read if the lake has none.
    """
    if not lake.exists(CONFIG_EVENTS.name):
        return {}
    columns = (c.SNAPSHOT_ID, c.TABLE, "captured_at")
    records = lake.in_memory(TABLE_CAPTURES.name, names=columns).to_pylist()
    by_snapshot = group_by(records, itemgetter(c.SNAPSHOT_ID))
    return {name: _definition_times_of(rows) for name, rows in by_snapshot.items()}


def _definition_times_of(records: Iterable[Row]) -> dict[str, int]:
    return {
        row[c.TABLE]: to_epoch_micros(row["captured_at"])
        for row in records
        if row[c.TABLE] not in STATUS_TABLES
    }
