"""The daily job's step `report`: write the HTML report, if the user has asked for one."""

from html import escape

from clwl_spark.filesystem.locations import Location
from clwl_spark.job.result import DailyResult
from clwl_spark.job.verdict import with_failed_steps
from clwl_spark.pipeline.context import Context


def write_daily_report(
    context: Context, folder: Location | None, result: DailyResult, *, is_whole_lake: bool
) -> Location | None:
    """Write the report on the context's puts, and return its file; None without a folder."""
    if not folder:
        return None
    if result.puts.dispositions is None and not is_whole_lake:
        return _write_verdict(folder, result)
    # The report stands on most of the analyses, which a job without one never loads.
    from clwl_spark.render.report.write import write_report  # noqa: PLC0415

    return write_report(context, folder, result.choice_changes).file


def _write_verdict(folder: Location, result: DailyResult) -> Location:
    """Write a page for a job without routed puts, so that the last job's report does not remain."""
    from clwl_spark.render.output_files import html_page, write_page  # noqa: PLC0415

    account = with_failed_steps(result).puts
    lines = [account.assessment.sentence, *(f"Doubt: {x.text}" for x in account.doubts[1:])]
    body = "".join(f"<p>{escape(line)}</p>" for line in lines)
    file = folder / "report.html"
    write_page(file, html_page("Routing report", "", f"<h1>Routing report</h1>{body}"), "report")
    return file
