"""Materialize frames that several steps read, so that each is computed once.

They are not written to Delta, which has a start-up cost of about 5 s on a cold JVM.
"""

import shutil
import uuid
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow.dataset import Dataset, dataset
from pyspark import StorageLevel
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import StructType

from clwl_spark.spark.conf import new_serverless_folder, serverless_folder
from clwl_spark.spark.embedded import is_embedded, new_scratch_folder, scratch_released
from clwl_spark.spark.files import delete_or_warn
from clwl_spark.spark.frames import (
    frame_from_arrow,
    frame_from_rows,
    rows_at_hand,
    typed_rows,
    with_rows,
)
from clwl_spark.spark.internals import checkpoint_rdd_id, clear_is_empty_cache, unpersist_rdds
from clwl_spark.tables.declare import from_arrow_schema

Materialize = Callable[[DataFrame], DataFrame]

MAX_INLINE_ROWS: Final = 1_000
"""Up to this many requests, the rows that belong to them are small enough for the driver."""

DRIVER_ROWS: Final = 1_000_000
"""Up to this many rows of plans, about 200 MB, are read and written in this process."""


@dataclass(frozen=True, slots=True)
class _Resources:
    """What a `releasing` block frees when it ends.

    Attributes:
        rdds: the IDs of checkpoints. They are not frames, so that the JVM can free them earlier.
        folders: where each serverless session has put its rows.
    """

    rdds: list[int] = field(default_factory=list)
    folders: dict[SparkSession, str] = field(default_factory=dict)


_KEPT: Final[ContextVar[_Resources | None]] = ContextVar("kept", default=None)

_IS_KEPT: Final = "_clwl_kept"
"""The attribute that marks a frame from `checkpoint`."""

BROADCAST_ROWS: Final = 1_000_000
"""Up to this many rows of a few names, about 200 MB, are broadcast for a join."""


@contextmanager
def persisted(frame: DataFrame) -> Iterator[DataFrame]:
    """Yield a frame whose rows are cached on disk until the block ends."""
    if is_embedded(frame.sparkSession):
        yield checkpoint(frame)
        return
    if serverless_folder(frame.sparkSession):
        with _stored_for_block(frame) as rows:
            yield rows
        return
    # With MEMORY_AND_DISK, Spark reads a spilled partition back into the heap in one piece. A busy
    # sender's partition then ends the JVM with an OutOfMemoryError.
    cached = frame.persist(StorageLevel.DISK_ONLY)
    try:
        yield cached
    finally:
        cached.unpersist()


def keep_lazy(frame: DataFrame) -> DataFrame:
    """Return the frame unchanged, for callers that want no checkpoint or caching."""
    return frame


def checkpoint(frame: DataFrame, *, on_disk: bool = False) -> DataFrame:
    """Compute a frame now, so that later steps start from its rows and not from its plan.

    With `eager=False`, Spark forgets the frame's metrics before they are used, and warns. Sail's
    own `localCheckpoint` assumes the partitioning of the unoptimized plan, and then finds a group
    in two places, so its rows go to Parquet files instead. Use `on_disk` for partitions that may
    not fit in the heap (see `persisted`).
    """
    stored = _compute_and_store(frame, StorageLevel.DISK_ONLY if on_disk else None)
    setattr(stored, _IS_KEPT, True)
    return stored


def _compute_and_store(frame: DataFrame, level: StorageLevel | None) -> DataFrame:
    """Store a frame's rows in the way that its session supports, and return a frame over them."""
    if is_embedded(frame.sparkSession):
        return _store_in_scratch(frame)
    if serverless_folder(frame.sparkSession):
        return _store_until_released(frame)
    stored = frame.localCheckpoint(storageLevel=level)
    block = _KEPT.get()
    if block is not None and (rdd := checkpoint_rdd_id(stored)) is not None:
        block.rdds.append(rdd)
    return _with_fresh_column_ids(stored)


def _with_fresh_column_ids(frame: DataFrame) -> DataFrame:
    """Alias every column, or Spark may reject a join with other frames from the same source."""
    return frame.select(*(F.col(f"`{x}`").alias(x) for x in frame.columns))


def _store_in_scratch(frame: DataFrame) -> DataFrame:
    """Write a frame to the embedded session's temporary files, and return a frame over them."""
    folder = str(new_scratch_folder(frame.sparkSession))
    frame.write.parquet(folder)
    stored = frame.sparkSession.read.parquet(folder)
    return stored if stored.columns else frame_from_rows(frame.sparkSession, [], frame.schema)


def _store_until_released(frame: DataFrame) -> DataFrame:
    """Cache a frame as Parquet on serverless Spark, until the enclosing `releasing()` ends."""
    spark, block = frame.sparkSession, _KEPT.get()
    folder = new_serverless_folder(spark)
    if block is not None:
        folder = f"{block.folders.setdefault(spark, folder)}/{uuid.uuid4().hex}"
    return _write_and_read(frame, folder)


@contextmanager
def _stored_for_block(frame: DataFrame) -> Iterator[DataFrame]:
    """Write a serverless frame to files, yield a frame over them, and then delete them."""
    folder = new_serverless_folder(frame.sparkSession)
    try:
        yield _write_and_read(frame, folder)
    finally:
        delete_or_warn(frame.sparkSession, folder)


def _write_and_read(frame: DataFrame, folder: str) -> DataFrame:
    """Write a frame as Parquet, and read it back without inferring its schema."""
    types = frame.schema
    frame.write.parquet(folder)
    return frame.sparkSession.read.schema(types).parquet(folder)


@contextmanager
def rows_in_files(frame: DataFrame, schema: pa.Schema) -> Iterator[Dataset]:
    """Write an embedded frame to temporary files, and yield them as a dataset with `schema`."""
    folder = str(new_scratch_folder(frame.sparkSession))
    frame.select(*schema.names).write.parquet(folder)
    # Without rows Sail makes no folder.
    files = sorted(str(x) for x in Path(folder).glob("*.parquet"))
    try:
        yield dataset(files, schema=schema) if files else dataset(schema.empty_table())
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def collect_in_parts(frame: DataFrame, schema: pa.Schema) -> Iterator[pa.Table]:
    """Yield a frame's rows as Arrow tables. The embedded engine streams them through files."""
    if not is_embedded(frame.sparkSession):
        yield frame.toArrow().cast(schema)
    elif not frame.isEmpty():
        with rows_in_files(frame, schema) as files:
            yield from map(pa.table, files.to_batches(batch_readahead=1, use_threads=False))


@contextmanager
def releasing() -> Iterator[None]:
    """When the block ends, free the memory and files that `checkpoint` has used in it.

    By itself, Spark does so some time after the JVM has collected the frames. A Connect server
    frees a frame when this process does.
    """
    block = _Resources()
    outer = _KEPT.set(block)
    try:
        with scratch_released():
            yield
    finally:
        _KEPT.reset(outer)
        clear_is_empty_cache()
        for spark, folder in block.folders.items():
            delete_or_warn(spark, folder)
        if block.rdds:
            unpersist_rdds(block.rdds)


def inline(frame: DataFrame) -> DataFrame:
    """Collect a small DataFrame now, and return one that holds its rows as a local relation.

    That takes half the time of `checkpoint`: the optimizer works on the rows itself, and joins with
    them need no exchange.
    """
    if rows_at_hand(frame) is not None:
        return frame
    return frame_at_hand(frame.sparkSession, *typed_rows(frame))


def map_batches(
    frame: DataFrame,
    function: Callable[[Iterable[pa.RecordBatch]], Iterator[pa.RecordBatch]],
    schema: pa.Schema,
    keep: Materialize,
) -> DataFrame:
    """Return `frame.mapInArrow(function)`, computed on the driver at once if `keep` is `inline`."""
    if keep is not inline:
        return frame.mapInArrow(function, from_arrow_schema(schema))
    table = pa.Table.from_batches(function(typed_rows(frame)[0].to_batches()), schema)
    return frame_at_hand(frame.sparkSession, table, from_arrow_schema(schema))


def frame_at_hand(
    spark: SparkSession, rows: pa.Table, types: StructType | None = None
) -> DataFrame:
    """Build a DataFrame from Arrow rows, and keep them attached so reading needs no query."""
    return with_rows(frame_from_arrow(spark, rows, types), rows)


def select_at_hand(frame: DataFrame, names: Sequence[str]) -> DataFrame:
    """Select columns of a DataFrame, and of the Arrow copy of its rows if it carries one."""
    rows, selected = rows_at_hand(frame), frame.select(*names)
    return selected if rows is None else with_rows(selected, rows.select([*names]))


def is_known_unique(frame: DataFrame, names: Sequence[str]) -> bool:
    """Return whether columns are known, without a query, to be a unique key of a frame."""
    rows = rows_at_hand(frame)
    if rows is None:
        return False
    return bool(rows.group_by([*names]).aggregate([]).num_rows == rows.num_rows)


def constant_columns(
    frame: DataFrame, names: Sequence[str], within: Sequence[str] = ()
) -> frozenset[str]:
    """Return those of a frame's columns `names` that have one value per group of `within`.

    The result is empty unless the frame is materialized. It may omit a column with only nulls.
    """
    rows = rows_at_hand(frame)
    if rows is not None:
        aggregates = [(x, "count_distinct", pc.CountOptions("all")) for x in names]
        counts = rows.group_by([*within], use_threads=False).aggregate(aggregates)
        distinct = {x: pc.max(counts[f"{x}_count_distinct"]).as_py() or 0 for x in names}
        return frozenset(x for x in names if distinct[x] <= 1)
    if _IS_KEPT not in vars(frame):
        return frozenset()
    all_rows = F.count(F.lit(1))
    same = (((F.min(x) == F.max(x)) & (F.count(x) == all_rows)).alias(x) for x in names)
    groups = frame.groupBy(*within).agg(*same)
    (is_alike,) = groups.agg(*(F.min(x).alias(x) for x in names)).collect()
    return frozenset(x for x in names if is_alike[x])


def broadcast_if_small(frame: DataFrame, keep: Materialize) -> DataFrame:
    """Checkpoint a lookup DataFrame, and return it with a broadcast hint unless it is large.

    It is returned unchanged unless the caller's materializer, `keep`, is `checkpoint`. Against
    millions of channel statuses, a sort-merge join takes about four times as long.
    """
    if keep is not checkpoint:
        return frame
    stored = keep(frame)
    return F.broadcast(stored) if stored.count() <= BROADCAST_ROWS else stored


def materializer_for(rows: int) -> Materialize:
    """Return the function that materializes a frame: collect if few rows, else checkpoint."""
    return inline if rows <= MAX_INLINE_ROWS else checkpoint
