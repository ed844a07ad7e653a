"""Who is behind whom, for a terminal."""

from collections.abc import Sequence
from typing import Any, Final

from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.text import Text

from clwl_spark.present.listing import Listing
from clwl_spark.studies.separation.separation import Separation
from clwl_spark.studies.separation.sharing import (
    BESIDE,
    CHANNELS,
    NAMES,
    ON_CHANNEL,
    ON_XMITQ,
    QUEUES,
    XMITQS,
)
from clwl_spark.studies.separation.ways import NEXT_XMITQ
from clwl_spark.tables import columns as c

_NO_CHANNEL: Final = "(set by a definition)"


def headline(separation: Separation) -> str:
    """What was looked at, and how much of it there is."""
    whose = f"{separation.qmgr}, snapshot" if separation.qmgr else "snapshot"
    channels = separation.lines_total
    count = f"{channels:,} channel{'s'[: channels != 1]} on transmission queues"
    more = (
        f", showing the first {len(separation.lines):,}"
        if separation.lines_total > len(separation.lines)
        else ""
    )
    return f"{whose} {separation.snapshot_id}: {count}{more}"


def render(separation: Separation) -> RenderableType:
    """The whole answer."""
    parts: list[RenderableType] = [Text(headline(separation), style="bold")]
    if separation.lines:
        parts.append(_lines_table(separation.lines, with_qmgr=not separation.qmgr))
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


def _lines_table(lines: Sequence[dict[str, Any]], *, with_qmgr: bool) -> Listing:
    numbers = ("queues", "other queues")
    rows = [
        (
            x[c.QMGR] if with_qmgr else "",
            *(_xmitq(x), x[c.CHANNEL] or _NO_CHANNEL, x[c.DEST_QMGR]),
            *(f"{x[QUEUES]:,}", f"{x[BESIDE]:,}", _names(x[NAMES], x[QUEUES])),
        )
        for x in lines
    ]
    head = ("queue manager", "transmission queue", "channel", "to", *numbers, "queue names")
    return Listing(head, rows, numbers)


def _xmitq(line: dict[str, Any]) -> str:
    """The transmission queue, and the one that the channel goes to at its next start."""
    if line[NEXT_XMITQ] == line[c.XMITQ]:
        return str(line[c.XMITQ])
    return f"{line[c.XMITQ]} ({line[NEXT_XMITQ]} after the next start)"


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
            *(x[c.QUEUE], ", ".join(x[CHANNELS]) or _NO_CHANNEL, ", ".join(x[XMITQS])),
            *(_names(x[f"{where}_{NAMES}"], x[where]) for where in (ON_CHANNEL, ON_XMITQ)),
        )
        for x in queues
    ]
    return Listing(head, rows)


def _names(names: Sequence[str], count: int) -> str:
    """The names, and how many there are beyond them."""
    more = f" and {count - len(names):,} more" if count > len(names) else ""
    return f"{', '.join(names)}{more}" if names else "none"
