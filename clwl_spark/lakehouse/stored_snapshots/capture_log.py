"""Read and write `capture_log`, which says where each queue manager's definitions came from."""

import json
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from datetime import datetime
from enum import StrEnum
from typing import Final, Self, cast

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.repeats import find_repeat, table_records
from clwl_spark.mq.attributes import KEYWORDS
from clwl_spark.rows import Row
from clwl_spark.snapshots.capture_files import DefiningFile
from clwl_spark.snapshots.reading import as_table
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import CAPTURE_LOG
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp, optional_timestamp


class CaptureState(StrEnum):
    """What became of one queue manager's capture.

    `GAPS` describes the faults. RETIRED means that it has no dump and nothing refers to it any
    more. ACCEPTED means that the user has decided to keep or to retire it.
    """

    COMPLETE = "COMPLETE"
    MISSING = "MISSING"
    FAILED = "FAILED"
    CUT = "CUT"
    OLD = "OLD"
    UNANSWERED = "UNANSWERED"
    REJECTED = "REJECTED"
    RETIRED = "RETIRED"
    ACCEPTED = "ACCEPTED"


GAPS: Final = {
    CaptureState.MISSING: "the dump of {qmgr} is missing",
    CaptureState.FAILED: "the dump of {qmgr} is empty or has only an error",
    CaptureState.CUT: "the dump of {qmgr} is cut short",
    CaptureState.OLD: "the dump of {qmgr} is older than the others",
    CaptureState.UNANSWERED: "{qmgr} did not answer",
    CaptureState.REJECTED: "a statement about {qmgr} was rejected",
}
"""The states that leave the definitions in doubt, with their descriptions."""
_GAPS_OF_TABLES: Final = {
    CaptureState.MISSING: "the export has no rows of {qmgr}",
    CaptureState.CUT: "a table of the export has no rows of {qmgr}",
}


@dataclass(frozen=True, slots=True)
class QmgrCapture:
    """One queue manager's part of a capture, which is a row of `capture_log`.

    `captured_at` is the time of the definitions that the snapshot has, and None if it has none.
    `kept_from` names the earlier snapshot that they come from, if they are not from this capture.
    `has_footer` is None unless they come from a dump.

    `file` is its main file, `digest` that file's hash, and `files` the number of files that
    describe it. `is_accepted` means that the job had --accept for it although its dump was
    complete. `lost_columns` lists each `TABLE.COLUMN` in which it has its last known values.
    """

    qmgr: str
    state: CaptureState
    captured_at: datetime | None = None
    kept_from: str | None = None
    file: str = ""
    files: int = 0
    digest: str = ""
    has_footer: bool | None = None
    is_accepted: bool | None = None
    lost_columns: str | None = None

    @classmethod
    def of(cls, row: Row) -> Self:
        values: Row = row | {"state": CaptureState(row["state"])}
        values.pop(c.SNAPSHOT_ID, None)
        return cls(**values)

    @property
    def is_gap(self) -> bool:
        return self.state in GAPS

    @property
    def is_unknown(self) -> bool:
        """Whether it is a gap that no earlier definitions fill."""
        return self.is_gap and self.captured_at is None

    @property
    def is_from_tables(self) -> bool:
        """Whether the definitions that fill a gap are from tables, and not from MQ's output."""
        return bool(self.kept_from) and not self.file

    @property
    def is_retired_by_user(self) -> bool:
        """Whether the user has decided that the snapshot should not define this queue manager."""
        return self.state == CaptureState.ACCEPTED and self.captured_at is None

    @property
    def columns_without_values(self) -> list[tuple[str, str]]:
        """The table and name of each of `lost_columns`."""
        names = (name.partition(".") for name in (self.lost_columns or "").split())
        return [(table, column) for table, _, column in names]

    def is_from(self, file: DefiningFile) -> bool:
        """Return whether it was read from a file, which may since have been renamed or edited."""
        return self.digest == file.digest or self.file == file.name

    def describe(self, start: datetime) -> str:
        """Say what is wrong, and what the snapshot that begins at `start` has instead."""
        if self.state == CaptureState.RETIRED:
            return f"{self.qmgr} counts as retired: it has no dump, and nothing names it any more"
        if self.is_retired_by_user:
            return f"{self.qmgr} counts as retired or left out, so the snapshot does not define it"
        # A state that is not a gap is ACCEPTED here: the user has kept the queue manager, either
        # with its own files or with earlier definitions (`kept_from`).
        problem = GAPS.get(self.state, "{qmgr} has no new dump, and --retire does not name it")
        if self.is_from_tables:
            problem = _GAPS_OF_TABLES.get(self.state, problem)
        problem = problem.format(qmgr=self.qmgr)
        if self.lost_columns:
            lost = " or ".join(
                f"{KEYWORDS[table].get(column, column.upper())} in table '{table}'"
                for table, column in self.columns_without_values
            )
            problem = f"no row of {self.qmgr} has {lost} any more, so its last known values apply"
        if self.lost_columns or (self.state == CaptureState.REJECTED and not self.kept_from):
            return problem
        if not (self.is_gap or self.kept_from):
            return f"the files of {self.qmgr} are accepted as they are"
        if self.captured_at is None:
            return f"{problem}, and the lake has no earlier definitions of it"

        hours = round((start - self.captured_at).total_seconds() / 3600)
        age = f"{hours // 24} days" if hours >= 2 * 24 else f"{max(hours, 0)} h"
        time = format_timestamp(self.captured_at, "seconds")
        return f"{problem}, so its definitions are those of {time} ({age} old)"

    def remedy(self) -> str:
        """Say how to close its gap."""
        qmgr = self.qmgr
        if self.lost_columns:
            # Users know a column by its MQSC keyword, which this option accepts too.
            names = (
                f"{table}.{KEYWORDS[table].get(column, column).lower()}"
                for table, column in self.columns_without_values
            )
            options = " ".join(f"--ignore-columns {name}" for name in names)
            return (
                "Restore the values in that export, and run the job again. If MQ's defaults apply "
                f"now, run the job once with `{options}`"
            )
        # `clwl collect` got no reply from it, so there is no file to supply.
        if self.state == CaptureState.UNANSWERED:
            return f"Run `clwl collect` again. If {qmgr} is retired, remove it from the inventory"
        if self.state == CaptureState.REJECTED:
            return (
                "Correct the statement, which the table ingest_rejects shows, and run the job "
                f"again. If it does not matter, add `--accept {qmgr}`"
            )
        supply = "Supply the dump"
        accept = "If its short or old dump is right"
        if self.is_from_tables:
            supply = f"Add the rows of {qmgr} to that export,"
            accept = "If only the absent objects were deleted"
        return (
            f"{supply} and run the job again. If {qmgr} no longer exists, run the job once with "
            f"`--retire {qmgr}`. If it is captured less often, add `--set rarely_dumped={qmgr}`. "
            f"{accept}, add `--accept {qmgr}`"
        )

    def to_json(self) -> Row:
        return {
            "qmgr": self.qmgr,
            "state": self.state.value,
            "captured_at": optional_timestamp(self.captured_at),
            "kept_from": self.kept_from,
            "file": self.file,
        }


def gap_states(captures: Iterable[QmgrCapture]) -> dict[str, CaptureState]:
    """Return the state of each queue manager that is a gap."""
    return {capture.qmgr: capture.state for capture in captures if capture.is_gap}


def retired_by_user(captures: Iterable[QmgrCapture]) -> frozenset[str]:
    return frozenset(capture.qmgr for capture in captures if capture.is_retired_by_user)


def read_log(source: TableSource, snapshot_id: str) -> dict[str, QmgrCapture]:
    """Return a snapshot's or a repeat's captures by queue manager. A plain ingest records none."""
    repeat = find_repeat(source, snapshot_id)
    rows = repeat.log if repeat else ()
    if not rows:
        stored_as = repeat.snapshot_id if repeat else snapshot_id
        rows = source.in_memory(CAPTURE_LOG.name, c.SNAPSHOT_ID, [stored_as]).to_pylist()
    return {row[c.QMGR]: QmgrCapture.of(row) for row in rows}


def capture_time(source: TableSource, snapshot_id: str, table: str, qmgr: str) -> datetime | None:
    """Return when a snapshot's rows of a table and queue manager were captured, if it is known."""
    for row in table_records(source, snapshot_id):
        if row[c.TABLE] == table and qmgr in json.loads(row["parts"]):
            return cast("datetime", row["captured_at"])
    capture = read_log(source, snapshot_id).get(qmgr)
    return capture.captured_at if capture else None


def write_log(lake: Lake, snapshot_id: str, captures: Iterable[QmgrCapture]) -> None:
    """Record a snapshot's captures. Call this before the snapshot is stored.

    Otherwise a kill in between would leave a snapshot without the record that a dump was missing.
    """
    rows = as_table(CAPTURE_LOG.name, log_rows(snapshot_id, captures))
    lake.replace(CAPTURE_LOG.name, rows, c.SNAPSHOT_ID, [snapshot_id])


def log_rows(snapshot_id: str, captures: Iterable[QmgrCapture]) -> list[Row]:
    return [asdict(capture) | {c.SNAPSHOT_ID: snapshot_id} for capture in captures]
