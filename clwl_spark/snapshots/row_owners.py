"""Rows of the topology by the queue manager whose texts they are part of, as one narrow frame.

The tables of the topology differ; where all of them go through one Python function, their rows
travel as JSON: (text_of, of, row).
"""

from collections.abc import Mapping, Sequence
from functools import reduce
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.snapshots.inspection import CONTENT
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import TABLES, Table
from clwl_spark.tables import columns as c

TEXT_OF: Final = "text_of"
"""The queue manager: the owner of everybody's rows, else the one that sees the row so."""

OF: Final = "of"
ROW: Final = "row"
EVERYBODY: Final = "*"


def owner(row: Mapping[str, Any]) -> str:
    """The queue manager whose text a row is part of."""
    observer = row.get(c.OBSERVER, EVERYBODY)
    return str(row[c.QMGR] if observer == EVERYBODY else observer)


def owners_of(rows: pa.Table) -> pa.ChunkedArray:
    """Return the `owner` of each row."""
    first, *second = (rows[x] for x in (c.OBSERVER, c.QMGR) if x in rows.column_names)
    return pc.if_else(pc.equal(first, EVERYBODY), second[0], first) if second else first


def owner_column(table: Table) -> Column:
    """As `owner`, of a table's rows."""
    if c.OBSERVER not in table.names:
        return F.col(c.QMGR)
    if c.QMGR not in table.names:
        return F.col(c.OBSERVER)
    return F.when(F.col(c.OBSERVER) == EVERYBODY, F.col(c.QMGR)).otherwise(F.col(c.OBSERVER))


def owned_rows(lake: TableSource, snapshot_id: str) -> DataFrame:
    """All rows of a snapshot's topology.

    Grain: one row per row of any table: text_of, of (the table), row (JSON without nulls).
    """
    frames = []
    for name in CONTENT:
        columns = [column for column in TABLES[name].names if column != c.SNAPSHOT_ID]
        rows = lake.read_or_empty(name, c.SNAPSHOT_ID, [snapshot_id])
        table = F.lit(name).alias(OF)
        row = F.to_json(F.struct(*columns)).alias(ROW)
        frames.append(rows.select(owner_column(TABLES[name]).alias(TEXT_OF), table, row))
    return reduce(DataFrame.unionByName, frames)


def by_table(rows: Sequence[tuple[str, dict[str, Any]]]) -> dict[str, list[dict[str, Any]]]:
    """(table, row) pairs as rows by table."""
    tables: dict[str, list[dict[str, Any]]] = {}
    for table, row in rows:
        tables.setdefault(table, []).append(row)
    return tables
