"""How far publications and subscriptions go: PUBSCOPE and SUBSCOPE of the nearest topic object.

Source: SEMANTICS 9 (edition 2), P38, P39.
"""

from typing import Final

import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import Reach
from clwl_spark.planning.topic_tree import IS_OTHERS, STRING, topics_above
from clwl_spark.snapshots.views import VIEW_KEY, TopologyFrames
from clwl_spark.spark.frames import rows_at_hand
from clwl_spark.tables import columns as c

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
