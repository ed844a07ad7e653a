"""Read parts of the Parquet files of `messages` with Arrow.

A split is read only if it has exactly the number of rows that the Delta log or the footer gave.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from numpy.typing import NDArray

from clwl_spark.errors import SplitError
from clwl_spark.storage.files import parquet_file, parquet_source
from clwl_spark.tables.cells import in_type

_BATCH_ROWS: Final = 200_000
Judged = Mapping[str, NDArray[np.bool_]]
"""For each column that has such: (rows,) which cells cannot be read."""


@dataclass(frozen=True, slots=True)
class Split:
    """A part of a Parquet file.

    Attributes:
        path: of the file.
        start: byte at which the split starts; its row groups are those whose middle is in it.
        rows: how many it has.
    """

    path: str
    start: int
    rows: int

    @property
    def name(self) -> str:
        """All of it in one word."""
        return f"{self.start}+{self.rows}@{self.path}"

    @classmethod
    def named(cls, name: str) -> "Split":
        """The split of that name."""
        where, _, path = name.partition("@")
        start, _, rows = where.partition("+")
        return cls(path, int(start), int(rows))


def read_split(
    split: Split, schema: pa.Schema, batch_rows: int, dictionaries: Sequence[str] = ()
) -> Iterator[pa.RecordBatch]:
    """The rows of a split, in the order of the file.

    Args:
        split: what to read.
        schema: the columns, and the types that they get; one that the file lacks is null.
        batch_rows: rows of a batch at the most.
        dictionaries: string columns that are read as dictionaries of their words.

    Raises:
        SplitError: it has another number of rows, or a column of another kind.
    """
    for batch, _ in read_judged(split, schema, batch_rows, dictionaries):
        yield batch


def read_judged(
    split: Split, schema: pa.Schema, batch_rows: int, dictionaries: Sequence[str] = ()
) -> Iterator[tuple[pa.RecordBatch, Judged]]:
    """As `read_split`, with the cells that cannot be read: they are null, or have U+FFFD."""
    for batch in as_written(split, schema, batch_rows, dictionaries):
        yield _typed(batch, schema, dictionaries)


def split_rows(split: Split, schema: pa.Schema, rows: NDArray[np.int32]) -> pa.Table:
    """Some rows of a split, in the order of `rows`, with these columns."""
    order = np.argsort(rows, kind="stable")
    batches = [*stream_rows(split, schema, rows[order])]
    back = np.empty(len(order), dtype=np.int64)
    back[order] = np.arange(len(order))
    return pa.Table.from_batches(batches, schema).take(pa.array(back))


def stream_rows(
    split: Split, schema: pa.Schema, rows: NDArray[np.int32]
) -> Iterator[pa.RecordBatch]:
    """Read some rows of a split, a batch at a time. `rows` must be in ascending order."""
    first = 0
    for batch in as_written(split, schema, _BATCH_ROWS):
        low, high = np.searchsorted(rows, [first, first + batch.num_rows])
        taken = batch.cast(without_views(batch.schema)).take(pa.array(rows[low:high] - first))
        yield _typed(taken, schema)[0]
        first += batch.num_rows
        if high == len(rows):
            break


def without_views(schema: pa.Schema) -> pa.Schema:
    """The same columns; Arrow takes no rows from those of views, which delta-rs writes."""
    plain = {pa.string_view(): pa.string(), pa.binary_view(): pa.binary()}
    return pa.schema([x.with_type(plain.get(x.type, x.type)) for x in schema])


def _row_groups(metadata: Any, split: Split) -> list[int]:  # noqa: ANN401  (not exported)
    """The row groups of a split: from the first whose middle is in it, as many as make its rows."""
    taken: list[int] = []
    rows = 0
    for at in range(metadata.num_row_groups):
        group = metadata.row_group(at)
        if rows < split.rows and middle_of(group) >= split.start:
            taken.append(at)
            rows += group.num_rows
    if rows != split.rows:
        raise SplitError(
            f"the message file {split.name} cannot be read directly, because it has {rows} rows "
            f"instead of {split.rows}"
        )
    return taken


def middle_of(group: Any) -> int:  # noqa: ANN401  (not exported)
    """The byte by which Parquet's own reader says which split a row group belongs to."""
    columns = [group.column(at) for at in range(group.num_columns)]
    first = columns[0]
    starts = [x for x in (first.dictionary_page_offset, first.data_page_offset) if x]
    return int(min(starts) + sum(x.total_compressed_size for x in columns) // 2)


def as_written(
    split: Split, schema: pa.Schema, batch_rows: int, dictionaries: Sequence[str] = ()
) -> Iterator[pa.RecordBatch]:
    """The rows of a split, with those of the schema's columns that the file has."""
    metadata = pq.read_metadata(parquet_source(split.path), memory_map=True)
    groups = _row_groups(metadata, split)
    in_file = {metadata.schema.column(at).path for at in range(metadata.num_columns)}
    with parquet_file(
        split.path,
        metadata=metadata,
        read_dictionary=[x for x in dictionaries if x in in_file],
        coerce_int96_timestamp_unit="us",
    ) as file:
        columns = [name for name in schema.names if name in file.schema_arrow.names]
        yield from file.iter_batches(batch_rows, groups, columns, use_threads=False)


def _typed(
    batch: pa.RecordBatch, schema: pa.Schema, dictionaries: Sequence[str] = ()
) -> tuple[pa.RecordBatch, Judged]:
    """The batch's columns in the schema's types, null where absent, and what cannot be read."""
    columns: list[pa.Array] = []
    judged: dict[str, NDArray[np.bool_]] = {}
    for field in schema:
        at = batch.schema.get_field_index(field.name)
        if at < 0:
            columns.append(pa.nulls(batch.num_rows, field.type))
            continue
        try:
            cells, unread = in_type(
                batch.column(at), field.type, as_words=field.name in dictionaries
            )
        except pa.ArrowException as error:
            kind = batch.schema.field(at).type
            raise SplitError(
                f"a message file cannot be read directly, because its column '{field.name}' has "
                f"the unexpected type {kind}. No action is needed"
            ) from error
        columns.append(cells)
        if unread is not None:
            judged[field.name] = unread
    return pa.record_batch(columns, names=schema.names), judged
