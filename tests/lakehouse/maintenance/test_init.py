"""`clwl init`: every table, empty; and what others then append to `messages`."""

import json
from datetime import UTC, datetime

import duckdb
import polars as pl
import pyarrow as pa
import pytest
from deltalake import DeltaTable, write_deltalake

from clwl_spark.cli import main
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.definitions import all_views
from clwl_spark.tables import DELTA_TABLES, MAIN_TABLES, MESSAGES, QUEUES, TABLES

pytestmark = pytest.mark.full

AT = datetime(2026, 9, 14, 6, tzinfo=UTC)
ROW = {"qmgr": "QM1", "put_seq": 1, "put_time": AT, "object_name": "ORDERS"}
MERGED = {"mode": "append", "schema_mode": "merge"}
"""delta-rs takes a table without all columns only if it may merge schemas."""


def document(capsys, words):
    assert main([*words, "--json"]) == 0
    return json.loads(capsys.readouterr().out)


@pytest.fixture
def lake(spark, tmp_path):
    made = Lake(spark, str(tmp_path / "lake"))
    made.create([MESSAGES])
    return made


def by_pyspark(lake):
    types = "qmgr string, put_seq bigint, put_time timestamp, object_name string"
    frame = lake.spark.createDataFrame([tuple(ROW.values())], types)
    frame.write.format("delta").mode("append").save(lake.path("messages"))


def by_delta_rs(lake):
    write_deltalake(lake.path("messages"), pa.Table.from_pylist([ROW]), **MERGED)


def by_duckdb(lake):
    sql = "SELECT 'QM1' qmgr, 1::BIGINT put_seq, $1::TIMESTAMPTZ put_time, 'ORDERS' object_name"
    with duckdb.connect() as connection:
        rows = connection.sql(sql, params=[AT]).to_arrow_table()
    write_deltalake(lake.path("messages"), rows, **MERGED)


def by_polars(lake):
    options = {"schema_mode": "merge"}
    pl.DataFrame([ROW]).write_delta(
        lake.path("messages"), mode="append", delta_write_options=options
    )


def described(folder):
    table = DeltaTable(folder)
    metadata = table.metadata()
    return table.schema().to_json(), metadata.id, metadata.description, metadata.configuration


@pytest.mark.slow
@pytest.mark.parametrize("append", [by_delta_rs, by_duckdb, by_polars])
def test_messages_can_be_appended_with_only_the_four_required_columns(lake, append):
    check_appended(lake, append)


@pytest.mark.spark
def test_pyspark_can_append_messages_with_only_the_four_required_columns(lake):
    check_appended(lake, by_pyspark)


def check_appended(lake, append):
    before = described(lake.path("messages"))
    append(lake)
    append(lake)
    assert described(lake.path("messages")) == before
    (one, other) = lake.rows("messages")
    assert one == other == dict.fromkeys(MESSAGES.names) | ROW


def test_init_makes_the_main_tables_with_constraints_and_comments(capsys, spark, tmp_path):
    folder = tmp_path / "a lake, made"
    told = document(capsys, ["init", "--lake", str(folder)])
    assert (told["made"], told["there"], told["added_columns"]) == (
        [x.name for x in MAIN_TABLES],
        [],
        {},
    )
    assert told["engine"] == "embedded"
    lake = Lake(spark, str(folder))
    assert [name for name in TABLES if lake.count(name)] == ["lake_properties", "_clwl_ledger"]
    assert DeltaTable(folder / "queues").metadata().description == QUEUES.comment
    fields = DeltaTable(folder / "queues").schema().fields
    assert {x.name: x.metadata.get("comment") for x in fields} == {
        x.name: x.comment for x in QUEUES.columns
    }
    assert "delta.constraints.clwlrank_in_range" in (
        DeltaTable(folder / "queues").metadata().configuration
    )


@pytest.mark.slow
def test_existing_tables_keep_their_rows_and_get_the_optional_columns(capsys, lake):
    by_delta_rs(lake)
    optional = next(x for x in TABLES["snapshots"].columns if x.optional)
    older = [x for x in TABLES["snapshots"].columns if x.name != optional.name]
    types = {"string": pa.string(), "timestamp": pa.timestamp("us", "UTC"), "boolean": pa.bool_()}
    fields = [pa.field(x.name, types[x.type], not x.required) for x in older]
    write_deltalake(lake.path("snapshots"), pa.schema(fields).empty_table())
    told = document(capsys, ["init", "--lake", lake.root])
    assert told["there"] == ["snapshots", "messages"]
    assert told["added_columns"] == {"snapshots": [optional.name]}
    assert len(lake.rows("messages")) == 1
    again = document(capsys, ["init", "--lake", lake.root])
    assert (again["made"], again["added_columns"]) == ([], {})
    assert main(["init", "--lake", lake.root]) == 0
    assert f"Created 0 tables in {lake.root}; {len(MAIN_TABLES)} already" in capsys.readouterr().out


def test_ddl_is_printed_as_json_and_needs_a_named_lake(capsys):
    told = document(capsys, ["ddl", "--catalog", "a.b"])
    assert told["ddl"].keys() == {table.name for table in DELTA_TABLES}
    assert told["schema"] == "CREATE SCHEMA IF NOT EXISTS `a`.`b`"
    assert told["views"].keys() >= {*all_views(), "runs", "loads"}
    assert main(["ddl"]) == 2
    assert "no lake specified" in capsys.readouterr().err


def test_tags_are_quoted_and_allowed_only_for_catalogs(capsys):
    assert main(["ddl", "--catalog", "main.mq", "--tag", "owner=it's=ours", "--tag", "mq"]) == 0
    tagged = "ALTER TABLE `main`.`mq`.`outcomes` SET TAGS ('owner' = 'it\\'s=ours', 'mq' = '');"
    assert tagged in capsys.readouterr().out
    assert main(["ddl", "--lake", "lake", "--tag", "owner=us"]) == 2
