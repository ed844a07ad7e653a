"""`clwl daily` and the questions after it, against pyarrow programs that only move the same rows.

The estate has 40 queue managers, and one application whose reply queue is put-disabled. Half of the
messages are requests. A third of the applications get their replies on dynamic queues. CPU times
and `times_floor`, their ratio, include worker processes (Linux). A wrong count fails the benchmark.
"""

import argparse
import ctypes
import json
import os
import runpy
import sys
from contextlib import chdir, suppress
from datetime import timedelta
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from processes import TREE, timed_process

ESTATES: Final = runpy.run_path(
    str(Path(__file__).parents[1] / "tests/support/estates/generated.py")
)
QUESTIONS: Final = (
    "ask arrivals",
    "ask causes",
    "ask busiest-channels",
    "report --out report",
    "diagnose",
)
REPLIES_PER_QUEUE: Final = 10
PR_SET_CHILD_SUBREAPER: Final = 36
FLOOR: Final = """
import sys
import pyarrow.parquet as pq

names = ["qmgr", "object_name", "object_qmgr"]
rows = pq.ParquetFile("puts.parquet", read_dictionary=names).read()
for copy in range(int(sys.argv[1])):
    pq.write_table(rows, f"copy{copy}.parquet", use_dictionary=names)
rows.unify_dictionaries().group_by(names).aggregate([([], "count_all")])
"""
COPIES: Final = 5
"""The job stores a message, its outcome and up to three hops."""


def write_day(day: int, messages: int) -> int:
    """Write dumps/ and puts.parquet in this folder, and return how many messages cannot arrive."""
    estate, random = ESTATES["Estate"](40, seed=1), np.random.default_rng(day)
    estate.captured += timedelta(days=day)
    broken, *others = sorted({x.sender for x in estate.calls})
    estate.objects[broken]["QLOCAL", "REPLIES"]["PUT"] = "DISABLED"
    for qmgr in others[::3]:
        estate.define(qmgr, "QMODEL", "REPLY.MODEL", DEFTYPE="PERMDYN")
    estate.write("dumps")
    parts, lost = [], 0
    counts = random.multinomial(messages // 2, random.dirichlet([2] * len(estate.calls)))
    for number, (call, count) in enumerate(zip(estate.calls, counts.tolist(), strict=True)):
        times = np.sort(random.uniform(1, 17, count)) * 3600 + estate.captured.timestamp()
        queues = ["REPLIES"] * count
        if call.sender in others[::3]:
            queues = [
                f"AMQ.{day:04X}{number:04X}{x // REPLIES_PER_QUEUE:08X}" for x in range(count)
            ]
        parts.append(puts([call.sender] * count, [call.opens] * count, "", times))
        parts.append(puts(np.resize(call.hosts, count).tolist(), queues, call.sender, times + 0.1))
        lost += count * (call.sender == broken)
    rows = pa.concat_tables(parts).sort_by("put_time")
    numbers = pa.array(np.arange(len(rows)) + day * messages + 1)
    ids = numbers.view(pa.binary(8)).cast(pa.binary())
    pq.write_table(
        rows.append_column("put_seq", numbers).append_column("message_id", ids), "puts.parquet"
    )
    return lost


def puts(qmgrs: list[str], names: list[str], object_qmgr: str, seconds: np.ndarray) -> pa.Table:
    """Return a table of puts, whose times are given in seconds since 1970."""
    return pa.table(
        {
            "qmgr": pa.array(qmgrs, pa.string()),
            "object_name": pa.array(names, pa.string()),
            "object_qmgr": pa.repeat(object_qmgr, len(names)),
            "put_time": pa.array((seconds * 1e6).astype(np.int64), pa.timestamp("us", "UTC")),
        }
    )


def measure(*command: str) -> tuple[dict[str, float], dict[str, Any]]:
    """Run Python, and return its cost and the JSON that it prints."""
    before = sum(os.times()[2:4])
    run = timed_process(command)
    with suppress(ChildProcessError):
        while os.wait():  # Workers count only once they are waited for.
            pass
    cpu = sum(os.times()[2:4]) - before
    return {"seconds": run.seconds, "cpu_seconds": cpu, "mib": run.memory.get(TREE, 0)}, run.output


def against_floor(line: str, copies: int) -> tuple[dict[str, float], dict[str, Any]]:
    """Measure a command and its floor. Return the figures and the command's JSON."""
    cost, answer = measure("-m", "clwl_spark", *line.split(), "--lake=lake", "--json")
    floor, _ = measure("-c", FLOOR, str(copies))
    cost["times_floor"] = cost["cpu_seconds"] / floor["cpu_seconds"]
    cost["baseline_seconds"] = floor["seconds"]
    return {x: round(y, 2) for x, y in cost.items()}, answer


def main() -> None:
    """Run the job on each day, ask the questions after the last one, and print the figures."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messages", type=int, default=300_000, help="per day")
    parser.add_argument("--days", type=int, default=1)
    options, rows = parser.parse_args(), []
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    with TemporaryDirectory() as folder, chdir(folder):
        for day in range(options.days):
            lost = write_day(day, options.messages)
            job = "daily --topology dumps --records puts.parquet --fail-on never"
            cost, answer = against_floor(job, COPIES)
            found = {x["disposition"]: x["messages"] for x in answer["dispositions"]}
            right = {"delivered": options.messages // 2 * 2 - lost, "dead_lettered": lost}
            if found != right:
                sys.exit(f"day {day + 1} has {found}, but should have {right}")
            size = {"day": day + 1, "messages": options.messages}
            rows.append({"program": "daily", **size, "engine": answer["engine"], **cost})
            print(rows[-1], file=sys.stderr)
        rows += [{"program": x, **size, **against_floor(x, 0)[0]} for x in QUESTIONS]
    print(json.dumps({"whole_day": rows}, indent=1))


if __name__ == "__main__":
    main()
