"""Each queue manager's definitions and status cover from their own capture until their next."""

import os
import re
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from zoneinfo import ZoneInfo

import pandas as pd
import pytest
from support.estates import nightly

import clwl_spark as cw
from clwl_spark.cli.commands.daily import DailyOptions
from clwl_spark.lakehouse.coverage.reading import read_coverage
from clwl_spark.lakehouse.job.topology import ingest_topology
from clwl_spark.lakehouse.migrations.format_11.table_parts import add_parts
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_values import InvalidRowsError

pytestmark = pytest.mark.full

START = datetime(2026, 10, 12, tzinfo=UTC)
NAMES = ("APP", "WEB", "H1", "H2")


def at(hour):
    return START + timedelta(hours=hour)


def estate(names=NAMES, put=True):
    hosts = [name for name in names if name.startswith("H")]
    members = pd.DataFrame({"qmgr": names})
    queues = pd.DataFrame({"qmgr": hosts, "queue": "ORDERS", "cluster": "SALES", "qtype": "QLOCAL"})
    return {
        "queue_managers": members,
        "cluster_channels": members.assign(channel="TO." + members.qmgr, cluster="SALES"),
        "queues": queues.assign(defbind="NOTFIXED", put_enabled=put),
    }


def exports(by_hour, seconds_apart=0):
    """Join estates into histories. Each table is stamped some seconds before the previous one."""
    return {
        table: pd.concat(
            tables[table].assign(at=at(hour - number * seconds_apart / 3600))
            for hour, tables in by_hour.items()
        )
        for number, table in enumerate(estate())
    }


def polls(*rows):
    """Return a history of status. A row is (hour, sender, status of its channels)."""
    status = pd.DataFrame(rows, columns=["at", "qmgr", "status"])
    status = status.assign(at=status["at"].map(at), chltype="CLUSSDR")
    hosts = [status.assign(channel=f"TO.{host}", remote_qmgr=host) for host in ("H1", "H2")]
    return {"channel_status": pd.concat(hosts)}


def puts(hour, qmgr="APP"):
    times = pd.date_range(at(hour), periods=10, freq="1min")
    return pd.DataFrame({"qmgr": qmgr, "object_name": "ORDERS", "put_time": times})


@pytest.fixture
def lake(spark, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        yield opened


def ingest(lake, tables, as_of="at", **options):
    def step(context, options):
        settings = options.job_settings(context)
        return ingest_topology(context, settings.captures, settings.tables).summary

    return lake._run(step, DailyOptions(topology_table=tables, as_of=as_of, **options))


def holes(lake):
    """Return each hole as (kind, source, first hour, last hour)."""

    def hour(time):
        return time and round((time - START) / timedelta(hours=1))

    periods = lake._run(lambda context, _: read_coverage(context), DailyOptions())
    return [(x.kind, x.source, hour(x.since), hour(x.until)) for x in periods if x.hole]


def last_rows(lake, table, column="qmgr"):
    name = snapshot_catalog(lake.tables).refs[-1].snapshot_id
    return set(lake.tables.in_memory(table, "snapshot_id", [name])[column].to_pylist())


@pytest.mark.core
def test_a_host_that_an_export_lacks_keeps_its_messages_waiting_until_it_is_retired(lake):
    down = polls((0, "APP", "RETRYING"))
    lake.daily(exports({0: estate(NAMES[:3])}) | down, puts(8), as_of="at")
    tuesday = exports({24: estate(("APP", "WEB", "H2"))})
    job = lake.daily(tuesday, puts(32), as_of="at")
    assert job.verdict != "ok"
    assert not lake.view("puts").where("has_arrived").count()
    rows = lake.sql("SELECT kind, source, doubt FROM coverage WHERE NOT is_covered").collect()
    assert [tuple(row) for row in rows] == [("definitions", "H1", "CAPTURE_GAP")]

    ingest(lake, tuesday, retire=["H1"])
    ingest(lake, exports({48: estate(("APP", "WEB", "H2"))}))
    assert (holes(lake), last_rows(lake, "queues")) == ([], {"H2"})


@pytest.mark.parametrize("entrance", ["history", "frames"])
@pytest.mark.parametrize(
    ("lost", "status", "is_hole"),
    [
        (["queues"], "RUNNING", False),
        (["queues"], "RETRYING", True),
        (["queue_managers"], "RUNNING", True),
        (["queues", "cluster_channels"], "RUNNING", True),
    ],
)
def test_a_host_that_only_some_tables_lack(lake, entrance, lost, status, is_hole):
    later = estate() | {table: estate(NAMES[:3])[table] for table in lost}
    if entrance == "history":
        ingest(lake, exports({0: estate(), 24: later}) | polls((0, "APP", status)))
    else:
        rows = {"channel_status": polls((0, "APP", status))["channel_status"].drop(columns="at")}
        lake.ingest_frames(estate() | rows, "monday", valid_from=at(0))
        lake.ingest_frames(later | rows, "tuesday", valid_from=at(24))
    assert holes(lake) == [("definitions", "H2", 24, None)] * is_hole
    assert ("H2" in last_rows(lake, "queues")) == is_hole


def test_a_retirement_is_reported_although_polls_follow_its_export(lake):
    status = polls((0, "APP", "RUNNING"), (30, "APP", "RUNNING"))
    summary = ingest(lake, exports({0: estate(), 24: estate(NAMES[:3])}) | status, retire=["H2"])
    (note,) = (note for note in summary.notes if "H2" in note)
    assert "no effect" not in note


@pytest.mark.core
def test_a_hole_that_ends_before_a_days_first_put_fails_only_the_day_before(lake):
    history = {0: estate(), 26: estate(("APP", "WEB", "H2")), 50: estate()}
    verdicts = []
    for day in range(3):
        tables = exports(dict(list(history.items())[: day + 1]))
        period = {"feed": "orders", "period": str(at(24 * day).date()), "time_zone": "UTC"}
        verdicts.append(lake.daily(tables, puts(24 * day + 8), as_of="at", **period).verdict)
    assert verdicts == ["ok", "unknown", "ok"]


def test_queue_managers_can_be_exported_in_turn(lake):
    def in_turn(day, names):
        return {24 * day + turn / 2: estate([name]) for turn, name in enumerate(names)}

    turns = in_turn(0, NAMES) | in_turn(1, NAMES[::-1]) | in_turn(2, NAMES)
    ingest(lake, exports(turns))
    assert holes(lake) == []
    ingest(lake, exports(in_turn(3, NAMES[:3]) | in_turn(4, NAMES[:3])))
    assert [hole[1] for hole in holes(lake)] == ["H2"]


@pytest.mark.core
def test_thirty_healthy_days_have_no_hole_and_a_repeat_writes_nothing(lake):
    """They have weekends without polls, a clock change, staggered stamps and a new host."""
    paris = ZoneInfo("Europe/Paris")
    days = [datetime(2026, 10, 12, 6, tzinfo=paris) + timedelta(days=day) for day in range(30)]
    hours = [(day - START) / timedelta(hours=1) for day in days if day.weekday() < 5]
    by_hour = {hour: estate((*NAMES, "H3") if hour > 200 else NAMES) for hour in hours}
    turns = [(hour + 0.1, "APP", "RUNNING") for hour in hours]
    turns += [(hour + 0.1 + (-1) ** day / 60, "WEB", "RUNNING") for day, hour in enumerate(hours)]
    tables = exports(by_hour, seconds_apart=5) | polls(*turns)
    ingest(lake, tables)
    assert holes(lake) == []
    snapshots = (
        lake.tables.in_memory("queues").group_by("snapshot_id").aggregate([("qmgr", "list")])
    )
    members = lake.tables.in_memory("queue_managers").to_pandas().groupby("snapshot_id").qmgr
    for row in snapshots.to_pylist():
        assert set(row["qmgr_list"]) <= set(members.get_group(row["snapshot_id"]))
    ingest(lake, tables)
    assert lake.tables.count("snapshots") == snapshots.num_rows


def test_equal_polls_share_a_snapshot_and_a_change_has_its_own(lake):
    rows = [
        (minute / 60 + second / 3600, sender, "RUNNING")
        for minute in range(180)
        for second, sender in ((0, "APP"), (20, "WEB"))
    ]
    rows[140] = (rows[140][0], "APP", "RETRYING")
    for _ in range(2):
        ingest(lake, exports({0: estate()}) | polls(*rows))
        starts = [
            head.valid_from for head in snapshot_catalog(lake.tables).ordered if not head.base
        ]
        # Each sender's first poll, and the outage and its end.
        assert len(starts) == 2 + 2
    assert holes(lake) == []


@pytest.mark.core
def test_a_sender_whose_rows_stop_is_a_doubt_only_where_it_sends(lake):
    rows = [(hour, "WEB", "RUNNING") for hour in (0, 6, 12, 18, 24, 30)]
    rows += [(hour, "APP", "RUNNING") for hour in (0, 6, 24, 30)]
    tables = exports({0: estate()}) | polls(*rows)
    assert lake.daily(tables, pd.concat([puts(8), puts(13, "WEB")]), as_of="at").verdict == "ok"
    assert holes(lake) == [("status", "APP", 12, 20)]
    assert lake.daily(records=puts(19)).verdict == "unknown"
    assert [(row.kind, row.qmgr, row.size) for row in lake.view("doubts").collect()] == [
        ("STATUS_GAP", "APP", 10)
    ]


@pytest.mark.core
def test_scrapes_cover_only_the_channels_that_they_list(lake, tmp_path):
    """APP's captured status stops too, and the scrapes fill that hole only for TO.H1."""
    last_listed = {("APP", "H1"): 23, ("WEB", "H1"): 23, ("WEB", "H2"): 9}
    (tmp_path / "metrics.txt").write_text(
        "".join(
            f"# {at(hour):%FT%TZ}\n"
            f'ibmmq_channel_status{{channel="TO.{host}",qmgr="{qmgr}",type="CLUSSDR"}} 3\n'
            for (qmgr, host), last in last_listed.items()
            for hour in range(last + 1)
        )
    )
    traffic = pd.concat(puts(hour, qmgr) for hour in (8, 15) for qmgr in ("APP", "WEB"))
    traffic.to_csv(tmp_path / "puts.csv", index=False)
    tables = exports({0: estate()}) | polls(*((hour, "APP", "RUNNING") for hour in range(10)))
    job = lake.daily(tables, [tmp_path / "puts.csv", tmp_path / "metrics.txt"], as_of="at")
    assert sorted((x["kind"], x["qmgr"], x["subject"], x["size"]) for x in job.doubts) == [
        ("STATUS_GAP", qmgr, "TO.H2", 5) for qmgr in ("APP", "WEB")
    ]


def write_scrapes(folder, statuses):
    """Write hourly scrapes from midnight on. `statuses` has each channel's, by sender and host."""
    (folder / "metrics.txt").write_text(
        "".join(
            f"# {at(hour):%FT%TZ}\n"
            f'ibmmq_channel_status{{channel="TO.{host}",qmgr="{qmgr}",type="CLUSSDR"}} {status}\n'
            for (qmgr, host), by_hour in statuses.items()
            for hour, status in enumerate(by_hour)
            if status
        )
    )
    return folder / "metrics.txt"


@pytest.mark.core
def test_an_idle_channels_hole_does_not_make_the_waits_on_another_a_guess(lake, tmp_path):
    scrapes = write_scrapes(tmp_path, {("APP", "H1"): [5] * 24, ("APP", "WEB"): [3] * 4})
    pd.concat([puts(15), puts(16, "WEB")]).to_csv(tmp_path / "puts.csv", index=False)
    # Any doubt makes the job look for guesses. This one is about WEB.
    tables = exports({0: estate(NAMES[:3])})
    tables |= polls(*((hour, "WEB", "RUNNING") for hour in range(10)))
    job = lake.daily(tables, [tmp_path / "puts.csv", scrapes], as_of="at")
    assert ("status", "APP", 5, None) in holes(lake)
    assert (job.verdict, [x["qmgr"] for x in job.doubts]) == ("harm", ["WEB"])


@pytest.mark.core
def test_a_channel_that_carries_messages_and_that_no_scrape_lists_is_a_doubt(lake, tmp_path):
    day = [3] * 24
    listed = {
        ("APP", "H1"): day,  # Its rotation also uses TO.H2.
        ("OTHER", "APP"): day,
        ("ONE", "H1"): day,  # Its single handle may be bound to H1.
        ("EARLY", "APP"): day[:8],  # No scrape follows its puts.
        ("WEB", "APP"): day,  # Its puts start its channels.
        ("WEB", "H1"): [None] * 9 + day[9:],
        ("WEB", "H2"): [None] * 9 + day[9:],
    }
    senders = sorted({sender for sender, _ in listed})
    traffic = [puts(8, sender).assign(bind="NOT_FIXED") for sender in senders if sender != "ONE"]
    traffic.append(puts(8, "ONE").assign(bind="ON_OPEN"))
    pd.concat(traffic).to_csv(tmp_path / "puts.csv", index=False)
    records = [tmp_path / "puts.csv", write_scrapes(tmp_path, listed)]
    job = lake.daily(exports({0: estate((*senders, "H1", "H2"))}), records, as_of="at")
    assert sorted((x["kind"], x["qmgr"], x["subject"], x["size"]) for x in job.doubts) == [
        ("STATUS_GAP", qmgr, f"TO.{host}", 5)
        for qmgr, host in (("APP", "H2"), ("OTHER", "H1"), ("OTHER", "H2"))
    ]
    assert "objects.channels" in job.doubts[0]["remedy"]
    covered = lake.sql("SELECT source, channel FROM coverage WHERE kind = 'status' AND is_covered")
    assert set(map(tuple, covered.collect())) == {(qmgr, f"TO.{host}") for qmgr, host in listed}


@pytest.mark.core
def test_the_verdict_names_a_channel_that_the_scrapes_had_no_occasion_to_list(lake, tmp_path):
    scrapes = write_scrapes(tmp_path, {("APP", "H1"): [3] * 8})
    puts(8).to_csv(tmp_path / "puts.csv", index=False)
    job = lake.daily(exports({0: estate()}), [tmp_path / "puts.csv", scrapes], as_of="at")
    assert (job.verdict, "TO.H2 on APP" in str(job), "TO.H1" in str(job)) == ("ok", True, False)


def test_an_export_from_the_future_is_rejected_with_its_column_and_row(lake):
    tables = exports({0: estate()})
    ahead = tables["queues"].assign(at=pd.Timestamp("2126-10-12T06:00Z"))
    tables["queues"] = pd.concat([tables["queues"], ahead]).rename(columns={"queue": "q_name"})
    with pytest.raises(InvalidRowsError, match="future") as raised:
        ingest(lake, tables, topology_map={"queues.queue": "q_name"})
    (fault,) = raised.value.rows
    assert (fault.table, fault.column, fault.value[:10]) == ("queues", "at", "2126-10-12")
    assert "qmgr=H1, q_name=ORDERS" in fault.row
    assert not lake.tables.count("snapshots")


@pytest.mark.slow
def test_a_hole_in_the_scrapes_of_a_sender_channel_concerns_its_transmission_queue(lake, tmp_path):
    scripts = {
        "APP": "DEFINE QREMOTE(ORDERS) RNAME(ORDERS) RQMNAME(H1)\nDEFINE QLOCAL(H1) USAGE(XMITQ)\n"
        "DEFINE CHANNEL(APP.H1) CHLTYPE(SDR) XMITQ(H1) CONNAME('h1')\n",
        "H1": "DEFINE QLOCAL(ORDERS)\nDEFINE CHANNEL(APP.H1) CHLTYPE(RCVR)\n",
    }
    (tmp_path / "dumps").mkdir()
    for qmgr, script in scripts.items():
        (tmp_path / f"dumps/{qmgr}.mqsc").write_text(f"* Queue manager name: {qmgr}\n{script}")
    sample = 'ibmmq_channel_status{channel="APP.H1",qmgr="APP",type="SENDER"} 3'
    scrapes = (f"# {at(hour):%FT%TZ}\n{sample}\n" for hour in range(10))
    (tmp_path / "metrics.txt").write_text("".join(scrapes))
    pd.concat([puts(8), puts(15)]).to_csv(tmp_path / "puts.csv", index=False)
    records = [tmp_path / "puts.csv", tmp_path / "metrics.txt"]
    lake.ingest(tmp_path / "dumps", "first", valid_from=at(0))
    job = lake.daily(records=records)
    assert [(x["kind"], x["subject"], x["size"]) for x in job.doubts] == [
        ("STATUS_GAP", "APP.H1", 10)
    ]


@pytest.mark.core
def test_the_first_export_covers_the_puts_shortly_before_it_except_for_its_outages(lake):
    tables = exports({6: estate()}) | polls((6, "APP", "RUNNING"))
    job = lake.daily(tables, pd.concat([puts(1), puts(5.5)]), as_of="at")
    assert [(x["kind"], x["size"]) for x in job.doubts] == [("BEFORE_FIRST_CAPTURE", 10)]
    lake.daily(tables | polls((6, "APP", "RETRYING")), as_of="at")
    doubts = lake.view("doubts").collect()
    assert [(x.kind, x.size) for x in doubts] == [("BEFORE_FIRST_CAPTURE", 20)]


@pytest.mark.slow
def test_the_first_export_can_be_stated_to_have_held_earlier(lake):
    tables = exports({12: estate()})
    job = lake.daily(tables, pd.concat([puts(1), puts(5)]), as_of="at", valid_from=at(4))
    assert [(x["kind"], x["size"]) for x in job.doubts] == [("BEFORE_FIRST_CAPTURE", 10)]
    assert lake.daily(tables, as_of="at", valid_from=at(0)).verdict == "ok"
    assert lake.view("doubts").isEmpty()


@pytest.mark.core
def test_a_pause_between_two_exports_is_a_hole_if_it_has_puts(lake):
    tables = exports({24 * day + 6: estate() for day in (0, 1, 2, 9, 10, 20)})
    job = lake.daily(tables, pd.concat([puts(24 * 7), puts(24 * 20 + 4)]), as_of="at")
    assert (job.verdict, set(holes(lake))) == ("unknown", {("definitions", "", 126, 219)})


def test_a_table_can_list_only_the_channels_in_trouble(spark, tmp_path):
    settings = {"status_lists_only_trouble": True}
    with cw.lake(tmp_path, spark=spark, create=True, settings=settings) as lake:
        in_turn = polls((1, "APP", "RETRYING"), (1.02, "WEB", "RETRYING"))
        ingest(lake, exports({0: estate()}) | in_turn)
        assert last_rows(lake, "channel_status") == {"APP", "WEB"}
        ingest(lake, polls((2, "WEB", "RETRYING"), (3, "WEB", "RETRYING")))
        assert (last_rows(lake, "channel_status"), holes(lake)) == ({"WEB"}, [])


@pytest.mark.core
def test_a_queue_disabled_between_two_exports_is_a_doubt_despite_polls_in_between(lake):
    status = polls(*((hour, "APP", "RUNNING") for hour in range(6, 36, 6)))
    assert lake.daily(exports({6: estate()}) | status, puts(8), as_of="at").verdict == "ok"
    job = lake.daily(exports({30: estate(put=False)}), as_of="at")
    assert job.verdict == "unknown"
    assert {row.kind for row in lake.view("doubts").collect()} == {"INCOMPLETE_CHANGE"}


def write_scripts(folder, day, put):
    """Write a day's definitions without a header and without ALTDATE. Only the files have times."""
    folder = Path(folder, str(day))
    folder.mkdir()
    for name in ("APP", "H1"):
        (folder / f"{name}.mqsc").write_text(
            f"DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(SALES)\n"
            + f"DEFINE QLOCAL(ORDERS) CLUSTER(SALES) PUT({put})\n" * (name == "H1")
            + f"DEFINE QLOCAL(UNUSED.{day})\n"
        )
        os.utime(folder / f"{name}.mqsc", (at(24 * day + 6).timestamp(),) * 2)
    return folder


@pytest.mark.parametrize(
    ("entrance", "doubts"),
    [
        pytest.param("scripts", {"INCOMPLETE_CHANGE"}, marks=pytest.mark.core),
        ("dumps", {"INCOMPLETE_CHANGE"}),
        ("frames", {"INCOMPLETE_CHANGE"}),
        ("stated start", set()),
    ],
)
def test_a_queue_disabled_between_captures_without_altdate_is_a_doubt(
    lake, tmp_path, entrance, doubts
):
    def store(day, put):
        if entrance == "frames":
            # Only the last one starts now.
            start = None if put == "DISABLED" else at(24 * day + 6)
            lake.ingest_frames(estate(put=put == "ENABLED"), f"day-{day}", valid_from=start)
        elif entrance == "dumps":
            lake.ingest(write_dumps(tmp_path, day, f"PUT({put})", False), time_zone="UTC")
        elif entrance == "scripts":
            lake.ingest(write_scripts(tmp_path, day, put), time_zone="UTC")
        else:
            lake.ingest(write_scripts(tmp_path, day, put), f"{day}", valid_from=at(24 * day + 6))

    store(0, "ENABLED")
    store(1, "ENABLED")
    store(2, "DISABLED")
    job = lake.daily(records=pd.concat([puts(8), puts(32)]))
    found = [doubt for doubt in job.to_json()["doubts"] if doubt["kind"] != "FEED_STOPPED"]
    assert {(doubt["kind"], doubt["size"]) for doubt in found} == {(kind, 10) for kind in doubts}


@pytest.mark.parametrize("table", ["queues", "channel_status"])
@pytest.mark.parametrize("hours_later", [-2, 2])
def test_a_table_that_an_export_lacks_is_a_hole_whenever_it_is_stamped(lake, table, hours_later):
    tables = exports({24 * day + 3: estate() for day in range(4)})
    tables |= polls(*((24 * day + 3, "APP", "RUNNING") for day in range(4)))
    whole = tables[table].assign(at=tables[table]["at"] + timedelta(hours=hours_later))
    lake.daily(tables | {table: whole[whole["at"] < at(72)]}, puts(80), as_of="at")
    assert [hole[2:] for hole in holes(lake)] == [(75 + max(hours_later, 0), None)]
    ingest(lake, tables | {table: whole})
    assert holes(lake) == []


def test_an_outage_begins_with_its_own_status_and_not_with_its_round(lake, tmp_path):
    archive = tmp_path / "archive"
    archive.mkdir()
    running = (write_dumps(archive, 0) / "APP.txt").rename(archive / "APP-2026-10-12T0600.txt")
    status = running.read_text()
    (archive / "APP-2026-10-12T1000.txt").write_text(status.replace("RUNNING", "RETRYING"))
    for time in ("0600", "1004"):
        of_host = status.replace("manager APP", "manager H1").replace("TO.H1", "TO.APP")
        (archive / f"H1-2026-10-12T{time}.txt").write_text(of_host.replace("(H1)", "(APP)"))
    job = lake.daily(archive, puts(10).head(3), time_zone="UTC")
    assert (job.verdict, progress(lake)) == ("harm", {"waiting"})


def test_the_export_in_force_at_the_horizon_can_be_corrected(lake):
    lake.daily(exports({0: estate(), 72: estate()}), pd.concat([puts(8), puts(50)]), as_of="at")
    lake.maintain(expire_before=at(48))
    lake.daily(exports({0: estate(put=False), 72: estate()}), as_of="at")
    assert lake.view("puts").where("is_harm").count() == len(puts(50))


def write_dumps(folder, day, queue="MAXDEPTH(5000)", has_status=True):
    folder = Path(folder, str(day))
    folder.mkdir()
    for name in ("APP", "H1"):
        lines = [
            f"* Script generated on {at(24 * day):%F}   at 06.00.00",
            f"* Queue manager name: {name}",
            f"DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(SALES)",
            f"DEFINE QLOCAL(ORDERS) CLUSTER(SALES) {queue}" * (name == "H1"),
        ]
        (folder / f"{name}.mqsc").write_text("\n".join([*lines, "* Script ended", ""]))
    if has_status:
        (folder / "APP.txt").write_text(
            "Starting MQSC for queue manager APP.\nAMQ8417I: Display Channel Status details.\n"
            "   CHANNEL(TO.H1) CHLTYPE(CLUSSDR) RQMNAME(H1) STATUS(RUNNING)\n"
        )
    return folder


def test_a_rejected_statement_and_a_lost_status_are_holes_of_dumps(lake, tmp_path):
    lake.ingest(write_dumps(tmp_path, 0), time_zone="UTC")
    lake.ingest(write_dumps(tmp_path, 1, "PUT(MAYBE)", has_status=False), time_zone="UTC")
    assert last_rows(lake, "queues", "queue") == {"ORDERS"}
    lake.ingest(write_dumps(tmp_path, 2), time_zone="UTC")
    assert holes(lake) == [("definitions", "H1", 30, 54), ("status", "APP", 30, 54)]


@pytest.mark.core
def test_status_files_between_the_dumps_are_a_doubt_when_they_stop(lake, tmp_path):
    archive = tmp_path / "archive"
    archive.mkdir()
    status = [write_dumps(archive, day) / "APP.txt" for day in range(4)][-1].read_text()

    def save(hours):
        for hour in hours:
            (archive / f"APP-{at(hour):%FT%H%M}.txt").write_text(status)

    save(range(7, 24 * 3 + 10))
    job = lake.daily(archive, pd.concat([puts(32), puts(24 * 3 + 15)]), time_zone="UTC")
    assert [(x["kind"], x["qmgr"], x["size"]) for x in job.doubts] == [("STATUS_GAP", "APP", 10)]
    assert holes(lake) == [("status", "APP", 24 * 3 + 11, None)]

    # The lake remembers the files that are rotated out.
    for file in archive.glob("APP-*"):
        file.unlink()
    save(range(24 * 3 + 10, 24 * 4))
    assert (lake.daily(archive, time_zone="UTC").verdict, holes(lake)) == ("ok", [])


def test_dumps_that_come_only_after_a_change_are_never_overdue(lake, tmp_path):
    for day in range(3):
        dumps = write_dumps(tmp_path, day, f"MAXDEPTH({5000 + day})", has_status=False)
        lake.ingest(dumps, time_zone="UTC")
    assert lake.daily(records=puts(24 * 20)).verdict == "ok"


def whole_status(*senders):
    """Return a status without times. A sender is (name, status of its channels)."""
    rows = polls(*((0, *sender) for sender in senders))["channel_status"]
    return {"channel_status": rows.drop(columns="at")}


def progress(lake):
    return {row.progress for row in lake.view("traffic").collect()}


@pytest.mark.parametrize("entrance", ["frames", "job"])
def test_an_outage_lasts_through_tables_that_lack_its_sender(lake, entrance):
    def store(day, *senders):
        tables = estate() | (whole_status(*senders) if senders else {})
        if entrance == "frames":
            lake.ingest_frames(tables, f"day-{day}", valid_from=at(24 * day))
        else:
            ingest(lake, tables, as_of=None, valid_from=at(24 * day))

    store(0, ("APP", "RETRYING"), ("WEB", "RUNNING"))
    store(1, ("WEB", "RUNNING"))
    store(2)
    assert last_rows(lake, "channel_status") == {"APP"}
    assert holes(lake) == [("status", "APP", 24, None), ("status", "WEB", 48, None)]
    assert (lake.daily(records=puts(50)).verdict, progress(lake)) == ("unknown", {"waiting"})

    store(2, ("APP", "RETRYING"), ("WEB", "RUNNING"))
    assert holes(lake) == [("status", "APP", 24, 48)]


@pytest.mark.core
def test_a_gateways_outage_lasts_through_dumps_without_its_status(lake, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    status = nightly.write_dumps(0) / "HUB.txt"
    status.write_text(status.read_text().replace("RUNNING", "RETRYING"))
    lake.ingest(status.parent, time_zone="UTC")
    tuesday = nightly.write_dumps(1)
    (tuesday / "HUB.txt").unlink()
    for _ in range(2):
        job = lake.daily(tuesday, nightly.write_puts(1))
        assert (job.verdict, progress(lake)) == ("unknown", {"waiting"})

    assert lake.daily(nightly.write_dumps(1)).verdict == "ok"


@pytest.mark.parametrize(
    "entrance", [pytest.param("nightly", marks=pytest.mark.core), "archive", "frames"]
)
def test_a_corrected_status_reaches_the_later_captures_that_lack_one(
    lake, tmp_path, monkeypatch, entrance
):
    monkeypatch.chdir(tmp_path)
    Path("archive").mkdir()

    def store(day, status):
        if entrance == "frames":
            tables = estate() | (whole_status(("APP", status)) if status else {})
            lake.ingest_frames(tables, f"{day}-{status}", valid_from=at(24 * day + 6))
            return
        folder = Path("archive", str(day))
        if not folder.exists():
            write_dumps("archive", day, has_status=bool(status))
        if status:
            file = folder / "APP.txt"
            file.write_text(re.sub(r"STATUS\(\w+", f"STATUS({status}", file.read_text()))
            # Another queue makes these files a correction of the stored capture.
            (folder / f"H1-{status}.mqsc").write_text(
                f"* Queue manager name: H1\nDEFINE QLOCAL({status})\n"
            )
        lake.daily(folder if entrance == "nightly" else "archive", time_zone="UTC")

    for day, status in enumerate(["RUNNING", None, None]):
        store(day, status)
    lake.daily(records=puts(56))
    assert progress(lake) == {"arrived"}
    for status, expected in (("RETRYING", "waiting"), ("STARTING", "arrived")):
        store(0, status)
        assert (lake.daily().verdict, progress(lake)) == ("unknown", {expected})
    count = lake.tables.count("snapshots")
    store(0, "STARTING")
    assert lake.tables.count("snapshots") == count


def test_a_dropped_capture_takes_its_outage_out_of_the_later_ones(lake):
    lake.ingest_frames(estate(), "first", valid_from=at(0))
    lake.ingest_frames(estate() | whole_status(("APP", "RETRYING")), "wrong", valid_from=at(24))
    lake.ingest_frames(estate(), "last", valid_from=at(48))
    assert last_rows(lake, "channel_status") == {"APP"}
    lake.drop_snapshot("wrong")
    assert last_rows(lake, "channel_status") == set()


def test_a_start_event_ends_an_outage_that_later_dumps_keep(lake, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    status = nightly.write_dumps(0) / "SHOP.txt"
    status.write_text(status.read_text().replace("RUNNING", "RETRYING"))
    lake.ingest(status.parent, time_zone="UTC")
    for day in (1, 2):
        dumps = nightly.write_dumps(day)
        (dumps / "SHOP.txt").unlink()
        lake.ingest(dumps)
    nightly.write_channel_event(nightly.at(0, 12), is_running=True)
    nightly.write_puts(2)
    assert (lake.daily(records="records").verdict, progress(lake)) == ("unknown", {"arrived"})


def test_the_remedy_for_a_single_status_among_dumps_ends_the_doubt(spark, lake, tmp_path):
    lake.ingest(write_dumps(tmp_path, 0), time_zone="UTC")
    tuesday = write_dumps(tmp_path, 1, has_status=False)
    (doubt,) = lake.daily(tuesday, puts(32)).to_json()["doubts"]
    assert "status_lists_only_trouble=true" in doubt["remedy"]
    settings = {"status_lists_only_trouble": True}
    with cw.lake(tmp_path / "lake", spark=spark, settings=settings) as stated:
        assert stated.daily(tuesday, puts(32)).verdict == "ok"


def log(*rows):
    """Return a table of status. A row is (hour, sender, host, status)."""
    status = pd.DataFrame(rows, columns=["at", "qmgr", "remote_qmgr", "status"])
    channels = "TO." + status.remote_qmgr
    status = status.assign(at=status["at"].map(at), channel=channels, chltype="CLUSSDR")
    return {"channel_status": status}


def last_statuses(lake):
    name = snapshot_catalog(lake.tables).refs[-1].snapshot_id
    rows = lake.tables.in_memory("channel_status", "snapshot_id", [name]).to_pylist()
    return {(row["qmgr"], row["remote_qmgr"]): row["status"] for row in rows}


def test_a_log_of_status_changes_keeps_each_channels_last_row_until_it_repeats_one(lake):
    start = [(0, qmgr, host, "RUNNING") for qmgr in ("APP", "WEB") for host in ("H1", "H2")]
    ingest(lake, exports({0: estate()}) | log(*start))
    ingest(lake, log((30, "APP", "H1", "RETRYING")))
    ingest(lake, log((80, "APP", "H2", "STOPPED")))
    expected = {(qmgr, host): status for _, qmgr, host, status in start}
    expected |= {("APP", "H1"): "RETRYING", ("APP", "H2"): "STOPPED"}
    assert (holes(lake), last_statuses(lake)) == ([], expected)

    # A change that comes late reaches the later snapshots.
    late = log((50, "APP", "H1", "RUNNING"))
    ingest(lake, late)
    assert last_statuses(lake) == expected | {("APP", "H1"): "RUNNING"}
    snapshots = len(lake.snapshots())
    ingest(lake, late)
    assert len(lake.snapshots()) == snapshots

    ingest(lake, log((90, "APP", "H2", "STOPPED")))
    assert ("APP", "H1") not in last_statuses(lake)
    assert [source for _, source, *_ in holes(lake)] == ["WEB"]


def test_a_poll_that_lacks_a_channel_which_was_down_does_not_end_its_outage_unasked(lake):
    def poll(hour, status=None):
        return [(hour, "APP", "H2", "RUNNING"), *[(hour, "APP", "H1", status)] * bool(status)]

    rows = [*poll(6, "RUNNING"), *poll(7, "RETRYING"), *poll(8, "RETRYING"), *poll(9)]
    traffic = puts(8.5).assign(object_qmgr="H1")
    job = lake.daily(exports({0: estate()}) | log(*rows), traffic, as_of="at")
    assert ("STATUS_GAP", "TO.H1", 10) in [(x["kind"], x["subject"], x["size"]) for x in job.doubts]
    ingest(lake, log(*poll(10)))
    assert holes(lake) == []
    ingest(lake, log(*poll(10, "RETRYING")))
    assert holes(lake) == [("status", "APP", 9, 10)]


def test_a_channel_that_neither_the_stopped_polls_nor_the_scrapes_show_is_a_doubt(lake, tmp_path):
    scrapes = write_scrapes(tmp_path, {("APP", "H1"): [3] * 24})
    puts(15).to_csv(tmp_path / "puts.csv", index=False)
    tables = exports({0: estate()}) | log(*((hour, "APP", "H1", "RUNNING") for hour in range(10)))
    job = lake.daily(tables, [tmp_path / "puts.csv", scrapes], as_of="at")
    assert [(x["kind"], x["subject"], x["size"]) for x in job.doubts] == [
        ("STATUS_GAP", "TO.H2", 5)
    ]


def test_one_setting_settles_a_log_that_looks_like_polls(spark, lake, tmp_path):
    changes = [(1, "WEB", "RETRYING"), (2, "WEB", "RUNNING"), (3, "WEB", "STOPPED")]
    status = polls((0, "APP", "RETRYING"), *changes, (4, "WEB", "RUNNING"))
    ingest(lake, exports({0: estate()}) | status)
    periods = lake._run(lambda context, _: read_coverage(context), DailyOptions())
    (hole,) = (period.hole for period in periods if period.hole)
    assert "status_lists_only_changes" in hole.remedy

    fact = {"status_lists_only_changes": True}
    with cw.lake(tmp_path / "lake", spark=spark, settings=fact) as stated:
        job = stated.daily(status, puts(8), as_of="at")
    assert (holes(lake), job.verdict, progress(lake)) == ([], "harm", {"waiting"})


def test_an_upgrade_keeps_the_deletions_of_older_tables_and_raises_no_doubt(lake):
    """Format 10 took whatever an export or a poll lacked for deleted."""
    by_hour = {0: estate(), 24: estate(NAMES[:3])}
    status = polls((0, "WEB", "RETRYING"), *((hour, "APP", "RUNNING") for hour in (0, 12, 24)))
    tables = exports(by_hour) | status
    # An end column gives the same snapshots as that format had.
    ended = {
        table: rows.assign(valid_to=rows["at"] + timedelta(hours=12 if table in status else 24))
        for table, rows in tables.items()
    }
    for rows in ended.values():
        rows["valid_to"] = rows["valid_to"].where(rows["at"] < at(24))
    ingest(lake, ended, topology_map={"valid_to": "valid_to"})
    stored = lake.tables.in_memory("table_captures")
    older = [row | {"parts": None, "absence": None} for row in stored.to_pylist()]
    names = stored["snapshot_id"].unique().to_pylist()
    lake.tables.replace(
        "table_captures", stored.from_pylist(older, stored.schema), "snapshot_id", names
    )

    order = [(column, "ascending") for column in ("snapshot_id", "table", "captured_at")]
    for _ in range(2):
        add_parts(SimpleNamespace(lake=lake.tables))
        assert lake.tables.in_memory("table_captures").sort_by(order) == stored.sort_by(order)

    # The next job has the same history, which has no end column.
    ingest(lake, tables)
    assert (holes(lake), lake.tables.count("snapshots")) == ([], len(names))
    assert (last_rows(lake, "queues"), last_rows(lake, "channel_status")) == ({"H1"}, {"APP"})
