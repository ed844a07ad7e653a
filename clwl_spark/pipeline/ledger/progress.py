"""How far routing has read, and whether the tables still have what it wrote."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any, Final

import pyarrow.compute as pc
from pyarrow.dataset import Dataset, dataset

from clwl_spark.errors import LakeStateError
from clwl_spark.filesystem.locations import joined
from clwl_spark.pipeline.ledger.run_record import IntakeMark, Run
from clwl_spark.pipeline.ledger.runs import DONE, after, run_of_batch
from clwl_spark.spark.files import hadoop_path
from clwl_spark.store.creation import transaction_lifetime
from clwl_spark.store.delta_log import Offsets, undone_by_restore
from clwl_spark.store.history import changes_after
from clwl_spark.store.lake import Lake
from clwl_spark.store.protocol import NO_TRANSACTION
from clwl_spark.store.spark_tables import is_appended
from clwl_spark.tables import MESSAGES, OUTCOMES, REJECTED_MESSAGES, ROUTER_MEMORY, RUNS, TABLES
from clwl_spark.tables import columns as c

# MERGED source_offsets:
# How far the messages are taken: what a run's row says, or Spark's checkpoint.


def all_taken(lake: Lake, run: Run) -> bool:
    """Whether it is certain that there is nothing to route.

    Args:
        lake: the lake.
        run: a run that has begun.
    """
    taken = taken_before(lake, run)
    if taken is None or taken.version < 0:
        return False
    now = newest(lake)
    if now is None or taken.table_id != now.table_id:
        return False
    return changes_after(lake, MESSAGES.name, taken.version, now.version) is False


def newest(lake: Lake) -> IntakeMark | None:
    """The table `messages` as it is now; None where delta-rs, which is to tell it, cannot."""
    identity = lake.backend.identity(MESSAGES.name)
    return None if identity is None else IntakeMark(*identity)


def taken_before(lake: Lake, run: Run) -> IntakeMark | None:
    """What the batches before the run's have taken.

    Returns:
        It; None where only the stream can tell.
    """
    if run.taken is not None:
        return run.taken
    if not run.checkpoint:
        return None
    offsets, before = _offsets(lake, run), run.batch_id - 1 - run.first_batch
    return _taken(offsets, before) if offsets.is_last(before) else None


def taken_by_batch(lake: Lake, run: Run) -> IntakeMark | None:
    """What is taken after the run's batch, as the checkpoint that it goes through says.

    Returns:
        It; None where the checkpoint does not have the batch.
    """
    if not run.checkpoint:
        return None
    return _taken(_offsets(lake, run), run.batch_id - run.first_batch)


def is_checkpoint_lost(lake: Lake, run: Run) -> bool:
    """Whether it is certain that the run's checkpoint lacks the batch before, but needs it not.

    Args:
        lake: the lake.
        run: that has begun.
    """
    if run.taken is None or run.batch_id == run.first_batch:
        return False
    return not _offsets(lake, run).has_begun(run.batch_id - 1 - run.first_batch)


def committed_batch(lake: Lake, run: Run) -> int | None:
    """The newest batch that the checkpoint which a run goes through has done.

    Returns:
        None where it has done none; or where a server, which goes on with the batch of a client
        that was killed, may do so at any moment.
    """
    if not run.checkpoint or (run.resumed and lake.backend.session_for(lake.checkpoint_root)):
        return None
    done = _offsets(lake, run).done()
    return done[-1] + run.first_batch if done else None


def reopen_batch(lake: Lake, run: Run) -> None:
    """Let the stream repeat a batch that it has committed, but whose run was not finished.

    Raises:
        LakeStateError: the session cannot reach the checkpoint's files.
    """
    offsets, batch = _offsets(lake, run), run.batch_id - run.first_batch
    if run.upto is None or offsets.done()[-1:] != [batch] or _taken(offsets, batch) != run.upto:
        return
    if run_of_batch(lake, run.batch_id).written is not None:  # a Connect server finished it since
        return
    # The stream may have begun a next batch, which no run has claimed.
    for name in (f"offsets/{batch + 1}", f"commits/{batch}"):
        if (file := hadoop_path(lake.spark, joined(offsets.folder, name))) is None:
            raise LakeStateError(
                f"an earlier `clwl route` on lake {lake.root} was interrupted in batch "
                f"{run.batch_id}, which cannot be resumed through Spark Connect. Run it once in a "
                "session without Connect"
            )
        file.delete()


def _taken(offsets: Offsets, batch: int) -> IntakeMark | None:
    """What is taken after a batch of the checkpoint; None = its end is within a version."""
    end = offsets.whole_end(batch)
    return None if end is None else IntakeMark(*end)


def _offsets(lake: Lake, run: Run) -> Offsets:
    return Offsets(
        joined(lake.checkpoint_root, run.checkpoint), lake.backend.session_for(lake.checkpoint_root)
    )


# MERGED losses:
# What a lake's tables have lost of the batches that `runs` says are done.
#
# Tables are restored, copied and cut off by hand. A batch that `runs` has and another table has not
# would never be routed again, and the next one would begin with the wrong memory. So each run first
# compares the tables by what is in them: the transactions of a batch's appends, the batch of
# `router_memory`, the positions in `messages`. Batches of earlier versions of this package, whose
# rows say no `memory_version`, are not compared.
#
# A transaction does not prove that its rows exist, nor the reverse: RESTORE removes the rows and
# leaves the transaction, and transactions can expire. Row counts and the log decide those cases.


BATCH: Final = "batch_id"
NO_BATCH: Final = -1
"""Comes before the first batch."""
_COUNTED: Final = {OUTCOMES.name: "outcomes", REJECTED_MESSAGES.name: "rejected"}
"""Tables that a batch is appended to, and the column of `runs` that says with how many rows."""
_STARTED: Final = "started_at"
_SINCE: Final = "memory_version"
"""Is null in rows of versions of this package whose batches are not compared."""
_RESTORE: Final = (
    "restore the folders of all the lake's tables from the same backup (Delta's RESTORE is not "
    "enough, because a restored table ignores writes that it has seen before), or start again in "
    "a new lake"
)


@dataclass(frozen=True, slots=True)
class Losses:
    """Batches that are done, of which tables have nothing.

    Attributes:
        outcomes: batches that `outcomes` has lost, ascending.
        rejected: batches that `rejected_messages` has lost, ascending.
        memory: batches after which `router_memory` is not as it was, ascending.
    """

    outcomes: tuple[int, ...] = ()
    rejected: tuple[int, ...] = ()
    memory: tuple[int, ...] = ()

    @property
    def batches(self) -> list[int]:
        """All of them, ascending."""
        return sorted({*self.outcomes, *self.rejected, *self.memory})

    def by_table(self) -> dict[str, tuple[int, ...]]:
        """The lost batches of each table that has lost some."""
        tables = (OUTCOMES.name, REJECTED_MESSAGES.name, ROUTER_MEMORY.name)
        lost = zip(tables, (self.outcomes, self.rejected, self.memory), strict=True)
        return {table: batches for table, batches in lost if batches}


def refuse_losses(lake: Lake, *, may_write: bool = False) -> None:
    """Compare the tables with `runs`, before anything is routed.

    Args:
        lake: with all tables that routing writes.
        may_write: the user has that right, without which Spark tells of `router_memory` alone.

    Raises:
        LakeStateError: a table has lost a batch, or they are not of one moment.
    """
    repair = (
        "run `clwl state repair`, which routes those messages again and recreates the same rows"
    )
    remedy = repair if lake.backend.shows_files else _RESTORE
    for table, batches in losses(lake, may_write=may_write).by_table().items():
        raise LakeStateError(
            f"table {lake.name_of(table)} of lake {lake.root} has lost batch {batches[0]} of the "
            f"routing results, although the log of routing runs (table {lake.name_of(RUNS.name)}) "
            f"shows that it was written. To fix this, {remedy}"
        )


def losses(lake: Lake, *, may_write: bool = False) -> Losses:
    """What the tables have lost; arguments are those of `refuse_losses`.

    Raises:
        LakeStateError: the tables are not of one moment, and it cannot be told what was lost.
    """
    rows = lake.greatest(RUNS.name, BATCH)
    remembered = remembered_batch(lake)
    last = rows[0][BATCH] if rows else NO_BATCH
    if remembered > last:
        raise _behind(
            lake, RUNS.name, f"table {ROUTER_MEMORY.name} already has batch {remembered}", last
        )
    if not rows:
        return Losses()
    _refuse_older_messages(lake, rows[0])
    runs = lake.dataset(RUNS.name)
    if runs is None:
        return _losses_by_spark(lake, after(rows[0]), remembered, may_write=may_write)
    lost = {}
    for table, count in _COUNTED.items():
        application = after(rows[0]).once(table).application
        known = lake.newest_transaction(table, application)
        if known > last:
            raise _behind(lake, RUNS.name, f"table {table} already has batch {known}", last)
        batches = set() if known == NO_TRANSACTION else {*_batches(runs, known, count)}
        if _lacks_rows(lake, table, runs):
            if known == NO_TRANSACTION:
                batches = {*_not_expired(lake, table, runs)}
            if undone := undone_by_restore(lake.path(table), application):
                batches |= undone.intersection(_batches(runs, NO_BATCH, count))
        lost[count] = tuple(sorted(batches))
    lost["memory"] = _batches(runs, remembered, "outcomes")
    return Losses(**lost)


def may_have_expired(lake: Lake, run: Run, table: str) -> bool:
    """Whether a table may hold a resumed batch's rows although it lacks the batch's transaction."""
    if not run.resumed:
        return False
    if lake.backend.shows_transactions:
        known = lake.newest_transaction(table, run.once(table).application)
        return known == NO_TRANSACTION and lake.count(table) > 0
    return run.started_at <= _expired_before(lake, table)


def ends_before(lake: Lake, run: Run, table: str) -> bool:
    """Whether a table holds exactly the rows of the batches before the run's, by their count."""
    runs = lake.dataset(RUNS.name)
    if runs is None or may_have_expired(lake, run, table):
        return False
    return lake.count(table) == _rows_written(runs, table, pc.field(BATCH) < run.batch_id)


def surplus_rows(lake: Lake) -> dict[str, tuple[int, int]]:
    """Return (rows written by all runs, rows held) of each table that holds more."""
    runs = _runs_in_memory(lake)
    counts = {x: (_rows_written(runs, x), lake.count(x)) for x in _COUNTED}
    return {x: (written, held) for x, (written, held) in counts.items() if held > written}


def done_after(lake: Lake, batch_id: int) -> tuple[int, ...]:
    """The batches behind one that are done and routed messages; in folders of this machine."""
    runs = lake.dataset(RUNS.name)
    return () if runs is None else _batches(runs, batch_id, "outcomes")


def refuse_foreign_checkpoint(lake: Lake, run: Run) -> None:
    """Compare Spark's checkpoint with `runs`, before it is gone on with.

    Args:
        lake: the lake.
        run: that has begun.

    Raises:
        LakeStateError: it has batches that the lake has not, or has taken other messages.
    """
    committed = committed_batch(lake, run)
    if committed is None:
        return
    before = replace(run, batch_id=run.batch_id - 1)
    end = taken_by_batch(lake, before) if committed == before.batch_id else None
    is_other = None not in (end, run.taken) and end != run.taken and not run.begins_checkpoint
    if committed >= run.batch_id or is_other:
        raise LakeStateError(
            f"the Spark checkpoint {lake.checkpoint_root}/{run.checkpoint} and the log of routing "
            "runs (table runs) disagree about which messages were routed up to batch "
            f"{before.batch_id}. If the lake's tables are correct, delete the checkpoint, and "
            f"routing resumes from them. Otherwise, {_RESTORE}"
        )


def remembered_batch(lake: Lake) -> int:
    """The newest batch that `router_memory` is of; NO_BATCH = none."""
    greatest = pc.max(lake.in_memory(ROUTER_MEMORY.name, names=[BATCH])[BATCH]).as_py()
    return NO_BATCH if greatest is None else int(greatest)


def _refuse_older_messages(lake: Lake, row: Mapping[str, Any]) -> None:
    """What was taken of `messages` must be there still, where it is the same table."""
    now, version = newest(lake), row.get("messages_version")
    version = row.get("messages_from") if version is None else version
    if now is None or version is None or now.table_id != row["messages_id"]:
        return
    if now.version < version:
        raise _behind(lake, MESSAGES.name, f"its version {version} was already routed", now.version)


def _behind(lake: Lake, table: str, known: str, last: int) -> LakeStateError:
    return LakeStateError(
        f"table {lake.name_of(table)} of lake {lake.root} is behind the other tables, as if it "
        f"had been restored from an older backup: it ends at {last}, but {known}. To fix this, "
        f"{_RESTORE}"
    )


def _losses_by_spark(lake: Lake, run: Run, remembered: int, *, may_write: bool) -> Losses:
    """What the tables have lost where Spark alone reads them; of appends, the newest one only."""
    runs = _runs_in_memory(lake)
    lost = {"memory": _batches(runs, remembered, "outcomes")}
    for table, count in _COUNTED.items() if may_write else ():
        last = _batches(runs, NO_BATCH, count)[-1:]
        if not last or is_appended(lake, TABLES[table], replace(run, batch_id=last[0]).once(table)):
            continue
        if _lacks_rows(lake, table, runs) and last[0] in _not_expired(lake, table, runs):
            lost[count] = last
    return Losses(**lost)


def _runs_in_memory(lake: Lake) -> Dataset:
    names = [BATCH, c.STATUS, _SINCE, _STARTED, *_COUNTED.values()]
    return dataset(lake.in_memory(RUNS.name, names=names))


def _lacks_rows(lake: Lake, table: str, runs: Dataset) -> bool:
    """Whether rows were lost or deleted. Deleting old outcomes is allowed."""
    written = _rows_written(runs, table)
    return written > 0 and lake.count(table) < written


def _rows_written(runs: Dataset, table: str, which: pc.Expression | None = None) -> int:
    count = _COUNTED[table]
    return int(pc.sum(runs.to_table([count], filter=which)[count]).as_py() or 0)


def _not_expired(lake: Lake, table: str, runs: Dataset) -> tuple[int, ...]:
    """Return the batches whose transaction the table would still have, had it got their rows."""
    started = runs.to_table([BATCH, _STARTED])
    expired = started.filter(pc.field(_STARTED) <= _expired_before(lake, table))
    newest = max(expired[BATCH].to_pylist(), default=NO_BATCH)
    return _batches(runs, newest, _COUNTED[table])


def _expired_before(lake: Lake, table: str) -> datetime:
    properties = lake.properties(table) if lake.exists(table) else {}
    return datetime.now(UTC) - transaction_lifetime(properties)


def _batches(runs: Dataset, behind: int, count: str) -> tuple[int, ...]:
    """Batches behind one that are done and wrote rows that a column of `runs` counts, ascending.

    A filter must not ask whether `memory_version` is null: delta-rs says of files without the
    column that it is valid in all of their rows. Nor for a text (`local_tables.read_among`).
    """
    wanted = (pc.field(BATCH) > behind) & (pc.field(count) > 0)
    rows = runs.to_table([BATCH, c.STATUS, _SINCE], filter=wanted)
    rows = rows.filter(pc.field(c.STATUS) == DONE)
    return tuple(sorted(rows.filter(rows[_SINCE].is_valid())[BATCH].to_pylist()))
