"""Pack a bucket's results into blocks, and unpack those into outcomes, rejects and state.

The unpacking functions run in `mapInArrow`.
"""

import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
import pandas as pd
import pyarrow as pa
from numpy.typing import NDArray
from pyspark.sql import DataFrame
from pyspark.sql import functions as F
from pyspark.sql.types import ArrayType, StringType, StructField, StructType

from clwl_spark.errors import EngineError, InputError
from clwl_spark.routing.plans.bucket_plans import SnapshotSchedule
from clwl_spark.routing.plans.classes import class_members
from clwl_spark.routing.results.answers import ANSWER_SCHEMA, Answers, decode_dictionaries
from clwl_spark.routing.results.hop_rows import (
    HOP_ANSWERS,
    KIND_WALKED,
    PER_HOP,
    STORED_ANSWERS,
    CodedRows,
    WalkedBlock,
)
from clwl_spark.routing.transport.blocks import (
    CLASS_ID,
    KIND,
    KIND_CARGO,
    KIND_REJECTS,
    MESSAGES,
    PAYLOAD,
    REJECT,
    ROW,
    SPLIT,
    BlockForm,
    from_ipc,
    to_ipc,
)
from clwl_spark.routing.transport.bypass import with_cargo
from clwl_spark.routing.transport.window import Spool
from clwl_spark.spark.machine import peak_mib
from clwl_spark.tables import HOPS, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.declare import from_arrow_schema

KIND_OUTCOMES: Final = "OUTCOMES"
KIND_HISTORY: Final = "HISTORY"
KIND_STATE: Final = "MEMORY"
KIND_SAVED: Final = "SAVED"
KIND_MISSING: Final = "MISSING"
KIND_LOOKUP: Final = "ASKED"
KIND_HELD: Final = "HELD"
"""Counts the messages of a side group, and negatively those that a bucket takes from its own."""
ANSWER: Final = "answer"
REJECTED: Final = "rejected"
"""The disposition that `cw.route` gives an invalid message."""
CHANNELS: Final = "channels"
TIMES: Final = "times"
"""A bucket's times: `Sender.reached`, `overtaken_from` and `oldest`."""

_OUTCOME_SCHEMA: Final = pa.schema(
    [
        (c.PUT_SEQ, pa.int64()),
        (c.PUT_TIME, pa.int64()),
        (ROW, pa.int32()),
        (ANSWER, pa.int32()),
        (c.OUT_OF_ORDER, pa.bool_()),
    ]
)


@dataclass(frozen=True, slots=True)
class RoutedBlock:
    """One result of a bucket: a block's outcomes or rejects, or something about the whole bucket.

    Attributes:
        data: an Arrow stream of outcomes, history rows, states or plan IDs, depending on `kind`.
        answers: an Arrow stream of the answers that the outcomes refer to.
        payload: from the input block, unread, as is `split`.
        figures: JSON with counts of what the block contains.
    """

    kind: str
    messages: int = 0
    data: bytes = b""
    answers: bytes = b""
    payload: bytes = b""
    figures: str = "{}"
    split: str = ""


class OutcomeCollector:
    """Collects each block's outcomes, which can come from several windows."""

    def __init__(
        self, answers: Answers, form: BlockForm, schedule: SnapshotSchedule | None = None
    ) -> None:
        """Start empty. Without a `schedule`, an outcome's snapshot is that of its answer."""
        self._schedule = schedule
        self._answers = answers
        self._form = form
        self._by_block: dict[int, list[tuple[NDArray[Any], ...]]] = {}

    def add(
        self, block: NDArray[np.int32], code: NDArray[np.int64], outcomes: Sequence[NDArray[Any]]
    ) -> None:
        """Buffer routed messages' results by the input chunk they came from, until it is output.

        All arrays have one entry per result. `code` encodes the put and its route, and `outcomes`
        are put_seq, put_time, the row in its chunk, and out_of_order.
        """
        if block[0] == block[-1] and bool(np.all(block == block[0])):
            self._by_block.setdefault(int(block[0]), []).append((*outcomes, code))
            return
        self._answers.decode_new(pd.unique(code))  # once for all of the window's blocks
        by_block = np.argsort(block, kind="stable")
        in_order = block[by_block]
        for part in np.split(by_block, np.flatnonzero(in_order[1:] != in_order[:-1]) + 1):
            parts = self._by_block.setdefault(int(block[part[0]]), [])
            parts.append((*(x[part] for x in outcomes), code[part]))

    def routed(self, at: int, messages: int, spool: Spool, separate_opens: int = 0) -> RoutedBlock:
        """Return the serialized results of a fully routed chunk of messages, and free its buffer.

        Args:
            messages: how many of its messages were routed; at least one.
            separate_opens: how many were put ON_OPEN without an open_id.
        """
        parts = self._by_block.pop(at)
        put_seq, put_time, row, late, code = (
            parts[0] if len(parts) == 1 else (np.concatenate(x) for x in zip(*parts, strict=True))
        )
        if CLASS_ID in (keys := spool.keys(at)).column_names:
            coded = self._answers.table_with_names(code, keys, row)
            answer = coded.row
        else:
            distinct, codes = pd.factorize(code)
            coded = self._answers.table_for_codes(codes)
            answer = coded.row[distinct]
        figures = {
            "outcomes": len(answer),
            "out_of_order": int(late.sum()),
            "own_opens": separate_opens,
            "by_reason": count_by_reason(coded.reason, answer),
            "peak_mib": peak_mib(),
        }
        data = pa.Table.from_arrays(
            [pa.array(x) for x in (put_seq, put_time, row, answer, late)], schema=_OUTCOME_SCHEMA
        )
        data = data.select(self._form.wanted_columns or data.column_names)
        if self._schedule is not None:
            data = data.append_column(c.SNAPSHOT_ID, self._schedule.names_at(put_time))
        return RoutedBlock(
            KIND_OUTCOMES,
            messages,
            to_ipc(data, compress=self._form.compresses),
            coded.answers,
            spool.payload(at),
            json.dumps(figures),
            spool.blocks[at].split,
        )


def count_by_reason(reason: NDArray[np.int32], answer: NDArray[np.int32]) -> dict[str, int]:
    """Count messages by MQ reason code, given the codes and each message's index into them."""
    counts = np.bincount(answer, minlength=len(reason))
    reasons = np.unique(reason[counts > 0])
    return {str(x): int(counts[reason == x].sum()) for x in reasons}


DATA: Final = "data"
ANSWERS: Final = "answers"
_TIMESTAMP: Final = pa.timestamp("us", tz="UTC")
_PER_MESSAGE: Final = (c.PUT_SEQ, c.MESSAGE_ID, c.PUT_TIME, c.OUT_OF_ORDER)
ROUTED_COLUMNS: Final = [x for x in OUTCOMES.names if x != c.RUN_ID]
GROUP: Final = "grouped"


@dataclass(frozen=True, slots=True)
class ResultReader:
    """Unpacks routed blocks into rows of `outcomes` or `hops`. A walk's blocks need its legs."""

    legs: pa.Table | None = None
    has_hops: bool = False

    @property
    def names(self) -> Sequence[str]:
        return [x for x in HOPS.names if x != c.RUN_ID] if self.has_hops else ROUTED_COLUMNS

    @property
    def grouped_schema(self) -> StructType:
        """The schema of the rows that `grouped` yields."""
        schema = results_schema((), has_hops=self.has_hops)
        if not self.has_hops:
            return schema
        answers = from_arrow_schema(HOPS.arrow(STORED_ANSWERS))
        return StructType([*answers, schema[GROUP], schema[c.ERROR]])

    def coded(
        self, batches: Iterable[pa.RecordBatch], passed: Sequence[str] = ()
    ) -> Iterator[CodedRows]:
        if self.legs is None:
            yield from map(CodedRows._make, _read_outcome_blocks(iter(batches), passed))
            return
        for batch in batches:
            for cells in zip(batch[DATA], batch[ANSWERS], batch[PAYLOAD], strict=True):
                block = WalkedBlock(self.legs, *(x.as_buffer() for x in cells))
                yield (
                    block.hops(passed, None, STORED_ANSWERS) if self.has_hops else block.outcomes()
                )

    def rows(self, batches: Iterable[pa.RecordBatch]) -> Iterator[pa.Table]:
        return (x.expanded(self.names) for x in self.coded(batches))

    def grouped(
        self, batches: Iterable[pa.RecordBatch], passed: Sequence[str] = ()
    ) -> Iterator[pa.RecordBatch]:
        """Yield a row of `results_schema` per put and destination, with a list of its messages.

        The many strings of each then reach the JVM once instead of once per message.
        """
        for coded in self.coded(batches, passed):
            yield from _grouped_rows(coded)

    def members(self, batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        """Yield the first puts that were routed by class of names."""
        if self.legs is None:
            answers = (from_ipc(y.as_buffer()) for x in batches for y in x[ANSWERS])
        else:
            answers = (x.answers for x in self.coded(batches))
        return (y for x in answers for y in class_members(x).to_batches())


def results_schema(passed: Sequence[StructField], *, has_hops: bool = False) -> StructType:
    """Return the Spark schema of routing results that each have a list of their messages."""
    answer, per_message = map(from_arrow_schema, _result_columns(has_hops=has_hops))
    group = StructField(GROUP, ArrayType(StructType([*per_message, *passed])))
    return StructType([*answer, group, StructField(c.ERROR, StringType())])


def _result_columns(*, has_hops: bool) -> tuple[pa.Schema, pa.Schema]:
    """Return the columns of outcomes or hops that an answer has, and those of each message."""
    table = HOPS if has_hops else OUTCOMES
    types = {x.name: x.type for x in table.arrow(table.names)} | {CLASS_ID: pa.int64()}
    answer, own = (HOP_ANSWERS, PER_HOP) if has_hops else (ANSWER_SCHEMA.names, _PER_MESSAGE)
    return pa.schema({x: types[x] for x in answer}), pa.schema({x: types[x] for x in own})


def result_blocks(blocks: DataFrame) -> DataFrame:
    """Keep only what `group_results` needs of a walk, which is the same in a repeated task.

    Spark compares the checksums of shuffled rows, and fails a write if they have changed. The
    figures would, because they include the memory used.
    """
    kinds = (KIND_WALKED, KIND_CARGO, KIND_REJECTS, KIND_MISSING)
    return blocks.where(F.col(KIND).isin(*kinds)).select(KIND, DATA, ANSWERS, PAYLOAD, SPLIT)


def group_results(
    passed: Sequence[str],
    batches: Iterable[pa.RecordBatch],
    legs: pa.Table | None = None,
    shared: Sequence[str] = HOP_ANSWERS,
) -> Iterator[pa.RecordBatch]:
    """Unpack routing results and rejects into rows that each have a list of their messages.

    With the `legs` of a walk, the rows are hops with the columns `shared`.

    Raises:
        InputError: a plan is missing, or Spark read other messages when it repeated a task.
        EngineError: a block did not reach its bucket.
    """
    stranded = 0
    for block, cargo in with_cargo(x.slice(at, 1) for x in batches for at in range(x.num_rows)):
        kind = block[KIND][0].as_py()
        if kind == KIND_WALKED:
            walked = WalkedBlock(legs, *(block[x][0].as_buffer() for x in (DATA, ANSWERS, PAYLOAD)))
            yield from _grouped_rows(walked.hops(passed, cargo, shared))
        elif kind == KIND_OUTCOMES:
            yield from ResultReader().grouped([block], passed)
        elif kind == KIND_REJECTS:
            yield from _unpack_reject_block(
                from_ipc(block[PAYLOAD][0].as_buffer()), passed, has_hops=legs is not None
            ).to_batches()
        elif kind == KIND_HELD:
            stranded += block[MESSAGES][0].as_py()
        elif kind == KIND_MISSING:
            raise InputError(
                "the messages have changed since route() was called, and some of them have no "
                "plan. Call route() again. To prevent this, read a fixed version or period of "
                "the table, or checkpoint the DataFrame first"
            )
    check_none_stranded(stranded)


def check_none_stranded(held: int) -> None:
    """Raise unless the counts of the KIND_HELD blocks add up to zero."""
    if held:
        raise EngineError(
            f"{held:,} messages did not reach the task that routes their queue manager, "
            "because this Spark distributes groups differently from Apache Spark. The batch "
            "was not committed. Please report this as a bug"
        )


def _grouped_rows(coded: CodedRows) -> Iterator[pa.RecordBatch]:
    rows = _group_by_answer(*coded)
    yield from rows.append_column(c.ERROR, pa.nulls(len(rows), pa.string())).to_batches()


def _group_by_answer(answers: pa.Table, codes: NDArray[np.integer], messages: pa.Table) -> pa.Table:
    """Return a row per distinct put and destination, with a list column of its messages."""
    ends = np.cumsum(np.bincount(codes, minlength=answers.num_rows))
    # NumPy sorts 16-bit numbers by radix, which is several times faster.
    keys = codes.astype(np.uint16) if answers.num_rows <= 1 << 16 else codes
    in_order = messages.take(pa.array(np.argsort(keys, kind="stable")))
    groups = pa.ListArray.from_arrays(
        pa.array(np.append(0, ends), pa.int32()), in_order.to_struct_array().combine_chunks()
    )
    return decode_dictionaries(answers).append_column(GROUP, groups)


def _unpack_reject_block(payload: pa.Table, passed: Sequence[str], *, has_hops: bool) -> pa.Table:
    """Convert rejected messages from JSON to rows in the schema of routed ones, with an `error`."""
    documents = [json.loads(x) for x in payload[REJECT].to_pylist()]

    def column(name: str, kind: pa.DataType) -> pa.Array:
        return pa.array([x.get(name) for x in documents], kind)

    for x in documents if has_hops else ():
        x.update(
            {
                j.AT_QMGR: x.get(c.QMGR),
                j.AT_SEQ: x.get(c.PUT_SEQ),
                j.HOP: 1,
                j.DISPOSITION: REJECTED,
            }
        )
    schema, per_message = _result_columns(has_hops=has_hops)
    last = per_message[-1]
    messages = {
        c.PUT_SEQ: column(c.PUT_SEQ, pa.int64()),
        c.MESSAGE_ID: payload[c.MESSAGE_ID],
        c.PUT_TIME: column(c.PUT_TIME, pa.string()).cast(_TIMESTAMP),
        last.name: column(last.name, last.type),
        **{x: payload[x] for x in passed},
    }
    answers = pa.table({x.name: column(x.name, x.type) for x in schema})
    rows = _group_by_answer(answers, np.arange(len(documents)), pa.table(messages))
    return rows.append_column(c.ERROR, column(c.ERROR, pa.string()))


def unpack_rows(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """Yield the rows of the Arrow IPC streams in the column `data`; runs in `mapInArrow`."""
    for batch in batches:
        for data in batch.column(DATA):
            yield from from_ipc(data.as_buffer()).to_batches()


def unpack_rejects(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """Yield each rejected message's JSON from the Arrow IPC streams in the column `payload`."""
    for batch in batches:
        for payload in batch.column(PAYLOAD):
            yield from from_ipc(payload.as_buffer()).select([REJECT]).to_batches()


def missing_plan_ids(data: bytes) -> list[int]:
    """Read from Arrow IPC bytes the IDs of the puts for which a Spark worker had no routes."""
    ids: list[int] = from_ipc(data)[c.PLAN_ID].to_pylist()
    return ids


def parse_figures(text: str) -> dict[str, Any]:
    """Parse the JSON statistics, such as outcome counts, that a routing worker reports."""
    counts: dict[str, Any] = json.loads(text)
    return counts


def _read_outcome_blocks(
    batches: Iterator[pa.RecordBatch], passed: Sequence[str] = ()
) -> Iterator[tuple[pa.Table, NDArray[np.integer], pa.Table]]:
    """Deserialize the output of routing, yielding three values for each chunk of messages.

    They are its distinct puts and destinations, each message's index into those, and the messages.
    """
    for batch in batches:
        for at in range(batch.num_rows):
            data, answers, payload = (
                from_ipc(batch.column(name)[at].as_buffer()) for name in (DATA, ANSWERS, PAYLOAD)
            )
            codes = data[ANSWER].to_numpy()
            if c.SNAPSHOT_ID in data.column_names:
                answers, codes = _split_answers_by_snapshot(
                    answers, codes, data[c.SNAPSHOT_ID].combine_chunks()
                )
            messages = {
                c.PUT_SEQ: data[c.PUT_SEQ],
                c.MESSAGE_ID: payload[c.MESSAGE_ID].take(data[ROW]),
                c.PUT_TIME: data[c.PUT_TIME].cast(_TIMESTAMP),
                c.OUT_OF_ORDER: data[c.OUT_OF_ORDER],
                **{x: payload[x].take(data[ROW]) for x in passed},
            }
            yield answers, codes, pa.table(messages)


def _split_answers_by_snapshot(
    answers: pa.Table, codes: NDArray[np.integer], snapshots: pa.DictionaryArray
) -> tuple[pa.Table, NDArray[np.integer]]:
    """Give each distinct put and destination a row per snapshot in which its messages were put.

    Also return each message's new index into those rows.
    """
    count = len(snapshots.dictionary)
    codes, pairs = pd.factorize(codes.astype(np.int64) * count + snapshots.indices.to_numpy())
    answer, snapshot = np.divmod(pairs, count)
    names = pa.DictionaryArray.from_arrays(pa.array(snapshot, pa.int32()), snapshots.dictionary)
    at = answers.schema.get_field_index(c.SNAPSHOT_ID)
    return answers.take(pa.array(answer)).set_column(at, c.SNAPSHOT_ID, names), codes
