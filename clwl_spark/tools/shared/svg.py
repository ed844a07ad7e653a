"""Build an SVG drawing as a tree of elements.

The explorer builds its nodes from that, so no name is ever parsed as markup there. A drawing has no
styles, which the pages' security policy would block.
"""

from collections.abc import Iterable, Mapping, Sequence
from html import escape
from textwrap import wrap
from typing import Final, NamedTuple

from clwl_spark.cli.screen.terminal import printable

NARROW_WIDTH: Final = 330
"""The width that a phone's screen leaves for a drawing."""
_FONT_SIZE: Final = 11
_NARROW_CHARACTER: Final = 4.5


class Element(NamedTuple):
    """An SVG element. As JSON, it is a list of three."""

    tag: str
    attributes: Mapping[str, str | float]
    children: Sequence["Element | str"]

    def markup(self) -> str:
        attributes = "".join(
            f' {name}="{escape(str(value))}"' for name, value in self.attributes.items()
        )
        content = "".join(
            escape(child) if isinstance(child, str) else child.markup() for child in self.children
        )
        return f"<{self.tag}{attributes}>{content}</{self.tag}>"


def element(tag: str, *children: Element | str, **attributes: str | float) -> Element:
    """Build an SVG element. An underscore in an attribute's name stands for a hyphen.

    Numbers are rounded, and control characters are replaced.
    """
    return Element(
        tag,
        {
            name.replace("_", "-"): printable(value) if isinstance(value, str) else round(value, 2)
            for name, value in attributes.items()
        },
        [printable(child) if isinstance(child, str) else child for child in children],
    )


def text_at(left: float, baseline: float, *parts: Element | str, **style: str | float) -> Element:
    return element("text", *parts, x=left, y=baseline, **style)


def bold(text: str) -> Element:
    return element("tspan", text, font_weight="bold")


def measure(text: str) -> float:
    """Estimate the width of a text. MQ's names are in capitals, which are much wider."""
    return sum(map(_letter_width, text))


def _letter_width(letter: str) -> float:
    """Estimate a character's width in pixels, in the chart's font."""
    if letter in "MW%":
        return 10.0
    if letter.isupper():
        return 7.7
    return 3.1 if letter in " .,;" else 5.8


def wrapped(text: str, width: float, lines: int) -> list[str]:
    """Wrap a text into lines that fit a width. An ellipsis stands for what is left over."""
    fitted = []
    # `wrap` counts characters, not pixels, so try fewer of them until every line fits.
    for columns in range(int(width / _NARROW_CHARACTER), 1, -1):
        fitted = wrap(text, columns, max_lines=lines, placeholder="…")
        if all(measure(line) <= width for line in fitted):
            break
    return fitted


def document(parts: Iterable[Element], width: float, height: float, label: str) -> Element:
    """Return an `svg` element, whose text has the colour of the page around it."""
    return element(
        "svg",
        *parts,
        xmlns="http://www.w3.org/2000/svg",
        viewBox=f"0 0 {width:g} {height:g}",
        width=width,
        role="img",
        aria_label=label,
        fill="currentColor",
        font_family="Helvetica, Arial, sans-serif",
        font_size=_FONT_SIZE,
    )
