"""The report's routes: shares against expectations, and eliminated candidates."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.analyses.what_if.comparison import WAY, ways_that_wait
from clwl_spark.render.report.aggregate import COUNT, Aggregate
from clwl_spark.render.report.data import (
    ChannelStory,
    Deviation,
    Funnel,
    ObjectShares,
    Share,
    SnapshotUse,
    TrafficShift,
)
from clwl_spark.rules.marking import keep_most_recently_used
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import with_limit
from clwl_spark.spark.frames import frame_from_rows, greatest_by
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import (
    BALANCE_HISTORY,
    QUEUE_MANAGERS,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOTS,
)
from clwl_spark.tables import columns as c

# MERGED ladder:
# What plans say of the messages: candidates that the rules leave, and channels nobody took.


TOP_FINDINGS: Final = 50
ROUTE: Final = -1
"""Stands for the rule where none eliminated a candidate: rule 0 is one."""
STATE_RULES: Final = (5, 7, 8, 9, 10, 11)
"""Rules that look at what an object is in now, and not at how the cluster is designed."""

_LINK: Final = (c.QMGR, c.DEST_QMGR, c.CHANNEL)
_ASKED: Final = (c.OBJECT_NAME, c.OBJECT_TYPE, c.OBJECT_QMGR)
_CHOICES: Final = "choices"
_MESSAGES: Final = "messages"
_SINCE: Final = "since"
_IS_ROUTE: Final = "is_route"
_ROUTES: Final = "routes"
_RULE: Final = "rule"
_CARRIED: Final = "carried"
_ROUTE_FOR: Final = "route_for"
_ROUTE_OBJECT: Final = "route_object"
_HELD: Final = "held"
_AVOIDED: Final = "avoided"
_AVOIDED_OBJECT: Final = "avoided_object"
_AVOIDED_RULE: Final = "avoided_rule"
_ROUNDED: Final = 6
"""Digits of messages in which two sums are told apart: of copies there are thirds."""


@dataclass(frozen=True, slots=True)
class LadderTraffic:
    """Candidates and channels with the messages that they concern; all is worked out.

    Attributes:
        weights: one row per plan that outcomes name: (plan_id, qmgr, object_name, object_type,
            object_qmgr, snapshot_id, messages).
        judged: one row per candidate of these plans: the candidate's columns and the weights.
        shown: the same with rule 15, by the history after the last routed batch.
        channels: one row per sender, destination and channel (null = none): (`_LINK`, carried,
            status, route_for, route_object, avoided, avoided_object, avoided_rule).
    """

    weights: DataFrame
    judged: DataFrame
    shown: DataFrame
    channels: DataFrame


def ladder(lake: TableSource, aggregate: Aggregate) -> LadderTraffic:
    """Join plans and candidates with the outcomes' counts."""
    weights = aggregate.keep(_weights(lake, aggregate))
    candidates = lake.read_or_empty(ROUTE_CANDIDATES.name)
    judged = aggregate.keep(candidates.join(weights, c.PLAN_ID))
    remote = aggregate.rows.where(F.col(c.DEST_QMGR).isNotNull() & ~F.col(c.IS_LOCAL))
    carried = remote.groupBy(*_LINK).agg(F.sum(COUNT).alias(_CARRIED))
    stories = _stories(judged, remote).withColumn(_CARRIED, F.lit(0).cast("bigint"))
    # Not a join: both come from the same sums, and a channel may be null.
    both = stories.unionByName(carried, allowMissingColumns=True)
    channels = both.groupBy(*_LINK).agg(
        *(F.max(x).alias(x) for x in stories.columns if x not in _LINK)
    )
    return LadderTraffic(weights, judged, _with_rule_15(lake, judged), checkpoint(channels))


def messages_routed(routing: LadderTraffic) -> int:
    """Messages behind the outcomes: a publication with several copies counts once."""
    messages: float
    ((messages,),) = routing.weights.agg(F.coalesce(F.sum(_MESSAGES), F.lit(0.0))).collect()
    return round(messages)


def funnel(routing: LadderTraffic) -> Funnel:
    """Candidates, each counted once per message that has it, and the rules that eliminated them."""
    rule = F.coalesce(c.ELIMINATED_BY, F.lit(ROUTE)).alias(_RULE)
    counts = routing.shown.groupBy(rule).agg(F.sum(_MESSAGES).alias(_MESSAGES)).collect()
    by_rule = {row[_RULE]: round(row[_MESSAGES]) for row in counts}
    candidates = sum(by_rule.values())
    by_rule.pop(ROUTE, None)
    plans = routing.judged.select(c.PLAN_ID, _MESSAGES).distinct()
    ((messages,),) = plans.agg(F.coalesce(F.sum(_MESSAGES), F.lit(0.0))).collect()
    return Funnel(candidates, by_rule, round(messages))


def idle_channels(routing: LadderTraffic) -> tuple[ChannelStory, ...]:
    """Channels that were routes of messages and carried none."""
    idle = (F.col(_CARRIED) == 0) & (F.col(_ROUTE_FOR) > 0)
    return _stories_of(
        routing.channels.where(idle), _ROUTE_FOR, _ROUTE_OBJECT, F.lit(None).cast("int")
    )


def avoided_channels(routing: LadderTraffic) -> tuple[ChannelStory, ...]:
    """Channels that their state, or that of what they lead to, kept messages from."""
    avoided = F.col(_AVOIDED) > 0
    return _stories_of(
        routing.channels.where(avoided), _AVOIDED, _AVOIDED_OBJECT, F.col(_AVOIDED_RULE)
    )


def holding_channels(
    lake: TableSource, aggregate: Aggregate, routing: LadderTraffic
) -> tuple[tuple[ChannelStory, ...], int]:
    """Channels that were down when messages were put to them, and how many messages wait so."""
    name = F.struct(*_ASKED, c.SNAPSHOT_ID)
    waiting = aggregate.rows.join(ways_that_wait(lake, aggregate.rows), list(WAY))
    most = greatest_by(c.SNAPSHOT_ID, COUNT).alias(c.SNAPSHOT_ID)
    of_object = waiting.groupBy(*_LINK, *_ASKED).agg(F.sum(COUNT).alias(_MESSAGES), most)
    rows = checkpoint(
        of_object.groupBy(*_LINK)
        .agg(
            greatest_by(name, _MESSAGES).alias(_ROUTE_OBJECT),
            F.sum(_MESSAGES).alias(_HELD),
        )
        .join(routing.channels.select(*_LINK, c.STATUS), list(_LINK), "left")
    )
    ((messages,),) = rows.agg(F.coalesce(F.sum(_HELD), F.lit(0))).collect()
    return _stories_of(rows, _HELD, _ROUTE_OBJECT, F.lit(None).cast("int")), messages


def _stories_of(
    channels: DataFrame, weight: str, name: str, rule: Column
) -> tuple[ChannelStory, ...]:
    """The channels with most messages."""
    rows: list[Any] = (
        channels.orderBy(F.desc(weight), *_LINK)
        .limit(TOP_FINDINGS)
        .select(*_LINK, c.STATUS, name, weight, rule.alias(_RULE))
        .collect()
    )
    return tuple(
        ChannelStory(
            row[c.QMGR], row[c.DEST_QMGR], row[c.CHANNEL], row[c.STATUS],
            row[name][c.OBJECT_NAME], round(row[weight]), row[_RULE], row[name][c.OBJECT_TYPE],
            row[name][c.OBJECT_QMGR], row[name][c.SNAPSHOT_ID] or "",
        )
        for row in rows
    )  # fmt: skip


def _weights(lake: TableSource, aggregate: Aggregate) -> DataFrame:
    """Messages per plan: its outcomes, less the further copies of a publication."""
    plans = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, _CHOICES)
    request = (c.PLAN_ID, c.SNAPSHOT_ID, c.QMGR, *_ASKED)
    used = aggregate.rows.groupBy(*request).agg(F.sum(COUNT).alias(COUNT))
    copies = F.greatest(F.coalesce(_CHOICES, F.lit(1)), F.lit(1))
    since = lake.read_or_empty(SNAPSHOTS.name).select(
        c.SNAPSHOT_ID, F.col(c.VALID_FROM).alias(_SINCE)
    )
    return (
        used.join(plans, c.PLAN_ID, "left")
        .withColumn(_MESSAGES, F.col(COUNT) / copies)
        .drop(COUNT, _CHOICES)
        .join(since, c.SNAPSHOT_ID, "left")
    )


def _with_rule_15(lake: TableSource, judged: DataFrame) -> DataFrame:
    """The candidates with those cut that the last history leaves no room for."""
    limited = with_limit(judged, lake.read_or_empty(QUEUE_MANAGERS.name))
    return keep_most_recently_used(limited, lake.read_or_empty(BALANCE_HISTORY.name))


def _stories(judged: DataFrame, remote: DataFrame) -> DataFrame:
    """Per channel: its latest status, the messages it was a route of, and those it was kept from.

    Args:
        judged: as `LadderTraffic` has them.
        remote: sums of the outcomes that leave; what is bound takes a channel that is no route.

    Grain: from one row per candidate to one per sender, destination and channel.
    """
    choice = (c.PLAN_ID, c.CHOICE, *_LINK)
    number = F.col(c.ELIMINATED_BY)
    took = remote.groupBy(c.PLAN_ID, *_LINK).agg(F.sum(COUNT).alias(_CARRIED))
    # A channel shared in several clusters has several rows: it counts once per choice.
    per_choice = (
        judged.where(~F.col(c.IS_LOCAL) & F.col(c.CHANNEL).isNotNull())
        .groupBy(*choice, *_ASKED, c.SNAPSHOT_ID, _MESSAGES, _SINCE)
        .agg(
            F.bool_or(number.isNull()).alias(_IS_ROUTE),
            F.min(F.when(number.isin(*STATE_RULES), number)).alias(_RULE),
            F.max(c.STATUS).alias(c.STATUS),
        )
        .withColumn(_ROUTES, F.count_if(_IS_ROUTE).over(Window.partitionBy(c.PLAN_ID, c.CHOICE)))
        .join(took, [c.PLAN_ID, *_LINK], "left")
    )
    # With fewer messages than routes some cannot have any.
    enough = F.col(_IS_ROUTE) & (F.col(_MESSAGES) >= F.col(_ROUTES))
    others = F.col(_MESSAGES) - F.coalesce(_CARRIED, F.lit(0))
    avoided = ~F.col(_IS_ROUTE) & F.col(_RULE).isNotNull() & (others > 0)
    since = F.coalesce(_SINCE, F.timestamp_seconds(F.lit(0)))
    of_object = per_choice.groupBy(*_LINK, *_ASKED).agg(
        F.max_by(c.STATUS, since).alias(c.STATUS),
        F.max(since).alias(_SINCE),
        _sum_where(enough, F.col(_MESSAGES)).alias(_ROUTE_FOR),
        _example(enough).alias(_ROUTE_OBJECT),
        _sum_where(avoided, others).alias(_AVOIDED),
        _example(avoided).alias(_AVOIDED_OBJECT),
    )
    return of_object.groupBy(*_LINK).agg(
        F.max_by(c.STATUS, _SINCE).alias(c.STATUS),
        F.sum(_ROUTE_FOR).alias(_ROUTE_FOR),
        _of_most(_ROUTE_FOR, _example_object(_ROUTE_OBJECT)).alias(_ROUTE_OBJECT),
        F.sum(_AVOIDED).alias(_AVOIDED),
        _of_most(_AVOIDED, _example_object(_AVOIDED_OBJECT)).alias(_AVOIDED_OBJECT),
        _of_most(_AVOIDED, F.col(_AVOIDED_OBJECT)[_RULE]).alias(_AVOIDED_RULE),
    )


def _example(condition: Column) -> Column:
    """Snapshot and rule of the plan of an object that has most messages; of equal ones the last."""
    example = F.struct(c.SNAPSHOT_ID, _RULE)
    return greatest_by(example, F.round(_MESSAGES, _ROUNDED), where=condition)


def _example_object(example: str) -> Column:
    """An object, and the snapshot of its example."""
    return F.struct(*_ASKED, F.col(example)[c.SNAPSHOT_ID].alias(c.SNAPSHOT_ID))


def _of_most(messages: str, what: Column) -> Column:
    """What the object with most messages has; of equal ones the last."""
    return greatest_by(what, F.round(messages, _ROUNDED), *_ASKED, where=F.col(messages) > 0)


def _sum_where(condition: Column, messages: Column) -> Column:
    return F.sum(F.when(condition, messages).otherwise(0.0))


# MERGED ways:
# Which way messages go: shares per sender and object, against what is expected, and over time.


TOP_OBJECTS: Final = 12
DESTINATIONS: Final = 8
FAR: Final = 0.05
"""A share is far from the expected one from here on."""
FEW: Final = 10
"""Of fewer messages nothing is said: turns that are not over yet shift their shares."""
MOVED: Final = 0.1
"""Traffic moved if at least this part of it went otherwise than before."""

_PAIR: Final = (c.QMGR, c.OBJECT_NAME)
_WAY: Final = (*_PAIR, c.DEST_QMGR, c.CHANNEL)
_EXPECTED: Final = "expected"
_TOTAL: Final = "total"
_PLACE: Final = "place"
_WAYS: Final = "ways"
_TOLD: Final = "told"
_OFF: Final = "off"
_SHARE: Final = "share"
_WORST: Final = "worst"
_AT: Final = "at"
_BEFORE: Final = "before"
_AFTER: Final = "after"


def shares(aggregate: Aggregate, expected: DataFrame) -> DataFrame:
    """How many messages went each way, and which share was expected to.

    Args:
        aggregate: the outcomes' sums.
        expected: as `expecting.expected_ways` gives it.

    Grain: one row per sender, object, destination and channel: (qmgr, object_name, dest_qmgr,
    channel, outcomes, expected, total); total is the outcomes of sender and object. A way that is
    expected and was not taken has 0 outcomes; where nothing is expected of a pair all is null.
    """
    arrived = aggregate.rows.where((F.col(c.REASON) == 0) & F.col(c.DEST_QMGR).isNotNull())
    taken = arrived.select(*_WAY, c.OBJECT_TYPE, COUNT, F.lit(None).cast("double").alias(_EXPECTED))
    unsaid = F.lit(None).cast("string").alias(c.OBJECT_TYPE)
    awaited = expected.select(*_WAY, unsaid, F.lit(0).cast("bigint").alias(COUNT), _EXPECTED)
    both = taken.unionByName(awaited)
    pair = Window.partitionBy(*_PAIR)
    known = F.count(_EXPECTED).over(pair) > 0
    return (
        both.groupBy(*_WAY)
        .agg(_type(), F.sum(COUNT).alias(COUNT), F.sum(_EXPECTED).alias(_EXPECTED))
        .withColumn(_EXPECTED, F.when(known, F.coalesce(_EXPECTED, F.lit(0.0))))
        .withColumn(_TOTAL, F.sum(COUNT).over(pair))
        .where(F.col(_TOTAL) > 0)
    )


def busiest_objects(way_shares: DataFrame) -> tuple[tuple[ObjectShares, ...], int, int]:
    """The busiest pairs of sender and object; how many there are, and their messages in all.

    Args:
        way_shares: as `shares` gives them.
    """
    totals = way_shares.groupBy(*_PAIR).agg(
        F.first(_TOTAL).alias(_TOTAL), F.count("*").alias(_WAYS)
    )
    ((pairs, paired),) = totals.agg(F.count("*"), F.coalesce(F.sum(_TOTAL), F.lit(0))).collect()
    busiest = totals.orderBy(F.desc(_TOTAL), *_PAIR).limit(TOP_OBJECTS)
    weight = F.greatest(F.col(COUNT) / F.col(_TOTAL), F.coalesce(_EXPECTED, F.lit(0.0)))
    order = Window.partitionBy(*_PAIR).orderBy(weight.desc(), c.DEST_QMGR, c.CHANNEL)
    rows = (
        way_shares.withColumn(_PLACE, F.row_number().over(order))
        .where(F.col(_PLACE) <= DESTINATIONS)
        .join(F.broadcast(busiest.drop(_TOTAL)), [*_PAIR])
        .orderBy(F.desc(_TOTAL), *_PAIR, _PLACE)
        .collect()
    )
    by_pair = {(x[c.QMGR], x[c.OBJECT_NAME]): (x[_TOTAL], x[_WAYS]) for x in rows}
    return tuple(_object_shares(pair, *by_pair[pair], rows) for pair in by_pair), pairs, paired


def deviations(way_shares: DataFrame) -> tuple[Deviation, ...]:
    """Pairs of sender and object whose shares are far from the expected ones.

    Args:
        way_shares: as `shares` gives them.
    """
    off = F.col(_SHARE) - F.col(_EXPECTED)
    rows = (
        way_shares.where(F.col(_EXPECTED).isNotNull() & (F.col(_TOTAL) >= FEW))
        .withColumn(_SHARE, F.col(COUNT) / F.col(_TOTAL))
        .groupBy(*_PAIR)
        .agg(
            _type(),
            F.first(_TOTAL).alias(_TOTAL),
            F.sum(F.greatest(off, F.lit(0.0))).alias(_OFF),
            _farthest(_SHARE, _EXPECTED, off).alias(_WORST),
        )
        .where(F.col(_OFF) >= FAR)
        .orderBy(F.desc(F.col(_OFF) * F.col(_TOTAL)), *_PAIR)
        .limit(TOP_FINDINGS)
        .collect()
    )
    return tuple(
        Deviation(
            row[c.QMGR], row[c.OBJECT_NAME], row[_TOTAL], round(row[_OFF] * row[_TOTAL]),
            **row[_WORST].asDict(), object_type=row[c.OBJECT_TYPE],
        )
        for row in rows
    )  # fmt: skip


def moves(aggregate: Aggregate, used: Sequence[SnapshotUse]) -> tuple[TrafficShift, ...]:
    """Pairs of sender and object whose messages went otherwise than under the snapshot before.

    Args:
        aggregate: the outcomes.
        used: the snapshots, in order of validity.
    """
    if not used[1:]:
        return ()
    compared = _side_by_side(aggregate, used)
    gain, none = F.col(_AFTER) - F.col(_BEFORE), F.lit(0.0)
    rows = (
        compared.groupBy(_AT, *_PAIR)
        .agg(
            _type(),
            F.max(_TOTAL).alias(_TOTAL),
            F.sum(F.greatest(gain, none)).alias(_OFF),
            _farthest(_BEFORE, _AFTER, gain).alias(_WORST),
            F.sum(_BEFORE).alias(_BEFORE),
        )
        # Both snapshots have to have traffic of the pair: what is new or gone did not move.
        .where(F.col(_TOTAL).isNotNull() & (F.col(_BEFORE) > 0) & (F.col(_OFF) >= MOVED))
        .orderBy(F.desc(F.col(_OFF) * F.col(_TOTAL)), _AT, *_PAIR)
        .limit(TOP_FINDINGS)
        .collect()
    )
    return tuple(
        TrafficShift(
            used[row[_AT]].snapshot_id, row[c.QMGR], row[c.OBJECT_NAME], row[_TOTAL],
            round(row[_OFF] * row[_TOTAL]), **row[_WORST].asDict(), object_type=row[c.OBJECT_TYPE],
        )
        for row in rows
    )  # fmt: skip


def _side_by_side(aggregate: Aggregate, used: Sequence[SnapshotUse]) -> DataFrame:
    """Shares under a snapshot and under the one before.

    Grain: one row per place of the later snapshot in `used`, sender, object, destination and
    channel: (at, `_WAY`, object_type, before, after, total); total is null where the later one has
    too few messages of sender and object.
    """
    session = aggregate.rows.sparkSession
    order = frame_from_rows(
        session,
        [(x.snapshot_id, at) for at, x in enumerate(used)],
        f"{c.SNAPSHOT_ID} string, {_AT} int",
    )
    arrived = aggregate.rows.where((F.col(c.REASON) == 0) & F.col(c.DEST_QMGR).isNotNull())
    under = (
        arrived.groupBy(c.SNAPSHOT_ID, *_WAY)
        .agg(_type(), F.sum(COUNT).alias(COUNT))
        .withColumn(_TOTAL, F.sum(COUNT).over(Window.partitionBy(c.SNAPSHOT_ID, *_PAIR)))
        .where(F.col(_TOTAL) >= FEW)
        .join(F.broadcast(order), c.SNAPSHOT_ID)
        .withColumn(_SHARE, F.col(COUNT) / F.col(_TOTAL))
    )
    none, nothing = F.lit(0.0), F.lit(None).cast("bigint")
    now = under.select(
        _AT, *_WAY, c.OBJECT_TYPE, none.alias(_BEFORE), F.col(_SHARE).alias(_AFTER), _TOTAL
    )
    then = under.select(
        (F.col(_AT) + 1).alias(_AT), *_WAY, c.OBJECT_TYPE, F.col(_SHARE).alias(_BEFORE),
        none.alias(_AFTER), nothing.alias(_TOTAL),
    )  # fmt: skip
    ways = now.unionByName(then).groupBy(_AT, *_WAY)
    return ways.agg(
        _type(), *(F.sum(x).alias(x) for x in (_BEFORE, _AFTER)), F.max(_TOTAL).alias(_TOTAL)
    )


def _object_shares(
    pair: tuple[str, str], total: int, ways: int, rows: Sequence[Any]
) -> ObjectShares:
    """The rows of one pair."""
    own = [row for row in rows if (row[c.QMGR], row[c.OBJECT_NAME]) == pair]
    listed = tuple(Share(x[c.DEST_QMGR], x[c.CHANNEL], x[COUNT], x[_EXPECTED]) for x in own)
    return ObjectShares(*pair, total, listed, total - sum(x.messages for x in listed), ways)


def _farthest(before: str, after: str, by: Column) -> Column:
    """The way that differs most; of several the one that got more than the others, then by name."""
    way = F.struct(c.DEST_QMGR, c.CHANNEL, before, after)
    return greatest_by(way, F.round(F.abs(by), 9), F.round(by, 9))


def _type() -> Column:
    """Of the messages: QUEUE or TOPIC."""
    return F.max(c.OBJECT_TYPE).alias(c.OBJECT_TYPE)
