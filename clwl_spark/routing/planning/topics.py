"""Find the cluster topic that a publication belongs to, and the queue managers that get it.

Source: SEMANTICS 9, P17, P18, P38.
"""

from typing import Final

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import (
    ClusterRoute,
    DefBind,
    FailedStep,
    ObjectType,
    PlanKind,
    ProxySub,
    Reason,
    Via,
)
from clwl_spark.routing.planning.topic_strings import ancestors
from clwl_spark.routing.planning.topic_tree import (
    IS_OTHERS,
    join_visible_topics,
    local_publications,
    publish_disabled,
    subscribed_qmgrs,
)
from clwl_spark.snapshots.views import (
    CLUSTERS,
    TOPICS_SEEN_BY,
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    describe_viewers,
    in_clusters,
    local_rows,
    remote_rows,
)
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.spark.materialize import Materialize
from clwl_spark.tables import columns as c

_TOPIC_COLUMNS: Final = (
    c.QMGR,
    c.TOPIC,
    c.CLUSTER,
    c.TOPICSTR,
    c.CLROUTE,
    c.PUB_ENABLED,
    c.PROXYSUB,
)
_TOPIC_OBJECT: Final = (c.PLAN_ID, c.TOPICSTR, c.TOPIC)
CAME_FROM: Final = "came_from"
IS_COPY: Final = "is_copy"
IS_SHARED: Final = "is_shared"
HOSTS_COLUMNS: Final = (c.PLAN_ID, *VIEW_KEY, c.QMGR, c.TOPIC, c.CLUSTER, c.PUB_ENABLED, IS_COPY)


def select_publications(requests: DataFrame, *, is_onward: bool = False) -> DataFrame:
    """Select the puts to topics, and add `came_from`: the queue manager that forwarded it, or null.

    Args:
        requests: (plan_id, *REQUEST), with `qmgr` renamed to `viewer`.
        is_onward: a publication received over a cluster channel came from its `object_qmgr`.
    """
    came_from = F.lit(None).cast("string")
    if is_onward:
        is_received = (F.col(c.VIA) == Via.CLUSTER.value) & (F.col(c.OBJECT_QMGR) != "")
        came_from = F.when(is_received, F.col(c.OBJECT_QMGR))
    is_topic = F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value
    return requests.where(is_topic).withColumn(CAME_FROM, came_from)


def aliased_publications(
    aliases: DataFrame, senders: DataFrame, topology: TopologyFrames
) -> DataFrame:
    """Convert puts to TARGTYPE(TOPIC) aliases into publication requests with the same plan_id.

    `aliases` has plan_id, snapshot_id, viewer, and the topic object's name as resolved_object. An
    alias whose topic object does not exist gives no request.
    """
    targets = aliases.select(c.PLAN_ID, *VIEW_KEY, F.col(c.RESOLVED_OBJECT).alias(c.TOPIC))
    topics = join_visible_topics(targets, senders, topology, c.TOPIC).groupBy(c.PLAN_ID, *VIEW_KEY)
    # A local topic object hides a cluster topic of the same name.
    return topics.agg(F.min(F.struct(IS_OTHERS, c.TOPICSTR)).alias("first")).select(
        c.PLAN_ID,
        *VIEW_KEY,
        F.lit(ObjectType.TOPIC.value).alias(c.OBJECT_TYPE),
        F.col(f"first.{c.TOPICSTR}").alias(c.OBJECT_NAME),
        F.lit("").alias(c.OBJECT_QMGR),
        F.lit(Via.LOCAL.value).alias(c.VIA),
        F.lit(None).cast("string").alias(c.SCOPE),
    )


def matching_topics(requests: DataFrame, senders: DataFrame, topology: TopologyFrames) -> DataFrame:
    """Join each publication with all definitions of the nearest cluster topic above its string.

    The topic is chosen among those in the viewer's clusters. Its hosts in other clusters get rows
    too, which rule 1 eliminates (P4), but they do not affect its attributes.

    Grain: one row per (plan_id, row of the topic object), with `is_shared` (in a cluster of the
    viewer), and with `is_host_routed` and `forced`, which are the same for all rows of a plan.
    """
    above = requests.withColumn(c.TOPICSTR, F.explode(ancestors(F.col(c.OBJECT_NAME))))
    above = above.join(senders.select(*VIEW_KEY, CLUSTERS, TOPICS_SEEN_BY), list(VIEW_KEY))
    defined = local_rows(senders, topology.topics, (c.TOPIC, c.CLUSTER))
    local_topics = above.join(defined, [*VIEW_KEY, c.TOPICSTR]).where(in_clusters(c.CLUSTER))
    nearest = _nearest_topics(above, local_topics, topology)

    # Collect that topic's definitions, on other queue managers and on the sender.
    at_nearest = above.join(nearest, [c.PLAN_ID, c.TOPICSTR])
    remote = remote_rows(at_nearest, topology.topics, TOPICS_SEEN_BY, (c.TOPICSTR, c.TOPIC))
    remote = remote.where(F.col(c.CLUSTER) != "")
    local = local_topics.join(nearest, list(_TOPIC_OBJECT))
    columns = (*requests.columns, *_TOPIC_COLUMNS, CLUSTERS)
    matches = remote.select(*columns).unionByName(local.select(*columns))

    matches = matches.withColumn(IS_SHARED, in_clusters(c.CLUSTER)).drop(CLUSTERS)
    of_plan = Window.partitionBy(c.PLAN_ID)
    is_forced = F.col(c.PROXYSUB) == ProxySub.FORCE.value
    return matches.select(
        "*",
        F.bool_or(F.col(IS_SHARED) & _is_topic_host()).over(of_plan).alias("is_host_routed"),
        F.bool_or(F.col(IS_SHARED) & is_forced).over(of_plan).alias("forced"),
    )


def _nearest_topics(
    above: DataFrame, local_topics: DataFrame, topology: TopologyFrames
) -> DataFrame:
    """Choose each publication's cluster topic: (plan_id, topicstr, topic).

    Args:
        above: a row for the publication's topic string, and for each ancestor of it.
        local_topics: those rows joined with the sender's own cluster topics.
    """
    # Join by cluster at once, because many unrelated clusters may have the same topic strings.
    by_cluster = above.withColumn(c.CLUSTER, F.explode(CLUSTERS))
    remote = remote_rows(by_cluster, topology.topics, TOPICS_SEEN_BY, (c.CLUSTER, c.TOPICSTR))
    topics = remote.select(*_TOPIC_OBJECT).union(local_topics.select(*_TOPIC_OBJECT))
    # Longest topic string first, then the lowest name.
    order = F.struct((-F.length(c.TOPICSTR)).alias("length"), c.TOPIC, c.TOPICSTR)
    first = topics.groupBy(c.PLAN_ID).agg(F.min(order).alias("first"))
    return first.select(c.PLAN_ID, f"first.{c.TOPICSTR}", f"first.{c.TOPIC}")


def drop_local_publications(
    requests: DataFrame,
    matched: DataFrame,
    senders: DataFrame,
    topology: TopologyFrames,
) -> DataFrame:
    """Drop the publications that PUBSCOPE or their own scope keeps out of the cluster (P38).

    The result is the rows of `matched`, their cluster topics, that remain. A publication that came
    over a cluster channel passed this test where it was put. SEMANTICS does not mention a topic
    host's own scopes, so they do not stop it.
    """
    local = local_publications(requests.where(F.col(CAME_FROM).isNull()), senders, topology)
    return matched.join(local, c.PLAN_ID, "left_anti")


def possible_topic_targets(matched: DataFrame, topology: TopologyFrames) -> DataFrame:
    """List the queue managers that publications may go to: topic hosts, or all cluster members.

    Grain: one row per (snapshot_id, viewer, qmgr). The viewer may not see all of them.
    """
    to_host = F.col("is_host_routed") & F.col(CAME_FROM).isNull()
    hosts = matched.where(to_host).select(*VIEW_KEY, c.QMGR)
    clusters = matched.where(~to_host).select(*VIEW_KEY, c.CLUSTER).distinct()
    members = topology.cluster_channels.select(c.SNAPSHOT_ID, c.CLUSTER, c.QMGR).distinct()
    all_members = clusters.join(members, [c.SNAPSHOT_ID, c.CLUSTER]).select(*VIEW_KEY, c.QMGR)
    return hosts.union(all_members).distinct()


def topic_destinations(
    matched: DataFrame,
    channels: DataFrame,
    topology: TopologyFrames,
    materialize: Materialize,
) -> DataFrame:
    """List the topic hosts that a publication chooses from, or the queue managers that get copies.

    A publication that has arrived at a topic host continues from there as copies.

    Args:
        matched: the result of `drop_local_publications`.
        channels: the result of `channels_after_first_open`.

    Grain: one row per (plan_id, qmgr, cluster), with `HOSTS_COLUMNS`.
    """
    is_first_hop = F.col(CAME_FROM).isNull()
    hosts = matched.where(F.col("is_host_routed") & _is_topic_host())
    on_host = hosts.where(F.col(c.QMGR) == F.col(VIEWER)).select(c.PLAN_ID).distinct()

    # With CLROUTE(TOPICHOST), a publisher that is not a host itself chooses one.
    choosing = hosts.join(on_host, c.PLAN_ID, "left_anti").withColumn(IS_COPY, F.lit(False))

    # Copies are sent by the publisher with CLROUTE(DIRECT), and otherwise by the host.
    direct = matched.where(~F.col("is_host_routed")).where(is_first_hop)
    forwarded = matched.where(~is_first_hop).join(on_host, c.PLAN_ID, "left_semi")
    copied = direct.unionByName(forwarded).where(IS_SHARED)
    copies = _copy_receivers(copied, channels, topology, materialize)
    return choosing.where(is_first_hop).select(*HOSTS_COLUMNS).unionByName(copies)


def direct_publications(
    requests: DataFrame, topology: TopologyFrames, materialize: Materialize
) -> DataFrame:
    """Select the plan_id of publications that leave their queue manager by CLROUTE(DIRECT).

    `requests` is (plan_id, *REQUEST), with `qmgr` renamed to `viewer`.
    """
    requests = materialize(select_publications(requests))
    if is_known_empty(requests):
        return requests.select(c.PLAN_ID)
    senders = materialize(describe_viewers(requests.select(*VIEW_KEY).distinct(), topology))
    matched = materialize(matching_topics(requests, senders, topology))
    outgoing = drop_local_publications(requests, matched, senders, topology)
    return outgoing.where(~F.col("is_host_routed")).select(c.PLAN_ID).distinct()


def inhibited_publications(
    requests: DataFrame, chosen: DataFrame, senders: DataFrame, topology: TopologyFrames
) -> DataFrame:
    """Find the publications that fail with 2051 because of PUB(DISABLED): (plan_id, failed_object).

    `chosen` has their `topic_destinations`. A choice among only disabled hosts is left to rule 5.
    """
    is_open = F.col(IS_COPY) | F.coalesce(c.PUB_ENABLED, F.lit(True))
    by_plan = chosen.groupBy(c.PLAN_ID).agg(F.bool_or(is_open).alias("is_open"))
    disabled = publish_disabled(requests.where(F.col(CAME_FROM).isNull()), senders, topology)
    return disabled.join(by_plan.where(~F.col("is_open")), c.PLAN_ID, "left_anti")


def resolve_publications(
    requests: DataFrame, matched: DataFrame, chosen: DataFrame, disabled: DataFrame | None = None
) -> DataFrame:
    """Resolve each publication as going into the cluster (kind TOPIC) or staying LOCAL.

    Args:
        matched: the result of `matching_topics`.
        chosen: the `topic_destinations` of the publications that are not disabled.
        disabled: the result of `inhibited_publications`; None = there are none.
    """
    topics = matched.groupBy(c.PLAN_ID).agg(F.first(c.TOPIC).alias(c.TOPIC))
    has_copies = F.bool_or(IS_COPY)
    clroute = F.when(has_copies, ClusterRoute.DIRECT.value).otherwise(ClusterRoute.TOPICHOST.value)
    leaving = chosen.groupBy(c.PLAN_ID).agg(
        F.lit(PlanKind.TOPIC.value).alias(c.KIND), clroute.alias(c.CLROUTE)
    )
    if disabled is None:
        requests = requests.withColumn(c.FAILED_OBJECT, F.lit(None).cast("string"))
    else:
        requests = requests.join(disabled, c.PLAN_ID, "left")
    fails = F.col(c.FAILED_OBJECT).isNotNull()
    return (
        requests.join(topics, c.PLAN_ID, "left")
        .join(leaving, c.PLAN_ID, "left")
        .select(
            c.PLAN_ID,
            F.coalesce(c.KIND, F.lit(PlanKind.LOCAL.value)).alias(c.KIND),
            F.when(fails, Reason.PUT_INHIBITED.value).otherwise(0).alias(c.REASON),
            F.coalesce(c.TOPIC, c.OBJECT_NAME).alias(c.RESOLVED_OBJECT),
            F.lit("").alias(c.RESOLVED_QMGR),
            F.array(c.OBJECT_NAME).alias(c.RESOLUTION_PATH),
            F.lit(DefBind.OPEN.value).alias(c.BIND_DEFAULT),
            F.lit(None).cast("string").alias(c.XMITQ),
            F.when(fails, FailedStep.TOPIC.value).alias(c.FAILED_STEP),
            F.coalesce(c.FAILED_OBJECT, F.lit("")).alias(c.FAILED_OBJECT),
            c.CLROUTE,
            F.lit(None).cast("string").alias(c.TOPICSTR),
        )
    )


def _copy_receivers(
    matched: DataFrame,
    channels: DataFrame,
    topology: TopologyFrames,
    materialize: Materialize,
) -> DataFrame:
    columns = (c.PLAN_ID, *VIEW_KEY, c.OBJECT_NAME, CAME_FROM, c.TOPIC, "forced")
    topic_clusters = matched.select(*columns, c.CLUSTER).distinct()
    # A publication makes no first open, so it reaches only the members already known (P37).
    visible = channels.where(~F.col(c.FIRST_OPEN))
    receivers = visible.select(*VIEW_KEY, c.QMGR, c.CLUSTER).distinct()
    reached = topic_clusters.join(receivers, [*VIEW_KEY, c.CLUSTER]).where(
        (F.col(c.QMGR) != F.col(VIEWER)) & ~F.col(c.QMGR).eqNullSafe(F.col(CAME_FROM))
    )
    reached = materialize(reached)
    pairs = reached.select(c.PLAN_ID, *VIEW_KEY, c.OBJECT_NAME, c.QMGR).distinct()
    subscribers = subscribed_qmgrs(pairs, topology, materialize)
    subscribers = subscribers.withColumn("subscribed", F.lit(True))
    return (
        reached.join(subscribers, [c.PLAN_ID, c.QMGR], "left")
        .where(F.col("forced") | F.col("subscribed"))
        .withColumn(c.PUB_ENABLED, F.lit(True))
        .withColumn(IS_COPY, F.lit(True))
        .select(*HOSTS_COLUMNS)
    )


def _is_topic_host() -> Column:
    return F.col(c.CLROUTE) == ClusterRoute.TOPICHOST.value
