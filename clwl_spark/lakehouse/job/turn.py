"""Let the daily jobs of a lake take turns, so that a backfill may start several at once."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.job.alert import alert_of_error
from clwl_spark.lakehouse.job.report import clear_daily_report
from clwl_spark.lakehouse.job.settings import JobSettings
from clwl_spark.lakehouse.runs.lock import one_job


@contextmanager
def taking_turn(context: Context, settings: JobSettings) -> Iterator[None]:
    """Wait until no other daily job runs on the lake, and keep the others out during the block.

    The block must include `mark_reported`, or the next job would report this one's puts too.
    """
    with ExitStack() as stack:
        try:
            clear_daily_report(settings.report)
            stack.enter_context(one_job(context.lake, context.settings.job_wait.total_seconds()))
        except Exception as error:
            if settings.on_failure:
                alert_of_error(settings.on_failure, context.source.root, error)
            raise
        yield
