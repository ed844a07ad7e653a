"""A message on the queue managers after its first: what `clwl route --hops` made of it."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import reduce
from typing import Any, Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.pipeline.hops.lakes import lake_at
from clwl_spark.routing.hops.tickets import unpacked
from clwl_spark.studies.reallocate.waiting import MOVED_AT, ORDER, PUT_AT
from clwl_spark.studies.where.wording import MessagePlace, MessageState
from clwl_spark.tables import HOPS, OUTCOMES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import AT_QMGR, AT_SEQ, HOP

_Row = dict[str, Any]
_KEY: Final = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID)


def rows_in_order(frame: DataFrame) -> list[_Row]:
    """Rows of `outcomes_now`, by queue manager and in their order there."""
    return [row.asDict() for row in frame.orderBy(c.QMGR, *ORDER).collect()]


def later_outcomes(lake: Lake, put: _Row) -> dict[int, list[_Row]]:
    """Return a message's later hops as rows of `outcomes_now`, by hop. Events move none of them."""
    same = _is_of(put, {name: F.col(name) for name in _KEY})
    rows = lake.read_or_empty(HOPS.name).where(same & (F.col(HOP) > 1))
    rows = rows.withColumns(
        {c.QMGR: F.col(AT_QMGR), c.PUT_SEQ: F.col(AT_SEQ), PUT_AT: F.unix_micros(c.PUT_TIME)}
    )
    by_hop: dict[int, list[_Row]] = {}
    for row in rows.orderBy(HOP, c.QMGR, c.PUT_SEQ, c.DEST_QMGR, c.CHANNEL).collect():
        by_hop.setdefault(row[HOP], []).append({**row.asDict(), MOVED_AT: None})
    return by_hop


def later_by_channel(lake: Lake, row: Mapping[str, Any], at: int) -> DataFrame:
    """Return the later hops that use the channel of a row, and were put by a time."""
    is_same = (F.col(AT_QMGR) == row[c.QMGR]) & (F.col(c.CHANNEL) == row[c.CHANNEL])
    rows = lake.read(HOPS.name).withColumn(PUT_AT, F.unix_micros(c.PUT_TIME))
    return rows.where(is_same & (F.col(HOP) > 1) & (F.col(PUT_AT) <= at))


def _is_of(put: _Row, key: Mapping[str, Column]) -> Column:
    """Whether the columns of a key name this put."""
    return reduce(Column.__and__, (key[name].eqNullSafe(F.lit(put[name])) for name in _KEY))


def set_aside_after(lake: Lake, put: _Row, last: Sequence[MessagePlace]) -> list[MessagePlace]:
    """Where the message came to from its last places, and was set aside."""
    if not any(x.state in GONE for x in last):
        return []
    hop = last[0].hop + 1
    here = lake_at(lake, hop)
    if not here.exists(REJECTED_MESSAGES.name):
        return []
    origin = unpacked(F.col(c.MESSAGE_ID), hop)
    own = here.read(REJECTED_MESSAGES.name).where(_is_of(put, origin))
    rejects = own.orderBy(c.QMGR, c.PUT_SEQ).collect()
    rows = (dict.fromkeys(OUTCOMES.names) | row.asDict() for row in rejects)
    return [MessagePlace(hop, row, MessageState.REJECTED) for row in rows if is_at(row, last, GONE)]


GONE: Final = frozenset({MessageState.SENT, MessageState.ON_XMITQ})
ON_ITS_WAY: Final = GONE | {MessageState.WAITS, MessageState.NOT_YET}


def is_at(row: _Row, before: Iterable[MessagePlace], states: Collection[MessageState]) -> bool:
    """Whether a place before leads to this queue manager; a channel of no cluster may to any."""
    led = [x for x in before if x.state in states]
    return any(not x.row[c.CHANNEL] or x.row[c.DEST_QMGR] == row[c.QMGR] for x in led)
