"""Run expectations with Great Expectations, on pandas or Spark.

It sees pandas' types for a table in memory, and Spark's otherwise. Expectations about types and
timestamps are converted here, so that both give the same verdict. Routing never calls this module:
a batch has CHECK constraints and counts its own rows.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime
from functools import cache, partial
from html import escape
from operator import attrgetter
from typing import Any, Final, Self

import pandas as pd
import pyarrow as pa
from dateutil.parser import parse
from pyspark.sql import DataFrame
from pyspark.sql import types as spark_types
from pyspark.sql.pandas.types import from_arrow_schema
from pyspark.sql.types import DataType, StructType, TimestampType

from clwl_spark.errors import SettingsError
from clwl_spark.lakehouse.validate import message_shares
from clwl_spark.lakehouse.validate.engines import jsonable_row
from clwl_spark.lakehouse.validate.library import (
    ColumnMapExpectation,
    ExpectationConfiguration,
    ExpectationNotFoundError,
    ExpectationSuiteValidationResult,
    ExpectationValidationResult,
    FailureSeverity,
    GreatExpectationsError,
    GxExpectation,
    ProgressBarsConfig,
    get_expectation_impl,
    gx,
    silence_gx,
    using_context,
)
from clwl_spark.lakehouse.validate.results import KEPT_ROWS, GateFinding, GateResult, Severity
from clwl_spark.lakehouse.validate.scopes import LAKE_VIEWS, WITH_UNKNOWN_COLUMNS, require_column
from clwl_spark.lakehouse.validate.suites import Expectation, gate_result
from clwl_spark.lakehouse.validate.views import to_nullable_pandas
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import Row, group_by, only_keys, without_nulls

TYPE_ARGUMENTS: Final = {
    "expect_column_values_to_be_of_type": "type_",
    "expect_column_values_to_be_in_type_list": "type_list",
}
_OTHER_NAMES: Final = {
    "string": "str string_ str_ unicode object object_ o text varchar",
    "integer": "int int32 int32dtype",
    "long": "int int64 int64dtype bigint",
    "double": "float float64",
    "boolean": "bool bool_",
    "timestamp": "datetime datetime64 datetimetzdtype",
    "date": "object",
    "binary": "bytes object",
    "array": "list object",
    "map": "dict object",
}
"""By Spark's name of a type, its names in pandas, Python and SQL."""
_TYPE_NAMES: Final = {
    *_OTHER_NAMES,
    *" ".join(_OTHER_NAMES.values()).split(),
    *(name.lower() for name in spark_types.__all__),
    *("int8", "int16", "float32", "smallint", "tinyint", "decimal"),
}
_ABSTRACT_TYPE_NAMES: Final = {"atomictype", "numerictype", "integraltype", "fractionaltype"}
_AGGREGATES: Final = frozenset(
    f"expect_column_{name}_to_be_between" for name in ("max", "min", "mean", "sum")
)
_ALL_ROWS: Final = 2**30
_TIME_ARGUMENTS: Final = ("min_value", "max_value", "value_set")


def has_type(stored: DataType, expected: str | list[str] | None) -> bool:
    """Return whether a Spark type has one of these names, in Spark, pandas, Python or SQL.

    Raises:
        ValueError: none of them is the name of a type.
    """
    if expected is None:
        return True
    names = [expected] if isinstance(expected, str) else expected
    expected_names = {name.lower() for name in names}

    stored_names = {stored.typeName(), *_OTHER_NAMES.get(stored.typeName(), "").split()}
    stored_names.update(
        base.__name__.lower() for base in type(stored).__mro__ if issubclass(base, DataType)
    )
    if expected_names & stored_names:
        return True
    if expected_names.isdisjoint(_TYPE_NAMES | _ABSTRACT_TYPE_NAMES):
        raise ValueError(f"unknown type {expected!r}. Use a Spark type, such as IntegerType")
    return False


def with_times(arguments: Mapping[str, Any], *, as_local: bool) -> dict[str, Any]:
    """Return a Great Expectations check's arguments with bounds and values as UTC datetimes.

    `as_local` gives local times without a zone instead, which is how Spark returns aggregates.

    Raises:
        ValueError: a value is not a valid timestamp.
    """
    return {
        name: _as_datetime(value, as_local=as_local) if name in _TIME_ARGUMENTS else value
        for name, value in arguments.items()
    }


def _as_datetime(value: object, *, as_local: bool) -> object:
    """Convert a text, a date or a list of them. A time without a zone is taken as UTC."""
    if isinstance(value, list | tuple | set):
        return [_as_datetime(element, as_local=as_local) for element in value]
    if isinstance(value, str):
        value = parse(value)
    if not isinstance(value, date):
        return value
    midnight = datetime.min.time()
    given = value if isinstance(value, datetime) else datetime.combine(value, midnight)
    in_utc = given.astimezone(UTC) if given.tzinfo else given.replace(tzinfo=UTC)
    return in_utc.astimezone().replace(tzinfo=None) if as_local else in_utc


NativeResults = dict[str, ExpectationValidationResult]
"""The results of Great Expectations, by gate."""

IDENTITY: Final = "gate"
GX_SEVERITY: Final = {
    Severity.ERROR: FailureSeverity.CRITICAL,
    Severity.WARN: FailureSeverity.WARNING,
}


@dataclass(frozen=True, slots=True)
class TableRows:
    """The rows of a table to validate, its key columns, and its stored schema if known.

    `on_spark` returns a pandas table as a DataFrame, for the expectations that need one.
    `is_published` means that passing results need their observed values too.
    """

    frame: pd.DataFrame | DataFrame
    keys: tuple[str, ...]
    schema: StructType | None = None
    on_spark: Callable[[], DataFrame] | None = None
    is_published: bool = False

    @classmethod
    def in_memory(
        cls, table: pa.Table, keys: tuple[str, ...], on_spark: Callable[[], DataFrame] | None = None
    ) -> Self:
        """Wrap an Arrow table as pandas rows to validate, keeping its Spark schema."""
        return cls(to_nullable_pandas(table), keys, from_arrow_schema(table.schema), on_spark)

    def type_of(self, expectation: Expectation) -> DataType | None:
        """Return the type of the column that an expectation is about, if there is one."""
        column = expectation.words.arguments.get("column")
        return {field.name: field.dataType for field in self.schema or ()}.get(str(column))


def expectation_class(name: str, where: str) -> type[GxExpectation]:
    """Return the class that is registered under a name, or raise SettingsError."""
    try:
        return get_expectation_impl(name)
    except ExpectationNotFoundError as error:
        raise SettingsError(
            f"{where}: unknown expectation {name!r}. Use a Great Expectations name, such as "
            "expect_column_values_to_not_be_null, or load a custom one with --gx-import MODULE"
        ) from error


def _is_custom(expectation: Expectation) -> bool:
    gx_class = expectation_class(expectation.words.expect, expectation.where)
    return not gx_class.__module__.startswith(f"{gx.__name__}.")


def with_parameters(expectation: Expectation, parameters: Mapping[str, Any]) -> Expectation:
    """Fill in an expectation's `$PARAMETER` values, and the defaults of a custom class.

    Raises:
        SettingsError: the expectation is unknown, or a parameter has no value.
    """
    definition = expectation.words
    where = f"{expectation.where}: {definition.id}"
    gx_class = expectation_class(definition.expect, where)
    arguments = dict(definition.arguments)
    if _is_custom(expectation):
        argument_names = {*gx_class.domain_keys, *gx_class.success_keys}
        defaults = gx_class.construct().dict(include=argument_names)
        arguments = without_nulls(defaults) | arguments

    configuration = ExpectationConfiguration(definition.expect, arguments)
    try:
        configuration.process_suite_parameters({**expectation.parameters, **parameters})
    except GreatExpectationsError as error:
        raise SettingsError(
            f"{where}: {error}. Save a value in the suite, or use --suite-parameter NAME=VALUE"
        ) from error
    filled_in = definition.model_copy(update={"arguments": configuration.kwargs})
    return replace(expectation, words=filled_in)


def check_expectation_arguments(expectations: Sequence[Expectation]) -> None:
    """Raise SettingsError, with file and line, for an unknown expectation or argument."""
    with silence_gx():
        for expectation in expectations:
            _gx_expectation(expectation)


def run_expectations(
    expectations: Sequence[Expectation],
    tables: Mapping[str, TableRows],
    native: NativeResults | None = None,
) -> list[GateResult]:
    """Evaluate expectations table by table, and return their results in the given order.

    Great Expectations' own results are added to `native`.
    """
    for expectation in expectations:
        _require_columns(expectation, tables[expectation.table])

    native = {} if native is None else native
    results: dict[str, GateResult] = {}
    with silence_gx():
        for table, own in group_by(expectations, attrgetter("table")).items():
            results |= _run_on_table(own, tables[table], native)
    return [results[expectation.id] for expectation in expectations]


def selects_no_rows(tables: Mapping[str, TableRows], expectation: Expectation) -> bool:
    """Return whether an expectation has a row condition that no row meets."""
    if not expectation.words.arguments.get("row_condition"):
        return False
    probe = _on_same_rows(expectation, "expect_table_row_count_to_equal", value=0)
    with silence_gx():
        found = _validate_with_gx([probe], tables[probe.table], "BOOLEAN_ONLY")
    return bool(found[probe.id].success)


def _on_same_rows(expectation: Expectation, expect: str, **arguments: object) -> Expectation:
    given = expectation.words.arguments
    arguments |= only_keys(given, ("row_condition", "condition_parser"))
    definition = expectation.words.model_copy(update={"expect": expect, "arguments": arguments})
    return replace(expectation, words=definition)


def is_upper_limit(expectation: Expectation) -> bool:
    """Return whether an expectation limits an aggregate of a view, and demands no minimum."""
    arguments = expectation.words.arguments
    has_minimum = arguments.get("min_value") not in (None, 0) or arguments.get("strict_min")
    is_aggregate = expectation.words.expect in _AGGREGATES
    return is_aggregate and expectation.table in LAKE_VIEWS and not has_minimum


def _require_columns(expectation: Expectation, rows: TableRows) -> None:
    definition = expectation.words
    is_about_schema = definition.expect.startswith(("expect_table_", "expect_column_to_exist"))
    if expectation.table not in WITH_UNKNOWN_COLUMNS or is_about_schema:
        return
    where = f"{expectation.where}: {expectation.id}"
    for _, column in definition.columns:
        require_column(where, expectation.table, column, list(rows.frame.columns))


def _run_on_table(
    expectations: Sequence[Expectation], rows: TableRows, native: NativeResults
) -> dict[str, GateResult]:
    started = time.monotonic()
    for_spark = expectations
    if isinstance(rows.frame, pd.DataFrame):
        native |= _validate_with_gx(expectations, rows, "SUMMARY")
        # SQL and custom metrics can need a DataFrame, so they get a second try on Spark.
        for_spark = [
            gate
            for gate in expectations
            if _exception_message(native[gate.id].exception_info)
            and rows.on_spark
            and (gate.words.query or _is_custom(gate))
        ]
    if for_spark:
        frame = rows.on_spark() if rows.on_spark else rows.frame
        native |= _validate_on_spark(for_spark, replace(rows, frame=frame))
    for gate in expectations:
        native[gate.id] = _adjust_for_views(gate, native[gate.id], rows)

    seconds = (time.monotonic() - started) / len(expectations)
    results = {}
    for gate in expectations:
        found = _gate_finding(native[gate.id], rows.keys)
        engine = "spark" if gate in for_spark else "pandas"
        results[gate.id] = gate_result(gate, gate.table, found, engine, seconds)
    return results


def _adjust_for_views(
    expectation: Expectation, validation: ExpectationValidationResult, rows: TableRows
) -> ExpectationValidationResult:
    if _exception_message(validation.exception_info):
        return validation
    if message_shares.is_share_of_messages(expectation):
        return _validate_share_of_messages(expectation, rows)
    if is_upper_limit(expectation) and validation.result.get("observed_value") is None:
        # Great Expectations fails the maximum of no values, as on a day without delays.
        validation.success = True
    return validation


def _validate_share_of_messages(
    expectation: Expectation, rows: TableRows
) -> ExpectationValidationResult:
    frame = message_shares.without_ignored_rows(
        expectation, _gx_expectation(expectation), rows.frame
    )
    # A custom expectation can read columns that it does not name.
    if not isinstance(frame, pd.DataFrame) and not _is_custom(expectation):
        frame = message_shares.merge_equal_rows(expectation, frame, rows.keys)
    rows = replace(rows, frame=frame, keys=(*rows.keys, message_shares.WEIGHT))

    probe = _on_same_rows(
        expectation, "expect_column_sum_to_be_between", column=message_shares.WEIGHT, min_value=0
    )
    total = _validate_with_gx([probe], rows, "BASIC")[expectation.id]
    validation = _validate_with_gx([expectation], rows, "SUMMARY", _ALL_ROWS)[expectation.id]

    # The unexpected messages can be summed only if the result lists every unexpected row.
    listed = validation.result.get("partial_unexpected_index_list") or ()
    messages = total.result.get("observed_value") or 0
    is_complete = not messages or len(listed) == validation.result.get("unexpected_count")
    if _exception_message(total.exception_info) or not is_complete:
        reason = _exception_message(validation.exception_info) or "it does not list its rows"
        error = f"`mostly` cannot count messages ({reason}). Use the view final_dispositions"
        validation.exception_info = exception_info(error)
        return validation

    mostly = float(expectation.words.arguments["mostly"])
    message_shares.weigh(validation, float(messages), mostly)
    return validation


def _validate_on_spark(expectations: Sequence[Expectation], rows: TableRows) -> NativeResults:
    """Validate a DataFrame. A second pass fetches the failing rows, which takes more jobs."""
    queries = [gate for gate in expectations if gate.words.query]
    others = [gate for gate in expectations if not gate.words.query]
    results = _validate_with_gx(others, rows, "BASIC" if rows.is_published else "BOOLEAN_ONLY")
    failed = [gate for gate in others if _gate_finding(results[gate.id], keys=()).failing]
    results |= _validate_with_gx(failed, rows, "SUMMARY")
    # A query returns its rows only in this format, and at most 200 of them.
    return results | _validate_with_gx(queries, rows, "COMPLETE")


def _validate_with_gx(
    expectations: Sequence[Expectation],
    rows: TableRows,
    format_name: str,
    max_rows: int = KEPT_ROWS,
) -> NativeResults:
    if not expectations:
        return {}
    # Types are checked against the stored schema instead, so that pandas and Spark agree.
    type_checks = [
        gate for gate in expectations if gate.words.expect in TYPE_ARGUMENTS and rows.type_of(gate)
    ]
    others = [
        _gx_expectation_for_rows(gate, rows) for gate in expectations if gate not in type_checks
    ]
    suite = gx.ExpectationSuite("gates", expectations=others)

    result_format: dict[str, Any] = {"result_format": format_name}
    if format_name != "BOOLEAN_ONLY":
        # On Spark, this also limits the rows that are collected on the driver.
        result_format["partial_unexpected_count"] = max_rows
        result_format["unexpected_index_column_names"] = list(rows.keys)
    validation: ExpectationSuiteValidationResult = _gx_batch(rows.frame).validate(
        suite, result_format=result_format
    )
    results: list[Any] = [*validation.results, *(_type_result(gate, rows) for gate in type_checks)]
    return {result.expectation_config.meta[IDENTITY]: result for result in results}


def _gx_expectation_for_rows(expectation: Expectation, rows: TableRows) -> GxExpectation:
    as_given = _gx_expectation(expectation)
    if not isinstance(rows.type_of(expectation), TimestampType):
        return as_given
    is_aggregate = not isinstance(as_given, ColumnMapExpectation)
    as_local = is_aggregate and not isinstance(rows.frame, pd.DataFrame)
    return _gx_expectation(expectation, partial(with_times, as_local=as_local))


def _type_result(expectation: Expectation, rows: TableRows) -> ExpectationValidationResult:
    """Evaluate an expectation on a column's type against the Spark schema, not pandas' dtype."""
    stored = rows.type_of(expectation) or DataType()
    definition = expectation.words
    try:
        expected = definition.arguments.get(TYPE_ARGUMENTS[definition.expect])
        success = has_type(stored, expected)
        error = ""
    except ValueError as problem:
        success = False
        error = str(problem)
    return ExpectationValidationResult(
        success=success,
        expectation_config=_gx_expectation(expectation).configuration,
        result={"observed_value": type(stored).__name__},
        exception_info=exception_info(error),
    )


def exception_info(error: str) -> dict[str, Any]:
    """Describe an error, or its absence, as Great Expectations' results do."""
    return {
        "raised_exception": bool(error),
        "exception_message": error or None,
        "exception_traceback": escape(error) or None,  # Data Docs insert it as HTML.
    }


def _gx_batch(frame: pd.DataFrame | DataFrame) -> Any:  # noqa: ANN401  (its type is not exported)
    sources = _gx_context().data_sources
    if isinstance(frame, pd.DataFrame):
        source = sources.add_or_update_pandas("clwl pandas")
    else:
        # persist=True, its default, would leave a persisted frame behind after each run.
        source = sources.add_or_update_spark("clwl spark", persist=False)
        # Its SQL must run in the frame's session, which in `foreachBatch` is not the default one.
        source.get_execution_engine().spark = frame.sparkSession
    asset = source.add_dataframe_asset("rows")
    # A batch definition would make the context serialize all that it holds, each time.
    return asset.get_batch(asset.build_batch_request({"dataframe": frame}))


@cache
def _gx_context() -> Any:  # noqa: ANN401
    """Return the shared Great Expectations context, which keeps nothing on disk."""
    with using_context(None):
        context = gx.get_context(mode="ephemeral")
    context.variables.progress_bars = ProgressBarsConfig(globally=False)
    return context


def _gx_expectation(
    expectation: Expectation, convert: Callable[[dict[str, Any]], dict[str, Any]] = dict
) -> GxExpectation:
    """Raise `SettingsError` if there is none of that name, or it does not take these arguments."""
    definition = expectation.words
    gx_class = expectation_class(definition.expect, f"{expectation.where}: {definition.id}")
    try:
        return gx_class(
            **convert(definition.arguments),
            severity=GX_SEVERITY[expectation.severity],
            meta={IDENTITY: definition.id},
        )
    except (ValueError, TypeError, GreatExpectationsError) as error:
        reason = " ".join(str(error).split())
        raise SettingsError(
            f"{expectation.where}: {definition.id}: invalid arguments for {definition.expect}: "
            f"{reason}. Correct them in that file"
        ) from error


def _gate_finding(validation: ExpectationValidationResult, keys: Sequence[str]) -> GateFinding:
    error = _exception_message(validation.exception_info)
    if error:
        return GateFinding(0, error=error)
    result = validation.result or {}
    checked = result.get("element_count")
    if validation.success:
        return GateFinding(0, checked=checked)

    # An expectation with an SQL query returns the rows, and their number as its observed value.
    details = result.get("details") or {}
    query_rows = details.get("unexpected_rows")
    observed = result.get("observed_value")
    if query_rows and isinstance(observed, int):
        return GateFinding(
            max(observed, 1), tuple(jsonable_row(row) for row in query_rows), checked
        )

    # A share of messages fails with groups of them. The first row also gives their total.
    unexpected = result.get("unexpected_count")
    failing_groups = details.get(message_shares.FAILING_GROUPS)
    if failing_groups:
        percent = result["unexpected_percent"]
        share = (
            f"{unexpected:,} of {counted(result['element_count'], 'message')}, or {percent:.3g}%"
        )
        first, *others = _failing_rows(validation, (*keys, message_shares.WEIGHT))
        first = {**first, "detail": f"{first['detail']} (in total {share})"}
        return GateFinding(failing_groups, (first, *others), checked)

    rows = tuple(_failing_rows(validation, keys))
    return GateFinding(unexpected or max(1, len(rows)), rows, checked)


def _failing_rows(validation: ExpectationValidationResult, keys: Sequence[str]) -> list[Row]:
    result = validation.result or {}
    configuration = validation.expectation_config
    arguments = configuration.kwargs if configuration else {}
    columns = str(arguments.get("column") or ", ".join(arguments.get("column_list", ())) or "rows")

    rows = result.get("partial_unexpected_index_list") or ()
    if rows:
        return [_failing_row(row, columns, keys) for row in rows[:KEPT_ROWS]]
    values = result.get("partial_unexpected_list") or ()
    if values:
        return [{"detail": f"{columns}: {_jsonable(value)!r}"} for value in values[:KEPT_ROWS]]
    if "observed_value" in result:
        return [{"detail": f"{columns}: {_jsonable(result['observed_value'])}"}]
    return []


def _failing_row(unexpected: Mapping[str, Any], columns: str, keys: Sequence[str]) -> Row:
    row = {key: _jsonable(unexpected.get(key)) for key in keys}
    values = [f"{column} {_jsonable(unexpected.get(column))!r}" for column in columns.split(", ")]
    return row | {"detail": ", ".join(values)}


def _jsonable(value: Any) -> Any:  # noqa: ANN401  (whatever a cell has)
    if hasattr(value, "item"):
        value = value.item()
    if isinstance(value, (float, datetime)) and value != value:  # noqa: PLR0124  (NaN, NaT)
        return None
    return str(value) if isinstance(value, (datetime, bytes, bytearray)) else value


def _exception_message(info: Mapping[str, Any] | None) -> str:
    """Return one line, or blank. `info` is a dictionary, or has one for each metric."""
    info = info or {}
    per_metric = [value for value in info.values() if isinstance(value, Mapping)]
    for document in (info, *per_metric):
        if document.get("raised_exception"):
            return " ".join(str(document.get("exception_message") or "unknown error").split())
    return ""
