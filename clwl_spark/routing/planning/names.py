"""Resolve the names of many requests at once.

Resolution follows a chain of definitions, which does not suit SQL. So Spark gathers, for each
snapshot and sender, the few definitions and names that the chain can reach, and `resolve_name` runs
on those in Python.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Any, Final

import pyarrow as pa
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import (
    DYNAMIC_PREFIXES,
    QmgrView,
    QueueDefinition,
    resolve_name,
)
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import (
    QSG_TRANSMIT_QUEUE,
    QueueType,
    SharedQueueManagerName,
    TargetType,
)
from clwl_spark.routing.planning.topic_tree import join_visible_topics
from clwl_spark.rows import Row, pick, without_nulls
from clwl_spark.snapshots.views import (
    CHANNEL_VIEW_COLUMNS,
    CLUSTERS,
    QUEUE_VIEW_COLUMNS,
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    group_members,
    in_clusters,
    local_rows,
    present_view_columns,
    remote_rows_after_first_open,
)
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import has_row
from clwl_spark.spark.internals import set_cached_schema
from clwl_spark.spark.materialize import Materialize, inline, is_known_unique, map_batches
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import from_arrow_schema

NAME: Final = "name"
_SEPARATOR: Final = "\0"
"""Sorts before any character of a name."""
DEFINITION: Final = (
    c.QTYPE,
    "shared",
    c.PUT_ENABLED,
    c.DEFBIND,
    c.TARGET,
    c.RNAME,
    c.RQMNAME,
    c.XMITQ,
    c.USAGE,
    c.QSGDISP,
    c.TARGTYPE,
    c.STREAMQ,
    c.STRMQOS,
)
_MEMBERS: Final = "members"
_TOPICS: Final = "topics"
_FLAGS: Final = frozenset({"shared", c.PUT_ENABLED})


def _list_of_structs(*columns: str) -> pa.DataType:
    fields = [(name, pa.bool_() if name in _FLAGS else pa.string()) for name in columns]
    return pa.list_(pa.struct(fields))


def _string_fields(*names: str) -> list[tuple[str, pa.DataType]]:
    return [(name, pa.string()) for name in names]


_ARROW_SCHEMA: Final = pa.schema(
    [
        *_string_fields(*VIEW_KEY, c.OBJECT_NAME, c.OBJECT_QMGR, c.KIND),
        (c.REASON, pa.int32()),
        *_string_fields(c.RESOLVED_OBJECT, c.RESOLVED_QMGR),
        (c.RESOLUTION_PATH, pa.list_(pa.string())),
        *_string_fields(c.BIND_DEFAULT, c.XMITQ, c.FAILED_STEP, c.FAILED_OBJECT),
    ]
)
_GATHERED: Final = from_arrow_schema(
    pa.schema(
        [
            *_string_fields(*VIEW_KEY),
            ("asked", _list_of_structs(c.OBJECT_NAME, c.OBJECT_QMGR)),
            *_string_fields(c.DEFXMITQ, c.QSGNAME, c.SQQMNAME),
            (c.IGQ, pa.bool_()),
            (c.QUEUES_COMPLETE, pa.bool_()),
            (_MEMBERS, pa.list_(pa.string())),
            ("definitions", _list_of_structs(NAME, *DEFINITION)),
            ("seen_queues", _list_of_structs(NAME, c.DEFBIND)),
            ("seen_qmgrs", _list_of_structs(NAME)),
            (_TOPICS, pa.list_(pa.string())),
        ]
    )
)


def resolve_names(
    requests: DataFrame,
    senders: DataFrame,
    topology: TopologyFrames,
    materialize: Materialize,
    dynamic_prefixes: Sequence[str] = DYNAMIC_PREFIXES,
) -> DataFrame:
    """Run MQ's name resolution for each distinct (snapshot, sender, queue name, qmgr name).

    Grain: one row per request, with the fields of `mq.algorithm.resolution.Resolution`.
    Source: SEMANTICS 2, S2a, P6.
    """
    definitions = local_queue_definitions(senders, topology)
    if materialize is not inline:  # Reading a few rows twice is cheaper than a job.
        definitions = materialize(definitions)
    names = materialize(_reachable_names(requests, definitions, senders))
    reachable = definitions.join(names, [*VIEW_KEY, NAME], "left_semi")

    # Gather one row per sender, with lists of its requests and of all that they can refer to.
    gathered = (
        requests.groupBy(*VIEW_KEY)
        .agg(F.collect_list(F.struct(c.OBJECT_NAME, c.OBJECT_QMGR)).alias("asked"))
        .join(sender_settings(senders, topology), list(VIEW_KEY))
    )
    for name, rows, columns in (
        ("definitions", reachable, (NAME, *DEFINITION)),
        ("seen_queues", visible_queues(senders, topology, names), (NAME, c.DEFBIND)),
        ("seen_qmgrs", visible_qmgrs(senders, topology, names), (NAME,)),
    ):
        collected = rows.groupBy(*VIEW_KEY).agg(F.collect_list(F.struct(*columns)).alias(name))
        gathered = gathered.join(collected, list(VIEW_KEY), "left")
    gathered = _with_topics(gathered, names, senders, topology)
    set_cached_schema(gathered, _GATHERED)
    return map_batches(
        gathered, partial(_resolve_batches, dynamic_prefixes), _ARROW_SCHEMA, materialize
    )


def _with_topics(
    rows: DataFrame, names: DataFrame, senders: DataFrame, topology: TopologyFrames
) -> DataFrame:
    """Add the list of each sender's `names` that are topic objects, if any alias names a topic."""
    if not has_row(topology.queues, lambda col: col(c.TARGTYPE) == TargetType.TOPIC.value):
        return rows.withColumn(_TOPICS, F.lit(None).cast("array<string>"))
    topics = join_visible_topics(names.withColumnRenamed(NAME, c.TOPIC), senders, topology, c.TOPIC)
    collected = topics.groupBy(*VIEW_KEY).agg(F.collect_list(c.TOPIC).alias(_TOPICS))
    return rows.join(collected, list(VIEW_KEY), "left")


def sender_settings(senders: DataFrame, topology: TopologyFrames) -> DataFrame:
    names = (*VIEW_KEY, c.DEFXMITQ, c.QSGNAME, c.SQQMNAME, c.IGQ, c.QUEUES_COMPLETE)
    if not has_row(topology.queue_managers, lambda col: col(c.QSGNAME) != ""):
        return senders.select(*names, F.lit(None).cast("array<string>").alias(_MEMBERS))
    group = [c.SNAPSHOT_ID, c.QSGNAME]
    members = group_members(topology.queue_managers).groupBy(*group)
    collected = members.agg(F.collect_list(c.QMGR).alias(_MEMBERS))
    return senders.select(*names).join(collected, group, "left").select(*names, _MEMBERS)


def local_queue_definitions(senders: DataFrame, topology: TopologyFrames) -> DataFrame:
    """Return the queues that each sender defines, with one row per (snapshot_id, viewer, name).

    The attributes are those of the lowest cluster's row. `shared` is true if the queue is in one of
    the sender's clusters (S3, P3).
    """
    rows = local_rows(senders, topology.queues, (c.QUEUE, c.CLUSTER)).join(
        senders.select(*VIEW_KEY, CLUSTERS), list(VIEW_KEY)
    )
    attributes = other_than((*DEFINITION, c.CLCHNAME), "shared")
    if is_known_unique(topology.queues, (c.SNAPSHOT_ID, c.QMGR, c.QUEUE)):
        # No queue is in several clusters, so there is nothing to group.
        shared = in_clusters(c.CLUSTER).alias("shared")
        return rows.select(*VIEW_KEY, F.col(c.QUEUE).alias(NAME), shared, *attributes)
    return (
        rows.groupBy(*VIEW_KEY, F.col(c.QUEUE).alias(NAME))
        .agg(
            F.min_by(F.struct(*attributes), F.col(c.CLUSTER)).alias("row"),
            F.bool_or(in_clusters(c.CLUSTER)).alias("shared"),
        )
        .select(*VIEW_KEY, NAME, "shared", "row.*")
    )


def visible_queues(
    senders: DataFrame, topology: TopologyFrames, names: DataFrame | None = None
) -> DataFrame:
    """List the queue names that each sender sees on other queue managers; all, or among `names`.

    Grain: one row per (snapshot_id, viewer, name), with the DEFBIND of the lowest (qmgr, cluster).
    """
    queues = _remote_queues(senders, topology, names).where(~is_qmgr_alias())
    # Compared as one string, because Sail reserves far too much memory for structs.
    lowest = F.min_by(c.DEFBIND, F.concat_ws(_SEPARATOR, c.QMGR, c.CLUSTER))
    return queues.groupBy(*VIEW_KEY, NAME).agg(lowest.alias(c.DEFBIND))


def visible_qmgrs(
    senders: DataFrame, topology: TopologyFrames, names: DataFrame | None = None
) -> DataFrame:
    """List the queue managers and remote aliases that each sender sees; all, or among `names`.

    Grain: one row per (snapshot_id, viewer, name).
    """
    aliases = _remote_queues(senders, topology, names).where(is_qmgr_alias())
    view_columns = present_view_columns(senders, CHANNEL_VIEW_COLUMNS)
    viewers = senders.select(*VIEW_KEY, CLUSTERS, *view_columns)
    channels = topology.cluster_channels.withColumn(NAME, F.col(c.QMGR))
    if names is not None:
        channels = channels.join(broadcast(names.select(NAME).distinct()), NAME, "left_semi")
    qmgrs = remote_rows_after_first_open(viewers, channels, view_columns, (NAME, ())).where(
        in_clusters(c.CLUSTER)
    )
    if names is not None:
        qmgrs = qmgrs.join(names, [*VIEW_KEY, NAME], "left_semi")
    return aliases.select(*VIEW_KEY, NAME).union(qmgrs.select(*VIEW_KEY, NAME)).distinct()


def _remote_queues(
    senders: DataFrame, topology: TopologyFrames, names: DataFrame | None
) -> DataFrame:
    view_columns = present_view_columns(senders, QUEUE_VIEW_COLUMNS)
    viewers = senders.select(*VIEW_KEY, CLUSTERS, *view_columns)
    join_columns: tuple[str, ...] = ()
    if names is not None:
        viewers = names.join(viewers, list(VIEW_KEY))
        join_columns = (NAME,)
    queues = topology.queues.withColumn(NAME, F.col(c.QUEUE))
    rows = remote_rows_after_first_open(viewers, queues, view_columns, (NAME, join_columns))
    return rows.where(in_clusters(c.CLUSTER))


def join_remote_queues(
    rows: DataFrame, senders: DataFrame, queues: DataFrame, name: str
) -> DataFrame:
    """Join rows with the queues on other queue managers that have the name in their column `name`.

    `rows` has snapshot_id and viewer. The table `queues` must not have a column `name`.

    Grain: one row per (row, visible queue row), with `first_open`.
    """
    view_columns = present_view_columns(senders, QUEUE_VIEW_COLUMNS)
    viewers = rows.join(senders.select(*VIEW_KEY, *view_columns), list(VIEW_KEY))
    named_queues = queues.withColumn(name, F.col(c.QUEUE))
    return remote_rows_after_first_open(viewers, named_queues, view_columns, (name, (name,)))


def is_qmgr_alias() -> Column:
    """True for a QREMOTE with a blank RNAME."""
    return (F.col(c.QTYPE) == QueueType.QREMOTE.value) & (F.col(c.RNAME) == "")


def _reachable_names(requests: DataFrame, definitions: DataFrame, senders: DataFrame) -> DataFrame:
    """List by queue manager the opened names, and the targets and XMITQs of its definitions."""

    def names_in(rows: DataFrame, *columns: str | Column) -> DataFrame:
        return rows.select(*VIEW_KEY, F.explode(F.array(*columns)).alias(NAME))

    opened = names_in(requests, c.OBJECT_NAME, c.OBJECT_QMGR)
    redirecting = definitions.where(F.col(c.QTYPE) != QueueType.QLOCAL.value)
    targets = names_in(redirecting, c.TARGET, c.RNAME, c.RQMNAME, c.XMITQ)
    default_xmitqs = names_in(senders, c.DEFXMITQ, F.when(F.col(c.IGQ), QSG_TRANSMIT_QUEUE))
    return opened.union(targets).union(default_xmitqs).where(F.col(NAME) != "").distinct()


def _resolve_batches(
    prefixes: Sequence[str], batches: Iterable[pa.RecordBatch]
) -> Iterator[pa.RecordBatch]:
    for batch in batches:
        rows = [row for sender in batch.to_pylist() for row in _resolve_sender(sender, prefixes)]
        yield pa.RecordBatch.from_struct_array(pa.array(rows, pa.struct(_ARROW_SCHEMA)))


def _queue_definition(row: Row) -> QueueDefinition:
    """Convert a row. A null gets MQ's default, except that an unknown USAGE stays unknown."""
    attributes = without_nulls(pick(row, DEFINITION))
    attributes[c.USAGE] = row[c.USAGE]
    return QueueDefinition(**attributes)


def _resolve_sender(sender: Row, prefixes: Sequence[str]) -> Iterator[tuple[Any, ...]]:
    view = QmgrView(
        qmgr=sender[VIEWER],
        definitions={row[NAME]: _queue_definition(row) for row in sender["definitions"] or ()},
        seen_queues={queue[NAME]: queue[c.DEFBIND] for queue in sender["seen_queues"] or ()},
        seen_qmgrs=frozenset(qmgr[NAME] for qmgr in sender["seen_qmgrs"] or ()),
        defxmitq=sender[c.DEFXMITQ],
        queues_complete=bool(sender[c.QUEUES_COMPLETE]),
        qsgname=sender[c.QSGNAME] or "",
        members=frozenset(sender[_MEMBERS] or ()),
        sqqmname=sender[c.SQQMNAME] or SharedQueueManagerName.USE,
        igq=bool(sender[c.IGQ]),
        topics=frozenset(sender[_TOPICS] or ()),
        dynamic_prefixes=prefixes,
    )
    for request in sender["asked"]:
        resolution = resolve_name(view, request[c.OBJECT_NAME], request[c.OBJECT_QMGR])
        yield (
            sender[c.SNAPSHOT_ID],
            sender[VIEWER],
            request[c.OBJECT_NAME],
            request[c.OBJECT_QMGR],
            resolution.kind,
            resolution.reason,
            resolution.resolved_object,
            resolution.resolved_qmgr,
            resolution.path,
            resolution.bind_default,
            resolution.xmitq,
            resolution.failed_step,
            resolution.failed_object,
        )
