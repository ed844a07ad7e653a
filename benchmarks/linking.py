"""Measure `clwl load` on the activity traces of a sender, a gateway and two hosts.

It loads a trace and one with ten times the records. With --baseline, the Python of another
installation loads them too. Times are the CPU seconds of the whole command, workers included.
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
from datetime import UTC, datetime, timedelta
from pathlib import Path

from processes import TREE, watched

sys.path.insert(0, str(Path(__file__).parents[1] / "tests"))
from support.mq_output.recorded_week import Tracer

START = datetime(2026, 9, 14, 7, tzinfo=UTC)
CHUNK = 1_000
PR_SET_CHILD_SUBREAPER = 36


def write_traces(file: Path, messages: int, layout: str) -> None:
    """Record each message on three queue managers. A tenth of them share one ID."""
    tracer = Tracer(per_record=100)
    with file.open("w") as out:
        for first in range(0, messages, CHUNK):
            calls = []
            for number in range(first, min(first + CHUNK, messages)):
                time, host = START + timedelta(milliseconds=20 * number), f"HOST{number % 2}"
                call = {
                    "number": number, "put_time": time, "first_time": time, "reason": 0, "type": 8,
                    "object_type": "QUEUE", "object_name": "ORDERS", "dest_object": "ORDERS",
                    "object_qmgr": "", "application": "till", "open_id": 1, "bind": "AS_Q_DEF",
                    "message_id": (number if number % 10 else 10).to_bytes(24), "group_id": None,
                    "persistent": True, "via": "CLUSTER", "sender": "",
                }  # fmt: skip
                calls += [
                    call | {"qmgr": "SHOP", "dest_qmgr": "GATE", "xmitq": "GATE"},
                    call | {"qmgr": "GATE", "dest_qmgr": host, "xmitq": host, "inbound": "TO.GATE"},
                    call | {"qmgr": host, "dest_qmgr": host, "inbound": f"TO.{host}"},
                ]
            out.write(tracer.text(calls, layout))


def measure(python: str, file: Path) -> dict[str, float]:
    """Load a file into a new lake. `mib` is the peak memory of the largest process."""
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    with tempfile.TemporaryDirectory() as folder, watched() as memory:
        command = [python, "-m", "clwl_spark", "load", os.fspath(file), "--lake=lake", "--json"]
        command.append("--engine=embedded")
        done = subprocess.run(command, cwd=folder, capture_output=True, check=True)  # noqa: S603
    with suppress(ChildProcessError):
        while True:
            os.wait()
    return {
        "seconds": round(sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before, 2),
        "mib": round(max((y for x, y in memory.items() if x != TREE), default=0)),
        "messages": json.loads(done.stdout)["rows"]["messages"],
    }


def main() -> None:
    """Print the measurements for both sizes, and their ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messages", type=int, default=20_000, help="in the smaller trace")
    parser.add_argument("--layout", choices=["amqsevt", "amqsact", "spans"], default="amqsevt")
    parser.add_argument("--baseline", metavar="PYTHON", help="absolute path")
    options, runs = parser.parse_args(), []
    # The workers' fork server outlives the command. Adopting it counts their time too (Linux).
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    with tempfile.TemporaryDirectory() as folder:
        for messages in (options.messages, 10 * options.messages):
            write_traces(file := Path(folder, "trace.txt"), messages, options.layout)
            runs.append(run := measure(sys.executable, file))
            if run["messages"] != messages:
                sys.exit(f"loaded {run['messages']} messages, expected {messages}")
            if options.baseline:
                run |= {f"baseline_{x}": y for x, y in measure(options.baseline, file).items()}
                run["ratio"] = round(run["seconds"] / run["baseline_seconds"], 2)
    growth = {x: round(runs[1][x] / runs[0][x], 2) for x in ("seconds", "mib")}
    json.dump({"runs": runs, "growth": growth}, sys.stdout, indent=2)


if __name__ == "__main__":
    main()
