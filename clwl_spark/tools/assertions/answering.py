"""Answer the questions of all assertions together, with the path engine.

A question is one put under one set of assumed outages. Several assertions can share a question.

A line, or leg, is a transmission queue together with the channel that serves it.

A transfer is one route out of a hop. A flow's `endings` have each ending's share of the messages
now, and `eventual` has those once the waiting messages have been sent.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain

from clwl_spark.mq.vocabulary import Disposition, ObjectType, PlanKind, Usage, Via
from clwl_spark.routing.paths.changes.outages import (
    Components,
    Outage,
    OutageCase,
    OutageKind,
    list_components,
    paths_during,
)
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop, Transfer
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import MAX_HOPS, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE
from clwl_spark.routing.paths.readers import InstanceReaders, ReaderState, readers_at
from clwl_spark.routing.paths.visits import walk_hops
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tools.assertions.model import (
    Answer,
    CaseClauses,
    ChannelStopped,
    Destination,
    DownClause,
    KnownChannel,
    OutageClause,
    PathShare,
    PutClause,
    PutQuestion,
    RouteShare,
    ShareTarget,
    SnapshotNames,
    WholePath,
    XmitqLine,
)
from clwl_spark.tools.separation.legs import possible_legs


class SnapshotAnswers:
    """Answers questions of assertions about one snapshot."""

    def __init__(self, network: Network, rules: RuleSet) -> None:
        self._network = network
        self._rules = rules
        self._channels: Components = list_components(network)

    def network(self) -> SnapshotNames:
        """Return the snapshot's queue managers, queues and channels."""
        columns = (c.QUEUE, c.USAGE, c.RQMNAME, c.XMITQ)
        queues = self._network.snapshot.distinct(QUEUES.name, columns)
        xmitqs = {name for name, usage, _, _ in queues if usage == Usage.XMITQ}
        # A remote queue that resolves to a transmission queue can name a queue manager that is
        # outside the snapshot. Assertions may use such a name.
        remote_qmgrs = {rqmname for _, _, rqmname, xmitq in queues if xmitq or rqmname in xmitqs}
        qmgrs = {qmgr for qmgr, _, _ in self._channels.rows} | self._network.defined
        return SnapshotNames(
            qmgrs=frozenset(qmgrs),
            objects=frozenset(name for name, *_ in queues),
            channels=frozenset(
                KnownChannel(channel=channel, qmgr=qmgr, cluster=cluster)
                for qmgr, channel, cluster in self._channels.rows
                if cluster
            ),
            beyond=frozenset(filter(None, remote_qmgrs)),
            senders=frozenset(
                ChannelStopped(channel=sender.name, to=sender.to or None, on=sender.on)
                for sender in self._channels.senders
            ),
        )

    def answer(self, questions: Sequence[PutQuestion]) -> Mapping[PutQuestion, Answer]:
        """Predict the routes of the puts that assertions ask about, under each one's outages."""
        base = Paths(self._network, self._rules)
        puts = {question: _to_put(question.request) for question in questions}
        paths = _paths_by_question(base, {question: [put] for question, put in puts.items()})
        flows = {question: paths[question].flow(put) for question, put in puts.items()}
        replies = _reply_flows(base, flows)

        # Lines and whole paths are computed only for the questions that ask about them.
        asked = [put for question, put in puts.items() if question.is_lines]
        legs_by_put = possible_legs(asked, self._network, self._rules)

        answers = {}
        for question, flow in flows.items():
            path = None
            if question.is_whole_way:
                path = _summarize_path(flow, replies.get(question), self._network.snapshot)
            if reason := _put_reason(flow):
                answers[question] = Answer(reason=reason, way=path)
                continue

            lines = None
            if question.is_lines:
                lines = frozenset(XmitqLine(**leg._asdict()) for leg in legs_by_put[flow.put])
            shares = tuple(
                PathShare(
                    target=target,
                    now=share_sent_to(paths[question], flow.put, target, waits=True),
                    eventually=share_sent_to(paths[question], flow.put, target, waits=False),
                    is_known=not any(ending.is_unknown for ending in flow.eventual),
                )
                for target in question.targets
            )
            routes = _first_hop_routes(flow)
            answers[question] = Answer(routes=routes, way=path, lines=lines, shares=shares)
        return answers


def _reply_flows(
    base: Paths, flows: Mapping[PutQuestion, Flow]
) -> dict[PutQuestion, list[tuple[Flow, float]]]:
    """Trace the replies to each put with `reply to`; return each reply's flow and its share."""
    reply_puts = {}
    for question, flow in flows.items():
        if question.request.reply_to:
            # `reply_puts` answers the `eventual` endings. Give it the current ones instead, because
            # a request that is still waiting causes no reply.
            so_far = replace(flow, eventual=flow.endings)
            reply_puts[question] = base.reply_puts(so_far, *question.request.reply_to)
    paths = _paths_by_question(base, reply_puts)
    return {
        question: [(paths[question].flow(put), share) for put, share in shares.items()]
        for question, shares in reply_puts.items()
    }


def _paths_by_question(
    base: Paths, puts: Mapping[PutQuestion, Iterable[Put]]
) -> dict[PutQuestion, Paths]:
    """Return a path engine for each question, with that question's outages applied.

    `base` is the engine without outages, and `puts` has the puts that each question will trace.
    Questions with the same outages share an engine.
    """
    by_case: dict[OutageCase, list[Put]] = defaultdict(list)
    for question, question_puts in puts.items():
        by_case[outage_case(question.case)] += question_puts
    paths = paths_during(base, by_case)
    return {question: paths[outage_case(question.case)] for question in puts}


def outage_case(case: CaseClauses) -> OutageCase:
    return tuple(sorted(_to_outage(clause) for clause in case))


def _to_outage(hit: OutageClause) -> Outage:
    if isinstance(hit, DownClause):
        return Outage(OutageKind.QMGR, hit.qmgr)
    if isinstance(hit, ChannelStopped):
        return Outage(OutageKind.CHANNEL, hit.channel, hit.to or "", hit.on or "")
    return Outage(OutageKind.CLUSTER, hit.cluster)


def _to_put(request: PutClause) -> Put:
    object_type = ObjectType.TOPIC if request.is_topic else ObjectType.QUEUE
    return Put(
        request.sender, request.object_name, request.object_qmgr, Via.LOCAL.value, object_type.value
    )


def _put_reason(flow: Flow) -> int:
    """Return the reason code of a put that fails for all messages, or else 0."""
    reason: int = flow.flow_hops[0].hop.plan[c.REASON]
    if reason:
        return reason
    # Name resolution succeeded, but the put still fails if every one of its routes is refused.
    is_refused = all(ending.disposition == Disposition.REFUSED for ending in flow.endings)
    return min(ending.reason for ending in flow.endings) if is_refused else 0


def _first_hop_routes(flow: Flow) -> tuple[RouteShare, ...]:
    """Return the routes that a put's messages take successfully at the first hop."""
    hop = flow.flow_hops[0].hop
    # Without workload balancing, all messages go to the queue manager that the name resolves to.
    if not hop.routes:
        dest = hop.plan[c.QMGR if hop.plan[c.KIND] == PlanKind.LOCAL else c.RESOLVED_QMGR]
        return (RouteShare(dest_qmgr=dest or "", share=1.0),)
    return tuple(
        RouteShare(
            dest_qmgr=row[c.DEST_QMGR],
            channel=None if row[c.IS_LOCAL] else row[c.CHANNEL],
            cluster=None if row[c.IS_LOCAL] else row[c.CLUSTER],
            share=row[EXPECTED_SHARE],
        )
        for row in hop.routes
        if not row[c.PUT_REASON] and row[EXPECTED_SHARE] > 0
    )


def share_sent_to(paths: Paths, start: Put, target: ShareTarget, *, waits: bool) -> float:
    """Return the share of a put's messages that any hop sends to a queue manager or channel.

    With `waits`, messages that wait for a channel go no further. Without it, they are followed as
    if they had been sent.
    """
    # Messages for the target are diverted to this made-up put, where their path ends. Its visits
    # are therefore the share, and a message that would pass the target twice counts once.
    reached = Put("", "")

    def onward(put: Put) -> Iterator[tuple[Put, float]]:
        flow_hop = paths.flow_hops.get(put)
        if not flow_hop:
            return
        for transfer in flow_hop.transfers:
            if is_sent_to(flow_hop, transfer, target):
                yield reached, transfer.share
            elif transfer.to and not (waits and transfer.wait):
                yield transfer.to, transfer.share

    levels, expected = walk_hops(start, onward, MAX_HOPS)
    visits = dict(zip(levels, expected.visits, strict=True))
    return min(visits.get(reached, 0.0), 1.0)


def is_sent_to(flow_hop: FlowHop, transfer: Transfer, target: ShareTarget) -> bool:
    """Return whether a route out of a hop goes to the queue manager and channel of a target.

    A part of the target that is None matches anything. A route that crosses no channel counts as
    sent to the hop's own queue manager, unless the put is refused.
    """
    to, over = target
    if transfer.crossing is None:
        is_refused = transfer.ending and transfer.ending.disposition == Disposition.REFUSED
        return not over and not is_refused and to == flow_hop.hop.place.qmgr
    link = transfer.crossing.link
    plan = flow_hop.hop.plan
    # The queue manager that a definition addresses can lie beyond the channel's other end.
    addressed = plan[c.RESOLVED_QMGR] if plan[c.KIND] == PlanKind.XMITQ else link.dest
    return to in (None, link.dest, addressed) and over in (None, link.channel)


def _summarize_path(
    flow: Flow, replies: Sequence[tuple[Flow, float]] | None, snapshot: Snapshot
) -> WholePath:
    """Summarize a put's path for assertions: destinations, hops, clusters, loops and readers.

    If `replies` are given, the destinations are those of the replies to the messages that arrive.
    """
    ends = list(_destinations(flow, 1.0))
    flows = [flow]
    if replies is not None:
        # A request that fails causes no reply, so its own failure remains a destination.
        ends = [destination for destination in ends if destination.missed]
        total = sum(flow.endings.values())
        for reply, share in replies:
            flows.append(reply)
            ends += _destinations(reply, share / total, "reply ")
    # The path as a graph: each put -> the puts that follow it, with their shares.
    onward = {flow_hop.hop.place: list(_next_puts(flow_hop)) for flow_hop in flow.flow_hops}
    # The sender is reached only if messages end there or return to it, and not if they merely wait
    # on its transmission queue.
    final = {ending.qmgr for ending in flow.endings if ending.disposition != Disposition.WAITING}
    passed = {put.qmgr for put, _ in chain.from_iterable(onward.values())}
    return WholePath(
        ends=tuple(ends),
        hops=_longest_path(flow.put, onward),
        clusters=_clusters_crossed(flow),
        qmgrs=frozenset(final | passed),
        loop=_first_loop(flow.put, onward),
        readers=tuple(_readers_reached(flow, snapshot)),
        unknown=_first_unknown(flows, ends),
    )


def _first_unknown(flows: Sequence[Flow], ends: Sequence[Destination]) -> str:
    """Describe the first gap in the snapshot that makes a path unknown, with its fix; or "".

    `flows` are those of a put and its replies, and `ends` are their final destinations.
    """
    # `missed` says why messages do not arrive, and is blank if they do.
    all_fail = all(destination.missed for destination in ends)
    for flow in flows:
        for problem in flow.problems:
            # It may be unknown whether a full repository can be asked for a name. That does not
            # matter if no message arrives anyway.
            is_irrelevant = all_fail and problem.cause == "REPOSITORIES"
            if problem.is_unknown and not is_irrelevant:
                return f"{problem.detail}; {problem.fix}"
    return ""


def _readers_reached(flow: Flow, snapshot: Snapshot) -> list[InstanceReaders]:
    """Return the reader state and the share of each queue on which messages arrive."""
    total = sum(flow.endings.values())
    arrived = (
        (ending.qmgr, ending.queue, share / total)
        for ending, share in flow.endings.items()
        if ending.has_arrived
    )
    # A queue that cannot be read, as with GET(DISABLED), has no reader even if it is open.
    unread = {
        (ending.qmgr, ending.queue)
        for ending in flow.endings
        if ending.disposition == Disposition.NO_READER
    }
    return [
        replace(instance, state=ReaderState.NO_READER)
        if (instance.qmgr, instance.queue) in unread
        else instance
        for instance in readers_at(snapshot, arrived)
    ]


def _clusters_crossed(flow: Flow) -> frozenset[str]:
    routes = (
        transfer.branch and transfer.branch.route
        for flow_hop in flow.flow_hops
        for transfer in flow_hop.transfers
    )
    # A route with a PUT_REASON fails, so its channel is not used.
    return frozenset(
        route[c.CLUSTER]
        for route in routes
        if route and not (route[c.IS_LOCAL] or route[c.PUT_REASON])
    )


def _first_loop(start: Put, onward: Mapping[Put, Sequence[tuple[Put, float]]]) -> tuple[str, ...]:
    """Return the queue managers of the first loop that messages enter, if there is any.

    `onward` has the puts that follow each put, with their shares. `walk_hops` lists the puts that
    can be reached, and identifies a loop's puts by their positions in that list.
    """
    levels, expected = walk_hops(start, lambda put: onward.get(put, ()), MAX_HOPS)
    puts = list(levels)
    positions = next((loop.places for loop in expected.loops if loop.share > 0), ())
    return tuple(puts[position].qmgr for position in positions)


def _destinations(flow: Flow, scale: float, prefix: str = "") -> Iterator[Destination]:
    """Yield each queue manager where a put's messages end up, with its share and any failure.

    The shares sum to `scale`, even for a publication that has several copies.

    `prefix` starts the text of each failure, to mark those of a reply.
    """
    total = sum(flow.endings.values())
    for ending, share in flow.ranked():
        missed = f"{prefix}{ending.phrase}" if ending.is_harm or ending.is_unknown else ""
        missed += f" ({ending.detail})" if ending.is_harm and ending.detail else ""
        yield Destination(qmgr=ending.qmgr, share=min(scale * share / total, 1.0), missed=missed)


def _next_puts(flow_hop: FlowHop) -> Iterator[tuple[Put, float]]:
    """Yield (put, share) for each put that follows from one hop on the next queue manager.

    Messages that wait for a channel are left out. If a route ends on arrival at a queue manager,
    its put has a blank object name.
    """
    for transfer in flow_hop.transfers:
        if transfer.wait:
            continue
        crossing = transfer.crossing
        if transfer.to:
            yield transfer.to, transfer.share
        elif crossing and crossing.link.dest and not crossing.failure:
            yield Put(crossing.link.dest, ""), transfer.share


def _longest_path(start: Put, onward: Mapping[Put, Sequence[tuple[Put, float]]]) -> int:
    """Count the channels on a put's longest path. A loop is not followed a second time.

    `onward` has the puts that follow each put. One on another queue manager counts as a channel.
    """
    lengths: dict[Put, int] = {}

    def longest(put: Put) -> int:
        if put not in lengths:
            # A loop that comes back to this put finds this 0, which ends the recursion.
            lengths[put] = 0
            counts = ((to.qmgr != put.qmgr) + longest(to) for to, _ in onward.get(put, ()))
            lengths[put] = max(counts, default=0)
        return lengths[put]

    return longest(start)
