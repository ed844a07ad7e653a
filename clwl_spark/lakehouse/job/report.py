"""The daily job's step `report`: write the HTML report, if the user has asked for one."""

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.job.result import DailyResult
from clwl_spark.lakehouse.job.settings import ReportWriter
from clwl_spark.lakehouse.job.verdict import with_failed_steps
from clwl_spark.spark.filesystem.locations import Location


def write_daily_report(
    context: Context, writer: ReportWriter | None, result: DailyResult, *, is_whole_lake: bool
) -> Location | None:
    """Write the report on the context's puts, and return its file; None without a writer."""
    if not writer:
        return None
    account = with_failed_steps(result).puts
    if result.puts.dispositions is None and not is_whole_lake:
        # There are no routed puts to show, but the last job's report must not remain.
        doubts = [f"Doubt: {doubt.text}" for doubt in account.doubts[1:]]
        return writer.write_text([account.assessment.sentence, *doubts])
    failure = account.assessment if account.failed_gates or result.load_error else None
    return writer.write_page(context, result.choice_changes, failure)
