"""Snapshots that are stored as changes: how they are written, followed and dropped."""

import json
from datetime import timedelta

import pytest
from support.estates.small_worlds import NOON, at, rcvr, sender, snapshot, tables
from support.estates.topology_frames import write_snapshot
from support.lakes.templates import lake_with
from support.random_cases.worlds import put_rows

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.ingest.drop import drop_snapshot
from clwl_spark.lakehouse.stored_snapshots.write import (
    RowChange,
    SnapshotRow,
    TimelinePatch,
    first_used,
    require_no_later_patches,
    require_no_timeline,
    write_timeline,
)

pytestmark = pytest.mark.full

CHANNEL = {"observer": "*", "qmgr": "A", "channel": "TO.A", "cluster": "K"}
STATUS = {"qmgr": "L", "channel": "TO.A", "chltype": "CLUSSDR", "remote_qmgr": "A"}
STOP = RowChange("channel_status", {**STATUS, "status": "STOPPED"}, "CHANGED", "C:/logs/l.log:7")
WEIGHT = RowChange("cluster_channels", {**CHANNEL, "clwlwght": 9}, "CHANGED", "events.json:1")
GONE = RowChange("channel_status", STATUS, "REMOVED", "events.json:2")


def moment(name, hours, *changes):
    return TimelinePatch(name, NOON + timedelta(hours=hours), changes)


def rooted(spark, folder):
    """A lake with the whole snapshots S1 and APART."""
    channels = (rcvr("L"), rcvr("A"), sender("L", "A", "RUNNING"))
    heads = (snapshot("S1"), snapshot("APART", -1))
    found = {
        x: rows for x, rows in tables(*heads, *channels, *at("APART", *channels)).items() if rows
    }
    lake = lake_with(spark, folder, found)
    for name, rows in found.items():
        put_rows(lake, name, rows)
    return lake


def with_line(spark, folder):
    """Z, M and B follow S1, written in two parts; their names are not in their order."""
    lake = rooted(spark, folder)
    write_timeline(lake, "S1", [moment("Z", 1, STOP), moment("M", 2, WEIGHT)])
    write_timeline(lake, "S1", [moment("B", 3, WEIGHT, GONE)])
    return lake


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    return with_line(spark, tmp_path_factory.mktemp("line"))


def of(lake, table, snapshot_id):
    return lake.rows(table, "snapshot_id", [snapshot_id])


def test_each_has_the_one_before_as_its_base_as_that_was_loaded(lake):
    heads = [of(lake, "snapshots", name)[0] for name in ("S1", "Z", "M", "B")]
    assert [(x["base"], x["base_loaded_at"]) for x in heads[1:]] == [
        (x["snapshot_id"], x["loaded_at"]) for x in heads[:-1]
    ]


def test_a_head_names_each_changed_table_and_each_file_once(lake):
    heads = [of(lake, "snapshots", name)[0] for name in "ZB"]
    assert [(x["changed_tables"], x["source"]) for x in heads] == [
        ("channel_status", "C:/logs/l.log"),
        ("channel_status,cluster_channels", "events.json"),
    ]


def test_a_change_has_its_key_as_a_list_and_no_values_where_it_removes(lake):
    rows = {x["change"]: x for x in of(lake, "snapshot_changes", "B")}
    assert json.loads(rows["REMOVED"]["row_key"]) == ["L", "TO.A", "CLUSSDR", "A"]
    assert rows["REMOVED"]["row_values"] is None
    assert json.loads(rows["CHANGED"]["row_values"]) == WEIGHT.row


def test_a_snapshot_is_read_with_all_changes_up_to_it(lake):
    names = ("S1", "Z", "M", "B")
    statuses = [[x["status"] for x in of(lake, "channel_status", name)] for name in names]
    assert statuses == [["RUNNING"], ["STOPPED"], ["STOPPED"], []]


def test_changes_that_a_killed_run_left_without_a_head_are_written_anew(spark, tmp_path):
    lake = rooted(spark, tmp_path)
    write_timeline(lake, "S1", [moment("Z", 1, STOP)])
    lake.delete("snapshots", "snapshot_id", "Z")
    write_timeline(lake, "S1", [moment("Z", 1, WEIGHT)])
    assert [x["table"] for x in of(lake, "snapshot_changes", "Z")] == ["cluster_channels"]


@pytest.mark.parametrize("name", ["S1", "M", "B"])
def test_no_snapshot_of_a_line_may_change_but_any_other(lake, name):
    require_no_timeline(lake, ["APART", "NEW"])
    with pytest.raises(LakeStateError, match=f"snapshot '{name}' .* another snapshot name"):
        require_no_timeline(lake, ["APART", name])


@pytest.mark.parametrize(("name", "later"), [("S1", 3), ("Z", 2), ("M", 1)])
def test_what_is_followed_says_by_how_many_and_which_to_drop_first(lake, name, later):
    with pytest.raises(LakeStateError, match=f"because {later} .* the last, 'B'"):
        require_no_later_patches(lake, name)


def test_the_end_of_a_line_is_dropped_with_its_changes_and_others_stay(spark, tmp_path):
    lake = with_line(spark, tmp_path)
    assert drop_snapshot(lake, "B") == drop_snapshot(lake, "APART") == []
    assert set(lake.patches()) == {"Z", "M"}
    assert of(lake, "snapshot_changes", "B") == of(lake, "cluster_channels", "APART") == []
    assert len(of(lake, "cluster_channels", "M")) == 2


def test_a_snapshot_that_a_later_hop_alone_has_used_counts_as_used(spark, tmp_path):
    lake = rooted(spark, tmp_path)
    lake_with(spark, tmp_path, ["outcomes", "paths"])
    path = {"qmgr": "L", "path_id": 1, "snapshot_id": "S1"}
    put_rows(lake, "paths", [path | {"hop": 2}])
    put_rows(lake, "outcomes", [path | {"put_seq": 1, "copy_number": 0}])
    assert first_used(lake, frozenset({"S1"})) == "S1"


@pytest.mark.parametrize("column", ["snapshot_id", "previous_id"])
def test_a_snapshot_on_either_side_of_a_reset_stays(spark, tmp_path, column):
    lake = rooted(spark, tmp_path)
    lake_with(spark, tmp_path, ["snapshot_resets"])
    reset = {"qmgr": "L", "snapshot_id": "X", "previous_id": "Y", "is_reset": False}
    put_rows(lake, "snapshot_resets", [reset | {column: "S1"}])
    assert first_used(lake, frozenset({"APART"})) is None
    with pytest.raises(
        LakeStateError, match="cannot be changed, because messages were already routed"
    ):
        write_snapshot(lake, SnapshotRow("S1", NOON, "emptied"), {})
    assert len(of(lake, "cluster_channels", "S1")) == 2
