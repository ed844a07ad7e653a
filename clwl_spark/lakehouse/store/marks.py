"""Remember which versions of some tables a result covers, and find the put times changed since.

A mark records the version of each input table from which a result, such as the counts, was made.
The result "covers" a put time if no rows with that time have changed since. A lookup table is an
input without put times: adding rows to it changes no result.

A mark is written after the result. So a killed run and another program's commit look alike: both
leave commits after the mark, and the result is out of date for the put times in their files.
Whatever cannot be determined counts as changed.
"""

import hashlib
import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import product
from typing import Final, NamedTuple
from urllib.parse import unquote

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.creation import commit_file
from clwl_spark.lakehouse.store.delta_log import Actions, count_new_rows
from clwl_spark.lakehouse.store.history import commits_after
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.local_reads import commit_actions, is_absent
from clwl_spark.lakehouse.store.looks import seen_text
from clwl_spark.lakehouse.store.protocol import (
    add_actions,
    open_table,
    query_version,
    unreadable_features,
)
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, END, NEVER, TimeRanges
from clwl_spark.rows import only_keys, without_keys
from clwl_spark.spark.conf import ONE_JOB_ROWS, tuned_for
from clwl_spark.spark.frames import where_greatest
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.tables import RUNS, TABLES, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import MARK, MARK_ID
from clwl_spark.tables.runs import OLDEST_PUT_TIME
from clwl_spark.tables.timestamps import DAY, FIRST, SECOND, to_epoch_micros

_MIN_PUT_TIME: Final = f"min.{c.PUT_TIME}"
_MAX_PUT_TIME: Final = f"max.{c.PUT_TIME}"
_NULL_PUT_TIMES: Final = f"null_count.{c.PUT_TIME}"
"""Columns of `add_actions`, with each file's statistics."""


_APPENDED: Final = "appended times"


class Version(NamedTuple):
    """A version of a Delta table. The default stands for a missing table.

    Attributes:
        digest: identifies the commit, in case it is lost and its number reused; blank = unknown.
    """

    table_id: str = ""
    number: int = -1
    digest: str = ""


@dataclass(frozen=True, slots=True)
class Mark:
    """The table versions that a result covers, except for the put times in `pending`."""

    versions: Mapping[str, Version] = field(default_factory=dict)
    pending: TimeRanges = ALWAYS
    number: int = 0
    digests: Mapping[str, str] = field(default_factory=dict)
    """Hashes of other inputs, which the caller compares."""

    def only(self, tables: Iterable[Table]) -> "Mark":
        """Return a mark that ignores changes to all tables but these."""
        return replace(self, versions=only_keys(self.versions, {table.name for table in tables}))

    def outdated(self, lake: Lake) -> TimeRanges:
        """Return the put times that the result does not cover now."""
        if lake.uses_delta_rs:
            return self.outdated_in_folders(lake.path)
        return self._with_changes(partial(_changes_by_spark, lake))

    def outdated_in_folders(self, folder_of: Callable[[str], str]) -> TimeRanges:
        """Return the put times that are not covered, from the tables' logs, without Spark."""
        return self._with_changes(lambda table, old: _logged_changes(folder_of(table), table, old))

    def _with_changes(self, changes: Callable[[str, Version], TimeRanges]) -> TimeRanges:
        times = self.pending
        for table, version in self.versions.items():
            if times != ALWAYS:  # Once everything is out of date, no other table need be read.
                times |= changes(table, version)
        return times


def read_mark(lake: Lake, table: Table) -> Mark:
    """Return the newest mark in a table. Without one, nothing is covered."""
    return newest_mark_in(lake.in_memory(table.name))


def newest_mark_in(marks: pa.Table) -> Mark:
    """Return the newest of a table's marks. A missing or unreadable mark covers nothing."""
    rows = where_greatest(marks, MARK_ID).to_pylist()
    if not rows:
        return Mark()
    row = rows[0]
    try:
        # The JSON is [versions, pending ranges, digests], and the digests may be absent.
        stored_versions, pending, *digests = json.loads(row[MARK])
        versions = {table: Version(*fields) for table, fields in dict(stored_versions).items()}
        return Mark(versions, TimeRanges.of(pending), row[MARK_ID], *map(dict, digests))
    except (TypeError, ValueError):
        return Mark(number=row[MARK_ID])


def write_mark(lake: Lake, table: Table, mark: Mark) -> None:
    """Store a mark in place of the previous one."""
    text = json.dumps([mark.versions, mark.pending.ranges, mark.digests])
    row = lake.arrow_rows(table.name, [(mark.number, text)])
    stored = lake.in_memory(table.name)[MARK_ID].to_pylist()
    lake.replace(table.name, row, MARK_ID, [number for number in stored if number < mark.number])


def add_pending(lake: Lake, table: Table, times: TimeRanges) -> None:
    """Record that a result no longer covers some put times."""
    mark = read_mark(lake, table)
    if times & ~mark.pending:
        pending = mark.pending | times
        write_mark(lake, table, replace(mark, pending=pending, number=mark.number + 1))


@contextmanager
def keeping_valid(lake: Lake, marks: Table, tables: Sequence[Table]) -> Iterator[None]:
    """Wrap commits to some tables that do not affect a mark's result, so that it stays valid."""
    mark = read_mark(lake, marks)
    watched = [table for table in tables if table.name in mark.versions]
    pending = mark.only(watched).outdated(lake)
    yield
    mark = read_mark(lake, marks)
    versions = {**mark.versions, **current_versions(lake, watched)}
    if versions != mark.versions:
        write_mark(
            lake, marks, Mark(versions, mark.pending | pending, mark.number + 1, mark.digests)
        )


def current_versions(lake: Lake, tables: Iterable[Table]) -> dict[str, Version]:
    return {table.name: _current_version(lake, table.name) for table in tables}


def _current_version(lake: Lake, table: str) -> Version:
    """Return a table's newest version, or the default `Version` if that cannot be found."""
    try:
        identity = lake.backend.identity(table)
    except (PySparkException, Py4JJavaError):  # It is missing, a view, or only its rows are shared.
        return Version()
    if identity is None:
        return Version()
    table_id, number = identity
    digest = _digest(lake.path(table), number) if lake.uses_delta_rs else ""
    return Version(table_id, number, digest)


def _digest(folder: str, version: int) -> str:
    """Return a short hash of a version's commit file; '' if the file cannot be read."""
    try:
        commit = seen_text(commit_file(folder, version))
    except OSError:
        return ""
    return hashlib.sha256(commit.encode()).hexdigest()[:16]


def _logged_changes(folder: str, table: str, old: Version) -> TimeRanges:
    """Return the put times in the files that commits have added or removed since a version.

    `old` is the version that the mark recorded. The result is ALWAYS if the changes cannot be
    found.
    """
    if old == Version() and is_absent(folder):  # A rare table still has not been written.
        return NEVER
    delta = open_table(folder)
    # The table may be gone or replaced, or may have lost commits.
    if delta is None or str(delta.metadata().id) != old.table_id or delta.version() < old.number:
        return ALWAYS
    # Another commit may have taken the old version's number. A blank digest is unknown.
    if old.digest and _digest(folder, old.number) not in ("", old.digest):
        return ALWAYS
    first_version = old.number + 1
    try:
        commits = list(commit_actions(folder, first_version, delta.version()))
    except (OSError, ValueError):
        return ALWAYS

    version_by_file = _changed_files(TABLES[table], commits, first_version)
    return _times_of_listed_files(folder, version_by_file, delta.version())


def _changed_files(table: Table, commits: Sequence[Actions], first_version: int) -> dict[str, int]:
    """Return the files that some commits added or removed, each with a version that has it.

    That version's log has the file's statistics, which show the put times that have changed.
    `first_version` is the version of the first of `commits`.
    """
    # In a lookup table, which has no put times, only removals matter.
    kinds = ("add", "remove") if c.PUT_TIME in table.names else ("remove",)
    version_by_file = {}
    for version, actions in enumerate(commits, start=first_version):
        # A removed file was last listed by the version before.
        listed_in = {"add": version, "remove": version - 1}
        for action, kind in product(actions, kinds):
            # A compaction changes no rows, and says so with `dataChange`.
            if kind in action and action[kind].get("dataChange", True):
                file = unquote(action[kind]["path"])
                version_by_file[file] = listed_in[kind]
    return version_by_file


def _times_of_listed_files(
    folder: str, version_by_file: Mapping[str, int], newest_version: int
) -> TimeRanges:
    """Return the put times in some files, from their statistics; ALWAYS if any are unavailable.

    `version_by_file` has a table version that contains each file. Opening a version is slow, so the
    newest is tried first, and older ones only for the files that it lacks.
    """
    times = NEVER
    version = newest_version
    remaining = version_by_file
    while remaining:
        listed = query_version(folder, version, add_actions)
        if listed is None:
            return ALWAYS
        files = listed.filter(pc.is_in(listed["name"], pa.array(list(remaining))))
        times = times | _file_times(files)

        seen = set(files["name"].to_pylist())
        remaining = without_keys(remaining, seen)
        if version in remaining.values():
            return ALWAYS  # This version lacks a file that it should list.
        version = max(remaining.values(), default=0)
    return times


def _file_times(files: pa.Table) -> TimeRanges:
    """Return the put times that files can hold, by their statistics in `add_actions`."""
    may_have_rows = pc.not_equal(files["num_records"], 0).fill_null(True)
    files = files.filter(may_have_rows)
    if not files.num_rows:
        return NEVER
    is_complete = all(
        statistic in files.column_names and not files[statistic].null_count
        for statistic in (_MIN_PUT_TIME, _MAX_PUT_TIME, _NULL_PUT_TIMES)
    )
    # Without a time zone, a timestamp is not an instant.
    if not (is_complete and getattr(files[_MIN_PUT_TIME].type, "tz", None)):
        return ALWAYS

    starts = _epoch_micros(files[_MIN_PUT_TIME])
    ends = _epoch_micros(files[_MAX_PUT_TIME])
    # Statistics truncate timestamps, so each range is extended by a second.
    ranges = [(start, end + SECOND) for start, end in zip(starts, ends, strict=True)]
    if pc.sum(files[_NULL_PUT_TIMES]).as_py():
        ranges.append((FIRST, FIRST + 1))  # A null time counts as FIRST.
    return TimeRanges.of(ranges)


def _epoch_micros(timestamps: pa.ChunkedArray) -> list[int]:
    micros: list[int] = timestamps.cast(pa.timestamp("us", "UTC")).cast(pa.int64()).to_pylist()
    return micros


def outermost_times(lake: Lake, table: str) -> list[TimeRanges]:
    """Return short time ranges around a table's first and last put, from its files' statistics.

    A caller can then find those puts without reading the whole table. If the statistics do not show
    them, the result is [ALWAYS].
    """
    delta = lake.backend.open_log(table)
    if delta is None or unreadable_features(delta):
        return [ALWAYS]
    times = _file_times(add_actions(delta))
    # If the statistics do not bound the times on both sides, all files have to be read.
    if not (times and times.hull.since and times.hull.until):
        return [ALWAYS]
    around_first_put = TimeRanges.of([(times.start, times.start + SECOND)])
    # `_file_times` has added a second to the latest time in the statistics.
    around_last_put = TimeRanges.of([(times.end - 2 * SECOND, times.end)])
    return [around_first_put, around_last_put]


def _changes_by_spark(lake: Lake, table: str, old: Version) -> TimeRanges:
    """Return the put times that have changed since a version, in a table that needs Spark."""
    if old == Version() and not lake.exists(table):
        return NEVER
    now = _current_version(lake, table)
    # The table is gone, was replaced, or has lost commits.
    if not now.table_id or now.table_id != old.table_id or now.number < old.number:
        return ALWAYS
    if now.number == old.number:
        return NEVER
    # The driver's copy of the log shows more, unless it lacks a version that lists a changed file.
    folder = lake.backend.log_folder(table, old.number + 1)
    times = _logged_changes(folder, table, old) if folder else ALWAYS
    if times != ALWAYS:
        return times
    # The counts, the backlogs and the gates each ask about the same commits.
    question = (_APPENDED, old, now)
    try:
        return lake.once_per_version(
            table, question, lambda: _appended_times(lake, table, old, now)
        )
    except (PySparkException, Py4JJavaError):  # The old version may be gone.
        return ALWAYS


def note_append(lake: Lake, table: str, old: Version, new: Version, times: TimeRanges) -> None:
    """Note the put times of our own append, so that Spark need not search for them."""
    lake.once_per_version(table, (_APPENDED, old, new), lambda: times.rounded(SECOND))


def _appended_times(lake: Lake, table: str, old: Version, now: Version) -> TimeRanges:
    """Return the put times of the rows appended between two versions; ALWAYS if unknown.

    It is for tables whose files cannot be read directly, and compares the two versions by query.
    """
    commits = commits_after(lake, table, old.number, now.number)
    changes = [commit for commit in commits or () if commit.changes_rows]
    # Counting rows explains only appends. After any other change, all times are out of date.
    if commits is None or not all(commit.is_append for commit in changes):
        return ALWAYS
    is_lookup_table = c.PUT_TIME not in TABLES[table].names
    if is_lookup_table or not changes:
        return NEVER
    before = lake.frame_as_of(table, old.number)
    after = lake.frame_as_of(table, now.number)
    appended_rows = count_new_rows(changes)
    if appended_rows is None:
        appended_rows = after.count() - before.count()
    # Each append is usually one routing run, so the rows are first counted in the latest runs'
    # times. If some are missing there, another writer has appended older ones.
    for times in (_times_of_last_runs(lake, len(changes)), ALWAYS):
        gained_rows, period = _growth(before.where(times.condition), after.where(times.condition))
        if gained_rows == appended_rows:
            return period
    return ALWAYS


def _growth(before: DataFrame, after: DataFrame) -> tuple[int, TimeRanges]:
    """Return the number of rows that a table has gained, and their period to the second."""
    time = F.coalesce(F.unix_micros(c.PUT_TIME), F.lit(FIRST))  # A null time counts as FIRST.
    second = (time - F.pmod(time, F.lit(SECOND))).alias("second")
    # New rows count +1 and old rows -1, so an unchanged second sums to 0.
    new_rows = after.select(second, F.lit(1).alias("rows"))
    old_rows = before.select(second, F.lit(-1))
    gains = new_rows.union(old_rows).groupBy("second").agg(F.sum("rows").alias("rows"))
    changed_seconds = gains.where(F.col("rows") != 0)
    totals = changed_seconds.agg(F.sum("rows"), F.min("second"), F.max("second"))
    with tuned_for(after.sparkSession, ONE_JOB_ROWS):  # Only one row per second is shuffled.
        gained_rows, first_second, last_second = totals.collect()[0]
    if not gained_rows:
        return 0, NEVER
    return gained_rows, TimeRanges.of([(first_second, last_second + SECOND)])


def _times_of_last_runs(lake: Lake, count: int) -> TimeRanges:
    """Return the put times from the first day of the last `count` runs on."""
    runs = lake.in_memory(RUNS.name, names=["batch_id", OLDEST_PUT_TIME]).drop_null()
    run_starts = runs.sort_by("batch_id")[OLDEST_PUT_TIME].to_pylist()
    last_starts = run_starts[-count:]
    if not last_starts:
        return ALWAYS
    earliest = to_epoch_micros(min(last_starts))
    return TimeRanges.of([(earliest, END)]).rounded(DAY)
