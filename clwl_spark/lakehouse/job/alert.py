"""The user's --on-failure command, and the small document that it gets on standard input."""

import json
import os
import shlex
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Final

import structlog

from clwl_spark.errors import ClwlError, UsageError
from clwl_spark.lakehouse.validate.results import (
    GateFinding,
    GateVerdict,
    Severity,
    ValidationReport,
)
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import Row, optional_json, pick
from clwl_spark.spark.filesystem.locations import without_secrets
from clwl_spark.tables.findings import FindingKind

# Chat and paging services limit a message's size. The full lists are in --json and in the lake.
_MAX_ITEMS: Final = 10
_MAX_TEXT: Final = 2_000
_FINDING_KEYS: Final = (
    *("key", "kind", "severity", "since", "until", "host", "queue"),
    *("actual", "lower_limit", "upper_limit", "unit"),
)


@dataclass(frozen=True, slots=True)
class Alert:
    """Why a job or a validation failed. The keys that `daily --json` has too mean the same there.

    Attributes:
        verdict: None for a validation, which does not judge whether messages arrive.
        error: why the job stopped, or could not load its input.
    """

    verdict: str | None
    verdict_text: str
    findings: Sequence[Row] = ()
    period: Row | None = None
    progress: Row | None = None
    failures: Sequence[Row] = ()
    doubts: Sequence[Row] = ()
    failed_gates: Sequence[Row] = ()
    error: str | None = None
    report: str | None = None


def alert_of_job(
    command: str,
    lake: str,
    document: Row,
    validations: Sequence[ValidationReport],
    load_error: Exception | None,
) -> None:
    """Run the command for a daily job that has failed. `document` is the job's whole JSON."""
    failures = document["failures"][:_MAX_ITEMS]
    alert = Alert(
        document["verdict"],
        document["verdict_text"][:_MAX_TEXT],
        findings=_failing_findings(document["findings"]),
        period=document["period"],
        progress=document["progress"],
        failures=[{**failure, "names": failure["names"][:_MAX_ITEMS]} for failure in failures],
        doubts=document["doubts"][:_MAX_ITEMS],
        failed_gates=_failed_gates(validations, document["verdict_text"]),
        error=_error_text(load_error) if load_error else None,
        report=document["report"],
    )
    variables = _variables(lake, "verdict", document["verdict"], validations[-1].validation_id)
    _send(command, alert, variables)


def alert_of_error(command: str, lake: str, error: Exception) -> None:
    """Run the command for a daily job that stopped before it had a verdict."""
    text = _error_text(error)
    verdict = Verdict.UNKNOWN.value
    alert = Alert(verdict, f"The job stopped: {text}", error=text)
    _send(command, alert, _variables(lake, "verdict", verdict, validation_id=""))


def alert_of_validation(command: str, lake: str, report: ValidationReport) -> None:
    """Run the command for a validation that did not pass."""
    failed_gates = _failed_gates([report])
    names = ", ".join(dict.fromkeys(gate["gate"] for gate in failed_gates))
    alert = Alert(
        verdict=None,
        verdict_text=f"{report.subject} did not pass the gates {names}.",
        period=optional_json(report.period),
        failed_gates=failed_gates,
    )
    _send(
        command, alert, _variables(lake, report.scope.value, report.subject, report.validation_id)
    )


def _failing_findings(findings: Sequence[Row]) -> list[Row]:
    """Return the first findings that rule out an OK. The doubts have a key of their own."""
    failing = [
        finding
        for finding in findings
        if finding["severity"] in (Verdict.HARM, Verdict.UNKNOWN)
        and not (finding["is_accepted"] or finding["kind"] == FindingKind.DOUBT)
    ]
    return [
        pick(finding, _FINDING_KEYS)
        | {name: finding[name][:_MAX_TEXT] for name in ("cause", "text")}
        for finding in failing[:_MAX_ITEMS]
    ]


def _failed_gates(validations: Sequence[ValidationReport], job_text: str = "") -> list[Row]:
    """Return the first gates that failed or could not be evaluated, without their rows.

    The assertion that `job_text` quotes comes first.
    """
    gates: list[Row] = []
    for validation in validations:
        for report in (validation, *validation.others):
            gates.extend(
                {
                    "gate": result.gate,
                    "title": result.title,
                    "subject": report.subject,
                    "validation_id": report.validation_id,
                    "failing": result.found.failing,
                    "error": result.found.error[:_MAX_TEXT] or None,
                    **_verdict_of(result.found, job_text),
                }
                for result in (*report.broken, *report.having(GateVerdict.FAILED, Severity.ERROR))
            )
    gates.sort(key=lambda gate: not (gate["verdict_text"] and gate["verdict_text"] in job_text))
    gates.sort(key=lambda gate: gate["verdict"] != Verdict.HARM)
    return gates[:_MAX_ITEMS]


def _verdict_of(found: GateFinding, job_text: str) -> Row:
    """Return the verdict on an assertion, with its facts. Any other gate has neither."""
    if found.assessment is None:
        return {"verdict": None, "verdict_text": None}
    quoted = (each.text.removesuffix(".") for each in found.findings if each.text in job_text)
    text = next(quoted, found.assessment.summary)
    return {"verdict": found.assessment.verdict.value, "verdict_text": text[:_MAX_TEXT]}


def _error_text(error: Exception) -> str:
    if not isinstance(error, ClwlError):
        # An engine's error can quote the user's rows, which must not leave the job's log.
        return f"{type(error).__name__}; see the job's log"
    return without_secrets(str(error))[:_MAX_TEXT]


def _variables(lake: str, scope: str, subject: str, validation_id: str) -> dict[str, str]:
    return {
        "CLWL_LAKE": lake,
        "CLWL_SCOPE": scope,
        "CLWL_SUBJECT": subject,
        "CLWL_VALIDATION": validation_id,
    }


def _send(command: str, alert: Alert, variables: dict[str, str]) -> None:
    """Run the command, with its output on standard error. Its own failure is only logged."""
    arguments = split_command(command)
    try:
        done = subprocess.run(  # noqa: S603  (the user's own command)
            arguments,
            input=json.dumps(asdict(alert), ensure_ascii=False, default=str),
            text=True,
            env=os.environ | variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            check=False,
        )
    except OSError as error:
        problem = f"could not be run: {error.strerror}"
    else:
        sys.stderr.write(done.stdout)
        if not done.returncode:
            return
        problem = f"exited with code {done.returncode}"
    why = f"the --on-failure command {arguments[0]} {problem}, so the alert may be lost"
    structlog.get_logger().error("on-failure command failed", why=why)


def split_command(command: str) -> list[str]:
    """Split the --on-failure command as a shell would; raise UsageError if invalid or empty."""
    try:
        arguments = shlex.split(command)
    except ValueError as error:
        raise UsageError(
            f"the --on-failure command {command!r} cannot be parsed ({error}). Quote it as you "
            "would in a shell"
        ) from error
    if not arguments:
        raise UsageError("--on-failure is empty. Specify a command, such as 'notify --team mq'")
    return arguments
