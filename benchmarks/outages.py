"""Releasing a backlog against routing it, and the check for backlogs against a calm day.

Times are CPU seconds on the embedded engine, including its worker processes.
"""

import argparse
import json
import os
import sys
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np
import pyarrow as pa
from pyarrow import parquet

import clwl_spark as cw
from clwl_spark.lakehouse.backlogs.release import release_backlogs
from clwl_spark.lakehouse.route.run import route
from clwl_spark.routing.options import RouteOptions
from clwl_spark.tables.timestamps import HOUR, to_epoch_micros

sys.path.append(str(Path(__file__).parents[1] / "tests"))

from support.estates.outage_estate import START, Capture


def cpu_seconds(work: Callable[[], object]) -> float:
    """Return the CPU time of this process and its children during a call."""
    before = sum(os.times()[:4])
    work()
    return round(sum(os.times()[:4]) - before, 2)


def measure(folder: Path, messages: int, status: str) -> dict[str, float]:
    """Route a day of puts through a gateway, whose inbound channel has a status until the next."""
    numbers = np.arange(messages)
    times = pa.array(
        to_epoch_micros(START) + numbers * (16 * HOUR // messages), pa.timestamp("us", "UTC")
    )
    names = {"qmgr": pa.repeat("DESK", messages), "object_name": pa.repeat("ORDERS", messages)}
    parquet.write_table(
        pa.table({"put_seq": numbers, "put_time": times, **names}), folder / "puts.parquet"
    )
    with cw.lake(folder / status, create=True, engine="embedded") as lake:
        for capture in (Capture(0, {"FRONT.GATE": status}), Capture(1440)):
            capture.ingest(lake, folder)
        lake.load(folder / "puts.parquet")
        seconds = {
            "route": cpu_seconds(lambda: route(lake.tables, RouteOptions(hops=8))),
            "release": cpu_seconds(lambda: release_backlogs(lake.tables)),
        }
        return seconds | {
            "ratio": round(seconds["release"] / seconds["route"], 3),
            "held": lake.tables.count("held_messages"),
        }


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messages", type=int, default=1_000_000)
    size = parser.parse_args().messages
    with TemporaryDirectory() as name:
        print(json.dumps({x: measure(Path(name), size, x) for x in ("RETRYING", "RUNNING")}))
