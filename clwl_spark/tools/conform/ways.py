"""Find the ways by which a put's messages can reach each queue manager on which they stay."""

from collections import defaultdict
from dataclasses import dataclass, field

from clwl_spark.mq.algorithm.shares import Route
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.choice.recorded import RecordedPut
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import MAX_HOPS, Put
from clwl_spark.routing.paths.put_plans import topic_string
from clwl_spark.tables import columns as c
from clwl_spark.tools.conform.recorded_paths import chosen_host, valid_hosts, valid_routes

Way = tuple[RecordedPut, ...]
"""The puts that take a message to its end, as MQ would record them. The destination is blank where
no cluster route is chosen."""


@dataclass
class Ways:
    """The valid ways of one put.

    Attributes:
        by_end: for each queue manager on which a message can stay.
        gateways: the queue managers that forward its messages.
        channels: the routes from which these choose.
        candidates: the hosts that any hop considers, also those that it eliminates.
        has_open_end: some way leads where nothing shows what happens next.
        has_idle_routes: CLWLMRUC leaves valid routes without a share.
    """

    by_end: dict[str, set[Way]] = field(default_factory=lambda: defaultdict(set))
    gateways: set[str] = field(default_factory=set)
    channels: set[Route] = field(default_factory=set)
    candidates: set[str] = field(default_factory=set)
    has_open_end: bool = False
    has_idle_routes: bool = False
    is_publication: bool = False

    @property
    def end_shows_way(self) -> bool:
        """Whether only one way leads to each end, so that a message's end shows all its choices."""
        return all(len(ways) == 1 for ways in self.by_end.values())


def find_ways(paths: Paths, put: Put) -> Ways:
    """Return every valid way of a put, by the queue manager on which it ends."""
    ways = Ways()
    _follow(paths, (put,), (), ways)
    return ways


def _follow(paths: Paths, puts: tuple[Put, ...], so_far: Way, ways: Ways) -> None:
    """Follow a message onward from the last of `puts`, and add each way that it can take to `ways`.

    `puts` has the puts on the path until now, to detect loops. `so_far` has the choices that all
    but the last of them made.
    """
    put = puts[-1]
    flow_hop = paths.flow_hops_at([put])[put]
    hop = flow_hop.hop
    if topic_string(hop.plan) is not None:
        ways.is_publication = True
        return

    ways.candidates.update(row[c.DEST_QMGR] for row in hop.candidates)
    # A hop after the first is a gateway if it can send the message on.
    if so_far and (flow_hop.crossings or valid_hosts(hop) - {hop.place.qmgr}):
        ways.gateways.add(put.qmgr)
        ways.channels.update(valid_routes(hop))

    for transfer in flow_hop.transfers:
        way = (*so_far, RecordedPut(put.qmgr, chosen_host(transfer), ""))
        ending = transfer.ending
        if transfer.next_hop:
            if transfer.next_hop not in puts and len(puts) < MAX_HOPS:
                _follow(paths, (*puts, transfer.next_hop), way, ways)
        elif transfer.crossing:
            # The message takes a channel, so the way ends at the other end of that channel.
            ways.by_end[transfer.crossing.link.dest].add(way)
            ways.has_open_end |= bool(ending and ending.is_unknown)
        elif so_far:
            # A forwarded message is delivered here, or fails here.
            ways.by_end[put.qmgr].add(so_far)
        elif ending and ending.disposition != Disposition.REFUSED:
            # A put that is refused to the application ends nowhere.
            ways.by_end[put.qmgr].add(way)

    # CLWLMRUC leaves these valid hosts without a transfer, although MQ may use them.
    for host in valid_hosts(hop) - set(map(chosen_host, flow_hop.transfers)):
        ways.by_end[host].add((*so_far, RecordedPut(put.qmgr, host, "")))
        ways.has_idle_routes = True
