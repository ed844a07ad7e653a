"""Calculate the expected load on each route."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from typing import Any, Final

from pyspark.sql import functions as F

from clwl_spark.analyses import replay
from clwl_spark.analyses.shares.balance import Balance, balance
from clwl_spark.analyses.shares.expected import (
    MESSAGES_OF,
    SHARE,
    PutVolume,
    base_of,
    taken_channel,
    traffic_of_lake,
)
from clwl_spark.errors import ClwlError, UsageError
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import network_of
from clwl_spark.paths.put_plans import EXPECTED_SHARE
from clwl_spark.pipeline.hops.dispositions import DispositionCounts, expected_dispositions
from clwl_spark.routing.options import route_options
from clwl_spark.rows import Row
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots.snapshot import consistent_topology
from clwl_spark.snapshots.views import check_qmgr, names_defined
from clwl_spark.tables import MESSAGES, SNAPSHOTS, WITH_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.time_options import Moment

EXPECTED: Final = replay.EXPECTED
REQUEST: Final = replay.ROUTE

FOOTPRINT: Final = TableAccess(needs=SNAPSHOTS.name)
TRAFFIC_FOOTPRINT: Final = TableAccess(WITH_MESSAGES, needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class SharesOptions:
    """One queue manager's puts. `objects` maps each queue to the messages put to it per round."""

    qmgr: str
    objects: Mapping[str, int]
    snapshot: str | None = None
    at: Moment | None = None

    def __post_init__(self) -> None:
        if not self.objects:
            raise UsageError(
                "the `puts` argument is empty. Specify a queue, such as 'ORDERS', or queues with "
                "relative volumes, such as {'ORDERS': 3, 'INVOICES': 1}"
            )
        for name, count in self.objects.items():
            if not name or type(count) is not int or count < 1:
                raise UsageError(
                    f"invalid put {name!r}: {count!r} in the `puts` argument. Each entry must be "
                    "a queue name with an integer count of at least 1"
                )


@dataclass(frozen=True, slots=True)
class SharesResult:
    """Each route's long-run share of one queue manager's puts."""

    snapshot_id: str
    qmgr: str
    balance: Balance
    dispositions: DispositionCounts = field(default_factory=DispositionCounts)

    def to_json(self) -> Row:
        """Return the document of `clwl shares --from ... --json`."""
        return {
            c.SNAPSHOT_ID: self.snapshot_id,
            **self.balance.to_json(),
            **self.dispositions.to_json(),
        }


@dataclass(frozen=True, slots=True)
class TrafficSharesResult:
    """The expected load of the lake's messages on one snapshot.

    Every row has `expected`, a number of messages, and `share`. The largest comes first.

    Attributes:
        snapshot_id: the snapshot that was used.
        messages: the lake's messages, excluding those that routing would reject.
        queue_managers: by dest_qmgr, for the messages that have a destination.
        channels: by dest_qmgr and channel, for the messages that are sent over a channel.
        requests: by the columns of `REQUEST`.
        dispositions: how the messages end.
        warnings: why the messages could not be replayed, if they could not.
    """

    snapshot_id: str
    messages: float
    queue_managers: Sequence[Row]
    channels: Sequence[Row]
    requests: Sequence[Row]
    dispositions: DispositionCounts = field(default_factory=DispositionCounts)
    warnings: Sequence[str] = ()

    def to_json(self) -> Row:
        """Return the document of `clwl shares --traffic --json`."""
        return {x.name: getattr(self, x.name) for x in fields(self)} | self.dispositions.to_json()


def shares(context: Context, options: SharesOptions) -> SharesResult:
    """Return the exact long-run shares of a mix of puts, which share the channels' counters."""
    snapshot_id = context.snapshot(options.snapshot, options.at)
    ladder = context.ladder()
    topology = consistent_topology(context.source, [snapshot_id])
    check_qmgr(options.qmgr, names_defined(topology), snapshot_id)
    puts = [PutVolume(options.qmgr, x, messages=float(n)) for x, n in options.objects.items()]
    mix = balance(puts, snapshot_id, topology, ladder)
    paths = Paths(network_of(context.source, snapshot_id), ladder)
    traffic = {x.request(snapshot_id): x.messages for x in puts}
    paths.plans_of(traffic)
    # The first hop has the shares of the mix, and not those of each object by itself.
    for put, row in zip(puts, mix.requests, strict=True):
        request = put.request(snapshot_id)
        routes = [x | {EXPECTED_SHARE: x[SHARE]} for x in row["routes"]]
        paths.plans[request] = replace(paths.plans[request], routes=routes)
    ends = expected_dispositions(paths, {Put.of(x): y for x, y in traffic.items()})
    return SharesResult(snapshot_id, options.qmgr, mix, ends)


def traffic_shares(
    context: Context, snapshot: str | None = None, at: Moment | None = None
) -> TrafficSharesResult:
    """Return the expected load if all the lake's messages were routed on one snapshot."""
    snapshot_id = context.snapshot(snapshot, at)
    context.lake.expect(MESSAGES.name)
    paths, warnings = Paths(network_of(context.lake, snapshot_id), context.ladder()), []
    try:
        found = replay.replay(context.lake, paths, route_options(context.settings))
    except ClwlError as error:
        found = _each_by_itself(context, paths)
        warnings.append(f"each object was balanced separately, because the replay failed: {error}")
    delivered = [x for x in found.routes if not x[c.REASON]]
    return TrafficSharesResult(
        snapshot_id,
        found.messages,
        _expected(delivered, (c.DEST_QMGR,)),
        _expected([x for x in delivered if x[c.CHANNEL]], (c.DEST_QMGR, c.CHANNEL)),
        _expected(found.routes, REQUEST),
        found.dispositions,
        warnings,
    )


def _each_by_itself(context: Context, paths: Paths) -> replay.Replay:
    """Use long-run shares, for a Spark session that has no folder to route in."""
    traffic = traffic_of_lake(context.source, paths.network.snapshot_id)
    base = base_of(traffic, paths.network.topology, paths.ladder)
    expected = (F.col(MESSAGES_OF) * F.col(SHARE)).alias(EXPECTED)
    routes = base.ends.select(*REQUEST[:-1], taken_channel(), expected).collect()
    rows = traffic.select(*Request._fields, MESSAGES_OF).collect()
    puts = {Put.of(Request(*x[:-1])): x[-1] for x in rows}
    ends = expected_dispositions(paths, puts)
    return replay.Replay(sum(puts.values(), 0.0), [x.asDict() for x in routes], ends)


def _expected(routes: Sequence[Row], keys: tuple[str, ...]) -> list[Row]:
    """Sum the expected messages by `keys`, largest first, and add each row's share."""
    sums: dict[tuple[Any, ...], float] = defaultdict(float)
    for row in routes:
        sums[tuple(row[x] for x in keys)] += row[EXPECTED]
    whole = sum(sums.values())
    return [
        {**dict(zip(keys, key, strict=True)), EXPECTED: count, SHARE: count / whole}
        for key, count in sorted(sums.items(), key=lambda x: (-x[1], str(x[0])))
        if count
    ]
