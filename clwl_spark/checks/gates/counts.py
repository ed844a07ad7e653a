"""Compare MQ's message counts with the predicted ones: which differ beyond chance, and why.

If every choice were random with the predicted shares, some count would differ from the expected one
by more than `max_deviation` in one lake of a hundred (Bernstein's inequality, over all counts).
MQ's round robin varies less, so a larger difference has a cause. The bounds also allow for messages
put close to the ends of a time window, and for the cluster's administration messages.

Source: SEMANTICS 5 (a history is shared by all objects; C1, reset) and 6 (binding).
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import reduce
from typing import Final

import numpy as np
import pandas as pd
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F
from pyspark.sql.pandas.functions import pandas_udf

from clwl_spark.checks.gates.views import blank_if_null
from clwl_spark.mq.vocabulary import Bind, DefBind, Disposition, ObjectType
from clwl_spark.paths.model import HARMFUL
from clwl_spark.pipeline.counts.held import current_hops, has_held, held_steps, only_held
from clwl_spark.snapshots.catalog import lake_semantics
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    HOPS,
    MESSAGES,
    OUTCOMES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOT_RESETS,
    SNAPSHOTS,
)
from clwl_spark.tables import backlogs as b
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_QMGR, DISPOSITION, HAPPENS, HOP
from clwl_spark.tables.timestamps import FIRST, HOUR, SECOND
from clwl_spark.time_options import ALL_TIME

PUTTER: Final = "putter"
_OBJECT: Final = [c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.REMOTE_QMGR]
_PLAN: Final = [PUTTER, c.PLAN_ID]
_ROUTE: Final = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL)


@dataclass(frozen=True, slots=True)
class TimeWindow:
    """A period in microseconds since 1970, UTC, which excludes its end."""

    start: int
    end: int

    @property
    def micros(self) -> int:
        """The window's length in microseconds."""
        return self.end - self.start

    def has(self, at: pd.Series) -> pd.Series:
        """Return which timestamps are inside the window."""
        return (at >= self.start) & (at < self.end)

    def near(self, at: pd.Series, micros: int) -> pd.Series:
        """Return which timestamps are within `micros` of the window's start or end."""
        near_start = (at >= self.start - micros) & (at < self.start + micros)
        return near_start | ((at >= self.end - micros) & (at < self.end + micros))


@dataclass(frozen=True, slots=True)
class RoutedCounts:
    """Routed messages, counted in the slots between the starts and ends of MQ's counts.

    Attributes:
        taken: at, qmgr, plan_id, dest_qmgr, dest_object, channel, xmitq, outcomes: the messages
            put in the slot that starts at `at`, in microseconds. Missing text is blank.
        ways: qmgr, plan_id, dest_qmgr, dest_object, channel: the routes of each plan.
        opens: plan_id, first_at, last_at, squares, largest: opens and groups of more than one
            message; `squares` sums their (size - 1) * size.
        resets: qmgr, at: when a history was reset.
        corrections: signed rows like those of `taken`, for messages that wait or fail after their
            put; None = there are none. Each applies at some time between `at` and `until`.
    """

    taken: pd.DataFrame
    ways: pd.DataFrame
    opens: pd.DataFrame
    resets: pd.DataFrame
    corrections: pd.DataFrame | None = None


def attributed_counts(taken: pd.DataFrame) -> pd.DataFrame:
    """Sum routed messages for each channel, XMITQ and queue whose MQ statistics include them.

    A channel has two rows: with the queue manager at its other end, and for counts that name none.

    Grain: one row per object and plan. `outcomes` counts the messages, and `channels` the channels
    that use a transmission queue.
    """
    sent = taken[taken[c.CHANNEL] != ""].assign(**{c.OBJECT_TYPE: "CHANNEL"})
    sent = sent.assign(**{c.OBJECT_NAME: sent[c.CHANNEL], c.REMOTE_QMGR: sent[c.DEST_QMGR]})
    queued = taken.assign(**{c.OBJECT_TYPE: "QUEUE", c.REMOTE_QMGR: ""})
    waiting = queued[queued[c.XMITQ] != ""]
    waiting = waiting.assign(**{c.OBJECT_NAME: waiting[c.XMITQ]})
    arrived = queued[queued[c.DEST_OBJECT] != ""]
    arrived = arrived.assign(
        **{c.OBJECT_NAME: arrived[c.DEST_OBJECT], "owner": arrived[c.DEST_QMGR]}
    )
    parts = [sent, sent.assign(**{c.REMOTE_QMGR: ""}), waiting, arrived]
    rows = pd.concat([x if "owner" in x else x.assign(owner=x[c.QMGR]) for x in parts])
    rows = rows.rename(columns={c.QMGR: PUTTER, "owner": c.QMGR})
    takes = rows[c.CHANNEL].where((rows[c.OBJECT_NAME] == rows[c.XMITQ]) & (rows[c.CHANNEL] != ""))
    grouped = rows.assign(takes=takes).groupby([*_OBJECT, *_PLAN], as_index=False)
    return grouped.agg(outcomes=("outcomes", "sum"), channels=("takes", "nunique"))


def counts_by_plan(routed: RoutedCounts, window: TimeWindow) -> pd.DataFrame:
    """Return the predicted message count and variance per queue or channel in a time window.

    A route plan is the set of routes that one kind of put can take.

    Grain: one row per object and route plan: outcomes, tried (all messages of the plan), spread
    (the variance if each message is balanced), open_spread and largest (if each open is), shared
    (other plans of the queue manager share a channel, but not all), was_reset.
    """
    taken = routed.taken[window.has(routed.taken["at"])]
    by_plan = taken.groupby([c.QMGR, c.PLAN_ID], as_index=False).agg(tried=("outcomes", "sum"))
    plan_routes = routed.ways.merge(by_plan[[c.QMGR, c.PLAN_ID]], on=[c.QMGR, c.PLAN_ID])
    routes = pd.concat([taken, plan_routes.assign(outcomes=0, xmitq="")])
    by_plan = by_plan.merge(_route_flags_by_plan(routes), on=[c.QMGR, c.PLAN_ID])
    by_plan = by_plan.merge(_opens_in_window(routed.opens, window), on=c.PLAN_ID, how="left")
    by_plan = by_plan.fillna({"squares": 0, "largest": 1})
    resets = routed.resets[window.has(routed.resets["at"])]
    by_plan["was_reset"] = by_plan[c.QMGR].isin(resets[c.QMGR]).astype(int)
    counts = attributed_counts(routes).merge(by_plan.rename(columns={c.QMGR: PUTTER}), on=_PLAN)
    # One message is added to each side, because a route that got none might have got some.
    share = (counts.outcomes + 1) / (counts.tried + 2)
    each = np.where(counts.several, share * (1 - share), 0)
    counts["spread"] = each * counts.tried
    counts["open_spread"] = each * (counts.tried + counts.squares)
    return counts


def _route_flags_by_plan(routes: pd.DataFrame) -> pd.DataFrame:
    """Return, for each kind of put, whether it has `several` routes and a `shared` channel.

    A channel is shared if the sender also uses it for puts that have a different set of routes.
    """
    distinct = routes[[c.QMGR, c.PLAN_ID, *_ROUTE]].drop_duplicates()
    remote = distinct.assign(way=distinct[c.DEST_QMGR] + " " + distinct[c.CHANNEL])
    remote = remote[remote[c.CHANNEL] != ""]
    sets = remote.groupby([c.QMGR, c.PLAN_ID])["way"].agg(frozenset).rename("those")
    remote = remote.join(sets, on=[c.QMGR, c.PLAN_ID])
    others = remote.groupby([c.QMGR, "way"])["those"].transform("nunique")
    shared = remote.assign(shared=others > 1).groupby([c.QMGR, c.PLAN_ID])["shared"].max()
    several = distinct.groupby([c.QMGR, c.PLAN_ID]).size().gt(1).rename("several")
    flags = pd.concat([several, shared], axis=1).reset_index()
    return flags.assign(shared=flags["shared"].eq(other=True).astype(int))


def _opens_in_window(opens: pd.DataFrame, window: TimeWindow) -> pd.DataFrame:
    """Return, per kind of put, how many messages its bound MQOPENs put in a time window.

    The sum of `squares` and the `largest` size are used to estimate the variance of message counts.
    """
    within = opens[(opens.first_at < window.end) & (opens.last_at >= window.start)]
    return within.groupby(c.PLAN_ID, as_index=False).agg(
        squares=("squares", "sum"), largest=("largest", "max")
    )


FALSE_ALARM_RATE: Final = 0.01
"""The probability that some count of a lake is reported although it differs only by chance."""
EDGE_MICROS: Final = 5 * SECOND
"""The delay between a put and its count. A put this close to a window's end may cross it."""
ADMINISTRATION_PER_HOUR: Final = 12.0
"""The cluster's own messages on a channel, unless idle channels show that there are more."""

_IDLE_CHANNELS: Final = 3


class DeviationCause(StrEnum):
    """The most likely reason why a count deviates; blank = it does not."""

    NONE = ""
    OTHER_TRAFFIC = "OTHER_TRAFFIC"
    NOT_COUNTED = "NOT_COUNTED"
    BIND_ON_OPEN = "BIND_ON_OPEN"
    RESET = "RESET"
    SHARED_COUNTERS = "SHARED_COUNTERS"
    UNKNOWN = "UNKNOWN"


def compare_counts(counts: pd.DataFrame, routed: RoutedCounts) -> pd.DataFrame:
    """Compare MQ's queue and channel message counts with predictions, and explain deviations.

    `counts` has the columns of `observed_counts`, with times in microseconds and no nulls. The
    result adds `expected`, `tried` (messages that might have gone there), `lowest` and `highest`
    (what chance and administration explain), and `cause`.
    """
    level = math.log(2 * max(1, len(counts)) / FALSE_ALARM_RATE)
    times = counts[["from_time", "to_time"]].drop_duplicates().to_numpy().tolist()
    compared = [
        _compare_window(counts, TimeWindow(start, end), routed, level) for start, end in times
    ]
    if not compared:
        return counts.assign(expected=0.0, tried=0.0, lowest=0.0, highest=0.0, cause="")
    return pd.concat(compared, ignore_index=True)


def max_deviation(variance: pd.Series, largest: pd.Series | int, level: float) -> pd.Series:
    """Return how far a sum of independent choices can be from its mean, by Bernstein's inequality.

    `largest` is the most that one choice adds. A larger deviation has the probability exp(-level).
    """
    third = level / 3 * largest
    return third + (third**2 + 2 * level * variance).pow(0.5)


def _compare_window(
    counts: pd.DataFrame, window: TimeWindow, routed: RoutedCounts, level: float
) -> pd.DataFrame:
    """Compare MQ's message counts for one time window with predictions, and explain deviations."""
    plans = counts_by_plan(routed, window)
    counts = counts[(counts.from_time == window.start) & (counts.to_time == window.end)]
    table = counts.merge(_expected_by_object(plans), on=_OBJECT, how="left")
    near = attributed_counts(routed.taken[window.near(routed.taken["at"], EDGE_MICROS)])
    edges = near.groupby(_OBJECT, as_index=False).agg(edge=("outcomes", "sum"))
    table = table.merge(edges, on=_OBJECT, how="left")
    table = _with_corrections(table, routed, window)
    numbers = {*table.columns} - {*counts.columns}
    table = table.fillna({**dict.fromkeys(numbers, 0), "largest": 1})
    table["spread"] += table.released / 4  # A release chooses with an unknown history.
    table["administration"] = _administration_allowance(table, window)
    chance = max_deviation(table.spread, 1, level)
    above = max_deviation(table.spread + table.administration, 1, level)
    table["lowest"] = np.floor(np.maximum(0, table.expected - table.held - table.edge - chance))
    table["highest"] = np.ceil(
        table.expected + table.released + table.edge + table.administration + above
    )
    table["cause"] = _likely_causes(table, _total_deviations(table, plans, level), level)
    table["expected"] += table.correction
    return table


def _with_corrections(
    table: pd.DataFrame, routed: RoutedCounts, window: TimeWindow
) -> pd.DataFrame:
    """Add the predicted `correction` of each count, and how far it can fall or rise.

    The time of a release is an upper bound, and a wait can end unnoticed. So `held`
    lowers only the lower bound, and `released` raises only the upper one.
    """
    if (rows := routed.corrections) is None:
        return table.assign(correction=0, held=0, released=0)
    parts = {
        "correction": window.has(rows[_UNTIL]),
        "held": window.has(rows[_AT]) & window.has(rows[_UNTIL]),
        "released": (rows[_AT] < window.end) & (rows[_UNTIL] >= window.start),
    }
    for name, applies in parts.items():
        sums = attributed_counts(rows[applies]).groupby(_OBJECT).outcomes.sum().rename(name)
        table = table.merge(sums.reset_index(), on=_OBJECT, how="left")
    return table.assign(held=(-table.held).clip(lower=0), released=table.released.clip(lower=0))


def _expected_by_object(plans: pd.DataFrame) -> pd.DataFrame:
    """Sum the predicted message counts and their variances for each queue and channel."""
    return plans.groupby(_OBJECT, as_index=False).agg(
        expected=("outcomes", "sum"),
        tried=("tried", "sum"),
        spread=("spread", "sum"),
        open_spread=("open_spread", "sum"),
        largest=("largest", "max"),
        channels=("channels", "max"),
        shared=("shared", "max"),
        was_reset=("was_reset", "max"),
    )


def _administration_allowance(table: pd.DataFrame, window: TimeWindow) -> pd.Series:
    """Estimate how many cluster administration messages each of MQ's message counts includes.

    The rate comes from channels without application traffic. A transmission queue has the messages
    of each of its channels.
    """
    hours = window.micros / HOUR
    is_channel = table[c.OBJECT_TYPE] == "CHANNEL"
    idle = table[is_channel & (table.tried == 0)].groupby(c.QMGR)["messages"]
    medians = idle.median()[idle.size() >= _IDLE_CHANNELS]
    least = ADMINISTRATION_PER_HOUR * hours
    a_channel = np.maximum(table[c.QMGR].map(medians).fillna(0).astype(float), least)
    allowed: pd.Series = a_channel * table.channels.where(~is_channel, 1)
    return allowed


def _total_deviations(table: pd.DataFrame, plans: pd.DataFrame, level: float) -> pd.DataFrame:
    """Return whether MQ counted more (`above`) or fewer (`below`) messages than predicted.

    Each row gets the result for the total of its group: the channels of one queue manager, or the
    queues of one name. A total is compared only if MQ counted all the group's members.
    """
    is_channel = table[c.OBJECT_TYPE] == "CHANNEL"
    family = table[c.OBJECT_TYPE] + " " + table[c.QMGR].where(is_channel, table[c.OBJECT_NAME])
    counted = plans.merge(table[_OBJECT].assign(family=family), on=_OBJECT)
    of_plan = counted.groupby(["family", PUTTER, c.PLAN_ID]).agg(
        here=("outcomes", "sum"), tried=("tried", "first")
    )
    whole = (of_plan.here == of_plan.tried).groupby("family").all()
    sums = table.groupby(family)[
        ["messages", "expected", "held", "released", "edge", "administration"]
    ].sum()
    excess = sums.messages - sums.expected
    more = (
        sums.released
        + sums.edge
        + sums.administration
        + max_deviation(sums.administration, 1, level)
    )
    less = sums.held + sums.edge + max_deviation(sums.administration * 0, 1, level)
    is_whole = family.map(whole).eq(other=True)
    return pd.DataFrame(
        {
            "above": is_whole & family.map(excess > more),
            "below": is_whole & family.map(-excess > less),
        }
    )


def _likely_causes(table: pd.DataFrame, totals: pd.DataFrame, level: float) -> pd.Series:
    """Return the likeliest reason why each of MQ's message counts deviates from the prediction."""
    above, below = table.messages > table.highest, table.messages < table.lowest
    of_opens = max_deviation(table.open_spread + table.administration, table.largest, level)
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


_AT: Final = "at"
_FIRST: Final = "first_at"
_LAST: Final = "last_at"
_UNTIL: Final = "until"
_SIZE: Final = "size"


@dataclass(frozen=True, slots=True)
class _TimeSlots:
    """The sorted timestamps, in microseconds, at or near which MQ's counts start and end."""

    starts: tuple[int, ...]

    def slot(self, at: Column) -> Column:
        """Round a column of timestamps down to the start of their time slot."""
        starts = np.array(self.starts)

        def last(times: pd.Series) -> pd.Series:
            return pd.Series(starts[np.searchsorted(starts, times, side="right") - 1])

        return pandas_udf(last, "bigint")(at)  # type: ignore[call-overload, no-any-return]

    def has(self, at: Column) -> Column:
        """Return a Spark condition: a timestamp is between the first and last slot boundaries."""
        return at.between(self.starts[0], self.starts[-1])


def count_routed(lake: TableSource, timestamps: Sequence[int]) -> RoutedCounts:
    """Count the routed messages, on later hops too, in the slots between sorted timestamps.

    Timestamps are in microseconds since 1970. Outcomes are read once, and again with the messages
    if some are bound. The grouped result must fit into the driver's memory.

    Raises:
        MissingLakeError: there is no table of outcomes, or none of messages where some are bound.
    """
    bounds = _TimeSlots(tuple(timestamps) or (0,))
    taken = _sum_by_route(_routed_puts(lake), bounds).toPandas()
    is_first, bound = taken.pop(HOP) == 1, taken.pop(c.BOUND) > 0
    opens = [_forwarded_opens(taken[bound & ~is_first])]
    if (bound & is_first).any():
        opens.append(_open_sizes(lake, bounds).toPandas())
    all_opens = pd.concat([x for x in opens if len(x)] or opens[:1])
    return RoutedCounts(
        taken,
        _plan_routes(lake).toPandas(),
        all_opens,
        _history_resets(lake).toPandas(),
        _corrections(Lake.of(lake), bounds),
    )


def _forwarded_opens(taken: pd.DataFrame) -> pd.DataFrame:
    """Return `RoutedCounts.opens` for bound later hops. Each route may have had only one handle."""
    opens = taken.groupby([c.PLAN_ID, *_ROUTE], as_index=False).agg(
        first_at=(_AT, "min"), last_at=(_AT, "max"), largest=("outcomes", "sum")
    )
    return opens.drop(columns=[*_ROUTE]).assign(squares=opens.largest * (opens.largest - 1))


def _is_counted_earlier() -> Column:
    # The previous hop counts a message on the queue that it names, and has the choice's variance.
    is_counted = (
        F.col(c.IS_LOCAL)
        & (F.col(c.DEST_OBJECT) == F.col(c.OBJECT_NAME))
        & F.coalesce(c.OBJECT_QMGR, F.lit("")).isin(F.lit(""), F.col(AT_QMGR))
    )
    return (F.col(HOP) > 1) & is_counted.eqNullSafe(True)


def _corrections(lake: Lake, bounds: _TimeSlots) -> pd.DataFrame | None:
    """Return `RoutedCounts.corrections`."""
    if not lake.exists(HOPS.name):
        return None
    at, blank = F.unix_micros(c.PUT_TIME), F.lit("")
    stops = F.col(DISPOSITION).isin([x.value for x in HARMFUL - {Disposition.LOOPING}])
    stops = stops & (F.col("final_qmgr") == F.col(AT_QMGR))
    is_routed, is_queue = (
        (F.col(c.REASON) == 0) & ~_is_counted_earlier(),
        F.col(c.OBJECT_TYPE) != ObjectType.TOPIC.value,
    )
    route = {x: blank_if_null(x) for x in (c.DEST_QMGR, c.CHANNEL, c.XMITQ)}
    route[c.DEST_OBJECT] = F.when(is_queue, blank_if_null(c.DEST_OBJECT)).otherwise("")
    nowhere = dict.fromkeys(route, blank)

    def signed(
        rows: DataFrame, sign: int, cells: dict[str, Column], until: str = c.PUT_TIME
    ) -> DataFrame:
        times = {_AT: at, _UNTIL: F.coalesce(F.unix_micros(until), at)}
        cells = cells | times | {c.QMGR: F.col(AT_QMGR), "outcomes": F.lit(sign)}
        return rows.select(*(y.alias(x) for x, y in cells.items()))

    lake = replace(lake, span=ALL_TIME)  # An earlier backlog can be sent in the period.
    hops = current_hops(lake).where(F.coalesce(HAPPENS, F.lit(True)))
    stopped = hops.where(stops)
    named = nowhere | {c.DEST_QMGR: F.col(AT_QMGR), c.DEST_OBJECT: F.col(c.OBJECT_NAME)}
    parts = [
        signed(stopped.where(is_routed), -1, route | {c.XMITQ: blank}, b.DELAYED_UNTIL),
        signed(stopped.where((F.col(HOP) > 1) & is_queue & ~is_routed), -1, named, b.DELAYED_UNTIL),
    ]
    if has_held(lake):
        held = held_steps(lake).where(is_routed & F.col(HAPPENS))
        as_put = only_held(lake, lake.read(HOPS.name)).where(
            is_routed & F.coalesce(HAPPENS, F.lit(True))
        )
        is_hop, end = F.col(b.PART) == b.Part.HOP.value, F.col(b.WAIT_END)
        queued = nowhere | {c.XMITQ: route[c.XMITQ]}
        parts += [
            signed(as_put, -1, route),
            signed(held.where(is_hop), 1, route | {c.XMITQ: blank}, b.DELAYED_UNTIL),
            signed(held.where(is_hop | (end == b.WaitEnd.MOVED.value)), 1, queued, b.REACHED_AT),
            signed(held.where(end == b.WaitEnd.REFUSED.value), -1, queued, b.REACHED_AT),
        ]
    first, rows = bounds.starts[0], reduce(DataFrame.unionByName, parts)
    rows = rows.where((F.col(_UNTIL) >= first) & (F.col(_AT) <= bounds.starts[-1]))
    slots = _TimeSlots((FIRST, *bounds.starts))
    rows = rows.withColumns({x: slots.slot(F.col(x)) for x in (_AT, _UNTIL)})
    sums = (
        rows.groupBy(_AT, _UNTIL, c.QMGR, *route)
        .agg(F.sum("outcomes").alias("outcomes"))
        .toPandas()
    )
    return sums.assign(**{c.PLAN_ID: 0}) if len(sums) else None


def _routed_puts(lake: TableSource) -> DataFrame:
    """Return the outcomes, and the later hops as puts on their own queue managers."""
    first = lake.read(OUTCOMES.name).withColumn(HOP, F.lit(1))
    later = lake.read_or_empty(HOPS.name).where((F.col(HOP) > 1) & F.coalesce(HAPPENS, F.lit(True)))
    later = later.where(~_is_counted_earlier()).withColumn(c.QMGR, F.col(AT_QMGR))
    names = (c.QMGR, HOP, c.PLAN_ID, c.PUT_TIME, c.OBJECT_TYPE, c.REASON, c.BOUND, c.XMITQ, *_ROUTE)
    return first.select(*names).unionByName(later.select(*names))


def _sum_by_route(puts: DataFrame, bounds: _TimeSlots) -> DataFrame:
    """Count the successful puts by time slot and route."""
    at = F.unix_micros(c.PUT_TIME)
    is_topic = F.coalesce(c.OBJECT_TYPE, F.lit("")) == ObjectType.TOPIC.value
    texts = (c.DEST_QMGR, c.CHANNEL, c.XMITQ)
    return (
        puts.where((F.col(c.REASON) == 0) & bounds.has(at))
        .select(
            bounds.slot(at).alias(_AT),
            c.QMGR,
            HOP,
            _plan_key(),
            c.BOUND,
            *(blank_if_null(x) for x in texts),
            F.when(~is_topic, blank_if_null(c.DEST_OBJECT)).otherwise("").alias(c.DEST_OBJECT),
        )
        .groupBy(_AT, c.QMGR, HOP, c.PLAN_ID, *_ROUTE, c.XMITQ)
        .agg(
            F.count("*").alias("outcomes"),
            F.count_if(c.BOUND).alias(c.BOUND),
        )
    )


def _plan_routes(lake: TableSource) -> DataFrame:
    """Return a DataFrame of the routes that workload balancing can choose for each kind of put.

    A local route has a blank channel.
    """
    plans = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, c.QMGR)
    routes = lake.read_or_empty(ROUTE_CANDIDATES.name).where(F.col(c.ELIMINATED_BY).isNull())
    channel = F.when(F.col(c.IS_LOCAL), "").otherwise(blank_if_null(c.CHANNEL)).alias(c.CHANNEL)
    return (
        routes.withColumn(c.CHANNEL, channel)
        .join(plans, c.PLAN_ID)
        .select(c.QMGR, _plan_key(), *(blank_if_null(x) for x in _ROUTE))
        .distinct()
    )


def _open_sizes(lake: TableSource, bounds: _TimeSlots) -> DataFrame:
    """Return statistics on how many messages each bound MQOPEN or message group put.

    There is a row per kind of put, first and last time slot. Only opens and groups with several
    messages count. `squares` sums size * (size - 1).
    """
    default = (
        F.when(F.col(c.BIND_DEFAULT) == DefBind.OPEN.value, Bind.ON_OPEN.value)
        .when(F.col(c.BIND_DEFAULT) == DefBind.GROUP.value, Bind.ON_GROUP.value)
        .otherwise(Bind.NOT_FIXED.value)
    )
    plans = lake.read_or_empty(ROUTE_PLANS.name).select(c.PLAN_ID, c.BIND_DEFAULT)
    own_id = F.coalesce(c.MESSAGE_ID, F.lit("").cast("binary")).alias(c.MESSAGE_ID)
    of_put = (c.QMGR, c.PUT_SEQ, own_id, c.OBJECT_NAME)
    messages = lake.read(MESSAGES.name).select(*of_put, c.BIND, c.OPEN_ID, c.GROUP_ID)
    explicit = F.nullif(F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value)), F.lit(Bind.AS_Q_DEF.value))
    option = F.coalesce(explicit, default)
    open_id = F.col(c.OPEN_ID).cast("string")
    if lake_semantics(lake).shares_null_opens:
        open_id = F.coalesce(open_id, F.lit(""))
    key = F.when(option == Bind.ON_OPEN.value, open_id).when(
        option == Bind.ON_GROUP.value, F.hex(c.GROUP_ID)
    )
    at = F.unix_micros(c.PUT_TIME)
    put = (
        lake.read(OUTCOMES.name)
        .where((F.col(c.REASON) == 0) & bounds.has(at))
        .select(*of_put, c.PLAN_ID, at.alias(_AT))
    )
    each = (
        put.join(messages, [c.QMGR, c.PUT_SEQ, c.MESSAGE_ID, c.OBJECT_NAME])
        .join(F.broadcast(plans), c.PLAN_ID)
        .groupBy(_plan_key(), key.alias("key"))
        .agg(F.min(_AT).alias(_FIRST), F.max(_AT).alias(_LAST), F.count("*").alias(_SIZE))
        .where(F.col("key").isNotNull() & (F.col(_SIZE) > 1))
    )
    size, slots = F.col(_SIZE), (bounds.slot(F.col(x)).alias(x) for x in (_FIRST, _LAST))
    return (
        each.select(c.PLAN_ID, *slots, _SIZE)
        .groupBy(c.PLAN_ID, _FIRST, _LAST)
        .agg(F.sum(size * (size - 1)).alias("squares"), F.max(size).alias("largest"))
    )


def _history_resets(lake: TableSource) -> DataFrame:
    """Return the queue manager and time of each restart of its round-robin workload balancing."""
    starts = lake.read_or_empty(SNAPSHOTS.name).select(
        c.SNAPSHOT_ID, F.unix_micros(c.VALID_FROM).alias(_AT)
    )
    resets = lake.read_or_empty(SNAPSHOT_RESETS.name).where(c.IS_RESET)
    return resets.join(starts, c.SNAPSHOT_ID).select(c.QMGR, _AT)


def _plan_key() -> Column:
    """Return `plan_id` as text, because pandas would round a 64-bit column that has nulls."""
    return F.concat_ws("", c.PLAN_ID).alias(c.PLAN_ID)
