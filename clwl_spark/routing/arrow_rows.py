"""Convert Arrow tables to and from tuples, and find their distinct rows and values."""

from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
from numpy.typing import NDArray


def table_from_tuples(rows: Sequence[tuple[Any, ...]], schema: pa.Schema) -> pa.Table:
    """Build an Arrow table from zero or more tuples."""
    columns = zip(*rows, strict=True) if rows else ((),) * len(schema)
    arrays = [
        pa.array(cells, type=data_type)
        for cells, data_type in zip(columns, schema.types, strict=True)
    ]
    return pa.Table.from_arrays(arrays, schema=schema)


def compact_dictionary(column: pa.DictionaryArray) -> pa.DictionaryArray:
    """Remove the unused values from a dictionary, and order the others by their first use."""
    if len(column.dictionary) == 1 and column.null_count < len(column):
        return column
    used = column.indices.dictionary_encode()
    return pa.DictionaryArray.from_arrays(used.indices, column.dictionary.take(used.dictionary))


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
    """Iterate over an Arrow table's rows as Python tuples."""
    return zip(*(column.to_pylist() for column in rows.columns), strict=True)
