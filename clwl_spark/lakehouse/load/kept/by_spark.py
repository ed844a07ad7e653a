"""Build `kept_values` in Spark, for rows that need no other conversion."""

from collections.abc import Mapping
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.kept.columns import (
    BIGINT,
    DOUBLE_DIGITS,
    FLOATS,
    LONG_BIGINT,
    KeptColumn,
)
from clwl_spark.routing.intake.messages import JSON_OPTIONS
from clwl_spark.spark.user_frames import quoted_column
from clwl_spark.tables.portable import nullif
from clwl_spark.tables.require import to_timestamps

_FIRST_LONG_NUMBER: Final = 10**DOUBLE_DIGITS


def kept_values(rows: DataFrame, fields: Mapping[KeptColumn, str]) -> Column:
    """Return each row's `kept_values`, given the field of each kept column."""
    types = dict(rows.dtypes)
    members = [
        _as_json_value(quoted_column(field), types[field]).alias(column.key)
        for column, field in fields.items()
    ]
    # `to_json` leaves out null members. A row without any value gets null instead of {}.
    return nullif(F.to_json(F.struct(*members), JSON_OPTIONS), F.lit("{}"))


def long_number_types(rows: DataFrame, fields: Mapping[KeptColumn, str]) -> dict[str, str]:
    """Return LONG_BIGINT for each kept column whose integers the lake's doubles would round.

    A sample cannot rule that out, so this takes a query if the lake has such a column.
    """
    types = dict(rows.dtypes)
    limits = (1 - _FIRST_LONG_NUMBER, _FIRST_LONG_NUMBER - 1)
    return {
        column.name: LONG_BIGINT
        for column, field in fields.items()
        if types[field] == BIGINT
        and column.stored_type in FLOATS
        and not rows.where(~quoted_column(field).between(*limits)).isEmpty()
    }


def _as_json_value(cells: Column, type_: str) -> Column:
    """Return cells that `to_json` writes as text, whatever the session's time zone is."""
    if type_.startswith("timestamp"):
        return to_timestamps(cells, type_)
    if type_.startswith(("array", "map", "struct")):
        return F.to_json(cells, JSON_OPTIONS)
    return F.hex(cells) if type_ == "binary" else cells.cast("string")
