"""The state of a snapshot after its channels have started again.

A channel reads its definitions when it starts. Until then, its status shows the transmission queue
and the partner that the earlier definitions gave it, and paths follow that status.

Source: SEMANTICS 7; IBM, "Working with cluster transmission queues and cluster-sender channels".
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from typing import Any

from clwl_spark.mq.algorithm.transmit import TransmissionQueues, xmitq_after_next_start
from clwl_spark.mq.syntax import addresses_without_default_port
from clwl_spark.mq.vocabulary import SCTQ, ChannelType, DefaultTransmissionQueue, Usage
from clwl_spark.paths.changes.mqsc import SENDING
from clwl_spark.paths.connections import (
    NEGOTIATED,
    can_start,
    connection_statuses,
    list_connections,
    trigger_fault,
)
from clwl_spark.paths.model import ChannelAnswer, Obstacle
from clwl_spark.paths.network import Network, cached_per_network
from clwl_spark.rows import Row
from clwl_spark.snapshots.comparison import effective_values
from clwl_spark.snapshots.listeners import as_defined
from clwl_spark.snapshots.snapshot import Snapshot, every_row, is_in
from clwl_spark.tables import (
    CHANNEL_STATUS,
    DEFINITIONS,
    LISTENERS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
    QUEUE_MANAGERS,
    QUEUES,
)
from clwl_spark.tables import columns as c

Channels = Collection[tuple[str, str]]
"""Pairs of queue manager and channel."""


def after_restart(network: Network, before: Network, only: Channels | None = None) -> Snapshot:
    """Return a network's snapshot after all channels, or `only` some, have started again.

    `before` has the definitions under which the status was captured. The result is the same object
    if a restart changes nothing.
    """
    snapshot = _with_switched_queues(network, before, only)
    rows = snapshot.select(MESSAGE_CHANNEL_STATUS.name).to_pylist()
    later = [
        _sender_after_restart(x, network, before)
        if x[c.CHLTYPE] in SENDING and (only is None or (x[c.QMGR], x[c.CHANNEL]) in only)
        else x
        for x in rows
    ]
    if later == rows:
        return snapshot
    return snapshot.replacing(MESSAGE_CHANNEL_STATUS.name, every_row, filter(None, later))


def _with_switched_queues(network: Network, before: Network, only: Channels | None) -> Snapshot:
    """Give cluster-sender channels the transmission queues that CLCHNAME and DEFCLXQ select."""
    snapshot, settings = network.snapshot, _xmitq_settings(network)

    def may_switch(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
        is_special = (col(c.XMITQ) != SCTQ) | is_in(col(c.QMGR), settings)
        return (col(c.CHLTYPE) == ChannelType.CLUSSDR.value) & (col(c.XMITQ) != "") & is_special

    switches = {}
    columns = (c.QMGR, c.CHANNEL, c.XMITQ)
    for qmgr, channel, current in snapshot.distinct(CHANNEL_STATUS.name, columns, may_switch):
        was, now = (
            xmitq_after_next_start(channel, _xmitq_settings(x).get(qmgr, TransmissionQueues()))
            for x in (before, network)
        )
        # Incomplete files can lack the definition that selects the current queue.
        is_known = now not in (was, current) or (
            now != current and (current == SCTQ or network.is_scripted(qmgr))
        )
        if is_known and (only is None or (qmgr, channel) in only):
            switches[qmgr, channel, current] = now
    if not switches:
        return snapshot

    def of_senders(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
        return is_in(col(c.QMGR), {x[0] for x in switches})

    rows = (
        x | {c.XMITQ: switches.get((x[c.QMGR], x[c.CHANNEL], x[c.XMITQ]), x[c.XMITQ])}
        for x in snapshot.select(CHANNEL_STATUS.name, of_senders).to_pylist()
    )
    return snapshot.replacing(CHANNEL_STATUS.name, of_senders, rows)


@cached_per_network
def _xmitq_settings(network: Network) -> dict[str, TransmissionQueues]:
    """Return DEFCLXQ and the CLCHNAME queues of each queue manager that uses either."""
    snapshot, default = network.snapshot, DefaultTransmissionQueue.SCTQ.value
    claims = defaultdict(list)
    for qmgr, name in snapshot.distinct(
        QUEUES.name, (c.QMGR, c.QUEUE), lambda col: col(c.CLCHNAME) != ""
    ):
        if (row := network.queue(qmgr, name)).get(c.USAGE) == Usage.XMITQ and row[c.CLCHNAME]:
            claims[qmgr].append((name, row[c.CLCHNAME]))
    others = snapshot.names(QUEUE_MANAGERS.name, c.QMGR, lambda col: col(c.DEFCLXQ) != default)
    return {
        x: TransmissionQueues(snapshot.qmgr(x).get(c.DEFCLXQ) or default, claims[x])
        for x in {*claims, *others}
    }


def _sender_after_restart(status: Row, network: Network, before: Network) -> Row:
    """Return the part of a sender's status that outlasts a change; empty if it no longer runs."""
    qmgr, channel = status[c.QMGR], status[c.CHANNEL]
    was, now = (x.row(MESSAGE_CHANNELS, qmgr, c.CHANNEL, channel) for x in (before, network))
    if not (was and now):
        return {} if was else status
    xmitq = now[c.XMITQ] or ""
    senders = [x[c.CHANNEL] for x in network.rows(MESSAGE_CHANNELS, qmgr, c.XMITQ, xmitq)]
    if senders[1:] and status[c.STATUS] == "RUNNING":
        old, new = (
            {x for x in senders if not trigger_fault(side, qmgr, xmitq, x)}
            for side in (before, network)
        )
        if new - old and channel not in new:
            return {}  # The trigger now starts another channel of this transmission queue.
    old, new = (addresses_without_default_port(x[c.CONNAME]) for x in (was, now))
    return status if old <= new else status | {c.REMOTE_QMGR: ""}


def with_restarted_listeners(before: Snapshot, after: Snapshot) -> Snapshot:
    """Return `after` with the changes to listener definitions that its LSSTATUS does not show."""
    if not after.names(LISTENERS.name, c.STATUS):
        return after
    old, new = _defined_listeners(before), _defined_listeners(after)
    network, differing = Network(after), effective_values(LISTENERS.name).differing
    running, rows = after.select(LISTENERS.name).to_pylist(), []
    for row in running:
        qmgr = row[c.QMGR]
        was, now = (x.get((qmgr, row[c.LISTENER])) for x in (old, new))
        if now:
            rows.append(row | {x: now[x] for x in differing(was or row, now)})
        elif not (was and (network.is_scripted(qmgr) or network.captured(qmgr, "LISTENER"))):
            rows.append(row)
    return after if rows == running else after.replacing(LISTENERS.name, every_row, rows)


def _defined_listeners(snapshot: Snapshot) -> dict[tuple[str, str], Row]:
    """Map (queue manager, name) to the definition of each listener that has one."""
    stored = snapshot.select(DEFINITIONS.name, lambda col: col(c.KIND) == "listener").to_pylist()
    names = {(x[c.QMGR], x[c.OBJECT]) for x in stored}
    rows = as_defined(snapshot.select(LISTENERS.name).to_pylist(), stored)
    return {key: x for x in rows if (key := (x[c.QMGR], x[c.LISTENER])) in names}


def obstacles_at_restart(network: Network, channels: Channels) -> Iterator[Obstacle]:
    """Yield the certain faults of running channels, which their status hides until they restart."""
    names, idle = {x for _, x in channels}, network.snapshot
    for table in (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS):
        idle = idle.replacing(table.name, lambda col: is_in(col(c.CHANNEL), names), [])
    stopped, captured = Network(idle, network.stated), Network(idle.unedited)
    for x in (x for x in list_connections(network) if x.channel in names):
        is_restarted = x.is_automatic or any((y, x.channel) in channels for y in (x.qmgr, x.dest))
        # A member that has joined its cluster connects with the attributes of the CLUSRCVR.
        is_used = network.channel(x.qmgr, x.channel).get(c.CHLTYPE) != ChannelType.CLUSSDR
        if is_restarted and is_used and "RUNNING" in connection_statuses(captured, x):
            hidden = (
                y
                for y in can_start(stopped, x).obstacles
                if y not in can_start(network, x).obstacles
            )
            yield from (y for y in hidden if y.answer == ChannelAnswer.NO and y.cause in NEGOTIATED)
