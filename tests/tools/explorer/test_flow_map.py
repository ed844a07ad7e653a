"""The map of flows, search and uploaded evidence, through the API."""

from base64 import b64encode
from collections import Counter

import pytest
from support.lakes import served_lakes
from support.mq_output.evidence_texts import attempt

import clwl_spark as cw
from clwl_spark.mq.evidence.catalog import searchable_codes
from clwl_spark.tools.explorer.search import explain_code

pytestmark = [pytest.mark.full, pytest.mark.slow]


def column(flows, at):
    return {x["name"]: x["amount"] for x in flows["columns"][at]}


def ends(flows):
    return {(x["name"], x["disposition"]): x["amount"] for x in flows["columns"][2]}


def assert_adds_up(flows):
    incoming, outgoing = Counter(), Counter()
    for x in flows["links"]:
        outgoing[x["from"]] += x["amount"]
        incoming[x["to"]] += x["amount"]
    senders, queues, hosts = flows["columns"]
    for nodes, sums in (
        (senders, outgoing),
        (queues, outgoing),
        (queues, incoming),
        (hosts, incoming),
    ):
        assert {x["id"]: sums[x["id"]] for x in nodes} == pytest.approx(
            {x["id"]: x["amount"] for x in nodes}, abs=1e-3
        )
    total = sum(x["amount"] for x in flows["totals"])
    assert total == pytest.approx(sum(x["amount"] for x in senders), abs=1e-3)
    return total


def test_the_map_follows_a_cause_an_object_or_a_code(estate):
    assert assert_adds_up(estate.get("flows")) == 250  # Ten publications have two copies each.
    cause = estate.get("flows", kind="cause", name=2)
    assert ends(cause) == {
        ("Z1G1", "dead_lettered"): 40, ("HUBS1", "delivered"): 20, ("HUBS2", "delivered"): 20,
    }  # fmt: skip
    assert estate.get("flows", kind="reason", name=2082)["links"] == cause["links"]
    assert column(estate.get("flows", kind="channel", name="Z1.Z1S2"), 0) == {"Z1A2": 20}
    assert column(estate.get("flows", kind="cluster", name="Z2"), 1) == {"Z2.SERVICE1": 10}
    topic = estate.get("flows", kind="topic", name=served_lakes.HOSTILE)
    assert ends(topic) == {("Z1S1", "dead_lettered"): 10, ("Z1S2", "delivered"): 10}
    assert estate.send("api/flows", params={"kind": "cause", "name": 99}).status_code == 400


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("2085", {"kind": "code", "name": "2085 MQRC_UNKNOWN_OBJECT_NAME"}),
        ("mqrc_q_full", {"kind": "code", "name": "2053 MQRC_Q_FULL"}),
        ("amq9202e", {"kind": "code", "name": "AMQ9202E"}),
        ("QM1:3", {"kind": "message", "name": "QM1:3"}),
        (f"ID:{'41' * 24}", {"kind": "message", "name": f"ID:{'41' * 24}"}),
        ("QM2", {"kind": "qmgr", "name": "QM2"}),
    ],
)
def test_search_finds_codes_and_messages(client, text, expected):
    assert client.get("search", text=text)["matches"][0] == expected


def test_a_code_is_explained_or_rejected(client):
    assert client.get("code", name="MQRC_Q_FULL")["reason"] == 2053
    assert "listener" in client.get("code", name="AMQ9202E")["fix"]
    assert "AMQ7234I" in client.get("code", name="AMQ7234I")["fix"]
    assert client.send("api/code", params={"name": "nonsense"}).status_code == 400


@pytest.mark.quick
def test_every_known_code_has_a_complete_explanation():
    for code in map(explain_code, searchable_codes()):
        assert "not named" not in code.meaning + code.fix, code


def upload(client, files, **fields):
    uploads = [{"name": x, "content": b64encode(y).decode()} for x, y in files.items()]
    return client.send("api/diagnose", "POST", json={"files": uploads, **fields})


def test_an_upload_that_is_not_evidence_gets_no_verdict_and_its_name_is_no_path(client, tmp_path):
    (real := tmp_path / "AMQERR01.LOG").write_text(log := attempt("AMQ9202E"))
    for files in ({str(real): b""}, {str(tmp_path / "new.txt"): b"good morning"}):
        response = upload(client, files)
        assert response.status_code == 400, response.text
    assert [x.read_text() for x in tmp_path.iterdir()] == [log]


def test_a_change_that_removes_the_dead_letter_queue_discards_nonpersistent_messages(
    spark, tmp_path
):
    (tmp_path / "A.mqsc").write_text(
        "* Queue manager name: A\n"
        "DEFINE QLOCAL(B) USAGE(XMITQ)\n"
        "DEFINE CHANNEL(A.B) CHLTYPE(SDR) CONNAME('b(1414)') XMITQ(B)\n"
        "DEFINE QREMOTE(Q) RNAME(MISSING) RQMNAME(B)\n"
    )
    (tmp_path / "B.mqsc").write_text(
        "* Queue manager name: B\n"
        "DEFINE QLOCAL(DLQ)\nALTER QMGR DEADQ(DLQ)\nDEFINE CHANNEL(A.B) CHLTYPE(RCVR)\n"
    )
    puts = tmp_path / "puts.csv"
    puts.write_text("qmgr,put_time,object_name,persistence\nA,2026-09-14T09:00Z,Q,NO\n")
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.ingest(sorted(tmp_path.glob("*.mqsc")), "s", valid_from="2026-09-14T06:00:00Z")
        lake.load(puts)
        lake.route(hops=8)
    with served_lakes.serving(spark, tmp_path / "lake") as client:
        flows = client.get("flows", change="ALTER QMGR DEADQ(' ') ON B")
    assert {end["disposition"] for end in flows["totals"] if end["amount"]} == {"discarded"}
