"""Find the messages that no batch has routed yet, from the Delta log and without Spark.

Appended rows are taken from the files that added them. If a commit may mix old and new rows, or the
log or a file is gone, new rows are found by their key: (qmgr, put_seq, message_id). Updating or
deleting a message after it was routed changes nothing.

A search by key may cover everything that a lake ever had. The keys therefore go to disk in parts,
by put_seq. Only one part is in memory at a time, with a byte for each row of the searched files.

A batch reads `messages` from the version `before` to the version `upto`. `before` is NOTHING in a
lake's first batch, and UNKNOWN if only the keys can show what is new. A run's `written` is None
until its batch has finished. `Files` are pairs of a path and its number of rows.

Source: SEMANTICS C2, C3.
"""

import shutil
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain
from operator import attrgetter
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
from numpy.typing import NDArray
from pyarrow.dataset import Dataset

from clwl_spark.errors import InputError, LakeStateError, LostMessagesError
from clwl_spark.lakehouse.runs.intake.by_arrow import (
    Split,
    read_split,
    row_group_middle,
    without_views,
)
from clwl_spark.lakehouse.runs.intake.stream import MESSAGE_KEY, first_missing_file, lost_file_error
from clwl_spark.lakehouse.runs.progress import mark_before, mark_in_checkpoint, newest_mark
from clwl_spark.lakehouse.runs.run_record import NOTHING, UNKNOWN, IntakeMark, Run
from clwl_spark.lakehouse.runs.runs import begin_run
from clwl_spark.lakehouse.store.delta_log import count_new_rows, logged_transactions
from clwl_spark.lakehouse.store.groups import group_by_rows
from clwl_spark.lakehouse.store.history import commits_after
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.local_reads import active_files, new_files, newest_version
from clwl_spark.lakehouse.store.periods import Period
from clwl_spark.spark.filesystem.files import parquet_file
from clwl_spark.tables import MESSAGES, OUTCOMES, REJECTED_MESSAGES, RUNS
from clwl_spark.tables import columns as c

Files = Sequence[tuple[str, int]]
"""Paths, each with the number of its rows."""

_AT_ONCE: Final = 2_000_000
_READ_ROWS: Final = 500_000
_KEYS: Final = MESSAGES.arrow(MESSAGE_KEY)
_ROW: Final = "row"
"""A row's number across all searched files; null for the key of a routed message."""
_SPILLED: Final = _KEYS.append(pa.field(_ROW, pa.int64()))
_FOR_NULL: Final = {c.QMGR: "", c.PUT_SEQ: -(2**63), c.MESSAGE_ID: b""}
_SCATTERS: Final = np.uint64(0x9E3779B97F4A7C15)
"""Fibonacci hashing: a producer may count in steps of a thousand."""


_SPLIT_ROWS: Final = 2_000_000
"""The maximum rows of a split, if the file's row groups allow it."""


@dataclass(frozen=True, slots=True)
class PendingMessages:
    """A batch's messages in arrival order, and how far `messages` is read before and after it."""

    splits: tuple[Split, ...]
    before: IntakeMark
    upto: IntakeMark

    @property
    def rows(self) -> int:
        return sum(split.rows for split in self.splits)


def pending_messages(lake: Lake, run: Run, scratch: Path) -> PendingMessages | None:
    """Return the file splits with a run's unrouted messages; None if only Spark can find them.

    Rows that must be separated from others are copied to `scratch`, until the next call.

    Raises:
        LakeStateError: the table `messages` has lost versions or files.
    """
    # A restatement reads a period again, and does not advance in the table.
    if run.restates is not None and run.upto is not None:
        period_files = _period_files(lake, run.restates, run.upto.version, scratch / "period")
        return PendingMessages(tuple(_to_splits(period_files)), run.upto, run.upto)

    before = mark_before(lake, run)
    upto = _batch_end(lake, run)
    if before is None or upto is None:
        return None
    if before.version != NOTHING and before.table_id != upto.table_id:
        # The table was recreated. A row of `runs` has one table ID for both versions.
        before = IntakeMark(upto.table_id, UNKNOWN)
    return _messages_between(_IntakeScope(lake, run, scratch), before, upto)


def _period_files(lake: Lake, period: Period, version: int, folder: Path) -> Files:
    """Return Parquet files with only the messages of a put-time range, copying mixed files.

    The messages are those of one `version` of the table. A file that also has other put times is
    copied to `folder` without them.
    """
    files = active_files(lake.path(MESSAGES.name), version, period.at_least)
    if files is None or first_missing_file(files):
        raise LostMessagesError(
            f"cannot restate lake {lake.root}: files of Delta version {version} of the messages "
            "table are missing. Restore them from a backup"
        )
    folder.mkdir(exist_ok=True)

    period_files = []
    for index, (path, rows) in enumerate(files):
        if not rows:
            continue
        batches = read_split(Split(path, 0, rows), MESSAGES.arrow(period.columns), _SPLIT_ROWS)
        is_in_period = pa.chunked_array(map(period.mask, batches)).to_numpy()
        if is_in_period.all():
            period_files.append((path, rows))
        elif is_in_period.any():
            period_files.append(copy_rows(path, is_in_period, folder / f"{index}.parquet"))
    return period_files


def _batch_end(lake: Lake, run: Run) -> IntakeMark | None:
    """Return the Delta version of `messages` up to which a routing batch reads.

    A resumed batch keeps the version that it began with. A new one takes the newest.
    """
    newest = newest_mark(lake)
    # A killed Spark run may have noted its end only in the stream's checkpoint.
    recorded = run.upto or (mark_in_checkpoint(lake, run) if run.resumed else None)
    if recorded is None or newest is None:
        return recorded or newest
    if recorded.table_id == newest.table_id or run.written is not None:
        return recorded

    # The table was recreated. The batch may take the new one only if it has stored no results.
    result_tables = (OUTCOMES.name, REJECTED_MESSAGES.name)
    if any(lake.has_transaction(table, run.once(table)) for table in result_tables):
        raise LakeStateError(
            f"an earlier `clwl route` on lake {lake.root} was interrupted in batch "
            f"{run.batch_id}, and it cannot be resumed because the messages table has since been "
            "recreated. Restore the old table and run `clwl route` once, or start again in a new "
            "lake"
        )
    return newest


@dataclass(frozen=True, slots=True)
class _IntakeScope:
    """The run whose messages are searched for, and a folder for copies of rows."""

    lake: Lake
    run: Run
    scratch: Path


def _messages_between(
    scope: _IntakeScope, before: IntakeMark, upto: IntakeMark
) -> PendingMessages | None:
    """Return the messages added between two Delta versions; None if only Spark can find them.

    A killed batch normally ends at the same version again. If that version is gone, the batch takes
    all unrouted messages up to the newest version instead.
    """
    newest = newest_mark(scope.lake) or upto
    # Only a killed batch that has not finished may end at a newer version.
    can_grow = scope.run.resumed and scope.run.written is None and upto != newest
    try:
        files = _new_message_files(scope, before, upto)
    except LostMessagesError:
        if not can_grow:
            raise
        files = None

    if files is None and can_grow:
        # VACUUM or log clean-up has deleted the version that a killed batch ended with.
        before = IntakeMark(newest.table_id, UNKNOWN)
        upto = newest
        files = _new_message_files(scope, before, upto)
    return None if files is None else PendingMessages(tuple(_to_splits(files)), before, upto)


def _new_message_files(scope: _IntakeScope, before: IntakeMark, upto: IntakeMark) -> Files | None:
    """Return files with only the messages added between two Delta versions; None if unknown."""
    lake = scope.lake
    folder = lake.path(MESSAGES.name)
    if before.version == NOTHING:  # In a lake's first batch, every row is new.
        active = active_files(folder, upto.version)
        has_lost_files = active is not None and first_missing_file(active) is not None
        return _unrouted_by_key(scope, upto) if has_lost_files else active
    if before.version > upto.version:
        raise LakeStateError(
            f"the messages table of lake {lake.root} was replaced or rolled back: it is at Delta "
            f"version {upto.version}, but version {before.version} was already routed. Restore "
            "the table, or start again in a new lake"
        )
    added = None if before.version == UNKNOWN else new_files(folder, before.version, upto.version)
    # Without the commits or their files, only the keys can show which rows are new.
    if added is None or first_missing_file([*added.appended, *added.changed]):
        return _unrouted_by_key(scope, upto)

    # Appended files have only new rows. Those of other commits may mix old and new ones.
    copies = _copy_unrouted_rows(scope, added.changed, taken=added.appended, rewritten=True)
    return None if copies is None else [*added.appended, *copies]


def _unrouted_by_key(scope: _IntakeScope, upto: IntakeMark) -> Files | None:
    """Scan a whole version of `messages`, and return files with copies of the unrouted ones.

    If that version's files were compacted and deleted since, the newer files are searched.

    Raises:
        LostMessagesError: a file is gone, and its rows are nowhere else.
    """
    lake = scope.lake
    folder = lake.path(MESSAGES.name)
    active = active_files(folder, upto.version)
    # The log lacks that version, or the table has deletion vectors. The result is then unknown.
    if active is None:
        return None
    missing = first_missing_file(active)
    if missing is None:
        return _copy_unrouted_rows(scope, active, taken=[])

    # The batch's rows are those of the newest version, without the ones appended since its end.
    newest = newest_version(folder) or upto.version
    later = new_files(folder, upto.version, newest)
    newest_files = active_files(folder, newest)
    # Files in `changed` may mix later rows with the batch's, so the two cannot be separated.
    if later is None or newest_files is None or later.changed:
        raise lost_file_error(lake, missing)
    lost = first_missing_file([*newest_files, *later.appended])
    if lost:
        raise lost_file_error(lake, lost)
    return _copy_unrouted_rows(scope, newest_files, taken=later.appended)


def _copy_unrouted_rows(
    scope: _IntakeScope, among: Files, taken: Files, *, rewritten: bool = False
) -> Files | None:
    """Copy the messages of the files `among` that are not routed yet, and return the copies.

    The messages in the files `taken` are left out, and so are those that an earlier batch has
    routed or rejected. Rows that a killed attempt at this batch has written do not count as routed,
    because the batch is routed again as a whole. `rewritten` is as in `copy_unrouted`.

    The result is None if only Spark can read the earlier results.
    """
    if not among:
        return []
    outcomes = _rows_before_batch(scope.lake, scope.run, OUTCOMES.name)
    rejected = _rows_before_batch(scope.lake, scope.run, REJECTED_MESSAGES.name)
    # Without either table, its messages would look new, and be routed a second time.
    if outcomes is None or rejected is None:
        return None
    routed = [outcomes, rejected]
    return copy_unrouted(among, taken, routed, scope.scratch / "unrouted", rewritten=rewritten)


def _rows_before_batch(lake: Lake, run: Run, table: str) -> Dataset | None:
    """Return a result table as it was before this batch; None if only Spark can read it.

    A killed attempt at the batch may have written rows, which must not make its messages look
    routed.
    """
    if not run.resumed:
        return lake.dataset(table)

    # Prefer the version before the killed attempt's commit. If that is unavailable, leave out the
    # attempt's files, which works only until somebody compacts them with others.
    transaction = run.once(table)
    older = None
    # The log is read newest first, and a transaction's own version is the ID of its batch.
    for version, batch_id in logged_transactions(lake.path(table), transaction.application):
        if batch_id == run.batch_id:
            older = lake.dataset(table, version=version - 1)
        if batch_id <= run.batch_id:
            break
    return lake.dataset(table, without=transaction) if older is None else older


def _to_splits(files: Files) -> Iterator[Split]:
    for path, rows in files:
        row_groups = []
        if rows > _SPLIT_ROWS:
            with parquet_file(path) as file:
                row_groups = list(map(file.metadata.row_group, range(file.num_row_groups)))
        # A small file is one split. So is one with a wrong count, which reading it reports.
        if not row_groups or _count_rows(row_groups) != rows:
            yield Split(path, 0, rows)
            continue
        for groups in group_by_rows(row_groups, _SPLIT_ROWS, attrgetter("num_rows")):
            start = 0 if groups[0] is row_groups[0] else row_group_middle(groups[0])
            yield Split(path, start, _count_rows(groups))


def _count_rows(row_groups: Iterable[pq.RowGroupMetaData]) -> int:
    return sum(group.num_rows for group in row_groups)


def copy_unrouted(
    among: Files, taken: Files, routed: Sequence[Dataset], folder: Path, *, rewritten: bool
) -> Files:
    """Copy the messages of the Parquet files `among` that are new, and return the copies.

    A message is new if its key is neither in the files `taken` nor in the datasets `routed`. The
    copies keep the order, and replace the contents of `folder`. With `rewritten`, a later file may
    repeat the rows of an earlier one, and only the first counts.
    """
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()

    # The rows of all files are numbered consecutively.
    file_ends = np.cumsum([rows for _, rows in among])
    is_new = np.zeros(file_ends[-1], dtype=np.bool_)
    for keys in _keys_in_parts(among, taken, routed, folder):
        is_taken = pc.field(_ROW).is_null()
        new_keys = keys.filter(~is_taken).join(
            keys.filter(is_taken), _KEYS.names, join_type="left anti"
        )
        if rewritten:
            new_keys = _in_first_file(new_keys, file_ends)
        is_new[new_keys[_ROW].to_numpy()] = True

    copies = []
    for index, mask in enumerate(np.split(is_new, file_ends[:-1])):
        if mask.any():
            path, _ = among[index]
            copies.append(copy_rows(path, mask, folder / f"{index}.parquet"))
    return copies


def _keys_in_parts(
    among: Files, taken: Files, routed: Sequence[Dataset], folder: Path
) -> Iterator[pa.Table]:
    """Yield the message keys of all the inputs, in parts that each fit in memory.

    Equal keys are in the same part, so that the caller can anti-join one part at a time. A key from
    the files `among` has its row number in _ROW, and one from `taken` or `routed` has null.
    """
    in_range = _put_seq_filter(among)
    file_rows = sum(rows for _, rows in (*among, *taken))
    routed_rows = sum(table.count_rows(in_range) for table in routed)
    part_count = (file_rows + routed_rows) // _AT_ONCE + 1
    batches = _partition_keys(_all_keys(among, taken, routed, in_range), part_count)
    # All batches go to one file, and each part remembers which of them are its own.
    batches_by_part: list[list[int]] = [[] for _ in range(part_count)]
    with TemporaryFile(dir=folder) as file:
        compressed = pa.ipc.IpcWriteOptions(compression="lz4")
        with pa.ipc.new_file(file, _SPILLED, options=compressed) as writer:
            for index, (part, batch) in enumerate(batches):
                writer.write_batch(batch)
                batches_by_part[part].append(index)
        reader = pa.ipc.open_file(file)
        for indexes in batches_by_part:
            yield pa.Table.from_batches(map(reader.get_batch, indexes), _SPILLED)


def _all_keys(
    among: Files, taken: Files, routed: Sequence[Dataset], in_range: pc.Expression
) -> Iterator[pa.RecordBatch]:
    """Yield the keys of the files `among` with their row numbers, and the other keys with null."""
    start = 0
    for batch in _read_files(among, _KEYS):
        yield _comparable(batch, pa.array(np.arange(start, start + len(batch))))
        start += len(batch)
    # A scan of all files at once would read far ahead.
    scans = (
        file.to_batches(
            table.schema, _KEYS.names, in_range, batch_size=_READ_ROWS, batch_readahead=1
        )
        for table in routed
        for file in table.get_fragments(in_range)
    )
    for batch in chain(_read_files(taken, _KEYS), chain.from_iterable(scans)):
        yield _comparable(batch.cast(_KEYS), pa.nulls(len(batch), pa.int64()))


def _partition_keys(
    keys: Iterable[pa.RecordBatch], parts: int
) -> Iterator[tuple[int, pa.RecordBatch]]:
    """Split batches of message keys by a hash of put_seq, and yield (partition, batch)."""
    for batch in keys:
        put_seq = batch[c.PUT_SEQ].to_numpy().view(np.uint64)
        part_of_row = (put_seq * _SCATTERS >> 32) % parts
        # Sort the rows by part, so that each part is one slice.
        by_part = batch.take(pc.sort_indices(pa.array(part_of_row)))
        counts = np.bincount(part_of_row.astype(np.int64))
        starts = np.cumsum(counts) - counts
        for part in np.flatnonzero(counts).tolist():
            yield part, by_part.slice(starts[part], counts[part])


def _put_seq_filter(files: Files) -> pc.Expression:
    """Return an Arrow filter for rows whose put_seq is null or within these files' range.

    No other routed message can have the same key as one in the files, so the rest need not be read.
    """
    extremes = []
    for batch in _read_files(files, MESSAGES.arrow([c.PUT_SEQ])):
        span = pc.min_max(batch[c.PUT_SEQ]).as_py()
        if span["min"] is not None:
            extremes += [span["min"], span["max"]]

    put_seq = pc.field(c.PUT_SEQ)
    in_range = (put_seq >= min(extremes, default=0)) & (put_seq <= max(extremes, default=0))
    return put_seq.is_null() | in_range


def _read_files(files: Files, columns: pa.Schema) -> Iterator[pa.RecordBatch]:
    for path, rows in files:
        yield from read_split(Split(path, 0, rows), columns, _READ_ROWS)


def _comparable(keys: pa.RecordBatch, rows: pa.Array) -> pa.RecordBatch:
    """Fill the nulls in message keys, which would not join, and add the row numbers."""
    filled = [pc.fill_null(keys[name], _FOR_NULL[name]) for name in _KEYS.names]
    return pa.record_batch([*filled, rows], schema=_SPILLED)


def _in_first_file(keys: pa.Table, ends: NDArray[np.int64]) -> pa.Table:
    """Drop the repeats of a message key in later files, and keep its rows in the first file.

    `keys` has row numbers that run across all files, and `ends` the number at which each file's
    successor begins.
    """
    file_indexes = np.searchsorted(ends, keys[_ROW].to_numpy(), side="right")
    with_file = keys.append_column("file", pa.array(file_indexes))
    first_files = with_file.group_by(_KEYS.names).aggregate([("file", "min")])
    return with_file.join(
        first_files,
        keys=[*MESSAGE_KEY, "file"],
        right_keys=[*MESSAGE_KEY, "file_min"],
        join_type="left semi",
    )


def copy_rows(path: str, mask: NDArray[np.bool_], to: Path) -> tuple[str, int]:
    """Copy the rows of a Parquet file that a mask selects, and return (path, rows) of the copy."""
    start = 0
    with parquet_file(path, coerce_int96_timestamp_unit="us") as file:
        schema = without_views(file.schema_arrow)
        with pq.ParquetWriter(to, schema) as writer:
            for batch in file.iter_batches(_READ_ROWS):
                selected = mask[start : start + len(batch)]
                if selected.any():
                    writer.write_batch(batch.cast(schema).filter(pa.array(selected)))
                start += len(batch)
    return str(to), int(mask.sum())


def count_backlog(lake: Lake) -> int | None:
    """Count the lake's messages that are not routed yet; None if that is unknown."""
    if not lake.exists(MESSAGES.name):
        return None
    try:
        if not lake.count(RUNS.name):
            lake.expect(MESSAGES.name)
            return lake.count(MESSAGES.name)
        return _count_after(lake, begin_run(lake))  # `begin_run` writes nothing.
    except InputError:
        return None  # The next routing run reports this error.


def _count_after(lake: Lake, run: Run) -> int | None:
    """Count the messages that the next run would take; None if the log does not show that."""
    if lake.backend.shows_files:
        with tempfile.TemporaryDirectory(prefix="clwl-backlog-") as scratch:
            pending = pending_messages(lake, run, Path(scratch))
        if pending is not None:  # With deletion vectors, for example, only the history tells.
            return pending.rows
    routed_upto = mark_before(lake, run)
    if routed_upto is None:
        return None
    if routed_upto.version == NOTHING:
        return lake.read(MESSAGES.name).count()
    commits = commits_after(lake, MESSAGES.name, routed_upto.version)
    return None if commits is None else count_new_rows(commits)
