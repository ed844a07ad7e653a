"""`clwl report`: the routed messages, as one HTML page."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from clwl_spark.cli.base.flags import PeriodOptions
from clwl_spark.cli.base.options import REQUIRED, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.errors import UsageError
from clwl_spark.spark.filesystem.locations import Location, StorePath, parse_output_folder

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.tools.report.write import ReportResult

_SHOWN_CAUSES: Final = 5


@dataclass(frozen=True)
class ReportOptions(PeriodOptions):
    out: Location = flag(
        "--out DIR",
        "Folder to write report.html to, local or in an object store.",
        default=REQUIRED,
        parse=parse_output_folder,
    )

    def __post_init__(self) -> None:
        if isinstance(self.out, StorePath):
            return
        existing = next(x for x in (self.out, *self.out.absolute().parents) if x.exists())
        if not existing.is_dir():
            raise UsageError(
                f"cannot write the report into {self.out}, because {existing} is a file. Specify "
                "a folder"
            )

    def table_access(self) -> TableAccess:
        from clwl_spark.tables import (
            OBSERVED_ROUTES,
            OUTCOMES,
            ROUTE_CANDIDATES,
            ROUTE_PLANS,
            ROUTED,
        )
        from clwl_spark.tables.published import PUBLISHED_MARKS

        reads = (*ROUTED, ROUTE_PLANS.name, ROUTE_CANDIDATES.name, OBSERVED_ROUTES.name)
        return TableAccess((*reads, PUBLISHED_MARKS.name), needs=OUTCOMES.name)


def run(context: Context, options: ReportOptions) -> ReportResult:
    """Write an HTML report on the routed messages as report.html in the --out folder."""
    from clwl_spark.lakehouse.store.sizing import sized_for_lake
    from clwl_spark.tools.report.write import write_report

    with sized_for_lake(context.source):
        return write_report(context.during(options.span_in(context.zone)), options.out, sweeps=True)


def show(_context: Context, _options: ReportOptions, result: ReportResult) -> TextParts:
    from clwl_spark.cli.screen.verdicts import verdict_lines
    from clwl_spark.tools.report.write import episode_lines, present_lines, totals_text

    history = result.traffic.history
    yield from verdict_lines(result.traffic.verdict.assessment)
    yield history.routed.period.text
    yield from episode_lines(result.traffic, _SHOWN_CAUSES)
    yield totals_text(result.traffic)
    if basis := history.routed.basis:
        yield basis.text
    yield from present_lines(history, _SHOWN_CAUSES)
    yield f"Report: {result.file}"


def main(common: Common, options: ReportOptions) -> int:
    """Write an HTML report on the routed messages: the verdict, its causes and a map of the flows.

    The report begins with what went wrong in the period, when and why. It then shows arrivals and
    failures over time, what is broken now, and each host's peak hour while each queue manager is
    down. It is one file that works offline and can be printed.

    [bold]Examples[/bold]

    clwl report --lake build/lake --out build/report

    clwl report --lake build/lake --out build/report --since 2026-03-03 --until 2026-03-04
    """
    return execute(common, options, run, show)
