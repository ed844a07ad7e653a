"""Only the files that were appended to a catalog's table are read."""

import pytest
from support.platforms.spark_jobs import audited, temporary_schema

from clwl_spark.lakehouse.load.source_tables.appended_rows import CatalogTable

pytestmark = [pytest.mark.full, pytest.mark.spark]

TABLE = "landing.puts"
SENDERS = ("007", "A/B %")


@pytest.fixture(autouse=True)
def _schema(spark, tmp_path):
    with temporary_schema(spark, "landing", tmp_path / "a schema"):
        yield


def create(spark, layout=""):
    spark.sql(f"CREATE TABLE {TABLE} (qmgr string, put_seq int) USING delta {layout}")
    append(spark, 1)


def append(spark, number):
    rows = ", ".join(f"('{sender}', {number})" for sender in SENDERS)
    spark.sql(f"INSERT INTO {TABLE} VALUES {rows}")  # noqa: S608


def assert_appended(spark, *numbers):
    source = CatalogTable.open(spark, TABLE)
    rows = source.written_rows(source.history(1)).collect()
    assert sorted(rows) == [(sender, number) for sender in SENDERS for number in numbers]


def damage(files):
    assert files
    for file in files:
        file.write_text("Reading this file would fail.")


@pytest.mark.parametrize(
    "layout", [pytest.param("", marks=pytest.mark.core), "PARTITIONED BY (qmgr)"]
)
def test_reading_appended_rows_does_not_open_the_loaded_files(spark, tmp_path, layout):
    create(spark, layout)
    damage(list(tmp_path.rglob("*.parquet")))
    append(spark, 2)
    assert_appended(spark, 2)


def test_a_compaction_between_appends_adds_no_rows_and_is_not_read(spark, tmp_path):
    create(spark)
    append(spark, 2)
    before = set(tmp_path.rglob("*.parquet"))
    spark.sql(f"OPTIMIZE {TABLE}")
    damage(set(tmp_path.rglob("*.parquet")) - before)
    append(spark, 3)
    assert_appended(spark, 2, 3)


def test_appends_from_before_the_change_feed_are_not_lost(spark):
    create(spark)
    append(spark, 2)
    spark.sql(f"ALTER TABLE {TABLE} SET TBLPROPERTIES (delta.enableChangeDataFeed = true)")
    append(spark, 3)
    with audited(spark):
        assert_appended(spark, 2, 3)
