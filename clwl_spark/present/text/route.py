"""The summary of a routing run."""

from collections.abc import Mapping, Sequence
from typing import Any

from rich.table import Table

from clwl_spark.mq import vocabulary as v
from clwl_spark.pipeline.ledger.run_record import RunSummary
from clwl_spark.present.listing import count_table


def summary_table(summary: RunSummary) -> Table:
    """A run's figures, the outcomes by reason."""
    reasons = sorted((int(x), count) for x, count in summary.by_reason.items())
    counts = {
        "messages": summary.messages,
        "outcomes": summary.outcomes,
        **{f"  {v.reason_text(x)}": count for x, count in reasons},
        "rejected": summary.rejected,
        "out of order": summary.out_of_order,
        "seconds": f"{summary.seconds:,.1f}",
        "messages per second": round(summary.messages / max(summary.seconds, 1e-3)),
        "engine": summary.engine,
        "largest Python worker, MiB": round(summary.worker_peak_mib),
    }
    return count_table(f"Run {summary.run_id}", counts)


def hops_table(figures: Sequence[Mapping[str, Any]]) -> Table:
    """How many messages took each hop, and how their ways end there (`journeys.hop_figures`)."""
    table = Table(title="Hops", title_justify="left")
    table.add_column("Hop", justify="right")
    table.add_column("Messages", justify="right")
    table.add_column("Result at this hop")
    for row in figures:
        ends = ", ".join(f"{end} {count:,}" for end, count in row["ends"].items())
        table.add_row(str(row["hop"]), f"{row['messages']:,}", ends)
    return table
