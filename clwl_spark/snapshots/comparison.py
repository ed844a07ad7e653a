"""Compare two versions of a table's rows, and list the tables that make up a snapshot.

Ingest compares *stored* values, because it must write every difference. Everything that reports a
change to the user compares *effective* values: null equals MQ's default, and the time of the last
change and momentary counts are ignored.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.attributes import Role, columns_with_role, effective_value
from clwl_spark.mq.text.lists import other_than
from clwl_spark.rows import Row, pick, without_keys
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
    TABLE_CAPTURES,
    TABLES,
)
from clwl_spark.tables import columns as c

OLD: Final = "old"
NEW: Final = "new"
_SIDE: Final = "_side"
_ROW: Final = "_row"
_BOOKKEEPING: Final = (c.SNAPSHOT_ID, c.SOURCE, c.LOADED_AT, c.BASE_LOADED_AT)


class RowPair(NamedTuple):
    """Two versions of a row. `old` is None if it was added, and `new` if it was removed."""

    old: Row | None
    new: Row | None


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
        """Return the columns in which two rows differ. Null does not differ from the default."""
        return [
            column
            for column, default in self.columns.items()
            if old.get(column) != new.get(column)
            and {old.get(column), new.get(column)} != {None, default}
        ]

    def unmatched(self, old: pa.Table, new: pa.Table) -> tuple[pa.Table, pa.Table]:
        """Return the rows of each table that the other one lacks."""
        if not old.num_rows or not new.num_rows:
            return old, new
        # Old rows count as -1 and new rows as +1, so that equal rows cancel out in their group.
        both = pa.concat_tables([self._signed(old, -1), self._signed(new, 1)])
        groups = both.group_by([*self.keys, *self.columns], use_threads=False).aggregate(
            [(_SIDE, "sum"), (_ROW, "first"), (_ROW, "last")]
        )
        balance = pc.field(f"{_SIDE}_sum")
        only_old = old.take(groups.filter(balance < 0)[f"{_ROW}_first"])
        only_new = new.take(groups.filter(balance > 0)[f"{_ROW}_last"])
        return only_old, only_new

    def pairs(self, old: pa.Table, new: pa.Table) -> list[RowPair]:
        """Return the rows that differ, in key order."""
        only_old, only_new = self.unmatched(old, new)
        before = self._by_key(only_old)
        after = self._by_key(only_new)
        keys = sorted(before.keys() | after.keys())
        return [RowPair(before.get(key), after.get(key)) for key in keys]

    def paired(self, old: DataFrame, new: DataFrame) -> DataFrame:
        """Return the rows that differ as a DataFrame: keys, and nullable `old` and `new`."""
        both = old.withColumn(_SIDE, F.lit(False)).unionByName(new.withColumn(_SIDE, F.lit(True)))
        return self.paired_within(both, F.col(_SIDE), new.columns)

    def paired_within(self, both: DataFrame, is_new: Column, kept: Sequence[str]) -> DataFrame:
        """Return a row per key that differs between the old and new rows in one DataFrame.

        It has the structs `old` and `new`, with the `kept` columns.
        """
        versions = []
        if kept:
            row = F.struct(*kept)
            versions = [
                F.max(F.when(~is_new, row)).alias(OLD),
                F.max(F.when(is_new, row)).alias(NEW),
            ]
        is_added_or_removed = F.count_if(is_new) != F.count_if(~is_new)
        by_key = both.groupBy(*self.keys).agg(*versions, is_added_or_removed.alias(_ROW))
        differences = F.array(F.col(_ROW), *map(self.differs, self.columns))
        return by_key.where(F.array_contains(differences, True)).drop(_ROW)

    def differs(self, column: str) -> Column:
        """True where a column differs between the structs `old` and `new` of a paired row."""
        old = F.col(f"{OLD}.{column}")
        new = F.col(f"{NEW}.{column}")
        default = self.columns[column]
        if default is not None:
            old = F.coalesce(old, F.lit(default))
            new = F.coalesce(new, F.lit(default))
        return ~old.eqNullSafe(new)

    def _by_key(self, rows: pa.Table) -> dict[tuple[Any, ...], Row]:
        """Index rows by their keys. A null counts as '', so that the keys can be sorted."""
        return {tuple(row[key] or "" for key in self.keys): row for row in rows.to_pylist()}

    def _signed(self, rows: pa.Table, sign: int) -> pa.Table:
        columns = pick(rows, self.keys)
        for name, default in self.columns.items():
            columns[name] = rows[name] if default is None else pc.fill_null(rows[name], default)
        count = rows.num_rows
        return pa.table({**columns, _SIDE: np.full(count, sign), _ROW: np.arange(count)})


@cache
def stored_values(table: str) -> RowComparison:
    """Return a comparer of a table's rows that ignores only their source file and load time."""
    columns = other_than(TABLES[table].names, *_BOOKKEEPING)
    keys = TABLES[table].keys or (c.SNAPSHOT_ID, *columns)
    return RowComparison(keys, without_keys(dict.fromkeys(columns), keys))


@cache
def effective_values(table: str, *, counts: bool = False) -> RowComparison:
    """Return a comparer of a table's rows in which null equals MQ's default.

    It ignores alteration times, and also queue depths and handle counts unless `counts` is set.
    """
    stored = stored_values(table)
    ignored = {c.ALTERED}
    if not counts:
        ignored.update(columns_with_role(table, Role.COUNT))
    keys = other_than(stored.keys, c.SNAPSHOT_ID)
    defaults = {
        column: effective_value(table, column, None)
        for column in without_keys(stored.columns, ignored)
    }
    return RowComparison(keys, defaults)


CONTENT: Final = tuple(table.name for table in SNAPSHOT_CONTENT)
"""The tables whose rows are a snapshot's content."""

_NOT_STATE: Final = (
    QUEUE_STATUS.name,
    APPLICATION_STATUS.name,
    ACTIONS.name,
    CAPTURES.name,
    DEFINITIONS.name,
)
CONFIGURATION_TABLES: Final = tuple(other_than(CONTENT, *_NOT_STATE))
"""The content tables that describe a cluster, without momentary counts or records of actions."""

WRITABLE: Final = (*CONTENT, INGEST_REJECTS.name)
SNAPSHOT_TABLES: Final = (
    *WRITABLE,
    CAPTURE_LOG.name,
    CAPTURE_TIMES.name,
    TABLE_CAPTURES.name,
    INGESTED_FILES.name,
    SNAPSHOT_CHANGES.name,
    SNAPSHOT_REPLACEMENTS.name,
    SNAPSHOTS.name,
)
"""All tables that are written with a snapshot. `snapshots` comes last."""
