"""A what-if over all flows, and a sweep, against one `explain` in a generated estate.

    python benchmarks/what_if.py [QUEUE_MANAGERS]

The goal for a what-if at 300 queue managers is 4 times an `explain`, and 1.5 GiB.
"""

import json
import os
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from processes import timed_process

ESTATES = Path(__file__).parents[1] / "tests/support/estates/generated.py"
CHANGES = (
    "ALTER QLOCAL(HUB.SERVICE1) PUT(DISABLED) ON *",
    "STOP CHANNEL(HUB.HUBS3)",
    "ENDMQM Z1G1",
)


def measure(lake: str, *arguments: str) -> dict[str, float]:
    """Run a command, and return its time and memory."""
    start = sum(os.times()[2:4])
    run = timed_process(["-m", "clwl_spark", *arguments, "--lake", lake, "--json"])
    cpu = sum(os.times()[2:4]) - start
    figures = {"seconds": run.seconds, "cpu_seconds": cpu, "mib": run.python_mib or 0}
    return {name: round(x, 2) for name, x in figures.items()}


def main(size: str = "300") -> None:
    """Print the figures of each command, with its CPU time as a multiple of `explain`."""
    with TemporaryDirectory() as folder:
        lake = f"{folder}/lake"
        timed_process([str(ESTATES), folder, size])
        measure(lake, "ingest", f"{folder}/in", "--snapshot", "S")
        found = {"explain": measure(lake, "explain", "--from", "Z1A1", "--object", "Z1.SERVICE1")}
        found |= {x: measure(lake, "what-if", "--change", x) for x in CHANGES}
        measure(lake, "load", f"{folder}/puts.csv")
        found["sweep of the traffic"] = measure(lake, "what-if", "--sweep", "all")
    for row in found.values():
        row["times_explain"] = round(row["cpu_seconds"] / found["explain"]["cpu_seconds"], 1)
    print(json.dumps(found, indent=1))


if __name__ == "__main__":
    main(*sys.argv[1:])
