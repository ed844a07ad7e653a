"""Mark eliminated candidates, and derive the routes that remain."""

from collections.abc import Callable, Mapping
from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.rules import PUT_ENABLED, RECENTLY_USED, SAME_ROUTE
from clwl_spark.mq.vocabulary import Reason
from clwl_spark.tables import columns as c

# MERGED marking:
# What every rule is written with: which rows are in play, and how a losing row is marked.
#
# All rules share the partition (plan_id, choice), so the whole ladder costs one exchange.


Rule = Callable[[DataFrame], DataFrame]
Extreme = Callable[[str], Column]
"""`F.max` or `F.min`."""

CHOICE_KEY: Final = (c.PLAN_ID, c.CHOICE)
EXTREME: Final = "extreme_in_play"
_BITS: Final = 32


def in_play() -> Column:
    """True for rows that no earlier rule has eliminated."""
    return F.col(c.ELIMINATED_BY).isNull()


def remote() -> Column:
    """True for rows that leave the putting queue manager."""
    return ~F.col(c.IS_LOCAL)


def with_extremes(
    candidates: DataFrame, wanted: Mapping[str, tuple[Extreme, Column]], *within: str
) -> DataFrame:
    """Add columns by one window: of the rows in play, the greatest value or the least.

    A value is a column before the window is: Sail would work it out for each group by itself.

    Args:
        candidates: rows with `eliminated_by`.
        wanted: by the name of the column, which extreme and of what; null where no row is in play.
        within: columns in which the rows of a choice agree that are compared with one another.

    Grain: one row per candidate, before and after.
    """
    window = Window.partitionBy(*CHOICE_KEY, *within)
    rows = candidates.withColumns({x: F.when(in_play(), value) for x, (_, value) in wanted.items()})
    return rows.withColumns({x: extreme(x).over(window) for x, (extreme, _) in wanted.items()})


def with_extreme(candidates: DataFrame, extreme: Extreme, value: Column, *within: str) -> DataFrame:
    """`with_extremes` of one value, as the column `EXTREME`."""
    return with_extremes(candidates, {EXTREME: (extreme, value)}, *within)


def eliminate(candidates: DataFrame, losing: Column, number: Column | int) -> DataFrame:
    """Write the rule's `number` on the losing rows that are still in play.

    Grain: one row per candidate (CONTRACT, route_candidates), before and after.
    """
    mark = F.lit(number) if isinstance(number, int) else number
    verdict = F.when(in_play() & losing, mark.cast("int")).otherwise(F.col(c.ELIMINATED_BY))
    return candidates.withColumn(c.ELIMINATED_BY, verdict)


def eliminate_below_best(
    candidates: DataFrame, first: tuple[int, Column], second: tuple[int, Column]
) -> DataFrame:
    """Write on each losing row the number of the first of two rules that it loses in.

    In each rule the rows of the greatest value in play stay, so of rules that follow one another
    the greatest of both values, compared in order, is what stays: as digits of one number, a window
    serves them both.

    Args:
        candidates: rows with `eliminated_by`.
        first: number of the rule, and what it compares.
        second: of the rule after it; its values are not negative.

    Grain: one row per candidate, before and after.
    """
    number, value = first
    second_number, second_value = second
    both = F.shiftleft(value.cast("bigint"), _BITS) + second_value
    frame = with_extreme(candidates, F.max, both)
    lost_first = value < F.shiftright(EXTREME, _BITS)
    lost = F.when(lost_first, number).otherwise(second_number)
    return eliminate(frame, both < F.col(EXTREME), lost).drop(EXTREME)


# MERGED routes:
# What the rules leave: one row per route, and the reason where none is left.


ROUTE_ORDER = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.IS_ALIAS)


def keep_one_row_per_route(candidates: DataFrame) -> DataFrame:
    """Mark survivors that differ from another in the cluster alone; the lowest cluster stays.

    Source: SEMANTICS R1.
    """
    compared = with_extreme(candidates, F.min, F.col(c.CHANNEL_CLUSTER), *ROUTE_ORDER)
    return eliminate(compared, F.col(c.CHANNEL_CLUSTER) > F.col(EXTREME), SAME_ROUTE).drop(EXTREME)


def choice_reason(later_than_put_enabled: tuple[int, ...]) -> Column:
    """Aggregate over the rows of one choice: 0, 2268, 2270, or the reason of routes that all fail.

    Args:
        later_than_put_enabled: numbers of the rules that come after rule 5 in the algorithm.

    Source: SEMANTICS 4 (rule 5, R0, R3, R5), P26.
    """
    number = F.col(c.ELIMINATED_BY)
    disabled_only = F.bool_or(number == PUT_ENABLED) & ~F.bool_or(
        number.isin(*later_than_put_enabled)
    )
    of_route = F.when(number.isNull(), F.coalesce(c.PUT_REASON, F.lit(Reason.NONE.value)))
    return F.coalesce(
        F.min(of_route),
        F.when(disabled_only, Reason.CLUSTER_PUT_INHIBITED.value),
        F.lit(Reason.NO_DESTINATIONS_AVAILABLE.value),
    )


# MERGED recently_used:
# Rule 15: of the remote routes that are left, the CLWLMRUC most recently used.
#
# It looks at the history of the moment, so it is no step of the ladder that plans keep: it is shown
# for one history. Routing makes the same cut message by message (`mq.algorithm.choose`).
#
# Source: SEMANTICS 5 (rule 15), R4.


def keep_most_recently_used(candidates: DataFrame, history: DataFrame) -> DataFrame:
    """Mark the remote survivors that CLWLMRUC leaves no room for.

    Args:
        candidates: one row per candidate of plans: columns of `route_candidates`, `qmgr` and the
            `clwlmruc` of that queue manager in the plan's snapshot (null = no limit).
        history: rows of `balance_history`; a channel that it lacks was never used.

    Grain: one row per candidate, before and after; `eliminated_by` is 15 on those that are cut.
    """
    known = history.select(c.QMGR, c.DEST_QMGR, c.CHANNEL, c.DEST_SEQ_NUMBER)
    used = candidates.join(known, [c.QMGR, c.DEST_QMGR, c.CHANNEL], "left")
    order = Window.partitionBy(*CHOICE_KEY, in_play() & remote()).orderBy(
        F.desc(F.coalesce(c.DEST_SEQ_NUMBER, F.lit(0))), *ROUTE_ORDER
    )
    beyond = remote() & (F.row_number().over(order) > F.col(c.CLWLMRUC))
    return eliminate(used, beyond, RECENTLY_USED).select(*candidates.columns)
