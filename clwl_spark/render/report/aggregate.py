"""Aggregate outcomes for the report, with their expected shares and subscribers."""

import shlex
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.analyses.shares.expected import SHARE, route_shares, taken_channel
from clwl_spark.errors import InputError, MissingLakeError
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import Step
from clwl_spark.paths.model import Put
from clwl_spark.paths.queues import Subscription
from clwl_spark.routing.hops import PathsOf
from clwl_spark.snapshots.snapshot import consistent_topology
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.materialize import Materialize, checkpoint, inline
from clwl_spark.store.lake import Lake
from clwl_spark.tables import MESSAGES, OUTCOMES, ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import DAY, HOUR, MILLISECOND, MINUTE, SECOND, moment_at

# MERGED aggregate:
# Outcomes, read twice: once summed up into what all else is made of, once counted over time.


COUNT: Final = "outcomes"
OUT_OF_ORDER: Final = "late"
FIRST: Final = "first_put"
_LAST: Final = "last_put"
_BUCKET: Final = "bucket"
_FEW: Final = 20_000
"""Up to so many sums are held by the driver."""

_SUMS: Final = f"""
    SELECT plan_id, snapshot_id, qmgr,
           coalesce(object_type, '{ObjectType.QUEUE}') AS object_type,
           coalesce(object_name, '') AS object_name,
           coalesce(object_qmgr, '') AS object_qmgr,
           CAST(coalesce(reason, 0) AS INT) AS reason,
           dest_qmgr, channel,
           coalesce(is_local, false) AS is_local,
           count(*) AS {COUNT},
           count(CASE WHEN out_of_order THEN 1 END) AS {OUT_OF_ORDER},
           min(put_time) AS {FIRST},
           max(put_time) AS {_LAST}
    FROM {{rows}}
    GROUP BY 1, 2, 3, 4, 5, 6, 7, 8, 9, 10"""  # noqa: S608
"""Null is what it means in tables that others wrote."""

_COUNTS: Final = f"""
    SELECT micros - (micros % {{width}} + {{width}}) % {{width}} AS {_BUCKET},
           dest_qmgr,
           count(*) AS {COUNT}
    FROM (SELECT unix_micros(put_time) AS micros, dest_qmgr FROM {{rows}}
          WHERE coalesce(reason, 0) = 0 AND dest_qmgr IS NOT NULL AND put_time IS NOT NULL)
    GROUP BY 1, 2"""  # noqa: S608

_WIDTHS: Final = (
    *(n * MILLISECOND for n in (1, 2, 5, 10, 20, 50, 100, 200, 500)),
    *(n * SECOND for n in (1, 2, 5, 10, 15, 30)),
    *(n * MINUTE for n in (1, 2, 5, 10, 15, 30)),
    *(n * HOUR for n in (1, 2, 3, 4, 6, 12)),
    *(n * DAY for n in (1, 2, 4, 7, 14, 28, 56, 112, 224, 448)),
)
"""Lengths of a bucket that people count in; each at most two and a half times the one before."""
MOST_BUCKETS: Final = 60


class NothingRoutedError(InputError):
    """The lake has no outcomes that a report could be about."""

    def __init__(self, lake: Lake) -> None:
        """Name the lake."""
        command = shlex.join(["clwl", "route", lake.option, lake.root])
        super().__init__(f"nothing was routed yet in lake {lake.root}. Run `{command}` first")


@dataclass(frozen=True, slots=True)
class Aggregate:
    """The outcomes, summed up; all is worked out.

    Attributes:
        rows: one row per plan, request, way and reason: (plan_id, snapshot_id, qmgr, object_type,
            object_name, object_qmgr, reason, dest_qmgr, channel, is_local, outcomes, late, and
            put_time of the first in microseconds since 1970).
        over_time: outcomes that have a destination by (start of the bucket of time in microseconds
            since 1970, destination).
        first: least put_time, UTC; None = no outcome has one.
        last: greatest put_time.
        width: length of a bucket, microseconds.
        keep: what to do with frames made of `rows` that several steps read.
    """

    rows: DataFrame
    over_time: Mapping[tuple[int, str], int]
    first: datetime | None
    last: datetime | None
    width: int
    keep: Materialize


def aggregated(lake: Lake) -> Aggregate:
    """Sum the outcomes up.

    Raises:
        MissingLakeError: there are neither outcomes nor messages.
        NothingRoutedError: there are no outcomes yet.
    """
    summed = _query_outcomes(lake, _SUMS)
    ((first, last, count),) = summed.agg(
        F.unix_micros(F.min(FIRST)), F.unix_micros(F.max(_LAST)), F.count(F.lit(1))
    ).collect()
    if not count:
        raise NothingRoutedError(lake)
    width, keep = bucket_width(first or 0, last or 0), inline if count <= _FEW else checkpoint
    return Aggregate(
        keep(summed.withColumn(FIRST, F.unix_micros(FIRST)).drop(_LAST)),
        _over_time(lake, width),
        moment_of(first),
        moment_of(last),
        width,
        keep,
    )


def bucket_width(first: int, last: int) -> int:
    """The shortest width that cuts a period into at most 60 buckets; all in microseconds.

    Buckets begin at multiples of the width since 1970. A period that the shortest width does not
    cut into less than 24 has 24 at least.
    """
    fitting = (x for x in _WIDTHS if last // x - first // x < MOST_BUCKETS)
    return next(fitting, _WIDTHS[-1])


def moment_of(microseconds: int | None) -> datetime | None:
    """Microseconds since 1970 as a moment in UTC."""
    return None if microseconds is None else moment_at(microseconds)


def _outcomes(lake: Lake) -> DataFrame:
    if lake.exists(OUTCOMES.name):
        return lake.read(OUTCOMES.name)
    if lake.exists(MESSAGES.name):
        raise NothingRoutedError(lake)
    raise MissingLakeError(OUTCOMES.name, f"lake {lake.root}")


def _over_time(lake: Lake, width: int) -> dict[tuple[int, str], int]:
    """Outcomes that have a destination and a put_time, by bucket and destination."""
    counts = _query_outcomes(lake, _COUNTS, width=width).collect()
    return {(row[_BUCKET], row[c.DEST_QMGR]): row[COUNT] for row in counts}


def _query_outcomes(lake: Lake, question: str, **words: int) -> DataFrame:
    """The answer to a question about outcomes, worked out.

    Raises:
        MissingLakeError, NothingRoutedError: as `aggregated`.
    """
    sql = question.format(rows="{rows}", **words)
    return checkpoint(lake.spark.sql(sql, rows=_outcomes(lake)))


# MERGED expecting:
# Where messages were expected to go: the long-run shares of the plans that they were routed by.


EXPECTED: Final = "expected"
_PAIR: Final = (c.QMGR, c.OBJECT_NAME)


def expected_ways(lake: TableSource, aggregate: Aggregate) -> DataFrame:
    """The share of each way that its plans give it, each plan by itself.

    Where an object has several plans, they are weighed by their outcomes.

    Args:
        lake: with the plans that routing made.
        aggregate: the outcomes' sums.

    Grain: one row per sender, object, destination and channel (null = it stays there): (qmgr,
    object_name, dest_qmgr, channel, expected), which sums to 1 for sender and object.
    """
    used = aggregate.rows.groupBy(c.PLAN_ID).agg(F.sum(COUNT).alias(COUNT))
    plans = aggregate.keep(lake.read_or_empty(ROUTE_PLANS.name).join(used, c.PLAN_ID))
    candidates = lake.read_or_empty(ROUTE_CANDIDATES.name)
    ids = [row[0] for row in plans.select(c.SNAPSHOT_ID).distinct().collect()]
    ends = route_shares(
        plans,
        candidates.join(plans.select(c.PLAN_ID), c.PLAN_ID, "left_semi"),
        consistent_topology(lake, ids),
    )
    outcomes = F.col(COUNT) / F.col("choices") * F.col(SHARE)
    arrives = (F.col(c.REASON) == 0) & F.col(c.DEST_QMGR).isNotNull()
    by_way = ends.where(arrives & (F.col(SHARE) > 0)).groupBy(*_PAIR, c.DEST_QMGR, taken_channel())
    whole = F.sum(EXPECTED).over(Window.partitionBy(*_PAIR))
    return by_way.agg(F.sum(outcomes).alias(EXPECTED)).withColumn(EXPECTED, F.col(EXPECTED) / whole)


# MERGED publications:
# Publications followed through their topic hosts to the subscriptions that get them.
#
# Outcomes say which way each publication went from where it was put. What a topic host sends on is
# no choice: every queue manager that subscribes gets a copy, so its counts follow from them.
#
# Source: SEMANTICS 9, P18.


TOP_TOPICS: Final = 12
TOP_SNAPSHOTS: Final = 5
_LOCAL: Final = ""


@dataclass(frozen=True, slots=True)
class Copies:
    """Copies of publications that go one way.

    Attributes:
        at_qmgr: from here: where it was published, or a topic host.
        dest_qmgr: to there; the same one = they stay.
        channel: None = none.
        messages: how many.
        is_sent_on: dest_qmgr is a topic host, which hands them on to others.
        subscriptions: user subscriptions there that get them.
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
        qmgr: the queue manager.
        topic: the topic string.
        snapshot_id: the snapshot in force.
        outcomes: choices that were made.
        copies: where they go, hop by hop.
        own: subscriptions of the publishing queue manager, which get each without a choice.
    """

    qmgr: str
    topic: str
    snapshot_id: str
    outcomes: int
    copies: tuple[Copies, ...]
    own: tuple[Subscription, ...] = ()


@dataclass
class _TopicOutcomes:
    """The outcomes of one publisher, topic string and snapshot: (destination, channel, count)."""

    key: tuple[str, str, str]
    ways: list[tuple[str, str | None, int]] = field(default_factory=list)

    @property
    def place(self) -> Put:
        """The first put."""
        _, qmgr, topic = self.key
        return Put(qmgr, topic, object_type=ObjectType.TOPIC.value)

    @property
    def outcomes(self) -> int:
        """All of them."""
        return sum(count for _, _, count in self.ways)


def publications(aggregate: Aggregate, paths_of: PathsOf) -> tuple[Publication, ...]:
    """The publications with most outcomes, at most `TOP_TOPICS` of at most `TOP_SNAPSHOTS`."""
    by_snapshot = defaultdict[str, list[_TopicOutcomes]](list)
    for one in _busiest(aggregate):
        by_snapshot[one.key[0]].append(one)
    followed = [
        publication
        for snapshot_id, published in list(by_snapshot.items())[:TOP_SNAPSHOTS]
        for publication in _followed(paths_of(snapshot_id), published)
    ]
    return tuple(sorted(followed, key=lambda x: (-x.outcomes, x.qmgr, x.topic, x.snapshot_id)))


def _busiest(aggregate: Aggregate) -> list[_TopicOutcomes]:
    """Those with most outcomes, the most first."""
    key = (c.SNAPSHOT_ID, c.QMGR, c.OBJECT_NAME)
    arrived = aggregate.rows.where(
        (F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value)
        & (F.col(c.REASON) == 0)
        & F.col(c.DEST_QMGR).isNotNull()
        & F.col(c.SNAPSHOT_ID).isNotNull()
    )
    total = F.sum(COUNT).alias(COUNT)
    top = arrived.groupBy(*key).agg(total).orderBy(F.desc(COUNT), *key).limit(TOP_TOPICS)
    ways = arrived.join(F.broadcast(top.drop(COUNT)), list(key))
    rows = ways.groupBy(*key, c.DEST_QMGR, c.CHANNEL).agg(total).collect()
    by_key: dict[tuple[str, str, str], _TopicOutcomes] = {}
    for row in sorted(rows, key=lambda x: (x[c.DEST_QMGR], x[c.CHANNEL] or _LOCAL)):
        at = (row[c.SNAPSHOT_ID], row[c.QMGR], row[c.OBJECT_NAME])
        way = (row[c.DEST_QMGR], row[c.CHANNEL], row[COUNT])
        by_key.setdefault(at, _TopicOutcomes(at)).ways.append(way)
    return sorted(by_key.values(), key=lambda x: (-x.outcomes, x.key))


def _followed(paths: Paths, published: Sequence[_TopicOutcomes]) -> Iterator[Publication]:
    """Combine the routed first hops of one snapshot with the steps of the path engine."""
    paths.explore(x.place for x in published)
    for one in published:
        snapshot_id, qmgr, topic = one.key
        first = paths.steps[one.place]
        copies = _copies(paths, first, one.ways)
        yield Publication(qmgr, topic, snapshot_id, one.outcomes, copies, _served(first, qmgr))


def _copies(
    paths: Paths, step: Step, ways: Iterable[tuple[str, str | None, int]]
) -> tuple[Copies, ...]:
    """Return the copies that leave a step, followed by those that topic hosts forward."""
    qmgr, copies, received = step.hop.place.qmgr, [], Counter[str]()
    hosts = {x.to.qmgr: paths.steps[x.to] for x in step.transfers if x.to and not x.subscription}
    for dest, channel, count in ways:
        served = _served(hosts.get(dest, step), dest) if dest != qmgr else ()
        copies.append(Copies(qmgr, dest, channel, count, dest in hosts, served))
        received[dest] += count
    for name in (x for x in received if x in hosts):
        links = (x.crossing.link for x in reversed(hosts[name].transfers) if x.crossing)
        for dest, channel in sorted({x.dest: x.channel for x in links}.items()):
            served = _served(hosts[name], dest)
            copies.append(Copies(name, dest, channel, received[name], subscriptions=served))
    return tuple(copies)


def _served(step: Step, qmgr: str) -> tuple[Subscription, ...]:
    subscriptions = (x.subscription for x in step.transfers if x.subscription)
    return tuple(dict.fromkeys(x for x in subscriptions if x.qmgr == qmgr))
