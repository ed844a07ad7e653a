"""Find the repeats that a backlog needs as snapshots. Source: SEMANTICS S12."""

from itertools import pairwise

from clwl_spark.lakehouse.backlogs.channels import captured_backlogs, is_capture
from clwl_spark.lakehouse.backlogs.progress import unsettled_waits
from clwl_spark.lakehouse.backlogs.rows import SETTLED_AT
from clwl_spark.lakehouse.counts.held import has_held
from clwl_spark.lakehouse.runs.horizon import horizon
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges
from clwl_spark.lakehouse.stored_snapshots.repeats import Repeat, read_repeats, repeats_by_snapshot
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import FIRST_PUT


def repeats_before_backlogs(lake: Lake) -> list[Repeat]:
    """Return each repeat that is the last capture before one that shows unsent messages.

    Those messages were put since the repeat, which showed their channel working.
    """
    repeats = repeats_by_snapshot(lake)
    if not repeats:
        return []
    catalog = snapshot_catalog(lake)
    last_repeats = {
        following.snapshot_id: repeats[head.snapshot_id][-1]
        for head, following in pairwise(filter(is_capture, catalog.valid))
        if head.snapshot_id in repeats
    }
    if not last_repeats:
        return []
    first = min(repeat.valid_from for repeat in last_repeats.values())
    stuck = {row[c.SNAPSHOT_ID] for row in captured_backlogs(lake, catalog, after=first)}
    return _not_expired(lake, [last_repeats[name] for name in stuck & last_repeats.keys()])


def repeats_during_waits(lake: Lake) -> list[Repeat]:
    """Return the repeats at which messages wait, as for a channel that is wrongly defined.

    Such a capture proves that the fault has lasted, and its depths limit the backlog.
    """
    repeats = read_repeats(lake)
    if not (repeats and has_held(lake)):
        return []
    waits = unsettled_waits(lake, repeats[0].valid_from, put_before=END)
    spans = set(column_tuples(waits, FIRST_PUT, SETTLED_AT))
    waiting = TimeRanges.of((first_put + 1, end) for first_put, end in spans)
    return _not_expired(lake, [repeat for repeat in repeats if repeat.valid_from in waiting])


def _not_expired(lake: Lake, repeats: list[Repeat]) -> list[Repeat]:
    """Leave out the repeats whose puts cannot be routed again."""
    oldest = horizon(lake) if repeats else None
    return [repeat for repeat in repeats if oldest is None or repeat.start >= oldest]
