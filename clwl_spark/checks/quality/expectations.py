"""Expectations run by Great Expectations: on pandas frames, or on Spark frames.

It is never called while messages are routed: a batch has CHECK constraints and counts itself.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cache, partial
from typing import Any, Final, Self

import pandas as pd
import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql.pandas.types import from_arrow_schema
from pyspark.sql.types import DataType, StructType, TimestampType

from clwl_spark.checks.quality.column_types import TYPE_ARGUMENTS, has_type, with_times
from clwl_spark.checks.quality.library import (
    ColumnMapExpectation,
    ExpectationNotFoundError,
    ExpectationSuiteValidationResult,
    ExpectationValidationResult,
    FailureSeverity,
    GreatExpectationsError,
    GxExpectation,
    ProgressBarsConfig,
    get_expectation_impl,
    gx,
    quiet,
)
from clwl_spark.checks.quality.results import KEPT_ROWS, GateFinding, GateResult, Row, Severity
from clwl_spark.checks.quality.suites import Expectation
from clwl_spark.checks.quality.views import pandas_of
from clwl_spark.errors import SettingsError

OnValidated = Callable[[ExpectationSuiteValidationResult], None]
"""Takes what Great Expectations found of a table, its suites' names joined."""

_IDENTITY: Final = "gate"
_GX_SEVERITY: Final = {
    Severity.ERROR: FailureSeverity.CRITICAL,
    Severity.WARN: FailureSeverity.WARNING,
}


@dataclass(frozen=True, slots=True)
class TableRows:
    """A table's rows of what is judged.

    Attributes:
        frame: the rows, in pandas or in Spark.
        keys: the columns that tell one row from another.
        schema: the types of the columns, as they are stored; None = not known.
    """

    frame: pd.DataFrame | DataFrame
    keys: tuple[str, ...]
    schema: StructType | None = None

    @classmethod
    def in_memory(cls, table: pa.Table, keys: tuple[str, ...]) -> Self:
        """Convert rows to pandas."""
        return cls(pandas_of(table), keys, from_arrow_schema(table.schema))

    def type_of(self, expectation: Expectation) -> DataType | None:
        """Return the type of the column that an expectation is about, if there is one."""
        column = expectation.words.arguments.get("column")
        return next((x.dataType for x in self.schema or () if x.name == column), None)


def keep_nothing(_validation: ExpectationSuiteValidationResult) -> None:
    """Let it go."""


def check_words(expectations: Sequence[Expectation]) -> None:
    """Refuse expectations that Great Expectations does not have, or arguments it does not take.

    Raises:
        SettingsError: with file and line.
    """
    for expectation in expectations:
        _gx_expectation(expectation)


def run_expectations(
    expectations: Sequence[Expectation],
    tables: Mapping[str, TableRows],
    keep: OnValidated = keep_nothing,
) -> list[GateResult]:
    """Evaluate expectations, table by table, in their order.

    Args:
        expectations: what has to hold; each one's table is in `tables`.
        tables: the rows by table.
        keep: given each table's validation, for Data Docs.
    """
    by_table: dict[str, list[Expectation]] = {}
    for expectation in expectations:
        by_table.setdefault(expectation.table, []).append(expectation)
    results: dict[str, GateResult] = {}
    with quiet():
        for table, these in by_table.items():
            for result in _of_table(these, tables[table], keep):
                results[result.gate] = result
    return [results[x.words.id] for x in expectations]


def _of_table(
    expectations: Sequence[Expectation], rows: TableRows, keep: OnValidated
) -> list[GateResult]:
    """One validation per table; on Spark the failing rows are asked for where there are some."""
    started = time.monotonic()
    in_memory = isinstance(rows.frame, pd.DataFrame)
    validation = _validated(expectations, rows, "SUMMARY" if in_memory else "BOOLEAN_ONLY")
    findings = {_gate(x): _finding(x, rows.keys) for x in validation.results}
    failed = [x for x in expectations if findings[x.words.id].failing and not in_memory]
    if failed:
        again = {_gate(x): x for x in _validated(failed, rows, "SUMMARY").results}
        findings |= {gate: _finding(x, rows.keys) for gate, x in again.items()}
        validation.results = [again.get(_gate(x), x) for x in validation.results]
    keep(validation)
    seconds = round((time.monotonic() - started) / len(expectations), 4)
    engine = "pandas" if in_memory else "spark"
    return [
        GateResult(
            gate=x.words.id,
            suite=x.suite,
            table=x.table,
            severity=x.severity,
            found=findings[x.words.id],
            engine=engine,
            seconds=seconds,
            title=x.words.title,
            why=x.words.why,
            remedy=x.words.remedy,
        )
        for x in expectations
    ]


def _validated(
    expectations: Sequence[Expectation], rows: TableRows, how: str
) -> ExpectationSuiteValidationResult:
    """What Great Expectations says of a table."""
    names = ", ".join(dict.fromkeys(x.suite for x in expectations))
    of_types = [x for x in expectations if x.words.expect in TYPE_ARGUMENTS and rows.type_of(x)]
    others = [_for_rows(x, rows) for x in expectations if x not in of_types]
    suite = gx.ExpectationSuite(names, expectations=others)
    result_format: dict[str, Any] = {"result_format": how}
    if how != "BOOLEAN_ONLY":
        # On Spark, too, this is how many rows come to the driver, whatever else is wrong.
        result_format["partial_unexpected_count"] = KEPT_ROWS
        result_format["unexpected_index_column_names"] = list(rows.keys)
    validation: ExpectationSuiteValidationResult = _batch(rows.frame).validate(
        suite, result_format=result_format
    )
    validation.results += [_type_result(x, rows) for x in of_types]
    validation.success = all(x.success for x in validation.results)
    return validation


def _for_rows(expectation: Expectation, rows: TableRows) -> GxExpectation:
    """Build the expectation, with timestamps in the form that the rows' engine compares."""
    if not isinstance(rows.type_of(expectation), TimestampType):
        return _gx_expectation(expectation)
    is_aggregate = not isinstance(_gx_expectation(expectation), ColumnMapExpectation)
    as_local = is_aggregate and not isinstance(rows.frame, pd.DataFrame)
    return _gx_expectation(expectation, partial(with_times, as_local=as_local))


def _type_result(expectation: Expectation, rows: TableRows) -> ExpectationValidationResult:
    """Compare the expected type with the stored one, instead of the one that pandas gave it."""
    stored, words = rows.type_of(expectation) or DataType(), expectation.words
    try:
        success, error = has_type(stored, words.arguments.get(TYPE_ARGUMENTS[words.expect])), ""
    except ValueError as problem:
        success, error = False, str(problem)
    return ExpectationValidationResult(
        success=success,
        expectation_config=_gx_expectation(expectation).configuration,
        result={"observed_value": type(stored).__name__},
        exception_info={
            "raised_exception": bool(error),
            "exception_message": error or None,
            "exception_traceback": error or None,
        },
    )


def _gate(validation: ExpectationValidationResult) -> str:
    """The gate that it is about."""
    words: Any = validation.expectation_config
    return str(words.meta[_IDENTITY])


def _batch(frame: pd.DataFrame | DataFrame) -> Any:  # noqa: ANN401  (its type is not exported)
    sources = _context().data_sources
    if isinstance(frame, pd.DataFrame):
        source = sources.add_or_update_pandas("clwl pandas")
    else:
        # persist=True, its default, would leave a persisted frame behind after each run.
        source = sources.add_or_update_spark("clwl spark", persist=False)
    asset = source.add_dataframe_asset("rows")
    # No batch definition: with each one the context would write out all that it has.
    return asset.get_batch(asset.build_batch_request({"dataframe": frame}))


@cache
def _context() -> Any:  # noqa: ANN401
    """A context that keeps nothing on disk."""
    context = gx.get_context(mode="ephemeral")
    context.variables.progress_bars = ProgressBarsConfig(globally=False)
    return context


def _gx_expectation(
    expectation: Expectation, convert: Callable[[dict[str, Any]], dict[str, Any]] = dict
) -> GxExpectation:
    """The expectation as Great Expectations has it, with its arguments converted.

    Raises:
        SettingsError: there is none of that name, or it does not take these arguments.
    """
    words = expectation.words
    try:
        return get_expectation_impl(words.expect)(
            **convert(words.arguments),
            severity=_GX_SEVERITY[expectation.severity],
            meta={_IDENTITY: words.id},
        )
    except ExpectationNotFoundError as error:
        raise SettingsError(
            f"{expectation.where}: {words.id}: unknown expectation {words.expect!r}. "
            "Use a Great Expectations name, such as expect_column_values_to_not_be_null"
        ) from error
    except (ValueError, TypeError, GreatExpectationsError) as error:
        reason = " ".join(str(error).split())
        raise SettingsError(
            f"{expectation.where}: {words.id}: invalid arguments for {words.expect}: {reason}. "
            "Correct them in that file"
        ) from error


def _finding(validation: ExpectationValidationResult, keys: Sequence[str]) -> GateFinding:
    """What an expectation found; one that raised has an error and no verdict."""
    if error := _raised(validation.exception_info):
        return GateFinding(0, error=error)
    result = validation.result or {}
    checked = result.get("element_count")
    if validation.success:
        return GateFinding(0, checked=checked)
    failing = result.get("unexpected_count")
    rows = tuple(_rows(validation, keys))
    return GateFinding(failing or max(1, len(rows)), rows, checked)


def _rows(validation: ExpectationValidationResult, keys: Sequence[str]) -> list[Row]:
    """The failing rows: their keys and the value; without keys the values or the figure alone."""
    result = validation.result or {}
    configuration = validation.expectation_config
    arguments = configuration.kwargs if configuration else {}
    columns = str(arguments.get("column") or ", ".join(arguments.get("column_list", ())) or "rows")
    indexed = result.get("partial_unexpected_index_list") or ()
    if indexed:
        return [_row(x, columns, keys) for x in indexed[:KEPT_ROWS]]
    values = result.get("partial_unexpected_list") or ()
    if values:
        return [{"detail": f"{columns}: {_jsonable(x)!r}"} for x in values[:KEPT_ROWS]]
    if "observed_value" in result:
        return [{"detail": f"{columns}: {_jsonable(result['observed_value'])}"}]
    return []


def _row(unexpected: Mapping[str, Any], columns: str, keys: Sequence[str]) -> Row:
    row = {key: _jsonable(unexpected.get(key)) for key in keys}
    value = ", ".join(f"{x} {_jsonable(unexpected.get(x))!r}" for x in columns.split(", "))
    return row | {"detail": value}


def _jsonable(value: Any) -> Any:  # noqa: ANN401  (whatever a cell has)
    """A value that JSON can say; moments as text."""
    if hasattr(value, "item"):
        value = value.item()
    if isinstance(value, (float, datetime)) and value != value:  # noqa: PLR0124  (NaN, NaT)
        return None
    return str(value) if isinstance(value, (datetime, bytes, bytearray)) else value


def _raised(info: Mapping[str, Any] | None) -> str:
    """What an expectation raised, in one line; blank = nothing.

    The document has one level, or one for each metric that raised.
    """
    documents = [info or {}, *(x for x in (info or {}).values() if isinstance(x, Mapping))]
    for document in documents:
        if document.get("raised_exception"):
            return " ".join(str(document.get("exception_message") or "unknown error").split())
    return ""
