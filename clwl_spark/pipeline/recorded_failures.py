"""Failures in MQ's own records, which contradict a prediction that every message arrives.

Routing cannot predict a failure whose cause no snapshot shows, such as a queue that was full for a
few minutes.
"""

from datetime import timedelta

from pyspark.sql import functions as F

from clwl_spark.store.lake import Lake
from clwl_spark.tables import OBSERVED_ROUTES, QUEUE_MANAGERS, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import NEWEST_PUT_TIME
from clwl_spark.time_options import TimeSpan


def count_recorded_failures(lake: Lake, span: TimeSpan, *, since_previous_run: bool) -> int:
    """Count the failed puts of applications, and the dead letters of channels, in a period.

    A failed MQOPEN counts as a failed put. Tools probe for SYSTEM objects, and a channel retries
    a failed put, so neither of those counts.

    Args:
        since_previous_run: extend the period back to the last put of the run before it.
    """
    if not lake.exists(OBSERVED_ROUTES.name):
        return 0
    if since_previous_run and span.since:
        ends = lake.in_memory(RUNS.name, names=[NEWEST_PUT_TIME])[0].drop_null().to_pylist()
        starts = (x + timedelta(microseconds=1) for x in ends if x < span.since)
        span = TimeSpan(max(starts, default=None), span.until)
    qmgrs = lake.in_memory(QUEUE_MANAGERS.name, names=[c.DEADQ])
    dead_letter_queues = [*filter(None, qmgrs[0].unique().to_pylist())]
    is_dead_letter = (
        F.col(c.OBJECT_NAME).isin(dead_letter_queues) if dead_letter_queues else F.lit(False)
    )
    is_refused = (F.col(c.REASON) != 0) & ~F.col(c.OBJECT_NAME).startswith("SYSTEM.")
    is_own = F.isnull(c.INBOUND_CHANNEL)
    has_failed = (is_own & is_refused) | (~is_own & is_dead_letter)
    return lake.during(span).read(OBSERVED_ROUTES.name).where(has_failed).count()
