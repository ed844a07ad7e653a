"""A text is cut into commands, shown objects and marks, each with the line that it begins in."""

import pytest

from clwl_spark.mq.read.records import (
    CommandFailure,
    DisplayObject,
    OtherLine,
    QmgrHint,
    ScriptCommand,
    SessionEnd,
    SessionStart,
    SkippedOutput,
    UnreadableText,
)
from clwl_spark.mq.read.scan import scan_events


def events(*lines):
    return list(scan_events("\n".join(lines)))


def kinds(*lines):
    return [(type(x), x.line) for x in events(*lines)]


def test_a_session_is_its_opening_commands_answers_and_end():
    assert events(
        "Starting MQSC for queue manager QM.1.",
        "",
        "     1 : define qlocal(A) +",
        "       :   cluster(K)",
        "AMQ8150E: IBM MQ object already exists.",
        "     2 : DIS QL(A)",
        "AMQ8409I: Display Queue details.",
        "   QUEUE(A)                                TYPE(QLOCAL)",
        "2 MQSC commands read.",
    ) == [
        SessionStart(1, "QM.1", "session"),
        ScriptCommand(3, "define qlocal(A) cluster(K)", "DEFINE", 1),
        CommandFailure(5),
        ScriptCommand(6, "DIS QL(A)", "DIS", 2),
        DisplayObject(8, "queue", {"QUEUE": "A", "TYPE": "QLOCAL"}),
        SessionEnd(9),
    ]


@pytest.mark.parametrize(
    ("line", "opening"),
    [
        ("* Queue manager name: qm1", ("qm1", "dump", "")),
        ("## Queue manager : 'QM1' **", ("QM1", "dump", "")),
        ("runmqsc -e QM1 <<EOF", ("QM1", "here", "EOF")),
        ("su mqm -c runmqsc \"QM1\" > log <<- 'DONE'", ("QM1", "here", "DONE")),
        ("CSQU055I  Target queue manager is CSQ1", ("CSQ1", "zos", "")),
    ],
)
def test_a_line_may_say_whose_text_follows(line, opening):
    assert events(line) == [SessionStart(1, *opening)]


def test_a_session_in_another_language_is_known_by_the_copyright_above_it():
    line = "MQSC wird gestartet, Warteschlangenmanager QM1."
    banner = "5724-H72 (C) Copyright IBM Corp. 1994, 2024."
    assert events(banner, line)[-1] == SessionStart(2, "QM1", "session")
    assert events(line) == [OtherLine(1, line)]


@pytest.mark.parametrize(
    "line",
    [
        "$ echo 'DIS QL(*)' | runmqsc -e QM1",
        "$ runmqsc QM1 < in.mqsc",
        "$ curl https://host:9443/ibmmq/rest/v2/admin/action/qmgr/QM1/mqsc",
        "QM1> DISPLAY QLOCAL(*)",
    ],
)
def test_a_shell_or_a_prompt_only_hints_at_a_queue_manager(line):
    assert events(line) == [QmgrHint(1, "QM1", line)]


@pytest.mark.parametrize(
    ("line", "has_failed"),
    [
        ("AMQ8006I: IBM MQ queue created.", False),
        ("AMQ8006: WebSphere MQ queue created.", False),
        ("AMQ9533I: Channel is not currently active.", False),
        ("AMQ8147: WebSphere MQ object A not found.", True),
        ("AMQ8147E: IBM MQ-Objekt A wurde nicht gefunden.", True),
        ("AMQ8405I: Syntaxfehler.", True),
        ("CSQ9022I %CSQ1 CSQMAQLC ' DEFINE QLOCAL' NORMAL COMPLETION", False),
        ("12.00.01 STC01 CSQ9023E %CSQ1 CSQMAQLC ' DEFINE QLOCAL' ABNORMAL COMPLETION", True),
    ],
)
def test_an_answer_is_a_failure_by_its_severity_or_without_one_by_its_words(line, has_failed):
    assert events(line) == [CommandFailure(1)] * has_failed


@pytest.mark.parametrize(
    "line", ["Start: 12:00", "set -e", "define = 1", "End of the list", "Display", "- name: x"]
)
def test_a_line_that_only_begins_like_a_command_is_none(line):
    assert events(line) == [OtherLine(1, line)]


def test_comments_and_commands_of_authorities_in_a_shell_are_nothing():
    assert events("* DEFINE QLOCAL(A)", " ", "setmqaut -m QM1 -t qmgr -g apps +connect") == []


def test_a_semicolon_ends_a_command_only_outside_of_quotes():
    command, rest = events("DEF QL(A) DESCR('a;''b;'); DEF QL(B)")
    assert command.text == "DEF QL(A) DESCR('a;''b;')"
    assert (type(rest), rest.text) == (UnreadableText, "DEF QL(B)")
    assert events("DEF QL(A);  ") == [ScriptCommand(1, "DEF QL(A)", "DEF")]


def test_notes_are_of_the_next_command_unless_something_stands_between():
    note = "* ALTDATE(2026-01-02)"
    found = events(note, "", "DEF QL(A)", "DEF QL(B)", note, "$ ls", "DEF QL(C)")
    notes = [x.notes for x in found if isinstance(x, ScriptCommand)]
    assert notes == [{"ALTDATE": "2026-01-02"}, {}, {}]


def test_what_a_terminal_adds_is_no_part_of_a_command():
    text = "\ufeff\x1b]0;title\x07\x1b[1;32mDEF\x1b[0m QL(A)\x07\r\n* A comment of some length\r\n"
    assert events(text) == [ScriptCommand(1, "DEF QL(A)", "DEF")]


def test_columns_73_to_80_are_cut_off_only_where_every_line_has_a_number_there():
    numbered = "DEF QL(A) MAXDEPTH +".ljust(72) + "00000100"
    assert events(numbered, "", "(5)".ljust(72) + "00000200")[0].text == "DEF QL(A) MAXDEPTH (5)"
    own = "DEF QL(A) DESCR(".ljust(72, "x") + "20260102"
    assert events(own, "DEF QL(B)")[0].text == own


def test_a_message_of_an_error_log_takes_its_explanation_with_it():
    assert kinds(
        "09/14/26 08:00:00 - Process(12.3) User(mqm) Program(amqrmppa)",
        "AMQ9999E: Channel 'TO.QM2' ended abnormally.",
        "Start the channel again.",
        "----- amqrccca.c : 1090 ------",
        "DEF QL(A)",
    ) == [(SkippedOutput, 1), (ScriptCommand, 5)]


def test_a_display_that_gives_no_row_is_passed_over_by_its_name():
    found = events("AMQ8629I: Display service information details.", "   SERVICE(S)")
    assert found == [SkippedOutput(1, "'Display service information details'")]


def test_output_within_an_answer_has_the_line_of_its_item():
    item = '{"completionCode": 0, "text": ["AMQ8409I: Display Queue details.", "  QUEUE(%s)"]}'
    found = events('{"commandResponse": [', item % "A" + ",", "", item % "B", "]}")
    assert found == [
        DisplayObject(2, "queue", {"QUEUE": "A"}),
        DisplayObject(4, "queue", {"QUEUE": "B"}),
    ]


@pytest.mark.parametrize(
    ("item", "kind"),
    [
        ('{"queue": "A", "clusqmgr": "QM2"}', "queue"),
        ('{"channel": "C", "clusqmgr": "QM2", "status": "RUNNING"}', "clusqmgr"),
        ('{"channel": "C"}', "channel"),
        ('{"channel": "C", "status": "RUNNING"}', "status"),
        ('{"qmname": "QM1", "status": "RUNNING"}', "qmstatus"),
        ('{"profile": "A", "entity": "apps", "authlist": ["put"]}', "authrec"),
        ('{"conn": "0A", "channel": "C"}', ""),
    ],
)
def test_an_object_in_json_is_of_the_kind_that_its_keys_tell(item, kind):
    assert [x.kind for x in events(item)] == [kind]


def test_values_of_json_are_those_of_a_display():
    (shown,) = events('{"namelist": "N ", "names": [" A", "B "], "descr": null, "namcount": 0}')
    assert shown.attributes == {"NAMELIST": "N", "NAMES": "A,B", "DESCR": "", "NAMCOUNT": "0"}


def test_answers_in_a_list_are_opened_and_an_item_that_failed_shows_nothing():
    assert kinds(
        '[{"commandResponse": [',
        ' {"completionCode": 2, "parameters": {"queue": "A"}},',
        ' {"completionCode": 0, "parameters": {"queue": "B"}}]},',
        ' {"commandResponse": [{"parameters": {"descr": "of nothing"}}]}]',
    ) == [(CommandFailure, 2), (DisplayObject, 3), (UnreadableText, 4)]


def test_documents_behind_a_list_that_breaks_off_are_read():
    found = kinds('[{"queue": "A"},', ' {"queue": "B"},', ' {"que', '{"queue": "C"}')
    assert found == [
        (DisplayObject, 1),
        (DisplayObject, 2),
        (UnreadableText, 2),
        (DisplayObject, 4),
    ]


@pytest.mark.parametrize("first", ["[mqm@host ~]$ ls", "{{ header }}", '{"name": "x"}', "[1]"])
def test_a_script_that_only_begins_like_json_is_a_script(first):
    assert kinds(first, "DEF QL(A)") == [(OtherLine, 1), (ScriptCommand, 2)]
