"""The separate steps, without options, give the daily job's answer."""

import sys
from contextlib import chdir
from pathlib import Path

import pandas as pd
import pytest
from support.estates.nightly import at, write_channel_event, write_dumps, write_puts
from support.estates.nightly_dumps import dump_text, write_capture

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.errors import LakeStateError
from clwl_spark.tables import LEDGER, TABLES

pytestmark = pytest.mark.full

OF_THE_VERDICT = {"job_journal", "gate_marks"}
"""These record which results were reported and checked. The job checks only its own puts."""
BOOKKEEPING = {"runs", "router_memory", "saved_states", "gate_failures"}
DIFFERS_BY_RUN = {"run_id", "load_id", "validation_id", "reused_from", "seconds", "report"}
DIFFERS_IN = {
    "loads": {"transaction_id"},
    # These follow the period that was checked, which for the job begins with its own puts.
    "gate_results": {"checked", "failing"},
    "stored_doubts": {"since"},
}


@pytest.fixture
def lake(spark, tmp_path):
    with chdir(tmp_path), cw.lake(tmp_path / "lake", spark=spark, create=True) as opened:
        yield opened


def contents(lake):
    """Return each table's rows, without what says when and in which run they were written."""
    tables = {}
    for name in TABLES.keys() - OF_THE_VERDICT - {LEDGER.name}:
        rows = lake.tables.in_memory(name) if lake.tables.exists(name) else None
        if rows is None or not rows.num_rows:
            continue
        is_bookkeeping = name in BOOKKEEPING or name.endswith("_marks")
        ignored = DIFFERS_BY_RUN | DIFFERS_IN.get(name, set())
        columns = [x for x in rows.column_names if x not in ignored and not x.endswith("_at")]
        compared = sorted(map(repr, rows.select(columns).to_pylist()))
        tables[name] = None if is_bookkeeping else compared
    return tables


def by_python(lake, dumps):
    lake.ingest(dumps)
    lake.validate()
    lake.load("records")
    lake.route()
    lake.restate()
    lake.validate(outcomes=True)


def by_commands(lake, dumps):
    steps = (f"ingest {dumps}", "validate", "load records", "route", "restate")
    for step in steps:
        assert main([*step.split(), "--lake", lake.tables.root]) == 0
    main(["validate", "--outcomes", "--lake", lake.tables.root])


@pytest.mark.parametrize(
    "run_steps",
    [
        pytest.param(by_python, marks=pytest.mark.core),
        pytest.param(by_commands, marks=pytest.mark.slow),
    ],
)
def test_an_outage_and_a_missing_dump_behind_a_gateway_give_the_jobs_tables(lake, spark, run_steps):
    with cw.lake(Path("job").absolute(), spark=spark, create=True) as job:
        for day in (0, 1):
            dumps = write_dumps(day)
            write_puts(day)
            if day == 0:
                write_puts(day, hour=5, count=3)  # These are older than the first capture.
            else:
                (dumps / "PLANT.mqsc").unlink()
                write_channel_event(at(day, 9.1), is_running=False)
                write_channel_event(at(day, 9.15), is_running=True)
            job.daily(dumps, "records")
            run_steps(lake, dumps)
        expected = contents(job)

    lake.tables.look_again()
    assert ("CAPTURE_GAP", "PLANT") in {
        (row.kind, row.qmgr) for row in lake.view("doubts").collect()
    }
    assert {"hops", "held_messages", "capture_log"} <= expected.keys()
    stored = contents(lake)
    assert stored.keys() == expected.keys()
    for name, rows in expected.items():
        assert stored[name] == rows, name


@pytest.mark.core
def test_tables_give_the_jobs_results_and_the_last_step_fails_a_bad_day(lake, spark):
    tables = Path(__file__).parents[2] / "data/samples/orders/topology"
    start = "2026-09-14T00:00:00Z"
    Path("puts.csv").write_text(f"qmgr,object_name,put_time\nSHOP,ORDERS,{start}\nSHOP,X,{start}\n")
    with cw.lake(Path("job").absolute(), spark=spark, create=True) as job:
        job.daily(tables, "puts.csv", valid_from=start)
        expected = contents(job)

    place = ["--lake", lake.tables.root]
    for step in (f"ingest {tables} --valid-from {start}", "validate", "load puts.csv", "route"):
        assert main([*step.split(), *place]) == 0
    assert main(["daily", *place]) == 1
    lake.tables.look_again()
    stored = contents(lake)
    for name in ("snapshots", "queues", "outcomes", "hops"):
        assert stored[name] == expected[name], name


@pytest.mark.core
def test_old_dumps_that_are_ingested_again_without_their_name_keep_their_time(lake):
    dumps = write_dumps(0)
    lake.ingest(dumps, "monday")
    lake.ingest(dumps)
    assert len({row["valid_from"] for row in lake.tables.rows("snapshots")}) == 1


@pytest.mark.core
def test_a_late_row_does_not_bring_back_the_failures_of_the_evening_before(lake):
    def job(day, *puts):
        rows = pd.DataFrame(puts, columns=["put_time", "object_name"]).assign(qmgr="SHOP")
        period = at(day, 12).date()
        return lake.daily(records=rows, feed="f", period=period, time_zone="America/New_York")

    lake.ingest(write_dumps(0), time_zone="America/New_York")
    # At 02:00 UTC, it is still the day before in New York.
    assert job(0, (at(1, 2), "TYPO")).verdict == "harm"
    assert job(1, (at(1, 15), "ORDERS")).verdict == "ok"
    rerun = job(1, (at(1, 14), "ORDERS"), (at(1, 15), "ORDERS"))
    assert (rerun.verdict, rerun.progress["arrived"]) == ("ok", 2)


def limits(lake):
    return [
        run["hop_limit"] or 0
        for run in sorted(lake.tables.rows("runs"), key=lambda run: run["batch_id"])
    ]


def kinds_of_doubt(lake):
    in_sql = {row.kind for row in lake.sql("SELECT kind FROM doubts").collect()}
    assert in_sql == {row.kind for row in lake.view("doubts").collect()}
    return in_sql


@pytest.mark.slow
def test_a_lake_keeps_its_hop_limit_in_every_step(lake):
    lake.ingest(write_dumps(0))
    lake.load(write_puts(0))
    lake.route(hops=5)
    for hour, step in enumerate((lake.route, lake.restate, lake.daily), start=10):
        lake.load(write_puts(0, hour))
        step()
    assert limits(lake) == [5, 5, 5, 5]


@pytest.mark.core
def test_a_lake_of_first_hops_is_in_doubt_until_the_job_follows_its_paths(lake):
    lake.ingest(write_dumps(0))
    for hour, hops in ((9, 0), (10, None)):
        lake.load(write_puts(0, hour))
        assert lake.route(hops=hops).verdict == "unknown"
    assert (limits(lake), kinds_of_doubt(lake)) == ([0, 0], {"NOT_FOLLOWED"})

    assert lake.daily().verdict == "ok"
    assert (limits(lake)[-1], kinds_of_doubt(lake)) == (8, set())


@pytest.mark.core
def test_repeated_ids_are_rejected_without_an_alarm(lake):
    puts = pd.DataFrame(
        {
            "qmgr": "SHOP",
            "put_seq": range(20),
            "message_id": [b"ID%022d" % number for number in range(20)],
            "put_time": pd.date_range(at(0, 9), periods=20, freq="1min"),
            "object_name": "ORDERS",
        }
    )
    job = lake.daily(write_dumps(0), pd.concat([puts, puts[:5]]))
    assert (job.verdict, job.failed, job.progress["arrived"]) == ("ok", False, 20)
    assert [row["error"] for row in lake.tables.rows("rejected_messages")] == ["DUPLICATE"] * 5


@pytest.mark.slow
def test_a_corrected_delivery_is_not_taken_for_duplicates(lake):
    puts = pd.DataFrame(
        {
            "qmgr": "SHOP",
            "put_seq": range(20),
            "message_id": [b"ID%022d" % number for number in range(20)],
            "put_time": pd.date_range(at(0, 9), periods=20, freq="1min"),
            "object_name": "ORDERS",
        }
    )
    feed = {"feed": "orders", "period": f"{at(0, 0):%F}"}
    lake.daily(write_dumps(0), puts.assign(msg_length=1), **feed)
    job = lake.daily((), puts.assign(msg_length=2), **feed)
    assert (job.verdict, job.progress["arrived"]) == ("ok", 20)
    assert not lake.tables.count("rejected_messages")


def hosts(lake, snapshot):
    return {row["qmgr"] for row in lake.tables.rows("queues", "snapshot_id", [snapshot])}


def queues_of(lake, snapshot, qmgr):
    rows = lake.tables.rows("queues", "snapshot_id", [snapshot])
    return {row["queue"] for row in rows if row["qmgr"] == qmgr}


@pytest.mark.slow
def test_dumps_that_are_added_one_by_one_leave_no_gap_and_no_old_queue(lake):
    lake.ingest(write_capture(0, queues=("ORDERS", "OLD")), "monday")
    for dump in sorted(write_capture(1).glob("*.mqsc")):
        ingested = lake.ingest(dump, "tuesday")
    assert (ingested.snapshot_id, ingested.captures) == ("tuesday", [])
    assert queues_of(lake, "tuesday", "WEST") == {"ORDERS"}
    assert not lake.view("doubts").collect()


@pytest.mark.slow
def test_an_unrelated_cluster_keeps_nothing_of_the_one_before(lake):
    lake.ingest(write_capture(0), "ours")
    other = Path("FAR.mqsc")
    other.write_text(
        dump_text("FAR", at(1, 6), ["REMOTE"]).replace("(K", "(L").replace("HUB", "FAR2")
    )
    lake.ingest(other, "theirs")
    assert hosts(lake, "theirs") == {"FAR"}
    assert not lake.view("doubts").collect()


@pytest.mark.slow
def test_a_stated_start_serves_no_earlier_puts(lake):
    lake.ingest(write_dumps(0), "monday", valid_from=at(0, 10))
    lake.load(write_puts(0))
    assert lake.route().rejected == 20


EXIT = """
AVOIDED = {avoided!r}

def is_allowed(rows):
    return rows.dest_qmgr != AVOIDED

def avoid(rows):
    return rows.where(is_allowed(rows))
"""


@pytest.mark.core
def test_a_changed_exit_changes_new_and_stored_routes(lake, tmp_path, monkeypatch):
    def edit_exit(avoided):
        Path("site_exit.py").write_text(EXIT.format(avoided=avoided))
        sys.modules.pop("site_exit", None)

    def destinations():
        return lake.outcomes().groupBy("dest_qmgr").count().orderBy("dest_qmgr").collect()

    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    lake.ingest(write_capture(0))
    lake.load(write_puts(0))
    lake.route()

    edit_exit("EAST")
    lake.load(write_puts(0, hour=10))
    lake.route(exit_function="site_exit:avoid")
    assert destinations() == [("WEST", 40)]
    assert "STALE" not in kinds_of_doubt(lake)

    edit_exit("WEST")
    lake.restate(exit_function="site_exit:avoid")
    assert destinations() == [("EAST", 40)]
    assert not lake.restate(exit_function="site_exit:avoid").needed

    with pytest.raises(LakeStateError, match="site_exit:avoid"):
        lake.route()
    lake.restate(exit_function="")
    assert destinations() == [("EAST", 20), ("WEST", 20)]
