"""A table's log is read and listed no more than it has to be, and does not grow for ever."""

from pathlib import Path

import pytest
from aged import grow_older
from deltalake import DeltaTable

from clwl_spark.delta.commits import mark_transaction
from clwl_spark.delta.creation import create_in_folder
from clwl_spark.delta.protocol import as_of, opened
from clwl_spark.tables import SNAPSHOTS


@pytest.fixture
def folder(tmp_path):
    """Of a table at version 1."""
    create_in_folder(str(tmp_path), SNAPSHOTS)
    mark_transaction(str(tmp_path), "test", 1)
    return str(tmp_path)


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


def test_the_newest_version_is_not_read_again_for_its_number(folder):
    assert as_of(folder, 1, id) == id(opened(folder))
    assert [as_of(folder, x, DeltaTable.version) for x in (0, 1, None, 2)] == [0, 1, 1, None]


def test_a_writer_that_goes_on_with_the_object_changes_no_answer(folder):
    shared = opened(folder)

    def beside_a_writer(table):
        if table is shared:
            table.alter.set_table_description("written")
        return table.version()

    assert as_of(folder, 1, beside_a_writer) == 1
    assert shared.version() == 2
