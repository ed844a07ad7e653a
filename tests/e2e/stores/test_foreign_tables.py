"""clwl changes none of the user's tables in an object store."""

import pyarrow as pa
import pytest
from deltalake import write_deltalake
from support.platforms.object_stores import BUCKET

from clwl_spark.cli import main
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.ownership import ForeignTableError
from clwl_spark.spark.filesystem import access
from clwl_spark.spark.filesystem.files import delete_folder, list_files, list_folders, write_new
from clwl_spark.tables import QUEUES, SNAPSHOTS

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture
def place(proxy, tmp_path):
    assert proxy.endpoint
    place = f"s3://{BUCKET}/{tmp_path.name}/mq"
    yield place
    delete_folder(place)


def test_no_lake_is_begun_next_to_the_users_delta_table(place):
    folder = f"{place}/queues"
    rows = pa.table({"qmgr": ["QM1"]})
    write_deltalake(folder, rows, storage_options=access.delta_options(folder))
    assert main(["init", f"--lake={place}"]) == 2
    assert list_folders(place) == [folder]
    assert len(list_files(f"{folder}/_delta_log")) == 1


def test_no_table_is_created_over_the_users_files(spark, place):
    lake = Lake(spark, place)
    lake.create([SNAPSHOTS])
    write_new(f"{place}/queues/monday.parquet", "PAR1")
    with pytest.raises(ForeignTableError):
        lake.create([QUEUES])
    assert list_folders(f"{place}/queues") == []
