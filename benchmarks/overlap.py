"""Measure whether the check for repeated puts slows down as a lake ages (embedded engine).

At each age, it checks a file whose first half repeats the lake's last day. It reports the CPU time
of the check, and of a whole `load --dry-run`, with puts that have a put_seq.
"""

import argparse
import json
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

import clwl_spark as cw
from clwl_spark.lakehouse.load.compare.overlap import skip_repeats
from clwl_spark.lakehouse.load.loaded.contents import NewPart
from clwl_spark.lakehouse.load.model import LoadFile
from clwl_spark.tables import MESSAGES
from clwl_spark.tables.timestamps import DAY

START = 20_454 * DAY
SCHEMA = MESSAGES.arrow(MESSAGES.names)


def puts(first: int, per_day: int) -> pa.Table:
    """Return a day's worth of puts from ten senders, starting at a put number."""
    numbers = np.arange(first, first + per_day)
    given = {
        "qmgr": pa.array([f"QM{x}" for x in range(10)]).take(numbers % 10),
        "put_seq": pa.array(numbers),
        "message_id": pa.array(numbers + 10**15).cast(pa.string()),
        "put_time": pa.array(START + numbers * (DAY // per_day)),
        "object_name": pa.repeat("ORDERS", per_day),
    }
    return pa.table(
        [given.get(x.name, pa.nulls(per_day)).cast(x.type) for x in SCHEMA], SCHEMA.names
    )


def cpu_seconds(count_repeats: Callable[[], int], expected: int) -> float:
    """Time one call, and check its result."""
    started = time.process_time()
    if (found := count_repeats()) != expected:
        sys.exit(f"found {found} repeated puts, expected {expected}")
    return round(time.process_time() - started, 3)


def measure(lake: cw.OpenLake, file: Path, days: int, per_day: int) -> dict[str, float]:
    """Time the check and the load. The table has just changed, so its file list is not cached."""
    half = per_day // 2
    rows = puts(days * per_day - half, per_day)
    pq.write_table(rows, file)
    new = LoadFile(file.name, NewPart(0, ""), 0, {MESSAGES.name: rows}, fields={"qmgr": "qmgr"})
    return {
        "check": cpu_seconds(lambda: skip_repeats(lake.tables, [new]), half),
        "load": cpu_seconds(lambda: lake.load(file, dry_run=True).trace.repeated, half),
    }


def main() -> None:
    """Print the lowest of three measurements for a young lake and an old one, and their ratio."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--days", type=int, default=365)
    parser.add_argument("--per-day", type=int, default=100_000)
    options, runs = parser.parse_args(), []
    with (
        tempfile.TemporaryDirectory() as folder,
        cw.lake(f"{folder}/lake", create=True, engine="embedded") as lake,
    ):
        lake.tables.create([MESSAGES])
        for day in range(options.days):
            lake.tables.append(MESSAGES.name, puts(day * options.per_day, options.per_day))
            if day not in range(3, options.days - 3):
                runs.append(measure(lake, Path(folder, "new.parquet"), day + 1, options.per_day))
    young, old = ({x: min(y[x] for y in z) for x in runs[0]} for z in (runs[:3], runs[-3:]))
    ratios = {x: round(old[x] / young[x], 2) for x in young}
    json.dump({**vars(options), "young": young, "old": old, "ratio": ratios}, sys.stdout, indent=2)


if __name__ == "__main__":
    main()
