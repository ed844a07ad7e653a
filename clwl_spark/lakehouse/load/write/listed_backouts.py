"""Keep a put out of `messages` if a trace shows its backout, even if a table lists it.

A "listed" put is one that came from a user's table of puts, which does not show backouts. Its row
is moved to `repeated_puts`, so that it can be restored if the trace is unloaded. This module
handles a table that is loaded before the trace; `compare.overlap` handles one that is loaded
after it.

Source: SEMANTICS P84.
"""

from collections.abc import Sequence
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.compare.overlap import IDENTITY, backed_out_puts
from clwl_spark.lakehouse.load.linking.link import link_loads
from clwl_spark.lakehouse.load.linking.precedence import adopt_recorded_times
from clwl_spark.lakehouse.load.linking.stored import add_messages, rows_since, update_rows
from clwl_spark.lakehouse.load.spool import with_columns
from clwl_spark.lakehouse.runs.staleness import changing_messages
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import MESSAGES, PENDING_PUTS, REPEATED_PUTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import COPIES, LOAD_ID

LEAVING: Final = "backed-out"
"""The load_id of the rows that are about to be deleted."""
_IDENTITY: Final = list(IDENTITY)
_IS_TAKEN: Final = "is_taken"


def remove_listed_puts(lake: Lake, backed_out: DataFrame) -> None:
    """Move the listed puts that a trace backs out from `messages` to `repeated_puts`."""
    ((since,),) = backed_out.agg(F.min(F.unix_micros(c.PUT_TIME))).collect()
    if since is None:
        return
    # A table's times can differ slightly from the trace's. They are made equal, so that the puts
    # match.
    adopt_recorded_times(lake, backed_out, since)
    listed = _rows_from_tables(lake, rows_since(lake, MESSAGES, since), backed_out)
    leaving = to_arrow(listed.select(*_IDENTITY, c.PUT_SEQ))
    if not leaving.num_rows:
        return

    lake.check_writable([MESSAGES.name], deletes=True)
    lake.create([MESSAGES, REPEATED_PUTS])
    # Copy them to `repeated_puts`, unless a killed attempt has done that.
    same_load = [*_IDENTITY, LOAD_ID]
    saved = lake.read(REPEATED_PUTS.name).select(*same_load)
    # A row with the load ID LEAVING was saved by a killed attempt, which then overwrote its ID.
    unsaved = listed.where(F.col(LOAD_ID) != LEAVING).join(saved, same_load, "left_anti")
    unsaved = unsaved.withColumn(COPIES, F.count(LOAD_ID).over(Window.partitionBy(*_IDENTITY)))
    lake.append(REPEATED_PUTS.name, unsaved.select(*REPEATED_PUTS.names))

    # Linking and deleting work by load, so the puts get a load ID of their own first.
    marked = with_columns(leaving, {LOAD_ID: pa.repeat(LEAVING, leaving.num_rows)})
    first = pc.min(leaving[c.PUT_TIME]).as_py()
    with changing_messages(lake, first, "a trace shows that loaded puts were backed out"):
        update_rows(lake, MESSAGES, marked, leaving.column_names)
        link_loads(lake, [LEAVING], are_leaving=True)
        lake.delete(MESSAGES.name, LOAD_ID, LEAVING)


def restore_listed_puts(lake: Lake, unloading: Sequence[str]) -> None:
    """Move listed puts back to `messages` when the traces that back them out are unloaded."""
    if not (unloading and lake.exists(PENDING_PUTS.name) and lake.exists(REPEATED_PUTS.name)):
        return
    is_unloading = F.col(LOAD_ID).isin(*unloading)
    backed_out = backed_out_puts(lake)
    repeats = lake.read(REPEATED_PUTS.name).where(~is_unloading)
    listed = _rows_from_tables(lake, repeats, backed_out.where(is_unloading))
    if listed.isEmpty():
        return

    messages = lake.read_or_empty(MESSAGES.name)
    # Leave out the puts that a remaining trace backs out too, and those that are messages.
    for accounted_for in (backed_out.where(~is_unloading), messages):
        listed = listed.join(accounted_for.select(*_IDENTITY), _IDENTITY, "left_anti")
    # Several loads may list the same put, and their copies must not add up.
    order = Window.partitionBy(*_IDENTITY).orderBy(F.desc(COPIES), LOAD_ID, c.PUT_SEQ)
    numbered = listed.withColumn("copy", F.row_number().over(order))
    # A put gets its former put_seq back if that is still free. `add_messages` numbers the others.
    listed = _without_taken_numbers(numbered.where(F.col("copy") <= F.col(COPIES)), messages)
    puts = to_arrow(listed.select(*MESSAGES.names)).cast(lake.declared_schema(MESSAGES.name))
    if not puts.num_rows:
        return

    lake.create([MESSAGES])
    first = pc.min(puts[c.PUT_TIME]).as_py()
    has_number = pc.field(c.PUT_SEQ).is_valid()
    with changing_messages(lake, first, "a trace with backed-out puts was unloaded"):
        lake.append(MESSAGES.name, puts.filter(has_number))
        add_messages(lake, puts.filter(~has_number))
        # Stored puts of receiving channels may be later hops of the restored messages.
        link_loads(lake, puts[LOAD_ID].unique().to_pylist())


def _without_taken_numbers(puts: DataFrame, messages: DataFrame) -> DataFrame:
    """Clear each put_seq that a stored message of the same queue manager has."""
    key = [c.QMGR, c.PUT_SEQ]
    taken = messages.select(*key).join(puts.select(*key), key, "left_semi")
    taken = taken.distinct().withColumn(_IS_TAKEN, F.lit(True))
    free_number = F.when(F.isnull(_IS_TAKEN), F.col(c.PUT_SEQ))
    return puts.join(taken, key, "left").withColumn(c.PUT_SEQ, free_number)


def _rows_from_tables(lake: Lake, rows: DataFrame, puts: DataFrame) -> DataFrame:
    """Return the `rows` that match one of the traced `puts`, but came from a user's table.

    Rows that other programs wrote have no load ID, and are left out.
    """
    # Only MQ's records fill in these two columns.
    is_unrecorded = F.isnull(c.RECORDED_QMGR) & F.isnull(c.RECORDED_CONTEXT)
    rows = rows.where(is_unrecorded & F.isnotnull(LOAD_ID))
    rows = rows.join(puts.select(*_IDENTITY), _IDENTITY, "left_semi")
    # A load that has pending puts is a trace, not a table.
    return rows.join(lake.read(PENDING_PUTS.name).select(LOAD_ID), LOAD_ID, "left_anti")
