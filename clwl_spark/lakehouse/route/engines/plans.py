"""Make and store the plans that a batch needs before it is routed.

Spark's code generation costs about 2 s, and interpreting about 1 ms per request, so small sets of
requests are interpreted.

The *survey* is Spark's first pass over the new messages. It finds their distinct puts, and the
*clean* columns, whose values need no normalization.

Source: SEMANTICS 2 to 4 (plans), C1 (resets).
"""

from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, replace
from functools import partial
from typing import Final, TypeVar

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.route.engines.walks import PlannedWalk, WalkPlanner
from clwl_spark.lakehouse.runs.intake.stream import as_user_frame, new_messages
from clwl_spark.lakehouse.runs.progress import covered_upto, newest_mark
from clwl_spark.lakehouse.runs.run_record import IntakeMark, Note, Run
from clwl_spark.lakehouse.store.history import States, table_states
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.resolution import REQUEST, REQUEST_TYPES, Request
from clwl_spark.routing.intake.survey import count_valid_puts, survey_batch
from clwl_spark.routing.intake.user_frame import UserFrame
from clwl_spark.routing.links.starts import START_SCHEMA
from clwl_spark.routing.planning.name_classes import NameClasses
from clwl_spark.routing.planning.plans import RuleSet, plan_id
from clwl_spark.routing.plans.classes import ClassMap, DistinctPuts, collect_puts, counted_requests
from clwl_spark.routing.plans.plan_cache import PlanFacts, PlanScope, gather_facts
from clwl_spark.routing.plans.plan_maker import PlanMaker
from clwl_spark.routing.walk.slices import Slices, message_count, sample_batch
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.spark.conf import INTERPRETED_REQUESTS, broadcast, in_few_tasks, interpreting
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.spark.internals import has_jvm
from clwl_spark.spark.parallel import task_count
from clwl_spark.spark.streams import batches_run_in_process, run_batches
from clwl_spark.tables import (
    MESSAGES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOT_CHANGES,
    SNAPSHOT_RESETS,
    SNAPSHOTS,
    TOPOLOGY,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LOAD_ID
from clwl_spark.tables.routing import ANNOTATIONS

Form = TypeVar("Form")

_FACT_SOURCES: Final = tuple(
    table.name
    for table in (
        SNAPSHOTS,
        SNAPSHOT_CHANGES,
        *TOPOLOGY,
        ROUTE_PLANS,
        ROUTE_CANDIDATES,
        SNAPSHOT_RESETS,
    )
)
"""The tables from which facts are derived."""
_NOT_SURVEYED: Final = (*ANNOTATIONS, c.MESSAGE_ID, LOAD_ID)


@dataclass(frozen=True, slots=True)
class _Facts:
    """Cached facts, the plans in them, and the snapshots and table versions that they came from."""

    facts: DataFrame | pa.Table
    plan_ids: frozenset[int]
    refs: tuple[SnapshotRef, ...]
    versions: States


class FactsCache:
    """The routing facts of the last run in this process.

    Most messages that `route --follow` sees use existing plans. Reusing the facts then avoids the
    planning stream, which is most of the time for 10,000 messages.
    """

    def __init__(self) -> None:
        self._cached: _Facts | None = None
        self.walks = WalkPlanner()

    def plan_ids(self, run: Run) -> frozenset[int]:
        """Return the IDs of the cached plans; none if the run has other snapshots."""
        cached = self._cached
        return cached.plan_ids if cached is not None and cached.refs == run.refs else frozenset()

    def keep(self, lake: Lake, run: Run, gathered: PlanFacts) -> None:
        """Cache the facts for the next run, if table versions are known."""
        self._cached = None
        versions = table_states(lake, _FACT_SOURCES)
        if versions is not None:
            self._cached = _Facts(gathered.facts, gathered.plan_ids, run.refs, versions)

    def facts_for(
        self, lake: Lake, run: Run, plan_ids: Iterable[int], form: type[Form]
    ) -> Form | None:
        """Return the cached facts if this run can use them, and otherwise None.

        They must be up to date, and have all the plans `plan_ids`. They must also be of the type
        `form`, which is a DataFrame for Spark and an Arrow table for the embedded engine. Messages
        that arrive later may need more plans, which routing then reports.
        """
        cached = self._cached
        if (
            cached is None
            or cached.refs != run.refs
            or cached.versions != table_states(lake, _FACT_SOURCES)
        ):
            return None
        has_all_plans = cached.plan_ids.issuperset(plan_ids)
        return cached.facts if has_all_plans and isinstance(cached.facts, form) else None


class PlanProvider:
    """Makes the plans for one Spark run, and tracks which of them its messages use.

    Attributes:
        surveyed_upto: the stream of `messages()` may be routed only if it ends at this version of
            the table; None = at any.
    """

    def __init__(
        self,
        lake: Lake,
        run: Run,
        rule_set: RuleSet,
        facts_cache: FactsCache | None = None,
    ) -> None:
        self._lake = lake
        self._run = run
        self._rule_set = rule_set
        self._maker = PlanMaker(lake, run.refs, rule_set)
        self._facts_cache = facts_cache or FactsCache()
        self._cached: DataFrame | None = None

        # The puts that were found so far.
        # A table of puts has the columns of a request, followed by numbers such as its count.
        self._no_puts = START_SCHEMA.empty_table() if run.hop_limit else counted_requests([])
        self._puts: list[pa.Table] = []
        self._classes: NameClasses | None = None
        self._needed_requests: dict[int, Request] = {}
        self._used_plan_ids: frozenset[int] = frozenset()
        self._has_few_requests = False

        # The results of the survey.
        self._clean_columns: frozenset[str] = frozenset()
        self.surveyed_upto: IntakeMark | None = None
        self._sample: pa.Table | None = None

        # Micro-batches may run in another process, and report back through these files.
        number_columns = self._no_puts.column_names[len(REQUEST) :]
        number_types = [f"{name} bigint" for name in number_columns]
        self._puts_note = Note(lake, run, "asked", ", ".join([REQUEST_TYPES, *number_types]))
        self.missing = Note(lake, run, "missing", f"{c.PLAN_ID} bigint")

        # A killed attempt may have stored a plan only in part.
        if run.resumed:
            drop_candidates_without_plan(lake)

    @property
    def class_map(self) -> ClassMap | None:
        """The map from messages to the plans of their name classes; None if no class is used."""
        return ClassMap.of(self._classes, self._needed_requests) if self._classes else None

    def plan_new_messages(self) -> None:
        """Compute and store the possible routes of the new messages, unless they are cached."""
        requests = self._add_puts(self._new_puts())
        # A resumed run's survey may have skipped messages, and a walk makes plans of its own.
        if not (self._run.resumed or self._run.hop_limit):
            self._cached = self._facts_cache.facts_for(self._lake, self._run, requests, DataFrame)
        # `_cached` has the last run's facts, but only if they include every plan that is needed.
        if self._cached is None:
            self._plan(requests)

    def _add_puts(self, puts: DistinctPuts) -> dict[int, Request]:
        """Add puts to those that the batch needs, and return their requests."""
        self._classes = puts.classes or self._classes
        self._puts.append(puts.rows.cast(self._no_puts.schema))
        requests = puts.requests
        self._needed_requests |= requests
        return requests

    def messages(self) -> DataFrame:
        """Return the run's messages, normalized and ready to be routed.

        Columns that the survey found clean are not normalized again, which saves time.
        """
        # Other programs append to `messages` too, and the survey knows nothing of their later rows.
        if self.surveyed_upto is not None and self.surveyed_upto != newest_mark(self._lake):
            self.forget_survey()
        return replace(new_messages(self._lake, self._run), clean=self._clean_columns).messages

    def forget_survey(self) -> None:
        """Stop trusting that any column is clean, because rows have arrived since the survey.

        `messages()` then normalizes and validates every column.
        """
        self._clean_columns = frozenset()
        self.surveyed_upto = None

    def _survey(self, frame: UserFrame) -> tuple[UserFrame, DistinctPuts]:
        """Scan a batch of messages once for its distinct puts and its clean columns.

        Return the frame with those columns marked, and the puts.
        """
        spark = frame.typed.sparkSession
        with in_few_tasks(spark):
            surveyed, puts = survey_batch(
                frame,
                self._run.refs,
                self._lake,
                self._rule_set,
                self._run.hop_limit,
                # Caching the distinct puts saves a second scan if there are many.
                may_cache=has_jvm(spark),
            )
        if self._run.hop_limit:
            self._sample = sample_batch(surveyed.messages, puts.rows)
        return surveyed, puts

    def _new_puts(self) -> DistinctPuts:
        """Return the distinct puts of the unrouted messages, and note which columns are clean.

        After a kill, the planning stream skips the messages that it has read before, so puts can be
        missing. `plan_missing` plans those if routing needs them.
        """
        frame = new_messages(self._lake, self._run)
        # New messages come as a stream. Those of a restatement come as a plain DataFrame.
        if self._run.restates is None:
            return self._survey_stream(frame)

        # Routing reads the same version of the table, so the survey covers all of its messages.
        surveyed, puts = self._survey(frame)
        self._clean_columns = surveyed.clean
        return puts

    def _survey_stream(self, stream: UserFrame) -> DistinctPuts:
        """Run the planning stream over the new messages, and return their distinct puts."""
        lake = self._lake
        # Spark computes all columns of a micro-batch, whichever of them the function reads.
        rows = stream.typed.drop(*_NOT_SURVEYED)
        # A micro-batch is a bare DataFrame. This tells it again which columns need normalizing.
        wrap_batch = partial(
            UserFrame, unnormalized=stream.unnormalized, columns=stream.columns, names={}
        )
        checkpoint = f"{lake.checkpoint_root}/plan-{self._run.planning_checkpoint}"
        if not batches_run_in_process(lake.spark):
            # With Spark Connect, a micro-batch can pass its result to this process only in files.
            run_batches(rows, partial(_write_puts, self._puts_note, wrap_batch), checkpoint)
            return collect_puts(self._puts_note.read(), lake, self._rule_set)

        puts = DistinctPuts(self._no_puts)

        def survey(batch: DataFrame, batch_id: int) -> None:
            nonlocal puts
            surveyed, puts = self._survey(wrap_batch(batch))
            # Clean columns may skip validation only if routing reads exactly the surveyed rows.
            self.surveyed_upto = covered_upto(lake, self._run, checkpoint, batch_id)
            self._clean_columns = surveyed.clean if self.surveyed_upto else frozenset()

        run_batches(rows, survey, checkpoint)
        return puts

    def plan_missing(self) -> None:
        """Make the plans whose IDs a failed attempt at routing has left in the note `missing`.

        Plans are missing for messages that arrive between planning and routing, and after a kill.
        Finding their puts takes a scan of all messages.
        """
        messages = as_user_frame(self._lake.read(MESSAGES.name))
        counted = count_valid_puts(messages, self._run.refs, self._run.hop_limit)
        missing = broadcast(self.missing.read())
        unplanned = counted.join(missing, plan_id() == F.col(c.PLAN_ID), "left_semi")
        puts = collect_puts(unplanned, self._lake, self._rule_set)
        self._plan(self._add_puts(puts))
        if self._cached is not None:
            # The cached facts lack the new plans, so they must be read again. The plans that came
            # from the cache are not in `_used_plan_ids`. An empty set makes `facts` ask for all
            # stored plans.
            self._cached = None
            self._used_plan_ids = frozenset()

    def _plan(self, requests: Mapping[int, Request]) -> None:
        """Store the possible routes of puts that have none yet; mark all as used by this run."""
        if not requests or self._run.hop_limit:  # `walk` plans all hops together.
            return
        self._has_few_requests = len(requests) <= INTERPRETED_REQUESTS
        self._used_plan_ids |= frozenset(requests)
        with self._interpreting_if_few():
            self._maker.make(requests)

    def _interpreting_if_few(self) -> AbstractContextManager[None]:
        """Return a context that turns off Spark's code generation if there are few puts."""
        return interpreting(self._lake.spark) if self._has_few_requests else nullcontext()

    def walk(self, bound: pa.Table) -> PlannedWalk:
        """Plan all hops of the puts found so far.

        `bound` has the routes that handles and groups are bound to when the batch starts.
        """
        puts = DistinctPuts(pa.concat_tables([self._no_puts, *self._puts]), self._classes)
        # `is_private` plans in a separate session. In the lake's, it would take dozens of jobs.
        return self._facts_cache.walks.plan(
            self._lake, self._run, self._rule_set, puts, bound, is_private=True
        )

    def slices(self, partitions: int) -> Slices:
        """Cut a walk into slices of time. A large one gets `partitions`, or one for each core."""
        messages = sum(map(message_count, self._puts))
        return Slices.of_sample(task_count(self._lake.spark, messages, partitions), self._sample)

    def facts(self) -> DataFrame:
        """Return each sending queue manager's possible routes and other routing data, as JSON.

        Grain: one row per queue manager, (qmgr, facts).
        """
        if self._cached is not None:
            return self._cached
        # The last run's plans are included, so that they stay cached. No IDs means all plans. A
        # resumed run needs those, as its survey may have skipped puts.
        plan_ids: frozenset[int] = frozenset()
        if self._used_plan_ids and not self._run.resumed:
            plan_ids = self._used_plan_ids | self._facts_cache.plan_ids(self._run)
        snapshot_ids = [snapshot.snapshot_id for snapshot in self._run.refs]
        by_factor = self._run.semantics.by_factor
        scope = PlanScope(snapshot_ids, plan_ids, by_factor, self._maker.timelines)
        with self._interpreting_if_few():
            gathered = gather_facts(self._lake, scope)
            facts = frame_from_arrow(self._lake.spark, gathered.facts)
            # All stored plans must not be cached, because this run has not checked the history
            # resets of all of them.
            if plan_ids:
                self._facts_cache.keep(self._lake, self._run, replace(gathered, facts=facts))
        return facts


def drop_candidates_without_plan(lake: Lake) -> None:
    """Delete the `route_candidates` rows that a killed run left without a `route_plans` row."""
    candidates = lake.read(ROUTE_CANDIDATES.name).select(c.PLAN_ID).distinct()
    plans = lake.read(ROUTE_PLANS.name).select(c.PLAN_ID)
    orphans = candidates.join(plans, c.PLAN_ID, "left_anti").collect()
    if orphans:
        plan_ids = [row[c.PLAN_ID] for row in orphans]
        lake.delete(ROUTE_CANDIDATES.name, c.PLAN_ID, *plan_ids)


def _write_puts(
    note: Note, wrap_batch: Callable[[DataFrame], UserFrame], batch: DataFrame, _: int
) -> None:
    """Write a micro-batch's distinct puts to files, for a driver in another process."""
    with in_few_tasks(batch.sparkSession):
        counted = count_valid_puts(wrap_batch(batch), note.run.refs, note.run.hop_limit)
        # The columns of the request come first, and all others are numbers, such as its count.
        number_columns = counted.columns[len(REQUEST) :]
        # The note is read with a fixed schema, in which all numbers are bigint.
        note.write(
            counted.withColumns({name: F.col(name).cast("bigint") for name in number_columns})
        )
