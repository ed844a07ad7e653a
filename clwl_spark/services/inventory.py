"""Browse a lake: its snapshots, what needs attention in one, and its objects by name."""

import hashlib
import time
from collections import Counter
from dataclasses import asdict, dataclass
from functools import cached_property
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.vocabulary import STATUS_TIERS, QmType
from clwl_spark.paths.queues import ReaderState, readers_at
from clwl_spark.rows import Row
from clwl_spark.services.cached import SNAPSHOT_TABLES, cached
from clwl_spark.services.context import Context
from clwl_spark.services.diagnose import DiagnoseOptions, diagnose
from clwl_spark.services.traffic import traffic
from clwl_spark.snapshots.catalog import SnapshotCatalog, snapshot_catalog
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import EVERYBODY, FILLED
from clwl_spark.store.history import states_of
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    GATE_RESULTS,
    MESSAGES,
    OUTCOMES,
    QUEUE_MANAGERS,
    QUEUE_STATUS,
    QUEUES,
    SNAPSHOTS,
    TOPICS,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import moment_at, moment_text

MOST_ROWS: Final = 500
_MOST_MATCHES: Final = 20
_UNHEALTHY: Final = [status for status, tier in STATUS_TIERS.items() if tier > 1]
IS_SENDER: Final = pc.field(c.CHLTYPE) == "CLUSSDR"


class Document:
    """A dataclass whose fields are its JSON keys."""

    def to_json(self) -> Row:
        """Return the fields as a JSON document."""
        return asdict(self)  # type: ignore[call-overload, no-any-return]


class Inventory:
    """The tables of one snapshot in memory, each read on first use."""

    def __init__(self, lake: TableSource, snapshot_id: str) -> None:
        self.snapshot_id = snapshot_id
        self.index = Snapshot.of(lake, snapshot_id)
        self._lake = lake
        self._tables: dict[str, pa.Table] = {}

    def table(self, table: Table) -> pa.Table:
        """Return all rows of a table, in every queue manager's view."""
        if table.name not in self._tables:
            names = [x for x in table.names if x not in (c.SNAPSHOT_ID, c.SOURCE, c.ALTERED)]
            rows = self._lake.in_memory(table.name, c.SNAPSHOT_ID, [self.snapshot_id], names=names)
            self._tables[table.name] = rows
        return self._tables[table.name]

    def rows(self, table: Table, where: pc.Expression | None = None) -> list[Row]:
        """Return one row per object, in key order and with MQ's defaults.

        The owner's own view takes precedence over its definition, and that over others' views.
        """
        rows = self.table(table) if where is None else self.table(table).filter(where)
        keys = [x for x in table.keys if x not in (c.SNAPSHOT_ID, c.OBSERVER)]
        ranked = sorted(
            rows.to_pylist(),
            key=lambda x: (x.get(c.OBSERVER) == x[c.QMGR], x.get(c.OBSERVER) == EVERYBODY),
        )
        by_key = {tuple(row[x] or "" for x in keys): row for row in ranked}
        return [
            FILLED.get(table.name, {}) | {x: y for x, y in row.items() if y is not None}
            for _, row in sorted(by_key.items())
        ]

    @cached_property
    def receivers(self) -> dict[str, list[Row]]:
        """The CLUSRCVRs of every queue manager; the list is empty if it is in no cluster."""
        found: dict[str, list[Row]] = {x[c.QMGR]: [] for x in self.rows(QUEUE_MANAGERS)}
        for row in self.rows(CLUSTER_CHANNELS):
            found.setdefault(row[c.QMGR], []).append(row)
        return dict(sorted(found.items()))

    @cached_property
    def members(self) -> dict[str, dict[str, bool]]:
        """For each cluster, its queue managers and whether each is a full repository."""
        found: dict[str, dict[str, bool]] = {}
        for qmgr, rows in self.receivers.items():
            for row in (x for x in rows if x[c.CLUSTER]):
                members = found.setdefault(row[c.CLUSTER], {})
                members[qmgr] = members.get(qmgr, False) or row.get(c.QMTYPE) == QmType.REPOS
        return dict(sorted(found.items()))

    @cached_property
    def unhealthy(self) -> list[Row]:
        """The cluster-sender channels that are neither running nor inactive."""
        return self.rows(CHANNEL_STATUS, IS_SENDER & pc.field(c.STATUS).isin(_UNHEALTHY))

    def with_status(self, queues: list[Row]) -> list[Row]:
        """Add CURDEPTH and IPPROCS to queues, where they are known."""
        wanted = pc.field(c.QUEUE).isin(pa.array({x[c.QUEUE] for x in queues}, pa.string()))
        known = {(x[c.QMGR], x[c.QUEUE]): x for x in self.rows(QUEUE_STATUS, wanted)}
        return [known.get((x[c.QMGR], x[c.QUEUE]), {}) | x for x in queues]


def inventory(context: Context, snapshot: str | None) -> Inventory:
    """Return the objects of a snapshot; the default is the latest valid one."""
    name = _catalog(context).chosen(snapshot)
    return cached(
        context, ("inventory", name), SNAPSHOT_TABLES, lambda: Inventory(context.source, name)
    )


def _catalog(context: Context) -> SnapshotCatalog:
    return cached(context, "catalog", [SNAPSHOTS.name], lambda: snapshot_catalog(context.source))


@dataclass(frozen=True)
class LakeContents(Document):
    """What a lake holds.

    Attributes:
        version: changes when a snapshot, validation or batch is added.
        snapshots: the complete snapshots, oldest first.
        latest: the latest valid snapshot, or else the latest one.
        has_messages: there are messages to replay.
        has_outcomes: messages have been routed.
    """

    version: str
    snapshots: list[Row]
    latest: str | None
    has_messages: bool
    has_outcomes: bool


def lake_contents(context: Context) -> LakeContents:
    """Describe the lake, which may be empty. This is cheap enough to poll."""
    lake = context.source
    states = states_of(lake, [x.name for x in (SNAPSHOTS, GATE_RESULTS, MESSAGES, OUTCOMES)])
    ordered = _catalog(context).ordered if lake.exists(SNAPSHOTS.name) else []
    SnapshotCatalog(lake.root, ordered).note_skipped()
    heads = [x for x in ordered if not x.being_written]
    usable = [x for x in heads if x.is_valid] or heads
    # Where table versions cannot be read cheaply, assume a new batch every minute.
    version = (states or time.time() // 60, heads)
    return LakeContents(
        hashlib.sha256(repr(version).encode()).hexdigest()[:16],
        [
            {
                c.SNAPSHOT_ID: x.snapshot_id,
                c.VALID_FROM: None
                if x.valid_from is None
                else moment_text(moment_at(x.valid_from)),
                c.STATUS: x.status,
            }
            for x in heads
        ],
        usable[-1].snapshot_id if usable else None,
        lake.exists(MESSAGES.name),
        lake.exists(OUTCOMES.name),
    )


@dataclass(frozen=True)
class Overview(Document):
    """A snapshot's clusters, and the objects that keep messages from flowing.

    Each list of objects has at most `MOST_ROWS` rows; `totals` has the full counts. The verdict is
    that of `clwl diagnose`.
    """

    verdict: str
    verdict_text: str
    assumption: str
    snapshot_id: str
    clusters: list[Row]
    totals: dict[str, int]
    channels: list[Row]
    suspended: list[Row]
    put_disabled: list[Row]
    without_reader: list[Row]


def overview(context: Context, snapshot: str | None = None) -> Overview:
    """List the unhealthy channels, busiest first, and the unavailable members and instances."""
    objects, sent = inventory(context, snapshot), traffic(context).by_channel
    is_shared = pc.field(c.CLUSTER) != ""
    unread = objects.rows(QUEUE_STATUS, pc.field(c.IPPROCS) == 0)
    names = pa.array({x[c.QUEUE] for x in unread}, pa.string())
    shared = objects.rows(QUEUES, is_shared & pc.field(c.QUEUE).isin(names))
    instances = {(x[c.QMGR], x[c.QUEUE], 1.0) for x in shared}
    readers = readers_at(objects.index, instances) if instances else []
    receivers = [x for rows in objects.receivers.values() for x in rows]
    lists = {
        "channels": sorted(
            objects.unhealthy,
            key=lambda x: (
                -sent[x[c.QMGR], x[c.CHANNEL], x[c.REMOTE_QMGR]],
                -STATUS_TIERS[x[c.STATUS]],
            ),
        ),
        "suspended": _once([x for x in receivers if x[c.SUSPENDED]], c.CLUSTER),
        "put_disabled": _once(objects.rows(QUEUES, is_shared & ~pc.field(c.PUT_ENABLED)), c.QUEUE),
        "without_reader": [
            {c.QMGR: x.qmgr, c.QUEUE: x.queue, c.CURDEPTH: x.curdepth}
            for x in readers
            if x.state == ReaderState.NO_READER
        ],
    }
    clusters = [
        {c.CLUSTER: name, "members": len(members), "repositories": [*filter(members.get, members)]}
        for name, members in objects.members.items()
    ]
    totals = {"queue_managers": len(objects.receivers)} | {x: len(y) for x, y in lists.items()}
    shown = {name: rows[:MOST_ROWS] for name, rows in lists.items()}
    verdict = diagnose(context, DiagnoseOptions(snapshot=objects.snapshot_id)).assessment.to_json()
    return Overview(
        snapshot_id=objects.snapshot_id, clusters=clusters, totals=totals, **verdict | shown
    )


def _once(rows: list[Row], column: str) -> list[Row]:
    return list({(x[c.QMGR], x[column]): x for x in rows}.values())


@dataclass(frozen=True)
class QueueManagerDetails(Document):
    """A queue manager's CLUSRCVRs, the status of its CLUSSDRs (worst first), and its objects."""

    qmgr: str
    receivers: list[Row]
    senders: list[Row]
    queues: list[Row]
    topics: list[Row]


def queue_manager(context: Context, name: str, snapshot: str | None = None) -> QueueManagerDetails:
    """List what a queue manager defines. The lists are empty if the snapshot does not have it."""
    objects, own = inventory(context, snapshot), pc.field(c.QMGR) == name
    senders = objects.rows(CHANNEL_STATUS, own & IS_SENDER)
    return QueueManagerDetails(
        name,
        objects.receivers.get(name, []),
        sorted(senders, key=lambda x: -STATUS_TIERS.get(x[c.STATUS], 0)),
        objects.with_status(objects.rows(QUEUES, own)),
        objects.rows(TOPICS, own),
    )


@dataclass(frozen=True)
class ObjectDetails(Document):
    """The definitions of a queue or topic string, and the queue managers likely to put to it."""

    name: str
    queues: list[Row]
    topics: list[Row]
    senders: list[Row]


def instances(context: Context, name: str, snapshot: str | None = None) -> ObjectDetails:
    """List the instances of a name. Senders with traffic come first, then its clusters' members."""
    objects = inventory(context, snapshot)
    queues = objects.with_status(objects.rows(QUEUES, pc.field(c.QUEUE) == name))
    topics = objects.rows(TOPICS, pc.field(c.TOPICSTR) == name)
    senders: Counter[str] = Counter()
    for put in (x for x in traffic(context).puts if x[c.OBJECT_NAME] == name):
        senders[put[c.QMGR]] += put["messages"]
    for cluster in sorted({x[c.CLUSTER] for x in (*queues, *topics)}):
        senders.update(dict.fromkeys(objects.members.get(cluster, ()), 0))
    senders.update({x[c.QMGR]: 0 for x in (*queues, *topics)})
    likely = [{c.QMGR: x, "messages": n} for x, n in senders.most_common(_MOST_MATCHES)]
    return ObjectDetails(name, queues, topics, likely)
