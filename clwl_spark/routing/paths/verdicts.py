"""The verdict on some flows: harm, unknown or ok, and the sentence that says why."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING

from clwl_spark.errors import UsageError
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.model import ARRIVED, Ending, harmful, rank_endings
from clwl_spark.rows import Row, sum_by

if TYPE_CHECKING:  # A verdict on logs needs no path engine.
    from clwl_spark.routing.paths.flows import Endings, Flow


class Verdict(StrEnum):
    """Whether messages arrive. The worst value is first."""

    HARM = "harm"
    UNKNOWN = "unknown"
    OK = "ok"


def failing_verdicts(fail_on: str, option: str = "fail_on") -> frozenset[Verdict]:
    """Return the verdict that a value of `fail_on` names, with those that are worse."""
    if fail_on == "never":
        return frozenset()
    if fail_on not in (Verdict.UNKNOWN, Verdict.HARM):
        raise UsageError(f"{option} must be unknown, harm or never, got {fail_on!r}")
    return frozenset({Verdict.HARM, Verdict(fail_on)})


@dataclass(frozen=True, slots=True)
class Assessment:
    """A verdict, its reason in one sentence, and what an `ok` assumes (blank if nothing)."""

    verdict: Verdict
    summary: str
    assumption: str = ""

    @property
    def sentence(self) -> str:
        """The verdict and its reason, as the first line of a command's output."""
        return f"{self.verdict.upper()}: {self.summary}"

    def to_json(self) -> Row:
        return {
            "verdict": self.verdict.value,
            "verdict_text": self.summary,
            "assumption": self.assumption,
        }


def verdict_on_endings(endings: Collection[Ending]) -> Verdict:
    """Return HARM if any messages fail to arrive, else UNKNOWN if any may, else OK."""
    if any(ending.is_harm for ending in endings):
        return Verdict.HARM
    return Verdict.UNKNOWN if any(ending.is_unknown for ending in endings) else Verdict.OK


def describe_assumptions(flows: Iterable[Flow]) -> str:
    """Return sentences on the channel status and security that traced puts assume, or ''."""
    without_status: set[str] = set()
    trusted: set[str] = set()
    endings: set[Ending] = set()
    for flow in flows:
        endings.update(flow.endings)
        without_status |= flow.assumed
        trusted |= flow.trusted
    access = (
        f"The CHLAUTH rules and authorities on {join_names(trusted)} are assumed to let the "
        "channels in: source addresses, certificates and group membership are not in the files."
    )
    sentences = (
        describe_missing_status(without_status),
        access if trusted else "",
        describe_dynamic_queues(endings),
    )
    return " ".join(sentence for sentence in sentences if sentence)


def describe_dynamic_queues(endings: Iterable[Ending]) -> str:
    names = join_names({ending.queue for ending in endings if ending.is_on_dynamic_queue})
    if not names:
        return ""
    return (
        f"The dynamic queues {names} are assumed to exist when their messages arrive, because a "
        "snapshot cannot list them."
    )


def describe_missing_status(names: Iterable[str]) -> str:
    """Return the sentence that these queue managers' channels are assumed to run; '' if none."""
    qmgrs = join_names(names)
    if not qmgrs:
        return ""
    return f"This assumes that channels run: no channel status of {qmgrs} was ingested."


def assess(flow: Flow, replies: Collection[tuple[Flow, float]] = ()) -> Assessment:
    """Return the verdict (harm, unknown or ok) on whether a put and its replies arrive, and why."""
    problems = flow.problems
    reply_problems = sum_by(
        (ending, weight * share)
        for reply, weight in replies
        for ending, share in reply.problems.items()
    )
    verdict = verdict_on_endings([*problems, *reply_problems])
    if verdict == Verdict.OK:
        summary = _describe_arrival(flow)
        if replies:
            summary += ", and the replies arrive"
        reply_flows = [reply for reply, _ in replies]
        return Assessment(verdict, f"{summary}.", describe_assumptions([flow, *reply_flows]))

    # Describe whatever decides the verdict: the replies, the STREAMQ copies, or the messages.
    total = sum(flow.endings.values())
    if verdict_on_endings(problems) != verdict:
        return Assessment(verdict, _describe_worst_ending(reply_problems, total, "replies"))
    if verdict == Verdict.HARM and verdict_on_endings(flow.endings) != verdict:
        return Assessment(verdict, _describe_worst_ending(flow.streamed, total, "STREAMQ copies"))
    subject = "copies" if flow.is_publication else "messages"
    endings = flow.endings if verdict == Verdict.HARM else problems
    return Assessment(verdict, _describe_worst_ending(endings, total, subject))


def percent(share: float) -> str:
    return f"{share:.1%}".replace(".0%", "%")


def _describe_worst_ending(endings: Endings, total: float, subject: str) -> str:
    worst, worst_share = rank_endings(endings)[0]
    if worst.is_unknown:
        return f"cannot confirm that the {subject} arrive: {worst.detail}."
    lost_share = sum(harmful(endings).values())
    worst_percent = percent(worst_share / total)
    if lost_share > worst_share:
        affected = (
            f"{percent(lost_share / total)} of the {subject} do not arrive, and {worst_percent}"
        )
    else:
        affected = f"{worst_percent} of the {subject}"
    return f"{affected} are {worst.phrase}: {worst.detail}."


def _describe_arrival(flow: Flow) -> str:
    arrived = [ending for ending in flow.endings if ending.has_arrived]
    if not arrived:
        return "the publication is accepted, but no subscription in the snapshot receives it"
    qmgrs = join_names(ending.qmgr for ending in arrived)
    if flow.is_publication:
        copies = round(flow.share(*ARRIVED), 2)
        text = f"every subscriber gets its copy ({copies:g} on {qmgrs})"
    else:
        queues = join_names(ending.queue for ending in arrived)
        text = f"all messages are delivered to {queues} on {qmgrs}"
    return text + describe_unread(
        ending for ending in arrived if ending.disposition == Disposition.NO_READER
    )


def describe_unread(endings: Iterable[Ending]) -> str:
    """Return a further clause on queues that nothing reads; '' if there are none."""
    names = join_names(f"{ending.queue} on {ending.qmgr}" for ending in endings)
    return f", but nothing reads {names}" if names else ""
