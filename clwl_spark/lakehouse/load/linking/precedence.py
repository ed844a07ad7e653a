"""Let MQ's record of a put replace the row that a table of puts supplied earlier.

The lake is then the same as if the record had been loaded first, except that put_seq stays.

A put from MQ's records has a `recorded_qmgr`, which shows where it went. A "listed" put comes from
a user's table, and has none. Two rows are the same put if they agree in the columns _SAME: queue
manager, time, message ID and object. `changing_messages` locks out routing, and marks its results
as stale from a given time.
"""

from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.compare.overlap import IDENTITY, MESSAGE, with_aligned_times
from clwl_spark.lakehouse.load.linking.link import link_loads
from clwl_spark.lakehouse.load.linking.matching import own_hops
from clwl_spark.lakehouse.load.linking.stored import rows_since
from clwl_spark.lakehouse.load.spool import with_columns
from clwl_spark.lakehouse.load.stored_rows import same_names
from clwl_spark.lakehouse.runs.staleness import changing_messages
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, REPEATED_PUTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import COPIES, LOAD_ID
from clwl_spark.tables.timestamps import SECOND, from_epoch_micros, to_epoch_micros

_SAME: Final = [*IDENTITY]
_LISTED_TIME: Final = "listed_time"
_REASON: Final = "MQ's records of loaded puts were added"


@releasing()
def prefer_records(lake: Lake, repeats: pa.Table) -> None:
    """Replace the messages that tables supplied with MQ's records of the same puts.

    `repeats` has those records, which were just written to `repeated_puts`. They show where each
    put went, so they become the messages, and the tables' rows become the repeats.

    Rows that another program wrote have no load_id, and are left as they are.
    """
    first_put = pc.min(repeats[c.PUT_TIME]).as_py()
    repeats = with_columns(repeats, {c.RECORDED_ROUTE: own_hops(repeats)})
    records = frame_from_arrow(lake.spark, repeats.drop_columns([c.PUT_SEQ, COPIES]))
    # Only an application's put with a known destination replaces a row. A put with an inbound
    # channel is a later hop.
    records = records.where(F.isnotnull(c.RECORDED_QMGR) & F.isnull(c.INBOUND_CHANNEL))
    since = to_epoch_micros(first_put)
    # Make the stored times equal to the recorded ones first, so that the joins below match.
    adopt_recorded_times(lake, records, since)

    stored = _puts_from_tables(lake, since).join(records.select(*_SAME), _SAME, "left_semi")
    if stored.isEmpty():
        return
    # A row of `repeated_puts` has the number of copies of its put.
    copies = F.count(F.lit(1)).over(Window.partitionBy(*_SAME))
    stored = checkpoint(stored.withColumn(COPIES, copies), on_disk=True)
    matching_columns = same_names(_SAME)

    # The stored rows become the repeats, and the records take their place and their put_seq.
    replacements = records.join(stored.select(*_SAME), _SAME, "left_semi")
    lake.create([MESSAGES, REPEATED_PUTS])
    lake.append(REPEATED_PUTS.name, stored.select(*REPEATED_PUTS.names))
    with changing_messages(lake, first_put, _REASON):
        lake.update(OBSERVED_ROUTES.name, stored.select(*_SAME, c.PUT_SEQ), matching_columns)
        lake.update(MESSAGES.name, replacements, matching_columns)
    # The records' destinations can change which puts of receiving channels belong to them.
    link_loads(lake, repeats[LOAD_ID].unique().to_pylist())


def _puts_from_tables(lake: Lake, since: int) -> DataFrame:
    """Return the loaded messages from a time on whose destination MQ has not recorded.

    `since` is in microseconds. Messages without a message ID or a load ID are left out.
    """
    messages = rows_since(lake, MESSAGES, since)
    return messages.where(F.isnull(c.RECORDED_QMGR) & F.isnotnull(LOAD_ID))


def adopt_recorded_times(lake: Lake, records: DataFrame, since: int) -> None:
    """Change the time of each stored put from a table to the time in MQ's record of it.

    The two can differ by less than a second. `since` is the earliest time in `records`.
    """
    time = F.col(c.PUT_TIME)
    listed = _puts_from_tables(lake, since - SECOND)  # A table may have only whole seconds.
    listed = listed.select(*_SAME, time.alias(_LISTED_TIME))
    if listed.isEmpty():
        return
    # This changes put_time, while _LISTED_TIME keeps the time by which the stored row is found.
    aligned = with_aligned_times(listed, records)
    moved = checkpoint(aligned.where(time != F.col(_LISTED_TIME)))
    ((first_changed,),) = moved.agg(F.min(F.unix_micros(F.least(time, _LISTED_TIME)))).collect()
    if first_changed is None:
        return
    matching_columns = same_names(MESSAGE) | {c.PUT_TIME: _LISTED_TIME}
    # A retry finds the puts in `messages`, so that table comes last.
    lake.update(REPEATED_PUTS.name, moved, matching_columns)
    with changing_messages(lake, from_epoch_micros(first_changed), _REASON):
        lake.update(MESSAGES.name, moved, matching_columns)
