"""The messages that no batch has taken yet: which files have them, told from Delta's log.

Rows that were appended are taken from the files that brought them. Where a commit may mix old and
new rows (`delta.commit_kinds`), or the log or a file is gone, new rows are found by
what identifies them: (qmgr, put_seq), and message_id. What was updated or deleted after it was
routed changes nothing.

Source: SEMANTICS C2, C3.
"""

from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path
from typing import Final

import pyarrow as pa
from pyarrow.dataset import Dataset

from clwl_spark.delta.lake import Lake
from clwl_spark.delta.local_tables import active_files, new_files, newest_version
from clwl_spark.delta.periods import Period
from clwl_spark.delta.transactions import logged_transactions
from clwl_spark.errors import LakeStateError, LostMessagesError
from clwl_spark.pipeline.intake.message_files import first_missing, gone
from clwl_spark.pipeline.intake.splits import Split, middle_of, read_split
from clwl_spark.pipeline.intake.unrouted import Files, copy_rows, unrouted
from clwl_spark.pipeline.ledger.run_record import NOTHING, UNKNOWN, IntakeMark, Run
from clwl_spark.pipeline.ledger.source_offsets import newest, taken_before, taken_by_batch
from clwl_spark.storage.files import parquet_file
from clwl_spark.tables import MESSAGES, OUTCOMES, REJECTED_MESSAGES

_SPLIT_ROWS: Final = 2_000_000
"""Rows of a split at the most, in so far as a file has row groups of its own."""


@dataclass(frozen=True, slots=True)
class PendingMessages:
    """What a run has to route.

    Attributes:
        splits: of files, in the order in which they came.
        before: what was taken before.
        upto: what is taken then.
    """

    splits: tuple[Split, ...]
    before: IntakeMark
    upto: IntakeMark

    @property
    def rows(self) -> int:
        """How many messages there are."""
        return sum(x.rows for x in self.splits)


def pending_messages(lake: Lake, run: Run, scratch: Path) -> PendingMessages | None:
    """The messages of a run's batch.

    Args:
        lake: in folders of this machine.
        run: that has begun, or that is gone on with.
        scratch: folder for rows that have to be taken from among others, until the next call.

    Returns:
        They; None where only Spark can tell.

    Raises:
        LakeStateError: the table `messages` has lost versions, or files.
    """
    if run.restates is not None and run.upto is not None:
        period = _period_files(lake, run.restates, run.upto.version, scratch / "period")
        return PendingMessages(tuple(_splits(period)), run.upto, run.upto)
    before, upto = taken_before(lake, run), _end(lake, run)
    if before is None or upto is None:
        return None
    if before.version != NOTHING and before.table_id != upto.table_id:
        before = IntakeMark(upto.table_id, UNKNOWN)  # a row of `runs` has one id for both versions
    source, now = _IntakeScope(lake, run, scratch), newest(lake) or upto
    can_grow = run.resumed and run.written is None and upto != now
    try:
        files = _files(source, before, upto)
    except LostMessagesError:
        if not can_grow:
            raise
        files = None
    if files is None and can_grow:
        # VACUUM or log clean-up has deleted the version that a killed batch ended with.
        before, upto = IntakeMark(now.table_id, UNKNOWN), now
        files = _files(source, before, upto)
    return None if files is None else PendingMessages(tuple(_splits(files)), before, upto)


def _period_files(lake: Lake, period: Period, version: int, folder: Path) -> Files:
    """Return files with exactly a period's messages. Only files with other rows too are copied."""
    files = active_files(lake.path(MESSAGES.name), version, period.at_least)
    if files is None or first_missing(files):
        raise LostMessagesError(
            f"cannot restate lake {lake.root}: files of Delta version {version} of the messages "
            "table are missing. Restore them from a backup"
        )
    folder.mkdir(exist_ok=True)
    found = []
    for at, (path, rows) in enumerate(x for x in files if x[1]):
        batches = read_split(Split(path, 0, rows), MESSAGES.arrow(period.columns), _SPLIT_ROWS)
        inside = pa.chunked_array(map(period.mask, batches)).to_numpy()
        if inside.all():
            found.append((path, rows))
        elif inside.any():
            found.append(copy_rows(path, inside, folder / f"{at}.parquet"))
    return found


def _end(lake: Lake, run: Run) -> IntakeMark | None:
    """With what a batch ends: as it was begun, unless that is a version of a table that is gone."""
    now = newest(lake)
    begun = run.upto or (taken_by_batch(lake, run) if run.resumed else None)
    if begun is None or now is None:
        return begun or now
    if begun.table_id == now.table_id or run.written is not None:
        return begun
    if any(lake.has_transaction(x.name, run.once(x.name)) for x in (OUTCOMES, REJECTED_MESSAGES)):
        raise LakeStateError(
            f"an earlier `clwl route` on lake {lake.root} was interrupted in batch "
            f"{run.batch_id}, and it cannot be resumed because the messages table has since been "
            "recreated. Restore the old table and run `clwl route` once, or start again in a new "
            "lake"
        )
    return now


@dataclass(frozen=True, slots=True)
class _IntakeScope:
    """Whose messages are asked for.

    Attributes:
        lake: the lake.
        run: of the batch.
        scratch: folder for rows that have to be taken from among others.
    """

    lake: Lake
    run: Run
    scratch: Path


def _files(source: _IntakeScope, before: IntakeMark, upto: IntakeMark) -> Files | None:
    """The files whose rows are new, the last ones of rows that were taken from others."""
    lake = source.lake
    folder = lake.path(MESSAGES.name)
    if before.version == NOTHING:
        active = active_files(folder, upto.version)
        is_whole = active is None or first_missing(active) is None
        return active if is_whole else _unrouted_by_key(source, upto)
    if before.version > upto.version:
        raise LakeStateError(
            f"the messages table of lake {lake.root} was replaced or rolled back: it is at Delta "
            f"version {upto.version}, but version {before.version} was already routed. Restore "
            "the table, or start again in a new lake"
        )
    added = None
    if before.version != UNKNOWN:
        added = new_files(folder, before.version, upto.version)
    if added is None or first_missing([*added.appended, *added.changed]):
        return _unrouted_by_key(source, upto)
    return [*added.appended, *_unrouted(source, added.changed, added.appended, rewritten=True)]


def _unrouted_by_key(source: _IntakeScope, upto: IntakeMark) -> Files | None:
    """The rows of a version of the table that were not routed, told from all that it has.

    Where the version's files were put together and deleted since, the rows are in newer ones.

    Raises:
        LostMessagesError: a file is gone, and its rows are nowhere else.
    """
    lake, folder = source.lake, source.lake.path(MESSAGES.name)
    active = active_files(folder, upto.version)
    missing = first_missing(active or [])
    if active is None or missing is None:
        return None if active is None else _unrouted(source, active, [])
    now = newest_version(folder) or upto.version
    later, newest_files = new_files(folder, upto.version, now), active_files(folder, now)
    if later is None or newest_files is None or later.changed:
        raise gone(lake, missing)
    if lost := first_missing([*newest_files, *later.appended]):
        raise gone(lake, lost)
    return _unrouted(source, newest_files, later.appended)


def _unrouted(
    source: _IntakeScope, among: Files, taken: Files, *, rewritten: bool = False
) -> Files:
    """The rows of files that no other batch has routed or rejected; arguments as of `unrouted`.

    A batch that was killed may have written some of them, and is routed again as a whole.
    """
    if not among:
        return []
    tables = (_before(source.lake, source.run, x.name) for x in (OUTCOMES, REJECTED_MESSAGES))
    routed = [x for x in tables if x is not None]
    return unrouted(among, taken, routed, source.scratch / "unrouted", rewritten=rewritten)


def _before(lake: Lake, run: Run, table: str) -> Dataset | None:
    """Return a table's rows without those that an earlier attempt at the batch has written."""
    if not run.resumed:
        return lake.dataset(table)
    once = run.once(table)
    logged = logged_transactions(lake.path(table), once.application)
    own = [
        x for x, batch in takewhile(lambda x: x[1] >= once.version, logged) if batch == once.version
    ]
    # Leaving out the batch's files is not enough once somebody has compacted them with others.
    older = lake.dataset(table, version=own[0] - 1) if own else None
    return lake.dataset(table, without=once) if older is None else older


def _splits(files: Files) -> list[Split]:
    """Files in parts that workers take."""
    splits: list[Split] = []
    for path, rows in files:
        splits += [Split(path, 0, rows)] if rows <= _SPLIT_ROWS else _parts(path, rows)
    return splits


def _parts(path: str, rows: int) -> list[Split]:
    """The parts of a large file: row groups that follow one another."""
    with parquet_file(path) as file:
        groups = [file.metadata.row_group(x) for x in range(file.metadata.num_row_groups)]
    if sum(x.num_rows for x in groups) != rows:
        return [Split(path, 0, rows)]
    parts: list[Split] = []
    for group in groups:
        last = parts[-1] if parts else None
        if last is not None and last.rows + group.num_rows <= _SPLIT_ROWS:
            parts[-1] = Split(path, last.start, last.rows + group.num_rows)
        else:
            parts.append(Split(path, middle_of(group) if parts else 0, group.num_rows))
    return parts
