"""The step `summary`: the account of the puts that the job judges, and its causes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Final, NamedTuple

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.job.judged_puts import JudgedPuts
from clwl_spark.lakehouse.job.recorded_failures import failures_of_other_jobs
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.questions.asking import QueryAnswer, answer_from_account
from clwl_spark.lakehouse.runs.journal import Changes
from clwl_spark.lakehouse.store.sizing import sized_for_counts
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind, by_urgency, of_kind
from clwl_spark.lakehouse.summary.failures import Failure, list_failures
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.missing_puts import check_volumes
from clwl_spark.lakehouse.summary.model import Account
from clwl_spark.lakehouse.summary.reading import (
    LAKE_FINDERS,
    PERIOD_FINDERS,
    find_doubts,
    read_account,
)
from clwl_spark.lakehouse.summary.stopped_feeds import FEED_END
from clwl_spark.lakehouse.summary.stored import store_doubts, stored_doubts, unjudged_before
from clwl_spark.lakehouse.summary.tolerance import store_first_causes
from clwl_spark.lakehouse.verdicts.doubts import feed_of
from clwl_spark.lakehouse.verdicts.messages import MessageFindings, findings_of_account
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.model import Put
from clwl_spark.tables import OBSERVED_ROUTES
from clwl_spark.tables.timestamps import DAY
from clwl_spark.time_options import TimeSpan

_MAX_CAUSES: Final = 1_000


class Summary(NamedTuple):
    """An account, with the answers of the queries that explain it, where they are needed.

    Attributes:
        found: the findings about its messages, without any doubts.
        period_doubts: those about its puts and their time, even if another job reports them.
    """

    account: Account
    found: MessageFindings
    period_doubts: Sequence[Doubt]
    causes: QueryAnswer | None
    outages: QueryAnswer | None
    failures: Sequence[Failure]
    learning_senders: Sequence[str] = ()

    @property
    def has_problems(self) -> bool:
        """Whether any message is late, or is not simply delivered."""
        counts = self.account.dispositions
        if counts is None:
            return False
        has_others = counts.totals.keys() - {Disposition.DELIVERED}
        return bool(has_others or counts.problems or counts.delays.messages)


def summarize(
    context: Context, judged: JudgedPuts, changes: Changes, ingested: str | None
) -> Summary:
    """Read the account of the `judged` puts, and store its doubts.

    `ingested` is the name of the snapshot that the job has stored.
    """
    # Without a routed put there is no period. `only_runs` then limits the account to the job's own
    # runs, whose rejects are all that is left to report.
    inquiry = Inquiry(judged.select(context), changes.runs, only_runs=not judged.times)
    # Compare the number of puts with earlier weeks, to notice missing ones.
    inquiry = check_volumes(inquiry, expects_puts=True)
    # Spark is tuned for the size of the tables that the account reads.
    with sized_for_counts(inquiry.lake, OBSERVED_ROUTES):
        if judged.times:  # The gates need the counts by day, and then need not read them again.
            inquiry = replace(inquiry, known_counts=read_counts(inquiry.lake, DAY))
        # If no put was routed, there is nothing to count. Only doubts about the input are found.
        if inquiry.only_runs:
            whole = read_account(inquiry, LAKE_FINDERS, counts=False)
        else:
            whole = read_account(inquiry)
        account = _account_of_job(inquiry, whole, judged, changes, ingested)
        failed = inquiry.failures if account.dispositions else []
        # A name that is new in --accept covers only the causes that it has in this job.
        accepted_opens = [
            Put(doubt.qmgr, doubt.subject)
            for doubt in of_kind(account.tolerated, DoubtKind.RECORDED_FAILURES)
        ]
        store_first_causes(inquiry.lake, failed, accepted_opens)
        # These are the causes of the previous verdict. If they are unknown, none counts as new.
        if changes.known_causes is not None:
            account = replace(account, new_causes=account.open_causes - set(changes.known_causes))
        answers: Mapping[str, QueryAnswer] = {}
        if failed or (account.dispositions and account.dispositions.delays.messages):
            questions = ["causes", "outages"] if failed else ["outages"]
            answers = answer_from_account(inquiry, account, questions, _MAX_CAUSES)
        found = findings_of_account(inquiry, account)
    # A job without a feed begins at its first put, and MQ can have recorded a failure before that.
    outside = [
        doubt
        for doubt in stored_doubts(inquiry.whole_lake)
        if not doubt.span.overlaps(inquiry.span)
    ]
    period_doubts = of_kind([*whole.doubts, *outside], *PERIOD_FINDERS)
    failures = list_failures(failed, account)
    delivery = FeedPeriod.of_load(changes.delivery)
    learning = inquiry.learning_senders.get(delivery.feed if delivery else "", ())
    causes = answers.get("causes")
    outages = answers.get("outages")
    return Summary(account, found, period_doubts, causes, outages, failures, learning)


def _account_of_job(
    inquiry: Inquiry, account: Account, judged: JudgedPuts, changes: Changes, ingested: str | None
) -> Account:
    """Select the doubts that the job reports, and store those about all that it has changed.

    Doubts about other times are added if they have appeared since the previous job, so that some
    verdict reports them. `ingested` is the name of the snapshot that the job has stored.
    """
    earlier = inquiry.stored_doubts
    wider = _inquiry_of_changes(inquiry, changes)
    doubts = account.doubts if wider is inquiry else find_doubts(wider, is_stored=True)
    # Storing the doubts returns all of the lake's, each with the time when it was first found.
    found_at = store_doubts(wider, doubts, unjudged_before(wider, ingested))

    feed = FeedPeriod.of_load(changes.delivery)
    own_doubts = [
        doubt
        for doubt in account.doubts
        if inquiry.only_runs or TimeRanges.during(doubt.span) & judged.times
    ]
    own_keys = {doubt.key for doubt in own_doubts}
    unseen = [doubt for doubt, time in found_at.items() if _is_new(doubt, time, earlier, changes)]
    new_doubts = [
        doubt
        for doubt in unseen
        if doubt.key not in own_keys and not TimeRanges.during(doubt.span) & judged.times
    ]
    doubts = [doubt for doubt in (*own_doubts, *new_doubts) if _concerns(doubt, feed, changes)]
    of_others = failures_of_other_jobs(inquiry.whole_lake, doubts, changes, unseen)
    unneeded = [doubt for doubt in doubts if doubt not in unseen and _precedes_puts(doubt, account)]
    doubts = [doubt for doubt in doubts if doubt not in (*of_others, *unneeded)]
    newer = judged.newer
    if newer and not of_kind(doubts, DoubtKind.FEED_STOPPED):
        doubts += [doubt for doubt in newer.doubts if TimeRanges.during(doubt.span) & judged.times]
    return replace(account, doubts=by_urgency(doubts))


def _inquiry_of_changes(inquiry: Inquiry, changes: Changes) -> Inquiry:
    """Return an inquiry about all puts that may have other doubts now; `inquiry` if it has them."""
    judged = inquiry.span
    span = judged
    if changes.changed_since and not inquiry.only_runs:
        changed = TimeRanges.during(judged) | TimeRanges.during(changes.span)
        has_later_puts = judged.until and (changes.newest_put or judged.until) >= judged.until
        span = TimeSpan(changed.hull.since, None if has_later_puts else judged.until)
    if span == judged and not inquiry.lake.leaves_out_puts:
        return inquiry
    context = inquiry.context.for_all_time().during(span)
    return Inquiry(context, inquiry.runs, volume_doubts=inquiry.volume_doubts)


def _is_new(
    doubt: Doubt, found_at: datetime, earlier: Mapping[Doubt, datetime], changes: Changes
) -> bool:
    """Return whether no verdict has reported a doubt. `earlier` are those from before this job."""
    # Other feeds' jobs do not report a doubt about this one. A lake's first job has no such time.
    last_job = changes.feed_found_after if feed_of(doubt) else changes.found_after
    if last_job is None or found_at <= last_job:
        return False
    # A doubt's start depends on the period in which it was looked for, and moves as a hole fills.
    return not any(
        time <= last_job and old.key[:3] == doubt.key[:3] and doubt.span & old.span == doubt.span
        for old, time in earlier.items()
    )


def _precedes_puts(doubt: Doubt, account: Account) -> bool:
    """Return whether a doubt is a hole in the definitions that ends before the first put.

    A nightly export comes some hours into the day, so yesterday's hole reaches into today.
    """
    first_put = account.period.first_put
    is_hole = doubt.kind in (DoubtKind.CAPTURE_GAP, DoubtKind.CAPTURES_STOPPED)
    return bool(is_hole and doubt.until and first_put and doubt.until <= first_put)


def _concerns(doubt: Doubt, feed: FeedPeriod | None, changes: Changes) -> bool:
    """Return whether a doubt belongs in the verdict of a feed's job, or in that of another job."""
    owner = feed_of(doubt)
    if not (feed and owner):
        return True
    deliveries = list(filter(None, map(FeedPeriod.of_load, changes.known_deliveries)))
    is_backfill = any(other.feed == feed.feed and other.end > feed.end for other in deliveries)
    if owner == feed.feed:
        # A backfill can take its days in any order, so the other days' holes are not its fault.
        is_later = doubt.since is not None and doubt.since >= feed.end
        is_earlier = doubt.since is not None and doubt.since < feed.start
        is_other_gap = is_later or (is_earlier and is_backfill and doubt.subject == owner)
        return not (doubt.kind == DoubtKind.FEED_GAP and is_other_gap)
    # The jobs of a feed that has stopped no longer run.
    if doubt.subject == owner + FEED_END:
        return not is_backfill
    # A feed that has no jobs of its own is only loaded, so no other verdict would report it.
    return all(delivery.feed != owner for delivery in deliveries)
