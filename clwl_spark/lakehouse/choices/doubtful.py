"""Turn risks into the puts that are in doubt, and the failures that rest on a simulated choice."""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from clwl_spark.lakehouse.choices.cohorts import Chooser
from clwl_spark.lakehouse.choices.risks import Risk
from clwl_spark.lakehouse.counts.dispositions import EndingCount
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.model import Ending, Put
from clwl_spark.rows import group_by

_UNKNOWN_FACTS = {
    Chooser.MESSAGE: "nothing shows which host {qmgr} chose for {puts}. If that was",
    Chooser.HANDLE: "nothing shows which host a handle for {puts} is bound to. If that is",
    Chooser.SHARED: "nothing shows which host the handle for {puts} is bound to. If that is",
    Chooser.GROUP: "nothing shows which host a message group for {puts} is bound to. If that is",
    Chooser.CHANNEL: (
        "the puts to {puts} pass a channel that {qmgr} binds to one host, because of "
        "DEFBIND(OPEN), and nothing shows which. If that is"
    ),
    Chooser.UNSTATED: (
        "the puts to {puts} do not show whether their handle stays open. If one handle is bound to"
    ),
}


class DoubtfulPuts(NamedTuple):
    """An application's puts that arrive under some readings, but not under all.

    Attributes:
        example: the risk to name.
        first_put, last_put: in microseconds.
        messages: how many are at risk.
        may_wait: under some reading they are still waiting.
    """

    example: Risk
    first_put: int
    last_put: int
    messages: int
    may_wait: bool

    @property
    def target(self) -> Put:
        return self.example.cohort.target

    @property
    def is_unstated(self) -> bool:
        """Whether a statement on the application's handles could settle the doubt."""
        return self.example.cohort.chooser == Chooser.UNSTATED

    @property
    def detail(self) -> str:
        """The fact that is not known and what depends on it, without a full stop."""
        cohort, route, ending, *_ = self.example
        puts = f"{self.target.target} from {self.target.qmgr}"
        unknown = _UNKNOWN_FACTS[cohort.chooser].format(puts=puts, qmgr=cohort.place.qmgr)
        fate = ": ".join(filter(None, (ending.phrase, ending.detail)))
        return f"{unknown} {route.host}, messages (up to {self.messages:,}) would be {fate}"


def guessed_failures(risks: Sequence[Risk], failures: Sequence[EndingCount]) -> list[EndingCount]:
    """Return the stored failures that another start of the rotation might have avoided."""
    explaining = _explaining(risks, failures)
    by_cause = group_by(explaining, lambda risk: risk.ending.stored_cause)
    return [
        failure
        for failure in failures
        if any(risk.explains(failure) for risk in by_cause.get(failure.ending.stored_cause, ()))
    ]


def doubtful_puts(
    risks: Sequence[Risk], failures: Sequence[EndingCount], known: Collection[Ending]
) -> Iterator[DoubtfulPuts]:
    """Yield the puts whose stored result is only that of one draw.

    Args:
        failures: those of the draw that are not accepted.
        known: the unknown endings of the draw, which its verdict reports already.
    """
    failing = {failure.put for failure in failures}
    explaining = {id(risk) for risk in _explaining(risks, failures)}

    def is_harm_anyway(risk: Risk) -> bool:
        return risk.is_doomed and risk.cohort.target in failing

    open_risks = [
        risk
        for risk in risks
        if id(risk) in explaining
        or not (risk.is_drawn or risk.ending in known or is_harm_anyway(risk))
    ]
    for own in group_by(open_risks, lambda risk: risk.cohort.target).values():
        cohorts = {risk.cohort for risk in own}
        # Each hop of a message has a cohort, so only the hop with the most is counted.
        by_hop = group_by(cohorts, lambda cohort: cohort.hop).values()
        yield DoubtfulPuts(
            example=min(own, key=_precedence),
            first_put=min(cohort.first_put for cohort in cohorts),
            last_put=max(cohort.last_put for cohort in cohorts),
            messages=max(sum(cohort.messages for cohort in hop) for hop in by_hop),
            may_wait=any(risk.ending.disposition == Disposition.WAITING for risk in own),
        )


def _explaining(risks: Sequence[Risk], failures: Sequence[EndingCount]) -> list[Risk]:
    by_cause = group_by(failures, lambda failure: failure.ending.stored_cause)
    return [
        risk
        for risk in risks
        if any(map(risk.explains, by_cause.get(risk.ending.stored_cause, ())))
    ]


def _precedence(risk: Risk) -> tuple[object, ...]:
    """Put first what the user can state, then harm, then the earliest."""
    cohort = risk.cohort
    is_stated = cohort.chooser != Chooser.UNSTATED
    return is_stated, not risk.ending.is_harm, cohort.first_put, -cohort.hop, risk.route
