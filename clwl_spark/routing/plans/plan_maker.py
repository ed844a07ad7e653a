"""Create missing plans, or reuse those of an earlier snapshot with the same content.

A *timeline* is a series of snapshots that differ only in channel status. All its messages request
the plans of its first snapshot, the *head*. When a channel of a plan changes status, another plan
replaces it: that of the timeline's first snapshot in which its channels had those statuses.

Source: SEMANTICS 2 to 4 (plans, status, rules 8 to 11), C1 (resets).
"""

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
    Planner,
    Plans,
    RuleSet,
    copy_for_variants,
    patch_candidates,
)
from clwl_spark.snapshots.catalog import SnapshotRef, timeline_starts
from clwl_spark.snapshots.history_resets import (
    AVAILABLE_TIER,
    SnapshotDifferences,
    consecutive_pairs,
    find_resets,
    missing_reset_rows,
    pair_rows,
    read_resets,
    stored_reset_keys,
)
from clwl_spark.snapshots.snapshot import read_checked_topology
from clwl_spark.snapshots.table_source import TableSource, WritableSource
from clwl_spark.snapshots.views import (
    VIEWER,
    TopologyFrames,
    channels_in_view,
    describe_viewers,
    in_clusters,
)
from clwl_spark.spark.frames import frame_from_rows, rows_at_hand
from clwl_spark.spark.materialize import (
    Materialize,
    broadcast_if_small,
    checkpoint,
    materializer_for,
)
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
from clwl_spark.tables.runs import DYNAMIC_PREFIXES
from clwl_spark.tables.topology import ROW_KEY, ROW_VALUES, parse_changed_row
from clwl_spark.version import __version__


def has_current_plans(source: TableSource, snapshot_id: str, prefixes: Sequence[str]) -> bool:
    """Whether this release made a snapshot's plans, with these dynamic prefixes and no exit."""
    heads = source.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, [snapshot_id])
    if not heads or (written := heads[0][c.LOADED_AT]) is None:
        return False
    names = ("finished_at", "versions", "exit_function", DYNAMIC_PREFIXES)
    runs = source.in_memory(RUNS.name, names=names)
    since = runs.filter(pc.greater_equal(runs["finished_at"], written).fill_null(True))
    return all(
        not x["exit_function"]
        and x[DYNAMIC_PREFIXES] == [*prefixes]
        and ("clwl-spark", __version__) in (x["versions"] or ())
        for x in since.to_pylist()
    )


def is_same_content(topology: TopologyFrames, one: str, other: str) -> bool:
    """Whether two snapshots have the same topology rows. No key may be repeated in either."""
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


def replace_plan_ids(rows: pa.Table, new_ids: Mapping[int, int]) -> pa.Table:
    """Return an Arrow table of puts' routes with each `plan_id` replaced as `new_ids` maps it."""
    indexes = pc.index_in(rows[c.PLAN_ID], pa.array(new_ids.keys(), pa.int64()))
    ids = pa.array(new_ids.values(), pa.int64()).take(indexes)
    return rows.set_column(rows.schema.get_field_index(c.PLAN_ID), c.PLAN_ID, ids)


SnapshotVersions = dict[str, dict[str, Any]]
"""When each snapshot was written, and whether that is in progress; empty if it does not exist."""


def read_versions(source: TableSource, snapshot_ids: Iterable[str]) -> SnapshotVersions:
    """Read when each snapshot was last written, to detect a concurrent change later."""
    names = (c.SNAPSHOT_ID, c.LOADED_AT, c.BEING_WRITTEN)
    ids = [*snapshot_ids]
    found = source.in_memory(SNAPSHOTS.name, c.SNAPSHOT_ID, ids, names=names)
    rows = {x[c.SNAPSHOT_ID]: x for x in found.to_pylist()}
    return {x: rows.get(x, {}) for x in ids}


def check_unchanged(source: TableSource, versions: SnapshotVersions) -> None:
    """Raise `OtherWriterError` if a snapshot has changed since it was read, or is being written.

    Anybody may change a snapshot until it has plans, and stored plans are never corrected.
    """
    now = read_versions(source, versions)
    for name, then in versions.items():
        if now[name] != then or then.get(c.BEING_WRITTEN):
            raise OtherWriterError(
                f"snapshot '{name}' of {source.root} was being written by another process while "
                "clwl calculated routes from it. Nothing is lost; run the command again when "
                "that process has finished"
            )


RemoteChannel = tuple[str, str]
"""(queue manager, channel): a CLUSRCVR whose status a sender sees."""
_COLUMNS: Final = (c.SNAPSHOT_ID, c.QMGR, c.CHANNEL, c.CHLTYPE, c.REMOTE_QMGR, c.STATUS)
_WORST: Final = max(v.STATUS_TIERS.values())


class PlanStep(NamedTuple):
    """The time from which another plan replaces a plan of a timeline's head.

    Attributes:
        plan_id: the plan in the head.
        since: in microseconds.
        request: the same request, in the snapshot whose plan applies from then on.
        statuses: of the plan's channels that ever change.
    """

    plan_id: int
    since: int
    request: Request
    statuses: tuple[tuple[RemoteChannel, str], ...]

    @property
    def to(self) -> int:
        """The ID of the set of routes that a put has after a channel status change."""
        return spark_hash(self.request)


@dataclass(frozen=True, slots=True)
class PlanTimeline:
    """A head and the snapshots that continue it, with the channel statuses that change.

    `statuses` maps a sender and a channel to (snapshot index, status from there on), starting with
    the head's status.
    """

    refs: tuple[SnapshotRef, ...]
    statuses: Mapping[str, Mapping[RemoteChannel, Sequence[tuple[int, str]]]]

    def steps(
        self, plan_id: int, request: Request, channels: Iterable[RemoteChannel]
    ) -> Iterator[PlanStep]:
        """Yield each time at which a status change of `channels` alters a put's possible routes."""
        visible = self.statuses.get(request.qmgr, {})
        changing = {x: visible[x] for x in sorted(set(channels)) if x in visible}
        changes: dict[int, list[tuple[RemoteChannel, str]]] = defaultdict(list)
        for channel, statuses in changing.items():
            for index, status in statuses[1:]:
                changes[index].append((channel, status))
        state = {channel: statuses[0][1] for channel, statuses in changing.items()}
        first = {tuple(state.items()): 0}
        current = 0
        for index in sorted(changes):
            state |= changes[index]
            now = tuple(state.items())
            origin = first.setdefault(now, index)
            if origin != current:
                later = request._replace(snapshot_id=self.refs[origin].snapshot_id)
                yield PlanStep(plan_id, self.refs[index].valid_from, later, now)
                current = origin

    def recoveries(self) -> Iterator[tuple[str, str, str, frozenset[RemoteChannel]]]:
        """Yield (qmgr, snapshot, previous snapshot, channels) where cluster channels recover."""
        recovered: dict[tuple[str, int], set[RemoteChannel]] = defaultdict(set)
        for qmgr, channels in self.statuses.items():
            for channel, statuses in channels.items():
                for (_, before), (index, now) in pairwise(statuses):
                    if _status_tier(now) == AVAILABLE_TIER != _status_tier(before):
                        recovered[qmgr, index].add(channel)
        for (qmgr, index), available in sorted(recovered.items()):
            names = (self.refs[index].snapshot_id, self.refs[index - 1].snapshot_id)
            yield qmgr, *names, frozenset(available)


@dataclass(frozen=True)
class PlanTimelines:
    """The timelines among the snapshots of a run."""

    lake: TableSource
    refs: Sequence[SnapshotRef]

    @cached_property
    def heads(self) -> dict[str, str]:
        """Map each snapshot that changes only channel status to the one that it builds on."""
        heads: dict[str, str] = {}
        head = ""
        for ref in self.refs:
            if ref.continues:
                heads[ref.snapshot_id] = head
            else:
                head = ref.snapshot_id
        return heads

    @cached_property
    def by_head(self) -> dict[str, PlanTimeline]:
        """Each series of snapshots that differ only in channel status, by its first snapshot."""
        heads = self.heads
        if not heads:
            return {}
        refs: dict[str, list[SnapshotRef]] = defaultdict(list)
        for ref in self.refs:
            refs[heads.get(ref.snapshot_id, ref.snapshot_id)].append(ref)
        changed = self._status_changes()
        head_rows = self._head_statuses(
            {(x[c.QMGR], x[c.CHANNEL]) for rows in changed.values() for x in rows}
        )
        return {
            head: PlanTimeline(
                tuple(line), _status_timelines(line, head_rows.get(head, ()), changed)
            )
            for head, line in refs.items()
            if len(line) > 1
        }

    def steps(
        self, requests: Mapping[int, Request], channels: Mapping[int, Collection[RemoteChannel]]
    ) -> list[PlanStep]:
        """List the times at which channel status changes alter each put's possible routes.

        Both arguments are keyed by plan_id. A put is skipped unless its snapshot is followed by
        ones that change only channel status.
        """
        return [
            step
            for plan_id, request in requests.items()
            if (line := self.by_head.get(str(request.snapshot_id))) is not None
            for step in line.steps(plan_id, request, channels.get(plan_id, ()))
        ]

    def _status_changes(self) -> dict[str, list[dict[str, Any]]]:
        """Read the `channel_status` rows that each snapshot changes. `gone` marks removed ones."""
        rows = self.lake.in_memory(SNAPSHOT_CHANGES.name, c.SNAPSHOT_ID, [*self.heads])
        by_snapshot: dict[str, list[dict[str, Any]]] = defaultdict(list)
        for row in rows.filter(pc.field(c.TABLE) == CHANNEL_STATUS.name).to_pylist():
            values = parse_changed_row(CHANNEL_STATUS, row[ROW_KEY], row[ROW_VALUES])
            by_snapshot[row[c.SNAPSHOT_ID]].append({**values, "gone": row[ROW_VALUES] is None})
        return by_snapshot

    def _head_statuses(
        self, channels: Collection[tuple[str, str]]
    ) -> dict[str, list[dict[str, Any]]]:
        """Read channels' status rows, by snapshot, from before each series of status changes."""
        if not channels:
            return {}
        heads = [*dict.fromkeys(self.heads.values())]
        keys = frame_from_rows(
            self.lake.spark, sorted(channels), f"{c.QMGR} string, {c.CHANNEL} string"
        )
        rows = self.lake.read_or_empty(CHANNEL_STATUS.name, c.SNAPSHOT_ID, heads)
        matching = rows.join(F.broadcast(keys), [c.QMGR, c.CHANNEL], "left_semi")
        by_snapshot: dict[str, list[dict[str, Any]]] = defaultdict(list)
        for row in matching.select(*_COLUMNS).toArrow().to_pylist():
            by_snapshot[row[c.SNAPSHOT_ID]].append(row)
        return by_snapshot


def candidate_channels(
    source: TableSource, plan_ids: Iterable[int]
) -> dict[int, set[RemoteChannel]]:
    """Read the (dest_qmgr, channel) of each stored put's candidate routes, by plan_id."""
    names = (c.PLAN_ID, c.DEST_QMGR, c.CHANNEL)
    rows = source.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, [*plan_ids], names=names)
    channels: dict[int, set[RemoteChannel]] = defaultdict(set)
    for plan_id, *channel in zip(*(rows[x].to_pylist() for x in names), strict=True):
        channels[plan_id].add((channel[0], channel[1]))
    return channels


def _status_tier(status: str) -> int:
    """Return the tier of a channel status; 1 is the best (SEMANTICS 3)."""
    return v.STATUS_TIERS.get(status, _WORST)


def _status_timelines(
    refs: Sequence[SnapshotRef],
    head_rows: Iterable[Mapping[str, Any]],
    changed: Mapping[str, Sequence[Mapping[str, Any]]],
) -> dict[str, dict[RemoteChannel, list[tuple[int, str]]]]:
    """Return each cluster channel's status over a series of snapshots, if it varies.

    The result is queue manager -> channel -> [(snapshot index, status)].
    """
    instances: dict[tuple[str, RemoteChannel], dict[tuple[str, str], str]] = defaultdict(dict)
    for row in head_rows:
        _apply_status_row(instances, row)
    channels = {
        channel
        for ref in refs
        for row in changed.get(ref.snapshot_id, ())
        for channel in _status_subject(row)
    }
    timelines: dict[tuple[str, RemoteChannel], list[tuple[int, str]]] = {
        x: [(0, _best_status(instances[x]))] for x in sorted(channels)
    }
    for index, ref in enumerate(refs[1:], 1):
        touched = set()
        for row in changed.get(ref.snapshot_id, ()):
            _apply_status_row(instances, row)
            touched |= {*_status_subject(row)}
        for x in touched:
            now = _best_status(instances[x])
            if now != timelines[x][-1][1]:
                timelines[x].append((index, now))
    by_qmgr: dict[str, dict[RemoteChannel, list[tuple[int, str]]]] = defaultdict(dict)
    for (qmgr, channel), statuses in timelines.items():
        if len(statuses) > 1:
            by_qmgr[qmgr][channel] = statuses
    return by_qmgr


def _status_subject(row: Mapping[str, Any]) -> Iterator[tuple[str, RemoteChannel]]:
    """Yield which cluster channel a DISPLAY CHSTATUS row is about, and who reports it.

    The value is (reporting queue manager, (receiving queue manager, channel name)). Nothing is
    yielded for a CLUSSDR to its own queue manager.
    """
    is_sender = row[c.CHLTYPE] == v.ChannelType.CLUSSDR.value
    if not is_sender:
        yield row[c.QMGR], (row[c.QMGR], row[c.CHANNEL])
    elif row[c.REMOTE_QMGR] != row[c.QMGR]:
        yield row[c.QMGR], (row[c.REMOTE_QMGR], row[c.CHANNEL])


def _apply_status_row(
    instances: dict[tuple[str, RemoteChannel], dict[tuple[str, str], str]], row: Mapping[str, Any]
) -> None:
    """Update a dict of channel instances' statuses from one row, which may mark a removal."""
    for x in _status_subject(row):
        key = (row[c.CHLTYPE], row[c.REMOTE_QMGR])
        if row.get("gone"):
            instances[x].pop(key, None)
        else:
            instances[x][key] = row[c.STATUS] or v.DEFAULT_STATUS


def _best_status(instances: Mapping[tuple[str, str], str]) -> str:
    """Return the best status among a channel's instances; ties are broken alphabetically."""
    best = min(((_status_tier(x), x) for x in instances.values()), default=(0, v.DEFAULT_STATUS))
    return str(best[1])


_PLANNED_AT_ONCE: Final = 100_000
"""Requests. Plans are independent of each other, and more at once take more memory."""
_VIEWED_PAIRS: Final = f"{VIEWER} string, {c.SNAPSHOT_ID} string, {c.PREVIOUS_ID} string"
_EPOCHS: Final = f"{c.QMGR} string, {c.SNAPSHOT_ID} string, {c.RESET_EPOCH} bigint"


class PlanMaker:
    """Creates the plans that a source lacks, and reads the topology only once to do so."""

    def __init__(
        self, source: WritableSource, refs: Sequence[SnapshotRef], rule_set: RuleSet
    ) -> None:
        """Plan into `source`. `refs` are the valid snapshots, in order."""
        self._source = source
        self._refs = refs
        self._rule_set = rule_set
        self._versions: SnapshotVersions = {}
        self._topology: TopologyFrames | None = None
        self._differences_cache: dict[frozenset[tuple[str, ...]], SnapshotDifferences] = {}
        self._same_content: dict[tuple[str, str], bool] = {}
        self._planned: set[int] = set()
        self.lines = PlanTimelines(source, refs)

    def make(self, requests: Mapping[int, Request]) -> None:
        """Work out and store the possible routes of the puts that have none stored yet."""
        new = self._unplanned(requests)
        self._record_resets(requests.values())
        if not self._reuse_previous_plans(new):
            self._make_base_plans(new)
        if self.lines.by_head:
            self._make_variants(requests)

    def make_in_parts(self, requests: Mapping[int, Request]) -> None:
        """Work out and store the routes of puts not seen before, in groups to bound memory."""
        new = [x for x in requests if x not in self._planned]
        for at in range(0, len(new), _PLANNED_AT_ONCE):
            self.make({x: requests[x] for x in new[at : at + _PLANNED_AT_ONCE]})
        self._planned.update(new)

    def _unplanned(self, requests: Mapping[int, Request]) -> dict[int, Request]:
        """Return the puts that have no stored routes. Raise `LakeStateError` if IDs collide."""
        names = (c.PLAN_ID, *REQUEST)
        stored = self._source.in_memory(ROUTE_PLANS.name, c.PLAN_ID, [*requests], names=names)
        new = dict(requests)
        for plan_id, *request in zip(*(stored[x].to_pylist() for x in names), strict=True):
            new.pop(plan_id, None)
            if requests[plan_id] != tuple(request):
                raise id_collision_error(plan_id)
        return new

    def _reuse_previous_plans(self, new: Mapping[int, Request]) -> bool:
        """Copy the previous snapshot's stored routes if nothing changed; return whether it did.

        Planning has mostly fixed costs, so copying only some of the plans would gain little.
        """
        source, snapshots = self._source, {x.snapshot_id for x in new.values()}
        if len(snapshots) != 1 or len(new) > _PLANNED_AT_ONCE or self._rule_set.exit_function:
            return False
        (snapshot,) = snapshots
        earlier = dict(consecutive_pairs([x.snapshot_id for x in timeline_starts(self._refs)])).get(
            snapshot
        )
        if earlier is None:
            return False
        ids = {spark_hash(x._replace(snapshot_id=earlier)): new_id for new_id, x in new.items()}
        plans = source.in_memory(ROUTE_PLANS.name, c.PLAN_ID, [*ids])
        if sorted(plans[c.PLAN_ID].to_pylist()) != sorted(ids):
            return False
        prefixes = self._rule_set.semantics.dynamic_prefixes
        if not (
            self._have_same_content(snapshot, earlier)
            and has_current_plans(source, earlier, prefixes)
        ):
            return False
        candidates = source.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, [*ids])
        source.add_rows(ROUTE_CANDIDATES.name, replace_plan_ids(candidates, ids))
        copies, epochs = replace_plan_ids(plans, ids), self._count_resets(new.values())
        plan_epochs = [epochs.get((x, snapshot), 0) for x in copies[c.QMGR].to_pylist()]
        for name, cells in (
            (c.SNAPSHOT_ID, [snapshot] * len(plan_epochs)),
            (c.RESET_EPOCH, plan_epochs),
        ):
            at, column = copies.schema.get_field_index(name), copies.schema.field(name)
            copies = copies.set_column(at, column, pa.array(cells, column.type))
        check_unchanged(source, self._versions)
        source.add_rows(ROUTE_PLANS.name, copies)
        return True

    def _have_same_content(self, later: str, earlier: str) -> bool:
        """Return whether two snapshots have the same content. The result is cached."""
        if (later, earlier) not in self._same_content:
            topology = self.topology([earlier, later])
            self._same_content[later, earlier] = is_same_content(topology, earlier, later)
        return self._same_content[later, earlier]

    def _request_frame(self, requests: Mapping[int, Request]) -> DataFrame:
        """Build a DataFrame of distinct puts, each with its ID, snapshot, sender and target."""
        rows = ((x, *y) for x, y in requests.items())
        return frame_from_rows(self._source.spark, rows, REQUESTS)

    def _make_variants(self, requests: Mapping[int, Request]) -> None:
        """Work out and store the puts' routes under each later combination of channel statuses."""
        channels = candidate_channels(self._source, requests)
        steps = {x.to: x for x in self.lines.steps(requests, channels)}
        new = self._unplanned({x: step.request for x, step in steps.items() if x not in requests})
        if not new:
            return
        new_steps = [steps[x] for x in new]
        bases = {x.plan_id: requests[x.plan_id] for x in new_steps}
        materialize = materializer_for(len(new))
        topology = self.topology(sorted({x.snapshot_id for x in bases.values()}))
        types = {x.object_type for x in bases.values()}
        planner = Planner(topology, self._rule_set, materialize)
        base_plans = planner.draft(self._request_frame(bases), types)
        plans = planner.finish(drafts_for_steps(base_plans, new_steps, materialize))
        self._write(plans, new.values(), materialize)

    def _make_base_plans(self, new: Mapping[int, Request]) -> None:
        """Work out new puts' routes from scratch, each in its own snapshot, and store them."""
        if not new:
            return
        topology = self.topology(sorted({x.snapshot_id for x in new.values()}))
        materialize, types = topology.keep(len(new)), {x.object_type for x in new.values()}
        rows = self._request_frame(new)
        if len(new) >= _PLANNED_AT_ONCE:
            rows = checkpoint(rows)  # otherwise every query of the planning holds all the rows
        with topology.planning(len(new)):
            plans = Planner(topology, self._rule_set, materialize).plan(rows, types)
            self._write(plans, new.values(), materialize)

    def _write(self, planned: Plans, requests: Iterable[Request], materialize: Materialize) -> None:
        """Store `route_candidates`, then `route_plans`; raise if a snapshot changed meanwhile."""
        self._source.add_rows(ROUTE_CANDIDATES.name, planned.candidates)
        plans = materialize(self._with_epochs(planned.plans, requests))
        check_unchanged(self._source, self._versions)
        self._source.add_rows(ROUTE_PLANS.name, plans)

    def topology(self, snapshot_ids: Sequence[str]) -> TopologyFrames:
        """Return the cluster configuration tables of at least these snapshots; cached."""
        if self._topology is None or not set(snapshot_ids) <= self._versions.keys():
            self._versions = read_versions(self._source, snapshot_ids) | self._versions
            self._topology = read_checked_topology(self._source, sorted(self._versions), checkpoint)
        return self._topology

    def _record_resets(self, requests: Iterable[Request]) -> None:
        """Work out and store which snapshots reset each sender's workload balancing history.

        This covers only the snapshots that its messages have reached (P21), because a later one may
        still change.
        """
        at = self._snapshot_indexes
        reached: dict[str, int] = {}
        for x in requests:
            reached[x.qmgr] = max(reached.get(x.qmgr, 0), at.get(x.snapshot_id, 0))
        may_reset = {
            head: [x for x in line.recoveries() if x[0] in reached]
            for head, line in self.lines.by_head.items()
        }
        if later := [x[1] for recoveries in may_reset.values() for x in recoveries]:
            stored = stored_reset_keys(self._source, later)
            for head, recoveries in may_reset.items():
                self._record_timeline_resets(head, [x for x in recoveries if x[:3] not in stored])
        neighbouring = self._head_pairs
        counts = {
            x: bisect_right(neighbouring, y, key=lambda z: at[z[0]]) for x, y in reached.items()
        }
        new = missing_reset_rows(self._source, neighbouring, counts)
        if not new:
            return
        if len({x[1:] for x in new}) == 1 and self._have_same_content(*new[0][1:]):
            unchanged = self._source.arrow_rows(SNAPSHOT_RESETS.name, ((*x, False) for x in new))
            check_unchanged(self._source, self._versions)
            self._source.add_rows(SNAPSHOT_RESETS.name, unchanged)
            return
        materialize = materializer_for(len(new))
        pairs = frame_from_rows(self._source.spark, new, _VIEWED_PAIRS)
        differences = self._differences({(x, y) for _, x, y in new}, materialize)
        with differences.topology.planning(len(new)):
            rows = find_resets(pairs, differences, materialize)
        check_unchanged(self._source, self._versions)
        self._source.add_rows(SNAPSHOT_RESETS.name, materialize(rows))

    def _record_timeline_resets(
        self, head: str, recoveries: Sequence[tuple[str, str, str, frozenset[RemoteChannel]]]
    ) -> None:
        """Store whether channels that recover reset each sender's workload balancing history."""
        if not recoveries:
            return
        senders = frame_from_rows(
            self._source.spark,
            sorted({(head, x[0]) for x in recoveries}),
            f"{c.SNAPSHOT_ID} string, {VIEWER} string",
        )
        topology = self.topology([head])
        in_view = channels_in_view(checkpoint(describe_viewers(senders, topology)), topology)
        rows = in_view.where(in_clusters(c.CLUSTER)).select(VIEWER, c.QMGR, c.CHANNEL).distinct()
        visible = {(x[0], (x[1], x[2])) for x in rows.collect()}
        decided = [
            (qmgr, later, earlier, any((qmgr, x) in visible for x in channels))
            for qmgr, later, earlier, channels in recoveries
        ]
        check_unchanged(self._source, self._versions)
        self._source.add_rows(
            SNAPSHOT_RESETS.name, self._source.arrow_rows(SNAPSHOT_RESETS.name, decided)
        )

    def _with_epochs(self, plans: DataFrame, requests: Iterable[Request]) -> DataFrame:
        """Add `reset_epoch` to puts: how often their queue manager's balancing has been reset."""
        rows = [(*x, y) for x, y in self._count_resets(requests).items()]
        if not rows:
            return plans.withColumn(c.RESET_EPOCH, F.lit(0).cast("bigint"))
        epochs = F.broadcast(frame_from_rows(self._source.spark, rows, _EPOCHS))
        return plans.join(epochs, [c.QMGR, c.SNAPSHOT_ID], "left").fillna({c.RESET_EPOCH: 0})

    def _count_resets(self, requests: Iterable[Request]) -> dict[tuple[str, str], int]:
        """Count balancing history resets up to each (qmgr, snapshot_id), for senders with any."""
        by_qmgr, at = read_resets(self._source, self._snapshot_pairs), self._snapshot_indexes
        indexes = {qmgr: sorted(at[x] for x in names) for qmgr, names in by_qmgr.items()}
        return {
            (qmgr, snapshot_id): bisect_right(indexes[qmgr], at.get(snapshot_id, -1))
            for qmgr, snapshot_id in {(x.qmgr, x.snapshot_id) for x in requests}
            if qmgr in indexes
        }

    def _differences(
        self, pairs: Collection[tuple[str, ...]], materialize: Materialize
    ) -> SnapshotDifferences:
        """Return the rows in which pairs of consecutive snapshots differ; cached for the run."""
        key = frozenset(pairs)
        if key not in self._differences_cache:
            topology = self.topology(sorted({x for pair in key for x in pair}))
            rows = pair_rows(self._source.spark, key)
            self._differences_cache[key] = SnapshotDifferences(rows, topology, materialize)
        return self._differences_cache[key]

    @cached_property
    def _snapshot_pairs(self) -> list[tuple[str, str]]:
        """Each snapshot, paired with the one before it."""
        return consecutive_pairs([ref.snapshot_id for ref in self._refs])

    @cached_property
    def _head_pairs(self) -> list[tuple[str, str]]:
        """The (snapshot, previous snapshot) pairs, except where only channel status changes."""
        return [x for x in self._snapshot_pairs if x[0] not in self.lines.heads]

    @cached_property
    def _snapshot_indexes(self) -> dict[str, int]:
        """Map each snapshot's name to its position in order of validity."""
        return {ref.snapshot_id: at for at, ref in enumerate(self._refs)}


def id_collision_error(plan_id: int) -> LakeStateError:
    """Build the error for two different puts that hash to the same plan ID."""
    return LakeStateError(
        f"internal error: two different kinds of put share plan_id {plan_id}. Please report this "
        "as a bug"
    )


def index_by_plan_id(pairs: Iterable[tuple[int, Request]]) -> dict[int, Request]:
    """Build a dict from (plan_id, put) pairs. Raise `LakeStateError` if two puts share an ID."""
    requests: dict[int, Request] = {}
    for plan_id, request in pairs:
        if requests.setdefault(plan_id, request) != request:
            raise id_collision_error(plan_id)
    return requests


def index_requests(requests: Iterable[Request]) -> dict[int, Request]:
    """Key distinct puts by their hash, the plan ID."""
    return index_by_plan_id((spark_hash(x), x) for x in requests)


def drafts_for_steps(
    bases: DraftPlans, steps: Sequence[PlanStep], materialize: Materialize
) -> DraftPlans:
    """Return copies of puts' candidate routes, one for each later change of channel status.

    Each copy has the new statuses, and the workload rules are not yet applied to it.
    """
    spark = bases.plans.sparkSession
    rows = [(x.plan_id, x.to, x.request.snapshot_id) for x in steps]
    variants = frame_from_rows(spark, rows, f"{VARIANTS}, {c.SNAPSHOT_ID} string")
    cells = [(x.to, *end, status) for x in steps for end, status in x.statuses]
    variants = broadcast_if_small(variants, materialize)
    statuses = broadcast_if_small(frame_from_rows(spark, cells, STATUS_EDITS), materialize)
    plans = copy_for_variants(bases.plans.drop(c.SNAPSHOT_ID), variants)
    return replace(
        bases,
        plans=plans,
        candidates=patch_candidates(bases.candidates.drop(c.SNAPSHOT_ID), variants, statuses),
    )
