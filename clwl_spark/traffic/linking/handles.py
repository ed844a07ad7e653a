"""Join traced puts to the MQOPEN of another load, whichever of the two is loaded first.

A put without its MQOPEN has the `handle_id` of its connection and handle as its open_id. The table
`open_handles` has the MQOPENs that a load left open, by that ID.
"""

from collections.abc import Sequence
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.pipeline.ledger.staleness import changing_messages
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.store.lake import Lake
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, OPEN_HANDLES, SIGHTINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import HANDLE_ID, OPENED_AT
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.traffic.spool import spool_tables, table_slices, with_columns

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
    """Give the puts that lack their MQOPEN the options of their handle's latest one."""
    if not opens.num_rows:
        return puts
    known = _as_of_keys(opens.select([HANDLE_ID, c.OBJECT_NAME, OPENED_AT]))

    def completed(part: pa.Table) -> pa.Table:
        own = _as_of_keys(part.select([c.OPEN_ID, c.OBJECT_NAME, c.PUT_TIME]))
        pairs = pd.merge_asof(own, known, on="time", by=["handle", "name"]).sort_values("row_x")
        found = opens.take(pa.array(pairs["row_y"], pa.int64()))
        return with_columns(part, {x: pc.coalesce(found[x], part[x]) for x in _SUPPLIED})

    return spool_tables(puts.schema, (completed(x) for _, x in table_slices(puts)))


def _as_of_keys(rows: pa.Table) -> pd.DataFrame:
    handle, name, time = rows.columns
    keys = {"handle": handle.fill_null(-1), "name": name, "time": time, "row": np.arange(len(rows))}
    frame: pd.DataFrame = pa.table(keys).sort_by("time").to_pandas()
    return frame


def store_opens(lake: Lake, opens: pa.Table) -> None:
    """Store the MQOPENs that a load leaves open, and apply them to later puts in the lake."""
    stored = stored_opens(lake, opens[HANDLE_ID].to_pylist())
    new = opens.filter(pc.invert(pc.is_in(opens[c.OPEN_ID], stored[c.OPEN_ID].combine_chunks())))
    if not new.num_rows:
        return
    # The puts may have been given an older MQOPEN of the same handle.
    ids = pa.concat_tables(
        pa.table({c.OPEN_ID: x[y], HANDLE_ID: x[HANDLE_ID]})
        for x, y in ((new, HANDLE_ID), (stored, c.OPEN_ID))
    )
    since = {c.PUT_TIME: to_epoch_micros(pc.min(new[OPENED_AT]).as_py())}
    for table in (x for x in (OBSERVED_ROUTES, SIGHTINGS, MESSAGES) if lake.exists(x.name)):
        rows = frame_from_arrow(lake.spark, ids).join(lake.read_from(table.name, since), c.OPEN_ID)
        rows = rows.withColumnRenamed(c.OPEN_ID, _OLD).withColumnRenamed(HANDLE_ID, c.OPEN_ID)
        schema = table.arrow((*_PUT, *_SUPPLIED)).append(pa.field(_OLD, pa.int64()))
        puts = to_arrow(rows.select(*schema.names)).cast(schema)
        puts = with_opens(puts, pa.concat_tables([stored, new]))
        if puts := puts.filter(pc.is_in(puts[c.OPEN_ID], new[c.OPEN_ID].combine_chunks())):
            first, same = pc.min(puts[c.PUT_TIME]).as_py(), {x: x for x in _PUT}
            lake.create([table])
            with changing_messages(lake, first, "an MQOPEN was loaded after its puts"):
                lake.update(
                    table.name, frame_from_arrow(lake.spark, puts), same | {c.OPEN_ID: _OLD}
                )
    lake.create([OPEN_HANDLES])
    lake.append(OPEN_HANDLES.name, new)
