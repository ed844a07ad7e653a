"""Flows: all paths of one put, and the share of its messages with each ending.

Source: SEMANTICS 11.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from math import isfinite

from clwl_spark.mq.vocabulary import Disposition, Persistence, Via
from clwl_spark.routing.paths.channels import Crossing, Link
from clwl_spark.routing.paths.flow_hops import FlowHop, Transfer
from clwl_spark.routing.paths.model import (
    Ending,
    Hop,
    Put,
    fault_key,
    rank_endings,
    refused_ending,
    unknown_ending,
)
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import topic_string
from clwl_spark.routing.paths.queues import as_nonpersistent, channel_fallback
from clwl_spark.routing.paths.visits import SHARE_DECIMALS, Loop, walk_hops
from clwl_spark.rows import Row, json_list, pick, sum_by

Endings = Mapping[Ending, float]


@dataclass(frozen=True, slots=True)
class Flow:
    """Where the messages of one put go, and how they end.

    Attributes:
        flow_hops: each put that messages get to, once, nearest first.
        visits: by hop, how often a message is put there on average.
        endings: the share of the messages with each ending. The shares add up to 1, except in a
            publication, where each subscriber's copy counts as 1.
        eventual: the endings once all waiting messages have been sent.
        streamed: the endings of the copies that streaming queues make.
    """

    put: Put
    flow_hops: Sequence[FlowHop]
    visits: Sequence[float]
    endings: Endings
    eventual: Endings
    streamed: Endings = field(default_factory=dict)

    @property
    def hops(self) -> list[Hop]:
        return [flow_hop.hop for flow_hop in self.flow_hops]

    @property
    def crossings(self) -> list[Crossing]:
        return [crossing for flow_hop in self.flow_hops for crossing in flow_hop.crossings]

    @property
    def links(self) -> list[Link]:
        return [crossing.link for crossing in self.crossings]

    @property
    def is_publication(self) -> bool:
        """Whether the put reaches a topic at some hop, so that shares count subscribers' copies."""
        return any(topic_string(flow_hop.hop.plan) is not None for flow_hop in self.flow_hops)

    @property
    def problems(self) -> dict[Ending, float]:
        """The endings in which the messages or STREAMQ copies fail or may fail, with shares."""
        problems = {
            ending: share
            for endings in (self.streamed, self.endings)
            for ending, share in endings.items()
            if ending.is_harm or ending.is_unknown
        }
        for flow_hop, visits in zip(self.flow_hops, self.visits, strict=True):
            for doubt in flow_hop.doubts:
                problems.setdefault(doubt, min(visits, 1.0))
        return problems

    @property
    def assumed(self) -> set[str]:
        """The queue managers whose channels are assumed to run, for lack of their status."""
        return {crossing.link.qmgr for crossing in self.crossings if crossing.is_assumed}

    @property
    def trusted(self) -> set[str]:
        """The queue managers whose CHLAUTH rules or groups are assumed to admit the channels."""
        return {crossing.link.dest for crossing in self.crossings if crossing.check.is_assumed}

    def share(self, *dispositions: Disposition) -> float:
        """Return the share of a put's messages with these dispositions, such as REFUSED.

        For a publication, it is the number of subscribers' copies.
        """
        return share_with(self.endings, *dispositions)

    def path_to(self, ending: Ending) -> list[Hop]:
        """Return the hops of a shortest path from the put to where some of its messages end.

        If no hop has the ending, as for a loop, the path leads to the ending's queue manager.
        """
        hops_before: dict[Put, list[Hop]] = {self.put: []}
        best_guess: list[Hop] = []
        for flow_hop in self.flow_hops:
            path = [*hops_before[flow_hop.hop.place], flow_hop.hop]
            if _is_origin_of(flow_hop, ending):
                return path
            if not best_guess or flow_hop.hop.place.qmgr == ending.qmgr:
                best_guess = path
            for transfer in flow_hop.transfers:
                if transfer.to and not transfer.wait:
                    hops_before.setdefault(transfer.to, path)
        return best_guess

    def ranked(self) -> list[tuple[Ending, float]]:
        """Return each ending of the put's messages, with its share, problems first."""
        return rank_endings(self.endings)

    def to_json(self) -> Row:
        """Return how the put's messages end, and what is uncertain about that, for JSON output."""
        doubts = [
            ending for ending in self.problems if ending.is_unknown and ending not in self.endings
        ]
        return {
            "dispositions": [
                {**ending.to_json(), "share": share} for ending, share in self.ranked()
            ],
            "doubts": json_list(doubts),
        }


def share_with(endings: Endings, *dispositions: Disposition) -> float:
    return sum((share for end, share in endings.items() if end.disposition in dispositions), 0.0)


def _is_origin_of(flow_hop: FlowHop, ending: Ending) -> bool:
    own_endings = list(flow_hop.doubts)
    for transfer in flow_hop.transfers:
        own_endings += filter(None, (transfer.wait, transfer.ending))
    # A hop has a refusal where the flow has what the channel then does, such as dead-lettering.
    return any(
        own == ending or (own.reason and fault_key(own) == fault_key(ending)) for own in own_endings
    )


def flow_of_stopped_sender(put: Put) -> Flow:
    """Return the flow of a put whose own queue manager is down: all messages are refused."""
    qmgr = put.qmgr
    refusal = refused_ending(qmgr, 0, "QMGR_DOWN", qmgr, (f"{qmgr} is down", f"start {qmgr}"))
    endings = {refusal: 1.0}
    return Flow(put, flow_hops=(), visits=(), endings=endings, eventual=endings)


def build_flow(
    put: Put,
    flow_hops: Mapping[Put, FlowHop],
    network: Network,
    max_hops: int,
    *,
    waits: bool = True,
) -> Flow:
    """Return the shares of a put's messages that are delivered, refused and so on, over all hops.

    `flow_hops` must have every hop. With `waits=False`, messages pass channels that are down.
    """
    if put.qmgr in network.down:
        return flow_of_stopped_sender(put)

    def onward(source: Put) -> list[tuple[Put, float]]:
        return [
            (transfer.to, transfer.share)
            for transfer in flow_hops[source].transfers
            if transfer.to and not (waits and transfer.wait)
        ]

    hop_numbers, expected = walk_hops(put, onward, max_hops)
    reached = pick(flow_hops, hop_numbers)
    # An application gets a reason code, while a channel dead-letters the message or blocks.
    shares = _refusals(flow_hops[put])
    if shares and put.via == Via.CLUSTER:
        fallback = channel_fallback(network, put.qmgr, "", put.length)
        shares = [(fallback.applied_to(refusal), share) for refusal, share in shares]
    shares += _endings_on_routes(reached, expected.visits, waits=waits)
    for loop in expected.loops:
        if loop.is_closed:
            shares.append((_loop_ending(list(reached), loop), loop.share))

    totals = sum_by(shares)
    if put.persistence == Persistence.NO:
        totals = sum_by((as_nonpersistent(network, end), share) for end, share in totals.items())
    endings = {
        ending: round(share, SHARE_DECIMALS) for ending, share in totals.items() if share > 0
    }
    # Only a publication without subscribers has no ending at all.
    endings = endings or {Ending(Disposition.NO_SUBSCRIBER, put.qmgr): 1.0}

    eventual: Endings = endings
    if any(ending.disposition == Disposition.WAITING for ending in endings):
        eventual = build_flow(put, flow_hops, network, max_hops, waits=False).endings
    return Flow(put, list(reached.values()), expected.visits, endings, eventual)


def _endings_on_routes(
    reached: Mapping[Put, FlowHop], visits: Sequence[float], *, waits: bool
) -> Iterator[tuple[Ending, float]]:
    for flow_hop, visit_count in zip(reached.values(), visits, strict=True):
        if not isfinite(visit_count):
            continue  # The hop is in a closed loop, whose messages never end.
        for transfer in flow_hop.transfers:
            transfer_share = visit_count * transfer.share
            if waits and transfer.wait:
                yield transfer.wait, transfer_share
                continue
            for ending, share in _transfer_endings(transfer, reached):
                yield ending, transfer_share * share


def _refusals(flow_hop: FlowHop) -> list[tuple[Ending, float]]:
    return [
        (transfer.ending, transfer.share)
        for transfer in flow_hop.transfers
        if transfer.ending and transfer.ending.disposition == Disposition.REFUSED
    ]


def _transfer_endings(
    transfer: Transfer, reached: Mapping[Put, FlowHop]
) -> list[tuple[Ending, float]]:
    next_put = transfer.to
    if next_put is None:
        # A refusal is counted for whoever made the put: the previous hop, or the application.
        if transfer.ending is None or transfer.ending.disposition == Disposition.REFUSED:
            return []
        return [(transfer.ending, 1.0)]

    next_flow_hop = reached.get(next_put)
    if next_flow_hop is None:
        text = f"the hop limit is reached before {next_put.qmgr}"
        ending = unknown_ending(
            next_put.qmgr, "HOP_LIMIT", next_put.object_name, text, "increase --hops"
        )
        return [(ending, 1.0)]
    return [
        (transfer.fallback.applied_to(refusal), share)
        for refusal, share in _refusals(next_flow_hop)
    ]


def _loop_ending(reached: Sequence[Put], loop: Loop) -> Ending:
    puts = [reached[position] for position in loop.places]
    # The smallest put stands for the loop, so that it is the same wherever messages enter it.
    first = min(puts)
    name = first.object_name if first.object_qmgr in ("", first.qmgr) else first.object_qmgr
    round_trip = " > ".join(put.qmgr for put in (*puts, puts[0]))
    text = f"the path {round_trip} has no way out"
    fix = f"correct the definitions that resolve {name} on one of these queue managers"
    return Ending.caused_on(first.qmgr, Disposition.LOOPING, "LOOP", name, (text, fix))
