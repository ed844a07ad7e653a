"""`clwl trace`: its document, links, and errors for invalid arguments."""

import json

import pytest
from support.estates.small_worlds import qmgr, queue, rcvr, remote, tables, topic
from support.lakes.templates import copy_of
from tools.trace.way_files import definitions, lake_of

from clwl_spark.cli import main
from clwl_spark.errors import UsageError
from clwl_spark.tables import XMITQ_LINKS
from clwl_spark.tools.trace.command import parse_links

pytestmark = pytest.mark.full


def outside():
    """A queue manager whose transmission queue is not named for the gateway that it leads to."""
    world = tables(
        qmgr("QMX"),
        remote("QMX", "ORDERS", "Q", "QMB", xmitq="TO.GATE"),
        queue("QMX", "TO.GATE", usage="XMITQ"),
        *(x for name in ("QMA", "QMB") for x in (qmgr(name), rcvr(name))),
        queue("QMB", "Q", "K"),
        topic("QMA", "NEWS", "/news", clroute="TOPICHOST"),
    )
    world["subscriptions"] = [{"qmgr": "QMA", "sub_name": "NEWS", "topicstr": "/news"}]
    return {table: rows for table, rows in world.items() if table != "snapshots"}


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    named = {
        "outside": outside(),
        "bounce": definitions("bouncing_without_rank"),
        "gateway": definitions("into_cluster_3"),
    }
    return lake_of(spark, tmp_path_factory.mktemp("commands") / "lake", named)


def document(capsys, lake, *words):
    capsys.readouterr()
    assert main([words[0], "--lake", lake.root, *words[1:], "--json"]) == 0
    return json.loads(capsys.readouterr().out)


def test_the_document_is_the_contract_s_with_more(capsys, lake):
    words = ("--from", "QMX", "--object", "CQ1", "--object-qmgr", "CQM")
    found = document(capsys, lake, "trace", *words)
    assert {"hops", "loop", "ends"} <= found.keys()
    assert found["snapshot_id"] == "gateway"
    first, second = found["hops"][:2]
    assert {"qmgr", "object_name", "object_qmgr", "kind", "routes", "reason"} <= first.keys()
    assert (first["kind"], first["xmitq"], first["routes"]) == ("XMITQ", "QMA", [])
    assert second["resolution_path"] == ["CQ1@CQM", "CQ1"]
    assert [x["dest_qmgr"] for x in second["routes"]] == ["QMB", "QMC", "QMD"]
    assert found["loop"] is False
    assert found["ends"][0].keys() == {"qmgr", "queue", "share"}


@pytest.mark.slow
def test_what_a_transmission_queue_leads_to_can_be_told(capsys, lake, spark, tmp_path):
    lake = copy_of(lake, tmp_path)
    words = ("trace", "--from", "QMX", "--object", "ORDERS", "--snapshot", "outside")
    guessed = document(capsys, lake, *words)
    # The message is for QMB, which the snapshot has: a direct channel is assumed.
    assert [hop["qmgr"] for hop in guessed["hops"]] == ["QMX", "QMB"]
    told = document(capsys, lake, *words, "--link", "QMX:TO.GATE=QMA")
    assert [hop["qmgr"] for hop in told["hops"]] == ["QMX", "QMA", "QMB"]
    assert told["ends"] == guessed["ends"] == [{"qmgr": "QMB", "queue": "Q", "share": 1.0}]

    lake.create([XMITQ_LINKS])
    row = [("QMX", "TO.GATE", "NOBODY")]
    lake.append("xmitq_links", spark.createDataFrame(row, XMITQ_LINKS.schema))
    lost = document(capsys, lake, *words)
    assert [(x["end"], x["xmitq"]) for x in lost["dead_ends"]] == [("LEAVES", "TO.GATE")]


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("--from", "qma", "--object", "CQ1"), "no queue manager 'qma' in snapshot gateway"),
        (
            ("--from", "QMA", "--object", "a/#", "--object-type", "TOPIC"),
            "is not a valid topic string",
        ),
        (("--from", "QMA", "--object", "CQ1", "--snapshot", "S9"), "no snapshot 'S9'"),
        (("--from", "QMA", "--object", "CQ1", "--link", "QMX"), "expected QM:XMITQ=QM2"),
        (("--from", "QMA", "--object", "CQ1", "--link", "QMX:X=ME"), "no queue manager 'ME'"),
        (("--from", "QMA", "--object", "CQ1", "--hops", "0"), "must be at least 1"),
    ],
)
def test_bad_words_end_with_2_and_one_sentence(capsys, lake, words, said):
    assert main(["trace", "--lake", lake.root, *words]) == 2
    shown = capsys.readouterr()
    assert said in shown.err
    assert shown.err.count("\n") == 1
    assert shown.out == ""


@pytest.mark.quick
def test_links_are_read():
    assert parse_links(["A:X.Y=B", "A:Z=C"]) == {("A", "X.Y"): "B", ("A", "Z"): "C"}
    for text in ("A", "A:X", "A=B", ":X=B", "A:X="):
        with pytest.raises(UsageError, match="expected QM:XMITQ=QM2"):
            parse_links([text])
