"""What each queue manager sees of a snapshot: clusters, objects and channels."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from functools import reduce
from typing import Any, Final, cast

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F
from pyspark.sql.types import StructType

from clwl_spark.errors import InputError, near_names
from clwl_spark.mq import vocabulary as v
from clwl_spark.mq.attributes import Role, columns_of, default_of
from clwl_spark.mq.vocabulary import Edition, QmType
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.conf import (
    INTERPRETED_REQUESTS,
    capabilities,
    in_one_task,
    max_driver_rows,
)
from clwl_spark.spark.frames import frame_from_arrow, rows_at_hand
from clwl_spark.spark.materialize import (
    Materialize,
    alike,
    as_it_is,
    checkpoint,
    fitting,
    frame_at_hand,
    inline,
)
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.tables import TABLES, TOPOLOGY_TABLES
from clwl_spark.tables import columns as c

# MERGED views:
# What a queue manager sees of a snapshot: its clusters, its own objects, the others' objects.
#
# `viewer` is the queue manager that looks (L in SEMANTICS); `qmgr` is the owner of a row.
# Source: SEMANTICS 1 (S2 to S4), P1, P2.


VIEWER: Final = "viewer"
CLUSTERS: Final = "clusters"
EVERYBODY: Final = "*"
QUEUES_SEEN_BY: Final = "queues_seen_by"
CHANNELS_SEEN_BY: Final = "channels_seen_by"
TOPICS_SEEN_BY: Final = "topics_seen_by"
VIEW_KEY: Final = (c.SNAPSHOT_ID, VIEWER)

DEFAULTS: Final[dict[str, dict[str, bool | float | int | str]]] = {
    table: {x: default_of(table, x) for x in columns_of(table, Role.RULE)}
    for table in TOPOLOGY_TABLES
}
FILLED: Final = {
    table: {name: x for name, x in defaults.items() if name not in (c.USAGE, c.PUB_ENABLED)}
    for table, defaults in DEFAULTS.items()
}
"""Defaults in `TopologyFrames`. A null usage may be unknown, and a null PUB is ASPARENT."""

_MOST_CANDIDATES: Final = 200_000
"""Candidates that the driver holds while it plans inline."""
_LEAST_WIDTH: Final = 10
"""A request's own row costs about as much as this many candidates."""
_OWNERS: Final = "_clwl_owners"
"""Attribute of a topology table at hand: `_of_owners` by key."""
_ROW: Final = "row"
_UNUSED: Final = (
    c.SOURCE,
    c.ALTERED,
    *(
        x
        for name in TOPOLOGY_TABLES
        for x in columns_of(name, Role.COUNT, Role.CAVEAT, Role.DELIVERY)
    ),
)
"""Columns that no planning looks at."""


@dataclass(frozen=True, slots=True)
class TopologyFrames:
    """The topology tables of some snapshots, with MQ's defaults in place of nulls (P1)."""

    queue_managers: DataFrame
    cluster_channels: DataFrame
    channel_status: DataFrame
    queues: DataFrame
    topics: DataFrame
    subscriptions: DataFrame
    views: DataFrame

    def planning(self, requests: int) -> AbstractContextManager[None]:
        """Suit the session to planning so many requests from these tables."""
        is_small = self._is_at_hand and self.keep(requests) is inline
        return in_one_task(self.queues.sparkSession, when=is_small)

    def keep(self, requests: int) -> Materialize:
        """Return how to materialize the steps of planning so many requests.

        On a JVM, planning 2,400 requests inline takes a tenth of the jobs and half the time.
        """
        if not (capabilities(self.queues.sparkSession).runs_jobs and self._is_at_hand):
            return fitting(requests)
        is_few = requests <= INTERPRETED_REQUESTS
        return inline if is_few or requests * self._widest() <= _MOST_CANDIDATES else checkpoint

    @property
    def _is_at_hand(self) -> bool:
        return all(rows_at_hand(getattr(self, x)) is not None for x in DEFAULTS)

    def _widest(self) -> int:
        """Estimate the most candidates of a request: a queue's instances, or the subscribers."""
        queues, subscriptions = (
            cast("pa.Table", rows_at_hand(x)) for x in (self.queues, self.subscriptions)
        )
        shared = queues.filter(pc.field(c.CLUSTER) != "")
        hosts = shared.group_by(c.QUEUE).aggregate([(c.QMGR, "count_distinct")])
        instances = pc.max(hosts[f"{c.QMGR}_count_distinct"]).as_py() or 0
        return int(max(instances, pc.count_distinct(subscriptions[c.QMGR]).as_py(), _LEAST_WIDTH))


def read_topology(
    lake: TableSource, snapshot_ids: Sequence[str], keep: Materialize = as_it_is
) -> TopologyFrames:
    """Read the topology tables of the snapshots; tables that are not there have no rows.

    Args:
        lake: the lake.
        snapshot_ids: of the snapshots.
        keep: what to do with tables that several steps read.

    Few rows are held at hand (`materialize.rows_at_hand`). Of more, statuses are not kept but read
    where they are looked at: 5,000 queue managers that see one another have 9 million, and writing
    them down takes longer than reading them twice.

    Grain: as CONTRACT has it, one row per object, cluster and observer.
    """
    most = max_driver_rows(lake.spark)

    def read(name: str) -> DataFrame:
        few = lake.few_in_memory(name, c.SNAPSHOT_ID, snapshot_ids, most)
        if few is not None:
            return _at_hand(lake, name, few)
        rows = lake.read_or_empty(name, c.SNAPSHOT_ID, snapshot_ids).drop(*_UNUSED)
        rows = rows.fillna(FILLED[name])
        return rows if name == "channel_status" else keep(rows)

    frames = dict(zip(DEFAULTS, run_parallel(lake.spark, read, DEFAULTS), strict=True))
    return _with_shared_queues(TopologyFrames(**frames), keep)


def has_row(table: DataFrame, condition: Callable[[Callable[[str], Any]], Any]) -> bool:
    """Whether a row meets a condition; no query runs if the rows are at hand.

    Planning uses it to skip the steps for features that a snapshot does not have.

    Args:
        table: the rows.
        condition: builds the test from a function that returns a column, Spark's or Arrow's.
    """
    rows = rows_at_hand(table)
    if rows is None:
        return not table.where(condition(F.col)).isEmpty()
    return bool(rows.filter(condition(pc.field)).num_rows)


def group_members(queue_managers: DataFrame) -> DataFrame:
    """The members of queue-sharing groups: (snapshot_id, qsgname, qmgr). Source: SEMANTICS S4."""
    members = own_qmgrs(queue_managers).where(F.col(c.QSGNAME) != "")
    return members.select(c.SNAPSHOT_ID, c.QSGNAME, c.QMGR)


def _with_shared_queues(topology: TopologyFrames, keep: Materialize) -> TopologyFrames:
    """Copy each QSGDISP(SHARED) queue to the members of its group that do not define it (S4)."""
    queues, qmgrs = topology.queues, topology.queue_managers
    if not has_row(qmgrs, lambda col: col(c.QSGNAME) != "") or not has_row(
        queues, lambda col: col(c.QSGDISP) == v.SHARED
    ):
        return topology
    members = inline(group_members(qmgrs))
    everybodys = F.col(c.OBSERVER) == EVERYBODY
    own = queues.where(everybodys | (F.col(c.OBSERVER) == F.col(c.QMGR)))
    is_shared = (F.col(c.QSGDISP) == v.SHARED) & (F.col(c.QTYPE) == v.QueueType.QLOCAL.value)
    definer = F.min(c.QMGR).over(Window.partitionBy(c.SNAPSHOT_ID, c.QSGNAME, c.QUEUE))
    key = [c.SNAPSHOT_ID, c.QMGR, c.QUEUE]
    copies = (
        own.where(is_shared)
        .join(members, [c.SNAPSHOT_ID, c.QMGR])
        .withColumn("definer", definer)
        .where(F.col(c.QMGR) == F.col("definer"))
        .drop(c.QMGR)
        .join(members, [c.SNAPSHOT_ID, c.QSGNAME])
        .join(own.select(*key), key, "left_anti")
        .withColumn(c.OBSERVER, F.when(everybodys, EVERYBODY).otherwise(F.col(c.QMGR)))
    )
    every = queues.unionByName(copies.select(*queues.columns))
    return replace(topology, queues=keep(every) if rows_at_hand(queues) is None else inline(every))


def _at_hand(lake: TableSource, name: str, rows: pa.Table) -> DataFrame:
    """Rows of a topology table, with MQ's defaults in place of nulls."""
    schema, defaults = TABLES[name].schema, FILLED[name]
    columns = {x.name: rows[x.name] for x in schema if x.name not in _UNUSED}
    for x, default in defaults.items():
        columns[x] = pc.fill_null(columns[x], pa.scalar(default, columns[x].type))
    return frame_at_hand(lake.spark, pa.table(columns), StructType([schema[x] for x in columns]))


def viewers(senders: DataFrame, topology: TopologyFrames) -> DataFrame:
    """What there is to know about each sender once: clusters, sights, own attributes.

    Args:
        senders: (snapshot_id, viewer), distinct.
        topology: the tables.

    Grain: one row per (snapshot_id, viewer); senders without rows have the defaults (P1).
    """
    own_qmgr = own_rows(senders, topology.queue_managers, ()).drop(c.QMGR, c.OBSERVER)
    clusters = (
        own_rows(senders, topology.cluster_channels, (c.CHANNEL, c.CLUSTER))
        .where(F.col(c.CLUSTER) != "")
        .groupBy(*VIEW_KEY)
        .agg(F.collect_set(c.CLUSTER).alias(CLUSTERS))
    )
    frame = (
        senders.join(own_qmgr, list(VIEW_KEY), "left")
        .join(clusters, list(VIEW_KEY), "left")
        .fillna(DEFAULTS["queue_managers"])
        .withColumn(CLUSTERS, F.coalesce(CLUSTERS, F.array().cast("array<string>")))
    )
    for name, table in (
        (QUEUES_SEEN_BY, topology.queues),
        (CHANNELS_SEEN_BY, topology.cluster_channels),
        (TOPICS_SEEN_BY, topology.topics),
    ):
        frame = _with_sight(frame, table, name)
    return frame


def observers_of(qmgr: str, snapshot_id: str, topology: TopologyFrames) -> dict[str, str]:
    """Whose view of others' objects counts for a queue manager, by table: its own, or everybody's.

    Source: SEMANTICS S2.
    """
    tables = {
        "cluster_channels": topology.cluster_channels,
        "queues": topology.queues,
        "topics": topology.topics,
    }
    own = (
        table.where(
            (F.col(c.SNAPSHOT_ID) == snapshot_id)
            & (F.col(c.OBSERVER) == qmgr)
            & (F.col(c.QMGR) != qmgr)
        ).select(F.lit(name).alias(c.TABLE))
        for name, table in tables.items()
    )
    with_own_view = {row[0] for row in reduce(DataFrame.union, own).distinct().collect()}
    return {name: qmgr if name in with_own_view else EVERYBODY for name in tables}


def in_clusters(cluster: str) -> Column:
    """True where the column `cluster` names one of the viewer's clusters."""
    return F.array_contains(CLUSTERS, F.col(cluster))


def own_rows(senders: DataFrame, table: DataFrame, key: Sequence[str]) -> DataFrame:
    """The senders' own rows, from everybody's and their own view; their own where both have one.

    Grain: one row per (snapshot_id, viewer, *key). Source: SEMANTICS S2.
    """
    columns = [x for x in table.columns if x not in VIEW_KEY and x not in key]
    here = _of_owners(table, tuple(key))
    rows = table if here is None else here
    joined = senders.select(*VIEW_KEY).join(rows.withColumn(VIEWER, F.col(c.QMGR)), list(VIEW_KEY))
    if here is not None:
        return joined.select(*VIEW_KEY, *key, *columns)
    joined = joined.where(F.col(c.OBSERVER).isin(EVERYBODY) | (F.col(c.OBSERVER) == F.col(VIEWER)))
    best = F.max_by(F.struct(*columns), F.col(c.OBSERVER) != EVERYBODY)
    return joined.groupBy(*VIEW_KEY, *key).agg(best.alias("row")).select(*VIEW_KEY, *key, "row.*")


def own_qmgrs(queue_managers: DataFrame) -> DataFrame:
    """The attributes that each queue manager goes by itself.

    Grain: one row per (snapshot_id, qmgr), with the table's columns.
    """
    senders = queue_managers.select(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).distinct()
    return own_rows(senders, queue_managers, ()).drop(VIEWER)


def _of_owners(table: DataFrame, key: tuple[str, ...]) -> DataFrame | None:
    """The rows of a table that tell of their owners; None where they are not at hand.

    Grain: one row per (snapshot_id, qmgr, *key): the owner's own, else everybody's. None as well
    where that is there twice.
    """
    rows = rows_at_hand(table)
    if rows is None:
        return None
    cache: dict[tuple[str, ...], DataFrame | None] = vars(table).setdefault(_OWNERS, {})
    if key not in cache:
        owned = _owners_rows(rows, [c.SNAPSHOT_ID, c.QMGR, *key])
        cache[key] = (
            None if owned is None else frame_at_hand(table.sparkSession, owned, table.schema)
        )
    return cache[key]


def _owners_rows(rows: pa.Table, keys: Sequence[str]) -> pa.Table | None:
    """As `_of_owners`, by keys."""
    observer = rows[c.OBSERVER]
    everybodys = rows.filter(pc.equal(observer, EVERYBODY))
    own = rows.filter(pc.and_(pc.equal(observer, rows[c.QMGR]), pc.not_equal(observer, EVERYBODY)))
    if own.num_rows:
        numbered = everybodys.select(keys).append_column(
            _ROW, pa.array(np.arange(everybodys.num_rows))
        )
        left = numbered.join(own.select(keys), [*keys], join_type="left anti")[_ROW]
        everybodys = everybodys.take(left.sort())
    owned = pa.concat_tables([everybodys, own])
    is_whole = not any(owned[x].null_count for x in keys)
    differ = owned.group_by([*keys]).aggregate([]).num_rows == owned.num_rows
    return owned if is_whole and differ else None


def has_own_views(table: DataFrame) -> bool:
    """Whether a topology table may have rows of another view than everybody's."""
    rows = rows_at_hand(table)
    return rows is None or pc.unique(rows[c.OBSERVER]).to_pylist() not in ([], [EVERYBODY])


def with_limit(rows: DataFrame, queue_managers: DataFrame) -> DataFrame:
    """Rows and the CLWLMRUC of the queue manager that puts.

    Args:
        rows: with snapshot_id and qmgr.
        queue_managers: rows of the table.

    Grain: one row per row, with `clwlmruc`.
    """
    senders = rows.select(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).distinct()
    own = own_rows(senders, queue_managers, ()).select(
        c.SNAPSHOT_ID, F.col(VIEWER).alias(c.QMGR), c.CLWLMRUC
    )
    known = F.coalesce(c.CLWLMRUC, F.lit(v.DEFAULT_MRUC))
    return rows.join(own, [c.SNAPSHOT_ID, c.QMGR], "left").withColumn(c.CLWLMRUC, known)


def others_rows(
    looking: DataFrame, table: DataFrame, seen_by: str, also: Sequence[str] = ()
) -> DataFrame:
    """The rows of other queue managers' objects that each viewer sees.

    Args:
        looking: rows with snapshot_id, viewer and the column `seen_by` of `viewers`; may carry
            more columns, which stay.
        table: a topology table with an observer, or a selection of one.
        seen_by: which sight: the observer whose rows the viewer sees in this table.
        also: more columns of `looking` that the table's rows must agree with.

    Grain: one row per (row of `looking`, row of the table). Source: SEMANTICS S2.
    """
    seen = table.withColumnRenamed(c.OBSERVER, seen_by)
    joined = looking.join(seen, [c.SNAPSHOT_ID, seen_by, *also])
    return joined.where(F.col(VIEWER) != F.col(c.QMGR))


def _with_sight(senders: DataFrame, table: DataFrame, name: str) -> DataFrame:
    """Add column `name`: the viewer where it has rows of others' objects there, else everybody."""
    if not has_own_views(table):
        return senders.withColumn(name, F.lit(EVERYBODY))
    having_own = (
        table.where(F.col(c.OBSERVER) != F.col(c.QMGR))
        .select(c.SNAPSHOT_ID, F.col(c.OBSERVER).alias(VIEWER), F.col(c.OBSERVER).alias(name))
        .distinct()
    )
    return senders.join(having_own, list(VIEW_KEY), "left").fillna({name: EVERYBODY})


# MERGED first_opens:
# What a queue manager asks for at a first open: names that its own view lacks.
#
# Source: SEMANTICS S2a, P35 to P37.


QUEUES_FULL_IN: Final = "queues_full_in"
CHANNELS_FULL_IN: Final = "channels_full_in"
QUEUES_SIGHT: Final = (QUEUES_SEEN_BY, QUEUES_FULL_IN)
CHANNELS_SIGHT: Final = (CHANNELS_SEEN_BY, CHANNELS_FULL_IN)
_REPOSITORIES: Final = "repositories"
_WHOLE: Final = "whole_tables"
_LOOKED_UP: Final = (
    ("queues", QUEUES_SEEN_BY, QUEUES_FULL_IN),
    ("cluster_channels", CHANNELS_SEEN_BY, CHANNELS_FULL_IN),
)


def with_first_opens(
    known: DataFrame, topology: TopologyFrames, edition: Edition, senders: DataFrame | None = None
) -> DataFrame:
    """Add whether the senders ask for queues and queue managers that their own view lacks.

    Args:
        known: `viewers`.
        topology: the tables.
        edition: in the first one nobody asks.
        senders: the senders' (snapshot_id, viewer), where these are simpler to have than `known`.

    Grain: as `known`, with the arrays `queues_full_in` and `channels_full_in`: clusters that the
    sender has the whole of, for it is a full repository; null where it does not ask at all.
    """
    if edition == Edition.FIRST or not (
        has_own_views(topology.queues) or has_own_views(topology.cluster_channels)
    ):
        nobody = F.lit(None).cast("array<string>")
        return known.withColumns({QUEUES_FULL_IN: nobody, CHANNELS_FULL_IN: nobody})
    repositories = (
        own_rows(
            known if senders is None else senders, topology.cluster_channels, (c.CHANNEL, c.CLUSTER)
        )
        .where(F.col(c.QMTYPE) == QmType.REPOS.value)
        .groupBy(*VIEW_KEY)
        .agg(F.collect_set(c.CLUSTER).alias(_REPOSITORIES))
    )
    views = topology.views.where(F.col(c.WHOLE)).withColumnRenamed(c.OBSERVER, VIEWER)
    whole = views.groupBy(*VIEW_KEY).agg(F.collect_set(c.TABLE).alias(_WHOLE))
    frame = known.join(repositories, list(VIEW_KEY), "left").join(whole, list(VIEW_KEY), "left")
    nowhere = F.array().cast("array<string>")
    for table, seen_by, name in _LOOKED_UP:
        is_whole = F.array_contains(_WHOLE, F.lit(table))
        full_in = F.when(is_whole, F.coalesce(_REPOSITORIES, nowhere)).otherwise(nowhere)
        frame = frame.withColumn(name, F.when(F.col(seen_by) != EVERYBODY, full_in))
    return frame.drop(_REPOSITORIES, _WHOLE)


def without_asking(known: DataFrame) -> DataFrame:
    """`with_first_opens` without its columns, where the rows are at hand and nobody asks."""
    rows = rows_at_hand(known)
    full = [QUEUES_FULL_IN, CHANNELS_FULL_IN]
    if rows is None or any(rows[x].null_count < rows.num_rows for x in full):
        return known
    schema = StructType([x for x in known.schema if x.name not in full])
    return frame_from_arrow(known.sparkSession, rows.drop_columns(full), schema)


def sight_of(known: DataFrame, sight: Sequence[str]) -> tuple[str, ...]:
    """The columns of a sight that `without_asking` has left.

    Args:
        known: it.
        sight: QUEUES_SIGHT or CHANNELS_SIGHT.
    """
    return tuple(x for x in sight if x in known.columns)


def repositories_asked(qmgr: str, snapshot_id: str, topology: TopologyFrames) -> list[str]:
    """The full repositories that a queue manager asks: those of its clusters, by name.

    Args:
        qmgr: the queue manager that asks; it is none of them.
        snapshot_id: of the topology.
        topology: the tables.
    """
    defined = topology.cluster_channels.where(
        (F.col(c.SNAPSHOT_ID) == snapshot_id) & F.col(c.OBSERVER).isin(EVERYBODY, qmgr)
    )
    its_own = defined.where((F.col(c.QMGR) == qmgr) & (F.col(c.CLUSTER) != ""))
    full = defined.where((F.col(c.QMTYPE) == QmType.REPOS.value) & (F.col(c.QMGR) != qmgr))
    repositories = full.join(its_own.select(c.CLUSTER).distinct(), c.CLUSTER, "left_semi")
    return sorted(row[c.QMGR] for row in repositories.select(c.QMGR).distinct().collect())


def clusters_held(qmgr: str, snapshot_id: str, topology: TopologyFrames) -> set[str]:
    """The clusters that a queue manager is a full repository of, by its own definitions."""
    own = topology.cluster_channels.where(
        (F.col(c.SNAPSHOT_ID) == snapshot_id)
        & (F.col(c.QMGR) == qmgr)
        & F.col(c.OBSERVER).isin(EVERYBODY, qmgr)
        & (F.col(c.QMTYPE) == QmType.REPOS.value)
    )
    return {row[c.CLUSTER] for row in own.select(c.CLUSTER).distinct().collect()}


def partly_shown(
    qmgr: str, snapshot_id: str, topology: TopologyFrames, view: Mapping[str, str]
) -> tuple[str, ...]:
    """The tables of which a full repository's own view counts here, and is not whole.

    Args:
        qmgr: the queue manager.
        snapshot_id: of the topology.
        topology: the tables.
        view: `views.observers_of` of the queue manager.
    """
    own = [table for table, observer in view.items() if observer == qmgr]
    if not own or not clusters_held(qmgr, snapshot_id, topology):
        return ()
    whole = topology.views.where(
        (F.col(c.SNAPSHOT_ID) == snapshot_id) & (F.col(c.OBSERVER) == qmgr) & F.col(c.WHOLE)
    )
    known = {row[c.TABLE] for row in whole.select(c.TABLE).collect()}
    return tuple(x for x in own if x not in known)


def others_asked(
    looking: DataFrame, table: DataFrame, sight: Sequence[str], by: tuple[str, tuple[str, ...]]
) -> DataFrame:
    """As `others_rows`, and what everybody's view has of a name that the viewer's own lacks.

    Args:
        looking: rows with snapshot_id, viewer and the columns of `sight`; may carry more.
        table: queues or cluster_channels, or a selection of one.
        sight: `sight_of`: whose rows the viewer sees, and where it is full, if anybody asks.
        by: the table's column with the names that are asked for; and the columns of `looking`
            that its rows must agree with, () = all names are.

    Grain: one row per (row of `looking`, row of the table), with `first_open`: whether the row
    counts by a first open.
    """
    (seen_by, *asks), (name, also) = sight, by
    seen = others_rows(looking.drop(*asks), table, seen_by, also)
    seen = seen.withColumn(c.FIRST_OPEN, F.lit(False))
    if not asks:
        return seen
    (full_in,) = asks
    asking = looking.where(F.col(full_in).isNotNull()).withColumn(seen_by, F.lit(EVERYBODY))
    known = table.where(F.col(c.OBSERVER) != F.col(c.QMGR)).select(
        c.SNAPSHOT_ID, F.col(c.OBSERVER).alias(VIEWER), name
    )
    looked_up = (
        others_rows(asking, table, seen_by, also)
        .where(~F.array_contains(full_in, F.col(c.CLUSTER)))
        .drop(full_in)
        .join(known, [*VIEW_KEY, name], "left_anti")
    )
    return seen.unionByName(looked_up.withColumn(c.FIRST_OPEN, F.lit(True)))


# MERGED channels:
# The CLUSRCVRs that a queue manager sees, and their status.
#
# Source: SEMANTICS 1 (S2, S2a), 3, P8.


_CHANNEL_COLUMNS: Final = (
    c.CHANNEL,
    c.CLUSTER,
    c.CLWLRANK,
    c.CLWLPRTY,
    c.CLWLWGHT,
    c.NETPRTY,
    c.SUSPENDED,
)


def channels_in_view(
    known: DataFrame, topology: TopologyFrames, ends: DataFrame | None = None
) -> DataFrame:
    """Every CLUSRCVR that each viewer sees, its own included, whatever the cluster.

    Args:
        known: `viewers`.
        topology: the tables.
        ends: (snapshot_id, viewer, qmgr), distinct: only the channels of these queue managers.

    Grain: one row per (snapshot_id, viewer, qmgr, channel, cluster), with `clusters`, and
    `suspended` true where any row of the queue manager for the cluster is (P8).
    """
    looking, also = _looking(known, (CHANNELS_SEEN_BY,), ends)
    others = others_rows(looking, topology.cluster_channels, CHANNELS_SEEN_BY, also)
    return _in_view(others, _own_channels(known, topology, ends), _CHANNEL_COLUMNS, topology)


def channels_asked(
    known: DataFrame, topology: TopologyFrames, ends: DataFrame | None = None
) -> DataFrame:
    """As `channels_in_view`, and those that a first open brings.

    Args:
        known: `with_first_opens`.
        topology: the tables.
        ends: as of `channels_in_view`.

    Grain: as `channels_in_view`, with `first_open`: whether the row counts by a first open.
    """
    sight = sight_of(known, CHANNELS_SIGHT)
    looking, also = _looking(known, sight, ends)
    others = others_asked(looking, topology.cluster_channels, sight, (c.QMGR, also))
    mine = _own_channels(known, topology, ends).withColumn(c.FIRST_OPEN, F.lit(False))
    return _in_view(others, mine, (*_CHANNEL_COLUMNS, c.FIRST_OPEN), topology)


def _looking(
    known: DataFrame, sight: Sequence[str], ends: DataFrame | None
) -> tuple[DataFrame, tuple[str, ...]]:
    """Who looks for channels, with these columns; and by what, where it is for some of them."""
    looking = known.select(*VIEW_KEY, CLUSTERS, *sight)
    if ends is None:
        return looking, ()
    return ends.join(F.broadcast(looking), list(VIEW_KEY)), (c.QMGR,)


def _own_channels(known: DataFrame, topology: TopologyFrames, ends: DataFrame | None) -> DataFrame:
    """The viewers' own."""
    mine = own_rows(known, topology.cluster_channels, (c.CHANNEL, c.CLUSTER)).join(
        known.select(*VIEW_KEY, CLUSTERS), list(VIEW_KEY)
    )
    return mine if ends is None else mine.join(ends, [*VIEW_KEY, c.QMGR], "left_semi")


def _in_view(
    others: DataFrame, mine: DataFrame, columns: Sequence[str], topology: TopologyFrames
) -> DataFrame:
    """Channels of others and own ones together; one that is suspended suspends all (P8)."""
    names = (*VIEW_KEY, CLUSTERS, c.QMGR, *columns)
    together = others.select(*names).union(mine.select(*names))
    if alike(topology.cluster_channels, [c.SUSPENDED], [c.SNAPSHOT_ID, c.QMGR, c.CLUSTER]):
        return together
    of_cluster = Window.partitionBy(*VIEW_KEY, c.QMGR, c.CLUSTER)
    return together.withColumn(c.SUSPENDED, F.max(c.SUSPENDED).over(of_cluster))


def with_channel_status(
    channels: DataFrame, topology: TopologyFrames, ends: DataFrame | None = None
) -> DataFrame:
    """Add `status` and `status_tier` as the viewer sees them.

    Args:
        channels: `channels_in_view`.
        topology: the tables.
        ends: those that `channels` is of; status is not looked at for others.

    A remote channel has the status of the viewer's CLUSSDR of its name to the queue manager, a
    local one the best status of the CLUSRCVR's instances; none is INACTIVE.

    Grain: as `channels`, which has viewer, qmgr and channel. Source: SEMANTICS 3.
    """
    is_sender = F.col(c.CHLTYPE) == v.ChannelType.CLUSSDR.value
    instances = topology.channel_status.where(
        ~is_sender | (F.col(c.REMOTE_QMGR) != F.col(c.QMGR))
    ).select(*status_ends(), c.CHANNEL, c.STATUS)
    if ends is not None:
        instances = instances.join(ends, [*VIEW_KEY, c.QMGR], "left_semi")
    tiered = instances.withColumn(c.STATUS_TIER, status_tier(F.col(c.STATUS)))
    seen = tiered.groupBy(*VIEW_KEY, c.QMGR, c.CHANNEL).agg(
        F.min(c.STATUS_TIER).alias(c.STATUS_TIER),
        # In one text: for structs Sail reserves many times the memory that they take.
        F.min_by(c.STATUS, F.concat_ws("", c.STATUS_TIER, c.STATUS)).alias(c.STATUS),
    )
    return channels.join(seen, [*VIEW_KEY, c.QMGR, c.CHANNEL], "left").fillna(
        {c.STATUS: v.DEFAULT_STATUS, c.STATUS_TIER: v.STATUS_TIERS[v.DEFAULT_STATUS]}
    )


def status_ends() -> list[Column]:
    """(snapshot_id, viewer, qmgr) of a row of channel_status: whose channel `viewer` sees so."""
    is_sender = F.col(c.CHLTYPE) == v.ChannelType.CLUSSDR.value
    to = F.when(is_sender, F.col(c.REMOTE_QMGR)).otherwise(F.col(c.QMGR))
    return [F.col(c.SNAPSHOT_ID), F.col(c.QMGR).alias(VIEWER), to.alias(c.QMGR)]


def status_tier(status: Column) -> Column:
    """The tier of a channel status, 1 = best. Source: SEMANTICS 3."""
    pairs = [F.lit(x) for pair in v.STATUS_TIERS.items() for x in pair]
    return F.coalesce(F.create_map(*pairs)[status], F.lit(max(v.STATUS_TIERS.values())))


# MERGED queue_managers:
# Which queue managers are in a snapshot.


class UnknownQueueManagerError(InputError):
    """The snapshot has no queue manager of that name."""


def defined_qmgrs(topology: TopologyFrames) -> DataFrame:
    """The queue managers whose own definitions are known, and not only what others see of them.

    Grain: one row per (snapshot_id, qmgr).
    """
    own = F.col(c.OBSERVER).isin(EVERYBODY) | (F.col(c.OBSERVER) == F.col(c.QMGR))
    rows = (table.where(own).select(c.SNAPSHOT_ID, c.QMGR) for table in _owned(topology))
    return reduce(DataFrame.union, rows).distinct()


def names_defined(topology: TopologyFrames) -> frozenset[str]:
    """The names of `defined_qmgrs`, of a topology of one snapshot."""
    return frozenset(str(row[c.QMGR]) for row in defined_qmgrs(topology).collect())


def is_defined(qmgr: str, snapshot_id: str, topology: TopologyFrames) -> bool:
    """Whether a snapshot has any row that is about the queue manager's own."""
    own = (F.col(c.QMGR) == qmgr) & (F.col(c.SNAPSHOT_ID) == snapshot_id)
    rows = (table.where(own).select(c.QMGR).limit(1) for table in _owned(topology))
    return not reduce(DataFrame.union, rows).isEmpty()


def _owned(topology: TopologyFrames) -> tuple[DataFrame, ...]:
    return topology.queue_managers, topology.cluster_channels, topology.queues


def check_qmgr(qmgr: str, known: frozenset[str], snapshot_id: str) -> None:
    """Refuse a queue manager that the snapshot does not define.

    Raises:
        UnknownQueueManagerError: it does not; the message names a few that it does.
    """
    if qmgr in known:
        return
    raise UnknownQueueManagerError(
        f"no queue manager '{qmgr}' in snapshot {snapshot_id} (names are case-sensitive); "
        f"available: {near_names(qmgr, sorted(known)) or 'none'}"
    )
