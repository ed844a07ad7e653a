"""A lake in an S3 server on this machine beside one on its disk: whole processes, in turns.

Goals: `explain` there within 3 s; a million messages within 1.5 times the disk's time. The server
is that of the tests (requirements-stores.txt), and shares the cores with the commands.
"""

import argparse
import json
import os
import runpy
import statistics
import sys
from collections import defaultdict
from pathlib import Path
from tempfile import TemporaryDirectory

from processes import timed_process

ROOT = Path(__file__).parents[1]
TEXTS = str(ROOT / "data" / "samples" / "topology")
PUT = ("--from", "DEPOT1", "--object", "PARCEL.BOOK")


def measure(places: dict[str, str], endpoint: str, messages: int, rounds: int) -> dict[str, float]:
    """Median seconds by command and place; each route is the first one of a new lake."""

    def clwl(lake: str, *words: str) -> float:
        at = ("--lake", lake, "--engine", "embedded", "--set", f"storage.endpoint={endpoint}")
        return timed_process(["-m", "clwl_spark", *words, *at, "--json"]).seconds

    for place in places.values():
        clwl(f"{place}/demo", "ingest", TEXTS, "--snapshot", "demo")
    seconds = defaultdict(list)
    for number in range(rounds):
        for name, place in places.items():
            seconds[f"explain, {name}"].append(clwl(f"{place}/demo", "explain", *PUT))
            clwl(f"{place}/{number}", "generate", "--messages", str(messages))
            seconds[f"route, {name}"].append(clwl(f"{place}/{number}", "route"))
    return {name: round(statistics.median(x), 2) for name, x in sorted(seconds.items())}


def main() -> None:
    """Print one JSON document."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messages", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=5)
    given = parser.parse_args()
    stores = runpy.run_path(str(ROOT / "tests" / "support" / "object_stores.py"))
    with TemporaryDirectory() as work, stores["s3_server"](Path(work)) as server:
        os.environ.update(server.environment)
        places = {"disk": f"{work}/lakes", "store": f"s3://{stores['BUCKET']}"}
        found = measure(places, server.endpoint, given.messages, given.rounds)
    ratio = round(found["route, store"] / found["route, disk"], 2)
    sys.stdout.write(json.dumps(found | {"route, store / disk": ratio}) + "\n")


if __name__ == "__main__":
    main()
