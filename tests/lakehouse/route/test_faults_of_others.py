"""What other programs do to a lake's tables between runs, and during one."""

import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pyarrow as pa
import pytest
from deltalake import DeltaTable, write_deltalake
from support.kills.killed_lakes import Killed, clwl, complains, goes_on, route
from support.kills.writes import watching_writes
from support.random_cases.worlds import World

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.route.engines.choose import count_waiting
from clwl_spark.lakehouse.runs.progress import newest_mark
from clwl_spark.lakehouse.runs.runs import begin_run, claim
from clwl_spark.lakehouse.store.lake import Lake

pytestmark = [pytest.mark.full, pytest.mark.slow]


def test_a_killed_batch_finds_its_messages_after_their_files_were_compacted(
    killed: Killed, tmp_path: Path
) -> None:
    """By whoever cleans up behind a run that was killed; what came later is not of its batch."""
    world = killed.copy(tmp_path / "lake")
    killed.kill(world, "after:outcomes")
    messages = DeltaTable(world.lake.path("messages"))
    messages.optimize.compact()
    messages.vacuum(0, dry_run=False, enforce_retention_duration=False)
    goes_on(killed, world)


def made_anew(world: World, old: Path) -> None:
    """Let the same messages be another table, whose versions mean something else."""
    place = Path(world.lake.path("messages"))
    rows = DeltaTable(place.rename(old)).to_pyarrow_dataset().to_table()
    for at in range(4):
        write_deltalake(place, rows.take([*range(at, len(rows), 4)]), mode="append")


def test_a_killed_batch_without_results_resumes_by_key_if_messages_was_recreated(
    killed: Killed, tmp_path: Path
) -> None:
    world = killed.copy(tmp_path / "lake")
    waiting = count_waiting(world.lake.path("messages"), world.lake.in_memory("runs"))
    claim(world.lake, replace(begin_run(world.lake), upto=newest_mark(world.lake)))
    made_anew(world, tmp_path / "old")
    assert world.route().messages == waiting
    assert world.outcomes() == killed.world.outcomes()


def test_a_killed_batch_with_results_fails_if_messages_was_recreated(
    killed: Killed, tmp_path: Path
) -> None:
    world = killed.copy(tmp_path / "lake")
    killed.kill(world, "after:outcomes")
    made_anew(world, tmp_path / "old")
    with pytest.raises(LakeStateError, match=r"since been recreated.+Restore the old table"):
        world.route()
    Path(world.lake.path("messages")).rename(tmp_path / "new")
    (tmp_path / "old").rename(world.lake.path("messages"))
    goes_on(killed, world)


def merged(world: World) -> None:
    """Let the messages that wait come by a MERGE that changes one which is routed."""
    messages = DeltaTable(world.lake.path("messages"))
    version = messages.version()
    rows = messages.to_pyarrow_dataset().to_table()
    messages.restore(version - 1)
    equal = (f"(t.{x} = s.{x} OR (t.{x} IS NULL AND s.{x} IS NULL))" for x in rows.column_names)
    same = " AND ".join(equal)
    merging = messages.merge(rows, same, source_alias="s", target_alias="t")
    merging.when_matched_update_all().when_not_matched_insert_all().execute()


def test_messages_that_a_merge_brought_survive_a_kill(killed: Killed, tmp_path: Path) -> None:
    """They are told by key from what is routed, but for what their own batch has written."""
    world = killed.copy(tmp_path / "lake")
    merged(world)
    killed.kill(world, "after:outcomes")
    goes_on(killed, world)


def damage_memory(world: World, change: Callable[[bytes], bytes | None]) -> None:
    """Change what queue managers remember, all but some of them, in a commit as by hand."""
    folder = world.lake.path("router_memory")
    table = DeltaTable(folder)
    rows = table.to_pyarrow_dataset().to_table()
    payloads = [change(x) for x in rows["payload"].to_pylist()]
    changed = rows.set_column(3, rows.schema.field("payload"), [pa.array(payloads, pa.binary())])
    write_deltalake(folder, changed, mode="overwrite")


def flipped(data: bytes) -> bytes:
    """One bit of the first number of a channel is another one."""
    at = len(data) // 2
    return data[:at] + bytes([data[at] ^ 4]) + data[at + 1 :]


@pytest.mark.fault(6)
def test_a_damaged_routing_state_stops_routing_until_it_is_repaired(
    killed: Killed, tmp_path: Path
) -> None:
    """Nothing is routed with it; repairing leads to the row that was there."""
    world = killed.copy(tmp_path / "lake")
    damage_memory(world, flipped)
    complains(route(world), 2, "is damaged (table router_memory). Run `clwl state repair`")
    assert clwl("state", "repair", "--lake", world.lake.root).returncode == 0
    goes_on(killed, world)


def commit_nothing(table: DeltaTable) -> None:
    table.create_write_transaction([], mode="append", schema=table.schema())


def change_a_property(table: DeltaTable) -> None:
    table.alter.set_table_properties({"delta.logRetentionDuration": "interval 9 days"})


@pytest.mark.fault(12)
@pytest.mark.parametrize(
    ("disturbed", "commit"),
    [
        ("outcomes", commit_nothing),
        ("router_memory", commit_nothing),
        ("outcomes", change_a_property),
    ],
)
def test_a_commit_by_another_writer_during_a_run_loses_nothing(
    killed: Killed, tmp_path: Path, disturbed: str, commit: Callable[[DeltaTable], None]
) -> None:
    """The run either finishes, or reports the conflict and the next run finishes."""

    def disturb(lake: Lake, table: str) -> None:
        if table == disturbed:
            commit(DeltaTable(lake.path(table)))

    world = killed.copy(tmp_path / "lake")
    with watching_writes(before=disturb):
        done = route(world)
    if done.returncode:
        complains(done, 3, "another process kept writing to it")
    goes_on(killed, world)


def test_messages_that_arrive_during_a_run_are_in_the_next_batch(
    killed: Killed, tmp_path: Path
) -> None:
    def append_again(lake: Lake, table: str) -> None:
        if table == "outcomes":
            messages = DeltaTable(lake.path("messages"))
            copies = messages.to_pyarrow_dataset().to_table().slice(0, 3)
            write_deltalake(messages, copies, mode="append")

    world = killed.copy(tmp_path / "lake")
    rows = world.lake.read("messages").count()
    with watching_writes(before=append_again):
        first = json.loads(route(world).stdout)
    assert world.lake.read("messages").count() == rows + 3
    killed.check(world)
    second = json.loads(route(world).stdout)
    assert (second["messages"], second["batch_id"]) == (3, first["batch_id"] + 1)


@pytest.mark.fault(12)
def test_compaction_of_outcomes_during_a_run_loses_nothing(killed: Killed, tmp_path: Path) -> None:
    def compact(lake: Lake, table: str) -> None:
        if table == "outcomes":
            DeltaTable(lake.path(table)).optimize.compact()

    world = killed.copy(tmp_path / "lake")
    with watching_writes(before=compact):
        world.route()
    killed.check(world)
