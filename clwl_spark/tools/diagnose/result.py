"""The result of a diagnosis: the verdict, the ranked causes, and what was examined."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.lakehouse.summary.doubt import Doubt, assess
from clwl_spark.mq.evidence.passages import Damage
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.findings import MAX_LISTED, Finding, Impact
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import group_by, json_list, optional_json, pick, without_empty

if TYPE_CHECKING:  # A diagnosis of logs needs no engine.
    from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod

_NOUNS: Final = {
    "files": ("file", "files"),
    "log_entries": ("log entry", "log entries"),
    "browsed_messages": ("browsed message", "browsed messages"),
    "failed_puts": ("failed put", "failed puts"),
    "failed_calls": ("failed call", "failed calls"),
    "qmgrs": ("queue manager", "queue managers"),
    "flows": ("flow", "flows"),
    "messages": ("message of traffic", "messages of traffic"),
}


@dataclass(frozen=True, slots=True)
class Examined:
    """How much of each kind of evidence a diagnosis had."""

    files: int = 0
    log_entries: int = 0
    browsed_messages: int = 0
    failed_puts: int = 0
    qmgrs: int = 0
    qmgrs_with_status: int = 0
    flows: int = 0
    messages: int = 0
    message_ids: Mapping[str, int] = field(default_factory=dict)
    failed_calls: int = 0
    messages_of_other_times: int = 0

    @property
    def text(self) -> str:
        """A sentence that says how many files, log entries and so on a diagnosis examined."""
        counts = without_empty(pick(asdict(self), _NOUNS))
        parts = [counted(count, *_NOUNS[name]) for name, count in counts.items()]
        return f"Examined {', '.join(parts) or 'nothing'}."


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """Why messages do not arrive.

    Attributes:
        findings: all of them, most important first.
        damage: the parts of the evidence that could not be read.
        snapshot_id: the lake's snapshot that was used, if any.
        assumption: the line that says whose channels are assumed to run.
        skipped: unrelated files, which do not affect the verdict.
        period: that of the lake's messages; None without a lake.
        doubts: those about the last day of these messages.
    """

    findings: Sequence[Finding]
    examined: Examined
    damage: Damage = field(default_factory=Damage)
    snapshot_id: str | None = None
    assumption: str = ""
    skipped: Damage = field(default_factory=Damage)
    period: "CoveredPeriod | None" = None
    doubts: Sequence[Doubt] = ()

    @property
    def scope(self) -> str:
        """Sentences that state the snapshot, the period and what is estimated; '' if no lake."""
        if not self.period:
            return ""
        text = f"Snapshot: {self.snapshot_id}. {self.period.text}"
        others = self.examined.messages_of_other_times
        if others:
            text += (
                f" Puts made under another configuration ({others:,} of "
                f"{self.examined.messages:,}) only give estimates here; clwl ask causes shows "
                "what they ran into."
            )
        return text

    @property
    def causes(self) -> list[Finding]:
        """The findings that affect message delivery, or could, most important first."""
        return [finding for finding in self.findings if finding.impact.is_cause]

    @property
    def folded(self) -> dict[Impact, list[Finding]]:
        """The minor findings, grouped by impact, which the report counts but does not list."""
        minor = (finding for finding in self.findings if not finding.impact.is_cause)
        return group_by(minor, attrgetter("impact"))

    @property
    def minor_in_logs(self) -> list[Finding]:
        """The failures in the user's logs that are no causes, because they are over or unclear."""
        return [
            finding
            for finding in self.findings
            if finding.entries and finding.impact in (Impact.UNCLEAR, Impact.RECOVERED)
        ]

    @property
    def assessment(self) -> Assessment:
        """The overall verdict on message delivery (harm, unknown or ok), and its reason."""
        return assess(self._from_findings(), self.doubts)

    def _from_findings(self) -> Assessment:
        """Return the verdict that the findings give, before the lake's doubts are considered."""
        harms = [cause for cause in self.causes if cause.verdict == Verdict.HARM]
        if harms:
            which = "the cause" if len(harms) == 1 else f"the largest of {len(harms):,} causes"
            lost = "some messages do not arrive"
            # An estimate concerns only puts that were made under another configuration.
            if all(harm.is_estimate for harm in harms):
                lost = "some puts of other times would not arrive under this configuration"
            return Assessment(Verdict.HARM, f"{lost}, and {which} concerns {harms[0].name}.")
        doubt = self._reason_for_unknown()
        if doubt:
            return Assessment(Verdict.UNKNOWN, f"no harm is established, but {doubt}.")
        return Assessment(Verdict.OK, _describe_harmless(self.causes), self.assumption)

    def _reason_for_unknown(self) -> str:
        """Return why the input cannot confirm that messages arrive; '' if it can."""
        examined = self.examined
        doubts = sum(finding.verdict == Verdict.UNKNOWN for finding in self.findings)
        if doubts:
            return f"this evidence cannot settle {counted(doubts, 'finding')}"
        if self.damage.count:
            return "part of the input could not be read"
        if examined.qmgrs and not examined.qmgrs_with_status:
            return "no channel status was captured: add the output of DISPLAY CHSTATUS(*) ALL"
        # Logs and browsed messages can be judged without definitions, but traffic cannot.
        if not examined.qmgrs and (
            examined.messages or not (examined.log_entries or examined.browsed_messages)
        ):
            return "there are no definitions to follow: add the output of dmpmqcfg -a"
        return ""

    def to_json(self) -> dict[str, Any]:
        return {
            **self.assessment.to_json(),
            "snapshot_id": self.snapshot_id,
            "period": optional_json(self.period),
            "scope": self.scope,
            "doubts": json_list(self.doubts),
            "causes": json_list(self.causes),
            "folded": [
                {
                    "impact": impact.name.lower(),
                    "count": len(findings),
                    "examples": json_list(findings[:MAX_LISTED]),
                }
                for impact, findings in self.folded.items()
            ],
            "minor_in_logs": json_list(self.minor_in_logs[:MAX_LISTED]),
            "examined": {**asdict(self.examined), "text": self.examined.text},
            "damaged": [problem._asdict() for problem in self.damage.listed],
            "damaged_count": self.damage.count,
            "skipped": [problem._asdict() for problem in self.skipped.listed],
            "skipped_count": self.skipped.count,
        }


def _describe_harmless(causes: Sequence[Finding]) -> str:
    """Return the reason for the verdict "ok", with anything that still needs a look."""
    for cause in causes:
        if cause.impact == Impact.UNREAD:
            return f"messages arrive, but nothing reads {cause.object} on {cause.qmgr}."
    text = "nothing in this evidence keeps messages from arriving"
    if not causes:
        return f"{text}."
    return f"{text}, but {counted(len(causes), 'finding needs', 'findings need')} a look."


_STATUS_KINDS: Final = ("stopped", "retrying", "paused", "backlog", "dead-letters")
"""The kinds of finding that only repeat a queue manager's own status."""
_NAME_KINDS: Final = ("qmgr-name", "defxmitq", "loop", "channel-chlauth", "channel-qmname")
"""The kinds of finding that compare a name with those of the queue managers."""


@dataclass(frozen=True, slots=True)
class Guesses:
    """The queue manager names that the evidence does not prove, and that must not decide a verdict.

    Attributes:
        invented: given to definitions that may belong to any queue manager, even a named one.
        unconfirmed: taken from the files of cluster members, which are certainly distinct.
    """

    invented: Collection[str] = ()
    unconfirmed: Collection[str] = ()

    def applied_to(self, finding: Finding) -> Finding:
        """Downgrade a finding to suspected if it may depend on a guessed queue manager name."""
        # A finding that only repeats a named queue manager's status depends on no other name.
        is_own_status = finding.kind in _STATUS_KINDS and finding.qmgr not in self.invented
        names = [] if is_own_status else list(self.invented)
        # An unconfirmed name matters only to a finding that compares names.
        if finding.kind in _NAME_KINDS:
            names += self.unconfirmed
        if not names:
            return finding
        guessed = f"names {join_names(names)} were" if len(names) > 1 else f"name {names[0]} was"
        # A put that was seen to fail, and so has `retry`, is harm whatever its cause is. A greater
        # impact is a milder one.
        impact = finding.impact if finding.retry else max(finding.impact, Impact.SUSPECTED)
        return replace(
            finding,
            summary=f"{finding.summary} This may be wrong: the queue manager {guessed} guessed.",
            fix="First give the real names: use --observer NAME, or name each file after its "
            f"queue manager and use --observer '{{stem}}'. If the finding remains: {finding.fix}",
            impact=impact,
            established=False,
            retry=None,
        )
