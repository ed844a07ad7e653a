"""Suggest changes to try on a queue manager, a channel or a queue, for `clwl what-if --change`."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from clwl_spark.lakehouse.context import Context
from clwl_spark.mq import commands
from clwl_spark.mq.syntax import quote_name
from clwl_spark.mq.vocabulary import QueueType
from clwl_spark.routing.paths.network import Network
from clwl_spark.rows import Row
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS, MESSAGE_CHANNEL_STATUS, QUEUE_STATUS
from clwl_spark.tables import columns as c
from clwl_spark.tools.explorer.queries import Changeable
from clwl_spark.tools.report.estate import Document
from clwl_spark.tools.report.lake_paths import snapshot_paths

_Actions = Iterator[tuple[str, str]]
"""Labels, each with its change."""


@dataclass(frozen=True)
class Actions(Document):
    """The changes for each object, and the change that sets each cluster receiver's weight."""

    objects: list[Row]
    weights: list[Row]


def suggest_actions(context: Context, query: Changeable) -> Actions:
    # The suggestions are for the snapshot after the changes that the user has already chosen.
    network = snapshot_paths(context, query.snapshot, query.change).network
    qmgr = query.qmgr
    receivers = network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr])
    objects = []
    if query.channel and query.sender:
        actions = _channel_actions(network, query.sender, query.channel)
        objects.append(_object_row(f"Channel {query.channel} on {query.sender}", actions))
    if network.queue(qmgr, query.queue):
        actions = _queue_actions(network, qmgr, query.queue)
        objects.append(_object_row(f"Queue {query.queue} on {qmgr}", actions))
    if receivers or qmgr in network.defined:
        actions = _qmgr_actions(network, qmgr, receivers)
        objects.append(_object_row(f"Queue manager {qmgr}", actions))
    return Actions(objects, _weight_rows(query, receivers))


def _object_row(title: str, actions: _Actions) -> Row:
    rows = [{"label": label, "change": change} for label, change in actions]
    return {"title": title, "actions": rows}


def _weight_rows(query: Changeable, receivers: Sequence[Row]) -> list[Row]:
    """Return a what-if command that sets CLWLWGHT, for each of a queue manager's CLUSRCVRs.

    If the query names a channel, only that one is listed. If it gives no weight, each command has
    the channel's current one.
    """
    weights = {
        receiver[c.CHANNEL]: query.weight or receiver[c.CLWLWGHT]
        for receiver in receivers
        if query.channel in ("", receiver[c.CHANNEL])
    }
    rows = []
    for name, weight in weights.items():
        alter = commands.alter("CHANNEL", name, CHLTYPE="CLUSRCVR", CLWLWGHT=weight)
        change = _with_on_clause(query.qmgr, alter)
        rows.append({c.CHANNEL: name, c.CLWLWGHT: weight, "change": change})
    return rows


def _with_on_clause(qmgr: str, command: str) -> str:
    return f"{command} ON {quote_name(qmgr)}"


def _channel_actions(network: Network, sender: str, channel: str) -> _Actions:
    tables = (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS)
    statuses = {
        row[c.STATUS] for table in tables for row in network.rows(table, sender, c.CHANNEL, channel)
    }
    is_clustered = network.snapshot.lookup(CLUSTER_CHANNELS, c.CHANNEL, [channel])
    # An inactive cluster channel starts by itself, so it needs a start only in some other status.
    # Any other channel needs one unless it is running.
    can_start = statuses - {"RUNNING", "INACTIVE"} if is_clustered else "RUNNING" not in statuses
    if can_start:
        yield "Start the channel", _with_on_clause(sender, commands.start_channel(channel))
    if statuses != {"STOPPED"}:
        yield "Stop the channel", _with_on_clause(sender, commands.stop_channel(channel))
    if is_clustered:
        yield "Stop it on every sender", commands.stop_channel(channel)


def _queue_actions(network: Network, qmgr: str, name: str) -> _Actions:
    queue = network.queue(qmgr, name)
    label = "Put-disable this instance" if queue[c.PUT_ENABLED] else "Put-enable this instance"
    yield (
        label,
        _with_on_clause(qmgr, commands.alter(queue[c.QTYPE], name, PUT=not queue[c.PUT_ENABLED])),
    )
    if queue[c.QTYPE] == QueueType.QLOCAL:
        # START and STOP CONSUMERS are not MQSC. They tell a what-if that applications begin or
        # cease to read the queue.
        is_unread = network.row(QUEUE_STATUS, qmgr, c.QUEUE, name).get(c.IPPROCS) == 0
        verb = "Start" if is_unread else "Stop"
        yield (
            f"{verb} its consumers",
            _with_on_clause(qmgr, commands.command(verb.upper(), "CONSUMERS", name)),
        )
        if queue[c.CLUSTER]:
            monitored = commands.command("STOP", "CONSUMERS", name, "AMQSCLM")
            yield (
                "Let AMQSCLM steer puts away while it has no reader",
                _with_on_clause(qmgr, monitored),
            )


def _qmgr_actions(network: Network, qmgr: str, receivers: Sequence[Row]) -> _Actions:
    """Yield the label and command that suspend or resume, and end or start, a queue manager.

    `receivers` are its CLUSRCVRs, which show its clusters and whether it is suspended in them.
    """
    for cluster, is_suspended in {row[c.CLUSTER]: row[c.SUSPENDED] for row in receivers}.items():
        verb, build = ("Resume", commands.resume) if is_suspended else ("Suspend", commands.suspend)
        if cluster:
            yield f"{verb} it in {cluster}", _with_on_clause(qmgr, build(cluster))
    verb, program = ("Start", "STRMQM") if qmgr in network.down else ("End", "ENDMQM")
    yield f"{verb} the queue manager", f"{program} {quote_name(qmgr)}"
