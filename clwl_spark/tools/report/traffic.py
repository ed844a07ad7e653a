"""Summarise the routed messages: over time, by put and by failure."""

from dataclasses import asdict, dataclass, field, replace
from typing import Final

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.dispositions import DispositionCounts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.reading import ACCOUNT_TABLES
from clwl_spark.mq.text.lists import join_names
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import Row, json_list, optional_json
from clwl_spark.tables import HOPS, OUTCOMES, REJECTED_MESSAGES
from clwl_spark.tables.backlogs import HELD_COUNTS
from clwl_spark.tools.diagnose.result import Diagnosis
from clwl_spark.tools.report.aggregate import NothingRoutedError, sum_choices
from clwl_spark.tools.report.data import Failures
from clwl_spark.tools.report.history import History, read_history, routed_endings
from clwl_spark.tools.report.lake_paths import snapshot_paths
from clwl_spark.tools.report.reading import (
    LISTED_PUTS,
    busiest_puts,
    latest_snapshot,
    outcome_counts,
    read_failures,
)

_MAX_PUTS: Final = 10_000


@dataclass(frozen=True, slots=True)
class Traffic:
    """The period's first hops, in all snapshots. It is empty if nothing was routed.

    Attributes:
        failed: the number of outcomes with a reason code.
        puts: the busiest combinations of sender and object, busiest first.
        failures: the most frequent failures.
    """

    outcomes: int = 0
    failed: int = 0
    puts: tuple[Row, ...] = ()
    failures: Failures = field(default_factory=Failures)

    def to_json(self) -> Row:
        return {
            "outcomes": self.outcomes,
            "failed": self.failed,
            "rejected": dict(self.failures.rejected),
            "puts": list(self.puts[:LISTED_PUTS]),
            "failures": [asdict(failure) for failure in self.failures.rows],
        }


def first_hop_traffic(context: Context) -> Traffic:
    """Return cached counts of the routed messages by put and failure."""
    tables = (OUTCOMES.name, HOPS.name, HELD_COUNTS.name, REJECTED_MESSAGES.name)
    return context.cached("traffic", tables, lambda: _aggregate_outcomes(context.lake))


@dataclass(frozen=True, slots=True)
class WholePaths:
    """The lake's outcomes, how their messages finally end, and the latest snapshot's diagnosis.

    The explorer, the report and the demo all take their verdict on traffic from here. `job_verdict`
    is that of the daily job which writes the report.
    """

    first_hops: Traffic
    dispositions: DispositionCounts
    diagnosis: Diagnosis | None = None
    history: History = field(default_factory=History)
    job_verdict: Assessment | None = None

    @classmethod
    def of(cls, first_hops: Traffic, history: History) -> "WholePaths":
        """Combine the counts of the first hop with those of the whole paths."""
        diagnosis = history.present.diagnosis if history.present else None
        return cls(first_hops, history.routed.counts, diagnosis, history)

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
        latest["history"] |= {"puts": self.history.busiest_puts()}
        return self.first_hops.to_json() | counts | self.assessment.to_json() | latest


def whole_path_traffic(context: Context) -> WholePaths:
    """Return routed message counts by final fate, and the latest configuration's faults."""
    return WholePaths.of(first_hop_traffic(context), period_history(context))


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


def _aggregate_outcomes(lake: Lake) -> Traffic:
    if not lake.exists(OUTCOMES.name):
        return Traffic()
    try:
        aggregate = sum_choices(lake).first_hops
    except NothingRoutedError:
        return Traffic()
    outcomes, failed = outcome_counts(aggregate)
    return Traffic(
        outcomes,
        failed,
        busiest_puts(aggregate, _MAX_PUTS),
        read_failures(lake, aggregate, failed),
    )
