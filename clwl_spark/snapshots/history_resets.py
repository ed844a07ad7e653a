"""Decide whether a new snapshot resets a sender's balancing history, and look up stored decisions.

Only the senders and channels that a changed row may affect are examined. The table
`snapshot_resets` has a row per sender and snapshot, so it is searched with Arrow, not row by row.

Source: SEMANTICS 1 (S2, S3), 3, C1, P20 (IBM's algorithm page, the paragraph on historic data).
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import reduce
from itertools import pairwise
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.mq.text.lists import among, other_than
from clwl_spark.rows import without_empty
from clwl_spark.snapshots.comparison import RowComparison
from clwl_spark.snapshots.table_source import TableSource, column_tuples
from clwl_spark.snapshots.views import (
    DEFAULT_OBSERVER,
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    channels_in_view,
    describe_viewers,
    in_clusters,
    status_key_columns,
    status_tier,
    with_channel_status,
)
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows, is_known_empty
from clwl_spark.spark.materialize import Materialize, broadcast_if_small
from clwl_spark.tables import SNAPSHOT_RESETS
from clwl_spark.tables import columns as c

PAIR: Final = (c.SNAPSHOT_ID, c.PREVIOUS_ID)
_FROM_SNAPSHOT: Final = "of"


def pair_rows(spark: SparkSession, pairs: Collection[tuple[str, ...]]) -> DataFrame:
    """Build a DataFrame of (snapshot_id, previous_id) from pairs of consecutive snapshots."""
    return frame_from_rows(spark, sorted(pairs), ", ".join(f"{column} string" for column in PAIR))


class SnapshotDifferences:
    """The rows in which pairs of consecutive snapshots differ, under the later snapshot's ID."""

    def __init__(
        self, pairs: DataFrame, topology: TopologyFrames, materialize: Materialize
    ) -> None:
        """Compare the `pair_rows` lazily, table by table. `topology` has all their snapshots."""
        self.pairs = pairs
        self.topology = topology
        self._materialize = materialize
        self._rows: dict[str, DataFrame] = {}

    def rows(self, table: str) -> DataFrame:
        if table not in self._rows:
            rows: DataFrame = getattr(self.topology, table)
            content = other_than(rows.columns, c.SNAPSHOT_ID)
            is_later = F.col(_FROM_SNAPSHOT) == F.col(c.SNAPSHOT_ID)
            # All columns are part of the key, so an altered row is one removal and one addition.
            comparison = RowComparison(keys=[*PAIR, *content], columns={})
            changed = comparison.paired_within(self.join_with_pairs(rows), is_later, kept=())
            self._rows[table] = self._materialize(changed.select(c.SNAPSHOT_ID, *content))
        return self._rows[table]

    def join_with_pairs(self, table: DataFrame) -> DataFrame:
        """Repeat each row for every (snapshot, previous snapshot) pair that includes its snapshot.

        The row's own snapshot_id moves to the column `of`.
        """
        both = self.pairs.select(*PAIR, F.explode(F.array(*PAIR)).alias(_FROM_SNAPSHOT))
        rows = table.withColumnRenamed(c.SNAPSHOT_ID, _FROM_SNAPSHOT)
        return rows.join(broadcast(both), _FROM_SNAPSHOT)

    def viewers(self, *tables: str) -> DataFrame:
        """List the queue managers whose view of `tables` changed since the previous snapshot."""
        # A queue manager's own attributes and channels decide what it sees, and so does its cache.
        owners = map(self.owners, among(tables, ("queue_managers", "cluster_channels")))
        observers = [
            self.rows(table)
            .where(F.col(c.OBSERVER) != DEFAULT_OBSERVER)
            .select(c.SNAPSHOT_ID, F.col(c.OBSERVER).alias(VIEWER))
            for table in tables
        ]
        return reduce(DataFrame.union, [*owners, *observers]).distinct()

    def owners(self, table: str) -> DataFrame:
        """List the queue managers whose objects in a table changed since the previous snapshot."""
        return self.rows(table).select(c.SNAPSHOT_ID, F.col(c.QMGR).alias(VIEWER)).distinct()


_CHANNEL_KEY: Final = (c.QMGR, c.CHANNEL, c.CLUSTER)
_WORKLOAD: Final = (c.CLWLRANK, c.CLWLPRTY, c.CLWLWGHT, c.NETPRTY)
AVAILABLE_TIER: Final = 1


def find_resets(
    pairs: DataFrame, differences: SnapshotDifferences, materialize: Materialize
) -> DataFrame:
    """Decide for each sender and snapshot whether its workload balancing history is reset.

    Only channels that changed or were unavailable are examined, because others reset nothing.

    Grain: one row per row of `pairs`: qmgr, snapshot_id, previous_id, is_reset.
    """
    affected = materialize(_affected_targets(pairs, differences))
    if is_known_empty(affected):
        return pairs.select(F.col(VIEWER).alias(c.QMGR), *PAIR, F.lit(False).alias(c.IS_RESET))

    # The channels to these targets that each sender sees, before and after.
    topology = differences.topology
    either_snapshot = F.explode(F.array(*PAIR)).alias(c.SNAPSHOT_ID)
    targets = affected.select(VIEWER, c.QMGR, either_snapshot).distinct()
    targets = broadcast_if_small(targets, materialize)
    senders = materialize(describe_viewers(targets.select(*VIEW_KEY).distinct(), topology))
    in_view = channels_in_view(senders, topology, targets).where(in_clusters(c.CLUSTER))
    with_status = with_channel_status(in_view, topology, targets)
    channels = materialize(with_status.select(*VIEW_KEY, *_CHANNEL_KEY, *_WORKLOAD, c.STATUS_TIER))
    return (
        pairs.join(_resetting_pairs(affected, channels), [VIEWER, *PAIR], "left")
        .fillna({c.IS_RESET: False})
        .withColumnRenamed(VIEWER, c.QMGR)
        .select(c.QMGR, *PAIR, c.IS_RESET)
    )


def _resetting_pairs(affected: DataFrame, channels: DataFrame) -> DataFrame:
    """Find where an available channel is new, was unavailable, or has other workload attributes.

    Grain: one row per such (viewer, snapshot_id, previous_id), with `is_reset`.
    """
    before = channels.select(
        F.col(c.SNAPSHOT_ID).alias(c.PREVIOUS_ID),
        VIEWER,
        *_CHANNEL_KEY,
        F.struct(*_WORKLOAD).alias("workload_before"),
        F.col(c.STATUS_TIER).alias("tier_before"),
    )
    available = channels.where(F.col(c.STATUS_TIER) == AVAILABLE_TIER)
    is_new = F.col("workload_before").isNull()
    was_unavailable = F.col("tier_before") != AVAILABLE_TIER
    is_altered = F.col("workload_before") != F.struct(*_WORKLOAD)
    return (
        affected.join(available, [*VIEW_KEY, c.QMGR])
        .join(before, [VIEWER, c.PREVIOUS_ID, *_CHANNEL_KEY], "left")
        .where(is_new | was_unavailable | is_altered)
        .select(VIEWER, *PAIR, F.lit(True).alias(c.IS_RESET))
        .distinct()
    )


def available_channels(
    senders: DataFrame, topology: TopologyFrames, materialize: Materialize
) -> DataFrame:
    """Hash each queue manager's available cluster channels, to detect balancing resets.

    The hashes cover rank, priority, weight and NETPRTY. A snapshot resets the history exactly if it
    has a hash that the previous one lacks.

    Grain: one row per (snapshot_id, viewer) of `senders` that has such channels, with `hashes`.
    """
    in_view = channels_in_view(materialize(describe_viewers(senders, topology)), topology)
    seen = with_channel_status(in_view.where(in_clusters(c.CLUSTER)), topology)
    # As text, because engines may hash numbers of different types differently.
    text = F.concat_ws(
        " ", *(F.col(column).cast("string") for column in (*_CHANNEL_KEY, *_WORKLOAD))
    )
    available = seen.where(F.col(c.STATUS_TIER) == AVAILABLE_TIER)
    return available.groupBy(*VIEW_KEY).agg(F.collect_list(F.xxhash64(text)).alias("hashes"))


def _affected_targets(pairs: DataFrame, differences: SnapshotDifferences) -> DataFrame:
    """List the queue managers whose channels may reset a sender's workload balancing history.

    Changed channels count only in the viewer's clusters, because most queue managers in a large
    estate share none.

    Grain: one row per (viewer, snapshot_id, previous_id, qmgr).
    """
    topology = differences.topology
    statuses = topology.channel_status.where(status_tier(F.col(c.STATUS)) != AVAILABLE_TIER)
    unavailable = statuses.select(*status_key_columns())
    unavailable_before = unavailable.withColumnRenamed(c.SNAPSHOT_ID, c.PREVIOUS_ID)
    may_have_recovered = pairs.join(unavailable_before, [VIEWER, c.PREVIOUS_ID])

    membership = (c.SNAPSHOT_ID, c.CLUSTER, c.QMGR)
    members = topology.cluster_channels.select(*membership).distinct()
    viewer_clusters = pairs.join(members.withColumnRenamed(c.QMGR, VIEWER), list(VIEW_KEY))
    changed_members = differences.rows("cluster_channels").select(*membership).distinct()
    with_changed_channel = viewer_clusters.join(changed_members, [c.SNAPSHOT_ID, c.CLUSTER])

    # A viewer whose clusters or view changed may see other queue managers than before.
    changed_viewers = differences.viewers("cluster_channels")
    changed_views = viewer_clusters.join(changed_viewers, list(VIEW_KEY), "left_semi")
    in_changed_view = changed_views.join(members, [c.SNAPSHOT_ID, c.CLUSTER])

    frames = (may_have_recovered, with_changed_channel, in_changed_view)
    rows = (frame.select(VIEWER, *PAIR, c.QMGR) for frame in frames)
    return reduce(DataFrame.union, rows).distinct()


def consecutive_pairs(snapshots: Sequence[str]) -> list[tuple[str, str]]:
    """Return (snapshot, previous snapshot) for a list of snapshots in order of validity."""
    return [(later, earlier) for earlier, later in pairwise(snapshots)]


_POSITION: Final = "position"
ConsecutivePair = tuple[str, str]
"""A snapshot and the valid one before it."""


def read_resets(
    source: TableSource, pairs: Iterable[ConsecutivePair]
) -> Mapping[str, Sequence[str]]:
    """Read which of some consecutive snapshots reset each queue manager's balancing history."""
    rows = source.in_memory(SNAPSHOT_RESETS.name)
    rows = _filter_to_pairs(rows.filter(rows[c.IS_RESET]), [*pairs])
    lists = rows.group_by(c.QMGR, use_threads=False).aggregate([(c.SNAPSHOT_ID, "distinct")])
    names = lists[f"{c.SNAPSHOT_ID}_distinct"]
    return dict(zip(lists[c.QMGR].to_pylist(), names.to_pylist(), strict=True))


def missing_reset_rows(
    source: TableSource, pairs: Sequence[ConsecutivePair], reached: Mapping[str, int]
) -> list[tuple[str, str, str]]:
    """List the decisions on resetting balancing history that are not stored yet, in order.

    Each is (queue manager, snapshot, previous snapshot). `reached` has, for each queue manager, how
    many of the first pairs it needs.
    """
    qmgrs = sorted(without_empty(reached))
    if not qmgrs:
        return []
    stored = _filter_to_pairs(source.in_memory(SNAPSHOT_RESETS.name, c.QMGR, qmgrs), pairs)
    stored_qmgrs = pc.index_in(stored[c.QMGR], pa.array(qmgrs, pa.string())).to_numpy()
    stored_pairs = stored[_POSITION].to_numpy()

    # A matrix of queue managers by pairs. First mark what is needed, then clear what is stored.
    pairs_needed = np.array([reached[qmgr] for qmgr in qmgrs])
    is_missing = np.arange(len(pairs)) < pairs_needed[:, np.newaxis]
    is_missing[stored_qmgrs, stored_pairs] = False
    return [
        (qmgrs[qmgr_index], *pairs[pair_index])
        for qmgr_index, pair_index in np.argwhere(is_missing).tolist()
    ]


def stored_reset_keys(
    source: TableSource, snapshot_ids: Iterable[str]
) -> set[tuple[str, str, str]]:
    """Read the (qmgr, snapshot, previous snapshot) stored in `snapshot_resets` for snapshots."""
    rows = source.in_memory(SNAPSHOT_RESETS.name, c.SNAPSHOT_ID, sorted(set(snapshot_ids)))
    return set(column_tuples(rows, c.QMGR, c.SNAPSHOT_ID, c.PREVIOUS_ID))


def _filter_to_pairs(rows: pa.Table, pairs: Sequence[ConsecutivePair]) -> pa.Table:
    """Keep the rows about given (snapshot, previous snapshot) pairs, and add each pair's index.

    No snapshot may be the later one of two pairs.
    """
    later = pa.array([snapshot_id for snapshot_id, _ in pairs], pa.string())
    earlier = pa.array([previous_id for _, previous_id in pairs], pa.string())
    index = pc.index_in(rows[c.SNAPSHOT_ID], later)
    is_pair = pc.equal(rows[c.PREVIOUS_ID], earlier.take(index))
    return rows.append_column(_POSITION, index).filter(is_pair)
