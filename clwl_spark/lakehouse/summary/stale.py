"""Find from when the results that `lakehouse/derived.py` refreshes are out of date."""

from collections.abc import Iterator

from clwl_spark.lakehouse.backlogs.period import holding_endings
from clwl_spark.lakehouse.backlogs.progress import outdated_waits, unapplied_records
from clwl_spark.lakehouse.counts.held import has_held
from clwl_spark.lakehouse.events.timelines import unapplied_since
from clwl_spark.lakehouse.runs.staleness import StaleCause, stale_causes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.tables import HOPS, SNAPSHOTS
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros
from clwl_spark.time_options import TimeSpan


def stale_results(inquiry: Inquiry) -> Iterator[Doubt]:
    """Yield a doubt if a derived result is out of date for the period."""
    lake = inquiry.whole_lake
    if not lake.exists(SNAPSHOTS.name):
        return
    # The causes are listed in the order in which the results are derived from each other.
    causes = [
        *_outdated_timelines(lake),
        *stale_causes(lake),
        *_outdated_corrections(lake),
        *_outdated_waits(lake),
    ]
    if not causes:
        return

    since = min(cause.since for cause in causes)
    # The later results are usually out of date because of an earlier one.
    reason = causes[0].reason
    if TimeSpan(since).overlaps(inquiry.span):
        detail = f"the results from {format_timestamp(since, 'seconds')} on are stale: {reason}"
        yield Doubt(DoubtKind.STALE, detail, "Run `clwl restate`", since)


def _outdated_timelines(lake: Lake) -> list[StaleCause]:
    """Return a cause if events were loaded that the snapshots do not reflect yet."""
    since = unapplied_since(lake)
    if since is None:
        return []
    return [StaleCause(from_epoch_micros(since), "events were loaded, but not applied")]


def _outdated_corrections(lake: Lake) -> list[StaleCause]:
    """Return a cause if MQ's records of routed puts changed after the results were corrected."""
    # These are the put times whose records were loaded or unloaded since the last correction.
    times = unapplied_records(lake)
    # The records of puts that are not routed yet make no result stale.
    if not times or lake.read_times(HOPS.name, times).isEmpty():
        return []
    return [StaleCause(from_epoch_micros(times.start), "MQ's records were loaded or unloaded")]


def _outdated_waits(lake: Lake) -> list[StaleCause]:
    """Return a cause if the computed waits of held messages predate new hops or new evidence."""
    # If no stored ending makes a message wait or block a channel, there are no waits to compute.
    if not (lake.exists(HOPS.name) and holding_endings(lake)):
        return []
    # Both are sets of put times. The first has new hops, and the second new snapshots or events.
    outdated_times, with_new_evidence = outdated_waits(lake)
    # Every new snapshot is new evidence, but it matters only to messages that were held.
    if with_new_evidence:
        period = TimeSpan(from_epoch_micros(with_new_evidence.start))
        if has_held(lake.during(period)):
            outdated_times |= with_new_evidence
    if not outdated_times:
        return []
    return [StaleCause(from_epoch_micros(outdated_times.start), "the waits are not up to date")]
