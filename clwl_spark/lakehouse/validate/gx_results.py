"""Express the results of all gates as Great Expectations' suites and validation results.

An SQL gate becomes an `UnexpectedRowsExpectation`, so a process without clwl can read and render
it. Data Docs insert descriptions and unexpected values as HTML, so those are escaped here.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from copy import copy, deepcopy
from html import escape
from typing import Any, Final, NamedTuple
from uuid import UUID

from clwl_spark.lakehouse.validate.expectations import GX_SEVERITY, IDENTITY, exception_info
from clwl_spark.lakehouse.validate.gx_suites import GENERATED, META_KEY
from clwl_spark.lakehouse.validate.library import (
    ExpectationConfiguration,
    ExpectationSuiteValidationResult,
    ExpectationValidationResult,
    RunIdentifier,
    calc_validation_statistics,
    gx,
)
from clwl_spark.lakehouse.validate.results import (
    GateFinding,
    GateResult,
    GateVerdict,
    Severity,
    ValidationReport,
    row_text,
    sort_by_urgency,
)
from clwl_spark.lakehouse.validate.suites import Gate, Gates, SqlRule
from clwl_spark.rows import optional_json, without_empty

RUN_NAME: Final = "clwl"
BATCH: Final = "rows"
_SHOWN_ROWS: Final = 20
_UNEXPECTED_LIST: Final = "partial_unexpected_list"
_UNEXPECTED_COUNTS: Final = "partial_unexpected_counts"
_GROUPS: Final = {Severity.ERROR: "errors", Severity.WARN: "warnings"}


class SuiteRun(NamedTuple):
    """A suite and its results. `is_generated` is false for a suite of the team."""

    suite: gx.ExpectationSuite
    validation: ExpectationSuiteValidationResult
    is_generated: bool


def run_identifier(report: ValidationReport) -> RunIdentifier:
    return RunIdentifier(run_name=RUN_NAME, run_time=report.judged_at)


def suite_runs(
    report: ValidationReport, gates: Gates, native: Mapping[str, ExpectationValidationResult]
) -> Iterator[SuiteRun]:
    """Yield a run for each of the team's suites, and one for the other gates of each severity.

    Great Expectations fails a suite for a warning too, so the gates of severity error are kept
    apart. `native` has its own results of the expectations, by gate.
    """
    suites: dict[tuple[str, bool], dict[str, ExpectationConfiguration]] = defaultdict(dict)
    for gate in gates.all:
        is_generated = isinstance(gate, SqlRule) or gate.original is None
        name = f"clwl.{report.scope}.{_GROUPS[gate.severity]}" if is_generated else gate.suite
        name = re.sub(r"[/\\]", "-", name)  # The name becomes a file's.
        suites[name, is_generated][gate.id] = _configuration(gate, native.get(gate.id))

    for (name, is_generated), configurations in suites.items():
        results = [
            _result(
                result,
                configurations[result.gate],
                native.get(result.gate),
                is_generated=is_generated,
            )
            for result in sort_by_urgency(report.results)
            if result.gate in configurations
        ]
        if results:
            # Copying an expectation drops its ID, which a new suite does not accept.
            expectations = [copy(entry.to_domain_obj()) for entry in configurations.values()]
            suite = gx.ExpectationSuite(name, expectations, meta={META_KEY: {GENERATED: True}})
            yield SuiteRun(suite, _validation(name, results, report), is_generated)


def _configuration(
    gate: Gate, native: ExpectationValidationResult | None
) -> ExpectationConfiguration:
    if isinstance(gate, SqlRule):
        # Great Expectations formats the query, and requires it to mention {batch}.
        sql = gate.words.sql.replace("{", "{{").replace("}", "}}")
        query = f"/* clwl runs this on the tables of {{batch}}. */\n{sql}"
        arguments = {"unexpected_rows_query": query}
        return _generated_configuration(gate, "unexpected_rows_expectation", arguments)

    used = native.expectation_config if native else None
    arguments = dict(used.kwargs if used else gate.words.arguments)
    arguments.pop("batch_id", None)
    original = gate.original
    if original is None:
        return _generated_configuration(gate, gate.words.expect, arguments)

    is_overridden = gate.severity != gate.words.severity
    return ExpectationConfiguration(
        gate.words.expect,
        arguments,
        meta={IDENTITY: gate.id, **original.meta},
        notes=original.notes,
        description=original.description,
        severity=GX_SEVERITY[gate.severity] if is_overridden else original.severity,
        id=_valid_id(original.id),
    )


def _generated_configuration(
    gate: Gate, expectation_type: str, arguments: dict[str, Any]
) -> ExpectationConfiguration:
    definition = gate.words
    notes = [_escaped(text) for text in (definition.why, definition.remedy) if text]
    return ExpectationConfiguration(
        expectation_type,
        arguments,
        meta={IDENTITY: gate.id, "suite": gate.suite},
        notes=notes or None,
        description=_escaped(f"{gate.id}: {definition.title}"),
        severity=GX_SEVERITY[gate.severity],
    )


def _valid_id(given: object) -> str | None:
    """Return an expectation's ID if a store can hold it. A file can have any text there."""
    try:
        return str(UUID(str(given)))
    except ValueError:
        return None


def _result(
    gate: GateResult,
    configuration: ExpectationConfiguration,
    native: ExpectationValidationResult | None,
    *,
    is_generated: bool,
) -> ExpectationValidationResult:
    found = gate.found
    if is_generated and found.failing and gate.remedy:
        configuration = deepcopy(configuration)
        configuration.description = f"{configuration.description}\nFix: {_escaped(gate.remedy)}"
    return ExpectationValidationResult(
        success=gate.verdict == GateVerdict.PASSED,
        expectation_config=configuration,
        result={} if found.error else _result_values(found, native, is_generated=is_generated),
        exception_info=exception_info(found.error),
    )


def _result_values(
    found: GateFinding, native: ExpectationValidationResult | None, *, is_generated: bool
) -> dict[str, Any]:
    values: dict[str, Any] = dict(native.result) if native else {"observed_value": found.failing}
    if found.rows:
        details = values.get("details") or {}
        values["details"] = {**details, "unexpected_rows": list(found.rows)}
    if found.rows and (is_generated or not values.get(_UNEXPECTED_LIST)):
        values.pop(_UNEXPECTED_COUNTS, None)
        values[_UNEXPECTED_LIST] = [row_text(row) for row in found.rows]
        # Data Docs list rows only with this key. With a number, they also need a table's size.
        values.setdefault("unexpected_count", None)

    for key in (_UNEXPECTED_LIST, _UNEXPECTED_COUNTS):
        if values.get(key):
            values[key] = _escaped(values[key][:_SHOWN_ROWS])
    if "observed_value" in values:
        values["observed_value"] = _escaped(values["observed_value"])
    return values


def _validation(
    name: str, results: Sequence[ExpectationValidationResult], report: ValidationReport
) -> ExpectationSuiteValidationResult:
    statistics = calc_validation_statistics(list(results))._asdict()
    asset = {"data_asset_name": re.sub(r"[^\w .:@+-]", "_", report.subject)}
    about = {
        "validation_id": report.validation_id,
        "subject": report.subject,
        "status": report.status,
        "period": optional_json(report.period),
        "skipped": list(report.skipped),
        "notes": list(report.notes),
    }
    meta = {
        "great_expectations_version": gx.__version__,
        "run_id": run_identifier(report),
        "validation_time": report.judged_at,
        "batch_spec": asset,
        "active_batch_definition": asset,
        "batch_parameters": without_empty(about),
    }
    success = statistics.pop("success")
    return ExpectationSuiteValidationResult(
        success, list(results), name, statistics=statistics, meta=meta, batch_id=BATCH
    )


def _escaped(value: Any) -> Any:  # noqa: ANN401  (whatever a result has)
    if isinstance(value, Mapping):
        return {key: _escaped(element) for key, element in value.items()}
    if isinstance(value, list | tuple | set):
        return [_escaped(element) for element in value]
    return escape(value, quote=False) if isinstance(value, str) else value
