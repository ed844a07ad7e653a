"""Resolve the name of a failed put to the queues that had to store the message.

An alias, a remote queue or another queue manager's cluster queue has neither a reader nor limits,
so advice about them must name the local or transmission queue behind it.
"""

from dataclasses import replace
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.evidence.catalog import fill_template, reason_code
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import Reason
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Put
from clwl_spark.tables import QUEUE_STATUS
from clwl_spark.tables import columns as c

_FIXES: Final[dict[int, str]] = {
    Reason.MSG_TOO_BIG_FOR_Q: "Raise MAXMSGL of {queue}.",
    Reason.PERSISTENT_NOT_ALLOWED: "",
    Reason.PUT_INHIBITED: "Set PUT(ENABLED) on {queue}, and on any alias that leads to it.",
    Reason.Q_FULL: "Start or speed up {reader}, or raise MAXDEPTH of {queue}.",
    Reason.MSG_TOO_BIG_FOR_CHANNEL: "Raise MAXMSGL of {reader} at both ends.",
    2056: "Free disk space, or raise MAXFSIZE of {queue}.",
    2101: "Recover {queue} with rcrmqobj, or define it again.",
    2192: "",
}
"""The reasons that concern the queue which stores the message. A blank fix is the usual one."""


class Store(NamedTuple):
    """A local queue, or a transmission queue with the channel that empties it, if that is known."""

    queue: str
    is_xmitq: bool
    channel: str = ""

    @property
    def reader(self) -> str:
        """What takes the messages off the queue."""
        if self.channel:
            return f"channel {self.channel}"
        return f"the {'channel' if self.is_xmitq else 'reader'} of {self.queue}"


def flow_of_failure(put: Put, reason: int | None, paths: Paths) -> Flow:
    """Follow a failed put. If its names lead nowhere, try it without its own queue manager's name.

    A dead letter's header can name the gateway, although the put named none. A put that did name
    it could not have left for the cluster, and so would have failed with another reason.
    """
    flow = paths.flow(put)
    unknown_name = (Reason.UNKNOWN_ALIAS_BASE_Q, Reason.UNKNOWN_OBJECT_NAME)
    leads_nowhere = flow.hops[0].plan[c.REASON] in unknown_name
    if not leads_nowhere or put.object_qmgr != put.qmgr or reason in (None, *unknown_name):
        return flow
    unaddressed = paths.flow(replace(put, object_qmgr=""))
    return flow if unaddressed.hops[0].plan[c.REASON] in unknown_name else unaddressed


def stores_of(flow: Flow, paths: Paths) -> list[Store]:
    """Return the queues on a put's own queue manager that may have to store its message."""
    hop = flow.hops[0]
    qmgr = flow.put.qmgr
    xmitq = hop.plan[c.XMITQ]
    if not (xmitq or hop.routes or hop.plan[c.REASON]):
        return [Store(hop.plan[c.RESOLVED_OBJECT], is_xmitq=False)]
    if xmitq and not hop.routes:
        senders = paths.network.senders(qmgr, xmitq)
        return [Store(xmitq, is_xmitq=True, channel=senders[0][c.CHANNEL] if senders else "")]

    # New opens avoid a channel that is down, but bound handles keep filling its queue.
    avoided = [
        Put(qmgr, candidate[c.DEST_OBJECT], candidate[c.DEST_QMGR])
        for candidate in hop.candidates
        if candidate[c.ELIMINATED_BY] is not None and (candidate[c.STATUS_TIER] or 1) > 1
    ]
    routes = [route for other in paths.flows(avoided).values() for route in other.hops[0].routes]
    stores = [
        Store(route[c.DEST_OBJECT], is_xmitq=False)
        if route[c.IS_LOCAL]
        else Store(route[c.XMITQ], is_xmitq=True, channel=route[c.CHANNEL])
        for route in (*routes, *hop.routes)
    ]
    return [store for store in dict.fromkeys(stores) if store.queue]


def has_known_depths(flow: Flow, paths: Paths) -> bool:
    """Return whether the depth and limit of each queue on a put's way to its end were captured."""
    network = paths.network
    queues = [(flow.put.qmgr, store.queue) for store in stores_of(flow, paths)]
    queues += [(ending.qmgr, ending.queue) for ending in flow.endings]
    return all(
        network.row(QUEUE_STATUS, qmgr, c.QUEUE, queue).get(c.CURDEPTH) is not None
        and network.queue(qmgr, queue).get(c.MAXDEPTH) is not None
        for qmgr, queue in queues
    )


def with_resolved_name(finding: Finding, reason: int, flow: Flow, paths: Paths) -> Finding:
    """Direct the advice on a failed put at the queues to which its name resolves."""
    put = flow.put
    stores = stores_of(flow, paths) if reason in _FIXES and not flow.is_publication else []
    if not stores:
        return finding
    names = list(dict.fromkeys(store.queue for store in stores))
    values = {
        "queue": _either(names),
        "reader": _either([store.reader for store in stores]),
    }
    fix = fill_template(_FIXES[reason] or reason_code(reason).fix, values)
    if names == [put.object_name]:
        return replace(finding, fix=fix)

    kind = "transmission queue " if all(store.is_xmitq for store in stores) else ""
    resolved = f"On {put.qmgr}, {put.target} resolves to {kind}{values['queue']}."
    return replace(
        finding,
        object=names[0] if len(names) == 1 else finding.object,
        summary=f"{finding.summary} {resolved}",
        fix=fix,
        confirm=f"{commands.display('QLOCAL', names[0], 'ALL')} on {put.qmgr}",
    )


def _either(names: list[str]) -> str:
    """Join alternatives. A cluster can have hundreds, so a long list is cut short."""
    return " or ".join(names) if len(names) <= 2 else f"one of {join_names(names)}"  # noqa: PLR2004
