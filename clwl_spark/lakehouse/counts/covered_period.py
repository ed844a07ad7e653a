"""The period that an answer covers, as every command states it.

A lake's `span` is the period that the user has asked for. It is false if there is no such limit.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime
from functools import reduce

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.stored import stored_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import outermost_times
from clwl_spark.lakehouse.store.uncounted import uncounted_times
from clwl_spark.rows import without_empty
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.tables import MESSAGES, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import FIRST_PUT, LAST_PUT, OUTCOME_HOP
from clwl_spark.tables.hops import HOP
from clwl_spark.tables.timestamps import (
    format_timestamp,
    optional_datetime,
    optional_timestamp,
    to_epoch_micros,
)
from clwl_spark.time_options import ALL_TIME, TimeSpan


@dataclass(frozen=True, slots=True)
class CoveredPeriod:
    """The requested period, and the times of the first and last put in it; None = no puts."""

    span: TimeSpan = ALL_TIME
    first_put: datetime | None = None
    last_put: datetime | None = None
    estimated_under: str | None = None
    """The snapshot that all puts are applied to, if some were put while it was not in force."""

    @classmethod
    def spanning(cls, times: Iterable[datetime | None]) -> "CoveredPeriod":
        """Return the period from the first to the last of some put times."""
        known = [time for time in times if time]
        return cls(first_put=min(known, default=None), last_put=max(known, default=None))

    @property
    def text(self) -> str:
        """A sentence that states the period."""
        if not (self.first_put and self.last_put):
            return f"Period: {self.span.text or 'the whole lake'}. It has no puts to count."
        first = format_timestamp(self.first_put, "seconds")
        last = format_timestamp(self.last_put, "seconds")
        period = self.span.text or f"all puts, from {first} to {last}"
        text = f"Period: {period}."
        if self.estimated_under:
            text += (
                f" The counts are estimates: snapshot {self.estimated_under} is applied to puts "
                "from times when it was not in force."
            )
        return text

    def to_json(self) -> dict[str, str | None]:
        """Return the value of a document's key `period`."""
        document = self.span.to_json() | {
            "first_put": optional_timestamp(self.first_put),
            "last_put": optional_timestamp(self.last_put),
        }
        return document | without_empty({"estimated_under": self.estimated_under})


def covered_period(lake: Lake, table: str = OUTCOMES.name) -> CoveredPeriod:
    """Return a lake's period, with the first and last put that a table has in it."""
    # Each message stands for a range of one time, so that it can be combined with rows of counts.
    first_and_last = (c.PUT_TIME, F.col(c.PUT_TIME).alias(LAST_PUT))
    if table == OUTCOMES.name:
        counts, missing = stored_counts(lake, uncounted_times(lake))
        if not is_known_empty(counts):
            rows = counts.select(F.col(FIRST_PUT).alias(c.PUT_TIME), LAST_PUT)
            if missing:
                rows = rows.union(lake.read_times(table, missing).select(*first_and_last))
            return period_of(rows, lake.span)
    if lake.span:
        return period_of(lake.read_or_empty(table).select(*first_and_last), lake.span)

    # The log's statistics show which files can have the first and the last put.
    ends = outermost_times(lake, table)
    put_times = (lake.read_times(table, times).select(*first_and_last) for times in ends)
    return period_of(reduce(DataFrame.union, put_times))


def period_of(rows: DataFrame, span: TimeSpan = ALL_TIME) -> CoveredPeriod:
    """Return the period from the first `put_time` to the last `last_put` of weighted rows.

    A weighted row stands for the messages that were put between these two times. `span` is the
    period that was requested.
    """
    times = rows.agg(F.unix_micros(F.min(c.PUT_TIME)), F.unix_micros(F.max(LAST_PUT)))
    ((first, last),) = times.collect()
    return CoveredPeriod(span, optional_datetime(first), optional_datetime(last))


def period_of_totals(totals: pa.Table, span: TimeSpan = ALL_TIME) -> CoveredPeriod:
    """Return the period of the outcomes in `Counts.totals`, without a query."""
    outcomes = totals.filter(pc.equal(totals[HOP], OUTCOME_HOP))
    first = optional_datetime(pc.min(outcomes[FIRST_PUT]).as_py())
    last = optional_datetime(pc.max(outcomes[LAST_PUT]).as_py())
    return CoveredPeriod(span, first, last)


def replayed_period(lake: Lake, snapshot_id: str | None) -> CoveredPeriod | None:
    """Return the period of the loaded messages, for an answer that applies one snapshot to them.

    The period is marked as an estimate if another snapshot than `snapshot_id` was in force at the
    first or the last put. The result is None if there are no messages and no period was requested.
    """
    if lake.exists(MESSAGES.name):
        period = covered_period(lake, MESSAGES.name)
    else:
        period = CoveredPeriod(lake.span)
    if not (period.first_put and period.last_put):
        return period if lake.span else None
    # Without a snapshot to compare with, nothing is marked as an estimate.
    if snapshot_id is None:
        return period

    catalog = snapshot_catalog(lake)
    at_first_put = catalog.in_force(to_epoch_micros(period.first_put))
    at_last_put = catalog.in_force(to_epoch_micros(period.last_put))
    if at_first_put == at_last_put == snapshot_id:
        return period
    return replace(period, estimated_under=snapshot_id)
