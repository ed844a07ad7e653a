"""The result of a what-if, by either method, with advice on the hosts that it adds."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Any, Final

from clwl_spark.errors import UsageError
from clwl_spark.mq.commands import script
from clwl_spark.mq.vocabulary import QueueType
from clwl_spark.routing.paths.changes.apply import Sides
from clwl_spark.routing.paths.compare import FlowComparison
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.verdicts import Assessment
from clwl_spark.rows import Row, group_by, json_list, optional_json
from clwl_spark.snapshots.snapshot import Snapshot, is_in
from clwl_spark.snapshots.views import DEFAULT_OBSERVER, UnknownQueueManagerError
from clwl_spark.tables import columns as c
from clwl_spark.tools.advise.new_host import NewHost, advise_new_host
from clwl_spark.tools.assertions.results import AssertionReport
from clwl_spark.tools.what_if.comparison import BEFORE, Moves
from clwl_spark.tools.what_if.on_plans import PlanDetails
from clwl_spark.tools.what_if.options import WhatIfMethod

OUTAGE_HINT: Final = (
    "This period had an outage. To replay it with the change, use --method history."
)
MAX_NEW_HOSTS: Final = 3
"""The number of new hosts that get advice. Each one needs a trace of its own."""


def advise_added_hosts(paths: Paths, sides: Sides, by_object: Sequence[Row]) -> list[NewHost]:
    """Return the MQSC that a change's new cluster queue instances still need to get messages.

    Only the first few new instances of existing queues are examined, each for the queue's busiest
    sender in `by_object`, which is `Moves.by_object`. `paths` are those before the change.
    """
    by_name = group_by(by_object, itemgetter(c.OBJECT_NAME))
    before = _cluster_queue_instances(sides.original, set(by_name))
    after = _cluster_queue_instances(sides.changed, set(by_name))
    hosted = {queue for queue, _ in before}
    hosts = sorted((queue, host) for queue, host in after - before if queue in hosted)
    new_hosts = []
    for queue, host in hosts[:MAX_NEW_HOSTS]:
        busiest = max(by_name[queue], key=lambda row: (row[BEFORE] or 0, row[c.QMGR]))
        put = Put(busiest[c.QMGR], queue, busiest[c.OBJECT_QMGR] or "")
        try:
            new_hosts.append(advise_new_host(paths, put, host, tries=False))
        except (UsageError, UnknownQueueManagerError):
            continue  # The put reaches no queue before the change, which the result already shows.
    return new_hosts


def _cluster_queue_instances(snapshot: Snapshot, queues: set[str]) -> set[tuple[str, str]]:
    """Return (queue, qmgr) of the local cluster queues that are defined with these names."""
    # DEFAULT_OBSERVER selects the full repositories' view, and not one queue manager's own.
    rows = snapshot.distinct(
        "queues",
        (c.QUEUE, c.QMGR, c.QTYPE),
        lambda col: (
            is_in(col(c.QUEUE), queues)
            & (col(c.CLUSTER) != "")
            & (col(c.OBSERVER) == DEFAULT_OBSERVER)
        ),
    )
    # A queue of unknown type is taken to be local.
    return {(queue, qmgr) for queue, qmgr, qtype in rows if qtype in (None, QueueType.QLOCAL)}


@dataclass(frozen=True, slots=True)
class WhatIf:
    """The predicted effect of a change.

    Attributes:
        said: the change as it was given, without passwords.
        moves: the comparison of first hops, with that of all hops.
        new_hosts: what each new instance of an existing cluster queue also needs.
        down: queue managers that the change ends.
        commands: queue manager -> the MQSC that makes the change there.
        plans: details of a what-if on plans; None for a replay.
        flows: the comparison of the whole flows of the traffic, or of the possible puts.
        assessment: the verdict on the change, which is that of `clwl review`.
        findings: the review's findings that fail the change, or that `flows` does not show.
        not_simulated: the parts of the change that can stop messages but that `flows` ignores.
        had_outage: the period of the messages had one, which a single snapshot cannot show.
        notes: what binding means for the messages that the change moves.
        assertions: the user's assertions after the change; None if there are none.
    """

    snapshot_id: str
    said: tuple[str, ...]
    moves: Moves
    new_hosts: Sequence[NewHost]
    seconds: float
    down: frozenset[str] = frozenset()
    commands: Mapping[str, Sequence[str]] = field(default_factory=dict)
    plans: PlanDetails | None = None
    flows: FlowComparison = field(default_factory=lambda: FlowComparison(()))
    assessment: Assessment = FlowComparison(()).assessment
    findings: Sequence[Finding] = ()
    not_simulated: Sequence[str] = ()
    had_outage: bool = False
    notes: Sequence[str] = ()
    assertions: AssertionReport | None = None

    @property
    def has_traffic(self) -> bool:
        """Whether the compared puts are real traffic, and not just possible ones."""
        return self.plans is None or self.plans.basis.is_traffic

    @property
    def method(self) -> WhatIfMethod:
        """Whether the what-if replayed the lake's messages or used long-run shares."""
        return WhatIfMethod.REPLAY if self.plans is None else WhatIfMethod.PLANS

    def to_json(self) -> dict[str, Any]:
        return {
            **self.flows.to_json(),
            **self.assessment.to_json(),
            "findings": [finding.to_change_json() for finding in self.findings],
            "not_simulated": list(self.not_simulated),
            "had_outage": self.had_outage,
            "notes": list(self.notes),
            "assertions": optional_json(self.assertions),
            "snapshot_id": self.snapshot_id,
            "changes": list(self.said),
            "method": str(self.method),
            **self.moves.to_json(),
            **(self.plans.to_json() if self.plans else {}),
            "down": sorted(self.down),
            "mqsc": [
                {"qmgr": qmgr, "text": script(commands)}
                for qmgr, commands in sorted(self.commands.items())
            ],
            "new_hosts": json_list(self.new_hosts),
            "seconds": self.seconds,
        }
