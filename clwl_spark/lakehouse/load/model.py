"""The options of a load, and the rows, rejects and warnings that each file produces.

Source: CONTRACT, `clwl load`.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray
from pyspark.sql import DataFrame

from clwl_spark.lakehouse.load.kept.columns import KeptColumn
from clwl_spark.lakehouse.load.loaded.contents import (
    NewPart,
    RecordTimes,
    TimeBounds,
    derive_load_id,
)
from clwl_spark.lakehouse.load.records.parts import FilePart
from clwl_spark.lakehouse.load.spool import (
    Mask,
    index_slices,
    rows_where,
    scratch_array,
    spool_tables,
    table_slices,
)
from clwl_spark.lakehouse.load.tabular.file_table import LoadReject, replace_surrogates
from clwl_spark.mq.read.records import hash_of_record
from clwl_spark.mq.traffic.read import RejectedRecord
from clwl_spark.tables import (
    MESSAGES,
    OBSERVED_ROUTES,
    PENDING_PUTS,
    REPEATED_PUTS,
    SIGHTINGS,
    UNIT_ENDS,
)
from clwl_spark.tables.columns import OPEN_ID, PUT_SEQ, QMGR
from clwl_spark.tables.loading import COPIES, LoadProblem
from clwl_spark.tables.normalize.spellings import OPERATION
from clwl_spark.tables.puts.cells import ReadOptions
from clwl_spark.tables.puts.mapping import FieldMapping

WHEN_WHOLE: Final = "it is taken when it is whole"
"""Ends the reason of a reject that may be completed later. Lakes store it, so keep it."""
OF_UNITS: Final = (UNIT_ENDS.name, PENDING_PUTS.name)
"""The tables that join units of work across files. Their rows do not count as records."""
_ROW: Final = "\0row"
_APPENDED: Final = ({MESSAGES.name, REPEATED_PUTS.name, SIGHTINGS.name}, {OBSERVED_ROUTES.name})
"""Append-only tables, in which a row loaded twice is stored twice, grouped by kind of row."""


@dataclass(frozen=True, slots=True)
class FileOptions:
    """The options for reading and loading files.

    Attributes:
        fields: column -> field, where the names do not show it; '' unmaps a column.
        strict: load nothing if any record is rejected.
        seed: synthesize puts from counts with this random seed; None = do not.
        keep_repeated: every row of a table is a put of its own, whatever other loads have.
        tables: catalog tables that are loaded along with the files.
        is_daily: the files are a nightly feed, so unusable ones are recorded if the load fails.
        replace: a feed's delivery is right even if it has fewer puts than the lake.
        kept: the fields of tables of puts to store with their messages.
        equal_puts: the setting of that name.
        needs_no_others: the rows outside `bounds` need not be counted or checked.
    """

    fields: Mapping[str, str] = field(default_factory=dict)
    reading: ReadOptions = field(default_factory=ReadOptions)
    strict: bool = False
    dry_run: bool = False
    bounds: TimeBounds = field(default_factory=TimeBounds)
    seed: int | None = None
    keep_repeated: bool = False
    tables: Sequence[str] = ()
    is_daily: bool = False
    replace: bool = False
    kept: Sequence[KeptColumn] = ()
    equal_puts: int = 1
    needs_no_others: bool = False

    @property
    def unmapped(self) -> list[str]:
        """The columns that the user has stated to be empty."""
        return [column for column, field in self.fields.items() if not field]

    @property
    def kept_types(self) -> dict[str, str]:
        """The lake's type of each kept column; '' if it does not have the column yet."""
        return {column.name: column.stored_type for column in self.kept}


@dataclass(frozen=True, slots=True)
class LoadWarning:
    """A warning about rows that are loaded.

    Attributes:
        line: the line of the first such row, which `message` describes.
        rows: how many rows of the file it applies to.
        is_loss: a value was dropped, which `strict` does not accept.
    """

    file: str
    line: int
    message: str
    rows: int = 1
    is_loss: bool = False


class Overlap(NamedTuple):
    """Puts that are in doubt, for example because they may count twice (REPEATED).

    Attributes:
        load_ids: the earlier loads that have them.
        file: the name of those loads. For MULTIPLIED it is the factor, and for LOST_COLUMN the
            column.
        first: the time of the first such put, in microseconds.
    """

    kind: LoadProblem
    load_ids: Sequence[str]
    file: str
    puts: int
    first: int
    last: int


class CountedFrame(NamedTuple):
    """Rows that stay on Spark's executors, and their number."""

    frame: DataFrame
    num_rows: int


class RemotePuts(NamedTuple):
    """A summary of a file's puts that an executor has read.

    Attributes:
        position: of the file among those that were read together.
    """

    position: int
    puts: int
    puts_with_id: int
    senders: Sequence[str]


@dataclass(slots=True)
class LoadFile:
    """A file with new content, and the rows that it produces.

    Attributes:
        size: the bytes that count as loaded afterwards, which excludes an incomplete last record.
        rows: by table.
        fields: for a table of puts, column -> field.
        unused: for a table of puts, the fields with values that are not mapped.
        kept_types: for a table of puts, the type of each kept column that it has.
        keys: qmgr, put_seq and line of each put, if the table gives put_seq.
        last_line: for a table of puts, the last line that gave a put.
        series_puts: how many of its puts come from series.
        series_factor: how many times nearly all of those series occur.
        needless: the number of valid records that produce no row, by kind.
        parts: the parts of a file of MQ's records that still have to be read.
        message_of: for each observed route, its row in `messages`; -1 = none.
        repeated: the number of puts skipped as duplicates.
        outside: the number of rows outside the time bounds.
        loaded_before: the number of rows that a load with other bounds already supplied.
        between: the time bounds, if they leave rows out.
        is_joint: it is one of several overlapping traces, which form one load.
        frames: a large table's rows, in place of `rows`. Files with `remote` share one frame.
        has_put_seq: some puts in `frames` have a given put_seq.
        has_distinct_put_seq: all of them are known to have one that their sender uses only once.
        times: of its valid records, including repeated ones; None = unknown.
        changed_rows: the new rows that a source table has in place of loaded ones.
        doubts: its ambiguous local times, its multiplied rows, its lost columns, and what a source
            table's comparison could not settle.
        sender_counts: for a table of puts, the column `senders` of `loads`.
        is_rewritten: it is a source table that has lost or changed rows since its first load.
        is_blank: it has only white space.
        is_cut: its last record is incomplete.
        remote: set if it is a file whose puts are on the executors.
        closes: its rows for `closed_handles`, without load_id; None = it has no MQCLOSE.
    """

    name: str
    part: NewPart
    size: int
    rows: dict[str, pa.Table] = field(default_factory=dict)
    rejects: list[LoadReject] = field(default_factory=list)
    fields: FieldMapping = field(default_factory=dict)
    unused: list[str] = field(default_factory=list)
    warnings: list[LoadWarning] = field(default_factory=list)
    keys: pa.Table | None = None
    kept_types: Mapping[str, str] = field(default_factory=dict)
    last_line: int = 0
    series_puts: int = 0
    series_factor: int = 1
    needless: Counter[str] = field(default_factory=Counter)
    parts: list[FilePart] = field(default_factory=list)
    message_of: NDArray[np.int64] = field(default_factory=lambda: np.zeros(0, dtype=np.int64))
    repeated: int = 0
    outside: int = 0
    loaded_before: int = 0
    between: TimeBounds = field(default_factory=TimeBounds)
    is_joint: bool = False
    load_id: str = ""
    frames: dict[str, CountedFrame] = field(default_factory=dict)
    has_put_seq: bool = False
    has_distinct_put_seq: bool = False
    times: RecordTimes | None = None
    changed_rows: Overlap | None = None
    doubts: list[Overlap] = field(default_factory=list)
    sender_counts: str | None = None
    is_rewritten: bool = False
    is_blank: bool = False
    is_cut: bool = False
    remote: RemotePuts | None = None
    closes: pa.Table | DataFrame | None = None

    @property
    def has_calls(self) -> bool:
        """Whether it is a table of MQI calls with their handles."""
        return {OPERATION, OPEN_ID} <= self.fields.keys()

    @property
    def senders(self) -> Sequence[str]:
        """The queue managers of its puts, including repeated ones; none for a large table."""
        if self.remote:
            return self.remote.senders
        tables = filter(None, map(self.rows.get, (MESSAGES.name, REPEATED_PUTS.name)))
        return sorted(set().union(*(puts[QMGR].unique().to_pylist() for puts in tables)))

    def note_repeated_hour(self, puts: int, first: int, last: int) -> None:
        """Record a doubt about puts whose local time occurs twice, as the clocks go back.

        `puts` is their number. `first` and `last` are their earliest and latest possible times, in
        microseconds.
        """
        # A file is read in parts, so merge what they found about the same night.
        for doubt in self.doubts:
            if doubt.kind == LoadProblem.AMBIGUOUS and doubt.first <= last and first <= doubt.last:
                self.doubts.remove(doubt)
                puts += doubt.puts
                first = min(first, doubt.first)
                last = max(last, doubt.last)
                break
        self.doubts.append(Overlap(LoadProblem.AMBIGUOUS, (), self.name, puts, first, last))

    def find_times(self) -> None:
        """Set `times` to the period that the file's `rows` cover."""
        self.times = RecordTimes.spanning(
            RecordTimes.of_rows(table, rows)
            for table, rows in self.rows.items()
            if table not in OF_UNITS
        )

    @property
    def is_usable(self) -> bool:
        """Whether the file can be loaded, because it has or had valid content.

        A retry drops the rows that a killed attempt has stored, and may then have none left. So a
        file also counts if that attempt has written to any table.
        """
        return self.has_valid_content or bool(self.part.written)

    @property
    def is_empty(self) -> bool:
        """Whether it has at most a header, like the export of a quiet day."""
        return not self.is_usable and not self.rejects

    @property
    def counts(self) -> dict[str, int]:
        """The number of rows that this input file produces, by lake table."""
        tables = (*self.rows.items(), *self.frames.items())
        return {table: rows.num_rows for table, rows in tables}

    @property
    def has_spans(self) -> bool:
        """Whether the file has OpenTelemetry spans, which give both messages and routes.

        Activity trace gives both too, so this is valid only before `add_traced_puts` is called.
        """
        return self.rows.keys() >= {MESSAGES.name, OBSERVED_ROUTES.name}

    @property
    def has_records(self) -> bool:
        """Whether it has MQ's records, parsed or not, and is not a table of puts."""
        return bool(self.parts or (self.rows and not self.fields))

    @property
    def needs_put_seq(self) -> bool:
        """Whether clwl generates the put_seq of all its puts, because the file gives none."""
        # There are no `keys` if no field is mapped to put_seq, or if the rows are on the executors.
        if self.keys is None:
            return not self.has_put_seq
        has_puts = len(self.keys) > 0
        return has_puts and bool(self.keys[PUT_SEQ].null_count == len(self.keys))

    @property
    def has_valid_content(self) -> bool:
        """Whether anything in the file was valid, even if it leaves no row to write.

        Such a file is recorded as loaded. Its records may all have been skipped, or be of kinds
        that clwl does not store. A loaded file that has grown only by blank lines counts too.
        """
        has_rows = any(self.counts.values())
        has_only_unstored_kinds = bool(self.needless) and not self.rejects
        has_grown_without_errors = self.part.start > 0 and not self.rejects
        has_skipped_rows = bool(self.repeated or self.outside or self.loaded_before)
        return has_rows or has_only_unstored_kinds or has_grown_without_errors or has_skipped_rows

    @property
    def has_nothing_new(self) -> bool:
        """Whether earlier loads have read all complete records of the file.

        An empty file never counts as loaded.
        """
        # `size` leaves out an incomplete last record.
        return self.part.start == self.size > 0

    @property
    def is_loaded(self) -> bool:
        """Whether earlier loads have read the whole file, and its last record is complete."""
        return self.has_nothing_new and not self.is_cut

    def add_rejects(self, records: Iterable[RejectedRecord]) -> None:
        """Add records to this input file's rejects. Only a hash is kept of their text."""
        self.rejects += [
            LoadReject(
                self.name,
                record.line,
                hash_of_record(record.text),
                replace_surrogates(record.reason),
            )
            for record in records
        ]

    def skip_puts(self, copies: NDArray[np.int64]) -> int:
        """Move the file's repeated puts from `messages` to `repeated_puts`; return how many.

        `copies` has a number for each put: 0 if it is new, and otherwise how often the file has
        that put.
        """
        count = int(np.count_nonzero(copies))
        if count:
            messages = self.rows[MESSAGES.name]
            self.note_repeats(messages, copies)
            self.rows[MESSAGES.name] = rows_where(messages, copies == 0)
            self.keep_messages(copies == 0)
            self.repeated += count
        return count

    def keep_messages(self, is_kept: Mask) -> None:
        """Adjust the references to the file's messages, after the caller has removed some.

        `is_kept` marks the former messages that remain. The others lose their row in `keys`. In
        `message_of`, each route gets the new index of its message, or -1 if that was removed.
        """
        if self.keys is not None:
            self.keys = rows_where(self.keys, is_kept)
        # A kept message's new index is the number of kept messages before it.
        kept_so_far = np.cumsum(is_kept, out=scratch_array(len(is_kept)))
        for routes in index_slices(len(self.message_of)):
            old_index = self.message_of[routes]
            still_has_message = (old_index >= 0) & is_kept[old_index]
            self.message_of[routes] = np.where(still_has_message, kept_so_far[old_index] - 1, -1)

    def note_repeats(self, messages: pa.Table, copies: NDArray[np.int64]) -> None:
        """Add the messages that repeat stored puts to the file's rows for `repeated_puts`."""
        if copies.any():
            rows = rows_where(messages.append_column(COPIES, pa.array(copies)), copies > 0)
            earlier = self.rows.get(REPEATED_PUTS.name, rows.slice(0, 0))
            self.rows[REPEATED_PUTS.name] = pa.concat_tables([earlier, rows])

    def apply_bounds(self, bounds: TimeBounds) -> None:
        """Drop the file's rows outside --since and --until, or in an already loaded period.

        If any row is outside the bounds, the file is recorded as only partly loaded.
        """
        if not (bounds.name or self.part.earlier):
            return
        kept_indices: dict[str, NDArray[np.int64]] = {}
        for name, rows in self.rows.items():
            in_bounds = _numbered_rows_within(bounds, name, rows)
            if name not in OF_UNITS:
                self.outside += rows.num_rows - in_bounds.num_rows
            remaining = self._drop_loaded_before(name, in_bounds)
            kept_indices[name] = remaining[_ROW].to_numpy()
            self.rows[name] = remaining.drop_columns([_ROW])
        kept_messages = kept_indices.get(MESSAGES.name, np.zeros(0, dtype=np.int64))
        if self.keys is not None and MESSAGES.name in kept_indices:
            self.keys = self.keys.take(kept_messages)
        if len(self.message_of):
            self._relink_routes(kept_indices[OBSERVED_ROUTES.name], kept_messages)
        if self.outside:
            # Record the load under `part.within`, a hash of the file and the bounds. The file's own
            # hash then stays unloaded, so a later load can take the remaining rows.
            self.part = replace(self.part, content=self.part.within)
            self.between = bounds

    def _relink_routes(
        self, kept_routes: NDArray[np.int64], kept_messages: NDArray[np.int64]
    ) -> None:
        """Update `message_of`, given the former indices of the routes and messages that remain."""
        old_index = self.message_of[kept_routes]
        # The lookup table need only reach the last message that has a route.
        new_index = np.full(int(old_index.max(initial=0)) + 1, -1, dtype=np.int64)
        in_range = kept_messages < len(new_index)
        new_index[kept_messages[in_range]] = np.flatnonzero(in_range)
        self.message_of = np.where(old_index >= 0, new_index[old_index], -1)

    def _drop_loaded_before(self, name: str, rows: pa.Table) -> pa.Table:
        """Return the `rows` of the lake table `name` that no earlier load of this file has stored.

        For example, if the file was loaded with --until 12:00, its rows before 12:00 are dropped.
        They are counted in `loaded_before`.
        """
        remaining = rows
        for loaded_table, bounds in self.part.earlier:
            # _APPENDED groups the tables that hold the same kind of row, such as the three in which
            # a put can be stored. Tables that are merged by key are in no group, because loading
            # their rows again is harmless.
            holds_same_kind = any({loaded_table, name} <= same_kind for same_kind in _APPENDED)
            if holds_same_kind:
                remaining = bounds.without(name, remaining)
        if name != REPEATED_PUTS.name:  # Those are counted as repeated already.
            self.loaded_before += rows.num_rows - remaining.num_rows
        return remaining

    def drop_written_tables(self) -> None:
        """Discard an input file's pending rows for tables that an interrupted load already wrote.

        Tables with no rows are dropped too.
        """
        for table, count in self.counts.items():
            if not count or table in self.part.written:
                self.rows.pop(table, None)
                self.frames.pop(table, None)


def interrupted_loads(files: Iterable[LoadFile]) -> list[str]:
    """Return the IDs of the earlier attempts at these files that were killed before `messages`.

    Such an attempt has written other tables, such as `sightings`. Callers ignore its rows, because
    the files' puts would otherwise seem to be loaded already.
    """
    load_ids = []
    for file in files:
        part = file.part
        if part.written and MESSAGES.name not in part.written:
            # The attempt took its ID from the file's hash, or from `within` if time bounds left
            # rows out.
            load_ids += [derive_load_id(digest) for digest in (part.content, part.within) if digest]
    return load_ids


def earlier_loads_of(files: Iterable[LoadFile]) -> list[str]:
    """Return the IDs of the loads that supplied the start of these files, before they grew."""
    return [load_id for file in files for load_id in file.part.earlier_loads]


def share_a_period(files: Iterable[LoadFile]) -> bool:
    periods = sorted(file.times for file in files if file.times)
    return any(earlier.overlaps(later) for earlier, later in pairwise(periods))


def _numbered_rows_within(bounds: TimeBounds, table: str, rows: pa.Table) -> pa.Table:
    """Return a table's rows within the bounds, with their former index as _ROW."""
    schema = rows.schema.append(pa.field(_ROW, pa.int64()))
    parts = (
        bounds.within(
            table, part.append_column(_ROW, pa.array(np.arange(start, start + part.num_rows)))
        )
        for start, part in table_slices(rows)
    )
    return spool_tables(schema, parts)
