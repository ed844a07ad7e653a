"""A night's `clwl daily` with 100 days of dumps in the folder, against a folder with only its own.

Both run on copies of one lake. To save time, it has only yesterday's snapshot, and the older files
are recorded as part of that. A longer lake would add the same to both. The goal is a ratio of 1.1.
"""

import argparse
import json
import resource
import shutil
import statistics
from collections import defaultdict
from datetime import date, timedelta
from pathlib import Path
from typing import Final

from lakes import CLWL, WORK, fresh_copy
from processes import timed_process

import clwl_spark as cw
from clwl_spark.lakehouse.ingest.archive_index import ArchiveIndex
from clwl_spark.lakehouse.ingest.ingest import IngestSettings

SAMPLE: Final = Path(__file__).parents[1] / "data/samples/tutorial/monday"
SAMPLE_DAY: Final = date(2026, 9, 21)


def copy_day(subfolder: str, target: Path, days_ago: int) -> Path:
    """Copy the tutorial's dumps or records into a dated folder, with that date in their text."""
    day = str(SAMPLE_DAY - timedelta(days=days_ago))
    folder = target / day
    folder.mkdir(parents=True, exist_ok=True)
    for file in (SAMPLE / subfolder).iterdir():
        (folder / file.name).write_text(file.read_text().replace(str(SAMPLE_DAY), day))
    return folder


def build(work: Path, days: int) -> None:
    """Create the archive and the lake as they are before the last night."""
    shutil.rmtree(work, ignore_errors=True)
    with cw.lake(work / "unfinished", engine="embedded", create=True) as lake:
        yesterday = lake.daily(copy_day("dumps", work / "dumps", 1))
        for days_ago in range(2, days):
            copy_day("dumps", work / "dumps", days_ago)
        settings = IngestSettings()
        index = ArchiveIndex(lake.tables, settings)
        documents = index.describe(settings.find_sources([work / "dumps"]), {})
        index.add(documents, yesterday.ingest["snapshot_id"])
        index.write()
    (work / "unfinished").rename(work / "lake")


def measure(lake: Path, dumps: Path, records: Path) -> dict[str, float]:
    """Time the job on a copy of the lake."""
    inputs = [f"--topology={dumps}", f"--records={records}", f"--lake={fresh_copy(lake)}"]
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    run = timed_process([*CLWL, "daily", *inputs, "--engine=embedded", "--fail-on=never", "--json"])
    cpu_seconds = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
    if run.output["verdict"] != "ok" or run.output["ingest"]["earlier_snapshots"]:
        raise SystemExit(f"this was not an ordinary night: {run.output['verdict_text']}")
    return {"seconds": run.seconds, "cpu_seconds": cpu_seconds}


def main() -> None:
    """Measure both folders in turns, and print the medians and their ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--days", type=int, default=100, choices=range(3, 10_000), metavar="N")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--work", type=Path, default=WORK, help="keeps the lake")
    options = parser.parse_args()
    work = options.work.absolute() / f"archive-{options.days}"
    if not (work / "lake").exists():
        build(work, options.days)

    folders = {1: copy_day("dumps", work / "dumps", 0), options.days: work / "dumps"}
    records = copy_day("records", work / "records", 0)
    runs = defaultdict(list)
    for _ in range(options.runs):
        for days, dumps in folders.items():
            runs[days].append(measure(work / "lake", dumps, records))

    rows = []
    for days, own in runs.items():
        row: dict[str, float] = {"days": days}
        for name, ratio in (("seconds", "ratio"), ("cpu_seconds", "cpu_ratio")):
            median = statistics.median(run[name] for run in own)
            row[name] = round(median, 2)
            row[ratio] = round(median / statistics.median(run[name] for run in runs[1]), 2)
        rows.append(row)
    print(json.dumps({"archive": rows}, indent=1))


if __name__ == "__main__":
    main()
