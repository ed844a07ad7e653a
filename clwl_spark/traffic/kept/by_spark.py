"""Build `kept_values` from the columns of a user's DataFrame.

`kept_values` is the column of `messages` that holds the user's own columns (--keep-columns), as a
JSON object of texts. A kept column's `stored_type` is its type in the lake so far. The type
NO_VALUES means that the input has no value for it, and LONG_BIGINT that it has integers which a
double would round.
"""

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.routing.intake.entrance import accept_messages
from clwl_spark.routing.intake.messages import JSON_OPTIONS
from clwl_spark.spark.user_frames import Frame, quoted_column
from clwl_spark.tables.portable import nullif
from clwl_spark.tables.require import to_timestamps
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.traffic.kept.by_arrow import as_json
from clwl_spark.traffic.kept.columns import (
    BIGINT,
    DOUBLE_DIGITS,
    FLOATS,
    INTEGERS,
    LONG_BIGINT,
    NO_VALUES,
    KeptColumn,
    kept_type,
)

_FIRST_LONG_NUMBER: Final = 10**DOUBLE_DIGITS
_COPY: Final = "clwl_kept_{}"
"""A kept column is copied first, because the mapping can replace a column of its name."""


class KeptMessages(NamedTuple):
    """Messages with their kept values.

    Attributes:
        types: of the kept columns that the input has.
        fields: the input's names for them.
    """

    rows: DataFrame
    types: Mapping[str, str]
    fields: Sequence[str]


def accept_with_kept_values(
    spark: SparkSession, messages: Frame, fields: Mapping[str, str], columns: Sequence[KeptColumn]
) -> KeptMessages:
    """Apply `accept_messages`, and add `kept_values` if the messages have any of the columns.

    `accept_messages` checks the user's DataFrame, and renames its columns to those of `messages`.
    `fields` maps each of those to the user's name, and `columns` lists the ones to keep.
    """
    # Copy each kept column under a temporary name, because the renaming can replace the original.
    field_of, copies = _find_kept_cells(messages, columns)
    if isinstance(messages, pd.DataFrame):
        messages = messages.assign(**copies)
    elif copies:
        messages = messages.withColumns(copies)

    # A `kept_values` of the input would store columns that the user has not named.
    rows = accept_messages(spark, messages, {**fields, KEPT_VALUES: ""}, copies.keys())
    rows, types = _with_kept_values(rows, field_of.keys(), copies.keys())
    return KeptMessages(rows, types, list(field_of.values()))


def _find_kept_cells(
    messages: Frame, columns: Sequence[KeptColumn]
) -> tuple[dict[KeptColumn, str], dict[str, Any]]:
    """Return the field of each kept column that the messages have, and its cells by copy name."""
    # `messages` is not checked yet. `accept_messages` rejects anything but a DataFrame.
    names = [str(label) for label in getattr(messages, "columns", ())] if columns else []
    field_of = {}
    copies = {}
    for column in columns:
        field = column.find_field(names)
        if not field:
            continue
        field_of[column] = field
        cells = _cells(messages, names.index(field), column)
        if cells is not None:
            copies[_COPY.format(column.key)] = cells
    return field_of, copies


def _with_kept_values(
    rows: DataFrame, columns: Collection[KeptColumn], copies: Collection[str]
) -> tuple[DataFrame, dict[str, str]]:
    """Replace the `copies` of some columns by `kept_values`. Also return each column's type."""
    input_types = dict(rows.dtypes)
    types = {}
    members = []
    for column in columns:
        copy = _COPY.format(column.key)
        # A column has no copy if it has neither values nor a type.
        if copy in copies:
            types[column.name] = _type_of(rows, copy, column)
            members.append(_as_json_value(F.col(copy), input_types[copy]).alias(column.key))
        else:
            types[column.name] = NO_VALUES
    if members:
        # `to_json` leaves out null members. A row without any value gets null instead of {}.
        values = nullif(F.to_json(F.struct(*members), JSON_OPTIONS), F.lit("{}"))
        rows = rows.withColumn(KEPT_VALUES, values).drop(*copies)
    return rows, types


def _cells(messages: Frame, position: int, column: KeptColumn) -> Any:  # noqa: ANN401
    """Return the values of a kept column, in a form that can be added to `messages`.

    `messages` is a Spark or pandas DataFrame, and `position` is the column's index. The result is
    None if the column has neither values nor a type.
    """
    if isinstance(messages, DataFrame):
        name, type_ = messages.dtypes[position]
        return None if type_ == "void" else quoted_column(name)

    cells = messages.iloc[:, position]
    if cells.isna().all():
        return None
    if not _has_storable_type(cells):
        return cells.map(_object_as_text, na_action="ignore").astype("string").array
    # In pandas, integers become floats as soon as one is missing.
    if column.stored_type in INTEGERS and pd.api.types.is_float_dtype(cells):
        with suppress(TypeError, OverflowError):  # There are fractions, so the type has changed.
            cells = cells.astype("Int64")
    return cells.array


def _has_storable_type(cells: "pd.Series[Any]") -> bool:
    """Return whether all values of a pandas column have one simple type that Spark has too."""
    try:
        kind = pa.array(cells, from_pandas=True).type
    except (pa.ArrowException, OverflowError):
        return False
    unsupported_kinds = (
        pa.types.is_nested,
        pa.types.is_time,
        pa.types.is_duration,
        pa.types.is_float16,
    )
    is_extension = isinstance(kind, pa.BaseExtensionType)
    if is_extension or any(is_kind(kind) for is_kind in unsupported_kinds):
        return False
    # Spark's largest integer type is a signed one of 64 bits.
    return kind != pa.uint64() or int(cells.max()) < 2**63


def _object_as_text(value: object) -> str | None:
    """Convert a cell of a pandas column that Spark cannot store to text; JSON if it is nested."""
    if isinstance(value, np.ndarray):
        value = value.tolist()
    return as_json(value) if isinstance(value, list | tuple | dict) else str(value)


def _type_of(rows: DataFrame, name: str, column: KeptColumn) -> str:
    """Return the type under which the DataFrame's column `name` is kept.

    If the lake stores the column as floating point and it now has integers, a query checks whether
    they are too long for a double.
    """
    type_ = kept_type(dict(rows.dtypes)[name])
    if type_ == BIGINT and column.stored_type in FLOATS:
        is_short = F.col(name).between(1 - _FIRST_LONG_NUMBER, _FIRST_LONG_NUMBER - 1)
        return BIGINT if rows.where(~is_short).isEmpty() else LONG_BIGINT
    return type_


def _as_json_value(cells: Column, type_: str) -> Column:
    """Return cells that `to_json` writes as text, whatever the session's time zone is."""
    if type_.startswith("timestamp"):
        return to_timestamps(cells, type_)
    if type_.startswith(("array", "map", "struct")):
        return F.to_json(cells, JSON_OPTIONS)
    return F.hex(cells) if type_ == "binary" else cells.cast("string")
