"""Unload a feed's period, whichever deliveries have added its puts."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime

import pyarrow as pa

from clwl_spark.errors import UsageError
from clwl_spark.pipeline.ledger.lock import PATIENCE, exclusively
from clwl_spark.spark.materialize import releasing
from clwl_spark.store.lake import Lake
from clwl_spark.tables import CLOSED_HANDLES, LOADS, MESSAGES, RUNS
from clwl_spark.tables import loading as t
from clwl_spark.tables.loading import LoadProblem
from clwl_spark.traffic.feed_period import FeedPeriod
from clwl_spark.traffic.feeds.problems import store_problems
from clwl_spark.traffic.feeds.replace import remove_puts
from clwl_spark.traffic.feeds.stored import StoredPeriod, compare
from clwl_spark.traffic.linking.link import link_period
from clwl_spark.traffic.unload import UnloadSummary, unload


@releasing()
def unload_with_feeds(lake: Lake, targets: Sequence[str], *, dry_run: bool) -> UnloadSummary:
    """Do what `unload` does, and also accept `FEED@PERIOD` for any period of a feed."""
    periods = {target: period for target in targets if (period := FeedPeriod.of_load(target))}
    for target, period in periods.items():
        if not StoredPeriod.read(lake, period).load_ids:
            raise UsageError(
                f"'{target}' matches no load of that feed, so nothing was unloaded. The table "
                "loads lists them"
            )
    summary = unload(lake, [target for target in targets if target not in periods], dry_run=dry_run)
    for period in periods.values():
        removed = _count_puts(StoredPeriod.read(lake, period)) if dry_run else _remove(lake, period)
        summary = replace(
            summary,
            loads={**summary.loads, period.load_id: period.label},
            removed=summary.removed + removed,
            needs_restate=summary.needs_restate or bool(removed and lake.count(RUNS.name)),
        )
    return summary


def _count_puts(stored: StoredPeriod) -> int:
    return stored.rows(MESSAGES.name).count()


def _remove(lake: Lake, period: FeedPeriod) -> int:
    with exclusively(lake, PATIENCE):
        stored = StoredPeriod.read(lake, period)
        nothing = stored.rows(MESSAGES.name).limit(0)
        difference = compare(stored, nothing, ignored=set())
        if difference.times:
            remove_puts(stored, difference, nothing)
        link_period(lake, period.times)
        store_problems(lake, period, [], list(LoadProblem))
        _mark_unloaded(stored)
    return difference.removed


def _mark_unloaded(stored: StoredPeriod) -> None:
    """Mark the loads that lie within the period. The others still have puts outside it."""
    lake = stored.lake
    period = stored.period
    emptied = [
        {**load, t.UNLOADED_AT: datetime.now(UTC)}
        for load in stored.loads
        if load[t.LOAD_ID] in stored.load_ids
        and period.start <= load[t.SINCE]
        and load[t.UNTIL] <= period.end
    ]
    if emptied and lake.exists(CLOSED_HANDLES.name):
        lake.delete(CLOSED_HANDLES.name, t.LOAD_ID, *(load[t.LOAD_ID] for load in emptied))
    if emptied:
        lake.merge(LOADS.name, pa.Table.from_pylist(emptied, lake.arrow_schema(LOADS.name)))
