"""Sets of put times, as ranges that readers can skip files by."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column
from pyspark.sql import functions as F

from clwl_spark.store.periods import time_literal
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
        merged: list[tuple[int, int]] = []
        for start, end in sorted((max(x, FIRST), min(y, END)) for x, y in ranges):
            if merged and start <= merged[-1][1]:
                merged[-1] = merged[-1][0], max(end, merged[-1][1])
            elif start < end:
                merged.append((start, end))
        return cls(tuple(merged))

    @classmethod
    def during(cls, span: TimeSpan) -> "TimeRanges":
        """Return the times of --since and --until, which never select a null time."""
        start = to_epoch_micros(span.since) if span.since else FIRST + bool(span)
        return cls.of([(start, to_epoch_micros(span.until) if span.until else END)])

    def __bool__(self) -> bool:
        return bool(self.ranges)

    def __or__(self, other: "TimeRanges") -> "TimeRanges":
        return self.of([*self.ranges, *other.ranges])

    def __invert__(self) -> "TimeRanges":
        bounds = [FIRST, *(y for x in self.ranges for y in x), END]
        return self.of(zip(bounds[::2], bounds[1::2], strict=True))

    def __and__(self, other: "TimeRanges") -> "TimeRanges":
        return ~(~self | ~other)

    @property
    def start(self) -> int:
        """The earliest time; END if there is none."""
        return self.ranges[0][0] if self.ranges else END

    @property
    def end(self) -> int:
        """The exclusive end of the last range; FIRST if there is none."""
        return self.ranges[-1][1] if self.ranges else FIRST

    def __contains__(self, time: int) -> bool:
        return any(start <= time < end for start, end in self.ranges)

    def rounded(self, unit: int) -> "TimeRanges":
        """Widen the ranges to multiples of `unit`, and join the closest until few are left."""
        whole = self.of((x - x % unit, y + -y % unit) for x, y in self.ranges)
        gaps = sorted((~whole).ranges, key=lambda x: x[0] - x[1])
        return ~self.of(gaps[: _MAX_RANGES + 1])

    def spans(self) -> Iterator[TimeSpan]:
        for start, end in self.ranges:
            yield TimeSpan(
                *(None if x in (FIRST, END) else from_epoch_micros(x) for x in (start, end))
            )

    @property
    def hull(self) -> TimeSpan:
        """The period from the first range to the last. There must be one."""
        spans = list(self.spans())
        return TimeSpan(spans[0].since, spans[-1].until)

    @property
    def sql(self) -> str:
        """The condition on put_time, for Spark and delta-rs."""
        parts = []
        for start, end in self.ranges:
            bounds = [f"{c.PUT_TIME} >= {time_literal(start)}"] if start > FIRST else []
            bounds += [f"{c.PUT_TIME} < {time_literal(end)}"] if end < END else []
            parts.append(f"({' AND '.join(bounds) or f'{c.PUT_TIME} IS NOT NULL'})")
            parts += [f"{c.PUT_TIME} IS NULL"] if start == FIRST else []
        return " OR ".join(parts) or "false"

    @property
    def condition(self) -> Column:
        """The same for a DataFrame."""
        time, result = F.col(c.PUT_TIME), F.lit(False)
        for start, end in self.ranges:
            before = time < F.timestamp_micros(F.lit(end)) if end < END else F.lit(True)
            after = time >= F.timestamp_micros(F.lit(start))
            result |= before | time.isNull() if start == FIRST else before & after
        return result

    @property
    def arrow_condition(self) -> pc.Expression:
        """The same for an Arrow table."""
        time = pc.field(c.PUT_TIME).cast(pa.int64())
        result = pc.scalar(False)
        for start, end in self.ranges:
            before = time < end if end < END else pc.scalar(True)
            result |= before | time.is_null() if start == FIRST else before & (time >= start)
        return result


NEVER: Final = TimeRanges()
ALWAYS: Final = ~NEVER
