"""A user's gate is evaluated, or the report says why it was not."""

import json

import pytest
from support.estates.small_worlds import at, message, qmgr, queue, rcvr, snapshot, tables
from support.lakes.waiting_worlds import routed_lake

from clwl_spark.checks.gates.engines import SqliteEngine
from clwl_spark.checks.gates.results import GateScope
from clwl_spark.checks.gates.suites import load_gates
from clwl_spark.checks.gates.validate import ValidationSettings, validate_outcomes
from clwl_spark.errors import SettingsError

OURS = """
suite: ours
table: outcomes
expectations:
  - {id: expected, title: t, expect: expect_column_values_to_be_in_set,
     with: {column: reason, value_set: [0]}}
rules:
  - {id: failed, title: t, sql: SELECT put_seq FROM outcomes WHERE reason <> 0}
  - {id: anywhere, title: t, runs_on: any, sql: SELECT put_seq FROM messages WHERE put_seq = 1}
  - {id: no-rows, title: t, sql: SELECT qmgr FROM hops}
  - {id: of-queues, title: t, sql: SELECT qmgr FROM queues}
"""
SUCCEEDS = {"column": "reason", "value_set": [0]}
IN_SET = "expect_column_values_to_be_in_set"


def native(folder, name, *more):
    entries = [{"type": IN_SET, "kwargs": SUCCEEDS, "id": "5b0f", "meta": {}}, *more]
    file = folder / "suite.json"
    file.write_text(json.dumps({"name": name, "expectations": entries}, indent="\t"))
    return file


@pytest.mark.core
def test_gates_on_outcomes_find_the_failed_puts(spark, tmp_path):
    world = tables(snapshot("S1"), *at("S1", qmgr("A"), *map(rcvr, "AB"), queue("B", "Q", "K")))
    puts = [message("A", name, seq) for seq, name in enumerate(["Q", "NO", "NO"], 1)]
    lake = routed_lake(spark, tmp_path / "lake", world, puts, hops=0)
    (tmp_path / "ours.yml").write_text(OURS)
    twice = {"expectation_type": IN_SET, "kwargs": SUCCEEDS}
    unique = {"type": "expect_column_values_to_be_unique", "kwargs": {"column": "put_seq"}}
    files = (tmp_path / "ours.yml", native(tmp_path, "mq.outcomes", twice, unique))
    report = validate_outcomes(lake, ValidationSettings(files))
    found = {x.gate: x.found.failing for x in report.results if x.suite in ("ours", "mq.outcomes")}
    assert [x.gate for x in report.broken] == ["no-rows"]
    assert found == {
        "expected": 2, "failed": 2, "anywhere": 1, "no-rows": 0,
        "mq.outcomes.1": 2, "mq.outcomes.2": 2, "mq.outcomes.3": 0,
    }  # fmt: skip
    assert report.skipped == ("of-queues",)


@pytest.mark.parametrize("scope", GateScope)
def test_each_gate_is_selected_or_named_in_a_note(tmp_path, scope):
    (tmp_path / "ours.yml").write_text(OURS)
    gates = load_gates(scope, [tmp_path])
    for selected in (gates, gates.only_lint()):
        for name in ("expected", "failed", "anywhere", "no-rows", "of-queues"):
            assert (name in selected.ids) != (name in " ".join(selected.notes))
    assert not load_gates(scope).only_lint().notes


@pytest.mark.parametrize("name", ["nightly", "outcomes_and_messages"])
def test_a_native_suite_without_a_clear_table_needs_the_option(tmp_path, name):
    file = native(tmp_path, name)
    with pytest.raises(SettingsError, match="--suite-table"):
        load_gates(GateScope.OUTCOMES, [file])
    assert [x.table for x in load_gates(GateScope.OUTCOMES, [file], "outcomes").user_gates] == [
        "outcomes"
    ]


def test_sql_that_is_not_a_query_does_not_pass():
    assert SqliteEngine({}, (), {}).failing("-- to do").error
