"""Pack messages into blocks: one row for each bucket and Arrow batch.

pandas would pay for every cell of every message in `applyInPandasWithState`. So the state function
sees only a few hundred rows of Arrow IPC streams. `keys` has all that the choice needs. `payload`
has the message IDs, or their rows in a `split`, and is passed along unread. A sender's first
message in a task adds a row that requests its facts.

A *bucket* is a group of senders that share one state. Each block costs about 0.5 ms whatever its
size, and each state has a cost too, so thousands of senders share a few buckets.

`applyInPandasWithState` copies a whole group into one buffer of at most 2 GiB. So each large block
travels in a *side group*, whose key has the same hash as its bucket's and sorts before it. Spark
sends both to one task, side groups first, whatever the number of partitions. The task keeps their
blocks on disk until the bucket's own group arrives with the state. Spark cannot change the hash
(Murmur3 with seed 42) without breaking all streaming checkpoints. Even so, a batch is committed
only if every block has reached its bucket.
"""

import json
import struct
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache
from itertools import pairwise
from typing import Any, Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema
from clwl_spark.tables.timestamps import from_epoch_micros

_MARK: Final = "\x01"
_MASK: Final = 2**32 - 1
_SEED: Final = 42
_C1, _C2, _C3 = 0xCC9E2D51, 0x1B873593, 0xE6546B64


@lru_cache(maxsize=4096)
def side_key(bucket: str, part: int) -> str:
    """Return a key that Spark sends to the same partition as `bucket`, but sorts before it."""
    target = _murmur_state(bucket.encode()) ^ len(bucket.encode())
    attempt = 0
    while True:  # One ending in 16 is ASCII.
        start = f"{_MARK}{part}.{attempt} {bucket}{_MARK}".encode()
        start += b" " * (-len(start) % 4)
        ending = _murmur_preimage(_murmur_state(start), target ^ (len(start) + 4))
        if ending.isascii():
            return (start + ending).decode()
        attempt += 1


def bucket_of_side_key(key: str) -> str | None:
    """Return the Spark grouping key behind a key crafted to share its hash; None if not crafted."""
    return key[:-4].partition(" ")[2].rpartition(_MARK)[0] if key.startswith(_MARK) else None


def _murmur_state(data: bytes) -> int:
    """Return Murmur3's state before its last step. Spark takes each trailing byte as a word."""
    state = _SEED
    for word in struct.unpack(f"<{len(data) // 4}i{len(data) % 4}b", data):
        state = (
            _rotate_left_32(state ^ _rotate_left_32(word * _C1, 15) * _C2, 13) * 5 + _C3
        ) & _MASK
    return state


def _murmur_preimage(before: int, after: int) -> bytes:
    """Return the four bytes that take Murmur3 from one state to another."""
    scrambled = _rotate_left_32(_divide_mod_32(after - _C3, 5), 32 - 13) ^ before
    return _divide_mod_32(_rotate_left_32(_divide_mod_32(scrambled, _C2), 32 - 15), _C1).to_bytes(
        4, "little"
    )


def _rotate_left_32(word: int, bits: int) -> int:
    word &= _MASK
    return (word << bits | word >> (32 - bits)) & _MASK


def _divide_mod_32(word: int, odd: int) -> int:
    """Undo the multiplication of a 32-bit word by an odd number."""
    return word * pow(odd, -1, _MASK + 1) & _MASK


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
            at, new = pd.factorize(values[is_new], sort=True)
            numbers[is_new] = len(self._values) + at
            self._values = pd.Index(np.concatenate([self._values, new]))
        return numbers


BUCKET: Final = "bucket"
KIND: Final = "kind"
MESSAGES: Final = "messages"
KEYS: Final = "keys"
PAYLOAD: Final = "payload"
CARGO: Final = "cargo"
SPLIT: Final = "split"
SPLIT_ROW: Final = "split_row"
REJECT: Final = "reject"
DOCUMENT: Final = "document"
"""The REJECT to store for a valid message if it turns out to be a duplicate."""
WAS_ROUTED: Final = "was_routed"
"""Whether an earlier batch routed a message with the same key."""

BIND_CODES: Final = {"AS_Q_DEF": 0, "ON_OPEN": 1, "NOT_FIXED": 2, "ON_GROUP": 3}
"""The codes of MQOO_BIND options in blocks."""

KIND_MESSAGES: Final = "MESSAGES"
KIND_REJECTS: Final = "REJECTS"
KIND_FACTS: Final = "FACTS"
KIND_CARGO: Final = "CARGO"

NOT_PLANNED: Final = "NOT_PLANNED"
"""The `error` of a stream's put that was not planned ahead."""
REQUESTED: Final = {x: x if x == c.QMGR else f"requested_{x}" for x in REQUEST}
"""The columns in which a message's request reaches a `ClassMap`."""
CLASS_ID: Final = "class_id"
NAMES: Final = (c.OBJECT_NAME, c.OBJECT_QMGR)
"""If a batch has classes of names, these and CLASS_ID are among its keys."""
FOR_WALK: Final = {x: f"walked_{x}" for x in (c.MSG_LENGTH, c.PERSISTENT)}
"""The columns in which these options reach a `StartMap`, if messages have them."""
FOR_COUNTS: Final = {x: f"counted_{x}" for x in (c.MSG_LENGTH, c.APPLICATION)}
"""The copies that a lake's walk carries for `path_counts`. They break no ties."""

START: Final = "start"
"""The key with each message's first node, in a batch that is walked."""
TRAITS: Final = "traits"
"""The key with `Walkers.traits`, if the walk was planned ahead."""
ROW: Final = "row"
AddKeys = Callable[[pa.Table], pa.Table]
"""Adds key columns to valid messages before they are packed."""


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


def reject_documents_from_payload(payload: bytes, rows: NDArray[np.int32]) -> pa.Table | None:
    """Read rejected messages' contents as JSON from Arrow IPC bytes; None if any is missing."""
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
        passed: looks up message columns, given a split and rows of its payloads.
        set_aside: builds the reject payload for rows of a block; None if the block lacks the data.
        compresses: whether outcomes are compressed.
        saves_days: whether the states at the end of each day are wanted, as in a lake.
    """

    wanted_columns: tuple[str, ...] = ()
    passed: Callable[[str, pa.Table, Sequence[str]], pa.Table] = columns_from_payload
    set_aside: Callable[[bytes, NDArray[np.int32]], pa.Table | None] = reject_documents_from_payload
    compresses: bool = False
    saves_days: bool = True


WITH_IDS: Final = BlockForm(compresses=True)
"""Blocks that carry message IDs and any exit columns, and get all outcome columns back."""


def bucket_for_qmgr(qmgr: str, buckets: int) -> str:
    """Hash a queue manager to one of `buckets` routing groups. With 0, each has its own."""
    return str(zlib.crc32(qmgr.encode()) % buckets) if buckets else qmgr


def pack_blocks(  # noqa: PLR0913
    batches: Iterable[pa.RecordBatch],
    buckets: int,
    rows_per_byte: float = 0.0,
    add_keys: AddKeys | None = None,
    *,
    has_side_groups: bool = True,
    cargo: Sequence[str] = (),
    address: Callable[[dict[str, Any]], Iterable[dict[str, Any]]] | None = None,
    passed_qmgrs: Sequence[str] = (),
) -> Iterator[pa.RecordBatch]:
    """Pack many messages into each Spark row as Arrow IPC, with padding; runs in `mapInArrow`.

    A row has either valid or rejected messages. Valid ones are of one group of senders (a bucket),
    in put_seq order.

    Args:
        cargo: columns to pack separately, as a block's CARGO.
        address: turns each block into the rows to send.
        passed_qmgrs: their facts are requested even if they have no messages.
    """
    seen_qmgrs: set[str] = set()
    # A shuffle compresses anyway. Only blocks that Spark copies more often gain from it.
    compress = has_side_groups or address is not None
    for table in gather_tables((pa.Table.from_batches([batch]) for batch in batches), buckets):
        routable, rejected = split_off_rejects(_with_all_keys(table))
        carried = [x for x in table.column_names if x not in _NOT_CARRIED]
        if add_keys is not None and routable.num_rows:
            routable, unplanned = split_off_rejects(_reject_unplanned(add_keys(routable)))
            rejected = pa.concat_tables([rejected, unplanned.select(rejected.column_names)])
        blocks = [
            *_fact_requests(passed_qmgrs, buckets, seen_qmgrs),
            *message_blocks(routable, buckets, seen_qmgrs, carried, compress=compress, cargo=cargo),
        ]
        if rejected.num_rows:
            qmgr = rejected[c.QMGR][0].as_py() or ""
            bucket = bucket_for_qmgr(qmgr, buckets)
            parts = bounded_parts(rejected.select([REJECT, *carried]))
            blocks += [reject_block(bucket, x, compress=True) for x in parts]
        if address:
            blocks = [y for x in blocks for y in address(x)]
        yield from block_rows(blocks, rows_per_byte, has_side_groups=has_side_groups)


def _with_all_keys(messages: pa.Table) -> pa.Table:
    """Add the columns bind, open_id and group_id with their defaults, if messages lack them."""
    for name, default in OPTIONAL_KEYS.items():
        if name not in messages.column_names:
            messages = messages.append_column(name, pa.repeat(default, messages.num_rows))
    return messages


def _reject_unplanned(messages: pa.Table) -> pa.Table:
    """Reject the messages for which a `ClassMap` found no plan."""
    if CLASS_ID not in messages.column_names or not messages[CLASS_ID].null_count:
        return messages
    lacks = messages[CLASS_ID].is_null()
    names = [*REQUEST[1:], c.PUT_SEQ, c.PUT_TIME]
    rows = messages.select([REQUESTED.get(x, x) for x in names]).rename_columns(names).filter(lacks)
    documents = np.full(messages.num_rows, None)
    documents[lacks.to_numpy()] = [
        json.dumps(
            x | {c.PUT_TIME: from_epoch_micros(x[c.PUT_TIME]).isoformat(), c.ERROR: NOT_PLANNED}
        )
        for x in rows.to_pylist()
    ]
    at = messages.schema.get_field_index(REJECT)
    return messages.set_column(at, messages.field(at), pa.array(documents, messages.field(at).type))


def plan_ids(keys: pa.Table) -> pa.DictionaryArray:
    """Return the ID of the plan that routes each message of a block: its own, or its class's."""
    return keys[CLASS_ID if CLASS_ID in keys.column_names else c.PLAN_ID].combine_chunks()


def gather_tables(tables: Iterable[pa.Table], buckets: int) -> Iterator[pa.Table]:
    """Yield consecutive Arrow tables of messages merged into ones large enough to serialize.

    Many distinct puts need more rows: with 29,500 puts of eight routes each, GATHERED_ROWS gave as
    many distinct results as messages.
    """
    waiting: list[pa.Table] = []
    rows = size = needed = 0
    for table in tables:
        waiting.append(table)
        rows, size = rows + table.num_rows, size + table.nbytes
        qmgrs = max(map(_count_distinct, table[c.QMGR].chunks), default=0)
        has_classes = REQUESTED[c.OBJECT_NAME] in table.column_names
        plans = 0 if has_classes else pc.count_distinct(table[c.PLAN_ID]).as_py()
        needed = max(needed, _ROWS_PER_BLOCK * min(qmgrs, buckets or qmgrs), _ROWS_PER_PLAN * plans)
        if rows >= min(MAX_GATHERED_ROWS, max(GATHERED_ROWS, needed)) or size >= _GATHERED_BYTES:
            yield pa.concat_tables(waiting).unify_dictionaries()
            waiting, rows, size = [], 0, 0
    if waiting:
        yield pa.concat_tables(waiting).unify_dictionaries()


def _count_distinct(column: pa.Array) -> int:
    """Count a column's distinct values. For a dictionary column, this is an upper bound."""
    if pa.types.is_dictionary(column.type):
        return len(column.dictionary)
    return int(pc.count_distinct(column).as_py())


def split_off_rejects(table: pa.Table) -> tuple[pa.Table, pa.Table]:
    """Split messages into those that can be routed and those that are rejected."""
    if table[REJECT].null_count == table.num_rows:
        return table, table.slice(0, 0)
    rejected = pc.is_valid(table[REJECT])
    return table.filter(pc.invert(rejected)), table.filter(rejected)


def block_rows(
    blocks: Sequence[dict[str, object]], rows_per_byte: float, *, has_side_groups: bool = True
) -> Iterator[pa.RecordBatch]:
    """Yield serialized chunks of messages as an Arrow batch, with empty rows after large ones.

    The empty rows limit the bytes in Spark's batches. With `has_side_groups`, a large chunk gets a
    `side_key` in place of its grouping key.
    """
    rows: list[dict[str, object]] = []
    for block in blocks:
        data = [x for x in block.values() if isinstance(x, bytes)]
        group, size = str(block[BUCKET]), sum(map(len, data))
        if has_side_groups and size > _SIDE_BYTES:
            group = side_key(group, sum(map(zlib.crc32, data)) % _SIDE_GROUPS)
        rows.append({**block, BUCKET: group})
        rows.extend({BUCKET: group} for _ in range(padding_rows(size, rows_per_byte)))
    if rows:
        yield pa.RecordBatch.from_pylist(rows, schema=_BLOCK_ARROW)


def padding_rows(size: int, rows_per_byte: float) -> int:
    """Return how many empty rows must follow a row of `size` bytes to keep Arrow batches small.

    Spark limits Arrow batches by rows and not by bytes, so 50,000 blocks would take gigabytes.
    Without padding, 40 million messages took 1.8 GB in one worker.
    """
    return int(size * rows_per_byte)


def to_ipc(table: pa.Table, *, compress: bool = False) -> bytes:
    """Serialize a table as an Arrow IPC stream."""
    sink, options = pa.BufferOutputStream(), _COMPRESSED if compress else _UNCOMPRESSED
    with pa.ipc.new_stream(sink, table.schema, options=options) as writer:
        writer.write_table(table)
    return bytes(sink.getvalue())


def from_ipc(data: bytes) -> pa.Table:
    """Read a table from an Arrow IPC stream."""
    return pa.ipc.open_stream(data, options=_ONE_THREAD).read_all()


def message_blocks(  # noqa: PLR0913
    table: pa.Table,
    buckets: int,
    seen_qmgrs: set[str],
    payload: Sequence[str],
    split: str = "",
    *,
    compress: bool = False,
    cargo: Sequence[str] = (),
) -> Iterator[dict[str, object]]:
    """Yield valid messages as Arrow IPC chunks, each of one group of queue managers, by put_seq.

    Args:
        seen_qmgrs: the senders whose facts were already requested. New ones are added.
        payload: the columns that are passed along unread.
        split: where the messages are stored, if the payload has only their row numbers.
        cargo: the columns of `payload` that are packed separately.
    """
    if table.num_rows == 0:
        return
    qmgrs = table[c.QMGR].combine_chunks()
    if not pa.types.is_dictionary(qmgrs.type):
        qmgrs = qmgrs.dictionary_encode()
    qmgr_buckets = [bucket_for_qmgr(x, buckets) for x in qmgrs.dictionary.to_pylist()]
    yield from _fact_requests(qmgrs.unique().to_pylist(), buckets, seen_qmgrs)
    qmgr_codes, names = pd.factorize(np.array(qmgr_buckets, dtype=object))
    codes = qmgr_codes.astype(np.int32)[qmgrs.indices.to_numpy()]
    order = _block_order(codes, table)
    keys = [*_KEY_COLUMNS, *(x for x in _ADDED_KEYS if x in table.column_names)]
    if (
        c.RECORDED_ROUTE in table.column_names
        and table[c.RECORDED_ROUTE].null_count < table.num_rows
    ):
        keys.append(c.RECORDED_ROUTE)
    table = table.select([*keys, *payload])
    if order is not None:
        table, codes = table.take(pa.array(order)), codes[order]
    starts = [0, *(np.nonzero(np.diff(codes))[0] + 1).tolist(), len(codes)]
    parts = ((at, x) for at, end in pairwise(starts) for x in bounded_parts(table[at:end]))
    unread = {PAYLOAD: [x for x in payload if x not in cargo], **({CARGO: cargo} if cargo else {})}
    for start, part in parts:
        yield {
            BUCKET: names[codes[start]],
            KIND: KIND_MESSAGES,
            MESSAGES: part.num_rows,
            KEYS: to_ipc(_encode_keys(part.select(keys)), compress=compress),
            **{
                x: to_ipc(part.select(y).combine_chunks(), compress=compress)
                for x, y in unread.items()
            },
            SPLIT: split,
        }


def _fact_requests(
    qmgrs: Iterable[str], buckets: int, seen: set[str]
) -> Iterator[dict[str, object]]:
    """Yield a row that requests a queue manager's routes, when it first appears."""
    for qmgr in (x for x in qmgrs if x not in seen):
        seen.add(qmgr)
        yield {BUCKET: bucket_for_qmgr(qmgr, buckets), c.QMGR: qmgr, KIND: KIND_FACTS}


def bounded_parts(table: pa.Table) -> Iterator[pa.Table]:
    """Yield slices of an Arrow table within a row and a byte limit; a single row may exceed it."""
    for start in range(0, table.num_rows, BLOCK_ROWS):
        part = table.slice(start, BLOCK_ROWS)
        # A slice shares its column's whole dictionary, so cutting would not make that smaller.
        size = sum(x.nbytes for x in part.columns if not pa.types.is_dictionary(x.type))
        if size > BLOCK_BYTES and (half := part.num_rows // 2):
            yield from bounded_parts(part[:half])
            yield from bounded_parts(part[half:])
        else:
            yield part


def _encode_keys(keys: pa.Table) -> pa.Table:
    """Dictionary-encode the repetitive ones of the columns that decide a route."""
    keys = keys.combine_chunks()
    for name in (x for x in _DICTIONARIES if x in keys.column_names):
        at = keys.schema.get_field_index(name)
        keys = keys.set_column(at, name, pc.dictionary_encode(keys[name]))
    return keys


def reject_block(bucket: str, rejected: pa.Table, *, compress: bool = False) -> dict[str, object]:
    """Serialize rejected messages into one Spark row, which any routing task may receive."""
    return {
        BUCKET: bucket,
        KIND: KIND_REJECTS,
        MESSAGES: rejected.num_rows,
        KEYS: b"",
        PAYLOAD: to_ipc(rejected.combine_chunks(), compress=compress),
        SPLIT: "",
    }


def _block_order(codes: NDArray[np.int32], table: pa.Table) -> NDArray[np.int64] | None:
    """Return the indexes that sort messages by group code and put_seq; None if already sorted."""
    put_seq = table[c.PUT_SEQ].to_numpy()
    same = codes[1:] == codes[:-1]
    if bool(np.all((codes[1:] > codes[:-1]) | (same & (put_seq[1:] > put_seq[:-1])))):
        return None
    return argsort_by_group(codes, put_seq)


def argsort_by_group(codes: NDArray[Any], put_seq: NDArray[np.int64]) -> NDArray[np.int64]:
    """Return the indexes that sort rows stably by group code, which is not negative, and put_seq.

    Small codes are sorted as 16 bits, which needs no comparisons. A million rows with 256 codes
    took half of `lexsort`'s time, and a third where put_seq ascends, as it does in most files.
    """
    narrow = codes.astype(np.uint16) if codes.max(initial=0) < 1 << 16 else codes
    if bool(np.all(put_seq[1:] >= put_seq[:-1])):
        return np.argsort(narrow, kind="stable")
    order = np.argsort(put_seq, kind="stable")
    return order[np.argsort(narrow[order], kind="stable")] if narrow.any() else order


def rank_message_ids(message_ids: pa.Array | pa.ChunkedArray) -> NDArray[np.int64]:
    """Rank message IDs by their bytes. A null ranks first, as an empty ID (SEMANTICS P25)."""
    ranks = pc.rank(message_ids.fill_null(b""), tiebreaker="dense")
    return np.array(ranks, dtype=np.int64)
