"""Measure the daily job on a day without MQ's records, and on the same day with traces.

The traces correct a tenth of the messages. With --baseline, the Python of another installation
runs both days too. Times are the CPU seconds of the whole command, workers included.
"""

import argparse
import ctypes
import json
import os
import resource
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[1] / "tests"))
from support.estates.outage_estate import START, Capture
from support.mq_output.recorded_week import Tracer
from support.reference.records import traced_put, write_table

CHUNK = 1_000
MINUTES = 900
TURNS = ("WEST", "EAST", "NORTH", "EAST", "WEST")
PR_SET_CHILD_SUBREAPER = 36


def write_day(folder: Path, messages: int) -> None:
    """Write the dumps, a table of the puts, and the traces of the sender and its hosts."""
    header = f"* Script generated on {START:%F at %H.%M.%S}\n"
    (folder / "estate.mqsc").write_text(header + Capture(0).definitions())

    def calls_of(number: int) -> list[dict[str, Any]]:
        minute = 1 + MINUTES * number / messages
        host = TURNS[number % len(TURNS)]
        queue = "LOANS" if number % 10 else "DLQ"
        sent = traced_put(number, minute, "GATE", host)
        return [sent, traced_put(number, minute, host, host, queue, "GATE")]

    write_table(folder / "puts.csv", (calls_of(number)[0] for number in range(messages)))
    tracer = Tracer(per_record=100)
    with (folder / "traces.json").open("w") as file:
        for first in range(0, messages, CHUNK):
            numbers = range(first, min(first + CHUNK, messages))
            calls = [call for number in numbers for call in calls_of(number)]
            file.write(tracer.text(calls, "amqsevt"))


def measure(python: str, records: Path) -> dict[str, float]:
    """Run the job in a new lake."""
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    command = [python, "-m", "clwl_spark", "daily", "--lake=lake", "--engine=embedded", "--json"]
    command += ["--fail-on=never"]
    command += ["--quiet", f"--topology={records.parent / 'estate.mqsc'}", f"--records={records}"]
    with tempfile.TemporaryDirectory() as folder:
        done = subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, check=True)  # noqa: S603
    with suppress(ChildProcessError):
        while True:
            os.wait()
    seconds = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
    return {"seconds": round(seconds, 2), "failed": json.loads(done.stdout)["progress"]["failed"]}


def main() -> None:
    """Print the measurements of both days."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messages", type=int, default=1_000_000)
    parser.add_argument("--baseline", metavar="PYTHON", help="absolute path")
    options = parser.parse_args()
    # The workers' fork server outlives the command. Adopting it counts their time too (Linux).
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)

    days = {}
    with tempfile.TemporaryDirectory() as folder:
        write_day(Path(folder), options.messages)
        for name, file in (("without_records", "puts.csv"), ("traced", "traces.json")):
            day = measure(sys.executable, Path(folder, file))
            if options.baseline:
                day["baseline_seconds"] = measure(options.baseline, Path(folder, file))["seconds"]
                day["ratio"] = round(day["seconds"] / day["baseline_seconds"], 2)
            days[name] = day
    json.dump(days, sys.stdout, indent=2)


if __name__ == "__main__":
    main()
