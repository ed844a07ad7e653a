"""The demo's screen: the verdict on the traffic, one explained put and one reviewed change."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from rich.console import RenderableType
from rich.padding import Padding
from rich.text import Text

from clwl_spark.cli.screen.verdicts import verdict_lines
from clwl_spark.lakehouse.counts.dispositions import format_amount
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.tables import columns as c
from clwl_spark.tools.explain.explain import Explanation
from clwl_spark.tools.explain.screen import routes_table
from clwl_spark.tools.review.result import Review


def traffic_parts(traffic: Mapping[str, Any]) -> Iterator[RenderableType]:
    """Yield terminal lines on whether the demo's messages arrive, with counts by final fate.

    `traffic` is the JSON document of the routed messages, as /api/traffic has it.
    """
    yield Text("Do the sample estate's messages arrive?", "bold")
    verdict = Verdict(traffic["verdict"])
    yield from verdict_lines(Assessment(verdict, traffic["verdict_text"], traffic["assumption"]))
    totals = {
        row["disposition"].replace("_", " "): row["messages"] for row in traffic["dispositions"]
    }
    amounts = [
        f"{format_amount(messages)} {disposition}" for disposition, messages in totals.items()
    ]
    text = f"  Messages: {', '.join(amounts)}"
    # There are more messages than puts if some were copied, as for subscribers.
    if round(sum(totals.values())) > traffic["outcomes"]:
        text += f" ({counted(traffic['outcomes'], 'put')}, and their copies)"
    yield text
    rejected = sum(traffic["rejected"].values())
    if rejected:
        yield f"  Not routed: {counted(rejected, 'rejected record')}"


def next_steps(commands: Mapping[str, str]) -> Iterator[RenderableType]:
    """Yield the commands to try next, each below its purpose."""
    yield Text("\nNext steps", "bold")
    for purpose, command in commands.items():
        yield from (Text(f"  # {purpose}", "dim"), f"  {command}")


def put_parts(explanation: Explanation) -> Iterator[RenderableType]:
    plan = explanation.plan
    yield Text(f"\nWhere does a put to {plan[c.OBJECT_NAME]} on {plan[c.QMGR]} go?", "bold")
    yield from verdict_lines(explanation.assessment)
    yield Padding(routes_table(explanation), (0, 0, 0, 2))
    for candidate in explanation.candidates:
        rule = candidate[c.ELIMINATED_BY]
        if rule is not None:
            yield f"  Not {candidate[c.CHANNEL]}, by rule {rule}: {candidate['why']}"


def review_parts(review: Review, script: str, qmgr: str) -> Iterator[RenderableType]:
    yield Text(f"\nIs it safe to run {script} on {qmgr} tonight?", "bold")
    yield from verdict_lines(review.assessment)
    worst = review.worst
    if worst:
        # A finding's causes are the script's commands that are responsible for it.
        if worst.causes:
            cause = worst.causes[0]
            yield f"  {Path(cause.file).name}:{cause.line}: {cause.difference or cause.written}"
        if worst.fix:
            yield f"  Fix: {worst.fix}"
