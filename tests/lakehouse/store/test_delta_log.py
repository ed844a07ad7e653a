"""A table's log is read and listed no more than it has to be, and does not grow for ever."""

import json
from datetime import timedelta
from pathlib import Path

import pyarrow as pa
import pytest
from deltalake import DeltaTable, write_deltalake
from support.lakes.aged import grow_older

from clwl_spark.lakehouse.store import creation
from clwl_spark.lakehouse.store.commits import mark_transaction
from clwl_spark.lakehouse.store.creation import create_in_folder
from clwl_spark.lakehouse.store.delta_log import (
    classify_actions,
    classify_history_row,
    transactions_of_files,
)
from clwl_spark.lakehouse.store.maintenance import Permission, maintain_folder
from clwl_spark.lakehouse.store.protocol import (
    arrow_dataset,
    newest_transaction,
    open_table,
    query_version,
    unreadable_features,
)
from clwl_spark.lakehouse.store.retention import (
    FILE_RETENTION,
    FOREVER,
    LOG_CLEANUP,
    TRANSACTION_RETENTION,
    effective_retention,
)
from clwl_spark.tables import SNAPSHOTS


@pytest.fixture
def folder(tmp_path):
    """Of a table at version 1."""
    create_in_folder(str(tmp_path), SNAPSHOTS)
    mark_transaction(str(tmp_path), "test", 1)
    return str(tmp_path)


@pytest.mark.full
def test_expired_commits_go_with_the_next_checkpoint(folder):
    first = Path(folder, "_delta_log", f"{0:020}.json")
    DeltaTable(folder).create_checkpoint()
    grow_older(folder, 31)
    for version in range(2, 99):
        mark_transaction(folder, "test", version)
    assert first.exists()
    mark_transaction(folder, "test", 99)
    assert first.with_name(f"{99:020}.checkpoint.parquet").exists()
    assert not first.exists()


def test_maintenance_keeps_a_log_whose_cleanup_is_disabled(folder):
    table = DeltaTable(folder)
    table.alter.set_table_properties({LOG_CLEANUP: "false"})
    table.create_checkpoint()
    grow_older(folder, 40)
    done = maintain_folder(folder, Permission(), timedelta(days=7), dry_run=False)
    assert (done.log_files_deleted, done.note) == (0, "")
    assert DeltaTable(folder, version=0).version() == 0


@pytest.mark.parametrize(
    ("interval", "days"),
    [
        ("interval 0 hours", 3),
        ("1 WEEK 48 hours", 9),
        ("interval 1 month 2 days", FOREVER.days),
        (f"{10**14} weeks", FOREVER.days),
        ("", FOREVER.days),
    ],
)
def test_files_stay_for_the_longer_of_keep_and_the_property(interval, days):
    assert effective_retention({FILE_RETENTION: interval}, timedelta(days=3)).files.days == days


def test_a_table_in_a_store_is_not_created_again_after_log_cleanup(folder, monkeypatch):
    first = Path(folder, "_delta_log", f"{0:020}.json")
    DeltaTable(folder).create_checkpoint()
    first.unlink()
    monkeypatch.setattr(creation, "is_store", lambda _: True)
    assert not create_in_folder(folder, SNAPSHOTS)
    assert not first.exists()


def test_a_transaction_is_found_in_the_log_after_it_has_expired(folder):
    DeltaTable(folder).alter.set_table_properties({TRANSACTION_RETENTION: "interval 1 days"})
    grow_older(folder, 2)
    assert DeltaTable(folder).transaction_version("test") is None
    assert newest_transaction(folder, open_table(folder), "test") == 1


def test_a_log_compaction_file_is_not_a_commit(folder):
    actions = [{"txn": {"appId": "test", "version": 1}}, {"add": {"path": "of another batch"}}]
    compacted = Path(folder, "_delta_log", f"{0:020}.{1:020}.compacted.json")
    compacted.write_text("\n".join(map(json.dumps, actions)))
    assert transactions_of_files(folder, "test") == {}


@pytest.mark.parametrize(
    ("operation", "mode", "is_append"),
    [
        ("WRITE", "Append", True),
        ("STREAMING UPDATE", None, True),
        ("WRITE", "Overwrite", False),
        ("RESTORE", None, False),
        ("CLONE", None, False),
        ("SOMETHING NEW", None, False),
        (None, None, False),
    ],
)
def test_log_and_history_agree_on_a_commit_that_only_adds_files(operation, mode, is_append):
    info = {"operation": operation, "operationParameters": {"mode": mode}}
    commit = classify_actions([{"commitInfo": info}, {"add": {"dataChange": True}}])
    assert commit == classify_history_row(info)
    assert (commit.is_append, commit.hides_rows) == (is_append, not is_append)


@pytest.mark.parametrize("feature", ["vacuumProtocolCheck", "v2Checkpoint"])
def test_features_that_change_no_row_need_no_spark(tmp_path, feature):
    folder, rows = tmp_path / "a table", [{"part": "a b", "x": 1}, {"part": None, "x": 2}]
    write_deltalake(folder, pa.Table.from_pylist(rows), partition_by=["part"])
    protocol = {"minReaderVersion": 3, "minWriterVersion": 7}
    protocol |= {"readerFeatures": [feature], "writerFeatures": [feature]}
    (folder / "_delta_log" / f"{1:020}.json").write_text(json.dumps({"protocol": protocol}))
    table = DeltaTable(folder)
    assert unreadable_features(table) == []
    assert arrow_dataset(table).to_table().sort_by("x").to_pylist() == rows


def test_the_newest_version_is_not_read_again_for_its_number(folder):
    assert query_version(folder, 1, id) == id(open_table(folder))
    assert [query_version(folder, x, DeltaTable.version) for x in (0, 1, None, 2)] == [
        0,
        1,
        1,
        None,
    ]


def test_a_writer_that_goes_on_with_the_object_changes_no_answer(folder):
    shared = open_table(folder)

    def beside_a_writer(table):
        if table is shared:
            table.alter.set_table_description("written")
        return table.version()

    assert query_version(folder, 1, beside_a_writer) == 1
    assert shared.version() == 2
