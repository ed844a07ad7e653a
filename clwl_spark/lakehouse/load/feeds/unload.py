"""Unload a feed's period, whichever deliveries have added its puts."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, tzinfo

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.coverage.feeds import feed_loads, left_out_period
from clwl_spark.lakehouse.load.compare.problems import Problems
from clwl_spark.lakehouse.load.feeds.problems import store_problems
from clwl_spark.lakehouse.load.feeds.replace import remove_puts
from clwl_spark.lakehouse.load.feeds.stored import StoredPeriod, compare
from clwl_spark.lakehouse.load.linking.link import link_period
from clwl_spark.lakehouse.load.loaded.contents import ids_of_loads
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.load.unload import UnloadSummary, unload
from clwl_spark.lakehouse.load.write.writing import write_loads
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.stopped_feeds import FEED_END, retire_feed
from clwl_spark.mq.text.lists import other_than
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import CLOSED_HANDLES, MESSAGES, RUNS, loading
from clwl_spark.tables.loading import LoadProblem


@releasing()
def unload_with_feeds(
    lake: Lake, targets: Sequence[str], zone: tzinfo, *, dry_run: bool
) -> UnloadSummary:
    """Do what `unload` does, and also accept `FEED@PERIOD` for any period of a feed.

    Its dates are in `zone`. `FEED@end` states that a feed has ended, and removes nothing.
    """
    periods = _find_periods(lake, targets, zone)
    ends = {feed + FEED_END: feed for feed in feed_loads(lake) if feed + FEED_END in targets}
    summary = unload(lake, other_than(targets, *periods, *ends), dry_run=dry_run)
    for target, feed in ends.items():
        if not dry_run:
            retire_feed(lake, feed)
        label = f"the end of {loading.FEED_LABEL}{feed}"
        summary = replace(summary, loads={**summary.loads, target: label})
    for period in periods.values():
        removed = (
            StoredPeriod.read(lake, period).rows(MESSAGES.name).count()
            if dry_run
            else _remove(lake, period)
        )
        summary = replace(
            summary,
            loads={**summary.loads, period.load_id: period.label},
            removed=summary.removed + removed,
            # If routing has ever run, its results may include the removed puts.
            needs_restate=summary.needs_restate or bool(removed and lake.count(RUNS.name)),
        )
    return summary


def _find_periods(lake: Lake, targets: Sequence[str], zone: tzinfo) -> dict[str, FeedPeriod]:
    """Parse the targets of the form `FEED@PERIOD`, and raise if one is unknown or unclear."""
    periods = {}
    for target in dict.fromkeys(targets):
        period = FeedPeriod.of_target(target, zone)
        if period is None:  # It is a file, a folder or an ordinary ID.
            continue
        stored = StoredPeriod.read(lake, period)
        if not (stored.load_ids or _is_between_deliveries(stored)):
            raise UsageError(
                f"'{target}' matches no load of that feed, so nothing was unloaded. The table "
                "loads lists them"
            )
        stored.require_same_days()
        periods[target] = period
    return periods


def _is_between_deliveries(stored: StoredPeriod) -> bool:
    """Return whether a period is a hole in its feed, which the user may give up."""
    period = stored.period
    loads = [load for load in stored.loads if load[loading.FILE] == period.label]
    has_earlier = any(load[loading.SINCE] < period.start for load in loads)
    return has_earlier and any(load[loading.UNTIL] > period.end for load in loads)


def _remove(lake: Lake, period: FeedPeriod) -> int:
    """Replace a feed's period with an empty delivery, and return the number of removed puts."""
    stored = StoredPeriod.read(lake, period)
    nothing = stored.rows(MESSAGES.name).limit(0)
    difference = compare(stored, nothing, ignored=set())
    # There are no such times if the period has no stored puts.
    if difference.times:
        remove_puts(stored, difference, nothing)
    # Stored puts of receiving channels may have lost their message.
    link_period(lake, period.times)
    # With no current problems, this deletes the period's problems of every kind.
    store_problems(lake, period, [], list(LoadProblem))
    _mark_unloaded(stored)
    return difference.removed


def _mark_unloaded(stored: StoredPeriod) -> None:
    """Mark as unloaded the feed's loads that lie wholly within the unloaded period.

    Their stored MQCLOSEs are deleted too. A load that reaches beyond the period stays, because it
    can still have puts outside the period.
    """
    lake = stored.lake
    period = stored.period
    emptied = [
        {**load, loading.UNLOADED_AT: datetime.now(UTC)}
        for load in stored.loads
        if load[loading.LOAD_ID] in stored.load_ids
        and period.start <= load[loading.SINCE]
        and load[loading.UNTIL] <= period.end
    ]
    load_ids = sorted(ids_of_loads(emptied))
    lake.delete(CLOSED_HANDLES.name, loading.LOAD_ID, *load_ids)
    # Other feeds no longer repeat these loads.
    problems = Problems.read(lake)
    problems.delete([row for row in problems.stored if row[loading.REPEATS] in load_ids])
    # This row shows that the whole period is left out on purpose, and so is no hole.
    if period.load_id not in load_ids:
        emptied.append(left_out_period(period.feed, period.start, period.end))
    write_loads(lake, emptied)
