"""MQ's records qualify every verdict on routed messages."""

import json
from datetime import timedelta

import pytest
from recorded_week import Tracer
from traffic.records.test_linking import START, call

import clwl_spark as cw
from clwl_spark.cli import main

pytestmark = pytest.mark.full

HOUR = 3600
ESTATE = {
    "A": "",
    "G": """DEFINE QLOCAL(Q) CLUSTER(C)
        DEFINE QLOCAL(OFF) CLUSTER(C)
        DEFINE QLOCAL(LOW) CLUSTER(C) CLWLPRTY(1)
        DEFINE QLOCAL(H.DEAD)
        DEFINE QLOCAL(NEAR) CLUSTER(C)
        DEFINE QALIAS(ANY) TARGET(NEAR) CLUSTER(C) DEFBIND(NOTFIXED) CLWLPRTY(1)
        DEFINE QALIAS(IN) TARGET(FAR) CLUSTER(C) DEFBIND(OPEN)""",
    "H": """DEFINE QLOCAL(Q) CLUSTER(C)
        DEFINE QLOCAL(OFF) CLUSTER(C) PUT(DISABLED)
        DEFINE QLOCAL(LOW) CLUSTER(C)
        DEFINE QALIAS(ANY) TARGET(NEAR) CLUSTER(C) DEFBIND(NOTFIXED)
        DEFINE QLOCAL(FAR) CLUSTER(C)""",
}
CHANNEL = {"inbound": "TO", "sender": "Z", "via": "CLUSTER"}
BOUND = {"bind": "ON_OPEN", "open_id": 2}
# The verdict, and the records that follow one healthy put.
CASES = {
    "a dead letter without a sender": ("unknown", [("H", "H", "H.DEAD", CHANNEL)]),
    "the name of another's DEADQ": ("ok", [("G", "G", "H.DEAD", CHANNEL)]),
    "a put-disabled host": ("unknown", [("A", "H", "OFF", BOUND)]),
    "which got it anyway": ("ok", [("A", "H", "OFF", BOUND), ("H", "H", "OFF", CHANNEL)]),
    "a standby host": ("ok", [("A", "H", "LOW", BOUND)]),
    "another gateway": ("ok", [("A", "H", "ANY", {})]),
    "a channel gives up": ("unknown", [("H", None, "Q", CHANNEL | {"reason": 2051})]),
    "a channel retries": (
        "ok",
        [("H", None, "Q", CHANNEL | {"reason": 2051}), ("H", "H", "Q", CHANNEL)],
    ),
    "an event for an unused name": ("ok", ["PROBED"]),
    "an event for a used name": ("unknown", ["Q"]),
    "an alias that fails only if bound": ("unknown", [("A", "G", "IN", BOUND)]),
    "and did": ("harm", [("A", "G", "IN", BOUND), ("G", "G", "G.DEAD", CHANNEL)]),
}


def record(second, what):
    if isinstance(what, str):
        event = {
            "eventType": {"name": "Queue Mgr Event", "value": 44},
            "eventReason": {"name": "Unknown Object Name", "value": 2085},
            "eventCreation": {"epoch": int(START.timestamp()) + second},
            "eventData": {"queueMgrName": "A", "queueName": what},
        }
        return json.dumps(event) + "\n"
    qmgr, dest, name, more = what
    names = {
        "object_name": name,
        "dest_object": name,
        "message_id": (second // 60 + 1).to_bytes(24),
    }
    return Tracer().text([call(second, qmgr, dest, **names, **more)], "spans")


@pytest.fixture
def lake(spark, tmp_path):
    for qmgr, queues in ESTATE.items():
        (tmp_path / f"{qmgr}.mqsc").write_text(
            f"DEFINE CHANNEL(TO.{qmgr}) CHLTYPE(CLUSRCVR) CONNAME('{qmgr}') CLUSTER(C)\n"
            f"DEFINE QLOCAL({qmgr}.DEAD)\nALTER QMGR DEADQ({qmgr}.DEAD)\n{queues}\n"
        )
    (tmp_path / "status.mqsc").write_text(
        "Starting MQSC for queue manager A.\nAMQ8417I: Display Channel Status details.\n"
        "   CHANNEL(TO.G) CHLTYPE(CLUSSDR) RQMNAME(G) STATUS(RUNNING)\n"
    )
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        opened.ingest([*tmp_path.glob("*.mqsc")], "s", valid_from=START - timedelta(days=1))
        yield opened


def load(lake, folder, hour, records):
    texts = [record(hour * HOUR, ("A", "G", "Q", {}))]
    texts += [record(hour * HOUR + 60 + at, x) for at, x in enumerate(records)]
    (file := folder / f"{hour}.json").write_text("".join(texts))
    lake.load(file)


def test_each_run_reports_only_its_own_records(lake, tmp_path):
    found = {}
    for hour, (name, (_, records)) in enumerate(CASES.items()):
        load(lake, tmp_path, hour, records)
        found[name] = lake.route(hops=4).verdict
    assert found == {x: y[0] for x, y in CASES.items()}


@pytest.mark.parametrize(
    "name",
    ["a put-disabled host", "a channel retries", "an alias that fails only if bound", "and did"],
)
def test_diagnose_agrees_with_the_run(lake, tmp_path, name):
    verdict, records = CASES[name]
    load(lake, tmp_path, 0, records)
    lake.route(hops=4)
    assert lake.diagnose().to_json()["verdict"] == verdict


def test_diagnose_lists_a_failure_until_a_day_of_puts_has_succeeded(lake, tmp_path):
    verdicts = []
    for hour, records in ((0, CASES["a channel gives up"][1]), (12, []), (25, [])):
        load(lake, tmp_path, hour, records)
        lake.route(hops=4)
        verdicts.append(lake.diagnose().to_json()["verdict"])
    assert verdicts == ["unknown", "unknown", "ok"]


def test_the_whole_lake_the_report_and_the_metrics_agree(lake, tmp_path, capsys):
    def output(*command):
        capsys.readouterr()
        main([*command, "--lake", str(tmp_path / "lake")])
        return capsys.readouterr().out

    load(lake, tmp_path, 0, CASES["a dead letter without a sender"][1])
    load(lake, tmp_path, 1, CASES["a put-disabled host"][1])
    routed = json.loads(output("route", "--hops=4", "--json"))
    assert (routed["verdict"], routed["progress"]["arrived"]) == ("unknown", 2)
    report = json.loads(output("report", "--json", "--out", str(tmp_path / "report")))
    assert report["verdict"] == report["now"]["verdict"] == "unknown"
    failures = [x for x in output("metrics").splitlines() if x.startswith("clwl_current_failures")]
    assert [("NOT_PREDICTED" in x, x.split()[-1]) for x in failures] == [(True, "1.0")]
