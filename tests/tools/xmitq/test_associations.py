"""Which transmission queue each channel has, gets, and why."""

import pytest
from support.estates.small_worlds import (
    at,
    message_channel,
    qmgr,
    queue,
    rcvr,
    sender,
    snapshot,
    tables,
)
from support.lakes.templates import lake_with
from support.random_cases.worlds import put_rows

from clwl_spark.snapshots.catalog import MissingSnapshotError, select_snapshot
from clwl_spark.snapshots.views import UnknownQueueManagerError
from clwl_spark.tools.xmitq.associations import (
    Association,
    SwitchCause,
    read_associations,
    shared_xmitq_warnings,
)

pytestmark = pytest.mark.full

OLD = "SYSTEM.CLUSTER.TRANSMIT.QUEUE"


def test_each_channel_of_the_clusters_with_now_next_and_matches(lake):
    found = [x.to_json() for x in read_associations(lake, "GATE", "S1")]
    names = ("channel", "remote_qmgr", "current", "next", "pending")
    assert [tuple(x[name] for name in names) for x in found] == [
        ("CL1.QM1", "QM1", OLD, "XMITQ.CL1.QM1", True),
        ("CL1.QM2", "QM2", "XMITQ.CL1", "XMITQ.CL1", False),
        ("CS.QM3", "QM3", None, OLD, False),
    ]
    assert found[0]["matches"] == [
        {"xmitq": "XMITQ.CL1.QM1", "clchname": "CL1.QM1"},
        {"xmitq": "XMITQ.CL1", "clchname": "CL1.*"},
        {"xmitq": "XMITQ.CL.QM", "clchname": "CL*.QM*"},
    ]
    assert found[0]["why"] == (
        "CLCHNAME(CL1.QM1) of XMITQ.CL1.QM1 matches the channel name exactly, "
        "and takes precedence over XMITQ.CL1: CL1.* is less specific"
    )
    assert found[2]["why"] == "no CLCHNAME matches, and DEFCLXQ is SCTQ"


def test_a_queue_manager_in_no_cluster_has_no_channels(lake):
    assert read_associations(lake, "LONE", "S1") == []


def test_unknown_names_are_refused(lake):
    with pytest.raises(UnknownQueueManagerError, match="no queue manager 'NOBODY'"):
        read_associations(lake, "NOBODY", "S1")
    with pytest.raises(MissingSnapshotError, match="no snapshot 'S7'"):
        select_snapshot(lake, "S7")
    assert select_snapshot(lake, None) == select_snapshot(lake, "S1") == "S1"


@pytest.mark.quick
@pytest.mark.parametrize(
    ("matches", "why"),
    [
        ([("A", "T*")], "CLCHNAME(T*) of A matches with one trailing *"),
        ([("A", "*T")], "CLCHNAME(*T) of A matches with a * before other text"),
        (
            [("A", "*T*"), ("B", "*")],
            "2 wildcards, and takes precedence over B: * is less specific",
        ),
        ([("A", "TO*"), ("B", "T*")], "over B: it has 2 literal characters, compared with 1"),
        ([("A", "T*"), ("B", "T*")], "equally specific, so clwl picks the lower queue name"),
    ],
)
def test_why_one_definition_wins(matches, why):
    of = Association("TO", "QM", None, "A", matches, "SCTQ")
    assert why in of.why
    assert not of.pending


@pytest.mark.quick
@pytest.mark.parametrize(
    ("current", "following", "matches", "more", "cause"),
    [
        ("A", "B", [("B", "T*")], {"current_is_gone": True}, SwitchCause.PRESENT_IS_GONE),
        ("A", OLD, [], {}, SwitchCause.PRESENT_FITS_LESS),
        ("A", "B", [("B", "T*")], {}, SwitchCause.PRESENT_FITS_LESS),
        ("A", "B", [("B", "TO"), ("A", "T*")], {}, SwitchCause.ANOTHER_FITS_BETTER),
        ("A", "B", [("B", "TO*"), ("A", "T*")], {"clchname_before": "TO"},
         SwitchCause.PRESENT_FITS_LESS),
        ("A", "B", [("B", "TO"), ("A", "T*")], {"clchname_before": "*"},
         SwitchCause.ANOTHER_FITS_BETTER),
        (OLD, "B", [("B", "T*")], {}, SwitchCause.ANOTHER_FITS_BETTER),
        (OLD, "SYSTEM.CLUSTER.TRANSMIT.TO", [], {}, SwitchCause.DEFCLXQ_CHANGED),
        ("B", "B", [("B", "T*")], {}, None),
        (None, "B", [("B", "T*")], {}, None),
    ],
)  # fmt: skip
def test_the_three_kinds_of_change(current, following, matches, more, cause):
    assert Association("TO", "QM", current, following, matches, "SCTQ", **more).cause is cause


@pytest.mark.quick
def test_what_the_old_queue_holds():
    def text(**more):
        return Association("TO", "QM", "A", OLD, [], "SCTQ", **more).text

    assert "unknown: check XQMSGSA" in text()
    assert "holds no message" in text(backlog=0)
    assert "A still holds 1 message for the channel" in text(backlog=1)
    assert "A does not exist" in text(backlog=3, current_is_gone=True)


@pytest.mark.slow
def test_a_queue_manager_whose_last_queue_was_deleted_has_none(spark, tmp_path):
    there = [qmgr("GATE"), *(rcvr(x) for x in ("GATE", "QM1")), queue("QM1", "Q", "K")]
    link = sender("GATE", "QM1", "STOPPED", xmitq="XMIT.A", backlog=5)
    own = queue("GATE", "XMIT.A", usage="XMITQ", clchname="TO.*")
    heads = [snapshot("S1", 0), snapshot("S2", 1)]
    lake = lake_with(spark, tmp_path)
    rows = tables(*heads, *at("S1", *there, own, link), *at("S2", *there, link))
    for name, found in rows.items():
        put_rows(lake, name, found)
    (gone,) = (x.to_json() for x in read_associations(lake, "GATE", "S2"))
    assert (gone["cause"], gone["current_is_gone"]) == ("PRESENT_IS_GONE", True)
    assert "XMIT.A does not exist" in gone["text"]


@pytest.mark.slow
def test_sender_and_server_channels_on_the_same_queues_are_told(spark, tmp_path):
    lake = lake_with(spark, tmp_path)
    rows = tables(
        qmgr("GATE"), *(rcvr(x) for x in ("GATE", "QM1", "QM2", "QM3")),
        queue("GATE", "NEW", usage="XMITQ", clchname="TO.QM1"),
        queue("GATE", "FAR", usage="XMITQ"),
        sender("GATE", "QM1", "RUNNING", xmitq=OLD),
    )  # fmt: skip
    rows["message_channels"] = [
        {"snapshot_id": "S1", **row}
        for _, row in (
            message_channel("GATE", "B.NEXT", "NEW", conname="far(1414)"),
            message_channel("GATE", "A.NOW", OLD, chltype="SVR"),
            message_channel("GATE", "ELSEWHERE", "FAR"),
            message_channel("GATE", "NOWHERE", ""),
            message_channel("QM1", "OF.ANOTHER", OLD),
        )
    ]
    for name, found in rows.items():
        put_rows(lake, name, found)
    found = read_associations(lake, "GATE", "S1")
    assert [(x.channel, [y.channel for y in x.message_channels]) for x in found] == [
        ("TO.QM1", ["A.NOW", "B.NEXT"]), ("TO.QM2", ["A.NOW"]), ("TO.QM3", ["A.NOW"]),
    ]  # fmt: skip
    text = found[0].to_json()["message_channels"][1]["text"]
    assert text.startswith("B.NEXT (CHLTYPE(SDR)) uses NEW, the transmission queue of")
    assert "channel TO.QM1. It would take messages meant for other queue managers" in text
    assert "does not move messages: any that are on NEW stay there" in text
    assert found[0].to_json()["message_channels"][1] == {
        "channel": "B.NEXT", "chltype": "SDR", "xmitq": "NEW", "conname": "far(1414)",
        "text": text,
    }  # fmt: skip
    first, second = shared_xmitq_warnings(found)
    assert f"{OLD}, the transmission queue of cluster-sender channel TO.QM1 and 2 more" in first
    assert second == text


def test_where_no_channel_is_beside_it_says_none(lake):
    assert [x.to_json()["message_channels"] for x in read_associations(lake, "GATE", "S1")] == [
        []
    ] * 3
