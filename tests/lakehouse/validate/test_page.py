"""The report: as a page that needs no network, on a terminal, and for a command."""

import json
from dataclasses import replace
from datetime import UTC, datetime

import pytest
from lakehouse.validate.gate_worlds import changed, judged
from lakehouse.validate.mutants import MUTANTS
from rich.console import Console
from structlog.testing import capture_logs

from clwl_spark.cli.screen.gates import explain_failed_gates, gates_page, gates_summary, gates_table
from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.job.alert import alert_of_validation, split_command
from clwl_spark.lakehouse.validate.results import GateFinding, GateScope, ValidationReport
from clwl_spark.lakehouse.validate.suites import load_gates


@pytest.fixture(scope="module")
def report():
    changes = [*MUTANTS["queues.clwlrank"][0], *MUTANTS["bind-on-open"][0]]
    results = judged(changed(*changes), load_gates(GateScope.TOPOLOGY))
    return ValidationReport(
        "v1", GateScope.TOPOLOGY, "<monday>", datetime(2026, 1, 2, tzinfo=UTC), tuple(results),
        status="QUARANTINED", used="sunday",
    )  # fmt: skip


def test_a_page_stands_alone(report):
    html = gates_page(report)
    assert "http" not in html
    assert "<script" not in html
    assert "src=" not in html
    assert "&lt;monday&gt;" in html
    assert "<monday>" not in html
    assert "CLWLRANK of a queue is 0 to 9." in html
    assert "clwlrank 10" in html
    assert "prefers-color-scheme: dark" in html


def test_the_sentence_says_what_routing_does(report):
    assert gates_summary(report).startswith("QUARANTINED: ")
    assert "1 failed, 1 with warnings; routing continues with 'sunday'" in gates_summary(report)
    assert "no earlier valid snapshot" in gates_summary(replace(report, used=None))


def test_many_rows_are_cut_and_counted(report):
    failing = next(x for x in report.results if x.found.failing)
    rows = tuple({"queue": f"Q{n}", "detail": "bad"} for n in range(1000))
    many = replace(failing, found=GateFinding(4000, rows))
    html = gates_page(replace(report, results=(many,)))
    assert "4,000 failing" in html
    assert "and 3,900 more" in html
    assert "Q99<" in html
    assert "Q100<" not in html


def test_names_in_data_are_text_and_rows_are_told_on_narrow_screens(report):
    failing = next(x for x in report.results if x.found.failing)
    row = {"queue": "<script>alert(1)</script>", "cluster": None, "detail": '"><b>bold</b>'}
    html = gates_page(replace(report, results=(replace(failing, found=GateFinding(1, (row,))),)))
    assert "<script" not in html
    assert "<b>bold" not in html
    assert '<td data-name="queue">&lt;script&gt;alert(1)&lt;/script&gt;</td>' in html
    assert '<td data-name="cluster"></td>' in html


def test_the_terminal_shows_what_failed_and_why(report):
    console = Console(width=200, record=True, file=open("/dev/null", "w"))  # noqa: PTH123, SIM115
    for part in (gates_table(report), *explain_failed_gates(report)):
        console.print(part)
    text = console.export_text()
    assert "FAILED" in text
    assert "WARNING" in text
    assert "Fix: Run ALTER QLOCAL('<queue>') DEFBIND(NOTFIXED)" in text
    assert "queue NEWS.Q, cluster K: 2 instances with DEFBIND(OPEN)" in text


def test_a_command_gets_the_report(report, tmp_path, capsys):
    out = tmp_path / "told.json"
    command = f"sh -c 'cat > {out}; echo $CLWL_SUBJECT in $CLWL_LAKE'"
    alert_of_validation(command, "build/lake", report)
    assert len(json.loads(out.read_text())["failed_gates"]) == 1 + len(report.broken)
    assert capsys.readouterr().err == "<monday> in build/lake\n"


def test_a_command_that_fails_is_told_of(report):
    with capture_logs() as logs:
        alert_of_validation("sh -c 'exit 3'", "l", report)
        alert_of_validation("/nonexistent/command", "l", report)
    assert [log["log_level"] for log in logs] == ["error", "error"]
    with pytest.raises(UsageError, match="on-failure"):
        split_command("sh 'open")
    with pytest.raises(UsageError, match="is empty"):
        split_command(" ")
