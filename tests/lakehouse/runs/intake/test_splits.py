"""Parts of Parquet files, read by Arrow."""

from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from hypothesis import given
from hypothesis import strategies as st
from pyspark.sql import SparkSession
from pyspark.sql import functions as F

from clwl_spark.errors import SplitError
from clwl_spark.lakehouse.runs.intake.by_arrow import Split, read_split, split_rows
from clwl_spark.routing.planning.plan_ids import spark_hash

ROWS = 40_000
SCHEMA = pa.schema([("number", pa.int64()), ("word", pa.string()), ("absent", pa.string())])


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Two files of 20 row groups each, in a folder whose name no URI spells as it is."""
    folder = tmp_path_factory.mktemp("with space, % and ü")
    rng = np.random.default_rng(1)
    for at in range(2):
        numbers = np.arange(at * ROWS, (at + 1) * ROWS)
        words = [f"{x:x}" for x in rng.integers(0, 2**60, ROWS)]
        table = pa.table({"number": numbers, "word": words})
        pq.write_table(table, folder / f"part-{at}.parquet", row_group_size=2_000)
    return folder


def test_a_split_is_parsed_back_from_its_name(folder: Path) -> None:
    split = Split(f"{folder}/a@b+c.parquet", 4711, 12)
    assert Split.named(split.name) == split


def test_a_column_that_the_file_lacks_is_null(folder: Path) -> None:
    split = Split(str(folder / "part-0.parquet"), 0, ROWS)
    batches = list(read_split(split, SCHEMA, ROWS, ["word"]))
    table = pa.Table.from_batches(batches)
    assert table["absent"].null_count == ROWS
    assert pa.types.is_dictionary(table.schema.field("word").type)


def test_rows_come_in_the_order_in_which_they_are_asked_for(folder: Path) -> None:
    split = Split(str(folder / "part-1.parquet"), 0, ROWS)
    wanted = np.array([39_999, 0, 7, 7, 20_000], dtype=np.int32)
    assert split_rows(split, SCHEMA, wanted)["number"].to_pylist() == (wanted + ROWS).tolist()


def test_rows_can_be_selected_from_string_view_columns(tmp_path: Path) -> None:
    pq.write_table(pa.table({"word": pa.array(["a", "b"], pa.string_view())}), tmp_path / "part")
    found = split_rows(Split(str(tmp_path / "part"), 0, 2), SCHEMA, np.array([1], dtype=np.int32))
    assert found["word"].to_pylist() == ["b"]


def test_a_file_with_another_row_count_than_the_log_is_an_error(folder: Path) -> None:
    split = Split(str(folder / "part-0.parquet"), 0, ROWS - 1)
    with pytest.raises(SplitError, match=r"has 40000 rows instead of 39999"):
        list(read_split(split, SCHEMA, ROWS))


@given(st.lists(st.one_of(st.none(), st.text(max_size=80)), min_size=1, max_size=6))
def test_the_hash_of_strings_fits_in_64_bits(words: list[str | None]) -> None:
    assert -(2**63) <= spark_hash(words) < 2**63


@pytest.mark.full
@pytest.mark.spark
def test_the_hash_of_strings_equals_sparks(spark: SparkSession) -> None:
    words = ["", "a", "QM1", "Ä€𝄞", "x" * 31, "y" * 32, "z" * 100, None]
    rows = [(first, second) for first in words for second in words]
    frame = spark.createDataFrame(rows, "first string, second string")
    found = frame.select("first", "second", F.xxhash64("first", "second").alias("hash")).collect()
    assert [spark_hash([x.first, x.second]) for x in found] == [x.hash for x in found]
