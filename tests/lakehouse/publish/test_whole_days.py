"""At every commit, each view of single messages shows a day's old result or its new one."""

import shutil
from collections import Counter

import pytest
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

VIEWS = ("puts", "final_dispositions", "routed_hops", "current_hops")
JOINED = ("messages", "outcomes", "rejected_messages", "_clwl_held_messages")


def days_shown(spark, folder, views):
    """Return the rows of some views by view and day."""
    lake = cw.lake(folder, spark=spark)
    shown = {}
    for view in views:
        for row in lake.sql(f"SELECT * FROM {view}").toArrow().to_pylist():  # noqa: S608
            shown.setdefault((view, row["put_time"].date()), Counter())[repr(row)] += 1
    return shown


def assert_old_or_new(spark, folder, change, *, views=VIEWS, tables=None):
    """Make a change, and read the lake as it was after each of its commits to some tables."""
    old = days_shown(spark, folder, views)
    before = len(commits(folder))
    change(cw.lake(folder, spark=spark))
    new = days_shown(spark, folder, views)
    assert new != old
    for commit in commits(folder)[before:]:
        table = commit.parent.parent.name
        if tables is None or table in tables:
            copy = as_of(folder, commit, folder.with_name("copy"))
            assert days_shown(spark, copy, views) in (old, new), f"{table} {commit.name}"
            shutil.rmtree(copy)


@pytest.fixture(scope="module")
def two_days(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("whole") / "lake"
    lake = cw.lake(folder, spark=spark, create=True)
    lake.ingest(topology(), as_of="at", time_zone="UTC")
    for day in (MONDAY, TUESDAY):
        lake.load_frame(puts(day), feed="pay", period=day)
    lake.route()
    return folder


@pytest.fixture
def folder(two_days, tmp_path):
    return shutil.copytree(two_days, tmp_path / "lake")


def rerun_monday(lake):
    lake.daily(records=puts(MONDAY, 7), period=MONDAY, **JOB)


@pytest.mark.core
def test_a_rerun_never_shows_the_next_days_late_puts_as_waiting(spark, folder):
    assert_old_or_new(spark, folder, rerun_monday, views=["puts"], tables=JOINED)


CHANGES = {
    "rerun": rerun_monday,
    "night": lambda lake: lake.daily(records=puts(WEDNESDAY), period=WEDNESDAY, **JOB),
    "second feed": lambda lake: lake.daily(
        records=puts(TUESDAY, 3), period=TUESDAY, feed="other", fail_on="never"
    ),
    "fewer puts": lambda lake: lake.daily(
        records=puts(TUESDAY, 5), period=TUESDAY, replace=True, **JOB
    ),
    "expiry": lambda lake: lake.maintain(expire_before=WEDNESDAY),
}


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.parametrize("name", CHANGES)
def test_a_reader_at_each_commit_sees_only_old_or_new_days(spark, folder, name):
    tables = (*JOINED, "_clwl_ledger", "_clwl_previous_rows")
    assert_old_or_new(spark, folder, CHANGES[name], tables=tables)
    assert not cw.lake(folder, spark=spark).table("previous_rows").count()


@pytest.mark.full
@pytest.mark.slow
def test_a_killed_rerun_keeps_the_old_day_until_a_command_routes(spark, folder, tmp_path):
    old = days_shown(spark, folder, ["puts"])
    before = len(commits(folder))
    rerun_monday(cw.lake(folder, spark=spark))
    to_messages = [file for file in commits(folder)[before:] if file.parts[-3] == "messages"]
    killed = as_of(folder, to_messages[-1], tmp_path / "killed")

    lake = cw.lake(killed, spark=spark)
    lake.maintain()
    assert days_shown(spark, killed, ["puts"]) == old
    rerun_monday(lake)
    rows = lake.sql("SELECT progress, count(*) FROM puts GROUP BY progress").collect()
    assert dict(map(tuple, rows)) == {"arrived": 7, "arrived_late": 6}
