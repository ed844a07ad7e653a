"""Compare MQ's message counts with the predicted ones."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

import numpy as np
import pandas as pd
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F
from pyspark.sql.pandas.functions import pandas_udf

from clwl_spark.mq.vocabulary import Bind, DefBind, ObjectType
from clwl_spark.snapshots.catalog import semantics_of
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import (
    HOPS,
    MESSAGES,
    OUTCOMES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOT_RESETS,
    SNAPSHOTS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_QMGR, HOP
from clwl_spark.tables.timestamps import HOUR, SECOND

# MERGED count_attribution:
# What messages of a time went to, as it is counted: channels, queues, transmission queues.


PUTTER: Final = "putter"
_OBJECT: Final = [c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.REMOTE_QMGR]
_PLAN: Final = [PUTTER, c.PLAN_ID]
_WAY: Final = [c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL]


@dataclass(frozen=True, slots=True)
class TimeWindow:
    """A time, in microseconds since 1970, UTC; its end is not within."""

    start: int
    end: int

    @property
    def micros(self) -> int:
        """Its length."""
        return self.end - self.start

    def has(self, at: pd.Series) -> pd.Series:
        """Which moments are within."""
        return (at >= self.start) & (at < self.end)

    def near(self, at: pd.Series, micros: int) -> pd.Series:
        """Which moments are so close to one of its ends."""
        near_start = (at >= self.start - micros) & (at < self.start + micros)
        return near_start | ((at >= self.end - micros) & (at < self.end + micros))


@dataclass(frozen=True, slots=True)
class RoutedCounts:
    """What routing gives, in times between the moments at which counts begin and end.

    Attributes:
        taken: at, qmgr, plan_id, dest_qmgr, dest_object, channel, xmitq, outcomes: so many
            messages put from `at` on, in microseconds; text is blank where nothing is.
        ways: qmgr, plan_id, dest_qmgr, dest_object, channel: the routes of each plan.
        opens: plan_id, first_at, last_at, squares, largest: opens and groups of more than one
            message; `squares` sums (size - 1) * size of them.
        resets: qmgr, at: when a history was reset.
    """

    taken: pd.DataFrame
    ways: pd.DataFrame
    opens: pd.DataFrame
    resets: pd.DataFrame


def attributed_counts(taken: pd.DataFrame) -> pd.DataFrame:
    """What counts each message: its channel, its transmission queue, and the queue it comes to.

    A channel counts it twice: with the queue manager at the other end, and for a count that does
    not name one.

    Grain: one row per object and plan; `outcomes` are the messages, `channels` those that take a
    transmission queue.
    """
    sent = taken[taken[c.CHANNEL] != ""].assign(**{c.OBJECT_TYPE: "CHANNEL"})
    sent = sent.assign(**{c.OBJECT_NAME: sent[c.CHANNEL], c.REMOTE_QMGR: sent[c.DEST_QMGR]})
    queued = taken.assign(**{c.OBJECT_TYPE: "QUEUE", c.REMOTE_QMGR: ""})
    waiting = queued[queued[c.XMITQ] != ""]
    waiting = waiting.assign(**{c.OBJECT_NAME: waiting[c.XMITQ]})
    come = queued[queued[c.DEST_OBJECT] != ""]
    come = come.assign(**{c.OBJECT_NAME: come[c.DEST_OBJECT], "owner": come[c.DEST_QMGR]})
    parts = [sent, sent.assign(**{c.REMOTE_QMGR: ""}), waiting, come]
    rows = pd.concat([x if "owner" in x else x.assign(owner=x[c.QMGR]) for x in parts])
    rows = rows.rename(columns={c.QMGR: PUTTER, "owner": c.QMGR})
    takes = rows[c.CHANNEL].where((rows[c.OBJECT_NAME] == rows[c.XMITQ]) & (rows[c.CHANNEL] != ""))
    grouped = rows.assign(takes=takes).groupby([*_OBJECT, *_PLAN], as_index=False)
    return grouped.agg(outcomes=("outcomes", "sum"), channels=("takes", "nunique"))


def of_plans(routed: RoutedCounts, window: TimeWindow) -> pd.DataFrame:
    """What each plan of a time gives to what counts its messages, and what chance may change.

    Grain: one row per object and plan: outcomes, tried (all messages of the plan), spread (the
    variance if each message chose), open_spread and largest (if each open did), shared (other
    plans of the queue manager share a channel, but not all), was_reset.
    """
    taken = routed.taken[window.has(routed.taken["at"])]
    of_plan = taken.groupby([c.QMGR, c.PLAN_ID], as_index=False).agg(tried=("outcomes", "sum"))
    here = routed.ways.merge(of_plan[[c.QMGR, c.PLAN_ID]], on=[c.QMGR, c.PLAN_ID])
    routes = pd.concat([taken, here.assign(outcomes=0, xmitq="")])
    of_plan = of_plan.merge(_choices(routes), on=[c.QMGR, c.PLAN_ID])
    of_plan = of_plan.merge(
        _opens__from_count_attribution(routed.opens, window), on=c.PLAN_ID, how="left"
    )
    of_plan = of_plan.fillna({"squares": 0, "largest": 1})
    resets = routed.resets[window.has(routed.resets["at"])]
    of_plan["was_reset"] = of_plan[c.QMGR].isin(resets[c.QMGR]).astype(int)
    counts = attributed_counts(routes).merge(of_plan.rename(columns={c.QMGR: PUTTER}), on=_PLAN)
    # One message added to each side: a route that got nothing might have got some.
    share = (counts.outcomes + 1) / (counts.tried + 2)
    each = np.where(counts.several, share * (1 - share), 0)
    counts["spread"] = each * counts.tried
    counts["open_spread"] = each * (counts.tried + counts.squares)
    return counts


def _choices(routes: pd.DataFrame) -> pd.DataFrame:
    """Whether a plan has several ways, and shares one with a plan that has others.

    Grain: one row per plan.
    """
    ways = routes[[c.QMGR, c.PLAN_ID, *_WAY]].drop_duplicates()
    remote = ways.assign(way=ways[c.DEST_QMGR] + " " + ways[c.CHANNEL])
    remote = remote[remote[c.CHANNEL] != ""]
    sets = remote.groupby([c.QMGR, c.PLAN_ID])["way"].agg(frozenset).rename("those")
    remote = remote.join(sets, on=[c.QMGR, c.PLAN_ID])
    others = remote.groupby([c.QMGR, "way"])["those"].transform("nunique")
    shared = remote.assign(shared=others > 1).groupby([c.QMGR, c.PLAN_ID])["shared"].max()
    several = ways.groupby([c.QMGR, c.PLAN_ID]).size().gt(1).rename("several")
    flags = pd.concat([several, shared], axis=1).reset_index()
    return flags.assign(shared=flags["shared"].eq(other=True).astype(int))


def _opens__from_count_attribution(opens: pd.DataFrame, window: TimeWindow) -> pd.DataFrame:
    """Opens that have messages in a time, by plan."""
    within = opens[(opens.first_at < window.end) & (opens.last_at >= window.start)]
    return within.groupby(c.PLAN_ID, as_index=False).agg(
        squares=("squares", "sum"), largest=("largest", "max")
    )


# MERGED deviations:
# Counts that MQ gave against counts that routing gives: which differ by more than chance, and why.
#
# The test: were every choice drawn by lot with the shares that routing gave, a count would differ
# from the expected one by more than `room` in one lake of a hundred (Bernstein's inequality, shared
# over all counts). MQ takes turns and differs by less, so what is beyond has a cause. To that come
# the messages put close to the ends of the time, and administration messages. No Spark here.
#
# Source: SEMANTICS 5 (a history is shared by all objects; C1, reset) and 6 (binding).


CHANCE: Final = 0.01
"""How likely it is that any count of a lake is told of though chance alone is at work."""
EDGE_MICROS: Final = 5 * SECOND
"""Time between a put and its count: what is put so close to an end may count on the other side."""
ADMINISTRATION_PER_HOUR: Final = 12.0
"""Messages of the cluster itself on a channel, where idle channels do not say that it is more."""

_IDLE_CHANNELS: Final = 3
_KEY: Final = [c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.REMOTE_QMGR]


class DeviationCause(StrEnum):
    """What most likely made a count deviate; blank = it does not."""

    NONE = ""
    OTHER_TRAFFIC = "OTHER_TRAFFIC"
    NOT_COUNTED = "NOT_COUNTED"
    BIND_ON_OPEN = "BIND_ON_OPEN"
    RESET = "RESET"
    SHARED_COUNTERS = "SHARED_COUNTERS"
    UNKNOWN = "UNKNOWN"


def compare(counts: pd.DataFrame, routed: RoutedCounts) -> pd.DataFrame:
    """Tell what each count was expected to be, and why it is another where it is.

    Grain: one row per count, before and after.

    Args:
        counts: the columns of `observed_counts`, times in microseconds, none of them null.
        routed: what routing gives in those times.

    Returns:
        The counts with `expected`, `tried` (messages that might have come there), `lowest`,
        `highest` (what chance and administration explain) and `cause`.
    """
    level = math.log(2 * max(1, len(counts)) / CHANCE)
    times = counts[["from_time", "to_time"]].drop_duplicates().to_numpy().tolist()
    compared = [_of_window(counts, TimeWindow(start, end), routed, level) for start, end in times]
    return pd.concat(compared, ignore_index=True) if compared else _nothing(counts)


def room(variance: pd.Series, largest: pd.Series | int, level: float) -> pd.Series:
    """How far a sum of independent choices may be from its mean.

    Args:
        variance: of the sum.
        largest: the most that one choice adds.
        level: logarithm of how unlikely it is to be farther.
    """
    third = level / 3 * largest
    return third + (third**2 + 2 * level * variance).pow(0.5)


def _of_window(
    counts: pd.DataFrame, window: TimeWindow, routed: RoutedCounts, level: float
) -> pd.DataFrame:
    """The counts of one time.

    Grain: one row per count of that time.
    """
    plans = of_plans(routed, window)
    counts = counts[(counts.from_time == window.start) & (counts.to_time == window.end)]
    table = counts.merge(_expected(plans), on=_KEY, how="left")
    near = attributed_counts(routed.taken[window.near(routed.taken["at"], EDGE_MICROS)])
    edges = near.groupby(_KEY, as_index=False).agg(edge=("outcomes", "sum"))
    table = table.merge(edges, on=_KEY, how="left")
    numbers = {*table.columns} - {*counts.columns}
    table = table.fillna({**dict.fromkeys(numbers, 0), "largest": 1})
    table["administration"] = _administration(table, window)
    chance = room(table.spread, 1, level)
    above = room(table.spread + table.administration, 1, level)
    table["lowest"] = np.floor(np.maximum(0, table.expected - table.edge - chance))
    table["highest"] = np.ceil(table.expected + table.edge + table.administration + above)
    table["cause"] = _causes(table, _totals(table, plans, level), level)
    return table


def _expected(plans: pd.DataFrame) -> pd.DataFrame:
    """What plans give a counted object.

    Grain: from one row per object and plan to one per object.
    """
    return plans.groupby(_KEY, as_index=False).agg(
        expected=("outcomes", "sum"),
        tried=("tried", "sum"),
        spread=("spread", "sum"),
        open_spread=("open_spread", "sum"),
        largest=("largest", "max"),
        channels=("channels", "max"),
        shared=("shared", "max"),
        was_reset=("was_reset", "max"),
    )


def _administration(table: pd.DataFrame, window: TimeWindow) -> pd.Series:
    """Messages of the cluster itself that a count may have, from channels that carry no others.

    A transmission queue has those of each of its channels.
    """
    hours = window.micros / HOUR
    is_channel = table[c.OBJECT_TYPE] == "CHANNEL"
    idle = table[is_channel & (table.tried == 0)].groupby(c.QMGR)["messages"]
    known = idle.median()[idle.size() >= _IDLE_CHANNELS]
    least = ADMINISTRATION_PER_HOUR * hours
    a_channel = np.maximum(table[c.QMGR].map(known).fillna(0).astype(float), least)
    allowed: pd.Series = a_channel * table.channels.where(~is_channel, 1)
    return allowed


def _totals(table: pd.DataFrame, plans: pd.DataFrame, level: float) -> pd.DataFrame:
    """Whether the counts that share messages deviate together, where all of them are there.

    Channels of one queue manager share them, and queues of one name.

    Grain: one row per count, in the order of `table`: above, below.
    """
    is_channel = table[c.OBJECT_TYPE] == "CHANNEL"
    family = table[c.OBJECT_TYPE] + " " + table[c.QMGR].where(is_channel, table[c.OBJECT_NAME])
    counted = plans.merge(table[_KEY].assign(family=family), on=_KEY)
    of_plan = counted.groupby(["family", PUTTER, c.PLAN_ID]).agg(
        here=("outcomes", "sum"), tried=("tried", "first")
    )
    whole = (of_plan.here == of_plan.tried).groupby("family").all()
    sums = table.groupby(family)[["messages", "expected", "edge", "administration"]].sum()
    excess = sums.messages - sums.expected
    more = sums.edge + sums.administration + room(sums.administration, 1, level)
    less = sums.edge + room(sums.administration * 0, 1, level)
    is_whole = family.map(whole).eq(other=True)
    return pd.DataFrame(
        {
            "above": is_whole & family.map(excess > more),
            "below": is_whole & family.map(-excess > less),
        }
    )


def _causes(table: pd.DataFrame, totals: pd.DataFrame, level: float) -> pd.Series:
    """The likeliest cause, what the figures show before what may be."""
    above, below = table.messages > table.highest, table.messages < table.lowest
    of_opens = room(table.open_spread + table.administration, table.largest, level)
    by_opens = (table.messages - table.expected).abs() <= table.edge + table.administration + (
        of_opens
    )
    more_than_all = table.messages > table.tried + table.highest - table.expected
    system = table[c.OBJECT_NAME].str.startswith("SYSTEM.") & (table.tried == 0)
    conditions = [
        ~(above | below) | (system & (table[c.OBJECT_TYPE] == "QUEUE")),
        above & (totals.above | more_than_all),
        below & (totals.below | (table.spread == 0)),
        (table.largest > 1) & by_opens,
        table.was_reset > 0,
        table.shared > 0,
    ]
    names = [
        DeviationCause.NONE,
        DeviationCause.OTHER_TRAFFIC,
        DeviationCause.NOT_COUNTED,
        DeviationCause.BIND_ON_OPEN,
        DeviationCause.RESET,
        DeviationCause.SHARED_COUNTERS,
    ]
    chosen = np.select(conditions, [x.value for x in names], DeviationCause.UNKNOWN.value)
    return pd.Series(chosen, index=table.index)


def _nothing(counts: pd.DataFrame) -> pd.DataFrame:
    """No counts."""
    return counts.assign(expected=0.0, tried=0.0, lowest=0.0, highest=0.0, cause="")


# MERGED route_counts:
# What routing gave between moments, grouped by plan and route, for counts to be compared with.
#
# Outcomes are read once, and again with messages where some are bound; what is left of them has to
# fit into the driver's memory.


_ROUTE: Final = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL)
_AT: Final = "at"
_FIRST: Final = "first_at"
_LAST: Final = "last_at"
_SIZE: Final = "size"


@dataclass(frozen=True, slots=True)
class _CountMoments:
    """The moments at which counts begin and end, those near to them included; microseconds."""

    starts: tuple[int, ...]

    def slot(self, at: Column) -> Column:
        """The last of these moments that is not after a moment between the first and the last."""
        starts = np.array(self.starts)

        def last(moments: pd.Series) -> pd.Series:
            return pd.Series(starts[np.searchsorted(starts, moments, side="right") - 1])

        return pandas_udf(last, "bigint")(at)  # type: ignore[call-overload, no-any-return]

    def has(self, at: Column) -> Column:
        """Which moments lie between the first and the last."""
        return at.between(self.starts[0], self.starts[-1])


def routed_between(lake: TableSource, moments: Sequence[int]) -> RoutedCounts:
    """What routing gave, on later hops too, from the first moment to the last.

    Args:
        lake: where outcomes are.
        moments: in order, microseconds since 1970; messages are told apart by the last of these
            that is not after their put_time.

    Raises:
        MissingLakeError: there is no table of outcomes, or none of messages where some are bound.
    """
    bounds = _CountMoments(tuple(moments) or (0,))
    taken = _taken(lake, bounds).toPandas()
    bound = taken.pop(c.BOUND).fillna(0).sum()
    opens = _opens(lake, bounds) if bound else _opens(lake, bounds).limit(0)
    return RoutedCounts(taken, _ways(lake).toPandas(), opens.toPandas(), _resets(lake).toPandas())


def _taken(lake: TableSource, bounds: _CountMoments) -> DataFrame:
    """Messages that were put in these times and routed, on their hops too.

    Grain: one row per moment of `bounds`, plan and route.
    """
    first = lake.read(OUTCOMES.name).withColumn(HOP, F.lit(1))
    later = lake.read_or_empty(HOPS.name).where(F.col(HOP) > 1)
    later = later.withColumn(c.QMGR, F.col(AT_QMGR)).withColumn(c.BOUND, F.lit(False))
    names = (c.QMGR, HOP, c.PLAN_ID, c.PUT_TIME, c.OBJECT_TYPE, c.REASON, c.BOUND, c.XMITQ, *_ROUTE)
    at = F.unix_micros(c.PUT_TIME)
    is_topic = F.coalesce(c.OBJECT_TYPE, F.lit("")) == ObjectType.TOPIC.value
    texts = (c.DEST_QMGR, c.CHANNEL, c.XMITQ)
    return (
        first.select(*names)
        .unionByName(later.select(*names))
        .where((F.col(c.REASON) == 0) & bounds.has(at))
        .select(
            bounds.slot(at).alias(_AT),
            c.QMGR,
            _plan(F.col(HOP)),
            c.BOUND,
            *(_text(x) for x in texts),
            F.when(~is_topic, _text(c.DEST_OBJECT)).otherwise("").alias(c.DEST_OBJECT),
        )
        .groupBy(_AT, c.QMGR, c.PLAN_ID, *_ROUTE, c.XMITQ)
        .agg(F.count("*").alias("outcomes"), F.count_if(c.BOUND).alias(c.BOUND))
    )


def _ways(lake: TableSource) -> DataFrame:
    """Grain: one row per route of a plan; a local one has no channel."""
    plans = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, c.QMGR)
    routes = lake.read_or_empty(ROUTE_CANDIDATES.name).where(F.col(c.ELIMINATED_BY).isNull())
    channel = F.when(F.col(c.IS_LOCAL), "").otherwise(_text(c.CHANNEL)).alias(c.CHANNEL)
    return (
        routes.withColumn(c.CHANNEL, channel)
        .join(plans, c.PLAN_ID)
        .select(c.QMGR, _plan(F.lit(1)), *(_text(x) for x in _ROUTE))
        .distinct()
    )


def _opens(lake: TableSource, bounds: _CountMoments) -> DataFrame:
    """Opens and groups of several messages in these times.

    Grain: one row per plan and the moments of `bounds` from which they begin and end.
    """
    default = (
        F.when(F.col(c.BIND_DEFAULT) == DefBind.OPEN.value, Bind.ON_OPEN.value)
        .when(F.col(c.BIND_DEFAULT) == DefBind.GROUP.value, Bind.ON_GROUP.value)
        .otherwise(Bind.NOT_FIXED.value)
    )
    plans = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, c.BIND_DEFAULT)
    messages = lake.read(MESSAGES.name).select(c.QMGR, c.PUT_SEQ, c.BIND, c.OPEN_ID, c.GROUP_ID)
    explicit = F.nullif(F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value)), F.lit(Bind.AS_Q_DEF.value))
    option = F.coalesce(explicit, default)
    open_id = F.col(c.OPEN_ID).cast("string")
    if semantics_of(lake).shares_null_opens:
        open_id = F.coalesce(open_id, F.lit(""))
    key = F.when(option == Bind.ON_OPEN.value, open_id).when(
        option == Bind.ON_GROUP.value, F.hex(c.GROUP_ID)
    )
    at = F.unix_micros(c.PUT_TIME)
    put = (
        lake.read(OUTCOMES.name)
        .where((F.col(c.REASON) == 0) & bounds.has(at))
        .select(c.QMGR, c.PUT_SEQ, c.PLAN_ID, at.alias(_AT))
    )
    each = (
        put.join(messages, [c.QMGR, c.PUT_SEQ])
        .join(F.broadcast(plans), c.PLAN_ID)
        .groupBy(_plan(F.lit(1)), key.alias("key"))
        .agg(F.min(_AT).alias(_FIRST), F.max(_AT).alias(_LAST), F.count("*").alias(_SIZE))
        .where(F.col("key").isNotNull() & (F.col(_SIZE) > 1))
    )
    size = F.col(_SIZE)
    return (
        each.select(c.PLAN_ID, _slot_of(bounds, _FIRST), _slot_of(bounds, _LAST), _SIZE)
        .groupBy(c.PLAN_ID, _FIRST, _LAST)
        .agg(F.sum(size * (size - 1)).alias("squares"), F.max(size).alias("largest"))
    )


def _resets(lake: TableSource) -> DataFrame:
    """Grain: one row per reset of a queue manager's history."""
    starts = lake.read_or_empty(SNAPSHOTS.name).select(
        c.SNAPSHOT_ID, F.unix_micros(c.VALID_FROM).alias(_AT)
    )
    resets = lake.read_or_empty(SNAPSHOT_RESETS.name).where(c.IS_RESET)
    return resets.join(starts, c.SNAPSHOT_ID).select(c.QMGR, _AT)


def _plan(hop: Column) -> Column:
    """A plan's name: plans of later hops have numbers of their own."""
    return F.concat_ws(" ", hop, c.PLAN_ID).alias(c.PLAN_ID)


def _slot_of(bounds: _CountMoments, name: str) -> Column:
    return bounds.slot(F.col(name)).alias(name)


def _text(name: str) -> Column:
    return F.coalesce(F.col(name), F.lit("")).alias(name)
