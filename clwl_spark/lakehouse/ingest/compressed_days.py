"""Find the days of an archive that are compressed in a format which cannot be unpacked."""

import re
from collections.abc import Collection, Iterator, Sequence
from datetime import UTC, datetime, time, timedelta, tzinfo
from typing import Final

from clwl_spark.lakehouse.ingest.archive_index import SkippedCapture
from clwl_spark.lakehouse.ingest.revisions import start_of
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.repeats import read_repeats
from clwl_spark.snapshots.archive.documents import Document, Kind
from clwl_spark.snapshots.archive.grouping import Entry, dumps_among
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import CAPTURE_LOG
from clwl_spark.tables import columns as c

_UNSUPPORTED: Final = re.compile(r"\.(?:t?a?z|t?zstd?|lz4?|lzma|lzo|7z|rar|br)$", re.IGNORECASE)


def find_compressed_days(
    lake: Lake, entries: Sequence[Entry], zone: tzinfo
) -> Iterator[tuple[Document, SkippedCapture]]:
    """Yield each dated file that cannot be unpacked, with the period that lacks its capture.

    A file is left out if its day is known anyway: from other files of the archive, or because the
    lake got that day's dumps before they were compressed.
    """
    # A supported format is recognized by its content, whatever the file is called.
    compressed = [
        entry
        for entry in entries
        if entry.path_time
        and entry.document.kind == Kind.OTHER
        and _UNSUPPORTED.search(entry.document.name)
    ]
    if not compressed:
        return
    dump_times = _dump_times(lake)
    known_days = {dumped_at.astimezone(zone).date() for dumped_at in dump_times}
    known_days |= {dump.day for dump in dumps_among(entries)}
    for entry in compressed:
        if entry.day in known_days:
            continue
        since = datetime.combine(entry.day, time.min, zone).astimezone(UTC)
        problem = f"{entry.document.name} has an unsupported compression; unpack it, or use gzip"
        yield entry.document, SkippedCapture(problem, since, _end_of_doubt(since, dump_times))


def _end_of_doubt(day_start: datetime, dump_times: Collection[datetime]) -> datetime:
    """Return until when the results are in doubt, if one day's capture cannot be read.

    Older definitions stand in for it until the lake's next dump. Without a next dump, the doubt
    ends with the day.
    """
    day_end = day_start + timedelta(days=1)
    # A stray file from before the lake's first dump concerns only its own day.
    if not dump_times or day_start <= min(dump_times):
        return day_end
    return min((dumped_at for dumped_at in dump_times if dumped_at > day_start), default=day_end)


def _dump_times(lake: Lake) -> set[datetime]:
    """Return the times at which the lake's stored definitions were captured.

    They come from `capture_log`. A snapshot that is not logged there counts as captured at its
    start.
    """
    log = lake.in_memory(CAPTURE_LOG.name, names=[c.SNAPSHOT_ID, "captured_at"])
    logged = set(log[c.SNAPSHOT_ID].unique().to_pylist())
    # A snapshot of a plain `clwl ingest` has no rows in the capture log. One with a base holds only
    # changes, and is not a capture.
    plain = [
        head
        for head in snapshot_catalog(lake).valid
        if head.base is None and head.snapshot_id not in logged
    ]
    logged_times = log["captured_at"].drop_null().unique().to_pylist()
    repeated = (row["captured_at"] for repeat in read_repeats(lake) for row in repeat.log)
    return {*logged_times, *repeated, *map(start_of, plain)}
