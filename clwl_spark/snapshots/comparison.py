"""Compare two versions of a table's rows, and validate rows before they enter a snapshot.

Ingest compares *stored* values, because it must write every difference. Everything that reports a
change to the user compares *effective* values: null equals MQ's default, and the time of the last
change and momentary counts are ignored.

Source: CONTRACT, "Topology" (keys, allowed values, ranges).
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, reduce
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, TopologyError
from clwl_spark.mq.attributes import Role, columns_with_role, effective_value
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.spark.materialize import frame_at_hand
from clwl_spark.tables import (
    ACTIONS,
    APPLICATION_STATUS,
    CAPTURE_LOG,
    CAPTURE_TIMES,
    CAPTURES,
    DEFINITIONS,
    INGEST_REJECTS,
    INGESTED_FILES,
    QUEUE_STATUS,
    SNAPSHOT_CHANGES,
    SNAPSHOT_CONTENT,
    SNAPSHOT_REPLACEMENTS,
    SNAPSHOTS,
    TABLES,
    TOPOLOGY,
    Table,
)
from clwl_spark.tables import Column as TableColumn
from clwl_spark.tables import columns as c
from clwl_spark.tables.require import conform_to_table

OLD: Final = "old"
NEW: Final = "new"
_SIDE: Final = "_side"
_ROW: Final = "_row"
_BOOKKEEPING: Final = (c.SNAPSHOT_ID, c.SOURCE, c.LOADED_AT, c.BASE_LOADED_AT)


@dataclass(frozen=True, slots=True)
class RowComparison:
    """Compares two versions of one table's rows.

    Attributes:
        keys: the columns that identify a row.
        columns: each other column that counts -> the value that null equals in it.
    """

    keys: Sequence[str]
    columns: Mapping[str, object]

    def differing(self, old: Mapping[str, Any], new: Mapping[str, Any]) -> list[str]:
        """Return the columns in which two rows differ."""
        return [
            x
            for x, default in self.columns.items()
            if old.get(x) != new.get(x) and {old.get(x), new.get(x)} != {None, default}
        ]

    def unmatched(self, old: pa.Table, new: pa.Table) -> tuple[pa.Table, pa.Table]:
        """Return the rows of each table that the other one lacks."""
        if not old.num_rows or not new.num_rows:
            return old, new
        both = pa.concat_tables([self._signed(old, -1), self._signed(new, 1)])
        groups = both.group_by([*self.keys, *self.columns], use_threads=False).aggregate(
            [(_SIDE, "sum"), (_ROW, "first"), (_ROW, "last")]
        )
        balance = pc.field(f"{_SIDE}_sum")
        return (
            old.take(groups.filter(balance < 0)[f"{_ROW}_first"]),
            new.take(groups.filter(balance > 0)[f"{_ROW}_last"]),
        )

    def pairs(self, old: pa.Table, new: pa.Table) -> list[tuple[Row | None, Row | None]]:
        """Return the rows that differ, as (old, new) in key order. None = no such row."""
        before, after = (
            {tuple(row[x] or "" for x in self.keys): row for row in rows.to_pylist()}
            for rows in self.unmatched(old, new)
        )
        return [(before.get(x), after.get(x)) for x in sorted(before.keys() | after.keys())]

    def paired(self, old: DataFrame, new: DataFrame) -> DataFrame:
        """Return the rows that differ as a DataFrame: keys, and nullable `old` and `new`."""
        both = old.withColumn(_SIDE, F.lit(False)).unionByName(new.withColumn(_SIDE, F.lit(True)))
        return self.paired_within(both, F.col(_SIDE), new.columns)

    def paired_within(self, both: DataFrame, is_new: Column, kept: Sequence[str]) -> DataFrame:
        """Return a row per key that differs between the old and new rows in one DataFrame.

        It has the structs `old` and `new`, with the `kept` columns.
        """
        row = F.struct(*kept)
        sides = {OLD: ~is_new, NEW: is_new} if kept else {}
        grouped = both.groupBy(*self.keys).agg(
            *(F.max(F.when(is_side, row)).alias(x) for x, is_side in sides.items()),
            (F.count_if(is_new) != F.count_if(~is_new)).alias(_ROW),
        )
        differs = F.array_contains(F.array(F.col(_ROW), *map(self.differs, self.columns)), True)
        return grouped.where(differs).drop(_ROW)

    def differs(self, column: str) -> Column:
        """True where a column differs between the structs `old` and `new` of a paired row."""
        old, new = (F.col(f"{side}.{column}") for side in (OLD, NEW))
        if (default := self.columns[column]) is not None:
            old, new = F.coalesce(old, F.lit(default)), F.coalesce(new, F.lit(default))
        return ~old.eqNullSafe(new)

    def _signed(self, rows: pa.Table, sign: int) -> pa.Table:
        """Prepare an Arrow table for a diff: fill defaults, and add a sign and row numbers."""
        columns = {x: rows[x] for x in self.keys}
        for name, default in self.columns.items():
            columns[name] = rows[name] if default is None else pc.fill_null(rows[name], default)
        count = rows.num_rows
        return pa.table({**columns, _SIDE: np.full(count, sign), _ROW: np.arange(count)})


@cache
def stored_values(table: str) -> RowComparison:
    """Return a comparer of a table's rows that ignores only their source file and load time."""
    names = [x for x in TABLES[table].names if x not in _BOOKKEEPING]
    keys = TABLES[table].keys or (c.SNAPSHOT_ID, *names)
    return RowComparison(keys, dict.fromkeys(x for x in names if x not in keys))


@cache
def effective_values(table: str, *, counts: bool = False) -> RowComparison:
    """Return a comparer of a table's rows in which null equals MQ's default.

    It ignores alteration times, and also queue depths and handle counts unless `counts` is set.
    """
    stored = stored_values(table)
    ignored = (c.ALTERED, *(() if counts else columns_with_role(table, Role.COUNT)))
    return RowComparison(
        [x for x in stored.keys if x != c.SNAPSHOT_ID],
        {x: effective_value(table, x, None) for x in stored.columns if x not in ignored},
    )


_ALWAYS: Final = tuple(table.name for table in TOPOLOGY)
CONTENT: Final = tuple(table.name for table in SNAPSHOT_CONTENT)
"""The tables whose rows are a snapshot's content."""

_NOT_STATE: Final = (QUEUE_STATUS, APPLICATION_STATUS, ACTIONS, CAPTURES, DEFINITIONS)
CONFIGURATION_TABLES: Final = tuple(x.name for x in SNAPSHOT_CONTENT if x not in _NOT_STATE)
"""The content tables that describe a cluster, without momentary counts or records of actions."""

WRITABLE: Final = (*CONTENT, INGEST_REJECTS.name)
SNAPSHOT_TABLES: Final = (
    *WRITABLE,
    CAPTURE_LOG.name,
    CAPTURE_TIMES.name,
    *(x.name for x in (INGESTED_FILES, SNAPSHOT_CHANGES, SNAPSHOT_REPLACEMENTS, SNAPSHOTS)),
)
"""All tables that are written with a snapshot. `snapshots` comes last."""
_NEW: Final = "is_new"
_EMPTY_SUMMARY: Final[Mapping[str, Any]] = {
    "rows": 0,
    "replaced": 0,
    "changed": (),
    "first": None,
    "few": False,
}
"""The summary of a table that has no rows before or after."""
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
        if name not in frames and (name in _ALWAYS or source.exists(name)):
            table = TABLES[name]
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
    replaced, changed, edits = {}, {}, {}
    for name, rows in tables.items():
        old = (
            stored[name] if name in stored else source.in_memory(name, c.SNAPSHOT_ID, [snapshot_id])
        )
        pairs = stored_values(name).pairs(old, rows) if old.num_rows else []
        replaced[name] = sum(None not in x for x in pairs)
        differs = pairs or old.num_rows != rows.num_rows
        changed[name] = frozenset([snapshot_id] if differs else [])
        if (
            pairs
            and TABLES[name].keys
            and old.num_rows - sum(x is not None for x, _ in pairs) > len(pairs)
        ):
            latest = pa.Table.from_pylist([new or was for was, new in pairs], rows.schema)
            gone = pa.array([new is None for _, new in pairs])
            edits[name] = frame_at_hand(source.spark, latest.append_column(IS_DELETED, gone))
    frames = {name: frame_at_hand(source.spark, rows) for name, rows in tables.items()}
    counts = {name: rows.num_rows for name, rows in tables.items()}
    return Inspection(frames, counts, replaced, changed, frozenset(edits), edits)


def inspect_all(
    source: TableSource, snapshot_ids: Sequence[str], frames: Mapping[str, DataFrame]
) -> Inspection:
    """Validate snapshots' DataFrames and compare them with the stored rows, in one query."""
    typed = {name: conform_to_table(frame, TABLES[name]) for name, frame in frames.items()}
    new = {name for name in frames if _has_no_stored_rows(source, name, snapshot_ids)}
    queries = [
        _summarize_changes(source, TABLES[name], frame, snapshot_ids, is_new=name in new)
        for name, frame in frames.items()
        if not (name in new and is_known_empty(frame))
    ]
    rows = reduce(DataFrame.unionAll, queries).collect() if queries else []
    by_table = dict.fromkeys(frames, _EMPTY_SUMMARY) | {row["table"]: row for row in rows}
    for name in frames:
        if by_table[name]["first"] is not None:
            key, text = by_table[name]["first"]
            offence = json.loads(text)
            raise TopologyError(name, offence["column"], offence.get("value"), key, offence["why"])
    return Inspection(
        frames=typed,
        rows={name: by_table[name]["rows"] or 0 for name in frames},
        replaced={name: by_table[name]["replaced"] for name in frames},
        changed={name: frozenset(by_table[name]["changed"]) for name in frames},
        few=frozenset(name for name in frames if TABLES[name].keys and by_table[name]["few"]),
    )


def rows_to_change(
    source: TableSource, table: Table, frame: DataFrame, snapshot_ids: Sequence[str]
) -> DataFrame:
    """Return the changes that make a keyed table's rows of some snapshots equal to a frame.

    Grain: one row per changed key: the new row, or the old one with IS_DELETED true.
    """
    new = frame.where(F.col(c.SNAPSHOT_ID).isin(list(snapshot_ids)))
    pairs = stored_values(table.name).paired(_stored_rows(source, table, snapshot_ids), new)
    latest, gone = F.coalesce(NEW, OLD).alias("row"), F.col(NEW).isNull().alias(IS_DELETED)
    return pairs.select(latest, gone).select("row.*", IS_DELETED)


def _has_no_stored_rows(source: TableSource, table: str, snapshot_ids: Sequence[str]) -> bool:
    """Return whether it is known without a query that a table has no rows of these snapshots."""
    existing = source.few_in_memory(table, c.SNAPSHOT_ID, snapshot_ids, 0, names=[c.SNAPSHOT_ID])
    return existing is not None


def _summarize_changes(
    source: TableSource,
    table: Table,
    frame: DataFrame,
    snapshot_ids: Sequence[str],
    *,
    is_new: bool,
) -> DataFrame:
    """Validate a table's new rows and count their changes; `is_new` means none are stored.

    Grain: one row: the table's name, rows, replaced rows, changed snapshots, the first violation.
    """
    compared = _compared_columns(table)
    selected = frame.select(*_select_uncast(compared, frame))
    if is_new:
        return _summarize_new_rows(table, selected, snapshot_ids)
    existing = _stored_rows(source, table, snapshot_ids)
    both = selected.withColumn(_NEW, F.lit(True)).unionByName(
        existing.select(*_select_uncast(compared, existing)).withColumn(_NEW, F.lit(False))
    )
    row = F.struct(*(x.name for x in compared))
    keys = list(table.keys or (x.name for x in compared))
    by_key = both.groupBy(*keys).agg(
        F.count_if(_NEW).alias("new"),
        F.count_if(~F.col(_NEW)).alias("old"),
        F.max(F.when(F.col(_NEW), row)).alias("new_row"),
        F.max(F.when(~F.col(_NEW), row)).alias("old_row"),
        F.min(F.when(F.col(_NEW), _row_violation(table, snapshot_ids))).alias("offence"),
    )
    offence = _key_violation(table)
    same = (F.col("new") == F.col("old")) & F.col("new_row").eqNullSafe(F.col("old_row"))
    return by_key.agg(
        F.sum("new").alias("rows"),
        F.count_if((F.col("new") > 0) & (F.col("old") > 0) & ~same).alias("replaced"),
        F.collect_set(F.when(~same, F.col(c.SNAPSHOT_ID))).alias("changed"),
        _first_violation(keys, offence).alias("first"),
        ((F.count_if(same) > F.count_if(~same)) & (F.max("old") == 1)).alias("few"),
    ).select(F.lit(table.name).alias("table"), "*")


def _summarize_new_rows(table: Table, frame: DataFrame, snapshot_ids: Sequence[str]) -> DataFrame:
    """Summarize a table's rows that have no stored version: count, snapshots, first violation."""
    keys = list(table.keys or frame.columns)
    by_key = frame.groupBy(*keys).agg(
        F.count(F.lit(1)).alias("new"), F.min(_row_violation(table, snapshot_ids)).alias("offence")
    )
    return by_key.agg(
        F.sum("new").alias("rows"),
        F.lit(0).cast("bigint").alias("replaced"),
        F.collect_set(c.SNAPSHOT_ID).alias("changed"),
        _first_violation(keys, _key_violation(table)).alias("first"),
        F.lit(False).alias("few"),
    ).select(F.lit(table.name).alias("table"), "*")


def _key_violation(table: Table) -> Column:
    """Return a column with a key's first constraint violation or duplication as JSON, or null."""
    return (
        F.coalesce("offence", _duplicate_key_violation(table)) if table.keys else F.col("offence")
    )


def _first_violation(keys: Sequence[str], offence: Column) -> Column:
    """Aggregate to the key and JSON description of the first row that violates a constraint."""
    row = F.struct(_key_text(keys).alias("row"), offence.alias("found"))
    return F.min(F.when(offence.isNotNull(), row))


def _compared_columns(table: Table) -> list[TableColumn]:
    """Return a table's key columns, and those in which two stored rows can differ."""
    compared = stored_values(table.name)
    return [x for x in table.columns if x.name in (*compared.keys, *compared.columns)]


def _stored_rows(source: TableSource, table: Table, snapshot_ids: Sequence[str]) -> DataFrame:
    """Read a table's stored rows of these snapshots."""
    return source.read_or_empty(table.name, c.SNAPSHOT_ID, snapshot_ids)


def _select_uncast(columns: Sequence[TableColumn], frame: DataFrame) -> list[Column]:
    """Select a table's columns without casting, except timestamps. Missing ones are null."""
    present = set(frame.columns)
    selected = []
    for x in columns:
        value = F.col(x.name) if x.name in present else F.lit(None).cast(x.type).alias(x.name)
        # Integers are not cast, because one that is far out of range would make the cast fail.
        selected.append(value.cast(x.type) if x.type == "timestamp" else value)
    return selected


def _row_violation(table: Table, snapshot_ids: Sequence[str]) -> Column:
    """Return the first constraint that a row violates, as JSON, or null."""
    tests = [(key, F.col(key).isNull(), "is null") for key in table.keys]
    of_these = F.col(c.SNAPSHOT_ID).isin(list(snapshot_ids))
    tests.append((c.SNAPSHOT_ID, ~of_these, "has no matching row in the table 'snapshots'"))
    tests += [(x.name, ~F.expr(x.check), x.reason) for x in table.columns if x.check]
    return F.coalesce(
        *(F.when(test, _violation_json(name, reason)) for name, test, reason in tests)
    )


def _duplicate_key_violation(table: Table) -> Column:
    """Return the JSON violation where a key occurs more than once, or null."""
    last = table.keys[-1]
    reason = f"is part of a key ({', '.join(table.keys)}) that occurs more than once"
    return F.when(F.col("new") > 1, _violation_json(last, reason))


def _violation_json(column: str, reason: str) -> Column:
    """Describe a constraint violation as JSON: the column, its value if any, and the reason."""
    value = F.col(column).cast("string")
    # As JSON, because Sail treats structs that differ in nullability as different types.
    return F.to_json(
        F.struct(F.lit(column).alias("column"), value.alias("value"), F.lit(reason).alias("why"))
    )


def _key_text(columns: Iterable[str]) -> Column:
    """Format a row's key as `column=value, ...`, including nulls."""
    parts = [
        F.concat(F.lit(f"{x}="), F.coalesce(F.col(x).cast("string"), F.lit("null")))
        for x in columns
    ]
    return F.concat_ws(", ", *parts)
