"""Rules 5 and 7 to 11: put-disabled, suspended, and the status of channels."""

from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.rules.marking import EXTREME, eliminate, with_extreme, with_extremes
from clwl_spark.tables import columns as c

_RESUMED: Final = 1
_FORBIDS: Final = 2
"""What a row says to rule 7; the greatest counts."""


def keep_put_enabled(candidates: DataFrame) -> DataFrame:
    """Eliminate put-disabled (or publish-disabled) instances.

    Where only those are left all of them go, and the choice ends with 2268. So "if an enabled
    one is there" needs no test: either way a disabled row gets 5.

    Source: SEMANTICS 4, rule 5 and R3's 5* (IBM's algorithm page, rule 5).
    """
    return eliminate(candidates, ~F.col(c.PUT_ENABLED), 5)


def keep_resumed(candidates: DataFrame) -> DataFrame:
    """Eliminate suspended rows, when several queue managers are there and a row is not suspended.

    Source: SEMANTICS 4, rule 7 and P8 (IBM's algorithm page, rule 7).
    """
    return _without_suspended(candidates, unless=F.lit(False))


def keep_resumed_when_remote(candidates: DataFrame) -> DataFrame:
    """Rule 7 as `v7` has it: it acts only when no local row is left.

    Source: SEMANTICS R3 (Hughson's deck, rule 5 of the older algorithm).
    """
    return _without_suspended(candidates, unless=F.col(c.IS_LOCAL))


def keep_best_status(candidates: DataFrame) -> DataFrame:
    """Eliminate rows outside the best channel status tier in play, by the number of that tier.

    Source: SEMANTICS 4, rules 8-11 (IBM's algorithm page, rules 8-11).
    """
    compared, best = with_extreme(candidates, F.min, F.col(c.STATUS_TIER)), F.col(EXTREME)
    return eliminate(compared, F.col(c.STATUS_TIER) > best, best + 7).drop(EXTREME)


def _without_suspended(candidates: DataFrame, unless: Column) -> DataFrame:
    """Rule 7, in the choices that have no row in play for which `unless` holds."""
    says = F.when(unless, _FORBIDS).when(~F.col(c.SUSPENDED), _RESUMED)
    qmgr = F.col(c.DEST_QMGR)
    wanted = {EXTREME: (F.max, says), "first_qmgr": (F.min, qmgr), "last_qmgr": (F.max, qmgr)}
    several = F.col("first_qmgr") != F.col("last_qmgr")
    losing = F.col(c.SUSPENDED) & several & (F.col(EXTREME) == _RESUMED)
    return eliminate(with_extremes(candidates, wanted), losing, 7).drop(*wanted)
