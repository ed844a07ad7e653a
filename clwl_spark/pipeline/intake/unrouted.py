"""Rows of files of `messages` that no batch has taken, told by their keys; no Spark.

Both sides may be all that a lake ever had. So their keys go to disk, in parts by put_seq, and one
part at a time is in memory, beside a byte for each row of the files.

Source: SEMANTICS C2, C3.
"""

import shutil
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
from numpy.typing import NDArray
from pyarrow.dataset import Dataset

from clwl_spark.pipeline.intake.new_messages import MESSAGE_KEY
from clwl_spark.pipeline.intake.splits import Split, read_split, without_views
from clwl_spark.storage.files import parquet_file
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c

Files = Sequence[tuple[str, int]]
"""Paths, each with the number of its rows."""

_AT_ONCE: Final = 2_000_000
_READ_ROWS: Final = 500_000
_KEYS: Final = MESSAGES.arrow(MESSAGE_KEY)
_ROW: Final = "row"
"""Counted over all files that are searched; null = the key is of a message that is taken."""
_SPILLED: Final = _KEYS.append(pa.field(_ROW, pa.int64()))
_FOR_NULL: Final = {c.QMGR: "", c.PUT_SEQ: -(2**63), c.MESSAGE_ID: b""}
_SCATTERS: Final = np.uint64(0x9E3779B97F4A7C15)
"""Fibonacci hashing: a producer may count in steps of a thousand."""


def unrouted(
    among: Files, taken: Files, routed: Sequence[Dataset], folder: Path, *, rewritten: bool
) -> Files:
    """The rows of files whose keys are new, in their order, as files of their own.

    Args:
        among: files with new rows and others.
        taken: files whose keys are not new.
        routed: tables whose keys are not new.
        folder: for the result; what it holds is deleted.
        rewritten: a later file may have the rows of an earlier one again; the first one counts.
    """
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    ends = np.cumsum([rows for _, rows in among])
    is_new = np.zeros(ends[-1], dtype=np.bool_)
    for keys in _keys_in_parts(among, taken, routed, folder):
        is_taken = pc.field(_ROW).is_null()
        new = keys.filter(~is_taken).join(keys.filter(is_taken), _KEYS.names, None, "left anti")
        is_new[(_of_first_files(new, ends) if rewritten else new)[_ROW].to_numpy()] = True
    return [
        copy_rows(among[at][0], wanted, folder / f"{at}.parquet")
        for at, wanted in enumerate(np.split(is_new, ends[:-1]))
        if wanted.any()
    ]


def _keys_in_parts(
    among: Files, taken: Files, routed: Sequence[Dataset], folder: Path
) -> Iterator[pa.Table]:
    """(_SPILLED) Keys of both sides; equal ones are in one part."""
    near = _put_seq_filter(among)
    rows = sum(x for _, x in (*among, *taken)) + sum(x.count_rows(near) for x in routed)
    known = chain(_read(taken, _KEYS), *(_scanned(x, near) for x in routed))
    keys = chain(_numbered(among), (_comparable(x, pa.nulls(len(x), pa.int64())) for x in known))
    parts: list[list[int]] = [[] for _ in range(rows // _AT_ONCE + 1)]
    with TemporaryFile(dir=folder) as file:
        packed = pa.ipc.IpcWriteOptions(compression="lz4")
        with pa.ipc.new_file(file, _SPILLED, options=packed) as writer:
            for at, (part, piece) in enumerate(_pieces(keys, len(parts))):
                writer.write_batch(piece)
                parts[part].append(at)
        reader = pa.ipc.open_file(file)
        for pieces in parts:
            yield pa.Table.from_batches(map(reader.get_batch, pieces), _SPILLED)


def _pieces(keys: Iterable[pa.RecordBatch], parts: int) -> Iterator[tuple[int, pa.RecordBatch]]:
    """Keys with the part that they belong to."""
    for batch in keys:
        part = (batch[c.PUT_SEQ].to_numpy().view(np.uint64) * _SCATTERS >> 32) % parts
        ordered = batch.take(pc.sort_indices(pa.array(part)))
        counts = np.bincount(part.astype(np.int64))
        starts = np.cumsum(counts) - counts
        for at in np.flatnonzero(counts).tolist():
            yield at, ordered.slice(starts[at], counts[at])


def _put_seq_filter(files: Files) -> pc.Expression:
    """True at least of the put_seqs of the files."""
    spans = (pc.min_max(x[c.PUT_SEQ]).as_py() for x in _read(files, MESSAGES.arrow([c.PUT_SEQ])))
    ends = [y for x in spans for y in x.values() if y is not None]
    seq = pc.field(c.PUT_SEQ)
    return seq.is_null() | ((seq >= min(ends, default=0)) & (seq <= max(ends, default=0)))


def _read(files: Files, columns: pa.Schema) -> Iterator[pa.RecordBatch]:
    for path, rows in files:
        yield from read_split(Split(path, 0, rows), columns, _READ_ROWS)


def _scanned(table: Dataset, wanted: pc.Expression) -> Iterator[pa.RecordBatch]:
    """File by file: a scan of them all reads far ahead of who takes its rows."""
    for file in table.get_fragments(wanted):
        for batch in file.to_batches(table.schema, _KEYS.names, wanted, _READ_ROWS, 1):
            yield batch.cast(_KEYS)


def _numbered(files: Files) -> Iterator[pa.RecordBatch]:
    start = 0
    for batch in _read(files, _KEYS):
        yield _comparable(batch, pa.array(np.arange(start, start + len(batch))))
        start += len(batch)


def _comparable(keys: pa.RecordBatch, rows: pa.Array) -> pa.RecordBatch:
    """(_SPILLED) Keys without nulls, which would be equal to no other ones."""
    filled = [pc.fill_null(keys[x], _FOR_NULL[x]) for x in _KEYS.names]
    return pa.record_batch([*filled, rows], schema=_SPILLED)


def _of_first_files(keys: pa.Table, ends: NDArray[np.int64]) -> pa.Table:
    """The keys in the first file that has them; `ends`: (files,) the row behind each."""
    at = np.searchsorted(ends, keys[_ROW].to_numpy(), side="right")
    placed = keys.append_column("file", pa.array(at))
    first = placed.group_by(_KEYS.names).aggregate([("file", "min")])
    return placed.join(first, [*MESSAGE_KEY, "file"], [*MESSAGE_KEY, "file_min"], "left semi")


def copy_rows(path: str, wanted: NDArray[np.bool_], to: Path) -> tuple[str, int]:
    """Write some rows of a file as they are there; `wanted`: (rows,) which."""
    start = 0
    with parquet_file(path, coerce_int96_timestamp_unit="us") as file:
        schema = without_views(file.schema_arrow)
        with pq.ParquetWriter(to, schema) as writer:
            for batch in file.iter_batches(_READ_ROWS):
                if (own := wanted[start : start + len(batch)]).any():
                    writer.write_batch(batch.cast(schema).filter(pa.array(own)))
                start += len(batch)
    return str(to), int(wanted.sum())
