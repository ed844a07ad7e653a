"""Measure whether `host_shares` slows down with ten times the messages (embedded engine).

Both lakes have the same cluster and the same period. The view reads the stored counts, which stop
growing once each path has messages in each ten minutes. The target is a ratio of at most 1.5.
"""

import argparse
import json
import sys
import tempfile
import timeit
from pathlib import Path

from lakes import CLWL
from processes import timed_process

import clwl_spark as cw
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables.published import FINAL_COUNTS
from clwl_spark.tables.timestamps import HOUR
from clwl_spark.tools.shared.host_shares import read_host_shares

_BUSIEST = "SELECT object_name, sum(messages) FROM traffic GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 1"


def build(folder: Path, messages: int, options: argparse.Namespace) -> None:
    """Generate messages, and route them as the daily job does."""
    sizes = {
        "--qmgrs": options.qmgrs,
        "--queues": options.queues,
        "--instances": options.instances,
        "--messages": messages,
    }
    generate = ["generate", *(f"{flag}={size}" for flag, size in sizes.items())]
    for command in (generate, ["route", "--hops=8"]):
        timed_process([*CLWL, *command, f"--lake={folder}", "--quiet"], reads_json=False)


def measure(folder: Path, rounds: int) -> dict[str, float]:
    """Return the fastest seconds for the whole view, and for the reader on the busiest queue."""
    with cw.lake(folder, engine="embedded") as lake:
        ((busiest, _),) = lake.sql(_BUSIEST).collect()
        readers = {
            "view": lambda: to_arrow(lake.view("host_shares")),
            "reader": lambda: read_host_shares(lake.tables, [busiest], width=HOUR),
        }
        seconds = {
            name: round(min(timeit.repeat(read, number=1, repeat=rounds)), 2)
            for name, read in readers.items()
        }
        return seconds | {"rows_of_counts": lake.tables.count(FINAL_COUNTS.name)}


def main() -> None:
    """Print the times of both lakes, and their ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messages", type=int, default=1_000_000, help="in the smaller lake")
    parser.add_argument("--qmgrs", type=int, default=12)
    parser.add_argument("--queues", type=int, default=10)
    parser.add_argument("--instances", type=int, default=4)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()

    results = {}
    with tempfile.TemporaryDirectory() as work:
        for name, messages in (("small", options.messages), ("large", 10 * options.messages)):
            build(Path(work, name), messages, options)
            results[name] = measure(Path(work, name), options.rounds)
    small, large = results.values()
    ratios = {name: round(large[name] / small[name], 2) for name in small}
    json.dump({**vars(options), **results, "ratio": ratios}, sys.stdout, indent=2)


if __name__ == "__main__":
    main()
