"""Read a lake's valid messages as weighted rows, from the stored counts where those can serve.

Sum the column WEIGHT to count them. A row can stand for many messages, or cancel a duplicate.
"""

from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.reading import counted_puts, with_unit_weight
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.vocabulary import RejectError
from clwl_spark.routing.intake.messages import valid_messages
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.planning.name_classes import OTHER_LEVEL, OTHER_QMGR, OTHER_QUEUE
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import MESSAGES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import WEIGHT
from clwl_spark.tables.routing import PUT_COLUMNS

EVER: Final = -(2**62)
_ANY: Final = SnapshotRef("any", EVER)
_COLUMNS: Final = (*REQUEST[1:], c.BIND, c.PERSISTENT, c.MSG_LENGTH, c.PUT_TIME, WEIGHT)


def weighted_from_messages(lake: TableSource) -> DataFrame:
    """Return the valid messages with the weight 1, and each rejected duplicate with -1."""
    return _with_duplicates(lake, _valid(lake.read(MESSAGES.name)))


def weighted_from_counts(
    lake: TableSource, paths: Paths | None, *, by_hour: bool = False
) -> DataFrame | None:
    """Return the lake's valid messages as weighted rows, read cheaply from its stored counts.

    The result is None if the counts cannot be used, and the caller must then read `messages`. For
    example, the counts merge the names that a snapshot does not define, such as dynamic queues,
    into one class. That is wrong for another snapshot, which may define some of those names.
    """
    # A workload exit can treat each name differently, so classes of names cannot be used with one.
    if not paths or paths.rule_set.exit_function:
        return None
    puts = counted_puts(Lake.of(lake), by_hour=by_hour)
    if puts is None:
        return None
    snapshot = paths.network.snapshot
    routed = puts.routed

    # A class has one of these markers in its name. It holds only if `paths` has the stored snapshot
    # that it was counted under, without edits.
    names = F.concat(c.OBJECT_NAME, c.OBJECT_QMGR)
    is_class = names.rlike(f"{OTHER_QUEUE}|{OTHER_QMGR}|{OTHER_LEVEL}")
    is_stored = isinstance(snapshot.source, Lake) and not snapshot.edits()
    is_from_this_snapshot = F.lit(is_stored) & (F.col(c.SNAPSHOT_ID) == snapshot.snapshot_id)
    if routed.where(is_class & ~is_from_this_snapshot).take(1):
        return None
    rows = routed.select(F.lit(_ANY.snapshot_id).alias(c.SNAPSHOT_ID), *_COLUMNS)

    # `others` are the messages that the counts omit: rejected ones, and those at the edges of the
    # period.
    if puts.others is not None:
        rows = rows.unionByName(_valid(puts.others), allowMissingColumns=True)
    return _with_duplicates(lake, rows)


def _valid(messages: DataFrame) -> DataFrame:
    """Keep the valid messages, whenever they were put, and give each the weight 1.

    _ANY is a made-up snapshot that is in force at all times, so no message is invalid for lack of
    one.
    """
    return with_unit_weight(valid_messages(messages, [_ANY])).select(
        c.SNAPSHOT_ID, *_COLUMNS, c.PUT_SEQ
    )


def _with_duplicates(lake: TableSource, rows: DataFrame) -> DataFrame:
    """Add a row with the weight -1 for each rejected duplicate, so that it is not counted."""
    # Only a stored lake can have rejected messages.
    if (
        not isinstance(lake, Lake)
        or lake.memory is not None
        or not lake.count(REJECTED_MESSAGES.name)
    ):
        return rows
    repeated = lake.read(REJECTED_MESSAGES.name, c.ERROR, [RejectError.DUPLICATE.value])
    negative = _valid(repeated.select(*PUT_COLUMNS)).withColumn(WEIGHT, -F.col(WEIGHT))
    return rows.unionByName(negative, allowMissingColumns=True)
