"""Snapshots that are built on others, or killed while they are written."""

import signal
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest
from support.random_cases.worlds import put_rows

from clwl_spark.errors import InputError
from clwl_spark.lakehouse.ingest.ingest import IngestSettings, ingest
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.listing import list_snapshots
from clwl_spark.lakehouse.stored_snapshots.write import DROPPED, withdraw
from clwl_spark.snapshots.diff import compare_snapshots
from clwl_spark.tables import QUEUES, SNAPSHOTS

pytestmark = pytest.mark.full

NOON = datetime(2024, 5, 6, 12, tzinfo=UTC)
QM1 = """
DEFINE CHANNEL(TO.QM1) CHLTYPE(CLUSRCVR) CONNAME('one(1414)') CLUSTER(K) CLWLWGHT(10)
DEFINE QLOCAL(APP.Q) CLUSTER(K) CLWLRANK(1)
DEFINE QLOCAL(OLD.Q) CLUSTER(K)
"""
QM2 = QM1.replace("QM1", "QM2").replace("one", "two")
CHANGE = """
ALTER QLOCAL(APP.Q) CLWLRANK(7)
DELETE QLOCAL(OLD.Q)
SUSPEND QMGR CLUSTER(K)
"""
SCRIPT = Path(__file__).with_name("killed_ingest.py")


def told(difference):
    """(queue or channel, change, attribute, old, new) of every change."""
    return {
        (x["key"].get("queue") or x["key"]["channel"], x["change"], x["attribute"], x["new"])
        for x in difference.changes
        if x["change"] != "REMOVED"
    } | {(x["key"].get("queue"), "REMOVED") for x in difference.changes if x["change"] == "REMOVED"}


def versions(lake):
    return {name: lake.version(name) for name in ("queues", "cluster_channels", "snapshots")}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("over_time")
    (folder / "whole" / "QM1").mkdir(parents=True)
    (folder / "whole" / "QM1" / "dump [1].mqsc").write_text(QM1)
    (folder / "whole" / "QM2").mkdir()
    (folder / "whole" / "QM2" / "dump.mqsc").write_text(QM2 + "DEFINE QLOCAL(+X+.Q)\n")
    (folder / "change.mqsc").write_text(CHANGE)
    return folder


@pytest.fixture(scope="module")
def lake(spark, folder, tmp_path_factory):
    lake = Lake(spark, str(tmp_path_factory.mktemp("lake") / "lake"))
    ingest(lake, [folder / "whole"], "S1", IngestSettings(NOON, "{folder}"))
    return lake


def test_a_change_alone_makes_a_snapshot_of_its_base(lake, folder):
    options = IngestSettings(observer="QM1", base="S1")
    summary = ingest(lake, [folder / "change.mqsc"], "S2", options)
    assert (summary.rejects, summary.rows["queues"], summary.rows["cluster_channels"]) == ((), 1, 1)
    assert told(compare_snapshots(lake, "S1", "S2")) == {
        ("APP.Q", "CHANGED", "clwlrank", 7),
        ("OLD.Q", "REMOVED"),
        ("TO.QM1", "CHANGED", "suspended", True),
    }
    before = versions(lake)
    assert ingest(lake, [folder / "change.mqsc"], "S2", options).to_json() == summary.to_json()
    assert versions(lake) == before
    assert {x.snapshot_id: x.base for x in list_snapshots(lake)}["S2"] == "S1"


@pytest.mark.slow
@pytest.mark.fault(9)
def test_a_snapshot_killed_between_two_tables_is_in_force_only_when_it_is_whole(spark, tmp_path):
    lake = Lake(spark, str(tmp_path / "killed"))
    script = tmp_path / "QM1.mqsc"
    script.write_text(QM1)

    def kill_while(snapshot_id, table):
        words = [sys.executable, str(SCRIPT), lake.root, str(script), snapshot_id, table]
        done = subprocess.run(words, start_new_session=True, check=False, capture_output=True)
        assert done.returncode == -signal.SIGKILL

    def state():
        return {x.snapshot_id: (x.status, x.being_written) for x in list_snapshots(lake)}

    kill_while("S1", "queues")
    # Half of it is there, and nobody sees it.
    assert lake.read("queues").count() == 2
    assert state() == {}
    ingest(lake, [script], "S1", IngestSettings(observer="QM1"))
    assert state() == {"S1": ("VALID", False)}

    script.write_text(QM1.replace("CLWLWGHT(10)", "CLWLWGHT(20)").replace("RANK(1)", "RANK(2)"))
    kill_while("S1", "cluster_channels")
    assert state() == {"S1": ("QUARANTINED", True)}
    ingest(lake, [script], "S1", IngestSettings(observer="QM1"))
    assert state() == {"S1": ("VALID", False)}
    assert lake.read("queues").where("clwlrank = 2").count() == 1


@pytest.fixture
def small(spark, tmp_path):
    """A lake whose snapshots are rows that are put there: A, and B that was made of it."""
    lake = Lake(spark, str(tmp_path / "small"))
    lake.create([SNAPSHOTS, QUEUES])
    head = {"valid_from": NOON, "status": "VALID", "loaded_at": NOON}
    made = {"snapshot_id": "B", "source": "first.mqsc", "base": "A", "base_loaded_at": NOON}
    put_rows(lake, "snapshots", [{**head, "snapshot_id": "A"}, {**head, **made}])
    queue = {"observer": "*", "qmgr": "QM1", "queue": "FIRST.Q", "cluster": "", "qtype": "QLOCAL"}
    put_rows(lake, "queues", [{"snapshot_id": "B", **queue}])
    return lake


def defining(lake, snapshot_id, base=None):
    """Ingest a queue; the snapshot's row and its queues then."""
    script = Path(lake.root).with_name("second.mqsc")
    script.write_text("DEFINE QLOCAL(SECOND.Q)\n")
    ingest(lake, [script], snapshot_id, IngestSettings(observer="QM1", base=base))
    (head,) = lake.rows("snapshots", "snapshot_id", [snapshot_id])
    return head, sorted(x["queue"] for x in lake.rows("queues", "snapshot_id", [snapshot_id]))


def test_nothing_is_made_of_a_snapshot_that_is_half_written(small):
    withdraw(small, frozenset({"B"}))
    with pytest.raises(InputError, match=r"snapshot 'B' .* partly written"):
        defining(small, "C", "B")


def test_a_quarantined_snapshot_is_half_written_too_while_it_changes(small):
    (head,) = small.rows("snapshots", "snapshot_id", ["B"])
    refused = tuple((head | {"status": "QUARANTINED"}).values())
    small.merge("snapshots", small.arrow_rows("snapshots", [refused]))
    withdraw(small, frozenset({"B"}))
    assert small.rows("snapshots", "snapshot_id", ["B"])[0]["being_written"]


def test_a_half_dropped_snapshot_gives_nothing_to_a_new_one_of_its_name(small):
    withdraw(small, frozenset({"B"}), DROPPED)
    head, queues = defining(small, "B")
    assert (head["status"], head["base"], queues) == ("VALID", None, ["SECOND.Q"])


def test_an_interrupted_merge_that_is_done_again_keeps_what_the_snapshot_had(small):
    withdraw(small, frozenset({"B"}))
    head, queues = defining(small, "B", "A")
    assert (head["status"], head["base"], queues) == ("VALID", "A", ["FIRST.Q", "SECOND.Q"])
    assert head["source"].startswith("first.mqsc; ")
