"""Follow a message's record along the valid paths, to find the choices that gateways made.

The puts that MQ recorded for one message are followed together, as its record.

Source: SEMANTICS P51, P52.
"""

from collections.abc import Sequence
from typing import NamedTuple

from clwl_spark.mq.algorithm.resolution import binds_channel
from clwl_spark.mq.algorithm.shares import Route
from clwl_spark.routing.choice.recorded import RecordedPut, recorded_hosts
from clwl_spark.routing.links.channel_handles import idle_limit
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop, Transfer
from clwl_spark.routing.paths.model import MAX_HOPS, Hop, Put
from clwl_spark.routing.paths.put_plans import topic_string
from clwl_spark.tables import columns as c
from clwl_spark.tools.shared.expected_shares import as_routes


class Visit(NamedTuple):
    """A later hop of a recorded message, on which it can be sent to another queue manager.

    Attributes:
        host: where it was sent; None = not known.
        is_traced: the gateway's own record shows that, and not only an arrival.
        handle: the sender and the channel whose handle binds it; empty if none does.
        idle: that channel's `idle_limit`.
    """

    hop: Hop
    host: str | None
    is_traced: bool
    handle: tuple[str, ...]
    idle: int

    @property
    def is_valid(self) -> bool:
        """Whether a new choice can lead to the host."""
        return self.host in valid_hosts(self.hop)


def valid_hosts(hop: Hop) -> set[str]:
    """Return the queue managers that a hop can choose, and on which its put succeeds."""
    return {route[c.DEST_QMGR] for route in hop.routes if not route.get(c.PUT_REASON)}


def valid_routes(hop: Hop) -> frozenset[Route]:
    """Return the routes of a hop that no rule eliminates, and on which its put succeeds."""
    rows = [row for row in hop.candidates if row[c.ELIMINATED_BY] is None and not row[c.PUT_REASON]]
    return frozenset(as_routes(rows))


def follow_record(
    paths: Paths, put: Put, record: Sequence[RecordedPut]
) -> tuple[list[Visit], str | None]:
    """Return a message's visits, and its last queue manager if the record shows that."""
    visits: list[Visit] = []
    arrived_by: Transfer | None = None
    for _ in range(MAX_HOPS):
        flow_hop = paths.flow_hops_at([put])[put]
        hop = flow_hop.hop
        host = _recorded_host(paths, hop, record)
        # A publication can have many paths, and a put that fails has none.
        if topic_string(hop.plan) is not None or hop.plan[c.REASON]:
            break

        # The first hop did not arrive from anywhere, so it is never a visit.
        can_forward = valid_hosts(hop) - {put.qmgr}
        if arrived_by and can_forward:
            # A record has a put on the host only if loading had to derive the gateway's put from
            # that arrival. If the host is the gateway itself, that put is the gateway's own.
            is_traced = host == put.qmgr or all(recorded.qmgr != host for recorded in record)
            visits.append(Visit(hop, host, is_traced, *_channel_handle(paths, hop, arrived_by)))

        transfer = _transfer_to(flow_hop, host)
        if transfer is None:
            # The path cannot be followed further, so the recorded host is the last one known.
            last_qmgr = host if visits else None
            return visits, last_qmgr
        if transfer.wait:  # Its later hops are those of another time.
            break
        if transfer.next_hop is None:
            return visits, host or put.qmgr
        put = transfer.next_hop
        arrived_by = transfer
    return visits, None


def _recorded_host(paths: Paths, hop: Hop, record: Sequence[RecordedPut]) -> str | None:
    """Return the host to which a record shows that a hop sent the message; None if it is unclear.

    A reply can have the same message ID, and so add other hosts to the record. A valid host is
    therefore preferred to one that is only possible.
    """
    qmgr = hop.place.qmgr
    valid = valid_hosts(hop)
    # A hop that cannot send the message to another queue manager has no choice to find.
    if not valid - {qmgr}:
        return None
    named = recorded_hosts(record, qmgr)
    recording_qmgrs = {put.qmgr for put in record}
    possible = {candidate[c.DEST_QMGR] for candidate in hop.candidates}
    # The hop's own record is trusted even if it names a known queue manager that is not a
    # candidate.
    if qmgr in recording_qmgrs:
        possible |= named & paths.network.defined
    # MQ can record the name that the message is addressed to, instead of the next queue manager.
    possible.discard(hop.plan[c.RESOLVED_QMGR])
    # If the record names no such host, a put on a valid host shows that the message arrived there.
    reached = (valid & recording_qmgrs) - {qmgr}
    hosts = (named & valid) or (named & possible) or reached
    return hosts.pop() if len(hosts) == 1 else None


def _transfer_to(flow_hop: FlowHop, host: str | None) -> Transfer | None:
    """Return the transfer by which a hop sends messages to a host; None if there is none.

    If the host is not known, the transfer is known only if the hop has no choice of hosts.
    """
    if host is None:
        has_choice = len(valid_hosts(flow_hop.hop)) > 1
        return None if has_choice else next(iter(flow_hop.transfers), None)
    return next((each for each in flow_hop.transfers if chosen_host(each) == host), None)


def chosen_host(transfer: Transfer) -> str:
    """Return the destination of a transfer's cluster route; blank if it has none."""
    route = transfer.branch and transfer.branch.route
    return str(route[c.DEST_QMGR]) if route else ""


def _channel_handle(paths: Paths, hop: Hop, before: Transfer) -> tuple[tuple[str, ...], int]:
    """Return the sender and channel whose handle binds a hop, and that channel's idle limit.

    `before` is the transfer that brings the message to the hop. The result is `(), 0` if no
    channel's handle binds it.
    """
    semantics = paths.rule_set.semantics
    plan = hop.plan
    # A handle binds only if the semantics keep it open between messages, and the put binds on open.
    is_kept = semantics.keeps_channel_handles or semantics.shares_null_opens
    binds = binds_channel(hop.place.request(""), plan[c.KIND], plan[c.BIND_DEFAULT])
    if not (is_kept and binds and before.crossing):
        return (), 0
    link = before.crossing.link
    # The idle limit is the channel's DISCINT. For a cluster route, that comes from the
    # destination's CLUSRCVR, and otherwise from the sender's definition.
    owner = link.dest if before.branch and before.branch.route else link.qmgr
    return (link.qmgr, link.channel), idle_limit(paths.network, owner, link.channel)
