"""Read CSV with any of the usual separators as a table of text cells.

Arrow reads each block in which every line is one row. Other blocks are read record by record,
because Arrow does not report line numbers and lets an unclosed quote swallow the rows after it.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from itertools import islice
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.csv

from clwl_spark.mq.traffic.read import Bytes
from clwl_spark.traffic.spool import TableSpool, end_of_line
from clwl_spark.traffic.tabular.file_table import LINES, FileTable, UnreadableFileError
from clwl_spark.traffic.tabular.mapping import NEEDED, count_needed_columns

HEADER_BYTES: Final = 1 << 20
"""The header is within this many bytes of the start."""
MAX_CELLS: Final = 16_384
"""Excel's number of columns. Cells beyond it are not split."""
LINE: Final = re.compile(rb"([^\r\n]*)(?:\r\n?|\n|\Z)")
NO_CELLS: Final = re.compile(r'[\s,;|]*+|"?sep=."?\s*|```\w*\s*', re.IGNORECASE)
"""A line without values, Excel's hint of the separator, or a Markdown fence."""
# An atomic group, because Python before 3.11.5 mismatches a possessive quantifier on a group.
QUOTED: Final = r' *+"((?>(?:[^"]++|"")*))" *+'
_SEPARATORS: Final = ",;\t|"
_HEADER_LINES: Final = 30


@dataclass(frozen=True, slots=True)
class Header:
    """A line that may name the fields.

    Attributes:
        text: the line without its end.
        line: its number, from 1.
        end: the offset of the next line.
    """

    text: str
    line: int = 1
    end: int = 0

    @property
    def separator(self) -> str:
        """The CSV separator that occurs most often in the header: comma, semicolon, tab or bar."""
        return max(_SEPARATORS, key=self.text.count)

    @property
    def cells(self) -> list[str]:
        """The CSV header line's cells, including blank ones."""
        return split_csv_record(self.text, self.separator)[0]


def split_csv_record(record: str, separator: str) -> tuple[list[str], bool]:
    """Split a CSV record into cells, and also return whether one has an unclosed quote.

    Such a quote stays in the cell as an ordinary character. The csv module cannot do that, and it
    limits the size of a cell.
    """
    if '"' not in record:
        return record.split(separator, MAX_CELLS), False
    cells, is_open = [], False
    for match in islice(_cell_pattern(separator).finditer(record + separator), MAX_CELLS + 1):
        quoted, plain = match.groups()
        cells.append(plain if quoted is None else quoted.replace('""', '"'))
        is_open |= quoted is None and plain.lstrip(" ")[:1] == '"' and plain.count('"') % 2 == 1
    return cells, is_open


@cache
def _cell_pattern(separator: str) -> re.Pattern[str]:
    """Compile a pattern that matches one quoted or plain CSV cell and its separator."""
    mark = re.escape(separator)
    return re.compile(f"{QUOTED}{mark}|([^{mark}]*+){mark}")


def lines_with_cells(text: bytes, start: int = 0) -> Iterator[Header]:
    """Yield the first 30 CSV lines with values after an offset, as candidates for the header."""
    matches = enumerate(LINE.finditer(text, start), 1)
    every = (Header(x[1].decode(errors="replace"), at, x.end()) for at, x in matches)
    return islice((x for x in every if not NO_CELLS.fullmatch(x.text)), _HEADER_LINES)


def find_header(text: bytes, given: Mapping[str, str] | None = None) -> Header:
    """Find a CSV file's header: its first line with values, skipping any title lines above.

    It is a title if a later line names the fields that a put needs and has more values than each
    line above. So a row is not mistaken for the header of fields with unknown names. `given` is
    the user's mapping, column -> field.
    """
    lines = [*lines_with_cells(text)]
    widest = 0
    for line in lines:
        filled = [x.strip() for x in line.cells if x.strip()]
        if len(filled) > widest and count_needed_columns(filled, given or {}) == len(NEEDED):
            return line
        widest = max(widest, len(filled))
    return lines[0] if lines else Header("")


BLOCK_BYTES: Final = 4 << 20
_LONGEST_RECORD: Final = 128 << 20
"""How far a closing quote is looked for. MQ's largest message has 100 MB."""
_TIME_LIKE: Final = re.compile(r"\d[:.]\d\d|\d{8}")
_UNCLOSED: Final = "a quote is opened but not closed"


def read_csv_table(
    text: Bytes, given: Mapping[str, str], header: Header | None = None, first_line: int = 1
) -> FileTable:
    """Read UTF-8 CSV as a table of text cells; raise `UnreadableFileError` if it is not one.

    `given` is the user's mapping, which helps to find the header. For the part that a file grew
    by, pass the file's `header` and the part's `first_line`.
    """
    head = text[:HEADER_BYTES]
    table, start = FileTable(pa.table({})), 0
    if header is None:
        header = find_header(head, given)
        start, first_line = header.end, header.line + 1
        if not header.text:
            raise UnreadableFileError("the file is empty")
        if (title := next(lines_with_cells(head))).line < header.line:
            why = f"this line was skipped as a title; the header is in line {header.line}"
            table.warnings.append((title.line, why))
    names = _field_names(header, [x.text for x in lines_with_cells(head, start)])
    table.first_line = first_line
    table.rows = _CsvReader(text, header.separator, names, table).rows(start)
    return table


def _field_names(header: Header, sample: list[str]) -> list[str]:
    """Return unique column names from a CSV header, allowing for the rows' trailing separators."""
    names = [x.strip().replace("\0", "") for x in header.cells]
    if not 1 < len(names) <= MAX_CELLS or header.end == HEADER_BYTES:
        raise UnreadableFileError(
            "the first line is not a header row: add a line with the field names"
        )
    # Some tools end each row with a separator but not the header, or the other way round. In
    # single rows it is not accepted, because there it suggests that the cells have shifted.
    rows = [split_csv_record(x, header.separator)[0] for x in sample]
    if len(widths := {len(x) for x in rows}) == 1:
        width = widths.pop()
        extra = [*names[width:], *(cell for row in rows for cell in row[len(names) :])]
        if not "".join(extra).strip():
            names = [*names, *[""] * width][:width]
    counts = Counter(names)
    names = [x if x and counts[x] == 1 else f"{x} ({at})".strip() for at, x in enumerate(names, 1)]
    if len({*names}) < len(names):
        raise UnreadableFileError(
            "the header has duplicate field names: give each field a different name", header.line
        )
    return names


class _CsvReader:
    """Reads the rows below a CSV header, and adds rejects and warnings to `table`."""

    def __init__(self, text: Bytes, separator: str, names: list[str], table: FileTable) -> None:
        self._text, self._separator, self._names, self._table = text, separator, names, table
        self._line = table.first_line
        self._schema = pa.schema([*((x, pa.string()) for x in names), (LINES, pa.int64())])
        self._unclosed: list[int] = []
        mark = re.escape(separator)
        cell = rf'(?>{QUOTED}|(?! *+")[^{mark}\r\n]*+)'
        whole = rf"({cell}(?:{mark}{cell}){{{len(names) - 1}}})(?:\r\n?|\n|\Z)"
        self._record = re.compile(whole.encode())

    def rows(self, start: int) -> pa.Table:
        """Read the CSV rows from byte `start` on into an Arrow table of text with line numbers."""
        spool = TableSpool(self._schema)
        while start < len(self._text):
            stop = end_of_line(self._text, start + BLOCK_BYTES)
            rows = self._read_with_arrow(self._text[start:stop])
            if rows is None:
                rows, stop = self._read_by_record(start, stop)
            spool.write(rows)
            start = stop
        if self._unclosed:
            why = (
                f"{_UNCLOSED} in {len(self._unclosed):,} line(s); it is read as part of the value. "
                "Check those lines for a missing closing quote"
            )
            self._table.warnings.append((self._unclosed[0], why))
        return spool.table()

    def _read_with_arrow(self, block: bytes) -> pa.Table | None:
        """Parse a chunk of CSV quickly with Arrow; None unless each line is one valid row."""
        if block.isspace():
            self._line += _line_count(block)
            return self._schema.empty_table()
        if b'"' in block:
            last = block.rstrip(b"\r\n")
            last = last[max(last.rfind(b"\n"), last.rfind(b"\r")) + 1 :]
            is_padded = f'{self._separator} "'.encode() in block
            if is_padded or split_csv_record(last.decode(errors="replace"), self._separator)[1]:
                return None
        try:
            rows = pa.csv.read_csv(
                pa.BufferReader(block),
                pa.csv.ReadOptions(
                    use_threads=False, column_names=self._names, block_size=len(block) + 1
                ),
                pa.csv.ParseOptions(delimiter=self._separator, newlines_in_values=True),
                pa.csv.ConvertOptions(
                    column_types=self._schema, strings_can_be_null=True, null_values=[""]
                ),
            )
        except pa.ArrowInvalid:
            return None
        if rows.num_rows != _line_count(block):
            return None
        self._line += rows.num_rows
        return rows.append_column(LINES, pa.array(np.arange(-rows.num_rows, 0) + self._line))

    def _read_by_record(self, at: int, stop: int) -> tuple[pa.Table, int]:
        """Parse a chunk of CSV in Python, rejecting bad rows; return rows and the end offset."""
        rows: list[list[str]] = []
        lines: list[int] = []
        while at < stop and (match := LINE.match(self._text, at)):
            record = match[1].decode(errors="replace")
            cells, is_open = split_csv_record(record, self._separator)
            if is_open and (longer := self._match_multiline_record(at)):
                match, record = longer, longer[1].decode(errors="replace")
                cells, is_open = split_csv_record(record, self._separator)
            # A quote that is open at the very end may belong to a value that is still written.
            if len(cells) == len(self._names) and not (is_open and match[0] == match[1]):
                rows.append(cells)
                lines.append(self._line)
                self._unclosed += [self._line] * is_open
            elif not NO_CELLS.fullmatch(record):
                why = f"the row has {len(cells)} fields, but the header has {len(self._names)}"
                self._table.reject(self._line, record, _UNCLOSED if is_open else why)
            self._line += _line_count(match[0])
            at = match.end()
        columns = [[x[column] or None for x in rows] for column in range(len(self._names))]
        return pa.table([*columns, lines], schema=self._schema), at

    def _match_multiline_record(self, at: int) -> re.Match[bytes] | None:
        """Match a CSV record with quoted line breaks; None if its lines look like separate rows."""
        match = self._record.match(self._text, at, at + _LONGEST_RECORD)
        first, *others = match[1].splitlines() if match else [b""]
        return None if self._is_row(first) and any(map(self._is_row, others)) else match

    def _is_row(self, line: bytes) -> bool:
        """Return whether a CSV line has the header's number of cells and something like a time."""
        text = line.decode(errors="replace")
        is_full = len(split_csv_record(text, self._separator)[0]) == len(self._names)
        return is_full and bool(_TIME_LIKE.search(text))


def _line_count(text: bytes) -> int:
    """Count the lines, with any line ending, including an unterminated last one."""
    ends = text.count(b"\n")
    if b"\r" in text:
        ends += text.count(b"\r") - text.count(b"\r\n")
    return ends + (not text.endswith((b"\n", b"\r")))
