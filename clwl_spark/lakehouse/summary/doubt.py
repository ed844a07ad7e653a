"""A reason to distrust the counts of a period, and its effect on a verdict."""

from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, field, fields, replace
from datetime import datetime
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from clwl_spark.mq.text import plurals
from clwl_spark.routing.paths.readings import verdict_on_readings
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import Row

if TYPE_CHECKING:
    from clwl_spark.time_options import TimeSpan


class DoubtKind(StrEnum):
    """The kinds of doubt, most urgent first."""

    REJECTED_PUTS = "REJECTED_PUTS"
    REJECTED_RECORDS = "REJECTED_RECORDS"
    NOTHING_LOADED = "NOTHING_LOADED"
    REPEATED_PUTS = "REPEATED_PUTS"
    LOST_COLUMN = "LOST_COLUMN"
    REWRITTEN_TABLE = "REWRITTEN_TABLE"
    FEED_GAP = "FEED_GAP"
    FEED_STOPPED = "FEED_STOPPED"
    MISSING_PUTS = "MISSING_PUTS"
    QUARANTINED = "QUARANTINED"
    CAPTURE_GAP = "CAPTURE_GAP"
    CAPTURES_STOPPED = "CAPTURES_STOPPED"
    STATUS_GAP = "STATUS_GAP"
    INHERITED_FAULT = "INHERITED_FAULT"
    RECORDED_FAILURES = "RECORDED_FAILURES"
    UNPROVEN_OUTAGE = "UNPROVEN_OUTAGE"
    INCOMPLETE_CHANGE = "INCOMPLETE_CHANGE"
    INFERRED_HARM = "INFERRED_HARM"
    ASSUMED_TIME_ZONE = "ASSUMED_TIME_ZONE"
    REPEATED_HOUR = "REPEATED_HOUR"
    BEFORE_FIRST_CAPTURE = "BEFORE_FIRST_CAPTURE"
    STALE = "STALE"
    NOT_ROUTED = "NOT_ROUTED"
    ASSUMED_BINDING = "ASSUMED_BINDING"
    UNSTATED_HANDLES = "UNSTATED_HANDLES"
    UNKNOWN_CHOICE = "UNKNOWN_CHOICE"
    NOT_CHECKED = "NOT_CHECKED"
    FAILED_GATES = "FAILED_GATES"


UNDELIVERED: Final = "undelivered"
"""The subject of a BEFORE_FIRST_CAPTURE doubt about messages that may have arrived after all."""

_PREMISES: Final = {
    DoubtKind.ASSUMED_BINDING: "If DEFBIND applies",
    DoubtKind.UNSTATED_HANDLES: "If each put has its own open",
    DoubtKind.UNKNOWN_CHOICE: "If MQ chose as the simulation did",
}
"""What the counts rest on, for the doubts that can name it."""

NOTHING_ROUTED: Final = Assessment(Verdict.UNKNOWN, "there were no new messages to route.")


@dataclass(frozen=True, slots=True)
class Doubt:
    """A reason why the counts of a period may be incomplete or wrong.

    Attributes:
        detail: what is wrong, as a clause without a full stop.
        remedy: what to do, as sentences without the last full stop.
        since: the earliest put time that it concerns; None = no limit.
        until: the exclusive end of that period; None = no limit.
        subject: the file, snapshot, queue or error that it concerns.
        size: the number of puts or records that it concerns; None = unknown.
        is_about_wait: the messages may only be waiting, so the end of an outage can settle it.
    """

    kind: DoubtKind
    detail: str
    remedy: str
    since: datetime | None = None
    until: datetime | None = None
    qmgr: str = ""
    subject: str = ""
    size: int | None = None
    is_about_wait: bool = field(default=False, compare=False)

    @classmethod
    def from_row(cls, row: Row) -> "Doubt":
        """Read a row of `stored_doubts`."""
        values = {each.name: row[each.name] for each in fields(cls)}
        values["kind"] = DoubtKind(row["kind"])
        return cls(**values)

    @property
    def key(self) -> tuple[str, str, str, datetime | None]:
        """The fields that identify the doubt from one job to the next.

        Its end and its size are left out, because they grow while its cause lasts.
        """
        return self.kind, self.qmgr, self.subject, self.since

    @property
    def may_have_arrived(self) -> bool:
        """Whether this doubt is about messages that count as undelivered, but may have arrived."""
        # Doubts of this kind also exist for messages that count as arrived. Those of the kind
        # ASSUMED_TIME_ZONE are always about undelivered ones.
        if self.kind == DoubtKind.BEFORE_FIRST_CAPTURE:
            return self.subject == UNDELIVERED
        return self.kind == DoubtKind.ASSUMED_TIME_ZONE

    @property
    def span(self) -> "TimeSpan":
        # This import loads PySpark, which `diagnose` does not need for logs.
        from clwl_spark.time_options import TimeSpan  # noqa: PLC0415

        return TimeSpan(self.since, self.until)

    @property
    def text(self) -> str:
        return f"{self.detail}. {self.remedy}."

    def to_json(self) -> Row:
        """Return the doubt as an item of the JSON key `doubts`, with that view's columns."""
        columns = asdict(self)
        del columns["is_about_wait"]
        return columns | self.span.to_json() | {"kind": self.kind.value}


class ToleratedDoubt(Doubt):
    """A doubt that the user puts up with. It is shown, but is not stored and changes no verdict."""

    __slots__ = ()


def of_kind(doubts: Iterable[Doubt], *kinds: DoubtKind) -> list[Doubt]:
    return [doubt for doubt in doubts if doubt.kind in kinds]


def by_urgency(doubts: Sequence[Doubt]) -> list[Doubt]:
    """Sort doubts by their kind, and then the largest first."""
    kinds = list(DoubtKind)
    return sorted(
        doubts, key=lambda doubt: (kinds.index(doubt.kind), -(doubt.size or 0), doubt.detail)
    )


def assess(counted: Assessment | None, doubts: Sequence[Doubt]) -> Assessment:
    """Combine the verdict from the counts of some messages with the doubts about those counts.

    Any doubt turns OK into UNKNOWN, while HARM stays HARM. The summary quotes the most urgent
    doubt.

    Args:
        counted: what their counts show; None if no message was counted.
    """
    if not doubts:
        return counted or NOTHING_ROUTED

    worst, *others = by_urgency(doubts)
    text = worst.text
    if others:
        verb = plurals.plural(len(others), "is", "are")
        text += f" There {verb} {plurals.counted(len(others), 'more doubt')}."

    if counted is None:
        return Assessment(Verdict.UNKNOWN, text)
    # Under some reading of a doubt, a message does not arrive.
    verdict = verdict_on_readings(holds_in_all=False, holds_in_some=counted.verdict != Verdict.HARM)
    if verdict == Verdict.HARM:
        return replace(counted, summary=f"{counted.summary} In addition, {text}")
    premise = _PREMISES.get(worst.kind, "If the counts are right")
    return replace(counted, verdict=verdict, summary=f"{text} {premise}, {counted.summary}")
