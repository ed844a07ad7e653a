"""Record when a capture's statuses were taken, and the time zone of its ALTDATE and ALTTIME.

A *stamp* is a time that a file states, such as one in a comment above DISPLAY output. A row's
`source` is the file and line that it was read from.
"""

import json
from bisect import bisect_right
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta, tzinfo
from operator import attrgetter
from typing import Final, NamedTuple, Self

import pyarrow.compute as pc

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.clocks import Clocks, Zones, find_clocks, parse_zone
from clwl_spark.lakehouse.stored_snapshots.repeats import find_repeat
from clwl_spark.mq.read.captures import DUMP
from clwl_spark.mq.read.dumps import COLLECTED, find_dumps
from clwl_spark.mq.read.rest import LineNumbers
from clwl_spark.mq.traffic.records import find_headings
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER
from clwl_spark.rows import Row, pick, without_empty
from clwl_spark.snapshots.archive.path_times import path_time
from clwl_spark.snapshots.capture_files import parse_stamp
from clwl_spark.snapshots.input_files import Sources, search_files
from clwl_spark.snapshots.reading import Tables, as_table
from clwl_spark.tables import (
    CAPTURE_TIMES,
    CAPTURES,
    DEFINITIONS,
    QUEUE_MANAGERS,
    QUEUES,
    STATUS_TABLES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import from_epoch_micros, to_epoch_micros
from clwl_spark.tables.topology import FIRST_STATUS, STATUS_TIMES, TIME_ZONE, ZONES

OTHER_CHANNELS: Final = ""
"""The key that stands for all channels of a queue manager that have no entry of their own."""
_SAME_ZONE: Final = timedelta(minutes=29)
_ONE_DAY: Final = timedelta(days=1)


@dataclass(frozen=True, slots=True)
class FactTimes:
    """When the facts in a snapshot were true, which is a row of `capture_times`.

    `time_zone` is the zone that the user stated, if any. `statuses` has the times of the channel
    statuses that are older than the snapshot, as {queue manager: {channel: microseconds}}. `zones`
    has the possible zones of ALTDATE and ALTTIME by queue manager. It is empty if changes are not
    to be dated by them, and None if its changes were made at its start.
    """

    time_zone: str | None = None
    statuses: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    zones: Mapping[str, Zones] | None = None

    @classmethod
    def of_undated_tables(cls, zone: tzinfo | None) -> Self:
        """Return the times of tables whose changes were made at some time before their start."""
        # There are no files to show a zone, so this gives the user's, or else all possible ones.
        return cls(str(zone) if zone else None, zones=find_clocks(Sources((), ""), zone).zones)

    @classmethod
    def read(cls, lake: Lake, snapshot_id: str) -> Self:
        """Return a snapshot's or a repeat's stored times. They are empty if it has no row."""
        rows = lake.in_memory(CAPTURE_TIMES.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist()
        if rows:
            return cls.of(rows[0])
        repeat = find_repeat(lake, snapshot_id)
        return cls.of(repeat.times if repeat else None)

    @classmethod
    def of(cls, row: Row | None) -> Self:
        if row is None:
            return cls()
        zones: dict[str, Zones] | None = None
        if row[ZONES]:
            zone_names = json.loads(row[ZONES])
            zones = {qmgr: tuple(map(parse_zone, names)) for qmgr, names in zone_names.items()}
        return cls(row[TIME_ZONE], json.loads(row[STATUS_TIMES]), zones)

    def write(self, lake: Lake, snapshot_id: str) -> None:
        """Add these times to the stored ones. Do this before the snapshot, in case of a kill."""
        if self.as_row() is None:
            return
        # Where both have an entry, the new one wins. But the zones that the user stated earlier are
        # not replaced by those of an ingest without a stated zone.
        stored = self.read(lake, snapshot_id)
        weaker, stronger = stored, self
        if stored.time_zone and not self.time_zone:
            weaker, stronger = self, stored

        zones = None
        if self.zones is not None or stored.zones is not None:
            zones = {**(weaker.zones or {}), **(stronger.zones or {})}
        statuses = {**stored.statuses, **self.statuses}
        merged = FactTimes(stronger.time_zone, statuses, zones).as_row() or {}
        new_rows = as_table(CAPTURE_TIMES.name, [merged | {c.SNAPSHOT_ID: snapshot_id}])
        lake.replace(CAPTURE_TIMES.name, new_rows, c.SNAPSHOT_ID, [snapshot_id])

    def as_row(self) -> Row | None:
        """Return a row of `capture_times` without its snapshot; None if none is needed."""
        if self.zones is None and not self.statuses:
            return None
        times = [time for by_channel in self.statuses.values() for time in by_channel.values()]
        earliest = from_epoch_micros(min(times)) if times else None
        zones_text = None
        if self.zones is not None:
            zone_names = {qmgr: list(map(str, zones)) for qmgr, zones in sorted(self.zones.items())}
            zones_text = json.dumps(zone_names)
        return {
            TIME_ZONE: self.time_zone,
            FIRST_STATUS: earliest,
            STATUS_TIMES: json.dumps(self.statuses),
            ZONES: zones_text,
        }

    def correct(self, lake: Lake, snapshot_id: str) -> None:
        """Update the times of a snapshot whose files were ingested again, now with a stated zone.

        Nothing is written without such a zone, or if the snapshot was stored with dating turned
        off.
        """
        # Empty `zones`, unlike None, mean that ALTDATE and ALTTIME are not to date any changes.
        is_dating_off = self.read(lake, snapshot_id).zones == {}
        if self.time_zone and self.zones and not is_dating_off:
            self.write(lake, snapshot_id)

    def status_time(self, qmgr: str, channel: str) -> int | None:
        """Return when a channel's status was taken; None = at the start of the snapshot."""
        by_channel = self.statuses.get(qmgr, {})
        return by_channel.get(channel, by_channel.get(OTHER_CHANNELS))


class _Stamp(NamedTuple):
    """A time as a file spells it, and the number of its line."""

    line: int
    text: str


class _Stamps(NamedTuple):
    """The times in dump headers, and each file's other times."""

    dumps: list[str]
    by_file: dict[str, list[_Stamp]]


class _StatusSource(NamedTuple):
    """The file and line that report a channel's status."""

    qmgr: str
    channel: str
    source: str


def find_fact_times(
    sources: Sources, tables: Tables, start: datetime, zone: tzinfo | None, *, is_change: bool
) -> FactTimes:
    """Find when a capture's statuses were taken, and which zones its local times can be in.

    Args:
        tables: the rows that were parsed from `sources`.
        start: when their snapshot begins.
        zone: the zone that the user stated, if any.
        is_change: their definitions take effect at `start`, unless they are MQ's own output.
    """
    statuses = list(_status_sources(tables))
    is_capture = not is_change or _is_output_of_mq(tables)
    if not (statuses or is_capture):
        return FactTimes()

    start = start.replace(tzinfo=start.tzinfo or UTC)
    status_times = _status_times(statuses, sources, start, zone)
    # Only a capture gets zones, and is therefore compared with the one before it.
    if not is_capture:
        return FactTimes(statuses=status_times)

    clocks = find_clocks(sources, zone)
    # z/OS writes ALTDATE and ALTTIME in GMT, whatever the zone of its other times is.
    in_gmt = dict.fromkeys(_zos_qmgrs(clocks, tables), (UTC,))
    return FactTimes(str(zone) if zone else None, status_times, {**clocks.zones, **in_gmt})


def _status_times(
    statuses: list[_StatusSource], sources: Sources, start: datetime, zone: tzinfo | None
) -> dict[str, dict[str, int]]:
    """Return when each channel's status was taken, as {queue manager: {channel: microseconds}}.

    Only exceptions are listed. The entry OTHER_CHANNELS is a queue manager's default, and is left
    out if it equals the snapshot's `start`. A channel is left out if it has the default.
    """
    stamps = _find_stamps(sources)
    status_zone = zone or _implied_zone(stamps, start)
    # A status counts as taken at the snapshot's start if its file has no time, or a later one.
    times: dict[str, dict[str, int]] = {}
    for status in statuses:
        taken_at = _time_of(status.source, stamps, status_zone)
        taken_at = taken_at or _time_in_path(status.source, sources.path_time, start, zone)
        time = to_epoch_micros(min(taken_at, start))
        by_channel = times.setdefault(status.qmgr, {})
        if time != by_channel.get(OTHER_CHANNELS, to_epoch_micros(start)):
            by_channel[status.channel] = time
    return without_empty(times)


def _time_in_path(
    source: str, captured: datetime | None, start: datetime, zone: tzinfo | None
) -> datetime:
    """Return the time in a status file's path, or else the snapshot's `start`.

    `captured` is the local time of a capture that only its paths date. A round of statuses starts
    with its last file, so an outage would otherwise begin later than its own file shows.
    """
    own = path_time(source.rpartition(":")[0] or source)
    if not (captured and own and own.has_clock):
        return start
    taken_at = own.time.replace(tzinfo=UTC if own.is_utc else zone or UTC)
    is_start_from_path = captured.replace(tzinfo=zone or UTC) == start
    # A much older time is that of some folder above the archive.
    return taken_at if is_start_from_path and start - taken_at < _ONE_DAY else start


def _implied_zone(stamps: _Stamps, start: datetime) -> tzinfo | None:
    """Return the zone in which to read status times that name none, if the user stated none either.

    It is UTC if the snapshot's `start` was found by reading the dumps' headers as UTC. The status
    times are from the same clock, so this keeps their distance from the start. Otherwise the zone
    is unknown, and the result is None.
    """
    headers = filter(None, (parse_stamp(stamp, UTC) for stamp in stamps.dumps))
    starts_in_utc = any(abs(start - header) <= _SAME_ZONE for header in headers)
    return UTC if starts_in_utc else None


def _is_output_of_mq(tables: Tables) -> bool:
    """Return whether files show what MQ had at some time. A script can be a plan instead."""
    # Only MQ's own output has an ALTDATE on its objects, or the header of a dump.
    altered = (tables[table.name][c.ALTERED] for table in (QUEUES, DEFINITIONS))
    is_dated = any(pc.max(column).as_py() for column in altered)
    return is_dated or DUMP in tables[CAPTURES.name][c.SUBJECT].to_pylist()


def _zos_qmgrs(clocks: Clocks, tables: Tables) -> set[str]:
    """Return the queue managers that a dump, a queue-sharing group or DISPLAY shows on z/OS."""
    in_groups = tables[QUEUE_MANAGERS.name].filter(pc.field(c.QSGNAME) != "")
    qmgrs = {*clocks.zos_qmgrs, *in_groups[c.QMGR].to_pylist()}
    if clocks.zos_files:
        qmgrs.update(_qmgrs_defined_in(clocks.zos_files, tables))
    return qmgrs


def _qmgrs_defined_in(files: set[str], tables: Tables) -> Iterator[str]:
    """Yield the queue managers whose own definitions were read from one of some files."""
    for table in (QUEUE_MANAGERS, QUEUES):
        definitions = tables[table.name].filter(pc.field(c.OBSERVER) == DEFAULT_OBSERVER)
        for row in definitions.select([c.QMGR, c.SOURCE]).to_pylist():
            file, _, line = (row[c.SOURCE] or "").rpartition(":")
            # A remark after the line marks what a repository shows of another queue manager.
            if file in files and line.isdecimal():
                yield row[c.QMGR]


def _status_sources(tables: Tables) -> Iterator[_StatusSource]:
    """Yield the file and line that each channel status comes from.

    A DISPLAY of all channels of a queue manager comes first, under the name OTHER_CHANNELS.
    """
    # A row of `captures` with WHOLE set records a DISPLAY that listed all channels.
    is_complete = (pc.field(c.SUBJECT) == "CHSTATUS") & pc.field(c.WHOLE)
    complete = tables[CAPTURES.name].filter(is_complete)
    for rows in (complete, *pick(tables, STATUS_TABLES).values()):
        for row in rows.to_pylist():
            yield _StatusSource(
                row[c.QMGR], row.get(c.CHANNEL, OTHER_CHANNELS), row[c.SOURCE] or ""
            )


def _find_stamps(sources: Sources) -> _Stamps:
    """Search the files for the times in dump headers, and for those that date other output."""
    stamps = _Stamps([], {})

    def search(text: str, name: str) -> None:
        stamps.dumps.extend(dump.generated for dump in find_dumps(text))
        # A time is in a comment line, or else in a reply that `clwl collect` has saved.
        matches = find_headings(text) or list(COLLECTED.finditer(text))
        if matches:
            lines = LineNumbers(text)
            stamps.by_file[name] = [_Stamp(lines.at(match.start(1)), match[1]) for match in matches]

    search_files(sources, search)
    return stamps


def _time_of(source: str, stamps: _Stamps, zone: tzinfo | None) -> datetime | None:
    """Return when the row at a `source`, such as `status.txt:12`, was displayed.

    That is the last time above its line, or else the first in its file. The result is None if the
    file has no time, or if the zone of that time is unknown.
    """
    file, _, position = source.rpartition(":")
    file_stamps = stamps.by_file.get(file) or stamps.by_file.get(source)
    if not file_stamps:
        return None

    # A position can have a remark after its line number, or no line number at all.
    line, _, _remark = position.partition(",")
    above = bisect_right(file_stamps, int(line), key=attrgetter("line")) if line.isdecimal() else 0
    stamp = file_stamps[max(above - 1, 0)].text
    time = parse_stamp(stamp, zone)
    has_known_zone = time and (zone or datetime.fromisoformat(stamp).tzinfo)
    return time if has_known_zone else None
