"""`clwl maintain`: fewer files and the same rows, for everybody who reads, follows or routes."""

import json
import os
import random
import time
import uuid
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pyarrow as pa
import pytest
from deltalake import CommitProperties, DeltaTable, Transaction, write_deltalake
from support.lakes.aged import DAY, grow_older, listed
from support.lakes.templates import lake_with

from clwl_spark.cli import main
from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.maintenance.compaction import maintain, old_checkpoints, parse_keep
from clwl_spark.lakehouse.store import maintenance as delta_maintenance
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.maintenance import Permission, compact, maintain_folder
from clwl_spark.tables import OUTCOMES, TABLES

pytestmark = pytest.mark.full

AT = datetime(2026, 9, 14, 6, tzinfo=UTC)
WEEK = timedelta(days=7)
ROUTER = f"256-{'a' * 32}"


def quiet(_stage, _done, _total):
    pass


def kept_up(lake, keep=WEEK, *, dry_run=False):
    found = maintain(lake, keep, dry_run=dry_run, on_progress=quiet)
    return {x.table: x for x in found.tables}, found


def append(lake, table, *rows):
    """A commit and a file for each row."""
    schema = lake.arrow_schema(table, TABLES[table].as_stored().names)
    for row in rows:
        values = pa.Table.from_pylist([row], schema=schema)
        if lake.is_in_ledger(table):
            lake.append(table, values)
        else:
            write_deltalake(lake.path(table), values, mode="append")


def messages(first, last):
    return [
        {"qmgr": "QM1", "put_seq": x, "put_time": AT, "object_name": "Q"}
        for x in range(first, last)
    ]


def outcomes(number):
    return [{"qmgr": "QM1", "put_seq": x, "reason": 0} for x in range(number)]


def write_run(lake, status, batch_id=0, router=ROUTER):
    row = {"run_id": uuid.uuid4().hex, "status": status, "batch_id": batch_id}
    row["checkpoint"] = f"buckets-{router}"
    append(lake, "runs", row | {"algorithm": "v9", "router_id": router, "started_at": AT})


def checkpoint_at(lake, table, version, name, *, batch=0):
    """A stream's checkpoint, as Spark writes it, that has taken a table up to a version."""
    folder = Path(lake.checkpoint_root, name)
    for part in ("offsets", "commits"):
        (folder / part).mkdir(parents=True, exist_ok=True)
    end = {
        "sourceVersion": 1,
        "reservoirId": DeltaTable(lake.path(table)).metadata().id,
        "reservoirVersion": version + 1,
        "index": -1,
        "isStartingVersion": False,
    }
    (folder / "offsets" / str(batch)).write_text(f"v1\n{{}}\n{json.dumps(end)}")
    (folder / "commits" / str(batch)).write_text("v1\n{}")
    return folder


def routed(lake, version=None):
    """All messages up to a version are routed; of all versions, unless one is named."""
    write_run(lake, "DONE")
    newest = lake.version("messages") if version is None else version
    checkpoint_at(lake, "messages", newest, f"buckets-{ROUTER}")


def rows_of(lake, table, version=None):
    found = DeltaTable(lake.path(table), version=version).to_pyarrow_dataset().to_table()
    return sorted(found.to_pylist(), key=str)


def data_files(lake, table):
    return sorted(Path(lake.path(table)).glob("*.parquet"))


@pytest.fixture
def lake(spark, tmp_path):
    names = ("snapshots", "queues", "messages", "outcomes", "router_memory", "runs")
    return lake_with(spark, tmp_path / "a lake ü", names)


def test_small_files_become_one_with_the_same_rows(lake):
    append(lake, "messages", *messages(0, 5))
    append(lake, "outcomes", *outcomes(5))
    routed(lake)
    before = {x: (rows_of(lake, x), DeltaTable(lake.path(x)).metadata()) for x in TABLES_HERE}
    found, _ = kept_up(lake)
    for table in ("messages", "outcomes"):
        assert (found[table].files_before, found[table].files_after) == (5, 1)
        assert (found[table].bytes_freed, found[table].note) == (0, "")
        assert len(DeltaTable(lake.path(table)).file_uris()) == 1
    assert {x: (rows_of(lake, x), DeltaTable(lake.path(x)).metadata()) for x in before} == before
    again, _ = kept_up(lake)
    assert again["outcomes"].files_before == again["outcomes"].files_after == 1


TABLES_HERE = ("messages", "outcomes", "_clwl_ledger", "queues")


@pytest.mark.fault(13)
def test_versions_within_keep_can_be_read_and_older_files_go(lake):
    append(lake, "outcomes", *outcomes(4))
    was = rows_of(lake, "outcomes", 2)
    kept_up(lake)
    grow_older(lake.root, 6)
    found, _ = kept_up(lake)
    assert (found["outcomes"].files_deleted, found["outcomes"].bytes_freed) == (0, 0)
    assert rows_of(lake, "outcomes", 2) == was
    grow_older(lake.root, 2)
    size = sum(x.stat().st_size for x in data_files(lake, "outcomes"))
    (live,) = pa.table(DeltaTable(lake.path("outcomes")).get_add_actions())[
        "size_bytes"
    ].to_pylist()
    version = lake.version("outcomes")
    found, whole = kept_up(lake)
    assert (found["outcomes"].files_deleted, found["outcomes"].orphans) == (4, 0)
    assert found["outcomes"].bytes_freed == size - live == whole.bytes_freed
    assert len(data_files(lake, "outcomes")) == 1
    assert len(rows_of(lake, "outcomes")) == 4
    assert lake.version("outcomes") == version


def test_a_file_that_was_removed_within_keep_stays_although_a_checkpoint_forgot_it(lake):
    append(lake, "outcomes", *outcomes(4))
    kept_up(lake)
    grow_older(lake.root, 20)
    DeltaTable(lake.path("outcomes")).create_checkpoint()
    grow_older(lake.root, 11)
    found, _ = kept_up(lake, timedelta(days=40))
    assert found["outcomes"].files_deleted == 0
    found, _ = kept_up(lake, timedelta(days=30))
    assert found["outcomes"].files_deleted == 4


def test_a_file_that_was_removed_lately_stays_however_old_it_is(lake):
    append(lake, "outcomes", *outcomes(4))
    grow_older(lake.root, 40)
    kept_up(lake)
    grow_older(lake.root, 8)
    DeltaTable(lake.path("outcomes")).create_checkpoint()
    found, _ = kept_up(lake, timedelta(days=9))
    assert found["outcomes"].files_deleted == 0
    assert len(rows_of(lake, "outcomes", 3)) == 3


def test_orphans_of_killed_writers_go_once_they_are_old(lake):
    append(lake, "outcomes", *outcomes(1))
    folder = Path(lake.path("outcomes"))
    old, young = folder / "part-of a killed%20one.parquet", folder / "part-young.parquet"
    other, crc = folder / "README", folder / f".{old.name}.crc"
    unnamed = folder / "_delta_log" / f".{'0' * 32}.tmp"
    for file in (old, young, other, crc, unnamed):
        file.write_bytes(b"x" * 100)
        if file != young:
            os.utime(file, (0, time.time() - 40 * DAY))
    would, _ = kept_up(lake, dry_run=True)
    assert old.exists()
    found, _ = kept_up(lake)
    assert found == would
    assert (found["outcomes"].files_deleted, found["outcomes"].orphans) == (1, 1)
    assert (found["outcomes"].log_files_deleted, found["outcomes"].bytes_freed) == (1, 200)
    assert [x.exists() for x in (old, crc, unnamed, young, other)] == [False] * 3 + [True] * 2


@pytest.mark.slow
def test_a_dry_run_changes_nothing_and_predicts_the_real_run(lake):
    append(lake, "messages", *messages(0, 12))
    append(lake, "outcomes", *outcomes(4))
    routed(lake)
    checkpoint_at(lake, "messages", 1, "buckets-256-gone")
    kept_up(lake)
    grow_older(lake.root, 8)
    append(lake, "outcomes", *outcomes(5))
    before = listed(lake.root)
    would, told = kept_up(lake, dry_run=True)
    assert listed(lake.root) == before
    found, done = kept_up(lake)
    assert (found, done) == (would, told)
    assert done.checkpoints == ("buckets-256-gone",)
    assert found["outcomes"].files_deleted == 4
    assert found["outcomes"].log_checkpoint == lake.version("outcomes")


@pytest.mark.slow
def test_the_log_gets_a_checkpoint_that_keeps_transactions_and_old_commits_go(lake):
    once = CommitProperties(app_transactions=[Transaction("clwl", 7)])
    row = pa.Table.from_pylist(
        [dict.fromkeys(OUTCOMES.names) | outcomes(1)[0]], schema=lake.arrow_schema("outcomes")
    )
    write_deltalake(lake.path("outcomes"), row, mode="append", commit_properties=once)
    append(lake, "outcomes", *outcomes(11))
    found, _ = kept_up(lake)
    assert found["outcomes"].log_checkpoint == lake.version("outcomes")
    append(lake, "outcomes", *outcomes(3))
    grow_older(lake.root, 31)
    found, _ = kept_up(lake, timedelta(days=60))
    assert (found["outcomes"].log_files_deleted, found["outcomes"].files_after) == (0, 4)
    assert "increase the table property delta.logRetentionDuration" in found["outcomes"].note
    assert len(rows_of(lake, "outcomes", 3)) == 3
    found, _ = kept_up(lake)
    assert (found["outcomes"].log_files_deleted, found["outcomes"].files_after) == (13, 1)
    names = {x.name for x in Path(lake.path("outcomes"), "_delta_log").iterdir()}
    assert f"{12:020}.json" not in names
    assert f"{13:020}.checkpoint.parquet" in names
    assert DeltaTable(lake.path("outcomes")).transaction_version("clwl") == 7
    assert len(rows_of(lake, "outcomes", 14)) == 13
    assert len(rows_of(lake, "outcomes")) == 15


def test_messages_that_are_not_routed_stay_as_they_are(lake):
    append(lake, "messages", *messages(0, 12))
    routed(lake, version=5)
    grow_older(lake.root, 40)
    before = {x: y for x, y in listed(lake.path("messages")).items() if "checkpoint" not in x}
    found, _ = kept_up(lake)
    assert found["messages"].files_after == found["messages"].files_before == 12
    assert "it has messages that are not routed yet; run clwl route" in found["messages"].note
    after = listed(lake.path("messages"))
    assert {x: after[x] for x in before} == before
    assert found["messages"].log_checkpoint == 12


@pytest.mark.slow
def test_no_log_checkpoint_is_written_if_unrouted_commits_could_be_cleaned_up(lake):
    append(lake, "messages", *messages(0, 12))
    routed(lake, version=5)
    DeltaTable(lake.path("messages")).create_checkpoint()
    append(lake, "messages", *messages(12, 24))
    grow_older(lake.root, 40)
    before = listed(lake.path("messages"))
    found, _ = kept_up(lake)
    assert listed(lake.path("messages")) == before
    assert found["messages"].log_checkpoint is None


@pytest.mark.slow
def test_the_log_stays_from_where_the_last_batch_began(lake):
    append(lake, "messages", *messages(0, 12))
    write_run(lake, "DONE", 0)
    for batch, version in enumerate((5, 12)):
        checkpoint_at(lake, "messages", version, f"buckets-{ROUTER}", batch=batch)
    DeltaTable(lake.path("messages"), version=5).create_checkpoint()
    DeltaTable(lake.path("messages")).create_checkpoint()
    routing = Path(lake.checkpoint_root, f"buckets-{ROUTER}")
    grow_older(lake.root, 40)
    (routing / "offsets" / "0").rename(routing / "away")
    assert kept_up(lake)[0]["messages"].log_files_deleted == 0
    (routing / "away").rename(routing / "offsets" / "0")
    write_run(lake, "DONE", 1)
    assert kept_up(lake)[0]["messages"].log_files_deleted == 5
    names = {x.name for x in Path(lake.path("messages"), "_delta_log").glob("*.json")}
    assert names == {f"{x:020}.json" for x in range(5, 13)}


def test_messages_of_a_lake_that_was_never_routed_stay(lake):
    append(lake, "messages", *messages(0, 3))
    found, _ = kept_up(lake)
    assert found["messages"].files_after == 3
    assert "not routed yet" in found["messages"].note


@pytest.mark.parametrize("prefix", ["buckets", "transform", "stateless"])
def test_outdated_checkpoints_of_every_operator_are_deleted_but_not_the_current_one(lake, prefix):
    current = f"{prefix}-{ROUTER}-from-2-by-key-2-0"
    outdated = {f"{prefix}-{ROUTER}-from-1-by-key-1-0", f"{prefix}-256-gone"}
    run = {"run_id": "r", "status": "DONE", "batch_id": 2, "algorithm": "v9", "started_at": AT}
    append(lake, "runs", run | {"router_id": ROUTER, "memory_version": 0, "checkpoint": current})
    for name in (current, f"{prefix}-{ROUTER}", *outdated):
        checkpoint_at(lake, "messages", 0, name)
    grow_older(lake.root, 8)
    assert {folder.name for folder in old_checkpoints(lake, WEEK)} == outdated


def test_the_tables_of_an_unfinished_run_are_left_unchanged(lake):
    append(lake, "messages", *messages(0, 3))
    append(lake, "outcomes", *outcomes(3))
    orphan = Path(lake.path("queues"), "part-x.parquet")
    orphan.write_bytes(b"x")
    append(lake, "snapshots", {"snapshot_id": "a"}, {"snapshot_id": "b"})
    write_run(lake, "DONE")
    write_run(lake, "RUNNING", 1)
    old = checkpoint_at(lake, "messages", 1, "buckets-256-gone")
    grow_older(lake.root, 40)
    before = listed(lake.root)
    found, whole = kept_up(lake)
    after = listed(lake.root)
    assert {x: after[x] for x in before} == before
    assert {x.partition("/")[0] for x in after.keys() - before.keys()} == {"snapshots"}
    assert found["snapshots"].files_after == 1
    for table in ("outcomes", "_clwl_router_memory", "_clwl_ledger"):
        assert found[table].note.startswith("skipped: a routing run is in progress or was killed")
    assert found["queues"].note.startswith("no file was deleted: a routing run is in progress")
    assert whole.checkpoints == ()
    assert old.exists()


@pytest.mark.slow
def test_outcomes_that_a_stream_still_has_to_follow_stay(lake):
    append(lake, "outcomes", *outcomes(3))
    checkpoint_at(lake, "outcomes", 2, "theirs")
    found, _ = kept_up(lake)
    assert "it has rows that are not processed yet" in found["outcomes"].note
    checkpoint_at(lake, "outcomes", 3, "theirs", batch=1)
    found, _ = kept_up(lake)
    assert found["outcomes"].files_after == 1
    unfinished = checkpoint_at(lake, "outcomes", 9, "theirs", batch=2)
    (unfinished / "commits" / "2").unlink()
    assert kept_up(lake)[0]["outcomes"].note == ""


@pytest.mark.slow
def test_the_change_feed_is_readable_within_keep(lake):
    rows = [
        {"snapshot_id": f"s{x}", "observer": "*", "qmgr": "Q", "queue": "A", "cluster": "K"}
        for x in range(3)
    ]
    append(lake, "queues", *rows)
    DeltaTable(lake.path("queues")).update(updates={"clwlrank": "3"}, predicate="qmgr = 'Q'")

    def feed():
        table = DeltaTable(lake.path("queues"))
        rows = pa.table(table.load_cdf(starting_version=0).read_all())
        return sorted(rows.to_pylist(), key=str)

    before = [x["_change_type"] for x in feed()]
    assert len(before) == 9
    kept_up(lake)
    grow_older(lake.root, 6)
    kept_up(lake)
    assert [x["_change_type"] for x in feed()] == before
    grow_older(lake.root, 2)
    found, _ = kept_up(lake)
    assert found["queues"].files_deleted > 3
    assert found["queues"].orphans == 0
    assert {x["clwlrank"] for x in rows_of(lake, "queues")} == {3}


@pytest.mark.slow
def test_old_checkpoints_of_unknown_routers_are_deleted(lake):
    append(lake, "messages", *messages(0, 1))
    routed(lake)
    root = Path(lake.checkpoint_root)
    mine = [f"buckets-{ROUTER}", f"asked-{ROUTER}", f"missing-{ROUTER}", "somebody-elses"]
    gone = ["buckets-256-x", "plan-256-x", "asked-256-x", f"what-if-{'0' * 32}"]
    mine, gone = [*mine, f"duplicates-{ROUTER}"], [*gone, "duplicates-256-x"]
    for name in (*mine, *gone):
        (root / name).mkdir(exist_ok=True)
        (root / name / "file").write_bytes(b"12")
    assert kept_up(lake)[1].checkpoints == ()
    grow_older(root, 8)
    _, found = kept_up(lake)
    assert (sorted(found.checkpoints), found.checkpoint_bytes) == (sorted(gone), 10)
    assert sorted(x.name for x in root.iterdir()) == sorted(mine)


@pytest.mark.slow
def test_checkpoints_in_a_configured_folder_are_never_deleted(lake, tmp_path):
    append(lake, "messages", *messages(0, 1))
    (tmp_path / "shared" / "buckets-256-x").mkdir(parents=True)
    grow_older(tmp_path / "shared", 40)
    shared = Lake(lake.spark, lake.root, checkpoints=str(tmp_path / "shared"))
    assert kept_up(shared)[1].checkpoints == ()


@pytest.mark.parametrize("step", ["_unneeded_files", "_rewrite_files", "delete_file"])
def test_rows_that_a_writer_appends_during_maintenance_are_kept(lake, monkeypatch, step):
    """The writer commits after the table was listed, after its files were rewritten, or last."""
    append(lake, "messages", *messages(0, 3))
    routed(lake)
    orphan = Path(lake.path("messages"), "orphan.parquet")
    orphan.touch()
    os.utime(orphan, (0, 0))
    run_step = getattr(delta_maintenance, step)
    late_rows = messages(3, 4)

    def with_a_writer(place, *arguments):
        result = run_step(place, *arguments)
        if late_rows and "messages" in Path(place).parts:
            append(lake, "messages", late_rows.pop())
        return result

    monkeypatch.setattr(delta_maintenance, step, with_a_writer)
    kept_up(lake)
    assert [row["put_seq"] for row in rows_of(lake, "messages")] == [0, 1, 2, 3]
    assert len(DeltaTable(lake.path("messages")).file_uris()) == 2
    assert not orphan.exists()


def test_compaction_gives_way_to_a_concurrent_change(lake, monkeypatch):
    append(lake, "outcomes", *outcomes(3))

    def after_a_delete(folder, *planned):
        DeltaTable(folder).delete("put_seq = 0")
        compact(folder, *planned)

    monkeypatch.setattr(delta_maintenance, "compact", after_a_delete)
    found, _ = kept_up(lake)
    assert found["outcomes"].files_after == 2
    assert found["outcomes"].note.startswith("not compacted: another process is changing the table")
    assert [x["put_seq"] for x in rows_of(lake, "outcomes")] == [1, 2]


@pytest.mark.slow
@pytest.mark.parametrize("interval", ["interval 2 weeks", "INTERVAL 1  WEEK 7 days"])
def test_retention_that_a_table_asks_for_is_kept(lake, interval):
    folder = lake.path("outcomes")
    asked = {"delta.deletedFileRetentionDuration": interval}
    DeltaTable(folder).alter.set_table_properties(asked)
    append(lake, "outcomes", *outcomes(3))
    kept_up(lake)
    grow_older(lake.root, 10)
    assert kept_up(lake)[0]["outcomes"].files_deleted == 0
    grow_older(lake.root, 5)
    assert kept_up(lake)[0]["outcomes"].files_deleted == 3


@pytest.mark.quick
def test_a_dry_run_of_compaction_predicts_its_file_counts(tmp_path):
    draw = random.Random(1)
    for trial in range(4):
        folder = str(tmp_path / str(trial))
        for at in range(12):
            values = [draw.getrandbits(62) for _ in range(draw.randint(10, 20_000))]
            target = {"delta.targetFileSize": "200000"} if at == 0 else None
            write_deltalake(folder, pa.table({"x": values}), mode="append", configuration=target)
        everything = Permission()
        would = maintain_folder(folder, everything, WEEK, dry_run=True)
        assert maintain_folder(folder, everything, WEEK, dry_run=False) == would
        assert len(DeltaTable(folder).file_uris()) == would.files_after < 12


@pytest.mark.slow
def test_a_table_with_features_that_only_spark_knows_is_left_alone(lake, monkeypatch):
    monkeypatch.setattr(
        "clwl_spark.lakehouse.store.backends.unknown_features", lambda _table: ["deletionVectors"]
    )
    found, _ = kept_up(lake)
    assert found["outcomes"].files_before is None
    assert (
        "deletionVectors, which only Spark can maintain; use --engine spark"
        in found["outcomes"].note
    )


@pytest.mark.fault(13)
@pytest.mark.parametrize("text", ["59m", "0s", "week", "-1h"])
def test_a_keep_of_less_than_an_hour_is_rejected(capsys, tmp_path, text):
    with pytest.raises(UsageError, match=r"--keep\b.*7d"):
        parse_keep(text)
    assert main(["maintain", "--lake", str(tmp_path), f"--keep={text}"]) == 2
    assert capsys.readouterr().err.startswith("clwl: --keep ")


@pytest.mark.usefixtures("spark")
def test_a_folder_without_tables_is_bad_input(capsys, tmp_path):
    assert main(["maintain", "--lake", str(tmp_path)]) == 2
    assert "no table 'messages' in" in capsys.readouterr().err
    assert main(["maintain", "--lake", str(tmp_path / "none")]) == 2
    assert "check --lake" in capsys.readouterr().err
