"""The results of `xmitq` as text."""

from collections.abc import Sequence

from rich.console import RenderableType

from clwl_spark.present.listing import Listing
from clwl_spark.studies.switch.associations import Association
from clwl_spark.studies.switch.beside import beside_sentences
from clwl_spark.studies.switch.simulate import SwitchSummary


def render_channels(
    qmgr: str, snapshot_id: str, channels: Sequence[Association]
) -> list[RenderableType]:
    """Render one row per channel and remote queue manager, followed by notes."""
    title = f"Transmission queues of {qmgr}'s cluster-sender channels, snapshot {snapshot_id}"
    headings = ("channel", "to", "now", "after the next start", "why")
    return [
        Listing(headings, [_cells(x) for x in channels], title=title),
        *(x.text for x in channels if x.text is not None),
        *beside_sentences((x.channel, x.beside) for x in channels),
    ]


def render_switch(summary: SwitchSummary, steps: Sequence[str]) -> list[RenderableType]:
    """Render the steps of a switch and its message counts."""
    return [*steps, _counts(summary), *([summary.note] if summary.note else [])]


def _cells(x: Association) -> tuple[str, ...]:
    switch = f"{x.next} (switch pending)" if x.pending else x.next
    return x.channel, x.remote_qmgr, x.current or "(not known)", switch, x.why


def _counts(summary: SwitchSummary) -> Listing:
    names = ("waiting", "switched", "rebalanced", "put_on_new", "left_on_old")
    rows = [(name.replace("_", " "), f"{summary.figures[name]:,}") for name in names]
    return Listing(("messages", "count"), rows, ("count",), f"Switch {summary.switch_id}")
