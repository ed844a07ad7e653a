"""The built-in expectations on Arrow tables, for a review.

Great Expectations takes several seconds to import, so only `clwl validate` uses it.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.checks.quality.results import Row
from clwl_spark.checks.quality.suites import ExpectationWords


def _outside(values: pa.Array, min_value: int | None = None, max_value: int | None = None) -> Any:  # noqa: ANN401
    # A missing bound is null, which these two functions skip.
    low, high = (pa.scalar(x, pa.int64()) for x in (min_value, max_value))
    return pc.not_equal(values, pc.max_element_wise(pc.min_element_wise(values, high), low))


_IS_UNEXPECTED: Final[dict[str, Callable[..., Any]]] = {
    "expect_column_values_to_be_between": _outside,
    "expect_column_value_lengths_to_be_between": lambda x, **bounds: _outside(
        pc.utf8_length(x), **bounds
    ),
    "expect_column_values_to_be_in_set": lambda x, value_set: pc.and_(
        pc.is_valid(x), pc.invert(pc.is_in(x, pa.array(value_set)))
    ),
    "expect_column_values_to_not_be_null": pc.is_null,
    "expect_column_values_to_not_match_regex": lambda x, regex: pc.match_substring_regex(
        x, pattern=regex
    ),
}


def unexpected_rows(words: ExpectationWords, table: pa.Table) -> Iterator[Row]:
    """Yield the rows that fail an expectation, each with a `detail`.

    Raises:
        KeyError, TypeError: this kind of expectation, or one of its arguments, is not implemented.
    """
    arguments = {**words.arguments}
    if words.expect == "expect_table_row_count_to_be_between":
        if _outside(pa.array([table.num_rows]), **arguments)[0].as_py():
            yield {"detail": f"{table.num_rows} rows"}
    elif words.expect == "expect_compound_columns_to_be_unique":
        yield from _duplicates(table, **arguments)
    else:
        is_unexpected, column = _IS_UNEXPECTED[words.expect], arguments.pop("column")
        for row in table.filter(is_unexpected(table[column], **arguments)).to_pylist():
            yield row | {"detail": f"{column} {row[column]!r}"}


def _duplicates(table: pa.Table, column_list: Sequence[str]) -> Iterator[Row]:
    counts = table.group_by([*column_list]).aggregate([([], "count_all")])
    for row in counts.filter(pc.field("count_all") > 1).to_pylist():
        if any(row[x] is not None for x in column_list):
            yield row | {"detail": f"{row['count_all']} rows"}
