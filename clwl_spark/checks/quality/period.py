"""The period of puts that a validation of outcomes is limited to."""

from dataclasses import dataclass
from datetime import datetime
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.tables import OUTCOMES, TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.moments import DAY, micros, moment_at, moment_text


@dataclass(frozen=True, slots=True)
class PutPeriod:
    """The puts from `since` to before `until`. Without either, it includes every row."""

    since: datetime | None = None
    until: datetime | None = None

    def __bool__(self) -> bool:
        return self.since is not None or self.until is not None

    def __str__(self) -> str:
        ends = (("from", self.since), ("before", self.until))
        return " and ".join(f"{word} {moment_text(x, 'seconds')}" for word, x in ends if x)

    def includes(self, margin: int = 0) -> Column:
        """Return the condition on `put_time`, widened by some microseconds."""
        time, inside = F.col(c.PUT_TIME), F.lit(True)
        if self.since is not None:
            inside &= time >= F.lit(moment_at(micros(self.since) - margin))
        if self.until is not None:
            inside &= time < F.lit(moment_at(micros(self.until) + margin))
        return inside

    def limit(self, rows: DataFrame) -> DataFrame:
        """Keep the rows of the period, if they have a put time."""
        return rows.where(self.includes()) if self and c.PUT_TIME in rows.columns else rows

    def source(self, lake: TableSource) -> TableSource:
        """Return the lake's tables, with only the period's puts."""
        if not self:
            return lake
        timed = [x for x, table in TABLES.items() if c.PUT_TIME in table.names and lake.exists(x)]
        return MemoryTables.over(lake, {x: self.limit(lake.read(x)) for x in timed})

    def consecutive_outcomes(self, lake: TableSource) -> DataFrame:
        """Return the period's outcomes, and any that a sender routed between them.

        Put times need not follow put_seq, and a round robin with gaps would look unbalanced.
        """
        outcomes = lake.read_or_empty(OUTCOMES.name)
        if not self:
            return outcomes
        ends = (F.min(c.PUT_SEQ).alias("first_seq"), F.max(c.PUT_SEQ).alias("last_seq"))
        ranges = self.limit(outcomes).groupBy(c.QMGR).agg(*ends)
        near = outcomes.where(self.includes(DAY)).join(F.broadcast(ranges), c.QMGR)
        is_between = F.col(c.PUT_SEQ).between(F.col("first_seq"), F.col("last_seq"))
        return near.where(is_between).select(*outcomes.columns)


ALL_PUTS: Final = PutPeriod()
