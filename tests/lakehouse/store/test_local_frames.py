"""Tables and files as frames: the same rows whether a plan holds them or Sail reads the files."""

import json
from datetime import UTC, datetime
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from deltalake import DeltaTable, write_deltalake
from pyspark.sql.types import LongType, StringType, StructField, StructType, TimestampType

from clwl_spark.lakehouse.store.local_reads import INLINE_ROWS, files_frame, table_frame
from clwl_spark.spark.frames import rows_at_hand

pytestmark = pytest.mark.full

TYPES = StructType([StructField("n", LongType(), False), StructField("word", StringType(), False)])
SIZES = [3, INLINE_ROWS + 1]


def numbers(start: int, end: int, kind: str = "int64") -> pa.Table:
    return pa.table({"n": pa.array(range(start, end), kind)})


def with_words(rows: pa.Table, *words: str | None) -> pa.Table:
    return rows.append_column("word", pa.array(words, pa.string()))


def whole(spark, folder: Path):
    return table_frame(spark, DeltaTable(folder), str(folder))


def pairs(frame) -> list[tuple]:
    rows = frame.toArrow()
    return sorted(zip(rows["n"].to_pylist(), rows["word"].to_pylist(), strict=True))


def file_of(path: Path, rows: pa.Table, **options) -> tuple[str, int]:
    pq.write_table(rows, path, **options)
    return str(path), rows.num_rows


@pytest.mark.parametrize(("count", "is_held"), [(INLINE_ROWS, True), (INLINE_ROWS + 1, False)])
def test_few_rows_are_in_the_plan_and_more_stay_in_their_files(spark, tmp_path, count, is_held):
    write_deltalake(tmp_path, numbers(0, count))
    frame = whole(spark, tmp_path)
    assert (rows_at_hand(frame) is not None) is is_held
    assert frame.count() == count


@pytest.mark.parametrize("count", SIZES)
def test_a_column_that_came_later_is_null_in_the_files_before(spark, tmp_path, count):
    write_deltalake(tmp_path, numbers(0, count))
    write_deltalake(tmp_path, with_words(numbers(-1, 0), "ü"), mode="append", schema_mode="merge")
    assert pairs(whole(spark, tmp_path)) == [(-1, "ü"), *((x, None) for x in range(count))]


@pytest.mark.parametrize("count", SIZES)
def test_files_that_the_log_has_removed_are_not_read(spark, tmp_path, count):
    write_deltalake(tmp_path, with_words(numbers(-1, 0), "old"))
    write_deltalake(tmp_path, with_words(numbers(0, count), *["new"] * count), mode="overwrite")
    assert len([*tmp_path.glob("*.parquet")]) == 2
    assert pairs(whole(spark, tmp_path)) == [(x, "new") for x in range(count)]


@pytest.mark.parametrize("count", SIZES)
def test_values_of_partitions_are_in_no_file_and_in_every_row(spark, tmp_path, count):
    words = [("A/B", "ü =", None)[x % 3] for x in range(count)]
    write_deltalake(tmp_path, with_words(numbers(0, count), *words), partition_by=["word"])
    assert pairs(whole(spark, tmp_path)) == [*enumerate(words)]


def test_a_table_whose_log_counts_no_rows_is_read(spark, tmp_path):
    write_deltalake(tmp_path, with_words(numbers(0, 2), "a", "b"))
    (commit,) = (tmp_path / "_delta_log").glob("*.json")
    actions = [json.loads(x) for x in commit.read_text().splitlines()]
    for action in actions:
        action.get("add", {}).pop("stats", None)
    commit.write_text("\n".join(map(json.dumps, actions)))
    assert pairs(whole(spark, tmp_path)) == [(0, "a"), (1, "b")]


def test_no_files_are_no_rows_with_all_columns(spark, tmp_path):
    frame = files_frame(spark, str(tmp_path), [], TYPES)
    assert frame.dtypes == [("n", "bigint"), ("word", "string")]
    assert frame.count() == 0


@pytest.mark.parametrize("count", SIZES)
@pytest.mark.parametrize("name", ["plain", "a b*ü"])
def test_named_files_alone_are_read_in_the_types_asked_for(spark, tmp_path, count, name):
    folder = tmp_path / name
    folder.mkdir()
    later = with_words(numbers(-1, 0), "w").append_column("more", pa.array([1.5]))
    files = [
        file_of(folder / "narrow.parquet", numbers(0, count, "int32")),
        file_of(folder / "later.parquet", later.select(["more", "word", "n"])),
    ]
    file_of(folder / "other.parquet", numbers(0, 5))
    frame = files_frame(spark, f"{folder}/", files, TYPES)
    assert frame.dtypes == [("n", "bigint"), ("word", "string")]
    assert pairs(frame) == [(-1, "w"), *((x, None) for x in range(count))]


def test_moments_in_sparks_old_type_keep_the_years_1_and_9999(spark, tmp_path):
    moments = [datetime(1, 1, 1, tzinfo=UTC), datetime(9999, 12, 31, 23, 59, 59, 999_999, UTC)]
    rows = pa.table({"at": pa.array(moments, pa.timestamp("us", "UTC"))})
    file = file_of(
        tmp_path / "old.parquet", rows, use_deprecated_int96_timestamps=True, store_schema=False
    )
    types = StructType([StructField("at", TimestampType())])
    found = files_frame(spark, str(tmp_path), [file], types).toArrow()
    assert found["at"].cast(pa.int64()).to_pylist() == rows["at"].cast(pa.int64()).to_pylist()
