"""The rows of a snapshot, as events change them. Source: SEMANTICS S2, S5, 3 and P1."""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from operator import itemgetter
from typing import Any, Final, NamedTuple

from clwl_spark.mq.attributes import OBJECT_TABLES, TABLE_OF
from clwl_spark.mq.traffic.config_events import CHANNEL, DELETED, QUEUE
from clwl_spark.mq.vocabulary import (
    DEFAULT_STATUS,
    STATUS_TIERS,
    TIER_OF_WAITING,
    ChannelType,
    QmType,
)
from clwl_spark.pipeline.snapshots.write import (
    RowChange,
)
from clwl_spark.rows import Row
from clwl_spark.snapshots.comparison import stored_values
from clwl_spark.snapshots.default_view import cached_columns, with_cached_columns
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import select_rows
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.store.lake import Lake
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
from clwl_spark.tables.loading import AT, ATTRIBUTES, CHANGE
from clwl_spark.tables.topology import ADDED, CHANGED, REMOVED

NEW_ROWS: Final = "new_rows"
"""In a change that a later capture shows: the object's rows there, in place of attributes."""
_NEW_MEMBER: Final = {c.QMTYPE: QmType.NORMAL.value, c.SUSPENDED: None}
Key = tuple[Any, ...]
Object = tuple[str, str, str]
"""(table, queue manager, name)."""
_NAME_COLUMN: Final = {table: objects.name for table, objects in OBJECT_TABLES.items()} | {
    QUEUE_MANAGERS.name: ""
}


def is_own_row(row: Row) -> bool:
    """Return whether a row is an object's definition, or its owner's display of it."""
    return row.get(c.OBSERVER, DEFAULT_OBSERVER) in (DEFAULT_OBSERVER, row[c.QMGR])


def lacks_clusters(event: Row) -> bool:
    """Return whether a configuration event has a namelist in place of the object's clusters."""
    return json.loads(event.get(ATTRIBUTES, "{}")).get(c.CLUSTER, "") is None


def changed_table(event: Row) -> str:
    """Return the topology table that a row of `config_events` changes."""
    object_type = event[c.OBJECT_TYPE]
    attributes = json.loads(event[ATTRIBUTES])
    # Earlier releases stored only the events of CLUSRCVRs, without their type.
    subtypes = {QUEUE: "QLOCAL", CHANNEL: attributes.get("chltype", "CLUSRCVR")}
    return TABLE_OF[object_type.lower(), subtypes.get(object_type, "")]


def _object_of(event: Row) -> Object:
    table = event.get(c.TABLE) or changed_table(event)
    return table, event[c.QMGR], event[c.OBJECT_NAME]


class Definitions:
    """The objects of a snapshot, as events change them.

    An event leaves other queue managers' views, because it does not say when they learn of it.

    Attributes:
        rows: by object, and then by key; without snapshot_id.
    """

    def __init__(self, rows: Mapping[str, Iterable[Row]], receivers: Iterable[Row] = ()) -> None:
        """Start from a snapshot's rows, by table.

        `receivers` are the CLUSRCVRs of the timeline's first snapshot. They supply what no event
        does: where a queue manager is suspended, and where it is a full repository.
        """
        own_view = (x for x in receivers if x[c.OBSERVER] in (DEFAULT_OBSERVER, x[c.QMGR]))
        self._standing = {
            (x[c.QMGR], x[c.CLUSTER]): {y: x[y] for y in _NEW_MEMBER}
            for x in sorted(own_view, key=lambda x: x[c.OBSERVER] != DEFAULT_OBSERVER)
        }
        self.rows: dict[Object, dict[Key, Row]] = defaultdict(dict)
        self._earlier: dict[Object, dict[Key, Row]] = {}
        for table, table_rows in rows.items():
            for row in table_rows:
                self._store_row(
                    table, {x: row[x] for x in TABLES[table].names if x != c.SNAPSHOT_ID}
                )

    def apply(self, event: Row) -> None:
        """Create, change or delete an object's definition according to a configuration event."""
        object_key = _object_of(event)
        table = object_key[0]
        rows = self.rows[object_key]
        self._earlier.setdefault(object_key, dict(rows))
        viewers = {row.get(c.OBSERVER) for row in event.get(NEW_ROWS, ())}
        keys = [key for key, row in rows.items() if is_own_row(row) or row[c.OBSERVER] in viewers]
        before = [rows.pop(x) for x in keys]
        if NEW_ROWS in event:
            for row in event[NEW_ROWS]:
                self._store_row(table, row)
            return
        if event["change"] == DELETED:
            return
        attributes = json.loads(event["attributes"])
        if lacks_clusters(event):
            del attributes[c.CLUSTER]
        own_rows = before or [self._blank_row(table, _NAME_COLUMN[table], event)]
        if c.CLUSTER in attributes:
            # One row for each that sees it so: its clusters are now this one.
            own_rows = [*{row.get(c.OBSERVER): row for row in own_rows}.values()]
        for row in own_rows:
            cached = cached_columns(row) - attributes.keys()
            source = event[c.SOURCE] and with_cached_columns(event[c.SOURCE], cached)
            self._update_row(table, row, attributes | {c.SOURCE: source, c.ALTERED: None})

    def _update_row(self, table: str, row: Row, attributes: Row) -> None:
        """Store an MQ object's changed attributes. A CLUSRCVR that is in no cluster is dropped."""
        now = {name: attributes.get(name, value) for name, value in row.items()}
        if table == CLUSTER_CHANNELS.name:
            if not now[c.CLUSTER]:
                return
            if now[c.CLUSTER] != row[c.CLUSTER]:
                now |= self._standing.get((now[c.QMGR], now[c.CLUSTER]), _NEW_MEMBER)
        self._store_row(table, now)

    def is_receiver(self, qmgr: str, channel: str) -> bool:
        """Return whether a queue manager currently defines this channel as a cluster's CLUSRCVR."""
        rows = self.rows[CLUSTER_CHANNELS.name, qmgr, channel].values()
        return any(x[c.OBSERVER] in (DEFAULT_OBSERVER, qmgr) for x in rows)

    def pop_changes(self) -> list[RowChange]:
        """Return the object definitions that events added, changed or removed since last asked."""
        earlier, self._earlier = self._earlier, {}
        return [
            x
            for key in sorted(earlier)
            for x in _diff_object_rows(key[0], earlier[key], self.rows[key])
        ]

    @staticmethod
    def _blank_row(table: str, name: str, event: Row) -> Row:
        """Return a definition without attributes for the MQ object that an event creates."""
        known = {c.OBSERVER: DEFAULT_OBSERVER, c.QMGR: event[c.QMGR], c.CLUSTER: ""}
        known[name] = event[c.OBJECT_NAME]
        return {column: known.get(column) for column in TABLES[table].names[1:]}

    def _store_row(self, table: str, row: Row) -> None:
        """Add or replace an object's definition in memory."""
        keys = (x for x in TABLES[table].keys if x != c.SNAPSHOT_ID)
        object_key = (table, row[c.QMGR], row.get(_NAME_COLUMN[table], ""))
        self.rows[object_key][tuple(row[x] for x in keys)] = row


def _diff_object_rows(
    table: str, earlier: Mapping[Key, Row], rows: Mapping[Key, Row]
) -> Iterator[RowChange]:
    """Compare an MQ object's old and new rows, and yield those added, changed or removed."""
    for key in sorted({*rows, *earlier}, key=repr):
        now, before = rows.get(key), earlier.get(key)
        if now is None:
            yield RowChange(table, earlier[key], REMOVED, "")
        elif before is None or set(stored_values(table).differing(before, now)) - {c.ALTERED}:
            change = ADDED if before is None else CHANGED
            yield RowChange(table, now, change, str(now[c.SOURCE] or ""))


_KEY: Final = (c.QMGR, c.CHANNEL, c.CHLTYPE, c.REMOTE_QMGR)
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


class Statuses:
    """The channel statuses of a snapshot, as events change them.

    Attributes:
        rows: by key, without snapshot_id.
        is_significant: a change since the last `pop_changes` can affect messages.
    """

    def __init__(
        self, rows: Iterable[Row], channels: Iterable[Receiver], others: Iterable[Row] = ()
    ) -> None:
        """Start from a snapshot's status rows and CLUSRCVRs.

        `others` are its rows of `message_channels`.
        """
        self.rows: dict[StatusKey, Row] = {}
        self.is_significant = False
        self._earlier: dict[StatusKey, Row | None] = {}
        self._by_channel: dict[tuple[str, str], list[StatusKey]] = defaultdict(list)
        self._owners: dict[str, set[str]] = defaultdict(set)
        self._former: dict[str, set[str]] = defaultdict(set)
        self._defined = {(x[c.QMGR], x[c.CHANNEL]): x for x in others}
        self._by_name: dict[str, list[StatusKey]] = defaultdict(list)
        for qmgr, channel in channels:
            self.track_receiver(qmgr, channel)
        for row in rows:
            self._store_row({x: row[x] for x in _table_of(row[c.CHLTYPE]).names[1:]})

    @property
    def senders(self) -> set[tuple[str, str, str]]:
        """The (queue manager, remote queue manager, channel) of each CLUSSDR."""
        is_sender = ChannelType.CLUSSDR.value
        return {(x[0], x[3], x[1]) for x in self.rows if x[2] == is_sender and x[0] != x[3]}

    def track_receiver(self, qmgr: str, channel: str, *, exists: bool = True) -> None:
        """Record that a queue manager has a CLUSRCVR, or no longer has it."""
        if exists:
            self._owners[channel].add(qmgr)
            self._former[channel].add(qmgr)
        else:
            self._owners[channel].discard(qmgr)

    def track_channel(self, definition: Row) -> None:
        """Record a new or changed row of `message_channels`."""
        self._defined[definition[c.QMGR], definition[c.CHANNEL]] = definition

    def status(self, key: StatusKey) -> str:
        return self.rows.get(key, {}).get(c.STATUS) or DEFAULT_STATUS

    def apply(self, event: Row) -> bool:
        """Update channel statuses from a channel event; False if the channel is not known."""
        keys = self.affected_keys(event)
        for key in keys:
            qmgr, channel, kind, remote = key
            self._set_status(key, event)
            if event[c.STATUS] == _RUNNING and kind in _SENDING:
                # A sender cannot start while its receiver is stopped, whose events may be missing.
                for x in self._by_name[channel]:
                    is_partner = (
                        x[2] not in _SENDING and remote in ("", x[0]) and x[3] in ("", qmgr)
                    )
                    if is_partner and self.rows[x][c.STATUS] == _STOPPED:
                        self._set_status(x, event)
        return bool(keys)

    def end_instances(self, event: Row) -> None:
        """Set the existing statuses of an event's channel to INACTIVE."""
        for key in self._by_channel[event[c.QMGR], event[c.CHANNEL]]:
            self._set_status(key, event | {c.STATUS: DEFAULT_STATUS})

    def _set_status(self, key: StatusKey, event: Row) -> None:
        before = self.rows.get(key) or dict.fromkeys(_table_of(key[2]).names[1:]) | dict(
            zip(_KEY, key, strict=True)
        )
        now = {
            c.STATUS: event[c.STATUS],
            c.SOURCE: event[c.SOURCE],
            c.BACKLOG: None,
            c.ALTERED: None,
        }
        if event[c.STATUS] == _RUNNING:  # A channel resolves its last batch when it starts.
            now |= {c.INDOUBT: None, c.CURMSGS: None}
        if before[c.STATUS] != event[c.STATUS]:
            self._earlier.setdefault(key, self.rows.get(key))
            self._store_row({x: now.get(x, y) for x, y in before.items()})
            # Cluster channels start and end all day, which changes no route.
            is_routine = key[2] in _CLUSTER_CHANNEL_TYPES and _tier(before) == _tier(now) == 1
            self.is_significant |= not is_routine or bool(before[c.BACKLOG])

    def drained_queues(self, qmgr: str, channel: str) -> Iterator[tuple[str, bool]]:
        """Yield the queues that a channel empties when it starts, and whether it is a CLUSSDR."""
        for key in self._by_channel[qmgr, channel]:
            xmitq = self.rows[key][c.XMITQ] or self._defined.get(key[:2], {}).get(c.XMITQ)
            if xmitq and key[2] in _SENDING:
                yield xmitq, key[2] in _CLUSTER_CHANNEL_TYPES

    def is_any_down(self, qmgr: str, xmitq: str) -> bool:
        """Return whether a channel that serves a transmission queue is down."""
        return any(
            (x[c.QMGR], x[c.XMITQ]) == (qmgr, xmitq) and _tier(x) >= TIER_OF_WAITING
            for x in self.rows.values()
        )

    def pop_changes(self) -> list[RowChange]:
        """Return the channel status rows whose status or backlog changed since the last call."""
        earlier, self._earlier, self.is_significant = self._earlier, {}, False
        return [
            RowChange(
                _table_of(row[c.CHLTYPE]).name,
                row,
                ADDED if before is None else CHANGED,
                str(row[c.SOURCE] or ""),
            )
            for before, row in ((earlier[x], self.rows[x]) for x in sorted(earlier))
            if before is None or _status_and_backlog(before) != _status_and_backlog(row)
        ]

    def _store_row(self, row: Row) -> None:
        """Add or replace a channel instance's status row in memory."""
        key = StatusKey._make(row[x] for x in _KEY)
        if key not in self.rows:
            self._by_channel[key[0], key[1]].append(key)
            self._by_name[key[1]].append(key)
        self.rows[key] = row

    def affected_keys(self, event: Row) -> list[StatusKey]:
        """Return the keys of the channel instances whose status a channel event changes.

        Without a channel type, the channel is a CLUSRCVR on its owner and a CLUSSDR elsewhere.
        Without a remote queue manager, a CLUSRCVR that stopped affects all its instances, and any
        other status gets a separate row. A deleted channel belongs to its former owners.
        """
        qmgr, channel = event[c.QMGR], event[c.CHANNEL]
        outside = [x for x in self._by_channel[qmgr, channel] if x[2] not in _CLUSTER_CHANNEL_TYPES]
        if outside and event[c.CHLTYPE] not in _CLUSTER_CHANNEL_TYPES:
            return [x for x in outside if x[3] == event[c.REMOTE_QMGR]] or outside
        if defined := self._defined.get((qmgr, channel)):
            return [StatusKey(qmgr, channel, defined[c.CHLTYPE], "")]
        owners = self._owners[channel] or self._former[channel]
        kind = event[c.CHLTYPE] or _CLUSTER_CHANNEL_TYPES[qmgr in owners]
        if kind not in _CLUSTER_CHANNEL_TYPES or not owners:
            return []
        other = event[c.REMOTE_QMGR]
        if other:
            return [StatusKey(qmgr, channel, kind, other)]
        existing = [x for x in self._by_channel[qmgr, channel] if x[2] == kind]
        if kind == ChannelType.CLUSSDR.value:
            return _sender_keys(qmgr, channel, owners, existing)
        return (existing if event[c.STATUS] == _STOPPED else []) or [
            StatusKey(qmgr, channel, kind, "")
        ]


def _table_of(chltype: str) -> Table:
    return CHANNEL_STATUS if chltype in _CLUSTER_CHANNEL_TYPES else MESSAGE_CHANNEL_STATUS


def _tier(row: Row | None) -> int:
    return STATUS_TIERS.get(row[c.STATUS], 1) if row else 1


def _sender_keys(
    qmgr: str, channel: str, owners: set[str], existing: Iterable[StatusKey]
) -> list[StatusKey]:
    """Return the keys of the status rows for a queue manager's CLUSSDRs of one channel name.

    `owners` define the matching CLUSRCVR. If no row exists yet, there is a new key for each owner.
    """
    kind = ChannelType.CLUSSDR.value
    to_owners = [x for x in existing if x[3] in owners]
    return to_owners or [StatusKey(qmgr, channel, kind, x) for x in sorted(owners - {qmgr})]


def _status_and_backlog(row: Row) -> tuple[str | None, int | None]:
    """Return the status and the backlog from a row of `channel_status`."""
    return row[c.STATUS], row[c.BACKLOG]


class Estate:
    """A snapshot's statuses, and the definitions of the queue managers that some events concern.

    Attributes:
        without_clusters: since when each (queue manager, object) is in clusters that no row names.
    """

    def __init__(self, lake: Lake, snapshot: Snapshot, events: Sequence[Row]) -> None:
        self.without_clusters: dict[tuple[str, str], datetime] = {}
        self._snapshot = snapshot
        qmgrs = {member for event in events for member in snapshot.groups.members(event[c.QMGR])}
        channels = self._snapshot.lookup(MESSAGE_CHANNELS, c.QMGR, qmgrs)
        self._xmitqs = {(x[c.QMGR], x[c.CHANNEL]): x[c.XMITQ] for x in channels}

        def read(table: str, *, of_all: bool = False) -> list[Row]:
            if not events:
                return []
            rows = lake.in_memory(table, c.SNAPSHOT_ID, [snapshot.snapshot_id])
            return [*(rows if of_all else select_rows(rows, c.QMGR, [*qmgrs])).to_pylist()]

        receivers = read(CLUSTER_CHANNELS.name, of_all=True)
        statuses = (y for x in STATUS_TABLES for y in read(x, of_all=True))
        self.statuses = Statuses(statuses, map(itemgetter(c.QMGR, c.CHANNEL), receivers), channels)
        tables = {_object_of(event)[0] for event in events if c.STATUS not in event}
        tables |= {QUEUES.name, CLUSTER_CHANNELS.name}
        self._definitions = Definitions({table: read(table) for table in tables}, receivers)
        self._receivers = list(filter(is_own_row, receivers))
        self._depths = {
            (x[c.QMGR], x[c.QUEUE]): x for x in read(QUEUE_STATUS.name) if x[c.CURDEPTH]
        }
        self._emptied: list[RowChange] = []

    def apply(self, event: Row) -> bool:
        """Apply an event of either kind; False if it is about an unknown channel."""
        if c.STATUS not in event:
            self._change_definition(event)
            return True
        is_known = self.statuses.apply(event)
        qmgr, name = event[c.QMGR], event[c.CHANNEL]
        for member in self._snapshot.hosts(qmgr, self._xmitqs.get((qmgr, name)) or ""):
            if member != qmgr:  # A shared channel runs on one member at a time.
                self.statuses.end_instances(event | {c.QMGR: member})
        if event[c.STATUS] == _RUNNING and self.statuses.is_significant:
            self._reopen_queues(event)
        return is_known

    def _change_definition(self, event: Row) -> None:
        table, owner, name = _object_of(event)
        can_be_shared = table == QUEUES.name and NEW_ROWS not in event
        listing = self._listing(owner, name) if can_be_shared else []
        for qmgr in listing or [owner]:
            self._definitions.apply(event | {c.QMGR: qmgr})

        rows = self._definitions.rows[table, listing[0] if listing else owner, name].values()
        if any(row.get(c.CLUSTER) for row in rows):
            self.without_clusters.pop((owner, name), None)
        elif lacks_clusters(event):
            self.without_clusters.setdefault((owner, name), event[AT])
        if table == CLUSTER_CHANNELS.name:
            exists = self._definitions.is_receiver(owner, name)
            self.statuses.track_receiver(owner, name, exists=exists)
        elif table == MESSAGE_CHANNELS.name:
            for row in rows:
                self.statuses.track_channel(row)

    def senders_to(self, qmgr: str) -> list[StatusKey]:
        """Return the channels to a queue manager: those with a status, and all of its clusters'."""
        keys = {key for key in self.statuses.rows if key.is_sending and key.remote_qmgr == qmgr}
        for own in (row for row in self._receivers if row[c.QMGR] == qmgr):
            members = {row[c.QMGR] for row in self._receivers if row[c.CLUSTER] == own[c.CLUSTER]}
            keys |= {
                StatusKey(member, own[c.CHANNEL], "CLUSSDR", qmgr) for member in members - {qmgr}
            }
        return sorted(keys)

    def _listing(self, qmgr: str, queue: str) -> list[str]:
        """Return the queue managers under which the snapshot stores a possibly shared queue."""
        hosts = self._snapshot.hosts(qmgr, queue)
        return [x for x in hosts if self._definitions.rows[QUEUES.name, x, queue]]

    def _reopen_queues(self, event: Row) -> None:
        """Undo what a capture shows of a stopped channel's transmission queue."""
        drained = self.statuses.drained_queues(event[c.QMGR], event[c.CHANNEL])
        hosted = ((y, *x) for x in drained for y in self._snapshot.hosts(event[c.QMGR], x[0]))
        for qmgr, xmitq, is_cluster in hosted:
            rows = self._definitions.rows[QUEUES.name, qmgr, xmitq].values()
            if not is_cluster and any(x[c.QGET] for x in rows):
                change = {
                    c.QMGR: qmgr,
                    c.OBJECT_TYPE: QUEUE,
                    c.OBJECT_NAME: xmitq,
                    CHANGE: CHANGED,
                    ATTRIBUTES: json.dumps({c.QGET: None}),
                }
                self._definitions.apply(event | change)
            if (qmgr, xmitq) in self._depths and not self.statuses.is_any_down(qmgr, xmitq):
                self._emptied.append(
                    RowChange(
                        QUEUE_STATUS.name,
                        self._depths.pop((qmgr, xmitq)),
                        REMOVED,
                        event[c.SOURCE] or "",
                    )
                )

    def pop_changes(self, *, only_if_significant: bool) -> list[RowChange]:
        """Return the rows that have changed. Routine ones can be left for a later call."""
        others, self._emptied = [*self._definitions.pop_changes(), *self._emptied], []
        if only_if_significant and not (others or self.statuses.is_significant):
            return []
        return [*self.statuses.pop_changes(), *others]
