"""Wait for a daily job's turn. A job that does not get it leaves no old report, and alerts."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.job.alert import alert_of_error
from clwl_spark.lakehouse.job.report import clear_daily_report
from clwl_spark.lakehouse.job.settings import JobSettings
from clwl_spark.lakehouse.runs.lock import lake_turn


@contextmanager
def taking_turn(context: Context, settings: JobSettings) -> Iterator[None]:
    """Wait until nobody else writes to the lake, and keep the others out during the block.

    The block must include `mark_reported`, or the next job would report this one's puts too.
    """
    with ExitStack() as stack:
        try:
            clear_daily_report(settings.report)
            stack.enter_context(lake_turn(context.lake, context.settings))
        except Exception as error:
            if settings.on_failure:
                alert_of_error(settings.on_failure, context.source.root, error)
            raise
        yield
