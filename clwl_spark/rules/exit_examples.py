"""Cluster workload exits to use or to start from, for `--exit` of route, explain and trace.

    clwl route --exit clwl_spark.rules.exit_examples:prefer_channel:TO.QM2 ...

They behave like MQ's sample exit, amqswlm0. All messages go to the first usable destination on
the channel named in CLWLDATA. If there is none, the normal algorithm chooses among all
destinations. A destination is usable if puts are enabled and its channel state is in `GOOD`. This
is less strict than rules 8 to 11, which prefer INACTIVE and RUNNING channels.
"""

from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.rules.marking import CHOICE_KEY
from clwl_spark.tables import columns as c

GOOD: Final = ("INACTIVE", "BINDING", "STARTING", "RUNNING", "STOPPING", "INITIALIZING")
"""Channel states in which a destination is usable. Excludes RETRYING, PAUSED and STOPPED."""

_FIRST: Final = "first_good"


def prefer_channel(destinations: DataFrame, channel: str) -> DataFrame:
    """Keep the first usable destination on a channel, or all destinations if there is none.

    Args:
        destinations: as described in `rules.exit`.
        channel: the channel name (case-sensitive).
    """
    return _keep_first_usable(destinations, F.col(c.CHANNEL) == channel)


def prefer_qmgr(destinations: DataFrame, qmgr: str) -> DataFrame:
    """Keep the first usable destination on a queue manager, or all destinations if there is none.

    Args:
        destinations: as described in `rules.exit`.
        qmgr: the queue manager name (case-sensitive).
    """
    return _keep_first_usable(destinations, F.col(c.DEST_QMGR) == qmgr)


def _keep_first_usable(destinations: DataFrame, preferred: Column) -> DataFrame:
    """Keep each put's first preferred, put-enabled, reachable destination; all if it has none."""
    order = F.struct(
        c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.IS_ALIAS, c.INSTANCE_CLUSTER, c.CHANNEL_CLUSTER
    )
    good = preferred & F.col(c.PUT_ENABLED) & F.col(c.STATUS).isin(*GOOD)
    first = F.min(F.when(good, order)).over(Window.partitionBy(*CHOICE_KEY))
    marked = destinations.withColumn(_FIRST, first)
    return marked.where(F.col(_FIRST).isNull() | (F.col(_FIRST) == order)).drop(_FIRST)
