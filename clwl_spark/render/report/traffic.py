"""Summarise the routed messages: over time, by channel, by put and by failure."""

from collections import Counter
from dataclasses import asdict, dataclass, field, replace
from typing import Final

from pyspark.sql import functions as F

from clwl_spark.analyses.diagnose.estate import diagnose_snapshot
from clwl_spark.analyses.diagnose.result import Diagnosis
from clwl_spark.paths.verdicts import Assessment, Verdict
from clwl_spark.pipeline.context import SNAPSHOT_TABLES, Context
from clwl_spark.pipeline.hops.dispositions import DispositionCounts, count_dispositions
from clwl_spark.render.report.aggregate import COUNT, NothingRoutedError, sum_outcomes
from clwl_spark.render.report.data import Failures, FlowSeries
from clwl_spark.render.report.reading import (
    LISTED_PUTS,
    busiest_puts,
    latest_snapshot,
    messages_over_time,
    outcome_counts,
    read_failures,
)
from clwl_spark.rows import Row
from clwl_spark.store.lake import Lake
from clwl_spark.tables import HOP_ENDINGS, HOPS, OUTCOMES, REJECTED_MESSAGES, XMITQ_LINKS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import SECOND, format_timestamp, from_epoch_micros
from clwl_spark.text.lists import join_names

_MAX_PUTS: Final = 10_000


@dataclass(frozen=True, slots=True)
class Traffic:
    """The lake's outcomes, in all snapshots. It is empty if nothing was routed.

    Attributes:
        failed: the number of outcomes with a reason code.
        over_time: outcomes per time bucket and destination.
        by_channel: outcomes per (sender, channel, destination).
        puts: the busiest combinations of sender and object, busiest first.
        failures: the most frequent failures.
    """

    outcomes: int = 0
    failed: int = 0
    over_time: FlowSeries = field(default_factory=FlowSeries)
    by_channel: Counter[tuple[str, str, str]] = field(default_factory=Counter)
    puts: tuple[Row, ...] = ()
    failures: Failures = field(default_factory=Failures)

    def to_json(self) -> Row:
        """Return the routed messages' totals, time series, busiest puts and failures as JSON."""
        counts = sorted(self.over_time.counts.items(), key=lambda item: item[0][0])
        return {
            "outcomes": self.outcomes,
            "failed": self.failed,
            "rejected": dict(self.failures.rejected),
            "bucket_seconds": self.over_time.width / SECOND,
            "destinations": list(self.over_time.destinations),
            "over_time": [
                {
                    "from": format_timestamp(from_epoch_micros(start)),
                    c.DEST_QMGR: dest,
                    "messages": count,
                }
                for (start, dest), count in counts
            ],
            "puts": list(self.puts[:LISTED_PUTS]),
            "failures": [asdict(x) for x in self.failures.rows],
        }


def first_hop_traffic(context: Context) -> Traffic:
    """Return cached counts of the routed messages by time, channel, put and failure."""
    tables = (OUTCOMES.name, REJECTED_MESSAGES.name)
    return context.cached("traffic", tables, lambda: _aggregate_outcomes(context.lake))


@dataclass(frozen=True, slots=True)
class WholePaths:
    """The lake's outcomes, how their messages finally end, and the latest snapshot's diagnosis.

    The explorer, the report and the demo all take their verdict on traffic from here.
    """

    first_hops: Traffic
    dispositions: DispositionCounts
    diagnosis: Diagnosis | None = None

    @property
    def _ranked(self) -> DispositionCounts:
        """Routed message counts by final fate, with observed backlogs added to rank the faults."""
        causes = self.diagnosis.causes if self.diagnosis else []
        return replace(self.dispositions, backlogs={x.object: x.held for x in reversed(causes)})

    @property
    def assessment(self) -> Assessment:
        """The verdict (ok, harm or unknown) on whether the routed messages arrive.

        If only the latest configuration snapshot shows harm, its verdict is returned instead.
        """
        routed = self._ranked.assessment_with(self.first_hops.failures.rejected)
        if self.diagnosis and self.diagnosis.assessment.verdict == Verdict.HARM != routed.verdict:
            now, name = self.diagnosis.assessment, self.diagnosis.snapshot_id
            return replace(now, summary=f"in the latest snapshot, {name}, {now.summary}")
        return routed

    def to_json(self) -> Row:
        """Return the routed messages' counts, final results, problems and verdict as JSON."""
        by_cause = [
            x[0][0].to_json()
            | {"messages": sum(n for _, n in x), "qmgrs": join_names(y.qmgr for y, _ in x)}
            for x in self._ranked.by_cause
        ]
        counts = self.dispositions.to_json() | {"problems_by_cause": by_cause}
        return self.first_hops.to_json() | counts | self.assessment.to_json()


def whole_path_traffic(context: Context) -> WholePaths:
    """Return routed message counts by final fate, and the latest configuration's faults."""
    first_hops = first_hop_traffic(context)
    if not first_hops.outcomes:
        return WholePaths(first_hops, DispositionCounts())
    key = ("dispositions", context.settings.exit, context.settings.algorithm)
    tables = (*SNAPSHOT_TABLES, OUTCOMES.name, HOPS.name, HOP_ENDINGS.name, XMITQ_LINKS.name)
    counts = context.cached(
        key, tables, lambda: count_dispositions(context.lake, context.rule_set())
    )
    latest = latest_snapshot(context.lake)
    diagnosis = diagnose_snapshot(context, latest) if latest else None
    return WholePaths(first_hops, counts, diagnosis)


def _aggregate_outcomes(lake: Lake) -> Traffic:
    """Count routed messages by time, channel, put and failure; empty if nothing is routed."""
    if not lake.exists(OUTCOMES.name):
        return Traffic()
    try:
        aggregate = sum_outcomes(lake)
    except NothingRoutedError:
        return Traffic()
    messages = F.sum(COUNT).alias("messages")
    sent = aggregate.rows.where(F.col(c.CHANNEL).isNotNull() & ~F.col(c.IS_LOCAL))
    channels = sent.groupBy(c.QMGR, c.CHANNEL, c.DEST_QMGR).agg(messages).collect()
    outcomes, failed = outcome_counts(aggregate)
    return Traffic(
        outcomes,
        failed,
        messages_over_time(aggregate),
        Counter({(qmgr, channel, dest): count for qmgr, channel, dest, count in channels}),
        busiest_puts(aggregate, _MAX_PUTS),
        read_failures(lake, aggregate, failed),
    )
