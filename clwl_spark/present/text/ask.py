"""Answers to built-in queries, and descriptions of views."""

from collections.abc import Iterator, Mapping
from typing import Any

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.paths.verdicts import Assessment, Verdict
from clwl_spark.present.listing import Listing, counted
from clwl_spark.present.questions.rendering import cell
from clwl_spark.present.questions.running import QueryResult
from clwl_spark.present.questions.texts import View
from clwl_spark.present.text.verdicts import verdict_lines


def answer_table(answer: QueryResult) -> list[RenderableType]:
    """The question, its rows, and what to read from them."""
    answer = answer.for_readers()
    rows = [dict(zip(answer.columns, row, strict=True)) for row in answer.rows]
    title, legend = answer.question.question, answer.question.answers
    parts: list[RenderableType] = [Text(f"{title} None.")]
    if answer.question.name == "failures":
        legend = "Messages whose end is unknown are not listed: see `clwl report`."
        parts = [*_failures(rows, has_more=answer.more)] if rows else parts
    elif rows:
        headings = [x.replace("_", " ") for x in answer.columns]
        cells = [[cell(*x) for x in row.items()] for row in rows]
        parts = [Listing(headings, cells, [x.replace("_", " ") for x in answer.numbers], title)]
    if answer.more:
        parts.append(Text(f"Showing the first {len(rows):,} rows; use --limit N for more", "dim"))
    if answer.note:
        parts.append(Text(f"Note: {answer.note}"))
    return [*parts, Text(legend, "dim")]


def _failures(rows: list[dict[str, Any]], *, has_more: bool) -> Iterator[RenderableType]:
    total = sum(x["failed"] for x in rows)
    verbs = ("does not arrive", "do not arrive")
    if any(x["is_expected"] for x in rows):
        verbs = ("is not expected to arrive", "are not expected to arrive")
    text = f"{'more than ' if has_more else ''}{counted(total, 'message')} {verbs[total != 1]}."
    yield from verdict_lines(Assessment(Verdict.HARM, text))
    yield ""
    for row in rows:
        yield from _failure(row)
    yield ""


def _failure(row: Mapping[str, Any]) -> Iterator[Text]:
    x = {name: cell(name, value) for name, value in row.items()}
    target = " on ".join(filter(None, (x["object_name"], x["object_qmgr"])))
    count = counted(row["failed"], "expected message" if row["is_expected"] else "message")
    end = f"{x['disposition'].replace('_', ' ')} on {x['final_qmgr']}"
    end += f" with {x['reason']} {x['reason_name']}".rstrip() if row["reason"] else ""
    end += f", because of {x['cause_object']}" if x["cause_object"] else ""
    yield Text.assemble("- ", (f"{x['qmgr']} to {target}", "bold"), f": {end}")
    yield Text(
        f"  {count} ({x['failed_share']} of these puts), {x['first_put']} to {x['last_put']}"
    )
    if x["last_good_put"]:
        yield Text(f"  last good put: {x['last_good_put']}")


def view_parts(view: View) -> list[RenderableType]:
    """A view and its columns."""
    rows = [[name, meaning] for name, meaning in view.columns.items()]
    head = Text.assemble((view.name, "bold"), f": {view.title}. A row is {view.row}.")
    return [head, Listing(["column", "meaning"], rows), Text()]
