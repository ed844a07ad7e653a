"""Mark eliminated candidates, and derive the routes that remain.

All rules share the partition (plan_id, choice), so together they cost one shuffle.
"""

from collections.abc import Callable, Mapping
from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.rules import PUT_ENABLED, RECENTLY_USED, SAME_ROUTE
from clwl_spark.mq.vocabulary import Reason
from clwl_spark.tables import columns as c

Rule = Callable[[DataFrame], DataFrame]
Extreme = Callable[[str], Column]
"""`F.max` or `F.min`."""

CHOICE_KEY: Final = (c.PLAN_ID, c.CHOICE)
EXTREME: Final = "extreme_in_play"
_BITS: Final = 32


def in_play() -> Column:
    """True for candidate routes that no earlier workload rule has eliminated."""
    return F.col(c.ELIMINATED_BY).isNull()


def is_remote() -> Column:
    return ~F.col(c.IS_LOCAL)


def with_extremes(
    candidates: DataFrame, extremes: Mapping[str, tuple[Extreme, Column]], *within: str
) -> DataFrame:
    """Add columns with the greatest or least value among each put's remaining candidate routes.

    Each value is first made a column, because Sail would otherwise compute it group by group.

    Args:
        extremes: by new column, `F.max` or `F.min` and the value. Null if no candidate remains.
        within: columns that divide a choice into smaller groups.
    """
    window = Window.partitionBy(*CHOICE_KEY, *within)
    rows = candidates.withColumns(
        {x: F.when(in_play(), value) for x, (_, value) in extremes.items()}
    )
    return rows.withColumns({x: extreme(x).over(window) for x, (extreme, _) in extremes.items()})


def with_extreme(candidates: DataFrame, extreme: Extreme, value: Column, *within: str) -> DataFrame:
    """Add the column `EXTREME`: a value's maximum or minimum among a put's remaining routes."""
    return with_extremes(candidates, {EXTREME: (extreme, value)}, *within)


def eliminate(candidates: DataFrame, losing: Column, number: Column | int) -> DataFrame:
    """Set `eliminated_by` to a rule's number on the remaining routes that meet `losing`."""
    mark = F.lit(number).cast("int")
    verdict = F.when(in_play() & losing, mark).otherwise(F.col(c.ELIMINATED_BY))
    return candidates.withColumn(c.ELIMINATED_BY, verdict)


def eliminate_below_best(
    candidates: DataFrame, first: tuple[int, Column], second: tuple[int, Column]
) -> DataFrame:
    """Mark as eliminated the routes that lose on two successive "keep the highest" rules.

    One Spark window serves both. Both values are packed into one number, so the second must not be
    negative. `first` and `second` are each a rule's number and the value that it compares.
    """
    number, value = first
    second_number, second_value = second
    both = F.shiftleft(value.cast("bigint"), _BITS) + second_value
    frame = with_extreme(candidates, F.max, both)
    lost_first = value < F.shiftright(EXTREME, _BITS)
    lost = F.when(lost_first, number).otherwise(second_number)
    return eliminate(frame, both < F.col(EXTREME), lost).drop(EXTREME)


ROUTE_ORDER = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.IS_ALIAS)


def keep_one_row_per_route(candidates: DataFrame) -> DataFrame:
    """Of remaining routes that differ only in cluster, keep the first cluster by name.

    Source: SEMANTICS R1.
    """
    compared = with_extreme(candidates, F.min, F.col(c.CHANNEL_CLUSTER), *ROUTE_ORDER)
    return eliminate(compared, F.col(c.CHANNEL_CLUSTER) > F.col(EXTREME), SAME_ROUTE).drop(EXTREME)


def choice_reason(later_than_put_enabled: tuple[int, ...]) -> Column:
    """Aggregate a put's candidate routes into its MQRC: 0, 2268, 2270, or why they all fail.

    Args:
        later_than_put_enabled: the numbers of the rules that come after rule 5 in the algorithm.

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


def keep_most_recently_used(candidates: DataFrame, history: DataFrame) -> DataFrame:
    """Apply rule 15: eliminate all but the CLWLMRUC most recently used remote routes.

    This depends on the current history, so stored plans do not include it. Routing makes the same
    cut for each message (`mq.algorithm.choose`).

    Args:
        candidates: the columns of `route_candidates`, `qmgr`, and its `clwlmruc` (null = no limit).
        history: rows of `balance_history`. A channel without a row was never used.

    Source: SEMANTICS 5 (rule 15), R4.
    """
    numbers = history.select(c.QMGR, c.DEST_QMGR, c.CHANNEL, c.DEST_SEQ_NUMBER)
    used = candidates.join(numbers, [c.QMGR, c.DEST_QMGR, c.CHANNEL], "left")
    order = Window.partitionBy(*CHOICE_KEY, in_play() & is_remote()).orderBy(
        F.desc(F.coalesce(c.DEST_SEQ_NUMBER, F.lit(0))), *ROUTE_ORDER
    )
    beyond = is_remote() & (F.row_number().over(order) > F.col(c.CLWLMRUC))
    return eliminate(used, beyond, RECENTLY_USED).select(*candidates.columns)
