"""Name resolution: what a put requests, and what a queue manager resolves it to."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from clwl_spark.mq.vocabulary import (
    QSG_TRANSMIT_QUEUE,
    SCTQ,
    SHARED,
    Bind,
    DefBind,
    FailedStep,
    PlanKind,
    QueueType,
    Reason,
    SharedQueueManagerName,
    StreamQuality,
    TargetType,
    Usage,
    Via,
)

# MERGED request:
# What a put asks for: the same for many messages, so that it is looked up once.
#
# Source: SEMANTICS S1, P1, P38.


class Request(NamedTuple):
    """A put, less what tells messages apart that go the same ways; after defaults.

    Attributes:
        snapshot_id: the snapshot in force.
        qmgr: where is put.
        object_type: QUEUE or TOPIC.
        object_name: queue name, or topic string.
        object_qmgr: object queue manager; blank = none named.
        via: LOCAL = put by an application, CLUSTER = received over a cluster channel.
        scope: QMGR = a publication that stays on its queue manager; None = anything else.
    """

    snapshot_id: str
    qmgr: str
    object_type: str
    object_name: str
    object_qmgr: str = ""
    via: str = Via.LOCAL.value
    scope: str | None = None

    @property
    def in_order(self) -> tuple[str, ...]:
        """What it is sorted by."""
        return tuple(x or "" for x in self)


REQUEST: Final = Request._fields
"""Its columns in tables, in order: the plan's id is a hash of them."""
REQUEST_TYPES: Final = ", ".join(f"{name} string" for name in REQUEST)


# MERGED resolve:
# Name resolution before any choice: one pure function over what one queue manager knows.
#
# Source: SEMANTICS 2 and P9 to P13. The numbers 1 to 10 are the rows of its table.


MOST_STEPS: Final = 16
_UNUSABLE: Final = {
    FailedStep.XMITQ: (Reason.UNKNOWN_XMIT_Q, Reason.XMIT_Q_TYPE_ERROR, Reason.XMIT_Q_USAGE_ERROR),
    FailedStep.DEFXMITQ: (
        Reason.UNKNOWN_DEF_XMIT_Q,
        Reason.DEF_XMIT_Q_TYPE_ERROR,
        Reason.DEF_XMIT_Q_USAGE_ERROR,
    ),
}
"""Reasons for a transmission queue that is missing, not a local queue, or of another usage."""


@dataclass(frozen=True, slots=True)
class QueueDefinition:
    """A queue definition of the queue manager itself: its row of the lowest cluster name (P3).

    `shared` says that some row of it is in a cluster of the queue manager's (S3).
    """

    qtype: str
    shared: bool = False
    put_enabled: bool = True
    defbind: str = DefBind.OPEN
    target: str = ""
    rname: str = ""
    rqmname: str = ""
    xmitq: str = ""
    usage: str | None = Usage.NORMAL
    qsgdisp: str = "QMGR"
    targtype: str = TargetType.QUEUE
    streamq: str = ""
    strmqos: str = StreamQuality.BESTEF

    @property
    def is_qmgr_alias(self) -> bool:
        """A QREMOTE with RNAME blank."""
        return self.qtype == QueueType.QREMOTE and not self.rname

    @property
    def is_transmission_queue(self) -> bool:
        """A QLOCAL with USAGE(XMITQ)."""
        return self.qtype == QueueType.QLOCAL and self.usage == Usage.XMITQ

    @property
    def must_duplicate(self) -> bool:
        """A put to it fails if the copy to its STREAMQ does."""
        return bool(self.streamq) and self.strmqos == StreamQuality.MUSTDUP


@dataclass(frozen=True, slots=True)
class QmgrView:
    """What one queue manager knows in one snapshot, as far as resolution asks.

    Attributes:
        qmgr: the queue manager.
        definitions: its own queue definitions by name.
        seen_queues: queues that it sees on others, with the DEFBIND of the lowest (qmgr, cluster).
        seen_qmgrs: queue managers, and queue manager aliases on others, that it sees.
        defxmitq: DEFXMITQ, blank where it has none.
        queues_complete: a queue that `definitions` lacks is known not to exist.
        qsgname: its queue-sharing group, blank where it has none.
        members: the queue managers of that group.
        sqqmname: SQQMNAME.
        igq: intra-group queuing is enabled.
    """

    qmgr: str
    definitions: Mapping[str, QueueDefinition] = field(default_factory=dict)
    seen_queues: Mapping[str, str] = field(default_factory=dict)
    seen_qmgrs: frozenset[str] = frozenset()
    defxmitq: str = ""
    queues_complete: bool = False
    qsgname: str = ""
    members: frozenset[str] = frozenset()
    sqqmname: str = SharedQueueManagerName.USE
    igq: bool = False


@dataclass(frozen=True, slots=True)
class Resolution:
    """Where name resolution ends.

    Attributes:
        kind: what is left to choose, or LOCAL, or XMITQ. TOPIC = `resolved_object` is the topic
            object that an alias names, which has not been looked up yet.
        reason: 0 or an MQRC.
        resolved_object: the object name at the end.
        resolved_qmgr: the object queue manager at the end; in kind XMITQ the destination.
        path: the places been at, as NAME or NAME@QMGR.
        bind_default: DEFBIND that counts (P9).
        xmitq: transmission queue, kind XMITQ only.
        failed_step: the `FailedStep`, if `reason` is not 0.
        failed_object: the object at which it failed; else blank.
    """

    kind: str
    reason: int
    resolved_object: str
    resolved_qmgr: str
    path: tuple[str, ...]
    bind_default: str
    xmitq: str | None = None
    failed_step: str | None = None
    failed_object: str = ""


class _Walk:
    """One walk over the rows: where it is, where it has been, and what it has looked at."""

    def __init__(self, knowledge: QmgrView, name: str, qmgr: str) -> None:
        self.know = knowledge
        self.name = name
        self.qmgr = qmgr
        self.steps = 0
        self.been: set[tuple[str, str]] = set()
        self.path: list[str] = []
        self.bind_default: str | None = None
        self.passed_remote = False
        self.inhibited: Resolution | None = None

    def end(self, kind: str, reason: int = 0, xmitq: str | None = None) -> Resolution:
        """End here."""
        bind_default = self.bind_default
        if bind_default is None:
            chooses_queue = kind == PlanKind.QUEUE and reason == 0
            seen = self.know.seen_queues if chooses_queue else {}
            bind_default = seen.get(self.name, DefBind.OPEN)
        return Resolution(kind, reason, self.name, self.qmgr, tuple(self.path), bind_default, xmitq)

    def fail(
        self, reason: Reason, step: FailedStep, at: str, kind: str | None = None
    ) -> Resolution:
        """End with a reason at an object; by default the kind is what was being looked for."""
        kind = kind or (PlanKind.QMGR if self.qmgr else PlanKind.QUEUE)
        ended = self.end(kind, reason.value, at if kind == PlanKind.XMITQ else None)
        return replace(ended, failed_step=step.value, failed_object=at)

    def look_at(self, definition: QueueDefinition) -> None:
        """The first definition looked at gives DEFBIND (P9)."""
        if self.bind_default is None:
            self.bind_default = definition.defbind

    def _inhibit(self, definition: QueueDefinition, step: FailedStep, at: str) -> None:
        """Note the first put-disabled object. The walk continues, because the open ignores it."""
        if not definition.put_enabled and self.inhibited is None:
            self.inhibited = self.fail(Reason.PUT_INHIBITED, step, at)

    def note(self) -> None:
        """Note the place as been at."""
        self.been.add((self.name, self.qmgr))
        self.path.append(f"{self.name}@{self.qmgr}" if self.qmgr else self.name)

    def go_to(self, name: str, qmgr: str) -> Resolution | None:
        """Replace (O, R); the 17th replacement ends with 2189 (P10)."""
        if self.steps == MOST_STEPS:
            return self._give_up()
        self.steps += 1
        self.name, self.qmgr = name, qmgr
        return None

    def rows_1_to_10(self) -> Resolution | None:
        """Enter the table; None means that (O, R) was replaced and the table is entered again."""
        if (self.name, self.qmgr) in self.been:
            return self._give_up()
        self.note()
        return self._queue_named() if self._is_local() else self._qmgr_named()

    def _give_up(self) -> Resolution:
        return self.fail(Reason.CLUSTER_RESOLUTION_ERROR, FailedStep.LOOP, self.qmgr or self.name)

    def _queue_named(self) -> Resolution | None:
        """Rows 1 to 6. R is blank, or it names this queue manager and excludes the cluster."""
        own = self.know.definitions.get(self.name)
        if own is not None:
            if own.qtype == QueueType.QALIAS:
                return self._alias(own)
            if own.qtype == QueueType.QREMOTE:
                return self._remote(own)
            return self._local(own)
        if self._is_cluster_queue():
            return self.end(PlanKind.QUEUE)
        return self.fail(Reason.UNKNOWN_OBJECT_NAME, FailedStep.OBJECT_NAME, self.name)

    def _is_cluster_queue(self) -> bool:
        """Whether instances of O on other queue managers can be chosen."""
        return not self.qmgr and self.name in self.know.seen_queues

    def _alias(self, alias: QueueDefinition) -> Resolution | None:
        """Row 1: a QALIAS. R stays as it is."""
        self.look_at(alias)
        self._inhibit(alias, FailedStep.ALIAS, self.name)
        ended = self.go_to(alias.target, self.qmgr)
        if ended is not None:
            return ended
        self.note()
        return self.end(PlanKind.TOPIC) if alias.targtype == TargetType.TOPIC else self._target()

    def _target(self) -> Resolution | None:
        """The queue that an alias names."""
        target = self.know.definitions.get(self.name)
        if target is not None and target.qtype == QueueType.QREMOTE:
            return self._remote(target)
        if target is not None and target.qtype == QueueType.QLOCAL:
            return self._local(target)
        if (target is None or target.qtype == QueueType.QALIAS) and self._is_cluster_queue():
            return self.end(PlanKind.QUEUE)
        reason = Reason.UNKNOWN_ALIAS_BASE_Q if target is None else Reason.ALIAS_BASE_Q_TYPE_ERROR
        return self.fail(reason, FailedStep.ALIAS_TARGET, self.name)

    def _local(self, queue: QueueDefinition) -> Resolution:
        """Row 2: a QLOCAL, shared or not, or a QMODEL."""
        self.look_at(queue)
        if queue.shared and not self.qmgr:
            return self.end(PlanKind.QUEUE)
        if not queue.put_enabled:
            step = FailedStep.LOCAL_QUEUE
            return self.fail(Reason.PUT_INHIBITED, step, self.name, PlanKind.LOCAL)
        return self.end(PlanKind.LOCAL)

    def _remote(self, remote: QueueDefinition) -> Resolution | None:
        """Row 3: a QREMOTE; 2184 goes before put-disabled (P12)."""
        self.look_at(remote)
        if remote.is_qmgr_alias or self.passed_remote:
            return self.fail(Reason.REMOTE_Q_NAME_ERROR, FailedStep.REMOTE_QUEUE, self.name)
        self._inhibit(remote, FailedStep.REMOTE_QUEUE, self.name)
        self.passed_remote = True
        if remote.xmitq:
            self.name, self.qmgr = remote.rname, remote.rqmname
            return self._transmit(remote.xmitq)
        return self.go_to(remote.rname, remote.rqmname)

    def _is_local(self) -> bool:
        """Whether R is blank or stands for this queue manager (row 6)."""
        know, own = self.know, self.know.definitions.get(self.name)
        if self.qmgr in ("", know.qmgr, know.qsgname):
            return True
        is_shared = own is not None and (own.qtype, own.qsgdisp) == (QueueType.QLOCAL, SHARED)
        ignores = know.sqqmname == SharedQueueManagerName.IGNORE
        return is_shared and ignores and self.qmgr in know.members

    def _qmgr_named(self) -> Resolution | None:
        """Rows 7 to 10: R is another queue manager."""
        own = self.know.definitions.get(self.qmgr)
        if own is None or (own.qtype == QueueType.QALIAS and not self.steps):
            return self._not_defined()
        if own.is_qmgr_alias:
            return self._qmgr_alias(own)
        if own.qtype != QueueType.QLOCAL:
            # After a step, R can only have come from an RQMNAME.
            reason = Reason.XMIT_Q_TYPE_ERROR if self.steps else Reason.UNKNOWN_REMOTE_Q_MGR
            return self.fail(reason, FailedStep.QMGR_NAME, self.qmgr)
        if self._may_transmit(own):
            return self._transmit(self.qmgr)
        return self.fail(Reason.XMIT_Q_USAGE_ERROR, FailedStep.QMGR_NAME, self.qmgr)

    def _qmgr_alias(self, alias: QueueDefinition) -> Resolution | None:
        """Row 8: a queue manager alias."""
        self._inhibit(alias, FailedStep.QMGR_ALIAS, self.qmgr)
        if alias.xmitq:
            self.qmgr = alias.rqmname
            return self._transmit(alias.xmitq)
        if alias.rqmname == self.qmgr:
            return self._not_defined()
        return self.go_to(self.name, alias.rqmname)

    def _not_defined(self) -> Resolution:
        """Rows 9 and 10: no local definition leads to R."""
        if self.qmgr in self.know.seen_qmgrs:
            return self.end(PlanKind.QMGR)
        if self.know.igq and self.qmgr in self.know.members:
            return self._transmit(QSG_TRANSMIT_QUEUE)
        if self.know.defxmitq:
            return self._transmit(self.know.defxmitq, FailedStep.DEFXMITQ)
        return self.fail(Reason.UNKNOWN_REMOTE_Q_MGR, FailedStep.QMGR_NAME, self.qmgr)

    def _may_transmit(self, queue: QueueDefinition) -> bool:
        """Whether a QLOCAL has USAGE(XMITQ), or a filtered DISPLAY did not show its usage."""
        is_unknown = queue.usage is None and not self.know.queues_complete
        return queue.is_transmission_queue or is_unknown

    def _transmit(self, name: str, step: FailedStep = FailedStep.XMITQ) -> Resolution:
        """End at a transmission queue, if it can be used."""
        missing, wrong_type, wrong_usage = _UNUSABLE[step]
        queue, reason = self.know.definitions.get(name), Reason.NONE
        if step == FailedStep.DEFXMITQ and name == SCTQ:
            reason = wrong_usage
        elif queue is None:
            # Scripts and dumps leave out the SYSTEM queues that MQ creates.
            if self.know.queues_complete and not name.startswith("SYSTEM."):
                reason = missing
        elif queue.qtype != QueueType.QLOCAL:
            reason = wrong_type
        elif not self._may_transmit(queue):
            reason = wrong_usage
        elif not queue.put_enabled:
            reason = Reason.PUT_INHIBITED
        if reason:
            return self.fail(reason, step, name, PlanKind.XMITQ)
        return self.end(PlanKind.XMITQ, xmitq=name)


def resolve(knowledge: QmgrView, name: str, qmgr: str) -> Resolution:
    """Resolve `(O, R)`, an object name and an object queue manager name (blank = none).

    Source: SEMANTICS 2.
    """
    walk = _Walk(knowledge, name, qmgr)
    ended = None
    while ended is None:
        ended = walk.rows_1_to_10()
    # MQOPEN fails before MQPUT can (P12). With incomplete definitions, only the put is certain to.
    cannot_open = ended.reason not in (0, Reason.PUT_INHIBITED) and knowledge.queues_complete
    return ended if cannot_open else walk.inhibited or ended


# MERGED header:
# The queue manager name that a message carries over a cluster channel.
#
# Source: SEMANTICS 6, "The binding travels with the message".


BIND_OF: Final = {
    DefBind.OPEN.value: Bind.ON_OPEN.value,
    DefBind.GROUP.value: Bind.ON_GROUP.value,
    DefBind.NOTFIXED.value: Bind.NOT_FIXED.value,
}
"""The bind option that AS_Q_DEF stands for, by DEFBIND."""


def header_qmgr(
    kind: str,
    resolved_qmgr: str,
    dest_qmgr: str,
    bind: str,
    bind_default: str,
    *,
    in_group: bool = True,
) -> str:
    """Return the object queue manager with which a message is put at its destination.

    Args:
        kind: of the sender's plan, QUEUE or QMGR.
        resolved_qmgr: of that plan.
        dest_qmgr: the queue manager that was chosen.
        bind: the message's bind option.
        bind_default: of the plan.
        in_group: the message belongs to a group.

    Returns:
        The name; blank lets the destination choose again.
    """
    if kind == PlanKind.QMGR:
        return resolved_qmgr
    option = BIND_OF[bind_default] if bind == Bind.AS_Q_DEF else bind
    return dest_qmgr if option == Bind.ON_OPEN or (option == Bind.ON_GROUP and in_group) else ""
