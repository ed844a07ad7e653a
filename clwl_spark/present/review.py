"""A review for a terminal, as Markdown for a pull request, and as JUnit XML."""

import re
import shlex
import textwrap
from collections.abc import Iterator, Sequence
from typing import Final
from xml.etree import ElementTree as ET

from rich.text import Text

from clwl_spark.checks.findings import Cause, Finding
from clwl_spark.checks.review.acceptance import ACCEPT_FILE, opened_name
from clwl_spark.checks.review.result import Kind, Review
from clwl_spark.paths.planned_put import listed
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.present.printable import printable
from clwl_spark.present.text.verdicts import verdict_lines

LIMIT: Final = 3
"""Findings that each section describes in full by default."""

_HEADINGS: Final[dict[str, str]] = {
    Kind.STOPPED: "Messages that stop arriving",
    Kind.DIVERTED: "Messages that end on a different queue",
    Kind.CHANNEL: "Channels that may not start",
    Kind.UNCONFIRMED: "Flows that cannot be followed",
    Kind.UNREADABLE: "Changed lines that could not be read",
    Kind.NO_READER: "Queues that nothing reads",
    Kind.SHIFTED: "Shares that shift",
    Kind.SINGLE_POINT: "New single points of failure",
    Kind.ASSERTION: "Assertions",
    Kind.REPAIRED: "Flows that are repaired",
    Kind.REJECTED: "Commands that MQ would reject",
    Kind.RESET: "Attributes that are silently reset",
    Kind.ORDER: "Steps after which messages fail",
    Kind.NOT_CHECKED: "Changes that could not be checked",
    Kind.GATE: "Quality gates that fail",
}
_SCREEN: Final = 30
"""A report with more lines describes only its first finding in full."""
_BRIEF_PER_FULL: Final = 4
_LONGEST_SECTION: Final = 3_800
"""Characters. With every section at this length, a comment is within GitHub's limit of 65,536."""


def review_lines(review: Review, limit: int = LIMIT) -> Iterator[Text]:
    """Yield the report for a terminal."""
    yield from verdict_lines(review.assessment)
    sections = [*_sections(review, limit)]
    is_crowded = limit <= LIMIT < len(review.concerns)
    if is_crowded := is_crowded and sum(len(x) + 2 for _, x in sections) > _SCREEN:
        sections = [*_sections(review, limit, is_crowded=True)]
    for at, (heading, lines) in enumerate(sections):
        yield Text(heading if is_crowded and at else f"\n{heading}", style="bold")
        yield from (Text(f"  {printable(x)}") for x in lines)
    hint = f" For details, add --limit {len(review.concerns)}." if is_crowded else ""
    yield Text(f"\n{_totals(review)}{hint}", style="dim")


def review_markdown(review: Review, limit: int = LIMIT) -> str:
    """Return a pull request comment. Names are inside code, where no markup or mention works."""
    assessment = review.assessment
    summary = printable(assessment.summary)[:_LONGEST_SECTION]
    ticks = _fence(summary, 1)
    parts = [f"### MQ change review: {assessment.verdict.upper()}", f"{ticks} {summary} {ticks}"]
    for heading, lines in _sections(review, limit):
        text = "\n".join(map(printable, lines))
        text = f"{text[:_LONGEST_SECTION]} ..." if text[_LONGEST_SECTION:] else text
        parts += [f"#### {heading}", f"{_fence(text, 3)}text\n{text}\n{_fence(text, 3)}"]
    return "\n\n".join([*parts, _totals(review)]) + "\n"


def review_junit(review: Review) -> str:
    """Return one test case for the verdict, and one for each finding."""
    assessment = review.assessment
    suite = ET.Element("testsuite", name="clwl review")
    _add_case(
        suite,
        review,
        assessment.verdict,
        ("verdict", "the change is safe"),
        [assessment.summary, *review.notes],
    )
    for x in review.concerns:
        case = _add_case(
            suite,
            review,
            x.verdict,
            (str(x.kind), x.summary),
            [*_details(x, len(x.causes) + len(x.safe_order))],
        )
        if x.causes and x.causes[0].line:
            case.attrib |= {"file": _for_xml(x.causes[0].file), "line": str(x.causes[0].line)}
    counts = {
        "tests": "testcase",
        "failures": "*/failure",
        "errors": "*/error",
        "skipped": "*/skipped",
    }
    suite.attrib |= {name: str(len(suite.findall(path))) for name, path in counts.items()}
    root = ET.Element("testsuites", suite.attrib)
    root.append(suite)
    ET.indent(root)
    return f'<?xml version="1.0" encoding="UTF-8"?>\n{ET.tostring(root, encoding="unicode")}\n'


def refusal_markdown(problem: str, notes: Sequence[str]) -> str:
    """Return the comment for a review that could not run. `notes` are files to save."""
    problem = printable(problem)[:_LONGEST_SECTION]
    texts = [
        (
            "text",
            "\n".join(textwrap.wrap(problem, 100, break_long_words=False, break_on_hyphens=False)),
        )
    ]
    texts += (("yaml", printable(x, "\n")) for x in notes)
    blocks = (f"{_fence(x, 3)}{kind}\n{x}\n{_fence(x, 3)}" for kind, x in texts)
    return "\n\n".join(["### MQ change review: NOT REVIEWED", *blocks]) + "\n"


def refusal_junit(problem: str, notes: Sequence[str]) -> str:
    """Return one test case with an error, for a review that could not run."""
    counts = {"name": "clwl review", "tests": "1", "failures": "0", "errors": "1", "skipped": "0"}
    root = ET.Element("testsuites", counts)
    suite = ET.SubElement(root, "testsuite", counts)
    case = ET.SubElement(suite, "testcase", classname="review.verdict", name="the change is safe")
    error = ET.SubElement(case, "error", message=_for_xml(problem))
    error.text = "\n".join(map(_for_xml, "\n\n".join([problem, *notes]).split("\n")))
    ET.indent(root)
    return f'<?xml version="1.0" encoding="UTF-8"?>\n{ET.tostring(root, encoding="unicode")}\n'


def _add_case(
    suite: ET.Element,
    review: Review,
    verdict: Verdict,
    names: tuple[str, str],
    lines: Sequence[str],
) -> ET.Element:
    case = ET.SubElement(suite, "testcase", classname=f"review.{names[0]}", name=_for_xml(names[1]))
    if verdict == Verdict.OK:
        body = ET.SubElement(case, "system-out")
    else:
        tag = "failure" if review.fails(verdict) else "skipped"
        body = ET.SubElement(case, tag, message=_for_xml(f"{verdict}: {lines[0]}"))
    body.text = "\n".join(map(_for_xml, lines))
    return case


def _for_xml(text: str) -> str:
    return re.sub("[\ufffe\uffff]", "\ufffd", printable(text))


def _fence(text: str, shortest: int) -> str:
    return "`" * max([shortest, *(len(x) + 1 for x in re.findall("`+", text))])


def _sections(
    review: Review, limit: int, *, is_crowded: bool = False
) -> Iterator[tuple[str, list[str]]]:
    named: set[Cause] = set()
    sections: dict[str, list[str]] = {}
    groups: dict[str, list[Finding]] = {}
    for x in sorted(review.concerns, key=lambda x: x.verdict == Verdict.OK):
        groups.setdefault("Accepted" if x.accepted else _HEADINGS[x.kind], []).append(x)
    for heading, concerns in groups.items():
        if is_crowded:
            opening = [] if sections else [*_details(concerns.pop(0), limit)]
            briefs = _one_line_each(concerns, named)
            sections[heading] = [*opening, *_first(briefs, limit * _BRIEF_PER_FULL)]
            continue
        # Leave most of the screen to the findings that fail the review.
        is_aside = review.failed and concerns[0].verdict == Verdict.OK
        full = max(limit // LIMIT, 1) if is_aside else limit
        brief = [" and ".join(_cause_lines(x.causes)[:2]) or x.summary for x in concerns[full:]]
        sections[heading] = [
            *(line for x in concerns[:full] for line in _details(x, limit)),
            *_first([f"also {x}" for x in brief], full * _BRIEF_PER_FULL),
        ]
    sections["Notes"] = [*review.notes]
    if undo := review.back_out:
        state = (
            "Running them restores the definitions."
            if undo.verified
            else "They do NOT restore everything."
        )
        head = f"Scripts for {listed(undo.scripts)}. {state}" if undo.scripts else "No script."
        sections["Back-out"] = [head, *_first(undo.limits, limit * _BRIEF_PER_FULL)]
    failing = (x for x in review.concerns if review.fails(x.verdict))
    names = dict.fromkeys(name for x in failing for name in x.accept)
    if names:
        options = shlex.join(word for x in [*names][:limit] for word in ("--accept", x))
        more = f" and so on for {len(names):,} names" if len(names) > limit else ""
        advice = f"Add {options}{more}, or list each name in {ACCEPT_FILE}."
        sections["If this is intended"] = [advice]
    yield from sections.items()


def _one_line_each(concerns: Sequence[Finding], named: set[Cause]) -> list[str]:
    """Name each finding by a command that is not in `named` yet, and add its commands to that."""
    lines, repeats = [], []
    for x in concerns:
        new = [y for y in x.causes if y not in named]
        named.update(new)
        if x.causes and not new and x.verdict == Verdict.OK:
            repeats.append(x.summary)
        elif x.flows and x.causes:
            first, *others = _cause_lines(new or x.causes)
            more = f" and {len(others):,} more" if others else ""
            count = f"{len(x.flows):,} flow{'s' if len(x.flows) > 1 else ''}"
            lines.append(f"{first.partition(', was ')[0]}{more} ({count})")
        else:
            lines.append(": ".join([*(y.location for y in x.causes[:1] if y.file), x.summary]))
    more = f" (and {len(repeats) - 1:,} more)" if repeats[1:] else ""
    return [*lines, *(x + more for x in repeats[:1])]


def _details(concern: Finding, limit: int) -> Iterator[str]:
    yield concern.summary
    yield from (f"  {x}" for x in _first(_cause_lines(concern.causes), limit))
    if concern.verdict != Verdict.OK and concern.flows:
        names, sizes = listed(opened_name(x.put) for x in concern.flows), ", ".join(concern.sizes)
        yield f"  affects: puts on {listed(concern.senders)} to {names} ({sizes})"
        if concern.path[1:]:
            yield f"  path: {' > '.join(concern.path)}"
    if concern.fix and not concern.accepted:
        yield f"  fix: {concern.fix}"
    if concern.safe_order and concern.verdict != Verdict.OK:
        steps = [f"{n}. {_cause_line(x)}" for n, x in enumerate(concern.safe_order, 1)]
        yield from (f"    {x}" for x in _first(steps, limit * _BRIEF_PER_FULL))


def _cause_lines(causes: Sequence[Cause]) -> list[str]:
    qmgrs: dict[Cause, list[str]] = {}
    for x in causes:
        qmgrs.setdefault(x.origin, []).append(x.qmgr)
    return [_cause_line(x._replace(qmgr=listed(names))) for x, names in qmgrs.items()]


def _cause_line(cause: Cause) -> str:
    qmgr = "" if cause.qmgr in cause.file else f"on {cause.qmgr}"
    return f"{' '.join(filter(None, (cause.location, qmgr)))}: {cause.command}"


def _first(lines: Sequence[str], limit: int) -> list[str]:
    more = [f"and {len(lines) - limit:,} more; use --limit or --json to see them"]
    return [*lines[:limit], *more] if len(lines) > limit + 1 else [*lines]


def _totals(review: Review) -> str:
    changed = sum(x.is_changed for x in review.flows)
    among = "" if review.is_exhaustive else " in those flows"
    return (
        f"Objects changed: {len(review.changes):,}. Flows changed: {changed:,} of "
        f"{len(review.flows):,} compared. Earlier problems{among}, which do not count: "
        f"{review.old_problems:,}."
    )
