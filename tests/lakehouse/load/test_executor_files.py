"""Spark's executors read files of puts with the same result as the driver."""

import gzip
from pathlib import Path

import pandas as pd
import pytest
from support.estates.nightly import at

import clwl_spark as cw
from clwl_spark.lakehouse.load.inputs import executor_files, load_inputs

pytestmark = [pytest.mark.full, pytest.mark.spark]


def puts(numbers):
    """Return puts that share times, so that their order depends on the file and the line."""
    return pd.DataFrame(
        {
            "qm": "SHOP",
            "time": at(0, number // 6).isoformat(),
            "queue": "not a name" if number % 10 == 7 else "ORDERS",
            "msgid": f"{number + 1:048X}",
            "remark": "two\nlines",
        }
        for number in numbers
    )


def stored(lake):
    rows = {}
    for table in ("messages", "repeated_puts", "loads", "load_rejects", "load_problems"):
        frame = lake.tables.in_memory(table).to_pandas()
        frame = frame.drop(columns=["loaded_at", "unloaded_at", "transaction_id"], errors="ignore")
        if table == "load_rejects":  # A file that cannot be read at all has the time of its load.
            frame["file_time"] = frame["file_time"].where(frame["line"] > 0)
        rows[table] = sorted(map(repr, frame.to_dict("records")))
    return rows


@pytest.fixture
def load_both_ways(spark, tmp_path, monkeypatch):
    """Load the folder `records` into two lakes, and return the files that needed the driver."""
    monkeypatch.chdir(tmp_path)
    Path("records").mkdir()
    on_driver = set()
    read_file = load_inputs.read_file

    def noting(source, *others):
        on_driver.add(Path(source.name).name)
        return read_file(source, *others)

    def load(**options):
        results = []
        size = sum(file.stat().st_size for file in Path("records").iterdir())
        for name, task_bytes in (("driver", 2 * size), ("executors", 1)):
            on_driver.clear()
            monkeypatch.setattr(executor_files, "TASK_BYTES", task_bytes)
            with cw.lake(tmp_path / name, spark=spark, create=True) as lake:
                results.append((lake.load("records", **options).to_json(), stored(lake)))
        assert results[1][0] == results[0][0]
        assert results[1][1] == results[0][1]
        return on_driver

    monkeypatch.setattr(load_inputs, "read_file", noting)
    return load


def test_rows_and_rejects_of_several_formats_equal_those_of_the_driver(load_both_ways):
    text = puts(range(0, 60, 3)).to_csv(index=False) + "too,few\n"
    Path("records/a.csv").write_text(text)
    Path("records/a-copy.csv").write_text(text)
    lines = puts(range(1, 60, 3)).to_json(orient="records", lines=True) + '{"qm": "SH'
    Path("records/b.jsonl.gz").write_bytes(gzip.compress(lines.encode()))
    puts(range(2, 60, 3)).to_parquet("records/c.parquet")
    Path("records/d.parquet").write_bytes(b"PAR1 cut short")
    assert not load_both_ways()


def test_overlapping_grown_and_corrected_files_equal_those_of_the_driver(load_both_ways):
    puts(range(30)).to_csv("records/a.csv", index=False)
    assert not load_both_ways()
    puts(range(20, 40, 2)).to_parquet("records/b.parquet")
    puts(range(21, 30, 2)).to_parquet("records/c.parquet")
    assert not load_both_ways()
    grown = puts([*range(30), *range(50, 60)])
    grown.to_csv("records/a.csv", index=False)
    assert not load_both_ways()
    grown.assign(queue="ORDERS").to_csv("records/a.csv", index=False)
    load_both_ways(keep_repeated=True)
