"""The verdict on the puts that one call of `route` has routed, apart from the rest of the lake."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from typing import Any, Final

from clwl_spark.mq.vocabulary import DAILY_HOPS
from clwl_spark.paths.model import Ending
from clwl_spark.paths.verdicts import Assessment, Verdict
from clwl_spark.pipeline.backlogs.basis import Basis, read_basis
from clwl_spark.pipeline.context import Context
from clwl_spark.pipeline.counts.reading import read_counts
from clwl_spark.pipeline.covered_period import CoveredPeriod, period_of
from clwl_spark.pipeline.hops.dispositions import (
    Delays,
    DispositionCounts,
    EndingCount,
    sum_dispositions,
)
from clwl_spark.pipeline.ledger.progress import BATCH
from clwl_spark.pipeline.ledger.run_record import RunSummary
from clwl_spark.pipeline.ledger.runs import DONE, newest_run
from clwl_spark.pipeline.recorded_failures import with_records
from clwl_spark.pipeline.rejections import Rejections, find_rejections
from clwl_spark.rows import Row
from clwl_spark.store.lake import Lake
from clwl_spark.tables import OUTCOMES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import HOP_LIMIT, NEWEST_PUT_TIME, OLDEST_PUT_TIME, RESTATES
from clwl_spark.tables.timestamps import format_timestamp
from clwl_spark.time_options import TimeSpan

FIRST_HOP_ONLY: Final = Assessment(
    Verdict.UNKNOWN,
    f"these counts cover only the first hop. `clwl route --hops {DAILY_HOPS}` or `clwl report` "
    "shows whether messages arrive.",
)
"""The verdict of a run that has not counted final dispositions."""
NOTHING_ROUTED: Final = Assessment(Verdict.UNKNOWN, "there were no new messages to route.")


@dataclass(frozen=True, slots=True)
class RunVerdict:
    """How the puts of some runs end.

    Attributes:
        outcomes: their first hops, of which `failed` have a reason code.
        dispositions: None if only the first hops are known.
    """

    period: CoveredPeriod = field(default_factory=CoveredPeriod)
    outcomes: int = 0
    failed: int = 0
    dispositions: DispositionCounts | None = None
    rejections: Rejections = field(default_factory=Rejections)
    basis: Basis | None = None

    @property
    def assessment(self) -> Assessment:
        """Whether the messages arrive. It is never OK if there are none."""
        routed = FIRST_HOP_ONLY if self.outcomes else None
        if self.dispositions:
            routed = self.dispositions.assessment
        elif self.failed:
            text = f"{self.failed:,} of {self.outcomes:,} puts fail, and {FIRST_HOP_ONLY.summary}"
            routed = Assessment(Verdict.HARM, text)
        return self.rejections.qualify(routed) or NOTHING_ROUTED

    @property
    def period_text(self) -> str:
        """A sentence that states which puts were routed; blank if none were."""
        times = filter(None, (self.period.first_put, self.period.last_put))
        text = " to ".join(format_timestamp(x, "seconds") for x in times)
        return text and f"Period: the puts of this run, from {text}."

    @property
    def basis_text(self) -> str:
        return self.basis.text if self.basis else ""

    def __add__(self, later: "RunVerdict") -> "RunVerdict":
        """Add a later run. Equal endings are summed, so the result does not grow with the runs."""
        both = (self, later)
        counted = [x.dispositions for x in both if x.dispositions]
        sums: dict[Ending, float] = defaultdict(float)
        for count in (y for x in counted for y in x.counts):
            sums[count.ending] += count.messages
        dispositions = DispositionCounts(
            [EndingCount("", x, None, y) for x, y in sums.items()],
            any(x.is_expected for x in counted),
            delays=sum((x.delays for x in counted), Delays()),
            unpredicted=[*{(y.qmgr, y.detail): y for x in counted for y in x.unpredicted}.values()],
            assumes_binding=all(x.assessment.verdict != Verdict.HARM for x in counted),
        )
        errors = Counter(self.rejections.by_error) + Counter(later.rejections.by_error)
        rejected = f"{errors.total():,} of the puts were rejected; see `clwl ask set-aside`."
        return RunVerdict(
            _period([y for x in both for y in (x.period.first_put, x.period.last_put)]),
            self.outcomes + later.outcomes,
            self.failed + later.failed,
            dispositions if 0 < len(counted) == sum(bool(x.outcomes) for x in both) else None,
            Rejections(errors, rejected),
            later.basis or self.basis,
        )

    def to_json(self) -> Row:
        """Return the key `run` of `clwl route --json`."""
        return {
            **(self.dispositions or DispositionCounts()).to_json(),
            **self.assessment.to_json(),
            "rejections": dict(self.rejections.by_error),
            "period": self.period.to_json(),
            "basis": self.basis.to_json() if self.basis else None,
        }


class RoutedRun(RunSummary):
    """The counts of a run, and the verdict on the puts that it routed."""

    @property
    def run(self) -> RunVerdict:
        """How the puts end. It is not a field, so that `asdict` still returns plain counts."""
        return vars(self).get("_run") or RunVerdict(outcomes=self.outcomes)

    @classmethod
    def of(cls, summary: RunSummary, run: RunVerdict) -> "RoutedRun":
        """Add a verdict to a run's counts."""
        routed = cls(**asdict(summary))
        vars(routed)["_run"] = run
        return routed

    @property
    def verdict(self) -> str:
        """Whether this run's messages arrive: `ok`, `harm` or `unknown`."""
        return self.run.assessment.verdict.value

    def to_json(self) -> dict[str, Any]:
        """Return the keys of `clwl route --json` that describe this run."""
        return {**super().to_json(), "run": self.run.to_json()}

    def __repr__(self) -> str:
        found = self.run.assessment
        counts = (
            f"Run {self.run_id}: {self.messages:,} messages, {self.outcomes:,} outcomes, "
            f"{self.rejected:,} rejected, {self.out_of_order:,} out of order."
        )
        lines = (
            found.sentence,
            found.assumption,
            self.run.basis_text,
            self.run.period_text,
            counts,
        )
        return "\n".join(filter(None, lines))


def assess_run(
    context: Context,
    summary: RunSummary,
    restated_since: datetime | None = None,
    *,
    estimates: bool = False,
) -> RunVerdict:
    """Count how a run's puts end. Only the files of their period are read.

    Args:
        restated_since: include a restatement that began after this time to add missing hops.
        estimates: use expected shares for the later hops of a run without hops.
    """
    runs = _batches(context.lake, summary, restated_since)
    routed = [x for x in runs if x[OUTCOMES.name]]
    period = _period([x[y] for x in routed for y in (OLDEST_PUT_TIME, NEWEST_PUT_TIME)])
    rejecting = [x["started_at"] for x in runs if x["rejected"]]
    verdict = RunVerdict(
        period,
        summary.outcomes,
        sum(y for x, y in summary.by_reason.items() if x != "0"),
        rejections=find_rejections(context.lake, rejecting) if rejecting else Rejections(),
    )
    has_hops = [bool(x[HOP_LIMIT]) for x in routed]
    if not (any(has_hops) or (estimates and routed)):
        return verdict
    lake = context.lake.during(TimeSpan.including(period.first_put, period.last_put))
    counts = read_counts(lake, run_ids=[x[c.RUN_ID] for x in routed])
    dispositions = sum_dispositions(counts, context.rule_set())
    period = period_of(counts.outcomes)
    return replace(
        verdict,
        period=period,
        dispositions=with_records(dispositions, counts, context.rule_set(), is_run=True),
        basis=read_basis(lake, period),
    )


def _batches(lake: Lake, summary: RunSummary, restated_since: datetime | None) -> list[Row]:
    """Return the rows of `runs` that one call has finished."""
    if summary.batch_id is None and restated_since is None:
        return []
    if (last := newest_run(lake)) is None:
        return []
    rows = []
    if (last[BATCH], last["messages"]) == (summary.batch_id, summary.messages):
        return [last]
    if summary.batch_id is not None:
        rows = lake.rows(RUNS.name, BATCH, [summary.batch_id])
        if sum(x["messages"] for x in rows) < summary.messages:  # A killed run was resumed first.
            rows += lake.rows(RUNS.name, BATCH, [summary.batch_id - 1])
    if restated_since and last[RESTATES] and last["started_at"] >= restated_since:
        rows.append(last)
    return [x for x in rows if x[c.STATUS] == DONE]


def _period(times: Sequence[datetime | None]) -> CoveredPeriod:
    known = [*filter(None, times)]
    return CoveredPeriod(first_put=min(known, default=None), last_put=max(known, default=None))
