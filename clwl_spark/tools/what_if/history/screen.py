"""The result of `what-if --method history` for a terminal."""

from collections.abc import Iterator
from typing import Final

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.cli.screen.verdicts import doubt_lines, verdict_lines
from clwl_spark.lakehouse.counts.dispositions import format_amount, format_seconds
from clwl_spark.tools.what_if.history.result import ReplayedHistory

_ALWAYS_SHOWN: Final = {
    "arrived": "arrived on time",
    "arrived_late": "arrived late",
    "waiting": "still waiting",
    "failed": "failed",
}


def history_parts(answer: ReplayedHistory, limit: int) -> Iterator[RenderableType]:
    """Render the verdict, both sides' counts and transmission queues, and the remaining harm."""
    yield from verdict_lines(answer.assessment)
    yield f"What if: {'; '.join(answer.changes)}"
    if answer.before.dispositions.totals:
        yield Text(
            f"The change applies {answer.applies.text or 'throughout'}. Both sides are simulated.",
            "dim",
        )
        yield ""
        yield _progress_table(answer)
        yield from _queue_parts(answer, limit)
        yield from _problem_lines(answer, limit)
    yield from doubt_lines(answer.doubts)


def _progress_table(answer: ReplayedHistory) -> Listing:
    rows = []
    for key, before in answer.before.progress.items():
        after = answer.after.progress[key]
        if key in _ALWAYS_SHOWN or before or after:
            label = _ALWAYS_SHOWN.get(key, key.replace("_", " "))
            rows.append((label, format_amount(before), format_amount(after)))
    delays = [side.dispositions.delays for side in answer.sides.values()]
    longest_before, longest_after = (
        format_seconds(delay.longest) if delay.messages else "none" for delay in delays
    )
    rows.append(("longest delay", longest_before, longest_after))
    return Listing(("messages", *answer.sides), rows, tuple(answer.sides))


def _queue_parts(answer: ReplayedHistory, limit: int) -> Iterator[RenderableType]:
    rows = [
        (
            f"{queue.xmitq} on {queue.qmgr}",
            name,
            "unknown" if queue.maxdepth is None else f"{queue.maxdepth:,}",
            queue.to_json()["full_at"] or ("unknown" if queue.maxdepth is None else "never"),
            f"{queue.needed:,}",
        )
        for name, side in answer.sides.items()
        for queue in side.queues[:limit]
    ]
    if rows:
        yield ""
        headings = ("transmission queue", "side", "MAXDEPTH", "full at", "MAXDEPTH needed")
        yield Listing(headings, rows, ("MAXDEPTH", "MAXDEPTH needed"))
    if any(side.queues[limit:] for side in answer.sides.values()):
        yield Text("--json lists the other transmission queues.", "dim")


def _problem_lines(answer: ReplayedHistory, limit: int) -> Iterator[RenderableType]:
    problems = answer.after.dispositions.problems
    if problems:
        yield Text("\nProblems with the change in place", "bold")
    for ending, messages in problems[:limit]:
        # A problem with 0 messages is only a doubt about their path.
        count = f"{format_amount(messages)} {ending.phrase}: " if messages else ""
        yield f"  - {count}{ending.detail}"
    if problems[limit:]:
        yield Text("--json lists the other problems.", "dim")
