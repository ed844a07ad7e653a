"""Express the results of all gates as Great Expectations' suites and validation results.

An SQL gate becomes an `UnexpectedRowsExpectation`, so a process without clwl can read and render
it. Data Docs insert descriptions and unexpected values as HTML, so those are escaped here.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from copy import copy, deepcopy
from html import escape
from typing import Any, Final, NamedTuple
from uuid import UUID

from clwl_spark.checks.gates.expectations import GX_SEVERITY, IDENTITY, exception_info
from clwl_spark.checks.gates.gx_suites import GENERATED, META_KEY
from clwl_spark.checks.gates.library import (
    ExpectationConfiguration,
    ExpectationSuiteValidationResult,
    ExpectationValidationResult,
    RunIdentifier,
    calc_validation_statistics,
    gx,
)
from clwl_spark.checks.gates.results import (
    GateResult,
    GateVerdict,
    Severity,
    ValidationReport,
    row_text,
    sort_by_urgency,
)
from clwl_spark.checks.gates.suites import Expectation, Gates, SqlRule

RUN_NAME: Final = "clwl"
BATCH: Final = "rows"
_SHOWN_ROWS: Final = 20
_LISTED: Final = ("partial_unexpected_list", "partial_unexpected_counts")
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
    groups: dict[tuple[str, bool], dict[str, ExpectationConfiguration]] = {}
    for gate in gates.all:
        is_generated = isinstance(gate, SqlRule) or gate.original is None
        name = f"clwl.{report.scope}.{_GROUPS[gate.severity]}" if is_generated else gate.suite
        group = groups.setdefault((re.sub(r"[/\\]", "-", name), is_generated), {})
        group[gate.words.id] = _configuration(gate, native.get(gate.words.id))
    for (name, is_generated), group in groups.items():
        results = [
            _result(x, group[x.gate], native.get(x.gate), is_generated=is_generated)
            for x in sort_by_urgency(report.results)
            if x.gate in group
        ]
        if results:
            meta = {META_KEY: {GENERATED: True}}
            without_ids = [copy(x.to_domain_obj()) for x in group.values()]
            suite = gx.ExpectationSuite(name, without_ids, meta=meta)
            yield SuiteRun(suite, _validation(name, results, report), is_generated)


def _configuration(
    gate: Expectation | SqlRule, native: ExpectationValidationResult | None
) -> ExpectationConfiguration:
    words, severity = gate.words, GX_SEVERITY[gate.severity]
    if isinstance(gate, SqlRule):
        sql = gate.words.sql.replace("{", "{{").replace("}", "}}")
        query = f"/* clwl runs this on the tables of {{batch}}. */\n{sql}"
        kind, kwargs = "unexpected_rows_expectation", {"unexpected_rows_query": query}
    else:
        used = native.expectation_config if native else None
        kind, kwargs = gate.words.expect, {**(used.kwargs if used else gate.words.arguments)}
        kwargs.pop("batch_id", None)
        if (own := gate.original) is not None:
            severity = own.severity if gate.severity == words.severity else severity
            meta = {IDENTITY: words.id, **own.meta}
            return ExpectationConfiguration(
                kind, kwargs, meta, own.notes, own.description, severity, id=_valid_id(own.id)
            )
    notes = [_escaped(x) for x in (words.why, words.remedy) if x] or None
    meta = {IDENTITY: words.id, "suite": gate.suite}
    description = _escaped(f"{words.id}: {words.title}")
    return ExpectationConfiguration(kind, kwargs, meta, notes, description, severity)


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
    values: dict[str, Any] = {**native.result} if native else {"observed_value": found.failing}
    if found.rows:
        values["details"] = {**(values.get("details") or {}), "unexpected_rows": [*found.rows]}
    if found.rows and (is_generated or not values.get(_LISTED[0])):
        values.pop(_LISTED[1], None)
        values[_LISTED[0]] = [*map(row_text, found.rows)]
        # Data Docs list rows only with this key. With a number, they also need a table's size.
        values.setdefault("unexpected_count", None)
    values |= {x: _escaped(values[x][:_SHOWN_ROWS]) for x in _LISTED if values.get(x)}
    if "observed_value" in values:
        values["observed_value"] = _escaped(values["observed_value"])
    if is_generated and found.failing and gate.remedy:
        configuration = deepcopy(configuration)
        configuration.description = f"{configuration.description}\nFix: {_escaped(gate.remedy)}"
    return ExpectationValidationResult(
        success=gate.verdict == GateVerdict.PASSED,
        expectation_config=configuration,
        result={} if found.error else values,
        exception_info=exception_info(found.error),
    )


def _validation(
    name: str, results: Sequence[ExpectationValidationResult], report: ValidationReport
) -> ExpectationSuiteValidationResult:
    statistics = calc_validation_statistics([*results])._asdict()
    asset = {"data_asset_name": re.sub(r"[^\w .:@+-]", "_", report.subject)}
    about = {
        "validation_id": report.validation_id,
        "subject": report.subject,
        "status": report.status,
        "period": report.period and report.period.to_json(),
        "skipped": [*report.skipped],
        "notes": [*report.notes],
    }
    meta = {
        "great_expectations_version": gx.__version__,
        "run_id": run_identifier(report),
        "validation_time": report.judged_at,
        "batch_spec": asset,
        "active_batch_definition": asset,
        "batch_parameters": {x: y for x, y in about.items() if y},
    }
    success = statistics.pop("success")
    return ExpectationSuiteValidationResult(
        success, [*results], name, statistics=statistics, meta=meta, batch_id=BATCH
    )


def _escaped(value: Any) -> Any:  # noqa: ANN401  (whatever a result has)
    if isinstance(value, Mapping):
        return {x: _escaped(y) for x, y in value.items()}
    if isinstance(value, list | tuple | set):
        return [*map(_escaped, value)]
    return escape(value, quote=False) if isinstance(value, str) else value
