"""Parquet files that are too large to hold in memory."""

import pyarrow as pa
import pyarrow.parquet as pq

from clwl_spark.lakehouse.load.tabular import formats


def test_a_large_file_is_read_in_parts_with_the_same_rows(tmp_path, monkeypatch):
    names = pa.array([f"Q{number // 2}" for number in range(10)])
    rows = pa.table(
        {
            "queue": names.dictionary_encode(),
            "text": names.cast(pa.large_string()),
            "time": pa.array(range(10), pa.timestamp("us")),
            "nested": [{"lengths": [number]} for number in range(10)],
            "empty": pa.nulls(10),
        }
    )
    file = tmp_path / "puts.parquet"
    pq.write_table(rows, file, row_group_size=3, use_deprecated_int96_timestamps=True)
    whole = formats.read_file_table(file.read_bytes(), {}).rows
    monkeypatch.setattr(formats, "_PARQUET_ROWS_IN_MEMORY", 1)
    assert formats.read_file_table(file.read_bytes(), {}).rows.equals(whole)
