"""Cluster channels, queues and topics in one form, and how a cached one differs from its owner's.

The rows are read as they are stored, without MQ's defaults, because an attribute that a DISPLAY did
not show must not be compared. A row whose `observer` is DEFAULT_OBSERVER is the owner's definition.
Any other row comes from that observer's DISPLAY output.

Source: SEMANTICS S1 to S3.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.attributes import column_default
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER
from clwl_spark.rows import Row, pick, without_nulls
from clwl_spark.snapshots.table_source import TableSource, column_tuples
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES, TOPICS
from clwl_spark.tables import columns as c
from clwl_spark.tools.repository.model import RecordKind

_WITHOUT_DEFAULT: Final = (c.SUSPENDED, c.QMTYPE, c.QTYPE, c.CONNAME, c.TOPICSTR)
"""If a definition lacks one of these attributes, its value is unknown."""


class ObjectKey(NamedTuple):
    """A cluster object and its owner. The `name` of a queue manager's record is its CLUSRCVR."""

    kind: str
    name: str
    qmgr: str
    cluster: str


class ObjectTable(NamedTuple):
    """The table of one kind of object.

    Attributes:
        attributes: the stored ones that DISPLAY CLUSQMGR, QCLUSTER or TCLUSTER shows.
    """

    table: str
    kind: str
    name_column: str
    attributes: tuple[str, ...]

    @property
    def key_columns(self) -> tuple[str, str, str]:
        return self.name_column, c.QMGR, c.CLUSTER

    def read(self, lake: TableSource, snapshot_id: str) -> pa.Table:
        names = (c.OBSERVER, *self.key_columns, *self.attributes)
        return lake.in_memory(self.table, c.SNAPSHOT_ID, [snapshot_id], names=names)

    def key(self, row: Row) -> ObjectKey:
        return ObjectKey(self.kind, row[self.name_column], row[c.QMGR], row[c.CLUSTER])

    def by_key(self, rows: Iterable[Row]) -> dict[ObjectKey, Row]:
        """Return the attributes that each object's row states."""
        return {self.key(row): without_nulls(pick(row, self.attributes)) for row in rows}

    def observed(self, rows: pa.Table, observer: str) -> dict[ObjectKey, Row]:
        return self.by_key(rows.filter(pc.field(c.OBSERVER) == observer).to_pylist())

    def differences(self, displayed: Mapping[str, Any], defined: Mapping[str, Any]) -> list[str]:
        """Return the attributes whose displayed value differs from the definition."""
        differing = []
        for attribute in self.attributes:
            expected = defined.get(attribute)
            if expected is None and attribute not in _WITHOUT_DEFAULT:
                expected = column_default(self.table, attribute)
            if expected is not None and displayed.get(attribute) not in (None, expected):
                differing.append(attribute)
        return differing


OBJECT_TABLES: Final = (
    ObjectTable(
        CLUSTER_CHANNELS.name,
        RecordKind.QMGR.value,
        c.CHANNEL,
        (c.CLWLRANK, c.CLWLPRTY, c.CLWLWGHT, c.NETPRTY, c.SUSPENDED, c.CONNAME, c.QMTYPE),
    ),
    ObjectTable(
        QUEUES.name,
        RecordKind.QUEUE.value,
        c.QUEUE,
        (c.QTYPE, c.PUT_ENABLED, c.CLWLRANK, c.CLWLPRTY, c.CLWLUSEQ, c.DEFBIND),
    ),
    ObjectTable(
        TOPICS.name,
        RecordKind.TOPIC.value,
        c.TOPIC,
        (c.TOPICSTR, c.CLROUTE, c.PUB_ENABLED, c.SUB_ENABLED, c.PROXYSUB),
    ),
)


def count_view_mismatches(lake: TableSource, snapshot_id: str) -> list[Row]:
    """Count the cluster objects that each queue manager sees differently from their definitions.

    Absent objects count only in the observer's clusters, and only if it has its own view of that
    table.

    Grain: one row per (observer, table) with a mismatch: `differs`, `unknown` and `absent`.
    """
    stored = {objects: objects.read(lake, snapshot_id) for objects in OBJECT_TABLES}
    receivers = stored[OBJECT_TABLES[0]].filter(pc.field(c.CLUSTER) != "")
    memberships = receivers.group_by([c.CLUSTER, c.QMGR]).aggregate([])
    members = defaultdict(set)
    for cluster, qmgr in column_tuples(memberships, c.CLUSTER, c.QMGR):
        members[cluster].add(qmgr)

    mismatches = []
    for objects, rows in stored.items():
        defined = objects.observed(rows, DEFAULT_OBSERVER)
        observer_column = pc.field(c.OBSERVER)
        cached = rows.filter(
            (observer_column != DEFAULT_OBSERVER) & (observer_column != pc.field(c.QMGR))
        )
        observers = set(cached[c.OBSERVER].unique().to_pylist())

        # Start with all that each observer should see, and subtract what it does see.
        counts: dict[str, Counter[str]] = {
            "differs": Counter(),
            "unknown": Counter(),
            "absent": Counter(),
        }
        for (cluster, owner), count in Counter((key.cluster, key.qmgr) for key in defined).items():
            counts["absent"].update(dict.fromkeys((members[cluster] & observers) - {owner}, count))
        # Most observers have cached the same values, which are then compared only once.
        versions = cached.group_by([*objects.key_columns, *objects.attributes])
        for row in versions.aggregate([(c.OBSERVER, "list")]).to_pylist():
            seen_by = row[f"{c.OBSERVER}_list"]
            definition = defined.get(objects.key(row))
            if definition is None:
                counts["unknown"].update(seen_by)
                continue
            counts["absent"].subtract(members[row[c.CLUSTER]].intersection(seen_by))
            if objects.differences(row, definition):
                counts["differs"].update(seen_by)

        for observer in sorted(observers):
            own_counts = {name: by_observer[observer] for name, by_observer in counts.items()}
            if any(own_counts.values()):
                mismatches.append({c.OBSERVER: observer, **own_counts, "table": objects.table})
    return mismatches
