"""The topic objects at and above topic strings, and what their PUB and WILDCARD say.

Source: SEMANTICS 9.
"""

from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import WildcardOperation
from clwl_spark.planning.topic_strings import BLOCKED_LEVELS, ancestors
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
from clwl_spark.spark.materialize import Materialize
from clwl_spark.tables import columns as c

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
