"""The result of `conform` for a terminal and as HTML."""

from collections.abc import Mapping, Sequence
from html import escape
from typing import Any, Final

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.analyses.conform.causes import end, narrowed, summary
from clwl_spark.analyses.conform.model import Conformity, Disagreement
from clwl_spark.render.terminal import Listing, printable
from clwl_spark.render.wording import percent
from clwl_spark.tables import columns as c

# MERGED conformity:
# Predictions and what was seen as HTML: a page of its own, or a part of another one.
#
# Styles are within the page, there is no script, and nothing is fetched from anywhere.


_SHOWN: Final = 200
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


def page(conformity: Conformity) -> str:
    """All that was found: what it comes to, where, and why."""
    lead = f'<p class="said">{_text(summary(conformity))}</p>'
    body = f"<h1>Predicted and observed routes</h1>{lead}{parts(conformity)}"
    return (
        '<!doctype html>\n<html lang="en"><head><meta charset="utf-8">'
        '<meta name="viewport" content="width=device-width, initial-scale=1">'
        f"<title>Predicted and observed routes</title><style>{_STYLE}</style></head>"
        f"<body><main>{body}</main></body></html>\n"
    )


def parts(conformity: Conformity, level: int = 2) -> str:
    """What was found, with headings from that level on; all that others wrote is text in it."""
    tables = (
        ("By queue manager", _agreeing(conformity.by_queue_manager)),
        ("By object", _agreeing(conformity.by_object)),
        ("By channel", _table(conformity.by_channel)),
        ("Not compared", _table(conformity.not_compared)),
        ("Channel counts", _table(conformity.counts)),
    )
    sections = (
        ("First disagreements", _articles(conformity.first_disagreements, level + 1)),
        *tables,
    )
    return "".join(
        f"<h{level}>{_text(title)}</h{level}>{content}" for title, content in sections if content
    )


def _articles(disagreements: Sequence[Disagreement], level: int) -> str:
    """First disagreements, each an article."""
    return "".join(_article(x, level) for x in disagreements[:_SHOWN]) + _left_out(disagreements)


def _article(one: Disagreement, level: int) -> str:
    """A first disagreement, with all that bears on it."""
    when = f", put {one.put_time}" if one.put_time else ""
    settle = f'<p class="dim">To confirm: {_text(one.settle)}</p>' if one.settle else ""
    fewer = f"<p>{_text(narrowing)}.</p>" if (narrowing := narrowed(one)) else ""
    more = [
        ("Hypotheses tested", one.hypotheses),
        ("Channels tested", one.suspects or ()),
        ("Smallest starting counters that fit", one.start),
        ("Candidates and rules", one.candidates),
        ("Channel statuses at the time", one.statuses),
        ("Status changes around that time", one.status_events),
        ("Balancing history before this put", one.history),
    ]
    return (
        f"<article><h{level}>"
        f"{_text(f'{one.qmgr}:{one.put_seq}{when} to {one.object_name}')}</h{level}>"
        f'<p class="said">{_text(one.cause or "not investigated")}</p>'
        f"<p>Predicted {_text(end(one.predicted))}, observed {_text(end(one.seen))}.</p>"
        f"<p>{_text(one.why)}</p>{fewer}{settle}"
        + "".join(
            f"<details><summary>{_text(title)}</summary>{_table(rows)}</details>"
            for title, rows in more
            if rows
        )
        + "</article>"
    )


def _agreeing(rows: Rows) -> str:
    """Rows with the share that agrees."""
    return _table(
        [{**x, "share": x["agree"] / x["compared"] if x["compared"] else 0.0} for x in rows]
    )


def _table(rows: Rows) -> str:
    if not rows:
        return ""
    names = list(rows[0])
    head = "".join(f"<th>{_text(x)}</th>" for x in names)
    body = "".join(
        f"<tr>{''.join(f'<td>{_cell(name, row[name])}</td>' for name in names)}</tr>"
        for row in rows[:_SHOWN]
    )
    return (
        f'<div class="wide"><table><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table>'
        f"</div>{_left_out(rows)}"
    )


def _cell(name: str, value: Any) -> str:  # noqa: ANN401
    if value is None:
        return ""
    if name == "share":
        return f'<meter min="0" max="1" value="{value:.4f}"></meter> {_text(percent(value))}'
    if isinstance(value, (list, tuple)):
        return _text("; ".join(map(str, value)))
    is_count = isinstance(value, int) and not isinstance(value, bool) and c.PUT_SEQ not in name
    return _text(f"{value:,}" if is_count else str(value))


def _left_out(rows: Sequence[object]) -> str:
    return f'<p class="dim">and {len(rows) - _SHOWN:,} more</p>' if len(rows) > _SHOWN else ""


def _text(value: str) -> str:
    return escape(printable(value))


# MERGED conform:
# The result of `conform` as text.


def render(conformity: Conformity, limit: int) -> list[RenderableType]:
    """Render the summary, the tables of agreement, and the first disagreements."""
    parts: list[RenderableType] = [Text(summary(conformity), style="bold")]
    for name, rows in (
        ("queue manager", conformity.by_queue_manager),
        ("object", conformity.by_object),
    ):
        if rows:
            parts += [Text(), _agreement_table(rows, f"By {name}", limit)]
    parts += _by_channel(conformity, limit)
    parts += _not_compared(conformity)
    for one in conformity.first_disagreements[:limit]:
        parts += [Text(), *_disagreement(one)]
    return [*parts, *_counts(conformity, limit)]


def _agreement_table(rows: Sequence[Mapping[str, Any]], title: str, limit: int) -> RenderableType:
    names = [x for x in (c.QMGR, c.OBJECT_NAME) if x in rows[0]]
    words = {c.QMGR: "put on", c.OBJECT_NAME: "to"}
    numbers = ("compared", "agree", "share")
    cells = [
        (
            *(str(row[x] or "-") for x in names),
            f"{row['compared']:,}",
            f"{row['agree']:,}",
            percent(row["agree"] / row["compared"]),
        )
        for row in rows[:limit]
    ]
    return Listing((*(words[x] for x in names), *numbers), cells, numbers, title)


def _by_channel(conformity: Conformity, limit: int) -> list[RenderableType]:
    if not conformity.by_channel:
        return []
    numbers = ("predicted", "seen", "agree")
    cells = [
        (row[c.QMGR], row[c.CHANNEL], *(f"{row[x]:,}" for x in ("predicted", "seen", "agree")))
        for row in conformity.by_channel[:limit]
    ]
    return [Text(), Listing(("put on", "channel", *numbers), cells, numbers, "By channel")]


def _not_compared(conformity: Conformity) -> list[RenderableType]:
    if not conformity.not_compared:
        return []
    cells = [(row[c.REASON], f"{row['n']:,}") for row in conformity.not_compared]
    return [Text(), Listing(("why", "records"), cells, ("records",), "Not compared")]


def _disagreement(one: Disagreement) -> list[RenderableType]:
    when = f", put {one.put_time}" if one.put_time else ""
    title = f"{one.qmgr}:{one.put_seq}{when} to {one.object_name}: {one.cause or 'not diagnosed'}"
    lines = [
        f"  predicted {end(one.predicted)}, seen {end(one.seen)}",
        *(f"  {x}" for x in (one.why, narrowed(one)) if x),
    ]
    if one.start:
        start = ", ".join(
            f"{x[c.CHANNEL]} {x[c.DEST_SEQ_NUMBER]}/{x[c.DEST_SEQ_FACTOR]}" for x in one.start
        )
        lines.append(f"  smallest initial state that fits (sequence number/factor): {start}")
    lines += [f"  {x['at']} {x[c.CHANNEL]} {x[c.STATUS]}" for x in one.status_events[:3]]
    if one.settle:
        lines.append(f"  to confirm: {one.settle}")
    return [Text(title, style="bold"), *map(Text, lines)]


def _counts(conformity: Conformity, limit: int) -> list[RenderableType]:
    if not conformity.counts:
        return []
    numbers = ("counted", "predicted")
    cells = [
        (x[c.QMGR], x[c.CHANNEL], x["from"], x["to"], f"{x['counted']:,}", f"{x['predicted']:,}")
        for x in conformity.counts[:limit]
    ]
    heads = ("put on", "channel", "from", "to", *numbers)
    return [Text(), Listing(heads, cells, numbers, "Message counts by channel")]
