"""Validate the rows for a snapshot, and find what they would change in the lake.

Source: CONTRACT, "Topology" (keys, allowed values, ranges).
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import reduce
from typing import Final, NamedTuple

import pyarrow as pa
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, TopologyError
from clwl_spark.snapshots.comparison import CONTENT, NEW, OLD, WRITABLE, stored_values
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.spark.materialize import frame_at_hand
from clwl_spark.tables import TABLES, TOPOLOGY, Table
from clwl_spark.tables import Column as TableColumn
from clwl_spark.tables import columns as c
from clwl_spark.tables.require import conform_to_table

_IS_NEW: Final = "is_new"
IS_DELETED: Final = "is_gone"
"""A column of `rows_to_change`: the row must be deleted."""


@dataclass(frozen=True, slots=True)
class Inspection:
    """Validated frames, and what they would change in the lake. Mappings are by table name.

    Attributes:
        frames: with the contract's columns and types.
        rows: the number of rows.
        replaced: the number of rows whose key exists with other values.
        changed: the snapshots whose rows differ from the stored ones.
        few: the tables in which most rows stay unchanged.
        edits: the `rows_to_change` of such tables, if they are already known.
    """

    frames: Mapping[str, DataFrame]
    rows: Mapping[str, int]
    replaced: Mapping[str, int]
    changed: Mapping[str, frozenset[str]]
    few: frozenset[str]
    edits: Mapping[str, DataFrame] = field(default_factory=dict)

    @property
    def changed_content(self) -> frozenset[str]:
        """The IDs of the snapshots whose stored configuration the new rows would change."""
        return frozenset().union(*(self.changed.get(name, ()) for name in CONTENT))


class _TableSummary(NamedTuple):
    """What one table's new rows would change. The defaults describe a table without any rows.

    Attributes:
        rows: the number of new rows.
        replaced: the number of keys that are stored with other values.
        changed: the snapshots whose rows differ from the stored ones.
        violation: the first invalid row's key and `_violation_json`; None if all are valid.
        few: most rows stay unchanged.
    """

    rows: int | None = 0
    replaced: int = 0
    changed: Sequence[str] = ()
    violation: tuple[str, str] | None = None
    few: bool | None = False


def inspect_snapshots(
    source: TableSource, snapshot_ids: Sequence[str], tables: Mapping[str, DataFrame]
) -> Inspection:
    """Validate frames with all rows of some snapshots, and compare them with the stored rows.

    Raises:
        TopologyError: for the first invalid row, by key.
        MissingColumnsError: a frame lacks columns.
    """
    if unknown := sorted(set(tables) - set(WRITABLE)):
        raise InputError(
            f"{unknown} are not cluster configuration tables. Use these names: {list(WRITABLE)}"
        )
    frames = dict(tables)
    for name in WRITABLE:
        table = TABLES[name]
        if name not in frames and (table in TOPOLOGY or source.exists(name)):
            frames[name] = frame_at_hand(source.spark, table.arrow(table.names).empty_table())
    return inspect_all(source, snapshot_ids, frames)


def inspect_parsed(
    source: TableSource,
    snapshot_id: str,
    tables: Mapping[str, pa.Table],
    stored: Mapping[str, pa.Table],
) -> Inspection:
    """Compare a snapshot's already validated Arrow tables with its stored rows, in memory.

    `tables` has all new rows of the snapshot, and `stored` its old tables that were already read.
    """
    frames = {}
    counts = {}
    replaced = {}
    changed = {}
    edits = {}
    for name, rows in tables.items():
        frames[name] = frame_at_hand(source.spark, rows)
        counts[name] = rows.num_rows
        old = stored.get(name)
        if old is None:
            old = source.in_memory(name, c.SNAPSHOT_ID, [snapshot_id])
        pairs = stored_values(name).pairs(old, rows) if old.num_rows else []
        replaced[name] = sum(pair.old is not None and pair.new is not None for pair in pairs)
        differs = pairs or old.num_rows != rows.num_rows
        changed[name] = frozenset([snapshot_id] if differs else [])
        unchanged_rows = old.num_rows - sum(pair.old is not None for pair in pairs)
        if pairs and TABLES[name].keys and unchanged_rows > len(pairs):
            latest = pa.Table.from_pylist([pair.new or pair.old for pair in pairs], rows.schema)
            is_deleted = pa.array([pair.new is None for pair in pairs])
            edits[name] = frame_at_hand(source.spark, latest.append_column(IS_DELETED, is_deleted))
    return Inspection(frames, counts, replaced, changed, frozenset(edits), edits)


def inspect_all(
    source: TableSource, snapshot_ids: Sequence[str], frames: Mapping[str, DataFrame]
) -> Inspection:
    """Validate snapshots' DataFrames and compare them with the stored rows, in one query."""
    typed = {name: conform_to_table(frame, TABLES[name]) for name, frame in frames.items()}
    # The query leaves out the tables that were and stay empty.
    queries = []
    for name, frame in frames.items():
        is_new = source.is_known_without(name, c.SNAPSHOT_ID, snapshot_ids)
        if not (is_new and is_known_empty(frame)):
            queries.append(
                _summarize_changes(source, TABLES[name], frame, snapshot_ids, is_new=is_new)
            )
    summaries = dict.fromkeys(frames, _TableSummary())
    if queries:
        for name, *values in reduce(DataFrame.unionAll, queries).collect():
            summaries[name] = _TableSummary(*values)

    counts = {}
    replaced = {}
    changed = {}
    few = set()
    for name, summary in summaries.items():
        if summary.violation is not None:
            key, violation_json = summary.violation
            violation = json.loads(violation_json)
            raise TopologyError(
                name, violation["column"], violation.get("value"), key, violation["why"]
            )
        counts[name] = summary.rows or 0
        replaced[name] = summary.replaced
        changed[name] = frozenset(summary.changed)
        if TABLES[name].keys and summary.few:
            few.add(name)
    return Inspection(typed, counts, replaced, changed, frozenset(few))


def rows_to_change(
    source: TableSource, table: Table, frame: DataFrame, snapshot_ids: Sequence[str]
) -> DataFrame:
    """Return the changes that make a keyed table's rows of some snapshots equal to a frame.

    Grain: one row per changed key: the new row, or the old one with IS_DELETED true.
    """
    new = frame.where(F.col(c.SNAPSHOT_ID).isin(list(snapshot_ids)))
    pairs = stored_values(table.name).paired(_stored_rows(source, table, snapshot_ids), new)
    latest = F.coalesce(NEW, OLD).alias("row")
    is_deleted = F.col(NEW).isNull().alias(IS_DELETED)
    return pairs.select(latest, is_deleted).select("row.*", IS_DELETED)


def _summarize_changes(
    source: TableSource,
    table: Table,
    frame: DataFrame,
    snapshot_ids: Sequence[str],
    *,
    is_new: bool,
) -> DataFrame:
    """Validate a table's new rows and count their changes; `is_new` means none are stored.

    Grain: one row: the table's name, then the fields of `_TableSummary`.
    """
    comparison = stored_values(table.name)
    compared = [
        column for column in table.columns if column.name in (*comparison.keys, *comparison.columns)
    ]
    names = [column.name for column in compared]
    keys = list(table.keys or names)
    new_rows = frame.select(*_select_uncast(compared, frame))
    if is_new:
        by_key = new_rows.groupBy(*keys).agg(
            F.count(F.lit(1)).alias("new"),
            F.min(_row_violation(table, snapshot_ids)).alias("row_violation"),
        )
        return by_key.agg(
            F.sum("new").alias("rows"),
            F.lit(0).cast("bigint").alias("replaced"),
            F.collect_set(c.SNAPSHOT_ID).alias("changed"),
            _first_violation(table, keys).alias("violation"),
            F.lit(False).alias("few"),
        ).select(F.lit(table.name).alias("table"), "*")
    stored = _stored_rows(source, table, snapshot_ids)
    old_rows = stored.select(*_select_uncast(compared, stored))
    both = new_rows.withColumn(_IS_NEW, F.lit(True)).unionByName(
        old_rows.withColumn(_IS_NEW, F.lit(False))
    )

    # For each key, count and pick its new and its old row.
    row = F.struct(*names)
    by_key = both.groupBy(*keys).agg(
        F.count_if(_IS_NEW).alias("new"),
        F.count_if(~F.col(_IS_NEW)).alias("old"),
        F.max(F.when(F.col(_IS_NEW), row)).alias("new_row"),
        F.max(F.when(~F.col(_IS_NEW), row)).alias("old_row"),
        F.min(F.when(F.col(_IS_NEW), _row_violation(table, snapshot_ids))).alias("row_violation"),
    )
    is_same = (F.col("new") == F.col("old")) & F.col("new_row").eqNullSafe(F.col("old_row"))
    is_replaced = (F.col("new") > 0) & (F.col("old") > 0) & ~is_same
    are_most_same = F.count_if(is_same) > F.count_if(~is_same)
    are_stored_keys_unique = F.max("old") == 1
    return by_key.agg(
        F.sum("new").alias("rows"),
        F.count_if(is_replaced).alias("replaced"),
        F.collect_set(F.when(~is_same, F.col(c.SNAPSHOT_ID))).alias("changed"),
        _first_violation(table, keys).alias("violation"),
        (are_most_same & are_stored_keys_unique).alias("few"),
    ).select(F.lit(table.name).alias("table"), "*")


def _first_violation(table: Table, keys: Sequence[str]) -> Column:
    """Aggregate to the key and JSON description of the first row that is invalid or repeated."""
    violation = F.col("row_violation")
    if table.keys:
        reason = f"is part of a key ({', '.join(table.keys)}) that occurs more than once"
        repeated = F.when(F.col("new") > 1, _violation_json(table.keys[-1], reason))
        violation = F.coalesce(violation, repeated)
    parts = [
        F.concat(F.lit(f"{column}="), F.coalesce(F.col(column).cast("string"), F.lit("null")))
        for column in keys
    ]
    row = F.struct(F.concat_ws(", ", *parts).alias("row"), violation.alias("found"))
    return F.min(F.when(violation.isNotNull(), row))


def _stored_rows(source: TableSource, table: Table, snapshot_ids: Sequence[str]) -> DataFrame:
    return source.read_or_empty(table.name, c.SNAPSHOT_ID, snapshot_ids)


def _select_uncast(columns: Sequence[TableColumn], frame: DataFrame) -> list[Column]:
    present = set(frame.columns)
    selected = []
    for column in columns:
        if column.name in present:
            value = F.col(column.name)
        else:
            value = F.lit(None).cast(column.type).alias(column.name)
        # Integers are not cast, because one that is far out of range would make the cast fail.
        selected.append(value.cast(column.type) if column.type == "timestamp" else value)
    return selected


def _row_violation(table: Table, snapshot_ids: Sequence[str]) -> Column:
    """Return the first constraint that a row violates, as JSON, or null."""
    null_keys = [F.when(F.col(key).isNull(), _violation_json(key, "is null")) for key in table.keys]
    other_snapshot = F.when(
        ~F.col(c.SNAPSHOT_ID).isin(list(snapshot_ids)),
        _violation_json(c.SNAPSHOT_ID, "has no matching row in the table 'snapshots'"),
    )
    failed_checks = [
        F.when(~F.expr(column.check), _violation_json(column.name, column.reason))
        for column in table.columns
        if column.check
    ]
    return F.coalesce(*null_keys, other_snapshot, *failed_checks)


def _violation_json(column: str, reason: str) -> Column:
    value = F.col(column).cast("string")
    # As JSON, because Sail treats structs that differ in nullability as different types.
    return F.to_json(
        F.struct(F.lit(column).alias("column"), value.alias("value"), F.lit(reason).alias("why"))
    )
