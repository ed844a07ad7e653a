"""The line of CSV that names the fields; spreadsheets and reports write others above it."""

import csv
import re
from dataclasses import dataclass
from itertools import islice
from typing import Final

from clwl_spark.studies.load.mapping import NEEDED, mapped

_SEPARATORS: Final = ",;\t|"
_LINE: Final = re.compile(rb"([^\r\n]*)(?:\r\n?|\n|\Z)")
_NO_HEADER: Final = re.compile(r'[\s,;|]*|"?sep=."?\s*', re.IGNORECASE)
"""A line without cells, or Excel's hint of the separator."""
_LOOKED_AT: Final = 30
"""Lines from the first one with cells on."""


@dataclass(frozen=True, slots=True)
class Header:
    """A line that may name the fields.

    Attributes:
        text: of the line, without its end.
        lines_above: how many there are.
        start: the byte that it begins with.
    """

    text: str
    lines_above: int = 0
    start: int = 0

    @property
    def separator(self) -> str:
        """The one that the line has most of."""
        return max(_SEPARATORS, key=self.text.count)

    @property
    def cells(self) -> list[str]:
        """Those of the line, blank ones too; none where it is no CSV."""
        try:
            return next(csv.reader([self.text], delimiter=self.separator), [])
        except csv.Error:
            return []


def header_of(text: bytes) -> Header:
    """The header of CSV in UTF-8: its first line with cells, unless that is a title.

    It is one where a line below names the fields that a put needs, and has more cells filled than
    each line above. So no row is taken for the header of fields that only `--map` can tell.
    """
    matches = enumerate(_LINE.finditer(text))
    every = (Header(x[1].decode(errors="replace"), at, x.start()) for at, x in matches)
    lines = [*islice((x for x in every if not _NO_HEADER.fullmatch(x.text)), _LOOKED_AT)]
    most = 0
    for line in lines:
        filled = [x for x in line.cells if x.strip()]
        if len(filled) > most and mapped(filled, {}).keys() >= {*NEEDED}:
            return line
        most = max(most, len(filled))
    return lines[0] if lines else Header("")
