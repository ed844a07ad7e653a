"""The types of the path engine: puts, hops, channel obstacles, and the endings of messages."""

import hashlib
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, NamedTuple
from urllib.parse import quote

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.vocabulary import (
    STATUS_TIERS,
    Bind,
    Disposition,
    End,
    ObjectType,
    Persistence,
    Via,
    reason_text,
)
from clwl_spark.rows import Row, sum_by

MAX_HOPS: Final = 50
"""How many hops are followed by default."""

ANY_QUEUE: Final = "*"
"""As an object name, it asks only whether messages reach the object queue manager."""

ARRIVED: Final = frozenset({Disposition.DELIVERED, Disposition.NO_READER})
HARMFUL: Final = frozenset(Disposition) - ARRIVED - {Disposition.NO_SUBSCRIBER, Disposition.UNKNOWN}
ADDRESS_CAUSES: Final = ("PORT", "LISTENER", "LOCALHOST", "STALE_CACHE")
"""The possible faults of a channel that the status RETRYING confirms."""
UNREADABLE_CAUSES: Final = ("GET_DISABLED", "STRAY_QUEUE")
"""The causes that make a queue without a reader harmful, because it will never get one."""


@dataclass(frozen=True, slots=True, order=True)
class Put:
    """A put on one queue manager, made by an application or by a channel.

    Attributes:
        object_name: queue name, or topic string.
        object_qmgr: at a topic host, this is where the publication came from.
        via: CLUSTER if a cluster channel makes the put, otherwise LOCAL.
        bind: the application's bind option. Channels use DEFBIND.
        length: of the message in bytes; 0 = unknown.
        scope: QMGR for a publication that stays on its queue manager, otherwise blank.
        persistence: if it is unknown, a message blocks a channel as a persistent one does.
    """

    qmgr: str
    object_name: str
    object_qmgr: str = ""
    via: str = Via.LOCAL.value
    object_type: str = ObjectType.QUEUE.value
    bind: str = Bind.AS_Q_DEF.value
    length: int = 0
    scope: str = ""
    persistence: int = Persistence.UNKNOWN

    @classmethod
    def of(cls, request: Request, bind: str = Bind.AS_Q_DEF.value, length: int = 0) -> "Put":
        """Build a put from a routing request's queue manager and target, plus bind and length."""
        return cls(
            qmgr=request.qmgr,
            object_name=request.object_name,
            object_qmgr=request.object_qmgr,
            via=request.via,
            object_type=request.object_type,
            bind=bind,
            length=length,
            scope=request.scope or "",
        )

    def request(self, snapshot_id: str) -> Request:
        """Return the put as a routing request: only the fields that decide its possible routes."""
        return Request(
            snapshot_id,
            self.qmgr,
            self.object_type,
            self.object_name,
            self.object_qmgr,
            self.via,
            self.scope or None,
        )

    def forwarded(
        self, qmgr: str, name: str, object_qmgr: str, via: str = Via.LOCAL.value
    ) -> "Put":
        """Return the put of the same message to a queue at the other end of a channel."""
        # `build_flow` adjusts the endings of a nonpersistent message afterwards. Its later hops
        # can therefore be shared with the messages whose persistence is unknown.
        persistence = (
            Persistence.UNKNOWN if self.persistence == Persistence.NO else self.persistence
        )
        return Put(qmgr, name, object_qmgr, via, length=self.length, persistence=persistence)

    def published(self, qmgr: str, topic: str) -> "Put":
        """Return the put with which a topic host passes this publication on."""
        via = Via.CLUSTER.value
        return Put(qmgr, topic, self.qmgr, via, ObjectType.TOPIC.value, length=self.length)

    @property
    def target(self) -> str:
        """The put's destination as text, such as `ORDERS on QM1`."""
        name = "any queue" if self.object_name == ANY_QUEUE else self.object_name
        return f"{name} on {self.object_qmgr}" if self.object_qmgr else name

    def to_json(self) -> Row:
        return {
            "qmgr": self.qmgr,
            "object_type": self.object_type,
            "object_name": self.object_name,
            "object_qmgr": self.object_qmgr,
        }


@dataclass(frozen=True, slots=True)
class RouteEnd:
    """Where a route leads according to the definitions, whether or not messages get there."""

    end: End
    qmgr: str
    object_name: str
    object_qmgr: str = ""
    reason: int = 0
    xmitq: str | None = None


class Branch(NamedTuple):
    """One route out of a hop. Exactly one of `to` and `end` is set.

    Attributes:
        share: of the hop's messages. The copies of a publication divide it among themselves.
        route: as in `clwl explain --json`; None if the put involves no workload choice.
        to: the put that a channel makes at the other end.
        end: where the route ends.
    """

    share: float
    route: Row | None = None
    to: Put | None = None
    end: RouteEnd | None = None


@dataclass(frozen=True, slots=True)
class Hop:
    """A put (`place`), and the routes that its queue manager chooses from.

    Attributes:
        plan: its row of `route_plans`, without `reset_epoch`.
        routes: as in `clwl explain --json`.
        branches: the routes that get messages.
        candidates: its rows of `route_candidates`.
        is_queued: the put has succeeded earlier, and the message is on its transmission queue.
    """

    place: Put
    plan: Row
    routes: Sequence[Row] = ()
    branches: Sequence[Branch] = ()
    candidates: Sequence[Row] = ()
    is_queued: bool = False

    @property
    def onward(self) -> list[tuple[Put, float]]:
        """The puts that channels make on the next queue managers, each with its message share."""
        shares = sum_by((branch.to, branch.share) for branch in self.branches if branch.to)
        return list(shares.items())

    @property
    def endings(self) -> list[tuple[RouteEnd, float]]:
        """The routes on which messages go no further than this hop, each with its share."""
        return [(branch.end, branch.share) for branch in self.branches if branch.end]


@dataclass(frozen=True, slots=True)
class StatusOverride:
    """The status that an outage gives a cluster channel on sender `on`; '' = on every sender."""

    on: str
    dest_qmgr: str
    channel: str
    status: str

    @property
    def tier(self) -> int:
        """How workload balancing ranks this simulated channel status; higher is worse."""
        return STATUS_TIERS[self.status]


StatusOverrides = Mapping[tuple[str, str], Sequence[StatusOverride]]
"""(queue manager, its CLUSRCVR) -> the overrides for that channel, the worst last."""

DetailAndFix = tuple[str, str]
"""What is wrong or missing, and how to fix or capture it."""


_LONGEST_VALUE: Final = 48
_SETTING: Final = re.compile(
    r"\b(?!CURDEPTH|XQMSGSA)[A-Z]+\((?:'[^']*'|[^()])*\)|(?<!\w)'[^']*'|\bport \d+"
)
"""Matches `KEYWORD(value)`, a quoted value or a port, but not a depth, which keeps changing."""


class Fault(NamedTuple):
    """What identifies a finding in every command and snapshot. `value` is the value at fault."""

    kind: str
    qmgr: str
    object: str
    value: str = ""

    @classmethod
    def of(cls, cause: str, qmgr: str, name: str, text: str) -> "Fault":
        """Build a fault whose value is the settings that `text` cites, such as MAXDEPTH(10)."""
        kind = cause.lower().replace("_", "-")
        settings = " ".join(_SETTING.findall(text))
        return cls(kind, qmgr, name, settings)

    def with_values(self, *values: str) -> "Fault":
        """Return a narrower fault, which also has these values."""
        return self._replace(value=" ".join(filter(None, (self.value, *values))))

    @property
    def key(self) -> str:
        """The fault as `kind:OBJECT@QMGR:value`, which needs no quotes in a shell."""
        names = (quote(name, errors="replace") for name in (self.object, self.qmgr) if name)
        subject = "@".join(names)
        return f"{self.kind}:{subject}:{_value_in_key(self.value)}".removesuffix(":")


def _value_in_key(value: str) -> str:
    """Turn `MAXDEPTH(10) 2053` into `MAXDEPTH=10+2053`. A long value ends with its hash."""
    without_brackets = re.sub(r"[')]", "", value).replace("(", "=")
    encoded = "+".join(quote(word, safe="/=@:") for word in without_brackets.split())
    if len(encoded) <= _LONGEST_VALUE:
        return encoded
    whole_words = encoded[:_LONGEST_VALUE].split("+")[:-1]
    digest = hashlib.sha256(encoded.encode()).hexdigest()[:10]
    return "+".join([*whole_words, digest])


class StoredCause(NamedTuple):
    """A root cause, as the columns of `hop_endings` have it."""

    cause: str
    cause_qmgr: str
    cause_object: str


class ChannelAnswer(StrEnum):
    """Whether a channel can start, or can put a message."""

    NO = "no"
    UNKNOWN = "unknown"
    YES = "yes"


@dataclass(frozen=True, slots=True)
class Obstacle:
    """Something that keeps a channel from working, or may do so.

    Attributes:
        answer: NO if the files prove it, otherwise UNKNOWN.
        cause: a word such as PORT or CHLAUTH.
        owner: the queue manager of `object`, which is the channel or listener at fault.
        text: what is wrong, with the deciding values.
        confirm: the command that would settle it.
        evidence: the snapshot's rows that show it, each with a description.
        is_own_rule: a CHLAUTH rule for exactly this channel's name blocks it, or may do so.
    """

    answer: ChannelAnswer
    cause: str
    owner: str
    object: str
    text: str
    fix: str = field(compare=False)
    confirm: str = field(default="", compare=False)
    evidence: Sequence[tuple[Row, str]] = field(default=(), compare=False)
    is_own_rule: bool = field(default=False, compare=False)

    @property
    def is_gap(self) -> bool:
        """Whether it only means that the files lack the channel's other end."""
        return self.cause == "NO_RECEIVER" and self.answer == ChannelAnswer.UNKNOWN

    def is_established(self, *, is_retrying: bool) -> bool:
        """Return whether it is certain, or confirmed by a channel that cannot connect."""
        is_address_fault = self.cause in ADDRESS_CAUSES
        return self.answer == ChannelAnswer.NO or (is_retrying and is_address_fault)

    @property
    def fault(self) -> Fault:
        return Fault.of(self.cause, self.owner, self.object, self.text)


def without_causes(obstacles: Iterable[Obstacle], *causes: str) -> list[Obstacle]:
    return [obstacle for obstacle in obstacles if obstacle.cause not in causes]


class ChannelCheck(NamedTuple):
    """A channel's obstacles, the certain ones first.

    `is_assumed` means that it passes only if a CHLAUTH rule or a group that the files cannot
    evaluate is in its favour.
    """

    obstacles: Sequence[Obstacle] = ()
    is_assumed: bool = False

    @property
    def answer(self) -> ChannelAnswer:
        """Whether the channel works: NO for a certain fault, UNKNOWN for a possible one, or YES."""
        return self.obstacles[0].answer if self.obstacles else ChannelAnswer.YES


_PHRASES: Final = {
    Disposition.DELIVERED: "delivered to {queue} on {qmgr}",
    Disposition.NO_READER: "delivered to {queue} on {qmgr}, which has no reader",
    Disposition.REFUSED: "refused on {qmgr}",
    Disposition.WAITING: "waiting on transmission queue {queue} on {qmgr}",
    Disposition.DEAD_LETTERED: "dead-lettered on {qmgr}",
    Disposition.BLOCKING: "blocking {channel} at {qmgr}",
    Disposition.DISCARDED: "discarded on {qmgr}",
    Disposition.NO_SUBSCRIBER: "published without a subscriber",
    Disposition.LOOPING: "looping through {qmgr}",
    Disposition.UNKNOWN: "unknown at {qmgr}",
}


@dataclass(frozen=True, slots=True)
class Ending:
    """How some of a flow's messages end. Flows that end for the same cause have equal endings.

    A doubt is an ending that only questions a path, and holds no message.

    Attributes:
        queue: the queue on `qmgr` that holds them: the destination, a transmission queue or the
            dead-letter queue. Blank if there is none, or it is not known.
        reason: the MQRC of the put that failed, or 0.
        cause: a `FailedStep`, or a word such as QUEUE_FULL or CHANNEL_DOWN.
        object: the name of the object at fault, which may be one that does not exist.
        owner: the queue manager on which to fix that object.
        channel: the channel that the messages wait for or block.
        consequence: why a failed message did not reach a dead-letter queue.
        diagnosis: the source of `detail` and `fix`; a function where the lookups are expensive.
        root: the fault of which this is a symptom. `root_causes.at_root` applies it.
        plan: the plan of the put that failed, which shows the definitions that led to `object`.
        is_retried: the channel is blocked because it retries the put, by its MRRTY and MRTMR.
    """

    disposition: Disposition
    qmgr: str
    queue: str = ""
    reason: int = 0
    cause: str = ""
    object: str = ""
    owner: str = ""
    channel: str = ""
    consequence: str = field(default="", compare=False)
    diagnosis: DetailAndFix | Callable[["Ending"], DetailAndFix] = field(
        default=("", ""), compare=False
    )
    root: Obstacle | None = field(default=None, compare=False, repr=False)
    plan: Row | None = field(default=None, compare=False, repr=False)
    is_retried: bool = field(default=False, compare=False, repr=False)

    @classmethod
    def caused_on(
        cls, qmgr: str, disposition: Disposition, cause: str, name: str, diagnosis: DetailAndFix
    ) -> "Ending":
        """Build an ending on the queue manager that also has the object at fault, `name`."""
        return cls(disposition, qmgr, cause=cause, object=name, owner=qmgr, diagnosis=diagnosis)

    @property
    def stored_cause(self) -> StoredCause:
        return StoredCause(self.cause, self.owner, self.object)

    @property
    def has_arrived(self) -> bool:
        return self.disposition in ARRIVED

    @property
    def is_on_dynamic_queue(self) -> bool:
        """Whether the messages are delivered to a pattern such as `AMQ.*`."""
        return self.has_arrived and self.queue.endswith("*") and self.queue != ANY_QUEUE

    @property
    def is_harm(self) -> bool:
        """Whether the messages are known not to arrive, or to be out of their reader's reach."""
        return self.disposition in HARMFUL or self.cause in UNREADABLE_CAUSES

    @property
    def is_unknown(self) -> bool:
        return self.disposition == Disposition.UNKNOWN

    @property
    def fault(self) -> Fault:
        """What is wrong, whether the messages are then refused, dead-lettered or blocked."""
        # A reason code identifies the fault. Without one, the settings that the detail cites do.
        detail = ""
        if not self.reason and not callable(self.diagnosis):
            detail, _ = self.diagnosis
        fault = Fault.of(self.cause, self.owner or self.qmgr, self.object, detail)
        return fault.with_values(str(int(self.reason))) if self.reason else fault

    @property
    def root_cause(self) -> Fault:
        """The same as `fault`, except that a channel's fault is equal on all of its senders."""
        if self.channel and self.object in ("", self.channel):
            return self.fault._replace(qmgr="", object=self.channel)
        return self.fault

    @property
    def detail(self) -> str:
        """Why the messages do not arrive, or what the snapshot lacks to show that they do."""
        problem, _ = self.detail_and_fix()
        return "; ".join(clause for clause in (problem, self.consequence) if clause)

    @property
    def fix(self) -> str:
        _, fix = self.detail_and_fix()
        return fix

    def detail_and_fix(self) -> DetailAndFix:
        return self.diagnosis(self) if callable(self.diagnosis) else self.diagnosis

    @property
    def phrase(self) -> str:
        """Text that completes "messages are ...", such as "refused on QM1" with a reason code."""
        if self.disposition == Disposition.NO_SUBSCRIBER and self.cause == "STREAMQ":
            return "no longer streamed"
        channel = f"channel {self.channel}" if self.channel else "their channel"
        queue = "any queue" if self.queue == ANY_QUEUE else self.queue or "a subscriber's queue"
        text = _PHRASES[self.disposition].format(qmgr=self.qmgr, queue=queue, channel=channel)
        return f"{text} with {reason_text(self.reason)}" if self.reason else text

    def to_json(self) -> Row:
        return {
            "disposition": self.disposition.value,
            "qmgr": self.qmgr,
            "queue": self.queue,
            "reason": self.reason,
            "cause": self.cause,
            "object": self.object,
            "owner": self.owner,
            "channel": self.channel,
            "detail": self.detail,
            "fix": self.fix,
            "text": self.phrase,
        }


def unknown_ending(qmgr: str, cause: str, name: str, missing: str, capture: str) -> Ending:
    """Build the ending of messages that cannot be traced for lack of information.

    Args:
        name: the object that the doubt is about.
        missing: what the snapshot does not show.
        capture: how to find it out.
    """
    return Ending.caused_on(qmgr, Disposition.UNKNOWN, cause, name, (missing, capture))


def refused_ending(
    qmgr: str, reason: int, cause: str, name: str, diagnosis: DetailAndFix
) -> Ending:
    return Ending(
        Disposition.REFUSED,
        qmgr,
        reason=int(reason),
        cause=cause,
        object=name,
        owner=qmgr,
        diagnosis=diagnosis,
    )


def harmful(endings: Mapping[Ending, float]) -> dict[Ending, float]:
    return {ending: share for ending, share in endings.items() if ending.is_harm}


def rank_endings(endings: Mapping[Ending, float]) -> list[tuple[Ending, float]]:
    """Sort endings with their amounts: failures, then unknown ones, each largest first."""

    def rank(ending: Ending) -> tuple[object, ...]:
        severity = (not ending.is_harm, not ending.is_unknown)
        return severity, -endings[ending], fault_key(ending), ending.queue

    return [(ending, endings[ending]) for ending in sorted(endings, key=rank)]


def fault_key(ending: Ending) -> tuple[str, int, str, str]:
    """Return a key that identifies a put's fault, whether it is then refused or dead-lettered."""
    return ending.qmgr, ending.reason, ending.cause, ending.object
