"""Show results as plain text, and as HTML for notebooks.

The HTML has no scripts and takes its colours from the page around it.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from html import escape
from io import StringIO
from typing import Final

from rich.console import Console, RenderableType

from clwl_spark.cli.screen.terminal import PIPED_WIDTH, SafeRenderable

_STYLE: Final = """
.clwl { color: inherit; margin: .25rem 0 .75rem; }
.clwl p { margin: .2rem 0; }
.clwl .said { font-weight: 600; }
.clwl .wide { overflow-x: auto; }
.clwl table { border-collapse: collapse; margin: .5rem 0; color: inherit; background: none; }
.clwl caption { caption-side: top; text-align: left; padding: 0; color: inherit; opacity: .8; }
.clwl th, .clwl td { padding: .2rem .9rem .2rem 0; text-align: left; vertical-align: top;
  border: 0; border-top: 1px solid rgba(128, 128, 128, .4); background: none; color: inherit; }
.clwl th { font-weight: 600; white-space: nowrap; }
.clwl .number { text-align: right; font-variant-numeric: tabular-nums; white-space: nowrap; }
.clwl tr.strong td { font-weight: 600; }
"""
"""Every colour is inherited, so that a light and a dark notebook both have their contrast."""


@dataclass(frozen=True, slots=True)
class HtmlTable:
    """A table of formatted cells for a notebook.

    Attributes:
        numbers: the headings of the columns that are aligned to the right.
        strong: the indices of the rows that are shown in bold.
    """

    caption: str
    headings: Sequence[str]
    rows: Sequence[Sequence[str]]
    numbers: Collection[str] = ()
    strong: Collection[int] = ()


def preformatted(text: str) -> str:
    return f'<pre style="overflow-x: auto; white-space: pre">{escape(text)}</pre>'


def render_plain_text(*parts: RenderableType) -> str:
    """Render Rich text and tables to a string without colours, as a command would print them."""
    console = Console(
        file=StringIO(), width=PIPED_WIDTH, color_system=None, markup=False, emoji=False
    )
    with console.capture() as captured:
        for part in parts:
            console.print(SafeRenderable(part), crop=False)
    return "\n".join(line.rstrip() for line in captured.get().splitlines())


def notebook_html(answer: str, notes: Sequence[str], tables: Sequence[HtmlTable]) -> str:
    """Return a one-sentence answer, notes and tables as HTML. Empty tables are left out."""
    body = [f'<p class="said">{escape(answer)}</p>', *(f"<p>{escape(note)}</p>" for note in notes)]
    body += [_table_html(table) for table in tables if table.rows]
    return f'<div class="clwl"><style>{_STYLE}</style>{"".join(body)}</div>'


def _table_html(table: HtmlTable) -> str:
    return (
        f'<div class="wide"><table><caption>{escape(table.caption)}</caption>'
        f"{table_sections(table)}</table></div>"
    )


def table_sections(table: HtmlTable, heading_attributes: str = "") -> str:
    """Return the `thead` and `tbody` of a table."""
    # The class attribute of a column aligns its numbers to the right.
    classes = [' class="number"' if heading in table.numbers else "" for heading in table.headings]
    heads = "".join(
        f"<th{heading_attributes}{css}>{escape(heading)}</th>"
        for heading, css in zip(table.headings, classes, strict=True)
    )
    lines = []
    for at, row in enumerate(table.rows):
        cells = "".join(
            f"<td{css}>{escape(cell)}</td>" for cell, css in zip(row, classes, strict=True)
        )
        strong = ' class="strong"' if at in table.strong else ""
        lines.append(f"<tr{strong}>{cells}</tr>")
    return f"<thead><tr>{heads}</tr></thead><tbody>{''.join(lines)}</tbody>"
