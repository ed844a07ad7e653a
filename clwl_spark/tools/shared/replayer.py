"""Route stored messages again, for an analysis. Nothing is stored."""

from dataclasses import dataclass, replace
from typing import Self

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.runs.runs import lake_duplicates
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import Duplicates, ObjectType
from clwl_spark.routing.intake.user_frame import UserFrame
from clwl_spark.routing.links.transitions import WalkPlan
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.classes import DistinctPuts
from clwl_spark.routing.router import Router, Snapshots
from clwl_spark.routing.state import SENDER_STATE_VERSION
from clwl_spark.routing.state_frames import StateFrame
from clwl_spark.snapshots.catalog import SnapshotRef, snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS, SAVED_STATES
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import BATCH_ID
from clwl_spark.tables.runs import NEXT_PUT_TIME
from clwl_spark.tools.shared.expected_shares import rejected_duplicates


@dataclass(frozen=True)
class Replayer:
    """A router, and the routing state that it starts from; None = an empty history."""

    router: Router
    state: DataFrame | None = None

    @classmethod
    def on_snapshot(
        cls, paths: Paths, options: RouteOptions, puts: DistinctPuts | None = None
    ) -> Self:
        """Create a replayer that routes every message under the snapshot of `paths`.

        The plans that `paths` already has are copied to the router, so they are not computed again.
        `puts` are those of the messages, if they have been surveyed.
        """
        snapshot = paths.network.snapshot
        snapshots = Snapshots(snapshot, (SnapshotRef(snapshot.snapshot_id, 0),), is_complete=True)
        semantics = paths.rule_set.semantics
        router = Router(snapshots, options, semantics, open_paths=lambda _: paths, surveyed=puts)

        # The router's cache must not get the publications that name the queue manager they came
        # from. Their plan depends on whether they are a first or a later hop (`RuleSet.is_onward`).
        known = [
            plan
            for request, plan in paths.plans.copy().items()
            if not (request.object_type == ObjectType.TOPIC and request.object_qmgr)
        ]
        rows_by_table = {
            ROUTE_CANDIDATES.name: [row for plan in known for row in plan.candidates],
            ROUTE_PLANS.name: [plan.plan | {c.RESET_EPOCH: 0} for plan in known],
        }
        # `plans(2)` is the router's cache of plans for all hops after the first.
        tables = router.plans(2).tables
        for table, rows in rows_by_table.items():
            tables.add_rows(table, pa.Table.from_pylist(rows, tables.arrow_schema(table)))
        return cls(router)

    @classmethod
    def over_time(cls, source: TableSource, rule_set: RuleSet, options: RouteOptions) -> Self:
        """Route each message under the snapshot that was in force when it was put."""
        snapshots = Snapshots(source, snapshot_catalog(source).refs, is_complete=True)
        options = replace(options, exit_function=str(rule_set.exit_function or ""))
        return cls(Router(snapshots, options, rule_set.semantics, rule_set.exit_function))

    def like(self, lake: Lake, midnight: int | None = None) -> Self:
        """Return a copy of the replayer that is set up to route as a lake did.

        It rejects duplicates as the lake did. With `midnight`, in microseconds, it starts
        from the routing state that the lake saved for that time, and otherwise from an empty
        history.
        """
        # The check needs a shuffle, which is wasted on a lake without duplicates.
        duplicates = Duplicates.KEEP
        if not rejected_duplicates(lake).isEmpty():
            is_by_key = lake_duplicates(lake) == Duplicates.REJECT
            duplicates = Duplicates.REJECT if is_by_key else Duplicates.BY_ID
        router = replace(self.router, options=replace(self.router.options, duplicates=duplicates))
        state = None if midnight is None else _states_at(lake, midnight)
        return replace(self, router=router, state=state)

    def route(self, frame: UserFrame, hops: int, *, only_counts: bool = False) -> DataFrame:
        """Route messages for up to `hops` hops, and return the rows of `Router.route_batch`.

        With `only_counts`, the rows count the hops instead of listing each message's.
        """
        return self.router.route_batch(frame, hops, self._start(), only_counts=only_counts)

    def walk(self, frame: UserFrame, hops: int) -> tuple[DataFrame, WalkPlan]:
        """Follow messages for up to `hops` hops, and return the results in their packed form.

        The DataFrame has serialized blocks of results, and the plan is needed to unpack them.
        """
        return self.router.walk_blocks(frame, hops, self._start())

    def _start(self) -> StateFrame:
        """Return the routing state to start from. A replay does not need the final state back."""
        return StateFrame(self.router.snapshots.source.spark, self.state, is_returned=False)


def _states_at(lake: Lake, midnight: int) -> DataFrame:
    """Return each queue manager's saved routing state from after its last put before midnight."""
    saved = lake.read_or_empty(SAVED_STATES.name).where(
        (F.unix_micros(c.PUT_TIME) < midnight) & (F.unix_micros(NEXT_PUT_TIME) >= midnight)
    )
    # A saved state lacks these columns, which the router expects in its input.
    constants = {BATCH_ID: F.lit(0), "version": F.lit(SENDER_STATE_VERSION)}
    return saved.dropDuplicates([c.QMGR]).withColumns(constants)
