"""A message on the queue managers after its first: what `clwl route --hops` made of it."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import reduce
from typing import Any, Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.pipeline.hops.lakes import lake_at
from clwl_spark.routing.hops.tickets import unpacked
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.studies.reallocate.waiting import ORDER, outcomes_now
from clwl_spark.studies.where.wording import MessagePlace, MessageState
from clwl_spark.tables import HOPS, OUTCOMES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import AT_QMGR, AT_SEQ, HOP

_Row = dict[str, Any]
_KEY: Final = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID)


def rows_in_order(frame: DataFrame) -> list[_Row]:
    """Rows of `outcomes_now`, by queue manager and in their order there."""
    return [row.asDict() for row in frame.orderBy(c.QMGR, *ORDER).collect()]


def later_outcomes(lake: Lake, put: _Row, at: int) -> dict[int, list[_Row]]:
    """The outcomes of a message's later hops, by hop."""
    if not lake.exists(HOPS.name):
        return {}
    same = _is_of(put, {name: F.col(name) for name in _KEY})
    on = lake.read(HOPS.name).where(same & (F.col(HOP) > 1)).select(HOP, AT_QMGR, AT_SEQ)
    places: dict[int, set[tuple[str, int]]] = {}
    for hop, qmgr, number in on.collect():
        places.setdefault(hop, set()).add((qmgr, number))
    by_hop = {}
    for hop, of_hop in sorted(places.items()):
        here = lake_at(lake, hop)
        keys = frame_from_rows(lake.spark, sorted(of_hop), f"{c.QMGR} string, {c.PUT_SEQ} long")
        rows = here.read(OUTCOMES.name).join(F.broadcast(keys), [c.QMGR, c.PUT_SEQ], "left_semi")
        by_hop[hop] = rows_in_order(outcomes_now(here, rows, at))
    return by_hop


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
