"""Read files of puts on Spark's executors, where their rows then stay.

A task reads whole files with the code that the driver uses. So the hash, the rows and each reject's
line and text are the same, which Spark's own CSV and JSON readers could not guarantee.

A file's "report" is its pickled `LoadFile`, which returns to the driver as one more row among the
puts. A file's "position" is its index among the files that are read together.
"""

import pickle
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial
from itertools import compress
from math import ceil
from pathlib import Path
from typing import Final

import numpy as np
import pyarrow as pa
import structlog
from pyspark.errors import PythonException
from pyspark.sql import SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, StorageError, UsageError
from clwl_spark.lakehouse.backlogs.corrections.model import MAX_SKEW
from clwl_spark.lakehouse.load.compare.overlap import MESSAGE, has_message_id, lacks_message_id
from clwl_spark.lakehouse.load.inputs.record_sources import (
    SourceFile,
    on_disk,
    read_bytes,
    size_of,
    unzipped_head,
)
from clwl_spark.lakehouse.load.loaded.contents import LoadedContents, RecordTimes, current_loads
from clwl_spark.lakehouse.load.model import CountedFrame, FileOptions, LoadFile, RemotePuts
from clwl_spark.lakehouse.load.read.file_reading import read_file
from clwl_spark.lakehouse.load.read.identity import identifying_bytes
from clwl_spark.lakehouse.load.records.parts import read_or_map
from clwl_spark.lakehouse.load.remote_puts import FILE_SHIFT, REPORT_COLUMN, puts_of
from clwl_spark.lakehouse.load.spool import releasing_pages, repeated_keys, table_slices
from clwl_spark.lakehouse.load.tabular.containers import Unpacker
from clwl_spark.lakehouse.load.tabular.formats import can_grow
from clwl_spark.lakehouse.load.write.frames import shared_numbers
from clwl_spark.lakehouse.load.write.writing import assign_load_ids
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.text.archives import detect_container
from clwl_spark.spark.filesystem import access
from clwl_spark.spark.filesystem.locations import store_kind, without_secrets
from clwl_spark.spark.filesystem.store_inputs import in_threads
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import MESSAGES, SIGHTINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema
from clwl_spark.tables.loading import LINE, LOAD_ID

TASK_BYTES: Final = 8 << 20
"""The least input for a task. The driver reads less than this faster than Spark starts the jobs."""
_SCHEMA: Final = pa.schema(
    [*MESSAGES.arrow(MESSAGES.names), (LINE, pa.int64()), (REPORT_COLUMN, pa.binary())]
)
"""A row is a put, or a file's pickled position and `LoadFile`."""


def read_on_executors(
    spark: SparkSession, sources: Sequence[SourceFile], loaded: LoadedContents, options: FileOptions
) -> dict[SourceFile, LoadFile]:
    """Read the files that are tables of puts on the executors, if they are large enough.

    The result also has the local files that turn out to be loaded already. The driver must read
    every source that is not in the result.
    """
    if sum(map(size_of, sources)) < TASK_BYTES:
        return {}
    is_table_file = partial(_is_table, encoding=options.reading.encoding)
    tables = list(compress(sources, in_threads(is_table_file, sources)))
    files = dict(_loaded_local_files(tables, loaded, options))
    unread = [source for source in tables if source not in files]
    unread_bytes = sum(map(size_of, unread))
    if unread_bytes < TASK_BYTES:
        return files

    task_count = min(len(unread), ceil(unread_bytes / TASK_BYTES))
    reader = _Reader([_Task.of(source) for source in unread], loaded, options)
    return files | _run_tasks(spark, reader, unread, task_count)


def _run_tasks(
    spark: SparkSession, reader: "_Reader", sources: Sequence[SourceFile], task_count: int
) -> dict[SourceFile, LoadFile]:
    """Have the executors read the `sources`, and return each one's `LoadFile`.

    The result is empty if an executor cannot reach a file, or a task fails. That is no error,
    because the driver reads every source that the result lacks.
    """
    positions = spark.range(0, len(sources), 1, task_count)
    try:
        # Without this check, files that only the driver has would fill the log with failed tasks.
        problems = positions.mapInArrow(reader.check_access, "problem string").collect()
        if problems:
            _warn_of_no_access(problems[0]["problem"])
            return {}
        rows = positions.mapInArrow(reader.read, from_arrow_schema(_SCHEMA))
        rows = checkpoint(rows, on_disk=True)
        reports = rows.select(REPORT_COLUMN).dropna().collect()
    except PythonException as error:
        _warn_of_no_access(str(error).strip().splitlines()[-1])
        return {}

    files = {}
    for (report,) in reports:
        position, file = pickle.loads(report)  # noqa: S301  (written by this job's own tasks)
        # All files with puts share one DataFrame, in which `line` identifies each put's file.
        if file.remote:
            file.frames[MESSAGES.name] = CountedFrame(rows, file.remote.puts)
        files[sources[position]] = file
    return files


def why_driver_is_needed(lake: Lake, files: Sequence[LoadFile]) -> str:
    """Return why the driver must read the executors' files again; '' if it need not.

    Some comparisons between files, and with earlier loads, are implemented only on the driver.
    """
    if _may_have_later_hops(lake, files):
        return "they may link to an earlier load's puts of receiving channels"
    with_ids = [file for file in files if file.remote and file.remote.puts_with_id]
    if len(with_ids) > 1:
        # The executors' files are compared with the lake as one input. So a put would seem new if
        # it repeats the already loaded start of another of these files.
        if any(file.part.earlier_loads for file in with_ids):
            return "some of them have grown since they were loaded"
        same_puts = puts_of(with_ids).where(has_message_id()).groupBy(*MESSAGE)
        compared = same_puts.agg((F.min(LOAD_ID) != F.max(LOAD_ID)).alias("is_shared"))
        if not compared.where("is_shared").isEmpty():
            return "they repeat each other's puts"
    numbered = [file for file in files if file.has_put_seq]
    if len(numbered) > 1 and shared_numbers(puts_of(numbered)):
        return "they repeat each other's put_seq"
    return ""


def _may_have_later_hops(lake: Lake, files: Sequence[LoadFile]) -> bool:
    """Return whether the lake has puts of receiving channels that could follow the files' puts.

    Such a put can be a later hop unless it is older than all the files' puts, by more than clocks
    can differ.
    """
    period = RecordTimes.spanning(file.times for file in files)
    channel_loads = [load for load in current_loads(lake) if load[c.TABLE] == SIGHTINGS.name]
    channel_period = RecordTimes.spanning(map(RecordTimes.of, channel_loads))
    if not (period and channel_period):
        return False
    return period.first - timedelta(microseconds=MAX_SKEW) <= channel_period.last


def _is_table(source: SourceFile, encoding: str | None) -> bool:
    """Return whether a file, which may be gzipped, is neither an archive nor MQ's records."""
    head = unzipped_head(source)
    if head is None:  # The gzip file is damaged, which the driver will report.
        return False
    _, has_records = identifying_bytes(head, encoding)
    return not (has_records or detect_container(head))


def _loaded_local_files(
    sources: Sequence[SourceFile], loaded: LoadedContents, options: FileOptions
) -> Iterator[tuple[SourceFile, LoadFile]]:
    """Yield the local files that are already loaded, so that they cause no Spark job.

    A file is hashed only if a loaded file has the same size.
    """
    for source in sources:
        if isinstance(source, Path) and size_of(source) in loaded.contents:
            data = read_or_map(source)
            part = loaded.part(data, grows=can_grow(data), bounds=options.bounds.name)
            file = LoadFile(str(source), part, len(data))
            if file.has_nothing_new:
                yield source, file


def _warn_of_no_access(cause: str) -> None:
    why = (
        "the driver reads the files of puts, because the executors could not. To read them in "
        "parallel, give the executors the same folder, or credentials for the object store"
    )
    structlog.get_logger().warning("files read on driver", cause=without_secrets(cause), why=why)


@dataclass(frozen=True, slots=True)
class _Task:
    """One file, with what an executor needs to find the same bytes as the driver.

    An object in a store has the `storage` settings to reach it. A local file has its size and
    modification time instead, which show whether it has changed.
    """

    name: str
    source: SourceFile
    storage: access.Storage | None = None
    size_and_time: tuple[int, int] | None = None

    @classmethod
    def of(cls, source: SourceFile) -> "_Task":
        if isinstance(source, Path):
            return cls(str(source), source.absolute(), size_and_time=_size_and_time(source))
        # The address may come from the driver's environment. Credentials are never sent.
        storage = access.current_storage()
        endpoint = storage.endpoint_of(store_kind(source.uri))
        address = {"endpoint": endpoint, "region": storage.s3_region}
        return cls(source.uri, source, storage.model_copy(update=address))

    def require_same_file(self) -> None:
        """Raise unless this process can read the version that the driver has listed."""
        if self.storage:
            access.use_storage(self.storage)
        # Reading one byte raises if the file cannot be reached.
        read_bytes(self.source, 0, 1)
        if isinstance(self.source, Path) and _size_and_time(self.source) != self.size_and_time:
            raise OSError(f"{self.name} has changed since the load began")


def _size_and_time(file: Path) -> tuple[int, int]:
    status = file.stat()
    return status.st_size, status.st_mtime_ns


@dataclass(frozen=True)
class _Reader:
    """The functions that run on the executors. Their input has positions in `tasks`."""

    tasks: Sequence[_Task]
    loaded: LoadedContents
    options: FileOptions

    def check_access(self, batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        """Yield a row with the error if this executor cannot read one of its files."""
        try:
            for position in _positions(batches):
                self.tasks[position].require_same_file()
        except (OSError, StorageError) as error:
            yield pa.record_batch({"problem": [str(error)]})

    def read(self, batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        """Read this executor's files, and yield the puts and the report of each."""
        for position in _positions(batches):
            task = self.tasks[position]
            with tempfile.TemporaryDirectory(prefix="clwl-load-") as folder, releasing_pages():
                # A lost executor's task runs again, and must give the same rows or fail.
                task.require_same_file()
                file = self._read_file(task, Path(folder))
                if file:
                    yield from _as_batches(position, file)
                task.require_same_file()

    def _read_file(self, task: _Task, folder: Path) -> LoadFile | None:
        """Read and convert one file on an executor; return None to leave it to the driver.

        The executors handle only a plain table of puts. The driver takes archives with several
        files, MQ's records, channels' puts, MQI calls, repeated put_seq and interrupted loads.
        """
        unpacker = Unpacker(folder, self.options.fields)
        try:
            members = unpacker.files_in(task.name, on_disk(task.source, folder).path)
            if len(members) != 1 or unpacker.passed:
                return None
            file = read_file(members[0], 0, self.loaded, self.options)
        except (InputError, UsageError):
            return None  # The driver raises it again, without Spark's wrapping.

        if _needs_driver(file):
            return None
        file.apply_bounds(self.options.bounds)
        file.find_times()
        assign_load_ids([file])
        return file


def _needs_driver(file: LoadFile) -> bool:
    """Return whether a file needs a step that only the driver can take.

    Only the driver resumes a killed load, parses MQ's records, links the puts of receiving
    channels, reports the line of a duplicate put_seq, and applies MQCLOSEs across files.
    """
    is_interrupted = bool(file.part.written)
    puts = file.rows.get(MESSAGES.name)
    has_channel_puts = puts is not None and puts[c.INBOUND_CHANNEL].null_count < puts.num_rows
    repeats_numbers = file.keys is not None and len(repeated_keys(file.keys)) > 0
    return (
        is_interrupted or file.has_records or has_channel_puts or repeats_numbers or file.has_calls
    )


def _positions(batches: Iterable[pa.RecordBatch]) -> list[int]:
    return [position for batch in batches for position in batch.column(0).to_pylist()]


def _as_batches(position: int, file: LoadFile) -> Iterator[pa.RecordBatch]:
    """Yield a file's puts, and then one row with the rest of its `LoadFile`, pickled."""
    # `needs_put_seq` is derived from `keys`, which are not sent.
    report = replace(file, rows={}, keys=None, has_put_seq=not file.needs_put_seq)
    puts = file.rows.get(MESSAGES.name)
    if puts:
        puts_with_id = 0
        for start, part in table_slices(puts):
            puts_with_id += int(np.count_nonzero(~lacks_message_id(part)))
            # `line` has the file's position in its high bits, and the put's index in its low bits.
            lines = np.arange(part.num_rows) + start + (position << FILE_SHIFT)
            columns = [*part.columns, lines, pa.nulls(part.num_rows, pa.binary())]
            yield from pa.table(columns, schema=_SCHEMA).to_batches()
        report.remote = RemotePuts(position, puts.num_rows, puts_with_id, file.senders)
    yield pa.RecordBatch.from_pylist([{REPORT_COLUMN: pickle.dumps((position, report))}], _SCHEMA)
