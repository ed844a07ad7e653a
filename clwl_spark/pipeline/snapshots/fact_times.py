"""Record when a capture's statuses were taken, and the time zone of its ALTDATE and ALTTIME."""

import json
from bisect import bisect_right
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final, NamedTuple, Self

import pyarrow.compute as pc

from clwl_spark.logs import ignore_progress
from clwl_spark.mq.read.captures import DUMP
from clwl_spark.mq.read.dumps import COLLECTED, find_dumps
from clwl_spark.mq.read.rest import LineNumbers
from clwl_spark.mq.read.texts import FileReading
from clwl_spark.mq.traffic.records import HEADING
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER
from clwl_spark.pipeline.snapshots.capture_time import parse_stamp
from clwl_spark.pipeline.snapshots.clocks import (
    OTHER_QMGRS,
    Clocks,
    Zones,
    find_clocks,
    parse_zone,
)
from clwl_spark.snapshots.input_files import Sources, parse_each_file
from clwl_spark.snapshots.reading import Tables
from clwl_spark.store.lake import Lake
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
from clwl_spark.tables.topology import STATUS_TIMES, TIME_ZONE, ZONES

OTHER_CHANNELS: Final = ""
_SAME_ZONE: Final = timedelta(minutes=29)


@dataclass(frozen=True, slots=True)
class FactTimes:
    """A row of `capture_times`, whose declaration describes the fields."""

    time_zone: str | None = None
    statuses: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    zones: Mapping[str, Zones] | None = None

    @classmethod
    def read(cls, lake: Lake, snapshot_id: str) -> Self:
        for row in lake.in_memory(CAPTURE_TIMES.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist():
            zones: dict[str, Zones] | None = None
            if row[ZONES]:
                names = json.loads(row[ZONES])
                zones = {qmgr: tuple(map(parse_zone, own)) for qmgr, own in names.items()}
            elif row[TIME_ZONE]:  # Release 1.5 stored one zone for all queue managers.
                zones = {OTHER_QMGRS: (parse_zone(row[TIME_ZONE]),)}
            return cls(row[TIME_ZONE], json.loads(row[STATUS_TIMES]), zones)
        return cls()

    def write(self, lake: Lake, snapshot_id: str) -> None:
        """Add these times to the stored ones. Do this before the snapshot, in case of a kill."""
        if self.zones is None and not self.statuses:
            return
        stored = self.read(lake, snapshot_id)
        statuses = {**stored.statuses, **self.statuses}
        times = [time for own in statuses.values() for time in own.values()]
        earliest = from_epoch_micros(min(times)) if times else None

        # The zones that come with a stated one outrank the others.
        weaker, stronger = (
            (self, stored) if stored.time_zone and not self.time_zone else (stored, self)
        )
        zones = {**(weaker.zones or {}), **(stronger.zones or {})}
        names = {qmgr: [str(zone) for zone in own] for qmgr, own in sorted(zones.items())}
        has_zones = self.zones is not None or stored.zones is not None
        zones_text = json.dumps(names) if has_zones else None

        row = (snapshot_id, stronger.time_zone, earliest, json.dumps(statuses), zones_text)
        lake.create([CAPTURE_TIMES])
        rows = lake.arrow_rows(CAPTURE_TIMES.name, [row])
        if not rows.equals(lake.in_memory(CAPTURE_TIMES.name, c.SNAPSHOT_ID, [snapshot_id])):
            lake.replace(CAPTURE_TIMES.name, rows, c.SNAPSHOT_ID, [snapshot_id])

    def correct(self, lake: Lake, snapshot_id: str) -> None:
        """Store the times of files that a snapshot has already, if the user now states a zone."""
        is_dating_off = self.read(lake, snapshot_id).zones == {}
        if self.time_zone and self.zones and not is_dating_off:
            self.write(lake, snapshot_id)

    def status_time(self, qmgr: str, channel: str) -> int | None:
        """Return when a channel's status was taken; None = at the start of the snapshot."""
        own = self.statuses.get(qmgr, {})
        return own.get(channel, own.get(OTHER_CHANNELS))


class _Stamps(NamedTuple):
    """The times in dump headers, and each file's other times with their lines."""

    dumps: list[str]
    by_file: dict[str, list[tuple[int, str]]]


def find_fact_times(
    sources: Sources, tables: Tables, start: datetime, zone: tzinfo | None, *, dates_changes: bool
) -> FactTimes:
    """Search the files that were parsed into `tables`, for a snapshot that begins at `start`."""
    statuses = list(_status_sources(tables))
    is_capture = _is_capture(tables)
    if not (statuses or is_capture):
        return FactTimes()

    start = start.replace(tzinfo=start.tzinfo or UTC)
    stamps = _find_stamps(sources)
    times: dict[str, dict[str, int]] = {}
    # A status time without a zone is from the same clock as the headers. If those were read as
    # UTC to find the start, reading it so too keeps the distance between them.
    headers = filter(None, (parse_stamp(stamp, UTC) for stamp in stamps.dumps))
    starts_in_utc = any(abs(start - time) <= _SAME_ZONE for time in headers)
    status_zone = zone or (UTC if starts_in_utc else None)
    for qmgr, channel, source in statuses:
        time = to_epoch_micros(min(_time_of(source, stamps, status_zone) or start, start))
        own = times.setdefault(qmgr, {})
        if time != own.get(OTHER_CHANNELS, to_epoch_micros(start)):
            own[channel] = time
    earlier = {qmgr: own for qmgr, own in times.items() if own}

    if not is_capture:
        return FactTimes(None, earlier)
    if not dates_changes:
        return FactTimes(None, earlier, {})
    clocks = find_clocks(sources, zone)
    # z/OS writes ALTDATE and ALTTIME in GMT, whatever the zone of its other times is.
    in_gmt = dict.fromkeys(_zos_qmgrs(clocks, tables), (UTC,))
    return FactTimes(str(zone) if zone else None, earlier, {**clocks.zones, **in_gmt})


def _is_capture(tables: Tables) -> bool:
    """Return whether files show what MQ had at some time. A script can be a plan instead."""
    altered = (tables[table.name][c.ALTERED] for table in (QUEUES, DEFINITIONS))
    is_dated = any(pc.max(column).as_py() for column in altered)
    return is_dated or DUMP in tables[CAPTURES.name][c.SUBJECT].to_pylist()


def _zos_qmgrs(clocks: Clocks, tables: Tables) -> set[str]:
    in_groups = tables[QUEUE_MANAGERS.name].filter(pc.field(c.QSGNAME) != "")
    qmgrs = {*clocks.zos_qmgrs, *in_groups[c.QMGR].to_pylist()}
    for table in (QUEUE_MANAGERS, QUEUES) if clocks.zos_files else ():
        definitions = tables[table.name].filter(pc.field(c.OBSERVER) == DEFAULT_OBSERVER)
        for row in definitions.select([c.QMGR, c.SOURCE]).to_pylist():
            file, _, line = (row[c.SOURCE] or "").rpartition(":")
            # A remark after the line marks what a repository shows of another queue manager.
            if file in clocks.zos_files and line.isdecimal():
                qmgrs.add(row[c.QMGR])
    return qmgrs


def _status_sources(tables: Tables) -> Iterator[tuple[str, str, str]]:
    """Yield (qmgr, channel, source), first of the complete displays and then of each status."""
    is_complete = (pc.field(c.SUBJECT) == "CHSTATUS") & pc.field(c.WHOLE)
    for row in tables[CAPTURES.name].filter(is_complete).to_pylist():
        yield row[c.QMGR], OTHER_CHANNELS, row[c.SOURCE] or ""
    for table in STATUS_TABLES:
        for row in tables[table].select([c.QMGR, c.CHANNEL, c.SOURCE]).to_pylist():
            yield row[c.QMGR], row[c.CHANNEL], row[c.SOURCE] or ""


def _find_stamps(sources: Sources) -> _Stamps:
    stamps = _Stamps([], {})

    def search(text: str, name: str, _observer: str | None) -> FileReading:
        stamps.dumps.extend(dump.generated for dump in find_dumps(text))
        matches = list(HEADING.finditer(text)) or list(COLLECTED.finditer(text))
        if matches:
            lines = LineNumbers(text)
            stamps.by_file[name] = [(lines.at(match.start(1)), match[1]) for match in matches]
        return FileReading(name, (), ())

    parse_each_file(replace(sources, parse=search), ignore_progress)
    return stamps


def _time_of(source: str, stamps: _Stamps, zone: tzinfo | None) -> datetime | None:
    """Return the last time above a row's line, or else the first in its file."""
    file, _, rest = source.rpartition(":")
    own = stamps.by_file.get(file) or stamps.by_file.get(source)
    if not own:
        return None
    line = rest.partition(",")[0]
    above = bisect_right(own, int(line), key=lambda stamp: stamp[0]) if line.isdecimal() else 0
    _, stamp = own[max(above - 1, 0)]
    time = parse_stamp(stamp, zone)
    return time if time and (zone or datetime.fromisoformat(stamp).tzinfo) else None
