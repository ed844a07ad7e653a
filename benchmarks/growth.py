"""Measure whether CPU time and memory grow with a lake's history and size (Linux, embedded engine).

Every measurement is a `clwl` process of its own. CPU seconds and resident memory are reported
instead of wall-clock time, so the figures are usable on a shared machine.
"""

import argparse
import json
import multiprocessing
import os
import resource
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pyarrow as pa
import pyarrow.compute as pc
import structlog
from deltalake import DeltaTable, write_deltalake
from processes import TREE, watched

from clwl_spark import tables
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.job.route import follow_lake
from clwl_spark.lakehouse.store.creation import create_in_folder
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.ledger import Ledger
from clwl_spark.lakehouse.stored_snapshots.listing import omissible, omitted_hash
from clwl_spark.settings import read_settings
from clwl_spark.spark.embedded import embedded_session
from clwl_spark.spark.machine import prepare_long_run

START = datetime(2026, 1, 1, tzinfo=UTC)
DAYS = 30
BATCH = 20
"""Messages in a small batch."""
CLWL = (sys.executable, "-P", "-m", "clwl_spark")
LIMITS = ("--set", "worker_memory_mib=64", "--set", "embedded_memory_mib=256")
"""Small limits, so that lakes of a few million messages exceed them."""
Figures = dict[str, Any]


def clwl(lake: Path, *arguments: object) -> Figures:
    """Run a command, and return its CPU seconds, its peak memory and its JSON document."""
    command = [*CLWL, *map(str, arguments), "--lake", str(lake), "--engine", "embedded", "--json"]
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    with watched() as memory:
        done = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if done.returncode:
        sys.exit(f"{' '.join(command)} exited with code {done.returncode}:\n{done.stderr[-2000:]}")
    return {
        # Routing workers are children of a fork server, so their CPU time is not included.
        "cpu_seconds": round(sum(after[:2]) - sum(before[:2]), 2),
        "all_processes_mib": round(memory.pop(TREE, 0)),
        "largest_process_mib": round(max(memory.values(), default=0)),
        "output": json.loads(done.stdout),
    }


def without_output(figures: Figures) -> Figures:
    """Keep only the measurements."""
    return {name: x for name, x in figures.items() if name != "output"}


def append(lake: Path, table: tables.Table, columns: dict[str, Any]) -> None:
    """Append rows to a table. Columns that are not given are null."""
    schema = table.arrow(table.names)
    count = len(next(iter(columns.values())))
    arrays = [pa.array(columns.get(x.name, pa.nulls(count)), x.type) for x in schema]
    create_in_folder(str(lake / table.name), table)
    rows = pa.table(arrays, schema=schema)
    write_deltalake(lake / table.name, rows, mode="append", schema_mode="merge")


def put(lake: Path, qmgrs: list[str], queue: str, number: int, at: datetime) -> None:
    """Append small batch `number`."""
    numbers = range(10**9 + number * BATCH, 10**9 + (number + 1) * BATCH)
    columns = {
        "qmgr": [qmgrs[x % len(qmgrs)] for x in numbers],
        "put_seq": [*numbers],
        "put_time": [at + timedelta(milliseconds=number)] * BATCH,
        "object_name": [queue] * BATCH,
    }
    append(lake, tables.MESSAGES, columns)


@contextmanager
def following(lake: Path, hops: int = 0) -> Iterator[Callable[[], Figures]]:
    """Follow a lake in another process. The function routes one batch and samples that process."""
    context = multiprocessing.get_context("spawn")
    ours, theirs = context.Pipe()
    process = context.Process(target=_follow_on_request, args=(lake, hops, theirs))
    with patch.dict(os.environ):
        prepare_long_run()
        process.start()
    theirs.close()

    def route_batch() -> Figures:
        ours.send(True)
        return dict(ours.recv())

    try:
        yield route_batch
        ours.send(False)
    finally:
        ours.close()
        process.join()


def _follow_on_request(lake_folder: Path, hops: int, pipe: Connection) -> None:
    """Run the loop of `clwl route --follow --hops`, without its pause of at least a second."""
    prepare_long_run()
    structlog.configure(logger_factory=structlog.ReturnLoggerFactory())
    settings = read_settings().model_copy(update={"poll": timedelta(milliseconds=1)})
    with embedded_session() as spark:
        runs = follow_lake(Context(Lake(spark, str(lake_folder)), settings), lambda: False, hops)
        while pipe.recv():
            started = time.process_time()
            next(runs)
            status = Path("/proc/self/status").read_text().split()
            sample = {
                "cpu_seconds": time.process_time() - started,
                "anonymous_mib": int(status[status.index("RssAnon:") + 1]) // 1024,
                "threads": int(status[status.index("Threads:") + 1]),
                "open_files": len([*Path("/proc/self/fd").iterdir()]),
            }
            pipe.send(sample)


def medians(samples: list[Figures]) -> Figures:
    """Return the median of each figure."""
    return {name: round(statistics.median(x[name] for x in samples), 2) for name in samples[0]}


def many_batches(work: Path, options: argparse.Namespace) -> Iterator[Figures]:
    """Follow two hops. Every tenth batch goes to a gateway, and the others to a local queue."""
    lake = work / "follow"
    shutil.rmtree(lake, ignore_errors=True)
    gateway_lake(lake)
    samples = []
    with following(lake, hops=2) as route_batch:
        for number in range(options.batches):
            qmgr, queue = ("S1", "ORDERS") if number % 10 else ("APP", "IN")
            put(lake, [qmgr], queue, number, START)
            samples.append(route_batch())
            if len(samples) == max(options.batches // 10, 1):
                yield {"batches": number + 1, **medians(samples)}
                samples = []
            if options.maintain_every and (number + 1) % options.maintain_every == 0:
                clwl(lake, "maintain")


def gateway_lake(lake: Path) -> None:
    """Create an application in cluster FRONT, a gateway, and two servers in cluster BACK."""
    members = [
        ("APP", "FRONT"),
        ("GATE", "FRONT"),
        ("GATE", "BACK"),
        ("S1", "BACK"),
        ("S2", "BACK"),
    ]
    qmgrs, clusters = map(list, zip(*members, strict=True))
    append(
        lake,
        tables.CLUSTER_CHANNELS,
        {
            "snapshot_id": ["S"] * len(members),
            "observer": ["*"] * len(members),
            "qmgr": qmgrs,
            "cluster": clusters,
            "channel": [f"{cluster}.{qmgr}" for qmgr, cluster in members],
        },
    )
    append(
        lake,
        tables.QUEUES,
        {
            "snapshot_id": ["S"] * 3,
            "observer": ["*"] * 3,
            "qmgr": ["GATE", "S1", "S2"],
            "queue": ["IN", "ORDERS", "ORDERS"],
            "cluster": ["FRONT", "BACK", "BACK"],
            "qtype": ["QALIAS", "QLOCAL", "QLOCAL"],
            "target": ["ORDERS", None, None],
            "defbind": ["NOTFIXED"] * 3,
        },
    )
    append(
        lake, tables.SNAPSHOTS, {"snapshot_id": ["S"], "valid_from": [START], "status": ["VALID"]}
    )


def long_history(work: Path, options: argparse.Namespace) -> Iterator[Figures]:
    """Route small batches after few and after many snapshots and runs, in compacted tables."""
    # Delta keeps 30 days of its log, which is about 700 hourly commits.
    for count, logs in ((10, [0]), (options.history, [700, options.history])):
        routed = work / f"routed-{count}"
        if not routed.exists():
            shape = ("--qmgrs", 4, "--clusters", 1, "--queues", 1, "--instances", 3, "--senders", 2)
            clwl(routed, "generate", *shape, "--snapshots", count, "--messages", 10 * count)
            clwl(routed, "route", "--hops=0")
        for commits in logs:
            lake = fresh_copy(routed, work / "history")
            add_runs(lake, count)
            add_commits(lake, commits)
            yield {"snapshots_and_runs": count, "commits": commits, **small_batches(lake, count)}


def fresh_copy(lake: Path, copy: Path) -> Path:
    """Copy a lake. Hard links are enough, because Delta never changes a file."""
    shutil.rmtree(copy, ignore_errors=True)
    return Path(shutil.copytree(lake, copy, copy_function=os.link))


def read(lake: Path, table: tables.Table) -> pa.Table:
    """Return all rows of a table."""
    return DeltaTable(lake / table.name).to_pyarrow_dataset().to_table()


def add_runs(lake: Path, count: int) -> None:
    """Add finished runs without messages after the lake's only run, until there are `count`."""
    (first,) = Ledger.in_folder(str(lake)).rows(tables.RUNS.name).to_pylist()
    names = first["snapshots"]
    omitted = omissible(first, names)
    row = first | {"messages": 0, "outcomes": 0, "by_reason": [], "snapshots": names[omitted:]}
    row |= {"omitted_snapshots": omitted or None, "omitted_hash": omitted_hash(names[:omitted])}
    row["messages_from"] = row["messages_version"]
    rows = [row | {"batch_id": batch, "run_id": str(batch)} for batch in range(1, count)]
    with embedded_session() as spark:
        runs = pa.Table.from_pylist(rows, tables.RUNS.arrow(tables.RUNS.names))
        Lake(spark, str(lake)).append(tables.RUNS.name, runs)


def add_commits(lake: Path, count: int) -> None:
    """Lengthen every table's log by empty commits, and end it with a checkpoint."""
    empty = lake / "empty.json"
    for log in lake.glob("*/_delta_log"):
        commit = {"commitInfo": {"timestamp": time.time_ns() // 10**6, "operation": "OPTIMIZE"}}
        empty.write_text(json.dumps(commit))
        last = DeltaTable(log.parent).version()
        for version in range(last + 1, last + count + 1):
            os.link(empty, log / f"{version:020}.json")
        empty.unlink()
        DeltaTable(log.parent).create_checkpoint()


def small_batches(lake: Path, snapshots: int) -> Figures:
    """Return the median CPU seconds of a batch: under --follow, and as a command of its own."""
    first = read(lake, tables.MESSAGES)
    qmgrs, queue = pc.unique(first["qmgr"]).to_pylist(), first["object_name"][0].as_py()
    newest = read(lake, tables.SNAPSHOTS).sort_by("valid_from")["snapshot_id"][-1]
    topology = [read(lake, x) for x in (*tables.TOPOLOGY, tables.SNAPSHOTS)]
    topology = [x.filter(pc.equal(x["snapshot_id"], newest)) for x in topology]
    at = START + timedelta(hours=snapshots)
    same, new = [], []
    with following(lake) as route_batch:
        for number in range(7):
            put(lake, qmgrs, queue, number, at)
            same.append(route_batch())
        for number in range(7, 10):
            at += timedelta(hours=1)
            for table, rows in zip((*tables.TOPOLOGY, tables.SNAPSHOTS), topology, strict=True):
                own = {"snapshot_id": [f"NEW{number}"] * len(rows), "valid_from": [at] * len(rows)}
                append(lake, table, rows.to_pydict() | own)
            put(lake, qmgrs, queue, number, at)
            new.append(route_batch())
    put(lake, qmgrs, queue, 10, at)
    return {
        "follow_cpu_seconds": medians(same[2:])["cpu_seconds"],
        "with_new_snapshot_cpu_seconds": medians(new)["cpu_seconds"],
        "command_cpu_seconds": clwl(lake, "route", "--hops=0")["cpu_seconds"],
    }


def generated(lake: Path, *arguments: object) -> Path:
    """Generate a lake, unless an earlier measurement has."""
    if not lake.exists():
        clwl(lake, "generate", *arguments)
    return lake


def routed_lake(work: Path, messages: int) -> Path:
    """Return a routed lake of 50 queue managers."""
    lake = generated(work / f"plain-{messages}", "--messages", messages)
    if not (lake / tables.OUTCOMES.name).exists():
        clwl(lake, "route", "--hops=0")
    return lake


def plain(work: Path, options: argparse.Namespace) -> Iterator[Figures]:
    """Route generated messages with the default shape, to compare the next two parts with."""
    for count in options.messages:
        new = generated(work / f"unrouted-{count}", "--messages", count)
        figures = clwl(fresh_copy(new, work / "route"), "route", "--hops=0", *LIMITS)
        yield {"messages": count, **without_output(figures)}


def bindings(work: Path, options: argparse.Namespace) -> Iterator[Figures]:
    """Route one queue manager's messages, each of which has its own open or group."""
    binding = ("--senders", 1, "--on-open", 0.5, "--on-group", 0.5, "--messages-per-open", 1)
    for count in options.messages:
        new = generated(work / f"new-{count}", "--messages", count, *binding)
        figures = clwl(fresh_copy(new, work / "bindings"), "route", "--hops=0", *LIMITS)
        yield {"messages": count, **without_output(figures)}


def duplicates(work: Path, options: argparse.Namespace) -> Iterator[Figures]:
    """Route all messages of a lake a second time, and reject them as duplicates."""
    for count in options.messages:
        lake = fresh_copy(routed_lake(work, count), work / "duplicates")
        again = DeltaTable(lake / tables.MESSAGES.name).to_pyarrow_dataset().scanner().to_reader()
        write_deltalake(lake / tables.MESSAGES.name, again, mode="append")
        figures = clwl(lake, "route", "--hops=0", "--duplicates", "reject", *LIMITS)
        if figures["output"]["rejected"] != count:
            sys.exit(f"{figures['output']['rejected']} of {count} duplicates were rejected")
        yield {"messages": count, **without_output(figures)}


def busiest_channels(work: Path, options: argparse.Namespace) -> Iterator[Figures]:
    """Ask the question that combines every outcome with its message."""
    for count in options.messages:
        figures = clwl(routed_lake(work, count), "ask", "busiest-channels", *LIMITS)
        yield {"messages": count, **without_output(figures)}


def insights(work: Path, options: argparse.Namespace) -> Iterator[Figures]:
    """Run `clwl insights` on clusters whose queue managers each put to up to 200 queues."""
    for count in options.requests:
        shape = ("--qmgrs", count // 200, "--queues", 200, "--messages", 10 * count)
        figures = clwl(generated(work / f"wide-{count}", *shape), "insights", *LIMITS)
        requests = sum(x["requests"] for x in figures["output"]["deciding"])
        yield {"requests": requests, **without_output(figures)}


def restatement(work: Path, options: argparse.Namespace) -> Iterator[Figures]:
    """Route the last of 30 days, then restate it: at once, and after the tables were compacted."""
    count = options.daily_messages
    lake = fresh_copy(generated(work / f"day-{count}", "--messages", count), work / "restate")
    first = read(lake, tables.MESSAGES)
    for day in range(1, DAYS):
        if day == DAYS - 1:
            clwl(lake, "route", "--hops=0")
        shifts = {"put_seq": day * count, "put_time": timedelta(days=day)}
        columns = {
            x: pc.add(first[x], shifts[x]) if x in shifts else first[x] for x in first.column_names
        }
        write_deltalake(lake / tables.MESSAGES.name, pa.table(columns), mode="append")
    routed = clwl(lake, "route", "--hops=0")
    since = pc.min(columns["put_time"]).as_py().isoformat()
    for files in ("as routed", "compacted"):
        if files == "compacted":
            clwl(lake, "maintain")
        restated = clwl(lake, "restate", "--from", since)
        if restated["output"]["messages"] != count:
            sys.exit(f"{restated['output']['messages']} messages were restated, not {count}")
        yield {
            "messages": count,
            "files": files,
            "route": without_output(routed),
            "cpu_ratio": round(restated["cpu_seconds"] / routed["cpu_seconds"], 2),
            "memory_ratio": round(restated["all_processes_mib"] / routed["all_processes_mib"], 2),
        }


PARTS = {
    "restate": restatement,
    "history": long_history,
    "route": plain,
    "bindings": bindings,
    "duplicates": duplicates,
    "busiest-channels": busiest_channels,
    "insights": insights,
    "follow": many_batches,
}


def main() -> None:
    """Measure the selected parts, and print one JSON document."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=PARTS, default=[*PARTS])
    parser.add_argument("--batches", type=int, default=2_000, help="for the part follow")
    parser.add_argument(
        "--maintain-every", type=int, default=100, help="batches per `clwl maintain`; 0 = never"
    )
    parser.add_argument("--messages", type=int, nargs="+", default=[2_000_000, 10_000_000])
    parser.add_argument("--daily-messages", type=int, default=500_000, help="for the part restate")
    parser.add_argument("--requests", type=int, nargs="+", default=[20_000, 80_000])
    parser.add_argument("--history", type=int, default=10_000, help="snapshots and runs")
    parser.add_argument(
        "--work", type=Path, default=Path("build/bench-growth"), help="keeps generated lakes"
    )
    options = parser.parse_args()
    work = options.work.absolute()
    document: dict[str, list[Figures]] = {name: [] for name in options.only}
    for name, rows in document.items():
        for row in PARTS[name](work, options):
            print(name, json.dumps(row), file=sys.stderr, flush=True)
            rows.append(row)
    print(json.dumps(document, indent=2))


if __name__ == "__main__":
    main()
