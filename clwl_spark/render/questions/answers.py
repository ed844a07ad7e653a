"""Answers for a terminal, as JSON and as HTML."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from html import escape
from typing import Any, Final

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.paths.verdicts import Assessment, Verdict
from clwl_spark.render.questions.running import QueryResult
from clwl_spark.render.questions.sql import Question, View, tables_of, views_of
from clwl_spark.render.terminal import Listing, counted, printable
from clwl_spark.render.verdicts import verdict_lines
from clwl_spark.tables.timestamps import moment_text

# MERGED rendering:
# How questions, views and answers are told: cells as text, and documents for --json.


_NAMES: Final = ("reason", "put_seq", "first_put_seq")
"""Columns whose numbers are names, and so are written without separators."""

_SHARES: Final = ("share", "_share", "share_before", "share_after", "_deviation")


def cell(column: str, value: object) -> str:
    """A value for readers: shares in percent, moments in UTC, nothing for null."""
    if value is None:
        return ""
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, datetime):
        return moment_text(value, "seconds")
    if isinstance(value, float):
        return f"{value:.1%}" if column.endswith(_SHARES) else f"{value:,.1f}"
    if isinstance(value, int) and column not in _NAMES:
        return f"{value:,}"
    return printable(str(value))


def answer_document(answer: QueryResult) -> dict[str, Any]:
    """An answer for --json; shares are fractions, moments ISO 8601."""
    return {
        "name": answer.question.name,
        "question": answer.question.question,
        "answers": answer.question.answers,
        "columns": list(answer.columns),
        "rows": [
            {name: _jsonable(x) for name, x in zip(answer.columns, row, strict=True)}
            for row in answer.rows
        ],
        "more": answer.more,
        "note": answer.note or None,
    }


def questions_document(questions: Iterable[Question]) -> dict[str, Any]:
    """The questions for --json."""
    return {
        "questions": [
            {
                "name": x.name,
                "question": x.question,
                "answers": x.answers,
                "views": [view.name for view in views_of(x.sql)],
                "tables": tables_of(x.sql),
            }
            for x in questions
        ]
    }


def views_document(views: Mapping[str, View]) -> dict[str, Any]:
    """The views for --json."""
    return {
        "views": [
            {
                "name": x.name,
                "title": x.title,
                "row": x.row,
                "columns": [{"name": name, "comment": y} for name, y in x.columns.items()],
                "views": [view.name for view in views_of(x.sql)],
                "tables": tables_of(x.sql),
            }
            for x in views.values()
        ]
    }


def _jsonable(value: object) -> object:
    return moment_text(value) if isinstance(value, datetime) else value


# MERGED page:
# All answers as one HTML page: styles within it, no script, nothing fetched from anywhere.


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


def page(lake: str, answers: Sequence[QueryResult], views: Iterable[View], at: datetime) -> str:
    """The whole page: each question with its result and SQL, then the views.

    Args:
        lake: name of the lake.
        answers: in the order in which they are shown.
        views: that the questions are asked of.
        at: when they were asked, in UTC.
    """
    links = "".join(
        f'<li><a href="#{escape(x.question.name)}">{escape(x.question.question)}</a></li>'
        for x in answers
    )
    title = escape(f"Questions about {lake}")
    return (
        '<!doctype html>\n<html lang="en"><head><meta charset="utf-8">'
        '<meta name="viewport" content="width=device-width, initial-scale=1">'
        f"<title>{title}</title><style>{_STYLE}</style></head><body><main><h1>{title}</h1>"
        f'<p class="dim">Asked {at:%Y-%m-%d %H:%M:%S} UTC</p><nav><ul>{links}</ul></nav>'
        f"{''.join(map(_answered, answers))}{_described(views)}</main></body></html>\n"
    )


def _answered(answer: QueryResult) -> str:
    """A question, its result, and its SQL."""
    question = answer.question
    note = answer.note and f"<p><strong>Note:</strong> {escape(answer.note)}</p>"
    return (
        f'<section id="{escape(question.name)}"><h2>{escape(question.question)}</h2>'
        f'<p class="dim">{escape(question.answers)}</p>{note}{_result(answer)}'
        f"<details><summary>SQL of <code>clwl ask {escape(question.name)}</code></summary>"
        f"<pre>{escape(question.sql)}</pre></details></section>"
    )


def _result(answer: QueryResult) -> str:
    if not answer.rows:
        return "<p>None.</p>"
    more = f'<p class="dim">The first {len(answer.rows):,} rows; there are more.</p>'
    answer = answer.for_readers()
    kinds = [' class="number"' if x in answer.numbers else "" for x in answer.columns]
    heads = "".join(
        f'<th scope="col"{kind}>{escape(x.replace("_", " "))}</th>'
        for x, kind in zip(answer.columns, kinds, strict=True)
    )
    lines = "".join(
        f"<tr>{''.join(_cell(*x) for x in zip(answer.columns, row, kinds, strict=True))}</tr>"
        for row in answer.rows
    )
    return _table(heads, lines, answer.question.question) + (more if answer.more else "")


def _cell(column: str, value: object, kind: str) -> str:
    return f"<td{kind}>{escape(cell(column, value))}</td>"


def _table(heads: str, lines: str, label: str) -> str:
    """A table that scrolls by itself where it is too wide, by keyboard too."""
    return (
        f'<div class="wide" tabindex="0" role="region" aria-label="{escape(label)}"><table>'
        f"<thead><tr>{heads}</tr></thead><tbody>{lines}</tbody></table></div>"
    )


def _described(views: Iterable[View]) -> str:
    """The views, with their columns."""
    return "".join(
        f'<section><h2><code>{escape(view.name)}</code></h2><p class="dim">{escape(view.title)}. '
        f"A row is {escape(view.row)}.</p><details><summary>{len(view.columns)} columns and "
        f"SQL</summary>{_columns(view)}<pre>{escape(view.sql)}</pre></details></section>"
        for view in views
    )


def _columns(view: View) -> str:
    lines = "".join(
        f'<tr><td>{escape(name)}</td><td class="text">{escape(meaning)}</td></tr>'
        for name, meaning in view.columns.items()
    )
    return _table('<th scope="col">column</th><th scope="col">meaning</th>', lines, view.title)


# MERGED ask:
# Answers to built-in queries, and descriptions of views.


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
