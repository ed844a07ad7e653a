"""Which rows lie between two moments: the first moment is in, the last is out, a count is whole."""

from datetime import UTC, datetime, timedelta, timezone

import pyarrow as pa
import pytest
from hypothesis import given
from hypothesis import strategies as st

from clwl_spark.lakehouse.load.loaded.contents import TimeBounds

MOMENT = pa.timestamp("us", "UTC")
TICK = timedelta(microseconds=1)
HOURS = st.none() | st.integers(0, 5)


def at(hour):
    return None if hour is None else datetime(2026, 9, 14, hour, tzinfo=UTC)


def numbered(**columns):
    arrays = {name: pa.array(moments, MOMENT) for name, moments in columns.items()}
    size = len(next(iter(arrays.values())))
    return pa.table({"n": pa.array(range(size), pa.int64()), **arrays})


def numbers(rows):
    return rows["n"].to_pylist()


@pytest.mark.parametrize(
    ("table", "column"),
    [
        ("messages", "put_time"),
        ("observed_routes", "put_time"),
        ("status_events", "at"),
        ("config_events", "at"),
        ("counter_readings", "at"),
    ],
)
def test_since_is_included_and_until_is_excluded_to_the_microsecond(table, column):
    rows = numbered(**{column: [at(9) - TICK, at(9), at(10) - TICK, at(10)]})
    bounds = TimeBounds(at(9), at(10))
    assert numbers(bounds.within(table, rows)) == [1, 2]
    assert numbers(bounds.without(table, rows)) == [0, 3]


def test_a_count_is_within_bounds_only_if_its_whole_interval_is():
    rows = numbered(
        from_time=[at(9), at(9) - TICK, at(9), at(8), at(10)],
        to_time=[at(10), at(10), at(10) + TICK, at(11), at(11)],
    )
    assert numbers(TimeBounds(at(9), at(10)).within("observed_counts", rows)) == [0]
    assert numbers(TimeBounds(since=at(9)).within("observed_counts", rows)) == [0, 2, 4]
    assert numbers(TimeBounds(until=at(10)).within("observed_counts", rows)) == [0, 1]


def test_a_row_without_a_time_is_loaded_only_without_bounds():
    rows = numbered(put_time=[None, at(9)])
    assert numbers(TimeBounds().within("observed_routes", rows)) == [0, 1]
    for bounds in (TimeBounds(since=at(0)), TimeBounds(until=at(23))):
        assert numbers(bounds.within("observed_routes", rows)) == [1]
        assert numbers(bounds.without("observed_routes", rows)) == [0]


def test_bounds_keep_all_rows_of_a_table_without_a_time_column():
    rows, bounds = numbered(at=[at(1), at(2)]), TimeBounds(at(9), at(10))
    assert bounds.within("load_rejects", rows) == rows
    assert bounds.without("load_rejects", rows) == rows.schema.empty_table()


def test_a_bound_in_another_zone_is_compared_in_utc():
    eleven_in_paris = datetime(2026, 9, 14, 11, tzinfo=timezone(timedelta(hours=2)))
    rows = numbered(put_time=[at(8), at(9), at(11)])
    assert numbers(TimeBounds(since=eleven_in_paris).within("messages", rows)) == [1, 2]


def test_different_bounds_have_different_names():
    each = [
        TimeBounds(at(9)),
        TimeBounds(None, at(9)),
        TimeBounds(at(9), at(10)),
        TimeBounds(at(9) + TICK),
    ]
    assert len({x.name for x in each} - {""}) == len(each)
    assert TimeBounds().name == ""


@given(st.lists(HOURS, max_size=8), HOURS, HOURS)
def test_every_row_is_either_inside_or_outside_the_bounds(hours, since, until):
    rows, bounds = numbered(put_time=[at(x) for x in hours]), TimeBounds(at(since), at(until))
    parts = numbers(bounds.within("messages", rows)) + numbers(bounds.without("messages", rows))
    assert sorted(parts) == numbers(rows)
