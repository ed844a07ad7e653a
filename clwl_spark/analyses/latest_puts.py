"""The verdict on a lake's most recently routed puts.

They are found from `runs`, so a job that is retried after routing reports the same puts.
"""

from dataclasses import replace

from clwl_spark.pipeline.backlogs.basis import read_basis
from clwl_spark.pipeline.context import Context
from clwl_spark.pipeline.counts.reading import read_counts
from clwl_spark.pipeline.covered_period import covered_period
from clwl_spark.pipeline.hops.dispositions import sum_dispositions
from clwl_spark.pipeline.ledger.progress import BATCH
from clwl_spark.pipeline.ledger.runs import DONE
from clwl_spark.pipeline.recorded_failures import with_records
from clwl_spark.pipeline.rejections import find_rejections
from clwl_spark.pipeline.run_verdict import RunVerdict
from clwl_spark.rows import Row
from clwl_spark.store.lake import Lake
from clwl_spark.tables import RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import OLDEST_PUT_TIME, RESTATES
from clwl_spark.time_options import TimeSpan


def assess_latest_puts(context: Context, new_messages: int, span: TimeSpan) -> RunVerdict:
    """Count how the puts end, from the earliest one that the latest runs routed or restated.

    Args:
        new_messages: how many the caller has just routed, which may have taken several runs.
        span: the period to count instead, if it has a limit.
    """
    lake, is_latest = context.lake, not span
    if span:
        verdict = RunVerdict(rejections=find_rejections(lake.during(span)))
    else:
        runs = _latest_runs(lake, new_messages)
        starts = [x["started_at"] for x in runs if x["rejected"]]
        verdict = RunVerdict(rejections=find_rejections(lake, starts)) if starts else RunVerdict()
        if not (times := [x[OLDEST_PUT_TIME] for x in runs if x["outcomes"]]):
            return verdict
        span = TimeSpan(min(times) if all(times) else None)  # Early releases stored no time.
    lake = lake.during(span)
    rows, rules = read_counts(lake), context.rule_set()
    counts = with_records(sum_dispositions(rows, rules), rows, rules, is_run=is_latest)
    period = covered_period(lake)
    return replace(
        verdict,
        period=period,
        basis=read_basis(lake, period),
        dispositions=counts if counts.totals else None,
    )


def _latest_runs(lake: Lake, new_messages: int) -> list[Row]:
    """Return the last runs that together routed so many new messages, and later restatements."""
    names = [
        BATCH,
        c.STATUS,
        RESTATES,
        OLDEST_PUT_TIME,
        "started_at",
        "messages",
        "outcomes",
        "rejected",
    ]
    runs, missing = [], max(new_messages, 1)
    for run in reversed(lake.in_memory(RUNS.name, names=names).sort_by(BATCH).to_pylist()):
        if missing > 0 and run[c.STATUS] == DONE:
            runs.append(run)
            missing -= 0 if run[RESTATES] else run["messages"]
    return runs
