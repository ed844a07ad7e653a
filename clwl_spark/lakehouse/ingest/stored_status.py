"""Read back the status and cluster views of a stored capture, whose files have been overwritten.

Many sites date their dumps, but keep only one file of DISPLAY output. If a past day is stored
again, because a dump is corrected or arrives late, only the lake still knows its outages.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final, NamedTuple

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.fact_times import OTHER_CHANNELS, FactTimes
from clwl_spark.lakehouse.stored_snapshots.repeats import snapshot_of_capture
from clwl_spark.logs import ignore_progress
from clwl_spark.mq.read.texts import FileReading, parse_file
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotHead
from clwl_spark.snapshots.default_view import LAST_KNOWN_STATUS
from clwl_spark.snapshots.input_files import Sources, read_with_notes
from clwl_spark.snapshots.mqsc_writer import capture_comment, display_output
from clwl_spark.snapshots.qmgr_rows import is_displayed, is_self_display, row_owner
from clwl_spark.snapshots.reading import Tables, read_snapshot
from clwl_spark.tables import (
    APPLICATION_STATUS,
    CAPTURES,
    CLUSTER_CHANNELS,
    LISTENERS,
    QUEUE_MANAGERS,
    QUEUE_STATUS,
    QUEUES,
    STATUS_TABLES,
    TOPICS,
    VIEWS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import to_epoch_micros

MOMENTARY_TABLES: Final = (*STATUS_TABLES, QUEUE_STATUS.name, APPLICATION_STATUS.name)
"""The tables of status, which is true only at the moment of a capture."""
MOMENTARY_SUBJECTS: Final = ("CHSTATUS", "QSTATUS", "APSTATUS")
_SUBJECT_OF_TABLE: Final = {
    **dict.fromkeys(STATUS_TABLES, "CHSTATUS"),
    QUEUE_STATUS.name: "QSTATUS",
    APPLICATION_STATUS.name: "APSTATUS",
    LISTENERS.name: "LSSTATUS",
    QUEUE_MANAGERS.name: "CLUSQMGR",
    CLUSTER_CHANNELS.name: "CLUSQMGR",
    QUEUES.name: "QCLUSTER",
    TOPICS.name: "TCLUSTER",
}
_TABLES: Final = (*_SUBJECT_OF_TABLE, VIEWS.name, CAPTURES.name)


class Display(NamedTuple):
    """One DISPLAY command on one queue manager."""

    qmgr: str
    subject: str


@dataclass(frozen=True, slots=True)
class KeptStatus:
    """The DISPLAY output that a snapshot has, and that the files of its capture no longer have.

    Attributes:
        readings: that output, as if it were read from a file for each queue manager.
        channel_times: when the channel statuses were taken, in the form of `FactTimes.statuses`.
    """

    snapshot_id: str
    readings: Sequence[FileReading]
    channel_times: dict[str, dict[str, int]]

    def added_to(self, times: FactTimes, start: datetime) -> FactTimes:
        """Return a new snapshot's `times`, extended by when these kept channel statuses were taken.

        Only times before the snapshot's `start` are recorded. So a queue manager is added only if
        it has such a time, and its later times are set to `start`.
        """
        latest = to_epoch_micros(start)
        statuses = dict(times.statuses)
        for qmgr, by_channel in self.channel_times.items():
            if min(by_channel.values()) < latest:
                statuses[qmgr] = {
                    channel: min(time, latest) for channel, time in by_channel.items()
                }
        return replace(times, statuses=statuses)


def find_lost_status(lake: Lake, head: SnapshotHead, sources: Sources) -> KeptStatus | None:
    """Return the DISPLAY output that a stored snapshot has, but that `sources` no longer have.

    The result is None if storing the capture again from these files would lose nothing.
    """
    snapshot_id = snapshot_of_capture(lake, head.snapshot_id)
    stored = lake.tables_of(snapshot_id, _TABLES)
    lost = _displays(stored)
    # The files are parsed only if the snapshot has some output to lose.
    if lost:
        readings, _ = read_with_notes(sources, ignore_progress)
        lost -= _displays(read_snapshot(readings).tables)
    if not lost:
        return None

    stored_times = FactTimes.read(lake, head.snapshot_id).statuses
    channel_times = {
        qmgr: {OTHER_CHANNELS: head.valid_from or 0, **stored_times.get(qmgr, {})}
        for qmgr, subject in lost
        if subject == "CHSTATUS"
    }
    kept = list(_as_readings(stored, lost, snapshot_id))
    return KeptStatus(snapshot_id, kept, channel_times)


def _as_readings(tables: Tables, displays: set[Display], snapshot_id: str) -> Iterator[FileReading]:
    """Write the rows of some displays as runmqsc output, and parse that like any other file."""
    by_qmgr: dict[str, dict[str, list[Row]]] = defaultdict(lambda: defaultdict(list))
    for display, table, row in _displayed_rows(tables):
        if display in displays:
            by_qmgr[display.qmgr][table].append(row)
    for qmgr, rows in sorted(by_qmgr.items()):
        # These comments tell the parser which displays were complete.
        comments = [capture_comment(row) for row in rows.pop(CAPTURES.name, ())]
        output, _ = display_output(qmgr, rows)
        text = "\n".join([f"* Queue manager name: {qmgr}", *comments, output])
        yield parse_file(text, f"status of {qmgr} in snapshot {snapshot_id}")


def _displays(tables: Tables) -> set[Display]:
    """Return the DISPLAY commands whose output the tables of a snapshot contain."""
    # A row in which a queue manager shows one of its own objects is ignored. It is no proof that
    # its view of the rest of the cluster was displayed.
    return {display for display, _, row in _displayed_rows(tables) if not is_self_display(row)}


def _displayed_rows(tables: Tables) -> Iterator[tuple[Display, str, Row]]:
    """Yield (DISPLAY command, table, row) for each row that is not a definition."""
    for table in _TABLES:
        for row in tables[table].to_pylist():
            subject = _subject_of(table, row)
            if subject in _SUBJECT_OF_TABLE.values() and row.get(c.SOURCE) != LAST_KNOWN_STATUS:
                yield Display(row_owner(row), subject), table, row


def _subject_of(table: str, row: Row) -> str:
    """Return the subject of the command that a row comes from; '' for a definition."""
    if table == CAPTURES.name:
        return str(row[c.SUBJECT])
    if table == VIEWS.name:
        return _SUBJECT_OF_TABLE.get(row[c.TABLE], "")
    # Any other row is from a DISPLAY if it has a status, or belongs to one queue manager's view.
    has_status = table in MOMENTARY_TABLES or (table == LISTENERS.name and row[c.STATUS])
    return _SUBJECT_OF_TABLE[table] if has_status or is_displayed(row) else ""
