"""The result of a review: its findings and the verdict."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from clwl_spark.mq.text.lists import join_names
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.findings import Cause, Finding, finding_sort_key
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import Row, only_keys, optional_json, without_nulls
from clwl_spark.tools.shared.mqsc.findings import Kind

_RESERVATIONS: Final = {
    Kind.STOPPED: "messages that name a queue manager, of which none are recorded, would wait",
    Kind.DIVERTED: "a queue manager's own puts now stay on its instance of the queue",
    Kind.UNCONFIRMED: "a new flow leaves these files",
    Kind.NO_READER: "some go to a queue that nothing reads",
    Kind.SINGLE_POINT: "there is a new single point of failure",
    Kind.REJECTED: "MQ may reject a command",
    Kind.RESET: "attributes are reset",
    Kind.ORDER: "the order of the scripts matters",
    Kind.NOT_CHECKED: "part of the change was not checked",
    Kind.GATE: "other definitions already fail a gate",
}
"""What the sentence of an `ok` must mention."""


@dataclass(frozen=True, slots=True)
class BackOut:
    """The MQSC that undoes a change.

    Attributes:
        scripts: the text for runmqsc, by queue manager.
        limits: a sentence for each thing that it does not undo.
        verified: applying it to the changed definitions gave the original ones, and no put
            failed between its commands.
    """

    scripts: Mapping[str, str]
    limits: Sequence[str]
    verified: bool

    def to_json(self) -> Row:
        """Return the MQSC that undoes a change, its limits and whether it is verified, as JSON."""
        return {"scripts": {**self.scripts}, "limits": [*self.limits], "verified": self.verified}


@dataclass(frozen=True)
class Review:
    """What a change does.

    Attributes:
        concerns: its findings, the most important first.
        changes: the definitions that differ.
        flows: each flow that was compared, before and after.
        old_problems: the number of faults that exist both before and after.
        is_exhaustive: they were counted in all flows, not only those that the change can affect.
        notes: what was assumed, and what a review never checks.
        back_out: None unless it was requested.
        allow_unknown: the verdict `unknown` does not fail the review.
    """

    concerns: Sequence[Finding]
    changes: Sequence[Cause]
    flows: Sequence[FlowChange] = field(repr=False)
    old_problems: int
    is_exhaustive: bool
    notes: Sequence[str]
    back_out: BackOut | None = None
    allow_unknown: bool = False

    @property
    def problems(self) -> list[Finding]:
        """The findings whose verdict is `harm` or `unknown`."""
        return [finding for finding in self.concerns if finding.verdict != Verdict.OK]

    @property
    def flows_changed(self) -> int:
        return sum(change.is_changed for change in self.flows)

    @property
    def worst(self) -> Finding | None:
        """The review's most severe finding; None if the verdict is `ok`."""
        return min(self.problems, key=lambda finding: finding.verdict != Verdict.HARM, default=None)

    @property
    def assessment(self) -> Assessment:
        """The review's overall verdict (ok, harm or unknown), with a one-sentence summary."""
        worst = self.worst
        if worst:
            count = len(self.problems)
            more = f" (1 of {count:,} problems)" if count > 1 else ""
            return Assessment(worst.verdict, f"{worst.summary}{more}.")
        return Assessment(Verdict.OK, self._all_clear())

    def _all_clear(self) -> str:
        """Return the sentence for the verdict `ok`, with any reservations that findings add."""
        text = "no messages stop arriving"
        if any(finding.accepted for finding in self.concerns):
            text = "apart from what is accepted, no messages stop arriving"
        elif not self.changes and not self.concerns:
            text = "no definition changes, and no messages stop arriving"

        kinds = {finding.kind for finding in self.concerns if not finding.accepted}
        reservations = ", and ".join(only_keys(_RESERVATIONS, kinds).values())
        return f"{text}, but {reservations}." if reservations else f"{text}."

    def fails(self, verdict: Verdict) -> bool:
        """Return whether a verdict fails the review: `harm`, or `unknown` unless it is allowed."""
        return verdict == Verdict.HARM or (verdict == Verdict.UNKNOWN and not self.allow_unknown)

    @property
    def failed(self) -> bool:
        """Whether `clwl review` exits with code 1."""
        return self.fails(self.assessment.verdict)

    def to_json(self) -> Row:
        return {
            "verdict": self.assessment.verdict.value,
            "verdict_text": self.assessment.summary,
            "failed": self.failed,
            "findings": [finding.to_change_json() for finding in self.concerns],
            "changes": [cause.to_json() for cause in self.changes],
            "flows_compared": len(self.flows),
            "flows_changed": self.flows_changed,
            "old_problems": self.old_problems,
            "old_problems_in": "all flows" if self.is_exhaustive else "compared flows",
            "notes": [*self.notes],
            "back_out": optional_json(self.back_out),
        }


def combine_reviews(reviews: Mapping[str, Review]) -> Review:
    """Merge the reviews of environments such as test and prod. One named '' is returned as is."""
    parts = list(reviews.values())
    first = parts[0]
    if "" in reviews:
        return first

    back_out = first.back_out
    if back_out and len(parts) > 1:
        back_out = _combine_back_outs(reviews)
    note = f"Each environment is reviewed separately. This review covers {join_names(reviews)}."
    return replace(
        first,
        concerns=_combine_findings(reviews),
        changes=[*dict.fromkeys(cause for part in parts for cause in part.changes)],
        flows=[change for part in parts for change in part.flows],
        old_problems=sum(part.old_problems for part in parts),
        is_exhaustive=all(part.is_exhaustive for part in parts),
        notes=[note, *dict.fromkeys(note for part in parts for note in part.notes)],
        back_out=back_out,
    )


def _combine_findings(reviews: Mapping[str, Review]) -> list[Finding]:
    """Return each distinct finding once, with the names of the environments that have it."""
    environments: dict[Finding, list[str]] = {}
    for name, review in reviews.items():
        for finding in review.concerns:
            environments.setdefault(finding, []).append(name)
    findings = (
        replace(
            finding,
            summary=f"in {join_names(names)}, {finding.summary}",
            # The names become part of the finding's key, so --accept applies only to these
            # environments.
            fault=finding.identity.with_values(*names),
        )
        for finding, names in environments.items()
    )
    return sorted(findings, key=finding_sort_key)


def _combine_back_outs(reviews: Mapping[str, Review]) -> BackOut:
    """Merge the undo scripts of several environments, naming each ENVIRONMENT-QMGR."""
    parts = without_nulls({name: review.back_out for name, review in reviews.items()})
    return BackOut(
        {
            f"{name}-{qmgr}": text
            for name, part in parts.items()
            for qmgr, text in part.scripts.items()
        },
        [*dict.fromkeys(limit for part in parts.values() for limit in part.limits)],
        all(part.verified for part in parts.values()),
    )
