"""Compact and vacuum one table of a lake, with delta-rs where possible and otherwise with Spark."""

import math
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from deltalake.exceptions import DeltaError
from pyspark.errors import PySparkException

from clwl_spark.errors import InputError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.maintenance import (
    LOG_AT_RISK,
    Permission,
    TableUpkeep,
    maintain_folder,
)
from clwl_spark.lakehouse.store.retention import FILE_RETENTION, Retention, effective_retention
from clwl_spark.lakehouse.store.spark_tables import write_settings
from clwl_spark.lakehouse.store.table_copies import table_detail
from clwl_spark.spark.conf import in_one_task, interpreting, with_settings
from clwl_spark.spark.filesystem.files import as_store_error
from clwl_spark.spark.filesystem.locations import is_store

_OBEY_RETAIN: Final = {
    "spark.databricks.delta.retentionDurationCheck.enabled": "false",
    "spark.databricks.delta.vacuum.retentionWindowIgnore.enabled": "false",
}
"""Newer versions of Delta ignore RETAIN. A session that rejects these settings deletes later."""
_FILES_AT_RISK: Final = (
    f"no file was deleted: Spark's VACUUM keeps files only as long as {FILE_RETENTION} says (7 "
    "days by default); set that table property to at least --keep"
)
_DEFAULT_TASKS: Final = {
    "spark.sql.shuffle.partitions": 200,
    "spark.sql.sources.parallelPartitionDiscovery.parallelism": 10_000,
}
"""Spark's default numbers of tasks for VACUUM, which take half a minute on two cores."""
_MANAGED_BY_CATALOG: Final = "DELTA_UNSUPPORTED_CATALOG_MANAGED_TABLE_OPERATION"
_CLEAN_VERSION: Final = "vacuumed "
"""With a table's name, the lake's property for its version that needs no VACUUM any more."""
_RETAIN_ROUNDING_MILLIS: Final = 3_600_000
_FILES_PER_TASK: Final = 1_000
_IS_FILE: Final = r"path RLIKE '[.][a-z]+$'"
"""VACUUM also lists the folder of change data, even if all of its files stay."""


def maintain_table(
    lake: Lake, table: str, allowed: Permission, keep: timedelta, *, dry_run: bool
) -> TableUpkeep:
    """Compact and vacuum a table, or skip it with a note if it needs Spark and there is none."""
    lake.require_turn()
    folder = lake.path(table)
    spark_only_features = lake.backend.unknown_features(table)
    # delta-rs does the work if this process can read the table's files and knows all its features.
    if lake.backend.shows_files and not spark_only_features:
        with _explaining_damage(lake, folder):
            return maintain_folder(folder, allowed, keep, dry_run=dry_run)

    name = Path(folder).name
    if lake.is_embedded:
        features = ", ".join(spark_only_features)
        note = f"skipped: it has {features}, which only Spark can maintain; use --engine spark"
        return TableUpkeep(name, files_before=None, files_after=None, note=note)
    upkeep = maintain_by_spark(lake, table, allowed, keep, dry_run=dry_run)
    return replace(upkeep, table=name)


@contextmanager
def _explaining_damage(lake: Lake, folder: str) -> Iterator[None]:
    """Turn errors of an object store or a damaged Delta table into ones that state the fix."""
    try:
        yield
    except (DeltaError, OSError) as error:
        if is_store(folder) and (storage_error := as_store_error(folder, error)):
            raise storage_error from None
        if isinstance(error, OSError):  # The file system failed, which is no sign of damage.
            raise
        reason = " ".join(str(error).split())
        raise InputError(
            f"table '{Path(folder).name}' in lake {lake.root} is damaged ({reason}): "
            "restore its files, or delete the table and rerun the command that wrote it"
        ) from error


def maintain_by_spark(
    lake: Lake, table: str, permission: Permission, keep: timedelta, *, dry_run: bool
) -> TableUpkeep:
    """Run OPTIMIZE and VACUUM on a table, unless its catalog manages it.

    Delta itself checkpoints and cleans the log with every tenth commit. Spark reports neither what
    compaction would do nor the size of what it deletes.
    """
    try:
        return _optimize_and_vacuum(lake, table, permission, keep, dry_run=dry_run)
    except PySparkException as error:
        if _MANAGED_BY_CATALOG not in str(error):
            raise
    file_count = table_detail(lake.spark, lake.sql_name(table)).numFiles
    note = "skipped: its catalog does not allow clients to maintain it"
    return TableUpkeep(table, files_before=file_count, files_after=file_count, note=note)


def _optimize_and_vacuum(
    lake: Lake, table: str, permission: Permission, keep: timedelta, *, dry_run: bool
) -> TableUpkeep:
    """Run OPTIMIZE and VACUUM as far as they are allowed, and report what they did."""
    name = lake.sql_name(table)
    files_before = _file_count(lake, table)
    retention = effective_retention(lake.properties(table), keep)
    permission = _within_retention(lake, name, permission, retention)

    files_after: int | None = files_before
    compacts = permission.compact and files_before > 1
    if compacts and dry_run:
        files_after = None
    elif compacts:
        with write_settings(lake.spark), in_one_task(lake.spark, when=lake.is_small(table)):
            lake.spark.sql(f"OPTIMIZE {name}").collect()
        files_after = _file_count(lake, table)
    files_deleted = 0
    if permission.vacuum:
        files_deleted = _vacuum_if_needed(lake, table, retention, files_before, dry_run=dry_run)

    # Spark names the files that it deletes, but neither their sizes nor which are orphans.
    unknown_unless_zero = None if files_deleted else 0
    return TableUpkeep(
        table=table,
        files_before=files_before,
        files_after=files_after,
        files_deleted=files_deleted,
        orphans=unknown_unless_zero,
        log_files_deleted=None,
        bytes_freed=unknown_unless_zero,
        note=permission.why,
    )


def _file_count(lake: Lake, table: str) -> int:
    size = lake.backend.size(table)
    return size.files if size else int(table_detail(lake.spark, lake.sql_name(table)).numFiles)


def _vacuum_if_needed(
    lake: Lake, table: str, retention: Retention, file_count: int, *, dry_run: bool
) -> int:
    """Run VACUUM, which takes six jobs or more, unless it is known to find nothing.

    A file that a killed writer leaves in a table without later commits stays until the next one.
    """
    name = lake.sql_name(table)
    copy = lake.backend.copy(table)
    if copy is None:
        return _vacuum(lake, name, retention, file_count, dry_run=dry_run)
    version = copy.version
    keeps_from = (datetime.now(UTC) - retention.files).timestamp() * 1000
    is_younger = version.created_millis is not None and version.created_millis > keeps_from
    clean_version = f"{version.table_id} {version.number} {version.millis}"
    if is_younger or lake.read_property(_CLEAN_VERSION + table) == clean_version:
        return 0

    files_deleted = _vacuum(lake, name, retention, file_count, dry_run=dry_run)
    # If all that the commits have removed was old enough to go, nothing is left for a later run.
    if not (dry_run or files_deleted) and version.millis < keeps_from - _RETAIN_ROUNDING_MILLIS:
        lake.write_property(_CLEAN_VERSION + table, clean_version)
    return files_deleted


def _vacuum(lake: Lake, name: str, retention: Retention, file_count: int, *, dry_run: bool) -> int:
    """Run VACUUM on a table of `file_count` files, and return how many files it deletes."""
    # Spark's default numbers of tasks are far too high for a table with few files.
    tasks_needed = 1 + file_count // _FILES_PER_TASK
    task_settings = {
        setting: str(min(tasks_needed, default)) for setting, default in _DEFAULT_TASKS.items()
    }
    statement = f"VACUUM {name}"
    if retention.files != retention.delta_files:  # Without RETAIN, Spark uses the latter.
        hours = math.ceil(retention.files / timedelta(hours=1))
        statement += f" RETAIN {hours} HOURS"

    with with_settings(lake.spark, _OBEY_RETAIN | task_settings), interpreting(lake.spark):
        # Only a dry run lists the files.
        unneeded_count = lake.spark.sql(f"{statement} DRY RUN").where(_IS_FILE).count()
        if unneeded_count and not dry_run:
            lake.spark.sql(statement).collect()
    return unneeded_count


def _within_retention(
    lake: Lake, name: str, permission: Permission, retention: Retention
) -> Permission:
    """Return the allowed table maintenance, minus an OPTIMIZE or VACUUM that is unsafe on Spark.

    It is unsafe if it would delete commits or files that are still within `retention`.
    """
    # OPTIMIZE and VACUUM commit, and a commit that gets a checkpoint cleans up the log.
    will_commit = permission.compact or permission.vacuum
    if will_commit and _cleanup_deletes_needed_commits(lake, name, retention):
        return Permission(compact=False, vacuum=False, why=permission.why or LOG_AT_RISK)

    # A longer RETAIN does not help: Spark's snapshot has already forgotten older removals.
    is_safe = retention.delta_files is not None and retention.files <= retention.delta_files
    if permission.vacuum and not is_safe:
        return replace(permission, vacuum=False, why=permission.why or _FILES_AT_RISK)
    return permission


def _cleanup_deletes_needed_commits(lake: Lake, name: str, retention: Retention) -> bool:
    """Return whether Delta's own clean-up of the log could delete commits within `retention`."""
    if retention.log <= retention.delta_log:
        return False
    commits = lake.spark.sql(f"DESCRIBE HISTORY {name}").select("timestamp").collect()
    oldest_commit: datetime = min(commit["timestamp"].astimezone(UTC) for commit in commits)
    return oldest_commit <= datetime.now(UTC) - retention.delta_log
