"""Keep a sender's last channel status if it shows an outage, and a later capture has none.

Without rows, the sender's channels would count as able to run, and its messages as arrived. The
kept rows have the source LAST_KNOWN_STATUS, so they cover nothing. Source: SEMANTICS S11.
"""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.ingest.gaps import GapPolicy
from clwl_spark.lakehouse.ingest.partial_exports import senders_in_outage
from clwl_spark.lakehouse.ingest.revisions import Revisions
from clwl_spark.lakehouse.stored_snapshots.fact_times import OTHER_CHANNELS, FactTimes
from clwl_spark.snapshots.default_view import LAST_KNOWN_STATUS
from clwl_spark.snapshots.losses import ReadTable, defined_qmgrs, distinct, distinct_in_statuses
from clwl_spark.snapshots.reading import Tables, as_table
from clwl_spark.tables import CAPTURES, STATUS_TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import to_epoch_micros


class TimedTables(NamedTuple):
    """A capture's tables, and when their facts were true."""

    tables: Tables
    times: FactTimes


def with_last_outages(
    revisions: Revisions, capture: TimedTables, start: datetime, policy: GapPolicy
) -> TimedTables:
    """Add the earlier status of each sender that was in an outage, and has no status now."""
    if policy.status_lists_only_trouble:
        return capture
    # An earlier attempt at this capture does not count, because its status may have been withdrawn.
    previous = revisions.previous(start - timedelta.resolution)
    senders = set().union(*(senders_in_outage(previous.table(table)) for table in STATUS_TABLES))
    senders &= defined_qmgrs(capture.tables.__getitem__) - _polled_qmgrs(capture.tables)
    if not (senders and previous.start):
        return capture

    tables = dict(capture.tables)
    for table in STATUS_TABLES:
        rows = previous.table(table).filter(pc.field(c.QMGR).isin(senders)).to_pylist()
        # The old backlog says nothing about the messages that wait now.
        kept = [row | {c.SOURCE: LAST_KNOWN_STATUS, c.BACKLOG: None} for row in rows]
        tables[table] = pa.concat_tables([tables[table], as_table(table, kept)])
    # The status keeps its own time, so that the channel events since then still apply to it.
    stored = FactTimes.read(revisions.lake, previous.snapshot_id).statuses
    at_start = {OTHER_CHANNELS: to_epoch_micros(previous.start)}
    kept_times = {qmgr: {**at_start, **stored.get(qmgr, {})} for qmgr in senders}
    times = replace(capture.times, statuses={**capture.times.statuses, **kept_times})
    return TimedTables(tables, times)


def senders_with_kept_status(read: ReadTable) -> set[str]:
    """Return the senders whose status in a snapshot comes from an earlier one."""
    return distinct_in_statuses(read, c.QMGR, source=LAST_KNOWN_STATUS)


def _polled_qmgrs(tables: Tables) -> set[str]:
    """Return the queue managers that show a status, or that they have none."""
    polled = distinct(tables[CAPTURES.name], c.QMGR, subject="CHSTATUS", whole=True)
    return polled | distinct_in_statuses(tables.__getitem__, c.QMGR)
