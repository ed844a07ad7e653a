"""Pass a corrected status on to the later captures that lack their own. Source: SEMANTICS S11.

A capture keeps the outages of the one before it (see `last_outages`). So a capture that arrives
late, is corrected or is dropped changes what the later ones should have kept.
"""

import re
from dataclasses import replace

import pyarrow.compute as pc

from clwl_spark.lakehouse.backlogs.channels import DOWN
from clwl_spark.lakehouse.ingest.gaps import GapPolicy
from clwl_spark.lakehouse.ingest.ingest import inspect_tables
from clwl_spark.lakehouse.ingest.last_outages import (
    TimedTables,
    senders_with_kept_status,
    with_last_outages,
)
from clwl_spark.lakehouse.ingest.revisions import Revisions, start_of
from clwl_spark.lakehouse.ingest.whole_capture import write_revision
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.capture_log import read_log
from clwl_spark.lakehouse.stored_snapshots.fact_times import FactTimes
from clwl_spark.lakehouse.stored_snapshots.repeats import repeats_by_snapshot, snapshot_of_capture
from clwl_spark.lakehouse.stored_snapshots.restoring import restore_displaced, restore_repeats
from clwl_spark.rows import pick, without_keys
from clwl_spark.snapshots.catalog import SnapshotHead, snapshot_catalog
from clwl_spark.snapshots.comparison import WRITABLE
from clwl_spark.snapshots.default_view import LAST_KNOWN_STATUS
from clwl_spark.snapshots.losses import distinct_in_statuses
from clwl_spark.snapshots.reading import Tables, as_table
from clwl_spark.tables import SNAPSHOTS, STATUS_TABLES, TABLE_CAPTURES
from clwl_spark.tables import columns as c


def renew_kept_statuses(lake: Lake, policy: GapPolicy, after: str | None = None) -> None:
    """Revise the captures whose kept statuses are not those of their predecessors.

    Only those `after` a snapshot are checked, if one is given.
    """
    restore_displaced(lake)
    after = after and snapshot_of_capture(lake, after)
    catalog = snapshot_catalog(lake)
    heads = [head for head in catalog.valid if head.changed_tables is None and not head.is_copy]
    since = start_of(catalog.head(after)) if after in catalog.names else None
    later = [head for head in heads if since is None or start_of(head) > since]
    if not later or policy.status_lists_only_trouble:
        return
    with_outage = distinct_in_statuses(
        lambda table: lake.in_memory(table, c.STATUS, DOWN), c.SNAPSHOT_ID
    )
    earlier = heads[: -len(later)]
    follows_outage = bool(earlier) and earlier[-1].snapshot_id in with_outage
    # All are checked, so that a retry finishes what a killed job has begun.
    for head in later:
        has_outage = head.snapshot_id in with_outage
        is_revised = (follows_outage or has_outage) and _revise(lake, head, policy)
        follows_outage = has_outage or is_revised
        if is_revised and (repeats := repeats_by_snapshot(lake).get(head.snapshot_id)):
            # Its repeats lack the kept status too, and need snapshots before they can get it.
            restore_repeats(lake, repeats)
            renew_kept_statuses(lake, policy, after)
            return


def _revise(lake: Lake, head: SnapshotHead, policy: GapPolicy) -> bool:
    """Store a capture again if it keeps other statuses than it should. Return whether it did."""
    name = head.snapshot_id
    log = read_log(lake, name)
    # Only a whole capture keeps statuses, and `table_states` replays the histories of tables.
    if head.base or not log or lake.in_memory(TABLE_CAPTURES.name, c.SNAPSHOT_ID, [name]).num_rows:
        return False
    stored = lake.tables_of(name, WRITABLE)
    times = FactTimes.read(lake, name)
    revisions = Revisions(lake, re.sub(r"\.r\d+$", "", name))
    start = start_of(head)
    capture = with_last_outages(revisions, _without_kept(stored, times), start, policy)

    statuses = pick(capture.tables, STATUS_TABLES)
    if capture.times == times and not inspect_tables(lake, name, statuses).changed_content:
        return False
    source = lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, [name])[0][c.SOURCE]
    write_revision(revisions, capture, list(log.values()), start, source)
    return True


def _without_kept(tables: Tables, times: FactTimes) -> TimedTables:
    """Return a stored capture as its own files gave it."""
    senders = senders_with_kept_status(tables.__getitem__)
    is_own = ~pc.field(c.SOURCE).isin([LAST_KNOWN_STATUS])
    own = {
        table: as_table(table, tables[table].filter(is_own).to_pylist()) for table in STATUS_TABLES
    }
    statuses = without_keys(times.statuses, senders)
    return TimedTables({**tables, **own}, replace(times, statuses=statuses))
