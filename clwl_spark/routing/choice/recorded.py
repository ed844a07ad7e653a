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
"""Matches `QMGR>DEST_QMGR`, with an optional `:CHANNEL`."""
_UNRECORDED_NAME: Final = -1
"""The number of a name that no record has."""


class RecordedPut(NamedTuple):
    """One put of a record. The channel is blank if it is not known."""

    qmgr: str
    dest_qmgr: str
    channel: str


def parse_record(record: str) -> list[RecordedPut]:
    """Return the puts in a value of `recorded_route`. Text of any other form is skipped."""
    return [RecordedPut._make(names) for names in _PUT.findall(record)]


def recorded_hosts(record: Sequence[RecordedPut], qmgr: str) -> set[str]:
    """Return where a queue manager sent a message; if that is not recorded, where it arrived."""
    sent_to = {put.dest_qmgr for put in record if put.qmgr == qmgr}
    return sent_to or {put.qmgr for put in record if put.qmgr == put.dest_qmgr}


class MessageRecords(NamedTuple):
    """The distinct records of some messages, with each message's index into them and its bind."""

    texts: list[bytes]
    record: NDArray[np.int64]
    bind: NDArray[np.int8]


class RecordReader:
    """Builds the kernels' `Records` for the plans of a bucket."""

    def __init__(self, plans: BucketPlans) -> None:
        self._plans = plans

    def of(
        self,
        found: MessageRecords,
        plan: NDArray[np.int32],
        other_routes: Sequence[RecordedPut] = (),
    ) -> Records:
        """Return the records of messages with these plans. `other_routes` follow the bucket's."""
        if not found.texts:
            return NO_RECORDS
        records = [parse_record(text.decode(errors="replace")) for text in found.texts]

        # The kernels compare numbers in place of names.
        name_numbers = {"": BLANK}
        puts = [
            [name_numbers.setdefault(name, len(name_numbers)) for name in put]
            for record in records
            for put in record
        ]
        return Records(
            record=found.record,
            is_open=requested_binding(self._plans, found.bind, plan) == BY_OPEN,
            first_put=np.cumsum([0, *map(len, records)]),
            puts=_as_rows(puts),
            routes=self._number_routes(name_numbers, other_routes),
            succeeds=self._plans.put_reason == 0,
        )

    def by_outcome(self, window: Window, spool: Spool) -> Records:
        """Return some messages' records, with an item for each copy of a publication."""
        records = self.of(self._read(window, spool), window.plan)
        if records is NO_RECORDS:
            return records
        copies = self._plans.copies[window.plan]
        return records._replace(
            record=records.record.repeat(copies), is_open=records.is_open.repeat(copies)
        )

    def of_sender(self, records: Records, sender: int) -> Records:
        """Keep only one sender's routes, so that they have the numbers that its kernel uses."""
        first_planned = self._plans.first_planned_route
        first_restored = self._plans.first_restored
        planned = np.arange(first_planned[sender], first_planned[sender + 1])
        restored = np.arange(first_restored[sender], first_restored[sender + 1])
        routes = records.routes[np.concatenate([planned, restored])]
        return records._replace(routes=routes, succeeds=records.succeeds[planned])

    def _read(self, window: Window, spool: Spool) -> MessageRecords:
        """Read `recorded_route` and `bind` from those of the window's blocks that have records."""
        text_numbers: dict[bytes, int] = {}
        record = np.full(len(window.row), NO_RECORD)
        bind = np.zeros(len(window.row), np.int8)
        for block in spool.with_records.intersection(np.unique(window.block).tolist()):
            messages = np.flatnonzero(window.block == block)
            keys = spool.read_keys(block).select([c.RECORDED_ROUTE, c.BIND])
            keys = keys.take(window.row[messages])
            texts = keys[c.RECORDED_ROUTE].combine_chunks()

            # Each block has its own dictionary. A null selects the last item, NO_RECORD.
            dictionary = texts.dictionary.cast(pa.binary()).to_pylist()
            numbers = [text_numbers.setdefault(text, len(text_numbers)) for text in dictionary]
            record[messages] = np.array([*numbers, NO_RECORD])[texts.indices.fill_null(-1)]
            bind[messages] = keys[c.BIND]
        return MessageRecords(list(text_numbers), record, bind)

    def _number_routes(
        self, name_numbers: dict[str, int], other_routes: Sequence[RecordedPut]
    ) -> NDArray[np.int64]:
        names = pa.array(list(name_numbers))
        columns = [
            pc.index_in(column, names).fill_null(_UNRECORDED_NAME) for column in self._route_names
        ]
        others = [
            [name_numbers.get(name, _UNRECORDED_NAME) for name in route] for route in other_routes
        ]
        return np.concatenate([np.stack(columns, axis=1), _as_rows(others)])

    @cached_property
    def _route_names(self) -> list[pa.Array]:
        plans = self._plans
        senders = np.arange(len(plans.qmgrs))
        of_planned = np.repeat(senders, np.diff(plans.first_planned_route))
        of_restored = np.repeat(senders, np.diff(plans.first_restored))
        qmgr = pa.array(plans.qmgrs).take(np.concatenate([of_planned, of_restored]))
        return [qmgr, plans.routes[c.DEST_QMGR], plans.routes[c.CHANNEL]]


def _as_rows(puts: list[list[int]]) -> NDArray[np.int64]:
    return np.array(puts, np.int64).reshape(-1, len(RecordedPut._fields))
