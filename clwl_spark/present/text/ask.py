"""Answers to built-in queries, and descriptions of views."""

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.present.listing import listing
from clwl_spark.present.questions.rendering import (
    cell,
)
from clwl_spark.present.questions.running import (
    QueryResult,
)
from clwl_spark.present.questions.texts import (
    View,
)

_MOST_COLUMNS = 12
"""A wider table would break names in the middle, so its rows are shown one below the other."""


def answer_table(answer: QueryResult) -> list[RenderableType]:
    """The question, its rows, and what to read from them."""
    answer = answer.for_readers()
    rows = [
        [cell(x, value) for x, value in zip(answer.columns, row, strict=True)]
        for row in answer.rows
    ]
    names = {name: name.replace("_", " ") for name in answer.columns}
    numbers = [names[name] for name in answer.numbers]
    title = answer.question.question
    shown = listing(list(names.values()), rows, numbers, title=title)
    parts: list[RenderableType] = [shown] if rows else [Text(f"{title} None.")]
    if rows and len(names) > _MOST_COLUMNS:
        parts = [Text(title, "bold")]
        for row in rows:
            cells = [f"{x}: {y}" for x, y in zip(names.values(), row, strict=True) if y]
            lines = ("   ".join(cells[x : x + 4]) for x in range(0, len(cells), 4))
            parts.append(Text("\n  ".join(lines)))
    if answer.more:
        parts.append(Text(f"Showing the first {len(rows):,} rows; use --limit N for more", "dim"))
    if answer.note:
        parts.append(Text(f"Note: {answer.note}"))
    return [*parts, Text(answer.question.answers, "dim")]


def view_parts(view: View) -> list[RenderableType]:
    """A view and its columns."""
    rows = [[name, meaning] for name, meaning in view.columns.items()]
    head = Text.assemble((view.name, "bold"), f": {view.title}. A row is {view.row}.")
    return [head, listing(["column", "meaning"], rows), Text()]
