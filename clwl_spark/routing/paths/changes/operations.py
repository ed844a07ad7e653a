"""Turn stops and starts into the DISPLAY CHSTATUS output that ingest reads.

A change to one end of a channel, or to its queue manager, also sets the status that the other end
would show.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from itertools import chain
from textwrap import indent
from typing import Final, NamedTuple

from clwl_spark.errors import InputError, near_names
from clwl_spark.mq import commands
from clwl_spark.mq.vocabulary import STATUS_TIERS, TIER_OF_WAITING, status_tier
from clwl_spark.routing.paths.changes.parser import ChannelCommand, QmgrDown, QmgrUp
from clwl_spark.routing.paths.network import Network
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


class ChannelEnd(NamedTuple):
    """The CHLTYPE and XMITQ of a channel outside clusters. A receiver's XMITQ is blank."""

    chltype: str
    xmitq: str


ChannelEnds = dict[tuple[str, str], ChannelEnd]
"""The channels outside clusters, by (queue manager, channel)."""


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
        (qmgr, channel): ChannelEnd(chltype, xmitq or "")
        for table in (MESSAGE_CHANNEL_STATUS, MESSAGE_CHANNELS)
        for qmgr, channel, chltype, xmitq in snapshot.distinct(table.name, columns)
    }


def apply_status_changes(snapshot: Snapshot, operations: Sequence[StatusChange]) -> Snapshot:
    """Return the snapshot after non-cluster channels or queue managers are stopped or started."""
    ends = channel_ends(snapshot) if operations else {}
    if not ends:
        return snapshot
    statuses = _MessageChannelStatuses(snapshot, ends)
    for operation in operations:
        statuses.apply(operation)
    return snapshot.replacing(MESSAGE_CHANNEL_STATUS.name, every_row, statuses.rows())


class _MessageChannelStatuses:
    """The status rows of the channels outside clusters, as stops and starts alter them."""

    def __init__(self, snapshot: Snapshot, ends: ChannelEnds) -> None:
        network = Network(snapshot)
        self._ends = ends
        self._down = set(snapshot.ended)
        self._receivers_by_sender = {
            (qmgr, channel): network.other_ends(qmgr, end.xmitq, "")
            for (qmgr, channel), end in ends.items()
            if end.chltype in SENDING
        }
        self._rows: dict[tuple[str, str], list[Row]] = {key: [] for key in ends}
        for row in snapshot.select(MESSAGE_CHANNEL_STATUS.name).to_pylist():
            self._rows[row[c.QMGR], row[c.CHANNEL]].append(row)

    def rows(self) -> list[Row]:
        return list(chain.from_iterable(self._rows.values()))

    def apply(self, change: StatusChange) -> None:
        if (change.qmgr, change.channel) in self._ends:
            self._set(change.qmgr, change.channel, change.status, change.other)
        if not change.channel and change.status == "RUNNING":
            self._down.discard(change.qmgr)
        elif not change.channel:
            self._down.add(change.qmgr)

        for qmgr, channel in self._senders_affected_by(change):
            tiers = (status_tier(row[c.STATUS]) for row in self._rows[qmgr, channel])
            if new_status := _SENDER_STATUS.get((change.status, max(tiers, default=1))):
                self._set(qmgr, channel, new_status)

    def _senders_affected_by(self, change: StatusChange) -> Iterator[tuple[str, str]]:
        ends_qmgr = not change.channel and change.status != "RUNNING"
        for (qmgr, channel), receivers in self._receivers_by_sender.items():
            is_selected = change.channel in ("", channel) and change.other in ("", qmgr)
            if change.qmgr not in receivers or not is_selected:
                continue
            # A channel to a queue-sharing group runs until the last member ends.
            if not ends_qmgr or self._down.issuperset(receivers):
                yield qmgr, channel

    def _set(self, qmgr: str, channel: str, status: str, partner: str = "") -> None:
        """Set the status of a channel's instances, or of those to `partner`; add one if needed."""
        all_rows = self._rows[qmgr, channel]
        selected = [row for row in all_rows if not partner or row[c.REMOTE_QMGR] in ("", partner)]
        for row in selected:
            row[c.STATUS] = status
        if not selected:
            end = self._ends[qmgr, channel]
            all_rows.append(
                {
                    c.QMGR: qmgr,
                    c.CHANNEL: channel,
                    c.CHLTYPE: end.chltype,
                    c.XMITQ: end.xmitq,
                    c.REMOTE_QMGR: partner,
                    c.STATUS: status,
                }
            )


Operation = ChannelCommand | QmgrDown | QmgrUp
"""A stop or start of a channel or queue manager."""

_RETRYING: Final = "RETRYING"


class NothingHitError(InputError):
    """A change names an object that the snapshot does not have, or has no effect."""


class SenderKey(NamedTuple):
    qmgr: str
    channel: str
    dest: str


class SenderStatus(NamedTuple):
    """A cluster-sender channel's STATUS and XMITQ; blank = unknown."""

    status: str = ""
    xmitq: str = ""


@dataclass(frozen=True, slots=True)
class SnapshotOutline:
    """The names and statuses in a snapshot that are needed to turn changes into MQSC.

    Attributes:
        owners: (kind, name) -> the queue managers that define it; for a channel, as a CLUSRCVR.
        clusters: by queue manager.
        channel_clusters: by queue manager and CLUSRCVR.
        senders: the status of each CLUSSDR that has one.
        receiving: (queue manager, channel) -> other ends of the CLUSRCVR's instances; '' = unknown.
        ends: the channels that are not cluster channels.
        unreadable: (queue manager, queue) of the queues with GET(DISABLED).
    """

    qmgrs: frozenset[str]
    owners: Mapping[tuple[str, str], frozenset[str]]
    clusters: Mapping[str, set[str]]
    senders: Mapping[SenderKey, SenderStatus] = field(default_factory=dict)
    receiving: Mapping[tuple[str, str], set[str]] = field(default_factory=dict)
    ends: ChannelEnds = field(default_factory=dict)
    unreadable: frozenset[tuple[str, str]] = frozenset()
    channel_clusters: Mapping[tuple[str, str], set[str]] = field(default_factory=dict)

    def senders_to(self, qmgr: str, channel: str) -> list[str]:
        """Return the peers that can use a CLUSRCVR, which on a gateway are only some of them."""
        clusters = self.channel_clusters.get((qmgr, channel))
        return [
            peer
            for peer in self.cluster_peers(qmgr)
            if clusters is None
            or not clusters.isdisjoint(self.clusters[peer])
            or SenderKey(peer, channel, qmgr) in self.senders
        ]

    def cluster_peers(self, qmgr: str, only: str = "") -> list[str]:
        """Return the other queue managers that share a cluster with this one, or `only` one."""
        own_clusters = self.clusters.get(qmgr, set())
        candidates = [only] if only else self.clusters
        return sorted(
            peer
            for peer in candidates
            if peer != qmgr and not own_clusters.isdisjoint(self.clusters.get(peer, ()))
        )


@dataclass(frozen=True, slots=True)
class ChangeTexts:
    """The status text that some stops and starts produce, and their other effects.

    Attributes:
        senders: as in `SnapshotOutline`, after the changes.
        commands: queue manager -> what an administrator runs there to make the changes.
        lines: the MQSC commands for ingest, by queue manager.
        shown: queue manager -> (channel, type, other end) -> the last status. Two statuses of one
            channel in a text would contradict each other.
        operations: the stops and starts of non-cluster channels, in order.
        started: (queue manager, channel) of the CLUSSDRs that begin to run.
        down: queue managers that are down, on which nothing is put.
        receivers: (queue manager, channel) -> the status that a change gave its CLUSRCVR.
    """

    senders: dict[SenderKey, SenderStatus]
    commands: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    lines: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    shown: dict[str, dict[tuple[str, str, str], str]] = field(
        default_factory=lambda: defaultdict(dict)
    )
    operations: list[StatusChange] = field(default_factory=list)
    started: set[tuple[str, str]] = field(default_factory=set)
    down: set[str] = field(default_factory=set)
    receivers: dict[tuple[str, str], str] = field(default_factory=dict)

    def set_sender_status(self, qmgr: str, channel: str, dest: str, status: str) -> None:
        """Record the status as DISPLAY CHSTATUS text; at best RETRYING if the other end is down."""
        is_unreachable = dest in self.down or self.receivers.get((dest, channel)) == "STOPPED"
        if is_unreachable and STATUS_TIERS[status] < STATUS_TIERS[_RETRYING]:
            status = _RETRYING
        key = SenderKey(qmgr, channel, dest)
        old_status, xmitq = self.senders.get(key, SenderStatus())
        if status == "RUNNING" and old_status != "RUNNING":
            self.started.add((qmgr, channel))
        self.senders[key] = SenderStatus(status, xmitq)

        body = f"CHANNEL({channel}) CHLTYPE(CLUSSDR)\nRQMNAME({dest}) STATUS({status})"
        if xmitq:
            body += f" XMITQ({xmitq})"
        self.shown[qmgr][channel, "CLUSSDR", dest] = _chstatus_output(body)

    def sender_tier(self, qmgr: str, channel: str, dest: str) -> int:
        """Return how workload balancing ranks a CLUSSDR's status (higher is worse); 0 if none."""
        status, _ = self.senders.get(SenderKey(qmgr, channel, dest), SenderStatus())
        return STATUS_TIERS.get(status, 0)

    @property
    def of_qmgr(self) -> dict[str, str]:
        """The text for ingest, by queue manager."""
        texts = {}
        for qmgr in dict.fromkeys([*self.lines, *self.shown]):
            header = f"Starting MQSC for queue manager {qmgr}."
            lines = [header, *self.lines.get(qmgr, ()), *self.shown.get(qmgr, {}).values()]
            texts[qmgr] = "\n".join(lines) + "\n"
        return texts


def build_change_texts(
    changes: Sequence[Operation], outline: SnapshotOutline, *, skips_unknown: bool = False
) -> ChangeTexts:
    """Turn stops and starts into DISPLAY CHSTATUS text to ingest, per queue manager.

    `skips_unknown` ignores the channels that have no status in snapshots, such as a SVRCONN.

    Raises:
        NothingHitError: the snapshot has no such queue manager or channel.
    """
    draft = ChangeTexts(dict(outline.senders))
    # Each change sees the result of the earlier ones.
    for change in changes:
        if isinstance(change, ChannelCommand):
            with suppress(NothingHitError) if skips_unknown else nullcontext():
                _set_channel_status(change, outline, draft)
        elif isinstance(change, QmgrUp):
            _start_qmgr(change, outline, draft)
        else:
            _end_qmgr(change, outline, draft)
    return draft


def _set_channel_status(
    change: ChannelCommand, outline: SnapshotOutline, draft: ChangeTexts
) -> None:
    if change.on:
        require_qmgr(change.words, change.on, outline)
    is_message_channel = _set_message_channel(change, outline, draft)
    # Without ON, one name can stand for both a message channel and a cluster channel.
    may_be_cluster_channel = not change.on and ("channel", change.channel) in outline.owners
    if not is_message_channel or may_be_cluster_channel:
        _set_cluster_channel(change, outline, draft)


def _set_cluster_channel(
    change: ChannelCommand, outline: SnapshotOutline, draft: ChangeTexts
) -> None:
    hosts = _receiver_hosts(change, outline)
    commanded = set()
    for host in hosts:
        if change.on == host:
            _set_receiver_status(change, host, outline, draft)
            commanded.add(host)
        for sender in outline.cluster_peers(host, only=change.on):
            draft.set_sender_status(sender, change.channel, host, change.status)
            commanded.add(sender)
    if not commanded:
        problem = (
            f"{change.on} shares no cluster" if change.on else "no queue manager shares a cluster"
        )
        raise NothingHitError(
            f"'{change.words}': {problem} with {', '.join(hosts)}, so there is no channel "
            f"{change.channel} to it. Check the channel name, and the queue manager after ON"
        )
    for qmgr in commanded:
        draft.commands[qmgr].append(channel_command(change))


def _set_message_channel(
    change: ChannelCommand, outline: SnapshotOutline, draft: ChangeTexts
) -> bool:
    """Return whether the channel exists. Without ON, the sending end is meant if there is one."""
    ends = {
        qmgr: end
        for (qmgr, channel), end in outline.ends.items()
        if channel == change.channel and change.on in ("", qmgr)
    }
    sending_ends = {qmgr: end for qmgr, end in ends.items() if end.chltype in SENDING}
    for qmgr, (_, xmitq) in (sending_ends or ends).items():
        draft.operations.append(StatusChange(qmgr, change.channel, change.status, change.to))
        draft.commands[qmgr].append(channel_command(change))
        # A sender disables gets from its transmission queue when it stops, and enables them again.
        if change.status == "RUNNING" and (qmgr, xmitq) in outline.unreadable:
            draft.lines[qmgr].append(commands.alter("QLOCAL", xmitq, GET=True))
    return bool(ends)


def channel_command(change: ChannelCommand) -> str:
    if change.status == "RUNNING":
        return commands.start_channel(change.channel)
    return commands.stop_channel(change.channel, to=change.to, status=change.status)


def _receiver_hosts(change: ChannelCommand, outline: SnapshotOutline) -> list[str]:
    """Return the hosts of the CLUSRCVR in a STOP or START CHANNEL, narrowed by QMNAME, or fail."""
    owners = outline.owners.get(("channel", change.channel), frozenset())
    hosts = sorted(owner for owner in owners if change.to in ("", owner))
    if hosts:
        return hosts

    defined_on = sorted(qmgr for qmgr, channel in outline.ends if channel == change.channel)
    if defined_on:
        raise NothingHitError(
            f"'{change.words}': channel {change.channel} is defined on {', '.join(defined_on)}. "
            "Specify one of these after ON"
        )
    channels = {name for kind, name in outline.owners if kind == "channel"}
    channels |= {channel for _, channel in outline.ends}
    nobody = f"no queue manager named {change.to}" if change.to else "no queue manager"
    hint = suggest_names(sorted(channels), change.channel)
    raise NothingHitError(f"'{change.words}': {nobody} has the channel {change.channel}. {hint}")


def _set_receiver_status(
    change: ChannelCommand, owner: str, outline: SnapshotOutline, draft: ChangeTexts
) -> None:
    """Make the senders retry or run. A CLUSSDR in a worse state, such as STOPPED, keeps it."""
    draft.receivers[owner, change.channel] = change.status
    senders = outline.senders_to(owner, change.channel)
    header = f"CHANNEL({change.channel}) CHLTYPE(CLUSRCVR)"
    connected = outline.receiving.get((owner, change.channel), set())
    for partner in sorted(connected.union(senders)):
        body = f"{header}\nRQMNAME({partner or ' '}) STATUS({change.status})"
        draft.shown[owner][change.channel, "CLUSRCVR", partner] = _chstatus_output(body)
    status = _RETRYING if change.status == "STOPPED" else change.status
    for sender in senders:
        if draft.sender_tier(sender, change.channel, owner) <= STATUS_TIERS[_RETRYING]:
            draft.set_sender_status(sender, change.channel, owner, status)


def _end_qmgr(change: QmgrDown, outline: SnapshotOutline, draft: ChangeTexts) -> None:
    require_qmgr(change.words, change.qmgr, outline)
    draft.down.add(change.qmgr)
    draft.operations.append(StatusChange(change.qmgr, "", "STOPPED"))
    draft.commands[change.qmgr].append(f"* in a shell: endmqm {change.qmgr}")
    channels = sorted(
        name
        for (kind, name), owners in outline.owners.items()
        if kind == "channel" and change.qmgr in owners
    )
    for channel in channels:
        for sender in outline.senders_to(change.qmgr, channel):
            if draft.sender_tier(sender, channel, change.qmgr) < STATUS_TIERS[_RETRYING]:
                draft.set_sender_status(sender, channel, change.qmgr, _RETRYING)


def _start_qmgr(change: QmgrUp, outline: SnapshotOutline, draft: ChangeTexts) -> None:
    require_qmgr(change.words, change.qmgr, outline)
    draft.down.discard(change.qmgr)
    draft.operations.append(StatusChange(change.qmgr, "", "RUNNING"))
    draft.commands[change.qmgr].append(f"* in a shell: strmqm {change.qmgr}")
    for (sender, channel, owner), (status, _) in list(draft.senders.items()):
        if owner == change.qmgr and status == _RETRYING:
            draft.set_sender_status(sender, channel, owner, "RUNNING")


def _chstatus_output(body: str) -> str:
    return f"AMQ8417I: Display Channel Status details.\n{indent(body, '   ')}"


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
