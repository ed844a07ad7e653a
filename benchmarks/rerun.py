"""Run a feed's last day again with one late row, against that day's first job (Linux).

It does so in a lake with only that day, and in one with `--days` of them. Each job is a process on
a copy of its lake, and the lowest of `--rounds` counts. The puts have neither a put_seq nor a
message ID, and the late one is early in the day, so that most of its sender's are renumbered.
"""

import argparse
import ctypes
import json
import shutil
import sys
from contextlib import chdir
from datetime import timedelta
from pathlib import Path
from tempfile import TemporaryDirectory

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
from whole_day import PR_SET_CHILD_SUBREAPER, measure, write_day

Cost = dict[str, float]
COMPARED = ("seconds", "cpu_seconds")


def day_of_puts(day: int, messages: int) -> pa.Table:
    """Write the day's dumps, and return its puts."""
    write_day(day, messages)
    return pq.read_table("puts.parquet").drop_columns(["put_seq", "message_id"])


def run_job(lake: str, puts: pa.Table, engine: str, added: int) -> Cost:
    """Deliver the days of some puts, and fail unless so many are added and none is removed."""
    pq.write_table(puts, "orders.parquet")
    times = pc.min_max(puts["put_time"]).as_py()
    period = f"{times['min'].date()}/{times['max'].date() + timedelta(days=1)}"
    job = "daily --topology dumps --records orders.parquet --feed orders --fail-on never --json"
    options = (f"--period={period}", f"--lake={lake}", f"--engine={engine}")
    cost, result = measure("-m", "clwl_spark", *job.split(), *options)
    change = result["load"]["feed"]
    if (change["added"], change["removed"]) != (added, 0):
        sys.exit(f"expected {added} added puts, got {change}")
    return cost


def lowest_cost(lake: str, puts: pa.Table, added: int, options: argparse.Namespace) -> Cost:
    """Run a job on copies of a lake, and leave the last copy in its place."""
    costs = []
    for _ in range(options.rounds):
        shutil.rmtree("copy", ignore_errors=True)
        if Path(lake).exists():
            shutil.copytree(lake, "copy")
        costs.append(run_job("copy", puts, options.engine, added))
    shutil.rmtree(lake, ignore_errors=True)
    Path("copy").rename(lake)
    return {name: min(cost[name] for cost in costs) for name in costs[0]}


def measure_lake(days: int, options: argparse.Namespace) -> dict[str, Cost]:
    """Build a lake up to its last day, and time that day's first job and its rerun."""
    lake = f"lake{days}"
    # The day before the measured one has its own job, as in any lake that runs every night.
    earlier = [day_of_puts(day, options.earlier_messages) for day in range(days - 1)]
    if earlier:
        day_of_puts(0, 2)
    for batch in filter(None, (earlier[:-1], earlier[-1:])):
        puts = pa.concat_tables(batch)
        run_job(lake, puts, options.engine, puts.num_rows)

    puts = day_of_puts(days - 1, options.messages)
    first_job = lowest_cost(lake, puts, puts.num_rows, options)
    late = puts.slice(puts.num_rows // 100, 1)
    rerun = lowest_cost(lake, pa.concat_tables([puts, late]), 1, options)
    return {"first_job": first_job, "rerun": rerun}


def ratios(cost: Cost, baseline: Cost) -> Cost:
    return {name: round(cost[name] / baseline[name], 2) for name in COMPARED}


def main() -> None:
    """Print the costs in both lakes, and their ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messages", type=int, default=1_000_000, help="on the last day")
    parser.add_argument("--days", type=int, default=100)
    parser.add_argument("--earlier-messages", type=int, default=100_000, help="on each other day")
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--engine", default="embedded", choices=("embedded", "spark"))
    options = parser.parse_args()
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1)
    with TemporaryDirectory() as folder, chdir(folder):
        young = measure_lake(1, options)
        old = measure_lake(options.days, options)
    figures = {
        **vars(options),
        "young": young,
        "old": old,
        "rerun_to_first_job": ratios(young["rerun"], young["first_job"]),
        "old_rerun_to_young_rerun": ratios(old["rerun"], young["rerun"]),
    }
    json.dump(figures, sys.stdout, indent=2)


if __name__ == "__main__":
    main()
