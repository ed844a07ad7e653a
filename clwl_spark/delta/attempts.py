"""Attempts to commit to a table, of which it may be unknown whether they are done.

Between here and an object store an answer may be lost after a put was done, and a listing may lack
a commit that is there: delta-rs then takes its own commit for another writer's, or says that the
version it has just made is not available. So each commit says whose it is, and in case of doubt the
log is read, commit by commit, by their names.

A put whose time is up may arrive yet, but only as the version that it was for. The next attempt is
for the same version, and one of the two is refused; or that version is there, and says whose it is.
"""

import random
import re
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from typing import Final, TypedDict

from deltalake import CommitProperties, DeltaTable, PostCommitHookProperties, Transaction
from deltalake.exceptions import CommitFailedError, DeltaError

from clwl_spark.delta.creation import LOG
from clwl_spark.delta.protocol import has_transaction, keep_opened
from clwl_spark.delta.retention import LOG_RETENTION, cleans_log
from clwl_spark.delta.table_usage import note_written
from clwl_spark.errors import OtherWriterError
from clwl_spark.storage import access
from clwl_spark.storage.files import is_file, is_late, read_text, refusal, store_error
from clwl_spark.storage.places import is_store, joined, name_of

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
