"""Puts made of counts: as many as were counted, evenly within their time, of each count once."""

from collections import Counter
from datetime import UTC, datetime, timedelta, timezone

import pyarrow as pa
import pytest
from support.random_cases.worlds import put_rows

from clwl_spark.lakehouse.load.loaded.contents import LoadedContents, TimeBounds
from clwl_spark.lakehouse.load.model import FileOptions
from clwl_spark.lakehouse.load.records.counters import (
    count_hash,
    counts_application_puts,
    synthesize_puts,
)
from clwl_spark.lakehouse.load.write.writing import synthesize_new_puts
from clwl_spark.tables import MESSAGES, OBSERVED_COUNTS

TICK = timedelta(microseconds=1)


def at(hour):
    return datetime(2026, 9, 14, hour, tzinfo=UTC)


def count(messages=5, name="ORDERS", **more):
    of = {"qmgr": "QM1", "object_type": "QUEUE", "object_name": name, "remote_qmgr": ""}
    return {**of, "from_time": at(8), "to_time": at(9), "messages": messages, **more}


def moments(*counts, seed=0):
    return synthesize_puts(counts, seed)["put_time"].to_pylist()


@pytest.mark.parametrize(
    ("told", "usable"),
    [
        (count(1), True),
        (count(name="SYSTEMS"), True),
        (count(name="MY.SYSTEM.QUEUE"), True),
        (count(name="SYSTEM.DEFAULT.LOCAL.QUEUE"), False),
        (count(object_type="CHANNEL"), False),
        (count(0), False),
        (count(None), False),
        (count(to_time=at(8)), False),
        (count(to_time=at(7)), False),
    ],
)
def test_only_counts_with_application_puts_and_a_duration_are_synthesized(told, usable):
    assert counts_application_puts(told) is usable


def test_a_counts_hash_depends_only_on_its_queue_manager_queue_and_interval():
    paris = timezone(timedelta(hours=2))
    same = [count(), count(9, source="other"), count(from_time=at(8).astimezone(paris))]
    assert len({count_hash(x) for x in same}) == 1
    others = [
        count(), count(name="STOCK"), count(qmgr="QM2"), count(from_time=at(8) + TICK),
        count(to_time=at(9) + timedelta(days=1)), count(qmgr="QM1O", name="RDERS"),
    ]  # fmt: skip
    assert len({count_hash(x) for x in others}) == len(others)


def test_no_counts_give_an_empty_table_of_messages():
    assert synthesize_puts([], 0) == MESSAGES.arrow(MESSAGES.names).empty_table()


def test_each_put_matches_its_count_and_has_a_unique_24_byte_id():
    rows = synthesize_puts([count(300), count(1, "STOCK"), count(2, qmgr="QM2")], 0).to_pylist()
    assert Counter((x["qmgr"], x["object_name"]) for x in rows) == {
        ("QM1", "ORDERS"): 300, ("QM1", "STOCK"): 1, ("QM2", "ORDERS"): 2,
    }  # fmt: skip
    assert Counter(len(x) for x in {x["message_id"] for x in rows}) == {24: 303}
    assert {(x["put_seq"], x["bind"], x["open_id"]) for x in rows} == {(None, None, None)}


@pytest.mark.parametrize("begin", [at(8), datetime(1969, 12, 31, 23, 59, 59, 999_999, UTC)])
def test_put_times_are_sorted_and_within_the_interval(begin):
    found = moments(count(60, from_time=begin, to_time=begin + 2 * TICK))
    assert found == sorted(found)
    assert set(found) == {begin, begin + TICK}


def test_puts_are_spread_evenly():
    """A quarter has 1,000 of 4,000, give or take 27; five times that is allowed."""
    quarters = Counter(x.minute // 15 for x in moments(count(4_000)))
    assert [quarters[x] for x in range(4)] == pytest.approx([1_000] * 4, abs=135)


def test_put_times_depend_on_the_seed_and_the_count_but_not_on_other_counts():
    alone, stock = moments(count()), count(name="STOCK")
    assert moments(stock, count())[5:] == alone
    assert not set(alone) & set(moments(stock))
    assert not set(alone) & set(moments(count(), seed=1))


def test_another_seed_gives_the_same_messages_at_other_times():
    assert (
        synthesize_puts([count()], 0)["message_id"] == synthesize_puts([count()], 1)["message_id"]
    )


@pytest.mark.full
def test_stored_counts_within_the_bounds_are_synthesized_only_once(lake):
    made, late = count(1, "MADE"), count(2, "LATE", to_time=at(10))
    lake.create([OBSERVED_COUNTS])
    put_rows(lake, "observed_counts", [made, late, count(3, "OLD"), count(4, "AGAIN")])
    new = pa.Table.from_pylist([count(6, "AGAIN")], OBSERVED_COUNTS.arrow(OBSERVED_COUNTS.names))
    known = LoadedContents({0: frozenset({count_hash(made)})})
    options = FileOptions(bounds=TimeBounds(until=at(9)), seed=0)
    found = synthesize_new_puts(lake, {"observed_counts": new}, known, options)
    assert Counter(found.puts["object_name"].to_pylist()) == {"OLD": 3, "AGAIN": 6}
    assert found.counts == {count_hash(count(name="OLD")): 3, count_hash(count(name="AGAIN")): 6}
    assert synthesize_new_puts(lake, {"observed_counts": new}, known, FileOptions()).counts == {}
