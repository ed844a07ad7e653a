"""Keep clwl from changing a user's table that has the name of one of the lake's.

A table belongs to the lake if it has the required columns of its declaration. Other programs may
create the lake's tables, so nothing more is asked, except of `messages`: any export of puts has its
few required columns. That table belongs to the lake if clwl created it, or has routed its rows.
"""

from collections.abc import Collection, Iterable
from typing import Final, Protocol
from weakref import WeakKeyDictionary

from deltalake import Field
from pyspark.sql import SparkSession
from pyspark.sql.types import StructField

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.store.backends import SparkBackend
from clwl_spark.lakehouse.store.creation import LOG
from clwl_spark.lakehouse.store.spark_tables import TableNames, load_if_exists
from clwl_spark.spark.filesystem.files import list_files, list_folders
from clwl_spark.spark.filesystem.locations import base_name, is_store
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.tables import DELTA_TABLES, LOADS, MESSAGES, OUTCOMES, SNAPSHOTS, TABLES, Table

_ACCEPTED: Final[WeakKeyDictionary[SparkSession, set[str]]] = WeakKeyDictionary()
"""The tables that only Spark reaches and that passed, so that each write need not load them."""


class _Lake(TableNames, Protocol):
    """The part of a `Lake` that these checks need; see there for each member."""

    @property
    def backend(self) -> SparkBackend: ...

    @property
    def uses_delta_rs(self) -> bool: ...

    @property
    def is_embedded(self) -> bool: ...

    @property
    def option(self) -> str: ...

    def exists(self, table: str) -> bool: ...

    def is_in_ledger(self, table: str) -> bool: ...


class ForeignTableError(UsageError):
    """The lake's folder or schema has something of the user's under a name that clwl needs."""

    def __init__(self, lake: _Lake, name: str, why: str) -> None:
        place = "schema" if lake.in_catalog else "folder"
        super().__init__(
            f"'{name}' in {lake.root} does not belong to a clwl lake ({why}), so clwl does not "
            f"change it. Give {lake.option} a {place} of its own, or move '{name}' elsewhere"
        )


def require_own(lake: _Lake, tables: Iterable[Table]) -> None:
    """Raise `ForeignTableError` if one of these tables exists, and is not the lake's."""
    for table in tables:
        if not lake.is_stored or lake.is_in_ledger(table.name):
            continue
        if lake.uses_delta_rs:
            _check_table(lake, table)
            continue
        accepted = _ACCEPTED.setdefault(lake.spark, set())
        name = lake.sql_name(table.name)
        if name not in accepted and _check_table(lake, table):
            accepted.add(name)


def require_own_place(lake: _Lake, written: Collection[str]) -> None:
    """Raise before a command writes anything, if it would meet a table that is not the lake's.

    Until a lake has snapshots, every name is checked, so that no lake is begun among a user's
    tables. Afterwards only the `written` tables are, and any other when it is written.
    """
    if not lake.is_stored:
        return
    _ACCEPTED.pop(lake.spark, None)
    if _check_table(lake, SNAPSHOTS):
        tables = [TABLES[name] for name in written]
    else:
        tables = [table for table in _possibly_present(lake) if table is not MESSAGES]
        if lake.uses_delta_rs:
            for table in tables:
                _require_no_other_files(lake, table)
    # A producer may create `messages` for clwl to read. A load may write it, but does not list it.
    if LOADS.name in written:
        tables.append(MESSAGES)
    run_parallel(lake.spark, lambda table: require_own(lake, [table]), tables)


def require_creatable(lake: _Lake, tables: Collection[Table]) -> None:
    """Raise unless each of these tables is the lake's, or can be created without covering files."""
    require_own(lake, tables)
    # Locally and on Spark, the creation itself fails in a folder that has other files.
    if lake.uses_delta_rs and is_store(lake.root):
        for table in tables:
            if lake.backend.is_known_absent(table.name):
                _require_no_other_files(lake, table)


def _require_no_other_files(lake: _Lake, table: Table) -> None:
    """Raise if a table's folder has files but no Delta log. A later vacuum would delete them."""
    folder = lake.path(table.name)
    subfolders = [base_name(subfolder) for subfolder in list_folders(folder)]
    if LOG not in subfolders and (subfolders or list_files(folder)):
        raise ForeignTableError(lake, lake.name_of(table.name), "it has files, but no Delta log")


def _possibly_present(lake: _Lake) -> list[Table]:
    """Return the declared tables, without those that one listing shows to be absent."""
    if lake.in_catalog:
        schema = lake.sql_name(SNAPSHOTS.name).rpartition(".")[0]
        listed = lake.spark.sql(f"SHOW TABLES IN {schema}").collect()
        names = {row["tableName"].lower() for row in listed}
    elif lake.uses_delta_rs:
        names = {base_name(folder).lower() for folder in list_folders(lake.root)}
    else:
        return list(DELTA_TABLES)
    return [table for table in DELTA_TABLES if lake.name_of(table.name) in names]


def _check_table(lake: _Lake, table: Table) -> bool:
    """Raise unless a table is the lake's; return whether it exists."""
    fields = _stored_columns(lake, table.name)
    if fields is None:
        return False
    comments = {field.name.lower(): field.metadata.get("comment") for field in fields}
    name = lake.name_of(table.name)
    for column in table.columns:
        if not column.optional and column.name not in comments:
            raise ForeignTableError(lake, name, f"it has no column {column.name}")
    has_our_comments = any(comments.get(column.name) == column.comment for column in table.columns)
    if table.by_anyone and not has_our_comments and not lake.exists(OUTCOMES.name):
        raise ForeignTableError(lake, name, "another program created it")
    return True


def _stored_columns(lake: _Lake, table: str) -> Iterable[Field | StructField] | None:
    """Return the columns of a stored table; None if it cannot be opened."""
    delta = lake.backend.open_log(table)
    if delta is not None:
        return delta.schema().fields
    if lake.is_embedded or lake.backend.is_known_absent(table):
        return None
    frame = load_if_exists(lake, table)
    return None if frame is None else frame.schema.fields
