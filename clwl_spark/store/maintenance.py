"""Compact and vacuum Delta tables, and shorten their logs, without Spark.

delta-rs writes the files and their statistics, but its own compaction is not used. Before 1.7 it
commits although another process has compacted the same files, which doubles the rows. From 1.7 on
its files declare string views, which Arrow's datasets cannot filter.

delta-rs also writes checkpoints and lists the files that no version needs, but they are deleted
here. That way a dry run knows them all, the table gets no commit, and the files of a version within
`keep` stay even if a checkpoint has forgotten when they were removed.

Source: "Delta Transaction Log Protocol": add and remove, `dataChange`, checkpoints, metadata
clean-up, change data files.
"""

import math
import posixpath
import re
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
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
from clwl_spark.filesystem.files import (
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
from clwl_spark.filesystem.locations import base_name, is_store, is_uri, join_path
from clwl_spark.spark.machine import TemporaryFolder
from clwl_spark.store.creation import LOG, delta_table
from clwl_spark.store.delta_log import COMMIT_FILE, COMPACTION, parse_commit
from clwl_spark.store.local_reads import commit_actions
from clwl_spark.store.local_writes import CommitOptions, commit
from clwl_spark.store.periods import Period
from clwl_spark.store.protocol import (
    FEW_VALUES,
    add_actions,
    files_reaching,
    has_unsafe_name,
    max_column_values,
    open_table,
    unknown_features,
)
from clwl_spark.store.retention import LOG_RETENTION, Retention, effective_retention
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import DAY

_TARGET_SIZE: Final = ("delta.targetFileSize", 100 * 2**20)
"""The bytes of a compacted file; larger files are left alone. This is delta-rs' default."""
_UNESCAPED: Final = "!$&'()+,/:;=@"
"""Punctuation that delta-rs does not escape when it writes a path to the log."""
_CONFLICTS: Final = 8
_NO_LIMIT: Final = 2**50
_AT_A_TIME: Final = 10
_BATCH_ROWS: Final = 2**16
_BUSY_DAY_ROWS: Final = 50_000
_ENOUGH_ROWS: Final = 1_000
"""`compact_in_passing` leaves a file with this many rows alone, so it never has much to write."""

File = dict[str, Any]
"""A row of `add_actions`."""


def group_small_files(table: DeltaTable, enough_rows: int = _NO_LIMIT) -> list[list[File]]:
    """Group a Delta table's small files for compaction into one file per group, oldest first."""
    name, default = _TARGET_SIZE
    configured = table.metadata().configuration.get(name, "")
    target = int(configured) if configured.isdecimal() else default
    parts = [f"partition.{x}" for x in table.metadata().partition_columns]
    names = ["path", "name", "size_bytes", "num_records", "modification_time", *parts]
    files = add_actions(table).select(names).append_column("day", _busy_days(add_actions(table)))
    groups: dict[str, list[list[File]]] = defaultdict(lambda: [[]])
    filled: dict[str, int] = defaultdict(int)
    for file in files.sort_by("modification_time").to_pylist():
        is_large = file["size_bytes"] >= target or (file["num_records"] or 0) >= enough_rows
        if is_large or not is_removable(file["path"], file["name"]):
            continue
        partition = repr([file[x] for x in (*parts, "day")])
        if filled[partition] + file["size_bytes"] > target:
            groups[partition].append([])
            filled[partition] = 0
        groups[partition][-1].append(file)
        filled[partition] += file["size_bytes"]
    return [x for of_partition in groups.values() for x in of_partition if len(x) > 1]


def _busy_days(files: pa.Table) -> pa.Array:
    """Return the UTC day of each Parquet file's first put, or null if that day has few rows.

    Busy days stay in files of their own, so that restating, expiring or querying one of them does
    not read the others.
    """
    first = f"min.{c.PUT_TIME}"
    if first not in files.column_names or not pa.types.is_timestamp(files[first].type):
        return pa.nulls(files.num_rows)
    days = pc.divide(files[first].cast(pa.int64()), DAY).to_pylist()
    rows: Counter[int | None] = Counter()
    for day, count in zip(days, files["num_records"].to_pylist(), strict=True):
        rows[day] += count or 0
    return pa.array([x if rows[x] >= _BUSY_DAY_ROWS else None for x in days], pa.int64())


def is_removable(path: str, name: str) -> bool:
    """Return whether delta-rs can remove a data file, given how the Delta log spells its path.

    Readers match an add and a remove by their text, so another spelling would double the rows.
    `path` is the spelling in the log, and `name` is the same without escapes.
    """
    is_relative = not is_uri(name) and {"", ".", ".."}.isdisjoint(name.split("/"))
    return is_relative and quote(name, safe=_UNESCAPED) == path


def compact_in_passing(folder: str) -> None:
    """Compact a Delta table if it has at least ten small files that can be combined.

    A failure is only logged, because no row depends on it and the next call tries again.
    """
    table = open_table(folder)
    if table is None or has_unsafe_name(folder) or unknown_features(table):
        return
    if groups := [x for x in group_small_files(table, _ENOUGH_ROWS) if len(x) >= _AT_A_TIME]:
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
    now = int(time.time() * 1000)
    added: list[AddAction] = []
    removed: list[RemoveAction] = []
    for group in groups:
        new_files = _rewrite_files(folder, table, group)
        values = dict(new_files[0].partition_values) if new_files else None
        added += new_files
        removed += [RemoveAction(x["name"], False, now, x["size_bytes"], values) for x in group]
    paths = {x["path"] for group in groups for x in group}

    def swap(newest: DeltaTable, options: CommitOptions) -> None:
        active = set(add_actions(newest)["path"].to_pylist())
        if any(x.path in active for x in added):  # NFS may refuse a commit that it has made
            return
        if unknown_features(newest) or not paths <= active:
            raise OtherWriterError(
                f"could not compact table {folder}, because another process rewrote its files at "
                "the same time. Run the command again"
            )
        defaults = options["commit_properties"]
        metadata = {**(defaults.custom_metadata or {}), "userMetadata": COMPACTION}
        # Commit only as the very next version, because a later one may lack the files.
        options["commit_properties"] = CommitProperties(metadata, max_commit_retries=0)
        parts = newest.metadata().partition_columns
        actions: list[AddAction | RemoveAction] = [*added, *removed]
        newest.create_write_transaction(actions, "append", newest.schema(), parts, **options)

    try:
        commit(folder, lambda: delta_table(folder), swap, conflicts=_CONFLICTS)
    except OtherWriterError:
        for file in added:
            delete_file(join_path(folder, file.path))
        raise


def period_removal(
    folder: str, table: DeltaTable, period: Period
) -> list[AddAction | RemoveAction]:
    """Return the Delta log actions that delete a put-time range from an unpartitioned table.

    Files that also have other rows are rewritten without that range now, a batch at a time.
    """
    schema, now = pa.schema(table.schema().to_arrow()), int(time.time() * 1000)
    keys = pa.schema(map(schema.field, period.columns))
    actions: list[AddAction | RemoveAction] = []
    for file in files_reaching(table, period.at_least).to_pylist():
        batches = _read_batches(
            _path_or_bytes(join_path(folder, file["name"])), file, keys, _BATCH_ROWS
        )
        inside = pa.chunked_array(map(period.mask, batches), pa.bool_())
        if not pc.any(inside).as_py():
            continue
        if not is_removable(file["path"], file["name"]):
            raise EngineError(
                f"cannot replace the file {file['path']} of table {base_name(folder)}, because of "
                "its name. Run OPTIMIZE on the table with Spark, then run the command again"
            )
        actions.append(RemoveAction(file["name"], True, now, file["size_bytes"], {}))
        if not pc.all(inside).as_py():
            kept = _rewrite_files(folder, table, [file], without=period)
            actions += [replace(x, data_change=True) for x in kept]
    return actions


def _rewrite_files(
    folder: str, table: DeltaTable, group: Sequence[File], without: Period | None = None
) -> list[AddAction]:
    """Rewrite a Delta table's files as one, minus the period `without`; return the add actions."""
    schema, metadata = pa.schema(table.schema().to_arrow()), table.metadata()
    skipping = {x: y for x, y in metadata.configuration.items() if "dataSkipping" in x}
    failures: list[str] = []
    # Download first: the readers for Azure and Google cannot run while delta-rs waits for rows.
    sources = [_path_or_bytes(join_path(folder, x["name"])) for x in group]
    at_a_time = _row_group_size(sources)

    def batches() -> Iterator[pa.RecordBatch]:
        for file, source in zip(group, sources, strict=True):
            try:
                for rows in _read_batches(source, file, schema, at_a_time or _BATCH_ROWS):
                    yield rows if without is None else rows.filter(pc.invert(without.mask(rows)))
            except (OSError, pa.ArrowException) as error:
                # Raised, it would come back from delta-rs with a traceback in its text.
                failures.append(f"{file['path']}: {error}")
                return

    with closing(TemporaryFolder("clwl-compaction-")) as scratch:
        write_deltalake(
            scratch.path,
            pa.RecordBatchReader.from_batches(schema, batches()),
            partition_by=metadata.partition_columns,
            configuration=skipping,
            target_file_size=_NO_LIMIT,
            writer_properties=WriterProperties(
                compression="ZSTD", compression_level=4, max_row_group_size=at_a_time
            ),
        )
        if failures:
            raise DeltaError(failures[0])
        adds = [x["add"] for x in next(commit_actions(str(scratch.path), 0, 0)) if "add" in x]
        return [_copy_into_table(scratch.path, folder, x) for x in adds]


def _row_group_size(sources: Sequence[str | pa.Buffer]) -> int | None:
    """Return a smaller Parquet row group size if the files have long arrays; otherwise None."""
    width = 1
    for source in sources:
        with suppress(OSError, pa.ArrowException):  # reading its rows reports the error
            file = pq.read_metadata(source)
            width = max(width, max_column_values(file) // max(file.num_rows, 1))
    return max(FEW_VALUES // width, 1) if width * _BATCH_ROWS > FEW_VALUES else None


def _path_or_bytes(file: str) -> str | pa.Buffer:
    """Return a local file's path, or the downloaded bytes of an object store's file."""
    if not is_store(file):
        return file
    with explaining_store_errors(file), parquet_source(file) as source:
        return pa.py_buffer(source.read())


def _read_batches(
    source: str | pa.Buffer, file: File, schema: pa.Schema, rows: int
) -> Iterator[pa.RecordBatch]:
    """Yield a Parquet file's rows in a table's schema, filling in partition values and nulls."""
    # Spark writes timestamps as INT96, whose range does not fit Arrow's nanoseconds.
    with pq.ParquetFile(source, coerce_int96_timestamp_unit="us") as parquet:
        present = set(parquet.schema_arrow.names)
        # Other columns are left out, as readers do: with the change data feed, files have some.
        folded = {x.lower() for x in schema.names}
        if misspelled := [x for x in present - set(schema.names) if x.lower() in folded]:
            raise pa.ArrowInvalid(
                f"a Parquet file's column {min(misspelled)} is spelled in a different case from "
                "the table's column"
            )
        same = {x.name: pa.scalar(file.get(f"partition.{x.name}"), x.type) for x in schema}
        for batch in parquet.iter_batches(rows, columns=[x for x in schema.names if x in present]):
            columns = [
                batch[x.name].cast(x.type)
                if x.name in present
                else pa.repeat(same[x.name], len(batch))
                for x in schema
            ]
            yield pa.RecordBatch.from_arrays(columns, schema=schema)


def _copy_into_table(scratch: Path, folder: str, add: File) -> AddAction:
    """Copy a file of a temporary table into a table's folder, and return its add action."""
    name = add["path"].rpartition("/")[2]
    copy_into(folder, next(scratch.rglob(name)))
    when = add["modificationTime"]
    return AddAction(name, add["size"], add["partitionValues"], when, False, add["stats"])


LOG_AT_RISK: Final = (
    "not compacted: the commit could make Delta delete older commits that --keep "
    f"or a stream needs; increase the table property {LOG_RETENTION}"
)
_COMMITS_A_CHECKPOINT: Final = 10
_OF_VERSION: Final = re.compile(r"(\d{20})\.")
_CHECKPOINT: Final = re.compile(r"(\d{20})\.checkpoint\.parquet")
_FEED: Final = "_change_data/"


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
    unneeded, orphans = (
        _unneeded_files(folder, table, log, retention.files) if permission.vacuum else ([], 0)
    )
    logs = _expired_log_files(log, retention.log, permission.log_from) if permission.vacuum else []
    freed = sum(map(file_size, unneeded)) + sum(x.size for x in logs)
    allowed = _protect_log(retention, log, permission, logs)
    before = len(add_actions(table))
    after, note = _compact_all(folder, table, dry_run=dry_run) if allowed.compact else (before, "")
    version = table.version() + int(dry_run and after != before)
    checkpoint = _checkpoint_due(log, version) if allowed.checkpoint else None
    if not dry_run:
        if checkpoint is not None:
            table.create_checkpoint()
        for file in (*unneeded, *(x.place for x in logs)):
            delete_file(file)
    return TableUpkeep(
        base_name(folder),
        before,
        after,
        len(unneeded),
        orphans,
        len(logs),
        freed,
        checkpoint,
        allowed.why or note,
    )


def _expired_log_files(
    log: Sequence[FileEntry], keep: timedelta, log_from: int | None
) -> list[FileEntry]:
    """Return the Delta log files that neither a version within `keep` nor a stream needs.

    Any version can be rebuilt from a checkpoint, so the commits before one that is older than
    `keep` may go. So may the temporary commit files of killed writers.
    """
    oldest = _now() - keep
    unnamed = [x for x in log if x.name.endswith(".tmp") and x.changed_at <= oldest]
    return [*_files_before_checkpoint(log, oldest, log_from), *unnamed]


def _files_before_checkpoint(
    log: Sequence[FileEntry], oldest: datetime, log_from: int | None
) -> list[FileEntry]:
    """Return the Delta log files that precede the last checkpoint older than `oldest`.

    Commits from the version `log_from` on are never included.
    """
    files = [x for x in log if _OF_VERSION.match(x.name)]
    expired = {x: int(x.name[:20]) for x in files if x.changed_at <= oldest}
    checkpoints = [
        version
        for x, version in expired.items()
        if _CHECKPOINT.fullmatch(x.name) and (log_from is None or version < log_from)
    ]
    first = max(checkpoints, default=0)
    return [x for x, version in expired.items() if version < first]


def _compact_all(folder: str, table: DeltaTable, *, dry_run: bool) -> tuple[int, str]:
    """Compact a table. Return its number of data files, and a note on what was left undone."""
    groups, files = group_small_files(table), add_actions(table)
    is_plain = all(map(is_removable, files["path"].to_pylist(), files["name"].to_pylist()))
    why = "" if is_plain else "files with an absolute or unusual path in the log were not compacted"
    if dry_run or not groups:
        return len(add_actions(table)) - sum(len(x) - 1 for x in groups), why
    try:
        compact(folder, table, groups)
    except OtherWriterError:
        why = "not compacted: another process is changing the table; run the command again"
    table.update_incremental()
    return len(add_actions(table)), why


def _unneeded_files(
    folder: str, table: DeltaTable, log: Sequence[FileEntry], retention: timedelta
) -> tuple[list[str], int]:
    """Return the data files that no version within `retention` needs, and how many are orphans."""
    candidates = [
        x for x in _vacuum_candidates(table, retention, full=True) if x.endswith(".parquet")
    ]
    candidates += [x.name for x in unfinished_files(folder) if x.changed_at <= _now() - retention]
    if not candidates:
        return [], 0
    logged, removed_since = _files_in_log(log, _now() - retention)
    # delta-rs takes a live file for an orphan if the log spells its path differently.
    needed = {*removed_since, *map(_listed_name, add_actions(table)["path"].to_pylist())}
    unneeded = (x for x in candidates if needed.isdisjoint((x, base_name(x))))
    existing = [x for x in unneeded if is_file(join_path(folder, x))]
    logged |= set(_vacuum_candidates(table, retention, full=False))
    orphans = [x for x in existing if x not in logged and not x.startswith(_FEED)]
    return [join_path(folder, x) for x in existing], len(orphans)


def _vacuum_candidates(table: DeltaTable, keep: timedelta, *, full: bool) -> list[str]:
    """Dry-run delta-rs' VACUUM and return its files; `full` includes those not in the log."""
    hours = math.ceil(keep / timedelta(hours=1))
    return table.vacuum(hours, dry_run=True, enforce_retention_duration=False, full=full)


def _files_in_log(log: Sequence[FileEntry], since: datetime) -> tuple[set[str], set[str]]:
    """Return the data files that a Delta log's commits name, and those removed since a time."""
    logged: set[str] = set()
    removed: set[str] = set()
    for log_file in (x for x in log if COMMIT_FILE.fullmatch(x.name)):
        is_young = log_file.changed_at > since
        for kind, path in _file_actions(read_text(log_file.place)):
            logged.add(path)
            if kind == "remove" and is_young:
                removed.add(path)
    return logged, removed


def _file_actions(commit: str) -> Iterator[tuple[str, str]]:
    """Yield (action, file name) for each add, remove and cdc action in a commit's text."""
    for actions in parse_commit(commit):
        for kind in ("add", "remove", "cdc"):
            if action := actions.get(kind):
                yield kind, _listed_name(action["path"])


def _listed_name(path: str) -> str:
    """Convert a path in the log to the name that a listing of the table's folder would show.

    An absolute path may reach the folder by a link or another scheme, so only its last part is
    returned. That protects every file of that name.
    """
    name = posixpath.normpath(unquote(path))
    return base_name(name) if is_uri(path) or name.startswith(("/", "../")) else name


def _protect_log(
    retention: Retention,
    log: Sequence[FileEntry],
    permission: Permission,
    logs: Sequence[FileEntry],
) -> Permission:
    """Return the allowed table maintenance, minus steps that would delete needed Delta commits.

    delta-rs shortens the log whenever it compacts or checkpoints. It goes by the table's retention,
    and knows neither `keep` nor the streams. `logs` are the files that may go.
    """
    oldest = _now() - retention.delta_log
    if set(_files_before_checkpoint(log, oldest, None)) <= set(logs):
        return permission
    why = permission.why or LOG_AT_RISK
    return replace(permission, compact=False, checkpoint=False, why=why)


def _checkpoint_due(log: Sequence[FileEntry], version: int) -> int | None:
    """Return `version` if the Delta log's last checkpoint is ten or more behind it; else None."""
    last = max(
        (int(x.name[:20]) for x in log if _OF_VERSION.match(x.name) and ".checkpoint." in x.name),
        default=0,
    )
    return version if version - last >= _COMMITS_A_CHECKPOINT else None


def _now() -> datetime:
    return datetime.now(UTC)
