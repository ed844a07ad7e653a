"""Store the plans that a batch needs before it is routed."""

from collections.abc import Iterable, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, replace
from functools import partial
from typing import Final, TypeVar

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.pipeline.intake.pending import few_requests
from clwl_spark.pipeline.intake.stream import new_messages
from clwl_spark.pipeline.ledger.run_record import Note, Run
from clwl_spark.pipeline.state import history_of, memories_in
from clwl_spark.planning.plan_ids import REQUESTS, spark_hash
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.intake import distinct_requests, each_once, routable_requests
from clwl_spark.routing.plan_cache import PlanFacts, PlanScope, gather_facts
from clwl_spark.routing.plan_maker import PlanMaker, by_plan_id, requests_in
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.spark.conf import INTERPRETED_REQUESTS, in_few_tasks, interpreting
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.spark.streams import batches_run_here, run_batches
from clwl_spark.store.history import Versions, versions_of
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    BALANCE_HISTORY,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    ROUTER_MEMORY,
    SNAPSHOT_CHANGES,
    SNAPSHOT_RESETS,
    SNAPSHOTS,
    TOPOLOGY,
)
from clwl_spark.tables import columns as c

# MERGED facts_cache:
# What a run leaves to the next one of the same process, so that a small batch costs little.
#
# Most of what comes while a process follows the messages asks for what was planned already. Then
# neither the stream that plans nor the facts need to be worked out again: on 10,000 messages that
# is most of the time.


Form = TypeVar("Form")

_FROM: Final = tuple(
    x.name
    for x in (
        SNAPSHOTS,
        SNAPSHOT_CHANGES,
        *TOPOLOGY,
        ROUTE_PLANS,
        ROUTE_CANDIDATES,
        SNAPSHOT_RESETS,
    )
)
"""Tables that facts are worked out from."""


@dataclass(frozen=True, slots=True)
class _Facts:
    """Facts, the plans that are in them, and what they were worked out from."""

    facts: DataFrame | pa.Table
    plan_ids: frozenset[int]
    pins: tuple[SnapshotRef, ...]
    versions: Versions


class FactsCache:
    """Holds the facts of the last run."""

    def __init__(self) -> None:
        """Hold nothing yet."""
        self._kept: _Facts | None = None

    def plan_ids(self, run: Run) -> frozenset[int]:
        """The plans of the last run, if this one may use them; its facts serve more batches so."""
        cached = self._kept
        return cached.plan_ids if cached is not None and cached.pins == run.pins else frozenset()

    def keep(self, lake: Lake, run: Run, gathered: PlanFacts) -> None:
        """Keep a run's facts, where their tables' versions can be told."""
        self._kept = None
        versions = versions_of(lake, _FROM)
        if versions is not None:
            self._kept = _Facts(gathered.facts, gathered.plan_ids, run.pins, versions)

    def facts_for(
        self, lake: Lake, run: Run, plan_ids: Iterable[int], form: type[Form]
    ) -> Form | None:
        """The facts, if a run needs no others.

        That is so where nothing that they were worked out from has changed, and the messages that
        are new ask for plans in them alone. Messages that come later than this may ask for more:
        routing says so then.

        Args:
            lake: the lake.
            run: which is to route.
            plan_ids: of what its messages ask for.
            form: in which its engine takes facts; the run before may have had another engine.
        """
        cached = self._kept
        if cached is None or cached.pins != run.pins or cached.versions != versions_of(lake, _FROM):
            return None
        serves = cached.plan_ids.issuperset(plan_ids)
        return cached.facts if serves and isinstance(cached.facts, form) else None


# MERGED provide:
# The plans that a batch needs, made before it is routed and kept in the lake.
#
# Source: SEMANTICS 2 to 4 (plans), C1 (resets).


# Spark's code generation costs about 2 s and interpreting about 1 ms per request, so small sets of
# requests are interpreted.


class PlanProvider:
    """Makes plans for one run and remembers which of them the run's messages use."""

    def __init__(
        self,
        lake: Lake,
        run: Run,
        ladder: RuleSet,
        facts_cache: FactsCache | None = None,
    ) -> None:
        """Plan for `run` into `lake`.

        Args:
            lake: the lake.
            run: whose messages are planned for.
            ladder: the rules.
            facts_cache: holds what the run before this one in the same process has left.
        """
        self._facts_cache = facts_cache or FactsCache()
        self._kept: DataFrame | None = None
        self._lake = lake
        self._run = run
        self._maker = PlanMaker(lake, run.pins, ladder)
        self._requests = Note(lake, run, "asked", REQUESTS)
        self.missing = Note(lake, run, "missing", f"{c.PLAN_ID} bigint")
        self._used: frozenset[int] = frozenset()
        self._is_quick = False
        if run.resumed:
            drop_candidates_without_plan(lake)

    def plan_new_messages(self) -> None:
        """Plan what the messages that no run has looked at yet ask for.

        Unless the facts of the run before have their plans.
        """
        requests = self._new_requests()
        if not self._run.resumed:
            self._kept = self._facts_cache.facts_for(self._lake, self._run, requests, DataFrame)
        if self._kept is None:
            self._plan(requests)

    def _new_requests(self) -> dict[int, Request]:
        """The distinct requests of new messages, by plan_id."""
        if self._run.restates is not None:
            messages = new_messages(self._lake, self._run)
            return requests_in(distinct_requests(messages, self._run.pins))
        requests = few_requests(self._lake, self._run)
        if requests is not None:
            return by_plan_id((spark_hash(x), x) for x in requests)
        return self._of_stream()

    def _of_stream(self) -> dict[int, Request]:
        """The distinct requests that a stream finds.

        After a kill some may be missing, because the stream has handed them out before.
        """
        run = self._run
        messages = routable_requests(new_messages(self._lake, run), run.pins)
        checkpoint_of = f"{self._lake.checkpoint_root}/plan-{run.planning_checkpoint}"
        if batches_run_here(self._lake.spark):
            found: dict[int, Request] = {}
            run_batches(messages, partial(_add_requests, found), checkpoint_of)
            return found
        run_batches(messages, partial(_write_requests, self._requests), checkpoint_of)
        return requests_in(self._requests.read())

    def plan_missing(self) -> None:
        """Plan requests of which only the plan's id is known; reads all messages to find them.

        Messages that come between planning and routing need it, and a run that goes on with a
        killed one whose planning had seen them.
        """
        requests = distinct_requests(self._lake.read("messages"), self._run.pins)
        wanted = F.broadcast(self.missing.read())
        self._plan(requests_in(requests.join(wanted, c.PLAN_ID, "left_semi")))
        if self._kept is not None:
            # Which other plans the run uses was not worked out: all may be.
            self._kept, self._used = None, frozenset()

    def _plan(self, requests: Mapping[int, Request]) -> None:
        """Plan those requests that have no plan yet, and count all as used by this run.

        What is about few requests is interpreted: compiling its queries would be most of it.
        """
        if not requests:
            return
        self._is_quick = len(requests) <= INTERPRETED_REQUESTS
        self._used |= frozenset(requests)
        with self._quickly():
            self._maker.make(requests)

    def _quickly(self) -> AbstractContextManager[None]:
        """For the block, interpret what is about few plans; compiling it takes longer."""
        return interpreting(self._lake.spark) if self._is_quick else nullcontext()

    def facts(self) -> DataFrame:
        """What the run's queue managers need for routing.

        Grain: one row per queue manager, (qmgr, facts).
        """
        if self._kept is not None:
            return self._kept
        with self._quickly():
            return self._made_facts()

    def _made_facts(self) -> DataFrame:
        in_use = self._in_use()
        gathered = gather_facts(_with_history(self._lake), in_use)
        facts = frame_from_arrow(self._lake.spark, gathered.facts)
        if in_use.plan_ids:  # among all plans are some whose resets this run has not judged
            self._facts_cache.keep(self._lake, self._run, replace(gathered, facts=facts))
        return facts

    def _in_use(self) -> PlanScope:
        """The plans that the run may use, and those of the run before: facts serve more so."""
        snapshots = [pin.snapshot_id for pin in self._run.pins]
        used: frozenset[int] = frozenset()
        if self._used and not self._run.resumed:
            used = self._used | self._facts_cache.plan_ids(self._run)
        return PlanScope(snapshots, used, self._run.semantics.by_factor, self._maker.lines)


def drop_candidates_without_plan(lake: Lake) -> None:
    """Delete the candidates of a run that was killed before it wrote their plans."""
    candidates = lake.read(ROUTE_CANDIDATES.name).select(c.PLAN_ID).distinct()
    plans = lake.read(ROUTE_PLANS.name).select(c.PLAN_ID)
    if rows := candidates.join(plans, c.PLAN_ID, "left_anti").collect():
        lake.delete(ROUTE_CANDIDATES.name, c.PLAN_ID, *(row[c.PLAN_ID] for row in rows))


def _write_requests(note: Note, asking: DataFrame, _: int) -> None:
    """Leave the distinct requests of a batch."""
    with in_few_tasks(asking.sparkSession):
        note.write(each_once(asking))


def _add_requests(found: dict[int, Request], asking: DataFrame, _: int) -> None:
    with in_few_tasks(asking.sparkSession):
        found.update(requests_in(each_once(asking)))


def _with_history(lake: Lake) -> TableSource:
    """Derive `balance_history` from the states, if these are cached and it would take jobs."""
    states = lake.few_in_memory(ROUTER_MEMORY.name) if lake.backend.needs_jobs else None
    if states is None or not states.num_rows:
        return lake
    return MemoryTables.over(lake, {BALANCE_HISTORY.name: history_of(lake, memories_in(states))})
