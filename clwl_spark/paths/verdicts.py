"""The verdict on some flows: harm, unknown or ok, and the sentence that says why."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING

from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.paths.model import ARRIVED, Ending, rank_endings
from clwl_spark.rows import Row
from clwl_spark.text.lists import join_names

if TYPE_CHECKING:  # A verdict on logs needs no path engine.
    from clwl_spark.paths.flows import Endings, Flow


class Verdict(StrEnum):
    """Whether messages arrive. The worst value is first."""

    HARM = "harm"
    UNKNOWN = "unknown"
    OK = "ok"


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
        """Return the verdict, its reason and its assumptions, for a command's JSON output."""
        return {
            "verdict": self.verdict.value,
            "verdict_text": self.summary,
            "assumption": self.assumption,
        }


def verdict_on_endings(endings: Collection[Ending]) -> Verdict:
    """Return HARM if any messages fail to arrive, else UNKNOWN if any may, else OK."""
    if any(x.is_harm for x in endings):
        return Verdict.HARM
    return Verdict.UNKNOWN if any(x.is_unknown for x in endings) else Verdict.OK


def describe_assumptions(flows: Iterable[Flow]) -> str:
    """Return sentences on the channel status and security that traced puts assume, or ''."""
    without_status, trusted, endings = set(), set(), set[Ending]()
    for flow in flows:
        endings.update(flow.endings)
        without_status |= flow.assumed
        trusted |= flow.trusted
    access = trusted and (
        f"The CHLAUTH rules and authorities on {join_names(trusted)} are assumed to let the "
        "channels in: source addresses, certificates and group membership are not in the files."
    )
    return " ".join(
        filter(
            None,
            (
                describe_missing_status(without_status),
                access or "",
                describe_dynamic_queues(endings),
            ),
        )
    )


def describe_dynamic_queues(endings: Iterable[Ending]) -> str:
    """Return the sentence that these endings' dynamic queues are assumed to exist, or ''."""
    names = join_names({x.queue for x in endings if x.is_on_dynamic_queue})
    return names and (
        f"The dynamic queues {names} are assumed to exist when their messages arrive, because a "
        "snapshot cannot list them."
    )


def describe_missing_status(names: Iterable[str]) -> str:
    """Return the sentence that these queue managers' channels are assumed to run; '' if none."""
    qmgrs = join_names(names)
    return qmgrs and f"This assumes that channels run: no channel status of {qmgrs} was ingested."


def assess(flow: Flow, replies: Collection[tuple[Flow, float]] = ()) -> Assessment:
    """Return the verdict (harm, unknown or ok) on whether a put and its replies arrive, and why."""
    lost: dict[Ending, float] = defaultdict(float)
    for reply, share in replies:
        for ending, part in reply.problems.items():
            lost[ending] += share * part
    problems, total = flow.problems, sum(flow.endings.values())
    verdict = verdict_on_endings([*problems, *lost])
    if verdict == Verdict.OK:
        text = _describe_arrival(flow) + (", and the replies arrive" if replies else "")
        return Assessment(
            verdict, f"{text}.", describe_assumptions([flow, *(x for x, _ in replies)])
        )
    if verdict_on_endings(problems) != verdict:
        return Assessment(verdict, _describe_worst_ending(lost, total, "replies"))
    if verdict == Verdict.HARM and verdict_on_endings(flow.endings) != verdict:
        return Assessment(verdict, _describe_worst_ending(flow.streamed, total, "STREAMQ copies"))
    what = "copies" if flow.is_publication else "messages"
    endings = flow.endings if verdict == Verdict.HARM else problems
    return Assessment(verdict, _describe_worst_ending(endings, total, what))


def percent(share: float) -> str:
    """Format a fraction as a percentage with at most one decimal."""
    return f"{share:.1%}".replace(".0%", "%")


def _describe_worst_ending(endings: Endings, total: float, subject: str) -> str:
    """Describe the worst delivery problem, and what percentage of the `subject` it affects."""
    worst, share = rank_endings(endings)[0]
    if worst.is_unknown:
        return f"cannot confirm that the {subject} arrive: {worst.detail}."
    lost = sum(y for x, y in endings.items() if x.is_harm)
    part = f"{percent(share / total)} of the {subject}"
    if lost > share:
        part = (
            f"{percent(lost / total)} of the {subject} do not arrive, and {percent(share / total)}"
        )
    return f"{part} are {worst.phrase}: {worst.detail}."


def _describe_arrival(flow: Flow) -> str:
    """Return the clause that says where the messages of a successful put arrive."""
    arrived = [x for x in flow.endings if x.has_arrived]
    if not arrived:
        return "the publication is accepted, but no subscription in the snapshot receives it"
    where = f"on {join_names(x.qmgr for x in arrived)}"
    text = f"all messages are delivered to {join_names(x.queue for x in arrived)} {where}"
    if flow.is_publication:
        text = f"every subscriber gets its copy ({round(flow.share(*ARRIVED), 2):g} {where})"
    unread = [x for x in arrived if x.disposition == Disposition.NO_READER]
    if unread:
        text += f", but nothing reads {join_names(f'{x.queue} on {x.qmgr}' for x in unread)}"
    return text
