"""Read JSON records and spans as a table of text cells."""

import codecs
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from functools import lru_cache
from itertools import islice
from math import isnan
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.json

from clwl_spark.mq.read.records import SHOWN_TEXT
from clwl_spark.mq.traffic.read import Bytes, is_truncated_document
from clwl_spark.rows import Row
from clwl_spark.text import limits
from clwl_spark.text.limits import TOO_DEEP
from clwl_spark.text.parsers import DECODER, is_too_deep, load_json
from clwl_spark.traffic.spool import TableSpool, end_of_line
from clwl_spark.traffic.tabular.file_table import (
    LINES,
    FileTable,
    TableLimitError,
    UnreadableFileError,
    writable,
)
from clwl_spark.traffic.tabular.mapping import NEEDED, OUTER, meaning_of, needed_among

# MERGED span_tables:
# Spans as rows of a table: the collector's documents in a column, or a row per span.
#
# Columns are known by their names, as exporters and lakes of traces call them; attributes are a
# map,
# an object, OTLP's pairs, or one of these as JSON.


_DOCUMENT: Final = "resourcespans"
_ATTRIBUTES: Final = ("spanattributes", "attributes")
_RESOURCE: Final = ("resourceattributes", "resource")
_SERVICE: Final = "servicename"
_START: Final = ("starttimeunixnano", "starttime", "timestamp")
_NUMBERS: Final = ("body.size", "reason_code")
"""What keys end in whose values are numbers, where a map of texts has them."""
_FLAGS: Final = {"true": True, "false": False}


def is_of_spans(names: Sequence[str]) -> bool:
    """Whether fields are those of spans."""
    plain = {_normalized(x) for x in names}
    is_row_per_span = plain & {*_ATTRIBUTES} and plain & {*_START}
    return _DOCUMENT in plain or bool(is_row_per_span and plain & {_SERVICE, *_RESOURCE})


def text_of_spans(rows: pa.Table) -> str:
    """The spans as the collector's file exporter writes them, a line per row."""
    plain = [_normalized(x) for x in rows.column_names]
    spans = (dict(zip(plain, row.values(), strict=True)) for row in rows.to_pylist())
    return "\n".join(json.dumps(_document(x), default=str) for x in spans)


def _document(row: Row) -> Row:
    """The document that a row is."""
    if _DOCUMENT in row:
        return {"resourceSpans": _pruned(_parsed(row[_DOCUMENT]))}
    resource = dict(_pairs(_first(row, _RESOURCE)))
    resource.setdefault("service.name", row.get(_SERVICE))
    span = {
        "startTimeUnixNano": _nanos(_first(row, _START)),
        "attributes": [_attribute(*x) for x in _pairs(_first(row, _ATTRIBUTES))],
    }
    own = {"attributes": [_attribute(*x) for x in resource.items()]}
    return {"resourceSpans": [{"resource": own, "scopeSpans": [{"spans": [span]}]}]}


def _pairs(attributes: object) -> Iterator[tuple[str, object]]:
    """Attributes by key, however they are written."""
    attributes = _parsed(attributes)
    if isinstance(attributes, Mapping):
        inner = attributes.get("attributes")
        yield from _pairs(inner) if isinstance(inner, list) else map(_pair, attributes.items())
    for one in attributes if isinstance(attributes, list) else ():
        if isinstance(one, tuple):
            yield _pair(one)
        elif isinstance(one, Mapping):
            value: Any = _pruned(one.get("value"))
            is_told = isinstance(value, Mapping) and len(value) == 1
            yield str(one.get("key")), next(iter(value.values())) if is_told else value


def _pair(entry: Sequence[Any]) -> tuple[str, object]:
    return str(entry[0]), entry[1]


def _attribute(key: str, value: object) -> Row:
    """OTLP's pair of a key and a value."""
    word = value.lower() if isinstance(value, str) else ""
    value = _FLAGS.get(word, value)
    if isinstance(value, bool):
        return {"key": key, "value": {"boolValue": value}}
    if isinstance(value, int) or (word.isdecimal() and key.endswith(_NUMBERS)):
        return {"key": key, "value": {"intValue": str(value)}}
    return {"key": key, "value": {"stringValue": value}}


def _nanos(moment: object) -> object:
    """Nanoseconds since 1970 of a moment, or what is no moment as it is."""
    if not isinstance(moment, datetime) or moment.tzinfo is None:
        return moment
    return round(moment.timestamp() * 1_000_000) * 1_000


def _pruned(value: object) -> object:
    """A value without what is null in it: a column has each kind of value for each attribute."""
    if isinstance(value, list):
        return [_pruned(x) for x in value]
    if isinstance(value, dict):
        return {x: _pruned(y) for x, y in value.items() if y is not None}
    return value


def _parsed(value: object) -> object:
    """What a text of JSON says; anything else as it is."""
    if not isinstance(value, str):
        return value
    try:
        return load_json(value)
    except ValueError:
        return value


def _first(row: Row, names: Sequence[str]) -> object:
    return next((row[x] for x in names if row.get(x) is not None), None)


def _normalized(name: str) -> str:
    return re.sub(r"[^a-z0-9]", "", name.lower())


# MERGED json_records:
# The objects of a JSON file that stand for puts, read through a window so that memory is bounded.
#
# They may follow one another, on one line each or indented, or be the items of a list, or of lists
# inside other objects.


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


def flattened(row: Mapping[str, Any], prefix: str = "") -> JsonRow:
    """Replace nested objects by fields with dotted names."""
    flat: JsonRow = {}
    for name, value in row.items():
        if isinstance(value, dict):
            flat |= flattened(value, f"{prefix}{name}.")
        else:
            flat[prefix + name] = value
    return flat


class JsonRecords:
    """A position in a JSON text, from which records are read.

    Attributes:
        offset: the first byte that is not in the window yet.
        line: the line of the position.
    """

    def __init__(self, data: Bytes, given: Mapping[str, str], table: FileTable) -> None:
        """Start at the beginning; `table` takes the records that are rejected."""
        self.offset, self.line = 0, table.first_line
        self._data, self._table = data, table
        self._text, self._at = "", 0
        self._is_first = True
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self._needed = lru_cache(maxsize=256)(lambda names: needed_among(names, given))
        self._is_span = lru_cache(maxsize=256)(is_of_spans)

    def rows(self) -> Iterator[tuple[int, JsonRow]]:
        """Yield (line, record) until the window ends between two values.

        Raises:
            UnreadableFileError: a list that is too large to check first turns out to be broken.
            TableLimitError: a record is too large.
        """
        self._extend()
        while start := self._next(at_top=True):
            is_first, self._is_first = self._is_first, False
            try:
                parsed = (_LARGE, 0) if is_first and start == "[" else self._peek(start)
            except json.JSONDecodeError as error:
                self._skip_broken(f"invalid JSON: {error.msg}")
                continue
            try:
                yield from self._value(*parsed, {}, 0)
            except json.JSONDecodeError as error:
                # A corrected list would be new content, so its good items must not be loaded now.
                line = self.line + self._text.count("\n", self._at, error.pos)
                raise UnreadableFileError(f"invalid JSON: {error.msg}", line) from error

    def _value(
        self, value: object, end: int, outer: JsonRow, depth: int
    ) -> Iterator[tuple[int, JsonRow]]:
        """Yield the records in the value at the position, as `_peek` returned it."""
        if depth > limits.NESTING:
            raise json.JSONDecodeError(TOO_DEEP, self._text, self._at)
        if self._text[self._at] == "[" and (value is _LARGE or self._holds_puts(value)):
            self._move(self._at + 1)
            while (start := self._next()) != "]":
                yield from self._value(*self._peek(start), outer, depth + 1)
            self._move(self._at + 1)
        elif value is _LARGE or self._holds_puts(value):
            yield from self._members(value if isinstance(value, dict) else {}, outer, depth)
        else:
            if value and isinstance(value, dict):
                yield self.line, outer | self._row(value)
            else:
                self._table.refuse(self.line, self._text[self._at : end], _NO_ROW)
            self._move(end)

    def _members(self, known: JsonRow, outer: JsonRow, depth: int) -> Iterator[tuple[int, JsonRow]]:
        """Yield the records in an object's members. They inherit its other members."""
        own = {name: x for name, x in known.items() if not self._holds_puts(x)}
        line, is_wrapper = self.line, False
        self._move(self._at + 1)
        while (start := self._next()) != "}":
            name, end = self._peek(start)
            self._move(end or self._at)
            if not isinstance(name, str) or self._next() != ":":
                raise json.JSONDecodeError(
                    "Expecting a quoted field name and ':'", self._text, self._at
                )
            self._move(self._at + 1)
            value, end = self._peek(self._next())
            if value is _LARGE or self._holds_puts(value):
                is_wrapper = True
                inherited = {x: y for x, y in flattened(own, OUTER).items() if type(y) is not list}
                yield from self._value(value, end, outer | inherited, depth + 1)
            else:
                own[name] = value
                self._move(end)
        self._move(self._at + 1)
        if not is_wrapper or self._needed((*flattened(own),)) == len(NEEDED):
            yield line, outer | self._row(own)

    def _row(self, value: JsonRow) -> JsonRow:
        return value if self._is_span((*value,)) else flattened(value)

    def _holds_puts(self, value: object) -> bool:
        """Return whether a value is a list of puts, or has one inside and is not a put itself."""
        if isinstance(value, list):
            return any(self._is_like_put(x) or self._holds_puts(x) for x in value)
        if not isinstance(value, dict) or self._is_span((*value,)):
            return False
        flat = flattened(value)
        lists = [x for x in flat.values() if isinstance(x, list)]
        is_candidate = bool(lists) and self._needed((*flat,)) < len(NEEDED)
        return is_candidate and any(map(self._holds_puts, lists))

    def _is_like_put(self, value: object) -> bool:
        return isinstance(value, dict) and self._needed((*flattened(value),)) > 0

    def _peek(self, start: str) -> tuple[object, int]:
        """Parse the value at the position without moving. Return it and its end, or `_LARGE`."""
        while True:
            has_more = self.offset < len(self._data)
            try:
                value, end = DECODER.raw_decode(self._text, self._at)
            except json.JSONDecodeError as error:
                is_at_end = error.pos > len(self._text) - 16 or error.msg.startswith("Unterminated")
                if not (has_more and is_at_end):
                    raise
            else:
                # A number may continue after the window's end.
                if not has_more or end < len(self._text) - 2 or start in '{["':
                    return value, end
            size = len(self._text) - self._at
            if start in "{[" and size >= WHOLE_BYTES:
                return _LARGE, 0
            if size >= limits.JSON_RECORD_BYTES:
                limit = limits.size_text(limits.JSON_RECORD_BYTES)
                raise TableLimitError(
                    f"a single JSON value exceeds the limit of {limit}. Check that this is the "
                    "right file, and write one record per line",
                    self.line,
                )
            self._extend(size)

    def _next(self, *, at_top: bool = False) -> str:
        """Move to the next token and return its first character; '' = the end."""
        while True:
            between = _BETWEEN.match(self._text, self._at)
            self._move(between.end() if between else self._at)
            if self._at < len(self._text) or at_top or self.offset == len(self._data):
                return self._text[self._at : self._at + 1]
            self._extend()

    def _skip_broken(self, reason: str) -> None:
        """Reject the text up to the next line that can begin a record."""
        while not (match := _NEXT_RECORD.search(self._text, self._at)):
            size = len(self._text) - self._at
            if self.offset == len(self._data) or size >= WHOLE_BYTES:
                break
            self._extend(size)
        end = match.end() if match else len(self._text)
        text = self._text[self._at : end].rstrip()
        if lines := text.count("\n"):
            reason += f" (lines {self.line} to {self.line + lines})"
            if match is None and is_truncated_document(text):
                self._table.cut_line = self.line
        self._table.refuse(self.line, text[:SHOWN_TEXT].partition("\n")[0], reason)
        self._move(end)

    def _move(self, to: int) -> None:
        self.line += self._text.count("\n", self._at, to)
        self._at = to

    def _extend(self, size: int = 0) -> None:
        """Drop what has been read from the window and add more, up to a line end if one is near."""
        stop = self.offset + max(size, WINDOW_BYTES)
        stop = self._data.find(b"\n", stop, stop + WINDOW_BYTES) + 1 or stop
        more = self._decoder.decode(self._data[self.offset : stop])
        self._text, self._at = self._text[self._at :] + more, 0
        self.offset = min(stop, len(self._data))


# MERGED json_tables:
# JSON records as a table of text cells.
#
# `json_records` reads the start of the file. Arrow then reads each block of JSON lines that has
# only
# fields and types that were already seen; any other block goes back to `json_records`.


BLOCK_BYTES: Final = 2 << 20
_BATCH: Final = 8192
_SAMPLE_BYTES: Final = 64 << 10
_EXACT: Final = 2.0**53
"""From here on, a whole number loses digits in a column of floats."""


def json_table(text: Bytes, given: Mapping[str, str], first_line: int = 1) -> FileTable:
    """Read JSON in UTF-8. Nested objects become fields with dotted names.

    Raises:
        UnreadableFileError: a list is broken, or a limit is exceeded.
    """
    table = FileTable(pa.table({}), first_line)
    # A spool has one schema, so a new one begins when fields are added.
    done: list[pa.Table] = []
    schema = pa.schema([(LINES, pa.int64())])
    spool = TableSpool(schema)
    for part in _JsonReader(text, given, table).parts():
        if added := [x for x in part.schema if x.name not in schema.names]:
            done.append(spool.table())
            schema = pa.schema([*schema, *added])
            spool = TableSpool(schema)
        spool.write(pa.concat_tables([schema.empty_table(), part], promote_options="default"))
    table.rows = pa.concat_tables([*done, spool.table()], promote_options="default")
    if table.rows.num_rows:
        table.first_line = table.rows[LINES][0].as_py()
    return table


class _JsonReader:
    def __init__(self, text: Bytes, given: Mapping[str, str], table: FileTable) -> None:
        self._text, self._given, self._table = text, given, table
        self._records = JsonRecords(text, given, table)
        self._names: set[str] = set()
        self._is_full = False

    def parts(self) -> Iterator[pa.Table]:
        records, stop = self._records, 1
        while records.offset < len(self._text):
            rows = self._slow_rows(stop)
            while batch := [*islice(rows, _BATCH)]:
                yield self._table_of(batch)
            while records.offset < len(self._text):
                stop = end_of_line(self._text, records.offset + BLOCK_BYTES)
                is_short = stop - records.offset < 2 * BLOCK_BYTES
                part = self._by_arrow(self._text[records.offset : stop]) if is_short else None
                if part is None:
                    break
                yield part
                records.offset, records.line = stop, records.line + part.num_rows

    def _slow_rows(self, stop: int) -> Iterator[tuple[int, JsonRow]]:
        while self._records.offset < stop:
            yield from self._records.rows()

    def _table_of(self, batch: Sequence[tuple[int, JsonRow]]) -> pa.Table:
        names = dict.fromkeys(name for _, row in batch for name in row)
        columns = {
            writable(name): pa.array([_cell(row.get(name)) for _, row in batch], pa.string())
            for name in names
            if self._keeps(name, batch[0][0])
        }
        return pa.table({**columns, LINES: pa.array([line for line, _ in batch], pa.int64())})

    def _keeps(self, name: str, line: int) -> bool:
        """Limit the columns: an object keyed by identifiers would add one for each record."""
        room = limits.JSON_FIELDS * (2 if meaning_of(name) else 1) - len(self._names)
        if name in self._names or name in self._given.values() or room > 0:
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

    def _by_arrow(self, block: bytes) -> pa.Table | None:
        """Read a block with one put per line, like those at its start; None = it is not one."""
        try:
            if (schema := self._schema_of(block)) is None or is_too_deep(block):
                return None
            rows = pa.json.read_json(
                pa.BufferReader(block),
                pa.json.ReadOptions(use_threads=False, block_size=len(block) + 1),
                pa.json.ParseOptions(explicit_schema=schema, unexpected_field_behavior="error"),
            )
            while any(map(pa.types.is_struct, rows.schema.types)):
                rows = rows.flatten()
            columns = dict(zip(rows.column_names, map(_cells, rows.columns), strict=True))
        except (ValueError, OverflowError, pa.ArrowException):
            return None
        lines = block.count(b"\n") + (not block.endswith(b"\n"))
        # A row without any value is invalid, and `json_records` reports it.
        has_values = any(not x.null_count for x in rows.columns)
        if rows.num_rows != lines or not has_values or not self._names.issuperset(columns):
            return None
        return pa.table({**columns, LINES: np.arange(lines) + self._records.line})

    def _schema_of(self, block: bytes) -> pa.Schema | None:
        """Infer the types from the first lines. Arrow's own inference would drop time zones."""
        if not block.startswith(b"{"):
            return None
        sample = block[: end_of_line(block, _SAMPLE_BYTES)]
        kind = pa.infer_type([load_json(x) for x in sample.splitlines()])
        if not pa.types.is_struct(kind) or is_of_spans([x.name for x in kind]):
            return None
        has_lists = "list<" in str(kind)
        if has_lists and needed_among((x.name for x in kind), self._given) < len(NEEDED):
            return None  # The lists may hold the puts.
        return pa.schema([*kind])


def _cells(column: pa.ChunkedArray) -> pa.ChunkedArray | pa.Array:
    """Convert a column to the text that `_cell` gives.

    Raises:
        ValueError: a number may have lost digits.
    """
    if pa.types.is_floating(column.type):
        if pc.any(pc.greater_equal(pc.abs(column), _EXACT)).as_py():
            raise ValueError(column.type)
    elif not pa.types.is_nested(column.type):
        return column.cast(pa.string())
    return pa.array(map(_cell, column.to_pylist()), pa.string())


def _cell(value: object) -> str | None:
    """Return a value as text. Some writers use NaN for a missing value."""
    if isinstance(value, str):
        return value if value.isascii() else writable(value)
    if value is None or (isinstance(value, float) and isnan(value)):
        return None
    if isinstance(value, float) and value.is_integer() and abs(value) < _EXACT:
        return str(int(value))
    return json.dumps(value) if isinstance(value, bool | dict | list) else str(value)
