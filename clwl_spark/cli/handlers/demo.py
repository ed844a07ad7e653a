"""`clwl demo`: a small cluster and a day of its traffic, from MQ's texts to outcomes."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from rich.console import RenderableType

from clwl_spark.cli.commands.demo import DemoWords
from clwl_spark.cli.handlers.ingest import note_rejects
from clwl_spark.cli.options import Common
from clwl_spark.cli.work import Work, at_work
from clwl_spark.present.gates_page import sentence
from clwl_spark.present.text.explain import render
from clwl_spark.present.text.gates import explained
from clwl_spark.present.text.route import summary_table
from clwl_spark.present.text.snapshots import ingest_table
from clwl_spark.services.demo import (
    FOOTPRINT,
    NIGHT,
    NIGHT_QMGR,
    NIGHT_SCRIPT,
    PUTTER,
    QUEUE,
    DemoResult,
    demo,
)

LAKE: Final = "clwl-demo"


def run(common: Common, words: DemoWords) -> int:
    """Run the demo, show each step's result, and return the exit code."""
    placed = common.lake or common.catalog or common.config or common.assignments
    named = common if placed else replace(common, lake=LAKE)
    with at_work("demo", named, uses=FOOTPRINT) as work:
        with work.progress("demo") as context:
            result = demo(context, two_days=words.two_days)
        note_rejects(result.ingest.to_json())
        work.screen.show(*_steps(result), *_next_steps(work, words))
        work.screen.document(result.to_json())
    return 0


def _steps(result: DemoResult) -> Iterator[RenderableType]:
    yield from (ingest_table(result.ingest.to_json()), "")
    if result.route.messages:
        yield from (summary_table(result.route), "")
    else:
        yield "Nothing new to route: the demo already ran. Use a new --lake to start over."
    if result.night is None or result.night_errors is None:
        yield f"Snapshot {NIGHT} was quarantined by an earlier demo, so routing skips it"
    else:
        question = f"Is it safe to run {NIGHT_SCRIPT} on {NIGHT_QMGR} tonight? "
        yield from (question + sentence(result.night), *explained(result.night_errors))
    yield from ("", f"Where does a message go when {PUTTER} puts it to {QUEUE}, and why?")
    yield render(result.explain)
    if result.report is not None:
        yield from ("", f"Open the report in a browser: {result.report}")


def _next_steps(work: Work, words: DemoWords) -> list[str]:
    """Suggest commands to run on the demo's lake."""
    steps = {
        "See what happens if a queue manager stops": ("what-if", "--change", "ENDMQM DEPOT1"),
        "List the puts that failed": ("ask", "failures"),
    }
    if words.two_days:
        steps["See which traffic moved on the second day"] = ("ask", "moved-traffic")
    else:
        steps["Explain another put"] = ("explain", "--from", PUTTER, "--object", "RECEIPT.PRINT")
    steps["Explore the cluster in your browser, and try a change"] = ("serve",)
    lines = ["", "Next steps"]
    for purpose, command in steps.items():
        lines += [f"  # {purpose}", f"  {work.command(*command)}"]
    return lines
