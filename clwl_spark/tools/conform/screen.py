"""The result of `conform` for a terminal and as HTML."""

from collections.abc import Iterator, Mapping, Sequence
from html import escape
from operator import itemgetter
from typing import Any, Final

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.cli.screen.output_files import html_page
from clwl_spark.cli.screen.terminal import Listing, printable
from clwl_spark.cli.screen.wording import format_share
from clwl_spark.rows import without_empty
from clwl_spark.tables import columns as c
from clwl_spark.tools.conform.causes import (
    conformity_summary,
    destination_text,
    difference_lines,
    verdict_summary,
)
from clwl_spark.tools.conform.model import Conformity, Disagreement

_MAX_HTML_ROWS: Final = 200
_STYLE: Final = """
:root { color-scheme: light dark; --ink: #1c2430; --dim: #5b6675; --page: #f5f6f8; --card: #fff;
  --line: #dde1e7; --bar: #1b6e3c; --no: #b3261e; }
@media (prefers-color-scheme: dark) { :root { --ink: #e6e9ee; --dim: #9aa5b4; --page: #14181e;
  --card: #1d232b; --line: #343c47; --bar: #7bd69b; --no: #ff8a80; } }
* { box-sizing: border-box; }
body { margin: 0; background: var(--page); color: var(--ink);
  font: 16px/1.5 system-ui, -apple-system, "Segoe UI", Roboto, sans-serif; }
main { max-width: 70rem; margin: 0 auto; padding: 1.5rem 1rem 4rem; }
h1 { font-size: 1.5rem; margin: 0; } h2 { font-size: 1.1rem; margin: 2rem 0 .5rem; }
h3 { font-size: 1rem; margin: 0; overflow-wrap: anywhere; }
p { margin: .35rem 0; } .dim { color: var(--dim); } .said { font-weight: 650; }
article { background: var(--card); border: 1px solid var(--line); border-left: .3rem solid
  var(--no); border-radius: .5rem; padding: .75rem 1rem; margin: 0 0 .75rem; }
.wide { overflow-x: auto; }
table { border-collapse: collapse; width: 100%; margin-top: .5rem; }
th, td { text-align: left; vertical-align: top; padding: .3rem .6rem .3rem 0;
  border-top: 1px solid var(--line); }
th { font-size: .85rem; font-weight: 600; color: var(--dim); }
td { font-family: ui-monospace, SFMono-Regular, Menlo, Consolas, monospace; font-size: .85rem; }
details { margin-top: .6rem; } summary { cursor: pointer; }
meter { width: 8rem; }
@media print { details > * { display: block; } }
"""
Rows = Sequence[Mapping[str, Any]]


def conformity_page(conformity: Conformity) -> str:
    """Return the comparison of predicted and observed routes as a standalone HTML page."""
    lead = f'<p class="said">{_escaped(verdict_summary(conformity))}</p>'
    body = f"<h1>Predicted and observed routes</h1>{lead}{conformity_html(conformity)}"
    return html_page("Predicted and observed routes", _STYLE, body)


def conformity_html(conformity: Conformity, level: int = 2) -> str:
    """Return HTML that compares predicted and observed routes, with headings from `h{level}`."""
    # Each difference is one article, whose first paragraph is its title.
    differences = ""
    for lines in map(difference_lines, conformity.differences[:_MAX_HTML_ROWS]):
        paragraphs = "</p><p>".join(map(_escaped, lines))
        differences += f'<article><p class="said">{paragraphs}</p></article>'
    # `seen` is the number of MQ's records.
    single_messages = (
        f"<p>{_escaped(conformity_summary(conformity))}</p>" if conformity.seen else ""
    )
    # Leave out a message that took a valid route, only out of round-robin order, which is no fault.
    # Such a disagreement has a `cause`, but no command to confirm it (`settle`).
    disagreements = [
        disagreement
        for disagreement in conformity.first_disagreements
        if disagreement.settle or not disagreement.cause
    ]
    articles = "".join(
        _disagreement_article(disagreement, level + 1)
        for disagreement in disagreements[:_MAX_HTML_ROWS]
    )
    sections = {
        "Differences": differences + _more_note(conformity.differences),
        "Shares": _html_table(_share_rows(conformity.shares)),
        "Single messages": single_messages,
        "First disagreements": articles + _more_note(disagreements),
        "By queue manager": _agreement_html(conformity.by_queue_manager),
        "By object": _agreement_html(conformity.by_object),
        "By channel": _html_table(conformity.by_channel),
        "Not compared": _html_table(conformity.not_compared),
        "Channel counts": _html_table(conformity.counts),
    }
    return "".join(
        f"<h{level}>{_escaped(title)}</h{level}>{content}"
        for title, content in without_empty(sections).items()
    )


def _disagreement_article(disagreement: Disagreement, level: int) -> str:
    when = f", put {disagreement.put_time}" if disagreement.put_time else ""
    title = f"{disagreement.qmgr}:{disagreement.put_seq}{when} to {disagreement.object_name}"
    predicted = _escaped(destination_text(disagreement.predicted))
    observed = _escaped(destination_text(disagreement.seen))
    parts = [
        f"<h{level}>{_escaped(title)}</h{level}>",
        f'<p class="said">{_escaped(disagreement.cause or "not investigated")}</p>',
        f"<p>Predicted {predicted}, observed {observed}.</p>",
        f"<p>{_escaped(disagreement.why)}</p>",
    ]
    if disagreement.settle:
        parts.append(f'<p class="dim">To confirm: {_escaped(disagreement.settle)}</p>')

    evidence = {
        "Candidates and rules": disagreement.candidates,
        "Channel statuses at the time": disagreement.statuses,
        "Status changes around that time": disagreement.status_events,
    }
    parts += [
        f"<details><summary>{_escaped(heading)}</summary>{_html_table(rows)}</details>"
        for heading, rows in without_empty(evidence).items()
    ]
    return f"<article>{''.join(parts)}</article>"


def _agreement_html(rows: Rows) -> str:
    return _html_table([{**row, "share": row["agree"] / max(row["compared"], 1)} for row in rows])


def _html_table(rows: Rows) -> str:
    """Return the first rows as an HTML table with their keys as headings; "" if there are none."""
    if not rows:
        return ""
    names = list(rows[0])
    head = "".join(f"<th>{_escaped(name)}</th>" for name in names)
    body = ""
    for row in rows[:_MAX_HTML_ROWS]:
        cells = "".join(f"<td>{_html_cell(name, row[name])}</td>" for name in names)
        body += f"<tr>{cells}</tr>"
    return (
        f'<div class="wide"><table><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table>'
        f"</div>{_more_note(rows)}"
    )


def _html_cell(name: str, value: Any) -> str:  # noqa: ANN401
    if value is None:
        return ""
    if name == "share":
        meter = f'<meter min="0" max="1" value="{value:.4f}"></meter>'
        return f"{meter} {_escaped(format_share(value))}"
    if isinstance(value, (list, tuple)):
        return _escaped("; ".join(map(str, value)))
    # A put_seq is an identifier, so it gets no separators.
    is_count = isinstance(value, int) and not isinstance(value, bool) and c.PUT_SEQ not in name
    return _escaped(f"{value:,}" if is_count else str(value))


def _more_note(rows: Sequence[object]) -> str:
    more = len(rows) - _MAX_HTML_ROWS
    return f'<p class="dim">and {more:,} more</p>' if more > 0 else ""


def _escaped(value: str) -> str:
    return escape(printable(value))


def render_conformity(conformity: Conformity, limit: int) -> list[RenderableType]:
    """Render the comparison of predicted and observed routes for a terminal."""
    parts: list[RenderableType] = [Text(verdict_summary(conformity), style="bold")]
    parts += _difference_paragraphs(conformity, limit)
    shares = _share_rows(conformity.shares[:limit])
    if shares:
        cells = [tuple(row.values()) for row in shares]
        figures = ("choices", "weights", "routed", "recorded")
        parts += [Text(), Listing(tuple(shares[0]), cells, figures, "Shares")]
    if conformity.differences[limit:] or conformity.shares[limit:]:
        parts.append(Text("There are more: raise --limit, or use --json."))
    if conformity.not_compared:
        cells = [(row[c.REASON], f"{row['n']:,}") for row in conformity.not_compared]
        parts += [Text(), Listing(("why", "records"), cells, ("records",), "Not compared")]
    if conformity.counts:
        interval = itemgetter(c.QMGR, c.CHANNEL, "from", "to")
        cells = [
            (*interval(row), f"{row['counted']:,}", f"{row['predicted']:,}")
            for row in conformity.counts[:limit]
        ]
        heads = ("put on", "channel", "from", "to", "counted", "predicted")
        parts += [Text(), Listing(heads, cells, heads[-2:], "Message counts by channel")]
    return [*parts, Text(), Text(conformity_summary(conformity), style="dim")]


def _difference_paragraphs(conformity: Conformity, limit: int) -> Iterator[Text]:
    """Yield a paragraph for each of the first `limit` differences from the prediction.

    If its list of possible causes equals that of the previous paragraph, it reads "as above".
    """
    previous_causes: list[str] = []
    for difference in conformity.differences[:limit]:
        title, text, *causes, advice = difference_lines(difference)
        # A single line is printed again, since "as above" would save no space.
        is_repeated = len(causes) > 1 and causes == previous_causes
        shown_causes = ["possible causes: as above"] if is_repeated else causes
        yield from (Text(), Text(title, style="bold"))
        yield from (Text(f"  {line}") for line in (text, *shown_causes, advice))
        previous_causes = causes


def _share_rows(shares: Rows) -> list[dict[str, str]]:
    """Return table rows that compare each host's share by weight, as routed and as MQ recorded.

    Each item of `shares` is the split of one put. The put, its number of choices and its verdict
    appear only on the row of its first host.
    """
    rows = []
    for split in shares:
        # A split is either of the first hop's choices, or of where the paths end.
        suffix = " (end of path)" if split["at"] == "end" else ""
        for position, host in enumerate(split["destinations"]):
            row = {
                "put on": split[c.QMGR],
                "to": split[c.OBJECT_NAME] + suffix,
                "choices": f"{split['choices']:,}",
                "host": host[c.DEST_QMGR],
                "weights": format_share(host["by_weight"]),
                "routed": format_share(host["routed"]),
                "recorded": format_share(host["recorded"]) if split["choices"] else "-",
                "verdict": ": ".join(filter(None, (split["verdict"], split["why"]))),
            }
            if position > 0:
                row |= dict.fromkeys(("put on", "to", "choices", "verdict"), "")
            rows.append(row)
    return rows
