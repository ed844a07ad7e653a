"""`where` and a message's page end each message as the view `puts` does."""

from collections import Counter
from unittest.mock import patch

import pytest
from support.estates.post_office import SENDER, depth, sender, texts, write
from support.lakes import served_lakes

import clwl_spark as cw
from clwl_spark.lakehouse.publish.publishing import publish_traffic
from clwl_spark.lakehouse.route.run import RouteOptions, route

pytestmark = pytest.mark.full

NEWS = "DEFINE TOPIC(NEWS) TOPICSTR('news') CLUSTER(K)"
SUBSCRIBERS = [
    (qmgr, f"DEFINE QLOCAL(NEWS.IN)\nDEFINE SUB({qmgr}.NEWS) TOPICSTR('news') DEST(NEWS.IN)")
    for qmgr in ("GATE", "DEPOT")
]
FULL = [("DEPOT", depth("ORDERS", 5000, 1))]
NO_DEADQ = ("DEPOT", "ALTER QMGR DEADQ(' ')")
LOOP = [
    ("GATE", "DEFINE QREMOTE(ROUND) RNAME(ROUND) RQMNAME(DEPOT)"),
    ("DEPOT", "DEFINE QREMOTE(ROUND) RNAME(ROUND) RQMNAME(GATE)"),
]
SEND = "SHOP,QUEUE,SEND,1"
CASES = {
    "delivered": (texts(), SEND),
    "no_reader": (texts([("DEPOT", "ALTER QLOCAL(ORDERS) GET(DISABLED)")]), SEND),
    "refused": (texts(), "SHOP,QUEUE,SENT,1"),
    "waiting": (texts([], [("SHOP", sender("STOPPED"))]), SEND),
    "waiting without a channel": (texts([("SHOP", f"{SENDER} XMITQ(OTHER)")]), SEND),
    "dead_lettered": (texts([], FULL), SEND),
    "dead_lettered on the gateway": (texts([("GATE", "ALTER QALIAS(ORDERS.IN) TARGET(X)")]), SEND),
    "dead_lettered by a channel": (
        texts([("DEPOT", "ALTER CHANNEL(K.DEPOT) CHLTYPE(CLUSRCVR) MAXMSGL(1000)")]),
        SEND,
    ),
    "blocking": (texts([NO_DEADQ], FULL), SEND),
    "discarded": (texts([NO_DEADQ], FULL), "SHOP,QUEUE,SEND,0"),
    "looping": (texts(LOOP), "GATE,QUEUE,ROUND,1"),
    "unknown": (texts(), "KIOSK,QUEUE,ORDERS,1"),
    "no_subscriber": (texts([("GATE", NEWS)]), "GATE,TOPIC,news,1"),
    "delivered twice": (texts([("GATE", NEWS), *SUBSCRIBERS]), "GATE,TOPIC,news,1"),
    "unknown in quarantine": (texts(), SEND),
}
FAILING_GATE = """suite: strict
table: queue_managers
expectations:
  - id: strict.many
    expect: expect_table_row_count_to_be_between
    with: {min_value: 100}
    title: There are many queue managers.
    why: The test needs a quarantine.
    remedy: None.
"""
STATES = {
    "arrived": "ARRIVED",
    "waiting": "WAITS",
    "failed": "FAILED",
    "unknown": "UNKNOWN",
    "no_subscriber": "NO_SUBSCRIBER",
}


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    """A snapshot and a put for each case, a minute apart. A kept column names the case."""
    folder = tmp_path_factory.mktemp("ends")
    lake = cw.lake(folder / "lake", spark=spark, create=True)
    lines = ["name,qmgr,object_type,object_name,persistent,put_time,msg_length"]
    for minute, (name, (files, put)) in enumerate(CASES.items()):
        time = f"2026-01-01T00:{minute:02}:00Z"
        lake.ingest(write(folder / f"s{minute}", files), f"s{minute}", valid_from=time)
        lines.append(f"{name},{put},{time},2000")
    (folder / "puts.csv").write_text("\n".join([*lines, ""]))
    lake.load(folder / "puts.csv", keep_columns=["name"])
    # The snapshots are separate cases. `lake.route` would end one's waits under the next.
    route(lake.tables, RouteOptions(hops=8))
    (folder / "strict.yml").write_text(FAILING_GATE)
    # So would any other command that writes, when it publishes.
    with patch("clwl_spark.lakehouse.publish.publishing.refresh_endings"):
        last = lake.validate(f"s{len(CASES) - 1}", gates=folder / "strict.yml")
        publish_traffic(lake.tables, "", as_it_is=True)
    assert last.status == "QUARANTINED"
    return lake


@pytest.fixture(scope="module")
def puts(lake):
    return [row.asDict() for row in lake.view("puts").collect()]


@pytest.fixture(scope="module")
def client(spark, lake):
    with served_lakes.serving(spark, lake.tables.root) as client:
        yield client


@pytest.mark.parametrize("name", CASES)
def test_a_message_ends_as_in_puts(client, puts, name):
    rows = [row for row in puts if row["name"] == name]
    assert {row["disposition"] for row in rows} == {name.split()[0]}
    (message,) = client.get("where", message=name)

    columns = ("disposition", "final_qmgr", "final_queue", "reason", "subscription", "detail")
    keys = ("disposition", "qmgr", "queue", "reason", "subscription", "detail")
    stated = Counter(tuple(end[key] or None for key in keys) for end in message["dispositions"])
    if name == "unknown in quarantine":
        assert message["hops"] == []
    assert stated == Counter(tuple(row[column] or None for column in columns) for row in rows)

    for row in rows:
        assert message["state"] == STATES[row["progress"]]
        assert (row["final_queue"] or "") in message["summary"]
        assert (row["detail"] or "") in message["summary"]
    hops = message["hops"]
    assert {hop["reason"] for hop in hops} - {0, None} <= {row["reason"] for row in rows}
    assert ("ARRIVED" in {hop["state"] for hop in hops}) <= rows[0]["has_arrived"]
    assert "(none)" not in str(message)


def test_no_status_is_cited_that_was_not_ingested(client):
    (message,) = client.get("where", message="delivered")
    assert "assumed to run" in message["hops"][1]["why"]


def test_the_waiting_messages_are_listed(client):
    listed = client.get("traffic/messages", cause="waiting")["messages"]
    assert [row["kept"]["name"] for row in listed] == ["waiting", "waiting without a channel"]
