"""One routing run: plan the new requests, route one batch, and commit it."""

import errno
import os
import re
import shutil
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

import pyarrow as pa
import structlog
from deltalake.exceptions import DeltaError
from py4j.protocol import Py4JJavaError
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
from clwl_spark.filesystem.files import refusal
from clwl_spark.filesystem.locations import is_store
from clwl_spark.logs import OnProgress
from clwl_spark.pipeline.engines.choose import (
    EMBEDDED,
    count_waiting,
    requires_embedded,
    routes_here,
)
from clwl_spark.pipeline.engines.embedded import EmbeddedEngine
from clwl_spark.pipeline.engines.plans import FactsCache, PlanProvider
from clwl_spark.pipeline.engines.spark import (
    CheckpointLostError,
    EarlierBatchError,
    RowsHiddenError,
    SparkEngine,
    end_lost,
    route_batch,
    take_over,
)
from clwl_spark.pipeline.engines.workers import Workers, workers
from clwl_spark.pipeline.intake.stream import (
    ANY_AGE,
    by_key,
    has_lost_its_end,
    is_mended_by_keys,
    needs_keys,
    unreadable_messages,
)
from clwl_spark.pipeline.ledger.lock import one_runner
from clwl_spark.pipeline.ledger.progress import (
    all_taken,
    is_checkpoint_lost,
    newest,
    refuse_foreign_checkpoint,
    refuse_losses,
    reopen_batch,
    taken_before,
)
from clwl_spark.pipeline.ledger.run_record import IntakeMark, Run, RunSummary
from clwl_spark.pipeline.ledger.runs import (
    RUNNING,
    abandon,
    begin,
    claim,
    newest_run,
    previous,
    routed_elsewhere,
    write_again,
)
from clwl_spark.pipeline.snapshots.listing import UncheckedSnapshotError
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.message_exit import load_message_exit
from clwl_spark.routing.options import RouteOptions
from clwl_spark.rules.exit import load_exit
from clwl_spark.rules.marking import Rule
from clwl_spark.settings import duration, duration_text
from clwl_spark.snapshots.catalog import apart
from clwl_spark.spark.conf import with_settings
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.materialize import releasing
from clwl_spark.spark.parallel import has_all_cores
from clwl_spark.store.history import states_of
from clwl_spark.store.lake import Lake
from clwl_spark.store.periods import Period
from clwl_spark.tables import (
    BALANCE_HISTORY,
    MESSAGES,
    OUTCOMES,
    REJECTED_MESSAGES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    ROUTER_MEMORY,
    RUNS,
    SAVED_STATES,
    SNAPSHOT_RESETS,
)

# MERGED faults:
# What the machine refuses while a batch is routed, told with the remedy.
#
# A full disk, a folder that cannot be written, a file of messages that is gone or damaged, and
# memory
# that is short come as errors of many kinds, from Python, Arrow and delta-rs. Whatever was written
# of
# the batch by then is written once, so the next run goes on.


_MEBIBYTE: Final = 2**20
_BYTES_A_MESSAGE: Final = 100
"""Of outcomes in the lake, or of blocks in the temporary folder, at the most."""
_ENGINES: Final = (OSError, MemoryError, pa.ArrowException, DeltaError)
_TWO_RUNS: Final = re.compile("DELTA_CONCURRENT_TRANSACTION|CONCURRENT_STREAM_LOG_UPDATE")
"""Spark's words for another writer of the same transaction, or of the same checkpoint."""
_CONSTRAINT: Final = re.compile(
    r"\[DELTA_(?:NOT_NULL_CONSTRAINT_VIOLATED|VIOLATE_CONSTRAINT\w*)\] (.*)"
)
_GROUP_TOO_LARGE: Final = "DirectByteBufferOutputStream cannot grow"
"""`applyInPandasWithState` buffers a whole group; `transformWithState` sends it in parts."""
GOES_ON: Final = "nothing is lost, and the next `clwl route` resumes where this one stopped"


@contextmanager
def faults_named(lake: Lake) -> Iterator[None]:
    """For the block, what the machine refuses becomes an error with its remedy.

    Raises:
        CannotWriteError: a disk is full, or a folder cannot be written.
        LakeStateError: another run writes the same batch.
        LostMessagesError: a file of messages is gone or damaged.
        OutOfMemoryError: memory is short.
        StorageError: the object store of the lake does not answer, or refuses.
    """
    try:
        yield
    except ClwlError:
        raise
    except (PySparkException, Py4JJavaError) as error:
        if named := _of_spark(lake, error):
            raise named from error
        raise
    except _ENGINES as error:
        if lake.backend.shows_files and (named := _explained(lake, error)):
            raise named from error
        raise


def _of_spark(lake: Lake, error: Exception) -> ClwlError | None:
    """As `_explained`; nothing is known of the disks of a cluster's machines."""
    if _TWO_RUNS.search(str(error)):
        return routed_elsewhere(lake)
    if _GROUP_TOO_LARGE in str(error):
        return OutOfMemoryError(
            "one queue manager has more messages in this batch than Spark's "
            "applyInPandasWithState can pass to Python (2 GiB). Add --set "
            f"stateful_operator=transformWithState, or use --engine embedded; {GOES_ON}"
        )
    if broken := _CONSTRAINT.search(str(error)):
        return InputError(
            "the routing results cannot be stored, because they violate a constraint on a table "
            f"of lake {lake.root} ({broken[1].strip(' .:')}). Drop the constraint, then run `clwl "
            "route` again"
        )
    if not lake.backend.shows_files:
        return None
    if is_full_disk(error):
        return _disk_full(lake) if has_all_cores(lake.spark) else None
    return unreadable_messages(lake, reads=False) if "FAILED_READ_FILE" in str(error) else None


def _explained(lake: Lake, error: Exception) -> ClwlError | None:
    """The error in words; None where nothing is known of it."""
    if is_store(lake.root) and (refused := refusal(lake.root, error)):
        return refused
    if is_full_disk(error):
        return _disk_full(lake)
    if is_cannot_write(error):
        return CannotWriteError(
            f"lake {lake.root} cannot be written ({_reason(error)}). Give this user write "
            f"access to its folders; {GOES_ON}"
        )
    if _is_short_memory(error):
        return OutOfMemoryError(
            "routing ran out of memory. Lower the worker_memory_mib setting, or use --engine "
            f"spark; {GOES_ON}"
        )
    # What the system refuses has a number, what Arrow finds in a file has none.
    is_of_data = isinstance(error, OSError | pa.ArrowException) and not getattr(error, "errno", 0)
    return unreadable_messages(lake, reads=is_of_data)


def _is_short_memory(error: Exception) -> bool:
    """Whether it is: Python's, Arrow's, or the system's word, for which Arrow gives no number."""
    is_told = isinstance(error, MemoryError | pa.ArrowMemoryError)
    return is_told or os.strerror(errno.ENOMEM) in str(error)


def _reason(error: Exception) -> str:
    return "no permission" if "ermission" in str(error) else "it is read-only"


def _disk_full(lake: Lake) -> CannotWriteError:
    """The fuller one of the two places that a batch is written to."""
    places = (x for x in (lake.root, tempfile.gettempdir()) if not is_store(x))
    place, free = min(((x, shutil.disk_usage(x).free) for x in places), key=lambda x: x[1])
    rows = count_waiting(lake.path(MESSAGES.name), lake.path(RUNS.name))
    return CannotWriteError(
        f"the disk of {place} is full ({free // _MEBIBYTE:,} MiB are left). Free some "
        f"space: about {rows * _BYTES_A_MESSAGE // _MEBIBYTE + 1:,} MiB are needed "
        f"for the {rows:,} waiting messages; {GOES_ON}"
    )


# MERGED run:
# One run of routing: plan what is asked for, route one micro-batch, write, count.
#
# Exactly once. Before a run routes, its row in `runs` claims the batch, and says which messages it
# routes with which snapshots from which memory. All writes of a batch carry the batch's number as
# transaction or are merges: a batch that was killed anywhere is routed again from the memory before
# it, with the same snapshots, to the same rows, and what was written is not written twice.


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
BESIDE_OUTCOMES: Final = tuple(x.name for x in WRITTEN if x is not OUTCOMES)
"""Those that are written row by row; `outcomes` gets whole files, which asks less of it."""
_REPLACED: Final = tuple(
    x.name for x in (OUTCOMES, REJECTED_MESSAGES, SAVED_STATES, BALANCE_HISTORY, ROUTER_MEMORY)
)
_PLANS_STAY: Final = (
    "the cluster workload exit differs from that of the previous run. Stored routes are not "
    "recalculated, so it affects only new ones. To apply it to all messages, start again in a "
    "new lake"
)


@dataclass(frozen=True, slots=True)
class _Call:
    """What the runs of one call have in common."""

    lake: Lake
    options: RouteOptions
    exit_function: Rule | None
    on_progress: OnProgress
    facts_cache: FactsCache
    workers: Workers


def route(lake: Lake, options: RouteOptions, progress: OnProgress | None = None) -> RunSummary:
    """Route every message that is not routed yet, and stop.

    Args:
        lake: where the messages and the topology are; outcomes are written there.
        options: how to route.
        progress: is told (stage, done, of) as work goes on.

    Raises:
        MissingLakeError: there are no messages or no snapshots table.
        LakeStateError: the checkpoint is ahead of the lake, a table has lost a batch, a lake of
            other semantics, or one that another run routes at this moment.
    """
    with workers() as pool:
        return _route(lake, options, progress, FactsCache(), pool, _route_all)


def check_restatable(lake: Lake) -> None:
    """Fail unless `route_again` can write all of its tables."""
    lake.check_writable(BESIDE_OUTCOMES)
    lake.check_deletable(_REPLACED)


def route_again(
    lake: Lake, options: RouteOptions, period: Period, upto: IntakeMark | None, progress: OnProgress
) -> RunSummary:
    """Route a period of the messages again, as one batch that replaces their results.

    Args:
        lake: which has no unfinished run.
        options: how to route.
        period: which starts at a saved state of every sender.
        upto: a version of `messages` in which all messages before the period are routed.
        progress: is told (stage, done, of).
    """
    with workers() as pool:
        work = partial(_restate, period=period, upto=upto)
        return _route(lake, options, progress, FactsCache(), pool, work)


def resume(lake: Lake, options: RouteOptions) -> None:
    """Finish a killed batch, if there is one, and route nothing else."""
    last = newest_run(lake) if lake.exists(RUNS.name) else None
    if last is not None and last["status"] == RUNNING:
        with workers() as pool:
            _route(lake, options, None, FactsCache(), pool, lambda call: _route_batch(call)[1])


def _restate(call: _Call, period: Period, upto: IntakeMark | None) -> RunSummary:
    def restating(run: Run) -> Run:
        end = upto or IntakeMark()
        if run.taken and run.taken.table_id == end.table_id and run.taken.version > end.version:
            end = run.taken
        return replace(run, restates=period, taken=end, upto=end)

    return _route_batch(call, restating)[1]


def _route(
    lake: Lake,
    options: RouteOptions,
    progress: OnProgress | None,
    facts_cache: FactsCache,
    pool: Workers,
    work: Callable[[_Call], RunSummary],
) -> RunSummary:
    """As `route`, with what the run before this one in the same process has left."""
    started = time.monotonic()
    on_progress = progress or (lambda _stage, _done, _of: None)
    with queries_released(lake.spark), releasing(), faults_named(lake):
        lake.expect("messages")
        lake.expect("snapshots")
        lake.create(WRITTEN)
        # The workers load it; a name that is wrong is told before there are messages for it.
        load_message_exit(options.message_exit)
        call = _Call(
            lake, options, load_exit(options.exit_function), on_progress, facts_cache, pool
        )
        total = work(call)
    return replace(total, seconds=round(time.monotonic() - started, 3))


def _route_all(call: _Call) -> RunSummary:
    """Route a batch that was killed, if there is one, and what is new."""
    total: RunSummary | None = None
    while True:
        run, summary = _route_batch(call)
        total = summary if total is None else _added(total, summary)
        if not run.resumed:
            return total


def _route_batch(call: _Call, adjust: Callable[[Run], Run] | None = None) -> tuple[Run, RunSummary]:
    with one_runner(call.lake):
        refuse_losses(call.lake, may_write=True)
        how = call.options
        run = begin(call.lake, how.wanted, how.duplicates, only_checked=how.only_checked)
        if adjust is not None and run.resumed:
            raise routed_elsewhere(call.lake)
        structlog.contextvars.bind_contextvars(run_id=run.run_id)
        with releasing():
            summary = _route_new(call, run if adjust is None else adjust(run))
        if summary.batch_id is not None:
            call.lake.backend.compact_small_files(RUNS.name)
    return run, summary


def _route_new(call: _Call, run: Run) -> RunSummary:
    """Route the run's micro-batch, if there is one; else nothing is written."""
    if not run.resumed and run.restates is None and all_taken(call.lake, run):
        embedded = requires_embedded(call.lake, call.options.engine)
        return RunSummary(run.run_id, engine=EMBEDDED if embedded else SparkEngine.name)
    if run.exit_function not in (None, call.options.exit_function):
        structlog.get_logger().warning(
            "other exit", was=run.exit_function, now=call.options.exit_function, why=_PLANS_STAY
        )
    if run.binding_ttl is not None:  # a killed attempt may have written results with it
        call = replace(call, options=replace(call.options, binding_ttl=duration(run.binding_ttl)))
    run = replace(
        run,
        exit_function=call.options.exit_function,
        binding_ttl=duration_text(call.options.binding_ttl),
        message_exit=call.options.message_exit,
    )
    ladder = RuleSet(run.semantics, call.exit_function)
    if call.exit_function is not None:
        run = replace(run, pins=apart(run.pins))
    if routes_here(call.lake, run, call.options.engine):
        engine = EmbeddedEngine(call.workers, call.facts_cache)
        return engine.route(call.lake, run, call.options, ladder, call.on_progress)
    return _route_stream(call, run, ladder)


def _route_stream(call: _Call, run: Run, ladder: RuleSet) -> RunSummary:
    """Route the run's micro-batch by Spark's stateful query."""
    if run.is_first_here and run.batch_id:
        take_over(call.lake, run)
        run = replace(run, memory_version=call.lake.version(ROUTER_MEMORY.name))
    if run.restates is not None:
        run = replace(run, checkpoint="")  # the stream's copy of the state becomes outdated
        claim(call.lake, run)
        with with_settings(call.lake.spark, ANY_AGE):
            return _plan_and_route(call, run, ladder)
    run = _with_expected_end(call.lake, _with_checkpoint(call, run))
    claim(call.lake, run)
    summary, operator = None, call.options.operator
    while summary is None:
        try:
            with with_settings(call.lake.spark, ANY_AGE):
                summary = _plan_and_route(call, run, ladder)
        except (RowsHiddenError, PySparkException) as error:
            if isinstance(error, PySparkException) and not is_mended_by_keys(call.lake, run, error):
                raise
            run = _by_key(call, run)
            write_again(call.lake, run)
        except CheckpointLostError:
            if run.first_batch == run.batch_id:
                raise
            run = _with_new_checkpoint(run, operator)
            write_again(call.lake, run)
    if summary.batch_id is None:
        abandon(call.lake, run)
    return summary


def _with_expected_end(lake: Lake, run: Run) -> Run:
    """Claim the batch's likely end in advance, where a second write to `runs` would take jobs."""
    if run.resumed or not lake.backend.needs_jobs or run.taken is None:
        return run
    now = newest(lake)
    return replace(run, expected=now) if now and now.table_id == run.taken.table_id else run


def _with_checkpoint(call: _Call, run: Run) -> Run:
    """The run with the checkpoint of the batches before it, or a new one where that will not do."""
    operator = call.options.operator
    if has_lost_its_end(call.lake, run):
        raise end_lost(call.lake, run)
    run = replace(run, taken=taken_before(call.lake, run))
    if not run.resumed and needs_keys(call.lake, run):
        return _by_key(call, run)
    is_other = run.upto is None and _is_by_another(call, run)
    if not run.checkpoint or is_other or is_checkpoint_lost(call.lake, run):
        run = _with_new_checkpoint(run, operator, is_lost=not is_other)
        if run.resumed:
            write_again(call.lake, run)
    if run.resumed and call.lake.backend.needs_jobs:
        reopen_batch(call.lake, run)
    refuse_foreign_checkpoint(call.lake, run)
    return run


def _by_key(call: _Call, run: Run) -> Run:
    why = (
        "rows of the messages table were updated or deleted, so clwl reads the whole table to "
        "find those that are not routed yet. This is slower, but no action is needed"
    )
    structlog.get_logger().warning("messages by key", why=why)
    return by_key(call.lake, run, call.options.operator)


def _is_by_another(call: _Call, run: Run) -> bool:
    """Whether another operator than is wanted keeps the state of the run's checkpoint.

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
    """The run with a checkpoint of its own; what Spark's state lacks comes from the lake."""
    if run.checkpoint and is_lost:
        logger = structlog.get_logger()
        why = (
            "Spark's checkpoint is missing or outdated, so routing resumes from the lake's tables. "
            "No action is needed"
        )
        logger.warning("checkpoint", lost=run.checkpoint, instead="table router_memory", why=why)
    return run.with_new_checkpoint(operator, run.keys_as_of)


def _plan_and_route(call: _Call, run: Run, ladder: RuleSet) -> RunSummary:
    """Route the run's micro-batch; before it, again, one that the checkpoint does not know."""
    lake, options = call.lake, call.options
    call.on_progress("planning", 0, 1)
    provider = PlanProvider(lake, run, ladder, call.facts_cache)
    provider.plan_new_messages()
    call.on_progress("routing", 0, 1)
    try:
        return route_batch(lake, run, options, provider)
    except EarlierBatchError:
        before = previous(lake, run)
        if call.exit_function is not None:
            before = replace(before, pins=apart(before.pins))
        route_batch(lake, before, options, PlanProvider(lake, before, ladder))
        return route_batch(lake, run, options, provider)


def _added(one: RunSummary, other: RunSummary) -> RunSummary:
    """The counts of two runs of one call, under the later one's name."""
    reasons = Counter(one.by_reason) + Counter(other.by_reason)
    return replace(
        other,
        messages=one.messages + other.messages,
        outcomes=one.outcomes + other.outcomes,
        rejected=one.rejected + other.rejected,
        out_of_order=one.out_of_order + other.out_of_order,
        own_opens=one.own_opens + other.own_opens,
        by_reason=dict(sorted(reasons.items())),
        worker_peak_mib=max(one.worker_peak_mib, other.worker_peak_mib),
        batch_id=one.batch_id if other.batch_id is None else other.batch_id,
    )


def follow(
    lake: Lake,
    options: RouteOptions,
    poll_seconds: float,
    stop: Callable[[], bool],
    progress: OnProgress | None = None,
    prepare: Callable[[], None] = lambda: None,
) -> Iterator[RunSummary]:
    """Route what comes, run after run, until `stop` says so; a summary for each run that routed.

    Each run reads the snapshots anew, so one that arrives counts from its `valid_from` on. A run
    that another writer has got in the way of is gone on with at the next look, and so is one that
    finds a restatement at work. `prepare` is called before each run.
    """
    lake.expect("messages")
    routed_version = None
    facts_cache = FactsCache()
    with workers() as pool:
        while not stop():
            # The number alone may be that of a table which was here before.
            version = states_of(lake, ["messages"]) or lake.version("messages")
            if version != routed_version:
                try:
                    prepare()
                    summary = _route(lake, options, progress, facts_cache, pool, _route_all)
                except (OtherWriterError, LakeBusyError, UncheckedSnapshotError) as error:
                    if routed_version is None and isinstance(error, LakeBusyError):
                        raise  # probably a second `route --follow`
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
