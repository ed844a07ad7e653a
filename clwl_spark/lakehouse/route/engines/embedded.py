"""The embedded engine, which routes a batch in this process and its workers, without a JVM.

It shares the intake, blocks, buckets, kernel and writers with the Spark engine.

A batch is routed in three steps, whose tasks are in `tasks`. *Pack* reads the *splits*, which are
ranges of the message files, and sorts their messages into *blocks* by *bucket*, a group of sending
queue managers. *Write* turns the answers into Parquet files. A walk's buckets are slices of time,
and it is routed in the three `routing.walk.stages`.

A variable `walk` is None if only first hops are routed. A *suspect* may be a duplicate.
"""

import shutil
import time
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from itertools import chain, groupby
from operator import attrgetter
from pathlib import Path
from typing import Any, ClassVar, Final, NamedTuple

import pyarrow as pa
import pyarrow.parquet as pq
from pyarrow.dataset import Dataset, dataset
from pyspark.sql import DataFrame

from clwl_spark.errors import EngineError, LakeStateError, LostMessagesError
from clwl_spark.lakehouse.route.commit import (
    Results,
    commit_batch,
    summarize_blocks,
    with_put_times,
)
from clwl_spark.lakehouse.route.engines.choose import HERE_ROWS
from clwl_spark.lakehouse.route.engines.plans import FactsCache, drop_candidates_without_plan
from clwl_spark.lakehouse.route.engines.tasks import (
    BY_SPLIT,
    BucketTask,
    BytesFile,
    PackResult,
    PackTask,
    RoutedBuckets,
    RouteTask,
    StageTask,
    WriteTask,
    choose_steps,
    join,
    pack,
    route,
    write,
)
from clwl_spark.lakehouse.route.engines.workers import Workers
from clwl_spark.lakehouse.route.output import Destination, describe_file
from clwl_spark.lakehouse.runs.intake.by_arrow import (
    Split,
    duplicate_rows,
    read_uncast,
    without_views,
)
from clwl_spark.lakehouse.runs.intake.duplicates import routed_in_parts
from clwl_spark.lakehouse.runs.intake.pending import (
    Files,
    PendingMessages,
    copy_unrouted,
    pending_messages,
)
from clwl_spark.lakehouse.runs.run_record import UNKNOWN, Run, RunSummary
from clwl_spark.lakehouse.runs.runs import claim, update_claim
from clwl_spark.lakehouse.runs.state import starting_states, state_rows
from clwl_spark.lakehouse.store.commits import DataFile
from clwl_spark.lakehouse.store.creation import indexed_columns
from clwl_spark.lakehouse.store.groups import group_by_rows
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.logs import OnProgress
from clwl_spark.mq.algorithm import choose
from clwl_spark.mq.algorithm.compiled import INTERPRETED_STEPS
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.routing.choice.bucket import SAVED_SCHEMA
from clwl_spark.routing.choice.duplicates import RoutedKeys
from clwl_spark.routing.links.starts import START_SCHEMA
from clwl_spark.routing.links.transitions import WalkPlan, bound_routes
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.planning.facts import FACTS
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.classes import (
    MEMBER_SCHEMA,
    DistinctPuts,
    combine_puts,
    counted_requests,
)
from clwl_spark.routing.plans.plan_cache import PlanScope, gather_facts
from clwl_spark.routing.plans.plan_maker import PlanMaker
from clwl_spark.routing.results.output import DATA, ResultReader
from clwl_spark.routing.transform import binding_rules
from clwl_spark.routing.transport.blocks import (
    BLOCK_ROWS,
    GATHERED_ROWS,
    PAYLOAD,
    SPLIT_ROW,
    bucket_for_qmgr,
    extra_payload_columns,
    from_ipc,
)
from clwl_spark.routing.walk.slices import SAMPLED_MESSAGES, Slices
from clwl_spark.routing.walk.sorter import KIND_RUN, KIND_SORTED
from clwl_spark.routing.walk.stages import Walk, highest_put_seqs
from clwl_spark.rows import group_by, only_keys
from clwl_spark.spark.filesystem.files import copy_into, delete_file
from clwl_spark.spark.filesystem.locations import absolute, join_path
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.spark.parallel import runs_on_this_machine
from clwl_spark.tables import BALANCE_HISTORY, MESSAGES, OUTCOMES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.routing import PUT_COLUMNS

_TASK_ROWS: Final = 1_000_000
"""The maximum rows of a task, and of a file of outcomes."""
_MIN_TASK_ROWS: Final = 100_000
_INTERPRETED_ROWS: Final = INTERPRETED_STEPS // choose.STEPS_PER_MESSAGE
"""A batch with more messages than this is certain to need the compiled routing loop."""
_TASKS_PER_WORKER: Final = 4
"""Several tasks per worker keep any of them from waiting long for another."""
_MIN_SPLITS_TO_COMBINE: Final = 8
"""A group of fewer small splits is not worth a copy."""
_COLUMNS: Final = MESSAGES.arrow(PUT_COLUMNS)


@dataclass(frozen=True, slots=True)
class EmbeddedEngine:
    """Routes batches in this process and its workers, reusing the last batch's facts."""

    workers: Workers
    facts_cache: FactsCache
    name: ClassVar[str] = "embedded"

    def route(
        self,
        lake: Lake,
        run: Run,
        options: RouteOptions,
        rule_set: RuleSet,
        on_progress: OnProgress,
    ) -> RunSummary:
        """Route the lake's waiting messages as one batch without Spark; store the results.

        Raises:
            LakeStateError: files or routing state are invalid, or another run claimed the batch.
            WorkerLostError: a worker was killed.
        """
        started = time.time()
        pending = pending_messages(lake, run, self.workers.folder)
        if pending is None:
            raise LakeStateError(
                f"the embedded engine cannot determine which messages of lake {lake.root} are "
                "already routed, because that is recorded only in the Spark checkpoint or in a "
                "table that only Spark can read; use --engine spark"
            )
        # A resumed run or a restatement has to be finished, even without any messages.
        if not pending.splits and not run.resumed and run.restates is None:
            return RunSummary(run.run_id, engine=self.name)

        # The claim records which messages the batch has, so that it can be resumed after a kill.
        run = replace(run, taken=pending.before, upto=pending.upto, checkpoint="")
        if run.resumed:
            update_claim(lake, run)
        else:
            claim(lake, run)

        pending = combine_small_files(pending, self.workers)
        batch = _EmbeddedBatch(self, lake, run, options, started)
        result = batch.route(pending, rule_set, on_progress)

        run = with_put_times(run, result.routed.statistics)
        # From an UNKNOWN version, the new messages are found by comparing keys. A resumed batch may
        # then have more of them than when it was killed.
        may_grow = run.resumed and pending.before.version == UNKNOWN
        return commit_batch(lake, run, result, may_grow=may_grow)

    def route_again(
        self,
        lake: Lake,
        run: Run,
        options: RouteOptions,
        rule_set: RuleSet,
        on_progress: OnProgress,
    ) -> "EmbeddedResult":
        """Route a finished batch of messages again, and return the results without storing them.

        Raises:
            LakeStateError: its messages or its starting state are no longer known.
        """
        pending = pending_messages(lake, run, self.workers.folder)
        if pending is None:
            raise LostMessagesError(
                f"the Delta log of the messages table no longer covers batch {run.batch_id}"
            )
        batch = _EmbeddedBatch(self, lake, run, options, time.time())
        pending = combine_small_files(pending, self.workers)
        return batch.route(pending, rule_set, on_progress)


@dataclass(frozen=True, slots=True)
class EmbeddedResult:
    """A routed batch in temporary files: a `commit.RoutedBatch`."""

    batch: "_EmbeddedBatch"
    pending: PendingMessages
    packed: Sequence[PackResult]
    routed: RoutedBuckets
    has_classes: bool
    walk: WalkPlan | None

    @property
    def summary(self) -> RunSummary:
        return self.batch.summary(self.packed, self.routed)

    @property
    def sender_states(self) -> dict[str, bytes]:
        """Each sending queue manager's serialized routing state after the batch."""
        return self.routed.sender_states

    @property
    def _scratch(self) -> Path:
        """The temporary folder that the routing worker processes share."""
        return self.batch.engine.workers.folder

    def members(self) -> DataFrame | None:
        """Return the puts that shared the plan of a name pattern, such as AMQ.*; None if none.

        The commit stores a copy of that plan for each of their names.
        """
        if not self.has_classes:
            return None

        file = self._scratch / f"members-{uuid.uuid4().hex}.parquet"
        reader = ResultReader(self.walk and self.walk.legs)
        with pq.ParquetWriter(file, MEMBER_SCHEMA) as writer:
            for members in reader.members(self._read_blocks()):
                writer.write_batch(members)

        spark = self.batch.lake.spark
        if runs_on_this_machine(spark):
            return spark.read.parquet(str(file))
        return frame_from_arrow(spark, pq.read_table(file))  # Executors cannot read the file.

    @property
    def statistics(self) -> Sequence[str]:
        """The counts of each routed block, as JSON."""
        return self.routed.statistics

    def _read_blocks(self) -> Iterator[pa.RecordBatch]:
        return map(BytesFile.as_row, chain.from_iterable(self.routed.blocks.values()))

    def outcomes(self, *, missing_only: bool) -> Results:
        """Write the outcomes to uncommitted Parquet files, and return those.

        With `missing_only`, the messages that the table already has are left out.
        """
        reader = ResultReader(self.walk and self.walk.legs)
        files = self.batch.write_files(self.pending, self.routed, reader)
        if missing_only:
            return missing_results(self.batch.lake, files, self._scratch)
        return files

    def rejected(self, *, missing_only: bool) -> Results:
        """Return a row per rejected message; with `missing_only`, those not yet stored."""
        file = str(self._scratch / "rejected")
        rows = write_rejected_file(self.packed, self.routed, self.batch.run.started_at, file)
        return missing_rejects(self.batch.lake, rows, self._scratch) if missing_only else rows

    def saved_states(self) -> Dataset | None:
        """Return the senders' end-of-day routing states in a temporary file; None if none."""
        if not self.routed.saved:
            return None

        file = str(self._scratch / "saved")
        with pa.ipc.new_file(file, SAVED_SCHEMA) as writer:
            for block in self.routed.saved:
                writer.write_table(from_ipc(block.read()[DATA]))
        return dataset(file, format="ipc")

    def history(self) -> pa.Table:
        """Return the senders' round-robin counters, as rows for `balance_history`."""
        schema = self.batch.lake.arrow_schema(BALANCE_HISTORY.name)
        return pa.concat_tables(counters.cast(schema) for counters in self.routed.history)

    def states(self) -> pa.Table:
        """Return the senders' new routing states, as rows for `router_memory`."""
        return state_rows(self.batch.lake, self.batch.run.batch_id, self.sender_states)


@dataclass(frozen=True, slots=True)
class _EmbeddedBatch:
    """The steps that route one batch. `started` is in seconds since 1970."""

    engine: EmbeddedEngine
    lake: Lake
    run: Run
    options: RouteOptions
    started: float

    def route(
        self, pending: PendingMessages, rule_set: RuleSet, on_progress: OnProgress
    ) -> EmbeddedResult:
        """Choose each waiting message's destination, and return the results uncommitted.

        The possible routes of puts that were not seen before are stored on the way.
        """
        on_progress("planning", 0, 1)
        states = starting_states(self.lake, self.run)
        maker = PlanMaker(self.lake, self.run.refs, rule_set)
        # A killed attempt may have stored a plan only in part.
        if self.run.resumed:
            drop_candidates_without_plan(self.lake)

        # Read the messages to find what has to be planned.
        tasks = self._pack_tasks(pending)
        in_process = self._fits_in_process(pending.rows)
        packed, puts = self._pack_and_find_puts(tasks, maker, rule_set, in_process=in_process)
        walk, facts = self._plan(puts, maker, rule_set, states)

        # Where a message starts in the walk, or which class it has, is known only after planning.
        # The messages are therefore packed again, with that key.
        add_keys = walk.starts if walk else puts.class_map()
        if add_keys:
            slices = None
            if walk:
                samples = [sample for result in packed for sample in result.samples]
                slices = Slices()
                if samples:
                    count = self._slice_count(pending.rows)
                    slices = Slices.of_sample(count, pa.concat_tables(samples))
            tasks = [replace(task, add_keys=add_keys, slices=slices) for task in tasks]
            packed = list(self.engine.workers.do(pack, tasks, here=in_process))

        on_progress("routing", 0, 1)
        if walk:
            routed = self._walk(walk, packed, facts, states, pending.rows)
        else:
            buckets = bucket_tasks(
                self.run, self._bucket_count(pending.rows), packed, facts, states
            )
            routed = self._route_with_duplicates(buckets, self._route_task(), pending.rows)
        return EmbeddedResult(self, pending, packed, routed, bool(puts.classes), walk)

    def _plan(
        self, puts: DistinctPuts, maker: PlanMaker, rule_set: RuleSet, states: Mapping[str, bytes]
    ) -> tuple[WalkPlan | None, Mapping[str, str]]:
        """Plan the first hops, and with a hop limit the later ones; return the walk and the facts.

        The starting routing `states` and the facts are by queue manager.
        """
        requests = dict(sorted(puts.requests.items()))
        if not self.run.hop_limit:
            return None, self._plan_and_gather_facts(requests, maker)
        # A message may follow a route that its handle was bound to in an earlier batch.
        routes_of_bindings = bound_routes(states.items())
        planner = self.engine.facts_cache.walks
        return planner.plan(self.lake, self.run, rule_set, puts, routes_of_bindings)

    def _pack_and_find_puts(
        self, tasks: Sequence[PackTask], maker: PlanMaker, rule_set: RuleSet, *, in_process: bool
    ) -> tuple[list[PackResult], DistinctPuts]:
        """Run the pack tasks, and return their results and the distinct puts of all messages."""
        # Worker processes take a while to start. Meanwhile this process packs the first task and
        # plans its requests, which usually are most of those of the batch.
        workers_are_loading = (
            not in_process and len(tasks) > 1 and self.engine.workers.start_loading()
        )
        packed = [pack(tasks[0])] if workers_are_loading else []
        if not self.run.hop_limit:  # A walk plans all of its hops together.
            # `maker` stores these plans in the lake, and skips them when it is asked again.
            maker.make_in_parts(self._distinct_puts(packed, rule_set).requests)

        remaining_tasks = tasks[len(packed) :]
        packed += self.engine.workers.do(pack, remaining_tasks, here=in_process)
        return packed, self._distinct_puts(packed, rule_set)

    def _distinct_puts(self, packed: Sequence[PackResult], rule_set: RuleSet) -> DistinctPuts:
        # A walk's puts have further columns, with the message options that later hops depend on.
        schema = START_SCHEMA if self.run.hop_limit else counted_requests([]).schema
        read_requests = partial(packed_requests, packed, schema)
        return combine_puts(read_requests, self.lake, rule_set)

    def _fits_in_process(self, rows: int) -> bool:
        return rows <= HERE_ROWS

    def _bucket_count(self, rows: int) -> int:
        return 1 if self._fits_in_process(rows) else self.run.buckets

    def _slice_count(self, rows: int) -> int:
        """Return how many slices of time a walk has; one without workers or with a message exit."""
        if self._fits_in_process(rows) or self.options.message_exit:
            return 1
        return self.engine.workers.processes * _TASKS_PER_WORKER

    def _pack_tasks(self, pending: PendingMessages) -> list[PackTask]:
        """Return the worker tasks that read the message files and group messages by sender."""
        # Blocks take along only the columns that an exit or the check for duplicates reads.
        carried = extra_payload_columns(
            self.options.message_exit, rejects_duplicates=self.run.rejects_duplicates
        )
        is_walked = bool(self.run.hop_limit)
        if is_walked:  # A walk needs the message IDs. Any other payload includes them already.
            carried = carried or (c.MESSAGE_ID,)

        # A new ID makes each worker forget which requests it has reported for an earlier batch.
        packing_id = uuid.uuid4().hex
        is_sampled = is_walked and self._slice_count(pending.rows) > 1
        share = pending.rows // (self.engine.workers.processes * _TASKS_PER_WORKER)
        groups = group_by_rows(pending.splits, min(_TASK_ROWS, max(share, _MIN_TASK_ROWS)))
        return [
            PackTask(
                splits=splits,
                packing=packing_id,
                refs=self.run.refs,
                buckets=self._bucket_count(pending.rows),
                file=self._scratch_file(f"pack-{index}"),
                carried=carried,
                is_walked=is_walked,
                sample_every=1 + pending.rows // SAMPLED_MESSAGES if is_sampled else 0,
            )
            for index, splits in enumerate(groups)
        ]

    def _plan_and_gather_facts(
        self, requests: Mapping[int, Request], maker: PlanMaker
    ) -> dict[str, str]:
        """Store the plans that these requests lack, and return the facts of each of their senders.

        If the cache has all of them already, nothing is planned or read.

        The keys of `requests` are their plan IDs.
        """
        cache = self.engine.facts_cache
        facts: Any = cache.facts_for(self.lake, self.run, requests, pa.Table)
        if facts is None:
            maker.make_in_parts(requests)
            snapshot_ids = [snapshot.snapshot_id for snapshot in self.run.refs]
            # The last run's plans are included, so that they stay cached.
            plan_ids = frozenset(requests) | cache.plan_ids(self.run)
            scope = PlanScope(snapshot_ids, plan_ids, self.run.semantics.by_factor, maker.timelines)
            gathered = gather_facts(self.lake, scope)
            cache.keep(self.lake, self.run, gathered)
            facts = gathered.facts

        senders = {request.qmgr for request in requests.values()}
        return {row[c.QMGR]: row[FACTS] for row in facts.to_pylist() if row[c.QMGR] in senders}

    def _route_task(self) -> RouteTask:
        """Return what all routing tasks share, without buckets or a file."""
        return RouteTask(
            buckets=(),
            refs=self.run.refs,
            binding=binding_rules(self.options, self.run.semantics),
            memory_mib=self.options.worker_memory_mib,
            file="",
            message_exit=self.options.message_exit,
        )

    def _walk(
        self,
        plan: WalkPlan,
        packed: Sequence[PackResult],
        facts: Mapping[str, str],
        states: Mapping[str, bytes],
        rows: int,
    ) -> RoutedBuckets:
        """Run the three stages of a walk, and return the results of all their tasks."""
        shared = self._route_task()
        walk = Walk(
            plan.transitions,
            facts,
            shared.refs,
            shared.binding,
            shared.memory_mib,
            BY_SPLIT,
            shared.message_exit,
        )
        slices = [replace(task, facts=facts) for task in bucket_tasks(self.run, 1, packed, {}, {})]
        highest = highest_put_seqs(states, facts) if self.run.rejects_duplicates else {}
        sorting = replace(shared, walk=walk, highest=highest)
        in_order = self._route_with_duplicates(slices, sorting, rows)

        do = partial(self.engine.workers.do, here=self._fits_in_process(rows))
        blocks = in_order.unfinished
        needed = [block for block in blocks if block.kind == KIND_RUN or walk.message_exit]
        own_states = only_keys(states, facts)
        (chosen,) = do(
            choose_steps, [StageTask(walk, needed, self._scratch_file("steps"), own_states)]
        )

        steps = group_by(chosen.unfinished, attrgetter("split"))
        sorted_blocks = [block for block in blocks if block.kind == KIND_SORTED]
        groups = group_by_rows(sorted_blocks, _TASK_ROWS, lambda block: block.messages)
        tasks = [
            StageTask(
                walk,
                [part for block in group for part in (block, *steps.get(block.split, ()))],
                self._scratch_file(f"walked-{index}"),
            )
            for index, group in enumerate(groups)
        ]
        return RoutedBuckets.merged([in_order, chosen, *do(join, tasks)])

    def _route_with_duplicates(
        self, tasks: Sequence[BucketTask], shared: RouteTask, rows: int
    ) -> RoutedBuckets:
        """Route a batch of `rows` messages, and return the workers' results without storing them.

        Buckets with possible duplicates are routed again after those are looked up.
        """
        routed = self._route_buckets(tasks, shared, rows, "route")
        if not routed.suspects:
            return routed

        # Look up which suspects earlier batches have routed. Their keys stay in a temporary file.
        suspects = chain.from_iterable(routed.suspects.values())
        file = self._scratch_file("routed-keys")
        keys = routed_in_parts(self.lake, self.run, suspects, self.options.worker_memory_mib, file)
        by_id = self.run.duplicates_by_id
        repeated_tasks = [
            replace(task, earlier_keys=RoutedKeys(only_keys(keys, task.facts), by_id))
            for task in tasks
            if task.bucket in routed.suspects
        ]
        # A bucket with suspects has given no results in the first pass, so nothing is doubled.
        return RoutedBuckets.merged(
            [routed, self._route_buckets(repeated_tasks, shared, rows, "again")]
        )

    def _route_buckets(
        self, buckets: Sequence[BucketTask], shared: RouteTask, rows: int, name: str
    ) -> RoutedBuckets:
        """Route some buckets, in worker processes unless the messages are few.

        Args:
            rows: the number of messages in the whole batch.
            name: starts the names of the temporary files, which each pass needs for itself.
        """
        in_process = self._fits_in_process(rows)
        # Load the compiled loop now if the batch is certain to need it. Otherwise it would be
        # interpreted for half a second first.
        if in_process and rows > _INTERPRETED_ROWS and not shared.walk:
            choose.load()

        shares = balance_buckets(buckets, self.engine.workers.processes * _TASKS_PER_WORKER)
        tasks = [
            replace(shared, buckets=share, file=self._scratch_file(f"{name}-{index}"))
            for index, share in enumerate(shares)
        ]
        return RoutedBuckets.merged(self.engine.workers.do(route, tasks, here=in_process))

    def write_files(
        self,
        pending: PendingMessages,
        routed: RoutedBuckets,
        reader: ResultReader,
    ) -> list[DataFile]:
        """Write routing results to uncommitted Parquet files of `outcomes`; return the files.

        The files follow the order of the splits in `pending`. A walk has sorted its messages, and
        gets a file for each task that joined them. `reader` unpacks its blocks into rows.
        """
        if reader.legs is None:
            blocks = routed.blocks
            routed_splits = [split for split in pending.splits if split.name in blocks]
            files = [
                tuple((split.name, tuple(blocks[split.name])) for split in splits)
                for splits in group_by_rows(routed_splits, _TASK_ROWS)
            ]
        else:
            files = [((name, tuple(walked)),) for name, walked in routed.blocks.items()]

        table = OUTCOMES.name
        indexed = indexed_columns(self.lake.properties(table), OUTCOMES)
        destination = Destination(absolute(self.lake.path(table)), self.run.run_id, indexed)
        attempt = uuid.uuid4().hex  # an earlier attempt at this batch may have committed its files
        tasks = []
        for index, contents in enumerate(files):
            file_name = f"part-{index:05}-{attempt}.snappy.parquet"
            tasks.append(WriteTask(contents, destination, file_name, reader))
        return list(self.engine.workers.do(write, tasks, here=self._fits_in_process(pending.rows)))

    def summary(self, packed: Sequence[PackResult], routed: RoutedBuckets) -> RunSummary:
        """Return the numbers of messages routed and rejected, and the batch's duration so far."""
        # Invalid messages are rejected during packing. Duplicates are packed as valid, and rejected
        # during routing.
        valid = sum(block.messages for result in packed for block in result.blocks)
        invalid = sum(block.messages for result in packed for block in result.rejected)
        duplicates = sum(map(len, chain.from_iterable(routed.duplicates.values())))
        peaks = [routed.peak_mib, *(result.peak_mib for result in packed)]
        return replace(
            summarize_blocks(self.run, routed.statistics),
            messages=valid + invalid,
            rejected=invalid + duplicates,
            seconds=round(time.time() - self.started, 3),
            worker_peak_mib=round(max(peaks), 1),
            engine=self.engine.name,
        )

    def _scratch_file(self, name: str) -> str:
        return str(self.engine.workers.folder / name)


def balance_buckets(buckets: Iterable[BucketTask], parts: int) -> list[tuple[BucketTask, ...]]:
    """Divide buckets into up to `parts` groups with about the same number of messages."""
    shares: list[list[BucketTask]] = [[] for _ in range(parts)]
    message_counts = [0] * parts
    for task in sorted(buckets, key=lambda task: (-task.messages, task.bucket)):
        smallest = message_counts.index(min(message_counts))
        shares[smallest].append(task)
        message_counts[smallest] += task.messages

    # The largest share starts first, so that no worker is left with it at the end.
    largest_first = sorted(range(parts), key=lambda index: -message_counts[index])
    return [tuple(shares[index]) for index in largest_first if shares[index]]


def bucket_tasks(
    run: Run,
    buckets: int,
    packed: Sequence[PackResult],
    facts: Mapping[str, str],
    states: Mapping[str, bytes],
) -> list[BucketTask]:
    """Build a routing task for each of so many hash `buckets` of senders that has messages."""
    all_blocks = chain.from_iterable(result.blocks for result in packed)
    blocks_by_bucket = group_by(all_blocks, attrgetter("bucket"))
    qmgrs_by_bucket = group_by(sorted(facts), lambda qmgr: bucket_for_qmgr(qmgr, buckets))
    return [
        BucketTask(
            bucket=bucket,
            blocks=tuple(blocks),
            facts={qmgr: facts[qmgr] for qmgr in qmgrs_by_bucket.get(bucket, ())},
            sender_states=only_keys(states, qmgrs_by_bucket.get(bucket, ())),
            earlier_keys=RoutedKeys(by_id=run.duplicates_by_id) if run.rejects_duplicates else None,
        )
        for bucket, blocks in blocks_by_bucket.items()
    ]


def write_rejected_file(
    packed: Iterable[PackResult], routed: RoutedBuckets, at: datetime, file: str
) -> Dataset:
    """Write the rows for `rejected_messages` to a temporary file, as they may be a whole batch.

    They are the invalid messages, and then the duplicates. `at` becomes their `rejected_at`.
    """
    schema = REJECTED_MESSAGES.arrow(REJECTED_MESSAGES.names)
    rejected_at = pa.scalar(at, pa.timestamp("us", "UTC"))
    invalid = (
        from_ipc(block.stored.read()[PAYLOAD]) for result in packed for block in result.rejected
    )
    compressed = pa.ipc.IpcWriteOptions(compression="lz4")
    with pa.ipc.new_file(file, schema, options=compressed) as writer:
        for rows in chain(invalid, _read_duplicates(routed)):
            dated = rows.append_column(c.REJECTED_AT, pa.repeat(rejected_at, rows.num_rows))
            writer.write_table(dated.select(schema.names).cast(schema), BLOCK_ROWS)
    return dataset(file, format="ipc")


def _read_duplicates(routed: RoutedBuckets) -> Iterator[pa.Table]:
    """Read from the message files, and yield, the messages rejected as duplicates."""
    for split_name, tables in sorted(routed.duplicates.items()):
        positions = pa.concat_tables(tables)[SPLIT_ROW]
        yield from duplicate_rows(Split.named(split_name), positions)


def packed_requests(packed: Iterable[PackResult], schema: pa.Schema) -> Iterator[pa.Table]:
    """Yield the tables of distinct puts that the pack tasks have stored.

    An empty table comes first, so that there is a schema even without any puts.
    """
    yield schema.empty_table()
    for result in packed:
        for stored in result.requests:
            yield from_ipc(stored.read()[DATA]).cast(schema)


def combine_small_files(pending: PendingMessages, workers: Workers) -> PendingMessages:
    """Copy consecutive small message files into larger temporary ones, keeping their order.

    A stream leaves many small files. Each block and each row group of outcomes comes from one
    split, and costs milliseconds however small it is. The copies last until the next call.
    """
    groups = list(group_by_rows(pending.splits, GATHERED_ROWS))
    if all(len(group) < _MIN_SPLITS_TO_COMBINE for group in groups):
        return pending

    folder = workers.folder / "together"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    tasks = [_CombineTask(group, folder / str(index)) for index, group in enumerate(groups)]
    # A small batch is copied in this process, because workers take longer to start.
    combined = workers.do(_combine_splits, tasks, here=pending.rows <= HERE_ROWS)
    return replace(pending, splits=tuple(chain.from_iterable(combined)))


class _CombineTask(NamedTuple):
    """Consecutive small splits, and the path with which the names of their copies begin."""

    splits: Sequence[Split]
    stem: Path


def _combine_splits(task: _CombineTask) -> Sequence[Split]:
    """Merge small splits into larger files, and return the splits to read in their place.

    A new file starts wherever the schema changes, and has only the columns that routing reads.
    Splits that are too few to be worth it, or cannot be copied, are returned as they are.
    """
    if len(task.splits) < _MIN_SPLITS_TO_COMBINE:
        return task.splits

    copies: list[Split] = []
    batches = (
        batch for split in task.splits for batch in read_uncast(split, _COLUMNS, GATHERED_ROWS)
    )
    for schema, series in groupby(batches, lambda batch: batch.schema):
        if not schema.names:  # A Parquet file without columns would lose its row count.
            return task.splits
        rows = pa.Table.from_batches(series).cast(without_views(schema))
        file = f"{task.stem}-{len(copies)}.parquet"
        pq.write_table(rows, file, store_schema=False, write_statistics=False)
        copies.append(Split(file, start=0, rows=rows.num_rows))
    return copies


def missing_results(lake: Lake, files: Sequence[DataFile], scratch: Path) -> list[DataFile]:
    """Return result files that have only the messages which `outcomes` does not have yet.

    A killed attempt at the batch may have stored some of the rows. The result is filtered copies of
    the uncommitted `files`, in the table's folder. The originals are deleted.
    """
    table = OUTCOMES.name
    folder = lake.path(table)
    originals = [(join_path(folder, file.name), file.statistics["numRecords"]) for file in files]
    indexed = indexed_columns(lake.properties(table), OUTCOMES)

    copies = []
    for path, _ in _files_with_new_keys(lake, table, originals, scratch):
        unique_path = Path(path).with_name(f"part-{uuid.uuid4()}.snappy.parquet")
        Path(path).rename(unique_path)
        copy_into(folder, unique_path)
        copies.append(describe_file(unique_path, indexed))

    for path, _ in originals:
        delete_file(path)
    return copies


def missing_rejects(lake: Lake, rows: Dataset, scratch: Path) -> Dataset | list[DataFile]:
    """Return the rejected messages that `rejected_messages` does not have yet."""
    # Keys can be compared only in Parquet files, so the rows are first written to one.
    file = scratch / "rejected.parquet"
    with pq.ParquetWriter(file, rows.schema) as writer:
        for batch in rows.to_batches():
            writer.write_batch(batch)

    all_rejected = [(str(file), rows.count_rows())]
    missing = _files_with_new_keys(lake, REJECTED_MESSAGES.name, all_rejected, scratch)
    # An empty list of files still commits the transaction, which an empty append does not.
    return dataset([path for path, _ in missing], rows.schema) if missing else []


def _files_with_new_keys(lake: Lake, table: str, files: Files, scratch: Path) -> Files:
    """Copy the rows of Parquet files whose messages a table lacks, and return the copies.

    Both `files` and the copies are given as (path, number of rows).
    """
    stored_rows = lake.dataset(table)
    if stored_rows is None:
        raise EngineError(
            f"cannot resume routing: the embedded engine cannot read table {lake.name_of(table)} "
            f"of lake {lake.root} to see which results are already stored. Restore the table's "
            "files, or use --engine spark"
        )
    # Only the keys of the stored rows are left out, so `taken` names no further files. With
    # `rewritten=False`, a key that occurs in several of `files` is kept each time.
    return copy_unrouted(
        files, taken=[], routed=[stored_rows], folder=scratch / "missing", rewritten=False
    )
