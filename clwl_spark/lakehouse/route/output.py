"""Write outcomes to Parquet files with Arrow, in the order of their messages' splits.

Most columns of an outcome repeat a lot, so they are written as dictionaries. Only a put's
key, time and options are read again from the messages.

Results arrive encoded in blocks, which a `ResultReader` unpacks into rows. `indexed` always names
the columns for which Delta keeps statistics.
"""

import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import chain
from pathlib import Path
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from numpy.typing import NDArray

from clwl_spark.lakehouse.runs.intake.by_arrow import Split, read_split
from clwl_spark.lakehouse.store.commits import DataFile
from clwl_spark.mq.vocabulary import Bind
from clwl_spark.routing.results.answers import ANSWER_SCHEMA
from clwl_spark.routing.results.output import (
    ANSWER,
    ANSWERS,
    DATA,
    ROUTED_COLUMNS,
    ResultReader,
    without_path,
)
from clwl_spark.routing.transport.blocks import (
    BLOCK_ROWS,
    GATHERED_ROWS,
    PAYLOAD,
    ROW,
    SPLIT_ROW,
    from_ipc,
)
from clwl_spark.rows import pick
from clwl_spark.spark.filesystem.files import file_size, parquet_sink
from clwl_spark.spark.filesystem.locations import join_path
from clwl_spark.tables import MESSAGES, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.routing import OPTIONS
from clwl_spark.tables.timestamps import format_timestamp

NAME: Final = "name"
ROW_GROUP: Final = 1_000_000
_OF_MESSAGES: Final = MESSAGES.arrow((c.PUT_SEQ, c.MESSAGE_ID, c.PUT_TIME, *OPTIONS))
_UNIQUE: Final = (c.PUT_SEQ, c.MESSAGE_ID, c.PUT_TIME, f"{c.AT_SEQS}.list.element")
"""These differ for each message, so a dictionary would not help."""
PARQUET_SETTINGS: Final = {
    "parquet.size.statistics.enabled": "false",
    **{f"parquet.enable.dictionary#{name}": "false" for name in _UNIQUE},
    **{
        f"parquet.column.statistics.enabled#{name}": "false"
        for name in OUTCOMES.names
        if name not in OUTCOMES.skipped_by
    },
}
"""Session settings that make Spark's Parquet writer skip the same work as `_parquet_writer`."""
_MILLISECOND: Final = timedelta(milliseconds=1)
_LAST: Final = datetime.max.replace(tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class Destination:
    """Where a run writes files of results. `indexed` are the columns that get statistics."""

    folder: str
    run_id: str
    indexed: Sequence[str]


@dataclass(frozen=True, slots=True)
class SplitAnswers:
    """The routing answers for a split's messages, in the order of the split.

    Attributes:
        rows: (outcomes,) the row of the split, ascending.
        code: (outcomes,) the row of `answers`, which has ANSWER_SCHEMA and may have unused rows.
        late: (outcomes,) out_of_order.
        snapshot: (outcomes,) the snapshot in force; None = the answer names it.
    """

    rows: NDArray[np.int32]
    code: NDArray[np.int32]
    late: NDArray[np.bool_]
    answers: pa.Table
    snapshot: pa.Array | None = None


def write_blocks(
    reader: ResultReader, destination: Destination, batches: Iterator[pa.RecordBatch]
) -> Iterator[pa.RecordBatch]:
    """Write a Spark task's encoded outcomes to one Parquet file, as a `mapInArrow` function.

    Grain: one row per block in, one row (name) out; none for a task without blocks.
    """
    tables = _row_groups(reader.rows(batches), GATHERED_ROWS)
    groups = (_with_run_id(rows, destination.run_id) for rows in tables)
    # The writer needs a schema, which is that of the first rows.
    first = next(groups, None)
    if first is None:
        return
    name = f"part-{uuid.uuid4()}.snappy.parquet"
    file = Path(destination.folder, name)
    with _parquet_writer(file, first.schema, destination.indexed) as writer:
        for group in chain([first], groups):
            writer.write_table(group)
    yield pa.record_batch({NAME: [name]})


def _with_run_id(rows: pa.Table, run_id: str) -> pa.Table:
    """Insert the column `run_id` into outcomes, as a dictionary with one value."""
    run_ids = pa.DictionaryArray.from_arrays(np.zeros(rows.num_rows, np.int8), [run_id])
    return rows.add_column(OUTCOMES.names.index(c.RUN_ID), c.RUN_ID, run_ids)


def _row_groups(tables: Iterable[pa.Table], min_rows: int) -> Iterator[pa.Table]:
    """Concatenate small Arrow tables, and yield them in the size of Parquet row groups.

    Each has one dictionary per column, which Parquet then reuses.
    """
    waiting: list[pa.Table] = []
    rows = 0
    for table in tables:
        waiting.append(table)
        rows += table.num_rows
        if rows >= min_rows:
            yield pa.concat_tables(waiting).combine_chunks()
            waiting = []
            rows = 0
    if waiting:
        yield pa.concat_tables(waiting).combine_chunks()


def ordered_answers(split: Split, blocks: Sequence[Mapping[str, Any]]) -> SplitAnswers:
    """Decode the routing results of a file split's messages, and sort them into file order."""
    split_rows = []
    codes = []
    late = []
    answer_tables = []
    snapshots = []
    # Each block numbers its own answers from 0, and they are about to be concatenated.
    earlier_answers = 0
    for block in blocks:
        outcomes = from_ipc(block[DATA])
        answers = from_ipc(block[ANSWERS])
        split_row_of_message = from_ipc(block[PAYLOAD])[SPLIT_ROW].to_numpy()

        # An outcome's ROW is its message's position in the block, and not yet in the split.
        split_rows.append(split_row_of_message[outcomes[ROW].to_numpy()])
        codes.append(outcomes[ANSWER].to_numpy() + np.int32(earlier_answers))
        late.append(outcomes[c.OUT_OF_ORDER].to_numpy())
        answer_tables.append(answers)
        # If several snapshots share a plan, and so an answer, each outcome names its own.
        if c.SNAPSHOT_ID in outcomes.column_names:
            snapshots.append(outcomes[c.SNAPSHOT_ID])
        earlier_answers += answers.num_rows

    rows = np.concatenate(split_rows)
    order = _sort_order(rows, split.rows)
    snapshot = None
    if snapshots:
        chunks = pa.chunked_array([chunk for column in snapshots for chunk in column.chunks])
        snapshot = chunks.unify_dictionaries().combine_chunks().take(pa.array(order))
    return SplitAnswers(
        rows=rows[order],
        code=np.concatenate(codes)[order],
        late=np.concatenate(late)[order],
        answers=pa.concat_tables(answer_tables).unify_dictionaries(),
        snapshot=snapshot,
    )


def _sort_order(rows: NDArray[np.int32], total: int) -> NDArray[np.int64]:
    """Return the indexes that sort `rows`, which are positions in a split of `total` rows.

    Usually each position occurs exactly once. The result is then the inverse of `rows`, which needs
    no sort.
    """
    if len(rows) == total:
        order = np.full(total, -1, dtype=np.int64)
        order[rows] = np.arange(total)
        if order.min(initial=0) >= 0:  # No place is empty, so no row occurs twice.
            return order
    return np.argsort(rows, kind="stable")


def write_file(
    parts: Iterable[tuple[Split, SplitAnswers]], destination: Destination, name: str
) -> DataFile:
    """Write routing results to one Parquet file; return its name, size and Delta statistics."""
    tables = (rows for split, answers in parts for rows in _split_outcomes(split, answers))
    return _write_tables(tables, destination, name)


def write_walked(
    reader: ResultReader, blocks: Iterable[pa.RecordBatch], destination: Destination, name: str
) -> DataFile:
    """Write the outcomes of a walk's blocks to one Parquet file."""
    return _write_tables(_row_groups(reader.rows(blocks), BLOCK_ROWS), destination, name)


def _write_tables(tables: Iterable[pa.Table], destination: Destination, name: str) -> DataFile:
    """Write tables of results to one Parquet file, whose schema is that of the first."""
    writer: pq.ParquetWriter | None = None
    # The writer appends the file's footer to this list when it is closed.
    footers: list[pq.FileMetaData] = []
    with parquet_sink(destination.folder, name) as sink:
        for table in tables:
            rows = _with_run_id(table, destination.run_id)
            writer = writer or _parquet_writer(sink, rows.schema, destination.indexed, footers)
            writer.write_table(rows, row_group_size=ROW_GROUP)
        if writer is not None:
            writer.close()
    statistics = {"numRecords": 0}
    if footers:
        statistics = _delta_statistics(footers[0], destination.indexed)
    return DataFile(name, file_size(join_path(destination.folder, name)), statistics)


def describe_file(file: Path, indexed: Sequence[str]) -> DataFile:
    """Return a local Parquet file's name, size and Delta statistics, read from its footer."""
    statistics = _delta_statistics(pq.read_metadata(file), indexed)
    return DataFile(file.name, file.stat().st_size, statistics)


def _split_outcomes(split: Split, part: SplitAnswers) -> Iterator[pa.Table]:
    """Yield the routing results of one file split's messages as rows for table `outcomes`."""
    # Keep the columns of the answers that `outcomes` has.
    answers = {
        name: part.answers[name].combine_chunks()
        for name in ANSWER_SCHEMA.names
        if name in ROUTED_COLUMNS
    }
    batch_start = 0
    for batch in read_split(split, _OF_MESSAGES, ROW_GROUP):
        batch_end = batch_start + batch.num_rows
        # The outcomes from `low` to `high` belong to the messages of this batch.
        low, high = np.searchsorted(part.rows, [batch_start, batch_end])
        rows = part.rows[low:high] - batch_start
        is_every_row = len(rows) == batch.num_rows and bool(np.all(np.diff(rows) == 1))
        messages = batch if is_every_row else batch.take(pa.array(rows))
        codes = pa.array(part.code[low:high])
        columns = {name: messages[name] for name in _OF_MESSAGES.names}
        columns[c.BIND] = columns[c.BIND].fill_null(Bind.AS_Q_DEF.value)
        columns |= without_path(rows)
        columns |= {name: column.take(codes) for name, column in answers.items()}
        columns[c.OUT_OF_ORDER] = pa.array(part.late[low:high])
        # If several snapshots share an answer, each message's own replaces the one that it names.
        if part.snapshot is not None:
            columns[c.SNAPSHOT_ID] = part.snapshot.slice(low, high - low)
        yield pa.table(pick(columns, ROUTED_COLUMNS))
        batch_start = batch_end


def _parquet_writer(
    sink: Any,  # noqa: ANN401  (`parquet_sink`)
    schema: pa.Schema,
    indexed: Sequence[str],
    footers: list[pq.FileMetaData] | None = None,
) -> pq.ParquetWriter:
    """Return a Parquet writer whose files Spark reads, without Arrow's own schema.

    When it is closed, it appends the file's footer to `footers`.
    """
    return pq.ParquetWriter(
        sink,
        schema,
        compression="snappy",
        store_schema=False,
        write_batch_size=2**16,  # The statistics of a dictionary column cost time for each batch.
        use_dictionary=[name for name in schema.names if name not in _UNIQUE],
        write_statistics=list(indexed),
        metadata_collector=footers,
    )


def _delta_statistics(footer: pq.FileMetaData, indexed: Sequence[str]) -> dict[str, Any]:
    """Return a Parquet file's statistics for the Delta log, with the latest put_time rounded up."""
    minimums: dict[str, Any] = {}
    maximums: dict[str, Any] = {}
    null_counts = {}
    for name in indexed:
        index = footer.schema.names.index(name)
        groups = map(footer.row_group, range(footer.num_row_groups))
        chunks = [group.column(index).statistics for group in groups if group.num_rows]
        # INT96 timestamps have no order.
        if any(chunk is None or chunk.physical_type == "INT96" for chunk in chunks):
            return {"numRecords": footer.num_rows}
        null_counts[name] = sum(chunk.null_count for chunk in chunks)
        # Parquet omits the bounds of very long strings, so the widest possible ones stand in.
        bounds = [
            (chunk.min, chunk.max) if chunk.has_min_max else ("", "\U0010ffff")
            for chunk in chunks
            if chunk.num_values
        ]
        if bounds:
            lows, highs = zip(*bounds, strict=True)
            minimums[name] = min(lows)
            maximums[name] = max(highs)

    # Delta truncates to milliseconds, which must not put the latest row above the bound.
    if c.PUT_TIME in maximums:
        maximums[c.PUT_TIME] = min(maximums[c.PUT_TIME], _LAST - _MILLISECOND) + _MILLISECOND
    return {
        "numRecords": footer.num_rows,
        "minValues": _format_bounds(minimums),
        "maxValues": _format_bounds(maximums),
        "nullCount": null_counts,
    }


def _format_bounds(bounds: Mapping[str, Any]) -> dict[str, Any]:
    return {name: _format_statistic(bound) for name, bound in bounds.items()}


def _format_statistic(value: Any) -> Any:  # noqa: ANN401  (whatever a column has)
    """Format a bound for Delta's statistics, which truncate timestamps to milliseconds.

    The last possible timestamp keeps its microseconds, because there is no later one to round to.
    """
    if isinstance(value, datetime):
        unit = "microseconds" if value == _LAST else "milliseconds"
        return format_timestamp(value, unit)
    return value
