"""The verdict on a period, with its headline and its episodes. All follow from its findings."""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import asdict, dataclass, fields, replace
from datetime import UTC, date, datetime, tzinfo
from functools import cached_property
from typing import Final

from clwl_spark.lakehouse.counts.dispositions import Delays, DispositionCounts, format_amount
from clwl_spark.lakehouse.findings.causes import is_dated, with_joined_episodes
from clwl_spark.lakehouse.findings.model import MESSAGES_PER_HOUR, PERCENT, PeriodFinding
from clwl_spark.lakehouse.summary.doubt import Doubt, assess, by_urgency
from clwl_spark.lakehouse.verdicts.delays import with_summed_delays
from clwl_spark.lakehouse.verdicts.doubts import doubt_of_finding
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.text.plurals import plural
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import Row, group_by, json_list
from clwl_spark.tables.findings import FindingKind, FindingSeverity
from clwl_spark.tables.timestamps import optional_timestamp
from clwl_spark.time_options import TimeSpan

ASSUMPTION: Final = "ASSUMPTION"
NO_PUTS_EXPECTED: Final = "NO_PUTS_EXPECTED"
NO_READER: Final = "NO_READER"
OUTDATED_GATES: Final = "OUTDATED_GATES"
"""The subjects of the findings that the headline treats specially."""

_NO_MESSAGES: Final = Assessment(Verdict.UNKNOWN, "this period has no routed messages.")
_CHECKS: Final = (FindingKind.GATE, FindingKind.ASSERTION)
_OF_ALL_FEEDS: Final = (FindingKind.ASSERTION, FindingKind.STANDBY)
"""Such a finding has a copy for each feed that takes part in it."""
_NUMBERS: Final = ("One", "Two", "Three", "Four", "Five", "Six", "Seven", "Eight", "Nine")
_OTHER_CHECKS: Final = {
    MESSAGES_PER_HOUR: ("{} more limit was exceeded.", "{} more limits were exceeded."),
    PERCENT: ("{} share left its range.", "{} shares left their ranges."),
    FindingKind.ASSERTION: ("{} more assertion did not pass.", "{} more assertions did not pass."),
    FindingKind.GATE: ("{} more gate did not pass.", "{} more gates did not pass."),
}
_SEVERITY_RANKS: Final = {severity: rank for rank, severity in enumerate(FindingSeverity)}
_KIND_RANKS: Final = {kind: rank for rank, kind in enumerate(FindingKind)}


@dataclass(frozen=True, slots=True)
class MessageCounts:
    """The counts of a row of `verdicts`."""

    messages: float = 0.0
    arrived: float = 0.0
    arrived_late: float = 0.0
    waiting: float = 0.0
    failed: float = 0.0
    unknown: float = 0.0
    accepted: float = 0.0
    longest_delay_seconds: float = 0.0
    is_expected: bool = False

    @classmethod
    def of(cls, dispositions: DispositionCounts, accepted: float) -> "MessageCounts":
        progress = dispositions.progress
        return cls(
            messages=float(round(sum(dispositions.totals.values()), 6)),
            arrived=float(progress["arrived"]),
            arrived_late=float(progress["arrived_late"]),
            waiting=float(progress["waiting"]),
            failed=float(progress["failed"]),
            unknown=dispositions.totals.get(Disposition.UNKNOWN, 0.0),
            accepted=float(round(accepted, 6)),
            longest_delay_seconds=float(dispositions.delays.longest),
            is_expected=dispositions.is_expected,
        )

    def __add__(self, other: "MessageCounts") -> "MessageCounts":
        return MessageCounts(
            messages=round(self.messages + other.messages, 6),
            arrived=round(self.arrived + other.arrived, 6),
            arrived_late=round(self.arrived_late + other.arrived_late, 6),
            waiting=round(self.waiting + other.waiting, 6),
            failed=round(self.failed + other.failed, 6),
            unknown=round(self.unknown + other.unknown, 6),
            accepted=round(self.accepted + other.accepted, 6),
            longest_delay_seconds=max(self.longest_delay_seconds, other.longest_delay_seconds),
            is_expected=self.is_expected or other.is_expected,
        )


@dataclass(frozen=True, slots=True)
class DayVerdict:
    """A row of `verdicts`."""

    put_date: date
    feed: str
    counts: MessageCounts = MessageCounts()
    first_put: datetime | None = None
    last_put: datetime | None = None
    verdict: Verdict = Verdict.UNKNOWN
    headline: str = ""
    detail: str = ""

    @property
    def puts_span(self) -> TimeSpan | None:
        """The time from its first put to its last; None if it has no puts."""
        return TimeSpan.including(self.first_put, self.last_put) if self.first_put else None

    @classmethod
    def from_row(cls, row: Row) -> "DayVerdict":
        counts = MessageCounts(**{each.name: row[each.name] for each in fields(MessageCounts)})
        values = {each.name: row[each.name] for each in fields(cls) if each.name != "counts"}
        values["verdict"] = Verdict(row["verdict"])
        return cls(counts=counts, **values)

    def to_row(self) -> Row:
        row = asdict(self)
        counts = row.pop("counts")
        return {**row, **counts, "verdict": self.verdict.value}

    def to_json(self) -> Row:
        return {
            **self.to_row(),
            "put_date": self.put_date.isoformat(),
            "first_put": optional_timestamp(self.first_put),
            "last_put": optional_timestamp(self.last_put),
        }


@dataclass(frozen=True, slots=True)
class Episode:
    """The findings with one cause, the most urgent first."""

    key: str
    findings: Sequence[PeriodFinding]

    @property
    def severity(self) -> FindingSeverity:
        return self.findings[0].severity

    @property
    def verdict(self) -> Verdict:
        return self.findings[0].verdict

    @property
    def text(self) -> str:
        worst, *others = self.findings
        # Each day and feed has its own finding.
        more = sum(each.actual or 0 for each in others if each.key == worst.key)
        if worst.kind == FindingKind.UNDELIVERED and more:
            return f"{worst.text} Other days or feeds have {format_amount(more)} more."
        return worst.text

    @property
    def since(self) -> datetime | None:
        starts = [finding.since for finding in self.findings if finding.since]
        return min(starts) if len(starts) == len(self.findings) else None

    @property
    def until(self) -> datetime | None:
        ends = [finding.until for finding in self.findings if finding.until]
        return max(ends) if len(ends) == len(self.findings) else None

    @property
    def cause(self) -> str:
        return next((finding.cause for finding in self.findings if finding.cause), "")

    @property
    def fix(self) -> str:
        return next((finding.fix for finding in self.findings if finding.fix), "")

    @property
    def is_event(self) -> bool:
        """Whether its cause is something that happened, such as an outage or a change."""
        return is_dated(self.key)

    def to_json(self) -> Row:
        return {
            "key": self.key,
            "severity": self.severity.value,
            "verdict": self.verdict.value,
            **TimeSpan(self.since, self.until).to_json(),
            "text": self.text,
            "cause": self.cause,
            "fix": self.fix,
            "findings": json_list(self.findings),
        }


class _FailedGate(Assessment):
    """The verdict on messages that arrive, but whose gates did not pass."""

    __slots__ = ()

    @property
    def sentence(self) -> str:
        return f"GATE FAILED: {self.summary}"


@dataclass(frozen=True)
class PeriodVerdict:
    """How the puts of a period end, and what a person should know about it.

    Attributes:
        findings: the most urgent first.
        days: the rows of `verdicts` that it draws on.
        new_keys: the keys of the failures that the previous job did not report.
        zone: that of the date in a headline about several days.
        if_empty: the verdict without messages and findings.
    """

    counts: MessageCounts = MessageCounts()
    findings: Sequence[PeriodFinding] = ()
    days: Sequence[DayVerdict] = ()
    new_keys: Collection[str] = ()
    zone: tzinfo = UTC
    if_empty: Assessment = _NO_MESSAGES

    def with_findings(self, findings: Iterable[PeriodFinding]) -> "PeriodVerdict":
        """Add findings, in their order of urgency. One of several days or feeds counts once."""
        distinct = {
            replace(finding, feed=None) if finding.kind in _OF_ALL_FEEDS else finding: finding
            for finding in (*self.findings, *findings)
        }
        joined = with_joined_episodes(list(distinct.values()))
        return replace(self, findings=sorted(joined, key=self._urgency))

    def _urgency(self, finding: PeriodFinding) -> tuple[object, ...]:
        return (
            finding.is_accepted,
            _SEVERITY_RANKS[finding.severity],
            _KIND_RANKS[finding.kind],
            finding.key not in self.new_keys,
            finding.unit != MESSAGES_PER_HOUR,
            -(finding.actual or 0),
            finding.key,
            finding.text,
            optional_timestamp(finding.since) or "",
        )

    @property
    def verdict(self) -> Verdict:
        return self.lead.verdict

    @property
    def headline(self) -> str:
        return self.lead.summary

    @property
    def assessment(self) -> Assessment:
        """The verdict, with the headline and the detail as its summary."""
        return replace(self.lead, summary=f"{self.headline} {self.detail}".rstrip())

    @cached_property
    def episodes(self) -> list[Episode]:
        """The findings by their cause, the most urgent first."""
        groups = group_by(self.findings, lambda finding: finding.episode or finding.key)
        return [Episode(key, with_summed_delays(findings)) for key, findings in groups.items()]

    @cached_property
    def doubts(self) -> list[Doubt]:
        """The findings that are doubts, the most urgent first."""
        return by_urgency(list(dict.fromkeys(map(doubt_of_finding, self._open(FindingKind.DOUBT)))))

    @cached_property
    def failed_checks(self) -> list[PeriodFinding]:
        """The findings of gates and assertions that rule out an OK."""
        return self._open(*_CHECKS)

    @cached_property
    def lead(self) -> Assessment:
        """The verdict with the headline, as the first line of a command's output."""
        if not self._is_led_by_check:
            return self._of_messages
        check = self.failed_checks[0]
        text = check.text
        if check.subject != OUTDATED_GATES:
            text = self._day_of(check) + text
        is_gate = check.kind == FindingKind.GATE and check.subject != OUTDATED_GATES
        kind = _FailedGate if is_gate else Assessment
        return kind(check.verdict, text, self._of_messages.assumption)

    @cached_property
    def detail(self) -> str:
        """What the headline leaves out: the other checks, and how the messages end."""
        checks = self.failed_checks
        if not checks:
            return ""
        sentences = _count_checks(checks)
        if not self._is_led_by_check:
            return " ".join([f"In addition, {checks[0].text}", *sentences])
        counts = self.counts
        messages = f"Apart from that, {self._of_messages.summary}"
        is_plain = counts.arrived == counts.messages > 1 and not counts.is_expected
        if is_plain and self._of_messages.verdict == Verdict.OK:
            messages = f"All {format_amount(counts.messages)} messages arrived{self._late}."
        return " ".join([*sentences, messages])

    def to_json(self) -> Row:
        return {
            **self.assessment.to_json(),
            "headline": self.headline,
            "detail": self.detail,
            "counts": asdict(self.counts),
            "episodes": json_list(self.episodes),
            "days": json_list(self.days),
        }

    def _open(self, *kinds: FindingKind) -> list[PeriodFinding]:
        """Return the findings of some kinds that rule out an OK."""
        return [each for each in self.findings if each.kind in kinds and each.verdict != Verdict.OK]

    def _day_of(self, finding: PeriodFinding) -> str:
        """Return "on DATE, " for a finding; blank if the period has only one day."""
        dates = {day.put_date for day in self.days}
        if len(dates) > 1 and finding.since:
            return f"on {finding.since.astimezone(self.zone):%Y-%m-%d}, "
        return ""

    def _noted(self, subject: str) -> list[PeriodFinding]:
        notes = (each for each in self.findings if each.subject == subject)
        return [note for note in notes if note.kind not in _CHECKS and not note.is_accepted]

    @property
    def _is_led_by_check(self) -> bool:
        """Whether a gate or an assertion is worse than how the messages end."""
        worst_first = list(Verdict)
        rank = worst_first.index(self._of_messages.verdict)
        return any(worst_first.index(check.verdict) < rank for check in self.failed_checks)

    @cached_property
    def _of_messages(self) -> Assessment:
        """The verdict without gates and assertions."""
        counted = self._counted
        if counted is None and not self.doubts:
            return self.if_empty
        return assess(counted, self.doubts)

    @property
    def _counted(self) -> Assessment | None:
        """The verdict without the doubts too; None if there is nothing to count."""
        counts = self.counts
        problems = self._open(FindingKind.UNDELIVERED, FindingKind.UNCONFIRMED)
        if not (counts.messages or problems):
            quiet = self._noted(NO_PUTS_EXPECTED)
            return Assessment(Verdict.OK, quiet[0].text) if quiet else None

        accepted = format_amount(counts.accepted)
        if counts.accepted >= counts.messages and not problems:
            return Assessment(Verdict.OK, f"the failures of all {accepted} messages are accepted.")
        more = f" The failure of {accepted} more is accepted." if counts.accepted else ""
        total = format_amount(counts.messages - counts.accepted)
        if not problems:
            assumed = " ".join(dict.fromkeys(note.text for note in self._noted(ASSUMPTION)))
            return Assessment(Verdict.OK, self._arrival_text(total) + more, assumed)
        worst = problems[0]
        if worst.kind == FindingKind.UNDELIVERED:
            return Assessment(worst.verdict, self._undelivered_text(problems, total) + more)
        # Without unknown messages, the problem only questions a path.
        amount = f"{format_amount(counts.unknown)} of {total}" if counts.unknown else "all"
        text = f"cannot confirm that {amount} messages arrive: {worst.cause}."
        return Assessment(worst.verdict, text + more)

    @property
    def _late(self) -> str:
        return Delays(self.counts.arrived_late, self.counts.longest_delay_seconds).clause

    def _arrival_text(self, total: str) -> str:
        counts = self.counts
        verb = "are expected to arrive" if counts.is_expected else "arrive"
        text = f"{format_amount(counts.arrived)} of {total} messages {verb}{self._late}"
        if round(counts.messages - counts.accepted - counts.arrived, 3) > 0:
            text += ", and the rest are publications without a subscriber"
        unread = join_names({f"{note.queue} on {note.host}" for note in self._noted(NO_READER)})
        return f"{text}, but nothing reads {unread}." if unread else f"{text}."

    def _undelivered_text(self, problems: Sequence[PeriodFinding], total: str) -> str:
        counts = self.counts
        verb = "are not expected to arrive" if counts.is_expected else "do not arrive"
        harmed = round(counts.waiting + counts.failed - counts.accepted, 6)
        text = f"{format_amount(harmed)} of {total} messages {verb}"
        if counts.waiting and not counts.accepted:
            verb = "are expected to wait" if counts.is_expected else "are still waiting"
            text = f"{format_amount(counts.waiting)} of {total} messages {verb}"
            text += f", and {format_amount(counts.failed)} fail" if counts.failed else ""

        worst, *others = problems
        lead = ". New since the last job:" if worst.key in self.new_keys else ";"
        # The sentence has just named the messages.
        amount, _, fate = worst.text.split(" ", 2)
        text += f"{lead} {self._day_of(worst)}{amount} {fate}"
        episode = worst.episode or worst.key
        same_cause = sum(
            each.actual or 0 for each in others if (each.episode or each.key) == episode
        )
        if same_cause:
            text += f" {format_amount(same_cause)} more have the same cause."
        if counts.arrived_late:
            text += f" {format_amount(counts.arrived)} arrive{self._late}."
        return text


def _count_checks(checks: Sequence[PeriodFinding]) -> list[str]:
    """Say how many checks of each kind did not pass, apart from the first."""
    first = checks[0]
    others = {check.key: check for check in checks if check.key != first.key}
    kinds = Counter(
        check.unit if check.verdict == Verdict.HARM and check.unit in _OTHER_CHECKS else check.kind
        for check in others.values()
        if check.subject != OUTDATED_GATES
    )
    sentences = []
    for kind, forms in _OTHER_CHECKS.items():
        if count := kinds[kind]:
            number = _NUMBERS[count - 1] if count <= len(_NUMBERS) else f"{count:,}"
            number += " more" if kind == first.unit == PERCENT else ""
            sentences.append(plural(count, *forms).format(number))
    return sentences
