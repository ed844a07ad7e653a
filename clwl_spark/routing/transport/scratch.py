"""Temporary files for what a routing task does not keep in memory."""

import mmap
import os
from contextlib import suppress
from tempfile import TemporaryFile
from typing import IO, Any, Final, NamedTuple

import numpy as np
import pyarrow as pa
from numpy.typing import DTypeLike, NDArray

from clwl_spark.routing.transport.blocks import from_ipc

_WRITE_BYTES: Final = 2**20


class Extent(NamedTuple):
    """A range of bytes in a file."""

    start: int
    end: int


def scratch_file() -> IO[bytes]:
    """Open a temporary file in one of Spark's local folders, or else in Python's.

    On a cluster, Python's folder is often on a small root disk.
    """
    spark_folders = os.environ.get("SPARK_LOCAL_DIRS")
    if spark_folders:
        folders = spark_folders.split(",")
        folder = folders[os.getpid() % len(folders)]  # Spread the workers over the disks.
        with suppress(OSError):
            return TemporaryFile(dir=folder)
    return TemporaryFile()


class TableFile:
    """Arrow tables in a temporary file. A table takes memory only while its rows are in use."""

    def __init__(self) -> None:
        self._file = scratch_file()

    def write(self, table: pa.Table) -> Extent:
        """Append a table, and return where it is."""
        start = self._file.seek(0, os.SEEK_END)
        with pa.ipc.new_stream(self._file, table.schema) as writer:
            writer.write_table(table.combine_chunks())
        self._file.flush()
        return Extent(start, self._file.tell())

    def read(self, *extents: Extent) -> list[pa.Table]:
        """Map some tables into memory, without copying them."""
        mapped = self.mapped()
        return [from_ipc(mapped[start:end]) for start, end in extents]

    def mapped(self) -> pa.Buffer:
        return pa.py_buffer(mmap.mmap(self._file.fileno(), 0, access=mmap.ACCESS_READ))

    def write_bytes(self, data: bytes) -> Extent:
        """Append a table that is already serialized, and return where it is."""
        start = self._file.seek(0, os.SEEK_END)
        self._file.write(data)
        self._file.flush()
        return Extent(start, self._file.tell())

    def read_bytes(self, extent: Extent) -> bytes:
        """Return a copy of a table as it is stored."""
        self._file.seek(extent.start)
        return self._file.read(extent.end - extent.start)

    def close(self) -> None:
        self._file.close()


class ArrayFile:
    """A growing array in a temporary file, which the system can page out. New cells are 0."""

    def __init__(self, dtype: DTypeLike) -> None:
        self._file = scratch_file()
        self._dtype = np.dtype(dtype)
        self.cells: NDArray[Any] = np.empty(0, dtype)

    def reserve(self, length: int) -> bool:
        """Make room for this many rows, and return whether it grew. Its length is a power of 2."""
        if length <= len(self.cells):
            return False
        capacity = 1 << (length - 1).bit_length()
        size = capacity * self._dtype.itemsize
        # With a sparse file, a full disk would kill the process instead of raising an error.
        for offset in range(self._file.tell(), size, _WRITE_BYTES):
            self._file.write(bytes(min(size - offset, _WRITE_BYTES)))
        self._file.flush()
        self.cells = np.frombuffer(mmap.mmap(self._file.fileno(), size), self._dtype)
        return True

    def close(self) -> None:
        self.cells = np.empty(0, self._dtype)
        self._file.close()
