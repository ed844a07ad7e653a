"""Convert a table to puts: each row is loaded or rejected, and each field is used or reported."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.errors import UsageError
from clwl_spark.mq.read.records import MAX_REJECT_TEXT
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.spellings import OPERATION
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.tables.timestamps import DAY
from clwl_spark.text import limits
from clwl_spark.traffic.closed_handles import CLOSE, close_mask, last_closes, separate_opens
from clwl_spark.traffic.kept.by_arrow import KeptFields
from clwl_spark.traffic.model import FileOptions, LoadFile, LoadWarning
from clwl_spark.traffic.records.parts import rows_from_records
from clwl_spark.traffic.spool import (
    SLICE,
    Longs,
    TableSpool,
    index_slices,
    repeated_keys,
    rows_where,
    with_columns,
)
from clwl_spark.traffic.tabular.cells import (
    ConvertedRows,
    ReadOptions,
    convert_column,
    convert_to_messages,
    timestamp_reader,
)
from clwl_spark.traffic.tabular.file_table import (
    LINES,
    FileTable,
    TableLimitError,
    UnreadableFileError,
)
from clwl_spark.traffic.tabular.json_tables import is_span_table, spans_to_otlp
from clwl_spark.traffic.tabular.mapping import (
    COUNT,
    NEEDED,
    PER_GROUP,
    PER_OPEN,
    PUT_DATE,
    SERIES,
    TOPIC_STRING,
    FieldMapping,
    count_needed_columns,
    map_fields,
    normalize_table_field,
    rival_fields,
    suggested_column,
)
from clwl_spark.traffic.tabular.series import Series, expand_series, parse_series
from clwl_spark.traffic.tabular.timestamps import (
    DATE_AND_TIME,
    DAY_FRACTION,
    TIME_OF_DAY,
    DateOrderError,
)
from clwl_spark.traffic.tabular.values import (
    are_calls,
    cells_as_text,
    cells_matching,
    clean_cells,
    decode_cells,
    is_mqi_name,
)

_SAMPLE: Final = 1_000
_NAMES: Final = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, TOPIC_STRING)


@dataclass(frozen=True, slots=True)
class FieldContents:
    """Checks whether the content of a field suits the column that its name suggests.

    It looks at the whole file, so that an appended part is read like the rest.

    Attributes:
        has_observer: the user names the queue manager of rows that have none.
    """

    table: FileTable
    has_observer: bool

    def cells(self, field: str) -> Iterator[pa.Array]:
        """Yield all values of an input file's field in slices, including rows loaded earlier."""
        earlier = [self.table.earlier()] if self.table.earlier else []
        for rows in (*earlier, self.table.rows):
            for chunk in rows[field].chunks if field in rows.column_names else ():
                yield from (
                    decode_cells(chunk[at : at + SLICE]) for at in range(0, len(chunk), SLICE)
                )

    def mapping(self, given: Mapping[str, str]) -> FieldMapping:
        """Choose the input field for each column of `messages`, by --map, name and content.

        Raises:
            UnreadableFileError: two fields with different values could be the same column.
        """
        chosen = map_fields(self.table.fields, given, self.fits)
        unused = [x for x in self.table.fields if x not in chosen.values()]
        for column, field in chosen.items():
            for rival in () if column in given else rival_fields(field, unused):
                if len(values := self._sample_values(rival)) and values != self._sample_values(
                    field
                ):
                    raise UnreadableFileError(
                        f"both '{field}' and '{rival}' could be the column {column}. Choose one "
                        f"with --map '{column}={field}' or --map '{column}={rival}'"
                    )
        # Names such as MQGET identify the column, whatever its header is.
        calls = filter(self._starts_with_call, () if OPERATION in {*chosen, *given} else unused)
        if field := next(calls, ""):
            chosen[OPERATION] = field
        return chosen

    def _starts_with_call(self, field: str) -> bool:
        """Return whether a field's first value is the name of an MQI call, such as MQPUT."""
        first = decode_cells(self.table.rows[field][:1].combine_chunks())
        return any(is_mqi_name(x or "") for x in cells_as_text(first).to_pylist())

    def fits(self, column: str, field: str) -> bool:
        """Return whether an input field's values look like those of a `messages` column, to map it.

        For put_date, `field` is the time, and the result is whether it needs a date.
        """
        texts = self._sample_values(field)
        if column == c.PUT_SEQ:
            return self._is_sequence(field)
        if column == PUT_DATE:
            return bool(cells_matching(texts, f"{TIME_OF_DAY}|{DAY_FRACTION}").true_count)
        if column == OPERATION:
            return are_calls(texts.unique().to_pylist())
        if column in (c.SCOPE, c.VIA):
            values, is_invalid = convert_column(column, texts)
            return bool(values.null_count < len(values) or not is_invalid.true_count)
        if column == c.QMGR and self.has_observer:
            return False
        if column == c.PUT_TIME:
            has_date = self._has_field_for(PUT_DATE, besides=field)
            valid = cells_matching(
                texts, f"{DATE_AND_TIME}|{TIME_OF_DAY}" if has_date else DATE_AND_TIME
            )
        elif column in _NAMES or column not in MESSAGES.names:
            valid = texts.is_valid()
        elif column == c.OBJECT_TYPE:
            # MQMD's message types are numbers too: 1 and 8 are request and datagram there.
            valid = pc.and_not(cells_matching(texts, r"\D"), convert_column(column, texts)[1])
        else:
            valid = pc.invert(
                convert_column(column, self._sample_values(field, as_written=True))[1]
            )
        return bool(len(valid) and 2 * valid.true_count >= len(valid))

    def _sample_values(self, field: str, *, as_written: bool = False) -> pa.Array:
        """Return a field's first non-null values, as cleaned text unless `as_written`."""
        first = next((x for x in self.cells(field) if x.null_count < len(x)), pa.nulls(0))
        sample = first.drop_null()[:_SAMPLE] if len(first) else first
        return sample if as_written else clean_cells(cells_as_text(sample)).drop_null()

    def _has_field_for(self, column: str, besides: str = "") -> bool:
        """Return whether an input field other than `besides` is named like a message column."""
        meanings = (suggested_column(x) for x in self.table.fields if x != besides)
        return any(x is not None and x[0] == column for x in meanings)

    def _is_sequence(self, field: str) -> bool:
        """Return whether a field numbers a queue manager's puts, and is not MQMD's MsgSeqNumber."""
        qmgr = map_fields(self.table.fields, {}).get(c.QMGR)
        rows = self.table.earlier() if self.table.earlier else self.table.rows
        if not rows.num_rows or not {field, qmgr or field} <= {*rows.column_names}:
            rows = self.table.rows
        numbers, is_invalid = convert_column(
            c.PUT_SEQ, decode_cells(rows[field][:SLICE].combine_chunks())
        )
        bounds = pc.min_max(numbers).as_py()
        if bounds["max"] in (None, 1) or 2 * is_invalid.true_count > len(numbers):
            return False
        if bounds["min"] == 1 and self._has_field_for(c.GROUP_ID) and "number" in field.lower():
            return False
        qmgrs = (
            cells_as_text(rows[qmgr][:SLICE].combine_chunks()) if qmgr else pa.nulls(len(numbers))
        )
        keys = pa.table({c.QMGR: qmgrs.cast(pa.string()).fill_null(""), c.PUT_SEQ: numbers})
        return not len(repeated_keys(keys))


_SMF_FIELDS: Final = frozenset({"date", "time", "lpar", "qmgr"})
_RULE: Final = re.compile(r"[-=:+\s]*")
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
        if is_span_table(table.fields):
            _add_span_puts(file, table, options)
        elif table.fields:
            _PutTable(file, table, options).convert(is_part=is_part)
    except pa.ArrowInvalid as error:
        raise UnreadableFileError(
            f"a column of the file has a type that clwl cannot convert ({error}). Export that "
            "column as text, or leave it out"
        ) from error
    file.add_rejects(sorted(table.refused, key=lambda x: x.line))
    file.warnings += [LoadWarning(file.name, line, why) for line, why in table.warnings]
    file.warnings.sort(key=lambda x: x.line)


def map_table_fields(table: FileTable, options: FileOptions) -> FieldMapping:
    """Choose the input field for each column of `messages`; raise if a required one has none."""
    fields = FieldContents(table, options.reading.observer is not None).mapping(options.fields)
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
    """Yield a warning for each file with a put_seq that it or an earlier file already used."""
    keyed = [(x.name, x.keys) for x in files if x.keys is not None]
    if not keyed:
        return
    if restarted:
        keyed = [(x, keys.filter(~pc.field(c.QMGR).isin(restarted))) for x, keys in keyed]
    repeats, first = repeated_keys(pa.concat_tables([keys for _, keys in keyed])), 0
    for name, keys in keyed:
        in_file = repeats[(first <= repeats) & (repeats < first + keys.num_rows)] - first
        first += keys.num_rows
        if len(in_file):
            (row,) = keys.slice(in_file[0], 1).to_pylist()
            yield duplicate_warning(name, row[LINES], row[c.QMGR], row[c.PUT_SEQ], len(in_file))


def _add_span_puts(file: LoadFile, table: FileTable, options: FileOptions) -> None:
    """Add the puts in a table of OpenTelemetry spans to `file`. Each row counts as a line."""
    try:
        text = spans_to_otlp(table.rows)
    except (UnicodeError, OverflowError) as error:
        raise UnreadableFileError(
            "the file looks like OpenTelemetry spans, but has a value that cannot be read "
            f"({error}). Export the spans again"
        ) from error
    parsed = rows_from_records(text, file.name, options.reading, table.first_line)
    file.rows.update(parsed.rows)
    file.needless += parsed.needless
    table.refused += parsed.refused


class _PutTable:
    """Converts one table of puts, and adds the result to its file."""

    def __init__(self, file: LoadFile, table: FileTable, options: FileOptions) -> None:
        self._file, self._table, self._how = file, table, options.reading
        contents = FieldContents(table, options.reading.observer is not None)
        self._fields = file.fields = map_table_fields(table, options)
        self._clock = timestamp_reader(self._fields, options.reading, contents.cells)
        self._kept = KeptFields(table, options.kept)
        self._warnings: dict[str, LoadWarning] = {}
        self._series_number = 0

    def convert(self, *, is_part: bool) -> None:
        """Convert a user's table of puts to `messages` rows, and attach them to the input file."""
        file, table = self._file, self._table
        puts = TableSpool(MESSAGES.arrow(MESSAGES.names))
        lines_of_keys = TableSpool(pa.schema([(LINES, pa.int64())]))
        parts = (
            self._expand_series()
            if COUNT in self._fields
            else (_puts_and_closes(cells, lines) for cells, lines, _ in self._convert_slices())
        )
        has_closes = file.has_calls
        for rows, all_lines in parts:
            puts.write(rows)
            lines = all_lines[~close_mask(rows)] if has_closes else all_lines
            file.last_line = int(lines.max(initial=file.last_line))
            if c.PUT_SEQ in self._fields:
                lines_of_keys.write(pa.table({LINES: lines}))
        rows = puts.table()
        if has_closes and not is_part:
            calls = pa.concat_tables([*self._earlier_closes(), rows])
            separated = separate_opens(calls)
            file.closes = last_closes(calls, separated) or None
            rows = rows_where(separated, ~close_mask(calls))
        file.rows[MESSAGES.name] = rows
        if c.PUT_SEQ in self._fields:
            keys = rows.select((c.QMGR, c.PUT_SEQ))
            if has_closes:
                keys = rows_where(keys, ~close_mask(rows))
            file.keys = keys.append_column(LINES, lines_of_keys.table()[LINES])
            if 0 < (empty := keys[c.PUT_SEQ].null_count) < keys.num_rows:
                line = file.keys[LINES][pc.index(keys[c.PUT_SEQ].is_null(), True).as_py()].as_py()
                why = (
                    "the sequence number (put_seq) is empty, so these puts are numbered after "
                    "the puts that have one"
                )
                file.warnings.append(LoadWarning(file.name, line, why, empty))
        file.warnings += self._warnings.values()
        file.kept_types = self._kept.types
        used = {*self._fields.values(), *self._kept.fields.values()}
        unused = (x for x in table.fields if x not in used)
        file.unused = [x for x in unused if table.rows[x].null_count < table.rows.num_rows]

    def _earlier_closes(self) -> Iterator[pa.Table]:
        """Yield the closes in the part of a growing file that is already loaded."""
        earlier = self._table.earlier() if self._table.earlier else None
        if earlier is None or not set(self._fields.values()) <= set(earlier.column_names):
            return
        for part in index_slices(earlier.num_rows):
            cells = convert_to_messages(earlier[part], self._fields, self._how, self._clock)
            calls, _ = _puts_and_closes(cells, np.arange(cells.rows.num_rows))
            yield calls.filter(close_mask(calls))

    def _convert_slices(self) -> Iterator[tuple[ConvertedRows, Longs, list[Series]]]:
        """Convert an input table to messages slice by slice, recording rejects and warnings."""
        for at in index_slices(self._table.rows.num_rows):
            rows = self._table.rows[at].select(self._table.fields)
            lines = self._table.lines(at)
            try:
                cells = convert_to_messages(rows, self._fields, self._how, self._clock)
            except DateOrderError as error:
                raise UnreadableFileError(
                    str(error), self._find_line_with_date(error.example)
                ) from error
            series = self._parse_series(rows, cells) if COUNT in self._fields else []
            if self._kept.fields:
                kept_values = self._kept.encode(rows, cells.usable)
                cells.rows = with_columns(cells.rows, {KEPT_VALUES: kept_values})
            self._reject_invalid_rows(rows, cells, lines)
            for key, remark in cells.remarks.items():
                if len(where := np.flatnonzero(remark.rows & cells.usable)):
                    self._warn(
                        key, lines[where], remark.describe(int(where[0])), is_loss=remark.is_loss
                    )
            if cells.other_calls is not None and cells.other_calls.any():
                self._note_other_calls(lines[cells.other_calls])
            self._note_repeated_hour(cells)
            yield cells, lines, series

    def _note_repeated_hour(self, cells: ConvertedRows) -> None:
        """Count the puts whose local time occurs twice, for each night when the clocks go back."""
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

    def _note_other_calls(self, lines: Longs) -> None:
        """Count and report the rows that are skipped because they are not MQPUT or MQPUT1."""
        self._file.needless["a call that is not a put"] += len(lines)
        why = f"the row is skipped, because its {self._fields[OPERATION]} is not MQPUT or MQPUT1"
        self._warn(OPERATION, lines, why)

    def _reject_invalid_rows(self, rows: pa.Table, cells: ConvertedRows, lines: Longs) -> None:
        """Add invalid input rows to the rejects, except empty rows and repeated headers."""
        if not cells.reasons:
            return
        where = np.array(sorted(cells.reasons))
        columns = [cells_as_text(x.combine_chunks()) for x in rows.take(where).columns]
        texts = [pc.utf8_slice_codeunits(x.fill_null(""), 0, MAX_REJECT_TEXT) for x in columns]
        joined = pc.binary_join_element_wise(*texts, ",")
        has_time = cells_matching(joined, r"\d[:.]\d\d|\d{6}").to_pylist()
        for index, (at, text) in enumerate(zip(where.tolist(), joined.to_pylist(), strict=True)):
            line = int(lines[at])
            if has_time[index] or (
                text.strip(",") and self._is_data([x[index].as_py().strip() for x in texts], line)
            ):
                self._table.reject(line, text, cells.reasons[at])

    def _is_data(self, row: Sequence[str], line: int) -> bool:
        """Return whether a row is data, not dashes or a repeated header; raise for a new header."""
        if all(map(_RULE.fullmatch, row)):
            return False
        if count_needed_columns(row, self._fields) < len(NEEDED):
            return True
        pairs = zip(row, self._table.fields, strict=True)
        if any(normalize_table_field(x) != normalize_table_field(name) for x, name in pairs if x):
            why = (
                "a second header with different fields starts here: put each table in its own file"
            )
            raise UnreadableFileError(why, line)
        return False

    def _find_line_with_date(self, date: str) -> int:
        """Return the input line of the first new row with this date, for an error; 0 if none."""
        column = self._table.rows[self._fields.get(PUT_DATE, self._fields[c.PUT_TIME])]
        for at in index_slices(len(column)):
            has_date = pc.match_substring(cells_as_text(column[at].combine_chunks()), date)
            if (index := pc.index(has_date, True).as_py()) >= 0:
                return int(self._table.lines(at)[index])
        return 0

    def _parse_series(self, rows: pa.Table, cells: ConvertedRows) -> list[Series]:
        """Parse each row's count and interval of repeated puts, and reject the invalid rows."""
        columns = {
            x: clean_cells(cells_as_text(rows[self._fields[x]].combine_chunks()))
            for x in SERIES
            if x in self._fields
        }
        for per, name in ((PER_OPEN, c.OPEN_ID), (PER_GROUP, c.GROUP_ID)):
            if per in columns:
                both = pc.and_(
                    columns[per].is_valid(), cells.rows[name].combine_chunks().is_valid()
                )
                cells.reject(both, f"the row has both {per} and {name}: specify only one of them")
        starts = cells.rows[c.PUT_TIME].cast(pa.int64()).to_pylist()
        series = []
        for at, row in enumerate(pa.table(columns).to_pylist()):
            try:
                if cells.usable[at]:
                    self._series_number += 1
                    series.append(parse_series(self._series_number, row, starts[at]))
            except UsageError as error:
                cells.usable[at], cells.reasons[at] = False, str(error)
        return series

    def _expand_series(self) -> Iterator[tuple[pa.Table, Longs]]:
        """Expand rows with a count and an interval into single puts, with their line numbers."""
        if self._table.earlier:
            # Identifiers must differ from those of the part that is loaded. Released versions
            # numbered series by their line.
            self._series_number = max(self._table.earlier().num_rows, self._table.first_line - 2)
        parts = [(*_usable_rows(part), part[2]) for part in self._convert_slices()]
        for _, lines, series in parts:
            totals = self._file.series_puts + np.cumsum([0, *(x.puts for x in series)])
            self._file.series_puts = int(totals[-1])
            if totals[-1] > limits.SERIES_TOTAL_PUTS:
                raise TableLimitError(
                    "rows with a count column stand for many puts each, and together they exceed "
                    f"the limit of {limits.SERIES_TOTAL_PUTS:,} puts in one load. Lower the "
                    "counts, or split the file and load the parts separately",
                    int(lines[np.argmax(totals[1:] > limits.SERIES_TOTAL_PUTS)]),
                )
        for firsts, lines, series in parts:
            yield from (
                (x, lines[indices]) for x, indices in expand_series(firsts, series, self._fields)
            )


def _puts_and_closes(cells: ConvertedRows, lines: Longs) -> tuple[pa.Table, Longs]:
    """Return the valid puts, and the closes that have a handle and a time, with their lines."""
    if cells.closes is None or not cells.closes.any():
        return _usable_rows((cells, lines, None))
    rows = cells.rows
    is_complete = pc.and_(rows[c.OPEN_ID].is_valid(), rows[c.PUT_TIME].is_valid()).to_numpy()
    is_kept = cells.usable | (cells.closes & is_complete)
    rows = with_columns(rows, {c.OBJECT_TYPE: pc.if_else(cells.closes, CLOSE, rows[c.OBJECT_TYPE])})
    return rows.filter(is_kept), lines[is_kept]


def _usable_rows(part: tuple[ConvertedRows, Longs, object]) -> tuple[pa.Table, Longs]:
    """Return the valid messages in a converted slice of an input table, and their line numbers."""
    cells, lines, _ = part
    if cells.usable.all():
        return cells.rows, lines
    return cells.rows.filter(pa.array(cells.usable)), lines[cells.usable]


def _check_required_columns(
    mapping: FieldMapping, fields: Sequence[str], options: ReadOptions
) -> None:
    """Raise `UnreadableFileError`, with advice, if no field gives a column that a put needs."""
    columns = [x for x in NEEDED if x not in mapping]
    if c.QMGR not in mapping and options.observer is None:
        columns.insert(0, c.QMGR)
    if not columns:
        return
    # SMF records are counts, which no --map turns into puts.
    if _SMF_FIELDS.issubset(x.lower() for x in fields):
        raise UnreadableFileError(
            "the file looks like z/OS SMF records, but is not in the format that the mqsmfcsv "
            "tool writes. Load the original mqsmfcsv output, not a copy saved from a spreadsheet"
        )
    field_list = ", ".join(x[:40] for x in fields[:12])
    remedies = [f"--map {x}=FIELD" for x in columns if x != c.QMGR]
    remedies += ["--observer QM (or --map qmgr=FIELD)"] if c.QMGR in columns else []
    raise UnreadableFileError(
        f"cannot find a field for the required column {' or '.join(columns)} (the file's fields "
        f"are {field_list}). Specify it with {' and '.join(remedies)}"
    )
