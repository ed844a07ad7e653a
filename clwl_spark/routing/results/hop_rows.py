"""Turn the integers of a walk into rows of `hops` and `outcomes`, in any number of tasks."""

from collections.abc import Sequence
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.walk import CAME_BACK, CODES_PER_LEG, WAS_RECORDED
from clwl_spark.mq.vocabulary import End
from clwl_spark.routing.plans.classes import placeholders_of, split_by_name, with_real_names
from clwl_spark.routing.results.answers import ANSWER_SCHEMA, route_sources
from clwl_spark.routing.transport.blocks import CLASS_ID, FOR_COUNTS, ROW, from_ipc
from clwl_spark.tables import HOP_RESULTS, HOPS
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j

KIND_WALKED: Final = "WALKED"
CODE: Final = "code"
STEPS: Final = "steps"
PER_HOP: Final = (c.PUT_SEQ, c.MESSAGE_ID, c.PUT_TIME, j.AT_SEQ)
"""The columns of `hops` that differ between the messages on one leg."""
HOP_ANSWERS: Final = (*(x for x in HOP_RESULTS.names if x not in PER_HOP), CLASS_ID, c.ROUTE_SOURCE)
STORED_ANSWERS: Final = tuple(x for x in HOPS.names if x not in (*PER_HOP, c.RUN_ID))


class CodedRows(NamedTuple):
    """Result rows: the distinct `answers`, each row's index into them, and its other columns."""

    answers: pa.Table
    codes: NDArray[np.integer[Any]]
    messages: pa.Table

    def expanded(self, names: Sequence[str]) -> pa.Table:
        """Return whole rows. Strings stay dictionary-encoded."""
        own, codes = self.messages.column_names, pa.array(self.codes)
        return pa.table(
            {x: self.messages[x] if x in own else self.answers[x].take(codes) for x in names}
        )


class WalkedBlock:
    """A block that `Walker` has routed. Each message's steps are adjacent, and in order of hop.

    Its data is two Arrow streams. The first has each message's ROW, number of STEPS and
    out_of_order, and the second has each step's CODE and at_seq.
    """

    def __init__(self, legs: pa.Table, data: bytes, answers: bytes, payload: bytes) -> None:
        """Take `WalkPlan.legs`, and those fields of the `RoutedBlock`."""
        self._legs = legs
        streams = pa.BufferReader(data)
        self._messages, self._steps = from_ipc(streams), from_ipc(streams)
        self._keys, self._payload = from_ipc(answers), from_ipc(payload)
        self._row, self._code = self._per_step(ROW), self._steps[CODE].to_numpy()
        self._is_first = self._steps[j.AT_SEQ].to_numpy() == 0

    def outcomes(self) -> CodedRows:
        """Return the first hops, with the answers of ANSWER_SCHEMA."""
        row = self._row[self._is_first]
        codes, steps = pd.factorize(self._code[self._is_first])
        answers = legs_of(self._legs, steps)
        if c.OBJECT_NAME in self._keys.column_names:
            codes, old, names = split_by_name(codes, self._keys, row)
            answers = with_real_names(of_class := answers.take(old), of_class, names)
        late = self._per_step(c.OUT_OF_ORDER)[self._is_first]
        messages = pa.table({**self._message_columns(row), c.OUT_OF_ORDER: late})
        return CodedRows(answers.select(ANSWER_SCHEMA.names), codes, messages)

    def hops(
        self,
        passed: Sequence[str] = (),
        cargo: bytes | None = None,
        shared: Sequence[str] = HOP_ANSWERS,
    ) -> CodedRows:
        """Return all hops, with `shared`, then PER_HOP and `passed` of the payload or cargo."""
        tables = (self._payload, from_ipc(cargo)) if cargo else (self._payload,)
        carried = {y: x[y] for x in tables for y in x.column_names}
        first_leg = np.empty(self._keys.num_rows, np.int64)
        first_leg[self._row[self._is_first]] = self._code[self._is_first] // CODES_PER_LEG
        size = CODES_PER_LEG * self._legs.num_rows
        codes, pairs = pd.factorize(first_leg[self._row] * size + self._code)
        names = None
        if c.OBJECT_NAME in self._keys.column_names:
            codes, old, names = split_by_name(codes, self._keys, self._row)
            pairs = pairs[old]
        first, legs = self._legs.take(pairs // size), legs_of(self._legs, pairs % size)
        if names is not None:
            legs = with_real_names(legs, placeholders_of(legs, first), names)
            _, at, back = np.unique(_one_row_each(codes, self._row), True, True)
            first = with_real_names(first.take(at), first.take(at), names.take(at)).take(back)
        came_back, ends = pa.array(pairs & CAME_BACK != 0), legs[j.ENDS].cast(pa.string())
        is_loop = pc.and_(came_back, pc.equal(ends, End.MORE_HOPS.value))
        columns = {
            c.QMGR: first[c.QMGR],
            j.FIRST_PLAN_ID: first[c.PLAN_ID],
            j.AT_QMGR: legs[c.QMGR],
            j.CAME_BACK: came_back,
            j.ENDS: pc.if_else(is_loop, End.LOOP.value, ends).dictionary_encode(),
        }
        answers = pa.table({x: columns[x] if x in columns else legs[x] for x in shared})
        own = self._message_columns(self._row)
        own[j.AT_SEQ] = pc.if_else(self._is_first, own[c.PUT_SEQ], self._steps[j.AT_SEQ])
        own |= {x: carried[x].take(self._row) for x in passed}
        return CodedRows(answers, codes, pa.table(own))

    def paths(self) -> tuple[list[bytes], NDArray[np.intp], pa.Table]:
        """Return the distinct sequences of codes, each message's index into them, and the messages.

        The messages have put_time in microseconds, out_of_order, msg_length and application.
        """
        starts = np.flatnonzero(np.diff(self._row, prepend=-1))
        ends = np.append(starts[1:], len(self._row))
        # A code implies its hop, so a hash of the codes need not depend on their order.
        hashes = pd.util.hash_array(np.arange(1, CODES_PER_LEG * self._legs.num_rows + 1))
        path, _ = pd.factorize(np.add.reduceat(hashes[self._code], starts))
        examples = _one_row_each(path, np.arange(len(path), dtype=np.int32))
        codes = [self._code[starts[x] : ends[x]].astype(np.int32).tobytes() for x in examples]
        messages = {
            c.PUT_TIME: self._keys[c.PUT_TIME].take(self._row[starts]),
            c.OUT_OF_ORDER: self._messages[c.OUT_OF_ORDER],
            **{x: self._payload[y].take(self._row[starts]) for x, y in FOR_COUNTS.items()},
        }
        return codes, path, pa.table(messages)

    def _per_step(self, name: str) -> NDArray[Any]:
        return np.repeat(self._messages[name].to_numpy(), self._messages[STEPS].to_numpy())

    def _message_columns(self, row: NDArray[np.int32]) -> dict[str, pa.ChunkedArray]:
        return {
            c.PUT_SEQ: self._keys[c.PUT_SEQ].take(row),
            c.MESSAGE_ID: self._payload[c.MESSAGE_ID].take(row),
            c.PUT_TIME: self._keys[c.PUT_TIME].take(row).cast(pa.timestamp("us", "UTC")),
        }


def legs_of(legs: pa.Table, codes: NDArray[Any]) -> pa.Table:
    """Return the rows of `WalkPlan.legs` for the codes of some steps, with their route_source."""
    at, sources = legs.column_names.index(c.ROUTE_SOURCE), route_sources(codes & WAS_RECORDED != 0)
    return legs.take(codes // CODES_PER_LEG).set_column(at, c.ROUTE_SOURCE, sources)


def _one_row_each(codes: NDArray[Any], row: NDArray[np.int32]) -> NDArray[np.int32]:
    """Return a message that has each code."""
    rows = np.empty(int(codes.max()) + 1, np.int32)
    rows[codes] = row
    return rows
