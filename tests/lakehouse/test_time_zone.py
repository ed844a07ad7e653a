"""A date means the same day everywhere in a lake, also if that day has 23 or 25 hours."""

from collections import Counter
from datetime import date, datetime
from zoneinfo import ZoneInfo

import pandas as pd
import pytest
from lakehouse.questions.asking import duck
from support.estates.outage_estate import Capture, load, put
from support.kills.pipeline_lakes import START, write_cluster
from support.platforms.spark_jobs import temporary_schema

import clwl_spark as cw
from clwl_spark.errors import InputError, UsageError
from clwl_spark.lakehouse.questions.sql import views_script
from clwl_spark.lakehouse.store.ledger import Ledger
from clwl_spark.lakehouse.store.marks import read_mark
from clwl_spark.lakehouse.store.zone import lake_zone, zone_in_ledger
from clwl_spark.lakehouse.views.stored import create_views
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.spark.conf import with_settings
from clwl_spark.tables import TABLES
from clwl_spark.tables.backlogs import HELD_MARKS
from clwl_spark.tables.days import date_sql, round_down, round_down_sql
from clwl_spark.tables.timestamps import DAY, HOUR, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan, micros_before
from clwl_spark.tools.report.endings import read_endings

pytestmark = pytest.mark.core

NEW_YORK = "America/New_York"
HOURS = {"2026-03-07": 24, "2026-03-08": 23, "2026-11-01": 25}
"""The lengths of some days in New York."""


COUNTS = {"traffic": "sum(messages)", "dispositions_per_hour": "sum(messages)", "puts": "count(*)"}


def hourly(day, zone=NEW_YORK, queue="Q"):
    """Return a put for each hour of a local day."""
    end = (pd.Timestamp(day) + pd.Timedelta(days=1)).tz_localize(zone)
    times = pd.date_range(pd.Timestamp(f"{day} 00:20", tz=zone), end, freq="1h")
    return pd.DataFrame({"qmgr": "A", "object_name": queue, "put_time": times})


def by_date(lake, view, count="sum(messages)"):
    rows = lake.sql(f"SELECT put_date, {count} FROM {view} GROUP BY put_date").collect()  # noqa: S608
    return {str(day): messages for day, messages in rows}


def queues(lake):
    return Counter(lake.tables.in_memory("messages")["object_name"].to_pylist())


@pytest.fixture
def lake(spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        yield opened


@pytest.mark.quick
@pytest.mark.parametrize(
    ("zone", "day", "next_day", "hours"),
    [
        (NEW_YORK, "2026-03-08", "2026-03-09", 23),
        ("Europe/Paris", "2026-10-25", "2026-10-26", 25),
        ("America/Santiago", "2026-09-06", "2026-09-07", 23),  # It has no midnight.
    ],
)
def test_two_dates_select_a_local_day(zone, day, next_day, hours):
    span = TimeSpan.parse(day, next_day, ZoneInfo(zone))
    assert span.until - span.since == pd.Timedelta(hours=hours)
    last = to_epoch_micros(span.until) - 1
    assert round_down(last, DAY, ZoneInfo(zone)) == to_epoch_micros(span.since)
    assert micros_before("--since", "23:00", last, ZoneInfo(zone)) == last + 1 - HOUR


@pytest.mark.parametrize("name", ["UTC", NEW_YORK, "America/Santiago", "Asia/Kolkata"])
def test_sql_and_python_agree_on_hours_and_days(spark, name):
    zone = ZoneInfo(name)
    start = to_epoch_micros(START)
    times = spark.range(start, start + 300 * DAY, 5 * HOUR // 3)
    times = times.selectExpr("id", "timestamp_micros(id) AS at")
    rounded = (round_down_sql("at", width, zone) for width in (HOUR, DAY))
    for time, day, *starts in times.selectExpr("id", date_sql("at", zone), *rounded).collect():
        assert day == from_epoch_micros(time).astimezone(zone).date()
        assert starts == [round_down(time, HOUR, zone), round_down(time, DAY, zone)]


def test_later_calls_use_the_first_zone_for_dates_and_local_times(lake, tmp_path):
    file = tmp_path / "puts.csv"
    file.write_text("qmgr,object_name,put_time\nA,LOCAL,2026-03-09 23:30:00\n")
    with pytest.raises(InputError):
        lake.load(file)
    with pytest.raises(InputError, match="outside"):
        lake.load(file, feed="orders", period="2026-03-01", time_zone="Asia/Tokyo")
    lake.load(file, feed="orders", period="2026-03-09", time_zone=NEW_YORK)
    assert not lake.load(file, feed="orders", period="2026-03-09").written

    for day in HOURS:
        lake.load_frame(hourly(day, queue=day.replace("-", ".")), feed="orders", period=day)
    assert lake.unload("orders@2026-03-08").removed == 23
    assert queues(lake) == {"LOCAL": 1, "2026.03.07": 24, "2026.11.01": 25}

    # Another zone applies to its own file, but cannot change what a date means.
    with pytest.raises(UsageError, match="unclear"):
        lake.load(file, feed="orders", period="2026-03-09", time_zone="Asia/Tokyo")
    period = "2026-03-08T15:00Z/2026-03-09T15:00Z"
    loaded = lake.load(file, feed="tokyo", period=period, time_zone="Asia/Tokyo")
    assert loaded.first == datetime.fromisoformat("2026-03-09T14:30Z")
    assert lake_zone(lake.tables).key == NEW_YORK
    lake.load_frame(hourly("2026-03-10").assign(put_time=pd.Timestamp("2026-03-10 09:00")))
    assert lake.table("messages").where("put_time = '2026-03-10T13:00:00Z'").count() == 24


def test_a_date_takes_no_puts_of_a_delivery_with_other_midnights(lake):
    for day in ("2026-03-02", "2026-03-03"):
        start = pd.Timestamp(day, tz=NEW_YORK)
        period = (start, start + pd.Timedelta(days=1))
        lake.load_frame(hourly(day, queue=day.replace("-", ".")), feed="orders", period=period)

    with pytest.raises(InputError, match="would remove"):
        lake.unload("orders@2026-03-03")
    in_utc = hourly("2026-03-03", "UTC")
    with pytest.raises(InputError, match="would remove"):
        lake.load_frame(in_utc, feed="orders", period="2026-03-03", replace=True)
    assert sum(queues(lake).values()) == 48

    lake.init(time_zone=NEW_YORK)
    lake.unload("orders@2026-03-03")
    assert queues(lake) == {"2026.03.02": 24}


def check_days(lake):
    with with_settings(lake.tables.spark, {"spark.sql.session.timeZone": "Pacific/Auckland"}):
        for view, count in COUNTS.items():
            assert by_date(lake, view, count) == HOURS, view
    assert lake.view("puts", since="2026-03-08", until="2026-03-09").count() == 23
    assert lake.outcomes(load_id="orders@2026-03-08").count() == 23
    arrivals = lake.ask("arrivals")
    assert {str(row.day.date()): row.messages for row in arrivals.itertuples()} == HOURS


@pytest.mark.parametrize("is_corrected", [False, True])
def test_views_have_the_lakes_days_also_after_its_zone_is_corrected(lake, tmp_path, is_corrected):
    lake.ingest(
        write_cluster(tmp_path / "cluster", 50),
        "only",
        valid_from=START,
        observer="{stem}",
        time_zone="Asia/Tokyo" if is_corrected else NEW_YORK,
    )
    puts = pd.concat(hourly(day, queue="FAR") for day in HOURS)
    lake.daily(records=puts, feed="orders", period="2026-03-01/2026-12-01")
    if is_corrected:
        lake.init(time_zone=NEW_YORK)
    check_days(lake)

    stored = {name: lake.tables.in_memory(name) for name in TABLES}
    database = duck(stored).execute(
        views_script(zone=zone_in_ledger(Ledger.in_folder(lake.tables.root)))
    )
    database.execute("SET TimeZone = 'Pacific/Auckland'")
    for view, count in COUNTS.items():
        rows = database.execute(f"SELECT put_date, {count} FROM {view} GROUP BY 1").fetchall()  # noqa: S608
        assert {str(day): messages for day, messages in rows} == HOURS, view
    distinct = "SELECT count(DISTINCT hour), count(DISTINCT day) FROM dispositions_per_hour"
    assert database.execute(distinct).fetchall() == [(sum(HOURS.values()), len(HOURS))]

    lake.maintain(expire_before="2026-03-08")
    assert min(lake.tables.in_memory("final_counts")["put_date"].to_pylist()) == date(2026, 3, 8)
    assert queues(lake) == {"FAR": 23 + 25}
    late = hourly("2026-11-01", queue="Q")
    lake.daily(records=late, keep_repeated=True)
    assert by_date(lake, "traffic") == {"2026-03-08": 23, "2026-11-01": 50}


def test_waiting_messages_stay_counted_once_when_the_zone_changes(lake, tmp_path):
    Capture(0).ingest(lake, tmp_path)
    Capture(10, {"SHOP.GATE": "RETRYING"}).ingest(lake, tmp_path)
    load(lake, tmp_path, [put(minute, "SHOP", "ORDERS") for minute in (1, 11, 12)])
    lake.route(hops=8)
    dates = set(by_date(lake, "traffic"))

    for minute, zone in enumerate(("Pacific/Pago_Pago", "Pacific/Kiritimati"), start=13):
        lake.init(time_zone=zone)
        assert not read_mark(lake.tables, HELD_MARKS).outdated(lake.tables)
        load(lake, tmp_path, [put(minute, "SHOP", "ORDERS")])
        lake.route(hops=8)
        assert by_date(lake, "traffic") == by_date(lake, "puts", "count(*)")
        dates |= set(by_date(lake, "traffic"))
    assert len(dates) > 1


def test_quiet_days_gates_and_charts_have_the_lakes_days(spark, tmp_path):
    zone = "Pacific/Auckland"
    days = [str(day.date()) for day in pd.date_range("2026-03-09", "2026-04-10")]
    holiday = "2026-04-07"
    puts = pd.concat(hourly(day, zone) for day in days if day != holiday)
    puts = pd.concat([puts, hourly(days[-1], zone, "TYPO")])
    settings = {"time_zone": zone}
    with cw.lake(tmp_path / "lake", spark=spark, create=True, settings=settings) as lake:
        lake.ingest(write_cluster(tmp_path / "mq", 50), "only", valid_from=START, observer="{stem}")
        result = lake.daily(records=puts).to_json()
        (doubt,) = (doubt for doubt in result["doubts"] if doubt["kind"] == "MISSING_PUTS")
        assert (doubt["since"], doubt["until"]) == ("2026-04-06T12:00:00Z", "2026-04-07T12:00:00Z")
        failures = str(lake.tables.in_memory("gate_failures").to_pylist())
        assert days[-1] in failures
        assert days[-2] not in failures

        bars = read_endings(lake.tables, RuleSet()).bars
        starts = {from_epoch_micros(bar.start).astimezone(ZoneInfo(zone)) for bar in bars}
        assert {start.hour for start in starts} <= {0, 12}
        assert zone in lake.chart("Q").svg

    with cw.lake(tmp_path / "lake", spark=spark, settings={"volume_quiet_days": [holiday]}) as lake:
        doubts = lake.daily(since=days[0]).to_json()["doubts"]
        assert "MISSING_PUTS" not in {doubt["kind"] for doubt in doubts}


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.spark
def test_a_catalogs_views_follow_the_lakes_zone(spark, tmp_path):
    settings = {"checkpoints": str(tmp_path / "checkpoints"), "state_partitions": 1}
    puts = pd.concat(hourly(day, queue="FAR") for day in HOURS)
    feed = {"feed": "orders", "period": "2026-03-01/2026-12-01"}
    with (
        temporary_schema(spark, "zones", tmp_path / "schema") as schema,
        cw.lake(catalog=schema, spark=spark, settings=settings) as lake,
    ):
        lake.ingest(write_cluster(tmp_path / "mq", 50), "only", valid_from=START, observer="{stem}")
        lake.load_frame(puts, **feed)
        with pytest.raises(InputError, match="of A fewer"):
            lake.load_frame(pd.concat([puts[1:], hourly("2026-03-20")]), **feed)
        lake.route(hops=8)
        create_views(lake.tables)
        lake.init(time_zone=NEW_YORK)
        with with_settings(spark, {"spark.sql.session.timeZone": "Pacific/Auckland"}):
            for view, count in COUNTS.items():
                query = f"SELECT put_date, {count} FROM {schema}.{view} GROUP BY 1"  # noqa: S608
                assert {str(day): n for day, n in spark.sql(query).collect()} == HOURS, view
