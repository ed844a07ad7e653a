"""`what-if --method history` against `route --hops 8`, on a day with an outage behind a gateway.

Each command is a new process on the embedded engine. The target is twice the time at most, and no
more memory.
"""

import argparse
import json
import os
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np
import pyarrow as pa
from processes import TREE, timed_process
from pyarrow import parquet

import clwl_spark as cw
from clwl_spark.tables.timestamps import HOUR, to_epoch_micros

sys.path.append(str(Path(__file__).parents[1] / "tests"))

from support.estates.outage_estate import START, Capture
from support.lakes.replayed_days import ENABLE, ONLY_WEST, deepen, fill, west_down


def load_day(folder: Path, messages: int) -> None:
    """Store 16 hours of puts. An eighth of them meet the outage, and most of those overflow."""
    numbers = np.arange(messages)
    times = to_epoch_micros(START) + numbers * (16 * HOUR // messages)
    puts = {
        "put_seq": numbers,
        "put_time": pa.array(times, pa.timestamp("us", "UTC")),
        "qmgr": pa.repeat("DESK", messages),
        "object_name": pa.repeat("ORDERS", messages),
    }
    parquet.write_table(pa.table(puts), folder / "puts.parquet")
    with cw.lake(folder / "lake", create=True, engine="embedded") as lake:
        capture = Capture(0, more=ONLY_WEST, max_depth=messages // 20)
        fill(lake, folder, [capture], (), west_down(240, 360), hops=None)
        lake.load(folder / "puts.parquet")


def measure(lake: Path, *arguments: str) -> dict[str, float]:
    """Return a command's time, and the most memory that its processes hold together."""
    before = sum(os.times()[2:4])
    options = ["--lake", str(lake), "--engine", "embedded"]
    run = timed_process(["-m", "clwl_spark", *arguments, *options], reads_json=False)
    return {
        "cpu_seconds": round(sum(os.times()[2:4]) - before, 1),
        "seconds": round(run.seconds, 1),
        "mib": round(max(run.memory[TREE], run.python_mib or 0)),
    }


def compare(folder: Path, messages: int) -> dict[str, dict[str, float]]:
    """Route the day, and replay it with a fix that avoids the waits and with one that does not."""
    load_day(folder, messages)
    route = measure(folder / "lake", "route", "--hops", "8")
    figures = {"route": route}
    for name, change in (("another_host", ENABLE), ("larger_queue", deepen(messages))):
        replay = measure(folder / "lake", "what-if", "--method", "history", "--change", change)
        figures[name] = replay | {
            f"{key}_ratio": round(replay[key] / route[key], 2) for key in route
        }
    return figures


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messages", type=int, default=1_000_000)
    size = parser.parse_args().messages
    with TemporaryDirectory() as temporary:
        print(json.dumps(compare(Path(temporary), size)))
