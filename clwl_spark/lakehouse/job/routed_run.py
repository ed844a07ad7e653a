"""The account of the puts that one call of `route` has routed, apart from the rest of the lake."""

from dataclasses import asdict, replace
from datetime import datetime
from typing import Any, Final

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.runs.progress import BATCH
from clwl_spark.lakehouse.runs.run_record import RunSummary
from clwl_spark.lakehouse.runs.runs import DONE, newest_run
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.doubt import DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.missing_puts import check_volumes, recheck_volumes
from clwl_spark.lakehouse.summary.model import Account
from clwl_spark.lakehouse.summary.reading import FINDERS, LAKE_FINDERS, read_account
from clwl_spark.lakehouse.summary.stored import store_doubts
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import Row
from clwl_spark.tables import OUTCOMES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import HOP_LIMIT, NEWEST_PUT_TIME, OLDEST_PUT_TIME, RESTATES
from clwl_spark.time_options import ALL_TIME, TimeSpan

_SKIPPED_DOUBTS: Final = frozenset({DoubtKind.STALE})
"""A run's puts were just routed with the current snapshots, whatever is stale around them."""
_SUCCEEDED: Final = "0"
"""The reason code of a put that has not failed."""


class RoutedRun(RunSummary):
    """The counts of a run, and the verdict on the puts that it routed."""

    @property
    def run(self) -> Account:
        """How the puts end. It is not a field, so that `asdict` still returns plain counts."""
        # `of` stores the account. Without one, only the number of outcomes is known.
        return vars(self).get("_run") or Account(outcomes=self.outcomes)

    @classmethod
    def of(cls, summary: RunSummary, run: Account) -> "RoutedRun":
        """Add a verdict to a run's counts."""
        routed = cls(**asdict(summary))
        vars(routed)["_run"] = run  # The dataclass is frozen, so plain assignment fails.
        return routed

    @property
    def verdict(self) -> str:
        """Whether this run's messages arrive: `ok`, `harm` or `unknown`."""
        return self.run.assessment.verdict.value

    def to_json(self) -> dict[str, Any]:
        """Return the keys of `clwl route --json` that describe this run."""
        return {**super().to_json(), "run": self.run.to_json()}

    def __repr__(self) -> str:
        assessment = self.run.assessment
        counts = (
            f"Run {self.run_id}: {counted(self.messages, 'message')}, "
            f"{counted(self.outcomes, 'outcome')}, "
            f"{self.rejected:,} rejected, {self.out_of_order:,} out of order."
        )
        lines = (
            assessment.sentence,
            assessment.assumption,
            self.run.basis_text,
            self.run.period_text,
            counts,
        )
        return "\n".join(filter(None, lines))


def account_of_run(
    context: Context,
    summary: RunSummary,
    restated_since: datetime | None = None,
    *,
    is_micro_batch: bool = False,
) -> Account:
    """Count how a run's puts end. Only the files of their period are read.

    Args:
        restated_since: include a restatement that began after this time to add missing hops.
        is_micro_batch: do not update the stored doubts, which is too much for every small batch.
    """
    runs = _batches(context.lake, summary, restated_since)
    if not runs:
        return Account()
    # `runs` counts each run's outcomes in a column that has the name of that table.
    routed = [run for run in runs if run[OUTCOMES.name]]
    period = CoveredPeriod.spanning(
        run[bound] for run in routed for bound in (OLDEST_PUT_TIME, NEWEST_PUT_TIME)
    )
    context = context.during(TimeSpan.including(period.first_put, period.last_put))
    inquiry = Inquiry(context, runs, only_runs=True)

    # How puts end is known only from their later hops.
    if any(run[HOP_LIMIT] for run in routed):
        inquiry = recheck_volumes(inquiry) if is_micro_batch else check_volumes(inquiry)
        counts = read_counts(context.lake, run_ids=[run[c.RUN_ID] for run in routed])
        kinds = FINDERS.keys() - _SKIPPED_DOUBTS
        account = read_account(replace(inquiry, known_counts=counts), kinds)
        # The put times were a limit only to read fewer files. The user has not asked for them.
        period = replace(account.period, span=ALL_TIME)
    else:
        inquiry = recheck_volumes(inquiry)
        account = read_account(inquiry, LAKE_FINDERS.keys() - _SKIPPED_DOUBTS, counts=False)
    if not is_micro_batch:
        store_doubts(inquiry, account.doubts)
    failed = sum(summary.by_reason.values()) - summary.by_reason.get(_SUCCEEDED, 0)
    return replace(account, period=period, outcomes=summary.outcomes, failed=failed)


def _batches(lake: Lake, summary: RunSummary, restated_since: datetime | None) -> list[Row]:
    """Return the rows of `runs` for the batches that one call of `route` has finished.

    Besides the batch in `summary`, those can be a killed one that it resumed, and a restatement
    that began at `restated_since` or later.
    """
    if summary.batch_id is None and restated_since is None:
        return []
    last = newest_run(lake)
    if last is None:
        return []
    # Usually the call has routed just one batch, which is the newest.
    if last[BATCH] == summary.batch_id and last["messages"] == summary.messages:
        return [last]

    runs: list[Row] = []
    if summary.batch_id is not None:
        runs = lake.rows(RUNS.name, BATCH, [summary.batch_id])
        # If the call first finished a killed run, the summary counts that batch's messages too.
        if sum(run["messages"] for run in runs) < summary.messages:
            runs += lake.rows(RUNS.name, BATCH, [summary.batch_id - 1])
    is_own = restated_since and last[RESTATES] and last["started_at"] >= restated_since
    if is_own and last not in runs:
        runs.append(last)
    return [run for run in runs if run[c.STATUS] == DONE]
