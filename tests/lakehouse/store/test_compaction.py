"""Small files become few: the same rows, whatever the table is like and whoever else writes."""

import json
import shutil
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from pathlib import Path

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from deltalake import DeltaTable, write_deltalake
from deltalake.exceptions import CommitFailedError, DeltaError
from support.lakes.aged import grow_older

from clwl_spark.errors import OtherWriterError
from clwl_spark.lakehouse.store.history import commits_after
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.maintenance import (
    Permission,
    compact,
    group_small_files,
    maintain_folder,
)
from clwl_spark.spark.machine import delete_abandoned_folders

FAR = datetime(9999, 12, 31, 23, 59, 59, 999_999, tzinfo=UTC)


@pytest.fixture
def folder(tmp_path):
    return str(tmp_path / "a table ü")


def append(folder, *rows, **how):
    """A commit and a file for each row."""
    for row in rows:
        write_deltalake(folder, pa.Table.from_pylist([row]), mode="append", **how)


def puts(*numbers):
    return [{"qmgr": f"QM{x}", "put_seq": x} for x in numbers]


def rows_of(folder):
    return sorted(DeltaTable(folder).to_pyarrow_dataset().to_table().to_pylist(), key=repr)


def planned(folder):
    table = DeltaTable(folder)
    return folder, table, group_small_files(table)


def newest_commit(folder, kind):
    file = Path(folder, "_delta_log", f"{DeltaTable(folder).version():020}.json")
    return [x[kind] for x in map(json.loads, file.read_text().splitlines()) if kind in x]


def test_a_busy_day_is_not_mixed_with_other_days(folder, monkeypatch):
    monkeypatch.setattr("clwl_spark.lakehouse.store.maintenance._BUSY_DAY_ROWS", 3)
    append(folder, *({"put_time": datetime(2026, 3, x, tzinfo=UTC)} for x in (1, 2, 2, 2, 3)))
    compact(*planned(folder))
    files = (pq.read_table(Path(folder, x["path"])) for x in newest_commit(folder, "add"))
    days = [sorted(y.day for y in x["put_time"].to_pylist()) for x in files]
    assert sorted(days) == [[1, 3], [2, 2, 2]]


def test_cells_of_every_type_stay_what_they_are(folder):
    row = {
        "text": "ü\0", "bytes": b"\xff", "at": FAR, "day": date(1, 1, 1), "sum": Decimal("1.50"),
        "list": ["a", None], "pair": {"x": 1, "y": "z"}, "counts": [("k", 1)], "yes": True,
    }  # fmt: skip
    schema = pa.Table.from_pylist([row | {"counts": None}]).schema
    schema = schema.set(7, pa.field("counts", pa.map_(pa.string(), pa.int64())))
    for cells in (row, {}, row):
        write_deltalake(folder, pa.Table.from_pylist([cells], schema), mode="append")
    compact(*planned(folder))
    (file,) = (Path(folder, x["path"]) for x in newest_commit(folder, "add"))
    assert sorted(pq.read_table(file).to_pylist(), key=repr) == sorted(
        [row, dict.fromkeys(row), row], key=repr
    )


def test_the_commit_changes_no_data_and_its_file_has_statistics(folder):
    append(folder, *puts(3, 1, 2), configuration={"delta.dataSkippingStatsColumns": "put_seq"})
    compact(*planned(folder))
    (added,), removed = newest_commit(folder, "add"), newest_commit(folder, "remove")
    assert [x["dataChange"] for x in (added, *removed)] == [False] * 4
    assert json.loads(added["stats"]) == {
        "numRecords": 3, "minValues": {"put_seq": 1}, "maxValues": {"put_seq": 3},
        "nullCount": {"put_seq": 0},
    }  # fmt: skip
    assert added["size"] == Path(folder, added["path"]).stat().st_size


def test_duckdb_looks_for_a_text_in_it_by_way_of_arrow(folder):
    append(folder, *puts(1, 2, 3))
    compact(*planned(folder))
    rows = duckdb.from_arrow(DeltaTable(folder).to_pyarrow_dataset())
    assert rows.filter("qmgr = 'QM2'").fetchall() == [("QM2", 2)]


def test_a_column_that_came_later_is_null_in_the_rows_before(folder):
    append(folder, *puts(1))
    append(folder, {"put_seq": 2, "qmgr": "QM2", "note": "new"}, schema_mode="merge")
    compact(*planned(folder))
    assert [(x["put_seq"], x["note"]) for x in rows_of(folder)] == [(1, None), (2, "new")]


def test_moments_that_spark_wrote_in_its_own_way_are_kept(folder):
    append(folder, {"at": FAR}, {"at": FAR})
    for file in Path(folder).glob("*.parquet"):
        rows = pq.read_table(file, memory_map=False)
        pq.write_table(rows, file, use_deprecated_int96_timestamps=True, store_schema=False)
    compact(*planned(folder))
    assert rows_of(folder) == [{"at": FAR}] * 2


def test_partitions_stay_apart_whatever_their_names(folder):
    for number, qmgr in enumerate(["A", "B", None, "a b%", "A", "B", None, "a b%", "C"]):
        rows = pa.table({"qmgr": pa.array([qmgr], pa.string()), "put_seq": [number]})
        write_deltalake(folder, rows, mode="append", partition_by=["qmgr"])
    before = rows_of(folder)
    compact(*planned(folder))
    assert {x["partitionValues"]["qmgr"] for x in newest_commit(folder, "add")} == {
        "A",
        "B",
        None,
        "a b%",
    }
    assert (len(DeltaTable(folder).file_uris()), rows_of(folder)) == (5, before)
    assert group_small_files(DeltaTable(folder)) == []


def respell(folder, spell):
    """Rewrite the paths of all files in the log, as another writer might have spelled them."""
    for commit in Path(folder, "_delta_log").glob("*.json"):
        actions = [json.loads(x) for x in commit.read_text().splitlines()]
        for add in (x["add"] for x in actions if "add" in x):
            add["path"] = spell(add["path"])
        commit.write_text("".join(f"{json.dumps(x)}\n" for x in actions))


@pytest.mark.parametrize("prefix", ["file://{}/", "{}/", "./", "x/../"])
def test_live_files_stay_however_the_log_spells_their_paths(tmp_path, prefix):
    append(tmp_path, *puts(1, 2))
    respell(tmp_path, lambda x: prefix.format(tmp_path) + x)
    files = set(tmp_path.glob("*.parquet"))
    (tmp_path / "orphan.parquet").touch()
    grow_older(tmp_path, 8)
    done = maintain_folder(str(tmp_path), Permission(), timedelta(days=7), dry_run=False)
    assert set(tmp_path.glob("*.parquet")) == files
    assert "not compacted" in done.note


def test_a_path_that_would_be_removed_under_another_spelling_is_not_compacted(folder):
    append(folder, *puts(1, 2))
    respell(folder, lambda x: x.replace("-", "%2D"))
    assert group_small_files(DeltaTable(folder)) == []


def test_columns_of_the_change_data_feed_are_left_out(folder):
    append(folder, *puts(1, 2))
    for file in Path(folder).glob("*.parquet"):
        rows = pq.read_table(file, memory_map=False)
        pq.write_table(rows.append_column("_change_type", [["insert"]]), file)
    compact(*planned(folder))
    (added,) = newest_commit(folder, "add")
    assert sorted(pq.read_table(Path(folder, added["path"])).to_pylist(), key=repr) == puts(1, 2)


def test_files_become_one_while_they_fit_and_large_ones_stay(folder):
    append(folder, *puts(1, 2, 3, 4, 5))
    size = max(x.stat().st_size for x in Path(folder).glob("*.parquet"))
    many = pa.table({"qmgr": [f"QM{x}" for x in range(5000)], "put_seq": range(5000)})
    write_deltalake(folder, many, mode="append")
    DeltaTable(folder).alter.set_table_properties({"delta.targetFileSize": str(2 * size)})
    assert [len(x) for x in group_small_files(DeltaTable(folder))] == [2, 2]


def test_what_was_appended_meanwhile_stays(folder):
    append(folder, *puts(1, 2))
    plan = planned(folder)
    append(folder, *puts(3))
    compact(*plan)
    assert (len(DeltaTable(folder).file_uris()), rows_of(folder)) == (2, puts(1, 2, 3))


RIVALS = {
    "a second one": lambda x: compact(*planned(x)),
    "delta-rs' own": lambda x: DeltaTable(x).optimize.compact(),
}


@pytest.mark.parametrize("rival", RIVALS.values(), ids=RIVALS)
def test_a_compaction_that_was_faster_wins_and_no_row_is_doubled(folder, rival):
    append(folder, *puts(1, 2, 3))
    plan = planned(folder)
    rival(folder)
    files = set(Path(folder).iterdir())
    with pytest.raises(OtherWriterError):
        compact(*plan)
    assert (rows_of(folder), set(Path(folder).iterdir())) == (puts(1, 2, 3), files)


def test_nor_where_it_commits_between_the_last_look_and_the_commit(folder, monkeypatch):
    append(folder, *puts(1, 2, 3))
    write, rival = DeltaTable.create_write_transaction, DeltaTable(folder)

    def after_the_rival(*given, **options):
        rival.optimize.compact()
        write(*given, **options)

    monkeypatch.setattr(DeltaTable, "create_write_transaction", after_the_rival)
    with pytest.raises(OtherWriterError):
        compact(*planned(folder))
    assert rows_of(folder) == puts(1, 2, 3)


@pytest.mark.parametrize("damage", ["gone", "cut", "another column"])
def test_a_file_that_cannot_be_taken_whole_ends_it_without_a_commit(folder, damage):
    append(folder, *puts(1, 2, 3))
    plan = planned(folder)
    file = Path(folder, plan[2][0][-1]["path"])
    if damage == "gone":
        file.unlink()
    elif damage == "cut":
        file.write_bytes(file.read_bytes()[:-20])
    else:
        pq.write_table(pa.table({"QMGR": ["QM3"], "put_seq": [3]}), file)
    with pytest.raises(DeltaError, match=file.name):
        compact(*plan)
    assert DeltaTable(folder).version() == 2


def test_a_commit_that_is_there_though_it_was_refused_keeps_its_file(folder, monkeypatch):
    """NFS may answer so where it has repeated a request."""
    commit = DeltaTable.create_write_transaction

    def refused(*given, **options):
        commit(*given, **options)
        raise CommitFailedError("the version is there already")

    append(folder, *puts(1, 2, 3))
    monkeypatch.setattr(DeltaTable, "create_write_transaction", refused)
    compact(*planned(folder))
    assert (len(DeltaTable(folder).file_uris()), rows_of(folder)) == (1, puts(1, 2, 3))


def test_one_that_is_killed_changes_no_row_and_what_it_leaves_goes(tmp_path, monkeypatch):
    """A copy of the disk, made while the new file is brought, is what a kill leaves."""

    def as_if_killed(*files):
        monkeypatch.undo()
        shutil.copyfile(*files)
        shutil.copytree(alive, killed)

    def orphans():
        return maintain_folder(folder, Permission(), timedelta(days=7), dry_run=False).orphans

    alive, killed = tmp_path / "alive", tmp_path / "killed"
    append(alive / "table", *puts(1, 2, 3))
    monkeypatch.setattr("tempfile.tempdir", str(alive))
    monkeypatch.setattr(shutil, "copyfile", as_if_killed)
    compact(*planned(str(alive / "table")))
    folder = str(killed / "table")
    (unfinished,), (scratch,) = Path(folder).glob(".part-*"), killed.glob("clwl-*")
    assert (orphans(), unfinished.exists()) == (0, True)
    grow_older(killed, 8)
    assert (orphans(), unfinished.exists()) == (1, False)
    assert (len(DeltaTable(folder).file_uris()), rows_of(folder)) == (1, puts(1, 2, 3))
    monkeypatch.setattr("tempfile.tempdir", str(killed))
    delete_abandoned_folders()
    assert not scratch.exists()


@pytest.mark.full
@pytest.mark.spark
def test_spark_reads_the_same_rows_and_takes_the_commit_for_one_that_brings_none(
    spark, tmp_path, monkeypatch
):
    folder = str(tmp_path / "messages")
    append(folder, *puts(1, 2, 3))
    compact(*planned(folder))
    rows = spark.read.format("delta").load(folder).orderBy("put_seq").collect()
    assert [x.asDict() for x in rows] == puts(1, 2, 3)
    monkeypatch.setattr(Lake, "uses_delta_rs", False)
    (commit,) = commits_after(Lake(spark, str(tmp_path)), "messages", 2)
    assert (commit.changes_rows, commit.new_rows) == (False, 0)
