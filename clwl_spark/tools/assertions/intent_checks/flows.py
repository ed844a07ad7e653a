"""Read from a put's flow how much of it should reach a target, and whether a standby is needed."""

from collections import defaultdict
from collections.abc import Container, Iterator
from typing import Final, NamedTuple

from clwl_spark.checks.standbys import Standbys
from clwl_spark.mq.vocabulary import Disposition, PlanKind, QueueType, Via
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop, Transfer
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Branch, Hop, Put
from clwl_spark.routing.paths.readers import ReaderState, readers_at
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tools.assertions.answering import is_sent_to, share_sent_to
from clwl_spark.tools.assertions.intent_checks.targets import Target
from clwl_spark.tools.assertions.model import LoadFact, matches
from clwl_spark.tools.shared.loads.scenarios import Gauge
from clwl_spark.tools.shared.route_counts import visited_flow_hops

_NO_ROUTE_RULES: Final = (0, 1, 2)
"""These rules remove duplicates, and candidates outside the sender's clusters."""


class Portion(NamedTuple):
    """The messages that reach a target, and all those that count for its share."""

    reached: float
    total: float


def is_for_queue(flow: Flow, queue: str) -> bool:
    """Return whether some hop of a flow puts to a name, or resolves to it."""
    return any(queue in (hop.place.object_name, hop.plan[c.RESOLVED_OBJECT]) for hop in flow.hops)


def portion_of(paths: Paths, put: Put, target: Target, ignored: Container[str] = ()) -> Portion:
    """Return where one message of a put goes, once any wait has ended.

    The messages for the `ignored` hosts do not count.
    """
    endings = paths.flow(put).eventual
    if target.is_final:
        arrived = [
            (ending.qmgr, share)
            for ending, share in endings.items()
            if ending.has_arrived and ending.queue == target.queue and ending.qmgr not in ignored
        ]
        reached = sum(share for host, share in arrived if host == target.host)
        return Portion(reached, sum(share for _, share in arrived))
    total = sum(
        share
        for ending, share in endings.items()
        if ending.disposition != Disposition.REFUSED and ending.qmgr not in ignored
    )
    reached = share_sent_to(paths, put, (target.host, target.channel), waits=False)
    return Portion(min(reached, total), total)


def portions_by_route(
    paths: Paths, flow_hop: FlowHop, target: Target, ignored: Container[str] = ()
) -> list[tuple[Branch, Portion]]:
    """Return each route of a hop, with the `portion_of` one message on it."""
    reached: dict[int, float] = defaultdict(float)
    total: dict[int, float] = defaultdict(float)
    for transfer in flow_hop.transfers:
        branch, ending = transfer.branch, transfer.ending
        if branch is None or not branch.share:
            continue
        portion = Portion(0.0, 0.0)
        if transfer.to:
            portion = portion_of(paths, transfer.to, target, ignored)
        elif ending and ending.qmgr not in ignored and target.is_final:
            counts = ending.has_arrived and ending.queue == target.queue
            portion = Portion(float(counts and ending.qmgr == target.host), float(counts))
        elif ending and ending.qmgr not in ignored:
            portion = Portion(0.0, float(ending.disposition != Disposition.REFUSED))
        if not target.is_final and is_sent_to(flow_hop, transfer, (target.host, target.channel)):
            portion = Portion(1.0, 1.0)
        reached[id(branch)] += portion.reached * transfer.share / branch.share
        total[id(branch)] += portion.total * transfer.share / branch.share
    return [(each, Portion(reached[id(each)], total[id(each)])) for each in flow_hop.hop.branches]


def load_name(fact: LoadFact, host: str, channel: str = "") -> str:
    """Name one of the hosts or channels that a limit covers."""
    return str(Gauge(host, fact.queue or "", channel))


def load_of_send(fact: LoadFact, origin: str, sender: str, dest: str, channel: str) -> str | None:
    """Return the name for which a limit counts a message on a channel; None if it does not.

    `origin` is the queue manager on which the message was first put.
    """
    if fact.covers_channel(channel, sender, dest):
        return load_name(fact, dest, channel)
    is_whole_host = not (fact.queue or fact.channel)
    is_forwarded = is_whole_host and sender != origin and matches(fact.host, sender)
    return load_name(fact, sender) if is_forwarded else None


def load_of(paths: Paths, put: Put, origin: str, fact: LoadFact) -> dict[str, float]:
    """Return what one message of a put adds to each name of a limit, once any wait has ended."""
    load: dict[str, float] = defaultdict(float)
    for flow_hop, visits in visited_flow_hops(paths.flow(put)):
        for transfer in flow_hop.transfers:
            for name in _loaded_by(transfer, origin, fact) if visits * transfer.share else ():
                load[name] += visits * transfer.share
    return load


def load_by_route(
    paths: Paths, flow_hop: FlowHop, origin: str, fact: LoadFact
) -> list[tuple[Branch, dict[str, float]]]:
    """Return each route of a hop, with the `load_of` one message on it."""
    loads: dict[int, dict[str, float]] = defaultdict(lambda: defaultdict(float))
    for transfer in flow_hop.transfers:
        branch = transfer.branch
        if branch is None or not branch.share:
            continue
        later = load_of(paths, transfer.to, origin, fact) if transfer.to else {}
        own = [(name, 1.0) for name in _loaded_by(transfer, origin, fact)]
        for name, part in (*own, *later.items()):
            loads[id(branch)][name] += part * transfer.share / branch.share
    return [(branch, loads[id(branch)]) for branch in flow_hop.hop.branches if branch.share]


def _loaded_by(transfer: Transfer, origin: str, fact: LoadFact) -> Iterator[str]:
    if transfer.crossing:
        link = transfer.crossing.link
        if name := load_of_send(fact, origin, link.qmgr, link.dest, link.channel or link.xmitq):
            yield name
    ending = transfer.ending
    if ending and ending.has_arrived and fact.covers_queue(ending.queue, ending.qmgr):
        yield load_name(fact, ending.qmgr)


def bypassed_hosts(paths: Paths, put: Put, standby: Target, standbys: Standbys) -> list[str]:
    """Return the hosts that could take the messages which a put sends to a standby.

    On each path to the standby, the last queue manager that had a choice decides. So a gateway that
    has lost its channels rightly uses the standby, even if another gateway has not lost them.
    """
    paths.flow(put)
    verdicts: dict[Put, set[str] | None] = {}

    def decided_from(place: Put) -> set[str] | None:
        """Return the bypassed hosts; None if the standby is reached without any choice."""
        if place in verdicts or place not in paths.flow_hops:
            return verdicts.get(place, set())
        verdicts[place] = set()  # This ends a loop.
        flow_hop = paths.flow_hops[place]
        if not standby.is_final and (place.qmgr, place.object_name) == (
            standby.host,
            standby.queue,
        ):
            verdicts[place] = None
            return None

        bypassed: set[str] = set()
        undecided = set()
        for transfer in flow_hop.transfers:
            ending = transfer.ending
            if transfer.to:
                later = decided_from(transfer.to)
            else:
                is_on_standby = ending and (ending.queue, ending.qmgr) == standby[:2]
                later = None if is_on_standby else set()
            if later is None:
                undecided.add(transfer.to.qmgr if transfer.to else standby.host)
            else:
                bypassed |= later
        if undecided:
            # When a cluster channel delivers to the standby, the choice was the sender's.
            is_delivery = place.via == Via.CLUSTER and place.qmgr == standby.host
            others = (
                [] if is_delivery else _other_candidates(flow_hop.hop, undecided, standby, standbys)
            )
            if not (others or bypassed):
                verdicts[place] = None
                return None
            for candidate in others:
                bypassed.update(_hosts_served(paths, flow_hop.hop, candidate, standby, standbys))
        verdicts[place] = bypassed
        return bypassed

    return sorted(decided_from(put) or ())


def _other_candidates(
    hop: Hop, chosen: set[str | None], standby: Target, standbys: Standbys
) -> list[Row]:
    return [
        candidate
        for candidate in hop.candidates
        if candidate[c.ELIMINATED_BY] not in _NO_ROUTE_RULES
        and candidate[c.DEST_QMGR] not in chosen
        and not standbys.has(standby.queue, candidate[c.DEST_QMGR])
    ]


def _hosts_served(
    paths: Paths, hop: Hop, candidate: Row, standby: Target, standbys: Standbys
) -> Iterator[str]:
    """Yield the hosts, other than standbys, that would get and read a message for a candidate."""
    has_channel = candidate[c.IS_LOCAL] or candidate[c.STATUS_TIER] == 1
    is_closed = not candidate[c.PUT_ENABLED] or candidate[c.SUSPENDED] or candidate[c.PUT_REASON]
    if is_closed or not has_channel:
        return
    object_qmgr = hop.plan[c.RESOLVED_QMGR] if hop.plan[c.KIND] == PlanKind.QMGR else ""
    name = hop.plan[c.RESOLVED_OBJECT]
    host = candidate[c.DEST_QMGR]
    queue = paths.network.queue(host, name)
    # A flow from the host would not do, since the rank that favours the standby applies there too.
    if host == (object_qmgr or host) and queue.get(c.QTYPE) == QueueType.QLOCAL:
        readers = readers_at(paths.network.snapshot, [(host, name, 1.0)])
        if all(instance.state != ReaderState.NO_READER for instance in readers):
            yield host
        return
    arrival = hop.place.forwarded(host, name, object_qmgr, Via.CLUSTER.value)
    for ending in paths.flow(arrival).endings:
        is_live = not standbys.has(standby.queue, ending.qmgr)
        if ending.disposition == Disposition.DELIVERED and is_live:
            yield ending.qmgr if standby.is_final else host
