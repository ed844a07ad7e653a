"""Readers of queue instances, from DISPLAY output to explain, trace, incident, lint and assert."""

from datetime import UTC, datetime

import pytest
from mq.read.mqsc_texts import HEADER, session, two_columns
from support.gates_on_rows import run_gates_on_rows

from clwl_spark.lakehouse.ingest.ingest import IngestSettings, ingest
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.results import GateScope
from clwl_spark.lakehouse.validate.suites import load_gates
from clwl_spark.lakehouse.validate.views import read_gate_tables
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.paths.readers import readers_at
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.snapshots.diff import diff_frame
from clwl_spark.snapshots.export import export_snapshot
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.tools.assertions.answering import SnapshotAnswers
from clwl_spark.tools.assertions.evaluate import evaluate_assertions
from clwl_spark.tools.assertions.model import Assertion
from clwl_spark.tools.assertions.parse import parse_statement
from clwl_spark.tools.explain.explain import ExplainRequest, PlanCache, explain, explain_cached
from clwl_spark.tools.incident.evidence import PutFilter
from clwl_spark.tools.incident.incident import IncidentQuestion, investigate_incident

pytestmark = pytest.mark.full

HOSTS = ("A", "B", "C")
QUEUES = """
DEFINE QLOCAL(WORK) CLUSTER(K) DEFBIND(NOTFIXED)
DEFINE QLOCAL(BUSY) CLUSTER(K)
DEFINE QLOCAL(UNSEEN) CLUSTER(K)
DEFINE QLOCAL(IDLE) CLUSTER(K) TRIGGER
DEFINE QLOCAL(BASE)
DEFINE QALIAS(FRONT) TARGET(BASE) CLUSTER(K)
DEFINE QLOCAL(POOL) QSGDISP(SHARED) CLUSTER(K)
DEFINE QLOCAL(OUT) USAGE(XMITQ)
"""
STATUS = {
    "A": {"WORK": (0, 1), "BUSY": (3, 1), "IDLE": (0, 0), "BASE": (0, 2), "POOL": (5, 0)},
    "B": {"WORK": (0, 1), "BUSY": (0, 1), "IDLE": (0, 1), "BASE": (7, 0), "POOL": (5, 1)},
    "C": {"WORK": (4200, 0), "BUSY": (0, 1), "IDLE": (2, 0), "OUT": (9, 0)},
}


def status(counts):
    return [
        two_columns(
            "AMQ8450I: Display queue status details.",
            [f"QUEUE({name})", "TYPE(QUEUE)", f"CURDEPTH({depth})", f"IPPROCS({handles})"],
        )
        for name, (depth, handles) in counts.items()
    ]


def application(*attributes):
    head = "AMQ8932I: Display application status details."
    return two_columns(head, ["APPLNAME(order reader)", *attributes])


def instance(tag):
    return application(f"CONNTAG({tag})", "IMMREASN(NOTRECONN)", "MOVABLE(NO)", "TYPE(LOCAL)")


def at(hour):
    return datetime(2026, 5, 6, hour, tzinfo=UTC)


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    """In S1, WORK has no reader on C. S2 differs only in status: there, it has one."""
    folder, root = tmp_path_factory.mktemp("files"), tmp_path_factory.mktemp("lake")
    for name in (*HOSTS, "APP"):
        text = f"DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{name}')\n"
        text += "ALTER QMGR QSGNAME(G)\n" if name in ("A", "B") else ""
        (folder / name).write_text(HEADER.format(qmgr=name) + text + QUEUES * (name in HOSTS))
    summary = application("CLUSTER(K)", "COUNT(2)", "MOVCOUNT(0)", "BALANCED(NO)", "TYPE(APPL)")
    for name, counts in STATUS.items():
        more = [summary, instance("one"), instance("two")] if name == "A" else []
        (folder / f"{name}.txt").write_text(session(name, *status(counts), *more))
    lake = Lake(spark, str(root / "lake"))
    assert ingest(lake, [folder], "S1", IngestSettings(at(1))).rejects == ()
    (root / "c.txt").write_text(session("C", *status({"WORK": (0, 1)})))
    (root / "a.txt").write_text(session("A", instance("three")))
    ingest(lake, [root / "a.txt", root / "c.txt"], "S2", IngestSettings(at(5), base="S1"))
    return lake


def test_explain_reports_the_unread_share_and_readers_change_no_route(lake):
    before, after = (
        explain(lake, ExplainRequest("APP", "WORK", snapshot_id=x)) for x in ("S1", "S2")
    )
    assert (before.unread_share, after.unread_share) == (pytest.approx(1 / 3), 0)
    assert [x for x in before.warnings if "33.3%" in x and "WORK on C (CURDEPTH 4,200)" in x]
    assert [x for x in before.notes if "order reader" in x and "not reconnectable" in x]
    assert not [x for x in (*after.notes, *after.warnings) if "reader" in x]
    assert before.routes == after.routes
    assert diff_frame(lake, "S1", "S2").isEmpty()
    cached = explain_cached(PlanCache(), lake, before.request)
    assert cached.to_json() == before.to_json()


@pytest.mark.parametrize(
    ("name", "states"),
    [
        ("UNSEEN", ["UNKNOWN"] * 3),
        ("IDLE", ["TRIGGERED", "READ", "NO_READER"]),
        ("FRONT", ["READ", "NO_READER", "UNKNOWN"]),
        ("POOL", ["READ", "READ", "UNKNOWN"]),
        ("OUT", []),
    ],
)
def test_unknown_triggered_aliased_shared_and_transmission_queues(lake, name, states):
    readers = readers_at(Snapshot.of(lake, "S1"), [(x, name, 1 / 3) for x in HOSTS])
    assert [x.state for x in readers] == states


def test_lint_names_the_same_instances(lake):
    gates = load_gates(GateScope.TOPOLOGY).only_lint()
    rows = {
        x.gate: x.found.rows for x in run_gates_on_rows(read_gate_tables(lake, "S1", 999), gates)
    }
    unread = {(x["qmgr"], x["queue"]) for x in rows["instance-without-reader"]}
    assert unread == {("C", "WORK"), ("C", "IDLE"), ("B", "BASE")}
    assert len(rows["application-unbalanced"]) == len(rows["application-too-few"]) == 1


def test_consumed_holds_only_if_every_reader_is_known(lake):
    facts = {
        "consumed(BUSY from APP)": "PASSED",
        "consumed(WORK from APP)": "FAILED",
        "consumed(WORK from APP) when C down": "PASSED",
        "consumed(UNSEEN from APP)": "FAILED",
        "not consumed(UNSEEN from APP)": "FAILED",
        "not consumed(WORK at C from APP)": "PASSED",
    }
    assertions = [Assertion(name=x, statement=parse_statement(x)) for x in facts]
    report = evaluate_assertions(
        assertions, SnapshotAnswers(open_network(lake, "S1", {}), RuleSet())
    )
    assert {x.assertion.name: x.verdict.name for x in report.results} == facts


def test_incident_names_the_instance_without_a_reader(lake):
    question = IncidentQuestion(
        PutFilter("WORK", "APP", None), to_epoch_micros(at(2)), to_epoch_micros(at(3))
    )
    study = investigate_incident(lake, question, RuleSet())
    assert "WORK on C" in study.warnings[0]
    assert "WORK on C" in study.advice[0]


def test_newer_status_replaces_instances_and_survives_an_export(lake, tmp_path):
    def rows(source, snapshot_id, table, *columns):
        frame = source.read_or_empty(table, "snapshot_id", [snapshot_id])
        return sorted(frame.select(*columns).collect(), key=str)

    status = ("application_status", "subject", "applname", "instances", "immreasn")
    assert [x[0] for x in rows(lake, "S2", *status)] == ["", "three"]
    export_snapshot(lake, "S2", None, tmp_path / "out")
    other = Lake(lake.spark, str(tmp_path / "lake"))
    assert ingest(other, [tmp_path / "out"], "S").rejects == ()
    for table in (status, ("queues", "qmgr", "queue", "triggered")):
        assert rows(other, "S", *table) == rows(lake, "S2", *table)
