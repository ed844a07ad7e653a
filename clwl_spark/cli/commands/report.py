"""`clwl report`: what was routed, as a page."""

from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

import typer

from clwl_spark.cli.options import Common, run_command


@dataclass(frozen=True, slots=True)
class ReportWords:
    """Options of `clwl report`."""

    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Folder to write report.html to.")
    ]


def report(common: Common, options: ReportWords) -> int:
    """Write an HTML report on the routed messages: the verdict, its causes and a map of the flows.

    The report is a saved copy of the explorer's views, with the shares and rules of the first hop.
    It is one file that works offline and can be printed.

    [bold]Examples[/bold]

    clwl report --lake build/lake --out build/report

    clwl report --lake build/lake --out build/report --json
    """
    return run_command("report", common, options)
