"""The result of `conform` as text."""

from collections.abc import Mapping, Sequence
from typing import Any

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.present.listing import Listing
from clwl_spark.present.report.words import percent
from clwl_spark.studies.conform.model import Conformity, Disagreement
from clwl_spark.studies.conform.wording import end, narrowed, summary
from clwl_spark.tables import columns as c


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
