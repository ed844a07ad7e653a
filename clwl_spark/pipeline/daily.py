"""The daily job, from the day's files to one verdict.

Every step stores its result once, so the job can be killed and repeated at any point. The steps
that are also commands come from `commands/daily.py`, which knows the user's options.
"""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Final, NamedTuple, Protocol

from clwl_spark.mq.vocabulary import DAILY_HOPS
from clwl_spark.pipeline.account.doubt import Doubt, DoubtKind
from clwl_spark.pipeline.account.inquiry import Inquiry
from clwl_spark.pipeline.account.missing_puts import check_volumes
from clwl_spark.pipeline.account.model import Account
from clwl_spark.pipeline.account.reading import LAKE_FINDERS, find_doubts, read_account
from clwl_spark.pipeline.account.stored import store_doubts
from clwl_spark.pipeline.context import Context
from clwl_spark.pipeline.events.periods import snapshot_periods
from clwl_spark.pipeline.hops.coverage import hop_limit
from clwl_spark.pipeline.ledger.journal import Changes, open_journal, unreported_changes
from clwl_spark.pipeline.ledger.run_record import RunSummary
from clwl_spark.pipeline.maintenance.restate import route_with_hops
from clwl_spark.pipeline.route_lake import lake_route_options
from clwl_spark.store.lake import Lake
from clwl_spark.store.sizing import sized_for_counts
from clwl_spark.tables import (
    CAPTURE_TIMES,
    CONFIG_EVENTS,
    EVENT_MARKS,
    GATE_RESULTS,
    HOP_ENDINGS,
    LOADS,
    MESSAGES,
    OBSERVED_ROUTES,
    SNAPSHOTS,
    STATUS_EVENTS,
)
from clwl_spark.tables.backlogs import HELD_PATHS
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import ALL_TIME, TimeSpan

_READ_WHOLE: Final = (
    SNAPSHOTS,
    CAPTURE_TIMES,
    LOADS,
    GATE_RESULTS,
    HOP_ENDINGS,
    STATUS_EVENTS,
    CONFIG_EVENTS,
    EVENT_MARKS,
    HELD_PATHS,
)
"""These tables gain a small file a day, and every job opens all of their files."""

NamedStep = Callable[[Context, str], AbstractContextManager[Context]]
"""Runs a block as one step of the job, under a name."""


class Commands(Protocol):
    """The steps that are also commands. They keep their own results."""

    def ingest(self, context: Context) -> str | None:
        """Store the day's captures as a snapshot, and return its name if there are any."""

    def validate_snapshots(self, context: Context) -> None:
        """Run the gates on new snapshots, and quarantine the broken ones."""

    def load(self, context: Context) -> None:
        """Store the new puts, records and events."""

    def review_retirements(self, context: Context) -> None:
        """Ingest again if a queue manager that seemed retired has put messages since."""

    def restate(self, context: Context) -> None:
        """Refresh the derived results that late input has made stale."""

    def explain(self, inquiry: Inquiry, account: Account) -> None:
        """List the causes and outages behind the account."""

    def validate_outcomes(self, context: Context, span: TimeSpan) -> None:
        """Run the gates on the results of a period."""

    def report(self, context: Context, span: TimeSpan) -> None:
        """Write the report on a period."""

    def failed_steps(self) -> Sequence[Doubt]:
        """Return a doubt for each validation that did not pass, and for a load that failed."""


@dataclass(frozen=True, slots=True)
class Scope:
    """The value of --since.

    Attributes:
        span: the period of a time or an age.
        includes_changes: it is an age or `changed`, so it covers whatever the job changes.
    """

    span: TimeSpan = ALL_TIME
    includes_changes: bool = False

    def checked(self, changes: Changes) -> TimeSpan:
        """Return the period of the gates and the report."""
        if not (self.includes_changes and changes.since):
            return self.span
        if self.span.since and self.span.since < changes.since:
            return self.span
        return changes.span

    def judged(self, changes: Changes) -> TimeSpan:
        """Return the period of the verdict."""
        return self.checked(changes) if self.span else changes.span


class JobResult(NamedTuple):
    """The account of a job.

    Attributes:
        changes: pass them to `record_reported` once the user has the verdict. It is None if the
            verdict leaves some of them out.
    """

    account: Account
    routed: RunSummary | None = None
    changes: Changes | None = None


def run_daily_job(
    context: Context, commands: Commands, scope: Scope, hops: int | None, step: NamedStep
) -> JobResult:
    """Store the day's input, bring the results up to date, and account for what has changed."""
    with step(context, "ingest") as current:
        ingested = commands.ingest(current)
    with step(context, "validate") as current:
        commands.validate_snapshots(current)
    with step(context, "load") as current:
        commands.load(current)
        commands.review_retirements(current)
    if not context.lake.exists(MESSAGES.name):
        return JobResult(Account(doubts=commands.failed_steps()))

    with step(context, "route") as current:
        open_journal(current.lake)
        hops = hops or max(DAILY_HOPS, hop_limit(current.lake))
        routed = route_with_hops(current.lake, lake_route_options(current), hops, current.progress)
    with step(context, "restate") as current:
        commands.restate(current)
        _compact_small_tables(current.lake)

    # The account comes before the gates, which read its stored doubts.
    with step(context, "summary") as current:
        changes = unreported_changes(current.lake)
        judged = scope.judged(changes)
        # Without a routed put there is no period, and only the runs' rejects are left to report.
        has_period = bool(judged or changes.since)
        inquiry = Inquiry(current.during(judged), changes.runs, only_runs=not has_period)
        inquiry = check_volumes(inquiry, expects_puts=True)
        with sized_for_counts(inquiry.lake, OBSERVED_ROUTES):
            account = _account_of_job(inquiry, changes, ingested)
            commands.explain(inquiry, account)
    with step(context, "validate outcomes") as current:
        commands.validate_outcomes(current, scope.checked(changes))
    with step(context, "report") as current:
        commands.report(current, scope.checked(changes))

    is_covered = not (changes.since and judged.since and changes.since < judged.since)
    explained = {doubt.subject for doubt in account.doubts if doubt.kind == DoubtKind.QUARANTINED}
    failed_steps = [doubt for doubt in commands.failed_steps() if doubt.subject not in explained]
    account = account.with_doubts(failed_steps)
    return JobResult(account, routed, changes if is_covered else None)


def _compact_small_tables(lake: Lake) -> None:
    for table in _READ_WHOLE:
        lake.backend.compact_small_files(table.name)


def _account_of_job(inquiry: Inquiry, changes: Changes, ingested: str | None) -> Account:
    """Read and store the period's account, and add the doubts about other times that are new."""
    if inquiry.only_runs:
        account = Account(doubts=find_doubts(inquiry, LAKE_FINDERS))
    else:
        account = read_account(inquiry)
    found_at = store_doubts(inquiry, account.doubts, _unjudged_before(inquiry, ingested))
    if not changes.found_after:
        return account
    known = {doubt.key for doubt in account.doubts}
    new = [doubt for doubt, time in found_at.items() if time > changes.found_after]
    return account.with_doubts(
        [doubt for doubt in new if doubt.key not in known and not doubt.span.overlaps(inquiry.span)]
    )


def _unjudged_before(inquiry: Inquiry, ingested: str | None) -> TimeSpan | None:
    """Return the time between the job's capture and the previous one that its verdict omits.

    A change without a time leaves the results of that time as they are, but can put them in doubt.
    """
    periods = snapshot_periods(inquiry.whole_lake).values()
    by_next = {period.next.snapshot_id: period for period in periods if period.next}
    if not (by_next and inquiry.span.since):
        return None
    period = by_next.get(ingested or "") or list(by_next.values())[-1]
    since = from_epoch_micros(period.start)
    until = min(from_epoch_micros(period.end), inquiry.span.since)
    return TimeSpan(since, until) if since < until else None
