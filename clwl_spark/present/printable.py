"""Names as text that a page or a terminal shows as it is, whatever characters they hold."""

import sys
import unicodedata
from collections.abc import Iterator
from typing import Final

from rich.console import Console, ConsoleOptions, Group, RenderableType
from rich.padding import Padding
from rich.segment import Segment
from rich.text import Text

from clwl_spark.present.listing import Listing
from clwl_spark.present.wrapping import wrapped

PIPED_WIDTH: Final = 160
"""Of text that goes to no terminal."""
_UNSHOWN: Final = ("Cc", "Cf", "Cs", "Zl", "Zp")
"""Controls, marks that turn the direction of writing, halves of characters, separators of lines."""


def printable(text: str, keep: str = "") -> str:
    """A text without characters that show as nothing, or turn what stands beside them.

    Args:
        text: it.
        keep: such characters that stay.
    """
    if text.isascii() and text.isprintable():
        return text
    return "".join(
        "\ufffd" if unicodedata.category(x) in _UNSHOWN and x not in keep else x for x in text
    )


class SafeRenderable:
    """A part of an answer, wrapped to the console's width, in which no name can control a terminal.

    Print it with `crop=False`, because a name or a command can be wider than the console.
    """

    def __init__(self, part: RenderableType) -> None:
        """Take a text or a `Listing`, or a `Group` or `Padding` of these."""
        self._part = part

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> Iterator[Segment]:
        """Yield the printable lines."""
        for line in _lines(self._part, options.max_width):
            for text, style, _ in Text.assemble(line).render(console):
                yield Segment(printable(text), style)
            yield Segment.line()


def _lines(part: RenderableType, width: int) -> Iterator[Text]:
    if isinstance(part, Group):
        for inner in part.renderables:
            yield from _lines(inner, width)
    elif isinstance(part, Padding):
        lines = _lines(part.renderable, width - part.left)
        yield from [Text()] * part.top
        yield from (Text(" " * part.left) + x if x else x for x in lines)
        yield from [Text()] * part.bottom
    elif isinstance(part, Listing):
        yield from part.lines(width)
    elif isinstance(part, str | Text):
        yield from wrapped(part, width)
    else:
        raise TypeError(f"{type(part).__name__} cannot be wrapped between words")


def diagnostic(line: str) -> str:
    """Return a printable line for standard error. It is wrapped only on a terminal."""
    line = printable(line, "\t")
    if not sys.stderr.isatty():
        return f"{line}\n"
    return "".join(f"{x}\n" for x in wrapped(line, Console(stderr=True).width))
