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
from clwl_spark.lakehouse.validate.results import GateVerdict, Severity, ValidationReport
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import Row, optional_json
from clwl_spark.spark.filesystem.locations import without_secrets

# Chat and paging services limit a message's size. The full lists are in --json and in the lake.
_MAX_ITEMS: Final = 10
_MAX_TEXT: Final = 2_000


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
        findings=[
            {**finding, "text": finding["text"][:_MAX_TEXT], "cause": finding["cause"][:_MAX_TEXT]}
            for finding in document["findings"][:_MAX_ITEMS]
        ],
        period=document["period"],
        progress=document["progress"],
        failures=[{**failure, "names": failure["names"][:_MAX_ITEMS]} for failure in failures],
        doubts=document["doubts"][:_MAX_ITEMS],
        failed_gates=_failed_gates(validations),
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


def _failed_gates(validations: Sequence[ValidationReport]) -> list[Row]:
    """Return the first gates that failed or could not be evaluated, without their rows."""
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
                    **_verdict_of(result.found.assessment),
                }
                for result in (*report.broken, *report.having(GateVerdict.FAILED, Severity.ERROR))
            )
    gates.sort(key=lambda gate: gate["verdict"] != Verdict.HARM)
    return gates[:_MAX_ITEMS]


def _verdict_of(assertion: Assessment | None) -> Row:
    """Return the verdict on an assertion, with its facts. Any other gate has neither."""
    if assertion is None:
        return {"verdict": None, "verdict_text": None}
    return {"verdict": assertion.verdict.value, "verdict_text": assertion.summary[:_MAX_TEXT]}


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
