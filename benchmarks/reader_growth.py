"""Measure how reading time grows with awkward input: `python benchmarks/reader_growth.py [SIZE]`.

Each case runs at a quarter of the size and at the whole. An `exponent` near 1 means that its CPU
time is linear, and one near 2 that it is quadratic.
"""

import json
import math
import sys
import time
import timeit
from collections.abc import Callable
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "tests"))

from mq.read.mqsc_texts import dump
from support.estates.readings import read_text
from support.mq_output.long_inputs import LONG_INPUTS

from clwl_spark.lakehouse.events.changes import Definitions
from clwl_spark.mq.traffic.read import has_mq_records
from clwl_spark.mq.traffic.records import Headings


def read(build: Callable[[int], str], size: int) -> None:
    """Parse a generated configuration file."""
    read_text(build(size), "file", "QM1")


def apply_events(size: int) -> None:
    """Apply configuration events that each add a queue."""
    definitions = Definitions({})
    event = {"qmgr": "QM1", "object_type": "QUEUE", "change": "CHANGED", "attributes": "{}"}
    for number in range(size // 4):
        definitions.apply({**event, "object_name": f"Q{number}", "source": ""})
        definitions.pop_changes()


CASES: dict[str, Callable[[int], object]] = {
    **{name: partial(read, build) for name, build in LONG_INPUTS.items()},
    "a dump": lambda n: read(dump, n // 4),
    "blank lines before a heading": lambda n: Headings(" \n" * n + "a").before(n),
    "blank lines before a record": lambda n: has_mq_records(b"\n" * 2 * n + b"a"),
    "configuration events": apply_events,
}


def main() -> None:
    """Print each case's best of three runs, and its growth."""
    size = int(sys.argv[1]) if sys.argv[1:] else 20_000
    results = {}
    for name, case in CASES.items():
        small, large = (
            max(min(timeit.Timer(partial(case, n), timer=time.process_time).repeat(3, 1)), 1e-6)
            for n in (size // 4, size)
        )
        exponent = math.log(large / small, 4)
        results[name] = {"seconds": round(large, 3), "exponent": round(exponent, 1)}
    print(json.dumps(results, indent=1))


if __name__ == "__main__":
    main()
