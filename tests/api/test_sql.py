"""`lake.sql`, and frames that outlive their lake object."""

import gc
from datetime import date

import pandas as pd
import pytest

import clwl_spark as cw
from clwl_spark.errors import MissingLakeError, UsageError
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import HOP_ENDINGS

pytestmark = pytest.mark.core

ODD_NAME = "x' OR '1'='1 {a} :b ?"


def load(lake, *names, day=14):
    numbers = [day * 10 + number for number in range(len(names))]
    puts = {"qmgr": "QM1", "put_seq": numbers, "put_time": f"2026-09-{day}T08:00:00Z"}
    lake.load_frame(pd.DataFrame({**puts, "object_name": "Q", "application": names}))


@pytest.mark.full
@pytest.mark.spark
def test_parameters_are_bound_on_spark_with_deltas_parser(spark, tmp_path):
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True)
    query = "SELECT :name, count(*) FROM messages"
    assert tuple(lake.sql(query, {"name": ODD_NAME}).first()) == (ODD_NAME, 0)


def test_queries_find_the_lakes_names_and_leave_the_session_alone(spark, tmp_path):
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True)
    load(lake, "till", "till", ODD_NAME)
    spark.range(7).createOrReplaceTempView("puts")
    spark.range(2).createOrReplaceTempView("mine")
    cases = [
        ("select count(*) from PUTS; -- all of them", None, 3),
        ("SELECT count(*) FROM messages WHERE application = :name", {"name": ODD_NAME}, 1),
        ("SELECT count(*) FROM messages WHERE application = ? AND put_seq > ?", ("till", 140), 1),
        ("SELECT count(*) FROM puts WHERE put_date = :day", {"day": date(2026, 9, 14)}, 3),
        (
            "WITH messages AS (SELECT * FROM messages LIMIT 2) SELECT count(*) FROM messages",
            None,
            2,
        ),
        ("WITH hops AS (SELECT 1) SELECT count(*) FROM hops", None, 1),
        ("SELECT count(*) FROM messages CROSS JOIN mine WHERE '{0};' <> 'FROM runs'", None, 6),
        ("SELECT :n + 1", {"n": 1}, 2),
    ]
    try:
        for query, parameters, expected in cases:
            assert lake.sql(query, parameters).first()[0] == expected, query
        assert spark.table("puts").count() == 7
    finally:
        spark.catalog.dropTempView("puts")
        spark.catalog.dropTempView("mine")

    invalid = {
        "SELECT * FROM trafic": "'traffic'",
        "SELECT missing FROM messages": "missing",
        "DELETE FROM messages": "SELECT",
        "SELECT 1; DROP TABLE messages": "one statement",
        "SELECT 'open": "not closed",
        "": "SELECT",
    }
    for query, message in invalid.items():
        with pytest.raises(UsageError, match=message):
            lake.sql(query)
    with pytest.raises(UsageError, match="parameters"):
        lake.sql("SELECT ?", "till")
    with pytest.raises(MissingLakeError):
        cw.lake(tmp_path / "typo", spark=spark).sql("SELECT * FROM traffic")

    other = cw.lake(tmp_path / "other", spark=spark, create=True)
    load(other, "till")
    load(lake, "till", day=15)
    frames = [
        other.sql("SELECT * FROM messages"),
        other.view("puts"),
        lake.sql("SELECT * FROM messages"),
        lake.sql("SELECT * FROM puts", since="2026-09-15"),
    ]
    other.close()
    del lake, other
    gc.collect()
    assert [frame.count() for frame in frames] == [1, 1, 4, 1]


@pytest.mark.parametrize("name", ["load_rejects", "messages"])
def test_a_table_has_the_same_columns_by_name_and_in_a_query(lake, name):
    assert lake.sql(f"SELECT * FROM {name}").columns == lake.table(name).columns  # noqa: S608


@pytest.mark.parametrize("view", ["traffic", "dispositions_per_hour"])
def test_whole_counts_are_integers(lake, view):
    total = lake.sql(f"SELECT sum(messages) FROM {view}").first()[0]  # noqa: S608
    assert (total, type(total)) == (14, int)
    assert dict(lake.view(view).dtypes)["messages"] == "bigint"


def test_counts_stay_fractions_in_a_lake_with_expected_shares(spark, tmp_path):
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True)
    blank = {"string": "", "boolean": False}
    ending = {column.name: blank.get(column.type, 0) for column in HOP_ENDINGS.columns}
    ending |= {"disposition": "delivered", "copies": 0.5, "is_expected": True}
    lake.tables.create([HOP_ENDINGS])
    lake.tables.append(HOP_ENDINGS.name, frame_from_rows(spark, [ending], HOP_ENDINGS.schema))
    assert dict(lake.view("traffic").dtypes)["messages"] == "double"
