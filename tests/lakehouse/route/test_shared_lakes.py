"""Nothing is lost or doubled when other Delta writers share the lake."""

import json
from pathlib import Path

import pytest
from deltalake import PostCommitHookProperties, write_deltalake
from support.kills.shared_lakes import (
    RESULTS,
    SPARK_ONLY,
    SharedLake,
    drawn_steps,
    play,
)
from support.kills.writes import killed_after
from support.lakes.aged import grow_older
from support.random_cases.seed import SEED

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.derived import route_with_hops
from clwl_spark.lakehouse.maintenance.repair import repair
from clwl_spark.lakehouse.maintenance.verify import verify
from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.runs.progress import find_losses
from clwl_spark.lakehouse.store.retention import TRANSACTION_RETENTION

pytestmark = pytest.mark.full


@pytest.fixture
def shared(spark, tmp_path):
    """A lake with one routed batch: three outcomes and one rejected message."""
    shared = SharedLake(spark, tmp_path, SEED)
    shared.append()
    shared.route("embedded")
    return shared


def edit_log(shared, table, edit):
    for commit in Path(shared.lake.path(table), "_delta_log").glob("*.json"):
        actions = [edit(json.loads(x)) for x in commit.read_text().splitlines()]
        commit.unlink()  # so that cached snapshots notice
        commit.with_name(f".{commit.name}.crc").unlink(missing_ok=True)
        commit.write_text("".join(f"{json.dumps(x)}\n" for x in actions if x))


def forget_transactions(shared, tables=RESULTS):
    """Leave what expiry and log clean-up leave: the rows, and no trace of their transactions."""
    for table in tables:
        edit_log(shared, table, lambda x: None if "txn" in x else x)


def delete_and_restore(shared, name="messages"):
    table = shared.table(name)
    version = table.version()
    table.delete()
    table.restore(version)


@pytest.mark.soak
def test_many_random_steps_lose_and_double_nothing(shared):
    play(shared, drawn_steps(SEED + 1, 60))


@pytest.mark.core
def test_restored_messages_are_not_routed_again(shared):
    delete_and_restore(shared)
    play(shared, ["append", "route"])
    assert len(shared.results()) == 8


@pytest.mark.spark
def test_restored_messages_are_not_routed_again_where_only_spark_reads(shared):
    delete_and_restore(shared)
    shared.append()
    shared.route(SPARK_ONLY)
    assert len(shared.results()) == 8


@pytest.mark.spark
def test_a_restore_beyond_the_retention_period_routes_nothing_twice(shared, monkeypatch):
    for _ in range(5):
        shared.append()
    shared.route("embedded")
    grow_older(shared.lake.path("messages"), 10)
    shared.append()
    with monkeypatch.context() as patched:
        patched.setattr(shared.chance, "getrandbits", lambda _: 0)
        patched.setattr(shared.chance, "randint", max)
        shared.restore()
    assert next(iter(shared.table().history(1)))["engineInfo"].startswith("delta-rs")
    shared.append()
    shared.route("embedded")
    assert len(dict(shared.results())) == len(shared.results()) == 32


@pytest.mark.slow
def test_expired_transactions_are_no_loss(shared):
    forget_transactions(shared)
    play(shared, ["repair", "append", "route"])


@pytest.mark.slow
def test_expired_transactions_are_no_loss_if_old_outcomes_were_deleted(shared):
    shared.table("outcomes").alter.set_table_properties({TRANSACTION_RETENTION: "interval 0 days"})
    shared.table("outcomes").delete("put_seq = 1")
    forget_transactions(shared)
    assert find_losses(shared.lake).batches == []


@pytest.mark.spark
def test_spark_doubles_nothing_after_a_restore_a_kill_and_expired_transactions(shared):
    delete_and_restore(shared)
    resume_after_expiry(shared, "spark")


def test_repair_adds_only_the_rows_that_are_missing_and_overwrites_no_file(shared):
    shared.table("outcomes").delete("put_seq = 1")
    forget_transactions(shared)
    files = {x: x.stat().st_ino for x in Path(shared.lake.path("outcomes")).glob("*.parquet")}
    assert find_losses(shared.lake).outcomes == (0,)
    play(shared, ["repair"])
    assert {x: x.stat().st_ino for x in files} == files


def resume_after_expiry(shared, engine):
    shared.append()
    with killed_after("rejected_messages"):
        shared.route(engine)
    forget_transactions(shared)
    shared.route(engine)
    assert len(shared.results()) == 8


@pytest.mark.slow
def test_a_killed_batch_whose_transactions_expired_is_not_written_twice(shared):
    resume_after_expiry(shared, "embedded")


@pytest.mark.spark
def test_a_stream_resumes_after_the_log_of_its_last_batch_was_cleaned(shared):
    for _ in range(2):
        shared.append()
        shared.route("spark")
    shared.append()
    grow_older(shared.lake.root, 40)
    shared.table().create_checkpoint()
    shared.table().cleanup_metadata()
    assert len([*shared.table().history()]) == 1
    shared.route("spark")
    assert len(shared.results()) == 16


@pytest.mark.slow
def test_a_killed_batch_that_lost_its_version_and_a_message_is_marked_for_restating(shared):
    shared.append()
    with killed_after("outcomes"):
        shared.route()
    shared.table().delete("put_seq = 5")
    grow_older(shared.lake.path("messages"), 40)
    assert shared.table().vacuum(dry_run=False)
    play(shared, [])
    assert [x for x in sorted(shared.results()) if x[0] in (5, 6, 7)] == [(6, "C"), (7, "B")]


@pytest.mark.slow
def test_a_killed_batch_by_key_survives_the_compaction_of_its_outcomes(shared):
    shared.overwrite()
    with killed_after("outcomes"):
        shared.route()
    shared.table("outcomes").optimize.compact()
    play(shared, [])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("point", "cleans_log"),
    [
        ("outcomes", True),
        pytest.param("runs", True, marks=pytest.mark.soak),
        pytest.param("outcomes", False, marks=pytest.mark.soak),
        pytest.param("router_memory", True, marks=pytest.mark.soak),
    ],
)
def test_a_killed_batch_survives_the_vacuum_of_its_messages(shared, point, cleans_log):
    shared.append()
    with killed_after(point):
        shared.route()
    shared.overwrite()
    grow_older(shared.lake.path("messages"), 40)
    messages = shared.table()
    assert messages.vacuum(dry_run=False)
    if cleans_log:
        messages.create_checkpoint()
        messages.cleanup_metadata()
    with killed_after("runs"):
        shared.route()
    play(shared, [])
    assert len(shared.results()) == 12


@pytest.mark.slow
@pytest.mark.parametrize("table", RESULTS)
def test_batches_that_a_restore_has_undone_are_repaired(shared, table):
    version = shared.table(table).version()
    play(shared, ["append", "route", "append"])
    for _ in range(2):
        shared.table(table).restore(version)
        with pytest.raises(LakeStateError, match=r"has lost batch 1.*clwl state repair"):
            route(shared.lake, RouteOptions())
        play(shared, ["repair"])


@pytest.mark.slow
def test_a_repair_after_log_clean_up_advises_a_restore_that_works(shared):
    before = shared.table("outcomes").version()
    play(shared, ["append", "route", "append", "route"])
    grow_older(shared.lake.root, 40)
    shared.append()
    shared.table().create_checkpoint()
    shared.table().cleanup_metadata()
    whole = shared.table("outcomes").version()
    shared.table("outcomes").restore(
        before, post_commithook_properties=PostCommitHookProperties(cleanup_expired_logs=False)
    )
    with pytest.raises(LakeStateError, match=r"batch 1 .*restore"):
        repair(shared.lake, RouteOptions(), lambda *_: None)
    shared.table("outcomes").restore(whole)
    play(shared, ["route"])


def test_verify_reports_outcomes_that_were_written_twice(shared):
    write_deltalake(shared.table("outcomes"), shared.rows("outcomes"), mode="append")
    found = {x.what: x.replayed for x in verify(shared.lake).differences}
    assert (found["rows of outcomes"], found["messages routed twice"]) == ("6", "3")


@pytest.mark.slow
def test_verify_tells_a_message_routed_twice_from_one_put_twice(shared):
    once = shared.rows()
    write_deltalake(shared.table(), once, mode="append")
    route(shared.lake, RouteOptions())
    assert verify(shared.lake).differences == []
    write_deltalake(shared.table(), once, mode="overwrite")
    (found,) = verify(shared.lake).differences
    assert (found.qmgr, found.what, found.replayed) == ("A", "messages routed twice", "3")


def followed(shared):
    shared.append()
    shared.route("embedded")
    route_with_hops(shared.lake, RouteOptions(state_partitions=1), 1)
    return sorted(shared.rows("hops")["put_seq"].to_pylist())


@pytest.mark.slow
def test_hops_are_followed_once_after_a_restore_and_after_expiry(shared):
    followed(shared)
    delete_and_restore(shared, "outcomes")
    assert followed(shared) == [x for x in range(12) if x % 4]
    forget_transactions(shared, ["hops"])
    assert followed(shared) == [x for x in range(16) if x % 4]
