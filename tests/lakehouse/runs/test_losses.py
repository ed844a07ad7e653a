"""A lake whose tables have lost something is refused before anything is routed."""

import json
import shutil
from dataclasses import replace
from pathlib import Path

import pytest
from deltalake import DeltaTable
from support.lakes.damaged_lakes import (
    lose_newest_commit,
    newest_run,
    restore,
    tables,
)
from support.lakes.routed import Routed
from support.random_cases.worlds import World, put_rows

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.maintenance.compaction import maintain, parse_keep
from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.runs.progress import find_losses, require_matching_checkpoint
from clwl_spark.lakehouse.runs.runs import (
    begin_run,
    claim,
    previous_run,
    run_after,
    write_end,
    write_stream_metrics,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import LEDGER

pytestmark = pytest.mark.full

REPAIR = r"has lost batch 1 .*table runs.* shows that it was written.* run `clwl state repair`"
BATCHES = 2


def append(lake: Lake, world: World) -> None:
    """Messages that are new."""
    batch = [x | {"put_seq": (x["put_seq"] or 0) + 10**6} for x in world.batch(0)]
    world.lake, before = lake, world.lake
    world.append("messages", batch)
    world.lake = before


def refused(lake: Lake, words: str) -> None:
    """The lake is refused, and nothing of it changes."""
    before = tables(lake)
    with pytest.raises(LakeStateError, match=words):
        route(lake, RouteOptions())
    assert tables(lake) == before


def test_an_intact_lake_has_no_losses_and_routes_its_next_batch(lake: Lake, routed: Routed) -> None:
    assert find_losses(lake).batches == []
    append(lake, routed.world)
    assert route(lake, RouteOptions()).batch_id == 2
    assert find_losses(lake).batches == []


@pytest.mark.parametrize("is_new", [False, True])
@pytest.mark.parametrize("table", ["outcomes", "rejected_messages", "router_memory"])
def test_a_table_that_lost_its_newest_commit_is_refused(
    lake: Lake, routed: Routed, table: str, is_new: bool
) -> None:
    lose_newest_commit(lake, table)
    if is_new:
        append(lake, routed.world)
    refused(lake, f"table {table} of .*{REPAIR}")
    assert find_losses(lake).by_table() == {table: (1,)}


@pytest.mark.slow
@pytest.mark.parametrize("table", ["outcomes", "rejected_messages", "router_memory"])
def test_an_older_copy_of_a_table_is_refused(lake: Lake, routed: Routed, table: str) -> None:
    restore(lake, table, routed.after[0])
    refused(lake, f"table {table} of .*{REPAIR}")


@pytest.mark.slow
@pytest.mark.fault(5)
def test_a_table_that_was_deleted_has_lost_all_batches(lake: Lake) -> None:
    shutil.rmtree(lake.path("outcomes"))
    with pytest.raises(LakeStateError, match=r"table outcomes of .* has lost batch 0 .*repair"):
        route(lake, RouteOptions())
    assert find_losses(lake).outcomes == (0, 1)


@pytest.mark.slow
def test_an_older_copy_of_runs_is_refused(lake: Lake, routed: Routed) -> None:
    restore(lake, "runs", routed.after[0])
    refused(lake, "table runs of .* is behind .*router_memory already has batch 1.* restore the")
    restore(lake, "router_memory", routed.after[0])
    refused(lake, "table runs of .* is behind .*outcomes already has batch 1.* restore the")


@pytest.mark.slow
def test_tables_rolled_back_by_restore_fail_with_a_remedy(lake: Lake, routed: Routed) -> None:
    for name in ("outcomes", "router_memory", LEDGER.name):
        DeltaTable(lake.path(name)).restore(routed.after[0].version(name))
    refused(lake, "outcomes already has batch 1.*folders of all the lake's tables")


@pytest.mark.slow
def test_an_unfinished_run_is_no_loss_after_delta_rs_has_compacted_the_ledger(
    lake: Lake, routed: Routed
) -> None:
    append(lake, routed.world)
    claim(lake, begin_run(lake))
    DeltaTable(lake.path(LEDGER.name)).optimize.compact()
    assert find_losses(lake).batches == []


@pytest.mark.slow
def test_a_deleted_ledger_is_an_error(lake: Lake) -> None:
    shutil.rmtree(lake.path(LEDGER.name))
    with pytest.raises(LakeStateError, match=r"table runs .* is behind the other tables"):
        route(lake, RouteOptions())


def test_messages_that_lost_a_commit_are_refused(lake: Lake) -> None:
    lose_newest_commit(lake, "messages")
    refused(lake, "table messages .* is behind .*version 2 was already routed.* restore the")


@pytest.mark.slow
def test_an_older_copy_of_messages_with_new_appends_is_searched_by_key(
    lake: Lake, routed: Routed
) -> None:
    outcomes = lake.read("outcomes").count()
    restore(lake, "messages", routed.after[0])
    append(lake, routed.world)
    append_again = [x | {"put_seq": (x["put_seq"] or 0) + 10**7} for x in routed.world.batch(0)]
    put_rows(lake, "messages", append_again)
    kept = maintain(lake, parse_keep("1h"), dry_run=True, on_progress=lambda *_: None)
    (note,) = (x.note for x in kept.tables if x.table == "messages")
    assert "its Delta log has lost commits" in note
    summary = route(lake, RouteOptions())
    assert summary.messages == 2 * len(append_again)
    assert lake.read("outcomes").count() == outcomes + summary.outcomes
    assert newest_run(lake)["messages_from"] == -2
    assert route(lake, RouteOptions()).messages == 0


def test_a_lake_restored_as_a_whole_has_no_losses(lake: Lake, routed: Routed) -> None:
    for name in ("messages", *tables(lake), "runs"):
        restore(lake, name, routed.after[0])
    assert find_losses(lake).batches == []


@pytest.mark.slow
def test_a_killed_run_is_not_a_loss(lake: Lake, routed: Routed) -> None:
    append(lake, routed.world)
    run = begin_run(lake)
    claim(lake, run)
    assert find_losses(lake).batches == []
    lose_newest_commit(lake, "outcomes")
    refused(lake, REPAIR)


@pytest.mark.slow
def test_only_one_of_two_runs_claims_a_batch_even_if_runs_changed_in_between(
    lake: Lake,
) -> None:
    first = begin_run(lake)
    write_stream_metrics(lake, previous_run(lake, first), {"numInputRows": 1})
    second = begin_run(lake)
    claim(lake, first)
    with pytest.raises(LakeStateError, match="is being routed by another run"):
        claim(lake, second)
    assert [x["run_id"] for x in lake.greatest("runs", "batch_id")] == [first.run_id]


@pytest.mark.slow
def test_taking_a_live_run_for_killed_changes_neither_its_end_nor_its_counts(lake: Lake) -> None:
    row, run = newest_run(lake), previous_run(lake, begin_run(lake))
    write_end(lake, run)
    with pytest.raises(LakeStateError, match="is being routed by another run"):
        write_end(lake, replace(run, upto=replace(run.upto, version=9)))
    assert newest_run(lake) == row


@pytest.mark.slow
def test_maintenance_does_not_look_like_a_lost_batch(lake: Lake) -> None:
    maintain(lake, parse_keep("1h"), dry_run=False, on_progress=lambda *_: None)
    assert find_losses(lake).batches == []


def checkpoint(lake: Lake, batches: int, version: int) -> None:
    """Make the newest run one of Spark's, with a checkpoint that has done so many batches."""
    row = newest_run(lake)
    run = run_after(row).with_new_checkpoint()
    values = dict(row, checkpoint="buckets-x", snapshots=row["snapshots"])
    table = lake.arrow_rows("runs", [[values[x] for x in values]])
    lake.merge("runs", table)
    folder = Path(lake.checkpoint_root, "buckets-x")
    assert run.checkpoint != "buckets-x"
    for name in ("offsets", "commits"):
        (folder / name).mkdir(parents=True)
        for at in range(batches):
            end = {"reservoirId": row["messages_id"], "reservoirVersion": version, "index": -1}
            (folder / name / str(at)).write_text(f"v1\n{json.dumps({})}\n{json.dumps(end)}")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("batches", "version", "is_refused"), [(2, 3, False), (3, 3, True), (2, 4, True), (1, 2, False)]
)
def test_a_checkpoint_with_other_batches_is_refused(
    lake: Lake, batches: int, version: int, is_refused: bool
) -> None:
    checkpoint(lake, batches, version)
    run = begin_run(lake)
    assert run.checkpoint == "buckets-x"
    if not is_refused:
        require_matching_checkpoint(lake, run)
        return
    with pytest.raises(LakeStateError, match=r"checkpoint .*buckets-x and .*table runs. disagree"):
        require_matching_checkpoint(lake, run)
