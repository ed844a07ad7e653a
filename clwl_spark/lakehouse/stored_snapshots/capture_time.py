"""Choose a snapshot's start and name by when its files were captured."""

import hashlib
import os
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final, NamedTuple

from clwl_spark.errors import IngestError
from clwl_spark.lakehouse.stored_snapshots.clocks import OTHER_QMGRS, Zones, find_clocks, zones_of
from clwl_spark.mq.read.dumps import COLLECTED, find_dumps
from clwl_spark.mq.traffic.records import find_headings
from clwl_spark.snapshots.capture_files import parse_stamp
from clwl_spark.snapshots.input_files import Sources, search_files
from clwl_spark.spark.filesystem.locations import source_name
from clwl_spark.tables.timestamps import format_timestamp

CAPTURED: Final = "captured"


class Start(NamedTuple):
    """When a snapshot starts, and a clause for the user that says why.

    `is_stated` means that the files' content or paths give the time, or at least its day.
    """

    time: datetime
    reason: str
    is_stated: bool = False

    @property
    def note(self) -> str:
        """The line that reports the start to the user."""
        return f"the snapshot starts at {format_timestamp(self.time)}, {self.reason}"


def files_time(sources: Sources, zone: tzinfo | None, *, by_offsets: bool = True) -> Start | None:
    """Return when some files were captured; None for standard input that does not state it.

    That is the later of the times in their content and in their paths, or else the time of their
    last modification. With the latest, one outdated dump cannot move today's files into the past.

    Args:
        zone: the zone that the user has stated, if any.
        by_offsets: read each dump's header in the zone that its status shows.
    """
    zones = find_clocks(sources, zone).zones if by_offsets else {OTHER_QMGRS: (zone or UTC,)}
    by_content = _latest_stated(sources, zones)
    by_path = _dated_by_path(sources, zone)
    latest = max(filter(None, (by_content, by_path)), default=None)
    return latest or _last_modified(sources)


def _dated_by_path(sources: Sources, zone: tzinfo | None) -> Start | None:
    """Return the time that the files' paths contain, as in dumps/2024-05-01; None if none.

    If that is only a date, and the files were last modified on that day, their modification time is
    used.
    """
    if sources.path_time is None:
        return None
    time = sources.path_time.replace(tzinfo=zone or UTC).astimezone(UTC)
    is_only_a_date = sources.path_time.time() == datetime.min.time()
    modified = _last_modified(sources)
    if is_only_a_date and modified and time <= modified.time < time + timedelta(days=1):
        return modified._replace(is_stated=True)
    return Start(time, "which is the date in the files' paths", is_stated=True)


def usable_start(
    start: Start | None, earlier: Mapping[str, datetime], base: datetime | None
) -> Start:
    """Return the files' time `start`, or now if a snapshot cannot start at that time.

    It cannot if the time is unknown or in the future, or conflicts with another snapshot.

    Args:
        earlier: the starts of the other valid snapshots that were ingested from the same paths.
        base: the start of the snapshot that the files change.

    Raises:
        IngestError: the files state a time that is more than a day ahead.
    """
    now = datetime.now(UTC)
    if start is None:
        return Start(now, "which is now, because the input states no capture time")
    # Within a day, the time can be right, and only its zone wrong.
    if start.is_stated and start.time > now + timedelta(days=1):
        raise IngestError(
            f"the capture's time {format_timestamp(start.time)}, {start.reason}, is in the future. "
            "Correct or remove that file, and check the clock that dated it"
        )
    if conflict := _conflict_of(start, now, earlier, base):
        captured = format_timestamp(start.time)
        return Start(now, f"which is now, because the files' time {captured} {conflict}")
    return start


def _conflict_of(
    start: Start, now: datetime, earlier: Mapping[str, datetime], base: datetime | None
) -> str:
    """Return why a snapshot cannot start at a time, as the end of a sentence; '' if it can."""
    # A folder that was not refreshed must not replace the snapshot of the days in between. Only
    # files that state their own time may start before an existing snapshot.
    for name, time in reversed(list(earlier.items())):
        if time == start.time or (time > start.time and not start.is_stated):
            return f"is not after the start of snapshot {name}"
    if start.time > now:
        return "is in the future. Check --time-zone"
    if base and start.time <= base:
        return "is not after the start of --base"
    return ""


def capture_name(sources: Sources, zone: tzinfo | None) -> str:
    """Name a snapshot by its files' capture time and content, so that a retry finds it again."""
    # Offsets are ignored, because using them would change the names of stored snapshots.
    start = files_time(sources, zone, by_offsets=False)
    # The options and the project files change how the same files are read, so they are hashed too.
    projects = [(project.entries, project.values_files) for project in sources.projects]
    digest = hashlib.sha256(repr((sources.observer, projects)).encode())
    for path in sources.files:
        with path.open("rb") as file:
            file_digest = hashlib.file_digest(file, "sha256").digest()
        digest.update(os.fsencode(path.name) + file_digest)

    prefix = f"{start.time:%Y-%m-%dT%H%M%SZ}-" if start else ""
    return prefix + digest.hexdigest()[:6]


def _latest_stated(sources: Sources, zones: Mapping[str, Zones]) -> Start | None:
    """Return the latest time that any file states, even one that is skipped as unchanged."""
    starts = []

    def search(text: str, name: str) -> None:
        for qmgr, stamp in _timestamps(text):
            likeliest, *other_zones = zones_of(zones, qmgr)
            time = parse_stamp(stamp, likeliest)
            if time:
                is_assumed = other_zones and not datetime.fromisoformat(stamp).tzinfo
                caveat = f" (read as {likeliest}; see --time-zone)" if is_assumed else ""
                starts.append(Start(time, f"when {name} was captured{caveat}", is_stated=True))

    search_files(sources, search)
    return max(starts, default=None)


def _timestamps(text: str) -> Iterator[tuple[str, str]]:
    """Yield (qmgr, time) of dmpmqcfg headers, replies saved by `clwl collect` and comment lines."""
    for dump in find_dumps(text):
        yield next(iter(dump.qmgrs), OTHER_QMGRS), dump.generated
    for match in (*COLLECTED.finditer(text), *find_headings(text)):
        yield OTHER_QMGRS, match[1]


def _last_modified(sources: Sources) -> Start | None:
    """Return when the newest of the files was modified; None if the input is not files."""
    if sources.text is not None or not sources.files:
        return None
    seconds, path = max((file.stat().st_mtime, file) for file in sources.files)
    reason = f"when {source_name(path)} was last modified, because no file states a capture time"
    return Start(datetime.fromtimestamp(seconds, UTC), reason)
