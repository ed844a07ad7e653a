"""The topic tree: inherited attributes, scopes and proxy subscriptions."""

from typing import Final

import pyarrow.compute as pc
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import Edition, Reach, SubType, WildcardOperation
from clwl_spark.planning.topic_strings import BLOCKED_LEVELS, PATTERN, ancestors, matching
from clwl_spark.snapshots.views import (
    CLUSTERS,
    TOPICS_SEEN_BY,
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    has_row,
    others_rows,
    own_rows,
    viewers,
)
from clwl_spark.spark.frames import rows_at_hand
from clwl_spark.spark.materialize import Materialize
from clwl_spark.tables import columns as c

# MERGED topic_tree:
# The topic objects at and above topic strings, and what their PUB and WILDCARD say.
#
# Source: SEMANTICS 9.


STRING: Final = "string"
IS_OTHERS: Final = "is_others"
_BLOCK: Final = WildcardOperation.BLOCK.value


def topics_seen(
    wanted: DataFrame, known: DataFrame, topology: TopologyFrames, by: str
) -> DataFrame:
    """Join rows with the viewer's own topic objects and the cluster topics that it sees.

    Args:
        wanted: with snapshot_id, viewer and the column `by`.
        known: `views.viewers` of the viewers.
        topology: the tables.
        by: `topic` or `topicstr`.

    Grain: one row per (row of `wanted`, row of `topics`); `is_others` is 0 for own rows, else 1.
    """
    sight = known.select(*VIEW_KEY, TOPICS_SEEN_BY, F.explode(CLUSTERS).alias(c.CLUSTER))
    looking = wanted.join(sight, list(VIEW_KEY))
    others = others_rows(looking, topology.topics, TOPICS_SEEN_BY, (c.CLUSTER, by))
    mine = wanted.join(own_rows(known, topology.topics, (c.TOPIC, c.CLUSTER)), [*VIEW_KEY, by])
    columns = [x for x in mine.columns if x != c.OBSERVER]
    return others.select(*columns, F.lit(1).alias(IS_OTHERS)).unionByName(
        mine.select(*columns, F.lit(0).alias(IS_OTHERS))
    )


def topics_above(strings: DataFrame, known: DataFrame, topology: TopologyFrames) -> DataFrame:
    """`topics_seen` at and above each (snapshot_id, viewer, string), the root included."""
    above = F.array_distinct(F.concat(ancestors(F.col(STRING)), F.array(F.lit(""))))
    return topics_seen(
        strings.withColumn(c.TOPICSTR, F.explode(above)), known, topology, c.TOPICSTR
    )


def _in_effect(strings: DataFrame, known: DataFrame, topology: TopologyFrames) -> DataFrame:
    """`topics_above`, without the cluster's definitions that a local one overrides."""
    first = F.min(IS_OTHERS).over(Window.partitionBy(*VIEW_KEY, STRING, c.TOPICSTR))
    rows = topics_above(strings, known, topology).withColumn("first", first)
    return rows.where(F.col(IS_OTHERS) == F.col("first"))


def publish_disabled(requests: DataFrame, known: DataFrame, topology: TopologyFrames) -> DataFrame:
    """The publications whose effective PUB is DISABLED: (plan_id, failed_object = topic object).

    Args:
        requests: (plan_id, snapshot_id, viewer, object_name = topic string).
        known: `views.viewers` of the senders.
        topology: the tables.
    """
    named = requests.select(c.PLAN_ID, *VIEW_KEY, F.col(c.OBJECT_NAME).alias(STRING))
    levels = (
        _in_effect(named.select(*VIEW_KEY, STRING).distinct(), known, topology)
        .groupBy(*VIEW_KEY, STRING, c.TOPICSTR)
        .agg(
            F.bool_or(F.coalesce(c.PUB_ENABLED, F.lit(False))).alias("enabled"),
            (~F.bool_or(F.coalesce(c.PUB_ENABLED, F.lit(True)))).alias("disabled"),
            F.min(c.TOPIC).alias(c.TOPIC),
        )
        .where(F.col("enabled") | F.col("disabled"))
    )
    nearest = F.max(F.struct(F.length(c.TOPICSTR).alias("length"), "disabled", c.TOPIC))
    decided = levels.groupBy(*VIEW_KEY, STRING).agg(nearest.alias("nearest"))
    disabled = decided.where(F.col("nearest.disabled")).select(
        *VIEW_KEY, STRING, F.col(f"nearest.{c.TOPIC}").alias(c.FAILED_OBJECT)
    )
    return named.join(disabled, [*VIEW_KEY, STRING]).select(c.PLAN_ID, c.FAILED_OBJECT)


def with_blocks(
    rows: DataFrame, qmgr: str, topology: TopologyFrames, keep: Materialize
) -> DataFrame:
    """Add `blocked_levels` for `topic_strings.matching`, if any topic has WILDCARD(BLOCK).

    Args:
        rows: (snapshot_id, object_name = topic string, ...); a greater `blocked_levels` stays.
        qmgr: the column with the queue manager whose topic objects count.
        topology: the tables.
        keep: what to do with frames that several steps read.
    """
    if not has_row(topology.topics, lambda col: col(c.WILDCARD) == _BLOCK):
        return rows
    names = {qmgr: VIEWER, c.OBJECT_NAME: STRING}
    strings = keep(
        rows.select(c.SNAPSHOT_ID, *(F.col(x).alias(y) for x, y in names.items())).distinct()
    )
    known = keep(viewers(strings.select(*VIEW_KEY).distinct(), topology))
    blocks = keep(
        _in_effect(strings, known, topology)
        .where((F.col(c.WILDCARD) == _BLOCK) & (F.col(c.TOPICSTR) != ""))
        .groupBy(*VIEW_KEY, STRING)
        .agg(F.max(F.size(F.split(c.TOPICSTR, "/"))).alias("levels"))
        .select(c.SNAPSHOT_ID, *(F.col(y).alias(x) for x, y in names.items()), "levels")
    )
    before = F.col(BLOCKED_LEVELS) if BLOCKED_LEVELS in rows.columns else F.lit(0)
    return (
        rows.join(blocks, [c.SNAPSHOT_ID, *names], "left")
        .withColumn(BLOCKED_LEVELS, F.greatest(F.coalesce("levels", F.lit(0)), before))
        .drop("levels")
    )


# MERGED scopes:
# How far publications and subscriptions go: PUBSCOPE and SUBSCOPE of the nearest topic object.
#
# Source: SEMANTICS 9 (edition 2), P38, P39.


REACH: Final = "reach"
_WORDS: Final = tuple(x.value for x in Reach)
_ORDER: Final = (IS_OTHERS, c.TOPIC, c.CLUSTER, c.QMGR)
"""Of topic objects with one TOPICSTR."""


def scopes_above(
    strings: DataFrame, known: DataFrame, topology: TopologyFrames, scope: str
) -> DataFrame:
    """The effective scope of topic strings, where a topic object has one.

    Args:
        strings: (snapshot_id, viewer, string), distinct.
        known: `views.viewers` of the viewers.
        topology: the tables.
        scope: column `pub_scope` or `sub_scope`.

    Grain: one row per row of `strings` that has one: its columns and `reach`.
    """
    return scopes_with_origin(strings, known, topology, scope).select(*VIEW_KEY, STRING, REACH)


def scopes_with_origin(
    wanted: DataFrame, known: DataFrame, topology: TopologyFrames, scope: str
) -> DataFrame:
    """As `scopes_above`, and which topic object says so.

    Grain: one row per row of `scopes_above`: its columns, and `topic`, `cluster` and `qmgr` of the
    row of the topic object.
    """
    topics = topics_above(wanted, known, topology).withColumn(REACH, F.col(scope))
    topics = topics.where(F.col(REACH).isin(*_WORDS) & (F.col(c.TOPICSTR) != ""))
    nearest = F.min(F.struct((-F.length(c.TOPICSTR)).alias("length"), *_ORDER, REACH))
    by_string = topics.groupBy(*VIEW_KEY, STRING).agg(nearest.alias("nearest"))
    fields = (F.col(f"nearest.{x}").alias(x) for x in (REACH, c.TOPIC, c.CLUSTER, c.QMGR))
    return by_string.select(*VIEW_KEY, STRING, *fields)


def has_no_scope(topology: TopologyFrames, scope: str) -> bool:
    """Whether no topic object is seen to say how far publications or subscriptions go.

    Args:
        topology: the tables.
        scope: column `pub_scope` or `sub_scope`.
    """
    rows = rows_at_hand(topology.topics)
    return rows is not None and not {*_WORDS}.intersection(pc.unique(rows[scope]).to_pylist())


def kept_local(requests: DataFrame, known: DataFrame, topology: TopologyFrames) -> DataFrame:
    """The publications that their scope keeps on their queue manager: (plan_id).

    Args:
        requests: (plan_id, snapshot_id, viewer, object_name = topic string, scope).
        known: `views.viewers` of the senders.
        topology: the tables.
    """
    own = requests.where(F.col(c.SCOPE) == Reach.QMGR.value).select(c.PLAN_ID)
    if has_no_scope(topology, c.PUB_SCOPE):
        return own
    named = requests.withColumnRenamed(c.OBJECT_NAME, STRING)
    strings = named.select(*VIEW_KEY, STRING).distinct()
    scoped = scopes_above(strings, known, topology, c.PUB_SCOPE)
    limited = scoped.where(F.col(REACH) == Reach.QMGR.value)
    by_topic = named.join(limited, [*VIEW_KEY, STRING], "left_semi").select(c.PLAN_ID)
    return own.union(by_topic).distinct()


# MERGED proxies:
# Proxy subscriptions: which queue managers want a publication.
#
# Source: SEMANTICS 9, P18, P19, P39.


def subscribed(
    reached: DataFrame, topology: TopologyFrames, edition: Edition, keep: Materialize
) -> DataFrame:
    """The queue managers that have a proxy subscription which matches: (plan_id, qmgr).

    Args:
        reached: (plan_id, snapshot_id, viewer, object_name = topic string, qmgr), distinct: who
            can get a copy of the viewer's publication.
        topology: the tables.
        edition: in the second, user subscriptions tell where a viewer has no proxy subscription.
        keep: what to do with frames that several steps read.
    """
    reached = with_blocks(reached, VIEWER, topology, keep)
    publications = reached.drop(c.QMGR).distinct()
    proxies = topology.subscriptions.where(F.col(c.SUBTYPE) == SubType.PROXY.value).select(
        c.SNAPSHOT_ID,
        F.col(c.QMGR).alias(VIEWER),
        F.col(c.DEST_QMGR).alias(c.QMGR),
        F.col(c.TOPICSTR).alias(PATTERN),
        c.WSCHEMA,
    )
    by_proxy = matching(publications, proxies, VIEW_KEY).select(c.PLAN_ID, c.QMGR).distinct()
    if edition == Edition.FIRST or _are_none(topology, SubType.USER):
        return by_proxy
    if _are_none(topology, SubType.PROXY):
        return _by_users(reached, topology, keep)
    having = proxies.select(*VIEW_KEY).distinct()
    left = reached.join(having, list(VIEW_KEY), "left_anti")
    return by_proxy.union(_by_users(left, topology, keep))


def _are_none(topology: TopologyFrames, kind: SubType) -> bool:
    """Whether there are seen to be no subscriptions of a kind."""
    rows = rows_at_hand(topology.subscriptions)
    return rows is not None and kind.value not in pc.unique(rows[c.SUBTYPE]).to_pylist()


def handed_to(arrived: DataFrame, topology: TopologyFrames, keep: Materialize) -> DataFrame:
    """The user subscriptions that get a publication where it has come to.

    Args:
        arrived: (snapshot_id, qmgr, object_name = topic string, is_local), distinct; is_local =
            it was published on qmgr, so that subscriptions of scope QMGR get it too.
        topology: the tables.
        keep: what to do with frames that several steps read.

    Grain: one row per row of `arrived` and subscription: (snapshot_id, qmgr, object_name, is_local,
    sub_name, topicstr, dest, dest_qmgr).
    """
    users = _users(topology, c.SUB_NAME, c.DEST, c.DEST_QMGR)
    matches = _with_reach(arrived, users, topology, keep)
    columns = (c.SUB_NAME, F.col(PATTERN).alias(c.TOPICSTR), c.DEST, c.DEST_QMGR)
    getting = matches.where(F.col(c.IS_LOCAL) | (F.col(REACH) == Reach.ALL.value))
    return getting.select(c.SNAPSHOT_ID, c.QMGR, c.OBJECT_NAME, c.IS_LOCAL, *columns)


def _by_users(reached: DataFrame, topology: TopologyFrames, keep: Materialize) -> DataFrame:
    """(plan_id, qmgr) of those with a user subscription, of effective scope ALL, that matches."""
    users = _users(topology).distinct()
    matches = _with_reach(reached.drop(VIEWER), users, topology, keep)
    return matches.where(F.col(REACH) == Reach.ALL.value).select(c.PLAN_ID, c.QMGR).distinct()


def _users(topology: TopologyFrames, *more: str) -> DataFrame:
    """User subscriptions: (snapshot_id, qmgr, pattern, wschema, sub_scope, and what is asked)."""
    users = topology.subscriptions.where(F.col(c.SUBTYPE) == SubType.USER.value)
    pattern = F.col(c.TOPICSTR).alias(PATTERN)
    return users.select(c.SNAPSHOT_ID, c.QMGR, pattern, c.WSCHEMA, c.SUB_SCOPE, *more)


def _with_reach(
    arrived: DataFrame, users: DataFrame, topology: TopologyFrames, keep: Materialize
) -> DataFrame:
    """The pairs of publication and subscription that match, with the effective scope `reach`."""
    pairs = matching(with_blocks(arrived, c.QMGR, topology, keep), users, (c.SNAPSHOT_ID, c.QMGR))
    return with_scopes(pairs.drop(c.WSCHEMA), topology, keep)


def with_scopes(subs: DataFrame, topology: TopologyFrames, keep: Materialize) -> DataFrame:
    """User subscriptions with their effective scope: their own, else that of the nearest topic.

    Args:
        subs: (snapshot_id, qmgr, pattern, sub_scope) and more; it may have rows that are alike.
        topology: the tables.
        keep: what to do with frames that several steps read.

    Grain: as `subs`, with `reach`, and viewer and string, which are qmgr and pattern.
    """
    own = F.when(F.col(c.SUB_SCOPE).isin(*(x.value for x in Reach)), F.col(c.SUB_SCOPE))
    columns = {VIEWER: F.col(c.QMGR), STRING: F.col(PATTERN), c.SUB_SCOPE: own}
    if has_no_scope(topology, c.SUB_SCOPE):
        alone = F.coalesce(c.SUB_SCOPE, F.lit(Reach.ALL.value))
        return subs.withColumns(columns).withColumn(REACH, alone)
    rows = keep(subs.withColumns(columns))
    strings = keep(rows.where(F.col(c.SUB_SCOPE).isNull()).select(*VIEW_KEY, STRING).distinct())
    known = viewers(strings.select(*VIEW_KEY).distinct(), topology)
    above = scopes_above(strings, known, topology, c.SUB_SCOPE)
    reach = F.coalesce(c.SUB_SCOPE, REACH, F.lit(Reach.ALL.value))
    return rows.join(above, [*VIEW_KEY, STRING], "left").withColumn(REACH, reach)
