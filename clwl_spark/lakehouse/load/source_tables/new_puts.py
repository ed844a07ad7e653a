"""Decide which puts of a Delta table are new, for a folder or a catalog and on both engines.

A load adds each put that the table has had since the last load, unless the table has supplied it
before. It never removes or changes a stored put.

While a table only grows, its appended rows are the new ones. Otherwise the written rows show which
put times to look at, and `table_comparison` compares those with the lake. The table's older
versions are not needed for that, so a VACUUM or an expired log does not stop a load.

A source table's "predecessors" are earlier tables of the same name, which were dropped and created
again. Its rows are converted into a `LoadFile`, whose size is the number of versions instead of
bytes. A `history` is None if the log no longer has all commits since the last load, or if only a
predecessor was loaded.
"""

import hashlib
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import cached_property, reduce
from typing import Final, Generic, Protocol, TypeVar

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.load.compare.changed_values import changed_values_warning
from clwl_spark.lakehouse.load.compare.overlap import IDENTITY, has_message_id, with_aligned_times
from clwl_spark.lakehouse.load.kept.columns import NO_VALUES, common_type
from clwl_spark.lakehouse.load.loaded.contents import (
    LoadedContents,
    absolute_name,
    ids_of_loads,
    is_same_file,
)
from clwl_spark.lakehouse.load.model import (
    CountedFrame,
    FileOptions,
    LoadFile,
    LoadWarning,
    Overlap,
)
from clwl_spark.lakehouse.load.read.record_files import has_microsecond_times
from clwl_spark.lakehouse.load.source_tables.table_comparison import (
    COMPARED,
    VERSION,
    Comparison,
    Tally,
    compare_puts,
    has_equal_puts,
)
from clwl_spark.lakehouse.load.source_tables.table_history import History
from clwl_spark.lakehouse.load.spool import rows_where
from clwl_spark.lakehouse.load.tabular.file_table import LINES, UnreadableFileError
from clwl_spark.lakehouse.runs.horizon import horizon
from clwl_spark.lakehouse.runs.staleness import expired_before
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, END, NEVER, TimeRanges
from clwl_spark.lakehouse.summary.loads import describe_table_problem
from clwl_spark.rows import Row
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.spark.materialize import collect_in_parts
from clwl_spark.tables import LOAD_REJECTS, MESSAGES, REPEATED_PUTS, SIGHTINGS, loading
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LoadProblem
from clwl_spark.tables.puts.mapping import COUNT, PUT_DATE
from clwl_spark.tables.timestamps import DAY, SECOND, to_epoch_micros

Rows = TypeVar("Rows")
Rows_co = TypeVar("Rows_co", covariant=True)
_ZONE_MARGIN: Final = 2 * DAY
"""How far a timestamp without a zone can be from its put time, whichever zones are applied."""


class SourceTable(Protocol[Rows_co]):
    """A user's Delta table, as one engine reads it."""

    @property
    def name(self) -> str: ...

    @property
    def is_folder(self) -> bool: ...

    @property
    def table_id(self) -> str: ...

    @property
    def version(self) -> int:
        """The newest version when the table was opened."""

    def history(self, after: int) -> History | None:
        """Return the changes after a version; None if the log has lost some."""

    def written_rows(self, history: History) -> Rows_co | None:
        """Return the rows of the files that these changes wrote; None if they cannot be found."""

    def rows_at(self, version: int, field: str = "", times: TimeRanges = ALWAYS) -> Rows_co:
        """Return a version's rows. Those whose `field` is outside the `times` may be left out."""

    def is_gone(self, error: Exception) -> bool:
        """Return whether an error means that a version or its files were cleaned up."""


def hash_versions(table_id: str, versions: int) -> dict[int, str]:
    """Return the hashes by which `loads` identifies the versions of a Delta table.

    The keys are 1 to `versions`, and each is a version plus one. They take the place of a file's
    sizes, so that a table with new versions is handled like a file that has grown.
    """
    sizes = range(1, versions + 1)
    return {size: hashlib.sha256(f"delta {table_id} {size}".encode()).hexdigest() for size in sizes}


def with_zone_margin(times: TimeRanges, *, has_zone: bool) -> TimeRanges:
    """Return the range of a timestamp column's values that can be put times in `times`.

    A column without a time zone can be off by a zone's offset, so its range is wider.
    """
    margin = 0 if has_zone else _ZONE_MARGIN
    return TimeRanges.of((start - margin, end + margin) for start, end in times.ranges)


@dataclass(frozen=True, slots=True)
class _Versions:
    """The versions of a source table that are compared with the lake.

    Attributes:
        parts: the converted rows of each version; None if it can no longer be read.
        times: the put times to compare.
        expected_puts: how many new puts the log or the written rows suggest; None = unknown.
    """

    parts: Mapping[int, LoadFile | None]
    times: TimeRanges
    expected_puts: int | None

    @property
    def readable(self) -> dict[int, LoadFile]:
        return {version: part for version, part in self.parts.items() if part}


@dataclass(frozen=True)
class TableReader(Generic[Rows]):
    """Reads the new puts of a source table. `convert` adds the puts in some rows to a file."""

    lake: Lake
    source: SourceTable[Rows]
    convert: Callable[[LoadFile, Rows, FileOptions], None]
    loaded: LoadedContents
    options: FileOptions

    def read(self) -> LoadFile | None:
        """Return the table's new puts; None if its newest version is loaded."""
        file = self._empty_file()
        if file.has_nothing_new:
            return None
        is_first_load = not (file.part.start or self._loads_of_predecessors)
        if is_first_load:
            return self._with_all_rows(file)

        loaded_version = file.part.start - 1
        history = self.source.history(loaded_version) if file.part.start else None
        written = history and self._read_written(history)
        # Every appended row is a new put only if the table has never had anything but appends.
        # Rows that were deleted before the last load may now have been appended again.
        was_rewritten = any(load[loading.REWRITTEN] for load in self._table_loads)
        has_only_grown = bool(history and history.only_appends and not was_rewritten)
        # This is the usual case: all appended rows are new, so nothing is compared.
        if written and has_only_grown and not self._loads_of_predecessors:
            return written

        # If the log or some of the written files are gone, all rows have to be compared.
        file = written or self._with_all_rows(file)
        file.is_rewritten = not has_only_grown
        # Make sure that the rows which an earlier load supplied are not stored again.
        is_whole = written is None
        may_have_old_rows = is_whole or (history and history.rewrites_rows)
        if file.fields:
            self._keep_new_puts(file, history, is_whole=is_whole)
        elif file.has_spans and may_have_old_rows:
            # Repeated spans are skipped by a later step, so only check that it can recognize them.
            self._check_spans(file)
        return file

    def _with_all_rows(self, file: LoadFile) -> LoadFile:
        self.convert(file, self.source.rows_at(self.source.version), self.options)
        return file

    @cached_property
    def _hashes(self) -> dict[int, str]:
        """The hash by which `loads` identifies each version. Version n has the key n + 1."""
        return hash_versions(self.source.table_id, self.source.version + 1)

    @cached_property
    def _table_loads(self) -> list[Row]:
        """The finished loads of this table, and of the tables that had its name before."""
        # A load identifies a version by its CONTENT, or by WHOLE if --since or --until left rows
        # out.
        hashes = set(self._hashes.values())
        return [
            load
            for load in self.loaded.loads
            if (load[loading.WHOLE] or load[loading.CONTENT]) in hashes or self._has_same_name(load)
        ]

    def _has_same_name(self, load: Row) -> bool:
        """Return whether a load read a table with this one's folder or catalog name."""
        if self.source.is_folder:
            return is_same_file(
                absolute_name(self.source.name), load[loading.PATH] or load[loading.FILE]
            )
        return bool(load[loading.FILE].lower() == self.source.name.lower())

    @cached_property
    def _loads_of_predecessors(self) -> list[Row]:
        """The finished loads of the tables that had this one's name before."""
        # These loads have the table's name, but not the hash of any of its versions.
        hashes = set(self._hashes.values())
        return [
            load
            for load in self._table_loads
            if (load[loading.WHOLE] or load[loading.CONTENT]) not in hashes
        ]

    def _empty_file(self) -> LoadFile:
        part = self.loaded.new_part(self._hashes, self.options.bounds.name)
        return LoadFile(self.source.name, part, self.source.version + 1)

    def _read_written(self, history: History) -> LoadFile | None:
        """Convert the rows that were written since the last load; None if some are gone."""
        file = self._empty_file()
        try:
            rows = self.source.written_rows(history)
            if rows is None:
                return None
            self.convert(file, rows, self.options)
        except Exception as error:
            if self.source.is_gone(error):
                return None
            raise
        return file

    def _read_version(self, version: int, field: str, times: TimeRanges) -> LoadFile | None:
        """Read and convert the rows that a version has for some put times.

        The result is None if an old version was cleaned up, or has columns that cannot be
        converted. For the newest version, such an error is raised.

        `field` is the table's column with the put times. If it is '', all rows are read.
        """
        file = self._empty_file()
        try:
            self.convert(file, self.source.rows_at(version, field, times), self.options)
        except Exception as error:
            has_other_columns = isinstance(error, UsageError | UnreadableFileError)
            if version < self.source.version and (has_other_columns or self.source.is_gone(error)):
                return None
            raise
        file.apply_bounds(self.options.bounds)
        return file

    def _keep_new_puts(self, file: LoadFile, history: History | None, *, is_whole: bool) -> None:
        """Compare a rewritten table with the lake, and leave only its new puts in `file`.

        If `is_whole`, the file starts with all rows of the newest version. Otherwise it has the
        rows that were written since the last load, and only their put times are compared. A doubt
        is recorded for whatever the comparison cannot settle.
        """
        file.apply_bounds(self.options.bounds)
        read_versions = self._read_whole_versions if is_whole else self._read_written_times
        versions = read_versions(file, history)
        if versions is None:  # All puts of the file are new.
            return

        # Find types that hold the kept values of all versions, which can differ or be empty.
        types = dict(file.kept_types)
        for version in versions.readable.values():
            for name, type_ in version.kept_types.items():
                types[name] = common_type(types.get(name, NO_VALUES), type_)
        file.kept_types = types
        comparison = self._compare(file, versions.readable, versions.times)
        if comparison.stored:  # The lake already has puts of this table at those times.
            self._continue_earlier_loads(file)
        may_have_gap = _may_have_gap(file, versions, comparison, history)
        self._note_doubts(file, comparison, history, may_have_gap=may_have_gap)

    def _read_whole_versions(self, newest: LoadFile, history: History | None) -> _Versions:
        """Read the versions to compare with the lake, each with all its rows.

        These are the newest version, whose rows `newest` already has, and the older ones with rows
        that were written and deleted again since the last load.
        """
        expected_puts = history.inserted if history else None
        parts = {
            version: self._read_version(version, "", ALWAYS)
            for version in _versions_with_removed_rows(history)
        }
        parts[self.source.version] = newest
        times = NEVER
        for part in filter(None, parts.values()):
            times |= _put_times(self._frame_of(part))
        # This rounds nothing. It only joins the closest ranges until few are left.
        return _Versions(parts, times.rounded(1), expected_puts)

    def _read_written_times(self, written: LoadFile, history: History | None) -> _Versions | None:
        """Read the versions to compare with the lake, but only at the times of the `written` puts.

        New puts can only be at those times. The versions are the newest one, and the older ones
        with rows that were written and deleted again since the last load. The result is None if no
        comparison is needed, because no put was written or all are new.
        """
        expected_puts = written.counts.get(MESSAGES.name, 0)
        puts = self._frame_of(written)
        times = _put_times(puts)
        if not times or (history and self._are_all_new(puts, times, history)):
            return None
        # The time field cannot filter a series, where it has only the first put's time, nor rows
        # whose date is in another field.
        field = "" if written.fields.keys() & {COUNT, PUT_DATE} else written.fields[c.PUT_TIME]
        versions = [*_versions_with_removed_rows(history), self.source.version]
        parts = {version: self._read_version(version, field, times) for version in versions}
        return _Versions(parts, times, expected_puts)

    def _are_all_new(self, written: DataFrame, times: TimeRanges, history: History) -> bool:
        """Return whether all written puts are certainly new, so that no comparison is needed.

        That is the usual case for a table that gets new rows and deletes old ones each night.
        """
        # After an UPDATE, a MERGE or an overwrite, the written files can also hold old rows.
        if history.rewrites_rows:
            return False
        # Retention may have removed the lake's copies of them.
        expiry = expired_before(self.lake)
        if expiry and times.start < to_epoch_micros(expiry):
            return False
        # A batch may have been written twice, and deleted once.
        if history.before_removals and has_equal_puts(written):
            return False
        # They are new if the table has never supplied a put at these times.
        return self._stored(times).isEmpty()

    def _compare(
        self, file: LoadFile, parts: Mapping[int, LoadFile], times: TimeRanges
    ) -> Comparison:
        """Compare the puts of some versions with the lake, and give `file` the new ones."""
        times = self._since_horizon(times)
        is_large = any(part.frames for part in parts.values())
        # New puts that stay on the executors are taken from the comparison, so it needs all their
        # columns. Otherwise they are selected from `parts` afterwards.
        frames = []
        for version, part in parts.items():
            puts = self._frame_of(part, with_all_columns=is_large)
            frames.append(puts.withColumn(VERSION, F.lit(version)))
        puts = reduce(union_by_name, frames).where(times.condition)
        stored = self._stored(times, puts if c.MESSAGE_ID in file.fields else None)
        if COUNT in file.fields:
            # The IDs of a series depend on where its row is.
            puts = _without_ids(puts)
            stored = _without_ids(stored)
        comparison = compare_puts(
            puts, stored, self.source.version, kept_types=self.options.kept_types
        )
        _take_new_puts(file, parts, comparison, is_large=is_large)
        return comparison

    def _since_horizon(self, times: TimeRanges) -> TimeRanges:
        """Leave out the times before the "horizon", up to which the lake's puts were deleted.

        The table's rows from those times have no stored copies, so they would all seem new.
        """
        horizon_time = horizon(self.lake)
        if not horizon_time:
            return times
        return times & TimeRanges.of([(to_epoch_micros(horizon_time), END)])

    def _frame_of(self, part: LoadFile, *, with_all_columns: bool = False) -> DataFrame:
        """Return a file's puts, with a LINE that orders them.

        Rows on the driver get only the columns that are compared, unless `with_all_columns` is set.
        """
        if part.frames:
            return part.frames[MESSAGES.name].frame
        rows = _rows_of(part)
        if not with_all_columns:
            rows = rows.select(COMPARED)
        lines = pa.array(np.arange(rows.num_rows))
        return frame_from_arrow(self.lake.spark, rows.append_column(loading.LINE, lines))

    def _stored(self, times: TimeRanges, puts: DataFrame | None = None) -> DataFrame:
        """Return the stored puts within `times` that earlier loads of this table supplied.

        They can be in `messages`, `repeated_puts` or `sightings`. A repeated put may have been
        stored with another source's time; it gets back the time that it has in `puts`.
        """
        is_from_table = self._is_from_table()
        stored = self.lake.read_times(MESSAGES.name, times).where(is_from_table)
        if self.lake.exists(REPEATED_PUTS.name):
            stored = union_by_name(stored, self._stored_repeats(times, puts))
        if self.lake.exists(SIGHTINGS.name):
            sightings = self.lake.read_times(SIGHTINGS.name, times).where(is_from_table)
            # A channel's put without an origin is in `messages` too, so it has been read already.
            stored = union_by_name(stored, sightings.where(F.isnotnull(loading.ORIGIN_QMGR)))
        return stored.select(*COMPARED)

    def _is_from_table(self) -> Column:
        load_ids = sorted(ids_of_loads(self._table_loads))
        is_from_table = F.col(loading.LOAD_ID).isin(load_ids)
        if any(load[loading.TRANSACTION_ID] is None for load in self._table_loads):
            # The rows of such a load have no load ID.
            is_from_table |= F.isnull(loading.LOAD_ID)
        return is_from_table

    def _stored_repeats(self, times: TimeRanges, puts: DataFrame | None) -> DataFrame:
        """Return this table's `repeated_puts` within `times`, at the times they have in `puts`."""
        # A repeat can have taken another source's time, up to a second from the table's.
        around = TimeRanges.of((start - SECOND, end + SECOND) for start, end in times.ranges)
        repeats = self.lake.read_times(REPEATED_PUTS.name, around).where(self._is_from_table())
        if puts is not None:
            identities = puts.where(has_message_id()).select(*IDENTITY).distinct()
            repeats = with_aligned_times(repeats, identities)
        return repeats.where(times.condition)

    def _continue_earlier_loads(self, file: LoadFile) -> None:
        """Mark a file as continuing the loads of this table and of its predecessors.

        Later steps then do not take the stored puts for those of another source. The rejects that
        these loads have already reported are dropped.
        """
        predecessors = [load[loading.LOAD_ID] for load in self._loads_of_predecessors]
        earlier_loads = list(dict.fromkeys([*predecessors, *file.part.earlier_loads]))
        file.part = replace(file.part, earlier_loads=earlier_loads)

        # An invalid row that was only rewritten has been reported.
        reported = Counter(self._rejected_hashes()) if file.rejects else Counter()
        rejects = []
        for reject in file.rejects:
            if reject.hash and reported[reject.hash]:
                reported[reject.hash] -= 1
            else:
                rejects.append(reject)
        file.rejects = rejects

    def _rejected_hashes(self) -> list[str]:
        names = sorted({load[loading.FILE] for load in self._table_loads})
        rejects = self.lake.in_memory(LOAD_REJECTS.name, loading.FILE, names, names=[loading.HASH])
        hashes: list[str] = rejects[loading.HASH].to_pylist()
        return hashes

    def _note_doubts(
        self, file: LoadFile, comparison: Comparison, history: History | None, *, may_have_gap: bool
    ) -> None:
        """Add a doubt and a warning for each thing that the comparison could not settle."""
        # These puts differ only in the user's kept columns, which is a warning but not a doubt.
        if comparison.relabelled:
            file.warnings.append(changed_values_warning(file.name, comparison.relabelled.puts))
        last_load = self._table_loads[-1][loading.LOAD_ID]
        # The log counts the rows of a series, and not its puts.
        excess = (
            None if COUNT in file.fields else self._excess_over_inserted(comparison.new, history)
        )
        moved = excess or comparison.moved
        if moved:
            file.changed_rows = Overlap(LoadProblem.MOVED, [last_load], file.name, *moved)
        doubts = {LoadProblem.CHANGED: comparison.changed}
        if may_have_gap:
            # The puts can have been lost from the last load's last put to the first new one, or to
            # now. Their number is unknown, so it counts as 1.
            last_record = self._table_loads[-1][loading.LAST_RECORD]
            ends = [to_epoch_micros(last_record)] if last_record else []
            now = to_epoch_micros(datetime.now(UTC))
            ends.append(comparison.new.first if comparison.new else now)
            doubts[LoadProblem.GAP] = Tally(1, min(ends), max(ends))
        for kind, tally in doubts.items():
            if tally:
                file.doubts.append(Overlap(kind, [last_load], file.name, *tally))
                problem, remedy = describe_table_problem(kind, "the table", tally.puts)
                file.warnings.append(LoadWarning(file.name, 0, f"{problem}. {remedy}"))

    def _excess_over_inserted(self, new: Tally | None, history: History | None) -> Tally | None:
        """Return the puts that seem new beyond the number that the log reports as inserted.

        An UPDATE has probably changed their identity, so they may count twice. The result is None
        if there are none, or if the log does not show it.
        """
        inserted = history.inserted if history and history.rewrites_rows else None
        if new is None or inserted is None or new.puts <= inserted:
            return None
        # A row that was rejected before and has been repaired is a new put too, without an insert.
        excess = new.puts - inserted - len(self._rejected_hashes())
        return new._replace(puts=excess) if excess > 0 else None

    def _check_spans(self, file: LoadFile) -> None:
        """Raise if a table of spans was rewritten, and its loaded spans cannot be recognized.

        `skip_repeated_spans` recognizes only spans whose times are finer than a millisecond.
        """
        if has_microsecond_times(file):
            return
        if not self._stored(_put_times(self._frame_of(file))).isEmpty():
            raise UnreadableFileError(
                "its spans were rewritten, and their times are too coarse to recognize the loaded "
                "ones. Load the table with --since and a time after the last loaded span"
            )


def _versions_with_removed_rows(history: History | None) -> Sequence[int]:
    """Return the old versions that may have puts which were deleted before any load saw them.

    Those puts are loaded too. Without a `history`, no such version is known.
    """
    return history.before_removals if history else []


def _may_have_gap(
    file: LoadFile, versions: _Versions, comparison: Comparison, history: History | None
) -> bool:
    """Return whether rows may have been written and removed again before any load saw them."""
    # Rows can be missed only if part of the table's past is unreadable: its log, or an old version.
    has_lost_log = history is None and file.part.start > 0
    has_lost_version = len(versions.readable) < len(versions.parts)
    expected_puts = versions.expected_puts
    # Nothing is missing if as many new puts were found as the log or the written rows suggest.
    has_expected_puts = expected_puts is not None and file.counts[MESSAGES.name] >= expected_puts
    # Retention deletes the oldest rows first. If the table still has a loaded put, it has not
    # deleted any later one.
    has_loaded_put = bool(comparison.known)
    return (has_lost_log or has_lost_version) and not (has_expected_puts or has_loaded_put)


def _take_new_puts(
    file: LoadFile, parts: Mapping[int, LoadFile], comparison: Comparison, *, is_large: bool
) -> None:
    """Replace a file's rows by the new puts that a comparison found."""
    count = comparison.count
    # The puts that are dropped here are reported as loaded before.
    file.loaded_before += max(file.counts.get(MESSAGES.name, 0) - count, 0)
    if is_large and count:
        file.frames = {MESSAGES.name: CountedFrame(comparison.new_puts.drop(VERSION), count)}
        file.rows = {}
        file.keys = None
        return
    rows = _select_rows(parts, comparison.new_puts)
    file.rows = {MESSAGES.name: rows}
    file.frames = {}
    # `keys` serves to warn of duplicate numbers, and must have the same rows as the file.
    if c.PUT_SEQ in file.fields:
        lines = pa.array(np.arange(1, rows.num_rows + 1))
        file.keys = rows.select([c.QMGR, c.PUT_SEQ]).append_column(LINES, lines)


def _rows_of(part: LoadFile) -> pa.Table:
    return part.rows.get(MESSAGES.name, MESSAGES.arrow(MESSAGES.names).empty_table())


def _select_rows(parts: Mapping[int, LoadFile], new_puts: DataFrame) -> pa.Table:
    """Return the rows of some versions that `new_puts` lists by VERSION and LINE."""
    is_new = {version: np.zeros(_rows_of(part).num_rows, bool) for version, part in parts.items()}
    schema = pa.schema([(VERSION, pa.int64()), (loading.LINE, pa.int64())])
    for places in collect_in_parts(new_puts.select(*schema.names), schema):
        for version, mask in is_new.items():
            lines = places.filter(pc.field(VERSION) == version)[loading.LINE]
            mask[lines.to_numpy()] = True
    selected = [rows_where(_rows_of(part), is_new[version]) for version, part in parts.items()]
    return pa.concat_tables(selected, promote_options="default")


def _put_times(puts: DataFrame) -> TimeRanges:
    """Return a few ranges that include the times of some puts, without the days that have none."""
    time = F.unix_micros(c.PUT_TIME)
    days = puts.groupBy(F.floor(time / DAY).alias("day")).agg(F.min(time), F.max(time))
    # `rounded(1)` rounds nothing here. It only joins the closest ranges until few are left.
    return TimeRanges.of((first, last + 1) for _, first, last in days.collect()).rounded(1)


def _without_ids(puts: DataFrame) -> DataFrame:
    return puts.withColumns(dict.fromkeys((c.MESSAGE_ID, c.GROUP_ID), F.lit(None).cast("binary")))


def union_by_name(rows: DataFrame, more: DataFrame) -> DataFrame:
    return rows.unionByName(more, allowMissingColumns=True)
