"""The result of replaying a period, and its verdict."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from clwl_spark.errors import first_names
from clwl_spark.lakehouse.counts.dispositions import (
    DispositionCounts,
    format_amount,
    format_seconds,
)
from clwl_spark.lakehouse.summary.doubt import Doubt, assess
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import Row, json_list
from clwl_spark.time_options import ALL_TIME, TimeSpan
from clwl_spark.tools.what_if.comparison import AFTER, BEFORE
from clwl_spark.tools.what_if.history.depths import QueueDepth
from clwl_spark.tools.what_if.options import WhatIfMethod


def additional_harm(counts: DispositionCounts, baseline: DispositionCounts) -> int:
    """Count how many more messages go undelivered in `counts` than in `baseline`.

    They are compared cause by cause, so that fewer failures of one cause cannot hide more of
    another.
    """
    extra: Counter[tuple[str, str, str]] = Counter()
    for side, sign in ((counts, 1), (baseline, -1)):
        for ending, messages in side.endings:
            if ending.is_harm:
                extra[ending.disposition, ending.cause, ending.object] += sign * round(messages)
    # Unary plus drops the negative counts.
    return (+extra).total()


@dataclass(frozen=True)
class Outcome:
    """How a period's messages end on one side of a change."""

    dispositions: DispositionCounts = field(default_factory=DispositionCounts)
    queues: Sequence[QueueDepth] = ()

    @property
    def progress(self) -> dict[str, float]:
        """The messages by the values of the views' column `progress`. Each is counted once."""
        counts = self.dispositions.progress
        # `arrived` includes the late messages, which are listed separately here.
        counts["arrived"] = round(counts["arrived"] - counts["arrived_late"], 6)
        for other in (Disposition.NO_SUBSCRIBER, Disposition.UNKNOWN):
            counts[other.value] = self.dispositions.totals.get(other, 0.0)
        return counts

    @property
    def text(self) -> str:
        counts = self.progress
        delay = format_seconds(self.dispositions.delays.longest)
        labels = {
            "failed": "failed",
            "waiting": "still waiting",
            "unknown": "unconfirmed",
            "arrived_late": f"late by up to {delay}",
            "arrived": "on time",
            "no_subscriber": "without a subscriber",
        }
        text = ", ".join(
            f"{format_amount(counts[key])} {label}" for key, label in labels.items() if counts[key]
        )
        if unread := self.dispositions.totals.get(Disposition.NO_READER):
            text += f" ({format_amount(unread)} on a queue without a reader)"
        return text

    def to_json(self) -> Row:
        return {
            "progress": self.progress,
            "no_reader": self.dispositions.totals.get(Disposition.NO_READER, 0),
            "longest_delay_seconds": self.dispositions.delays.longest,
            "problems": self.dispositions.to_json()["problems"],
            "transmission_queues": json_list(self.queues),
        }


@dataclass(frozen=True)
class ReplayedHistory:
    """A period without and with a change.

    Attributes:
        changes: the scripts and commands, without passwords.
        applies: when the change is in force.
        is_rehearsal: the user has stated when it starts or ends.
        unchecked: the names of the lake's assertions that a replay does not check.
    """

    changes: Sequence[str]
    applies: TimeSpan = ALL_TIME
    before: Outcome = field(default_factory=Outcome)
    after: Outcome = field(default_factory=Outcome)
    doubts: Sequence[Doubt] = ()
    seconds: float = 0.0
    is_rehearsal: bool = False
    unchecked: Sequence[str] = ()

    @property
    def sides(self) -> dict[str, Outcome]:
        return {BEFORE: self.before, AFTER: self.after}

    @property
    def has_only_old_harm(self) -> bool:
        """Whether a rehearsal has failures, but none that the period lacks without the change."""
        after = self.after.dispositions
        adds_harm = additional_harm(after, self.before.dispositions) > 0
        return self.is_rehearsal and after.has_harm and not adds_harm

    @property
    def judged(self) -> DispositionCounts:
        """The counts with the change that decide the verdict. A rehearsal's omit old failures."""
        after = self.after.dispositions
        if not self.has_only_old_harm:
            return after
        return after.without([count for count in after.counts if count.ending.is_harm])

    @property
    def assessment(self) -> Assessment:
        """Whether the period's messages arrive with the change. It is never OK with a doubt."""
        if not self.before.dispositions.totals:
            nothing = Assessment(Verdict.UNKNOWN, "the period has no messages to replay.")
            return assess(None if self.doubts else nothing, self.doubts)

        counted = self.judged.assessment
        summary = f"messages with the change: {self.after.text}. Without it: {self.before.text}."
        if self.after.text == self.before.text:
            summary = f"the counts are the same with and without the change: {self.after.text}."
        if self.has_only_old_harm:
            summary = f"the change adds no failures. {summary[0].upper()}{summary[1:]}"
        arrived_before = self.before.dispositions.progress["arrived"]
        arrived_after = self.after.dispositions.progress["arrived"]
        verdict = counted.verdict
        # Nothing fails or waits, yet fewer messages arrive, as when a subscription is removed.
        if verdict == Verdict.OK and round(arrived_before - arrived_after) > 0:
            verdict = Verdict.HARM
            summary += " Fewer copies of the messages are delivered."
        elif verdict == Verdict.UNKNOWN:
            summary += f" The replay {counted.summary}"
        elif verdict == Verdict.OK and self.unchecked:
            summary += (
                f" A replay does not check {first_names(self.unchecked)}. For that, run "
                "`clwl what-if` without --start, --end and --method."
            )
        return assess(replace(counted, verdict=verdict, summary=summary), self.doubts)

    def to_json(self) -> Row:
        before = self.before.to_json()
        after = self.after.to_json()
        return {
            **self.assessment.to_json(),
            "method": WhatIfMethod.HISTORY.value,
            "changes": list(self.changes),
            "applies": self.applies.to_json(),
            **{key: {BEFORE: before[key], AFTER: after[key]} for key in before},
            "doubts": json_list(self.doubts),
            "unchecked_assertions": list(self.unchecked),
            "seconds": self.seconds,
        }
