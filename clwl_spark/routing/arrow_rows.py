"""Convert Arrow tables to and from tuples and columns, and find their distinct rows and values."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, TypeVar

import numpy as np
import pandas as pd
import pyarrow as pa
from numpy.typing import NDArray

from clwl_spark.mq.text.lists import among

_Key = TypeVar("_Key")


def table_from_tuples(rows: Sequence[tuple[Any, ...]], schema: pa.Schema) -> pa.Table:
    columns = zip(*rows, strict=True) if rows else ((),) * len(schema)
    arrays = [
        pa.array(cells, type=data_type)
        for cells, data_type in zip(columns, schema.types, strict=True)
    ]
    return pa.Table.from_arrays(arrays, schema=schema)


def columns_of(rows: pa.Table) -> dict[str, pa.ChunkedArray]:
    return dict(zip(rows.column_names, rows.columns, strict=True))


def names_in(rows: pa.Table, names: Iterable[str]) -> list[str]:
    """Return those of some column names that a table has."""
    present = rows.column_names
    return among(names, present)


def compact_dictionaries(rows: pa.Table) -> pa.Table:
    """Remove the unused values from each dictionary, and order the others by their first use."""
    columns = []
    for column in rows.columns:
        cells = column.combine_chunks()
        if pa.types.is_dictionary(cells.type) and not _is_compact(cells):
            used = cells.indices.dictionary_encode()
            values = cells.dictionary.take(used.dictionary)
            cells = pa.DictionaryArray.from_arrays(used.indices, values)
        columns.append(cells)
    return pa.table(columns, schema=rows.schema)


def _is_compact(cells: pa.DictionaryArray) -> bool:
    """Return whether a dictionary has one value, which is in use. That takes no scan."""
    return bool(len(cells.dictionary) == 1 and cells.null_count < len(cells))


def factorize_rows(rows: pa.Table) -> tuple[NDArray[np.int64], pa.Table]:
    """Return the index of each row among the distinct rows, and those without dictionaries."""
    # Each column adds a digit to a row's code. Its base is its number of values, including null.
    codes = np.zeros(rows.num_rows, dtype=np.int64)
    code_limit = 1
    for column in rows.columns:
        values = column.combine_chunks().dictionary_encode()
        null_digit = len(values.dictionary)
        base = null_digit + 1
        if code_limit * base > np.iinfo(np.int64).max:  # Renumber the codes before they overflow.
            codes, _ = pd.factorize(codes)
            code_limit = rows.num_rows
        codes = codes * base + values.indices.fill_null(null_digit).to_numpy()
        code_limit *= base

    index, distinct_codes = pd.factorize(codes)
    example_row = np.empty(len(distinct_codes), np.int64)
    example_row[index] = np.arange(len(index))
    plain_fields = [
        column.with_type(getattr(column.type, "value_type", column.type)) for column in rows.schema
    ]
    return index, rows.take(example_row).cast(pa.schema(plain_fields))


def as_tuples(rows: pa.Table) -> Iterator[tuple[Any, ...]]:
    return zip(*(column.to_pylist() for column in rows.columns), strict=True)


def numbered(keys: Iterable[_Key], start: int = 0) -> dict[_Key, int]:
    """Give some distinct keys consecutive numbers, by which arrays refer to them."""
    return {key: number for number, key in enumerate(keys, start)}
