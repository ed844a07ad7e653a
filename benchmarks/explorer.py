"""Measure the explorer's response times and memory: `python benchmarks/explorer.py`.

It prints one JSON document. It serves a generated estate with faults, and warms the server up
first. Every path and every what-if is a request that the server has not seen before. The first
page is measured only if Chromium is on PATH. `--quick` only checks that this works.
"""

import json
import runpy
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import cycle, islice
from pathlib import Path
from random import Random
from typing import Any

import numpy as np
import psutil
import requests
from playwright.sync_api import Page, sync_playwright

IS_QUICK = "--quick" in sys.argv
QMGRS, PATHS, WHAT_IFS, SOAK = (40, 5, 2, 20) if IS_QUICK else (300, 30, 20, 200)
ESTATES = Path(__file__).parents[1] / "tests/support/estates/generated.py"
CLWL = (sys.executable, "-m", "clwl_spark")
Row = dict[str, Any]


class Server:
    """A running `clwl serve`."""

    def __init__(self, url: str, pid: int) -> None:
        self._url, _, token = url.partition("?token=")
        self._process, self._session = psutil.Process(pid), requests.Session()
        self._session.headers["Authorization"] = f"Bearer {token}"
        self._session.trust_env = False

    def get(self, path: str, **parameters: object) -> Any:  # noqa: ANN401
        """Return an endpoint's document."""
        response = self._session.get(f"{self._url}api/{path}", params=parameters, timeout=300)
        if not response.ok:
            sys.exit(f"{response.url}: {response.text}")
        return response.json()

    def timed(self, tasks: Iterable[Callable[[], object]]) -> tuple[str, ...]:
        """Return the 95th percentiles of the elapsed time and of the server's CPU time."""

        def clocks() -> np.ndarray:
            return np.array([time.perf_counter(), sum(self._process.cpu_times()[:2])])

        seconds = []
        for task in tasks:
            start = clocks()
            task()
            seconds.append(clocks() - start)
        return tuple(f"{1000 * x:,.0f} ms" for x in np.percentile(seconds, 95, axis=0))

    def p95(self, path: str, queries: Iterable[Row]) -> tuple[str, ...]:
        """Time some requests to an endpoint."""
        return self.timed(partial(self.get, path, **x) for x in queries)

    def first_page(self, chromium: str) -> tuple[str, ...]:
        """Time new tabs, with empty caches, until they show the causes and the map."""

        def load(page: Page) -> None:
            page.goto(self._url)
            page.locator("main:has(.card) #map svg").first.wait_for()

        with sync_playwright() as playwright:
            browser = playwright.chromium.launch(executable_path=chromium)
            return self.timed(partial(load, browser.new_page()) for _ in range(5))

    def memory(self) -> str:
        """Return the resident memory."""
        return f"{self._process.memory_info().rss / 2**20:,.0f} MiB"


@contextmanager
def serving(earlier: Any, estate: Any) -> Iterator[Server]:  # noqa: ANN401
    """Build a lake from two versions of an estate and its traffic, and serve it."""
    with tempfile.TemporaryDirectory() as folder:
        lake = ("--lake", f"{folder}/lake", "--quiet")
        files, puts = (
            estate.write(f"{folder}/in"),
            estate.write_traffic(f"{folder}/puts.csv", 20_000),
        )
        yesterday = ("ingest", earlier.write(f"{folder}/earlier"), "--snapshot", "yesterday")
        for command in (yesterday, ("ingest", files, "--snapshot", "today"), ("load", puts)):
            subprocess.run([*CLWL, *command, *lake], check=True)  # noqa: S603
        words = [*CLWL, "serve", "--port", "0", "--timeout", "300", *lake]
        with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as process:  # noqa: S603
            try:
                yield Server(process.stdout.readline().split()[-1], process.pid)
            finally:
                process.terminate()


def measure(server: Server, estate: Any) -> Iterator[tuple[str, ...]]:  # noqa: ANN401
    """Yield each measurement with its result."""
    random = Random(1)
    calls = random.sample(estate.calls, PATHS)
    puts = [{"qmgr": x.sender, "object_name": x.opens} for x in calls]
    yield "Diagnosis, once after the start", *server.p95("estate", [{}])
    server.get("what-if", change="ENDMQM Z1G2")
    server.get("path", qmgr="HUBS1", object_name="DLQ")
    if chromium := shutil.which("chromium"):
        yield "First page, in Chromium", *server.first_page(chromium)
    yield "Path of a recorded put", *server.p95("path", puts)
    aliases = sorted({x.opens for x in estate.calls if x.opens.startswith("Z1.HUB")})
    others = [
        {"qmgr": x, "object_name": y} for x in estate.members["Z1"] if "S" in x for y in aliases
    ]
    yield "Path of any other put", *server.p95("path", random.sample(others, PATHS))
    any_kind = (estate.random_change(random) for _ in range(5 * WHAT_IFS))
    # What-if rejects a change that has nothing to do with routing.
    drawn = (x.commands for x in any_kind if x.kind != "description")
    changes = dict.fromkeys(tuple(f"{x.text()} ON {x.qmgr}" for x in own) for own in drawn)
    yield "What-if", *server.p95("what-if", ({"change": x} for x in islice(changes, WHAT_IFS)))
    queues = ({"kind": "queue", "name": x.service, "possible": True} for x in calls[:10])
    yield "Senders of a queue", *server.p95("dependents", queues)
    maps = ({"kind": "queue", "name": x.service} for x in calls[:10])
    yield "Map and split of a queue", *server.p95("flows", maps)
    gateways = ({"kind": "qmgr", "name": x} for x in estate.members["HUB"][-4:])
    yield "Flows through a gateway", *server.p95("dependents", gateways)
    days = {"before": "yesterday", "after": "today"}
    yield "What changed, once for two snapshots", *server.p95("diff/review", [days])
    before = server.memory()
    server.p95("path", islice(cycle(puts), SOAK))
    yield f"Memory over {SOAK:,} more paths", f"{before} to {server.memory()}", ""


def main() -> None:
    """Measure an estate whose faults are in its status, so that every drawn change applies."""
    estates = runpy.run_path(str(ESTATES))
    healthy = estates["Estate"](QMGRS, padding=50)
    estate, _ = healthy.with_faults(3, estates["STATUS_FAULTS"])
    with serving(healthy, estate) as server:
        rows = [*measure(server, estate)]
    headings = (f"{QMGRS} queue managers", "Result", "Server CPU time")
    print(json.dumps({"explorer": [dict(zip(headings, x, strict=True)) for x in rows]}, indent=2))


if __name__ == "__main__":
    main()
