"""Time routing and the main commands against their baselines, and print one JSON document.

Each program is a whole process on a fresh copy of its lake. The programs of a group take turns, so
a change in the machine's speed affects them alike. The run fails if two engines write different
outcomes.
"""

import argparse
import json
import statistics
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import duckdb
import lakes
from deltalake import DeltaTable
from processes import TREE, Run, timed_process, with_baselines

FLOOR: Final = "pyarrow copy"
IMPORT: Final = "import of PySpark's Connect client"
WITH_HOPS: Final = "embedded, with `--hops 2`"
IN_CATALOG: Final = "spark, in a catalog"
BASELINES: Final = {
    "embedded": FLOOR,
    WITH_HOPS: "embedded",
    IN_CATALOG: "spark",
    "explain": IMPORT,
    **dict.fromkeys(("validate", "insights", "what-if"), "explain"),
}
ROUNDS: Final = {"spark": 2, "embedded": 5, "commands": 5}
"""The groups of programs, and the default number of rounds for each."""
COMMANDS: Final = {
    "explain": ("--from", "DEPOT1", "--object", "PARCEL.BOOK"),
    "validate": (),
    "insights": (),
    "what-if": ("--change", "STOP CHANNEL(FREIGHT.DEPOT1) ON SHOP1"),
}


@dataclass(frozen=True, slots=True)
class Program:
    """A program to time.

    Attributes:
        name: its name in the results.
        arguments: Python's arguments; the lake's path is added as the last one.
        lake: the lake to copy.
        messages: how many it routes; 0 for a command.
        prepare: changes the copy before the timing starts.
    """

    name: str
    arguments: Sequence[str]
    lake: Path
    messages: int = 0
    prepare: Callable[[Path], None] | None = None


def main() -> None:
    """Measure the groups that the options select."""
    parser = argparse.ArgumentParser(description=__doc__)
    for group, rounds in ROUNDS.items():
        parser.add_argument(
            f"--{group}", type=int, default=rounds, metavar="ROUNDS", help="0 skips this group"
        )
    parser.add_argument("--small", type=int, default=1_000_000, help="messages of the small lake")
    parser.add_argument("--large", type=int, default=10_000_000, help="messages of the large lake")
    parser.add_argument("--work", type=Path, default=lakes.WORK, help="where lakes are kept")
    options = parser.parse_args()
    work, small, large = options.work, options.small, options.large
    checksums: dict[int, object] = {}
    rows = []
    if options.embedded or options.spark:
        # The first batch after an install compiles the routing loop.
        run_once(routing("embedded", work, small))
    if options.embedded:
        programs = [
            y
            for x in (small, large)
            for y in (routing("embedded", work, x), routing(WITH_HOPS, work, x), floor(work, x))
        ]
        rows += in_turns(programs, options.embedded, checksums)
    if options.spark:
        programs = [routing(x, work, large) for x in ("spark", IN_CATALOG)]
        rows += in_turns(programs, options.spark, checksums)
    if options.commands:
        rows += in_turns(commands(work), options.commands, checksums)
    print(json.dumps({"timings": with_baselines(rows, BASELINES)}, indent=1))


def routing(name: str, work: Path, messages: int) -> Program:
    """Return `clwl route` with the engine of that name."""
    lake = lakes.generated(work, messages)
    if name == IN_CATALOG:
        program = str(Path(__file__).with_name("in_catalog.py"))
        return Program(name, [program], lake, messages, lakes.create_routing_tables)
    engine, hops = ("embedded", "2") if name == WITH_HOPS else (name, "0")
    options = ("--engine", engine, "--hops", hops)
    return Program(name, (*lakes.CLWL, "route", *options, "--json", "--lake"), lake, messages)


def floor(work: Path, messages: int) -> Program:
    """Return the pyarrow baseline."""
    program = str(Path(__file__).with_name("pyarrow_floor.py"))
    return Program(FLOOR, [program], lakes.generated(work, messages), messages)


def commands(work: Path) -> list[Program]:
    """Return the commands on the demo lake, after their baseline."""
    demo = lakes.demo(work)
    return [
        Program(IMPORT, ["-c", "import pyspark.sql.connect.session"], demo),
        *(Program(x, (*lakes.CLWL, x, *y, "--json", "--lake"), demo) for x, y in COMMANDS.items()),
    ]


def in_turns(
    programs: Sequence[Program], rounds: int, checksums: dict[int, object]
) -> list[dict[str, Any]]:
    """Return each program's median time and peak memory.

    Args:
        programs: run one after another in each round.
        rounds: how many times each program runs.
        checksums: of the outcomes by number of messages. The first engine to route a lake adds one.
    """
    runs: list[list[Run]] = [[] for _ in programs]
    for number in range(rounds):
        for program, results in zip(programs, runs, strict=True):
            run, lake = run_once(program)
            results.append(run)
            if number == 0 and program.messages and program.name != FLOOR:
                checksum = outcomes_checksum(lake)
                if checksums.setdefault(program.messages, checksum) != checksum:
                    sys.exit(f"{program.name} wrote different outcomes; they are in {lake}")
    return [
        {
            "program": program.name,
            "messages": program.messages,
            "seconds": round(statistics.median(x.seconds for x in results), 2),
            "mib": round(max(x.memory.get(TREE, 0.0) for x in results)),
            "rounds": [round(x.seconds, 2) for x in results],
        }
        for program, results in zip(programs, runs, strict=True)
    ]


def run_once(program: Program) -> tuple[Run, Path]:
    """Run a program on a fresh copy of its lake, and return the measurement and that copy."""
    lake = lakes.fresh_copy(program.lake)
    if program.prepare:
        program.prepare(lake)
    # The demo's newest snapshot fails a gate on purpose.
    run = timed_process([*program.arguments, str(lake)], exit_code=int(program.name == "validate"))
    if program.messages and run.output["outcomes"] != program.messages:
        sys.exit(f"{program.name} wrote {run.output['outcomes']} of {program.messages} outcomes")
    print(f"{program.name} {program.messages or ''}: {run.seconds:.2f} s", file=sys.stderr)
    return run, lake


def outcomes_checksum(lake: Path) -> object:
    """Return the number of outcomes and a sum over all their columns, whatever their order."""
    files = DeltaTable(lake / "outcomes").file_uris()
    query = "SELECT count(*), sum(hash(x)) FROM (SELECT * EXCLUDE (run_id) FROM read_parquet(?)) x"
    return duckdb.execute(query, [files]).fetchone()


if __name__ == "__main__":
    main()
