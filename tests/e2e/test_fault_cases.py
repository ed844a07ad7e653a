"""The fault cases that a lake has to survive, and tests of those that no other room has.

A test elsewhere that shows what comes of a case is marked `fault` with the case's number.
"""

import re
import shutil
from collections.abc import Callable
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from support.kills.killed_lakes import Killed
from support.lakes.templates import share_plans
from support.random_cases.worlds import World, put_rows

from clwl_spark.lakehouse.route.engines import embedded
from clwl_spark.lakehouse.runs import runs
from clwl_spark.lakehouse.store.lake import Lake

pytestmark = [pytest.mark.full, pytest.mark.slow]

CASES = {
    1: "killed at a random moment",
    2: "killed after Delta's commit, before Spark's",
    3: "killed between two tables of one batch",
    4: "the checkpoint is lost",
    5: "outcomes are lost",
    6: "a file of state, or a memory, is flipped, cut or deleted",
    7: "Spark's offsets or commits are damaged",
    8: "a message that cannot be represented",
    9: "a snapshot fails its gates, or is half written",
    10: "the topology changes within a batch",
    11: "two routers on one lake",
    12: "others compact, merge and vacuum beside it",
    13: "old versions are asked to go too soon",
    14: "messages with other columns",
    15: "a state of an earlier version",
    16: "other partitions, cores and batch sizes",
    17: "messages in another order, files cut otherwise",
    18: "messages that come twice, or late",
    19: "a worker ends, or gets no memory",
    20: "a full disk, a folder that cannot be written",
    21: "one hot queue",
    22: "a clock that jumps back, equal moments",
    23: "years of state",
    24: "another configuration after a restart",
    25: "no network, no Java, another Python",
    26: "Ctrl-C and SIGTERM",
}
_MARK = re.compile(r"@pytest\.mark\.fault\(([\d, ]+)\)|^def test_case_(\d\d)_", re.MULTILINE)


@pytest.mark.quick
def test_every_case_has_a_test() -> None:
    found: set[int] = set()
    for file in Path(__file__).parents[1].rglob("test_*.py"):
        for marked, named in _MARK.findall(file.read_text("utf-8")):
            found |= {int(x) for x in (marked or named).split(",")}
    assert found == {*CASES}


def states_of(lake: Lake, suffixes: tuple[str, ...]) -> list[Path]:
    """Files of state of the checkpoint that routes."""
    folders = [x for x in Path(lake.checkpoint_root).glob("buckets-*") if "plan" not in x.name]
    return [x for f in folders for x in (f / "state").rglob("*") if x.suffix in suffixes]


def cut(file: Path) -> None:
    file.write_bytes(file.read_bytes()[: file.stat().st_size // 2])


def remove(file: Path) -> None:
    file.unlink()


Begun = tuple[Path, dict[str, list[tuple[Any, ...]]]]
"""A lake's folder, and what its tables have to be in the end."""


@pytest.fixture(scope="module")
def begun_by_spark(killed: Killed, tmp_path_factory: pytest.TempPathFactory) -> Begun:
    """A lake that Spark has routed, where more messages wait; its tables once they are routed."""
    folder = tmp_path_factory.mktemp("begun")
    world = killed.planned_copy(folder / "lake")
    world.route(engine="spark")
    world.append("messages", killed.world.batch(2), files=2)
    whole = killed.world.at(shutil.copytree(world.lake.root, folder / "whole"))
    whole.route(engine="embedded")
    share_plans(whole.lake, world.lake)
    return folder / "lake", killed.tables(whole.lake)


@pytest.mark.spark
@pytest.mark.soak
@pytest.mark.parametrize("damage", [cut, remove])
def test_case_06_a_file_of_spark_s_state_is_damaged(
    killed: Killed, begun_by_spark: Begun, tmp_path: Path, damage: Callable[[Path], None]
) -> None:
    """Nothing is routed with another state than the one that was."""
    world = killed.world.at(shutil.copytree(begun_by_spark[0], tmp_path / "lake"))
    for file in states_of(world.lake, (".delta", ".snapshot", ".zip", ".changelog")):
        damage(file)
    _routed_as(killed, world, begun_by_spark[1])


@pytest.mark.spark
@pytest.mark.soak
@pytest.mark.parametrize(
    ("folder", "damage"), [("commits", cut), ("offsets", remove), ("offsets", cut)]
)
def test_case_07_spark_s_offsets_or_commits_are_damaged(
    killed: Killed,
    begun_by_spark: Begun,
    tmp_path: Path,
    folder: str,
    damage: Callable[[Path], None],
) -> None:
    world = killed.world.at(shutil.copytree(begun_by_spark[0], tmp_path / "lake"))
    for place in Path(world.lake.checkpoint_root).glob(f"*/{folder}"):
        damage(max((x for x in place.iterdir() if x.name.isdecimal()), key=lambda x: int(x.name)))
    _routed_as(killed, world, begun_by_spark[1])


def _routed_as(killed: Killed, world: World, whole: dict[str, list[tuple[Any, ...]]]) -> None:
    """Right tables at once; or an error, and right tables once the checkpoint is given up."""
    try:
        world.route(engine="spark")
    except Exception:  # noqa: BLE001  (whatever Spark says of its files)
        shutil.rmtree(world.lake.checkpoint_root)
        world.route(engine="spark")
    assert killed.tables(world.lake) == whole


def test_case_10_a_snapshot_that_comes_within_a_batch_is_of_the_next_one(
    killed: Killed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = killed.copy(tmp_path / "lake")
    first = min(x["valid_from"] for x in world.lake.rows("snapshots") if x["valid_from"])
    late = {"snapshot_id": "S9", "valid_from": first, "status": "VALID", "source": "test"}
    write = Lake.add_files

    def add_files(lake: Lake, *rest: Any) -> None:
        put_rows(lake, "snapshots", [late])
        write(lake, *rest)

    monkeypatch.setattr(Lake, "add_files", add_files)
    world.route()
    killed.check(world)
    assert "S9" not in world.lake.greatest("runs", "batch_id")[0]["snapshots"]


@pytest.mark.fault(16)
def test_case_17_order_and_files_of_messages_change_nothing(
    killed: Killed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Nor does it whether worker processes route, and how many messages each gets."""
    world = World.daily(killed.spark, tmp_path / "lake", killed.world.cases)
    monkeypatch.setattr(embedded, "HERE_ROWS", 0)
    monkeypatch.setattr(embedded, "_TASK_ROWS", 50)
    files = 7
    for at in (0, 1):
        rows = world.batch(at)[::-1]
        for part in range(files):
            put_rows(world.lake, "messages", rows[part::files])
        world.route()
    tables = ("outcomes", "hops", "rejected_messages", "balance_history")
    there = killed.tables(world.lake)
    assert {x: there[x] for x in tables} == {x: killed.expected[x] for x in tables}


def test_case_18_messages_that_come_twice_are_routed_as_often_and_told_of(
    killed: Killed, tmp_path: Path
) -> None:
    """As documented: a copy is a message that comes too late."""
    world = killed.copy(tmp_path / "lake")
    first = world.route()
    world.append("messages", killed.world.batch(1))
    again = world.route()
    assert again.messages == first.messages
    assert again.outcomes >= again.out_of_order > 0
    assert again.rejected == first.rejected


class EarlierClock(datetime):
    """A clock that is set back by a year."""

    @classmethod
    def now(cls, tz: Any = None) -> datetime:
        return datetime.now(tz) - timedelta(days=365)


def test_case_22_a_clock_that_jumps_back_changes_nothing(
    killed: Killed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A commit that seems to be later than the run that took it is told by key."""
    world = killed.copy(tmp_path / "lake")
    monkeypatch.setattr(runs, "datetime", EarlierClock)
    world.route()
    killed.check(world)
    assert world.route().messages == 0
