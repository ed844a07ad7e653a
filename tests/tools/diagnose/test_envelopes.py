"""Evidence means the same in any envelope, and guesses never become verdicts."""

import csv
import gzip
import io
import json
import random
import zipfile
from datetime import timedelta

import pytest
from support.mq_output.evidence_texts import LAYOUTS, START, ZOS, amqsbcg, attempt, entry, header
from tools.diagnose.evidence_laws import diagnosed

import clwl_spark as cw
from clwl_spark.errors import InputError
from clwl_spark.mq.text import limits
from clwl_spark.routing.paths.findings import Impact
from clwl_spark.tools.diagnose import files


def stamped(text):
    lines = text.splitlines()
    times = (START + timedelta(milliseconds=n) for n in range(len(lines)))
    return [(f"{x:%Y-%m-%dT%H:%M:%S.%f}Z", y) for x, y in zip(times, lines, strict=True)]


def each_line(form):
    return lambda text: "".join(f"{form(*x)}\n" for x in stamped(text))


def table(columns, delimiter=",", step=1):
    def wrap(text):
        out = io.StringIO()
        rows = [(*x, "pod-0") for x in stamped(text)][::step]
        csv.writer(out, delimiter=delimiter).writerows([columns, *rows])
        return out.getvalue()

    return wrap


def zipped(text):
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w") as archive:
        archive.writestr("logs/first", gzip.compress(text.encode()))
    return out.getvalue()


def elastic(text):
    hits = [
        {"_source": {"@timestamp": x, "host": {"name": "n1"}, "message": y}}
        for x, y in stamped(text)
    ]
    return json.dumps({"took": 3, "hits": {"hits": hits[::-1]}}, indent=2)


def loki(text):
    values = [[str(1775000000 * 10**9 + n * 10**6), x] for n, x in enumerate(text.splitlines())]
    return json.dumps({"data": {"result": [{"stream": {"pod": "a"}, "values": values[::-1]}]}})


PREFIXES = {
    "compose": each_line(lambda _, x: f"\x1b[36mmq-1  |\x1b[0m {x}"),
    "kubectl": each_line(lambda _, x: f"[pod/mq-0/qmgr] {x}"),
    "containerd": each_line(lambda at, x: f"{at} stdout P {x[:9]}\n{at} stdout F {x[9:]}"),
    "syslog": each_line(lambda _, x: f"Apr  1 08:00:00 node1 mq[71]: {x}"),
    "timestamps": each_line(lambda at, x: f"{at} {x}"),
}
EXPORTS = {
    "docker": each_line(lambda at, x: json.dumps({"log": f"{x}\n", "time": at})),
    "splunk": table(["_time", "_raw", "host"], step=-1),
    "semicolons": table(["Date", "Content", "Host"], ";"),
    "tabs": table(["@timestamp", "@message", "@logStream"], "\t", -1),
    "elastic": elastic,
    "loki": loki,
    "list": lambda x: json.dumps([{"timestamp": a, "textPayload": b} for a, b in stamped(x)][::-1]),
}
ENVELOPES = PREFIXES | EXPORTS | {"archive": zipped}
OTHER_FILES = {
    "README.md": b"# Exports\n\nIf you see MQRC_NOT_AUTHORIZED, ask us.\n",
    "screen.png": b"\x89PNG\r\n\x1a\n" + bytes(range(256)),
    "app.log": b"08:00:00 INFO started\n",
    "empty": b"",
    **{
        f"healthy-{x}.log": "".join(
            entry(y, minute=600, layout=x, qmgr="YARD") for y in ("AMQ9002I", "AMQ9001I")
        ).encode()
        for x in LAYOUTS
    },
}


def drawn_evidence(draw):
    if draw.random() < 0.2:
        return draw.choice([ZOS, amqsbcg(header("A", "DEPOT", 2051), header("B", "DEPOT", 2085))])
    layout, text = draw.choice(LAYOUTS), ""
    for minute in range(0, draw.randint(1, 8) * 5, 5):
        options = {"channel": draw.choice(["TO.DEPOT", "TO.MILL"]), "layout": layout}
        error = draw.choice(["AMQ9202E", "AMQ9526E", "AMQ9208E", None])
        options |= {"minute": minute, "pid": minute + 1}
        text += attempt(error, **options) if error else entry("AMQ9001I", **options)
    return text


def answer(*paths):
    found = cw.diagnose([*paths]).to_json()
    keys = ("kind", "qmgr", "object", "impact", "certainty", "summary", "counts")
    return found["verdict"], found["damaged"], [[x[y] for y in keys] for x in found["causes"]]


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
def test_envelopes_and_other_files_keep_the_causes(seed, tmp_path):
    draw = random.Random(seed)
    text = drawn_evidence(draw)
    (plain := tmp_path / "plain").write_text(text)
    expected = answer(plain)
    nested = draw.choice([*EXPORTS.values()]), draw.choice([*PREFIXES.values()][:2])
    for name, wrap in (ENVELOPES | {"nested": lambda x: nested[0](nested[1](x))}).items():
        data = wrap(text)
        (folder := tmp_path / name).mkdir()
        (folder / "evidence").write_bytes(data.encode() if isinstance(data, str) else data)
        for other in draw.sample(sorted(OTHER_FILES), 3):
            (folder / other).write_bytes(OTHER_FILES[other])
        assert answer(folder) == expected, name


@pytest.mark.parametrize("layout", ["json", "container"])
def test_lines_can_be_newest_first(layout):
    lines = attempt("AMQ9526E", layout=layout) + attempt("AMQ9208E", "TO.MILL", 9, layout)
    found = diagnosed("".join(lines.splitlines(keepends=True)[::-1])).causes
    assert {(x.kind, x.object) for x in found} == {
        ("sequence", "TO.DEPOT"),
        ("connection-broken", "TO.MILL"),
    }


def test_evidence_names_the_line_of_the_export():
    export = EXPORTS["splunk"](attempt("AMQ9526E", layout="container"))
    first = diagnosed(export).causes[0].evidence[0]
    assert "AMQ9526E" in export.splitlines()[first.line - 1]


@pytest.mark.parametrize("name", ["splunk", "docker"])
def test_a_large_export_is_read_in_pieces(name, monkeypatch):
    monkeypatch.setattr(files, "_BLOCK", 2048)
    monkeypatch.setattr(limits, "EXPORT_BYTES", 5000)
    text = "".join(attempt("AMQ9526E", minute=n, layout="json") for n in range(20))
    result = diagnosed(EXPORTS[name](text))
    assert (result.examined.log_entries, result.damage.count) == (60, 0)
    assert [x.kind for x in result.causes] == ["sequence"]
    with pytest.raises(limits.LimitError):
        diagnosed(EXPORTS["list"](text))


@pytest.mark.full
def test_one_container_does_not_cancel_the_failure_of_another(tmp_path):
    fails = attempt("AMQ9202E", layout="container")
    works = entry("AMQ9001I", minute=9, layout="container")
    (tmp_path / "a.log").write_text(fails)
    (tmp_path / "b.log").write_text(works)
    assert answer(tmp_path)[0] == "harm"
    both = "".join(f"{x} | {z}\n" for x, y in (("a", fails), ("b", works)) for z in y.splitlines())
    assert diagnosed(both).assessment.verdict == "harm"


def test_a_namesake_that_works_leaves_the_failure_open():
    works = entry("AMQ9001I", minute=9).replace("Host(shop)", "Host(other)")
    assert [x.impact for x in diagnosed(attempt("AMQ9202E") + works).findings] == [Impact.SUSPECTED]


@pytest.mark.full
def test_rotated_logs_without_a_name_are_one_history(tmp_path):
    for name, text in (("02", attempt("AMQ9202E")), ("01", entry("AMQ9001I", minute=9))):
        (tmp_path / f"AMQERR{name}.LOG").write_text(text.replace(" QMgr(SHOP)", ""))
    assert answer(tmp_path) == ("ok", [], [])


@pytest.mark.parametrize("after", ["", "AMQ9001I: Channel 'TO.DEPOT' ended normally.\n"])
@pytest.mark.parametrize("colon", [":", ""])
def test_an_entry_without_a_time_is_neither_harm_nor_over(colon, after):
    (found,) = diagnosed(f"AMQ9526{colon} Sequence error for 'TO.DEPOT'.\n{after}").findings
    assert (found.object, found.impact, found.established) == ("TO.DEPOT", Impact.SUSPECTED, False)


def test_a_job_log_continues_past_midnight():
    works = "00.10.00 STC01234  +CSQX501I !MQ01 CSQXRCTL Channel TO.DEPOT no longer active\n"
    assert diagnosed(ZOS.replace("09.15", "23.55") + works).assessment.verdict == "ok"


def test_a_log_is_found_anywhere_in_a_file(monkeypatch):
    monkeypatch.setattr(files, "_BLOCK", 2048)
    (cause,) = diagnosed("07.00.00 JOB1  IEF403I PAYROLL - STARTED\n" * 500 + ZOS).causes
    assert (cause.impact, cause.evidence[0].line) == (Impact.HARM, 502)


@pytest.mark.parametrize("layout", LAYOUTS)
def test_repeated_failures_are_harm_during_the_next_attempt(layout):
    text = "".join(attempt("AMQ9202E", minute=n, layout=layout) for n in (0, 2))
    assert diagnosed(text + entry("AMQ9002I", minute=4, layout=layout)).assessment.verdict == "harm"


def test_an_earlier_attempt_explains_a_later_symptom():
    text = attempt("AMQ9526E") + attempt("AMQ9208E", minute=20)
    assert [x.kind for x in diagnosed(text).causes] == ["sequence"]


def test_a_channel_that_fails_between_successes_is_a_risk():
    rounds = (
        attempt("AMQ9208E", minute=n) + entry("AMQ9001I", minute=n + 30) for n in (0, 60, 120)
    )
    assert [x.impact for x in diagnosed("".join(rounds)).findings] == [Impact.RISK]


@pytest.mark.parametrize("layout", LAYOUTS)
def test_a_connection_that_names_no_channel_is_not_harm(layout):
    probe = entry("AMQ9208E", layout=layout) + entry("AMQ9999E", "????", layout=layout)
    assert [x.impact for x in diagnosed(probe).findings] == [Impact.NOISE]
    assert diagnosed(entry("AMQ9999E", "????", layout=layout)).assessment.verdict == "unknown"


@pytest.mark.full
@pytest.mark.parametrize(("day", "verdict"), [("January 05", "ok"), ("March 31", "unknown")])
def test_an_fdc_file_matters_only_if_it_is_recent(day, verdict, tmp_path):
    (tmp_path / "AMQERR01.LOG").write_text(entry("AMQ9002I"))
    (tmp_path / "AMQ1.0.FDC").write_text(
        f"| IBM MQ First Failure Symptom Report |\n| Date/Time :- Mon {day} 2026 23:20:01 UTC |\n"
        "| QueueManager :- SHOP |\n| Probe Description :- AMQ9504E: An error for channel 'C'. |\n"
    )
    assert answer(tmp_path) == (verdict, [], [])


def test_the_line_of_dashes_is_optional():
    whole = entry("AMQ9002I").rpartition("\n-")[0]
    assert diagnosed(f"{whole}\n{whole}").damage.count == 0


@pytest.mark.parametrize("message", ["AMQ9777E", "AMQ9998E", "CSQX777E !MQ01 CSQXRESP"])
@pytest.mark.parametrize(
    "after",
    ["\nmessage <SECRET>", "\n08:20:01 PASSWORD('SECRET')", " pwd='SECRET'", "\n$ echo 'SECRET'"],
)
def test_text_after_an_entry_is_never_printed(message, after):
    result = diagnosed(f"{message}: Channel 'TO.DEPOT' failed.{after}\n")
    assert result.findings
    assert "SECRET" not in json.dumps(result.to_json())


@pytest.mark.full
def test_only_an_unreadable_file_from_mq_is_damage(tmp_path):
    (tmp_path / "README.md").write_bytes(OTHER_FILES["README.md"])
    with pytest.raises(InputError, match="README"):
        cw.diagnose(tmp_path)
    (tmp_path / "AMQERR01.LOG").write_text(entry("AMQ9002I"))
    assert cw.diagnose(tmp_path).to_json()["skipped_count"] == 1
    (tmp_path / "AMQERR02.LOG").write_text("garbled\n")
    assert answer(tmp_path)[0] == "unknown"


@pytest.mark.full
@pytest.mark.parametrize(
    "text",
    [
        "AMQ7048: No such queue manager.\n",
        "000001 DLH .......3ORDERS        MQ01\n",
        "CWSMQ0006E: An exception was received.\n",
        "2026-04-01T00:00:00.000Z Error starting queue manager: code 3\n",
    ],
)
def test_an_error_that_is_not_interpreted_is_never_ok(text, tmp_path):
    (tmp_path / "AMQERR01.LOG").write_text(entry("AMQ9002I"))
    (tmp_path / "other.log").write_text(text)
    assert answer(tmp_path)[0] == "unknown"


def test_a_dead_letter_that_ends_after_its_queue_is_still_a_cause():
    result = diagnosed(amqsbcg(header("ORDERS", "DEPOT", 2085)[:62]))
    assert [(x.kind, x.object) for x in result.causes] == [("reason-2085", "ORDERS")]


@pytest.mark.full
def test_a_client_error_is_one_cause_also_with_its_reason_specified(tmp_path):
    (log := tmp_path / "app.log").write_text(
        "AMQ9204: Connection to host 'mq:1414(1414)' rejected. "
        "[1=com.ibm.mq.jmqi.JmqiException[CC=2;RC=2538;AMQ9205: Invalid host name.]]\n"
    )
    (cause,) = cw.diagnose(log, reason=2538).to_json()["causes"]
    assert cause["kind"] == "reason-2538"
    assert "host(1414)" in cause["fix"]


@pytest.mark.full
@pytest.mark.parametrize("name", [{"qmgr": "YARD"}, {"object_name": "TO.MILL"}])
def test_one_name_puts_its_causes_first(name, tmp_path):
    (log := tmp_path / "a.log").write_text(
        attempt("AMQ9202E") + attempt("AMQ9526E", "TO.MILL", qmgr="YARD")
    )
    causes = cw.diagnose(log, **name).to_json()["causes"]
    assert [x["object"] for x in causes] == ["TO.MILL", "TO.DEPOT"]
