"""Rows as DISPLAY shows them: runmqsc's layout, MQ's words, and what it cannot show."""

import re

import pytest

from clwl_spark.snapshots.mqsc_writer import display_output


def queue(name="Q", observer="L", **more):
    row = {"observer": observer, "qmgr": "A", "queue": name, "cluster": "K", "qtype": "QLOCAL"}
    return row | more


def channel(qmgr, **more):
    return {"observer": "L", "qmgr": qmgr, "channel": f"TO.{qmgr}", "cluster": "K", **more}


def objects(**rows):
    """The attributes of each object that L displays."""
    shown = re.split(r"^AMQ.*\n", display_output("L", rows)[0], flags=re.MULTILINE)[1:]
    return [dict(re.findall(r"(\w+)\(([^)]*)\)", x)) for x in shown]


def left_out(**rows):
    return [(x.row, x.column) for x in display_output("L", rows)[1]]


def test_definitions_and_what_others_see_are_not_displayed():
    assert display_output("L", {"queues": [queue(observer="*"), queue(observer="B")]}) == ("", [])
    assert display_output("L", {}) == ("", [])


def test_objects_stand_in_the_order_of_their_keys():
    rows = [queue("Z"), queue("B", qmgr="B"), queue("M"), queue("M", cluster="J")]
    found = [(x["CLUSQMGR"], x["QUEUE"], x["CLUSTER"]) for x in objects(queues=rows)]
    assert found == [("A", "M", "J"), ("A", "M", "K"), ("A", "Z", "K"), ("B", "B", "K")]


@pytest.mark.parametrize(("length", "lines"), [(32, 3), (33, 4), (48, 4)])
def test_attributes_stand_in_two_columns_and_a_long_one_in_a_line_of_its_own(length, lines):
    name = "Q" * length
    text, _ = display_output("L", {"queues": [queue(name, clwlrank=1)]})
    shown = text.splitlines()[1:]
    assert len(shown) == lines
    assert {x.start() for line in shown for x in re.finditer(r"\S+", line)} == {3, 43}
    assert (shown[0] == f"   QUEUE({name})") is (lines == 4)


def test_an_own_channel_is_a_clusrcvr_and_another_s_an_automatic_sender():
    found = objects(cluster_channels=[channel("L", suspended=False), channel("A", suspended=True)])
    assert [(x["DEFTYPE"], x["SUSPEND"]) for x in found] == [
        ("CLUSSDRA", "YES"),
        ("CLUSRCVR", "NO"),
    ]


@pytest.mark.parametrize(
    ("qtype", "rname", "clusqt"),
    [("QREMOTE", "", "QMGR"), ("QREMOTE", "Q", "QREMOTE"), ("QALIAS", "", "QALIAS")],
)
def test_only_a_qremote_with_a_blank_rname_is_a_queue_manager_alias(qtype, rname, clusqt):
    (found,) = objects(queues=[queue(qtype=qtype, rname=rname)])
    assert found["CLUSQT"] == clusqt


def test_a_null_is_said_as_the_default_only_where_the_definition_says_otherwise():
    rows = [queue(clwlrank=None, clwlprty=None), queue(observer="*", clwlrank=5, clwlprty=None)]
    (found,) = objects(queues=rows)
    assert (found["CLWLRANK"], found.get("CLWLPRTY")) == ("0", None)


def test_an_unshared_queue_and_an_unknown_rname_are_named_as_left_out():
    rows = [queue("MINE", cluster=""), queue("REMOTE", qtype="QREMOTE")]
    assert [x["QUEUE"] for x in objects(queues=rows)] == ["REMOTE"]
    assert left_out(queues=rows) == [
        ("queues (L, A, MINE, )", ""),
        ("queues (L, A, REMOTE, K)", "rname"),
    ]


def test_of_a_queue_manager_only_the_qmid_is_shown_and_what_differs_is_named():
    rows = [
        {"observer": "*", "qmgr": "L", "clwlmruc": 3},
        {"observer": "L", "qmgr": "L", "qmid": "L_1", "clwlmruc": 3},
        {"observer": "L", "qmgr": "A", "qmid": "A_1", "clwlmruc": 3, "clwluseq": "LOCAL"},
        {"observer": "L", "qmgr": "B"},
    ]
    assert [x["QMID"] for x in objects(queue_managers=rows)] == ["A_1", "L_1"]
    assert left_out(queue_managers=rows) == [
        ("queue_managers (L, A)", "clwlmruc"),
        ("queue_managers (L, B)", ""),
    ]


def view(table, whole):
    return {"observer": "L", "table": table, "whole": whole}


def test_the_command_of_a_whole_view_stands_once_before_its_first_object():
    rows = {"cluster_channels": [channel("A")], "queues": [queue("M"), queue("N")]}
    text, _ = display_output("L", {**rows, "views": [view("queues", whole=True)]})
    heads = re.findall(r"^(AMQ\d+|DISPLAY.*)", text, flags=re.MULTILINE)
    assert heads == ["AMQ8441", "DISPLAY QCLUSTER(*) ALL", "AMQ8409", "AMQ8409"]


def test_a_view_that_is_not_whole_or_has_no_object_is_named_as_left_out():
    views = [view("queues", whole=False), view("cluster_channels", whole=True)]
    text, missing = display_output("L", {"queues": [queue()], "views": views})
    assert "DISPLAY" not in text
    assert [x.row for x in missing] == ["views (L, cluster_channels)", "views (L, queues)"]
