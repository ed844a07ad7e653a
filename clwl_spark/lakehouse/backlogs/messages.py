"""Select the messages that a backlog can touch, and follow them in slices of time.

A hop of a message is matched with its row of `paths` by a hash.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import partial, reduce
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray
from pyspark.sql import Column, DataFrame, SparkSession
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
from clwl_spark.lakehouse.backlogs.task_input import HOP_HASH, KEY, OWN_COLUMNS, PUT, PathHashes
from clwl_spark.lakehouse.counts.recount import put_key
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
from clwl_spark.tables import HOPS, MESSAGES, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import PATH_ID, STEP
from clwl_spark.tables.declare import from_arrow_schema
from clwl_spark.tables.hops import (
    CAME_BACK,
    CLASS_ID,
    DECIDING_RULE,
    ENDING_ID,
    ENDS,
    FIRST_PLAN_ID,
    HOP,
    READER_STATE,
)
from clwl_spark.tables.routing import OPTIONS

_Stage = Callable[[Batches], Iterator[pa.RecordBatch]]

SLICE_MESSAGES: Final = 100_000
"""A slice has about this many messages, or more if they were all put in one tick."""
_TICKS: Final = 100_000
"""The period is divided into at most this many equal *ticks*, and a slice has whole ones."""
_TICK: Final = "tick"
_EMBEDDED_SLICES: Final = 4
_FEW_BLOCKS: Final = {"spark.sql.execution.arrow.maxRecordsPerBatch": "16"}
"""By default, Spark would send the blocks of 10,000 slices to Python in one piece."""

_HASHED: Final = (
    c.QMGR,
    HOP,
    c.SNAPSHOT_ID,
    c.VIA,
    c.REASON,
    c.CHANNEL,
    c.CLUSTER,
    c.XMITQ,
    c.BOUND,
    c.ROUTE_SOURCE,
    DECIDING_RULE,
    CAME_BACK,
    ENDS,
    READER_STATE,
    ENDING_ID,
)
"""The columns that tell the paths of one plan apart.

The plan does not determine them. A late event can change a snapshot without changing its name, and
its stale hops then have the same plan IDs as the new ones.
"""


def hop_hash(plan_id: Column) -> Column:
    """Hash the columns that a hop has in common with its row of `paths`.

    `plan_id` is the plan as `paths` has it. For a put that was routed by class, such as AMQ.*, that
    is the plan of the class.
    """
    # The destination is hashed only for a cluster channel. Any other can differ between the two
    # tables, because `paths` may have a name pattern where `hops` has the real name.
    host = F.when(F.col(c.CHANNEL).isNotNull(), F.col(c.DEST_QMGR))
    return F.xxhash64(plan_id, host, *_HASHED).alias(HOP_HASH)


def follow_messages(
    lake: Lake,
    times: TimeRanges,
    plan: ReleasePlan,
    paths: pa.Table,
    touched: pa.Table,
    most_messages: int,
) -> DataFrame:
    """Simulate the puts of some times, and return rows of `held_messages` and of PATH_ROWS.

    The result is materialized. PATH_ROWS has every path that a simulated message takes.

    Args:
        paths: the rows of table `paths` for the paths in the plan.
        touched: at least one hop of each path. Only the messages with such a hop are read.
        most_messages: the number of messages on those paths.
    """
    pack = partial(pack_slices, path_hashes(lake.spark, paths), plan.limits, turning_points(plan))
    simulate = partial(simulate_slices, plan)
    if most_messages <= SLICE_MESSAGES:  # One task takes a single job for all three stages.
        puts = _touched_puts(lake, times, touched).select(PUT, F.lit(0).alias(SLICE))
        rows = _hops_and_options(lake, times, touched, puts).repartition(1)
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
        rows = _hops_and_options(lake, own.times, touched, puts)
        rounds.append((own, run_stage(own.spread(rows), pack, BLOCK)))
    if not rounds:  # Another program has deleted the hops.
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
    hops = _touched_hops(lake, times, touched)
    counts = to_arrow(hops.groupBy(ticks.tick.alias(_TICK)).count()).sort_by(_TICK)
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


def path_hashes(spark: SparkSession, paths: pa.Table) -> PathHashes:
    """Return the hashes of each path's hops.

    The engine calculates them, so that they match those of the messages.
    """
    steps = frame_from_arrow(spark, paths).select(PATH_ID, STEP, hop_hash(F.col(c.PLAN_ID)))
    hashes = defaultdict(list)
    # Spark collects a projection of local rows without a job. `paths` can have a row twice.
    for path, _, step_hash in set(steps.collect()):
        hashes[path].append(step_hash)
    return dict(hashes)


def _of_senders(lake: Lake, table: Table, times: TimeRanges, touched: pa.Table) -> DataFrame:
    has_touched_sender = F.col(c.QMGR).isin(touched[c.QMGR].unique().to_pylist())
    return lake.read_times(table.name, times).where(has_touched_sender).withColumn(PUT, put_key())


def _hops(lake: Lake, times: TimeRanges, touched: pa.Table) -> DataFrame:
    # If a message was routed by class, such as AMQ.*, table `paths` has the plan of that class.
    own_hash = hop_hash(F.coalesce(CLASS_ID, c.PLAN_ID))
    return _of_senders(lake, HOPS, times, touched).select(*OWN_COLUMNS, HOP, PUT, own_hash)


def _touched_hops(lake: Lake, times: TimeRanges, touched: pa.Table) -> DataFrame:
    hashes = frame_from_arrow(lake.spark, touched).select(hop_hash(F.col(c.PLAN_ID)))
    return broadcast(hashes.distinct()).join(_hops(lake, times, touched), HOP_HASH)


def _touched_puts(lake: Lake, times: TimeRanges, touched: pa.Table) -> DataFrame:
    return _touched_hops(lake, times, touched).select(PUT, c.PUT_TIME).distinct()


def _hops_and_options(
    lake: Lake, times: TimeRanges, touched: pa.Table, puts: DataFrame
) -> DataFrame:
    # PUT links a message's hops to its options, and KEY tells apart the messages that share a PUT.
    # The task needs OWN_COLUMNS, which identify the message, only once.
    is_first = F.col(HOP) == 1
    hops = _hops(lake, times, touched).select(
        PUT,
        HOP_HASH,
        F.xxhash64(PUT, FIRST_PLAN_ID, c.RUN_ID).alias(KEY),
        *(F.when(is_first, F.col(name)).alias(name) for name in OWN_COLUMNS),
    )
    # The task only compares group IDs, so a hash is enough.
    group = F.when(F.col(c.GROUP_ID).isNotNull(), F.xxhash64(c.GROUP_ID)).alias(c.GROUP_ID)
    options = _of_senders(lake, MESSAGES, times, touched)
    options = options.select(PUT, group, c.LOGICAL_ORDER, c.RECORDED_ROUTE, *OPTIONS)
    return puts.join(hops.unionByName(options, allowMissingColumns=True), PUT)
