"""The rows of a period of put times, as a condition for each backend."""

import json
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.tables import HOPS, MESSAGES, OBSERVED_ROUTES, OUTCOMES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import HELD_MESSAGES, RECORDED_RESULTS
from clwl_spark.tables.changes import PREVIOUS_ROWS
from clwl_spark.tables.timestamps import format_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan

OneOf = Callable[[str, Sequence[str]], str]
"""Builds `column IN (values)`. Spark and delta-rs quote strings differently."""
PERIOD_COLUMNS: Final = (c.QMGR, c.PUT_SEQ, c.PUT_TIME)
TIMED_TABLES: Final = frozenset(
    table.name
    for table in (
        MESSAGES,
        OUTCOMES,
        HOPS,
        HELD_MESSAGES,
        RECORDED_RESULTS,
        REJECTED_MESSAGES,
        OBSERVED_ROUTES,
        PREVIOUS_ROWS,
    )
)
"""The tables to which --since and --until apply."""


def file_bounds(span: TimeSpan) -> tuple[dict[str, int], dict[str, int]]:
    """Return a period's start and end by column, for skipping files by their statistics."""
    start = {c.PUT_TIME: to_epoch_micros(span.since)} if span.since else {}
    end = {c.PUT_TIME: to_epoch_micros(span.until)} if span.until else {}
    return start, end


def put_during(rows: DataFrame, span: TimeSpan) -> DataFrame:
    """Select the rows whose put_time is in a period, in a form that lets engines skip files."""
    time = F.col(c.PUT_TIME)
    if span.since:
        rows = rows.where(time >= F.timestamp_micros(F.lit(to_epoch_micros(span.since))))
    if span.until:
        rows = rows.where(time < F.timestamp_micros(F.lit(to_epoch_micros(span.until))))
    return rows


@dataclass(frozen=True, slots=True)
class Period:
    """The puts from a time on. A row without a put_time is in no period.

    Attributes:
        since: in microseconds; None = from the beginning.
        stragglers: (qmgr, put_seq) of senders whose put times do not follow put_seq at `since`.
            Their rows with a higher put_seq are in the period, too.
        earliest: none of those rows is earlier, which lets readers skip files.
        kept: (qmgr, put_seq) of senders with an earlier put that is dated far ahead. Their rows up
            to that put_seq are not in the period.
    """

    since: int | None = None
    stragglers: tuple[tuple[str, int], ...] = ()
    earliest: int | None = None
    kept: tuple[tuple[str, int], ...] = ()

    @property
    def start(self) -> int | None:
        """The earliest put time in the period, in microseconds; None = from the beginning."""
        return self.earliest if self.stragglers else self.since

    @property
    def at_least(self) -> dict[str, int]:
        """The period's lowest put_time, by column name, for skipping files by their statistics."""
        return {} if self.start is None else {c.PUT_TIME: self.start}

    @property
    def columns(self) -> list[str]:
        """The columns needed to decide whether a put is in the period."""
        return [*PERIOD_COLUMNS] if self.stragglers or self.kept else [c.PUT_TIME]

    def sql(self, one_of: OneOf) -> str:
        """Return the SQL condition that selects the puts in the period.

        `one_of` builds an IN condition in the SQL dialect of the engine that will run it.
        """
        if self.since is None or self.start is None:
            return f"{c.PUT_TIME} IS NOT NULL"

        inside = f"{c.PUT_TIME} >= {time_literal(self.since)}"
        if self.stragglers:
            straggling = _compare_put_seq(self.stragglers, ">", one_of)
            # A bound outside the OR lets readers skip files.
            lower_bound = f"{c.PUT_TIME} >= {time_literal(self.start)}"
            inside = f"{lower_bound} AND {_join_with_or([inside, *straggling])}"
        if not self.kept:
            return inside

        is_kept = _join_with_or(_compare_put_seq(self.kept, "<=", one_of))
        # With a null, NOT would give null and leave the row out of the period.
        return f"{inside} AND ({c.QMGR} IS NULL OR {c.PUT_SEQ} IS NULL OR NOT {is_kept})"

    def mask(self, rows: pa.RecordBatch) -> pa.Array:
        """Return a Boolean mask of the Arrow rows whose put is in the period."""
        times = rows[c.PUT_TIME].cast(pa.int64())
        if self.since is None:
            return times.is_valid()
        inside = pc.greater_equal(times, self.since)
        if self.stragglers:
            is_later = _is_later(rows, self.stragglers)
            is_straggler = pc.and_(is_later, pc.greater_equal(times, self.earliest))
            # It is null for other senders. As in SQL, true OR null must be true.
            inside = pc.or_kleene(inside, is_straggler)
        # A sender's rows up to its `kept` put_seq are left out. The test is null for other senders,
        # whose rows stay in.
        if self.kept:
            is_not_kept = _is_later(rows, self.kept).fill_null(True)
            inside = pc.and_(inside, is_not_kept)
        return inside.fill_null(False)

    def to_text(self) -> str:
        """Serialize the period of put times as JSON."""
        fields = asdict(self)
        if not self.kept:
            del fields["kept"]  # The text then stays as it was before that field existed.
        return json.dumps(fields)

    @classmethod
    def from_text(cls, text: str) -> "Period":
        """Parse a period of put times from its JSON text."""
        fields = json.loads(text)
        for name in ("stragglers", "kept"):
            pairs = fields.get(name, ())
            fields[name] = tuple(map(tuple, pairs))  # JSON turned the tuples into lists.
        return cls(**fields)


def _compare_put_seq(
    positions: Sequence[tuple[str, int]], operator: str, one_of: OneOf
) -> list[str]:
    """Return a SQL condition for each (qmgr, put_seq), which compares that sender's put_seq."""
    return [
        f"({one_of(c.QMGR, [qmgr])} AND {c.PUT_SEQ} {operator} {put_seq:d})"
        for qmgr, put_seq in positions
    ]


def _is_later(rows: pa.RecordBatch, positions: Sequence[tuple[str, int]]) -> pa.Array:
    """Return a mask of rows whose put_seq exceeds their queue manager's in `positions`.

    It is null for queue managers that are not listed.
    """
    qmgrs, put_seqs = zip(*positions, strict=True)
    qmgr_index = pc.index_in(rows[c.QMGR], pa.array(qmgrs))
    limit_of_row = pa.array(put_seqs).take(qmgr_index)
    return pc.greater(rows[c.PUT_SEQ], limit_of_row)


def time_literal(microseconds: int) -> str:
    """Format epoch microseconds as a UTC timestamp literal for Spark's and delta-rs' SQL."""
    return f"'{format_micros(microseconds)}'"


def _join_with_or(conditions: Sequence[str]) -> str:
    """Join conditions as a balanced tree, because SQL parsers limit the depth of an expression."""
    half = len(conditions) // 2
    if half == 0:
        return conditions[0]
    left = _join_with_or(conditions[:half])
    right = _join_with_or(conditions[half:])
    return f"({left} OR {right})"
