"""Sets of put times, as ranges that readers can skip files by.

FIRST is the earliest time that a table can hold, and END is just after the latest. They stand for
an open start and an open end.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from itertools import chain
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.periods import time_literal
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import FIRST, LAST, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan

END: Final = LAST + 1
_MAX_RANGES: Final = 6
"""It keeps the conditions short."""


@dataclass(frozen=True, slots=True)
class TimeRanges:
    """Sorted, disjoint (start, exclusive end) in microseconds. A null time counts as FIRST."""

    ranges: tuple[tuple[int, int], ...] = ()

    @classmethod
    def of(cls, ranges: Iterable[tuple[int, int]]) -> "TimeRanges":
        """Return the union of ranges that may overlap or be empty."""
        clamped = sorted((max(start, FIRST), min(end, END)) for start, end in ranges)
        starts: list[int] = []
        ends: list[int] = []
        for start, end in clamped:
            if ends and start <= ends[-1]:  # It touches or overlaps the previous range.
                ends[-1] = max(end, ends[-1])
            elif start < end:
                starts.append(start)
                ends.append(end)
        return cls(tuple(zip(starts, ends, strict=True)))

    @classmethod
    def during(cls, span: TimeSpan) -> "TimeRanges":
        """Return the times of --since and --until, which never select a null time."""
        # FIRST stands for a null time, so --until alone starts just after it.
        open_start = FIRST + 1 if span.until else FIRST
        return cls.of([(micros_or(span.since, open_start), micros_or(span.until, END))])

    def __bool__(self) -> bool:
        return bool(self.ranges)

    def __or__(self, other: "TimeRanges") -> "TimeRanges":
        return self.of([*self.ranges, *other.ranges])

    def __invert__(self) -> "TimeRanges":
        bounds = [FIRST, *chain.from_iterable(self.ranges), END]
        return self.of(zip(bounds[::2], bounds[1::2], strict=True))

    def __and__(self, other: "TimeRanges") -> "TimeRanges":
        return ~(~self | ~other)

    @property
    def start(self) -> int:
        """The earliest time; END if there is none."""
        return min((start for start, _ in self.ranges), default=END)

    @property
    def end(self) -> int:
        """The exclusive end of the last range; FIRST if there is none."""
        return max((end for _, end in self.ranges), default=FIRST)

    def __contains__(self, time: int) -> bool:
        return any(start <= time < end for start, end in self.ranges)

    def rounded(self, unit: int) -> "TimeRanges":
        """Widen the ranges to multiples of `unit`, and join the closest until few are left."""
        widened = self.of((start - start % unit, end + -end % unit) for start, end in self.ranges)
        # Only the longest gaps are kept, which joins the ranges on both sides of each other gap.
        longest_first = sorted((~widened).ranges, key=lambda gap: gap[1] - gap[0], reverse=True)
        # A gap lies before the first range, and one after each range.
        kept_gaps = self.of(longest_first[: _MAX_RANGES + 1])
        return ~kept_gaps

    def spans(self) -> Iterator[TimeSpan]:
        """Yield each range as datetimes, with None for an open start or end."""
        for start, end in self.ranges:
            yield TimeSpan(_limit_or_none(start), _limit_or_none(end))

    @property
    def hull(self) -> TimeSpan:
        """The period from the first range to the last. There must be one."""
        spans = list(self.spans())
        return TimeSpan(spans[0].since, spans[-1].until)

    @property
    def sql(self) -> str:
        """The condition on put_time, for Spark and delta-rs."""
        alternatives = []
        for start, end in self.ranges:
            alternatives.append(f"({_range_sql(start, end)})")
            if start == FIRST:  # A null time counts as FIRST.
                alternatives.append(f"{c.PUT_TIME} IS NULL")
        return " OR ".join(alternatives) or "false"

    @property
    def condition(self) -> Column:
        """The condition on put_time, for a DataFrame."""
        time = F.col(c.PUT_TIME)
        in_any_range = F.lit(False)
        for start, end in self.ranges:
            before_end = time < F.timestamp_micros(F.lit(end)) if end < END else F.lit(True)
            if start == FIRST:  # A null time counts as FIRST.
                in_any_range |= before_end | time.isNull()
            else:
                in_any_range |= before_end & (time >= F.timestamp_micros(F.lit(start)))
        return in_any_range

    @property
    def arrow_condition(self) -> pc.Expression:
        """The condition on put_time, for an Arrow table."""
        time = pc.field(c.PUT_TIME).cast(pa.int64())
        in_any_range = pc.scalar(False)
        for start, end in self.ranges:
            before_end = time < end if end < END else pc.scalar(True)
            if start == FIRST:  # A null time counts as FIRST.
                in_any_range |= before_end | time.is_null()
            else:
                in_any_range |= before_end & (time >= start)
        return in_any_range


def micros_or(time: datetime | None, default: int) -> int:
    """Convert a time to microseconds. A missing one becomes `default`, such as FIRST or LAST."""
    return default if time is None else to_epoch_micros(time)


def _range_sql(start: int, end: int) -> str:
    bounds = []
    if start > FIRST:
        bounds.append(f"{c.PUT_TIME} >= {time_literal(start)}")
    if end < END:
        bounds.append(f"{c.PUT_TIME} < {time_literal(end)}")
    return " AND ".join(bounds) or f"{c.PUT_TIME} IS NOT NULL"


def _limit_or_none(bound: int) -> datetime | None:
    """Convert a range's start or end to a datetime; None if the range is open on that side."""
    return None if bound in (FIRST, END) else from_epoch_micros(bound)


NEVER: Final = TimeRanges()
ALWAYS: Final = ~NEVER
