"""The time to route one day with hops and to report on it, in lakes of 10 and of 100 days.

Each day has its own snapshot, run and files. The goal is a ratio of at most 1.3. The lakes take
some minutes to build, and are kept in the --work folder.
"""

import argparse
import json
import resource
import shutil
import statistics
import sys
from collections import defaultdict
from collections.abc import Mapping
from datetime import date, timedelta
from importlib import import_module
from pathlib import Path
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from lakes import CLWL, WORK, fresh_copy
from processes import timed_process

import clwl_spark as cw
from clwl_spark.tables import MESSAGES

FIRST_DAY: Final = date(2026, 3, 2)
HOPS: Final = 8


def build(lakes: Mapping[int, Path], messages: int) -> None:
    """Repeat the test week's first day. Each lake's last day is loaded, but not routed."""
    sys.path.append(str(Path(__file__).parents[1] / "tests" / "support"))
    week = import_module("week")
    monday = week.Week(messages=messages).days["monday"]
    names = [x.split()[0] for x in week.SCHEMA.split(",")]
    rows = [dict(zip(names, x.row(), strict=True), put_seq=n) for n, x in enumerate(monday.puts, 1)]
    puts = pa.Table.from_pylist(rows, MESSAGES.arrow(MESSAGES.names))
    folder = lakes[max(lakes)].with_name("unfinished")
    shutil.rmtree(folder, ignore_errors=True)
    monday.estate.write(folder / "dumps")
    with cw.lake(folder / "lake", engine="embedded", create=True) as lake:
        lake.tables.create([MESSAGES])
        for day in range(max(lakes)):
            name = str(FIRST_DAY + timedelta(days=day))
            lake.ingest(folder / "dumps", name, valid_from=f"{name}T00:00:00Z")
            lake.tables.append(MESSAGES.name, puts)
            for column, step in (("put_time", timedelta(days=1)), ("put_seq", len(puts))):
                later = pc.add(puts[column], step)
                puts = puts.set_column(puts.column_names.index(column), column, later)
            if day + 1 in lakes:
                fresh_copy(folder / "lake").rename(lakes[day + 1])
            lake.route(hops=HOPS)
    shutil.rmtree(folder)


def measure(lake: Path, days: int) -> dict[str, float]:
    """Time both commands on a copy of a lake. The CPU time leaves out routing workers."""
    copy, last = fresh_copy(lake), FIRST_DAY + timedelta(days=days - 1)
    commands = {"route": [f"--hops={HOPS}"], "report": [f"--since={last}", f"--out={copy}/report"]}
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    seconds = {
        x: timed_process([*CLWL, x, *y, f"--lake={copy}"], reads_json=False).seconds
        for x, y in commands.items()
    }
    cpu = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
    return {**seconds, "seconds": sum(seconds.values()), "cpu_seconds": cpu}


def main() -> None:
    """Measure the lakes in turns, and print the medians."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--days", type=int, nargs="+", default=[10, 100])
    parser.add_argument("--messages", type=int, default=30_000, help="per day")
    parser.add_argument("--runs", type=int, default=3, help="0 only builds the lakes")
    parser.add_argument("--work", type=Path, default=WORK, help="keeps the lakes")
    options = parser.parse_args()
    folder = options.work.absolute() / f"daily-{options.messages}"
    lakes = {x: folder / str(x) for x in sorted(options.days)}
    if missing := {x: y for x, y in lakes.items() if not y.exists()}:
        build(missing, options.messages)
    runs = defaultdict(list)
    for days, lake in [*lakes.items()] * options.runs:
        runs[days].append(measure(lake, days))
    rows = [
        {"days": days, "messages": options.messages}
        | {x: round(statistics.median(y[x] for y in own), 2) for x in own[0]}
        for days, own in runs.items()
    ]
    rows = [x | {"ratio": round(x["seconds"] / rows[0]["seconds"], 2)} for x in rows]
    print(json.dumps({"daily": rows}, indent=1))


if __name__ == "__main__":
    main()
