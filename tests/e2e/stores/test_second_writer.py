"""A step looks at each log once, and still never acts on less than another writer has committed."""

from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context

import pyarrow as pa
import pytest
from deltalake import CommitProperties, write_deltalake
from deltalake import Transaction as DeltaTransaction
from support.lakes.turns import turn_of
from support.platforms.object_stores import BUCKET

from clwl_spark.errors import OtherWriterError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.protocol import Transaction
from clwl_spark.routing.plans.plan_maker import check_unchanged, read_versions
from clwl_spark.spark.filesystem.access import delta_options
from clwl_spark.spark.filesystem.files import delete_folder
from clwl_spark.tables import PATHS, SNAPSHOTS
from clwl_spark.tables.published import FINAL_COUNTS

pytestmark = pytest.mark.full

WATCHED = PATHS.name
OTHER = FINAL_COUNTS.name


@pytest.fixture
def lake(spark, proxy, tmp_path):
    proxy.seen.clear()
    lake = Lake(spark, f"s3://{BUCKET}/{tmp_path.name}")
    lake.create([PATHS, FINAL_COUNTS, SNAPSHOTS])
    append(lake, WATCHED, 1)
    yield lake
    delete_folder(lake.root)


def row(lake, table, number):
    return pa.Table.from_pylist([{"path_id": number}], lake.arrow_schema(table))


def append(lake, table, number, transaction=None):
    lake.append(table, row(lake, table, number), transaction)


def write_elsewhere(lake, table, rows, **options):
    """Commit as another process would, unnoticed by this one's caches."""
    folder = lake.path(table)
    write_deltalake(folder, rows, mode="append", storage_options=delta_options(folder), **options)


def append_elsewhere(lake, table, number, **options):
    write_elsewhere(lake, table, row(lake, table, number), **options)


def numbers(lake, table=WATCHED):
    return sorted(lake.in_memory(table)["path_id"].to_pylist())


def test_repeated_reads_of_present_and_absent_tables_send_no_request(lake, proxy):
    def read():
        return numbers(lake), lake.version(WATCHED), lake.exists("hops"), lake.count("hops")

    with lake.remembering_looks():
        first = read()
        proxy.seen.clear()
        assert read() == first == ([1], 1, False, 0)
        assert not proxy.seen


def test_reads_outside_the_step_see_a_commit_at_once(lake):
    with lake.remembering_looks(), ThreadPoolExecutor(1) as other_thread:
        assert numbers(lake) == [1]
        append_elsewhere(lake, WATCHED, 2)
        assert other_thread.submit(numbers, lake).result() == [1, 2]
        assert numbers(lake) == [1, 2]
        outliving = copy_context()
    append_elsewhere(lake, WATCHED, 3)
    assert outliving.run(numbers, lake) == [1, 2, 3]
    append_elsewhere(lake, WATCHED, 4)
    assert numbers(lake) == [1, 2, 3, 4]


def take_the_lock(lake):
    with turn_of(lake):
        pass


def find_a_later_commit(lake):
    append_elsewhere(lake, OTHER, 1)
    assert numbers(lake, OTHER) == [1]


@pytest.mark.parametrize(
    "action", [lambda lake: append(lake, OTHER, 1), take_the_lock, find_a_later_commit]
)
def test_step_sees_commits_and_new_tables_after(lake, action):
    with lake.remembering_looks():
        assert (numbers(lake), lake.exists("new")) == ([1], False)
        append_elsewhere(lake, WATCHED, 2)
        write_elsewhere(lake, "new", row(lake, WATCHED, 1))
        assert numbers(lake) == [1]
        action(lake)
        assert (numbers(lake), lake.exists("new")) == ([1, 2], True)


def test_write_keeps_the_other_writers_rows_and_transactions(lake):
    with lake.remembering_looks():
        assert numbers(lake) == [1]
        once = CommitProperties(app_transactions=[DeltaTransaction("load", 1)])
        append_elsewhere(lake, WATCHED, 2, commit_properties=once)
        append(lake, WATCHED, 2, Transaction("load", 1))
        assert numbers(lake) == [1, 2]
        append_elsewhere(lake, WATCHED, 3)
        append(lake, WATCHED, 4)
        assert numbers(lake) == [1, 2, 3, 4]


def test_plans_are_not_stored_if_their_snapshot_was_written_within_the_step(lake):
    head = ["new" if name == "snapshot_id" else None for name in SNAPSHOTS.names]
    with lake.remembering_looks():
        versions = read_versions(lake, ["new"])
        write_elsewhere(lake, SNAPSHOTS.name, lake.arrow_rows(SNAPSHOTS.name, [head]))
        with pytest.raises(OtherWriterError):
            check_unchanged(lake, versions)
