"""Assertions, the questions that they raise, and their text form."""

import re
from collections.abc import Mapping, Sequence
from enum import StrEnum
from fractions import Fraction
from typing import Annotated, Final, Literal, Protocol

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, StringConstraints

from clwl_spark.mq.vocabulary import CHANNEL_NAME_LENGTH, NAME_LENGTH, REASON_TEXTS
from clwl_spark.paths.queues import InstanceReaders

# MERGED model:
# What a fact says, as values. Made by `parse`, printed by `wording`, judged by `judge`.


_NAME: Final = r"^[A-Za-z0-9._/%]+$"

ObjectName = Annotated[str, StringConstraints(pattern=_NAME, max_length=NAME_LENGTH)]
"""Name of a queue, queue manager or cluster."""

ChannelName = Annotated[str, StringConstraints(pattern=_NAME, max_length=CHANNEL_NAME_LENGTH)]
TopicString = Annotated[str, StringConstraints(min_length=1)]


def _answerable(reason: int) -> int:
    """Refuse a reason that no put of this package ends with: the fact could never fail or hold."""
    if reason not in REASON_TEXTS:
        raise ValueError(reason)
    return reason


ReasonCode = Annotated[int, AfterValidator(_answerable)]


def _at_most_all(figure: str) -> str:
    if fraction_of(figure) > 1:
        raise ValueError(figure)
    return figure


def fraction_of(figure: str) -> Fraction:
    """The value of a share as it is written: `0.4`, `40%`, `5/7`."""
    if figure.endswith("%"):
        return Fraction(figure.removesuffix("%")) / 100
    return Fraction(figure)


ShareFigure = Annotated[
    str,
    StringConstraints(pattern=r"^([0-9]+/0*[1-9][0-9]*|([0-9]+(\.[0-9]+)?|\.[0-9]+)%?)$"),
    AfterValidator(_at_most_all),
]
"""A share of 1 at most, as it is written; `fraction_of` is its value."""


class Value(BaseModel):
    """Base of all values: equal by content, hashable."""

    model_config = ConfigDict(frozen=True, extra="forbid")


class Comparison(StrEnum):
    """How a figure is compared with the wanted one."""

    EQUAL = "="
    UNEQUAL = "!="
    LESS = "<"
    AT_MOST = "<="
    MORE = ">"
    AT_LEAST = ">="

    @property
    def negated(self) -> "Comparison":
        """What holds exactly where this one does not."""
        return _NEGATED[self]


Equality = Literal[Comparison.EQUAL, Comparison.UNEQUAL]

_NEGATED: Final = {
    Comparison.EQUAL: Comparison.UNEQUAL,
    Comparison.UNEQUAL: Comparison.EQUAL,
    Comparison.LESS: Comparison.AT_LEAST,
    Comparison.AT_MOST: Comparison.MORE,
    Comparison.MORE: Comparison.AT_MOST,
    Comparison.AT_LEAST: Comparison.LESS,
}


class PutClause(Value):
    """A put.

    Attributes:
        object_name: a queue's name, or a topic string.
        sender: queue manager where the message is put.
        object_qmgr: object queue manager; blank = none named.
        is_topic: `object_name` is a topic string.
        reply_to: ReplyToQ and ReplyToQMgr, which may be blank, if the reply must arrive too.
    """

    object_name: TopicString
    sender: ObjectName
    object_qmgr: ObjectName | Literal[""] = ""
    is_topic: bool = False
    reply_to: tuple[ObjectName, ObjectName | Literal[""]] | None = None


class ShareFact(Value):
    """Share of the sender's messages that go to a queue manager, over a channel, or both."""

    kind: Literal["share"] = "share"
    request: PutClause
    to: ObjectName | None = None
    over: ChannelName | None = None
    comparison: Comparison
    figure: ShareFigure


class CountFact(Value):
    """How many queue managers the sender chooses among, or hops of the longest way."""

    kind: Literal["destinations", "hops"]
    request: PutClause
    comparison: Comparison
    count: Annotated[int, Field(ge=0)]


class ReasonIs(Value):
    """The MQRC that the put ends with; 0 = it does not fail."""

    kind: Literal["reason"] = "reason"
    request: PutClause
    comparison: Equality
    reason: ReasonCode


class ReachableFact(Value):
    """Every message comes to a queue, or to subscriptions, in the end; negated: none does."""

    kind: Literal["reachable"] = "reachable"
    request: PutClause


class ConsumedFact(Value):
    """Every message ends on a queue instance that has a reader; negated: no message does."""

    kind: Literal["consumed"] = "consumed"
    request: PutClause


class CrossesFact(Value):
    """Some message takes a channel of the cluster on its way."""

    kind: Literal["crosses"] = "crosses"
    request: PutClause
    cluster: ObjectName


class GoesToFact(Value):
    """Some message comes to the queue manager on its way, or ends there."""

    kind: Literal["goes to"] = "goes to"
    request: PutClause
    qmgr: ObjectName


class SeparateFact(Value):
    """No channel and no transmission queue can have messages of both puts, in whatever state."""

    kind: Literal["separate"] = "separate"
    request: PutClause
    other: PutClause


Fact = (
    ShareFact
    | CountFact
    | ReasonIs
    | ReachableFact
    | ConsumedFact
    | CrossesFact
    | GoesToFact
    | SeparateFact
)


def requests_of(fact: Fact) -> tuple[PutClause, ...]:
    """The puts that a fact is about."""
    return (fact.request, fact.other) if isinstance(fact, SeparateFact) else (fact.request,)


class DownClause(Value):
    """A queue manager is down: no channel to it or from it runs."""

    qmgr: ObjectName


class ChannelStopped(Value):
    """A cluster, sender or server channel is stopped.

    Attributes:
        channel: its name.
        to: queue manager that has it; None = every one that has one of this name.
        on: queue manager whose CLUSSDR is stopped; None = those of all queue managers.
    """

    channel: ChannelName
    to: ObjectName | None = None
    on: ObjectName | None = None


class ClusterDown(Value):
    """All channels of a cluster are stopped."""

    cluster: ObjectName


class AnyDown(Value):
    """A sweep: each one of a kind by itself."""

    kind: Literal["channel", "queue manager", "cluster"]


Hit = DownClause | ChannelStopped | ClusterDown
"""Something definite that is down."""

Condition = Hit | AnyDown

Case = tuple[Hit, ...]
"""What is down at the same time, sorted by its words; () = the cluster as it is."""


class Statement(Value):
    """A fact with its negation and its conditions, which hold together.

    `never crosses` and `never goes to` are negated facts; a condition is outside the negation.
    """

    fact: Fact
    is_negated: bool = False
    conditions: tuple[Condition, ...] = ()


class Assertion(Value):
    """A statement of a file.

    Attributes:
        name: as given, else the statement's words.
        statement: what must hold.
        why: the reason for it; may be blank.
        file: the file's name.
        line: of the statement, from 1.
    """

    name: str
    statement: Statement
    why: str = ""
    file: str = ""
    line: int = 1


# MERGED wording:
# Values as words: what `parse` reads back to the same values.


KEYWORDS: Final = frozenset(
    [
        "not",
        "never",
        "share",
        "destinations",
        "hops",
        "reason",
        "reachable",
        "consumed",
        "crosses",
        "separate",
        "goes",
        "topic",
        "at",
        "from",
        "to",
        "over",
        "on",
        "when",
        "and",
        "any",
        "is",
        "down",
        "stopped",
        "queue",
        "manager",
        "qmgr",
        "channel",
        "cluster",
    ]
)
"""Names that are written in quotes, in whatever case."""

_BARE: Final = re.compile(r"[A-Za-z0-9._/%]+")


def statement_words(statement: Statement) -> str:
    """A statement in one line."""
    words = _fact(statement.fact)
    if statement.is_negated:
        is_way = isinstance(statement.fact, CrossesFact | GoesToFact)
        words = f"{'never' if is_way else 'not'} {words}"
    if statement.conditions:
        words += " when " + " and ".join(condition_words(x) for x in statement.conditions)
    return words


def condition_words(condition: Condition) -> str:
    """One condition."""
    match condition:
        case DownClause():
            return f"queue manager {_name(condition.qmgr)} down"
        case ClusterDown():
            return f"cluster {_name(condition.cluster)} down"
        case ChannelStopped():
            to = f" to {_name(condition.to)}" if condition.to else ""
            on = f" on {_name(condition.on)}" if condition.on else ""
            return f"channel {_name(condition.channel)}{to}{on} stopped"
        case AnyDown():
            return f"any {condition.kind} down"


def case_words(case: Case) -> str:
    """A case; nothing down is `as it is`."""
    return " and ".join(condition_words(hit) for hit in case) or "as it is"


def _fact(fact: Fact) -> str:
    put = _request(fact.request)
    match fact:
        case ShareFact():
            to = f" to {_name(fact.to)}" if fact.to else ""
            over = f" over {_name(fact.over)}" if fact.over else ""
            return f"share({put}{to}{over}) {fact.comparison} {fact.figure}"
        case CountFact():
            return f"{fact.kind}({put}) {fact.comparison} {fact.count}"
        case ReasonIs():
            return f"reason({put}) {fact.comparison} {fact.reason}"
        case ReachableFact() | ConsumedFact() | SeparateFact():
            return f"{fact.kind}({', '.join(map(_request, requests_of(fact)))})"
        case CrossesFact():
            return f"crosses cluster {_name(fact.cluster)} ({put})"
        case GoesToFact():
            return f"goes to queue manager {_name(fact.qmgr)} ({put})"


def _request(request: PutClause) -> str:
    sender = f"from {_name(request.sender)}"
    if request.reply_to:
        sender += f" reply to {' at '.join(_name(x) for x in request.reply_to if x)}"
    if request.is_topic:
        return f"topic {_quoted(request.object_name)} {sender}"
    at = f" at {_name(request.object_qmgr)}" if request.object_qmgr else ""
    return f"{_name(request.object_name)}{at} {sender}"


def _name(name: str) -> str:
    is_bare = _BARE.fullmatch(name) and name.lower() not in KEYWORDS
    return name if is_bare else _quoted(name)


def _quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


# MERGED answers:
# What judging asks, and what whoever answers has to give back.
#
# An engine has two methods. `network` lists what there is, for names that are checked and for
# sweeps
# (`any channel down`). `answer` is called once, with every distinct question of every assertion, so
# that one Spark job can answer them all.


Part = Annotated[float, Field(ge=0, le=1 + 1e-9)]
"""A share of the messages of a put, from 0 to 1."""


class KnownChannel(Value):
    """A CLUSRCVR in one of its clusters: a row of `cluster_channels`."""

    channel: str
    qmgr: str
    cluster: str


class Inventory(Value):
    """What there is in the snapshot.

    Attributes:
        qmgrs: every queue manager of the snapshot.
        objects: names of local, alias and remote queues, whoever defines them; so queue manager
            aliases too.
        channels: the cluster channels.
        beyond: queue managers that remote queues send to by a transmission queue; no more need
            be known of them.
        senders: the sender and server channels, each as the condition that stops it.
    """

    qmgrs: frozenset[str]
    objects: frozenset[str]
    channels: frozenset[KnownChannel]
    beyond: frozenset[str] = frozenset()
    senders: frozenset[ChannelStopped] = frozenset()

    @property
    def clusters(self) -> frozenset[str]:
        """Clusters that have a channel."""
        return frozenset(x.cluster for x in self.channels)

    def clusters_of(self, qmgr: str) -> frozenset[str]:
        """Clusters that a queue manager is in: it has a CLUSRCVR there."""
        return frozenset(x.cluster for x in self.channels if x.qmgr == qmgr)


class PutQuestion(Value):
    """One put in one case.

    Attributes:
        case: what is down, all at once. A queue manager that is down has no running channel, to it
            or from it; of a channel `to` is always given, and `on` None means its CLUSSDRs on all
            queue managers; a cluster that is down has no running channel.
        request: the put.
        is_whole_way: `Answer.way` is needed too.
        is_lines: `Answer.lines` are needed too.
    """

    case: Case
    request: PutClause
    is_whole_way: bool = False
    is_lines: bool = False


class RouteShare(Value):
    """A route that the sender chooses among; as in `clwl explain`, shares in the long run.

    Attributes:
        dest_qmgr: queue manager it leads to.
        channel: None = local, or a transmission queue named by definition.
        cluster: of the channel; None where there is none.
        share: of the sender's messages, 0 to 1; all routes of a put sum to 1.
    """

    dest_qmgr: str
    channel: str | None = None
    cluster: str | None = None
    share: Part


class Destination(Value):
    """Where messages end.

    Attributes:
        qmgr: the queue manager.
        share: of the sender's messages, 0 to 1.
        missed: blank = they come to a queue or to subscriptions; else what becomes of them, like
            `dead-lettered on QM2 with 2085`.
    """

    qmgr: str
    share: Part
    missed: str = ""


class WholeWay(Value):
    """The whole way of a put over all queue managers; as in `clwl trace`.

    Attributes:
        ends: shares sum to 1.
        hops: most steps from one queue manager to another; 0 = it stays where it is put. Not
            looked at where there is a loop.
        clusters: clusters of all channels on the way.
        qmgrs: queue managers that messages come to, the sender only if they come back to it or
            stay there.
        loop: queue managers of one round of a loop on the way; empty = none.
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


class XmitqLine(Value):
    """A transmission queue and a channel that messages can take, in some state of the channels.

    Attributes:
        qmgr: whose transmission queue it is.
        xmitq: the transmission queue, as it is now or as the channel's next start makes it.
        channel: of the queue manager; None where a definition names the transmission queue.
        dest_qmgr: queue manager at its end.
        is_lasting: the channel has the transmission queue after its next start, too.
    """

    qmgr: str
    xmitq: str
    channel: str | None = None
    dest_qmgr: str
    is_lasting: bool = True


class Answer(Value):
    """What becomes of a put.

    Attributes:
        routes: one per destination queue manager and channel; none where `reason` is not 0.
        reason: 0, or the MQRC that the put ends with.
        way: where it was asked for.
        lines: as `way`, unless the put fails; of all queue managers that messages can come to.
        error: why there is no answer; blank = there is one.
    """

    routes: tuple[RouteShare, ...] = ()
    reason: int = 0
    way: WholeWay | None = None
    lines: frozenset[XmitqLine] | None = None
    error: str = ""


class Answerer(Protocol):
    """Who answers."""

    def network(self) -> Inventory:
        """What there is."""
        ...

    def answer(self, questions: Sequence[PutQuestion]) -> Mapping[PutQuestion, Answer]:
        """Answer each question.

        Args:
            questions: distinct, no two with the same case and request.
        """
        ...
