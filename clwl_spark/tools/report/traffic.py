"""Summarise the routed messages: over time, by put and by failure."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from pyspark.sql import functions as F

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.dispositions import DispositionCounts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.reading import ACCOUNT_TABLES
from clwl_spark.mq.text.lists import join_names
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import Row, json_list, optional_json
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import OUTCOMES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import WEIGHT
from clwl_spark.tools.diagnose.result import Diagnosis
from clwl_spark.tools.report.history import History, read_history, routed_endings
from clwl_spark.tools.report.lake_paths import snapshot_paths
from clwl_spark.tools.report.page import why_rejected
from clwl_spark.tools.report.published import published

_MAX_PUTS: Final = 10_000
_LISTED_REFUSALS: Final = 20


def busiest_puts(context: Context) -> list[Row]:
    """Return the senders and names with the most routed messages, until the lake changes."""

    def read() -> list[Row]:
        if not context.lake.exists(OUTCOMES.name):
            return []
        put = (c.QMGR, c.OBJECT_NAME, c.OBJECT_TYPE, c.OBJECT_QMGR)
        messages = F.round(F.sum(WEIGHT)).cast("bigint").alias(WEIGHT)
        sums = published(context.lake, "traffic").groupBy(*put).agg(messages)
        return to_arrow(sums.orderBy(F.desc(WEIGHT), *put).limit(_MAX_PUTS)).to_pylist()

    return context.cached("busiest puts", ACCOUNT_TABLES, read)


def count_rejected(lake: Lake) -> dict[str, int]:
    """Count the period's rejected messages by error, most frequent first."""
    if not lake.exists(REJECTED_MESSAGES.name):
        return {}
    error = F.coalesce(c.ERROR, F.lit("")).alias(c.ERROR)
    counts = lake.read(REJECTED_MESSAGES.name).groupBy(error).agg(F.count("*").alias(WEIGHT))
    return dict(counts.orderBy(F.desc(WEIGHT), c.ERROR).collect())


@dataclass(frozen=True, slots=True)
class WholePaths:
    """The lake's outcomes, how their messages finally end, and the latest snapshot's diagnosis.

    The explorer, the report and the demo all take their verdict on traffic from here. `job_verdict`
    is that of the daily job which writes the report.
    """

    history: History
    rejected: Mapping[str, int] = field(default_factory=dict)
    job_verdict: Assessment | None = None

    @property
    def dispositions(self) -> DispositionCounts:
        return self.history.routed.counts

    @property
    def diagnosis(self) -> Diagnosis | None:
        """The diagnosis of the latest valid snapshot, if there is one."""
        return self.history.present.diagnosis if self.history.present else None

    @property
    def causes(self) -> list[Finding]:
        """The causes of delivery problems in the latest snapshot, most important first."""
        return self.diagnosis.causes if self.diagnosis else []

    @property
    def _ranked(self) -> DispositionCounts:
        """The counts of how messages end, with extra data that puts the worst causes first.

        The extra data is the backlog that the diagnosis saw at each faulty object. It changes only
        the order of the causes, and no count.
        """
        # `held` counts the messages that were seen waiting or dead-lettered. Reversing makes the
        # highest-ranking cause of each object win in the dict.
        backlogs = {cause.object: cause.held for cause in reversed(self.causes)}
        return replace(self.dispositions, backlogs=backlogs)

    @property
    def assessment(self) -> Assessment:
        """The verdict (ok, harm or unknown) on whether the routed messages arrive.

        If only the latest configuration snapshot shows harm, its verdict is returned instead.
        """
        # The account adds its doubts and accepted failures to what the counts show.
        routed = self.history.account.with_counts(self._ranked).assessment
        if self.diagnosis and self.diagnosis.assessment.verdict == Verdict.HARM != routed.verdict:
            now = self.diagnosis.assessment
            snapshot_id = self.diagnosis.snapshot_id
            return replace(now, summary=f"in the latest snapshot, {snapshot_id}, {now.summary}")
        return routed

    @property
    def now(self) -> Assessment:
        """The verdict on the present, where a repaired cause is no harm, or the job's if worse."""
        now = self.history.now(self.assessment)
        return min(now, self.job_verdict or now, key=lambda each: [*Verdict].index(each.verdict))

    def history_json(self) -> Row:
        """Return JSON on the period, its doubts and timeline, and the verdict on the present."""
        return {
            "period": self.history.routed.period.to_json(),
            "now": self.now.to_json(),
            "doubts": json_list(self.history.doubts),
            "history": self.history.to_json(),
        }

    def to_json(self) -> Row:
        by_cause = []
        # A root cause's row is its first ending, with the messages and queue managers of all.
        for problems in self._ranked.by_cause:
            endings, amounts = zip(*problems, strict=True)
            qmgrs = join_names(ending.qmgr for ending in endings)
            by_cause.append(endings[0].to_json() | {"messages": sum(amounts), "qmgrs": qmgrs})
        counts = self.dispositions.to_json() | {"problems_by_cause": by_cause}
        latest = self.history_json() | {"diagnosis": optional_json(self.diagnosis)}
        # Only the pages list healthy puts. The JSON of `clwl report` names those with a problem.
        puts = self.history.busiest_puts()
        latest["history"] |= {"puts": puts}
        refusals = self.history.refusals()
        first_hops = {
            "outcomes": self.history.routed.outcomes,
            "failed": sum(refusal[WEIGHT] for refusal in refusals),
            "failures": refusals[:_LISTED_REFUSALS],
            "rejected": dict(self.rejected),
            "why_rejected": {error: why_rejected(error) for error in self.rejected},
            "puts": puts,
        }
        return first_hops | counts | self.assessment.to_json() | latest


def whole_path_traffic(context: Context) -> WholePaths:
    """Return routed message counts by final fate, and the latest configuration's faults."""
    rejected = context.cached("rejected", ACCOUNT_TABLES, lambda: count_rejected(context.lake))
    return WholePaths(period_history(context), rejected)


def period_history(context: Context) -> History:
    """Return the period's messages and causes. They are cached until the lake changes."""
    if not context.lake.exists(OUTCOMES.name):
        return History()
    latest = latest_snapshot(context.lake)

    def read() -> History:
        paths = snapshot_paths(context, latest) if latest else None
        return read_history(context, routed_endings(context), paths)

    # The result depends on the workload exit and the algorithm, so they are part of the key.
    key = ("history", context.settings.exit, context.settings.algorithm)
    return context.cached(key, ACCOUNT_TABLES, read)


def latest_snapshot(lake: Lake) -> str:
    """Return the ID of the snapshot that commands use by default; blank if none is valid."""
    catalog = snapshot_catalog(lake, or_empty=True)
    return catalog.chosen(None) if catalog.valid else ""
