"""One history in a catalog on Apache Spark has the rows and answers of the embedded engine.

A day takes Spark minutes, so the catalog starts with the embedded engine's Monday.
"""

import json
import shutil
from collections import Counter
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from typing import NamedTuple

import pytest
from e2e.connect.in_turn import answer
from e2e.engines.answers import WHAT_IF, answer_everything, plan_examples, run_command, run_day
from e2e.engines.history import RETURNS, TRACED_ON_DEPOT2
from lakehouse.questions.asking import duck, rows_of, select_all
from pyspark.sql import Row
from support.lakes.lake_rows import stored_rows, tables_of
from support.lakes.templates import run_embedded
from support.platforms.spark_jobs import counting_jobs, temporary_schema
from support.reference.records import number_of

from clwl_spark.lakehouse.questions.sql import all_questions
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.definitions import all_views
from clwl_spark.spark.conf import with_settings
from clwl_spark.tables import CONFIG_EVENTS, SNAPSHOT_CONTENT

pytestmark = [pytest.mark.full, pytest.mark.spark, pytest.mark.timeout(3600)]

FILLED_TABLES = (
    *("messages", "rejected_messages", "sightings", "observed_routes", "status_events"),
    *("route_plans", "route_candidates", "outcomes", "hops", "hop_endings", "balance_history"),
    *("paths", "final_counts", "held_messages", "held_paths"),
    *("recorded_results", "timeline_gaps", "stored_doubts"),
)
REWRITTEN_VIEWS = ("puts", "dispositions_per_hour", "outages")
"""Together with `changes-per-day`, these use each expression that is rewritten for Spark."""


class History(NamedTuple):
    """The lake in the catalog, with Tuesday's answer and the number of its Spark jobs by name."""

    schema: str
    folder: Path
    options: tuple
    answers: dict
    jobs: dict


@pytest.fixture(scope="module")
def embedded_folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("embedded")
    run_embedded(None, answer_everything, folder)
    return folder


@pytest.fixture(scope="module")
def expected(embedded_folder):
    return json.loads((embedded_folder / "answers.json").read_text())


@pytest.fixture(scope="module")
def history(spark, embedded_folder, tmp_path_factory):
    folder = tmp_path_factory.mktemp("catalog")
    settings = {"checkpoints": str(tmp_path_factory.mktemp("checkpoints")), "state_partitions": 2}
    with temporary_schema(spark, "parcels", folder) as schema:
        options = (f"--catalog={schema}", *(f"--set={key}={settings[key]}" for key in settings))
        for log in (embedded_folder / "mondays-lake").glob("*/_delta_log"):
            table = shutil.copytree(log.parent, folder / log.parent.name)
            spark.sql(f"CREATE TABLE {schema}.{table.name} USING delta LOCATION '{table}'")
        adaptive = with_settings(spark, {"spark.sql.adaptive.enabled": "true"})
        with adaptive, counting_jobs(spark) as jobs:
            result = run_day(embedded_folder, "tuesday", *options)
        yield History(schema, folder, options, {"tuesday": result}, {"tuesday": jobs})


def counted_rows(lake, name):
    table = stored_rows(lake, name)
    columns = sorted({*table.column_names} - {"run_id", "found_at", "rejected_at"})
    return Counter(map(repr, table.select(columns).to_pylist()))


def comparable(rows):
    """Count rows in a form that does not depend on an engine's types for numbers and times."""

    def plain(value):
        if isinstance(value, datetime):
            return value.replace(tzinfo=value.tzinfo or UTC).timestamp()
        if isinstance(value, float | Decimal):
            return round(float(value), 9)
        return repr(value) if isinstance(value, list | dict) else value

    return Counter(tuple((name, plain(value)) for name, value in row.items()) for row in rows)


def test_the_daily_job_finds_the_same(history, expected):
    assert history.answers["tuesday"] == expected["tuesday"]
    assert expected["tuesday"]["restated"] > 0


def test_the_summary_of_a_day_takes_few_jobs(history):
    """This day has traces, rejects and changes without a time, and lists its changes of choice.

    It also corrects Monday, so it looks for doubts in its own puts, and again in the changed ones.
    """
    jobs = history.jobs["tuesday"]
    assert 0 < jobs["clwl daily: summary"] <= 54, jobs


def test_the_outage_delays_and_fails_the_tutorials_messages(history):
    outages = history.answers["tuesday"]["outages"]
    found = {outage["outage"]: (outage["sent"], outage["failed"]) for outage in outages}
    assert found == {"DEPOT1": (200, 143), "HUB1": (13, 0)}


def test_unproven_times_and_rejected_puts_are_doubts(history):
    doubts = stored_rows(history.folder, "stored_doubts").to_pylist()
    assert sorted((doubt["kind"], doubt["subject"], doubt["size"]) for doubt in doubts) == [
        ("INCOMPLETE_CHANGE", "RETURNS.IN", RETURNS),
        ("REJECTED_PUTS", "NO_SNAPSHOT", 1),
        ("UNPROVEN_OUTAGE", "RETAIL.HUB1", 51),
    ]


def test_a_partial_trace_moves_messages_but_keeps_the_shares(duckdb_views):
    rows = rows_of(duckdb_views, "SELECT * FROM puts WHERE object_name = 'TRACKING'")
    puts = [Row(**row) for row in rows]
    hosts = {number_of(put): put.final_qmgr for put in puts}
    assert {hosts[number] for number in TRACED_ON_DEPOT2} == {"DEPOT2"}
    assert Counter(hosts.values()) == {"DEPOT1": 15, "DEPOT2": 6}  # Their weights are 50 and 20.


def test_a_lower_weight_moves_some_of_the_recorded_bindings(history, expected):
    assert run_command(WHAT_IF, *history.options) == expected["what-if"]
    progress = expected["what-if"]["progress"]
    assert (progress["before"]["failed"], progress["after"]["failed"]) == (10, 3)


@pytest.mark.parametrize("table", [*FILLED_TABLES, *(table.name for table in SNAPSHOT_CONTENT)])
def test_a_table_has_the_same_rows(history, embedded_folder, table):
    rows = counted_rows(history.folder, table)
    assert rows == counted_rows(embedded_folder / "lake", table)
    assert rows or table not in FILLED_TABLES


def test_every_gate_has_the_same_verdict(history, embedded_folder):
    def verdicts(lake):
        results = stored_rows(lake, "gate_results")
        columns = ["gate", "scope", "snapshot_id", "verdict", "failing", "error"]
        return comparable(results.select(columns).to_pylist())

    assert verdicts(history.folder) == verdicts(embedded_folder / "lake")


@pytest.fixture(scope="module")
def duckdb_views(history):
    """DuckDB on the catalog's tables, with the views that `clwl ask --sql` prints."""
    connection = duck(
        {name: stored_rows(history.folder, name) for name in tables_of(history.folder)}
    )
    _, script, _ = answer(["ask", "--sql"])
    return connection.execute(script)


@pytest.fixture(scope="module")
def catalog_views(spark, history):
    """Make the permanent views available by their names."""
    run_command(("ask", "--create-views"), *history.options)
    spark.sql(f"USE {history.schema}")
    yield
    spark.sql("USE default")


@pytest.mark.usefixtures("catalog_views")
@pytest.mark.parametrize("name", REWRITTEN_VIEWS)
def test_a_permanent_view_has_its_comments_and_duckdbs_rows(spark, duckdb_views, name):
    view = spark.table(name)
    comments = {field.name: field.metadata.get("comment") for field in view.schema.fields}
    assert comments == dict(all_views()[name].columns)
    rows = view.toArrow().to_pylist()
    assert comparable(rows) == comparable(rows_of(duckdb_views, select_all(name)))


@pytest.mark.usefixtures("catalog_views")
def test_a_question_has_duckdbs_answer(spark, history, duckdb_views):
    Lake(spark, history.schema, in_catalog=True).create([CONFIG_EVENTS])
    sql = all_questions()["changes-per-day"].sql
    rows = spark.sql(sql).toArrow().to_pylist()
    assert comparable(rows) == comparable(rows_of(duckdb_views, sql))


@pytest.mark.usefixtures("two_partitions")
def test_scenarios_and_random_clusters_have_the_same_plans(spark, expected, tmp_path):
    planned = plan_examples(spark, tmp_path)
    assert planned == expected["plans"]
    assert all(planned.values())
