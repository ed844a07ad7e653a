"""The final dispositions of many messages, for a terminal."""

from collections.abc import Iterator

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.lakehouse.counts.dispositions import DispositionCounts, format_amount
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.model import Ending


def disposition_lines(counts: DispositionCounts, limit: int = 5) -> Iterator[RenderableType]:
    """Yield a table of message counts by final result, such as delivered, and the top problems.

    `limit` is the number of problems to list; 0 lists none.
    """
    if not counts.totals:
        return
    heading = "expected messages" if counts.is_expected else "messages"
    rows = [
        (disposition.value.replace("_", " "), format_amount(messages))
        for disposition, messages in counts.totals.items()
    ]
    if counts.delays.messages:
        rows.append(("(arrived late)", format_amount(counts.delays.messages)))
    yield from (Text(), Listing(("final disposition", heading), rows, {heading}))

    problems = [_problem_row(ending, messages) for ending, messages in counts.problems[:limit]]
    if problems and len(counts.problems) > 1:  # The verdict describes a single one.
        yield from (Text(), Listing(("messages", "problem"), problems, {"messages"}))
    more = counts.problems[limit:]
    if limit and more:
        yield Text(f"and {counted(len(more), 'more problem')}", style="dim")


def _problem_row(ending: Ending, messages: float) -> tuple[str, str]:
    # A problem with 0 messages is only a doubt about their path.
    amount, result = (format_amount(messages), ending.phrase) if messages else ("", "not confirmed")
    return amount, ": ".join(filter(None, (result, ending.detail)))
