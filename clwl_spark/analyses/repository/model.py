"""Repositories, their records and updates, and the events of a scenario."""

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

from clwl_spark.errors import InputError, UsageError
from clwl_spark.settings import duration, moment
from clwl_spark.small_files import read_toml

# MERGED words:
# What repositories hold and send, and for how long. No Spark.
#
# Source: Hughson's deck, "Considerations for Full Repositories", "First MQOPEN of a Queue",
# "Cluster
# Topic Hosts", "Incorrectly deleted queue managers", "Refreshing repository information".


SUBSCRIBED_AT: Final = 2
"""Full repositories that a queue manager publishes to and subscribes with, if there are as many."""


class RecordKind(StrEnum):
    """What a record describes; QMGR is a queue manager with its CLUSRCVR."""

    QMGR = "QMGR"
    QUEUE = "QUEUE"
    TOPIC = "TOPIC"


class MessageKind(StrEnum):
    """Messages between repositories; each carries one record, one subscription or one order."""

    PUBLICATION = "publication"
    BETWEEN_FULL = "between full repositories"
    NOTICE = "notice to a subscriber"
    WELCOME = "answer to a queue manager that joins or refreshes"
    SUBSCRIPTION = "subscription"
    ANSWER = "answer to a subscription"
    REMOVAL = "removal by RESET CLUSTER"


class UnknownReason(StrEnum):
    """Why a queue manager does not know an object that its owner defines."""

    NEVER_OPENED = "NEVER_OPENED"
    REFRESHED = "REFRESHED"
    EXPIRED = "EXPIRED"
    RESET = "RESET"
    NOT_RECEIVED = "NOT_RECEIVED"


class KnownReason(StrEnum):
    """Why a queue manager knows an object."""

    OWN = "OWN"
    FULL_REPOSITORY = "FULL_REPOSITORY"
    SUBSCRIBED = "SUBSCRIBED"
    PUSHED = "PUSHED"


class Key(NamedTuple):
    """An object: what it is, its name, and the QMID of the queue manager that owns it."""

    kind: RecordKind
    name: str
    owner: str


class Interest(NamedTuple):
    """What a subscription is for: every object of this kind and name, whoever owns it."""

    kind: RecordKind
    name: str


@dataclass(frozen=True, slots=True)
class Periods:
    """How long things last.

    Attributes:
        resubscribe: a subscription is renewed so often (Hughson's deck: 30 days).
        republish: an owner publishes an unchanged object again so often. Hughson's deck has members
            complain 27 days after a topic host was lost, which is when they expected news.
        expiry: a record or subscription that was not renewed is forgotten (Hughson's deck: 90
        days).
        topic_expiry: the same for a topic (Hughson's deck: 30 days).
    """

    resubscribe: timedelta = timedelta(days=30)
    republish: timedelta = timedelta(days=27)
    expiry: timedelta = timedelta(days=90)
    topic_expiry: timedelta = timedelta(days=30)

    def of(self, kind: RecordKind) -> timedelta:
        """How long a record of that kind lasts without a renewal."""
        return self.topic_expiry if kind is RecordKind.TOPIC else self.expiry


@dataclass(frozen=True, slots=True)
class CacheRecord:
    """An object as its owner defined it at some time.

    Attributes:
        key: the object.
        qmgr: name of the owner.
        incarnation: grows with every REFRESH CLUSTER of the owner.
        version: grows with every change of the object, from 1 on.
        published: when the owner last published it.
        attributes: what it says.
        deleted: the object is no more.
    """

    key: Key
    qmgr: str
    incarnation: int
    version: int
    published: datetime
    attributes: Mapping[str, Any] = field(default_factory=dict)
    deleted: bool = False

    @property
    def order(self) -> tuple[int, int, datetime]:
        """A record with a greater one is newer."""
        return self.incarnation, self.version, self.published

    def expires(self, periods: Periods) -> datetime:
        """When it is forgotten if nothing new comes."""
        return self.published + periods.of(self.key.kind)

    def wanted_by(self) -> Interest:
        """The subscription that asks for it; of a queue manager by its name."""
        return Interest(self.key.kind, self.key.name)


# MERGED state:
# The queue managers of one cluster, what each holds, and the messages on their way. No Spark.


Pair = frozenset[str]
"""The QMIDs of two queue managers."""


class RepositoryError(InputError):
    """Something that cannot happen in a cluster, or that nobody in it knows of."""


@dataclass(slots=True)
class Node:
    """A queue manager; one that is made anew under the same name is another node.

    Attributes:
        name: queue manager name.
        qmid: its identity.
        full: it is a full repository.
        prefers: full repositories to which it has a manually defined CLUSSDR.
        up: it runs; what is sent to it meanwhile waits in `inbox`.
        ended: since when it is no more.
        incarnation: grows with REFRESH CLUSTER.
        own: its own objects.
        cache: other queue managers' objects that it knows.
        learned: since when it knows each of them.
        wants: its subscriptions and when each was last renewed.
        forgotten: objects that it knew once, why and since when it does not.
        subscribers: of a full repository: who wants what, by QMID, renewed when.
        members: of a full repository: who publishes to it, by QMID, renewed when.
        removed: owners removed by RESET CLUSTER, and up to which incarnation.
        deleted: the last news of objects that their owner deleted.
        remake: its two full repositories are no more what they were.
        restored: when it went back to a backup.
        had_topics: it has known a cluster topic, so that all were told of every queue manager.
    """

    name: str
    qmid: str
    full: bool = False
    prefers: tuple[str, ...] = ()
    up: bool = True
    ended: datetime | None = None
    incarnation: int = 1
    own: dict[Key, CacheRecord] = field(default_factory=dict)
    cache: dict[Key, CacheRecord] = field(default_factory=dict)
    learned: dict[Key, datetime] = field(default_factory=dict)
    wants: dict[Interest, datetime] = field(default_factory=dict)
    forgotten: dict[Key, tuple[UnknownReason, datetime]] = field(default_factory=dict)
    subscribers: dict[Interest, dict[str, datetime]] = field(default_factory=dict)
    members: dict[str, datetime] = field(default_factory=dict)
    removed: dict[str, int] = field(default_factory=dict)
    deleted: dict[Key, CacheRecord] = field(default_factory=dict)
    inbox: "deque[Message]" = field(default_factory=deque)
    remake: bool = False
    restored: datetime | None = None
    had_topics: bool = False

    def all_known(self) -> Iterator[CacheRecord]:
        """Its own objects and the others that it knows."""
        yield from self.own.values()
        yield from self.cache.values()

    def knows_topics(self) -> bool:
        """Whether it knows a cluster topic, which makes the cluster a publish/subscribe one."""
        return any(record.key.kind is RecordKind.TOPIC for record in self.all_known())


@dataclass(frozen=True, slots=True)
class Message:
    """One message between repositories.

    Attributes:
        kind: what it is for.
        sender: QMID.
        to: QMID.
        body: a Record, a Want, or the QMID and incarnation to remove.
        pass_on: of a publication: the receiver passes it on to the other full repositories.
    """

    kind: MessageKind
    sender: str
    to: str
    body: Any
    pass_on: bool = False


@dataclass(slots=True)
class Cluster:
    """A cluster at a moment.

    Attributes:
        name: the cluster.
        now: the moment.
        periods: how long things last.
        nodes: every queue manager that was ever in it, by QMID.
        wire: messages on their way at this moment, first in first out.
        sent: messages sent so far, by kind.
        changed: when each version of each object was made; a deletion is the last.
        timers: (due, tick, QMID, object or subscription): something to look at then.
        armed: those of them that are set.
        tick: tells timers of one moment apart.
        cut: pairs of QMIDs between which no channel runs.
        strangers: those of them of which neither has the other's present CONNAME.
        held: messages that wait for the channel between two of them, in order.
        backups: what queue managers were when they were last backed up, by QMID.
    """

    name: str
    now: datetime
    periods: Periods = field(default_factory=Periods)
    nodes: dict[str, Node] = field(default_factory=dict)
    wire: deque[Message] = field(default_factory=deque)
    sent: Counter[MessageKind] = field(default_factory=Counter)
    changed: dict[Key, list[tuple[int, datetime]]] = field(default_factory=dict)
    timers: list[tuple[datetime, int, str, Key | Interest]] = field(default_factory=list)
    armed: set[tuple[str, Key | Interest]] = field(default_factory=set)
    tick: Iterator[int] = field(default_factory=count)
    cut: set[Pair] = field(default_factory=set)
    strangers: set[Pair] = field(default_factory=set)
    held: "deque[Message]" = field(default_factory=deque)
    backups: dict[str, Node] = field(default_factory=dict)

    def alive(self) -> list[Node]:
        """The queue managers that are, running or not."""
        return [node for node in self.nodes.values() if node.ended is None]

    def node(self, name: str) -> Node:
        """The queue manager of that name that is now.

        Raises:
            RepositoryError: there is none.
        """
        node = next((x for x in self.alive() if x.name == name), None)
        if node is None:
            names = ", ".join(sorted(x.name for x in self.alive())) or "none yet"
            raise RepositoryError(
                f"no queue manager {name} in cluster {self.name} at the time of this event "
                f"(members: {names}). In the --events file, correct the name or add an earlier "
                "join event"
            )
        return node

    def full_repositories(self, but: Node | None = None) -> list[Node]:
        """Full repositories, in order of name."""
        repositories = [node for node in self.alive() if node.full and node is not but]
        return sorted(repositories, key=lambda node: (node.name, node.qmid))


def send(cluster: Cluster, kind: MessageKind, parties: tuple[Node, Node], body: object) -> None:
    """Put one message on the wire, from the first party to the second."""
    sender, to = parties
    cluster.sent[kind] += 1
    cluster.wire.append(Message(kind, sender.qmid, to.qmid, body))


def targets(cluster: Cluster, node: Node) -> list[Node]:
    """The two full repositories that a queue manager turns to now.

    Those that run go before others, and among them those with a manually defined CLUSSDR.
    Source: Hughson's deck, "Considerations for Full Repositories", third page of notes.
    """
    repositories = cluster.full_repositories(but=node)
    repositories.sort(key=lambda full: (not full.up, full.name not in node.prefers))
    return repositories[:SUBSCRIBED_AT]


def arm(cluster: Cluster, node: Node, what: Key | Interest, due: datetime) -> None:
    """Look at something of a node's when it is due; one timer each is enough."""
    if (node.qmid, what) not in cluster.armed:
        cluster.armed.add((node.qmid, what))
        heapq.heappush(cluster.timers, (due, next(cluster.tick), node.qmid, what))


# MERGED events:
# What happens in a cluster, and how a TOML file tells it. No Spark.


_Name = Annotated[str, Field(min_length=1, max_length=48)]


class EventKind(StrEnum):
    """What happens.

    Reasons for a REFRESH: BACKUP and RESTORE (the queue manager goes back to its last backup),
    PURGE (messages between repositories that wait for it are removed), DISCONNECT and CONNECT of
    two queue managers (`of` is the other one), CONNAME (that of its CLUSRCVR is altered).

    Of a queue manager: JOIN (as a full repository with `full`), LEAVE in good order, LOSE (deleted
    without leaving), RECREATE under the same name with another QMID, STOP, START, SUSPEND, RESUME,
    PROMOTE to a full repository, DEMOTE to a partial one, REFRESH CLUSTER, RESET CLUSTER of a
    `qmid` on a full repository. Of an object: DEFINE, ALTER, DELETE. OPEN is an MQOPEN of a queue
    or, with `of`, of a queue manager. WAIT lets time pass.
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


_OF_OBJECTS = (EventKind.DEFINE, EventKind.ALTER, EventKind.DELETE)
_OF_TWO = (EventKind.DISCONNECT, EventKind.CONNECT)


class Event(BaseModel):
    """One thing that happens.

    Attributes:
        at: when: a moment, or the time since the start (`36h`, `30d`).
        do: what.
        qmgr: on which queue manager; WAIT needs none.
        queue: name of a queue.
        topic: name of a topic.
        of: with OPEN: name of a queue manager that is opened; with DISCONNECT and CONNECT: the
            other one.
        attributes: with DEFINE, ALTER and JOIN: what the object says.
        full: with JOIN and RECREATE: a full repository.
        prefers: with JOIN and RECREATE: full repositories with a manually defined CLUSSDR.
        qmid: with JOIN and RECREATE: its identity; with RESET: whose objects go.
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
        """`at` as written: a moment of TOML, an ISO text, or a duration."""
        if isinstance(fields, dict) and isinstance(fields.get("at"), str):
            return fields | {"at": _time(fields["at"])}
        return fields

    @model_validator(mode="after")
    def _says_enough(self) -> Self:
        """Each kind of event names what it is about."""
        needs = {
            "qmgr": self.do is not EventKind.WAIT,
            "queue or topic": self.do in _OF_OBJECTS,
            "queue or of": self.do is EventKind.OPEN,
            "of": self.do in _OF_TWO,
            "qmid": self.do is EventKind.RESET,
        }
        for what, needed in needs.items():
            given = [name for name in what.split(" or ") if getattr(self, name) is not None]
            if needed and len(given) != 1:
                how = "exactly one of" if " or " in what else "a value for"
                raise ValueError(
                    f"the {self.do.value} event needs {how} {what}. Correct its keys in the "
                    "--events file"
                )
        return self

    @property
    def want(self) -> Interest:
        """The object that it is about; a queue manager by its name."""
        if self.queue is not None:
            return Interest(RecordKind.QUEUE, self.queue)
        if self.topic is not None:
            return Interest(RecordKind.TOPIC, self.topic)
        return Interest(RecordKind.QMGR, str(self.of or self.qmgr))


class Story(BaseModel):
    """Events of one cluster.

    Attributes:
        cluster: its name.
        start: what times without a date count from.
        events: in any order; those of one moment happen in the order in which they stand.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    cluster: _Name
    start: datetime = datetime(2026, 1, 1, tzinfo=UTC)
    events: Annotated[tuple[Event, ...], Field(min_length=1)]

    def moment_of(self, at: datetime | timedelta) -> datetime:
        """A time of the story as a moment; a moment without a zone is UTC.

        Raises:
            RepositoryError: the calendar has no room around it for renewals and expiry.
        """
        with suppress(OverflowError):
            moment = self.start + at if isinstance(at, timedelta) else at
            if MINYEAR < moment.year < MAXYEAR:
                return moment if moment.tzinfo else moment.replace(tzinfo=UTC)
        named = f"{self.start.isoformat()} + {at}" if isinstance(at, timedelta) else at.isoformat()
        raise RepositoryError(
            f"the time {named} is out of range: use a time in the years {MINYEAR + 1} to "
            f"{MAXYEAR - 1}"
        )

    def in_order(self) -> list[tuple[datetime, Event]]:
        """The events with their moments, in the order in which they happen."""
        timed = [(self.moment_of(event.at), event) for event in self.events]
        return sorted(timed, key=lambda pair: pair[0])


def read_story(path: Path) -> Story:
    """The story that a TOML file tells.

    Raises:
        RepositoryError: no such file, no TOML, an unknown name, or an event that lacks something.
    """
    try:
        document, _ = read_toml(path)
    except UsageError as error:
        raise RepositoryError(str(error)) from error
    return make_story(document, str(path))


def make_story(document: dict[str, Any], where: str) -> Story:
    """The story that these values tell; `where` names their place in errors.

    Raises:
        RepositoryError: an unknown name, or an event that lacks something.
    """
    try:
        story = Story.model_validate(document)
    except ValidationError as error:
        first = error.errors()[0]
        place = ".".join(str(x) for x in first["loc"])
        words = str(first["msg"]).removeprefix("Value error, ")
        raise RepositoryError(f"{where}: {place}: {words}") from error
    if story.start.tzinfo is None:
        return story.model_copy(update={"start": story.start.replace(tzinfo=UTC)})
    return story


def _time(text: str) -> datetime | timedelta:
    """A duration or a moment; pydantic wants its own kind of error."""
    try:
        return duration(text) if text[-1:].isalpha() and "T" not in text else moment(text)
    except UsageError as error:
        raise ValueError(f"at: {error}") from error
