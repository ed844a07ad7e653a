"""A fault that an earlier release stored is repaired by the migration, or else is a doubt."""

import shutil
from datetime import UTC, datetime
from itertools import count

import pandas as pd
import pyarrow as pa
import pytest
from compat.test_releases import RELEASES, unpacked
from deltalake import DeltaTable, write_deltalake
from support.estates.small_estates import member, write
from support.kills.writes import killed_after
from support.lakes.lake_rows import stored_rows

import clwl_spark as cw
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.store.creation import create_in_folder
from clwl_spark.lakehouse.stored_snapshots.listing import unchecked_snapshots
from clwl_spark.lakehouse.summary.doubt import DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.reading import find_doubts
from clwl_spark.lakehouse.summary.tolerance import read_tolerance
from clwl_spark.tables import IN_LEDGER, STATUS_EVENTS
from clwl_spark.tables import TABLES as TABLES_OF_A_LAKE

pytestmark = [pytest.mark.full, pytest.mark.slow]

NAMES = ["WEB", "MILL1", "MILL2"]
TABLES = {
    "queue_managers": {"qmgr": NAMES},
    "cluster_channels": {"qmgr": NAMES, "channel": [f"K.{x}" for x in NAMES], "cluster": "K"},
    "queues": {
        "qmgr": NAMES[1:],
        "queue": "FLOUR",
        "qtype": "QLOCAL",
        "cluster": "K",
        "defbind": "NOTFIXED",
    },
    "channel_status": {
        "qmgr": "WEB",
        "channel": ["K.MILL1", "K.MILL2"],
        "chltype": "CLUSSDR",
        "remote_qmgr": NAMES[1:],
        "status": "RETRYING",
    },
}


def load_day(lake, folder, day):
    file = folder / f"day{day}.csv"
    rows = (f"WEB,2026-09-0{day}T09:00:0{second}Z,FLOUR\n" for second in range(4))
    file.write_text("qmgr,put_time,object_name\n" + "".join(rows))
    lake.load(file)


def as_release(folder, version):
    """Make a lake look as if a release that stored no format had written it."""
    for name in IN_LEDGER - {"lake_properties", "stored_coverage"}:
        rows = stored_rows(folder, name)
        shutil.rmtree(folder / name, ignore_errors=True)
        if rows.num_rows or name in ("runs", "loads"):
            create_in_folder(str(folder / name), TABLES_OF_A_LAKE[name])
            write_deltalake(folder / name, rows, mode="append")
    shutil.rmtree(folder / "_clwl_ledger")
    for table in folder.glob("_clwl_*"):
        table.rename(folder / table.name.removeprefix("_clwl_"))
    versions = f"map(['clwl-spark'], ['{version}'])"
    handles = "'kept'" if version >= "1.4" else "NULL"
    cells = {"versions": versions, "channel_handles": handles, "edition": "2"}
    DeltaTable(folder / "runs").update(cells)


def doubts(lake, *kinds):
    context = Context(lake.tables, lake.settings)
    return find_doubts(Inquiry(context), kinds or (DoubtKind.INHERITED_FAULT, DoubtKind.STALE))


def progress(lake):
    rows = lake.sql("SELECT day(put_date), progress, sum(messages) FROM traffic GROUP BY 1, 2")
    return sorted(map(tuple, rows.collect()))


def routed_lake(spark, tmp_path, change=None, **options):
    """Route a day. `change` is a table and the SQL for new values, as 1.6 stored them unchecked."""
    folder = tmp_path / "lake"
    lake = cw.lake(folder, create=True, spark=spark)
    frames = {name: spark.createDataFrame(pd.DataFrame(rows)) for name, rows in TABLES.items()}
    lake.ingest_frames(frames, "s", valid_from="2026-09-01T00:00:00Z")
    lake.validate()
    if change:
        DeltaTable(folder / change[0]).update(change[1])
    load_day(lake, tmp_path, 1)
    lake.route(hops=4, **options)
    return lake


PADDED = ("channel_status", {"channel": "concat(channel, '   ')"})


@pytest.mark.core
def test_a_padded_status_no_longer_hides_an_outage(spark, tmp_path):
    lake = routed_lake(spark, tmp_path, PADDED)
    assert progress(lake) == [(1, "arrived", 4)]
    as_release(tmp_path / "lake", "1.6.0")

    load_day(lake, tmp_path, 2)
    assert [doubt.kind for doubt in doubts(lake)] == [DoubtKind.STALE]
    lake.route()
    assert progress(lake) == [(1, "waiting", 4), (2, "waiting", 4)]
    assert doubts(lake) == []
    assert lake.table("channel_status").where("channel LIKE '% '").count() == 2


@pytest.mark.soak
def test_the_repair_of_a_snapshot_survives_a_kill_at_each_write(spark, tmp_path):
    routed_lake(spark, tmp_path, PADDED)
    as_release(tmp_path / "lake", "1.6.0")
    for number in count(1):
        lake = cw.lake(shutil.copytree(tmp_path / "lake", tmp_path / str(number)), spark=spark)
        with killed_after(number) as kill:
            lake.upgrade()
        lake.restate()
        assert progress(lake) == [(1, "waiting", 4)]
        assert lake.table("snapshots").count() == 2
        if not kill.happened:
            break


def test_a_healthy_lake_gets_no_snapshot_and_no_doubt(spark, tmp_path):
    lake = routed_lake(spark, tmp_path)
    as_release(tmp_path / "lake", "1.6.0")
    assert lake.upgrade().value.notes == []
    assert lake.table("snapshots").count() == 1
    assert doubts(lake) == []


def test_the_plans_of_an_early_release_with_gateways_raise_no_false_alarm(spark, tmp_path):
    with cw.lake(unpacked(RELEASES / "handles" / "bbc3ea2c.tar.xz", tmp_path), spark=spark) as lake:
        lake.upgrade()
        assert doubts(lake) == []
        assert not lake.verify_state().failed


def test_a_snapshot_that_cannot_be_cleaned_is_in_doubt_until_it_is_replaced(spark, tmp_path):
    # Without their padding, the two rows have the same key.
    same_key = {"channel": "replace(channel, '2', '1 ')", "remote_qmgr": "'MILL1'"}
    lake = routed_lake(spark, tmp_path, ("channel_status", same_key))
    as_release(tmp_path / "lake", "1.6.0")
    lake.upgrade()
    (doubt,) = doubts(lake)
    assert (doubt.kind, doubt.until) == (DoubtKind.INHERITED_FAULT, None)

    frames = {name: spark.createDataFrame(pd.DataFrame(rows)) for name, rows in TABLES.items()}
    lake.ingest_frames(frames, "later", valid_from="2026-09-02T00:00:00Z")
    assert [doubt.until.day for doubt in doubts(lake)] == [2]
    lake.ingest_frames(frames, "corrected", valid_from="2026-09-01T00:00:00Z")
    assert doubts(lake, DoubtKind.INHERITED_FAULT) == []


def test_a_plan_that_would_now_differ_is_not_used_again(spark, tmp_path):
    lake = routed_lake(spark, tmp_path)
    DeltaTable(tmp_path / "lake/route_candidates").delete("dest_qmgr = 'MILL2'")
    as_release(tmp_path / "lake", "1.3.0")
    load_day(lake, tmp_path, 2)
    lake.route()
    hosts = lake.table("outcomes").where("day(put_time) = 2").select("dest_qmgr").distinct()
    assert hosts.count() == 2


@pytest.mark.parametrize(
    ("preferred", "lost", "hosts"),
    [
        ("MILL1", None, {"MILL1"}),
        ("MILL2", "MILL1", {"MILL2"}),
        ("ELSEWHERE", "MILL2", {"MILL1", "MILL2"}),
    ],
)
def test_the_plans_of_a_workload_exit_are_checked_too(spark, tmp_path, preferred, lost, hosts):
    exit_function = f"clwl_spark.rules.exit_examples:prefer_qmgr:{preferred}"
    running = ("channel_status", {"status": "'RUNNING'"})
    lake = routed_lake(spark, tmp_path, running, exit_function=exit_function)
    if lost:
        DeltaTable(tmp_path / "lake/route_candidates").delete(f"dest_qmgr = '{lost}'")
    as_release(tmp_path / "lake", "1.6.0")
    assert bool(lake.upgrade().value.notes) == bool(lost)

    load_day(lake, tmp_path, 2)
    lake.route(exit_function=exit_function)
    outcomes = lake.table("outcomes").where("day(put_time) = 2").collect()
    assert {outcome.dest_qmgr for outcome in outcomes} == hosts


@pytest.mark.parametrize("is_stored_again", [False, True])
def test_a_validation_without_a_version_covers_only_earlier_content(
    spark, tmp_path, is_stored_again
):
    lake = routed_lake(spark, tmp_path)
    changes = {"snapshot_loaded_at": "NULL"}
    if is_stored_again:
        changes["judged_at"] = "judged_at - INTERVAL '1 day'"
    DeltaTable(tmp_path / "lake" / "gate_results").update(changes)
    as_release(tmp_path / "lake", "1.1.0")
    results = lake.tables.count("gate_results")
    lake.upgrade()
    assert bool(unchecked_snapshots(lake.tables)) == is_stored_again
    assert lake.tables.count("gate_results") == results


@pytest.mark.parametrize("fault", ["padded", "text ID"])
def test_misread_messages_are_stale_until_they_are_restated(spark, tmp_path, fault):
    lake = routed_lake(spark, tmp_path)
    folder = tmp_path / "lake"
    if fault == "padded":
        for table in ("messages", "outcomes"):
            DeltaTable(folder / table).update({"qmgr": "'WEB  '"})
    else:
        (put, *_) = lake.tables.in_memory("messages").to_pylist()
        schema = lake.tables.arrow_schema("rejected_messages")
        rejected = pa.Table.from_pylist([put | {"error": "BAD_MESSAGE_ID"}], schema)
        lake.tables.append("rejected_messages", rejected)
    as_release(folder, "1.2.0")
    lake.upgrade()
    assert DoubtKind.STALE in [doubt.kind for doubt in doubts(lake)]

    lake.restate()
    assert doubts(lake) == []
    assert [outcome.qmgr for outcome in lake.table("outcomes").collect()] == ["WEB"] * 4
    assert lake.table("rejected_messages").isEmpty()
    assert not lake.verify_state().failed


@pytest.mark.parametrize("status", ["RETRYING", "INACTIVE"])
def test_events_without_an_origin_are_applied(spark, tmp_path, status):
    lake = routed_lake(spark, tmp_path)
    channel = {"qmgr": "WEB", "channel": "K.MILL1", "chltype": "CLUSSDR", "remote_qmgr": "MILL1"}
    events = [
        channel | {"at": datetime(2026, 9, 1, 7, tzinfo=UTC), "status": status},
        channel | {"at": datetime(2026, 9, 1, 8, tzinfo=UTC), "status": "RUNNING"},
    ]
    lake.tables.create([STATUS_EVENTS])
    schema = lake.tables.arrow_schema("status_events")
    lake.tables.append("status_events", pa.Table.from_pylist(events, schema))
    as_release(tmp_path / "lake", "1.4.0")
    lake.restate()
    assert progress(lake) == [(1, "arrived", 4)]


@pytest.mark.parametrize("remedy", ["dump", "dismiss"])
def test_a_host_that_was_retired_without_proof_is_in_doubt(spark, tmp_path, remedy):
    queue = "DEFINE QLOCAL(FLOUR) CLUSTER(K) DEFBIND(NOTFIXED)"
    scripts = [member("WEB", "ALTER QMGR REPOS(K)"), member("MILL1", queue), member("MILL2", queue)]
    folder = tmp_path / "lake"
    lake = cw.lake(folder, create=True, spark=spark)

    def capture(day, texts, **options):
        start = f"2026-09-0{day}T00:00:00Z"
        lake.ingest(write(tmp_path / str(day), *texts), f"day{day}", valid_from=start, **options)

    capture(1, scripts)
    capture(2, scripts[:2], retire=["MILL2"])
    as_release(folder, "1.7.0")
    lake.upgrade()
    assert doubts(lake) == []

    as_release(folder, "1.6.0")
    DeltaTable(folder / "capture_log").update({"is_accepted": "NULL"})
    lake.upgrade()
    (doubt,) = doubts(lake)
    assert (doubt.qmgr, doubt.since.day, doubt.until) == ("MILL2", 2, None)
    if remedy == "dump":
        capture(3, scripts)
        assert [doubt.until.day for doubt in doubts(lake)] == [3]
    else:
        lake.unload(lake.table("load_problems").first().problem_id)
        assert doubts(lake) == []


def test_a_channels_puts_that_count_as_messages_are_in_doubt_until_unloaded(spark, tmp_path):
    lake = routed_lake(spark, tmp_path)
    head = "qmgr,put_time,object_name,message_id\n"
    (tmp_path / "sender.csv").write_text(f"{head}WEB,2026-09-02T09:00:00Z,FLOUR,AB01\n")
    (tmp_path / "host.csv").write_text(f"{head}MILL1,2026-09-02T09:00:05Z,FLOUR,AB01\n")
    lake.load(tmp_path / "sender.csv")
    lake.load(tmp_path / "host.csv")
    lake.route()
    as_release(tmp_path / "lake", "1.3.0")
    lake.upgrade()
    (doubt,) = doubts(lake)
    assert "host.csv" in doubt.detail
    lake.unload(tmp_path / "host.csv")
    assert doubts(lake, DoubtKind.INHERITED_FAULT) == []


def test_the_acceptances_of_format_9_continue(spark, tmp_path):
    lake = routed_lake(spark, tmp_path)
    rows = [("ACCEPT", "FL*", None, None), ("FIRST_CAUSE", "a-key", "WEB", "FLOUR")]
    lake.tables.append("tolerances", lake.tables.arrow_rows("tolerances", rows))
    as_release(tmp_path / "lake", "1.6.0")
    lake.upgrade()
    tolerance = read_tolerance(lake.tables)
    assert ("FL*", "a-key") in {cause[:2] for cause in tolerance.first_causes}
    assert tolerance.unmatched == []
