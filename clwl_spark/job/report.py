"""The daily job's step `report`: write the HTML report, if the user has asked for one."""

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
    # The report stands on most of the analyses, which a job without one never loads.
    from clwl_spark.render.report.write import write_report, write_text_report  # noqa: PLC0415

    if result.puts.dispositions is None and not is_whole_lake:
        # There are no routed puts to show, but the last job's report must not remain.
        account = with_failed_steps(result).puts
        doubts = [f"Doubt: {doubt.text}" for doubt in account.doubts[1:]]
        return write_text_report(folder, [account.assessment.sentence, *doubts])
    return write_report(context, folder, result.choice_changes).file
