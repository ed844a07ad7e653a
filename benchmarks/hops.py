"""The time per hop row of `route --hops`, against the time per message of a plain `route`.

The goal is a ratio of 1.5 for 5 million messages on 300 queue managers. Times are wall-clock,
because the routing workers' CPU time is not reported to the process that waits for the command.
"""

import argparse
import csv
import json
import shutil
import statistics
from pathlib import Path

from lakes import WORK, fresh_copy
from processes import timed_process
from what_if import ESTATES, measure

import clwl_spark as cw

COMMANDS = {"route": "messages", "route --hops 8": "hops"}
"""Each command, and the table whose rows its time is divided by."""


def prepare(lake: Path, dumps: Path, puts: Path, messages: int) -> None:
    """Build an unrouted lake, in which each of the puts becomes a series."""
    unfinished, series = lake.with_name("unfinished"), lake.with_name("series.csv")
    shutil.rmtree(unfinished, ignore_errors=True)
    rows = [*csv.DictReader(puts.read_text().splitlines())]
    columns = ("start", "qmgr", "object_type", "object_name", "object_qmgr", "interval", "count")
    repeated = {"interval": "1s", "count": max(messages // len(rows), 1)}
    with series.open("w", newline="") as file:
        writer = csv.DictWriter(file, columns, extrasaction="ignore")
        writer.writeheader()
        writer.writerows({**x, **repeated, "start": x["put_time"]} for x in rows)
    since = ("--valid-from", "2026-01-01T00:00:00Z")
    measure(str(unfinished), "ingest", str(dumps), "--snapshot", "S", *since)
    measure(str(unfinished), "load", str(series))
    unfinished.rename(lake)


def main() -> None:
    """Run both commands in turns, and print their figures and the ratio of their time per row."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--qmgrs", default="300", help="size of the generated estate")
    parser.add_argument("--estate", type=Path, nargs=2, metavar=("DUMPS", "PUTS"), help="your own")
    parser.add_argument("--messages", type=int, default=5_000_000)
    parser.add_argument("--runs", type=int, default=3, help="0 only builds the lake")
    parser.add_argument("--work", type=Path, default=WORK, help="keeps the unrouted lake")
    options = parser.parse_args()
    name = options.estate[0].resolve().parent.name if options.estate else options.qmgrs
    lake = options.work.absolute() / f"hops-{name}-{options.messages}" / "lake"
    if not lake.exists():
        lake.parent.mkdir(parents=True, exist_ok=True)
        if not options.estate:
            timed_process([str(ESTATES), str(lake.parent), options.qmgrs])
        dumps, puts = options.estate or (lake.with_name("in"), lake.with_name("puts.csv"))
        prepare(lake, dumps, puts, options.messages)
    runs: dict[str, list[dict[str, float]]] = {x: [] for x in COMMANDS}
    for command, table in [*COMMANDS.items()] * options.runs:
        copy = fresh_copy(lake)
        run = measure(str(copy), *command.split())
        with cw.lake(copy) as routed:
            rows = routed.table(table).count()
        runs[command].append({"seconds": run["seconds"], "mib": run["mib"], "rows": rows})
    if options.runs:
        plain, hops = (statistics.median(x["seconds"] / x["rows"] for x in runs[y]) for y in runs)
        print(json.dumps({**runs, "ratio": round(hops / plain, 2)}, indent=1))


if __name__ == "__main__":
    main()
