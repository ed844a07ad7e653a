"""Results for a terminal."""

from typing import Final

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.analyses.assertions.model import statement_words
from clwl_spark.analyses.assertions.results import AssertionReport, AssertionVerdict, Result
from clwl_spark.render.terminal import Listing

_SHOWN_CASES: Final = 10
_STYLES: Final = {
    AssertionVerdict.PASSED: "green",
    AssertionVerdict.FAILED: "bold red",
    AssertionVerdict.ERROR: "magenta",
}


def headline(report: AssertionReport) -> str:
    """One sentence: how many hold."""
    clauses = [
        f"{len(report.having(AssertionVerdict.PASSED))} of {len(report.results)} assertions passed"
    ]
    counts = ((AssertionVerdict.FAILED, "failed"), (AssertionVerdict.ERROR, "not evaluated"))
    clauses += [f"{len(results)} {what}" for x, what in counts if (results := report.having(x))]
    return ", ".join(clauses)


def report_table(report: AssertionReport) -> Listing:
    """A line per assertion: whether it holds, what it says, what was found."""
    rows = [
        (Text(x.verdict.value, _STYLES[x.verdict]), _result_text(x), x.said) for x in report.results
    ]
    return Listing(("verdict", "assertion", "found"), rows, title=headline(report))


def explained(report: AssertionReport) -> list[RenderableType]:
    """Each assertion that does not hold: where it is written, why it must, and the cases."""
    bad = [x for x in report.results if x.verdict != AssertionVerdict.PASSED]
    return [part for result in bad for part in _explained(result)]


def _result_text(result: Result) -> str:
    """The assertion, with its name if it was given one."""
    words = statement_words(result.assertion.statement)
    name = result.assertion.name
    return words if name == words else f"{name}\n{words}"


def _explained(result: Result) -> list[RenderableType]:
    assertion = result.assertion
    place = f" {assertion.file}:{assertion.line}: "
    style = _STYLES[result.verdict]
    head = Text.assemble("\n", (result.verdict.value, style), place, (assertion.name, "bold"))
    parts: list[RenderableType] = [head]
    parts += [Text(f"  Why: {assertion.why}")] if assertion.why else []
    shown = result.failing[:_SHOWN_CASES] if result.cases > 1 else ()
    parts += [Text(f"  - {x.case}: {x.found}") for x in shown]
    more = len(result.failing) - len(shown)
    parts += (
        [Text(f"  and {more:,} more cases (use --json to list all)", "dim")]
        if shown and more
        else []
    )
    return parts
