"""Take rows from a user's Spark or pandas DataFrame."""

import json
from collections.abc import Iterable, Iterator
from typing import Any, Final

import numpy as np
import pandas as pd
import pyarrow as pa
from pyspark.errors import PySparkTypeError
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.user_frames import quoted_column
from clwl_spark.tables.declare import from_arrow_schema
from clwl_spark.tables.puts.timestamps import NUMERIC_DATE
from clwl_spark.tables.puts.values import cells_as_text, cells_matching, decode_cells, is_bytes

_MAX_SPELLINGS: Final = 100_000
_SIGNED: Final = {8: "smallint", 16: "int", 32: "bigint", 64: "decimal(20,0)"}
"""Spark has no unsigned integers. These hold one of so many bits."""


def spark_type_name(kind: pa.DataType) -> str:  # noqa: PLR0911
    """Return the name of the Spark type that holds an Arrow type, or else Arrow's own name."""
    if pa.types.is_dictionary(kind):
        kind = kind.value_type
    if is_bytes(kind):
        return "binary"
    if kind == pa.string_view():
        return "string"
    # Spark has no unsigned integers, so a wider signed type is used.
    if pa.types.is_unsigned_integer(kind):
        return _SIGNED[kind.bit_width]
    if pa.types.is_date(kind):
        return "date"
    if pa.types.is_timestamp(kind):
        return "timestamp" if kind.tz else "timestamp_ntz"
    try:
        schema = from_arrow_schema(pa.schema([("cells", kind)]))
    except PySparkTypeError:
        return str(kind)
    return schema["cells"].dataType.simpleString()


def timestamp_examples(
    rows: DataFrame, sample: pa.Table, fields: Iterable[str]
) -> Iterator[pa.Table]:
    """Yield rows that show every way in which a DataFrame writes the times in some fields.

    There is one row for each combination of a numeric date, such as 03/04/2026, and a layout. The
    layout is the text with each digit replaced by 0, such as 00/00/0000 00:00.
    """
    for name in fields:
        # Typed times and ISO 8601 leave nothing to decide, which saves a scan.
        texts = cells_as_text(sample[name].combine_chunks())
        if cells_matching(texts, r"^\d{4}-\d\d-\d\d").true_count:
            continue
        text = quoted_column(name).cast("string")
        # Java does not read Python's syntax for a named group.
        date = F.regexp_extract(text, NUMERIC_DATE.replace("?P<date>", ""), 1)
        layout = F.regexp_replace(text, r"\d", "0")
        first_row = F.first(F.struct("*")).alias("row")
        examples = rows.groupBy(date, layout).agg(first_row).select("row.*")
        yield to_arrow(examples.limit(_MAX_SPELLINGS))


def arrow_from_pandas(frame: pd.DataFrame) -> pa.Table:
    """Convert a DataFrame without its index. A column of mixed Python objects becomes text."""
    return pa.table({str(label): _arrow_column(values) for label, values in frame.items()})


def _arrow_column(values: "pd.Series[Any]") -> pa.Array:
    # Arrow would read a datetime without a zone as UTC, if another one has a zone.
    is_objects = values.dtype == object and pd.api.types.infer_dtype(values) == "datetime"
    if is_objects and len({time.tzinfo is None for time in values.dropna()}) > 1:
        return _as_text(values)
    try:
        cells = pa.table([pa.array(values, from_pandas=True)], ["cells"])[0].combine_chunks()
    except (pa.ArrowException, OverflowError):
        return _as_text(values)
    cells = decode_cells(cells)
    return cells.cast(pa.string()) if pa.types.is_large_string(cells.type) else cells


def _as_text(values: "pd.Series[Any]") -> pa.Array:
    return pa.array(values.map(_object_as_text, na_action="ignore"), pa.string(), from_pandas=True)


def _object_as_text(value: object) -> str:
    plain = value.tolist() if isinstance(value, np.ndarray) else value
    if isinstance(plain, list | tuple | dict):
        return json.dumps(plain, ensure_ascii=False, separators=(",", ":"), default=str)
    return str(plain)
