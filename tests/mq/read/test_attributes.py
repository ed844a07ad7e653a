"""Attributes that name resolution needs, unknown attributes, and names given as values."""

import pytest
from mq.read.mqsc_texts import HEADER, one, read_own, session, two_columns
from support.estates.readings import apply_changes, read_text, read_texts

from clwl_spark.mq.read.texts import parse_file
from clwl_spark.snapshots.mqsc_writer import qmgr_file_contents

SCTQ = "SYSTEM.CLUSTER.TRANSMIT.QUEUE"


def shown_queue(*attributes):
    return two_columns("AMQ8409I: Display Queue details.", attributes)


@pytest.mark.parametrize(
    ("command", "table", "expected"),
    [
        ("ALTER QMGR DEADQ(DLQ)", "queue_managers", {"deadq": "DLQ", "igq": None}),
        ("ALTER QMGR DEADQ(' ') IGQ(ENABLED)", "queue_managers", {"deadq": "", "igq": True}),
        ("ALTER QMGR SQQMNAME(IGNORE)", "queue_managers", {"sqqmname": "IGNORE", "deadq": None}),
        ("DEF QA(A) TARGET(T) TARGTYPE(TOPIC)", "queues", {"targtype": "TOPIC"}),
        ("DEF QL(A) STREAMQ(B) STRMQOS(MUSTDUP)", "queues", {"streamq": "B", "strmqos": "MUSTDUP"}),
        ("DEF QL(A) QSGDISP(SHARED) CFSTRUCT(S)", "queues", {"qsgdisp": "SHARED"}),
        ("DEF QMODEL(M) PUT(DISABLED)", "queues", {"qtype": "QMODEL", "put_enabled": False}),
        ("DEF TOPIC(T) TOPICSTR('t') WILDCARD(BLOCK)", "topics", {"wildcard": "BLOCK"}),
        (f"ALTER QL({SCTQ}) PUT(DISABLED)", "queues", {"usage": "XMITQ", "put_enabled": False}),
        ("DEF QL(X) LIKE(SYSTEM.CLUSTER.TRANSMIT.MODEL.QUEUE)", "queues", {"usage": "XMITQ"}),
        ("ALTER QL(SYSTEM.DEAD.LETTER.QUEUE) PUT(DISABLED)", "queues", {"usage": None}),
        ("ALTER TOPIC(SYSTEM.BASE.TOPIC) PUB(DISABLED)", "topics", {"pub_enabled": False}),
        ("DEF CHL(IN) CHLTYPE(RCVR) USEDLQ(NO)", "message_channels", {"usedlq": "NO"}),
    ],
)
def test_an_attribute_is_stored_and_survives_export(command, table, expected):
    reading = read_own(command)
    (text,), left_out = qmgr_file_contents("QM1", reading.rows)
    again = read_text(text, "export")
    assert (reading.rejects, again.rejects, left_out) == ([], [], [])
    for row in (one(reading, table), one(again, table)):
        assert {column: row[column] for column in expected} == expected


def test_export_quotes_strings_but_not_keywords():
    script = (
        "ALTER QMGR PSMODE(ENABLED) DEFCLXQ(CHANNEL)\nDEF QA(A) TARGET('b') DEFBIND(NOTFIXED)\n"
        "SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('g') AUTHADD(PUT)"
    )
    (text,), _ = qmgr_file_contents("QM1", read_own(script).rows)
    wanted = {"PSMODE(ENABLED)", "DEFCLXQ(CHANNEL)", "DEFBIND(NOTFIXED)", "OBJTYPE(QUEUE)"}
    assert {*wanted, "TARGET('b')", "GROUP('g')"} <= set(text.split())


def test_altering_a_default_object_or_a_limit_gives_no_queue():
    script = "ALTER QL(SYSTEM.DEFAULT.LOCAL.QUEUE) PUT(DISABLED)\nALTER QL(SYSTEM.X) MAXDEPTH(9)"
    assert read_own(script).rows["queues"] == []


def test_an_unknown_attribute_is_noted_once_and_the_rest_is_used():
    script = "ALTER QMGR AUTHEVSC(FAILURES) CLWLUSEQ(ANY)\nDEF QL(A) NOVEL(1)\nDEF QL(B) NOVEL(2)"
    reading = read_own(script)
    assert (reading.rejects, one(reading, "queue_managers")["clwluseq"]) == ([], "ANY")
    assert len(reading.rows["queues"]) == 2
    assert parse_file(script, "f", "QM1").states[0].unknown == {"AUTHEVSC": 1, "NOVEL": 2}


def test_an_unknown_attribute_in_a_change_keeps_the_change():
    changes = apply_changes(
        read_own("DEF QL(A)").rows, "ALTER QL(A) NOVEL(1) CLWLRANK(3)", "f", "QM1"
    )
    assert (changes.rejects, one(changes, "queues")["clwlrank"]) == ([], 3)


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("CLUSTR(K)", "CLUSTER"),
        ("PTU(DISABLED)", "PUT"),
        ("BIND(NOTFIXED)", "DEFBIND"),
        ("CLWLPRIORITY(1)", "CLWLPRTY"),
        ("PRIORITY(1)", "CLWLPRTY"),
        ("RANK(1)", "CLWLRANK"),
    ],
)
def test_a_misspelt_routing_attribute_rejects_the_command(typed, meant):
    reading = read_own(f"DEF QL(A) {typed}")
    (reject,) = reading.rejects
    assert reading.rows["queues"] == []
    assert f"misspelling of {meant}" in reject.reason


@pytest.mark.parametrize(
    "command", ["DEF QL(A) TARGET(B)", "DEF QA(A) MAXDEPTH(1)", "DEF QL(A) now"]
)
def test_an_attribute_of_another_type_or_a_stray_word_rejects_the_command(command):
    reading = read_own(command)
    assert (len(reading.rejects), reading.rows["queues"]) == (1, [])


@pytest.mark.parametrize(
    "command",
    [
        'DEF QA(A) TARGET("B")',
        "DEF QA(A) TARGET('queue:///B')",
        "DEF QR(A) RNAME('B C') RQMNAME(QM2)",
        "DEF QR(A) RNAME(B) RQMNAME(${QM})",
        f"DEF QR(A) XMITQ({'X' * 49})",
        "DEF QL(A) CLCHNAME('TO-*')",
        "ALTER QMGR DEADQ(<DLQ>)",
        "DEF SUB(S) TOPICSTR('t') DEST('a?')",
    ],
)
def test_an_invalid_name_as_a_value_rejects_the_command(command):
    reading = read_own(command)
    assert len(reading.rejects) == 1
    assert not any(reading.rows.values())


def test_names_as_values_may_be_padded_blank_or_generic():
    reading = read_own("DEF QR(A) RNAME(' b ') XMITQ(' ')\nDEF QL(X) CLCHNAME('TO.*')")
    remote, local = reading.rows["queues"]
    assert (remote["rname"], remote["xmitq"], local["clchname"]) == ("b", "", "TO.*")


def test_an_invalid_name_in_display_output_is_rejected():
    reading = read_text(session("QM1", shown_queue("QUEUE(A)", "TYPE(QALIAS)", "TARGET(B C)")), "f")
    assert (len(reading.rejects), reading.rows["queues"]) == (1, [])


LOCAL = shown_queue("QUEUE(X)", "TYPE(QLOCAL)", "USAGE(XMITQ)")


def asked(command, output=LOCAL):
    return session("QM1", f"     1 : {command}", output)


@pytest.mark.parametrize(
    ("texts", "complete"),
    [
        (["DEF QL(A)"], True),
        (["DEF CHL(C) CHLTYPE(CLUSRCVR) CLUSTER(K)"], True),
        ([asked("DISPLAY QUEUE(*) ALL")], True),
        ([asked("dis ql(*) usage"), asked("dis qa(*)", ""), asked("dis qr(*)", "")], True),
        (["DEF QL(X) USAGE(XMITQ)", asked("DISPLAY QLOCAL(X) ALL")], True),
        ([asked("DISPLAY QUEUE(X*) ALL")], False),
        ([asked("DISPLAY QUEUE(*) WHERE(CURDEPTH GT 0)")], False),
        ([asked("DISPLAY QLOCAL(*) ALL")], False),
        ([asked("DISPLAY QUEUE(*)", shown_queue("QUEUE(X)", "TYPE(QLOCAL)"))], False),
        ([asked("DISPLAY QUEUE(*) ALL", LOCAL + "\nAMQ8135E: Not authorized.")], False),
        (["ALTER QMGR REPOS(K)", asked("DISPLAY QLOCAL(X) ALL")], False),
    ],
)
def test_queues_are_complete_unless_a_filter_may_hide_some(texts, complete):
    reading = read_texts([(f"f{at}", text) for at, text in enumerate(texts)], "QM1")
    (text,), _ = qmgr_file_contents("QM1", reading.rows)
    for rows in (reading, read_text(text, "export")):
        assert one(rows, "queue_managers")["queues_complete"] is complete


def test_a_change_script_does_not_complete_a_filtered_base_but_a_dump_does():
    base = read_text(asked("DISPLAY QLOCAL(X) ALL"), "f").rows
    assert "queue_managers" not in apply_changes(base, "DEF QL(B)", "f", "QM1").rows
    dump = HEADER.format(qmgr="QM1") + "ALTER QMGR +\n*  ALTDATE(2026-01-02) +\n  FORCE\n"
    assert one(apply_changes(base, dump, "f", "QM1"), "queue_managers")["queues_complete"]


GROUP = """\
CSQ5100I %ZA1 DISPLAY GROUP report ...
CSQ5102I %ZA1 Queue managers in group ZAG
--------------------------------------------------------
Name Num Prefix   Status   Ver Db2  Connection
--------------------------------------------------------
ZA1    1 %ZA1     ACTIVE   930 DBA1 ACTIVE
ZA2    2 %ZA2     INACTIVE 930 DBA2 INACTIVE
DISPLAY GROUP report complete
CSQM401I %ZA1 QUEUE(WORK) TYPE(QLOCAL) QSGDISP(SHARED)
"""


def test_display_group_names_the_group_of_every_member():
    reading = read_text(GROUP, "f")
    groups = {x["qmgr"]: x["qsgname"] for x in reading.rows["queue_managers"]}
    assert (groups, reading.rejects) == ({"ZA1": "ZAG", "ZA2": "ZAG"}, [])
    assert one(reading, "queues")["qmgr"] == "ZA1"


def test_a_misspelt_object_type_without_a_name_is_rejected():
    (reject,) = read_own("DEF QL(A)\nALTER QMGRR REPOS(K)").rejects
    assert (reject.line, "QMGRR" in reject.reason) == (2, True)


def test_a_list_of_exits_is_the_same_in_a_command_a_display_and_an_export():
    attributes = ["CHANNEL(IN)", "CHLTYPE(RCVR)", "MSGEXIT(a(A), b(B))"]
    shown = session("QM1", two_columns("AMQ8414I: Display Channel details.", attributes))
    script = "DEF CHL(IN) CHLTYPE(RCVR) MSGEXIT('a(A)','b(B)')"
    reading = read_texts([("a", script), ("b", shown)], "QM1")
    assert (one(reading, "message_channels")["msgexit"], reading.rejects) == ("a(A),b(B)", [])
    assert "MSGEXIT('a(A)','b(B)')" in qmgr_file_contents("QM1", reading.rows)[0][0]


def test_export_writes_the_read_only_group_name_as_a_comment():
    row = {"observer": "*", "qmgr": "ZA1", "qsgname": "ZAG"}
    (text,), _ = qmgr_file_contents("ZA1", {"queue_managers": [row]})
    assert [line[0] for line in text.splitlines() if "QSGNAME" in line] == ["*"]
    assert one(read_text(text, "export"), "queue_managers")["qsgname"] == "ZAG"
