"""The gates in a daily job: unchecked snapshots, reused results, periods and the view `puts`."""

import json
import shutil
from unittest.mock import Mock

import pytest
from deltalake import DeltaTable
from support.kills.writes import killed_after, killed_before, watching_writes

import clwl_spark as cw
from clwl_spark.errors import LakeStateError, UsageError
from clwl_spark.lakehouse import daily
from clwl_spark.lakehouse.job import route as route_lake
from clwl_spark.lakehouse.stored_snapshots.listing import unchecked_snapshots

pytestmark = [pytest.mark.full, pytest.mark.slow]

DAYS = {"monday": 14, "tuesday": 15, "wednesday": 16}


def ingest(lake, tmp_path, day, channels="LAB"):
    """Ingest a cluster in which L puts to Q on A and B. A repeated channel name fails a gate."""
    folder = tmp_path / channels
    folder.mkdir(exist_ok=True)
    for x, channel in zip("LAB", channels, strict=True):
        lines = [f"DEFINE CHANNEL(TO.{channel}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{x}')"]
        lines += [] if x == "L" else ["ALTER QMGR REPOS(K)", "DEFINE QLOCAL(Q) CLUSTER(K)"]
        lines += ["DEFINE QALIAS(BROKEN) TARGET(NOTHING) CLUSTER(K)"]
        (folder / f"{x}.mqsc").write_text("\n".join(lines))
    lake.ingest(folder, day, valid_from=f"2026-09-{DAYS[day]}T00:00:00Z", observer="{stem}")


def load(lake, tmp_path, day):
    """Load twelve puts in opens of four. Their put_seq is the day, then 10 to 21."""
    rows = (
        f"L,{DAYS[day]}{x},2026-09-{DAYS[day]}T09:{x}:00Z,Q,{DAYS[day]}{(x - 10) // 4}\n"
        for x in range(10, 22)
    )
    file = tmp_path / f"{day}.csv"
    file.write_text("qmgr,put_seq,put_time,object_name,open_id\n" + "".join(rows))
    lake.load(file)


@pytest.fixture(scope="module")
def monday(spark, tmp_path_factory):
    """A folder with Monday's files, and a lake in which nothing is validated or routed."""
    folder = tmp_path_factory.mktemp("monday")
    with cw.lake(folder / "lake", spark=spark, create=True) as lake:
        ingest(lake, folder, "monday")
        load(lake, folder, "monday")
    return folder


@pytest.fixture
def lake(spark, monday, tmp_path):
    shutil.copytree(monday, tmp_path, dirs_exist_ok=True)
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        yield lake


def failed(result):
    return {x["gate"] for x in result.to_json()["results"] if x["verdict"] != "PASSED"}


def test_a_late_snapshot_is_checked_too(lake, tmp_path):
    ingest(lake, tmp_path, "wednesday")
    ingest(lake, tmp_path, "tuesday", "LAA")
    result = lake.validate()
    report = result.to_json()
    assert result.failed
    assert (report["subject"], report["used"]) == ("tuesday", "monday")
    assert [x["subject"] for x in report["others"]] == ["monday", "wednesday"]
    again = lake.validate().to_json()
    assert (again["subject"], again["errors"], again["others"]) == ("wednesday", 0, [])


@pytest.mark.core
def test_snapshots_are_validated_with_one_commit_and_a_fault_is_explained_once(lake, tmp_path):
    ingest(lake, tmp_path, "tuesday", "LAA")
    ingest(lake, tmp_path, "wednesday", "LAA")
    written = []
    with watching_writes(after=lambda _lake, table: written.append(table)):
        result = lake.validate()
    assert [written.count(x) for x in ("snapshots", "gate_results", "gate_failures")] == [1, 1, 1]

    report = result.to_json()
    others = [(x["subject"], x["status"], x["used"]) for x in report["others"]]
    assert others == [("monday", "VALID", None), ("tuesday", "QUARANTINED", "monday")]
    stored = dict(lake.table("snapshots").select("snapshot_id", "status").collect())
    assert stored == {"monday": "VALID", "tuesday": "QUARANTINED", "wednesday": "QUARANTINED"}
    assert lake.table("gate_results").select("validation_id", "snapshot_id").distinct().count() == 3
    assert str(result).count("Why") == str(lake.validate("wednesday")).count("Why") > 0


def test_a_changed_snapshot_or_a_broken_gate_leaves_it_unchecked(lake, tmp_path):
    (tmp_path / "ours.yml").write_text("suite: s\nrules: [{id: r, title: t, sql: SELECT nothing}]")
    lake.validate(gates=tmp_path / "ours.yml")
    assert unchecked_snapshots(lake.tables) == ["monday"]
    lake.validate()
    assert unchecked_snapshots(lake.tables) == []
    ingest(lake, tmp_path, "monday", "LAC")
    assert unchecked_snapshots(lake.tables) == ["monday"]


@pytest.mark.core
def test_routing_validates_an_unchecked_snapshot_and_skips_a_broken_one(lake, tmp_path):
    ingest(lake, tmp_path, "tuesday", "LAA")
    load(lake, tmp_path, "tuesday")
    run = lake.route()
    assert {row.snapshot_id for row in lake.outcomes().collect()} == {"monday"}
    assert "QUARANTINED" in {doubt.kind for doubt in run.run.doubts}
    assert unchecked_snapshots(lake.tables) == []


def test_routing_can_wait_for_the_users_own_validation(lake, spark, tmp_path):
    settings = {"unchecked_snapshots": "reject"}
    with cw.lake(tmp_path / "lake", spark=spark, settings=settings) as strict:
        for step in (strict.route, strict.restate):
            with pytest.raises(LakeStateError, match="monday"):
                step()
        assert lake.outcomes().isEmpty()
        lake.validate()
        assert strict.route().to_json()["messages"] == 12


def test_a_snapshot_that_arrives_during_a_run_is_rejected(lake, spark, tmp_path, monkeypatch):
    def after_an_ingest(*arguments):
        ingest(lake, tmp_path, "tuesday")
        original(*arguments)

    lake.validate()
    original, settings = route_lake.route_with_hops, {"unchecked_snapshots": "reject"}
    with cw.lake(tmp_path / "lake", spark=spark, settings=settings) as strict:
        with monkeypatch.context() as patch:
            patch.setattr(route_lake, "route_with_hops", after_an_ingest)
            with pytest.raises(LakeStateError, match="tuesday"):
                strict.route(hops=3)
        assert (lake.tables.count("outcomes"), lake.tables.count("hops")) == (0, 0)
        lake.validate()
        strict.route(hops=3)
    assert lake.table("hops").where("hop = 1").count() == 12


def test_results_are_reused_only_for_the_same_content_and_gates(spark, tmp_path):
    # Rows name their source files, so both days must be ingested from one folder.
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True)
    ingest(lake, tmp_path, "monday")
    load(lake, tmp_path, "monday")
    status = "CHANNEL(TO.A) CHLTYPE(CLUSSDR) RQMNAME(A) STATUS(RETRYING) XQMSGSA(9)"
    (tmp_path / "LAB/L.txt").write_text(f"AMQ8417I: Display Channel Status details.\n   {status}\n")
    ingest(lake, tmp_path, "monday")
    first = lake.validate().to_json()
    ingest(lake, tmp_path, "tuesday")
    second = lake.validate().to_json()
    assert (first["reused_from"], second["reused_from"]) == (None, first["validation_id"])
    assert first["causes"]
    assert all(first[x] == second[x] for x in ("results", "causes", "status"))
    (tmp_path / "ours.yml").write_text("suite: ours\nseverities: {dead-end: error}")
    assert lake.validate(gates=tmp_path / "ours.yml").failed
    ingest(lake, tmp_path, "wednesday", "LAA")
    assert lake.validate().failed


def test_a_period_limits_the_gates_and_a_backlog_hides_no_loss(lake, tmp_path):
    load(lake, tmp_path, "tuesday")
    lake.route(hops=2)
    assert not failed(lake.validate(outcomes=True, since="2026-09-14T09:15:00Z"))
    DeltaTable(tmp_path / "lake/outcomes").delete("put_seq = 1421")
    load(lake, tmp_path, "wednesday")
    assert failed(lake.validate(outcomes=True, since="2026-09-15", until="2026-09-16")) == set()
    assert failed(lake.validate(outcomes=True, until="2026-09-15")) == {"outcomes.lost"}
    with pytest.raises(UsageError, match="outcomes=True"):
        lake.validate(since="2d")


NO_ALIASES = {"id": "policy", "title": "t", "runs_on": "any"} | {
    "sql": "SELECT queue FROM queues WHERE qtype = 'QALIAS'"
}
NO_QUEUES = {"type": "expect_table_row_count_to_equal", "kwargs": {"value": 0}}
POLICY = {"quarantine": False}


def suite_file(folder, content):
    file = folder / "ours.json"
    file.write_text(json.dumps(content))
    return file


def test_each_form_of_a_policy_fails_without_a_quarantine(lake, tmp_path):
    """A single gate that is not read as a policy would quarantine the snapshot."""
    suites = [
        {"suite": "rules", "rules": [NO_ALIASES], **POLICY},
        {"suite": "severities", "severities": {"dead-end": "error"}, **POLICY},
        {"name": "queues", "expectations": [NO_QUEUES], "meta": {"clwl": POLICY}},
        {"name": "queue_managers", "expectations": [NO_QUEUES | {"meta": {"clwl": POLICY}}]},
    ]
    files = [tmp_path / f"suite{number}.json" for number in range(len(suites))]
    for file, suite in zip(files, suites, strict=True):
        file.write_text(json.dumps(suite))

    result = lake.validate(gates=files)
    errors = result.findings.query("severity == 'error'")["gate"]
    assert set(errors) == {"policy", "dead-end", "queues.1", "queue_managers.1"}
    assert (result.failed, result.value.quarantines, result.status) == (True, False, "VALID")
    assert unchecked_snapshots(lake.tables) == []


def test_a_failed_policy_does_not_hide_an_invalid_snapshot(lake, tmp_path):
    ingest(lake, tmp_path, "tuesday", "LAA")
    ingest(lake, tmp_path, "wednesday")
    suite = {"suite": "s", "rules": [NO_ALIASES], "severities": {"channel-of-two": "error"}}
    report = lake.validate(gates=suite_file(tmp_path, suite | POLICY)).value
    assert (report.subject, report.quarantines, report.used) == ("tuesday", True, "monday")


def stored_validations(lake):
    return sorted(lake.table("gate_results").select("scope", "validation_id").distinct().collect())


@pytest.mark.core
def test_a_healthy_job_writes_each_table_of_the_gates_once(lake):
    written = []
    with watching_writes(after=lambda _lake, table: written.append(table)):
        lake.daily()
    tables = ["gate_failures", "gate_results"]
    assert [table for table in written if table in tables] == tables
    assert [scope for scope, _ in stored_validations(lake)] == ["outcomes", "topology"]


@pytest.mark.core
def test_a_killed_job_has_stored_its_failed_gate(lake, tmp_path):
    ingest(lake, tmp_path, "tuesday", "LAA")
    with killed_before("outcomes") as kill:
        lake.daily()
    assert kill.happened
    assert lake.table("gate_failures").where("severity = 'error'").count()
    assert lake.table("gate_results").where("severity = 'error' AND verdict = 'FAILED'").count()


def test_the_retry_of_a_killed_job_checks_its_snapshot_again(lake, spark, tmp_path):
    with killed_after("outcomes") as kill:
        lake.daily()
    assert kill.happened
    with cw.lake(tmp_path / "lake", spark=spark) as retried:
        assert unchecked_snapshots(retried.tables) == ["monday"]
        retried.daily()
        assert [scope for scope, _ in stored_validations(retried)] == ["outcomes", "topology"]


def test_a_job_that_stops_with_an_error_stores_its_validation(lake, monkeypatch):
    monkeypatch.setattr(daily, "route_new_puts", Mock(side_effect=LakeStateError("broken")))
    with pytest.raises(LakeStateError, match="broken"):
        lake.daily()
    assert [scope for scope, _ in stored_validations(lake)] == ["topology"]
