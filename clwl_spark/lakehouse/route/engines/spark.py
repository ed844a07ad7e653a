"""The Spark engine, which routes a micro-batch through a stateful streaming query.

It works with any table that Spark can read and write. Each micro-batch is evaluated once, and then
handed to `lakehouse.route.commit`.

Messages travel in *blocks*, each of which is one row with many encoded messages or results. A
block's *header* is that row without its bulky data. A micro-batch that cannot be finished raises
one of the errors below, and leaves what the retry needs in a `Note`. The driver catches these
errors, so their texts are seen only if that fails.

A variable `walk` is None if only first hops are routed. A run that `restates` routes a past period
again, without a stream. With NO_OPERATOR, the stream keeps no routing state in its checkpoint.
"""

import shutil
import time
import uuid
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import pyarrow as pa
from pyspark.sql import DataFrame, Row
from pyspark.sql import functions as F

from clwl_spark.errors import ClwlError, LakeStateError
from clwl_spark.lakehouse.route.commit import (
    Results,
    summarize_blocks,
    with_put_times,
    write_batch,
)
from clwl_spark.lakehouse.route.engines.plans import PlanProvider
from clwl_spark.lakehouse.route.output import NAME, Destination, describe_file, write_blocks
from clwl_spark.lakehouse.runs.intake.duplicates import DuplicateNotes
from clwl_spark.lakehouse.runs.intake.stream import needs_keys, with_new_keys
from clwl_spark.lakehouse.runs.progress import mark_in_checkpoint
from clwl_spark.lakehouse.runs.run_record import IntakeMark, Note, Run, RunSummary
from clwl_spark.lakehouse.runs.runs import finish, stored_summary, write_end, write_stream_metrics
from clwl_spark.lakehouse.runs.state import (
    PAYLOAD,
    fits_on_driver,
    has_state_before,
    starting_states,
    state_frame_before,
    state_rows,
    states_in,
    unpack_state_batches,
)
from clwl_spark.lakehouse.store.commits import DataFile
from clwl_spark.lakehouse.store.creation import indexed_columns
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import Bind
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.intake.messages import JSON_OPTIONS, select_block_columns
from clwl_spark.routing.links.transitions import WalkPlan, bound_routes
from clwl_spark.routing.options import NO_OPERATOR, RouteOptions
from clwl_spark.routing.planning.facts import FACTS
from clwl_spark.routing.plans.classes import MEMBER_SCHEMA
from clwl_spark.routing.results.hop_rows import KIND_WALKED
from clwl_spark.routing.results.output import (
    ANSWERS,
    CHANNELS,
    DATA,
    GROUP,
    KIND_HELD,
    KIND_HISTORY,
    KIND_LOOKUP,
    KIND_MISSING,
    KIND_OUTCOMES,
    KIND_SAVED,
    KIND_STATE,
    ResultReader,
    check_none_stranded,
    missing_plan_ids,
    parse_statistics,
    unpack_rejects,
    unpack_rows,
)
from clwl_spark.routing.state import SENDER_STATE
from clwl_spark.routing.state_frames import collect_bound_routes, last_put_seqs
from clwl_spark.routing.transform import STATISTICS, BucketOptions, binding_rules, route_blocks
from clwl_spark.routing.transport.blocks import (
    FOR_COUNTS,
    FOR_OUTCOMES,
    FOR_WALK,
    KIND,
    KIND_REJECTS,
    MESSAGES,
    REJECT,
    extra_payload_columns,
)
from clwl_spark.routing.transport.blocks import PAYLOAD as BLOCK_PAYLOAD
from clwl_spark.routing.transport.stateful_operators import state_settings
from clwl_spark.routing.walk.stages import highest_put_seqs
from clwl_spark.spark.conf import with_settings
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, to_arrow
from clwl_spark.spark.materialize import DRIVER_ROWS, persisted
from clwl_spark.spark.parallel import task_count
from clwl_spark.spark.streams import batches_run_in_process, run_batches
from clwl_spark.tables import (
    BALANCE_HISTORY,
    OUTCOMES,
    REJECTED_MESSAGES,
    ROUTER_MEMORY,
    SAVED_STATES,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema
from clwl_spark.tables.portable import make_valid_utf8

_STAGED: Final = "_staged-"
"""Delta's readers and VACUUM skip a folder whose name starts with an underscore."""


SPARK: Final = "spark"
PLANNING_ATTEMPTS: Final = 5
_STATE_KINDS: Final = (KIND_SAVED, KIND_HISTORY, KIND_STATE)
_BRIEF_BYTES: Final = 2**16
"""State blocks up to this size come to the driver with the counts, which saves a job each."""
_FACTS_SCHEMA: Final = f"{c.QMGR} string, {FACTS} string"
_SIZE: Final = "size"
_PARTITIONS: Final = "spark.sql.shuffle.partitions"


class EarlierBatchError(ClwlError):
    """The previous run was killed after writing its tables, but before Spark's checkpoint."""


class CheckpointLostError(ClwlError):
    """The checkpoint lacks earlier batches that the lake's tables have."""


class BatchAlreadyRoutedError(ClwlError):
    """The resumed batch is complete, and Spark has offered the next run's batch."""


class PlansMissingError(ClwlError):
    """Messages need plans that do not exist yet. Their IDs are in a note."""


class UnsurveyedRowsError(ClwlError):
    """Messages arrived just after the survey, and may need the normalization that it skipped."""


class RowsHiddenError(ClwlError):
    """The batch lacks rows that a MERGE or an overwrite added. Nothing of it is written."""


class DuplicatesAskedError(ClwlError):
    """Some messages may be duplicates and must be looked up. Their keys are in a note."""


def route_batch(lake: Lake, run: Run, options: RouteOptions, provider: PlanProvider) -> RunSummary:
    """Route a batch of messages with Spark, store the results, and return the counts.

    It tries again after computing missing routes or looking up possible duplicates.

    Raises:
        EarlierBatchError: the checkpoint has to route the previous batch first.
        CheckpointLostError: a new checkpoint is needed.
        RowsHiddenError: a new checkpoint that finds messages by key is needed.
        LakeStateError: the checkpoint is ahead of the lake.
    """
    query = _Query(lake, run, options, provider, DuplicateNotes(lake, run), time.time())
    for _ in range(PLANNING_ATTEMPTS):
        try:
            query.start()
        except PlansMissingError:
            provider.plan_missing()
        except UnsurveyedRowsError:
            # The next attempt validates every message, including those that planning saw.
            provider.forget_survey()
        except DuplicatesAskedError:
            query.duplicates.look_up()
        except BatchAlreadyRoutedError:
            return stored_summary(lake, run)
        else:
            return stored_summary(lake, run)
    raise LakeStateError(
        "cannot determine the routes of some messages, possibly because rows were deleted from "
        "the messages table while `clwl route` was running. Restore them, or start again in a "
        "new lake"
    )


def cannot_resume_error(lake: Lake, run: Run) -> LakeStateError:
    """Build the error for a killed batch that Spark cannot resume, as its checkpoint is gone."""
    return LakeStateError(
        f"an earlier `clwl route` on lake {lake.root} was interrupted in batch {run.batch_id}, "
        "and Spark cannot resume it: its streaming checkpoint is missing and more messages have "
        "arrived since. Restore the checkpoint folder, or use --engine embedded if the lake is "
        "not in a catalog"
    )


@dataclass(frozen=True, slots=True)
class _Query:
    """The query that routes a run's batch, on each attempt. `started` is in seconds since 1970."""

    lake: Lake
    run: Run
    options: RouteOptions
    provider: PlanProvider
    duplicates: DuplicateNotes
    started: float

    def start(self) -> None:
        """Run the Spark query that routes and stores a batch, and mark its run DONE.

        The `provider` must have planned the first hops already. Later hops are planned here.
        """
        options = self._bucket_options()
        class_map = self.provider.class_map
        walk = None
        if self.run.hop_limit:
            walk, facts, options = self._plan_walk(options)
        else:
            facts = self.provider.facts()

        facts = _with_starting_state(self.lake, self.run, facts)

        messages = self._messages(is_walked=bool(walk), has_classes=bool(class_map))
        # This adds to each message the key under which it is routed: where it starts in the walk,
        # or else the plan of its name's class.
        add_keys = walk.starts if walk else class_map
        route = partial(route_blocks, facts=facts, options=options, add_keys=add_keys)
        batch = _MicroBatch(
            lake=self.lake,
            run=self.run,
            partitions=self.options.state_partitions,
            missing=self.provider.missing,
            suspects=self.duplicates.note,
            started=self.started,
            has_classes=bool(class_map),
            walk=walk,
            is_spread=options.slices.count > 1,
            surveyed_upto=self.provider.surveyed_upto,
        )
        self._route_and_store(messages, route, batch)

    def _plan_walk(self, options: BucketOptions) -> tuple[WalkPlan, DataFrame, BucketOptions]:
        """Plan the later hops; return the walk, a row per queue manager, and the walk's options."""
        # A message may still follow a route that its handle is bound to, so those are planned too.
        states = _states_before(self.lake, self.run)
        if isinstance(states, DataFrame):
            bound = collect_bound_routes(states)
        else:
            bound = bound_routes(states.items())
        walk, facts_by_qmgr = self.provider.walk(bound)
        # A walk passes many queue managers, so one bucket has the facts of all of them.
        options = replace(
            options,
            buckets=1,
            transitions=walk.transitions,
            passed_qmgrs=facts_by_qmgr,
            slices=self.provider.slices(self.options.state_partitions),
        )
        if options.sorts_apart and options.rejects_duplicates:
            options = replace(options, highest=_highest_put_seqs(states))
        # The facts travel in `options`, so these rows only carry each one's starting state.
        qmgr_rows = [(qmgr, None) for qmgr in facts_by_qmgr]
        return walk, frame_from_rows(self.lake.spark, qmgr_rows, _FACTS_SCHEMA), options

    @property
    def _is_stateful(self) -> bool:
        """Whether a stream's operator keeps the routing state in Spark's checkpoint."""
        return self.run.restates is None and self.run.operator != NO_OPERATOR

    def _bucket_options(self) -> BucketOptions:
        return BucketOptions(
            refs=self.run.refs,
            binding=binding_rules(self.options, self.run.semantics),
            # Only a stream keeps its state by bucket.
            buckets=self.run.buckets if self._is_stateful else self.options.state_partitions,
            memory_mib=self.options.worker_memory_mib,
            rejects_duplicates=self.run.rejects_duplicates,
            duplicates_by_id=self.run.duplicates_by_id,
            is_looked_up=self.duplicates.set_aside is not None,
            message_exit=self.options.message_exit,
            operator=self.run.operator if self._is_stateful else None,
        )

    def _messages(self, *, is_walked: bool, has_classes: bool) -> DataFrame:
        """Return the batch's messages, with only the columns that go into blocks.

        With `is_walked`, they include what later hops depend on. With `has_classes`, they include
        the opened names, from which each message's class is found.
        """
        carried = extra_payload_columns(
            self.options.message_exit, rejects_duplicates=self.run.rejects_duplicates
        )
        messages = self.provider.messages()
        # The walk and the outcomes read some columns under names of their own.
        options = {
            c.BIND: F.coalesce(make_valid_utf8(c.BIND), F.lit(Bind.AS_Q_DEF.value)),
            c.APPLICATION: make_valid_utf8(c.APPLICATION),
        }
        copy_names = [*FOR_WALK.items(), *FOR_COUNTS.items()] if is_walked else FOR_OUTCOMES.items()
        copies = {copy: options.get(name, F.col(name)) for name, copy in copy_names}
        messages = messages.withColumns(copies)
        carried = (*carried, *copies)
        return select_block_columns(
            messages,
            self.run.refs,
            self.duplicates.set_aside,
            carried,
            has_classes=has_classes,
            by_id=self.run.duplicates_by_id,
        )

    def _route_and_store(
        self, messages: DataFrame, route: Callable[[DataFrame], DataFrame], batch: "_MicroBatch"
    ) -> None:
        """Route a restatement directly, and new messages through a stream; mark the run DONE.

        `route` turns messages into routed blocks, and `batch` stores those.
        """
        if self.run.restates is not None:
            run, summary = batch.commit(route(messages), self.run)
            finish(self.lake, run, summary)
            return

        settings = {
            _PARTITIONS: str(self.options.state_partitions),
            **state_settings(self.lake.spark, self.run.operator),
        }
        with with_settings(self.lake.spark, settings):
            if self._is_stateful:
                # The routing is part of the stream, whose operator keeps the state.
                self._stream(route(messages), batch)
            else:
                # The stream only delivers the messages, and its micro-batch routes them.
                self._stream(messages, replace(batch, route=route))

    def _stream(self, blocks: DataFrame, batch: "_MicroBatch") -> None:
        """Run the Spark stream that routes and stores one batch; record its metrics in `runs`.

        Spark reports them only after its commit, so the run is marked DONE only then. After a kill
        in between, `reopen_batch` makes the stream repeat the batch.
        """
        lake = self.lake
        checkpoint = f"{lake.checkpoint_root}/{self.run.checkpoint}"
        lake.commit_ledger()  # The checkpoint must not get ahead of the run's row.
        # `written` below gets the batch's result only if the micro-batch runs in this process.
        if not batches_run_in_process(lake.spark):
            try:
                metrics = run_batches(blocks, batch.write_and_finish, checkpoint)
            finally:
                lake.look_again()  # Another process has made the commits.
            write_stream_metrics(lake, self.run, metrics)
            return

        written: list[tuple[Run, RunSummary]] = []

        def write(micro_batch: DataFrame, batch_id: int) -> None:
            written.append(batch.write(micro_batch, batch_id))

        stream_stats = None
        try:
            stream_stats = run_batches(blocks, write, checkpoint)
        finally:
            # The tables are complete even if Spark's own commit has failed.
            if written:
                run, summary = written[0]
                finish(lake, run, summary, stream_stats)


def _states_before(lake: Lake, run: Run) -> Mapping[str, bytes] | DataFrame:
    """Return the routing states with which a run starts, or else rows of (qmgr, payload)."""
    if run.restates is not None:
        return starting_states(lake, run)
    if run.operator == NO_OPERATOR:  # The state may be too large for the driver.
        return state_frame_before(lake, run).select(c.QMGR, PAYLOAD)
    rows = lake.rows_as_of(ROUTER_MEMORY.name, run.memory_version)
    # A table that delta-rs cannot read comes as a DataFrame, and any other as an Arrow table.
    return rows.select(c.QMGR, PAYLOAD) if isinstance(rows, DataFrame) else states_in(rows)


def _highest_put_seqs(states: Mapping[str, bytes] | DataFrame) -> dict[str, int]:
    """Return each queue manager's highest put_seq in the result of `_states_before`."""
    if isinstance(states, DataFrame):
        return dict(as_tuples(to_arrow(last_put_seqs(states))))
    return highest_put_seqs(states, states)


def _with_starting_state(lake: Lake, run: Run, facts: DataFrame) -> DataFrame:
    """Add to each queue manager's facts the routing state that it starts the batch with.

    The state is null if Spark's checkpoint has it already. It comes from the lake's tables for a
    restatement, after an import, and if the checkpoint lacks early batches or keeps no state.

    Grain: one row per queue manager, (qmgr, facts, memory).
    """
    if run.restates is not None:
        states = state_rows(lake, run.batch_id, starting_states(lake, run))
        saved = states.select([c.QMGR, PAYLOAD]).rename_columns([c.QMGR, SENDER_STATE])
        return facts.join(frame_from_arrow(lake.spark, saved), c.QMGR, "left")

    # `first_batch` is the batch with which the checkpoint began.
    checkpoint_has_every_batch = not run.first_batch and run.operator != NO_OPERATOR
    # State that exists before batch 0 was imported, so no checkpoint has it.
    if checkpoint_has_every_batch and (run.batch_id or not has_state_before(lake, run)):
        return facts.withColumn(SENDER_STATE, F.lit(None).cast("binary"))
    # A null payload is damaged, and must not look like a queue manager without state.
    payload = F.coalesce(F.col(PAYLOAD), F.lit(b""))
    stored = state_frame_before(lake, run).select(c.QMGR, payload.alias(SENDER_STATE))
    return facts.join(stored, c.QMGR, "left")


@dataclass(frozen=True, slots=True)
class _MicroBatch:
    """Writes a run's micro-batch. With Spark Connect it runs in a process of the server.

    Attributes:
        partitions: a large batch gets this many tasks, or one per core.
        missing: receives the IDs of missing plans.
        suspects: receives the keys of possible duplicates.
        started: in seconds since 1970.
        is_spread: the routed blocks come from as many tasks as are to unpack them.
        route: turns the micro-batch into routed blocks, if the stream has only the messages.
        surveyed_upto: as in `PlanProvider`.
    """

    lake: Lake
    run: Run
    partitions: int
    missing: Note
    suspects: Note
    started: float
    has_classes: bool = False
    walk: WalkPlan | None = None
    is_spread: bool = False
    route: Callable[[DataFrame], DataFrame] | None = None
    surveyed_upto: IntakeMark | None = None

    def write_and_finish(self, blocks: DataFrame, batch_id: int) -> None:
        """Write a micro-batch's routing results to the lake, and mark its run DONE."""
        run, summary = self.write(blocks, batch_id)
        finish(self.lake, run, summary)

    def write(self, blocks: DataFrame, batch_id: int) -> tuple[Run, RunSummary]:
        """Store a micro-batch's routing results idempotently; return the run and its counts.

        It raises if this is not the batch that the run expects. A batch whose results are stored
        already is still computed, because Spark would otherwise never save its state, and the query
        would stay stuck.
        """
        self._check_batch_id(batch_id)
        # Only Spark's offsets show up to which version of `messages` this micro-batch has read.
        run = replace(self.run, upto=mark_in_checkpoint(self.lake, self.run))
        self._check_end(run)
        # Validation skipped the columns that planning had found valid up to `surveyed_upto`. That
        # is safe only if the micro-batch ends at the same version.
        if self.surveyed_upto is not None and self.surveyed_upto != run.upto:
            raise UnsurveyedRowsError(
                "internal error: some messages were not validated. Please report this as a bug"
            )
        return self.commit(self.route(blocks) if self.route else blocks, run)

    def commit(self, blocks: DataFrame, run: Run) -> tuple[Run, RunSummary]:
        """Compute and store a batch's routing results; return the run and its message counts.

        Raise for a retry if routes are missing, or possible duplicates need looking up.

        Args:
            blocks: the routed messages, in blocks. A block's header has its kind and statistics.
            run: `self.run`, with `upto` set to the version of `messages` at which the batch ends.
        """
        # Collecting the headers runs the routing. The cache keeps each write from running it again.
        with persisted(blocks) as cached:
            headers = _collect_headers(cached)
            self._check_all_routed(cached, headers)
            statistics = [header[STATISTICS] for header in headers]
            summary = summarize_blocks(self.run, statistics)
            rejected = sum(header[MESSAGES] for header in headers if header[KIND] == KIND_REJECTS)
            # Only results and rejects add to this sum. Held blocks cancel each other.
            messages = sum(header[MESSAGES] for header in headers)
            summary = replace(summary, messages=messages, rejected=rejected)

            # Record which messages the batch has, so that a retry after a kill takes the same ones.
            # If Spark only repeats a finished batch, it must have as many messages as it had then.
            if self.run.written is None:
                if self.run.upto != run.upto:
                    write_end(self.lake, run)
            elif self.run.written != messages:
                raise self._checkpoint_behind_error(run.batch_id)
            timed_run = with_put_times(run, statistics)
            routed = self._spread(cached, summary.outcomes)
            result = _SparkResult(self, cached, routed, headers, summary)
            return write_batch(self.lake, timed_run, result)

    def _check_all_routed(self, blocks: DataFrame, headers: Sequence[Row]) -> None:
        """Raise if messages were held back, lack a plan, or may be duplicates."""
        # Large blocks travel to their bucket's task separately. They are counted when they are held
        # there, and negatively when the bucket takes them, so the sum must be 0.
        held = sum(header[MESSAGES] for header in headers if header[KIND] == KIND_HELD)
        check_none_stranded(held)

        plan_ids = [
            (plan_id,)
            for header in headers
            if header[KIND] == KIND_MISSING
            for plan_id in missing_plan_ids(bytes(header[DATA]))
        ]
        if plan_ids:
            self.missing.write(frame_from_rows(self.lake.spark, plan_ids, self.missing.schema))
            raise PlansMissingError(
                f"internal error: {len(plan_ids)} sets of routes were not calculated in advance. "
                "Please report this as a bug"
            )

        if any(header[KIND] == KIND_LOOKUP for header in headers):
            keys = blocks.where(F.col(KIND) == KIND_LOOKUP).select(DATA)
            self.suspects.write(keys.mapInArrow(unpack_rows, self.suspects.schema))
            raise DuplicatesAskedError(
                "internal error: some messages were not checked for duplicates. Please report "
                "this as a bug"
            )

    def _spread(self, blocks: DataFrame, outcomes: int) -> DataFrame:
        """Distribute the blocks of routed messages evenly over the tasks that unpack them.

        `outcomes` is the number of their results, which decides the number of tasks.
        """
        kind = KIND_WALKED if self.walk else KIND_OUTCOMES
        routed = blocks.where(F.col(KIND) == kind).select(DATA, ANSWERS, BLOCK_PAYLOAD)
        if self.is_spread:
            return routed
        tasks = task_count(blocks.sparkSession, outcomes, self.partitions)
        if tasks == 1:
            return routed.coalesce(1)
        return routed.repartition(tasks)

    def _check_batch_id(self, batch_id: int) -> None:
        """Raise unless Spark's micro-batch number is the one that the routing run expects."""
        run = self.run
        offered = batch_id + run.first_batch  # Spark counts from 0 in each checkpoint.
        if offered == run.batch_id:
            return
        # Spark has committed the killed run's batch, and moved on to the next.
        if run.resumed and offered == run.batch_id + 1:
            raise BatchAlreadyRoutedError(
                "internal error: this batch of messages is already routed. Please report this as "
                "a bug"
            )
        if offered > run.batch_id:
            raise self._foreign_checkpoint_error(offered)

        # The checkpoint is behind the lake. That is harmless if it only missed the commit of the
        # previous batch. But Spark also offers 0 after losing the checkpoint, so a 0 is accepted
        # only if the previous batch really was the lake's first.
        is_checkpoint_intact = batch_id > 0 or run.batch_id == 1
        if is_checkpoint_intact and not run.resumed and offered == run.batch_id - 1:
            # Spark repeats the previous batch, which the lake has but the checkpoint lacks.
            raise EarlierBatchError(
                "internal error: the previous batch of messages was not committed. Please report "
                "this as a bug"
            )
        raise self._checkpoint_behind_error(offered)

    def _check_end(self, run: Run) -> None:
        """Raise if a micro-batch skipped new messages, or read up to an unexpected version.

        A resumed batch must end at the Delta version of `messages` that its run recorded.

        The `upto` of `run` is where this micro-batch ends, and None if Spark's offsets do not say.
        """
        recorded_end = self.run.upto
        # A batch that was `written` before is checked by its number of messages instead.
        if run.written is not None or run.upto is None or run.upto == recorded_end:
            return
        if recorded_end is not None:
            raise cannot_resume_error(self.lake, run)
        # A commit up to this end may have added rows that a stream skips, as a MERGE does.
        if needs_keys(self.lake, run):
            raise RowsHiddenError(
                "internal error: Spark's stream skipped new rows of the messages table. Please "
                "report this as a bug"
            )

    def _checkpoint_behind_error(self, batch: int) -> ClwlError:
        """Build the error for a checkpoint that offers `batch`, and is older than the tables."""
        if self.run.taken is None:  # Only the checkpoint knew the progress, so no new one can help.
            return self._foreign_checkpoint_error(batch)
        return CheckpointLostError(
            "internal error: Spark's checkpoint is older than the lake's tables. Please report "
            "this as a bug"
        )

    def _foreign_checkpoint_error(self, batch: int) -> LakeStateError:
        """Build the error that Spark's checkpoint is at `batch`, and table `runs` at another."""
        return LakeStateError(
            f"Spark's streaming checkpoint in {self.lake.checkpoint_root} is at batch {batch}, "
            f"but the lake's log of routing runs (table runs) is at batch {self.run.batch_id}, so "
            "one of them was lost or copied. Restore both from the same backup, or start again "
            "in a new lake"
        )


@dataclass(frozen=True, slots=True)
class _SparkResult:
    """A routed batch in Spark's cache: a `commit.RoutedBatch`.

    Small results come to the driver, because delta-rs merges them about ten times faster.

    Attributes:
        routed: those of the `blocks` that have routed messages, spread over tasks.
        headers: a row for each block, from `_collect_headers`.
    """

    batch: _MicroBatch
    blocks: DataFrame
    routed: DataFrame
    headers: Sequence[Row]
    counts: RunSummary

    @property
    def summary(self) -> RunSummary:
        """The numbers of messages routed and rejected in this batch, and its duration so far."""
        seconds = round(time.time() - self.batch.started, 3)
        return replace(self.counts, seconds=seconds, engine=SPARK)

    def members(self) -> DataFrame | None:
        """Return the puts that shared the plan of a name pattern, such as AMQ.*; None if none."""
        if not self.batch.has_classes:
            return None
        reader = ResultReader(self.batch.walk and self.batch.walk.legs)
        return self.routed.mapInArrow(reader.members, from_arrow_schema(MEMBER_SCHEMA))

    @property
    def statistics(self) -> Sequence[str]:
        """The counts of each routed block, as JSON."""
        return [header[STATISTICS] for header in self.headers]

    @property
    def walk(self) -> WalkPlan | None:
        """The plan of the batch's later hops; None if only first hops were routed."""
        return self.batch.walk

    def outcomes(self, *, missing_only: bool) -> Results:
        """Return the outcomes, as uncommitted files if the table can take those.

        With `missing_only`, the messages that the table already has are left out.
        """
        lake = self.batch.lake
        walk = self.batch.walk
        run_id = self.batch.run.run_id
        reader = ResultReader(walk and walk.legs)
        if not missing_only and lake.backend.takes_files(OUTCOMES.name):
            return _write_result_files(lake, self.routed, reader, run_id)

        # Python returns the results in groups, and `inline` expands each group into its rows.
        grouped = self.routed.mapInArrow(reader.grouped, reader.grouped_schema)
        rows = grouped.select("*", F.inline(GROUP), F.lit(run_id).alias(c.RUN_ID))
        rows = rows.select(*OUTCOMES.names)
        return with_new_keys(rows, lake.read(OUTCOMES.name)) if missing_only else rows

    def rejected(self, *, missing_only: bool) -> Results:
        """Return a row per rejected message; with `missing_only`, those not yet stored."""
        payloads = self._blocks_of_kind(KIND_REJECTS).select(BLOCK_PAYLOAD)
        documents = payloads.mapInArrow(unpack_rejects, f"{REJECT} string")
        parsed = F.from_json(REJECT, REJECTED_MESSAGES.schema, JSON_OPTIONS).alias("row")
        rows = documents.select(parsed).select("row.*")
        rows = rows.withColumn(c.REJECTED_AT, F.lit(self.batch.run.started_at))
        if missing_only:
            return with_new_keys(rows, self.batch.lake.read(REJECTED_MESSAGES.name))
        return rows

    def saved_states(self) -> DataFrame | pa.Table | None:
        """Return the senders' end-of-day routing states; None if none began a new day."""
        block_counts = Counter(header[KIND] for header in self.headers)
        if not block_counts[KIND_SAVED]:
            return None
        # A bucket has one block of history, so more blocks of saved states suggest several days.
        is_one_day = block_counts[KIND_SAVED] <= block_counts[KIND_HISTORY]
        # Each day adds a copy of the state, so only one day's states are collected on the driver.
        is_small = is_one_day and self._fits_on_driver
        return self._unpack_state_rows(KIND_SAVED, SAVED_STATES, is_small=is_small)

    def history(self) -> DataFrame | pa.Table:
        """Return the senders' round-robin counters, as rows for `balance_history`."""
        return self._unpack_state_rows(KIND_HISTORY, BALANCE_HISTORY, is_small=self._fits_on_driver)

    def states(self) -> DataFrame | pa.Table:
        """Return the senders' new routing states, as rows for `router_memory`."""
        unpack = partial(unpack_state_batches, self.batch.run.batch_id)
        return self._unpack_state_rows(
            KIND_STATE, ROUTER_MEMORY, unpack, is_small=self._fits_on_driver
        )

    @property
    def _fits_on_driver(self) -> bool:
        """Whether the batch's routing state has few enough channels and bindings to collect it."""
        # Bindings are measured by the size of the serialized states that hold them.
        state_bytes = sum(
            header[_SIZE] for header in self.headers if header[KIND] in (KIND_SAVED, KIND_STATE)
        )
        channel_counts = (
            int(parse_statistics(header[STATISTICS])[CHANNELS])
            for header in self.headers
            if header[KIND] == KIND_HISTORY
        )
        return fits_on_driver(state_bytes) and sum(channel_counts) <= DRIVER_ROWS

    def _unpack_state_rows(
        self, kind: str, table: Table, unpack: Callable[..., Any] = unpack_rows, *, is_small: bool
    ) -> DataFrame | pa.Table:
        """Decode the blocks of one `kind` into rows for a table of routing state.

        The result is an Arrow table on the driver if `is_small`, and otherwise a DataFrame.
        """
        data = self._blocks_of_kind(kind).select(DATA)
        if not is_small:
            return data.mapInArrow(unpack, table.schema)

        schema = self.batch.lake.arrow_schema(table.name)
        collected = [header[DATA] for header in self.headers if header[KIND] == kind]
        if None in collected:  # A block was too large to come with its header.
            blocks = to_arrow(data)
        else:
            blocks = pa.table({DATA: pa.array(collected, pa.binary())})
        batches = unpack(iter(blocks.to_batches()))
        return pa.Table.from_batches([batch.cast(schema) for batch in batches], schema)

    def _blocks_of_kind(self, kind: str) -> DataFrame:
        return self.blocks.where(F.col(KIND) == kind)


def _collect_headers(blocks: DataFrame) -> list[Row]:
    """Collect each block's kind, counts and size, and its data if the driver will need that."""
    # The driver needs the IDs of missing plans. Small states come along to save a job each.
    is_brief_state = F.col(KIND).isin(*_STATE_KINDS) & (F.length(DATA) <= _BRIEF_BYTES)
    is_needed = (F.col(KIND) == KIND_MISSING) | is_brief_state
    data = F.when(is_needed, F.col(DATA)).alias(DATA)
    size = F.length(DATA).alias(_SIZE)
    return blocks.select(KIND, MESSAGES, STATISTICS, data, size).collect()


def _write_result_files(
    lake: Lake, blocks: DataFrame, reader: ResultReader, run_id: str
) -> list[DataFile]:
    """Write outcomes from Spark's Python tasks to uncommitted files in the table's folder.

    Arrow writes outcomes several times faster than Spark. The files go to a staging folder first,
    so that those of a failed or repeated task can be deleted.
    """
    folder = Path(lake.path(OUTCOMES.name)).absolute()
    for abandoned in folder.glob(f"{_STAGED}*"):
        shutil.rmtree(abandoned, ignore_errors=True)
    staging_folder = folder / f"{_STAGED}{uuid.uuid4().hex}"
    indexed = indexed_columns(lake.properties(OUTCOMES.name), OUTCOMES)
    write = partial(write_blocks, reader, Destination(str(staging_folder), run_id, indexed))
    try:
        staging_folder.mkdir()
        written = blocks.mapInArrow(write, f"{NAME} string").collect()
        files = [describe_file(staging_folder / row[NAME], indexed) for row in written]
        for file in files:
            (staging_folder / file.name).rename(folder / file.name)
    finally:
        shutil.rmtree(staging_folder, ignore_errors=True)
    return files
