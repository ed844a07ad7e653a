"""Each held message is counted once, whatever happens to the tables around it."""

import shutil
from dataclasses import replace

import pytest
from deltalake import DeltaTable
from support.estates.outage_estate import Capture, at, load, put
from support.lakes.counted_progress import progress_of, stored_progress
from support.lakes.lake_rows import table_folder
from support.miscounts import miscounted_messages

import clwl_spark as cw
from clwl_spark.lakehouse.backlogs.release import release_backlogs
from clwl_spark.lakehouse.store.marks import current_versions, read_mark, write_mark
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.tables.published import FINAL_COUNTS, PUBLISHED_MARKS
from clwl_spark.time_options import TimeSpan

pytestmark = pytest.mark.core


@pytest.fixture(scope="module")
def outage(spark, tmp_path_factory):
    """A lake in which two messages have arrived, and four wait since minutes 11 to 22."""
    folder = tmp_path_factory.mktemp("held")
    puts = [
        put(minute, "SHOP", "ORDERS", msg_length=500, application="till")
        for minute in (1, 2, 11, 12, 21, 22)
    ]
    with cw.lake(folder / "lake", spark=spark) as lake:
        Capture(0).ingest(lake, folder)
        Capture(10, {"SHOP.GATE": "RETRYING"}).ingest(lake, folder)
        load(lake, folder, puts)
        lake.route(hops=8)
    return folder / "lake"


@pytest.fixture
def folder(outage, tmp_path):
    return shutil.copytree(outage, tmp_path / "lake")


@pytest.fixture
def lake(spark, folder):
    with cw.lake(folder, spark=spark) as opened:
        yield opened


def double(folder, table):
    DeltaTable(table_folder(folder, table.name)).update({"messages": "messages * 2"})


def mark_as_valid(lake, marks, table):
    """Hide a change from the marks, as if a fault in clwl had written those rows."""
    mark = read_mark(lake.tables, marks)
    versions = mark.versions | current_versions(lake.tables, [table])
    write_mark(lake.tables, marks, replace(mark, versions=versions, number=mark.number + 1))


def test_a_release_announces_and_returns_only_the_times_that_it_changes(lake, folder, tmp_path):
    announced = []

    def announce(times):
        announced.append((times, stored_progress(folder)))

    Capture(30).ingest(lake, tmp_path)
    waited = TimeRanges.during(TimeSpan(at(10), at(30)))
    assert release_backlogs(lake.tables, announce=announce) == waited
    # Another capture of that day makes the release follow the same messages again.
    Capture(60).ingest(lake, tmp_path)
    assert release_backlogs(lake.tables, announce=announce) == NEVER
    assert announced == [(waited, {"arrived": 2, "waiting": 4})]


def test_deleted_messages_leave_the_published_tables_with_the_next_writer(lake, folder):
    for table in ("messages", "outcomes"):
        DeltaTable(folder / table).delete("put_seq > 7000")
    assert stored_progress(folder) == {"arrived": 2, "waiting": 4}
    lake.init()
    assert progress_of(lake) == {"arrived": 2, "waiting": 1}


def test_a_wait_ends_once_although_its_put_was_deleted(lake, folder, tmp_path):
    DeltaTable(folder / "messages").delete("put_seq > 7000")
    cut = lake.ask("arrivals", since=at(11.5))
    assert (cut["messages"][0], cut["waiting"][0]) == (3, 3)
    Capture(30).ingest(lake, tmp_path)
    release_backlogs(lake.tables)
    lake.init()
    assert stored_progress(folder) == {"arrived": 2, "arrived_late": 4}


def test_the_next_writer_repairs_counts_that_another_program_has_changed(lake, folder):
    double(folder, FINAL_COUNTS)
    lake.init(time_zone="Asia/Tokyo")
    assert progress_of(lake) == {"arrived": 2, "waiting": 4}
    assert [row.messages for row in lake.view("waits").collect()] == [2, 2]


@pytest.mark.parametrize("table", ["hop_endings", "paths"])
def test_messages_whose_path_or_ending_was_deleted_are_published_as_unknown(lake, folder, table):
    DeltaTable(folder / table).delete("disposition = 'waiting'")
    lake.init()
    assert stored_progress(folder) == {"arrived": 2, "unknown": 4}


def test_doubled_counts_fail_the_gate(lake, folder):
    double(folder, FINAL_COUNTS)
    mark_as_valid(lake, PUBLISHED_MARKS, FINAL_COUNTS)
    result = lake.validate(outcomes=True)
    assert result.failed
    assert "outcomes.progress" in set(result.findings["gate"])


@pytest.mark.parametrize(("copies", "counted"), [(0, [2]), (1, []), (2, [10])])
def test_the_gate_finds_lost_and_repeated_endings(lake, folder, copies, counted):
    endings = DeltaTable(folder / "hop_endings")
    endings.update({"copies": f"copies * {copies}"}, predicate="disposition = 'waiting'")
    found = miscounted_messages(lake.tables).collect()
    assert [row.counted for row in found] == counted
