"""How far routing has read the messages, and whether the tables still have what it wrote.

Users restore, copy and truncate tables by hand. A batch that is in `runs` but not in another table
would never be routed again, and the next one would start from the wrong state. Each run therefore
first compares the tables: the transactions of a batch's appends, the batch of `router_memory`, and
the positions in `messages`.

A transaction does not prove that its rows exist, nor the reverse: RESTORE removes the rows and
leaves the transaction, and transactions can expire. Row counts and the log decide those cases.

A *mark* is a version of the table `messages`. A run's `taken` is the mark at which its batch
starts, and its `upto` the one at which it ends. A lake numbers its *batches* for all time, while
Spark numbers *micro-batches* from 0 in each checkpoint, which starts at the run's `first_batch`.

A *transaction* is Delta's ID of a write. `run.once(table)` gives it: an `application` that is the
same for all batches, and the batch ID as its version.
"""

import math
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Final

import pyarrow.compute as pc

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.runs.run_record import IntakeMark, Run
from clwl_spark.lakehouse.runs.runs import finished_runs, newest_run, run_after, run_of_batch
from clwl_spark.lakehouse.store.delta_log import Offsets, undone_by_restore
from clwl_spark.lakehouse.store.history import has_changes_after
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.protocol import NO_TRANSACTION
from clwl_spark.lakehouse.store.retention import transaction_lifetime
from clwl_spark.rows import Row, without_empty
from clwl_spark.spark.files import hadoop_path
from clwl_spark.spark.filesystem.locations import join_path
from clwl_spark.tables import MESSAGES, OUTCOMES, REJECTED_MESSAGES, ROUTER_MEMORY, RUNS


def is_all_routed(lake: Lake, run: Run) -> bool:
    """Return whether table `messages` certainly has not changed since it was last routed.

    A run can then end at once. If in doubt, the result is false, and the run looks for new
    messages.
    """
    taken = mark_before(lake, run)
    # A negative version means that nothing was read yet, or that it is unknown how much.
    if taken is None or taken.version < 0:
        return False
    newest = newest_mark(lake)
    if newest is None or taken.table_id != newest.table_id:
        return False
    # None means that the log has lost commits, which is no proof.
    return has_changes_after(lake, MESSAGES.name, taken.version, newest.version) is False


def newest_mark(lake: Lake) -> IntakeMark | None:
    """Return the Delta table ID and newest version of `messages`; None if it is unreadable."""
    identity = lake.backend.identity(MESSAGES.name)
    return None if identity is None else IntakeMark(*identity)


def mark_before(lake: Lake, run: Run) -> IntakeMark | None:
    """Return the Delta version of `messages` that earlier runs routed up to; None if unknown."""
    if run.taken is not None:
        return run.taken
    # `runs` does not record it, so only Spark's checkpoint can know.
    if not run.checkpoint:
        return None
    offsets = _checkpoint_offsets(lake, run)
    previous_micro_batch = run.batch_id - 1 - run.first_batch
    # Its end counts only if the previous batch is committed, and no later one has begun.
    if not offsets.is_last(previous_micro_batch):
        return None
    return _mark_after(offsets, previous_micro_batch)


def mark_in_checkpoint(lake: Lake, run: Run) -> IntakeMark | None:
    """Return the Delta version of `messages` at which a run's micro-batch ends; None if unknown.

    It is read from the offsets in Spark's streaming checkpoint.
    """
    if not run.checkpoint:
        return None
    return _mark_after(_checkpoint_offsets(lake, run), run.batch_id - run.first_batch)


def covered_upto(lake: Lake, run: Run, checkpoint: str, batch: int) -> IntakeMark | None:
    """Return the version of `messages` that the planning stream has read up to, for this run.

    That stream reads the new messages before routing does, to find their distinct puts.
    `checkpoint` and `batch` are its checkpoint and micro-batch. Routing need not validate the
    columns that the stream found clean, but only if both read the same rows. So the result is None
    unless both start at the same version.
    """
    # The killed attempt may have advanced the planning stream.
    if run.resumed:
        return None
    offsets = Offsets(checkpoint, lake.backend.session_for(lake.checkpoint_root))
    if batch == 0:  # Both streams then start at the same place only if both are new.
        has_same_start = run.batch_id == run.first_batch
    else:
        has_same_start = run.taken is not None and run.taken == _mark_after(offsets, batch - 1)
    return _mark_after(offsets, batch) if has_same_start else None


def is_checkpoint_lost(lake: Lake, run: Run) -> bool:
    """Return whether Spark's checkpoint lacks the previous batch, which `runs` has recorded."""
    # Without `taken`, there is nothing to compare with. A new checkpoint has no previous batch.
    if run.taken is None or run.batch_id == run.first_batch:
        return False
    return not _checkpoint_offsets(lake, run).has_begun(run.batch_id - 1 - run.first_batch)


def committed_batch(lake: Lake, run: Run) -> int | None:
    """Return the ID of the newest routing batch committed in the run's Spark checkpoint.

    The result is None if there is none. It is also None for a resumed run with a remote checkpoint:
    the server may still be finishing the killed client's batch, so the answer could change.
    """
    # `session_for` returns a session if the checkpoint is remote, and has to be read through it.
    if not run.checkpoint or (run.resumed and lake.backend.session_for(lake.checkpoint_root)):
        return None
    committed = _checkpoint_offsets(lake, run).done()
    # Spark counts from 0 in each checkpoint.
    return committed[-1] + run.first_batch if committed else None


def reopen_batch(lake: Lake, run: Run) -> None:
    """Delete a killed run's commit from Spark's checkpoint, so the stream repeats the batch.

    This is for a run that was killed after Spark had committed its micro-batch, but before it was
    marked DONE. In any other case nothing is deleted.
    """
    offsets = _checkpoint_offsets(lake, run)
    micro_batch = run.batch_id - run.first_batch
    # The checkpoint's newest commit must be this batch, and end where the run has recorded.
    is_last_commit = run.upto is not None and offsets.done()[-1:] == [micro_batch]
    if not is_last_commit or _mark_after(offsets, micro_batch) != run.upto:
        return
    if run_of_batch(lake, run.batch_id).written is not None:  # a Connect server finished it since
        return
    # The stream may have begun a next batch, which no run has claimed.
    for name in (f"offsets/{micro_batch + 1}", f"commits/{micro_batch}"):
        file = hadoop_path(lake.spark, join_path(offsets.folder, name))
        if file is None:
            raise LakeStateError(
                f"an earlier `clwl route` on lake {lake.root} was interrupted in batch "
                f"{run.batch_id}, which cannot be resumed through Spark Connect. Run it once in a "
                "session without Connect"
            )
        file.delete()


def _mark_after(offsets: Offsets, batch: int) -> IntakeMark | None:
    """Return the version of `messages` at which a micro-batch ends, by Spark's offsets.

    The result is None if the micro-batch has read only a part of its last version.
    """
    end = offsets.whole_end(batch)
    return None if end is None else IntakeMark(*end)


def _checkpoint_offsets(lake: Lake, run: Run) -> Offsets:
    folder = join_path(lake.checkpoint_root, run.checkpoint)
    return Offsets(folder, lake.backend.session_for(lake.checkpoint_root))


BATCH: Final = "batch_id"
NO_BATCH: Final = -1
"""Comes before the first batch."""
_COUNTED: Final = {OUTCOMES.name: "outcomes", REJECTED_MESSAGES.name: "rejected"}
"""The tables to which a batch appends, and the column of `runs` that counts those rows."""
_RESTORE: Final = (
    "restore the folders of all the lake's tables from the same backup (Delta's RESTORE is not "
    "enough, because a restored table ignores writes that it has seen before), or start again in "
    "a new lake"
)


@dataclass(frozen=True, slots=True)
class Losses:
    """The finished batches that `outcomes`, `rejected_messages` and `router_memory` have lost."""

    outcomes: tuple[int, ...] = ()
    rejected: tuple[int, ...] = ()
    memory: tuple[int, ...] = ()

    @property
    def batches(self) -> list[int]:
        """The sorted IDs of the routed batches whose rows any table has lost."""
        return sorted({*self.outcomes, *self.rejected, *self.memory})

    def by_table(self) -> dict[str, tuple[int, ...]]:
        """Return, by table name, the IDs of the routed batches whose rows it has lost."""
        lost = {
            OUTCOMES.name: self.outcomes,
            REJECTED_MESSAGES.name: self.rejected,
            ROUTER_MEMORY.name: self.memory,
        }
        return without_empty(lost)


def require_no_losses(lake: Lake, *, may_write: bool = False) -> None:
    """Raise `LakeStateError` if a table has lost a batch that `runs` lists as finished.

    `may_write` allows an empty append, by which Spark finds out whether a table has a transaction.
    """
    repair = (
        "run `clwl state repair`, which routes those messages again and recreates the same rows"
    )
    remedy = repair if lake.backend.shows_files else _RESTORE
    for table, batches in find_losses(lake, may_write=may_write).by_table().items():
        raise LakeStateError(
            f"table {table} of lake {lake.root} has lost batch {batches[0]} of the "
            f"routing results, although the log of routing runs (table {RUNS.name}) "
            f"shows that it was written. To fix this, {remedy}"
        )


def find_losses(lake: Lake, *, may_write: bool = False) -> Losses:
    """Return the finished routing batches whose rows are missing from a table, as after RESTORE.

    Without `may_write`, Spark can only check `router_memory` (`probe_transaction`).

    Raises:
        LakeStateError: `runs` or `messages` is older than the other tables.
    """
    last_run = newest_run(lake)
    state_batch = state_batch_id(lake)
    last_batch = last_run[BATCH] if last_run else NO_BATCH
    if state_batch > last_batch:
        evidence = f"table {ROUTER_MEMORY.name} already has batch {state_batch}"
        raise _table_behind_error(lake, RUNS.name, evidence, last_batch)
    if last_run is None:
        return Losses()
    _require_routed_version(lake, last_run)
    # Every batch with outcomes writes a state, so those after the newest state are lost.
    memory = finished_batches_after(lake, state_batch)
    if not (lake.backend.shows_transactions or may_write):
        return Losses(memory=memory)
    find = _lost_results if lake.backend.shows_transactions else _newest_batch_if_lost
    outcomes = find(lake, OUTCOMES.name, last_run)
    return Losses(outcomes, find(lake, REJECTED_MESSAGES.name, last_run), memory)


def _lost_results(lake: Lake, table: str, last_run: Row) -> tuple[int, ...]:
    """Return the IDs of the finished batches whose rows `outcomes` or `rejected_messages` has lost.

    A batch is lost if it is newer than the table's last Delta transaction. If the table has too few
    rows, a batch is also lost if a RESTORE has undone it, or if the table has no transactions
    although the batch's cannot have expired. `last_run` is the newest row of `runs`.
    """
    application = run_after(last_run).once(table).application
    newest_batch = lake.newest_transaction(table, application)
    if newest_batch > last_run[BATCH]:
        evidence = f"table {table} already has batch {newest_batch}"
        raise _table_behind_error(lake, RUNS.name, evidence, last_run[BATCH])

    lost: set[int] = set()
    if newest_batch != NO_TRANSACTION:
        lost.update(finished_batches_after(lake, newest_batch, table))
    # The next two signs are not proof by themselves, so they count only if rows are missing.
    if _lacks_rows(lake, table):
        if newest_batch == NO_TRANSACTION:
            lost.update(_not_expired(lake, table))
        undone = undone_by_restore(lake.path(table), application)
        lost |= undone.intersection(finished_batches_after(lake, NO_BATCH, table))
    return tuple(sorted(lost))


def may_have_expired(lake: Lake, run: Run, table: str) -> bool:
    """Return whether a killed run may have written to a table although Delta no longer says so.

    Delta's transaction IDs can expire, and a repeated write would then duplicate the rows.
    """
    if not run.resumed:
        return False
    if lake.backend.shows_transactions:
        transaction = lake.newest_transaction(table, run.once(table).application)
        # Rows without any transaction show that the transactions have expired.
        return transaction == NO_TRANSACTION and lake.count(table) > 0
    # Spark cannot read transactions, so the run's age decides.
    return run.started_at <= _expired_before(lake, table)


def ends_before(lake: Lake, run: Run, table: str) -> bool:
    """Return whether a table certainly has none of the rows of this run's batch.

    That is taken to be so if it has exactly as many rows as the earlier runs wrote. A repair can
    then append the whole batch. If in doubt, the result is false, and the repair compares keys.
    """
    if may_have_expired(lake, run, table):
        return False
    return lake.count(table) == _rows_written(lake, table, before=run.batch_id)


def surplus_rows(lake: Lake) -> dict[str, tuple[int, int]]:
    """Return (rows written, rows found) for each table that has more rows than routing wrote."""
    surplus = {}
    for table in _COUNTED:
        written = _rows_written(lake, table)
        stored = lake.count(table)
        if stored > written:
            surplus[table] = (written, stored)
    return surplus


def finished_batches_after(
    lake: Lake, batch_id: int, table: str = OUTCOMES.name
) -> tuple[int, ...]:
    """Return the sorted IDs of the finished batches after one that wrote any rows to a table."""
    column = _COUNTED[table]
    runs = finished_runs(lake, column)
    return tuple(run[BATCH] for run in runs if run[BATCH] > batch_id and run[column])


def require_matching_checkpoint(lake: Lake, run: Run) -> None:
    """Raise if Spark's checkpoint has batches that `runs` lacks, or has read other messages."""
    committed = committed_batch(lake, run)
    if committed is None:
        return
    # If the checkpoint ends with the previous batch, that must end where `runs` says this one
    # starts.
    previous = replace(run, batch_id=run.batch_id - 1)
    previous_end = mark_in_checkpoint(lake, previous) if committed == previous.batch_id else None
    # A checkpoint that begins with this batch has no previous one.
    is_comparable = previous_end is not None and run.taken is not None and not run.begins_checkpoint
    has_read_other_messages = is_comparable and previous_end != run.taken
    if committed >= run.batch_id or has_read_other_messages:
        raise LakeStateError(
            f"the Spark checkpoint {lake.checkpoint_root}/{run.checkpoint} and the log of routing "
            "runs (table runs) disagree about which messages were routed up to batch "
            f"{previous.batch_id}. If the lake's tables are correct, delete the checkpoint, and "
            f"routing resumes from them. Otherwise, {_RESTORE}"
        )


def state_batch_id(lake: Lake) -> int:
    """Return the newest batch that has written to `router_memory`; NO_BATCH if none has."""
    batches = lake.in_memory(ROUTER_MEMORY.name, names=[BATCH])[BATCH]
    return max(batches.drop_null().to_pylist(), default=NO_BATCH)


def _require_routed_version(lake: Lake, row: Row) -> None:
    """Raise if `messages` was rolled back to before the version that a `row` of `runs` has read."""
    newest = newest_mark(lake)
    routed_version = row["messages_version"]
    if routed_version is None:  # An unfinished run may know only where it began.
        routed_version = row["messages_from"]
    # The versions of a table that was recreated, and so has another ID, cannot be compared.
    if newest is None or routed_version is None or newest.table_id != row["messages_id"]:
        return
    if newest.version < routed_version:
        evidence = f"its version {routed_version} was already routed"
        raise _table_behind_error(lake, MESSAGES.name, evidence, newest.version)


def _table_behind_error(lake: Lake, table: str, evidence: str, last: int) -> LakeStateError:
    """Build the error for a table that is older than the lake's other tables.

    `last` is its newest batch or version, and `evidence` says what shows that there was a later
    one.
    """
    return LakeStateError(
        f"table {table} of lake {lake.root} is behind the other tables, as if it "
        f"had been restored from an older backup: it ends at {last}, but {evidence}. To fix this, "
        f"{_RESTORE}"
    )


def _newest_batch_if_lost(lake: Lake, table: str, last_run: Row) -> tuple[int, ...]:
    """Return the ID of the last batch that wrote to a table, in a tuple, if the table has lost it.

    Otherwise the tuple is empty. The batch is lost if the table does not know its transaction,
    although that cannot have expired, and rows are missing. Spark can check only that batch.
    """
    batches = finished_batches_after(lake, NO_BATCH, table)
    if not batches:
        return ()
    newest = batches[-1]
    transaction = replace(run_after(last_run), batch_id=newest).once(table)
    is_lost = (
        not lake.backend.probe_transaction(table, transaction)
        and _lacks_rows(lake, table)
        and newest in _not_expired(lake, table)
    )
    return (newest,) if is_lost else ()


def _lacks_rows(lake: Lake, table: str) -> bool:
    """Return whether a table has fewer rows than routing wrote. They may be deleted on purpose."""
    written = _rows_written(lake, table)
    return written > 0 and lake.count(table) < written


def _rows_written(lake: Lake, table: str, before: float = math.inf) -> int:
    column = _COUNTED[table]
    runs = finished_runs(lake, column)
    return sum(run[column] or 0 for run in runs if run[BATCH] < before)


def _not_expired(lake: Lake, table: str) -> tuple[int, ...]:
    """Return the finished batches that wrote to a table too recently for it to have forgotten."""
    limit = _expired_before(lake, table)
    expired = lake.in_memory(RUNS.name).filter(pc.field("started_at") <= limit)[BATCH].to_pylist()
    return finished_batches_after(lake, max(expired, default=NO_BATCH), table)


def _expired_before(lake: Lake, table: str) -> datetime:
    """Return the time before which a table may have forgotten the transactions of its writes."""
    properties = lake.properties(table) if lake.exists(table) else {}
    return datetime.now(UTC) - transaction_lifetime(properties)
