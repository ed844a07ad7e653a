"""The weights that keep the stated intent, or the obstacle to them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tools.advise.advice import weight_commands

if TYPE_CHECKING:
    from clwl_spark.tools.assertions.results import AssertionReport


@dataclass(frozen=True)
class Remedy:
    """The weights for a queue's stated shares and limits, or what stands in their way.

    Attributes:
        weights: one row per channel: dest_qmgr, channel, the current clwlwght, and advised. Without
            `is_advised`, those are only the closest weights.
        headroom: one row for each assertion and host, in its worst case. The least comes first.
        obstacle: the failure in which the most capacity is missing, with its hosts; None if none.
        report: the check of the assertions, with the weights in `advised`.
        others: the other cluster queues that have a choice of an altered channel.
    """

    snapshot_id: str
    object_name: str
    assessment: Assessment
    is_advised: bool
    weights: Sequence[Row]
    headroom: Sequence[Row]
    obstacle: Row | None
    report: AssertionReport
    others: Sequence[str]
    warnings: Sequence[str]

    @property
    def commands(self) -> list[str]:
        """The MQSC that sets the advised weights, as `clwl what-if --change` takes it."""
        return weight_commands(self.weights) if self.is_advised else []

    @property
    def failed(self) -> bool:
        return self.assessment.verdict != Verdict.OK

    def to_json(self) -> Row:
        return {
            c.SNAPSHOT_ID: self.snapshot_id,
            c.OBJECT_NAME: self.object_name,
            **self.assessment.to_json(),
            "commands": self.commands,
            "weights": list(self.weights),
            "headroom": list(self.headroom),
            "obstacle": self.obstacle,
            "others": list(self.others),
            "warnings": list(self.warnings),
            "assertions": self.report.to_json(),
        }


def obstacle_text(obstacle: Row) -> str:
    """Say in one sentence how much capacity is missing, and in which failure."""
    worst = max(obstacle["hosts"], key=lambda host: host["messages"] - host["limit"])
    others = len(obstacle["hosts"]) - 1
    more = f", and {counted(others, 'other host is', 'other hosts are')} over too" if others else ""
    return (
        f"With {obstacle['when']}, capacity for {counted(obstacle['missing'], 'message')} per hour "
        f"is missing: {worst['name']} gets {worst['messages']:,}, with a limit of "
        f"{worst['limit']:,}{more}."
    )
