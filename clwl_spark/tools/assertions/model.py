"""Assertions, their text form, and the questions and answers that evaluate them."""

import re
from collections.abc import Mapping, Sequence
from datetime import datetime
from enum import StrEnum
from fnmatch import fnmatchcase
from fractions import Fraction
from typing import Annotated, Final, Literal, Protocol

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, StringConstraints

from clwl_spark.mq.vocabulary import CHANNEL_NAME_LENGTH, NAME_LENGTH, REASON_TEXTS
from clwl_spark.routing.paths.readers import InstanceReaders

_NAME: Final = r"^[A-Za-z0-9._/%]+$"

ObjectName = Annotated[str, StringConstraints(pattern=_NAME, max_length=NAME_LENGTH)]
"""Name of a queue, queue manager or cluster."""

ChannelName = Annotated[str, StringConstraints(pattern=_NAME, max_length=CHANNEL_NAME_LENGTH)]
NamePattern = Annotated[
    str, StringConstraints(pattern=r"^[A-Za-z0-9._/%*]+$", max_length=NAME_LENGTH)
]
"""A name in which an asterisk matches any characters."""

TopicString = Annotated[str, StringConstraints(min_length=1)]


def _check_reason(reason: int) -> int:
    """Reject a reason code that clwl never predicts, because asserting it would mean nothing."""
    if reason not in REASON_TEXTS:
        raise ValueError(reason)
    return reason


ReasonCode = Annotated[int, AfterValidator(_check_reason)]


def _check_share(figure: str) -> str:
    if parse_share(figure) > 1:
        raise ValueError(figure)
    return figure


def parse_share(figure: str) -> Fraction:
    """Return the value of a share that is written as `0.4`, `40%` or `5/7`."""
    if figure.endswith("%"):
        return Fraction(figure.removesuffix("%")) / 100
    return Fraction(figure)


ShareFigure = Annotated[
    str,
    StringConstraints(pattern=r"^([0-9]+/0*[1-9][0-9]*|([0-9]+(\.[0-9]+)?|\.[0-9]+)%?)$"),
    AfterValidator(_check_share),
]
"""A share of at most 1, as it is written. `parse_share` gives its value."""


class FrozenModel(BaseModel):
    """The base of all values here, which are hashable and compare by content."""

    model_config = ConfigDict(frozen=True, extra="forbid")


class ComparisonOperator(StrEnum):
    EQUAL = "="
    UNEQUAL = "!="
    LESS = "<"
    AT_MOST = "<="
    MORE = ">"
    AT_LEAST = ">="

    @property
    def negated(self) -> "ComparisonOperator":
        """The operator that holds exactly where this one does not."""
        return _NEGATED[self]


Equality = Literal[ComparisonOperator.EQUAL, ComparisonOperator.UNEQUAL]

_NEGATED: Final = {
    ComparisonOperator.EQUAL: ComparisonOperator.UNEQUAL,
    ComparisonOperator.UNEQUAL: ComparisonOperator.EQUAL,
    ComparisonOperator.LESS: ComparisonOperator.AT_LEAST,
    ComparisonOperator.AT_MOST: ComparisonOperator.MORE,
    ComparisonOperator.MORE: ComparisonOperator.AT_MOST,
    ComparisonOperator.AT_LEAST: ComparisonOperator.LESS,
}


class PutClause(FrozenModel):
    """The put that an assertion is about.

    Attributes:
        object_name: a queue name, or a topic string if `is_topic`.
        sender: only a share can have a pattern here, or be blank for all senders.
        reply_to: ReplyToQ and ReplyToQMgr, which may be blank, if the reply must arrive too.
    """

    object_name: TopicString
    sender: NamePattern | Literal[""]
    object_qmgr: ObjectName | Literal[""] = ""
    is_topic: bool = False
    reply_to: tuple[ObjectName, ObjectName | Literal[""]] | None = None

    def __str__(self) -> str:
        """Format it in the syntax of assertions, such as `ORDERS at QM9 from APP1`."""
        queue, qmgr = self.reply_to or ("", "")
        rest = _words(("from", self.sender), ("reply to", queue), ("at", qmgr))
        if self.is_topic:
            return f"topic {_quoted(self.object_name)}{rest}"
        return f"{_name(self.object_name)}{_words(('at', self.object_qmgr))}{rest}"


class ShareFact(FrozenModel):
    """Share of a put's messages that go to a queue manager, over a channel, or both.

    With `up_to`, the share must equal some value from `figure` to `up_to`.
    """

    kind: Literal["share"] = "share"
    request: PutClause
    to: NamePattern | None = None
    over: NamePattern | None = None
    comparison: ComparisonOperator
    figure: ShareFigure
    up_to: ShareFigure | None = None

    def __str__(self) -> str:
        bound = f"{self.comparison} {self.figure}"
        if self.up_to:
            bound = f"between {self.figure} and {self.up_to}"
        return f"share({self.request}{_words(('to', self.to), ('over', self.over))}) {bound}"


class StandbyFact(FrozenModel):
    """The instances get no messages while another host of their queue can be used."""

    kind: Literal["standby"] = "standby"
    queue: NamePattern
    host: NamePattern

    def __str__(self) -> str:
        return f"standby({_name(self.queue)} on {_name(self.host)})"


class LoadFact(FrozenModel):
    """The most messages in an hour for each matching host, or over each matching channel.

    Attributes:
        queue: the queues whose messages are added up; None for all.
        host: the queue manager that gets them, or that the channel leads to.
        sender: the channel's sending end; None adds up all of them.
    """

    kind: Literal["load"] = "load"
    queue: NamePattern | None = None
    host: NamePattern | None = None
    channel: NamePattern | None = None
    sender: NamePattern | None = None
    comparison: ComparisonOperator
    count: Annotated[int, Field(ge=0)]

    def __str__(self) -> str:
        if self.channel:
            loaded = _words(("channel", self.channel), ("to", self.host), ("on", self.sender))
        elif self.queue:
            loaded = _name(self.queue) + _words(("on", self.host))
        else:
            loaded = _words(("queue manager", self.host))
        return f"load({loaded.lstrip()}) {self.comparison} {self.count} per hour"

    @property
    def most(self) -> int:
        return self.count - (self.comparison == ComparisonOperator.LESS)

    def covers_queue(self, queue: str, host: str) -> bool:
        return not self.channel and matches(self.queue, queue) and matches(self.host, host)

    def covers_channel(self, channel: str, sender: str, dest: str) -> bool:
        has_ends = matches(self.sender, sender) and matches(self.host, dest)
        return bool(self.channel) and matches(self.channel, channel) and has_ends


def matches(pattern: str | None, name: str | None) -> bool:
    """Return whether a name fits a pattern. A missing pattern fits everything."""
    return not pattern or fnmatchcase(name or "", pattern)


class CountFact(FrozenModel):
    """The number of first-hop destinations, or of hops on the longest path."""

    kind: Literal["destinations", "hops"]
    request: PutClause
    comparison: ComparisonOperator
    count: Annotated[int, Field(ge=0)]

    def __str__(self) -> str:
        return f"{self.kind}({self.request}) {self.comparison} {self.count}"


class ReasonIs(FrozenModel):
    """The reason code that the put returns; 0 if it succeeds."""

    kind: Literal["reason"] = "reason"
    request: PutClause
    comparison: Equality
    reason: ReasonCode

    def __str__(self) -> str:
        return f"reason({self.request}) {self.comparison} {self.reason}"


class ReachableFact(FrozenModel):
    """Every message finally reaches a queue or subscriptions; negated: no message does."""

    kind: Literal["reachable"] = "reachable"
    request: PutClause

    def __str__(self) -> str:
        return f"reachable({self.request})"


class ConsumedFact(FrozenModel):
    """Every message ends on a queue instance that has a reader; negated: no message does."""

    kind: Literal["consumed"] = "consumed"
    request: PutClause

    def __str__(self) -> str:
        return f"consumed({self.request})"


class CrossesFact(FrozenModel):
    """Some message uses a channel of the cluster on its path."""

    kind: Literal["crosses"] = "crosses"
    request: PutClause
    cluster: ObjectName

    def __str__(self) -> str:
        return f"crosses cluster {_name(self.cluster)} ({self.request})"


class GoesToFact(FrozenModel):
    """Some message passes through the queue manager, or ends there."""

    kind: Literal["goes to"] = "goes to"
    request: PutClause
    qmgr: ObjectName

    def __str__(self) -> str:
        return f"goes to queue manager {_name(self.qmgr)} ({self.request})"


class SeparateFact(FrozenModel):
    """The two puts share no channel and no transmission queue, whatever the channel statuses."""

    kind: Literal["separate"] = "separate"
    request: PutClause
    other: PutClause

    def __str__(self) -> str:
        return f"separate({self.request}, {self.other})"


Fact = (
    ShareFact
    | CountFact
    | ReasonIs
    | ReachableFact
    | ConsumedFact
    | CrossesFact
    | GoesToFact
    | SeparateFact
    | StandbyFact
    | LoadFact
)


def is_about_traffic(fact: Fact) -> bool:
    """Return whether a fact depends on who puts how much, and not on one named put."""
    if isinstance(fact, ShareFact):
        put = fact.request
        names = (put.sender, fact.to, fact.over, None if put.is_topic else put.object_name)
        return not put.sender or any("*" in name for name in names if name)
    return isinstance(fact, StandbyFact | LoadFact)


def put_clauses(fact: Fact) -> tuple[PutClause, ...]:
    """Return the one put that an assertion tests, if any, or both puts of `separate(...)`."""
    if isinstance(fact, StandbyFact | LoadFact) or is_about_traffic(fact):
        return ()
    return (fact.request, fact.other) if isinstance(fact, SeparateFact) else (fact.request,)


class DownClause(FrozenModel):
    """A queue manager is down: no channel to it or from it runs."""

    qmgr: ObjectName

    def __str__(self) -> str:
        return f"queue manager {_name(self.qmgr)} down"


class ChannelStopped(FrozenModel):
    """A cluster, sender or server channel is stopped.

    Attributes:
        to: the receiving queue manager; None for every one that has a channel of this name.
        on: the sending queue manager; None for all.
    """

    channel: ChannelName
    to: ObjectName | None = None
    on: ObjectName | None = None

    def __str__(self) -> str:
        return f"channel {_name(self.channel)}{_words(('to', self.to), ('on', self.on))} stopped"


class ClusterDown(FrozenModel):
    """All channels of a cluster are stopped."""

    cluster: ObjectName

    def __str__(self) -> str:
        return f"cluster {_name(self.cluster)} down"


class AnyDown(FrozenModel):
    """Each component of one kind is down in turn."""

    kind: Literal["channel", "queue manager", "cluster"]

    def __str__(self) -> str:
        return f"any {self.kind} down"


OutageClause = DownClause | ChannelStopped | ClusterDown
"""A specific component that is down."""

Condition = OutageClause | AnyDown

CaseClauses = tuple[OutageClause, ...]
"""The components that are down together, sorted by their text. It is empty if none is down."""


class Statement(FrozenModel):
    """A fact, its negation, and the conditions under which it must hold.

    `never crosses` and `never goes to` are negated facts. The conditions are not negated.
    """

    fact: Fact
    is_negated: bool = False
    conditions: tuple[Condition, ...] = ()
    traffic_factor: Annotated[float, Field(gt=0)] = 1.0

    @property
    def is_hypothetical(self) -> bool:
        """Whether it assumes an outage or more traffic, so that real messages cannot show it."""
        return bool(self.conditions) or self.traffic_factor != 1


class Assertion(FrozenModel):
    """A statement with its name, its purpose and its location. The default name is its text.

    Attributes:
        since, until: when it applies, without `until` itself. A time without an offset is on the
            clocks of the lake's zone.
        feed: that of the job which has stored it; blank if that had none, or it is not stored.
    """

    name: str
    statement: Statement
    why: str = ""
    file: str = ""
    line: int = 1
    severity: Literal["error", "warn"] = "error"
    since: datetime | None = None
    until: datetime | None = None
    feed: str = ""

    @property
    def is_warning(self) -> bool:
        """Whether a breach is only shown and stored, and fails nothing."""
        return self.severity == "warn"


class MaintenanceWindow(FrozenModel):
    """A time in which a queue manager is out of service, as planned. Its times are as above."""

    qmgr: ObjectName
    since: datetime
    until: datetime
    why: str = ""
    file: str = ""
    line: int = 1


KEYWORDS: Final = frozenset(
    "not never share destinations hops reason reachable consumed crosses separate goes topic at "  # noqa: SIM905
    "from to over on when and any is down stopped queue manager qmgr channel cluster".split()
)
"""Names that must be quoted, in any letter case."""

_BARE: Final = re.compile(r"[A-Za-z0-9._/%*]+")
_SIGNS_IN_KEYS: Final = {
    "queue manager ": "qmgr ",
    "<=": "at most",
    ">=": "at least",
    "!=": "is not",
    "<": "below",
    ">": "above",
    "=": "is",
    "*": "~",
}


def statement_text(statement: Statement) -> str:
    """Format an assertion as one line of text that parses back to the same value."""
    text = str(statement.fact)
    if statement.is_negated:
        is_about_path = isinstance(statement.fact, CrossesFact | GoesToFact)
        text = f"{'never' if is_about_path else 'not'} {text}"
    conditions = list(map(str, statement.conditions))
    if statement.traffic_factor != 1:
        conditions.append(f"traffic times {statement.traffic_factor:f}".rstrip("0").rstrip("."))
    if conditions:
        text += " when " + " and ".join(conditions)
    return text


def key_words(text: str) -> str:
    """Spell an assertion, or what was found, in characters that need no quotes or escapes."""
    # An MQ name can have a percent sign too, but not at the end of a number.
    text = re.sub(r"(?<![\w./])([0-9.]+)%(?![\w/%])", r"\1pct", text)
    text = re.sub(r"(?<=[0-9]),(?=[0-9]{3})", "", text)
    for sign, words in _SIGNS_IN_KEYS.items():
        text = text.replace(sign, words)
    return "-".join(re.findall(r"[\w./%~]+", text))


def case_text(case: CaseClauses) -> str:
    """Join the outages that an assertion assumes with `and`, or return `as it is` for none."""
    return " and ".join(map(str, case)) or "as it is"


def _words(*pairs: tuple[str, str | None]) -> str:
    """Format each keyword and its name, as in ` to QM1 over TO.QM1`. A name can be missing."""
    return "".join(f" {keyword} {_name(name)}" for keyword, name in pairs if name)


def _name(name: str) -> str:
    """Quote an MQ name if it is a keyword of assertions or has special characters."""
    is_bare = _BARE.fullmatch(name) and name.lower() not in KEYWORDS
    return name if is_bare else _quoted(name)


def _quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


ShareValue = Annotated[float, Field(ge=0, le=1 + 1e-9)]
"""A share of the messages of a put, from 0 to 1."""


class KnownChannel(FrozenModel):
    """A CLUSRCVR in one of its clusters: a row of `cluster_channels`."""

    channel: str
    qmgr: str
    cluster: str


class SnapshotNames(FrozenModel):
    """The names in a snapshot, which validate assertions and expand `any ... down`.

    Attributes:
        objects: all local, alias and remote queues, including queue manager aliases.
        beyond: queue managers that remote queues send to, which need not be in the snapshot.
        senders: the sender and server channels, each as the condition that stops it.
    """

    qmgrs: frozenset[str]
    objects: frozenset[str]
    channels: frozenset[KnownChannel]
    beyond: frozenset[str] = frozenset()
    senders: frozenset[ChannelStopped] = frozenset()

    @property
    def clusters(self) -> frozenset[str]:
        return frozenset(channel.cluster for channel in self.channels)

    def clusters_of(self, qmgr: str) -> frozenset[str]:
        """Return the clusters in which a queue manager has a CLUSRCVR."""
        return frozenset(channel.cluster for channel in self.channels if channel.qmgr == qmgr)


ShareTarget = tuple[str | None, str | None]
"""The queue manager and the channel of a `share(...)`; None = any."""


class PathShare(FrozenModel):
    """The share that is sent to a target at any hop: now, and once waiting messages move."""

    target: ShareTarget
    now: float
    eventually: float
    is_known: bool


class PutQuestion(FrozenModel):
    """One put to plan while the components in `case` are down.

    Attributes:
        case: a cluster channel in it always has its `to`.
        is_whole_way: `Answer.way` is needed too.
        is_lines: `Answer.lines` is needed too.
    """

    case: CaseClauses
    request: PutClause
    is_whole_way: bool = False
    is_lines: bool = False
    targets: frozenset[ShareTarget] = frozenset()


class RouteShare(FrozenModel):
    """A first-hop route and its long-run share. The shares of a put sum to 1.

    `channel` and `cluster` are None for a local route, or if a definition names the XMITQ.
    """

    dest_qmgr: str
    channel: str | None = None
    cluster: str | None = None
    share: ShareValue


class Destination(FrozenModel):
    """A queue manager on which a share of the messages ends.

    `missed` is blank if they arrive. Otherwise it is like `dead-lettered on QM2 with 2085`.
    """

    qmgr: str
    share: ShareValue
    missed: str = ""


class WholePath(FrozenModel):
    """The path of a put across all queue managers, as in `clwl trace`.

    Attributes:
        ends: their shares sum to 1.
        hops: the channels on the longest path. It is ignored if there is a loop.
        clusters: the clusters of all channels on the path.
        qmgrs: those that messages reach; the sender only if they return to it or stay there.
        loop: the queue managers of one loop on the path, if there is any.
        readers: the final queues, and whether anything reads them.
        unknown: what the snapshot does not show about the path; blank if nothing.
    """

    ends: tuple[Destination, ...] = ()
    hops: Annotated[int, Field(ge=0)] = 0
    clusters: frozenset[str] = frozenset()
    qmgrs: frozenset[str] = frozenset()
    loop: tuple[str, ...] = ()
    readers: tuple[InstanceReaders, ...] = ()
    unknown: str = ""


class XmitqLine(FrozenModel):
    """A transmission queue and channel that messages can take under some channel statuses.

    Attributes:
        xmitq: the current transmission queue, or the one after the channel's next start.
        channel: None if a definition names the transmission queue.
        is_lasting: the channel also uses this transmission queue after its next start.
    """

    qmgr: str
    xmitq: str
    channel: str | None = None
    dest_qmgr: str
    is_lasting: bool = True


class Answer(FrozenModel):
    """The result of a `PutQuestion`.

    Attributes:
        routes: one per destination queue manager and channel; empty if `reason` is not 0.
        way: None unless it was requested.
        shares: for the question's `targets`.
        lines: those on all reachable queue managers; None if not requested, or if the put fails.
    """

    routes: tuple[RouteShare, ...] = ()
    reason: int = 0
    way: WholePath | None = None
    shares: tuple[PathShare, ...] = ()
    lines: frozenset[XmitqLine] | None = None


class Answerer(Protocol):
    """An engine that answers the questions of assertions."""

    def network(self) -> SnapshotNames:
        """Return the snapshot's queue managers, queues and channels, which assertions can name."""
        ...

    def answer(self, questions: Sequence[PutQuestion]) -> Mapping[PutQuestion, Answer]:
        """Predict the routes of all the puts that assertions ask about, in one batch.

        No two questions have the same outages and put.
        """
        ...
