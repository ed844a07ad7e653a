"""Read how far the held messages have been followed: what is out of date, and what still waits.

The evidence is the snapshots and channel events. Times are in microseconds.
"""

from collections import defaultdict
from collections.abc import Mapping
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
import xxhash
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.channels import DOWN
from clwl_spark.lakehouse.backlogs.corrections.records import after_new_records
from clwl_spark.lakehouse.backlogs.rows import SETTLED_AT, in_microseconds
from clwl_spark.lakehouse.counts.held import all_held_counts
from clwl_spark.lakehouse.counts.sums import sum_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import Mark, read_mark
from clwl_spark.lakehouse.store.sizing import sized_for
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, END, NEVER, TimeRanges
from clwl_spark.lakehouse.store.uncounted import COUNTED_TABLES
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import SNAPSHOTS, STATUS_EVENTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    DOWN_SINCE,
    DOWN_UNTIL,
    HELD_MARKS,
    HELD_MESSAGES,
    HELD_PATH_ID,
    HELD_PATHS,
    LEFT_AT,
    PART,
    PREDICTED_PATH_ID,
    REACHED_AT,
    WAIT_END,
    Part,
)
from clwl_spark.tables.counts import FIRST_PUT
from clwl_spark.tables.loading import AT
from clwl_spark.tables.published import FINAL_COUNTS
from clwl_spark.tables.timestamps import DAY

RESULTS: Final = (HELD_PATHS, HELD_MESSAGES)
WATCHED: Final = COUNTED_TABLES
"""Messages are followed again if these change."""


class OutdatedWaits(NamedTuple):
    """The put times whose held messages are out of date, by the reason."""

    new_hops: TimeRanges
    new_evidence: TimeRanges


def is_up_to_date(lake: Lake) -> bool:
    """Return whether the held messages reflect the lake's current hops, snapshots and events."""
    return not any(outdated_waits(lake))


def outdated_waits(lake: Lake) -> OutdatedWaits:
    """Return the put times that have new hops, and those that have new snapshots or events."""
    mark = read_mark(lake, HELD_MARKS)
    # A change that another program made to the held tables counts like new hops.
    new_hops = mark.only(WATCHED).outdated(lake)
    return OutdatedWaits(new_hops, after_new_evidence(mark, evidence_digests(lake)))


def unapplied_records(lake: Lake) -> TimeRanges:
    """Return the put times whose MQ records were loaded or unloaded since they were last applied.

    The result is empty for a lake that has not been followed yet.
    """
    mark = read_mark(lake, HELD_MARKS)
    return after_new_records(lake, mark) if mark.versions else NEVER


def after_new_evidence(mark: Mark, digests: Mapping[str, str]) -> TimeRanges:
    """Return all put times from the first day whose digest differs from that in the mark."""
    # The XOR leaves the days whose hash differs, or that only one side has. Each range starts just
    # before its day, because new evidence at midnight can end a wait of the day before.
    changed_days = {int(day) for day, _ in digests.items() ^ mark.digests.items()}
    return TimeRanges.of((day * DAY - 1, END) for day in changed_days)


def evidence_digests(lake: Lake) -> dict[str, str]:
    """Hash each day's valid snapshots and count of channel-down events, by days since 1970."""
    # The load time is hashed too, so that a snapshot which is ingested again counts as a change.
    snapshots = lake.in_memory(SNAPSHOTS.name, names=(c.SNAPSHOT_ID, c.LOADED_AT))
    loaded_at = {name: time and time.timestamp() for name, time in as_tuples(snapshots)}
    by_day: dict[int, list[object]] = defaultdict(list)
    for name, since, _ in snapshot_catalog(lake).refs:
        by_day[since // DAY].append((name, since, loaded_at.get(name)))

    failures = lake.in_memory(STATUS_EVENTS.name, c.STATUS, DOWN, names=[AT])
    failure_days = pc.divide(failures[AT].cast(pa.int64()), DAY)
    for group in pc.value_counts(failure_days).to_pylist():
        by_day[group["values"]].append(group["counts"])
    return {
        str(day): xxhash.xxh32_hexdigest(repr(evidence).encode())
        for day, evidence in by_day.items()
    }


def unsettled_waits(lake: Lake, time: int, put_before: int) -> pa.Table:
    """Return the stored waits that are not over at a time, or whose outage is not.

    Each row also has SETTLED_AT, and the counts of its messages that were put before `put_before`.
    """
    # A null DOWN_UNTIL means that no snapshot shows the outage's end, and a null WAIT_END that the
    # messages still wait. SETTLED_AT is when both have ended, or else END.
    is_still_down = F.isnotnull(DOWN_SINCE) & F.isnull(DOWN_UNTIL)
    is_open = F.isnull(WAIT_END) | is_still_down
    end = F.greatest(*map(F.unix_micros, (LEFT_AT, DOWN_UNTIL, REACHED_AT)))
    waits = (
        lake.read_or_empty(HELD_PATHS.name)
        .withColumn(SETTLED_AT, F.when(is_open, END).otherwise(end))
        .where((F.col(PART) == Part.WAIT.value) & (F.col(SETTLED_AT) > time))
    )
    counts = all_held_counts(lake).where(F.unix_micros(FIRST_PUT) < put_before)
    # Count a corrected message under its predicted path. The simulation then continues from its own
    # result, so that it does not matter where a run starts.
    counts = counts.withColumn(HELD_PATH_ID, F.coalesce(PREDICTED_PATH_ID, HELD_PATH_ID))
    counts = waits.select(HELD_PATH_ID).distinct().join(counts, HELD_PATH_ID)
    with sized_for(lake, [FINAL_COUNTS], ALWAYS):
        rows = to_arrow(waits.join(sum_counts(counts, HELD_PATH_ID), HELD_PATH_ID))
    return in_microseconds(rows)
