"""Calculate the expected load on each route of a lake's snapshot."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields, replace

import pyarrow as pa
from pyspark.sql import functions as F

from clwl_spark.lakehouse.answers.reading import period_frame
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.dispositions import (
    DispositionCounts,
    expected_dispositions,
    sum_dispositions,
)
from clwl_spark.lakehouse.counts.reading import counted_puts, read_counts
from clwl_spark.lakehouse.runs.staleness import stale_causes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.options import route_options
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.rows import Row, sum_by
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import WEIGHT
from clwl_spark.tables.hops import AT_QMGR, HAPPENS, HOP
from clwl_spark.tables.published import HOST_SHARES
from clwl_spark.time_options import ALL_TIME
from clwl_spark.tools.shared import replay
from clwl_spark.tools.shared.expected_shares import MESSAGE_COUNT, SHARE
from clwl_spark.tools.shared.put_counts import count_puts
from clwl_spark.tools.shared.route_counts import DESTINATION, IS_FIRST, PUT, without_deliveries
from clwl_spark.tools.shares.balance import Balance, compute_balance


@dataclass(frozen=True, slots=True)
class SharesResult:
    """Each route's long-run share of one queue manager's puts."""

    snapshot_id: str
    qmgr: str
    balance: Balance
    dispositions: DispositionCounts = field(default_factory=DispositionCounts)

    def to_json(self) -> Row:
        return {
            c.SNAPSHOT_ID: self.snapshot_id,
            **self.balance.to_json(),
            **self.dispositions.to_json(),
        }


@dataclass(frozen=True, slots=True)
class TrafficSharesResult:
    """The load of the lake's messages, as they were routed or as one snapshot would route them.

    Every row has `expected`, a number of messages, and `share`. The largest comes first.

    Attributes:
        messages: the lake's messages, excluding those that routing would reject.
        queue_managers: by dest_qmgr, for the messages that have a destination.
        channels: by dest_qmgr and channel, for the messages that are sent over a channel.
        requests: by the columns of `replay.ROUTE`.
        dispositions: how the messages end.
        is_simulated: they were routed again on `snapshot_id`, from an empty balancing history.
    """

    snapshot_id: str
    messages: float
    queue_managers: Sequence[Row]
    channels: Sequence[Row]
    requests: Sequence[Row]
    dispositions: DispositionCounts = field(default_factory=DispositionCounts)
    is_simulated: bool = False

    def to_json(self) -> Row:
        return {
            attribute.name: getattr(self, attribute.name) for attribute in fields(self)
        } | self.dispositions.to_json()


def put_shares(
    context: Context, snapshot_id: str, qmgr: str, objects: Mapping[str, int]
) -> SharesResult:
    """Return each route's long-run share when one queue manager puts to a mix of queues.

    `objects` has the number of messages that it puts to each queue.
    """
    paths = Paths(open_network(context.source, snapshot_id), context.rule_set())
    check_qmgr(qmgr, paths.network.defined, snapshot_id)
    puts = [PutVolume(qmgr, name, messages=float(count)) for name, count in objects.items()]
    mix = compute_balance(puts, paths)
    traffic = {}
    for put, row in zip(puts, mix.requests, strict=True):
        request = put.request(snapshot_id)
        traffic[Put.of(request)] = put.messages
        # A plan's own shares assume that no other put uses its channels, so use those in the mix.
        routes = [route | {EXPECTED_SHARE: route[SHARE]} for route in row["routes"]]
        paths.plans[request] = replace(paths.plans[request], routes=routes)
    return SharesResult(snapshot_id, qmgr, mix, expected_dispositions(paths, traffic))


def has_past_shares(lake: Lake) -> bool:
    """Return whether `host_shares` has all messages of a lake, under the right snapshots."""
    if not lake.exists(MESSAGES.name) or counted_puts(lake) is None:
        return False
    return not stale_causes(replace(lake, span=ALL_TIME))


def past_traffic_shares(context: Context, snapshot_id: str) -> TrafficSharesResult:
    """Return how the routed messages spread, each under the snapshot of its time."""
    lake = context.lake
    counts = read_counts(lake)
    hops = counts.current.where(F.col(HAPPENS)).withColumns(
        {c.QMGR: F.col(AT_QMGR), IS_FIRST: F.col(HOP) == 1}
    )
    groups = hops.groupBy(*PUT, c.VIA, *DESTINATION, IS_FIRST)
    routes = to_arrow(groups.agg(F.sum(WEIGHT).alias(MESSAGE_COUNT)))
    shares = period_frame(lake, HOST_SHARES, is_current=True)
    chosen = shares.where("host IS NOT NULL").groupBy(F.col("host").alias(c.DEST_QMGR))
    hosts = to_arrow(chosen.agg(F.sum(WEIGHT).alias(MESSAGE_COUNT))).to_pylist()
    paths = Paths(open_network(lake, snapshot_id), context.rule_set())
    return TrafficSharesResult(
        snapshot_id,
        float(count_puts(lake, paths).total()),
        **_loads(without_deliveries(routes), hosts),
        dispositions=sum_dispositions(counts),
    )


def lake_traffic_shares(context: Context, snapshot_id: str) -> TrafficSharesResult:
    """Predict how the stored messages spread over destinations and channels under one snapshot."""
    context.lake.expect(MESSAGES.name)
    paths = Paths(open_network(context.lake, snapshot_id), context.rule_set())
    replayed = replay.replay_traffic(context.lake, paths, route_options(context.settings))
    return TrafficSharesResult(
        snapshot_id,
        replayed.messages,
        **_loads(without_deliveries(replayed.routes)),
        dispositions=replayed.dispositions,
        is_simulated=True,
    )


def _loads(routes: pa.Table, hosts: Sequence[Row] | None = None) -> Row:
    """Return the `queue_managers`, `channels` and `requests` lists of a `TrafficSharesResult`.

    `routes` has a message count for each put and route. Failed puts appear only in `requests`.
    `hosts` has the counts by destination, if they come from elsewhere.
    """
    rows = routes.to_pylist()
    delivered = [row for row in rows if not row[c.REASON]]
    return {
        "queue_managers": _sum_expected(delivered if hosts is None else hosts, (c.DEST_QMGR,)),
        "channels": _sum_expected(
            [row for row in delivered if row[c.CHANNEL]], (c.DEST_QMGR, c.CHANNEL)
        ),
        "requests": _sum_expected(rows, replay.ROUTE),
    }


def _sum_expected(routes: Sequence[Row], keys: tuple[str, ...]) -> list[Row]:
    """Sum the routes' expected messages by `keys`, largest first, with each share of the total."""
    sums = sum_by((tuple(row[x] for x in keys), float(row[MESSAGE_COUNT])) for row in routes)
    total = sum(sums.values())
    largest_first = sorted(sums, key=lambda key: (-sums[key], str(key)))
    return [
        {**dict(zip(keys, key, strict=True)), replay.EXPECTED: sums[key], SHARE: sums[key] / total}
        for key in largest_first
        if sums[key]
    ]
