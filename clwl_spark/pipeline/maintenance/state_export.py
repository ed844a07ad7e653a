"""List, export and import the routing state."""

import json
from dataclasses import asdict, dataclass
from datetime import datetime
from pathlib import Path
from typing import Any, Final

import pyarrow as pa
import pyarrow.parquet as pq
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, LakeStateError, UsageError
from clwl_spark.mq.algorithm.rules import ANY, NEWEST, Semantics, SemanticsOptions
from clwl_spark.pipeline.ledger.lock import one_runner
from clwl_spark.pipeline.ledger.progress import BATCH, NO_BATCH, refuse_losses, remembered_batch
from clwl_spark.pipeline.ledger.runs import (
    RUNNING,
    after,
    imported_semantics,
    mark_imported,
    newest_run,
    without_checkpoint,
)
from clwl_spark.pipeline.run import WRITTEN
from clwl_spark.pipeline.state import PAYLOAD, current_rows, history_of, memories_in, memory_rows
from clwl_spark.routing.history import (
    RoutingState,
    Span,
    StoredBindings,
    chosen_channels,
    from_bytes,
    to_bytes,
)
from clwl_spark.snapshots.catalog import semantics_in
from clwl_spark.store.lake import Lake
from clwl_spark.tables import BALANCE_HISTORY, OUTCOMES, ROUTER_MEMORY, RUNS, SAVED_STATES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import moment_at, moment_text

# MERGED memory_listing:
# What the queue managers of a lake remember at present, for people to read.


_NEVER: Final = RoutingState().highest_put_seq


@dataclass(frozen=True, slots=True)
class QmgrMemory:
    """What one queue manager remembers.

    Attributes:
        qmgr: the queue manager.
        batch_id: after which it is so.
        choices: ever made.
        channels: ever chosen.
        bindings: opens and groups that are held on to; None = only Spark's checkpoint has them.
        oldest: put_time of the binding that was used longest ago.
        newest: put_time of the binding that was used last.
        highest_put_seq: of all messages routed; None = there was none.
        brought: snapshots whose resets were brought (SEMANTICS P21).
        bytes: of its payload.
    """

    qmgr: str
    batch_id: int
    choices: int
    channels: int
    bindings: int | None
    oldest: datetime | None
    newest: datetime | None
    highest_put_seq: int | None
    brought: tuple[str, ...]
    bytes: int

    def to_json(self) -> dict[str, Any]:
        """Its part of the document of `clwl state --json`."""
        ends = {"oldest": self.oldest, "newest": self.newest}
        moments = {x: at and moment_text(at) for x, at in ends.items()}
        return {**asdict(self), **moments, "brought": list(self.brought)}


def list_memories(lake: Lake, qmgr: str | None = None) -> list[QmgrMemory]:
    """What queue managers remember, by their names in order.

    Args:
        lake: the lake.
        qmgr: only this one.

    Raises:
        LakeStateError: a row was written by a version of this package that is not known.
    """
    rows = current_rows(lake).to_pylist()
    memories = [_remembered(x) for x in rows if qmgr in (None, x[c.QMGR])]
    if not rows:
        memories = [x for x in _in_checkpoint(lake) if qmgr in (None, x.qmgr)]
    return sorted(memories, key=lambda x: x.qmgr)


def _in_checkpoint(lake: Lake) -> list[QmgrMemory]:
    """The state of a lake of format 1, as far as its tables show it without Spark's checkpoint."""
    last = newest_run(lake) if lake.exists(RUNS.name) else None
    if last is None or last.get("memory_version") is not None:
        return []
    channels = (
        lake.read_or_empty(BALANCE_HISTORY.name)
        .groupBy(c.QMGR)
        .agg(F.max(c.DEST_SEQ_NUMBER), F.count("*"))
    )
    senders = lake.read_or_empty(OUTCOMES.name).groupBy(c.QMGR).agg(F.max(c.PUT_SEQ))
    return [
        QmgrMemory(qmgr, last[BATCH], choices or 0, count or 0, None, None, None, highest, (), 0)
        for qmgr, highest, choices, count in senders.join(channels, c.QMGR, "left").collect()
    ]


def _remembered(row: dict[str, Any]) -> QmgrMemory:
    memory = from_bytes(row[PAYLOAD], row[c.QMGR])
    times = StoredBindings.of(memory.bindings).time_range()
    highest = memory.highest_put_seq
    return QmgrMemory(
        row[c.QMGR],
        row[BATCH],
        memory.counter,
        chosen_channels(memory).num_rows,
        len(memory.bindings),
        moment_at(min(times)) if times else None,
        moment_at(max(times)) if times else None,
        None if highest == _NEVER else highest,
        tuple(sorted(memory.brought)),
        len(row[PAYLOAD]),
    )


# MERGED memory_file:
# The memory of a lake's queue managers in a Parquet file, on its way to another lake.


_META: Final = b"clwl_state"
_FORMAT: Final = 1


@dataclass(frozen=True, slots=True)
class MemoryTransfer:
    """What was exported or imported.

    Attributes:
        file: path.
        algorithm: that the memory is of.
        edition: of SEMANTICS, the same.
        queue_managers: in the file.
        replaced: queue managers whose memory was given up; they may be in the file, too.
        null_open_id: of the memory, too; None = own.
    """

    file: str
    algorithm: str
    edition: int
    queue_managers: int
    replaced: int = 0
    null_open_id: str | None = None

    def to_json(self) -> dict[str, Any]:
        """The document of `clwl state export|import --json`, but for the lake."""
        return {name: x for name, x in asdict(self).items() if x is not None}


def export_memory(lake: Lake, file: Path) -> MemoryTransfer:
    """Write the memory after the last routed batch to a file.

    Args:
        lake: that was routed.
        file: is replaced if it is there.

    Raises:
        LakeStateError: nothing is remembered, tables have lost a batch, or a run is in hand.
        UsageError: the file cannot be written.
    """
    rows = current_rows(lake)
    last = newest_run(lake) if lake.exists(RUNS.name) else None
    if rows.num_rows == 0 or last is None:
        raise LakeStateError(
            f"lake {lake.root} has no routing state to export, because no messages were routed "
            "yet. Run clwl route first"
        )
    _refuse_run_in_hand(lake, last)
    refuse_losses(lake)
    run = after(last)
    metadata = {"format": _FORMAT, **run.semantics.to_json(), "buckets": run.buckets}
    try:
        pq.write_table(rows.replace_schema_metadata({_META: json.dumps(metadata)}), file.absolute())
    except OSError as error:
        raise UsageError(
            f"{file} cannot be written ({error.strerror}). Choose another path"
        ) from error
    return MemoryTransfer(str(file), **run.semantics.to_json(), queue_managers=rows.num_rows)


def import_memory(
    lake: Lake, file: Path, *, replace: bool, wanted: SemanticsOptions = ANY
) -> MemoryTransfer:
    """Let the lake's next batch begin with the memory of a file.

    Args:
        lake: that was never routed, unless it is to be replaced.
        file: that `export_memory` wrote.
        replace: give up what the lake remembers.
        wanted: what a lake that was never routed is going to be routed with.

    Raises:
        InputError: the file is none of `export_memory`, or of another version of the package.
        LakeStateError: the lake remembers already, is of other semantics, or a run is in hand.
    """
    table, metadata = _read(file)
    memories = {x: _without_span(y, x) for x, y in memories_in(table).items()}
    lake.create(WRITTEN)
    with one_runner(lake):
        given = semantics_in(metadata)
        replaced = _import(lake, memories, given, wanted, replace=replace)
    return MemoryTransfer(
        str(file), **given.to_json(), queue_managers=len(memories), replaced=replaced
    )


def _without_span(payload: bytes, qmgr: str) -> bytes:
    """Drop the part of a state that describes the other lake's messages."""
    memory = from_bytes(payload, qmgr)
    memory.span = Span()
    return to_bytes(memory)


def _import(
    lake: Lake,
    memories: dict[str, bytes],
    given: Semantics,
    wanted: SemanticsOptions,
    *,
    replace: bool,
) -> int:
    """Write what queue managers remember, and return how many remembered something before."""
    last, before = newest_run(lake), memories_in(current_rows(lake))
    _refuse_other_semantics(lake, last, given, wanted)
    if not replace:
        _refuse_known(lake, last, before)
    batch_id = NO_BATCH
    if last is not None:
        _refuse_run_in_hand(lake, last)
        refuse_losses(lake)
        batch_id = remembered_batch(lake)
        without_checkpoint(lake, last)
        lake.delete_period(SAVED_STATES.name, None)
    _replace(lake, ROUTER_MEMORY.name, memory_rows(lake, batch_id, memories), before)
    _replace(lake, BALANCE_HISTORY.name, history_of(lake, memories), before)
    mark_imported(lake, given, batch_id + 1)
    return len(before)


def _replace(lake: Lake, table: str, rows: pa.Table, before: dict[str, bytes]) -> None:
    """Give up what queue managers remembered, and write what they remember instead."""
    qmgrs = {*before, *rows[c.QMGR].to_pylist()}
    if before:
        lake.replace(table, rows, c.QMGR, qmgrs)
    elif rows.num_rows:
        lake.merge(table, rows)


def _read(file: Path) -> tuple[pa.Table, dict[str, Any]]:
    """The rows of a file, and what it says of them.

    Raises:
        InputError: it is none of `export_memory`, or of another version of the package.
    """
    try:
        table = pq.read_table(file.absolute())
        metadata = json.loads((table.schema.metadata or {})[_META])
    except (OSError, pa.ArrowException, KeyError, ValueError) as error:
        raise _no_memory(file) from error
    if metadata.get("format") != _FORMAT:
        raise InputError(
            f"the exported routing state in {file} has format {metadata.get('format')}, but this "
            f"release of clwl reads format {_FORMAT}. Use the clwl release that exported it"
        )
    if table.num_rows == 0:
        raise _no_memory(file)
    return table, metadata


def _no_memory(file: Path) -> InputError:
    return InputError(f"{file} is not a routing state file: create one with `clwl state export`")


def _refuse_other_semantics(
    lake: Lake, last: dict[str, Any] | None, given: Semantics, wanted: SemanticsOptions
) -> None:
    known = semantics_in(last) if last is not None else imported_semantics(lake)
    if known is None:
        # What is imported is written down in folders alone: elsewhere the first run's words hold.
        known = wanted.or_those(given if lake.backend.shows_transactions else NEWEST)
    if known != given:
        raise LakeStateError(
            f"cannot import this routing state: it was created with {given}, but lake {lake.root} "
            f"uses {known}. Import it into a new lake with matching settings"
        )


def _refuse_known(lake: Lake, last: dict[str, Any] | None, before: dict[str, bytes]) -> None:
    if last is not None or before:
        raise LakeStateError(
            f"lake {lake.root} has routing state for {len(before)} queue managers "
            "already: use --replace to overwrite it, or import into a lake that was "
            "never routed"
        )


def _refuse_run_in_hand(lake: Lake, last: dict[str, Any]) -> None:
    if last[c.STATUS] == RUNNING:
        raise LakeStateError(
            f"cannot export or import while a routing run on lake {lake.root} is in progress or "
            "was killed. Wait for it, or run clwl route to finish it, then retry"
        )
