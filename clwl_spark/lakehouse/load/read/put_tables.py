"""Convert a table to puts: each row is loaded or rejected, and each field is used or reported.

A table can also list other MQI calls; only its MQCLOSEs ("closes") are used, to tell opens apart.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.load.compare.multiplied import factor_of_series
from clwl_spark.lakehouse.load.kept.by_arrow import KeptFields
from clwl_spark.lakehouse.load.model import FileOptions, LoadFile, LoadWarning
from clwl_spark.lakehouse.load.read.closed_handles import (
    CLOSE,
    close_mask,
    last_closes,
    separate_opens,
)
from clwl_spark.lakehouse.load.records.parts import rows_from_records
from clwl_spark.lakehouse.load.spool import (
    Longs,
    TableSpool,
    index_slices,
    repeated_keys,
    rows_where,
    with_columns,
)
from clwl_spark.lakehouse.load.tabular.file_table import (
    LINES,
    FileTable,
    TableLimitError,
    UnreadableFileError,
)
from clwl_spark.lakehouse.load.tabular.json_tables import is_span_table, spans_to_otlp
from clwl_spark.lakehouse.load.tabular.own_values import OwnValues
from clwl_spark.lakehouse.load.tabular.series import Series, expand_series, parse_series
from clwl_spark.mq.read.records import MAX_REJECT_TEXT
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.lists import other_than
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.spellings import OPERATION
from clwl_spark.tables.puts.cells import (
    ConvertedRows,
    ReadOptions,
    convert_to_messages,
    timestamp_reader,
)
from clwl_spark.tables.puts.contents import FieldContents, UnclearFieldError, suggestion_text
from clwl_spark.tables.puts.mapping import (
    COUNT,
    NEEDED,
    PER_GROUP,
    PER_OPEN,
    PUT_DATE,
    SERIES,
    FieldMapping,
    are_field_names,
    count_needed_columns,
    normalize_table_field,
)
from clwl_spark.tables.puts.timestamps import DateOrderError
from clwl_spark.tables.puts.values import cells_as_text, cells_matching, clean_cells
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.tables.timestamps import DAY, SECOND

_SMF_FIELDS: Final = frozenset({"date", "time", "lpar", "qmgr"})
_RULED_LINE: Final = re.compile(r"[-=:+\s]*")
"""The cells of an empty row, or of the line under the header of a Markdown or SQL table."""


def add_table_puts(
    file: LoadFile, table: FileTable, options: FileOptions, *, is_part: bool = False
) -> None:
    """Convert an input table's rows to puts, and add them, rejects and warnings to `file`.

    With `is_part`, the closes stay among the puts, because they also apply to the other parts.

    Raises:
        UnreadableFileError: none of it can be used; the file has no rows then.
        LimitError: the table exceeds a limit.
        UsageError: the user names a field that the table does not have.
    """
    try:
        if has_spans(table.fields, options):
            _add_span_puts(file, table, options)
        elif table.fields:
            _PutTable(file, table, options).convert(is_part=is_part)
    except pa.ArrowInvalid as error:
        # Arrow's message can quote a value.
        raise UnreadableFileError(
            "a column of the file has a type or a value that clwl cannot convert. Export that "
            "column as text, or leave it out"
        ) from error
    file.add_rejects(sorted(table.refused, key=lambda record: record.line))
    file.warnings += [LoadWarning(file.name, line, why) for line, why in table.warnings]
    file.warnings.sort(key=lambda warning: warning.line)


def has_spans(fields: Sequence[str], options: FileOptions) -> bool:
    """Return whether a table is read as OpenTelemetry spans, which would ignore any mapping."""
    return is_span_table(fields) and set(fields).isdisjoint(options.fields.values())


def suggest_fields(file: LoadFile, table: FileTable, options: FileOptions) -> None:
    """Add a warning to `file` for each field that it does not use because its name is vague."""
    contents = FieldContents(table.fields, table.rows, table.earlier)
    kept = {column.find_field(table.fields) for column in options.kept}
    for column, field in contents.suggestions(file.fields, options.fields).items():
        if field not in kept:  # The user has stated that it is a column of their own.
            file.warnings.append(LoadWarning(file.name, 0, suggestion_text(column, field)))


def map_table_fields(table: FileTable, options: FileOptions) -> FieldMapping:
    """Choose the input field for each column of `messages`; raise if a required one has none.

    The queue manager is required only if the user has not named one with --observer.
    """
    has_observer = options.reading.observer is not None
    contents = FieldContents(table.fields, table.rows, table.earlier, has_observer)
    try:
        fields = contents.mapping(options.fields)
    except UnclearFieldError as error:
        raise UnreadableFileError(str(error)) from error
    _check_required_columns(fields, table.fields, options.reading)
    return fields


def duplicate_warning(file: str, line: int, qmgr: str, put_seq: int, rows: int) -> LoadWarning:
    """Return the warning about puts that share a put_seq."""
    why = (
        f"sequence number (put_seq) {put_seq} of {qmgr} is a duplicate; all puts are loaded. To "
        "number them by time instead, use --map put_seq="
    )
    return LoadWarning(file, line, why, rows)


def warn_of_duplicate_put_seq(
    files: Sequence[LoadFile], restarted: Sequence[str] = ()
) -> Iterator[LoadWarning]:
    """Yield a warning for each file with a put_seq that it or an earlier file already used.

    `restarted` names the queue managers whose numbers start again, such as each day.
    """
    is_checked = ~pc.field(c.QMGR).isin(restarted)
    keys_by_file = [
        (file.name, file.keys.filter(is_checked) if restarted else file.keys)
        for file in files
        if file.keys is not None
    ]
    if not keys_by_file:
        return
    repeats = repeated_keys(pa.concat_tables([keys for _, keys in keys_by_file]))

    start = 0
    for name, keys in keys_by_file:
        end = start + keys.num_rows
        in_file = repeats[(start <= repeats) & (repeats < end)] - start
        if len(in_file):
            (row,) = keys.slice(in_file[0], 1).to_pylist()
            yield duplicate_warning(name, row[LINES], row[c.QMGR], row[c.PUT_SEQ], len(in_file))
        start = end


def _add_span_puts(file: LoadFile, table: FileTable, options: FileOptions) -> None:
    try:
        # The rows become OTLP JSON, so that the reader of MQ's records can parse them.
        text = spans_to_otlp(table.rows)
    except (UnicodeError, OverflowError) as error:
        raise UnreadableFileError(
            "the file looks like OpenTelemetry spans, but has a value that cannot be read "
            f"({type(error).__name__}). Export the spans again"
        ) from error
    parsed = rows_from_records(text, file.name, options.reading, table.first_line)
    file.rows.update(parsed.rows)
    file.needless += parsed.needless
    table.refused += parsed.refused


class _Slice(NamedTuple):
    """Some converted rows of a table, with their line numbers and the series that they describe."""

    cells: ConvertedRows
    lines: Longs
    series: list[Series]


class _PutTable:
    """Converts one table of puts, and adds the result to its file."""

    def __init__(self, file: LoadFile, table: FileTable, options: FileOptions) -> None:
        self._file = file
        self._table = table
        self._read_options = options.reading
        self._fields = map_table_fields(table, options)
        file.fields = self._fields
        suggest_fields(file, table, options)
        contents = FieldContents(table.fields, table.rows, table.earlier)
        self._timestamp_reader = timestamp_reader(self._fields, options.reading, contents.cells)
        self._kept = KeptFields(table, options.kept)
        self._warnings: dict[str, LoadWarning] = {}
        self._series_number = 0

    def convert(self, *, is_part: bool) -> None:
        """Convert a user's table of puts to `messages` rows, and attach them to the input file.

        With `is_part`, the table is one batch of a larger one. Its closes then stay among the puts,
        because they also apply to the other batches.
        """
        file = self._file
        rows, put_lines = self._spool_rows()
        if file.has_calls and not is_part:
            # Give a new open_id to each put that follows a close of its handle, and then take the
            # closes out.
            calls = pa.concat_tables([*self._earlier_closes(), rows])
            separated = separate_opens(calls)
            # An empty table is false, so a file without closes gets None.
            file.closes = last_closes(calls, separated) or None
            rows = rows_where(separated, ~close_mask(calls))
        file.rows[MESSAGES.name] = rows
        if c.PUT_SEQ in self._fields:
            self._note_keys(rows, put_lines.table()[LINES])
        file.warnings += self._warnings.values()
        file.kept_types = self._kept.types
        used = {*self._fields.values(), *self._kept.fields.values()}
        rows = self._table.rows
        file.unused = [
            field
            for field in self._table.fields
            if field not in used and rows[field].null_count < rows.num_rows
        ]

    def _spool_rows(self) -> tuple[pa.Table, TableSpool]:
        """Convert the whole table, and return its puts and closes in a temporary file.

        The second result has each put's line number. It is filled only if the table supplies
        put_seq, for the warning about duplicate numbers.
        """
        file = self._file
        rows = TableSpool(MESSAGES.arrow(MESSAGES.names))
        put_lines = TableSpool(pa.schema([(LINES, pa.int64())]))
        if COUNT in self._fields:
            parts = self._expand_series()
        else:
            parts = (_puts_and_closes(part.cells, part.lines) for part in self._convert_slices())
        for calls, all_lines in parts:
            rows.write(calls)
            lines = all_lines[~close_mask(calls)] if file.has_calls else all_lines
            file.last_line = int(lines.max(initial=file.last_line))
            if c.PUT_SEQ in self._fields:
                put_lines.write(pa.table({LINES: lines}))
        return rows.table(), put_lines

    def _note_keys(self, rows: pa.Table, put_lines: pa.ChunkedArray) -> None:
        """Store each put's qmgr, put_seq and line in `file.keys`, to find duplicates later.

        Add a warning if only some of the puts have a put_seq.
        """
        file = self._file
        keys = rows.select((c.QMGR, c.PUT_SEQ))
        if file.has_calls:
            keys = rows_where(keys, ~close_mask(rows))
        file.keys = keys.append_column(LINES, put_lines)

        empty_count = keys[c.PUT_SEQ].null_count
        if 0 < empty_count < keys.num_rows:
            first_empty = pc.index(keys[c.PUT_SEQ].is_null(), True).as_py()
            line = put_lines[first_empty].as_py()
            why = (
                f"{self._fields[c.PUT_SEQ]} is empty, so these puts are numbered after the puts "
                "that have a sequence number"
            )
            file.warnings.append(LoadWarning(file.name, line, why, empty_count))

    def _earlier_closes(self) -> Iterator[pa.Table]:
        """Yield the closes in the part of a growing file that is already loaded.

        They also apply to the appended puts, which may use the same handles.
        """
        earlier = self._table.earlier() if self._table.earlier else None
        # Earlier rows of JSON can lack a mapped field, and then cannot be converted.
        if earlier is None or not set(self._fields.values()) <= set(earlier.column_names):
            return
        for part in index_slices(earlier.num_rows):
            cells = convert_to_messages(
                earlier[part], self._fields, self._read_options, self._timestamp_reader
            )
            calls, _ = _puts_and_closes(cells, np.arange(cells.rows.num_rows))
            yield calls.filter(close_mask(calls))

    def _convert_slices(self) -> Iterator[_Slice]:
        for part in index_slices(self._table.rows.num_rows):
            rows = self._table.rows[part].select(self._table.fields)
            lines = self._table.lines(part)
            try:
                cells = convert_to_messages(
                    rows, self._fields, self._read_options, self._timestamp_reader
                )
            # The order of day and month is in doubt, which makes the whole file unreadable.
            except DateOrderError as error:
                line = self._find_line_with_date(error.example)
                raise UnreadableFileError(str(error), line) from error
            series = self._parse_series(rows, cells) if COUNT in self._fields else []
            if self._kept.fields:
                kept_values = self._kept.encode(rows, cells.usable)
                cells.rows = with_columns(cells.rows, {KEPT_VALUES: kept_values})

            own_values = OwnValues(rows, self._fields, cells.usable)
            cells.reasons = own_values.withhold(cells.reasons)
            self._reject_invalid_rows(rows, cells, lines)
            self._warn_of_remarks(cells, lines, own_values)
            if cells.other_calls is not None and cells.other_calls.any():
                skipped = lines[cells.other_calls]
                self._file.needless["a call that is not a put"] += len(skipped)
                field = self._fields[OPERATION]
                why = f"the row is skipped, because its {field} is not MQPUT or MQPUT1"
                self._warn(OPERATION, skipped, why)
            self._note_repeated_hour(cells)
            yield _Slice(cells, lines, series)

    def _warn_of_remarks(self, cells: ConvertedRows, lines: Longs, own_values: OwnValues) -> None:
        for key, remark in cells.remarks.items():
            indices = np.flatnonzero(remark.rows & cells.usable)
            if len(indices):
                first = int(indices[0])
                message = own_values.withhold({first: remark.describe(first)})[first]
                self._warn(key, lines[indices], message, is_loss=remark.is_loss)

    def _note_repeated_hour(self, cells: ConvertedRows) -> None:
        """Count the puts whose local time occurs twice, for each night when the clocks go back."""
        # `later_times` has the second occurrence of such a time, and null for every other put.
        later = cells.later_times
        if later is None or later.null_count == len(later):
            return
        times = pa.table({"first": cells.rows[c.PUT_TIME], "last": later})
        times = times.cast(pa.schema([("first", pa.int64()), ("last", pa.int64())]))
        readings = times.filter(cells.usable).drop_null().to_pandas()
        for _, of_day in readings.groupby(readings["first"] // DAY):
            first = int(of_day["first"].min())
            self._file.note_repeated_hour(len(of_day), first, int(of_day["last"].max()))

    def _warn(self, key: str, lines: Longs, message: str, *, is_loss: bool = False) -> None:
        """Record a warning about these input lines; warnings with the same `key` are merged."""
        new = LoadWarning(self._file.name, int(lines[0]), message, 0, is_loss)
        warning = self._warnings.get(key, new)
        self._warnings[key] = replace(warning, rows=warning.rows + len(lines))

    def _reject_invalid_rows(self, rows: pa.Table, cells: ConvertedRows, lines: Longs) -> None:
        """Add invalid input rows to the rejects, except empty rows and repeated headers."""
        if not cells.reasons:
            return
        invalid = sorted(cells.reasons)
        # A reject's hash covers only the start of its text.
        columns = []
        for column in rows.take(np.array(invalid)).columns:
            texts = cells_as_text(column.combine_chunks()).fill_null("")
            columns.append(pc.utf8_slice_codeunits(texts, 0, MAX_REJECT_TEXT))
        joined = pc.binary_join_element_wise(*columns, ",")
        # A row with something like a time cannot be a header, which saves the slow `_is_data`.
        has_time = cells_matching(joined, r"\d[:.]\d\d|\d{6}").to_pylist()

        for position, text in enumerate(joined.to_pylist()):
            row_index = invalid[position]
            line = int(lines[row_index])
            is_data = has_time[position]
            if not is_data and text.strip(","):
                row = [column[position].as_py().strip() for column in columns]
                is_data = self._is_data(row, line)
            if is_data:
                self._table.reject(line, text, cells.reasons[row_index])

    def _is_data(self, row: Sequence[str], line: int) -> bool:
        """Return whether an invalid row is data, and so has to be reported as a reject.

        A line of dashes and a repeat of the header are not data. A header with other fields raises
        `UnreadableFileError`.
        """
        if all(map(_RULED_LINE.fullmatch, row)):
            return False
        if count_needed_columns(row, self._fields) < len(NEEDED):
            return True
        # The cells name a time field and an object field, so the row is a header.
        pairs = zip(row, self._table.fields, strict=True)
        if any(
            normalize_table_field(cell) != normalize_table_field(name)
            for cell, name in pairs
            if cell
        ):
            why = (
                "a second header with different fields starts here: put each table in its own file"
            )
            raise UnreadableFileError(why, line)
        return False

    def _find_line_with_date(self, date: str) -> int:
        column = self._table.rows[self._fields.get(PUT_DATE, self._fields[c.PUT_TIME])]
        for part in index_slices(len(column)):
            has_date = pc.match_substring(cells_as_text(column[part].combine_chunks()), date)
            index = pc.index(has_date, True).as_py()
            if index >= 0:
                return int(self._table.lines(part)[index])
        return 0

    def _parse_series(self, rows: pa.Table, cells: ConvertedRows) -> list[Series]:
        """Parse each row's count and interval of repeated puts, and reject the invalid rows.

        The result has a series for each row that is still usable afterwards.
        """
        columns: dict[str, pa.Array] = {
            name: clean_cells(cells_as_text(rows[self._fields[name]].combine_chunks()))
            for name in SERIES
            if name in self._fields
        }
        # per_open and per_group ask clwl to generate those IDs for a series, which contradicts a
        # given ID.
        for size_column, id_column in ((PER_OPEN, c.OPEN_ID), (PER_GROUP, c.GROUP_ID)):
            if size_column in columns:
                has_size = columns[size_column].is_valid()
                has_id = cells.rows[id_column].combine_chunks().is_valid()
                both = f"{cells.name_of(size_column)} and {cells.name_of(id_column)}"
                why = f"the row has both {both}: specify only one of them"
                cells.reject(pc.and_(has_size, has_id), why)
        first_put_times = cells.rows[c.PUT_TIME].cast(pa.int64()).to_pylist()
        has_id = cells.rows[c.MESSAGE_ID].is_valid().to_pylist()
        series = []
        for index, row in enumerate(pa.table(columns).to_pylist()):
            if not cells.usable[index]:
                continue
            self._series_number += 1  # The generated message IDs derive from this number.
            try:
                one = parse_series(self._series_number, row, first_put_times[index], self._fields)
                if has_id[index]:
                    self._require_distinct_puts(one)
                series.append(one)
            except UsageError as error:
                cells.usable[index] = False
                cells.reasons[index] = str(error)
        return series

    def _require_distinct_puts(self, series: Series) -> None:
        """Raise if the puts of a series with one message ID would be merged as copies."""
        if series.puts > 1 and (series.puts - 1) * series.interval_micros < SECOND:
            raise UsageError(
                f"the row's puts would share one {self._fields[c.MESSAGE_ID]} and second, like "
                "copies of one put. Leave that field empty"
            )

    def _expand_series(self) -> Iterator[tuple[pa.Table, Longs]]:
        if self._table.earlier:
            # Generated IDs derive from a series' number, so continue above the numbers that the
            # loaded part can have used. Stored series can be numbered by row or by line.
            self._series_number = max(self._table.earlier().num_rows, self._table.first_line - 2)
        parts = [
            (_usable_rows(part.cells, part.lines), part.series) for part in self._convert_slices()
        ]
        # The limit is checked for the whole table before any series is expanded.
        for (_, lines), series in parts:
            self._count_series_puts(series, lines)
        self._file.series_factor = factor_of_series((puts, series) for (puts, _), series in parts)
        for (first_puts, lines), series in parts:
            for puts, row_indices in expand_series(first_puts, series, self._fields):
                yield puts, lines[row_indices]

    def _count_series_puts(self, all_series: Sequence[Series], lines: Longs) -> None:
        sizes = [series.puts for series in all_series]
        running_totals = self._file.series_puts + np.cumsum(sizes)
        self._file.series_puts += sum(sizes)
        if self._file.series_puts > limits.SERIES_TOTAL_PUTS:
            first_over_limit = np.argmax(running_totals > limits.SERIES_TOTAL_PUTS)
            raise TableLimitError(
                "rows with a count column stand for many puts each, and together they exceed "
                f"the limit of {limits.SERIES_TOTAL_PUTS:,} puts in one load. Lower the "
                "counts, or split the file and load the parts separately",
                int(lines[first_over_limit]),
            )


def _puts_and_closes(cells: ConvertedRows, lines: Longs) -> tuple[pa.Table, Longs]:
    """Return the valid puts and MQCLOSEs of a converted slice, and their line numbers.

    A close is kept only if it has a handle and a time. It gets CLOSE as its object type.
    """
    if cells.closes is None or not cells.closes.any():
        return _usable_rows(cells, lines)
    rows = cells.rows
    is_complete = pc.and_(rows[c.OPEN_ID].is_valid(), rows[c.PUT_TIME].is_valid()).to_numpy()
    is_kept = cells.usable | (cells.closes & is_complete)
    rows = with_columns(rows, {c.OBJECT_TYPE: pc.if_else(cells.closes, CLOSE, rows[c.OBJECT_TYPE])})
    return rows.filter(is_kept), lines[is_kept]


def _usable_rows(cells: ConvertedRows, lines: Longs) -> tuple[pa.Table, Longs]:
    if cells.usable.all():
        return cells.rows, lines
    return cells.rows.filter(pa.array(cells.usable)), lines[cells.usable]


def _check_required_columns(
    mapping: FieldMapping, fields: Sequence[str], options: ReadOptions
) -> None:
    missing = other_than(NEEDED, *mapping)
    # --observer names the queue manager for a table that has no field for it.
    if c.QMGR not in mapping and options.observer is None:
        missing.insert(0, c.QMGR)
    if not missing:
        return
    # SMF records are counts, which no --map turns into puts.
    if _SMF_FIELDS.issubset(field.lower() for field in fields):
        raise UnreadableFileError(
            "the file looks like z/OS SMF records, but is not in the format that the mqsmfcsv "
            "tool writes. Load the original mqsmfcsv output, not a copy saved from a spreadsheet"
        )
    found = "the file may lack a header row"
    if are_field_names(fields):
        found = "the file's fields are " + ", ".join(field[:40] for field in fields[:12])
    remedies = [f"--map {column}=FIELD" for column in other_than(missing, c.QMGR)]
    if c.QMGR in missing:
        remedies.append("--observer QM (or --map qmgr=FIELD)")
    raise UnreadableFileError(
        f"cannot find a field for the required column {' or '.join(missing)} ({found}). "
        f"Specify it with {' and '.join(remedies)}"
    )
