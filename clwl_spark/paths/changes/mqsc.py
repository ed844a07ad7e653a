"""Turn stops and starts into the DISPLAY CHSTATUS output that ingest reads.

A change to one end of a channel, or to its queue manager, also sets the status that the other end
would show.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from clwl_spark.errors import InputError, near_names
from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import STATUS_TIERS, TIER_OF_WAITING
from clwl_spark.paths.changes.parser import (
    ChannelCommand,
    QmgrDown,
    QmgrUp,
)
from clwl_spark.paths.network import Network
from clwl_spark.rows import Row
from clwl_spark.snapshots.snapshot import Snapshot, every_row
from clwl_spark.tables import MESSAGE_CHANNEL_STATUS, MESSAGE_CHANNELS
from clwl_spark.tables import columns as c

SENDING: Final = ("SDR", "SVR")
_SENDER_STATUS: Final = {
    **{("STOPPED", tier): "RETRYING" for tier in range(1, TIER_OF_WAITING)},
    ("RUNNING", TIER_OF_WAITING): "RUNNING",
}
"""(new status of the receiving side, tier of the sender's status) -> the sender's new status."""

ChannelEnds = dict[tuple[str, str], tuple[str, str]]
"""(queue manager, channel) -> its CHLTYPE and XMITQ."""


class StatusChange(NamedTuple):
    """A new status of a channel, or of the whole queue manager if `channel` is blank.

    `other` restricts it to the instances that are connected to that queue manager.
    """

    qmgr: str
    channel: str
    status: str
    other: str = ""


def channel_ends(snapshot: Snapshot) -> ChannelEnds:
    """Return the type and XMITQ of each non-cluster channel that has a definition or a status."""
    columns = (c.QMGR, c.CHANNEL, c.CHLTYPE, c.XMITQ)
    return {
        (qmgr, channel): (kind, xmitq or "")
        for table in (MESSAGE_CHANNEL_STATUS, MESSAGE_CHANNELS)
        for qmgr, channel, kind, xmitq in snapshot.distinct(table.name, columns)
    }


def apply_status_changes(snapshot: Snapshot, operations: Sequence[StatusChange]) -> Snapshot:
    """Return the snapshot after non-cluster channels or queue managers are stopped or started."""
    if not operations or not (ends := channel_ends(snapshot)):
        return snapshot
    network, table = Network(snapshot), MESSAGE_CHANNEL_STATUS.name
    senders = {x: network.other_ends(x[0], y[1], "") for x, y in ends.items() if y[0] in SENDING}
    down = {*snapshot.ended}
    statuses: dict[tuple[str, str], list[Row]] = {x: [] for x in ends}
    for row in snapshot.select(table).to_pylist():
        statuses[row[c.QMGR], row[c.CHANNEL]].append(row)

    def set_status(key: tuple[str, str], status: str, other: str = "") -> None:
        rows = [x for x in statuses[key] if not other or x[c.REMOTE_QMGR] in ("", other)]
        if not rows:
            names = (c.QMGR, c.CHANNEL, c.CHLTYPE, c.XMITQ, c.REMOTE_QMGR)
            rows = [dict(zip(names, (*key, *ends[key], other), strict=True))]
            statuses[key] += rows
        for row in rows:
            row[c.STATUS] = status

    for qmgr, channel, status, other in operations:
        if (qmgr, channel) in ends:
            set_status((qmgr, channel), status, other)
        down = down if channel else down - {qmgr} if status == "RUNNING" else down | {qmgr}
        # A channel to a queue-sharing group runs until the last member ends.
        hit = (
            x
            for x, to in senders.items()
            if qmgr in to and (channel or status == "RUNNING" or down >= {*to})
        )
        for key in (x for x in hit if channel in ("", x[1])):
            tier = max((STATUS_TIERS.get(x[c.STATUS], 1) for x in statuses[key]), default=1)
            if other in ("", key[0]) and (new := _SENDER_STATUS.get((status, tier))):
                set_status(key, new)
    return snapshot.replacing(table, every_row, (x for group in statuses.values() for x in group))


Operation = ChannelCommand | QmgrDown | QmgrUp
"""A stop or start of a channel or queue manager."""

_RETRYING: Final = "RETRYING"


class NothingHitError(InputError):
    """A change names an object that the snapshot does not have, or has no effect."""


@dataclass(frozen=True, slots=True)
class SnapshotOutline:
    """The names and statuses in a snapshot that are needed to turn changes into MQSC.

    Attributes:
        owners: (kind, name) -> the queue managers that define it; for a channel, as a CLUSRCVR.
        clusters: by queue manager.
        senders: (queue manager, channel, other end) -> the CLUSSDR's status and XMITQ, if known.
        receiving: (queue manager, channel) -> other ends of the CLUSRCVR's instances; '' = unknown.
        ends: the channels that are not cluster channels.
        unreadable: (queue manager, queue) of the queues with GET(DISABLED).
    """

    qmgrs: frozenset[str]
    owners: Mapping[tuple[str, str], frozenset[str]]
    clusters: Mapping[str, frozenset[str]]
    senders: Mapping[tuple[str, str, str], tuple[str, str]] = field(default_factory=dict)
    receiving: Mapping[tuple[str, str], frozenset[str]] = field(default_factory=dict)
    ends: ChannelEnds = field(default_factory=dict)
    unreadable: frozenset[tuple[str, str]] = frozenset()

    def cluster_peers(self, qmgr: str, only: str = "") -> list[str]:
        """Return the other queue managers that share a cluster with this one, or `only` one."""
        joined, names = self.clusters.get(qmgr, frozenset()), [only] if only else self.clusters
        return sorted(x for x in names if x != qmgr and joined & self.clusters.get(x, frozenset()))


@dataclass(frozen=True, slots=True)
class ChangeTexts:
    """The status text that some stops and starts produce, and their other effects.

    Attributes:
        of_qmgr: the text for ingest, by queue manager.
        down: queue managers that are down, on which nothing is put.
        defining: queue managers whose text has commands, and not only channel status.
        channels: the channels whose status the texts show.
        commands: queue manager -> what an administrator runs there to make the changes.
        operations: the stops and starts of non-cluster channels, in order.
        started: (queue manager, channel) of the CLUSSDRs that begin to run.
    """

    of_qmgr: Mapping[str, str]
    down: frozenset[str]
    defining: frozenset[str]
    channels: frozenset[str]
    commands: Mapping[str, Sequence[str]]
    operations: Sequence[StatusChange]
    started: frozenset[tuple[str, str]]


@dataclass(frozen=True, slots=True)
class _ChangeDraft:
    """The result of the changes so far. Most fields are as in `SnapshotOutline` or `ChangeTexts`.

    Attributes:
        lines: the text for ingest, by queue manager.
        shown: queue manager -> (channel, type, other end) -> the last status. Two statuses of one
            channel in a text would contradict each other.
        receivers: (queue manager, channel) -> the status that a change gave its CLUSRCVR.
    """

    senders: dict[tuple[str, str, str], tuple[str, str]]
    commands: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    lines: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    shown: dict[str, dict[tuple[str, str, str], str]] = field(
        default_factory=lambda: defaultdict(dict)
    )
    operations: list[StatusChange] = field(default_factory=list)
    started: set[tuple[str, str]] = field(default_factory=set)
    down: set[str] = field(default_factory=set)
    receivers: dict[tuple[str, str], str] = field(default_factory=dict)

    def show(self, sender: str, channel: str, owner: str, status: str) -> None:
        """Record a CLUSSDR's simulated status as DISPLAY CHSTATUS text, to be ingested later.

        The status is RETRYING at best if the other end is down or stopped.
        """
        earlier, xmitq = self.senders.get((sender, channel, owner), ("", ""))
        is_closed = owner in self.down or self.receivers.get((owner, channel)) == "STOPPED"
        if is_closed and STATUS_TIERS[status] < STATUS_TIERS[_RETRYING]:
            status = _RETRYING
        if earlier != status == "RUNNING":
            self.started.add((sender, channel))
        self.senders[sender, channel, owner] = (status, xmitq)
        of_queue = f" XMITQ({xmitq})" if xmitq else ""
        body = f"CHANNEL({channel}) CHLTYPE(CLUSSDR)\nRQMNAME({owner}) STATUS({status}){of_queue}"
        self.shown[sender][channel, "CLUSSDR", owner] = _chstatus_output(body)


def build_change_texts(
    changes: Sequence[Operation], outline: SnapshotOutline, *, skips_unknown: bool = False
) -> ChangeTexts:
    """Turn stops and starts into DISPLAY CHSTATUS text to ingest, per queue manager.

    `skips_unknown` ignores the channels that have no status in snapshots, such as a SVRCONN.

    Raises:
        NothingHitError: the snapshot has no such queue manager or channel.
    """
    draft = _ChangeDraft(dict(outline.senders))
    # Each change sees the result of the earlier ones.
    now = replace(outline, senders=draft.senders)
    for change in changes:
        if isinstance(change, ChannelCommand):
            with suppress(NothingHitError) if skips_unknown else nullcontext():
                _set_channel_status(change, now, draft)
        elif isinstance(change, QmgrUp):
            _start_qmgr(change, now, draft)
        else:
            _end_qmgr(change, now, draft)
    defining = frozenset(draft.lines)
    for qmgr, statuses in draft.shown.items():
        draft.lines[qmgr] += statuses.values()
    texts = {
        qmgr: f"Starting MQSC for queue manager {qmgr}.\n" + "".join(f"{x}\n" for x in lines)
        for qmgr, lines in draft.lines.items()
    }
    channels = frozenset(key[0] for shown in draft.shown.values() for key in shown)
    down = frozenset(draft.down)
    return ChangeTexts(
        texts,
        down,
        defining,
        channels,
        dict(draft.commands),
        draft.operations,
        frozenset(draft.started),
    )


def _set_channel_status(
    change: ChannelCommand, outline: SnapshotOutline, draft: _ChangeDraft
) -> None:
    """Record in `draft` the statuses that a simulated STOP or START CHANNEL leaves."""
    if change.on:
        require_qmgr(change.words, change.on, outline)
    is_clustered = ("channel", change.channel) in outline.owners
    if _set_message_channel(change, outline, draft) and (change.on or not is_clustered):
        return
    ends = _receiver_hosts(change, outline)
    qmgrs = set()
    for owner in ends:
        if change.on == owner:
            _set_receiver_status(change, owner, outline, draft)
            qmgrs.add(owner)
        for sender in outline.cluster_peers(owner, change.on):
            draft.show(sender, change.channel, owner, change.status)
            qmgrs.add(sender)
    for qmgr in qmgrs:
        draft.commands[qmgr].append(channel_command(change))
    if not qmgrs:
        who = change.on or "no queue manager"
        verb = "shares no cluster" if change.on else "shares a cluster"
        raise NothingHitError(
            f"'{change.words}': {who} {verb} with {', '.join(ends)}, so there is no channel "
            f"{change.channel} to it. Check the channel name, and the queue manager after ON"
        )


def _set_message_channel(
    change: ChannelCommand, outline: SnapshotOutline, draft: _ChangeDraft
) -> bool:
    """Simulate STOP or START of a non-cluster channel, and return whether the channel exists.

    Without ON, the sending end is meant if the snapshot has it.
    """
    ends = {x: y for (x, name), y in outline.ends.items() if name == change.channel}
    ends = {x: y for x, y in ends.items() if change.on in ("", x)}
    for qmgr, (_, xmitq) in ({x: y for x, y in ends.items() if y[0] in SENDING} or ends).items():
        draft.operations.append(StatusChange(qmgr, change.channel, change.status, change.to))
        draft.commands[qmgr].append(channel_command(change))
        # A sender disables gets from its transmission queue when it stops, and enables them again.
        if change.status == "RUNNING" and (qmgr, xmitq) in outline.unreadable:
            draft.lines[qmgr].append(commands.alter("QLOCAL", xmitq, GET=True))
    return bool(ends)


def channel_command(change: ChannelCommand) -> str:
    """Format a parsed what-if change as an MQSC START CHANNEL or STOP CHANNEL command."""
    if change.status == "RUNNING":
        return commands.start_channel(change.channel)
    return commands.stop_channel(change.channel, to=change.to, status=change.status)


def _receiver_hosts(change: ChannelCommand, outline: SnapshotOutline) -> list[str]:
    """Return the hosts of the CLUSRCVR in a STOP or START CHANNEL, narrowed by QMNAME, or fail."""
    owners = outline.owners.get(("channel", change.channel), frozenset())
    ends = sorted(x for x in owners if change.to in ("", x))
    if ends:
        return ends
    if hosts := sorted(qmgr for qmgr, name in outline.ends if name == change.channel):
        raise NothingHitError(
            f"'{change.words}': channel {change.channel} is defined on {', '.join(hosts)}. "
            "Specify one of these after ON"
        )
    names = {name for kind, name in outline.owners if kind == "channel"}
    names |= {x for _, x in outline.ends}
    raise NothingHitError(
        f"'{change.words}': no queue manager{f' named {change.to}' if change.to else ''} has the "
        f"channel {change.channel}. {suggest_names(sorted(names), change.channel)}"
    )


def _set_receiver_status(
    change: ChannelCommand, owner: str, outline: SnapshotOutline, draft: _ChangeDraft
) -> None:
    """Simulate stopping or starting a CLUSRCVR, which makes its senders retry or run.

    A CLUSSDR in a worse state, such as STOPPED, keeps it.
    """
    draft.receivers[owner, change.channel] = change.status
    senders = outline.cluster_peers(owner)
    header = f"CHANNEL({change.channel}) CHLTYPE(CLUSRCVR)"
    for other in sorted(outline.receiving.get((owner, change.channel), frozenset()).union(senders)):
        body = f"{header}\nRQMNAME({other or ' '}) STATUS({change.status})"
        draft.shown[owner][change.channel, "CLUSRCVR", other] = _chstatus_output(body)
    status = _RETRYING if change.status == "STOPPED" else change.status
    for sender in senders:
        if _sender_status_tier(outline, sender, change.channel, owner) <= STATUS_TIERS[_RETRYING]:
            draft.show(sender, change.channel, owner, status)


def _end_qmgr(change: QmgrDown, outline: SnapshotOutline, draft: _ChangeDraft) -> None:
    """Simulate endmqm: mark the queue manager as down, and the channels to it as RETRYING."""
    require_qmgr(change.words, change.qmgr, outline)
    draft.down.add(change.qmgr)
    draft.operations.append(StatusChange(change.qmgr, "", "STOPPED"))
    draft.commands[change.qmgr].append(f"* in a shell: endmqm {change.qmgr}")
    channels = sorted(
        name for (kind, name), owners in outline.owners.items()
        if kind == "channel" and change.qmgr in owners
    )  # fmt: skip
    for sender in outline.cluster_peers(change.qmgr):
        for channel in channels:
            if _sender_status_tier(outline, sender, channel, change.qmgr) < STATUS_TIERS[_RETRYING]:
                draft.show(sender, channel, change.qmgr, _RETRYING)


def _start_qmgr(change: QmgrUp, outline: SnapshotOutline, draft: _ChangeDraft) -> None:
    """Simulate strmqm: RETRYING channels to the queue manager run, and stopped ones stay so."""
    require_qmgr(change.words, change.qmgr, outline)
    draft.down.discard(change.qmgr)
    draft.operations.append(StatusChange(change.qmgr, "", "RUNNING"))
    draft.commands[change.qmgr].append(f"* in a shell: strmqm {change.qmgr}")
    for (sender, channel, owner), (status, _) in [*draft.senders.items()]:
        if (owner, status) == (change.qmgr, _RETRYING):
            draft.show(sender, channel, owner, "RUNNING")


def _sender_status_tier(outline: SnapshotOutline, sender: str, channel: str, owner: str) -> int:
    """Return how workload balancing ranks a CLUSSDR's status (higher is worse); 0 if none."""
    status, _ = outline.senders.get((sender, channel, owner), ("", ""))
    return STATUS_TIERS.get(status, 0)


def _chstatus_output(body: str) -> str:
    """Format attributes as one record of DISPLAY CHSTATUS output."""
    indented = "\n".join(f"   {line}" for line in body.splitlines())
    return f"AMQ8417I: Display Channel Status details.\n{indented}"


def require_qmgr(change: str, qmgr: str, outline: SnapshotOutline) -> None:
    """Raise NothingHitError if a change names a queue manager that is not in the snapshot."""
    if qmgr not in outline.qmgrs:
        hint = suggest_names(sorted(outline.qmgrs), qmgr)
        raise NothingHitError(f"'{change}': there is no queue manager {qmgr}. {hint}")


def suggest_names(names: Iterable[str], missing: str) -> str:
    """Return an error hint for an unknown MQ name: the name in another case, or some that exist."""
    near = near_names(missing, list(names))
    hint = "Names are case-sensitive, and lower-case names need quotes"
    return f"{hint}. Available: {near}" if near else "The snapshot has none"
