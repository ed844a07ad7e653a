"""Record the captures that equal the snapshot before them. Source: SEMANTICS S12.

Such a capture is a *repeat*. It has no rows and no plans, and is not in `snapshots`. The ledger
keeps all else that its snapshot would have, so `restoring` can still store it as one.

A repeat's *records* are its rows of `table_captures`, and its *log* those of `capture_log`.
"""

import json
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from functools import lru_cache
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import STATUS_TIERS, TIER_OF_WAITING, SnapshotStatus
from clwl_spark.rows import Row, group_by, without_keys
from clwl_spark.snapshots.catalog import SnapshotHead, snapshot_catalog
from clwl_spark.snapshots.losses import ReadTable, distinct_in_statuses
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import ACTIONS, REPEATED_CAPTURES, TABLE_CAPTURES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import LAST, to_epoch_micros

_TIMES: Final = ("start", c.LOADED_AT, "captured_at", "first_status")
_CACHED_DAYS: Final = 4096


class Repeat(NamedTuple):
    """A capture that has the rows of an earlier snapshot.

    Attributes:
        name: what its own snapshot would be called.
        snapshot_id: the snapshot that has its rows.
        times: its row of `capture_times`; None if it needs none.
        log: only dumps have one. That of tables follows from their records.
        records: only tables have any. Those that it carries from earlier captures are left out.
        is_restored: it has become a snapshot, and only shows whose validation that shares.
    """

    name: str
    snapshot_id: str
    start: datetime
    source: str
    loaded_at: datetime
    times: Row | None = None
    log: Sequence[Row] = ()
    records: Sequence[Row] = ()
    is_restored: bool = False

    @property
    def valid_from(self) -> int:
        return to_epoch_micros(self.start)

    @property
    def head(self) -> SnapshotHead:
        """The row that it would have in `snapshots`."""
        status = SnapshotStatus.VALID.value
        return SnapshotHead(self.name, self.valid_from, status, being_written=False)

    @property
    def stated_times(self) -> list[datetime]:
        """The times that its dumps state in a header, or its tables in a column."""
        rows = [row for row in self.log if row["has_footer"] is not None]
        rows += [row for row in self.records if row["fingerprint"]]
        return [row["captured_at"] for row in rows if row["captured_at"]]


def can_be_repeated(read: ReadTable) -> bool:
    """Return whether the same rows would add nothing if they were captured again.

    They would if they show a channel down, because each capture limits or confirms its backlog. A
    REFRESH or RESET command is an action each time that it is captured.
    """
    statuses = distinct_in_statuses(read, c.STATUS)
    is_down = any(STATUS_TIERS.get(status, 1) >= TIER_OF_WAITING for status in statuses)
    return not (is_down or read(ACTIONS.name).num_rows)


def read_repeats(source: TableSource, *, restored: bool = False) -> list[Repeat]:
    """Return the repeats in order of time, or else those that have been `restored`."""
    days = source.in_memory(REPEATED_CAPTURES.name).sort_by("day")["captures"].to_pylist()
    return [repeat for text in days for repeat in _decode(text) if repeat.is_restored == restored]


def repeats_by_snapshot(source: TableSource) -> dict[str, list[Repeat]]:
    return group_by(read_repeats(source), attrgetter("snapshot_id"))


def find_repeat(source: TableSource, name: str) -> Repeat | None:
    return next((repeat for repeat in reversed(read_repeats(source)) if repeat.name == name), None)


def snapshot_of_capture(source: TableSource, name: str) -> str:
    """Return the snapshot that has a capture's rows, which is the capture unless it is a repeat."""
    repeat = find_repeat(source, name)
    return repeat.snapshot_id if repeat else name


def last_confirmed(source: TableSource, start: int, until: int = LAST) -> int:
    """Return the time of the last repeat after a snapshot's `start` and up to `until`, or `start`.

    Leave out `until` only for the newest snapshot. The times are in microseconds.
    """
    times = (repeat.valid_from for repeat in reversed(read_repeats(source)))
    return max(start, next((time for time in times if time <= until), start))


def with_repeats(source: TableSource) -> list[SnapshotHead]:
    """Return the heads of all snapshots and repeats, in order."""
    heads = snapshot_catalog(source, or_empty=True).ordered
    repeats = (repeat.head for repeat in read_repeats(source))
    return sorted([*heads, *repeats], key=attrgetter("start_order"))


def whole_records(source: TableSource, repeats: Sequence[Repeat]) -> Iterator[list[Row]]:
    """Yield the records of each of one snapshot's repeats, with those that it carries."""
    if not (repeats and repeats[0].records):
        yield from ([] for _ in repeats)
        return
    stored = source.in_memory(TABLE_CAPTURES.name, c.SNAPSHOT_ID, [repeats[0].snapshot_id])
    records = stored.drop_columns(c.SNAPSHOT_ID).to_pylist()
    for repeat in repeats:
        records = [row if row["is_carried"] else row | {"is_carried": True} for row in records]
        for new in sorted(repeat.records, key=itemgetter("captured_at")):
            records = [*_not_renewed_by(new, records), new]
        yield records


def _not_renewed_by(new: Row, records: Iterable[Row]) -> Iterator[Row]:
    """Yield records without the queue managers that a newer capture of their table has."""
    for record in records:
        if record[c.TABLE] != new[c.TABLE]:
            yield record
        elif record["parts"] != new["parts"]:
            parts = without_keys(json.loads(record["parts"]), json.loads(new["parts"]))
            if parts:
                yield record | {"parts": json.dumps(parts, sort_keys=True)}


def table_records(source: TableSource, name: str) -> list[Row]:
    """Return the rows of `table_captures` that a snapshot has, or that a repeat would have."""
    repeat = find_repeat(source, name)
    if repeat is None:
        return list(source.in_memory(TABLE_CAPTURES.name, c.SNAPSHOT_ID, [name]).to_pylist())
    series = repeats_by_snapshot(source)[repeat.snapshot_id]
    *_, records = whole_records(source, series[: series.index(repeat) + 1])
    return records


def write_repeats(lake: Lake, new: Collection[Repeat], removed: Collection[Repeat] = ()) -> None:
    """Add and remove some repeats. A new one replaces any that has the same start."""
    starts = {repeat.start for repeat in (*new, *removed)}
    days = {start.date().isoformat() for start in starts}
    if not days:
        return
    stored = lake.in_memory(REPEATED_CAPTURES.name, "day", sorted(days))["captures"].to_pylist()
    kept = [repeat for text in stored for repeat in _decode(text) if repeat.start not in starts]
    in_order = sorted([*kept, *new], key=attrgetter("start"))
    by_day = group_by(in_order, lambda repeat: repeat.start.date().isoformat())
    rows = [(day, _encode(repeats)) for day, repeats in by_day.items()]
    lake.replace(REPEATED_CAPTURES.name, lake.arrow_rows(REPEATED_CAPTURES.name, rows), "day", days)


def _encode(repeats: Iterable[Repeat]) -> str:
    """Return a day's repeats as JSON, each with only the values that differ from the one before.

    Rows are compared by table or queue manager, so an hourly poll adds little more than its time.
    """
    last: dict[object, Row] = {}

    def differences(row: Row, kind: str, key: str = "") -> Row:
        before = last.get((kind, row.get(key)), {})
        last[kind, row.get(key)] = row
        return {
            name: value
            for name, value in row.items()
            if name == key or name not in before or before[name] != value
        }

    encoded = []
    for repeat in repeats:
        own = without_keys(repeat._asdict(), ("log", "records"))
        log = [differences(row, "log", c.QMGR) for row in repeat.log]
        records = [differences(row, "records", c.TABLE) for row in repeat.records]
        encoded.append([differences(own, "repeat"), log, records])
    return json.dumps(encoded, separators=(",", ":"), default=datetime.isoformat)


@lru_cache(maxsize=_CACHED_DAYS)
def _decode(text: str) -> list[Repeat]:
    last: dict[object, Row] = {}

    def whole(differences: Row, kind: str, key: str = "") -> Row:
        identity = (kind, differences.get(key))
        last[identity] = last.get(identity, {}) | differences
        return last[identity]

    return [
        Repeat(
            **whole(own, "repeat"),
            log=[whole(row, "log", c.QMGR) for row in log],
            records=[whole(row, "records", c.TABLE) for row in records],
        )
        for own, log, records in json.loads(text, object_hook=_with_times)
    ]


def _with_times(row: Mapping[str, str]) -> Row:
    return {**row, **{name: datetime.fromisoformat(row[name]) for name in _TIMES if row.get(name)}}
