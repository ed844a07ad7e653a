"""Derive the periods and holes of all of a lake's sources."""

from collections.abc import Callable, Iterable
from typing import Final

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.coverage.definitions import definition_periods
from clwl_spark.lakehouse.coverage.feeds import feed_periods
from clwl_spark.lakehouse.coverage.periods import SourcePeriod, join_periods
from clwl_spark.lakehouse.coverage.repeated_hours import repeated_hour_holes
from clwl_spark.lakehouse.coverage.schedules import with_stored_schedule
from clwl_spark.lakehouse.coverage.scrapes import all_status_periods

Deriver = Callable[[Context], Iterable[SourcePeriod]]
"""Yields the periods of one kind of source, for all time. It reads only small tables."""

DERIVERS: Final[tuple[Deriver, ...]] = (
    feed_periods,
    definition_periods,
    all_status_periods,
    repeated_hour_holes,
)


def read_coverage(context: Context) -> list[SourcePeriod]:
    """Return the periods of all sources for all time, by kind, source and start."""
    whole = with_stored_schedule(context.for_all_time())
    return join_periods(period for derive in DERIVERS for period in derive(whole))
