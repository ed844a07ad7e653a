"""Generate the topology tables and the messages of a spec.

Every value is arithmetic on a row's number and the seed, so it does not depend on partitions or
order, and the same spec gives the same rows.

Queue managers, clusters, queues and topics are numbered from 0, and most functions take and return
Spark columns of such numbers. Each queue manager has a "home" cluster, its number modulo the number
of clusters. Some also join the next cluster. These two memberships are its "slots", 0 and 1.
"""

from collections.abc import Mapping
from math import prod
from typing import Final

import pyspark.sql.functions as F
from pyspark.sql import Column, DataFrame, SparkSession

from clwl_spark import tables
from clwl_spark.lakehouse.load.synthetic.spec import GenerateSpec
from clwl_spark.mq import vocabulary
from clwl_spark.tables import Table
from clwl_spark.tables import columns as c

ID: Final = "id"
SNAPSHOT_NO: Final = "snapshot_no"
QMGR_NO: Final = "qmgr_no"
SLOT: Final = "slot"
CHANNEL_NO: Final = "channel_no"
MEMBER_NO: Final = "member_no"
MEMBER_SLOT: Final = "member_slot"
OBJECT_NO: Final = "object_no"
INSTANCE_NO: Final = "instance_no"

SLOTS: Final = 2
"""The clusters that a queue manager may be in: slot 0 is its home, slot 1 the next cluster."""

_ROWS_PER_PARTITION: Final = 1_250_000
_MIN_PARTITIONS: Final = 4
_ONE_PARTITION_ROWS: Final = 100_000
_SHARE_SCALE: Final = 1_000_000


def generate_topology(spark: SparkSession, spec: GenerateSpec) -> dict[str, DataFrame]:
    """Generate synthetic MQ clusters as DataFrames of the topology tables, by table name."""
    return {
        tables.SNAPSHOTS.name: generate_snapshots(spark, spec),
        tables.QUEUE_MANAGERS.name: generate_queue_managers(spark, spec),
        tables.CLUSTER_CHANNELS.name: generate_cluster_channels(spark, spec),
        tables.CHANNEL_STATUS.name: generate_channel_status(spark, spec),
        tables.QUEUES.name: generate_queues(spark, spec),
        tables.TOPICS.name: generate_topics(spark, spec),
        tables.SUBSCRIPTIONS.name: generate_subscriptions(spark, spec),
    }


def generate_messages(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Generate synthetic messages in put order; put_seq counts from 1 on each queue manager.

    Grain: one row per message; partitions, and so files, follow one another in time.
    """
    numbered = numbered_rows(spark, spec.messages)
    sent = _assign_senders(numbered, spec)
    opened = _assign_opens(sent, spec)
    addressed = _assign_objects(opened, spec)
    return select_table_columns(addressed, tables.MESSAGES, _message_columns(spec))


def numbered_rows(spark: SparkSession, count: int) -> DataFrame:
    """Return a DataFrame of the numbers 0..count-1 in `id`, partitioned for good file sizes."""
    partitions = 1
    if count > _ONE_PARTITION_ROWS:
        partitions = max(_MIN_PARTITIONS, _divide_rounding_up(count, _ROWS_PER_PARTITION))
    return spark.range(0, count, 1, partitions)


def _divide_rounding_up(dividend: int, divisor: int) -> int:
    return (dividend + divisor - 1) // divisor


def number_grid(spark: SparkSession, sizes: Mapping[str, int]) -> DataFrame:
    """Return a DataFrame with every combination of the numbers 0..size-1, a column per size.

    The last column changes fastest.
    """
    row_count = prod(sizes.values())
    columns = []
    # The columns are the digits of a row's number, each in the base of its size.
    rows_per_value = row_count
    for name, size in sizes.items():
        base = max(size, 1)
        rows_per_value //= base
        digit = floor_div(F.col(ID), max(rows_per_value, 1)) % F.lit(base)
        columns.append(digit.alias(name))
    return numbered_rows(spark, row_count).select(*columns)


def floor_div(value: Column, by: Column | int) -> Column:
    """Divide a non-negative column by `by`, and drop the remainder."""
    return F.call_function("div", value, F.lit(by))


def random_number(spec: GenerateSpec, purpose: str, *key: Column) -> Column:
    """Return a pseudo-random long column that depends only on the seed, purpose and key.

    Draws with different purposes are independent. A purpose that ends with `?` decides whether
    a value is drawn at all.
    """
    return F.xxhash64(F.lit(spec.seed), F.lit(purpose), *(part.cast("long") for part in key))


def draw_below(drawn: Column, limit: Column | int) -> Column:
    """Reduce a random number to the range 0..limit-1."""
    return F.pmod(drawn, F.lit(limit))


def in_random_share(drawn: Column, share: float) -> Column:
    """Return a condition on a random number column that holds for the fraction `share` of rows."""
    return F.pmod(drawn, F.lit(_SHARE_SCALE)) < F.lit(round(share * _SHARE_SCALE))


def numbered_name(prefix: str, value: Column, count: int) -> Column:
    """Return the prefix followed by value + 1, zero-padded to as many digits as `count` has."""
    digits = F.lpad((value + 1).cast("string"), len(str(count)), "0")
    return F.concat(F.lit(prefix), digits)


def generated_qmgr_name(spec: GenerateSpec, qmgr: Column) -> Column:
    return numbered_name("QM", qmgr, spec.qmgrs)


def generated_cluster_name(spec: GenerateSpec, cluster: Column) -> Column:
    return numbered_name("CLUS", cluster, spec.clusters)


def generated_queue_name(spec: GenerateSpec, queue: Column) -> Column:
    return numbered_name("Q", queue, spec.queues)


def generated_alias_name(spec: GenerateSpec, queue: Column) -> Column:
    return numbered_name("A.Q", queue, spec.queues)


def has_alias(spec: GenerateSpec, queue: Column) -> Column:
    return in_random_share(random_number(spec, "alias", queue), spec.aliases)


def generated_topic_name(spec: GenerateSpec, topic: Column) -> Column:
    return numbered_name("T", topic, spec.topics)


def generated_topic_string(spec: GenerateSpec, topic: Column) -> Column:
    return F.concat(F.lit("clwl/"), generated_topic_name(spec, topic))


def generated_channel_name(
    spec: GenerateSpec, cluster: Column, qmgr: Column, channel: Column
) -> Column:
    """Return the name of a synthetic CLUSRCVR: CLUSTER.QMGR.NUMBER."""
    parts = (
        generated_cluster_name(spec, cluster),
        generated_qmgr_name(spec, qmgr),
        (channel + 1).cast("string"),
    )
    return F.concat_ws(".", *parts)


def cluster_in_slot(spec: GenerateSpec, qmgr: Column, slot: Column | int) -> Column:
    """Return the number of a synthetic queue manager's first (slot 0) or second (1) cluster."""
    return (qmgr + F.lit(slot)) % F.lit(spec.clusters)


def uses_slot(spec: GenerateSpec, qmgr: Column, slot: Column) -> Column:
    """Return whether a synthetic queue manager joins its first (slot 0) or second (1) cluster.

    All join their first, and a random fraction their second.
    """
    if spec.clusters == 1:
        return slot == F.lit(0)
    return (slot == F.lit(0)) | in_random_share(random_number(spec, "overlap", qmgr), spec.overlap)


def count_home_members(spec: GenerateSpec, cluster: Column) -> Column:
    # Queue managers are dealt to the clusters in turn, so the first clusters can have one more.
    return floor_div(F.lit(spec.qmgrs + spec.clusters - 1) - cluster, spec.clusters)


def nth_member(
    spec: GenerateSpec, cluster: Column, index: Column, slot: Column | int = 0
) -> Column:
    """Return the number of a cluster's queue manager at position `index`.

    With slot 0, the members are those whose home it is. With slot 1, they are those of the previous
    cluster, which may also join this one. The result can be beyond the last queue manager, so the
    caller may have to filter it.
    """
    home = F.pmod(cluster - F.lit(slot), F.lit(spec.clusters))
    return home + index * F.lit(spec.clusters)


def host_number(spec: GenerateSpec, object_no: Column, instance: Column) -> Column:
    """Return the number of the synthetic queue manager that hosts a queue or topic instance.

    Object n is shared in cluster n modulo `clusters`, and its instances are spread evenly.
    """
    cluster = object_no % F.lit(spec.clusters)
    # A cluster's objects take its home members in turn, each continuing after the previous one.
    turn = floor_div(object_no, spec.clusters) * F.lit(spec.instances) + instance
    return nth_member(spec, cluster, turn % count_home_members(spec, cluster))


def generated_snapshot_id(spec: GenerateSpec) -> Column:
    return numbered_name("S", F.col(SNAPSHOT_NO), spec.snapshots)


def default_view_columns(spec: GenerateSpec) -> dict[str, Column]:
    """Return snapshot_id and observer '*' (the full repositories' view) for synthetic rows."""
    return {c.SNAPSHOT_ID: generated_snapshot_id(spec), c.OBSERVER: F.lit("*")}


def select_table_columns(
    frame: DataFrame, table: Table, columns: Mapping[str, Column]
) -> DataFrame:
    """Build a DataFrame in a table's schema from these expressions; other columns are null."""
    expressions = []
    for column in table.columns:
        value = columns.get(column.name, F.lit(None)).cast(column.type)
        typed = _never_null(value, column.type) if column.key else _maybe_null(value)
        expressions.append(typed.alias(column.name))
    return frame.select(*expressions).to(table.schema)


def _never_null(value: Column, type_: str) -> Column:
    """Mark a column as not nullable for Spark, as key columns must be."""
    return F.coalesce(value, F.lit("" if type_ == "string" else 0).cast(type_))


def _maybe_null(value: Column) -> Column:
    """Mark a column as nullable for Spark, as columns other than keys must be."""
    return F.when(F.lit(False), None).otherwise(value)


_SUBSCRIBERS: Final = 3


def generate_topics(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Generate synthetic cluster topics: TOPICHOST ones on several hosts, DIRECT ones on one.

    Grain: one row per snapshot, topic and queue manager that defines it.
    """
    topic = F.col(OBJECT_NO)
    instance = F.col(INSTANCE_NO)
    direct = vocabulary.ClusterRoute.DIRECT.value
    hosted = vocabulary.ClusterRoute.TOPICHOST.value
    columns = default_view_columns(spec) | {
        c.QMGR: generated_qmgr_name(spec, host_number(spec, topic, instance)),
        c.TOPIC: generated_topic_name(spec, topic),
        c.CLUSTER: generated_cluster_name(spec, topic % F.lit(spec.clusters)),
        c.TOPICSTR: generated_topic_string(spec, topic),
        c.CLROUTE: F.when(_is_direct(spec, topic), direct).otherwise(hosted),
        c.PUB_ENABLED: F.lit(True),
        c.SUB_ENABLED: F.lit(True),
        c.PROXYSUB: F.lit(vocabulary.ProxySub.FIRSTUSE.value),
    }
    sizes = {
        SNAPSHOT_NO: spec.snapshots,
        OBJECT_NO: spec.topics,
        INSTANCE_NO: spec.instances,
    }
    # A DIRECT topic is defined only once, so it keeps only its first instance.
    frame = number_grid(spark, sizes).where(~_is_direct(spec, topic) | (instance == F.lit(0)))
    return select_table_columns(frame, tables.TOPICS, columns)


def generate_subscriptions(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Generate synthetic subscriptions to DIRECT topics, with proxies on the other members.

    Grain: one row per snapshot, topic, subscriber and queue manager that holds it.
    """
    # The subscriber is the queue manager with the real subscription. The holder is the one whose
    # row this is, and has a proxy subscription if it is another queue manager.
    topic = F.col(OBJECT_NO)
    holder = F.col(QMGR_NO)
    subscriber = host_number(spec, topic, F.col(INSTANCE_NO))
    is_local = subscriber == holder
    topic_name = generated_topic_name(spec, topic)
    subscriber_name = generated_qmgr_name(spec, subscriber)
    local_name = F.concat(F.lit("SUB."), topic_name)
    proxy_name = F.concat_ws(".", F.lit("PROXY"), topic_name, subscriber_name)
    local_queue = F.concat(F.lit("IN."), topic_name)
    columns = {
        c.SNAPSHOT_ID: generated_snapshot_id(spec),
        c.QMGR: generated_qmgr_name(spec, holder),
        c.SUB_NAME: F.when(is_local, local_name).otherwise(proxy_name),
        c.TOPICSTR: F.concat(generated_topic_string(spec, topic), F.lit("/#")),
        c.SUBTYPE: F.when(is_local, vocabulary.SubType.USER.value).otherwise(
            vocabulary.SubType.PROXY.value
        ),
        c.DEST: F.when(is_local, local_queue).otherwise("SYSTEM.INTER.QMGR.PUBS"),
        c.DEST_QMGR: subscriber_name,
    }
    sizes = {
        SNAPSHOT_NO: spec.snapshots,
        OBJECT_NO: spec.topics,
        INSTANCE_NO: min(spec.instances, _SUBSCRIBERS),
        QMGR_NO: spec.qmgrs,
    }
    frame = number_grid(spark, sizes).where(
        _is_direct(spec, topic) & _is_in_topic_cluster(spec, topic, holder)
    )
    return select_table_columns(frame, tables.SUBSCRIPTIONS, columns)


def _is_direct(spec: GenerateSpec, topic: Column) -> Column:
    # The quotient is the topic's position within its cluster, and every second one is DIRECT.
    return floor_div(topic, spec.clusters) % F.lit(2) == F.lit(1)


def _is_in_topic_cluster(spec: GenerateSpec, topic: Column, qmgr: Column) -> Column:
    cluster = topic % F.lit(spec.clusters)
    at_home = cluster_in_slot(spec, qmgr, 0) == cluster
    second = (cluster_in_slot(spec, qmgr, 1) == cluster) & uses_slot(spec, qmgr, F.lit(1))
    return at_home | second


GENERATED: Final = "generate"
"""The source of the snapshots."""
_BAD_STATUSES: Final = tuple(word for word, tier in vocabulary.STATUS_TIERS.items() if tier > 1)
_REPOSITORIES: Final = 2
_RUNNING_SHARE: Final = 0.5
_MAX_MRUC: Final = 8


def generate_snapshots(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    start = F.lit(spec.start_micros)
    offset = F.col(SNAPSHOT_NO) * F.lit(spec.interval_micros)
    columns = {
        c.SNAPSHOT_ID: generated_snapshot_id(spec),
        c.VALID_FROM: F.timestamp_micros(start + offset),
        c.STATUS: F.lit(vocabulary.SnapshotStatus.VALID.value),
        c.SOURCE: F.lit(GENERATED),
        c.LOADED_AT: F.timestamp_micros(start + offset),
    }
    frame = number_grid(spark, {SNAPSHOT_NO: spec.snapshots})
    return select_table_columns(frame, tables.SNAPSHOTS, columns)


def generate_queue_managers(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    qmgr = F.col(QMGR_NO)
    owner = generated_qmgr_name(spec, qmgr)
    mruc = (draw_below(random_number(spec, "mruc", qmgr), _MAX_MRUC) + 1).cast("int")
    is_non_default = in_random_share(random_number(spec, "mruc?", qmgr), spec.non_default)
    columns = default_view_columns(spec) | {
        c.QMGR: owner,
        c.QMID: F.concat(owner, F.lit(spec.start.strftime("_%Y-%m-%d_%H.%M.%S"))),
        c.CLWLUSEQ: F.lit(str(spec.clwluseq)),
        c.CLWLMRUC: F.when(is_non_default, mruc).otherwise(vocabulary.DEFAULT_MRUC),
        c.DEFCLXQ: F.lit(vocabulary.DefaultTransmissionQueue.SCTQ.value),
        c.DEFXMITQ: F.lit(""),
        c.QSGNAME: F.lit(""),
    }
    frame = number_grid(spark, {SNAPSHOT_NO: spec.snapshots, QMGR_NO: spec.qmgrs})
    return select_table_columns(frame, tables.QUEUE_MANAGERS, columns)


def generate_cluster_channels(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Generate synthetic CLUSRCVRs, with two full repositories a cluster and changing weights.

    Grain: one row per snapshot, queue manager, cluster it is in, and channel.
    """
    qmgr = F.col(QMGR_NO)
    slot = F.col(SLOT)
    cluster = cluster_in_slot(spec, qmgr, slot)
    key = (qmgr, slot, F.col(CHANNEL_NO))
    # The full repositories are the first two home members of each cluster.
    is_repository = (slot == F.lit(0)) & (qmgr < F.lit(_REPOSITORIES * spec.clusters))
    columns = default_view_columns(spec) | {
        c.QMGR: generated_qmgr_name(spec, qmgr),
        c.CHANNEL: generated_channel_name(spec, cluster, qmgr, F.col(CHANNEL_NO)),
        c.CLUSTER: generated_cluster_name(spec, cluster),
        c.CLWLRANK: _draw_rank(spec, c.CLWLRANK, *key),
        c.CLWLPRTY: _draw_rank(spec, c.CLWLPRTY, *key),
        c.CLWLWGHT: _draw_weight(spec),
        c.NETPRTY: _draw_rank(spec, c.NETPRTY, *key),
        c.SUSPENDED: in_random_share(random_number(spec, c.SUSPENDED, qmgr, slot), spec.suspended),
        c.CONNAME: F.concat(F.lower(generated_qmgr_name(spec, qmgr)), F.lit(".example.com(1414)")),
        c.QMTYPE: F.when(is_repository, vocabulary.QmType.REPOS.value).otherwise(
            vocabulary.QmType.NORMAL.value
        ),
    }
    return select_table_columns(_receiver_grid(spark, spec), tables.CLUSTER_CHANNELS, columns)


def generate_channel_status(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Generate a synthetic status for both ends of each cluster channel, omitting INACTIVE ones.

    Grain: one row per snapshot and channel instance.
    """
    return _sender_status(spark, spec).unionByName(_receiver_status(spark, spec))


def generate_queues(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Generate the instances of synthetic cluster queues, and the local aliases for them.

    Grain: one row per snapshot, queue and instance; and per snapshot, alias and member.
    """
    queue = F.col(OBJECT_NO)
    instance = F.col(INSTANCE_NO)
    key = (queue, instance)
    is_put_disabled = in_random_share(random_number(spec, c.PUT_ENABLED, *key), spec.put_disabled)
    columns = default_view_columns(spec) | {
        c.QMGR: generated_qmgr_name(spec, host_number(spec, queue, instance)),
        c.QUEUE: generated_queue_name(spec, queue),
        c.CLUSTER: generated_cluster_name(spec, queue % F.lit(spec.clusters)),
        c.QTYPE: F.lit(vocabulary.QueueType.QLOCAL.value),
        c.PUT_ENABLED: ~is_put_disabled,
        c.CLWLRANK: _draw_rank(spec, "queue rank", *key),
        c.CLWLPRTY: _draw_rank(spec, "queue prty", *key),
        c.CLWLUSEQ: _draw_use_queue(spec, *key),
        c.DEFBIND: F.lit(str(spec.defbind)),
        c.USAGE: F.lit(vocabulary.Usage.NORMAL.value),
    }
    sizes = {
        SNAPSHOT_NO: spec.snapshots,
        OBJECT_NO: spec.queues,
        INSTANCE_NO: spec.instances,
    }
    shared = select_table_columns(number_grid(spark, sizes), tables.QUEUES, columns)
    return shared.unionByName(_generate_aliases(spark, spec)) if spec.aliases else shared


def _generate_aliases(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Generate synthetic local QALIASes: one row per snapshot, aliased queue and queue manager."""
    queue = F.col(OBJECT_NO)
    qmgr = F.col(QMGR_NO)
    columns = default_view_columns(spec) | {
        c.QMGR: generated_qmgr_name(spec, qmgr),
        c.QUEUE: generated_alias_name(spec, queue),
        c.CLUSTER: F.lit(""),
        c.QTYPE: F.lit(vocabulary.QueueType.QALIAS.value),
        c.PUT_ENABLED: F.lit(True),
        c.DEFBIND: F.lit(str(spec.defbind)),
        c.TARGET: generated_queue_name(spec, queue),
    }
    sizes = {
        SNAPSHOT_NO: spec.snapshots,
        OBJECT_NO: spec.queues,
        QMGR_NO: spec.qmgrs,
    }
    frame = number_grid(spark, sizes).where(has_alias(spec, queue))
    return select_table_columns(frame, tables.QUEUES, columns)


def _receiver_grid(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    sizes = {
        SNAPSHOT_NO: spec.snapshots,
        QMGR_NO: spec.qmgrs,
        SLOT: SLOTS,
        CHANNEL_NO: spec.channels,
    }
    return number_grid(spark, sizes).where(uses_slot(spec, F.col(QMGR_NO), F.col(SLOT)))


def _sender_status(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    sender = F.col(QMGR_NO)
    slot = F.col(SLOT)
    cluster = cluster_in_slot(spec, sender, slot)
    # `MEMBER_NO` and `MEMBER_SLOT` enumerate the possible members of the sender's cluster.
    receiver = nth_member(spec, cluster, F.col(MEMBER_NO), F.col(MEMBER_SLOT))
    key = (sender, slot, receiver, F.col(CHANNEL_NO))
    columns = {
        c.SNAPSHOT_ID: generated_snapshot_id(spec),
        c.QMGR: generated_qmgr_name(spec, sender),
        c.CHANNEL: generated_channel_name(spec, cluster, receiver, F.col(CHANNEL_NO)),
        c.CHLTYPE: F.lit(vocabulary.ChannelType.CLUSSDR.value),
        c.REMOTE_QMGR: generated_qmgr_name(spec, receiver),
        c.STATUS: _draw_status(spec, *key),
        c.XMITQ: F.lit(vocabulary.SCTQ),
    }
    sizes = {
        SNAPSHOT_NO: spec.snapshots,
        QMGR_NO: spec.qmgrs,
        SLOT: SLOTS,
        MEMBER_SLOT: SLOTS,
        MEMBER_NO: _divide_rounding_up(spec.qmgrs, spec.clusters),
        CHANNEL_NO: spec.channels,
    }
    # Keep the pairs of two different queue managers that both exist and are in the cluster.
    # `DEFAULT_STATUS` is INACTIVE, which needs no row.
    pairs = (
        number_grid(spark, sizes)
        .where(uses_slot(spec, sender, slot) & (receiver < F.lit(spec.qmgrs)))
        .where(uses_slot(spec, receiver, F.col(MEMBER_SLOT)) & (receiver != sender))
        .where(_draw_status(spec, *key) != F.lit(vocabulary.DEFAULT_STATUS))
    )
    return select_table_columns(pairs, tables.CHANNEL_STATUS, columns)


def _receiver_status(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    qmgr = F.col(QMGR_NO)
    slot = F.col(SLOT)
    cluster = cluster_in_slot(spec, qmgr, slot)
    key = (qmgr, slot, F.col(CHANNEL_NO))
    # The partner is arbitrary: the queue manager that is `clusters` numbers further on.
    partner = (qmgr + F.lit(spec.clusters)) % F.lit(spec.qmgrs)
    columns = {
        c.SNAPSHOT_ID: generated_snapshot_id(spec),
        c.QMGR: generated_qmgr_name(spec, qmgr),
        c.CHANNEL: generated_channel_name(spec, cluster, qmgr, F.col(CHANNEL_NO)),
        c.CHLTYPE: F.lit(vocabulary.ChannelType.CLUSRCVR.value),
        c.REMOTE_QMGR: generated_qmgr_name(spec, partner),
        c.STATUS: _draw_status(spec, *key),
        c.XMITQ: F.lit(""),
    }
    frame = _receiver_grid(spark, spec).where(
        _draw_status(spec, *key) != F.lit(vocabulary.DEFAULT_STATUS)
    )
    return select_table_columns(frame, tables.CHANNEL_STATUS, columns)


def _draw_status(spec: GenerateSpec, *key: Column) -> Column:
    """Draw a synthetic channel's status: mostly RUNNING or INACTIVE, sometimes a worse one.

    `spec.bad_status` is the fraction that is worse. In later snapshots, the fraction `spec.changed`
    is drawn again.
    """
    snapshot = F.col(SNAPSHOT_NO)
    is_redrawn = in_random_share(random_number(spec, "status?", snapshot, *key), spec.changed)
    # The snapshot is part of the key only if the status is redrawn. Otherwise the draws repeat
    # those of the first snapshot.
    drawn_in = F.when(is_redrawn, snapshot).otherwise(F.lit(0))
    key = (drawn_in, *key)

    bad_statuses = F.array(*map(F.lit, _BAD_STATUSES))
    bad_index = draw_below(random_number(spec, "bad", *key), len(_BAD_STATUSES)).cast("int")
    is_bad = in_random_share(random_number(spec, "bad?", *key), spec.bad_status)

    is_running = in_random_share(random_number(spec, "running", *key), _RUNNING_SHARE)
    good_status = F.when(is_running, "RUNNING").otherwise(vocabulary.DEFAULT_STATUS)
    return F.when(is_bad, F.get(bad_statuses, bad_index)).otherwise(good_status)


def _draw_use_queue(spec: GenerateSpec, *key: Column) -> Column:
    is_non_default = in_random_share(random_number(spec, "useq?", *key), spec.non_default)
    is_any = draw_below(random_number(spec, "useq", *key), 2) == 0
    use_queue = vocabulary.UseQueue
    non_default = F.when(is_any, use_queue.ANY.value).otherwise(use_queue.LOCAL.value)
    return F.when(is_non_default, non_default).otherwise(use_queue.QMGR.value)


def _draw_rank(spec: GenerateSpec, purpose: str, *key: Column) -> Column:
    """Draw a synthetic CLWLRANK, CLWLPRTY or NETPRTY: 0, or 1..9 for a configured fraction."""
    is_non_default = in_random_share(random_number(spec, f"{purpose}?", *key), spec.non_default)
    rank = draw_below(random_number(spec, purpose, *key), vocabulary.MAX_RANK) + 1
    return F.when(is_non_default, rank.cast("int")).otherwise(0)


def _draw_weight(spec: GenerateSpec) -> Column:
    """Draw a synthetic channel's CLWLWGHT for each snapshot.

    The first snapshot has MQ's default of 50, except for the share `spec.non_default`. In each
    later snapshot, the share `spec.changed` of the channels differs from that first weight.
    """
    qmgr = F.col(QMGR_NO)
    snapshot = F.col(SNAPSHOT_NO)
    key = (qmgr, F.col(SLOT), F.col(CHANNEL_NO))
    other_weights = vocabulary.MAX_WEIGHT - 1

    first_shift = draw_below(random_number(spec, "weight", *key), other_weights)
    is_non_default = in_random_share(random_number(spec, "weight?", *key), spec.non_default)
    non_default = _shift_weight(F.lit(vocabulary.DEFAULT_WEIGHT), first_shift)
    first_weight = F.when(is_non_default, non_default).otherwise(vocabulary.DEFAULT_WEIGHT)

    # A cluster's members take turns, so that it has a change in every later snapshot.
    members = count_home_members(spec, cluster_in_slot(spec, qmgr, 0))
    has_turn = floor_div(qmgr, spec.clusters) == snapshot % members
    is_drawn = in_random_share(random_number(spec, "change?", snapshot, *key), spec.changed)
    is_changed = (snapshot > F.lit(0)) & (is_drawn | has_turn) & F.lit(spec.changed > 0)

    later_shift = draw_below(random_number(spec, "change", snapshot, *key), other_weights)
    later_weight = _shift_weight(first_weight, later_shift)
    return F.when(is_changed, later_weight).otherwise(first_weight).cast("int")


def _shift_weight(weight: Column, by: Column) -> Column:
    """Return a different CLWLWGHT in 1..99, by adding `by` + 1 and wrapping. `by` is 0..97."""
    return F.pmod(weight + by, F.lit(vocabulary.MAX_WEIGHT)) + F.lit(1)


_INTERLEAVED_OPENS: Final = 8
_HOT_SCALE: Final = 10_000
_QMGR_PART: Final = 12
_PERSISTENT_SHARE: Final = 0.5
_MAX_LENGTH: Final = 10_000

_SENDER: Final = "sender"
_IS_TOPIC: Final = "is_topic"
_OBJECT: Final = "thing"
_OPEN_DRAW: Final = "open_draw"


def _assign_senders(numbered: DataFrame, spec: GenerateSpec) -> DataFrame:
    """Give each synthetic message its sender and put_seq: round robin, or with one busy sender."""
    message = F.col(ID)
    # The busy sender's share is counted in steps of 1/10,000, so that integers suffice.
    hot_parts = round(spec.hot_sender * _HOT_SCALE)
    senders = 1 if hot_parts == _HOT_SCALE else spec.sender_count
    if hot_parts == 0 or senders == 1:
        sequence = floor_div(message, senders) + F.lit(1)
        return numbered.withColumns({_SENDER: message % F.lit(senders), c.PUT_SEQ: sequence})

    # A message is the busy sender's if it raises that sender's share to the next whole number.
    hot_before = floor_div(message * F.lit(hot_parts), _HOT_SCALE)
    hot_after = floor_div((message + F.lit(1)) * F.lit(hot_parts), _HOT_SCALE)
    is_hot = hot_after > hot_before
    other_senders = spec.sender_count - 1
    others_before = message - hot_before
    sender = F.when(is_hot, F.lit(0)).otherwise(F.lit(1) + others_before % F.lit(other_senders))
    earlier_puts = F.when(is_hot, hot_before).otherwise(floor_div(others_before, other_senders))
    sequence = earlier_puts + F.lit(1)
    return numbered.withColumns({_SENDER: sender, c.PUT_SEQ: sequence})


def _assign_opens(sent: DataFrame, spec: GenerateSpec) -> DataFrame:
    """Give each synthetic message the ID of its MQOPEN. A sender interleaves eight handles."""
    earlier_puts = F.col(c.PUT_SEQ) - F.lit(1)
    # Within a block of puts, the same handles take turns.
    block_size = min(_INTERLEAVED_OPENS * spec.messages_per_open, spec.messages)
    block = floor_div(earlier_puts, block_size)
    turn = earlier_puts % F.lit(_INTERLEAVED_OPENS)
    open_id = block * F.lit(_INTERLEAVED_OPENS) + turn + F.lit(1)
    # One random number per MQOPEN seeds all choices that its puts share.
    draw = random_number(spec, "open", F.col(_SENDER), F.col(c.OPEN_ID))
    return sent.withColumn(c.OPEN_ID, open_id).withColumn(_OPEN_DRAW, draw)


def _assign_objects(opened: DataFrame, spec: GenerateSpec) -> DataFrame:
    """Pick each synthetic message's queue or topic at random from one of its sender's clusters."""
    sender = F.col(_SENDER)
    uses_second_cluster = uses_slot(spec, sender, F.lit(1)) & (
        _draw_per_open(spec, "slot", 2) == F.lit(1)
    )
    slot = F.when(uses_second_cluster, F.lit(1)).otherwise(F.lit(0))
    cluster = cluster_in_slot(spec, sender, slot)
    is_topic = _in_share_of_opens(spec, "publish", spec.publications)
    object_count = F.when(is_topic, F.lit(spec.topics)).otherwise(F.lit(spec.queues))
    # Object n is shared in cluster n modulo `clusters`.
    count_in_cluster = floor_div(object_count - cluster + F.lit(spec.clusters - 1), spec.clusters)
    object_no = cluster + F.lit(spec.clusters) * _draw_per_open(spec, "thing", count_in_cluster)
    return opened.withColumns({_IS_TOPIC: is_topic, _OBJECT: object_no})


def _message_columns(spec: GenerateSpec) -> dict[str, Column]:
    # One draw gives both the persistence and, from its higher bits, the length.
    body = random_number(spec, "body", F.col(ID))
    micros = F.floor(F.col(ID) * F.lit(spec.put_interval_micros)).cast("long")
    object_type = F.when(F.col(_IS_TOPIC), vocabulary.ObjectType.TOPIC.value)
    return {
        c.QMGR: generated_qmgr_name(spec, F.col(_SENDER)),
        c.PUT_SEQ: F.col(c.PUT_SEQ),
        c.MESSAGE_ID: _build_identifier(spec, "AMQ ", F.col(ID)),
        c.PUT_TIME: F.timestamp_micros(F.lit(spec.start_micros) + micros),
        c.OBJECT_TYPE: F.coalesce(object_type, F.lit(vocabulary.ObjectType.QUEUE.value)),
        c.OBJECT_NAME: _object_name(spec),
        c.OBJECT_QMGR: _object_qmgr(spec),
        c.BIND: _draw_bind(spec),
        c.OPEN_ID: F.col(c.OPEN_ID),
        c.GROUP_ID: F.when(_is_group(spec), _build_identifier(spec, "GRP ", F.col(c.OPEN_ID))),
        c.LOGICAL_ORDER: _is_group(spec),
        c.VIA: F.lit(vocabulary.Via.LOCAL.value),
        c.PERSISTENT: in_random_share(body, _PERSISTENT_SHARE),
        c.MSG_LENGTH: draw_below(F.shiftright(body, 20), _MAX_LENGTH) + F.lit(1),
    }


def _object_name(spec: GenerateSpec) -> Column:
    queue = generated_queue_name(spec, F.col(_OBJECT))
    by_alias = has_alias(spec, F.col(_OBJECT)) & (_draw_per_open(spec, "alias", 2) == F.lit(1))
    if spec.aliases:
        queue = F.when(by_alias, generated_alias_name(spec, F.col(_OBJECT))).otherwise(queue)
    if spec.unknown:
        is_unknown = _in_share_of_opens(spec, "unknown", spec.unknown)
        queue = F.when(is_unknown, F.lit("NO.SUCH.QUEUE")).otherwise(queue)
    if not spec.publications:
        return queue
    topic_string = F.concat(generated_topic_string(spec, F.col(_OBJECT)), F.lit("/price"))
    return F.when(F.col(_IS_TOPIC), topic_string).otherwise(queue)


def _object_qmgr(spec: GenerateSpec) -> Column:
    if not spec.named_qmgr:
        return F.lit("")
    host = host_number(spec, F.col(_OBJECT), _draw_per_open(spec, "instance", spec.instances))
    is_addressed = _in_share_of_opens(spec, "named", spec.named_qmgr) & ~F.col(_IS_TOPIC)
    return F.when(is_addressed, generated_qmgr_name(spec, host)).otherwise("")


def _draw_bind(spec: GenerateSpec) -> Column:
    # `_is_group` uses the same random number, so this share includes all ON_GROUP opens. They are
    # matched first below, which leaves the share `on_open` for ON_OPEN.
    binds_on_open = _in_share_of_opens(spec, "bind", spec.on_group + spec.on_open)
    return (
        F.when(_is_group(spec), vocabulary.Bind.ON_GROUP.value)
        .when(binds_on_open, vocabulary.Bind.ON_OPEN.value)
        .otherwise(str(spec.bind))
    )


def _is_group(spec: GenerateSpec) -> Column:
    return _in_share_of_opens(spec, "bind", spec.on_group)


def _in_share_of_opens(spec: GenerateSpec, purpose: str, share: float) -> Column:
    if share in (0, 1):
        return F.lit(share == 1)
    return in_random_share(random_number(spec, purpose, F.col(_OPEN_DRAW)), share)


def _draw_per_open(spec: GenerateSpec, purpose: str, limit: Column | int) -> Column:
    return draw_below(random_number(spec, purpose, F.col(_OPEN_DRAW)), limit)


def _build_identifier(spec: GenerateSpec, prefix: str, number: Column) -> Column:
    qmgr = F.rpad(generated_qmgr_name(spec, F.col(_SENDER)), _QMGR_PART, " ")
    text = F.concat(F.lit(prefix), qmgr)
    counter = F.unhex(F.lpad(F.hex(number), 16, "0"))
    return F.concat(F.encode(text, "UTF-8"), counter)
