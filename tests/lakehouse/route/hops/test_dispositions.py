"""Routed messages end as the path engine says, and every summary counts those ends."""

from collections import Counter

import pytest
from deltalake import DeltaTable
from support.miscounts import miscounted_messages

import clwl_spark as cw
from clwl_spark.lakehouse.counts.dispositions import (
    DispositionCounts,
    EndingCount,
    expected_dispositions,
    sum_dispositions,
)
from clwl_spark.lakehouse.counts.reading import Counts, read_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Ending, Put
from clwl_spark.routing.paths.network import open_network

pytestmark = [pytest.mark.full, pytest.mark.slow]

MEMBER = """
* Queue manager name: {0}
ALTER QMGR DEADQ(DEAD) REPOS(K)
DEF QL(DEAD)
DEF CHL(TO.{0}) CHLTYPE(CLUSRCVR) CONNAME({0}) CLUSTER(K) USEDLQ({1})
"""
DEFINITIONS = f"""{MEMBER.format("APP", "YES")}
DEF QL(OWN)
DEF SUB(OWN) TOPICSTR('news') DEST(OWN)
DEF SUB(OWN2) TOPICSTR('hosted/own') DEST(OWN)
{MEMBER.format("GATE", "YES")}
DEF QA(IN) TARGET(WORK) CLUSTER(K) DEFBIND(NOTFIXED)
DEF QA(LOST) TARGET(NOWHERE) CLUSTER(K) DEFBIND(NOTFIXED)
DEF QR(OUT) RNAME(FAR) RQMNAME(BRANCH) CLUSTER(K)
DEF QL(BRANCH) USAGE(XMITQ)
DEF CHL(LINE) CHLTYPE(SDR) XMITQ(BRANCH) CONNAME(branch)
DEF QL(FULL) MAXDEPTH(5) CLUSTER(K)
DEF TOPIC(NEWS) TOPICSTR('news') CLUSTER(K)
DEF TOPIC(HOSTED) TOPICSTR('hosted') CLUSTER(K) CLROUTE(TOPICHOST)
DEF SUB(FULL) TOPICSTR('news') DEST(FULL)
DEF QR(PING) RNAME(PONG) RQMNAME(HOST) CLUSTER(K)
{MEMBER.format("HOST", "NO")}
DEF QL(WORK) CLUSTER(K) MAXMSGL(1000) DEFBIND(NOTFIXED)
DEF SUB(ONE) TOPICSTR('news') DEST(WORK)
DEF SUB(TWO) TOPICSTR('news') DEST(WORK)
DEF SUB(THREE) TOPICSTR('hosted/far') DEST(WORK)
DEF QR(PONG) RNAME(PING) RQMNAME(GATE)
* Queue manager name: BRANCH
DEF CHL(LINE) CHLTYPE(RCVR)
DEF QL(FAR)
"""
STATUS = """Starting MQSC for queue manager GATE.
AMQ8417I: Display Channel Status details.
   CHANNEL(LINE) CHLTYPE(SDR) CURRENT RQMNAME(BRANCH) STATUS(STOPPED) XMITQ(BRANCH)
AMQ8450I: Display queue status details.
   QUEUE(FULL) TYPE(QUEUE) CURDEPTH(5) IPPROCS(1)
"""
PUTS = {
    Put("APP", "IN", length=1000): ["delivered"],
    Put("APP", "hosted/none", object_type="TOPIC"): ["no_subscriber"],
    Put("APP", "IN", bind="ON_OPEN"): ["dead_lettered"],
    Put("APP", "LOST"): ["dead_lettered"],
    Put("APP", "OUT"): ["waiting"],
    Put("APP", "FULL"): ["dead_lettered"],
    Put("GATE", "FULL"): ["refused"],
    Put("APP", "TYPO"): ["refused"],
    Put("APP", "PING"): ["looping"],
    Put("APP", "news", object_type="TOPIC"): ["delivered"] * 3 + ["dead_lettered"],
    Put("APP", "hosted/far", object_type="TOPIC"): ["delivered"],
    Put("GATE", "hosted/far", object_type="TOPIC"): ["delivered"],
    Put("APP", "hosted/own", object_type="TOPIC"): ["delivered"],
    # Last, because later messages on its channel would wait behind it.
    Put("APP", "IN", length=1001): ["blocking"],
}
TOTALS = Counter(x for ends in PUTS.values() for x in ends)


@pytest.fixture
def lake(spark, tmp_path):
    (tmp_path / "in").mkdir()
    (tmp_path / "in" / "all.mqsc").write_text(DEFINITIONS)
    (tmp_path / "in" / "status.txt").write_text(STATUS)
    lines = ["qmgr,put_seq,put_time,object_name,object_type,bind,msg_length"] + [
        f"{x.qmgr},{n},2026-02-01T00:00:{n:02}Z,{x.object_name},{x.object_type},{x.bind},{x.length}"
        for n, x in enumerate(PUTS, 1)
    ]
    (tmp_path / "puts.csv").write_text("\n".join(lines) + "\n")
    opened = cw.lake(str(tmp_path / "lake"))
    opened.ingest(tmp_path / "in", snapshot="S1", valid_from="2026-01-01T00:00:00Z")
    opened.load(tmp_path / "puts.csv")
    return opened, Lake(spark, str(tmp_path / "lake"))


def assert_ends_as_flows(tables):
    found = sum_dispositions(read_counts(tables))
    assert (found.totals, found.is_expected) == (TOTALS, False)
    flows = expected_dispositions(Paths(open_network(tables, "S1")), dict.fromkeys(PUTS, 1))
    assert dict(found.endings) == dict(flows.endings)


def assert_one_disposition_each(tables):
    assert miscounted_messages(tables).collect() == []
    rows = [x for x in tables.rows("hops") if x["disposition"]]
    for put_seq, (put, ends) in enumerate(PUTS.items(), 1):
        if put.object_type == "QUEUE":
            assert [x["disposition"] for x in rows if x["put_seq"] == put_seq] == ends


@pytest.mark.core
def test_routed_messages_and_copies_end_as_their_traced_flows_predict(lake):
    opened, tables = lake
    opened.route(hops=3)
    assert_ends_as_flows(tables)
    assert_one_disposition_each(tables)
    waiting = sorted((x for x in tables.rows("hops") if x["put_seq"] == 5), key=lambda x: x["hop"])
    assert [(x["ends"], x["cause_object"]) for x in waiting] == [
        (None, None),
        (None, "LINE"),
        ("QUEUE", None),
    ]


@pytest.mark.core
def test_puts_that_were_not_followed_end_as_unknown_unless_they_failed(lake, tmp_path):
    opened, tables = lake
    opened.route(hops=0)
    found = sum_dispositions(read_counts(tables))
    assert found.totals == {"refused": 1, "unknown": tables.count("outcomes") - 1}
    assert found.assessment.verdict == "harm"
    assert all("--hops 8" in ending.fix for ending, _ in found.endings)
    in_view = opened.view("dispositions_per_hour").groupBy("disposition").sum("messages")
    assert dict(map(tuple, in_view.collect())) == found.totals

    (tmp_path / "more.csv").write_text(
        "qmgr,put_seq,put_time,object_name\nAPP,20,2026-02-01T00:01:00Z,OWN\n"
        "APP,21,2026-02-01T00:01:01Z,TYPO\n"
    )
    opened.route(hops=3)
    opened.load(tmp_path / "more.csv")
    opened.route(hops=0)
    mixed = sum_dispositions(read_counts(tables))
    assert mixed.totals == TOTALS + Counter(["unknown", "refused"])


def test_a_path_whose_later_hops_are_lost_ends_as_unknown(lake):
    opened, tables = lake
    opened.route(hops=3)
    (put,) = tables.rows("outcomes", "put_seq", [1])
    DeltaTable(f"{tables.root}/paths").delete(f"path_id = {put['path_id']} AND hop > 1")
    found = sum_dispositions(Counts.of_detail(Lake(tables.spark, tables.root)))
    assert found.totals == TOTALS - Counter(["delivered"]) + Counter(["unknown"])


@pytest.mark.quick
def test_the_verdict_names_the_cause_that_holds_most_messages_on_all_senders():
    waiting = [Ending(Disposition.WAITING, x, "XQ", channel="TO.BARN") for x in "ABC"]
    full = Ending(Disposition.DEAD_LETTERED, "SILO", "DLQ", 2053)
    counts = [EndingCount("S", x, None, 6 if x is full else 4) for x in (full, *waiting)]
    summary = DispositionCounts(counts).assessment.summary
    assert "XQ" in summary
    assert "SILO" not in summary
