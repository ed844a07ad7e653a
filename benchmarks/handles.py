"""`cw.route` with millions of MQOPENs: hashed IDs against counted ones, and day against day.

Each open has two puts, half a day apart, and each day starts from the state of the day before.
Times are CPU seconds on the embedded engine.
"""

import argparse
import json
import time
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from pyspark.sql import DataFrame

import clwl_spark as cw
from clwl_spark.tables.timestamps import DAY

_QUEUE: Final = "ALTER QMGR REPOS(BENCH)\nDEFINE QLOCAL(WORK) CLUSTER(BENCH) DEFBIND(OPEN)"
_OBJECTS: Final = {"APP": "", "ONE": _QUEUE, "TWO": _QUEUE}


def route_days(topology: cw.Topology, opens: int, days: int, *, is_hashed: bool) -> list[float]:
    """Return the CPU seconds of each day."""
    state: DataFrame | None = None
    size, seconds = 2 * opens, []
    for day in range(days):
        number = f"id % {opens} + {day * opens}"
        puts = topology.spark.range(day * size, (day + 1) * size).selectExpr(
            "'APP' AS qmgr",
            "id AS put_seq",
            f"timestamp_micros({20_000 * DAY} + id * {DAY // size}) AS put_time",
            "'WORK' AS object_name",
            f"{'xxhash64' if is_hashed else ''}({number}) AS open_id",
        )
        start = time.process_time()
        rows, state = cw.route(puts, topology, state=state, return_state=True, hops=0)
        if rows.where("bound").count() != opens:
            raise SystemExit("not every second put followed its open")
        seconds.append(round(time.process_time() - start, 1))
    return seconds


def main() -> None:
    """Print the times and their ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--opens", type=int, default=5_000_000, help="each day")
    opens = parser.parse_args().opens
    with TemporaryDirectory() as folder:
        for qmgr, objects in _OBJECTS.items():
            receiver = f"CHANNEL(TO.{qmgr}) CHLTYPE(CLUSRCVR) CLUSTER(BENCH) CONNAME('{qmgr}')"
            Path(folder, f"{qmgr}.mqsc").write_text(f"DEFINE {receiver}\n{objects}\n")
        with cw.topology(folder) as topology:
            route_days(topology, 200_000, 2, is_hashed=True)  # compiles the kernels
            (counted,) = route_days(topology, opens, 1, is_hashed=False)
            hashed = route_days(topology, opens, 3, is_hashed=True)
    figures = {
        "counted_seconds": counted,
        "hashed_seconds": hashed,
        "hashed_to_counted": round(hashed[0] / counted, 2),
        "third_day_to_first": round(hashed[2] / hashed[0], 2),
    }
    print(json.dumps(figures))


if __name__ == "__main__":
    main()
