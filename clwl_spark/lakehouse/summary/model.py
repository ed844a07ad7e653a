"""The account of a period, and its verdict.

The verdict starts from the counts of how the messages end. The failures that --accept covers are
left out, and the doubts can then turn the result into UNKNOWN.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from clwl_spark.lakehouse.backlogs.basis import Basis
from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
from clwl_spark.lakehouse.counts.dispositions import (
    Delays,
    DispositionCounts,
    EndingCount,
    format_amount,
)
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind, assess, by_urgency, of_kind
from clwl_spark.mq.vocabulary import DAILY_HOPS
from clwl_spark.routing.paths.model import Ending, Fault
from clwl_spark.routing.paths.readings import Extent
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import Row, json_list, optional_json, sum_by
from clwl_spark.tables.timestamps import format_timestamp

FIRST_HOP_ONLY: Final = Assessment(
    Verdict.UNKNOWN,
    "these counts cover only the first hop, without the puts that gateways forward. "
    f"`clwl route --hops {DAILY_HOPS}` or `clwl daily` shows whether messages arrive.",
)
"""The verdict of a run that has not counted final dispositions."""


class Rejections(NamedTuple):
    """The rejected puts by error, without duplicates. `text` is blank if all are tolerated."""

    by_error: Mapping[str, int]
    text: str


@dataclass(frozen=True, slots=True)
class Account:
    """How the puts of a period end, and how far that can be trusted.

    Attributes:
        outcomes: the first hops of a run, of which `failed` have a reason code.
        dispositions: the counts and their causes; None if no path was followed to its end.
        basis: the evidence that the prediction rests on.
        accepted: the failures that the verdict leaves out. They are among the `dispositions`.
        tolerated: the doubts that it leaves out.
        new_causes: the keys of the root causes that the previous job did not report.
        guessed_harm: the failures that `count_guessed_harm` finds.
    """

    period: CoveredPeriod = field(default_factory=CoveredPeriod)
    outcomes: int = 0
    failed: int = 0
    dispositions: DispositionCounts | None = None
    doubts: Sequence[Doubt] = ()
    basis: Basis | None = None
    accepted: Sequence[EndingCount] = ()
    tolerated: Sequence[Doubt] = ()
    new_causes: Collection[str] = ()
    guessed_harm: float = 0.0

    @property
    def assessment(self) -> Assessment:
        """Whether the messages arrive. OK needs some messages, and no doubt."""
        counted = self._counted
        doubts = _without_assumed_binding(self.doubts)
        assumes_binding = len(doubts) < len(self.doubts)
        # An ASSUMED_BINDING doubt says that messages fail only if their unrecorded bind option was
        # the queue's DEFBIND. It is handled apart because it questions the harm itself, while the
        # doubts that `assess` applies leave harm as it is.
        if counted and counted.verdict == Verdict.HARM and assumes_binding:
            text = f"the bind option was not recorded. If DEFBIND applies, {counted.summary}"
            counted = Assessment(Verdict.UNKNOWN, text)
        if counted and counted.verdict == Verdict.HARM and self.dispositions:
            counted = replace(counted, verdict=self._undelivered.verdict(at_most=0))
        return assess(counted, doubts)

    @property
    def _undelivered(self) -> Extent:
        """The failures that are not accepted, without and with those that rest on a guess.

        A guess can be a simulated choice, an assumed time zone or the time of a change.
        """
        most = max(_harmed(self._not_accepted), 1)
        # The sizes include accepted failures, and `guessed_harm` does not.
        sizes = sum(doubt.size or 0 for doubt in self.doubts if doubt.may_have_arrived)
        accepted = _harmed(self.dispositions or DispositionCounts()) - most
        guessed = round(self.guessed_harm + max(sizes - max(accepted, 0), 0))
        return Extent(max(most - guessed, 0), most)

    @property
    def _counted(self) -> Assessment | None:
        """The verdict from the counts alone, without any doubts; None if nothing was counted."""
        if self.dispositions:
            return self._apart_from_accepted()
        # Only the first hop was counted. A put that fails there is harm, but the others may still
        # fail later.
        if self.failed:
            text = f"{self.failed:,} of {self.outcomes:,} puts fail, and {FIRST_HOP_ONLY.summary}"
            return Assessment(Verdict.HARM, text)
        return FIRST_HOP_ONLY if self.outcomes else None

    def _apart_from_accepted(self) -> Assessment:
        """Return the verdict without the failures that --accept covers, and state their number."""
        remaining = self._not_accepted
        if not self.accepted:
            return remaining.assessment
        accepted = format_amount(sum(count.messages for count in self.accepted))
        if not remaining.endings:
            return Assessment(Verdict.OK, f"the failures of all {accepted} messages are accepted.")
        assessment = remaining.assessment
        summary = f"{assessment.summary} The failure of {accepted} more is accepted."
        return replace(assessment, summary=summary)

    @property
    def _not_accepted(self) -> DispositionCounts:
        counts = replace(self.dispositions or DispositionCounts(), new_causes=self.new_causes)
        return counts.without(self.accepted)

    @property
    def open_causes(self) -> set[str]:
        """The keys of the root causes of the failures that are not accepted."""
        return {ending.root_cause.key for ending, _ in self._not_accepted.endings if ending.is_harm}

    @property
    def rejections(self) -> Rejections:
        """The number of rejected puts by error, and the text of the first doubt about them."""
        by_error = sum_by(
            # The subject of such a doubt is the error, and its size is the number of puts.
            (doubt.subject, doubt.size or 0)
            for doubt in of_kind((*self.doubts, *self.tolerated), DoubtKind.REJECTED_PUTS)
        )
        texts = (doubt.text for doubt in of_kind(self.doubts, DoubtKind.REJECTED_PUTS))
        return Rejections(by_error, next(texts, ""))

    @property
    def period_text(self) -> str:
        """A sentence that states which puts a run has routed; blank if none."""
        times = filter(None, (self.period.first_put, self.period.last_put))
        text = " to ".join(format_timestamp(time, "seconds") for time in times)
        return text and f"Period: the puts of this run, from {text}."

    @property
    def basis_text(self) -> str:
        return self.basis.text if self.basis else ""

    def with_counts(self, dispositions: DispositionCounts) -> "Account":
        """Return this account with counts that its reader has summed itself."""
        return replace(self, dispositions=dispositions)

    def qualify(self, assessment: Assessment) -> Assessment:
        """Apply these doubts to a verdict that the caller has reached on the same period."""
        return assess(assessment, self.doubts)

    def with_doubts(self, doubts: Sequence[Doubt]) -> "Account":
        """Return this account with further doubts."""
        return replace(self, doubts=by_urgency([*self.doubts, *doubts]))

    def __add__(self, later: "Account") -> "Account":
        """Add a later run's account. The result does not grow with the number of runs.

        It has no `new_causes`. Those belong to a job's final account, which is never added.
        """
        with_outcomes = [account for account in (self, later) if account.outcomes]
        first_puts = [self.period.first_put, later.period.first_put]
        last_puts = [self.period.last_put, later.period.last_put]
        return Account(
            period=CoveredPeriod.spanning([*first_puts, *last_puts]),
            outcomes=self.outcomes + later.outcomes,
            failed=self.failed + later.failed,
            dispositions=_total_dispositions(with_outcomes),
            doubts=_doubts_of_runs([*self.doubts, *later.doubts], with_outcomes),
            basis=_merge_bases(self.basis, later.basis),
            accepted=_sum_by_ending([*self.accepted, *later.accepted]),
            tolerated=_merge_doubts([*self.tolerated, *later.tolerated]),
            guessed_harm=self.guessed_harm + later.guessed_harm,
        )

    def to_json(self) -> Row:
        """Return the keys that `clwl daily --json` includes, and that `route` nests under `run`."""
        return {
            **(self.dispositions or DispositionCounts()).to_json(),
            **self.assessment.to_json(),
            "doubts": json_list(self.doubts),
            "tolerated": json_list(self.tolerated),
            "rejections": dict(self.rejections.by_error),
            "period": self.period.to_json(),
            "basis": optional_json(self.basis),
        }


def _harmed(counts: DispositionCounts) -> int:
    """Return the number of messages that do not arrive. An estimate is rounded, but not to 0."""
    return max(round(counts.harmed), 1) if counts.harmed else 0


def _without_assumed_binding(doubts: Sequence[Doubt]) -> list[Doubt]:
    return [doubt for doubt in doubts if doubt.kind != DoubtKind.ASSUMED_BINDING]


def _total_dispositions(runs: Sequence[Account]) -> DispositionCounts | None:
    """Add up the final counts of some runs; None if there is no run, or one lacks such counts."""
    final_counts = [run.dispositions for run in runs if run.dispositions]
    # If one run has routed only first hops, the final counts of the others are not a total.
    are_all_counted = final_counts and len(final_counts) == len(runs)
    return _merge_counts(final_counts) if are_all_counted else None


def _doubts_of_runs(doubts: Sequence[Doubt], runs: Sequence[Account]) -> list[Doubt]:
    """Merge the doubts of several runs. `runs` are the accounts of those that have outcomes."""
    merged = _merge_doubts(doubts)
    # Certain harm in one run must not be put in doubt by another run's assumed binding.
    if any(run.assessment.verdict == Verdict.HARM for run in runs):
        return _without_assumed_binding(merged)
    return merged


def _merge_bases(earlier: Basis | None, later: Basis | None) -> Basis | None:
    """Combine the `Basis` of two runs, which describes the evidence behind their predictions.

    The later run's applies. Only `trust`, the counts of confirmed and corrected results, is added
    up.
    """
    if earlier and later:
        return replace(later, trust=earlier.trust + later.trust)
    return later or earlier


def _sum_by_ending(counts: Sequence[EndingCount]) -> list[EndingCount]:
    """Add up the messages of equal endings with the same fault. Their puts are dropped."""
    # Endings compare equal even if their details name different settings, but their faults do not.
    sums: dict[tuple[Ending, Fault], float] = defaultdict(float)
    for count in counts:
        sums[count.ending, count.ending.fault] += count.messages
    # A sum can span several snapshots and puts, so it names neither.
    return [EndingCount("", ending, None, messages) for (ending, _), messages in sums.items()]


def _merge_counts(parts: Sequence[DispositionCounts]) -> DispositionCounts:
    """Add up the counts of several runs. The sum is an estimate (`is_expected`) if any part is."""
    return DispositionCounts(
        _sum_by_ending([count for part in parts for count in part.counts]),
        is_expected=any(part.is_expected for part in parts),
        delays=sum((part.delays for part in parts), Delays()),
    )


def _merge_doubts(doubts: Sequence[Doubt]) -> list[Doubt]:
    """Keep the latest doubt on each subject. Each run rejects its own puts, so those add up."""
    latest: dict[tuple[str, str, str], Doubt] = {}
    for doubt in doubts:
        subject = (doubt.kind, doubt.qmgr, doubt.subject)
        earlier = latest.get(subject)
        latest[subject] = doubt
        if earlier and doubt.kind == DoubtKind.REJECTED_PUTS:
            puts = (earlier.size or 0) + (doubt.size or 0)
            detail = f"{puts:,} puts were rejected with {doubt.subject}"
            latest[subject] = replace(doubt, since=earlier.since, size=puts, detail=detail)
    return by_urgency(list(latest.values()))
