"""Count the messages that wait behind one that blocks its channel.

A flow is followed by itself, so it cannot show what the messages of other puts do to it.

Source: SEMANTICS 11.
"""

from collections import ChainMap
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.changes.effect import Effect
from clwl_spark.routing.paths.channels import Link
from clwl_spark.routing.paths.compare import FlowComparison
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.flows import Flow, build_flow
from clwl_spark.routing.paths.model import MAX_HOPS, Ending
from clwl_spark.rows import only_keys


def with_blocked_channels(
    effect: Effect, compared: FlowComparison, traffic: FlowComparison
) -> FlowComparison:
    """Return `compared`, with nothing passing a channel that the real `traffic` blocks."""
    before = behind_blocks(effect.before, compared.before, blocked_links(traffic.before))
    after = behind_blocks(effect.after, compared.after, blocked_links(traffic.after))
    changes = [
        change
        if old is change.before and new is change.after
        else replace(change, before=old, after=new)
        for change, old, new in zip(compared.changes, before, after, strict=True)
    ]
    return replace(compared, changes=changes)


def behind_blocks(
    paths: Paths, flows: Sequence[Flow], blocked: Mapping[Link, Ending]
) -> list[Flow]:
    """Return the flows, each waiting at the `blocked` channels that it does not block itself."""
    if not blocked:
        return list(flows)
    paths.explore(flow.put for flow in flows if flow.flow_hops)
    held = []
    for flow in flows:
        own = blocked_links([flow])
        waits = only_keys(blocked, set(flow.links).difference(own))
        if not waits:
            held.append(flow)
            continue
        flow_hops = {
            flow_hop.hop.place: _with_waits(flow_hop, waits) for flow_hop in flow.flow_hops
        }
        waiting = build_flow(
            flow.put, ChainMap(flow_hops, paths.flow_hops), paths.network, MAX_HOPS
        )
        held.append(replace(waiting, streamed=flow.streamed))
    return held


def blocked_links(flows: Iterable[Flow]) -> dict[Link, Ending]:
    """Return the channels that the flows block, each with the ending of the messages behind."""
    waits = {}
    for flow in flows:
        for ending in flow.endings:
            if ending.disposition != Disposition.BLOCKING:
                continue
            for link in flow.links:
                if (link.dest, link.channel) == (ending.qmgr, ending.channel):
                    text = f"another message blocks channel {link.channel}: {ending.detail}"
                    diagnosis = (text, ending.fix)
                    waits[link] = link.waiting(ending.cause, ending.object, ending.owner, diagnosis)
    return waits


def _with_waits(flow_hop: FlowHop, waits: Mapping[Link, Ending]) -> FlowHop:
    transfers = []
    for transfer in flow_hop.transfers:
        crossing = transfer.crossing
        if crossing and not (crossing.wait or crossing.failure):
            crossing = crossing._replace(wait=waits.get(crossing.link))
        transfers.append(transfer._replace(crossing=crossing))
    return replace(flow_hop, transfers=transfers)
