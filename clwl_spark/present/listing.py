"""Borderless tables that fit a terminal without breaking a name."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from rich.console import Console, ConsoleOptions
from rich.text import Text

from clwl_spark.present.wrapping import widths, wrapped

Cell = str | Text

_GAP: Final = "  "
_READABLE: Final = 24
"""Text is not wrapped into a narrower column."""


@dataclass(frozen=True, slots=True)
class Listing:
    """A table. Columns without a value are left out.

    Text wraps between words. If that is not enough, the last column moves below its row. If the
    others still do not fit, each row becomes a list of headings and values.

    Attributes:
        headings: one per column. If all are blank, there is no line of headings.
        rows: the cells.
        numbers: the headings of the columns that are aligned to the right.
        title: a line above the table.
    """

    headings: Sequence[str]
    rows: Sequence[Sequence[Cell]]
    numbers: Collection[str] = ()
    title: str | None = None

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> Iterator[Text]:
        """Yield the lines to a console."""
        return self.lines(options.max_width)

    def lines(self, width: int) -> Iterator[Text]:
        """Yield the lines for a terminal of this width."""
        if self.title:
            yield from wrapped(Text(self.title, "bold"), width)
        used = [x for x in range(len(self.headings)) if any(row[x] for row in self.rows)]
        if sizes := self._sizes(used, width):
            yield from self._grid(sizes, width)
        elif (sizes := self._sizes(used[:-1], width)) and not self._is_number(used[-1]):
            yield from self._grid(sizes, width, below=used[-1])
        else:
            for row in self.rows:
                yield from _record([self._field(row, x) for x in used if row[x]], width)

    def _is_number(self, column: int) -> bool:
        return self.headings[column] in self.numbers

    def _sizes(self, columns: Sequence[int], width: int) -> dict[int, int]:
        """Return the width of each column, or nothing if they cannot fit."""
        least, sizes = {}, {}
        for x in columns:
            word, line = map(max, zip(*(widths(row[x]) for row in self.rows), strict=True))
            heading_word, heading = widths(self.headings[x])
            least[x] = max(word, heading_word, min(line, _READABLE))
            sizes[x] = max(line, heading)
        room = width - len(_GAP) * (len(columns) - 1)
        if sum(least.values()) > room:
            return {}
        sizes = {x: min(y, room) for x, y in sizes.items()}
        while sum(sizes.values()) > room:
            shrinkable = (x for x in columns if sizes[x] > least[x])
            sizes[max(shrinkable, key=lambda x: (self._is_number(x), sizes[x]))] -= 1
        return sizes

    def _grid(
        self, sizes: Mapping[int, int], width: int, below: int | None = None
    ) -> Iterator[Text]:
        if any(x.strip() for x in self.headings):
            yield from self._row([Text(x, "dim") for x in self.headings], sizes, is_heading=True)
        for row in self.rows:
            yield from self._row(row, sizes)
            if below is not None and row[below]:
                yield from wrapped(Text(_GAP) + self._field(row, below), width)

    def _row(
        self, row: Sequence[Cell], sizes: Mapping[int, int], *, is_heading: bool = False
    ) -> Iterator[Text]:
        cells = {x: [*wrapped(row[x], size)] for x, size in sizes.items()}
        height = max(map(len, cells.values()))
        for at in range(-height, 0) if is_heading else range(height):
            line = Text()
            for x, parts in cells.items():
                part = parts[at] if -len(parts) <= at < len(parts) else Text()
                blanks = " " * (sizes[x] - part.cell_len)
                for piece in (blanks, part) if self._is_number(x) else (part, blanks):
                    line.append(piece)
                line.append(_GAP)
            line.rstrip()
            yield line

    def _field(self, row: Sequence[Cell], column: int) -> Text:
        heading = self.headings[column].strip()
        return Text.assemble((heading and f"{heading}: ", "dim"), row[column])


def _record(fields: Sequence[Text], width: int) -> Iterator[Text]:
    """Put as many whole fields on each line as fit, and indent all lines but the first."""
    lines = [*fields[:1]]
    for field in fields[1:]:
        joined = lines[-1] + _GAP + field
        if joined.cell_len <= width:
            lines[-1] = joined
        else:
            lines.append(Text(_GAP) + field)
    for line in lines:
        yield from wrapped(line, width)


def count_table(title: str, counts: Mapping[str, object]) -> Listing:
    """Return a table of labels and values, with thousands separators in numbers."""
    rows = [(x, y if isinstance(y, str) else f"{y:,}") for x, y in counts.items()]
    return Listing(("", " "), rows, (" ",), title)


def counted(count: int, noun: str) -> str:
    """Return a number with its unit, such as "1 queue" or "1,200 queues"."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"
