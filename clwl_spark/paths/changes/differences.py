"""The rows in which two snapshots differ."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Final

from pyspark.sql import functions as F

from clwl_spark.mq.attributes import effective
from clwl_spark.snapshots.comparison import NEW, OLD, Comparison, effective_values
from clwl_spark.snapshots.snapshot import (
    Condition,
    Row,
    Snapshot,
    any_of,
    every_row,
)
from clwl_spark.snapshots.views import DEFAULTS
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import QUEUE_STATUS, TABLES
from clwl_spark.tables import columns as c

_IGNORED: Final = (c.SNAPSHOT_ID, c.SOURCE, c.ALTERED)


@dataclass(frozen=True, slots=True)
class ChangedRow:
    """A row before and after a change, with MQ's defaults for nulls; None = it does not exist."""

    table: str
    before: Row | None
    after: Row | None

    @property
    def versions(self) -> list[Row]:
        """The sides on which the row exists."""
        return [x for x in (self.before, self.after) if x is not None]

    @property
    def columns(self) -> list[str]:
        """The columns that differ, apart from the key."""
        old, new, keys = self.before or {}, self.after or {}, TABLES[self.table].keys
        if old and new:
            return _comparison(self.table).differing(old, new)
        return [x for x in self.versions[0] if x not in keys and old.get(x) != new.get(x)]

    def to_json(self) -> dict[str, Any]:
        """Return the row's key, and the values of the columns that differ."""
        row, keys = self.versions[0], TABLES[self.table].keys
        return {
            "table": self.table,
            "key": {x: row[x] for x in keys if x in row},
            "before": self.before and {x: self.before[x] for x in self.columns},
            "after": self.after and {x: self.after[x] for x in self.columns},
        }


def _is_derived(snapshot: object, origin: Snapshot) -> bool:
    while isinstance(snapshot, Snapshot) and snapshot is not origin:
        snapshot = snapshot.source
    return snapshot is origin


def changed_rows(before: Snapshot, after: Snapshot, tables: Iterable[str]) -> Iterator[ChangedRow]:
    """Compare two snapshots table by table. Of an edited snapshot, compare only the edited rows."""
    is_edited = _is_derived(after, before)
    edits = after.edits()[len(before.edits()) :]
    for table in tables:
        conditions = [x.condition for x in edits if x.table == table] if is_edited else [every_row]
        if conditions:
            yield from _compare(before, after, table, any_of(conditions))


def _compare(
    before: Snapshot, after: Snapshot, table: str, condition: Condition
) -> Iterator[ChangedRow]:
    comparison = _comparison(table)
    if before.held(table) is None or after.held(table) is None:
        old, new = (x.read_or_empty(table).where(condition(F.col)) for x in (before, after))
        rows = to_arrow(comparison.paired(old, new).orderBy(*comparison.keys)).to_pylist()
        pairs = [(x[OLD], x[NEW]) for x in rows]
    else:
        pairs = comparison.pairs(before.select(table, condition), after.select(table, condition))
    for pair in pairs:
        yield ChangedRow(table, *(x and _with_defaults(table, x) for x in pair))


def _comparison(table: str) -> Comparison:
    # Unlike `clwl diff`, what-if can change the number of readers.
    return effective_values(table, counts=table == QUEUE_STATUS.name)


def _with_defaults(table: str, row: Row) -> Row:
    defaults = DEFAULTS.get(table, {})
    return {
        x: effective(table, x, y) if x in defaults else y
        for x, y in row.items()
        if x not in _IGNORED
    }
