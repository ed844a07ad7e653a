"""The summary of a routing run for a terminal."""

from collections.abc import Mapping, Sequence
from typing import Any

from rich.console import Group
from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing, count_table
from clwl_spark.lakehouse.runs.run_record import RunSummary
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import reason_text


def run_summary_table(summary: RunSummary) -> Group:
    reasons = sorted((int(reason), count) for reason, count in summary.by_reason.items())
    counts = {
        "messages": summary.messages,
        "outcomes": summary.outcomes,
        **{f"  {reason_text(reason)}": count for reason, count in reasons},
        "rejected": summary.rejected,
        "out of order": summary.out_of_order,
    }
    # The lower limit on the seconds avoids a division by zero.
    speed = counted(round(summary.messages / max(summary.seconds, 1e-3)), "message")
    cost = (
        f"{summary.seconds:,.1f} seconds, {speed} per second; largest Python worker "
        f"{summary.worker_peak_mib:,.0f} MiB"
    )
    return Group(count_table(f"Run {summary.run_id}", counts), Text(cost, "dim"))


def hops_table(hops: Sequence[Mapping[str, Any]]) -> Listing:
    rows = []
    for hop in hops:
        ends = ", ".join(f"{end} {count:,}" for end, count in hop["ends"].items())
        rows.append((str(hop["hop"]), f"{hop['messages']:,}", ends))
    return Listing(("hop", "messages", "result at this hop"), rows, ("hop", "messages"))
