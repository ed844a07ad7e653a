"""The part of `clwl demo` that tells the tutorial's story: an outage behind a gateway."""

from dataclasses import dataclass
from pathlib import Path
from shlex import quote
from typing import Any

from rich.text import Text

from clwl_spark.cli.base.options import TextParts
from clwl_spark.cli.commands import daily, ingest
from clwl_spark.cli.screen.daily import outage_lines
from clwl_spark.cli.screen.verdicts import verdict_lines
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.questions.asking import QueryAnswer
from clwl_spark.lakehouse.runs.run_record import RunSummary
from clwl_spark.lakehouse.validate.results import GateResult
from clwl_spark.lakehouse.verdicts.reading import read_verdict
from clwl_spark.routing.paths.verdicts import Assessment
from clwl_spark.tools.ask import command as ask
from clwl_spark.tools.demo import tutorial
from clwl_spark.tools.demo.screen import next_steps
from clwl_spark.tools.review import command as review
from clwl_spark.tools.review.result import Review


@dataclass(frozen=True, slots=True)
class Story:
    """The verdict on each day, the outage, the review of its fix and the result of the gate."""

    lake: str
    folder: Path
    route: RunSummary
    days: dict[str, Assessment]
    outages: QueryAnswer
    fix: Review
    gate: GateResult

    def to_json(self) -> dict[str, Any]:
        return {
            "lake": self.lake,
            "folder": str(self.folder),
            "route": self.route.to_json(),
            "days": {day: x.to_json() for day, x in self.days.items()},
            "outages": self.outages.to_json()["rows"],
            "fix": self.fix.assessment.to_json(),
            "gate": self.gate.to_json(),
        }


def run(context: Context, folder: Path) -> Story:
    """Copy the samples to a folder, and run one daily job over the three days."""
    tutorial.check_lake(context.lake)
    tutorial.copy_samples(folder)
    routed = _run_job(context)
    days = {
        day: read_verdict(context.during(span)).assessment for day, span in tutorial.DAYS.items()
    }
    outages = ask.run(context, ask.AskOptions("outages"))
    context.progress("review", 0, 1)
    dumps = str(tutorial.FILES / tutorial.OUTAGE_DAY / "dumps")
    fix = review.run(context, review.ReviewOptions(dumps, script=[tutorial.FILES / "fix"]))
    gate = tutorial.run_gate(context.lake)
    context.progress("review", 1, 1)
    return Story(context.lake.root, folder, routed, days, outages, fix, gate)


def _run_job(context: Context) -> RunSummary:
    """Catch up on the three days at once, which is faster than a job for each."""
    *earlier, last = tutorial.DAYS
    # A job names only its newest snapshot. It still runs the gates on all new ones.
    for day in earlier:
        dumps = [tutorial.FILES / day / "dumps"]
        ingest.run(context, ingest.IngestOptions(dumps, day, "captured", time_zone="UTC"))
    options = daily.DailyOptions(
        topology=[tutorial.FILES / last / "dumps"],
        records=[tutorial.FILES / day / "records" for day in tutorial.DAYS],
        snapshot=last,
        time_zone="UTC",
        feed="shops",
        period=tutorial.PERIOD,
    )
    routed = daily.run(context, options).route
    assert routed is not None  # noqa: S101  (a job with records always routes)
    return routed


def show(context: Context, story: Story) -> TextParts:
    monday, tuesday, wednesday = map(verdict_lines, story.days.values())
    yield Text(
        "Monday: two shops send bookings and labels through the gateway HUB1 to two depots.", "bold"
    )
    yield from monday
    yield Text(
        "\nTuesday: DEPOT2's label queue is left put-disabled, and DEPOT1 goes down.", "bold"
    )
    yield from tuesday
    yield from outage_lines(story.outages.result)
    yield Text("\nThe fix enables the label queue and raises MAXDEPTH on HUB1. Is it safe?", "bold")
    yield from verdict_lines(story.fix.assessment)
    yield Text("\nWednesday: the fix is in place.", "bold")
    yield from wednesday
    yield Text("\nWould a gate have caught it in Tuesday's dumps, before the outage?", "bold")
    yield f"{story.gate.verdict.upper()} {story.gate.gate}. Expected: {story.gate.title}"
    for x in story.gate.found.rows:
        yield f"  {x['object_name']} from {x['qmgr']} reaches only {x['only_depot']}"
    steps = {
        "See the outage in your browser": context.command_line("serve"),
        "Go to the sample files, to run each step yourself with the manual's tutorial": (
            f"cd {quote(str(story.folder))}"
        ),
    }
    yield from next_steps(steps)
