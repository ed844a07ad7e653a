"""The results of assertions, as JSON and as JUnit XML for CI systems."""

import re
from collections.abc import Collection, Sequence
from dataclasses import asdict, dataclass, field
from datetime import datetime
from enum import StrEnum
from itertools import groupby
from pathlib import PurePath
from typing import Any, Final, NamedTuple
from xml.etree import ElementTree as ET

from clwl_spark.cli.base.exit_codes import BAD_INPUT
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import json_list
from clwl_spark.tables.timestamps import format_timestamp
from clwl_spark.tools.assertions.model import Assertion, CaseClauses, statement_text


class AssertionVerdict(StrEnum):
    """Whether an assertion holds. ERROR means that it could not be evaluated.

    UNKNOWN means that it depends on something that the input leaves open, such as the host that a
    handle chose. Like FAILED, it does not pass.
    """

    PASSED = "PASSED"
    FAILED = "FAILED"
    UNKNOWN = "UNKNOWN"
    ERROR = "ERROR"


_NOT_PASSED: Final = (AssertionVerdict.FAILED, AssertionVerdict.UNKNOWN)


@dataclass(frozen=True, slots=True)
class CaseResult:
    """The outages of one case and the value found in it, both as text."""

    case: str
    found: str


class CaseFigure(NamedTuple):
    """The share or load of one host or channel in one case.

    Attributes:
        least, most: the extremes that the check found, among the readings that the input allows.
    """

    case: CaseClauses
    name: str
    expected: float
    least: float
    most: float


@dataclass(frozen=True, slots=True)
class AssertionResult:
    """The verdict on one assertion.

    Attributes:
        cases: the number of cases tried, which exceeds 1 only for `any ... down`.
        worst: the case that fails by most, or is nearest to failing; None after an error.
        failing: the cases in which it does not hold, the worst first.
        violation: how far the worst case misses the target.
        figures: all that were measured for a share or a load of some traffic.
        puts: those whose messages count in the failing cases of an assertion about traffic.
        lacks_traffic: the error is that there are neither messages nor stated puts.
    """

    assertion: Assertion
    verdict: AssertionVerdict
    cases: int = 0
    worst: CaseResult | None = None
    failing: tuple[CaseResult, ...] = ()
    error: str = ""
    violation: float = 0.0
    figures: Sequence[CaseFigure] = field(default=(), compare=False, repr=False)
    puts: Collection[Put] = field(default=(), compare=False, repr=False)
    lacks_traffic: bool = False

    @property
    def fails(self) -> bool:
        """Whether it has not passed, and is more than a warning."""
        return self.verdict != AssertionVerdict.PASSED and not self.assertion.is_warning

    @property
    def warns(self) -> bool:
        return self.verdict != AssertionVerdict.PASSED and self.assertion.is_warning

    @property
    def said(self) -> str:
        """The assertion's result in one line: its error, or the value under its worst outage."""
        if self.worst is None:
            return self.error
        if not self.assertion.statement.conditions:
            return self.worst.found
        if self.cases == 1:
            return f"{self.worst.found} when {self.worst.case}"
        cases = f"{self.cases:,} cases"
        tally = (
            f"fails in {len(self.failing):,} of {cases}" if self.failing else f"all {cases} pass"
        )
        return f"{self.worst.found} when {self.worst.case} ({tally}; this is the worst)"

    def case_lines(self, most: int) -> tuple[list[str], int]:
        """Return a line for each of the first failing cases, and the number of the others."""
        # Only an assertion with `any ... down` tries several cases. A single one is not listed.
        failing = self.failing if self.cases > 1 else ()
        return [f"- {each.case}: {each.found}" for each in failing[:most]], len(failing[most:])

    def to_json(self) -> dict[str, Any]:
        """Return one assertion's verdict and failures, as listed by `clwl assert --json`."""
        return {
            "name": self.assertion.name,
            "assertion": statement_text(self.assertion.statement),
            "why": self.assertion.why,
            "file": self.assertion.file,
            "line": self.assertion.line,
            "severity": self.assertion.severity,
            "verdict": self.verdict.value,
            "said": self.said,
            "cases": self.cases,
            "failing": [asdict(failure) for failure in self.failing],
        }


@dataclass(frozen=True, slots=True)
class AssertionReport:
    """The results of all assertions in file order, with the time (UTC) and duration of the run."""

    results: tuple[AssertionResult, ...]
    judged_at: datetime
    seconds: float = 0.0

    def having(self, *verdicts: AssertionVerdict) -> list[AssertionResult]:
        """Return the results with these verdicts, except for the `warnings`."""
        return [each for each in self.results if each.verdict in verdicts and not each.warns]

    @property
    def warnings(self) -> list[AssertionResult]:
        return [result for result in self.results if result.warns]

    @property
    def failed(self) -> bool:
        """Whether some assertion does not hold, or is not proven to."""
        return bool(self.having(*_NOT_PASSED))

    @property
    def broken(self) -> bool:
        """Whether some assertion could not be evaluated."""
        return bool(self.having(AssertionVerdict.ERROR))

    @property
    def exit_code(self) -> int:
        return BAD_INPUT if self.broken else int(self.failed)

    def applied_to(self, assessment: Assessment) -> Assessment:
        """Let an assertion that does not pass worsen the verdict on a change or a sweep."""
        failed = self.having(AssertionVerdict.FAILED)
        broken = self.having(AssertionVerdict.ERROR)
        if failed and assessment.verdict != Verdict.HARM:
            name = failed[0].assertion.name
            return Assessment(Verdict.HARM, f"assertion {name} fails: {failed[0].said}.")
        unproven = self.having(AssertionVerdict.UNKNOWN)
        if unproven and assessment.verdict == Verdict.OK:
            text = f"assertion {unproven[0].assertion.name} is not proven: {unproven[0].said}."
            return Assessment(Verdict.UNKNOWN, text)
        if broken and assessment.verdict == Verdict.OK:
            text = f"assertion {broken[0].assertion.name} cannot be evaluated: {broken[0].said}"
            return Assessment(Verdict.UNKNOWN, text)
        return assessment

    def to_json(self) -> dict[str, Any]:
        return {
            "judged_at": format_timestamp(self.judged_at),
            "seconds": self.seconds,
            "assertions": len(self.results),
            "passed": len(self.having(AssertionVerdict.PASSED)),
            "failed": len(self.having(*_NOT_PASSED)),
            "unknown": len(self.having(AssertionVerdict.UNKNOWN)),
            "errors": len(self.having(AssertionVerdict.ERROR)),
            "warnings": len(self.warnings),
            "results": json_list(self.results),
        }


_MAX_LISTED_CASES: Final = 20
_NOT_XML: Final = re.compile("[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
"""Characters that XML 1.0 cannot have, not even escaped."""


def junit_xml(report: AssertionReport) -> str:
    """Return assertion results as JUnit XML, with a suite per file and a testcase per assertion.

    All assertions are evaluated together, so each testcase gets an equal part of the time.
    """
    seconds_each = report.seconds / max(len(report.results), 1)
    root = ET.Element(
        "testsuites", {"name": "clwl assert", **_junit_totals(report.results, seconds_each)}
    )
    for file, results in groupby(report.results, key=lambda result: result.assertion.file):
        listed = list(results)
        when = report.judged_at.replace(tzinfo=None).isoformat(timespec="seconds")
        counts = {**_junit_totals(listed, seconds_each), "skipped": "0", "timestamp": when}
        suite = ET.SubElement(root, "testsuite", {"name": _xml_safe(file), **counts})
        for result in listed:
            _add_testcase(suite, result, seconds_each)
    ET.indent(root)
    body = ET.tostring(root, encoding="unicode", xml_declaration=False)
    return f'<?xml version="1.0" encoding="UTF-8"?>\n{body}\n'


def _junit_totals(results: Sequence[AssertionResult], each: float) -> dict[str, str]:
    """Return the tests, failures, errors and time attributes of a JUnit element.

    `each` is the time of one assertion, in seconds.
    """
    verdicts = [result.verdict for result in results if result.fails]
    return {
        "tests": str(len(results)),
        "failures": str(sum(map(verdicts.count, _NOT_PASSED))),
        "errors": str(verdicts.count(AssertionVerdict.ERROR)),
        "time": f"{each * len(results):.3f}",
    }


def _add_testcase(suite: ET.Element, result: AssertionResult, seconds: float) -> None:
    assertion = result.assertion
    attributes = {
        "classname": _xml_safe(PurePath(assertion.file).stem or "assertions"),
        "name": _xml_safe(assertion.name),
        "file": _xml_safe(assertion.file),
        "line": str(assertion.line),
        "time": f"{seconds:.3f}",
    }
    case = ET.SubElement(suite, "testcase", attributes)
    if result.verdict == AssertionVerdict.PASSED:
        return
    is_error = result.verdict == AssertionVerdict.ERROR
    tag, kind = ("error", "error") if is_error else ("failure", "assertion")
    if result.warns:
        element = ET.SubElement(case, "system-out")
    else:
        element = ET.SubElement(case, tag, {"message": _xml_safe(result.said), "type": kind})
    lines = [
        f"{assertion.file}:{assertion.line}",
        f"expected:  {statement_text(assertion.statement)}",
    ]
    lines += [f"why:       {assertion.why}"] if assertion.why else []
    listed, more = result.case_lines(_MAX_LISTED_CASES)
    lines += [f"found:     {result.said}", *listed]
    lines += [f"and {counted(more, 'more case')}"] if more else []
    element.text = _xml_safe("\n".join(lines))


def _xml_safe(text: str) -> str:
    return _NOT_XML.sub("\ufffd", text)
