"""An outage is valid data, and every front end reports a newer snapshot that it skipped."""

import json

import pytest
from support.lakes import served_lakes

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.snapshots.catalog import SnapshotCatalog, SnapshotHead, recording_skipped

MEMBER = """* Queue manager name: {0}
DEFINE CHANNEL(TO.{1}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{0}')
DEFINE QLOCAL(Q) CLUSTER(K)
"""
HEALTHY = MEMBER.format("A", "A") + MEMBER.format("B", "B")
OUTAGE = """Starting MQSC for queue manager A.
AMQ8417I: Display Channel Status details.
   CHANNEL(TO.A) CHLTYPE(CLUSRCVR) RQMNAME( ) STATUS(STOPPED)
AMQ8417I: Display Channel Status details.
   CHANNEL(TO.GONE) CHLTYPE(CLUSSDR) RQMNAME( ) STATUS(RETRYING)
AMQ8441I: Display Cluster Queue Manager details.
   CLUSQMGR(SYSTEM.TEMPQMGR.full-repository.example(1414)) CHANNEL(TO.FR) CLUSTER(K)
   DEFTYPE(CLUSSDR) QMTYPE(REPOS) STATUS(RETRYING) QMID(SYSTEM.TEMPUUID.full(1414))
AMQ8441I: Display Cluster Queue Manager details.
   CLUSQMGR(SYSTEM.TEMPQMGR.b(1415)) CHANNEL(TO.B) CLUSTER(K)
   DEFTYPE(CLUSSDR) QMTYPE(REPOS) STATUS(RETRYING) QMID(SYSTEM.TEMPUUID.b(1415))
"""


def ingest(lake, folder, name, text, day):
    (folder / name).write_text(text)
    lake.ingest(folder / name, name, valid_from=f"2026-09-{day}T00:00:00Z")


@pytest.mark.parametrize(
    ("since", "until", "expected"),
    [
        (None, None, {"4": "3"}),
        (None, 1, {}),
        (None, 2, {"2": "1"}),
        (None, 3, {}),
        (1, 3, {"2": "1"}),
        (1, None, {"2": "1", "4": "3"}),
    ],
)
def test_only_snapshots_of_the_period_count_as_skipped(since, until, expected):
    heads = [SnapshotHead(str(x), x, "VALID" if x % 2 else "QUARANTINED", False) for x in range(5)]
    with recording_skipped() as skipped:
        SnapshotCatalog("", heads).note_skipped(since, until)
    assert {x.snapshot_id: used for x, used in skipped.items()} == expected


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [HEALTHY + OUTAGE, "* Queue manager name: A\nDEFINE QLOCAL(Q)\n"],
    ids=["outage", "no cluster"],
)
def test_an_unhealthy_or_unclustered_estate_is_not_quarantined(text, spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        ingest(lake, tmp_path, "now", text, 14)
        assert lake.validate().raise_if_failed().status == "VALID"


@pytest.mark.full
@pytest.mark.slow
def test_every_front_end_names_the_skipped_snapshot(spark, tmp_path, capsys):
    root = tmp_path / "lake"
    with cw.lake(root, spark=spark) as lake:
        ingest(lake, tmp_path, "monday", HEALTHY, 14)
        ingest(lake, tmp_path, "tuesday", HEALTHY + MEMBER.format("C", "B"), 15)
        lake.validate()
        (skipped,) = expected = lake.explain("A", "Q").to_json()["skipped_snapshots"]
        assert (skipped["snapshot_id"], skipped["used"]) == ("tuesday", "monday")
        assert "channel-of-two" in skipped["reason"]
        assert lake.trace("A", "Q").to_json()["skipped_snapshots"] == expected
        assert lake.shares("A", "Q").attrs["skipped_snapshots"] == expected
        assert not lake.explain("A", "Q", snapshot="monday").skipped_snapshots
        assert not lake.explain("A", "Q", at="2026-09-14T12:00:00Z").skipped_snapshots
    assert "channel-of-two" in capsys.readouterr().err
    command = ["explain", "--lake", str(root), "--from", "A", "--object", "Q"]
    assert main(command) == 0
    assert "tuesday" in capsys.readouterr().err
    assert main([*command, "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["skipped_snapshots"] == expected
    with served_lakes.serving(spark, root) as client:
        for path in ("lake", "overview", "overview"):  # The last answer is cached.
            assert client.get(path)["skipped_snapshots"] == expected
