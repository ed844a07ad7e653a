"""The one path for a user's tables of the cluster configuration, whatever their source.

`open_tables` names their columns, `clean_rows` cleans and checks each table, and
`complete_snapshot` fills in what one table shows about another.
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, tzinfo
from typing import Final, TypeAlias, cast

import pandas as pd
import pyarrow as pa
from pyspark.errors import PySparkException
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import NumericType

from clwl_spark.errors import EngineError, InputError, UsageError
from clwl_spark.snapshots.inspection import Inspection, inspect_snapshots
from clwl_spark.snapshots.reading import as_table
from clwl_spark.snapshots.table_columns import (
    AS_OF,
    VALID_TO,
    Fields,
    UnmatchedColumnsError,
    check_fields,
    match_columns,
    require_table_name,
)
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.table_values import (
    CleanRows,
    InvalidRowsError,
    clean_rows,
    complete_snapshot,
    without_blank_rows,
)
from clwl_spark.spark.conf import capabilities
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import frame_at_hand
from clwl_spark.spark.user_frames import Frame, quoted_column
from clwl_spark.tables import TABLES, TOPOLOGY, Table
from clwl_spark.tables import columns as c

TableInput: TypeAlias = Frame | pa.Table | str
"""A table's rows, or its name in a catalog."""

_LATEST_END: Final = datetime(9000, 1, 1, tzinfo=UTC)
"""In UTC, the last local day of 9999 can be in a year that Python lacks."""


@dataclass(frozen=True, slots=True)
class UserTable:
    """A user's table, before its values are read.

    Attributes:
        texts: its columns as text, under clwl's names. In a Spark DataFrame, `as_of` and `valid_to`
            can also be timestamps.
        labels: the user's name of each column.
        unclear_flags: the columns in which 0 and 1 can be flags or MQ's constants.
        numeric: the columns whose type was a number.
        zone: the time zone that is stated with its time column.
    """

    table: Table
    texts: pa.Table | DataFrame
    labels: Mapping[str, str]
    unclear_flags: Collection[str]
    numeric: Collection[str]
    zone: tzinfo | None

    @property
    def columns(self) -> list[str]:
        return list(self.texts.schema.names)

    def in_memory(self) -> "UserTable":
        """Return the table with all its rows on the driver, so that they are fetched only once."""
        is_spark = isinstance(self.texts, DataFrame)
        return replace(self, texts=to_arrow(self.texts)) if is_spark else self


def open_tables(
    spark: SparkSession,
    inputs: Mapping[str, TableInput],
    fields: Fields,
    ignore: Collection[str] = (),
) -> list[UserTable]:
    """Look up the tables that are in a catalog, and find clwl's columns in all of them."""
    opened = {
        name: _catalog_table(spark, rows) if isinstance(rows, str) else rows
        for name, rows in inputs.items()
    }
    return name_columns(opened, fields, ignore)


def name_columns(
    opened: Mapping[str, Frame | pa.Table], fields: Fields, ignore: Collection[str]
) -> list[UserTable]:
    """Find clwl's columns in a user's tables. No rows of a Spark DataFrame are read yet.

    Raises:
        UnmatchedColumnsError: a column is missing, or is neither used nor matched by `ignore`.
    """
    for name, rows in opened.items():
        require_table_name(name)
        subject = f"the input for table '{name}'"
        if not isinstance(rows, DataFrame | pd.DataFrame | pa.Table):
            raise UsageError(
                f"{subject} is a {type(rows).__name__}; pass a Spark or pandas DataFrame, or the "
                "name of a table in a catalog"
            )
        if isinstance(rows, DataFrame) and rows.isStreaming:
            raise UsageError(
                f"{subject} is a streaming DataFrame; pass each batch with foreachBatch"
            )

    labels_by_table = {name: _labels(rows) for name, rows in opened.items()}
    check_fields(fields, labels_by_table)
    matches = {
        name: match_columns(TABLES[name], labels, fields, ignore)
        for name, labels in labels_by_table.items()
    }
    if faulty := {name: match for name, match in matches.items() if match.missing or match.unused}:
        raise UnmatchedColumnsError(faulty)
    return [
        UserTable(
            TABLES[name],
            _as_texts(name, opened[name], match.labels),
            match.labels,
            match.unclear_flags,
            _numeric_columns(opened[name], match.labels),
            match.zone,
        )
        for name, match in matches.items()
    ]


def _catalog_table(spark: SparkSession, name: str) -> DataFrame:
    if not re.fullmatch(r"[\w-]+(\.[\w-]+){0,2}", name):
        raise UsageError(f"{name!r} is not a valid table name; expected CATALOG.SCHEMA.TABLE")
    try:
        rows = spark.read.table(".".join(f"`{part}`" for part in name.split(".")))
        _ = rows.columns  # Spark Connect looks for the table only now.
    except PySparkException as error:
        if not capabilities(spark).has_catalogs:
            raise EngineError(
                f"the embedded engine cannot read the catalog's table {name}; use --engine spark"
            ) from error
        cause = str(error).strip().splitlines()[0]
        raise InputError(f"cannot read the table {name} ({cause}). Check its name") from error
    return rows


def _labels(rows: Frame | pa.Table) -> list[str]:
    labels = rows.column_names if isinstance(rows, pa.Table) else rows.columns
    return list(map(str, labels))


def _numeric_columns(rows: Frame | pa.Table, labels: Mapping[str, str]) -> list[str]:
    if isinstance(rows, DataFrame):
        numeric = [field.name for field in rows.schema if isinstance(field.dataType, NumericType)]
    elif isinstance(rows, pd.DataFrame):
        numeric = _labels(rows.select_dtypes("number"))
    else:
        types = (pa.types.is_integer, pa.types.is_floating, pa.types.is_decimal)
        numeric = [field.name for field in rows.schema if any(fits(field.type) for fits in types)]
    return [column for column, label in labels.items() if label in numeric]


def _as_texts(name: str, rows: Frame | pa.Table, labels: Mapping[str, str]) -> pa.Table | DataFrame:
    """Select the matched columns as text, so that one reader serves every type and source."""
    if not labels:
        return pa.table({})
    if isinstance(rows, DataFrame):
        types = dict(rows.dtypes)
        selected = (_spark_cells(column, label, types[label]) for column, label in labels.items())
        return rows.select(*selected)

    texts = {}
    for column, label in labels.items():
        try:
            if isinstance(rows, pd.DataFrame):
                values = rows.iloc[:, _labels(rows).index(label)].astype("string")
                texts[column] = pa.array(values).cast(pa.string())
            else:
                texts[column] = rows[label].cast(pa.string())
        except (pa.ArrowException, UnicodeError) as error:
            raise InputError(
                f"table '{name}': column {label!r} cannot be read ({error}). Convert it to text"
            ) from error
    return without_blank_rows(pa.table(texts))


def _spark_cells(column: str, label: str, data_type: str) -> Column:
    cells = quoted_column(label)
    # As text, a timestamp would be in the session's zone, without saying so.
    if data_type != "timestamp" or column not in (AS_OF, VALID_TO):
        return cells.cast("string").alias(column)
    return (F.least(cells, F.lit(_LATEST_END)) if column == VALID_TO else cells).alias(column)


def read_whole(table: UserTable) -> CleanRows:
    """Return the cleaned rows of a table without a time column, and their faults."""
    texts = cast("pa.Table", table.in_memory().texts)
    if c.SNAPSHOT_ID in texts.column_names and len(texts[c.SNAPSHOT_ID].unique()) > 1:
        raise InputError(
            f"table '{table.table.name}' has rows of several snapshots; filter it by snapshot_id"
        )
    return clean_rows(table.table, texts, table.labels, table.unclear_flags, table.numeric)


def checked_frames(source: TableSource, opened: Collection[UserTable], snapshot: str) -> Inspection:
    """Validate a user's tables, and return how they differ from the stored snapshot's rows."""
    tables = snapshot_rows(opened, snapshot)
    frames = {name: frame_at_hand(source.spark, rows) for name, rows in tables.items()}
    return inspect_snapshots(source, [snapshot], frames)


def snapshot_rows(opened: Collection[UserTable], snapshot: str) -> dict[str, pa.Table]:
    """Read a user's tables of one time as a snapshot's rows, by table."""
    if any(AS_OF in each.columns for each in opened):
        raise UsageError(
            "only `daily` and `ingest` read a history of tables. Select the rows of one time"
        )
    read = {each.table.name: read_whole(each) for each in opened}
    if invalid := [row for cleaned in read.values() for row in cleaned.invalid]:
        raise InvalidRowsError(invalid)
    if not any(cleaned.rows.num_rows for cleaned in read.values()):
        raise InputError(
            "cannot create a snapshot, because no rows were supplied. Pass tables by name, such as "
            "queue_managers, cluster_channels and queues"
        )
    tables = {table.name: as_table(table.name, ()) for table in TOPOLOGY}
    for name, (rows, _) in read.items():
        schema = as_table(name, ()).schema
        tables[name] = in_snapshot(rows, snapshot).select(schema.names).cast(schema)
    return complete_snapshot(tables)


def in_snapshot(rows: pa.Table, snapshot: str) -> pa.Table:
    return rows.add_column(0, c.SNAPSHOT_ID, pa.repeat(snapshot, rows.num_rows))
