"""Route a user's DataFrame, batch or stream, without a lake."""

from collections import deque
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from threading import Lock
from typing import Final, NamedTuple, TypeVar, cast

import pyarrow as pa
import pyarrow.compute as pc
import structlog
from pyspark.sql import Column, DataFrame, SparkSession, Window
from pyspark.sql import functions as F
from pyspark.sql.pandas.types import from_arrow_schema
from pyspark.sql.types import StructField, StructType

from clwl_spark.errors import UsageError
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.mq.vocabulary import (
    Bind,
    DefBind,
    Disposition,
    Duplicates,
    End,
    ObjectType,
    RejectError,
    Via,
)
from clwl_spark.paths.model import ANY_QUEUE
from clwl_spark.planning.facts import FACTS
from clwl_spark.planning.name_classes import NameClasses
from clwl_spark.planning.plans import RuleSet, plan_id
from clwl_spark.routing.choice.message_exit import load_message_exit
from clwl_spark.routing.intake.messages import (
    PASSED,
    UserFrame,
    routable_requests,
    select_block_columns,
    tie_breakers,
)
from clwl_spark.routing.intake.survey import survey_batch
from clwl_spark.routing.links.ahead import list_possible_requests, list_possible_starts
from clwl_spark.routing.links.hops import (
    OPTIONS,
    ExpectedLegs,
    HopReader,
    OpenPaths,
    empty_bytes,
    paths_by_snapshot,
)
from clwl_spark.routing.links.leg_cases import Possibilities
from clwl_spark.routing.links.legs import BINDING
from clwl_spark.routing.links.transitions import WalkPlan, plan_walk
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.plans.classes import (
    COUNT,
    MEMBER_SCHEMA,
    OTHER_SENDER,
    ClassMap,
    DistinctPuts,
    collect_puts,
    counted_requests,
)
from clwl_spark.routing.plans.plan_cache import CachedPlans, InMemoryPlans
from clwl_spark.routing.results.answers import possible_answers
from clwl_spark.routing.results.hop_counts import HOP_COUNTS, count_hops
from clwl_spark.routing.results.hop_rows import KIND_WALKED
from clwl_spark.routing.results.output import (
    ANSWERS,
    DATA,
    GROUP,
    KIND_HISTORY,
    KIND_STATE,
    REJECTED,
    group_results,
    result_blocks,
    results_schema,
)
from clwl_spark.routing.state import SENDER_STATE
from clwl_spark.routing.state_frames import StateFrame
from clwl_spark.routing.transform import (
    FIGURES,
    BucketOptions,
    Unpack,
    binding_rules,
    route_blocks,
)
from clwl_spark.routing.transport.blocks import (
    BIND_CODES,
    CLASS_ID,
    FOR_WALK,
    KIND,
    NAMES,
    NOT_PLANNED,
    OPTIONAL_KEYS,
    PAYLOAD,
    extra_payload_columns,
)
from clwl_spark.routing.transport.bypass import in_fixed_order, spread_blocks, with_digest
from clwl_spark.rows import Row
from clwl_spark.rules.exit import load_exit
from clwl_spark.rules.marking import Rule
from clwl_spark.snapshots.catalog import SnapshotRef, timeline_starts, without_timelines
from clwl_spark.snapshots.private_source import run_privately
from clwl_spark.snapshots.snapshot import Memo
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.conf import must_stay_unchanged, setting
from clwl_spark.spark.frames import frame_from_arrow, with_plain_strings
from clwl_spark.spark.internals import has_jvm
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.spark.parallel import session_cores, task_count
from clwl_spark.tables import HOP_RESULTS, MESSAGES, OUTCOMES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.routing import OUTCOME_RESULTS

_Result = TypeVar("_Result")
_PARTITIONS: Final = "spark.sql.shuffle.partitions"
_WAS_BOUND: Final = "was_bound"
_STREAM_BUCKETS: Final = 64
"""A stream's state is keyed by bucket, so changing this would lose the state in checkpoints."""
_WALK_STATE: Final = "version bigint, payload binary"
"""A walk has one bucket. Its state has another type, so that Spark rejects the checkpoint of a
stream with many buckets instead of silently losing their history."""
_FIRST_HOPS_ONLY: Final = (
    "this stream gives each message the worst disposition that is expected after its first hop, so "
    "counts by host or disposition are wrong behind a gateway. Pass whole_paths=True, and use a "
    "new checkpoint"
)
_MAX_WORKER_MIB: Final = 128
"""Caps `worker_memory_mib`. Using more is no faster, and lets a worker grow with the batch."""
_BATCHES_WITH_MEMBERS: Final = 8
_DESTINATION: Final = {c.DEST_OBJECT: c.OBJECT_NAME, c.DEST_QMGR: c.OBJECT_QMGR}
_PLANNED: Final = {x: f"planned_{x}" for x in NAMES}
_REAL: Final = {x: f"real_{x}" for x in (c.PLAN_ID, *_DESTINATION)}
"""A stream's outcomes have the plan and placeholders of their class while they are followed."""
_MESSAGE_TYPES: Final = {x.name: x.type for x in MESSAGES.columns}


@dataclass(frozen=True)
class Snapshots:
    """A sequence of snapshots, and what routing has derived from them so far.

    Attributes:
        is_complete: they include all snapshots that a routing state has seen, as in a lake.
        plans: an `InMemoryPlans` for each rule set.
        endings: the rows of `hop_endings` that hops refer to, by key.
        members: the puts of the latest batches that were routed by class, as lazy DataFrames.
        lock: held while a copy of the plans is extended in another session.
    """

    source: TableSource
    refs: tuple[SnapshotRef, ...]
    is_complete: bool = False
    plans: Memo = field(default_factory=Memo)
    endings: dict[tuple[int, int], Row] = field(default_factory=dict)
    members: deque[DataFrame] = field(default_factory=lambda: deque(maxlen=_BATCHES_WITH_MEMBERS))
    lock: Lock = field(default_factory=Lock)


class Ahead(NamedTuple):
    """What to plan for messages that are not read first.

    Attributes:
        columns: the contract's columns that they have.
        senders: plan only for these queue managers; empty = all.
        examples: further puts, which are planned in every snapshot.
        is_stream: a checkpoint has their routing state.
    """

    columns: frozenset[str]
    senders: Collection[str]
    examples: Collection[Request]
    is_stream: bool = False

    def examples_in(self, refs: Sequence[SnapshotRef]) -> list[Request]:
        selected = (x for x in self.examples if not self.senders or x.qmgr in self.senders)
        return [x._replace(snapshot_id=y.snapshot_id) for x in selected for y in refs]


class _PreparedBatch(NamedTuple):
    """A planned batch, with the arguments of `route_blocks`."""

    frame: UserFrame
    rows: DataFrame
    inputs: DataFrame
    options: BucketOptions
    class_map: ClassMap | None
    walk: WalkPlan | None


@dataclass(frozen=True)
class Router:
    """Routes messages under some snapshots, with one set of options.

    Attributes:
        loaded_exit: the workload exit of the options, if the caller has loaded it.
        open_paths: the snapshots, if the caller has them open.
    """

    snapshots: Snapshots
    options: RouteOptions
    semantics: Semantics
    loaded_exit: Rule | None = None
    open_paths: OpenPaths | None = None

    def __post_init__(self) -> None:
        load_message_exit(self.options.message_exit)  # fails here, and not later in a worker

    @cached_property
    def refs(self) -> tuple[SnapshotRef, ...]:
        """The snapshots to route with, in order; with a workload exit, none shares routes."""
        refs = self.snapshots.refs
        return without_timelines(refs) if self.options.exit_function else refs

    def plans(self, hop: int = 1) -> InMemoryPlans:
        """Return the cache of puts' possible routes for a hop. All later hops share one."""
        name, source = self.options.exit_function, self.snapshots.source
        return self.snapshots.plans.get(
            (self.semantics, name, hop > 1),
            lambda: InMemoryPlans(
                source, RuleSet(self.semantics, self.loaded_exit or load_exit(name), hop > 1)
            ),
        )

    @property
    def may_embed(self) -> bool:
        """Whether the options allow small queries to run on the embedded engine."""
        return self.options.engine not in ("spark", "arrow")

    def privately(self, work: Callable[["Router"], _Result]) -> _Result:
        """Call a picklable function that plans, if possible outside the user's session."""
        known, caches = self.snapshots, (self.plans(), self.plans(2))
        # An exit is the user's code, and may read the session's tables and views.
        if self.options.exit_function or not must_stay_unchanged(known.source.spark):
            return work(self)
        with known.lock:
            job = partial(
                _plan_on_copy,
                work,
                partial(Snapshots, refs=known.refs, is_complete=known.is_complete),
                self.semantics,
                [x.export() for x in caches],
            )
            result, extended = run_privately(job, known.source, may_embed=self.may_embed)
            for cache, contents in zip(caches, extended, strict=True):
                cache.restore(contents)
        return result

    def make_plans(self, hop: int, requests: Mapping[int, Request]) -> None:
        """Add the plans of some puts to `plans(hop)`."""
        if requests:
            self.privately(partial(Router._make_plans, hop=hop, requests=requests))

    def _make_plans(self, hop: int, requests: Mapping[int, Request]) -> None:
        self.plans(hop).make(requests, self.refs)

    def route_batch(  # noqa: PLR0913
        self,
        frame: UserFrame,
        hops: int,
        state: StateFrame,
        earlier: DataFrame | None = None,
        ahead: Ahead | None = None,
        *,
        on_walk: Callable[[WalkPlan], None] = lambda _: None,
        only_counts: bool = False,
    ) -> DataFrame:
        """Route a batch DataFrame of messages, and return a row per message, or per hop if `hops`.

        This updates `state`. `earlier` has the results of previous batches, for rejecting
        duplicates. With `ahead`, the messages are not read for planning. `on_walk` receives the
        plan of all possible hops. With `hops` and `only_counts`, the rows are HOP_COUNTS.
        """
        frame, rows, inputs, options, class_map, walk = self._prepare_batch(
            frame, hops, state, earlier, ahead
        )
        messages = frame.messages
        tasks = options.buckets
        if walk:
            on_walk(walk)
            rows, options = _for_walk(
                rows, replace(options, transitions=walk.transitions), frame.own
            )
        route = partial(
            route_blocks, rows, inputs, options, add_keys=walk.starts if walk else class_map
        )
        unpack = _result_unpacker(
            messages, frame.passed, walk.legs if walk else None, only_counts=only_counts
        )
        if state.is_returned or options.bypass:
            blocks = route()
            if state.is_returned:
                state.update(blocks := checkpoint(blocks, on_disk=True))
            if options.bypass:
                blocks = spread_blocks(result_blocks(blocks), tasks)
            results = blocks.mapInArrow(*unpack)
        else:
            results = route(unpack)
        if only_counts:
            return results
        if class_map:
            self.snapshots.members.append(results.select(*MEMBER_SCHEMA.names))
        results = _explode_outcomes(results)
        if ahead and hops:
            results = _with_unrouted(results)
        return frame.result(results, HOP_RESULTS if hops else OUTCOME_RESULTS)

    def walk_blocks(
        self, frame: UserFrame, hops: int, state: StateFrame
    ) -> tuple[DataFrame, WalkPlan]:
        """Return the walk of a batch's valid messages as blocks, like those of a lake's run."""
        batch = self._prepare_batch(frame, hops, state, None, None)
        walk = cast("WalkPlan", batch.walk)
        options = replace(batch.options, buckets=1, transitions=walk.transitions)
        blocks = route_blocks(batch.rows, batch.inputs, options, add_keys=walk.starts)
        return blocks.where(F.col(KIND) == KIND_WALKED).select(DATA, ANSWERS, PAYLOAD), walk

    def _prepare_batch(
        self,
        frame: UserFrame,
        hops: int,
        state: StateFrame,
        earlier: DataFrame | None,
        ahead: Ahead | None,
    ) -> _PreparedBatch:
        source, rules = self.snapshots.source, self.plans().rule_set
        frame, puts = (
            (frame, ahead) if ahead else survey_batch(frame, self.refs, source, rules, hops)
        )
        spark = frame.messages.sparkSession
        tasks = self._task_count(spark, puts)
        bound = state.bound_routes() if hops else None
        facts, class_map, walk = self.privately(
            partial(Router._plan_batch, puts=puts, hops=hops, bound=bound, has_state=state.is_used)
        )
        self._store_endings(walk.endings if walk else ())
        inputs = _with_states(frame_from_arrow(spark, facts), state.sender_states())
        rows = self._block_columns(frame, earlier, has_hops=bool(hops), has_classes=bool(class_map))
        options = self._bucket_options(self.refs, tasks, facts)
        return _PreparedBatch(frame, rows, inputs, options, class_map, walk)

    def _task_count(self, spark: SparkSession, puts: DistinctPuts | Ahead) -> int:
        """Choose the number of tasks that route a batch."""
        usual = self.options.state_partitions
        if isinstance(puts, Ahead):  # Over Connect, counting the cores takes a job.
            return max(usual, session_cores(spark)) if has_jvm(spark) else usual
        return task_count(spark, pc.sum(puts.rows[COUNT]).as_py() or 0, usual)

    def _plan_batch(
        self, puts: DistinctPuts | Ahead, hops: int, bound: pa.Table | None, *, has_state: bool
    ) -> tuple[pa.Table, ClassMap | None, WalkPlan | None]:
        """Return the senders' facts, what finds each message's plan, and the walk if any."""
        possible = None
        if isinstance(puts, Ahead) and hops:
            puts, possible = self._possible_starts(puts)
        elif isinstance(puts, Ahead):
            puts = self._possible_puts(puts, timeline_starts(self.refs))
        walk = self._plan_walk(puts, hops, bound, possible) if hops else None
        facts = self.plans(2 if walk else 1).facts(
            walk.requests if walk else puts.requests,
            self.refs,
            has_state=has_state,
            is_complete=self.snapshots.is_complete,
        )
        return facts, walk.starts.class_map if walk else puts.class_map(), walk

    def name_classes(self) -> NameClasses | None:
        if self.options.exit_function:  # An exit sees the name.
            return None
        names = [x.snapshot_id for x in timeline_starts(self.refs)]
        return NameClasses.read(self.snapshots.source, names, self.semantics.dynamic_prefixes)

    def _possible_puts(
        self, ahead: Ahead, refs: Sequence[SnapshotRef], *, follows_replies: bool = False
    ) -> DistinctPuts:
        source, classes = self.snapshots.source, self.name_classes()
        possible = list_possible_requests(
            source, refs, ahead.columns, ahead.senders, classes, follows_replies=follows_replies
        )
        rows = counted_requests([*possible, *ahead.examples_in(refs)])
        return DistinctPuts(rows, classes, is_ahead=True)

    def _possible_starts(self, ahead: Ahead) -> tuple[DistinctPuts, Possibilities]:
        source, classes, heads = (
            self.snapshots.source,
            self.name_classes(),
            timeline_starts(self.refs),
        )
        limits = []
        if c.MSG_LENGTH in ahead.columns:
            limits = HopReader(source, self.paths_of()).length_limits(
                [x.snapshot_id for x in heads]
            )
        examples = ahead.examples_in(heads)
        rows, possible = list_possible_starts(
            source,
            self.refs,
            ahead.columns,
            ahead.senders,
            classes,
            limits=sorted({max(x, 0) for x in limits}),
            examples=examples,
        )
        possible = replace(possible, hides_bindings=ahead.is_stream)
        return DistinctPuts(rows, classes, is_ahead=True), possible

    def _block_columns(
        self, frame: UserFrame, earlier: DataFrame | None, *, has_hops: bool, has_classes: bool
    ) -> DataFrame:
        """Select what a batch's messages take to the tasks that pack them."""
        rejects = self.options.duplicates == Duplicates.REJECT
        amend = partial(_mark_duplicates, earlier) if rejects else None
        options = {y: F.col(x) for x, y in FOR_WALK.items() if has_hops and x in frame.columns}
        messages = frame.messages.withColumns(options) if options else frame.messages
        carried = [*self._payload_columns(frame.passed), *options]
        rows = select_block_columns(
            messages, self.refs, None, carried, amend, has_classes=has_classes
        )
        unused = [] if frame.has_records and self.semantics.follows_records else [c.RECORDED_ROUTE]
        return rows.drop(*(OPTIONAL_KEYS.keys() - frame.columns), *unused)

    def _plan_walk(
        self, puts: DistinctPuts, hops: int, bound: pa.Table, ahead: Possibilities | None
    ) -> WalkPlan:
        """Plan all hops together, because each planning pass has a high fixed cost."""
        first, onward = self.plans(), self.plans(2)
        # Only in these does a first put differ from a later one (`RuleSet.is_onward`).
        received = {
            x: y
            for x, y in puts.requests.items()
            if y.object_type == ObjectType.TOPIC and y.via == Via.CLUSTER and y.object_qmgr
        }
        if received:
            first.make(received, self.refs)
            onward.adopt(first.tables, received)
        with releasing():
            return plan_walk(puts, onward, self.refs, self.paths_of(), hops, bound, ahead=ahead)

    def walk_stream(
        self, frame: UserFrame, hops: int, state: StateFrame, ahead: Ahead
    ) -> DataFrame:
        """Return a stream of the hops that `route_batch` would return for each micro-batch."""
        spark = frame.messages.sparkSession
        self._check_stream(spark)
        plan = partial(
            Router._plan_batch, puts=ahead, hops=hops, bound=state.bound_routes(), has_state=True
        )
        facts, _, planned = self.privately(plan)
        walk = cast("WalkPlan", planned)
        self._store_endings(walk.endings)
        options = replace(
            self._bucket_options(self.refs, 1, facts),
            operator=self.options.operator,
            transitions=walk.transitions,
            passed_qmgrs={x[c.QMGR]: x[FACTS] for x in facts.to_pylist()},
            state_schema=_WALK_STATE,
        )
        rows = self._block_columns(frame, None, has_hops=True, has_classes=True)
        rows, options = _for_walk(rows, options, frame.own)
        states = _with_states(frame_from_arrow(spark, facts[:0]), state.sender_states())
        blocks = route_blocks(rows, states, options, add_keys=walk.starts)
        # All partitions build rows. The blocks that only count messages have no data, and so meet.
        blocks = blocks.where(~F.col(KIND).isin(KIND_STATE, KIND_HISTORY)).drop(FIGURES)
        unpack = _result_unpacker(frame.messages, frame.passed, walk.legs)
        results = _explode_outcomes(blocks.repartition(DATA).mapInArrow(*unpack))
        return frame.result(_with_unrouted(results), HOP_RESULTS)

    def route_stream(
        self, frame: UserFrame, hops: int, state: StateFrame, ahead: Ahead
    ) -> DataFrame:
        """Route a streaming DataFrame of messages, and return a stream of their destinations.

        With `hops`, each row is a first hop, together with how the message is expected to end.

        Args:
            hops: 0 for outcomes.
            state: to start from, for senders that the checkpoint does not know.
        """
        spark, refs = frame.messages.sparkSession, without_timelines(self.refs)
        self._check_stream(spark)
        if hops:
            structlog.get_logger().warning("only first hops are routed", why=_FIRST_HOPS_ONLY)
        facts, class_map, legs = self.privately(
            partial(Router._plan_stream, ahead=ahead, hops=hops)
        )
        options = [x for x in OPTIONS if hops and x in frame.columns]
        messages, passed = _with_options(frame.messages, options, frame.passed)
        rows = select_block_columns(
            messages, refs, None, self._payload_columns(passed), has_classes=True
        )
        inputs = _with_states(frame_from_arrow(spark, facts), state.sender_states())
        inputs = inputs.groupBy(c.QMGR).agg(*(F.max(x).alias(x) for x in (FACTS, SENDER_STATE)))
        settings = self._bucket_options(refs, _STREAM_BUCKETS, facts)
        settings = replace(settings, operator=self.options.operator)
        outcomes = _explode_outcomes(
            route_blocks(rows, inputs, settings, _result_unpacker(messages, passed), class_map)
        )
        if legs is None:
            return frame.result(outcomes, OUTCOME_RESULTS)
        return frame.result(self._expected_hops(outcomes, frame, class_map, legs), HOP_RESULTS)

    def _plan_stream(
        self, ahead: Ahead, hops: int
    ) -> tuple[pa.Table, ClassMap, ExpectedLegs | None]:
        """Return the senders' facts, what finds each message's plan, and with hops the endings."""
        refs = without_timelines(self.refs)
        puts = self._possible_puts(ahead, refs, follows_replies=bool(hops))
        requests = puts.requests
        facts = self.plans().facts(requests, refs, has_state=True)
        class_map = ClassMap.of(puts.classes, requests, is_ahead=True)
        legs = self._expected_legs(ahead.columns, facts, class_map) if hops else None
        return facts, class_map, legs

    def _check_stream(self, spark: SparkSession) -> None:
        if self.options.duplicates == Duplicates.REJECT:
            raise UsageError(
                "a stream cannot look up which messages were routed before. To use "
                "duplicates='reject', route each micro-batch in foreachBatch with `state` and "
                "`earlier`. Spark's dropDuplicatesWithinWatermark also removes duplicates, but it "
                "silently drops every message that arrives later than the watermark"
            )
        _warn_of_many_partitions(spark)

    def example_requests(self, examples: DataFrame) -> list[Request]:
        """List the distinct puts of some messages, whenever they were made."""
        at_any_time = [self.refs[-1]._replace(valid_from=-(2**63), continues=False)]
        counted = routable_requests(examples, at_any_time).groupBy(*REQUEST).count()
        puts = collect_puts(counted, self.snapshots.source, self.plans().rule_set)
        return [*puts.requests.values()]

    def _expected_legs(
        self, columns: frozenset[str], facts: pa.Table, class_map: ClassMap
    ) -> ExpectedLegs:
        """Work out how each possible first hop of a stream is expected to end."""
        spark, names = self.snapshots.source.spark, [x.snapshot_id for x in self.refs]
        reader = HopReader(self.plans().tables, self.paths_of(), expected=names)
        is_certain = (pc.field(c.OBJECT_NAME) != ANY_QUEUE) | (pc.field(c.REASON) != 0)
        answers = possible_answers(facts, names).filter(is_certain)
        possible = _restore_options(
            _with_missing_columns(frame_from_arrow(spark, answers), OUTCOMES.schema)
        )
        limits = reader.length_limits(names) if c.MSG_LENGTH in columns else []
        if limits:  # one length of each class
            lengths = F.array(*map(F.lit, [*limits, limits[-1] + 1]))
            possible = possible.withColumn(c.MSG_LENGTH, F.explode(lengths))
        if columns & {c.BIND, c.GROUP_ID}:
            binds = F.array(F.lit(Bind.ON_OPEN.value), F.lit(Bind.NOT_FIXED.value))
            possible = possible.withColumn(c.BIND, F.explode(binds))
        if c.PERSISTENT in columns:
            flags = F.array(*(F.lit(x).cast("boolean") for x in (True, False, None)))
            possible = possible.withColumn(c.PERSISTENT, F.explode(flags))
        defaults = self._bind_defaults(spark, class_map)
        return reader.expected_legs(_resolve_bind(possible, defaults), limits)

    def _bind_defaults(self, spark: SparkSession, class_map: ClassMap) -> DataFrame:
        """Return the DEFBIND and the names of each plan that a stream can use."""
        ids = class_map.planned.tolist()
        plans = self.plans().tables.in_memory(ROUTE_PLANS.name, c.PLAN_ID, ids)
        rows = plans.select([c.PLAN_ID, c.BIND_DEFAULT, *NAMES]).rename_columns(_PLANNED)
        return F.broadcast(frame_from_arrow(spark, rows))

    def _expected_hops(
        self, outcomes: DataFrame, frame: UserFrame, class_map: ClassMap, legs: ExpectedLegs
    ) -> DataFrame:
        """Add to a stream of routed messages how each is expected to end after its later hops."""
        defaults = self._bind_defaults(outcomes.sparkSession, class_map)
        live = _restore_options(outcomes).withColumns({y: F.col(x) for x, y in _REAL.items()})
        live = _resolve_bind(live.withColumn(c.PLAN_ID, F.coalesce(CLASS_ID, c.PLAN_ID)), defaults)
        live = live.withColumns({x: _renamed(x, {y: _PLANNED[y]}) for x, y in _DESTINATION.items()})
        kept = [*frame.passed, c.ERROR, _WAS_BOUND, *_REAL.values(), *_PLANNED.values()]
        kept.append(c.ROUTE_SOURCE)
        to_real = {y: x for x, y in _PLANNED.items()}
        self._store_endings(legs.endings)
        is_routed, is_known = F.col(c.ERROR).isNull(), F.col(j.ENDING_ID).isNotNull()
        return legs.joined(live, kept).withColumns(
            {
                j.ENDS: F.when(is_routed, F.coalesce(j.ENDS, F.lit(End.MORE_HOPS.value))),
                j.DISPOSITION: F.coalesce(j.DISPOSITION, _unrouted_disposition()),
                **{x: F.col(y) for x, y in _REAL.items()},
                **{
                    j.ENDING_COLUMNS[x]: _renamed(j.ENDING_COLUMNS[x], to_real)
                    for x in ("qmgr", "object")
                },
                j.FIRST_PLAN_ID: F.col(_REAL[c.PLAN_ID]),
                c.BOUND: F.col(_WAS_BOUND),
                j.DECIDING_RULE: F.when(F.col(_WAS_BOUND), BINDING).otherwise(
                    F.col(j.DECIDING_RULE)
                ),
                j.CAUSE: F.when(is_routed & ~is_known, "NOT_FOLLOWED").otherwise(F.col(j.CAUSE)),
            }
        )

    def paths_of(self) -> OpenPaths:
        """Return a function from a snapshot's name to an object that traces puts through it."""
        return self.open_paths or paths_by_snapshot(self.snapshots.source, self.plans().rule_set)

    def _store_endings(self, rows: Sequence[Row]) -> None:
        """Keep the explanations of how messages end in memory, for the table `hop_endings`."""
        self.snapshots.endings.update({(x[j.ENDING_ID], x[j.ORDINAL]): x for x in rows})

    def _payload_columns(self, passed: Sequence[str]) -> list[str]:
        """List the extra columns that messages keep during routing: an exit's, and `passed`."""
        return [
            *extra_payload_columns(self.options.message_exit, rejects_duplicates=False),
            *passed,
        ]

    def _bucket_options(
        self, refs: Sequence[SnapshotRef], buckets: int, facts: pa.Table
    ) -> BucketOptions:
        """Build the options of the Spark workers that route, capping their memory."""
        options = self.options
        memory_mib = min(options.worker_memory_mib, _MAX_WORKER_MIB)
        settings = BucketOptions(refs, binding_rules(options, self.semantics), buckets, memory_mib)
        other = "".join(facts.filter(pc.field(c.QMGR) == OTHER_SENDER)[FACTS].to_pylist())
        return replace(
            settings, message_exit=options.message_exit, other_sender=other, saves_days=False
        )


def _plan_on_copy(
    work: Callable[[Router], _Result],
    snapshots_of: Callable[[TableSource], Snapshots],
    semantics: Semantics,
    cached: Sequence[CachedPlans],
    source: TableSource,
) -> tuple[_Result, list[CachedPlans]]:
    """Call `work` with a router on another source; return its result and the plans after it."""
    router = Router(snapshots_of(source), RouteOptions(), semantics)
    caches = router.plans(), router.plans(2)
    for cache, contents in zip(caches, cached, strict=True):
        cache.restore(contents)
    return work(router), [x.export() for x in caches]


def _warn_of_many_partitions(spark: SparkSession) -> None:
    """Warn if a new checkpoint would get more state partitions than a stream can use."""
    partitions = setting(spark, _PARTITIONS, "200")
    if not partitions.isdecimal() or int(partitions) > _STREAM_BUCKETS:
        why = (
            f"{_PARTITIONS} is {partitions}. Every micro-batch runs a task for each partition, but "
            f"routing uses at most {_STREAM_BUCKETS}. Set it to about the number of cores before "
            "you start the query for the first time, because the checkpoint then fixes it"
        )
        structlog.get_logger().warning("too many state partitions", why=why)


def _for_walk(
    rows: DataFrame, options: BucketOptions, own: Sequence[str]
) -> tuple[DataFrame, BucketOptions]:
    """Route in one bucket. The tasks of the others take the user's `own` columns past it."""
    if own:
        rows = with_digest(rows, tie_breakers(rows.select(*own)))
    if options.buckets == 1:
        return rows, options
    return in_fixed_order(rows, own), replace(options, buckets=1, bypass=options.buckets, cargo=own)


def _result_unpacker(
    messages: DataFrame,
    passed: Sequence[str],
    legs: pa.Table | None = None,
    *,
    only_counts: bool = False,
) -> Unpack:
    """Return the `mapInArrow` function and schema that unpack serialized routing results."""
    if only_counts:
        schema = with_plain_strings(messages.sparkSession, from_arrow_schema(HOP_COUNTS))
        return partial(count_hops, legs), schema
    fields = [StructField(x, messages.schema[x].dataType) for x in passed]
    schema = results_schema(fields, has_hops=legs is not None)
    unpack = partial(group_results, [*passed], legs=legs)
    return unpack, with_plain_strings(messages.sparkSession, schema)


def _explode_outcomes(results: DataFrame) -> DataFrame:
    """Explode routing results that each have a list of messages into one row per message."""
    return results.select("*", F.inline(GROUP)).drop(GROUP)


def _with_states(facts: DataFrame, states: DataFrame | None) -> DataFrame:
    """Append queue managers' stored balancing states to the DataFrame of their possible routes."""
    if states is None:
        return facts.withColumn(SENDER_STATE, F.lit(None).cast("binary"))
    return facts.unionByName(states, allowMissingColumns=True)


def _with_options(
    messages: DataFrame, options: Sequence[str], passed: Sequence[str]
) -> tuple[DataFrame, list[str]]:
    """Copy message options, such as bind, to columns that survive routing; also list those.

    The list begins with `passed`.
    """
    copies = {PASSED + x: F.col(x) for x in options}
    return messages.withColumns(copies) if copies else messages, [*passed, *copies]


def _restore_options(outcomes: DataFrame) -> DataFrame:
    """Restore routed messages' options, such as bind, from their copies; null if there is none."""

    def option(name: str) -> Column:
        is_passed = PASSED + name in outcomes.columns
        return F.col(PASSED + name) if is_passed else F.lit(None).cast(_MESSAGE_TYPES[name])

    return outcomes.withColumns({x: option(x) for x in OPTIONS})


def _with_missing_columns(rows: DataFrame, schema: StructType) -> DataFrame:
    """Add the schema's columns that the rows lack, as nulls."""
    absent = (x for x in schema if x.name not in rows.columns)
    return rows.withColumns({x.name: F.lit(None).cast(x.dataType) for x in absent})


def _resolve_bind(outcomes: DataFrame, defaults: DataFrame) -> DataFrame:
    """Reduce the bind options to ON_OPEN and NOT_FIXED, so that few routes need evaluating."""
    requested, default = F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value)), F.col(c.BIND_DEFAULT)

    def binds(option: Bind, by_default: DefBind) -> Column:
        return (requested == option.value) | (requested == Bind.AS_Q_DEF.value) & (
            default == by_default.value
        )

    by_group = binds(Bind.ON_GROUP, DefBind.GROUP) & F.col(c.GROUP_ID).isNotNull()
    is_fixed = F.col(c.BOUND) | binds(Bind.ON_OPEN, DefBind.OPEN) | by_group
    return outcomes.join(defaults, c.PLAN_ID, "left").withColumns(
        {
            c.BIND: F.when(is_fixed, Bind.ON_OPEN.value).otherwise(Bind.NOT_FIXED.value),
            _WAS_BOUND: F.col(c.BOUND),
            c.BOUND: F.lit(False),
            c.GROUP_ID: F.lit(None).cast("binary"),
        }
    )


def _renamed(column: str, names: Mapping[str, str]) -> Column:
    """Where a column has the value of one of some columns, give it that of the matching one."""
    return F.coalesce(
        *(F.when(F.col(column) == F.col(x), F.col(y)) for x, y in names.items()), column
    )


def _with_unrouted(hops: DataFrame) -> DataFrame:
    routed = F.when(F.col(c.ERROR).isNull(), F.col(j.DISPOSITION))
    return hops.withColumn(j.DISPOSITION, routed.otherwise(_unrouted_disposition()))


def _unrouted_disposition() -> Column:
    """Return the disposition of a message with an `error`: rejected, or unknown if not planned."""
    is_invalid = F.col(c.ERROR) != NOT_PLANNED
    return F.when(is_invalid, REJECTED).otherwise(Disposition.UNKNOWN.value)


def _mark_duplicates(earlier: DataFrame | None, requests: DataFrame) -> DataFrame:
    """Reject each message whose key was routed before, earlier in this batch or in `earlier`."""
    key = (c.QMGR, c.PUT_SEQ, "own_id")
    own_id = F.coalesce(F.col(c.MESSAGE_ID), empty_bytes())
    rows, was_routed = requests.withColumn("own_id", own_id), F.lit(False)
    if earlier is not None:
        routed = earlier.where(F.col(c.ERROR).isNull()) if c.ERROR in earlier.columns else earlier
        keys = routed.withColumn("own_id", own_id).select(*key).distinct()
        rows = rows.join(keys.withColumn("was_routed", F.lit(True)), [*key], "left")
        was_routed = F.col("was_routed").isNotNull()
    bind = F.coalesce(*(F.when(F.col(c.BIND) == x, code) for x, code in BIND_CODES.items()))
    # Valid messages first, then the order of routing (SEMANTICS P25).
    order = (F.col(c.ERROR).isNotNull(), c.PUT_TIME, plan_id(), bind, c.OPEN_ID, c.GROUP_ID)
    of_key = Window.partitionBy(*key).orderBy(*order, *tie_breakers(requests))
    is_repeated = F.row_number().over(of_key) > 1
    duplicate = F.when(was_routed | is_repeated, RejectError.DUPLICATE.value)
    return rows.withColumn(c.ERROR, F.coalesce(c.ERROR, duplicate))
