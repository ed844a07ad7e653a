"""Decide whether a new snapshot resets a queue manager's balancing history."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import reduce
from itertools import pairwise
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.snapshots.comparison import Comparison
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import (
    EVERYBODY,
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    channels_in_view,
    in_clusters,
    status_ends,
    status_tier,
    viewers,
    with_channel_status,
)
from clwl_spark.spark.frames import frame_from_rows, is_known_empty
from clwl_spark.spark.materialize import Materialize, broadcast_if_small
from clwl_spark.tables import SNAPSHOT_RESETS
from clwl_spark.tables import columns as c

# MERGED neighbour_deltas:
# The rows in which neighbouring snapshots differ, and whose view of whom they touch.
#
# What is worked out per snapshot need only be worked out anew where these rows lead. Too much may
# be touched, never too little.
#
# Source: SEMANTICS 1 (S2, S3), 3: what a queue manager sees of itself and of others.


PAIR: Final = (c.SNAPSHOT_ID, c.PREVIOUS_ID)
_OF: Final = "of"


def pair_rows(spark: SparkSession, pairs: Collection[tuple[str, ...]]) -> DataFrame:
    """Pairs of neighbouring snapshots, (snapshot_id, previous_id), as `Differences` takes them."""
    return frame_from_rows(spark, sorted(pairs), ", ".join(f"{x} string" for x in PAIR))


class Differences:
    """What differs between the two snapshots of each pair, under the later one's id."""

    def __init__(self, pairs: DataFrame, topology: TopologyFrames, keep: Materialize) -> None:
        """Compare snapshots, each table when it is asked for.

        Args:
            pairs: neighbouring snapshots, (snapshot_id, previous_id); both are in `topology`.
            topology: the tables.
            keep: what to do with the rows that differ.
        """
        self.pairs = pairs
        self.topology = topology
        self._materialize = keep
        self._rows: dict[str, DataFrame] = {}

    def rows(self, table: str) -> DataFrame:
        """The rows of a topology table that only one snapshot of a pair has.

        Grain: one row per (later snapshot_id, distinct row of the table).
        """
        if table not in self._rows:
            self._rows[table] = self._materialize(self._differing(getattr(self.topology, table)))
        return self._rows[table]

    def in_pairs(self, table: DataFrame) -> DataFrame:
        """The rows of both snapshots of each pair: (snapshot_id, previous_id, of, ...).

        Grain: one row per (pair, row of the table); `of` is the snapshot that the row is from.
        """
        both = self.pairs.select(*PAIR, F.explode(F.array(*PAIR)).alias(_OF))
        return table.withColumnRenamed(c.SNAPSHOT_ID, _OF).join(F.broadcast(both), _OF)

    def viewers(self, *tables: str) -> DataFrame:
        """The queue managers whose own rows of these tables, or own view of others', differ.

        Grain: one row per (snapshot_id, viewer).
        """
        own = [self.owners(x) for x in tables if x in ("queue_managers", "cluster_channels")]
        seen = [
            self.rows(x)
            .where(F.col(c.OBSERVER) != EVERYBODY)
            .select(c.SNAPSHOT_ID, F.col(c.OBSERVER).alias(VIEWER))
            for x in tables
        ]
        return reduce(DataFrame.union, [*own, *seen]).distinct()

    def owners(self, table: str) -> DataFrame:
        """(snapshot_id, viewer) that own a row of the table that differs, distinct."""
        return self.rows(table).select(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).distinct()

    def _differing(self, table: DataFrame) -> DataFrame:
        content = [x for x in table.columns if x != c.SNAPSHOT_ID]
        is_later = F.col(_OF) == F.col(c.SNAPSHOT_ID)
        rows = Comparison([*PAIR, *content], {}).paired_within(self.in_pairs(table), is_later, ())
        return rows.select(c.SNAPSHOT_ID, *content)


# MERGED history_resets:
# What a new snapshot changes for a queue manager's history: is it reset.
#
# Source: SEMANTICS C1, P20 (IBM's algorithm page, the paragraph on historic data).


_KEY = (c.SNAPSHOT_ID, VIEWER, c.QMGR, c.CHANNEL, c.CLUSTER)
_COMPARED = (c.CLWLRANK, c.CLWLPRTY, c.CLWLWGHT, c.NETPRTY)
AVAILABLE = 1


def resets(wanted: DataFrame, differences: Differences, keep: Materialize) -> DataFrame:
    """Whether each queue manager's history is reset from one valid snapshot to the next.

    Args:
        wanted: (viewer, snapshot_id, previous_id), distinct.
        differences: between the snapshots of these pairs.
        keep: what to do with frames that several steps read.

    Only channels that differ, or were not available, are looked at: others reset nothing.

    Grain: one row per row of `wanted`, columns qmgr, snapshot_id, previous_id, is_reset.
    """
    topology = differences.topology
    touched = keep(_ends(wanted, differences))
    if is_known_empty(touched):
        return wanted.select(F.col(VIEWER).alias(c.QMGR), *PAIR, F.lit(False).alias(c.IS_RESET))
    two = F.explode(F.array(*PAIR)).alias(c.SNAPSHOT_ID)
    ends = broadcast_if_small(touched.select(VIEWER, c.QMGR, two).distinct(), keep)
    known = keep(viewers(ends.select(*VIEW_KEY).distinct(), topology))
    in_view = channels_in_view(known, topology, ends).where(in_clusters(c.CLUSTER))
    with_status = with_channel_status(in_view, topology, ends)
    seen = keep(with_status.select(*_KEY, *_COMPARED, c.STATUS_TIER))
    before = seen.select(
        F.col(c.SNAPSHOT_ID).alias(c.PREVIOUS_ID),
        *_KEY[1:],
        F.struct(*_COMPARED).alias("before"),
        F.col(c.STATUS_TIER).alias("tier_before"),
    )
    changed = (
        F.col("before").isNull()
        | (F.col("tier_before") != AVAILABLE)
        | (F.col("before") != F.struct(*_COMPARED))
    )
    resetting = (
        touched.join(seen.where(F.col(c.STATUS_TIER) == AVAILABLE), [*VIEW_KEY, c.QMGR])
        .join(before, [VIEWER, c.PREVIOUS_ID, *_KEY[2:]], "left")
        .where(changed)
        .select(VIEWER, c.SNAPSHOT_ID, c.PREVIOUS_ID, F.lit(True).alias(c.IS_RESET))
        .distinct()
    )
    return (
        wanted.join(resetting, [VIEWER, c.SNAPSHOT_ID, c.PREVIOUS_ID], "left")
        .fillna({c.IS_RESET: False})
        .withColumnRenamed(VIEWER, c.QMGR)
        .select(c.QMGR, c.SNAPSHOT_ID, c.PREVIOUS_ID, c.IS_RESET)
    )


def available_channels(
    senders: DataFrame, topology: TopologyFrames, keep: Materialize
) -> DataFrame:
    """Hash each channel that is available to a sender, with the attributes that `resets` compares.

    A snapshot resets the history exactly if it has a hash that the previous one lacks.

    Grain: one row per (snapshot_id, viewer) of `senders` that has such channels, with `hashes`.
    """
    in_view = channels_in_view(keep(viewers(senders, topology)), topology)
    seen = with_channel_status(in_view.where(in_clusters(c.CLUSTER)), topology)
    # As text, because engines may hash numbers of different types differently.
    text = F.concat_ws(" ", *(F.col(x).cast("string") for x in (*_KEY[2:], *_COMPARED)))
    available = seen.where(F.col(c.STATUS_TIER) == AVAILABLE)
    return available.groupBy(*VIEW_KEY).agg(F.collect_list(F.xxhash64(text)).alias("hashes"))


def _ends(wanted: DataFrame, differences: Differences) -> DataFrame:
    """The queue managers whose channels may reset a viewer's history.

    Of channels that differ, those of clusters that the viewer is in: in a lake of many clusters
    most queue managers never meet.

    Grain: one row per (viewer, snapshot_id, previous_id, qmgr).
    """
    topology = differences.topology
    statuses = topology.channel_status.where(status_tier(F.col(c.STATUS)) != AVAILABLE)
    unavailable = statuses.select(*status_ends()).withColumnRenamed(c.SNAPSHOT_ID, c.PREVIOUS_ID)
    in_cluster = (c.SNAPSHOT_ID, c.CLUSTER, c.QMGR)
    members = topology.cluster_channels.select(*in_cluster).distinct()
    viewing = wanted.join(members.withColumnRenamed(c.QMGR, VIEWER), list(VIEW_KEY))
    differing = differences.rows("cluster_channels").select(*in_cluster).distinct()
    # Whose own clusters or view differ, may see other queue managers than before.
    altered = viewing.join(differences.viewers("cluster_channels"), list(VIEW_KEY), "left_semi")
    frames = [
        wanted.join(unavailable, [VIEWER, c.PREVIOUS_ID]),
        viewing.join(differing, [c.SNAPSHOT_ID, c.CLUSTER]),
        altered.join(members, [c.SNAPSHOT_ID, c.CLUSTER]),
    ]
    rows = (frame.select(VIEWER, *PAIR, c.QMGR) for frame in frames)
    return reduce(DataFrame.union, rows).distinct()


def neighbours(snapshots: Sequence[str]) -> list[tuple[str, str]]:
    """(snapshot, the valid one before it), for snapshots in order of validity."""
    return [(later, earlier) for earlier, later in pairwise(snapshots)]


# MERGED resets:
# Which snapshots reset a queue manager's history, according to the table `snapshot_resets`.
#
# The table has a row per sender and snapshot, so it is searched with Arrow and not row by row.
#
# Source: SEMANTICS C1.


_POSITION: Final = "position"
Pair = tuple[str, str]
"""A snapshot and the valid one before it."""


def resets_among(source: TableSource, neighbours: Iterable[Pair]) -> Mapping[str, Sequence[str]]:
    """Return by queue manager the snapshots that reset its history, among some pairs."""
    rows = source.in_memory(SNAPSHOT_RESETS.name)
    rows = _among(rows.filter(rows[c.IS_RESET]), [*neighbours])
    lists = rows.group_by(c.QMGR, use_threads=False).aggregate([(c.SNAPSHOT_ID, "distinct")])
    names = lists[f"{c.SNAPSHOT_ID}_distinct"]
    return dict(zip(lists[c.QMGR].to_pylist(), names.to_pylist(), strict=True))


def unrecorded(
    source: TableSource, neighbours: Sequence[Pair], reached: Mapping[str, int]
) -> list[tuple[str, str, str]]:
    """Return the (queue manager, snapshot, previous snapshot) that have no row yet, in order.

    Args:
        source: the source.
        neighbours: pairs of snapshots, in order.
        reached: by queue manager, how many of the first pairs it needs.
    """
    qmgrs = sorted(x for x, count in reached.items() if count)
    if not qmgrs:
        return []
    rows = _among(source.in_memory(SNAPSHOT_RESETS.name, c.QMGR, qmgrs), neighbours)
    sender = pc.index_in(rows[c.QMGR], pa.array(qmgrs, pa.string())).to_numpy()
    is_missing = np.arange(len(neighbours)) < np.array([[reached[x]] for x in qmgrs])
    is_missing[sender, rows[_POSITION].to_numpy()] = False
    return [(qmgrs[x], *neighbours[y]) for x, y in np.argwhere(is_missing).tolist()]


def recorded(source: TableSource, snapshot_ids: Iterable[str]) -> set[tuple[str, str, str]]:
    """Return the (queue manager, snapshot, previous snapshot) of these snapshots' rows."""
    rows = source.in_memory(SNAPSHOT_RESETS.name, c.SNAPSHOT_ID, sorted(set(snapshot_ids)))
    columns = (rows[x].to_pylist() for x in (c.QMGR, c.SNAPSHOT_ID, c.PREVIOUS_ID))
    return set(zip(*columns, strict=True))


def _among(rows: pa.Table, pairs: Sequence[Pair]) -> pa.Table:
    """Keep the rows of some pairs, and add each pair's place. Pairs differ in their snapshot."""
    later, earlier = (pa.array([x[side] for x in pairs], pa.string()) for side in (0, 1))
    place = pc.index_in(rows[c.SNAPSHOT_ID], later)
    is_pair = pc.equal(rows[c.PREVIOUS_ID], earlier.take(place))
    return rows.append_column(_POSITION, place).filter(is_pair)
