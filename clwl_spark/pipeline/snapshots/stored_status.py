"""Read back the status and cluster views of a stored capture, whose files have been overwritten.

Many sites date their dumps, but keep only one file of DISPLAY output. If a past day is stored
again, because a dump is corrected or arrives late, only the lake still knows its outages.
"""

from collections import defaultdict
from typing import Final

from clwl_spark.mq.read.texts import FileReading, parse_file
from clwl_spark.rows import Row
from clwl_spark.snapshots.mqsc_writer import capture_comment, display_output
from clwl_spark.snapshots.qmgr_rows import TABLES_WITH_VIEWS, is_displayed, row_owner
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    APPLICATION_STATUS,
    CAPTURES,
    LISTENERS,
    QUEUE_STATUS,
    STATUS_TABLES,
    VIEWS,
)
from clwl_spark.tables import columns as c

MOMENTARY_TABLES: Final = (*STATUS_TABLES, QUEUE_STATUS.name, APPLICATION_STATUS.name)
MOMENTARY_SUBJECTS: Final = ("CHSTATUS", "QSTATUS", "APSTATUS")
_DISPLAYED_SUBJECTS: Final = (*MOMENTARY_SUBJECTS, "LSSTATUS", "CLUSQMGR", "QCLUSTER", "TCLUSTER")


def read_stored_status(lake: Lake, snapshot_id: str) -> list[FileReading]:
    """Return what each queue manager displayed in a snapshot, as if it were read from a file."""
    readings = []
    for qmgr, tables in sorted(_displayed_rows(lake, snapshot_id).items()):
        marks = [capture_comment(row) for row in tables.pop(CAPTURES.name, ())]
        output, _ = display_output(qmgr, tables)
        text = "\n".join([f"* Queue manager name: {qmgr}", *marks, output])
        readings.append(parse_file(text, f"status of {qmgr} in snapshot {snapshot_id}"))
    return readings


def _displayed_rows(lake: Lake, snapshot_id: str) -> dict[str, dict[str, list[Row]]]:
    """Return the rows that are not definitions, by queue manager and table."""
    by_qmgr: dict[str, dict[str, list[Row]]] = defaultdict(lambda: defaultdict(list))
    names = (*MOMENTARY_TABLES, *TABLES_WITH_VIEWS, VIEWS.name, LISTENERS.name, CAPTURES.name)
    for table in names:
        for row in lake.in_memory(table, c.SNAPSHOT_ID, [snapshot_id]).to_pylist():
            if _is_from_display(table, row):
                by_qmgr[row_owner(row)][table].append(row)
    return by_qmgr


def _is_from_display(table: str, row: Row) -> bool:
    if table == CAPTURES.name:
        return row[c.SUBJECT] in _DISPLAYED_SUBJECTS
    if table == LISTENERS.name:
        return bool(row[c.STATUS])
    return table in MOMENTARY_TABLES or is_displayed(row)
