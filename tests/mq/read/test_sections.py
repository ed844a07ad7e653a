"""Whose each line of a text is, which lines count, and what a text holds that gives no row."""

import pytest

from clwl_spark.errors import IngestError
from clwl_spark.mq.read.records import DisplayObject, ScriptCommand
from clwl_spark.mq.read.scan import scan_events
from clwl_spark.mq.read.sections import read_sections, reject_unknown_lines
from clwl_spark.mq.read.state import action_name, count_skipped_content

QUEUE = "AMQ8409I: Display Queue details.\n   QUEUE({}) TYPE(QLOCAL)"
QMGR = "AMQ8408I: Display Queue Manager details.\n   QMNAME({})"
MEMBER = "AMQ8441I: Display Cluster Queue Manager details.\n   CLUSQMGR({}) DEFTYPE({})"
RUNNING = "AMQ8705I: Display Queue Manager Status Details.\n   QMNAME({}) STATUS(RUNNING)"
STATUS = "AMQ8417I: Display Channel Status details.\n   CHANNEL(C) {}"
SESSION = "Starting MQSC for queue manager {}."
DUMP = "* Queue manager name: {}"


def events(*parts):
    return list(scan_events("\n".join(parts)))


def owners(*parts, observer=None):
    """Line of each command and shown object that counts -> its queue manager."""
    sections, _ = read_sections(events(*parts), "text", observer)
    return {
        x.line: y.qmgr
        for y in sections
        for x in y.events
        if isinstance(x, ScriptCommand | DisplayObject)
    }


def test_what_stands_before_the_first_name_is_of_that_queue_manager():
    parts = ["DEF QL(A)", DUMP.format("QM1"), "DEF QL(B)", DUMP.format("QM2"), "DEF QL(C)"]
    assert owners(*parts, observer="OTHER") == {1: "QM1", 3: "QM1", 5: "QM2"}


def test_a_display_of_another_queue_manager_begins_its_text():
    parts = [QUEUE.format("A"), QMGR.format("QM1"), QMGR.format("QM2"), QUEUE.format("B")]
    assert owners(*parts) == {2: "QM1", 4: "QM1", 6: "QM2", 8: "QM2"}


def test_where_runmqsc_counts_from_one_again_another_queue_manager_may_answer():
    def run(qmgr):
        return ["     1 : DIS CLUSQMGR(*)", MEMBER.format(qmgr, "CLUSRCVR")]

    assert owners(*run("QM1"), *run("QM2")) == {1: "QM1", 3: "QM1", 4: "QM2", 6: "QM2"}


def test_a_run_that_names_nobody_is_of_the_queue_manager_before_it():
    parts = [SESSION.format("QM1"), QUEUE.format("A"), SESSION.format("QM2"), QUEUE.format("B")]
    found = owners(*parts, "One MQSC command read.", QUEUE.format("C"))
    assert found == {3: "QM1", 6: "QM2", 9: "QM2"}


def test_a_shells_words_name_what_follows_where_other_parts_of_the_text_name_themselves():
    parts = [QMGR.format("QM1"), "$ runmqsc QM2", QUEUE.format("A")]
    assert owners(*parts, observer="OTHER") == {2: "QM1", 5: "QM2"}


@pytest.mark.parametrize(
    "parts",
    [
        [MEMBER.format("QM1", "CLUSRCVR"), MEMBER.format("QM2", "CLUSRCVR")],
        [RUNNING.format("QM1"), RUNNING.format("QM2"), QUEUE.format("A")],
    ],
    ids=["receivers", "statuses"],
)
def test_of_two_names_none_is_guessed(parts):
    with pytest.raises(
        IngestError, match=r"^text: the file does not name its queue manager.* --observer"
    ):
        owners(*parts)
    assert set(owners(*parts, observer="QM3").values()) == {"QM3"}


def test_a_text_that_only_asks_needs_no_queue_manager():
    assert read_sections(events("DISPLAY QLOCAL(*)", "PING QMGR"), "text", None) == ([], [])


def test_end_counts_through_a_dumps_header_up_to_the_next_run():
    parts = [DUMP.format("QM1"), "DEF QL(A)", "end;", DUMP.format("QM2"), "DEF QL(B)"]
    assert owners(*parts) == {2: "QM1"}
    assert owners(*parts, "runmqsc QM3 <<EOF", "DEF QL(C)", "EOF") == {2: "QM1", 7: "QM3"}


def test_an_end_that_is_echoed_ends_its_own_run_alone():
    parts = [SESSION.format("QM1"), "     1 : END", "     1 : DEF QL(A)"]
    assert owners(*parts) == {3: "QM1"}


def test_a_command_that_is_typed_and_then_echoed_counts_once():
    parts = [SESSION.format("QM1"), "DEF QL(A)", "     1 : DEF QL(A)"]
    assert owners(*parts) == {3: "QM1"}
    assert read_sections(events(*parts), "text", None)[1] == []


def test_commands_in_the_prose_around_a_session_are_one_reject_and_are_not_read():
    prose = ["Then we tried these:", "DEF QL(A)", "DEF QL(B)"]
    parts = [*prose, SESSION.format("QM1"), "     1 : DEF QL(C)"]
    (reject,) = read_sections(events(*parts), "text", None)[1]
    assert (reject.line, reject.reason[:25]) == (2, "2 command(s) were ignored")
    assert owners(*parts) == {5: "QM1"}


def test_a_misspelt_command_is_told_within_a_here_document_and_not_behind_it():
    parts = ["runmqsc QM1 <<EOF", "DEF QL(A)", "DEFIEN QL(B)", "  EOF", "print channel(c)"]
    assert [x.line for x in read_sections(events(*parts), "text", None)[1]] == [3]


@pytest.mark.parametrize(
    ("line", "why"),
    [
        ("create qlocal (B)", "MQ has no verb create"),
        ("  , clwlrank(3)", "this is an attribute, but the previous line does not end with + or -"),
        ("print(x)", None),
        ("see cluster(K)", None),
        ("cluster names (two)", None),
        ("the qlocal is new", None),
    ],
)
def test_a_line_of_a_script_is_noise_unless_it_has_the_shape_of_mqsc(line, why):
    found = [(x.line, x.reason) for x in reject_unknown_lines(events("DEF QL(A)", line), "text")]
    assert found == ([(2, f"not an MQSC command: {why}")] if why else [])


def test_a_text_of_noise_is_refused_at_the_line_that_is_most_like_mqsc():
    (reject,) = reject_unknown_lines(
        events("#!/bin/sh", "  DEFIEN QL(A) " + "x" * 300, "y"), "text"
    )
    assert (reject.line, reject.text[:12], len(reject.text)) == (2, "DEFIEN QL(A)", 200)


@pytest.mark.parametrize(
    ("text", "kind"),
    [
        ("DEF NL(N) NAMES(A)", "NAMELIST"),
        ("def chl(C) chltype ( svrconn )", "SVRCONN channel"),
        ("DEFINE SERVICE(S) CONTROL(QMGR)", "DEFINE SERVICE"),
        ("STOP CHANNEL(C)", "STOP CHANNEL"),
        (STATUS.format("CHLTYPE(AMQP)"), "AMQP channel status"),
        (STATUS.format("CHLTYPE(CLUSSDR) SAVED"), "saved channel status"),
        (RUNNING.format("QM1"), "QMSTATUS"),
    ],
)
def test_what_gives_no_row_is_counted_by_kind_and_questions_are_not(text, kind):
    assert count_skipped_content(events(text, "DISPLAY QLOCAL(*)", text, "END")) == {kind: 2}


@pytest.mark.parametrize(
    "text",
    [
        "DELETE QL(A)",
        "DELETE CHANNEL(C)",
        "DEF CHL(C) CHLTYPE(SVR)",
        "SUSPEND QMGR CLUSTER(K)",
        STATUS.format("STATUS(RUNNING)"),
        STATUS.format("CHLTYPE(CLUSRCVR)"),
    ],
)
def test_one_piece_that_may_give_a_row_makes_a_text_needed(text):
    assert count_skipped_content(events("DEF NL(M)", text, "DEF NL(N)")) == {}


def test_a_description_does_not_tell_the_type_of_a_channel():
    text = "DEF CHL(C) DESCR('was CHLTYPE(RCVR)') CHLTYPE(CLUSRCVR) CLUSTER(K)"
    assert count_skipped_content(events(text)) == {}


@pytest.mark.parametrize(
    ("command", "action"),
    [("ref cluster(*)", "REFRESH CLUSTER"), ("RESET CHL(C)", "RESET CHANNEL"), ("RESUME QMGR", "")],
)
def test_an_action_is_named_in_full_words(command, action):
    assert action_name(command) == action
