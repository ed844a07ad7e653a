"""The objects that one queue manager sees of a snapshot."""

import pytest
from support.estates.small_worlds import queue, rcvr, tables
from support.lakes.templates import lake_with
from support.random_cases.clusters import merged_tables
from support.random_cases.worlds import put_rows, random_cases
from support.reference.rows import with_defaults
from support.reference.views import View

from clwl_spark.snapshots.default_view import CACHED_MARK
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES, TOPICS

pytestmark = pytest.mark.full


def snapshot_of(spark, folder, rows_by_table):
    lake = lake_with(spark, folder)
    for table, rows in rows_by_table.items():
        put_rows(lake, table, rows)
    return Snapshot.of(lake, "S1")


def test_each_queue_manager_sees_what_the_reference_router_sees(spark, tmp_path):
    stored = merged_tables(random_cases(7, 12, wide=True))
    snapshot = snapshot_of(spark, tmp_path, stored)
    filled = {
        table: [with_defaults(table, row) for row in stored[table] if row["snapshot_id"] == "S1"]
        for table in ("queue_managers", "cluster_channels", "queues", "topics")
    }
    observers = set()
    for qmgr in snapshot.qmgrs():
        view = View(filled, qmgr)
        for table in (CLUSTER_CHANNELS, QUEUES, TOPICS):
            seen = snapshot.seen_by(qmgr, table)
            expected = view.own(table.name) + view.others_seen(table.name)
            assert sorted([row[key] for key in table.keys] for row in seen) == sorted(
                [row[key] for key in table.keys] for row in expected
            )
            observers |= {row["observer"] == qmgr for row in seen if row["qmgr"] != qmgr}
    assert observers == {True, False}


def test_a_value_that_only_a_repository_has_cached_is_not_the_owners(spark, tmp_path):
    cached = queue("QM1", "Q", "K", clwlrank=5, source=f"QM1.mqsc:3{CACHED_MARK} clwlrank")
    snapshot = snapshot_of(spark, tmp_path, tables(rcvr("QM1"), rcvr("QM2"), cached))
    assert [row["clwlrank"] for row in snapshot.seen_by("QM1", QUEUES)] == [0]
    assert [row["clwlrank"] for row in snapshot.seen_by("QM2", QUEUES)] == [5]
