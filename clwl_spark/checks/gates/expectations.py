"""Run expectations with Great Expectations, on pandas or Spark, and build its Data Docs.

It sees pandas' types for a table in memory, and Spark's otherwise. Expectations about types and
timestamps are converted here, so that both give the same verdict. Routing never calls this module:
a batch has CHECK constraints and counts its own rows.
"""

import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime
from functools import cache, partial
from pathlib import Path
from typing import Any, Final, Self

import pandas as pd
import pyarrow as pa
from dateutil.parser import parse
from pyspark.sql import DataFrame
from pyspark.sql import types as spark_types
from pyspark.sql.pandas.types import from_arrow_schema
from pyspark.sql.types import DataType, StructType, TimestampType

from clwl_spark.checks.gates.library import (
    ColumnMapExpectation,
    ExpectationNotFoundError,
    ExpectationSuiteIdentifier,
    ExpectationSuiteValidationResult,
    ExpectationValidationResult,
    FailureSeverity,
    GreatExpectationsError,
    GxExpectation,
    ProgressBarsConfig,
    RunIdentifier,
    ValidationResultIdentifier,
    get_expectation_impl,
    gx,
    silence_gx,
)
from clwl_spark.checks.gates.results import KEPT_ROWS, GateFinding, GateResult, Severity
from clwl_spark.checks.gates.suites import Expectation
from clwl_spark.checks.gates.views import to_nullable_pandas
from clwl_spark.errors import SettingsError, UsageError
from clwl_spark.rows import Row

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
    *(x.lower() for x in spark_types.__all__),
    *("int8", "int16", "float32", "smallint", "tinyint", "decimal"),
}
_TIME_ARGUMENTS: Final = ("min_value", "max_value", "value_set")


def has_type(stored: DataType, expected: str | list[str] | None) -> bool:
    """Return whether a Spark type has one of these names, in Spark, pandas, Python or SQL.

    Raises:
        ValueError: none of them is the name of a type.
    """
    if expected is None:
        return True
    names = {x.lower() for x in ([expected] if isinstance(expected, str) else expected)}
    aliases = {stored.typeName(), *_OTHER_NAMES.get(stored.typeName(), "").split()}
    aliases.update(x.__name__.lower() for x in type(stored).__mro__ if issubclass(x, DataType))
    bases = {"atomictype", "numerictype", "integraltype", "fractionaltype"}
    if names.isdisjoint({*aliases, *bases, *_TYPE_NAMES}):
        raise ValueError(f"unknown type {expected!r}. Use a Spark type, such as IntegerType")
    return not names.isdisjoint(aliases)


def with_times(arguments: Mapping[str, Any], *, as_local: bool) -> dict[str, Any]:
    """Return a Great Expectations check's arguments with bounds and values as UTC datetimes.

    `as_local` gives local times without a zone instead, which is how Spark returns aggregates.

    Raises:
        ValueError: a value is not a valid timestamp.
    """

    def converted(value: object) -> object:
        if isinstance(value, list | tuple | set):
            return [converted(x) for x in value]
        value = parse(value) if isinstance(value, str) else value
        if not isinstance(value, date):
            return value
        midnight = datetime.min.time()
        given = value if isinstance(value, datetime) else datetime.combine(value, midnight)
        aware = given.astimezone(UTC) if given.tzinfo else given.replace(tzinfo=UTC)
        return aware.astimezone().replace(tzinfo=None) if as_local else aware

    return {x: converted(y) if x in _TIME_ARGUMENTS else y for x, y in arguments.items()}


OnValidated = Callable[[ExpectationSuiteValidationResult], None]
"""Receives the result of Great Expectations for one table, named after all its suites."""

_IDENTITY: Final = "gate"
_GX_SEVERITY: Final = {
    Severity.ERROR: FailureSeverity.CRITICAL,
    Severity.WARN: FailureSeverity.WARNING,
}


@dataclass(frozen=True, slots=True)
class TableRows:
    """The rows of a table to validate, its key columns, and its stored schema if known."""

    frame: pd.DataFrame | DataFrame
    keys: tuple[str, ...]
    schema: StructType | None = None

    @classmethod
    def in_memory(cls, table: pa.Table, keys: tuple[str, ...]) -> Self:
        """Wrap an Arrow table as pandas rows to validate, keeping its Spark schema."""
        return cls(to_nullable_pandas(table), keys, from_arrow_schema(table.schema))

    def type_of(self, expectation: Expectation) -> DataType | None:
        """Return the type of the column that an expectation is about, if there is one."""
        column = expectation.words.arguments.get("column")
        return next((x.dataType for x in self.schema or () if x.name == column), None)


def discard_validation(_validation: ExpectationSuiteValidationResult) -> None:
    """Ignore a Great Expectations result. It is the callback when no Data Docs are written."""


def check_expectation_arguments(expectations: Sequence[Expectation]) -> None:
    """Raise SettingsError, with file and line, for an unknown expectation or argument."""
    with silence_gx():
        for expectation in expectations:
            _gx_expectation(expectation)


def run_expectations(
    expectations: Sequence[Expectation],
    tables: Mapping[str, TableRows],
    keep: OnValidated = discard_validation,
) -> list[GateResult]:
    """Evaluate expectations table by table, and return their results in the given order.

    `keep` receives each table's validation, for Data Docs.
    """
    by_table: dict[str, list[Expectation]] = {}
    for expectation in expectations:
        by_table.setdefault(expectation.table, []).append(expectation)
    results: dict[str, GateResult] = {}
    with silence_gx():
        for table, these in by_table.items():
            for result in _run_on_table(these, tables[table], keep):
                results[result.gate] = result
    return [results[x.words.id] for x in expectations]


def selects_no_rows(tables: Mapping[str, TableRows], expectation: Expectation) -> bool:
    """Return whether an expectation has a row condition that no row meets."""
    given = expectation.words.arguments
    if not given.get("row_condition"):
        return False
    condition: dict[str, Any] = {
        x: given[x] for x in ("row_condition", "condition_parser") if x in given
    }
    count = {"expect": "expect_table_row_count_to_equal", "arguments": {**condition, "value": 0}}
    probe = replace(expectation, words=expectation.words.model_copy(update=count))
    with silence_gx():
        return bool(_validate_with_gx([probe], tables[probe.table], "BOOLEAN_ONLY").success)


def _run_on_table(
    expectations: Sequence[Expectation], rows: TableRows, keep: OnValidated
) -> list[GateResult]:
    """Run Great Expectations on one table. On Spark, a second pass fetches the failing rows."""
    started = time.monotonic()
    in_memory = isinstance(rows.frame, pd.DataFrame)
    validation = _validate_with_gx(expectations, rows, "SUMMARY" if in_memory else "BOOLEAN_ONLY")
    findings = {_gate_id(x): _gate_finding(x, rows.keys) for x in validation.results}
    failed = [x for x in expectations if findings[x.words.id].failing and not in_memory]
    if failed:
        again = {_gate_id(x): x for x in _validate_with_gx(failed, rows, "SUMMARY").results}
        findings |= {gate: _gate_finding(x, rows.keys) for gate, x in again.items()}
        validation.results = [again.get(_gate_id(x), x) for x in validation.results]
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


def _validate_with_gx(
    expectations: Sequence[Expectation], rows: TableRows, how: str
) -> ExpectationSuiteValidationResult:
    """Validate a table with Great Expectations, in the result format `how`."""
    names = ", ".join(dict.fromkeys(x.suite for x in expectations))
    of_types = [x for x in expectations if x.words.expect in TYPE_ARGUMENTS and rows.type_of(x)]
    others = [_gx_expectation_for_rows(x, rows) for x in expectations if x not in of_types]
    suite = gx.ExpectationSuite(names, expectations=others)
    result_format: dict[str, Any] = {"result_format": how}
    if how != "BOOLEAN_ONLY":
        # On Spark, this also limits the rows that are collected on the driver.
        result_format["partial_unexpected_count"] = KEPT_ROWS
        result_format["unexpected_index_column_names"] = list(rows.keys)
    validation: ExpectationSuiteValidationResult = _gx_batch(rows.frame).validate(
        suite, result_format=result_format
    )
    validation.results += [_type_result(x, rows) for x in of_types]
    validation.success = all(x.success for x in validation.results)
    return validation


def _gx_expectation_for_rows(expectation: Expectation, rows: TableRows) -> GxExpectation:
    """Build a Great Expectations object, with timestamp arguments suited to pandas or Spark."""
    if not isinstance(rows.type_of(expectation), TimestampType):
        return _gx_expectation(expectation)
    is_aggregate = not isinstance(_gx_expectation(expectation), ColumnMapExpectation)
    as_local = is_aggregate and not isinstance(rows.frame, pd.DataFrame)
    return _gx_expectation(expectation, partial(with_times, as_local=as_local))


def _type_result(expectation: Expectation, rows: TableRows) -> ExpectationValidationResult:
    """Evaluate an expectation on a column's type against the Spark schema, not pandas' dtype."""
    stored, definition = rows.type_of(expectation) or DataType(), expectation.words
    try:
        expected = definition.arguments.get(TYPE_ARGUMENTS[definition.expect])
        success, error = has_type(stored, expected), ""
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


def _gate_id(validation: ExpectationValidationResult) -> str:
    """Return the ID of the quality gate that a Great Expectations result belongs to."""
    config: Any = validation.expectation_config
    return str(config.meta[_IDENTITY])


def _gx_batch(frame: pd.DataFrame | DataFrame) -> Any:  # noqa: ANN401  (its type is not exported)
    """Wrap a pandas or Spark DataFrame as a batch that Great Expectations can validate."""
    sources = _gx_context().data_sources
    if isinstance(frame, pd.DataFrame):
        source = sources.add_or_update_pandas("clwl pandas")
    else:
        # persist=True, its default, would leave a persisted frame behind after each run.
        source = sources.add_or_update_spark("clwl spark", persist=False)
    asset = source.add_dataframe_asset("rows")
    # A batch definition would make the context serialize all that it holds, each time.
    return asset.get_batch(asset.build_batch_request({"dataframe": frame}))


@cache
def _gx_context() -> Any:  # noqa: ANN401
    """Return the shared Great Expectations context, which keeps nothing on disk."""
    context = gx.get_context(mode="ephemeral")
    context.variables.progress_bars = ProgressBarsConfig(globally=False)
    return context


def _gx_expectation(
    expectation: Expectation, convert: Callable[[dict[str, Any]], dict[str, Any]] = dict
) -> GxExpectation:
    """Build the Great Expectations object for an expectation, with its arguments converted.

    Raises:
        SettingsError: there is none of that name, or it does not take these arguments.
    """
    definition = expectation.words
    try:
        return get_expectation_impl(definition.expect)(
            **convert(definition.arguments),
            severity=_GX_SEVERITY[expectation.severity],
            meta={_IDENTITY: definition.id},
        )
    except ExpectationNotFoundError as error:
        raise SettingsError(
            f"{expectation.where}: {definition.id}: unknown expectation {definition.expect!r}. "
            "Use a Great Expectations name, such as expect_column_values_to_not_be_null"
        ) from error
    except (ValueError, TypeError, GreatExpectationsError) as error:
        reason = " ".join(str(error).split())
        raise SettingsError(
            f"{expectation.where}: {definition.id}: invalid arguments for {definition.expect}: "
            f"{reason}. Correct them in that file"
        ) from error


def _gate_finding(validation: ExpectationValidationResult, keys: Sequence[str]) -> GateFinding:
    """Return the count and sample of failing rows in a Great Expectations result, or its error."""
    if error := _exception_message(validation.exception_info):
        return GateFinding(0, error=error)
    result = validation.result or {}
    checked = result.get("element_count")
    if validation.success:
        return GateFinding(0, checked=checked)
    failing = result.get("unexpected_count")
    rows = tuple(_failing_rows(validation, keys))
    return GateFinding(failing or max(1, len(rows)), rows, checked)


def _failing_rows(validation: ExpectationValidationResult, keys: Sequence[str]) -> list[Row]:
    """Return an expectation's failing rows with their keys, or else its unexpected values."""
    result = validation.result or {}
    configuration = validation.expectation_config
    arguments = configuration.kwargs if configuration else {}
    columns = str(arguments.get("column") or ", ".join(arguments.get("column_list", ())) or "rows")
    indexed = result.get("partial_unexpected_index_list") or ()
    if indexed:
        return [_failing_row(x, columns, keys) for x in indexed[:KEPT_ROWS]]
    values = result.get("partial_unexpected_list") or ()
    if values:
        return [{"detail": f"{columns}: {_jsonable(x)!r}"} for x in values[:KEPT_ROWS]]
    if "observed_value" in result:
        return [{"detail": f"{columns}: {_jsonable(result['observed_value'])}"}]
    return []


def _failing_row(unexpected: Mapping[str, Any], columns: str, keys: Sequence[str]) -> Row:
    """Return a dict for a row that failed an expectation: its keys, and its bad values as text."""
    row = {key: _jsonable(unexpected.get(key)) for key in keys}
    value = ", ".join(f"{x} {_jsonable(unexpected.get(x))!r}" for x in columns.split(", "))
    return row | {"detail": value}


def _jsonable(value: Any) -> Any:  # noqa: ANN401  (whatever a cell has)
    """Convert a value for JSON: NumPy to Python, NaN to None, and timestamps and bytes to text."""
    if hasattr(value, "item"):
        value = value.item()
    if isinstance(value, (float, datetime)) and value != value:  # noqa: PLR0124  (NaN, NaT)
        return None
    return str(value) if isinstance(value, (datetime, bytes, bytearray)) else value


def _exception_message(info: Mapping[str, Any] | None) -> str:
    """Return the error that an expectation raised, in one line; blank if none.

    `info` is one dictionary, or has one for each metric that raised.
    """
    documents = [info or {}, *(x for x in (info or {}).values() if isinstance(x, Mapping))]
    for document in documents:
        if document.get("raised_exception"):
            return " ".join(str(document.get("exception_message") or "unknown error").split())
    return ""


_SITE: Final = "clwl"
_BATCH: Final = "rows"


@contextmanager
def data_docs(folder: Path | None) -> Iterator[OnValidated]:
    """Yield a collector of Great Expectations results, and write them as Data Docs on exit.

    They replace the site in `folder`. With None, nothing is written. Unlike clwl's own report, the
    pages load styles from the network.

    Raises:
        UsageError: the folder has pages that clwl did not write.
    """
    if folder is not None and (pages := _foreign_pages(folder)):
        raise UsageError(
            f"--data-docs {folder} has pages that clwl did not write, such as {min(pages)}. "
            f"Building the site would replace them. Use another folder, such as {folder / _SITE}"
        )
    validations: list[ExpectationSuiteValidationResult] = []
    yield discard_validation if folder is None else validations.append
    if folder is not None:
        with silence_gx(), tempfile.TemporaryDirectory(prefix="clwl-docs-") as project:
            _write_data_docs(validations, folder, project)


def _foreign_pages(folder: Path) -> set[Path]:
    """Return the files, not written by clwl, that building Data Docs in a folder would destroy."""
    results, suites, index = (folder / x for x in ("validations", "expectations", "index.html"))
    ours = {*results.glob(f"**/{_SITE}/*/{_BATCH}.html")}
    ours |= {suites / f"{x.parents[2].relative_to(results)}.html" for x in ours}
    pages = {x for x in (*results.rglob("*"), *suites.rglob("*")) if x.is_file()}
    if index.is_file() and b"Data Docs created by Great Expectations" not in index.read_bytes():
        pages.add(index)
    return {x for x in pages - ours if not x.name.startswith(".")}


def _write_data_docs(
    validations: Sequence[ExpectationSuiteValidationResult], folder: Path, project: str
) -> None:
    """Write Great Expectations results to `folder` as Data Docs, using a temporary project."""
    context = gx.get_context(mode="file", project_root_dir=project)
    context.add_data_docs_site(_SITE, _site_config(folder))
    run = RunIdentifier(run_name=_SITE, run_time=datetime.now(UTC))
    for validation in validations:
        name = str(validation.suite_name)
        context.suites.add(_evaluated_suite(name, validation))
        validation.meta["run_id"] = run
        key = ValidationResultIdentifier(ExpectationSuiteIdentifier(name), run, _BATCH)
        context.validation_results_store.set(key, validation)
    context.build_data_docs(site_names=[_SITE])


def _evaluated_suite(
    name: str, validation: ExpectationSuiteValidationResult
) -> gx.ExpectationSuite:
    """Rebuild a Great Expectations suite from the expectations in a validation's results."""
    configs: list[Any] = [x.expectation_config for x in validation.results]
    return gx.ExpectationSuite(name, expectations=[x.to_domain_obj() for x in configs])


def _site_config(folder: Path) -> Any:  # noqa: ANN401  (its type is not exported)
    """Return the configuration of a Data Docs site that is stored in a folder."""
    return {
        "class_name": "SiteBuilder",
        "store_backend": {
            "class_name": "TupleFilesystemStoreBackend",
            "base_directory": str(folder.absolute()),
        },
        "site_index_builder": {"class_name": "DefaultSiteIndexBuilder"},
    }
