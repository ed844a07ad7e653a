"""Turn changes into the MQSC and channel status that ingest reads."""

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
    ChannelState,
    ConsumerChange,
    DefinitionChange,
    OtherCommand,
    QmgrDown,
    QmgrUp,
    understood,
)
from clwl_spark.paths.network import Network
from clwl_spark.rows import Row
from clwl_spark.snapshots.snapshot import Snapshot, every_row
from clwl_spark.tables import MESSAGE_CHANNEL_STATUS, MESSAGE_CHANNELS
from clwl_spark.tables import columns as c

# MERGED message_channels:
# Stop and start sender, server, receiver and requester channels in a snapshot.
#
# A change to one end, or to its queue manager, also sets the status that the other end would show.


SENDING: Final = ("SDR", "SVR")
_SENDER_STATUS: Final = {
    **{("STOPPED", tier): "RETRYING" for tier in range(1, TIER_OF_WAITING)},
    ("RUNNING", TIER_OF_WAITING): "RUNNING",
}
"""(new status of the receiving side, tier of the sender's status) -> the sender's new status."""

ChannelEnds = dict[tuple[str, str], tuple[str, str]]
"""(queue manager, channel) -> its CHLTYPE and XMITQ."""


class Operation(NamedTuple):
    """A new status of a channel, or of the whole queue manager if `channel` is blank.

    `other` restricts it to the instances that are connected to that queue manager.
    """

    qmgr: str
    channel: str
    status: str
    other: str = ""


def channel_ends(snapshot: Snapshot) -> ChannelEnds:
    """Return the message channels that the snapshot has a definition or a status of."""
    columns = (c.QMGR, c.CHANNEL, c.CHLTYPE, c.XMITQ)
    return {
        (qmgr, channel): (kind, xmitq or "")
        for table in (MESSAGE_CHANNEL_STATUS, MESSAGE_CHANNELS)
        for qmgr, channel, kind, xmitq in snapshot.distinct(table.name, columns)
    }


def operated(snapshot: Snapshot, operations: Sequence[Operation]) -> Snapshot:
    """Return the snapshot with the statuses that the operations leave."""
    if not operations or not (ends := channel_ends(snapshot)):
        return snapshot
    network, table = Network(snapshot), MESSAGE_CHANNEL_STATUS.name
    senders = {x: network.other_end(x[0], y[1], "") for x, y in ends.items() if y[0] in SENDING}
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
        for key in (x for x, to in senders.items() if to == qmgr and channel in ("", x[1])):
            tier = max((STATUS_TIERS.get(x[c.STATUS], 1) for x in statuses[key]), default=1)
            if other in ("", key[0]) and (new := _SENDER_STATUS.get((status, tier))):
                set_status(key, new)
    return snapshot.replacing(table, every_row, (x for own in statuses.values() for x in own))


# MERGED change_mqsc:
# Turn changes into text that ingest reads: MQSC, and DISPLAY CHSTATUS output for channels.


_Key = TypeVar("_Key")
_RETRYING: Final = "RETRYING"
_NAMED_KINDS: Final = {"queue": "queue", "channel": "channel", "topic": "topic", "sub": "sub"}


class NothingHitError(InputError):
    """A change of something that the snapshot does not have, or that is so already."""


@dataclass(frozen=True, slots=True)
class Instance:
    """A local queue: whether it is in a cluster, its CLWLPRTY, and its IPPROCS if known."""

    is_clustered: bool = True
    priority: int = 0
    readers: int | None = None


@dataclass(frozen=True, slots=True)
class SnapshotOutline:
    """What a snapshot has, as far as changes need to know it.

    Attributes:
        qmgrs: queue managers with rows of their own.
        owners: ("queue", name), ("channel", name) or ("topic", name) -> queue managers that
            define it; of channels, those whose CLUSRCVR it is.
        clusters: queue manager -> clusters that it is in.
        senders: (queue manager, channel, other end) -> status and transmission queue of the
            CLUSSDR, where they are known.
        receiving: (queue manager, channel) -> other ends of the CLUSRCVR's instances; '' = not
            known.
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

    def see(self, qmgr: str) -> list[str]:
        """The queue managers that share a cluster with one."""
        own = self.clusters.get(qmgr, frozenset())
        return sorted(x for x, clusters in self.clusters.items() if x != qmgr and clusters & own)

    def with_channels_of(self, later: "SnapshotOutline") -> "SnapshotOutline":
        """The same, and the channels and the members of clusters of a later state as well."""
        channels = {x: names for x, names in later.owners.items() if x[0] == "channel"}
        return replace(
            self,
            owners=_joined(self.owners, channels),
            clusters=_joined(self.clusters, later.clusters),
            receiving=_joined(self.receiving, later.receiving),
            ends=self.ends | later.ends,
        )


def _joined(
    one: Mapping[_Key, frozenset[str]], other: Mapping[_Key, frozenset[str]]
) -> dict[_Key, frozenset[str]]:
    nobody: frozenset[str] = frozenset()
    return {x: one.get(x, nobody) | other.get(x, nobody) for x in (*one, *other)}


@dataclass(frozen=True, slots=True)
class ChangeTexts:
    """What changes come to.

    Attributes:
        of_qmgr: queue manager -> its text.
        down: queue managers that are down, on which nothing is put.
        defining: queue managers whose text has commands, and not only channel status.
        channels: the channels whose status the texts show.
        consumers: (queue manager, queue) -> its new IPPROCS.
        commands: queue manager -> what an administrator runs there to make the changes.
        operations: what happens to the channels that are not cluster channels, in order.
    """

    of_qmgr: Mapping[str, str]
    down: frozenset[str]
    defining: frozenset[str]
    channels: frozenset[str]
    consumers: Mapping[tuple[str, str], int]
    commands: Mapping[str, Sequence[str]]
    operations: Sequence[Operation] = ()


@dataclass(frozen=True, slots=True)
class _ChangeDraft:
    """What the changes up to one come to; each adds to it.

    Attributes:
        owners: as `SnapshotOutline.owners`; of queues, topics and new CLUSRCVRs after the changes.
        senders: as `SnapshotOutline.senders`, after the changes.
        lines: queue manager -> its commands.
        shown: queue manager -> (channel, type, other end) -> the last status: a text that has
            two of one channel contradicts itself.
        down: queue managers that have ended.
        receivers: (queue manager, channel) -> the status that a change gave its CLUSRCVR.
        instances: as `SnapshotOutline.instances`, after the changes.
        consumers: as in `ChangeTexts`.
        commands: as in `ChangeTexts`.
        operations: as in `ChangeTexts`.
        ends: as in `SnapshotOutline`.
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
    operations: list[Operation] = field(default_factory=list)
    ends: ChannelEnds = field(default_factory=dict)
    down: set[str] = field(default_factory=set)
    receivers: dict[tuple[str, str], str] = field(default_factory=dict)

    def define(self, change: DefinitionChange, places: Sequence[str]) -> None:
        """A command on some queue managers; those after it find what it defines or deletes."""
        for qmgr in places:
            self.lines[qmgr].append(change.text)
            self.commands[qmgr].append(self._runnable(change, qmgr))
            self._track_instance(change.command, qmgr)
        key = (_NAMED_KINDS.get(change.command.kind, ""), change.command.name)
        # A CLUSRCVR is one by more than its name: `SnapshotOutline.with_channels_of`.
        is_receiver = change.command.attributes.get("CHLTYPE", "").upper() == "CLUSRCVR"
        owners = self.owners.get(key, frozenset())
        if not key[0] or (key[0] == "channel" and (owners or not is_receiver)):
            return
        if change.command.verb == "DEFINE":
            self.owners[key] = owners.union(places)
        elif change.command.verb == "DELETE":
            self.owners[key] = owners.difference(places)

    def _runnable(self, change: DefinitionChange, qmgr: str) -> str:
        """Return the command to copy. A what-if may omit CHLTYPE, but runmqsc requires it."""
        command, text = change.command, without_passwords(change.text)
        is_receiver = qmgr in self.owners.get((command.kind, command.name), ())
        is_altered = (command.verb, command.kind) == ("ALTER", "channel")
        kind = "CLUSRCVR" if is_receiver else self.ends.get((qmgr, command.name), ("", ""))[0]
        if is_altered and kind and "CHLTYPE" not in command.attributes:
            return text.replace(")", f") CHLTYPE({kind})", 1)
        return text

    def _track_instance(self, command: Command, qmgr: str) -> None:
        """Keep `instances` current, for later changes to the queue's consumers."""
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
        """A CLUSSDR's status as DISPLAY CHSTATUS shows it; none runs to what is down or stopped."""
        _, xmitq = self.senders.get((sender, channel, owner), ("", ""))
        is_closed = owner in self.down or self.receivers.get((owner, channel)) == "STOPPED"
        if is_closed and STATUS_TIERS[status] < STATUS_TIERS[_RETRYING]:
            status = _RETRYING
        self.senders[sender, channel, owner] = (status, xmitq)
        of_queue = f" XMITQ({xmitq})" if xmitq else ""
        body = f"CHANNEL({channel}) CHLTYPE(CLUSSDR)\nRQMNAME({owner}) STATUS({status}){of_queue}"
        self.shown[sender][channel, "CLUSSDR", owner] = _status(body)


def texts_of(changes: Sequence[Change], known: SnapshotOutline) -> ChangeTexts:
    """The texts of changes, in their order.

    Args:
        changes: what is said.
        known: the snapshot.

    Raises:
        NothingHitError: the snapshot has no such queue manager, channel or object.
    """
    written = _ChangeDraft(
        dict(known.owners), dict(known.senders), dict(known.instances), ends=known.ends
    )
    # Each change finds what those before it left.
    now = replace(known, owners=written.owners, senders=written.senders)
    for change in changes:
        if isinstance(change, DefinitionChange):
            written.define(change, _places(change, now))
        elif isinstance(change, ChannelState):
            _set_channel(change, now, written)
        elif isinstance(change, ConsumerChange):
            _set_consumers(change, now, written)
        elif isinstance(change, OtherCommand):
            if change.on in ("", EVERYWHERE):
                raise _needs_qmgr(change.words)
            _check_qmgr(change.words, change.on, now)
            written.lines[change.on].append(change.text)
            written.commands[change.on].append(without_passwords(change.text))
        elif isinstance(change, QmgrUp):
            _start(change, now, written)
        else:
            _end(change, now, written)
    defining = frozenset(written.lines)
    for qmgr, statuses in written.shown.items():
        written.lines[qmgr] += statuses.values()
    texts = {
        qmgr: f"Starting MQSC for queue manager {qmgr}.\n" + "".join(f"{x}\n" for x in own)
        for qmgr, own in written.lines.items()
    }
    channels = frozenset(key[0] for shown in written.shown.values() for key in shown)
    down = frozenset(written.down)
    return ChangeTexts(
        texts,
        down,
        defining,
        channels,
        written.consumers,
        dict(written.commands),
        written.operations,
    )


def _set_consumers(change: ConsumerChange, known: SnapshotOutline, written: _ChangeDraft) -> None:
    """Stop or start a queue's consumers, and set CLWLPRTY on all its hosts as AMQSCLM would.

    AMQSCLM sets 0 where IPPROCS is 0, and 1 elsewhere. An instance with unknown IPPROCS is assumed
    to have a consumer, and one that has a consumer keeps a priority above 1.
    Source: IBM, "AMQSCLM: Design and Planning for using the sample".
    """
    hosts = sorted(qmgr for qmgr, queue in written.instances if queue == change.queue)
    for qmgr in _consumer_hosts(change, hosts, known):
        key = (qmgr, change.queue)
        readers = (written.instances[key].readers or 1) if change.is_read else 0
        written.instances[key] = replace(written.instances[key], readers=readers)
        written.consumers[key] = readers
    for qmgr in hosts if change.is_monitored else ():
        instance = written.instances[qmgr, change.queue]
        is_active = instance.readers != 0
        if instance.is_clustered and is_active != (instance.priority > 0):
            alter = understood(commands.alter("QLOCAL", change.queue, CLWLPRTY=int(is_active)))
            written.define(cast("DefinitionChange", alter), [qmgr])


def _consumer_hosts(change: ConsumerChange, hosts: list[str], known: SnapshotOutline) -> list[str]:
    """Select the hosts that a change of consumers is for."""
    if change.on not in ("", EVERYWHERE):
        _check_qmgr(change.words, change.on, known)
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


def _places(change: DefinitionChange, known: SnapshotOutline) -> list[str]:
    """The queue managers that a definition is for: those named, or the object's one owner."""
    command = change.command
    kind = _NAMED_KINDS.get(command.kind, "")
    owners = known.owners.get((kind, command.name), frozenset())
    if kind == "channel":
        types = {qmgr: x[0] for (qmgr, name), x in known.ends.items() if name == command.name}
        wanted = command.attributes.get("CHLTYPE", "").upper()
        owners |= {qmgr for qmgr, x in types.items() if wanted in ("", x)}
    if change.on and change.on != EVERYWHERE:
        _check_qmgr(change.words, change.on, known)
        return [change.on]
    what = f"{command.kind} {command.name}".strip()
    if not kind or command.verb == "DEFINE":
        raise _needs_qmgr(change.words)
    if not owners:
        names = sorted(
            x for (its_kind, x), qmgrs in known.owners.items() if its_kind == kind and qmgrs
        )
        raise NothingHitError(
            f"'{change.words}': no queue manager defines {what}. {_listed(names, command.name)}"
        )
    if len(owners) > 1 and change.on != EVERYWHERE:
        raise NothingHitError(
            f"'{change.words}': {what} is defined on {', '.join(sorted(owners))}. "
            "Add ON and one of these names, or ON * for all of them"
        )
    return sorted(owners)


def _needs_qmgr(words: str) -> NothingHitError:
    return NothingHitError(
        f"'{words}' does not name a queue manager: add ON and its name, as in ON QM1"
    )


def _set_channel(change: ChannelState, known: SnapshotOutline, written: _ChangeDraft) -> None:
    """What an operator's STOP or START makes of channels, on one queue manager or on all."""
    if change.on:
        _check_qmgr(change.words, change.on, known)
    is_clustered = ("channel", change.channel) in known.owners
    if _set_message_channel(change, known, written) and (change.on or not is_clustered):
        return
    ends = _ends(change, known)
    places = set()
    for owner in ends:
        if change.on == owner:
            _set_receiver(change, owner, known, written)
            places.add(owner)
        for sender in known.see(owner):
            if change.on in ("", sender):
                written.show(sender, change.channel, owner, change.status)
                places.add(sender)
    for qmgr in places:
        written.commands[qmgr].append(channel_command(change))
    if not places:
        who = change.on or "no queue manager"
        verb = "shares no cluster" if change.on else "shares a cluster"
        raise NothingHitError(
            f"'{change.words}': {who} {verb} with {', '.join(ends)}, so there is no channel "
            f"{change.channel} to it. Check the channel name, and the queue manager after ON"
        )


def _set_message_channel(
    change: ChannelState, known: SnapshotOutline, written: _ChangeDraft
) -> bool:
    """Stop or start a channel outside the clusters, and return whether there is one.

    Without ON, the sending end is meant if the snapshot has it.
    """
    ends = {x: y for (x, name), y in known.ends.items() if name == change.channel}
    ends = {x: y for x, y in ends.items() if change.on in ("", x)}
    for qmgr, (_, xmitq) in ({x: y for x, y in ends.items() if y[0] in SENDING} or ends).items():
        written.operations.append(Operation(qmgr, change.channel, change.status, change.to))
        written.commands[qmgr].append(channel_command(change))
        # A sender disables gets from its transmission queue when it stops, and enables them again.
        if change.status == "RUNNING" and (qmgr, xmitq) in known.unreadable:
            written.lines[qmgr].append(commands.alter("QLOCAL", xmitq, GET=True))
    return bool(ends)


def channel_command(change: ChannelState) -> str:
    """Return the START or STOP CHANNEL command of a change."""
    if change.status == "RUNNING":
        return commands.start_channel(change.channel)
    return commands.stop_channel(change.channel, to=change.to, status=change.status)


def _ends(change: ChannelState, known: SnapshotOutline) -> list[str]:
    """The queue managers that have the CLUSRCVR; with TO that one alone."""
    owners = known.owners.get(("channel", change.channel), frozenset())
    ends = sorted(x for x in owners if change.to in ("", x))
    if ends:
        return ends
    if hosts := sorted(qmgr for qmgr, name in known.ends if name == change.channel):
        raise NothingHitError(
            f"'{change.words}': channel {change.channel} is defined on {', '.join(hosts)}. "
            "Specify one of these after ON"
        )
    names = {name for kind, name in known.owners if kind == "channel"} | {x for _, x in known.ends}
    raise NothingHitError(
        f"'{change.words}': no queue manager{f' named {change.to}' if change.to else ''} has the "
        f"channel {change.channel}. {_listed(sorted(names), change.channel)}"
    )


def _set_receiver(
    change: ChannelState, owner: str, known: SnapshotOutline, written: _ChangeDraft
) -> None:
    """A CLUSRCVR stopped where it is defined: whoever sends over it has to try again.

    A CLUSSDR that is stopped, or the like, stays so, also when the CLUSRCVR is started.
    """
    written.receivers[owner, change.channel] = change.status
    senders = known.see(owner)
    own = f"CHANNEL({change.channel}) CHLTYPE(CLUSRCVR)"
    for other in sorted(known.receiving.get((owner, change.channel), frozenset()).union(senders)):
        body = f"{own}\nRQMNAME({other or ' '}) STATUS({change.status})"
        written.shown[owner][change.channel, "CLUSRCVR", other] = _status(body)
    status = _RETRYING if change.status == "STOPPED" else change.status
    for sender in senders:
        if _tier(known, sender, change.channel, owner) <= STATUS_TIERS[_RETRYING]:
            written.show(sender, change.channel, owner, status)


def _end(change: QmgrDown, known: SnapshotOutline, written: _ChangeDraft) -> None:
    """A queue manager that ends: nothing is put there, and channels to it are tried again."""
    _check_qmgr(change.words, change.qmgr, known)
    written.down.add(change.qmgr)
    written.operations.append(Operation(change.qmgr, "", "STOPPED"))
    written.commands[change.qmgr].append(f"* in a shell: endmqm {change.qmgr}")
    channels = sorted(
        name for (kind, name), owners in known.owners.items()
        if kind == "channel" and change.qmgr in owners
    )  # fmt: skip
    for sender in known.see(change.qmgr):
        for channel in channels:
            if _tier(known, sender, channel, change.qmgr) < STATUS_TIERS[_RETRYING]:
                written.show(sender, channel, change.qmgr, _RETRYING)


def _start(change: QmgrUp, known: SnapshotOutline, written: _ChangeDraft) -> None:
    """Start a queue manager: the channels that retry connect to it, and stopped ones stay so."""
    _check_qmgr(change.words, change.qmgr, known)
    written.down.discard(change.qmgr)
    written.operations.append(Operation(change.qmgr, "", "RUNNING"))
    written.commands[change.qmgr].append(f"* in a shell: strmqm {change.qmgr}")
    for (sender, channel, owner), (status, _) in [*written.senders.items()]:
        if (owner, status) == (change.qmgr, _RETRYING):
            written.show(sender, channel, owner, "RUNNING")


def _tier(known: SnapshotOutline, sender: str, channel: str, owner: str) -> int:
    """The tier of a CLUSSDR's status; 0 = it has none."""
    status, _ = known.senders.get((sender, channel, owner), ("", ""))
    return STATUS_TIERS.get(status, 0)


def _status(body: str) -> str:
    shown = "\n".join(f"   {line}" for line in body.splitlines())
    return f"AMQ8417I: Display Channel Status details.\n{shown}"


def _check_qmgr(words: str, qmgr: str, known: SnapshotOutline) -> None:
    if qmgr not in known.qmgrs:
        raise NothingHitError(
            f"'{words}': there is no queue manager {qmgr}. {_listed(sorted(known.qmgrs), qmgr)}"
        )


def _listed(names: Iterable[str], wanted: str) -> str:
    """Suggest the same name in another letter case, or else the first few names."""
    near = near_names(wanted, list(names))
    hint = "Names are case-sensitive, and lower-case names need quotes"
    return f"{hint}. Available: {near}" if near else "The snapshot has none"


# MERGED script_channels:
# Channels that scripts stop and start: no definition changes by it, so ingest passes it over.


def channel_states(scripts: Iterable[FileReading]) -> Iterator[ChannelState]:
    """STOP and START CHANNEL of scripts as changes, each on the queue manager of its script.

    Raises:
        IngestError: a script has them, and names no queue manager.
        UnknownChangeError: one is not understood.
    """
    for reading in scripts:
        if not reading.states and not OPERATING.isdisjoint(reading.needless):
            raise IngestError(
                f"{reading.source} stops or starts channels but names no queue manager. Add this "
                "as its first line: 'Starting MQSC for queue manager NAME.'"
            )
        for state in reading.states:
            for script in state.operated:
                # Only of MQTT channels is the type said.
                if "CHLTYPE" not in script.text.upper():
                    change = understood(script.text.replace("+QMNAME+", state.qmgr))
                    if isinstance(change, ChannelState):
                        yield replace(change, on=change.on or state.qmgr)


def is_known(change: ChannelState, known: SnapshotOutline) -> bool:
    """Return whether the snapshot has the channel. Scripts also start others, such as SVRCONNs."""
    try:
        texts_of([change], known)
    except NothingHitError:
        return False
    return True
