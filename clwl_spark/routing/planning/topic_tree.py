"""The topic tree: inherited PUB, WILDCARD and scopes, and the subscriptions that match.

Source: SEMANTICS 9, P18, P19, P38, P39.
"""

from typing import Final

import pyarrow.compute as pc
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import Reach, SubType, WildcardOperation
from clwl_spark.routing.planning.topic_strings import (
    BLOCKED_LEVELS,
    PATTERN,
    ancestors,
    join_subscriptions,
)
from clwl_spark.snapshots.views import (
    CLUSTERS,
    TOPICS_SEEN_BY,
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    describe_viewers,
    local_rows,
    remote_rows,
)
from clwl_spark.spark.frames import has_row, may_have_row
from clwl_spark.spark.materialize import Materialize
from clwl_spark.tables import columns as c

STRING: Final = "string"
IS_OTHERS: Final = "is_others"
_BLOCK: Final = WildcardOperation.BLOCK.value


def join_visible_topics(
    rows: DataFrame, senders: DataFrame, topology: TopologyFrames, by: str
) -> DataFrame:
    """Join rows with the local and cluster topic objects that their queue manager sees.

    Args:
        rows: have snapshot_id, viewer and the column `by`.
        by: `topic` or `topicstr`.

    Grain: one row per (row, row of `topics`). `is_others` is 0 for a local object, else 1.
    """
    sender_clusters = senders.select(
        *VIEW_KEY, TOPICS_SEEN_BY, F.explode(CLUSTERS).alias(c.CLUSTER)
    )
    viewers = rows.join(sender_clusters, list(VIEW_KEY))
    others = remote_rows(viewers, topology.topics, TOPICS_SEEN_BY, (c.CLUSTER, by))
    local = rows.join(local_rows(senders, topology.topics, (c.TOPIC, c.CLUSTER)), [*VIEW_KEY, by])
    columns = other_than(local.columns, c.OBSERVER)
    return others.select(*columns, F.lit(1).alias(IS_OTHERS)).unionByName(
        local.select(*columns, F.lit(0).alias(IS_OTHERS))
    )


def topics_above(strings: DataFrame, senders: DataFrame, topology: TopologyFrames) -> DataFrame:
    above = F.array_distinct(F.concat(ancestors(F.col(STRING)), F.array(F.lit(""))))
    return join_visible_topics(
        strings.withColumn(c.TOPICSTR, F.explode(above)), senders, topology, c.TOPICSTR
    )


def _effective_topics_above(
    strings: DataFrame, senders: DataFrame, topology: TopologyFrames
) -> DataFrame:
    """Find the topic objects at and above each string; a local one hides a cluster one."""
    first = F.min(IS_OTHERS).over(Window.partitionBy(*VIEW_KEY, STRING, c.TOPICSTR))
    rows = topics_above(strings, senders, topology).withColumn("first", first)
    return rows.where(F.col(IS_OTHERS) == F.col("first"))


def publish_disabled(
    requests: DataFrame, senders: DataFrame, topology: TopologyFrames
) -> DataFrame:
    """Find the publications whose effective PUB is DISABLED, with the topic as `failed_object`.

    `requests` has plan_id, snapshot_id, viewer, and the topic string as object_name.
    """
    strings = requests.select(c.PLAN_ID, *VIEW_KEY, F.col(c.OBJECT_NAME).alias(STRING))
    # The levels that set PUB themselves, instead of inheriting it.
    levels = (
        _effective_topics_above(strings.select(*VIEW_KEY, STRING).distinct(), senders, topology)
        .groupBy(*VIEW_KEY, STRING, c.TOPICSTR)
        .agg(
            F.bool_or(F.coalesce(c.PUB_ENABLED, F.lit(False))).alias("enabled"),
            (~F.bool_or(F.coalesce(c.PUB_ENABLED, F.lit(True)))).alias("disabled"),
            F.min(c.TOPIC).alias(c.TOPIC),
        )
        .where(F.col("enabled") | F.col("disabled"))
    )
    # The nearest of them decides, and that has the longest topic string.
    nearest = F.max(F.struct(F.length(c.TOPICSTR).alias("length"), "disabled", c.TOPIC))
    decided = levels.groupBy(*VIEW_KEY, STRING).agg(nearest.alias("nearest"))
    disabled = decided.where(F.col("nearest.disabled")).select(
        *VIEW_KEY, STRING, F.col(f"nearest.{c.TOPIC}").alias(c.FAILED_OBJECT)
    )
    return strings.join(disabled, [*VIEW_KEY, STRING]).select(c.PLAN_ID, c.FAILED_OBJECT)


def with_blocked_levels(
    rows: DataFrame, qmgr: str, topology: TopologyFrames, materialize: Materialize
) -> DataFrame:
    """Add the depth of the deepest WILDCARD(BLOCK) topic above each publication, if any exists.

    Args:
        rows: (snapshot_id, object_name = topic string, ...). A greater `blocked_levels` stays.
        qmgr: the column that names the queue manager whose topic objects count.
    """
    if not has_row(topology.topics, lambda col: col(c.WILDCARD) == _BLOCK):
        return rows
    strings = rows.select(
        c.SNAPSHOT_ID, F.col(qmgr).alias(VIEWER), F.col(c.OBJECT_NAME).alias(STRING)
    )
    strings = materialize(strings.distinct())
    senders = materialize(describe_viewers(strings.select(*VIEW_KEY).distinct(), topology))
    blocks = materialize(
        _effective_topics_above(strings, senders, topology)
        .where((F.col(c.WILDCARD) == _BLOCK) & (F.col(c.TOPICSTR) != ""))
        .groupBy(*VIEW_KEY, STRING)
        .agg(F.max(F.size(F.split(c.TOPICSTR, "/"))).alias("levels"))
        .select(
            c.SNAPSHOT_ID, F.col(VIEWER).alias(qmgr), F.col(STRING).alias(c.OBJECT_NAME), "levels"
        )
    )
    before = F.col(BLOCKED_LEVELS) if BLOCKED_LEVELS in rows.columns else F.lit(0)
    return (
        rows.join(blocks, [c.SNAPSHOT_ID, qmgr, c.OBJECT_NAME], "left")
        .withColumn(BLOCKED_LEVELS, F.greatest(F.coalesce("levels", F.lit(0)), before))
        .drop("levels")
    )


REACH: Final = "reach"
_SCOPES: Final = tuple(scope.value for scope in Reach)
_ORDER: Final = (IS_OTHERS, c.TOPIC, c.CLUSTER, c.QMGR)
"""Breaks ties between topic objects with the same TOPICSTR."""


def inherited_scopes(
    strings: DataFrame, senders: DataFrame, topology: TopologyFrames, scope: str
) -> DataFrame:
    """Find the PUBSCOPE or SUBSCOPE (`reach`) that each topic string inherits from a topic.

    `scope` is the column `pub_scope` or `sub_scope`. A string that inherits none has no row.
    """
    return scopes_with_origin(strings, senders, topology, scope).select(*VIEW_KEY, STRING, REACH)


def scopes_with_origin(
    strings: DataFrame, senders: DataFrame, topology: TopologyFrames, scope: str
) -> DataFrame:
    topics = topics_above(strings, senders, topology).withColumn(REACH, F.col(scope))
    topics = topics.where(F.col(REACH).isin(*_SCOPES) & (F.col(c.TOPICSTR) != ""))
    # The nearest topic has the longest topic string.
    nearest = F.min(F.struct((-F.length(c.TOPICSTR)).alias("length"), *_ORDER, REACH))
    by_string = topics.groupBy(*VIEW_KEY, STRING).agg(nearest.alias("nearest"))
    fields = [F.col(f"nearest.{name}").alias(name) for name in (REACH, c.TOPIC, c.CLUSTER, c.QMGR)]
    return by_string.select(*VIEW_KEY, STRING, *fields)


def has_no_scope(topology: TopologyFrames, scope: str) -> bool:
    """Return whether it is known without a query that no topic sets `pub_scope` or `sub_scope`."""
    return not may_have_row(topology.topics, pc.field(scope).isin(_SCOPES))


def local_publications(
    requests: DataFrame, senders: DataFrame, topology: TopologyFrames
) -> DataFrame:
    """Select the plan_id of publications whose scope keeps them on their queue manager.

    `requests` has plan_id, snapshot_id, viewer, scope, and the topic string as object_name.
    """
    by_option = requests.where(F.col(c.SCOPE) == Reach.QMGR.value).select(c.PLAN_ID)
    if has_no_scope(topology, c.PUB_SCOPE):
        return by_option
    renamed = requests.withColumnRenamed(c.OBJECT_NAME, STRING)
    strings = renamed.select(*VIEW_KEY, STRING).distinct()
    scoped = inherited_scopes(strings, senders, topology, c.PUB_SCOPE)
    limited = scoped.where(F.col(REACH) == Reach.QMGR.value)
    by_topic = renamed.join(limited, [*VIEW_KEY, STRING], "left_semi").select(c.PLAN_ID)
    return by_option.union(by_topic).distinct()


def subscribed_qmgrs(
    reached: DataFrame, topology: TopologyFrames, materialize: Materialize
) -> DataFrame:
    """Find the queue managers with a subscription matching each publication: (plan_id, qmgr).

    Proxy subscriptions decide. If the publishing queue manager shows none, user subscriptions stand
    in.

    Args:
        reached: distinct (plan_id, snapshot_id, viewer, object_name = topic string, qmgr), where
            qmgr can get a copy of the viewer's publication.
    """
    reached = with_blocked_levels(reached, VIEWER, topology, materialize)
    publications = reached.drop(c.QMGR).distinct()
    proxies = topology.subscriptions.where(F.col(c.SUBTYPE) == SubType.PROXY.value).select(
        c.SNAPSHOT_ID,
        F.col(c.QMGR).alias(VIEWER),
        F.col(c.DEST_QMGR).alias(c.QMGR),
        F.col(c.TOPICSTR).alias(PATTERN),
        c.WSCHEMA,
    )
    by_proxy = (
        join_subscriptions(publications, proxies, VIEW_KEY).select(c.PLAN_ID, c.QMGR).distinct()
    )
    if not may_have_row(topology.subscriptions, pc.field(c.SUBTYPE) == SubType.USER.value):
        return by_proxy
    if not may_have_row(topology.subscriptions, pc.field(c.SUBTYPE) == SubType.PROXY.value):
        return _qmgrs_with_subscribers(reached, topology, materialize)
    publishers_with_proxies = proxies.select(*VIEW_KEY).distinct()
    without_proxies = reached.join(publishers_with_proxies, list(VIEW_KEY), "left_anti")
    return by_proxy.union(_qmgrs_with_subscribers(without_proxies, topology, materialize))


def receiving_subscriptions(
    arrived: DataFrame, topology: TopologyFrames, materialize: Materialize
) -> DataFrame:
    """Find the user subscriptions that get each publication on the queue manager that it reached.

    Args:
        arrived: distinct (snapshot_id, qmgr, object_name = topic string, is_local). A local one was
            published on qmgr, so subscriptions of scope QMGR get it too.

    Grain: one row per row of `arrived` and subscription, with sub_name, topicstr, dest, dest_qmgr.
    """
    users = _user_subscriptions(topology, c.SUB_NAME, c.DEST, c.DEST_QMGR)
    matches = _match_with_scopes(arrived, users, topology, materialize)
    columns = (c.SUB_NAME, F.col(PATTERN).alias(c.TOPICSTR), c.DEST, c.DEST_QMGR)
    getting = matches.where(F.col(c.IS_LOCAL) | (F.col(REACH) == Reach.ALL.value))
    return getting.select(c.SNAPSHOT_ID, c.QMGR, c.OBJECT_NAME, c.IS_LOCAL, *columns)


def _qmgrs_with_subscribers(
    reached: DataFrame, topology: TopologyFrames, materialize: Materialize
) -> DataFrame:
    users = _user_subscriptions(topology).distinct()
    matches = _match_with_scopes(reached.drop(VIEWER), users, topology, materialize)
    return matches.where(F.col(REACH) == Reach.ALL.value).select(c.PLAN_ID, c.QMGR).distinct()


def _user_subscriptions(topology: TopologyFrames, *more: str) -> DataFrame:
    """Select (snapshot_id, qmgr, pattern, wschema, sub_scope, *more) of user subscriptions."""
    users = topology.subscriptions.where(F.col(c.SUBTYPE) == SubType.USER.value)
    pattern = F.col(c.TOPICSTR).alias(PATTERN)
    return users.select(c.SNAPSHOT_ID, c.QMGR, pattern, c.WSCHEMA, c.SUB_SCOPE, *more)


def _match_with_scopes(
    arrived: DataFrame, users: DataFrame, topology: TopologyFrames, materialize: Materialize
) -> DataFrame:
    """Join publications with matching user subscriptions, and add the effective scope `reach`."""
    pairs = join_subscriptions(
        with_blocked_levels(arrived, c.QMGR, topology, materialize), users, (c.SNAPSHOT_ID, c.QMGR)
    )
    return with_scopes(pairs.drop(c.WSCHEMA), topology, materialize)


def with_scopes(subs: DataFrame, topology: TopologyFrames, materialize: Materialize) -> DataFrame:
    """Add each user subscription's effective scope `reach`: its own, or the nearest topic's.

    `subs` has snapshot_id, qmgr, pattern and sub_scope, and may have duplicates. The result also
    has copies of qmgr and pattern, as viewer and string.
    """
    stated = F.when(F.col(c.SUB_SCOPE).isin(*_SCOPES), F.col(c.SUB_SCOPE))
    columns = {VIEWER: F.col(c.QMGR), STRING: F.col(PATTERN), c.SUB_SCOPE: stated}
    if has_no_scope(topology, c.SUB_SCOPE):
        stated_or_all = F.coalesce(c.SUB_SCOPE, F.lit(Reach.ALL.value))
        return subs.withColumns(columns).withColumn(REACH, stated_or_all)

    # Look up an inherited scope only for the subscriptions that state none.
    rows = materialize(subs.withColumns(columns))
    strings = materialize(
        rows.where(F.col(c.SUB_SCOPE).isNull()).select(*VIEW_KEY, STRING).distinct()
    )
    senders = describe_viewers(strings.select(*VIEW_KEY).distinct(), topology)
    inherited = inherited_scopes(strings, senders, topology, c.SUB_SCOPE)
    reach = F.coalesce(c.SUB_SCOPE, REACH, F.lit(Reach.ALL.value))
    return rows.join(inherited, [*VIEW_KEY, STRING], "left").withColumn(REACH, reach)
