"""Compare first hops before and after a change, by request, queue manager and channel."""

from collections.abc import Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.analyses.replay import replay_first_hops
from clwl_spark.logs import OnProgress
from clwl_spark.mq.vocabulary import (
    STATUS_TIERS,
    TIER_OF_WAITING,
    ChannelType,
    ObjectType,
    PlanKind,
)
from clwl_spark.paths.changes.apply import Sides
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.network import Network
from clwl_spark.paths.queues import readers_at, unread_share
from clwl_spark.routing.options import RouteOptions
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import releasing
from clwl_spark.store.lake import Lake
from clwl_spark.tables import CHANNEL_STATUS, OUTCOMES, ROUTE_PLANS
from clwl_spark.tables import columns as c

SENDER_CHANNEL_KEY: Final = (c.SNAPSHOT_ID, c.QMGR, c.DEST_QMGR, c.CHANNEL)


def waiting_channels(lake: TableSource, outcomes: DataFrame) -> DataFrame:
    """Return the CLUSSDRs that are RETRYING or worse in the snapshots that routed some messages.

    It reads the channel status and not the puts'
    routes, because a bound message keeps a route that is no longer a candidate. It does not show
    whether the messages were sent later; `clwl where` does.

    Grain: one row per `SENDER_CHANNEL_KEY`.
    """
    used = [row[0] for row in outcomes.select(c.SNAPSHOT_ID).distinct().collect()]
    down = [status for status, tier in STATUS_TIERS.items() if tier >= TIER_OF_WAITING]
    is_sender = F.col(c.CHLTYPE) == ChannelType.CLUSSDR.value
    statuses = lake.read_or_empty(
        CHANNEL_STATUS.name, c.SNAPSHOT_ID, [x for x in used if x is not None]
    ).where(is_sender & F.col(c.STATUS).isin(down))
    to = F.col(c.REMOTE_QMGR).alias(c.DEST_QMGR)
    return statuses.select(c.SNAPSHOT_ID, c.QMGR, to, c.CHANNEL).distinct()


BEFORE: Final = "before"
AFTER: Final = "after"
WAITS: Final = "waits"
_SIDES: Final = (BEFORE, AFTER)
_REQUEST: Final = (c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR)
_DESTINATION: Final = (c.REASON, c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.IS_LOCAL)
_TYPES: Final = {c.REASON: pa.int32(), c.IS_LOCAL: pa.bool_(), WAITS: pa.bool_()}
ENDS: Final = pa.schema(
    [(x, _TYPES.get(x, pa.string())) for x in (*_REQUEST, c.VIA, *_DESTINATION, WAITS)]
)
"""A request and one of its ends. Tables of ends also have the counts `before` and `after`."""

_DIGITS: Final = 6
"""Expected counts are rounded, so that equal sums in another order compare equal."""


@dataclass(frozen=True, slots=True)
class Moves:
    """The effect of a change on outcomes; a publication with CLROUTE(DIRECT) has one per copy.

    Counts are integers for a replay, and expected values for a what-if on plans.

    Attributes:
        before: outcomes before.
        after: outcomes after; fewer if a queue manager is down, because nothing is put on it.
        moved: outcomes that take another route, reach another queue or get another reason code.
        failed: (before, after) that end with an MQRC.
        waiting: (before, after) on a transmission queue whose channel is RETRYING or worse.
        by_object: (qmgr, object_type, object_name, object_qmgr, dest_qmgr, channel, before, after).
        by_qmgr: (dest_qmgr, before, after).
        by_channel: (dest_qmgr, channel, before, after) of remote channels.
        by_reason: (qmgr, ..., reason, before, after) of what fails on either side.
        stranded: (qmgr, ..., via, before, after) of requests that lose their last working route.
        busiest: the remote channel with the highest load, before and after; rows of `by_channel`.
        without_reader: (before, after) routed to a queue that no application has open for input.
        unread: (dest_qmgr, dest_object, before, after) of these.
    """

    before: float
    after: float
    moved: float
    failed: tuple[float, float]
    waiting: tuple[float, float]
    by_object: Sequence[Row]
    by_qmgr: Sequence[Row]
    by_channel: Sequence[Row]
    by_reason: Sequence[Row]
    stranded: Sequence[Row]
    busiest: tuple[Row | None, Row | None]
    without_reader: tuple[float, float]
    unread: Sequence[Row]

    def to_json(self) -> Row:
        """Return the counts of moved, failed and waiting messages, for `clwl what-if --json`."""
        return {
            "outcomes": {BEFORE: self.before, AFTER: self.after},
            "moved": self.moved,
            "failed": dict(zip(_SIDES, self.failed, strict=True)),
            "waiting": dict(zip(_SIDES, self.waiting, strict=True)),
            "without_reader": dict(zip(_SIDES, self.without_reader, strict=True)),
            "busiest_channel": dict(zip(_SIDES, self.busiest, strict=True)),
            "by_object": list(self.by_object),
            "by_queue_manager": list(self.by_qmgr),
            "by_channel": list(self.by_channel),
            "by_reason": list(self.by_reason),
            "by_unread_queue": list(self.unread),
            "stranded": list(self.stranded),
        }


def waits_for_sender(flow: Flow) -> bool:
    """Return whether a put's messages wait at the first hop for a sender channel that is down."""
    first = (x for x in flow.steps[:1] if x.hop.plan[c.KIND] == PlanKind.XMITQ)
    waits = (x.wait for step in first for x in step.transfers)
    return any(x and x.cause in ("CHANNEL_DOWN", "QMGR_DOWN") for x in waits)


def compare_by_replay(
    lake: Lake,
    sides: Sides,
    flows: Sequence[FlowChange],
    options: RouteOptions,
    progress: OnProgress,
) -> Moves:
    """Route the lake's messages before and after a change, and compare them."""
    is_running = ~F.col(c.QMGR).isin(sorted(sides.down)) if sides.down else F.lit(True)
    with releasing():
        progress("sides", 0, 2)
        old, _ = replay_first_hops(lake, sides.original, options, F.lit(True))
        progress("sides", 1, 2)
        new, _ = replay_first_hops(lake, sides.changed, options, is_running)
        progress("sides", 2, 2)
        return compare_routed_lakes(
            old, new, (Network(sides.original), Network(sides.changed)), flows
        )


def compare_routed_lakes(
    before: TableSource,
    after: TableSource,
    networks: Sequence[Network] = (),
    flows: Sequence[FlowChange] = (),
) -> Moves:
    """Compare two routings of the same messages; return counts of moved, failed or waiting ones."""
    sides = [_count_outcomes(before, BEFORE), _count_outcomes(after, AFTER)]
    return summarize_moves(pa.concat_tables(sides), networks, flows)


def summarize_moves(
    ends: pa.Table,
    networks: Sequence[Network],
    flows: Sequence[FlowChange],
    unchanged: pa.Table | None = None,
) -> Moves:
    """Summarize first-hop counts before and after a change: moved, failed, waiting and unread.

    Args:
        ends: the rows of requests that may have changed. Each row counts on only one side.
        networks: the networks before and after, which show the queues without a reader.
        flows: the flows, which show the requests that wait for a sender channel.
        unchanged: the rows of other requests. They count in all sums, but are not in `by_object`.
    """
    every = ends if unchanged is None else pa.concat_tables([ends, unchanged])
    every = _with_sender_waits(every, flows)
    ends = every.slice(0, ends.num_rows)
    succeeds = pc.field(c.REASON) == 0
    delivered, failed = every.filter(succeeds), every.filter(~succeeds)
    remote = delivered.filter(~pc.field(c.IS_LOCAL) & pc.field(c.CHANNEL).is_valid())
    by_channel = _largest_changes(remote, (c.DEST_QMGR, c.CHANNEL))
    not_read = _unread_counts(delivered, networks)
    before, after = _side_totals(every)
    return Moves(
        before=before,
        after=after,
        moved=_count_moved(ends),
        failed=_side_totals(failed),
        waiting=_side_totals(every.filter(pc.field(WAITS))),
        by_object=_largest_changes(ends.filter(succeeds), (*_REQUEST, c.DEST_QMGR, c.CHANNEL)),
        by_qmgr=_largest_changes(delivered, (c.DEST_QMGR,)),
        by_channel=by_channel,
        by_reason=_largest_changes(failed, (*_REQUEST, c.REASON)),
        stranded=_stranded_requests(ends),
        busiest=(_busiest_channel(by_channel, BEFORE), _busiest_channel(by_channel, AFTER)),
        without_reader=_side_totals(not_read),
        unread=_largest_changes(not_read, (c.DEST_QMGR, c.DEST_OBJECT)),
    )


def _with_sender_waits(ends: pa.Table, flows: Sequence[FlowChange]) -> pa.Table:
    """Return message counts with `waits` set for puts whose non-cluster sender channel is down."""
    key = attrgetter(*_REQUEST)
    waiting = {(*key(x.put), True) for x in flows if waits_for_sender(x.before)}
    waiting |= {(*key(x.put), False) for x in flows if waits_for_sender(x.after)}
    if not waiting:
        return ends
    columns = (*(ends[x] for x in _REQUEST), pc.greater(ends[BEFORE], 0))
    marks = [x in waiting for x in zip(*(y.to_pylist() for y in columns), strict=True)]
    waits = pc.or_(ends[WAITS], pa.array(marks, pa.bool_()))
    return ends.set_column(ends.column_names.index(WAITS), WAITS, waits)


def _count_outcomes(lake: TableSource, side: str) -> pa.Table:
    """Count routed messages by put and first-hop destination, for a before-and-after comparison.

    The counts go in the column `side` (`before` or `after`), and the other is 0. A publication's
    topic object is not a destination.
    """
    queue = F.when(F.col(c.OBJECT_TYPE) != ObjectType.TOPIC.value, F.col(c.DEST_OBJECT))
    ends = (c.REASON, c.DEST_QMGR, queue.alias(c.DEST_OBJECT), c.CHANNEL, c.IS_LOCAL)
    outcomes = lake.read(OUTCOMES.name)
    waiting = waiting_channels(lake, outcomes).withColumn(WAITS, F.lit(True))
    counted = outcomes.groupBy(c.SNAPSHOT_ID, c.PLAN_ID, *_REQUEST, *ends).count()
    vias = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, c.VIA)
    joined = counted.join(waiting, list(SENDER_CHANNEL_KEY), "left").join(vias, c.PLAN_ID, "left")
    counts = ((F.col("count") * int(x == side)).alias(x) for x in _SIDES)
    rows = to_arrow(joined.fillna({WAITS: False}).select(*ENDS.names, *counts))
    return rows.cast(pa.schema([*ENDS, *((x, pa.int64()) for x in _SIDES)]))


def _side_totals(ends: pa.Table) -> tuple[float, float]:
    """Return the total number of messages before and after the change."""
    before, after = (round(pc.sum(ends[x], min_count=0).as_py(), _DIGITS) for x in _SIDES)
    return before, after


def _sum_by(ends: pa.Table, keys: Sequence[str], counts: Sequence[str] = _SIDES) -> pa.Table:
    """Group a table by `keys`, and return the rounded sums of `counts`."""
    sums = ends.group_by([*keys]).aggregate([(x, "sum") for x in counts])
    rounded = {x: pc.round(sums[f"{x}_sum"], _DIGITS) for x in counts}
    return pa.table({**{x: sums[x] for x in keys}, **rounded})


def _largest_changes(ends: pa.Table, keys: Sequence[str]) -> list[Row]:
    """Sum the before and after message counts by `keys`, and list the largest differences first."""
    sums = _sum_by(ends, keys)
    return _largest_first(
        sums, pc.round(pc.abs(pc.subtract(sums[AFTER], sums[BEFORE])), _DIGITS), keys
    )


def _largest_first(rows: pa.Table, largest: pa.ChunkedArray, keys: Sequence[str]) -> list[Row]:
    """Return the rows by descending `largest`, and then by `keys`."""
    order = pa.table({"size": largest} | {x: _nulls_first(rows[x]) for x in keys})
    indices = pc.sort_indices(order, [("size", "descending"), *((x, "ascending") for x in keys)])
    listed: list[Row] = rows.take(indices).to_pylist()
    return listed


def _nulls_first(column: pa.ChunkedArray) -> pa.ChunkedArray:
    """Replace null strings with "", so that they sort first."""
    return pc.fill_null(column, "") if column.type == pa.string() else column


def _count_moved(ends: pa.Table) -> float:
    """Count the messages that a change moves to another first-hop destination or reason code.

    Waiting for a channel is not a move.
    """
    sums = _sum_by(ends, (*_REQUEST, *_DESTINATION))
    change = pc.subtract(sums[AFTER], sums[BEFORE])
    sums = sums.append_column("gained", pc.max_element_wise(change, 0))
    sums = sums.append_column("lost", pc.max_element_wise(pc.negate(change), 0))
    sums = _sum_by(sums, _REQUEST, ("gained", "lost"))
    moved = pc.sum(pc.min_element_wise(sums["gained"], sums["lost"]), min_count=0)
    total: float = round(moved.as_py(), _DIGITS)
    return total


def _stranded_requests(ends: pa.Table) -> list[Row]:
    """List the puts that had a working route before a change, and only fail or wait after it."""
    works = pc.and_(pc.equal(ends[c.REASON], 0), pc.invert(ends[WAITS]))
    for side in _SIDES:
        ends = ends.append_column(f"sent_{side}", pc.if_else(works, ends[side], 0))
    keys = (*_REQUEST, c.VIA)
    sums = _sum_by(ends, keys, (*_SIDES, "sent_before", "sent_after"))
    is_lost = (pc.field("sent_before") > 0) & (pc.field("sent_after") == 0) & (pc.field(AFTER) > 0)
    lost = sums.filter(is_lost).select([*keys, *_SIDES])
    return _largest_first(lost, lost[AFTER], keys)


def _unread_counts(ends: pa.Table, networks: Sequence[Network]) -> pa.Table:
    """Sum the messages sent to each queue without a reader, before and after a change."""
    ends = _sum_by(ends.filter(pc.field(c.DEST_OBJECT).is_valid()), (c.DEST_QMGR, c.DEST_OBJECT))
    queues = [*zip(ends[c.DEST_QMGR].to_pylist(), ends[c.DEST_OBJECT].to_pylist(), strict=True)]
    for at, side in enumerate(_SIDES):
        found = _queues_without_reader(networks[at], queues) if networks else set()
        is_unread = pa.array([x in found for x in queues], pa.bool_())
        counts = pc.if_else(is_unread, ends[side], 0)
        ends = ends.set_column(ends.column_names.index(side), side, counts)
    return ends.filter((pc.field(BEFORE) > 0) | (pc.field(AFTER) > 0))


def _queues_without_reader(
    network: Network, queues: Sequence[tuple[str, str]]
) -> set[tuple[str, str]]:
    """Return those (qmgr, queue) pairs that no application has open for input."""
    idle = network.snapshot.names("queue_status", c.QMGR, lambda col: col(c.IPPROCS) == 0)
    suspects = [x for x in queues if x[0] in idle]
    # One lookup for all queues fills the snapshot's cache.
    readers_at(network.snapshot, ((*x, 1.0) for x in suspects))
    return {x for x in suspects if unread_share(readers_at(network.snapshot, [(*x, 1.0)]))}


def _busiest_channel(channels: Sequence[Row], side: str) -> Row | None:
    """Return the channel with the most messages `before` or `after` a change; None if all idle."""
    return max(
        (x for x in channels if x[side]), key=lambda x: (x[side], x[c.CHANNEL]), default=None
    )
