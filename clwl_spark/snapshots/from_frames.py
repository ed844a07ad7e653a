"""Check a user's DataFrames of the cluster configuration, and complete them to a snapshot."""

from collections.abc import Mapping

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, did_you_mean
from clwl_spark.mq.read.rows import EVERYONE
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.inspection import Inspection, inspect_snapshots
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.spark.user_frames import Frame, batch_frame
from clwl_spark.tables import TABLES, VIEWS, Table
from clwl_spark.tables import columns as c


def checked_frames(source: TableSource, tables: Mapping[str, Frame], snapshot: str) -> Inspection:
    """Validate topology DataFrames, and return how they differ from the stored snapshot's rows."""
    frames = {
        name: _topology_frame(source.spark, name, frame, snapshot) for name, frame in tables.items()
    }
    inspection = inspect_snapshots(source, [snapshot], frames)
    if not any(inspection.rows.values()):
        raise InputError(
            f"cannot create snapshot '{snapshot}', because no rows were supplied. Pass DataFrames "
            "by table name, such as queue_managers, cluster_channels and queues"
        )
    return inspection


def _topology_frame(spark: SparkSession, name: str, data: Frame, snapshot: str) -> DataFrame:
    """Check a user's DataFrame for a topology table, and add snapshot_id and missing columns."""
    if name not in CONTENT:
        raise InputError(
            f"{name!r} is not one of the cluster configuration tables; "
            f"{did_you_mean(str(name), CONTENT)}"
        )
    table = TABLES[name]
    frame = batch_frame(spark, table, data)

    # If a misspelled attribute were ignored, it would silently get MQ's default.
    for column in frame.columns:
        if column not in table.names:
            suggestion = did_you_mean(column, table.names)
            raise InputError(f"table '{name}' has no column {column!r}; {suggestion}")

    frame = checkpoint(frame)
    if c.SNAPSHOT_ID in frame.columns and frame.select(c.SNAPSHOT_ID).distinct().count() > 1:
        raise InputError(
            f"the DataFrame for table '{name}' has rows of several snapshots; filter it by "
            "snapshot_id"
        )
    return _with_missing_columns(frame, table, snapshot)


def _with_missing_columns(frame: DataFrame, table: Table, snapshot: str) -> DataFrame:
    """Add the optional columns as nulls. Without an observer, every queue manager sees a row."""
    missing = [column for column in table.columns if column.name not in frame.columns]
    added = {
        column.name: F.lit(None).cast(column.type)
        for column in missing
        if column.name not in table.keys
    }
    if table is not VIEWS and any(column.name == c.OBSERVER for column in missing):
        added[c.OBSERVER] = F.lit(EVERYONE)
    added[c.SNAPSHOT_ID] = F.lit(snapshot)
    return frame.withColumns(added)
