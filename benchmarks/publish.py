"""Measure the speed table, and publish it in `docs/performance.md` and the README.

The benchmarks run one after another, so keep the machine idle. Each one's output is kept in
`build/speed`. All figures in `docs/measured.json` are replaced once the last one has finished.
"""

import argparse
import json
import platform
import re
import subprocess
import sys
from collections.abc import Mapping, Sequence
from importlib.metadata import version
from pathlib import Path
from typing import Any, Final, NamedTuple

from clwl_spark import __version__
from clwl_spark.spark.machine import machine_cores, machine_memory_mib

ROOT: Final = Path(__file__).resolve().parents[1]
MEASURED: Final = ROOT / "docs/measured.json"
PAGE: Final = ROOT / "docs/performance.md"
README: Final = ROOT / "README.md"
OUTPUTS: Final = ROOT / "build/speed"

BENCHMARKS: Final = {
    # This comes first because its first day, which is not shown, compiles the loop for hops.
    "whole_day": "whole_day.py --messages 1000000 --days 2",
    "managed": "day_on_spark.py --messages 20000 20000 2000000 --slim --governed",
    "day_on_spark": "day_on_spark.py --messages 20000 20000 2000000",
    # `--memory` without sizes skips the workers' memory.
    "transformation": "transformation.py --messages 4000000 --rounds 1 --lake --memory",
}

Row = Mapping[str, Any]
Measured = Mapping[str, Any]


class Task(NamedTuple):
    """A row of the table, and where its figures are in a benchmark's output."""

    title: str
    benchmark: str
    program: str
    day: int | None = None
    is_headline: bool = False


_ON_SPARK: Final = "`lake.daily` in a Spark catalog"
_MANAGED: Final = "`lake.daily` as on a managed platform"
TASKS: Final = (
    Task("`clwl daily`, without Java", "whole_day", "daily", day=2, is_headline=True),
    Task("`clwl ask causes`, without Java", "whole_day", "ask causes", day=2),
    Task("`clwl report`, without Java", "whole_day", "report --out report", day=2),
    Task(_ON_SPARK, "day_on_spark", "lake.daily", day=2),
    Task(_ON_SPARK, "day_on_spark", "lake.daily", day=3, is_headline=True),
    Task(_MANAGED, "managed", "lake.daily, slim, governed", day=2),
    Task(_MANAGED, "managed", "lake.daily, slim, governed", day=3, is_headline=True),
    Task("`cw.route` on Spark, first hops", "transformation", "cw.route", is_headline=True),
    Task("`lake.route` in a catalog, first hops", "transformation", "lake.route, in a catalog"),
)
_HEADLINE_COLUMNS: Final = ("Task", "Messages", "Time", "Baseline's time", "Ratio")
_BLOCK: Final = re.compile(r"(<!-- measured: (speed|headline) -->\n).*?(<!-- end -->)", re.DOTALL)
_DOCUMENT: Final = re.compile(r"^\{$.*^\}$", re.DOTALL | re.MULTILINE)


def main() -> None:
    """Run the benchmarks, store their figures, and rebuild the tables."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--pages-only",
        action="store_true",
        help="rebuild the tables from docs/measured.json, and run no benchmark",
    )
    if not parser.parse_args().pages_only:
        MEASURED.write_text(json.dumps(measure(), indent=1) + "\n")

    measured = json.loads(MEASURED.read_text())
    for page in (PAGE, README):
        text = with_tables(page.read_text(encoding="utf-8"), measured)
        page.write_text(text, encoding="utf-8")


def measure() -> Measured:
    """Run every benchmark, and return their rows with the release and the machine."""
    return {
        "release": __version__,
        "machine": machine(),
        "benchmarks": {name: run_benchmark(name) for name in BENCHMARKS},
    }


def machine() -> dict[str, object]:
    """Describe this machine and the libraries that matter for speed."""
    cpuinfo = Path("/proc/cpuinfo")
    model = re.search(r"model name\s*: (.*)", cpuinfo.read_text() if cpuinfo.exists() else "")
    libraries = ("pyspark", "delta-spark", "deltalake", "numba", "pyarrow")
    return {
        "cores": machine_cores(),
        "processor": model[1] if model else platform.machine(),
        "memory_gib": round(machine_memory_mib() / 1024, 1),
        "python": platform.python_version(),
        **{library: version(library) for library in libraries},
    }


def run_benchmark(name: str) -> list[Row]:
    """Run a benchmark with its output in a file, and return its rows."""
    print(f"Running {BENCHMARKS[name]}", file=sys.stderr)
    script, *options = BENCHMARKS[name].split()
    command = [sys.executable, str(ROOT / "benchmarks" / script), *options]
    OUTPUTS.mkdir(parents=True, exist_ok=True)
    output = OUTPUTS / f"{name}.json"
    with output.open("w") as file:
        exit_code = subprocess.run(command, stdout=file, check=False).returncode  # noqa: S603
    if exit_code:
        sys.exit(f"{BENCHMARKS[name]} exited with code {exit_code}. Nothing was published.")

    # A JVM writes its own warnings to the same output.
    document = _DOCUMENT.search(output.read_text())
    if not document:
        sys.exit(f"{output} has no JSON document. Nothing was published.")
    return json.loads(document[0])[Path(script).stem]


def with_tables(page: str, measured: Measured) -> str:
    """Return the page with its marked tables rebuilt."""
    rows = {task: _cells(task, measured) for task in TASKS}
    headlines = [
        {column: cells[column] for column in _HEADLINE_COLUMNS}
        for task, cells in rows.items()
        if task.is_headline
    ]
    tables = {"speed": _markdown([*rows.values()]), "headline": _markdown(headlines)}
    computer = measured["machine"]
    origin = (
        f"Measured with release {measured['release']} on {computer['cores']} cores "
        f"({computer['processor']}) by `python benchmarks/publish.py`."
    )
    return _BLOCK.sub(
        lambda block: f"{block[1]}\n{tables[block[2]]}\n\n{origin}\n\n{block[3]}", page
    )


def _cells(task: Task, measured: Measured) -> dict[str, str]:
    """Return a task's cells by column. A cell is empty if its benchmark lacks that figure."""
    rows = measured["benchmarks"][task.benchmark]
    row = {(row["program"], row.get("day")): row for row in rows}[task.program, task.day]
    return {
        "Task": task.title,
        "Messages": f"{row['messages']:,}",
        "Time": f"{row['seconds']:.1f} s",
        "Spark jobs": str(row.get("jobs", "")),
        "Baseline's time": f"{row['baseline_seconds']:.1f} s",
        "Ratio": f"{row['seconds'] / row['baseline_seconds']:.1f}",
        "CPU ratio": _cpu_ratio(row),
        "Peak memory": _memory(row),
    }


def _cpu_ratio(row: Row) -> str:
    ratio = row.get("times_floor") or row.get("times_by_hand")
    return f"{ratio:.1f}" if ratio else ""


def _memory(row: Row) -> str:
    if "driver_mib" in row:
        return f"{row['driver_mib']:,} MiB (driver)"
    return f"{row['mib']:,.0f} MiB" if "mib" in row else ""


def _markdown(rows: Sequence[Mapping[str, str]]) -> str:
    head = [*rows[0]]
    lines = [head, ["---"] * len(head), *(row.values() for row in rows)]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


if __name__ == "__main__":
    main()
