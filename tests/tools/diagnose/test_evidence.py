"""Error logs and browsed messages, without definitions."""

import gzip
import json
import random

import pytest
from support.mq_output.evidence_texts import (
    BODY,
    LAYOUTS,
    SAMPLES,
    ZOS,
    amqsbcg,
    attempt,
    dmpmqmsg,
    entry,
    header,
)
from tools.diagnose.evidence_laws import check_evidence, diagnosed

from clwl_spark.mq.evidence.catalog import reason_code
from clwl_spark.mq.text import limits
from clwl_spark.mq.vocabulary import REASON_TEXTS
from clwl_spark.routing.paths.findings import Impact
from clwl_spark.tools.diagnose import files

FAILS = attempt("AMQ9202E")
PASTES = {
    "as it is": str,
    "Windows": lambda x: x.replace("\n", "\r\n").encode("utf-8-sig"),
    "UTF-16": lambda x: x.encode("utf-16"),
    "gzip": lambda x: gzip.compress(x.encode()),
    "web page": lambda x: x.replace(" ", "\xa0"),
    "quoted": lambda x: "> " + x.replace("\n", "\n> "),
    "one line": lambda x: " ".join(x.split()),
}


@pytest.mark.parametrize("paste", PASTES)
@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize(
    ("error", "values"), [("AMQ9202E", ["192.0.2.7", "111"]), ("AMQ9526E", ["77", "SEQNUM(5)"])]
)
def test_the_deciding_values_are_found_in_any_layout_and_language(error, values, layout, paste):
    result = diagnosed(PASTES[paste](attempt(error, layout=layout)))
    (cause,) = result.findings
    assert (cause.object, cause.impact, result.damage.count) == ("TO.DEPOT", Impact.HARM, 0)
    assert all(x in cause.summary + cause.fix for x in values)


def test_a_log_in_an_encoding_that_is_not_named_is_reported_as_damage():
    assert diagnosed(ZOS.encode("cp037")).damage.count == 1


@pytest.mark.parametrize("codec", ["ascii", "cp037"])
def test_a_job_log_is_read_across_continuation_lines(codec):
    (cause,) = diagnosed(ZOS.encode(codec), encoding=codec).causes
    assert (cause.qmgr, cause.object, cause.evidence[0].line) == ("MQ01", "TO.DEPOT", 2)
    assert "SEQNUM(5)" in cause.fix


@pytest.mark.parametrize(
    ("text", "status", "impact", "verdict"),
    [
        (FAILS + entry("AMQ9001I", minute=9), None, Impact.RECOVERED, "ok"),
        (FAILS + entry("AMQ9002I", minute=1), None, Impact.SUSPECTED, "unknown"),
        (FAILS + entry("AMQ9002I", minute=1), "RUNNING", Impact.RECOVERED, "ok"),
        (FAILS + entry("AMQ9002I") + entry("AMQ5026I", minute=9), None, Impact.RECOVERED, "ok"),
        (FAILS + entry("AMQ9001I", qmgr="OTHER", minute=9), None, Impact.HARM, "harm"),
        (entry("AMQ9002I") + entry("AMQ9202E"), "RUNNING", Impact.RECOVERED, "ok"),
        (entry("AMQ9528W") + entry("AMQ9001I"), None, Impact.SUSPECTED, "unknown"),
        (entry("AMQ9208E") + entry("AMQ9999E", "APP.SVRCONN"), None, Impact.NOISE, "ok"),
        (attempt("AMQ9208E"), None, Impact.HARM, "harm"),
        (attempt("AMQ9998E"), None, Impact.HARM, "harm"),
        (entry("AMQ9998E"), None, Impact.UNCLEAR, "unknown"),
    ],
    ids=range(11),
)
def test_only_a_failure_that_continues_is_harm(text, status, impact, verdict):
    result = diagnosed(text, status)
    assert ([x.impact for x in result.findings], result.assessment.verdict) == ([impact], verdict)


@pytest.mark.parametrize("layout", LAYOUTS)
def test_times_decide_when_the_newest_log_comes_first(layout):
    text = attempt("AMQ9526E", minute=20, layout=layout) + attempt("AMQ9202E", layout=layout)
    causes = diagnosed(text + entry("AMQ9001I", minute=5, layout=layout)).causes
    assert [x.kind for x in causes] == ["sequence"]


@pytest.mark.parametrize("layout", LAYOUTS)
def test_another_partner_of_a_receiver_does_not_end_a_failure(layout):
    fails, ends = attempt("AMQ9526E", layout=layout), entry("AMQ9001I", minute=5, layout=layout)
    other = ends.replace("depot (192.0.2.7)", "yard (192.0.2.8)")
    assert [x.kind for x in diagnosed(fails + other).causes] == ["sequence"]
    assert diagnosed(fails + other + ends).causes == []


def test_eight_channels_to_one_address_are_one_cause():
    text = "".join(attempt("AMQ9202E", f"QM{n}.DEPOT", qmgr=f"QM{n}") for n in range(8))
    (cause,) = diagnosed(text).causes
    assert len(cause.evidence) == 16


@pytest.mark.parametrize("codec", ["utf-8", "utf-16"])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_reading_in_blocks_changes_nothing(layout, codec, monkeypatch):
    text = "".join(attempt("AMQ9526E", f"C{n % 7}", n, layout, pid=n) for n in range(40))

    def read():
        result = diagnosed(text.encode(codec))
        return result.damage.count, [y[1:] for x in result.causes for y in x.evidence]

    whole = read()
    assert all(x[:7] in text.splitlines()[line - 1] for line, x in whole[1])
    monkeypatch.setattr(files, "_BLOCK", 2048)
    assert read() == whole


@pytest.mark.parametrize(
    ("layout", "kept"), [("new", 90), ("new", 400), ("json", 20), ("json", 90)]
)
def test_a_truncated_entry_is_reported_and_the_rest_is_used(layout, kept):
    good, cut = entry("AMQ9002I", layout=layout), entry("AMQ9002I", layout=layout)[:kept] + "\n"
    result = diagnosed(good + cut + attempt("AMQ9526E", layout=layout))
    (damage,) = result.damage.listed
    assert good.count("\n") < damage.line <= (good + cut).count("\n")
    assert [x.kind for x in result.causes] == ["sequence"]
    assert diagnosed(good + cut).assessment.verdict == "unknown"


def test_events_beyond_the_limit_are_counted(monkeypatch):
    monkeypatch.setattr(limits, "EVIDENCE_GROUPS", 4)
    assert diagnosed("".join(entry("AMQ9002I", f"C{n}") for n in range(9))).damage.count == 5


@pytest.mark.parametrize("tool", [amqsbcg, dmpmqmsg])
@pytest.mark.parametrize("how", [("little", "ascii"), ("big", "ascii"), ("big", "cp037")])
def test_headers_are_grouped_largest_first_and_bodies_are_dropped(tool, how):
    text = tool(header("A", "DEPOT", 2051, *how), *[header("b", "DEPOT", 2085, *how)] * 2)
    waiting = header("C", "FAR", None, *how)
    text += tool(waiting, form="MQXMIT", correl_id="TO.FAR".encode(how[1]))
    result = diagnosed(text + tool(header("D", "DEPOT", 2085), BODY.encode(), form="MQSTR"))
    assert [(x.kind, x.qmgr, x.object, x.messages) for x in result.findings] == [
        ("reason-2085", "DEPOT", "b", 2),
        ("reason-2051", "DEPOT", "A", 1),
        ("waiting", "DEPOT", "TO.FAR", 1),
    ]
    assert (result.examined.browsed_messages, result.examined.log_entries) == (6, 0)
    assert "SECRET" not in json.dumps(result.to_json())


def test_a_truncated_header_is_reported():
    result = diagnosed(amqsbcg(header("A", "DEPOT", 2051)[:40], header("B", "DEPOT", 2051)))
    assert ([x.line for x in result.damage.listed], len(result.causes)) == ([4], 1)


def test_late_replies_to_dynamic_queues_are_one_cause():
    replies = [header(f"AMQ.6A0102032000{n:04X}", "DEPOT", 2085) for n in range(5)]
    (cause,) = diagnosed(amqsbcg(*replies)).causes
    assert cause.messages == 5
    assert "define" not in cause.fix.lower()


@pytest.mark.parametrize(
    ("line", "kind", "subject"),
    [
        ("AMQ9496E: A remote exit ended 'TO.DEPOT'.", "partner-exit", "TO.DEPOT"),
        ("AMQ9502E: Not possible for 'TO.DEPOT'.", "unsuitable-operation", "TO.DEPOT"),
        ("AMQ9207E: Invalid data from '192.0.2.7'.", "invalid-data", "192.0.2.7"),
    ],
)
def test_a_message_is_not_confused_with_a_similar_one(line, kind, subject):
    assert [(x.kind, x.object) for x in diagnosed(line).findings] == [(kind, subject)]


def test_the_catalog_has_every_reason_that_the_engine_returns():
    assert all(reason_code(x).name == name for x, name in REASON_TEXTS.items() if x)


def test_damaged_samples_never_crash_the_readers():
    draw = random.Random(1)
    for text in SAMPLES * 10:
        start, end = sorted(draw.sample(range(len(text)), 2))
        check_evidence(
            text[:start] + draw.choice(["", "(", "'", "\n", "\\ud800", "²"]) + text[end:]
        )


@pytest.mark.parametrize("case", [str, str.upper, str.lower])
@pytest.mark.parametrize(
    "line",
    [
        "09.10.01 STC00001  CSQM998E !MQ01 CSQMCTQM Unable to proceed, MQRC=2394",
        "09.10.01 STC00001  CSQT998E !MQ01 CSQTMAIN Unable to proceed, mqcc=2 mqrc=2394",
        "09.10.01 STC00001  +CSQX998E !MQ01 CSQXREPO Unable to proceed (MQRC_Q_INDEX_TYPE_ERROR)",
        "AMQ3998E: Unable to proceed.\n\nEXPLANATION:\nThe call failed with reason code 2394.",
    ],
)
def test_an_unknown_error_of_any_component_has_its_reason_code(line, case):
    result = diagnosed(case(line) + "\n")
    (found,) = result.findings
    assert ("2394" in found.summary, result.assessment.verdict) == (True, "unknown")


def test_a_later_error_does_not_hide_a_reason_code():
    line = "09.10.01 STC00001  CSQM99{}E !MQ01 CSQMCTQM Trouble with channel TO.DEPOT{}\n"
    findings = diagnosed(line.format(1, ", MQRC=2394") + line.format(2, "")).findings
    assert any("CSQM991E" in x.summary and "2394" in x.summary for x in findings)
