"""The result of a what-if, by either method."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from clwl_spark.checks.findings import Finding
from clwl_spark.mq.commands import script
from clwl_spark.paths.compare import Comparison
from clwl_spark.paths.verdicts import Assessment
from clwl_spark.studies.new_host.run import NewHost
from clwl_spark.studies.what_if.comparison import Moves
from clwl_spark.studies.what_if.method import Method
from clwl_spark.studies.what_if.on_plans import PlanDetails


@dataclass(frozen=True, slots=True)
class WhatIf:
    """What a change would do.

    Attributes:
        snapshot_id: the snapshot before.
        said: the change as it was given, without passwords.
        moves: the comparison of first hops.
        new_hosts: what each new instance of an existing cluster queue also needs.
        seconds: how long it took.
        down: queue managers that the change ends.
        commands: queue manager -> the MQSC that makes the change there.
        plans: details of a what-if on plans; None for a replay.
        flows: the comparison of the whole flows of the traffic, or of the possible puts.
        assessment: the verdict on the change, which is that of `clwl review`.
        findings: what the review found that fails it, or that `flows` does not show.
        not_simulated: the parts of the change that can stop messages but that `flows` ignores.
    """

    snapshot_id: str
    said: tuple[str, ...]
    moves: Moves
    new_hosts: Sequence[NewHost]
    seconds: float
    down: frozenset[str] = frozenset()
    commands: Mapping[str, Sequence[str]] = field(default_factory=dict)
    plans: PlanDetails | None = None
    flows: Comparison = field(default_factory=lambda: Comparison(()))
    assessment: Assessment = Comparison(()).assessment
    findings: Sequence[Finding] = ()
    not_simulated: Sequence[str] = ()

    @property
    def has_traffic(self) -> bool:
        """Whether the compared puts are known to be made."""
        return self.plans is None or self.plans.basis.is_traffic

    @property
    def method(self) -> Method:
        """How the result was computed."""
        return Method.REPLAY if self.plans is None else Method.PLANS

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl what-if --json`."""
        return {
            **self.flows.to_json(),
            **self.assessment.to_json(),
            "findings": [x.to_change_json() for x in self.findings],
            "not_simulated": [*self.not_simulated],
            "snapshot_id": self.snapshot_id,
            "changes": list(self.said),
            "method": str(self.method),
            **self.moves.to_json(),
            **(self.plans.to_json() if self.plans else {}),
            "down": sorted(self.down),
            "mqsc": [{"qmgr": x, "text": script(y)} for x, y in sorted(self.commands.items())],
            "new_hosts": [x.to_json() for x in self.new_hosts],
            "seconds": self.seconds,
        }
