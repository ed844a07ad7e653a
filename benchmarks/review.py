"""Measure `clwl review`: `python benchmarks/review.py`.

It compares long scripts with a script of one command, and reviews with `explain` and `ingest`.
It prints one JSON document. The ratios are of CPU time. `--scripts` measures only the scripts, and
`--cluster` only a new cluster as a script against two folders. `--quick` only checks
that this works.
"""

import json
import os
import runpy
import sys
import tempfile
import time
from pathlib import Path
from random import Random

from processes import TREE, Run, timed_process

import clwl_spark as cw

ROOT = Path(__file__).parents[1]
IS_QUICK = "--quick" in sys.argv
QMGRS, REPEATS = (8, 1) if IS_QUICK else (300, 3)
GOALS = {1: None, 10: 2} if IS_QUICK else {1: None, 100: 2, 1000: 5}
"""The commands of a script, and how many times as long as one command it may take."""
ESTATES = runpy.run_path(str(ROOT / "tests" / "support" / "estates/generated.py"))


def timed(*words: object, exit_code: int = 0) -> tuple[float, Run]:
    """Run a command, and return its CPU seconds and its run."""
    start = sum(os.times()[2:4])
    run = timed_process(["-m", "clwl_spark", *map(str, words), "--json"], exit_code=exit_code)
    return round(sum(os.times()[2:4]) - start, 2), run


def clwl(*words: object, exit_code: int = 0) -> tuple[float, int]:
    """Run a command, and return its CPU seconds and its peak memory in MiB."""
    seconds, run = timed(*words, exit_code=exit_code)
    return seconds, round(run.python_mib or 0)


def compared(review: tuple[float, int], baseline: tuple[float, int], goal: float) -> dict:
    """Return the figures of one case."""
    figures = {"cpu_seconds": review[0], "baseline_cpu_seconds": baseline[0], "mib": review[1]}
    return {**figures, "ratio": round(review[0] / baseline[0], 2), "goal": goal}


def sample(folder: Path) -> dict:
    """Compare a review of the sample's change with an explain on its lake."""
    samples, lake = ROOT / "data" / "samples", ("--lake", folder / "sample")
    clwl("ingest", samples / "topology", "--snapshot", "sample", *lake)
    commands = (
        ("review", samples / "topology", "--script", samples / "change" / "next-day.mqsc"),
        ("explain", "--from", "SHOP1", "--object", "PARCEL.IN", *lake),
    )
    review, explain = (min(clwl(*x) for _ in range(REPEATS)) for x in commands)
    return {"sample, against explain": compared(review, explain, 2)}


def large(folder: Path) -> dict:
    """Compare reviews of one-line changes with one ingest of the estate."""
    estate = ESTATES["Estate"](QMGRS, padding=50)
    before = estate.write(folder / "before")
    ingest = clwl("ingest", before, "--snapshot", "large", "--lake", folder / "large")
    alias, weight = (estate.change(x, Random(0)) for x in ("alias_mistyped", "weight"))
    after = estate.changed(alias).write(folder / "after")
    script = ESTATES["write_scripts"](folder / "change", weight)
    reviews = {
        "two folders": clwl("review", before, after, exit_code=1),
        "a script": clwl("review", before, "--script", script),
    }
    return {f"{x}, against ingest": compared(y, ingest, 1.5) for x, y in reviews.items()}


def new_cluster(folder: Path) -> dict:
    """Compare 16 commands that add a cluster, with their back-out, with the same as two folders.

    Both run in this process after a warm-up, so that start-up time does not flatter the ratio.
    """
    estate = ESTATES["Estate"](8)
    change, before = estate.new_cluster(), estate.write(folder / "one cluster less")
    after = estate.changed(change).write(folder / "with the cluster")
    script = ESTATES["write_scripts"](folder / "cluster", change)

    def seconds(**given: Path) -> float:
        start = time.process_time()
        review = cw.review(before, **given)
        if review.failed or (review.back_out and not review.back_out["verified"]):
            sys.exit(f"the review of a new cluster failed: {review}")
        return round(time.process_time() - start, 2)

    seconds(after=after)
    rounds = [
        (seconds(script=script, back_out=folder / "undo"), seconds(after=after))
        for _ in range(REPEATS)
    ]
    scripted, folders = map(min, zip(*rounds, strict=True))
    figures = {"cpu_seconds": scripted, "baseline_cpu_seconds": folders}
    return {
        "a new cluster, against folders": {
            **figures,
            "ratio": round(scripted / folders, 2),
            "goal": 3,
        }
    }


def scripts(folder: Path) -> list[dict]:
    """Compare releases of different lengths. The longer ones end with an unsafe step."""
    estate = ESTATES["Estate"](QMGRS, padding=50)
    before, rows, times = estate.write(folder / "estate"), [], []
    for count, goal in GOALS.items():
        release = estate.release(count - 2 if goal else count, Random(0))
        script = ESTATES["write_scripts"](folder / f"release{count}", release)
        if goal:
            with max(script.iterdir()).open("a") as last:
                last.write("DELETE QLOCAL(DLQ)\nDEFINE QLOCAL(DLQ) MAXDEPTH(100000)\n")
        words = ("review", before, "--script", script, "--accept", "WORK.*")
        seconds, run = timed(*words, exit_code=int(bool(goal)))
        kinds = [x["kind"] for x in run.output["findings"] if x["verdict"] != "ok"]
        if kinds != (["order"] if goal else []):
            sys.exit(f"the review of {count} commands found {kinds}")
        times.append(seconds)
        rows.append(
            {
                "Commands": f"{count:,}",
                "Flows compared": f"{run.output['flows_compared']:,}",
                "CPU time": f"{seconds:.1f} s",
                "Compared": f"{seconds / times[0]:.2f} times one command" if goal else "",
                "Goal": f"{goal} times" if goal else "",
                "Memory": f"{max(run.memory.get(TREE, 0), run.python_mib or 0) / 1024:.2f} GiB",
            }
        )
    return rows


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        figures = {} if "--scripts" in sys.argv else new_cluster(Path(scratch))
        if "--cluster" not in sys.argv:
            figures |= {"qmgrs": QMGRS, "review": scripts(Path(scratch))}
        if {"--scripts", "--cluster"}.isdisjoint(sys.argv):
            figures |= sample(Path(scratch)) | large(Path(scratch))
        print(json.dumps(figures, indent=2))
