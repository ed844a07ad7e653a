"""`clwl demo`: tell the tutorial's story, or build the sample lake that the guides use."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag, switch
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.cli.commands import ingest
from clwl_spark.errors import UsageError
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.rows import json_list
from clwl_spark.spark.collector import collector_paused
from clwl_spark.spark.filesystem.locations import Location, local_path

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.ingest.ingest import IngestSummary
    from clwl_spark.lakehouse.runs.run_record import RunSummary
    from clwl_spark.lakehouse.validate.results import ValidationReport
    from clwl_spark.tools.explain.explain import Explanation
    from clwl_spark.tools.report.traffic import PeriodTraffic

_LAKE: Final = "clwl-demo"
_STORY_FOLDER: Final = Path("clwl-tutorial")
_STORY_LAKE: Final = "three-days"


@dataclass(frozen=True)
class DemoOptions(Options):
    two_days: bool = switch(
        "--two-days",
        "Generate two days of sample messages instead of one. A channel's CLWLWGHT changes "
        "between them, so that you can compare before and after.",
    )
    tutorial: Path | None = flag(
        "--tutorial DIR",
        "Tell only the tutorial's story, and copy the sample files to DIR/data/samples. The lake "
        f"is DIR/{_STORY_LAKE} unless you specify one.",
        kind=Path,
        parser=local_path,
    )

    def __post_init__(self) -> None:
        if self.tutorial and self.two_days:
            raise UsageError("--tutorial and --two-days cannot be combined; specify only one")

    def table_access(self) -> TableAccess:
        return TableAccess(reads=(), routes=True)


@dataclass(frozen=True, slots=True)
class DemoResult:
    """The result of each step of the demo.

    Attributes:
        ingest: the first snapshot.
        explain: why one sample put goes where it does.
        night: the gates' results for the faulty change; None if an earlier demo quarantined it.
        report: the HTML report; None if the lake is not a local folder.
        traffic: the report's verdict and counts; None if there is no report.
    """

    lake: str
    ingest: IngestSummary
    route: RunSummary
    explain: Explanation
    night: ValidationReport | None
    report: Location | None
    seconds: float
    traffic: PeriodTraffic | None = None

    @property
    def night_errors(self) -> ValidationReport | None:
        """A report of the quality gates that the demo's faulty change failed; None if not run."""
        from clwl_spark.lakehouse.validate.results import GateVerdict, Severity

        if self.night is None:
            return None
        return replace(
            self.night, results=tuple(self.night.having(GateVerdict.FAILED, Severity.ERROR))
        )

    def to_json(self) -> dict[str, Any]:
        from clwl_spark.tools.demo import demo

        errors = self.night_errors
        return {
            "lake": self.lake,
            "ingest": self.ingest.to_json(),
            "route": self.route.to_json(),
            "explain": self.explain.to_json(),
            "night": {
                "snapshot_id": demo.NIGHT,
                "status": SnapshotStatus.QUARANTINED.value,
                "used": errors.used if errors else None,
                "failed": json_list(errors.results) if errors else [],
            },
            "report": None if self.report is None else str(self.report),
            "seconds": self.seconds,
        }


def run(context: Context, options: DemoOptions) -> DemoResult:
    """Ingest a sample cluster, route its messages, write an HTML report and explain one put."""
    from clwl_spark.tools.demo import demo
    from clwl_spark.tools.explain.explain import ExplainRequest, explain
    from clwl_spark.tools.report.write import write_report

    started, lake = time.monotonic(), context.lake
    ingested, routed, night = demo.build_demo_lake(context, two_days=options.two_days)
    context.progress("report", 0, 1)
    file, traffic = None, None
    if not lake.in_catalog and Path(lake.root).is_dir():
        page = write_report(context, Path(f"{lake.root}-report"))
        file, traffic = page.file, page.traffic
    context.progress("report", 1, 1)
    explanation = explain(lake, ExplainRequest(qmgr=demo.PUTTER, object_name=demo.QUEUE))
    seconds = round(time.monotonic() - started, 3)
    return DemoResult(lake.root, ingested, routed, explanation, night, file, seconds, traffic)


def show(context: Context, options: DemoOptions, result: DemoResult) -> TextParts:
    from clwl_spark.lakehouse.summary.doubt import DoubtKind
    from clwl_spark.tools.demo import demo
    from clwl_spark.tools.demo.screen import put_parts, review_parts, traffic_parts
    from clwl_spark.tools.report.traffic import period_traffic
    from clwl_spark.tools.review.inputs import review_snapshots

    traffic = result.traffic or period_traffic(context)
    # The sample's rejected puts are deliberate, so the demo counts them without advice on a repair.
    findings = [
        each for each in traffic.verdict.findings if each.subject != DoubtKind.REJECTED_PUTS
    ]
    counted = replace(traffic, verdict=replace(traffic.verdict, findings=findings))
    is_same = counted.verdict.verdict == traffic.verdict.verdict
    yield from traffic_parts((counted if is_same else traffic).to_json())
    yield from put_parts(result.explain)
    review = review_snapshots(context, demo.SNAPSHOT, demo.NIGHT)
    yield from review_parts(review, demo.NIGHT_SCRIPT, demo.NIGHT_QMGR)
    yield from _next_steps(context, options, result)


def _next_steps(context: Context, options: DemoOptions, result: DemoResult) -> TextParts:
    from clwl_spark.tools.demo import demo
    from clwl_spark.tools.demo.screen import next_steps

    command = context.command_line
    review = command("review", demo.SNAPSHOT, demo.NIGHT)
    steps = {
        "Find out why messages do not arrive, and how to fix each cause": command("diagnose"),
        "Read the whole review, which exits with code 1 on harm": review,
    }
    if options.two_days:
        steps["See which traffic moved on the second day"] = command("ask", "moved-traffic")
    else:
        what_if = command("what-if", "--change", "ENDMQM DEPOT1")
        steps["See what happens if a queue manager stops"] = what_if
    if result.report is None:
        steps["Write the report"] = command("report", "--out", f"{_LAKE}-report")
    steps["Open the explorer in your browser"] = command("serve")
    yield from next_steps(steps)
    if result.report is not None:
        yield f"Open the report in a browser: {result.report}"
    if not result.route.messages:
        yield "Nothing new to route: the demo already ran. Use a new --lake to start over."


def _notes(_options: DemoOptions, result: DemoResult) -> Iterator[str]:
    return ingest.problem_notes(result.ingest.to_json())


def _tell_story(common: Common, folder: Path) -> int:
    with collector_paused():
        from clwl_spark.tools.demo import story as demo_story

    return execute(
        common if _has_lake(common) else replace(common, lake=str(folder / _STORY_LAKE)),
        DemoOptions(tutorial=folder),
        lambda context, _: demo_story.run(context, folder),
        lambda context, _, story: demo_story.show(context, story),
        progress="demo",
    )


def _has_lake(common: Common) -> bool:
    return bool(common.lake or common.catalog or common.config or common.assignments)


def _show_place(_context: Context, _options: DemoOptions, result: DemoResult) -> TextParts:
    yield f"\nThe guides' one-day sample, which has more kinds of faults, is in {result.lake}."


def main(common: Common, options: DemoOptions) -> int:
    """Show an outage behind a gateway on sample files, or build the lake that the guides use.

    With --tutorial, the demo tells the tutorial's story: three days, an outage, its fix and a gate.
    With --lake, --two-days, --json or --quiet instead, it builds the guides' lake, which has one
    day with many kinds of faults. Without any of these it does both, in the folders clwl-tutorial
    and clwl-demo. Running it again adds nothing.

    [bold]Examples[/bold]

    clwl demo

    clwl demo --tutorial build/tutorial

    clwl demo --lake build/demo-lake

    clwl demo --lake build/two-days --two-days
    """
    if options.tutorial:
        return _tell_story(common, options.tutorial)
    # The text needs a review, which takes time and is not in the JSON document.
    text: Callable[..., TextParts] | None = None if common.as_json or common.quiet else show
    if not _has_lake(common):
        if text and not options.two_days:
            _tell_story(common, _STORY_FOLDER)
            text = _show_place  # Scripts rely on a plain `clwl demo` to build this lake too.
        common = replace(common, lake=_LAKE)
    with collector_paused():
        import_module("clwl_spark.tools.demo.demo")  # It loads Great Expectations.
    return execute(common, options, run, text, progress="demo", notes=_notes)
