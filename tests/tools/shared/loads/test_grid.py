"""The sweep's peak hours against declared limits, and their drawing."""

import shutil
from xml.etree import ElementTree as ET

import pytest
from support.output.reports import saved_documents
from support.platforms.spark_jobs import temporary_schema
from tools.shared.loads.estates import puts_of, route, tables_of

import clwl_spark as cw
from clwl_spark.errors import UsageError
from clwl_spark.tools.shared import weighted_puts
from clwl_spark.tools.shared.loads import traffic

pytestmark = pytest.mark.full

L1_DOWN = "queue manager L1 down"


@pytest.fixture
def declare(tmp_path):
    def write(*facts):
        file = tmp_path / "intent.yml"
        file.write_text("assertions:\n" + "".join(f"  - {fact}\n" for fact in facts))
        return file

    return write


@pytest.mark.core
def test_a_failure_that_overloads_a_host_is_harm(lake, declare):
    options = {
        "puts": {("GW", "PAY"): 400},
        "assertions": declare("load(PAY on L*) <= 300 per hour"),
    }
    fitting = lake.sweep("channels", **options)
    assert set(fitting["verdict"]) == {fitting.attrs["verdict"]} == {"ok"}

    grown = lake.sweep("channels", traffic_times=1.2, **options)
    assert grown.attrs["verdict"] == "harm"
    harmful = grown[grown["verdict"] == "harm"]
    assert dict(zip(harmful["name"], harmful["overloaded"], strict=True)) == {
        "K.L2": ["PAY on L1"],
        "K.L3": ["PAY on L1"],
    }
    worst = harmful.iloc[0]["loads"][0]
    assert (worst["usual"], worst["peak"], worst["headroom"]) == (240, 320, -20)


@pytest.mark.parametrize(
    ("facts", "usual", "during"),
    [
        (["load(PAY on L2) <= 110 per hour"], 110, 110),
        (["load(PAY on L2) < 200 per hour when any queue manager down"], 199, 199),
        (["load(PAY on L2) <= 9 per hour when queue manager L3 down"], None, None),
        (
            [
                "load(PAY on L2) <= 110 per hour",
                "load(PAY on L2) <= 210 per hour when any queue manager down",
                "load(PAY on L2) <= 150 per hour when any queue manager down and traffic times 0.5",
            ],
            110,
            210,
        ),
    ],
)
def test_the_limit_that_describes_a_failure_best_applies(lake, declare, facts, usual, during):
    cells = lake.load_grid(assertions=declare(*facts)).cells.query("queue == 'PAY'")
    limits = cells.set_index("failure")["limit"].fillna(0)
    assert (limits[""], limits[L1_DOWN]) == (usual or 0, during or 0)


def test_less_traffic_is_not_held_to_a_lower_limit_than_more(lake, declare):
    file = declare(
        "load(PAY on L2) <= 210 per hour when any queue manager down",
        "load(PAY on L2) <= 420 per hour when any queue manager down and traffic times 2",
    )
    for factor, limit in ((1, 210), (1.5, 420), (2, 420), (3, 420)):
        cells = lake.load_grid(assertions=file, traffic_times=factor).cells
        assert set(cells.query("queue == 'PAY'")["limit"]) == {limit}


def test_the_drawing_names_the_overloads_of_queues_hosts_and_channels(lake, declare):
    file = declare(
        "load(PAY on L2) <= 190 per hour",
        "load(queue manager L3) <= 150 per hour",
        "load(channel K.L1) <= 250 per hour",
    )
    chart = lake.load_grid(assertions=file)
    over = chart.cells.query("headroom < 0")
    assert set(zip(over["failure"], over["host"], over["headroom"], strict=True)) == {
        (L1_DOWN, "L2", -10),
        (L1_DOWN, "L3", -50),
        ("queue manager L2 down", "L1", -17),
        ("queue manager L3 down", "L1", -17),
    }
    text = " ".join(ET.fromstring(chart.svg).itertext())  # noqa: S314
    assert "L3 (133%), PAY on L2 (105%)" in text


def test_a_gateways_load_is_what_it_gets_over_channels(lake, declare):
    file = declare("load(queue manager GW) <= 150 per hour")
    usual = lake.load_grid(assertions=file).cells.query("failure == '' and host == 'GW'")
    assert usual[["peak", "headroom"]].to_numpy().tolist() == [[200, -50]]
    assert lake.assert_(file).to_json()["failed"] == 1  # noqa: PT009


def test_a_share_allows_for_the_turns_that_another_queue_takes(lake, declare):
    file = declare("share(BOTH to B) between 45% and 55%", "share(BOTH to B) between 70% and 80%")
    results = lake.assert_(file).to_json()["results"]  # noqa: PT009
    assert [result["verdict"] for result in results] == ["FAILED", "PASSED"]


def test_diagnose_blames_shared_channels_with_the_stored_split(lake):
    query = "SELECT share FROM host_shares WHERE queue = 'BOTH' AND host = 'B'"
    ((share,),) = lake.sql(query).collect()
    causes = lake.diagnose(qmgr="MIX", object_name="BOTH").causes
    (cause,) = (cause for cause in causes if cause["kind"] == "shared-channels")
    assert f"{share:.0%}" in cause["summary"] or f"{share:.1%}" in cause["summary"]


def test_routed_messages_are_read_from_the_stored_counts(lake, monkeypatch):
    monkeypatch.setattr(traffic, "weighted_from_messages", None)
    assert lake.load_grid().cells.query("host == 'L2'")["peak"].max() == 200


def test_the_messages_give_the_same_grid_as_the_counts(lake, monkeypatch):
    period = {"since": "2026-12-08T22:33:00Z", "until": "2026-12-08T23:47:00Z"}
    counted = lake.load_grid(**period).cells
    monkeypatch.setattr(weighted_puts, "counted_puts", lambda *_, **__: None)
    assert lake.load_grid(**period).cells.equals(counted)


@pytest.mark.parametrize("factor", [0, -1, float("nan"), float("inf")])
def test_a_factor_must_be_a_positive_number(lake, factor):
    with pytest.raises(UsageError, match="traffic_times="):
        lake.sweep(traffic_times=factor)


def test_limits_without_messages_are_not_an_all_clear(spark, tmp_path, declare):
    channels = [(name, "K", {}) for name in ("APP", "A", "B")]
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as empty:
        empty.ingest(tables_of(channels, [(host, "Q", "K", {}) for host in "AB"]), snapshot="S")
        cases = empty.sweep(assertions=declare("load(Q on A) <= 5 per hour"))
    assert cases.attrs["verdict"] == "unknown"


def test_expired_hours_are_named_and_clear_no_period_that_has_them(spark, tmp_path, declare):
    channels = [(name, "K", {}) for name in ("APP", "A", "B")]
    tables = tables_of(channels, [(host, "Q", "K", {}) for host in "AB"])
    puts = puts_of({("APP", "Q", 0): 200, ("APP", "Q", 48): 20})
    first, last = puts["put_time"].min().isoformat(), puts["put_time"].max()
    horizon = last.floor("D").isoformat()
    file = declare("load(Q on A) <= 50 per hour")
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        route(lake, tables, puts, "UTC")
        lake.maintain(expire_before=horizon)

        def swept(**period):
            result = lake.sweep("channels", assertions=file, **period).attrs
            return result["verdict"], result["expired_before"]

        assert swept() == ("ok", horizon)
        assert swept(since=first) == ("unknown", horizon)
        assert swept(since=horizon) == ("ok", None)

        def verdicts(**period):
            change = lake.what_if("ALTER QLOCAL(Q) MAXDEPTH(9999) ON A", assertions=file, **period)
            (proposed,) = change.to_json()["assertions"]["results"]
            gates = lake.validate(outcomes=True, gates=file, **period).to_json()["results"]
            (real,) = (gate for gate in gates if gate["gate"].startswith("load("))
            return proposed["verdict"], real["verdict"]

        assert verdicts(since=first) == verdicts(until=horizon) == ("ERROR", "FAILED")
        assert verdicts(since=horizon) == ("PASSED", "PASSED")


@pytest.mark.slow
def test_a_jobs_report_has_the_grid_only_if_a_limit_assumes_a_failure(spark, tmp_path, declare):
    channels = [(name, "K", {}) for name in ("APP", "A", "B")]
    tables = tables_of(channels, [(host, "Q", "K", {}) for host in "AB"])
    report = tmp_path / "report"

    def has_grid():
        drawing = saved_documents(report / "report.html")["traffic/grid"]["drawing"]
        shutil.rmtree(report)
        return bool(drawing)

    with cw.lake(tmp_path / "lake", create=True, spark=spark) as fresh:
        job = {"valid_from": "2026-12-08T00:00:00Z", "time_zone": "UTC", "report": report}
        fresh.daily(tables, puts_of({("APP", "Q", 0): 10}), **job)
        assert not has_grid()
        fresh.report(report)
        assert has_grid()
        gates = declare("load(Q on A) <= 50 per hour when any queue manager down")
        fresh.daily(tables, puts_of({("APP", "Q", 1): 10}), gates=gates, **job)
        assert has_grid()


@pytest.mark.slow
@pytest.mark.spark
def test_a_catalog_has_the_load_and_its_sweep(spark, tmp_path, declare):
    channels = [(name, "K", {}) for name in ("APP", "A", "B")] + [("DR", "K", {"clwlprty": 0})]
    tables = tables_of(channels, [(host, "Q", "K", {}) for host in ("A", "B", "DR")])
    settings = {"checkpoints": str(tmp_path / "checkpoints")}
    with (
        temporary_schema(spark, "load_grid", tmp_path / "schema") as schema,
        cw.lake(catalog=schema, spark=spark, create=True, settings=settings) as stored,
    ):
        puts = puts_of({("APP", "Q", 0): 10, ("APP", "Q", 1): 40})
        route(stored, tables, puts, "Europe/Berlin")
        stored.create_views()
        next_day = spark.table(f"{schema}.host_load").where("put_date = '2026-12-09'")
        assert dict(next_day.select("host", "messages").collect()) == {"A": 20, "B": 20, "DR": 0}
        covered = spark.table(f"{schema}.coverage").where("kind = 'definitions' AND is_covered")
        assert {row.source for row in covered.collect()} == {"APP", "A", "B", "DR"}
        cases = stored.sweep(assertions=declare("load(Q on B) <= 30 per hour"))
    assert cases.query("verdict == 'harm'")["name"].tolist() == ["K.A"]
