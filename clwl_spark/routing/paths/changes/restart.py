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
from clwl_spark.routing.paths.changes.operations import SENDING
from clwl_spark.routing.paths.connections.listing import list_connections
from clwl_spark.routing.paths.connections.pairs import Connection, connection_statuses
from clwl_spark.routing.paths.connections.start import NEGOTIATED, can_start
from clwl_spark.routing.paths.connections.triggers import trigger_fault
from clwl_spark.routing.paths.model import ChannelAnswer, Obstacle
from clwl_spark.routing.paths.network import Network, cached_per_network, one_of
from clwl_spark.rows import Row, only_keys, pick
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
    STATUS_TABLES,
    TABLES,
)
from clwl_spark.tables import columns as c

Channels = Collection[tuple[str, str]]
"""Pairs of queue manager and channel."""


def after_restart(network: Network, before: Network, only: Channels | None = None) -> Snapshot:
    """Return a network's snapshot after all channels, or `only` some, have started again.

    `before` has the definitions under which the status was captured. The result is the same object
    if a restart changes nothing.
    """
    snapshot = network.snapshot
    if switches := _xmitq_switches(network, before, only):
        of_senders = one_of(c.QMGR, {qmgr for qmgr, _, _ in switches})
        rows = snapshot.select(CHANNEL_STATUS.name, of_senders).to_pylist()
        for row in rows:
            row[c.XMITQ] = switches.get((row[c.QMGR], row[c.CHANNEL], row[c.XMITQ]), row[c.XMITQ])
        snapshot = snapshot.replacing(CHANNEL_STATUS.name, of_senders, rows)

    statuses = snapshot.select(MESSAGE_CHANNEL_STATUS.name).to_pylist()
    restarted = []
    for status in statuses:
        is_selected = only is None or (status[c.QMGR], status[c.CHANNEL]) in only
        if status[c.CHLTYPE] not in SENDING or not is_selected:
            restarted.append(status)
        elif new_status := _sender_after_restart(status, network, before):
            restarted.append(new_status)
    if restarted == statuses:
        return snapshot
    return snapshot.replacing(MESSAGE_CHANNEL_STATUS.name, every_row, restarted)


def _xmitq_switches(
    network: Network, before: Network, only: Channels | None
) -> dict[tuple[str, str, str], str]:
    """Map (queue manager, CLUSSDR, its current XMITQ) to the one that it uses after a restart."""
    qmgrs_with_settings = _xmitq_settings(network).keys()

    def may_switch(col: Callable[[str], Any]) -> Any:  # noqa: ANN401
        is_special = (col(c.XMITQ) != SCTQ) | is_in(col(c.QMGR), qmgrs_with_settings)
        return (col(c.CHLTYPE) == ChannelType.CLUSSDR.value) & (col(c.XMITQ) != "") & is_special

    switches = {}
    columns = (c.QMGR, c.CHANNEL, c.XMITQ)
    for qmgr, channel, current in network.snapshot.distinct(
        CHANNEL_STATUS.name, columns, may_switch
    ):
        selected_before = _selected_xmitq(before, qmgr, channel)
        selected = _selected_xmitq(network, qmgr, channel)
        if selected == current or (only is not None and (qmgr, channel) not in only):
            continue
        # Incomplete files can lack the definition that selects the current queue.
        if selected != selected_before or current == SCTQ or network.is_scripted(qmgr):
            switches[qmgr, channel, current] = selected
    return switches


def sender_statuses(network: Network, qmgr: str) -> list[Row]:
    """Return the status of each channel that reads a transmission queue of a queue manager."""
    return [
        status
        for table in STATUS_TABLES
        for status in network.snapshot.lookup(TABLES[table], c.QMGR, [qmgr])
        if status[c.CHLTYPE] in ("CLUSSDR", "SDR", "SVR")
    ]


def channels_using(network: Network, qmgr: str, xmitq: str) -> set[str]:
    """Return the running channels that have a transmission queue open."""
    return {
        status[c.CHANNEL]
        for status in sender_statuses(network, qmgr)
        if status[c.STATUS] == "RUNNING" and xmitq_in_use(network, status) == xmitq
    }


def xmitq_in_use(network: Network, status: Row) -> str:
    """Return a sending channel's XMITQ, from its status or else the definitions; '' if unknown."""
    if status[c.XMITQ]:
        return str(status[c.XMITQ])
    if status[c.CHLTYPE] == ChannelType.CLUSSDR:
        return _selected_xmitq(network, status[c.QMGR], status[c.CHANNEL])
    return network.channel(status[c.QMGR], status[c.CHANNEL]).get(c.XMITQ) or ""


def _selected_xmitq(network: Network, qmgr: str, channel: str) -> str:
    settings = _xmitq_settings(network).get(qmgr, TransmissionQueues())
    return xmitq_after_next_start(channel, settings)


@cached_per_network
def _xmitq_settings(network: Network) -> dict[str, TransmissionQueues]:
    snapshot = network.snapshot
    claims = defaultdict(list)
    with_clchname = snapshot.distinct(
        QUEUES.name, (c.QMGR, c.QUEUE), lambda col: col(c.CLCHNAME) != ""
    )
    for qmgr, name in with_clchname:
        queue = network.queue(qmgr, name)
        if queue.get(c.USAGE) == Usage.XMITQ and queue[c.CLCHNAME]:
            claims[qmgr].append((name, queue[c.CLCHNAME]))
    default = DefaultTransmissionQueue.SCTQ.value
    with_defclxq = snapshot.names(
        QUEUE_MANAGERS.name, c.QMGR, lambda col: col(c.DEFCLXQ) != default
    )
    return {
        qmgr: TransmissionQueues(snapshot.qmgr(qmgr).get(c.DEFCLXQ) or default, claims[qmgr])
        for qmgr in {*claims, *with_defclxq}
    }


def _sender_after_restart(status: Row, network: Network, before: Network) -> Row | None:
    """Return the part of a sender's status that outlasts a change; None if it no longer runs."""
    qmgr = status[c.QMGR]
    channel = status[c.CHANNEL]
    old = before.row(MESSAGE_CHANNELS, qmgr, c.CHANNEL, channel)
    new = network.row(MESSAGE_CHANNELS, qmgr, c.CHANNEL, channel)
    if not old:
        return status
    if not new or (status[c.STATUS] == "RUNNING" and _loses_trigger(new, network, before)):
        return None
    old_addresses = addresses_without_default_port(old[c.CONNAME])
    new_addresses = addresses_without_default_port(new[c.CONNAME])
    # At another address, another queue manager may answer.
    return status if old_addresses <= new_addresses else status | {c.REMOTE_QMGR: ""}


def _loses_trigger(sender: Row, network: Network, before: Network) -> bool:
    qmgr = sender[c.QMGR]
    xmitq = sender[c.XMITQ] or ""
    channels = [row[c.CHANNEL] for row in network.rows(MESSAGE_CHANNELS, qmgr, c.XMITQ, xmitq)]
    if len(channels) <= 1:
        return False

    def triggered_in(side: Network) -> set[str]:
        return {channel for channel in channels if not trigger_fault(side, qmgr, xmitq, channel)}

    triggered = triggered_in(network)
    return bool(triggered - triggered_in(before)) and sender[c.CHANNEL] not in triggered


def with_restarted_listeners(before: Snapshot, after: Snapshot) -> Snapshot:
    """Return `after` with the changes to listener definitions that its LSSTATUS does not show."""
    if not after.names(LISTENERS.name, c.STATUS):
        return after
    old_definitions = _defined_listeners(before)
    new_definitions = _defined_listeners(after)
    network = Network(after)
    comparison = effective_values(LISTENERS.name)

    listeners = after.select(LISTENERS.name).to_pylist()
    restarted = []
    for listener in listeners:
        qmgr = listener[c.QMGR]
        old = old_definitions.get((qmgr, listener[c.LISTENER]))
        new = new_definitions.get((qmgr, listener[c.LISTENER]))
        if new:
            altered = comparison.differing(old or listener, new)
            restarted.append(listener | pick(new, altered))
            continue
        is_deleted = old and (network.is_scripted(qmgr) or network.captured(qmgr, "LISTENER"))
        if not is_deleted:
            restarted.append(listener)
    return (
        after if restarted == listeners else after.replacing(LISTENERS.name, every_row, restarted)
    )


def _defined_listeners(snapshot: Snapshot) -> dict[tuple[str, str], Row]:
    stored = snapshot.select(DEFINITIONS.name, lambda col: col(c.KIND) == "listener").to_pylist()
    defined = {(row[c.QMGR], row[c.OBJECT]) for row in stored}
    listeners = as_defined(snapshot.select(LISTENERS.name).to_pylist(), stored)
    by_key = {(listener[c.QMGR], listener[c.LISTENER]): listener for listener in listeners}
    return only_keys(by_key, defined)


def obstacles_at_restart(network: Network, channels: Channels) -> Iterator[Obstacle]:
    """Yield the certain faults of running channels, which their status hides until they restart."""
    names = {channel for _, channel in channels}
    without_status = network.snapshot
    for table in (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS):
        without_status = without_status.replacing(table.name, one_of(c.CHANNEL, names), [])
    stopped = Network(without_status, network.stated)
    captured = Network(without_status.unedited)

    for connection in list_connections(network):
        if connection.channel not in names or not _reconnects(network, connection, channels):
            continue
        if "RUNNING" not in connection_statuses(captured, connection):
            continue
        for obstacle in can_start(stopped, connection).obstacles:
            is_hidden = obstacle not in can_start(network, connection).obstacles
            if is_hidden and obstacle.answer == ChannelAnswer.NO and obstacle.cause in NEGOTIATED:
                yield obstacle


def _reconnects(network: Network, connection: Connection, restarted: Channels) -> bool:
    """Return whether a connection is made again, with these definitions, when channels restart."""
    qmgr, channel, dest, is_automatic = connection
    # A member that has joined its cluster connects with the attributes of the CLUSRCVR.
    if network.channel(qmgr, channel).get(c.CHLTYPE) == ChannelType.CLUSSDR:
        return False
    return is_automatic or (qmgr, channel) in restarted or (dest, channel) in restarted
