"""Write Delta tables with delta-rs, and retry commits safely."""

import json
import random
import re
import time
import uuid
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import Final, TypedDict

import pyarrow as pa
from deltalake import (
    CommitProperties,
    DeltaTable,
    PostCommitHookProperties,
    QueryBuilder,
    Schema,
    Transaction,
    write_deltalake,
)
from deltalake.exceptions import CommitFailedError, DeltaError
from deltalake.table import TableAlterer
from pyarrow.dataset import Dataset

from clwl_spark.errors import InputError, OtherWriterError
from clwl_spark.filesystem import access
from clwl_spark.filesystem.files import is_file, is_late, read_text, refusal, store_error
from clwl_spark.filesystem.locations import is_store, joined, name_of
from clwl_spark.store.creation import (
    CONSTRAINT,
    LOG,
    LOG_RETENTION,
    MEANWHILE,
    cleans_log,
    delta_table,
    has_properties,
    note_written,
    old_checks,
)
from clwl_spark.store.protocol import (
    has_transaction,
    is_odd_place,
    keep_opened,
    opened,
    opened_to_write,
    unknown_features,
    unwritten_features,
)
from clwl_spark.tables import Table

# MERGED attempts:
# Attempts to commit to a table, of which it may be unknown whether they are done.
#
# Between here and an object store an answer may be lost after a put was done, and a listing may
# lack
# a commit that is there: delta-rs then takes its own commit for another writer's, or says that the
# version it has just made is not available. So each commit says whose it is, and in case of doubt
# the
# log is read, commit by commit, by their names.
#
# A put whose time is up may arrive yet, but only as the version that it was for. The next attempt
# is
# for the same version, and one of the two is refused; or that version is there, and says whose it
# is.


_WAIT_SECONDS: Final = 0.025
"""Before another attempt, at the most; twice as long after each conflict."""
_WHOSE: Final = "clwlCommit"
"""In a commit's commitInfo."""
_CHECKPOINT_INTERVAL: Final = 100
"""delta-rs' default: it writes a checkpoint with versions 99, 199 and so on."""
_INTERVAL_IN_STORES: Final = 20
"""There each commit since the last checkpoint costs every command that opens it two requests."""
_UNDERSTOOD: Final = re.compile(r"interval \d+ (week|day|hour|minute|second)s?")


class CommitOptions(TypedDict):
    """Keywords that all of delta-rs' writers take."""

    commit_properties: CommitProperties
    post_commithook_properties: PostCommitHookProperties


def commit(
    folder: str,
    newest: Callable[[], DeltaTable | None],
    change: Callable[[DeltaTable, CommitOptions], object],
    once: tuple[str, int] | None = None,
    conflicts: int = 5,
) -> bool:
    """Change a table by one commit; anew where another writer is faster or the store is late.

    Args:
        folder: of the table.
        newest: gives its newest version, to write to; None = this process may not.
        change: writes, and commits with these keywords.
        once: application and version of a transaction; a table that has it is not changed.
        conflicts: how often another writer may be faster.

    Returns:
        Whether the change is there; False = `newest` gave no table.

    Raises:
        OtherWriterError: another writer was faster more often than that.
        StorageError: the store refuses, or was late more often than the setting `retries` allows.
    """
    whose = uuid.uuid4().hex if is_store(folder) else ""
    tried_after: int | None = None
    lost = late = 0
    while True:
        table = newest()
        if _has_commit(folder, tried_after, whose):
            return True
        if table is None:
            if late:  # whoever wrote it instead might write it a second time
                raise store_error(
                    folder, TimeoutError("a Delta commit timed out and may still complete")
                )
            return False
        if once and has_transaction(folder, table, *once):
            return True
        tried_after = table.version()
        note_written(folder)
        try:
            change(table, _options(table, whose, once))
        except (DeltaError, OSError) as error:
            if _has_commit(folder, tried_after, whose):
                return True
            lost += isinstance(error, CommitFailedError)
            late += is_late(error)
            _raise_unless_worth_another(folder, error, conflicts - lost, late)
            _wait(lost)
            continue
        if is_store(folder):
            _spare_later_listings(table, tried_after)
        keep_opened(folder, table)
        return True


def _spare_later_listings(table: DeltaTable, before: int) -> None:
    """Update the object after a commit, and checkpoint more often than delta-rs. Both may fail."""
    commits = before + 2
    with suppress(DeltaError, OSError):
        if table.version() == before:  # a commit of files leaves the object as it was
            table.update_incremental()
        if commits % _INTERVAL_IN_STORES == 0 and commits % _CHECKPOINT_INTERVAL:
            table.create_checkpoint()


def _options(table: DeltaTable, whose: str, once: tuple[str, int] | None) -> CommitOptions:
    """What delta-rs is told of the commit after a table's version.

    It would list the whole log after each one, for files that have expired. That is left to the
    commits that get a checkpoint, as Spark does it; and to Spark where delta-rs would misread how
    long the log is kept, and take 30 days or less.
    """
    gets_checkpoint = (table.version() + 2) % _CHECKPOINT_INTERVAL == 0
    properties = table.metadata().configuration
    retention = properties.get(LOG_RETENTION)
    is_understood = retention is None or _UNDERSTOOD.fullmatch(retention) is not None
    cleans = gets_checkpoint and is_understood and cleans_log(properties)
    # Where transactions expire, Spark drops one without this timestamp at once.
    last_updated = time.time_ns() // 1_000_000
    return {
        "commit_properties": CommitProperties(
            custom_metadata={_WHOSE: whose} if whose else None,
            app_transactions=[Transaction(*once, last_updated)] if once else None,
            max_commit_retries=0 if whose else None,
        ),
        "post_commithook_properties": PostCommitHookProperties(
            cleanup_expired_logs=None if cleans else False
        ),
    }


def _has_commit(folder: str, after: int | None, whose: str) -> bool:
    """Whether a commit after a version has this word; '' = on a disk, where no answer is lost."""
    if after is None or not whose:
        return False
    version = after + 1
    while is_file(file := joined(folder, LOG, f"{version:020}.json")):
        if whose in read_text(file):
            return True
        version += 1
    return False


def _raise_unless_worth_another(folder: str, error: Exception, to_lose: int, late: int) -> None:
    if isinstance(error, CommitFailedError):
        if to_lose >= 0:
            return
        raise OtherWriterError(
            f"could not write to table {name_of(folder)} of lake {folder.rpartition('/')[0]}, "
            "because another process kept writing to it at the same time. Run the command again; "
            "it resumes where it stopped"
        ) from error
    refused = refusal(folder, error) if is_store(folder) else None
    if refused is None:
        raise error
    if not is_late(error) or late > access.in_use().retries:
        raise refused from None


def _wait(conflicts: int) -> None:
    """Let another writer finish, longer each time."""
    time.sleep(_WAIT_SECONDS * 2**conflicts * random.random())  # noqa: S311  (no secret)


# MERGED local_writes:
# Rows in memory written to Delta tables by delta-rs, where Spark would run jobs.
#
# delta-rs writes few rows far sooner than Spark. Every function here looks at the table first and
# leaves it to Spark unless it is certain what a writer has to do there: the table is where this
# process writes, its columns, constraints and properties are those that the contract declares, and
# its protocol has no feature but those. Both CHECK and NOT NULL are enforced by delta-rs, and a
# commit that another writer's commit contradicts is refused.


_READ_AHEAD: Final = 2_000_000
"""Rows that may all be in memory before the first is written."""


def append_rows(
    folder: str, table: Table, rows: pa.Table | Dataset, once: tuple[str, int] | None = None
) -> bool:
    """Append rows; once where Spark or this has written the transaction already.

    Args:
        folder: of the table, on this machine.
        table: what it is in the contract.
        rows: with the contract's columns and types; where there are none, nothing is committed.
        once: application and version of the append's transaction.

    Returns:
        Whether that is done; False = nothing was written, and Spark has to.

    Raises:
        OtherWriterError: another writer is faster, each time.
    """

    def append(delta: DeltaTable, options: CommitOptions) -> None:
        if count := _count(rows):
            given = rows if isinstance(rows, pa.Table) else _scanned(rows, count)
            write_deltalake(delta, given, mode="append", **options)

    return _changed(folder, table, append, once)


def _scanned(rows: Dataset, count: int) -> pa.RecordBatchReader:
    """So many rows. A scan with threads is faster, but reads gigabytes ahead of a writer."""
    if count <= _READ_AHEAD:
        return rows.scanner().to_reader()
    return rows.scanner(batch_readahead=1, fragment_readahead=1, use_threads=False).to_reader()


def _count(rows: pa.Table | Dataset) -> int:
    return int(rows.num_rows if isinstance(rows, pa.Table) else rows.count_rows())


def merge_rows(
    folder: str, table: Table, rows: pa.Table, once: tuple[str, int] | None = None, within: str = ""
) -> bool:
    """Update the rows whose key is there, insert the others.

    Args:
        folder: of the table, on this machine.
        table: what it is in the contract; its keys are not null.
        rows: with the contract's columns and types; a key's once.
        once: application and version of the merge's transaction.
        within: a column, not null, in which a key keeps its value; files without one of the rows'
            values are not read. '' = there is none.

    Returns:
        Whether that is done; False = nothing was written, and Spark has to, which refuses a key
        that comes twice.
    """
    keys = list(table.keys)
    same = " AND ".join(f"t.{key} = s.{key}" for key in keys)
    if not all(x.required for x in table.columns if x.key):
        return False
    if rows.group_by(keys).aggregate([]).num_rows < rows.num_rows:
        return False

    def merge(delta: DeltaTable, options: CommitOptions) -> None:
        on = f"{same} AND {one_of(f't.{within}', rows[within].to_pylist())}" if within else same
        merging = delta.merge(rows, on, source_alias="s", target_alias="t", **options)
        merging.when_matched_update_all().when_not_matched_insert_all().execute()

    return rows.num_rows == 0 or _changed(folder, table, merge, once)


def replace_rows(
    folder: str,
    table: Table,
    rows: pa.Table | Dataset,
    condition: str,
    once: tuple[str, int] | None = None,
) -> bool:
    """Replace the rows for which `one_of` holds by these.

    Returns:
        Whether that is done; False = nothing was written, and Spark has to.
    """

    def replace(delta: DeltaTable, options: CommitOptions) -> None:
        given = rows if isinstance(rows, pa.Table) else _scanned(rows, _count(rows))
        write_deltalake(delta, given, mode="overwrite", predicate=condition, **options)

    return _changed(folder, table, replace, once)


def change_rows(folder: str, table: Table, rows: pa.Table, gone: str, condition: str) -> bool:
    """Insert rows or replace those of their key; delete those where `gone` is true.

    Args:
        folder: of the table, on this machine.
        table: what it is in the contract; its keys are not null.
        rows: with the contract's columns and types, and `gone`; a key's once.
        gone: name of a boolean column.
        condition: `one_of`, true for all rows that may change, in the table called t.

    Returns:
        Whether that is done; False = nothing was written, and Spark has to.
    """
    same = " AND ".join(f"t.{key} = s.{key}" for key in table.keys)
    values = {name: f"s.{name}" for name in table.names}

    def change(delta: DeltaTable, options: CommitOptions) -> None:
        on = f"{same} AND {condition}"
        merging = delta.merge(rows, on, source_alias="s", target_alias="t", **options)
        merging = merging.when_matched_delete(f"s.{gone}")
        merging = merging.when_matched_update(values)
        merging.when_not_matched_insert(values, f"NOT s.{gone}").execute()

    return rows.num_rows == 0 or _changed(folder, table, change)


def update_rows(
    folder: str, table: Table, rows: pa.Table, on: str, values: Mapping[str, str]
) -> bool:
    """Set values in the rows `t` that match one of the rows `s`. False = Spark has to."""

    def update(delta: DeltaTable, options: CommitOptions) -> None:
        merging = delta.merge(rows, on, source_alias="s", target_alias="t", **options)
        merging.when_matched_update(dict(values)).execute()

    return rows.num_rows == 0 or _changed(folder, table, update)


def add_columns(folder: str, table: Table) -> bool:
    """Give a table the optional columns that it lacks.

    Returns:
        Whether it has them all now.
    """
    delta = opened(folder)
    if delta is None or unwritten_features(delta):
        return False
    existing = {field.name for field in delta.schema().fields}
    wanted = {x.name for x in table.columns if x.optional} - existing
    fields = Schema.from_json(table.schema.json()).fields
    if absent := [x for x in fields if x.name in wanted]:
        _alter(folder, TableAlterer.add_columns, absent)
    return True


def renew_checks(folder: str, table: Table) -> bool:
    """Give a table that an earlier version made the contract's CHECKs in place of its own.

    A new word for a column (an error, say) would be refused by the CHECK of before. The rows that
    are there must fit the new one. It is set as a property: delta-rs' `add_constraint` replaces
    none, so that a kill could leave the table without, and writes it down in words of its own.

    Returns:
        Whether the CHECKs that it has are the contract's now; False = only Spark can tell.

    Raises:
        InputError: a row does not fit; the table keeps the CHECK that it has.
    """
    delta = opened(folder)
    if delta is None or is_odd_place(folder) or unwritten_features(delta):
        return False
    properties = delta.metadata().configuration
    set_property = partial(TableAlterer.set_table_properties, raise_if_not_exists=False)
    for name, check in old_checks(properties, table).items():
        unfit = f"SELECT 1 FROM t WHERE ({check}) IS NOT TRUE LIMIT 1"  # noqa: S608  (the contract's)
        if QueryBuilder().register("t", delta).execute(unfit).read_all().num_rows:
            raise InputError(
                f"cannot upgrade table '{table.name}': one of its rows breaks the constraint "
                f"{check}, which this release of clwl adds. Correct or delete that row, then run "
                "the command again"
            )
        _alter(folder, set_property, {CONSTRAINT + name: check})
        if CONSTRAINT + name + MEANWHILE in properties:
            _alter(folder, TableAlterer.drop_constraint, name + MEANWHILE)
    return True


def _alter(folder: str, how: Callable[..., None], what: object) -> None:
    """Change what a table is, by a commit that is sent again as those of rows are."""
    commit(folder, lambda: delta_table(folder), lambda x, options: how(x.alter, what, **options))


def one_of(column: str, values: Sequence[str | int]) -> str:
    """delta-rs' SQL that is true where a column has one of the values."""
    quoted = (str(x) if isinstance(x, int) else "'" + x.replace("'", "''") + "'" for x in values)
    return f"{column} IN ({', '.join(quoted)})"


def delete_rows(folder: str, table: Table, condition: str) -> bool:
    """Delete the rows for which `one_of` holds.

    Returns:
        Whether that is done; False = nothing was deleted, and Spark has to.
    """

    def delete(delta: DeltaTable, options: CommitOptions) -> None:
        delta.delete(condition, **options)

    return _changed(folder, table, delete)


def expire_rows(folder: str, condition: str) -> bool:
    """As `delete_rows`, also from a table with a user's own columns, partitions or properties."""
    opening = partial(deletable, folder)
    return commit(folder, opening, lambda delta, options: delta.delete(condition, **options))


def deletable(folder: str) -> DeltaTable | None:
    """Return the table if `expire_rows` can delete from it."""
    delta = opened_to_write(folder)
    return None if delta is None or is_odd_place(folder) or unknown_features(delta) else delta


def clear_rows(folder: str, table: Table, columns: Sequence[str], condition: str) -> bool:
    """Set columns to null in the rows for which a condition holds, made of `one_of`.

    Returns:
        Whether that is done; False = nothing was written, and Spark has to.
    """

    def clear(delta: DeltaTable, options: CommitOptions) -> None:
        delta.update(dict.fromkeys(columns, "NULL"), predicate=condition, **options)

    return _changed(folder, table, clear)


def _changed(
    folder: str,
    table: Table,
    change: Callable[[DeltaTable, CommitOptions], None],
    once: tuple[str, int] | None = None,
) -> bool:
    """Change a table, if it is known."""
    with _offences_named(table):
        return commit(folder, lambda: _writable(folder, table), change, once)


@contextmanager
def _offences_named(table: Table) -> Iterator[None]:
    """A row that breaks a rule of the table becomes an error with its remedy.

    Raises:
        InputError: a key is null, or a value is none that its column may have.
    """
    try:
        yield
    except DeltaError as error:
        if "failed validation check" in str(error):
            checked = ", ".join(x.name for x in table.columns if x.check)
            words = (
                f"a row breaks a CHECK constraint on one of the columns {checked}; correct the row"
            )
        elif "declared as non-nullable" in str(error):
            words = "a row has null in a key column; give it a value"
        else:
            raise
        raise InputError(f"cannot write to table '{table.name}': {words}") from error


def _writable(folder: str, table: Table) -> DeltaTable | None:
    """The table, if it is as the contract declares it in all that a writer has to respect."""
    delta = opened_to_write(folder)
    if delta is None or is_odd_place(folder):
        return None
    return delta if _is_as_declared(delta, table, delta.metadata().configuration) else None


def takes_spark(folder: str, table: Table) -> bool:
    """Whether only Spark writes a table, also once it has this version's columns and CHECKs."""
    delta = opened(folder)
    if delta is None:
        return False
    properties = delta.metadata().configuration
    renewed = {x: y for x, y in properties.items() if not x.endswith(MEANWHILE)}
    renewed |= {CONSTRAINT + x: y for x, y in old_checks(properties, table).items()}
    later = {x.name for x in table.columns if x.optional} - {x.name for x in delta.schema().fields}
    return not _is_as_declared(delta, table, renewed, later)


def _is_as_declared(
    delta: DeltaTable, table: Table, properties: Mapping[str, str], but_for: Container[str] = ()
) -> bool:
    """Whether a table with these properties is the contract's, but for columns that it lacks."""
    if unknown_features(delta):
        return False
    if delta.metadata().partition_columns or not has_properties(properties, table):
        return False
    # Columns that a table was given later are its last ones.
    actual, declared = (
        {_signature(y) for y in json.loads(x)["fields"] if y["name"] not in but_for}
        for x in (delta.schema().to_json(), table.schema.json())
    )
    return actual == declared


def _signature(field: dict[str, object]) -> tuple[str, ...]:
    """A column's name, type, whether it may be null, and what is said of it but for comments."""
    metadata = {x: y for x, y in dict(field["metadata"]).items() if x != "comment"}  # type: ignore[call-overload]
    kind = json.dumps(field["type"], sort_keys=True)
    return str(field["name"]), kind, str(field["nullable"]), json.dumps(metadata, sort_keys=True)
