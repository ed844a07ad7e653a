"""What a lake's backend can tell about a table, and do to it, apart from reading and writing rows.

delta-rs sees a table's log and files. Spark shows only what its SQL offers, so `SparkBackend` is
the common minimum and `DeltaRsBackend` adds to it. `Lake` chooses the writer of rows per table
(`local_writes` or `spark_writes`), because a local table can have features that need Spark.
"""

from dataclasses import dataclass
from typing import ClassVar

from deltalake.exceptions import DeltaError
from pyspark.sql import SparkSession

from clwl_spark.filesystem.locations import is_uri
from clwl_spark.store.commits import mark_transaction, unwritable
from clwl_spark.store.creation import delta_table, has_log
from clwl_spark.store.local_reads import active_files, new_files
from clwl_spark.store.maintenance import compact_in_passing
from clwl_spark.store.protocol import (
    NO_TRANSACTION,
    Transaction,
    is_odd_place,
    newest_transaction,
    opened,
    unknown_features,
)
from clwl_spark.store.spark_tables import TableNames, load_if_there, table_detail
from clwl_spark.tables import TABLES

# ruff: noqa: ARG002  (Spark's answers often do not depend on the arguments)


@dataclass(frozen=True)
class SparkBackend:
    """Tables that only Spark reaches: in a catalog, an object store, or through Spark Connect.

    Attributes:
        place: the lake.
        shows_transactions: `newest_transaction` is reliable, and `mark` works.
        shows_files: this process can list a commit's data files, and read them.
    """

    place: TableNames
    shows_transactions: ClassVar[bool] = False
    shows_files: ClassVar[bool] = False

    def has_table(self, table: str) -> bool:
        """Whether a table exists. One in a folder need not be readable."""
        return load_if_there(self.place, table) is not None

    def identity(self, table: str) -> tuple[str, int] | None:
        """Return Delta's ID of a table, and its newest version; None if its log is unreadable."""
        detail = table_detail(self.place.spark, self.place.sql_name(table))
        return detail.id, self.place.version(table)

    def newest_transaction(self, table: str, application: str) -> int:
        """Return an application's newest transaction version; NO_TRANSACTION if none is known."""
        return NO_TRANSACTION

    def mark(self, table: str, transaction: Transaction) -> None:
        """Commit a transaction without rows, if it could be read back."""

    def appended_files(self, table: str, after: int, upto: int) -> list[tuple[str, int]]:
        """Return the known (path, rows) appended between two versions; -1 = from the start."""
        return []

    def takes_files(self, table: str) -> bool:
        """Whether Parquet files in the table's folder can be committed with `Lake.add_files`."""
        return False

    def unknown_features(self, table: str) -> list[str]:
        """Return the features that keep this backend from rewriting a table's files."""
        return []

    def compact_small_files(self, table: str) -> None:
        """Compact a table that gets a row at a time, if that needs no Spark job."""

    def session_for(self, folder: str) -> SparkSession | None:
        """Return the session that reads a checkpoint folder; None if this process reads it."""
        return self.place.spark


@dataclass(frozen=True)
class DeltaRsBackend(SparkBackend):
    """Tables whose logs and files this process reads."""

    shows_transactions: ClassVar[bool] = True
    shows_files: ClassVar[bool] = True

    def has_table(self, table: str) -> bool:
        """Look for the log."""
        return has_log(self.place.path(table))

    def identity(self, table: str) -> tuple[str, int] | None:
        """Read it from the log."""
        try:
            return identity_of(self.place.path(table))
        except (DeltaError, OSError):
            return None

    def newest_transaction(self, table: str, application: str) -> int:
        """Read it from the log, even if it has expired."""
        folder = self.place.path(table)
        delta = opened(folder)
        return NO_TRANSACTION if delta is None else newest_transaction(folder, delta, application)

    def mark(self, table: str, transaction: Transaction) -> None:
        """Write an empty commit."""
        mark_transaction(self.place.path(table), transaction.application, transaction.version)

    def appended_files(self, table: str, after: int, upto: int) -> list[tuple[str, int]]:
        """Read them from the log."""
        if after < 0:
            return active_files(self.place.path(table), upto) or []
        added = new_files(self.place.path(table), after, upto)
        return [] if added is None else added.appended

    def takes_files(self, table: str) -> bool:
        """Check the table's protocol, constraints and partitions."""
        folder = self.place.path(table)
        return not is_odd_place(folder) and not unwritable(folder, TABLES[table])

    def unknown_features(self, table: str) -> list[str]:
        """Check the table's protocol."""
        delta = opened(self.place.path(table))
        return [] if delta is None else unknown_features(delta)

    def compact_small_files(self, table: str) -> None:
        """Compact once there are enough small files."""
        compact_in_passing(self.place.path(table))

    def session_for(self, folder: str) -> SparkSession | None:
        """Only a URI needs Spark."""
        return self.place.spark if is_uri(folder) else None


def identity_of(folder: str) -> tuple[str, int] | None:
    """Return the ID and newest version of the table in a folder; None if there is no table."""
    if not has_log(folder):
        return None
    table = opened(folder) or delta_table(folder)
    return str(table.metadata().id), int(table.version())
