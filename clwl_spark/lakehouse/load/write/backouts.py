"""Apply a unit of work's commit or backout to puts that came from another trace file.

A trace file can end before a unit of work does. Its puts under syncpoint are then "pending", and
are stored in `pending_puts`. The table `unit_ends` has each connection's commits and backouts. The
first of those after a pending put decides whether the put was backed out, whichever file is loaded
first.

`pending_puts` keeps the whole put, so that its message can be restored if the backout is unloaded.
Source: SEMANTICS P84.

In `unit_ends`, IS_BACKED_OUT is true for a backout and false for a commit. In `pending_puts`, it
shows whether the put is currently taken to be backed out.
"""

from bisect import bisect_right
from collections.abc import Sequence
from operator import itemgetter
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.compare.overlap import IDENTITY, backed_out_puts
from clwl_spark.lakehouse.load.linking.handles import stored_opens, with_opens
from clwl_spark.lakehouse.load.linking.link import link_loads
from clwl_spark.lakehouse.load.linking.matching import own_hops
from clwl_spark.lakehouse.load.linking.stored import add_messages, update_rows
from clwl_spark.lakehouse.load.read.record_files import is_in_lake
from clwl_spark.lakehouse.load.records.trace_puts import as_rows_of
from clwl_spark.lakehouse.load.spool import with_columns
from clwl_spark.lakehouse.load.stored_rows import check_deletable, existing_tables
from clwl_spark.lakehouse.load.write.listed_backouts import LEAVING, remove_listed_puts
from clwl_spark.lakehouse.runs.staleness import changing_messages
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.rows import group_by
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, PENDING_PUTS, SIGHTINGS, UNIT_ENDS, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import (
    CALL_ORDER,
    CONNECTION_ID,
    IS_BACKED_OUT,
    LOAD_ID,
    POSITION,
    RESOLVED,
)

_TABLES: Final = (OBSERVED_ROUTES, SIGHTINGS, MESSAGES)
_call_order = itemgetter(*CALL_ORDER)
_identity = itemgetter(*IDENTITY)


def apply_backouts(lake: Lake, new_loads: Sequence[str] = ()) -> None:
    """Remove the stored puts that were backed out, and restore those that no longer are.

    A trace in `new_loads` can have both a put and its backout. If a user's table of puts has
    already supplied that put as a message, that message is removed too.
    """
    if not (lake.exists(PENDING_PUTS.name) and lake.exists(UNIT_ENDS.name)):
        return
    changed = _changed_puts(lake)
    if changed.num_rows:
        tables = existing_tables(lake, _TABLES)
        check_deletable(lake, tables)
        lake.create(tables)
        first_time = pc.min(changed[c.PUT_TIME]).as_py()
        with changing_messages(lake, first_time, "another trace shows how a unit of work ended"):
            _remove(lake, changed.filter(pc.field(IS_BACKED_OUT)), tables)
            _restore(lake, changed.filter(~pc.field(IS_BACKED_OUT)))
        # This comes last, so that a retry after a kill finds the same changes.
        key = (*IDENTITY, CONNECTION_ID)
        update_rows(lake, PENDING_PUTS, changed.select([*key, IS_BACKED_OUT]), key)
    if new_loads:
        remove_listed_puts(lake, backed_out_puts(lake).where(F.col(LOAD_ID).isin(*new_loads)))


def _changed_puts(lake: Lake) -> pa.Table:
    """Return the pending puts whose `is_backed_out` is out of date, with its new value."""
    schema = lake.arrow_schema(PENDING_PUTS.name)
    pending = lake.read(PENDING_PUTS.name)
    ends = lake.read(UNIT_ENDS.name)
    # Only a connection that has a backout, or had one before an unload, can change.
    connections = ends.where(IS_BACKED_OUT).select(CONNECTION_ID)
    connections = connections.union(pending.where(IS_BACKED_OUT).select(CONNECTION_ID))
    affected = pending.join(connections, CONNECTION_ID, "left_semi")
    puts = to_arrow(affected).to_pylist()
    if not puts:
        return schema.empty_table()

    ends = ends.join(affected.select(CONNECTION_ID), CONNECTION_ID, "left_semi")
    in_order = sorted(to_arrow(ends).to_pylist(), key=_call_order)
    ends_by_connection = group_by(in_order, itemgetter(CONNECTION_ID))

    # Equal puts are returned once, because the stored rows are updated by their identity.
    changed = {}
    for put in puts:
        # The first commit or backout after the put ends its unit of work.
        own_ends = ends_by_connection.get(put[CONNECTION_ID], [])
        position = bisect_right(own_ends, _call_order(put), key=_call_order)
        is_backed_out = position < len(own_ends) and own_ends[position][IS_BACKED_OUT]
        if is_backed_out != put[IS_BACKED_OUT]:
            changed[_identity(put)] = put | {IS_BACKED_OUT: is_backed_out}
    return pa.Table.from_pylist(list(changed.values()), schema)


def _remove(lake: Lake, puts: pa.Table, tables: Sequence[Table]) -> None:
    if not puts.num_rows:
        return
    # A user's table may have supplied the same puts. Its rows are saved in `repeated_puts`.
    remove_listed_puts(lake, frame_from_arrow(lake.spark, puts.select(IDENTITY)))
    # Linking and deleting work by load, so the puts get a load ID of their own first.
    marked = with_columns(puts.select(IDENTITY), {LOAD_ID: pa.repeat(LEAVING, puts.num_rows)})
    for table in tables:
        update_rows(lake, table, marked, IDENTITY)
    link_loads(lake, [LEAVING], are_leaving=True)
    for table in tables:
        lake.delete(table.name, LOAD_ID, LEAVING)


def _restore(lake: Lake, puts: pa.Table) -> None:
    """Store some rows of `pending_puts` again as messages, sightings and observed routes."""
    if not puts.num_rows:
        return
    # A put's MQOPEN may have been loaded in the meantime, and supplies its open options.
    open_ids = puts[c.OPEN_ID].drop_null().to_pylist()
    puts = with_opens(puts, stored_opens(lake, open_ids))
    # Rebuild the columns that the three tables need from the route that the trace recorded.
    derived_columns = {
        c.RECORDED_ROUTE: own_hops(puts),
        c.DEST_QMGR: puts[c.RECORDED_QMGR],
        RESOLVED: puts[c.RECORDED_OBJECT],
        c.XMITQ: puts[c.RECORDED_XMITQ],
        c.REASON: np.zeros(puts.num_rows, np.int32),
        POSITION: np.arange(puts.num_rows),
    }
    puts = with_columns(puts, derived_columns)
    has_route = pc.field(RESOLVED).is_valid() | pc.field(c.DEST_QMGR).is_valid()
    is_put_by_channel = pc.field(c.INBOUND_CHANNEL).is_valid()

    lake.create(_TABLES)
    for table, belongs_in_table in ((OBSERVED_ROUTES, has_route), (SIGHTINGS, is_put_by_channel)):
        lake.append(table.name, _missing_rows(lake, table, puts.filter(belongs_in_table)))
    add_messages(lake, _missing_rows(lake, MESSAGES, puts.filter(~is_put_by_channel)))
    # A channel's put becomes a message here, if linking finds no earlier put for it.
    link_loads(lake, puts[LOAD_ID].unique().to_pylist())


def _missing_rows(lake: Lake, table: Table, puts: pa.Table) -> pa.Table:
    is_stored = is_in_lake(lake, table.name, puts.select(IDENTITY), np.arange(puts.num_rows))
    return as_rows_of(table, puts.filter(~is_stored))
