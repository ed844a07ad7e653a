"""Continue lakes up to format 4, in which each later hop had its own copy of the routing tables.

Only `rejected_messages_hop2` and so on are still written, and maintenance keeps expiring the rest.
The routing state is copied from `router_memory_hop2`, `saved_states_hop2` and so on, which stay as
they are. Progress is derived from `hops` itself, because releases recorded it in different places.
Until its first batch is claimed, a migration that was killed simply starts again.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.pipeline.hops.state import HopNote, Key, followed_hops, with_hop
from clwl_spark.pipeline.horizon import first_put_time
from clwl_spark.pipeline.ledger.staleness import late_arrivals
from clwl_spark.pipeline.run import WRITTEN
from clwl_spark.pipeline.state import current_state_rows, states_in
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    HOP_SAVED_STATES,
    HOPS,
    MESSAGES,
    OUTCOMES,
    REJECTED_MESSAGES,
    RUNS,
    SAVED_STATES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.runs import RESTATES
from clwl_spark.tables.timestamps import FIRST, LAST, to_epoch_micros

_PER_HOP: Final = frozenset({MESSAGES.name, *(table.name for table in WRITTEN)})


@dataclass(frozen=True)
class HopLake(Lake):
    """A lake in which the tables of routing have a hop's suffix."""

    hop: int = 2

    def name_of(self, table: str) -> str:
        """Return a table's stored name: `outcomes_hop2` if each hop has its own copy of it."""
        return f"{table}_hop{self.hop}" if table in _PER_HOP else table


def hop_lake_at(lake: Lake, hop: int) -> HopLake:
    """Return a `Lake` that accesses one hop's own tables, such as `rejected_messages_hop2`."""
    return HopLake(lake.spark, lake.root, lake.in_catalog, lake.checkpoints, hop)


def later_hop_lakes(lake: Lake) -> Iterator[HopLake]:
    """Yield a `Lake` for each hop from 2 on, to access its tables with the suffix `_hopN`."""
    hop, (depth, _) = 2, followed_hops(lake)
    while hop <= depth or hop_lake_at(lake, hop).backend.has_table(MESSAGES.name):
        yield hop_lake_at(lake, hop)
        hop += 1


_MESSAGE: Final = [c.QMGR, c.PUT_SEQ, c.PUT_TIME]


@dataclass(frozen=True, slots=True)
class EarlierHops:
    """How far an earlier release had routed the later hops.

    Attributes:
        runs_upto: the last batch of `runs` whose outcomes it followed.
        cut_off_from: the earliest put_time of a path that was cut off; LAST = none.
        unfinished_from: the earliest put_time from which hops must be routed again; LAST = none.
    """

    states: dict[Key, bytes]
    notes: list[HopNote]
    runs_upto: int
    cut_off_from: int
    unfinished_from: int


def migrate_hops(lake: Lake) -> EarlierHops:
    """Copy the round-robin states in an old release's `_hopN` tables to `hop_saved_states`.

    Return each hop's current states, and which messages still need their hops routed.
    """
    states: dict[Key, bytes] = {}
    hops, saved = lake.read(HOPS.name), []
    notes, rejected = [HopNote()], 0
    for hop_lake in later_hop_lakes(lake):
        states |= {(hop_lake.hop, x): y for x, y in states_in(current_state_rows(hop_lake)).items()}
        saved.append(with_hop(hop_lake.in_memory(SAVED_STATES.name), hop_lake.hop))
        stale = (to_epoch_micros(x.since) for x in late_arrivals(hop_lake))
        notes.append(HopNote(stale_from=min(stale, default=LAST)))
        rejected += hop_lake.count(REJECTED_MESSAGES.name)
    if saved:
        lake.append(HOP_SAVED_STATES.name, pa.concat_tables(saved))
    cut = F.when(F.col(j.ENDS).isin([x.value for x in j.CUT_OFF]), F.unix_micros(c.PUT_TIME))
    cut_off_from, unfinished_from = LAST, LAST
    for hop, qmgr, time in hops.groupBy(j.HOP, j.AT_QMGR).agg(F.min(cut)).collect():
        if time is not None:
            notes[hop - 1].is_cut_off, cut_off_from = True, min(cut_off_from, time)
        if hop > 1 and (hop, qmgr) not in states:  # format 1 kept it only in Spark's checkpoint
            unfinished_from = FIRST
    open_paths = _open_paths(hops)
    if open_paths.count() > rejected:
        unfinished_from = min(unfinished_from, first_put_time(open_paths))
    runs_upto, unfollowed_from = _progress(lake, hops)
    return EarlierHops(
        states, notes, runs_upto, cut_off_from, min(unfinished_from, unfollowed_from)
    )


def _open_paths(hops: DataFrame) -> DataFrame:
    """Return the rows of `hops` whose message travels on, but has no row at the next hop."""
    following = hops.select(*_MESSAGE, (F.col(j.HOP) - 1).alias(j.HOP))
    return hops.where(F.col(j.ENDS).isNull()).join(following, [*_MESSAGE, j.HOP], "left_anti")


def _progress(lake: Lake, hops: DataFrame) -> tuple[int, int]:
    """Work out from table `hops` how far an old release's `clwl route --hops` had come.

    Return the last routing batch whose hops are stored, and the earliest put time of older messages
    that have none.
    """
    runs = lake.in_memory(RUNS.name, names=[c.RUN_ID, j.BATCH_ID, RESTATES])
    runs = runs.filter(pc.field(RESTATES).is_null()).drop_columns(RESTATES)
    outcomes = lake.read_or_empty(OUTCOMES.name).join(
        F.broadcast(frame_from_arrow(lake.spark, runs)), c.RUN_ID, "left"
    )
    count, batch = F.count(F.lit(1)), F.col(j.BATCH_ID)
    routed = outcomes.groupBy(*_MESSAGE).agg(count.alias("routed"), F.max(batch).alias(j.BATCH_ID))
    followed = hops.where(F.col(j.HOP) == 1).groupBy(*_MESSAGE).agg(count.alias("followed"))
    is_followed = F.coalesce("followed", F.lit(0)) >= F.col("routed")
    # Users may have deleted the oldest hops, which must not look like hops that are missing.
    start, time = first_put_time(hops), F.unix_micros(c.PUT_TIME)
    is_missing = ~is_followed & batch.isNull() & (time >= (FIRST if start == LAST else start))
    ((runs_upto, missing_from),) = (
        routed.join(followed, _MESSAGE, "left")
        .agg(F.max(F.when(is_followed, batch)), F.min(F.when(is_missing, time)))
        .collect()
    )
    return -1 if runs_upto is None else runs_upto, LAST if missing_from is None else missing_from
