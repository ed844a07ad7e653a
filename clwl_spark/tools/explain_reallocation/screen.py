"""What each channel stop did with a waiting message, for a terminal."""

from collections.abc import Mapping, Sequence
from typing import Any

from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.tools.explain.wording import verdict_text


def render_message_reallocation(message: Mapping[str, Any]) -> RenderableType:
    head = "{qmgr}, put {put_seq} to {object_name}: {summary}".format_map(message)
    parts: list[RenderableType] = [Text(head, style="bold")]
    for event in message["events"]:
        where = f"{event['at']}  {event['from_channel']} {event['status']}: {event['outcome']}"
        parts += [Text(""), Text(where), *(Text(f"  {line}") for line in event["words"])]
        if event["candidates"]:
            parts.append(_candidates_table(event["candidates"]))
    return Group(*parts)


def _candidates_table(rows: Sequence[Mapping[str, Any]]) -> RenderableType:
    cells = [
        (row["dest_qmgr"], row["channel"], row["status"], verdict_text(row, row["why"]))
        for row in rows
    ]
    return Padding(Listing(("to", "channel", "status", "verdict"), cells), (1, 0, 0, 2))
