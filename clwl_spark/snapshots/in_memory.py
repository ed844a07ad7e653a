"""Build the snapshots of a topology in memory, from files or DataFrames."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
import structlog
import xxhash
from pyspark.sql import DataFrame, SparkSession

from clwl_spark.errors import UsageError
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.snapshots.capture_files import CaptureFiles
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.comparison import CONTENT, WRITABLE
from clwl_spark.snapshots.from_files import Files, parse_files
from clwl_spark.snapshots.snapshot import MAX_ROWS_IN_MEMORY
from clwl_spark.snapshots.table_source import MemoryTables, TableSource, with_snapshot_id
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import SNAPSHOTS, TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_micros, to_epoch_micros

if TYPE_CHECKING:
    from clwl_spark.snapshots.from_frames import TableInput
    from clwl_spark.snapshots.table_columns import Fields

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_UNNAMED: Final = "unnamed"
"""The ID of a snapshot while it is read. Its default name is a hash of what was read."""

Tables = dict[str, pa.Table]


class EarlierSnapshots(NamedTuple):
    """The snapshots that a new one follows, oldest first, and where their rows are."""

    source: TableSource
    refs: Sequence[SnapshotRef]

    @property
    def names(self) -> list[str]:
        return [ref.snapshot_id for ref in self.refs]


def check_snapshot_name(name: str) -> None:
    if not name.strip():
        raise UsageError("the snapshot name is blank; specify a name, such as monday")


def read_into_memory(  # noqa: PLR0913, PLR0917
    spark: SparkSession,
    inputs: Files | Mapping[str, TableInput],
    name: str | None,
    valid_from: datetime | None,
    earlier: EarlierSnapshots | None,
    fields: Fields,
    ignore: Sequence[str] = (),
) -> tuple[MemoryTables, CaptureFiles]:
    """Read MQ definitions into a new snapshot. Return it with the `earlier` ones, and its files."""
    files = CaptureFiles()
    empty = MemoryTables(spark, {}, root="this topology")
    if isinstance(inputs, Files):
        parsed = parse_files(replace(inputs, fields=fields, ignore=ignore), _UNNAMED)
        logger = structlog.get_logger()
        for note in parsed.choices:
            logger.warning("several captures", why=note)
        for reject in parsed.rejects:
            logger.warning("skipped", file=reject.file, line=reject.line, why=reject.reason)
        read = parsed.tables
        files = parsed.describe()
    else:
        # A topology from MQ's own output never loads the checks of tables.
        from clwl_spark.snapshots.from_frames import open_tables, snapshot_rows  # noqa: PLC0415

        read = snapshot_rows(open_tables(spark, inputs, fields, ignore), _UNNAMED)

    if name is None:
        name = _content_hash(read)
        if valid_from and earlier and name in earlier.names:
            name += f"-{valid_from.astimezone(UTC):%Y%m%dT%H%M%S.%f}".removesuffix(".000000")
    check_snapshot_name(name)
    tables = {table: with_snapshot_id(rows, name) for table, rows in read.items()}

    snapshot_row = {
        c.SNAPSHOT_ID: name,
        c.VALID_FROM: valid_from or _EPOCH,
        c.STATUS: SnapshotStatus.VALID.value,
        c.LOADED_AT: datetime.now(UTC),
    }
    schema = empty.arrow_schema(SNAPSHOTS.name)
    tables[SNAPSHOTS.name] = pa.Table.from_pylist([snapshot_row], schema)

    if earlier is None:
        return replace(empty, tables=tables), files
    last_start = earlier.refs[-1].valid_from
    if valid_from is None or to_epoch_micros(valid_from) <= last_start:
        shown = format_micros(last_start)
        raise UsageError(f"with `after`, specify a valid_from later than {shown}")
    if name in earlier.names:
        raise UsageError(f"the earlier topology has a snapshot {name!r}; specify another name")
    return replace(empty, tables=_append_to_earlier(earlier, tables)), files


def _content_hash(tables: Tables) -> str:
    """Hash a snapshot's rows, whatever their order and whichever files they came from."""
    digest = xxhash.xxh64()
    for table in CONTENT:
        if rows := tables.get(table):
            columns = rows.select(other_than(TABLES[table].names, c.SOURCE)).columns
            # Lists are left out, because Arrow cannot cast them to text.
            cells = [column.cast(pa.string()) for column in columns if not column.type.num_fields]
            lines = pc.binary_join_element_wise(*cells, "\0", null_handling="replace")
            digest.update("\n".join([table, *lines.sort().to_pylist()]).encode())
    return digest.hexdigest()[:12]


def _append_to_earlier(
    earlier: EarlierSnapshots, tables: Tables
) -> dict[str, pa.Table | DataFrame]:
    """Add a later snapshot to the earlier ones. A table too large for the driver is a DataFrame."""
    source = earlier.source
    names = earlier.names
    combined: dict[str, pa.Table | DataFrame] = {}
    for table in (*WRITABLE, SNAPSHOTS.name):
        new_rows = tables.get(table, source.arrow_schema(table).empty_table())
        if table == SNAPSHOTS.name:
            # Each earlier snapshot is read whole, and not as changes to its base.
            heads = source.in_memory(table, c.SNAPSHOT_ID, names)
            position = heads.column_names.index(c.CHANGED_TABLES)
            field = heads.field(position)
            old_rows = heads.set_column(position, field, pa.nulls(heads.num_rows, field.type))
        else:
            old_rows = source.few_in_memory(table, c.SNAPSHOT_ID, names, MAX_ROWS_IN_MEMORY)

        if old_rows is None:
            stored = source.read_or_empty(table, c.SNAPSHOT_ID, names)
            combined[table] = stored.unionByName(frame_from_arrow(source.spark, new_rows))
        else:
            combined[table] = pa.concat_tables([old_rows, new_rows], promote_options="permissive")
    return combined
