"""SQLite and Spark give the same failing rows for every rule, on everything that can be wrong."""

from datetime import date

import pandas as pd
import pyarrow as pa
import pytest

from clwl_spark.lakehouse.validate.engines import SparkSqlEngine, SqliteEngine, SqlView
from clwl_spark.lakehouse.validate.expectations import TableRows, run_expectations
from clwl_spark.lakehouse.validate.outcomes import OUTCOME_INDEXES
from clwl_spark.lakehouse.validate.results import GateScope, GateVerdict
from clwl_spark.lakehouse.validate.suites import load_gates

pytestmark = pytest.mark.full


@pytest.mark.quick
def test_the_candidates_of_a_plan_are_found_without_reading_all():
    rows = pa.table({"plan_id": [1], "dest_qmgr": ["QM1"]})
    small = SqliteEngine({"candidates": rows}, [], OUTCOME_INDEXES)
    (step,) = small.failing("EXPLAIN QUERY PLAN SELECT 1 FROM candidates WHERE plan_id = 1").rows
    small.close()
    assert step["detail"].startswith("SEARCH")


@pytest.mark.quick
def test_a_rule_can_read_dates_and_lists_as_text():
    rows = pa.table({"day": [date(2026, 9, 14)], "clusters": [["SALES"]]})
    small = SqliteEngine({"queues": rows}, [], {})
    found = small.failing("SELECT day FROM queues WHERE clusters LIKE '%SALES%'")
    small.close()
    assert found.rows == ({"day": "2026-09-14"},)


def test_an_error_in_sql_is_no_verdict(spark):
    small = SqliteEngine({}, [SqlView("one", "SELECT 1 AS x")], {})
    large = SparkSqlEngine(spark, {"one": spark.range(1)}, [])
    for engine in (small, large):
        found = engine.failing("SELECT nothing FROM one")
        assert "nothing" in found.error
        assert found.failing == 0
        engine.close()


@pytest.mark.slow
def test_an_expectation_that_raises_is_no_verdict_on_spark_either(spark, tmp_path):
    path = tmp_path / "ours.yml"
    path.write_text(
        "suite: ours\ntable: queues\nexpectations:\n  - id: ours.raises\n    title: Raises.\n"
        "    expect: expect_column_values_to_match_regex\n    with: {column: queue, regex: '('}\n"
    )
    gates = load_gates(GateScope.TOPOLOGY, [path])
    ours = [x for x in gates.expectations if x.suite == "ours"]
    frame = spark.createDataFrame([("A",)], "queue string")
    (result,) = run_expectations(ours, {"queues": TableRows(frame, ("queue",))})
    assert result.verdict == GateVerdict.ERROR
    assert (result.engine, result.found.failing) == ("spark", 0)


OURS = """\
suite: ours
table: queues
expectations:
  - {id: range, title: t, expect: expect_column_values_to_be_between,
     with: {column: clwlprty, max_value: 5}}
  - {id: words, title: t, expect: expect_column_values_to_be_in_set,
     with: {column: defbind, value_set: [OPEN]}}
  - {id: there, title: t, expect: expect_column_values_to_not_be_null, with: {column: cluster}}
  - {id: length, title: t, expect: expect_column_value_lengths_to_be_between,
     with: {column: queue, max_value: 1}}
  - {id: form, title: t, expect: expect_column_values_to_match_regex,
     with: {column: qmgr, regex: "^QM"}}
  - {id: once, title: t, expect: expect_compound_columns_to_be_unique,
     with: {column_list: [cluster, clwlrank]}}
  - {id: pair, title: t, expect: expect_column_pair_values_a_to_be_greater_than_b,
     with: {column_A: clwlprty, column_B: clwlrank, or_equal: true}}
"""
COLUMNS = {
    "qmgr": ["QM1", "qm2", "QM1", "QM3"],
    "queue": ["A", "A", "LONG", "B"],
    "cluster": ["K", "K", None, None],
    "defbind": ["OPEN", "GROUP", None, "OPEN"],
    "clwlprty": [9, 0, 6, 1],
    "clwlrank": [1, 1, 2, 1],
}
"""Each expectation fails for some rows."""
FAILING = {"range": 2, "words": 1, "there": 2, "length": 1, "form": 1, "once": 2, "pair": 1}


def _ours(path):
    path.write_text(OURS)
    return [x for x in load_gates(GateScope.TOPOLOGY, [path]).expectations if x.suite == "ours"]


@pytest.mark.slow
def test_failing_rows_of_expectations_have_their_keys_on_both_engines(spark, tmp_path):
    ours, keys = _ours(tmp_path / "ours.yml"), ("qmgr", "queue")
    small = pd.DataFrame(COLUMNS)
    names = ", ".join(f"{x} {'int' if x.startswith('clwl') else 'string'}" for x in COLUMNS)
    large = spark.createDataFrame(list(zip(*COLUMNS.values(), strict=True)), names)
    found = [
        {x.gate: x.found for x in run_expectations(ours, {"queues": TableRows(frame, keys)})}
        for frame in (small, large)
    ]
    told = [{gate: sorted(map(repr, x.rows)) for gate, x in each.items()} for each in found]
    assert told[0] == told[1]
    for each in found:
        assert {gate: x.failing for gate, x in each.items()} == FAILING
        assert all(row.keys() == {*keys, "detail"} for x in each.values() for row in x.rows)
