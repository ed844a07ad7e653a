"""`clwl report`: the routed messages, as one HTML page."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Final

from clwl_spark.commands.base.options import REQUIRED, Options, TableAccess, TextParts, flag
from clwl_spark.commands.base.runner import Common, execute
from clwl_spark.errors import UsageError

if TYPE_CHECKING:
    from clwl_spark.pipeline.context import Context
    from clwl_spark.render.report.write import ReportResult

_SHOWN_CAUSES: Final = 5


@dataclass(frozen=True)
class ReportOptions(Options):
    out: Path = flag("--out DIR", "Folder to write report.html to.", default=REQUIRED, kind=Path)

    def __post_init__(self) -> None:
        existing = next(x for x in (self.out, *self.out.absolute().parents) if x.exists())
        if not existing.is_dir():
            raise UsageError(
                f"cannot write the report into {self.out}, because {existing} is a file. Specify "
                "a folder with --out"
            )

    def table_access(self) -> TableAccess:
        """Return the tables that `clwl report` reads: configuration, messages and routes."""
        from clwl_spark.tables import (
            OBSERVED_ROUTES,
            OUTCOMES,
            ROUTE_CANDIDATES,
            ROUTE_PLANS,
            ROUTED,
        )

        reads = (*ROUTED, ROUTE_PLANS.name, ROUTE_CANDIDATES.name, OBSERVED_ROUTES.name)
        return TableAccess(reads, needs=OUTCOMES.name)


def run(context: Context, options: ReportOptions) -> ReportResult:
    """Write an HTML report on the routed messages as report.html in the --out folder."""
    from clwl_spark.render.report.write import write_report

    return write_report(context, options.out)


def show(_context: Context, _options: ReportOptions, result: ReportResult) -> TextParts:
    """Yield a terminal summary of the HTML report: verdict, totals, main causes and file name."""
    from clwl_spark.render.report.write import totals_text
    from clwl_spark.render.verdicts import verdict_lines

    yield from verdict_lines(result.traffic.assessment)
    yield totals_text(result.data)
    causes = (result.causes or result.surprises)[:_SHOWN_CAUSES]
    yield from (f"  {at}. {x.summary}" for at, x in enumerate(causes, 1))
    yield f"Report: {result.file}"


def main(common: Common, options: ReportOptions) -> int:
    """Write an HTML report on the routed messages: the verdict, its causes and a map of the flows.

    The report is a saved copy of the explorer's views, with the shares and rules of the first hop.
    It is one file that works offline and can be printed.

    [bold]Examples[/bold]

    clwl report --lake build/lake --out build/report

    clwl report --lake build/lake --out build/report --json
    """
    return execute(common, options, run, show)
