"""Compare and validate rows before they enter a snapshot."""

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
from clwl_spark.mq.attributes import Role, columns_of, effective
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.spark.materialize import frame_at_hand
from clwl_spark.tables import (
    ACTIONS,
    APPLICATION_STATUS,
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
from clwl_spark.tables.require import require

# MERGED comparison:
# Compare two versions of a table's rows: one pair, Arrow tables, or DataFrames.
#
# Ingest compares *stored* values, because it must write every difference. Everything that reports a
# change to the user compares *effective* values: null equals MQ's default, and the time of the last
# change and momentary counts are ignored.


OLD: Final = "old"
NEW: Final = "new"
_SIDE: Final = "_side"
_ROW: Final = "_row"
_BOOKKEEPING: Final = (c.SNAPSHOT_ID, c.SOURCE, c.LOADED_AT, c.BASE_LOADED_AT)


@dataclass(frozen=True, slots=True)
class Comparison:
    """How the rows of one table are compared.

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
        """Return the rows that differ: the keys, and the structs `old` and `new` or null."""
        both = old.withColumn(_SIDE, F.lit(False)).unionByName(new.withColumn(_SIDE, F.lit(True)))
        return self.paired_within(both, F.col(_SIDE), new.columns)

    def paired_within(self, both: DataFrame, is_new: Column, kept: Sequence[str]) -> DataFrame:
        """Do as `paired` with one frame that has both versions. The structs have `kept`."""
        row = F.struct(*kept)
        sides = {OLD: ~is_new, NEW: is_new} if kept else {}
        grouped = both.groupBy(*self.keys).agg(
            *(F.max(F.when(is_side, row)).alias(x) for x, is_side in sides.items()),
            (F.count_if(is_new) != F.count_if(~is_new)).alias(_ROW),
        )
        differs = F.array_contains(F.array(F.col(_ROW), *map(self.differs, self.columns)), True)
        return grouped.where(differs).drop(_ROW)

    def differs(self, column: str) -> Column:
        """Whether a column differs in a row of `paired`."""
        old, new = (F.col(f"{side}.{column}") for side in (OLD, NEW))
        if (default := self.columns[column]) is not None:
            old, new = F.coalesce(old, F.lit(default)), F.coalesce(new, F.lit(default))
        return ~old.eqNullSafe(new)

    def _signed(self, rows: pa.Table, sign: int) -> pa.Table:
        columns = {x: rows[x] for x in self.keys}
        for name, default in self.columns.items():
            columns[name] = rows[name] if default is None else pc.fill_null(rows[name], default)
        count = rows.num_rows
        return pa.table({**columns, _SIDE: np.full(count, sign), _ROW: np.arange(count)})


@cache
def stored_values(table: str) -> Comparison:
    """Compare what is stored, except where it was read from."""
    names = [x for x in TABLES[table].names if x not in _BOOKKEEPING]
    keys = TABLES[table].keys or (c.SNAPSHOT_ID, *names)
    return Comparison(keys, dict.fromkeys(x for x in names if x not in keys))


@cache
def effective_values(table: str, *, counts: bool = False) -> Comparison:
    """Compare what the rows of two snapshots mean; with `counts`, also depths and handles."""
    stored = stored_values(table)
    ignored = (c.ALTERED, *(() if counts else columns_of(table, Role.COUNT)))
    return Comparison(
        [x for x in stored.keys if x != c.SNAPSHOT_ID],
        {x: effective(table, x, None) for x in stored.columns if x not in ignored},
    )


# MERGED inspection:
# What some rows would change in the lake, and whether MQ could have them; nothing is written.
#
# Source: CONTRACT, "Topology" (keys, words, ranges).


_ALWAYS: Final = tuple(table.name for table in TOPOLOGY)
CONTENT: Final = tuple(table.name for table in SNAPSHOT_CONTENT)
"""The tables whose rows are a snapshot's content."""

_NOT_STATE: Final = (QUEUE_STATUS, APPLICATION_STATUS, ACTIONS, CAPTURES, DEFINITIONS)
STATE: Final = tuple(x.name for x in SNAPSHOT_CONTENT if x not in _NOT_STATE)
"""Those of them that say how a cluster is; not the counts of a moment, nor what was done."""

WRITABLE: Final = (*CONTENT, INGEST_REJECTS.name)
OF_SNAPSHOTS: Final = (
    *WRITABLE,
    *(x.name for x in (INGESTED_FILES, SNAPSHOT_CHANGES, SNAPSHOT_REPLACEMENTS, SNAPSHOTS)),
)
"""All tables that are written with a snapshot; its head is in the last one."""
_NEW: Final = "is_new"
_NOTHING: Final[Mapping[str, Any]] = {
    "rows": 0,
    "replaced": 0,
    "changed": (),
    "first": None,
    "few": False,
}
"""What is found of a table without rows, where there were none either."""
GONE: Final = "is_gone"
"""Column of `differences`: the row is not to be there any more."""


@dataclass(frozen=True, slots=True)
class Inspection:
    """Checked frames, and what they change in the lake.

    Attributes:
        frames: by table name, with the contract's columns and types.
        rows: rows of each frame.
        replaced: rows of each frame whose key is there with other values.
        changed: by table name, the snapshots whose rows are not those that are there.
        few: the tables of which most rows stay as they are.
        edits: the `differences` of such tables, if they are already known.
    """

    frames: Mapping[str, DataFrame]
    rows: Mapping[str, int]
    replaced: Mapping[str, int]
    changed: Mapping[str, frozenset[str]]
    few: frozenset[str]
    edits: Mapping[str, DataFrame] = field(default_factory=dict)

    @property
    def changed_content(self) -> frozenset[str]:
        """The snapshots whose content changes."""
        return frozenset().union(*(self.changed.get(name, ()) for name in CONTENT))


def inspect(
    lake: TableSource, snapshot_ids: Sequence[str], tables: Mapping[str, DataFrame]
) -> Inspection:
    """Check frames that are to be all rows of some snapshots, and compare them with the lake's.

    Raises:
        TopologyError: the first offence, by key.
        MissingColumnsError: a frame lacks columns.
    """
    if unknown := sorted(set(tables) - set(WRITABLE)):
        raise InputError(
            f"{unknown} are not cluster configuration tables. Use these names: {list(WRITABLE)}"
        )
    frames = dict(tables)
    for name in WRITABLE:
        if name not in frames and (name in _ALWAYS or lake.exists(name)):
            table = TABLES[name]
            frames[name] = frame_at_hand(lake.spark, table.arrow(table.names).empty_table())
    return inspect_all(lake, snapshot_ids, frames)


def inspect_parsed(
    lake: TableSource,
    snapshot_id: str,
    tables: Mapping[str, pa.Table],
    stored: Mapping[str, pa.Table],
) -> Inspection:
    """Compare rows that the parser has already checked with the lake's, without a query.

    Args:
        lake: the lake.
        snapshot_id: the snapshot.
        tables: all of its new rows.
        stored: its tables that have already been read from the lake.
    """
    replaced, changed, edits = {}, {}, {}
    for name, rows in tables.items():
        old = stored[name] if name in stored else lake.in_memory(name, c.SNAPSHOT_ID, [snapshot_id])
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
            edits[name] = frame_at_hand(lake.spark, latest.append_column(GONE, gone))
    frames = {name: frame_at_hand(lake.spark, rows) for name, rows in tables.items()}
    counts = {name: rows.num_rows for name, rows in tables.items()}
    return Inspection(frames, counts, replaced, changed, frozenset(edits), edits)


def inspect_all(
    lake: TableSource, snapshot_ids: Sequence[str], frames: Mapping[str, DataFrame]
) -> Inspection:
    """Check and compare all frames in one query: each is read once here."""
    typed = {name: require(frame, TABLES[name]) for name, frame in frames.items()}
    new = {name for name in frames if _is_new(lake, name, snapshot_ids)}
    queries = [
        _inspected(lake, TABLES[name], frame, snapshot_ids, is_new=name in new)
        for name, frame in frames.items()
        if not (name in new and is_known_empty(frame))
    ]
    rows = reduce(DataFrame.unionAll, queries).collect() if queries else []
    by_table = dict.fromkeys(frames, _NOTHING) | {row["table"]: row for row in rows}
    for name in frames:
        if by_table[name]["first"] is not None:
            place, text = by_table[name]["first"]
            offence = json.loads(text)
            raise TopologyError(
                name, offence["column"], offence.get("value"), place, offence["why"]
            )
    return Inspection(
        frames=typed,
        rows={name: by_table[name]["rows"] or 0 for name in frames},
        replaced={name: by_table[name]["replaced"] for name in frames},
        changed={name: frozenset(by_table[name]["changed"]) for name in frames},
        few=frozenset(name for name in frames if TABLES[name].keys and by_table[name]["few"]),
    )


def differences(
    lake: TableSource, table: Table, frame: DataFrame, snapshot_ids: Sequence[str]
) -> DataFrame:
    """The rows in which a table has to change so that these snapshots have the frame's rows.

    Args:
        lake: where the table is.
        table: one with keys.
        frame: all rows of the snapshots, with the table's columns and types.
        snapshot_ids: the snapshots.

    Grain: one row per key: the new row, or the old one with `GONE` true.
    """
    new = frame.where(F.col(c.SNAPSHOT_ID).isin(list(snapshot_ids)))
    pairs = stored_values(table.name).paired(_existing_rows(lake, table, snapshot_ids), new)
    latest, gone = F.coalesce(NEW, OLD).alias("row"), F.col(NEW).isNull().alias(GONE)
    return pairs.select(latest, gone).select("row.*", GONE)


def _is_new(lake: TableSource, table: str, snapshot_ids: Sequence[str]) -> bool:
    """Whether a table is seen to have no rows of these snapshots."""
    existing = lake.few_in_memory(table, c.SNAPSHOT_ID, snapshot_ids, 0, names=[c.SNAPSHOT_ID])
    return existing is not None


def _inspected(
    lake: TableSource, table: Table, frame: DataFrame, snapshot_ids: Sequence[str], *, is_new: bool
) -> DataFrame:
    """Check and compare one frame.

    Args:
        lake: the lake.
        table: whose rows they are.
        frame: them.
        snapshot_ids: the snapshots.
        is_new: the lake has nothing to compare them with.

    Grain: one row: the table's name, rows, replaced rows, changed snapshots, the first offence.
    """
    compared = _compared(table)
    looked_at = frame.select(*_looked_at(compared, frame))
    if is_new:
        return _of_new(table, looked_at, snapshot_ids)
    existing = _existing_rows(lake, table, snapshot_ids)
    both = looked_at.withColumn(_NEW, F.lit(True)).unionByName(
        existing.select(*_looked_at(compared, existing)).withColumn(_NEW, F.lit(False))
    )
    row = F.struct(*(x.name for x in compared))
    keys = list(table.keys or (x.name for x in compared))
    by_key = both.groupBy(*keys).agg(
        F.count_if(_NEW).alias("new"),
        F.count_if(~F.col(_NEW)).alias("old"),
        F.max(F.when(F.col(_NEW), row)).alias("new_row"),
        F.max(F.when(~F.col(_NEW), row)).alias("old_row"),
        F.min(F.when(F.col(_NEW), _offence(table, snapshot_ids))).alias("offence"),
    )
    offence = _offence_of_key(table)
    same = (F.col("new") == F.col("old")) & F.col("new_row").eqNullSafe(F.col("old_row"))
    return by_key.agg(
        F.sum("new").alias("rows"),
        F.count_if((F.col("new") > 0) & (F.col("old") > 0) & ~same).alias("replaced"),
        F.collect_set(F.when(~same, F.col(c.SNAPSHOT_ID))).alias("changed"),
        _first(keys, offence).alias("first"),
        ((F.count_if(same) > F.count_if(~same)) & (F.max("old") == 1)).alias("few"),
    ).select(F.lit(table.name).alias("table"), "*")


def _of_new(table: Table, frame: DataFrame, snapshot_ids: Sequence[str]) -> DataFrame:
    """As `_inspected`, of rows that there is nothing to compare with."""
    keys = list(table.keys or frame.columns)
    by_key = frame.groupBy(*keys).agg(
        F.count(F.lit(1)).alias("new"), F.min(_offence(table, snapshot_ids)).alias("offence")
    )
    return by_key.agg(
        F.sum("new").alias("rows"),
        F.lit(0).cast("bigint").alias("replaced"),
        F.collect_set(c.SNAPSHOT_ID).alias("changed"),
        _first(keys, _offence_of_key(table)).alias("first"),
        F.lit(False).alias("few"),
    ).select(F.lit(table.name).alias("table"), "*")


def _offence_of_key(table: Table) -> Column:
    return F.coalesce("offence", _duplicate(table)) if table.keys else F.col("offence")


def _first(keys: Sequence[str], offence: Column) -> Column:
    """The first row, by key, that has an offence."""
    row = F.struct(_key_text(keys).alias("row"), offence.alias("found"))
    return F.min(F.when(offence.isNotNull(), row))


def _compared(table: Table) -> list[TableColumn]:
    """The columns that make two rows of a key different."""
    compared = stored_values(table.name)
    return [x for x in table.columns if x.name in (*compared.keys, *compared.columns)]


def _existing_rows(lake: TableSource, table: Table, snapshot_ids: Sequence[str]) -> DataFrame:
    """The rows of these snapshots that are there."""
    return lake.read_or_empty(table.name, c.SNAPSHOT_ID, snapshot_ids)


def _looked_at(columns: Sequence[TableColumn], frame: DataFrame) -> list[Column]:
    """The columns of a frame that need not have been typed yet."""
    present = set(frame.columns)
    looked_at = []
    for x in columns:
        value = F.col(x.name) if x.name in present else F.lit(None).cast(x.type).alias(x.name)
        # Integers are looked at as they are: a cast of one that is far out of range would fail.
        looked_at.append(value.cast(x.type) if x.type == "timestamp" else value)
    return looked_at


def _offence(table: Table, snapshot_ids: Sequence[str]) -> Column:
    """The first thing wrong with a row, `_offence_json`, or null."""
    tests = [(key, F.col(key).isNull(), "is null") for key in table.keys]
    of_these = F.col(c.SNAPSHOT_ID).isin(list(snapshot_ids))
    tests.append((c.SNAPSHOT_ID, ~of_these, "has no matching row in the table 'snapshots'"))
    tests += [(x.name, ~F.expr(x.check), x.reason) for x in table.columns if x.check]
    return F.coalesce(*(F.when(test, _offence_json(name, reason)) for name, test, reason in tests))


def _duplicate(table: Table) -> Column:
    """The offence of a key that occurs more than once, or null."""
    last = table.keys[-1]
    reason = f"is part of a key ({', '.join(table.keys)}) that occurs more than once"
    return F.when(F.col("new") > 1, _offence_json(last, reason))


def _offence_json(column: str, reason: str) -> Column:
    """An offence: JSON of column, value (absent where it is null) and why."""
    value = F.col(column).cast("string")
    # As text: Sail takes structs for two types where a part may be null in one of them only.
    return F.to_json(
        F.struct(F.lit(column).alias("column"), value.alias("value"), F.lit(reason).alias("why"))
    )


def _key_text(columns: Iterable[str]) -> Column:
    """A row's key as text, nulls included."""
    parts = [
        F.concat(F.lit(f"{x}="), F.coalesce(F.col(x).cast("string"), F.lit("null")))
        for x in columns
    ]
    return F.concat_ws(", ", *parts)
