"""The CPU time of a sweep with its loads, against ten times the messages and another installation.

    python benchmarks/sweep.py [--baseline /path/to/other/.venv/bin/python]

The goals are 1.5 for `ten_times_the_messages`, and 2 for `times_baseline` against release 1.7.0.
"""

import argparse
import json
import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np
import pandas as pd

ESTATES = Path(__file__).parents[1] / "tests/support/estates/generated.py"
SECONDS_PER_DAY = 86_400


def clwl(python: str, lake: Path, *arguments: str) -> float:
    """Run a command on a lake, and return its CPU seconds."""
    start = sum(os.times()[2:4])
    command = [python, "-m", "clwl_spark", *arguments, f"--lake={lake}", "--json"]
    # In the checkout's folder, another installation would import this package.
    subprocess.run(command, cwd=lake.parent, stdout=subprocess.DEVNULL, check=True)  # noqa: S603
    return sum(os.times()[2:4]) - start


def write_day(sample: Path, messages: int) -> Path:
    """Repeat the estate's puts in a random order, evenly over one day."""
    puts = pd.read_csv(sample, keep_default_na=False, parse_dates=["put_time"])
    day = puts.sample(messages, replace=True, random_state=1, ignore_index=True)
    offsets = pd.to_timedelta(np.arange(messages) * SECONDS_PER_DAY // messages, unit="s")
    day["put_time"] = puts["put_time"].min() + offsets
    day["put_seq"] = day.index + 1
    file = sample.with_name(f"puts-{messages}.csv")
    day.to_csv(file, index=False)
    return file


def time_sweep(python: str, folder: Path, messages: int, options: argparse.Namespace) -> float:
    """Route a day in a lake of its own, and return the fastest sweep."""
    lake = folder / f"lake-{len(list(folder.glob('lake-*')))}"
    clwl(
        python,
        lake,
        "ingest",
        str(folder / "in"),
        "--snapshot=S",
        "--valid-from=2026-03-02T06:00:00Z",
    )
    clwl(python, lake, "load", str(write_day(folder / "puts.csv", messages)))
    clwl(python, lake, "route", "--hops=8")
    return min(
        clwl(python, lake, "what-if", "--sweep", options.sweep) for _ in range(options.rounds)
    )


def main() -> None:
    """Print the CPU seconds of each sweep, and their ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--queue-managers", default="120")
    parser.add_argument("--messages", type=int, default=100_000, help="in the smaller lake")
    parser.add_argument("--sweep", default="all")
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--baseline", metavar="PYTHON", help="absolute path")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="a new one for the lakes")
    options = parser.parse_args()

    with TemporaryDirectory() as temporary:
        folder = (options.keep or Path(temporary)).absolute()
        subprocess.run([sys.executable, ESTATES, folder, options.queue_managers], check=True)  # noqa: S603
        small = time_sweep(sys.executable, folder, options.messages, options)
        large = time_sweep(sys.executable, folder, 10 * options.messages, options)
        figures = {"cpu_seconds": small, "large_cpu_seconds": large}
        figures["ten_times_the_messages"] = large / small
        if options.baseline:
            baseline = time_sweep(options.baseline, folder, options.messages, options)
            figures |= {"baseline_cpu_seconds": baseline, "times_baseline": small / baseline}
    print(json.dumps({name: round(value, 2) for name, value in figures.items()}, indent=1))


if __name__ == "__main__":
    main()
