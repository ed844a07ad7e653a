"""The queues that share a channel or a transmission queue, for a terminal."""

from collections.abc import Sequence
from typing import Any, Final

from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.mq.text.lists import and_more
from clwl_spark.mq.text.plurals import counted
from clwl_spark.tables import columns as c
from clwl_spark.tools.separation.separation import Separation

_NO_CHANNEL: Final = "(set by a definition)"


def separation_headline(separation: Separation) -> str:
    whose = f"{separation.qmgr}, snapshot" if separation.qmgr else "snapshot"
    count = f"{counted(separation.lines_total, 'channel')} on transmission queues"
    more = (
        f", showing the first {len(separation.lines):,}"
        if separation.lines_total > len(separation.lines)
        else ""
    )
    return f"{whose} {separation.snapshot_id}: {count}{more}"


def render_separation(separation: Separation) -> RenderableType:
    parts: list[RenderableType] = [Text(separation_headline(separation), style="bold")]
    if separation.lines:
        parts.append(_channels_table(separation.lines, with_qmgr=not separation.qmgr))
    if separation.queues:
        parts += [
            Text("\nQueues that share a channel or transmission queue", style="bold"),
            _queues_table(separation.queues),
        ]
    elif not separation.qmgr and separation.lines:
        parts.append(
            Padding(
                "Add --qmgr QM to see what each queue shares on one queue manager.", (1, 0, 0, 0)
            )
        )
    return Group(*parts)


def _channels_table(lines: Sequence[dict[str, Any]], *, with_qmgr: bool) -> Listing:
    """Return a table of each channel's transmission queue, and the queues that use it.

    `beside` counts the other queues on the same transmission queue. The queue manager's column is
    shown only `with_qmgr`.
    """
    numbers = ("queues", "other queues")
    rows = [
        (
            line[c.QMGR] if with_qmgr else "",
            _xmitq_text(line),
            line[c.CHANNEL] or _NO_CHANNEL,
            line[c.DEST_QMGR],
            f"{line['queues']:,}",
            f"{line['beside']:,}",
            _names_with_rest(line["names"], line["queues"]),
        )
        for line in lines
    ]
    head = ("queue manager", "transmission queue", "channel", "to", *numbers, "queue names")
    return Listing(head, rows, numbers)


def _xmitq_text(line: dict[str, Any]) -> str:
    if line["next_xmitq"] == line[c.XMITQ]:
        return str(line[c.XMITQ])
    return f"{line[c.XMITQ]} ({line['next_xmitq']} after the next start)"


def _queues_table(queues: Sequence[dict[str, Any]]) -> Listing:
    head = (
        "queue",
        "channel",
        "transmission queue",
        "shares a channel with",
        "shares only a transmission queue with",
    )
    rows = [
        (
            queue[c.QUEUE],
            ", ".join(queue["channels"]) or _NO_CHANNEL,
            ", ".join(queue["xmitqs"]),
            _names_with_rest(queue["on_channel_names"], queue["on_channel"]),
            _names_with_rest(queue["on_xmitq_names"], queue["on_xmitq"]),
        )
        for queue in queues
    ]
    return Listing(head, rows)


def _names_with_rest(names: Sequence[str], count: int) -> str:
    return ", ".join(names) + and_more(count - len(names)) if names else "none"
