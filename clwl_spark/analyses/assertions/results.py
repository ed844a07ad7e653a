"""The results of assertions, as JSON and JUnit XML."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from itertools import groupby
from pathlib import PurePath
from typing import Any, Final
from xml.etree import ElementTree as ET

from clwl_spark.analyses.assertions.model import Assertion, statement_words
from clwl_spark.tables.timestamps import moment_text

# MERGED results:
# What came of assertions.


class AssertionVerdict(StrEnum):
    """Whether an assertion holds; ERROR = nobody can say."""

    PASSED = "PASSED"
    FAILED = "FAILED"
    ERROR = "ERROR"


@dataclass(frozen=True, slots=True)
class CaseResult:
    """What was found in one case.

    Attributes:
        case: what is down, in words.
        found: the figure, in words.
    """

    case: str
    found: str


@dataclass(frozen=True, slots=True)
class Result:
    """What came of one assertion.

    Attributes:
        assertion: it.
        verdict: whether it holds.
        cases: how many cases were tried; more than one only for a sweep.
        worst: the case that is furthest from what must hold, or nearest to breaking it; None where
            nobody can say.
        failing: the cases in which it does not hold, the worst first.
        error: why nobody can say; blank = somebody can.
    """

    assertion: Assertion
    verdict: AssertionVerdict
    cases: int = 0
    worst: CaseResult | None = None
    failing: tuple[CaseResult, ...] = ()
    error: str = ""

    @property
    def said(self) -> str:
        """The result in one line: the error, or the figure and where."""
        if self.worst is None:
            return self.error
        if not self.assertion.statement.conditions:
            return self.worst.found
        if self.cases == 1:
            return f"{self.worst.found} when {self.worst.case}"
        cases = f"{self.cases:,} cases"
        counted = (
            f"fails in {len(self.failing):,} of {cases}" if self.failing else f"all {cases} pass"
        )
        return f"{self.worst.found} when {self.worst.case} ({counted}; this is the worst)"

    def to_json(self) -> dict[str, Any]:
        """Its part of the document; the statement's words are those that parse back to it."""
        return {
            "name": self.assertion.name,
            "assertion": statement_words(self.assertion.statement),
            "why": self.assertion.why,
            "file": self.assertion.file,
            "line": self.assertion.line,
            "verdict": self.verdict.value,
            "said": self.said,
            "cases": self.cases,
            "failing": [{"case": x.case, "found": x.found} for x in self.failing],
        }


@dataclass(frozen=True, slots=True)
class AssertionReport:
    """What came of all assertions.

    Attributes:
        results: one per assertion, in the order of the files.
        judged_at: when, UTC.
        seconds: wall-clock time of asking and judging.
    """

    results: tuple[Result, ...]
    judged_at: datetime
    seconds: float = 0.0

    def having(self, verdict: AssertionVerdict) -> list[Result]:
        """The results with that verdict."""
        return [x for x in self.results if x.verdict == verdict]

    @property
    def failed(self) -> bool:
        """Whether some assertion does not hold."""
        return bool(self.having(AssertionVerdict.FAILED))

    @property
    def broken(self) -> bool:
        """Whether of some assertion nobody can say."""
        return bool(self.having(AssertionVerdict.ERROR))

    def to_json(self) -> dict[str, Any]:
        """The document of `--json`."""
        return {
            "judged_at": moment_text(self.judged_at),
            "seconds": self.seconds,
            "assertions": len(self.results),
            "passed": len(self.having(AssertionVerdict.PASSED)),
            "failed": len(self.having(AssertionVerdict.FAILED)),
            "errors": len(self.having(AssertionVerdict.ERROR)),
            "results": [x.to_json() for x in self.results],
        }


# MERGED junit:
# Results as JUnit XML, as Jenkins, GitLab, GitHub's actions and Azure Pipelines read it.


_SHOWN_CASES: Final = 20
_NOT_XML: Final = re.compile("[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
"""Characters that XML 1.0 cannot have, not even escaped."""


def junit_xml(report: AssertionReport) -> str:
    """The report as one XML document: a suite per file, a testcase per assertion.

    Times are seconds; all questions are answered at once, so each testcase has an equal part.
    """
    each = report.seconds / len(report.results) if report.results else 0.0
    root = ET.Element("testsuites", {"name": "clwl assert", **_counts(report.results, each)})
    for file, results in groupby(report.results, key=lambda x: x.assertion.file):
        listed = list(results)
        when = report.judged_at.replace(tzinfo=None).isoformat(timespec="seconds")
        counts = {**_counts(listed, each), "skipped": "0", "timestamp": when}
        suite = ET.SubElement(root, "testsuite", {"name": _clean(file), **counts})
        for result in listed:
            _add_case(suite, result, each)
    ET.indent(root)
    return ET.tostring(root, encoding="unicode", xml_declaration=False).join(
        ('<?xml version="1.0" encoding="UTF-8"?>\n', "\n")
    )


def _counts(results: Sequence[Result], each: float) -> dict[str, str]:
    verdicts = [x.verdict for x in results]
    return {
        "tests": str(len(verdicts)),
        "failures": str(verdicts.count(AssertionVerdict.FAILED)),
        "errors": str(verdicts.count(AssertionVerdict.ERROR)),
        "time": f"{each * len(verdicts):.3f}",
    }


def _add_case(suite: ET.Element, result: Result, seconds: float) -> None:
    assertion = result.assertion
    attributes = {
        "classname": _clean(PurePath(assertion.file).stem or "assertions"),
        "name": _clean(assertion.name),
        "file": _clean(assertion.file),
        "line": str(assertion.line),
        "time": f"{seconds:.3f}",
    }
    case = ET.SubElement(suite, "testcase", attributes)
    if result.verdict == AssertionVerdict.PASSED:
        return
    is_error = result.verdict == AssertionVerdict.ERROR
    failure = {"message": _clean(result.said), "type": "error" if is_error else "assertion"}
    ET.SubElement(case, "error" if is_error else "failure", failure).text = _clean(_details(result))


def _details(result: Result) -> str:
    """What must hold, why, and what was found in which case."""
    assertion = result.assertion
    lines = [
        f"{assertion.file}:{assertion.line}",
        f"expected:  {statement_words(assertion.statement)}",
    ]
    lines += [f"why:       {assertion.why}"] if assertion.why else []
    lines += [f"found:     {result.said}"]
    shown = result.failing[:_SHOWN_CASES] if result.cases > 1 else ()
    lines += [f"- {x.case}: {x.found}" for x in shown]
    more = len(result.failing) - len(shown)
    lines += [f"and {more:,} more cases"] if shown and more else []
    return "\n".join(lines)


def _clean(text: str) -> str:
    return _NOT_XML.sub("\ufffd", text)
