"""Reject the duplicates in a user's batch, before it is routed.

A lake and a stream find their duplicates while they route: see `routing.choice.duplicates` and
`routing.choice.recent_puts`.
"""

from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import RejectError
from clwl_spark.routing.choice.recent_puts import OPENED_PARTS
from clwl_spark.routing.intake.messages import bind_code, opened_column
from clwl_spark.routing.intake.numbering import has_id
from clwl_spark.routing.intake.user_frame import tie_breakers
from clwl_spark.routing.links.hops import empty_bytes
from clwl_spark.routing.planning.plans import plan_id
from clwl_spark.routing.transport.blocks import OPENED, REPEAT_KEY
from clwl_spark.tables import columns as c

_ID_OR_EMPTY: Final = "own_id"
_WAS_ROUTED: Final = "was_routed"
_KEY: Final = (c.QMGR, c.PUT_SEQ, _ID_OR_EMPTY, OPENED)


def mark_duplicates(
    earlier: DataFrame | None, requests: DataFrame, *, by_id: bool = False
) -> DataFrame:
    """Set the `error` of each message whose key was routed before, in this batch or `earlier`.

    With `by_id`, it must also have a message ID, and have been put to the same object.
    """
    id_or_empty = F.coalesce(F.col(c.MESSAGE_ID), empty_bytes())
    compared = {_ID_OR_EMPTY: id_or_empty, OPENED: opened_column(by_id=by_id)}
    rows = requests.withColumns(compared)

    was_routed = F.lit(False)
    if earlier is not None:
        routed = earlier.where(F.col(c.ERROR).isNull()) if c.ERROR in earlier.columns else earlier
        routed_keys = routed.withColumns(compared).select(*_KEY).distinct()
        rows = rows.join(routed_keys.withColumn(_WAS_ROUTED, F.lit(True)), list(_KEY), "left")
        was_routed = F.col(_WAS_ROUTED).isNotNull()

    # Valid messages first, then the order of routing (SEMANTICS P25).
    order = (F.col(c.ERROR).isNotNull(), c.PUT_TIME, plan_id(), bind_code(), c.OPEN_ID, c.GROUP_ID)
    same_key = Window.partitionBy(*_KEY).orderBy(*order, *tie_breakers(requests))
    is_repeated = F.row_number().over(same_key) > 1

    is_duplicate = was_routed | is_repeated
    if by_id:
        is_duplicate &= has_id(F.col(_ID_OR_EMPTY))
    duplicate = F.when(is_duplicate, RejectError.DUPLICATE.value)
    return rows.withColumn(c.ERROR, F.coalesce(c.ERROR, duplicate))


def with_repeat_keys(messages: DataFrame) -> DataFrame:
    """Add the columns by which a stream's bucket detects and rejects duplicates."""
    # Checkpoints store these hashes, so their columns must not change.
    key = F.xxhash64(c.QMGR, c.PUT_SEQ, c.MESSAGE_ID, opened_column(by_id=True))
    names = (F.coalesce(name, F.lit("")) for name in OPENED_PARTS)
    return messages.withColumns(
        {REPEAT_KEY: F.when(has_id(F.col(c.MESSAGE_ID)), key), OPENED: F.concat_ws("@", *names)}
    )
