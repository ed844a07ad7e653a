"""A column that puts lose is a doubt, unless its application may simply be idle."""

from datetime import UTC, datetime, timedelta

import pandas as pd
import pytest
from deltalake import write_deltalake

import clwl_spark as cw
from clwl_spark.lakehouse.counts.feed_senders import WATCHED, senders_to_text
from clwl_spark.lakehouse.load.compare.lost_columns import ColumnHistory
from clwl_spark.lakehouse.load.source_tables import catalog_tables

MONDAY = datetime(2026, 6, 1, tzinfo=UTC)
WEEK = range(7)


def supplied(day, values, hours=range(8, 20), puts=40):
    """Return an input in which some `values` of each hour's `puts` have a bind."""
    first = int(MONDAY.timestamp()) // 1800 + 48 * day
    by_hour = values if isinstance(values, dict) else dict.fromkeys(hours, values)
    return day, {
        first + 2 * hour: [puts, *(by_hour.get(hour, 0) * (name == "bind") for name in WATCHED)]
        for hour in hours
    }


def on(days, values, **options):
    return [supplied(day, values, **options) for day in days]


def backfill(*inputs):
    return inputs[0][0], {time: counts for _, part in inputs for time, counts in part.items()}


UNTIL_NOON = dict.fromkeys(range(8, 12), 40)
SITES = {
    "all had it": ([*on([0], 40), *on([1, 2, 5], 0)], [1, 2, 5]),
    "some had it": ([*on(range(3), 4), *on([3, 4, 5], 0), supplied(7, 4)], [3, 4, 5]),
    "lost at a weekend": ([*on(range(12), 4), supplied(12, 0)], [12]),
    "lost at noon": ([*on(range(3), 40), supplied(3, UNTIL_NOON), supplied(4, 0)], [3, 4]),
    "working days only": ([supplied(day, 4 * (day % 7 < 5)) for day in range(15)], []),
    "lost after a weekend": ([*on(range(5), 4), *on([5, 6, 7], 0)], [7]),
    "a weekly batch": ([supplied(day, 20 * (day % 7 == 2)) for day in range(15)], []),
    "a holiday": ([*on(range(4), 20), supplied(4, 0, puts=20)], []),
    "rare": ([*on(range(4), {9: 2}), supplied(4, 0)], []),
    "an early end": ([*on(range(4), 4), supplied(4, {8: 4, 9: 4})], []),
    "an evening batch": ([*on(range(4), 40), supplied(4, UNTIL_NOON, [*UNTIL_NOON, 22])], []),
    "hourly inputs": (
        [supplied(day, 20 * (hour < 17), [hour]) for day in WEEK for hour in (15, 16, 17)],
        [],
    ),
    "lost in a backfill": ([backfill(*on(range(3), 40), supplied(3, 0)), supplied(4, 0)], [0, 4]),
    "a backfill that ends with a weekend": ([backfill(*on(range(5), 40), *on([5, 6], 0))], []),
    "two sources": ([supplied(day, values) for day in WEEK for values in (40, 0)], []),
}


@pytest.mark.parametrize("site", SITES)
def test_only_a_regular_column_is_missed(site):
    inputs, expected = SITES[site]
    loads = []
    found = []
    for day, half_hours in inputs:
        start = MONDAY + timedelta(days=day)
        senders, lost = ColumnHistory(loads, start, UTC).compare({"WEB": half_hours}, ())
        loads.append({"senders": senders_to_text(senders), "last_record": start})
        found += [day] * len(lost)
    assert found == expected


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.parametrize("kind", ["file", "table", "frame", "feed"])
def test_each_entrance_misses_a_column_until_it_is_unmapped(spark, tmp_path, monkeypatch, kind):
    monkeypatch.setattr(catalog_tables, "SAMPLE_ROWS", 5)

    def load(lake, days, replies_to, **options):
        start = MONDAY + timedelta(days=days.start)
        times = pd.date_range(start, periods=48 * len(days), freq="30min").as_unit("us")
        rows = pd.DataFrame({"qmgr": "WEB", "object_name": "IN", "put_time": times})
        rows["object_qmgr"] = pd.array([replies_to, None] * (len(rows) // 2), "string")
        path = tmp_path / f"{days.start}.csv"
        if kind == "file":
            rows.to_csv(path, index=False)
            lake.load(path, **options)
        elif kind == "table":
            write_deltalake(path.with_suffix(""), rows)
            lake.load(path.with_suffix(""), **options)
        else:
            if kind == "feed":
                options |= {"feed": "pay", "period": (start, start + timedelta(days=len(days)))}
            lake.load_frame(rows, **options)
        problems = lake.tables.in_memory("load_problems").to_pylist()
        return [(row["kind"], row["reason"], row["rows"]) for row in problems]

    lost = [("LOST_COLUMN", "object_qmgr", 48)]
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        assert load(lake, range(3), "HUB") == []
        assert load(lake, range(3, 4), None) == lost
        assert load(lake, range(4, 5), None, fields={"object_qmgr": ""}) == lost
        assert load(lake, range(7, 8), None) == lost


@pytest.mark.full
@pytest.mark.slow
def test_the_files_of_one_load_are_compared_in_the_order_of_their_days(spark, tmp_path):
    for name, day, length in (("b.csv", 0, 900), ("a.csv", 1, None)):
        times = pd.date_range(MONDAY + timedelta(days=day), periods=24, freq="h")
        rows = {"qmgr": "WEB", "object_name": "IN", "put_time": times, "msg_length": length}
        pd.DataFrame(rows).to_csv(tmp_path / name, index=False)
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.load(tmp_path / "a.csv", tmp_path / "b.csv")
        doubts = [row for row in lake.view("doubts").collect() if row.kind == "LOST_COLUMN"]
    assert [(doubt.subject, doubt.size) for doubt in doubts] == [(str(tmp_path / "a.csv"), 24)]
