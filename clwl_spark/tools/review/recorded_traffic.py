"""Read the files of `clwl review --traffic`. Only that option needs the readers of messages."""

from collections.abc import Sequence
from pathlib import Path

from clwl_spark.errors import InputError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.load.load import read_traffic_files as read_traffic
from clwl_spark.lakehouse.load.model import FileOptions
from clwl_spark.lakehouse.load.options import parse_read_options
from clwl_spark.lakehouse.load.tabular.containers import PlainFile
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.snapshots.input_files import find_sources
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.tools.diagnose.traffic import tables_of_files
from clwl_spark.tools.shared.put_counts import recorded_puts


def read_recorded_traffic(context: Context, paths: Sequence[Path]) -> Context:
    """Return a context whose only tables have the messages in some traffic files."""
    spark = context.source.spark
    # Only the hours matter here, so times without a zone need not be rejected.
    file_options = FileOptions(reading=parse_read_options(None, context.zone.key, None))
    files = [PlainFile(str(file), file) for file in find_sources(paths).files]
    empty_lake = Lake.of(MemoryTables(spark, {}))
    tables = tables_of_files(spark, read_traffic(empty_lake, files, file_options))
    recorded = Context(tables, context.settings)
    if not recorded_puts(recorded):
        raise InputError("--traffic contains no messages; clwl load --dry-run shows why")
    return recorded
