"""Generate the topology tables and the messages of a spec."""

from collections.abc import Mapping
from math import prod
from typing import Final

import pyspark.sql.functions as F
from pyspark.sql import Column, DataFrame, SparkSession

from clwl_spark import tables as schemas
from clwl_spark.mq import vocabulary as v
from clwl_spark.tables import Table
from clwl_spark.tables import columns as c
from clwl_spark.traffic.synthetic.spec import GenerateSpec

# MERGED draw:
# Columns that both topology and traffic are made of: numbers, names, membership, draws.
#
# Everything is arithmetic on a row's number, so it does not depend on partitions or order.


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
"""Clusters a queue manager may be in: slot 0 is its home, slot 1 the next cluster."""

_ROWS_PER_PARTITION: Final = 1_250_000
_FEWEST: Final = 4
_SMALL: Final = 100_000
_STEPS: Final = 1_000_000


def number(name: str) -> Column:
    """The column of that name, one of this module's numbers."""
    return F.col(name)


def rows(spark: SparkSession, count: int) -> DataFrame:
    """Numbers 0..count-1 in `id`, in partitions that make files of a good size.

    Grain: one row per number.
    """
    partitions = 1 if count <= _SMALL else max(_FEWEST, -(-count // _ROWS_PER_PARTITION))
    return spark.range(0, count, 1, partitions)


def grid(spark: SparkSession, sizes: Mapping[str, int]) -> DataFrame:
    """Every combination of the numbers 0..size-1, the last column running fastest.

    Grain: one row per combination; one long column per entry of `sizes`.
    """
    columns = []
    below = prod(sizes.values())
    frame = rows(spark, below)
    for name, size in sizes.items():
        below //= max(size, 1)
        digit = whole(number(ID), max(below, 1)) % F.lit(max(size, 1))
        columns.append(digit.alias(name))
    return frame.select(*columns)


def whole(value: Column, by: Column | int) -> Column:
    """How many times `by` goes into a number that is not negative."""
    return F.call_function("div", value, F.lit(by))


def random_number(spec: GenerateSpec, what: str, *key: Column) -> Column:
    """A pseudo-random long of the seed for this purpose and key."""
    return F.xxhash64(F.lit(spec.seed), F.lit(what), *(part.cast("long") for part in key))


def draw_below(drawn: Column, limit: Column | int) -> Column:
    """The draw as a number 0..limit-1."""
    return F.pmod(drawn, F.lit(limit))


def hits(drawn: Column, share: float) -> Column:
    """True for that share of the draws."""
    return F.pmod(drawn, F.lit(_STEPS)) < F.lit(round(share * _STEPS))


def name(prefix: str, value: Column, count: int) -> Column:
    """Prefix and the number from 1, with as many digits as `count` has."""
    digits = F.lpad((value + 1).cast("string"), len(str(count)), "0")
    return F.concat(F.lit(prefix), digits)


def qmgr_name(spec: GenerateSpec, qmgr: Column) -> Column:
    """Name of a queue manager."""
    return name("QM", qmgr, spec.qmgrs)


def cluster_name(spec: GenerateSpec, cluster: Column) -> Column:
    """Name of a cluster."""
    return name("CLUS", cluster, spec.clusters)


def queue_name(spec: GenerateSpec, queue: Column) -> Column:
    """Name of a cluster queue."""
    return name("Q", queue, spec.queues)


def alias_name(spec: GenerateSpec, queue: Column) -> Column:
    """Name of the QALIAS of a cluster queue."""
    return name("A.Q", queue, spec.queues)


def has_alias(spec: GenerateSpec, queue: Column) -> Column:
    """True where members have a QALIAS of the cluster queue."""
    return hits(random_number(spec, "alias", queue), spec.aliases)


def topic_name(spec: GenerateSpec, topic: Column) -> Column:
    """Name of a topic object."""
    return name("T", topic, spec.topics)


def topic_string(spec: GenerateSpec, topic: Column) -> Column:
    """TOPICSTR of a topic object."""
    return F.concat(F.lit("clwl/"), topic_name(spec, topic))


def channel_name(spec: GenerateSpec, cluster: Column, qmgr: Column, channel: Column) -> Column:
    """Name of a CLUSRCVR: CLUSTER.QMGR.NUMBER."""
    parts = (
        cluster_name(spec, cluster),
        qmgr_name(spec, qmgr),
        (channel + 1).cast("string"),
    )
    return F.concat_ws(".", *parts)


def cluster_of(spec: GenerateSpec, qmgr: Column, slot: Column | int) -> Column:
    """Number of the cluster that a queue manager is in by this slot."""
    return (qmgr + F.lit(slot)) % F.lit(spec.clusters)


def in_slot(spec: GenerateSpec, qmgr: Column, slot: Column) -> Column:
    """True where the queue manager is in a cluster by this slot."""
    if spec.clusters == 1:
        return slot == F.lit(0)
    return (slot == F.lit(0)) | hits(random_number(spec, "overlap", qmgr), spec.overlap)


def home_members(spec: GenerateSpec, cluster: Column) -> Column:
    """Number of queue managers that are at home in a cluster."""
    return whole(F.lit(spec.qmgrs + spec.clusters - 1) - cluster, spec.clusters)


def member(spec: GenerateSpec, cluster: Column, index: Column, slot: Column | int = 0) -> Column:
    """Number of the queue manager that is the cluster's index-th by this slot; may not exist."""
    home = F.pmod(cluster - F.lit(slot), F.lit(spec.clusters))
    return home + index * F.lit(spec.clusters)


def host_number(spec: GenerateSpec, thing: Column, instance: Column) -> Column:
    """Number of the queue manager with that instance of a queue or topic; spread evenly.

    The thing (a queue's or topic's number) is shared in cluster `thing` modulo clusters.
    """
    cluster = thing % F.lit(spec.clusters)
    turn = whole(thing, spec.clusters) * F.lit(spec.instances) + instance
    return member(spec, cluster, turn % home_members(spec, cluster))


# MERGED shaping:
# The last step of every generated table: the contract's columns, in order and typed.


def snapshot_name(spec: GenerateSpec) -> Column:
    """Id of the row's snapshot."""
    return name("S", number(SNAPSHOT_NO), spec.snapshots)


def observed(spec: GenerateSpec) -> dict[str, Column]:
    """The columns that say which snapshot it is and that the full repositories see it."""
    return {c.SNAPSHOT_ID: snapshot_name(spec), c.OBSERVER: F.lit("*")}


def shaped(frame: DataFrame, table: Table, columns: Mapping[str, Column]) -> DataFrame:
    """The table's columns from these expressions; those not given are null.

    Grain: that of `frame`, before and after.
    """
    expressions = []
    for column in table.columns:
        value = columns.get(column.name, F.lit(None)).cast(column.type)
        typed = _never_null(value, column.type) if column.key else _maybe_null(value)
        expressions.append(typed.alias(column.name))
    return frame.select(*expressions).to(table.schema)


def _never_null(value: Column, type_: str) -> Column:
    """The value as a column that Spark knows to have no nulls, which keys have to be."""
    return F.coalesce(value, F.lit("" if type_ == "string" else 0).cast(type_))


def _maybe_null(value: Column) -> Column:
    """The value as a column that Spark takes to be nullable, which all others are."""
    return F.when(F.lit(False), None).otherwise(value)


# MERGED publishing:
# Topics and subscriptions of a spec: even turns TOPICHOST, odd turns DIRECT.


_SUBSCRIBERS: Final = 3


def topics(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Topic objects: a TOPICHOST one on `instances` hosts, a DIRECT one on the first of them.

    Grain: one row per snapshot, topic and queue manager that defines it.
    """
    topic, instance = number(OBJECT_NO), number(INSTANCE_NO)
    hosted = v.ClusterRoute.TOPICHOST.value
    columns = observed(spec) | {
        c.QMGR: qmgr_name(spec, host_number(spec, topic, instance)),
        c.TOPIC: topic_name(spec, topic),
        c.CLUSTER: cluster_name(spec, topic % F.lit(spec.clusters)),
        c.TOPICSTR: topic_string(spec, topic),
        c.CLROUTE: F.when(_direct(spec, topic), v.ClusterRoute.DIRECT.value).otherwise(hosted),
        c.PUB_ENABLED: F.lit(True),
        c.SUB_ENABLED: F.lit(True),
        c.PROXYSUB: F.lit(v.ProxySub.FIRSTUSE.value),
    }
    sizes = {
        SNAPSHOT_NO: spec.snapshots,
        OBJECT_NO: spec.topics,
        INSTANCE_NO: spec.instances,
    }
    frame = grid(spark, sizes).where(~_direct(spec, topic) | (instance == F.lit(0)))
    return shaped(frame, schemas.TOPICS, columns)


def subscriptions(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Subscriptions to the DIRECT topics: the subscribers' own, and proxies on other members.

    Grain: one row per snapshot, topic, subscriber and queue manager that holds it.
    """
    topic, holder = number(OBJECT_NO), number(QMGR_NO)
    subscriber = host_number(spec, topic, number(INSTANCE_NO))
    own = subscriber == holder
    proxy = F.concat_ws(".", F.lit("PROXY"), topic_name(spec, topic), _dest(spec, subscriber))
    columns = {
        c.SNAPSHOT_ID: snapshot_name(spec),
        c.QMGR: qmgr_name(spec, holder),
        c.SUB_NAME: F.when(own, F.concat(F.lit("SUB."), topic_name(spec, topic))).otherwise(proxy),
        c.TOPICSTR: F.concat(topic_string(spec, topic), F.lit("/#")),
        c.SUBTYPE: F.when(own, v.SubType.USER.value).otherwise(v.SubType.PROXY.value),
        c.DEST: F.when(own, F.concat(F.lit("IN."), topic_name(spec, topic))).otherwise(
            "SYSTEM.INTER.QMGR.PUBS"
        ),
        c.DEST_QMGR: _dest(spec, subscriber),
    }
    sizes = {
        SNAPSHOT_NO: spec.snapshots,
        OBJECT_NO: spec.topics,
        INSTANCE_NO: min(spec.instances, _SUBSCRIBERS),
        QMGR_NO: spec.qmgrs,
    }
    frame = grid(spark, sizes).where(_direct(spec, topic) & _member(spec, topic, holder))
    return shaped(frame, schemas.SUBSCRIPTIONS, columns)


def _direct(spec: GenerateSpec, topic: Column) -> Column:
    """True for every second topic of a cluster."""
    return whole(topic, spec.clusters) % F.lit(2) == F.lit(1)


def _dest(spec: GenerateSpec, subscriber: Column) -> Column:
    """Name of the queue manager that subscribes."""
    return qmgr_name(spec, subscriber)


def _member(spec: GenerateSpec, topic: Column, qmgr: Column) -> Column:
    """True where the queue manager is in the topic's cluster."""
    cluster = topic % F.lit(spec.clusters)
    at_home = cluster_of(spec, qmgr, 0) == cluster
    second = (cluster_of(spec, qmgr, 1) == cluster) & in_slot(spec, qmgr, F.lit(1))
    return at_home | second


# MERGED topology:
# Topology tables of a spec, in the contract's columns, as the full repositories see them.


GENERATED: Final = "generate"
"""The source of the snapshots."""
_BAD_STATUSES: Final = tuple(word for word, tier in v.STATUS_TIERS.items() if tier > 1)
_REPOSITORIES: Final = 2
_RUNNING: Final = 0.5
_MANY_CHANNELS: Final = 8


def topology(spark: SparkSession, spec: GenerateSpec) -> dict[str, DataFrame]:
    """All topology tables by name, with exactly the schemas' columns and types.

    Grain: that of each table in `schemas`; observer is '*' everywhere.
    """
    return {
        schemas.SNAPSHOTS.name: snapshots(spark, spec),
        schemas.QUEUE_MANAGERS.name: queue_managers(spark, spec),
        schemas.CLUSTER_CHANNELS.name: cluster_channels(spark, spec),
        schemas.CHANNEL_STATUS.name: channel_status(spark, spec),
        schemas.QUEUES.name: queues(spark, spec),
        schemas.TOPICS.name: topics(spark, spec),
        schemas.SUBSCRIPTIONS.name: subscriptions(spark, spec),
    }


def snapshots(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Snapshots, all valid, one every `snapshot_interval` from `start`.

    Grain: one row per snapshot.
    """
    start = F.lit(spec.start_micros)
    offset = number(SNAPSHOT_NO) * F.lit(spec.interval_micros)
    columns = {
        c.SNAPSHOT_ID: snapshot_name(spec),
        c.VALID_FROM: F.timestamp_micros(start + offset),
        c.STATUS: F.lit(v.SnapshotStatus.VALID.value),
        c.SOURCE: F.lit(GENERATED),
        c.LOADED_AT: F.timestamp_micros(start + offset),
    }
    frame = grid(spark, {SNAPSHOT_NO: spec.snapshots})
    return shaped(frame, schemas.SNAPSHOTS, columns)


def queue_managers(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Queue managers; a non-default CLWLMRUC is 1..8.

    Grain: one row per snapshot and queue manager.
    """
    qmgr = number(QMGR_NO)
    owner = qmgr_name(spec, qmgr)
    few = (draw_below(random_number(spec, "mruc", qmgr), _MANY_CHANNELS) + 1).cast("int")
    few_here = hits(random_number(spec, "mruc?", qmgr), spec.non_default)
    columns = observed(spec) | {
        c.QMGR: owner,
        c.QMID: F.concat(owner, F.lit(spec.start.strftime("_%Y-%m-%d_%H.%M.%S"))),
        c.CLWLUSEQ: F.lit(str(spec.clwluseq)),
        c.CLWLMRUC: F.when(few_here, few).otherwise(v.DEFAULT_MRUC),
        c.DEFCLXQ: F.lit(v.DefaultTransmissionQueue.SCTQ.value),
        c.DEFXMITQ: F.lit(""),
        c.QSGNAME: F.lit(""),
    }
    frame = grid(spark, {SNAPSHOT_NO: spec.snapshots, QMGR_NO: spec.qmgrs})
    return shaped(frame, schemas.QUEUE_MANAGERS, columns)


def cluster_channels(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """CLUSRCVRs; two repositories a cluster; weights change from snapshot to snapshot.

    Grain: one row per snapshot, queue manager, cluster it is in, and channel.
    """
    qmgr, slot = number(QMGR_NO), number(SLOT)
    cluster = cluster_of(spec, qmgr, slot)
    key = (qmgr, slot, number(CHANNEL_NO))
    repository = (slot == F.lit(0)) & (qmgr < F.lit(_REPOSITORIES * spec.clusters))
    columns = observed(spec) | {
        c.QMGR: qmgr_name(spec, qmgr),
        c.CHANNEL: channel_name(spec, cluster, qmgr, number(CHANNEL_NO)),
        c.CLUSTER: cluster_name(spec, cluster),
        c.CLWLRANK: _digit(spec, c.CLWLRANK, *key),
        c.CLWLPRTY: _digit(spec, c.CLWLPRTY, *key),
        c.CLWLWGHT: _weight(spec),
        c.NETPRTY: _digit(spec, c.NETPRTY, *key),
        c.SUSPENDED: hits(random_number(spec, c.SUSPENDED, qmgr, slot), spec.suspended),
        c.CONNAME: F.concat(F.lower(qmgr_name(spec, qmgr)), F.lit(".example.com(1414)")),
        c.QMTYPE: F.when(repository, v.QmType.REPOS.value).otherwise(v.QmType.NORMAL.value),
    }
    return shaped(_channels(spark, spec), schemas.CLUSTER_CHANNELS, columns)


def channel_status(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Status of cluster channels on both ends; a channel that is INACTIVE has no row.

    Grain: one row per snapshot and channel instance that is not INACTIVE.
    """
    return _sender_status(spark, spec).unionByName(_receiver_status(spark, spec))


def queues(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """The cluster queues' instances, and the aliases' local definitions.

    Grain: one row per snapshot, queue and instance; and per snapshot, alias and member.
    """
    queue, instance = number(OBJECT_NO), number(INSTANCE_NO)
    key = (queue, instance)
    useq = hits(random_number(spec, "useq?", *key), spec.non_default)
    word = F.when(draw_below(random_number(spec, "useq", *key), 2) == 0, v.UseQueue.ANY.value)
    columns = observed(spec) | {
        c.QMGR: qmgr_name(spec, host_number(spec, queue, instance)),
        c.QUEUE: queue_name(spec, queue),
        c.CLUSTER: cluster_name(spec, queue % F.lit(spec.clusters)),
        c.QTYPE: F.lit(v.QueueType.QLOCAL.value),
        c.PUT_ENABLED: ~hits(random_number(spec, c.PUT_ENABLED, *key), spec.put_disabled),
        c.CLWLRANK: _digit(spec, "queue rank", *key),
        c.CLWLPRTY: _digit(spec, "queue prty", *key),
        c.CLWLUSEQ: F.when(useq, F.coalesce(word, F.lit(v.UseQueue.LOCAL.value))).otherwise(
            v.UseQueue.QMGR.value
        ),
        c.DEFBIND: F.lit(str(spec.defbind)),
        c.USAGE: F.lit(v.Usage.NORMAL.value),
    }
    sizes = {
        SNAPSHOT_NO: spec.snapshots,
        OBJECT_NO: spec.queues,
        INSTANCE_NO: spec.instances,
    }
    shared = shaped(grid(spark, sizes), schemas.QUEUES, columns)
    return shared.unionByName(_aliases(spark, spec)) if spec.aliases else shared


def _aliases(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """QALIASes, not shared: one row per snapshot, aliased queue and queue manager."""
    queue, qmgr = number(OBJECT_NO), number(QMGR_NO)
    columns = observed(spec) | {
        c.QMGR: qmgr_name(spec, qmgr),
        c.QUEUE: alias_name(spec, queue),
        c.CLUSTER: F.lit(""),
        c.QTYPE: F.lit(v.QueueType.QALIAS.value),
        c.PUT_ENABLED: F.lit(True),
        c.DEFBIND: F.lit(str(spec.defbind)),
        c.TARGET: queue_name(spec, queue),
    }
    sizes = {
        SNAPSHOT_NO: spec.snapshots,
        OBJECT_NO: spec.queues,
        QMGR_NO: spec.qmgrs,
    }
    frame = grid(spark, sizes).where(has_alias(spec, queue))
    return shaped(frame, schemas.QUEUES, columns)


def _channels(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Numbers of every CLUSRCVR: one row per snapshot, queue manager, slot and channel."""
    sizes = {
        SNAPSHOT_NO: spec.snapshots,
        QMGR_NO: spec.qmgrs,
        SLOT: SLOTS,
        CHANNEL_NO: spec.channels,
    }
    return grid(spark, sizes).where(in_slot(spec, number(QMGR_NO), number(SLOT)))


def _sender_status(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """CLUSSDRs seen on each queue manager: one row per snapshot, channel and viewer."""
    viewer, slot = number(QMGR_NO), number(SLOT)
    cluster = cluster_of(spec, viewer, slot)
    other = member(spec, cluster, number(MEMBER_NO), number(MEMBER_SLOT))
    key = (viewer, slot, other, number(CHANNEL_NO))
    columns = {
        c.SNAPSHOT_ID: snapshot_name(spec),
        c.QMGR: qmgr_name(spec, viewer),
        c.CHANNEL: channel_name(spec, cluster, other, number(CHANNEL_NO)),
        c.CHLTYPE: F.lit(v.ChannelType.CLUSSDR.value),
        c.REMOTE_QMGR: qmgr_name(spec, other),
        c.STATUS: _status(spec, *key),
        c.XMITQ: F.lit(v.SCTQ),
    }
    sizes = {
        SNAPSHOT_NO: spec.snapshots,
        QMGR_NO: spec.qmgrs,
        SLOT: SLOTS,
        MEMBER_SLOT: SLOTS,
        MEMBER_NO: -(-spec.qmgrs // spec.clusters),
        CHANNEL_NO: spec.channels,
    }
    pairs = (
        grid(spark, sizes)
        .where(in_slot(spec, viewer, slot) & (other < F.lit(spec.qmgrs)))
        .where(in_slot(spec, other, number(MEMBER_SLOT)) & (other != viewer))
        .where(_status(spec, *key) != F.lit(v.DEFAULT_STATUS))
    )
    return shaped(pairs, schemas.CHANNEL_STATUS, columns)


def _receiver_status(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Own CLUSRCVRs: one row per snapshot and channel, from the next queue manager."""
    qmgr, slot = number(QMGR_NO), number(SLOT)
    cluster = cluster_of(spec, qmgr, slot)
    key = (qmgr, slot, number(CHANNEL_NO))
    partner = (qmgr + F.lit(spec.clusters)) % F.lit(spec.qmgrs)
    columns = {
        c.SNAPSHOT_ID: snapshot_name(spec),
        c.QMGR: qmgr_name(spec, qmgr),
        c.CHANNEL: channel_name(spec, cluster, qmgr, number(CHANNEL_NO)),
        c.CHLTYPE: F.lit(v.ChannelType.CLUSRCVR.value),
        c.REMOTE_QMGR: qmgr_name(spec, partner),
        c.STATUS: _status(spec, *key),
        c.XMITQ: F.lit(""),
    }
    frame = _channels(spark, spec).where(_status(spec, *key) != F.lit(v.DEFAULT_STATUS))
    return shaped(frame, schemas.CHANNEL_STATUS, columns)


def _status(spec: GenerateSpec, *key: Column) -> Column:
    """Status of a channel instance: the bad share of tiers 2 to 4, the rest half RUNNING.

    In later snapshots the changed share is drawn again.
    """
    snapshot = number(SNAPSHOT_NO)
    anew = hits(random_number(spec, "status?", snapshot, *key), spec.changed)
    key = (F.when(anew, snapshot).otherwise(F.lit(0)), *key)
    words = F.array(*(F.lit(word) for word in _BAD_STATUSES))
    which = draw_below(random_number(spec, "bad", *key), len(_BAD_STATUSES)).cast("int")
    running = F.when(hits(random_number(spec, "running", *key), _RUNNING), F.lit("RUNNING"))
    bad = hits(random_number(spec, "bad?", *key), spec.bad_status)
    return F.when(bad, F.get(words, which)).otherwise(F.coalesce(running, F.lit(v.DEFAULT_STATUS)))


def _digit(spec: GenerateSpec, what: str, *key: Column) -> Column:
    """A rank or priority: 0, or 1..9 for the non-default share."""
    value = (draw_below(random_number(spec, what, *key), v.MAX_RANK) + 1).cast("int")
    return F.when(hits(random_number(spec, f"{what}?", *key), spec.non_default), value).otherwise(0)


def _weight(spec: GenerateSpec) -> Column:
    """CLWLWGHT: 50, another for the non-default share, and another again where it changed."""
    qmgr, slot, snapshot = number(QMGR_NO), number(SLOT), number(SNAPSHOT_NO)
    key = (qmgr, slot, number(CHANNEL_NO))
    others = v.MAX_WEIGHT - 1
    drawn = draw_below(random_number(spec, "weight", *key), others)
    special = hits(random_number(spec, "weight?", *key), spec.non_default)
    base = F.when(special, _shifted(F.lit(v.DEFAULT_WEIGHT), drawn)).otherwise(v.DEFAULT_WEIGHT)
    again = draw_below(random_number(spec, "change", snapshot, *key), others)
    home = cluster_of(spec, qmgr, 0)
    turn = whole(qmgr, spec.clusters) == snapshot % home_members(spec, home)
    changed = hits(random_number(spec, "change?", snapshot, *key), spec.changed) | turn
    later = (snapshot > F.lit(0)) & changed & F.lit(spec.changed > 0)
    return F.when(later, _shifted(base, again)).otherwise(base).cast("int")


def _shifted(weight: Column, by: Column) -> Column:
    """Another weight 1..99: `by` (0..97) plus one further on, going round."""
    return F.pmod(weight + by, F.lit(v.MAX_WEIGHT)) + F.lit(1)


# MERGED traffic:
# Messages of a spec: sender, put_seq and time follow from a message's number alone.


_LANES: Final = 8
_HOT_STEPS: Final = 10_000
_QMGR_PART: Final = 12
_PERSISTENT: Final = 0.5
_LONGEST: Final = 10_000

_SENDER: Final = "sender"
_IS_TOPIC: Final = "is_topic"
_THING: Final = "thing"
_OPEN_DRAW: Final = "open_draw"


def messages(spark: SparkSession, spec: GenerateSpec) -> DataFrame:
    """Messages in put order; put_seq runs 1, 2, 3 … on each queue manager.

    Grain: one row per message; partitions, and so files, follow one another in time.
    """
    numbered = rows(spark, spec.messages)
    opened = _opened(_sent(numbered, spec), spec)
    return shaped(_addressed(opened, spec), schemas.MESSAGES, _columns(spec))


def _sent(numbered: DataFrame, spec: GenerateSpec) -> DataFrame:
    """Add the sender's number and put_seq: round robin, the hot sender's part spread evenly."""
    message = F.col(ID)
    hot_steps = round(spec.hot_sender * _HOT_STEPS)
    if hot_steps == 0 or spec.sending == 1:
        return _in_turn(numbered, spec.sending)
    if hot_steps == _HOT_STEPS:
        return _in_turn(numbered, 1)
    hot_before = whole(message * F.lit(hot_steps), _HOT_STEPS)
    hot_after = whole((message + F.lit(1)) * F.lit(hot_steps), _HOT_STEPS)
    is_hot = hot_after > hot_before
    others = spec.sending - 1
    rest = message - hot_before
    sender = F.when(is_hot, F.lit(0)).otherwise(F.lit(1) + rest % F.lit(others))
    sequence = F.when(is_hot, hot_before).otherwise(whole(rest, others)) + F.lit(1)
    return numbered.withColumns({_SENDER: sender, c.PUT_SEQ: sequence})


def _in_turn(numbered: DataFrame, senders: int) -> DataFrame:
    """Add sender and put_seq where all senders take equal turns."""
    message = F.col(ID)
    sequence = whole(message, senders) + F.lit(1)
    return numbered.withColumns({_SENDER: message % F.lit(senders), c.PUT_SEQ: sequence})


def _opened(sent: DataFrame, spec: GenerateSpec) -> DataFrame:
    """Add the open a message belongs to: eight opens at a time take turns."""
    before = F.col(c.PUT_SEQ) - F.lit(1)
    block = whole(before, min(_LANES * spec.messages_per_open, spec.messages))
    opens = block * F.lit(_LANES) + before % F.lit(_LANES) + F.lit(1)
    draw = random_number(spec, "open", F.col(_SENDER), F.col(c.OPEN_ID))
    return sent.withColumn(c.OPEN_ID, opens).withColumn(_OPEN_DRAW, draw)


def _addressed(opened: DataFrame, spec: GenerateSpec) -> DataFrame:
    """Add whether it publishes and the number of the queue or topic, in a cluster of the sender."""
    sender = F.col(_SENDER)
    elsewhere = in_slot(spec, sender, F.lit(1)) & (_choice(spec, "slot", 2) == F.lit(1))
    slot = F.when(elsewhere, F.lit(1)).otherwise(F.lit(0))
    cluster = cluster_of(spec, sender, slot)
    is_topic = _open_hits(spec, "publish", spec.publications)
    count = F.when(is_topic, F.lit(spec.topics)).otherwise(F.lit(spec.queues))
    in_cluster = whole(count - cluster + F.lit(spec.clusters - 1), spec.clusters)
    thing = cluster + F.lit(spec.clusters) * _choice(spec, "thing", in_cluster)
    return opened.withColumns({_IS_TOPIC: is_topic, _THING: thing})


def _columns(spec: GenerateSpec) -> dict[str, Column]:
    """The messages table's columns, of sender, put_seq, open and thing."""
    body = random_number(spec, "body", F.col(ID))
    micros = F.floor(F.col(ID) * F.lit(spec.put_interval_micros)).cast("long")
    object_type = F.when(F.col(_IS_TOPIC), v.ObjectType.TOPIC.value)
    return {
        c.QMGR: qmgr_name(spec, F.col(_SENDER)),
        c.PUT_SEQ: F.col(c.PUT_SEQ),
        c.MESSAGE_ID: _identifier(spec, "AMQ ", F.col(ID)),
        c.PUT_TIME: F.timestamp_micros(F.lit(spec.start_micros) + micros),
        c.OBJECT_TYPE: F.coalesce(object_type, F.lit(v.ObjectType.QUEUE.value)),
        c.OBJECT_NAME: _object_name(spec),
        c.OBJECT_QMGR: _object_qmgr(spec),
        c.BIND: _bind(spec),
        c.OPEN_ID: F.col(c.OPEN_ID),
        c.GROUP_ID: F.when(_is_group(spec), _identifier(spec, "GRP ", F.col(c.OPEN_ID))),
        c.LOGICAL_ORDER: _is_group(spec),
        c.VIA: F.lit(v.Via.LOCAL.value),
        c.PERSISTENT: hits(body, _PERSISTENT),
        c.MSG_LENGTH: draw_below(F.shiftright(body, 20), _LONGEST) + F.lit(1),
    }


def _object_name(spec: GenerateSpec) -> Column:
    """Queue, alias or unknown queue; or a topic string one level below the topic object's."""
    queue = queue_name(spec, F.col(_THING))
    by_alias = has_alias(spec, F.col(_THING)) & (_choice(spec, "alias", 2) == F.lit(1))
    if spec.aliases:
        queue = F.when(by_alias, alias_name(spec, F.col(_THING))).otherwise(queue)
    if spec.unknown:
        missing = _open_hits(spec, "unknown", spec.unknown)
        queue = F.when(missing, F.lit("NO.SUCH.QUEUE")).otherwise(queue)
    if not spec.publications:
        return queue
    level = F.concat(topic_string(spec, F.col(_THING)), F.lit("/price"))
    return F.when(F.col(_IS_TOPIC), level).otherwise(queue)


def _object_qmgr(spec: GenerateSpec) -> Column:
    """Blank; or, for the share that names one, a queue manager that hosts the queue."""
    if not spec.named_qmgr:
        return F.lit("")
    host = host_number(spec, F.col(_THING), _choice(spec, "instance", spec.instances))
    named = _open_hits(spec, "named", spec.named_qmgr) & ~F.col(_IS_TOPIC)
    return F.when(named, qmgr_name(spec, host)).otherwise("")


def _bind(spec: GenerateSpec) -> Column:
    """Bind option of the open."""
    rest = F.lit(str(spec.bind))
    opened = F.when(_is_group(spec), F.lit(v.Bind.ON_GROUP.value)).when(
        _open_hits(spec, "bind", spec.on_group + spec.on_open), F.lit(v.Bind.ON_OPEN.value)
    )
    return F.coalesce(opened, rest)


def _is_group(spec: GenerateSpec) -> Column:
    """True where the open puts a group: the first part of the bind draw."""
    return _open_hits(spec, "bind", spec.on_group)


def _open_hits(spec: GenerateSpec, what: str, share: float) -> Column:
    """True for that share of the opens; a literal where nothing has to be drawn."""
    if share in (0, 1):
        return F.lit(share == 1)
    return hits(random_number(spec, what, F.col(_OPEN_DRAW)), share)


def _choice(spec: GenerateSpec, what: str, limit: Column | int) -> Column:
    """A number 0..limit-1 drawn for the open."""
    return draw_below(random_number(spec, what, F.col(_OPEN_DRAW)), limit)


def _identifier(spec: GenerateSpec, prefix: str, number: Column) -> Column:
    """24 bytes like MQ's: prefix, the queue manager's first 12 characters, a counter."""
    qmgr = F.rpad(qmgr_name(spec, F.col(_SENDER)), _QMGR_PART, " ")
    text = F.concat(F.lit(prefix), qmgr)
    counter = F.unhex(F.lpad(F.hex(number), 16, "0"))
    return F.concat(F.encode(text, "UTF-8"), counter)


# MERGED synthetic:
# Synthetic topologies and traffic of any size, the same for the same spec and seed.
