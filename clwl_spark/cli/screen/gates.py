"""The results of quality gates for a terminal and as HTML.

A report's *broken* gates could not be evaluated, as with invalid SQL, and its *skipped* ones lacked
an input. Its `status` is the snapshot's, and is None if something else was validated. A result's
`found` has the number of `failing` rows, the first of these `rows`, and any `error`.
"""

from collections.abc import Iterable, Iterator, Sequence
from html import escape
from itertools import chain
from typing import Final

from rich.console import Group, RenderableType
from rich.text import Text

from clwl_spark.cli.screen.output_files import html_page
from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.errors import first_names
from clwl_spark.lakehouse.counts.dispositions import describe_undelivered, format_amount
from clwl_spark.lakehouse.validate.results import (
    GateResult,
    GateVerdict,
    Severity,
    ValidationReport,
    row_text,
    sort_by_urgency,
)
from clwl_spark.lakehouse.validate.suites import Gate
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.rows import Row, group_by, without_nulls

_PAGE_ROWS: Final = 100
_STYLE: Final = """
:root { color-scheme: light dark; --ink: #1c2430; --dim: #5b6675; --page: #f5f6f8; --card: #fff;
  --line: #dde1e7; --no: #b3261e; --warn: #8a5a00; --yes: #1b6e3c; --odd: #5b3fa0; }
@media (prefers-color-scheme: dark) { :root { --ink: #e6e9ee; --dim: #9aa5b4; --page: #14181e;
  --card: #1d232b; --line: #343c47; --no: #ff8a80; --warn: #ffc766; --yes: #7bd69b;
  --odd: #c3aeff; } }
* { box-sizing: border-box; }
body { margin: 0; background: var(--page); color: var(--ink);
  font: 16px/1.5 system-ui, -apple-system, "Segoe UI", Roboto, sans-serif; }
main { max-width: 62rem; margin: 0 auto; padding: 1.5rem 1rem 4rem; }
h1 { font-size: 1.5rem; margin: 0 0 .25rem; overflow-wrap: anywhere; }
h2 { font-size: 1.1rem; margin: 2rem 0 .75rem; }
h3 { font-size: 1rem; margin: 0; display: inline; }
p { margin: .35rem 0; }
.dim { color: var(--dim); }
.verdict { font-weight: 650; }
.no { color: var(--no); } .warn { color: var(--warn); } .yes { color: var(--yes); }
.odd { color: var(--odd); }
.figures { display: grid; gap: .75rem; margin: 1rem 0;
  grid-template-columns: repeat(auto-fit, minmax(8rem, 1fr)); }
.figures div, article { background: var(--card); border: 1px solid var(--line);
  border-radius: .5rem; padding: .75rem 1rem; }
.figures b { display: block; font-size: 1.5rem; line-height: 1.2; }
article { margin: 0 0 .75rem; border-left-width: .3rem; }
article.no { border-left-color: var(--no); } article.warn { border-left-color: var(--warn); }
article.odd { border-left-color: var(--odd); }
article.no, article.warn, article.odd { color: var(--ink); }
code, td { font-family: ui-monospace, SFMono-Regular, Menlo, Consolas, monospace;
  font-size: .85rem; }
code { overflow-wrap: anywhere; }
td { white-space: nowrap; } td:last-child { white-space: normal; min-width: 12rem; }
dl { margin: .5rem 0 0; display: grid; grid-template-columns: 5.5rem 1fr; gap: .25rem .75rem; }
dt { color: var(--dim); } dd { margin: 0; }
details { margin-top: .6rem; } summary { cursor: pointer; }
summary:focus-visible { outline: 2px solid var(--odd); outline-offset: 2px; }
.wide { overflow-x: auto; }
table { border-collapse: collapse; width: 100%; margin-top: .5rem; }
th, td { text-align: left; vertical-align: top; padding: .3rem .6rem .3rem 0;
  border-top: 1px solid var(--line); min-width: 5rem; }
th { font-size: .85rem; font-weight: 600; color: var(--dim); }
@media (max-width: 34rem) { dl { grid-template-columns: 1fr; gap: 0; }
  dd { margin-bottom: .4rem; } thead { display: none; } tbody, tr, td { display: block; }
  tr { border-top: 1px solid var(--line); padding: .35rem 0; } td:empty { display: none; }
  td, td:last-child { border: 0; padding: .1rem 0; white-space: normal; overflow-wrap: anywhere; }
  td[data-name] { display: grid; grid-template-columns: 5.5rem 1fr; gap: .5rem; }
  td[data-name]:empty { display: none; }
  td[data-name]::before { content: attr(data-name); color: var(--dim); } }
@media print { details > * { display: block; } }
"""


def gates_page(report: ValidationReport) -> str:
    not_passed = _not_passed(report)
    body = [
        f"<h1>{escape(_subject(report))}</h1>",
        f'<p class="verdict {_report_css_class(report)}">{escape(gates_summary(report))}</p>',
        *(f"<p>{escape(line)}</p>" for line in (*_traffic_lines(report), *report.notes)),
        (
            f'<p class="dim">Checked {report.judged_at:%Y-%m-%d %H:%M:%S} UTC in '
            f"{report.seconds:.1f} s; validation <code>{report.validation_id}</code></p>"
        ),
        _counts_html(report),
    ]
    if not_passed:
        body += ["<h2>Needs attention</h2>", *map(_gate_article, not_passed)]
    passed = [
        f"<tr><td>{escape(result.gate)}</td><td>{escape(result.title)}</td></tr>"
        for result in report.having(GateVerdict.PASSED)
    ]
    body.append(
        f"<h2>Passed</h2><details><summary>{counted(len(passed), 'gate')}</summary>"
        f'<div class="wide"><table><tbody>{"".join(passed)}</tbody></table></div></details>'
    )
    return html_page(f"{escape(_subject(report))}: gates", _STYLE, "".join(body))


def gates_summary(report: ValidationReport) -> str:
    """Return one line with the snapshot's status and the numbers of gates that did not pass."""
    errors, warnings, unevaluated = _count_not_passed(report)
    total = len(report.results) + len(report.skipped)
    unproven = _count_unproven(report)
    counts = f"{counted(total, 'gate')}, {errors} failed, {warnings} with warnings"
    if unproven:
        counts += f", {unproven} not proven"
    if unevaluated:
        counts += f", {unevaluated} not evaluated"
    if report.status is None:
        return counts
    # Say which snapshot routing uses after a failure. `report.used` is the one that replaces a
    # quarantined snapshot. A gate can also be set to fail without a quarantine.
    consequence = ""
    if report.quarantines:
        consequence = (
            f"; routing continues with '{report.used}'"
            if report.used
            else "; there is no earlier valid snapshot to use"
        )
    elif report.failed and report.status == SnapshotStatus.VALID:
        consequence = "; routing still uses it (quarantine: false)"
    return f"{report.status}: {counts}{consequence}"


def _count_not_passed(report: ValidationReport) -> tuple[int, int, int]:
    return (
        len(report.having(GateVerdict.FAILED, Severity.ERROR)) - _count_unproven(report),
        len(report.having(GateVerdict.FAILED, Severity.WARN)),
        len(report.broken) + len(report.skipped),
    )


def _count_unproven(report: ValidationReport) -> int:
    failures = report.having(GateVerdict.FAILED, Severity.ERROR)
    return sum(result.found.is_unproven for result in failures)


def _subject(report: ValidationReport) -> str:
    return f"Snapshot {report.subject}" if report.status else report.subject


def _report_css_class(report: ValidationReport) -> str:
    if report.failed:
        return "no"
    return "odd" if report.broken else "yes"


def _counts_html(report: ValidationReport) -> str:
    errors, warnings, unevaluated = _count_not_passed(report)
    unproven = _count_unproven(report)
    counts = (
        ("failed", errors, "no"),
        *([("not proven", unproven, "odd")] if unproven else []),
        ("warnings", warnings, "warn"),
        ("not evaluated", unevaluated, "odd"),
        ("passed", len(report.having(GateVerdict.PASSED)), "yes"),
    )
    cells = (
        f'<div><b class="{tone if count else "dim"}">{count:,}</b>{name}</div>'
        for name, count, tone in counts
    )
    return f'<div class="figures">{"".join(cells)}</div>'


def _gate_article(result: GateResult) -> str:
    details = {
        "Gate": f"<code>{escape(result.gate)}</code> in suite {escape(result.suite)}",
        "Why": escape(result.why),
        "Remedy": escape(result.remedy),
        "Error": escape(result.found.error),
    }
    entries = "".join(f"<dt>{name}</dt><dd>{html}</dd>" for name, html in details.items() if html)
    tone, label = gate_style(result)
    return (
        f'<article class="{tone}"><span class="verdict {tone}">{label}</span> '
        f"<h3>{escape(result.title)}</h3><dl>{entries}</dl>{_failing_rows_html(result)}</article>"
    )


def gate_style(result: GateResult) -> tuple[str, str]:
    """Return the CSS class and the label, such as FAILED, for a gate's result."""
    if result.verdict == GateVerdict.ERROR:
        return "odd", "NOT EVALUATED"
    if result.verdict == GateVerdict.PASSED:
        return "yes", "PASSED"
    if result.severity == Severity.WARN:
        return "warn", "WARNING"
    return ("odd", "NOT PROVEN") if result.found.is_unproven else ("no", "FAILED")


def _failing_rows_html(result: GateResult) -> str:
    rows = result.found.rows[:_PAGE_ROWS]
    if not rows:
        return ""
    # The column `detail` goes last, because only the last column wraps.
    names = sorted(dict.fromkeys(chain(*rows)), key=lambda name: name == "detail")
    heads = "".join(f"<th>{escape(name)}</th>" for name in names)
    more = result.found.failing - len(rows)
    beyond = f'<p class="dim">and {more:,} more</p>' if more > 0 else ""
    opened = " open" if len(rows) <= 5 else ""  # noqa: PLR2004
    return (
        f"<details{opened}><summary>{result.found.failing:,} failing</summary>"
        f'<div class="wide"><table><thead><tr>{heads}</tr></thead><tbody>'
        f"{''.join(_row_html(names, row) for row in rows)}</tbody></table></div>{beyond}</details>"
    )


def _row_html(names: Sequence[str], row: Row) -> str:
    """Return an HTML table row whose cells carry their column names, for narrow screens."""
    values = without_nulls(row)
    cells = (f'<td data-name="{escape(x)}">{escape(str(values.get(x, "")))}</td>' for x in names)
    return f"<tr>{''.join(cells)}</tr>"


_TERMINAL_ROWS: Final = 10
_BRIEF_ROWS: Final = 3
_MAX_CAUSES: Final = 3
_STYLES: Final = {"no": "bold red", "warn": "yellow", "odd": "magenta", "yes": "green"}


def gates_table(report: ValidationReport) -> RenderableType:
    rows = [
        (_verdict_label(result), result.gate, f"{result.found.failing:,}", result.title)
        for result in _not_passed(report)
    ]
    table = Listing(("verdict", "gate", "failing rows", "requirement"), rows, ("failing rows",))
    causes = [
        Text(f"{number}. {cause.summary}")
        for number, cause in enumerate(report.causes[:_MAX_CAUSES], 1)
    ]
    if causes:
        title = f"\nCauses, {len(causes)} of {len(report.causes):,} (clwl diagnose has the fixes)"
        causes.insert(0, Text(title, "bold"))
    return Group(_headline(report), table, *causes, *_notes(report))


def explain_failed_gates(report: ValidationReport, *, brief: bool = False) -> list[RenderableType]:
    """Render each quality gate that did not pass, with its failing rows and its fix.

    With `brief`, a warning has fewer rows, and no reason.
    """
    parts: list[RenderableType] = [_headline(report)]
    if report.causes:
        names = ", ".join(cause.name for cause in report.causes[:_MAX_CAUSES])
        parts.append(
            f"clwl diagnose explains {counted(len(report.causes), 'cause')} that can stop or "
            f"divert messages, starting with {names}."
        )
    not_passed = _not_passed(report)
    if not_passed:
        parts += ["", *_explain_gates(not_passed, brief=brief)]
    if brief and not_passed:
        parts.append(Text("\nclwl lint --rules explains why each rule matters.", "dim"))
    # These are the reports on further snapshots that were checked at the same time.
    # A fault lasts for many snapshots of an hourly status, so each gate is explained only once.
    explained = {(result.gate, result.verdict) for result in not_passed}
    for other in report.others:
        new = [each for each in _not_passed(other) if (each.gate, each.verdict) not in explained]
        if new and (other.failed or other.broken):
            parts += ["", _headline(other)]
            parts += _explain_gates(new, brief=False)
            explained.update((result.gate, result.verdict) for result in new)
    return [*parts, *_notes(report)]


def rule_list(rules: Iterable[Gate]) -> RenderableType:
    lines: list[RenderableType] = []
    for rule in rules:
        words = rule.words
        lines += [
            Text.assemble((words.id, "bold"), f": {words.title}"),
            *_labelled_lines(Why=words.why, Fix=words.remedy),
        ]
    return Group(*lines)


def _headline(report: ValidationReport) -> Text:
    summary = Text(f"{report.subject}: {gates_summary(report)}", "bold")
    return Text("\n").join([summary, *map(Text, _traffic_lines(report))])


def _traffic_lines(report: ValidationReport) -> Iterator[str]:
    if report.period:
        yield report.period.text
    arrivals = report.arrivals
    # There is nothing to say about arrivals if the end of every message is unknown.
    if arrivals and report.doubts and not (arrivals.not_arrived or arrivals.unknown):
        messages = format_amount(arrivals.messages)
        yield f"The simulation delivers {messages} of {messages} messages, but that is not proven."
    elif arrivals and arrivals.messages > arrivals.unknown:
        prediction = (
            "are not expected to arrive" if arrivals.is_expected else "are predicted not to arrive"
        )
        not_arrived = (
            f"{format_amount(arrivals.not_arrived)} of {format_amount(arrivals.messages)} messages"
        )
        unknown = f" It is unknown where {format_amount(arrivals.unknown)} others end."
        if arrivals.waiting:
            breakdown = describe_undelivered(
                arrivals.waiting, arrivals.not_arrived - arrivals.waiting
            )
            prediction += f" so far: {breakdown}"
        if arrivals.arrived_late:
            prediction += f". {format_amount(arrivals.arrived_late)} arrive late"
        yield f"{not_arrived} {prediction}.{unknown if arrivals.unknown else ''}"


def _notes(report: ValidationReport) -> Iterator[Text]:
    yield from (Text(note, _STYLES["warn"]) for note in report.notes)
    for summary, others in group_by(report.others, gates_summary).items():
        yield Text(f"Also checked {first_names([other.subject for other in others])}: {summary}")


def _not_passed(report: ValidationReport) -> list[GateResult]:
    return [
        result for result in sort_by_urgency(report.results) if result.verdict != GateVerdict.PASSED
    ]


def _verdict_label(result: GateResult) -> Text:
    tone, label = gate_style(result)
    return Text(label, _STYLES[tone])


def _labelled_lines(**facts: str | None) -> Iterator[Text]:
    return (Text.assemble((f"  {label}: ", "dim"), text) for label, text in facts.items() if text)


def _explain_gates(results: Iterable[GateResult], *, brief: bool) -> Iterator[Text]:
    for result in results:
        most, where, why = _TERMINAL_ROWS, "the gate_failures table", result.why
        if brief and result.severity != Severity.ERROR:
            most, where, why = _BRIEF_ROWS, "--json or --html", ""
        rows = result.found.rows[:most]
        yield Text.assemble(_verdict_label(result), (f" {result.gate}", "bold"))
        yield from _labelled_lines(Expected=result.title)
        yield from (Text(f"  - {row_text(row)}") for row in rows)
        more = result.found.failing - len(rows)
        if more > 0:
            yield Text(f"  and {more:,} more (see {where})", "dim")
        yield from _labelled_lines(Why=why, Fix=result.remedy, Error=result.found.error)
