"""What every rule is written with: which rows are in play, and how a losing row is marked.

All rules share the partition (plan_id, choice), so the whole ladder costs one exchange.
"""

from collections.abc import Callable, Mapping
from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.tables import columns as c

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
