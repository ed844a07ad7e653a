"""The puts and messages whose expected shares are calculated, and their routes."""

from collections.abc import Iterable
from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.runs.runs import lake_duplicates
from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.algorithm.shares import Route
from clwl_spark.mq.vocabulary import Duplicates, RejectError
from clwl_spark.routing.choice.duplicates import KEY
from clwl_spark.routing.intake.messages import valid_messages
from clwl_spark.routing.transport.blocks import NAMES
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import MESSAGES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tools.shared.weighted_puts import EVER

MESSAGE_COUNT: Final = "messages"
_COPY_NUMBER: Final = "place"


def routable_messages(lake: TableSource, snapshot_id: str) -> DataFrame:
    """Return the lake's valid, non-duplicate messages, all assigned to one snapshot for routing."""
    messages = valid_messages(lake.read(MESSAGES.name), [SnapshotRef(snapshot_id, EVER)])
    duplicates = rejected_duplicates(lake)
    if duplicates.isEmpty():
        return messages

    # Keep only the earliest copy of each message that `rejected_messages` lists as a duplicate.
    message_id = F.coalesce(c.MESSAGE_ID, F.lit(b""))
    with_ids = messages.withColumn(c.MESSAGE_ID, message_id)
    keys = duplicates.withColumn(c.MESSAGE_ID, message_id).select(*KEY)
    by_id = lake_duplicates(lake) != Duplicates.REJECT
    same_put = Window.partitionBy(*KEY, *(NAMES if by_id else ()))
    copy_number = F.row_number().over(same_put.orderBy(c.PUT_TIME, *REQUEST, c.BIND))
    copies = with_ids.join(keys, list(KEY), "left_semi").withColumn(_COPY_NUMBER, copy_number)
    first = copies.where(F.col(_COPY_NUMBER) == 1).drop(_COPY_NUMBER)
    return with_ids.join(keys, list(KEY), "left_anti").unionByName(first)


def rejected_duplicates(lake: TableSource) -> DataFrame:
    """Return the rows of `rejected_messages` that routing rejected as duplicates."""
    rejected = lake.read_or_empty(REJECTED_MESSAGES.name)
    return rejected.where(F.col(c.ERROR) == RejectError.DUPLICATE.value)


SHARE: Final = "share"


def as_routes(rows: Iterable[Row]) -> list[Route]:
    """Convert rows to `Route` tuples of destination, channel, locality and CLWLWGHT."""
    return [
        Route(row[c.DEST_QMGR], row[c.CHANNEL], row[c.IS_LOCAL], row[c.CLWLWGHT]) for row in rows
    ]
