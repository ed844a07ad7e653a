"""The results of `clwl incident`."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from datetime import datetime
from typing import Any

from clwl_spark.lakehouse.choice_changes.listing import ChoiceChange
from clwl_spark.lakehouse.counts.dispositions import DispositionCounts
from clwl_spark.lakehouse.summary.doubt import Doubt
from clwl_spark.mq.commands import with_warning
from clwl_spark.mq.vocabulary import STATUS_TIERS, Via
from clwl_spark.routing.paths.compare import FlowComparison
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.readers import InstanceReaders
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import json_list, optional_json
from clwl_spark.tables.timestamps import optional_timestamp
from clwl_spark.tools.reallocate.events import UP
from clwl_spark.tools.shared.fixes import FixCheck
from clwl_spark.tools.shared.host_shares import HostShares


@dataclass(frozen=True, slots=True)
class IncidentWay:
    """One route of a put, before and after the incident.

    Attributes:
        dest_qmgr: blank for messages that fail with a reason code.
        channel: the cluster channel; blank if local, or if a definition names the XMITQ.
        expected_before: the long-run share, from 0 to 1.
        verdict_before: why it was not a route; blank if it was one.
        remedy: how to restore it; blank if it is not lost, or if there is no simple fix.
    """

    dest_qmgr: str
    channel: str
    expected_before: float
    expected_after: float
    messages_before: int
    messages_after: int
    verdict_before: str = ""
    verdict_after: str = ""
    remedy: str = ""

    @property
    def is_lost(self) -> bool:
        """Whether a put could take this route before the incident, and cannot now."""
        # A verdict says why the route cannot be used, so a blank one means that it can.
        return not self.verdict_before and bool(self.verdict_after)


@dataclass(frozen=True, slots=True)
class IncidentPut:
    """One queue manager's puts to the object under one name.

    Attributes:
        reason_before: 0, or the reason code with which the put failed.
        ways: the routes that are or were in use, lost ones first and then by share.
        via: LOCAL, or CLUSTER for messages that reach `qmgr` over a cluster channel.
        readers: the queue instances that the routes lead to now, and whether anything reads them.
    """

    qmgr: str
    object_type: str
    object_name: str
    object_qmgr: str
    reason_before: int
    reason_after: int
    ways: Sequence[IncidentWay]
    via: str = Via.LOCAL.value
    readers: Sequence[InstanceReaders] = ()


def lost_ways(puts: Sequence[IncidentPut]) -> list[tuple[IncidentPut, IncidentWay]]:
    return [(put, way) for put in puts for way in put.ways if way.is_lost]


@dataclass(frozen=True, slots=True)
class BoundMessages:
    """Messages that a binding kept on a lost route during the incident."""

    qmgr: str
    object_name: str
    dest_qmgr: str
    channel: str
    messages: int


@dataclass(frozen=True, slots=True)
class WaitingMessages:
    """The backlog of one channel: all its `messages`, and those `of_object` in the incident."""

    qmgr: str
    channel: str
    xmitq: str
    status: str
    messages: int
    of_object: int
    is_cluster: bool = True

    @property
    def is_down(self) -> bool:
        """Whether the messages wait because the channel is down, and are not just in transit."""
        return STATUS_TIERS[self.status] != UP


@dataclass(frozen=True, slots=True)
class IncidentChange:
    """A change of choice in an incident's period, and how to undo it.

    Attributes:
        undo: the MQSC for the changed object's queue manager.
        undone_at: when it was undone, even if that was after the period.
        reverts: the time of an earlier change that this one undoes. It then gets no `undo`.
    """

    change: ChoiceChange
    undo: Sequence[str] = ()
    undone_at: datetime | None = None
    reverts: datetime | None = None

    @property
    def steps(self) -> list[str]:
        """The commands that are still to be run, in the form `on QM1: COMMAND`."""
        commands = () if self.undone_at else self.undo
        return [f"on {self.change.qmgr}: {with_warning(command)}" for command in commands]

    def to_json(self) -> dict[str, Any]:
        """Return an item of `choice_changes`."""
        times = {"undone_at": self.undone_at, "reverts": self.reverts}
        return {
            **self.change.to_json(),
            "undo": list(self.undo),
            **{name: optional_timestamp(time) for name, time in times.items()},
        }


@dataclass(frozen=True, slots=True)
class Incident:
    """What happened to an object's messages in a period, why, and what to do.

    Attributes:
        since: the start of the period, in ISO 8601 like `until`.
        before: the snapshot in force just before the period.
        after: the snapshot in force at its end.
        between: the valid snapshots that took effect in the period, including `after`.
        puts: the most frequent first.
        changes: the rows of `clwl diff` that concern the object's paths, snapshot by snapshot.
        other_changes: the number of other rows.
        warnings: puts that go to an instance without a reader, and the applications to suspect.
        comparison: the whole flows of the puts, in `before` and in `after`.
        dispositions: how the messages of the period end.
        choice_changes: the changes that moved messages, those that moved most first.
        causes: the findings, most important first.
        fix_check: the result of simulating the MQSC in `advice`.
        shares: each host's share in the period and its reason, on every hop.
    """

    object_name: str
    since: str
    until: str
    before: str
    after: str
    between: Sequence[str]
    puts: Sequence[IncidentPut]
    changes: Sequence[Mapping[str, Any]] = ()
    other_changes: int = 0
    bound: Sequence[BoundMessages] = ()
    waiting: Sequence[WaitingMessages] = ()
    advice: Sequence[str] = field(default_factory=tuple)
    warnings: Sequence[str] = ()
    assessment: Assessment = field(default=Assessment(Verdict.UNKNOWN, "no paths were followed."))
    comparison: FlowComparison = field(default=FlowComparison(()), compare=False, repr=False)
    dispositions: DispositionCounts = field(default_factory=DispositionCounts)
    choice_changes: Sequence[IncidentChange] = ()
    causes: Sequence[Finding] = ()
    fix_check: FixCheck | None = None
    doubts: Sequence[Doubt] = ()
    shares: HostShares = field(default_factory=HostShares)

    def to_json(self) -> dict[str, Any]:
        plain = ("object_name", "since", "until", "before", "after", "between", "changes")
        return {
            **self.comparison.to_json(),
            **self.dispositions.to_json(),
            **self.assessment.to_json(),
            "choice_changes": json_list(self.choice_changes),
            "causes": json_list(self.causes),
            "doubts": json_list(self.doubts),
            "shares": json_list(self.shares.rows),
            "fix_check": optional_json(self.fix_check),
            **{
                name: getattr(self, name)
                for name in (*plain, "other_changes", "advice", "warnings")
            },
            **{name: [*map(asdict, getattr(self, name))] for name in ("puts", "bound", "waiting")},
        }
