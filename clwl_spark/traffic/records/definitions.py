"""The definitions of a cluster's objects, as configuration events change them one after another.

Source: SEMANTICS S2 (own rows, and those of everybody), P1 (defaults).
"""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from clwl_spark.mq.traffic.configuration import CHANNEL, DELETED, QMGR, QUEUE
from clwl_spark.mq.vocabulary import QmType
from clwl_spark.pipeline.snapshots.timeline import RowChange
from clwl_spark.snapshots.comparison import stored_values
from clwl_spark.snapshots.views import EVERYBODY
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUE_MANAGERS, QUEUES, TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.stored_changes import ADDED, CHANGED, REMOVED

TABLE_OF: Final = {
    QUEUE: (QUEUES.name, c.QUEUE),
    CHANNEL: (CLUSTER_CHANNELS.name, c.CHANNEL),
    QMGR: (QUEUE_MANAGERS.name, ""),
}
"""Type of the object -> its table, and the column that names it; '' = its queue manager does."""
_NEWCOMER: Final = {c.QMTYPE: QmType.NORMAL.value, c.SUSPENDED: None}
Row = Mapping[str, Any]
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
