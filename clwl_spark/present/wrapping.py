"""Wrap terminal text between words, so that names and commands can be copied."""

import re
from collections.abc import Iterator
from typing import Final

from rich.cells import cell_len
from rich.text import Text

_VALUE: Final = r"\((?:'[^']*+'|\([^()]*+\)|[^()'])*+\)"
_VERBS: Final = (
    "ALTER|CLEAR|DEFINE|DELETE|DISPLAY|PING|REFRESH|RESET|RESOLVE|RESUME|SET|START|STOP|SUSPEND"
)
_WORD: Final = re.compile(
    rf"""
    \S*?\b(?:{_VERBS})(?:\ [A-Z][A-Z0-9]*+(?:{_VALUE}|\b))+(?:\ on\ \S)?\S*  # MQSC
    | `clwl\ [^`]*+\S*
    | \(?clwl\ [a-z-]+\ (?:\S+\ ){{0,2}}--[a-z].*  # Its arguments can reach to the end of the line.
    | (?:[A-Z]\('[^']*+'|\S)++
    """,
    re.VERBOSE,
)
"""Text that stays on one line: a command, or a word with any quoted MQSC value in it."""
_SCRIPT: Final = re.compile(r"^\s*(?:SELECT|FROM) |^\* | \+$")
_INDENT: Final = re.compile(r" +[A-Za-z]+: +| *(?:- |\d+\. |\d+  )?")
"""Leading blanks, with a list marker or an indented label."""


def wrapped(text: str | Text, width: int) -> Iterator[Text]:
    """Yield the lines of a text. A continuation keeps the indent of its line.

    A name or a command that is wider than `width` gets a line of its own, and is never cut.
    """
    is_continued = False
    for line in _lines(text):
        plain = line.plain
        if cell_len(plain) <= width or is_continued or _SCRIPT.search(plain):
            yield line
        else:
            yield from _wrapped_line(line, width)
        is_continued = plain.endswith(" +")


def widths(text: str | Text) -> tuple[int, int]:
    """Return the width of a text's longest word, and of its longest line."""
    lines = str(text).split("\n")
    words = (word for line in lines for word in _WORD.findall(line))
    return max(map(cell_len, words), default=0), max(map(cell_len, lines))


def _lines(text: str | Text) -> list[Text]:
    own = Text(text) if isinstance(text, str) else text.copy()
    own.expand_tabs(8)
    return [*own.split(allow_blank=True)] if "\n" in own.plain else [own]


def _wrapped_line(line: Text, width: int) -> Iterator[Text]:
    plain, marker = line.plain, _INDENT.match(line.plain)
    indent = marker.end() if marker else 0
    breaks, used, end = [], indent, indent
    for word in _WORD.finditer(plain, indent):
        used += cell_len(plain[end : word.end()])
        if used > width and end > indent:
            breaks.append(word.start())
            used = indent + cell_len(word[0])
        end = word.end()
    for at, part in enumerate(line.divide(breaks)):
        part.rstrip()
        part.pad_left(indent if at else 0)
        yield part
