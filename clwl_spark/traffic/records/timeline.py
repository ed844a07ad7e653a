"""Turn status and configuration events into a series of snapshots."""

import json
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from itertools import groupby
from operator import itemgetter
from statistics import median
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.errors import LakeStateError
from clwl_spark.mq.traffic.events import CHANNEL, DELETED, QMGR, QUEUE
from clwl_spark.mq.vocabulary import ChannelType, QmType
from clwl_spark.pipeline.snapshots.write import (
    Moment,
    RowChange,
    SnapshotLine,
    line_of,
    refuse_taken,
    write_moments,
)
from clwl_spark.rows import Row
from clwl_spark.snapshots.comparison import stored_values
from clwl_spark.snapshots.views import EVERYBODY
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    CONFIG_EVENTS,
    QUEUE_MANAGERS,
    QUEUES,
    STATUS_EVENTS,
    TABLES,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, ATTRIBUTES, CHANGE
from clwl_spark.tables.timestamps import SECOND, micros, moment_text
from clwl_spark.tables.topology import ADDED, CHANGED, REMOVED
from clwl_spark.traffic.model import LoadFile
from clwl_spark.traffic.tabular.file_table import RefusedPiece

# MERGED clocks:
# Whether the clocks of queue managers can be believed: order within one, distance between two.


_PAIRS: Final = 3
"""Starts that both ends report: so many tell of a difference, fewer may be chance."""
_TOLD_FROM: Final = 5.0
"""Seconds; ends of a channel start within less of each other."""
_AS_ONE: Final = 2.0
"""Seconds by which the pairs of two clocks that only differ may differ among themselves."""


class OutOfOrder(NamedTuple):
    """An event that is not in the order in which its queue manager put the events.

    Attributes:
        at: its place among them.
        is_ahead: its moment is after that of events behind it, else before that of one before it.
        other: the moment of that event.
    """

    at: int
    is_ahead: bool
    other: datetime


class ClockDifference(NamedTuple):
    """Two queue managers whose clocks differ.

    Attributes:
        qmgr: the one.
        other: the other.
        seconds: by which the other's is ahead; below 0 = behind.
        pairs: starts of channels that both ends report, from which that is known.
    """

    qmgr: str
    other: str
    seconds: float
    pairs: int


def out_of_order(moments: Sequence[datetime]) -> list[OutOfOrder]:
    """The fewest events without which all others are in order.

    So that a clock that jumps forward and back costs the events of that time, and not all that
    come after them.

    Args:
        moments: of one queue manager's events, in the order in which it put them.
    """
    in_order = _longest_in_order(moments)
    faults = []
    for at, moment in enumerate(moments):
        place = bisect_left(in_order, at)
        if place < len(in_order) and in_order[place] == at:
            continue
        later = moments[in_order[place]] if place < len(in_order) else None
        if later is not None and moment > later:
            faults.append(OutOfOrder(at, is_ahead=True, other=later))
        else:
            faults.append(OutOfOrder(at, is_ahead=False, other=moments[in_order[place - 1]]))
    return faults


def _longest_in_order(moments: Sequence[datetime]) -> list[int]:
    """Places of a longest part of the moments that never goes back, ascending."""
    tails: list[datetime] = []
    ends: list[int] = []
    before: list[int] = []
    for at, moment in enumerate(moments):
        length = bisect_right(tails, moment)
        before.append(ends[length - 1] if length else -1)
        if length == len(tails):
            tails.append(moment)
            ends.append(at)
        else:
            tails[length], ends[length] = moment, at
    places = []
    at = ends[-1] if ends else -1
    while at >= 0:
        places.append(at)
        at = before[at]
    return places[::-1]


def clock_differences(
    starts: Mapping[tuple[str, str], Sequence[datetime]], senders: Iterable[tuple[str, str, str]]
) -> list[ClockDifference]:
    """The pairs of queue managers whose clocks differ, by the starts of channels between them.

    Args:
        starts: by (queue manager, channel), when it says that the channel started, ascending.
        senders: (queue manager, the one that it sends to, channel).

    A start is the same as the other end's if both have as many, and all are as far apart.
    """
    differences = []
    for qmgr, other, channel in sorted(senders):
        mine, theirs = starts.get((qmgr, channel), ()), starts.get((other, channel), ())
        if len(mine) != len(theirs) or len(mine) < _PAIRS:
            continue
        apart = [(y - x).total_seconds() for x, y in zip(mine, theirs, strict=True)]
        middle = median(apart)
        if abs(middle) >= _TOLD_FROM and all(abs(x - middle) <= _AS_ONE for x in apart):
            differences.append(ClockDifference(qmgr, other, middle, len(apart)))
    return differences


# MERGED definitions:
# The definitions of a cluster's objects, as configuration events change them one after another.
#
# Source: SEMANTICS S2 (own rows, and those of everybody), P1 (defaults).


TABLE_OF: Final = {
    QUEUE: (QUEUES.name, c.QUEUE),
    CHANNEL: (CLUSTER_CHANNELS.name, c.CHANNEL),
    QMGR: (QUEUE_MANAGERS.name, ""),
}
"""Type of the object -> its table, and the column that names it; '' = its queue manager does."""
_NEWCOMER: Final = {c.QMTYPE: QmType.NORMAL.value, c.SUSPENDED: None}
Key = tuple[Any, ...]
Object = tuple[str, str, str]
"""(table, queue manager, name)."""
_NAMED_BY: Final = dict(TABLE_OF.values())


class Definitions:
    """Rows of queues, CLUSRCVRs and queue managers of one moment.

    Rows of other queue managers' views stay: what they see of a change, and when, no event tells.

    Attributes:
        rows: by object, and then by key; without snapshot_id.
    """

    def __init__(self, rows: Mapping[str, Iterable[Row]], receivers: Iterable[Row] = ()) -> None:
        """Begin with a snapshot.

        Args:
            rows: its rows, by table.
            receivers: the CLUSRCVRs that the line began with. They tell what no event does: where
                a queue manager is suspended, and of which clusters it is a full repository.
        """
        own = (x for x in receivers if x[c.OBSERVER] in (EVERYBODY, x[c.QMGR]))
        self._standing = {
            (x[c.QMGR], x[c.CLUSTER]): {y: x[y] for y in _NEWCOMER}
            for x in sorted(own, key=lambda x: x[c.OBSERVER] != EVERYBODY)
        }
        self.rows: dict[Object, dict[Key, Row]] = defaultdict(dict)
        self._earlier: dict[Object, dict[Key, Row]] = {}
        for table, table_rows in rows.items():
            for row in table_rows:
                self._put(table, {x: row[x] for x in TABLES[table].names if x != c.SNAPSHOT_ID})

    def take(self, event: Row) -> None:
        """Take an event, a row of `config_events`."""
        table, name = TABLE_OF[event["object_type"]]
        object_key = (table, event[c.QMGR], event["object_name"])
        rows = self.rows[object_key]
        self._earlier.setdefault(object_key, dict(rows))
        keys = [x for x, row in rows.items() if row[c.OBSERVER] in (EVERYBODY, event[c.QMGR])]
        before = [rows.pop(x) for x in keys]
        if event["change"] == DELETED:
            return
        attributes = json.loads(event["attributes"])
        mine = before or [self._new(table, name, event)]
        if c.CLUSTER in attributes:
            # One row for each that sees it so: its clusters are now this one.
            mine = [*{row[c.OBSERVER]: row for row in mine}.values()]
        for row in mine:
            known = {x: y for x, y in attributes.items() if x in row}
            self._change(table, row, {**known, c.SOURCE: event[c.SOURCE], c.ALTERED: None})

    def _change(self, table: str, row: Row, attributes: Row) -> None:
        """Put a row with other values; a CLUSRCVR of no cluster has none."""
        now = {**row, **attributes}
        if table == CLUSTER_CHANNELS.name:
            if not now[c.CLUSTER]:
                return
            if now[c.CLUSTER] != row[c.CLUSTER]:
                now |= self._standing.get((now[c.QMGR], now[c.CLUSTER]), _NEWCOMER)
        self._put(table, now)

    def is_receiver(self, qmgr: str, channel: str) -> bool:
        """Whether a queue manager has this CLUSRCVR in a cluster, as it sees that itself."""
        rows = self.rows[CLUSTER_CHANNELS.name, qmgr, channel].values()
        return any(x[c.OBSERVER] in (EVERYBODY, qmgr) for x in rows)

    def changes(self) -> list[RowChange]:
        """The rows that differ from those of the call before, in the order of objects and keys."""
        earlier, self._earlier = self._earlier, {}
        return [
            x for key in sorted(earlier) for x in _changes(key[0], earlier[key], self.rows[key])
        ]

    @staticmethod
    def _new(table: str, name: str, event: Row) -> Row:
        row = dict.fromkeys(x for x in TABLES[table].names if x != c.SNAPSHOT_ID)
        row |= {c.OBSERVER: EVERYBODY, c.QMGR: event[c.QMGR]}
        if name:
            row |= {name: event["object_name"], c.CLUSTER: ""}
        return row

    def _put(self, table: str, row: Row) -> None:
        keys = (x for x in TABLES[table].keys if x != c.SNAPSHOT_ID)
        object_key = (table, row[c.QMGR], row.get(_NAMED_BY[table], ""))
        self.rows[object_key][tuple(row[x] for x in keys)] = row


def _changes(
    table: str, earlier: Mapping[Key, Row], rows: Mapping[Key, Row]
) -> Iterator[RowChange]:
    """What became of the rows of an object."""
    for key in sorted({*rows, *earlier}, key=repr):
        now, before = rows.get(key), earlier.get(key)
        if now is None:
            yield RowChange(table, earlier[key], REMOVED, "")
        elif before is None or set(stored_values(table).differing(before, now)) - {c.ALTERED}:
            change = ADDED if before is None else CHANGED
            yield RowChange(table, now, change, str(now[c.SOURCE] or ""))


# MERGED statuses:
# The statuses of a cluster's channels, as events change them one after another.
#
# Source: SEMANTICS 3 (whose status counts for whom), CONTRACT `channel_status`.


_KEY: Final = (c.QMGR, c.CHANNEL, c.CHLTYPE, c.REMOTE_QMGR)
_OF_CLUSTERS: Final = (ChannelType.CLUSSDR.value, ChannelType.CLUSRCVR.value)
_STOPPED: Final = "STOPPED"
Key__from_statuses = tuple[str, str, str, str]
Receiver = tuple[str, str]


class Statuses:
    """Rows of `channel_status` of one moment; events turn them into those of the next.

    Attributes:
        rows: by key, without snapshot_id.
    """

    def __init__(
        self, rows: Iterable[Row], channels: Iterable[Receiver], first: Iterable[Receiver] = ()
    ) -> None:
        """Begin with a snapshot.

        Args:
            rows: its rows of `channel_status`.
            channels: (owner, name) of its CLUSRCVRs.
            first: those that the line began with.
        """
        self.rows: dict[Key__from_statuses, Row] = {}
        self._earlier: dict[Key__from_statuses, Row | None] = {}
        self._by_channel: dict[tuple[str, str], list[Key__from_statuses]] = defaultdict(list)
        self._owners: dict[str, set[str]] = defaultdict(set)
        self._former: dict[str, set[str]] = defaultdict(set)
        for owners, receivers in ((self._owners, channels), (self._former, first)):
            for qmgr, channel in receivers:
                owners[channel].add(qmgr)
        for row in rows:
            self._put({x: row[x] for x in CHANNEL_STATUS.names if x != c.SNAPSHOT_ID})

    @property
    def senders(self) -> set[tuple[str, str, str]]:
        """(queue manager, the one at the other end, channel) of the CLUSSDRs."""
        is_sender = ChannelType.CLUSSDR.value
        return {(x[0], x[3], x[1]) for x in self.rows if x[2] == is_sender and x[0] != x[3]}

    def know(self, qmgr: str, channel: str, *, is_there: bool = True) -> None:
        """Learn of a CLUSRCVR, or that it is gone."""
        if is_there:
            self._owners[channel].add(qmgr)
            self._former[channel].add(qmgr)
        else:
            self._owners[channel].discard(qmgr)

    def take(self, event: Row) -> bool:
        """Take an event, a row of `status_events`; False = its channel is of no cluster here."""
        keys = self._keys(event)
        for key in keys:
            before = self.rows.get(key, dict.fromkeys(CHANNEL_STATUS.names[1:]))
            named = dict(zip(_KEY, key, strict=True))
            now = {c.STATUS: event[c.STATUS], c.BACKLOG: None, c.ALTERED: None}
            if before.get(c.STATUS) != event[c.STATUS]:
                self._earlier.setdefault(key, self.rows.get(key))
                self._put({**before, **named, **now, c.SOURCE: event[c.SOURCE]})
        return bool(keys)

    def changes(self) -> list[RowChange]:
        """The rows with another status or backlog than at the call before, by their keys."""
        earlier, self._earlier = self._earlier, {}
        return [
            RowChange(
                CHANNEL_STATUS.name,
                row,
                ADDED if before is None else CHANGED,
                str(row[c.SOURCE] or ""),
            )
            for before, row in ((earlier[x], self.rows[x]) for x in sorted(earlier))
            if before is None or _content(before) != _content(row)
        ]

    def _put(self, row: Row) -> None:
        key: Key__from_statuses = tuple(row[x] for x in _KEY)
        if key not in self.rows:
            self._by_channel[key[0], key[1]].append(key)
        self.rows[key] = row

    def _keys(self, event: Row) -> list[Key__from_statuses]:
        """The rows that an event is about.

        What it does not tell is what the snapshot has of the channel: its type is CLUSRCVR on its
        owner. Of a CLUSRCVR that stopped, all instances are; otherwise one without a queue manager
        at the other end is one of its own. A deleted channel is of those who had it.
        """
        qmgr, channel = event[c.QMGR], event[c.CHANNEL]
        owners = self._owners[channel] or self._former[channel]
        kind = event[c.CHLTYPE] or _OF_CLUSTERS[qmgr in owners]
        if kind not in _OF_CLUSTERS or not owners:
            return []
        other = event[c.REMOTE_QMGR]
        if other:
            return [(qmgr, channel, kind, other)]
        known = [x for x in self._by_channel[qmgr, channel] if x[2] == kind]
        if kind == ChannelType.CLUSSDR.value:
            return _senders(qmgr, channel, owners, known)
        return (known if event[c.STATUS] == _STOPPED else []) or [(qmgr, channel, kind, "")]


def _senders(
    qmgr: str, channel: str, owners: set[str], known: Iterable[Key__from_statuses]
) -> list[Key__from_statuses]:
    """The CLUSSDRs to the owners of a channel: those that are known, or else one to each."""
    kind = ChannelType.CLUSSDR.value
    to_owners = [x for x in known if x[3] in owners]
    return to_owners or [(qmgr, channel, kind, x) for x in sorted(owners - {qmgr})]


def _content(row: Row) -> tuple[str | None, int | None]:
    return row[c.STATUS], row[c.BACKLOG]


# MERGED timeline:
# What MQ recorded of statuses and definitions, as snapshots that follow one another in time.
#
# Source: CONTRACT, `clwl load`; SEMANTICS S1 (which snapshot is in force).


_RUNNING: Final = "RUNNING"


@dataclass(frozen=True, slots=True)
class TimelineOptions:
    """How events become snapshots.

    Attributes:
        base: the snapshot that they begin with.
        step: seconds; of the events of one step one snapshot is made, from the last of them on.
    """

    base: str
    step: int = 60


@dataclass(frozen=True, slots=True)
class TimelineSummary:
    """What a timeline came to.

    Attributes:
        base: the snapshot that it begins with.
        snapshots: made, or to be made.
        changes: rows in which these differ each from the one before.
        events: taken.
        elsewhere: events of channels of no cluster of the base.
        last: the last snapshot of the line, and since when it is in force.
        clocks: queue managers whose clocks differ.
        left: events of the time of a newer snapshot, which are not taken.
        left_to: that snapshot.
    """

    base: str
    snapshots: int
    changes: int
    events: int
    elsewhere: int
    last: tuple[str, datetime]
    clocks: Sequence[ClockDifference]
    left: int
    left_to: str | None

    def to_json(self) -> dict[str, Any]:
        """Its part of the document of `clwl load --json`."""
        return {
            "base": self.base,
            "snapshots": self.snapshots,
            "changes": self.changes,
            "events": self.events,
            "elsewhere": self.elsewhere,
            "last": self.last[0],
            "last_from": moment_text(self.last[1]),
            "clocks": [x._asdict() for x in self.clocks],
        }


@dataclass(slots=True)
class Timeline:
    """A line of snapshots that events make longer.

    Attributes:
        lake: where it is.
        line: as far as it goes by now.
        options: how it grows.
        known: what the events that the lake had before say, by table and key.
    """

    lake: Lake
    line: SnapshotLine
    options: TimelineOptions
    known: Mapping[tuple[Any, ...], tuple[Any, ...]]
    _moments: list[Moment] = field(default_factory=list)

    def judge(self, files: Iterable[LoadFile]) -> None:
        """Take the events that the line cannot use out of files; they say so.

        These are events before its base or its end, and such that are out of order.
        """
        for one in files:
            for table in (STATUS_EVENTS, CONFIG_EVENTS):
                rows = one.rows.get(table.name)
                if rows is None:
                    continue
                refused = self._refused(table, rows.to_pylist())
                one.refuse(refused[at] for at in sorted(refused))
                usable = [at for at in range(rows.num_rows) if at not in refused]
                one.rows[table.name] = rows.take(pa.array(usable, pa.int64()))

    def _refused(
        self, table: Table, events: Sequence[Mapping[str, Any]]
    ) -> dict[int, RefusedPiece]:
        """The events of a file, in its order, that cannot be used."""
        whys: dict[int, str] = {}
        by_qmgr: dict[str, list[int]] = defaultdict(list)
        for at, event in enumerate(events):
            by_qmgr[event[c.QMGR]].append(at)
        for qmgr, places in by_qmgr.items():
            for fault in out_of_order([events[x][AT] for x in places]):
                whys[places[fault.at]] = _order_words(
                    qmgr, moment_text(fault.other), is_ahead=fault.is_ahead
                )
        last = {_key(table, x): _payload(x) for x in events}
        for at, event in enumerate(events):
            key = _key(table, event)
            why = self._too_early(
                event, is_new=self.known.get(key) not in (_payload(event), last[key])
            )
            if why:
                whys.setdefault(at, why)
        return {at: _refusal(events[at], why) for at, why in whys.items()}

    def _too_early(self, event: Mapping[str, Any], *, is_new: bool) -> str:
        """Why an event comes too late to be used; '' = it does not."""
        root, begins = self.line.root, self.line.root.valid_from or 0
        if micros(event[AT]) < begins:
            return (
                f"the event is earlier than snapshot {root.snapshot_id}, where --timeline starts, "
                "so it cannot be applied. To include it, give --timeline an earlier snapshot"
            )
        if self.line.last != root.snapshot_id and is_new and event[AT] <= self.line.last_from:
            return (
                "this event is too old: `clwl load --timeline` has already created snapshots up to "
                f"{moment_text(self.line.last_from)}, and can only add later events. To include "
                "it, drop the snapshots that start at or after its timestamp with "
                "`clwl snapshots --drop`, then load the event from a separate file"
            )
        return ""

    def grow(self, new: Mapping[str, pa.Table]) -> TimelineSummary:
        """Work out the snapshots that follow the line.

        Args:
            new: rows by table that are loaded now; events that the lake has come before.

        Raises:
            LakeStateError: a snapshot has the name of one of them already.
        """
        first = (c.SNAPSHOT_ID, [self.line.root.snapshot_id])
        receivers = self.lake.in_memory(CLUSTER_CHANNELS.name, *first).to_pylist()
        statuses = self._statuses(receivers)
        reported, changed = self._events(STATUS_EVENTS, new), self._events(CONFIG_EVENTS, new)
        definitions = self._definitions(changed, receivers)
        successor = self.line.successor
        events = sorted(filter(self._is_in_time, [*changed, *reported]), key=_in_order)
        elsewhere = 0
        for step in _steps(events, self.options.step):
            elsewhere += sum(not _take(x, statuses, definitions) for x in step)
            changes = [*statuses.changes(), *definitions.changes()]
            if changes:
                at = step[-1][AT]
                name = f"{self.options.base}@{moment_text(at)}"
                self._moments.append(Moment(name, at, changes))
        refuse_taken(self.lake, self._moments)
        last = (self.line.last, self.line.last_from)
        if self._moments:
            last = (self._moments[-1].snapshot_id, self._moments[-1].valid_from)
        return TimelineSummary(
            base=self.options.base,
            snapshots=len(self._moments),
            changes=sum(len(x.changes) for x in self._moments),
            events=len(events) - elsewhere,
            elsewhere=elsewhere,
            last=last,
            clocks=clock_differences(_starts(reported), statuses.senders),
            left=len(reported) + len(changed) - len(events),
            left_to=None if successor is None else successor.snapshot_id,
        )

    def write(self) -> None:
        """Write these snapshots."""
        write_moments(self.lake, self.line, self._moments)

    def _statuses(self, receivers: Iterable[Row]) -> Statuses:
        """Those at the end of the line."""
        at_end = (c.SNAPSHOT_ID, [self.line.last])
        rows = self.lake.in_memory(CHANNEL_STATUS.name, *at_end).to_pylist()
        names = (c.QMGR, c.CHANNEL)
        channels = self.lake.in_memory(CLUSTER_CHANNELS.name, *at_end, names=names)
        named = itemgetter(*names)
        return Statuses(rows, map(named, channels.to_pylist()), map(named, receivers))

    def _definitions(self, events: Iterable[Row], receivers: Iterable[Row]) -> Definitions:
        """Those of the queue managers that events change, at the end of the line."""
        qmgrs = {x[c.QMGR] for x in events}
        tables = {table for table, _ in TABLE_OF.values()} if qmgrs else set()
        by_table = {x: self.lake.in_memory(x, c.SNAPSHOT_ID, [self.line.last]) for x in tables}
        wanted = pa.array(sorted(qmgrs), pa.string())
        return Definitions(
            {x: y.filter(pc.is_in(y[c.QMGR], wanted)).to_pylist() for x, y in by_table.items()},
            receivers,
        )

    def _events(self, table: Table, new: Mapping[str, pa.Table]) -> list[dict[str, Any]]:
        """The events behind the line's end: of one key the last."""
        rows = self.lake.in_memory(table.name).to_pylist()
        if table.name in new:
            rows += new[table.name].to_pylist()
        by_key = {tuple(x[y] for y in table.keys): x for x in rows if self._is_behind(x[AT])}
        return [*by_key.values()]

    def _is_in_time(self, event: Mapping[str, Any]) -> bool:
        """Whether no newer snapshot has taken the line's place by then."""
        successor = self.line.successor
        return successor is None or micros(event[AT]) < successor.valid_from

    def _is_behind(self, at: datetime) -> bool:
        if self.line.last == self.line.root.snapshot_id:
            return at >= self.line.last_from
        return at > self.line.last_from


def begin_timeline(lake: Lake, options: TimelineOptions) -> Timeline:
    """The line that begins with a snapshot, to be made longer.

    Raises:
        MissingLakeError: the lake has no snapshots.
        MissingSnapshotError: no such snapshot.
        InputError: it is half written.
        LakeStateError: routing does not use it.
        UsageError: it is not the first of its line.
    """
    line = line_of(lake, options.base)
    if not line.root.is_valid:
        raise LakeStateError(
            f"cannot use snapshot '{options.base}' of {lake.root} for --timeline, because it is "
            f"{line.root.status}. Run `clwl validate` to see which checks it fails"
        )
    known = {
        _key(table, row): _payload(row)
        for table in (STATUS_EVENTS, CONFIG_EVENTS)
        for row in lake.in_memory(table.name).to_pylist()
    }
    return Timeline(lake, line, options, known)


def _key(table: Table, event: Mapping[str, Any]) -> tuple[Any, ...]:
    return table.name, *(event[x] for x in table.keys)


def _payload(event: Mapping[str, Any]) -> tuple[Any, ...]:
    """What an event says of its channel or object; of those of one key the last one counts."""
    return tuple(event.get(x) for x in (c.STATUS, CHANGE, ATTRIBUTES))


def _take(event: Row, statuses: Statuses, definitions: Definitions) -> bool:
    """Take an event; False = it is of a channel of no cluster."""
    if c.STATUS in event:
        return statuses.take(event)
    definitions.take(event)
    if event[c.OBJECT_TYPE] == CHANNEL:
        channel = (event[c.QMGR], event[c.OBJECT_NAME])
        statuses.know(*channel, is_there=definitions.is_receiver(*channel))
    return True


def _in_order(event: Mapping[str, Any]) -> tuple[datetime, bool, str, str]:
    """By time; of one moment all definitions come before statuses, whoever reports them."""
    return event[AT], c.STATUS in event, event[c.QMGR], event.get(c.CHANNEL) or ""


def _steps(events: Sequence[dict[str, Any]], seconds: int) -> Iterator[list[dict[str, Any]]]:
    """The events of each step of time in which there is one."""
    length = seconds * SECOND
    for _, step in groupby(events, key=lambda x: micros(x[AT]) // length):
        yield [*step]


def _starts(events: Iterable[Mapping[str, Any]]) -> dict[tuple[str, str], list[datetime]]:
    starts: dict[tuple[str, str], list[datetime]] = defaultdict(list)
    for x in events:
        if x[c.STATUS] == _RUNNING:
            starts[x[c.QMGR], x[c.CHANNEL]].append(x[AT])
    return starts


def _order_words(qmgr: str, timestamp: str, *, is_ahead: bool) -> str:
    if is_ahead:
        return (
            f"the clock of {qmgr} jumped forward: a later event in the file has the timestamp "
            f"{timestamp}, so --timeline cannot place this event"
        )
    return (
        f"the clock of {qmgr} was set back, or the file is not in order: an earlier event in the "
        f"file has the timestamp {timestamp}, so --timeline cannot place this event"
    )


def _refusal(event: Mapping[str, Any], why: str) -> RefusedPiece:
    line = str(event[c.SOURCE] or "").rpartition(":")[2]
    what = [event.get(x) for x in (c.CHANNEL, c.STATUS, c.OBJECT_TYPE, c.OBJECT_NAME, "change")]
    words = " ".join([event[c.QMGR], moment_text(event[AT]), *(str(x) for x in what if x)])
    return RefusedPiece(int(line) if line.isdigit() else 0, words, why)
