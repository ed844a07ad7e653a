"""Read a user's tables of the cluster configuration, and complete them to a snapshot."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, TypeAlias

import pandas as pd
import pyarrow as pa
import structlog
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import EngineError, InputError, UsageError
from clwl_spark.snapshots.inspection import Inspection, inspect_snapshots
from clwl_spark.snapshots.snapshot import MAX_ROWS_IN_MEMORY
from clwl_spark.snapshots.table_columns import (
    AS_OF,
    Fields,
    check_fields,
    match_columns,
    require_table_name,
)
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.table_values import (
    InvalidRow,
    InvalidRowsError,
    clean_rows,
    without_blank_rows,
)
from clwl_spark.spark.conf import capabilities
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import checkpoint, frame_at_hand
from clwl_spark.spark.user_frames import Frame, quoted_column
from clwl_spark.tables import Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema

TableInput: TypeAlias = Frame | pa.Table | str
"""A table's rows, or its name in a catalog."""

_INVALID: Final = pa.schema([(name, pa.string()) for name in InvalidRow._fields])
_MAX_COLLECTED_FAULTS: Final = 10_000


@dataclass(frozen=True, slots=True)
class UserTable:
    """A user's table, before its values are read.

    Attributes:
        texts: its columns as text, under clwl's names. In a Spark DataFrame, `as_of` can also be
            a timestamp.
        ignored: its other columns.
    """

    table: Table
    texts: pa.Table | DataFrame
    ignored: Sequence[str]

    @property
    def columns(self) -> list[str]:
        return list(self.texts.schema.names)


def open_tables(
    spark: SparkSession, inputs: Mapping[str, TableInput], fields: Fields
) -> list[UserTable]:
    """Find clwl's columns in a user's tables. No rows of a Spark DataFrame are read yet."""
    opened = {}
    for name, rows in inputs.items():
        require_table_name(name)
        opened[name] = _catalog_table(spark, rows) if isinstance(rows, str) else rows
        _require_batch(name, opened[name])

    labels_by_table = {name: _labels(rows) for name, rows in opened.items()}
    check_fields(fields, labels_by_table)
    tables = []
    for name, rows in opened.items():
        table = require_table_name(name)
        labels = labels_by_table[name]
        matched = match_columns(table, labels, fields)
        ignored = [label for label in labels if label.strip() and label not in matched.values()]
        tables.append(UserTable(table, _as_texts(name, rows, matched), ignored))
    return tables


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


def _require_batch(name: str, rows: object) -> None:
    subject = f"the input for table '{name}'"
    if not isinstance(rows, DataFrame | pd.DataFrame | pa.Table):
        raise UsageError(
            f"{subject} is a {type(rows).__name__}; pass a Spark or pandas DataFrame, or the name "
            "of a table in a catalog"
        )
    if isinstance(rows, DataFrame) and rows.isStreaming:
        raise UsageError(f"{subject} is a streaming DataFrame; pass each batch with foreachBatch")


def _labels(rows: Frame | pa.Table) -> list[str]:
    labels = rows.column_names if isinstance(rows, pa.Table) else rows.columns
    return [str(label) for label in labels]


def _as_texts(name: str, rows: Frame | pa.Table, labels: Mapping[str, str]) -> pa.Table | DataFrame:
    """Select the matched columns as text, so that one reader serves every type and source."""
    if not labels:
        return pa.table({})
    if isinstance(rows, DataFrame):
        types = dict(rows.dtypes)
        selected = []
        for column, label in labels.items():
            # As text, a timestamp would be in the session's zone, without saying so.
            is_instant = column == AS_OF and types[label] == "timestamp"
            cells = quoted_column(label) if is_instant else quoted_column(label).cast("string")
            selected.append(cells.alias(column))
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
    return without_blank_rows(pa.table(texts), ignored=None)


def checked_frames(
    source: TableSource,
    inputs: Mapping[str, TableInput],
    snapshot: str,
    fields: Fields | None = None,
) -> Inspection:
    """Validate a user's tables, and return how they differ from the stored snapshot's rows."""
    fields = fields or {}
    if AS_OF in (target.rpartition(".")[2] for target in fields):
        raise UsageError("only `daily` reads a history of tables. Select the rows of one time")
    frames = {}
    invalid = []
    for each in open_tables(source.spark, inputs, fields):
        _warn_of_unused_columns(each)
        texts = _collected_if_small(each.texts)
        _require_one_snapshot(each.table, texts)
        if isinstance(texts, DataFrame):
            frame, faults = _clean_on_executors(each.table, texts, snapshot)
        else:
            rows, faults = clean_rows(each.table, texts)
            frame = None if faults else frame_at_hand(source.spark, in_snapshot(rows, snapshot))
        invalid += faults
        if frame is not None:
            frames[each.table.name] = frame
    if invalid:
        raise InvalidRowsError(invalid)

    inspection = inspect_snapshots(source, [snapshot], frames)
    if not any(inspection.rows.values()):
        raise InputError(
            f"cannot create snapshot '{snapshot}', because no rows were supplied. Pass DataFrames "
            "by table name, such as queue_managers, cluster_channels and queues"
        )
    return inspection


def _warn_of_unused_columns(table: UserTable) -> None:
    """One of them may be an attribute, such as PUT, that would silently get MQ's default."""
    if not table.ignored:
        return
    why = (
        "some columns of a topology table are not used. If one has an MQ attribute, map it with "
        "fields={...}. Otherwise, leave it out of the table"
    )
    structlog.get_logger().warning(
        "unused columns", table=table.table.name, columns=tuple(table.ignored), why=why
    )


def in_snapshot(rows: pa.Table, snapshot: str) -> pa.Table:
    """Add `snapshot_id` to cleaned rows."""
    return rows.add_column(0, c.SNAPSHOT_ID, pa.repeat(snapshot, rows.num_rows))


def _collected_if_small(texts: pa.Table | DataFrame) -> pa.Table | DataFrame:
    if not isinstance(texts, DataFrame):
        return texts
    stored = checkpoint(texts)
    return to_arrow(stored) if stored.count() <= MAX_ROWS_IN_MEMORY else stored


def _require_one_snapshot(table: Table, texts: pa.Table | DataFrame) -> None:
    if c.SNAPSHOT_ID not in texts.schema.names:
        return
    if isinstance(texts, DataFrame):
        count = texts.select(c.SNAPSHOT_ID).distinct().count()
    else:
        count = len(texts[c.SNAPSHOT_ID].unique())
    if count > 1:
        raise InputError(
            f"the DataFrame for table '{table.name}' has rows of several snapshots; filter it by "
            "snapshot_id"
        )


def _clean_on_executors(
    table: Table, texts: DataFrame, snapshot: str
) -> tuple[DataFrame | None, list[InvalidRow]]:
    """Clean a table that is too large for the driver. The inspection finds its repeated keys."""
    faults = texts.mapInArrow(partial(_invalid_batches, table), from_arrow_schema(_INVALID))
    invalid = sorted(faults.limit(_MAX_COLLECTED_FAULTS).collect(), key=lambda row: row.column)
    if invalid:
        return None, [InvalidRow(*row) for row in invalid]
    names = [name for name in table.names if name != c.SNAPSHOT_ID]
    rows = texts.mapInArrow(partial(_clean_batches, table), from_arrow_schema(table.arrow(names)))
    return checkpoint(rows.select(F.lit(snapshot).alias(c.SNAPSHOT_ID), *names)), []


def _invalid_batches(table: Table, batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    for batch in batches:
        invalid = clean_rows(table, pa.table(batch)).invalid
        yield pa.RecordBatch.from_pylist([row._asdict() for row in invalid], _INVALID)


def _clean_batches(table: Table, batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    for batch in batches:
        yield from clean_rows(table, pa.table(batch)).rows.to_batches()
