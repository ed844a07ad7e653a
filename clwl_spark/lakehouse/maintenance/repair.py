"""Route finished batches again, to recreate the rows that tables have lost.

A batch is routed from the messages, snapshots and routing state that its row of `runs` names. The
result is compared with what is still known of it before any row is written.

The routing state is in `router_memory`, and a run's `memory_version` is the version of that table
which it starts from. No batch can recreate a state that was imported, and none before the lake's
`first_batch` can be routed again.
"""

from collections.abc import Callable
from collections.abc import Set as AbstractSet
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from functools import partial
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from deltalake.exceptions import DeltaError

from clwl_spark.errors import EngineError, LakeStateError, LostMessagesError
from clwl_spark.lakehouse.route.commit import commit_lost
from clwl_spark.lakehouse.route.engines.choose import why_not_embedded
from clwl_spark.lakehouse.route.engines.embedded import EmbeddedEngine, EmbeddedResult
from clwl_spark.lakehouse.route.engines.plans import FactsCache
from clwl_spark.lakehouse.route.engines.workers import workers
from clwl_spark.lakehouse.route.run import WRITTEN
from clwl_spark.lakehouse.runs.progress import (
    BATCH,
    NO_BATCH,
    find_losses,
    finished_batches_after,
    may_have_expired,
    newest_mark,
    state_batch_id,
)
from clwl_spark.lakehouse.runs.run_record import Run
from clwl_spark.lakehouse.runs.runs import (
    RUNNING,
    first_batch,
    imported_before,
    newest_run,
    run_of_batch,
    stored_summary,
    update_claim,
)
from clwl_spark.lakehouse.runs.state import (
    PAYLOAD,
    current_state_rows,
    damaged_states,
    history_rows,
    starting_states,
    state_rows,
    state_rows_before,
    states_in,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.logs import OnProgress
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.state import is_damaged, parse_state
from clwl_spark.rows import only_keys
from clwl_spark.rules.exit import load_exit
from clwl_spark.settings import parse_duration
from clwl_spark.snapshots.catalog import without_timelines
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import BALANCE_HISTORY, OUTCOMES, ROUTER_MEMORY
from clwl_spark.tables import columns as c

_COMPARED: Final = ("messages", "outcomes", "rejected", "out_of_order", "by_reason")
_GONE: Final = (EngineError, DeltaError, OSError, pa.ArrowException)
_RESTORE: Final = "restore the lake from a backup, or start again in a new lake"


@dataclass(frozen=True, slots=True)
class RepairedBatch:
    """A batch that was routed again, and the tables that had lost it."""

    batch_id: int
    messages: int
    tables: tuple[str, ...]

    def to_json(self) -> dict[str, Any]:
        return {**asdict(self), "tables": list(self.tables)}


def repair(lake: Lake, options: RouteOptions, on_progress: OnProgress) -> list[RepairedBatch]:
    """Recreate lost routing results and damaged routing state by routing their batches again.

    `options` must have the exits with which the batches were routed.

    Raises:
        EngineError: the lake needs Spark.
        LakeStateError: a batch's inputs are gone, or now give another result.
    """
    lake.create(WRITTEN)
    why = why_not_embedded(lake)
    if why:
        raise EngineError(f"lake {lake.root} cannot be repaired: {why}; {_RESTORE}")
    with workers() as pool:
        lost = find_losses(lake)
        engine = EmbeddedEngine(pool, FactsCache())
        reroute = partial(_reroute, lake, engine, options, on_progress)
        repaired = []
        for batch_id in lost.batches:
            again, run = reroute(batch_id)
            tables = tuple(table for table, ids in lost.by_table().items() if batch_id in ids)
            commit_lost(lake, run, again, tables)
            repaired.append(RepairedBatch(batch_id, again.summary.messages, tables))
        for batch_id, qmgrs in damaged_states(lake).items():
            repaired.append(_repair_states(lake, batch_id, qmgrs, reroute))
        # A killed import can leave `balance_history` behind the routing state.
        lake.merge(BALANCE_HISTORY.name, history_rows(lake, states_in(current_state_rows(lake))))
        if repaired:
            _update_killed_run(lake)
    return repaired


def _update_killed_run(lake: Lake) -> None:
    """Make a killed run resume from the repaired routing state, instead of the damaged one.

    Its row of `runs` names the version of `router_memory` from before the repair. That is changed
    only if the run has not written its own state yet.
    """
    last = newest_run(lake)
    # The newest state is from an earlier batch, so the killed run has written none.
    if last and last[c.STATUS] == RUNNING and state_batch_id(lake) < last[BATCH]:
        run = run_of_batch(lake, last[BATCH])
        update_claim(lake, replace(run, memory_version=lake.version(ROUTER_MEMORY.name)))


def _repair_states(
    lake: Lake,
    batch_id: int,
    qmgrs: AbstractSet[str],
    reroute: Callable[[int], tuple[EmbeddedResult, Run]],
) -> RepairedBatch:
    """Recreate these queue managers' damaged round-robin states by routing a batch again.

    `batch_id` is the batch that wrote those states.
    """
    if batch_id < imported_before(lake):
        raise LakeStateError(
            f"the routing state that was imported for {', '.join(sorted(qmgrs))} is damaged "
            "(table router_memory). Import it again with `clwl state import FILE --replace`"
        )
    again, run = reroute(batch_id)
    # A restatement also writes the rewound states of senders that have no puts left in it.
    rewound = starting_states(lake, run) if run.restates else {}
    written = rewound | again.sender_states
    if missing := qmgrs - written.keys():
        raise LakeStateError(
            f"cannot repair the routing state of queue manager {min(missing)}: "
            f"routing batch {run.batch_id} of the messages again did not recreate it; {_RESTORE}"
        )
    lake.merge(ROUTER_MEMORY.name, state_rows(lake, batch_id, only_keys(written, qmgrs)))
    return RepairedBatch(batch_id, again.summary.messages, (ROUTER_MEMORY.name,))


def _reroute(
    lake: Lake,
    engine: EmbeddedEngine,
    options: RouteOptions,
    on_progress: OnProgress,
    batch_id: int,
) -> tuple[EmbeddedResult, Run]:
    """Route a past batch again without storing it; raise if inputs are gone or results differ."""
    run = run_of_batch(lake, batch_id)
    if batch_id < first_batch(lake):
        raise _cannot_reroute_error(run, "it was routed under other rules")
    if run.binding_ttl is not None:
        options = replace(options, binding_ttl=parse_duration(run.binding_ttl))
    run = _with_starting_state(lake, run)
    run = _with_earlier_outcomes(lake, run)
    if run.taken is None or run.upto is None:
        why = "the log of routing runs (table runs) does not record which messages were in it"
        raise _cannot_reroute_error(run, why)
    newest = newest_mark(lake)
    if newest is None or newest.table_id != run.upto.table_id:
        raise _cannot_reroute_error(run, "the messages table has been replaced since")
    rule_set = RuleSet(run.semantics, load_exit(options.exit_function))
    # As in routing: with an exit, snapshots that differ only in channel status share no plans.
    if rule_set.exit_function is not None:
        run = replace(run, refs=without_timelines(run.refs))
    try:
        again = engine.route_again(lake, run, options, rule_set, on_progress)
    except (LostMessagesError, OSError, pa.ArrowException) as error:
        raise _cannot_reroute_error(
            run, "the data files or the Delta log entries of its messages are missing"
        ) from error
    _require_same_result(lake, run, again)
    return again, run


def _cannot_reroute_error(run: Run, why: str) -> LakeStateError:
    return LakeStateError(
        f"the repair failed, because batch {run.batch_id} of the messages cannot be routed again: "
        f"{why}; {_RESTORE}"
    )


def _with_starting_state(lake: Lake, run: Run) -> Run:
    """Return a past run, set to start from the round-robin state it first had; raise if gone."""
    if state_batch_id(lake) < run.batch_id:
        # The table has lost this batch, so its current version is the state before it.
        run = replace(run, memory_version=lake.version(ROUTER_MEMORY.name))
    try:
        table = state_rows_before(lake, run)
    except _GONE as error:
        raise _cannot_reroute_error(
            run,
            "the files with the round-robin counters that it started from (table router_memory) "
            "are missing",
        ) from error

    # The state must be that of the last batch before this one that had results.
    state_batch = max(table[BATCH].to_pylist(), default=NO_BATCH)
    later_batches = finished_batches_after(lake, state_batch)
    skips_a_batch = any(batch_id < run.batch_id for batch_id in later_batches)
    if state_batch >= run.batch_id or skips_a_batch:
        raise _cannot_reroute_error(
            run,
            f"the round-robin counters that it started from (version {run.memory_version} of "
            "table router_memory) have been replaced",
        )
    return run


def _with_earlier_outcomes(lake: Lake, run: Run) -> Run:
    """Return a past run, with a usable version of `outcomes` in which to look for duplicates.

    Normally that is the version that it recorded. If the table was rolled back to before the run's
    batch, that version may be gone, and the current one has only earlier results anyway.
    """
    # The table's newest Delta transaction has the ID of the last batch that it still has. That
    # proves nothing if its transactions may have expired.
    application = run.once(OUTCOMES.name).application
    newest_batch = lake.newest_transaction(OUTCOMES.name, application)
    if (
        run.rejects_duplicates
        and newest_batch < run.batch_id
        and not may_have_expired(lake, run, OUTCOMES.name)
    ):
        return replace(run, outcomes_version=lake.version(OUTCOMES.name))
    return run


def _require_same_result(lake: Lake, run: Run, again: EmbeddedResult) -> None:
    """Raise if a batch now gives other counts or another routing state than the first time."""
    old_counts = stored_summary(lake, run)
    new_counts = again.summary
    differ = [name for name in _COMPARED if getattr(old_counts, name) != getattr(new_counts, name)]
    new_states = again.sender_states
    old_rows = _states_after(lake, run).filter(pc.field(BATCH) == run.batch_id)
    if any(
        qmgr in new_states
        and not is_damaged(old)
        and parse_state(old) != parse_state(new_states[qmgr])
        for qmgr, old in column_tuples(old_rows, c.QMGR, PAYLOAD)
    ):
        differ.append(ROUTER_MEMORY.name)
    if differ:
        raise LakeStateError(
            f"the repair failed: routing batch {run.batch_id} again gave different results from "
            f"the first time ({', '.join(differ)} differ). Set binding_ttl, exit and message_exit "
            "to the values that they had then, or restore the tables from a backup"
        )


def _states_after(lake: Lake, run: Run) -> pa.Table:
    """Return the rows of `router_memory` as they were just after a run's batch.

    Those are the ones that the next run started from. If there is no such run, or its version of
    the table is gone, the current rows are returned.
    """
    # There is such a run if a later batch has written a state. After an import, it would have
    # started from the imported states instead.
    if imported_before(lake) <= run.batch_id < state_batch_id(lake):
        following = run_of_batch(lake, run.batch_id + 1)
        with suppress(*_GONE):
            return state_rows_before(lake, following)
    return current_state_rows(lake)
