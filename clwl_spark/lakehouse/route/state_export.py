"""List the routing state, and move it between lakes in a Parquet file.

A parameter `last` is the newest row of `runs`, and None if the lake was never routed.
"""

import json
from dataclasses import asdict, dataclass
from datetime import datetime
from pathlib import Path
from typing import Any, Final

import pyarrow as pa
import pyarrow.parquet as pq

from clwl_spark.errors import InputError, LakeStateError, UsageError
from clwl_spark.lakehouse.route.run import WRITTEN
from clwl_spark.lakehouse.runs.progress import BATCH, NO_BATCH, require_no_losses, state_batch_id
from clwl_spark.lakehouse.runs.runs import (
    RUNNING,
    detach_checkpoint,
    imported_semantics,
    mark_imported,
    newest_run,
    run_after,
)
from clwl_spark.lakehouse.runs.state import (
    PAYLOAD,
    current_state_rows,
    history_rows,
    state_rows,
    states_in,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.rules import ANY, NEWEST, Semantics, SemanticsOptions
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.state import (
    Forwarded,
    RoutingState,
    Span,
    chosen_channels,
    parse_state,
    serialize_state,
)
from clwl_spark.routing.stored_bindings import StoredBindings
from clwl_spark.rows import without_nulls
from clwl_spark.snapshots.catalog import run_semantics
from clwl_spark.tables import BALANCE_HISTORY, ROUTER_MEMORY, SAVED_STATES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import from_epoch_micros, optional_timestamp

_NEVER: Final = RoutingState().highest_put_seq


@dataclass(frozen=True, slots=True)
class QmgrStateSummary:
    """A summary of one queue manager's routing state after a batch.

    Attributes:
        choices: how many it has ever made.
        channels: how many it has ever chosen.
        bindings: its bound opens and groups.
        oldest: the put_time of the binding that was used longest ago.
        newest: the put_time of the binding that was used last.
        brought: the snapshots whose resets were applied (SEMANTICS P21).
        bytes: the size of its payload.
    """

    qmgr: str
    batch_id: int
    choices: int
    channels: int
    bindings: int
    oldest: datetime | None
    newest: datetime | None
    highest_put_seq: int | None
    brought: tuple[str, ...]
    bytes: int

    def to_json(self) -> dict[str, Any]:
        """Return a queue manager's routing state summary for `clwl state --json`."""
        return {
            **asdict(self),
            "oldest": optional_timestamp(self.oldest),
            "newest": optional_timestamp(self.newest),
            "brought": list(self.brought),
        }


def list_states(lake: Lake, qmgr: str | None = None) -> list[QmgrStateSummary]:
    """Summarize the routing state of all queue managers, or of one, in order of name."""
    rows = current_state_rows(lake).to_pylist()
    summaries = [_summarize_row(row) for row in rows if qmgr in (None, row[c.QMGR])]
    return sorted(summaries, key=lambda summary: summary.qmgr)


def _summarize_row(row: dict[str, Any]) -> QmgrStateSummary:
    """Summarize one queue manager's stored routing state: choices, channels and bindings."""
    state = parse_state(row[PAYLOAD], row[c.QMGR])
    times = StoredBindings.of(state.bindings).time_range()
    highest = state.highest_put_seq
    return QmgrStateSummary(
        qmgr=row[c.QMGR],
        batch_id=row[BATCH],
        choices=state.counter,
        channels=chosen_channels(state).num_rows,
        bindings=len(state.bindings),
        oldest=from_epoch_micros(min(times)) if times else None,
        newest=from_epoch_micros(max(times)) if times else None,
        highest_put_seq=None if highest == _NEVER else highest,
        brought=tuple(sorted(state.brought)),
        bytes=len(row[PAYLOAD]),
    )


_META: Final = b"clwl_state"
_FORMAT: Final = 1


@dataclass(frozen=True, slots=True)
class TransferredState:
    """The routing state that was exported or imported, and its semantics.

    Attributes:
        replaced: how many queue managers had a state that the import discarded.
        null_open_id: None = own.
    """

    file: str
    algorithm: str
    queue_managers: int
    replaced: int = 0
    null_open_id: str | None = None

    def to_json(self) -> dict[str, Any]:
        """Return the results in the document of `clwl state export|import --json`."""
        return without_nulls(asdict(self))


def export_routing_state(lake: Lake, file: Path) -> TransferredState:
    """Write the routing state after the last batch to a file, replacing the file if it exists.

    Raises:
        LakeStateError: there is no state, tables have lost a batch, or a run is unfinished.
    """
    rows = current_state_rows(lake)
    last = newest_run(lake)
    if rows.num_rows == 0 or last is None:
        raise LakeStateError(
            f"lake {lake.root} has no routing state to export, because no messages were routed "
            "yet. Run clwl route first"
        )
    _require_finished_run(lake, last)
    require_no_losses(lake)
    run = run_after(last)
    metadata = {"format": _FORMAT, **run.semantics.to_json(), "buckets": run.buckets}
    export = rows.replace_schema_metadata({_META: json.dumps(metadata)})
    try:
        pq.write_table(export, file.absolute())
    except OSError as error:
        raise UsageError(
            f"{file} cannot be written ({error.strerror}). Choose another path"
        ) from error
    return TransferredState(str(file), **run.semantics.to_json(), queue_managers=rows.num_rows)


def import_routing_state(
    lake: Lake, file: Path, *, replace: bool, wanted: SemanticsOptions = ANY
) -> TransferredState:
    """Make the lake's next batch start from the routing state in an exported file.

    Args:
        replace: discard the lake's state. Otherwise it must never have been routed.
        wanted: the semantics with which a lake that was never routed is going to be routed.

    Raises:
        InputError: the file is not an export, or has another format version.
        LakeStateError: the lake has state or other semantics, or a run is unfinished.
    """
    table, metadata = _read_export(file)
    states = {qmgr: _without_span(payload, qmgr) for qmgr, payload in states_in(table).items()}
    # Create the tables that routing writes, as the lake may never have been routed.
    lake.create(WRITTEN)
    semantics = run_semantics(metadata)
    last_run = newest_run(lake)
    old_states = states_in(current_state_rows(lake))
    _require_same_semantics(lake, last_run, semantics, wanted)
    if not replace and (last_run is not None or old_states):
        qmgrs = counted(len(old_states), "queue manager")
        raise LakeStateError(
            f"lake {lake.root} has routing state for {qmgrs} already: use --replace to "
            "overwrite it, or import into a lake that was never routed"
        )
    batch_id = NO_BATCH
    if last_run is not None:
        _require_finished_run(lake, last_run)
        require_no_losses(lake)
        batch_id = state_batch_id(lake)
        # Spark's checkpoint and the saved states belong to the history that is being replaced.
        detach_checkpoint(lake, last_run)
        lake.delete_period(SAVED_STATES.name, None)
    _replace_states(lake, ROUTER_MEMORY.name, state_rows(lake, batch_id, states), old_states)
    _replace_states(lake, BALANCE_HISTORY.name, history_rows(lake, states), old_states)
    # Record the first batch that starts from these states, and their semantics.
    mark_imported(lake, semantics, batch_id + 1)
    return TransferredState(
        str(file), **semantics.to_json(), queue_managers=len(states), replaced=len(old_states)
    )


def _without_span(payload: bytes, qmgr: str) -> bytes:
    """Return a serialized routing state without the put times of the lake that exported it.

    They describe that lake's messages, which the importing lake does not have.
    """
    state = parse_state(payload, qmgr)
    state.span = Span()
    # Of the puts that were forwarded to it, only their number is kept.
    state.forwarded = Forwarded(state.forwarded.arrivals)
    return serialize_state(state)


def _replace_states(lake: Lake, table: str, rows: pa.Table, before: dict[str, bytes]) -> None:
    """Replace all queue managers' rows in a routing state table with the imported `rows`.

    `before` has the old states by queue manager, whose rows are deleted.
    """
    qmgrs = {*before, *rows[c.QMGR].to_pylist()}
    if before:
        lake.replace(table, rows, c.QMGR, qmgrs)
    elif rows.num_rows:  # The lake had no states, so nothing has to be deleted.
        lake.merge(table, rows)


def _read_export(file: Path) -> tuple[pa.Table, dict[str, Any]]:
    """Read the rows and metadata of a `clwl state export` file, or raise `InputError`."""
    try:
        table = pq.read_table(file.absolute())
        metadata = json.loads((table.schema.metadata or {})[_META])
    except (OSError, pa.ArrowException, KeyError, ValueError) as error:
        raise _not_an_export_error(file) from error
    if metadata.get("format") != _FORMAT:
        raise InputError(
            f"the exported routing state in {file} has format {metadata.get('format')}, but this "
            f"release of clwl reads format {_FORMAT}. Use the clwl release that exported it"
        )
    if table.num_rows == 0:
        raise _not_an_export_error(file)
    return table, metadata


def _not_an_export_error(file: Path) -> InputError:
    return InputError(f"{file} is not a routing state file: create one with `clwl state export`")


def _require_same_semantics(
    lake: Lake, last: dict[str, Any] | None, imported: Semantics, requested: SemanticsOptions
) -> None:
    """Raise if a round-robin state to import comes from another workload algorithm variant.

    The lake's variant is that of its last run, or else of an earlier import. In a new lake, the
    user's `requested` settings decide.
    """
    current = run_semantics(last) if last is not None else imported_semantics(lake)
    if current is None:
        # Only delta-rs can record the imported semantics. Elsewhere the first run decides them.
        current = requested.or_those(imported if lake.backend.shows_transactions else NEWEST)
    if not current.can_continue(imported):
        raise LakeStateError(
            f"cannot import this routing state: it was created with {imported}, but lake "
            f"{lake.root} uses {current}. Import it into a new lake with matching settings"
        )


def _require_finished_run(lake: Lake, last: dict[str, Any]) -> None:
    """Raise if the last routing run is still in progress, or was killed."""
    if last[c.STATUS] == RUNNING:
        raise LakeStateError(
            f"cannot export or import while a routing run on lake {lake.root} is in progress or "
            "was killed. Wait for it, or run clwl route to finish it, then retry"
        )
