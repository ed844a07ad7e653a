"""Let MQ's record of a put replace the row that a table of puts supplied earlier.

The lake is then the same as if the record had been loaded first, except that put_seq stays.
"""

from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.pipeline.ledger.staleness import changing_messages
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.store.lake import Lake
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, REPEATED_PUTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import COPIES, LOAD_ID
from clwl_spark.tables.timestamps import SECOND, from_epoch_micros, to_epoch_micros
from clwl_spark.traffic.linking.link import link_loads
from clwl_spark.traffic.linking.matching import own_hops
from clwl_spark.traffic.linking.stored import rows_since
from clwl_spark.traffic.overlap import IDENTITY, MESSAGE, with_aligned_times
from clwl_spark.traffic.spool import with_columns

_SAME: Final = [*IDENTITY]
_LISTED_TIME: Final = "listed_time"
_REASON: Final = "MQ's records of loaded puts were added"


@releasing()
def prefer_records(lake: Lake, repeats: pa.Table) -> None:
    """Swap some written rows of `repeated_puts` with the stored puts that have no route.

    Rows that another program wrote have no load_id, and are left as they are.
    """
    first = pc.min(repeats[c.PUT_TIME]).as_py()
    repeats = with_columns(repeats, {c.RECORDED_ROUTE: own_hops(repeats)})
    records = frame_from_arrow(lake.spark, repeats.drop_columns([c.PUT_SEQ, COPIES]))
    records = records.where(F.isnotnull(c.RECORDED_QMGR) & F.isnull(c.INBOUND_CHANNEL))
    adopt_recorded_times(lake, records, to_epoch_micros(first))
    stored = rows_since(lake, MESSAGES, to_epoch_micros(first))
    stored = stored.where(F.isnull(c.RECORDED_QMGR) & F.isnotnull(LOAD_ID))
    if (stored := stored.join(records.select(*_SAME), _SAME, "left_semi")).isEmpty():
        return
    copies = F.count(F.lit(1)).over(Window.partitionBy(*_SAME))
    stored = checkpoint(stored.withColumn(COPIES, copies), on_disk=True)
    same = {x: x for x in _SAME}
    lake.create([MESSAGES, REPEATED_PUTS])  # An earlier release may have begun this load.
    lake.append(REPEATED_PUTS.name, stored.select(*REPEATED_PUTS.names))
    with changing_messages(lake, first, _REASON):
        lake.update(OBSERVED_ROUTES.name, stored.select(*_SAME, c.PUT_SEQ), same)
        lake.update(MESSAGES.name, records.join(stored.select(*_SAME), _SAME, "left_semi"), same)
    link_loads(lake, repeats[LOAD_ID].unique().to_pylist())


def adopt_recorded_times(lake: Lake, records: DataFrame, since: int) -> None:
    """Give the tables' stored puts the times of their records, which begin at `since`."""
    time = F.col(c.PUT_TIME)
    listed = rows_since(lake, MESSAGES, since - SECOND)
    listed = listed.where(F.isnull(c.RECORDED_QMGR) & F.isnotnull(LOAD_ID))
    listed = listed.select(*_SAME, time.alias(_LISTED_TIME))
    if listed.isEmpty():
        return
    refined = checkpoint(with_aligned_times(listed, records).where(time != F.col(_LISTED_TIME)))
    ((first,),) = refined.agg(F.min(F.unix_micros(F.least(time, _LISTED_TIME)))).collect()
    if first is None:
        return
    same = {name: name for name in MESSAGE} | {c.PUT_TIME: _LISTED_TIME}
    # A retry finds the puts in `messages`, so that table comes last.
    if lake.exists(REPEATED_PUTS.name):
        lake.update(REPEATED_PUTS.name, refined, same)
    with changing_messages(lake, from_epoch_micros(first), _REASON):
        lake.update(MESSAGES.name, refined, same)
