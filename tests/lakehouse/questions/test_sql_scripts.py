"""Scripts for DuckDB: they run as they are printed, but for the extension that is not here."""

import re
from datetime import UTC, datetime, timedelta

import duckdb
import pyarrow as pa
import pytest
from deltalake import write_deltalake
from lakehouse.questions.asking import duck

from clwl_spark.lakehouse.questions.sql import (
    all_questions,
    find_question,
    question_script,
    views_script,
)
from clwl_spark.lakehouse.views.definitions import all_views
from clwl_spark.tables import MESSAGES, OUTCOMES
from clwl_spark.tables.published import HOST_LOAD
from clwl_spark.time_options import TimeSpan

AT = datetime(2026, 1, 1, 6, 30, tzinfo=UTC)


def _without_extension(script: str) -> str:
    """The script with Delta's files read as Parquet, since DuckDB fetches `delta`."""
    assert script.count("INSTALL delta;\nLOAD delta;\n") == 1
    local = script.replace("INSTALL delta;\nLOAD delta;\n", "")
    return re.sub(r"delta_scan\('([^\n]*)'\)", r"read_parquet('\1/*.parquet')", local)


@pytest.fixture
def lake(tmp_path):
    rejected = {
        "qmgr": ["A", "A"], "put_seq": [1, 2], "object_name": ["Q", "Q"], "put_time": [AT, AT],
        "bind": ["SOMETIMES"] * 2, "error": ["UNKNOWN_BIND"] * 2,
        "object_type": ["QUEUE"] * 2, "object_qmgr": [""] * 2,
    }  # fmt: skip
    folder = tmp_path / "it's a lake"
    write_deltalake(str(folder / "rejected_messages"), pa.table(rejected))
    return folder


def test_of_a_timeline_a_script_says_that_its_topology_is_not_whole(tmp_path):
    (tmp_path / "snapshot_changes" / "_delta_log").mkdir(parents=True)
    script = question_script(find_question("unused-queues"), str(tmp_path))
    assert "-- This lake has a timeline" in script
    assert "a timeline" not in question_script(find_question("set-aside"), str(tmp_path))


def test_a_question_is_printed_with_the_lakes_tables(lake):
    script = question_script(find_question("set-aside"), str(lake))
    (row,) = duckdb.connect().execute(_without_extension(script)).fetchall()
    assert row == ("A", "UNKNOWN_BIND", "Q", "SOMETIMES", 2, 1, AT, AT)
    assert script.startswith(f"-- {find_question('set-aside').question}")


@pytest.mark.parametrize("name", sorted(all_questions()))
def test_tables_that_the_lake_lacks_are_empty(lake, name):
    script = question_script(all_questions()[name], str(lake))
    rows = duckdb.connect().execute(_without_extension(script)).fetchall()
    assert len(rows) == (1 if name in ("set-aside", "arrivals") else 0)


def test_optional_columns_that_a_table_lacks_are_null(lake):
    put = {"qmgr": "A", "put_seq": 3, "put_time": AT, "object_name": "Q", "reason": 2085}
    for table in (MESSAGES, OUTCOMES):
        schema = table.arrow([x.name for x in table.columns if not x.optional])
        write_deltalake(str(lake / table.name), pa.Table.from_pylist([put], schema))
    script = question_script(find_question("puts"), str(lake))
    (row,) = duckdb.connect().execute(_without_extension(script)).fetchall()
    assert row == (AT, "A", 3, "Q", "refused", "A", *[None] * 7)


def test_without_a_folder_the_tables_are_the_readers():
    script = question_script(find_question("deciding-rules"))
    assert "-- It reads the tables final_counts, held_paths, paths, route_candidates," in script
    assert "delta" not in script
    assert duck().execute(script).fetchall() == []


def test_a_uri_is_left_to_duckdb():
    script = question_script(find_question("set-aside"), "s3://bucket/lake/")
    assert "delta_scan('s3://bucket/lake/rejected_messages')" in script
    script = question_script(find_question("unused-queues"), "s3://bucket/lake/")
    assert "-- If this lake has a timeline" in script


def test_the_script_of_all_views_opens_the_published_tables_for_its_period(lake):
    hours = [{"hour": AT + timedelta(hours=hour), "messages": 10 + hour} for hour in range(3)]
    write_deltalake(
        lake / "host_load", pa.Table.from_pylist(hours, HOST_LOAD.arrow(HOST_LOAD.names))
    )
    connection = duckdb.connect()
    script = views_script(str(lake), TimeSpan(AT + timedelta(hours=1)))
    connection.execute(_without_extension(script))
    assert connection.execute("SELECT sum(messages) FROM host_load").fetchall() == [(23,)]
    assert connection.execute("FROM traffic, host_shares, findings, verdicts").fetchall() == []


def test_all_views_are_printed():
    connection = duck()
    connection.execute(views_script())
    made = connection.execute("SELECT view_name FROM duckdb_views() WHERE temporary").fetchall()
    assert set(all_views()) <= {name for (name,) in made}
