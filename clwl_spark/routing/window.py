"""Sort a bucket's messages in bounded memory, one window at a time."""

import mmap
import os
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, fields
from tempfile import SpooledTemporaryFile
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.routing.blocks import BlockForm, from_ipc, message_order, order_within
from clwl_spark.tables import columns as c

# MERGED spool:
# The blocks of one bucket, in bounded memory: beyond a limit they wait on local disk.
#
# Blocks arrive in any order and messages are routed in the order of put_seq, so all of a batch's
# blocks must be there before the first choice. One hot queue manager may have tens of millions of
# messages in a batch; the worker still holds only a window of them.


BYTES_PER_MESSAGE: Final = 400
"""Working memory of a window: keys, orders, choices, codes (measured with 2 million messages)."""
SAMPLE_EVERY: Final = 1024
_FASTEST_WINDOW: Final = 1 << 20
"""Messages. Larger windows are slower."""
_MOST_HELD: Final = 1 << 24
"""Bytes. More blocks wait in a file, which the page cache makes nearly as fast."""


@dataclass(slots=True)
class Block:
    """A block that waits, and how far its messages have gone into windows.

    Attributes:
        messages: of it.
        split: that it was read from.
        keys: its keys, or where they are on disk: first byte, and the first behind them.
        payload: in the same way.
        taken: messages that are in windows.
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
        self._file = SpooledTemporaryFile(max_size=1)  # noqa: SIM115 - closed by close()
        half = memory_mib * 2**20 // 2
        self._max_bytes = min(half, _MOST_HELD)
        self._window = min(max(half // BYTES_PER_MESSAGE, SAMPLE_EVERY), _FASTEST_WINDOW)
        self._samples: list[NDArray[np.int64]] = []
        self._next: dict[int, int] = {}
        """By block that has messages left, the put_seq of the first."""
        self._bytes_in_memory = 0
        self._on_disk = 0
        self._mapped: pa.Buffer | None = None
        self.blocks: list[Block] = []

    def add(self, keys: bytes, payload: bytes, split: str = "") -> pa.Table:
        """Put a block aside; its keys are returned, for those who look at them now."""
        table = from_ipc(keys)
        put_seq = table[c.PUT_SEQ].to_numpy()
        self._next[len(self.blocks)] = int(put_seq[0])
        self.blocks.append(Block(len(put_seq), split, keys, payload))
        self._samples.append(np.append(put_seq[SAMPLE_EVERY - 1 :: SAMPLE_EVERY], put_seq[-1]))
        self._bytes_in_memory += len(keys) + len(payload)
        if self._bytes_in_memory > self._max_bytes:
            self._write()
        return table

    def windows(self) -> Iterator[list[Slice]]:
        """The messages in the order of put_seq, a window at a time; equal ones stay together.

        Blocks come in any order. Slices are in that of their first messages, so that those that
        do not overlap need no sorting; a block is read only for windows that it has a part in.
        """
        for up_to in self._bounds():
            due = sorted((first, at) for at, first in self._next.items() if first <= up_to)
            self._mapped = None  # so that a window holds only the pages that it uses
            yield [self._slice(at, up_to) for _, at in due]

    def payload(self, block: int) -> bytes:
        """The payload of a block, unread."""
        return self._read(self.blocks[block].payload)

    def keys(self, block: int) -> pa.Table:
        """The keys of a block."""
        keys = self.blocks[block].keys
        if not isinstance(keys, tuple):
            return from_ipc(keys)
        if self._mapped is None or self._mapped.size < keys[1]:
            self._file.flush()
            self._mapped = pa.py_buffer(mmap.mmap(self._file.fileno(), 0, access=mmap.ACCESS_READ))
        return from_ipc(self._mapped[keys[0] : keys[1]])

    def close(self) -> None:
        """Give memory and disk back."""
        self._mapped = None
        self._file.close()

    def _bounds(self) -> list[int]:
        """Last put_seq of each window, from a sample of every block."""
        samples = np.sort(np.concatenate(self._samples))
        every = max(self._window // SAMPLE_EVERY, 1)
        bounds = np.unique(np.append(samples[every - 1 :: every], samples[-1]))
        return [int(x) for x in bounds]

    def _slice(self, at: int, up_to: int) -> Slice:
        """The rows of block `at` up to a put_seq that are in no window yet."""
        block, keys = self.blocks[at], self.keys(at)
        put_seq = keys[c.PUT_SEQ].to_numpy()
        start, block.taken = block.taken, int(np.searchsorted(put_seq, up_to, side="right"))
        if block.taken == block.messages:
            del self._next[at]
        else:
            self._next[at] = int(put_seq[block.taken])
        return Slice(at, start, keys.slice(start, block.taken - start))

    def _write(self) -> None:
        """Let what is in memory wait on disk."""
        for block in self.blocks[self._on_disk :]:
            block.keys, block.payload = map(self._written, (block.keys, block.payload))
        self._bytes_in_memory, self._on_disk = 0, len(self.blocks)

    def _written(self, piece: bytes | tuple[int, int]) -> bytes | tuple[int, int]:
        """Where bytes are on disk."""
        if isinstance(piece, tuple):
            return piece
        start = self._file.seek(0, os.SEEK_END)
        self._file.write(piece)
        return start, start + len(piece)

    def _read(self, piece: bytes | tuple[int, int]) -> bytes:
        if not isinstance(piece, tuple):
            return piece
        start, end = piece
        self._file.seek(start)
        return self._file.read(end - start)


# MERGED window:
# A window of a bucket's messages, in the order in which they are routed; no Spark.
#
# Source: SEMANTICS C2, P25.


_NO_ID: Final = -(2**63)


@dataclass(frozen=True, slots=True)
class Window:
    """Messages, an entry of each array for each; `in_order` puts them in order.

    Attributes:
        sender: place of the queue manager.
        put_seq: of the message.
        put_time: microseconds.
        plan: place of the plan.
        key: what binds it (`Bindings.key_of`).
        block: that it came in.
        row: of the block.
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
        """The messages of slices, one slice's behind the other's, with what is known of each."""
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
        """Some of the messages: their places, or (messages,) whether each is one."""
        return Window(*(getattr(self, x.name)[which] for x in fields(self)))


@dataclass(frozen=True, slots=True)
class Payloads:
    """What came with the blocks beside their keys.

    Attributes:
        spool: has the blocks.
        form: of the blocks.
    """

    spool: Spool
    form: BlockForm

    def ids_of(self, window: Window) -> pa.Array:
        """(messages,) the message ids of a window; none and an empty one are the same (P25)."""
        return self.passed_of(window, [c.MESSAGE_ID])[c.MESSAGE_ID].combine_chunks()

    def passed_of(self, window: Window, names: Sequence[str]) -> pa.Table:
        """(messages) columns of a window's messages; a message id that is null is an empty one."""
        order = np.argsort(window.block, kind="stable")
        starts = np.flatnonzero(np.diff(window.block[order], prepend=-1))
        by_split: dict[str, list[NDArray[np.int64]]] = defaultdict(list)
        for places in np.split(order, starts[1:]):
            by_split[self.spool.blocks[window.block[places[0]]].split].append(places)
        tables = [self.form.passed(x, self._rows(window, y), names) for x, y in by_split.items()]
        back = np.empty(len(order), dtype=np.int64)
        back[np.concatenate([y for x in by_split.values() for y in x])] = np.arange(len(order))
        table = pa.concat_tables(tables).take(pa.array(back))
        at = table.schema.get_field_index(c.MESSAGE_ID)
        return table.set_column(at, c.MESSAGE_ID, pc.fill_null(table[c.MESSAGE_ID], b""))

    def _rows(self, window: Window, by_block: Sequence[NDArray[np.int64]]) -> pa.Table:
        """What payloads have of the messages at some places of a window."""
        return pa.concat_tables(
            from_ipc(self.spool.payload(int(window.block[x[0]]))).take(pa.array(window.row[x]))
            for x in by_block
        )

    def rows_of(self, block: int, rows: NDArray[np.int32]) -> pa.Table | None:
        """What says which rows of a block are set aside; None = the block cannot say it yet."""
        return self.form.set_aside(self.spool.payload(block), rows)


def in_order(window: Window, slices: Sequence[Slice], payloads: Payloads) -> Window:
    """The window's messages by queue manager and put_seq.

    Equal ones are ordered by message id, then by what else differs in what routing looks at (P25).

    Args:
        window: of the slices, one behind the other.
        slices: of blocks.
        payloads: of the blocks.
    """
    if is_ascending(window):
        return window
    order = order_within(window.sender, window.put_seq)
    ordered = window.taken(order)
    if is_ascending(ordered):
        return ordered
    is_tied = beside_equal(ordered)
    at, keys = order[is_tied], [x.keys for x in slices]
    tied = window.taken(at)
    groups = pa.chunked_array([pc.cast(x[c.GROUP_ID].combine_chunks(), pa.binary()) for x in keys])
    by = [
        message_order(groups.take(pa.array(at))),
        *(_numbers(keys, x)[at] for x in (c.OPEN_ID, c.BIND, c.PLAN_ID)),
        tied.put_time,
        message_order(payloads.ids_of(tied)),
        tied.put_seq,
        tied.sender.astype(np.int64),
    ]
    order[is_tied] = at[np.lexsort(by)]
    return window.taken(order)


def beside_equal(window: Window) -> NDArray[np.bool_]:
    """(messages,) whether the one before or behind it has its queue manager and put_seq."""
    equal = (window.put_seq[1:] == window.put_seq[:-1]) & (window.sender[1:] == window.sender[:-1])
    beside = np.zeros(len(window.put_seq), dtype=np.bool_)
    beside[1:] |= equal
    beside[:-1] |= equal
    return beside


def is_ascending(window: Window) -> bool:
    """Whether messages are in the order (sender, put_seq), none equal."""
    sender, put_seq = window.sender, window.put_seq
    later = put_seq[1:] > put_seq[:-1]
    if sender[0] == sender[-1]:
        return bool(np.all(later)) and bool(np.all(sender == sender[0]))
    next_one = sender[1:] > sender[:-1]
    return bool(np.all(next_one | (later & (sender[1:] == sender[:-1]))))


def _numbers(keys: Sequence[pa.Table], name: str) -> NDArray[np.int64]:
    """(messages,) a column of whole numbers, dictionary or not, which may be null."""
    columns = (pc.cast(x[name].combine_chunks(), pa.int64()) for x in keys)
    return np.concatenate([x.fill_null(_NO_ID).to_numpy() for x in columns])
