"""The report's page, written into a folder."""

from dataclasses import replace
from pathlib import Path

from clwl_spark.checks.findings import Finding
from clwl_spark.delta.lake import Lake
from clwl_spark.errors import UsageError
from clwl_spark.present.output_files import write_whole
from clwl_spark.present.report.data import ReportData
from clwl_spark.present.report.page import page
from clwl_spark.present.report.reading import Diagnose, read_report
from clwl_spark.present.report.surprises import surprises
from clwl_spark.routing.options import RouteOptions


def write_report(
    lake: Lake, out: Path, how: RouteOptions, diagnose: Diagnose | None = None, warning: str = ""
) -> tuple[Path, ReportData, list[Finding]]:
    """Write the page into a folder; the file, what is on it, and the surprises.

    Raises:
        MissingLakeError, NothingRoutedError: as `present.report.reading.read_report`.
        CannotWriteError, UsageError: as `present.output_files.write_whole`.
    """
    refuse_file(out)
    data = replace(read_report(lake, how, diagnose), warning=warning)
    file = out / "report.html"
    write_whole(file, page(data), "report")
    return file, data, surprises(data)


def refuse_file(out: Path) -> None:
    """Refuse what can be no folder before anything is read; nothing is made yet.

    Raises:
        UsageError: it is a file, or below one.
    """
    existing = next(x for x in (out, *out.absolute().parents) if x.exists())
    if not existing.is_dir():
        raise UsageError(
            f"cannot write the report into {out}, because {existing} is a file. Specify a folder "
            "with --out"
        )
