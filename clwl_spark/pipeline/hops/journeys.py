"""All messages of a lake followed hop by hop; each hop is routed like the first put.

Exactly once (`pipeline.hops.following`); the next hop's messages are routed with everything that
routing promises (`pipeline.run`). So a run that was killed anywhere is resumed by the next one,
and running twice adds nothing.

A way that goes in circles is followed for `most_hops` and then cut off, so nothing hangs.
"""

from collections.abc import Sequence
from dataclasses import replace
from itertools import islice
from typing import Any, Final

from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.logs import OnProgress
from clwl_spark.mq.vocabulary import Duplicates
from clwl_spark.pipeline.hops.following import HopFollower
from clwl_spark.pipeline.hops.lakes import lake_at, later_hops
from clwl_spark.pipeline.ledger.runs import DONE, newest_run, next_run
from clwl_spark.pipeline.ledger.source_offsets import all_taken
from clwl_spark.pipeline.run import route
from clwl_spark.planning.plans import Ladder
from clwl_spark.routing.hops.followed import PathsOf, check_hops, paths_by_snapshot
from clwl_spark.routing.hops.legs import CUT_OFF_CAUSES
from clwl_spark.routing.options import RouteOptions, of_lake
from clwl_spark.rules.exit import load_exit
from clwl_spark.snapshots.catalog import MissingSnapshotError, snapshot_catalog
from clwl_spark.snapshots.semantics import semantics_of
from clwl_spark.spark.embedded import queries_released
from clwl_spark.tables import (
    HOP_BATCHES,
    HOP_ENDINGS,
    HOPS,
    MESSAGES,
    OUTCOMES,
    REJECTED_MESSAGES,
    RUNS,
    XMITQ_LINKS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import CAUSE, CUT_OFF, ENDS, FINAL, HOP

GOES_ON: Final = "GOES_ON"
REJECTED: Final = "REJECTED"


def follow_messages(
    lake: Lake,
    options: RouteOptions,
    most_hops: int,
    progress: OnProgress | None = None,
    *,
    is_repeated: bool = False,
) -> None:
    """Follow what is routed on, hop by hop; `hops` has a row per message and hop.

    Args:
        lake: already routed (`pipeline.run.route`).
        options: how the first hop was routed; the semantics are the lake's.
        most_hops: 1 to 64; more hops than an earlier run go on where that one cut off.
        progress: is told (stage, done, of).
        is_repeated: the caller has followed the lake as far before; all of `hops` is then only
            searched for ways that were cut off where messages wait for one of these hops.

    Raises:
        LakeStateError: the outcomes, or the checkpoint, of a hop do not belong to the lake, or
            another run follows it at this moment.
        MissingSnapshotError: messages go on, and no snapshot is valid any more.
        UsageError: no such number of hops.
    """
    check_hops(most_hops)
    on_progress = progress or (lambda _stage, _done, _of: None)
    lake.create([HOPS, HOP_BATCHES, HOP_ENDINGS, XMITQ_LINKS])
    if not is_repeated or any(map(_has_more_messages, islice(later_hops(lake), most_hops - 1))):
        with queries_released(lake.spark):
            _take_up_again(lake, most_hops)
    options = onward_options(lake, options)
    paths_of = routed_paths(lake, options)
    for hop in range(1, most_hops + 1):
        on_progress("hops", hop - 1, most_hops)
        here = lake_at(lake, hop)
        if hop > 1 and _has_more_messages(here):
            _need_a_snapshot(lake, hop)
            route(here, options)
        if not here.exists(OUTCOMES.name):
            break
        HopFollower(
            lake, here, hop, is_last=hop == most_hops, hop_limit=most_hops, paths_of=paths_of
        ).run()
        if not lake_at(lake, hop + 1).exists(MESSAGES.name):
            break
    on_progress("hops", most_hops, most_hops)


def onward_options(lake: Lake, options: RouteOptions) -> RouteOptions:
    """Return the options for later hops, given those of the first."""
    return replace(of_lake(options, lake), duplicates=Duplicates.KEEP, is_onward=True)


def routed_paths(lake: Lake, options: RouteOptions) -> PathsOf:
    """Return the lake's snapshots with the rules that it is routed by."""
    return paths_by_snapshot(lake, Ladder(semantics_of(lake), load_exit(options.exit_function)))


def hop_figures(lake: Lake) -> list[dict[str, Any]]:
    """How many messages of the lake took each hop, and how their ways end there.

    Returns:
        (hops,) documents: hop, messages, and a count for each ending; GOES_ON = none; REJECTED =
        set aside at a later hop, where they have no row of `hops`.
    """
    ends = F.coalesce(ENDS, F.lit(GOES_ON)).alias(ENDS)
    counted = lake.read(HOPS.name).groupBy(HOP, ends).count().orderBy(HOP, ENDS).collect()
    figures: dict[int, dict[str, int]] = {}
    for row in counted:
        figures.setdefault(row[HOP], {})[row[ENDS]] = row["count"]
    for hop, here in enumerate(later_hops(lake), 2):
        if rejected := here.read_or_empty(REJECTED_MESSAGES.name).count():
            figures.setdefault(hop, {})[REJECTED] = rejected
    return [
        {HOP: hop, "messages": sum(by_end.values()), ENDS: by_end}
        for hop, by_end in figures.items()
    ]


def _need_a_snapshot(lake: Lake, hop: int) -> None:
    """Refuse to route a hop whose messages would all be set aside, and for good."""
    if not snapshot_catalog(lake).valid:
        raise MissingSnapshotError(
            f"cannot follow the messages to their next queue manager (hop {hop}), because "
            f"{lake.root} has no valid snapshot of the cluster's configuration. Run `clwl "
            "validate` to see which checks fail, fix the snapshot, then run `clwl route` again"
        )


def _take_up_again(lake: Lake, most_hops: int) -> None:
    """Where an earlier run cut off after fewer hops, the ways go on now."""
    cut = [end.value for end in CUT_OFF]
    of_these = (F.col(HOP) < most_hops) & F.col(ENDS).isin(cut)
    if lake.read(HOPS.name).where(of_these).isEmpty():
        return
    which: dict[str, Sequence[str | int]] = {HOP: range(1, most_hops), ENDS: cut}
    lake.clear(HOPS.name, FINAL, {**which, CAUSE: CUT_OFF_CAUSES})
    lake.clear(HOPS.name, ENDS, which)


def _has_more_messages(lake: Lake) -> bool:
    """Whether the hop may have messages that no run has finished routing."""
    last = newest_run(lake) if lake.exists(RUNS.name) else None
    if last is None or last[c.STATUS] != DONE:
        return True
    return not all_taken(lake, next_run(lake, last))
