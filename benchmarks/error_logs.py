"""Compare diagnosing a log with reading its lines: `python benchmarks/error_logs.py [MB]`.

It prints one JSON document with CPU times, and the peak memory after a tenth of the size and after
the whole. Of each five entries, three report a failure, and every retry has a new process ID.
"""

import json
import resource
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "tests"))

from support.mq_output.evidence_texts import LAYOUTS, attempt, entry

import clwl_spark as cw


def write(path: Path, layout: str, size: int) -> None:
    """Write a log of 50 failing channels and some client noise."""
    text = "".join(
        attempt("AMQ9202E", f"TO.QM{n % 50}", n, layout, pid=n)
        + entry("AMQ9208E", "", n, layout, pid=n + 1)
        + entry("AMQ5026I", "", n, layout)
        for n in range(5_000)
    ).encode()
    with path.open("wb") as file:
        while file.tell() < size:
            file.write(text)


def measure(path: Path) -> dict[str, float]:
    """Time both readers on one file."""
    start = time.process_time()
    with path.open(encoding="utf-8") as file:
        for _ in file:
            pass
    lines = time.process_time() - start
    if cw.diagnose(path).verdict != "harm":
        sys.exit("the failing channels were not found")
    seconds = time.process_time() - start - lines
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> (
        20 if sys.platform == "darwin" else 10
    )
    return {"seconds": round(seconds, 1), "ratio": round(seconds / lines, 1), "peak_mib": peak}


def main() -> None:
    """Measure each layout, or those named after the size."""
    megabytes = int(sys.argv[1]) if sys.argv[1:] else 1000
    cw.diagnose(reason=2085, qmgr="QM", object_name="Q")  # Imports are not part of the reading.
    results = {}
    with tempfile.TemporaryDirectory() as folder:
        for layout in sys.argv[2:] or LAYOUTS:
            for size in (megabytes // 10, megabytes):
                write(path := Path(folder) / "AMQERR01.LOG", layout, size * 10**6)
                results[f"{layout}, {size} MB"] = measure(path)
    print(json.dumps(results, indent=1))


if __name__ == "__main__":
    main()
