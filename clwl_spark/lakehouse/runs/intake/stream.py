"""The Spark stream of new messages, and the errors for missing or damaged message files.

A Spark stream sees only appended rows. If `messages` was changed in other ways, new messages are
found *by key*: a *rescan* reads the whole table, and leaves out the keys that are routed already.

A run's `taken` and `upto` are the versions of `messages` at which its batch starts and ends.
`taken` is None if only Spark's checkpoint knows it, NOTHING in a lake's first batch, and UNKNOWN if
only the keys can show what is new. A run that `is_by_key` is a rescan already.
"""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import product
from typing import Final

import pyarrow as pa
import pyarrow.parquet as pq
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import LostMessagesError
from clwl_spark.lakehouse.runs.progress import mark_in_checkpoint, newest_mark
from clwl_spark.lakehouse.runs.run_record import NOTHING, UNKNOWN, IntakeMark, Run
from clwl_spark.lakehouse.runs.runs import written_end
from clwl_spark.lakehouse.store.delta_log import Commit
from clwl_spark.lakehouse.store.history import commits_after
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.local_reads import active_files
from clwl_spark.routing.intake.user_frame import UserFrame
from clwl_spark.spark.filesystem import files
from clwl_spark.spark.filesystem.files import is_file, parquet_file, parquet_source
from clwl_spark.spark.filesystem.locations import base_name
from clwl_spark.tables import MESSAGES, OUTCOMES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.portable import make_valid_utf8


def unreadable_messages(lake: Lake, *, reads: bool) -> LostMessagesError | None:
    """Return an error for the first missing or damaged file of messages; None if there is none.

    It is used to explain why a run has failed. Only the footers are checked, because there may be
    terabytes of rows. With `reads`, all rows are then read too.
    """
    data_files = _message_files(lake)
    checks = (_check_footer, _check_all_rows) if reads else (_check_footer,)
    for check, (path, rows) in product(checks, data_files):
        if why := check(path, rows):
            return lost_file_error(lake, path, why)
    return None


def first_missing_file(data_files: Sequence[tuple[str, int]]) -> str | None:
    """Return the path of the first of these data files that is missing; None if all exist."""
    return files.first_missing([path for path, _ in data_files])


def lost_file_error(lake: Lake, path: str, why: str = "gone") -> LostMessagesError:
    """Build the error for a message file that is in the Delta log, but is gone or damaged."""
    name = base_name(path)
    return LostMessagesError(
        f"the data file {name} of the messages table in lake {lake.root} is {why}. Restore it "
        "from a backup. To discard its messages instead, delete the file and remove it from the "
        "Delta log (FSCK REPAIR TABLE in Spark, or DeltaTable.repair() in Python)"
    )


def _check_footer(path: str, rows: int) -> str:
    """Return "gone" or "damaged" if a file's footer is missing or wrong; otherwise ''."""
    if not is_file(path):
        return "gone"
    with suppress(OSError, pa.ArrowException):
        return "" if pq.read_metadata(parquet_source(path)).num_rows == rows else "damaged"
    return "damaged"


def _check_all_rows(path: str, rows: int) -> str:
    """Read a whole file, and return "damaged" if that fails or rows are missing; otherwise ''."""
    with suppress(OSError, pa.ArrowException), parquet_file(path) as file:
        return "" if sum(batch.num_rows for batch in file.iter_batches()) == rows else "damaged"
    return "damaged"


def _message_files(lake: Lake) -> Sequence[tuple[str, int]]:
    """Return the (path, rows) of the current files of `messages`, to check them for losses.

    The list is empty if the Delta log cannot supply it, so that no file is reported as lost.
    """
    return active_files(lake.path(MESSAGES.name), version=None) or []


ANY_AGE: Final = {
    "spark.databricks.delta.vacuum.enforceTimeTravelWithinDeletedFileRetentionDuration": "false"
}
"""The version before a batch may be weeks old, and still have all of its files."""
MESSAGE_KEY: Final = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID)
"""The columns by which every engine distinguishes a new message from a routed one."""
_GONE: Final = re.compile(r"FILE_NOT_EXIST\b|FILE_NOT_FOUND|DIFFERENT_DELTA_TABLE")
_NEEDS_NEW_STREAM: Final = re.compile(
    "DELTA_STREAMING_INCOMPATIBLE_SCHEMA_CHANGE|DELTA_SCHEMA_CHANGED|DELTA_MISSING_FILES"
)
"""A stream cannot pass a commit that drops, renames or retypes a column. When it resumes, it also
reads the commits of its last batch, which log cleanup may have removed. A new one starts later."""
_ROUTED: Final = (OUTCOMES.name, REJECTED_MESSAGES.name)


def needs_keys(lake: Lake, run: Run) -> bool:
    """Return whether a Spark stream would miss new messages, so the table must be rescanned.

    That happens after a commit that may mix old and new rows (`Commit.hides_rows`), and when the
    table was recreated, its log has lost commits, or new files were compacted and vacuumed.
    `is_fixed_by_keys` handles the cases that only Spark can see.
    """
    # A rescan or a lake's first batch reads the whole table anyway. Without `taken`, there is no
    # version to compare with.
    if run.is_by_key or run.taken is None or run.taken.version == NOTHING:
        return False
    upto = run.upto or newest_mark(lake)
    if upto is None:
        return False
    if run.taken.version == UNKNOWN or run.taken.table_id != upto.table_id:
        return True
    commits = commits_after(lake, MESSAGES.name, run.taken.version, upto.version)
    # None means that the log has lost some of them.
    if commits is None or any(commit.hides_rows for commit in commits):
        return True
    if not _may_be_vacuumed(commits):
        return False
    added = lake.backend.appended_files(MESSAGES.name, run.taken.version, upto.version)
    return first_missing_file(added) is not None


def _may_be_vacuumed(commits: Sequence[Commit]) -> bool:
    """Return whether a VACUUM may have deleted files that these Delta commits appended.

    That takes a compaction first, which shows as a commit that adds no rows.
    """
    return any(commit.new_rows == 0 for commit in commits)


def is_fixed_by_keys(lake: Lake, run: Run, error: Exception) -> bool:
    """Return whether a rescan of `messages` would get past the error of a failed Spark stream.

    It does if commits or files are missing, or if the schema has changed. But a batch that has
    begun to write must keep its messages, so it cannot switch to a rescan.
    """
    # A rescan or a lake's first batch has read the whole table already. Without `taken`, only the
    # stream's checkpoint knows what is routed.
    if run.is_by_key or run.taken is None or run.taken.version == NOTHING:
        return False
    needs_new_stream = _NEEDS_NEW_STREAM.search(str(error)) is not None
    has_lost_files = _GONE.search(str(error)) is not None
    if not (needs_new_stream or has_lost_files) or written_end(lake, run) is not None:
        return False
    if needs_new_stream or needs_keys(lake, run):
        return True
    # The rows of a file that was compacted and then vacuumed are in other files now.
    if lake.backend.shows_files:
        return first_missing_file(_message_files(lake)) is None
    return _may_be_vacuumed(commits_after(lake, MESSAGES.name, run.taken.version) or ())


def has_lost_its_end(lake: Lake, run: Run) -> bool:
    """Return whether Spark cannot repeat a killed batch with exactly the same messages.

    The batch has to end at the recorded version, `upto`. A stream stops either where its checkpoint
    says, or at the table's newest version, so one of those must be `upto`.
    """
    # A batch without a recorded end may still take any messages.
    return run.upto is not None and run.upto not in (
        mark_in_checkpoint(lake, run),
        newest_mark(lake),
    )


def with_checkpoint_by_key(lake: Lake, run: Run, operator: str) -> Run:
    """Return the run with a new Spark checkpoint, whose stream rescans all of `messages`.

    It finds the unrouted ones by an anti-join. The run must not have written anything yet.

    `operator` is the stateful operator of the new stream.
    """
    # Fix the versions of `outcomes` and `rejected_messages`, so that a retry finds the same rows.
    keys_as_of = tuple(map(lake.version, _ROUTED))
    keyed_run = run.with_new_checkpoint(operator, keys_as_of)
    # The keys now decide what is new, and no longer the version that earlier batches have reached.
    unknown_start = replace(run.taken or IntakeMark(), version=UNKNOWN)
    return replace(keyed_run, taken=unknown_start)


def new_messages(lake: Lake, run: Run) -> UserFrame:
    """Return the Spark stream of the messages that a run has to route, one row each.

    In a rescan, its first batch is the whole table without what earlier batches have routed or
    rejected. Those are the same rows on every attempt, whatever a killed run has written. A run
    that routes past messages again reads their put-time range instead, and not as a stream.
    """
    if run.restates is not None and run.upto is not None:
        return as_user_frame(lake.read_period(MESSAGES.name, run.restates, run.upto.version))
    if run.taken is None or not run.begins_checkpoint:
        # The checkpoint knows where the stream continues. Spark reads batch 0 again when batch 1
        # starts, so both count as early.
        return UserFrame.of(lake.stream_as_stored(MESSAGES.name, is_early=run.batch_id <= 1))
    if not run.is_by_key:
        # A new checkpoint starts after the version that is routed.
        return UserFrame.of(lake.stream_as_stored(MESSAGES.name, run.taken.version))

    outcomes_version, rejected_version = run.keys_as_of
    routed = lake.frame_as_of(OUTCOMES.name, outcomes_version).select(*MESSAGE_KEY)
    rejected = lake.frame_as_of(REJECTED_MESSAGES.name, rejected_version).select(*MESSAGE_KEY)
    unrouted = with_new_keys(lake.stream(MESSAGES.name), routed.union(rejected))
    return as_user_frame(unrouted)


def as_user_frame(messages: DataFrame) -> UserFrame:
    """Wrap rows of `messages` that the lake has normalized already."""
    return UserFrame(
        messages, unnormalized=frozenset(), columns=frozenset(MESSAGES.names), names={}
    )


def with_new_keys(rows: DataFrame, existing: DataFrame) -> DataFrame:
    """Return the rows whose message key is not in `existing`."""
    routed_keys = existing.select(*(F.col(name).alias(f"routed_{name}") for name in MESSAGE_KEY))

    key = {name: F.col(name) for name in MESSAGE_KEY}
    key[c.QMGR] = make_valid_utf8(c.QMGR)  # A rejected message was stored with its name repaired.
    is_same = [column.eqNullSafe(F.col(f"routed_{name}")) for name, column in key.items()]
    return rows.join(routed_keys, is_same, "left_anti")
