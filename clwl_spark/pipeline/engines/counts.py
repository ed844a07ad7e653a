"""The counts of a run, whichever engine has routed its blocks."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

from clwl_spark.pipeline.ledger.run_record import Run, RunSummary
from clwl_spark.routing.output.block_results import TIMES
from clwl_spark.routing.output.unpack import figures


def counted(run: Run, figures_of_blocks: Iterable[str]) -> RunSummary:
    """Outcomes of a run by what its blocks say of themselves (`block_results.RoutedBlock`)."""
    reasons: Counter[str] = Counter()
    totals: Counter[str] = Counter()
    peak = 0.0
    for text in figures_of_blocks:
        counts = figures(text)
        reasons.update(counts.get("by_reason", {}))
        totals["outcomes"] += counts.get("outcomes", 0)
        totals["out_of_order"] += counts.get("out_of_order", 0)
        totals["own_opens"] += counts.get("own_opens", 0)
        peak = max(peak, counts.get("peak_mib", 0.0))
    return RunSummary(
        run.run_id,
        outcomes=totals["outcomes"],
        out_of_order=totals["out_of_order"],
        own_opens=totals["own_opens"],
        by_reason=dict(sorted(reasons.items())),
        snapshots=[x.snapshot_id for x in run.pins],
        worker_peak_mib=round(peak, 1),
        batch_id=run.batch_id,
    )


def with_put_times(run: Run, figures_of_blocks: Iterable[str]) -> Run:
    """Return the run with the put times that its buckets report."""
    times = [x[TIMES] for x in map(figures, figures_of_blocks) if TIMES in x]
    if not times:
        return run
    newest, overtaken, _, oldest = zip(*times, strict=True)
    return replace(
        run, oldest_put_time=min(oldest), newest_put_time=max(newest), stale_from=min(overtaken)
    )
