"""The daily job's step `report`: write the HTML report, if the user has asked for one."""

from datetime import UTC, datetime

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.job.result import DailyResult
from clwl_spark.lakehouse.job.settings import ReportWriter
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.spark.filesystem.locations import Location
from clwl_spark.tables.timestamps import format_timestamp


def clear_daily_report(writer: ReportWriter | None) -> None:
    """Replace the last job's report, whose OK must not remain if this job stops or is killed."""
    if writer:
        start = format_timestamp(datetime.now(UTC), "seconds")
        text = f"the job that started at {start} has not finished. If it has stopped, see its log."
        writer.write_text([Assessment(Verdict.UNKNOWN, text).sentence])


def write_daily_report(
    context: Context, writer: ReportWriter | None, result: DailyResult, *, is_whole_lake: bool
) -> Location | None:
    """Write the report on the context's puts, and return its file; None without a writer."""
    if not writer:
        return None
    if result.puts.dispositions is None and not is_whole_lake:
        # There are no routed puts to show.
        doubts = [f"Doubt: {doubt.text}" for doubt in result.puts.doubts[1:]]
        return writer.write_text([result.assessment.sentence, *doubts])
    return writer.write_page(context, result.period_verdict)
