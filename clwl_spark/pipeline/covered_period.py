"""The period that an answer covers, as every command states it."""

from dataclasses import dataclass
from datetime import datetime

from pyspark.sql import functions as F

from clwl_spark.store.lake import Lake
from clwl_spark.tables import OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros
from clwl_spark.time_options import ALL_TIME, TimeSpan


@dataclass(frozen=True, slots=True)
class CoveredPeriod:
    """The requested period, and the times of the first and last put in it; None = no puts."""

    span: TimeSpan = ALL_TIME
    first_put: datetime | None = None
    last_put: datetime | None = None

    @property
    def text(self) -> str:
        """A sentence that states the period."""
        if not (self.first_put and self.last_put):
            return f"Period: {self.span.text or 'the whole lake'}. It has no puts to count."
        first, last = (format_timestamp(x, "seconds") for x in (self.first_put, self.last_put))
        return f"Period: {self.span.text or f'all puts, from {first} to {last}'}."

    def to_json(self) -> dict[str, str | None]:
        """Return the value of a document's key `period`."""
        puts = {"first_put": self.first_put, "last_put": self.last_put}
        return self.span.to_json() | {x: y and format_timestamp(y) for x, y in puts.items()}


def covered_period(lake: Lake, table: str = OUTCOMES.name) -> CoveredPeriod:
    """Return a lake's period, with the first and last put that a table has in it."""
    bounds = (F.unix_micros(x(c.PUT_TIME)) for x in (F.min, F.max))
    (times,) = lake.read_or_empty(table).agg(*bounds).collect()
    return CoveredPeriod(lake.span, *(None if x is None else from_epoch_micros(x) for x in times))
