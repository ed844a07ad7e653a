"""The result of a what-if, by either method."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from clwl_spark.analyses.new_host import NewHost, new_host
from clwl_spark.analyses.options import Method
from clwl_spark.analyses.what_if.comparison import BEFORE, Moves
from clwl_spark.analyses.what_if.on_plans import PlanDetails
from clwl_spark.checks.findings import Finding
from clwl_spark.errors import UsageError
from clwl_spark.mq.commands import script
from clwl_spark.mq.vocabulary import QueueType
from clwl_spark.paths.changes.apply import Sides
from clwl_spark.paths.compare import Comparison
from clwl_spark.paths.model import Put
from clwl_spark.paths.verdicts import Assessment
from clwl_spark.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.snapshots.snapshot import Snapshot, among
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import EVERYBODY, UnknownQueueManagerError
from clwl_spark.tables import columns as c

# MERGED new_hosts:
# What the hosts that a change adds to a queue need beside it, per design.


MOST_HOSTS: Final = 3
"""New hosts that are looked into, of queues that somebody puts to: each is traced by itself."""


def hosts_added(
    lake: TableSource, snapshot_id: str, sides: Sides, by_object: Sequence[Row], ladder: RuleSet
) -> list[NewHost]:
    """What each new instance of a queue that others host needs, for those who put most to it.

    Args:
        lake: with topology.
        snapshot_id: as it is.
        sides: the topology before and after.
        by_object: rows of `Moves.by_object`: who puts.
        ladder: the rules.
    """
    put_to = {x[c.OBJECT_NAME] for x in by_object}
    before, after = (_instances(x, put_to) for x in (sides.original, sides.changed))
    hosted = {queue for queue, _ in before}
    hosts = sorted(x for x in after - before if x[0] in hosted)
    new_hosts = []
    for queue, host in hosts[:MOST_HOSTS]:
        place = _busiest(by_object, queue)
        try:
            new_hosts.append(new_host(lake, place, host, snapshot_id, ladder, tries=False))
        except (UsageError, UnknownQueueManagerError):
            continue  # its messages come to no queue as it is: the tables say so
    return new_hosts


def _instances(snapshot: Snapshot, queues: set[str]) -> set[tuple[str, str]]:
    """Return (queue, qmgr) of the local cluster queues that are defined with these names."""
    rows = snapshot.distinct(
        "queues",
        (c.QUEUE, c.QMGR, c.QTYPE),
        lambda col: (
            among(col(c.QUEUE), queues) & (col(c.CLUSTER) != "") & (col(c.OBSERVER) == EVERYBODY)
        ),
    )
    return {(queue, qmgr) for queue, qmgr, qtype in rows if qtype in (None, QueueType.QLOCAL)}


def _busiest(by_object: Sequence[Row], queue: str) -> Put:
    """The put to a queue that most messages take."""
    rows = [x for x in by_object if x[c.OBJECT_NAME] == queue]
    most = max(rows, key=lambda x: (x[BEFORE] or 0, x[c.QMGR]))
    return Put(most[c.QMGR], queue, most[c.OBJECT_QMGR] or "")


# MERGED result:
# The result of a what-if, by either method.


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
