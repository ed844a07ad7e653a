"""Counts from readings of counters, and which of several counts of the same time stands."""

from datetime import UTC, datetime, timedelta

import pyarrow as pa
import pytest
from support.random_cases.worlds import put_rows

from clwl_spark.lakehouse.load.records.counters import (
    counts_from_readings,
    resolve_duplicate_counts,
    sum_accounting_counts,
)
from clwl_spark.lakehouse.load.write.writing import add_counts_from_readings, keep_last_per_key
from clwl_spark.tables import TABLES

pytestmark = pytest.mark.full

GREATEST = 2**63 - 1
CHANNEL = {"qmgr": "QM1", "object_type": "CHANNEL", "object_name": "TO.QM2", "remote_qmgr": "QM2"}
MIDNIGHT = datetime(2026, 9, 14, tzinfo=UTC)


def at(hour):
    return None if hour is None else MIDNIGHT + timedelta(hours=hour)


def reading(hour, value, began=None, **more):
    told = {"at": at(hour), "value": value, "began": at(began), "source": f"scrape:{hour}"}
    return {**CHANNEL, "counter": "msgs", "since_last": False, **told, **more}


def count(messages, source="a:1 (accounting)", **more):
    told = {"from_time": at(8), "to_time": at(9), "messages": messages, "source": source}
    return {**CHANNEL, **told, **more}


def table(name, rows):
    return pa.Table.from_pylist([*rows], TABLES[name].arrow(TABLES[name].names))


def loaded_before(lake, name, rows):
    lake.create([TABLES[name]])
    put_rows(lake, name, rows)


def of_readings(lake, *rows):
    return counts_from_readings(lake, table("counter_readings", rows))


def of_counts(*rows):
    return table("observed_counts", rows)


def spans(found):
    return [(x["from_time"].hour, x["to_time"].hour, x["messages"]) for x in found.rows.to_pylist()]


def messages(rows):
    return rows["messages"].to_pylist()


def test_no_readings_give_no_counts(lake):
    found = of_readings(lake)
    assert (found.rows, found.read_once, found.restarted) == (of_counts(), 0, 0)


def test_consecutive_readings_give_a_count_that_names_both_sources(lake):
    found = of_readings(lake, reading(10, 45), reading(8, 10), reading(9, 30))
    assert spans(found) == [(8, 9, 20), (9, 10, 15)]
    assert found.rows["source"].to_pylist() == ["scrape:8 to scrape:9", "scrape:9 to scrape:10"]


def test_the_last_of_two_readings_with_the_same_time_is_used(lake):
    assert spans(of_readings(lake, reading(8, 1), reading(9, 5), reading(9, 7))) == [(8, 9, 6)]


@pytest.mark.parametrize(
    ("second", "counts"),
    [
        (reading(10, 500, began=9), [(9, 10, 500)]),
        (reading(10, 5, began=8), [(8, 10, 5)]),
        (reading(10, 500, began=7), []),
        (reading(10, 0, began=10), []),
        (reading(10, 500), []),
        (reading(10, 99, began=6), []),
    ],
    ids=["shows more", "at the reading", "before it", "just now", "not told", "shows less"],
)
def test_a_restarted_counter_counts_only_time_that_no_other_count_covers(lake, second, counts):
    found = of_readings(lake, reading(8, 100, began=6), second)
    assert (spans(found), found.restarted) == ([(6, 8, 100), *counts], 1)


def test_a_lower_reading_of_a_gauge_is_not_a_restart(lake):
    found = of_readings(lake, reading(8, 9, since_last=True), reading(9, 2, since_last=True))
    assert (spans(found), found.restarted) == ([(8, 9, 2)], 0)


@pytest.mark.parametrize("differs", ["qmgr", "object_name", "remote_qmgr", "counter"])
def test_readings_of_different_counters_are_not_subtracted(lake, differs):
    found = of_readings(lake, reading(8, 1), reading(9, 5, **{differs: "OTHER"}))
    assert (spans(found), found.read_once) == ([], 2)


def test_counters_of_one_object_and_interval_are_summed(lake):
    second = [reading(hour, value, counter="job 2") for hour, value in ((8, 0), (9, 7), (10, 8))]
    found = of_readings(lake, reading(8, 10), reading(9, 30), *second)
    assert spans(found) == [(8, 9, 27), (9, 10, 1)]


def test_a_counter_that_is_loaded_later_is_added_to_the_others_of_its_object(lake):
    """As where a file was loaded while a scrape was still being written to it."""
    earlier = [reading(7, 0), reading(8, 10), reading(9, 30), reading(8, 0, counter="job 2")]
    loaded_before(lake, "counter_readings", earlier)
    assert spans(of_readings(lake, reading(9, 7, counter="job 2"))) == [(8, 9, 27)]


def test_the_sum_of_counters_is_capped_at_the_columns_maximum(lake):
    both = [reading(9, GREATEST, began=8, counter=x) for x in ("job 1", "job 2")]
    assert spans(of_readings(lake, *both)) == [(8, 9, GREATEST)]


def test_counts_between_stored_readings_are_not_reported_again(lake):
    earlier = [reading(8, 50, began=7), reading(9, 3), reading(9, 1, object_name="LONE")]
    loaded_before(lake, "counter_readings", earlier)
    found = of_readings(lake, reading(10, 5))
    assert (spans(found), found.read_once, found.restarted) == ([(9, 10, 2)], 0, 0)


def test_an_earlier_reading_counts_up_to_the_first_stored_one(lake):
    loaded_before(lake, "counter_readings", [reading(9, 30), reading(10, 45)])
    assert spans(of_readings(lake, reading(8, 10))) == [(8, 9, 20)]


def test_counts_from_readings_are_appended_to_counts_from_files(lake):
    given = {"observed_counts": of_counts(count(3, object_name="OTHER"))}
    assert add_counts_from_readings(lake, given)[0] == given
    readings = table("counter_readings", [reading(8, 1), reading(9, 5)])
    tables, found = add_counts_from_readings(lake, {**given, "counter_readings": readings})
    assert (messages(tables["observed_counts"]), messages(found.rows)) == ([3, 4], [4])


@pytest.mark.quick
def test_accounting_is_summed_by_object_and_interval_but_statistics_are_not():
    others = [count(4, to_time=at(10)), count(8, object_name="OTHER")]
    rows = of_counts(count(1), count(90, "a:2"), *others, count(90, "a:3"), count(2), count(None))
    assert messages(sum_accounting_counts(rows)) == [3, 90, 4, 8, 90]


@pytest.mark.quick
def test_the_sum_of_accounting_is_capped_at_the_columns_maximum():
    assert messages(sum_accounting_counts(of_counts(count(GREATEST), count(1)))) == [GREATEST]


@pytest.mark.parametrize(
    ("rows", "stands"),
    [
        ([count(5), count(90, "b:1")], 90),
        ([count(90, "b:1"), count(5)], 90),
        ([count(91, "b:1"), count(90, "c:1")], 90),
        ([count(7), count(5, "b:1 (accounting)")], 5),
    ],
)
def test_statistics_win_over_accounting_and_otherwise_the_last_count_wins(lake, rows, stands):
    assert messages(resolve_duplicate_counts(lake, of_counts(*rows), ())) == [stands]


def test_accounting_is_added_to_a_stored_count_only_if_the_same_file_grew(lake):
    loaded_before(lake, "observed_counts", [count(5, "C:/mq/a:1 (accounting)")])

    def stands(file, *grown):
        return messages(
            resolve_duplicate_counts(lake, of_counts(count(7, f"{file}:20 (accounting)")), grown)
        )

    assert stands("C:/mq/a", "C:/mq/a") == [12]
    assert stands("C:/mq/a", "C:/mq/b") == [7]
    assert stands("C:/mq/b", "C:/mq/a", "C:/mq/b") == [7]


@pytest.mark.quick
def test_only_the_last_row_of_each_key_is_kept_in_its_position():
    rows = of_counts(count(1), count(2, qmgr="QM2"), count(3), count(4, from_time=at(7)))
    assert messages(keep_last_per_key(rows, "observed_counts")) == [2, 3, 4]
    assert keep_last_per_key(of_counts(), "observed_counts") == of_counts()


def test_a_count_that_is_split_for_one_counter_keeps_what_another_gave(lake):
    other = [reading(8, 0, counter="job 2"), reading(10, 7, counter="job 2")]
    loaded_before(lake, "counter_readings", [reading(8, 10), reading(10, 40), *other])
    found = of_readings(lake, reading(9, 30))
    assert (sorted(spans(found)), found.split) == ([(8, 9, 20), (8, 10, 7), (9, 10, 10)], ())
