"""The results of `assert` for a terminal."""

from typing import Final

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.mq.text.plurals import counted
from clwl_spark.tools.assertions.model import statement_text
from clwl_spark.tools.assertions.results import AssertionReport, AssertionResult, AssertionVerdict

_MAX_CASES: Final = 10
_STYLES: Final = {
    AssertionVerdict.PASSED: "green",
    AssertionVerdict.FAILED: "bold red",
    AssertionVerdict.UNKNOWN: "bold yellow",
    AssertionVerdict.ERROR: "magenta",
}


def assertions_headline(report: AssertionReport) -> str:
    """Return a sentence on how many assertions passed, and how the others ended."""
    passed = len(report.having(AssertionVerdict.PASSED))
    clauses = [f"{passed:,} of {counted(len(report.results), 'assertion')} passed"]
    for verdict, label in (
        (AssertionVerdict.FAILED, "failed"),
        (AssertionVerdict.UNKNOWN, "unknown"),
        (AssertionVerdict.ERROR, "not evaluated"),
    ):
        results = report.having(verdict)
        if results:
            clauses.append(f"{len(results)} {label}")
    if report.warnings:
        clauses.append(counted(len(report.warnings), "warning"))
    return ", ".join(clauses)


def assertions_table(report: AssertionReport) -> Listing:
    rows = [(_label(result), _assertion_text(result), result.said) for result in report.results]
    return Listing(("verdict", "assertion", "found"), rows, title=assertions_headline(report))


def explain_failed_assertions(report: AssertionReport) -> list[RenderableType]:
    """Render each assertion that did not pass, with its location, its reason and failing cases."""
    parts: list[RenderableType] = []
    for result in report.results:
        if result.verdict == AssertionVerdict.PASSED:
            continue
        assertion = result.assertion
        location = f" {assertion.file}:{assertion.line}: "
        parts.append(Text.assemble("\n", _label(result), location, (assertion.name, "bold")))
        if assertion.why:
            parts.append(Text(f"  Why: {assertion.why}"))
        listed, more = result.case_lines(_MAX_CASES)
        parts += [Text(f"  {line}") for line in listed]
        if more:
            parts.append(
                Text(f"  and {counted(more, 'more case')} (use --json to list all)", "dim")
            )
        fact = assertion.statement.fact
        if fact.kind == "load" and result.verdict == AssertionVerdict.FAILED:
            queue = fact.queue if fact.queue and "*" not in fact.queue else "QUEUE"
            parts.append(Text(f"  {advice_for(queue)}"))
    return parts


def advice_for(queue: str) -> str:
    return f"Run `clwl advise --object {queue}` to find weights that keep the limit."


def _label(result: AssertionResult) -> Text:
    if result.warns:
        return Text("WARNING", "yellow")
    return Text(result.verdict.value, _STYLES[result.verdict])


def _assertion_text(result: AssertionResult) -> str:
    statement = statement_text(result.assertion.statement)
    name = result.assertion.name
    return statement if name == statement else f"{name}\n{statement}"
