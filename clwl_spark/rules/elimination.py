"""Rules 1 to 14, as window operations on candidates."""

from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import PlanKind
from clwl_spark.rules.marking import (
    EXTREME,
    eliminate,
    eliminate_below_best,
    remote,
    with_extreme,
    with_extremes,
)
from clwl_spark.tables import columns as c

# MERGED membership:
# Rules 1 and 2: only clusters that both ends share, and one cluster along the way.


def keep_shared_clusters(candidates: DataFrame) -> DataFrame:
    """Eliminate rows whose instance or channel is in a cluster that the sender is not in.

    Source: SEMANTICS 4, rule 1 (IBM's algorithm page, rule 1).
    """
    return eliminate(candidates, ~(F.col(c.INSTANCE_SHARED) & F.col(c.CHANNEL_SHARED)), 1)


def keep_channels_of_instance_cluster(candidates: DataFrame) -> DataFrame:
    """Eliminate rows whose channel is not in the cluster of the instance.

    Source: SEMANTICS 4, rule 2 (IBM's algorithm page, rule 2).
    """
    return eliminate(candidates, F.col(c.CHANNEL_CLUSTER) != F.col(c.INSTANCE_CLUSTER), 2)


# MERGED rank:
# Rules 3 and 4: CLWLRANK, looked at before any channel's status.


def keep_highest_ranks(candidates: DataFrame) -> DataFrame:
    """Eliminate channels (or queue manager aliases), then queues, ranked below the best in play.

    Other kinds than QUEUE carry one queue rank for all.

    Source: SEMANTICS 4, rules 3 and 4 (IBM's algorithm page, rules 3 and 4); CLWLRANK 0-9, higher
    wins.
    """
    return eliminate_below_best(candidates, (3, F.col(c.CHANNEL_RANK)), (4, F.col(c.QUEUE_RANK)))


# MERGED availability:
# Rules 5 and 7 to 11: put-disabled, suspended, and the status of channels.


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


# MERGED locality:
# Rule 6: the local queue before the cluster.


def keep_local_queue(candidates: DataFrame) -> DataFrame:
    """Eliminate remote rows where a local row in play takes all (`uses_local`).

    `uses_local` holds on local rows with CLWLUSEQ(LOCAL), with QMGR on a queue manager with
    CLWLUSEQ(LOCAL), and for messages that came over a cluster channel; kind QUEUE only.

    Source: SEMANTICS 4, rule 6 and P7 (IBM's algorithm page, rule 6).
    """
    compared = with_extreme(candidates, F.max, F.col(c.USES_LOCAL))
    return eliminate(compared, remote() & F.col(EXTREME), 6).drop(EXTREME)


# MERGED priority:
# Rules 12 to 14: NETPRTY between channels of one queue manager, then CLWLPRTY.


def keep_highest_netprty(candidates: DataFrame) -> DataFrame:
    """Eliminate, per remote queue manager, rows whose NETPRTY is below its maximum.

    Source: SEMANTICS 4, rule 12 (IBM's algorithm page, rule 12).
    """
    compared = with_extreme(candidates, F.max, F.col(c.NETPRTY), c.DEST_QMGR)
    return eliminate(compared, remote() & (F.col(c.NETPRTY) < F.col(EXTREME)), 12).drop(EXTREME)


def keep_highest_priorities(candidates: DataFrame) -> DataFrame:
    """Eliminate channels (or queue manager aliases), then queues, of less than the best CLWLPRTY.

    Other kinds than QUEUE carry one queue priority for all.

    Source: SEMANTICS 4, rules 13 and 14 (IBM's algorithm page, rules 13 and 14).
    """
    return eliminate_below_best(candidates, (13, F.col(c.CHANNEL_PRTY)), (14, F.col(c.QUEUE_PRTY)))


def keep_highest_priorities_of_v7(candidates: DataFrame) -> DataFrame:
    """Rules 13 and 14 as `v7` has them: 13 acts where a queue manager is chosen.

    Source: SEMANTICS R3 (13* and 14; Hughson's deck, rule 11).
    """
    of_qmgr = F.when(F.col(c.KIND) == PlanKind.QMGR.value, F.col(c.CHANNEL_PRTY)).otherwise(0)
    return eliminate_below_best(candidates, (13, of_qmgr), (14, F.col(c.QUEUE_PRTY)))
