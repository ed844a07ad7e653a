"""Evaluate assertions: check their names, expand their cases, and measure the answers.

An unknown name is an error, because the assertion could otherwise pass without meaning anything.
For example, the share of a renamed queue manager is 0, which is below every limit.

A fact is what an assertion claims, such as `hops(...) <= 1`. A case is one combination of outages
under which the fact must hold. A line is a transmission queue, with its channel, that a put's
messages can use.

An answer is the prediction for one put in one case. Its `routes` are those of the first hop, its
`reason` is 0 unless the put fails, and its `way` summarizes the whole path.
"""

import operator
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from fractions import Fraction
from itertools import chain, product
from math import prod
from typing import Final, NamedTuple

from clwl_spark.errors import ClwlError, did_you_mean, first_names
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import Reason, reason_text
from clwl_spark.routing.paths.readers import ReaderState, instances_text, share_with
from clwl_spark.rows import group_by, sum_by
from clwl_spark.tools.assertions.model import (
    Answer,
    Answerer,
    AnyDown,
    Assertion,
    CaseClauses,
    ChannelStopped,
    ClusterDown,
    ComparisonOperator,
    Condition,
    ConsumedFact,
    CountFact,
    CrossesFact,
    DownClause,
    Fact,
    GoesToFact,
    KnownChannel,
    LoadFact,
    OutageClause,
    PutClause,
    PutQuestion,
    ReachableFact,
    ReasonIs,
    SeparateFact,
    ShareFact,
    SnapshotNames,
    StandbyFact,
    Statement,
    WholePath,
    XmitqLine,
    case_text,
    is_about_traffic,
    parse_share,
    put_clauses,
)
from clwl_spark.tools.assertions.results import (
    AssertionReport,
    AssertionResult,
    AssertionVerdict,
    CaseResult,
)

Lines = Collection[XmitqLine]


def separate_lines_text(fact: SeparateFact, one: Lines, other: Lines) -> str:
    """Describe the transmission queues of two puts that share nothing."""
    parts = []
    for put, lines in ((fact.request, one), (fact.other, other)):
        parts.append(f"{put.object_name} on {first_names(sorted(_xmitqs(lines))) or 'none'}")
    return f"they share no channel and no transmission queue ({', '.join(parts)})"


def _shared_on_qmgr_text(qmgr: str, one: Lines, other: Lines) -> str:
    """Describe the channels and XMITQs that two puts share on a queue manager, and the fix."""
    xmitqs = _xmitqs(one) & _xmitqs(other)
    if not xmitqs:
        return ""
    channels = _line_channels(one) & _line_channels(other)
    names = f"transmission queue {first_names(sorted(xmitqs))}"
    if channels:
        labels = [f"channel {name} to {dest}" for name, dest in sorted(channels)]
        hosts = first_names(sorted({dest for _, dest in channels}))
        return (
            f"on {qmgr} they share {first_names(labels)} and {names}: give one queue its own "
            f"cluster and CLUSRCVR on {hosts}, then define a transmission queue on {qmgr} whose "
            "CLCHNAME matches that channel"
        )
    one_shared = [line for line in one if line.xmitq in xmitqs]
    other_shared = [line for line in other if line.xmitq in xmitqs]
    remedy = _separate_xmitqs_advice(qmgr, one_shared, other_shared)
    return f"on {qmgr} they share {names}: {remedy}"


def _xmitqs(lines: Lines) -> set[str]:
    return {line.xmitq for line in lines}


def _lasting_xmitqs(lines: Lines) -> set[str]:
    """Return the transmission queues that their channels still use after the next start."""
    return {line.xmitq for line in lines if line.is_lasting}


def _line_channels(lines: Lines) -> set[tuple[str, str]]:
    return {(line.channel, line.dest_qmgr) for line in lines if line.channel is not None}


def _separate_xmitqs_advice(qmgr: str, one: Lines, other: Lines) -> str:
    """Explain how to give two puts with different channels different transmission queues.

    `one` and `other` are the lines of each put that use a shared transmission queue on `qmgr`.
    """
    # The definitions already separate the puts, but a channel switches only when it restarts.
    if _lasting_xmitqs(one).isdisjoint(_lasting_xmitqs(other)):
        pending = {
            line.channel for line in chain(one, other) if line.channel and not line.is_lasting
        }
        return f"restart {first_names(sorted(pending))} to complete the pending switch"
    # A line has no channel if a queue definition names its transmission queue.
    if any(line.channel is None for line in chain(one, other)):
        return f"set a different XMITQ in one of the definitions on {qmgr}"
    return f"define a transmission queue on {qmgr} whose CLCHNAME matches only one queue's channels"


SHARE_TOLERANCE: Final = 1e-9
"""Shares that differ by less are equal: they are sums of floating-point numbers."""

_MAX_LISTED: Final = 8
_OPERATORS: Final[dict[ComparisonOperator, Callable[[float, float], bool]]] = {
    ComparisonOperator.EQUAL: operator.eq,
    ComparisonOperator.UNEQUAL: operator.ne,
    ComparisonOperator.LESS: operator.lt,
    ComparisonOperator.AT_MOST: operator.le,
    ComparisonOperator.MORE: operator.gt,
    ComparisonOperator.AT_LEAST: operator.ge,
}


class Requirement(NamedTuple):
    """The comparison that a measured value must satisfy.

    With `up_to`, every value from `target` to it counts as equal to the target.
    """

    comparison: ComparisonOperator
    target: Fraction
    up_to: Fraction | None = None


class Measurement(NamedTuple):
    """A measured value and its description. The value is None if there is nothing to compare.

    `eventual` is the value once waiting messages move, if that differs. Both must be as required.
    """

    value: float | None
    text: str
    eventual: float | None = None


class UnansweredError(ClwlError):
    """The engine omitted a result that was requested."""

    def __init__(self, what: str) -> None:
        super().__init__(
            f"internal error: no result was calculated for {what}. Please report this as a bug"
        )


def required_value(statement: Statement) -> Requirement:
    """Return the operator and target value that an assertion requires, with `not` applied.

    `reachable` requires all messages to arrive and `not reachable` none, so neither holds if only
    some arrive.

    A fact without a number, such as `crosses`, is measured as 1 if it is true and 0 if it is false.
    """
    fact = statement.fact
    comparison = ComparisonOperator.EQUAL
    target = Fraction(1)
    up_to = None
    match fact:
        case ShareFact():
            comparison = fact.comparison
            target = parse_share(fact.figure)
            up_to = parse_share(fact.up_to) if fact.up_to else None
        case CountFact() | LoadFact():
            comparison = fact.comparison
            target = Fraction(fact.count)
        case ReasonIs():
            comparison = fact.comparison
            target = Fraction(fact.reason)
        case _:
            return Requirement(comparison, Fraction(0) if statement.is_negated else target)
    return Requirement(comparison.negated if statement.is_negated else comparison, target, up_to)


def is_met(measured: Measurement, required: Requirement) -> bool:
    """Return whether a measured value satisfies an assertion's comparison; False if it is None."""
    if measured.value is None:
        return False
    compare = _OPERATORS[required.comparison]
    # `eventual` is the value once waiting messages have been sent. It must pass too.
    values = [measured.value] if measured.eventual is None else [measured.value, measured.eventual]
    return all(compare(_difference_from_target(value, required), 0.0) for value in values)


def violation_size(measured: Measurement, required: Requirement) -> float:
    """Return how far a measured value misses an assertion's target, to find the worst outage.

    Greater is worse. A value that meets the target gives 0 or less, and no value gives infinity.
    """
    if measured.value is None:
        return float("inf")
    excess = _difference_from_target(measured.value, required)
    match required.comparison:
        case ComparisonOperator.EQUAL:
            return abs(excess)
        case ComparisonOperator.UNEQUAL:
            return -abs(excess)
        case ComparisonOperator.LESS | ComparisonOperator.AT_MOST:
            return excess
        case ComparisonOperator.MORE | ComparisonOperator.AT_LEAST:
            return -excess


def _difference_from_target(value: float, required: Requirement) -> float:
    """Return a value minus an assertion's target, or 0 if that is only rounding error."""
    nearest = min(max(value, float(required.target)), float(required.up_to or required.target))
    excess = value - nearest
    return 0.0 if abs(excess) <= SHARE_TOLERANCE else excess


def needs_whole_path(fact: Fact) -> bool:
    """Return whether an assertion depends on a put's hops after the first."""
    return fact.kind in ("hops", "reachable", "consumed", "crosses", "goes to")


def measure_fact(fact: Fact, answer: Answer, other: Answer | None = None) -> Measurement:
    """Compute the value that an assertion tests, such as a share, from a put's predicted routes.

    `other` is the prediction for the second put of `separate(...)`.

    Raises:
        UnansweredError: the assertion needs a part of the prediction that is missing.
    """
    if isinstance(fact, SeparateFact):
        return _measure_separation(fact, answer, other)
    if isinstance(fact, ReasonIs):
        return Measurement(answer.reason, f"the put returns {reason_text(answer.reason)}")
    if answer.way and answer.way.unknown and needs_whole_path(fact):
        return _measure_unknown_path(fact, answer.way, is_refused=bool(answer.reason))
    if answer.reason:
        # No message is sent. A share or a hop count has no meaning then, and must not pass.
        value = None if fact.kind in ("share", "hops") else 0.0
        return Measurement(value, f"the put fails with {reason_text(answer.reason)}")
    if not needs_whole_path(fact):
        return (
            _measure_share(fact, answer)
            if isinstance(fact, ShareFact)
            else _measure_destinations(answer)
        )
    if answer.way is None:
        raise UnansweredError(f"the full path of {put_clauses(fact)[0]}")
    return _measure_path(fact, answer.way)


def _measure_unknown_path(fact: Fact, path: WholePath, *, is_refused: bool) -> Measurement:
    """Measure an assertion when the snapshot shows only part of its put's path.

    `hops`, `crosses` and `goes to` are measured on the known part. `reachable` and `consumed`
    depend on the path's end, so their value is None, which fails the assertion. So is any value if
    `is_refused`, which means that the put itself returns a reason code.
    """
    measured = _measure_path(fact, path)
    if is_refused or isinstance(fact, ReachableFact | ConsumedFact):
        return Measurement(
            None, "; ".join([f"the path is unknown: {path.unknown}", *_undelivered_texts(path)])
        )
    return measured._replace(text=f"{measured.text}, as far as the path is known")


def _measure_separation(fact: SeparateFact, one: Answer, other: Answer | None) -> Measurement:
    """Return 1 if two puts share no channel or transmission queue, else 0; None if one fails."""
    if other is None:
        raise UnansweredError(f"the routes of {fact.other}")
    for put, answer in ((fact.request, one), (fact.other, other)):
        if answer.reason:
            return Measurement(
                None, f"the put to {put.object_name} fails with {reason_text(answer.reason)}"
            )
    if one.lines is None or other.lines is None:
        raise UnansweredError(f"the routes of {fact.request} and {fact.other}")
    ones = group_by(one.lines, operator.attrgetter("qmgr"))
    others = group_by(other.lines, operator.attrgetter("qmgr"))
    clauses = (
        _shared_on_qmgr_text(qmgr, ones[qmgr], others[qmgr])
        for qmgr in sorted(ones.keys() & others.keys())
    )
    shared = "; ".join(filter(None, clauses))
    return Measurement(
        float(not shared), shared or separate_lines_text(fact, one.lines, other.lines)
    )


def _measure_share(fact: ShareFact, answer: Answer) -> Measurement:
    """Measure the share of a put's messages that goes to the target of `share(...)`.

    The first hop usually decides it. If more messages reach the target on later hops, the share of
    the whole path is used, both now and once the waiting messages have been sent.
    """
    share = sum(
        route.share
        for route in answer.routes
        if fact.to in (None, route.dest_qmgr) and fact.over in (None, route.channel)
    )
    # A local route has no channel.
    parts = sum_by(
        (route.channel if fact.over and route.channel else route.dest_qmgr, route.share)
        for route in answer.routes
    )
    largest_first = sorted(parts, key=parts.__getitem__, reverse=True)
    breakdown = first_names([f"{name} {precise_percent(parts[name])}" for name in largest_first])
    path = next((path for path in answer.shares if path.target == (fact.to, fact.over)), None)
    caveat = ", as far as the path is known" if path and not path.is_known else ""
    # If a publisher sends directly to this topic host, only that share counts. The copies that
    # topic hosts then send each other are not part of the publisher's workload balancing.
    is_topic_host = share and fact.request.is_topic
    if not path or path.eventually <= share + SHARE_TOLERANCE or is_topic_host:
        return Measurement(share, f"the share is {precise_percent(share)} ({breakdown}){caveat}")

    share = max(share, path.now)
    text = f"the share is {precise_percent(share)} (first hop: {breakdown})"
    if path.eventually > share + SHARE_TOLERANCE:
        text += f", and {precise_percent(path.eventually)} once the waiting messages are sent"
    return Measurement(share, text + caveat, path.eventually)


def _measure_destinations(answer: Answer) -> Measurement:
    names = sorted({route.dest_qmgr for route in answer.routes if route.share > 0})
    return Measurement(len(names), f"{counted(len(names), 'destination')}: {first_names(names)}")


def _measure_path(fact: Fact, path: WholePath) -> Measurement:
    match fact:
        case ReachableFact():
            return _measure_reachable(path, fact.request)
        case ConsumedFact():
            return _measure_consumed(path)
        case CrossesFact():
            crossed = first_names(sorted(path.clusters)) or "no cluster"
            return Measurement(fact.cluster in path.clusters, f"messages cross {crossed}")
        case GoesToFact():
            reached = first_names(sorted(path.qmgrs)) or "no other queue manager"
            return Measurement(fact.qmgr in path.qmgrs, f"messages reach {reached}")
        case _ if path.loop:
            return Measurement(None, f"messages loop: {' > '.join((*path.loop, path.loop[0]))}")
        case _:
            return Measurement(path.hops, counted(path.hops, "hop"))


def _measure_reachable(path: WholePath, put: PutClause) -> Measurement:
    # `missed` is blank for messages that arrive, and otherwise says how they fail.
    arriving = sum(end.share for end in path.ends if not end.missed)
    goal = "the end of their path (with or without subscribers)" if put.is_topic else "a queue"
    goal = "a queue and get their reply back" if put.reply_to else goal
    clauses = [f"{precise_percent(arriving)} of the messages reach {goal}"]
    return Measurement(arriving, "; ".join([*clauses, *_undelivered_texts(path)]))


def _undelivered_texts(path: WholePath) -> list[str]:
    return [f"{precise_percent(end.share)} {end.missed}" for end in path.ends if end.missed][
        :_MAX_LISTED
    ]


def _measure_consumed(path: WholePath) -> Measurement:
    """Return the share of a put's messages on queues with a reader; None if any is unknown."""
    # `readers` leaves out transmission queues and SYSTEM queues, so it can be empty although
    # some messages arrive (`missed` is blank).
    if not path.readers and any(not end.missed for end in path.ends):
        return Measurement(None, "the messages do not end on an application queue")
    # A triggered queue counts as read, because MQ starts its application when a message arrives.
    read = sum(
        share_with(state, path.readers) for state in (ReaderState.READ, ReaderState.TRIGGERED)
    )
    clauses = [f"{precise_percent(read)} of the messages are known to reach a queue with a reader"]
    unread = share_with(ReaderState.NO_READER, path.readers)
    if unread:
        instances = instances_text(ReaderState.NO_READER, path.readers)
        clauses.append(f"{precise_percent(unread)} go to an instance without a reader: {instances}")
    unknown = instances_text(ReaderState.UNKNOWN, path.readers)
    if unknown:
        clauses.append(f"the readers of {unknown} are unknown, so ingest DISPLAY QSTATUS")
    clauses += _undelivered_texts(path)
    return Measurement(None if unknown else read, "; ".join(clauses))


def precise_percent(share: float) -> str:
    """Format a share as a percentage with at most six significant digits."""
    return f"{100 * share:.6g}%"


MAX_CASES: Final = 10_000
"""The limit for one assertion. It allows all pairs of 100 channels."""


def expand_cases(
    statement: Statement, network: SnapshotNames
) -> tuple[list[CaseClauses], list[str]]:
    """Return the combinations of outages under which an assertion must hold, and its errors.

    The errors are unknown or inconsistent names, or more than `MAX_CASES` combinations. The
    combinations are sorted by their text. One of the two lists is empty.
    """
    errors = [*_unknown_name_errors(statement, network), *_inconsistency_errors(statement, network)]
    problems = list(dict.fromkeys(errors))
    if problems:
        return [], problems
    # Each condition gives some alternatives, and a case takes one alternative from each.
    choices = [
        _expand_condition(condition, statement, network) for condition in statement.conditions
    ]
    count = prod(map(len, choices))
    if count > MAX_CASES:
        problem = (
            f"the 'when' conditions of this assertion describe {count:,} combinations of outages, "
            f"but the limit is {MAX_CASES:,}"
        )
        return [], [f"{problem}. Replace an 'any' with a specific name"]
    combinations = {frozenset(chain.from_iterable(parts)) for parts in product(*choices)}
    cases = [tuple(sorted(outages, key=str)) for outages in combinations]
    cases.sort(key=lambda case: list(map(str, case)))
    return cases, []


def _expand_condition(
    condition: Condition, statement: Statement, network: SnapshotNames
) -> list[tuple[OutageClause, ...]]:
    """List the sets of outages that an assertion's `when` condition means; several for `any`."""
    if isinstance(condition, AnyDown):
        outages = _single_outages(condition, _sender_of(statement.fact), network)
        return [(outage,) for outage in outages]
    if isinstance(condition, ChannelStopped):
        # Without `to`, the channel of that name to each queue manager is stopped, all at once.
        receivers = {known.qmgr for known in _matching_cluster_channels(condition, network)}
        clustered = (condition.model_copy(update={"to": qmgr}) for qmgr in sorted(receivers))
        return [(*clustered, *_matching_senders(condition, network))]
    return [(condition,)]


def _sender_of(fact: Fact) -> str:
    """Return the queue manager that a fact names with `from`; blank if it covers all senders."""
    return "" if isinstance(fact, StandbyFact | LoadFact) else fact.request.sender


def _single_outages(condition: AnyDown, sender: str, network: SnapshotNames) -> list[OutageClause]:
    """Return an outage for each channel, cluster or queue manager that `any ... down` covers."""
    if condition.kind == "channel":
        ends = {(known.channel, known.qmgr) for known in network.channels}
        clustered = [ChannelStopped(channel=channel, to=to) for channel, to in ends]
        # `senders` has the channels outside clusters, each already as the outage that stops it.
        return [*clustered, *network.senders]
    if condition.kind == "cluster":
        return [ClusterDown(cluster=cluster) for cluster in network.clusters]
    # A program on a queue manager that is down puts nothing.
    return [DownClause(qmgr=qmgr) for qmgr in network.qmgrs - {sender}]


def _matching_cluster_channels(
    condition: ChannelStopped, network: SnapshotNames
) -> list[KnownChannel]:
    """Return the cluster channels that an assertion's `channel ... stopped` condition names.

    The condition's `to` is the receiving queue manager, and its `on` is the sending one. Either can
    be None. A sender has channels only to the other members of its own clusters.
    """
    seen_from = network.clusters_of(condition.on) if condition.on else network.clusters
    return [
        known
        for known in network.channels
        if known.channel == condition.channel
        and condition.to in (None, known.qmgr)
        and known.cluster in seen_from
        and known.qmgr != condition.on
    ]


def _matching_senders(condition: ChannelStopped, network: SnapshotNames) -> list[ChannelStopped]:
    """Return the sender channels that a `channel ... stopped` condition stops, at either end."""
    return [
        sender
        for sender in network.senders
        if sender.channel == condition.channel
        and condition.to in (None, sender.to)
        and condition.on in (None, sender.on, sender.to)
    ]


def _unknown_name_errors(statement: Statement, network: SnapshotNames) -> Iterator[str]:
    qmgrs, channels, clusters = _mentioned_names(statement, network)
    for kind, mentioned, known in (
        ("queue manager", qmgrs, network.qmgrs),
        ("cluster channel", channels, {each.channel for each in network.channels}),
        ("cluster", clusters, network.clusters),
    ):
        for name in mentioned:
            if name and name not in known:
                yield f"unknown {kind} {name}: {did_you_mean(name, known)}"
    if not _allows_unknown_name(statement):
        for request in put_clauses(statement.fact):
            yield from _unknown_object_errors(request, network)


def _allows_unknown_name(statement: Statement) -> bool:
    """Return whether an assertion's put may name an object that is not in the snapshot.

    Normally that is an error, because a mistyped name could pass by accident. Three forms are
    allowed, because they can be meant to test for an unknown name: `reason(...) = CODE`,
    `reason(...) != 0` and `reason(...) != 2085`. With `at QMGR`, 2087 takes the place of 2085.
    """
    fact = statement.fact
    if not isinstance(fact, ReasonIs):
        return False
    unknown = Reason.UNKNOWN_OBJECT_NAME
    if fact.request.object_qmgr:
        unknown = Reason.UNKNOWN_REMOTE_Q_MGR
    is_equality = required_value(statement).comparison is ComparisonOperator.EQUAL
    return is_equality or fact.reason in (0, unknown)


def _unknown_object_errors(request: PutClause, network: SnapshotNames) -> Iterator[str]:
    """Yield an error if a put's queue or object queue manager is not in the snapshot.

    A topic string is not checked, because any string resolves, if only to SYSTEM.BASE.TOPIC. With
    `at QMGR`, only that name is checked, because the queue may be outside the snapshot.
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


def _inconsistency_errors(statement: Statement, network: SnapshotNames) -> Iterator[str]:
    fact = statement.fact
    if isinstance(fact, SeparateFact):
        if fact.request == fact.other:
            yield "separate(...) names the same put twice. Specify two different puts"
        if statement.conditions:
            yield "separate(...) already covers every channel state. Remove the 'when' condition"
    if isinstance(fact, ShareFact) and fact.to and fact.over and "*" not in fact.to:
        yield from _wrong_destination_errors(fact.over, fact.to, network)
    for condition in statement.conditions:
        match condition:
            case DownClause() if condition.qmgr == _sender_of(fact):
                yield (
                    f"{condition.qmgr} is the queue manager that puts the message, so the "
                    "assertion cannot assume that it is down. Remove that condition"
                )
            case ChannelStopped():
                yield from _stopped_channel_errors(condition, network)
            case AnyDown() if not _expand_condition(condition, statement, network):
                yield (
                    f"the condition 'any {condition.kind} down' matches nothing in this "
                    "configuration. Remove it from the assertion"
                )


def _wrong_destination_errors(channel: str, qmgr: str, network: SnapshotNames) -> Iterator[str]:
    """Yield an error if a channel leads only to other queue managers than `qmgr`."""
    receivers = sorted({known.qmgr for known in network.channels if known.channel == channel})
    if receivers and qmgr not in receivers:
        yield (
            f"channel {channel} goes to {', '.join(receivers)}, not {qmgr}. Correct one of the "
            "names"
        )


def _stopped_channel_errors(condition: ChannelStopped, network: SnapshotNames) -> Iterator[str]:
    if _matching_senders(condition, network):
        return
    # No sender channel matches. Suggest one of the same name, unless a cluster channel matches.
    is_clustered = bool(_matching_cluster_channels(condition, network))
    similar = sorted(str(each) for each in network.senders if each.channel == condition.channel)
    if similar and not is_clustered:
        yield f"'{condition}' matches no channel. Did you mean '{similar[0]}'?"
    if condition.to:
        yield from _wrong_destination_errors(condition.channel, condition.to, network)
    clusters = {known.cluster for known in network.channels if known.channel == condition.channel}
    if clusters and condition.on in network.qmgrs and not is_clustered:
        yield (
            f"{condition.on} has no CLUSSDR for channel {condition.channel}, because that channel "
            f"is in cluster {', '.join(sorted(clusters))}. Specify another queue manager in that "
            "cluster"
        )


def _mentioned_names(statement: Statement, network: SnapshotNames) -> tuple[list[str | None], ...]:
    """Return the queue managers, cluster channels and clusters that an assertion needs to exist.

    A name that the assertion leaves out is None.
    """
    fact = statement.fact
    qmgrs: list[str | None] = [put.sender for put in put_clauses(fact)]
    channels: list[str | None] = []
    clusters: list[str | None] = []
    for part in (fact, *statement.conditions):
        match part:
            case ShareFact() if not is_about_traffic(part):
                # The queue managers that remote queues send to may be outside the snapshot.
                qmgrs += {part.to} - network.beyond
                channels.append(part.over)
            case GoesToFact() | DownClause():
                qmgrs.append(part.qmgr)
            case CrossesFact() | ClusterDown():
                clusters.append(part.cluster)
            case ChannelStopped():
                qmgrs += (part.to, part.on)
                # It may also name a sender or server channel.
                if all(sender.channel != part.channel for sender in network.senders):
                    channels.append(part.channel)
    return qmgrs, channels, clusters


_Questions = Mapping[tuple[CaseClauses, PutClause], PutQuestion]


class _AssertionCases(NamedTuple):
    """An assertion with either its outage cases or its naming errors."""

    assertion: Assertion
    cases: Sequence[CaseClauses]
    problems: Sequence[str]


def evaluate_assertions(assertions: Sequence[Assertion], answers: Answerer) -> AssertionReport:
    """Check assertions about single puts in order, predicting all their puts in one batch.

    Those that are about traffic belong to `intent_checks`.

    Raises:
        UnansweredError: the engine omitted an answer, or a part of one.
    """
    started = time.monotonic()
    network = answers.network()
    prepared = [
        _AssertionCases(assertion, *expand_cases(assertion.statement, network))
        for assertion in assertions
    ]
    questions = _distinct_questions(prepared)
    answered = answers.answer(list(questions.values())) if questions else {}
    results = tuple(_evaluate_assertion(expanded, questions, answered) for expanded in prepared)
    return AssertionReport(results, datetime.now(UTC), round(time.monotonic() - started, 3))


def _distinct_questions(prepared: Iterable[_AssertionCases]) -> _Questions:
    """Return one question for each distinct put and set of outages in the assertions.

    A question also says what its assertions need beyond the first hop: the whole path, the lines,
    or the share that reaches certain targets.
    """
    questions: dict[tuple[CaseClauses, PutClause], PutQuestion] = {}
    for expanded in prepared:
        fact = expanded.assertion.statement.fact
        is_whole_way = needs_whole_path(fact)
        is_lines = isinstance(fact, SeparateFact)
        targets = {(fact.to, fact.over)} if isinstance(fact, ShareFact) else set()
        for case, request in product(expanded.cases, put_clauses(fact)):
            # Several assertions can ask about the same put and case, so merge what they need.
            existing = questions.get((case, request), PutQuestion(case=case, request=request))
            needs = {
                "is_whole_way": is_whole_way or existing.is_whole_way,
                "is_lines": is_lines or existing.is_lines,
                "targets": existing.targets | targets,
            }
            questions[case, request] = existing.model_copy(update=needs)
    return questions


class CaseOutcome(NamedTuple):
    """Whether an assertion holds in one case, and by how much it misses its target.

    Attributes:
        is_unproven: it does not hold under every reading, but may hold under some.
    """

    holds: bool
    violation: float
    result: CaseResult
    is_unproven: bool = False


def _evaluate_assertion(
    expanded: _AssertionCases, questions: _Questions, answered: Mapping[PutQuestion, Answer]
) -> AssertionResult:
    if expanded.problems:
        return AssertionResult(
            expanded.assertion, AssertionVerdict.ERROR, error="; ".join(expanded.problems)
        )
    statement = expanded.assertion.statement
    requirement = required_value(statement)
    outcomes: list[CaseOutcome] = []
    for case in expanded.cases:
        outages = case_text(case)
        answers = [
            _answer_to(questions[case, put], answered) for put in put_clauses(statement.fact)
        ]
        measurement = measure_fact(statement.fact, *answers)
        outcomes.append(case_outcome(measurement, requirement, outages))
    return result_of_cases(expanded.assertion, outcomes)


def _answer_to(question: PutQuestion, answered: Mapping[PutQuestion, Answer]) -> Answer:
    if question not in answered:
        raise UnansweredError(f"{question.request} when {case_text(question.case)}")
    return answered[question]


def case_outcome(measurement: Measurement, requirement: Requirement, outages: str) -> CaseOutcome:
    """Check one case's value against the assertion. `outages` describes the case for the report."""
    return CaseOutcome(
        holds=is_met(measurement, requirement),
        violation=violation_size(measurement, requirement),
        result=CaseResult(outages, measurement.text),
    )


def worst_first(outcome: CaseOutcome) -> tuple[bool, bool, float]:
    return outcome.holds, outcome.is_unproven, -outcome.violation


def result_of_cases(assertion: Assertion, outcomes: Sequence[CaseOutcome]) -> AssertionResult:
    """Combine an assertion's cases into its verdict, its worst case and its failing cases."""
    ranked = sorted(outcomes, key=worst_first)
    worst = ranked[0].result
    failing = tuple(outcome.result for outcome in ranked if not outcome.holds)
    verdict = AssertionVerdict.PASSED
    if failing:
        verdict = AssertionVerdict.UNKNOWN if ranked[0].is_unproven else AssertionVerdict.FAILED
    return AssertionResult(
        assertion, verdict, len(ranked), worst, failing, violation=ranked[0].violation
    )
