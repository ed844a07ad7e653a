"""One routing run: plan the new requests, route one batch, and commit it, exactly once.

Before a run routes, its row in `runs` claims the batch and records its messages, snapshots and
starting state. Each of its writes is a merge, or has the batch's number as its transaction. A batch
that was killed anywhere is therefore routed again to the same rows, and nothing is written twice.

A run's `taken` and `upto` are the versions of `messages` at which its batch starts and ends. A
`taken` of None means that only Spark's checkpoint knows. The *operator* is the one with which a
Spark stream keeps the routing state in its checkpoint.
"""

import errno
import os
import re
import shutil
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, replace
from functools import partial, reduce
from operator import itemgetter
from typing import Final

import pyarrow as pa
import structlog
from deltalake.exceptions import DeltaError
from pyspark.errors import PySparkException

from clwl_spark.errors import (
    CannotWriteError,
    ClwlError,
    InputError,
    LakeBusyError,
    LakeStateError,
    OtherWriterError,
    OutOfMemoryError,
    is_cannot_write,
    is_full_disk,
)
from clwl_spark.lakehouse.route.engines.choose import (
    EMBEDDED,
    count_waiting,
    requires_embedded,
    routes_embedded,
)
from clwl_spark.lakehouse.route.engines.embedded import EmbeddedEngine
from clwl_spark.lakehouse.route.engines.plans import FactsCache, PlanProvider
from clwl_spark.lakehouse.route.engines.spark import (
    SPARK,
    CheckpointLostError,
    EarlierBatchError,
    RowsHiddenError,
    cannot_resume_error,
    route_batch,
)
from clwl_spark.lakehouse.route.engines.workers import Workers, workers
from clwl_spark.lakehouse.route.outdated_plans import correct_plans
from clwl_spark.lakehouse.runs.intake.stream import (
    ANY_AGE,
    has_lost_its_end,
    is_fixed_by_keys,
    needs_keys,
    unreadable_messages,
    with_checkpoint_by_key,
)
from clwl_spark.lakehouse.runs.progress import (
    is_all_routed,
    is_checkpoint_lost,
    mark_before,
    newest_mark,
    reopen_batch,
    require_matching_checkpoint,
    require_no_losses,
)
from clwl_spark.lakehouse.runs.run_record import IntakeMark, NewPuts, Run, RunSummary
from clwl_spark.lakehouse.runs.runs import (
    abandon,
    begin_run,
    claim,
    is_running,
    lake_busy_error,
    previous_run,
    update_claim,
)
from clwl_spark.lakehouse.runs.state import has_large_state
from clwl_spark.lakehouse.runs.stated_handles import with_stated_handles
from clwl_spark.lakehouse.store.history import table_states
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import Period
from clwl_spark.lakehouse.store.unpublished import hide_new_rows
from clwl_spark.lakehouse.stored_snapshots.listing import UncheckedSnapshotError
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.routing.choice.message_exit import load_message_exit
from clwl_spark.routing.options import NO_OPERATOR, RouteOptions
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rules.exit import load_exit
from clwl_spark.rules.marking import Rule
from clwl_spark.settings import format_duration, parse_duration
from clwl_spark.snapshots.catalog import without_timelines
from clwl_spark.spark.conf import with_settings
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.filesystem.files import as_store_error
from clwl_spark.spark.filesystem.locations import is_store
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.spark.materialize import releasing
from clwl_spark.spark.parallel import runs_on_this_machine
from clwl_spark.spark.streams import batches_run_in_process
from clwl_spark.tables import (
    BALANCE_HISTORY,
    HOP_ENDINGS,
    MESSAGES,
    OUTCOMES,
    PATHS,
    REJECTED_MESSAGES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    ROUTER_MEMORY,
    RUNS,
    SAVED_STATES,
    SNAPSHOT_RESETS,
)

_MEBIBYTE: Final = 2**20
_BYTES_PER_MESSAGE: Final = 100
"""An upper bound, for outcomes in the lake or for blocks in the temporary folder."""
_LIBRARY_ERRORS: Final = (OSError, MemoryError, pa.ArrowException, DeltaError)
_TWO_RUNS: Final = re.compile("DELTA_CONCURRENT_TRANSACTION|CONCURRENT_STREAM_LOG_UPDATE")
"""Spark's errors for another writer of the same transaction or checkpoint."""
_CONSTRAINT: Final = re.compile(
    r"\[DELTA_(?:NOT_NULL_CONSTRAINT_VIOLATED|VIOLATE_CONSTRAINT\w*)\] (.*)"
)
_GROUP_TOO_LARGE: Final = "DirectByteBufferOutputStream cannot grow"
"""`applyInPandasWithState` buffers a whole group; `transformWithState` sends it in parts."""
NOTHING_IS_LOST: Final = "nothing is lost, and the next `clwl route` resumes where this one stopped"


WRITTEN: Final = (
    OUTCOMES,
    REJECTED_MESSAGES,
    ROUTE_PLANS,
    ROUTE_CANDIDATES,
    BALANCE_HISTORY,
    SAVED_STATES,
    ROUTER_MEMORY,
    SNAPSHOT_RESETS,
    RUNS,
)
ALWAYS_WRITTEN: Final = tuple(table for table in WRITTEN if table is not SAVED_STATES)
"""The tables that are created before a run. Only one that passes midnight saves states."""
WRITTEN_BY_ROW: Final = tuple(table.name for table in WRITTEN if table is not OUTCOMES)
"""The tables that are written as rows. `outcomes` gets whole files, which requires less of it."""
_REPLACED: Final = tuple(
    table.name
    for table in (OUTCOMES, REJECTED_MESSAGES, SAVED_STATES, BALANCE_HISTORY, ROUTER_MEMORY)
)


@dataclass(frozen=True, slots=True)
class _Call:
    """What the runs of one call of `route` share."""

    lake: Lake
    options: RouteOptions
    exit_function: Rule | None
    on_progress: OnProgress
    facts_cache: FactsCache
    workers: Workers


def route(lake: Lake, options: RouteOptions, progress: OnProgress | None = None) -> RunSummary:
    """Route all new messages, store the results, and return the counts.

    Raises:
        MissingLakeError: there is no table of messages or snapshots.
        LakeStateError: the checkpoint is ahead of the lake, a table has lost a batch, the lake has
            other semantics, or another run is routing it.
    """
    with workers() as pool:
        return _prepare_and_run(lake, options, progress, FactsCache(), pool, _route_all)


def check_restatable(lake: Lake) -> None:
    """Raise unless the tables of routing results and round-robin state allow writes and deletes."""
    lake.check_writable(WRITTEN_BY_ROW)
    lake.check_deletable(_REPLACED)


def route_again(
    lake: Lake,
    options: RouteOptions,
    period: Period,
    upto: IntakeMark,
    new_puts: NewPuts,
    progress: OnProgress,
) -> RunSummary:
    """Reroute the messages of a put-time range, replace their stored results; return the counts.

    The lake must have no unfinished run, and `period` must start at a saved round-robin state of
    every queue manager. The run reads the version `upto` of `messages`, and the next run continues
    from there. `new_puts` are the messages of the period that no run has routed yet.
    """

    def as_restatement(run: Run) -> Run:
        return replace(run, restates=period, taken=upto, upto=upto, new_puts=new_puts)

    with workers() as pool:
        work = partial(_route_one_batch, adjust=as_restatement)
        return _prepare_and_run(lake, options, progress, FactsCache(), pool, work)


def resume_killed_run(lake: Lake, options: RouteOptions) -> RunSummary | None:
    """Finish the routing batch of a killed run, if there is one, and route nothing else."""
    if not is_running(lake):
        return None
    with workers() as pool:
        return _prepare_and_run(lake, options, None, FactsCache(), pool, _route_one_batch)


def _route_one_batch(call: _Call, adjust: Callable[[Run], Run] | None = None) -> RunSummary:
    _, summary = _route_batch(call, adjust)
    return summary


def _prepare_and_run(
    lake: Lake,
    options: RouteOptions,
    progress: OnProgress | None,
    facts_cache: FactsCache,
    pool: Workers,
    work: Callable[[_Call], RunSummary],
) -> RunSummary:
    """Create the routing tables, load the exits, run `work`, and return its timed summary."""
    started = time.monotonic()
    on_progress = progress or ignore_progress
    # The first two free the queries and cached rows of this call when it ends.
    with queries_released(lake.spark), releasing(), explaining_failures(lake):
        lake.expect("messages")
        lake.expect("snapshots")
        walk_tables = (HOP_ENDINGS, PATHS) if options.hops else ()
        lake.create([*ALWAYS_WRITTEN, *walk_tables])
        # The workers load the exit again. This reports a wrong name even without messages.
        load_message_exit(options.message_exit)
        exit_function = load_exit(options.exit_function)
        total = work(_Call(lake, options, exit_function, on_progress, facts_cache, pool))
    return replace(total, seconds=round(time.monotonic() - started, 3))


def _route_all(call: _Call) -> RunSummary:
    """Finish a killed routing batch, if any, then route the new messages; return the totals."""
    run, total = _route_batch(call)
    while run.resumed:
        run, summary = _route_batch(call)
        total = _add_summaries(total, summary)
    return total


def _route_batch(call: _Call, adjust: Callable[[Run], Run] | None = None) -> tuple[Run, RunSummary]:
    """Route and store one batch of messages; return the run and its counts.

    A killed run's batch is resumed first. `adjust` changes a new run before it starts.
    """
    require_no_losses(call.lake, may_write=True)
    options = call.options
    wanted = with_stated_handles(call.lake, options.wanted)
    run = begin_run(call.lake, wanted, options.duplicates, only_checked=options.only_checked)
    # Only a restatement adjusts its run, and it cannot take over another run's batch.
    if adjust is not None and run.resumed:
        raise lake_busy_error(call.lake)
    structlog.contextvars.bind_contextvars(run_id=run.run_id)
    with releasing():
        summary = _route_with_engine(call, run if adjust is None else adjust(run))
    # The batch ID is None if there was nothing to route.
    if summary.batch_id is not None:
        # Keep these tables' files few, because the next run opens all of them. It cannot skip
        # any by their statistics, as plan IDs are hashes.
        for table in (ROUTE_CANDIDATES, ROUTE_PLANS, SNAPSHOT_RESETS):
            call.lake.backend.compact_small_files(table.name)
    return run, summary


def _route_with_engine(call: _Call, run: Run) -> RunSummary:
    """Choose the engine for a run, and route and store its batch; return the counts.

    Nothing is written if the batch has no messages.
    """
    takes_new_messages = not run.resumed and run.restates is None
    if takes_new_messages and is_all_routed(call.lake, run):
        runs_embedded = requires_embedded(call.lake, call.options.engine)
        return RunSummary(run.run_id, engine=EMBEDDED if runs_embedded else SPARK)

    # Its messages would seem to wait until their waits are followed.
    hide_new_rows(call.lake, [run.run_id])
    # Only a resumed run has a `binding_ttl` yet. The rest of its results must match those stored.
    if run.binding_ttl is not None:
        options = replace(call.options, binding_ttl=parse_duration(run.binding_ttl))
        call = replace(call, options=options)
    # Spark keeps a walk's state in one group, so the checkpoint cannot serve both kinds of run.
    switches_hop_mode = not run.resumed and bool(run.hop_limit) != bool(call.options.hops)
    run = replace(
        run,
        hop_limit=run.hop_limit if run.resumed else call.options.hops,
        exit_function=call.options.exit_function,
        binding_ttl=format_duration(call.options.binding_ttl),
        message_exit=call.options.message_exit,
    )

    # The stored plans are outdated if the setting `dynamic_queues` has changed.
    correct_plans(call.lake, run.semantics)
    rule_set = RuleSet(run.semantics, call.exit_function)
    # Snapshots that differ only in channel status usually share plans. An exit needs each to have
    # its own.
    if call.exit_function is not None:
        run = replace(run, refs=without_timelines(run.refs))

    if routes_embedded(call.lake, run, call.options.engine):
        engine = EmbeddedEngine(call.workers, call.facts_cache)
        return engine.route(call.lake, run, call.options, rule_set, call.on_progress)
    return _route_stream(call, run, rule_set, regroups=switches_hop_mode)


def _route_stream(call: _Call, run: Run, rule_set: RuleSet, *, regroups: bool) -> RunSummary:
    """Route and store a batch of messages with Spark, replacing an unusable checkpoint.

    `regroups` means that this run walks all hops and the last one did not, or the reverse.
    """
    if run.restates is not None:
        run = replace(run, checkpoint="")  # the stream's copy of the state becomes outdated
        claim(call.lake, run)
        with with_settings(call.lake.spark, ANY_AGE):  # This allows reading old table versions.
            return _plan_and_route(call, run, rule_set)

    # A large state must stay out of the checkpoint, which holds all of a bucket's states in one
    # value, and gets its first states through the driver. Another operator needs a new checkpoint,
    # so `runs` must know how far routing has read.
    can_switch = run.taken is not None and batches_run_in_process(call.lake.spark)
    if can_switch and has_large_state(call.lake):
        call = replace(call, options=replace(call.options, operator=NO_OPERATOR))
    run = _with_checkpoint(call, run, regroups=regroups)
    # The claim records the likely end of the batch. If it does end there, the run's row need not be
    # written again, which saves Spark jobs.
    if not run.resumed and call.lake.backend.needs_jobs and run.taken is not None:
        newest = newest_mark(call.lake)
        if newest and newest.table_id == run.taken.table_id:
            run = replace(run, expected=newest)
    claim(call.lake, run)
    summary = _route_until_checkpoint_works(call, run, rule_set)
    if summary.batch_id is None:  # The stream had no messages.
        abandon(call.lake, run)
    return summary


def _route_until_checkpoint_works(call: _Call, run: Run, rule_set: RuleSet) -> RunSummary:
    """Route a claimed batch, and retry with a new checkpoint if the stream cannot use its own."""
    while True:
        try:
            with with_settings(call.lake.spark, ANY_AGE):
                return _plan_and_route(call, run, rule_set)
        except (RowsHiddenError, PySparkException) as error:
            # A stream fails if files or commits of `messages` are gone. Finding the new messages by
            # their keys gets past that, but not past other errors.
            if isinstance(error, PySparkException) and not is_fixed_by_keys(call.lake, run, error):
                raise
            run = _switch_to_keys(call, run)
            update_claim(call.lake, run)
        except CheckpointLostError:
            if run.first_batch == run.batch_id:  # The checkpoint is a new one already.
                raise
            run = _with_new_checkpoint(run, call.options.operator)
            update_claim(call.lake, run)


def _with_checkpoint(call: _Call, run: Run, *, regroups: bool) -> Run:
    """Return the run with the Spark checkpoint to use: the last one, or a new one if unusable."""
    # A killed batch must be repeated with exactly the same messages.
    if has_lost_its_end(call.lake, run):
        raise cannot_resume_error(call.lake, run)
    run = replace(run, taken=mark_before(call.lake, run))
    # A stream would miss new messages, as it does after a MERGE or an overwrite.
    if not run.resumed and needs_keys(call.lake, run):
        return _switch_to_keys(call, run)
    if regroups and run.taken is None:
        raise LakeStateError(
            f"only the Spark checkpoint of lake {call.lake.root} knows which messages are routed. "
            "Route new messages once without --hops to record that in the lake, then retry"
        )

    run = _replace_unusable_checkpoint(call, run, regroups=regroups)
    # A run is marked DONE only after Spark's commit to the checkpoint. After a kill in between,
    # that commit is deleted, so that the stream repeats the batch.
    if run.resumed:
        reopen_batch(call.lake, run)
    require_matching_checkpoint(call.lake, run)
    return run


def _replace_unusable_checkpoint(call: _Call, run: Run, *, regroups: bool) -> Run:
    """Give a run a new checkpoint if its own is missing, lost or made for another kind of query."""
    # A batch whose end is recorded must finish with the operator that it began with.
    may_change_operator = run.upto is None
    is_incompatible = regroups or (may_change_operator and _has_other_operator(call, run))
    if run.checkpoint and not is_incompatible and not is_checkpoint_lost(call.lake, run):
        return run
    run = _with_new_checkpoint(run, call.options.operator, is_lost=not is_incompatible)
    if run.resumed:
        update_claim(call.lake, run)
    return run


def _switch_to_keys(call: _Call, run: Run) -> Run:
    """Warn, and give the run a new Spark checkpoint that rescans `messages` for unrouted rows."""
    why = (
        "rows of the messages table were updated or deleted, so clwl reads the whole table to "
        "find those that are not routed yet. This is slower, but no action is needed"
    )
    structlog.get_logger().warning("messages by key", why=why)
    return with_checkpoint_by_key(call.lake, run, call.options.operator)


def _has_other_operator(call: _Call, run: Run) -> bool:
    """Return whether the checkpoint belongs to another stateful operator than the requested one.

    Raises:
        LakeStateError: it does, and nothing else knows which messages are routed.
    """
    if not run.checkpoint or run.operator == call.options.operator:
        return False
    if run.taken is None:
        raise LakeStateError(
            f"lake {call.lake.root} can resume only from its Spark checkpoint, which was written "
            f'with the Spark operator {run.operator}. Set stateful_operator = "{run.operator}" in '
            "the --config file"
        )
    return True


def _with_new_checkpoint(run: Run, operator: str, *, is_lost: bool = True) -> Run:
    """Return the run with a new Spark checkpoint, whose state will come from the lake's tables.

    Warn if it replaces one that `is_lost`, as opposed to one that no longer suits the options.
    """
    if run.checkpoint and is_lost:
        logger = structlog.get_logger()
        why = (
            "Spark's checkpoint is missing or outdated, so routing resumes from the lake's tables. "
            "No action is needed"
        )
        logger.warning("checkpoint", lost=run.checkpoint, instead="table router_memory", why=why)
    # A run that finds its messages by key keeps the table versions that it compares them with.
    return run.with_new_checkpoint(operator, run.keys_as_of)


def _plan_and_route(call: _Call, run: Run, rule_set: RuleSet) -> RunSummary:
    """Compute new puts' possible routes, then route and store a batch of messages with Spark.

    If Spark's checkpoint never committed the previous batch, that one is repeated first.
    """
    lake = call.lake
    options = call.options
    call.on_progress("planning", 0, 1)
    provider = PlanProvider(lake, run, rule_set, call.facts_cache)
    provider.plan_new_messages()
    call.on_progress("routing", 0, 1)
    try:
        return route_batch(lake, run, options, provider)
    except EarlierBatchError:
        # Repeating that batch writes nothing twice, but brings the checkpoint up to date.
        previous = previous_run(lake, run)
        # With an exit, snapshots that differ only in channel status share no plans.
        if call.exit_function is not None:
            previous = replace(previous, refs=without_timelines(previous.refs))
        previous_rules = replace(rule_set, semantics=previous.semantics)
        previous_provider = PlanProvider(lake, previous, previous_rules)
        route_batch(lake, previous, options, previous_provider)
        return route_batch(lake, run, options, provider)


def sum_of_runs(*summaries: RunSummary | None) -> RunSummary:
    """Add the counts of some runs, under the ID of the last one that routed anything."""
    runs = list(filter(None, summaries))
    return reduce(_add_summaries, [run for run in runs if run.batch_id is not None] or runs)


def _add_summaries(earlier: RunSummary, later: RunSummary) -> RunSummary:
    """Add the counts of two runs, under the later one's ID."""
    reasons = Counter(earlier.by_reason) + Counter(later.by_reason)
    return replace(
        later,
        messages=earlier.messages + later.messages,
        outcomes=earlier.outcomes + later.outcomes,
        rejected=earlier.rejected + later.rejected,
        out_of_order=earlier.out_of_order + later.out_of_order,
        own_opens=earlier.own_opens + later.own_opens,
        by_reason=dict(sorted(reasons.items())),
        worker_peak_mib=max(earlier.worker_peak_mib, later.worker_peak_mib),
        batch_id=earlier.batch_id if later.batch_id is None else later.batch_id,
    )


@dataclass(frozen=True, slots=True)
class AroundRun:
    """What the caller of `follow` does with each run.

    Attributes:
        turn: is held during the run and the two other calls.
        prepare: called before it. It returns a summary if it has routed the messages itself.
        finish: called after a run that had messages.
    """

    turn: Callable[[], AbstractContextManager[None]] = nullcontext
    prepare: Callable[[], RunSummary | None] = lambda: None
    finish: Callable[[RunSummary], None] = lambda _: None


_ONLY_ROUTING: Final = AroundRun()


def follow(
    lake: Lake,
    options: RouteOptions,
    poll_seconds: float,
    stop: Callable[[], bool],
    progress: OnProgress | None = None,
    around: AroundRun = _ONLY_ROUTING,
) -> Iterator[RunSummary]:
    """Route new messages until `stop` returns true, and yield a summary of each run that had any.

    Each run reads the snapshots again, so a new one counts from its `valid_from` on. A run that
    does not get its turn, or conflicts with another writer, is tried again at the next poll.
    """
    lake.expect("messages")
    routed_version = None
    facts_cache = FactsCache()
    with workers() as pool:
        while not stop():
            # The version alone could be that of a table which was replaced since.
            version = table_states(lake, ["messages"]) or lake.version("messages")
            if version != routed_version:
                try:
                    with around.turn():
                        summary = around.prepare() or _prepare_and_run(
                            lake, options, progress, facts_cache, pool, _route_all
                        )
                        if summary.batch_id is not None:
                            around.finish(summary)
                except LakeBusyError as error:
                    structlog.get_logger().info("waiting", why=str(error))
                except (OtherWriterError, UncheckedSnapshotError) as error:
                    why = f"another process wrote to the lake, so routing will retry ({error})"
                    structlog.get_logger().warning("again", why=why)
                else:
                    routed_version = version
                    if summary.batch_id is not None:
                        yield summary
            pause(poll_seconds, stop)


def pause(seconds: float, stop: Callable[[], bool]) -> bool:
    """Wait for some seconds. Return False as soon as `stop` returns true."""
    end = time.monotonic() + seconds
    while not stop():
        if time.monotonic() >= end:
            return True
        time.sleep(min(0.2, seconds))
    return False


@contextmanager
def explaining_failures(lake: Lake) -> Iterator[None]:
    """Turn the libraries' errors in the block into clwl errors with a remedy.

    That covers a full disk, a read-only folder, a lack of memory, a missing or damaged message
    file, a failing object store, and another run of the same batch.
    """
    try:
        yield
    except ClwlError:
        raise
    except (PySparkException, Py4JJavaError) as error:
        explained = _explain_spark_error(lake, error)
        if explained:
            raise explained from error
        raise
    except _LIBRARY_ERRORS as error:
        explained = _explain_error(lake, error) if lake.backend.shows_files else None
        if explained:
            raise explained from error
        raise


def _explain_spark_error(lake: Lake, error: Exception) -> ClwlError | None:
    """Translate a Spark failure during routing into a clwl error with a fix; None if unknown."""
    if _TWO_RUNS.search(str(error)):
        return lake_busy_error(lake)
    if _GROUP_TOO_LARGE in str(error):
        return OutOfMemoryError(
            "one queue manager has more messages in this batch than Spark's "
            "applyInPandasWithState can pass to Python (2 GiB). Add --set "
            f"stateful_operator=transformWithState, or use --engine embedded; {NOTHING_IS_LOST}"
        )
    violation = _CONSTRAINT.search(str(error))
    if violation:
        constraint = violation[1].strip(" .:")
        return InputError(
            "the routing results cannot be stored, because they violate a constraint on a table "
            f"of lake {lake.root} ({constraint}). Drop the constraint, then run `clwl "
            "route` again"
        )
    # The remaining explanations need this process to look at the lake's files.
    if not lake.backend.shows_files:
        return None
    if is_full_disk(error):
        return _disk_full_error(lake) if runs_on_this_machine(lake.spark) else None
    # Look for a missing or damaged message file. `reads=False` checks only the files' footers.
    return unreadable_messages(lake, reads=False) if "FAILED_READ_FILE" in str(error) else None


def _explain_error(lake: Lake, error: Exception) -> ClwlError | None:
    """Return the clwl error for a failure of Python, Arrow or delta-rs; None if it is unknown."""
    store_error = as_store_error(lake.root, error) if is_store(lake.root) else None
    if store_error:
        return store_error
    if is_full_disk(error):
        return _disk_full_error(lake)
    if is_cannot_write(error):
        # The libraries write both "Permission" and "permission".
        reason = "no permission" if "ermission" in str(error) else "it is read-only"
        return CannotWriteError(
            f"lake {lake.root} cannot be written ({reason}). Give this "
            f"user write access to its folders; {NOTHING_IS_LOST}"
        )
    # Arrow gives the system's lack of memory only as text.
    if isinstance(error, MemoryError) or os.strerror(errno.ENOMEM) in str(error):
        return OutOfMemoryError(
            "routing ran out of memory. Lower the worker_memory_mib setting, or use --engine "
            f"spark; {NOTHING_IS_LOST}"
        )
    # The system's errors have a number, and Arrow's errors about a file's content have none.
    is_about_content = isinstance(error, OSError | pa.ArrowException) and not getattr(
        error, "errno", 0
    )
    # With `reads`, the search for a damaged file reads all rows, and not only the footers.
    return unreadable_messages(lake, reads=is_about_content)


def _disk_full_error(lake: Lake) -> CannotWriteError:
    """Build the disk-full error, naming the lake's or the temporary disk, whichever is fuller."""
    folders = (lake.root, tempfile.gettempdir())
    free_bytes = {
        folder: shutil.disk_usage(folder).free for folder in folders if not is_store(folder)
    }
    fullest, free = min(free_bytes.items(), key=itemgetter(1))
    waiting = count_waiting(lake.path(MESSAGES.name), lake.in_memory(RUNS.name))
    needed_mib = waiting * _BYTES_PER_MESSAGE // _MEBIBYTE + 1
    return CannotWriteError(
        f"the disk of {fullest} is full ({free // _MEBIBYTE:,} MiB are left). Free some "
        f"space: about {needed_mib:,} MiB are needed for the {waiting:,} waiting messages; "
        f"{NOTHING_IS_LOST}"
    )
