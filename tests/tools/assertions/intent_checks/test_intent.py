"""Shares, standbys and loads, in the daily job and against a proposed topology.

One lake has several estates, each with its own prefix. In each, APP puts to IN, which LIVE1 and
LIVE2 share. DR is their standby by a lower priority.
"""

# ruff: noqa: PT009  (`assert_` is our method)

import json
import random
import shutil
import subprocess
import sys
from datetime import UTC, datetime, timedelta

import pandas as pd
import pytest
from cli.readme_commands import ROOT, steps_of

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.errors import SettingsError

pytestmark = pytest.mark.full

DAY = datetime(2026, 3, 27, tzinfo=UTC)
HOSTS = {"LIVE1": 5, "LIVE2": 5, "DR": 0}
ESTATES = {
    "RANK": "DR has a higher rank from 09:00 to 12:00",
    "GATE": "the same, behind a gateway",
    "OVER": "both live hosts are unreachable from 09:00 to 12:00, and a handle stays with DR",
    "HALF": "LIVE1 is unreachable from 09:00 to 12:00",
    "BIND": "two handles stay with their hosts, and one is much busier",
    "OPENS": "a new handle is opened for every five messages",
    "SPIKE": "LIVE1 has a little more weight from 09:00 to 12:00, and the traffic triples at 10:00",
    "LOCAL": "the same weights, and an application on DR puts locally",
    "FEW": "one to three messages in an hour",
    "TWO": "another queue takes turns on the same channels",
}
FAILING = {
    "share(RANK.IN to RANK.LIVE1) between 45% and 55%": "CLWLRANK(1)",
    "share(RANK.IN from RANK.APP to RANK.LIVE2) >= 45%": "CLWLRANK(1)",
    "share(RANK.IN over RANK.DR) = 0": "CLWLRANK(1)",
    "standby(RANK.IN on RANK.DR)": "CLWLRANK(1)",
    "load(RANK.DR) < 60 per hour": "CLWLRANK(1)",
    "share(GATE.IN to GATE.LIVE*) between 45% and 55%": "CLWLRANK(1)",
    "standby(GATE.* on *.DR)": "CLWLRANK(1)",
    "load(GATE.IN on *) <= 30 per hour": "CLWLRANK(1)",
    "load(channel GATE.D*) <= 0 per hour": "CLWLRANK(1)",
    "share(HALF.IN to HALF.LIVE2) <= 55%": "RETRYING",
    "load(HALF.IN on HALF.LIVE2) <= 40 per hour": "RETRYING",
    "load(LOCAL.IN on LOCAL.LIVE1) <= 31 per hour": "CLWLWGHT(65)",
}
WITHOUT_A_CHANGE = {
    "share(BIND.IN to BIND.LIVE1) between 45% and 55%": "each handle",
    "load(SPIKE.IN on SPIKE.LIVE1) <= 50 per hour": "No recent change",
    "load(SPIKE.LIVE1) <= 50 per hour": "No recent change",
    "standby(LOCAL.IN on LOCAL.DR)": "CLWLUSEQ",
}
OTHER_FAILING = [
    "load(GATE.GW) <= 59 per hour",
    "load(FEW.IN on FEW.LIVE1) <= 2 per hour when any queue manager down",
    "load(GATE.IN on GATE.LIVE1) <= 100 per hour when GATE.LIVE2 down and traffic times 2",
]
MATCHING_NOTHING = [
    "share(NOPE to RANK.LIVE1) <= 90%",
    "share(RANK.IN to NOPE*) <= 90%",
    "share(RANK.* to FEW.*) <= 90%",
    "share(RANK.IN from NOPE to RANK.LIVE1) <= 90%",
    "standby(RANK.IN on RANK.APP)",
    "load(RANK.IN on FEW.DR) <= 9 per hour",
    "load(GATE.ALIAS on GATE.GW) <= 9 per hour",
    "load(channel RANK.DR on FEW.APP) <= 9 per hour",
    "load(RANK.DR) <= 900 per hour when NOPE down",
]
HEALTHY = [
    *(f"standby({name}.IN on {name}.DR)" for name in ("OVER", "HALF", "BIND", "FEW", "TWO")),
    *(f"share({name}.IN to *.LIVE*) between 45% and 55%" for name in ("OPENS", "FEW", "TWO")),
    "share(OVER.IN to OVER.LIVE1) between 45% and 55%",
    "share(GATE.ALIAS to GATE.GW) = 1",
    "load(GATE.GW) <= 60 per hour",
    "load(GATE.IN on GATE.LIVE1) <= 60 per hour when any queue manager down",
    "load(channel RANK.LIVE1 on RANK.APP) <= 31 per hour",
]
STATIC = "reachable(RANK.IN from RANK.APP) when any queue manager down"


def estate_tables():
    channels, queues, status = [], [], []
    for name in ESTATES:
        members = {**HOSTS, "GW" if name == "GATE" else "APP": 5}
        for member, priority in members.items():
            row = {"qmgr": f"{name}.{member}", "channel": f"{name}.{member}", "cluster": name}
            channels.append(row | {"clwlprty": priority})
        for queue in ("IN", "OTHER") if name == "TWO" else ("IN",):
            row = {"queue": f"{name}.{queue}", "cluster": name, "qtype": "QLOCAL"}
            queues += [row | {"qmgr": f"{name}.{host}"} for host in HOSTS]
    channels += [
        {"qmgr": f"GATE.{member}", "channel": f"OUT.{member}", "cluster": "OUT"}
        for member in ("APP", "GW")
    ]
    alias = {"queue": "GATE.ALIAS", "qtype": "QALIAS", "target": "GATE.IN"}
    queues.append({"qmgr": "GATE.GW", "cluster": "OUT", **alias})

    history = []
    for hour, is_faulty in ((0, False), (9, True), (12, False)):
        at = DAY + timedelta(hours=hour)
        for row in channels:
            rank = int(is_faulty and row["qmgr"] in ("RANK.DR", "GATE.DR"))
            weight = 65 if is_faulty and row["qmgr"] in ("SPIKE.LIVE1", "LOCAL.LIVE1") else 50
            history.append({"clwlprty": 5, **row, "clwlrank": rank, "clwlwght": weight, "at": at})
        for host in ("OVER.LIVE1", "OVER.LIVE2", "HALF.LIVE1"):
            sender = {"qmgr": f"{host[:4]}.APP", "channel": host, "chltype": "CLUSSDR"}
            state = "RETRYING" if is_faulty else "RUNNING"
            status.append(sender | {"remote_qmgr": host, "status": state, "at": at})
    names = sorted({row["qmgr"] for row in channels})
    return {
        "queue_managers": pd.DataFrame({"qmgr": names, "at": DAY}),
        "cluster_channels": pd.DataFrame(history),
        "queues": pd.DataFrame(queues).assign(defbind="NOTFIXED", at=DAY),
        "channel_status": pd.DataFrame(status),
    }


def estate_puts():
    chance = random.Random(1)
    rows = []

    def put(name, minute, queue="IN", handle=None, sender="APP"):
        time = DAY + timedelta(minutes=minute)
        bind = "ON_OPEN" if handle else "NOT_FIXED"
        rows.append((f"{name}.{sender}", f"{name}.{queue}", time, bind, handle))

    for minute in range(7 * 60, 15 * 60):
        for name in ("RANK", "OVER", "HALF", "SPIKE", "LOCAL"):
            put(name, minute)
        put("OPENS", minute, handle=(minute + 2) // 5)
        if minute // 60 == 10:
            put("SPIKE", minute + 0.3)
            put("SPIKE", minute + 0.6)
        if minute % 10 == 0:
            put("LOCAL", minute, sender="DR")
        put("GATE", minute, "ALIAS")
        put("BIND", minute, handle=1 if minute % 10 else 2)
        put("TWO", minute, chance.choice(["IN", "OTHER"]))
        if minute >= 10 * 60:
            put("OVER", minute + 0.5, handle=3)
        if minute % 60 <= minute // 60 % 3:
            put("FEW", minute)
    columns = ["qmgr", "object_name", "put_time", "bind", "open_id"]
    return pd.DataFrame(rows, columns=columns).astype({"open_id": "Int64"})


def write_file(folder, facts):
    path = folder / "intent.yml"
    path.write_text("assertions:\n" + "".join(f"  - {fact}\n" for fact in facts))
    return path


def run_job(lake, file, **options):
    tables, puts = estate_tables(), estate_puts()
    period = {"feed": "pay", "period": "2026-03-27", "time_zone": "UTC"}
    return lake.daily(tables, puts, as_of="at", gates=file, **period, **options)


@pytest.fixture(scope="module")
def night(tmp_path_factory):
    """The lake's path, the job's JSON, and the alert that it sent."""
    folder = tmp_path_factory.mktemp("intent")
    facts = [*FAILING, *WITHOUT_A_CHANGE, *OTHER_FAILING, *MATCHING_NOTHING, *HEALTHY, STATIC]
    file = write_file(folder, [json.dumps({"name": fact, "fact": fact}) for fact in facts])
    alert = folder / "alert.json"
    with cw.lake(folder / "lake", create=True) as lake:
        result = run_job(lake, file, on_failure=f"cp /dev/stdin {alert}")
    return folder / "lake", result.to_json(), json.loads(alert.read_text())


@pytest.fixture
def lake(night, tmp_path):
    with cw.lake(shutil.copytree(night[0], tmp_path / "lake")) as copy:
        yield copy


def gate_of(night, fact, step="validate_outcomes"):
    (gate,) = (gate for gate in night[1][step]["results"] if gate["gate"] == fact)
    return gate


@pytest.mark.core
@pytest.mark.parametrize(("fact", "cause"), FAILING.items())
def test_a_failure_names_its_hours_and_the_change(night, fact, cause):
    rows = gate_of(night, fact)["rows"]
    assert rows
    for row in rows:
        assert (row["since"], row["until"]) == ("2026-03-27 09:00 UTC", "2026-03-27 12:00 UTC")
        assert cause in row["detail"]


@pytest.mark.parametrize(("fact", "reason"), WITHOUT_A_CHANGE.items())
def test_a_failure_that_no_change_caused_blames_none(night, fact, reason):
    (row,) = gate_of(night, fact)["rows"]
    assert reason in row["detail"]
    assert "CLWLWGHT" not in row["detail"]


@pytest.mark.core
@pytest.mark.parametrize("fact", HEALTHY)
def test_healthy_hours_pass(night, fact):
    assert gate_of(night, fact)["rows"] == []


@pytest.mark.parametrize("fact", [*OTHER_FAILING, *MATCHING_NOTHING])
def test_an_overload_or_an_assertion_that_matches_nothing_fails(night, fact):
    gate = gate_of(night, fact)
    assert gate["verdict"] == "FAILED"
    assert ("cannot be evaluated" in gate["rows"][0]["detail"]) == (fact in MATCHING_NOTHING)


def test_an_assertion_about_one_put_is_checked_with_each_snapshot_and_quarantines_none(night):
    validation = night[1]["validate"]
    assert gate_of(night, STATIC, "validate")["verdict"] == "FAILED"
    assert {report["status"] for report in [validation, *validation["others"]]} == {"VALID"}


def test_a_failure_is_stored_and_reaches_the_alert_and_the_metrics(night, lake):
    fact = "standby(RANK.IN on RANK.DR)"
    assert fact in [gate["gate"] for gate in night[2]["failed_gates"]]
    assert fact in {row.gate for row in lake.sql("SELECT gate FROM gate_failures").collect()}
    assert fact in json.dumps(lake.metrics().to_json())


def test_a_declared_standby_gets_no_warning_until_a_job_withdraws_it(night, lake, tmp_path):
    def warns():
        answers = [lake.diagnose(), lake.lint(), lake.validate()]
        return ["FEW.IN on FEW.DR" in json.dumps(answer.to_json()) for answer in answers]

    assert "FEW.IN on FEW.DR" not in json.dumps(night[1]["validate"])
    assert warns() == [False] * 3
    (tmp_path / "intent.yml").write_text("assertions: []")
    lake.daily(gates=tmp_path / "intent.yml")
    assert warns() == [True] * 3


PROPOSED = {
    "share(GATE.IN to GATE.LIVE1) = 50%": "PASSED",
    "share(GATE.IN to GATE.LIVE1) between 10% and 40%": "FAILED",
    "not share(GATE.IN to GATE.LIVE1) between 10% and 40%": "PASSED",
    "share(GATE.ALIAS from GATE.APP to GATE.LIVE1) between 45% and 55%": "PASSED",
    "share(GATE.IN to GATE.LIVE1) = 1 when GATE.LIVE2 down": "PASSED",
    "standby(GATE.IN on GATE.DR) when GATE.LIVE1 down and GATE.LIVE2 down": "PASSED",
    "standby(FEW.IN on FEW.LIVE1)": "FAILED",
    "load(GATE.IN on GATE.LIVE*) <= 30 per hour": "PASSED",
    "load(GATE.IN on GATE.LIVE*) < 30 per hour": "FAILED",
    "load(GATE.GW) <= 60 per hour": "PASSED",
    "load(LOCAL.DR) <= 6 per hour": "PASSED",
    "load(LOCAL.DR) < 6 per hour": "FAILED",
    "standby(LOCAL.IN on LOCAL.DR)": "FAILED",
    "load(GATE.GW) <= 89 per hour when traffic times 1.5": "FAILED",
    "load(channel GATE.LIVE1) <= 59 per hour when any channel down": "FAILED",
    **dict.fromkeys(MATCHING_NOTHING, "ERROR"),
}


@pytest.mark.core
def test_assert_checks_a_snapshot_with_the_stored_traffic(lake, tmp_path):
    checked = lake.assert_(write_file(tmp_path, PROPOSED))
    results = checked.to_json()["results"]
    assert dict(zip(PROPOSED, (result["verdict"] for result in results), strict=True)) == PROPOSED
    assert checked.to_json()["snapshot_id"] in str(checked)


@pytest.mark.parametrize("command", ["assert", "validate --gates"])
@pytest.mark.parametrize(("count", "code"), [(200, 0), (202, 1)])
def test_stated_puts_replace_the_stored_traffic(night, tmp_path, command, count, code):
    copy = shutil.copytree(night[0], tmp_path / "lake")
    file = write_file(tmp_path, ["load(FEW.IN on FEW.LIVE1) <= 100 per hour"])
    put = f"FEW.APP:FEW.IN={count}"
    assert main([*command.split(), str(file), "--lake", str(copy), "--put", put]) == code


@pytest.mark.parametrize(
    ("limit", "weight", "verdict"),
    [(31, 99, "harm"), (45, 99, "ok"), (9, 99, "harm"), (9, 25, "ok")],
)
def test_a_review_fails_if_a_change_overloads_a_host_or_does_so_more(
    lake, tmp_path, limit, weight, verdict
):
    file = write_file(tmp_path, [f"load(GATE.IN on GATE.LIVE1) <= {limit} per hour"])
    script = tmp_path / "GATE.LIVE1.mqsc"
    script.write_text(f"ALTER CHANNEL(GATE.LIVE1) CHLTYPE(CLUSRCVR) CLWLWGHT({weight})\n")
    assert lake.review(script=script, assertions=file).verdict == verdict


@pytest.mark.parametrize(("change", "code"), [("DESCR('live')", 0), ("CLWLWGHT(52)", 1)])
def test_a_review_needs_traffic_for_a_limit_only_if_a_path_changes(tmp_path, change, code):
    for folder, attribute in (("before", ""), ("after", change)):
        (tmp_path / folder).mkdir()
        for host in ("APP", "LIVE1", "LIVE2"):
            own = attribute if host == "LIVE1" else ""
            lines = [
                "ALTER QMGR REPOS(PAY)",
                f"DEFINE CHANNEL({host}) CHLTYPE(CLUSRCVR) CONNAME({host}) CLUSTER(PAY) {own}",
                "" if host == "APP" else "DEFINE QLOCAL(IN) CLUSTER(PAY) DEFBIND(NOTFIXED)",
            ]
            (tmp_path / folder / f"{host}.mqsc").write_text("\n".join(lines))
    file = write_file(tmp_path, ["load(IN on LIVE*) <= 300 per hour"])
    arguments = ["review", tmp_path / "before", tmp_path / "after", "--assertions", file]
    assert main(list(map(str, arguments))) == code


def test_a_share_fails_if_a_change_makes_a_gateway_bind_to_one_host(lake, tmp_path):
    file = write_file(tmp_path, ["share(GATE.IN to GATE.LIVE1) between 45% and 55%"])
    changes = [
        "DELETE QALIAS(GATE.ALIAS) ON GATE.GW",
        "DEFINE QREMOTE(GATE.ANY) CLUSTER(OUT) ON GATE.GW",
        "DEFINE QREMOTE(GATE.ALIAS) RNAME(GATE.IN) RQMNAME(GATE.ANY) ON GATE.APP",
    ]

    def failures(*more):
        puts = {("GATE.APP", "GATE.ALIAS"): 100}
        result = lake.what_if(*changes, *more, assertions=file, puts=puts).to_json()["assertions"]
        assert not result["errors"]
        return result["failed"]

    assert failures() == 0
    assert failures("ALTER QLOCAL(GATE.IN) DEFBIND(OPEN) ON *") == 1


@pytest.mark.core
def test_a_review_checks_the_assertions_with_recorded_traffic_too(lake, tmp_path):
    file = write_file(tmp_path, ["load(FEW.IN on FEW.LIVE1) <= 60 per hour"])
    script = tmp_path / "FEW.LIVE1.mqsc"
    script.write_text("ALTER CHANNEL(FEW.LIVE1) CHLTYPE(CLUSRCVR) CLWLWGHT(99)\n")
    traffic = tmp_path / "puts.csv"
    times = pd.date_range(DAY, periods=100, freq="30s")
    puts = {"qmgr": "FEW.APP", "object_name": "FEW.IN", "put_time": times}
    pd.DataFrame(puts).to_csv(traffic, index=False)

    assert lake.review(script=script, assertions=file).verdict == "ok"
    assert lake.review(script=script, assertions=file, traffic=traffic).verdict == "harm"


@pytest.mark.core
@pytest.mark.parametrize("where", ["to FEW.LIVE*", "over FEW.LIVE*"])
def test_a_wildcard_still_matches_the_instance_that_a_change_deletes(lake, tmp_path, where):
    file = write_file(tmp_path, [f"share(FEW.IN {where}) >= 40%"])
    script = tmp_path / "FEW.LIVE2.mqsc"
    script.write_text("DELETE QLOCAL(FEW.IN)\n")
    puts = {("FEW.APP", "FEW.IN"): 100}

    assert lake.review(script=script, assertions=file, puts=puts).verdict == "harm"
    change = "DELETE QLOCAL(FEW.IN) ON FEW.LIVE2"
    assert lake.what_if(change, assertions=file, puts=puts).to_json()["assertions"]["failed"] == 1


def test_a_stated_put_that_fails_passes_no_limit(lake, tmp_path):
    file = write_file(tmp_path, ["load(FEW.IN on FEW.LIVE1) <= 100 per hour"])
    assert lake.assert_(file, puts={("FEW.APP", "FEW.INN"): 900}).to_json()["errors"] == 1


def test_what_if_fails_on_a_broken_assertion_and_leaves_a_new_standby_alone(lake, tmp_path):
    file = write_file(tmp_path, ["load(FEW.IN on FEW.LIVE1) <= 100 per hour"])
    puts = {("FEW.APP", "FEW.IN"): 200}
    assert lake.what_if("ENDMQM FEW.DR", assertions=file, puts=puts).verdict == "ok"
    assert lake.what_if("ENDMQM FEW.LIVE2", assertions=file, puts=puts).verdict == "harm"
    arguments = ["--lake", str(tmp_path / "lake"), "--assertions", str(file)]
    arguments += ["--put", "FEW.APP:FEW.IN=300", "--sweep", "clusters"]
    assert main(["what-if", *arguments]) == 1

    file = write_file(tmp_path, ["standby(FEW.IN on FEW.APP)"])
    new_host = "DEFINE QLOCAL(FEW.IN) CLUSTER(FEW) CLWLUSEQ(ANY) ON FEW.APP"
    assert lake.what_if(new_host, puts=puts).to_json()["new_hosts"]
    assert not lake.what_if(new_host, assertions=file, puts=puts).to_json()["new_hosts"]


def test_a_load_without_any_traffic_cannot_be_evaluated_but_a_share_can(tmp_path):
    facts = ["load(FEW.DR) <= 9 per hour", "share(FEW.IN to FEW.LIVE1) = 50%"]
    file = write_file(tmp_path, [*facts, "standby(GATE.IN on GATE.DR)"])
    with cw.lake(tmp_path / "lake", create=True) as lake:
        lake.daily(estate_tables(), as_of="at", time_zone="UTC")
        now = lake.assert_(file).to_json()["results"]
        faulty = lake.assert_(file, at="2026-03-27T10:00:00Z").to_json()["results"]
        with pytest.raises(SettingsError, match="none of your gates can run here"):
            lake.validate(observed=True, gates=file)
    assert [result["verdict"] for result in now] == ["ERROR", "PASSED", "PASSED"]
    assert faulty[2]["verdict"] == "FAILED"


@pytest.mark.spark
def test_the_guides_job_runs_in_a_spark_catalog(spark, tmp_path, monkeypatch):
    file, job, *others = steps_of((ROOT / "docs/how-to/balance.md").read_text(encoding="utf-8"))
    peaks = next(step for step in others if step.kind == "python")
    monkeypatch.chdir(tmp_path)
    (tmp_path / file.path).write_text(file.what)
    spark.sql(f"CREATE SCHEMA balance LOCATION '{tmp_path}/schema'")
    opening = 'cw.lake(catalog="spark_catalog.balance", spark=spark, settings=settings'
    names = {"spark": spark, "settings": {"checkpoints": str(tmp_path / "checkpoints")}}
    exec(job.what.replace('cw.lake("build/pay-lake"', opening), names)  # noqa: S102
    with names["lake"] as lake:
        gates = names["night"].to_json()["validate_outcomes"]["results"]
        failed = {gate["gate"]: gate["rows"] for gate in gates if gate["verdict"] != "PASSED"}
        assert [name.partition("(")[0] for name in failed] == ["share", "standby"]
        for (row,) in failed.values():
            assert (row["since"], row["until"]) == ("2026-03-27 09:00 UTC", "2026-03-27 12:00 UTC")
            assert "CLWLRANK(1)" in row["detail"]
        exec(peaks.what, names)  # noqa: S102
        assert dict(lake.sql(names["peaks"]).collect()) == {"DR1": 240, "LDN1": 120, "LDN2": 120}
        assert not lake.assert_(file.path).failed
        assert lake.sweep("queue-managers", traffic_times=2).attrs["verdict"] == "harm"


@pytest.mark.slow
def test_a_job_without_assertions_imports_none_of_their_code(lake, tmp_path):
    (tmp_path / "intent.yml").write_text("assertions: []")
    lake.daily(gates=tmp_path / "intent.yml")
    copy = tmp_path / "lake"
    program = (
        "import sys; from clwl_spark.cli import main\n"
        f"main(['daily', '--lake', {str(copy)!r}, '--quiet'])\n"
        "print([x for x in sys.modules if x.startswith('clwl_spark.tools')])"
    )
    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=True
    )
    assert done.stdout.splitlines()[-1] == "[]"
