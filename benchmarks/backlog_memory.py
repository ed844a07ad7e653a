"""CPU time and memory of the one task that simulates the messages of an outage.

All channels of a gateway are down for a day. Then one recovers, and the whole backlog is sent or
reallocated. A small lake supplies the task's plan and one slice, which is repeated. The task runs
in a new process. Its memory excludes the temporary files that it maps, and needs Linux.
"""

import argparse
import json
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest import mock

import pyarrow as pa

import clwl_spark as cw
from clwl_spark.lakehouse.backlogs import messages
from clwl_spark.lakehouse.backlogs.model import ReleasePlan
from clwl_spark.lakehouse.backlogs.task import BLOCK, SLICE, simulate_slices
from clwl_spark.rows import Row
from clwl_spark.spark.frames import to_arrow

sys.path.append(str(Path(__file__).parents[1] / "tests"))

from support.estates.outage_estate import HOSTS, Capture, load, put


def sample_input(folder: Path) -> tuple[ReleasePlan, Row]:
    """Route one slice of messages into the outage, and return its plan and its block."""
    down = {f"BANK.{host}": "RETRYING" for host in HOSTS}
    puts = [put(1 + number / 100, "DESK", "ORDERS") for number in range(messages.SLICE_MESSAGES)]
    with cw.lake(folder / "lake", create=True, engine="embedded") as lake:
        Capture(0, down, max_depth=999_999_999).ingest(lake, folder)
        load(lake, folder, puts, [(1440, "BANK.WEST", "RUNNING")])
        with mock.patch.object(messages, "run_stage", wraps=messages.run_stage) as spy:
            lake.route(hops=8)
        rows, all_stages, _ = spy.call_args.args
        pack, simulate = all_stages.args
        (block,) = pack(to_arrow(rows).to_batches())
        return simulate.args[0], block.to_pylist()[0]


def memory_mib() -> int:
    lines = Path("/proc/self/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if "RssAnon" in line) // 1024


def measure(plan: ReleasePlan, block: Row, count: int) -> dict[str, float]:
    slices = range(count // messages.SLICE_MESSAGES)
    blocks = (pa.RecordBatch.from_pylist([block | {SLICE: number}], BLOCK) for number in slices)
    started = time.process_time()
    memory = max(memory_mib() for _ in simulate_slices(plan, blocks))
    seconds = round(time.process_time() - started, 2)
    return {"messages": count, "memory_mib": memory, "cpu_seconds": seconds}


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messages", type=int, nargs="+", default=[2_000_000, 20_000_000])
    sizes = parser.parse_args().messages
    with TemporaryDirectory() as name:
        given = sample_input(Path(name))
    for size in sizes:
        with ProcessPoolExecutor(1, get_context("spawn")) as pool:
            print(json.dumps(pool.submit(measure, *given, size).result()))
