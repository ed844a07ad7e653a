"""Measure how much a long-running process grows for each unit of work (Linux, embedded engine).

Each part runs in a process of its own, on a small estate with a gateway. The figure is the trend of
its private memory in MiB, after the first third of the samples, in which its caches fill.
"""

import argparse
import json
import os
import runpy
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import chdir, contextmanager
from datetime import timedelta
from itertools import combinations
from multiprocessing import get_context
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final

import psutil
import pyarrow as pa
import requests
from deltalake import DeltaTable, write_deltalake

import clwl_spark as cw

NIGHTLY: Final = runpy.run_path(str(Path(__file__).parents[1] / "tests/support/estates/nightly.py"))
CLWL: Final = (sys.executable, "-P", "-m", "clwl_spark")
LAKE: Final = ("--lake", "lake", "--engine", "embedded")
BATCH: Final = 20
PERIOD_ROUTES: Final = ("diagnose", "estate", "findings", "overview", "traffic", "traffic/flows")
"""What the explorer's first page requests when a user selects a period."""


def private_mib(pid: int) -> float:
    """Return the memory of a process and its descendants, without mapped files."""
    process = psutil.Process(pid)
    sizes = [member.memory_info() for member in (process, *process.children(recursive=True))]
    return sum(size.rss - size.shared for size in sizes) / 2**20


@contextmanager
def running(*arguments: str) -> Iterator[subprocess.Popen[str]]:
    """Run a command on the lake during the block."""
    command = [*CLWL, *arguments, *LAKE]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:  # noqa: S603
        try:
            yield process
        finally:
            process.terminate()


def store_day(lake: cw.OpenLake, day: int) -> None:
    """Run the daily job on a day with an outage, in which messages wait and overflow."""
    NIGHTLY["write_puts"](day, count=300)
    NIGHTLY["write_channel_event"](NIGHTLY["at"](day, 10), is_running=False)
    NIGHTLY["write_channel_event"](NIGHTLY["at"](day, 11), is_running=True)
    lake.daily(NIGHTLY["write_dumps"](day), "records", time_zone="UTC")


def follow(batches: int) -> Iterator[float]:
    """Append a batch for each poll of `clwl route --follow`."""
    with cw.lake("lake", create=True, engine="embedded") as lake:
        lake.daily(NIGHTLY["write_dumps"](0), NIGHTLY["write_puts"](0), time_zone="UTC")
    schema = pa.schema(DeltaTable("lake/messages").schema().to_arrow())
    put = {"qmgr": "SHOP", "object_name": "ORDERS"}
    noon = NIGHTLY["at"](0, 12)
    with running("route", "--hops", "8", "--follow") as follower:
        for batch in range(1, batches + 1):
            numbers = range(1000 * batch, 1000 * batch + BATCH)
            put_time = noon + timedelta(seconds=batch)
            puts = [put | {"put_seq": number, "put_time": put_time} for number in numbers]
            write_deltalake("lake/messages", pa.Table.from_pylist(puts, schema), mode="append")
            next(line for line in follower.stdout if line.startswith("OK"))
            yield private_mib(follower.pid)


def serve(periods: int) -> Iterator[float]:
    """Select ever new periods in the explorer, which cut the outage and the counts' intervals."""
    with cw.lake("lake", create=True, engine="embedded") as lake:
        store_day(lake, 0)
    with running("serve", "--port", "0", "--timeout", "600", "--no-browser") as server:
        url, _, token = server.stdout.readline().split()[-1].partition("?token=")
        headers = {"Authorization": f"Bearer {token}"}
        for number in range(periods):
            since = NIGHTLY["at"](0, 9) + timedelta(minutes=number + 1)
            period = {"since": since.isoformat(), "until": (since + timedelta(hours=3)).isoformat()}
            for route in PERIOD_ROUTES:
                requests.get(
                    f"{url}api/{route}", period, headers=headers, timeout=600
                ).raise_for_status()
            yield private_mib(server.pid)


def daily(days: int) -> Iterator[float]:
    """Run `lake.daily` for one small day after another."""
    with cw.lake("lake", create=True, engine="embedded") as lake:
        for day in range(days):
            store_day(lake, day)
            yield private_mib(os.getpid())


def route(calls: int) -> Iterator[float]:
    """Route a small DataFrame again and again with `cw.route`."""
    topology = cw.topology(NIGHTLY["write_dumps"](0))
    rows = [("SHOP", "ORDERS", NIGHTLY["at"](0, 9))] * BATCH
    puts = topology.spark.createDataFrame(rows, ["qmgr", "object_name", "put_time"])
    for _ in range(calls):
        cw.route(puts, topology, hops=8).collect()
        yield private_mib(os.getpid())


PARTS: Final[dict[str, tuple[Callable[[int], Iterator[float]], int]]] = {
    "follow": (follow, 720),
    "serve": (serve, 45),
    "daily": (daily, 24),
    "route": (route, 120),
}
"""Each part, with its default number of samples. The follower's take an hour."""


def trend(sizes: list[float]) -> float:
    """Return the median slope between all pairs of samples, which ignores single peaks."""
    pairs = combinations(range(len(sizes)), 2)
    return median((sizes[later] - sizes[earlier]) / (later - earlier) for earlier, later in pairs)


def measure(name: str, samples: int | None) -> dict[str, object]:
    """Run one part in a temporary folder."""
    part, default_samples = PARTS[name]
    started = time.monotonic()
    sizes = []
    with TemporaryDirectory() as folder, chdir(folder):
        for size in part(samples or default_samples):
            print(name, round(size, 1), file=sys.stderr)
            sizes.append(size)
    steady = sizes[len(sizes) // 3 :]
    return {
        "samples": len(sizes),
        "minutes": round((time.monotonic() - started) / 60, 1),
        "last_mib": round(sizes[-1]),
        "growth_mib": round(trend(steady), 3),
    }


def main() -> None:
    """Print the figures of the selected parts."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=PARTS, default=list(PARTS))
    parser.add_argument("--samples", type=int, help="batches, periods, days or calls")
    options = parser.parse_args()
    document = {}
    for name in options.only:
        with ProcessPoolExecutor(1, get_context("spawn")) as process:
            document[name] = process.submit(measure, name, options.samples).result()
    print(json.dumps(document, indent=2))


if __name__ == "__main__":
    main()
