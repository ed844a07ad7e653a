"""Compare the routes of puts before and after a change, by request, queue manager and channel.

The tables called `ends` have the columns of `route_counts.ROUTES`: a put and one of its results.
They add the number of messages with that result `before` and `after` the change, which are the two
sides.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from operator import attrgetter, itemgetter
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark import tables
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.logs import OnProgress
from clwl_spark.mq.vocabulary import PlanKind
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.paths.changes.effect import Effect
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.readers import readers_at, unread_share
from clwl_spark.rows import Row, pick
from clwl_spark.tables import columns as c
from clwl_spark.tools.shared.replay import replay_sides
from clwl_spark.tools.shared.route_counts import (
    DESTINATION,
    MESSAGES,
    PUT,
    ROUTES,
    WAITS,
    without_deliveries,
)

BEFORE: Final = "before"
AFTER: Final = "after"
_SIDES: Final = (BEFORE, AFTER)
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


def waits_for_sender(flow_hop: FlowHop) -> bool:
    """Return whether the messages of a hop wait for a sender channel that is down."""
    # A plan of kind XMITQ has a transmission queue that a definition names, and no cluster channel.
    return flow_hop.hop.plan[c.KIND] == PlanKind.XMITQ and any(
        transfer.wait and transfer.wait.cause in ("CHANNEL_DOWN", "QMGR_DOWN")
        for transfer in flow_hop.transfers
    )


def compare_by_replay(
    lake: Lake,
    effect: Effect,
    flows: Sequence[FlowChange],
    options: RouteOptions,
    progress: OnProgress,
) -> Moves:
    """Route the lake's messages before and after a change, and compare them.

    `effect` has the paths on both sides, and `flows` has each put's flow on both sides.
    """
    # Unchanged flows keep their plans, which the replay then reuses.
    effect.after.explore(change.put for change in flows if change.after is change.before)
    messages = lake.read(tables.MESSAGES.name)
    replays = replay_sides(lake, messages, (effect.before, effect.after), options)
    sides: list[pa.Table] = []
    progress("sides", 0, 2)
    for side, replayed in zip(_SIDES, replays, strict=True):
        sides.append(on_sides(replayed.routes, side))
        progress("sides", len(sides), 2)
    return summarize_moves(pa.concat_tables(sides), (effect.before.network, effect.changed), flows)


def on_sides(routes: pa.Table, *sides: str) -> pa.Table:
    """Return some routes with their message counts in the columns `before` and `after`.

    `sides` names the columns that get the counts. Any other one gets 0.
    """
    counts = {side: pc.multiply(routes[MESSAGES], int(side in sides)) for side in _SIDES}
    return pa.table(pick(routes, ROUTES.names) | counts)


def summarize_moves(
    ends: pa.Table,
    networks: Sequence[Network],
    flows: Sequence[FlowChange],
    unchanged: pa.Table | None = None,
) -> Moves:
    """Summarize the counts before and after a change, for first hops and for all hops.

    Args:
        ends: the routes of requests that may have changed. Each row counts on only one side.
        networks: the networks before and after, which show the queues without a reader.
        flows: the flows, which show the requests that wait for a sender channel.
        unchanged: the rows of other requests. They count in all sums, but are not in `by_object`.
    """
    all_ends = ends if unchanged is None else pa.concat_tables([ends, unchanged])
    all_ends = _with_sender_waits(all_ends, flows)
    # The rows of `ends` come first, so this gets them back with their waits marked.
    ends = all_ends.slice(0, ends.num_rows)
    # Each message reaches a queue once: by a local put, or over a channel to a host not ingested.
    defined = pa.array(networks[0].defined if networks else (), pa.string())
    arrivals = all_ends.filter(pc.field(c.IS_LOCAL) | ~pc.field(c.DEST_QMGR).isin(defined))
    not_read = _unread_counts(arrivals, networks)
    ends = without_deliveries(ends)
    all_ends = without_deliveries(all_ends)

    succeeds = pc.field(c.REASON) == 0
    delivered = all_ends.filter(succeeds)
    failed = all_ends.filter(~succeeds)
    remote = delivered.filter(~pc.field(c.IS_LOCAL) & pc.field(c.CHANNEL).is_valid())
    by_channel = _largest_changes(remote, (c.DEST_QMGR, c.CHANNEL))
    before, after = _side_totals(all_ends)
    return Moves(
        before=before,
        after=after,
        moved=_count_moved(ends),
        failed=_side_totals(failed),
        waiting=_side_totals(all_ends.filter(pc.field(WAITS))),
        by_object=_largest_changes(ends.filter(succeeds), (*PUT, c.DEST_QMGR, c.CHANNEL)),
        by_qmgr=_largest_changes(delivered, (c.DEST_QMGR,)),
        by_channel=by_channel,
        by_reason=_largest_changes(failed, (*PUT, c.REASON)),
        stranded=_stranded_requests(ends),
        busiest=(_busiest_channel(by_channel, BEFORE), _busiest_channel(by_channel, AFTER)),
        without_reader=_side_totals(not_read),
        unread=_largest_changes(not_read, (c.DEST_QMGR, c.DEST_OBJECT)),
    )


def _with_sender_waits(ends: pa.Table, flows: Sequence[FlowChange]) -> pa.Table:
    """Mark the puts, at any hop, whose non-cluster sender channel is down on their side."""
    key = attrgetter(*PUT)
    waiting = {
        (*key(flow_hop.hop.place), is_before)
        for change in flows
        for flow, is_before in ((change.before, True), (change.after, False))
        for flow_hop in filter(waits_for_sender, flow.flow_hops)
    }
    if not waiting:
        return ends

    # The row of a changed put counts on only one side, so a count in BEFORE shows which.
    is_before_column = pc.greater(ends[BEFORE], 0).to_pylist()
    puts = zip(as_tuples(ends.select(list(PUT))), is_before_column, strict=True)
    is_waiting = [(*put, is_before) in waiting for put, is_before in puts]
    waits = pc.or_(ends[WAITS], pa.array(is_waiting, pa.bool_()))
    return ends.set_column(ends.column_names.index(WAITS), WAITS, waits)


def _side_totals(ends: pa.Table) -> tuple[float, float]:
    before, after = (round(pc.sum(ends[side], min_count=0).as_py(), _DIGITS) for side in _SIDES)
    return before, after


def _sum_by(ends: pa.Table, keys: Sequence[str], counts: Sequence[str] = _SIDES) -> pa.Table:
    sums = ends.group_by(list(keys)).aggregate([(column, "sum") for column in counts])
    rounded = {column: pc.round(sums[f"{column}_sum"], _DIGITS) for column in counts}
    return pa.table(pick(sums, keys) | rounded)


def _largest_changes(ends: pa.Table, keys: Sequence[str]) -> list[Row]:
    sums = _sum_by(ends, keys)
    differences = pc.abs(pc.subtract(sums[AFTER], sums[BEFORE]))
    return _largest_first(sums, pc.round(differences, _DIGITS), keys)


def _largest_first(rows: pa.Table, largest: pa.ChunkedArray, keys: Sequence[str]) -> list[Row]:
    """Return the rows by descending `largest`, and then by `keys`."""
    order = pa.table({"size": largest} | {column: _nulls_first(rows[column]) for column in keys})
    indices = pc.sort_indices(
        order, [("size", "descending"), *((column, "ascending") for column in keys)]
    )
    listed: list[Row] = rows.take(indices).to_pylist()
    return listed


def _nulls_first(column: pa.ChunkedArray) -> pa.ChunkedArray:
    """Replace null strings with "", so that they sort first."""
    return pc.fill_null(column, "") if column.type == pa.string() else column


def _busiest_channel(channels: Sequence[Row], side: str) -> Row | None:
    """Return the channel with the most messages `before` or `after` a change; None if all idle."""
    used = (row for row in channels if row[side])
    return max(used, key=itemgetter(side, c.CHANNEL), default=None)


def _count_moved(ends: pa.Table) -> float:
    """Count the messages that a change moves to another destination or reason code.

    Waiting for a channel is not a move.
    """
    sums = _sum_by(ends, (*PUT, *DESTINATION))
    change = pc.subtract(sums[AFTER], sums[BEFORE])
    sums = sums.append_column("gained", pc.max_element_wise(change, 0))
    sums = sums.append_column("lost", pc.max_element_wise(pc.negate(change), 0))
    sums = _sum_by(sums, PUT, ("gained", "lost"))
    # A put's messages count as moved only as far as one result gains what another loses. Messages
    # that are no longer put at all have not moved.
    moved = pc.sum(pc.min_element_wise(sums["gained"], sums["lost"]), min_count=0)
    total: float = round(moved.as_py(), _DIGITS)
    return total


def _stranded_requests(ends: pa.Table) -> list[Row]:
    """List the puts that had a working route before a change, and only fail or wait after it."""
    works = pc.and_(pc.equal(ends[c.REASON], 0), pc.invert(ends[WAITS]))
    for side in _SIDES:
        ends = ends.append_column(f"sent_{side}", pc.if_else(works, ends[side], 0))
    keys = (*PUT, c.VIA)
    sums = _sum_by(ends, keys, (*_SIDES, "sent_before", "sent_after"))
    is_lost = (pc.field("sent_before") > 0) & (pc.field("sent_after") == 0) & (pc.field(AFTER) > 0)
    lost = sums.filter(is_lost).select([*keys, *_SIDES])
    return _largest_first(lost, lost[AFTER], keys)


def _unread_counts(ends: pa.Table, networks: Sequence[Network]) -> pa.Table:
    """Sum the messages sent to each queue without a reader, before and after a change.

    `networks` has the network before and the one after. If it is empty, no queue counts as unread.
    """
    ends = _sum_by(ends.filter(pc.field(c.DEST_OBJECT).is_valid()), (c.DEST_QMGR, c.DEST_OBJECT))
    queues = list(as_tuples(ends.select([c.DEST_QMGR, c.DEST_OBJECT])))
    for position, side in enumerate(_SIDES):
        unread = _queues_without_reader(networks[position], queues) if networks else set()
        is_unread = pa.array([queue in unread for queue in queues], pa.bool_())
        counts = pc.if_else(is_unread, ends[side], 0)
        ends = ends.set_column(ends.column_names.index(side), side, counts)
    return ends.filter((pc.field(BEFORE) > 0) | (pc.field(AFTER) > 0))


def _queues_without_reader(
    network: Network, queues: Sequence[tuple[str, str]]
) -> set[tuple[str, str]]:
    # Only a queue manager with some queue that shows IPPROCS(0) can have such a queue.
    idle = network.snapshot.names("queue_status", c.QMGR, lambda col: col(c.IPPROCS) == 0)
    suspects = [(qmgr, queue) for qmgr, queue in queues if qmgr in idle]
    # One lookup for all queues fills the snapshot's cache. The 1.0 is a queue's share of the
    # messages, so `unread_share` is 1 for a queue without a reader.
    readers_at(network.snapshot, ((*queue, 1.0) for queue in suspects))
    return {
        queue for queue in suspects if unread_share(readers_at(network.snapshot, [(*queue, 1.0)]))
    }
