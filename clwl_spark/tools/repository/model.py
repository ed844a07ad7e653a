"""Repositories, their records and updates, and the events of a scenario file.

Source: Hughson's deck, "Considerations for Full Repositories", "First MQOPEN of a Queue", "Cluster
Topic Hosts", "Incorrectly deleted queue managers", "Refreshing repository information".
"""

import heapq
from collections import Counter, deque
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import MAXYEAR, MINYEAR, UTC, datetime, timedelta
from enum import StrEnum
from itertools import count
from pathlib import Path
from typing import Annotated, Any, Final, NamedTuple, Self

from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator

from clwl_spark.errors import InputError, UsageError, describe_invalid
from clwl_spark.mq.text.small_files import read_toml
from clwl_spark.settings import parse_duration, parse_timestamp

FULL_REPOSITORIES_USED: Final = 2
"""The number of full repositories that a queue manager publishes to and subscribes with."""


class RecordKind(StrEnum):
    """The type of a cluster object; QMGR is a queue manager with its CLUSRCVR."""

    QMGR = "QMGR"
    QUEUE = "QUEUE"
    TOPIC = "TOPIC"


class MessageKind(StrEnum):
    """The type of a repository message. Each carries one record, subscription or removal."""

    PUBLICATION = "publication"
    BETWEEN_FULL = "between full repositories"
    NOTICE = "notice to a subscriber"
    WELCOME = "answer to a queue manager that joins or refreshes"
    SUBSCRIPTION = "subscription"
    ANSWER = "answer to a subscription"
    REMOVAL = "removal by RESET CLUSTER"


class UnknownReason(StrEnum):
    """Why a repository lacks an object that its owner defines."""

    NEVER_OPENED = "NEVER_OPENED"
    REFRESHED = "REFRESHED"
    EXPIRED = "EXPIRED"
    RESET = "RESET"
    NOT_RECEIVED = "NOT_RECEIVED"


class KnownReason(StrEnum):
    """Why a repository has an object."""

    OWN = "OWN"
    FULL_REPOSITORY = "FULL_REPOSITORY"
    SUBSCRIBED = "SUBSCRIBED"
    PUSHED = "PUSHED"


class ObjectKey(NamedTuple):
    """Identifies a cluster object by its type, its name and the QMID of its owner."""

    kind: RecordKind
    name: str
    owner: str


class Interest(NamedTuple):
    """The subject of a subscription: every object of this type and name, whoever owns it."""

    kind: RecordKind
    name: str


@dataclass(frozen=True, slots=True)
class Periods:
    """Renewal intervals and lifetimes, from Hughson's deck.

    Attributes:
        resubscribe: the interval at which a subscription is renewed.
        republish: the interval at which an owner publishes an unchanged object. In the deck,
            members report a missing update 27 days after a topic host is lost.
        expiry: the lifetime of a record or subscription that is not renewed.
        topic_expiry: the same for a topic.
    """

    resubscribe: timedelta = timedelta(days=30)
    republish: timedelta = timedelta(days=27)
    expiry: timedelta = timedelta(days=90)
    topic_expiry: timedelta = timedelta(days=30)

    def of(self, kind: RecordKind) -> timedelta:
        """Return how long a repository keeps this kind of object unless it is republished."""
        return self.topic_expiry if kind is RecordKind.TOPIC else self.expiry


@dataclass(frozen=True, slots=True)
class CacheRecord:
    """One version of a cluster object, as its owner published it.

    Attributes:
        qmgr: the owner's name.
        incarnation: increases with every REFRESH CLUSTER on the owner.
        version: increases with every change to the object, from 1.
        deleted: the record announces the object's deletion.
    """

    key: ObjectKey
    qmgr: str
    incarnation: int
    version: int
    published: datetime
    attributes: Mapping[str, Any] = field(default_factory=dict)
    deleted: bool = False

    @property
    def order(self) -> tuple[int, int, datetime]:
        """A sort key that is greater for a newer record of the same object."""
        return self.incarnation, self.version, self.published

    def expires(self, periods: Periods) -> datetime:
        return self.published + periods.of(self.key.kind)

    def interest(self) -> Interest:
        """Return the (kind, name) by which a partial repository subscribes to this object."""
        return Interest(self.key.kind, self.key.name)


QmidPair = frozenset[str]


class RepositoryError(InputError):
    """A scenario is invalid or impossible, or a queue manager is not in the cluster."""


@dataclass(slots=True)
class Node:
    """A simulated queue manager and its repository. Recreating it makes a new node.

    Attributes:
        full: it is a full repository.
        prefers: full repositories to which it has a manually defined CLUSSDR.
        up: it is running; otherwise its messages wait in `inbox`.
        ended: when it left the cluster or was deleted.
        incarnation: increases with every REFRESH CLUSTER.
        own: the objects that it defines.
        cache: other queue managers' objects; `learned` has the time when each first arrived.
        subscriptions: its subscriptions, with the time of their last renewal.
        forgotten: objects dropped from the cache, with the reason and time.
        subscribers: on a full repository, the QMIDs and renewal times of each subscription.
        members: on a full repository, the QMIDs that publish to it, and when they last did.
        removed: owners removed by RESET CLUSTER, and up to which incarnation.
        deleted: the deletion records that it has received.
        must_register: one of its full repositories was demoted while it was stopped.
        restored: when it was restored from a backup.
        had_topics: it has had a cluster topic, so all queue managers were announced to all.
    """

    name: str
    qmid: str
    full: bool = False
    prefers: tuple[str, ...] = ()
    up: bool = True
    ended: datetime | None = None
    incarnation: int = 1
    own: dict[ObjectKey, CacheRecord] = field(default_factory=dict)
    cache: dict[ObjectKey, CacheRecord] = field(default_factory=dict)
    learned: dict[ObjectKey, datetime] = field(default_factory=dict)
    subscriptions: dict[Interest, datetime] = field(default_factory=dict)
    forgotten: dict[ObjectKey, tuple[UnknownReason, datetime]] = field(default_factory=dict)
    subscribers: dict[Interest, dict[str, datetime]] = field(default_factory=dict)
    members: dict[str, datetime] = field(default_factory=dict)
    removed: dict[str, int] = field(default_factory=dict)
    deleted: dict[ObjectKey, CacheRecord] = field(default_factory=dict)
    inbox: "deque[RepositoryMessage]" = field(default_factory=deque)
    must_register: bool = False
    restored: datetime | None = None
    had_topics: bool = False

    def qmgr_record(self) -> CacheRecord:
        """Return the record that describes this queue manager and its CLUSRCVR."""
        return self.own[ObjectKey(RecordKind.QMGR, self.name, self.qmid)]

    def all_known(self) -> Iterator[CacheRecord]:
        """Yield the cluster objects that this queue manager defines or has cached."""
        yield from self.own.values()
        yield from self.cache.values()

    def drop_subscriber(self, qmid: str) -> None:
        for subscribers in self.subscribers.values():
            subscribers.pop(qmid, None)

    def knows_topics(self) -> bool:
        return any(record.key.kind is RecordKind.TOPIC for record in self.all_known())


@dataclass(frozen=True, slots=True)
class RepositoryMessage:
    """A message between two repositories, which are identified by QMID.

    Attributes:
        body: a `CacheRecord`, an `Interest`, or the QMID and incarnation to remove.
        pass_on: the receiver forwards this publication to the other full repositories.
    """

    kind: MessageKind
    sender: str
    to: str
    body: Any
    pass_on: bool = False


@dataclass(slots=True)
class Cluster:
    """The state of a simulated cluster at the time `now`.

    Attributes:
        nodes: every queue manager that was ever a member, by QMID.
        wire: messages in transit, first in first out.
        sent: the number of messages sent so far, by kind.
        changed: when each version of each object was created, including its deletion.
        timers: a heap of (due, tick, QMID, object or subscription); `tick` breaks ties.
        armed: the (QMID, object or subscription) of the timers that are set.
        cut: pairs of queue managers that are disconnected.
        strangers: reconnected pairs in which neither has the other's current CONNAME.
        held: messages that wait for a channel between such a pair, in order.
        backups: each queue manager's last backup, by QMID.
    """

    name: str
    now: datetime
    periods: Periods = field(default_factory=Periods)
    nodes: dict[str, Node] = field(default_factory=dict)
    wire: deque[RepositoryMessage] = field(default_factory=deque)
    sent: Counter[MessageKind] = field(default_factory=Counter)
    changed: dict[ObjectKey, list[tuple[int, datetime]]] = field(default_factory=dict)
    timers: list[tuple[datetime, int, str, ObjectKey | Interest]] = field(default_factory=list)
    armed: set[tuple[str, ObjectKey | Interest]] = field(default_factory=set)
    tick: Iterator[int] = field(default_factory=count)
    cut: set[QmidPair] = field(default_factory=set)
    strangers: set[QmidPair] = field(default_factory=set)
    held: "deque[RepositoryMessage]" = field(default_factory=deque)
    backups: dict[str, Node] = field(default_factory=dict)

    def alive(self) -> list[Node]:
        """Return the queue managers that still exist, whether running or stopped."""
        return [node for node in self.nodes.values() if node.ended is None]

    def alive_by_name(self) -> dict[str, Node]:
        return {node.name: node for node in self.alive()}

    def node(self, name: str) -> Node:
        members = self.alive_by_name()
        if name not in members:
            names = ", ".join(sorted(members)) or "none yet"
            raise RepositoryError(
                f"no queue manager {name} in cluster {self.name} at the time of this event "
                f"(members: {names}). In the --events file, correct the name or add an earlier "
                "join event"
            )
        return members[name]

    def full_repositories(self, but: Node | None = None) -> list[Node]:
        repositories = [node for node in self.alive() if node.full and node is not but]
        return sorted(repositories, key=lambda node: (node.name, node.qmid))


def send_message(
    cluster: Cluster,
    kind: MessageKind,
    parties: tuple[Node, Node],
    body: object,
    *,
    pass_on: bool = False,
) -> None:
    """Count and queue a simulated message between two repositories, given as (sender, receiver)."""
    sender, to = parties
    cluster.sent[kind] += 1
    cluster.wire.append(RepositoryMessage(kind, sender.qmid, to.qmid, body, pass_on))


def chosen_repositories(cluster: Cluster, node: Node) -> list[Node]:
    """Return the two full repositories that a queue manager now publishes to and subscribes with.

    It prefers those that are running, and then those to which it has a manually defined CLUSSDR.
    Source: Hughson's deck, "Considerations for Full Repositories", third page of notes.
    """
    repositories = cluster.full_repositories(but=node)
    repositories.sort(key=lambda full: (not full.up, full.name not in node.prefers))
    return repositories[:FULL_REPOSITORIES_USED]


def set_timer(cluster: Cluster, node: Node, subject: ObjectKey | Interest, due: datetime) -> None:
    """Schedule the simulated renewal or expiry of a cluster repository record or subscription.

    It does nothing if that record or subscription already has a timer.
    """
    if (node.qmid, subject) not in cluster.armed:
        cluster.armed.add((node.qmid, subject))
        heapq.heappush(cluster.timers, (due, next(cluster.tick), node.qmid, subject))


_Name = Annotated[str, Field(min_length=1, max_length=48)]


class EventKind(StrEnum):
    """The action of a scenario event.

    On a queue manager: JOIN (as a full repository with `full`), LEAVE, LOSE (deleted without
    leaving), RECREATE (same name, new QMID), STOP, START, SUSPEND, RESUME, PROMOTE to a full
    repository, DEMOTE to a partial one, REFRESH CLUSTER, and RESET CLUSTER of a `qmid`.

    On an object: DEFINE, ALTER, DELETE, and OPEN of a queue or, with `of`, of a queue manager.

    Faults that call for a REFRESH: BACKUP and RESTORE, PURGE (delete the repository messages that
    wait for it), DISCONNECT from and CONNECT to the queue manager `of`, and CONNAME (alter that of
    its CLUSRCVR). WAIT only lets time pass.
    """

    JOIN = "join"
    LEAVE = "leave"
    LOSE = "lose"
    RECREATE = "recreate"
    STOP = "stop"
    START = "start"
    SUSPEND = "suspend"
    RESUME = "resume"
    PROMOTE = "promote"
    DEMOTE = "demote"
    REFRESH = "refresh"
    RESET = "reset"
    DEFINE = "define"
    ALTER = "alter"
    DELETE = "delete"
    OPEN = "open"
    BACKUP = "backup"
    RESTORE = "restore"
    PURGE = "purge"
    DISCONNECT = "disconnect"
    CONNECT = "connect"
    CONNAME = "conname"
    WAIT = "wait"


_OBJECT_EVENTS = (EventKind.DEFINE, EventKind.ALTER, EventKind.DELETE)
_CONNECTION_EVENTS = (EventKind.DISCONNECT, EventKind.CONNECT)


class Event(BaseModel):
    """An event of a scenario, such as a queue manager joining or a queue being defined.

    Attributes:
        at: a timestamp, or the time since the scenario's start (`36h`, `30d`).
        do: the action.
        qmgr: the queue manager on which it happens; WAIT needs none.
        queue: name of a queue.
        topic: name of a topic.
        of: with OPEN: name of a queue manager that is opened; with DISCONNECT and CONNECT: the
            other one.
        attributes: with DEFINE, ALTER and JOIN: the object's attributes.
        full: with JOIN and RECREATE: whether it is a full repository.
        prefers: with JOIN and RECREATE: full repositories with a manually defined CLUSSDR.
        qmid: with JOIN and RECREATE: its QMID; with RESET: the QMID to remove.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    at: datetime | timedelta
    do: EventKind
    qmgr: _Name | None = None
    queue: _Name | None = None
    topic: _Name | None = None
    of: _Name | None = None
    attributes: dict[str, Any] = Field(default_factory=dict)
    full: bool = False
    prefers: tuple[_Name, ...] = ()
    qmid: _Name | None = None

    @model_validator(mode="before")
    @classmethod
    def _read_times(cls, fields: Any) -> Any:  # noqa: ANN401  (whatever a file has there)
        """Parse an `at` that is a string, as an ISO timestamp or a duration."""
        if isinstance(fields, dict) and isinstance(fields.get("at"), str):
            return fields | {"at": _parse_time(fields["at"])}
        return fields

    @model_validator(mode="after")
    def _check_required_keys(self) -> Self:
        needs = {
            "qmgr": self.do is not EventKind.WAIT,
            "queue or topic": self.do in _OBJECT_EVENTS,
            "queue or of": self.do is EventKind.OPEN,
            "of": self.do in _CONNECTION_EVENTS,
            "qmid": self.do is EventKind.RESET,
        }
        for keys, needed in needs.items():
            present = [name for name in keys.split(" or ") if getattr(self, name) is not None]
            if needed and len(present) != 1:
                how = "exactly one of" if " or " in keys else "a value for"
                raise ValueError(
                    f"the {self.do.value} event needs {how} {keys}. Correct its keys in the "
                    "--events file"
                )
        return self

    @property
    def interest(self) -> Interest:
        """The queue, topic or queue manager that the event refers to."""
        if self.queue is not None:
            return Interest(RecordKind.QUEUE, self.queue)
        if self.topic is not None:
            return Interest(RecordKind.TOPIC, self.topic)
        return Interest(RecordKind.QMGR, str(self.of or self.qmgr))


class Scenario(BaseModel):
    """The events to simulate in one cluster.

    Attributes:
        cluster: its name.
        start: the time from which offsets such as `36h` count.
        events: in any order; those with the same time happen in the order listed.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    cluster: _Name
    start: datetime = datetime(2026, 1, 1, tzinfo=UTC)
    events: Annotated[tuple[Event, ...], Field(min_length=1)]

    def absolute_time(self, at: datetime | timedelta) -> datetime:
        """Convert a timestamp, or an offset from the start, to an aware datetime (UTC by default).

        Raises RepositoryError if it is too near the calendar's limits for renewals and expiry.
        """
        with suppress(OverflowError):
            timestamp = self.start + at if isinstance(at, timedelta) else at
            if MINYEAR < timestamp.year < MAXYEAR:
                return timestamp if timestamp.tzinfo else timestamp.replace(tzinfo=UTC)
        text = f"{self.start.isoformat()} + {at}" if isinstance(at, timedelta) else at.isoformat()
        raise RepositoryError(
            f"the time {text} is out of range: use a time in the years {MINYEAR + 1} to "
            f"{MAXYEAR - 1}"
        )

    def in_order(self) -> list[tuple[datetime, Event]]:
        """Return the scenario's (time, event) pairs, sorted by time.

        Events with the same time keep their order.
        """
        timed = [(self.absolute_time(event.at), event) for event in self.events]
        return sorted(timed, key=lambda pair: pair[0])


def read_scenario(path: Path) -> Scenario:
    try:
        document, _ = read_toml(path)
    except UsageError as error:
        raise RepositoryError(str(error)) from error
    return make_scenario(document, str(path))


def make_scenario(document: dict[str, Any], where: str) -> Scenario:
    """Build a `Scenario` of cluster events from a dict; a RepositoryError starts with `where`."""
    try:
        scenario = Scenario.model_validate(document)
    except ValidationError as error:
        raise RepositoryError(f"{where}: {describe_invalid(error.errors()[0])}") from error
    if scenario.start.tzinfo is None:
        return scenario.model_copy(update={"start": scenario.start.replace(tzinfo=UTC)})
    return scenario


def _parse_time(text: str) -> datetime | timedelta:
    try:
        # A duration ends in its unit, as in `36h`. A timestamp can end in Z, but then it contains a
        # T.
        return (
            parse_duration(text)
            if text[-1:].isalpha() and "T" not in text
            else parse_timestamp(text)
        )
    except UsageError as error:
        raise ValueError(f"at: {error}") from error
