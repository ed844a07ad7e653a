"""The published figures are the ones that were measured."""

import json

import publish
import pytest
from scale_out import summarise
from stages import Log, Stage, Task

from clwl_spark import __version__

MEASURED = json.loads(publish.MEASURED.read_text())
MACHINE = {"cores": 64, "processor": "Other"}


def timing(program, seconds):
    return {"program": program, "messages": 10, "seconds": seconds, "mib": 1, "rounds": [seconds]}


def test_tables_match_the_measurements():
    pages = "".join(x.read_text(encoding="utf-8") for x in (publish.PAGE, publish.README))
    assert publish.with_tables(pages, MEASURED) == pages
    shown = {y for x, (y, _) in publish.TABLES.items() if f"<!-- measured: {x} -->" in pages}
    assert shown == {*MEASURED}


def test_a_new_measurement_replaces_only_its_own_part():
    rows = [timing("spark", 4.0), timing(publish.IN_CATALOG, 7.1)]
    measured = publish.updated(MEASURED, {"machine": MACHINE, "timings": rows})
    timings = {"release": __version__, "machine": MACHINE, "rows": rows}
    assert measured == MEASURED | {"timings": timings}
    page = publish.with_tables(publish.PAGE.read_text(encoding="utf-8"), measured)
    assert "7.1 s" in page
    assert "1.77" in page
    assert page.count("64 cores") == 1


def test_a_partial_run_keeps_the_other_rows_of_the_same_machine():
    first = {"machine": MACHINE, "timings": [timing("embedded", 4.0), timing("spark", 7.0)]}
    second = {"machine": MACHINE, "timings": [timing("spark", 6.0)]}
    measured = publish.updated(publish.updated({}, first), second)
    assert measured["timings"]["rows"] == [timing("embedded", 4.0), timing("spark", 6.0)]


def test_the_headline_leads_with_the_median_day_and_a_question():
    runs = [("daily", 30.0), ("daily", 20.0), ("daily", 4.0), ("ask causes", 3.0)]
    rows = [timing(*x) | {"baseline_seconds": 2.0} for x in runs]
    measured = publish.updated({}, {"machine": MACHINE, "whole_day": rows})
    table = publish.with_tables("<!-- measured: headline -->\n<!-- end -->", measured)
    ratios = [x.split("|")[-2].strip() for x in table.splitlines() if x.startswith("| `")]
    assert ratios[:2] == ["10.00", "1.50"]


def test_growth_is_shown_at_the_smallest_and_the_largest_size():
    rows = [{"part": "route", "messages": x, "largest_process_mib": x + 100} for x in (1, 2, 3)]
    measured = publish.updated({}, {"machine": MACHINE, "growth": rows})
    table = publish.with_tables("<!-- measured: growth -->\n<!-- end -->", measured)
    assert "| 1 to 3 messages | 101 MiB | 103 MiB |" in table


def test_scale_out_counts_the_python_workers_in_each_task():
    stages = [Stage(0, (), 1, 0, 0, 0, 0), Stage(1, ("Scan parquet",), 2, 0, 0, 0, 0)]
    tasks = [Task(0, 0, 0, 1.0), Task(1, 0, 4, 2.0), Task(1, 4, 5, 2.0)]
    summary = summarise(Log(1, stages, tasks=tasks), lambda start, end: end - start)
    assert summary["largest_step"] == "read"
    shares = [summary[x] for x in ("serial", "largest_task", "critical_path")]
    assert shares == pytest.approx([0.1, 0.6, 0.7])
