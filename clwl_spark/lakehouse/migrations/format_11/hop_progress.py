"""Find how far formats up to 5 had followed the later hops, and record what they left undone.

To *follow* a message is to route its later hops. A variable `log` has format 5's rows of
`hop_batches`. Times are in microseconds. FIRST is before all times, and LAST after all.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.migrations.format_11.hop_states import (
    lacking_batches,
    later_states,
    oldest_put,
)
from clwl_spark.lakehouse.migrations.format_11.old_tables import (
    BATCH_ID,
    IS_CUT_OFF,
    REPLACES,
    RUNS_UPTO,
    HopLake,
    hop_batches,
    later_hop_lakes,
    log_of_format_5,
    merged_rows,
)
from clwl_spark.lakehouse.migrations.hop_table.progress import record_missing_hops
from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.lakehouse.runs.horizon import first_put_time
from clwl_spark.lakehouse.runs.runs import DONE, finished_runs
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import Period
from clwl_spark.routing.state import is_damaged
from clwl_spark.rows import Row
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.tables import HOPS, OUTCOMES, REJECTED_MESSAGES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_QMGR, CUT_OFF, ENDS, HOP
from clwl_spark.tables.runs import HOP_LIMIT, RESTATES, STALE_FROM
from clwl_spark.tables.timestamps import FIRST, LAST, to_epoch_micros

_MESSAGE: Final = [c.QMGR, c.PUT_SEQ, c.PUT_TIME]


class HopGap(NamedTuple):
    """From a put time on, paths are cut off after some hops; 0 = hops are missing or stale."""

    since: int
    stored_hops: int


_ALL_MISSING: Final = HopGap(FIRST, stored_hops=0)


class EarlierHops(NamedTuple):
    """How far an earlier release had routed the later hops.

    Attributes:
        limit: its highest `--hops`; 0 = it followed none.
        runs_upto: the last batch of `runs` whose outcomes it followed; -1 = none.
        unfinished: the paths that it did not follow to their end.
    """

    limit: int = 0
    runs_upto: int = -1
    unfinished: Sequence[HopGap] = ()


def followed_earlier(lake: Lake) -> EarlierHops:
    """Return how far an earlier release had routed the later hops."""
    batches = hop_batches(lake)
    if not batches:
        return EarlierHops()
    # Rows without a hop limit still show how far they went by their hop number.
    limit = max(max(batch[HOP], batch[HOP_LIMIT] or 0) for batch in batches)
    merged = merged_rows(batches)
    if merged:
        runs_upto = merged[0][RUNS_UPTO]
        # Each gap is stored as a cut-off row, with its hops in HOP_LIMIT.
        gaps = [HopGap(oldest_put(row), row[HOP_LIMIT]) for row in merged if row[IS_CUT_OFF]]
        return EarlierHops(limit, runs_upto, _not_restated(lake, gaps, runs_upto))

    log = log_of_format_5(batches)
    runs_upto, gaps = _logged_progress(lake, log) if log else _scanned_progress(lake)
    # If any later hop's state is damaged, no later hop can be trusted, so all count as missing.
    if any(map(is_damaged, later_states(lake, log).values())):
        gaps.append(_ALL_MISSING)
    return EarlierHops(limit, runs_upto, gaps)


def _not_restated(lake: Lake, gaps: list[HopGap], after_batch: int) -> list[HopGap]:
    """Return the gaps that no restatement with hops has closed since a batch."""
    for run in finished_runs(lake, RESTATES, HOP_LIMIT):
        if run[BATCH_ID] > after_batch and run[RESTATES] and run[HOP_LIMIT]:
            start = Period.from_text(run[RESTATES]).start or FIRST
            # A restatement to more hops has started early enough for every gap with fewer.
            gaps = [gap for gap in gaps if gap.stored_hops >= run[HOP_LIMIT] and gap.since < start]
    return gaps


def record_gaps(upgrade: Upgrade) -> None:
    """Record that the puts with incomplete or stale hops have to be restated.

    Paths that the lake's hop limit cut off are left to `runs.add_hop_limits`, because only a higher
    limit changes them.
    """
    lake = upgrade.lake
    earlier = followed_earlier(lake)
    if not earlier.limit:
        return
    starts = [gap.since for gap in earlier.unfinished if gap.stored_hops < earlier.limit]
    # A message that was rejected at a later hop has no row there. Such a hop can be routed now.
    starts += [
        first_put_time(hop_lake.read_or_empty(REJECTED_MESSAGES.name))
        for hop_lake in later_hop_lakes(lake)
    ]
    record_missing_hops(upgrade, min(starts, default=LAST))


def _logged_progress(lake: Lake, log: Sequence[Row]) -> tuple[int, list[HopGap]]:
    """Read from format 5's log the last batch that was followed, and the gaps in its hops."""
    gaps = [HopGap(oldest_put(batch), stored_hops=0) for batch in lacking_batches(lake, log)]
    restatements = [batch for batch in log if batch[REPLACES]]
    for batch in log:
        gaps.extend(_unrepaired_gaps(batch, restatements))
    return log[-1][RUNS_UPTO], gaps


def _unrepaired_gaps(batch: Row, restatements: Sequence[Row]) -> Iterator[HopGap]:
    """Yield the gaps that a batch of format 5 left, unless a later restatement has closed them."""
    later_limits = [
        restatement[HOP_LIMIT]
        for restatement in restatements
        if restatement[BATCH_ID] >= batch[BATCH_ID]
    ]
    # The limit ended some paths after the batch's HOP. Only a higher limit repairs those.
    if batch[IS_CUT_OFF] and max(later_limits, default=0) <= batch[HOP]:
        yield HopGap(oldest_put(batch), batch[HOP])
    # Some of its messages came late, which any restatement repairs.
    if batch[STALE_FROM] and not later_limits:
        yield HopGap(to_epoch_micros(batch[STALE_FROM]), stored_hops=0)


def _scanned_progress(lake: Lake) -> tuple[int, list[HopGap]]:
    """Work out the last batch that was followed, and the gaps, from table `hops` itself.

    This is for formats 1 to 4, which have no log.
    """
    hops = lake.delta_tables.read_or_empty(HOPS.name)
    hop_lakes = list(later_hop_lakes(lake))
    gaps = [
        *_stale_gaps(hop_lakes),
        *_cut_off_or_stateless_gaps(lake, hops),
        HopGap(first_put_time(_open_paths(hops)), stored_hops=0),
    ]
    runs_upto, unfollowed_from = _progress(lake, hops)
    return runs_upto, [*gaps, HopGap(unfollowed_from, stored_hops=0)]


def _stale_gaps(hop_lakes: Sequence[HopLake]) -> Iterator[HopGap]:
    """Yield a gap from each time at which a message reached a later hop after newer ones.

    The round robin then took the messages in the wrong order, so the hops from then on are stale.
    """
    for hop_lake in hop_lakes:
        runs = hop_lake.in_memory(RUNS.name, names=[BATCH_ID, c.STATUS, STALE_FROM, RESTATES])
        for run in reversed(runs.sort_by(BATCH_ID).to_pylist()):
            if run[STALE_FROM]:
                yield HopGap(to_epoch_micros(run[STALE_FROM]), stored_hops=0)
            if run[RESTATES] and run[c.STATUS] == DONE:
                break  # A restatement answers for all earlier runs.


def _cut_off_or_stateless_gaps(lake: Lake, hops: DataFrame) -> Iterator[HopGap]:
    """Yield the gaps of paths that the hop limit cut off, and of routing states that are missing.

    If a queue manager has made a later hop but has no state for it, all hops count as missing.
    """
    states = later_states(lake, ())  # These formats have no log.
    # CUT_OFF has the ends that a higher hop limit may change.
    is_cut_off = F.col(ENDS).isin([end.value for end in CUT_OFF])
    first_cut_off = F.min(F.when(is_cut_off, F.unix_micros(c.PUT_TIME)))
    for hop, qmgr, time in hops.groupBy(HOP, AT_QMGR).agg(first_cut_off).collect():
        if time is not None:
            yield HopGap(time, hop)
        if hop > 1 and (hop, qmgr) not in states:  # Format 1 kept it only in Spark's checkpoint.
            yield _ALL_MISSING


def _open_paths(hops: DataFrame) -> DataFrame:
    """Return the rows of `hops` whose message travels on, but has no row at the next hop."""
    following = hops.select(*_MESSAGE, (F.col(HOP) - 1).alias(HOP))
    # A null ENDS means that the path continues.
    return hops.where(F.col(ENDS).isNull()).join(following, [*_MESSAGE, HOP], "left_anti")


def _progress(lake: Lake, hops: DataFrame) -> tuple[int, int]:
    """Work out from table `hops` how far an old release's `clwl route --hops` had come.

    Return the last routing batch whose hops are stored, and the earliest put time of older messages
    that have none.
    """
    # The runs that had outcomes are checked by batch where possible.
    names = [c.RUN_ID, BATCH_ID, RESTATES, OUTCOMES.name]
    runs = lake.in_memory(RUNS.name, names=names).filter(pc.field(OUTCOMES.name) > 0)
    # Restated outcomes, and those that do not name their run, are checked by put time instead.
    named = to_arrow(lake.read(OUTCOMES.name).select(c.RUN_ID).dropna().distinct())
    is_named = pc.field(c.RUN_ID).isin(named[c.RUN_ID].combine_chunks())
    is_checked_by_time = pc.field(RESTATES).is_valid() | ~is_named
    batches_checked_by_time = runs.filter(is_checked_by_time)[BATCH_ID].to_pylist()
    messages = _count_followed(lake, hops, runs.filter(~is_checked_by_time))
    last_followed, missing_from = _last_batch_and_first_missing(messages, hops)
    # A batch that was checked by time counts as followed, as `missing_from` covers what it lacks.
    return max([last_followed, *batches_checked_by_time]), missing_from


def _last_batch_and_first_missing(messages: DataFrame, hops: DataFrame) -> tuple[int, int]:
    """Return the last batch that has hops, and the first put time from which hops are missing.

    They are -1 and LAST if there is none. `messages` has a row for each message, with its batch and
    its numbers of outcomes (`routed`) and of first hops (`followed`).
    """
    # Users may have deleted the oldest hops, which must not look like hops that are missing.
    first_hop_time = first_put_time(hops)
    kept_from = FIRST if first_hop_time == LAST else first_hop_time
    time = F.unix_micros(c.PUT_TIME)
    batch = F.col(BATCH_ID)
    # A message was followed if each of its outcomes has a first hop. Only a message without a known
    # batch counts as missing here, because the last batch accounts for the others.
    is_followed = F.coalesce("followed", F.lit(0)) >= F.col("routed")
    is_missing = ~is_followed & batch.isNull() & (time >= kept_from)
    last_followed = F.coalesce(F.max(F.when(is_followed, batch)), F.lit(-1))
    first_missing = F.coalesce(F.min(F.when(is_missing, time)), F.lit(LAST))
    ((batch_id, missing_from),) = messages.agg(last_followed, first_missing).collect()
    return batch_id, missing_from


def _count_followed(lake: Lake, hops: DataFrame, runs: pa.Table) -> DataFrame:
    """Return a row per message, with its numbers of outcomes and of first rows in `hops`.

    These are the columns `routed` and `followed`. A message whose hops were never stored has fewer
    of the second. Its batch ID is null unless one of `runs` has routed it.
    """
    batches = frame_from_arrow(lake.spark, runs.select([c.RUN_ID, BATCH_ID]))
    outcomes = lake.read_or_empty(OUTCOMES.name).join(broadcast(batches), c.RUN_ID, "left")
    count = F.count(F.lit(1))
    batch = F.max(F.col(BATCH_ID)).alias(BATCH_ID)
    routed = outcomes.groupBy(*_MESSAGE).agg(count.alias("routed"), batch)
    followed = hops.where(F.col(HOP) == 1).groupBy(*_MESSAGE).agg(count.alias("followed"))
    return routed.join(followed, _MESSAGE, "left")
