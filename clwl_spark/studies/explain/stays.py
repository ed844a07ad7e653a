"""Why a publication stays where it is published: a note of an explanation.

Source: SEMANTICS 9, P17, P18, P38, P39.
"""

from collections.abc import Sequence
from typing import Final

from pyspark.sql import DataFrame, Row
from pyspark.sql.types import LongType, StringType, StructField, StructType

from clwl_spark.mq.algorithm.request import REQUEST, Request
from clwl_spark.mq.vocabulary import Edition, ObjectType, PlanKind, Reach, Via
from clwl_spark.paths.planned_put import topic_string
from clwl_spark.paths.put_plans import PutPlan
from clwl_spark.planning.scopes import REACH, scopes_with_origin
from clwl_spark.planning.topic_tree import STRING
from clwl_spark.planning.topics import matching_topics, published
from clwl_spark.snapshots.views import VIEW_KEY, VIEWER, TopologyFrames, viewers
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import columns as c

_ASKED: Final = StructType(
    [
        StructField(c.PLAN_ID, LongType()),
        *(StructField(VIEWER if x == c.QMGR else x, StringType()) for x in REQUEST),
    ]
)


def stays_note(put: Request, answer: PutPlan, topology: TopologyFrames, edition: Edition) -> str:
    """Say why a publication stays on its queue manager; '' where it does not, and for queues.

    Args:
        put: the put.
        answer: what it comes to.
        topology: of the snapshot.
        edition: of SEMANTICS.
    """
    string = topic_string(answer.plan)
    if string is None or answer.plan[c.KIND] != PlanKind.LOCAL or answer.plan[c.REASON] != 0:
        return ""
    if put.object_type != ObjectType.TOPIC:
        put = Request(put.snapshot_id, put.qmgr, ObjectType.TOPIC.value, string)
    if edition != Edition.FIRST and put.scope == Reach.QMGR:
        return f"scope QMGR: only subscribers on {put.qmgr} receive the publication"
    publication = frame_from_rows(topology.queues.sparkSession, [(0, *put)], _ASKED)
    known = viewers(publication.select(*VIEW_KEY), topology)
    if edition != Edition.FIRST and put.via == Via.LOCAL:
        note = _scope(put, publication, known, topology)
        if note:
            return note
    return _no_way(put, matching_topics(published(publication), known, topology).collect())


def _scope(put: Request, publication: DataFrame, known: DataFrame, topology: TopologyFrames) -> str:
    """Which topic object keeps it; '' = none does."""
    strings = publication.withColumnRenamed(c.OBJECT_NAME, STRING).select(*VIEW_KEY, STRING)
    rows = scopes_with_origin(strings, known, topology, c.PUB_SCOPE).collect()
    if not rows or rows[0][REACH] != Reach.QMGR:
        return ""
    return (
        f"topic {_named(rows[0])} has PUBSCOPE(QMGR): only subscribers on {put.qmgr} receive the "
        "publication"
    )


def _no_way(put: Request, topics: Sequence[Row]) -> str:
    """Why no queue manager gets a copy, though no scope keeps it."""
    topics = [x for x in topics if x["is_shared"]]
    if not topics:
        return f"{put.qmgr}'s clusters have no topic object at or above {put.object_name}"
    topic = topics[0][c.TOPIC]
    if not topics[0]["is_host_routed"]:
        return f"topic {topic} is CLROUTE(DIRECT), and no other queue manager subscribes to it"
    if put.via == Via.CLUSTER:
        return (
            f"the publication arrived over a cluster channel and stays on {put.qmgr}, a topic host "
            f"of {topic}"
        )
    return f"{put.qmgr} is itself a topic host of {topic}, so it does not choose one"


def _named(row: Row) -> str:
    where = f"in cluster {row[c.CLUSTER]}" if row[c.CLUSTER] else "not shared"
    return f"{row[c.TOPIC]} on {row[c.QMGR]} ({where})"
