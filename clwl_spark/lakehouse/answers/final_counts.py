"""The counts of a period once waits and MQ's records are applied, with the paths that they name."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date
from functools import cached_property
from operator import itemgetter
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.answers.days import day_of
from clwl_spark.lakehouse.counts.held import has_held, held_counts
from clwl_spark.lakehouse.counts.quarantined import quarantined_periods
from clwl_spark.lakehouse.counts.reading import current_tables
from clwl_spark.lakehouse.counts.stored import buckets_beyond
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.lookups import read_referenced
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.mq.vocabulary import RouteSource
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import select_rows
from clwl_spark.spark.frames import (
    collect_rows,
    frame_from_arrow,
    rows_at_hand,
    to_arrow,
    where_in,
)
from clwl_spark.tables import HOP_ENDINGS, PATHS, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    COUNT_KEY,
    DELAY,
    HELD_PATH_ID,
    HELD_PATHS,
    OVERDRAWN,
    PART,
    REACHED_AT,
    RECORDED_COUNTS,
    Evidence,
    Part,
)
from clwl_spark.tables.counts import (
    BUCKET,
    BYTES,
    FIRST_PUT,
    LAST_PUT,
    PATH_ID,
    PUT_DATE,
    STEP,
    WEIGHT,
)
from clwl_spark.tables.hops import ENDING_ID, HAPPENS, ORDINAL
from clwl_spark.tables.published import FINAL_COUNTS

IS_REROUTED: Final = "is_rerouted"
CONFIRMED: Final = Evidence.CONFIRMED.value
CORRECTED: Final = Evidence.CORRECTED.value
Path = Sequence[Row]
"""The steps of a path in order, with the columns of the view `current_paths`."""

_SCHEMA: Final = FINAL_COUNTS.arrow(FINAL_COUNTS.names)
_KEY: Final = [name for name in COUNT_KEY if name != PUT_DATE]
_TOTALS: Final = {
    WEIGHT: "sum",
    BYTES: "sum",
    FIRST_PUT: "min",
    LAST_PUT: "max",
    CONFIRMED: "sum",
    CORRECTED: "sum",
}
_NOT_HELD: Final = {**dict.fromkeys(DELAY), IS_REROUTED: False}


@dataclass(frozen=True)
class FinalCounts:
    """Rows of `final_counts` in the order of their times, and what they refer to.

    Attributes:
        path_rows: the rows of `paths` that the counts name, and perhaps others.
        held_rows: the same for `held_paths`.
    """

    lake: Lake
    counts: pa.Table
    path_rows: pa.Table
    held_rows: pa.Table

    def by_day(self) -> Iterator[tuple[date, "FinalCounts"]]:
        """Yield each day that has counts with its part of them, in order."""
        for day in sorted(self.counts[PUT_DATE].unique().to_pylist()):
            yield day, replace(self, counts=self.counts.filter(pc.field(PUT_DATE) == day))

    @cached_property
    def paths(self) -> Mapping[int, Path]:
        """The paths that the counts name, by their ID."""
        ids = self.counts[PATH_ID].unique().to_pylist()
        held_rows = select_rows(self.held_rows, HELD_PATH_ID, ids)
        return as_paths(select_rows(self.path_rows, PATH_ID, ids), held_rows)

    @cached_property
    def endings(self) -> Mapping[int, Sequence[Row]]:
        return read_endings(self.lake, self.paths)

    @cached_property
    def is_quarantined(self) -> pa.ChunkedArray:
        """For each row of counts, whether an older snapshot routed it in place of its own.

        The row in whose ten minutes a quarantine begins counts as a whole.
        """
        quarantined = NEVER
        if self.lake.is_stored:
            for _, span in quarantined_periods(snapshot_catalog(self.lake, or_empty=True)):
                quarantined |= TimeRanges.during(span)
        last_puts = self.counts[LAST_PUT].cast(pa.int64())
        is_inside = pc.is_null(last_puts)
        for start, end in quarantined.ranges:
            is_in_range = pc.and_(pc.greater_equal(last_puts, start), pc.less(last_puts, end))
            is_inside = pc.or_(is_inside, is_in_range)
        return is_inside


def as_paths(path_rows: pa.Table, held_rows: pa.Table) -> dict[int, Path]:
    """Group rows of `paths` and `held_paths` into paths. A repeated row counts once."""
    steps = {(row[PATH_ID], row[STEP]): row | _NOT_HELD for row in path_rows.to_pylist()}
    for row in held_rows.to_pylist():
        is_recorded = row[c.ROUTE_SOURCE] == RouteSource.RECORDED
        steps[row[HELD_PATH_ID], row[STEP]] = row | {
            PATH_ID: row[HELD_PATH_ID],
            ENDING_ID: None if row[PART] == Part.WAIT else row[ENDING_ID],
            HAPPENS: row[PART] == Part.HOP,
            IS_REROUTED: row[REACHED_AT] is not None or is_recorded,
        }
    return dict(group_by((steps[key] for key in sorted(steps)), itemgetter(PATH_ID)))


def read_endings(lake: Lake, paths: Mapping[int, Path]) -> dict[int, Sequence[Row]]:
    """Return the rows of `hop_endings` that some paths refer to, by their ID."""
    ids = {step[ENDING_ID] for path in paths.values() for step in path} - {None}
    rows = lake.in_memory(HOP_ENDINGS.name, ENDING_ID, list(ids)).to_pylist() if ids else []
    return dict(group_by(sorted(rows, key=itemgetter(ORDINAL)), itemgetter(ENDING_ID)))


def derive_final_counts(lake: Lake) -> FinalCounts:
    """Derive the final counts of a lake's period from its counts as of the put.

    Raises:
        LakeStateError: more messages are held than were routed.
    """
    paths, routed = current_tables(lake)
    parts = [_collect(routed)]
    held_rows = _no_rows(HELD_PATHS)
    if has_held(lake):
        held_frame = held_counts(lake)
        held = collect_rows(held_frame)
        taken = held[HELD_PATH_ID]
        parts.append(_conform(held.set_column(held.column_names.index(PATH_ID), PATH_ID, taken)))
        left = {name: pc.negate(held[name]) for name in (WEIGHT, BYTES)}
        parts.append(_conform(held, left))
        referenced = read_referenced(lake, HELD_PATHS, held_frame, HELD_PATH_ID)
        held_rows = _rows_with(referenced, HELD_PATHS, HELD_PATH_ID, taken)
    if lake.count(RECORDED_COUNTS.name):
        buckets = TimeRanges.during(lake.span).rounded(BUCKET)
        recorded = collect_rows(lake.read_times(RECORDED_COUNTS.name, buckets))
        parts.append(_conform(recorded.drop_columns(FIRST_PUT)))

    counts = _sum_counts(lake, pa.concat_tables(parts))
    return FinalCounts(lake, counts, _rows_with(paths, PATHS, PATH_ID, counts[PATH_ID]), held_rows)


def read_final_counts(lake: Lake) -> FinalCounts:
    """Return the published counts of a lake's period. Ten minutes that it cuts are derived."""
    period = TimeRanges.during(lake.span)
    stored = lake.read_times(FINAL_COUNTS.name, period.rounded(BUCKET))
    counts = _collect(stored)
    cut = (~period).rounded(BUCKET) & period.rounded(BUCKET)
    if cut:
        cut = buckets_beyond(counts.filter(cut.arrow_condition), period)
    parts = [with_stored_paths(lake, counts.filter(~cut.arrow_condition) if cut else counts)]
    parts += [derive_final_counts(lake.during(span)) for span in (cut & period).spans()]
    return combine(parts)


def with_stored_paths(lake: Lake, counts: pa.Table) -> FinalCounts:
    """Add the stored paths that some rows of `final_counts` name."""
    ids = counts[PATH_ID]
    path_rows = {PATHS: _no_rows(PATHS), HELD_PATHS: _no_rows(HELD_PATHS)}
    for table, column in ((PATHS, PATH_ID), (HELD_PATHS, HELD_PATH_ID)) if len(ids) else ():
        referring = frame_from_arrow(lake.spark, pa.table({column: ids.unique()}))
        referenced = read_referenced(lake, table, referring, column)
        path_rows[table] = _rows_with(referenced, table, column, ids)
    return FinalCounts(lake, counts, path_rows[PATHS], path_rows[HELD_PATHS])


def combine(parts: Sequence[FinalCounts]) -> FinalCounts:
    """Join the counts of several periods."""
    return FinalCounts(
        parts[0].lake,
        pa.concat_tables(part.counts for part in parts).sort_by(c.PUT_TIME),
        pa.concat_tables(part.path_rows for part in parts),
        pa.concat_tables(part.held_rows for part in parts),
    )


def _sum_counts(lake: Lake, rows: pa.Table) -> pa.Table:
    """Add up the routed messages, those that leave or join a path, and MQ's records of them."""
    totals = rows.group_by(_KEY, use_threads=False).aggregate(list(_TOTALS.items()))
    totals = totals.rename_columns({f"{name}_{total}": name for name, total in _TOTALS.items()})
    # A period can leave out all messages of a row of records. A put without a time is rejected,
    # so only another program can have routed one, and it belongs to no day.
    totals = totals.filter(pc.field(FIRST_PUT).is_valid())
    totals = totals.sort_by([(name, "ascending") for name in (c.PUT_TIME, *_KEY)])

    zone = lake_zone(lake)
    buckets = totals[c.PUT_TIME].cast(pa.int64()).combine_chunks().dictionary_encode()
    dates = pa.array([day_of(start, zone) for start in buckets.dictionary.to_pylist()], pa.date32())
    put_dates = dates.take(buckets.indices)
    # Dropping a negative row would leave its messages on both of their paths.
    overdrawn = put_dates.filter(pc.less(totals[WEIGHT], 0).combine_chunks())
    if len(overdrawn):
        raise LakeStateError(f"{OVERDRAWN}{overdrawn[0]}")

    # A period can cut a row short, so that it has fewer messages than records.
    corrected = pc.min_element_wise(totals[CORRECTED].fill_null(0), totals[WEIGHT])
    others = pc.subtract(totals[WEIGHT], corrected)
    confirmed = pc.min_element_wise(totals[CONFIRMED].fill_null(0), others)
    return _conform(totals, {PUT_DATE: put_dates, CONFIRMED: confirmed, CORRECTED: corrected})


def _collect(counts: DataFrame) -> pa.Table:
    return _conform(collect_rows(counts))


def _conform(rows: pa.Table, replaced: Mapping[str, pa.ChunkedArray] | None = None) -> pa.Table:
    """Give rows the columns of `final_counts`. One that they lack is null."""
    cells = {name: rows[name] for name in rows.column_names} | dict(replaced or {})
    columns = [cells.get(field.name, pa.nulls(rows.num_rows, field.type)) for field in _SCHEMA]
    return pa.table(columns, names=_SCHEMA.names).cast(_SCHEMA)


def _rows_with(rows: DataFrame, table: Table, column: str, ids: pa.ChunkedArray) -> pa.Table:
    """Collect a table's rows that have one of some IDs in a column."""
    wanted = ids.unique().to_pylist()
    if not wanted:
        return _no_rows(table)
    found = rows_at_hand(rows)
    if found is None:
        found = to_arrow(where_in(rows, column, wanted))
    return select_rows(found, column, wanted).select(table.names).cast(table.arrow(table.names))


def _no_rows(table: Table) -> pa.Table:
    return table.arrow(table.names).empty_table()
