"""The findings about how some puts end: their failures, their delays and the doubts about them."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod, period_of_totals
from clwl_spark.lakehouse.counts.dispositions import format_amount, stored_ending
from clwl_spark.lakehouse.findings.model import MESSAGES, PeriodFinding
from clwl_spark.lakehouse.summary.doubt import DoubtKind
from clwl_spark.lakehouse.summary.failures import FailureStatus, list_failures
from clwl_spark.lakehouse.summary.guesses import count_guessed_harm
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.model import Account
from clwl_spark.lakehouse.summary.reading import FINDERS, PERIOD_FINDERS, read_account
from clwl_spark.lakehouse.verdicts.doubts import finding_of_doubt
from clwl_spark.lakehouse.verdicts.model import (
    ASSUMPTION,
    NO_PUTS_EXPECTED,
    NO_READER,
    MessageCounts,
)
from clwl_spark.lakehouse.verdicts.outages import Outage, late_findings, read_outages
from clwl_spark.mq.text.plurals import plural
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.model import Ending, StoredCause
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import group_by
from clwl_spark.tables import HOP_ENDINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import LAST_PUT
from clwl_spark.tables.findings import FindingKind, FindingSeverity
from clwl_spark.tables.hops import ENDING_ID
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import TimeSpan

QUIET_PERIOD: Final = PeriodFinding(
    key="no-puts-expected",
    kind=FindingKind.DOUBT,
    severity=FindingSeverity.INFO,
    text="this period has no puts, and none were expected.",
    subject=NO_PUTS_EXPECTED,
)
_MAX_CAUSES: Final = 200
"""Each unknown name is a cause. Beyond this number, those of one status share a finding."""


class MessageFindings(NamedTuple):
    """How the puts of some period end."""

    period: CoveredPeriod
    counts: MessageCounts
    findings: Sequence[PeriodFinding]

    @property
    def is_uneventful(self) -> bool:
        """Whether all messages simply arrive, which then holds for any part of them too."""
        counts = self.counts
        is_plain = counts.arrived == counts.messages and not counts.arrived_late
        has_only_notes = all(finding.subject == ASSUMPTION for finding in self.findings)
        return is_plain and has_only_notes and not counts.is_expected


def derive_findings(inquiry: Inquiry, *, with_all_doubts: bool = False) -> MessageFindings:
    """Count how an inquiry's puts end, and find the doubts about them.

    Without `with_all_doubts`, those that the lake stores for all time are left out.
    """
    dispositions = inquiry.dispositions
    # Any doubt can show that harm rests on a guess.
    kinds = FINDERS if with_all_doubts or dispositions.has_harm else PERIOD_FINDERS
    account = read_account(inquiry, kinds, counts=False)
    account = replace(account, period=period_of_totals(inquiry.counts.totals, inquiry.span))
    if dispositions.totals:
        account = replace(
            account,
            dispositions=dispositions,
            accepted=inquiry.accepted,
            guessed_harm=count_guessed_harm(inquiry, account.doubts),
        )
    own_kinds = (*PERIOD_FINDERS, DoubtKind.NOT_CHECKED)
    doubts = [doubt for doubt in account.doubts if with_all_doubts or doubt.kind in own_kinds]
    found = findings_of_account(inquiry, account)
    return found._replace(findings=[*found.findings, *map(finding_of_doubt, doubts)])


def findings_of_account(inquiry: Inquiry, account: Account) -> MessageFindings:
    """Return the findings about the messages that an account has counted, without its doubts."""
    dispositions = account.dispositions
    if dispositions is None:
        return MessageFindings(account.period, MessageCounts(), [])
    accepted = sum(count.messages for count in account.accepted)
    counts = MessageCounts.of(dispositions, accepted)
    whole = TimeSpan.including(account.period.first_put, account.period.last_put)
    findings = [note.during(whole) for note in _notes(account)]

    outages = read_outages(inquiry) if dispositions.has_harm or counts.arrived_late else []
    findings += late_findings(outages)
    if dispositions.problems:
        spans = _spans_by_cause(inquiry)
        problems = (*_undelivered(inquiry, account, outages), *_unconfirmed(account))
        for finding, cause in problems:
            findings.append(finding.during(spans.get(cause, whole) if cause else whole))
    return MessageFindings(account.period, counts, findings)


def _notes(account: Account) -> Iterator[PeriodFinding]:
    """Yield what a verdict of OK mentions: its assumptions, and the queues that nothing reads."""
    dispositions = account.dispositions
    if dispositions is None:
        return
    if assumption := dispositions.without(account.accepted).assessment.assumption:
        kind = FindingKind.DOUBT
        yield PeriodFinding(
            "assumption", kind, FindingSeverity.INFO, assumption, subject=ASSUMPTION
        )
    for ending, messages in dispositions.endings:
        if ending.disposition == Disposition.NO_READER and not ending.is_harm:
            finding = _of_ending(ending, messages, f"no-reader:{ending.queue}@{ending.qmgr}")
            yield replace(
                finding, severity=FindingSeverity.WARN, subject=NO_READER, queue=ending.queue
            )


def _undelivered(
    inquiry: Inquiry, account: Account, outages: Sequence[Outage]
) -> Iterator[tuple[PeriodFinding, StoredCause | None]]:
    """Yield a finding for each fault, with the cause under which its messages are stored."""
    # The account knows whether any of the harm is certain, or all of it rests on guesses.
    is_certain = account.assessment.verdict == Verdict.HARM
    failures = list_failures(inquiry.failures, account)
    by_status = group_by(failures, lambda failure: failure.status == FailureStatus.ACCEPTED)
    for is_accepted, own in by_status.items():
        severity = FindingSeverity.HARM if is_certain or is_accepted else FindingSeverity.UNKNOWN
        for failure in own[:_MAX_CAUSES]:
            ending = failure.ending
            outage = next((each for each in outages if each.explains(ending)), None)
            finding = _of_ending(ending, failure.messages, failure.fault.key, outage)
            queue = failure.names[0] if len(failure.names) == 1 else ""
            finding = replace(finding, severity=severity, queue=queue, is_accepted=is_accepted)
            yield finding, ending.stored_cause
        if others := own[_MAX_CAUSES:]:
            messages = float(sum(failure.messages for failure in others))
            amount = format_amount(messages)
            finding = PeriodFinding(
                key="other-causes",
                kind=FindingKind.UNDELIVERED,
                severity=severity,
                text=f"{amount} messages do not arrive, for {len(others):,} more causes.",
                actual=messages,
                unit=MESSAGES,
                fix="`clwl ask causes` lists them",
                is_accepted=is_accepted,
            )
            yield finding, None


def _unconfirmed(account: Account) -> Iterator[tuple[PeriodFinding, StoredCause]]:
    """Yield a finding for each reason why the end of some messages is not known."""
    problems = account.dispositions.problems if account.dispositions else []
    unknown = ((ending, messages) for ending, messages in problems if not ending.is_harm)
    groups = group_by(unknown, lambda pair: pair[0].stored_cause)
    for cause, pairs in list(groups.items())[:_MAX_CAUSES]:
        ending, _ = pairs[0]
        messages = sum(count for _, count in pairs)
        amount = format_amount(messages) if messages else "all"
        finding = replace(
            _of_ending(ending, messages, ending.fault._replace(value="").key),
            kind=FindingKind.UNCONFIRMED,
            severity=FindingSeverity.UNKNOWN,
            text=f"cannot confirm that {amount} messages arrive: {ending.detail}.",
        )
        yield finding, cause


def _of_ending(
    ending: Ending, messages: float, key: str, outage: Outage | None = None
) -> PeriodFinding:
    amount = format_amount(messages)
    subject = plural(1 if amount == "1" else 2, "message is", "messages are")
    fate = f"{amount} {subject} {ending.phrase}"
    cause = ending.detail
    episode = ending.root_cause.key if ending.is_harm else key
    if outage:
        episode = outage.episode
    if outage and outage.is_of_channel:
        fate += f", because {outage.clause}"
        cause = outage.clause
    return PeriodFinding(
        key=key,
        kind=FindingKind.UNDELIVERED,
        severity=FindingSeverity.HARM,
        text=": ".join(filter(None, (fate, ending.detail))) + ".",
        subject=ending.cause,
        host=ending.owner or ending.qmgr,
        actual=float(messages),
        unit=MESSAGES,
        cause=cause,
        episode=episode,
        fix=ending.fix,
    )


def _spans_by_cause(inquiry: Inquiry) -> Mapping[StoredCause, TimeSpan]:
    """Return the time from the first to the last put that each cause has met."""
    completed = inquiry.completed
    sums = completed.hops.dropna(subset=[ENDING_ID]).groupBy(ENDING_ID)
    times = sums.agg(F.unix_micros(F.min(c.PUT_TIME)), F.unix_micros(F.max(LAST_PUT))).collect()
    by_id = {ending_id: (first, last) for ending_id, first, last in times if first is not None}
    stored = inquiry.lake.in_memory(HOP_ENDINGS.name, ENDING_ID, list(by_id)).to_pylist()
    rows = (row for row in (*stored, *completed.unfollowed_endings) if row[ENDING_ID] in by_id)
    return {
        cause: _spanning(time for row in own for time in by_id[row[ENDING_ID]])
        for cause, own in group_by(rows, lambda row: stored_ending(row).stored_cause).items()
    }


def _spanning(times: Iterable[int]) -> TimeSpan:
    in_order = sorted(times)
    return TimeSpan.including(from_epoch_micros(in_order[0]), from_epoch_micros(in_order[-1]))
