"""Find the failures of earlier puts whose cause has not been repaired, for the alert on them.

The daily job adds a snapshot every day, so a new snapshot is no sign of a repair. Nor is a day on
which nobody put to the faulty queue.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from clwl_spark.lakehouse.counts.dispositions import (
    DispositionCounts,
    EndingCount,
    complete_hops,
    sum_completed,
)
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.links.hops import OpenPaths
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import put_names
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.class_counts import by_class
from clwl_spark.rows import group_by
from clwl_spark.tables.timestamps import DAY
from clwl_spark.tools.report.endings import RootCause, RoutedFlow
from clwl_spark.tools.report.repairs import Status, check_repair, retry_puts
from clwl_spark.tools.shared.put_counts import count_puts

LOOK_BACK: Final = 32 * DAY
"""This covers a monthly job, and keeps a scrape from growing with the lake."""


def lasting_failures(
    lake: Lake, snapshot_id: str | None, rule_set: RuleSet, paths_of: OpenPaths, *, is_recent: bool
) -> DispositionCounts:
    """Return the failures of a lake's period that a later snapshot does not show as repaired.

    The alert on failed puts uses them, so that it lasts for as long as the fault does.

    Args:
        snapshot_id: the later snapshot. None if it is no longer valid, and so proves no repair.
        paths_of: returns the path engine of a snapshot.
        is_recent: the period is recent, so also keep the failures whose repair is only unproven.
            Older ones are dropped, because no snapshot shows that an application was corrected.
    """
    completed = complete_hops(read_counts(lake))
    ends = sum_completed(completed)
    # Without a snapshot, every repair is unproven, so only a recent period keeps its failures.
    # Without failures, there is nothing to check. `ends` also has the arrivals, which the caller
    # ignores.
    if not snapshot_id or not ends.has_harm:
        return ends if is_recent else DispositionCounts()
    paths = paths_of(snapshot_id)
    # Count again by put, so that the failed puts can be followed under the snapshot.
    by_put = sum_completed(completed, by_class(paths.network.snapshot, rule_set))
    lasting = {Status.BROKEN, Status.UNPROVEN} if is_recent else {Status.BROKEN}
    kept: list[EndingCount] = []
    for status, failures in _with_status(lake, paths, by_put, has_stopped=not is_recent):
        if status in lasting:
            kept += failures
    return replace(ends, counts=kept)


def _with_status(
    lake: Lake, paths: Paths, ends: DispositionCounts, *, has_stopped: bool
) -> Iterator[tuple[Status, list[EndingCount]]]:
    """Yield (status, failures) for each root cause: broken, unproven or repaired.

    The status comes from following the failed puts again under the snapshot of `paths`.
    `has_stopped` means that later traffic did not meet these causes.
    """
    harm = (count for count in ends.counts if count.ending.is_harm)
    by_cause = group_by(harm, lambda count: count.ending.stored_cause)
    puts = {
        cause: [count.put for count in counts if count.put] for cause, counts in by_cause.items()
    }
    # Any combination of bind option, length and persistence can decide whether a put fails.
    flows = retry_puts(paths, puts, count_puts(lake, paths, by_persistence=True))

    for cause, failures in by_cause.items():
        failed = list(map(_as_flow, failures))
        endings = [count.ending for count in failures]
        retried = flows[cause]
        standing = check_repair(paths.network, failed, endings, retried, has_stopped=has_stopped)
        # If no put is known that could be followed again, nothing proves a repair.
        status = standing.status if retried else Status.UNPROVEN
        yield status, failures


def _as_flow(count: EndingCount) -> RoutedFlow:
    """Convert a count of failures to the record that `check_repair` takes, without its times."""
    ending = count.ending
    return RoutedFlow(
        cause=RootCause("harm", *ending.stored_cause),
        names=put_names(count.put or Put("", "")),
        disposition=ending.disposition.value,
        final_qmgr=ending.qmgr,
        reason=ending.reason,
        detail=ending.detail,
        fix=ending.fix,
        is_unconfirmed=False,
        messages=count.messages,
        first_put=0,
        last_put=0,
    )
