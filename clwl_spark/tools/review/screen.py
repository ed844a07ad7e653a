"""A review for a terminal, as JUnit XML, and as Markdown for a pull request.

In Markdown, every word that is not plain English is inside a code span, where no markup or mention
works. `limit` is the value of --limit: how many items a section describes in full.
"""

import re
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import Final
from xml.etree import ElementTree as ET

from rich.text import Text

from clwl_spark.cli.screen.terminal import printable
from clwl_spark.cli.screen.verdicts import verdict_lines
from clwl_spark.mq.text.lists import and_more, join_names
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.acceptance import opened_name
from clwl_spark.routing.paths.findings import Cause, Finding
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import group_by
from clwl_spark.spark.filesystem.git import SourceLinks
from clwl_spark.tools.review.acceptance import ACCEPT_FILE
from clwl_spark.tools.review.result import BackOut, Review
from clwl_spark.tools.shared.mqsc.findings import Kind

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
    Kind.REFERENCE: "Objects that are missing or unusable",
    Kind.LIMIT: "Limits that messages exceed",
}
_SCREEN: Final = 30
"""A report with more lines describes only its first finding in full."""
BRIEF_PER_FULL: Final = 4
"""Findings that get one line, for each that --limit describes in full."""


def review_lines(review: Review, limit: int = LIMIT) -> Iterator[Text]:
    """Yield the review of an MQSC change for a terminal: its verdict, findings and totals."""
    yield from verdict_lines(review.assessment)
    sections = [*_terminal_sections(review, limit)]
    height = sum(len(lines) + 2 for _, lines in sections)  # with a blank line and a heading
    # A user who has raised `limit` above the default asks for more detail, so nothing is shortened.
    is_crowded = limit <= LIMIT < len(review.concerns) and height > _SCREEN
    if is_crowded:
        sections = [*_terminal_sections(review, limit, is_crowded=True)]
    for position, (heading, lines) in enumerate(sections):
        # A crowded report has a blank line only before its first heading.
        spacing = "" if is_crowded and position > 1 else "\n"
        if heading:
            yield Text(spacing + heading, style="bold")
        yield from (Text(f"  {printable(line)}") for line in lines)
    hint = f" For details, add --limit {len(review.concerns)}." if is_crowded else ""
    yield Text(f"\n{review_totals(review)}{hint}", style="dim")


def review_junit(review: Review) -> str:
    """Return a change review as JUnit XML, with a test case for the verdict and each finding."""
    assessment = review.assessment
    suite = ET.Element("testsuite", name="clwl review")
    _add_junit_case(
        suite,
        review,
        assessment.verdict,
        ("verdict", "the change is safe"),
        [assessment.summary, *review.notes],
    )
    for concern in review.concerns:
        # This limit is high enough that no line is cut.
        detail_limit = len(concern.causes) + len(concern.safe_order)
        lines = [concern.summary, *_detail_lines(concern, detail_limit, set())]
        case = _add_junit_case(
            suite, review, concern.verdict, (str(concern.kind), concern.summary), lines
        )
        if concern.causes and concern.causes[0].line:
            case.attrib |= {
                "file": _for_xml(concern.causes[0].file),
                "line": str(concern.causes[0].line),
            }
    # Each of the suite's totals is the number of elements at this path.
    counts = {
        "tests": "testcase",
        "failures": "*/failure",
        "errors": "*/error",
        "skipped": "*/skipped",
    }
    suite.attrib |= {name: str(len(suite.findall(path))) for name, path in counts.items()}
    root = ET.Element("testsuites", suite.attrib)
    root.append(suite)
    return _xml_document(root)


def refusal_junit(problem: str, notes: Sequence[str]) -> str:
    """Return JUnit XML with one test case in error, for a change review that could not run.

    `notes` are added to the error's text.
    """
    counts = {"name": "clwl review", "tests": "1", "failures": "0", "errors": "1", "skipped": "0"}
    root = ET.Element("testsuites", counts)
    suite = ET.SubElement(root, "testsuite", counts)
    case = ET.SubElement(suite, "testcase", classname="review.verdict", name="the change is safe")
    error = ET.SubElement(case, "error", message=_for_xml(problem))
    text = "\n\n".join([problem, *notes])
    error.text = "\n".join(map(_for_xml, text.split("\n")))
    return _xml_document(root)


def _xml_document(root: ET.Element) -> str:
    ET.indent(root)
    return f'<?xml version="1.0" encoding="UTF-8"?>\n{ET.tostring(root, encoding="unicode")}\n'


def _add_junit_case(
    suite: ET.Element,
    review: Review,
    verdict: Verdict,
    names: tuple[str, str],
    lines: Sequence[str],
) -> ET.Element:
    """Add a JUnit test case that passes, fails or is skipped according to the verdict.

    `names` are the suffix of its class name, and its name.
    """
    kind, name = names
    case = ET.SubElement(suite, "testcase", classname=f"review.{kind}", name=_for_xml(name))
    if verdict == Verdict.OK:
        body = ET.SubElement(case, "system-out")
    else:
        tag = "failure" if review.fails(verdict) else "skipped"
        body = ET.SubElement(case, tag, message=_for_xml(f"{verdict}: {lines[0]}"))
    body.text = "\n".join(map(_for_xml, lines))
    return case


def _for_xml(text: str) -> str:
    """Replace the characters that XML does not allow."""
    return re.sub("[\ufffe\uffff]", "\ufffd", printable(text))


def _terminal_sections(
    review: Review, limit: int, *, is_crowded: bool = False
) -> Iterator[tuple[str, list[str]]]:
    """Yield (heading, lines) for each section of a change review; the first has no heading.

    If the report `is_crowded`, all findings but the worst get only one line.
    """
    yield from _finding_sections(review, limit, is_crowded=is_crowded)
    if not review.worst:
        cited = {cause for concern in review.concerns for cause in concern.causes}
        rest = [change for change in review.changes if change not in cited]
        if rest:
            heading = "Other changes" if cited else "What changed"
            yield heading, first_lines(_cause_lines(rest), limit)
    yield "Notes", [*review.notes]
    if review.back_out:
        yield "Back-out", back_out_lines(review.back_out, limit * BRIEF_PER_FULL)
    keys = _failing_keys(review)
    if keys:
        heading = f"If this is intended, add these options, or list the keys in {ACCEPT_FILE}"
        yield heading, [" ".join(f"--accept {key}" for key in keys)]


def _finding_sections(
    review: Review, limit: int, *, is_crowded: bool
) -> Iterator[tuple[str, list[str]]]:
    """Yield (heading, lines) for a review's findings: the worst one first, then the others by kind.

    The worst one has no heading or summary, because the verdict above it states it. In the other
    sections, the first findings are described in full and the rest get one line. If the report
    `is_crowded`, all of them get one line.
    """
    worst = review.worst
    # These prevent repetition across sections: `printed` has the safe orders that were shown, and
    # `mentioned` the commands that were cited.
    printed: set[object] = set()
    mentioned = {*worst.causes} if worst else set()
    yield "", [*_detail_lines(worst, limit, printed)] if worst else []

    others = (concern for concern in review.concerns if concern is not worst)
    by_heading = group_by(
        sorted(others, key=lambda concern: concern.verdict == Verdict.OK),
        lambda concern: "Accepted" if concern.accepted else _HEADINGS[concern.kind],
    )
    for heading, concerns in by_heading.items():
        if is_crowded:
            full_count = 0
            brief_count = BRIEF_PER_FULL * limit
        else:
            # A harmless section of a failed review gets only one finding by default, to leave the
            # screen to those that fail it. Problems are sorted first.
            is_secondary = review.failed and concerns[0].verdict == Verdict.OK
            full_count = max(limit // LIMIT, 1) if is_secondary else limit
            brief_count = BRIEF_PER_FULL * full_count
        lines = []
        for concern in concerns[:full_count]:
            lines.append(concern.summary)
            lines += [f"  {line}" for line in _detail_lines(concern, limit, printed)]
        briefs = _one_line_each(concerns[full_count:], mentioned)
        yield heading, [*lines, *first_lines(briefs, brief_count)]


def back_out_lines(undo: BackOut, limit: int) -> list[str]:
    """Return lines on whether a change's undo scripts restore everything, and what they miss."""
    state = "Running them restores the definitions." if undo.verified else "They are NOT verified."
    head = f"Scripts for {join_names(undo.scripts)}. {state}" if undo.scripts else "No script."
    # `limits` are the things that the scripts do not restore.
    return [head, *first_lines(undo.limits, limit)]


def _failing_keys(review: Review) -> list[str]:
    """Return the keys of the findings that fail the review. With --accept for each, it passes."""
    keys = (concern.key for concern in review.concerns if review.fails(concern.verdict))
    return list(dict.fromkeys(keys))


def _one_line_each(concerns: Sequence[Finding], mentioned: set[Cause]) -> list[str]:
    """Return a one-line summary of each finding, which cites the MQSC command behind it.

    `mentioned` has the commands that the report has cited so far, and is updated. A line cites a
    new command if its finding has one. Harmless findings without a new command add little, so they
    share the last line.
    """
    lines = []
    repeats = []
    for concern in concerns:
        new = [cause for cause in concern.causes if cause not in mentioned]
        mentioned.update(new)
        only_repeats_commands = concern.causes and not new
        if only_repeats_commands and concern.verdict == Verdict.OK:
            repeats.append(concern.summary)
        elif concern.flows and concern.causes:
            first, *others = distinct_causes(new or concern.causes)
            change = _cause_line(first._replace(difference=first.result or first.difference))
            lines.append(f"{change}{and_more(len(others))} ({counted(len(concern.flows), 'flow')})")
        elif concern.causes and concern.causes[0].file:
            lines.append(f"{concern.causes[0].location}: {concern.summary}")
        else:
            lines.append(concern.summary)

    if repeats:
        more = f" (and {len(repeats) - 1:,} more)" if len(repeats) > 1 else ""
        lines.append(repeats[0] + more)
    return lines


def _detail_lines(concern: Finding, limit: int, printed: set[object]) -> Iterator[str]:
    """Yield a review finding's MQSC commands, affected puts, fix and a safe order to run them.

    `printed` records the safe orders that were already shown, so that each appears only once.
    """
    yield from first_lines(_cause_lines(concern.causes), limit)
    # Check this before calling `finding_facts`, which adds the order to `printed`.
    is_new_order = ("order", concern.safe_order) not in printed
    yield from (f"{label}: {text}" for label, text in finding_facts(concern, printed))
    if is_new_order and concern.verdict != Verdict.OK:
        order = [
            f"{number}. {_cause_line(cause)}" for number, cause in enumerate(concern.safe_order, 1)
        ]
        yield from (f"  {line}" for line in first_lines(order, limit * BRIEF_PER_FULL))


def finding_facts(concern: Finding, printed: set[object]) -> Iterator[tuple[str, str]]:
    """Yield (label, text) pairs that describe a review finding: its affected puts, path and fix.

    Several findings can have the same safe order of commands, and so the same fix. `printed` has
    the orders that were shown so far, and is updated, so that such a fix appears only once.
    """
    # List the puts for every problem. Also list them for shifted shares, which can be harmless, but
    # whose summary names only one put.
    needs_flows = concern.verdict != Verdict.OK or concern.kind == Kind.SHIFTED
    if concern.flows and needs_flows:
        if len(concern.flows) > 1 or concern.messages:
            names = join_names(opened_name(flow.put) for flow in concern.flows)
            sizes = ", ".join(concern.sizes)
            yield "affects", f"puts on {join_names(concern.senders)} to {names} ({sizes})"
        if len(concern.path) > 1:
            yield "path", " > ".join(concern.path)
    order = ("order", concern.safe_order)
    needs_fix = concern.fix and not concern.accepted
    if needs_fix and order not in printed:
        yield "fix", concern.fix
    if concern.safe_order:
        printed.add(order)


def distinct_causes(causes: Sequence[Cause]) -> list[Cause]:
    """Return MQSC commands with one entry per script line, naming all its queue managers."""
    qmgrs: dict[Cause, list[str]] = {}
    for cause in causes:
        qmgrs.setdefault(cause.origin, []).append(cause.qmgr)
    return [origin._replace(qmgr=join_names(names)) for origin, names in qmgrs.items()]


def _cause_lines(causes: Sequence[Cause]) -> list[str]:
    return [_cause_line(cause) for cause in distinct_causes(causes)]


def _cause_line(cause: Cause) -> str:
    """Format the MQSC command behind a finding: its file, line, queue manager and change."""
    qmgr = "" if _path_names_qmgr(cause) else f"on {cause.qmgr}"
    location = " ".join(filter(None, (cause.location, qmgr)))
    return ": ".join(filter(None, (location, cause.difference or cause.written)))


def _path_names_qmgr(cause: Cause) -> bool:
    """Return whether a command's file shows its queue manager. QM10.mqsc does not show QM1."""
    whole_name = rf"(?<![A-Za-z0-9]){re.escape(cause.qmgr)}(?![A-Za-z0-9])"
    return not cause.qmgr or bool(re.search(whole_name, cause.file))


def first_lines(lines: Sequence[str], limit: int) -> list[str]:
    """Return the first `limit` lines and an "and N more" line; all if only one would be cut."""
    more = [f"and {len(lines) - limit:,} more; use --limit or --json to see them"]
    return [*lines[:limit], *more] if len(lines) > limit + 1 else [*lines]


def review_totals(review: Review) -> str:
    """Return a review's last line, which counts changed objects, changed paths and old problems."""
    among = "" if review.is_exhaustive else " in those flows"
    return (
        f"Objects changed: {len(review.changes):,}. Flows changed: {review.flows_changed:,} of "
        f"{len(review.flows):,} compared. Earlier problems{among}, which do not count: "
        f"{review.old_problems:,}."
    )


_LONGEST_COMMENT: Final = 60_000
"""GitHub rejects a comment of more than 65,536 characters."""
_KEYS_PER_ROW: Final = 30
_LONGEST_TEXT: Final = 600
_PLAIN: Final = re.compile(r"\(?([A-Z]?[a-z]+([-'][a-z]+)*|A|MQ|MQ's|MQSC|NOT|\d[\d,.]*%?)\)?")


def review_markdown(review: Review, limit: int, links: SourceLinks) -> str:
    """Return a review as a pull request comment, with fewer findings if it would be too long."""
    rows = limit * BRIEF_PER_FULL
    while True:
        text = "\n\n".join(_markdown_blocks(review, limit, rows, links)) + "\n"
        if len(text) <= _LONGEST_COMMENT or rows == 1:
            return text
        limit = max(limit // 2, 1)
        rows //= 2


def refusal_markdown(problem: str, notes: Sequence[str]) -> str:
    """Return a pull request comment with the error that kept a change review from running.

    `notes` are YAML files for the reader to save.
    """
    problem = printable(problem)[: _LONGEST_COMMENT // 10]
    lines = textwrap.wrap(problem, 100, break_long_words=False, break_on_hyphens=False)
    texts = [("text", "\n".join(lines)), *(("yaml", printable(note, "\n")) for note in notes)]
    blocks = (f"{_fence(text, 3)}{kind}\n{text}\n{_fence(text, 3)}" for kind, text in texts)
    return "\n\n".join(["### MQ change review: NOT REVIEWED", *blocks]) + "\n"


def _markdown_blocks(review: Review, limit: int, rows: int, links: SourceLinks) -> Iterator[str]:
    """Yield a change review's Markdown paragraphs: verdict, findings, fixes, then the keys.

    `rows` limits the findings in each table, and `limit` the commands that are quoted for each.
    """
    problems = review.problems
    harmless = [concern for concern in review.concerns if concern.verdict == Verdict.OK]
    yield f"### MQ change review: {review.assessment.verdict.upper()}"
    if problems:
        yield from _markdown_findings(problems, 1, limit, rows, links)
    else:
        yield from _markdown_without_problems(review, limit, rows, links)
    not_restored: list[str] = []
    if review.back_out:
        headline, *not_restored = back_out_lines(review.back_out, rows)
        yield f"**Back-out:** {_markdown_text(headline)}"
    keys = _failing_keys(review)
    if keys:
        most = rows * _KEYS_PER_ROW
        more = " The other keys are in the output of `--json`." if len(keys) > most else ""
        yield f"If this is intended, add these lines to `{ACCEPT_FILE}`.{more}"
        yield "\n".join(["```text", *keys[:most], "```"])
    if problems and harmless:
        next_number = len(problems[:rows]) + 1
        blocks = _markdown_findings(harmless, next_number, limit, rows, links)
        yield from _collapsed_section(f"For information ({len(harmless):,})", *blocks)
    notes = [*first_lines(review.notes, rows * 2), *not_restored, review_totals(review)]
    yield from _collapsed_section("Notes", _bullet_list(map(_markdown_text, notes)))


def _markdown_findings(
    findings: Sequence[Finding], first: int, limit: int, rows: int, links: SourceLinks
) -> Iterator[str]:
    """Yield a table of up to `rows` findings, numbered from `first`, and then their details."""
    yield from _markdown_table(findings, first, rows, links)
    yield from _markdown_details(findings[:rows], first, limit, links)


def _markdown_without_problems(
    review: Review, limit: int, rows: int, links: SourceLinks
) -> Iterator[str]:
    """Yield the summary, the harmless findings with collapsed details, and what changed."""
    summary = review.assessment.summary
    yield _markdown_text(summary[0].upper() + summary[1:])
    if review.concerns:
        yield from _markdown_table(review.concerns, 1, rows, links)
    details = [*_markdown_details(review.concerns[:rows], 1, limit, links)]
    if details:
        yield from _collapsed_section("Details", *details)
    if review.changes:
        changes = [_markdown_cause(cause, links) for cause in distinct_causes(review.changes)]
        yield "**What changed**"
        yield _bullet_list(first_lines(changes, rows))


def _bullet_list(items: Iterable[str]) -> str:
    return "\n".join(f"- {item}" for item in items)


def _collapsed_section(title: str, *parts: str) -> list[str]:
    return [f"<details><summary>{title}</summary>", *parts, "</details>"]


def _markdown_table(
    findings: Sequence[Finding], first: int, rows: int, links: SourceLinks
) -> Iterator[str]:
    lines = ["| | Result | Where | Finding |", "|--:|---|---|---|"]
    for number, finding in enumerate(findings[:rows], first):
        # A summary has the form "what happens: why". The reason goes in the details.
        headline, _, _ = finding.summary.partition(": ")
        word = "note" if finding.verdict == Verdict.OK else finding.verdict
        result = "**accepted**" if finding.accepted else f"**{word}**"
        cells = (str(number), result, _first_location(finding, links), _markdown_text(headline))
        lines.append("| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |")
    yield "\n".join(lines)
    rest = len(findings[rows:])
    if rest:
        yield f"There are {rest:,} more. Use `--limit` or `--json` to see them."


def _first_location(finding: Finding, links: SourceLinks) -> str:
    """Return a link to the first command behind a finding, and how many other places it has."""
    causes = distinct_causes(finding.causes)
    locations = list(dict.fromkeys(_markdown_location(cause, links) for cause in causes))
    return "".join(locations[:1]) + and_more(len(locations) - 1)


def _markdown_details(
    findings: Sequence[Finding], first: int, limit: int, links: SourceLinks
) -> Iterator[str]:
    """Yield each finding's reason, causes and fix as Markdown, numbered as in the table."""
    printed: set[object] = set()
    for number, finding in enumerate(findings, first):
        # A summary has the form "what happens: why". The first part is in the table.
        _, _, why = finding.summary.partition(": ")
        lines = [f"Why: {_markdown_text(why)}"] if why else []
        causes = distinct_causes(finding.causes)
        quoted = causes[: limit + 1]
        lines += [
            _markdown_cause(cause, links) for cause in quoted if cause.written or cause.difference
        ]
        if len(causes) > len(quoted):
            lines.append(f"and {len(causes) - len(quoted):,} more")
        for label, text in finding_facts(finding, printed):
            lines.append(f"{label.capitalize()}: {_markdown_text(text)}")
        if lines:
            yield f"**Finding {number}**"
            yield _bullet_list(lines)


def _markdown_cause(cause: Cause, links: SourceLinks) -> str:
    """Format the MQSC command behind a finding as Markdown, with its location and its effect."""
    texts = (
        cause.written and _code_span(cause.written),
        cause.difference and _markdown_text(cause.difference),
    )
    return f"{_markdown_location(cause, links)}: " + "<br>".join(filter(None, texts))


def _markdown_location(cause: Cause, links: SourceLinks) -> str:
    """Return a Markdown link to an MQSC command's file and line, with its queue manager."""
    # "(removed)" is added after the link, so it is left out here. `removed` means that the file and
    # line are those of the earlier version.
    location = cause.file and _code_span(cause._replace(removed=False).location)
    url = location and links.url(cause.file, cause.line, is_removed=cause.removed)
    if url:
        location = f"[{location}]({url})"
    qmgr = "" if _path_names_qmgr(cause) else f"on {_markdown_text(cause.qmgr)}"
    return " ".join(
        filter(None, (location, "(removed)" if location and cause.removed else "", qmgr))
    )


def _markdown_text(text: str) -> str:
    """Make text safe for Markdown, by putting words that are not plain English in code spans."""
    parts = []
    for is_plain, words in groupby(_shortened(text).split(" "), key=_is_plain_word):
        joined = " ".join(words)
        name = joined.rstrip(",.;:")
        parts.append(joined if is_plain else _code_span(name) + joined[len(name) :])
    return " ".join(parts)


def _is_plain_word(word: str) -> bool:
    """Return whether a word is ordinary English or a number, and so cannot be Markdown markup.

    Punctuation at its end is ignored. MQ names, such as ORDERS.IN, are not plain.
    """
    bare = word.rstrip(",.;:")
    return not bare or bool(_PLAIN.fullmatch(bare))


def _code_span(text: str) -> str:
    """Return text as a Markdown code span that its own backticks cannot end."""
    text = _shortened(text)
    ticks = _fence(text, 1)
    pad = " " if "`" in text else ""
    return f"{ticks}{pad}{text}{pad}{ticks}"


def _shortened(text: str) -> str:
    """Cut text to `_LONGEST_TEXT` characters, and replace its control characters."""
    return printable(text[: _LONGEST_TEXT - 4] + " ..." if text[_LONGEST_TEXT:] else text)


def _fence(text: str, shortest: int) -> str:
    """Return a run of at least `shortest` backticks that is longer than any in the text."""
    longest = max(map(len, re.findall("`+", text)), default=0)
    return "`" * max(shortest, longest + 1)
