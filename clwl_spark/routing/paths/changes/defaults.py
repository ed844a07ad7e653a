"""Fill in MQ's defaults where applying a change would otherwise overwrite a null."""

from collections.abc import Mapping
from functools import reduce
from operator import or_

import pyarrow as pa
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.text.lists import other_than
from clwl_spark.snapshots.qmgr_rows import TABLES_WITH_VIEWS
from clwl_spark.snapshots.snapshot import Snapshot, every_row
from clwl_spark.snapshots.views import DEFAULT_OBSERVER, TOPOLOGY_DEFAULTS
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import TABLES
from clwl_spark.tables import columns as c

SnapshotFrames = Mapping[str, DataFrame]


def snapshot_with_defaults(snapshot: Snapshot) -> Snapshot:
    """Return a snapshot with MQ's defaults in the nulls that applying a change would overwrite."""

    def filled_tables() -> dict[str, pa.Table]:
        if all(
            snapshot.names(table, c.OBSERVER) <= {DEFAULT_OBSERVER} for table in TABLES_WITH_VIEWS
        ):
            return {}
        frames = with_defaults_filled(
            {table: snapshot.read_or_empty(table) for table in TABLES_WITH_VIEWS}
        )
        return {name: to_arrow(frame) for name, frame in frames.items()}

    for name, rows in snapshot.memo.get("defaults", filled_tables).items():
        snapshot = snapshot.replacing(name, every_row, rows)
    return snapshot


def with_defaults_filled(tables: SnapshotFrames) -> SnapshotFrames:
    """Return the snapshot tables whose nulls ingest would overwrite, with MQ's defaults there.

    Only other programs write such rows, so the result is usually empty. Ingest completes a queue
    manager's DISPLAY of its own objects from their definitions, and definitions from views.
    Applying a change would do the same to these nulls, which must keep meaning the default.

    Grain: one row per row of the table.
    """
    displays = {}
    # One query finds the tables that have such rows: each probe yields its table's name, if so.
    probes = []
    for table in TABLES_WITH_VIEWS:
        displays[table] = _displays_with_definitions(table, tables[table])
        lacks_value = reduce(or_, map(_is_missing_from_display, TOPOLOGY_DEFAULTS[table]))
        incomplete_displays = displays[table].where(lacks_value)
        incomplete_definitions = _sourceless_definitions_with_views(table, tables[table])
        for rows in (incomplete_displays, incomplete_definitions):
            probes.append(rows.select(F.lit(table).alias(c.TABLE)).limit(1))  # noqa: PERF401
    affected = {row[c.TABLE] for row in reduce(DataFrame.unionAll, probes).collect()}
    return {
        table: checkpoint(_fill_defaults(table, tables[table], displays[table]))
        for table in sorted(affected)
    }


def _displays_with_definitions(table: str, rows: DataFrame) -> DataFrame:
    """Join a queue manager's DISPLAY rows of its own objects to the values in their definitions.

    Grain: one row per such DISPLAY row.
    """
    keys = other_than(TABLES[table].keys, c.OBSERVER)
    attributes = (
        F.col(column).alias(_definition_column(column)) for column in TOPOLOGY_DEFAULTS[table]
    )
    defined = rows.where(F.col(c.OBSERVER) == DEFAULT_OBSERVER).select(*keys, *attributes)
    return rows.where(_is_own_display()).join(defined, keys, "left")


def _sourceless_definitions_with_views(table: str, rows: DataFrame) -> DataFrame:
    """Select the MQ definitions whose nulls ingest would fill from a DISPLAY of a cluster cache.

    Only definitions that have no source file are selected.
    """
    keys = other_than(TABLES[table].keys, c.OBSERVER)
    views = rows.where((F.col(c.OBSERVER) != DEFAULT_OBSERVER) & ~_is_own_display()).select(*keys)
    has_null = reduce(or_, (F.col(column).isNull() for column in TOPOLOGY_DEFAULTS[table]))
    return rows.where(_is_sourceless_definition() & has_null).join(views, keys, "left_semi")


def _fill_defaults(table: str, rows: DataFrame, displays: DataFrame) -> DataFrame:
    """Return a table of MQ objects with MQ's defaults in the nulls that ingest would overwrite.

    These are the nulls of definitions that have no source file, and those in a queue manager's
    DISPLAY of its own object where the definition sets the attribute.
    """
    in_displays = {}
    in_definitions = {}
    for column, value in TOPOLOGY_DEFAULTS[table].items():
        default = F.lit(value)
        unchanged = F.col(column)
        in_displays[column] = F.when(_is_missing_from_display(column), default).otherwise(unchanged)
        filled = F.coalesce(column, default)
        in_definitions[column] = F.when(_is_sourceless_definition(), filled).otherwise(unchanged)
    own_displays = displays.withColumns(in_displays).select(*rows.columns)
    other_rows = rows.where(~_is_own_display()).withColumns(in_definitions)
    return other_rows.unionAll(own_displays)


def _is_missing_from_display(column: str) -> Column:
    return F.col(column).isNull() & F.col(_definition_column(column)).isNotNull()


def _is_sourceless_definition() -> Column:
    return (F.col(c.OBSERVER) == DEFAULT_OBSERVER) & F.col(c.SOURCE).isNull()


def _is_own_display() -> Column:
    return F.col(c.OBSERVER) == F.col(c.QMGR)


def _definition_column(column: str) -> str:
    return f"_defined_{column}"
