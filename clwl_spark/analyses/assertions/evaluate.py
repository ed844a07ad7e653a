"""Evaluate assertions on the answers to their questions."""

import operator
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from fractions import Fraction
from itertools import chain, product
from math import prod
from typing import Final, NamedTuple

from clwl_spark.analyses.assertions.model import (
    Answer,
    Answerer,
    AnyDown,
    Assertion,
    Case,
    ChannelStopped,
    ClusterDown,
    Comparison,
    Condition,
    ConsumedFact,
    CountFact,
    CrossesFact,
    DownClause,
    Fact,
    GoesToFact,
    Hit,
    Inventory,
    KnownChannel,
    PutClause,
    PutQuestion,
    ReachableFact,
    ReasonIs,
    SeparateFact,
    ShareFact,
    Statement,
    WholeWay,
    XmitqLine,
    case_words,
    condition_words,
    fraction_of,
    requests_of,
)
from clwl_spark.analyses.assertions.results import (
    AssertionReport,
    AssertionVerdict,
    CaseResult,
    Result,
)
from clwl_spark.errors import ClwlError, did_you_mean, first_names
from clwl_spark.mq.vocabulary import Reason, reason_text
from clwl_spark.paths.queues import ReaderState, instances_text, share_with

# MERGED separation:
# What messages of two puts share, in words, and what would keep them apart.


Lines = Collection[XmitqLine]


def shared_words(one: Lines, other: Lines) -> str:
    """What two puts share on each queue manager, and the remedy; blank = nothing.

    Args:
        one: what messages of one put can take.
        other: of the other put.
    """
    qmgrs = sorted({x.qmgr for x in one} & {x.qmgr for x in other})
    clauses = (_on_qmgr(name, _lines_on(name, one), _lines_on(name, other)) for name in qmgrs)
    return "; ".join(filter(None, clauses))


def apart_words(fact: SeparateFact, one: Lines, other: Lines) -> str:
    """Where messages of two puts go that share nothing."""
    parts = (
        f"{put.object_name} on {first_names(sorted({x.xmitq for x in lines})) or 'none'}"
        for put, lines in ((fact.request, one), (fact.other, other))
    )
    return f"they share no channel and no transmission queue ({', '.join(parts)})"


def _lines_on(qmgr: str, lines: Lines) -> Lines:
    return [x for x in lines if x.qmgr == qmgr]


def _on_qmgr(qmgr: str, one: Lines, other: Lines) -> str:
    """What is shared on one queue manager; a shared channel has a transmission queue, too."""
    xmitqs = {x.xmitq for x in one} & {x.xmitq for x in other}
    if not xmitqs:
        return ""
    channels = _channels__from_separation(one) & _channels__from_separation(other)
    names = f"transmission queue {first_names(sorted(xmitqs))}"
    if channels:
        words = [f"channel {name} to {dest}" for name, dest in sorted(channels)]
        remedy = _own_cluster(qmgr, channels)
        return f"on {qmgr} they share {first_names(words)} and {names}: {remedy}"
    shared = ([x for x in lines if x.xmitq in xmitqs] for lines in (one, other))
    return f"on {qmgr} they share {names}: {_own_queue(qmgr, *shared)}"


def _channels__from_separation(lines: Lines) -> set[tuple[str, str]]:
    return {(x.channel, x.dest_qmgr) for x in lines if x.channel is not None}


def _own_cluster(qmgr: str, channels: Collection[tuple[str, str]]) -> str:
    """How queues come to have different channels."""
    hosts = first_names(sorted({dest for _, dest in channels}))
    return (
        f"give one queue its own cluster and CLUSRCVR on {hosts}, then define a "
        f"transmission queue on {qmgr} whose CLCHNAME matches that channel"
    )


def _own_queue(qmgr: str, one: Lines, other: Lines) -> str:
    """How different channels come to have different transmission queues."""
    lasting = {x.xmitq for x in one if x.is_lasting} & {x.xmitq for x in other if x.is_lasting}
    if not lasting:
        pending = {x.channel for x in chain(one, other) if x.channel and not x.is_lasting}
        return f"restart {first_names(sorted(pending))} to complete the pending switch"
    if any(x.channel is None for x in chain(one, other)):
        return f"set a different XMITQ in one of the definitions on {qmgr}"
    return f"define a transmission queue on {qmgr} whose CLCHNAME matches only one queue's channels"


# MERGED measure:
# What an answer says about a fact, as a number with words, and whether it is what was wanted.


NOISE: Final = 1e-9
"""Shares that differ by less are equal: they are sums of floating-point numbers."""

_LISTED: Final = 8
_HOLDS: Final[dict[Comparison, Callable[[float, float], bool]]] = {
    Comparison.EQUAL: operator.eq,
    Comparison.UNEQUAL: operator.ne,
    Comparison.LESS: operator.lt,
    Comparison.AT_MOST: operator.le,
    Comparison.MORE: operator.gt,
    Comparison.AT_LEAST: operator.ge,
}


class Demand(NamedTuple):
    """What a figure has to be."""

    comparison: Comparison
    wanted: Fraction


class Measurement(NamedTuple):
    """What was found: a number, None where there is none to compare; and words."""

    value: float | None
    said: str


class UnansweredError(ClwlError):
    """An engine left out what it was asked for."""

    def __init__(self, what: str) -> None:
        """Name it."""
        super().__init__(
            f"internal error: no result was calculated for {what}. Please report this as a bug"
        )


def demand_of(statement: Statement) -> Demand:
    """What the figure of a fact has to be; the negation is in it.

    `reachable` wants all messages to arrive and `not reachable` none, so that neither holds where
    some of them do.
    """
    fact = statement.fact
    comparison, wanted = Comparison.EQUAL, Fraction(1)
    match fact:
        case ShareFact():
            comparison, wanted = fact.comparison, fraction_of(fact.figure)
        case CountFact():
            comparison, wanted = fact.comparison, Fraction(fact.count)
        case ReasonIs():
            comparison, wanted = fact.comparison, Fraction(fact.reason)
        case _:
            return Demand(comparison, Fraction(0) if statement.is_negated else wanted)
    return Demand(comparison.negated if statement.is_negated else comparison, wanted)


def is_met(figure: Measurement, demand: Demand) -> bool:
    """Whether the figure is what is wanted; what has no number never is."""
    return figure.value is not None and _HOLDS[demand.comparison](_above(figure.value, demand), 0.0)


def excess(figure: Measurement, demand: Demand) -> float:
    """How far a figure is on the wrong side of what is wanted; the worst case has the most."""
    if figure.value is None:
        return float("inf")
    above = _above(figure.value, demand)
    match demand.comparison:
        case Comparison.EQUAL:
            return abs(above)
        case Comparison.UNEQUAL:
            return -abs(above)
        case Comparison.LESS | Comparison.AT_MOST:
            return above
        case Comparison.MORE | Comparison.AT_LEAST:
            return -above


def _above(value: float, demand: Demand) -> float:
    """How much greater a value is than the wanted one; 0 if that is but noise."""
    above = value - float(demand.wanted)
    return 0.0 if abs(above) <= NOISE else above


def needs_whole_way(fact: Fact) -> bool:
    """Whether a fact is about more than what the sender chooses."""
    return fact.kind in ("hops", "reachable", "consumed", "crosses", "goes to")


def figure_of(fact: Fact, answer: Answer, other: Answer | None = None) -> Measurement:
    """What an answer says about a fact.

    Args:
        fact: it.
        answer: of its put.
        other: of the second put, where there are two.

    Raises:
        UnansweredError: the whole way is needed and is not there.
    """
    if isinstance(fact, SeparateFact):
        return _separation(fact, answer, other)
    if isinstance(fact, ReasonIs):
        return Measurement(answer.reason, f"the put returns {reason_text(answer.reason)}")
    if answer.way and answer.way.unknown and needs_whole_way(fact):
        return _of_unknown_way(fact, answer.way, is_refused=bool(answer.reason))
    if answer.reason:
        return _of_failed_put(fact, answer.reason)
    if not needs_whole_way(fact):
        return _share(fact, answer) if isinstance(fact, ShareFact) else _destinations(answer)
    if answer.way is None:
        raise UnansweredError(f"the full path of {fact.request}")
    return _of_way(fact, answer.way)


def _of_failed_put(fact: Fact, reason: int) -> Measurement:
    """A put that fails sends nothing anywhere: some figures are 0, a share is one of nothing."""
    explanation = f"the put fails with {reason_text(reason)}"
    has_figure = not isinstance(fact, ShareFact) and fact.kind != "hops"
    return Measurement(0.0 if has_figure else None, explanation)


def _of_unknown_way(fact: Fact, way: WholeWay, *, is_refused: bool) -> Measurement:
    """An unknown path proves neither that messages arrive nor that they do not."""
    found = _of_way(fact, way)
    if is_refused or isinstance(fact, ReachableFact | ConsumedFact):
        return Measurement(None, "; ".join([f"the path is unknown: {way.unknown}", *_missed(way)]))
    return found._replace(said=f"{found.said}, as far as the path is known")


def _separation(fact: SeparateFact, one: Answer, other: Answer | None) -> Measurement:
    """Whether two puts are apart; one that fails sends nothing that could be."""
    if other is None:
        raise UnansweredError(f"the routes of {fact.other}")
    for put, answer in ((fact.request, one), (fact.other, other)):
        if answer.reason:
            return Measurement(
                None, f"the put to {put.object_name} fails with {reason_text(answer.reason)}"
            )
    if one.lines is None or other.lines is None:
        raise UnansweredError(f"the routes of {fact.request} and {fact.other}")
    shared = shared_words(one.lines, other.lines)
    return Measurement(float(not shared), shared or apart_words(fact, one.lines, other.lines))


def _share(fact: ShareFact, answer: Answer) -> Measurement:
    share = sum(
        x.share
        for x in answer.routes
        if fact.to in (None, x.dest_qmgr) and fact.over in (None, x.channel)
    )
    parts = Counter[str]()
    for x in answer.routes:
        parts[(fact.over and x.channel) or x.dest_qmgr] += x.share  # type: ignore[assignment]
    breakdown = first_names([f"{name} {percent(part)}" for name, part in parts.most_common()])
    return Measurement(share, f"the share is {percent(share)} ({breakdown})")


def _destinations(answer: Answer) -> Measurement:
    names = sorted({x.dest_qmgr for x in answer.routes if x.share > 0})
    return Measurement(len(names), f"{_counted(len(names), 'destination')}: {first_names(names)}")


def _of_way(fact: Fact, way: WholeWay) -> Measurement:
    match fact:
        case ReachableFact():
            return _arriving(way, fact.request)
        case ConsumedFact():
            return _consumed(way)
        case CrossesFact():
            crossed = first_names(sorted(way.clusters)) or "no cluster"
            return Measurement(fact.cluster in way.clusters, f"messages cross {crossed}")
        case GoesToFact():
            come = first_names(sorted(way.qmgrs)) or "no other queue manager"
            return Measurement(fact.qmgr in way.qmgrs, f"messages reach {come}")
        case _:
            return _hops(way)


def _hops(way: WholeWay) -> Measurement:
    if way.loop:
        return Measurement(None, f"messages loop: {_round(way)}")
    return Measurement(way.hops, _counted(way.hops, "hop"))


def _arriving(way: WholeWay, put: PutClause) -> Measurement:
    arriving = sum(x.share for x in way.ends if not x.missed)
    goal = "the end of their path (with or without subscribers)" if put.is_topic else "a queue"
    goal = "a queue and get their reply back" if put.reply_to else goal
    clauses = [f"{percent(arriving)} of the messages reach {goal}"]
    return Measurement(arriving, "; ".join([*clauses, *_missed(way)]))


def _missed(way: WholeWay) -> list[str]:
    return [f"{percent(x.share)} {x.missed}" for x in way.ends if x.missed][:_LISTED]


def _consumed(way: WholeWay) -> Measurement:
    """Measure the share that is read; there is no figure if some readers are unknown."""
    if not way.readers and any(not x.missed for x in way.ends):
        return Measurement(None, "the messages do not end on an application queue")
    read = sum(share_with(x, way.readers) for x in (ReaderState.READ, ReaderState.TRIGGERED))
    clauses = [f"{percent(read)} of the messages are known to reach a queue with a reader"]
    if unread := share_with(ReaderState.NO_READER, way.readers):
        instances = instances_text(ReaderState.NO_READER, way.readers)
        clauses.append(f"{percent(unread)} go to an instance without a reader: {instances}")
    if unknown := instances_text(ReaderState.UNKNOWN, way.readers):
        clauses.append(f"the readers of {unknown} are unknown, so ingest DISPLAY QSTATUS")
    clauses += _missed(way)
    return Measurement(None if unknown else read, "; ".join(clauses))


def percent(share: float) -> str:
    """A share with six digits at most."""
    return f"{100 * share:.6g}%"


def _round(way: WholeWay) -> str:
    return " > ".join((*way.loop, way.loop[0]))


def _counted(count: int, what: str) -> str:
    return f"{count} {what}{'' if count == 1 else 's'}"


# MERGED cases:
# Which cases an assertion is about, and whether the names in it are names of anything.
#
# A fact about names that nobody has would hold without meaning anything, so it is an error: a share
# to a queue manager that was renamed is 0, and 0 is less than every limit.


MOST_CASES: Final = 10_000
"""Cases of one assertion: 100 channels in pairs."""


def cases_of(statement: Statement, network: Inventory) -> tuple[list[Case], list[str]]:
    """The cases in which a statement must hold, or what is wrong with its names.

    Returns:
        Cases without repetition, sorted by their words, one where there is no sweep; and the
        problems. One of the two is empty.
    """
    problems = list(
        dict.fromkeys((*_unknown(statement, network), *_missed__from_cases(statement, network)))
    )
    if problems:
        return [], problems
    choices = [_alternatives(x, statement, network) for x in statement.conditions]
    count = prod(map(len, choices))
    if count > MOST_CASES:
        problem = (
            f"the 'when' conditions of this assertion describe {count:,} combinations of outages, "
            f"but the limit is {MOST_CASES:,}"
        )
        return [], [f"{problem}. Replace an 'any' with a specific name"]
    together = {frozenset(hit for part in parts for hit in part) for parts in product(*choices)}
    cases = [tuple(sorted(hits, key=condition_words)) for hits in together]
    return sorted(cases, key=lambda case: [condition_words(hit) for hit in case]), []


def _alternatives(
    condition: Condition, statement: Statement, network: Inventory
) -> list[tuple[Hit, ...]]:
    """What a condition may mean: a sweep one of several, anything else all that it names."""
    match condition:
        case AnyDown(kind="channel"):
            ends = {(x.channel, x.qmgr) for x in network.channels}
            clustered = (ChannelStopped(channel=channel, to=to) for channel, to in ends)
            return [(x,) for x in (*clustered, *network.senders)]
        case AnyDown(kind="cluster"):
            return [(ClusterDown(cluster=x),) for x in network.clusters]
        case AnyDown():
            # A program on a queue manager that is down puts nothing.
            others = network.qmgrs - {statement.fact.request.sender}
            return [(DownClause(qmgr=x),) for x in others]
        case ChannelStopped():
            to = {x.qmgr for x in _meant(condition, network)}
            clustered = (condition.model_copy(update={"to": x}) for x in sorted(to))
            return [(*clustered, *_senders(condition, network))]
        case _:
            return [(condition,)]


def _meant(condition: ChannelStopped, network: Inventory) -> list[KnownChannel]:
    """The channels that a condition stops."""
    seen_from = network.clusters_of(condition.on) if condition.on else network.clusters
    return [
        x
        for x in network.channels
        if x.channel == condition.channel
        and condition.to in (None, x.qmgr)
        and x.cluster in seen_from
        and x.qmgr != condition.on
    ]


def _senders(condition: ChannelStopped, network: Inventory) -> list[ChannelStopped]:
    """Return the sender channels that a condition stops, at either end."""
    named = (x for x in network.senders if x.channel == condition.channel)
    return [x for x in named if condition.to in (None, x.to) and condition.on in (None, x.on, x.to)]


def _unknown(statement: Statement, network: Inventory) -> Iterator[str]:
    """Names that nobody has."""
    for qmgr in _qmgrs(statement, network):
        if qmgr not in network.qmgrs:
            yield f"unknown queue manager {qmgr}: {did_you_mean(qmgr, network.qmgrs)}"
    for channel in _channels(statement, network):
        known = {x.channel for x in network.channels}
        if channel not in known:
            yield f"unknown cluster channel {channel}: {did_you_mean(channel, known)}"
    for cluster in _clusters(statement):
        if cluster not in network.clusters:
            yield f"unknown cluster {cluster}: {did_you_mean(cluster, network.clusters)}"
    if not _may_be_nobodys(statement):
        for request in requests_of(statement.fact):
            yield from _unknown_object(request, network)


def _may_be_nobodys(statement: Statement) -> bool:
    """Whether a reason is asked for that tells a name which nobody has from one that works."""
    fact = statement.fact
    if not isinstance(fact, ReasonIs):
        return False
    unknown = Reason.UNKNOWN_OBJECT_NAME
    if fact.request.object_qmgr:
        unknown = Reason.UNKNOWN_REMOTE_Q_MGR
    return demand_of(statement).comparison is Comparison.EQUAL or fact.reason in (0, unknown)


def _unknown_object(request: PutClause, network: Inventory) -> Iterator[str]:
    """A queue that nobody has, or an object queue manager.

    Any topic string has a topic object, if only SYSTEM.BASE.TOPIC; what is put to a named queue
    manager is looked for there, perhaps beyond what the snapshot knows.
    """
    if request.is_topic:
        return
    names = network.objects | network.qmgrs
    if request.object_qmgr and request.object_qmgr not in names:
        yield f"unknown queue manager or alias {request.object_qmgr}: " + did_you_mean(
            request.object_qmgr, network.qmgrs
        )
    if not request.object_qmgr and request.object_name not in network.objects:
        yield (
            f"unknown queue {request.object_name}: "
            f"{did_you_mean(request.object_name, network.objects)} "
            "(to assert that a queue does not exist, use reason(...) = 2085)"
        )


def _missed__from_cases(statement: Statement, network: Inventory) -> Iterator[str]:
    """Names that somebody has, but that do not go together."""
    fact = statement.fact
    if isinstance(fact, SeparateFact):
        yield from _not_two(fact, statement)
    if isinstance(fact, ShareFact) and fact.to and fact.over:
        yield from _not_led(fact.over, fact.to, network)
    for condition in statement.conditions:
        match condition:
            case DownClause(qmgr=fact.request.sender):
                yield (
                    f"{condition.qmgr} is the queue manager that puts the message, so the "
                    "assertion cannot assume that it is down. Remove that condition"
                )
            case ChannelStopped():
                yield from _not_stopped(condition, network)
            case AnyDown() if not _alternatives(condition, statement, network):
                yield (
                    f"the condition 'any {condition.kind} down' matches nothing in this "
                    "configuration. Remove it from the assertion"
                )
            case _:
                pass


def _not_two(fact: SeparateFact, statement: Statement) -> Iterator[str]:
    """That there are no two puts to be apart, or a condition that changes nothing."""
    if fact.request == fact.other:
        yield "separate(...) names the same put twice. Specify two different puts"
    if statement.conditions:
        yield "separate(...) already covers every channel state. Remove the 'when' condition"


def _not_led(channel: str, qmgr: str, network: Inventory) -> Iterator[str]:
    """That a channel leads to other queue managers than the one that is named."""
    led = sorted({x.qmgr for x in network.channels if x.channel == channel})
    if led and qmgr not in led:
        yield f"channel {channel} goes to {', '.join(led)}, not {qmgr}. Correct one of the names"


def _not_stopped(condition: ChannelStopped, network: Inventory) -> Iterator[str]:
    if _senders(condition, network):
        return
    named = sorted(condition_words(x) for x in network.senders if x.channel == condition.channel)
    if named and not _meant(condition, network):
        yield f"'{condition_words(condition)}' matches no channel. Did you mean '{named[0]}'?"
    if condition.to:
        yield from _not_led(condition.channel, condition.to, network)
    clusters = {x.cluster for x in network.channels if x.channel == condition.channel}
    if clusters and condition.on in network.qmgrs and not _meant(condition, network):
        yield (
            f"{condition.on} has no CLUSSDR for channel {condition.channel}, because that channel "
            f"is in cluster {', '.join(sorted(clusters))}. Specify another queue manager in that "
            "cluster"
        )


def _qmgrs(statement: Statement, network: Inventory) -> Iterator[str]:
    """Queue managers that a statement names, but for those that may be beyond the snapshot."""
    fact = statement.fact
    yield from dict.fromkeys(x.sender for x in requests_of(fact))
    if isinstance(fact, ShareFact) and fact.to and fact.to not in network.beyond:
        yield fact.to
    if isinstance(fact, GoesToFact):
        yield fact.qmgr
    for condition in statement.conditions:
        if isinstance(condition, DownClause):
            yield condition.qmgr
        if isinstance(condition, ChannelStopped):
            yield from filter(None, (condition.to, condition.on))


def _channels(statement: Statement, network: Inventory) -> Iterator[str]:
    if isinstance(statement.fact, ShareFact) and statement.fact.over:
        yield statement.fact.over
    stopped = (x.channel for x in statement.conditions if isinstance(x, ChannelStopped))
    yield from (x for x in stopped if all(x != y.channel for y in network.senders))


def _clusters(statement: Statement) -> Iterable[str]:
    crossed = [statement.fact.cluster] if isinstance(statement.fact, CrossesFact) else []
    return crossed + [x.cluster for x in statement.conditions if isinstance(x, ClusterDown)]


# MERGED judge:
# Ask once, then judge each assertion by what was answered.


_Asked = Mapping[tuple[Case, PutClause], PutQuestion]


@dataclass(frozen=True, slots=True)
class _AssertionCases:
    """An assertion with its cases, or with what is wrong with it."""

    assertion: Assertion
    cases: Sequence[Case]
    problems: Sequence[str]


def judge(assertions: Sequence[Assertion], answers: Answerer) -> AssertionReport:
    """Judge assertions; the engine is asked once, and not at all where there is nothing to ask.

    Args:
        assertions: any number.
        answers: the engine.

    Returns:
        One result per assertion, in their order.

    Raises:
        UnansweredError: the engine left out a question, or the whole way of one.
    """
    started = time.monotonic()
    network = answers.network()
    prepared = [_AssertionCases(x, *cases_of(x.statement, network)) for x in assertions]
    questions = _questions(prepared)
    answered = answers.answer(list(questions.values())) if questions else {}
    results = tuple(_result(x, questions, answered) for x in prepared)
    return AssertionReport(results, datetime.now(UTC), round(time.monotonic() - started, 3))


def _questions(prepared: Iterable[_AssertionCases]) -> _Asked:
    """The distinct questions: of those about one put in one case, one, for all who ask it."""
    questions: dict[tuple[Case, PutClause], PutQuestion] = {}
    for one in prepared:
        fact = one.assertion.statement.fact
        is_whole_way, is_lines = needs_whole_way(fact), isinstance(fact, SeparateFact)
        for case, request in product(one.cases, requests_of(fact)):
            before = questions.get((case, request), PutQuestion(case=case, request=request))
            more = {
                "is_whole_way": is_whole_way or before.is_whole_way,
                "is_lines": is_lines or before.is_lines,
            }
            questions[case, request] = before.model_copy(update=more)
    return questions


def _result(
    one: _AssertionCases, questions: _Asked, answered: Mapping[PutQuestion, Answer]
) -> Result:
    if one.problems:
        return Result(one.assertion, AssertionVerdict.ERROR, error="; ".join(one.problems))
    statement = one.assertion.statement
    demand = demand_of(statement)
    judged: list[tuple[bool, float, CaseResult]] = []
    for case in one.cases:
        words = case_words(case)
        answers = [_answer(questions[case, x], answered) for x in requests_of(statement.fact)]
        error = next((x.error for x in answers if x.error), "")
        if error:
            return Result(one.assertion, AssertionVerdict.ERROR, error=f"{error} (when {words})")
        figure = figure_of(statement.fact, *answers)
        holds = is_met(figure, demand)
        judged.append((holds, excess(figure, demand), CaseResult(words, figure.said)))
    judged.sort(key=lambda x: (x[0], -x[1]))
    failing = tuple(x for holds, _, x in judged if not holds)
    verdict = AssertionVerdict.FAILED if failing else AssertionVerdict.PASSED
    return Result(one.assertion, verdict, len(judged), judged[0][2], failing)


def _answer(question: PutQuestion, answered: Mapping[PutQuestion, Answer]) -> Answer:
    if question not in answered:
        raise UnansweredError(f"{question.request} when {case_words(question.case)}")
    return answered[question]
