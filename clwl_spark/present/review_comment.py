"""A review as Markdown for a pull request: a short table, with the details folded away.

Every word that is not plain English is inside a code span, where no markup or mention works.
"""

import re
import textwrap
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Final

from clwl_spark.checks.findings import Cause, Finding
from clwl_spark.checks.review.result import Review
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.present.printable import printable
from clwl_spark.present.review import (
    BRIEF_PER_FULL,
    accept_advice,
    back_out_lines,
    distinct_causes,
    facts,
    first_lines,
    totals,
)
from clwl_spark.storage.git_links import SourceLinks

_LONGEST_COMMENT: Final = 60_000
"""GitHub rejects a comment of more than 65,536 characters."""
_LONGEST_TEXT: Final = 600
_PLAIN: Final = re.compile(r"\(?([A-Z]?[a-z]+([-'][a-z]+)*|A|MQ|MQ's|MQSC|NOT|\d[\d,.]*%?)\)?")


def review_markdown(review: Review, limit: int, links: SourceLinks) -> str:
    """Return the comment. It lists fewer findings if it would otherwise be too long."""
    rows = limit * BRIEF_PER_FULL
    while True:
        text = "\n\n".join(_parts(review, limit, rows, links)) + "\n"
        if len(text) <= _LONGEST_COMMENT or rows == 1:
            return text
        limit, rows = max(limit // 2, 1), rows // 2


def refusal_markdown(problem: str, notes: Sequence[str]) -> str:
    """Return the comment for a review that could not run. `notes` are files to save."""
    problem = printable(problem)[: _LONGEST_COMMENT // 10]
    lines = textwrap.wrap(problem, 100, break_long_words=False, break_on_hyphens=False)
    texts = [("text", "\n".join(lines)), *(("yaml", printable(x, "\n")) for x in notes)]
    blocks = (f"{_fence(x, 3)}{kind}\n{x}\n{_fence(x, 3)}" for kind, x in texts)
    return "\n\n".join(["### MQ change review: NOT REVIEWED", *blocks]) + "\n"


def _parts(review: Review, limit: int, rows: int, links: SourceLinks) -> Iterator[str]:
    assessment = review.assessment
    problems = [x for x in review.concerns if x.verdict != Verdict.OK]
    others = [x for x in review.concerns if x.verdict == Verdict.OK]
    yield f"### MQ change review: {assessment.verdict.upper()}"
    if not problems:
        yield _text(assessment.summary[0].upper() + assessment.summary[1:])
    if main := problems or others:
        yield from _table(main, 1, rows, links)
    if advice := accept_advice(review, limit):
        yield f"If this is intended, add {_code(advice[0])}{_text(advice[1])}"
    if review.back_out:
        yield f"**Back-out:** {_text(back_out_lines(review.back_out, rows)[0])}"
    if main:
        yield from _folded("Details", *_details(main[:rows], 1, limit, links))
    if problems and others:
        first = len(problems[:rows]) + 1
        yield from _folded(
            f"For information ({len(others):,})",
            *_table(others, first, rows, links),
            *_details(others[:rows], first, limit, links),
        )
    undone = back_out_lines(review.back_out, rows)[1:] if review.back_out else []
    notes = [*first_lines(review.notes, rows * 2), *undone, totals(review)]
    yield from _folded("Notes", "\n".join(f"- {_text(x)}" for x in notes))


def _folded(title: str, *parts: str) -> list[str]:
    return [f"<details><summary>{title}</summary>", *parts, "</details>"]


def _table(findings: Sequence[Finding], first: int, rows: int, links: SourceLinks) -> Iterator[str]:
    lines = ["| | Result | Where | Finding |", "|--:|---|---|---|"]
    for number, x in enumerate(findings[:rows], first):
        result = "accepted" if x.accepted else "note" if x.verdict == Verdict.OK else x.verdict
        places = [*dict.fromkeys(_place(y, links) for y in distinct_causes(x.causes))]
        where = " ".join([*places[:1], *([f"and {len(places) - 1:,} more"] if places[1:] else [])])
        cells = (str(number), f"**{result}**", where, _text(x.summary.partition(": ")[0]))
        lines.append("| " + " | ".join(y.replace("|", "\\|") for y in cells) + " |")
    yield "\n".join(lines)
    if rest := len(findings[rows:]):
        yield f"There are {rest:,} more. Use `--limit` or `--json` to see them."


def _details(
    findings: Sequence[Finding], first: int, limit: int, links: SourceLinks
) -> Iterator[str]:
    """Yield what the table leaves out, under the same numbers."""
    said: set[object] = set()
    for number, x in enumerate(findings, first):
        why, causes = x.summary.partition(": ")[2], distinct_causes(x.causes)
        lines = [f"Why: {_text(why)}"] if why else []
        lines += (_cause(y, links) for y in causes[: limit + 1] if y.written or y.difference)
        lines += [f"and {len(causes) - limit - 1:,} more"] if causes[limit + 1 :] else []
        lines += (f"{label.capitalize()}: {_text(text)}" for label, text in facts(x, said))
        if lines:
            yield f"**Finding {number}**"
            yield "\n".join(f"- {y}" for y in lines)


def _cause(cause: Cause, links: SourceLinks) -> str:
    texts = (cause.written and _code(cause.written), cause.difference and _text(cause.difference))
    return f"{_place(cause, links)}: " + "<br>".join(filter(None, texts))


def _place(cause: Cause, links: SourceLinks) -> str:
    """Link to a cause's file and line, and name its queue manager if the file does not."""
    place = cause.file and _code(cause._replace(removed=False).location)
    if url := place and links.url(cause.file, cause.line, is_removed=cause.removed):
        place = f"[{place}]({url})"
    qmgr = "" if cause.qmgr in cause.file else f"on {_text(cause.qmgr)}"
    return " ".join(filter(None, (place, "(removed)" if place and cause.removed else "", qmgr)))


def _text(text: str) -> str:
    """Put each run of words that are not plain English into a code span."""
    parts = []
    words = [(x, x.rstrip(",.;:")) for x in _shortened(text).split(" ")]
    for is_plain, run in groupby(words, key=lambda x: not x[1] or bool(_PLAIN.fullmatch(x[1]))):
        joined = " ".join(x for x, _ in run)
        name = joined.rstrip(",.;:")
        parts.append(joined if is_plain else _code(name) + joined[len(name) :])
    return " ".join(parts)


def _code(text: str) -> str:
    text = _shortened(text)
    ticks, pad = _fence(text, 1), " " if "`" in text else ""
    return f"{ticks}{pad}{text}{pad}{ticks}"


def _shortened(text: str) -> str:
    return printable(text[: _LONGEST_TEXT - 4] + " ..." if text[_LONGEST_TEXT:] else text)


def _fence(text: str, shortest: int) -> str:
    return "`" * max([shortest, *(len(x) + 1 for x in re.findall("`+", text))])
