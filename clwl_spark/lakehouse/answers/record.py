"""The lake's one record of which days are published, and which of them are out of date.

It is a mark. Whoever changes the outcomes or the waits adds those put times to its `pending` ones,
no later than the mark of that change. `held_marks` notices what another program or a killed run
has done to the messages' results, so that they are followed again, and so become pending here.

This mark itself watches the published tables, the endings and plans, the snapshots and the time
zone.
"""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date
from typing import Final

import xxhash

from clwl_spark.lakehouse.answers.days import day_of, times_of_days
from clwl_spark.lakehouse.store.history import has_changes_after
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import Mark, Version, current_versions, read_mark, write_mark
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, END, NEVER, TimeRanges
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import HOP_ENDINGS, ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables.published import DAY_TABLES, PUBLISHED_MARKS
from clwl_spark.tables.timestamps import FIRST

_DAY: Final = "day "
_ZONE: Final = "zone"
LOOKED_UP: Final = (HOP_ENDINGS, ROUTE_PLANS, ROUTE_CANDIDATES)
"""The paths refer to these tables. Adding rows to them changes no published day."""
BEING_WRITTEN: Final = ""
"""The digest of a day whose rows may be either the old or the new ones."""


@dataclass(frozen=True, slots=True)
class PublishedDays:
    """What the record says.

    Attributes:
        days: a digest of each published day's rows.
        pending: the put times whose counts or waits have changed since.
        inputs: the values of `input_digests` from which the days were derived.
        versions: those of the published tables and LOOKED_UP; empty while they are being written.
        number: counts the changes of the record; 0 = the lake has none yet.
    """

    days: Mapping[date, str]
    pending: TimeRanges
    inputs: Mapping[str, str]
    versions: Mapping[str, Version]
    number: int = 0

    @classmethod
    def read(cls, lake: Lake) -> "PublishedDays":
        mark = read_mark(lake, PUBLISHED_MARKS)
        days = {}
        inputs = {}
        for key, digest in mark.digests.items():
            if key.startswith(_DAY):
                days[date.fromisoformat(key.removeprefix(_DAY))] = digest
            else:
                inputs[key] = digest
        return cls(days, mark.pending, inputs, mark.versions, mark.number)

    def write(self, lake: Lake) -> None:
        """Store this record in place of the lake's."""
        digests = {**self.inputs, **{f"{_DAY}{day}": text for day, text in self.days.items()}}
        number = read_mark(lake, PUBLISHED_MARKS).number + 1
        write_mark(lake, PUBLISHED_MARKS, Mark(self.versions, self.pending, number, digests))

    def outdated(self, lake: Lake, inputs: Mapping[str, str]) -> TimeRanges:
        """Return the pending times, and those that changed `inputs`, endings or plans affect."""
        changed_keys = {key for key, _ in inputs.items() ^ self.inputs.items()}
        if _ZONE in changed_keys or Mark(self.versions, NEVER).only(LOOKED_UP).outdated(lake):
            return ALWAYS
        if not changed_keys:
            return self.pending
        # A snapshot is in force, or quarantined, until the next. So any later day can change.
        first_day = min(map(date.fromisoformat, changed_keys))
        start = times_of_days([first_day], lake_zone(lake)).start
        return self.pending | TimeRanges.of([(start, END)])

    def changed_by_others(self, lake: Lake) -> list[str]:
        """Return the published tables whose rows another program has changed."""
        now = current_versions(lake, DAY_TABLES) if self.versions else {}
        return [
            table
            for table, old in self.versions.items()
            if table in now and _has_other_rows(lake, table, old, now[table])
        ]


def open_record(lake: Lake) -> None:
    """Give a lake its record before its first run, so that readers wait for the whole result."""
    record = PublishedDays.read(lake)
    if not record.number:
        record.write(lake)


def _has_other_rows(lake: Lake, table: str, old: Version, now: Version) -> bool:
    if now[:2] == old[:2]:
        # A commit can have been lost, and another have taken its number. A blank digest is unknown.
        return bool(old.digest and now.digest and old.digest != now.digest)
    if now.table_id != old.table_id or now.number < old.number:
        return True
    # A compaction changes no row. None means that the log no longer shows what has happened.
    return has_changes_after(lake, table, old.number, now.number) is not False


def input_digests(lake: Lake) -> dict[str, str]:
    """Return the lake's time zone, and a hash of the snapshots that begin on each day."""
    zone = lake_zone(lake)
    by_day: dict[date, list[object]] = defaultdict(list)
    for head in snapshot_catalog(lake, or_empty=True).ordered:
        if not head.being_written:
            day = day_of(FIRST if head.valid_from is None else head.valid_from, zone)
            by_day[day].append((head.snapshot_id, head.valid_from, head.status, head.replaced_by))
    digests = {
        str(day): xxhash.xxh32_hexdigest(repr(heads).encode()) for day, heads in by_day.items()
    }
    return {_ZONE: str(zone), **digests}


def unpublished_times(lake: Lake) -> TimeRanges:
    """Return the put times whose published rows may differ from what the counts give now."""
    record = PublishedDays.read(lake)
    damaged = ALWAYS if record.changed_by_others(lake) else NEVER
    return damaged | record.outdated(lake, input_digests(lake))
