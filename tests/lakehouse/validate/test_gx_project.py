"""A team's Great Expectations project supplies suites, and receives the result of every gate."""

import json
import sys
from pathlib import Path
from typing import Literal

import pytest

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.errors import SettingsError, UsageError
from clwl_spark.lakehouse.validate.gx_project import open_project
from clwl_spark.lakehouse.validate.library import gx, project_manager, using_context
from clwl_spark.lakehouse.validate.results import GateScope
from clwl_spark.lakehouse.validate.suites import load_gates

pytestmark = pytest.mark.full

gxe = gx.expectations
MEMBER = """* Queue manager name: {0}
ALTER QMGR REPOS(K)
DEFINE CHANNEL(TO.{1}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{0}')
DEFINE QLOCAL(Q) CLUSTER(K) DEFBIND(NOTFIXED) CLWLRANK(3)
"""
SEEN = []


class Record(gx.checkpoint.ValidationAction):
    type: Literal["record"] = "record"

    def run(self, checkpoint_result, action_context=None):  # noqa: ARG002
        if self.name == "broken":
            raise OSError("no route to the pager")
        SEEN.append({x.suite_name: x for x in checkpoint_result.run_results.values()})
        return {}


class ExpectNoRank(gxe.ExpectColumnValuesToBeBetween):
    column: str = "clwlrank"
    max_value: int = 0
    severity: str = "warning"


@pytest.fixture
def context(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    SEEN.clear()
    for name, channel in (("good", "B"), ("bad", "A")):
        text = MEMBER.format("A", "A") + MEMBER.format("B", channel)
        (tmp_path / f"{name}.mqsc").write_text(text)
    with using_context(None):
        yield gx.get_context(mode="file", project_root_dir=tmp_path)


def checkpoint(context, table, *expectations):
    suite = context.suites.add(gx.ExpectationSuite("nightly", expectations))
    asset = context.data_sources.add_pandas("mq").add_dataframe_asset(table)
    data = asset.add_batch_definition_whole_dataframe("all")
    run = context.validation_definitions.add(
        gx.ValidationDefinition(name="v", data=data, suite=suite)
    )
    actions = [Record(name="broken"), Record(name="record")]
    return context.checkpoints.add(
        gx.Checkpoint(name="mq", validation_definitions=[run], actions=actions)
    )


def stored(context):
    store = context.validation_results_store
    results = (y for x in store.list_keys() for y in store.get(x).results)
    return {x.expectation_config.meta["gate"]: x for x in results}


@pytest.mark.core
def test_every_gate_is_stored_with_its_verdict_severity_and_rows(spark, context, tmp_path, caplog):
    query = "SELECT qmgr, '<img src=x>' AS detail FROM {batch}"
    between = {"column": "clwlrank", "max_value": {"$PARAMETER": "rank"}}
    expectations = [
        gxe.ExpectColumnValuesToBeBetween(**between, notes="n", meta={"owner": "us"}),
        gxe.ExpectColumnValuesToBeBetween(column="clwlrank", max_value={"$PARAMETER": "other"}),
        ExpectNoRank(),
        gxe.UnexpectedRowsExpectation(unexpected_rows_query=query, severity="info"),
        gxe.UnexpectedRowsExpectation(unexpected_rows_query="SELECT nothing FROM {batch}"),
        gxe.ExpectColumnValuesToBeNull(
            column="queue",
            row_condition=gxe.row_conditions.Column("qmgr") == "A",
            meta={"clwl": {"id": "on-a"}},
        ),
    ]
    suite = gx.ExpectationSuite("queues", expectations, {"rank": 3, "other": 9})
    before = suite.to_json_dict()
    options = {"gates": suite, "gx_context": "gx", "suite_parameters": {"other": 2}}
    report = cw.topology("bad.mqsc", spark=spark).validate(**options).value
    own = [
        (x.verdict, x.found.failing)
        for x in report.results
        if x.gate[-1].isdigit() or x.gate == "on-a"
    ]
    assert own == [("PASSED", 0), *[("FAILED", 2)] * 3, ("ERROR", 0), ("FAILED", 1)]
    found = stored(context)
    assert {
        x: (
            y.success,
            y.expectation_config.severity == "critical",
            y.result.get("details", {}).get("unexpected_rows", []),
        )
        for x, y in found.items()
    } == {
        x.gate: (x.verdict == "PASSED", x.severity == "error", [*x.found.rows])
        for x in report.results
    }
    first, _, custom, sql = (found[f"queues.{x}"].expectation_config for x in range(1, 5))
    assert (first.notes, first.meta["owner"]) == ("n", "us")
    assert (custom.severity, sql.severity) == ("warning", "info")
    pages = "".join(x.read_text() for x in tmp_path.rglob("rows.html"))
    assert "TO.A: A and B" in pages
    assert ("&lt;img src=x&gt;" in pages, "<img src=x>" in pages) == (True, False)
    assert not [x.message for x in caplog.records if x.name.startswith("great_expectations.render")]
    assert (suite.to_json_dict(), project_manager.get_current_project()) == (before, context)


@pytest.mark.slow
@pytest.mark.usefixtures("spark")
def test_the_daily_job_runs_a_checkpoints_suites_and_actions(context, tmp_path, capsys):
    hosts = {"column": "final_qmgr", "value_set": {"$PARAMETER": "hosts"}}
    checkpoint(context, "puts", gxe.ExpectColumnValuesToBeInSet(**hosts))
    (tmp_path / "puts.csv").write_text(
        "qmgr,put_seq,put_time,object_name\nA,1,2099-01-01T00:00Z,Q\n"
    )
    job = "daily --lake lake --topology good.mqsc --records puts.csv --gx-context . --json -q"
    assert main([*job.split(), "--gx-checkpoint=mq", '--suite-parameter=hosts=["B"]']) == 1
    printed = capsys.readouterr()
    assert json.loads(printed.out)["validate_outcomes"]["errors"] == 1
    assert "no route to the pager" in printed.err
    snapshot, outcomes = SEEN
    assert snapshot["clwl.topology.errors"].batch_parameters["status"] == "VALID"
    assert (outcomes["clwl.outcomes.errors"].success, outcomes["nightly"].success) == (True, False)
    assert [x.name for x in open_project(context.suites.all()).suites] == ["nightly"]


@pytest.mark.slow
def test_an_expectation_that_the_store_cannot_load_is_an_error(context, tmp_path):
    checkpoint(context, "queues", ExpectNoRank(), gxe.ExpectColumnToExist(column="qmgr"))
    file = tmp_path / "gx/expectations/nightly.json"
    file.write_text(file.read_text().replace("expect_no_rank", "expect_not_imported"))
    with pytest.raises(SettingsError, match="expect_not_imported"):
        open_project(gx_context=context, gx_checkpoint="mq")


@pytest.mark.usefixtures("context")
@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"gx_context": "gz"}, "gz"),
        ({"gx_context": 3}, "int"),
        ({"gx_checkpoint": "mq"}, "--gx-context"),
        ({"gx_context": "gx", "gx_checkpoint": "absent"}, "absent"),
        ({"gx_import": "absent"}, "absent"),
        ({"gates": [{}]}, "dict"),
        ({"suite_parameters": "a=1"}, "str"),
    ],
)
def test_invalid_options_are_rejected(options, named, tmp_path):
    with pytest.raises((UsageError, SettingsError), match=named):
        open_project(**options)
    assert not (tmp_path / "gz").exists()


@pytest.mark.parametrize(
    "page", ["index.html", "expectations/sales.html", "validations/sales/nightly/1/all.html"]
)
def test_a_folder_with_other_pages_is_left_unchanged(tmp_path, page):
    (tmp_path / page).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / page).write_text("theirs")
    with pytest.raises(UsageError, match=page):
        open_project(data_docs=tmp_path)
    assert [x.read_text() for x in tmp_path.rglob("*.html")] == ["theirs"]


def add_suite(context, name, *columns, **options):
    expectations = [gxe.ExpectColumnValuesToNotBeNull(column=column) for column in columns]
    context.suites.add(gx.ExpectationSuite(name, expectations, **options))


def gates_in_store(*more, **options):
    project = open_project([Path("gx/expectations"), *more], **options)
    return load_gates(GateScope.OUTCOMES, project.suites)


@pytest.mark.core
def test_a_store_supplies_nested_suites_and_lists_those_for_other_data(context):
    add_suite(context, "nightly.puts", "progress")
    add_suite(context, "mq.nightly.traffic", "progress")
    add_suite(context, "clwl.outcomes.errors", "qmgr", meta={"clwl": {"generated": True}})
    add_suite(context, "subscriptions", "price", meta={"clwl": {"skip": True}})
    others = {"customers": ["customer_id"], "web.traffic": ["url", "visits", "bytes"], "draft": []}
    for name, columns in others.items():
        add_suite(context, name, *columns)

    for gates in (gates_in_store(), gates_in_store(Path("gx/expectations/nightly"))):
        assert sorted(gate.table for gate in gates.user_gates) == ["puts", "traffic"]
        (note,) = gates.notes
        assert all(name in note for name in (*others, "subscriptions"))


@pytest.mark.parametrize(
    ("name", "column", "hint"),
    [
        pytest.param("nightly.trafic", "progress", "'traffic'", marks=pytest.mark.core),
        ("nightly.put", "progress", "'puts'"),
        ("nightly.traffic", "progres", "'progress'"),
        ("weights", "clwlwght", "weights"),
        ("traffic", "state", "'state'"),
    ],
)
def test_a_misspelled_suite_in_a_store_is_an_error(context, name, column, hint):
    add_suite(context, name, column)
    with pytest.raises(SettingsError, match=hint):
        gates_in_store()


def test_a_checkpoints_suite_for_other_data_is_listed(context):
    checkpoint(context, "customers", gxe.ExpectColumnValuesToNotBeNull(column="email"))
    gates = gates_in_store(gx_context=context, gx_checkpoint="mq")
    assert not gates.user_gates
    assert "nightly" in gates.notes[0]
