"""Maintain the table `load_problems`, which records incomplete or repeated input.

The account reads this table to qualify its results. A problem is one of these: a file with rejected
records, a file that is unusable as a whole, or a doubt about some puts. An "overlap" is a doubt
that puts count twice (REPEATED), or that a new version has dropped them (DROPPED). A doubt's column
`repeats` has the ID of the earlier load that it is about.

ROWS counts the records concerned, and is 0 for a harmless file, such as an empty one. The kinds for
a usable file are INVALID (some records were rejected) and INCOMPLETE (the last one is cut off). A
file without any valid record is UNUSABLE, or FAILED if its whole load failed. REPLACING is for a
load that has begun to remove the puts that it replaces.
"""

import hashlib
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import product
from operator import itemgetter
from typing import Final, NamedTuple

import pyarrow.compute as pc

from clwl_spark.lakehouse.load.loaded.contents import (
    NewPart,
    RecordTimes,
    current_loads,
    derive_load_id,
    is_same_file,
)
from clwl_spark.lakehouse.load.model import WHEN_WHOLE, LoadFile
from clwl_spark.lakehouse.load.tabular.file_table import LoadReject
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.reading import as_table
from clwl_spark.tables import LOAD_PROBLEMS, MESSAGES, REPEATED_PUTS, RUNS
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
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import TimeSpan

_WITHOUT_LOAD: Final = (LoadProblem.UNUSABLE, LoadProblem.FAILED)
_OVERLAPS: Final = (LoadProblem.REPEATED, LoadProblem.DROPPED)
_DESCRIPTION: Final = re.compile(r"(^|[/\\])_?(readme|manifest)(\.\w+)?$", re.IGNORECASE)


class FileVersion(NamedTuple):
    """The usable content that a file has now.

    Attributes:
        has_repeats: it has puts that an earlier load had supplied.
    """

    name: str
    part: NewPart
    times: RecordTimes | None
    has_repeats: bool

    @classmethod
    def of(cls, file: LoadFile) -> "FileVersion":
        # `part.written` names the tables that a killed attempt has written already.
        has_repeats = REPEATED_PUTS.name in {*file.rows, *file.part.written}
        return cls(file.name, file.part, file.times, has_repeats and not _repeats_only_itself(file))


def _repeats_only_itself(file: LoadFile) -> bool:
    """Return whether all of a file's skipped puts are copies of its own new ones."""
    repeats = file.rows.get(REPEATED_PUTS.name)
    new = file.rows.get(MESSAGES.name)
    if not (repeats and new):
        return False
    is_own = pc.is_in(repeats[c.MESSAGE_ID], new[c.MESSAGE_ID], skip_nulls=True)
    return bool(pc.all(is_own).as_py())


@dataclass(frozen=True)
class Problems:
    """The rows that `load_problems` had when a load began."""

    lake: Lake
    stored: Sequence[Row]

    @classmethod
    def read(cls, lake: Lake) -> "Problems":
        return cls(lake, lake.in_memory(LOAD_PROBLEMS.name).to_pylist())

    def is_left_from_success(self, file: LoadFile) -> bool:
        """Return whether an unusable file was already present when an earlier load succeeded.

        A load whose only new files are such leftovers must not fail, or a retry would fail where
        its first attempt did not.
        """
        return self._was_tolerated(file) and self._is_left_over(file, has_known_files=True)

    def _was_tolerated(self, file: LoadFile) -> bool:
        """Return whether an earlier load succeeded despite this unusable file."""
        earlier = self._problems_of(file)
        # A file is recorded as UNUSABLE, and not as FAILED, only if other files of its load were
        # usable.
        if any(row[c.KIND] == LoadProblem.UNUSABLE for row in earlier):
            return True
        # The file may have failed its own night's load. If newer puts were routed since, a later
        # load has succeeded while it stayed in the folder.
        failed_at = _latest_end(row for row in earlier if row[ROWS])
        newest = self._newest_put()
        return bool(newest and failed_at and newest > failed_at)

    def loaded_versions(self, files: Sequence[LoadFile]) -> list[FileVersion]:
        """Describe the already loaded `files` that may correct a stored problem of their name.

        A corrected file is normally settled by the load that stores it. If that load was killed
        first, its retry skips the file, but must still pass it to `settle`.
        """
        # A harmless problem needs no correction.
        problem_files = {row[FILE] for row in self.stored if row[ROWS]}
        loads = current_loads(self.lake)
        times_by_content = {load[CONTENT]: RecordTimes.of(load) for load in loads}
        with_repeats = {load[CONTENT] for load in loads if load[c.TABLE] == REPEATED_PUTS.name}
        versions = []
        for file in files:
            content = file.part.content
            if content in times_by_content and any(
                is_same_file(file.name, other) for other in problem_files
            ):
                times = times_by_content[content]
                versions.append(FileVersion(file.name, file.part, times, content in with_repeats))
        return versions

    def add(self, files: Sequence[LoadFile], *, has_known_files: bool) -> None:
        """Store the problems of a load's files.

        Call this before the rows are written, so that a kill cannot hide the problems.
        """
        load_times = RecordTimes.spanning(file.times for file in files)
        has_failed = not any(file.is_usable for file in files)
        rows: list[Row] = []
        for file in files:
            if file.is_usable:
                by_kind = group_by(file.rejects, _kind_of_reject)
                problems = [rejection_cells(kind, rejects) for kind, rejects in by_kind.items()]
            elif self._is_left_over(file, has_known_files=has_known_files):
                continue  # An earlier load has recorded this file's problem already.
            else:
                kind = LoadProblem.FAILED if has_failed else LoadProblem.UNUSABLE
                # A harmless file is recorded with no rejects, so that its ROWS is 0.
                rejects = [] if has_lost_nothing(file) else file.rejects
                problems = [rejection_cells(kind, rejects)]
            rows += [
                _problem_row(file, self._period(file, load_times), problem) for problem in problems
            ]
            rows += _overlap_rows(file)
        self._store(rows)

    def overlaps_of(self, load_ids: Sequence[str]) -> list[Row]:
        """Return the doubts that some loads have repeated or dropped puts."""
        kinds = (*_OVERLAPS, LoadProblem.MULTIPLIED)
        return [row for row in self.stored if row[c.KIND] in kinds and row[LOAD_ID] in load_ids]

    def pass_on(self, successors: Mapping[str, Sequence[str]]) -> None:
        """Copy the overlaps of loads that are being undone to the loads that keep their puts.

        `successors` maps each such load to those loads. An overlap names two loads, and either of
        them can be replaced.
        """
        rows: list[Row] = []
        for row in self.stored:
            if row[c.KIND] in _OVERLAPS:
                rows += _passed_on(row, successors)
        self._store(rows)

    def _store(self, rows: Sequence[Row]) -> None:
        """Append the problems that were not stored when the load began."""
        known = {row[PROBLEM_ID] for row in self.stored}
        new = as_table(LOAD_PROBLEMS.name, (row for row in rows if row[PROBLEM_ID] not in known))
        self.lake.append(LOAD_PROBLEMS.name, new)

    def settle(self, versions: Sequence[FileVersion]) -> None:
        """Delete the stored problems that these files correct, such as a damaged earlier export."""
        loads = current_loads(self.lake)
        loads_of_puts = {load[LOAD_ID] for load in loads if load[c.TABLE] == MESSAGES.name}
        # A file can have the right name and period, and still be another export than the damaged
        # one.
        corrected = [
            row
            for row, version in product(self.stored, versions)
            if _corrects(version, row) and not _is_other_export(version, row, loads_of_puts)
        ]
        self.delete(corrected)

    def dismissible(self, target: str) -> list[Row]:
        """Return the problems that `clwl unload TARGET` dismisses.

        The target is the name of an unusable file, or the ID of a problem. An ID dismisses only an
        unusable file or a doubt, and not the rejected records of a file that was loaded.
        """
        doubt_of = itemgetter(c.KIND, CONTENT, c.REASON, SINCE, UNTIL)
        problems = []
        for named in self.stored:
            if named[c.KIND] in _WITHOUT_LOAD:
                if named[PROBLEM_ID] == target or is_same_file(target, named[FILE]):
                    problems.append(named)
            elif named[PROBLEM_ID] == target and named[REPEATS]:
                # This is a doubt. It has a row for each earlier load, and all of them go.
                problems += [row for row in self.stored if doubt_of(row) == doubt_of(named)]
        return problems

    def of_loads(self, load_ids: Sequence[str]) -> list[Row]:
        """Return the problems that end when these loads are unloaded."""
        # A REPLACING problem must outlive the unload, until the new version has been written.
        return [
            row
            for row in self.stored
            if row[c.KIND] != LoadProblem.REPLACING
            and (row[LOAD_ID] in load_ids or row[REPEATS] in load_ids)
        ]

    def delete(self, rows: Sequence[Row]) -> None:
        if rows:
            self.lake.delete(LOAD_PROBLEMS.name, PROBLEM_ID, *(row[PROBLEM_ID] for row in rows))

    def _newest_put(self) -> datetime | None:
        """Return the latest put time that any routing run has seen; None if there is none."""
        runs = self.lake.in_memory(RUNS.name, names=[NEWEST_PUT_TIME])
        return max(runs[NEWEST_PUT_TIME].drop_null().to_pylist(), default=None)

    def _problems_of(self, file: LoadFile) -> list[Row]:
        return [
            row
            for row in self.stored
            if row[CONTENT] == file.part.content and is_same_file(row[FILE], file.name)
        ]

    def _is_left_over(self, file: LoadFile, *, has_known_files: bool) -> bool:
        """Return whether an unusable file is an old failure that has merely stayed in its folder.

        Such a file is not reported again. It must have been reported before with the same name and
        content. `has_known_files` says that the load also found files that were loaded earlier,
        which suggests that the folder is not emptied between loads.
        """
        # An empty file or a README is left over as soon as a load has succeeded in spite of it.
        if has_lost_nothing(file):
            return self._was_tolerated(file)
        if not (has_known_files and self._problems_of(file)):
            return False
        # An exporter that reuses a name can fail twice with the same text. So the failure is new if
        # a good file of that name was loaded after the first one.
        end_of_failed_period = _latest_end(self._problems_of(file))
        if not end_of_failed_period:
            return True
        has_succeeded_since = any(
            load[LAST_RECORD]
            and load[LAST_RECORD] > end_of_failed_period
            and is_same_file(load[FILE], file.name)
            for load in current_loads(self.lake)
        )
        return not has_succeeded_since

    def _period(self, file: LoadFile, load_times: RecordTimes | None) -> TimeSpan:
        """Estimate the period of a file's rejected records, which may have no readable time.

        `load_times` is the period of all valid records in this load; None if there are none.
        """
        if load_times is None:
            # No record has a time, so use the instant just after the newest routed put. A period
            # with an open end would put all later nights in doubt.
            after_newest_put = TimeSpan.including(None, self._newest_put()).until
            return TimeSpan.including(after_newest_put, after_newest_put)
        # Assume that the rejects are from the same days as the file's valid records, or else as the
        # load's. The period ends no later than the load's last record.
        first, last = file.times or load_times
        start_of_day = datetime.combine(first, datetime.min.time(), first.tzinfo)
        end_of_day = datetime.combine(last, datetime.max.time(), last.tzinfo)
        return TimeSpan.including(start_of_day, min(end_of_day, load_times.last))


def has_lost_nothing(unusable: LoadFile) -> bool:
    """Return whether an unusable file is harmless: it is empty, or a README or manifest."""
    return unusable.is_empty or bool(_DESCRIPTION.search(unusable.name))


def _latest_end(problems: Iterable[Row]) -> datetime | None:
    ends = (problem[UNTIL] for problem in problems)
    return max(filter(None, ends), default=None)


def _passed_on(overlap: Row, successors: Mapping[str, Sequence[str]]) -> Iterator[Row]:
    """Yield copies of an overlap that name the loads which take over its puts.

    For example, the overlap says that load B repeats load A. If B is unloaded and C keeps its puts,
    the copy says that C repeats A.
    """
    load_ids = successors.get(overlap[LOAD_ID], [overlap[LOAD_ID]])
    repeated_ids = successors.get(overlap[REPEATS], [overlap[REPEATS]])
    for load_id, repeats in product(load_ids, repeated_ids):
        pair = {LOAD_ID: load_id, REPEATS: repeats}
        moved = overlap | pair
        # A load cannot overlap itself, and an unchanged row is stored already.
        if load_id != repeats and moved != overlap:
            yield moved | {PROBLEM_ID: _problem_id(overlap[PROBLEM_ID], pair)}


def _kind_of_reject(reject: LoadReject) -> LoadProblem:
    return LoadProblem.INCOMPLETE if reject.reason.endswith(WHEN_WHOLE) else LoadProblem.INVALID


def _overlap_rows(file: LoadFile) -> Iterator[Row]:
    """Yield a row of `load_problems` for each doubt of a file and each load that it names."""
    for overlap in file.doubts:
        period = TimeSpan.including(*map(from_epoch_micros, (overlap.first, overlap.last)))
        problem = {c.KIND: overlap.kind.value, ROWS: overlap.puts, c.REASON: overlap.file}
        # A doubt that concerns no other load, such as an ambiguous local time, names the file's
        # own.
        for load_id in overlap.load_ids or [file.load_id]:
            yield _problem_row(file, period, problem | {REPEATS: load_id})


def rejection_cells(kind: LoadProblem, rejects: Sequence[LoadReject]) -> Row:
    """Summarize some rejects for `load_problems`, by their number and most common reason."""
    reasons = Counter(reject.reason for reject in rejects)
    reason = max(reasons, key=reasons.__getitem__, default="")
    return {c.KIND: kind.value, ROWS: len(rejects), c.REASON: reason}


def _problem_id(*identity: object) -> str:
    return derive_load_id(hashlib.sha256(repr(identity).encode()).hexdigest())


def _problem_row(file: LoadFile, period: TimeSpan, problem: Row) -> Row:
    """Complete a problem's row for `load_problems`. A retry gives it the same ID."""
    senders = file.senders
    identity = [file.name, file.part.content, problem[c.KIND], str(period.since)]
    if REPEATS in problem:
        identity.append(problem[REPEATS])
    return {
        **problem,
        PROBLEM_ID: _problem_id(*identity),
        FILE: file.name,
        CONTENT: file.part.content,
        LOAD_ID: file.load_id if file.is_usable else None,
        # A blank means that the file has puts of several queue managers, or of none that is known.
        c.QMGR: senders[0] if len(senders) == 1 else "",
        SINCE: period.since,
        UNTIL: period.until,
        FIRST_RECORD: file.times and file.times.first,
        LAST_RECORD: file.times and file.times.last,
    }


def _corrects(version: FileVersion, problem: Row) -> bool:
    """Return whether loading this version of a file resolves a stored problem.

    A file with the same name can also be the export of another day, which resolves nothing.
    """
    kind = problem[c.KIND]
    if problem[CONTENT] == version.part.content:
        # Other options have made it readable, or its interrupted load is now complete.
        return kind in (*_WITHOUT_LOAD, LoadProblem.REPLACING)
    if problem[LOAD_ID] in version.part.earlier_loads:
        # The file has grown since the load that had the problem.
        return kind in (LoadProblem.INCOMPLETE, LoadProblem.REPLACING)
    # Another file resolves only rejected records under its own name, and never a doubt.
    if problem[REPEATS] or not is_same_file(problem[FILE], version.name):
        return False
    if kind == LoadProblem.FAILED or not problem[UNTIL]:
        # The damaged file's day is unknown, so any good file of its name is accepted. If that day
        # stays missing, its low number of puts shows it.
        return True
    return version.times is not None and _is_same_period(version.times, problem)


def _is_other_export(version: FileVersion, problem: Row, loads_of_puts: set[str]) -> bool:
    """Return whether a file only seems to correct a damaged one of its name and period.

    A corrected export would repeat the puts that the damaged file supplied. A file that repeats no
    put is a different export, so the problem remains.
    """
    # These problems were matched by content, not by name, so the file is certainly the same one.
    if problem[c.KIND] == LoadProblem.REPLACING or problem[LOAD_ID] in version.part.earlier_loads:
        return False
    return problem[LOAD_ID] in loads_of_puts and not version.has_repeats


def _is_same_period(times: RecordTimes, problem: Row) -> bool:
    """Return whether a file whose records span `times` is an export of a problem's period."""
    # A problem also has the first and last time of its file's valid records.
    valid_records = RecordTimes.of(problem)
    if valid_records:
        return times.covers(valid_records)
    # The damaged file had no valid record, so SINCE and UNTIL are only an estimate. The new file
    # fits if it starts before that period ends, or if its middle is on the day of SINCE.
    middle = times.first + (times.last - times.first) / 2
    return bool(times.first < problem[UNTIL] or middle.date() == problem[SINCE].date())
