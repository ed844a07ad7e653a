"""Read JSON records as a table of text cells, and convert tables of spans to OTLP.

Records may follow one another, on one line each or indented, or be the items of a list, or of lists
inside other objects. `JsonRecords` reads them through a window, so that memory is bounded. It reads
the start of the file. Arrow then reads each block of JSON lines that has only fields and types that
were already seen; any other block goes back to `JsonRecords`.

A table of spans has the collector's documents in a column, or a row per span. Its columns are
recognized by the names that exporters and trace stores use. Attributes may be a map, an object,
OTLP's pairs, or one of these as JSON.
"""

import codecs
import json
import re
from collections.abc import Generator, Iterator, Mapping, Sequence
from datetime import datetime
from functools import lru_cache
from itertools import islice
from math import isnan
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.json

from clwl_spark.lakehouse.load.spool import TableSpool, end_of_line
from clwl_spark.lakehouse.load.tabular.file_table import (
    LINES,
    FileTable,
    TableLimitError,
    UnreadableFileError,
    replace_surrogates,
)
from clwl_spark.mq.read.records import MAX_REJECT_TEXT
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.limits import TOO_DEEP
from clwl_spark.mq.text.parsers import DECODER, is_too_deep, load_json
from clwl_spark.mq.traffic.read import Bytes, is_truncated_document
from clwl_spark.rows import Row, without_nulls
from clwl_spark.tables.puts.mapping import NEEDED, OUTER, count_needed_columns, suggested_column

_DOCUMENT: Final = "resourcespans"
_ATTRIBUTES: Final = ("spanattributes", "attributes")
_RESOURCE: Final = ("resourceattributes", "resource")
_SERVICE: Final = "servicename"
_START: Final = ("starttimeunixnano", "starttime", "timestamp")
_NUMERIC_SUFFIXES: Final = ("body.size", "reason_code")
"""Attributes with these suffixes are numbers, even in a map of strings."""
_FLAGS: Final = {"true": True, "false": False}


def is_span_table(names: Sequence[str]) -> bool:
    """Return whether these field names are those of a table of OpenTelemetry spans."""
    fields = set(map(_letters_and_digits, names))
    has_attributes = not fields.isdisjoint(_ATTRIBUTES)
    has_start = not fields.isdisjoint(_START)
    has_resource = not fields.isdisjoint((_SERVICE, *_RESOURCE))
    # The table has either whole OTLP documents, or the three parts that a span needs.
    return _DOCUMENT in fields or (has_attributes and has_start and has_resource)


def spans_to_otlp(rows: pa.Table) -> str:
    """Convert a table of OpenTelemetry spans to OTLP JSON lines, as the collector writes them."""
    fields = [_letters_and_digits(name) for name in rows.column_names]
    lines = []
    for row in rows.to_pylist():
        span = dict(zip(fields, row.values(), strict=True))
        lines.append(json.dumps(_otlp_document(span), default=str))
    return "\n".join(lines)


def _otlp_document(row: Row) -> Row:
    """Convert one row of a table of OpenTelemetry spans to an OTLP document.

    The row's field names have only lower-case letters and digits.
    """
    if _DOCUMENT in row:
        return {"resourceSpans": _drop_nulls(_parse_if_json(row[_DOCUMENT]))}
    resource = dict(_attribute_pairs(_first_non_null(row, _RESOURCE)))
    resource.setdefault("service.name", row.get(_SERVICE))
    attributes = _attribute_pairs(_first_non_null(row, _ATTRIBUTES))
    trace_id = row.get("traceid")
    span = {
        "name": _first_non_null(row, ("spanname", "name")),
        "traceId": trace_id.hex() if isinstance(trace_id, bytes) else trace_id,
        "startTimeUnixNano": _to_nanos(_first_non_null(row, _START)),
        "attributes": [_otlp_attribute(key, value) for key, value in attributes],
    }
    otlp_resource = {"attributes": [_otlp_attribute(key, value) for key, value in resource.items()]}
    return {"resourceSpans": [{"resource": otlp_resource, "scopeSpans": [{"spans": [span]}]}]}


def _attribute_pairs(attributes: object) -> Iterator[tuple[str, object]]:
    attributes = _parse_if_json(attributes)
    if isinstance(attributes, Mapping):
        nested = attributes.get("attributes")  # An OTLP resource wraps its list in an object.
        attributes = nested if isinstance(nested, list) else list(attributes.items())
    if not isinstance(attributes, list):
        return

    for entry in attributes:
        if isinstance(entry, tuple):  # An entry of a map.
            key, value = entry
            yield str(key), value
        elif isinstance(entry, Mapping):
            yield str(entry.get("key")), _untyped(entry.get("value"))


def _untyped(value: object) -> object:
    """Unwrap one of OTLP's values, such as {"intValue": 1}. Its other members may be null."""
    value = _drop_nulls(value)
    if isinstance(value, Mapping) and len(value) == 1:
        (value,) = value.values()
    return value


def _otlp_attribute(key: str, value: object) -> Row:
    # A map of strings has booleans and numbers as text, so restore their types.
    word = value.lower() if isinstance(value, str) else ""
    value = _FLAGS.get(word, value)
    if isinstance(value, bool):
        return {"key": key, "value": {"boolValue": value}}
    if isinstance(value, int) or (word.isdecimal() and key.endswith(_NUMERIC_SUFFIXES)):
        return {"key": key, "value": {"intValue": str(value)}}
    return {"key": key, "value": {"stringValue": value}}


def _to_nanos(value: object) -> object:
    """Convert a datetime with a zone to nanoseconds since 1970; return other values unchanged."""
    if not isinstance(value, datetime) or value.tzinfo is None:
        return value
    return round(value.timestamp() * 1_000_000) * 1_000


def _drop_nulls(value: object) -> object:
    """Return nested lists and dicts without the dict entries whose value is None."""
    if isinstance(value, list):
        return [_drop_nulls(element) for element in value]
    if isinstance(value, dict):
        return {key: _drop_nulls(member) for key, member in without_nulls(value).items()}
    return value


def _parse_if_json(value: object) -> object:
    if not isinstance(value, str):
        return value
    try:
        return load_json(value)
    except ValueError:
        return value


def _first_non_null(row: Row, names: Sequence[str]) -> object:
    """Return the row's first non-null value among the named fields, or None."""
    return next((row[name] for name in names if row.get(name) is not None), None)


def _letters_and_digits(name: str) -> str:
    return re.sub(r"[^a-z0-9]", "", name.lower())


JsonRow = dict[str, Any]
WINDOW_BYTES: Final = 64 << 10
WHOLE_BYTES: Final = 4 << 20
"""A larger object or list is not parsed at once, but member by member."""
BETWEEN: Final = r"(?>(?:[\s,]++|(?://|#|```)[^\n]*+)*)"
"""What may stand between values: white space, commas, comments and Markdown fences."""
_BETWEEN: Final = re.compile(BETWEEN)
_NEXT_RECORD: Final = re.compile(r'\n(?=[^\s"}\]]|[ \t]*+\{)')
_LARGE: Final = object()
_NO_ROW: Final = "the record is not a JSON object with at least one field"


def flatten_objects(row: Mapping[str, Any], prefix: str = "") -> JsonRow:
    """Flatten nested JSON objects into one dict with dotted names."""
    flat: JsonRow = {}
    for name, value in row.items():
        if isinstance(value, dict):
            flat |= flatten_objects(value, f"{prefix}{name}.")
        else:
            flat[prefix + name] = value
    return flat


def _inheritable(fields: JsonRow) -> JsonRow:
    """Return the fields of a wrapping object that the puts inside it inherit.

    Their names get the prefix OUTER, and lists are left out.
    """
    flat = flatten_objects(fields, OUTER)
    return {name: value for name, value in flat.items() if type(value) is not list}


class JsonRecords:
    """A position in a JSON text, from which records are read.

    Attributes:
        offset: the first byte that is not in the window yet.
        line: the line of the position.
    """

    def __init__(self, data: Bytes, user_mapping: Mapping[str, str], table: FileTable) -> None:
        """Start at the beginning; `table` takes the records that are rejected."""
        self.offset = 0
        self.line = table.first_line
        self._data = data
        self._table = table
        self._text = ""  # The window.
        self._cursor = 0
        self._is_first = True
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self._count_needed = lru_cache(maxsize=256)(
            lambda names: count_needed_columns(names, user_mapping)
        )
        self._is_span = lru_cache(maxsize=256)(is_span_table)

    def rows(self) -> Iterator[tuple[int, JsonRow]]:
        """Yield (line, record) from the next buffered chunk of JSON, rejecting invalid records.

        Raises:
            UnreadableFileError: a list that is too large to check first turns out to be broken.
            TableLimitError: a record is too large.
        """
        self._extend_window()
        # `start` is the first character of each value, until the window ends.
        for start in iter(lambda: self._next_token(at_top=True), ""):
            # A file that begins with a list is usually one large list, so do not try to parse it.
            is_whole_file = self._is_first and start == "["
            self._is_first = False
            try:
                value, end = (_LARGE, 0) if is_whole_file else self._peek(start)
            except json.JSONDecodeError as error:
                self._skip_broken(f"invalid JSON: {error.msg}")
                continue
            try:
                yield from self._records_in_value(value, end, outer={}, depth=0)
            except json.JSONDecodeError as error:
                # A corrected list would be new content, so its good items must not be loaded now.
                line = self.line + self._text.count("\n", self._cursor, error.pos)
                raise UnreadableFileError(f"invalid JSON: {error.msg}", line) from error

    def _records_in_value(
        self, value: object, end: int, outer: JsonRow, depth: int
    ) -> Iterator[tuple[int, JsonRow]]:
        """Yield (line, record) for the JSON value at the cursor, descending into lists of puts.

        Args:
            value: with `end`, what `_peek` has returned for it.
            outer: the fields of the objects around it, which each record inherits.
        """
        if depth > limits.NESTING:
            raise json.JSONDecodeError(TOO_DEEP, self._text, self._cursor)
        # A large value, or a container of puts, is read member by member. Any other is one record.
        if value is _LARGE or self._holds_puts(value):
            if self._text[self._cursor] == "[":
                yield from self._records_in_list(outer, depth)
            else:
                # A large object has not been parsed, so none of its members is known yet.
                members = value if isinstance(value, dict) else {}
                yield from self._records_in_members(members, outer, depth)
            return

        if value and isinstance(value, dict):
            yield self.line, outer | self._to_record(value)
        else:
            self._table.reject(self.line, self._text[self._cursor : end], _NO_ROW)
        self._move_to(end)

    def _records_in_list(self, outer: JsonRow, depth: int) -> Iterator[tuple[int, JsonRow]]:
        self._skip_character()
        for start in iter(self._next_token, "]"):
            value, end = self._peek(start)
            yield from self._records_in_value(value, end, outer, depth + 1)
        self._skip_character()

    def _records_in_members(
        self, parsed: JsonRow, outer: JsonRow, depth: int
    ) -> Iterator[tuple[int, JsonRow]]:
        """Yield the puts nested in a JSON object, each with the object's other fields added.

        `parsed` is the whole object, or empty if it is too large. It supplies the fields that come
        after the puts.
        """
        other_fields = {
            name: value for name, value in parsed.items() if not self._holds_puts(value)
        }
        line = self.line
        is_wrapper = False
        self._skip_character()
        for start in iter(self._next_token, "}"):
            name = self._read_member_name(start)
            value, end = self._peek(self._next_token())
            if value is _LARGE or self._holds_puts(value):
                is_wrapper = True
                inherited = outer | _inheritable(other_fields)
                yield from self._records_in_value(value, end, inherited, depth + 1)
            else:
                other_fields[name] = value
                self._move_to(end)
        self._skip_character()

        # An object can wrap puts and be one itself.
        if not is_wrapper or self._is_complete_put(other_fields):
            yield line, outer | self._to_record(other_fields)

    def _is_complete_put(self, fields: JsonRow) -> bool:
        return self._count_needed(tuple(flatten_objects(fields))) == len(NEEDED)

    def _read_member_name(self, start: str) -> str:
        """Return the name at the cursor, and move past it and its colon."""
        name, end = self._peek(start)
        # A value that is too large has the end 0. It is not a name, so the error follows.
        self._move_to(end or self._cursor)
        if not isinstance(name, str) or self._next_token() != ":":
            problem = "Expecting a quoted field name and ':'"
            raise json.JSONDecodeError(problem, self._text, self._cursor)
        self._skip_character()
        return name

    def _skip_character(self) -> None:
        self._move_to(self._cursor + 1)

    def _to_record(self, value: JsonRow) -> JsonRow:
        """Flatten a JSON object to dotted field names, unless it is an OpenTelemetry span.

        A span keeps its nested attributes, which `spans_to_otlp` needs.
        """
        return value if self._is_span(tuple(value)) else flatten_objects(value)

    def _holds_puts(self, value: object) -> bool:
        """Return whether a JSON value is a container of puts, rather than a put or a field.

        That is a list with something like a put in it, or an object that has such a list and lacks
        the fields of a put itself.
        """
        if isinstance(value, list):
            return any(self._is_like_put(element) or self._holds_puts(element) for element in value)
        if not isinstance(value, dict) or self._is_span(tuple(value)):
            return False
        flat = flatten_objects(value)
        lists = [member for member in flat.values() if isinstance(member, list)]
        may_be_wrapper = bool(lists) and self._count_needed(tuple(flat)) < len(NEEDED)
        return may_be_wrapper and any(map(self._holds_puts, lists))

    def _is_like_put(self, value: object) -> bool:
        return isinstance(value, dict) and self._count_needed(tuple(flatten_objects(value))) > 0

    def _peek(self, start: str) -> tuple[object, int]:
        """Parse the JSON value at the cursor without advancing; return it and its end index.

        An object or list that is too large to parse at once gives the marker `_LARGE` instead.

        `start` is the value's first character. The window is extended until it holds the whole
        value.
        """
        while True:
            has_more = self.offset < len(self._data)
            try:
                value, end = DECODER.raw_decode(self._text, self._cursor)
            except json.JSONDecodeError as error:
                if not (has_more and self._may_be_cut_by_window(error)):
                    raise
            else:
                # An object, list or string has a closing character, but a number may continue.
                may_continue = has_more and end >= len(self._text) - 2 and start not in '{["'
                if not may_continue:
                    return value, end
            size = len(self._text) - self._cursor
            if start in "{[" and size >= WHOLE_BYTES:
                return _LARGE, 0
            self._check_value_size(size)
            self._extend_window(size)

    def _may_be_cut_by_window(self, error: json.JSONDecodeError) -> bool:
        """Return whether a parse error may disappear once more of the file has been read.

        That is so if it is at the end of the buffered text, or is about an unterminated string.
        """
        is_near_end = error.pos > len(self._text) - 16
        return is_near_end or error.msg.startswith("Unterminated")

    def _check_value_size(self, size: int) -> None:
        if size >= limits.JSON_RECORD_BYTES:
            limit = limits.format_limit(limits.JSON_RECORD_BYTES)
            raise TableLimitError(
                f"a single JSON value exceeds the limit of {limit}. Check that this is the "
                "right file, and write one record per line",
                self.line,
            )

    def _next_token(self, *, at_top: bool = False) -> str:
        """Move the cursor to the next JSON token, and return its first character.

        The result is '' at the end of the file. With `at_top`, which means between records, it is
        also '' at the end of the window, and no more text is read.
        """
        while True:
            between = _BETWEEN.match(self._text, self._cursor)
            self._move_to(between.end() if between else self._cursor)
            if self._cursor < len(self._text) or at_top or self.offset == len(self._data):
                return self._text[self._cursor : self._cursor + 1]
            self._extend_window()

    def _skip_broken(self, reason: str) -> None:
        """Reject and skip invalid JSON, up to the next line that can begin a record."""
        next_record = self._find_next_record()
        end = next_record.end() if next_record else len(self._text)
        text = self._text[self._cursor : end].rstrip()
        more_lines = text.count("\n")
        if more_lines:
            reason += f" (lines {self.line} to {self.line + more_lines})"
            # A broken record at the end of the file may only be one that is still being written.
            if next_record is None and is_truncated_document(text):
                self._table.cut_line = self.line
        first_line, _, _ = text[:MAX_REJECT_TEXT].partition("\n")
        self._table.reject(self.line, first_line, reason)
        self._move_to(end)

    def _find_next_record(self) -> re.Match[str] | None:
        """Extend the window until a line can begin a record; None if none does within the limit."""
        while True:
            match = _NEXT_RECORD.search(self._text, self._cursor)
            size = len(self._text) - self._cursor
            if match or self.offset == len(self._data) or size >= WHOLE_BYTES:
                return match
            self._extend_window(size)

    def _move_to(self, index: int) -> None:
        self.line += self._text.count("\n", self._cursor, index)
        self._cursor = index

    def _extend_window(self, size: int = 0) -> None:
        """Drop the consumed text from the JSON reader's buffer, and read more of the file.

        At least `size` bytes are read. Callers pass the length of the unconsumed text, so that the
        window doubles while a long value is incomplete.
        """
        stop = self.offset + max(size, WINDOW_BYTES)
        # End after a whole line, if one ends nearby. `find` gives -1 otherwise.
        line_end = self._data.find(b"\n", stop, stop + WINDOW_BYTES) + 1
        stop = line_end or stop
        more = self._decoder.decode(self._data[self.offset : stop])
        self._text = self._text[self._cursor :] + more
        self._cursor = 0
        self.offset = min(stop, len(self._data))


BLOCK_BYTES: Final = 2 << 20
_BATCH: Final = 8192
_SAMPLE_BYTES: Final = 64 << 10
_EXACT: Final = 2.0**53
"""From here on, a whole number loses digits in a column of floats."""


def read_json_table(text: Bytes, user_mapping: Mapping[str, str], first_line: int = 1) -> FileTable:
    """Read UTF-8 JSON as a table of text cells. Nested objects become fields with dotted names.

    Raises:
        UnreadableFileError: a list is broken, or a limit is exceeded.
    """
    table = FileTable(pa.table({}), first_line)
    # A spool has one schema, so a new one begins when fields are added.
    finished: list[pa.Table] = []
    schema = pa.schema([(LINES, pa.int64())])
    spool = TableSpool(schema)
    for part in _JsonReader(text, user_mapping, table).parts():
        new_fields = [field for field in part.schema if field.name not in schema.names]
        if new_fields:
            finished.append(spool.table())
            schema = pa.schema([*schema, *new_fields])
            spool = TableSpool(schema)
        spool.write(pa.concat_tables([schema.empty_table(), part], promote_options="default"))
    table.rows = pa.concat_tables([*finished, spool.table()], promote_options="default")
    if table.rows.num_rows:
        table.first_line = table.rows[LINES][0].as_py()
    return table


class _JsonReader:
    """Reads a JSON text in blocks: with Arrow where it can, and otherwise record by record."""

    def __init__(self, text: Bytes, user_mapping: Mapping[str, str], table: FileTable) -> None:
        self._text = text
        self._user_mapping = user_mapping
        self._table = table
        self._records = JsonRecords(text, user_mapping, table)
        self._names: set[str] = set()  # The fields that have been admitted as columns.
        self._is_full = False  # Whether the user has been warned that there are too many.

    def parts(self) -> Iterator[pa.Table]:
        """Yield a JSON file's records in Arrow tables of text, whose columns may differ."""
        stop = 1  # The first window is read in Python, which finds the fields.
        while self._records.offset < len(self._text):
            records = self._records_until(stop)
            while batch := list(islice(records, _BATCH)):
                yield self._records_to_table(batch)
            stop = yield from self._regular_blocks()

    def _regular_blocks(self) -> Generator[pa.Table, None, int]:
        """Yield the following blocks of JSON lines for as long as Arrow can read them.

        Return the end offset of the first block that it cannot read, which is then read in Python.
        """
        records = self._records
        while records.offset < len(self._text):
            stop = end_of_line(self._text, records.offset + BLOCK_BYTES)
            has_huge_line = stop - records.offset >= 2 * BLOCK_BYTES
            part = (
                None if has_huge_line else self._read_with_arrow(self._text[records.offset : stop])
            )
            if part is None:
                return stop
            yield part
            records.offset = stop
            records.line += part.num_rows
        return len(self._text)

    def _records_until(self, stop: int) -> Iterator[tuple[int, JsonRow]]:
        while self._records.offset < stop:
            yield from self._records.rows()

    def _records_to_table(self, batch: Sequence[tuple[int, JsonRow]]) -> pa.Table:
        lines = [line for line, _ in batch]
        names = dict.fromkeys(name for _, record in batch for name in record)
        columns = {}
        for name in names:
            if self._admit_field(name, lines[0]):
                texts = [_value_as_text(record.get(name)) for _, record in batch]
                columns[replace_surrogates(name)] = pa.array(texts, pa.string())
        return pa.table({**columns, LINES: pa.array(lines, pa.int64())})

    def _admit_field(self, name: str, line: int) -> bool:
        """Return whether a JSON field is kept as a column; warn once when there are too many.

        Without a limit, an object keyed by identifiers would add a column for each record.
        """
        # A field that may be needed for routing is still admitted when others are not.
        limit = 2 * limits.JSON_FIELDS if suggested_column(name) else limits.JSON_FIELDS
        if name in self._names or name in self._user_mapping.values() or len(self._names) < limit:
            self._names.add(name)
            return True
        if not self._is_full:
            why = (
                f"the file has more than {limits.JSON_FIELDS} field names, so {name[:80]!r} and "
                "later new fields are ignored. If you need them, remove unused fields from "
                "the file"
            )
            self._table.warnings.append((line, why))
        self._is_full = True
        return False

    def _read_with_arrow(self, block: bytes) -> pa.Table | None:
        """Parse a chunk of JSON lines quickly with Arrow; None if it is irregular or invalid."""
        try:
            schema = self._infer_schema(block)
            if schema is None or is_too_deep(block):
                return None
            rows = pa.json.read_json(
                pa.BufferReader(block),
                pa.json.ReadOptions(use_threads=False, block_size=len(block) + 1),
                pa.json.ParseOptions(explicit_schema=schema, unexpected_field_behavior="error"),
            )
            while any(map(pa.types.is_struct, rows.schema.types)):
                rows = rows.flatten()
            columns = dict(zip(rows.column_names, map(_column_as_text, rows.columns), strict=True))
        except (ValueError, OverflowError, pa.ArrowException):
            return None
        line_count = block.count(b"\n") + (not block.endswith(b"\n"))
        # A row without any value must be rejected, which only the slower reader does. There is no
        # such row if some column has no nulls.
        has_values = any(not column.null_count for column in rows.columns)
        # The line numbers are right only with one row for each line. A field that has not been seen
        # yet must pass `_admit_field`, which the slower reader calls.
        if rows.num_rows != line_count or not has_values or not self._names.issuperset(columns):
            return None
        return pa.table({**columns, LINES: np.arange(line_count) + self._records.line})

    def _infer_schema(self, block: bytes) -> pa.Schema | None:
        """Infer an Arrow schema from a chunk's first JSON lines; None if Arrow is unsuitable.

        Arrow's own inference would drop time zones.
        """
        if not block.startswith(b"{"):
            return None
        sample = block[: end_of_line(block, _SAMPLE_BYTES)]
        record_type = pa.infer_type([load_json(line) for line in sample.splitlines()])
        if not pa.types.is_struct(record_type):
            return None
        schema = pa.schema(list(record_type))
        has_lists = "list<" in str(record_type)
        # A record that has a list, and is not a put itself, may have the puts in that list.
        may_wrap_puts = has_lists and (
            count_needed_columns(schema.names, self._user_mapping) < len(NEEDED)
        )
        return None if may_wrap_puts or is_span_table(schema.names) else schema


def _column_as_text(column: pa.ChunkedArray) -> pa.ChunkedArray | pa.Array:
    """Convert a column that Arrow has read from JSON to the text that the slower reader gives.

    Raise ValueError if a float is so large that Arrow may have lost digits. The caller then leaves
    the block to the slower reader.
    """
    if pa.types.is_floating(column.type):
        if pc.any(pc.greater_equal(pc.abs(column), _EXACT)).as_py():
            raise ValueError(column.type)
    elif not pa.types.is_nested(column.type):
        return column.cast(pa.string())
    return pa.array(map(_value_as_text, column.to_pylist()), pa.string())


def _value_as_text(value: object) -> str | None:
    """Return a JSON value as text. NaN gives None, because some writers use it for no value."""
    if isinstance(value, str):
        return value if value.isascii() else replace_surrogates(value)
    if value is None or (isinstance(value, float) and isnan(value)):
        return None
    if isinstance(value, float) and value.is_integer() and abs(value) < _EXACT:
        return str(int(value))
    return json.dumps(value) if isinstance(value, bool | dict | list) else str(value)
