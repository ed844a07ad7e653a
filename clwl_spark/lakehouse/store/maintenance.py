"""Compact and vacuum Delta tables, and shorten their logs, without Spark.

delta-rs writes the files and their statistics, but its own compaction is not used. Before 1.7 it
commits although another process has compacted the same files, which doubles the rows. From 1.7 on
its files declare string views, which Arrow's datasets cannot filter.

delta-rs also writes checkpoints and lists the files that no version needs, but they are deleted
here. That way a dry run knows them all, the table gets no commit, and the files of a version within
`keep` stay even if a checkpoint has forgotten when they were removed.

A `File` is a row of `add_actions`. Its `path` is spelled as in the log, and its `name` as on the
disk. An *orphan* is a data file that no version ever had, which a killed writer has left.

Source: "Delta Transaction Log Protocol": add and remove, `dataChange`, checkpoints, metadata
clean-up, change data files.
"""

import math
import posixpath
import re
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from itertools import product
from operator import itemgetter
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote, unquote

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
import structlog
from deltalake import CommitProperties, DeltaTable, WriterProperties, write_deltalake
from deltalake.exceptions import DeltaError
from deltalake.transaction import AddAction, RemoveAction

from clwl_spark.errors import ClwlError, EngineError, OtherWriterError
from clwl_spark.lakehouse.store.creation import LOG, delta_table
from clwl_spark.lakehouse.store.delta_log import COMMIT_FILE, COMPACTION, parse_commit
from clwl_spark.lakehouse.store.groups import group_by_rows
from clwl_spark.lakehouse.store.local_reads import commit_actions
from clwl_spark.lakehouse.store.local_writes import CommitOptions, commit
from clwl_spark.lakehouse.store.periods import Period
from clwl_spark.lakehouse.store.protocol import (
    add_actions,
    files_reaching,
    has_unsafe_name,
    open_table,
    unknown_features,
)
from clwl_spark.lakehouse.store.retention import LOG_RETENTION, effective_retention
from clwl_spark.mq.text.lists import among
from clwl_spark.spark.filesystem.files import (
    FileEntry,
    copy_into,
    delete_file,
    explaining_store_errors,
    file_size,
    is_file,
    list_files,
    parquet_source,
    read_text,
    unfinished_files,
)
from clwl_spark.spark.filesystem.locations import base_name, is_store, is_uri, join_path
from clwl_spark.spark.machine import TemporaryFolder
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import DAY

_TARGET_SIZE_PROPERTY: Final = "delta.targetFileSize"
_DEFAULT_TARGET_SIZE: Final = 100 * 2**20
"""The bytes of a compacted file; larger files are left alone. This is delta-rs' default."""
_UNESCAPED: Final = "!$&'()+,/:;=@"
"""Punctuation that delta-rs does not escape when it writes a path to the log."""
_MAX_CONFLICTS: Final = 8
_NO_LIMIT: Final = 2**50
_AT_A_TIME: Final = 10
"""`compact_in_passing` waits until it can combine this many files."""
_BATCH_ROWS: Final = 2**16
_BUSY_DAY_ROWS: Final = 50_000
_ENOUGH_ROWS: Final = 1_000
"""`compact_in_passing` leaves a file with this many rows alone, so it never has much to write."""

File = dict[str, Any]
"""A row of `add_actions`."""


def group_small_files(table: DeltaTable, enough_rows: int = _NO_LIMIT) -> list[list[File]]:
    """Group a Delta table's small files for compaction into one file per group, oldest first.

    A file with at least `enough_rows` rows is not small, whatever its size.
    """
    metadata = table.metadata()
    # A setting with a unit, such as "1gb", is ignored.
    configured = metadata.configuration.get(_TARGET_SIZE_PROPERTY, "")
    target_size = int(configured) if configured.isdecimal() else _DEFAULT_TARGET_SIZE
    # Files are combined within a partition, and within a day if that day has many rows.
    bucket_fields = ["day", *(f"partition.{column}" for column in metadata.partition_columns)]
    fields = ["path", "name", "size_bytes", "num_records", "modification_time", *bucket_fields]
    all_files = add_actions(table)
    files = all_files.append_column("day", _busy_days(all_files)).select(fields)
    bucket_of = itemgetter(*bucket_fields)
    files_by_bucket: dict[str, list[File]] = defaultdict(list)
    for file in files.sort_by("modification_time").to_pylist():
        row_count = file["num_records"] or 0  # It is null if the file's writer did not count.
        is_small = file["size_bytes"] < target_size and row_count < enough_rows
        if is_small and is_removable(file["path"], file["name"]):
            files_by_bucket[repr(bucket_of(file))].append(file)
    return [
        list(group)
        for bucket in files_by_bucket.values()
        for group in group_by_rows(bucket, target_size, itemgetter("size_bytes"))
        if len(group) > 1
    ]


def _busy_days(files: pa.Table) -> pa.Array:
    """Return the UTC day of each Parquet file's first put, or null if that day has few rows.

    Busy days stay in files of their own, so that restating, expiring or querying one of them does
    not read the others.
    """
    first_put = f"min.{c.PUT_TIME}"
    if first_put not in files.column_names or not pa.types.is_timestamp(files[first_put].type):
        return pa.nulls(files.num_rows)

    days = pc.divide(files[first_put].cast(pa.int64()), DAY).to_pylist()
    rows_by_day: Counter[int | None] = Counter()
    for day, row_count in zip(days, files["num_records"].to_pylist(), strict=True):
        rows_by_day[day] += row_count or 0
    busy_days = [day if rows_by_day[day] >= _BUSY_DAY_ROWS else None for day in days]
    return pa.array(busy_days, pa.int64())


def is_removable(path: str, name: str) -> bool:
    """Return whether delta-rs can remove a data file, given how the Delta log spells its path.

    Readers match an add and a remove by their text, so another spelling would double the rows.
    `path` is the spelling in the log, and `name` is the same without escapes.
    """
    # An empty part stands for a leading or a doubled slash.
    is_plain_relative = not is_uri(name) and {"", ".", ".."}.isdisjoint(name.split("/"))
    return is_plain_relative and quote(name, safe=_UNESCAPED) == path


def compact_in_passing(folder: str) -> None:
    """Compact a Delta table if it has at least ten small files that can be combined.

    A failure is only logged, because no row depends on it and the next call tries again.
    """
    table = open_table(folder)
    # These tables need Spark, so they are left to `clwl maintain`.
    if table is None or has_unsafe_name(folder) or unknown_features(table):
        return

    groups = [group for group in group_small_files(table, _ENOUGH_ROWS) if len(group) >= _AT_A_TIME]
    if groups:
        try:
            compact(folder, table, groups)
        except (ClwlError, DeltaError, OSError) as error:
            why = (
                f"the table's small files could not be compacted ({error}). No data is lost, "
                "and clwl will try again later"
            )
            structlog.get_logger().warning("not compacted", table=base_name(folder), why=why)


def compact(folder: str, table: DeltaTable, groups: Sequence[Sequence[File]]) -> None:
    """Rewrite each group of a Delta table's small files as one file, in one commit.

    Appends of other writers may come before that commit.

    Raises:
        OtherWriterError: another writer removed one of the files, or is always faster.
        DeltaError: a file cannot be read, or spells a column of the table in another case.
    """
    now_millis = int(time.time() * 1000)
    added: list[AddAction] = []
    removed: list[RemoveAction] = []
    old_paths = set()
    for group in groups:
        new_files = _rewrite_files(folder, table, group)
        added += new_files
        # A group lies in one partition. If its files have no rows, there is no new file.
        partition_values = dict(new_files[0].partition_values) if new_files else None
        for file in group:
            removed.append(_remove_action(file, now_millis, partition_values, data_change=False))
            old_paths.add(file["path"])

    def swap(newest: DeltaTable, options: CommitOptions) -> None:
        active_paths = set(add_actions(newest)["path"].to_pylist())
        if any(file.path in active_paths for file in added):
            return  # An earlier attempt succeeded: NFS may refuse a commit that it has made.
        has_all_old_files = old_paths <= active_paths
        if unknown_features(newest) or not has_all_old_files:
            raise OtherWriterError(
                f"could not compact table {folder}, because another process rewrote its files at "
                "the same time. Run the command again"
            )
        # This tells readers of the history that no row is new.
        metadata = {
            **(options["commit_properties"].custom_metadata or {}),
            "userMetadata": COMPACTION,
        }
        # Commit only as the very next version, because a later one may lack the files.
        options["commit_properties"] = CommitProperties(metadata, max_commit_retries=0)
        partition_columns = newest.metadata().partition_columns
        actions: list[AddAction | RemoveAction] = [*added, *removed]
        newest.create_write_transaction(
            actions, "append", newest.schema(), partition_columns, **options
        )

    try:
        commit(folder, lambda: delta_table(folder), swap, conflicts=_MAX_CONFLICTS)
    except OtherWriterError:
        # No version has the new files, so they would stay behind as orphans.
        for orphan in added:
            delete_file(join_path(folder, orphan.path))
        raise


def _remove_action(
    file: File,
    now_millis: int,
    partition_values: dict[str, str | None] | None,
    *,
    data_change: bool,
) -> RemoveAction:
    # delta-rs escapes the name itself. `is_removable` checks that this gives the log's path.
    return RemoveAction(file["name"], data_change, now_millis, file["size_bytes"], partition_values)


def period_removal(
    folder: str, table: DeltaTable, period: Period
) -> list[AddAction | RemoveAction]:
    """Return the Delta log actions that delete a put-time range from an unpartitioned table.

    Files that also have other rows are rewritten without that range now, a batch at a time.
    """
    now_millis = int(time.time() * 1000)
    schema = pa.schema(table.schema().to_arrow())
    deciding_columns = pa.schema(map(schema.field, period.columns))
    actions: list[AddAction | RemoveAction] = []
    # The statistics select the files that may have such rows, and reading them shows which do.
    for file in files_reaching(table, period.at_least).to_pylist():
        source = _path_or_bytes(join_path(folder, file["name"]))
        batches = _read_batches(source, file, deciding_columns)
        is_in_period = pa.chunked_array(map(period.mask, batches), pa.bool_())
        if not pc.any(is_in_period).as_py():
            continue
        if not is_removable(file["path"], file["name"]):
            raise EngineError(
                f"cannot replace the file {file['path']} of table {base_name(folder)}, because of "
                "its name. Run OPTIMIZE on the table with Spark, then run the command again"
            )
        actions.append(_remove_action(file, now_millis, partition_values={}, data_change=True))
        if not pc.all(is_in_period).as_py():
            remainders = _rewrite_files(folder, table, [file], without=period)
            # The removal counts as a change of data, so the rows that come back must too.
            actions += [replace(remainder, data_change=True) for remainder in remainders]
    return actions


def _rewrite_files(
    folder: str, table: DeltaTable, group: Sequence[File], without: Period | None = None
) -> list[AddAction]:
    """Rewrite a Delta table's files as one, minus the period `without`; return the add actions.

    The rows go to a temporary table first, so that delta-rs computes the file's statistics.
    """
    schema = pa.schema(table.schema().to_arrow())
    # Download now: the readers for Azure and Google cannot run while delta-rs waits for rows.
    sources = [_path_or_bytes(join_path(folder, file["name"])) for file in group]
    failures = []

    def batches() -> Iterator[pa.RecordBatch]:
        for file, source in zip(group, sources, strict=True):
            try:
                for rows in _read_batches(source, file, schema):
                    yield rows.filter(pc.invert(without.mask(rows))) if without else rows
            except (OSError, pa.ArrowException) as error:
                # If it were raised here, delta-rs would put a traceback in its text.
                failures.append(f"{file['path']}: {error}")
                return

    with closing(TemporaryFolder("clwl-compaction-")) as scratch:
        _write_temporary_table(
            scratch.path, pa.RecordBatchReader.from_batches(schema, batches()), table
        )
        if failures:
            raise DeltaError(failures[0])
        # The temporary table's only commit lists the new files with their statistics.
        first_commit = next(commit_actions(str(scratch.path), first=0, last=0))
        new_files = [action["add"] for action in first_commit if "add" in action]
        return [_copy_into_table(scratch.path, folder, new_file) for new_file in new_files]


def _write_temporary_table(scratch: Path, rows: pa.RecordBatchReader, like: DeltaTable) -> None:
    """Write a table with the partitions and statistics of `like`, and one file per partition."""
    metadata = like.metadata()
    statistics_properties = {
        name: text for name, text in metadata.configuration.items() if "dataSkipping" in name
    }
    write_deltalake(
        scratch,
        rows,
        partition_by=metadata.partition_columns,
        configuration=statistics_properties,
        target_file_size=_NO_LIMIT,
        writer_properties=WriterProperties(compression="ZSTD", compression_level=4),
    )


def _path_or_bytes(file: str) -> str | pa.Buffer:
    if not is_store(file):
        return file
    with explaining_store_errors(file), parquet_source(file) as source:
        return pa.py_buffer(source.read())


def _read_batches(
    source: str | pa.Buffer, file: File, schema: pa.Schema
) -> Iterator[pa.RecordBatch]:
    """Yield a Parquet file's rows in a table's schema, filling in partition values and nulls."""
    # Spark writes timestamps as INT96, whose range does not fit Arrow's nanoseconds.
    with pq.ParquetFile(source, coerce_int96_timestamp_unit="us") as parquet:
        present = set(parquet.schema_arrow.names)
        # A rewrite would null out a column that the file spells in another case.
        lower_case_names = set(map(str.lower, schema.names))
        for name in sorted(present - set(schema.names)):
            if name.lower() in lower_case_names:
                raise pa.ArrowInvalid(
                    f"a Parquet file's column {name} is spelled in a different case from the "
                    "table's column"
                )
        # Other columns are left out, as readers do: with the change data feed, files have some.
        names_to_read = among(schema.names, present)
        for batch in parquet.iter_batches(_BATCH_ROWS, columns=names_to_read):
            # A column that the file lacks has its partition value, or else null.
            columns = [
                batch[field.name].cast(field.type)
                if field.name in present
                else pa.repeat(
                    pa.scalar(file.get(f"partition.{field.name}"), field.type), len(batch)
                )
                for field in schema
            ]
            yield pa.RecordBatch.from_arrays(columns, schema=schema)


def _copy_into_table(scratch: Path, folder: str, add: File) -> AddAction:
    # The file may be in a partition's folder. Delta needs none, as the log has the values.
    name = posixpath.basename(add["path"])
    copy_into(folder, next(scratch.rglob(name)))
    return AddAction(
        path=name,
        size=add["size"],
        partition_values=add["partitionValues"],
        modification_time=add["modificationTime"],
        data_change=False,
        stats=add["stats"],
    )


LOG_AT_RISK: Final = (
    "not compacted: the commit could make Delta delete older commits that --keep "
    f"or a stream needs; increase the table property {LOG_RETENTION}"
)
_COMMITS_PER_CHECKPOINT: Final = 10
_VERSION_PREFIX: Final = re.compile(r"(\d{20})\.")
_CHECKPOINT: Final = re.compile(r"(\d{20})\.checkpoint\.parquet")
_CHANGE_DATA_FOLDER: Final = "_change_data/"


@dataclass(frozen=True, slots=True)
class Permission:
    """What maintenance may do to a table now.

    Attributes:
        checkpoint: the log may get a checkpoint.
        log_from: a stream still needs the log from this version on; None = none does.
        why: a sentence, if something is not allowed.
    """

    compact: bool = True
    vacuum: bool = True
    checkpoint: bool = True
    log_from: int | None = None
    why: str = ""


@dataclass(frozen=True, slots=True)
class TableUpkeep:
    """What maintenance did to a table, or would do. A count is None if Spark does not report it.

    Attributes:
        orphans: the deleted files that no version ever had, which a killed writer left.
        log_checkpoint: the version of the log's new checkpoint; None = it needed none.
        note: a sentence on what was left undone; '' = nothing was.
    """

    table: str
    files_before: int | None
    files_after: int | None
    files_deleted: int | None = 0
    orphans: int | None = 0
    log_files_deleted: int | None = 0
    bytes_freed: int | None = 0
    log_checkpoint: int | None = None
    note: str = ""


def maintain_folder(
    folder: str, permission: Permission, keep: timedelta, *, dry_run: bool
) -> TableUpkeep:
    """Compact a table, delete the files that no version within `keep` needs, and shorten its log.

    delta-rs must support all of its features. The table's properties can extend `keep`.
    """
    table = delta_table(folder)
    log = list_files(join_path(folder, LOG))
    retention = effective_retention(table.metadata().configuration, keep)

    # The files that may go are found first, and deleted last.
    data_files: list[str] = []
    orphan_count = 0
    log_files: list[FileEntry] = []
    if permission.vacuum:
        data_files, orphan_count = _unneeded_files(folder, table, log, retention.files)
        log_files = _expired_log_files(log, retention.log, permission.log_from)
    bytes_freed = sum(map(file_size, data_files)) + sum(file.size for file in log_files)
    # delta-rs shortens the log whenever it compacts or checkpoints. It goes by the table's
    # retention, and knows neither `keep` nor the streams.
    would_delete = _files_before_checkpoint(log, _now() - retention.delta_log, log_from=None)
    if not set(would_delete) <= set(log_files):
        why = permission.why or LOG_AT_RISK
        permission = replace(permission, compact=False, checkpoint=False, why=why)

    files_before = len(add_actions(table))
    files_after = files_before
    note = ""
    if permission.compact:
        files_after, note = _compact_all(folder, table, dry_run=dry_run)
    # A dry run counts the commit that its compaction would have made.
    version = table.version() + int(dry_run and files_after != files_before)
    checkpoints = [
        _version_of(file)
        for file in log
        if _VERSION_PREFIX.match(file.name) and ".checkpoint." in file.name
    ]
    commits_since = version - max(checkpoints, default=0)
    is_checkpoint_due = permission.checkpoint and commits_since >= _COMMITS_PER_CHECKPOINT
    if not dry_run:
        if is_checkpoint_due:
            table.create_checkpoint()
        for path in (*data_files, *(file.place for file in log_files)):
            delete_file(path)
    return TableUpkeep(
        table=base_name(folder),
        files_before=files_before,
        files_after=files_after,
        files_deleted=len(data_files),
        orphans=orphan_count,
        log_files_deleted=len(log_files),
        bytes_freed=bytes_freed,
        log_checkpoint=version if is_checkpoint_due else None,
        note=permission.why or note,
    )


def _expired_log_files(
    log: Sequence[FileEntry], keep: timedelta, log_from: int | None
) -> list[FileEntry]:
    """Return the Delta log files that neither a version within `keep` nor a stream needs.

    A checkpoint replaces all commits before it. So those may go once the checkpoint is older than
    `keep`. Old temporary commit files of killed writers may go too.

    `log_from` is the first version that a stream still needs; None if no stream does.
    """
    cutoff = _now() - keep
    temporary = [file for file in log if file.name.endswith(".tmp") and file.changed_at <= cutoff]
    return _files_before_checkpoint(log, cutoff, log_from) + temporary


def _files_before_checkpoint(
    log: Sequence[FileEntry], cutoff: datetime, log_from: int | None
) -> list[FileEntry]:
    """Return the Delta log files that precede the last checkpoint older than `cutoff`.

    Commits from the version `log_from` on are never included.
    """
    old_files = [
        file for file in log if _VERSION_PREFIX.match(file.name) and file.changed_at <= cutoff
    ]
    checkpoint_versions = [
        _version_of(file)
        for file in old_files
        if _CHECKPOINT.fullmatch(file.name) and (log_from is None or _version_of(file) < log_from)
    ]
    first_kept_version = max(checkpoint_versions, default=0)
    return [file for file in old_files if _version_of(file) < first_kept_version]


def _version_of(log_file: FileEntry) -> int:
    digits, _, _ = log_file.name.partition(".")
    return int(digits)


def _compact_all(folder: str, table: DeltaTable, *, dry_run: bool) -> tuple[int, str]:
    """Compact a table. Return its number of data files, and a note on what was left undone."""
    groups = group_small_files(table)
    files = add_actions(table)
    note = ""
    if not all(map(is_removable, files["path"].to_pylist(), files["name"].to_pylist())):
        note = "files with an absolute or unusual path in the log were not compacted"
    if dry_run or not groups:
        files_saved = sum(len(group) - 1 for group in groups)
        return len(files) - files_saved, note

    try:
        compact(folder, table, groups)
    except OtherWriterError:
        note = "not compacted: another process is changing the table; run the command again"
    table.update_incremental()  # The commit went through another object.
    return len(add_actions(table)), note


def _unneeded_files(
    folder: str, table: DeltaTable, log: Sequence[FileEntry], retention: timedelta
) -> tuple[list[str], int]:
    """Return the data files that no version within `retention` needs, and how many are orphans."""
    vacuumed = _vacuum_candidates(table, retention, full=True)
    candidates = [name for name in vacuumed if name.endswith(".parquet")]
    candidates += [
        file.name for file in unfinished_files(folder) if file.changed_at <= _now() - retention
    ]
    if not candidates:
        return [], 0

    # A file is still needed if the table has it now, or had it within the retention.
    logged, recently_removed = _files_in_log(log, since=_now() - retention)
    # delta-rs takes a live file for an orphan if the log spells its path differently.
    live = set(map(_listed_name, add_actions(table)["path"].to_pylist()))
    needed = recently_removed | live
    # For an absolute path, `_listed_name` gives only the last part. The log still names the files
    # that an earlier run deleted.
    unneeded = [
        name
        for name in candidates
        if needed.isdisjoint([name, base_name(name)]) and is_file(join_path(folder, name))
    ]

    # A checkpoint remembers removed files whose commits have expired, but not change data files.
    logged |= set(_vacuum_candidates(table, retention, full=False))
    orphan_count = sum(not name.startswith(_CHANGE_DATA_FOLDER) for name in set(unneeded) - logged)
    return [join_path(folder, name) for name in unneeded], orphan_count


def _vacuum_candidates(table: DeltaTable, keep: timedelta, *, full: bool) -> list[str]:
    """Dry-run delta-rs' VACUUM and return its files; `full` includes those not in the log."""
    hours = math.ceil(keep / timedelta(hours=1))
    return table.vacuum(hours, dry_run=True, enforce_retention_duration=False, full=full)


def _files_in_log(log: Sequence[FileEntry], since: datetime) -> tuple[set[str], set[str]]:
    """Return the data files that a Delta log's commits name, and those removed since a time."""
    logged: set[str] = set()
    removed: set[str] = set()
    for log_file in log:
        if not COMMIT_FILE.fullmatch(log_file.name):
            continue
        is_young = log_file.changed_at > since
        actions = parse_commit(read_text(log_file.place))
        for action, kind in product(actions, ("add", "remove", "cdc")):
            if action.get(kind):
                name = _listed_name(action[kind]["path"])
                logged.add(name)
                if kind == "remove" and is_young:
                    removed.add(name)
    return logged, removed


def _listed_name(path: str) -> str:
    """Convert a path in the log to the name that a listing of the table's folder would show.

    An absolute path may reach the folder by a link or another scheme, so only its last part is
    returned. That protects every file of that name.
    """
    name = posixpath.normpath(unquote(path))
    leaves_folder = is_uri(path) or name.startswith(("/", "../"))
    return base_name(name) if leaves_folder else name


def _now() -> datetime:
    return datetime.now(UTC)
