"""Maintenance deletes the files in an object store that no version of a table needs."""

from datetime import timedelta

import pyarrow as pa
import pytest
from deltalake import write_deltalake
from support.lakes.lake_rows import rows_of
from support.platforms.object_stores import BUCKET

from clwl_spark.lakehouse.store.maintenance import Permission, maintain_folder
from clwl_spark.spark.filesystem import access
from clwl_spark.spark.filesystem.files import delete_folder, list_files, write_new

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture
def place(proxy, tmp_path):
    """A folder in the store."""
    assert proxy.endpoint
    place = f"s3://{BUCKET}/{tmp_path.name}/lake"
    yield place
    delete_folder(place)


def test_files_that_no_version_needs_are_deleted_there(place):
    folder = f"{place}/table"
    for number in (1, 2):
        rows = pa.table({"number": [number]})
        write_deltalake(
            folder, rows, mode="overwrite", storage_options=access.delta_options(folder)
        )
    write_new(f"{folder}/part-of-a-killed-writer.parquet", "PAR1")
    assert not maintain_folder(folder, Permission(), timedelta(hours=1), dry_run=False).bytes_freed
    planned = maintain_folder(folder, Permission(), timedelta(0), dry_run=True)
    assert len(list_files(folder)) == 3
    assert maintain_folder(folder, Permission(), timedelta(0), dry_run=False) == planned
    assert (planned.files_deleted, planned.orphans, len(list_files(folder))) == (2, 1, 1)
    assert rows_of(place, "table") == {"{'number': 2}": 1}
