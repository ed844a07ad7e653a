"""Small tables read without Spark: the rows are those that Spark reads."""

from datetime import UTC, datetime

import pyarrow as pa
import pyarrow.compute as pc
import pytest
from deltalake import write_deltalake
from pyspark.sql import functions as F
from support.lakes.damaged_lakes import copied
from support.lakes.templates import lake_with
from support.random_cases.worlds import frame

from clwl_spark.errors import MissingColumnsError, MissingLakeError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.local_reads import open_dataset
from clwl_spark.tables import SNAPSHOTS, TABLES

pytestmark = pytest.mark.full

NAME = "snapshots"
WANTED = SNAPSHOTS.arrow(SNAPSHOTS.names)
TYPES = [(x.name, x.type) for x in SNAPSHOTS.columns]
ROWS = [
    {"snapshot_id": "S1", "valid_from": datetime(2024, 5, 6, 12, tzinfo=UTC), "status": "VALID"},
    {"snapshot_id": "S2", "valid_from": datetime(2024, 5, 6, 13, 30, 0, 250_000, tzinfo=UTC)},
    {"snapshot_id": "S3", "status": "QUARANTINED"},
]


@pytest.fixture(scope="module")
def made(spark, tmp_path_factory):
    """A lake with three snapshots, in two files."""
    found = lake_with(spark, tmp_path_factory.mktemp("made") / "lake", [NAME])
    found.append(NAME, frame(spark, NAME, ROWS[:2]).repartition(1))
    found.append(NAME, frame(spark, NAME, ROWS[2:]).repartition(1))
    return found


@pytest.fixture
def lake(made, tmp_path):
    """A copy of it."""
    return copied(made, tmp_path / "lake")


def same(lake, column="", values=()):
    """Rows of `read`, which are those that Spark reads."""
    names = TABLES[NAME].names
    few = lake.read_or_empty(NAME, column, values).select(*names)
    expected = lake.spark.sql(f"SELECT * FROM {lake.sql_name(NAME)}")  # noqa: S608  (our table)
    expected = expected.where(F.col(column).isin(list(values))) if column else expected
    assert few.dtypes == TYPES
    found = sorted(map(tuple, few.collect()), key=repr)
    assert found == sorted(map(tuple, expected.select(*names).collect()), key=repr)
    return found


def test_a_table_that_is_not_there_has_no_rows_or_is_missed(spark, tmp_path):
    lake = Lake(spark, str(tmp_path))
    assert lake.read_or_empty(NAME).dtypes == TYPES
    assert lake.read_or_empty(NAME).isEmpty()
    assert lake.few_in_memory(NAME).num_rows == 0
    for read in (lake.read, lake.expect):
        with pytest.raises(MissingLakeError):
            read(NAME)


@pytest.mark.spark
def test_deleted_rows_stay_deleted_where_spark_only_marks_them(spark, lake):
    """Deletion vectors: the file still has the row."""
    table = lake.sql_name(NAME)
    spark.sql(f"ALTER TABLE {table} SET TBLPROPERTIES ('delta.enableDeletionVectors' = true)")
    spark.sql(f"DELETE FROM {table} WHERE snapshot_id = 'S1'")  # noqa: S608  (the test's table)
    assert [row[0] for row in same(lake)] == ["S2", "S3"]
    assert same(lake, "snapshot_id", ["S1"]) == []


def test_a_table_that_lacks_a_column_is_refused(spark, tmp_path):
    lake = Lake(spark, str(tmp_path))
    write_deltalake(lake.path(NAME), pa.Table.from_pylist(ROWS, WANTED).drop_columns("status"))
    with pytest.raises(MissingColumnsError):
        lake.read_or_empty(NAME)


def test_more_rows_than_few_are_left_to_spark(spark, tmp_path):
    lake = lake_with(spark, tmp_path / "lake", [NAME])
    rows = [{"snapshot_id": f"S{n}"} for n in range(300)]
    lake.append(NAME, frame(spark, NAME, rows).repartition(1))
    assert lake.few_in_memory(NAME, most=300).num_rows == 300
    assert lake.few_in_memory(NAME, most=299) is None
    assert lake.few_in_memory(NAME, "snapshot_id", ["S1"], 2).num_rows == 1
    many = [f"S{n}" for n in range(100, 5_000)]
    assert lake.in_memory(NAME, "snapshot_id", many, names=["snapshot_id"]).num_rows == 200
    assert lake.read(NAME, "snapshot_id", many).count() == 200


@pytest.mark.quick
def test_a_column_that_a_table_may_lack_is_null(tmp_path):
    rows = pa.table({"qmgr": ["QM1"], "channel": ["TO.QM2"]})
    write_deltalake(tmp_path / "t", rows)
    wanted = pa.schema([*rows.schema, pa.field("backlog", pa.int64())])
    assert open_dataset(str(tmp_path / "t"), wanted) is None
    found = open_dataset(str(tmp_path / "t"), wanted, optional={"backlog"})
    only = pc.field("qmgr") == "QM1"
    assert found.to_table(["backlog", "qmgr"], filter=only).to_pylist() == [
        {"backlog": None, "qmgr": "QM1"}
    ]


@pytest.mark.quick
@pytest.mark.parametrize("folder", ["hdfs://host/lake/snapshots", "file:/lake/snapshots"])
def test_other_places_are_left_to_spark(folder):
    assert open_dataset(folder, WANTED) is None


@pytest.mark.quick
def test_a_folder_that_is_no_delta_table_is_left_to_spark(tmp_path):
    (tmp_path / "_delta_log").mkdir()
    assert open_dataset(str(tmp_path), WANTED) is None
    (tmp_path / "_delta_log" / f"{0:020}.json").write_text("{}\n")
    assert open_dataset(str(tmp_path), WANTED) is None


@pytest.fixture
def large_tables(monkeypatch):
    """Small tables are searched in memory, so treat every table as large."""
    monkeypatch.setattr("clwl_spark.lakehouse.store.protocol.SMALL_FILES", 0)
