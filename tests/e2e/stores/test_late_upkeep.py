"""Commits of upkeep and of upgrades whose time is up are sent again, as those of rows are."""

import re
from dataclasses import replace
from datetime import timedelta

import pyarrow as pa
import pytest
from support.platforms.object_stores import BUCKET
from support.platforms.store_faults import Fault

from clwl_spark.errors import StorageError
from clwl_spark.lakehouse.store import maintenance
from clwl_spark.lakehouse.store.creation import create_in_folder, declared_properties, delta_table
from clwl_spark.lakehouse.store.local_writes import add_columns, append_rows, renew_checks
from clwl_spark.lakehouse.store.maintenance import Permission, maintain_folder
from clwl_spark.lakehouse.store.protocol import arrow_dataset, open_table
from clwl_spark.spark.filesystem import access
from clwl_spark.spark.filesystem.access import Storage
from clwl_spark.spark.filesystem.files import delete_folder
from clwl_spark.tables import SNAPSHOTS

pytestmark = [pytest.mark.full, pytest.mark.slow]

NEVER = 3600


@pytest.fixture
def folder(proxy, tmp_path):
    """Of a table in the store."""
    access.use_storage(Storage(timeout_seconds=1, retries=5))
    found = f"s3://{BUCKET}/{tmp_path.name}/snapshots"
    yield found
    proxy.faults.clear()
    access.use_storage(Storage())  # On a busy machine, the deletion takes more than a second.
    delete_folder(found)


def late_commits(proxy, seconds, times=1, kind="slow"):
    def is_commit(request):
        return request.method == "PUT" and bool(re.search(r"/\d{20}\.json$", request.path))

    proxy.faults.append(Fault(is_commit, kind, times, seconds=seconds))
    return proxy.faults[-1]


def three_files(folder):
    create_in_folder(folder, SNAPSHOTS)
    schema = SNAPSHOTS.arrow(SNAPSHOTS.names)
    for name in "ABC":
        append_rows(folder, SNAPSHOTS, pa.Table.from_pylist([{"snapshot_id": name}], schema))


@pytest.mark.parametrize(("kind", "seconds"), [("slow", 1.1), ("lost", 0)])
def test_compaction_is_done_and_doubles_no_row(folder, proxy, kind, seconds):
    three_files(folder)
    fault = late_commits(proxy, seconds, kind=kind)
    done = maintain_folder(folder, Permission(), timedelta(days=7), dry_run=False)
    table = delta_table(folder)
    assert (fault.met, done.files_after, len(table.file_uris())) == (1, 1, 1)
    assert sorted(arrow_dataset(table).to_table()["snapshot_id"].to_pylist()) == ["A", "B", "C"]


def test_compaction_that_is_always_late_ends_with_a_sentence_about_the_store(folder, proxy):
    three_files(folder)
    access.use_storage(Storage(timeout_seconds=1, retries=1))
    fault = late_commits(proxy, NEVER, times=10)
    with pytest.raises(StorageError, match="timed out"):
        maintain_folder(folder, Permission(), timedelta(days=7), dry_run=False)
    assert fault.met == 2


@pytest.mark.parametrize(("kind", "files"), [("lost", 1), ("refused", 3)])
def test_compaction_in_passing_ends_no_run_and_keeps_each_row_once(
    folder, proxy, monkeypatch, kind, files
):
    monkeypatch.setattr(maintenance, "_AT_A_TIME", 3)
    three_files(folder)
    access.use_storage(Storage(timeout_seconds=5, retries=1))
    late_commits(proxy, 0, times=10, kind=kind)
    maintenance.compact_in_passing(folder)
    assert len(open_table(folder).file_uris()) == files
    proxy.faults.clear()
    maintenance.compact_in_passing(folder)
    table = delta_table(folder)
    assert (table.version(), len(table.file_uris())) == (4, 1)
    assert sorted(arrow_dataset(table).to_table()["snapshot_id"].to_pylist()) == ["A", "B", "C"]


def test_columns_are_added_once(folder, proxy):
    create_in_folder(folder, replace(SNAPSHOTS, columns=SNAPSHOTS.columns[:5]))
    fault = late_commits(proxy, 1.1)
    assert add_columns(folder, SNAPSHOTS)
    table = delta_table(folder)
    assert (fault.met, table.version()) == (1, 1)
    assert [x.name for x in table.schema().fields] == list(SNAPSHOTS.names)


def test_a_check_that_is_renewed_is_not_lost_on_the_way(folder, proxy):
    older = [replace(x, check="status = 'VALID'") if x.check else x for x in SNAPSHOTS.columns]
    create_in_folder(folder, replace(SNAPSHOTS, columns=tuple(older)))
    fault = late_commits(proxy, NEVER)
    assert renew_checks(folder, SNAPSHOTS)
    found = delta_table(folder).metadata().configuration
    assert (fault.met, found.keys()) == (1, declared_properties(SNAPSHOTS).keys())
    assert "QUARANTINED" in found["delta.constraints.status_in_range"]
