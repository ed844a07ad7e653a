"""Read a table of status that has a row only when a channel changes. Source: SEMANTICS S10.

If each time of such a *log* counted as a whole poll, a retrying channel would look idle as soon as
another channel changed. So each of a log's captures also gets the sender's unchanged rows.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from itertools import pairwise, takewhile
from typing import Final

import pyarrow as pa

from clwl_spark.lakehouse.ingest.table_states import Absence, Part, TableCapture
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_history import content_digest
from clwl_spark.tables import columns as c

_UNCHANGED: Final = "an earlier row of the log"
"""The `source` of a row that a capture has from the one before it."""
_FEWEST_CHANGES: Final = 2
_UNEVEN: Final = 1.5

_History = Mapping[datetime, TableCapture]
_Reader = Callable[[TableCapture, str], pa.Table]


def with_unchanged_channels(
    history: _History, stored: _History, read: _Reader, *, is_stated_log: bool
) -> dict[datetime, TableCapture]:
    """Return a table's history as a log if it is one, and otherwise as polls.

    `stored` is the part of it that the lake has. An earlier job may have read it the other way.
    """
    captures = [history[time] for time in sorted(history) if _may_be_of_log(history[time])]

    def was_of_log(capture: TableCapture) -> bool:
        earlier = stored.get(capture.time)
        return earlier is not None and earlier.absence == Absence.UNCHANGED

    def is_settled(capture: TableCapture) -> bool:
        return was_of_log(capture) and stored[capture.time].parts == capture.parts

    settled = [stored[capture.time] for capture in takewhile(is_settled, captures)]
    entries = captures[len(settled) :]
    if is_stated_log or _shows_only_changes(settled, entries, read):
        rewritten = [*settled, *_as_log(settled, entries, read)]
    else:
        rewritten = [_as_poll(capture, read) for capture in filter(was_of_log, captures)]
    return {**history, **{capture.time: capture for capture in rewritten}}


def _may_be_of_log(capture: TableCapture) -> bool:
    """Return whether a capture has a time, and nothing else says what its missing rows mean."""
    return bool(capture.fingerprint) and capture.absence in (Absence.UNKNOWN, Absence.UNCHANGED)


class _Channels:
    """Each sender's last row of each channel, while a log is read."""

    def __init__(self, settled: Sequence[TableCapture], read: _Reader) -> None:
        self._read = read
        self._last_settled = {qmgr: capture for capture in settled for qmgr in capture.parts}
        self._rows: dict[str, list[Row]] = {}

    def of(self, qmgr: str) -> list[Row]:
        if qmgr not in self._rows:
            capture = self._last_settled.get(qmgr)
            self._rows[qmgr] = self._read(capture, qmgr).to_pylist() if capture else []
        return self._rows[qmgr]

    def change(self, qmgr: str, changes: Sequence[Row]) -> None:
        # A backlog is a count at one instant.
        unchanged = [
            row | {c.SOURCE: _UNCHANGED, c.BACKLOG: None}
            for row in self.of(qmgr)
            if not any(_is_same_channel(row, change) for change in changes)
        ]
        self._rows[qmgr] = [*changes, *unchanged]


def _is_same_channel(row: Row, other: Row) -> bool:
    """A channel that has not connected names no partner, so it can be any of its instances."""
    partners = {row[c.REMOTE_QMGR], other[c.REMOTE_QMGR]} - {"", None}
    return row[c.CHANNEL] == other[c.CHANNEL] and len(partners) <= 1


def _own_rows(rows: pa.Table) -> list[Row]:
    return [row for row in rows.to_pylist() if row[c.SOURCE] != _UNCHANGED]


def _part(rows: Sequence[Row], schema: pa.Schema) -> Part:
    table = pa.Table.from_pylist(rows, schema)
    return Part(content_digest(table), table)


def _shows_only_changes(
    settled: Sequence[TableCapture], entries: Sequence[TableCapture], read: _Reader
) -> bool:
    """Return whether a history is a log. Polls repeat a status, or at least keep a rhythm."""
    channels = _Channels(settled, read)
    times_of_changes = set()
    for capture in entries:
        if not capture.parts:  # Only a poll has a row with nothing but a time.
            return False
        for qmgr in capture.parts:
            rows = _own_rows(read(capture, qmgr))
            for row in rows:
                before = {old[c.STATUS] for old in channels.of(qmgr) if _is_same_channel(old, row)}
                if row[c.STATUS] in before:
                    return False
                if before:
                    times_of_changes.add(capture.time)
            channels.change(qmgr, rows)
    if settled:
        return True
    pauses = [later.time - earlier.time for earlier, later in pairwise(entries)]
    return len(times_of_changes) >= _FEWEST_CHANGES and max(pauses) > _UNEVEN * min(pauses)


def _as_log(
    settled: Sequence[TableCapture], entries: Sequence[TableCapture], read: _Reader
) -> list[TableCapture]:
    channels = _Channels(settled, read)
    completed = []
    for capture in entries:
        parts = {}
        for qmgr in capture.parts:
            rows = read(capture, qmgr)
            channels.change(qmgr, _own_rows(rows))
            parts[qmgr] = _part(channels.of(qmgr), rows.schema)
        completed.append(replace(capture, parts=parts, absence=Absence.UNCHANGED))
    return completed


def _as_poll(capture: TableCapture, read: _Reader) -> TableCapture:
    tables = {qmgr: read(capture, qmgr) for qmgr in capture.parts}
    parts = {qmgr: _part(_own_rows(rows), rows.schema) for qmgr, rows in tables.items()}
    return replace(capture, parts=parts, absence=Absence.UNKNOWN)
