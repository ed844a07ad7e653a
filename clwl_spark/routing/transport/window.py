"""Sort a bucket's messages in bounded memory, one window at a time.

Blocks arrive in any order, but messages are routed in the order of put_seq. So all of a batch's
blocks must arrive before the first choice, and one sender may have tens of millions of messages.
Beyond a limit the blocks wait on local disk, and the worker holds only one *window* of them.

Source: SEMANTICS C2, P25.
"""

import mmap
import os
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, fields
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.routing.transport.blocks import (
    DOCUMENT,
    FOR_COUNTS,
    SPLIT_ROW,
    WAS_ROUTED,
    BlockForm,
    argsort_by_group,
    from_ipc,
    rank_message_ids,
)
from clwl_spark.routing.transport.scratch import scratch_file
from clwl_spark.tables import columns as c

BYTES_PER_MESSAGE: Final = 400
"""Working memory of a window: keys, orders, choices, codes (measured with 2 million messages)."""
SAMPLE_EVERY: Final = 1024
_FASTEST_WINDOW: Final = 1 << 20
"""Messages. Larger windows are slower."""
_MAX_BYTES_IN_MEMORY: Final = 1 << 24
"""Bytes. More blocks wait in a file, which the page cache makes nearly as fast."""


@dataclass(slots=True)
class Block:
    """A block in a spool.

    Attributes:
        split: the input split that it was read from.
        keys: its bytes, or their start and end in the spool's file; as is `payload`.
        taken: how many of its messages have gone into windows.
    """

    messages: int
    split: str
    keys: bytes | tuple[int, int]
    payload: bytes | tuple[int, int]
    taken: int = 0


@dataclass(frozen=True, slots=True)
class Slice:
    """A part of a block that belongs to a window: rows `start` to `start + len(keys)`."""

    block: int
    start: int
    keys: pa.Table


class Spool:
    """All blocks of one bucket in one batch."""

    def __init__(self, memory_mib: int) -> None:
        """Hold at most half of `memory_mib` in memory; windows get the other half."""
        self._file = scratch_file()
        half = memory_mib * 2**20 // 2
        self._max_bytes = min(half, _MAX_BYTES_IN_MEMORY)
        self.window = min(max(half // BYTES_PER_MESSAGE, SAMPLE_EVERY), _FASTEST_WINDOW)
        self._samples: list[NDArray[np.int64]] = []
        self._next: dict[int, int] = {}
        """The next put_seq of each block that has messages left."""
        self._bytes_in_memory = 0
        self._on_disk = 0
        self._mapped: pa.Buffer | None = None
        self.blocks: list[Block] = []
        self.with_records: set[int] = set()
        """The blocks that have `recorded_route`. Only `read_keys` returns that column."""

    def add(self, keys: bytes, payload: bytes, split: str = "") -> pa.Table:
        """Buffer a serialized chunk of messages, spilling to disk; return its routing columns."""
        table = from_ipc(keys)
        put_seq = table[c.PUT_SEQ].to_numpy()
        self._next[len(self.blocks)] = int(put_seq[0])
        if c.RECORDED_ROUTE in table.column_names:
            self.with_records.add(len(self.blocks))
        self.blocks.append(Block(len(put_seq), split, keys, payload))
        self._samples.append(np.append(put_seq[SAMPLE_EVERY - 1 :: SAMPLE_EVERY], put_seq[-1]))
        self._bytes_in_memory += len(keys) + len(payload)
        if self._bytes_in_memory > self._max_bytes:
            self._spill()
        return table

    def windows(self) -> Iterator[list[Slice]]:
        """Yield buffered messages in put_seq ranges that fit in memory; ties stay together.

        Each range is a list of slices, ordered by their first message, so those that do not overlap
        need no sorting. A chunk is read only for the ranges that it has messages in.
        """
        for up_to in self._window_bounds():
            due = sorted((first, at) for at, first in self._next.items() if first <= up_to)
            self._mapped = None  # so that a window holds only the pages that it uses
            yield [self._take_slice(at, up_to) for _, at in due]

    def payload(self, block: int) -> bytes:
        """Return the serialized pass-through columns, such as IDs, of a chunk of messages."""
        return self._read_bytes(self.blocks[block].payload)

    def read_keys(self, block: int) -> pa.Table:
        """Return a copy of a block's keys, which takes memory only as long as it is used."""
        return from_ipc(self._read_bytes(self.blocks[block].keys))

    def keys(self, block: int) -> pa.Table:
        """Return the routing columns of a chunk of messages, memory-mapped if on disk."""
        keys = self._mapped_keys(block)
        return keys.drop_columns(c.RECORDED_ROUTE) if block in self.with_records else keys

    def _mapped_keys(self, block: int) -> pa.Table:
        keys = self.blocks[block].keys
        if not isinstance(keys, tuple):
            return from_ipc(keys)
        if self._mapped is None or self._mapped.size < keys[1]:
            self._file.flush()
            self._mapped = pa.py_buffer(mmap.mmap(self._file.fileno(), 0, access=mmap.ACCESS_READ))
        return from_ipc(self._mapped[keys[0] : keys[1]])

    def close(self) -> None:
        """Release the memory map and delete the temporary file."""
        self._mapped = None
        self._file.close()

    def _window_bounds(self) -> list[int]:
        """Estimate from samples the put_seq bounds that cut messages into memory-sized ranges."""
        samples = np.sort(np.concatenate(self._samples))
        every = max(self.window // SAMPLE_EVERY, 1)
        bounds = np.unique(np.append(samples[every - 1 :: every], samples[-1]))
        return [int(x) for x in bounds]

    def _take_slice(self, at: int, up_to: int) -> Slice:
        """Return a buffered chunk's unread messages up to a put_seq, and mark them as read."""
        block, keys = self.blocks[at], self.keys(at)
        put_seq = keys[c.PUT_SEQ].to_numpy()
        start, block.taken = block.taken, int(np.searchsorted(put_seq, up_to, side="right"))
        if block.taken == block.messages:
            del self._next[at]
        else:
            self._next[at] = int(put_seq[block.taken])
        return Slice(at, start, keys.slice(start, block.taken - start))

    def _spill(self) -> None:
        """Move all chunks of messages that are in memory to the temporary file."""
        for block in self.blocks[self._on_disk :]:
            block.keys, block.payload = map(self._write_bytes, (block.keys, block.payload))
        self._bytes_in_memory, self._on_disk = 0, len(self.blocks)

    def _write_bytes(self, data: bytes | tuple[int, int]) -> bytes | tuple[int, int]:
        """Append bytes to the spill file unless they are in it; return their start and end."""
        if isinstance(data, tuple):
            return data
        start = self._file.seek(0, os.SEEK_END)
        self._file.write(data)
        return start, start + len(data)

    def _read_bytes(self, data: bytes | tuple[int, int]) -> bytes:
        """Return bytes that are in memory, or read them from their range in the file."""
        if not isinstance(data, tuple):
            return data
        start, end = data
        self._file.seek(start)
        return self._file.read(end - start)


_NO_ID: Final = -(2**63)


@dataclass(frozen=True, slots=True)
class Window:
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
        """Concatenate Arrow slices of messages into the parallel NumPy arrays that routing uses."""
        keys = [x.keys for x in slices]
        rows = (np.arange(x.start, x.start + x.keys.num_rows, dtype=np.int32) for x in slices)
        return cls(
            sender,
            np.concatenate([x[c.PUT_SEQ].to_numpy() for x in keys]),
            np.concatenate([x[c.PUT_TIME].to_numpy() for x in keys]),
            plan,
            key,
            np.concatenate([np.full(x.keys.num_rows, x.block, np.int32) for x in slices]),
            np.concatenate([*rows]),
        )

    def taken(self, which: NDArray[Any] | slice) -> "Window":
        """Select messages by indexes, a Boolean mask or a slice."""
        return Window(*(getattr(self, x.name)[which] for x in fields(self)))


@dataclass(frozen=True, slots=True)
class Payloads:
    """Looks up the message columns that are in a spool's payloads and not in its keys."""

    spool: Spool
    form: BlockForm

    def carried_names(self, block: int) -> list[str]:
        """List the columns that travel with a block's messages, other than IDs and bookkeeping."""
        names = pa.ipc.open_stream(self.spool.payload(block)).schema.names
        own = (c.MESSAGE_ID, SPLIT_ROW, DOCUMENT, WAS_ROUTED, *FOR_COUNTS.values())
        return [x for x in names if x not in own]

    def lookup_message_ids(self, window: Window) -> pa.Array:
        """Read the IDs of some spooled messages. A null ID becomes an empty one (P25)."""
        return self.lookup_columns(window, [c.MESSAGE_ID])[c.MESSAGE_ID].combine_chunks()

    def lookup_columns(self, window: Window, names: Sequence[str]) -> pa.Table:
        """Read columns of some spooled messages, including message_id, which is never null."""
        order = np.argsort(window.block, kind="stable")
        starts = np.flatnonzero(np.diff(window.block[order], prepend=-1))
        by_split: dict[str, list[NDArray[np.int64]]] = defaultdict(list)
        for indexes in np.split(order, starts[1:]):
            by_split[self.spool.blocks[window.block[indexes[0]]].split].append(indexes)
        tables = [
            self.form.passed(x, self._payload_rows(window, y), names) for x, y in by_split.items()
        ]
        back = np.empty(len(order), dtype=np.int64)
        back[np.concatenate([y for x in by_split.values() for y in x])] = np.arange(len(order))
        table = pa.concat_tables(tables).take(pa.array(back))
        at = table.schema.get_field_index(c.MESSAGE_ID)
        return table.set_column(at, c.MESSAGE_ID, pc.fill_null(table[c.MESSAGE_ID], b""))

    def _payload_rows(self, window: Window, by_block: Sequence[NDArray[np.int64]]) -> pa.Table:
        """Read the columns that routing only carries along, such as IDs, of buffered messages."""
        return pa.concat_tables(
            from_ipc(self.spool.payload(int(window.block[x[0]]))).take(pa.array(window.row[x]))
            for x in by_block
        )

    def reject_payload(self, block: int, rows: NDArray[np.int32]) -> pa.Table | None:
        """Return what to store for some rejected messages of a chunk; None if it is not at hand."""
        return self.form.set_aside(self.spool.payload(block), rows)


def sort_window(window: Window, slices: Sequence[Slice], payloads: Payloads) -> Window:
    """Sort messages into routing order: by sender and put_seq.

    Ties are broken by message ID, then by the other columns that routing reads, and last by those
    that it only carries. So the order of the input's rows never matters (P25).
    """
    if is_ascending(window):
        return window
    order = argsort_by_group(window.sender, window.put_seq)
    ordered = window.taken(order)
    if is_ascending(ordered):
        return ordered
    is_tied = has_tied_neighbour(ordered)
    at, keys = order[is_tied], [x.keys for x in slices]
    tied = window.taken(at)
    groups = pa.chunked_array([pc.cast(x[c.GROUP_ID].combine_chunks(), pa.binary()) for x in keys])
    by = [
        rank_message_ids(groups.take(pa.array(at))),
        *(_int_column(keys, x)[at] for x in (c.OPEN_ID, c.BIND, c.PLAN_ID)),
        tied.put_time,
        rank_message_ids(payloads.lookup_message_ids(tied)),
        tied.put_seq,
        tied.sender.astype(np.int64),
    ]
    among = np.lexsort(by)
    if names := payloads.carried_names(int(tied.block[0])):
        is_equal = np.logical_and.reduce([np.diff(x[among]) == 0 for x in by])
        if is_equal.any():
            carried = payloads.lookup_columns(tied, [c.MESSAGE_ID, *names])
            runs = np.append(0, np.cumsum(~is_equal))
            among = among[np.lexsort([*(_rank(carried[x])[among] for x in names[::-1]), runs])]
    order[is_tied] = at[among]
    return window.taken(order)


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


def is_ascending(window: Window) -> bool:
    """Return whether messages are strictly ordered by sender and put_seq."""
    sender, put_seq = window.sender, window.put_seq
    later = put_seq[1:] > put_seq[:-1]
    if sender[0] == sender[-1]:
        return bool(np.all(later)) and bool(np.all(sender == sender[0]))
    next_one = sender[1:] > sender[:-1]
    return bool(np.all(next_one | (later & (sender[1:] == sender[:-1]))))


def _int_column(keys: Sequence[pa.Table], name: str) -> NDArray[np.int64]:
    """Concatenate an integer column of several tables, with the lowest int64 in place of null."""
    columns = (pc.cast(x[name].combine_chunks(), pa.int64()) for x in keys)
    return np.concatenate([x.fill_null(_NO_ID).to_numpy() for x in columns])
