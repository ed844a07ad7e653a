"""Lakes with a batch routed and another waiting, of which copies are killed or otherwise disturbed.

What is disturbed has to end with the tables of the lake that was not.
"""

import os
import shutil
import subprocess
import sys
from contextlib import redirect_stderr, redirect_stdout
from functools import cached_property
from io import StringIO
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest

from clwl_spark.cli import main
from clwl_spark.lakehouse.backlogs.release import release_backlogs
from clwl_spark.lakehouse.store.lake import Lake
from support.estates.shop_estate import shop_case
from support.lakes.checked import mark_checked
from support.lakes.damaged_lakes import ROUTED
from support.lakes.templates import DAILY_HOPS, share_plans
from support.random_cases.worlds import World

SCRIPT = Path(__file__).with_name("killed_run.py")
_FAULTY_SCRIPT = Path(__file__).with_name("faulty_run.py")
STEPS = (
    "runs",
    "snapshot_resets",
    "route_candidates",
    "route_plans",
    "outcomes",
    "rejected_messages",
    "balance_history",
    "router_memory",
)
"""Tables in the order in which a batch is written; a kill may come after each."""
HOP_STEPS = ("hop_endings", "paths")
RELEASE_STEPS = (
    "held_paths",
    "held_marks",
    "held_messages",
)
COUNTED = ("batch_id", "status", "messages", "outcomes", "rejected", "out_of_order", "by_reason")


class Killed:
    """A lake with a batch routed and another waiting; copies of it are killed."""

    def __init__(self, spark, folder, cases=(), hops=DAILY_HOPS):
        self.spark, self.hops = spark, hops
        self.world = World.daily(spark, folder / "whole", cases or [shop_case()], hops)
        mark_checked(self.world.lake)
        self.world.append("messages", self.world.batch(0), files=2)
        self.world.route()
        self.world.append("messages", self.world.batch(1), files=2)
        self.waiting = folder / "waiting"
        shutil.copytree(folder / "whole", self.waiting)
        self.world.route()
        self.expected = self.tables(self.world.lake)
        assert not hops or max(self.world.lake.in_memory("hops")["hop"].to_pylist()) > 1

    @cached_property
    def released(self) -> Lake:
        """The undisturbed lake after the release of its backlogs, which `clwl route` adds."""
        folder = shutil.copytree(self.world.lake.root, self.waiting.with_name("released"))
        release_backlogs(lake := Lake(self.spark, str(folder)))
        return lake

    def tables(self, lake: Lake) -> dict[str, list[tuple[Any, ...]]]:
        """Every routed table, ordered, and what `runs` counts."""
        names = (*ROUTED, *HOP_STEPS, "hops") if self.hops else ROUTED
        found = {name: _rows(lake.in_memory(name)) for name in names}
        return {**found, "runs": _rows(lake.in_memory("runs").select(COUNTED))}

    def copy(self, folder: Path) -> World:
        """A copy of the waiting lake."""
        shutil.copytree(self.waiting, folder)
        return self.world.at(folder)

    def planned_copy(self, folder: Path) -> World:
        """A copy of the waiting lake whose requests are planned already."""
        world = self.copy(folder)
        share_plans(self.world.lake, world.lake)
        return world

    def kill(self, world: World, point: str, engine: str = "embedded") -> None:
        """Run the copy, going on with what was killed before, and kill it at `point`."""
        command = [sys.executable, str(SCRIPT), world.lake.root, point, engine]
        command += ["group", "", str(self.hops)]
        done = subprocess.run(
            command, start_new_session=True, check=False, timeout=600, env=environment()
        )
        assert done.returncode == -9

    def check(self, world: World, said: object = "") -> None:
        """The copy has the tables of the lake that was not killed, released or not."""
        found = self.tables(world.lake)
        is_released = world.lake.count("held_marks") > 0
        if not is_released and found != self.expected:
            # The release stores its plans and endings before its first mark.
            release_backlogs(world.lake)
            found = self.tables(world.lake)
            is_released = True
        expected = self.tables(self.released) if is_released else self.expected
        for name, rows in expected.items():
            assert found[name] == rows, (name, said)

    def check_releases(self, world: World) -> None:
        """The copy also has that lake's held messages."""
        found, right = (x.in_memory("held_messages") for x in (world.lake, self.released))
        assert _rows(found) == _rows(right)


def environment() -> dict[str, str]:
    """Of a process whose session is another one than this process's."""
    return {x: y for x, y in os.environ.items() if x != "SPARK_CONNECT_MODE_ENABLED"}


def clwl(
    *words: str,
    fault: str = "",
    alone: bool = False,
) -> subprocess.CompletedProcess[str]:
    """Run `clwl`; in a process of its own where that is another one than this.

    Args:
        words: of the command.
        fault: that `faulty_run` lets happen; '' = none.
        alone: in a process of its own, which makes its session, all the same.
    """
    if not (fault or alone):
        return _here(*words)
    program = [str(_FAULTY_SCRIPT), fault] if fault else ["-m", "clwl_spark"]
    command = [sys.executable, *program, *words]
    return subprocess.run(
        command,
        env=environment(),
        capture_output=True,
        text=True,
        check=False,
        timeout=300,
    )


def _here(*words: str) -> subprocess.CompletedProcess[str]:
    """Run `clwl` in this process, with its session."""
    out, err = StringIO(), StringIO()
    with redirect_stdout(out), redirect_stderr(err):
        code = main(words)
    return subprocess.CompletedProcess(words, code, out.getvalue(), err.getvalue())


def route(world: World, **how: object) -> subprocess.CompletedProcess[str]:
    """Route a lake, with a summary for programs."""
    words = ("route", "--lake", world.lake.root, "--engine", "embedded", "--json", "--quiet")
    return clwl(*words, f"--hops={world.hops}", **how)  # type: ignore[arg-type]


def complains(done: subprocess.CompletedProcess[str], exit_code: int, *words: str) -> None:
    """The command ended with one sentence, which has these words, and with this exit code."""
    assert done.returncode == exit_code, (done.returncode, done.stderr)
    assert done.stderr.startswith("clwl: ")
    assert done.stderr.count("\n") == 1, done.stderr
    assert "Traceback" not in done.stderr
    for word in words:
        assert word in done.stderr, done.stderr


def goes_on(killed: Killed, world: World, **how: object) -> None:
    """The next run is done, and the tables are those of a lake that nothing happened to."""
    done = route(world, **how)
    assert (done.returncode, done.stderr) == (0, "")
    killed.check(world)


def can_mount(place: Path, *words: str) -> None:
    """Mount something, or skip the test where that is not allowed."""
    done = subprocess.run(["mount", *words, str(place)], capture_output=True, check=False)
    if done.returncode:
        pytest.skip(f"mounting is not allowed here: {done.stderr.decode().strip()}")


def _rows(table: pa.Table) -> list[tuple[str, ...]]:
    """Return sorted rows, without the columns that differ from run to run."""
    names = [x for x in table.column_names if x not in ("rejected_at", "run_id")]
    rows = table.select(names).to_pylist(maps_as_pydicts="strict")
    return sorted(tuple(map(_as_text, row.values())) for row in rows)


def _as_text(value: object) -> str:
    return str(sorted(value.items()) if isinstance(value, dict) else value)
