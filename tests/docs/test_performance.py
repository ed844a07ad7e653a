"""The published figures are the ones that were measured."""

import json
import sys

import publish
import pytest
from processes import with_baselines
from scale_out import summarise
from serial_share import cost_of_a_million, divide
from stages import Log, Stage, Task

from clwl_spark import __version__


def made_up(program, seconds, **figures):
    return {"program": program, "messages": 1000, "seconds": seconds, **figures}


def command(program, day, seconds):
    return made_up(program, seconds, day=day, mib=1234.56, times_floor=7.25, baseline_seconds=2.0)


def days_on_spark(program, jobs):
    figures = {"jobs": jobs, "driver_mib": 500, "times_by_hand": 3.5, "baseline_seconds": 10.0}
    return [made_up(program, 10.0 * day, day=day, **figures) for day in (2, 3)]


ROWS = {
    "whole_day": [
        command("daily", 1, 99.0),
        command("daily", 2, 8.0),
        command("ask causes", 2, 3.0),
        command("report --out report", 2, 5.0),
    ],
    "managed": days_on_spark("lake.daily, slim, governed", 300),
    "day_on_spark": days_on_spark("lake.daily", 100),
    "transformation": [
        made_up("cw.route", 6.0, jobs=7, baseline_seconds=4.0),
        made_up("lake.route, in a catalog", 10.0, jobs=30, baseline_seconds=4.0),
    ],
}


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    """Two pages with old figures, and benchmarks that print `ROWS` between a JVM's warnings."""
    monkeypatch.setattr(sys, "argv", ["publish.py"])
    monkeypatch.setattr(publish, "ROOT", tmp_path)
    for name in ("MEASURED", "PAGE", "README", "OUTPUTS"):
        monkeypatch.setattr(publish, name, tmp_path / name)
    publish.MEASURED.write_text('{"old": 1}')
    publish.PAGE.write_text("<!-- measured: speed -->\nold\n<!-- end -->\n")
    publish.README.write_text("<!-- measured: headline -->\nold\n<!-- end -->\n")

    (tmp_path / "benchmarks").mkdir()
    for name, rows in ROWS.items():
        output = f"[warning] {{a}}\n{json.dumps({name: rows}, indent=1)}\n[warning] {{b}}"
        (tmp_path / "benchmarks" / f"{name}.py").write_text(f"print({output!r})")
    monkeypatch.setattr(publish, "BENCHMARKS", {name: f"{name}.py" for name in ROWS})
    return tmp_path


def figures_on(page):
    """Return the cells after the task's title, for each row of the page's table."""
    lines = [line for line in page.read_text().splitlines() if line.startswith("| `")]
    return [[cell.strip() for cell in line.split("|")[2:-1]] for line in lines]


@pytest.mark.parametrize("page", [publish.PAGE, publish.README], ids=lambda page: page.name)
def test_tables_match_the_measurements(page):
    text = page.read_text(encoding="utf-8")
    assert text.count("<!-- measured:") == 1
    assert publish.with_tables(text, json.loads(publish.MEASURED.read_text())) == text


@pytest.mark.usefixtures("checkout")
def test_a_run_replaces_all_figures():
    publish.main()

    measured = json.loads(publish.MEASURED.read_text())
    assert measured == {"release": __version__, "machine": publish.machine(), "benchmarks": ROWS}
    table = figures_on(publish.PAGE)
    assert table[0] == ["1,000", "8.0 s", "", "2.0 s", "4.0", "7.2", "1,235 MiB"]
    assert table[6] == ["1,000", "30.0 s", "300", "10.0 s", "3.0", "3.5", "500 MiB (driver)"]
    assert table[8] == ["1,000", "10.0 s", "30", "4.0 s", "2.5", "", ""]
    assert [row[-1] for row in figures_on(publish.README)] == ["4.0", "3.0", "3.0", "1.5"]


def test_a_failed_benchmark_publishes_nothing_and_keeps_earlier_outputs(checkout):
    (checkout / "benchmarks/managed.py").write_text("raise SystemExit(3)")
    with pytest.raises(SystemExit, match="code 3"):
        publish.main()

    assert "ask causes" in (publish.OUTPUTS / "whole_day.json").read_text()
    assert json.loads(publish.MEASURED.read_text()) == {"old": 1}


@pytest.mark.usefixtures("checkout")
def test_pages_are_rebuilt_without_benchmarks_after_a_formatting_error(monkeypatch):
    with monkeypatch.context() as broken:
        broken.setattr(publish, "TASKS", [publish.Task("A typo", "whole_day", "dayly")])
        with pytest.raises(KeyError):
            publish.main()

    monkeypatch.delattr(publish, "run_benchmark")
    monkeypatch.setattr(sys, "argv", ["publish.py", "--pages-only"])
    publish.main()
    assert len(figures_on(publish.PAGE)) == len(publish.TASKS)


def test_a_program_is_compared_with_its_baseline_of_the_same_size():
    rows = [made_up("copy", 4.0), made_up("route", 6.0), made_up("route", 9.0, messages=5)]
    compared = with_baselines(rows, {"route": "copy"})
    assert [row.get("baseline_seconds") for row in compared] == [None, 4.0, None]
    assert compared[1]["ratio"] == 1.5


def test_the_serial_share_has_the_growth_of_the_driver_and_of_lone_tasks():
    def day(lone, each, driver):
        tasks = [Task(0, 0, 0, lone), Task(0, 0, 0, 0.5), *(Task(1, 0, each, each),) * 4]
        jvm = driver + sum(task.cpu_seconds for task in tasks)
        return divide(Log(1, [], tasks=tasks), jvm, lambda start, end: end - start)

    assert cost_of_a_million(day(1, 1, 30), day(4, 3, 31), 500_000) == {
        "jvm_driver": 2,
        "lone_tasks": 6,
        "parallel_tasks": 32,
        "serial_share": 0.2,
    }


def test_scale_out_counts_the_python_workers_in_each_task():
    stages = [Stage(0, (), 1, 0, 0, 0, 0), Stage(1, ("Scan parquet",), 2, 0, 0, 0, 0)]
    tasks = [Task(0, 0, 0, 1.0), Task(1, 0, 4, 2.0), Task(1, 4, 5, 2.0)]
    summary = summarise(Log(1, stages, tasks=tasks), lambda start, end: end - start)
    assert summary["largest_step"] == "read"
    shares = [summary[x] for x in ("serial", "largest_task", "critical_path")]
    assert shares == pytest.approx([0.1, 0.6, 0.7])
