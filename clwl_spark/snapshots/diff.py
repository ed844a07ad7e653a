"""List the changes from one snapshot to another, attribute by attribute."""

from dataclasses import dataclass
from functools import reduce
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.text.lists import among, other_than
from clwl_spark.rows import pick
from clwl_spark.snapshots import comparison
from clwl_spark.snapshots.catalog import require_snapshots
from clwl_spark.snapshots.comparison import CONFIGURATION_TABLES, effective_values
from clwl_spark.snapshots.sharing_groups import SharingGroups
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.conf import max_driver_rows
from clwl_spark.spark.frames import frame_from_arrow, is_known_empty
from clwl_spark.tables import TABLES, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.portable import array_position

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
        # A row has one entry for each of its attributes, but counts once.
        rows = {(entry[TABLE], tuple(entry[KEY].items()), entry[CHANGE]) for entry in self.changes}
        counts: dict[str, dict[str, int]] = {}
        for table, _key, change in sorted(rows, key=lambda row: CONFIGURATION_TABLES.index(row[0])):
            counts.setdefault(table, {"added": 0, "removed": 0, "changed": 0})
            counts[table][change.lower()] += 1
        return counts

    def to_json(self) -> dict[str, Any]:
        return {
            "from": self.before,
            "to": self.after,
            "counts": self.counts,
            "changes": list(self.changes),
        }


def compare_snapshots(source: TableSource, before: str, after: str) -> SnapshotDiff:
    table_position = array_position(F.array(*map(F.lit, CONFIGURATION_TABLES)), F.col(TABLE))
    ordered = diff_frame(source, before, after).orderBy(
        table_position, F.map_values(KEY), ATTRIBUTE
    )
    changes = tuple(_with_typed_values(row.asDict()) for row in ordered.collect())
    return SnapshotDiff(before, after, changes)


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
    groups = SharingGroups.of(source, [before, after])
    rows = {
        table: _rows_to_compare(source, groups, table, before, after)
        for table in CONFIGURATION_TABLES
    }
    tables = [table for table in rows if not is_known_empty(rows[table])]
    if not tables:
        tables = [CONFIGURATION_TABLES[0]]  # Any table gives an empty result with the right schema.
    frames = [_table_changes(rows[table], TABLES[table], before, after) for table in tables]
    return reduce(DataFrame.unionByName, frames)


def _rows_to_compare(
    source: TableSource, groups: SharingGroups, table: str, before: str, after: str
) -> DataFrame:
    """Return a table's rows in two snapshots; only those that differ if they fit in memory.

    The embedded engine is slow to pair wide rows, and most of them are equal.
    """
    snapshot_ids = [before, after]
    rows = source.few_in_memory(table, c.SNAPSHOT_ID, snapshot_ids, max_driver_rows(source.spark))
    if rows is None:
        stored = source.read_or_empty(table, c.SNAPSHOT_ID, snapshot_ids)
        return groups.applied_to_frame(table, stored)
    rows = groups.applied(table, rows)
    old = rows.filter(pc.field(c.SNAPSHOT_ID) == before)
    new = rows.filter(pc.field(c.SNAPSHOT_ID) == after)
    differing = pa.concat_tables(effective_values(table).unmatched(old, new))
    return frame_from_arrow(source.spark, differing)


def _table_changes(rows: DataFrame, table: Table, before: str, after: str) -> DataFrame:
    """Return a table's differences between two snapshots, as a row per key and attribute."""
    compared = effective_values(table.name)
    old = rows.where(F.col(c.SNAPSHOT_ID) == before)
    new = rows.where(F.col(c.SNAPSHOT_ID) == after)
    key = F.map_from_arrays(F.array(*map(F.lit, compared.keys)), F.array(*compared.keys))
    added_or_removed = F.when(F.col(OLD).isNull(), ADDED).when(F.col(NEW).isNull(), REMOVED)

    # Each pair of rows is exploded into one cell per attribute, and the equal cells are dropped.
    # An added or removed row lists the attributes that it sets, or else has one cell without a
    # name. `queues_complete` is not MQ's.
    is_in_both = F.col(OLD).isNotNull() & F.col(NEW).isNotNull()
    reported = other_than(compared.columns, c.QUEUES_COMPLETE)
    values = [F.col(f"{side}.{name}").cast("string") for side in (OLD, NEW) for name in reported]
    cells = [_cell(None, F.lit(None), F.lit(None), ~is_in_both & F.coalesce(*values).isNull())]
    for name in compared.columns:
        was = F.col(f"{OLD}.{name}")
        now = F.col(f"{NEW}.{name}")
        is_set = F.coalesce(was, now).isNotNull() & F.lit(name in reported)
        differs = F.when(is_in_both, compared.differs(name)).otherwise(is_set)
        cells.append(_cell(name, was, now, differs))
    return (
        compared.paired(old, new)
        .select(
            F.lit(table.name).alias(TABLE),
            key.alias(KEY),
            F.coalesce(added_or_removed, F.lit(CHANGED)).alias(CHANGE),
            F.explode(F.array(*cells)).alias("cell"),
        )
        .where(F.col("cell.differs"))
        .select(TABLE, KEY, CHANGE, *(f"cell.{name}" for name in (ATTRIBUTE, OLD, NEW)))
    )


def _cell(name: str | None, old: Column, new: Column, differs: Column) -> Column:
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
    types = {column.name: column.type for column in table.columns}
    column_type = types.get(change[ATTRIBUTE], "string")
    key = pick(change[KEY], among(table.keys, change[KEY]))
    old = _parse_value(change[OLD], column_type)
    new = _parse_value(change[NEW], column_type)
    return {**change, KEY: key, OLD: old, NEW: new}


def _parse_value(text: str | None, column_type: str) -> object:
    if text is None or column_type == "string":
        return text
    return text == "true" if column_type == "boolean" else int(text)
