"""Time `clwl ingest` against a regular expression, and again after one file has changed."""

import argparse
import json
import os
import re
import runpy
import shutil
import tempfile
import time
from pathlib import Path

from processes import timed_process

ESTATES = Path(__file__).parents[1] / "tests" / "support" / "estates/generated.py"
ATTRIBUTE = re.compile(r"([A-Z]+)\(([^)]*)\)")


def measure(folder: Path, lake: Path) -> dict[str, tuple[float, float]]:
    """Return the wall-clock and CPU seconds of each step of one round."""
    files = sorted(x for x in folder.rglob("*") if x.is_file())
    start, cpu = time.perf_counter(), time.process_time()
    for file in files:
        ATTRIBUTE.findall(file.read_text(errors="replace"))
    seconds = {"regex": (time.perf_counter() - start, time.process_time() - cpu)}
    command = ["-m", "clwl_spark", "ingest", str(folder), "--lake", str(lake), "--snapshot", "s"]
    for step in ("first", "again"):
        cpu = sum(os.times()[2:4])
        seconds[step] = timed_process([*command, "--json"]).seconds, sum(os.times()[2:4]) - cpu
        with next(x for x in files if x.suffix == ".mqsc").open("a") as dump:
            dump.write(f"\nDEFINE QLOCAL(ADDED.{lake.name}.{step})\n")
    return seconds


def main() -> None:
    """Print the best time of each step, and the ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--files", type=Path, help="a folder of dumps; the default is generated")
    parser.add_argument("--qmgrs", type=int, default=300)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as work:
        folder = Path(work, "in")
        if options.files:
            shutil.copytree(options.files, folder, copy_function=shutil.copyfile)
        else:
            runpy.run_path(str(ESTATES))["Estate"](options.qmgrs, padding=50).write(folder)
        rounds = [measure(folder, Path(work, f"lake{x}")) for x in range(options.rounds)]
    result = {}
    for at, clock in enumerate(("wall", "cpu")):
        best = {step: min(x[step][at] for x in rounds) for step in rounds[0]}
        best["first_over_regex"] = best["first"] / best["regex"]
        best["again_over_first"] = best["again"] / best["first"]
        result[clock] = {name: round(x, 2) for name, x in best.items()}
    print(json.dumps(result, indent=2))


if __name__ == "__main__":
    main()
