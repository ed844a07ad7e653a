"""Sum the choices of every queue manager for the report, with the subscribers of topics.

For publications, outcomes show only the first hop. A topic host makes no choice, because every
queue manager that subscribes gets a copy, so the later counts follow from the first.

The stored counts sum the routed messages in buckets of `BUCKET`, which is ten minutes. A chart
whose bucket is not a multiple of that needs the single messages. Widths are in microseconds.

Source: SEMANTICS 9, P18.
"""

import shlex
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final, NamedTuple

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import InputError, MissingLakeError
from clwl_spark.lakehouse.counts.covered_period import covered_period
from clwl_spark.lakehouse.counts.reading import Counts, read_counts
from clwl_spark.lakehouse.counts.stored import stored_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.frames import open_views
from clwl_spark.mq.vocabulary import DAILY_HOPS, ObjectType, Via
from clwl_spark.routing.links.hops import OpenPaths
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.subscriptions import Subscription
from clwl_spark.rows import group_by, only_keys
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.materialize import Materialize, checkpoint, inline
from clwl_spark.tables import MESSAGES, OUTCOMES, SIGHTINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import BUCKET, WEIGHT
from clwl_spark.tables.hops import HOP
from clwl_spark.tables.timestamps import DAY, HOUR, MILLISECOND, MINUTE, SECOND, to_epoch_micros

COUNT: Final = "outcomes"
OUT_OF_ORDER: Final = "late"
FIRST: Final = "first_put"
_IS_FIRST: Final = "is_first"
_MAX_DRIVER_ROWS: Final = 20_000
"""Up to this many rows of sums are kept on the driver."""

_MAX_DETAIL_MESSAGES: Final = 100_000
"""Up to this many messages are read singly, for a chart that is finer than the stored counts."""

_SUMS: Final = f"""
    SELECT plan_id, snapshot_id, qmgr,
           coalesce(object_type, '{ObjectType.QUEUE}') AS object_type,
           coalesce(object_name, '') AS object_name,
           coalesce(object_qmgr, '') AS object_qmgr,
           CAST(coalesce(reason, 0) AS INT) AS reason,
           dest_qmgr, channel,
           coalesce(is_local, false) AS is_local,
           hop = 1 AS {_IS_FIRST},
           sum(messages) AS {COUNT},
           sum(CASE WHEN out_of_order THEN messages ELSE 0 END) AS {OUT_OF_ORDER},
           unix_micros(min(put_time)) AS {FIRST}
    FROM counted_choices
    GROUP BY 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11"""  # noqa: S608
"""Tables that other programs wrote may have nulls, which get their default meaning."""

_WIDTHS: Final = (
    *(count * MILLISECOND for count in (1, 2, 5, 10, 20, 50, 100, 200, 500)),
    *(count * SECOND for count in (1, 2, 5, 10, 15, 30)),
    *(count * MINUTE for count in (1, 2, 5, 10, 15, 30)),
    *(count * HOUR for count in (1, 2, 3, 4, 6, 12)),
    *(count * DAY for count in (1, 2, 4, 7, 14, 28, 56, 112, 224, 448)),
)
"""Round bucket lengths, each at most two and a half times the one before."""
MAX_BUCKETS: Final = 60


class NothingRoutedError(InputError):
    """The lake has no outcomes to report on."""

    def __init__(self, lake: Lake) -> None:
        command = shlex.join(["clwl", "route", lake.option, lake.root, "--hops", str(DAILY_HOPS)])
        text = f"nothing was routed yet in lake {lake.root}. Run `{command}` first"
        if lake.span:
            text = (
                f"lake {lake.root} has no routed messages {lake.span.text}. Specify another "
                f"period, or run `{command}` first"
            )
        super().__init__(text)


@dataclass(frozen=True, slots=True)
class OutcomeSums:
    """The choices of all hops, summed up and materialized.

    Attributes:
        rows: one row per plan, request, route and reason: (plan_id, snapshot_id, qmgr, object_type,
            object_name, object_qmgr, reason, dest_qmgr, channel, is_local, outcomes, late,
            first_put in microseconds since 1970).
        first: the earliest put_time; None = no outcome has one.
        keep: materializes a frame derived from `rows` that several queries read.
        traced_gateways: the queue managers whose later hops are left out; see `_traced_gateways`.
    """

    rows: DataFrame
    first: datetime | None
    last: datetime | None
    keep: Materialize
    counts: Counts
    traced_gateways: Sequence[str] = ()

    @property
    def first_hops(self) -> "OutcomeSums":
        """Only the applications' own puts, in which each message counts once."""
        return replace(self, rows=self.rows.where(_IS_FIRST))


def sum_choices(lake: Lake) -> OutcomeSums:
    """Return the counts of routed messages that the report is built from.

    They are grouped by put, route and reason code.

    Raises:
        MissingLakeError: there are neither outcomes nor messages.
        NothingRoutedError: there are no outcomes yet.
    """
    if not lake.exists(OUTCOMES.name) and not lake.exists(MESSAGES.name):
        raise MissingLakeError(OUTCOMES.name, f"lake {lake.root}")
    period = covered_period(lake)
    counts = read_counts(lake)
    with open_views(counts, [_SUMS]) as views:
        rows = checkpoint(views.query(_SUMS))
    traced = _traced_gateways(counts)
    if traced:
        rows = rows.where(F.col(_IS_FIRST) | ~F.col(c.QMGR).isin(traced))
    row_count = rows.count()
    if not row_count:
        raise NothingRoutedError(lake)
    # Few rows are kept on the driver, where joins with them are faster. More are checkpointed.
    keep = inline if row_count <= _MAX_DRIVER_ROWS else checkpoint
    return OutcomeSums(keep(rows), period.first_put, period.last_put, keep, counts, traced)


def _traced_gateways(counts: Counts) -> list[str]:
    """Return the gateways whose puts are in the counts twice.

    A gateway's put can appear twice: as the predicted later hop of a sender's message, and as a
    message of its own if the gateway's activity trace was loaded. On such gateways the predicted
    hops are left out, so that each put counts once.
    """
    # A first hop that came over a cluster channel is a put from such a trace.
    traced = counts.hops.where((F.col(HOP) == 1) & (F.col(c.VIA) == Via.CLUSTER.value))
    # `sightings` lists the traced puts that a load matched with their senders' messages. Nothing
    # counts twice on those queue managers, so they keep their later hops.
    if counts.lake.exists(SIGHTINGS.name):
        linked = counts.lake.read(SIGHTINGS.name).select(c.QMGR).distinct()
        traced = traced if traced.isEmpty() else traced.join(linked, c.QMGR, "left_anti")
    return [qmgr for (qmgr,) in traced.select(c.QMGR).distinct().collect()]


def chart_width(lake: Lake, first_put: datetime, last_put: datetime, most: int) -> int:
    """Return the length of a time bucket for a chart with at most `most` buckets, in microseconds.

    A width that is not a multiple of the stored counts' bucket needs the single messages. If there
    are too many of those, it is rounded up.
    """
    width = bucket_width(to_epoch_micros(first_put), to_epoch_micros(last_put), most)
    if width % BUCKET == 0:
        return width

    stored = stored_counts(lake)
    if stored:
        ((messages,),) = stored.counts.agg(F.sum(WEIGHT)).collect()
        if (messages or 0) > _MAX_DETAIL_MESSAGES:
            return width + -width % BUCKET  # Round up to whole stored buckets.
    return width


def bucket_width(first: int, last: int, most: int = MAX_BUCKETS) -> int:
    """Return the shortest round width that cuts a period into at most `most` buckets.

    All values are microseconds, and buckets begin at multiples of the width since 1970. There are
    at least 40% of that many, unless even the shortest width gives fewer.
    """
    fitting = (width for width in _WIDTHS if last // width - first // width < most)
    return next(fitting, _WIDTHS[-1])


TOP_TOPICS: Final = 12
TOP_SNAPSHOTS: Final = 5


@dataclass(frozen=True, slots=True)
class Copies:
    """The copies of a topic's publications that take one route.

    Attributes:
        at_qmgr: where they start: the publisher's queue manager, or a topic host.
        dest_qmgr: where they go; equal to `at_qmgr` if they stay.
        is_sent_on: `dest_qmgr` is a topic host, which forwards them.
        subscriptions: the user subscriptions there that get them.
    """

    at_qmgr: str
    dest_qmgr: str
    channel: str | None
    messages: int
    is_sent_on: bool = False
    subscriptions: tuple[Subscription, ...] = ()


@dataclass(frozen=True, slots=True)
class Publication:
    """What one queue manager published to one topic string under one snapshot.

    Attributes:
        outcomes: the number of routing choices.
        copies: where they go, hop by hop.
        own: the publishing queue manager's subscriptions, which get every publication.
    """

    qmgr: str
    topic: str
    snapshot_id: str
    outcomes: int
    copies: tuple[Copies, ...]
    own: tuple[Subscription, ...] = ()


_Route = tuple[str, str | None, int]
"""A destination, its channel, and the number of outcomes."""


class _TopicKey(NamedTuple):
    snapshot_id: str
    qmgr: str
    topic: str


def follow_publications(aggregate: OutcomeSums, paths_of: OpenPaths) -> tuple[Publication, ...]:
    """Follow the busiest publications to their subscribers, for up to `TOP_SNAPSHOTS` snapshots.

    `paths_of` returns the path engine of a snapshot.
    """
    routes = _busiest_topics(aggregate)
    outcomes = {key: sum(count for _, _, count in routes[key]) for key in routes}
    busiest_first = sorted(routes, key=lambda key: (-outcomes[key], key))
    by_snapshot = group_by(busiest_first, lambda key: key.snapshot_id)
    followed = []
    for snapshot_id, keys in list(by_snapshot.items())[:TOP_SNAPSHOTS]:
        paths = paths_of(snapshot_id)
        puts = {key: Put(key.qmgr, key.topic, object_type=ObjectType.TOPIC.value) for key in keys}
        # This computes the hops of these puts and caches them in `paths.flow_hops`.
        paths.explore(puts.values())
        for key, put in puts.items():
            first = paths.flow_hops[put]
            copies = _copies(paths, first, routes[key])
            own = _subscriptions_on(first, key.qmgr)
            followed.append(
                Publication(key.qmgr, key.topic, snapshot_id, outcomes[key], copies, own)
            )
    return tuple(sorted(followed, key=lambda x: (-x.outcomes, x.qmgr, x.topic, x.snapshot_id)))


def _busiest_topics(aggregate: OutcomeSums) -> dict[_TopicKey, list[_Route]]:
    key = (c.SNAPSHOT_ID, c.QMGR, c.OBJECT_NAME)
    arrived = aggregate.rows.where(
        (F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value)
        & (F.col(c.REASON) == 0)
        & F.col(c.DEST_QMGR).isNotNull()
        & F.col(c.SNAPSHOT_ID).isNotNull()
    )
    total = F.sum(COUNT).alias(COUNT)
    top = arrived.groupBy(*key).agg(total).orderBy(F.desc(COUNT), *key).limit(TOP_TOPICS)
    routes = arrived.join(broadcast(top.drop(COUNT)), list(key))
    rows = routes.groupBy(*key, c.DEST_QMGR, c.CHANNEL).agg(total).collect()
    by_key: dict[_TopicKey, list[_Route]] = {}
    for row in sorted(rows, key=lambda row: (row[c.DEST_QMGR], row[c.CHANNEL] or "")):
        topic_key = _TopicKey(row[c.SNAPSHOT_ID], row[c.QMGR], row[c.OBJECT_NAME])
        by_key.setdefault(topic_key, []).append((row[c.DEST_QMGR], row[c.CHANNEL], row[COUNT]))
    return by_key


def _copies(paths: Paths, flow_hop: FlowHop, routes: Iterable[_Route]) -> tuple[Copies, ...]:
    """Return how many copies of a topic's publications each channel carries, and for whom.

    The publisher's routes come first, then those on which topic hosts forward the copies.

    `flow_hop` and `routes` are the publisher's.
    """
    qmgr = flow_hop.hop.place.qmgr
    # These are the topic hosts, each with the hop at which it forwards the publication.
    topic_hosts = {
        transfer.to.qmgr: paths.flow_hops[transfer.to]
        for transfer in flow_hop.transfers
        if transfer.to and not transfer.subscription
    }
    copies = []
    received = Counter[str]()
    for dest, channel, count in routes:
        # A topic host's subscriptions are in its own hop. The publisher's are reported separately,
        # as `Publication.own`.
        subscriptions = (
            _subscriptions_on(topic_hosts.get(dest, flow_hop), dest) if dest != qmgr else ()
        )
        copies.append(Copies(qmgr, dest, channel, count, dest in topic_hosts, subscriptions))
        received[dest] += count

    for host, count in only_keys(received, topic_hosts).items():
        copies += _forwarded_copies(host, topic_hosts[host], count)
    return tuple(copies)


def _forwarded_copies(host: str, flow_hop: FlowHop, count: int) -> list[Copies]:
    # In reverse, so that the first channel to each destination wins.
    channels = {link.dest: link.channel for link in reversed(flow_hop.links)}
    return [
        Copies(host, dest, channel, count, subscriptions=_subscriptions_on(flow_hop, dest))
        for dest, channel in sorted(channels.items())
    ]


def _subscriptions_on(flow_hop: FlowHop, qmgr: str) -> tuple[Subscription, ...]:
    subscriptions = (
        transfer.subscription
        for transfer in flow_hop.transfers
        if transfer.subscription and transfer.subscription.qmgr == qmgr
    )
    return tuple(dict.fromkeys(subscriptions))
