"""Turn changes into the MQSC and DISPLAY CHSTATUS output that ingest reads.

A change to one end of a channel, or to its queue manager, also sets the status that the other end
would show.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple, TypeVar, cast

from clwl_spark.errors import IngestError, InputError, near_names
from clwl_spark.mq import commands
from clwl_spark.mq.passwords import without_passwords
from clwl_spark.mq.read.mqsc import Command
from clwl_spark.mq.read.state import OPERATING
from clwl_spark.mq.read.texts import FileReading
from clwl_spark.mq.vocabulary import STATUS_TIERS, TIER_OF_WAITING, QueueType
from clwl_spark.paths.changes.parser import (
    EVERYWHERE,
    Change,
    ChannelCommand,
    ConsumerChange,
    DefinitionChange,
    OtherCommand,
    QmgrDown,
    QmgrUp,
    parse_change,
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


_Key = TypeVar("_Key")
_RETRYING: Final = "RETRYING"
_NAMED_KINDS: Final = ("queue", "channel", "topic", "sub")


class NothingHitError(InputError):
    """A change names an object that the snapshot does not have, or has no effect."""


@dataclass(frozen=True, slots=True)
class Instance:
    """A local queue: whether it is in a cluster, its CLWLPRTY, and its IPPROCS if known."""

    is_clustered: bool = True
    priority: int = 0
    readers: int | None = None


@dataclass(frozen=True, slots=True)
class SnapshotOutline:
    """The names and statuses in a snapshot that are needed to turn changes into MQSC.

    Attributes:
        owners: (kind, name) -> the queue managers that define it; for a channel, as a CLUSRCVR.
        clusters: by queue manager.
        senders: (queue manager, channel, other end) -> the CLUSSDR's status and XMITQ, if known.
        receiving: (queue manager, channel) -> other ends of the CLUSRCVR's instances; '' = unknown.
        instances: (queue manager, queue) -> the local queues whose consumers are changed.
        ends: the channels that are not cluster channels.
        unreadable: (queue manager, queue) of the queues with GET(DISABLED).
    """

    qmgrs: frozenset[str]
    owners: Mapping[tuple[str, str], frozenset[str]]
    clusters: Mapping[str, frozenset[str]]
    senders: Mapping[tuple[str, str, str], tuple[str, str]] = field(default_factory=dict)
    receiving: Mapping[tuple[str, str], frozenset[str]] = field(default_factory=dict)
    instances: Mapping[tuple[str, str], Instance] = field(default_factory=dict)
    ends: ChannelEnds = field(default_factory=dict)
    unreadable: frozenset[tuple[str, str]] = frozenset()

    def cluster_peers(self, qmgr: str) -> list[str]:
        """Return the other queue managers that share a cluster with this one."""
        joined = self.clusters.get(qmgr, frozenset())
        return sorted(x for x, clusters in self.clusters.items() if x != qmgr and clusters & joined)

    def with_channels_of(self, later: "SnapshotOutline") -> "SnapshotOutline":
        """Return this index of MQ names, with the channels and cluster members of `later`."""
        channels = {x: names for x, names in later.owners.items() if x[0] == "channel"}
        return replace(
            self,
            owners=_union_by_key(self.owners, channels),
            clusters=_union_by_key(self.clusters, later.clusters),
            receiving=_union_by_key(self.receiving, later.receiving),
            ends=self.ends | later.ends,
        )


def _union_by_key(
    one: Mapping[_Key, frozenset[str]], other: Mapping[_Key, frozenset[str]]
) -> dict[_Key, frozenset[str]]:
    """Merge two dicts of sets, taking the union where both have a key."""
    nobody: frozenset[str] = frozenset()
    return {x: one.get(x, nobody) | other.get(x, nobody) for x in (*one, *other)}


@dataclass(frozen=True, slots=True)
class ChangeTexts:
    """The MQSC and status text that some changes produce, and their other effects.

    Attributes:
        of_qmgr: the text for ingest, by queue manager.
        down: queue managers that are down, on which nothing is put.
        defining: queue managers whose text has commands, and not only channel status.
        channels: the channels whose status the texts show.
        consumers: (queue manager, queue) -> its new IPPROCS.
        commands: queue manager -> what an administrator runs there to make the changes.
        operations: the stops and starts of non-cluster channels, in order.
    """

    of_qmgr: Mapping[str, str]
    down: frozenset[str]
    defining: frozenset[str]
    channels: frozenset[str]
    consumers: Mapping[tuple[str, str], int]
    commands: Mapping[str, Sequence[str]]
    operations: Sequence[StatusChange] = ()


@dataclass(frozen=True, slots=True)
class _ChangeDraft:
    """The result of the changes so far. Most fields are as in `SnapshotOutline` or `ChangeTexts`.

    Attributes:
        lines: the text for ingest, by queue manager.
        shown: queue manager -> (channel, type, other end) -> the last status. Two statuses of one
            channel in a text would contradict each other.
        receivers: (queue manager, channel) -> the status that a change gave its CLUSRCVR.
    """

    owners: dict[tuple[str, str], frozenset[str]]
    senders: dict[tuple[str, str, str], tuple[str, str]]
    instances: dict[tuple[str, str], Instance]
    consumers: dict[tuple[str, str], int] = field(default_factory=dict)
    commands: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    lines: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    shown: dict[str, dict[tuple[str, str, str], str]] = field(
        default_factory=lambda: defaultdict(dict)
    )
    operations: list[StatusChange] = field(default_factory=list)
    ends: ChannelEnds = field(default_factory=dict)
    down: set[str] = field(default_factory=set)
    receivers: dict[tuple[str, str], str] = field(default_factory=dict)

    def define(self, change: DefinitionChange, qmgrs: Sequence[str]) -> None:
        """Add a what-if MQSC command to the queue managers' scripts; track where its object is."""
        for qmgr in qmgrs:
            self.lines[qmgr].append(change.text)
            self.commands[qmgr].append(self._runnable_command(change, qmgr))
            self._track_instance(change.command, qmgr)
        key = (change.command.kind, change.command.name)
        # A name does not show that a channel is a CLUSRCVR; see `with_channels_of`.
        is_receiver = change.command.attributes.get("CHLTYPE", "").upper() == "CLUSRCVR"
        owners = self.owners.get(key, frozenset())
        if key[0] not in _NAMED_KINDS or (key[0] == "channel" and (owners or not is_receiver)):
            return
        if change.command.verb == "DEFINE":
            self.owners[key] = owners.union(qmgrs)
        elif change.command.verb == "DELETE":
            self.owners[key] = owners.difference(qmgrs)

    def _runnable_command(self, change: DefinitionChange, qmgr: str) -> str:
        """Return a change's MQSC without passwords, adding CHLTYPE if ALTER CHANNEL lacks it."""
        command, text = change.command, without_passwords(change.text)
        is_receiver = qmgr in self.owners.get((command.kind, command.name), ())
        is_altered = (command.verb, command.kind) == ("ALTER", "channel")
        kind = "CLUSRCVR" if is_receiver else self.ends.get((qmgr, command.name), ("", ""))[0]
        if is_altered and kind and "CHLTYPE" not in command.attributes:
            return text.replace(")", f") CHLTYPE({kind})", 1)
        return text

    def _track_instance(self, command: Command, qmgr: str) -> None:
        """Track a QLOCAL's clustering and CLWLPRTY through a simulated DEFINE, ALTER or DELETE."""
        key, attributes = (qmgr, command.name), command.attributes
        if command.subtype != QueueType.QLOCAL:
            return
        instance = self.instances.pop(key, None)
        if command.verb == "DEFINE":
            instance = Instance(is_clustered=False, readers=instance.readers if instance else None)
        if instance is None or command.verb == "DELETE":
            return
        if clusters := [attributes[x] for x in ("CLUSTER", "CLUSNL") if x in attributes]:
            instance = replace(instance, is_clustered=any(x.strip("' ") for x in clusters))
        if attributes.get("CLWLPRTY", "").isdecimal():
            instance = replace(instance, priority=int(attributes["CLWLPRTY"]))
        self.instances[key] = instance

    def show(self, sender: str, channel: str, owner: str, status: str) -> None:
        """Record a CLUSSDR's simulated status as DISPLAY CHSTATUS text, to be ingested later.

        The status is RETRYING at best if the other end is down or stopped.
        """
        _, xmitq = self.senders.get((sender, channel, owner), ("", ""))
        is_closed = owner in self.down or self.receivers.get((owner, channel)) == "STOPPED"
        if is_closed and STATUS_TIERS[status] < STATUS_TIERS[_RETRYING]:
            status = _RETRYING
        self.senders[sender, channel, owner] = (status, xmitq)
        of_queue = f" XMITQ({xmitq})" if xmitq else ""
        body = f"CHANNEL({channel}) CHLTYPE(CLUSSDR)\nRQMNAME({owner}) STATUS({status}){of_queue}"
        self.shown[sender][channel, "CLUSSDR", owner] = _chstatus_output(body)


def build_change_texts(changes: Sequence[Change], outline: SnapshotOutline) -> ChangeTexts:
    """Turn what-if changes into MQSC and DISPLAY CHSTATUS text to ingest, per queue manager.

    Raises:
        NothingHitError: the snapshot has no such queue manager, channel or object.
    """
    draft = _ChangeDraft(
        dict(outline.owners), dict(outline.senders), dict(outline.instances), ends=outline.ends
    )
    # Each change sees the result of the earlier ones.
    now = replace(outline, owners=draft.owners, senders=draft.senders)
    for change in changes:
        if isinstance(change, DefinitionChange):
            draft.define(change, _target_qmgrs(change, now))
        elif isinstance(change, ChannelCommand):
            _set_channel_status(change, now, draft)
        elif isinstance(change, ConsumerChange):
            _set_consumers(change, now, draft)
        elif isinstance(change, OtherCommand):
            if change.on in ("", EVERYWHERE):
                raise _missing_qmgr_error(change.words)
            _require_qmgr(change.words, change.on, now)
            draft.lines[change.on].append(change.text)
            draft.commands[change.on].append(without_passwords(change.text))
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
        draft.consumers,
        dict(draft.commands),
        draft.operations,
    )


def _set_consumers(change: ConsumerChange, outline: SnapshotOutline, draft: _ChangeDraft) -> None:
    """Simulate stopping or starting a queue's readers, and AMQSCLM's CLWLPRTY updates if asked.

    AMQSCLM sets 0 where IPPROCS is 0, and 1 elsewhere. An instance with unknown IPPROCS is assumed
    to have a consumer, and one that has a consumer keeps a priority above 1.
    Source: IBM, "AMQSCLM: Design and Planning for using the sample".
    """
    hosts = sorted(qmgr for qmgr, queue in draft.instances if queue == change.queue)
    for qmgr in _consumer_hosts(change, hosts, outline):
        key = (qmgr, change.queue)
        readers = (draft.instances[key].readers or 1) if change.is_read else 0
        draft.instances[key] = replace(draft.instances[key], readers=readers)
        draft.consumers[key] = readers
    for qmgr in hosts if change.is_monitored else ():
        instance = draft.instances[qmgr, change.queue]
        is_active = instance.readers != 0
        if instance.is_clustered and is_active != (instance.priority > 0):
            alter = parse_change(commands.alter("QLOCAL", change.queue, CLWLPRTY=int(is_active)))
            draft.define(cast("DefinitionChange", alter), [qmgr])


def _consumer_hosts(
    change: ConsumerChange, hosts: list[str], outline: SnapshotOutline
) -> list[str]:
    """Return the queue managers on which a what-if stops or starts a queue's readers."""
    if change.on not in ("", EVERYWHERE):
        _require_qmgr(change.words, change.on, outline)
    if not hosts:
        raise NothingHitError(
            f"'{change.words}': no queue manager has a local queue {change.queue}. Name the QLOCAL "
            "that the applications read, not an alias. Names are case-sensitive"
        )
    if change.on in hosts:
        return [change.on]
    if change.on == EVERYWHERE or (not change.on and len(hosts) == 1):
        return hosts
    raise NothingHitError(
        f"'{change.words}': {change.queue} is a local queue on {', '.join(hosts)}. "
        "Specify ON and one of these names, or ON * for all of them"
    )


def _target_qmgrs(change: DefinitionChange, outline: SnapshotOutline) -> list[str]:
    """Return the queue managers for a what-if command: its ON clause, or its object's owners."""
    command = change.command
    kind = command.kind if command.kind in _NAMED_KINDS else ""
    owners = outline.owners.get((kind, command.name), frozenset())
    if kind == "channel":
        types = {qmgr: x[0] for (qmgr, name), x in outline.ends.items() if name == command.name}
        chltype = command.attributes.get("CHLTYPE", "").upper()
        owners |= {qmgr for qmgr, x in types.items() if chltype in ("", x)}
    if change.on and change.on != EVERYWHERE:
        _require_qmgr(change.words, change.on, outline)
        return [change.on]
    what = f"{command.kind} {command.name}".strip()
    if not kind or command.verb == "DEFINE":
        raise _missing_qmgr_error(change.words)
    if not owners:
        names = sorted(
            x for (its_kind, x), qmgrs in outline.owners.items() if its_kind == kind and qmgrs
        )
        hint = _suggest_names(names, command.name)
        raise NothingHitError(f"'{change.words}': no queue manager defines {what}. {hint}")
    if len(owners) > 1 and change.on != EVERYWHERE:
        raise NothingHitError(
            f"'{change.words}': {what} is defined on {', '.join(sorted(owners))}. "
            "Add ON and one of these names, or ON * for all of them"
        )
    return sorted(owners)


def _missing_qmgr_error(change: str) -> NothingHitError:
    """Build the error for a what-if command that needs ON and a queue manager's name."""
    return NothingHitError(
        f"'{change}' does not name a queue manager: add ON and its name, as in ON QM1"
    )


def _set_channel_status(
    change: ChannelCommand, outline: SnapshotOutline, draft: _ChangeDraft
) -> None:
    """Record in `draft` the statuses that a simulated STOP or START CHANNEL leaves."""
    if change.on:
        _require_qmgr(change.words, change.on, outline)
    is_clustered = ("channel", change.channel) in outline.owners
    if _set_message_channel(change, outline, draft) and (change.on or not is_clustered):
        return
    ends = _receiver_hosts(change, outline)
    qmgrs = set()
    for owner in ends:
        if change.on == owner:
            _set_receiver_status(change, owner, outline, draft)
            qmgrs.add(owner)
        for sender in outline.cluster_peers(owner):
            if change.on in ("", sender):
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
        f"channel {change.channel}. {_suggest_names(sorted(names), change.channel)}"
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
    _require_qmgr(change.words, change.qmgr, outline)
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
    _require_qmgr(change.words, change.qmgr, outline)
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


def _require_qmgr(change: str, qmgr: str, outline: SnapshotOutline) -> None:
    """Raise NothingHitError if a change names a queue manager that is not in the snapshot."""
    if qmgr not in outline.qmgrs:
        hint = _suggest_names(sorted(outline.qmgrs), qmgr)
        raise NothingHitError(f"'{change}': there is no queue manager {qmgr}. {hint}")


def _suggest_names(names: Iterable[str], missing: str) -> str:
    """Return an error hint for an unknown MQ name: the name in another case, or some that exist."""
    near = near_names(missing, list(names))
    hint = "Names are case-sensitive, and lower-case names need quotes"
    return f"{hint}. Available: {near}" if near else "The snapshot has none"


def channel_commands_in(scripts: Iterable[FileReading]) -> Iterator[ChannelCommand]:
    """Yield the STOP and START CHANNEL commands of scripts as changes. Ingest skips them.

    Raises:
        IngestError: a script has such commands, but names no queue manager.
        UnknownChangeError: one cannot be parsed.
    """
    for reading in scripts:
        if not reading.states and not OPERATING.isdisjoint(reading.needless):
            raise IngestError(
                f"{reading.source} stops or starts channels but names no queue manager. Add this "
                "as its first line: 'Starting MQSC for queue manager NAME.'"
            )
        for state in reading.states:
            for script in state.operated:
                # Only commands for MQTT channels state a CHLTYPE.
                if "CHLTYPE" not in script.text.upper():
                    change = parse_change(script.text.replace("+QMNAME+", state.qmgr))
                    if isinstance(change, ChannelCommand):
                        yield replace(change, on=change.on or state.qmgr)


def is_channel_in_snapshot(change: ChannelCommand, outline: SnapshotOutline) -> bool:
    """Return whether a STOP or START CHANNEL names a message channel that the snapshot has."""
    try:
        build_change_texts([change], outline)
    except NothingHitError:
        return False
    return True
