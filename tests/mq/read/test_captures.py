"""What was captured completely, and the limits and listeners that decide about delivery."""

import pytest
from mq.read.mqsc_texts import chstatus, one, queue, read_own, session, two_columns
from support.estates.readings import read_text, read_texts

STATUS = chstatus("CHANNEL(C)", "CHLTYPE(SDR)", "STATUS(RUNNING)")
NONE = "AMQ8420I: Channel Status not found."
OBJECTS = "DEFINE QLOCAL(Q)\nDEFINE CHANNEL(C) CHLTYPE(RCVR)\n"


def captured(reading):
    return {x["subject"]: x["whole"] for x in reading.rows["captures"]}


@pytest.mark.parametrize(
    ("command", "answer", "expected"),
    [
        ("DISPLAY CHSTATUS(*) ALL", STATUS, {"CHSTATUS": True}),
        ("dis chs('*')", NONE, {"CHSTATUS": True}),
        ("DIS CHS(*)", "CSQM297I !QM1 CSQMDRTC NO CHSTATUS FOUND", {"CHSTATUS": True}),
        ("DIS CHS(*)", "AMQ8135E: Not authorized.", {"CHSTATUS": False}),
        ("DIS CHS(*)", f"{STATUS}\nAMQ8135E: Not authorized.", {"CHSTATUS": False}),
        ("DIS CHS(*)", STATUS.replace("RUNNING", "DOZING"), {}),
        ("DIS CHS(*)", "", {}),
        ("DIS CHS(C*)", STATUS, {}),
        ("DIS CHS(*) SAVED", NONE, {}),
        ("DIS CHS(*) WHERE(STATUS EQ RUNNING)", STATUS, {}),
        ("DIS SUB(*) SUBTYPE(ALL)", "AMQ8464E: not found.", {"SUB": True, "PROXYSUB": True}),
    ],
)
def test_a_display_is_whole_only_if_it_is_unfiltered_and_answered(command, answer, expected):
    assert captured(read_text(session("QM1", f"     1 : {command}", answer), "log")) == expected


@pytest.mark.parametrize(("pipe", "is_whole"), [("", True), ("| tee x", True), ("| grep C", False)])
def test_output_that_went_through_grep_is_not_whole(pipe, is_whole):
    text = f'$ echo "DIS CHS(*)" | runmqsc QM1 {pipe}\n{STATUS}'
    assert bool(captured(read_text(text, "log"))) == is_whole


@pytest.mark.parametrize(
    ("options", "body", "is_whole"),
    [
        ("-a", OBJECTS, True),
        ("-t all -x object -n *", OBJECTS, True),
        ("-t channel", OBJECTS, False),
        ("-n APP*", OBJECTS, False),
        ("-a", "DEFINE QLOCAL(Q)", False),
        ("-a", f"{OBJECTS}DEFINE CHANNEL(D) +", False),
    ],
)
def test_a_dump_is_whole_unless_it_is_filtered_or_cut(options, body, is_whole):
    subjects = captured(read_own(f"* Command issued: dmpmqcfg -m QM1 {options}\n{body}"))
    assert set(subjects) == ({"DUMP", "QUEUE", "CHANNEL", "TOPIC"} if is_whole else set())


def test_a_script_is_whole_unless_part_of_it_is_rejected():
    assert captured(read_own(OBJECTS)) == {"SCRIPT": True}
    assert captured(read_own(f"{OBJECTS}DEFINE CHANNEL(D) CHLTYPE(NONE)")) == {}


@pytest.mark.parametrize("order", [1, -1])
def test_limits_and_listener_status_are_merged_from_all_files(order):
    script = "DEF QL(Q) MAXMSGL(9)\nDEF LISTENER(L) TRPTYPE(TCP) PORT(1415) CONTROL(QMGR)"
    running = two_columns("AMQ8631I: x", ["LISTENER(L)", "STATUS(RUNNING)", "PORT(1414)"])
    shown = session("QM1", queue("QUEUE(Q)", "TYPE(QLOCAL)", "MAXDEPTH(7)"), running)
    reading = read_texts([("a", script), ("b", shown)][::order], "QM1")
    assert reading.rejects == []
    row, listener = one(reading, "queues"), one(reading, "listeners")
    assert (row["maxdepth"], row["maxmsgl"]) == (7, 9)
    assert [listener[x] for x in ("port", "control", "status")] == [1414, "QMGR", "RUNNING"]
