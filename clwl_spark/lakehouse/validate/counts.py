"""Compare MQ's message counts with the predicted ones: which differ beyond chance, and why.

If every choice were random with the predicted shares, some count would differ from the expected one
by more than `max_deviation` in one lake of a hundred (Bernstein's inequality, over all counts).
MQ's round robin varies less, so a larger difference has a cause. The bounds also allow for messages
put close to the ends of a time window, and for the cluster's administration messages.

Source: SEMANTICS 5 (a history is shared by all objects; C1, reset) and 6 (binding).
"""

import math
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

import numpy as np
import pandas as pd

from clwl_spark.lakehouse.validate.routed_counts import ROUTE_COLUMNS, RoutedCounts
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import HOUR, SECOND

PUTTER: Final = "putter"
_OBJECT: Final = [c.QMGR, c.OBJECT_TYPE, c.OBJECT_NAME, c.REMOTE_QMGR]
_PLAN: Final = [PUTTER, c.PLAN_ID]


@dataclass(frozen=True, slots=True)
class TimeWindow:
    """A period in microseconds since 1970, UTC, which excludes its end."""

    start: int
    end: int

    def has(self, at: pd.Series) -> pd.Series:
        """Return which timestamps are inside the window."""
        return (at >= self.start) & (at < self.end)

    def near(self, at: pd.Series, micros: int) -> pd.Series:
        """Return which timestamps are within `micros` of the window's start or end."""
        near_start = (at >= self.start - micros) & (at < self.start + micros)
        return near_start | ((at >= self.end - micros) & (at < self.end + micros))


def attributed_counts(taken: pd.DataFrame) -> pd.DataFrame:
    """Sum routed messages for each channel, XMITQ and queue whose MQ statistics include them.

    A channel has two rows: with the queue manager at its other end, and for counts that name none.

    Grain: one row per object and plan. `outcomes` counts the messages, and `channels` the channels
    that use a transmission queue.
    """
    taken = taken.rename(columns={c.QMGR: PUTTER})
    sent = taken[taken[c.CHANNEL] != ""]
    on_channels = _counted_on(sent, "CHANNEL", name=c.CHANNEL, owner=PUTTER)
    rows = pd.concat(
        [
            on_channels.assign(**{c.REMOTE_QMGR: sent[c.DEST_QMGR]}),
            on_channels,
            _counted_on(taken[taken[c.XMITQ] != ""], "QUEUE", name=c.XMITQ, owner=PUTTER),
            _counted_on(
                taken[taken[c.DEST_OBJECT] != ""], "QUEUE", name=c.DEST_OBJECT, owner=c.DEST_QMGR
            ),
        ]
    )
    is_xmitq_of_channel = (rows[c.OBJECT_NAME] == rows[c.XMITQ]) & (rows[c.CHANNEL] != "")
    rows = rows.assign(xmitq_channel=rows[c.CHANNEL].where(is_xmitq_of_channel))
    grouped = rows.groupby([*_OBJECT, *_PLAN], as_index=False)
    return grouped.agg(outcomes=("outcomes", "sum"), channels=("xmitq_channel", "nunique"))


def _counted_on(rows: pd.DataFrame, object_type: str, *, name: str, owner: str) -> pd.DataFrame:
    labels: dict[str, pd.Series | str] = {
        c.QMGR: rows[owner],
        c.OBJECT_TYPE: object_type,
        c.OBJECT_NAME: rows[name],
        c.REMOTE_QMGR: "",
    }
    return rows.assign(**labels)


def counts_by_plan(routed: RoutedCounts, window: TimeWindow) -> pd.DataFrame:
    """Return the predicted message count and variance per queue or channel in a time window.

    A route plan is the set of routes that one kind of put can take.

    Grain: one row per object and route plan: outcomes, tried (all messages of the plan), spread
    (the variance if each message is balanced), open_spread and largest (if each open is), shared
    (other plans of the queue manager share a channel, but not all), was_reset.
    """
    taken = routed.taken[window.has(routed.taken["at"])]
    by_plan = taken.groupby([c.QMGR, c.PLAN_ID], as_index=False).agg(tried=("outcomes", "sum"))
    plan_routes = routed.routes.merge(by_plan[[c.QMGR, c.PLAN_ID]], on=[c.QMGR, c.PLAN_ID])
    routes = pd.concat([taken, plan_routes.assign(outcomes=0, xmitq="")])  # with the unused ones

    by_plan = by_plan.merge(_route_flags_by_plan(routes), on=[c.QMGR, c.PLAN_ID])
    opens = routed.opens
    opens = opens[(opens.first_at < window.end) & (opens.last_at >= window.start)]
    sizes = opens.groupby(c.PLAN_ID, as_index=False).agg({"squares": "sum", "largest": "max"})
    by_plan = by_plan.merge(sizes, on=c.PLAN_ID, how="left")
    by_plan = by_plan.fillna({"squares": 0, "largest": 1})
    resets = routed.resets[window.has(routed.resets["at"])]
    by_plan["was_reset"] = by_plan[c.QMGR].isin(resets[c.QMGR]).astype(int)

    counts = attributed_counts(routes).merge(by_plan.rename(columns={c.QMGR: PUTTER}), on=_PLAN)
    # One message is added to each side, because a route that got none might have got some.
    share = (counts.outcomes + 1) / (counts.tried + 2)
    variance_per_message = np.where(counts.several, share * (1 - share), 0)
    counts["spread"] = variance_per_message * counts.tried
    counts["open_spread"] = variance_per_message * (counts.tried + counts.squares)
    return counts


def _route_flags_by_plan(routes: pd.DataFrame) -> pd.DataFrame:
    """Return, for each kind of put, whether it has `several` routes and a `shared` channel.

    A channel is shared if the sender also uses it for puts that have a different set of routes.
    """
    plan = [c.QMGR, c.PLAN_ID]
    distinct = routes[[*plan, *ROUTE_COLUMNS]].drop_duplicates()
    has_several = distinct.groupby(plan).size().gt(1).rename("several")

    remote = distinct.assign(route=distinct[c.DEST_QMGR] + " " + distinct[c.CHANNEL])
    remote = remote[remote[c.CHANNEL] != ""]
    route_sets = remote.groupby(plan)["route"].agg(frozenset).rename("route_set")
    remote = remote.join(route_sets, on=plan)
    sets_with_route = remote.groupby([c.QMGR, "route"])["route_set"].transform("nunique")
    is_shared = remote.assign(shared=sets_with_route > 1).groupby(plan)["shared"].max()

    # A plan with only local routes has no value for `shared`, which becomes 0.
    flags = pd.concat([has_several, is_shared], axis=1).reset_index()
    return flags.assign(shared=flags["shared"].eq(other=True).astype(int))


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
    # Each count can deviate in two directions, and all of them share the rate of false alarms.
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
    linear_term = level / 3 * largest
    return linear_term + (linear_term**2 + 2 * level * variance).pow(0.5)


def _compare_window(
    counts: pd.DataFrame, window: TimeWindow, routed: RoutedCounts, level: float
) -> pd.DataFrame:
    plans = counts_by_plan(routed, window)
    counts = counts[(counts.from_time == window.start) & (counts.to_time == window.end)]
    sums = dict.fromkeys(("outcomes", "tried", "spread", "open_spread"), "sum")
    maxima = dict.fromkeys(("largest", "channels", "shared", "was_reset"), "max")
    expected = plans.groupby(_OBJECT, as_index=False).agg(sums | maxima)
    table = counts.merge(expected.rename(columns={"outcomes": "expected"}), on=_OBJECT, how="left")

    # `edge` counts the messages that MQ may have counted in the adjacent window.
    near_edge = attributed_counts(routed.taken[window.near(routed.taken["at"], EDGE_MICROS)])
    edges = near_edge.groupby(_OBJECT, as_index=False).agg(edge=("outcomes", "sum"))
    table = table.merge(edges, on=_OBJECT, how="left")
    table = _with_corrections(table, routed, window)

    # An object without predicted messages has no values in the columns that were added.
    added_columns = set(table.columns) - set(counts.columns)
    table = table.fillna({**dict.fromkeys(added_columns, 0), "largest": 1})
    table["spread"] += table.released / 4  # A release chooses with an unknown history.
    table["administration"] = _administration_allowance(table, window)

    chance_below = max_deviation(table.spread, 1, level)
    chance_above = max_deviation(table.spread + table.administration, 1, level)
    lowest = table.expected - table.held - table.edge - chance_below
    highest = table.expected + table.released + table.edge + table.administration + chance_above
    table["lowest"] = np.floor(np.maximum(0, lowest))
    table["highest"] = np.ceil(highest)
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
    rows = routed.corrections
    if rows is None:
        return table.assign(correction=0, held=0, released=0)
    parts = {
        "correction": window.has(rows["until"]),
        "held": window.has(rows["at"]) & window.has(rows["until"]),
        "released": (rows["at"] < window.end) & (rows["until"] >= window.start),
    }
    for name, applies in parts.items():
        sums = attributed_counts(rows[applies]).groupby(_OBJECT).outcomes.sum().rename(name)
        table = table.merge(sums.reset_index(), on=_OBJECT, how="left")
    return table.assign(held=(-table.held).clip(lower=0), released=table.released.clip(lower=0))


def _administration_allowance(table: pd.DataFrame, window: TimeWindow) -> pd.Series:
    """Estimate how many cluster administration messages each of MQ's message counts includes.

    The rate comes from channels without application traffic. A transmission queue has the messages
    of each of its channels.
    """
    hours = (window.end - window.start) / HOUR
    is_channel = table[c.OBJECT_TYPE] == "CHANNEL"
    idle = table[is_channel & (table.tried == 0)].groupby(c.QMGR)["messages"]
    medians = idle.median()[idle.size() >= _IDLE_CHANNELS]
    measured = table[c.QMGR].map(medians).fillna(0).astype(float)
    per_channel = np.maximum(measured, ADMINISTRATION_PER_HOUR * hours)
    channels = table.channels.where(~is_channel, 1)
    allowed: pd.Series = per_channel * channels
    return allowed


def _total_deviations(table: pd.DataFrame, plans: pd.DataFrame, level: float) -> pd.DataFrame:
    """Return whether MQ counted more (`above`) or fewer (`below`) messages than predicted.

    Each row gets the result for the total of its group: the channels of one queue manager, or the
    queues of one name. A total is compared only if MQ counted all the group's members.
    """
    is_channel = table[c.OBJECT_TYPE] == "CHANNEL"
    group = table[c.OBJECT_TYPE] + " " + table[c.QMGR].where(is_channel, table[c.OBJECT_NAME])

    # A group is complete if its counted members received all the messages of each of their plans.
    counted = plans.merge(table[_OBJECT].assign(group=group), on=_OBJECT)
    by_plan = counted.groupby(["group", PUTTER, c.PLAN_ID]).agg(
        received=("outcomes", "sum"), tried=("tried", "first")
    )
    complete_groups = (by_plan.received == by_plan.tried).groupby("group").all()
    is_complete = group.map(complete_groups).eq(other=True)

    # Balancing does not change a group's total, so only the administration messages vary.
    summed = ["messages", "expected", "held", "released", "edge", "administration"]
    totals = table.groupby(group)[summed].sum()
    chance_above = max_deviation(totals.administration, 1, level)
    chance_below = max_deviation(pd.Series(0.0, index=totals.index), 1, level)
    allowed_above = totals.released + totals.edge + totals.administration + chance_above
    allowed_below = totals.held + totals.edge + chance_below

    excess = totals.messages - totals.expected
    return pd.DataFrame(
        {
            "above": is_complete & group.map(excess > allowed_above),
            "below": is_complete & group.map(-excess > allowed_below),
        }
    )


def _likely_causes(table: pd.DataFrame, totals: pd.DataFrame, level: float) -> pd.Series:
    is_above = table.messages > table.highest
    is_below = table.messages < table.lowest
    exceeds_all_puts = table.messages > table.tried + table.highest - table.expected
    is_unused_system_queue = (
        table[c.OBJECT_NAME].str.startswith("SYSTEM.")
        & (table.tried == 0)
        & (table[c.OBJECT_TYPE] == "QUEUE")
    )

    # A count varies more if whole MQOPENs are balanced, and not single messages.
    chance_of_opens = max_deviation(table.open_spread + table.administration, table.largest, level)
    deviation = (table.messages - table.expected).abs()
    fits_opens = deviation <= table.edge + table.administration + chance_of_opens

    # The first cause that applies is chosen.
    conditions = {
        DeviationCause.NONE: ~(is_above | is_below) | is_unused_system_queue,
        DeviationCause.OTHER_TRAFFIC: is_above & (totals.above | exceeds_all_puts),
        DeviationCause.NOT_COUNTED: is_below & (totals.below | (table.spread == 0)),
        DeviationCause.BIND_ON_OPEN: (table.largest > 1) & fits_opens,
        DeviationCause.RESET: table.was_reset > 0,
        DeviationCause.SHARED_COUNTERS: table.shared > 0,
    }
    causes = [cause.value for cause in conditions]
    chosen = np.select(list(conditions.values()), causes, DeviationCause.UNKNOWN.value)
    return pd.Series(chosen, index=table.index)
