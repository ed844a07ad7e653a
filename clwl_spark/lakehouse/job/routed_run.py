"""The account of the puts that one call of `route` has routed, apart from the rest of the lake.

A *finder* looks for one kind of doubt, and the LAKE_FINDERS are those that need no counts of paths.
"""

from collections.abc import Sequence
from dataclasses import asdict, replace
from datetime import datetime
from typing import Any, Final

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.derived import Derived, DoubtCheck, Inputs, refresh
from clwl_spark.lakehouse.runs.progress import BATCH
from clwl_spark.lakehouse.runs.run_record import RunSummary
from clwl_spark.lakehouse.runs.runs import DONE, newest_run
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.doubt import DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.missing_puts import check_volumes, recheck_volumes
from clwl_spark.lakehouse.summary.model import Account
from clwl_spark.lakehouse.summary.reading import FINDERS, LAKE_FINDERS, read_account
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
            f"Run {self.run_id}: {self.messages:,} messages, {self.outcomes:,} outcomes, "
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
    account = _read_account_of(context, runs, stores_doubts=not is_micro_batch)
    return _with_totals(account, summary)


def _read_account_of(context: Context, runs: list[Row], *, stores_doubts: bool) -> Account:
    """Return how the puts of some runs end, with the doubts about that.

    `runs` are their rows of that table. With `stores_doubts`, the lake's stored doubts are updated
    too.
    """
    # `runs` counts each run's outcomes in a column that has the name of that table.
    routed = [run for run in runs if run[OUTCOMES.name]]
    period = _period_of(routed)
    context = context.during(TimeSpan.including(period.first_put, period.last_put))

    inquiry = Inquiry(context, runs, only_runs=True)
    has_hops = any(run[HOP_LIMIT] for run in routed)
    # `check_volumes` compares the number of puts with earlier weeks, to notice missing ones.
    # `recheck_volumes` does so only if it may resolve a stored doubt about missing puts.
    inquiry = check_volumes(inquiry) if stores_doubts and has_hops else recheck_volumes(inquiry)

    # How puts end is known only from their later hops.
    if has_hops:
        account = _account_with_endings(context.lake, inquiry, routed)
    else:
        account = _account_without_endings(inquiry, period)

    if stores_doubts:
        check = DoubtCheck(inquiry, account.doubts)
        refresh(Inputs(context.lake, doubts=check), Derived.DOUBTS)
    return account


def _period_of(runs: Sequence[Row]) -> CoveredPeriod:
    """Return the period from the oldest put of some runs to their newest."""
    return CoveredPeriod.spanning(
        run[bound] for run in runs for bound in (OLDEST_PUT_TIME, NEWEST_PUT_TIME)
    )


def _account_with_endings(lake: Lake, inquiry: Inquiry, runs: Sequence[Row]) -> Account:
    """Count how the puts of some runs end, and look for all doubts about that."""
    counts = read_counts(lake, run_ids=[run[c.RUN_ID] for run in runs])
    return read_account(replace(inquiry, known_counts=counts), FINDERS.keys() - _SKIPPED_DOUBTS)


def _account_without_endings(inquiry: Inquiry, period: CoveredPeriod) -> Account:
    """Return the account of puts whose later hops are unknown, so that no endings can be counted.

    It has only their `period`, and the doubts that can be found without counts.
    """
    account = read_account(inquiry, LAKE_FINDERS.keys() - _SKIPPED_DOUBTS, counts=False)
    return replace(account, period=period)


def _with_totals(account: Account, summary: RunSummary) -> Account:
    """Return the account with the run's own counts of outcomes and failed puts."""
    # The account was limited to the run's put times only to read fewer files. The limit is removed,
    # so that it is not reported as a period that the user has asked for.
    period = replace(account.period, span=ALL_TIME)
    failed = sum(puts for reason, puts in summary.by_reason.items() if reason != _SUCCEEDED)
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

    runs = _batches_of_new_messages(lake, summary)
    is_own = restated_since and last[RESTATES] and last["started_at"] >= restated_since
    if is_own and last not in runs:
        runs.append(last)
    return [run for run in runs if run[c.STATUS] == DONE]


def _batches_of_new_messages(lake: Lake, summary: RunSummary) -> list[Row]:
    """Return the rows of `runs` for the batches whose messages a summary counts.

    That is usually one batch. If the call first finished a killed run, the summary counts more
    messages than its own batch has, and includes the previous batch.
    """
    if summary.batch_id is None:
        return []
    runs = lake.rows(RUNS.name, BATCH, [summary.batch_id])
    resumed_a_killed_run = sum(run["messages"] for run in runs) < summary.messages
    if resumed_a_killed_run:
        runs += lake.rows(RUNS.name, BATCH, [summary.batch_id - 1])
    return runs
