"""The answers to built-in questions for a terminal and as HTML."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from html import escape
from itertools import chain
from typing import Any, Final

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.cli.screen.cells import format_cell, rows_by_column
from clwl_spark.cli.screen.notebook import HtmlTable, table_sections
from clwl_spark.cli.screen.output_files import html_page
from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.cli.screen.verdicts import verdict_lines
from clwl_spark.lakehouse.counts.dispositions import describe_undelivered
from clwl_spark.lakehouse.questions.running import QueryResult
from clwl_spark.lakehouse.questions.sql import Question
from clwl_spark.lakehouse.views.definitions import View
from clwl_spark.mq.text.plurals import counted, plural
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.verdicts import Assessment, Verdict

_STYLE: Final = """
:root { color-scheme: light dark; --ink: #1c2430; --dim: #5b6675; --page: #f5f6f8; --card: #fff;
  --line: #dde1e7; --mark: #1f5fa8; }
@media (prefers-color-scheme: dark) { :root { --ink: #e6e9ee; --dim: #9aa5b4; --page: #14181e;
  --card: #1d232b; --line: #343c47; --mark: #8ab8f0; } }
* { box-sizing: border-box; }
body { margin: 0; background: var(--page); color: var(--ink);
  font: 16px/1.5 system-ui, -apple-system, "Segoe UI", Roboto, sans-serif; }
main { max-width: 72rem; margin: 0 auto; padding: 1.5rem 1rem 4rem; }
h1 { font-size: 1.5rem; margin: 0 0 .25rem; overflow-wrap: anywhere; }
h2 { font-size: 1.1rem; margin: 0; }
p { margin: .35rem 0; } a { color: var(--mark); }
.dim { color: var(--dim); }
nav ul { columns: 24rem auto; padding-left: 1.2rem; }
section { background: var(--card); border: 1px solid var(--line); border-radius: .5rem;
  padding: .9rem 1rem; margin: 1rem 0; }
code, pre, td { font-family: ui-monospace, SFMono-Regular, Menlo, Consolas, monospace;
  font-size: .85rem; }
pre { overflow-x: auto; background: var(--page); padding: .75rem; border-radius: .35rem; }
details { margin-top: .6rem; } summary { cursor: pointer; }
summary:focus-visible, .wide:focus-visible { outline: 2px solid var(--mark); }
.wide { overflow-x: auto; }
table { border-collapse: collapse; margin-top: .5rem; }
th, td { text-align: left; vertical-align: top; padding: .3rem 1.2rem .3rem 0;
  border-top: 1px solid var(--line); white-space: nowrap; }
th { font-size: .85rem; font-weight: 600; color: var(--dim); }
td.number, th.number { text-align: right; }
td.text { white-space: normal; min-width: 18rem; }
@media print { details > * { display: block; } }
"""


def answers_page(
    lake: str, answers: Sequence[QueryResult], views: Iterable[View], at: datetime
) -> str:
    """Return an HTML page with each built-in query's result and SQL, and then the SQL views.

    `lake` is the lake's name, and `at` is when the queries were run, in UTC.
    """
    links = "".join(
        f'<li><a href="#{escape(answer.question.name)}">{escape(answer.question.question)}</a></li>'
        for answer in answers
    )
    title = escape(f"Questions about {lake}")
    period = escape(next((answer.period.text for answer in answers if answer.period), ""))
    body = (
        f'<h1>{title}</h1><p class="dim">Asked {at:%Y-%m-%d %H:%M:%S} UTC. {period}</p>'
        f"<nav><ul>{links}</ul></nav>"
        f"{''.join(map(_answer_section, answers))}{_view_sections(views)}"
    )
    return html_page(title, _STYLE, body)


def _answer_section(answer: QueryResult) -> str:
    question = answer.question
    note = answer.note and f"<p><strong>Note:</strong> {escape(answer.note)}</p>"
    return (
        f'<section id="{escape(question.name)}"><h2>{escape(question.question)}</h2>'
        f'<p class="dim">{escape(question.answers)}</p>{note}{_result_html(answer)}'
        f"<details><summary>SQL of <code>clwl ask {escape(question.name)}</code></summary>"
        f"<pre>{escape(question.sql)}</pre></details></section>"
    )


def _result_html(answer: QueryResult) -> str:
    if not answer.rows:
        return "<p>None.</p>"
    # This drops the columns that only mark exceptions, if no row has one.
    table = _table_html(answer.for_readers())
    if not answer.more:
        return table
    shown = counted(len(answer.rows), "row")
    return f'{table}<p class="dim">The first {shown}; there are more.</p>'


def _table_html(answer: QueryResult) -> str:
    title = answer.question.question
    table = HtmlTable(
        title, _as_headings(answer.columns), _cells(answer), _as_headings(answer.numbers)
    )
    return _scrolling_table(table_sections(table, ' scope="col"'), title)


def _scrolling_table(sections: str, label: str) -> str:
    """Return an HTML table that scrolls sideways if it is too wide, also by keyboard."""
    return (
        f'<div class="wide" tabindex="0" role="region" aria-label="{escape(label)}"><table>'
        f"{sections}</table></div>"
    )


def _view_sections(views: Iterable[View]) -> str:
    return "".join(
        f'<section><h2><code>{escape(view.name)}</code></h2><p class="dim">{escape(view.title)}. '
        f"A row is {escape(view.row)}.</p><details><summary>{len(view.columns)} columns and "
        f"SQL</summary>{_columns_html(view)}<pre>{escape(view.sql)}</pre></details></section>"
        for view in views
    )


def _columns_html(view: View) -> str:
    lines = "".join(
        f'<tr><td>{escape(name)}</td><td class="text">{escape(meaning)}</td></tr>'
        for name, meaning in view.columns.items()
    )
    heads = '<th scope="col">column</th><th scope="col">meaning</th>'
    return _scrolling_table(f"<thead><tr>{heads}</tr></thead><tbody>{lines}</tbody>", view.title)


def answer_table(answer: QueryResult) -> list[RenderableType]:
    # This drops the columns that only mark exceptions, if no row has one.
    answer = answer.for_readers()
    parts = _result_parts(answer)
    if answer.more:
        shown = counted(len(answer.rows), "row")
        parts.append(Text(f"Showing the first {shown}; use --limit N for more", "dim"))
    if answer.period:
        parts.append(Text(answer.period.text))
    if answer.note:
        parts.append(Text(f"Note: {answer.note}"))
    legend = answer.question.answers
    if answer.question.name == "failures":
        legend = "Messages whose end is unknown are not listed: see `clwl ask arrivals`."
    return [*parts, Text(legend, "dim")]


def _result_parts(answer: QueryResult) -> list[RenderableType]:
    title = answer.question.question
    rows = rows_by_column(answer)
    if not rows:
        return [Text(f"{title} None.")]
    if answer.question.name == "failures":
        return [*_failures_report(rows, has_more=answer.more)]
    if answer.question.name == "causes":
        return [Text(title, "bold"), *chain.from_iterable(map(_cause_lines, rows)), ""]
    return [
        Listing(_as_headings(answer.columns), _cells(answer), _as_headings(answer.numbers), title)
    ]


def _as_headings(columns: Iterable[str]) -> list[str]:
    return [column.replace("_", " ") for column in columns]


def _cells(answer: QueryResult) -> list[list[str]]:
    return [list(_formatted(row).values()) for row in rows_by_column(answer)]


def _formatted(row: Mapping[str, Any]) -> dict[str, str]:
    return {column: format_cell(column, value) for column, value in row.items()}


def _failures_report(rows: list[dict[str, Any]], *, has_more: bool) -> Iterator[RenderableType]:
    """Yield the verdict and the rows of the query `failures`, which a row limit may have cut."""
    total = sum(row["failed"] for row in rows)
    verb = plural(total, "does not arrive", "do not arrive")
    # `is_expected` marks an estimated count. The column is absent if no row has one.
    if any(row.get("is_expected") for row in rows):
        verb = f"{plural(total, 'is', 'are')} not expected to arrive"
    text = f"{'more than ' if has_more else ''}{counted(total, 'message')} {verb}"
    # The column `failed` counts all messages that do not arrive, including those that wait.
    waiting = sum(row["failed"] for row in rows if row["disposition"] == Disposition.WAITING)
    if waiting:
        text += f" so far: {describe_undelivered(waiting, total - waiting)}"

    yield from verdict_lines(Assessment(Verdict.HARM, f"{text}."))
    yield ""
    for row in rows:
        yield from _failure_lines(row)
    yield ""


def _messages_text(row: Mapping[str, Any], column: str) -> str:
    return counted(row[column], "expected message" if row.get("is_expected") else "message")


def _failure_lines(row: Mapping[str, Any]) -> Iterator[Text]:
    cells = _formatted(row)
    target = " on ".join(filter(None, (cells["object_name"], cells["object_qmgr"])))
    count = _messages_text(row, "failed")
    end = f"{cells['disposition'].replace('_', ' ')} on {cells['final_qmgr']}"
    if row["reason"]:
        end += f" with {cells['reason']} {cells['reason_name']}".rstrip()
    if cells["cause_object"]:
        end += f", because of {cells['cause_object']}"
    period = f"{cells['first_put']} to {cells['last_put']}"
    yield Text.assemble("- ", (f"{cells['qmgr']} to {target}", "bold"), f": {end}")
    yield Text(f"  {count} ({cells['failed_share']} of these puts), {period}")
    if cells["last_good_put"]:
        yield Text(f"  last good put: {cells['last_good_put']}")


def _cause_lines(row: Mapping[str, Any]) -> Iterator[Text]:
    cells = _formatted(row)
    name = " on ".join(filter(None, (cells["cause_object"], cells["cause_qmgr"]))) or cells["cause"]
    count = _messages_text(row, "not_arrived")
    if row.get("waiting"):
        count += f" ({describe_undelivered(row['waiting'], row['failed'])})"
    yield Text.assemble(
        "- ", (name, "bold"), f": {count}, {cells['first_put']} to {cells['last_put']}"
    )
    if cells["detail"]:
        yield Text(f"  {cells['detail']}")
    if cells["fix"]:
        yield Text(f"  Fix: {cells['fix']}")


def questions_table(questions: Iterable[Question]) -> Listing:
    rows = [(question.name, question.question) for question in questions]
    return Listing(("name", "question"), rows)


def view_parts(view: View) -> list[RenderableType]:
    head = Text.assemble((view.name, "bold"), f": {view.title}. A row is {view.row}.")
    return [head, Listing(["column", "meaning"], [*view.columns.items()]), Text()]
