"""A read by snapshot or by hashed ID leaves out the other days' files."""

from pathlib import Path

import pytest
from deltalake import DeltaTable
from support.random_cases.worlds import put_rows

from clwl_spark.lakehouse.store import lookups
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import PATHS
from clwl_spark.tables.backlogs import HELD_MESSAGES

pytestmark = pytest.mark.core


@pytest.fixture
def lake(spark, tmp_path):
    lake = Lake(spark, str(tmp_path))
    lake.create([PATHS, HELD_MESSAGES])
    return lake


def test_the_files_of_other_snapshots_are_not_opened(lake):
    put_rows(lake, "paths", [{"snapshot_id": "monday", "path_id": 1}])
    (old_file,) = DeltaTable(lake.path("paths")).file_uris()
    Path(old_file).write_text("Reading this file would fail.")
    put_rows(lake, "paths", [{"snapshot_id": "tuesday", "path_id": 2}])
    rows = lake.read("paths", "snapshot_id", ["tuesday", "friday"]).collect()
    assert [row.path_id for row in rows] == [2]


@pytest.mark.parametrize(("ids", "found"), [([], []), ([3], [3]), ([1, None, 9], [1, 2])])
def test_only_the_files_with_an_id_in_either_column_are_returned(lake, monkeypatch, ids, found):
    monkeypatch.setattr(lookups, "SMALL_ROWS", 0)
    columns = ("held_path_id", "predicted_path_id")
    for cells in ((1, None), (2, 1), (3, None)):
        put_rows(lake, "held_messages", [dict(zip(columns, cells, strict=True))])
    waits = frame_from_rows(lake.spark, [(path,) for path in ids], "held_path_id bigint")
    rows = lookups.read_referenced(lake, HELD_MESSAGES, waits, *columns).collect()
    assert sorted(row.held_path_id for row in rows) == found


def test_a_reader_needs_only_the_commits_since_the_twentieth(lake):
    for number in range(20):
        put_rows(lake, "paths", [{"path_id": number}])
    Path(lake.path("paths"), "_delta_log", f"{1:020}.json").write_text("damaged")
    assert len(DeltaTable(lake.path("paths")).file_uris()) == 20
