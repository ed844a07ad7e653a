"""Turn the column `recorded_route` into the arrays of the kernels.

A *record* is its value for one message, such as `TILL>GATE GATE>MILL:CHANNEL`. Few are distinct.

Source: SEMANTICS P52.
"""

import re
from collections.abc import Sequence
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.records import BLANK, NO_RECORD, NO_RECORDS, Records
from clwl_spark.routing.choice.bindings import requested_binding
from clwl_spark.routing.plans.bucket_plans import BY_OPEN, BucketPlans
from clwl_spark.routing.transport.window import Spool, Window
from clwl_spark.tables import columns as c

_PUT: Final = re.compile(r"(?<!\S)([^\s>:]+)>([^\s>:]+)(?::(\S+))?")
_ROUTE: Final = (c.QMGR, c.DEST_QMGR, c.CHANNEL)


class RecordedPut(NamedTuple):
    """One put of a record. The channel is blank if it is not known."""

    qmgr: str
    dest_qmgr: str
    channel: str


def parse_record(record: str) -> list[RecordedPut]:
    return [*map(RecordedPut._make, _PUT.findall(record))]


def recorded_hosts(record: Sequence[RecordedPut], qmgr: str) -> set[str]:
    """Return where a queue manager sent a message; if that is not recorded, where it arrived."""
    own = {x.dest_qmgr for x in record if x.qmgr == qmgr}
    return own or {x.qmgr for x in record if x.qmgr == x.dest_qmgr}


class RecordReader:
    """Builds the kernels' `Records` from the blocks of a bucket."""

    def __init__(self, plans: BucketPlans, spool: Spool) -> None:
        self._plans, self._spool = plans, spool

    def of(self, window: Window, other_routes: Sequence[RecordedPut] = ()) -> Records:
        """Return some messages' records. The `other_routes` follow those of the bucket."""
        plans, numbers = self._plans, dict[bytes, int]()
        record, bind = np.full(len(window.row), NO_RECORD), np.zeros(len(window.row), np.int8)
        for block in self._spool.with_records.intersection(np.unique(window.block).tolist()):
            own = np.flatnonzero(window.block == block)
            keys = (
                self._spool.read_keys(block)
                .select([c.RECORDED_ROUTE, c.BIND])
                .take(window.row[own])
            )
            texts = keys[c.RECORDED_ROUTE].combine_chunks()
            distinct = texts.dictionary.cast(pa.binary()).to_pylist()
            known = np.array([*(numbers.setdefault(x, len(numbers)) for x in distinct), NO_RECORD])
            record[own], bind[own] = known[texts.indices.fill_null(-1)], keys[c.BIND]
        if not numbers:
            return NO_RECORDS
        records, names = [parse_record(x.decode(errors="replace")) for x in numbers], {"": BLANK}
        puts = [[names.setdefault(z, len(names)) for z in y] for x in records for y in x]
        routes = [pc.index_in(x, pa.array([*names])).fill_null(-1) for x in self._routes]
        others = np.array([names.get(y, -1) for x in other_routes for y in x], np.int64)
        return Records(
            record,
            requested_binding(plans, bind, window.plan) == BY_OPEN,
            np.cumsum([0, *map(len, records)]),
            np.array(puts, np.int64).reshape(-1, len(_ROUTE)),
            np.concatenate([np.stack(routes, axis=1), others.reshape(-1, len(_ROUTE))]),
            plans.put_reason == 0,
        )

    def by_outcome(self, window: Window) -> Records:
        """Return the same with an item for each copy of a publication."""
        if (found := self.of(window)) is NO_RECORDS:
            return found
        copies = self._plans.copies[window.plan]
        return found._replace(
            record=found.record.repeat(copies), is_open=found.is_open.repeat(copies)
        )

    def of_sender(self, records: Records, sender: int) -> Records:
        """Number the routes as the kernel for one sender does."""
        planned, restored = (np.arange(*x[sender : sender + 2]) for x in self._offsets)
        routes = records.routes[np.concatenate([planned, restored])]
        return records._replace(routes=routes, succeeds=records.succeeds[planned])

    @property
    def _offsets(self) -> list[NDArray[np.int64]]:
        return [self._plans.first_planned_route, self._plans.first_restored]

    @cached_property
    def _routes(self) -> list[pa.Array]:
        qmgrs = self._plans.qmgrs
        senders = [np.repeat(np.arange(len(qmgrs)), np.diff(x)) for x in self._offsets]
        others = self._plans.routes.select(_ROUTE[1:]).columns
        return [pa.array(qmgrs).take(np.concatenate(senders)), *others]
