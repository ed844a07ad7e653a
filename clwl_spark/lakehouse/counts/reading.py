"""Read a period's routed messages as weighted rows: stored counts, completed from the detail.

A *weighted* row stands for as many messages as its weight says. The *detail* is the tables that
have rows for each message. A *bucket* is the ten minutes that one row of counts covers.

The counts are stored in `path_counts`, and refer to rows of `paths`. A path has rows of `hops`, and
its rows of `outcomes` with the hop number OUTCOME_HOP. Its STEP 1 is its first row. The *edges* are
the buckets that a period cuts. A message is *held* if it takes another path than its stored one,
because it waited or because MQ's records correct it.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, tzinfo
from functools import cached_property, partial, reduce
from typing import Final, NamedTuple

import pyarrow as pa
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.held import (
    CURRENT,
    current_counts,
    current_hops,
    has_held,
    without_delay,
)
from clwl_spark.lakehouse.counts.recount import bucket_start, read_results, recount, sum_counts
from clwl_spark.lakehouse.counts.stored import StoredCounts, stored_counts
from clwl_spark.lakehouse.runs.intake.pending import count_backlog
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.lookups import read_referenced
from clwl_spark.lakehouse.store.marks import current_versions, read_mark
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.spark.frames import (
    distinct_values,
    frame_from_arrow,
    is_known_empty,
    rows_at_hand,
    to_arrow,
)
from clwl_spark.spark.materialize import checkpoint, once_per_block
from clwl_spark.tables import (
    COUNT_MARKS,
    HOPS,
    MESSAGES,
    OUTCOMES,
    PATH_COUNTS,
    PATHS,
    REJECTED_MESSAGES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import HELD_COUNTS, HELD_MESSAGES
from clwl_spark.tables.counts import (
    BUCKET,
    BYTES,
    FIRST_PUT,
    LAST_PUT,
    LENGTH_CLASS,
    LONGEST,
    OUTCOME_HOP,
    PATH_ID,
    PUT_DATE,
    SIZED,
    STEP,
    WEIGHT,
)
from clwl_spark.tables.days import is_utc, round_down_sql
from clwl_spark.tables.hops import CLASS_ID, ENDING_ID, ENDS, FIRST_PLAN_ID, HOP
from clwl_spark.tables.routing import FIRST_HOPS, PUT_COLUMNS
from clwl_spark.tables.timestamps import HOUR
from clwl_spark.time_options import ALL_TIME

TOTAL_TIMES: Final = (FIRST_PUT, LAST_PUT)
"""The columns of `Counts.totals` with the first and last put time, in microseconds."""
_MAX_PLANS: Final = 200_000
"""Up to this many plans are read into memory."""
_SOURCES: Final = (OUTCOMES, HOPS, PATH_COUNTS, HELD_MESSAGES, HELD_COUNTS)
_MAX_LISTED_PATHS: Final = 500
_MANY_PATH_ROWS: Final = 20_000
_LENGTHS: Final = (c.QMGR, c.PUT_SEQ, c.PUT_TIME, SIZED, BYTES)


def current_tables(lake: Lake, *, all_paths: bool = False) -> tuple[DataFrame, DataFrame]:
    """Return `paths` and `path_counts` for a lake's period.

    Counts that are missing or out of date are derived from the detail.

    The paths of other periods may be left out, unless `all_paths` is true.
    """
    stored = stored_counts(lake)
    if stored is None:
        return recount(lake, TimeRanges.during(lake.span))
    paths = lake.read(PATHS.name) if all_paths else paths_of(lake, stored.counts)
    return _with_recounted(lake, paths, stored.counts, stored.outdated | stored.edges)


def paths_of(lake: Lake, counts: DataFrame) -> DataFrame:
    """Return at least the rows of `paths` that the counts of a lake's period refer to."""
    return read_referenced(lake, PATHS, counts, PATH_ID) if lake.span else lake.read(PATHS.name)


def _with_recounted(
    lake: Lake, paths: DataFrame, counts: DataFrame, times: TimeRanges
) -> tuple[DataFrame, DataFrame]:
    """Add the paths and counts of some put times, derived from the detail."""
    if not times:
        return paths, counts
    more_paths, more_counts = recount(lake, times)
    # Readers filter these rows and add further unions, which Sail's optimizer cannot combine.
    return checkpoint(paths.unionByName(more_paths)), checkpoint(counts.unionByName(more_counts))


@dataclass(frozen=True)
class Counts:
    """The routed messages of a lake's period, as rows of `outcomes` and `hops` with a weight.

    The rows that share a qmgr and put_seq stand for `messages` messages on one path, which were put
    from `put_time` to `last_put`. Names can be those of a class, such as AMQ.*.

    Attributes:
        stored: the rows that come from counts.
        detail: the put times whose rows come from the detail, each with the weight 1.
        condition: selects some of the messages.
        looks_up_plans: only the plans that the messages use are read.
        grain: as for `read_counts`.
    """

    lake: Lake
    stored: DataFrame | None
    detail: TimeRanges
    condition: Column | None = None
    looks_up_plans: bool = False
    grain: int | None = None

    @classmethod
    def of_detail(cls, lake: Lake, condition: Column | None = None) -> "Counts":
        """Use no stored counts, for a question about single messages or literal names.

        `condition` can use `first_plan_id`, and the columns that both tables have.
        """
        return cls(lake, None, TimeRanges.during(lake.span), condition)

    def under(self, *snapshot_ids: str) -> "Counts":
        """Select the messages that were routed under some snapshots."""
        condition = F.col(c.SNAPSHOT_ID).isin(*snapshot_ids)
        if self.condition is not None:
            condition &= self.condition
        return replace(self, condition=condition)

    @cached_property
    def outcomes(self) -> DataFrame:
        return self._rows(FIRST_HOPS, F.col(HOP) == OUTCOME_HOP)

    @cached_property
    def hops(self) -> DataFrame:
        return self._rows(HOPS, F.col(HOP) != OUTCOME_HOP)

    @cached_property
    def totals(self) -> pa.Table:
        """The messages and their TOTAL_TIMES, by snapshot, hop, `ends` and ending, from one query.

        The outcomes have the hop number OUTCOME_HOP.
        """
        keys = (c.SNAPSHOT_ID, HOP, ENDS, ENDING_ID)
        outcomes = weighted_columns(self.outcomes.withColumn(HOP, F.lit(OUTCOME_HOP)), HOPS)
        groups = outcomes.union(self.hops).groupBy(*keys)
        return to_arrow(
            groups.agg(
                F.sum(WEIGHT).alias(WEIGHT),
                F.unix_micros(F.min(c.PUT_TIME)).alias(FIRST_PUT),
                F.unix_micros(F.max(LAST_PUT)).alias(LAST_PUT),
            )
        )

    @cached_property
    def has_held(self) -> bool:
        """Whether `current` can differ from `hops`, which are as of the put."""
        return has_held(self.lake)

    @cached_property
    def current(self) -> DataFrame:
        """The weighted hops after waits have ended, with the columns of `held.CURRENT`."""
        if not self.has_held:
            return without_delay(self.hops)
        if self.stored is None:
            parts = [with_unit_weight(current_hops(self.lake))]
        else:
            is_hop = F.col(HOP) != OUTCOME_HOP
            parts = [part.where(is_hop) for part in self._after_waits(self.stored)]
        # These are the columns that describe a hop's delay, and which part of a held path it is.
        added = CURRENT[len(HOPS.names) :]
        rows = reduce(DataFrame.union, (weighted_columns(part, HOPS, *added) for part in parts))
        return rows if self.condition is None else rows.where(self.condition)

    def _after_waits(self, stored: DataFrame) -> list[DataFrame]:
        """Return weighted rows with each held message on the path that it really takes.

        The caller combines the frames. `stored` has the weighted rows as of the put. If only a few
        paths have held messages, the rows of the other paths are reused from it.
        """
        paths, counts = current_tables(self.lake)
        # An empty list means that all paths are weighted again. That is necessary if some times
        # come from the detail, because `stored` lacks them.
        held_ids = [] if self.detail else _held_path_ids(self.lake)
        unaffected = []
        if held_ids:  # The other paths are weighted already.
            is_held = F.col(PATH_ID).isin(held_ids)
            paths = paths.where(is_held)
            counts = counts.where(is_held)
            unaffected.append(without_delay(stored.where(~is_held)))
        paths, counts = current_counts(self.lake, paths.distinct(), counts)
        keys = [PATH_ID, c.RUN_ID]
        return [weighted_paths(paths, counts, keys, self.grain, lake_zone(self.lake)), *unaffected]

    @property
    def lengths(self) -> DataFrame:
        """The rows of the view `counted_lengths`.

        Each has the number of messages whose length is known (SIZED), and the sum of those lengths.
        """
        messages = self.lake.read_times(MESSAGES.name, self.detail)
        sizes = {SIZED: F.lit(1).cast("bigint"), BYTES: F.col(c.MSG_LENGTH).cast("bigint")}
        rows = messages.dropna(subset=[c.MSG_LENGTH]).withColumns(sizes).select(*_LENGTHS)
        if self.stored is None:
            return rows
        # Every row of a path repeats these sums, so only the first is used.
        stored = self.stored.where(F.col(STEP) == 1).select(*_LENGTHS)
        return stored if is_known_empty(messages) else stored.union(rows)

    @cached_property
    def plans(self) -> DataFrame:
        """The rows of `route_plans` that these messages use, and possibly others."""
        return self._planned(ROUTE_PLANS)

    @cached_property
    def candidates(self) -> DataFrame:
        """The rows of `route_candidates` for the plans that these messages use, and maybe more."""
        return self._planned(ROUTE_CANDIDATES)

    def _planned(self, table: Table) -> DataFrame:
        """Read `route_plans` or `route_candidates`, limited to these messages' plans if possible.

        The tables can be large, because they have rows for each dynamic queue that was put to.
        """
        # The list is empty if the plans were not looked up, or if there are too many.
        if not self._plan_ids:
            return self.lake.read_or_empty(table.name)
        rows = self.lake.in_memory(table.name, c.PLAN_ID, self._plan_ids)
        return frame_from_arrow(self.lake.spark, rows)

    @cached_property
    def _plan_ids(self) -> list[int]:
        """The plans that the messages use; none if the whole tables are to be read."""
        if not self.looks_up_plans:
            return []
        of_outcomes = self.outcomes.select(c.PLAN_ID)
        # A put that was routed by class, such as AMQ.*, uses the plan in CLASS_ID.
        of_hops = self.hops.select(F.coalesce(CLASS_ID, c.PLAN_ID))
        used = of_outcomes.union(of_hops).distinct()
        ids = to_arrow(used.limit(_MAX_PLANS))[c.PLAN_ID]
        return ids.drop_null().to_pylist() if len(ids) < _MAX_PLANS else []

    def _rows(self, table: Table, is_of_table: Column) -> DataFrame:
        """Return the weighted rows of `outcomes` or `hops`, from the counts and the detail.

        `stored` has the rows of both tables, and `is_of_table` selects those of this one.
        """
        parts = [] if self.stored is None else [self.stored.where(is_of_table)]
        detail = read_results(self.lake, table, self.detail)
        if not (parts and is_known_empty(detail)):  # Sail fails on some unions with no rows.
            parts.append(with_unit_weight(detail))
        rows = reduce(DataFrame.union, (weighted_columns(part, table) for part in parts))
        if self.condition is None:
            return rows
        if table is HOPS:
            return rows.where(self.condition)
        # The condition may use `first_plan_id`, which for an outcome is its own plan.
        rows = rows.withColumn(FIRST_PLAN_ID, F.col(c.PLAN_ID))
        return rows.where(self.condition).drop(FIRST_PLAN_ID)


def _held_path_ids(lake: Lake) -> list[int]:
    """Return the IDs of the paths that held messages had at their put.

    They let the caller limit its work to those paths. If there are too many for that, the list is
    empty, and the caller treats every path as affected.
    """
    rows = lake.read_times(HELD_COUNTS.name, TimeRanges.during(lake.span).rounded(BUCKET))
    ids: list[int] = distinct_values(rows, PATH_ID, _MAX_LISTED_PATHS).to_pylist()
    return ids if len(ids) < _MAX_LISTED_PATHS else []


def _distinct_paths(lake: Lake, paths: DataFrame) -> DataFrame:
    """Remove repeated rows of `paths`.

    For a large table, it is faster to check first whether any path is repeated at all.
    """
    # The check is one more query, which does not pay for rows in memory or if it takes a Spark job.
    may_be_many = rows_at_hand(paths) is None and not lake.backend.needs_jobs
    if may_be_many and lake.count(PATHS.name) > _MANY_PATH_ROWS:
        first_steps = paths.where(F.col(STEP) == 1)
        ((rows, ids),) = first_steps.agg(F.count(PATH_ID), F.countDistinct(PATH_ID)).collect()
        if rows == ids:
            return paths
    return paths.distinct()


def with_unit_weight(rows: DataFrame) -> DataFrame:
    """Make each row stand for one message."""
    return rows.withColumns({WEIGHT: F.lit(1).cast("bigint"), LAST_PUT: F.col(c.PUT_TIME)})


def weighted_columns(rows: DataFrame, table: Table, *others: str) -> DataFrame:
    """Select a table's columns, the weight, `last_put` and any `others`.

    A column of the table that the rows lack is null.
    """
    present = set(rows.columns)
    cells = [
        column.name if column.name in present else F.lit(None).cast(column.type).alias(column.name)
        for column in table.columns
    ]
    return rows.select(*cells, WEIGHT, LAST_PUT, *others)


def read_counts(lake: Lake, grain: int | None = None, run_ids: Sequence[str] = ()) -> Counts:
    """Return the routed messages of a lake's period.

    Args:
        grain: the messages are summed by periods of this many microseconds; None = over all time.
        run_ids: selects the messages of these runs.
    """
    condition = F.col(c.RUN_ID).isin(*run_ids) if run_ids else None
    # The stored counts cannot give sums for periods that are not whole buckets.
    splits_buckets = grain and grain % BUCKET != 0
    stored = None if splits_buckets else stored_counts(lake)
    if stored is None:
        return replace(Counts.of_detail(lake, condition), looks_up_plans=bool(lake.span))

    # A job's summary and its gates ask for the same counts, and share all that either has read.
    versions = current_versions(lake, _SOURCES).values()
    key = (Counts, lake, grain, *run_ids, *versions)
    return once_per_block(key, partial(_weighted_counts, lake, stored, condition, grain))


def _weighted_counts(
    lake: Lake, stored: StoredCounts, condition: Column | None, grain: int | None
) -> Counts:
    # The edges are the buckets that the period cuts, and normally come from the detail. That has
    # literal names, so a class such as AMQ.* would be listed next to its members. If the edges have
    # classes, they are counted again instead.
    edges = stored.edges
    has_classes = edges and lake.read_times(HOPS.name, edges).select(CLASS_ID).dropna().take(1)
    recounted = edges if has_classes else NEVER
    stored_paths = paths_of(lake, stored.counts)
    paths, counts = _with_recounted(lake, stored_paths, stored.counts, recounted)
    detail = stored.outdated | (stored.edges & ~recounted)
    # Sum the counts by path. Readers also need `out_of_order`, and the run if they select by it.
    keys = [PATH_ID, c.OUT_OF_ORDER]
    if condition is not None:
        counts = counts.where(condition)
        keys.append(c.RUN_ID)
    rows = weighted_paths(_distinct_paths(lake, paths), counts, keys, grain, lake_zone(lake))
    return Counts(lake, rows, detail, condition, looks_up_plans=True, grain=grain)


def weighted_paths(
    paths: DataFrame, counts: DataFrame, keys: Sequence[str], grain: int | None, zone: tzinfo = UTC
) -> DataFrame:
    """Sum counts by some keys and by periods of `grain`, and join each sum to its path's rows."""
    if grain:
        counts = counts.withColumn("start", bucket_start(F.col(c.PUT_TIME), grain))
        keys = [*keys, "start"]
        # Readers may round the times down in UTC or in the lake's zone, so no sum spans either.
        if not is_utc(zone):
            local_start = F.expr(round_down_sql(c.PUT_TIME, grain, zone))
            counts = counts.withColumn("local_start", local_start)
            keys.append("local_start")
    # Readers join a message's rows by put_seq, so each group gets one of its own.
    sums = sum_counts(counts, *keys).withColumn(c.PUT_SEQ, F.xxhash64(*keys))
    rows = sums.withColumnRenamed(FIRST_PUT, c.PUT_TIME).join(paths, PATH_ID)
    return checkpoint(rows)


class CountedPuts(NamedTuple):
    """All rows of `messages` in a period, in two parts.

    Attributes:
        routed: a row for each day, snapshot, request, bind option, persistence and length class.
            It has the weight `messages`, and the greatest `msg_length`.
        others: rejected messages, and those at the edges of the period; None = there are none.
    """

    routed: DataFrame
    others: DataFrame | None


def counted_puts(lake: Lake, *, by_hour: bool = False) -> CountedPuts | None:
    """Summarize a period's rows of `messages` from the stored counts, by day or by hour.

    The result is None unless every row of `messages` is either counted or rejected.
    """
    rejected = _rejected_if_rest_is_counted(lake)
    if rejected is None:
        return None

    period = TimeRanges.during(lake.span)
    # Rounding widens a range, so rounding the outside leaves the buckets that are wholly inside.
    inner_buckets = ~(~period).rounded(BUCKET)
    counts = lake.read_times(PATH_COUNTS.name, inner_buckets)
    requests = _requests_by_path(lake, counts)
    if requests is None:
        return None
    # Give each sum the request of its path, and the columns' names in `messages`.
    keys: list[Column | str] = [PATH_ID, PUT_DATE, c.BIND, c.PERSISTENT, LENGTH_CLASS]
    if by_hour:
        keys.append(F.expr(round_down_sql(FIRST_PUT, HOUR, lake_zone(lake))).alias("hour"))
    sums = sum_counts(counts, *keys)
    rows = requests.join(sums, PATH_ID)
    rows = rows.withColumnsRenamed({FIRST_PUT: c.PUT_TIME, LONGEST: c.MSG_LENGTH})

    # The counts lack the rejected messages of those buckets, and all messages at the edges.
    uncounted = {
        REJECTED_MESSAGES.name: inner_buckets if rejected else NEVER,
        MESSAGES.name: period & ~inner_buckets,
    }
    others = [
        lake.read_times(table, times).select(*PUT_COLUMNS)
        for table, times in uncounted.items()
        if times
    ]
    return CountedPuts(rows, reduce(DataFrame.union, others) if others else None)


def _rejected_if_rest_is_counted(lake: Lake) -> int | None:
    """Return the number of rejected messages, if the stored counts have every other message.

    Only then can the counts stand in for the table `messages`. Otherwise the result is None.
    """
    if lake.leaves_out_puts:
        return None
    all_time = replace(lake, span=ALL_TIME)
    mark = read_mark(lake, COUNT_MARKS)
    are_counts_current = mark.versions and not mark.outdated(lake)
    # The backlog is the messages that wait to be routed.
    if not are_counts_current or count_backlog(all_time) != 0:
        return None
    routed = _counted_messages(all_time)
    rejected = all_time.count(REJECTED_MESSAGES.name)
    return rejected if routed + rejected == all_time.count(MESSAGES.name) else None


def _counted_messages(lake: Lake) -> int:
    """Return the total number of messages in `path_counts`."""
    files = lake.dataset(PATH_COUNTS.name)
    if files is None:  # Arrow cannot read the table's files, so it takes a query.
        ((messages,),) = lake.read(PATH_COUNTS.name).agg(F.sum(WEIGHT)).collect()
        return int(messages or 0)
    return sum(batch[WEIGHT].sum().as_py() or 0 for batch in files.to_batches(columns=[WEIGHT]))


def _requests_by_path(lake: Lake, counts: DataFrame) -> DataFrame | None:
    """Return a row for each path in `counts`, with the request of its first put.

    It is None if there are too many paths for the driver, or if a plan is missing. The counts then
    cannot stand in for the table `messages`.
    """
    first_steps = paths_of(lake, counts).where(F.col(STEP) == 1)
    first_steps = first_steps.select(PATH_ID, c.PLAN_ID, c.SNAPSHOT_ID)
    if lake.span:
        first_steps = first_steps.join(counts.select(PATH_ID).distinct(), PATH_ID)
    paths = to_arrow(first_steps.distinct().limit(_MAX_PLANS))
    if paths.num_rows == _MAX_PLANS:
        return None

    plan_ids = paths[c.PLAN_ID].unique().to_pylist()
    request_names = REQUEST[1:]  # The first is snapshot_id, which the paths have already.
    plans = lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, plan_ids, names=[c.PLAN_ID, *request_names])
    if plans.num_rows != len(plan_ids):
        return None
    return frame_from_arrow(lake.spark, paths.join(plans, c.PLAN_ID))
