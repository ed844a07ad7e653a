"""The transmission queues of channels, and a switch between two, for a terminal."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from rich.console import RenderableType

from clwl_spark.cli.screen.terminal import Listing, row_of
from clwl_spark.tools.xmitq.associations import Association, shared_xmitq_warnings

if TYPE_CHECKING:
    from clwl_spark.tools.xmitq.switch import SwitchSummary


def render_xmitq_channels(
    qmgr: str, snapshot_id: str, channels: Sequence[Association]
) -> list[RenderableType]:
    title = f"Transmission queues of {qmgr}'s cluster-sender channels, snapshot {snapshot_id}"
    headings = ("channel", "to", "now", "after the next start", "why")
    return [
        Listing(headings, [_association_row(association) for association in channels], title=title),
        *(association.text for association in channels if association.text is not None),
        *shared_xmitq_warnings(channels),
    ]


def render_switch(summary: SwitchSummary, steps: Sequence[str]) -> list[RenderableType]:
    """Render the steps of a transmission queue switch, and its message counts.

    `steps` are lines of text that describe the switch.
    """
    names = ("waiting", "switched", "rebalanced", "put_on_new", "left_on_old")
    rows = [row_of(name.replace("_", " "), summary.figures[name]) for name in names]
    counts = Listing(("messages", "count"), rows, ("count",), f"Switch {summary.switch_id}")
    parts: list[RenderableType] = [*steps, counts]
    if summary.note:
        parts.append(summary.note)
    return parts


def _association_row(sender: Association) -> tuple[str, ...]:
    switch = f"{sender.next} (switch pending)" if sender.pending else sender.next
    return sender.channel, sender.remote_qmgr, sender.current or "(not known)", switch, sender.why
