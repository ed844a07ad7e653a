"""The counts of a period once waits and MQ's records are applied, with the paths that they name."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date
from functools import cached_property
from operator import itemgetter
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.answers.days import day_of
from clwl_spark.lakehouse.counts.counting import Counted, count_messages, in_time_order
from clwl_spark.lakehouse.counts.quarantined import quarantined_periods
from clwl_spark.lakehouse.counts.stored import stored_counts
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
    where_in,
)
from clwl_spark.tables import HOP_ENDINGS, PATHS, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    DELAY,
    HELD_PATH_ID,
    HELD_PATHS,
    PART,
    REACHED_AT,
    Evidence,
    Part,
)
from clwl_spark.tables.counts import (
    LAST_PUT,
    NOT_FOLLOWED,
    OUTCOME_HOP,
    PATH_ID,
    PUT_DATE,
    ROUTED_PATH_ID,
    STEP,
)
from clwl_spark.tables.hops import ENDING_ID, ENDS, HAPPENS, HOP, ORDINAL
from clwl_spark.tables.published import FINAL_COUNTS

IS_REROUTED: Final = "is_rerouted"
CONFIRMED: Final = Evidence.CONFIRMED.value
CORRECTED: Final = Evidence.CORRECTED.value
Path = Sequence[Row]
"""The steps of a path in order, with the columns of `paths`, those of DELAY, and IS_REROUTED."""

_SCHEMA: Final = FINAL_COUNTS.arrow(FINAL_COUNTS.names)
_NOT_HELD: Final = {**dict.fromkeys(DELAY), IS_REROUTED: False}


@dataclass(frozen=True)
class FinalCounts:
    """Rows of `final_counts` in the order of their times, and what they refer to.

    Attributes:
        path_rows: the rows of `paths` that the counts name, and perhaps others.
        held_rows: the same for `held_paths`.
        new_paths: those of the `path_rows` that the lake lacks.
    """

    lake: Lake
    counts: pa.Table
    path_rows: pa.Table
    held_rows: pa.Table
    new_paths: pa.Table

    def by_day(self) -> Iterator[tuple[date, "FinalCounts"]]:
        """Yield each day that has counts with its part of them, in order."""
        for day in sorted(self.counts[PUT_DATE].unique().to_pylist()):
            yield day, replace(self, counts=self.counts.filter(pc.field(PUT_DATE) == day))

    @cached_property
    def paths(self) -> Mapping[int, Path]:
        """The paths that the messages take or had at their put, by their ID."""
        ids = _path_ids(self.counts).to_pylist()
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
    # Any other row of OUTCOME_HOP only repeats a first hop.
    is_step = (pc.field(HOP) != OUTCOME_HOP) | (pc.field(ENDS) == NOT_FOLLOWED)
    rows = path_rows.filter(is_step).to_pylist()
    steps = {(row[PATH_ID], row[STEP]): row | _NOT_HELD for row in rows}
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


def read_final_counts(lake: Lake, outdated: TimeRanges) -> FinalCounts:
    """Return a period's published counts, and count its `outdated` times and cut buckets now."""
    stored, missing = stored_counts(lake, outdated)
    counted = count_messages(lake, missing)
    published = collect_rows(stored).select(_SCHEMA.names).cast(_SCHEMA)
    counts = in_time_order(pa.concat_tables([published, counted.counts]))

    # The stored dates are those of an earlier time zone, until the days are published again.
    zone = lake_zone(lake)
    buckets = counts[c.PUT_TIME].cast(pa.int64()).combine_chunks().dictionary_encode()
    dates = pa.array([day_of(start, zone) for start in buckets.dictionary.to_pylist()], pa.date32())
    counts = counts.set_column(_SCHEMA.names.index(PUT_DATE), PUT_DATE, dates.take(buckets.indices))
    return with_paths(lake, counted._replace(counts=counts))


def with_paths(lake: Lake, counted: Counted) -> FinalCounts:
    """Add the stored paths that some counts name."""
    counts, new_paths = counted
    routed_ids = counts[ROUTED_PATH_ID].unique()
    held_ids = counts.filter(pc.field(PATH_ID) != pc.field(ROUTED_PATH_ID))[PATH_ID].unique()
    path_rows = pa.concat_tables([_rows_with(lake, PATHS, PATH_ID, routed_ids), new_paths])
    held_rows = _rows_with(lake, HELD_PATHS, HELD_PATH_ID, held_ids)
    return FinalCounts(lake, counts, path_rows, held_rows, new_paths)


def _path_ids(counts: pa.Table) -> pa.Array:
    ids = [*counts[PATH_ID].chunks, *counts[ROUTED_PATH_ID].chunks]
    return pa.chunked_array(ids, pa.int64()).unique()


def _rows_with(lake: Lake, table: Table, column: str, ids: pa.Array) -> pa.Table:
    """Collect a table's rows that have one of some IDs in a column."""
    schema = table.arrow(table.names)
    if not len(ids):
        return schema.empty_table()
    referring = frame_from_arrow(lake.spark, pa.table({column: ids}))
    rows = where_in(read_referenced(lake, table, referring, column), column, ids.to_pylist())
    return collect_rows(rows).select(table.names).cast(schema)
