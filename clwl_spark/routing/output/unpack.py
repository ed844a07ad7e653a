"""Routed blocks become rows again: outcomes, rejected messages, history; runs in `mapInArrow`."""

import json
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

import numpy as np
import pandas as pd
import pyarrow as pa
from numpy.typing import NDArray
from pyspark.sql.types import ArrayType, StringType, StructField, StructType

from clwl_spark.errors import InputError
from clwl_spark.routing.intake.blocks import KIND, KIND_REJECTS, PAYLOAD, REJECT, from_ipc
from clwl_spark.routing.output.block_results import ANSWER, KIND_MISSING, KIND_OUTCOMES, ROW
from clwl_spark.routing.state.answers import ANSWER_SCHEMA, with_words
from clwl_spark.tables import OUTCOMES
from clwl_spark.tables import columns as c

DATA: Final = "data"
ANSWERS: Final = "answers"
_TIMESTAMP: Final = pa.timestamp("us", tz="UTC")
_TYPES: Final = {x.name: x.type for x in OUTCOMES.columns}
_PER_MESSAGE: Final = (c.PUT_SEQ, c.MESSAGE_ID, c.PUT_TIME, c.OUT_OF_ORDER)
ROUTED_COLUMNS: Final = [x for x in OUTCOMES.names if x != c.RUN_ID]
GROUP: Final = "grouped"
GROUPED_SCHEMA: Final = ", ".join(
    [
        *(f"{x} {_TYPES[x]}" for x in ANSWER_SCHEMA.names),
        f"{GROUP} array<struct<{', '.join(f'{x}: {_TYPES[x]}' for x in _PER_MESSAGE)}>>",
    ]
)


def unpack_outcomes(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.Table]:
    """Yield each block's rows of `outcomes`, with the string columns as dictionaries."""
    for answers, codes, messages in _blocks(batches):
        rows = answers.take(pa.array(codes))
        columns = {x: (messages if x in _PER_MESSAGE else rows)[x] for x in ROUTED_COLUMNS}
        yield pa.table(columns)


def group_outcomes(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """Yield one row per answer of each block, with the list of its messages (`GROUPED_SCHEMA`).

    An answer's ten strings then reach the JVM once instead of once per message.
    """
    for answers, codes, messages in _blocks(batches):
        yield from _grouped(answers, codes, messages).to_batches()


def results_schema(passed: Sequence[StructField]) -> StructType:
    """Return the schema of `group_results`."""
    types = OUTCOMES.schema
    head, own = (
        [StructField(x, types[x].dataType) for x in names]
        for names in (ANSWER_SCHEMA.names, _PER_MESSAGE)
    )
    group = StructField(GROUP, ArrayType(StructType([*own, *passed])))
    return StructType([*head, group, StructField(c.ERROR, StringType())])


def group_results(
    passed: Sequence[str], batches: Iterable[pa.RecordBatch]
) -> Iterator[pa.RecordBatch]:
    """Unpack like `group_outcomes`, with the `passed` columns, and rejected messages with `error`.

    Raises:
        InputError: a plan is missing.
    """
    for block in (x.slice(at, 1) for x in batches for at in range(x.num_rows)):
        kind = block[KIND][0].as_py()
        if kind == KIND_OUTCOMES:
            for answers, codes, messages in _blocks(iter([block]), passed):
                rows = _grouped(answers, codes, messages)
                errors = pa.nulls(rows.num_rows, pa.string())
                yield from rows.append_column(c.ERROR, errors).to_batches()
        elif kind == KIND_REJECTS:
            yield from _rejected(from_ipc(block[PAYLOAD][0].as_buffer()), passed).to_batches()
        elif kind == KIND_MISSING:
            raise InputError(
                "the messages have changed since route() was called, and some of them have no "
                "plan. Call route() again. To prevent this, read a fixed version or period of "
                "the table, or checkpoint the DataFrame first"
            )


def _grouped(answers: pa.Table, codes: NDArray[np.integer], messages: pa.Table) -> pa.Table:
    ends = np.cumsum(np.bincount(codes, minlength=answers.num_rows))
    # NumPy sorts 16-bit numbers by radix, which is several times faster.
    keys = codes.astype(np.uint16) if answers.num_rows <= 1 << 16 else codes
    in_order = messages.take(pa.array(np.argsort(keys, kind="stable")))
    groups = pa.ListArray.from_arrays(
        pa.array(np.append(0, ends), pa.int32()), in_order.to_struct_array().combine_chunks()
    )
    return with_words(answers).append_column(GROUP, groups)


def _rejected(payload: pa.Table, passed: Sequence[str]) -> pa.Table:
    """Return a reject block as rows of `group_results`, with one message in each."""
    documents = [json.loads(x) for x in payload[REJECT].to_pylist()]

    def column(name: str, kind: pa.DataType) -> pa.Array:
        return pa.array([x.get(name) for x in documents], kind)

    words = with_words(ANSWER_SCHEMA.empty_table()).schema
    own = {
        c.PUT_SEQ: column(c.PUT_SEQ, pa.int64()),
        c.MESSAGE_ID: payload[c.MESSAGE_ID],
        c.PUT_TIME: column(c.PUT_TIME, pa.string()).cast(_TIMESTAMP),
        c.OUT_OF_ORDER: pa.nulls(len(documents), pa.bool_()),
        **{x: payload[x] for x in passed},
    }
    answers = pa.table({x.name: column(x.name, x.type) for x in words})
    rows = _grouped(answers, np.arange(len(documents)), pa.table(own))
    return rows.append_column(c.ERROR, column(c.ERROR, pa.string()))


def unpack_rows(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """Yield the rows of blocks whose data is a table: history, or saved states."""
    for batch in batches:
        for data in batch.column(DATA):
            yield from from_ipc(data.as_buffer()).to_batches()


def unpack_rejects(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """One row per block in, one row per rejected message out: a JSON document each."""
    for batch in batches:
        for payload in batch.column(PAYLOAD):
            yield from from_ipc(payload.as_buffer()).select([REJECT]).to_batches()


def missing_plan_ids(data: bytes) -> list[int]:
    """The plan ids of a block that says which plans are missing."""
    ids: list[int] = from_ipc(data)[c.PLAN_ID].to_pylist()
    return ids


def figures(text: str) -> dict[str, Any]:
    """The counts of a block."""
    counts: dict[str, Any] = json.loads(text)
    return counts


def _blocks(
    batches: Iterator[pa.RecordBatch], passed: Sequence[str] = ()
) -> Iterator[tuple[pa.Table, NDArray[np.integer], pa.Table]]:
    """Yield each block's answers and, per outcome, its row of them and its `_PER_MESSAGE`."""
    for batch in batches:
        for at in range(batch.num_rows):
            data, answers, payload = (
                from_ipc(batch.column(name)[at].as_buffer()) for name in (DATA, ANSWERS, PAYLOAD)
            )
            codes = data[ANSWER].to_numpy()
            if c.SNAPSHOT_ID in data.column_names:
                answers, codes = _by_snapshot(answers, codes, data[c.SNAPSHOT_ID].combine_chunks())
            messages = {
                c.PUT_SEQ: data[c.PUT_SEQ],
                c.MESSAGE_ID: payload[c.MESSAGE_ID].take(data[ROW]),
                c.PUT_TIME: data[c.PUT_TIME].cast(_TIMESTAMP),
                c.OUT_OF_ORDER: data[c.OUT_OF_ORDER],
                **{x: payload[x].take(data[ROW]) for x in passed},
            }
            yield answers, codes, pa.table(messages)


def _by_snapshot(
    answers: pa.Table, codes: NDArray[np.integer], snapshots: pa.DictionaryArray
) -> tuple[pa.Table, NDArray[np.integer]]:
    """Split the answers by their outcomes' snapshots, for snapshots that share a plan."""
    count = len(snapshots.dictionary)
    codes, pairs = pd.factorize(codes.astype(np.int64) * count + snapshots.indices.to_numpy())
    answer, snapshot = np.divmod(pairs, count)
    names = pa.DictionaryArray.from_arrays(pa.array(snapshot, pa.int32()), snapshots.dictionary)
    at = answers.schema.get_field_index(c.SNAPSHOT_ID)
    return answers.take(pa.array(answer)).set_column(at, c.SNAPSHOT_ID, names), codes
