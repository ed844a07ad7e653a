"""A user's gate is evaluated, or the report says why it was not."""

import json
from functools import partial

import pytest
from support.estates.small_worlds import at, message, qmgr, queue, rcvr, snapshot, tables
from support.lakes.waiting_worlds import routed_lake

import clwl_spark as cw
from clwl_spark.errors import SettingsError
from clwl_spark.lakehouse.validate.engines import SqliteEngine
from clwl_spark.lakehouse.validate.results import GateScope
from clwl_spark.lakehouse.validate.suites import load_gates
from clwl_spark.lakehouse.validate.validate import ValidationSettings, validate_outcomes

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


def write_gate(folder, gate):
    """Write one rule on a table, or one expectation on it if its name starts with `gx.`."""
    entry = {"id": "ours", "title": "t"}
    if gate.startswith("gx."):
        entry |= {"expect": IN_SET, "with": {"column": "qmgr", "value_set": ["OTHER"]}}
        suite = {"table": gate.removeprefix("gx."), "expectations": [entry]}
    elif gate == "severities":
        suite = {"severities": {"outcomes.arrived": "error"}}
    else:
        suite = {"rules": [entry | {"id": gate, "sql": f"SELECT qmgr FROM {gate}"}]}  # noqa: S608
    file = folder / f"{gate}.json"
    file.write_text(json.dumps({"suite": gate, **suite}))
    return file


COMMANDS = {
    "lint": partial(load_gates, GateScope.TOPOLOGY, is_lint=True),
    "validate": partial(load_gates, GateScope.TOPOLOGY),
    "topology": partial(load_gates, GateScope.TOPOLOGY, has_lake=False),
    "outcomes": partial(load_gates, GateScope.OUTCOMES),
    "observed": partial(load_gates, GateScope.OBSERVED),
    "daily": partial(load_gates, GateScope.TOPOLOGY, is_daily=True),
}


@pytest.mark.parametrize(
    ("gates", "accepted_by"),
    [
        ("queues", "lint validate topology daily"),
        ("gx.queues", "lint validate topology daily"),
        ("outcomes", "outcomes daily"),
        ("gx.outcomes", "validate outcomes daily"),
        ("observed_routes", "observed"),
        ("queues puts", "lint validate topology outcomes daily"),
        ("puts observed_routes", "outcomes observed daily"),
        ("queues severities", "lint validate topology outcomes daily"),
        ("puts severities", "outcomes daily"),
    ],
)
def test_a_command_fails_if_it_can_run_none_of_the_named_gates(tmp_path, gates, accepted_by):
    files = [write_gate(tmp_path, gate) for gate in gates.split()]
    for command, load in COMMANDS.items():
        if command in accepted_by.split():
            load(files)
        else:
            with pytest.raises(SettingsError, match="clwl validate"):
                load(files)


def test_a_folder_can_go_to_each_validation_but_lint_must_run_something(tmp_path):
    write_gate(tmp_path, "puts")
    assert COMMANDS["validate"]([tmp_path]).skipped == ("puts",)
    with pytest.raises(SettingsError, match="clwl validate --outcomes"):
        COMMANDS["lint"]([tmp_path])


@pytest.mark.core
def test_lint_runs_rules_and_expectations_of_any_kind(tmp_path):
    (tmp_path / "QM1.mqsc").write_text("DEFINE QLOCAL(ORDERS)")
    files = [write_gate(tmp_path, gate) for gate in ("queues", "gx.queues", "puts")]
    with cw.files(tmp_path / "QM1.mqsc", observer="QM1") as estate:
        result = estate.lint(gates=files)
    errors = result.findings.query("severity == 'error'")
    assert (result.failed, set(errors.gate)) == (True, {"queues", "ours"})
    assert result.value.skipped == ("puts",)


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
