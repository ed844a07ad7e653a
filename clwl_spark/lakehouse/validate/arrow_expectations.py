"""Evaluate the built-in expectations on Arrow tables, for a review and for the outcomes.

Great Expectations takes several seconds to import. It checks the snapshots and the user's gates,
and describes the outcomes' failures.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.validate.results import GateFinding, GateResult
from clwl_spark.lakehouse.validate.suites import ExpectationWords, Gates, gate_result
from clwl_spark.mq.text.plurals import plural
from clwl_spark.rows import Row


def _is_out_of_bounds(
    values: pa.Array, min_value: int | None = None, max_value: int | None = None
) -> pa.Array:
    # A missing bound is null, which the element-wise functions skip.
    lowest = pa.scalar(min_value, pa.int64())
    highest = pa.scalar(max_value, pa.int64())
    clamped = pc.max_element_wise(pc.min_element_wise(values, highest), lowest)
    return pc.not_equal(values, clamped)


def _has_wrong_length(
    values: pa.Array, min_value: int | None = None, max_value: int | None = None
) -> pa.Array:
    return _is_out_of_bounds(pc.utf8_length(values), min_value, max_value)


def _is_outside_set(values: pa.Array, value_set: Sequence[object]) -> pa.Array:
    is_allowed = pc.is_in(values, pa.array(value_set))
    return pc.and_(pc.is_valid(values), pc.invert(is_allowed))


def _matches_regex(values: pa.Array, regex: str) -> pa.Array:
    return pc.match_substring_regex(values, pattern=regex)


_IS_UNEXPECTED: Final[dict[str, Callable[..., pa.Array]]] = {
    "expect_column_values_to_be_between": _is_out_of_bounds,
    "expect_column_value_lengths_to_be_between": _has_wrong_length,
    "expect_column_values_to_be_in_set": _is_outside_set,
    "expect_column_values_to_not_be_null": pc.is_null,
    "expect_column_values_to_not_match_regex": _matches_regex,
}


def unexpected_rows(expectation: ExpectationWords, table: pa.Table) -> Iterator[Row]:
    """Yield the Arrow rows that fail an expectation, without importing Great Expectations.

    Raises:
        KeyError, TypeError: this kind of expectation, or one of its arguments, is not implemented.
    """
    arguments = {**expectation.arguments}
    if expectation.expect == "expect_table_row_count_to_be_between":
        if _is_out_of_bounds(pa.array([table.num_rows]), **arguments)[0].as_py():
            yield {"detail": f"{table.num_rows} {plural(table.num_rows, 'row')}"}
    elif expectation.expect == "expect_compound_columns_to_be_unique":
        yield from _duplicate_keys(table, **arguments)
    else:
        is_unexpected = _IS_UNEXPECTED[expectation.expect]
        column = arguments.pop("column")
        for row in table.filter(is_unexpected(table[column], **arguments)).to_pylist():
            yield row | {"detail": f"{column} {row[column]!r}"}


def passing_results(gates: Gates, tables: Mapping[str, pa.Table]) -> dict[str, GateResult]:
    """Return, by gate, the results of the built-in expectations that some tables pass."""
    user_gates = gates.user_gates
    results = {}
    for gate in gates.expectations:
        table = tables.get(gate.table)
        if gate in user_gates or table is None or gate.words.expect not in _IS_UNEXPECTED:
            continue
        if not any(unexpected_rows(gate.words, table)):
            found = GateFinding(0, checked=table.num_rows)
            results[gate.id] = gate_result(gate, gate.table, found, "arrow", seconds=0.0)
    return results


def _duplicate_keys(table: pa.Table, column_list: Sequence[str]) -> Iterator[Row]:
    """Yield each duplicated combination of these columns' values, unless all are null."""
    counts = table.group_by([*column_list]).aggregate([([], "count_all")])
    for row in counts.filter(pc.field("count_all") > 1).to_pylist():
        if any(row[column] is not None for column in column_list):
            yield row | {"detail": f"{row['count_all']} rows"}
