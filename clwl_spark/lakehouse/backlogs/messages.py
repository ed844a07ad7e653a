"""Select the messages that a backlog can touch, and follow them in slices of time."""

from collections.abc import Callable, Iterable, Iterator
from functools import partial, reduce
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.model import ReleasePlan
from clwl_spark.lakehouse.backlogs.simulation import turning_points
from clwl_spark.lakehouse.backlogs.task import (
    BLOCK,
    RESULT,
    SIMULATED,
    SLICE,
    Batches,
    pack_slices,
    simulate_slices,
    unpack_slices,
)
from clwl_spark.lakehouse.backlogs.task_input import KEY, OWN_COLUMNS, PUT
from clwl_spark.lakehouse.counts.sums import put_key
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.spark.conf import broadcast, with_settings
from clwl_spark.spark.frames import (
    frame_from_arrow,
    repartition_by_number,
    to_arrow,
    with_plain_strings,
)
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import MESSAGES, OUTCOMES, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import PATH_ID
from clwl_spark.tables.declare import from_arrow_schema
from clwl_spark.tables.hops import (
    FIRST_PLAN_ID,
)

_Stage = Callable[[Batches], Iterator[pa.RecordBatch]]

SLICE_MESSAGES: Final = 100_000
"""A slice has about this many messages, or more if they were all put in one tick."""
_TICKS: Final = 100_000
"""The period is divided into at most this many equal *ticks*, and a slice has whole ones."""
_TICK: Final = "tick"
_EMBEDDED_SLICES: Final = 4
_FEW_BLOCKS: Final = {"spark.sql.execution.arrow.maxRecordsPerBatch": "16"}
"""By default, Spark would send the blocks of 10,000 slices to Python in one piece."""


def follow_messages(
    lake: Lake,
    times: TimeRanges,
    plan: ReleasePlan,
    touched: pa.Table,
    most_messages: int,
) -> DataFrame:
    """Simulate the puts of some times, and return rows of `held_messages` and of PATH_ROWS.

    The result is materialized. PATH_ROWS has every path that a simulated message takes.

    Args:
        touched: rows of `paths`. Only the puts on those paths are read, and identical ones.
        most_messages: the number of messages on the paths of the plan.
    """
    pack = partial(pack_slices, plan.limits, turning_points(plan))
    simulate = partial(simulate_slices, plan)
    if most_messages <= SLICE_MESSAGES:  # One task takes a single job for all three stages.
        puts = _touched_puts(lake, times, touched).select(PUT, F.lit(0).alias(SLICE))
        rows = _outcomes_and_options(lake, times, plan, touched, puts).repartition(1)
        return run_stage(rows, partial(_all_stages, pack, simulate), RESULT)

    # The embedded engine's joins and shuffles do not spill, so it takes a few slices at a time.
    slices_at_once = _EMBEDDED_SLICES if lake.max_joined_rows else _TICKS
    ticks = _slices_by_tick(lake, times, touched)
    rounds = []
    for first in range(0, ticks.slices.max(initial=-1) + 1, slices_at_once):
        own = ticks.of_slices(first, first + slices_at_once)
        slices = broadcast(frame_from_arrow(lake.spark, own.table))
        puts = _touched_puts(lake, own.times, touched).withColumn(_TICK, own.tick)
        puts = slices.join(puts, _TICK).select(PUT, SLICE)
        rows = _outcomes_and_options(lake, own.times, plan, touched, puts)
        rounds.append((own, run_stage(own.spread(rows), pack, BLOCK)))
    if not rounds:  # Another program has deleted the outcomes.
        return frame_from_arrow(lake.spark, RESULT.empty_table())

    # The messages share transmission queues and round robins, so one task has to see all of them.
    numbers = reduce(DataFrame.union, (blocks for _, blocks in rounds)).select(*SIMULATED)
    with with_settings(lake.spark, _FEW_BLOCKS):
        results = run_stage(numbers.repartition(1), simulate, BLOCK)
    held = []
    for own, blocks in rounds:
        own_results = results.where(F.col(SLICE).between(int(own.slices[0]), int(own.slices[-1])))
        held.append(run_stage(own.spread(blocks.union(own_results)), unpack_slices, RESULT))
    return reduce(DataFrame.union, held)


class _Ticks(NamedTuple):
    """The ticks in which messages were put, in order, and the slice of each.

    Tick 0 starts at the time `start`, and each lasts for `length`.
    """

    start: int
    length: int
    numbers: NDArray[np.int64]
    slices: NDArray[np.int32]

    def of_slices(self, first: int, end: int) -> "_Ticks":
        is_own = (self.slices >= first) & (self.slices < end)
        return self._replace(numbers=self.numbers[is_own], slices=self.slices[is_own])

    @property
    def table(self) -> pa.Table:
        return pa.table({_TICK: self.numbers, SLICE: self.slices})

    @property
    def tick(self) -> Column:
        return F.expr(f"(unix_micros({c.PUT_TIME}) - ({self.start})) DIV {self.length}")

    @property
    def times(self) -> TimeRanges:
        start = self.start + int(self.numbers[0]) * self.length
        end = self.start + int(self.numbers[-1] + 1) * self.length
        return TimeRanges.of([(start, end)])

    def spread(self, rows: DataFrame) -> DataFrame:
        return repartition_by_number(rows, int(self.slices[-1] - self.slices[0]) + 1, SLICE)


def _slices_by_tick(lake: Lake, times: TimeRanges, touched: pa.Table) -> _Ticks:
    length = -((times.start - times.end) // _TICKS)
    ticks = _Ticks(times.start, length, np.empty(0, np.int64), np.empty(0, np.int32))
    puts = _puts_on(lake, times, touched, touched[PATH_ID].to_pylist())
    counts = to_arrow(puts.groupBy(ticks.tick.alias(_TICK)).count()).sort_by(_TICK)
    sizes = counts["count"].to_numpy()
    # A large tick leaves some numbers out, so the slices are numbered again.
    _, slices = np.unique((sizes.cumsum() - sizes) // SLICE_MESSAGES, return_inverse=True)
    return ticks._replace(numbers=counts[_TICK].to_numpy(), slices=slices.astype(np.int32))


def run_stage(rows: DataFrame, stage: _Stage, result: pa.Schema) -> DataFrame:
    """Run a stage on each partition of some rows now, and return its results."""
    schema = with_plain_strings(rows.sparkSession, from_arrow_schema(result))
    # The schema of `with_plain_strings` cannot be serialized, and selecting the columns replaces
    # it.
    return checkpoint(rows.mapInArrow(stage, schema).select(*result.names), on_disk=True)


def _all_stages(pack: _Stage, simulate: _Stage, rows: Batches) -> Iterator[pa.RecordBatch]:
    blocks = list(pack(rows))
    return unpack_slices([*blocks, *simulate(blocks)])


def _of_senders(lake: Lake, table: Table, times: TimeRanges, touched: pa.Table) -> DataFrame:
    has_touched_sender = F.col(c.QMGR).isin(touched[c.QMGR].unique().to_pylist())
    return lake.read_times(table.name, times).where(has_touched_sender).withColumn(PUT, put_key())


def _puts_on(
    lake: Lake, times: TimeRanges, touched: pa.Table, path_ids: Iterable[int]
) -> DataFrame:
    """Return one outcome of each put on some paths, of the senders that `touched` has."""
    paths = pa.table({PATH_ID: pa.array(set(path_ids), pa.int64())})
    puts = _of_senders(lake, OUTCOMES, times, touched).where(F.col(c.COPY_NUMBER) == 0)
    return broadcast(frame_from_arrow(lake.spark, paths)).join(puts, PATH_ID)


def _touched_puts(lake: Lake, times: TimeRanges, touched: pa.Table) -> DataFrame:
    puts = _puts_on(lake, times, touched, touched[PATH_ID].to_pylist())
    return puts.select(PUT, c.PUT_TIME).distinct()


def _outcomes_and_options(
    lake: Lake, times: TimeRanges, plan: ReleasePlan, touched: pa.Table, puts: DataFrame
) -> DataFrame:
    # PUT links an outcome to its options, and KEY tells apart the messages that share a PUT.
    outcomes = _puts_on(lake, times, touched, plan.starts)
    outcomes = outcomes.withColumn(FIRST_PLAN_ID, F.col(c.PLAN_ID))
    key = F.xxhash64(PUT, FIRST_PLAN_ID, c.RUN_ID).alias(KEY)
    outcomes = outcomes.select(PUT, key, *OWN_COLUMNS)
    # The task only compares group IDs, so a hash is enough.
    group = F.when(F.col(c.GROUP_ID).isNotNull(), F.xxhash64(c.GROUP_ID)).alias(c.GROUP_ID)
    options = _of_senders(lake, MESSAGES, times, touched)
    options = options.select(PUT, group, c.LOGICAL_ORDER, c.RECORDED_ROUTE)
    return puts.join(outcomes.unionByName(options, allowMissingColumns=True), PUT)
