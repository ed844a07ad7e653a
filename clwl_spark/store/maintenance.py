"""Compact and vacuum Delta tables without Spark."""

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
    answers,
    copy_into,
    delete_file,
    files_in,
    is_file,
    parquet_source,
    read_text,
    size_of,
    unfinished_in,
)
from clwl_spark.filesystem.locations import is_store, is_uri, joined, name_of
from clwl_spark.spark.machine import TemporaryFolder
from clwl_spark.store.creation import LOG, LOG_RETENTION, Retention, delta_table, retention_of
from clwl_spark.store.delta_log import COMMIT_FILE, COMPACTION, actions_of
from clwl_spark.store.local_reads import commit_actions
from clwl_spark.store.local_writes import CommitOptions, commit
from clwl_spark.store.periods import Period
from clwl_spark.store.protocol import (
    FEW_VALUES,
    add_actions,
    files_reaching,
    is_odd_place,
    most_values,
    opened,
    unknown_features,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import DAY

# MERGED compaction:
# Many small files of a Delta table become few, with the same rows, whoever else writes to it.
#
# delta-rs writes the files and their statistics, but its own compaction is not used. Before 1.7 it
# commits although somebody else has compacted the same files meanwhile: each row is there twice.
# From
# 1.7 on its files say that texts are views, in which Arrow's datasets cannot look for a text.
#
# Source: "Delta Transaction Log Protocol": add and remove, `dataChange`.


_TARGET_SIZE: Final = ("delta.targetFileSize", 100 * 2**20)
"""Bytes of a file that compaction makes, and up to which it takes one: delta-rs' own default."""
_UNESCAPED: Final = "!$&'()+,/:;=@"
"""Punctuation that delta-rs does not escape when it writes a path to the log."""
_CONFLICTS: Final = 8
_NO_LIMIT: Final = 2**50
_AT_A_TIME: Final = 10
_BATCH_ROWS: Final = 2**16
_BUSY_DAY_ROWS: Final = 50_000
_ENOUGH_ROWS: Final = 1_000
"""A file of so many is left alone by `compact_in_passing`, which so never has much to write."""

File = dict[str, Any]
"""A row of `add_actions`."""


def small_neighbours(table: DeltaTable, enough_rows: int = _NO_LIMIT) -> list[list[File]]:
    """The files that become one each: small ones of a partition, as they came, while they fit."""
    name, default = _TARGET_SIZE
    given = table.metadata().configuration.get(name, "")
    target = int(given) if given.isdecimal() else default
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
    """Return the UTC day of each file's first put, or null if that day has few rows.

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
    """Whether delta-rs would remove a file under the same spelling that it was added with.

    Readers match an add and a remove by their text, so another spelling would double the rows.

    Args:
        path: as the log spells it.
        name: the same without escapes.
    """
    is_relative = not is_uri(name) and {"", ".", ".."}.isdisjoint(name.split("/"))
    return is_relative and quote(name, safe=_UNESCAPED) == path


def compact_in_passing(folder: str) -> None:
    """Keep the files few of a table that gets a row at a time, and is read each time.

    What cannot be done now is left to the next call: no row depends on it.
    """
    table = opened(folder)
    if table is None or is_odd_place(folder) or unknown_features(table):
        return
    if groups := [x for x in small_neighbours(table, _ENOUGH_ROWS) if len(x) >= _AT_A_TIME]:
        try:
            compact(folder, table, groups)
        except (ClwlError, DeltaError, OSError) as error:
            why = (
                f"the table's small files could not be compacted ({error}). No data is lost, "
                "and clwl will try again later"
            )
            structlog.get_logger().warning("not compacted", table=name_of(folder), why=why)


def compact(folder: str, table: DeltaTable, groups: Sequence[Sequence[File]]) -> None:
    """Replace each group of files by one, in one commit; appends of others may come before it.

    Args:
        folder: of the table.
        table: a version of it whose features delta-rs knows.
        groups: `small_neighbours` of that version.

    Raises:
        OtherWriterError: somebody else has taken one of the files away, or is always faster.
        DeltaError: a file cannot be read, or spells a column of the table in another case.
        StorageError: the store does not answer, or refuses.
    """
    now = int(time.time() * 1000)
    added: list[AddAction] = []
    removed: list[RemoveAction] = []
    for group in groups:
        new_files = _rewritten(folder, table, group)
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
        given = options["commit_properties"]
        metadata = {**(given.custom_metadata or {}), "userMetadata": COMPACTION}
        # Only as the very next version: of no other is it known that it has the files.
        options["commit_properties"] = CommitProperties(metadata, max_commit_retries=0)
        parts = newest.metadata().partition_columns
        actions: list[AddAction | RemoveAction] = [*added, *removed]
        newest.create_write_transaction(actions, "append", newest.schema(), parts, **options)

    try:
        commit(folder, lambda: delta_table(folder), swap, conflicts=_CONFLICTS)
    except OtherWriterError:
        for file in added:
            delete_file(joined(folder, file.path))
        raise


def removal_of(folder: str, table: DeltaTable, period: Period) -> list[AddAction | RemoveAction]:
    """Return the actions that delete a period from an unpartitioned table.

    Only files that also have other rows are rewritten, a batch at a time.
    """
    schema, now = pa.schema(table.schema().to_arrow()), int(time.time() * 1000)
    keys = pa.schema(map(schema.field, period.columns))
    actions: list[AddAction | RemoveAction] = []
    for file in files_reaching(table, period.at_least).to_pylist():
        batches = _batches(_at_hand(joined(folder, file["name"])), file, keys, _BATCH_ROWS)
        inside = pa.chunked_array(map(period.mask, batches), pa.bool_())
        if not pc.any(inside).as_py():
            continue
        if not is_removable(file["path"], file["name"]):
            raise EngineError(
                f"cannot replace the file {file['path']} of table {name_of(folder)}, because of "
                "its name. Run OPTIMIZE on the table with Spark, then run the command again"
            )
        actions.append(RemoveAction(file["name"], True, now, file["size_bytes"], {}))
        if not pc.all(inside).as_py():
            kept = _rewritten(folder, table, [file], without=period)
            actions += [replace(x, data_change=True) for x in kept]
    return actions


def _rewritten(
    folder: str, table: DeltaTable, group: Sequence[File], without: Period | None = None
) -> list[AddAction]:
    """The rows of files as one in the table's folder, by way of a table in a temporary one."""
    schema, metadata = pa.schema(table.schema().to_arrow()), table.metadata()
    skipping = {x: y for x, y in metadata.configuration.items() if "dataSkipping" in x}
    failures: list[str] = []
    # What reads Azure's and Google's stores cannot run while delta-rs waits for rows.
    sources = [_at_hand(joined(folder, x["name"])) for x in group]
    at_a_time = _rows_at_a_time(sources)

    def batches() -> Iterator[pa.RecordBatch]:
        for file, source in zip(group, sources, strict=True):
            try:
                for rows in _batches(source, file, schema, at_a_time or _BATCH_ROWS):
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
        return [_copy_in(scratch.path, folder, x) for x in adds]


def _rows_at_a_time(sources: Sequence[str | pa.Buffer]) -> int | None:
    """Rows of a row group, which is read whole for one of them; None = lists are not long."""
    width = 1
    for source in sources:
        with suppress(OSError, pa.ArrowException):  # it is told when its rows are read
            file = pq.read_metadata(source)
            width = max(width, most_values(file) // max(file.num_rows, 1))
    return max(FEW_VALUES // width, 1) if width * _BATCH_ROWS > FEW_VALUES else None


def _at_hand(file: str) -> str | pa.Buffer:
    """A file of this machine as it is; of a store its bytes, which a group has few enough of."""
    if not is_store(file):
        return file
    with answers(file), parquet_source(file) as source:
        return pa.py_buffer(source.read())


def _batches(
    source: str | pa.Buffer, file: File, schema: pa.Schema, rows: int
) -> Iterator[pa.RecordBatch]:
    """A file's rows in the table's columns; those that it lacks are its partition's, or null."""
    # Spark writes moments as INT96, whose range Arrow's nanoseconds do not have.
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


def _copy_in(scratch: Path, folder: str, add: File) -> AddAction:
    """Copy a file that a temporary table has got into a table's folder."""
    name = add["path"].rpartition("/")[2]
    copy_into(folder, next(scratch.rglob(name)))
    when = add["modificationTime"]
    return AddAction(name, add["size"], add["partitionValues"], when, False, add["stats"])


# MERGED upkeep:
# A Delta table in a folder or an object store, kept small: compaction, vacuum, checkpoint, log.
#
# delta-rs writes checkpoints and says which files no version needs. They are deleted here:
# so a dry run knows them all, the table gets no commit for it, and files stay that a version within
# `keep` has although a checkpoint of the log has forgotten when they were removed.
#
# Source: "Delta Transaction Log Protocol": checkpoints, metadata clean-up, change data files.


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
    """What may be done to a table now.

    Attributes:
        compact: many small files may become few.
        vacuum: files may be deleted that no version of the last `keep` needs.
        checkpoint: the log may get a checkpoint.
        log_from: log files of this version and later ones stay, somebody reads on from there;
            None = nobody does.
        why: a sentence, where not everything may be done.
    """

    compact: bool = True
    vacuum: bool = True
    checkpoint: bool = True
    log_from: int | None = None
    why: str = ""


@dataclass(frozen=True, slots=True)
class TableUpkeep:
    """What was done to a table, or would be; None = only the table's own engine knows.

    Attributes:
        table: its name.
        files_before: data files of the newest version.
        files_after: those of the version after compaction.
        files_deleted: data files that no version needed any more.
        orphans: those of them that no version ever had: a killed writer left them.
        log_files_deleted: commits and checkpoints that time travel needs no more.
        bytes_freed: by what was deleted.
        log_checkpoint: version of the checkpoint that the log got; None = it needs no new one.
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
    """Compact a table, delete what no version of the last `keep` needs, and shorten its log.

    Args:
        folder: of the Delta table; delta-rs knows all of its features.
        permission: what may be done.
        keep: how long deleted files and log files stay; longer where the table's properties say so.
        dry_run: change nothing, and say what would be done.

    Raises:
        DeltaError: the table is damaged.
        OSError: a file cannot be deleted.
        StorageError: the store does not answer, or refuses.
    """
    table = delta_table(folder)
    log = files_in(joined(folder, LOG))
    retention = retention_of(table.metadata().configuration, keep)
    gone, orphans = _unneeded(folder, table, log, retention.files) if permission.vacuum else ([], 0)
    logs = _expired(log, retention.log, permission.log_from) if permission.vacuum else []
    freed = sum(map(size_of, gone)) + sum(x.size for x in logs)
    allowed = _while_the_log_is_kept(retention, log, permission, logs)
    before = len(add_actions(table))
    after, note = _compacted(folder, table, dry_run=dry_run) if allowed.compact else (before, "")
    version = table.version() + int(dry_run and after != before)
    checkpoint = _checkpoint_due(log, version) if allowed.checkpoint else None
    if not dry_run:
        if checkpoint is not None:
            table.create_checkpoint()
        for file in (*gone, *(x.place for x in logs)):
            delete_file(file)
    return TableUpkeep(
        name_of(folder),
        before,
        after,
        len(gone),
        orphans,
        len(logs),
        freed,
        checkpoint,
        allowed.why or note,
    )


def _expired(log: Sequence[FileEntry], keep: timedelta, log_from: int | None) -> list[FileEntry]:
    """Files of the log that no version within `keep`, and nobody who reads on, needs.

    All versions from a checkpoint on can be built again, so commits before one that is itself
    older than `keep` may go; and so may commits of killed writers that never got their name.

    Args:
        log: the files of the log.
        keep: how long commits stay.
        log_from: as in `Permission`.
    """
    oldest = _now() - keep
    unnamed = [x for x in log if x.name.endswith(".tmp") and x.changed_at <= oldest]
    return [*_before_checkpoint(log, oldest, log_from), *unnamed]


def _before_checkpoint(
    log: Sequence[FileEntry], oldest: datetime, log_from: int | None
) -> list[FileEntry]:
    """Log files older than a moment, and than the last checkpoint before that moment."""
    files = [x for x in log if _OF_VERSION.match(x.name)]
    expired = {x: int(x.name[:20]) for x in files if x.changed_at <= oldest}
    checkpoints = [
        version
        for x, version in expired.items()
        if _CHECKPOINT.fullmatch(x.name) and (log_from is None or version < log_from)
    ]
    first = max(checkpoints, default=0)
    return [x for x, version in expired.items() if version < first]


def _compacted(folder: str, table: DeltaTable, *, dry_run: bool) -> tuple[int, str]:
    """Compact a table; its data files then, and why it was not done if it was not."""
    groups, files = small_neighbours(table), add_actions(table)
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


def _unneeded(
    folder: str, table: DeltaTable, log: Sequence[FileEntry], retention: timedelta
) -> tuple[list[str], int]:
    """Data files that no version within `retention` needs, and how many no version ever had."""
    candidates = [x for x in _vacuumed(table, retention, full=True) if x.endswith(".parquet")]
    candidates += [x.name for x in unfinished_in(folder) if x.changed_at <= _now() - retention]
    if not candidates:
        return [], 0
    named, removed_since = _in_log(log, _now() - retention)
    # delta-rs takes a live file for an orphan if the log spells its path differently.
    needed = {*removed_since, *map(_listed_name, add_actions(table)["path"].to_pylist())}
    unneeded = (x for x in candidates if needed.isdisjoint((x, name_of(x))))
    gone = [x for x in unneeded if is_file(joined(folder, x))]
    named |= set(_vacuumed(table, retention, full=False))
    orphans = [x for x in gone if x not in named and not x.startswith(_FEED)]
    return [joined(folder, x) for x in gone], len(orphans)


def _vacuumed(table: DeltaTable, keep: timedelta, *, full: bool) -> list[str]:
    """What delta-rs would delete: of all files, or of those that the log says were removed."""
    hours = math.ceil(keep / timedelta(hours=1))
    return table.vacuum(hours, dry_run=True, enforce_retention_duration=False, full=full)


def _in_log(log: Sequence[FileEntry], since: datetime) -> tuple[set[str], set[str]]:
    """Files that the log's commits name; those that commits since a moment have removed."""
    named: set[str] = set()
    removed: set[str] = set()
    for log_file in (x for x in log if COMMIT_FILE.fullmatch(x.name)):
        is_young = log_file.changed_at > since
        for kind, path in _paths(read_text(log_file.place)):
            named.add(path)
            if kind == "remove" and is_young:
                removed.add(path)
    return named, removed


def _paths(commit: str) -> Iterator[tuple[str, str]]:
    """(action, file) of a commit's text."""
    for actions in actions_of(commit):
        for kind in ("add", "remove", "cdc"):
            if action := actions.get(kind):
                yield kind, _listed_name(action["path"])


def _listed_name(path: str) -> str:
    """Convert a path in the log to the name that a listing of the table's folder would show.

    An absolute path may reach the folder by a link or another scheme, so only its last part is
    returned. That protects every file of that name.
    """
    name = posixpath.normpath(unquote(path))
    return name_of(name) if is_uri(path) or name.startswith(("/", "../")) else name


def _while_the_log_is_kept(
    retention: Retention,
    log: Sequence[FileEntry],
    permission: Permission,
    logs: Sequence[FileEntry],
) -> Permission:
    """What may be done by delta-rs, which shortens the log whenever it commits or checkpoints.

    It goes by the table's own retention, and knows neither `keep` nor who reads on.

    Args:
        retention: of the table.
        log: the files of its log.
        permission: what may be done as far as rows and files go.
        logs: files of the log that may go.
    """
    oldest = _now() - retention.delta_log
    if set(_before_checkpoint(log, oldest, None)) <= set(logs):
        return permission
    why = permission.why or LOG_AT_RISK
    return replace(permission, compact=False, checkpoint=False, why=why)


def _checkpoint_due(log: Sequence[FileEntry], version: int) -> int | None:
    """The version, if the log should get a checkpoint of it; else None."""
    last = max(
        (int(x.name[:20]) for x in log if _OF_VERSION.match(x.name) and ".checkpoint." in x.name),
        default=0,
    )
    return version if version - last >= _COMMITS_A_CHECKPOINT else None


def _now() -> datetime:
    return datetime.now(UTC)
