"""An MQCLOSE in a table of calls ends its handle's open."""

import io

import pandas as pd
import pytest
from lakehouse.load.tables_of_puts import AT, column, table
from support.kills.writes import killed_copies

import clwl_spark as cw
from clwl_spark.lakehouse.load.loaded.contents import NewPart
from clwl_spark.lakehouse.load.model import FileOptions, LoadFile
from clwl_spark.lakehouse.load.source_tables import catalog_tables

CALLS = (
    "MQPUT,2,Q MQCLOSE,4,Q MQCLOSE,2,OTHER MQPUT,2,Q MQCLOSE,2,Q MQPUT,2,Q MQPUT,2,Q MQCLOSE,2, "
    "MQPUT,2,Q"
)
LINES = [
    "qmgr,put_time,put_seq,operation,open_id,object_name\n",
    *(f"A,{AT},{number},{call}\n" for number, call in enumerate(CALLS.split(), 1)),
]
TEXT = "".join(LINES)


@pytest.mark.core
def test_puts_after_a_close_belong_to_another_open():
    ids = column(table(TEXT), "open_id")
    assert list(map(ids.index, ids)) == [0, 0, 2, 2, 4]
    assert column(table(TEXT, after=table("".join(LINES[:7]))), "open_id") == ids[3:]


@pytest.mark.full
def test_a_dataframe_and_a_large_table_give_the_opens_of_a_file(spark, tmp_path, monkeypatch):
    frame = spark.createDataFrame(pd.read_csv(io.StringIO(TEXT), keep_default_na=False))
    monkeypatch.setattr(catalog_tables, "SAMPLE_ROWS", 3)
    large = LoadFile("table", NewPart(0, "table"), 0)
    catalog_tables.add_frame_puts(large, frame, FileOptions())
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.load_frame(frame)
        for puts in (lake.table("messages"), large.frames["messages"].frame):
            ids = [row.open_id for row in puts.orderBy("put_seq").collect()]
            assert ids == column(table(TEXT), "open_id")
        for closes in (lake.table("closed_handles"), large.closes):
            next_ids = {row.next_open_id for row in closes.collect()}
            assert next_ids == set(table(TEXT).closes["next_open_id"].to_pylist())


DAYS = {
    1: "MQPUT,2,Q MQCLOSE,2,Q",
    2: "MQPUT,2,Q MQCLOSE,2,Q MQPUT,2,Q MQCLOSE,2,OTHER",
    3: "MQPUT,2,Q",
    4: "MQCLOSE,2,",
    5: "MQPUT,2,Q",
}


@pytest.fixture
def daily_files(tmp_path):
    files = []
    for day, calls in DAYS.items():
        numbered = enumerate(calls.split(), day * 10)
        lines = [f"A,2026-09-0{day}T10:00:00Z,{number},{call}\n" for number, call in numbered]
        files.append(tmp_path / f"day{day}.csv")
        files[-1].write_text("".join([LINES[0], *lines]))
    return files


def opens(lake):
    """Return, for each put, the position of the first put of its open."""
    ids = [row.open_id for row in lake.table("messages").orderBy("put_seq").collect()]
    return list(map(ids.index, ids))


@pytest.mark.parametrize(
    "method",
    [
        pytest.param("daily", marks=pytest.mark.core),
        pytest.param("together", marks=pytest.mark.full),
        pytest.param("dataframes", marks=pytest.mark.full),
    ],
)
def test_a_close_applies_to_the_following_days(spark, tmp_path, daily_files, method):
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        if method == "together":
            lake.load(daily_files[::-1])
        for file in daily_files:
            if method == "dataframes":
                lake.load_frame(spark.createDataFrame(pd.read_csv(file, keep_default_na=False)))
            else:
                lake.load(file)
        assert opens(lake) == [0, 1, 2, 2, 4]


@pytest.mark.full
def test_an_unloaded_close_no_longer_applies(spark, tmp_path, daily_files):
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.load(daily_files[:4])
        lake.unload(daily_files[3])
        lake.load(daily_files[4])
        assert opens(lake) == [0, 1, 2, 2, 2]


@pytest.mark.core
def test_closes_added_to_a_loaded_dataframe_apply_to_later_puts(spark, tmp_path, daily_files):
    calls = spark.createDataFrame(pd.read_csv(daily_files[0]))
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.load_frame(calls.where("operation = 'MQPUT'"))
        for _ in range(2):
            assert lake.load_frame(calls).already_loaded
        assert lake.table("closed_handles").count() == 1

        lake.load(daily_files[2])
        assert opens(lake) == [0, 1]


@pytest.mark.core
def test_a_dataframe_of_closes_can_be_retried_and_unloaded(spark, tmp_path, daily_files):
    closes = spark.createDataFrame(pd.read_csv(daily_files[3], keep_default_na=False))
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.load(daily_files[:3])
        load_id = lake.load_frame(closes).load_id
        assert lake.load_frame(closes).already_loaded
        other_handle = closes.withColumn("open_id", closes.open_id + 1)
        assert not lake.load_frame(other_handle).already_loaded

        lake.unload(load_id)
        lake.load(daily_files[4])
        assert opens(lake) == [0, 1, 2, 2, 2]


@pytest.mark.full
@pytest.mark.slow
def test_a_killed_load_does_not_apply_its_closes_twice(spark, tmp_path, daily_files):
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.load(daily_files[0])
    for lake in killed_copies(spark, tmp_path / "lake", "load", daily_files[1]):
        lake.load(daily_files[1])
        lake.load(daily_files[2])
        assert opens(lake) == [0, 1, 2, 2]
