"""Verdicts and dispositions for a terminal."""

from collections.abc import Container, Iterable, Iterator, Sequence
from typing import Final

from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.lakehouse.summary.doubt import Doubt
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import rank_endings
from clwl_spark.routing.paths.verdicts import Assessment, Verdict

_SHOWN_DOUBTS: Final = 20
_SHOWN_TOLERATED: Final = 5
_COLOURS: Final = {Verdict.HARM: "red", Verdict.UNKNOWN: "yellow", Verdict.OK: "green"}


def verdict_lines(assessment: Assessment, detail: str = "") -> Iterator[Text]:
    yield Text(assessment.sentence, style=f"bold {_COLOURS[assessment.verdict]}")
    if detail:
        yield Text(detail)
    if assessment.assumption:
        yield Text(assessment.assumption, style="dim")


def warning_lines(warnings: Iterable[str]) -> list[Text]:
    return [Text(f"warning: {warning}", style="yellow") for warning in warnings]


def doubt_lines(doubts: Sequence[Doubt]) -> Iterator[Text]:
    """Yield a line for each doubt after the first, which is part of the verdict's sentence."""
    for doubt in doubts[1:_SHOWN_DOUBTS]:
        yield Text(f"Doubt: {doubt.text}", style="yellow")
    if doubts[_SHOWN_DOUBTS:]:
        yield Text("--json and the view doubts list the other doubts.", style="yellow")


def tolerated_lines(doubts: Sequence[Doubt]) -> Iterator[str]:
    for doubt in doubts[:_SHOWN_TOLERATED]:
        yield f"Tolerated: {doubt.detail}."
    if doubts[_SHOWN_TOLERATED:]:
        yield f"--json lists all {len(doubts):,} tolerated doubts."


def dispositions_table(flow: Flow) -> Listing:
    unit = "copies" if flow.is_publication else "share"
    rows = [
        (f"{round(share, 3):g}" if flow.is_publication else f"{share:.1%}", ending.phrase)
        for ending, share in flow.ranked()
    ]
    return Listing((unit, "disposition"), rows, (unit,))


def problem_lines(flow: Flow, skip: Container[tuple[str, int, str]] = ()) -> Iterator[str]:
    """Yield text lines with the cause and fix of each fault on a put's path, unless in `skip`.

    `skip` has the (queue manager, reason code, object) of the faults that were already explained.
    """
    for ending, _ in rank_endings(flow.problems):
        if (ending.qmgr, ending.reason, ending.object) in skip:
            continue
        yield f"{ending.phrase}: {ending.detail}"
        yield f"  {'to find out' if ending.is_unknown else 'fix'}: {ending.fix}"
