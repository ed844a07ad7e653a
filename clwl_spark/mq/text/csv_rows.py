"""Read CSV with any of the usual separators as rows of text cells, for puts and for the topology.

Arrow reads each block in which every line is one row. Other blocks are read record by record,
because Arrow does not report line numbers and lets an unclosed quote swallow the rows after it.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache
from itertools import islice
from mmap import mmap
from typing import Final, cast

import numpy as np
import pyarrow as pa
import pyarrow.csv

from clwl_spark.mq.text.lists import trimmed_items
from clwl_spark.mq.text.plurals import counted

HEADER_BYTES: Final = 1 << 20
"""The header is within this many bytes of the start."""
MAX_CELLS: Final = 16_384
"""Excel's number of columns. Cells beyond it are not split."""
LINE: Final = re.compile(rb"(?P<text>[^\r\n]*)(?:\r\n?|\n|\Z)")
NO_CELLS: Final = re.compile(r'[\s,;|]*+|"?sep=."?\s*|```\w*\s*', re.IGNORECASE)
"""A line without values, Excel's hint of the separator, or a Markdown fence."""
# An atomic group, because Python before 3.11.5 mismatches a possessive quantifier on a group.
QUOTED: Final = r' *+"((?>(?:[^"]++|"")*))" *+'
_SEPARATORS: Final = ",;\t|"
_HEADER_LINES: Final = 30
BLOCK_BYTES: Final = 4 << 20
_LONGEST_RECORD: Final = 128 << 20
"""How far a closing quote is looked for. MQ's largest message has 100 MB."""
_TIME_LIKE: Final = re.compile(r"\d[:.]\d\d|\d{8}")
UNCLOSED: Final = "a quote is opened but not closed"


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
        return _cells_of(self.text, self.separator)


def _cells_of(line: str, separator: str) -> list[str]:
    cells, _ = split_csv_record(line, separator)
    return cells


def split_csv_record(record: str, separator: str, quoted_blank: str = "") -> tuple[list[str], bool]:
    """Split a CSV record into cells, and also return whether one has an unclosed quote.

    Such a quote stays in the cell as an ordinary character. The csv module cannot do that, and it
    limits the size of a cell. A cell with only two quotes becomes `quoted_blank`.
    """
    if '"' not in record:
        return record.split(separator, MAX_CELLS), False
    cells = []
    has_open_quote = False
    # The added separator lets the last cell match like the others.
    matches = _cell_pattern(separator).finditer(record + separator)
    for match in islice(matches, MAX_CELLS + 1):
        quoted, plain = match.groups()
        if quoted is None:
            cells.append(plain)
            has_open_quote |= plain.lstrip(" ").startswith('"') and plain.count('"') % 2 == 1
        else:
            cells.append(quoted.replace('""', '"') or quoted_blank)
    return cells, has_open_quote


@cache
def _cell_pattern(separator: str) -> re.Pattern[str]:
    mark = re.escape(separator)
    return re.compile(f"{QUOTED}{mark}|([^{mark}]*+){mark}")


def lines_with_cells(text: bytes, start: int = 0) -> Iterator[Header]:
    """Yield the first 30 CSV lines with values after an offset, as candidates for the header."""
    lines = (
        Header(match["text"].decode(errors="replace"), number, match.end())
        for number, match in enumerate(LINE.finditer(text, start), 1)
    )
    with_cells = (line for line in lines if not NO_CELLS.fullmatch(line.text))
    return islice(with_cells, _HEADER_LINES)


def choose_header(text: bytes, has_needed_names: Callable[[list[str]], bool]) -> Header:
    """Find a CSV file's header, which is usually its first line with values.

    A later line is chosen if it names the fields that are needed, and has more values than each
    line above it. Those lines are then titles. The second condition keeps a row from being mistaken
    for the header when the real header has unknown names.
    """
    lines = [*lines_with_cells(text)]
    widest = 0
    for line in lines:
        names = trimmed_items(line.cells)
        if len(names) > widest and has_needed_names(names):
            return line
        widest = max(widest, len(names))
    return lines[0] if lines else Header("")


def fit_to_rows(names: list[str], separator: str, sample: list[str]) -> list[str]:
    """Adjust a header's names to the rows' width, if they differ only by blank cells.

    Blank names are added or dropped at the end. `sample` has the first lines below the header.

    Some tools end each row with a separator but not the header, or the other way round. This is
    accepted only if all rows agree. In a single row, it suggests that the cells have shifted.
    """
    rows = [_cells_of(line, separator) for line in sample]
    widths = set(map(len, rows))
    if len(widths) != 1:
        return names
    width = widths.pop()
    extra_names = names[width:]
    extra_cells = [cell for row in rows for cell in row[len(names) :]]
    if "".join(extra_names + extra_cells).strip():
        return names
    padded = names + [""] * width
    return padded[:width]


class CsvReader:
    """Reads the rows below a CSV header.

    Attributes:
        unclosed: the lines that were accepted despite an unclosed quote.
    """

    def __init__(
        self,
        text: bytes | mmap,
        separator: str,
        schema: pa.Schema,
        reject: Callable[[int, str, str], None],
        quoted_blank: str = "",
    ) -> None:
        """Prepare to read a text.

        Args:
            schema: a field of text for each cell, and a last one for the line number.
            reject: receives the line number, text and fault of each record that is not a row.
            quoted_blank: a space keeps a cell with only two quotes from becoming null.
        """
        self.unclosed: list[int] = []
        self._text = text
        self._separator = separator
        self._schema = schema
        self._names = schema.names[:-1]
        self._on_reject = reject
        self._quoted_blank = quoted_blank
        self._line = 1
        self._whole_record = _record_pattern(separator, len(self._names))

    def blocks(self, start: int, first_line: int) -> Iterator[pa.Table]:
        """Yield the rows from byte `start` on, a block at a time."""
        self._line = first_line
        while start < len(self._text):
            stop = self._line_at(start + BLOCK_BYTES).end()
            rows = self._read_with_arrow(self._text[start:stop])
            if rows is None:
                # A record with line breaks can run past the end of the block, so `stop` may move.
                rows, stop = self._read_by_record(start, stop)
            yield rows
            start = stop

    def _line_at(self, offset: int) -> re.Match[bytes]:
        return cast("re.Match[bytes]", LINE.match(self._text, offset))  # It matches any text.

    def _read_with_arrow(self, block: bytes) -> pa.Table | None:
        """Parse a chunk of CSV quickly with Arrow; None unless each line is one valid row."""
        if block.isspace():
            self._line += _line_count(block)
            return self._schema.empty_table()
        if b'"' in block and self._has_quotes_that_arrow_misreads(block):
            return None
        try:
            rows = pa.csv.read_csv(
                pa.BufferReader(block),
                pa.csv.ReadOptions(
                    use_threads=False, column_names=self._names, block_size=len(block) + 1
                ),
                pa.csv.ParseOptions(delimiter=self._separator, newlines_in_values=True),
                pa.csv.ConvertOptions(
                    column_types=self._schema,
                    strings_can_be_null=True,
                    null_values=[""],
                    quoted_strings_can_be_null=not self._quoted_blank,
                ),
            )
        except pa.ArrowInvalid:
            return None
        # Blank lines, or line breaks inside quotes, would make the line numbers wrong.
        if rows.num_rows != _line_count(block):
            return None
        line_numbers = self._line + np.arange(rows.num_rows)
        self._line += rows.num_rows
        return rows.append_column(self._schema.names[-1], pa.array(line_numbers))

    def _has_quotes_that_arrow_misreads(self, block: bytes) -> bool:
        """Return whether a block has quotes that only the slower, Python reader handles.

        Arrow does not recognize a quote after a separator and a blank. And a quote that is open in
        the last line may start a value that continues in the next block.
        """
        is_padded = f'{self._separator} "'.encode() in block
        content = block.rstrip(b"\r\n")
        last_break = max(content.rfind(b"\n"), content.rfind(b"\r"))
        last_line = content[last_break + 1 :].decode(errors="replace")
        _, has_open_quote = split_csv_record(last_line, self._separator)
        return is_padded or has_open_quote

    def _read_by_record(self, offset: int, stop: int) -> tuple[pa.Table, int]:
        """Parse a chunk of CSV in Python, rejecting bad rows; return rows and the end offset."""
        rows: list[list[str]] = []
        lines: list[int] = []
        while offset < stop:
            match, cells, has_open_quote = self._read_record(offset)
            # A quote that is open at the very end may belong to a value that is still written.
            is_unfinished = has_open_quote and match.end("text") == match.end()
            if len(cells) == len(self._names) and not is_unfinished:
                rows.append(cells)
                lines.append(self._line)
                if has_open_quote:
                    self.unclosed.append(self._line)
            else:
                record = match["text"].decode(errors="replace")
                if not NO_CELLS.fullmatch(record):
                    fields = counted(len(cells), "field")
                    why = f"the row has {fields}, but the header has {len(self._names)}"
                    self._on_reject(self._line, record, UNCLOSED if has_open_quote else why)
            self._line += _line_count(match.group())
            offset = match.end()
        columns = [[row[index] or None for row in rows] for index in range(len(self._names))]
        return pa.table([*columns, lines], schema=self._schema), offset

    def _read_record(self, offset: int) -> tuple[re.Match[bytes], list[str], bool]:
        """Return the record at an offset, its cells, and whether a quote in it stays open."""
        match = self._line_at(offset)
        record = match["text"].decode(errors="replace")
        cells, has_open_quote = split_csv_record(record, self._separator, self._quoted_blank)
        # An open quote may start a value that continues on the following lines.
        multiline_match = has_open_quote and self._match_multiline_record(offset)
        if not multiline_match:
            return match, cells, has_open_quote
        record = multiline_match["text"].decode(errors="replace")
        cells, has_open_quote = split_csv_record(record, self._separator, self._quoted_blank)
        return multiline_match, cells, has_open_quote

    def _match_multiline_record(self, offset: int) -> re.Match[bytes] | None:
        """Match a CSV record with quoted line breaks; None if its lines look like separate rows.

        Two stray quotes in different rows would otherwise join those rows into one.
        """
        match = self._whole_record.match(self._text, offset, offset + _LONGEST_RECORD)
        if not match:
            return None
        first_line, *other_lines = match["text"].splitlines()
        are_separate_rows = self._is_row(first_line) and any(map(self._is_row, other_lines))
        return None if are_separate_rows else match

    def _is_row(self, line: bytes) -> bool:
        text = line.decode(errors="replace")
        is_full = len(_cells_of(text, self._separator)) == len(self._names)
        return is_full and bool(_TIME_LIKE.search(text))


def _record_pattern(separator: str, cell_count: int) -> re.Pattern[bytes]:
    """Compile a pattern for a record with this many cells, whose quoted cells may span lines."""
    mark = re.escape(separator)
    cell = rf'(?>{QUOTED}|(?! *+")[^{mark}\r\n]*+)'
    record = rf"(?P<text>{cell}(?:{mark}{cell}){{{cell_count - 1}}})(?:\r\n?|\n|\Z)"
    return re.compile(record.encode())


def _line_count(text: bytes) -> int:
    ends = text.count(b"\n")
    if b"\r" in text:
        ends += text.count(b"\r") - text.count(b"\r\n")
    return ends + (not text.endswith((b"\n", b"\r")))
