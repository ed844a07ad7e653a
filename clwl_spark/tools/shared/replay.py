"""Route a lake's messages on other snapshots, from an empty history. Nothing is stored.

No formula gives the shares of real traffic. Objects share their channels' counters, so the order
of the puts matters, and so do bindings and the puts that a queue manager forwards.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.channels import DOWN
from clwl_spark.lakehouse.counts.dispositions import DispositionCounts, EndingCount, stored_ending
from clwl_spark.lakehouse.route.hops.coverage import hop_limit
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import ChannelType, ObjectType
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.intake.survey import survey_batch
from clwl_spark.routing.intake.user_frame import UserFrame
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.plans.class_counts import added_names, with_names
from clwl_spark.routing.plans.classes import COUNT
from clwl_spark.routing.results.hop_counts import COUNTED
from clwl_spark.routing.router import Snapshots
from clwl_spark.rows import pick
from clwl_spark.snapshots.catalog import SnapshotRef, snapshot_catalog
from clwl_spark.snapshots.snapshot import Snapshot, is_in
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import CHANNEL_STATUS, MESSAGES, QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_QMGR, COPIES, ENDING_ID, HAPPENS, HOP, IS_EXPECTED
from clwl_spark.tools.shared import route_counts
from clwl_spark.tools.shared.recorded_bindings import Period, without_outdated_records
from clwl_spark.tools.shared.replayer import Replayer
from clwl_spark.tools.shared.route_counts import IS_FIRST, ROUTES, WAITS

_HOPS: Final = 10
"""The hop limit, unless the lake was routed with a higher one."""
EXPECTED: Final = "expected"
ROUTE: Final = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.REASON, c.DEST_QMGR, c.CHANNEL)


@dataclass(frozen=True, slots=True)
class Replay:
    """The number of replayed messages, their hops counted by `ROUTES`, and how they end."""

    messages: float
    routes: pa.Table
    dispositions: DispositionCounts


def replay_traffic(lake: Lake, paths: Paths, options: RouteOptions, sender: str = "") -> Replay:
    """Route the stored messages to their ends under the snapshot of `paths`, and count the hops.

    The snapshot applies to every message, whenever it was put. A queue manager that is down puts
    nothing. Duplicates are rejected if the lake rejected any. If `sender` is not blank, only the
    messages that were put on that queue manager are routed.
    """
    messages = lake.read(MESSAGES.name)
    if sender:
        messages = messages.where(F.col(c.QMGR) == sender)
    (replayed,) = replay_sides(lake, messages, [paths], options)
    return replayed


def replay_sides(
    lake: Lake, messages: DataFrame, sides: Sequence[Paths], options: RouteOptions
) -> Iterator[Replay]:
    """Yield the `replay_traffic` of some messages before a change, and after it if there is one.

    The messages are surveyed once, so that both sides merge the same names into a class.
    """
    before = sides[0].network.snapshot
    names = with_names(before, added_names(before, sides[-1].network.snapshot))
    refs = [SnapshotRef(before.snapshot_id, 0)]
    frame, puts = survey_batch(UserFrame.of(messages), refs, names, sides[0].rule_set, _HOPS)
    for paths in sides:
        down = sorted(paths.network.down)
        sent = messages.where(~F.col(c.QMGR).isin(down)) if down else messages
        rows = puts.rows.filter(~pc.field(c.QMGR).isin(pa.array(down, pa.string())))
        snapshot_ids = pa.repeat(paths.network.snapshot_id, rows.num_rows)
        rows = rows.set_column(rows.column_names.index(c.SNAPSHOT_ID), c.SNAPSHOT_ID, snapshot_ids)
        replayer = Replayer.on_snapshot(paths, options, puts._replace(rows=rows)).like(lake)
        yield _replay(lake, paths, replayer, sent, frame.clean)


def _replay(
    lake: Lake, paths: Paths, replayer: Replayer, messages: DataFrame, clean: frozenset[str]
) -> Replay:
    """Route and count one side's messages, whose columns `clean` need no normalization."""
    snapshot = paths.network.snapshot
    hops = max(_HOPS, hop_limit(lake))
    with releasing():
        # A message can carry the route that MQ really chose, which routing then follows. Where this
        # snapshot makes that route less likely, some records are dropped so that it chooses again.
        if paths.rule_set.semantics.follows_records:
            queues = snapshot.names(QUEUES.name, c.QUEUE)
            messages = without_outdated_records(messages, _real_periods(lake, paths), queues)
        frame = replace(UserFrame.of(messages), clean=clean)
        counts = replayer.route(frame, hops, only_counts=True)
        sums = to_arrow(counts.groupBy(*COUNTED, c.ERROR).agg(F.sum(COUNT).alias(COUNT)))
        total = messages.count()
    # HAPPENS is false for a hop that only shows where a stopped message's route leads.
    is_rejected = pc.field(c.ERROR).is_valid()
    routed = sums.filter(~is_rejected & pc.field(HAPPENS))
    rejected = pc.sum(sums.filter(is_rejected)[COUNT], min_count=0).as_py()
    return Replay(
        float(total - rejected),
        _as_routes(routed, snapshot),
        _dispositions(routed, replayer.router.snapshots),
    )


def _real_periods(lake: Lake, replayed: Paths) -> list[Period]:
    """Return the periods in which each of the lake's captured configurations was in force.

    MQ made its recorded choices under these configurations, so the replay compares each of them
    with `replayed`. A snapshot with `changed_tables` is derived from events, and starts no period.
    A lake without captures gets one period with nothing to compare.
    """

    def open_paths(snapshot_id: str) -> tuple[Paths, Paths]:
        return Paths(open_network(lake, snapshot_id), replayed.rule_set), replayed

    periods = [
        Period(head.valid_from or 0, partial(open_paths, head.snapshot_id))
        for head in snapshot_catalog(lake, or_empty=True).valid
        if head.changed_tables is None
    ]
    return periods or [Period(0, None)]


def _as_routes(hops: pa.Table, snapshot: Snapshot) -> pa.Table:
    """Convert the router's hop counts to `ROUTES` rows, marking routes whose channel is down."""
    waiting = set(
        snapshot.distinct(
            CHANNEL_STATUS.name,
            (c.QMGR, c.REMOTE_QMGR, c.CHANNEL),
            lambda col: (col(c.CHLTYPE) == ChannelType.CLUSSDR.value) & is_in(col(c.STATUS), DOWN),
        )
    )
    is_topic = pc.equal(hops[c.OBJECT_TYPE], ObjectType.TOPIC.value)
    routes = as_tuples(hops.select([AT_QMGR, c.DEST_QMGR, c.CHANNEL]))
    columns = pick(hops, COUNTED) | {
        c.QMGR: hops[AT_QMGR],
        # A publication's topic object is not a destination.
        c.DEST_OBJECT: pc.if_else(is_topic, None, hops[c.DEST_OBJECT]),
        WAITS: [route in waiting for route in routes],
        IS_FIRST: pc.equal(hops[HOP], 1),
    }
    return pa.table(columns, schema=ROUTES).append_column(route_counts.MESSAGES, hops[COUNT])


def _dispositions(hops: pa.Table, snapshots: Snapshots) -> DispositionCounts:
    """Count the replayed messages by how they end, such as delivered, waiting or refused.

    Each row of `hops` has a count and an ending ID. `snapshots.endings` has a row for each way in
    which the messages with that ID end. Its COPIES is the number that end this way per counted hop,
    and IS_EXPECTED marks a number that is only an estimate.
    """
    sums = hops.group_by(ENDING_ID).aggregate([(COUNT, "sum")])
    counts = dict(as_tuples(sums.select([ENDING_ID, f"{COUNT}_sum"])))
    rows = [row for row in snapshots.endings.values() if row[ENDING_ID] in counts]
    snapshot_id = snapshots.refs[0].snapshot_id
    endings = [
        EndingCount(snapshot_id, stored_ending(row), None, counts[row[ENDING_ID]] * row[COPIES])
        for row in rows
    ]
    return DispositionCounts(endings, any(row[IS_EXPECTED] for row in rows))
