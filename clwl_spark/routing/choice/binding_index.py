"""A hash table from a binding's key to its route, so that a lookup takes constant time.

A key is represented by a digest of 128 bits. One half is the open_id itself, or a hash of the
group_id.
"""

from collections.abc import Iterable
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import NOT_CHOSEN, Ints, Longs
from clwl_spark.mq.algorithm.compiled import compiled_unless_small
from clwl_spark.routing.transport.blocks import NAMES
from clwl_spark.routing.transport.scratch import ArrayFile
from clwl_spark.tables import columns as c

NO_ROW: Final = -1
_ENTRY: Final = np.dtype([("route", np.int32), ("time", np.int64), ("row", np.int64)])
_HASH_KEYS: Final = ("clwl binding one", "clwl binding two")
_STEPS_PER_KEY: Final = 8
_LARGEST_FILTER: Final = 2**26
_Words = NDArray[np.uint64]


class BindingIndex:
    """The route, the latest put_time and the row in `Bindings`' log of each key in a batch."""

    def __init__(self) -> None:
        # Each key has a *slot*: its position in the digests and in the entries.
        self._table = ArrayFile(np.int32)
        self._digests = ArrayFile((np.int64, 2))
        self._entries = ArrayFile(_ENTRY)
        self._count = 0

    @property
    def entries(self) -> NDArray[np.void]:
        """The fields `route`, `time` and `row`, by slot."""
        return self._entries.cells

    def slots(self, digests: Longs) -> Ints:
        """Return the slot of each of some `key_digests`. A new key gets one without a route."""
        old_count = self._count
        most_keys = old_count + len(digests)
        self._digests.reserve(most_keys)
        self._entries.reserve(most_keys)
        known = self._digests.cells
        has_grown = self._table.reserve(2 * most_keys)  # It is at most half full.
        if has_grown:
            # A key's cell depends on the table's size. Added in order, keys keep their slots.
            unused_slots = np.empty(old_count, np.int32)
            self._table.cells[:] = 0
            _find_or_add(known[:old_count], unused_slots, self._table.cells, known, 0)

        slots = np.empty(len(digests), np.int32)
        self._count = _find_or_add(digests, slots, self._table.cells, known, old_count)
        self.entries[old_count : self._count] = (NOT_CHOSEN, 0, NO_ROW)
        return slots

    def close(self) -> None:
        for array in (self._table, self._digests, self._entries):
            array.close()


@compiled_unless_small(lambda digests, *_: _STEPS_PER_KEY * len(digests))
def _find_or_add(digests: Longs, slots: Ints, table: Ints, known: Longs, count: int) -> int:
    """Look up digests by linear probing, add the new ones, and return the new count of keys.

    Args:
        slots: receives the slot of each digest.
        table: a cell has its key's slot + 1, or 0 if it is free. The length is a power of 2.
        known: (slots, 2) the digest in each of the first `count` slots.
    """
    mask = table.shape[0] - 1
    for row in range(digests.shape[0]):
        high = digests[row, 0]
        low = digests[row, 1]
        cell = high & mask
        while table[cell]:
            slot = table[cell] - 1
            if known[slot, 0] == high and known[slot, 1] == low:
                break
            cell = (cell + 1) & mask
        if not table[cell]:
            known[count, 0] = high
            known[count, 1] = low
            count += 1
            table[cell] = count
        slots[row] = table[cell] - 1
    return count


def key_digests(sender: NDArray[np.int32], keys: pa.Table) -> Longs:
    """Hash rows with NAMES and at most one of open_id and group_id into an array (rows, 2).

    The second column has only the ID. The first mixes all parts of the key.
    """
    low = _id_words(keys)
    has_open_id = keys[c.OPEN_ID].is_valid().to_numpy()  # This tells open_id 0 from null.
    high = (2 * sender + has_open_id).astype(np.uint64)
    for name in (*NAMES, c.GROUP_ID):
        high = pd.util.hash_array(high ^ _hashed(keys[name], seed=1))
    high = pd.util.hash_array(high ^ low)
    return np.column_stack([high, low]).view(np.int64)


class IdFilter:
    """A Bloom filter of a batch's open and group IDs. It keeps unused bindings out of the index."""

    def __init__(self, blocks: Iterable[pa.Table], messages: int) -> None:
        """Add the IDs in the keys of some blocks, which have this many messages together."""
        size = min(8 << messages.bit_length(), _LARGEST_FILTER)  # a power of 2
        self._seen = np.zeros(size, np.bool_)
        no_id = np.zeros(1, np.uint64)  # Messages without an open_id may share a binding.
        for keys in blocks:
            for words in (_open_ids(keys), _hashed(keys[c.GROUP_ID]), no_id):
                self._seen[self._cells(words)] = True

    def may_use(self, bindings: pa.Table) -> NDArray[np.bool_]:
        """Flag the bindings whose ID a message may have. No message has any of the others."""
        return self._seen[self._cells(_id_words(bindings))]

    def _cells(self, words: _Words) -> Longs:
        """Return the filter's cell for each ID."""
        return pd.util.hash_array(words).view(np.int64) & (len(self._seen) - 1)


def _id_words(keys: pa.Table) -> _Words:
    """Return each row's open_id or the hash of its group_id. At least one of the two is null."""
    return _open_ids(keys) ^ _hashed(keys[c.GROUP_ID])


def _open_ids(keys: pa.Table) -> _Words:
    """Return the open_ids as unsigned numbers. A null gives 0."""
    return np.asarray(keys[c.OPEN_ID].cast(pa.int64()).fill_null(0)).view(np.uint64)


def _hashed(column: pa.ChunkedArray, seed: int = 0) -> _Words:
    """Hash strings or bytes. A null gives 0."""
    if column.null_count == len(column):
        return np.zeros(len(column), np.uint64)
    coded = column.combine_chunks().dictionary_encode()
    values = coded.dictionary.cast(pa.binary()).to_numpy(zero_copy_only=False)
    words = pd.util.hash_array(values, hash_key=_HASH_KEYS[seed], categorize=False)
    return np.asarray(pa.array(words).take(coded.indices).fill_null(0))
