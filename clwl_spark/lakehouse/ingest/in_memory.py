"""Read files into a snapshot in memory, to answer questions without a lake."""

from datetime import UTC, datetime
from typing import Final

import pyarrow as pa

from clwl_spark.lakehouse.context import Context
from clwl_spark.mq.read.records import Reject
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.snapshots.from_files import Files, parse_files
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.tables import SNAPSHOTS
from clwl_spark.tables import columns as c

FILES_SNAPSHOT_ID: Final = "files"


def open_files(
    context: Context, files: Files, notes: list[str] | None = None
) -> tuple[Context, list[Reject]]:
    """Parse MQSC files into in-memory tables; return their `Context` and the rejected records.

    What was inferred or skipped is added to `notes`.

    Raises:
        IngestError: the files cannot be read, or contain nothing usable.
    """
    parsed = parse_files(files, FILES_SNAPSHOT_ID)
    if notes is not None:
        notes += parsed.notes
    tables = parsed.tables
    now = datetime.now(UTC)
    snapshot_row = {
        c.SNAPSHOT_ID: FILES_SNAPSHOT_ID,
        c.VALID_FROM: now,
        c.STATUS: SnapshotStatus.VALID.value,
        c.SOURCE: files.sources().named,
        c.LOADED_AT: now,
    }
    schema = context.source.arrow_schema(SNAPSHOTS.name)
    tables[SNAPSHOTS.name] = pa.Table.from_pylist([snapshot_row], schema)
    lake = MemoryTables(context.source.spark, tables=tables, arguments=files.arguments)
    return Context(lake, context.settings, context.progress, context.is_long_lived), parsed.rejects
