"""Counts that MQ gave of channels, beside the messages that outcomes send by them meanwhile.

Source: CONTRACT, `observed_counts`.
"""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.studies.conform.match import RecordFilter
from clwl_spark.studies.conform.model import Document
from clwl_spark.tables import OBSERVED_COUNTS, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.moments import moment_at, moment_text

_FROM, _TO, _MESSAGES = "from_time", "to_time", "messages"
_COUNTED, _PREDICTED, _SIGN = "counted", "predicted", "sign"
_CHANNEL = "CHANNEL"
_INTERVAL = (c.QMGR, c.CHANNEL, _FROM, _TO)


def counted(lake: TableSource, wanted: RecordFilter) -> list[Document]:
    """Counts of channels' messages, those that differ most first.

    Args:
        lake: routed.
        wanted: the queue manager and time that are looked at; counts of an object there are none.

    Grain: one row per queue manager, channel and interval: counted, and predicted.
    """
    if not lake.exists(OBSERVED_COUNTS.name) or wanted.object_name is not None:
        return []
    rows = lake.read(OBSERVED_COUNTS.name).where(F.col(c.OBJECT_TYPE) == _CHANNEL)
    if wanted.qmgr is not None:
        rows = rows.where(F.col(c.QMGR) == wanted.qmgr)
    if wanted.since is not None:
        rows = rows.where(F.col(_FROM) >= F.lit(moment_at(wanted.since)))
    if wanted.until is not None:
        rows = rows.where(F.col(_TO) <= F.lit(moment_at(wanted.until)))
    # A count that is there twice is one, as for `clwl validate --observed`.
    keyed = rows.fillna({c.REMOTE_QMGR: ""}).groupBy(*OBSERVED_COUNTS.keys)
    once = keyed.agg(F.max(_MESSAGES).alias(_MESSAGES))
    counts = once.groupBy(c.QMGR, F.col(c.OBJECT_NAME).alias(c.CHANNEL), _FROM, _TO).agg(
        F.sum(_MESSAGES).alias(_COUNTED)
    )
    both = _with_predicted(counts, lake.read(OUTCOMES.name))
    documents = [
        {
            c.QMGR: row[c.QMGR],
            c.CHANNEL: row[c.CHANNEL],
            "from": moment_text(row[_FROM].astimezone()),
            "to": moment_text(row[_TO].astimezone()),
            "counted": int(row[_COUNTED] or 0),
            "predicted": max(int(row[_PREDICTED]), 0),
        }
        for row in both.collect()
    ]
    return sorted(documents, key=_order)


def _with_predicted(counts: DataFrame, outcomes: DataFrame) -> DataFrame:
    """Counts with the messages that were sent before their end, less those before their beginning.

    A join would hold each message against every count of its channel.

    Grain: one row per count.
    """
    keys = [c.QMGR, c.CHANNEL]
    sent = outcomes.select(*keys, c.PUT_TIME).join(counts.select(*keys).distinct(), keys)
    rows = sent.withColumn(_SIGN, F.lit(0))
    for end, sign in ((_FROM, -1), (_TO, 1)):
        ends = counts.withColumns({c.PUT_TIME: F.col(end), _SIGN: F.lit(sign)})
        rows = rows.unionByName(ends, allowMissingColumns=True)
    is_put = (F.col(_SIGN) == 0).cast("int")
    order = Window.partitionBy(*keys).orderBy(c.PUT_TIME, is_put)
    before = F.sum(is_put).over(order.rowsBetween(Window.unboundedPreceding, Window.currentRow))
    signed = rows.withColumn(_PREDICTED, before * F.col(_SIGN)).where(F.col(_SIGN) != 0)
    return signed.groupBy(*_INTERVAL, _COUNTED).agg(F.sum(_PREDICTED).alias(_PREDICTED))


def _order(count: Document) -> tuple[int, str, str, str]:
    difference = abs(count["counted"] - count["predicted"])
    return -difference, count[c.QMGR], count[c.CHANNEL], count["from"]
