"""No put is dropped or multiplied unasked, whether it comes in a file, a table or a DataFrame."""

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest
from deltalake import write_deltalake
from support.random_cases.seed import SEED

import clwl_spark as cw
from clwl_spark.lakehouse.load.compare.multiplied import factor_of_frame, factor_of_tables
from clwl_spark.lakehouse.load.source_tables import catalog_tables
from clwl_spark.lakehouse.load.spool import in_schema
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import MESSAGES

START = pd.Timestamp("2026-07-14T00:00Z")
FEED = {"feed": "pay", "period": "2026-07-14"}


def puts(seconds, tick=None, **values):
    times = START + pd.to_timedelta(np.asarray(seconds), unit="s")
    times = times.floor(tick or "us").as_unit("us")
    return pd.DataFrame({"qmgr": "WEB", "object_name": "PAY.IN", "put_time": times, **values})


def at_random(count, seconds, tick):
    return puts(np.random.default_rng(SEED).uniform(0, seconds, count), tick)


def times(factor, rows):
    return pd.concat([rows] * factor, ignore_index=True)


def as_messages(rows):
    return in_schema(pa.Table.from_pandas(rows), MESSAGES.arrow(MESSAGES.names))


ORDERS = puts(range(600, 86_400, 3_600))
KEYS = [str(number) for number in range(100)]
FACTORS = {
    "single rows": (ORDERS, 1),
    "a few equal rows": (pd.concat([ORDERS, ORDERS[:5]]), 1),
    "one batch": (puts([0] * 500), 1),
    "batches of round sizes": (puts(np.repeat(range(7, 6000, 700), [100, 200, 500] * 3)), 1),
    "a steady sender with seconds": (puts(np.arange(60_000) / 10, "s"), 1),
    "a steady sender with minutes": (puts(range(0, 86_400, 10), "min"), 1),
    "a steady sender with hours": (puts(range(0, 86_400, 60), "h"), 1),
    "a steady sender with two rates": (puts(np.repeat(range(200), [2] * 100 + [10] * 100)), 1),
    "a random sender with seconds": (at_random(7_200, 3_600, "s"), 1),
    "a random sender with minutes": (at_random(20_000, 86_400, "min"), 1),
    "copies with IDs": (times(3, puts(range(0, 700, 7), message_id=KEYS)), 1),
    "three times": (times(3, ORDERS), 3),
    "twice, but for one row": (times(2, ORDERS)[1:], 2),
    "an ID that is never reset": (times(2, ORDERS.assign(message_id="A")), 2),
    "a key on every second": (times(3, puts(range(100), kept_values=KEYS)), 3),
    "a random sender three times": (times(3, at_random(7_200, 3_600, "s")), 3),
    "some twice and others four times": (times(2, pd.concat([ORDERS, ORDERS[:9]])), 2),
    "a large day twice": (times(2, at_random(100_000, 86_400, "ms")), 2),
}


@pytest.mark.parametrize(("rows", "factor"), FACTORS.values(), ids=FACTORS)
def test_multiplied_rows_have_a_factor_and_busy_senders_have_none(rows, factor):
    assert factor_of_tables([as_messages(rows)]) == factor


@pytest.mark.full
@pytest.mark.parametrize("name", ["a steady sender with minutes", "a random sender three times"])
def test_the_sample_of_a_dataframe_gives_the_same_factor(spark, name):
    rows, factor = FACTORS[name]
    assert factor_of_frame(frame_from_arrow(spark, as_messages(rows)), len(rows)) == factor


def supply(lake, kind, rows, folder, **options):
    if kind == "file":
        rows.to_csv(folder / "puts.csv", index=False)
        return lake.load(folder / "puts.csv", **options)
    if kind == "table":
        write_deltalake(folder / "puts", rows, mode="overwrite")
        return lake.load(folder / "puts", **options)
    if kind == "large frame":
        rows = frame_from_arrow(lake.tables.spark, pa.Table.from_pandas(rows))
    return lake.load_frame(rows, **options)


def problems(lake):
    rows = lake.tables.in_memory("load_problems").to_pylist()
    return [(row["kind"], row["reason"]) for row in rows]


@pytest.mark.parametrize(
    ("kind", "options"),
    [
        pytest.param("file", {}, marks=pytest.mark.core),
        pytest.param("frame", FEED, marks=pytest.mark.core),
        *(
            pytest.param(kind, options, marks=[pytest.mark.full, pytest.mark.slow])
            for kind, options in [("file", FEED), ("table", {}), ("frame", {}), ("large frame", {})]
        ),
    ],
    ids=str,
)
def test_multiplied_rows_are_in_doubt_and_only_equal_rows_are_merged(
    spark, tmp_path, monkeypatch, kind, options
):
    monkeypatch.setattr(catalog_tables, "SAMPLE_ROWS", 5)
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        with_id = puts([1] * 4, message_id="A", msg_length=[10, 20, 30, 30])
        rows = pd.concat([with_id, times(3, ORDERS)], ignore_index=True)
        rows = pd.concat([rows, times(3, puts(range(9, 80_000, 7_001)))], ignore_index=True)
        assert supply(lake, kind, rows, tmp_path, **options).warnings
        lengths = lake.tables.in_memory("messages")["msg_length"].drop_null().to_pylist()
        assert (sorted(lengths), problems(lake)) == ([10, 20, 30], [("MULTIPLIED", "3")])


@pytest.mark.core
def test_a_stated_number_of_equal_puts_settles_only_that_factor(spark, tmp_path):
    with cw.lake(tmp_path, spark=spark, create=True, settings={"equal_puts": 2}) as lake:
        lake.load_frame(times(6, ORDERS), **FEED)
        assert problems(lake) == [("MULTIPLIED", "6")]
        with pytest.raises(cw.InputError, match="fewer"):
            lake.load_frame(times(2, ORDERS), **FEED)
        lake.load_frame(times(2, ORDERS), replace=True, **FEED)
        assert problems(lake) == []


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.parametrize(("kind", "options"), [("file", {}), ("frame", FEED)], ids=str)
def test_multiplied_series_are_in_doubt_and_different_ones_are_not(spark, tmp_path, kind, options):
    series = ORDERS.assign(count=4, interval="7s")
    options = options | {"fields": {"count": "count", "interval": "interval"}}
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        supply(lake, kind, pd.concat([series, series.assign(count=3)]), tmp_path, **options)
        assert problems(lake) == []
        supply(lake, kind, times(3, series), tmp_path, **options)
        assert ("MULTIPLIED", "3") in problems(lake)


@pytest.mark.full
def test_puts_of_another_day_are_rejected_with_their_column_and_row(spark, tmp_path):
    rows = puts([5, -60]).rename(columns={"put_time": "sent_at"})
    lake = cw.lake(tmp_path, spark=spark, create=True)
    with lake, pytest.raises(cw.InputError, match=r"'sent_at'.*WEB to PAY.IN at 2026-07-13T23:59"):
        lake.load_frame(rows, fields={"put_time": "sent_at"}, **FEED)


@pytest.mark.full
def test_a_lost_column_stays_in_doubt_until_it_is_unmapped(spark, tmp_path):
    def deliver(day, rows, **options):
        moved = rows.assign(put_time=rows["put_time"] + pd.Timedelta(days=day))
        lake.load_frame(moved, feed="pay", period=f"2026-07-{14 + day}", **options)
        return problems(lake)

    lost = ("LOST_COLUMN", "object_qmgr")
    with cw.lake(tmp_path, spark=spark, create=True) as lake:
        assert deliver(0, ORDERS.assign(object_qmgr="HUB")) == []
        assert deliver(1, ORDERS) == [lost]
        assert deliver(2, ORDERS) == [lost, lost]
        assert deliver(2, ORDERS, fields={"object_qmgr": ""}) == [lost]
        assert deliver(3, ORDERS) == [lost]


@pytest.mark.full
def test_a_mapping_to_a_column_that_the_lake_fills_is_refused(spark, tmp_path):
    lake = cw.lake(tmp_path, spark=spark, create=True)
    with lake, pytest.raises(cw.UsageError, match="batch"):
        lake.load_frame(ORDERS.assign(batch="7"), fields={"load_id": "batch"})
