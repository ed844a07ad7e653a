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
        self._table, self._digests = ArrayFile(np.int32), ArrayFile((np.int64, 2))
        self._entries = ArrayFile(_ENTRY)
        self._count = 0

    @property
    def entries(self) -> NDArray[np.void]:
        """The fields `route`, `time` and `row`, by slot."""
        return self._entries.cells

    def slots(self, digests: Longs) -> Ints:
        """Return the slot of each of some `key_digests`. A new key gets one without a route."""
        before, most = self._count, self._count + len(digests)
        self._digests.reserve(most)
        self._entries.reserve(most)
        known, slots = self._digests.cells, np.empty(len(digests), np.int32)
        if self._table.reserve(2 * most):
            self._table.cells[:] = 0
            _find_or_add(known[:before], np.empty(before, np.int32), self._table.cells, known, 0)
        self._count = _find_or_add(digests, slots, self._table.cells, known, before)
        self.entries[before : self._count] = NOT_CHOSEN, 0, NO_ROW
        return slots

    def close(self) -> None:
        for array in (self._table, self._digests, self._entries):
            array.close()


@compiled_unless_small(lambda digests, *_: _STEPS_PER_KEY * len(digests))
def _find_or_add(digests: Longs, slots: Ints, table: Ints, known: Longs, count: int) -> int:
    """Fill `slots` by linear probing, and return the new count. `table` has slot + 1, or 0."""
    mask = table.shape[0] - 1
    for at in range(digests.shape[0]):
        high, low = digests[at, 0], digests[at, 1]
        cell = high & mask
        while table[cell] and (known[table[cell] - 1, 0], known[table[cell] - 1, 1]) != (high, low):
            cell = (cell + 1) & mask
        if not table[cell]:
            known[count, 0], known[count, 1] = high, low
            count += 1
            table[cell] = count
        slots[at] = table[cell] - 1
    return count


def key_digests(sender: NDArray[np.int32], keys: pa.Table) -> Longs:
    """Hash rows with NAMES and at most one of open_id and group_id into two columns."""
    low = _open_ids(keys) ^ _hashed(keys[c.GROUP_ID])
    high = (2 * sender + keys[c.OPEN_ID].is_valid().to_numpy()).astype(np.uint64)
    for words in (*(_hashed(keys[x], 1) for x in (*NAMES, c.GROUP_ID)), low):
        high = pd.util.hash_array(high ^ words)
    return np.column_stack([high, low]).view(np.int64)


class IdFilter:
    """A Bloom filter of a batch's open and group IDs. It keeps unused bindings out of the index."""

    def __init__(self, blocks: Iterable[pa.Table], messages: int) -> None:
        self._seen = np.zeros(min(8 << messages.bit_length(), _LARGEST_FILTER), np.bool_)
        for keys in blocks:
            for words in (_open_ids(keys), _hashed(keys[c.GROUP_ID]), np.zeros(1, np.uint64)):
                self._seen[self._cells(words)] = True

    def may_use(self, bindings: pa.Table) -> NDArray[np.bool_]:
        return self._seen[self._cells(_open_ids(bindings) ^ _hashed(bindings[c.GROUP_ID]))]

    def _cells(self, words: _Words) -> Longs:
        return pd.util.hash_array(words).view(np.int64) & (len(self._seen) - 1)


def _open_ids(keys: pa.Table) -> _Words:
    return np.asarray(keys[c.OPEN_ID].cast(pa.int64()).fill_null(0)).view(np.uint64)


def _hashed(column: pa.ChunkedArray, seed: int = 0) -> _Words:
    """Hash strings or bytes. A null gives 0."""
    if column.null_count == len(column):
        return np.zeros(len(column), np.uint64)
    coded = column.combine_chunks().dictionary_encode()
    values = coded.dictionary.cast(pa.binary()).to_numpy(zero_copy_only=False)
    words = pd.util.hash_array(values, hash_key=_HASH_KEYS[seed], categorize=False)
    return np.asarray(pa.array(words).take(coded.indices).fill_null(0))
