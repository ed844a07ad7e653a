"""Reports for a terminal."""

from collections.abc import Iterable, Iterator
from typing import Final

from rich.console import Group, RenderableType
from rich.text import Text

from clwl_spark.checks.quality.results import (
    GateResult,
    Row,
    Severity,
    ValidationReport,
    Verdict,
    ordered,
)
from clwl_spark.checks.quality.suites import Rule
from clwl_spark.present.gates_page import sentence, tone_of
from clwl_spark.present.listing import Listing, counted

SHOWN_ROWS: Final = 10
_BRIEF_ROWS: Final = 3
_SHOWN_CAUSES: Final = 3
_STYLES: Final = {"no": "bold red", "warn": "yellow", "odd": "magenta", "yes": "green"}


def report_table(report: ValidationReport) -> RenderableType:
    """Render the verdict, a line for each gate that needs attention, and the largest causes."""
    rows = [(_label(x), x.gate, f"{x.found.failing:,}", x.title) for x in _not_passed(report)]
    table = Listing(("verdict", "gate", "failing rows", "requirement"), rows, ("failing rows",))
    causes = [Text(f"{n}. {x.summary}") for n, x in enumerate(report.causes[:_SHOWN_CAUSES], 1)]
    if causes:
        title = f"\nCauses, {len(causes)} of {len(report.causes):,} (clwl diagnose has the fixes)"
        causes.insert(0, Text(title, "bold"))
    return Group(_headline(report), table, *causes, *_notes(report))


def explained(report: ValidationReport, *, brief: bool = False) -> list[RenderableType]:
    """Render the verdict, and each gate that needs attention with its failing rows and its fix.

    With `brief`, a warning has fewer rows, and no reason.
    """
    parts: list[RenderableType] = [_headline(report)]
    if report.causes:
        names = ", ".join(x.name for x in report.causes[:_SHOWN_CAUSES])
        parts.append(
            f"clwl diagnose explains {counted(len(report.causes), 'cause')} that can stop or "
            f"divert messages, starting with {names}."
        )
    if gates := [y for x in _not_passed(report) for y in _explained(x, brief=brief)]:
        parts += ["", *gates]
    if brief and gates:
        parts.append(Text("\nclwl lint --rules explains why each rule matters.", "dim"))
    for other in (x for x in report.others if x.failed or x.broken):
        parts += ["", *explained(other)]
    return [*parts, *_notes(report)]


def rule_list(rules: Iterable[Rule]) -> RenderableType:
    """List the rules, each with its reason and its fix."""
    lines: list[RenderableType] = []
    for x in (rule.words for rule in rules):
        lines += [Text.assemble((x.id, "bold"), f": {x.title}"), *_facts(Why=x.why, Fix=x.remedy)]
    return Group(*lines)


def _headline(report: ValidationReport) -> Text:
    return Text(f"{report.subject}: {sentence(report)}", "bold")


def _notes(report: ValidationReport) -> Iterator[Text]:
    yield from (Text(x, _STYLES["warn"]) for x in report.notes)
    yield from (Text(f"Also checked {x.subject}: {sentence(x)}") for x in report.others)


def _not_passed(report: ValidationReport) -> list[GateResult]:
    return [x for x in ordered(report.results) if x.verdict != Verdict.PASSED]


def _label(result: GateResult) -> Text:
    tone, label = tone_of(result)
    return Text(label, _STYLES[tone])


def _facts(**facts: str | None) -> Iterator[Text]:
    return (Text.assemble((f"  {x}: ", "dim"), y) for x, y in facts.items() if y)


def _explained(result: GateResult, *, brief: bool) -> Iterator[Text]:
    brief = brief and result.severity != Severity.ERROR
    rows = result.found.rows[: _BRIEF_ROWS if brief else SHOWN_ROWS]
    yield Text.assemble(_label(result), (f" {result.gate}", "bold"))
    yield from _facts(Expected=result.title)
    yield from (Text(f"  - {_line(row)}") for row in rows)
    if (more := result.found.failing - len(rows)) > 0:
        where = "--json or --html" if brief else "the gate_failures table"
        yield Text(f"  and {more:,} more (see {where})", "dim")
    yield from _facts(
        Why=None if brief else result.why, Fix=result.remedy, Error=result.found.error
    )


def _line(row: Row) -> str:
    """A failing row: where, then what."""
    place = ", ".join(
        f"{name} {value}" for name, value in row.items() if name != "detail" and value is not None
    )
    detail = row.get("detail")
    return f"{place}: {detail}" if place and detail else place or str(detail)
