"""The what-if on plans."""

from pathlib import Path

import pytest
from support.lakes.templates import lake_with
from support.random_cases.clusters import START
from support.random_cases.worlds import put_rows

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.ingest.ingest import IngestSettings, ingest
from clwl_spark.settings import read_settings
from clwl_spark.spark.materialize import releasing
from clwl_spark.tools.what_if import command as what_if
from clwl_spark.tools.what_if.command import WhatIfOptions

pytestmark = [pytest.mark.full, pytest.mark.slow]

DEFINITIONS = {
    "GATE": ["DEFINE QALIAS(IN) TARGET(ORDERS)"],
    "QM1": ["DEFINE QLOCAL(ORDERS) CLUSTER(K)", "DEFINE QLOCAL(AUDIT) CLUSTER(K)"],
    "QM2": ["DEFINE QLOCAL(ORDERS) CLUSTER(K)"],
}
PUTS = ["GATE:IN=100", "GATE:AUDIT=10"]


def new_lake(spark, folder):
    files = []
    for qmgr, lines in DEFINITIONS.items():
        head = f"Starting MQSC for queue manager {qmgr}."
        receiver = f"DEFINE CHANNEL(TO.{qmgr}) CHLTYPE(CLUSRCVR) CONNAME('{qmgr}') CLUSTER(K)"
        files.append(folder / f"{qmgr}.mqsc")
        files[-1].write_text("\n".join([head, receiver, *lines, ""]))
    lake = lake_with(spark, folder / "lake", [])
    ingest(lake, files, "S1", IngestSettings(valid_from=START))
    return lake


@pytest.fixture(scope="module")
def context(spark, tmp_path_factory):
    lake = new_lake(spark, tmp_path_factory.mktemp("what-if"))
    return Context(lake, read_settings(), is_long_lived=True)


def tried(context, *changes, puts=PUTS):
    with releasing():
        return what_if.run(context, WhatIfOptions(changes, puts=puts, method="plans")).to_json()


def after(result):
    return {x["dest_qmgr"]: x["after"] for x in result["by_queue_manager"]}


def files_of(lake):
    return {x: x.stat().st_mtime_ns for x in Path(lake.root).rglob("*")}


@pytest.mark.core
def test_a_stopped_channel_moves_puts_and_strands_those_without_another_route(context):
    files = files_of(context.lake)
    result = tried(context, "STOP CHANNEL(TO.QM1) ON GATE")
    assert (result["moved"], result["waiting"]) == (50, {"before": 0, "after": 10})
    assert after(result) == {"QM1": 10, "QM2": 100}
    assert [x["object_name"] for x in result["stranded"]] == ["AUDIT"]
    assert result["mqsc"] == [{"qmgr": "GATE", "text": "STOP CHANNEL(TO.QM1)"}]
    (status,) = result["changed_objects"]
    assert (status["key"]["remote_qmgr"], status["after"]["status"]) == ("QM1", "STOPPED")
    assert files_of(context.lake) == files


def test_the_messages_that_exceed_a_new_maxmsgl_fail_and_block_the_others(spark, tmp_path):
    lake = new_lake(spark, tmp_path)
    context = Context(lake, read_settings())
    change = ["ALTER QLOCAL(AUDIT) MAXMSGL(1000)"]
    unaided = what_if.run(context, WhatIfOptions(change))
    assert unaided.assessment.verdict == "unknown"
    assert "MAXMSGL(1000)" in unaided.not_simulated[0]
    lake_with(spark, lake.root, ["messages"])
    put = {"qmgr": "GATE", "object_name": "AUDIT", "put_time": START}
    lengths = enumerate([None, 10, 1000, 1001, 5000])
    put_rows(lake, "messages", [{**put, "put_seq": at, "msg_length": x} for at, x in lengths])
    result = what_if.run(context, WhatIfOptions(change, method="plans")).to_json()
    assert (result["verdict"], result["not_simulated"]) == ("harm", [])
    assert [(x["qmgr"], x["reason"], x["messages"]) for x in result["new_harm"]] == [
        ("GATE", 0, 3),
        ("QM1", 2030, 2),
    ]
