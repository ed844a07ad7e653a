"""The time to route one day with hops and to report on it, in lakes of 10 and of 100 days.

Each day has its own snapshot, run and files. To save time, the days in the middle are shifted
copies of the second one. The lakes are kept in the --work folder. The goal is a ratio of 1.2.
"""

import argparse
import json
import resource
import shutil
import statistics
import sys
from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from importlib import import_module
from pathlib import Path
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
from deltalake import DeltaTable
from lakes import CLWL, WORK, fresh_copy
from processes import timed_process

import clwl_spark as cw
from clwl_spark.lakehouse.runs.runs import newest_run, run_after
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import Mark, current_versions, read_mark, write_mark
from clwl_spark.tables import (
    BALANCE_HISTORY,
    IN_LEDGER,
    LEDGER,
    MESSAGES,
    PATHS,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    ROUTER_MEMORY,
    SNAPSHOT_RESETS,
    TABLES,
)
from clwl_spark.tables.backlogs import HELD_MARKS

FIRST_DAY: Final = date(2026, 3, 2)
HOPS: Final = 8
LOGS: Final = sorted(name for name in IN_LEDGER if not name.endswith("_marks"))
"""The tables in the ledger whose rows of a day are repeated."""


def build(lakes: Mapping[int, Path], messages: int) -> None:
    """Repeat the test week's first day. Each lake's last day is loaded, but not routed."""
    sys.path.append(str(Path(__file__).parents[1] / "tests"))
    week = import_module("week")
    monday = week.Week(messages=messages).days["monday"]
    names = [x.split()[0] for x in week.SCHEMA.split(",")]
    rows = [dict(zip(names, x.row(), strict=True), put_seq=n) for n, x in enumerate(monday.puts, 1)]
    puts = pa.Table.from_pylist(rows, MESSAGES.arrow(MESSAGES.names))
    folder = lakes[max(lakes)].with_name("unfinished")
    shutil.rmtree(folder, ignore_errors=True)
    monday.estate.write(folder / "dumps")

    def add_day(path: Path, day: int, *, routes: bool = True) -> None:
        with cw.lake(path) as lake:
            lake.ingest(folder / "dumps", name_of(day), valid_from=f"{name_of(day)}T00:00:00Z")
            lake.tables.append(MESSAGES.name, shifted(puts, day, len(puts)))
            if routes:
                lake.route(hops=HOPS)

    with cw.lake(root := folder / "lake", engine="embedded", create=True) as growing:
        add_day(root, 0)
        first = data_files(growing.tables)
        logged = {name: growing.tables.rows(name) for name in LOGS}
        add_day(root, 1)
        second = [(x, pq.read_table(y)) for x, y in sorted(data_files(growing.tables) - first)]
        for name, earlier in logged.items():
            added = [row for row in growing.tables.rows(name) if row not in earlier]
            second.append((name, pa.Table.from_pylist(added, growing.tables.arrow_schema(name))))
        for day in range(2, max(lakes) - 2):
            repeat_day(growing.tables, second, day - 1, len(puts))
            if day + 3 in lakes:
                add_day(copy := fresh_copy(root), day + 1)
                add_day(copy, day + 2, routes=False)
                copy.rename(lakes[day + 3])
    shutil.rmtree(folder)


def name_of(day: int) -> str:
    """Return a day's date, which is also the name of its snapshot."""
    return str(FIRST_DAY + timedelta(days=day))


def data_files(lake: Lake) -> set[tuple[str, str]]:
    """Return (table, file) of a lake's current data."""
    names = filter(lake.exists, TABLES.keys() - IN_LEDGER - {LEDGER.name})
    return {(name, file) for name in names for file in DeltaTable(lake.path(name)).file_uris()}


def repeat_day(lake: Lake, files: Sequence[tuple[str, pa.Table]], days: int, puts: int) -> None:
    """Commit each of the second day's files again, as the next run would some days later."""
    run, written = run_after(newest_run(lake) or {}), set()
    for table, rows in files:
        write = lake.merge if table in (ROUTER_MEMORY.name, BALANCE_HISTORY.name) else lake.append
        later = shifted(rows.cast(lake.arrow_schema(table)), days, puts)
        write(table, later, None if table in written else run.once(table))
        written.add(table)
    last = read_mark(lake, HELD_MARKS)
    versions = current_versions(lake, (TABLES[x] for x in last.versions))
    write_mark(lake, HELD_MARKS, Mark(versions, last.pending, last.number + 1, last.digests))
    for small in (PATHS, ROUTE_CANDIDATES, ROUTE_PLANS, SNAPSHOT_RESETS):
        lake.backend.compact_small_files(small.name)


def shifted(rows: pa.Table, days: int, puts: int) -> pa.Table:
    """Move the times, names and numbers of any table's rows forward by some days."""
    counters = ("batch_id", "messages_from", "messages_version", "memory_version")
    ids = ("plan_id", "first_plan_id", "class_id", "path_id")
    steps = dict.fromkeys((*counters, *ids), days) | {"put_seq": days * puts}
    names = {
        "snapshot_id": name_of(days + 1),
        "previous_id": name_of(days),
        "snapshots": [*map(name_of, range(days + 2))],
        "run_id": f"{days:032}",
    }

    def shift(name: str) -> pa.Array:
        if name in names:
            return pa.repeat(names[name], len(rows))
        if name.endswith(("put_time", "put_date", "_put", "valid_from")):
            return pc.add(rows[name], timedelta(days=days)).cast(rows[name].type)
        return pc.add(rows[name], steps[name]) if name in steps else rows[name]

    return pa.table([*map(shift, rows.column_names)], schema=rows.schema)


def measure(lake: Path, days: int, engine: str) -> dict[str, float]:
    """Time both commands on a copy of a lake. The CPU time leaves out workers and the JVM."""
    copy, last = fresh_copy(lake), name_of(days - 1)
    commands = {"route": [f"--hops={HOPS}"], "report": [f"--since={last}", f"--out={copy}/report"]}
    common = [f"--lake={copy}", f"--engine={engine}"]
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    seconds = {
        command: timed_process([*CLWL, command, *arguments, *common], reads_json=False).seconds
        for command, arguments in commands.items()
    }
    cpu = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
    return {**seconds, "seconds": sum(seconds.values()), "cpu_seconds": cpu}


def main() -> None:
    """Measure the lakes in turns, and print the medians."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--days", type=int, nargs="+", default=[10, 100], choices=range(5, 10_000), metavar="N"
    )
    parser.add_argument("--messages", type=int, default=30_000, help="per day")
    parser.add_argument("--runs", type=int, default=3, help="0 only builds the lakes")
    parser.add_argument("--engine", choices=["embedded", "spark"], default="embedded")
    parser.add_argument("--work", type=Path, default=WORK, help="keeps the lakes")
    options = parser.parse_args()
    folder = options.work.absolute() / f"daily-{options.messages}"
    lakes = {x: folder / str(x) for x in sorted(options.days)}
    if missing := {x: y for x, y in lakes.items() if not y.exists()}:
        build(missing, options.messages)
    runs = defaultdict(list)
    for days, lake in [*lakes.items()] * options.runs:
        runs[days].append(measure(lake, days, options.engine))
    rows = [
        {"engine": options.engine, "days": days, "messages": options.messages}
        | {x: round(statistics.median(y[x] for y in own), 2) for x in own[0]}
        for days, own in runs.items()
    ]
    rows = [x | {"ratio": round(x["seconds"] / rows[0]["seconds"], 2)} for x in rows]
    print(json.dumps({"daily": rows}, indent=1))


if __name__ == "__main__":
    main()
