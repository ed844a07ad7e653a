"""The ledger holds the bookkeeping tables, and loses or doubles no row whoever else writes."""

import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path

import duckdb
import pandas as pd
import pyarrow as pa
import pytest
from compat.test_releases import RELEASES, unpacked
from deltalake import DeltaTable, write_deltalake
from pyspark.errors import AnalysisException
from support.kills.killed_lakes import environment
from support.kills.writes import killed_after, killed_before
from support.lakes.aged import grow_older
from support.lakes.lake_rows import stored_rows
from support.lakes.turns import turn_of
from support.platforms.spark_jobs import temporary_schema

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.errors import ClwlError, LakeFormatError, LakeStateError
from clwl_spark.lakehouse.maintenance.compaction import maintain
from clwl_spark.lakehouse.migrations.format_11 import ledger as migration
from clwl_spark.lakehouse.questions.sql import _table_scan_sql
from clwl_spark.lakehouse.runs.intake.pending import count_backlog
from clwl_spark.lakehouse.store.creation import create_in_folder
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.ledger import Ledger
from clwl_spark.lakehouse.views.stored import create_ledger_views
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import IN_LEDGER, LEDGER, LOADS, RUNS, SNAPSHOTS, TABLES, TOPOLOGY_TABLES

pytestmark = pytest.mark.core

ORDERS = Path(__file__).parents[3] / "data/samples/orders"
OLD_LAKE = RELEASES / "outages" / "071c1c8c.tar.xz"
TEXT = 'Ü "it\'s" \\ \n \U0001f4ee null'
VALUES = {
    "string": (TEXT, ""),
    "bigint": (2**63 - 1, -(2**63)),
    "int": (2**31 - 1, 0),
    "double": (0.1 + 0.2, 1e300),
    "boolean": (True, False),
    "timestamp": (
        datetime(2026, 3, 29, 1, 30, 0, 250_001, tzinfo=UTC),
        datetime(1969, 12, 31, tzinfo=UTC),
    ),
    "array<string>": ([TEXT, None], []),
    "map<string,string>": ([(TEXT, TEXT), ("none", None)], []),
    "map<string,bigint>": ([("2085", 2**62 + 1)], []),
}
"""Two awkward values for each type of column."""


@pytest.fixture
def lake(spark, tmp_path):
    return Lake(spark, str(tmp_path / "lake"))


def anew(lake):
    """Open the lake as another process would."""
    return Lake(lake.spark, lake.root, in_catalog=lake.in_catalog)


def run_row(lake, run_id, batch_id=0):
    row = {"run_id": run_id, "batch_id": batch_id}
    return pa.Table.from_pylist([row], lake.arrow_schema(RUNS.name))


def add_run(lake, run_id):
    lake.append(RUNS.name, run_row(lake, run_id))


def stored_runs(lake):
    return sorted(anew(lake).in_memory(RUNS.name)["run_id"].to_pylist())


def comparable(rows):
    """Return rows as sorted texts that do not depend on how an engine represents UTC."""
    times = [column.name for column in rows.schema if pa.types.is_timestamp(column.type)]
    for name in times:
        rows = rows.set_column(rows.column_names.index(name), name, rows[name].cast(pa.int64()))
    return sorted(map(repr, rows.to_pylist()))


def awkward_rows(table):
    rows = [{column.name: VALUES[column.type][at] for column in table.columns} for at in (0, 1)]
    rows.append(
        {column.name: VALUES[column.type][0] for column in table.columns if column.required}
    )
    return pa.Table.from_pylist(rows, table.arrow(table.names))


def in_duckdb(root, table):
    """Read a table as the printed script does, with Arrow in place of the extension `delta`."""
    query = _table_scan_sql(root, Ledger.in_folder(root), table)
    with duckdb.connect() as database:
        database.register("entries", stored_rows(root, LEDGER.name))
        query = query.replace(f"delta_scan('{root}/{LEDGER.name}')", "entries")
        return database.sql(query).to_arrow_table()


def assert_same_everywhere(opened, table):
    """Check that each way to read a table of the ledger gives its rows."""
    lake = opened.tables
    query = f"SELECT * FROM {table}"  # noqa: S608
    found = [to_arrow(opened.table(table)), to_arrow(opened.sql(query))]
    if lake.in_catalog:
        found.append(to_arrow(lake.spark.table(f"{lake.root}.{table}")))
    else:
        found.append(in_duckdb(lake.root, table))
    expected = comparable(lake.in_memory(table))
    assert expected
    assert [*map(comparable, found)] == [expected] * len(found)


def test_every_type_of_column_survives(lake):
    written = {name: awkward_rows(TABLES[name]) for name in sorted(IN_LEDGER)}
    with lake.deferring_commits():
        for name, rows in written.items():
            lake.append(name, rows)
    reader = anew(lake)
    for name, rows in written.items():
        assert comparable(reader.in_memory(name)) == comparable(rows), name
        assert comparable(in_duckdb(lake.root, name)) == comparable(rows), name


@pytest.mark.parametrize("is_shared", [False, True], ids=["own objects", "one object"])
def test_threads_lose_and_double_nothing(lake, is_shared):
    def write(thread):
        own = lake if is_shared else anew(lake)
        for number in range(8):  # Together, they pass a commit that rewrites the ledger.
            add_run(own, f"{thread}-{number}")
        own.delete(RUNS.name, "run_id", f"{thread}-0")

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(write, range(4)))
    assert stored_runs(lake) == [f"{x}-{number}" for x in range(4) for number in range(1, 8)]


WRITER = """
import sys
import pyarrow as pa
from clwl_spark.spark.embedded import embedded_session
from clwl_spark.lakehouse.store.lake import Lake

root, name = sys.argv[1:]
with embedded_session() as spark:
    lake = Lake(spark, root)
    print(flush=True)
    input()
    for batch in range(15):
        row = {"run_id": f"{name}{batch}", "batch_id": batch}
        rows = pa.Table.from_pylist([row], lake.arrow_schema("runs"))
        lake.append_if_new("runs", rows, "batch_id")
        has_won = bool(lake.rows("runs", "run_id", [row["run_id"]]))
        lake.write_property(row["run_id"], str(has_won))
"""


def test_of_several_processes_one_wins_each_claim_and_knows_it(lake):
    options = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "env": environment()}
    command = [sys.executable, "-c", WRITER, lake.root]
    writers = [subprocess.Popen([*command, name], **options) for name in "ab"]
    for writer in writers:
        writer.stdout.readline()
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda writer: writer.communicate(b"\n"), writers))
    assert [writer.returncode for writer in writers] == [0, 0]

    assert sorted(lake.in_memory(RUNS.name)["batch_id"].to_pylist()) == [*range(15)]
    has_won = {row["name"]: row["value"] for row in lake.rows("lake_properties")}
    assert len(has_won) == 30
    assert sorted(name for name in has_won if has_won[name] == "True") == stored_runs(lake)


def test_a_claim_loses_to_one_that_arrives_just_before_its_commit(lake, monkeypatch):
    add_run(lake, "first")
    write = Ledger._write

    def write_second(*arguments, **options):
        monkeypatch.undo()
        anew(lake).append_if_new(RUNS.name, run_row(lake, "theirs", 1), "batch_id")
        write(*arguments, **options)

    monkeypatch.setattr(Ledger, "_write", write_second)
    lake.append_if_new(RUNS.name, run_row(lake, "ours", 1), "batch_id")
    assert stored_runs(lake) == ["first", "theirs"]


def test_deferred_changes_are_one_commit_that_keeps_another_writers_rows(lake):
    add_run(lake, "old")
    with lake.deferring_commits():
        add_run(lake, "new")
        lake.delete(RUNS.name, "run_id", "old")
        add_run(anew(lake), "theirs")
        assert stored_runs(lake) == ["old", "theirs"]
        assert sorted(row["run_id"] for row in lake.rows(RUNS.name)) == ["new", "theirs"]
        version = lake.version(LEDGER.name)
    assert stored_runs(lake) == ["new", "theirs"]
    assert lake.version(LEDGER.name) == version + 1


def test_deferred_changes_are_committed_before_another_table_is_written(lake):
    lake.create([SNAPSHOTS])
    snapshot = pa.Table.from_pylist([{"snapshot_id": "S"}], lake.arrow_schema(SNAPSHOTS.name))
    with killed_after(3), lake.deferring_commits():
        add_run(lake, "before")
        lake.append(SNAPSHOTS.name, snapshot)
        add_run(lake, "after")
    assert (stored_runs(lake), lake.count(SNAPSHOTS.name)) == (["before"], 1)


def test_deferred_changes_are_committed_when_a_lock_is_released(lake):
    with lake.deferring_commits():
        with turn_of(lake):
            add_run(lake, "locked")
        assert stored_runs(lake) == ["locked"]


def test_deferred_changes_are_committed_after_an_error(lake):
    def fail():
        with lake.deferring_commits():
            add_run(lake, "before")
            raise KeyError

    with pytest.raises(KeyError):
        fail()
    assert stored_runs(lake) == ["before"]


def test_a_change_that_cannot_be_committed_is_forgotten(lake, monkeypatch):
    def read_only(*_, **__):
        raise PermissionError

    add_run(lake, "stored")
    with monkeypatch.context() as patch:
        patch.setattr(Ledger, "_write", read_only)
        with pytest.raises(PermissionError):
            add_run(lake, "failed")
    add_run(lake, "later")
    assert stored_runs(lake) == ["later", "stored"]


def test_deleted_rows_are_purged_now_and_then(lake):
    for number in range(30):
        lake.overwrite(RUNS.name, run_row(lake, f"run {number}"))
    assert stored_runs(lake) == ["run 29"]
    assert "run 3" not in str(stored_rows(lake.root, LEDGER.name).to_pylist())
    assert len(DeltaTable(lake.path(LEDGER.name)).file_uris()) < 10


def test_maintenance_removes_every_trace_of_a_deleted_row(lake):
    lake.create([SNAPSHOTS])
    lake.write_property("note", "a secret")
    lake.write_property("note", "nothing")
    for _ in range(2):
        maintain(lake, timedelta(days=7), dry_run=False, on_progress=lambda *_: None)
        grow_older(lake.root, 8)
    folder = Path(lake.path(LEDGER.name))
    texts = [file.read_text() for file in folder.rglob("*.json")]
    texts += [pd.read_parquet(file).to_json() for file in folder.glob("*.parquet")]
    assert "secret" not in "".join(texts)
    assert anew(lake).read_property("note") == "nothing"


def test_writing_continues_after_a_restore(lake):
    add_run(lake, "kept")
    version = lake.version(LEDGER.name)
    for name in ("undone", "undone too"):
        add_run(lake, name)
    DeltaTable(lake.path(LEDGER.name)).restore(version)
    for name in ("later", "later too"):
        add_run(lake, name)
    assert stored_runs(lake) == ["kept", "later", "later too"]


def run_the_readme(opened):
    fields = {"qmgr": "sent_from", "object_name": "sent_to", "put_time": "sent_at"}
    opened.daily(
        ORDERS / "topology",
        pd.read_csv(ORDERS / "orders.csv"),
        valid_from="2026-09-14T00:00:00Z",
        time_zone="Europe/Paris",
        feed="orders",
        period="2026-09-14",
        fields=fields,
        keep_columns=["order_id", "region"],
    ).raise_if_failed()


@pytest.fixture(scope="module")
def readme_lake(spark, tmp_path_factory):
    with cw.lake(tmp_path_factory.mktemp("readme"), create=True, spark=spark) as opened:
        run_the_readme(opened)
        yield opened


def test_the_readmes_lake_has_few_tables(readme_lake):
    tables = [log.parent.name for log in Path(readme_lake.tables.root).glob("*/_delta_log")]
    published = {"traffic", "host_load", "host_shares", "findings", "verdicts"}
    published |= {"_clwl_final_counts", "_clwl_stretches"}
    assert published <= set(tables)
    assert len(set(tables) - published) <= 25, sorted(tables)


@pytest.mark.parametrize("table", ["runs", "loads"])
def test_every_reader_gets_the_same_rows(readme_lake, table):
    assert_same_everywhere(readme_lake, table)


@pytest.mark.spark
def test_a_catalogs_views_have_the_same_rows(spark, tmp_path):
    with (
        temporary_schema(spark, "ledgered", tmp_path) as schema,
        cw.lake(catalog=schema, spark=spark) as opened,
    ):
        lake = opened.tables
        lake.create([RUNS, TABLES["snapshots"]])
        for table in (RUNS, LOADS):
            lake.append(table.name, awkward_rows(table))
        anew(lake).delete(RUNS.name, "run_id", "")
        create_ledger_views(lake)
        assert lake.count(RUNS.name) == 2
        for table in (RUNS, LOADS):
            assert_same_everywhere(opened, table.name)

        anew(lake).commit_ledger(rewrites=True)
        assert spark.table(lake.sql_name(LEDGER.name)).where("cells IS NULL").isEmpty()
        assert_same_everywhere(opened, RUNS.name)


@pytest.mark.parametrize("name", ["lake", "lake [2]*"])
def test_a_script_fails_once_a_missing_table_has_appeared(tmp_path, name):
    (root := tmp_path / name).mkdir()
    query = f"SELECT count(*) FROM ({_table_scan_sql(str(root), Ledger(), 'held_messages')})"  # noqa: S608
    with duckdb.connect() as database:
        assert database.execute(query).fetchall() == [(0,)]
        create_in_folder(str(tmp_path / "new"), TABLES["held_messages"])
        (tmp_path / "new").rename(root / "_clwl_held_messages")
        with pytest.raises(duckdb.Error, match="held_messages"):
            database.execute(query).fetchall()


@pytest.mark.parametrize("history", ["routed", "loaded", "upgraded"])
def test_a_lake_that_has_lost_its_ledger_is_refused(spark, readme_lake, tmp_path, history):
    if history == "upgraded":
        folder = unpacked(OLD_LAKE, tmp_path)
        assert main(["upgrade", "--lake", str(folder)]) == 0
    else:
        folder = shutil.copytree(readme_lake.tables.root, tmp_path / "lake")
    if history == "loaded":
        shutil.rmtree(folder / "_clwl_router_memory")
    shutil.rmtree(folder / LEDGER.name)
    with cw.lake(folder, spark=spark) as opened:
        for command in (opened.upgrade, opened.route, lambda: run_the_readme(opened)):
            with pytest.raises(LakeStateError, match=LEDGER.name):
                command()
        with pytest.raises(ClwlError):
            opened.view("doubts")
    assert not (folder / LEDGER.name).exists()


@pytest.mark.parametrize("content", ["snapshots", "loads", "upgraded snapshots"])
def test_a_lake_that_was_never_routed_is_refused_without_its_ledger(spark, tmp_path, content):
    folder = tmp_path / "lake"
    fields = {"qmgr": "sent_from", "object_name": "sent_to", "put_time": "sent_at"}

    def load(opened):
        opened.load(ORDERS / "orders.csv", fields=fields, time_zone="Europe/Paris")

    if content == "upgraded snapshots":
        old = unpacked(OLD_LAKE, tmp_path / "old")
        for table in TOPOLOGY_TABLES:
            shutil.copytree(old / table, folder / table)
        shutil.copytree(old / SNAPSHOTS.name, folder / SNAPSHOTS.name)
    with cw.lake(folder, create=True, spark=spark) as opened:  # This also upgrades it.
        if content == "loads":
            load(opened)
            assert count_backlog(opened.tables) == 12
        elif content == "snapshots":
            opened.ingest(ORDERS / "topology", valid_from="2026-09-14T00:00:00Z")
    shutil.rmtree(folder / LEDGER.name)

    with cw.lake(folder, spark=spark) as opened:
        for command in (type(opened).upgrade, load, run_the_readme):
            with pytest.raises(LakeStateError, match=LEDGER.name):
                command(opened)
    assert not (folder / LEDGER.name).exists()


def test_an_empty_lake_of_an_earlier_release_is_migrated(spark, lake):
    """Otherwise its views would go on reading tables that stay empty."""
    lake.delta_tables.create(TABLES[name] for name in ("snapshots", "runs", "loads", "paths"))
    with cw.lake(lake.root, spark=spark) as opened:
        assert not opened.upgrade().value.was_current
        assert opened.tables.name_of("paths") == "paths"
    assert not lake.delta_tables.exists(RUNS.name)


def load_as_an_earlier_release(folder, table_like):
    row = table_like.to_pylist()[0] | {"content": "another file", "load_id": "another load"}
    write_deltalake(folder / "loads", pa.Table.from_pylist([row], table_like.schema), mode="append")


@pytest.mark.parametrize("has_dropped", [False, True], ids=["after copying", "after dropping"])
def test_a_killed_migration_keeps_what_an_earlier_release_then_writes(
    spark, tmp_path, monkeypatch, has_dropped
):
    folder = unpacked(OLD_LAKE, tmp_path)
    loads, runs = (stored_rows(folder, name) for name in ("loads", "runs"))

    def die(_):
        raise KeyboardInterrupt

    with cw.lake(folder, spark=spark) as opened, monkeypatch.context() as patch:
        if has_dropped:
            patch.setattr(migration, "create_ledger_views", die)
            with pytest.raises(KeyboardInterrupt):
                opened.upgrade()
            shutil.rmtree(folder / "loads", ignore_errors=True)
        else:
            with killed_before(lambda _: (folder / LEDGER.name).exists()):
                opened.upgrade()
        with pytest.raises(LakeFormatError):
            opened.table("loads")
    load_as_an_earlier_release(folder, loads)

    with cw.lake(folder, spark=spark) as opened:
        opened.upgrade()
        assert opened.table("loads").count() == len(loads) + 1
        assert opened.table("runs").count() == len(runs)
        assert_same_everywhere(opened, "runs")


def test_an_earlier_release_cannot_begin_new_logs_in_an_upgraded_lake(spark, tmp_path):
    """It would find no file loaded, and load each one again."""
    folder = unpacked(OLD_LAKE, tmp_path)
    with cw.lake(folder, spark=spark) as opened:
        opened.upgrade()
    for table in (LOADS, RUNS):
        assert not create_in_folder(str(folder / table.name), table)
        assert not (folder / table.name / "_delta_log").exists()


def test_a_migration_stops_if_an_old_table_cannot_be_dropped(spark, tmp_path, monkeypatch):
    """Its readers would get the rows of the upgrade's day forever."""

    def not_the_owner(*_):
        raise AnalysisException("permission denied")

    with cw.lake(unpacked(OLD_LAKE, tmp_path), spark=spark) as opened:
        with monkeypatch.context() as patch:
            patch.setattr(migration, "_drop", not_the_owner)
            with pytest.raises(LakeStateError, match="loads"):
                opened.upgrade()
        assert not opened.upgrade().value.was_current
