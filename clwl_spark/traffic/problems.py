"""Keep the table `load_problems`, from which the account learns of incomplete or repeated input."""

import hashlib
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.rows import Row
from clwl_spark.store.lake import Lake
from clwl_spark.tables import LOAD_PROBLEMS, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import (
    CONTENT,
    FILE,
    FIRST_RECORD,
    LAST_RECORD,
    LOAD_ID,
    PROBLEM_ID,
    REPEATS,
    ROWS,
    SINCE,
    UNTIL,
    LoadProblem,
)
from clwl_spark.tables.runs import NEWEST_PUT_TIME
from clwl_spark.time_options import TimeSpan
from clwl_spark.traffic.ledger import (
    NewPart,
    RecordTimes,
    current_loads,
    derive_load_id,
    is_same_file,
)
from clwl_spark.traffic.model import WHEN_WHOLE, LoadFile
from clwl_spark.traffic.tabular.file_table import LoadReject

_WITHOUT_LOAD: Final = (LoadProblem.UNUSABLE, LoadProblem.FAILED)
_DESCRIPTION: Final = re.compile(r"(^|[/\\])_?(readme|manifest)(\.\w+)?$", re.IGNORECASE)


class FileVersion(NamedTuple):
    """The usable content that a file has now."""

    name: str
    part: NewPart
    times: RecordTimes | None


@dataclass(frozen=True)
class Problems:
    """The rows that `load_problems` had when a load began."""

    lake: Lake
    stored: Sequence[Row]

    @classmethod
    def read(cls, lake: Lake) -> "Problems":
        return cls(lake, lake.in_memory(LOAD_PROBLEMS.name).to_pylist())

    def is_left_from_success(self, file: LoadFile) -> bool:
        """Return whether an unusable file is old news, and must not fail a load by itself."""
        return self._was_tolerated(file) and self._is_left_over(file, has_known_files=True)

    def _was_tolerated(self, file: LoadFile) -> bool:
        """Return whether an earlier load succeeded despite this unusable file."""
        earlier = self._of_content(file)
        if any(row[c.KIND] == LoadProblem.UNUSABLE for row in earlier):
            return True
        # It failed its own night's load, and has stayed in the folder since.
        failed_at = max(filter(None, (row[UNTIL] for row in earlier if row[ROWS])), default=None)
        newest = self._newest_put() if failed_at else None
        return bool(newest and failed_at and newest > failed_at)

    def loaded_versions(self, files: Sequence[LoadFile]) -> list[FileVersion]:
        """Identify the files that are loaded already, if their names have a problem."""
        names = {row[FILE] for row in self.stored if row[ROWS]}
        loads = current_loads(self.lake) if names else []
        times = {load[CONTENT]: RecordTimes.of(load) for load in loads}
        return [
            FileVersion(file.name, file.part, times[file.part.content])
            for file in files
            if file.part.content in times and any(is_same_file(file.name, name) for name in names)
        ]

    def add(self, files: Sequence[LoadFile], *, has_known_files: bool) -> None:
        """Store the problems of a load. Call it before its rows are written, in case of a kill."""
        of_load = RecordTimes.spanning(file.times for file in files)
        has_failed = not any(file.is_usable for file in files)
        rows: list[Row] = []
        for file in files:
            if file.is_usable:
                found = list(_problems_of_usable(file))
            elif self._is_left_over(file, has_known_files=has_known_files):
                continue
            else:
                kind = LoadProblem.FAILED if has_failed else LoadProblem.UNUSABLE
                found = [_rejection(kind, [] if _has_lost_nothing(file) else file.rejects)]
            rows += [_row(file, self._period(file, of_load), problem) for problem in found]

        known = {row[PROBLEM_ID] for row in self.stored}
        rows = [row for row in rows if row[PROBLEM_ID] not in known]
        if rows:
            self.lake.create([LOAD_PROBLEMS])
            schema = self.lake.arrow_schema(LOAD_PROBLEMS.name)
            self.lake.append(LOAD_PROBLEMS.name, pa.Table.from_pylist(rows, schema))

    def settle(self, versions: Sequence[FileVersion]) -> None:
        """Delete the problems that these files correct."""
        self.delete(
            [row for row in self.stored if any(_corrects(version, row) for version in versions)]
        )

    def of_unusable(self, target: str) -> list[Row]:
        """Return the problems of an unusable file, by its name or the problem's ID."""
        unusable = [row for row in self.stored if row[c.KIND] in _WITHOUT_LOAD]
        return [
            row for row in unusable if target == row[PROBLEM_ID] or is_same_file(target, row[FILE])
        ]

    def of_loads(self, load_ids: Sequence[str]) -> list[Row]:
        return [row for row in self.stored if row[LOAD_ID] in load_ids or row[REPEATS] in load_ids]

    def delete(self, rows: Sequence[Row]) -> None:
        if rows:
            self.lake.delete(LOAD_PROBLEMS.name, PROBLEM_ID, *(row[PROBLEM_ID] for row in rows))

    def _newest_put(self) -> datetime | None:
        runs = self.lake.in_memory(RUNS.name, names=[NEWEST_PUT_TIME])
        return max(runs[0].drop_null().to_pylist(), default=None)

    def _of_content(self, file: LoadFile) -> list[Row]:
        same_content = [row for row in self.stored if row[CONTENT] == file.part.content]
        return [row for row in same_content if is_same_file(row[FILE], file.name)]

    def _is_left_over(self, file: LoadFile, *, has_known_files: bool) -> bool:
        """Return whether an unusable file is from an earlier night, and not a new failure."""
        if _has_lost_nothing(file):
            return self._was_tolerated(file)
        if not (has_known_files and self._of_content(file)):
            return False
        # An exporter that reuses a name can fail twice with the same text.
        until = max(filter(None, (row[UNTIL] for row in self._of_content(file))), default=None)
        return not until or not any(
            load[LAST_RECORD] and load[LAST_RECORD] > until and is_same_file(load[FILE], file.name)
            for load in current_loads(self.lake)
        )

    def _period(self, file: LoadFile, of_load: RecordTimes | None) -> TimeSpan:
        """Return when a file's rejected records were probably written. They may have no time."""
        if of_load is None:
            # They belong after the newest put. An open end would make all later nights doubtful.
            after = TimeSpan.including(None, self._newest_put()).until
            return TimeSpan.including(after, after)
        first, last = file.times or of_load
        start_of_day = datetime.combine(first, datetime.min.time(), first.tzinfo)
        end_of_day = datetime.combine(last, datetime.max.time(), last.tzinfo)
        return TimeSpan.including(start_of_day, min(end_of_day, of_load.last))


def _has_lost_nothing(unusable: LoadFile) -> bool:
    return unusable.is_empty or bool(_DESCRIPTION.search(unusable.name))


def _problems_of_usable(file: LoadFile) -> Iterator[Row]:
    cut = [reject for reject in file.rejects if reject.reason.endswith(WHEN_WHOLE)]
    invalid = [reject for reject in file.rejects if not reject.reason.endswith(WHEN_WHOLE)]
    if cut:
        yield _rejection(LoadProblem.INCOMPLETE, cut)
    if invalid:
        yield _rejection(LoadProblem.INVALID, invalid)
    if file.overlap:
        yield {
            c.KIND: LoadProblem.REPEATED.value,
            ROWS: file.overlap.puts,
            c.REASON: file.overlap.file,
            REPEATS: file.overlap.load_id,
        }


def _rejection(kind: LoadProblem, rejects: Sequence[LoadReject]) -> Row:
    reasons = Counter(reject.reason for reject in rejects)
    reason = max(reasons, key=reasons.__getitem__, default="")
    return {c.KIND: kind.value, ROWS: len(rejects), c.REASON: reason}


def _row(file: LoadFile, period: TimeSpan, problem: Row) -> Row:
    senders = file.senders
    identity = repr((file.name, file.part.content, problem[c.KIND], str(period.since)))
    return {
        **problem,
        PROBLEM_ID: derive_load_id(hashlib.sha256(identity.encode()).hexdigest()),
        FILE: file.name,
        CONTENT: file.part.content,
        LOAD_ID: file.load_id if file.is_usable else None,
        c.QMGR: senders[0] if len(senders) == 1 else "",
        SINCE: period.since,
        UNTIL: period.until,
        FIRST_RECORD: file.times and file.times.first,
        LAST_RECORD: file.times and file.times.last,
    }


def _corrects(version: FileVersion, problem: Row) -> bool:
    """Return whether a file has what a problem lacks, and not just another day under its name."""
    kind = problem[c.KIND]
    if kind == LoadProblem.REPEATED:
        return False
    if problem[CONTENT] == version.part.content:
        return kind in _WITHOUT_LOAD  # Other options have made it readable.
    if problem[LOAD_ID] in version.part.earlier_loads:
        return bool(kind == LoadProblem.INCOMPLETE)
    if not is_same_file(problem[FILE], version.name):
        return False
    if kind == LoadProblem.FAILED or not problem[UNTIL]:
        return True  # Its day is unknown. If that stays missing, the volumes show it.
    return version.times is not None and _is_same_period(version.times, problem)


def _is_same_period(times: RecordTimes, problem: Row) -> bool:
    valid_records = RecordTimes.of(problem)
    if valid_records:
        return times.covers(valid_records)
    middle = times.first + (times.last - times.first) / 2
    return bool(times.first < problem[UNTIL] or middle.date() == problem[SINCE].date())
