"""`clwl demo`: a small cluster and a day of its traffic, from MQ's texts to outcomes."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.cli.commands.demo import DemoWords
from clwl_spark.cli.handlers.ingest import note_rejects
from clwl_spark.cli.options import Common
from clwl_spark.cli.work import Work, at_work
from clwl_spark.render.demo import put_parts, review_parts, traffic_parts
from clwl_spark.services.demo import (
    FOOTPRINT,
    NIGHT,
    NIGHT_QMGR,
    NIGHT_SCRIPT,
    SNAPSHOT,
    DemoResult,
    demo,
)
from clwl_spark.services.review import review_snapshots
from clwl_spark.services.traffic import whole_paths

LAKE: Final = "clwl-demo"


def run(common: Common, words: DemoWords) -> int:
    """Run the demo, show its answers, and return the exit code."""
    placed = common.lake or common.catalog or common.config or common.assignments
    named = common if placed else replace(common, lake=LAKE)
    with at_work("demo", named, uses=FOOTPRINT) as work:
        with work.progress("demo") as context:
            result = demo(context, two_days=words.two_days)
        note_rejects(result.ingest.to_json())
        if not (work.screen.as_json or work.screen.quiet):
            work.screen.show(*_answers(work, result), *_next_steps(work, result, words))
        work.screen.document(result.to_json())
    return 0


def _answers(work: Work, result: DemoResult) -> Iterator[RenderableType]:
    yield from traffic_parts((result.traffic or whole_paths(work.context)).to_json())
    yield from put_parts(result.explain)
    review = review_snapshots(work.context, SNAPSHOT, NIGHT)
    yield from review_parts(review, NIGHT_SCRIPT, NIGHT_QMGR)


def _next_steps(work: Work, result: DemoResult, words: DemoWords) -> Iterator[RenderableType]:
    """Suggest commands to run on the demo's lake."""
    steps: dict[str, tuple[str, ...]] = {
        "Find out why messages do not arrive, and how to fix each cause": ("diagnose",),
        "Read the whole review, which exits with code 1 on harm": ("review", SNAPSHOT, NIGHT),
    }
    if words.two_days:
        steps["See which traffic moved on the second day"] = ("ask", "moved-traffic")
    else:
        steps["See what happens if a queue manager stops"] = (
            "what-if",
            "--change",
            "ENDMQM DEPOT1",
        )
    if result.report is None:
        steps["Write the report"] = ("report", "--out", f"{LAKE}-report")
    steps["Open the explorer in your browser"] = ("serve",)
    yield Text("\nNext steps", "bold")
    for purpose, command in steps.items():
        yield from (Text(f"  # {purpose}", "dim"), f"  {work.command(*command)}")
    if result.report is not None:
        yield f"Open the report in a browser: {result.report}"
    if not result.route.messages:
        yield "Nothing new to route: the demo already ran. Use a new --lake to start over."
