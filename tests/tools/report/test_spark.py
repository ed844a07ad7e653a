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
from clwl_spark.lakehouse.store.lake import Lake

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


def report_on(lake, folder):
    assert main(["report", "--lake", lake.root, "--out", str(folder), "--quiet"]) == 0
    return saved_documents(folder / "report.html")


def test_figures_are_counts_of_the_outcomes(routed, tmp_path):
    lake, outcomes = routed
    saved = report_on(lake, tmp_path)
    traffic = saved["traffic"]
    assert (traffic["outcomes"], traffic["failed"]) == (72, 7)
    assert traffic["rejected"] == {"NO_SNAPSHOT": 1}
    (failure,) = traffic["failures"]
    assert (failure["object_name"], failure["reason"], failure["snapshot_id"]) == (
        "NOWHERE", 2085, "S2",
    )  # fmt: skip
    puts = Counter(x["object_name"] for x in outcomes)
    assert [(x["object_name"], x["messages"]) for x in traffic["puts"]] == puts.most_common()

    shares = Counter()
    for row in saved["report"]["shares"]:
        shares[row["at_object_name"], row["host"]] += row["messages"]
    good = [x for x in outcomes if x["reason"] == 0]
    assert shares == Counter((x["object_name"], x["dest_qmgr"]) for x in good)


def test_a_skewed_share_has_the_reason_of_host_shares(spark, tmp_path):
    puts = [message("GATE", "Q", n, bind="ON_OPEN", open_id=1) for n in range(1, 21)]
    lake = routed_lake(spark, tmp_path, tables(*CLUSTER, *HALVES), puts)
    bound, idle = report_on(lake, tmp_path / "report")["report"]["shares"]
    assert (bound["host"], bound["messages"], idle["messages"]) == ("QM1", 20, 0)
    assert "bound" in bound["reason"]


def test_a_lake_whose_snapshots_are_gone_has_a_report(routed, tmp_path):
    shutil.copytree(routed[0].root, tmp_path / "lake")
    shutil.rmtree(tmp_path / "lake" / "snapshots")
    traffic = report_on(Lake(routed[0].spark, str(tmp_path / "lake")), tmp_path)["traffic"]
    assert "ok" not in (traffic["verdict"], traffic["now"]["verdict"])


@pytest.mark.slow
def test_a_lake_without_outcomes_says_what_to_run(spark, tmp_path, capsys):
    lake = lake_with(spark, tmp_path, ["messages", "outcomes"])
    assert main(["report", "--lake", lake.root, "--out", str(tmp_path)]) != 0
    assert "nothing was routed yet" in capsys.readouterr().err
