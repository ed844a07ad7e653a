"""Apply the MQCLOSEs in one table of MQI calls to the puts of later tables.

A table shows only its own closes, so its first puts on a handle have the plain handle as their
open_id. If an earlier table closed that handle, these puts belong to a new open. They then get the
`next_open_id` that was recorded with the handle's latest close.

An "open" is the puts with one queue manager, open_id and object. To decide which closes are
earlier, the files of a load are numbered by time in the column _FILE. The lake's stored closes have
the number -1.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import structlog
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.model import LoadFile
from clwl_spark.lakehouse.load.spool import change_in_slices, with_columns
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import CLOSED_HANDLES, MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import CLOSED_AT, LOAD_ID, NEXT_OPEN_ID

_OPEN: Final = [c.QMGR, c.OPEN_ID, c.OBJECT_NAME]
_FILE: Final = "file_number"
"""The position of a file among those of its load, by time. Stored closes come before all."""


def store_closes(lake: Lake, closes: Sequence[tuple[str, pa.Table | DataFrame]]) -> None:
    """Store the last closes of some loads, by load ID. The duplicates of a retry are harmless."""
    if not closes:
        return
    lake.create([CLOSED_HANDLES])
    in_memory = []
    for load_id, rows in closes:
        if isinstance(rows, pa.Table):
            in_memory.append(rows.append_column(LOAD_ID, pa.repeat(load_id, rows.num_rows)))
        else:
            lake.append(CLOSED_HANDLES.name, rows.withColumn(LOAD_ID, F.lit(load_id)))
    if in_memory:
        lake.append(CLOSED_HANDLES.name, pa.concat_tables(in_memory))


def store_added_closes(lake: Lake, load_id: str, closes: DataFrame) -> None:
    """Store the closes that a DataFrame has gained since its puts were loaded.

    A DataFrame is recognized by its puts only, so it can come again under the same `load_id` with
    more closes.
    """
    stored = lake.read_or_empty(CLOSED_HANDLES.name, LOAD_ID, [load_id])
    added = checkpoint(closes.exceptAll(stored.select(*closes.columns)))
    if added.isEmpty():
        return
    store_closes(lake, [(load_id, added)])
    why = (
        "the DataFrame's puts were already loaded, so its new MQCLOSEs apply only to later loads. "
        "To apply them to its own puts too, unload it and load it again"
    )
    structlog.get_logger().warning("added closes", load_id=load_id, why=why)


def apply_earlier_closes(lake: Lake, files: Sequence[LoadFile]) -> None:
    """Change the open_id of the files' puts whose handle was closed in an earlier file."""
    call_files = sorted((file for file in files if file.has_calls), key=_first_put_time)
    opens, closes_in_files = _opens_and_closes(call_files)
    # Nothing can change without puts, or without a close in these files or in the lake.
    if not opens or not (closes_in_files or lake.exists(CLOSED_HANDLES.name)):
        return

    closes = _stored_closes(lake, [file.load_id for file in call_files])
    if closes_in_files:
        closes = closes.unionByName(frame_from_arrow(lake.spark, pa.concat_tables(closes_in_files)))
    all_opens = frame_from_arrow(lake.spark, pa.concat_tables(opens))
    next_ids = to_arrow(_next_ids(all_opens, closes))
    for number in next_ids[_FILE].unique().to_pylist():
        file = call_files[number]
        of_file = next_ids.filter(pc.field(_FILE) == number)
        puts = file.rows[MESSAGES.name]
        file.rows[MESSAGES.name] = change_in_slices(puts, partial(_with_next_ids, changed=of_file))


def _opens_and_closes(files: Sequence[LoadFile]) -> tuple[list[pa.Table], list[pa.Table]]:
    """Return the files' opens, and the closes that a later one of these files can need."""
    opens = []
    closes = []
    for number, file in enumerate(files):
        # `closes` is None if the file has none. No file follows the last one to need its closes.
        if isinstance(file.closes, pa.Table) and file is not files[-1]:
            closes.append(_with_file_number(file.closes, number))
        if MESSAGES.name in file.rows:
            puts = file.rows[MESSAGES.name]
            first_times = puts.group_by(_OPEN).aggregate([(c.PUT_TIME, "min")])
            opens.append(
                _with_file_number(first_times.rename_columns([*_OPEN, c.PUT_TIME]), number)
            )
    return opens, closes


def with_earlier_closes(lake: Lake, file: LoadFile, puts: DataFrame) -> DataFrame:
    """Change the open_id of a table's puts whose handle an earlier load closed."""
    if not (file.has_calls and lake.exists(CLOSED_HANDLES.name)):
        return puts
    opens = puts.groupBy(*_OPEN).agg(F.min(c.PUT_TIME).alias(c.PUT_TIME))
    # The DataFrame counts as file 0, so that all stored closes precede it.
    changed = _next_ids(opens.withColumn(_FILE, F.lit(0)), _stored_closes(lake, [file.load_id]))
    joined = changed.join(puts, _OPEN, "right")
    joined = joined.withColumn(c.OPEN_ID, F.coalesce(NEXT_OPEN_ID, c.OPEN_ID))
    return checkpoint(joined.select(*puts.columns), on_disk=True)


def _first_put_time(file: LoadFile) -> float:
    """Return the key that sorts files by time.

    A file without puts comes first, so that its closes apply to all others.
    """
    return file.times.first.timestamp() if file.times else -np.inf


def _with_file_number(rows: pa.Table, number: int) -> pa.Table:
    return rows.append_column(_FILE, pa.repeat(number, rows.num_rows))


def _stored_closes(lake: Lake, excluded_loads: Sequence[str]) -> DataFrame:
    """Return the closes of earlier loads, with the file number -1 so that they come first."""
    # A killed attempt may have stored the closes of the same files.
    closes = lake.read_or_empty(CLOSED_HANDLES.name).where(~F.col(LOAD_ID).isin(*excluded_loads))
    return closes.select(*_OPEN, CLOSED_AT, NEXT_OPEN_ID, F.lit(-1).cast("bigint").alias(_FILE))


def _next_ids(opens: DataFrame, closes: DataFrame) -> DataFrame:
    """Return the new open_id of each open whose handle was closed before its first put.

    Only the closes of earlier files count, and the latest one supplies the `next_open_id`.
    """
    closes = closes.withColumnsRenamed({c.OBJECT_NAME: "closed_object", _FILE: "closed_in"})
    pairs = opens.join(closes, [c.QMGR, c.OPEN_ID])
    # A close that names no object applies to every object of its handle.
    pairs = pairs.where(F.coalesce("closed_object", c.OBJECT_NAME) == F.col(c.OBJECT_NAME))
    pairs = pairs.where(F.col("closed_in") < F.col(_FILE))
    pairs = pairs.where(F.col(CLOSED_AT) <= F.col(c.PUT_TIME))
    return pairs.groupBy(_FILE, *_OPEN).agg(F.max_by(NEXT_OPEN_ID, CLOSED_AT).alias(NEXT_OPEN_ID))


def _with_next_ids(puts: pa.Table, changed: pa.Table) -> pa.Table:
    """Replace the open_id of the puts whose open is among the `changed` ones."""
    keys = puts.select(_OPEN)
    next_ids = changed.select(_OPEN).cast(keys.schema)
    next_ids = next_ids.append_column(NEXT_OPEN_ID, changed[NEXT_OPEN_ID])
    # Arrow's join does not keep the order of the rows.
    numbered = keys.append_column("row", pa.array(np.arange(puts.num_rows)))
    matched = numbered.join(next_ids, _OPEN, join_type="left outer").sort_by("row")
    return with_columns(puts, {c.OPEN_ID: pc.coalesce(matched[NEXT_OPEN_ID], puts[c.OPEN_ID])})
