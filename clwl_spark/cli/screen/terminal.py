"""Text and borderless tables for a terminal, in which names stay whole and cannot control it.

Text is wrapped between words, so that names and commands can be copied.
"""

import re
import sys
import unicodedata
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from rich.cells import cell_len
from rich.console import Console, ConsoleOptions, Group, RenderableType
from rich.padding import Padding
from rich.segment import Segment
from rich.text import Text

_VALUE: Final = r"\((?>(?:'[^']*+'|\([^()]*+\)|[^()'])*)\)"
_VERBS: Final = (
    "ALTER|CLEAR|DEFINE|DELETE|DISPLAY|PING|REFRESH|RESET|RESOLVE|RESUME|SET|START|STOP|SUSPEND"
)
_WORD: Final = re.compile(
    rf"""
    \S*?\b(?:{_VERBS})(?:\ [A-Z][A-Z0-9]*+(?:{_VALUE}|\b))+(?:\ on\ \S)?\S*  # MQSC
    | `clwl\ [^`]*+\S*
    | \(?clwl\ [a-z-]+\ (?:\S+\ ){{0,2}}--[a-z].*  # Its arguments can reach to the end of the line.
    | (?>(?:[A-Z]\('[^']*+'|\S)+)
    """,
    re.VERBOSE,
)
"""Text that stays on one line: a command, or a word with any quoted MQSC value in it."""
_SCRIPT: Final = re.compile(r"^\s*(?:SELECT|FROM) |^\* | \+$")
_INDENT: Final = re.compile(r" +[A-Za-z]+: +| *(?:- |\d+\. |\d+  )?")
"""Leading blanks, with a list marker or an indented label."""


def wrap_text(text: str | Text, width: int) -> Iterator[Text]:
    """Wrap text to a width between words, and yield its lines. Continuations keep the indent.

    A name or a command that is wider than `width` gets a line of its own, and is never cut.
    """
    # This is true after a line of an MQSC script that ends with a +.
    is_continued = False
    for line in _split_lines(text):
        plain = line.plain
        # Lines of SQL and of MQSC scripts are never wrapped. In MQSC, a final + continues the line.
        if cell_len(plain) <= width or is_continued or _SCRIPT.search(plain):
            yield line
        else:
            yield from _wrap_line(line, width)
        is_continued = plain.endswith(" +")


def word_and_line_widths(text: str | Text) -> tuple[int, int]:
    lines = str(text).split("\n")
    words = (word for line in lines for word in _WORD.findall(line))
    return max(map(cell_len, words), default=0), max(map(cell_len, lines))


def _split_lines(text: str | Text) -> list[Text]:
    copy = Text(text) if isinstance(text, str) else text.copy()
    copy.expand_tabs(8)
    return [*copy.split(allow_blank=True)] if "\n" in copy.plain else [copy]


def _wrap_line(line: Text, width: int) -> Iterator[Text]:
    """Break one line between words, and indent the continuations past its list marker or label."""
    plain = line.plain
    marker = _INDENT.match(plain)
    indent = marker.end() if marker else 0
    for position, part in enumerate(line.divide(_line_breaks(plain, indent, width))):
        part.rstrip()
        part.pad_left(indent if position else 0)
        yield part


def _line_breaks(plain: str, indent: int, width: int) -> list[int]:
    """Return the positions at which a new line begins. The first word never moves to one."""
    breaks = []
    line_width = indent
    previous_end = indent
    for word in _WORD.finditer(plain, indent):
        line_width += cell_len(plain[previous_end : word.end()])
        if line_width > width and previous_end > indent:
            breaks.append(word.start())
            line_width = indent + cell_len(word[0])
        previous_end = word.end()
    return breaks


Cell = str | Text

_GAP: Final = "  "
_READABLE: Final = 24
"""Text is not wrapped into a narrower column."""


@dataclass(frozen=True, slots=True)
class Listing:
    """A borderless table. Columns without a value are left out.

    Text wraps between words. If that is not enough, the last column moves below its row. If the
    others still do not fit, each row becomes a list of headings and values.

    Attributes:
        headings: one per column. If all are blank, there is no line of headings.
        numbers: the headings of the columns that are aligned to the right.
    """

    headings: Sequence[str]
    rows: Sequence[Sequence[Cell]]
    numbers: Collection[str] = ()
    title: str | None = None

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> Iterator[Text]:
        return self.lines(options.max_width)

    def lines(self, width: int) -> Iterator[Text]:
        """Yield the table's lines for a terminal of this width."""
        if self.title:
            yield from wrap_text(Text(self.title, "bold"), width)
        used = [
            column for column in range(len(self.headings)) if any(row[column] for row in self.rows)
        ]
        sizes = self._column_widths(used, width)
        if sizes:
            yield from self._grid_lines(sizes, width)
            return

        # The columns do not fit, so try the last one below its row, and then a list for each row.
        sizes = self._column_widths(used[:-1], width)
        if sizes and not self._is_number(used[-1]):
            yield from self._grid_lines(sizes, width, below=used[-1])
            return

        for row in self.rows:
            fields = [self._labelled_cell(row, column) for column in used if row[column]]
            yield from _record_lines(fields, width)

    def _is_number(self, column: int) -> bool:
        return self.headings[column] in self.numbers

    def _column_widths(self, columns: Sequence[int], width: int) -> dict[int, int]:
        """Return each table column's width, or an empty dict if they cannot fit in `width`.

        `columns` are the indices of the columns to show, and the keys of the result.
        """
        room = width - len(_GAP) * (len(columns) - 1)
        minimum_sizes = {}
        sizes = {}
        for column in columns:
            minimum_sizes[column], full_size = self._least_and_full_width(column)
            sizes[column] = min(full_size, room)
        if sum(minimum_sizes.values()) > room:
            return {}
        # Narrow the columns one character at a time: the numeric ones first, and then the widest.
        while sum(sizes.values()) > room:
            shrinkable = (column for column in columns if sizes[column] > minimum_sizes[column])
            widest = max(shrinkable, key=lambda column: (self._is_number(column), sizes[column]))
            sizes[widest] -= 1
        return sizes

    def _least_and_full_width(self, column: int) -> tuple[int, int]:
        widths = (word_and_line_widths(row[column]) for row in self.rows)
        word_widths, line_widths = zip(*widths, strict=True)
        longest_line = max(line_widths)
        heading_word, heading = word_and_line_widths(self.headings[column])
        least = max(*word_widths, heading_word, min(longest_line, _READABLE))
        return least, max(longest_line, heading)

    def _grid_lines(
        self, sizes: Mapping[int, int], width: int, below: int | None = None
    ) -> Iterator[Text]:
        """Yield a terminal table's aligned lines. Column `below` is printed under each row.

        `sizes` has the width of each column to align, by its index.
        """
        if any(heading.strip() for heading in self.headings):
            yield from self._row_lines(
                [Text(heading, "dim") for heading in self.headings], sizes, is_heading=True
            )
        for row in self.rows:
            yield from self._row_lines(row, sizes)
            if below is not None and row[below]:
                yield from wrap_text(Text(_GAP) + self._labelled_cell(row, below), width)

    def _row_lines(
        self, row: Sequence[Cell], sizes: Mapping[int, int], *, is_heading: bool = False
    ) -> Iterator[Text]:
        """Yield the lines of one row, with each cell wrapped and padded to its column's width."""
        cells = {column: [*wrap_text(row[column], size)] for column, size in sizes.items()}
        height = max(map(len, cells.values()))
        # Headings are aligned at the bottom, so their lines are counted from the end.
        positions = range(-height, 0) if is_heading else range(height)
        for position in positions:
            line = Text()
            for column, parts in cells.items():
                has_part = -len(parts) <= position < len(parts)
                part = parts[position] if has_part else Text()
                blanks = " " * (sizes[column] - part.cell_len)
                padded = (blanks, part) if self._is_number(column) else (part, blanks)
                for text in (*padded, _GAP):
                    line.append(text)
            line.rstrip()
            yield line

    def _labelled_cell(self, row: Sequence[Cell], column: int) -> Text:
        heading = self.headings[column].strip()
        return Text.assemble((heading and f"{heading}: ", "dim"), row[column])


def _record_lines(fields: Sequence[Text], width: int) -> Iterator[Text]:
    """Pack a table row's "heading: value" texts onto as few lines as fit, indenting later ones."""
    lines = [*fields[:1]]
    for field in fields[1:]:
        joined = lines[-1] + _GAP + field
        if joined.cell_len <= width:
            lines[-1] = joined
        else:
            lines.append(Text(_GAP) + field)
    for line in lines:
        yield from wrap_text(line, width)


def row_of(*values: Cell | int | None) -> list[Cell]:
    """Return a row of a `Listing`: a count gets thousands separators, and None is blank."""
    return [f"{value:,}" if isinstance(value, int) else value or "" for value in values]


def count_table(title: str, counts: Mapping[str, object]) -> Listing:
    """Return a table of labels and values, with thousands separators in numbers."""
    rows = [
        (label, count if isinstance(count, str) else f"{count:,}")
        for label, count in counts.items()
    ]
    # Both headings are blank, so none is printed. The second is a space only to tell it apart, as
    # the column to align to the right.
    return Listing(("", " "), rows, (" ",), title)


PIPED_WIDTH: Final = 160
"""The width of output that does not go to a terminal."""
_UNPRINTABLE: Final = ("Cc", "Cf", "Cs", "Zl", "Zp")
"""Unicode categories: controls, format marks such as bidi, surrogates and line separators."""


def printable(text: str, keep: str = "") -> str:
    """Replace invisible and control characters with U+FFFD, except for those in `keep`."""
    if text.isascii() and text.isprintable():
        return text
    return "".join(
        "\ufffd"
        if unicodedata.category(character) in _UNPRINTABLE and character not in keep
        else character
        for character in text
    )


class SafeRenderable:
    """Output that is wrapped to the console's width, and in which no name can control it.

    Print it with `crop=False`, because a name or a command can be wider than the console.
    """

    def __init__(self, part: RenderableType) -> None:
        """Accept a text or a `Listing`, or a `Group` or `Padding` of these."""
        self._part = part

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> Iterator[Segment]:
        for line in _renderable_lines(self._part, options.max_width):
            for text, style, _ in Text.assemble(line).render(console):
                yield Segment(printable(text), style)
            yield Segment.line()


def _renderable_lines(part: RenderableType, width: int) -> Iterator[Text]:
    """Yield the wrapped lines of a text or a `Listing`, or of a `Group` or `Padding` of these."""
    if isinstance(part, Group):
        for inner in part.renderables:
            yield from _renderable_lines(inner, width)
    elif isinstance(part, Padding):
        lines = _renderable_lines(part.renderable, width - part.left)
        yield from [Text()] * part.top
        yield from (Text(" " * part.left) + line if line else line for line in lines)
        yield from [Text()] * part.bottom
    elif isinstance(part, Listing):
        yield from part.lines(width)
    elif isinstance(part, str | Text):
        yield from wrap_text(part, width)
    else:
        raise TypeError(f"{type(part).__name__} cannot be wrapped between words")


def stderr_line(line: str) -> str:
    """Return a printable line for standard error. It is wrapped only on a terminal."""
    line = printable(line, "\t")
    if not sys.stderr.isatty():
        return f"{line}\n"
    return "".join(f"{part}\n" for part in wrap_text(line, Console(stderr=True).width))


MAX_DOCUMENT_ROWS: Final = 15
_ROWS: Final = "rows"


def flatten_document(document: object, path: str = "") -> Iterator[tuple[str, Any]]:
    """Flatten nested JSON into (dotted key, value) pairs for display.

    A nested object whose values are all objects with the same keys becomes one list of rows.

    `path` is the dotted key of `document` itself, and is blank at the top level.
    """
    if not isinstance(document, dict):
        yield path or _ROWS, document
        return
    all_objects = all(isinstance(value, dict) for value in document.values())
    if path and all_objects and len(set(map(tuple, document.values()))) == 1:
        yield path, [{"name": name, **row} for name, row in document.items()]
        return
    for key, value in document.items():
        yield from flatten_document(value, f"{path}.{key}" if path else key)


def document_parts(document: object) -> Iterator[RenderableType]:
    """Yield terminal text for any JSON: "key: value" lines, then lists as shortened tables."""
    entries = [(key, value) for key, value in flatten_document(document) if value not in (None, "")]
    tables = {
        key: value
        for key, value in entries
        if (isinstance(value, list) and bool(value) and isinstance(value[0], dict))
    }
    for key, value in entries:
        if key not in tables:
            yield f"{key}: {_json_value_text(value) or 'none'}"
    for name, rows in tables.items():
        first = rows[:MAX_DOCUMENT_ROWS]
        more = f" (the first {len(first)} of {len(rows):,})" if len(rows) > len(first) else ""
        yield f"{name}{more}:"
        yield _objects_table(first)


def _objects_table(rows: Sequence[Mapping[str, object]]) -> Listing:
    """Return a table of JSON objects, with a column for each key that has a value in some row."""
    used_keys = (key for row in rows for key in row if _json_value_text(row[key]))
    columns = list(dict.fromkeys(used_keys))
    cells = [[_json_value_text(row.get(column)) for column in columns] for row in rows]
    return Listing(columns, cells)


def _json_value_text(value: object) -> str:
    """Format a JSON value on one line: an object as key=value pairs, and a list with commas."""
    if isinstance(value, dict):
        return ", ".join(f"{key}={_json_value_text(member)}" for key, member in value.items())
    if isinstance(value, list):
        return ", ".join(map(_json_value_text, value))
    return "" if value is None else str(value)
