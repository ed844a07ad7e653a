"""The step `summary`: the account of the puts that the job has changed, and its causes.

An *account* says how the puts of a period end, and has the doubts about that. Its `dispositions`
are the counts, and None if no path was followed to its end. An *inquiry* is the period that is
read, with a cache. `Changes` are the results that have changed since the last job's verdict.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from clwl_spark.job.failures import Failure, list_failures
from clwl_spark.job.load import LoadResult
from clwl_spark.paths.model import Put
from clwl_spark.pipeline.account.doubt import DoubtKind
from clwl_spark.pipeline.account.inquiry import Inquiry
from clwl_spark.pipeline.account.missing_puts import check_volumes
from clwl_spark.pipeline.account.model import Account
from clwl_spark.pipeline.account.reading import LAKE_FINDERS, read_account
from clwl_spark.pipeline.account.tolerance import store_first_causes
from clwl_spark.pipeline.context import Context
from clwl_spark.pipeline.derived import Derived, DoubtCheck, Inputs, refresh
from clwl_spark.pipeline.events.periods import snapshot_periods
from clwl_spark.pipeline.ledger.journal import Changes
from clwl_spark.store.sizing import sized_for_counts
from clwl_spark.tables import OBSERVED_ROUTES
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import TimeSpan

if TYPE_CHECKING:
    from clwl_spark.render.questions.asking import QueryAnswer

_MAX_CAUSES: Final = 1_000


class Summary(NamedTuple):
    """An account, with the answers of the queries that explain it, where they are needed."""

    account: Account
    causes: QueryAnswer | None
    outages: QueryAnswer | None
    failures: Sequence[Failure]


def summarize(
    context: Context, judged: TimeSpan, changes: Changes, ingested: str | None
) -> Summary:
    """Read the account of the `judged` period, and store its doubts.

    Args:
        ingested: the name of the snapshot that the job has stored.
    """
    # Without a routed put there is no period. `only_runs` then limits the account to the job's own
    # runs, whose rejects are all that is left to report.
    has_period = bool(judged or changes.since)
    inquiry = Inquiry(context.during(judged), changes.runs, only_runs=not has_period)
    # Compare the number of puts with earlier weeks, to notice missing ones.
    inquiry = check_volumes(inquiry, expects_puts=True)
    # Spark is tuned for the size of the tables that the account reads.
    with sized_for_counts(inquiry.lake, OBSERVED_ROUTES):
        account = _account_of_job(inquiry, changes, ingested)
        failed = inquiry.failures if account.dispositions else []
        # A name that is new in --accept covers only the causes that it has in this job.
        store_first_causes(inquiry.lake, failed, _accepted_opens(account))
        # These are the causes of the previous verdict. If they are unknown, none counts as new.
        if changes.known_causes is not None:
            account = replace(account, new_causes=account.open_causes - set(changes.known_causes))
        answers = _explain(inquiry, account, has_failures=bool(failed))
    failures = list_failures(failed, account)
    return Summary(account, answers.get("causes"), answers.get("outages"), failures)


def with_delivered_puts(changes: Changes, load: LoadResult | None) -> Changes:
    """Return the changes, extended back to the first put that a feed has delivered to this job.

    A feed delivers all puts of a period, and those that the lake has already change nothing. The
    verdict must cover them anyway, or the rerun of a bad day would pass with another day's verdict.
    """
    if not (load and load.summary.feed and load.summary.first and changes.since):
        return changes
    # MQ's records among the files can be older than the period.
    first_put = max(load.summary.first, load.summary.feed.period.start)
    return replace(changes, since=min(changes.since, first_put))


def _accepted_opens(account: Account) -> list[Put]:
    """Return the opens that MQ has recorded as failed, and that a name in --accept covers."""
    # The verdict leaves out the `tolerated` doubts. For this kind, the subject is the opened name.
    return [
        Put(doubt.qmgr, doubt.subject)
        for doubt in account.tolerated
        if doubt.kind == DoubtKind.RECORDED_FAILURES
    ]


def _explain(inquiry: Inquiry, account: Account, *, has_failures: bool) -> dict[str, QueryAnswer]:
    """Run the queries that explain failed or delayed messages, and return their answers by name."""
    if has_failures:
        questions = ["causes", "outages"]
    elif account.dispositions and account.dispositions.delays.messages:
        # All messages arrive, but some had to wait.
        questions = ["outages"]
    else:
        return {}
    # A night on which every message arrives never loads the questions.
    from clwl_spark.render.questions.asking import answer_from_account  # noqa: PLC0415

    return answer_from_account(inquiry, account, questions, _MAX_CAUSES)


def _account_of_job(inquiry: Inquiry, changes: Changes, ingested: str | None) -> Account:
    """Return the account of the job's period, and store its doubts.

    Doubts about other times are added if they have appeared since the previous job, so that some
    verdict reports them. `ingested` is the name of the snapshot that the job has stored.
    """
    # No put was routed, so there is nothing to count. Only doubts about the input are found.
    if inquiry.only_runs:
        account = read_account(inquiry, LAKE_FINDERS, counts=False)
    else:
        account = read_account(inquiry)
    # Storing the doubts returns all of the lake's, each with the time when it was first found.
    check = DoubtCheck(inquiry, account.doubts, _unjudged_before(inquiry, ingested))
    found_at = refresh(Inputs(inquiry.lake, doubts=check), Derived.DOUBTS).doubts
    # `found_after` is the time of the previous job. A lake's first job has none, and adds no doubts
    # about other times.
    if not changes.found_after:
        return account
    known_keys = {doubt.key for doubt in account.doubts}
    new_doubts = [doubt for doubt, time in found_at.items() if time > changes.found_after]
    return account.with_doubts(
        [
            doubt
            for doubt in new_doubts
            if doubt.key not in known_keys and not doubt.span.overlaps(inquiry.span)
        ]
    )


def _unjudged_before(inquiry: Inquiry, ingested: str | None) -> TimeSpan | None:
    """Return an earlier period whose doubts have to be found again; None if there is none.

    The job's capture, `ingested`, may show a change without saying when it was made. That puts the
    results since the previous capture in doubt. The result is the part of that time before the
    period of the verdict.
    """
    periods = snapshot_periods(inquiry.whole_lake).values()
    period_by_next_snapshot = {period.next.snapshot_id: period for period in periods if period.next}
    if not (period_by_next_snapshot and inquiry.span.since):
        return None
    # Take the period that the job's snapshot ends, or else the last one that has ended.
    period = (
        period_by_next_snapshot.get(ingested or "") or list(period_by_next_snapshot.values())[-1]
    )
    since = from_epoch_micros(period.start)
    until = min(from_epoch_micros(period.end), inquiry.span.since)
    return TimeSpan(since, until) if since < until else None
