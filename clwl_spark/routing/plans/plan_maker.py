"""Plans in the lake: those that are missing are made, or copied from the snapshot before.

Source: SEMANTICS 2 to 4 (plans), C1 (resets).
"""

from bisect import bisect_right
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Final

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError
from clwl_spark.mq.algorithm.request import REQUEST, Request
from clwl_spark.planning.patch import STATUS_EDITS, VARIANTS, copied, patched
from clwl_spark.planning.plan_ids import REQUESTS, spark_hash
from clwl_spark.planning.plans import DraftPlans, Ladder, Plans, judged_by, make_plans, unjudged
from clwl_spark.routing.plans.lines import End, Lines, PlanStep, ends_of
from clwl_spark.routing.plans.same_content import has_current_plans, is_same_content, under_new_ids
from clwl_spark.routing.plans.snapshot_guard import Written, as_written, refuse_changed
from clwl_spark.routing.state.resets import recorded, resets_among, unrecorded
from clwl_spark.snapshots.catalog import Pin, heads_of
from clwl_spark.snapshots.channels import channels_in_view
from clwl_spark.snapshots.contradictions import consistent_topology
from clwl_spark.snapshots.history_resets import neighbours, resets
from clwl_spark.snapshots.neighbour_deltas import Differences, pair_rows
from clwl_spark.snapshots.table_source import WritableSource
from clwl_spark.snapshots.views import VIEWER, TopologyFrames, in_clusters, viewers
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.spark.materialize import Materialize, broadcast_if_small, checkpoint, fitting
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS, SNAPSHOT_RESETS
from clwl_spark.tables import columns as c

_PLANNED_AT_ONCE: Final = 100_000
"""Requests; plans do not know of one another, and more at once take more memory."""
_VIEWED_PAIRS: Final = f"{VIEWER} string, {c.SNAPSHOT_ID} string, {c.PREVIOUS_ID} string"
_EPOCHS: Final = f"{c.QMGR} string, {c.SNAPSHOT_ID} string, {c.RESET_EPOCH} bigint"


class PlanMaker:
    """Makes the plans that the lake lacks, with what they need of the topology read once."""

    def __init__(self, lake: WritableSource, pins: Sequence[Pin], ladder: Ladder) -> None:
        """Plan into `lake`.

        Args:
            lake: the lake.
            pins: the snapshots in force, by (valid_from, snapshot_id).
            ladder: the rules.
        """
        self._lake = lake
        self._pins = pins
        self._ladder = ladder
        self._read_snapshots: Written = {}
        self._read: TopologyFrames | None = None
        self._compared: dict[frozenset[tuple[str, ...]], Differences] = {}
        self._same: dict[tuple[str, str], bool] = {}
        self._planned: set[int] = set()
        self.lines = Lines(lake, pins)

    def make(self, requests: Mapping[int, Request]) -> None:
        """Plan those requests, by plan_id, that have no plan yet.

        Raises:
            LakeStateError: another request has the plan_id of one of them.
        """
        new = self._unplanned(requests)
        self._make_resets(requests.values())
        if not self._reuse(new):
            self._make_heads(new)
        if self.lines.by_head:
            self._make_variants(requests)

    def make_in_parts(self, requests: Mapping[int, Request]) -> None:
        """As `make`, within bounded memory; those of an earlier call are not looked up again."""
        new = [x for x in requests if x not in self._planned]
        for at in range(0, len(new), _PLANNED_AT_ONCE):
            self.make({x: requests[x] for x in new[at : at + _PLANNED_AT_ONCE]})
        self._planned.update(new)

    def _unplanned(self, requests: Mapping[int, Request]) -> dict[int, Request]:
        """Those that have no plan yet.

        Raises:
            LakeStateError: another request has the plan_id of one of them.
        """
        names = (c.PLAN_ID, *REQUEST)
        known = self._lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, [*requests], names=names)
        new = dict(requests)
        for plan_id, *request in zip(*(known[x].to_pylist() for x in names), strict=True):
            new.pop(plan_id, None)
            if requests[plan_id] != tuple(request):
                raise shared_id(plan_id)
        return new

    def _reuse(self, new: Mapping[int, Request]) -> bool:
        """Copy the previous snapshot's plans if nothing changed, and return whether that was done.

        Planning has mostly fixed costs, so copying only some of the plans would gain little.
        """
        lake, snapshots = self._lake, {x.snapshot_id for x in new.values()}
        if len(snapshots) != 1 or len(new) > _PLANNED_AT_ONCE or self._ladder.exit_function:
            return False
        (snapshot,) = snapshots
        earlier = dict(neighbours([x.snapshot_id for x in heads_of(self._pins)])).get(snapshot)
        if earlier is None:
            return False
        ids = {spark_hash(x._replace(snapshot_id=earlier)): new_id for new_id, x in new.items()}
        plans = lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, [*ids])
        if sorted(plans[c.PLAN_ID].to_pylist()) != sorted(ids):
            return False
        if not (self._is_same(snapshot, earlier) and has_current_plans(lake, earlier)):
            return False
        candidates = lake.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, [*ids])
        lake.add_rows(ROUTE_CANDIDATES.name, under_new_ids(candidates, ids))
        copies, epochs = under_new_ids(plans, ids), self._epochs(new.values())
        own = [epochs.get((x, snapshot), 0) for x in copies[c.QMGR].to_pylist()]
        for name, cells in ((c.SNAPSHOT_ID, [snapshot] * len(own)), (c.RESET_EPOCH, own)):
            at, column = copies.schema.get_field_index(name), copies.schema.field(name)
            copies = copies.set_column(at, column, pa.array(cells, column.type))
        refuse_changed(lake, self._read_snapshots)
        lake.add_rows(ROUTE_PLANS.name, copies)
        return True

    def _is_same(self, later: str, earlier: str) -> bool:
        """Whether two snapshots have the same content; compared once per run."""
        if (later, earlier) not in self._same:
            topology = self.topology([earlier, later])
            self._same[later, earlier] = is_same_content(topology, earlier, later)
        return self._same[later, earlier]

    def _rows(self, requests: Mapping[int, Request]) -> DataFrame:
        rows = ((x, *y) for x, y in requests.items())
        return frame_from_rows(self._lake.spark, rows, REQUESTS)

    def _make_variants(self, requests: Mapping[int, Request]) -> None:
        """Plan what requests lead to where statuses change along a line."""
        ends = ends_of(self._lake, requests)
        steps = {x.to: x for x in self.lines.steps(requests, ends)}
        new = self._unplanned({x: step.request for x, step in steps.items() if x not in requests})
        if not new:
            return
        wanted = [steps[x] for x in new]
        bases = {x.plan_id: requests[x.plan_id] for x in wanted}
        keep = fitting(len(new))
        topology = self.topology(sorted({x.snapshot_id for x in bases.values()}))
        types = {x.object_type for x in bases.values()}
        base_plans = unjudged(self._rows(bases), topology, self._ladder, keep, types)
        plans = judged_by(self._ladder, after_steps(base_plans, wanted, keep), keep)
        self._write(plans, new.values(), keep)

    def _make_heads(self, new: Mapping[int, Request]) -> None:
        """Plan requests that have no plan, each in its own snapshot."""
        if not new:
            return
        topology = self.topology(sorted({x.snapshot_id for x in new.values()}))
        keep, types = topology.keep(len(new)), {x.object_type for x in new.values()}
        rows = self._rows(new)
        if len(new) >= _PLANNED_AT_ONCE:
            rows = checkpoint(rows)  # otherwise every query of the planning holds all the rows
        with topology.planning(len(new)):
            self._write(make_plans(rows, topology, self._ladder, keep, types), new.values(), keep)

    def _write(self, planned: Plans, requests: Iterable[Request], keep: Materialize) -> None:
        """Append plans, after their candidates."""
        self._lake.add_rows(ROUTE_CANDIDATES.name, planned.candidates)
        plans = keep(self._with_epochs(planned.plans, requests))
        refuse_changed(self._lake, self._read_snapshots)
        self._lake.add_rows(ROUTE_PLANS.name, plans)

    def topology(self, snapshot_ids: Sequence[str]) -> TopologyFrames:
        """The topology of these snapshots, read once per run; it is small beside messages.

        Raises:
            LakeStateError: it has a key more than once.
        """
        if self._read is None or not set(snapshot_ids) <= self._read_snapshots.keys():
            self._read_snapshots = as_written(self._lake, snapshot_ids) | self._read_snapshots
            self._read = consistent_topology(self._lake, sorted(self._read_snapshots), checkpoint)
        return self._read

    def _make_resets(self, requests: Iterable[Request]) -> None:
        """Find out, for queue managers that send, which snapshots reset their history.

        Only of those that their messages have come to (P21): a later one may still be changed.
        """
        at = self._position
        reached: dict[str, int] = {}
        for x in requests:
            reached[x.qmgr] = max(reached.get(x.qmgr, 0), at.get(x.snapshot_id, 0))
        may_reset = {
            head: [x for x in line.may_reset() if x[0] in reached]
            for head, line in self.lines.by_head.items()
        }
        if later := [x[1] for may in may_reset.values() for x in may]:
            known = recorded(self._lake, later)
            for head, may in may_reset.items():
                self._make_resets_along(head, [x for x in may if x[:3] not in known])
        neighbouring = self._judged_here
        counts = {
            x: bisect_right(neighbouring, y, key=lambda z: at[z[0]]) for x, y in reached.items()
        }
        new = unrecorded(self._lake, neighbouring, counts)
        if not new:
            return
        if len({x[1:] for x in new}) == 1 and self._is_same(*new[0][1:]):
            unchanged = self._lake.arrow_rows(SNAPSHOT_RESETS.name, ((*x, False) for x in new))
            refuse_changed(self._lake, self._read_snapshots)
            self._lake.add_rows(SNAPSHOT_RESETS.name, unchanged)
            return
        keep = fitting(len(new))
        pairs = frame_from_rows(self._lake.spark, new, _VIEWED_PAIRS)
        differences = self._differences({(x, y) for _, x, y in new}, keep)
        with differences.topology.planning(len(new)):
            rows = resets(pairs, differences, keep)
        refuse_changed(self._lake, self._read_snapshots)
        self._lake.add_rows(SNAPSHOT_RESETS.name, keep(rows))

    def _make_resets_along(
        self, head: str, may: Sequence[tuple[str, str, str, frozenset[End]]]
    ) -> None:
        """Find out the same along a line: a channel that is seen becomes available.

        Pairs at which no channel does are not written down.
        """
        if not may:
            return
        senders = frame_from_rows(
            self._lake.spark,
            sorted({(head, x[0]) for x in may}),
            f"{c.SNAPSHOT_ID} string, {VIEWER} string",
        )
        topology = self.topology([head])
        seen = channels_in_view(checkpoint(viewers(senders, topology)), topology)
        rows = seen.where(in_clusters(c.CLUSTER)).select(VIEWER, c.QMGR, c.CHANNEL).distinct()
        visible = {(x[0], (x[1], x[2])) for x in rows.collect()}
        judged = [
            (qmgr, later, earlier, any((qmgr, x) in visible for x in ends))
            for qmgr, later, earlier, ends in may
        ]
        refuse_changed(self._lake, self._read_snapshots)
        self._lake.add_rows(
            SNAPSHOT_RESETS.name, self._lake.arrow_rows(SNAPSHOT_RESETS.name, judged)
        )

    def _with_epochs(self, plans: DataFrame, requests: Iterable[Request]) -> DataFrame:
        """Add `reset_epoch`: resets of the queue manager up to the plan's snapshot."""
        rows = [(*x, y) for x, y in self._epochs(requests).items()]
        if not rows:
            return plans.withColumn(c.RESET_EPOCH, F.lit(0).cast("bigint"))
        epochs = F.broadcast(frame_from_rows(self._lake.spark, rows, _EPOCHS))
        return plans.join(epochs, [c.QMGR, c.SNAPSHOT_ID], "left").fillna({c.RESET_EPOCH: 0})

    def _epochs(self, requests: Iterable[Request]) -> dict[tuple[str, str], int]:
        """Count the resets up to each (qmgr, snapshot_id), for queue managers that have any."""
        known, at = resets_among(self._lake, self._neighbours), self._position
        places = {qmgr: sorted(at[x] for x in names) for qmgr, names in known.items()}
        return {
            (qmgr, snapshot_id): bisect_right(places[qmgr], at.get(snapshot_id, -1))
            for qmgr, snapshot_id in {(x.qmgr, x.snapshot_id) for x in requests}
            if qmgr in places
        }

    def _differences(self, pairs: Collection[tuple[str, ...]], keep: Materialize) -> Differences:
        """What differs between neighbouring snapshots, worked out once per run."""
        wanted = frozenset(pairs)
        if wanted not in self._compared:
            topology = self.topology(sorted({x for pair in wanted for x in pair}))
            rows = pair_rows(self._lake.spark, wanted)
            self._compared[wanted] = Differences(rows, topology, keep)
        return self._compared[wanted]

    @cached_property
    def _neighbours(self) -> list[tuple[str, str]]:
        """Each snapshot with the one before it."""
        return neighbours([pin.snapshot_id for pin in self._pins])

    @cached_property
    def _judged_here(self) -> list[tuple[str, str]]:
        """As `_neighbours`, of the heads of lines alone."""
        return [x for x in self._neighbours if x[0] not in self.lines.heads]

    @cached_property
    def _position(self) -> dict[str, int]:
        return {pin.snapshot_id: at for at, pin in enumerate(self._pins)}


def shared_id(plan_id: int) -> LakeStateError:
    """Two requests have one id."""
    return LakeStateError(
        f"internal error: two different kinds of put share plan_id {plan_id}. Please report this "
        "as a bug"
    )


def by_plan_id(pairs: Iterable[tuple[int, Request]]) -> dict[int, Request]:
    """Requests by plan_id, of pairs that may come twice.

    Raises:
        LakeStateError: two of them have one id.
    """
    requests: dict[int, Request] = {}
    for plan_id, request in pairs:
        if requests.setdefault(plan_id, request) != request:
            raise shared_id(plan_id)
    return requests


def requests_in(rows: DataFrame) -> dict[int, Request]:
    """Requests by plan_id, of rows (plan_id, *REQUEST)."""
    table = to_arrow(rows)
    columns = (table[x].to_pylist() for x in REQUEST)
    requests = (Request(*x) for x in zip(*columns, strict=True))
    return by_plan_id(zip(table[c.PLAN_ID].to_pylist(), requests, strict=True))


def after_steps(bases: DraftPlans, steps: Sequence[PlanStep], keep: Materialize) -> DraftPlans:
    """Return one draft for each step, with the step's snapshot and channel statuses."""
    spark = bases.plans.sparkSession
    rows = [(x.plan_id, x.to, x.request.snapshot_id) for x in steps]
    variants = frame_from_rows(spark, rows, f"{VARIANTS}, {c.SNAPSHOT_ID} string")
    cells = [(x.to, *end, status) for x in steps for end, status in x.statuses]
    variants = broadcast_if_small(variants, keep)
    statuses = broadcast_if_small(frame_from_rows(spark, cells, STATUS_EDITS), keep)
    plans = copied(bases.plans.drop(c.SNAPSHOT_ID), variants)
    return replace(
        bases,
        plans=plans,
        candidates=patched(bases.candidates.drop(c.SNAPSHOT_ID), variants, statuses),
    )
