"""List the changes from one snapshot to another, attribute by attribute."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import reduce
from typing import Any, Final

import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.snapshots import comparison
from clwl_spark.snapshots.catalog import require_snapshots
from clwl_spark.snapshots.comparison import CONFIGURATION_TABLES, effective_values
from clwl_spark.snapshots.sharing_groups import SharingGroups
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import rows_at_hand
from clwl_spark.tables import TABLES, Table
from clwl_spark.tables import columns as c

TABLE: Final = "table"
KEY: Final = "key"
CHANGE: Final = "change"
ATTRIBUTE: Final = "attribute"
OLD: Final = comparison.OLD
NEW: Final = comparison.NEW
ADDED: Final = "ADDED"
REMOVED: Final = "REMOVED"
CHANGED: Final = "CHANGED"


@dataclass(frozen=True, slots=True)
class SnapshotDiff:
    """The changes between two snapshots: sorted rows of `diff_frame`, with typed values."""

    before: str
    after: str
    changes: tuple[dict[str, Any], ...]

    @property
    def counts(self) -> dict[str, dict[str, int]]:
        """The number of rows added, removed and changed, for each table that has changes."""
        rows = {(x[TABLE], tuple(x[KEY].items()), x[CHANGE]) for x in self.changes}
        counts: dict[str, dict[str, int]] = {}
        for table, _key, change in sorted(
            rows, key=lambda x: (CONFIGURATION_TABLES.index(x[0]), x[1])
        ):
            of_table = counts.setdefault(table, {"added": 0, "removed": 0, "changed": 0})
            of_table[change.lower()] += 1
        return counts

    def to_json(self) -> dict[str, Any]:
        """Return the document that `clwl diff --json` prints."""
        return {
            "from": self.before,
            "to": self.after,
            "counts": self.counts,
            "changes": list(self.changes),
        }


def compare_snapshots(source: TableSource, before: str, after: str) -> SnapshotDiff:
    """Compare two snapshots and collect the changes. Use `diff_frame` if there may be many."""
    changes = diff_frame(source, before, after).orderBy(
        F.array_position(F.array(*map(F.lit, CONFIGURATION_TABLES)), F.col(TABLE)),
        F.map_values(KEY),
        ATTRIBUTE,
    )
    return SnapshotDiff(
        before, after, tuple(_with_typed_values(row.asDict()) for row in changes.collect())
    )


def diff_frame(source: TableSource, before: str, after: str) -> DataFrame:
    """Return the differences between two snapshots in every configuration table, as a DataFrame.

    Null equals MQ's default. A row's source, the time of its last change and momentary counts, such
    as queue depths, are ignored.

    Grain: one row per (table, key, attribute): table, key map<string,string> (column -> value),
    change (`ADDED`, `REMOVED`, `CHANGED`), attribute, old, new, both as strings or null. An added
    or removed row lists its non-null attributes, or has one row with a null attribute.

    Raises:
        InputError: there is no such snapshot.
    """
    require_snapshots(source, before, after)
    rows = {
        x: source.read_or_empty(x, c.SNAPSHOT_ID, [before, after]) for x in CONFIGURATION_TABLES
    }
    groups = SharingGroups.of(source, [before, after])
    rows = {x: groups.applied_to_frame(x, y) for x, y in rows.items()}
    changed = [
        x for x in CONFIGURATION_TABLES if _may_differ(rows[x], TABLES[x], before, after)
    ] or CONFIGURATION_TABLES[:1]
    frames = [_table_changes(rows[x], TABLES[x], before, after) for x in changed]
    return reduce(DataFrame.unionByName, frames)


def _may_differ(rows: DataFrame, table: Table, before: str, after: str) -> bool:
    """Return False if a table's rows are in memory and are the same in both snapshots."""
    in_memory = rows_at_hand(rows)
    if in_memory is None:
        return True
    old, new = (in_memory.filter(pc.equal(in_memory[c.SNAPSHOT_ID], x)) for x in (before, after))
    return any(x.num_rows for x in effective_values(table.name).unmatched(old, new))


def _table_changes(rows: DataFrame, table: Table, before: str, after: str) -> DataFrame:
    """Return a table's differences between two snapshots, as a row per key and attribute."""
    compared = effective_values(table.name)
    keys, attributes = compared.keys, [*compared.columns]
    old, new = (rows.where(F.col(c.SNAPSHOT_ID) == x) for x in (before, after))
    change = F.when(F.col(OLD).isNull(), ADDED).when(F.col(NEW).isNull(), REMOVED)
    cells = F.array(
        _no_attribute_cell(attributes), *(_attribute_cell(table.name, name) for name in attributes)
    )
    names = F.array(*map(F.lit, keys))
    return (
        compared.paired(old, new)
        .select(
            F.lit(table.name).alias(TABLE),
            F.map_from_arrays(names, F.array(*keys)).alias(KEY),
            F.coalesce(change, F.lit(CHANGED)).alias(CHANGE),
            F.explode(cells).alias("cell"),
        )
        .where(F.col("cell.differs"))
        .select(TABLE, KEY, CHANGE, *(f"cell.{name}" for name in (ATTRIBUTE, OLD, NEW)))
    )


def _no_attribute_cell(attributes: Sequence[str]) -> Column:
    """Build the diff struct that reports an added or removed row with only null attributes."""
    is_one_sided = F.col(OLD).isNull() | F.col(NEW).isNull()
    reported = [x for x in attributes if x != c.QUEUES_COMPLETE]
    values = [F.col(f"{side}.{x}").cast("string") for side in (OLD, NEW) for x in reported]
    return _cell(None, F.lit(None), F.lit(None), is_one_sided & F.coalesce(*values).isNull())


def _attribute_cell(table: str, name: str) -> Column:
    """Build a diff struct with an attribute's old and new value, and whether to report it."""
    old, new = F.col(f"{OLD}.{name}"), F.col(f"{NEW}.{name}")
    both = F.col(OLD).isNotNull() & F.col(NEW).isNotNull()
    changed = effective_values(table).differs(name)
    is_set = F.coalesce(old, new).isNotNull() & F.lit(name != c.QUEUES_COMPLETE)
    return _cell(name, old, new, F.when(both, changed).otherwise(is_set))


def _cell(name: str | None, old: Column, new: Column, differs: Column) -> Column:
    """Build a struct of an attribute's name, its old and new value as text, and `differs`."""
    return F.struct(
        F.lit(name).cast("string").alias(ATTRIBUTE),
        old.cast("string").alias(OLD),
        new.cast("string").alias(NEW),
        differs.alias("differs"),
    )


def _with_typed_values(change: dict[str, Any]) -> dict[str, Any]:
    """Convert a change's old and new value to their column's type, and put its key in order.

    Spark does not keep the order of a map that it collects.
    """
    table = TABLES[change[TABLE]]
    types = {x.name: x.type for x in table.columns}
    kind = types.get(change[ATTRIBUTE], "string")
    key = {x: change[KEY][x] for x in table.keys if x in change[KEY]}
    return {
        **change,
        KEY: key,
        OLD: _parse_value(change[OLD], kind),
        NEW: _parse_value(change[NEW], kind),
    }


def _parse_value(text: str | None, kind: str) -> object:
    """Convert text back to a value of a column type: string, Boolean or integer."""
    if text is None or kind == "string":
        return text
    return text == "true" if kind == "boolean" else int(text)
