"""What an incident's study finds."""

from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from clwl_spark.analyses.fixes import FixCheck
from clwl_spark.analyses.reallocate.events import UP
from clwl_spark.checks.findings import Finding
from clwl_spark.mq.vocabulary import STATUS_TIERS, Via
from clwl_spark.paths.compare import Comparison
from clwl_spark.paths.queues import InstanceReaders
from clwl_spark.paths.verdicts import Assessment, Verdict
from clwl_spark.pipeline.hops.dispositions import DispositionCounts


@dataclass(frozen=True, slots=True)
class IncidentWay:
    """One way of a put's messages, before and after.

    Attributes:
        dest_qmgr: the queue manager that it leads to; '' = messages that end with a reason.
        channel: the cluster channel; '' = local, or a transmission queue named by definition.
        expected_before: share in the long run, 0 to 1, in the snapshot before.
        expected_after: in the snapshot after.
        messages_before: messages that went so in the time before.
        messages_after: since then.
        verdict_before: why it was no route; '' = it was one.
        verdict_after: why it is none now.
        remedy: what brings it back; '' = nothing is lost, or nothing simple does.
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
        """Whether it was a route, and is none now."""
        return not self.verdict_before and bool(self.verdict_after)


@dataclass(frozen=True, slots=True)
class IncidentPut:
    """What one queue manager puts to the object by one name.

    Attributes:
        qmgr: where is put.
        object_type: QUEUE or TOPIC.
        object_name: as it is asked for.
        object_qmgr: as it is asked for; blank = none named.
        reason_before: 0, or the MQRC of a put in the snapshot before.
        reason_after: in the snapshot after.
        ways: those that are lost first, then by share; those that nothing went or goes by left out.
        via: LOCAL, or CLUSTER for messages that came to `qmgr` by a cluster channel.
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


@dataclass(frozen=True, slots=True)
class BoundMessages:
    """Messages since the moment that followed an earlier choice to a way that is lost."""

    qmgr: str
    object_name: str
    dest_qmgr: str
    channel: str
    messages: int


@dataclass(frozen=True, slots=True)
class WaitingMessages:
    """What waits for a channel that is down, or is still on its way to one that is up.

    Attributes:
        qmgr: where it waits.
        channel: for which channel.
        xmitq: on which transmission queue.
        status: of the channel.
        messages: all that wait for it.
        of_object: of these the ones of the object.
    """

    qmgr: str
    channel: str
    xmitq: str
    status: str
    messages: int
    of_object: int

    @property
    def is_down(self) -> bool:
        """Whether it waits because of the channel's status."""
        return STATUS_TIERS[self.status] != UP


@dataclass(frozen=True, slots=True)
class Incident:
    """All that is found.

    Attributes:
        object_name: the object.
        since: the moment from which on it is looked at, ISO 8601.
        until: the moment up to which.
        before: the snapshot in force just before.
        after: the snapshot in force at the end.
        between: the valid snapshots that came into force meanwhile, `after` included.
        puts: the most put to first.
        changes: attributes that differ and that concern the object's ways, as `clwl diff` has them.
        other_changes: attributes that differ elsewhere.
        bound: by messages.
        waiting: by messages.
        advice: what to do, in order.
        warnings: puts that go to an instance without a reader, and the applications to suspect.
        assessment: whether the object's messages arrive.
        comparison: the whole flows of the puts, in `before` and in `after`.
        dispositions: how the messages of the period end.
        causes: the findings, most important first.
        fix_check: the result of simulating the MQSC in `advice`.
    """

    object_name: str
    since: str
    until: str
    before: str
    after: str
    between: Sequence[str]
    puts: Sequence[IncidentPut]
    changes: Sequence[dict[str, Any]] = ()
    other_changes: int = 0
    bound: Sequence[BoundMessages] = ()
    waiting: Sequence[WaitingMessages] = ()
    advice: Sequence[str] = field(default_factory=tuple)
    warnings: Sequence[str] = ()
    assessment: Assessment = field(default=Assessment(Verdict.UNKNOWN, "no paths were followed."))
    comparison: Comparison = field(default=Comparison(()), compare=False, repr=False)
    dispositions: DispositionCounts = field(default_factory=DispositionCounts)
    causes: Sequence[Finding] = ()
    fix_check: FixCheck | None = None

    def to_json(self) -> dict[str, Any]:
        """The document of `clwl incident --json`."""
        plain = ("object_name", "since", "until", "before", "after", "between", "changes")
        return {
            **self.comparison.to_json(),
            **self.dispositions.to_json(),
            **self.assessment.to_json(),
            "causes": [x.to_json() for x in self.causes],
            "fix_check": self.fix_check.to_json() if self.fix_check else None,
            **{x: getattr(self, x) for x in (*plain, "other_changes", "advice", "warnings")},
            **{x: [*map(asdict, getattr(self, x))] for x in ("puts", "bound", "waiting")},
        }
