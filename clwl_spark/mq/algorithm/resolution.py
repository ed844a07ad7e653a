"""Name resolution: what a put requests, and what a queue manager resolves it to.

O stands for the object name and R for the object queue manager name. Rows 1 to 10 are those of
the table in SEMANTICS 2.

Source: SEMANTICS 2, S1, P1, P9 to P13 and P38.
"""

from collections.abc import Mapping, Sequence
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


class Request(NamedTuple):
    """The part of a put that determines its plan, with defaults applied. Many messages share one.

    Attributes:
        object_name: queue name, or topic string.
        object_qmgr: blank = none named.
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
        """Return a sort key for a put request: its fields, with None as blank."""
        return tuple(value or "" for value in self)


REQUEST: Final = Request._fields
"""The columns of a request, in order. A plan's ID is a hash of them."""
REQUEST_TYPES: Final = ", ".join(f"{name} string" for name in REQUEST)


DYNAMIC_PREFIXES: Final = ("AMQ.", "CSQ.")
"""The defaults of MQOD.DynamicQName and of JMS's TEMPQPREFIX; the second is that of z/OS."""


def dynamic_pattern(name: str, prefixes: Sequence[str]) -> str:
    """Return the DynamicQName, such as `AMQ.*`, that can have produced a name; blank if none."""
    matching = [prefix for prefix in prefixes if name.startswith(prefix) and name != prefix]
    return max(matching, key=len) + "*" if matching else ""


MAX_RESOLUTION_STEPS: Final = 16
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
    """A local queue definition, from its row with the lowest cluster name (P3).

    `shared` means that it is shared in a cluster that the queue manager belongs to (S3).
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
        """Whether it is a QREMOTE with a blank RNAME."""
        return self.qtype == QueueType.QREMOTE and not self.rname

    @property
    def is_transmission_queue(self) -> bool:
        return self.qtype == QueueType.QLOCAL and self.usage == Usage.XMITQ

    @property
    def must_duplicate(self) -> bool:
        """Whether a put to the queue fails if the copy to its STREAMQ does: STRMQOS(MUSTDUP)."""
        return bool(self.streamq) and self.strmqos == StreamQuality.MUSTDUP


@dataclass(frozen=True, slots=True)
class QmgrView:
    """The definitions and cluster objects that one queue manager resolves names with.

    Attributes:
        definitions: its local queue definitions by name.
        seen_queues: visible remote queues, with the DEFBIND of the lowest (qmgr, cluster).
        seen_qmgrs: visible queue managers, and queue manager aliases on others.
        queues_complete: a queue that `definitions` lacks is known not to exist.
        members: the queue managers of its queue-sharing group, `qsgname`.
        igq: intra-group queuing is enabled.
        dynamic_prefixes: an undefined queue with one of these is assumed to be a dynamic queue.
        topics: the topic objects that it defines or sees.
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
    dynamic_prefixes: Sequence[str] = DYNAMIC_PREFIXES
    topics: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Resolution:
    """The result of name resolution.

    Attributes:
        kind: what is left to choose, or LOCAL, or XMITQ. TOPIC = `resolved_object` is the topic
            object that an alias names, which has not been looked up yet.
        reason: 0 or an MQRC.
        resolved_qmgr: the final object queue manager; for kind XMITQ, the destination.
        path: the names visited, as NAME or NAME@QMGR.
        bind_default: the DEFBIND that applies (P9).
        xmitq: the transmission queue, only for kind XMITQ.
        failed_step: the `FailedStep` at `failed_object`, if `reason` is not 0.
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


class _Resolver:
    """One name resolution in progress. A step that returns None has replaced (O, R)."""

    def __init__(self, view: QmgrView, name: str, qmgr: str) -> None:
        self.view = view
        self.name = name
        self.qmgr = qmgr
        self.steps = 0
        self.visited: set[tuple[str, str]] = set()
        self.path: list[str] = []
        self.bind_default: str | None = None
        self.passed_remote = False
        self.inhibited: Resolution | None = None

    def end(self, kind: str, reason: int = 0, xmitq: str | None = None) -> Resolution:
        if self.bind_default is not None:
            bind_default = self.bind_default
        elif kind == PlanKind.QUEUE and reason == 0:
            # No local definition was met, so the cluster queue's own DEFBIND applies.
            bind_default = self.view.seen_queues.get(self.name, DefBind.OPEN)
        else:
            bind_default = DefBind.OPEN
        return Resolution(kind, reason, self.name, self.qmgr, tuple(self.path), bind_default, xmitq)

    def fail(
        self, reason: Reason, step: FailedStep, at: str, kind: str | None = None
    ) -> Resolution:
        if kind is None:
            kind = PlanKind.QMGR if self.qmgr else PlanKind.QUEUE
        xmitq = at if kind == PlanKind.XMITQ else None
        ended = self.end(kind, reason.value, xmitq)
        return replace(ended, failed_step=step.value, failed_object=at)

    def note_defbind(self, definition: QueueDefinition) -> None:
        """Keep a queue's DEFBIND if it is the first that name resolution meets (P9)."""
        if self.bind_default is None:
            self.bind_default = definition.defbind

    def _note_if_put_disabled(self, definition: QueueDefinition, step: FailedStep, at: str) -> None:
        """Note the first put-disabled object. Resolution continues, because MQOPEN ignores it."""
        if not definition.put_enabled and self.inhibited is None:
            self.inhibited = self.fail(Reason.PUT_INHIBITED, step, at)

    def visit(self) -> None:
        self.visited.add((self.name, self.qmgr))
        self.path.append(f"{self.name}@{self.qmgr}" if self.qmgr else self.name)

    def go_to(self, name: str, qmgr: str) -> Resolution | None:
        """Continue MQ name resolution with a new queue and queue manager name, and return None.

        The 17th redirection counts as a loop, and returns a failure with reason 2189 (P10).
        """
        if self.steps == MAX_RESOLUTION_STEPS:
            return self._fail_as_loop()
        self.steps += 1
        self.name = name
        self.qmgr = qmgr
        return None

    def apply_next_row(self) -> Resolution | None:
        """Take one step of MQ's name resolution; return the result, or None if more are needed."""
        if (self.name, self.qmgr) in self.visited:
            return self._fail_as_loop()
        self.visit()
        if self._targets_this_qmgr():
            return self._resolve_queue_name()
        return self._resolve_qmgr_name()

    def _fail_as_loop(self) -> Resolution:
        return self.fail(Reason.CLUSTER_RESOLUTION_ERROR, FailedStep.LOOP, self.qmgr or self.name)

    def _resolve_queue_name(self) -> Resolution | None:
        """Resolve a queue name to a local definition or a cluster queue, or fail with 2085.

        This applies if no other queue manager is named. Naming this one excludes the instances
        elsewhere in the cluster. Source: SEMANTICS 2, rows 1 to 6.
        """
        queue = self.view.definitions.get(self.name)
        if queue is not None:
            if queue.qtype == QueueType.QALIAS:
                return self._resolve_alias(queue)
            if queue.qtype == QueueType.QREMOTE:
                return self._resolve_remote_queue(queue)
            return self._resolve_local_queue(queue)
        if self._is_cluster_queue():
            return self.end(PlanKind.QUEUE)
        if dynamic_pattern(self.name, self.view.dynamic_prefixes):
            return self.end(PlanKind.LOCAL)
        return self.fail(Reason.UNKNOWN_OBJECT_NAME, FailedStep.OBJECT_NAME, self.name)

    def _is_cluster_queue(self) -> bool:
        return not self.qmgr and self.name in self.view.seen_queues

    def _resolve_alias(self, alias: QueueDefinition) -> Resolution | None:
        """Continue name resolution at a QALIAS's target queue or topic (SEMANTICS 2, row 1)."""
        self.note_defbind(alias)
        self._note_if_put_disabled(alias, FailedStep.ALIAS, self.name)
        ended = self.go_to(alias.target, self.qmgr)
        if ended is not None:
            return ended
        self.visit()
        if alias.targtype == TargetType.TOPIC:
            return self.end(PlanKind.TOPIC)
        return self._resolve_alias_target()

    def _resolve_alias_target(self) -> Resolution | None:
        target = self.view.definitions.get(self.name)
        if target is not None and target.qtype == QueueType.QREMOTE:
            return self._resolve_remote_queue(target)
        if target is not None and target.qtype == QueueType.QLOCAL:
            return self._resolve_local_queue(target)
        if (target is None or target.qtype == QueueType.QALIAS) and self._is_cluster_queue():
            return self.end(PlanKind.QUEUE)
        reason = Reason.UNKNOWN_ALIAS_BASE_Q if target is None else Reason.ALIAS_BASE_Q_TYPE_ERROR
        return self.fail(reason, FailedStep.ALIAS_TARGET, self.name)

    def _resolve_local_queue(self, queue: QueueDefinition) -> Resolution:
        """Finish name resolution at a QLOCAL, clustered or not, or at a QMODEL (row 2)."""
        self.note_defbind(queue)
        if queue.shared and not self.qmgr:
            return self.end(PlanKind.QUEUE)
        if not queue.put_enabled:
            step = FailedStep.LOCAL_QUEUE
            return self.fail(Reason.PUT_INHIBITED, step, self.name, PlanKind.LOCAL)
        return self.end(PlanKind.LOCAL)

    def _resolve_remote_queue(self, remote: QueueDefinition) -> Resolution | None:
        """Continue name resolution with a QREMOTE's RNAME, RQMNAME and XMITQ.

        Reason 2184 takes precedence over put-disabled. Source: SEMANTICS 2, row 3, and P12.
        """
        self.note_defbind(remote)
        if remote.is_qmgr_alias or self.passed_remote:
            return self.fail(Reason.REMOTE_Q_NAME_ERROR, FailedStep.REMOTE_QUEUE, self.name)
        self._note_if_put_disabled(remote, FailedStep.REMOTE_QUEUE, self.name)
        self.passed_remote = True
        # A filtered DISPLAY can show the XMITQ and omit the RQMNAME.
        if not remote.rqmname and (self.view.queues_complete or not remote.xmitq):
            return self.fail(Reason.UNKNOWN_REMOTE_Q_MGR, FailedStep.REMOTE_QUEUE, self.name)
        if remote.xmitq:
            self.name = remote.rname
            self.qmgr = remote.rqmname
            return self._resolve_xmitq(remote.xmitq)
        return self.go_to(remote.rname, remote.rqmname)

    def _targets_this_qmgr(self) -> bool:
        view = self.view
        if self.qmgr in ("", view.qmgr, view.qsgname):
            return True
        # With SQQMNAME(IGNORE), a shared queue is opened here whichever member is named.
        queue = view.definitions.get(self.name)
        is_shared = queue is not None and (queue.qtype, queue.qsgdisp) == (QueueType.QLOCAL, SHARED)
        ignores = view.sqqmname == SharedQueueManagerName.IGNORE
        return is_shared and ignores and self.qmgr in view.members

    def _resolve_qmgr_name(self) -> Resolution | None:
        queue = self.view.definitions.get(self.qmgr)
        if queue is None or (queue.qtype == QueueType.QALIAS and not self.steps):
            return self._resolve_undefined_qmgr()
        if queue.is_qmgr_alias:
            return self._resolve_qmgr_alias(queue)
        if queue.qtype != QueueType.QLOCAL:
            # After a step, R can only have come from an RQMNAME.
            reason = Reason.XMIT_Q_TYPE_ERROR if self.steps else Reason.UNKNOWN_REMOTE_Q_MGR
            return self.fail(reason, FailedStep.QMGR_NAME, self.qmgr)
        if self._may_transmit(queue):
            return self._resolve_xmitq(self.qmgr)
        return self.fail(Reason.XMIT_Q_USAGE_ERROR, FailedStep.QMGR_NAME, self.qmgr)

    def _resolve_qmgr_alias(self, alias: QueueDefinition) -> Resolution | None:
        self._note_if_put_disabled(alias, FailedStep.QMGR_ALIAS, self.qmgr)
        if alias.xmitq and alias.rqmname != self.view.qmgr:
            self.qmgr = alias.rqmname
            return self._resolve_xmitq(alias.xmitq)
        if alias.rqmname == self.qmgr:
            return self._resolve_undefined_qmgr()
        return self.go_to(self.name, alias.rqmname)

    def _resolve_undefined_qmgr(self) -> Resolution:
        """Resolve a queue manager name that has no local definition, or fail with 2087.

        The cluster is tried, then intra-group queuing, then DEFXMITQ (SEMANTICS 2, rows 9 and 10).
        """
        if self.qmgr in self.view.seen_qmgrs:
            return self.end(PlanKind.QMGR)
        if self.view.igq and self.qmgr in self.view.members:
            return self._resolve_xmitq(QSG_TRANSMIT_QUEUE)
        if self.view.defxmitq:
            return self._resolve_xmitq(self.view.defxmitq, FailedStep.DEFXMITQ)
        return self.fail(Reason.UNKNOWN_REMOTE_Q_MGR, FailedStep.QMGR_NAME, self.qmgr)

    def _may_transmit(self, queue: QueueDefinition) -> bool:
        """Return whether a QLOCAL has USAGE(XMITQ), or a filtered DISPLAY omitted its usage."""
        is_unknown = queue.usage is None and not self.view.queues_complete
        return queue.is_transmission_queue or is_unknown

    def _resolve_xmitq(self, name: str, step: FailedStep = FailedStep.XMITQ) -> Resolution:
        """Finish name resolution at a transmission queue, or fail if that is unusable."""
        missing, wrong_type, wrong_usage = _UNUSABLE[step]
        queue = self.view.definitions.get(name)
        reason = Reason.NONE
        if step == FailedStep.DEFXMITQ and name == SCTQ:
            reason = wrong_usage
        elif queue is None:
            # Scripts and dumps leave out the SYSTEM queues that MQ creates.
            if self.view.queues_complete and not name.startswith("SYSTEM."):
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


def resolve_name(view: QmgrView, name: str, qmgr: str) -> Resolution:
    """Resolve an object name and an object queue manager name (blank = none), as MQOPEN does."""
    resolver = _Resolver(view, name, qmgr)
    ended = None
    while ended is None:
        ended = resolver.apply_next_row()
    # MQOPEN fails before MQPUT can (P12). With incomplete definitions, only the put is certain to.
    lacks_topic = ended.kind == PlanKind.TOPIC and ended.resolved_object not in view.topics
    cannot_open = lacks_topic or ended.reason not in (0, Reason.PUT_INHIBITED)
    if cannot_open and view.queues_complete:
        return ended
    return resolver.inhibited or ended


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
    """Return the queue manager name in a message's transmission header, given its binding.

    A blank result lets the destination choose again. `kind`, `resolved_qmgr` and `bind_default`
    are those of the sender's plan, and `in_group` means that the message belongs to a group.

    Source: SEMANTICS 6, "The binding travels with the message".
    """
    if kind == PlanKind.QMGR:
        return resolved_qmgr
    option = BIND_OF[bind_default] if bind == Bind.AS_Q_DEF else bind
    is_fixed = option == Bind.ON_OPEN or (option == Bind.ON_GROUP and in_group)
    return dest_qmgr if is_fixed else ""


def binds_channel(request: Request, kind: str, bind_default: str) -> bool:
    """Return whether a channel's handle keeps the route that this put chooses.

    A message that only passes through to another queue manager meets no queue's DEFBIND.

    Source: SEMANTICS P51.
    """
    is_passing = kind == PlanKind.QMGR and request.object_qmgr not in ("", request.qmgr)
    has_choice = kind in (PlanKind.QUEUE, PlanKind.QMGR)
    return has_choice and bind_default == DefBind.OPEN and not is_passing
