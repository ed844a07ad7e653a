"""The rows of a snapshot, as events change them. Source: SEMANTICS S2, S5, 3 and P1.

An event is a row of `status_events` or of `config_events`, or a change that the next capture shows,
which has NEW_ROWS. A status's *tier* is its rank in workload balancing: 1 for RUNNING and INACTIVE,
and at least TIER_OF_WAITING for a channel that is down.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from itertools import chain, product
from operator import itemgetter
from typing import Any, Final, NamedTuple

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.write import RowChange
from clwl_spark.mq.attributes import OBJECT_TABLES, TABLE_OF
from clwl_spark.mq.traffic.config_events import CHANNEL, DELETED, QUEUE
from clwl_spark.mq.vocabulary import (
    DEFAULT_STATUS,
    STATUS_TIERS,
    TIER_OF_WAITING,
    ChannelType,
    QmType,
)
from clwl_spark.rows import Row, only_keys
from clwl_spark.snapshots.comparison import stored_values
from clwl_spark.snapshots.default_view import cached_columns, with_cached_columns
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import select_rows
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
    QUEUE_MANAGERS,
    QUEUE_STATUS,
    QUEUES,
    STATUS_TABLES,
    TABLES,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, ATTRIBUTES, CHANGE, ORIGIN
from clwl_spark.tables.topology import ADDED, CHANGED, REMOVED

NEW_ROWS: Final = "new_rows"
"""In a change that a later capture shows: the object's rows there, in place of attributes."""
_NEW_MEMBER: Final = {c.QMTYPE: QmType.NORMAL.value, c.SUSPENDED: None}
Key = tuple[Any, ...]

_NAME_COLUMN: Final = {table: objects.name for table, objects in OBJECT_TABLES.items()} | {
    QUEUE_MANAGERS.name: ""
}


class ObjectKey(NamedTuple):
    """Identifies an MQ object. The name of a queue manager's own row is blank."""

    table: str
    qmgr: str
    name: str


def is_status_event(event: Row) -> bool:
    """Return whether an event is from `status_events`, and not from `config_events`."""
    return c.STATUS in event


def is_own_row(row: Row) -> bool:
    """Return whether a row is an object's definition, or its owner's display of it."""
    # A table without observers has only definitions.
    return row.get(c.OBSERVER, DEFAULT_OBSERVER) in (DEFAULT_OBSERVER, row[c.QMGR])


def lacks_clusters(event: Row) -> bool:
    """Return whether a configuration event has a namelist in place of the object's clusters."""
    attributes = json.loads(event.get(ATTRIBUTES, "{}"))
    # The event has a null cluster in that case, whereas an object in no cluster has a blank one.
    return c.CLUSTER in attributes and attributes[c.CLUSTER] is None


def changed_table(event: Row) -> str:
    """Return the topology table that a row of `config_events` changes."""
    object_type = event[c.OBJECT_TYPE]
    attributes = json.loads(event[ATTRIBUTES])
    # All types of queue are in one table, but a channel's table depends on its type. An event
    # without a type is about a CLUSRCVR.
    subtypes = {QUEUE: "QLOCAL", CHANNEL: attributes.get("chltype", "CLUSRCVR")}
    return TABLE_OF[object_type.lower(), subtypes.get(object_type, "")]


def _object_of(event: Row) -> ObjectKey:
    """Return the object that a configuration event changes."""
    # Only a change that is derived from the next capture names its table.
    table = event.get(c.TABLE) or changed_table(event)
    return ObjectKey(table, event[c.QMGR], event[c.OBJECT_NAME])


def _stored_columns(table: Table) -> list[str]:
    """Return the columns of a snapshot's table, apart from the first, which is snapshot_id."""
    return list(table.names[1:])


class Definitions:
    """The objects of a snapshot, as events change them.

    An event does not change other queue managers' views: it does not say when they learn of it.

    Attributes:
        rows: by object, and then by key; without snapshot_id.
    """

    def __init__(self, rows: Mapping[str, Iterable[Row]], receivers: Iterable[Row] = ()) -> None:
        """Start from a snapshot's rows, by table.

        `receivers` are the CLUSRCVRs of the timeline's first snapshot. They supply what no event
        does: where a queue manager is suspended, and where it is a full repository.
        """
        # The default view comes first, so that a queue manager's own display replaces it.
        own_rows = sorted(
            filter(is_own_row, receivers), key=lambda row: row[c.OBSERVER] != DEFAULT_OBSERVER
        )
        self._memberships = {
            (row[c.QMGR], row[c.CLUSTER]): {c.QMTYPE: row[c.QMTYPE], c.SUSPENDED: row[c.SUSPENDED]}
            for row in own_rows
        }
        self.rows: dict[ObjectKey, dict[Key, Row]] = defaultdict(dict)
        # The rows that each changed object had at the last `pop_changes`.
        self._earlier: dict[ObjectKey, dict[Key, Row]] = {}
        for table, table_rows in rows.items():
            names = _stored_columns(TABLES[table])
            for row in table_rows:
                self._store_row(table, only_keys(row, names))

    def apply(self, event: Row) -> None:
        """Create, change or delete an object's definition according to a configuration event."""
        object_key = _object_of(event)
        rows = self.rows[object_key]
        self._earlier.setdefault(object_key, dict(rows))
        # Another queue manager's view is replaced only if the event brings a new row for it.
        viewers = {row.get(c.OBSERVER) for row in event.get(NEW_ROWS, ())}
        replaced = [
            key for key, row in rows.items() if is_own_row(row) or row[c.OBSERVER] in viewers
        ]
        old_rows = [rows.pop(key) for key in replaced]
        # Put in the event's whole rows, or else the old ones with its attributes. A deletion puts
        # in none.
        if NEW_ROWS in event:
            for row in event[NEW_ROWS]:
                self._store_row(object_key.table, row)
        elif event[CHANGE] != DELETED:
            self._set_attributes(object_key, old_rows or [_blank_row(object_key)], event)

    def _set_attributes(self, object_key: ObjectKey, rows: list[Row], event: Row) -> None:
        """Store an object's rows again, with the attributes of an event."""
        attributes = json.loads(event[ATTRIBUTES])
        if lacks_clusters(event):  # The object keeps the clusters that are known.
            del attributes[c.CLUSTER]
        if c.CLUSTER in attributes:
            # An object has a row for each observer and cluster. The event names a single cluster,
            # so only one row is kept for each observer.
            by_observer = {row.get(c.OBSERVER): row for row in rows}
            rows = list(by_observer.values())
        for row in rows:
            # The source also lists the columns whose values came from a full repository. The
            # columns that the event sets are removed from that list.
            still_cached = cached_columns(row) - attributes.keys()
            source = event[c.SOURCE] and with_cached_columns(event[c.SOURCE], still_cached)
            self._update_row(
                object_key.table, row, attributes | {c.SOURCE: source, c.ALTERED: None}
            )

    def _update_row(self, table: str, row: Row, attributes: Row) -> None:
        """Store an MQ object's changed attributes. A CLUSRCVR that is in no cluster is dropped."""
        updated = row | only_keys(attributes, row)
        if table == CLUSTER_CHANNELS.name:
            if not updated[c.CLUSTER]:
                return  # `apply` has already removed the old row.
            # Being a full repository, or suspended, holds for one cluster. `_memberships` has
            # those facts for the new cluster. If it was never a member there, it is neither.
            if updated[c.CLUSTER] != row[c.CLUSTER]:
                updated |= self._memberships.get((updated[c.QMGR], updated[c.CLUSTER]), _NEW_MEMBER)
        self._store_row(table, updated)

    def is_receiver(self, qmgr: str, channel: str) -> bool:
        """Return whether a queue manager currently defines this channel as a cluster's CLUSRCVR."""
        return any(map(is_own_row, self.rows_of(CLUSTER_CHANNELS.name, qmgr, channel)))

    def rows_of(self, table: str, qmgr: str, name: str) -> Collection[Row]:
        """Return an object's current rows, in all views."""
        return self.rows[ObjectKey(table, qmgr, name)].values()

    def pop_changes(self) -> list[RowChange]:
        """Return the object definitions that events added, changed or removed since last asked."""
        changes: list[RowChange] = []
        for object_key, earlier_rows in sorted(self._earlier.items()):
            changes += _diff_object_rows(object_key.table, earlier_rows, self.rows[object_key])
        self._earlier = {}
        return changes

    def _store_row(self, table: str, row: Row) -> None:
        # A queue manager's own row has no name column, so its name is blank.
        name = row.get(_NAME_COLUMN[table], "")
        key = tuple(row[column] for column in TABLES[table].keys[1:])
        self.rows[ObjectKey(table, row[c.QMGR], name)][key] = row


def _blank_row(object_key: ObjectKey) -> Row:
    known = {c.OBSERVER: DEFAULT_OBSERVER, c.QMGR: object_key.qmgr, c.CLUSTER: ""}
    known[_NAME_COLUMN[object_key.table]] = object_key.name
    return {column: known.get(column) for column in _stored_columns(TABLES[object_key.table])}


def _diff_object_rows(
    table: str, earlier: Mapping[Key, Row], rows: Mapping[Key, Row]
) -> Iterator[RowChange]:
    for key in sorted({*rows, *earlier}, key=repr):  # A key can contain None.
        old = earlier.get(key)
        new = rows.get(key)
        if new is None:
            yield RowChange(table, earlier[key], REMOVED, "")
        elif old is None or set(stored_values(table).differing(old, new)) - {c.ALTERED}:
            # The row is new, or differs in more than its ALTDATE and ALTTIME.
            yield _added_or_changed(table, old, new)


def _added_or_changed(table: str, old: Row | None, new: Row) -> RowChange:
    change = ADDED if old is None else CHANGED
    return RowChange(table, new, change, str(new[c.SOURCE] or ""))


UNREPORTED: Final = "UNREPORTED"
"""The origin of the status that separates two outages whose start event is missing."""

_CLUSTER_CHANNEL_TYPES: Final = (ChannelType.CLUSSDR.value, ChannelType.CLUSRCVR.value)
_RUNNING: Final = "RUNNING"
_SENDING: Final = ("CLUSSDR", "SDR", "SVR")
_STOPPED: Final = "STOPPED"
Receiver = tuple[str, str]
"""(queue manager, channel) of a CLUSRCVR."""


class StatusKey(NamedTuple):
    """Identifies a channel instance."""

    qmgr: str
    channel: str
    chltype: str
    remote_qmgr: str

    @property
    def is_sending(self) -> bool:
        return self.chltype in _SENDING

    @property
    def is_cluster_channel(self) -> bool:
        return self.chltype in _CLUSTER_CHANNEL_TYPES

    def receives_from(self, sender: "StatusKey") -> bool:
        """Return whether this can be a sender's other end. A blank partner matches any."""
        is_target = sender.remote_qmgr in ("", self.qmgr)
        return not self.is_sending and is_target and self.remote_qmgr in ("", sender.qmgr)


class Statuses:
    """The channel statuses of a snapshot, as events change them.

    Attributes:
        rows: by key, without snapshot_id.
        is_significant: a change since the last `pop_changes` can affect messages.
    """

    def __init__(
        self, rows: Iterable[Row], channels: Iterable[Receiver], others: Iterable[Row] = ()
    ) -> None:
        """Start from a snapshot's status rows and CLUSRCVRs."""
        self.rows: dict[StatusKey, Row] = {}
        self.is_significant = False
        # The row that each changed instance had at the last `pop_changes`; None if it had none.
        self._earlier: dict[StatusKey, Row | None] = {}
        # The instances of each (queue manager, channel), and of each channel name anywhere.
        self._by_channel: dict[tuple[str, str], list[StatusKey]] = defaultdict(list)
        self._by_name: dict[str, list[StatusKey]] = defaultdict(list)
        # By the name of a CLUSRCVR: the queue managers that have it, and those that ever had it.
        self._owners: dict[str, set[str]] = defaultdict(set)
        self._former_owners: dict[str, set[str]] = defaultdict(set)
        self._message_channels = {(row[c.QMGR], row[c.CHANNEL]): row for row in others}
        for qmgr, channel in channels:
            self.track_receiver(qmgr, channel)
        for row in rows:
            names = _stored_columns(_table_of(row[c.CHLTYPE]))
            self._store_row(only_keys(row, names))

    @property
    def senders(self) -> set[tuple[str, str, str]]:
        """The (queue manager, remote queue manager, channel) of each CLUSSDR."""
        return {
            (key.qmgr, key.remote_qmgr, key.channel)
            for key in self.rows
            if key.chltype == ChannelType.CLUSSDR and key.qmgr != key.remote_qmgr
        }

    def track_receiver(self, qmgr: str, channel: str, *, exists: bool = True) -> None:
        """Record that a queue manager has a CLUSRCVR, or no longer has it."""
        if exists:
            self._owners[channel].add(qmgr)
            self._former_owners[channel].add(qmgr)
        else:
            self._owners[channel].discard(qmgr)

    def track_channel(self, definition: Row) -> None:
        """Record a new or changed row of `message_channels`."""
        self._message_channels[definition[c.QMGR], definition[c.CHANNEL]] = definition

    def status(self, key: StatusKey) -> str:
        """Return an instance's status. Without a row, it is INACTIVE."""
        return self.rows.get(key, {}).get(c.STATUS) or DEFAULT_STATUS

    def apply(self, event: Row) -> bool:
        """Update channel statuses from a channel event; False if the channel is not known."""
        keys = self.affected_keys(event)
        # A start that is only inferred does not outrank what a receiver has reported.
        is_reported_start = event[c.STATUS] == _RUNNING and event.get(ORIGIN) != UNREPORTED
        for key in keys:
            self._set_status(key, event)
            if is_reported_start and key.is_sending:
                # A sender cannot start while its receiver is stopped, so the receiver's event must
                # be missing.
                for other in self._by_name[key.channel]:
                    if other.receives_from(key) and self.rows[other][c.STATUS] == _STOPPED:
                        self._set_status(other, event)
        return bool(keys)

    def end_instances(self, event: Row) -> None:
        """Set all instances of an event's channel on its queue manager to INACTIVE.

        This is for a shared channel, when another member of the queue-sharing group reports on it.
        """
        for key in self._by_channel[event[c.QMGR], event[c.CHANNEL]]:
            self._set_status(key, event | {c.STATUS: DEFAULT_STATUS})

    def _set_status(self, key: StatusKey, event: Row) -> None:
        """Give a channel instance the status of an event, and add its row if it has none."""
        columns = _stored_columns(_table_of(key.chltype))
        old = self.rows.get(key) or dict.fromkeys(columns) | key._asdict()
        if old[c.STATUS] == event[c.STATUS]:
            return
        # The captured XQMSGSA and time described the old status, so they are cleared.
        cells = {
            c.STATUS: event[c.STATUS],
            c.SOURCE: event[c.SOURCE],
            c.BACKLOG: None,
            c.ALTERED: None,
        }
        if event[c.STATUS] == _RUNNING:  # A channel resolves its last batch when it starts.
            cells |= {c.INDOUBT: None, c.CURMSGS: None}
        self._earlier.setdefault(key, self.rows.get(key))
        # The two status tables have different columns, so not every cell applies.
        self._store_row(old | only_keys(cells, old))

        # Cluster channels start and end all day, which changes no route. Such a change needs a new
        # snapshot only if it clears a captured backlog.
        is_routine = key.is_cluster_channel and _tier(old) == _tier(event) == 1
        self.is_significant |= not is_routine or bool(old[c.BACKLOG])

    def drained_queues(self, qmgr: str, channel: str) -> Iterator[tuple[str, bool]]:
        """Yield the queues that a channel empties when it starts, and whether it is a CLUSSDR."""
        definition = self._message_channels.get((qmgr, channel), {})
        for key in self._by_channel[qmgr, channel]:
            # A status that an event has added names no transmission queue, so the definition
            # supplies it.
            xmitq = self.rows[key][c.XMITQ] or definition.get(c.XMITQ)
            if xmitq and key.is_sending:
                yield xmitq, key.is_cluster_channel

    def is_any_down(self, qmgr: str, xmitq: str) -> bool:
        """Return whether a channel that serves a transmission queue is down."""
        return any(
            (row[c.QMGR], row[c.XMITQ]) == (qmgr, xmitq) and _tier(row) >= TIER_OF_WAITING
            for row in self.rows.values()
        )

    def pop_changes(self) -> list[RowChange]:
        """Return the channel status rows whose status or backlog changed since the last call."""
        changes = []
        for key in sorted(self._earlier):
            old = self._earlier[key]
            new = self.rows[key]
            if old is None or _status_and_backlog(old) != _status_and_backlog(new):
                changes.append(_added_or_changed(_table_of(key.chltype).name, old, new))
        self._earlier = {}
        self.is_significant = False
        return changes

    def _store_row(self, row: Row) -> None:
        key = StatusKey(row[c.QMGR], row[c.CHANNEL], row[c.CHLTYPE], row[c.REMOTE_QMGR])
        if key not in self.rows:
            self._by_channel[key.qmgr, key.channel].append(key)
            self._by_name[key.channel].append(key)
        self.rows[key] = row

    def affected_keys(self, event: Row) -> list[StatusKey]:
        """Return the keys of the channel instances whose status a channel event changes.

        For a channel outside clusters, these are its existing instances, preferably those to the
        event's partner. If it has none, its definition gives a new key.
        """
        qmgr = event[c.QMGR]
        channel = event[c.CHANNEL]
        instances = [key for key in self._by_channel[qmgr, channel] if not key.is_cluster_channel]
        if instances and event[c.CHLTYPE] not in _CLUSTER_CHANNEL_TYPES:
            to_partner = [key for key in instances if key.remote_qmgr == event[c.REMOTE_QMGR]]
            return to_partner or instances
        definition = self._message_channels.get((qmgr, channel))
        if definition:
            return [StatusKey(qmgr, channel, definition[c.CHLTYPE], "")]
        return self._cluster_channel_keys(event)

    def _cluster_channel_keys(self, event: Row) -> list[StatusKey]:
        """Return the `affected_keys` of an event that is not about a known message channel.

        Without a channel type, the channel is a CLUSRCVR on its owner and a CLUSSDR elsewhere.
        A deleted channel belongs to its former owners.
        """
        qmgr = event[c.QMGR]
        channel = event[c.CHANNEL]
        owners = self._owners[channel] or self._former_owners[channel]
        default_type = ChannelType.CLUSRCVR if qmgr in owners else ChannelType.CLUSSDR
        chltype = event[c.CHLTYPE] or default_type.value
        if chltype not in _CLUSTER_CHANNEL_TYPES or not owners:
            return []
        if event[c.REMOTE_QMGR]:
            return [StatusKey(qmgr, channel, chltype, event[c.REMOTE_QMGR])]
        existing = [key for key in self._by_channel[qmgr, channel] if key.chltype == chltype]
        if chltype == ChannelType.CLUSSDR:  # Its partners define the CLUSRCVR of that name.
            to_owners = [key for key in existing if key.remote_qmgr in owners]
            partners = sorted(owners - {qmgr})
            return to_owners or [StatusKey(qmgr, channel, chltype, partner) for partner in partners]
        # A CLUSRCVR is stopped with all its instances. Any other status goes to a row with a blank
        # partner.
        if existing and event[c.STATUS] == _STOPPED:
            return existing
        return [StatusKey(qmgr, channel, chltype, "")]


def _table_of(chltype: str) -> Table:
    return CHANNEL_STATUS if chltype in _CLUSTER_CHANNEL_TYPES else MESSAGE_CHANNEL_STATUS


def _tier(row: Row) -> int:
    """Return the rank of a row's status in workload balancing. Tier 1 is the best."""
    return STATUS_TIERS.get(row[c.STATUS], 1)


_status_and_backlog = itemgetter(c.STATUS, c.BACKLOG)


class Estate:
    """A snapshot's statuses, and the definitions of the queue managers that some events concern.

    Attributes:
        without_clusters: since when each (queue manager, object) is in clusters that no row names.
    """

    def __init__(self, lake: Lake, snapshot: Snapshot, events: Sequence[Row]) -> None:
        """Read the rows that some events can change. Without events, no table is read."""
        self.without_clusters: dict[tuple[str, str], datetime] = {}
        self._snapshot = snapshot
        # The captured depths that were removed since the last `pop_changes`.
        self._emptied: list[RowChange] = []
        # An event can also concern the other members of a queue-sharing group.
        qmgrs = {member for event in events for member in snapshot.groups.members(event[c.QMGR])}

        def read(table: str, *, of_all: bool = False) -> list[Row]:
            if not events:
                return []
            rows = lake.in_memory(table, c.SNAPSHOT_ID, [snapshot.snapshot_id])
            return list((rows if of_all else select_rows(rows, c.QMGR, list(qmgrs))).to_pylist())

        channels = snapshot.lookup(MESSAGE_CHANNELS, c.QMGR, qmgrs)
        self._xmitqs = {(row[c.QMGR], row[c.CHANNEL]): row[c.XMITQ] for row in channels}
        # The statuses and CLUSRCVRs of all queue managers are needed, because an event also affects
        # its channel's other end.
        receivers = read(CLUSTER_CHANNELS.name, of_all=True)
        self._receivers = list(filter(is_own_row, receivers))
        statuses = chain.from_iterable(read(table, of_all=True) for table in STATUS_TABLES)
        self.statuses = Statuses(statuses, map(itemgetter(c.QMGR, c.CHANNEL), receivers), channels)

        tables = {_object_of(event).table for event in events if not is_status_event(event)}
        # A channel that starts resets the GET attribute and depth of its transmission queue.
        tables |= {QUEUES.name, CLUSTER_CHANNELS.name}
        self._definitions = Definitions({table: read(table) for table in tables}, receivers)
        depths = read(QUEUE_STATUS.name)
        self._depths = {(row[c.QMGR], row[c.QUEUE]): row for row in depths if row[c.CURDEPTH]}

    def apply(self, event: Row) -> bool:
        """Apply an event of either kind; False if it is about an unknown channel."""
        if not is_status_event(event):
            self._change_definition(event)
            return True
        is_known = self.statuses.apply(event)
        qmgr = event[c.QMGR]
        xmitq = self._xmitqs.get((qmgr, event[c.CHANNEL])) or ""
        # `hosts` are the members that share the channel's transmission queue, or else only its
        # queue manager.
        for member in self._snapshot.hosts(qmgr, xmitq):
            if member != qmgr:  # A shared channel runs on one member at a time.
                self.statuses.end_instances(event | {c.QMGR: member})
        # A channel that starts empties its transmission queue. That is skipped if cluster channels
        # have only gone between INACTIVE and RUNNING, which leaves `is_significant` false.
        if event[c.STATUS] == _RUNNING and self.statuses.is_significant:
            self._reopen_queues(event)
        return is_known

    def _change_definition(self, event: Row) -> None:
        table, owner, name = _object_of(event)
        # A shared queue is stored under each member of its group, but only one reports the event. A
        # change from the next capture already comes for each member.
        can_be_shared = table == QUEUES.name and NEW_ROWS not in event
        hosts = self._snapshot.hosts(owner, name) if can_be_shared else []
        qmgrs = [host for host in hosts if self._definitions.rows_of(table, host, name)] or [owner]
        for qmgr in qmgrs:
            self._definitions.apply(event | {c.QMGR: qmgr})

        rows = self._definitions.rows_of(table, qmgrs[0], name)
        # An event can put an object into a namelist's clusters without naming them. They are then
        # unknown until one of its rows has a cluster again.
        if any(row.get(c.CLUSTER) for row in rows):
            self.without_clusters.pop((owner, name), None)
        elif lacks_clusters(event):
            self.without_clusters.setdefault((owner, name), event[AT])
        # Later channel events need the new definition.
        if table == CLUSTER_CHANNELS.name:
            exists = self._definitions.is_receiver(owner, name)
            self.statuses.track_receiver(owner, name, exists=exists)
        elif table == MESSAGE_CHANNELS.name:
            for row in rows:
                self.statuses.track_channel(row)

    def senders_to(self, qmgr: str) -> list[StatusKey]:
        """Return the keys of the channels that send to a queue manager.

        They are the senders with a status row, and a CLUSSDR from each other member of its
        clusters.
        """
        keys = {key for key in self.statuses.rows if key.is_sending and key.remote_qmgr == qmgr}
        own = [row for row in self._receivers if row[c.QMGR] == qmgr]
        for receiver, other in product(own, self._receivers):
            if other[c.CLUSTER] == receiver[c.CLUSTER] and other[c.QMGR] != qmgr:
                keys.add(StatusKey(other[c.QMGR], receiver[c.CHANNEL], "CLUSSDR", qmgr))
        return sorted(keys)

    def _reopen_queues(self, start: Row) -> None:
        """Reset the captured state of a channel's transmission queues when the channel starts.

        Gets are enabled on a sender channel's queue. A captured depth is removed, unless another
        channel of the same queue is still down.
        """
        for xmitq, is_cluster in self.statuses.drained_queues(start[c.QMGR], start[c.CHANNEL]):
            for qmgr in self._snapshot.hosts(start[c.QMGR], xmitq):
                # MQ disables gets on a stopped sender's queue, and enables them when it starts
                # (S5).
                # A definition that does not state GET has them enabled already.
                rows = self._definitions.rows_of(QUEUES.name, qmgr, xmitq)
                if not is_cluster and any(row[c.QGET] for row in rows):
                    self._definitions.apply(start | _enabling_gets(qmgr, xmitq))
                if (qmgr, xmitq) in self._depths and not self.statuses.is_any_down(qmgr, xmitq):
                    depth = self._depths.pop((qmgr, xmitq))
                    source = start[c.SOURCE] or ""
                    self._emptied.append(RowChange(QUEUE_STATUS.name, depth, REMOVED, source))

    def pop_changes(self) -> list[RowChange]:
        """Return the rows that have changed since they were last returned.

        Nothing is returned while only routine statuses have changed. Those stay for a later call.
        """
        object_changes = [*self._definitions.pop_changes(), *self._emptied]
        self._emptied = []
        if not (object_changes or self.statuses.is_significant):
            return []
        return [*self.statuses.pop_changes(), *object_changes]


def _enabling_gets(qmgr: str, queue: str) -> Row:
    """Return the cells of a configuration event that enables gets on a queue.

    It sets GET to null, which stands for MQ's default, ENABLED.
    """
    return {
        c.QMGR: qmgr,
        c.OBJECT_TYPE: QUEUE,
        c.OBJECT_NAME: queue,
        CHANGE: CHANGED,
        ATTRIBUTES: json.dumps({c.QGET: None}),
    }
