"""The candidates of a cluster choice: each instance, with each CLUSRCVR of its queue manager.

The `*_instances` functions return the same columns, with one row per (plan, choice, instance,
instance cluster). The instance cluster is null for a queue manager itself, which takes the
channel's. Unless the kind is QUEUE, all rows have the same queue rank, priority and `uses_local`,
so that rules 4, 6 and 14 do not act.

If `reason` is not 0, name resolution has failed, and the instances only show whether there is a
first open.

Source: SEMANTICS 3, S2a, P3 to P5, P14, P17, P18, P36.
"""

from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import PlanKind, QueueType, UseQueue, Via
from clwl_spark.routing.planning.names import is_qmgr_alias, join_remote_queues
from clwl_spark.snapshots.views import (
    CLUSTERS,
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    in_clusters,
    local_rows,
)
from clwl_spark.tables import ROUTE_CANDIDATES
from clwl_spark.tables import columns as c

ALIAS_RANK: Final = "alias_rank"
ALIAS_PRTY: Final = "alias_prty"


def queue_instances(plans: DataFrame, senders: DataFrame, topology: TopologyFrames) -> DataFrame:
    """List the instances of each put's cluster queue: remote ones, and a local QLOCAL.

    Args:
        plans: (plan_id, snapshot_id, viewer, resolved_object, via, reason) of kind QUEUE.
    """
    plans = plans.select(c.PLAN_ID, *VIEW_KEY, c.RESOLVED_OBJECT, c.VIA, c.REASON)
    remote = join_remote_queues(plans, senders, topology.queues, c.RESOLVED_OBJECT)
    remote = remote.where((F.col(c.CLUSTER) != "") & ~is_qmgr_alias())

    qmgr_use = senders.select(*VIEW_KEY, CLUSTERS, F.col(c.CLWLUSEQ).alias("qmgr_clwluseq"))
    local_queues = local_rows(senders, topology.queues, (c.QUEUE, c.CLUSTER)).where(
        F.col(c.QTYPE) == QueueType.QLOCAL.value
    )
    local = (
        plans.join(qmgr_use, list(VIEW_KEY))
        .join(local_queues, list(VIEW_KEY))
        .where((F.col(c.QUEUE) == F.col(c.RESOLVED_OBJECT)) & in_clusters(c.CLUSTER))
        .withColumn(c.FIRST_OPEN, F.lit(False))
    )

    remote_instances = _as_instances(remote, PlanKind.QUEUE, F.lit(False), c.QUEUE)
    local_instances = _as_instances(local, PlanKind.QUEUE, _uses_local(), c.QUEUE)
    return remote_instances.unionByName(local_instances)


def qmgr_instances(plans: DataFrame, senders: DataFrame, topology: TopologyFrames) -> DataFrame:
    """List the destinations of puts that name a queue manager: itself, and its cluster aliases.

    Args:
        plans: (plan_id, snapshot_id, viewer, resolved_object, resolved_qmgr, reason) of kind QMGR.
    """
    itself = plans.select(
        c.PLAN_ID,
        F.lit(0).alias(c.CHOICE),
        F.lit(PlanKind.QMGR.value).alias(c.KIND),
        *VIEW_KEY,
        F.col(c.RESOLVED_QMGR).alias(c.DEST_QMGR),
        F.col(c.RESOLVED_OBJECT).alias(c.DEST_OBJECT),
        _null("string").alias(c.INSTANCE_CLUSTER),
        F.lit(False).alias(c.IS_LOCAL),
        F.lit(False).alias(c.IS_ALIAS),
        _null("int").alias(ALIAS_RANK),
        _null("int").alias(ALIAS_PRTY),
        F.lit(0).alias(c.QUEUE_RANK),
        F.lit(0).alias(c.QUEUE_PRTY),
        F.lit(True).alias(c.PUT_ENABLED),
        F.lit(False).alias(c.USES_LOCAL),
        c.REASON,
        F.lit(False).alias(c.FIRST_OPEN),
    )
    plans = plans.select(c.PLAN_ID, *VIEW_KEY, c.RESOLVED_OBJECT, c.RESOLVED_QMGR, c.REASON)
    aliases = join_remote_queues(plans, senders, topology.queues, c.RESOLVED_QMGR)
    aliases = aliases.where(is_qmgr_alias() & (F.col(c.CLUSTER) != ""))
    of_aliases = _as_instances(aliases, PlanKind.QMGR, F.lit(False), c.RESOLVED_OBJECT)
    # An alias's CLWLRANK and CLWLPRTY replace those of the channel, and do not count as a queue's.
    return itself.unionByName(
        of_aliases.withColumn(c.IS_ALIAS, F.lit(True))
        .withColumn(ALIAS_RANK, F.col(c.QUEUE_RANK))
        .withColumn(ALIAS_PRTY, F.col(c.QUEUE_PRTY))
        .withColumn(c.QUEUE_RANK, F.lit(0))
        .withColumn(c.QUEUE_PRTY, F.lit(0))
    )


def topic_instances(hosts: DataFrame) -> DataFrame:
    """List each publication's topic hosts, or the queue managers that get a copy.

    Args:
        hosts: (plan_id, snapshot_id, viewer, qmgr, topic, cluster, pub_enabled, is_copy). With
            `is_copy`, each queue manager is a separate choice and PUB does not count.
    """
    copy = F.dense_rank().over(Window.partitionBy(c.PLAN_ID).orderBy(c.QMGR)) - 1
    frame = (
        hosts.withColumn(c.CHOICE, F.when(F.col("is_copy"), copy).otherwise(F.lit(0)))
        .withColumn(c.PUT_ENABLED, F.col("is_copy") | F.coalesce(c.PUB_ENABLED, F.lit(True)))
        .withColumn(c.CLWLRANK, F.lit(0))
        .withColumn(c.CLWLPRTY, F.lit(0))
        .withColumn(c.REASON, F.lit(0))
        .withColumn(c.FIRST_OPEN, F.lit(False))
    )
    return _as_instances(frame, PlanKind.TOPIC, F.lit(False), c.TOPIC)


def _as_instances(
    rows: DataFrame, kind: PlanKind, uses_local: Column, dest_object: str
) -> DataFrame:
    return rows.select(
        c.PLAN_ID,
        c.CHOICE if kind is PlanKind.TOPIC else F.lit(0).alias(c.CHOICE),
        F.lit(kind.value).alias(c.KIND),
        *VIEW_KEY,
        F.col(c.QMGR).alias(c.DEST_QMGR),
        F.col(dest_object).alias(c.DEST_OBJECT),
        F.col(c.CLUSTER).alias(c.INSTANCE_CLUSTER),
        (F.col(c.QMGR) == F.col(VIEWER)).alias(c.IS_LOCAL),
        F.lit(False).alias(c.IS_ALIAS),
        _null("int").alias(ALIAS_RANK),
        _null("int").alias(ALIAS_PRTY),
        F.col(c.CLWLRANK).alias(c.QUEUE_RANK),
        F.col(c.CLWLPRTY).alias(c.QUEUE_PRTY),
        c.PUT_ENABLED,
        uses_local.alias(c.USES_LOCAL),
        c.REASON,
        c.FIRST_OPEN,
    )


def _uses_local() -> Column:
    """True where a local queue takes all messages, by CLWLUSEQ or because they came by channel."""
    by_queue = F.col(c.CLWLUSEQ) == UseQueue.LOCAL.value
    by_qmgr = (F.col(c.CLWLUSEQ) == UseQueue.QMGR.value) & (
        F.col("qmgr_clwluseq") == UseQueue.LOCAL.value
    )
    return by_queue | by_qmgr | (F.col(c.VIA) == Via.CLUSTER.value)


def _null(type_: str) -> Column:
    return F.lit(None).cast(type_)


_CANDIDATE_COLUMNS = other_than(ROUTE_CANDIDATES.names, c.ELIMINATED_BY)


def build_candidates(instances: DataFrame, channels: DataFrame) -> DataFrame:
    """List each put's candidate routes: its destinations, joined with their CLUSRCVRs.

    Args:
        channels: the result of `channels_after_first_open`, with status.

    Grain: one row per (plan_id, choice, instance, channel, instance cluster, channel cluster), with
    the columns of `tables.ROUTE_CANDIDATES` except `eliminated_by`. `put_reason` is still null.
    """
    of_qmgr = channels.withColumnRenamed(c.QMGR, c.DEST_QMGR)
    joined = instances.where(F.col(c.REASON) == 0).join(
        of_qmgr.drop(c.FIRST_OPEN), [*VIEW_KEY, c.DEST_QMGR]
    )
    instance_cluster = F.coalesce(c.INSTANCE_CLUSTER, c.CLUSTER)
    added = {
        c.CHANNEL_CLUSTER: F.col(c.CLUSTER),
        c.INSTANCE_SHARED: F.array_contains(CLUSTERS, instance_cluster),
        c.CHANNEL_SHARED: F.array_contains(CLUSTERS, F.col(c.CLUSTER)),
        c.CHANNEL_RANK: F.coalesce(ALIAS_RANK, c.CLWLRANK),
        c.CHANNEL_PRTY: F.coalesce(ALIAS_PRTY, c.CLWLPRTY),
        c.INSTANCE_CLUSTER: instance_cluster,
        c.PUT_REASON: _null("int"),
        c.FAILED_OBJECT: _null("string"),
    }
    return joined.withColumns(added).select(*_CANDIDATE_COLUMNS)
