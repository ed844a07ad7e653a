"""Large tables in memory-mapped temporary files."""

import mmap
import os
import re
import tempfile
import threading
import weakref
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import IO, Any, Final, TypeVar

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import DTypeLike, NDArray

from clwl_spark.tables import columns as c

# MERGED spool:
# Rows and numbers that are many, in temporary files that are mapped into memory.
#
# What is mapped is no memory of the process's own: the system takes it back when others need it.
# The
# files have no names, so that they are gone with the process, however it ends.


Number = TypeVar("Number", bound=np.generic)
Longs = NDArray[np.int64]
SLICE: Final = 1 << 16
"""Rows that are worked on at a time."""
_SMALL_BYTES: Final = 128 << 10
_RELEASE_SECONDS: Final = 0.1
_LINE_END: Final = re.compile(rb"\r\n?|\n")
_MAPS: Final[list[weakref.ref[mmap.mmap]]] = []


def memory_map(file: IO[bytes], *, writable: bool = False) -> mmap.mmap:
    """Map a whole file, which must not be empty."""
    mapped = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_WRITE if writable else mmap.ACCESS_READ)
    _MAPS.append(weakref.ref(mapped, _MAPS.remove))
    return mapped


@contextmanager
def releasing_pages() -> Iterator[None]:
    """Keep mapped pages from piling up in the process's resident set while the block runs.

    The system can reclaim them, but schedulers that limit the resident set count them. They stay
    in the page cache, and the next access maps them again. A thread does this because delta-rs
    reads a whole table in one call.
    """
    done = threading.Event()

    def release() -> None:
        while hasattr(mmap, "MADV_DONTNEED") and not done.wait(_RELEASE_SECONDS):
            for reference in _MAPS.copy():
                if (mapped := reference()) is not None:
                    mapped.madvise(mmap.MADV_DONTNEED)

    thread = threading.Thread(target=release, daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def mapped_bytes(chunks: Iterable[bytes]) -> bytes | mmap.mmap:
    """Join chunks in a temporary file and map it."""
    with tempfile.TemporaryFile(prefix="clwl-load-") as file:
        file.writelines(chunks)
        file.flush()
        return memory_map(file) if file.tell() else b""


def end_of_line(text: bytes | mmap.mmap, at: int) -> int:
    """Return the offset after the first line end at or after `at`, or else the length."""
    match = _LINE_END.search(text, at)
    return match.end() if match else len(text)


class TableSpool:
    """Rows that are written one after the other, and then are a table.

    Attributes:
        rows: that were written.
    """

    def __init__(self, schema: pa.Schema) -> None:
        """Write nothing yet."""
        self.rows = 0
        self._schema = schema
        self._file = tempfile.TemporaryFile(prefix="clwl-load-")  # noqa: SIM115  (until `table`)
        weakref.finalize(self, self._file.close)  # After an error, `table` is never called.
        self._writer = pa.ipc.new_stream(pa.PythonFile(self._file, "w"), schema)

    def write(self, rows: pa.Table) -> None:
        """Write rows of the schema."""
        if rows.num_rows:
            self._writer.write_table(rows, max_chunksize=SLICE)
            self.rows += rows.num_rows

    def table(self) -> pa.Table:
        """All rows; nothing can be written any more."""
        self._writer.close()
        self._file.flush()
        with self._file:
            if not self.rows:
                return self._schema.empty_table()
            # Each map holds a file descriptor, and a load may have thousands of small files.
            is_small = self._file.tell() < _SMALL_BYTES
            self._file.seek(0)
            data = self._file.read() if is_small else memory_map(self._file)
        return pa.ipc.open_stream(pa.py_buffer(data)).read_all()


def spooled(schema: pa.Schema, parts: Iterable[pa.Table]) -> pa.Table:
    """The rows of parts as one table that is mapped."""
    spool = TableSpool(schema)
    for part in parts:
        spool.write(part)
    return spool.table()


def rows_where(rows: pa.Table, wanted: NDArray[np.bool_]) -> pa.Table:
    """Filter a table without holding the result in memory."""
    if wanted.all():
        return rows
    parts = (x.filter(pa.array(wanted[at : at + x.num_rows])) for at, x in slices(rows))
    return spooled(rows.schema, parts)


def scratch(size: int, kind: DTypeLike = np.int64) -> NDArray[Any]:
    """(size,) zeros that are mapped, and can be written."""
    if not size:
        return np.zeros(0, kind)
    length = size * np.dtype(kind).itemsize
    with tempfile.TemporaryFile(prefix="clwl-load-") as file:
        # A hole in a file that there is no room for would end the process when it is written to.
        if hasattr(os, "posix_fallocate"):
            os.posix_fallocate(file.fileno(), 0, length)
        else:
            file.truncate(length)
        return np.frombuffer(memory_map(file, writable=True), dtype=kind)


def one_chunk(rows: pa.Table) -> pa.Table:
    """Rows in one chunk, their words numbered alike."""
    return rows.unify_dictionaries().combine_chunks()


def slices(rows: pa.Table) -> Iterator[tuple[int, pa.Table]]:
    """The rows in order, so many at a time, each with the place of its first row."""
    batches: list[pa.RecordBatch] = []
    start = count = 0
    for batch in rows.to_batches(max_chunksize=SLICE):
        if count and count + batch.num_rows > SLICE:
            yield start, one_chunk(pa.Table.from_batches(batches, rows.schema))
            batches, start, count = [], start + count, 0
        batches.append(batch)
        count += batch.num_rows
    if count:
        yield start, one_chunk(pa.Table.from_batches(batches, rows.schema))


def ranges(size: int) -> Iterator[slice]:
    """The places from 0 to a size, so many at a time."""
    for at in range(0, size, SLICE):
        yield slice(at, min(at + SLICE, size))


def pieces(size: int) -> int:
    """How many ranges a size has."""
    return -(-size // SLICE)


class Gatherer:
    """Takes rows of a table from wherever they are, without a copy of the others."""

    def __init__(self, rows: pa.Table) -> None:
        """Of a table of any number of chunks."""
        self._schema = rows.schema
        self._batches = [x for x in rows.to_batches() if x.num_rows]
        self._starts = np.cumsum([0, *(x.num_rows for x in self._batches)])

    def take(self, wanted: Longs) -> pa.Table:
        """The rows of these numbers, in their order, as one chunk."""
        order = None if np.all(np.diff(wanted) >= 0) else np.argsort(wanted, kind="stable")
        ascending = wanted if order is None else wanted[order]
        cuts = np.searchsorted(ascending, self._starts)
        batches = [
            self._batches[at].take(pa.array(ascending[cuts[at] : cuts[at + 1]] - self._starts[at]))
            for at in np.flatnonzero(np.diff(cuts))
        ]
        table = one_chunk(pa.Table.from_batches(batches, self._schema))
        if order is None:
            return table
        back = np.empty_like(order)
        back[order] = np.arange(len(order))
        return table.take(pa.array(back))


# MERGED keys:
# Puts that share their key, (qmgr, put_seq).


def repeated_keys(keys: pa.Table) -> Longs:
    """Return the indices of the rows whose key an earlier row has, in ascending order."""
    if _is_ascending(keys):
        return np.zeros(0, dtype=np.int64)
    rows = np.flatnonzero(keys[c.PUT_SEQ].is_valid().to_numpy())
    codes = pc.index_in(keys[c.QMGR], keys[c.QMGR].unique()).to_numpy()[rows]
    numbers = keys[c.PUT_SEQ].drop_null().to_numpy()
    order = np.lexsort((numbers, codes))
    is_repeat = (np.diff(codes[order]) == 0) & (np.diff(numbers[order]) == 0)
    repeats: Longs = np.sort(rows[order[1:][is_repeat]])
    return repeats


def _is_ascending(keys: pa.Table) -> bool:
    """Check the usual case, that each queue manager's numbers grow, without sorting all rows."""
    last: dict[str, int] = {}
    for _, part in slices(keys.select((c.QMGR, c.PUT_SEQ))):
        given = part.drop_null()
        qmgrs = given[c.QMGR].combine_chunks().dictionary_encode()
        order = pc.sort_indices(qmgrs.indices).to_numpy()
        codes, numbers = qmgrs.indices.to_numpy()[order], given[c.PUT_SEQ].to_numpy()[order]
        if np.any((codes[1:] == codes[:-1]) & (numbers[1:] <= numbers[:-1])):
            return False
        edges = np.searchsorted(codes, np.arange(len(qmgrs.dictionary) + 1))
        for at, name in enumerate(qmgrs.dictionary.to_pylist()):
            if name in last and numbers[edges[at]] <= last[name]:
                return False
            last[name] = int(numbers[edges[at + 1] - 1])
    return True
