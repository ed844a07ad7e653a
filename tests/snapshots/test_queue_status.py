"""Queue status in a lake: what lint reports of it."""

from datetime import UTC, datetime

import pytest
from mq.read.mqsc_texts import HEADER, session, two_columns

from clwl_spark.lakehouse.ingest.ingest import IngestSettings, ingest
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.lint import lint_snapshot
from clwl_spark.lakehouse.validate.results import GateScope
from clwl_spark.lakehouse.validate.suites import load_gates

pytestmark = pytest.mark.full

COMMANDS = "SYSTEM.CLUSTER.COMMAND.QUEUE"
DEFINED = HEADER.format(qmgr="QM1") + (
    "DEFINE CHANNEL(TO.QM1) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('one')\n"
    "REFRESH CLUSTER(K) REPOS(NO)\n"
)
LINT = load_gates(GateScope.TOPOLOGY).only_lint()


def shown(depth, handles=1):
    status = two_columns(
        "AMQ8450I: Display queue status details.",
        [f"QUEUE({COMMANDS})", "TYPE(QUEUE)", f"CURDEPTH({depth})", f"IPPROCS({handles})"],
    )
    return DEFINED, session("QM1", status)


def texts(tmp_path, name, depth, handles=1):
    folder = tmp_path / name
    folder.mkdir()
    for number, text in enumerate(shown(depth, handles)):
        (folder / f"{number}.txt").write_text(text)
    return folder


def at(hour):
    return IngestSettings(datetime(2024, 5, 6, hour, tzinfo=UTC))


def failing(lake, snapshot_id):
    report = lint_snapshot(lake, snapshot_id, LINT)
    return {x.gate: [row["detail"] for row in x.found.rows] for x in report.results if x.found.rows}


@pytest.fixture
def lake(spark, tmp_path):
    return Lake(spark, str(tmp_path / "lake"))


def test_a_depth_that_does_not_fall_is_told_and_one_that_falls_is_not(lake, tmp_path):
    for name, hour, depth in (("S1", 10, 5), ("S2", 11, 5), ("S3", 12, 3), ("S4", 13, 0)):
        ingest(lake, [texts(tmp_path, name, depth)], name, at(hour))
    told = {name: failing(lake, name).get("command-queue-depth") for name in ("S1", "S2", "S3")}
    assert told == {
        "S1": None,
        "S2": ["CURDEPTH is 5, and was 5 in the previous snapshot"],
        "S3": None,
    }
    assert "command-queue-depth" not in failing(lake, "S4")
