"""Sort a bucket's messages in bounded memory, one window at a time.

Blocks arrive in any order, but messages are routed in the order of put_seq. So all of a batch's
blocks must arrive before the first choice, and one sender may have tens of millions of messages.
Beyond a limit the blocks wait on local disk, and the worker holds only one *window* of them.

Source: SEMANTICS C2, P25.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, cast

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.routing.transport.blocks import (
    DOCUMENT,
    FOR_OUTCOMES,
    OPENED,
    REPEAT_KEY,
    SPLIT_ROW,
    WAS_ROUTED,
    BlockForm,
    argsort_by_group,
    from_ipc,
    is_sorted_by_group,
    rank_message_ids,
)
from clwl_spark.routing.transport.scratch import Extent, TableFile
from clwl_spark.tables import columns as c

BYTES_PER_MESSAGE: Final = 400
"""Working memory of a window: keys, orders, choices, codes (measured with 2 million messages)."""
SAMPLE_EVERY: Final = 1024
_SORT_COPIES: Final = 3
"""How many copies of a window's payloads are in memory while they are sorted."""
_FASTEST_WINDOW: Final = 1 << 20
"""Messages. Larger windows are slower."""
_MAX_BYTES_IN_MEMORY: Final = 1 << 24
"""Bytes. More blocks wait in a file, which the page cache makes nearly as fast."""


@dataclass(slots=True)
class Block:
    """A block in a spool.

    Attributes:
        split: the input split that it was read from.
        keys: its bytes, or where they are in the spool's file. The same goes for `payload`.
        taken: how many of its messages have gone into windows.
    """

    messages: int
    split: str
    keys: bytes | Extent
    payload: bytes | Extent
    taken: int = 0


@dataclass(frozen=True, slots=True)
class Slice:
    """A part of a block that belongs to a window: rows `start` to `start + len(keys)`."""

    block: int
    start: int
    keys: pa.Table


class Spool:
    """All blocks of one bucket in one batch, in memory or on disk.

    Attributes:
        window: about how many messages a window has.
        with_records: the blocks that have `recorded_route`. Only `read_keys` returns that column.
    """

    def __init__(self, memory_mib: int) -> None:
        """Hold at most half of `memory_mib` in memory; windows get the other half."""
        half_bytes = memory_mib * 2**20 // 2
        fitting_messages = half_bytes // BYTES_PER_MESSAGE
        self.window = min(max(fitting_messages, SAMPLE_EVERY), _FASTEST_WINDOW)
        self.blocks: list[Block] = []
        self.with_records: set[int] = set()

        self._samples: list[NDArray[np.int64]] = []
        self._next_put_seq: dict[int, int] = {}
        """By block. A block whose messages have all gone into windows has no entry."""

        self._file = TableFile()
        self._mapped: pa.Buffer | None = None
        self._max_bytes_in_memory = min(half_bytes, _MAX_BYTES_IN_MEMORY)
        self._bytes_in_memory = 0
        self._blocks_on_disk = 0

    def add(self, keys: bytes, payload: bytes, split: str = "", sorted_bytes: int = 0) -> pa.Table:
        """Store a block whose messages are in order of put_seq, and return its parsed keys.

        `sorted_bytes` is the size of the payload if windows sort that too. They then take fewer of
        the messages that are wide.
        """
        table = from_ipc(keys)
        put_seq = table[c.PUT_SEQ].to_numpy()
        index = len(self.blocks)
        self.blocks.append(Block(len(put_seq), split, keys, payload))
        self._next_put_seq[index] = int(put_seq[0])
        samples = np.append(put_seq[SAMPLE_EVERY - 1 :: SAMPLE_EVERY], put_seq[-1])
        weight = 1 + _SORT_COPIES * sorted_bytes // (len(put_seq) * BYTES_PER_MESSAGE)
        self._samples.append(samples.repeat(weight))
        if c.RECORDED_ROUTE in table.column_names:
            self.with_records.add(index)

        self._bytes_in_memory += len(keys) + len(payload)
        if self._bytes_in_memory > self._max_bytes_in_memory:
            for block in self.blocks[self._blocks_on_disk :]:
                block.keys = self._file.write_bytes(cast("bytes", block.keys))
                block.payload = self._file.write_bytes(cast("bytes", block.payload))
            self._blocks_on_disk = len(self.blocks)
            self._bytes_in_memory = 0
        return table

    def windows(self) -> Iterator[list[Slice]]:
        """Yield the messages in put_seq ranges that fit in memory. Ties stay together.

        Each range is a list of slices, ordered by their first message, so those that do not overlap
        need no sorting. A block is read only for the ranges that it has messages in.
        """
        samples = np.sort(np.concatenate(self._samples))
        samples_per_window = max(self.window // SAMPLE_EVERY, 1)
        bounds = np.append(samples[samples_per_window - 1 :: samples_per_window], samples[-1])
        for last_put_seq in np.unique(bounds).tolist():
            next_put_seq = self._next_put_seq
            due = [block for block, put_seq in next_put_seq.items() if put_seq <= last_put_seq]
            due.sort(key=next_put_seq.__getitem__)
            self._mapped = None  # so that a window holds only the pages that it uses
            yield [self._take_slice(block, last_put_seq) for block in due]

    def payload(self, block: int) -> bytes:
        return self._read_bytes(self.blocks[block].payload)

    def payload_table(self, block: int) -> pa.Table:
        """Return a block's payload, memory-mapped if it is on disk and not compressed."""
        return self._mapped_table(self.blocks[block].payload)

    def read_keys(self, block: int) -> pa.Table:
        """Return a copy of a block's keys, which takes memory only as long as it is used."""
        return from_ipc(self._read_bytes(self.blocks[block].keys))

    def keys(self, block: int) -> pa.Table:
        """Return a block's keys without `recorded_route`, memory-mapped if they are on disk."""
        keys = self._mapped_table(self.blocks[block].keys)
        return keys.drop_columns(c.RECORDED_ROUTE) if block in self.with_records else keys

    def close(self) -> None:
        self._mapped = None
        self._file.close()

    def _mapped_table(self, data: bytes | Extent) -> pa.Table:
        """Parse keys or a payload in place, mapping the file again if it has grown past the map."""
        if not isinstance(data, Extent):
            return from_ipc(data)
        if self._mapped is None or self._mapped.size < data.end:
            self._mapped = self._file.mapped()
        return from_ipc(self._mapped[data.start : data.end])

    def _take_slice(self, index: int, last_put_seq: int) -> Slice:
        """Return a block's unread messages up to a put_seq, and mark them as read."""
        block = self.blocks[index]
        keys = self.keys(index)
        put_seq = keys[c.PUT_SEQ].to_numpy()
        start = block.taken
        end = int(np.searchsorted(put_seq, last_put_seq, side="right"))

        block.taken = end
        if end == block.messages:
            del self._next_put_seq[index]
        else:
            self._next_put_seq[index] = int(put_seq[end])
        return Slice(index, start, keys.slice(start, end - start))

    def _read_bytes(self, data: bytes | Extent) -> bytes:
        return self._file.read_bytes(data) if isinstance(data, Extent) else data


_NO_ID: Final = -(2**63)
_TIE_BREAKERS: Final = pa.schema(
    {c.PLAN_ID: pa.int64(), c.BIND: pa.int64(), c.OPEN_ID: pa.int64(), c.GROUP_ID: pa.binary()}
)


class Window(NamedTuple):
    """Messages as parallel arrays, which `sort_window` puts in routing order.

    Attributes:
        sender: the sender's index.
        put_time: in microseconds.
        plan: the plan's index.
        key: the binding key's index, from `Bindings.number_keys`.
        block: the block that it came in.
        row: its row in that block.
    """

    sender: NDArray[np.int32]
    put_seq: NDArray[np.int64]
    put_time: NDArray[np.int64]
    plan: NDArray[np.int32]
    key: NDArray[np.int32]
    block: NDArray[np.int32]
    row: NDArray[np.int32]

    @classmethod
    def of(
        cls,
        slices: Sequence[Slice],
        sender: NDArray[np.int32],
        plan: NDArray[np.int32],
        key: NDArray[np.int32],
    ) -> "Window":
        """Concatenate slices of blocks. The arrays have an item for each of their messages."""
        blocks = [np.full(len(part.keys), part.block, np.int32) for part in slices]
        rows = [
            np.arange(part.start, part.start + len(part.keys), dtype=np.int32) for part in slices
        ]
        return cls(
            sender=sender,
            put_seq=np.concatenate([part.keys[c.PUT_SEQ].to_numpy() for part in slices]),
            put_time=np.concatenate([part.keys[c.PUT_TIME].to_numpy() for part in slices]),
            plan=plan,
            key=key,
            block=np.concatenate(blocks),
            row=np.concatenate(rows),
        )

    def taken(self, which: NDArray[Any] | slice) -> "Window":
        """Select messages by indexes, a Boolean mask or a slice."""
        return Window._make(column[which] for column in self)

    def indexes_by_block(self) -> list[NDArray[np.int64]]:
        """Group the messages' indexes by the block that they came in."""
        order = np.argsort(self.block, kind="stable")
        block_starts = np.flatnonzero(np.diff(self.block[order])) + 1
        return np.split(order, block_starts)


def in_window_order(tables: Sequence[pa.Table], groups: Sequence[NDArray[np.int64]]) -> pa.Table:
    """Combine rows that were looked up for groups of message indexes into a row per message."""
    message_of_row = np.concatenate(groups)
    row_of_message = np.empty(len(message_of_row), dtype=np.int64)
    row_of_message[message_of_row] = np.arange(len(message_of_row))
    return pa.concat_tables(tables).take(pa.array(row_of_message))


@dataclass(frozen=True, slots=True)
class Payloads:
    """Looks up the message columns that are in a spool's payloads and not in its keys."""

    spool: Spool
    form: BlockForm

    def carried_names(self, block: int) -> list[str]:
        """List the columns that travel with a block's messages, other than IDs and bookkeeping."""
        names = pa.ipc.open_stream(self.spool.payload(block)).schema.names
        for_duplicates = (DOCUMENT, WAS_ROUTED, OPENED, REPEAT_KEY)
        internal = (c.MESSAGE_ID, SPLIT_ROW, *for_duplicates, *FOR_OUTCOMES.values())
        return [name for name in names if name not in internal]

    def lookup_message_ids(self, window: Window) -> pa.Array:
        """Read the IDs of some spooled messages. A null ID becomes an empty one (P25)."""
        return self.lookup_columns(window, [c.MESSAGE_ID])[c.MESSAGE_ID].combine_chunks()

    def lookup_columns(self, window: Window, names: Sequence[str]) -> pa.Table:
        """Read columns of some messages. `names` must include message_id, which is never null."""
        # The columns may be in the input files, so each split is read only once.
        groups_by_split: dict[str, list[NDArray[np.int64]]] = defaultdict(list)
        for indexes in window.indexes_by_block():
            block = self.spool.blocks[window.block[indexes[0]]]
            groups_by_split[block.split].append(indexes)

        tables = []
        all_groups = []
        for split, groups in groups_by_split.items():
            rows = pa.concat_tables(
                from_ipc(self.spool.payload(window.block[group[0]])).take(window.row[group])
                for group in groups
            )
            tables.append(self.form.read_columns(split, rows, names))
            all_groups += groups
        table = in_window_order(tables, all_groups)

        position = table.schema.get_field_index(c.MESSAGE_ID)
        return table.set_column(position, c.MESSAGE_ID, pc.fill_null(table[c.MESSAGE_ID], b""))


def sort_window(window: Window, slices: Sequence[Slice], payloads: Payloads) -> Window:
    """Sort messages into routing order: by sender and put_seq.

    Ties are broken by message ID, then by the other columns that routing reads, and last by those
    that it only carries. So the order of the input's rows never matters (P25).
    """
    if is_sorted_by_group(window.sender, window.put_seq):
        return window
    order = argsort_by_group(window.sender, window.put_seq)
    ordered = window.taken(order)
    if is_sorted_by_group(ordered.sender, ordered.put_seq):
        return ordered
    is_tied = has_tied_neighbour(ordered)
    order[is_tied] = _break_ties(window, order[is_tied], slices, payloads)
    return window.taken(order)


def _break_ties(
    window: Window, indexes: NDArray[np.int64], slices: Sequence[Slice], payloads: Payloads
) -> NDArray[np.int64]:
    """Sort the indexes of the messages that share their sender and put_seq with another."""
    tied = window.taken(indexes)
    keys = pa.concat_tables(
        part.keys.select(_TIE_BREAKERS.names).cast(_TIE_BREAKERS) for part in slices
    ).take(indexes)
    sort_keys = [
        tied.sender.astype(np.int64),
        tied.put_seq,
        rank_message_ids(payloads.lookup_message_ids(tied)),
        tied.put_time,
        *(keys[name].fill_null(_NO_ID).to_numpy() for name in (c.PLAN_ID, c.BIND, c.OPEN_ID)),
        rank_message_ids(keys[c.GROUP_ID]),
    ]
    order = np.lexsort(sort_keys[::-1])  # It takes the most significant key last.

    carried_names = payloads.carried_names(int(tied.block[0]))
    if not carried_names:
        return indexes[order]
    equals_next = np.logical_and.reduce([np.diff(key[order]) == 0 for key in sort_keys])
    if not equals_next.any():
        return indexes[order]

    # Sort each run of messages that are still equal by the columns that they carry.
    run = np.append(0, np.cumsum(~equals_next))
    carried = payloads.lookup_columns(tied, [c.MESSAGE_ID, *carried_names])
    carried_ranks = [_rank(carried[name])[order] for name in carried_names]
    order = order[np.lexsort([*reversed(carried_ranks), run])]
    return indexes[order]


def _rank(column: pa.ChunkedArray) -> NDArray[np.int64]:
    """Rank values of any type, with null first. Nested values are compared as text."""
    if pa.types.is_nested(column.type):
        column = pa.chunked_array([map(repr, column.to_pylist())], pa.string())
    ranks = np.array(pc.rank(column, tiebreaker="dense"), dtype=np.int64)
    return np.where(column.is_valid().to_numpy(), ranks, 0)


def has_tied_neighbour(window: Window) -> NDArray[np.bool_]:
    """Return whether each message has the same sender and put_seq as the previous or next one."""
    equal = (window.put_seq[1:] == window.put_seq[:-1]) & (window.sender[1:] == window.sender[:-1])
    is_tied = np.zeros(len(window.put_seq), dtype=np.bool_)
    is_tied[1:] |= equal
    is_tied[:-1] |= equal
    return is_tied
