"""Follow the longest message that a flow's sender accepts and its destination is sized for."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from clwl_spark.mq.attributes import column_default
from clwl_spark.mq.syntax import LONGEST_MESSAGE
from clwl_spark.mq.vocabulary import Disposition, StreamQuality
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import Finding, Impact, affected_flows, as_sentence
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import ANY_QUEUE, Ending, Fault, Put
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.routing.paths.queues import XQH_LENGTH, queue_or_model
from clwl_spark.tables import QUEUE_MANAGERS, QUEUES
from clwl_spark.tables import columns as c

DEFAULT_LENGTH: Final = int(column_default(QUEUES.name, c.MAXMSGL))


class Stage(NamedTuple):
    """An object that must accept a flow's messages. A queue manager's name is blank."""

    qmgr: str
    kind: str
    name: str

    @property
    def object_name(self) -> str:
        return self.name or self.qmgr


class _StoppedPut(NamedTuple):
    """A put of a long message, and the share of its messages that meet a MAXMSGL later."""

    put: Put
    share: float
    ending: Ending


def stages(network: Network, flow: Flow) -> set[Stage]:
    """Return the queues, channels and queue managers that must accept a flow's messages."""
    queues = _queues_reached(flow.eventual)
    # With STRMQOS(MUSTDUP), a message is delivered only if its copy is too.
    if flow.streamed and any(
        network.queue(qmgr, name).get(c.STRMQOS) == StreamQuality.MUSTDUP for qmgr, name in queues
    ):
        queues |= _queues_reached(flow.streamed)
    links = set(flow.links)
    queues = queues | {(link.qmgr, link.xmitq) for link in links}
    return {
        *(Stage(qmgr, "queue", name) for qmgr, name in queues if name != ANY_QUEUE),
        *(Stage(qmgr, "qmgr", "") for qmgr, _ in queues),
        *(Stage(end, "channel", link.channel) for link in links for end in (link.qmgr, link.dest)),
    }


def _queues_reached(endings: Iterable[Ending]) -> set[tuple[str, str]]:
    return {(ending.qmgr, ending.queue) for ending in endings if ending.has_arrived}


@cached_per_network
def stage_limit(network: Network, stage: Stage, column: str) -> int | None:
    """Return an object's MAXMSGL or MAXDEPTH; None if it has none, or that was not captured."""
    qmgr, kind, name = stage
    if kind == "queue":
        row = queue_or_model(network, qmgr, name)
    elif name:
        row = network.channel(qmgr, name)
    else:
        row = network.snapshot.qmgr(qmgr)
    # MQ takes the attributes of a cluster channel from its CLUSRCVR.
    if column not in row or row.get(c.CHLTYPE) == "CLUSSDR":
        return None
    limit = int(column_default(QUEUES.name, column) if row[column] is None else row[column])
    if kind == "channel" and limit == 0:
        return None  # A channel with MAXMSGL(0) has its queue manager's limit.
    return limit


def accepted_length(network: Network, flow: Flow) -> int:
    """Return the MAXMSGL of a flow's first transmission queues; 0 if it uses no channel."""
    xmitq_limits = [
        stage_limit(network, Stage(link.qmgr, "queue", link.xmitq), c.MAXMSGL) or LONGEST_MESSAGE
        for flow_hop in flow.flow_hops[:1]
        for link in flow_hop.links
    ]
    qmgr_limit = stage_limit(network, Stage(flow.put.qmgr, "qmgr", ""), c.MAXMSGL)
    return min(max(xmitq_limits, default=0), qmgr_limit or DEFAULT_LENGTH)


def intended_length(network: Network, flow: Flow) -> int:
    """Return the highest MAXMSGL that both a flow's sender and one of its destinations allow."""
    limits = [
        stage_limit(network, Stage(qmgr, "queue", name), c.MAXMSGL) or 0
        for qmgr, name in _queues_reached(flow.eventual)
    ]
    return min(accepted_length(network, flow), max(limits, default=0))


def allows_long_messages(network: Network) -> bool:
    qmgrs = network.snapshot.names(
        QUEUE_MANAGERS.name, c.QMGR, lambda col: col(c.MAXMSGL) > DEFAULT_LENGTH
    )
    return bool(qmgrs)


def long_message_findings(paths: Paths, flows: Iterable[Flow]) -> Iterator[Finding]:
    """Check the flows whose two ends were sized for longer messages than MQ's default."""
    network = paths.network
    if not allows_long_messages(network):
        return iter(())
    long_puts = {
        flow.put: length
        for flow in flows
        if (length := intended_length(network, flow)) > DEFAULT_LENGTH
    }
    return length_findings(paths, long_puts)


def length_findings(paths: Paths, limits: Mapping[Put, int]) -> Iterator[Finding]:
    """Yield a finding for each object that stops a message after its put has succeeded.

    Each message is as long as its put's limit allows, with room for the transmission header.
    """
    puts = [
        replace(put, length=limit - XQH_LENGTH)
        for put, limit in limits.items()
        if limit > XQH_LENGTH
    ]
    by_fault: dict[Fault, list[_StoppedPut]] = defaultdict(list)
    for put, flow in paths.flows(sorted(puts)).items():
        for ending, share in flow.eventual.items():
            if ending.cause == "MAXMSGL" and ending.disposition != Disposition.REFUSED:
                by_fault[ending.root_cause].append(_StoppedPut(put, share, ending))

    for fault, group in by_fault.items():
        # The longest message is the example.
        put, _, ending = max(group, key=lambda stopped: stopped.put.length)
        yield replace(
            Finding.of(ending),
            summary=f"A put of {put.length:,} bytes on {put.qmgr} to {put.target} succeeds, but "
            f"the message is {ending.phrase}: {ending.detail}.",
            fix=as_sentence(ending.fix),
            impact=Impact.RISK,
            flows=affected_flows((stopped.put, stopped.share, 0.0) for stopped in group),
            subjects=(("queue", ending.owner, ending.object),),
            fault=fault.with_values(str(put.length)),
        )
