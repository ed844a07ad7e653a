"""Create and open Delta tables."""

import json
import re
import time
import uuid
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path
from typing import Any, Final

from deltalake import DeltaTable

from clwl_spark.errors import CannotWriteError, StorageError, is_full_disk
from clwl_spark.filesystem import access
from clwl_spark.filesystem.files import is_file, refusal, write_new
from clwl_spark.filesystem.locations import absolute, is_store, joined, name_of
from clwl_spark.tables import Column, Table
from clwl_spark.tables import columns as c

# MERGED table_usage:
# Which tables this process reads and writes, for who asks: others may write beside it.


@dataclass(frozen=True, slots=True, eq=False)
class TableAccess:
    """Tables, each as `Lake.path` gives it.

    Attributes:
        read: whose rows were asked for.
        written: to which something was committed without Apache Spark.
    """

    read: set[str] = field(default_factory=set)
    written: set[str] = field(default_factory=set)


_NOTED: Final[list[TableAccess]] = []


@contextmanager
def noted() -> Iterator[TableAccess]:
    """What any thread uses within the block."""
    used = TableAccess()
    _NOTED.append(used)
    try:
        yield used
    finally:
        _NOTED.remove(used)


def note_read(path: str) -> None:
    """Rows of a table are asked for."""
    for used in _NOTED:
        used.read.add(path)


def note_written(path: str) -> None:
    """A commit to a table is tried."""
    for used in _NOTED:
        used.written.add(path)


# MERGED retention:
# The rule for what may be deleted, shared by maintenance with delta-rs and with Spark.
#
# Files and commits stay for the longer of `--keep` and the table's own retention. A property that
# cannot be parsed keeps everything.
#
# Source: Delta Lake's manual, "Table properties".


FILE_RETENTION: Final = "delta.deletedFileRetentionDuration"
LOG_RETENTION: Final = "delta.logRetentionDuration"
LOG_CLEANUP: Final = "delta.enableExpiredLogCleanup"
TRANSACTION_RETENTION: Final = "delta.setTransactionRetentionDuration"
RETENTION_PROPERTIES: Final = (FILE_RETENTION, LOG_RETENTION, LOG_CLEANUP, TRANSACTION_RETENTION)
FOREVER: Final = timedelta(days=36_500)
_DEFAULT_FILES: Final = timedelta(days=7)
_DEFAULT_LOG: Final = timedelta(days=30)
_PART: Final = re.compile(r"(\d{1,15})\s+(week|day|hour|minute|(?:milli|micro)?second)s?\s*")
_INTERVAL: Final = re.compile(rf"\s*(?:interval\s+)?(?:{_PART.pattern})+")


@dataclass(frozen=True, slots=True)
class Retention:
    """How long a table's history must stay, and how long Delta itself would keep it.

    Attributes:
        files: how long a removed data file must stay.
        log: how long a commit must stay.
        delta_files: the age at which Spark forgets a removed file; None = unknown.
        delta_log: the age at which a writer deletes commits when it writes a checkpoint.
    """

    files: timedelta
    log: timedelta
    delta_files: timedelta | None
    delta_log: timedelta


def retention_of(properties: Mapping[str, str], keep: timedelta) -> Retention:
    """Combine a table's properties with `--keep`."""
    files = _interval(properties, FILE_RETENTION, timedelta(0))
    log = _interval(properties, LOG_RETENTION, _DEFAULT_LOG)
    if log is None or not cleans_log(properties):
        log = FOREVER
    return Retention(
        FOREVER if files is None else max(keep, files),
        max(keep, log),
        _interval(properties, FILE_RETENTION, _DEFAULT_FILES),
        log,
    )


def cleans_log(properties: Mapping[str, str]) -> bool:
    """Whether the table allows expired commits to be deleted."""
    return properties.get(LOG_CLEANUP, "true").lower() == "true"


def transaction_lifetime(properties: Mapping[str, str]) -> timedelta:
    """Return how long the table is sure to keep the id of an idempotent write."""
    return _interval(properties, TRANSACTION_RETENTION, FOREVER) or timedelta(0)


def _interval(properties: Mapping[str, str], name: str, default: timedelta) -> timedelta | None:
    """Parse a property that is an interval; None = it is invalid."""
    text = properties.get(name)
    if text is None:
        return default
    if not _INTERVAL.fullmatch(text.lower()):
        return None
    parts = _PART.findall(text.lower())
    seconds = sum(int(n) * timedelta(**{f"{unit}s": 1}).total_seconds() for n, unit in parts)
    return timedelta(seconds=min(seconds, FOREVER.total_seconds()))


# MERGED creation:
# How a table of the contract is made: by Spark's SQL, or as the first commit of its log.
#
# Source: "Delta Transaction Log Protocol": actions, table features, writer version requirements.


# Writing the first commit directly takes about 1 ms per table; Spark takes about 0.3 s.


LOG: Final = "_delta_log"
_PLAIN: Final = re.compile(r"[\w .:+-]*", re.ASCII)
_FEED: Final = "delta.enableChangeDataFeed"
CONSTRAINT: Final = "delta.constraints."
MEANWHILE: Final = "_meanwhile"
"""Ends the name of a CHECK that stands in for one which Spark is renewing."""
_FIRST: Final = f"{0:020}.json"
_LAST_CHECKPOINT: Final = "_last_checkpoint"


def has_log(folder: str) -> bool:
    """Whether the folder has a Delta log. An object store is not listed to find out.

    Raises:
        StorageError: the store does not answer, or refuses.
    """
    log = joined(folder, LOG)
    if not is_store(folder):
        return Path(log).is_dir()
    # Log clean-up deletes the first commit, but only once there is a checkpoint.
    return is_file(joined(log, _FIRST)) or is_file(joined(log, _LAST_CHECKPOINT))


def create_statement(name: str, table: Table) -> str:
    """SQL that creates the table under a name, with constraints and comments."""
    columns = ",\n  ".join(map(declared, table.columns))
    named = (f"'{name}' = '{_quoted(value)}'" for name, value in properties(table).items())
    given = ", ".join(named)
    return (
        f"CREATE TABLE IF NOT EXISTS {name} (\n  {columns}\n) USING DELTA "
        f"COMMENT '{_quoted(table.comment)}'" + (f" TBLPROPERTIES ({given})" if given else "")
    )


def cluster_statement(name: str) -> str:
    """SQL after which OPTIMIZE keeps the rows of a span of time and a queue manager together."""
    return f"ALTER TABLE {name} CLUSTER BY ({c.PUT_TIME}, {c.QMGR})"


def tag_statement(name: str, tags: Mapping[str, str]) -> str:
    """Databricks' SQL that gives a table tags."""
    pairs = ", ".join(f"'{_quoted(x)}' = '{_quoted(y)}'" for x, y in tags.items())
    return f"ALTER TABLE {name} SET TAGS ({pairs})"


def declared(column: Column) -> str:
    """A column as SQL declares it."""
    null = " NOT NULL" if column.required else ""
    return f"`{column.name}` {column.type}{null} COMMENT '{_quoted(column.comment)}'"


def properties(table: Table) -> dict[str, str]:
    """The table's properties: a CHECK for each column that has one, and how Delta keeps it."""
    named = {_check_of(x): x.check for x in table.columns if x.check is not None}
    if table.change_feed:
        named[_FEED] = "true"
    if table.skipped_by:
        named["delta.dataSkippingStatsColumns"] = ",".join(table.skipped_by)
    return named


def _check_of(column: Column) -> str:
    """The name of the property that is a column's CHECK."""
    return f"{CONSTRAINT}{column.name}_in_range"


def has_properties(actual: Mapping[str, str], table: Table) -> bool:
    """Whether the properties `actual` are the contract's, blanks aside, and there are no others.

    The CHECK of an optional column may be absent: a table that is given the column gets none. The
    retention properties may have any value: they do not affect the rows that a writer adds. A user
    may also turn on the change data feed, which every writer here supports.
    """
    later = {_check_of(x) for x in table.columns if x.optional} - {*actual}
    wanted = {x: y.replace(" ", "") for x, y in properties(table).items() if x not in later}
    free = {*RETENTION_PROPERTIES, *([] if table.change_feed else [_FEED])}
    return {x: y.replace(" ", "") for x, y in actual.items() if x not in free} == wanted


def old_checks(actual: Mapping[str, str], table: Table) -> dict[str, str]:
    """The contract's CHECKs, by name, of which a table with the properties `actual` has others.

    Spark writes one down token by token: only blanks are other ones then. One whose renewal was
    begun and not ended is among them.
    """
    return {
        name.removeprefix(CONSTRAINT): check
        for name, check in properties(table).items()
        if name.startswith(CONSTRAINT)
        and (
            name + MEANWHILE in actual
            or actual.get(name, check).replace(" ", "") != check.replace(" ", "")
        )
    }


def renewal_statements(name: str, actual: Mapping[str, str], table: Table) -> list[str]:
    """SQL that gives the table of that name, with the properties `actual`, the contract's CHECKs.

    Spark replaces none in one commit. So another stands in for it meanwhile: wherever the process
    is killed, the table has a CHECK, and the next one sees what is left to do.
    """
    steps = []
    for check, words in old_checks(actual, table).items():
        if CONSTRAINT + check + MEANWHILE not in actual:
            steps.append(f"ADD CONSTRAINT {check}{MEANWHILE} CHECK ({words})")
        if CONSTRAINT + check in actual:
            steps.append(f"DROP CONSTRAINT {check}")
        steps += [f"ADD CONSTRAINT {check} CHECK ({words})", f"DROP CONSTRAINT {check}{MEANWHILE}"]
    return [f"ALTER TABLE {name} {step}" for step in steps]


def spark_one_of(column: str, values: Iterable[str | int]) -> str:
    """Spark's SQL that is true where a column has one of the values, of which there are some.

    One with unusual characters is given as bytes, so that nothing can escape.
    """
    return f"{column} IN ({', '.join(map(_literal, values))})"


def create_in_folder(folder: str, table: Table) -> bool:
    """Make an empty table in a folder, here or in an object store, that is not there yet.

    The log gets the commit that Spark writes for `create_statement`, without a job of Spark.
    (delta-rs refuses to create tables with constraints.)

    Returns:
        Whether the table is there now; False where Spark has to find out, since something else is
        there, or the file system cannot give a commit its name in one step.

    Raises:
        CannotWriteError: the disk is full, or the user's share of it; the table can be made later.
    """
    first = joined(folder, LOG, _FIRST)
    if has_log(folder) if is_store(folder) else not _is_blank(Path(folder)):
        return False
    note_written(folder)
    try:
        write_new(first, "".join(f"{json.dumps(x)}\n" for x in _first_commit(table)))
    except OSError as error:
        if is_full_disk(error):
            raise CannotWriteError(
                f"table '{table.name}' cannot be created in {folder} ({error.strerror}). Free "
                "some space, then run the command again"
            ) from error
        return False
    return True


def _is_blank(folder: Path) -> bool:
    """No folder, or one in which nothing but beginnings of first commits are.

    They stay where a process was killed, or the disk was full, before a commit had its name.
    """
    if not folder.is_dir():
        return not folder.exists()
    log = folder / LOG
    return all(x == log or (x.parent == log and x.suffix == ".tmp") for x in folder.rglob("*"))


def _first_commit(table: Table) -> list[dict[str, Any]]:
    """The actions of the first commit."""
    now = time.time_ns() // 1_000_000
    given = properties(table)
    parameters = {
        "partitionBy": "[]",
        "description": table.comment,
        "isManaged": "false",
        "properties": json.dumps(given),
    }
    info = {
        "timestamp": now,
        "operation": "CREATE TABLE",
        "operationParameters": parameters,
        "engineInfo": "clwl_spark",
    }
    metadata = {
        "id": str(uuid.uuid4()),
        "description": table.comment,
        "format": {"provider": "parquet", "options": {}},
        "schemaString": table.schema.json(),
        "partitionColumns": [],
        "configuration": given,
        "createdTime": now,
    }
    return [{"commitInfo": info}, {"metaData": metadata}, {"protocol": _protocol(table)}]


def _protocol(table: Table) -> dict[str, Any]:
    """The oldest versions that know all that the table has; those that Spark gives it."""
    checked = any(x.check is not None for x in table.columns)
    if not table.change_feed:
        return {"minReaderVersion": 1, "minWriterVersion": 3 if checked else 2}
    features = ["appendOnly", "invariants", "changeDataFeed"]
    if checked:
        features.append("checkConstraints")
    return {"minReaderVersion": 1, "minWriterVersion": 7, "writerFeatures": features}


def _literal(text: str | int) -> str:
    if isinstance(text, int):
        return str(text)
    return f"'{text}'" if _PLAIN.fullmatch(text) else f"CAST(X'{text.encode().hex()}' AS STRING)"


def _quoted(text: str) -> str:
    return text.replace("\\", "\\\\").replace("'", "\\'")


# MERGED opening:
# Delta tables opened by delta-rs, in folders of this machine and in object stores.


_WAITS: Final = (0.05, 0.1, 0.2, 0.4, 0.8, 1.6, 3.2)
"""Seconds between two looks at a listing that lacks a commit which is there."""


def delta_table(folder: str, version: int | None = None) -> DeltaTable:
    """A version of a Delta table, the newest by default.

    Raises:
        DeltaError: there is no table, or it is damaged.
        OSError: a file of it cannot be read.
        StorageError: the store does not answer, or refuses; or its listing lags.
    """
    if not is_store(folder):
        return DeltaTable(absolute(folder), version=version)  # a colon would make it a URI
    table = _of_store(folder, version)
    return table if version is not None else _settled(folder, table)


def _of_store(folder: str, version: int | None = None) -> DeltaTable:
    try:
        return DeltaTable(folder, version=version, storage_options=access.options(folder))
    except OSError as error:
        refused = refusal(folder, error)
        if refused is None:
            raise
        raise refused from None


def _settled(folder: str, table: DeltaTable) -> DeltaTable:
    """The table as of the newest commit that is there by its name, whatever a listing says.

    Raises:
        StorageError: the listing does not come to have it.
    """
    newest = table.version()
    while is_file(joined(folder, LOG, f"{newest + 1:020}.json")):
        newest += 1
    for wait in _WAITS:
        if table.version() >= newest:
            return table
        time.sleep(wait)
        table = _of_store(folder)
    if table.version() >= newest:
        return table
    raise StorageError(
        f"the object store does not list the latest commit ({newest}) of table {name_of(folder)} "
        "yet. Wait a moment and run the command again; it resumes where it stopped"
    )
