"""Simulate how events and time change a cluster's repositories."""

import heapq
from collections import deque
from collections.abc import Callable, Iterator
from copy import deepcopy
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from clwl_spark.analyses.repository.model import (
    CacheRecord,
    Cluster,
    Event,
    EventKind,
    Interest,
    Key,
    Message,
    MessageKind,
    Node,
    Periods,
    RecordKind,
    RepositoryError,
    Story,
    UnknownReason,
    arm,
    send,
    targets,
)

# MERGED delivery:
# What repositories do with what they are sent. No Spark.
#
# Source: Hughson's deck, "WMQ Cluster Architecture" (steps 1 to 11), "First MQOPEN of a Queue",
# "Cluster Topics". Choices where it is silent:
# - Of the two full repositories that an owner publishes to, the first passes the record on to all
#   others (step 9); a full repository that owns the object tells all others itself.
# - Each of the two full repositories that a queue manager subscribed with tells it of a change.
# - One message carries one record. A subscription that nothing matches gets no answer, and stays.
# - A partial repository passes over what it has not asked for and what nobody tells to all.
# - A queue manager that joins or refreshes is told of all full repositories by each of its two, and
#   in a publish/subscribe cluster of every queue manager and topic. So is one that publishes to a
#   full repository which forgot it by its own REFRESH CLUSTER, and could tell it nothing until
# then.


def deliver(cluster: Cluster) -> None:
    """Deliver what is on the wire, and what comes of it; what is for a stopped one waits there.

    What has no channel that runs waits where it is.
    """
    while cluster.wire:
        message = cluster.wire.popleft()
        node = cluster.nodes[message.to]
        if node.ended is not None:
            continue
        if is_cut(cluster, message.sender, message.to):
            cluster.held.append(message)
        elif node.up:
            _receive(cluster, node, message)
        else:
            node.inbox.append(message)


def is_cut(cluster: Cluster, one: str, other: str) -> bool:
    """Whether no channel runs between two queue managers, given by QMID."""
    pair = frozenset((one, other))
    return pair in cluster.cut or pair in cluster.strangers


def publish(cluster: Cluster, owner: Node, record: CacheRecord) -> None:
    """An owner tells of one of its objects: two full repositories, or as one all the others."""
    if owner.full:
        for other in cluster.full_repositories(but=owner):
            send(cluster, MessageKind.BETWEEN_FULL, (owner, other), record)
        _notify(cluster, owner, record)
        return
    for position, full in enumerate(targets(cluster, owner)):
        cluster.sent[MessageKind.PUBLICATION] += 1
        message = Message(
            MessageKind.PUBLICATION, owner.qmid, full.qmid, record, pass_on=position == 0
        )
        cluster.wire.append(message)


def subscribe(cluster: Cluster, node: Node, want: Interest) -> None:
    """Ask the two full repositories for an object, now and whenever it changes."""
    node.wants[want] = cluster.now
    arm(cluster, node, want, cluster.now + cluster.periods.resubscribe)
    for full in targets(cluster, node):
        send(cluster, MessageKind.SUBSCRIPTION, (node, full), want)


def forget(node: Node, key: Key, why: UnknownReason, cluster: Cluster) -> None:
    """Take an object out of what a queue manager knows."""
    del node.cache[key]
    del node.learned[key]
    node.forgotten[key] = (why, cluster.now)


def _receive(cluster: Cluster, node: Node, message: Message) -> None:
    """One message at a queue manager that runs."""
    sender = cluster.nodes[message.sender]
    if message.kind is MessageKind.REMOVAL:
        remove_owner(cluster, node, *message.body)
    elif message.kind is MessageKind.SUBSCRIPTION:
        _answer(cluster, node, sender, message.body)
    else:
        _learn(cluster, node, sender, message)


def _answer(cluster: Cluster, full: Node, sender: Node, want: Interest) -> None:
    """A full repository notes a subscription and answers with what it knows of it.

    That something was deleted is told as well: after its own REFRESH CLUSTER it could tell nobody
    of it, since it had forgotten who had asked.
    """
    if not full.full:
        return
    full.subscribers.setdefault(want, {})[sender.qmid] = cluster.now
    keys = [Key(*want, owner) for owner in cluster.nodes if owner != sender.qmid]
    for records in (full.own, full.cache, full.deleted):
        for key in filter(records.__contains__, keys):
            send(cluster, MessageKind.ANSWER, (full, sender), records[key])


def _learn(cluster: Cluster, node: Node, sender: Node, message: Message) -> None:
    """A record at a queue manager: it keeps news, and as a full repository passes it on."""
    record: CacheRecord = message.body
    direct = node.full and message.kind is MessageKind.PUBLICATION
    is_member = sender.qmid in _members(cluster, node)
    if direct:
        node.members[sender.qmid] = cluster.now
    if _concerns_nobody(node, record) or _is_left_over(node, sender, message):
        return
    cached = node.cache.get(record.key) or node.deleted.get(record.key)
    if cached is None or record.order > cached.order:
        _take_news(cluster, node, message)
    if direct:
        _greet(
            cluster,
            node,
            sender,
            is_known=is_member or sender.full,
            arrives=_arrives(record, cached),
        )


def _greet(cluster: Cluster, node: Node, sender: Node, *, is_known: bool, arrives: bool) -> None:
    """A full repository tells who publishes to it what it is to know."""
    if arrives:
        _welcome(cluster, node, sender)
    elif not is_known:
        _introduce(cluster, node, sender)


def _concerns_nobody(node: Node, record: CacheRecord) -> bool:
    """Whether a record is about an own object, or of an owner removed by RESET CLUSTER."""
    owner = record.key.owner
    return owner == node.qmid or record.incarnation <= node.removed.get(owner, 0)


def _is_left_over(node: Node, sender: Node, message: Message) -> bool:
    """Whether a partial repository is told what it asked for before its REFRESH CLUSTER.

    What waited for a full repository that was stopped is answered late. Kept, such a record would
    be told of no more: its subscription went with the REFRESH.
    """
    record: CacheRecord = message.body
    if node.full or record.wanted_by() in node.wants or record.key in node.cache:
        return False
    if record.key.kind is RecordKind.QUEUE:
        return True
    told_to_all = record.key.kind is RecordKind.TOPIC or is_full_repository(record)
    return not told_to_all and not sender.knows_topics()


def _take_news(cluster: Cluster, node: Node, message: Message) -> None:
    """News at a queue manager, kept and passed on, or followed up with a question."""
    record: CacheRecord = message.body
    first_topic = record.key.kind is RecordKind.TOPIC and not node.knows_topics()
    cached = node.cache.get(record.key)
    _keep(cluster, node, record)
    if not node.full:
        _find_owner(cluster, node, record)
        return
    _pass_on(cluster, node, message)
    if first_topic and not record.deleted:
        introduce_all(cluster, node)
    # Those who were told of a full repository are told that it is none any more.
    _notify(cluster, node, record, to_all=cached is not None and is_full_repository(cached))


def _keep(cluster: Cluster, node: Node, record: CacheRecord) -> None:
    """Hold the news; a deletion is held as such, so that older news do not bring it back."""
    if record.deleted:
        node.deleted[record.key] = record
        node.cache.pop(record.key, None)
        node.learned.pop(record.key, None)
        node.forgotten.pop(record.key, None)
        return
    node.deleted.pop(record.key, None)
    node.forgotten.pop(record.key, None)
    node.cache[record.key] = record
    node.had_topics |= record.key.kind is RecordKind.TOPIC
    node.learned.setdefault(record.key, cluster.now)
    arm(cluster, node, record.key, record.expires(cluster.periods))


def _pass_on(cluster: Cluster, full: Node, message: Message) -> None:
    """What an owner published goes to the other full repositories."""
    if not message.pass_on:
        return
    for other in cluster.full_repositories(but=full):
        send(cluster, MessageKind.BETWEEN_FULL, (full, other), message.body)


def _notify(cluster: Cluster, full: Node, record: CacheRecord, *, to_all: bool = False) -> None:
    """Tell those who turn to this full repository and care for the object, or all of them."""
    for node in list(_interested(cluster, full, record, to_all=to_all)):
        if node.qmid != record.key.owner and not node.full and node.ended is None:
            send(cluster, MessageKind.NOTICE, (full, node), record)


def _interested(
    cluster: Cluster, full: Node, record: CacheRecord, *, to_all: bool
) -> Iterator[Node]:
    """Subscribers; for topics, full repositories and in pub/sub clusters all its members.

    Those who were told of a queue manager by reason of a topic are told of it when that is gone,
    too: that it has left, above all. A partial repository passes over what it does not hold.
    Those who have not renewed for too long are not among them.
    """
    oldest = cluster.now - cluster.periods.expiry
    subscribers = full.subscribers.get(record.wanted_by(), {})
    renewed = [qmid for qmid, at in subscribers.items() if at > oldest]
    is_qmgr = record.key.kind is RecordKind.QMGR
    if (
        to_all
        or record.key.kind is RecordKind.TOPIC
        or is_full_repository(record)
        or (is_qmgr and full.had_topics)
    ):
        renewed += _members(cluster, full)
    return (cluster.nodes[qmid] for qmid in dict.fromkeys(renewed))


def _members(cluster: Cluster, full: Node) -> list[str]:
    """QMIDs of those who published to a full repository, not too long ago."""
    oldest = cluster.now - cluster.periods.expiry
    return [qmid for qmid, at in full.members.items() if at > oldest]


def _find_owner(cluster: Cluster, node: Node, record: CacheRecord) -> None:
    """A partial repository that knows an object needs a channel to its owner, if necessary.

    Of an owner that is no full repository any more it was told as one; now it has to ask.
    """
    if record.deleted:
        return
    if record.key.kind is RecordKind.QMGR:
        known = is_full_repository(record) or node.knows_topics() or not _uses(node, record)
    else:
        known = any(
            x.kind is RecordKind.QMGR and x.owner == record.key.owner
            for x in (*node.cache, *node.own)
        )
    want = Interest(RecordKind.QMGR, record.qmgr)
    if not known and want not in node.wants:
        subscribe(cluster, node, want)


def _uses(node: Node, owner: CacheRecord) -> bool:
    """Whether a queue manager has asked for an object of another one."""
    own = (x for x in node.cache if x.owner == owner.key.owner and x.kind is not RecordKind.QMGR)
    return any(Interest(x.kind, x.name) in node.wants for x in own)


def _arrives(record: CacheRecord, cached: CacheRecord | None) -> bool:
    """Whether a publication is that of a queue manager that joins or has refreshed."""
    if record.key.kind is not RecordKind.QMGR or record.deleted:
        return False
    return record.version == 1 if cached is None else record.incarnation > cached.incarnation


def _welcome(cluster: Cluster, full: Node, newcomer: Node) -> None:
    """Tell a queue manager that joins or has refreshed what it needs from the start.

    Queue managers (QMGR) sort before topics, so that nobody has to ask for a topic's owner.
    """
    for wanted in full.subscribers.values():
        wanted.pop(newcomer.qmid, None)
    _introduce(cluster, full, newcomer)


def _introduce(cluster: Cluster, full: Node, newcomer: Node) -> None:
    """Tell a queue manager what is told to all."""
    everything = full.knows_topics()
    for record in sorted(full.all_known(), key=lambda record: record.key):
        pushed = everything and record.key.kind is not RecordKind.QUEUE
        if record.key.owner != newcomer.qmid and (pushed or is_full_repository(record)):
            send(cluster, MessageKind.WELCOME, (full, newcomer), record)


def is_full_repository(record: CacheRecord) -> bool:
    """Whether it is the record of a full repository."""
    return record.key.kind is RecordKind.QMGR and record.attributes.get("qmtype") == "REPOS"


def introduce_all(cluster: Cluster, full: Node) -> None:
    """The first topic: from now on every queue manager knows every other one."""
    qmgrs = [
        x for x in full.all_known() if x.key.kind is RecordKind.QMGR and not is_full_repository(x)
    ]
    for qmid in full.members:
        for record in qmgrs:
            member = cluster.nodes[qmid]
            if record.key.owner != qmid and member.ended is None and not member.full:
                send(cluster, MessageKind.NOTICE, (full, member), record)


def remove_owner(cluster: Cluster, node: Node, owner: str, incarnation: int) -> None:
    """Forget everything that an owner has up to an incarnation, and what it subscribed to."""
    node.removed[owner] = max(incarnation, node.removed.get(owner, 0))
    for key in [key for key in node.cache if key.owner == owner]:
        if node.cache[key].incarnation <= incarnation:
            forget(node, key, UnknownReason.RESET, cluster)
    node.members.pop(owner, None)
    for wanted in node.subscribers.values():
        wanted.pop(owner, None)


# MERGED renewal:
# What time does to a cluster: owners publish again, subscribers ask again, old news expire.
#
# Source: Hughson's deck, "Considerations for Full Repositories" (30 days), "Cluster Topic Hosts"
# (27
# and 30 days), "Incorrectly deleted queue managers" (90 days); `words.Periods`.


def let_pass(cluster: Cluster, until: datetime) -> None:
    """Let time pass: owners publish and subscribers subscribe again, what is too old expires."""
    while cluster.timers and cluster.timers[0][0] <= until:
        due, _, qmid, what = heapq.heappop(cluster.timers)
        cluster.now = due
        cluster.armed.discard((qmid, what))
        node = cluster.nodes[qmid]
        if node.ended is None:
            look_at(cluster, node, what)
        deliver(cluster)
    cluster.now = until


def look_at(cluster: Cluster, node: Node, what: Key | Interest) -> None:
    """A timer went off: renew or expire what it is for, or look again later."""
    if isinstance(what, Interest):
        _renew_subscription(cluster, node, what)
    elif what in node.own:
        _renew_publication(cluster, node, what)
    elif what in node.cache:
        expires = node.cache[what].expires(cluster.periods)
        if expires <= cluster.now:
            forget(node, what, UnknownReason.EXPIRED, cluster)
        else:
            arm(cluster, node, what, expires)


def _renew_subscription(cluster: Cluster, node: Node, want: Interest) -> None:
    """Subscribe again when it is time; a stopped queue manager does so when it starts."""
    if want not in node.wants or node.full:
        return
    due = node.wants[want] + cluster.periods.resubscribe
    if due > cluster.now:
        arm(cluster, node, want, due)
    elif node.up:
        subscribe(cluster, node, want)


def _renew_publication(cluster: Cluster, node: Node, key: Key) -> None:
    """Publish an unchanged object again when it is time; a stopped one does so when it starts."""
    due = node.own[key].published + cluster.periods.republish
    if due > cluster.now:
        arm(cluster, node, key, due)
    elif node.up:
        say(cluster, node, node.own[key])


def say(cluster: Cluster, node: Node, record: CacheRecord) -> None:
    """Publish an own object as of now; a stopped queue manager will when it starts."""
    if not record.deleted:
        stamped = replace(record, published=cluster.now, incarnation=node.incarnation)
        node.own[record.key] = stamped
        arm(cluster, node, record.key, cluster.now + cluster.periods.republish)
    else:
        stamped = replace(record, published=cluster.now)
    publish(cluster, node, stamped)


# MERGED definitions:
# What a queue manager defines, alters, deletes and opens. No Spark.
#
# Source: Hughson's deck, "First MQOPEN of a Queue", "Deleting objects".


CONNAME: Final = "conname"


def running(cluster: Cluster, event: Event) -> Node:
    """The event's queue manager, which has to run."""
    node = cluster.node(str(event.qmgr))
    if not node.up:
        raise RepositoryError(
            f"cannot run the {event.do.value} event on {node.name}: the queue manager is stopped. "
            "Add a start event before it in the --events file"
        )
    return node


def define(cluster: Cluster, event: Event) -> None:
    """DEFINE of a queue or topic; the first topic makes all queue managers known to all."""
    node = running(cluster, event)
    key = Key(*event.want, node.qmid)
    if key in node.own:
        raise RepositoryError(
            f"cannot define {key.name} on {node.name}: it already exists. To change it, use an "
            "alter event in the --events file"
        )
    first_topic = key.kind is RecordKind.TOPIC and not node.knows_topics()
    node.had_topics |= key.kind is RecordKind.TOPIC
    write(cluster, node, key, event.attributes)
    if node.full and first_topic:
        introduce_all(cluster, node)


def alter(cluster: Cluster, event: Event) -> None:
    """ALTER of an own object; what is not named stays."""
    node = running(cluster, event)
    key = _own_key(node, event)
    write(cluster, node, key, {**node.own[key].attributes, **event.attributes})


def delete(cluster: Cluster, event: Event) -> None:
    """DELETE of an own object."""
    node = running(cluster, event)
    delete_key(cluster, node, _own_key(node, event))


def alter_conname(cluster: Cluster, event: Event) -> None:
    """The CONNAME of its CLUSRCVR is another one from now on."""
    node = running(cluster, event)
    own = node.own[Key(RecordKind.QMGR, node.name, node.qmid)]
    write(cluster, node, own.key, {**own.attributes, CONNAME: f"altered {cluster.now:%Y-%m-%d}"})


def open_object(cluster: Cluster, event: Event) -> None:
    """MQOPEN: a partial repository subscribes the first time.

    Source: Hughson's deck, "First MQOPEN of a Queue".
    """
    node = running(cluster, event)
    defined_here = Key(*event.want, node.qmid) in node.own
    if not node.full and not defined_here and event.want not in node.wants:
        subscribe(cluster, node, event.want)


def write(cluster: Cluster, node: Node, key: Key, attributes: dict[str, Any]) -> None:
    """A new version of an own object."""
    version = _next_version(cluster, node, key)
    cluster.changed.setdefault(key, []).append((version, cluster.now))
    say(
        cluster,
        node,
        CacheRecord(key, node.name, node.incarnation, version, cluster.now, attributes),
    )


def delete_key(cluster: Cluster, node: Node, key: Key) -> None:
    """The last version of an own object says that it is no more."""
    version = _next_version(cluster, node, key)
    cluster.changed[key].append((version, cluster.now))
    gone = replace(node.own.pop(key), version=version, deleted=True)
    say(cluster, node, gone)


def _own_key(node: Node, event: Event) -> Key:
    """The own object that the event names."""
    key = Key(*event.want, node.qmid)
    if key not in node.own:
        raise RepositoryError(
            f"cannot {event.do.value} {key.name}, because queue manager {node.name} does not "
            "define it. Add an earlier define event to the --events file"
        )
    return key


def _next_version(cluster: Cluster, node: Node, key: Key) -> int:
    """The version after the owner's, which may be behind what others hold after a restore."""
    own = node.own.get(key)
    return (len(cluster.changed.get(key, [])) if own is None else own.version) + 1


# MERGED connections:
# Whether channels run between two queue managers, and what waits for them. No Spark.
#
# Source: Hughson's deck. A choice where it is silent: two queue managers that both have a new
# CONNAME and were not connected meanwhile know only each other's old one; REFRESH CLUSTER on
# either,
# whose manual CLUSSDR has the new one, connects them.


def disconnect(cluster: Cluster, event: Event) -> None:
    """No channel runs between the two."""
    one, other = _pair(cluster, event)
    cluster.cut.add(frozenset((one.qmid, other.qmid)))


def connect(cluster: Cluster, event: Event) -> None:
    """The channels between the two run again, and what waited for them goes."""
    one, other = _pair(cluster, event)
    pair = frozenset((one.qmid, other.qmid))
    if pair not in cluster.cut:
        raise RepositoryError(
            f"the connect event has no effect: {one.name} and {other.name} are already connected. "
            "Remove it from the --events file, or add a disconnect event before it"
        )
    cluster.cut.remove(pair)
    if all(_has_old_conname(x, y) for x, y in ((one, other), (other, one))):
        cluster.strangers.add(pair)
    _release_held(cluster)


def find_strangers(cluster: Cluster, node: Node) -> None:
    """REFRESH CLUSTER finds those again by the manual CLUSSDRs, which have the new CONNAMEs."""
    cluster.strangers = {pair for pair in cluster.strangers if node.qmid not in pair}
    _release_held(cluster)


def purge(cluster: Cluster, event: Event) -> None:
    """What waits for it is removed: on its command queue, and on others' transmission queues."""
    node = cluster.node(str(event.qmgr))
    lost = len(node.inbox) + sum(x.to == node.qmid for x in cluster.held)
    if not lost:
        raise RepositoryError(
            "the purge event has nothing to delete: no repository messages are waiting for "
            f"{node.name}. Add a stop or disconnect event before it in the --events file"
        )
    node.inbox.clear()
    cluster.held = deque(x for x in cluster.held if x.to != node.qmid)


def _pair(cluster: Cluster, event: Event) -> tuple[Node, Node]:
    """The two queue managers of the event."""
    one, other = cluster.node(str(event.qmgr)), cluster.node(str(event.of))
    if one is other:
        raise RepositoryError(
            f"the {event.do.value} event names {one.name} twice. In the --events file, set its "
            "keys `qmgr` and `of` to two different queue managers"
        )
    return one, other


def _has_old_conname(node: Node, other: Node) -> bool:
    """Whether what a queue manager knows of another one has not its present CONNAME."""
    key = Key(RecordKind.QMGR, other.name, other.qmid)
    known, own = node.cache.get(key), other.own[key]
    return known is not None and known.attributes.get(CONNAME) != own.attributes.get(CONNAME)


def _release_held(cluster: Cluster) -> None:
    """What waited for a channel is on its way; what still has none waits again."""
    cluster.wire.extend(cluster.held)
    cluster.held.clear()


# MERGED membership:
# How queue managers come, stop, change their part in a cluster, and go. No Spark.
#
# Source: Hughson's deck. Choices where it is silent:
# - RESET CLUSTER removes what the owner has published so far; only its REFRESH CLUSTER (or joining
#   anew) brings it back, which is why the seed names a mistaken RESET as a reason for REFRESH.
# - A queue manager that goes back to a backup goes on with the versions of that time, so its news
#   are older than what others hold, until REFRESH CLUSTER.
# - REFRESH CLUSTER on a full repository asks another running one for everything; alone it starts
#   empty, and hears of the others again as they publish.


def join(cluster: Cluster, event: Event) -> None:
    """A queue manager joins: its CLUSRCVR is published, and it hears of the full repositories."""
    name = str(event.qmgr)
    if any(node.name == name for node in cluster.alive()):
        raise RepositoryError(
            f"{name} cannot join: it is already in cluster {cluster.name}. Remove the second join "
            "event from the --events file"
        )
    if not event.full and not cluster.full_repositories():
        raise RepositoryError(
            f"{name} cannot join: cluster {cluster.name} has no full repository. Add an earlier "
            "join event with full = true to the --events file"
        )
    namesakes = sum(node.name == name for node in cluster.nodes.values())
    qmid = event.qmid or f"{name}_{cluster.now:%Y-%m-%d_%H.%M.%S}" + (
        f".{namesakes}" if namesakes else ""
    )
    if qmid in cluster.nodes:
        raise RepositoryError(
            f"{name} cannot join: QMID {qmid} has already been used. Give its join event in the "
            "--events file a different qmid"
        )
    node = Node(name, qmid, event.full, event.prefers)
    cluster.nodes[qmid] = node
    if node.full:
        _fetch_all(cluster, node)
    words = {"suspended": False, **event.attributes, "qmtype": _qmtype(node)}
    write(cluster, node, Key(RecordKind.QMGR, name, qmid), words)


def leave(cluster: Cluster, event: Event) -> None:
    """It leaves in good order: every object of its is deleted, itself last."""
    node = running(cluster, event)
    for key in sorted(node.own, reverse=True):
        delete_key(cluster, node, key)
    deliver(cluster)
    node.ended = cluster.now


def lose(cluster: Cluster, event: Event) -> None:
    """It is deleted without leaving; nobody is told."""
    cluster.node(str(event.qmgr)).ended = cluster.now


def recreate(cluster: Cluster, event: Event) -> None:
    """It is made anew under the same name: another QMID, so another queue manager."""
    if any(node.name == event.qmgr for node in cluster.alive()):
        lose(cluster, event)
    join(cluster, event)


def stop(cluster: Cluster, event: Event) -> None:
    """It ends; what is sent to it waits."""
    running(cluster, event).up = False


def start(cluster: Cluster, event: Event) -> None:
    """It runs again: what waited for it arrives, and what is due is renewed."""
    node = cluster.node(str(event.qmgr))
    if node.up:
        raise RepositoryError(
            f"cannot start {node.name}: it is already running. Remove the start event from the "
            "--events file, or add a stop event before it"
        )
    node.up = True
    cluster.wire.extend(node.inbox)
    node.inbox.clear()
    deliver(cluster)
    if node.remake:
        _turn_elsewhere(cluster, node)
    for key in list(node.own):
        look_at(cluster, node, key)
    for want in list(node.wants):
        look_at(cluster, node, want)


def suspend(cluster: Cluster, event: Event) -> None:
    """SUSPEND or RESUME QMGR: its own record says so from now on."""
    node = running(cluster, event)
    own = node.own[Key(RecordKind.QMGR, node.name, node.qmid)]
    write(cluster, node, own.key, {**own.attributes, "suspended": event.do is EventKind.SUSPEND})


def change_role(cluster: Cluster, event: Event) -> None:
    """ALTER QMGR REPOS: a full repository from now on, or a partial one."""
    node = running(cluster, event)
    full = event.do is EventKind.PROMOTE
    if node.full == full:
        raise RepositoryError(
            f"cannot {event.do.value} {node.name}: it is already a "
            f"{'full' if full else 'partial'} repository. Remove that event from the --events file"
        )
    if not full and not cluster.full_repositories(but=node):
        raise RepositoryError(
            f"cannot demote {node.name}: it is the last full repository of {cluster.name}. Promote "
            "another queue manager first"
        )
    own = node.own[Key(RecordKind.QMGR, node.name, node.qmid)]
    node.full = full
    if full:
        node.wants.clear()
        _fetch_all(cluster, node)
    write(cluster, node, own.key, {**own.attributes, "qmtype": _qmtype(node)})
    if not full:
        _release(cluster, node)


def refresh(cluster: Cluster, event: Event) -> None:
    """REFRESH CLUSTER: forget what others own, tell of the own objects anew.

    Source: Hughson's deck, "Refreshing repository information".
    """
    node = running(cluster, event)
    for key in list(node.cache):
        forget(node, key, UnknownReason.REFRESHED, cluster)
    if not node.full:
        # It no longer asks for what it lacked before, whatever that was for.
        node.forgotten = dict.fromkeys(node.forgotten, (UnknownReason.REFRESHED, cluster.now))
    node.wants.clear()
    node.subscribers.clear()
    node.members.clear()
    node.removed.clear()
    node.deleted.clear()
    node.incarnation += 1
    find_strangers(cluster, node)
    if node.full:
        _fetch_all(cluster, node)
    for key in sorted(node.own):
        say(cluster, node, node.own[key])


def reset(cluster: Cluster, event: Event) -> None:
    """RESET CLUSTER ACTION(FORCEREMOVE) QMID on a full repository, which tells everybody.

    Source: Hughson's deck, "Incorrectly deleted queue managers".
    """
    node = running(cluster, event)
    if not node.full:
        raise RepositoryError(
            f"cannot run RESET CLUSTER on {node.name}: it is not a full repository of "
            f"{cluster.name}. Run it on "
            + " or ".join(full.name for full in cluster.full_repositories())
        )
    qmid = str(event.qmid)
    owner = cluster.nodes.get(qmid)
    if owner is None or owner is node:
        others = ", ".join(sorted(x for x in cluster.nodes if x != node.qmid))
        raise RepositoryError(
            f"cannot run RESET CLUSTER for QMID {qmid}: it must be the QMID of another queue "
            f"manager in the cluster. In the --events file, use one of these: {others}"
        )
    body = (qmid, owner.incarnation)
    remove_owner(cluster, node, *body)
    for other in cluster.alive():
        if other is not node and other is not owner:
            send(cluster, MessageKind.REMOVAL, (node, other), body)


def backup(cluster: Cluster, event: Event) -> None:
    """What it is now can be restored later."""
    node = running(cluster, event)
    cluster.backups[node.qmid] = deepcopy(node)


def restore(cluster: Cluster, event: Event) -> None:
    """It goes back to its last backup, and runs; its REFRESH CLUSTERs stay counted.

    Source: Hughson's deck, "Refreshing repository information".
    """
    now = cluster.node(str(event.qmgr))
    backup = cluster.backups.get(now.qmid)
    if backup is None:
        raise RepositoryError(
            f"cannot restore {now.name}: it has no backup. Add an earlier backup event to the "
            "--events file"
        )
    node = deepcopy(backup)
    node.incarnation, node.inbox, node.restored = now.incarnation, now.inbox, cluster.now
    node.up = False
    cluster.nodes[node.qmid] = node
    start(cluster, event)
    for key in list(node.cache):
        look_at(cluster, node, key)


def _release(cluster: Cluster, node: Node) -> None:
    """Those who turned to what was a full repository turn to others."""
    turned = {*node.members, *(x for wanted in node.subscribers.values() for x in wanted)}
    node.members.clear()
    node.subscribers.clear()
    deliver(cluster)
    for qmid in sorted(turned):
        other = cluster.nodes[qmid]
        other.remake = not other.up
        if other.up and other.ended is None:
            _turn_elsewhere(cluster, other)


def _turn_elsewhere(cluster: Cluster, node: Node) -> None:
    """Publish everything and subscribe to everything again, with whom it turns to now."""
    node.remake = False
    for record in list(node.own.values()):
        say(cluster, node, record)
    for want in list(node.wants):
        subscribe(cluster, node, want)


def _fetch_all(cluster: Cluster, node: Node) -> None:
    """A full repository that has to learn everything asks the first other one that runs."""
    others = [full for full in cluster.full_repositories(but=node) if full.up]
    for record in [] if not others else list(others[0].all_known()):
        send(cluster, MessageKind.BETWEEN_FULL, (others[0], node), record)
    deliver(cluster)


def _qmtype(node: Node) -> str:
    return "REPOS" if node.full else "NORMAL"


# MERGED transitions:
# What each event does to a cluster: one function an event. No Spark.
#
# What is sent arrives at once, unless the receiver is stopped: then it waits, in order.


def play(story: Story, until: datetime | None = None, periods: Periods | None = None) -> Cluster:
    """The cluster after the events up to a moment, by default up to the last one.

    Raises:
        RepositoryError: an event that cannot happen, or a moment before the first one.
    """
    events = story.in_order()
    end = events[-1][0] if until is None else story.moment_of(until)
    if end < events[0][0]:
        raise RepositoryError(
            f"--at {end.isoformat()} is before the first event, at {events[0][0].isoformat()}: "
            "specify that time or a later one"
        )
    cluster = Cluster(story.cluster, events[0][0], periods or Periods())
    for at, event in events:
        if at <= end:
            let_pass(cluster, at)
            happen(cluster, event)
    let_pass(cluster, end)
    return cluster


def happen(cluster: Cluster, event: Event) -> None:
    """Let one event happen now.

    Raises:
        RepositoryError: it cannot happen.
    """
    _EVENTS[event.do](cluster, event)
    deliver(cluster)


def _wait(_cluster: Cluster, _event: Event) -> None:
    """Nothing but time."""


_EVENTS: Final[dict[EventKind, Callable[[Cluster, Event], None]]] = {
    EventKind.JOIN: join,
    EventKind.LEAVE: leave,
    EventKind.LOSE: lose,
    EventKind.RECREATE: recreate,
    EventKind.STOP: stop,
    EventKind.START: start,
    EventKind.SUSPEND: suspend,
    EventKind.RESUME: suspend,
    EventKind.PROMOTE: change_role,
    EventKind.DEMOTE: change_role,
    EventKind.REFRESH: refresh,
    EventKind.RESET: reset,
    EventKind.DEFINE: define,
    EventKind.ALTER: alter,
    EventKind.DELETE: delete,
    EventKind.OPEN: open_object,
    EventKind.BACKUP: backup,
    EventKind.RESTORE: restore,
    EventKind.PURGE: purge,
    EventKind.DISCONNECT: disconnect,
    EventKind.CONNECT: connect,
    EventKind.CONNAME: alter_conname,
    EventKind.WAIT: _wait,
}
