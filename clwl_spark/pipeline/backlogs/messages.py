"""Select the messages that a backlog can touch, and simulate them in one task.

A *path* is the hops that many messages have in common, as stored in the table `paths`. A hop of a
message is matched with its row there by a hash. A message is *held* if it takes another path than
its stored one, as it does after a wait.
"""

from collections import defaultdict
from functools import partial
from typing import Final

import pyarrow as pa
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.pipeline.backlogs.model import ReleasePlan
from clwl_spark.pipeline.backlogs.task import RESULT, simulate
from clwl_spark.pipeline.backlogs.task_input import HOP_HASH, KEY, OWN_COLUMNS, PUT, PathHashes
from clwl_spark.pipeline.counts.recount import put_key
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.spark.frames import frame_from_arrow, to_arrow, with_plain_strings
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.store.lake import Lake
from clwl_spark.store.time_ranges import TimeRanges
from clwl_spark.tables import HOPS, MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import OPTIONS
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
    lake: Lake, times: TimeRanges, plan: ReleasePlan, paths: pa.Table, touched: pa.Table
) -> DataFrame:
    """Simulate the puts of some times, and return rows of `held_messages` with PATH_ROWS.

    PATH_ROWS has the rows of a held path as JSON, on one message of each such path.

    Args:
        paths: the rows of table `paths` for the paths in the plan.
        touched: at least one hop of each path. Only the messages with such a hop are read.
    """
    task = partial(simulate, plan, path_hashes(lake.spark, paths))
    schema = with_plain_strings(lake.spark, from_arrow_schema(RESULT))
    # The messages share transmission queues, so a single task has to see all of them.
    held = hops_and_options(lake, times, touched).repartition(1).mapInArrow(task, schema)
    # The schema of `with_plain_strings` cannot be serialized, and selecting the columns replaces
    # it.
    return held.select(*RESULT.names)


def path_hashes(spark: SparkSession, paths: pa.Table) -> PathHashes:
    """Return the hashes of each path's hops.

    The engine calculates them, so that they match those that `hops_and_options` gives the messages.
    """
    steps = frame_from_arrow(spark, paths).select(PATH_ID, STEP, hop_hash(F.col(c.PLAN_ID)))
    hashes = defaultdict(list)
    for path, _, step_hash in as_tuples(to_arrow(steps.distinct())):
        hashes[path].append(step_hash)
    return dict(hashes)


def hops_and_options(lake: Lake, times: TimeRanges, touched: pa.Table) -> DataFrame:
    """Return the input of the task, for the messages that have one of the `touched` hops.

    It has a row for each of their hops, and a row with each one's put options.
    """
    has_touched_sender = F.col(c.QMGR).isin(touched[c.QMGR].unique().to_pylist())
    # If a message was routed by class, such as AMQ.*, table `paths` has the plan of that class.
    plan_in_paths = F.coalesce(CLASS_ID, c.PLAN_ID)
    hops = lake.read_times(HOPS.name, times).where(has_touched_sender)
    hops = hops.select(*OWN_COLUMNS, HOP, put_key().alias(PUT), hop_hash(plan_in_paths))
    touched_hashes = frame_from_arrow(lake.spark, touched).select(hop_hash(F.col(c.PLAN_ID)))
    wanted = F.broadcast(touched_hashes.distinct())
    # First find the puts that have a touched hop, and then select all of their hops.
    puts = checkpoint(wanted.join(hops, HOP_HASH).select(PUT).distinct(), on_disk=True)
    # PUT links a message's hops to its options, and KEY tells apart the messages that share a PUT.
    # The task needs OWN_COLUMNS, which identify the message, only once.
    is_first = F.col(HOP) == 1
    hops = puts.join(hops, PUT).select(
        PUT,
        HOP_HASH,
        F.xxhash64(PUT, FIRST_PLAN_ID, c.RUN_ID).alias(KEY),
        *(F.when(is_first, F.col(name)).alias(name) for name in OWN_COLUMNS),
    )
    # The task only compares group IDs, so a hash is enough.
    group = F.when(F.col(c.GROUP_ID).isNotNull(), F.xxhash64(c.GROUP_ID)).alias(c.GROUP_ID)
    options = (
        lake.read_times(MESSAGES.name, times)
        .where(has_touched_sender)
        .select(put_key().alias(PUT), group, c.LOGICAL_ORDER, c.RECORDED_ROUTE, *OPTIONS)
    )
    return hops.unionByName(puts.join(options, PUT), allowMissingColumns=True)
