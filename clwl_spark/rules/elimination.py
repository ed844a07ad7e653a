"""Rules 1 to 14, as window operations on candidates.

"Remaining" candidates are those that no earlier rule has eliminated.
"""

from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import PlanKind
from clwl_spark.rules.marking import (
    EXTREME,
    eliminate,
    eliminate_below_best,
    is_remote,
    with_extreme,
    with_extremes,
)
from clwl_spark.tables import columns as c


def keep_shared_clusters(candidates: DataFrame) -> DataFrame:
    """Eliminate routes whose queue or channel is in a cluster that the sender is not in.

    Source: SEMANTICS 4, rule 1 (IBM's algorithm page, rule 1).
    """
    return eliminate(candidates, ~(F.col(c.INSTANCE_SHARED) & F.col(c.CHANNEL_SHARED)), 1)


def keep_channels_of_instance_cluster(candidates: DataFrame) -> DataFrame:
    """Eliminate routes whose channel is not in the cluster of the queue instance.

    Source: SEMANTICS 4, rule 2 (IBM's algorithm page, rule 2).
    """
    return eliminate(candidates, F.col(c.CHANNEL_CLUSTER) != F.col(c.INSTANCE_CLUSTER), 2)


def keep_highest_ranks(candidates: DataFrame) -> DataFrame:
    """Eliminate channels (or queue manager aliases), then queues, below the highest CLWLRANK.

    Rank is applied before channel status. Unless the kind is QUEUE, all rows have one queue rank.

    Source: SEMANTICS 4, rules 3 and 4 (IBM's algorithm page, rules 3 and 4).
    """
    return eliminate_below_best(candidates, (3, F.col(c.CHANNEL_RANK)), (4, F.col(c.QUEUE_RANK)))


_RESUMED: Final = 1
_RULE_IS_OFF: Final = 2
"""Each row's vote in rule 7. The greatest vote of a choice decides."""


def keep_put_enabled(candidates: DataFrame) -> DataFrame:
    """Eliminate put-disabled (or publish-disabled) instances.

    If all are disabled, all are eliminated and the put fails with 2268. So there is no need to
    check whether an enabled instance exists.

    Source: SEMANTICS 4, rule 5 and R3's 5* (IBM's algorithm page, rule 5).
    """
    return eliminate(candidates, ~F.col(c.PUT_ENABLED), 5)


def keep_resumed(candidates: DataFrame) -> DataFrame:
    """Eliminate routes to suspended queue managers, unless only one or only suspended remain.

    Source: SEMANTICS 4, rule 7 and P8 (IBM's algorithm page, rule 7).
    """
    return _eliminate_suspended(candidates, unless=F.lit(False))


def keep_resumed_when_remote(candidates: DataFrame) -> DataFrame:
    """Eliminate routes to suspended queue managers as MQ v7 does: only if none is local.

    Source: SEMANTICS R3 (Hughson's deck, rule 5 of the older algorithm).
    """
    return _eliminate_suspended(candidates, unless=F.col(c.IS_LOCAL))


def keep_best_status(candidates: DataFrame) -> DataFrame:
    """Eliminate routes whose channel status is in a worse tier than the best remaining one.

    Source: SEMANTICS 4, rules 8-11 (IBM's algorithm page, rules 8-11).
    """
    compared, best = with_extreme(candidates, F.min, F.col(c.STATUS_TIER)), F.col(EXTREME)
    return eliminate(compared, F.col(c.STATUS_TIER) > best, best + 7).drop(EXTREME)


def _eliminate_suspended(candidates: DataFrame, unless: Column) -> DataFrame:
    vote = F.when(unless, _RULE_IS_OFF).when(~F.col(c.SUSPENDED), _RESUMED)
    qmgr = F.col(c.DEST_QMGR)
    extremes = {EXTREME: (F.max, vote), "first_qmgr": (F.min, qmgr), "last_qmgr": (F.max, qmgr)}
    several = F.col("first_qmgr") != F.col("last_qmgr")
    losing = F.col(c.SUSPENDED) & several & (F.col(EXTREME) == _RESUMED)
    return eliminate(with_extremes(candidates, extremes), losing, 7).drop(*extremes)


def keep_local_queue(candidates: DataFrame) -> DataFrame:
    """Eliminate remote routes if a remaining local queue takes all messages (`uses_local`).

    That is so with CLWLUSEQ(LOCAL), with CLWLUSEQ(QMGR) on a queue manager with CLWLUSEQ(LOCAL),
    and for messages that arrived over a cluster channel. It applies only to kind QUEUE.

    Source: SEMANTICS 4, rule 6 and P7 (IBM's algorithm page, rule 6).
    """
    compared = with_extreme(candidates, F.max, F.col(c.USES_LOCAL))
    return eliminate(compared, is_remote() & F.col(EXTREME), 6).drop(EXTREME)


def keep_highest_netprty(candidates: DataFrame) -> DataFrame:
    """Eliminate, per remote queue manager, the channels below its highest NETPRTY.

    Source: SEMANTICS 4, rule 12 (IBM's algorithm page, rule 12).
    """
    compared = with_extreme(candidates, F.max, F.col(c.NETPRTY), c.DEST_QMGR)
    return eliminate(compared, is_remote() & (F.col(c.NETPRTY) < F.col(EXTREME)), 12).drop(EXTREME)


def keep_highest_priorities(candidates: DataFrame) -> DataFrame:
    """Eliminate channels (or queue manager aliases), then queues, below the highest CLWLPRTY.

    Unless the kind is QUEUE, all rows have one queue priority.

    Source: SEMANTICS 4, rules 13 and 14 (IBM's algorithm page, rules 13 and 14).
    """
    return eliminate_below_best(candidates, (13, F.col(c.CHANNEL_PRTY)), (14, F.col(c.QUEUE_PRTY)))


def keep_highest_priorities_of_v7(candidates: DataFrame) -> DataFrame:
    """Keep the highest CLWLPRTY as MQ v7 does: a channel's counts only in puts to a qmgr name.

    Source: SEMANTICS R3 (13* and 14; Hughson's deck, rule 11).
    """
    channel_prty = F.when(F.col(c.KIND) == PlanKind.QMGR.value, F.col(c.CHANNEL_PRTY)).otherwise(0)
    return eliminate_below_best(candidates, (13, channel_prty), (14, F.col(c.QUEUE_PRTY)))
