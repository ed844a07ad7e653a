"""The lake: its Delta tables, and how they are read and written.

A path lake is a folder or URI with one Delta table per subfolder. A catalog lake is a
`catalog.schema` with tables of the same names (CONTRACT, first paragraph).
"""

import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from pathlib import Path
from typing import Any, Final, cast

import pyarrow as pa
from deltalake import DeltaTable
from pyarrow.dataset import Dataset
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import EngineError, LakeStateError, MissingLakeError, UsageError
from clwl_spark.filesystem.files import copy_into
from clwl_spark.filesystem.locations import is_store, is_uri
from clwl_spark.snapshots.table_source import TableSource, WritableSource
from clwl_spark.spark.embedded import new_scratch_folder, scratch_released
from clwl_spark.spark.files import delete_folder, keeps_files_here
from clwl_spark.spark.frames import (
    frame_from_arrow,
    frame_from_rows,
    rows_at_hand,
    to_arrow,
    with_one_of,
)
from clwl_spark.spark.materialize import ROWS_HERE, rows_in_files
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.store import local_reads as delta_files
from clwl_spark.store.backends import DeltaRsBackend, SparkBackend
from clwl_spark.store.commits import DataFile, commit_files
from clwl_spark.store.creation import (
    LOG,
    create_in_folder,
    create_statement,
    declared,
    old_checks,
    renewal_statements,
    spark_one_of,
)
from clwl_spark.store.local_reads import AtLeast, frame_of, frame_of_files
from clwl_spark.store.local_writes import (
    add_columns,
    append_rows,
    change_rows,
    clear_rows,
    deletable,
    delete_rows,
    expire_rows,
    merge_rows,
    one_of,
    renew_checks,
    replace_rows,
    takes_spark,
    update_rows,
)
from clwl_spark.store.periods import OneOf, Period, time_literal
from clwl_spark.store.protocol import (
    Transaction,
    as_of,
    is_odd_place,
    odd_place,
    opened,
    rows_of,
    types_of,
    unread_features,
)
from clwl_spark.store.spark_tables import (
    after_replace,
    append_frame,
    change_frame,
    clear_by_spark,
    ddl_named,
    delete_by_spark,
    load_if_there,
    load_table,
    merge_frame,
    name_in_catalog,
    name_of_folder,
    replace_frame,
    small_table,
    table_version,
    update_frame,
    was_small,
    writing_through,
)
from clwl_spark.store.stored_changes import StoredChange, steps_among, with_steps
from clwl_spark.tables import MESSAGES, SNAPSHOT_CHANGES, SNAPSHOT_CONTENT, SNAPSHOTS, TABLES, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.require import refuse_wrong, require
from clwl_spark.tables.timestamps import FIRST, LAST

CHECKPOINTS: Final = "_checkpoints"
_IN_MEMORY: Final = "memory://files"
_CONTENT: Final = frozenset(x.name for x in SNAPSHOT_CONTENT)


@dataclass(frozen=True, slots=True)
class Creation:
    """What `Lake.create` did for a table.

    Attributes:
        table: its name.
        is_new: it was not there before.
        added: optional columns that it lacked.
    """

    table: str
    is_new: bool
    added: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class SchemaGap:
    """What a table of an earlier version lacks.

    Attributes:
        table: its name.
        columns: optional columns that it has not.
        checks: CHECKs that it has otherwise than the contract, by name.
    """

    table: str
    columns: tuple[str, ...]
    checks: tuple[str, ...]


@dataclass(frozen=True)
class Lake(WritableSource):
    """The contract's tables in one folder or catalog schema.

    Attributes:
        spark: the caller's session; it is used as it is and never stopped.
        root: folder or URI of a path lake, or `catalog.schema`.
        in_catalog: whether `root` is a `catalog.schema`.
        checkpoints: folder of the routing's checkpoint.
        memory: holds the tables of a read-only lake that is not stored, such as `cw.files()`.
        locations: by table name, another lake that has the table. A replay routes in a temporary
            lake, and reads the messages where they are.
        left_out: queue managers whose rows of another lake's `messages` are not read.
    """

    spark: SparkSession
    root: str
    in_catalog: bool = False
    checkpoints: str = ""
    memory: TableSource | None = field(default=None, kw_only=True, repr=False, compare=False)
    locations: Mapping[str, "Lake"] = field(default_factory=dict, kw_only=True, compare=False)
    left_out: frozenset[str] = field(default=frozenset(), kw_only=True)

    @staticmethod
    def of(source: TableSource) -> "Lake":
        """Return the source if it is a lake, and otherwise a read-only lake with its tables."""
        if isinstance(source, Lake):
            return source
        return Lake(source.spark, _IN_MEMORY, memory=source)

    @property
    def checkpoint_root(self) -> str:
        """Where checkpoints are kept.

        Raises:
            LakeStateError: a catalog lake without the setting `checkpoints`.
        """
        if self.checkpoints:
            return self.checkpoints.rstrip("/")
        if self.in_catalog:
            raise LakeStateError(
                f"lake {self.root} is in a catalog, so it needs a separate folder for Spark's "
                "streaming checkpoints. Specify one with --set checkpoints=URI"
            )
        return f"{self.root.rstrip('/')}/{CHECKPOINTS}"

    @property
    def option(self) -> str:
        """The option by which a command is told `root`."""
        return "--catalog" if self.in_catalog else "--lake"

    def name_of(self, table: str) -> str:
        """What a table is called in this lake."""
        return table

    def path(self, table: str) -> str:
        """Folder of a table of a path lake. Every write starts by asking for it."""
        if self.memory is not None:
            raise UsageError(f"this needs the table '{table}' in a lake; ingest the files first")
        # Messages that only Spark can read may have no path; `read` and `stream` find them.
        other = self.locations.get(table)
        if other is not None and (other.uses_delta_rs or table != MESSAGES.name):
            return other.path(table)
        return f"{self.root.rstrip('/')}/{self.name_of(table)}"

    @cached_property
    def uses_delta_rs(self) -> bool:
        """Whether this process reads and writes the tables itself, by delta-rs and Arrow.

        It does in folders that are of this machine for Spark, too; and in object stores where no
        Apache Spark is in use, whose writers to a log may not know of conditional puts.
        """
        if self.in_catalog:
            return False
        if is_store(self.root):
            return self.is_embedded
        return not is_uri(self.root) and keeps_files_here(self.spark)

    @property
    def is_local(self) -> bool:
        """Whether the tables are in memory, or delta-rs reads them."""
        return self.uses_delta_rs or self.memory is not None

    @property
    def backend(self) -> SparkBackend:
        """What can be known about the tables' logs and files."""
        return DeltaRsBackend(self) if self.uses_delta_rs else SparkBackend(self)

    def sql_name(self, table: str) -> str:
        """The table's name within SQL."""
        if (other := self.locations.get(table)) is not None:
            return other.sql_name(table)
        if self.in_catalog:
            return name_in_catalog(self.root, self.name_of(table))
        return name_of_folder(self.path(table))

    def _refuse_if_embedded(self, table: str) -> None:
        if self.is_embedded and is_odd_place(self.path(table)):
            why = odd_place(self.path(table))
            raise EngineError(
                f"the embedded engine cannot write to this lake: {why}; use --engine spark"
            )
        if self.is_embedded:
            raise EngineError(
                f"table '{table}' in lake {self.root} has columns, properties or features "
                "that the embedded engine cannot write; use --engine spark"
            )

    def _refuse_if_blocked(self) -> None:
        """Refuse to make tables in a folder that cannot be made or written."""
        if is_uri(self.root):
            return
        try:
            Path(self.root).mkdir(parents=True, exist_ok=True)
            why = "" if os.access(self.root, os.W_OK) else "it is read-only for this user"
        except FileExistsError:
            why = "it is a file"
        except OSError as error:
            why = str(error.strerror or error)
        if why:
            raise UsageError(f"lake {self.root} cannot be written: {why}; choose another folder")

    # Reading. Spark is avoided where possible: on a cold JVM it takes about 1 s to open a table,
    # and 3 s to sort the files for a stream that starts from the table's current state.

    def exists(self, table: str) -> bool:
        """Whether the table is there."""
        if self.memory is not None:
            return self.memory.exists(table)
        delta = self.backend.open_log(table)
        return (delta is not None and not unread_features(delta)) or self._load(table) is not None

    def read(
        self,
        table: str,
        column: str = "",
        values: Sequence[str] | Sequence[int] = (),
        *,
        like: Table | None = None,
    ) -> DataFrame:
        """The table's rows; columns that the contract names come first and are checked.

        Args:
            table: the table.
            column: name of a column; '' = all rows.
            values: the rows that have one of these values in it.
            like: the contract's table whose columns it has; None = that of its name.

        Raises:
            MissingLakeError: there is no such table.
            MissingColumnsError: it lacks columns, or they have other types.
        """
        if (other := self.locations.get(table)) is not None:
            return self._without_left_out(table, other.read(table, column, values, like=like))
        frame = self._load(table) if like else self._frame(table)
        if frame is None:
            raise MissingLakeError(table, f"lake {self.root}")
        return self._whole(table, require(frame, like or TABLES[table]), column, values)

    def _without_left_out(self, table: str, rows: DataFrame) -> DataFrame:
        if table != MESSAGES.name or not self.left_out:
            return rows
        return rows.where(~F.coalesce(F.col(c.QMGR).isin(sorted(self.left_out)), F.lit(False)))

    def read_from(self, table: str, at_least: AtLeast) -> DataFrame:
        """Rows of `read`, among them all that reach these values; other files are not opened."""
        frame = None if table in _CONTENT else self._load(table, at_least)
        return self.read(table) if frame is None else require(frame, TABLES[table])

    def read_period(self, table: str, period: Period, version: int | None = None) -> DataFrame:
        """Return the rows of a period. Only Apache Spark can read an earlier `version`."""
        if version is None:
            rows = self.read_from(table, period.at_least)
        else:
            rows = require(self.frame_as_of(table, version), TABLES[table])
        is_valid = F.unix_micros(c.PUT_TIME).between(FIRST, LAST)
        return rows.where(F.expr(period.sql(spark_one_of)) & is_valid)

    def expect(self, table: str) -> None:
        """Raise what `read` would; where its log is read here, none of the table's files is opened.

        Raises:
            MissingLakeError: there is no such table.
            MissingColumnsError: it lacks columns, or they have other types.
        """
        delta = self.backend.open_log(table)
        if delta is None or unread_features(delta):
            self.read(table)
            return
        refuse_wrong(types_of(delta), TABLES[table])

    def read_or_empty(
        self, table: str, column: str = "", values: Sequence[str] | Sequence[int] = ()
    ) -> DataFrame:
        """As `read`, but a table that is not there has no rows."""
        frame = self._frame(table)
        if frame is None:
            return frame_from_rows(self.spark, [], TABLES[table].schema)
        return self._whole(table, require(frame, TABLES[table]), column, values)

    def stored(self, table: str) -> DataFrame:
        """As `read_or_empty`, without the rows of snapshots that are stored as changes."""
        frame = self._frame(table)
        if frame is None:
            return frame_from_rows(self.spark, [], TABLES[table].schema)
        return require(frame, TABLES[table])

    def steps(self) -> dict[str, StoredChange]:
        """The snapshots that are stored as changes, by name, in the order of their lines."""
        if self.memory is not None:
            return {}
        if self.backend.is_known_absent(SNAPSHOT_CHANGES.name):
            return {}
        heads = self._small_again(SNAPSHOTS.name)  # Spark takes longer to miss a table
        if heads is not None and heads[c.CHANGED_TABLES].null_count == heads.num_rows:
            return {}
        if not self.exists(SNAPSHOT_CHANGES.name):
            return {}
        return steps_among(_with_changes(self.in_memory(SNAPSHOTS.name)).to_pylist())

    def _steps_among(self, table: str, column: str, values: Sequence[Any]) -> list[StoredChange]:
        """The snapshots stored as changes whose rows of a table are asked for."""
        if table not in _CONTENT:
            return []
        steps = self.steps()
        if steps and column == c.SNAPSHOT_ID:
            return [steps[x] for x in dict.fromkeys(values) if x in steps]
        return [*steps.values()]

    def _whole(
        self, table: str, frame: DataFrame, column: str, values: Sequence[str] | Sequence[int]
    ) -> DataFrame:
        """The rows that have one of the values in a column, all snapshots whole."""
        wanted = self._steps_among(table, column, values)
        if wanted:
            last = {x.root: 0 for x in wanted}
            for x in wanted:
                last[x.root] = max(last[x.root], x.place)
            line = [x for x in self.steps().values() if x.place <= last.get(x.root, 0)]
            names = [x.snapshot_id for x in line]
            changes = self.in_memory(SNAPSHOT_CHANGES.name, c.SNAPSHOT_ID, names)
            frame = with_steps(frame, TABLES[table], wanted, changes, line)
        return with_one_of(frame, column, values)

    def _is_absent(self, table: str) -> bool:
        return self.backend.is_known_absent(table) if self.uses_delta_rs else not self.exists(table)

    def few_in_memory(
        self,
        table: str,
        column: str = "",
        values: Sequence[str] | Sequence[int] = (),
        most: int | None = None,
        *,
        names: Sequence[str] = (),
    ) -> pa.Table | None:
        """The rows of `read_or_empty`, read within this process.

        Args:
            table: the table.
            column: name of the column; '' = all rows.
            values: of the column.
            most: rows that are few; None = any number is.
            names: of the columns wanted; () = all.

        Returns:
            The rows; None where they are not few, or only Spark can tell.
        """
        if self.memory is not None:
            return self.memory.few_in_memory(table, column, values, most, names=names)
        columns = self.arrow_schema(table, names).names
        wanted = pa.array(values, self.arrow_schema(table).field(column).type) if column else None
        if not self.uses_delta_rs:
            rows = None if self._steps_among(table, column, values) else self._small_or_empty(table)
            rows = None if rows is None else delta_files.among(rows, columns, (column, wanted))
        elif (source := self.dataset(table, column, values)) is not None:
            rows = delta_files.scan(self.path(table), source, columns, (column, wanted), most)
        else:
            return None
        return rows if rows is not None and (most is None or rows.num_rows <= most) else None

    def reads_directly(
        self, table: str, column: str = "", values: Sequence[str] | Sequence[int] = ()
    ) -> bool:
        """Only the engine reads a catalog, or a snapshot that is stored as changes."""
        return self.dataset(table, column, values) is not None

    def _small_or_empty(self, table: str) -> pa.Table | None:
        """As `_small`, but a table that is not there has no rows."""
        if (rows := self._small_again(table)) is not None:
            return rows
        return self._small(table) if self.exists(table) else self.arrow_schema(table).empty_table()

    def dataset(
        self,
        table: str,
        column: str = "",
        values: Sequence[str] | Sequence[int] = (),
        *,
        version: int | None = None,
        without: Transaction | None = None,
    ) -> Dataset | None:
        """The rows of a table, to pass over within this process without holding them.

        Args:
            table: the table.
            column: a column that the reader will ask values of.
            values: these; rows with others may be among the dataset's.
            version: of the table; None = the newest.
            without: a transaction whose files are left out, as far as the log has them.

        Returns:
            The rows; without any where the table is not there; None where only Spark can tell.
        """
        wanted = self.arrow_schema(table)
        if not self.uses_delta_rs or self._steps_among(table, column, values):
            return None
        left_out: set[str] = set()
        if without is not None:
            brought = delta_files.transactions_of_files(self.path(table), without.application)
            left_out = {name for name, at in brought.items() if at == without.version}
        optional = {x.name for x in TABLES[table].columns if x.optional}
        return delta_files.dataset_of(self.path(table), wanted, version, left_out, optional)

    def scan(self, table: str, column: str, values: Sequence[str]) -> Dataset | DataFrame:
        """Return at least the selected rows, to search; from their files if possible."""
        files = self.dataset(table, column, values)
        if files is None:
            return super().scan(table, column, values)
        return delta_files.searchable(files, column, values)

    def read_files(self, table: str, files: Sequence[tuple[str, int]]) -> DataFrame:
        """The rows of some Parquet files, (path, rows) each, that a table in a folder here has."""
        return frame_of_files(self.spark, self.path(table), files, TABLES[table].schema)

    def greatest(self, table: str, column: str) -> list[dict[str, Any]]:
        """The rows of a table that have the greatest number in a column, as by `rows`.

        Raises:
            MissingLakeError: there is no such table.
            MissingColumnsError: it lacks columns, or they have other types.
        """
        rows = self.backend.greatest_rows(table, column)
        wanted = self.arrow_schema(table)
        if rows is None or rows.schema.types != wanted.types:
            return super().greatest(table, column)
        return cast("list[dict[str, Any]]", rows.to_pylist())

    def stream(self, table: str, after: int | None = None, *, is_early: bool = False) -> DataFrame:
        """All rows ever appended to the table, as a stream; other changes are passed over.

        Args:
            table: the table.
            after: a version; a stream that begins takes what came later. None = all.
            is_early: the stream's first batch is read, as it also is when the second one starts.

        One micro-batch takes all that is there: messages are routed in the order of put_seq
        within a batch, so a batch must not be cut by file.

        A stream that begins with the table's present state makes Spark sort its files first, which
        is slow where Java is cold. One that was only appended to is read commit by commit.
        """
        if (other := self.locations.get(table)) is not None:
            return self._without_left_out(table, other.stream(table, after, is_early=is_early))
        self.read(table)
        reader = (
            self.spark.readStream.format("delta")
            .option("skipChangeCommits", "true")
            .option("maxFilesPerTrigger", str(2**31 - 1))
        )
        if after is not None and after >= 0:
            reader = reader.option("startingVersion", str(after + 1))
        elif self.backend.streams_from_start(table, is_early=is_early):
            reader = reader.option("startingVersion", "0")
        frame = (
            reader.table(self.sql_name(table)) if self.in_catalog else reader.load(self.path(table))
        )
        return require(frame, TABLES[table])

    def rows_as_of(self, table: str, version: int) -> DataFrame | pa.Table:
        """The rows that a version of the table has; in memory where delta-rs reads the table."""
        here = as_of(self.path(table), version, _plain_rows) if self.uses_delta_rs else None
        if here is not None:
            wanted = self.arrow_schema(table)
            added = (x for x in wanted if x.name not in here.schema.names)
            here = here.replace_schema(pa.schema([*here.schema, *added]))
            return here.to_table(wanted.names).cast(wanted)
        return self.frame_as_of(table, version)

    def frame_as_of(self, table: str, version: int) -> DataFrame:
        """The rows that a version of the table has, as Apache Spark reads them."""
        self._refuse_if_embedded(table)
        name = self.sql_name(table)
        return self.spark.sql(f"SELECT * FROM {name} VERSION AS OF {version:d}")  # noqa: S608

    def version(self, table: str) -> int:
        """The table's newest version.

        Raises:
            MissingLakeError: there is no such table.
        """
        if (delta := self.backend.open_log(table)) is not None:
            return int(delta.version())
        if self.is_embedded or self.backend.is_known_absent(table):
            raise MissingLakeError(table, f"lake {self.root}")
        return table_version(self.spark, self.sql_name(table))

    def properties(self, table: str) -> Mapping[str, str]:
        """Return the properties of a table that exists."""
        here = self.backend.open_log(table)
        if here is not None:
            return here.metadata().configuration
        self._refuse_if_embedded(table)
        given = self.spark.sql(f"SHOW TBLPROPERTIES {self.sql_name(table)}").collect()
        return {x[0]: x[1] for x in given}

    def count(self, table: str) -> int:
        """Count the rows of a table, from its log if possible."""
        here = self.backend.open_log(table)
        if here is None or unread_features(here):
            return self.read_or_empty(table).count()
        return delta_files.count_rows(self.path(table), here)

    def has_transaction(self, table: str, transaction: Transaction) -> bool:
        """Whether the table is known to have a transaction. Spark cannot show them."""
        return self.newest_transaction(table, transaction.application) >= transaction.version

    def newest_transaction(self, table: str, application: str) -> int:
        """The newest transaction of an application in a table.

        Returns:
            Its version; NO_TRANSACTION where it has none, or only Spark reads the table.
        """
        return self.backend.newest_transaction(table, application)

    def _frame(self, table: str) -> DataFrame | None:
        """As `_load`; the rows of a small table that Spark alone reads are at hand, too."""
        if self.memory is not None:
            return self.memory.read_or_empty(table)
        if (rows := self._small_again(table)) is not None:
            return frame_from_arrow(self.spark, rows)
        frame = self._load(table)
        rows = None if frame is None else self._small(table)
        return frame if rows is None else frame_from_arrow(self.spark, rows)

    def _small_again(self, table: str) -> pa.Table | None:
        """As `_small`, of a table that was so before; None = it may not be there at all."""
        is_known = not self.uses_delta_rs and was_small(self.spark, self.sql_name(table))
        return self._small(table) if is_known else None

    def _small(self, table: str) -> pa.Table | None:
        """The rows of a table that is there, small, and read by Spark alone; each column nullable.

        Not messages, which anyone writes: not every cell of theirs is one that Arrow takes.
        """
        if self.uses_delta_rs or TABLES[table].by_anyone:
            return None
        rows = small_table(
            self.spark,
            self.sql_name(table),
            lambda: require(load_table(self, table), TABLES[table]),
        )
        wanted = pa.schema([x.with_nullable(True) for x in self.arrow_schema(table)])
        return None if rows is None else rows.cast(wanted)

    def _load(self, table: str, at_least: AtLeast | None = None) -> DataFrame | None:
        """All rows, or all that `frame_of` leaves; None where there is no such table.

        In a folder of this machine, few rows are read by delta-rs, whichever the engine: Spark is
        slow to open a table.
        """
        if self.uses_delta_rs:
            folder = self.path(table)
            delta = opened(folder)
            if delta is None and (self.is_embedded or delta_files.is_absent(folder)):
                return None
            lacks = [] if delta is None else unread_features(delta)
            if delta is not None and not lacks:
                frame = frame_of(self.spark, delta, folder, at_least, TABLES.get(table))
                if frame is not None:
                    return frame
            if self.is_embedded:
                raise EngineError(
                    f"table '{table}' in lake {self.root} uses Delta features that the embedded "
                    f"engine cannot read ({', '.join(lacks)}); use --engine spark"
                )
        return load_if_there(self, table)

    # Writing.

    def create(self, tables: Iterable[Table]) -> list[Creation]:
        """Create the tables that are not there, with constraints and comments.

        One that is there gets the optional columns that it lacks.

        Returns:
            What was done for each, in order.
        """
        return run_parallel(self.spark, self._create, tables)

    def check_writable(self, tables: Iterable[str], *, deletes: bool = False) -> None:
        """Check all tables of an operation before it changes the first one.

        Args:
            tables: those that get rows. Missing tables are skipped.
            deletes: rows are also deleted or replaced.

        Raises:
            EngineError: the embedded engine cannot write one of them.
            LakeStateError: one is read-only, or does not allow the deletion.
        """
        tables = [*tables]
        for table in tables:
            if self.is_embedded and takes_spark(self.path(table), TABLES[table]):
                self._refuse_if_embedded(table)
            self._refuse_read_only(table)
        if deletes:
            self.check_deletable(tables)

    def check_deletable(self, tables: Iterable[str]) -> None:
        """As `check_writable`, for an operation that only deletes periods or old rows."""
        for table in filter(self.exists, tables):
            self._refuse_read_only(table)
            if self.properties(table).get("delta.appendOnly", "").lower() == "true":
                raise LakeStateError(
                    f"cannot delete rows from table '{self.name_of(table)}' in lake {self.root}, "
                    "because its property delta.appendOnly is true. Set it to false, then retry"
                )
            if not self.uses_delta_rs:  # only an attempt shows the user's rights
                delete_by_spark(self, TABLES[table], "false")
            elif deletable(self.path(table)) is None:
                self._refuse_if_embedded(table)

    def _refuse_read_only(self, table: str) -> None:
        if not self.uses_delta_rs or is_uri(self.root):
            return
        for folder in (Path(self.path(table)), Path(self.path(table), LOG)):
            if folder.exists() and not os.access(folder, os.W_OK):
                raise LakeStateError(
                    f"cannot write to table '{self.name_of(table)}', because this user may not "
                    f"write to {folder}. Correct its permissions, then retry"
                )

    def behind(self, table: Table) -> SchemaGap | None:
        """What `create` would give a table that is there; None = it is not."""
        existing = self._columns(table.name)
        if existing is None:
            return None
        absent = tuple(x.name for x in table.columns if x.optional and x.name not in existing)
        return SchemaGap(table.name, absent, tuple(old_checks(self.properties(table.name), table)))

    def side_by_side(self, write: Callable[[str], None], tables: Iterable[str]) -> None:
        """Write several tables, in no order; a commit in a catalog or a store takes seconds.

        Args:
            write: does it, by methods of this lake.
            tables: names.
        """
        run_parallel(self.spark, write, tables)

    def _create(self, table: Table) -> Creation:
        if not self.in_catalog:
            return self._created(table)
        with ddl_named(self.root, table.name, self.name_of(table.name)):
            return self._created(table)

    def _created(self, table: Table) -> Creation:
        if self.uses_delta_rs and create_in_folder(self.path(table.name), table):
            return Creation(table.name, is_new=True)
        existing = self._columns(table.name)
        if existing is None:
            self._create_by_spark(table)
            return Creation(table.name, is_new=True)
        self._renew_checks(table)
        absent = [x for x in table.columns if x.optional and x.name not in existing]
        if self.is_embedded:
            if not add_columns(self.path(table.name), table):
                self._refuse_if_embedded(table.name)
        elif absent:
            columns = ", ".join(map(declared, absent))
            self.spark.sql(f"ALTER TABLE {self.sql_name(table.name)} ADD COLUMNS ({columns})")
        return Creation(table.name, is_new=False, added=tuple(x.name for x in absent))

    def _create_by_spark(self, table: Table) -> None:
        if self.uses_delta_rs:
            self._refuse_if_blocked()
        self._refuse_if_embedded(table.name)
        self.spark.sql(create_statement(self.sql_name(table.name), table))

    def _renew_checks(self, table: Table) -> None:
        """A table of an earlier version gets the contract's CHECKs, which know more words."""
        if not any(x.check for x in table.columns):
            return
        if self.uses_delta_rs and renew_checks(self.path(table.name), table):
            return
        if self.is_embedded:
            return
        name = self.sql_name(table.name)
        for statement in renewal_statements(name, self.properties(table.name), table):
            self.spark.sql(statement)

    def _columns(self, table: str) -> list[str] | None:
        """Names of the table's columns; None = there is no such table."""
        if (delta := self.backend.open_log(table)) is not None:
            return [x.name for x in delta.schema().fields]
        frame = self._load(table)
        return None if frame is None else frame.columns

    def add_rows(self, table: str, rows: DataFrame | pa.Table) -> None:
        """Append rows that are already computed; without Spark if they fit in memory."""
        is_counted = self.uses_delta_rs and not self.is_embedded
        if isinstance(rows, DataFrame) and is_counted and rows_at_hand(rows) is None:
            self.append(table, rows, None, rows.count())
        else:
            self.append(table, rows)

    def append(
        self,
        table: str,
        rows: DataFrame | pa.Table | Dataset,
        transaction: Transaction | None = None,
        most: int | None = None,
    ) -> None:
        """Append rows; with a transaction, once. Where there are none, nothing is committed.

        Rows in memory are written without Spark where that is certain to be right
        (`delta.local_writes`), and so are those of a frame that is known to have few.

        Args:
            table: the table.
            rows: its rows.
            transaction: which append this is.
            most: rows that a frame has at the most; None = nobody knows.
        """
        if isinstance(rows, pa.Table) and not rows.num_rows:
            return
        append = partial(append_rows, once=_pair(transaction))
        if self._streamed(table, rows, append, most):
            return
        # Spark does not see a transaction that has expired but is still in the log.
        if transaction is None or not self.has_transaction(table, transaction):
            append_frame(self, TABLES[table], self._as_frame(table, rows), transaction)

    def append_staged(
        self, table: str, rows: DataFrame, once: Transaction, describe: Callable[[Path], DataFile]
    ) -> None:
        """Append many rows exactly once. The caller guarantees the table's CHECK constraints.

        The embedded engine's Parquet files are committed as they are, with the statistics from
        `describe`. `append` would read them back so that delta-rs can check and write them again,
        which takes three times as long. On Spark, and for an altered table, this is `append`.
        """
        if not self.is_embedded or takes_spark(self.path(table), TABLES[table]):
            self.append(table, rows, once)
            return
        if self.has_transaction(table, once):
            return
        with scratch_released():
            folder, schema = new_scratch_folder(self.spark), TABLES[table].schema
            typed = rows.select(*(F.col(x.name).cast(x.dataType).alias(x.name) for x in schema))
            # Sail's Arrow schema declares string views, which pyarrow cannot filter.
            writer = typed.write.option("skip_arrow_metadata", "true")
            writer.option("allow_single_file_parallelism", "false").parquet(str(folder))
            files = [describe(x) for x in sorted(folder.glob("*.parquet"))]
            for file in files:
                copy_into(self.path(table), folder / file.name)
            self.add_files(table, files, once)

    def replace_period(
        self, table: str, rows: DataFrame | Dataset, period: Period, once: Transaction | None = None
    ) -> None:
        """Replace the rows of a period with these, in one commit."""
        replace = partial(replace_rows, condition=period.sql(one_of), once=_pair(once))
        if not self._streamed(table, rows, replace):
            frame = self._as_frame(table, rows)
            replace_frame(self, TABLES[table], frame, period.sql(spark_one_of), once)

    def delete_period(self, table: str, period: Period | None) -> None:
        """Delete the rows of a period, or all rows."""
        self._delete(table, (lambda _: "true") if period is None else period.sql)

    def delete_before(self, table: str, column: str, time: int) -> None:
        """Delete the rows with an earlier timestamp than `time`, in microseconds."""
        self._delete(table, lambda _: f"{column} < {time_literal(time)}")

    def _delete(self, table: str, condition: Callable[[OneOf], str]) -> None:
        if not self._try_delta_rs(table, lambda x: expire_rows(x, condition(one_of))):
            delete_by_spark(self, TABLES[table], condition(spark_one_of))

    def _streamed(
        self,
        table: str,
        rows: DataFrame | pa.Table | Dataset,
        write: Callable[[str, Table, Any], bool],
        most: int | None = None,
    ) -> bool:
        """As `_by_arrow`, but a large frame of the embedded engine goes through files."""
        if self.is_embedded and isinstance(rows, DataFrame) and not _are_few(rows, most):
            with rows_in_files(rows, self.arrow_schema(table)) as staged:
                return self._by_arrow(table, staged, write)
        return self._by_arrow(table, rows, write, most)

    def replace(
        self,
        table: str,
        rows: DataFrame | pa.Table,
        column: str,
        values: Iterable[str],
        most: int | None = None,
    ) -> None:
        """Replace the rows that have one of the values in a column of strings by these.

        Args:
            table: the table.
            rows: its new rows.
            column: a column of strings.
            values: of the rows that go, and of the new ones.
            most: as for `append`.
        """
        which = sorted(values)
        replace = partial(replace_rows, condition=one_of(column, which))
        if not self._by_arrow(table, rows, replace, most):
            frame = self._as_frame(table, rows)
            remaining = partial(after_replace, column, which)
            with writing_through(self.spark, self.sql_name(table), frame, remaining):
                replace_frame(self, TABLES[table], frame, spark_one_of(column, which))

    def add_files(
        self,
        table: str,
        files: Sequence[DataFile],
        once: Transaction,
        replacing: Period | None = None,
    ) -> None:
        """Commit Parquet files that are in the table's folder, in place of a period if given."""
        commit_files(self.path(table), files, once.application, once.version, replacing)

    def merge(
        self,
        table: str,
        rows: DataFrame | pa.Table,
        transaction: Transaction | None = None,
        within: str = "",
    ) -> None:
        """Update the rows whose key is there, insert the others; doing it twice changes nothing.

        Rows in memory are written as by `append`, with the transaction, if one is given; Spark's
        SQL knows none. `within` is that of `merge_rows`.
        """
        once = _pair(transaction)
        if not self._by_arrow(table, rows, partial(merge_rows, once=once, within=within)):
            merge_frame(self, TABLES[table], self._as_frame(table, rows))

    def change(
        self,
        table: str,
        frame: DataFrame,
        gone: str,
        column: str,
        values: Iterable[str],
        most: int | None = None,
    ) -> None:
        """Write rows by their key: insert or replace them, delete those where `gone` is true.

        Args:
            table: a table with keys, which are not null.
            frame: the table's columns, and `gone`.
            gone: name of a boolean column.
            column: a column of strings.
            values: that all rows that may change have in it.
            most: as for `append`.
        """
        which = sorted(values)
        change = partial(change_rows, gone=gone, condition=one_of(f"t.{column}", which))
        if not self._by_arrow(table, frame, change, most, gone):
            change_frame(self, TABLES[table], frame, gone, spark_one_of(f"t.{column}", which))

    def update(self, table: str, frame: DataFrame, on: Mapping[str, str]) -> None:
        """Update rows in one commit, which adds none.

        Args:
            table: the table.
            frame: the new values, in the columns that the table also has, and the match columns.
            on: maps columns of the table to the columns of `frame` that they must equal.
        """
        same = " AND ".join(f"(t.{x} IS NOT DISTINCT FROM s.{y})" for x, y in on.items())
        values = {x: f"s.{x}" for x in TABLES[table].names if x in frame.columns}
        # Delta rejects two updates of one row, which equal rows of the table would cause.
        frame = frame.dropDuplicates([*on.values()])
        if not self.is_embedded:
            update_frame(self, TABLES[table], frame, same, values)
        elif not update_rows(self.path(table), TABLES[table], to_arrow(frame), same, values):
            self._refuse_if_embedded(table)

    def delete(self, table: str, column: str, *values: str | int) -> None:
        """Delete the rows that have one of the values, one at least, in a column."""
        which = one_of(column, values)
        if not self._try_delta_rs(table, lambda x: delete_rows(x, TABLES[table], which)):
            delete_by_spark(self, TABLES[table], spark_one_of(column, values))

    def clear(
        self, table: str, columns: str | Sequence[str], which: Mapping[str, Sequence[str | int]]
    ) -> None:
        """Set columns to null in the rows that have one of the values in each column of `which`."""
        names = [columns] if isinstance(columns, str) else columns
        condition = " AND ".join(one_of(x, values) for x, values in which.items())
        if not self._try_delta_rs(table, lambda x: clear_rows(x, TABLES[table], names, condition)):
            for_spark = " AND ".join(spark_one_of(x, values) for x, values in which.items())
            clear_by_spark(self, TABLES[table], names, for_spark)

    def remove_folder(self, folder: str) -> None:
        """Take a folder away, with all that is in it, wherever Spark can write."""
        delete_folder(self.spark, folder)

    def _by_arrow(
        self,
        table: str,
        rows: DataFrame | pa.Table | Dataset,
        write: Callable[[str, Table, Any], bool],
        most: int | None = None,
        *more: str,
    ) -> bool:
        """Write rows by delta-rs, where they are in memory or few, or the engine is embedded.

        Few rows take Spark a second. Sail has a writer of its own for Delta, which takes no notice
        of transactions and of other writers: no table of a lake is ever written by it.

        Args:
            table: the table.
            rows: its rows.
            write: does it; False = delta-rs cannot be sure what this table asks of a writer.
            most: as for `append`.
            more: names of columns that come after the table's.

        Returns:
            Whether that is done; False = Spark has to.
        """
        if isinstance(rows, DataFrame):
            if not (self.is_embedded or (self.uses_delta_rs and _are_few(rows, most))):
                return False
            rows = self._in_memory(table, rows, more)
        return self._try_delta_rs(table, lambda x: write(x, TABLES[table], rows))

    def _try_delta_rs(self, table: str, write: Callable[[str], bool]) -> bool:
        """Let delta-rs write to the table's folder; False = Spark must. Without Spark, raise."""
        if self.uses_delta_rs and write(self.path(table)):
            return True
        self._refuse_if_embedded(table)
        return False

    def _in_memory(self, table: str, frame: DataFrame, more: Sequence[str]) -> pa.Table:
        """A frame's rows, in the contract's types."""
        schema = self.arrow_schema(table)
        names, at_hand = [*schema.names, *more], rows_at_hand(frame)
        rows = to_arrow(frame.select(*names)) if at_hand is None else at_hand.select(names)
        types = [*schema.types, *(rows.schema.field(x).type for x in more)]
        columns = [x.cast(y) for x, y in zip(rows.columns, types, strict=True)]
        return pa.table(columns, names=rows.column_names)

    def _as_frame(self, table: str, rows: DataFrame | pa.Table | Dataset) -> DataFrame:
        """Rows as a frame."""
        rows = rows.to_table() if isinstance(rows, Dataset) else rows
        if isinstance(rows, pa.Table):
            return frame_from_arrow(self.spark, rows, TABLES[table].schema)
        return rows


def _pair(transaction: Transaction | None) -> tuple[str, int] | None:
    return (transaction.application, transaction.version) if transaction else None


def _are_few(rows: DataFrame, most: int | None) -> bool:
    """Whether a frame's rows are known to be so few that this process can hold them."""
    return rows_at_hand(rows) is not None or (most is not None and most <= ROWS_HERE)


def _with_changes(snapshots: pa.Table) -> pa.Table:
    columns = [c.SNAPSHOT_ID, c.BASE, c.CHANGED_TABLES]
    return snapshots.select(columns).filter(snapshots[c.CHANGED_TABLES].is_valid())


def _plain_rows(table: DeltaTable) -> Dataset | None:
    return None if unread_features(table) else rows_of(table)
