"""Create missing plans, or reuse those of an earlier snapshot."""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from functools import cached_property, reduce
from itertools import pairwise
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError, OtherWriterError
from clwl_spark.mq import vocabulary as v
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.planning.plan_ids import REQUESTS, spark_hash
from clwl_spark.planning.plans import (
    STATUS_EDITS,
    VARIANTS,
    DraftPlans,
    Plans,
    RuleSet,
    copied,
    judged_by,
    make_plans,
    patched,
    unjudged,
)
from clwl_spark.snapshots.catalog import SnapshotRef, heads_of
from clwl_spark.snapshots.history_resets import (
    AVAILABLE,
    Differences,
    neighbours,
    pair_rows,
    recorded,
    resets,
    resets_among,
    unrecorded,
)
from clwl_spark.snapshots.snapshot import consistent_topology
from clwl_spark.snapshots.table_source import TableSource, WritableSource
from clwl_spark.snapshots.views import (
    VIEWER,
    TopologyFrames,
    channels_in_view,
    in_clusters,
    viewers,
)
from clwl_spark.spark.frames import frame_from_rows, rows_at_hand, to_arrow
from clwl_spark.spark.materialize import Materialize, broadcast_if_small, checkpoint, fitting
from clwl_spark.tables import (
    CHANNEL_STATUS,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    RUNS,
    SNAPSHOT_CHANGES,
    SNAPSHOT_RESETS,
    SNAPSHOTS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.topology import ROW_KEY, ROW_VALUES, parsed_row
from clwl_spark.version import __version__

# MERGED same_content:
# Reuse plans for a snapshot whose content equals that of an earlier one, as most daily ones do.


def has_current_plans(lake: TableSource, snapshot_id: str) -> bool:
    """Whether every run since the snapshot was written used this release's rules and no exit."""
    heads = lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, [snapshot_id])
    if not heads or (written := heads[0][c.LOADED_AT]) is None:
        return False
    names = ("finished_at", "versions", "exit_function")
    runs = lake.in_memory(RUNS.name, names=names)
    since = runs.filter(pc.greater_equal(runs["finished_at"], written).fill_null(True))
    return all(
        not x["exit_function"] and ("clwl-spark", __version__) in (x["versions"] or ())
        for x in since.to_pylist()
    )


def is_same_content(topology: TopologyFrames, one: str, other: str) -> bool:
    """Whether planning sees the same rows in two snapshots. No key may be repeated in either."""
    queries = []
    for frame in (getattr(topology, x.name) for x in fields(topology)):
        content = [x for x in frame.columns if x != c.SNAPSHOT_ID]
        if (rows := rows_at_hand(frame)) is None:
            both = frame.where(F.col(c.SNAPSHOT_ID).isin(one, other))
            queries.append(both.groupBy(*content).count().where("count != 2").select("count"))
            continue
        rows = rows.filter(pc.field(c.SNAPSHOT_ID).isin([one, other]))
        if 2 * rows.group_by(content).aggregate([]).num_rows != rows.num_rows:
            return False
    return not queries or not reduce(DataFrame.union, queries).count()


def under_new_ids(rows: pa.Table, new_ids: Mapping[int, int]) -> pa.Table:
    """Return rows of plans or candidates with each plan_id replaced."""
    places = pc.index_in(rows[c.PLAN_ID], pa.array(new_ids.keys(), pa.int64()))
    ids = pa.array(new_ids.values(), pa.int64()).take(places)
    return rows.set_column(rows.schema.get_field_index(c.PLAN_ID), c.PLAN_ID, ids)


# MERGED snapshot_guard:
# Until a snapshot has plans anybody may change it, also while its first ones are made.


Written = dict[str, dict[str, Any]]
"""By snapshot, when it was written and whether that goes on; nothing of one that is not there."""


def as_written(lake: TableSource, snapshot_ids: Iterable[str]) -> Written:
    """What table `snapshots` says of some now."""
    names = (c.SNAPSHOT_ID, c.LOADED_AT, c.BEING_WRITTEN)
    wanted = [*snapshot_ids]
    found = lake.in_memory(SNAPSHOTS.name, c.SNAPSHOT_ID, wanted, names=names)
    rows = {x[c.SNAPSHOT_ID]: x for x in found.to_pylist()}
    return {x: rows.get(x, {}) for x in wanted}


def refuse_changed(lake: TableSource, read: Written) -> None:
    """Refuse to write what comes of snapshots that are not as they were read: it stays for good.

    Raises:
        OtherWriterError: one was changed meanwhile, or is being written.
    """
    now = as_written(lake, read)
    for name, then in read.items():
        if now[name] != then or then.get(c.BEING_WRITTEN):
            raise OtherWriterError(
                f"snapshot '{name}' of {lake.root} was being written by another process while "
                "clwl calculated routes from it. Nothing is lost; run the command again when "
                "that process has finished"
            )


# MERGED lines:
# Plans along a line of snapshots that differ in the status of channels alone.
#
# All messages of a line ask for the plans of its first snapshot, the head. Where the status of a
# channel changes that a plan looks at, another plan takes its place from then on: that of the first
# snapshot of the line in which these channels had these statuses. Plans that no change touches are
# those of the head all along.
#
# Source: SEMANTICS 3 (status), 4 (rules 8 to 11), C1 (resets).


End = tuple[str, str]
"""(queue manager, channel): what a status is of, as another one sees it."""
_COLUMNS: Final = (c.SNAPSHOT_ID, c.QMGR, c.CHANNEL, c.CHLTYPE, c.REMOTE_QMGR, c.STATUS)
_WORST: Final = max(v.STATUS_TIERS.values())


class PlanStep(NamedTuple):
    """From when on another plan takes a plan's place.

    Attributes:
        plan_id: of the request in the head.
        since: microsecond from which on.
        request: in the snapshot whose plan it is then.
        statuses: of the channels that the plan looks at and that ever change.
    """

    plan_id: int
    since: int
    request: Request
    statuses: tuple[tuple[End, str], ...]

    @property
    def to(self) -> int:
        """The plan's id that it is then."""
        return spark_hash(self.request)


@dataclass(frozen=True, slots=True)
class PlanLine:
    """A head, and the snapshots that continue it.

    Attributes:
        pins: the head first.
        statuses: by queue manager that sees it and end, (place among the pins, status from there
            on), the head's first; only of those that change.
    """

    pins: tuple[SnapshotRef, ...]
    statuses: Mapping[str, Mapping[End, Sequence[tuple[int, str]]]]

    def steps(self, plan_id: int, request: Request, ends: Iterable[End]) -> Iterator[PlanStep]:
        """When the plan of a request in the head is another one.

        Args:
            plan_id: its id.
            request: it.
            ends: of the plan's candidates.
        """
        seen = self.statuses.get(request.qmgr, {})
        known = {x: seen[x] for x in sorted(set(ends)) if x in seen}
        changes: dict[int, list[tuple[End, str]]] = defaultdict(list)
        for end, statuses in known.items():
            for place, status in statuses[1:]:
                changes[place].append((end, status))
        state = {end: statuses[0][1] for end, statuses in known.items()}
        first = {tuple(state.items()): 0}
        current = 0
        for place in sorted(changes):
            state |= changes[place]
            now = tuple(state.items())
            origin = first.setdefault(now, place)
            if origin != current:
                named = request._replace(snapshot_id=self.pins[origin].snapshot_id)
                yield PlanStep(plan_id, self.pins[place].valid_from, named, now)
                current = origin

    def may_reset(self) -> Iterator[tuple[str, str, str, frozenset[End]]]:
        """(queue manager, snapshot, the one before, ends that become available there)."""
        recovered: dict[tuple[str, int], set[End]] = defaultdict(set)
        for qmgr, ends in self.statuses.items():
            for end, statuses in ends.items():
                for (_, before), (place, now) in pairwise(statuses):
                    if tier(now) == AVAILABLE != tier(before):
                        recovered[qmgr, place].add(end)
        for (qmgr, place), ends_then in sorted(recovered.items()):
            names = (self.pins[place].snapshot_id, self.pins[place - 1].snapshot_id)
            yield qmgr, *names, frozenset(ends_then)


@dataclass(frozen=True)
class Lines:
    """The lines among the snapshots of a run.

    Attributes:
        lake: where they are.
        pins: the run's.
    """

    lake: TableSource
    pins: Sequence[SnapshotRef]

    @cached_property
    def heads(self) -> dict[str, str]:
        """The head of each snapshot that continues one."""
        heads: dict[str, str] = {}
        head = ""
        for pin in self.pins:
            if pin.continues:
                heads[pin.snapshot_id] = head
            else:
                head = pin.snapshot_id
        return heads

    @cached_property
    def by_head(self) -> dict[str, PlanLine]:
        """The lines of more than one snapshot."""
        heads = self.heads
        if not heads:
            return {}
        pins: dict[str, list[SnapshotRef]] = defaultdict(list)
        for pin in self.pins:
            pins[heads.get(pin.snapshot_id, pin.snapshot_id)].append(pin)
        changed = self._changed()
        head_rows = self._of_heads(
            {(x[c.QMGR], x[c.CHANNEL]) for rows in changed.values() for x in rows}
        )
        return {
            head: PlanLine(tuple(line), _statuses(line, head_rows.get(head, ()), changed))
            for head, line in pins.items()
            if len(line) > 1
        }

    def steps(
        self, requests: Mapping[int, Request], ends: Mapping[int, Collection[End]]
    ) -> list[PlanStep]:
        """When the plans of requests in heads are others, in the order of the plans and of time.

        Args:
            requests: by plan_id; those of other snapshots than heads are passed over.
            ends: of the candidates of each plan.
        """
        return [
            step
            for plan_id, request in requests.items()
            if (line := self.by_head.get(str(request.snapshot_id))) is not None
            for step in line.steps(plan_id, request, ends.get(plan_id, ()))
        ]

    def _changed(self) -> dict[str, list[dict[str, Any]]]:
        """The rows of `channel_status` that change, by snapshot; `gone` where one is removed."""
        rows = self.lake.in_memory(SNAPSHOT_CHANGES.name, c.SNAPSHOT_ID, [*self.heads])
        by_snapshot: dict[str, list[dict[str, Any]]] = defaultdict(list)
        for row in rows.to_pylist():
            values = parsed_row(CHANNEL_STATUS, row[ROW_KEY], row[ROW_VALUES])
            by_snapshot[row[c.SNAPSHOT_ID]].append({**values, "gone": row[ROW_VALUES] is None})
        return by_snapshot

    def _of_heads(self, channels: Collection[tuple[str, str]]) -> dict[str, list[dict[str, Any]]]:
        """The rows that heads have of some channels, (qmgr, channel), by snapshot."""
        heads = [*dict.fromkeys(self.heads.values())]
        wanted = frame_from_rows(
            self.lake.spark, sorted(channels), f"{c.QMGR} string, {c.CHANNEL} string"
        )
        rows = self.lake.read_or_empty(CHANNEL_STATUS.name, c.SNAPSHOT_ID, heads)
        of_these = rows.join(F.broadcast(wanted), [c.QMGR, c.CHANNEL], "left_semi")
        by_snapshot: dict[str, list[dict[str, Any]]] = defaultdict(list)
        for row in of_these.select(*_COLUMNS).toArrow().to_pylist():
            by_snapshot[row[c.SNAPSHOT_ID]].append(row)
        return by_snapshot


def ends_of(lake: TableSource, plan_ids: Iterable[int]) -> dict[int, set[End]]:
    """The ends of the candidates of plans, by plan_id."""
    names = (c.PLAN_ID, c.DEST_QMGR, c.CHANNEL)
    rows = lake.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, [*plan_ids], names=names)
    ends: dict[int, set[End]] = defaultdict(set)
    for plan_id, *end in zip(*(rows[x].to_pylist() for x in names), strict=True):
        ends[plan_id].add((end[0], end[1]))
    return ends


def tier(status: str) -> int:
    """The tier of a status, 1 = best. Source: SEMANTICS 3."""
    return v.STATUS_TIERS.get(status, _WORST)


def _statuses(
    pins: Sequence[SnapshotRef],
    head_rows: Iterable[Mapping[str, Any]],
    changed: Mapping[str, Sequence[Mapping[str, Any]]],
) -> dict[str, dict[End, list[tuple[int, str]]]]:
    """`PlanLine.statuses`, of the head's rows and of those that change."""
    instances: dict[tuple[str, End], dict[tuple[str, str], str]] = defaultdict(dict)
    for row in head_rows:
        _put(instances, row)
    ends = {end for pin in pins for row in changed.get(pin.snapshot_id, ()) for end in _end(row)}
    timelines: dict[tuple[str, End], list[tuple[int, str]]] = {
        x: [(0, _best_status(instances[x]))] for x in sorted(ends)
    }
    for place, pin in enumerate(pins[1:], 1):
        touched = set()
        for row in changed.get(pin.snapshot_id, ()):
            _put(instances, row)
            touched |= {*_end(row)}
        for x in touched:
            now = _best_status(instances[x])
            if now != timelines[x][-1][1]:
                timelines[x].append((place, now))
    by_qmgr: dict[str, dict[End, list[tuple[int, str]]]] = defaultdict(dict)
    for (qmgr, end), statuses in timelines.items():
        if len(statuses) > 1:
            by_qmgr[qmgr][end] = statuses
    return by_qmgr


def _end(row: Mapping[str, Any]) -> Iterator[tuple[str, End]]:
    """What a row is the status of: (who sees it, end).

    A sender to its own queue manager is of none.
    """
    is_sender = row[c.CHLTYPE] == v.ChannelType.CLUSSDR.value
    if not is_sender:
        yield row[c.QMGR], (row[c.QMGR], row[c.CHANNEL])
    elif row[c.REMOTE_QMGR] != row[c.QMGR]:
        yield row[c.QMGR], (row[c.REMOTE_QMGR], row[c.CHANNEL])


def _put(
    instances: dict[tuple[str, End], dict[tuple[str, str], str]], row: Mapping[str, Any]
) -> None:
    for x in _end(row):
        key = (row[c.CHLTYPE], row[c.REMOTE_QMGR])
        if row.get("gone"):
            instances[x].pop(key, None)
        else:
            instances[x][key] = row[c.STATUS] or v.DEFAULT_STATUS


def _best_status(instances: Mapping[tuple[str, str], str]) -> str:
    """The status of a channel with these instances: the best, and of equal ones the first word."""
    best = min(((tier(x), x) for x in instances.values()), default=(0, v.DEFAULT_STATUS))
    return str(best[1])


# MERGED plan_maker:
# Plans in the lake: those that are missing are made, or copied from the snapshot before.
#
# Source: SEMANTICS 2 to 4 (plans), C1 (resets).


_PLANNED_AT_ONCE: Final = 100_000
"""Requests; plans do not know of one another, and more at once take more memory."""
_VIEWED_PAIRS: Final = f"{VIEWER} string, {c.SNAPSHOT_ID} string, {c.PREVIOUS_ID} string"
_EPOCHS: Final = f"{c.QMGR} string, {c.SNAPSHOT_ID} string, {c.RESET_EPOCH} bigint"


class PlanMaker:
    """Makes the plans that the lake lacks, with what they need of the topology read once."""

    def __init__(self, lake: WritableSource, pins: Sequence[SnapshotRef], ladder: RuleSet) -> None:
        """Plan into `lake`.

        Args:
            lake: the lake.
            pins: the snapshots in force, by (valid_from, snapshot_id).
            ladder: the rules.
        """
        self._source = lake
        self._refs = pins
        self._rule_set = ladder
        self._versions: Written = {}
        self._topology: TopologyFrames | None = None
        self._differences_cache: dict[frozenset[tuple[str, ...]], Differences] = {}
        self._same_content: dict[tuple[str, str], bool] = {}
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
        known = self._source.in_memory(ROUTE_PLANS.name, c.PLAN_ID, [*requests], names=names)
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
        lake, snapshots = self._source, {x.snapshot_id for x in new.values()}
        if len(snapshots) != 1 or len(new) > _PLANNED_AT_ONCE or self._rule_set.exit_function:
            return False
        (snapshot,) = snapshots
        earlier = dict(neighbours([x.snapshot_id for x in heads_of(self._refs)])).get(snapshot)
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
        refuse_changed(lake, self._versions)
        lake.add_rows(ROUTE_PLANS.name, copies)
        return True

    def _is_same(self, later: str, earlier: str) -> bool:
        """Whether two snapshots have the same content; compared once per run."""
        if (later, earlier) not in self._same_content:
            topology = self.topology([earlier, later])
            self._same_content[later, earlier] = is_same_content(topology, earlier, later)
        return self._same_content[later, earlier]

    def _rows(self, requests: Mapping[int, Request]) -> DataFrame:
        rows = ((x, *y) for x, y in requests.items())
        return frame_from_rows(self._source.spark, rows, REQUESTS)

    def _make_variants(self, requests: Mapping[int, Request]) -> None:
        """Plan what requests lead to where statuses change along a line."""
        ends = ends_of(self._source, requests)
        steps = {x.to: x for x in self.lines.steps(requests, ends)}
        new = self._unplanned({x: step.request for x, step in steps.items() if x not in requests})
        if not new:
            return
        wanted = [steps[x] for x in new]
        bases = {x.plan_id: requests[x.plan_id] for x in wanted}
        keep = fitting(len(new))
        topology = self.topology(sorted({x.snapshot_id for x in bases.values()}))
        types = {x.object_type for x in bases.values()}
        base_plans = unjudged(self._rows(bases), topology, self._rule_set, keep, types)
        plans = judged_by(self._rule_set, after_steps(base_plans, wanted, keep), keep)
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
            self._write(make_plans(rows, topology, self._rule_set, keep, types), new.values(), keep)

    def _write(self, planned: Plans, requests: Iterable[Request], keep: Materialize) -> None:
        """Append plans, after their candidates."""
        self._source.add_rows(ROUTE_CANDIDATES.name, planned.candidates)
        plans = keep(self._with_epochs(planned.plans, requests))
        refuse_changed(self._source, self._versions)
        self._source.add_rows(ROUTE_PLANS.name, plans)

    def topology(self, snapshot_ids: Sequence[str]) -> TopologyFrames:
        """The topology of these snapshots, read once per run; it is small beside messages.

        Raises:
            LakeStateError: it has a key more than once.
        """
        if self._topology is None or not set(snapshot_ids) <= self._versions.keys():
            self._versions = as_written(self._source, snapshot_ids) | self._versions
            self._topology = consistent_topology(self._source, sorted(self._versions), checkpoint)
        return self._topology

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
            known = recorded(self._source, later)
            for head, may in may_reset.items():
                self._make_resets_along(head, [x for x in may if x[:3] not in known])
        neighbouring = self._judged_here
        counts = {
            x: bisect_right(neighbouring, y, key=lambda z: at[z[0]]) for x, y in reached.items()
        }
        new = unrecorded(self._source, neighbouring, counts)
        if not new:
            return
        if len({x[1:] for x in new}) == 1 and self._is_same(*new[0][1:]):
            unchanged = self._source.arrow_rows(SNAPSHOT_RESETS.name, ((*x, False) for x in new))
            refuse_changed(self._source, self._versions)
            self._source.add_rows(SNAPSHOT_RESETS.name, unchanged)
            return
        keep = fitting(len(new))
        pairs = frame_from_rows(self._source.spark, new, _VIEWED_PAIRS)
        differences = self._differences({(x, y) for _, x, y in new}, keep)
        with differences.topology.planning(len(new)):
            rows = resets(pairs, differences, keep)
        refuse_changed(self._source, self._versions)
        self._source.add_rows(SNAPSHOT_RESETS.name, keep(rows))

    def _make_resets_along(
        self, head: str, may: Sequence[tuple[str, str, str, frozenset[End]]]
    ) -> None:
        """Find out the same along a line: a channel that is seen becomes available.

        Pairs at which no channel does are not written down.
        """
        if not may:
            return
        senders = frame_from_rows(
            self._source.spark,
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
        refuse_changed(self._source, self._versions)
        self._source.add_rows(
            SNAPSHOT_RESETS.name, self._source.arrow_rows(SNAPSHOT_RESETS.name, judged)
        )

    def _with_epochs(self, plans: DataFrame, requests: Iterable[Request]) -> DataFrame:
        """Add `reset_epoch`: resets of the queue manager up to the plan's snapshot."""
        rows = [(*x, y) for x, y in self._epochs(requests).items()]
        if not rows:
            return plans.withColumn(c.RESET_EPOCH, F.lit(0).cast("bigint"))
        epochs = F.broadcast(frame_from_rows(self._source.spark, rows, _EPOCHS))
        return plans.join(epochs, [c.QMGR, c.SNAPSHOT_ID], "left").fillna({c.RESET_EPOCH: 0})

    def _epochs(self, requests: Iterable[Request]) -> dict[tuple[str, str], int]:
        """Count the resets up to each (qmgr, snapshot_id), for queue managers that have any."""
        known, at = resets_among(self._source, self._neighbours), self._position
        places = {qmgr: sorted(at[x] for x in names) for qmgr, names in known.items()}
        return {
            (qmgr, snapshot_id): bisect_right(places[qmgr], at.get(snapshot_id, -1))
            for qmgr, snapshot_id in {(x.qmgr, x.snapshot_id) for x in requests}
            if qmgr in places
        }

    def _differences(self, pairs: Collection[tuple[str, ...]], keep: Materialize) -> Differences:
        """What differs between neighbouring snapshots, worked out once per run."""
        wanted = frozenset(pairs)
        if wanted not in self._differences_cache:
            topology = self.topology(sorted({x for pair in wanted for x in pair}))
            rows = pair_rows(self._source.spark, wanted)
            self._differences_cache[wanted] = Differences(rows, topology, keep)
        return self._differences_cache[wanted]

    @cached_property
    def _neighbours(self) -> list[tuple[str, str]]:
        """Each snapshot with the one before it."""
        return neighbours([pin.snapshot_id for pin in self._refs])

    @cached_property
    def _judged_here(self) -> list[tuple[str, str]]:
        """As `_neighbours`, of the heads of lines alone."""
        return [x for x in self._neighbours if x[0] not in self.lines.heads]

    @cached_property
    def _position(self) -> dict[str, int]:
        return {pin.snapshot_id: at for at, pin in enumerate(self._refs)}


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
