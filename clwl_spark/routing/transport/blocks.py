"""Pack messages into blocks: one row for each bucket and Arrow batch.

pandas would pay for every cell of every message in `applyInPandasWithState`. So the state function
sees only a few hundred rows of Arrow IPC streams. `keys` has all that the choice needs. `payload`
has the message IDs, or their rows in a `split`, and is passed along unread. A sender's first
message in a task adds a row that requests its facts.

A *bucket* is a group of senders that share one state. Each block costs about 0.5 ms whatever its
size, and each state has a cost too, so thousands of senders share a few buckets.
"""

import json
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any, Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.routing.arrow_rows import columns_of, names_in
from clwl_spark.routing.transport.side_groups import side_key
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema
from clwl_spark.tables.routing import OPTIONS
from clwl_spark.tables.timestamps import from_epoch_micros

BUCKET: Final = "bucket"
KIND: Final = "kind"
MESSAGES: Final = "messages"
KEYS: Final = "keys"
PAYLOAD: Final = "payload"
SPLIT: Final = "split"
SPLIT_ROW: Final = "split_row"
REJECT: Final = "reject"
DOCUMENT: Final = "document"
"""The REJECT to store for a valid message if it turns out to be a duplicate."""
WAS_ROUTED: Final = "was_routed"
"""Whether an earlier batch routed a message with the same key."""
OPENED: Final = "opened_names"
"""A put's object name and object queue manager as one value, for the duplicate check."""
REPEAT_KEY: Final = "repeat_key"
"""In a stream, a hash that a message shares with its duplicates; null if it has no ID."""

BIND_CODES: Final = {"AS_Q_DEF": 0, "ON_OPEN": 1, "NOT_FIXED": 2, "ON_GROUP": 3}
"""The codes of MQOO_BIND options in blocks."""

KIND_MESSAGES: Final = "MESSAGES"
KIND_REJECTS: Final = "REJECTS"
KIND_FACTS: Final = "FACTS"

NOT_PLANNED: Final = "NOT_PLANNED"
"""The `error` of a stream's put that was not planned ahead."""
REQUESTED: Final = {name: name if name == c.QMGR else f"requested_{name}" for name in REQUEST}
"""The columns in which a message's request reaches a `ClassMap`."""
CLASS_ID: Final = "class_id"
NAMES: Final = (c.OBJECT_NAME, c.OBJECT_QMGR)
"""If a batch has classes of names, these and CLASS_ID are among its keys."""
FOR_WALK: Final = {name: f"walked_{name}" for name in (c.MSG_LENGTH, c.PERSISTENT)}
"""The columns in which these options reach a `StartMap`, if messages have them."""
FOR_OUTCOMES: Final = {name: f"counted_{name}" for name in OPTIONS}
"""The copies of its options that a message carries for a lake's `outcomes`. They break no ties."""
FOR_COUNTS: Final = {name: FOR_OUTCOMES[name] for name in (c.MSG_LENGTH, c.APPLICATION)}
"""Those that a walk carries. Its first leg has the others."""

START: Final = "start"
"""The key with each message's first node, in a batch that is walked."""
TRAITS: Final = "traits"
"""The key with `Walkers.traits`, if the walk was planned ahead."""
SLICE: Final = "slice"
"""The number of a message's slice of time, which then takes the place of its sender's bucket."""
ROW: Final = "row"
AddKeys = Callable[[pa.Table], pa.Table]
"""Adds key columns to valid messages before they are packed."""
BlockRow = dict[str, Any]
"""A row of BLOCK_SCHEMA, as Arrow takes it. Its KIND decides which columns it has."""


GATHERED_ROWS: Final = 400_000
"""Rows packed at a time. Each block has a fixed cost, so blocks should be few and large."""
MAX_GATHERED_ROWS: Final = 1_600_000
"""The same where buckets or plans are many, which would otherwise make blocks small."""
_ROWS_PER_BLOCK: Final = 20_000
"""Rows at which a block's fixed cost, over all steps, is a small part of the cost of its rows."""
_ROWS_PER_PLAN: Final = 50
"""Rows per plan that justify repeating its answers, as each block does."""
BLOCK_ROWS: Final = 100_000
"""The largest block, so that one busy queue manager's blocks spread over all cores again."""
BLOCK_BYTES: Final = 2**23
"""The same in bytes before compression, for wide rows: Spark holds several copies of each block."""
_GATHERED_BYTES: Final = 2**28
_SIDE_BYTES: Final = 2**16
_SIDE_GROUPS: Final = 4096
"""Blocks over `_SIDE_BYTES` are spread over this many side groups of their bucket."""

_BLOCK_ARROW: Final = pa.schema(
    [
        (BUCKET, pa.string()),
        (c.QMGR, pa.string()),
        (KIND, pa.string()),
        (MESSAGES, pa.int64()),
        (KEYS, pa.binary()),
        (PAYLOAD, pa.binary()),
        (SPLIT, pa.string()),
    ]
)
BLOCK_SCHEMA: Final = from_arrow_schema(_BLOCK_ARROW)
_KEY_COLUMNS: Final = (c.PUT_SEQ, c.PUT_TIME, c.PLAN_ID, c.BIND, c.OPEN_ID, c.GROUP_ID)
OPTIONAL_KEYS: Final = {
    c.BIND: pa.scalar(BIND_CODES["AS_Q_DEF"], pa.int8()),
    c.OPEN_ID: pa.scalar(None, pa.int64()),
    c.GROUP_ID: pa.scalar(None, pa.binary()),
}
"""Columns that `pack_blocks` fills in, because the JVM takes as long to send a null as a number."""
_NOT_CARRIED: Final = frozenset(
    {c.QMGR, REJECT, c.RECORDED_ROUTE, *_KEY_COLUMNS, *REQUESTED.values(), *FOR_WALK.values()}
)
_ADDED_KEYS: Final = (CLASS_ID, *NAMES, START, TRAITS)
_DICTIONARIES: Final = (c.PLAN_ID, c.OPEN_ID, c.GROUP_ID, CLASS_ID, *NAMES, c.RECORDED_ROUTE)
"""The keys that have few distinct values."""
_UNCOMPRESSED: Final = pa.ipc.IpcWriteOptions()
"""Passed explicitly, because pyarrow otherwise reads environment variables on every call."""
_COMPRESSED: Final = pa.ipc.IpcWriteOptions(compression=pa.Codec("zstd", 1), use_threads=False)
"""For stored bindings, and for blocks that pass through Spark, which shrink to about a sixth."""
_ONE_THREAD: Final = pa.ipc.IpcReadOptions(use_threads=False)


EXIT_ONLY_COLUMNS: Final = (c.LOGICAL_ORDER, c.VIA, c.PERSISTENT, c.MSG_LENGTH, c.SCOPE)
"""Columns of messages that only a message exit reads."""


def extra_payload_columns(message_exit: str, *, rejects_duplicates: bool) -> tuple[str, ...]:
    """Return the extra message columns that a message exit or the duplicate check needs.

    Looking them up later would read every file again for every bucket.
    """
    if message_exit:
        return (c.MESSAGE_ID, *EXIT_ONLY_COLUMNS)
    return (c.MESSAGE_ID,) if rejects_duplicates else ()


def columns_from_payload(_split: str, payload: pa.Table, names: Sequence[str]) -> pa.Table:
    """Select columns, such as message_id, from the Arrow table that travels with messages."""
    return payload.select([*names])


def rejects_from_payload(payload: bytes, rows: NDArray[np.int32]) -> pa.Table | None:
    """Return the DOCUMENT of some rows of a block as their REJECT; None if any is missing."""
    table = from_ipc(payload)
    if DOCUMENT not in table.column_names:
        return None
    documents = table[DOCUMENT].take(pa.array(rows))
    return None if documents.null_count else pa.table({REJECT: documents})


@dataclass(frozen=True, slots=True)
class BlockForm:
    """How an engine's blocks represent the parts of messages that are not keys.

    Attributes:
        wanted_columns: the outcome columns that the engine needs; empty = all.
        read_columns: looks up message columns, given a split and rows of its payloads.
        read_rejects: builds the reject payload for rows of a block; None if it lacks the data.
        compresses: whether outcomes are compressed.
        saves_days: whether the states at the end of each day are wanted, as in a lake.
    """

    wanted_columns: tuple[str, ...] = ()
    read_columns: Callable[[str, pa.Table, Sequence[str]], pa.Table] = columns_from_payload
    read_rejects: Callable[[bytes, NDArray[np.int32]], pa.Table | None] = rejects_from_payload
    compresses: bool = False
    saves_days: bool = True


WITH_IDS: Final = BlockForm(compresses=True)
"""Blocks that carry message IDs and any exit columns, and get all outcome columns back."""


def bucket_for_qmgr(qmgr: str, buckets: int) -> str:
    """Hash a queue manager to one of `buckets` buckets. With 0, each has its own."""
    return str(zlib.crc32(qmgr.encode()) % buckets) if buckets else qmgr


def pack_blocks(
    batches: Iterable[pa.RecordBatch],
    buckets: int,
    rows_per_byte: float = 0.0,
    add_keys: AddKeys | None = None,
    *,
    has_side_groups: bool = True,
    passed_qmgrs: Sequence[str] = (),
) -> Iterator[pa.RecordBatch]:
    """Pack messages into blocks, followed by padding rows; runs in `mapInArrow`.

    A block has either rejected messages, or valid ones of one bucket in order of put_seq.

    Args:
        passed_qmgrs: their facts are requested even if they have no messages.
    """
    seen_qmgrs: set[str] = set()
    # A shuffle compresses anyway. Only blocks that Spark copies more often gain from it.
    compress = has_side_groups
    tables = (pa.Table.from_batches([batch]) for batch in batches)
    for table in gather_tables(tables, buckets):
        carried = [name for name in table.column_names if name not in _NOT_CARRIED]
        columns = columns_of(table)
        for name in OPTIONAL_KEYS.keys() - columns.keys():
            columns[name] = pa.repeat(OPTIONAL_KEYS[name], table.num_rows)
        valid, rejected = split_off_rejects(pa.table(columns))
        if add_keys is not None and valid.num_rows:
            valid, unplanned = split_off_rejects(_reject_unplanned(add_keys(valid)))
            rejected = pa.concat_tables([rejected, unplanned.select(rejected.column_names)])

        blocks = list(fact_requests(passed_qmgrs, buckets, seen_qmgrs))
        blocks += message_blocks(valid, buckets, seen_qmgrs, carried, compress=compress)
        for part in bounded_parts(rejected.select([REJECT, *carried])):
            # Any bucket can pass rejects on, so all go to that of the first.
            bucket = bucket_for_qmgr(rejected[c.QMGR][0].as_py() or "", buckets)
            blocks.append(reject_block(bucket, part, compress=True))
        yield from block_rows(blocks, rows_per_byte, has_side_groups=has_side_groups)


def _reject_unplanned(messages: pa.Table) -> pa.Table:
    if CLASS_ID not in messages.column_names or not messages[CLASS_ID].null_count:
        return messages

    is_unplanned = messages[CLASS_ID].is_null()
    names = [*REQUEST[1:], c.PUT_SEQ, c.PUT_TIME]  # without the snapshot
    puts = messages.select([REQUESTED.get(name, name) for name in names]).rename_columns(names)
    documents = np.full(messages.num_rows, None)
    for row, put in zip(
        np.flatnonzero(is_unplanned), puts.filter(is_unplanned).to_pylist(), strict=True
    ):
        put_time = from_epoch_micros(put[c.PUT_TIME]).isoformat()
        documents[row] = json.dumps(put | {c.PUT_TIME: put_time, c.ERROR: NOT_PLANNED})

    position = messages.schema.get_field_index(REJECT)
    field = messages.field(position)
    return messages.set_column(position, field, pa.array(documents, field.type))


def plan_ids(keys: pa.Table) -> pa.DictionaryArray:
    """Return the ID of the plan that routes each message of a block: its own, or its class's."""
    return keys[CLASS_ID if CLASS_ID in keys.column_names else c.PLAN_ID].combine_chunks()


def gather_tables(tables: Iterable[pa.Table], buckets: int) -> Iterator[pa.Table]:
    """Merge consecutive tables of messages into ones that are large enough to pack."""
    waiting: list[pa.Table] = []
    rows = 0
    size = 0
    wanted_rows = GATHERED_ROWS
    for table in tables:
        waiting.append(table)
        rows += table.num_rows
        size += table.nbytes
        wanted_rows = max(wanted_rows, _rows_for_large_blocks(table, buckets))
        if rows >= min(wanted_rows, MAX_GATHERED_ROWS) or size >= _GATHERED_BYTES:
            yield pa.concat_tables(waiting).unify_dictionaries()
            waiting = []
            rows = 0
            size = 0
    if waiting:
        yield pa.concat_tables(waiting).unify_dictionaries()


def _rows_for_large_blocks(sample: pa.Table, buckets: int) -> int:
    """Estimate how many messages like these must be packed together for blocks to pay off.

    Many distinct puts need more rows: with 29,500 puts of eight routes each, GATHERED_ROWS gave as
    many distinct results as messages.
    """
    encoded = sample[c.QMGR].dictionary_encode()
    qmgrs = max((len(chunk.dictionary) for chunk in encoded.chunks), default=0)
    used_buckets = min(qmgrs, buckets) if buckets else qmgrs
    has_classes = REQUESTED[c.OBJECT_NAME] in sample.column_names
    plans = 0 if has_classes else pc.count_distinct(sample[c.PLAN_ID]).as_py()
    return max(_ROWS_PER_BLOCK * used_buckets, _ROWS_PER_PLAN * plans)


def split_off_rejects(table: pa.Table) -> tuple[pa.Table, pa.Table]:
    """Return the messages that can be routed, and those that are rejected."""
    if table[REJECT].null_count == table.num_rows:
        return table, table.slice(0, 0)
    rejected = pc.is_valid(table[REJECT])
    return table.filter(pc.invert(rejected)), table.filter(rejected)


def block_rows(
    blocks: Sequence[BlockRow], rows_per_byte: float, *, has_side_groups: bool = True
) -> Iterator[pa.RecordBatch]:
    """Yield blocks as one Arrow batch, each followed by its `padding_rows`.

    With `has_side_groups`, a large block gets a `side_key` in place of its bucket.
    """
    rows: list[BlockRow] = []
    for block in blocks:
        streams = (block.get(KEYS, b""), block.get(PAYLOAD, b""))
        size = sum(map(len, streams))
        group = str(block[BUCKET])
        if has_side_groups and size > _SIDE_BYTES:
            checksum = sum(map(zlib.crc32, streams))
            group = side_key(group, checksum % _SIDE_GROUPS)
        rows.append({**block, BUCKET: group})
        rows += [{BUCKET: group}] * padding_rows(size, rows_per_byte)
    if rows:
        yield pa.RecordBatch.from_pylist(rows, schema=_BLOCK_ARROW)


def padding_rows(size: int, rows_per_byte: float) -> int:
    """Return how many empty rows must follow a row of `size` bytes to keep Arrow batches small.

    Spark limits Arrow batches by rows and not by bytes, so 50,000 blocks would take gigabytes.
    Without padding, 40 million messages took 1.8 GB in one worker.
    """
    return int(size * rows_per_byte)


def to_ipc(table: pa.Table, *, compress: bool = False) -> bytes:
    sink = pa.BufferOutputStream()
    options = _COMPRESSED if compress else _UNCOMPRESSED
    with pa.ipc.new_stream(sink, table.schema, options=options) as writer:
        writer.write_table(table)
    return bytes(sink.getvalue())


def from_ipc(data: bytes) -> pa.Table:
    return pa.ipc.open_stream(data, options=_ONE_THREAD).read_all()


def message_blocks(
    table: pa.Table,
    buckets: int,
    seen_qmgrs: set[str],
    payload: Sequence[str],
    split: str = "",
    *,
    compress: bool = False,
) -> Iterator[BlockRow]:
    """Yield a request for each new sender's facts, and then the blocks of some valid messages.

    Args:
        seen_qmgrs: the senders whose facts were already requested. New ones are added.
        payload: the columns that are passed along unread.
        split: where the messages are stored, if the payload has only their row numbers.
    """
    if table.num_rows == 0:
        return
    qmgrs = table[c.QMGR].combine_chunks().dictionary_encode()
    yield from fact_requests(qmgrs.unique().to_pylist(), buckets, seen_qmgrs)

    if SLICE in table.column_names:
        codes = table[SLICE].to_numpy()
        bucket_by_code = [str(number) for number in range(codes.max() + 1)]
    else:
        bucket_by_qmgr = [bucket_for_qmgr(qmgr, buckets) for qmgr in qmgrs.dictionary.to_pylist()]
        code_by_qmgr, distinct_buckets = pd.factorize(np.array(bucket_by_qmgr, dtype=object))
        bucket_by_code = distinct_buckets.tolist()
        codes = code_by_qmgr.astype(np.int32)[qmgrs.indices.to_numpy()]

    keys = [*_KEY_COLUMNS, *names_in(table, _ADDED_KEYS)]
    if c.RECORDED_ROUTE in table.column_names and table[c.RECORDED_ROUTE].null_count < len(table):
        keys.append(c.RECORDED_ROUTE)
    for code, messages in _by_code(table.select([*keys, *payload]), codes):
        for part in bounded_parts(messages):
            own_keys = part.select(keys).combine_chunks()
            encoded = {
                name: own_keys[name].dictionary_encode()
                for name in names_in(own_keys, _DICTIONARIES)
            }
            yield {
                BUCKET: bucket_by_code[code],
                KIND: KIND_MESSAGES,
                MESSAGES: part.num_rows,
                KEYS: to_ipc(pa.table(columns_of(own_keys) | encoded), compress=compress),
                PAYLOAD: to_ipc(part.select(payload).combine_chunks(), compress=compress),
                SPLIT: split,
            }


def _by_code(messages: pa.Table, codes: NDArray[np.int32]) -> Iterator[tuple[int, pa.Table]]:
    put_seq = messages[c.PUT_SEQ].to_numpy()
    if not is_sorted_by_group(codes, put_seq):
        order = argsort_by_group(codes, put_seq)
        messages = messages.take(pa.array(order))
        codes = codes[order]
    for rows in equal_runs(codes):
        yield int(codes[rows.start]), messages[rows]


def fact_requests(qmgrs: Iterable[str], buckets: int, seen: set[str]) -> Iterator[BlockRow]:
    """Yield a row that requests the facts of each queue manager that is not yet in `seen`."""
    for qmgr in qmgrs:
        if qmgr not in seen:
            seen.add(qmgr)
            yield {BUCKET: bucket_for_qmgr(qmgr, buckets), c.QMGR: qmgr, KIND: KIND_FACTS}


def bounded_parts(table: pa.Table) -> Iterator[pa.Table]:
    """Yield slices of an Arrow table within a row and a byte limit; a single row may exceed it."""
    for start in range(0, table.num_rows, BLOCK_ROWS):
        part = table.slice(start, BLOCK_ROWS)
        # A slice shares its column's whole dictionary, so cutting would not make that smaller.
        size = sum(cells.nbytes for cells in part.columns if not pa.types.is_dictionary(cells.type))
        if size > BLOCK_BYTES and part.num_rows > 1:
            half = part.num_rows // 2
            yield from bounded_parts(part[:half])
            yield from bounded_parts(part[half:])
        else:
            yield part


def reject_block(bucket: str, rejected: pa.Table, *, compress: bool = False) -> BlockRow:
    """Pack rejected messages into one block, which has a payload but no keys."""
    return {
        BUCKET: bucket,
        KIND: KIND_REJECTS,
        MESSAGES: rejected.num_rows,
        KEYS: b"",
        PAYLOAD: to_ipc(rejected.combine_chunks(), compress=compress),
        SPLIT: "",
    }


def is_sorted_by_group(codes: NDArray[Any], put_seq: NDArray[np.int64]) -> bool:
    """Return whether rows are strictly ordered by group code, and within a group by put_seq."""
    starts_next_group = codes[1:] > codes[:-1]
    ascends_in_group = (codes[1:] == codes[:-1]) & (put_seq[1:] > put_seq[:-1])
    return bool(np.all(starts_next_group | ascends_in_group))


def equal_runs(values: NDArray[Any]) -> Iterator[slice]:
    """Yield the slice of each run of equal neighbours in an array."""
    changes = np.flatnonzero(values[1:] != values[:-1]) + 1
    for start, end in pairwise(sorted({0, *changes.tolist(), len(values)})):
        yield slice(start, end)


def argsort_by_group(codes: NDArray[Any], put_seq: NDArray[np.int64]) -> NDArray[np.int64]:
    """Return the indexes that sort rows stably by group code, which is not negative, and put_seq.

    Small codes are sorted as 16 bits, which needs no comparisons. A million rows with 256 codes
    took half of `lexsort`'s time, and a third where put_seq ascends, as it does in most files.
    """
    narrow = codes.astype(np.uint16) if codes.max(initial=0) < 1 << 16 else codes
    if bool(np.all(put_seq[1:] >= put_seq[:-1])):
        return np.argsort(narrow, kind="stable")
    order = np.argsort(put_seq, kind="stable")
    if not narrow.any():  # There is only one group.
        return order
    return order.take(np.argsort(narrow[order], kind="stable"))


def rank_message_ids(message_ids: pa.Array | pa.ChunkedArray) -> NDArray[np.int64]:
    """Rank message IDs by their bytes. A null ranks first, as an empty ID (SEMANTICS P25)."""
    ranks = pc.rank(message_ids.fill_null(b""), tiebreaker="dense")
    return np.array(ranks, dtype=np.int64)


class Numbering:
    """Gives distinct integers consecutive numbers from 0, over several calls.

    Values that first appear in the same call are numbered in ascending order.
    """

    def __init__(self) -> None:
        self._values = pd.Index([], dtype=np.int64)

    def __len__(self) -> int:
        return len(self._values)

    def of(self, values: NDArray[np.int64]) -> NDArray[np.int64]:
        """Map integers to consecutive numbers from 0, giving unseen ones the next numbers."""
        numbers: NDArray[np.int64] = self._values.get_indexer(pd.Index(values))
        is_new = numbers < 0
        if is_new.any():
            new_number, new_values = pd.factorize(values[is_new], sort=True)
            numbers[is_new] = len(self._values) + new_number
            self._values = pd.Index(np.concatenate([self._values, new_values]))
        return numbers
