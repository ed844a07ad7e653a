"""Find the rows that differ between two snapshots."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Final

from pyspark.sql import functions as F

from clwl_spark.mq.attributes import effective_value
from clwl_spark.mq.text.lists import among
from clwl_spark.rows import Row, pick, without_keys, without_nulls
from clwl_spark.snapshots.comparison import NEW, OLD, RowComparison, RowPair, effective_values
from clwl_spark.snapshots.snapshot import Condition, Snapshot, any_of, every_row
from clwl_spark.snapshots.views import TOPOLOGY_DEFAULTS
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
        """The old and new version of a changed snapshot row; only one if it is added or removed."""
        return [row for row in (self.before, self.after) if row is not None]

    @property
    def columns(self) -> list[str]:
        """The names of the non-key columns whose values differ before and after the change."""
        if self.before and self.after:
            return _row_comparison(self.table).differing(self.before, self.after)
        # A row that is added or removed differs wherever it has a value.
        return list(without_keys(without_nulls(self.versions[0]), TABLES[self.table].keys))

    def to_json(self) -> dict[str, Any]:
        """Return the changed row's table, key, and old and new values, for JSON output."""

        def changed_values(version: Row | None) -> Row | None:
            return pick(version, self.columns) if version else None

        row = self.versions[0]
        return {
            "table": self.table,
            "key": pick(row, among(TABLES[self.table].keys, row)),
            "before": changed_values(self.before),
            "after": changed_values(self.after),
        }


def changed_rows(before: Snapshot, after: Snapshot, tables: Iterable[str]) -> Iterator[ChangedRow]:
    """Yield the rows of these tables that differ between two snapshots.

    If `after` is an edited copy of `before`, only the edited rows are read.
    """
    origin: object = after
    while isinstance(origin, Snapshot) and origin is not before:
        origin = origin.source
    is_edited = origin is before
    new_edits = after.edits()[len(before.edits()) :]
    for table in tables:
        conditions: list[Condition] = [every_row]
        if is_edited:
            conditions = [edit.condition for edit in new_edits if edit.table == table]
        if conditions:
            yield from _compare_table(before, after, table, any_of(conditions))


def _compare_table(
    before: Snapshot, after: Snapshot, table: str, condition: Condition
) -> Iterator[ChangedRow]:
    """Yield one table's rows that differ between two snapshots, on Spark if not in memory."""
    comparison = _row_comparison(table)
    if before.held(table) is None or after.held(table) is None:
        old_rows = before.read_or_empty(table).where(condition(F.col))
        new_rows = after.read_or_empty(table).where(condition(F.col))
        paired = comparison.paired(old_rows, new_rows).orderBy(*comparison.keys)
        pairs = [RowPair(pair[OLD], pair[NEW]) for pair in to_arrow(paired).to_pylist()]
    else:
        pairs = comparison.pairs(before.select(table, condition), after.select(table, condition))
    for old, new in pairs:
        yield ChangedRow(table, _with_defaults(table, old), _with_defaults(table, new))


def _row_comparison(table: str) -> RowComparison:
    # Unlike `clwl diff`, what-if can change the number of readers.
    return effective_values(table, counts=table == QUEUE_STATUS.name)


def _with_defaults(table: str, row: Row | None) -> Row | None:
    """Return a snapshot row with MQ's defaults for nulls, and without its provenance columns."""
    if not row:
        return None
    defaults = TOPOLOGY_DEFAULTS.get(table, {})
    return {
        column: effective_value(table, column, value) if column in defaults else value
        for column, value in row.items()
        if column not in _IGNORED
    }
