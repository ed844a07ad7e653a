"""Join traced puts to the MQOPEN of another load, whichever of the two is loaded first.

A put without its MQOPEN has the `handle_id` of its connection and handle as its open_id. The table
`open_handles` has the MQOPENs that a load left open, by that ID.

Once a put is joined to its MQOPEN, it has that MQOPEN's own open_id, bind option and object_qmgr
(the columns _SUPPLIED). A handle can be opened many times, so one `handle_id` can have many
open_ids.
"""

from collections.abc import Sequence
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.load.spool import change_in_slices, with_columns
from clwl_spark.lakehouse.load.stored_rows import existing_tables, same_names
from clwl_spark.lakehouse.runs.staleness import changing_messages
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, OPEN_HANDLES, SIGHTINGS, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import HANDLE_ID, OPENED_AT
from clwl_spark.tables.timestamps import to_epoch_micros

_SUPPLIED: Final = (c.OPEN_ID, c.BIND, c.OBJECT_QMGR)
_PUT: Final = (c.QMGR, c.PUT_TIME, c.OBJECT_NAME)
_OLD: Final = "old_open_id"


def stored_opens(lake: Lake, handle_ids: Sequence[int]) -> pa.Table:
    """Return the rows of `open_handles` for some handles."""
    schema = OPEN_HANDLES.arrow(OPEN_HANDLES.names)
    if not (handle_ids and lake.exists(OPEN_HANDLES.name)):
        return schema.empty_table()
    return lake.in_memory(OPEN_HANDLES.name, HANDLE_ID, handle_ids).cast(schema)


def with_opens(puts: pa.Table, opens: pa.Table) -> pa.Table:
    """Give the puts that lack their MQOPEN the options of their handle's latest one.

    `opens` has rows of `open_handles`. A put's open_id changes too, from its handle's ID to that of
    the MQOPEN.
    """
    if not opens.num_rows:
        return puts
    open_keys = _as_of_keys(opens.select([HANDLE_ID, c.OBJECT_NAME, OPENED_AT]))
    return change_in_slices(puts, lambda part: _complete(part, opens, open_keys))


def _complete(puts: pa.Table, opens: pa.Table, open_keys: pd.DataFrame) -> pa.Table:
    """Copy to each put the columns of the last earlier MQOPEN of its handle and object, if any."""
    put_keys = _as_of_keys(puts.select([c.OPEN_ID, c.OBJECT_NAME, c.PUT_TIME]))
    pairs = pd.merge_asof(
        put_keys, open_keys, on="time", by=["handle", "name"], suffixes=("_of_put", "_of_open")
    )
    # Restore the order of the puts. A put without an MQOPEN gets a row of nulls, and so keeps its
    # own values.
    open_rows = pairs.sort_values("row_of_put")["row_of_open"]
    matched = opens.take(pa.array(open_rows, pa.int64()))
    supplied = {column: pc.coalesce(matched[column], puts[column]) for column in _SUPPLIED}
    return with_columns(puts, supplied)


def _as_of_keys(rows: pa.Table) -> pd.DataFrame:
    """Number rows of (handle, object name, time), and sort them by time for `merge_asof`."""
    handle, name, time = rows.columns
    keys = {"handle": handle.fill_null(-1), "name": name, "time": time, "row": np.arange(len(rows))}
    frame: pd.DataFrame = pa.table(keys).sort_by("time").to_pandas()
    return frame


def store_opens(lake: Lake, opens: pa.Table) -> None:
    """Store the MQOPENs that a load leaves open, and apply them to later puts in the lake."""
    stored = stored_opens(lake, opens[HANDLE_ID].to_pylist())
    is_stored = pc.is_in(opens[c.OPEN_ID], stored[c.OPEN_ID].combine_chunks())
    new = opens.filter(pc.invert(is_stored))
    if not new.num_rows:
        return
    # The puts are updated before the MQOPENs are stored, so that a retry after a kill still finds
    # these MQOPENs new.
    for table in existing_tables(lake, (OBSERVED_ROUTES, SIGHTINGS, MESSAGES)):
        _apply_opens(lake, table, new, stored)
    lake.create([OPEN_HANDLES])
    lake.append(OPEN_HANDLES.name, new)


def _apply_opens(lake: Lake, table: Table, new: pa.Table, stored: pa.Table) -> None:
    """Update a table's stored puts that belong to one of the `new` MQOPENs."""
    # Match the puts again with all MQOPENs of their handles, and keep those that get a new one.
    puts = _read_puts_of_handles(lake, table, new, stored)
    puts = with_opens(puts, pa.concat_tables([stored, new]))
    puts = puts.filter(pc.is_in(puts[c.OPEN_ID], new[c.OPEN_ID].combine_chunks()))
    if not puts.num_rows:
        return

    first_put = pc.min(puts[c.PUT_TIME]).as_py()
    # The stored rows are found by their former open_id, which is in the column _OLD.
    matching_columns = same_names(_PUT) | {c.OPEN_ID: _OLD}
    # Another program may have created `messages` without its optional columns.
    lake.create([table])
    with changing_messages(lake, first_put, "an MQOPEN was loaded after its puts"):
        lake.update(table.name, frame_from_arrow(lake.spark, puts), matching_columns)


def _read_puts_of_handles(lake: Lake, table: Table, new: pa.Table, stored: pa.Table) -> pa.Table:
    """Read the stored puts that may belong to a new MQOPEN, so that they can be matched again.

    In the result, each put looks as if it had no MQOPEN yet: its open_id is the ID of its handle.
    The open_id that it has in `table` is in the column _OLD.
    """
    # Build a lookup from each open_id that such a put can be stored with to the ID of its handle. A
    # put that has no MQOPEN yet is stored with the handle's ID itself.
    without_open = pa.table({c.OPEN_ID: new[HANDLE_ID], HANDLE_ID: new[HANDLE_ID]})
    # A put that was joined to an older MQOPEN of the handle is stored with that MQOPEN's open_id.
    with_older_open = pa.table({c.OPEN_ID: stored[c.OPEN_ID], HANDLE_ID: stored[HANDLE_ID]})
    handles_by_open_id = frame_from_arrow(
        lake.spark, pa.concat_tables([without_open, with_older_open])
    )

    # A put from before the first new MQOPEN cannot belong to one, so older files are skipped.
    first_open = to_epoch_micros(pc.min(new[OPENED_AT]).as_py())
    puts = handles_by_open_id.join(lake.read_from(table.name, {c.PUT_TIME: first_open}), c.OPEN_ID)
    puts = puts.withColumnRenamed(c.OPEN_ID, _OLD).withColumnRenamed(HANDLE_ID, c.OPEN_ID)
    schema = table.arrow((*_PUT, *_SUPPLIED)).append(pa.field(_OLD, pa.int64()))
    return to_arrow(puts.select(*schema.names)).cast(schema)
