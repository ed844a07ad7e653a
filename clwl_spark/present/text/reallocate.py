"""The results of `reallocate` and `explain-reallocation` as text."""

from collections.abc import Mapping, Sequence
from typing import Any

from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.text import Text

from clwl_spark.present.listing import Listing
from clwl_spark.studies.reallocate.run import ReallocationSummary
from clwl_spark.tables.moments import moment_at, moment_text

_SHOWN = 20


def events_table(summary: ReallocationSummary) -> Listing:
    """List the latest events, followed by the totals."""
    counts = ("waiting", "moved", "still_favoured", "failed", "not_eligible")
    numbers = [name.replace("_", " ") for name in counts]
    rows = []
    for x in summary.events[-_SHOWN:]:
        what = x.event.what
        at = moment_text(moment_at(what.at))
        cells = (f"{x.counts[name]:,}" for name in counts)
        rows.append((at, what.qmgr, what.channel, what.status, *cells))
    if len(summary.events) > 1:
        totals = summary.to_json()
        cells = (f"{totals[name]:,}" for name in counts)
        rows.append((f"{len(summary.events):,} events", "", "", "", *cells))
    headings = ("at", "queue manager", "channel", "status", *numbers)
    return Listing(headings, rows, numbers, "Reallocation of waiting messages")


def notes(summary: ReallocationSummary) -> list[str]:
    """Return the first events' notes, such as that no message was waiting."""
    lines = [x.note for x in summary.events if x.note]
    if len(lines) > _SHOWN:
        lines = [
            *lines[:_SHOWN],
            f"and notes on {len(lines) - _SHOWN:,} more events; --json lists them all",
        ]
    return ["", *lines] if lines else []


def render_message(story: Mapping[str, Any]) -> RenderableType:
    """Render one message with its candidates at each event."""
    head = f"{story['qmgr']}, put {story['put_seq']} to {story['object_name']}: {story['summary']}"
    parts: list[RenderableType] = [Text(head, style="bold")]
    for event in story["events"]:
        where = f"{event['at']}  {event['from_channel']} {event['status']}: {event['outcome']}"
        parts += [Text(""), Text(where), *(Text(f"  {words}") for words in event["words"])]
        if event["candidates"]:
            parts.append(_candidates(event["candidates"]))
    return Group(*parts)


def _candidates(rows: Sequence[Mapping[str, Any]]) -> RenderableType:
    cells = [(x["dest_qmgr"], x["channel"], x["status"], _verdict(x)) for x in rows]
    return Padding(Listing(("to", "channel", "status", "verdict"), cells), (1, 0, 0, 2))


def _verdict(row: Mapping[str, Any]) -> str:
    if row["eliminated_by"] is None:
        return "route"
    return f"rule {row['eliminated_by']}: {row['why']}"
