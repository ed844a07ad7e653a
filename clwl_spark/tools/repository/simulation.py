"""Simulate how events and time change a cluster's repositories.

A message arrives at once, unless its receiver is stopped or disconnected; then it waits, in order.

A node is a simulated queue manager. Its `own` has the records of the objects that it defines, and
its `cache` those of the others. `full` is true for a full repository, `up` while it runs, and
`ended` is set once it has left or was deleted. An interest is the kind and name that a subscription
asks for. An owner's incarnation grows with each REFRESH CLUSTER, and makes its records newer.

Source: Hughson's deck, "WMQ Cluster Architecture" (steps 1 to 11), "First MQOPEN of a Queue",
"Cluster Topics", "Deleting objects", and the sections cited in `model`. Where the deck is silent,
the simulation assumes:

- An owner publishes to two full repositories, and the first forwards the record to all others
  (step 9). A full repository sends its own objects to all others itself.
- Both full repositories that hold a subscription report each change.
- A message carries one record. A subscription without a match gets no answer, and remains.
- A partial repository ignores records that it did not request, unless they go to all members.
- After a join or refresh, both full repositories send the queue manager all full repositories,
  and in a publish/subscribe cluster all queue managers and topics. A full repository does the same
  when it hears again from a member that it forgot in its own REFRESH CLUSTER.
- Two queue managers that both change CONNAME while disconnected cannot reconnect. REFRESH CLUSTER
  on either connects them, because its manual CLUSSDR has the new CONNAME.
- RESET CLUSTER removes what the owner has published so far. Only the owner's REFRESH CLUSTER, or
  joining again, restores it, which is why the deck advises REFRESH after a mistaken RESET.
- A queue manager restored from a backup continues with the version numbers of that time. Others
  treat its updates as outdated until REFRESH CLUSTER.
- After REFRESH CLUSTER, a full repository copies everything from another running one. If there is
  none, it starts empty and fills as the members publish.
"""

import heapq
from collections import deque
from collections.abc import Callable, Mapping
from copy import deepcopy
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final

from clwl_spark.mq.text.lists import other_than
from clwl_spark.tools.repository.model import (
    CacheRecord,
    Cluster,
    Event,
    EventKind,
    Interest,
    MessageKind,
    Node,
    ObjectKey,
    Periods,
    RecordKind,
    RepositoryError,
    RepositoryMessage,
    Scenario,
    UnknownReason,
    chosen_repositories,
    send_message,
    set_timer,
)


def _deliver(cluster: Cluster) -> None:
    """Deliver all simulated repository messages in transit, and the replies that they cause.

    Messages for a stopped or disconnected queue manager wait. Those for one that has left the
    cluster or was deleted are dropped.
    """
    while cluster.wire:
        message = cluster.wire.popleft()
        node = cluster.nodes[message.to]
        if node.ended is not None:
            continue
        pair = frozenset((message.sender, message.to))
        if pair in cluster.cut or pair in cluster.strangers:
            cluster.held.append(message)
        elif node.up:
            _receive(cluster, node, message)
        else:
            node.inbox.append(message)


def _send_publication(cluster: Cluster, owner: Node, record: CacheRecord) -> None:
    """Send a cluster object's definition from its owner to the full repositories.

    An owner that is itself a full repository also sends it to its subscribers.
    """
    if owner.full:
        _send_to_other_full(cluster, owner, record)
        _notify_subscribers(cluster, owner, record)
        return
    # Only the first of the two passes the record on to the other full repositories.
    for position, full in enumerate(chosen_repositories(cluster, owner)):
        send_message(cluster, MessageKind.PUBLICATION, (owner, full), record, pass_on=position == 0)


def _subscribe(cluster: Cluster, node: Node, interest: Interest) -> None:
    node.subscriptions[interest] = cluster.now
    set_timer(cluster, node, interest, cluster.now + cluster.periods.resubscribe)
    for full in chosen_repositories(cluster, node):
        send_message(cluster, MessageKind.SUBSCRIPTION, (node, full), interest)


def _drop_record(node: Node, key: ObjectKey, why: UnknownReason, cluster: Cluster) -> None:
    del node.cache[key]
    del node.learned[key]
    node.forgotten[key] = (why, cluster.now)


def _receive(cluster: Cluster, node: Node, message: RepositoryMessage) -> None:
    sender = cluster.nodes[message.sender]
    if message.kind is MessageKind.REMOVAL:
        _remove_owner(cluster, node, *message.body)
    elif message.kind is MessageKind.SUBSCRIPTION:
        _answer_subscription(cluster, node, sender, message.body)
    else:
        _receive_record(cluster, node, sender, message)


def _answer_subscription(cluster: Cluster, full: Node, sender: Node, interest: Interest) -> None:
    """Register a subscription on a full repository, and reply with the matching records.

    The reply includes deletions. The subscriber may have missed one, because REFRESH CLUSTER makes
    a full repository forget its subscribers.
    """
    # The receiver may have been demoted since the subscription was sent.
    if not full.full:
        return
    full.subscribers.setdefault(interest, {})[sender.qmid] = cluster.now
    keys = [ObjectKey(*interest, owner) for owner in other_than(cluster.nodes, sender.qmid)]
    for records in (full.own, full.cache, full.deleted):
        for key in filter(records.__contains__, keys):
            send_message(cluster, MessageKind.ANSWER, (full, sender), records[key])


def _receive_record(cluster: Cluster, node: Node, sender: Node, message: RepositoryMessage) -> None:
    """Store a received object in a simulated cluster repository, if newer than the cached one.

    A full repository also sends its initial data to a member that has just joined or refreshed.
    """
    record: CacheRecord = message.body
    is_from_owner_to_full = node.full and message.kind is MessageKind.PUBLICATION
    was_member = sender.qmid in _unexpired(cluster, node.members)
    if is_from_owner_to_full:
        node.members[sender.qmid] = cluster.now
    # After RESET CLUSTER, the owner's records are ignored until it refreshes or joins again.
    is_removed = record.incarnation <= node.removed.get(record.key.owner, 0)
    if record.key.owner == node.qmid or is_removed or _is_obsolete_answer(node, sender, record):
        return

    cached = node.cache.get(record.key) or node.deleted.get(record.key)
    is_newer = cached is None or record.order > cached.order
    if is_newer:
        _apply_update(cluster, node, message)

    # A full repository can forget a partial one, as after its own REFRESH CLUSTER.
    was_forgotten = not was_member and not sender.full
    if is_from_owner_to_full and _is_join_or_refresh(record, cached):
        node.drop_subscriber(sender.qmid)  # Its old subscriptions are dropped.
        _send_broadcast_records(cluster, node, sender)
    elif is_from_owner_to_full and was_forgotten:
        _send_broadcast_records(cluster, node, sender)


def _is_obsolete_answer(node: Node, sender: Node, record: CacheRecord) -> bool:
    """Return whether a partial repository must ignore a record that it no longer subscribes to.

    This happens if a stopped full repository answers a subscription late, after REFRESH CLUSTER has
    cancelled it. If the record were cached, it would never be updated.
    """
    if node.full or record.interest() in node.subscriptions or record.key in node.cache:
        return False
    if record.key.kind is RecordKind.QUEUE:
        return True
    # Topics and full repositories are sent to all members without a subscription. So are all queue
    # managers, once the cluster has a topic.
    is_broadcast = record.key.kind is RecordKind.TOPIC or _is_full_repository(record)
    return not is_broadcast and not sender.knows_topics()


def _apply_update(cluster: Cluster, node: Node, message: RepositoryMessage) -> None:
    """Store a newer object in a simulated cluster repository, and send the messages that follow.

    A full repository passes the update on. A partial one may subscribe to the object's owner.
    """
    record: CacheRecord = message.body
    first_topic = record.key.kind is RecordKind.TOPIC and not node.knows_topics()
    cached = node.cache.get(record.key)
    _store_record(cluster, node, record)
    if not node.full:
        _subscribe_to_owner(cluster, node, record)
        return
    if message.pass_on:
        _send_to_other_full(cluster, node, record)
    if first_topic and not record.deleted:
        _broadcast_members(cluster, node)
    # All members have a full repository's record, so all must hear of its demotion.
    _notify_subscribers(
        cluster, node, record, to_all=cached is not None and _is_full_repository(cached)
    )


def _store_record(cluster: Cluster, node: Node, record: CacheRecord) -> None:
    """Cache a cluster object. A deletion is kept too, so that an older update cannot undo it."""
    node.forgotten.pop(record.key, None)
    if record.deleted:
        node.deleted[record.key] = record
        node.cache.pop(record.key, None)
        node.learned.pop(record.key, None)
        return
    node.deleted.pop(record.key, None)
    node.cache[record.key] = record
    node.had_topics |= record.key.kind is RecordKind.TOPIC
    node.learned.setdefault(record.key, cluster.now)
    set_timer(cluster, node, record.key, record.expires(cluster.periods))


def _send_to_other_full(cluster: Cluster, full: Node, record: CacheRecord) -> None:
    for other in cluster.full_repositories(but=full):
        send_message(cluster, MessageKind.BETWEEN_FULL, (full, other), record)


def _notify_subscribers(
    cluster: Cluster, full: Node, record: CacheRecord, *, to_all: bool = False
) -> None:
    """Send a record from a full repository to the partial repositories that must receive it.

    These are the object's current subscribers. All members are told about topics and full
    repositories, and about any record with `to_all`. Once the cluster has had a topic, every member
    has cached all the others, so all are told about queue managers too.
    """
    qmids = _unexpired(cluster, full.subscribers.get(record.interest(), {}))
    is_broadcast = record.key.kind is RecordKind.TOPIC or _is_full_repository(record)
    if to_all or is_broadcast or (record.key.kind is RecordKind.QMGR and full.had_topics):
        qmids += _unexpired(cluster, full.members)

    for qmid in dict.fromkeys(qmids):
        _send_notice(cluster, full, cluster.nodes[qmid], record)


def _send_notice(cluster: Cluster, full: Node, member: Node, record: CacheRecord) -> None:
    if member.qmid != record.key.owner and not member.full and member.ended is None:
        send_message(cluster, MessageKind.NOTICE, (full, member), record)


def _unexpired(cluster: Cluster, renewed_at: Mapping[str, datetime]) -> list[str]:
    """Return the QMIDs of the members or subscribers that have renewed in time."""
    oldest = cluster.now - cluster.periods.expiry
    return [qmid for qmid, at in renewed_at.items() if at > oldest]


def _subscribe_to_owner(cluster: Cluster, node: Node, record: CacheRecord) -> None:
    """Subscribe a partial repository to the CLUSRCVR of a received object's owner, if it needs it.

    This includes a demoted full repository, whose record is no longer broadcast.
    """
    if record.deleted:
        return
    # A queue manager's record needs no subscription if it is broadcast anyway, or if this node
    # subscribes to none of its objects. A queue or topic needs none if its owner is already known.
    if record.key.kind is RecordKind.QMGR:
        uses_its_objects = any(
            key.kind is not RecordKind.QMGR and Interest(key.kind, key.name) in node.subscriptions
            for key in node.cache
            if key.owner == record.key.owner
        )
        is_broadcast = _is_full_repository(record) or node.knows_topics()
        needs_no_subscription = is_broadcast or not uses_its_objects
    else:
        needs_no_subscription = any(
            key.kind is RecordKind.QMGR and key.owner == record.key.owner
            for key in (*node.cache, *node.own)
        )
    interest = Interest(RecordKind.QMGR, record.qmgr)
    if not needs_no_subscription and interest not in node.subscriptions:
        _subscribe(cluster, node, interest)


def _is_join_or_refresh(record: CacheRecord, cached: CacheRecord | None) -> bool:
    if record.key.kind is not RecordKind.QMGR or record.deleted:
        return False
    # `cached` is the record that the repository had before. A new member sends version 1.
    return record.version == 1 if cached is None else record.incarnation > cached.incarnation


def _send_broadcast_records(cluster: Cluster, full: Node, newcomer: Node) -> None:
    """Send a member the full repositories, and in a pub/sub cluster all members and topics.

    Queue managers sort before topics, so that the member need not look up a topic's owner.
    """
    is_pubsub = full.knows_topics()
    for record in sorted(full.all_known(), key=lambda record: record.key):
        pushed = is_pubsub and record.key.kind is not RecordKind.QUEUE
        if record.key.owner != newcomer.qmid and (pushed or _is_full_repository(record)):
            send_message(cluster, MessageKind.WELCOME, (full, newcomer), record)


def _is_full_repository(record: CacheRecord) -> bool:
    return record.key.kind is RecordKind.QMGR and record.attributes.get("qmtype") == "REPOS"


def _broadcast_members(cluster: Cluster, full: Node) -> None:
    """Send every partial repository's record to all members, when the first topic appears."""
    qmgrs = [
        record
        for record in full.all_known()
        if record.key.kind is RecordKind.QMGR and not _is_full_repository(record)
    ]
    for qmid in full.members:
        for record in qmgrs:
            _send_notice(cluster, full, cluster.nodes[qmid], record)


def _remove_owner(cluster: Cluster, node: Node, owner: str, incarnation: int) -> None:
    """Apply RESET CLUSTER in one repository: drop a queue manager's objects and subscriptions.

    `owner` is its QMID. Records of a later incarnation than `incarnation` stay, because the owner
    has refreshed since.
    """
    node.removed[owner] = max(incarnation, node.removed.get(owner, 0))
    for key, record in list(node.cache.items()):
        if key.owner == owner and record.incarnation <= incarnation:
            _drop_record(node, key, UnknownReason.RESET, cluster)
    node.members.pop(owner, None)
    node.drop_subscriber(owner)


def advance_time(cluster: Cluster, until: datetime) -> None:
    """Advance the simulated cluster's clock, running the repository renewals and expiries due."""
    # `timers` is a heap whose entries start with their due time.
    while cluster.timers and cluster.timers[0][0] <= until:
        due, _, qmid, subject = heapq.heappop(cluster.timers)
        cluster.now = due
        cluster.armed.discard((qmid, subject))
        node = cluster.nodes[qmid]
        if node.ended is None:
            _renew_or_expire(cluster, node, subject)
        _deliver(cluster)
    cluster.now = until


def _renew_or_expire(cluster: Cluster, node: Node, subject: ObjectKey | Interest) -> None:
    """Renew or expire a repository record or subscription if due; otherwise set its timer again."""
    if isinstance(subject, Interest):
        _renew_subscription(cluster, node, subject)
    elif subject in node.own:
        _renew_publication(cluster, node, subject)
    elif subject in node.cache:
        expires = node.cache[subject].expires(cluster.periods)
        if expires <= cluster.now:
            _drop_record(node, subject, UnknownReason.EXPIRED, cluster)
        else:
            set_timer(cluster, node, subject, expires)


def _renew_subscription(cluster: Cluster, node: Node, interest: Interest) -> None:
    """Renew a partial repository's subscription if due. A stopped one does so when it starts."""
    if interest not in node.subscriptions or node.full:
        return
    due = node.subscriptions[interest] + cluster.periods.resubscribe
    if due > cluster.now:
        set_timer(cluster, node, interest, due)
    elif node.up:
        _subscribe(cluster, node, interest)


def _renew_publication(cluster: Cluster, node: Node, key: ObjectKey) -> None:
    """Republish an unchanged cluster object if due. A stopped owner does so when it starts."""
    due = node.own[key].published + cluster.periods.republish
    if due > cluster.now:
        set_timer(cluster, node, key, due)
    elif node.up:
        _publish(cluster, node, node.own[key])


def _publish(cluster: Cluster, node: Node, record: CacheRecord) -> None:
    if not record.deleted:
        stamped = replace(record, published=cluster.now, incarnation=node.incarnation)
        node.own[record.key] = stamped
        set_timer(cluster, node, record.key, cluster.now + cluster.periods.republish)
    else:
        stamped = replace(record, published=cluster.now)
    _send_publication(cluster, node, stamped)


CONNAME: Final = "conname"


def _running_node(cluster: Cluster, event: Event) -> Node:
    node = cluster.node(str(event.qmgr))
    if not node.up:
        raise RepositoryError(
            f"cannot run the {event.do.value} event on {node.name}: the queue manager is stopped. "
            "Add a start event before it in the --events file"
        )
    return node


def _define_object(cluster: Cluster, event: Event) -> None:
    """Simulate DEFINE of a cluster queue or topic. The first topic announces all members to all."""
    node = _running_node(cluster, event)
    key = ObjectKey(*event.interest, node.qmid)
    if key in node.own:
        raise RepositoryError(
            f"cannot define {key.name} on {node.name}: it already exists. To change it, use an "
            "alter event in the --events file"
        )
    first_topic = key.kind is RecordKind.TOPIC and not node.knows_topics()
    node.had_topics |= key.kind is RecordKind.TOPIC
    _publish_new_version(cluster, node, key, event.attributes)
    if node.full and first_topic:
        _broadcast_members(cluster, node)


def _alter_object(cluster: Cluster, event: Event) -> None:
    node = _running_node(cluster, event)
    key = _defined_key(node, event)
    _publish_new_version(cluster, node, key, {**node.own[key].attributes, **event.attributes})


def _delete_object(cluster: Cluster, event: Event) -> None:
    node = _running_node(cluster, event)
    _publish_deletion(cluster, node, _defined_key(node, event))


def _alter_conname(cluster: Cluster, event: Event) -> None:
    """Publish a new CONNAME for the queue manager's CLUSRCVR.

    The value is made up, because it only has to differ from the one that others have cached.
    """
    node = _running_node(cluster, event)
    _alter_qmgr(cluster, node, {CONNAME: f"altered {cluster.now:%Y-%m-%d}"})


def _alter_qmgr(cluster: Cluster, node: Node, attributes: dict[str, Any]) -> None:
    own = node.qmgr_record()
    _publish_new_version(cluster, node, own.key, {**own.attributes, **attributes})


def _open_object(cluster: Cluster, event: Event) -> None:
    """Simulate MQOPEN: a partial repository subscribes when it first opens a remote object."""
    node = _running_node(cluster, event)
    defined_here = ObjectKey(*event.interest, node.qmid) in node.own
    if not node.full and not defined_here and event.interest not in node.subscriptions:
        _subscribe(cluster, node, event.interest)


def _publish_new_version(
    cluster: Cluster, node: Node, key: ObjectKey, attributes: dict[str, Any]
) -> None:
    version = _next_version(cluster, node, key)
    cluster.changed.setdefault(key, []).append((version, cluster.now))
    _publish(
        cluster,
        node,
        CacheRecord(key, node.name, node.incarnation, version, cluster.now, attributes),
    )


def _publish_deletion(cluster: Cluster, node: Node, key: ObjectKey) -> None:
    version = _next_version(cluster, node, key)
    cluster.changed[key].append((version, cluster.now))
    deletion = replace(node.own.pop(key), version=version, deleted=True)
    _publish(cluster, node, deletion)


def _defined_key(node: Node, event: Event) -> ObjectKey:
    key = ObjectKey(*event.interest, node.qmid)
    if key not in node.own:
        raise RepositoryError(
            f"cannot {event.do.value} {key.name}, because queue manager {node.name} does not "
            "define it. Add an earlier define event to the --events file"
        )
    return key


def _next_version(cluster: Cluster, node: Node, key: ObjectKey) -> int:
    """Return a cluster object's next version number, which a restore from backup sets back."""
    own = node.own.get(key)
    # An object that was deleted and is defined again continues after all of its earlier versions.
    return (len(cluster.changed.get(key, [])) if own is None else own.version) + 1


def _disconnect(cluster: Cluster, event: Event) -> None:
    """Simulate stopping the channels between two queue managers; repository messages then wait."""
    one, other = _event_nodes(cluster, event)
    cluster.cut.add(frozenset((one.qmid, other.qmid)))


def _connect(cluster: Cluster, event: Event) -> None:
    """Simulate reconnecting two queue managers, unless each has an old CONNAME for the other."""
    one, other = _event_nodes(cluster, event)
    pair = frozenset((one.qmid, other.qmid))
    if pair not in cluster.cut:
        raise RepositoryError(
            f"the connect event has no effect: {one.name} and {other.name} are already connected. "
            "Remove it from the --events file, or add a disconnect event before it"
        )
    cluster.cut.remove(pair)
    if _has_old_conname(one, other) and _has_old_conname(other, one):
        cluster.strangers.add(pair)
    _retry_held_messages(cluster)


def _purge_messages(cluster: Cluster, event: Event) -> None:
    """Delete the repository messages for a queue manager from its command queue and all xmitqs."""
    node = cluster.node(str(event.qmgr))
    for_others = deque(message for message in cluster.held if message.to != node.qmid)
    lost = len(node.inbox) + len(cluster.held) - len(for_others)
    if not lost:
        raise RepositoryError(
            "the purge event has nothing to delete: no repository messages are waiting for "
            f"{node.name}. Add a stop or disconnect event before it in the --events file"
        )
    node.inbox.clear()
    cluster.held = for_others


def _event_nodes(cluster: Cluster, event: Event) -> tuple[Node, Node]:
    one = cluster.node(str(event.qmgr))
    other = cluster.node(str(event.of))
    if one is other:
        raise RepositoryError(
            f"the {event.do.value} event names {one.name} twice. In the --events file, set its "
            "keys `qmgr` and `of` to two different queue managers"
        )
    return one, other


def _has_old_conname(node: Node, other: Node) -> bool:
    current = other.qmgr_record()
    cached = node.cache.get(current.key)
    return cached is not None and cached.attributes.get(CONNAME) != current.attributes.get(CONNAME)


def _retry_held_messages(cluster: Cluster) -> None:
    """Resend the repository messages held for a disconnected channel; they may be held again."""
    cluster.wire.extend(cluster.held)
    cluster.held.clear()


def _join_cluster(cluster: Cluster, event: Event) -> None:
    name = str(event.qmgr)
    if name in cluster.alive_by_name():
        raise RepositoryError(
            f"{name} cannot join: it is already in cluster {cluster.name}. Remove the second join "
            "event from the --events file"
        )
    if not event.full and not cluster.full_repositories():
        raise RepositoryError(
            f"{name} cannot join: cluster {cluster.name} has no full repository. Add an earlier "
            "join event with full = true to the --events file"
        )
    qmid = event.qmid or _generate_qmid(cluster, name)
    if qmid in cluster.nodes:
        raise RepositoryError(
            f"{name} cannot join: QMID {qmid} has already been used. Give its join event in the "
            "--events file a different qmid"
        )
    node = Node(name, qmid, event.full, event.prefers)
    cluster.nodes[qmid] = node
    if node.full:
        _copy_full_repository(cluster, node)
    attributes = {"suspended": False, **event.attributes, "qmtype": _qmtype(node)}
    _publish_new_version(cluster, node, ObjectKey(RecordKind.QMGR, name, qmid), attributes)


def _generate_qmid(cluster: Cluster, name: str) -> str:
    """Build a QMID from a queue manager's name and the current time, as MQ does."""
    # Earlier queue managers can have had this name. The suffix keeps the QMID unique.
    namesakes = sum(node.name == name for node in cluster.nodes.values())
    suffix = f".{namesakes}" if namesakes else ""
    return f"{name}_{cluster.now:%Y-%m-%d_%H.%M.%S}{suffix}"


def _leave_cluster(cluster: Cluster, event: Event) -> None:
    """Remove a queue manager cleanly: it deletes all its objects, and its CLUSRCVR last."""
    node = _running_node(cluster, event)
    # The kind QMGR sorts first, so the reverse order deletes the CLUSRCVR last.
    for key in sorted(node.own, reverse=True):
        _publish_deletion(cluster, node, key)
    _deliver(cluster)
    node.ended = cluster.now


def _lose_qmgr(cluster: Cluster, event: Event) -> None:
    cluster.node(str(event.qmgr)).ended = cluster.now


def _recreate_qmgr(cluster: Cluster, event: Event) -> None:
    if event.qmgr in cluster.alive_by_name():
        _lose_qmgr(cluster, event)
    _join_cluster(cluster, event)


def _stop_qmgr(cluster: Cluster, event: Event) -> None:
    _running_node(cluster, event).up = False


def _start_qmgr(cluster: Cluster, event: Event) -> None:
    node = cluster.node(str(event.qmgr))
    if node.up:
        raise RepositoryError(
            f"cannot start {node.name}: it is already running. Remove the start event from the "
            "--events file, or add a stop event before it"
        )
    node.up = True
    cluster.wire.extend(node.inbox)
    node.inbox.clear()
    _deliver(cluster)
    # One of its full repositories was demoted while it was stopped.
    if node.must_register:
        _register_again(cluster, node)
    subjects: list[ObjectKey | Interest] = [*node.own, *node.subscriptions]
    for subject in subjects:
        _renew_or_expire(cluster, node, subject)


def _suspend_or_resume(cluster: Cluster, event: Event) -> None:
    node = _running_node(cluster, event)
    _alter_qmgr(cluster, node, {"suspended": event.do is EventKind.SUSPEND})


def _promote_or_demote(cluster: Cluster, event: Event) -> None:
    """Simulate ALTER QMGR REPOS, which makes a queue manager a full or a partial repository."""
    node = _running_node(cluster, event)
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
    node.full = full
    if full:
        node.subscriptions.clear()
        _copy_full_repository(cluster, node)
    _alter_qmgr(cluster, node, {"qmtype": _qmtype(node)})
    if not full:
        _hand_over_members(cluster, node)


def _refresh_cluster(cluster: Cluster, event: Event) -> None:
    node = _running_node(cluster, event)
    for key in list(node.cache):
        _drop_record(node, key, UnknownReason.REFRESHED, cluster)
    if not node.full:
        # The refresh cancels all subscriptions, so it is now the reason for every missing object.
        node.forgotten = dict.fromkeys(node.forgotten, (UnknownReason.REFRESHED, cluster.now))
    node.subscriptions.clear()
    node.subscribers.clear()
    node.members.clear()
    node.removed.clear()
    node.deleted.clear()
    node.incarnation += 1
    # Its manual CLUSSDRs reconnect it to the queue managers whose new CONNAME it missed.
    cluster.strangers = {pair for pair in cluster.strangers if node.qmid not in pair}
    _retry_held_messages(cluster)
    if node.full:
        _copy_full_repository(cluster, node)
    for key in sorted(node.own):
        _publish(cluster, node, node.own[key])


def _reset_cluster(cluster: Cluster, event: Event) -> None:
    node = _running_node(cluster, event)
    if not node.full:
        raise RepositoryError(
            f"cannot run RESET CLUSTER on {node.name}: it is not a full repository of "
            f"{cluster.name}. Run it on "
            + " or ".join(full.name for full in cluster.full_repositories())
        )
    qmid = str(event.qmid)
    owner = cluster.nodes.get(qmid)
    if owner is None or owner is node:
        others = ", ".join(sorted(other_than(cluster.nodes, node.qmid)))
        raise RepositoryError(
            f"cannot run RESET CLUSTER for QMID {qmid}: it must be the QMID of another queue "
            f"manager in the cluster. In the --events file, use one of these: {others}"
        )
    body = (qmid, owner.incarnation)
    _remove_owner(cluster, node, *body)
    for other in cluster.alive():
        if other is not node and other is not owner:
            send_message(cluster, MessageKind.REMOVAL, (node, other), body)


def _back_up_qmgr(cluster: Cluster, event: Event) -> None:
    node = _running_node(cluster, event)
    cluster.backups[node.qmid] = deepcopy(node)


def _restore_qmgr(cluster: Cluster, event: Event) -> None:
    current = cluster.node(str(event.qmgr))
    saved = cluster.backups.get(current.qmid)
    if saved is None:
        raise RepositoryError(
            f"cannot restore {current.name}: it has no backup. Add an earlier backup event to the "
            "--events file"
        )
    node = deepcopy(saved)
    # The count of its refreshes and its waiting messages are not set back.
    node.incarnation = current.incarnation
    node.inbox = current.inbox
    node.restored = cluster.now
    # Start it like a stopped queue manager, so that it gets its waiting messages and renews.
    node.up = False
    cluster.nodes[node.qmid] = node
    _start_qmgr(cluster, event)
    for key in list(node.cache):
        _renew_or_expire(cluster, node, key)


def _hand_over_members(cluster: Cluster, node: Node) -> None:
    """Make the users of a demoted full repository register with the remaining ones."""
    users = set(node.members).union(*node.subscribers.values())
    node.members.clear()
    node.subscribers.clear()
    _deliver(cluster)
    for qmid in sorted(users):
        other = cluster.nodes[qmid]
        # A stopped queue manager registers when it starts.
        other.must_register = not other.up
        if other.up and other.ended is None:
            _register_again(cluster, other)


def _register_again(cluster: Cluster, node: Node) -> None:
    """Repeat a qmgr's publications and subscriptions with its current full repositories."""
    node.must_register = False
    for record in list(node.own.values()):
        _publish(cluster, node, record)
    for interest in list(node.subscriptions):
        _subscribe(cluster, node, interest)


def _copy_full_repository(cluster: Cluster, node: Node) -> None:
    """Fill a new or refreshed full repository from the first other one that is running."""
    others = [full for full in cluster.full_repositories(but=node) if full.up]
    if others:
        source = others[0]
        for record in list(source.all_known()):
            send_message(cluster, MessageKind.BETWEEN_FULL, (source, node), record)
    _deliver(cluster)


def _qmtype(node: Node) -> str:
    return "REPOS" if node.full else "NORMAL"


def simulate_scenario(
    story: Scenario, until: datetime | timedelta | None = None, periods: Periods | None = None
) -> Cluster:
    """Simulate a cluster's repositories through a scenario's events, up to `until` or the last.

    Raises RepositoryError if an event is impossible, or `until` is before the first event.
    """
    events = story.in_order()
    first_at, _ = events[0]
    last_at, _ = events[-1]
    end = last_at if until is None else story.absolute_time(until)
    if end < first_at:
        raise RepositoryError(
            f"--at {end.isoformat()} is before the first event, at {first_at.isoformat()}: "
            "specify that time or a later one"
        )

    cluster = Cluster(story.cluster, first_at, periods or Periods())
    for at, event in events:
        if at <= end:
            advance_time(cluster, at)
            apply_event(cluster, event)
    advance_time(cluster, end)
    return cluster


def apply_event(cluster: Cluster, event: Event) -> None:
    _EVENT_HANDLERS[event.do](cluster, event)
    _deliver(cluster)


def _wait(_cluster: Cluster, _event: Event) -> None:
    """Do nothing: a wait event only advances the clock."""


_EVENT_HANDLERS: Final[dict[EventKind, Callable[[Cluster, Event], None]]] = {
    EventKind.JOIN: _join_cluster,
    EventKind.LEAVE: _leave_cluster,
    EventKind.LOSE: _lose_qmgr,
    EventKind.RECREATE: _recreate_qmgr,
    EventKind.STOP: _stop_qmgr,
    EventKind.START: _start_qmgr,
    EventKind.SUSPEND: _suspend_or_resume,
    EventKind.RESUME: _suspend_or_resume,
    EventKind.PROMOTE: _promote_or_demote,
    EventKind.DEMOTE: _promote_or_demote,
    EventKind.REFRESH: _refresh_cluster,
    EventKind.RESET: _reset_cluster,
    EventKind.DEFINE: _define_object,
    EventKind.ALTER: _alter_object,
    EventKind.DELETE: _delete_object,
    EventKind.OPEN: _open_object,
    EventKind.BACKUP: _back_up_qmgr,
    EventKind.RESTORE: _restore_qmgr,
    EventKind.PURGE: _purge_messages,
    EventKind.DISCONNECT: _disconnect,
    EventKind.CONNECT: _connect,
    EventKind.CONNAME: _alter_conname,
    EventKind.WAIT: _wait,
}
