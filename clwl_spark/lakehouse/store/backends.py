"""The two back ends of a lake, with their capabilities and the operations that differ.

delta-rs sees a table's log and files. Spark shows only what its SQL offers, so `SparkBackend` is
the common minimum and `DeltaRsBackend` adds to it. `Lake` chooses the writer of rows per table
(`local_writes` or `spark_tables`), because a local table can have features that need Spark.
"""

from collections.abc import Callable, Hashable
from dataclasses import dataclass
from typing import ClassVar, Final, NamedTuple, TypeVar

from deltalake import DeltaTable
from deltalake.exceptions import DeltaError
from pyspark.sql import SparkSession

from clwl_spark.lakehouse.store import local_reads
from clwl_spark.lakehouse.store.commits import mark_transaction, why_unwritable
from clwl_spark.lakehouse.store.creation import delta_table, has_log
from clwl_spark.lakehouse.store.looks import seen_answer
from clwl_spark.lakehouse.store.maintenance import compact_in_passing
from clwl_spark.lakehouse.store.mirror import Mirror, open_mirror
from clwl_spark.lakehouse.store.protocol import (
    NO_TRANSACTION,
    Transaction,
    add_actions,
    has_unsafe_name,
    log_state,
    newest_transaction,
    open_table,
    unknown_features,
)
from clwl_spark.lakehouse.store.spark_tables import (
    TableNames,
    compact_by_spark,
    has_transaction_by_spark,
    is_only_appended_by_spark,
    load_if_exists,
)
from clwl_spark.lakehouse.store.table_access import AccessedPaths
from clwl_spark.lakehouse.store.table_copies import (
    TableCopy,
    current_copy,
    is_still_missing,
    table_detail,
)
from clwl_spark.spark.embedded import is_embedded
from clwl_spark.spark.filesystem.locations import is_store, is_uri
from clwl_spark.tables import TABLES

# ruff: noqa: ARG002  (Spark's answers often do not depend on the arguments)

_Answer = TypeVar("_Answer")

_FILES_TO_COMPACT: Final = 24
_SMALL_FILE_BYTES: Final = 2**16


class TableSize(NamedTuple):
    """The number of a table's data files, and their size together."""

    files: int
    total_bytes: int


@dataclass(frozen=True)
class SparkBackend:
    """Tables that only Spark reaches: in a catalog, an object store, or through Spark Connect.

    Attributes:
        shows_transactions: `newest_transaction` is reliable, and `mark` works.
        shows_files: this process can list a commit's data files, and read them.
        needs_jobs: even the smallest write is a Spark job, so callers combine them.
    """

    lake: TableNames
    shows_transactions: ClassVar[bool] = False
    shows_files: ClassVar[bool] = False
    needs_jobs: ClassVar[bool] = True

    def look(self, table: str, question: str, ask: Callable[[], _Answer]) -> _Answer:
        """Ask the catalog about a table, unless the job has done so since `look_again`."""
        # Spark's streams read what other programs append at any time, so it must be seen at once.
        if table not in TABLES or TABLES[table].by_anyone:
            return ask()
        return seen_answer((self.lake.root, self.lake.name_of(table), question), ask)

    def mirror(self, table: str) -> Mirror | None:
        """Return the driver's copy of a table's newest version, if it can have one."""
        return self.look(table, "mirror", lambda: open_mirror(self.lake, table))

    def copy(self, table: str) -> TableCopy | None:
        """Return what Spark has read of a table's newest version; None if it has no versions."""
        if self.is_known_absent(table):
            return None
        name = self.lake.sql_name(table)
        return self.look(table, "copy", lambda: current_copy(self.lake.spark, name))

    def open_log(self, table: str) -> DeltaTable | None:
        """Return a table's log, only for reading; None if it is missing or needs a Spark job."""
        mirror = self.mirror(table)
        return mirror.delta if mirror else None

    def log_folder(self, table: str, first_version: int) -> str | None:
        """Return where this process can read a table's commits from a version on, if anywhere."""
        mirror = self.mirror(table)
        return mirror.log_from(first_version) if mirror else None

    def size(self, table: str) -> TableSize | None:
        """Return the number of a table's files and their bytes; None if they are unknown."""
        delta = self.open_log(table)
        if delta is not None:
            file_sizes = add_actions(delta)["size_bytes"].to_pylist()
            return TableSize(files=len(file_sizes), total_bytes=sum(file_sizes))
        # Without a readable log, Spark has to describe the table.
        copy = self.copy(table)
        size = None if copy is None else copy.size(self.lake.spark)
        return None if size is None else TableSize(*size)

    def has_table(self, table: str) -> bool:
        """Return whether a Delta table exists, even if its rows cannot be read."""
        return bool(self.mirror(table)) or self.look(
            table, "has table", lambda: load_if_exists(self.lake, table) is not None
        )

    def is_known_absent(self, table: str) -> bool:
        """Return whether a table certainly does not exist, without trying to read it."""
        name = self.lake.sql_name(table)
        return self.look(table, "absent", lambda: is_still_missing(self.lake.spark, name))

    def identity(self, table: str) -> tuple[str, int] | None:
        """Return Delta's ID of a table, and its newest version; None if it cannot be opened."""
        delta = self.open_log(table)
        if delta is not None:
            return str(delta.metadata().id), delta.version()
        # Without a readable log, ask Spark: through the table's copy, or else with DESCRIBE DETAIL.
        copy = self.copy(table)
        if copy is not None:
            return copy.version.table_id, copy.version.number
        if not self.has_table(table):
            return None
        detail = table_detail(self.lake.spark, self.lake.sql_name(table))
        return detail.id, self.lake.version(table)

    def state(self, table: str) -> Hashable:
        """Return a value that changes with each commit to a table; None if it is missing.

        It has more than the `identity`: copies of a table have its ID, and can reach the same
        version by other commits.

        Raises:
            DeltaError: the table shows no versions.
        """
        if mirror := self.mirror(table):
            return mirror.state
        if copy := self.copy(table):
            return copy.version.table_id, copy.version.number, copy.version.millis
        if self.has_table(table):
            raise DeltaError(f"table {table} shows no versions")
        return None

    def streams_from_start(self, table: str, *, is_early: bool) -> bool:
        """Return whether a stream can read the table commit by commit, from version 0.

        That starts faster than reading the table's current state, but needs a history of nothing
        but appends. Finding out can take a Spark job, so it is done only while the stream may still
        read its first batch (`is_early`).
        """
        if not (is_early or self.shows_files):
            return False
        folder = self.log_folder(table, first_version=0)
        if folder:
            return local_reads.is_only_appended(folder)
        return is_only_appended_by_spark(self.lake.spark, self.lake.sql_name(table))

    def newest_transaction(self, table: str, application: str) -> int:
        """Return NO_TRANSACTION, because Spark cannot show a Delta table's txnVersion.

        A repeated write is still safe, because Delta itself skips a transaction that it has. Use
        `probe_transaction` if the answer must be certain.
        """
        return NO_TRANSACTION

    def probe_transaction(self, table: str, transaction: Transaction) -> bool:
        """Return whether a table has recorded a transaction, or a later one of its application.

        Without a mirror, this attempts an append that adds no rows, so it needs write permission.
        """
        mirror = self.mirror(table)
        if mirror:
            version = mirror.delta.transaction_version(transaction.application)
            return version is not None and version >= transaction.version
        return has_transaction_by_spark(self.lake, TABLES[table], transaction)

    def mark(self, table: str, transaction: Transaction) -> None:
        """Record a transaction in an empty commit. Spark cannot, and does nothing."""

    def may_have_written(self, table: str, access: AccessedPaths) -> bool:
        """Return whether this process may have committed to a table.

        `access` records the tables that this process wrote. Apache Spark's commits are not recorded
        there, so with Spark the answer is always True.
        """
        return not is_embedded(self.lake.spark) or self.lake.path(table) in access.written

    def appended_files(self, table: str, after: int, upto: int) -> list[tuple[str, int]]:
        """List the (path, rows) of the files appended between two versions, if they are known."""
        return []

    def takes_files(self, table: str) -> bool:
        """Return whether ready-made Parquet files can be committed directly to a table."""
        return False

    def unknown_features(self, table: str) -> list[str]:
        """Return a table's features that this back end cannot rewrite."""
        return []

    def compact_small_files(self, table: str) -> None:
        """Compact a table of many tiny files. Larger ones stay, as OPTIMIZE would mix the days."""
        size = self.size(table) or TableSize(files=0, total_bytes=0)
        are_tiny = size.total_bytes <= size.files * _SMALL_FILE_BYTES
        if size.files >= _FILES_TO_COMPACT and are_tiny:
            compact_by_spark(self.lake.spark, self.lake.sql_name(table))

    def session_for(self, folder: str) -> SparkSession | None:
        """Return the Spark session needed to read a checkpoint folder; None if none is needed."""
        return self.lake.spark

    def can_list(self, folder: str) -> bool:
        """Return whether this process can list a checkpoint folder without Apache Spark."""
        return False


@dataclass(frozen=True)
class DeltaRsBackend(SparkBackend):
    """Tables whose logs and files this process reads."""

    shows_transactions: ClassVar[bool] = True
    shows_files: ClassVar[bool] = True
    needs_jobs: ClassVar[bool] = False

    def mirror(self, table: str) -> None:
        """Return None, because the table itself can be read."""

    def log_folder(self, table: str, first_version: int) -> str:
        return self.lake.path(table)

    def open_log(self, table: str) -> DeltaTable | None:
        return open_table(self.lake.path(table))

    def has_table(self, table: str) -> bool:
        return has_log(self.lake.path(table))

    def is_known_absent(self, table: str) -> bool:
        return local_reads.is_absent(self.lake.path(table))

    def identity(self, table: str) -> tuple[str, int] | None:
        try:
            return identity_of(self.lake.path(table))
        except (DeltaError, OSError):
            return None

    def state(self, table: str) -> Hashable:
        folder = self.lake.path(table)
        identity = identity_of(folder)
        if identity is None:
            return None
        table_id, version = identity
        return table_id, version, *log_state(folder, version)

    def newest_transaction(self, table: str, application: str) -> int:
        folder = self.lake.path(table)
        delta = open_table(folder)
        return NO_TRANSACTION if delta is None else newest_transaction(folder, delta, application)

    def probe_transaction(self, table: str, transaction: Transaction) -> bool:
        return self.newest_transaction(table, transaction.application) >= transaction.version

    def mark(self, table: str, transaction: Transaction) -> None:
        mark_transaction(self.lake.path(table), transaction.application, transaction.version)

    def appended_files(self, table: str, after: int, upto: int) -> list[tuple[str, int]]:
        added = local_reads.new_files(self.lake.path(table), after, upto)
        return [] if added is None else added.appended

    def takes_files(self, table: str) -> bool:
        folder = self.lake.path(table)
        # delta-rs misreads some characters in a folder's name. `why_unwritable` is blank if the
        # table's columns, constraints and features allow such a commit.
        return not has_unsafe_name(folder) and not why_unwritable(folder, TABLES[table])

    def unknown_features(self, table: str) -> list[str]:
        delta = self.open_log(table)
        return [] if delta is None else unknown_features(delta)

    def compact_small_files(self, table: str) -> None:
        compact_in_passing(self.lake.path(table))

    def session_for(self, folder: str) -> SparkSession | None:
        return self.lake.spark if is_uri(folder) else None

    def can_list(self, folder: str) -> bool:
        return not is_uri(folder) or (is_store(folder) and is_embedded(self.lake.spark))


def identity_of(folder: str) -> tuple[str, int] | None:
    """Return the ID and newest version of the table in a folder; None if there is no table."""
    if not has_log(folder):
        return None
    # If the table cannot be opened, `delta_table` raises the reason.
    table = open_table(folder) or delta_table(folder)
    return str(table.metadata().id), int(table.version())
