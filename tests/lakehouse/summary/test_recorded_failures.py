"""MQ's records qualify every verdict on routed messages."""

import json
from contextlib import contextmanager
from datetime import timedelta

import pytest
from lakehouse.load.records.test_linking import START, call
from support.mq_output.recorded_week import Tracer

import clwl_spark as cw
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.reading import read_account
from clwl_spark.time_options import TimeSpan

pytestmark = [pytest.mark.full, pytest.mark.slow]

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
    "an event for a used name": ("unknown", ["Q"]),
    "an event for an unused name": ("ok", ["PROBED"]),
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


@contextmanager
def estate_lake(spark, folder):
    for qmgr, queues in ESTATE.items():
        (folder / f"{qmgr}.mqsc").write_text(
            f"DEFINE CHANNEL(TO.{qmgr}) CHLTYPE(CLUSRCVR) CONNAME('{qmgr}') CLUSTER(C)\n"
            f"DEFINE QLOCAL({qmgr}.DEAD)\nALTER QMGR DEADQ({qmgr}.DEAD)\n{queues}\n"
        )
    (folder / "status.mqsc").write_text(
        "Starting MQSC for queue manager A.\nAMQ8417I: Display Channel Status details.\n"
        "   CHANNEL(TO.G) CHLTYPE(CLUSSDR) RQMNAME(G) STATUS(RUNNING)\n"
    )
    with cw.lake(folder / "lake", spark=spark, create=True) as opened:
        opened.ingest([*folder.glob("*.mqsc")], "s", valid_from=START - timedelta(days=1))
        yield opened


def write_hour(folder, hour, records):
    texts = [record(hour * HOUR, ("A", "G", "Q", {}))]
    texts += [record(hour * HOUR + 60 + second, what) for second, what in enumerate(records)]
    file = folder / f"{hour}.json"
    file.write_text("".join(texts))
    return file


def period_of(case):
    # The sender's clock is slow, and a period without its healthy put would be unknown anyway.
    since = START + timedelta(hours=list(CASES).index(case), minutes=-1)
    return {"since": since, "until": since + timedelta(minutes=30)}


@pytest.fixture(scope="module")
def all_cases(spark, tmp_path_factory):
    """A lake with one case in each hour."""
    folder = tmp_path_factory.mktemp("cases")
    with estate_lake(spark, folder) as opened:
        cases = enumerate(CASES.values())
        opened.load([write_hour(folder, hour, records) for hour, (_, records) in cases])
        opened.route(hops=4)
        yield opened


@pytest.mark.parametrize("case", CASES)
def test_a_period_is_judged_by_its_own_records(all_cases, case):
    context = Context(all_cases.tables, all_cases.settings).during(TimeSpan(**period_of(case)))
    assert read_account(Inquiry(context)).assessment.verdict == CASES[case][0]
