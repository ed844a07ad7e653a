"""Pack messages into blocks: one row for each bucket and Arrow batch."""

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

from clwl_spark.tables import columns as c

# MERGED side_groups:
# Group keys that bring a bucket's large blocks to its task in bounded parts.
#
# `applyInPandasWithState` copies a whole group into one buffer of at most 2 GiB. So each large
# block
# travels in a side group, whose key has the same hash as its bucket's and sorts before it. Spark
# sends both to one task, side groups first, whatever the number of partitions. The task keeps their
# blocks on disk until the bucket's own group arrives with the state.
#
# Spark cannot change the hash (Murmur3 with seed 42) without breaking all streaming checkpoints.
# Even
# so, a batch is committed only if every block has reached its bucket.


_MARK: Final = "\x01"
_MASK: Final = 2**32 - 1
_SEED: Final = 42
_C1, _C2, _C3 = 0xCC9E2D51, 0x1B873593, 0xE6546B64


@lru_cache(maxsize=4096)
def side_key(bucket: str, part: int) -> str:
    """Return the key of one of a bucket's side groups."""
    wanted = _mixed(bucket.encode()) ^ len(bucket.encode())
    attempt = 0
    while True:  # One ending in 16 is ASCII.
        start = f"{_MARK}{part}.{attempt} {bucket}{_MARK}".encode()
        start += b" " * (-len(start) % 4)
        ending = _word_between(_mixed(start), wanted ^ (len(start) + 4))
        if ending.isascii():
            return (start + ending).decode()
        attempt += 1


def bucket_of_side_key(key: str) -> str | None:
    """Return the bucket that a side group belongs to; None if the key is a bucket's own."""
    return key[:-4].partition(" ")[2].rpartition(_MARK)[0] if key.startswith(_MARK) else None


def _mixed(data: bytes) -> int:
    """Return Murmur3's state before its last step. Spark takes each trailing byte as a word."""
    state = _SEED
    for word in struct.unpack(f"<{len(data) // 4}i{len(data) % 4}b", data):
        state = (_rotated(state ^ _rotated(word * _C1, 15) * _C2, 13) * 5 + _C3) & _MASK
    return state


def _word_between(before: int, after: int) -> bytes:
    """Return the four bytes that lead from one state to another: `_mixed` backwards."""
    scrambled = _rotated(_divided(after - _C3, 5), 32 - 13) ^ before
    return _divided(_rotated(_divided(scrambled, _C2), 32 - 15), _C1).to_bytes(4, "little")


def _rotated(word: int, bits: int) -> int:
    word &= _MASK
    return (word << bits | word >> (32 - bits)) & _MASK


def _divided(word: int, odd: int) -> int:
    return word * pow(odd, -1, _MASK + 1) & _MASK


# MERGED numbering:
# Numbers for values that come again and again, batch after batch; no Spark.


class Numbering:
    """Numbers, from 0 on, of the distinct whole numbers that were asked for; `len` says how many.

    What is met together for the first time is numbered in its own order.
    """

    def __init__(self) -> None:
        """None yet."""
        self._values = pd.Index([], dtype=np.int64)

    def __len__(self) -> int:
        return len(self._values)

    def of(self, values: NDArray[np.int64]) -> NDArray[np.int64]:
        """(values,) their numbers; values without one get the next."""
        numbers: NDArray[np.int64] = self._values.get_indexer(pd.Index(values))
        is_new = numbers < 0
        if is_new.any():
            at, new = pd.factorize(values[is_new], sort=True)
            numbers[is_new] = len(self._values) + at
            self._values = pd.Index(np.concatenate([self._values, new]))
        return numbers


# MERGED blocks:
# Messages travel in blocks: one row per bucket and Arrow batch, columns as Arrow IPC.
#
# A row at a time through `applyInPandasWithState`, pandas would pay for every cell; so the state
# function sees a few hundred rows of bytes. `keys` is all that the choice needs, `payload` (the
# message ids, or which rows of a `split` they are) is passed along unread, and both are plain Arrow
# streams that any reader opens. A queue manager's first message in a task asks for its facts, by a
# row of its own.
#
# A bucket is the queue managers whose memory is one state. Each block has its cost, whatever is in
# it, and so has each state: thousands of queue managers share a few.


BUCKET: Final = "bucket"
KIND: Final = "kind"
MESSAGES: Final = "messages"
KEYS: Final = "keys"
PAYLOAD: Final = "payload"
SPLIT: Final = "split"
REJECT: Final = "reject"
DOCUMENT: Final = "document"
"""What becomes REJECT of a message that could be routed, if it turns out to be a duplicate."""
WAS_ROUTED: Final = "was_routed"
"""Whether an earlier batch routed a message with the same key."""

BIND_CODES: Final = {"AS_Q_DEF": 0, "ON_OPEN": 1, "NOT_FIXED": 2, "ON_GROUP": 3}
"""The codes of MQOO_BIND options in blocks."""

KIND_MESSAGES: Final = "MESSAGES"
KIND_REJECTS: Final = "REJECTS"
KIND_FACTS: Final = "FACTS"
KIND_INSTANCES: Final = "INSTANCES"
"""A block whose payload lists the plans to copy from templates: (qmgr, plan_id, *OF_TEMPLATE)."""
TEMPLATE: Final = "template_id"
INSTANCE_NAME: Final = "instance_name"
OF_TEMPLATE: Final = (TEMPLATE, INSTANCE_NAME)
"""The plan to copy and the queue name to put into it; null for a message with its own plan."""


GATHERED_ROWS: Final = 400_000
"""Rows packed at a time: a block costs milliseconds whatever is in it, so few and fat ones."""
GATHERED_AT_MOST: Final = 1_600_000
"""Rows packed at a time where buckets or plans are many, so that blocks are not too lean."""
_WORTH: Final = 20_000
"""Rows at which a block's fixed cost, over all steps, is a small part of the cost of its rows."""
_WORTH_NAMING: Final = 50
"""Rows of a plan that make it worth saying its answers, as each block does anew."""
BLOCK_ROWS: Final = 100_000
"""The largest block, so that one hot queue manager's blocks spread over all cores again."""
BLOCK_BYTES: Final = 2**23
"""The same in bytes before compression, for wide rows: Spark holds several copies of each block."""
_GATHERED_BYTES: Final = 2**28
_SIDE_BYTES: Final = 2**16
_SIDE_GROUPS: Final = 4096
"""Larger blocks are spread over so many side groups of their bucket."""

BLOCK_SCHEMA: Final = (
    "bucket string, qmgr string, kind string, messages bigint, keys binary, payload binary"
)
_BLOCK_ARROW: Final = pa.schema(
    [
        (BUCKET, pa.string()),
        (c.QMGR, pa.string()),
        (KIND, pa.string()),
        (MESSAGES, pa.int64()),
        (KEYS, pa.binary()),
        (PAYLOAD, pa.binary()),
    ]
)
_KEY_COLUMNS: Final = (c.PUT_SEQ, c.PUT_TIME, c.PLAN_ID, c.BIND, c.OPEN_ID, c.GROUP_ID)
OPTIONAL_KEYS: Final = {
    c.BIND: pa.scalar(BIND_CODES["AS_Q_DEF"], pa.int8()),
    c.OPEN_ID: pa.scalar(None, pa.int64()),
    c.GROUP_ID: pa.scalar(None, pa.binary()),
}
"""Columns that `pack` fills in, because the JVM takes as long to send a null as a number."""
_NOT_CARRIED: Final = frozenset({c.QMGR, REJECT, *_KEY_COLUMNS, *OF_TEMPLATE})
_DICTIONARIES: Final = (c.PLAN_ID, c.OPEN_ID, c.GROUP_ID)
_AS_IT_IS: Final = pa.ipc.IpcWriteOptions()
"""Passed explicitly, because pyarrow otherwise reads environment variables on every call."""
_COMPRESSED: Final = pa.ipc.IpcWriteOptions(compression=pa.Codec("zstd", 1), use_threads=False)
"""For stored bindings, and for blocks that pass through Spark, which shrink to about a sixth."""
_ONE_THREAD: Final = pa.ipc.IpcReadOptions(use_threads=False)


TOLD_TO_EXIT: Final = (c.LOGICAL_ORDER, c.VIA, c.PERSISTENT, c.MSG_LENGTH, c.SCOPE)
"""Columns of messages that nothing but a message exit asks for."""


def carried_for(message_exit: str, *, rejects_duplicates: bool) -> tuple[str, ...]:
    """The columns that routing will ask for beside the keys, which blocks therefore take along.

    Looked up when they are asked for, they would be read from every file for every bucket.
    """
    if message_exit:
        return (c.MESSAGE_ID, *TOLD_TO_EXIT)
    return (c.MESSAGE_ID,) if rejects_duplicates else ()


def passed_in_payload(_split: str, payload: pa.Table, names: Sequence[str]) -> pa.Table:
    """Columns of messages whose blocks carry them."""
    return payload.select([*names])


def documents_in_payload(payload: bytes, rows: NDArray[np.int32]) -> pa.Table | None:
    """(reject) The documents of some messages of a block; None = it does not have them all."""
    table = from_ipc(payload)
    if DOCUMENT not in table.column_names:
        return None
    documents = table[DOCUMENT].take(pa.array(rows))
    return None if documents.null_count else pa.table({REJECT: documents})


@dataclass(frozen=True, slots=True)
class BlockForm:
    """What the blocks of an engine carry beside their keys.

    Attributes:
        wanted_columns: the columns that it wants to hear of each outcome; none = all.
        passed: finds columns of messages by their split and their rows of payloads.
        set_aside: what says of rows of a block that they are set aside, by its payload; None =
            what is needed for it was not sent along.
        compresses: whether outcomes are compressed.
    """

    wanted_columns: tuple[str, ...] = ()
    passed: Callable[[str, pa.Table, Sequence[str]], pa.Table] = passed_in_payload
    set_aside: Callable[[bytes, NDArray[np.int32]], pa.Table | None] = documents_in_payload
    compresses: bool = False


WITH_IDS: Final = BlockForm(compresses=True)
"""Blocks that carry the message ids, and TOLD_TO_EXIT for one; all is told of their outcomes."""


def bucket_of(qmgr: str, buckets: int) -> str:
    """The bucket that a queue manager is in.

    Args:
        qmgr: its name.
        buckets: how many there are; 0 = each queue manager is one of its own.
    """
    return str(zlib.crc32(qmgr.encode()) % buckets) if buckets else qmgr


def pack(
    batches: Iterable[pa.RecordBatch],
    buckets: int,
    rows_per_byte: float = 0.0,
    *,
    has_side_groups: bool = True,
) -> Iterator[pa.RecordBatch]:
    """Pack messages into blocks; runs in `mapInArrow`.

    Grain: one row per message in, one row per (GATHERED_ROWS, bucket, routable or rejected) out,
    and the block's `empty_rows`. Within a block messages are in the order of put_seq.
    """
    seen_qmgrs: set[str] = set()
    for table in gathered((pa.Table.from_batches([batch]) for batch in batches), buckets):
        routable, rejected = apart(_with_all_keys(table))
        carried = [x for x in table.column_names if x not in _NOT_CARRIED]
        blocks = [*message_blocks(routable, buckets, seen_qmgrs, carried, compress=True)]
        if TEMPLATE in table.column_names:
            blocks += _instance_blocks(routable, buckets)
        if rejected.num_rows:
            qmgr = rejected[c.QMGR][0].as_py() or ""
            bucket = bucket_of(qmgr, buckets)
            parts = bounded_parts(rejected.select([REJECT, *carried]))
            blocks += [reject_block(bucket, x, compress=True) for x in parts]
        yield from block_rows(blocks, rows_per_byte, has_side_groups=has_side_groups)


def _with_all_keys(messages: pa.Table) -> pa.Table:
    for name, default in OPTIONAL_KEYS.items():
        if name not in messages.column_names:
            messages = messages.append_column(name, pa.repeat(default, messages.num_rows))
    return messages


def _instance_blocks(messages: pa.Table, buckets: int) -> Iterator[dict[str, object]]:
    """Yield a KIND_INSTANCES block for each sender of messages that use templates."""
    names = [c.QMGR, c.PLAN_ID, *OF_TEMPLATE]
    rows = messages.select(names).filter(messages[TEMPLATE].is_valid())
    distinct = rows.group_by(names).aggregate([])
    for qmgr in pc.unique(distinct[c.QMGR]).to_pylist():
        payload = to_ipc(distinct.filter(pc.field(c.QMGR) == qmgr))
        yield {BUCKET: bucket_of(qmgr, buckets), KIND: KIND_INSTANCES, PAYLOAD: payload}


def gathered(tables: Iterable[pa.Table], buckets: int) -> Iterator[pa.Table]:
    """Messages put together, in order, until their blocks are fat enough.

    Of 29,500 requests with eight routes each, answers were as many as messages with GATHERED_ROWS
    at a time.
    """
    waiting: list[pa.Table] = []
    rows = size = worth = 0
    for table in tables:
        waiting.append(table)
        rows, size = rows + table.num_rows, size + table.nbytes
        qmgrs = max(map(_distinct_words, table[c.QMGR].chunks), default=0)
        plans = pc.count_distinct(table[c.PLAN_ID]).as_py()
        worth = max(worth, _WORTH * min(qmgrs, buckets or qmgrs), _WORTH_NAMING * plans)
        if rows >= min(GATHERED_AT_MOST, max(GATHERED_ROWS, worth)) or size >= _GATHERED_BYTES:
            yield pa.concat_tables(waiting).unify_dictionaries()
            waiting, rows, size = [], 0, 0
    if waiting:
        yield pa.concat_tables(waiting).unify_dictionaries()


def _distinct_words(column: pa.Array) -> int:
    """How many words a column has; at the most, where it is a dictionary of them."""
    if pa.types.is_dictionary(column.type):
        return len(column.dictionary)
    return int(pc.count_distinct(column).as_py())


def apart(table: pa.Table) -> tuple[pa.Table, pa.Table]:
    """The messages that can be routed, and those that cannot."""
    if table[REJECT].null_count == table.num_rows:
        return table, table.slice(0, 0)
    rejected = pc.is_valid(table[REJECT])
    return table.filter(pc.invert(rejected)), table.filter(rejected)


def block_rows(
    blocks: Sequence[dict[str, object]], rows_per_byte: float, *, has_side_groups: bool = True
) -> Iterator[pa.RecordBatch]:
    """The blocks as rows of BLOCK_SCHEMA, each with its `empty_rows`; nothing for none."""
    rows: list[dict[str, object]] = []
    for block in blocks:
        data = [x for x in block.values() if isinstance(x, bytes)]
        group, size = str(block[BUCKET]), sum(map(len, data))
        if has_side_groups and size > _SIDE_BYTES and block.get(KIND) != KIND_INSTANCES:
            group = side_key(group, sum(map(zlib.crc32, data)) % _SIDE_GROUPS)
        rows.append({**block, BUCKET: group})
        rows.extend({BUCKET: group} for _ in range(empty_rows(size, rows_per_byte)))
    if rows:
        yield pa.RecordBatch.from_pylist(rows, schema=_BLOCK_ARROW)


def empty_rows(size: int, rows_per_byte: float) -> int:
    """How many rows without a kind go with a block of so many bytes.

    Spark hands rows to a Python worker, and takes them from it, by their number, however large
    they are: 50,000 blocks would be gigabytes. So a block counts for as many rows as it is heavy.
    """
    return int(size * rows_per_byte)


def to_ipc(table: pa.Table, *, compress: bool = False) -> bytes:
    """A table as an Arrow IPC stream."""
    sink, options = pa.BufferOutputStream(), _COMPRESSED if compress else _AS_IT_IS
    with pa.ipc.new_stream(sink, table.schema, options=options) as writer:
        writer.write_table(table)
    return bytes(sink.getvalue())


def from_ipc(data: bytes) -> pa.Table:
    """The table of an Arrow IPC stream."""
    return pa.ipc.open_stream(data, options=_ONE_THREAD).read_all()


def message_blocks(
    table: pa.Table,
    buckets: int,
    seen_qmgrs: set[str],
    payload: Sequence[str],
    split: str = "",
    *,
    compress: bool = False,
) -> Iterator[dict[str, object]]:
    """Blocks of the table's messages, each of one bucket and in the order of put_seq.

    Args:
        table: messages that can be routed.
        buckets: as `bucket_of`.
        seen_qmgrs: queue managers whose facts were asked for before; more are added.
        payload: the columns that are passed along unread.
        split: where the messages are, for a payload that says which of its rows.
        compress: the keys and the payload.
    """
    if table.num_rows == 0:
        return
    qmgrs = table[c.QMGR].combine_chunks()
    if not pa.types.is_dictionary(qmgrs.type):
        qmgrs = qmgrs.dictionary_encode()
    of_word = [bucket_of(x, buckets) for x in qmgrs.dictionary.to_pylist()]
    yield from _fact_requests(qmgrs, of_word, seen_qmgrs)
    code_of_word, names = pd.factorize(np.array(of_word, dtype=object))
    codes = code_of_word.astype(np.int32)[qmgrs.indices.to_numpy()]
    order = _order(codes, table)
    table = table.select([*_KEY_COLUMNS, *payload])
    if order is not None:
        table, codes = table.take(pa.array(order)), codes[order]
    starts = [0, *(np.nonzero(np.diff(codes))[0] + 1).tolist(), len(codes)]
    pieces = ((at, x) for at, end in pairwise(starts) for x in bounded_parts(table[at:end]))
    for start, part in pieces:
        yield {
            BUCKET: names[codes[start]],
            KIND: KIND_MESSAGES,
            MESSAGES: part.num_rows,
            KEYS: to_ipc(_keys(part), compress=compress),
            PAYLOAD: to_ipc(part.select([*payload]).combine_chunks(), compress=compress),
            SPLIT: split,
        }


def _fact_requests(
    qmgrs: pa.DictionaryArray, bucket_of_word: Sequence[str], seen_qmgrs: set[str]
) -> Iterator[dict[str, object]]:
    """A row for each queue manager that was not met before, which its facts will join."""
    words = qmgrs.dictionary.to_pylist()
    for at in np.flatnonzero(np.bincount(qmgrs.indices.to_numpy())).tolist():
        if words[at] not in seen_qmgrs:
            seen_qmgrs.add(words[at])
            yield {BUCKET: bucket_of_word[at], c.QMGR: words[at], KIND: KIND_FACTS}


def bounded_parts(table: pa.Table) -> Iterator[pa.Table]:
    """Cut rows into parts within BLOCK_ROWS and BLOCK_BYTES. A single row may be larger."""
    for start in range(0, table.num_rows, BLOCK_ROWS):
        part = table.slice(start, BLOCK_ROWS)
        # A slice shares its column's whole dictionary, so cutting would not make that smaller.
        size = sum(x.nbytes for x in part.columns if not pa.types.is_dictionary(x.type))
        if size > BLOCK_BYTES and (half := part.num_rows // 2):
            yield from bounded_parts(part[:half])
            yield from bounded_parts(part[half:])
        else:
            yield part


def _keys(part: pa.Table) -> pa.Table:
    """The columns that the choice needs, those that repeat as dictionaries."""
    keys = part.select(_KEY_COLUMNS).combine_chunks()
    for name in _DICTIONARIES:
        at = keys.schema.get_field_index(name)
        keys = keys.set_column(at, name, pc.dictionary_encode(keys[name]))
    return keys


def reject_block(bucket: str, rejected: pa.Table, *, compress: bool = False) -> dict[str, object]:
    """Rejected messages as one block, in any one bucket."""
    return {
        BUCKET: bucket,
        KIND: KIND_REJECTS,
        MESSAGES: rejected.num_rows,
        KEYS: b"",
        PAYLOAD: to_ipc(rejected.combine_chunks(), compress=compress),
        SPLIT: "",
    }


def _order(codes: NDArray[np.int32], table: pa.Table) -> NDArray[np.int64] | None:
    """The order (bucket, put_seq); None where the rows are in it already."""
    put_seq = table[c.PUT_SEQ].to_numpy()
    same = codes[1:] == codes[:-1]
    if bool(np.all((codes[1:] > codes[:-1]) | (same & (put_seq[1:] > put_seq[:-1])))):
        return None
    return order_within(codes, put_seq)


def order_within(codes: NDArray[Any], put_seq: NDArray[np.int64]) -> NDArray[np.int64]:
    """The order (code, put_seq) of rows, equal ones as they came; codes are not negative.

    Few codes are sorted as 16 bits, which needs no comparisons: a million rows and 256 codes took
    half of `lexsort`'s time, and a third where put_seq ascends as it does in most files.
    """
    few = codes.astype(np.uint16) if codes.max(initial=0) < 1 << 16 else codes
    if bool(np.all(put_seq[1:] >= put_seq[:-1])):
        return np.argsort(few, kind="stable")
    order = np.argsort(put_seq, kind="stable")
    return order[np.argsort(few[order], kind="stable")] if few.any() else order


def message_order(message_ids: pa.Array | pa.ChunkedArray) -> NDArray[np.int64]:
    """The rank of each message id by its bytes, none first (SEMANTICS P25)."""
    ranks = pc.rank(message_ids.fill_null(b""), tiebreaker="dense")
    return np.array(ranks, dtype=np.int64)
