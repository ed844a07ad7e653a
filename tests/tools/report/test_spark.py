"""The report of a small routed lake: its figures are counts worked out in plain Python."""

import shutil
from collections import Counter
from datetime import timedelta

import pytest
from support.estates.small_worlds import (
    NOON,
    at,
    message,
    qmgr,
    queue,
    rcvr,
    sender,
    snapshot,
    tables,
)
from support.lakes.templates import lake_with
from support.lakes.waiting_worlds import routed_lake
from support.output.reports import saved_documents

from clwl_spark.cli import main
from clwl_spark.errors import InputError, MissingLakeError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tools.report.page import SurpriseKind, route_findings
from clwl_spark.tools.report.reading import read_report

pytestmark = pytest.mark.full

CLUSTER = [
    qmgr("GATE"), qmgr("QM1"), qmgr("QM2"),
    rcvr("GATE"), rcvr("QM1"), rcvr("QM2"),
    rcvr("QM1", channel="SLOW.QM1"),
    sender("GATE", "QM1", "RETRYING", channel="SLOW.QM1"),
    queue("GATE", "HERE"),
]  # fmt: skip
HALVES = [queue("QM1", "Q", "K"), queue("QM2", "Q", "K")]
LEFT = [queue("QM1", "Q", "K")]


@pytest.fixture(scope="module")
def routed(spark, tmp_path_factory):
    """GATE puts to Q on two queue managers; an hour later on one of them. Some fail."""
    rows = tables(
        snapshot("S1"), snapshot("S2", hours=1),
        *at("S1", *CLUSTER, *HALVES), *at("S2", *CLUSTER, *LEFT),
    )  # fmt: skip
    later = NOON + timedelta(hours=1)
    puts = [message("GATE", "Q", n) for n in range(1, 41)]
    puts += [message("GATE", "Q", n, put_time=later + timedelta(seconds=n)) for n in range(41, 61)]
    puts += [message("GATE", "HERE", n, put_time=later) for n in range(61, 66)]
    puts += [message("GATE", "NOWHERE", n, put_time=later) for n in range(66, 73)]
    puts += [message("GATE", "Q", 73, put_time=NOON - timedelta(hours=1))]
    lake = routed_lake(spark, tmp_path_factory.mktemp("report"), rows, puts)
    found = [row.asDict() for row in lake.read("outcomes").collect()]
    return lake, found


def test_figures_are_counts_of_the_outcomes(routed):
    lake, outcomes = routed
    data = read_report(lake)
    head = data.head
    assert (head.outcomes, head.failed, head.rejected) == (72, 7, 1)
    assert head.messages == 73
    assert head.first == NOON + timedelta(seconds=1)
    assert head.last == NOON + timedelta(hours=1, seconds=60)
    assert [(x.snapshot_id, x.outcomes) for x in head.snapshots] == [("S1", 40), ("S2", 32)]

    good = [x for x in outcomes if x["reason"] == 0]
    ways = Counter((x["object_name"], x["dest_qmgr"]) for x in good)
    assert {
        (one.object_name, x.dest_qmgr): x.messages for one in data.shares for x in one.shares
    } == ways
    assert (data.pairs, data.paired) == (2, 65)

    puts = Counter(x["object_name"] for x in outcomes)
    assert [(x["object_name"], x["messages"]) for x in data.puts] == puts.most_common()


def test_surprises_of_a_lake(routed):
    found = {x.kind: x for x in route_findings(read_report(routed[0]))}
    assert found[SurpriseKind.AVOIDED].messages == 60
    assert "SLOW.QM1 to QM1 because it is RETRYING" in found[SurpriseKind.AVOIDED].summary
    # Most of them were put under the earlier snapshot; the failures under the one that is asked.
    assert "--object Q --snapshot S1 --lake" in found[SurpriseKind.AVOIDED].confirm
    assert "--object NOWHERE --lake" in found[SurpriseKind.FAILS].confirm
    assert SurpriseKind.HELD not in found
    assert (
        "All 7 messages put on GATE to NOWHERE failed with 2085"
        in found[SurpriseKind.FAILS].summary
    )
    assert "QLOCAL(Q) on QM2" in found[SurpriseKind.MOVED].summary
    assert found[SurpriseKind.MOVED].messages == 10
    assert SurpriseKind.DEVIATES not in found
    assert "no valid snapshot" in found[SurpriseKind.REJECTED].summary
    assert SurpriseKind.IDLE not in found
    assert SurpriseKind.LATE not in found


def test_a_skewed_share_has_the_reason_of_host_shares(spark, tmp_path):
    puts = [message("GATE", "Q", n, bind="ON_OPEN", open_id=1) for n in range(1, 21)]
    lake = routed_lake(spark, tmp_path, tables(*CLUSTER, *HALVES), puts)
    (found,) = read_report(lake).deviations
    assert (found.dest_qmgr, found.share, found.expected, found.misplaced) == ("QM1", 1, 0.5, 10)
    assert "bound" in found.reason


def test_a_lake_whose_snapshots_are_gone_or_not_valid_has_a_report(routed, tmp_path):
    shutil.copytree(routed[0].root, tmp_path / "lake")
    lake = Lake(routed[0].spark, str(tmp_path / "lake"))
    lake.delete("snapshots", "snapshot_id", "S1", "S2")
    found = {x.kind: x for x in route_findings(read_report(lake))}
    assert "--object NOWHERE --snapshot S2 --lake" in found[SurpriseKind.FAILS].confirm
    shutil.rmtree(tmp_path / "lake" / "snapshots")
    assert read_report(lake).head.newest == ""
    assert main(["report", "--lake", lake.root, "--out", str(tmp_path), "--quiet"]) == 0
    traffic = saved_documents(tmp_path / "report.html")["traffic"]
    assert traffic["verdict"] != "ok"
    unchecked = [doubt for doubt in traffic["doubts"] if doubt["kind"] == "NOT_CHECKED"]
    assert ["snapshots" in doubt["detail"] for doubt in unchecked] == [True]


@pytest.mark.slow
def test_a_lake_without_outcomes_says_what_to_run(spark, tmp_path):
    lake = lake_with(spark, tmp_path, ["messages", "outcomes"])
    with pytest.raises(InputError, match=r"nothing was routed yet .*clwl route"):
        read_report(lake)
    with pytest.raises(MissingLakeError):
        read_report(Lake(spark, str(tmp_path / "none")))
