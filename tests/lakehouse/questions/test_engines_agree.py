"""Questions on a routed lake give the same rows in the session and in DuckDB."""

import pytest
from lakehouse.questions.asking import all_rows, comparable, rows_of

from clwl_spark.lakehouse.questions.running import question_sources
from clwl_spark.lakehouse.questions.sql import Question, all_questions

pytestmark = [pytest.mark.full, pytest.mark.slow]

ZONE = "spark.sql.session.timeZone"


@pytest.mark.parametrize("name", sorted(all_questions()))
def test_spark_and_duckdb_answer_alike(duckdb_lake, answered, name):
    expected = rows_of(duckdb_lake, all_questions()[name].sql)
    assert comparable(answered[name]) == comparable(expected)
    assert expected or name == "unread-queues"  # The realistic week has one.


def test_the_callers_session_is_left_as_it_is(spark, lake):
    zone = Question("", "", "", "SELECT current_timezone() AS zone")
    views = spark.catalog.listTables()
    spark.conf.set(ZONE, "Asia/Tokyo")
    try:
        with question_sources(lake, all_questions().values()) as named:
            assert all_rows(named, zone) == [{"zone": "UTC"}]
        assert spark.conf.get(ZONE) == "Asia/Tokyo"
        assert spark.catalog.listTables() == views
    finally:
        spark.conf.set(ZONE, "UTC")
