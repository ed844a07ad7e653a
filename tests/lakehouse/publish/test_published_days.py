"""The published tables have whole days, whatever changes a day and wherever a writer is killed."""

import shutil
from collections import Counter
from datetime import date

import pytest
from deltalake import DeltaTable
from support.lakes.lake_rows import rows_of, stored_rows
from support.lakes.published_days import (
    JOB,
    MONDAY,
    TUESDAY,
    WEDNESDAY,
    as_of,
    commits,
    puts,
    topology,
)

import clwl_spark as cw

TABLES = ("traffic", "host_load", "host_shares")


def days_of(rows):
    """Return a table's rows by their day, without the ID that each run gives them."""
    by_day = {}
    for row in rows.to_pylist():
        cells = repr({name: value for name, value in row.items() if name != "run_id"})
        by_day.setdefault(row["put_date"], Counter())[cells] += 1
    return by_day


def published(folder):
    return {table: days_of(stored_rows(folder, table)) for table in TABLES}


def progress(folder):
    """Count the messages of `traffic` by day and progress, as any Delta reader would."""
    totals = Counter()
    for row in stored_rows(folder, "traffic").to_pylist():
        totals[str(row["put_date"]), row["progress"]] += row["messages"]
    return totals


@pytest.fixture(scope="module")
def tuesday(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("published") / "lake"
    lake = cw.lake(folder, spark=spark, create=True)
    lake.daily(topology(), puts(TUESDAY), as_of="at", time_zone="UTC", period=TUESDAY, **JOB)
    return folder


@pytest.fixture
def folder(tuesday, tmp_path):
    return shutil.copytree(tuesday, tmp_path / "lake")


@pytest.fixture
def lake(spark, folder):
    return cw.lake(folder, spark=spark)


@pytest.mark.core
def test_a_reader_sees_only_old_or_new_days_in_a_night_a_backfill_and_a_rerun(lake, folder):
    assert progress(folder) == {(TUESDAY, "arrived_late"): 6}
    assert [DeltaTable(folder / table).version() for table in TABLES] == [1, 1, 1]
    for day, count in ((MONDAY, 6), (MONDAY, 7)):
        old = published(folder)
        versions = {table: DeltaTable(folder / table).version() for table in TABLES}
        lake.daily(records=puts(day, count), period=day, **JOB)
        # One commit leads from the old rows to the new ones, so a reader has nothing else to see.
        for table, rows in published(folder).items():
            assert DeltaTable(folder / table).version() == versions[table] + 1
            assert rows != old[table]

    assert progress(folder) == {(MONDAY, "arrived"): 7, (TUESDAY, "arrived_late"): 6}
    loads = lake.sql(f"SELECT host, messages FROM host_load WHERE put_date = '{MONDAY}'")  # noqa: S608
    assert sorted(map(tuple, loads.collect())) == [("BANK1", 4), ("BANK2", 3)]
    # The gateway's choice has stayed the same since Monday, although that day was published last.
    shares = stored_rows(folder, "host_shares").to_pylist()
    assert {row["changed_at"].date() for row in shares if row["qmgr"] == "GW"} == {
        date(2026, 9, 14)
    }


@pytest.mark.full
@pytest.mark.slow
def test_the_next_writer_finishes_what_a_kill_has_left(spark, lake, folder, tmp_path):
    lake.load_frame(puts(MONDAY), feed="pay", period=MONDAY)
    old = published(folder)
    before = len(commits(folder))
    lake.route()
    new = published(folder)

    later = commits(folder)[before:]
    tables = [commit.parent.parent.name for commit in later]
    for name in ("outcomes", "_clwl_final_counts", "traffic", "host_shares"):
        killed = as_of(folder, later[tables.index(name)], tmp_path / name)
        opened = cw.lake(killed, spark=spark)
        # This writer does not resume a run, and must not publish a part of one.
        opened.maintain()
        assert published(killed) in (old, new), name
        opened.route()
        assert published(killed) == new, name


@pytest.mark.full
@pytest.mark.slow
def test_the_next_writer_repairs_what_another_program_has_changed(lake, folder):
    right = published(folder)
    DeltaTable(folder / "host_load").delete("host = 'BANK1'")
    DeltaTable(folder / "traffic").update({"put_date": "DATE '2020-01-01'"})
    lake.maintain()
    assert published(folder) == right

    DeltaTable(folder / "outcomes").delete(f"put_time >= '{TUESDAY}T09:04:00Z'")
    lake.maintain()
    assert progress(folder) == {(TUESDAY, "arrived_late"): 4}


@pytest.mark.full
@pytest.mark.slow
def test_whatever_changes_a_day_publishes_it(lake, folder):
    lake.load_frame(puts(WEDNESDAY), feed="pay", period=WEDNESDAY)
    for _ in lake.follow(poll="1s"):
        break
    both = {(TUESDAY, "arrived_late"): 6, (WEDNESDAY, "arrived"): 6}
    assert progress(folder) == both

    lake.init(time_zone="Pacific/Honolulu")
    assert progress(folder) == {(MONDAY, "arrived_late"): 6, (TUESDAY, "arrived"): 6}
    lake.init(time_zone="UTC")
    assert progress(folder) == both

    wednesday = {table: days[date(2026, 9, 16)] for table, days in published(folder).items()}
    lake.maintain(expire_before=WEDNESDAY)
    assert published(folder) == {
        table: {date(2026, 9, 16): rows} for table, rows in wednesday.items()
    }

    lake.unload(*stored_rows(folder, "messages")["load_id"].unique().to_pylist())
    lake.restate()
    assert published(folder) == {table: {} for table in TABLES}


@pytest.mark.full
@pytest.mark.slow
def test_a_period_that_cuts_ten_minutes_has_only_its_own_puts(lake):
    period = {"since": f"{TUESDAY}T09:02Z", "until": f"{TUESDAY}T09:05Z"}
    counts = {"traffic": "messages", "host_load": "messages", "host_shares": "arrived"}
    for table, column in counts.items():
        query = f"SELECT sum({column}) FROM {table}"  # noqa: S608
        assert lake.sql(query, **period).collect()[0][0] == 3
        assert lake.sql(query, until=TUESDAY).collect()[0][0] is None
        assert lake.sql(query, since=TUESDAY).collect()[0][0] == 6


@pytest.mark.full
@pytest.mark.slow
def test_a_kill_between_candidates_and_their_plans_stores_none_twice(spark, folder, tmp_path):
    # The last plans are those of the messages that waited.
    last = [file for file in commits(folder) if file.parent.parent.name == "route_candidates"][-1]
    killed = as_of(folder, last, tmp_path / "killed")
    cw.lake(killed, spark=spark).route()
    assert rows_of(killed, "route_candidates") == rows_of(folder, "route_candidates")
