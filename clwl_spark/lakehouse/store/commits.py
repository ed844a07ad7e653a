"""Add data files that were written without Spark to a Delta table, in one commit."""

import json
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

from deltalake import DeltaTable
from deltalake.transaction import AddAction, RemoveAction

from clwl_spark.errors import InputError
from clwl_spark.lakehouse.store.creation import CONSTRAINT, declared_properties, delta_table
from clwl_spark.lakehouse.store.local_writes import CommitOptions, commit
from clwl_spark.lakehouse.store.maintenance import period_removal
from clwl_spark.lakehouse.store.periods import Period
from clwl_spark.lakehouse.store.protocol import (
    column_types,
    open_table,
    open_to_write,
    partitions_among,
    unreadable_features,
    unwritable_features,
)
from clwl_spark.spark.filesystem.files import delete_file, parquet_file
from clwl_spark.spark.filesystem.locations import base_name, join_path
from clwl_spark.tables import Table
from clwl_spark.tables.require import wrong_columns

_CONFLICTS_WHEN_REPLACING: Final = 3


@dataclass(frozen=True, slots=True)
class DataFile:
    """A Parquet file in a table's folder, with its size in bytes and its statistics for the log."""

    name: str
    size: int
    statistics: dict[str, Any]


def why_unreadable(folder: str, table: Table) -> str:
    """Return why a Delta table's Parquet files cannot be read without Spark; '' if they can."""
    delta = open_table(folder)
    if delta is None:
        return f"{folder} is not a table in a local folder"
    # The values of a partition column are only in the log, so the files would lack them.
    if partitions := partitions_among(delta, table.names):
        return f"{table.name} is partitioned by {partitions[0]}"
    if mistyped := wrong_columns(column_types(delta), table):
        return f"{table.name} has other types in {', '.join(mistyped)}"
    features = unreadable_features(delta)
    return f"{table.name} needs a Delta reader that supports {features[0]}" if features else ""


def why_unwritable(folder: str, table: Table) -> str:
    """Return why ready-made Parquet files cannot be committed to a Delta table; '' if they can."""
    delta = open_table(folder)
    if delta is None:
        return f"{folder} is not a table in a local folder"
    return next((f"{table.name} {reason}" for reason in _obstacles(delta, table)), "")


def _obstacles(delta: DeltaTable, table: Table) -> Iterator[str]:
    for name in delta.metadata().partition_columns:
        yield f"is partitioned by {name}"
    actual_types = column_types(delta)
    mistyped = [
        column.name
        for column in table.columns
        # A table may lack the optional columns, which are added later.
        if (column.name in actual_types or not column.optional)
        and actual_types.get(column.name) != column.type
    ]
    if mistyped:
        yield f"has other types in {', '.join(mistyped)}"
    # Our files have no values for the columns that a user added.
    fields = delta.schema().fields
    extra = [field.name for field in fields if field.name not in table.names and not field.nullable]
    if extra:
        yield f"has additional NOT NULL columns: {', '.join(extra)}"
    # Nothing checks the rows of ready-made files. Routing writes only values that our own CHECKs
    # allow, but they may break a user's.
    for name in delta.metadata().configuration:
        if name.startswith(CONSTRAINT) and name not in declared_properties(table):
            yield f"has the constraint {name}"
    for field in fields:
        if "delta.invariants" in field.metadata:
            yield f"has an invariant on {field.name}"
    for feature in unwritable_features(delta):
        yield f"needs a Delta writer that supports {feature}"


def commit_files(
    folder: str,
    files: Sequence[DataFile],
    application: str,
    version: int,
    replacing: Period | None = None,
) -> None:
    """Commit Parquet files to a Delta table as one idempotent write (txnAppId, txnVersion).

    Nothing happens if the table has the transaction, for example from another machine that resumed
    the same batch. If it arrives meanwhile, delta-rs rejects the commit. The same commit deletes
    the rows of the period `replacing`.

    Raises:
        InputError: a file has a null in a NOT NULL column. The files are deleted.
        OtherWriterError: another writer changed the table meanwhile, other than by appending.
    """
    now_millis = int(time.time() * 1000)
    added = [
        AddAction(
            path=file.name,
            size=file.size,
            partition_values={},
            modification_time=now_millis,
            data_change=True,
            stats=json.dumps(file.statistics),
        )
        for file in files
    ]

    def open_newest() -> DeltaTable:
        # If the table cannot be opened, `delta_table` raises the reason.
        return open_to_write(folder) or delta_table(folder)

    def append(delta: DeltaTable, options: CommitOptions) -> None:
        _enforce_not_null(folder, delta, files)
        actions: list[AddAction | RemoveAction] = list(added)
        if replacing is not None:
            # This removes the files with rows of that period, and adds their other rows as new
            # files.
            actions += period_removal(folder, delta, replacing)
            # In any later version, a compaction may have moved the old rows to other files.
            options["commit_properties"].max_commit_retries = 0
        delta.create_write_transaction(actions, "append", delta.schema(), **options)

    # A replacement commits only as the very next version, so it needs retries of its own.
    conflicts = 0 if replacing is None else _CONFLICTS_WHEN_REPLACING
    commit(folder, open_newest, append, once=(application, version), conflicts=conflicts)


def mark_transaction(folder: str, application: str, version: int) -> None:
    """Record an idempotent write's ID (txnAppId, txnVersion) in an empty Delta commit."""
    commit_files(folder, [], application, version)


def _enforce_not_null(folder: str, delta: DeltaTable, files: Sequence[DataFile]) -> None:
    """Delete new Parquet files and raise if they break a NOT NULL, which delta-rs ignores."""
    required = [field.name for field in delta.schema().fields if not field.nullable]
    if not required:
        return

    paths = [join_path(folder, file.name) for file in files]
    column = next(_columns_with_null(paths, required), None)
    if column:
        for path in paths:
            delete_file(path)
        raise InputError(
            f"cannot write to table '{base_name(folder)}': its column {column} is NOT NULL, but "
            f"the new rows have nulls in it. Run ALTER TABLE ... ALTER COLUMN {column} DROP NOT "
            "NULL, then run `clwl route` again"
        )


def _columns_with_null(paths: Sequence[str], columns: Sequence[str]) -> Iterator[str]:
    for path in paths:
        with parquet_file(path) as parquet:
            for batch in parquet.iter_batches(columns=columns):
                for name in columns:
                    if name not in batch.schema.names or batch[name].null_count:
                        yield name
