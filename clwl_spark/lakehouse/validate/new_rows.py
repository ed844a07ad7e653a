"""Match messages with their outcomes on the days that no earlier validation has cleared.

`gate_marks` has the table versions that were matched. A day with an offence is not cleared, so it
is read, and fails, until it is corrected.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

import structlog
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import ClwlError
from clwl_spark.lakehouse.runs.intake.pending import count_backlog
from clwl_spark.lakehouse.store.history import commits_after
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.marks import Mark, Version, current_versions, read_mark, write_mark
from clwl_spark.lakehouse.store.sizing import sized_for
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, END, NEVER, TimeRanges
from clwl_spark.lakehouse.validate.reconcile import Accounts, reconcile_lake
from clwl_spark.routing.plans.snapshot_paths import timeline_heads
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import distinct_rows, frame_from_rows, is_known_empty
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.tables import GATE_MARKS, MESSAGES, OUTCOMES, PATHS, REJECTED_MESSAGES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import DAY, FIRST

_MATCHED: Final = (MESSAGES, OUTCOMES, REJECTED_MESSAGES)


@dataclass(frozen=True, slots=True)
class NewRows:
    """The put times that a validation has to check, and the `accounts` of their messages."""

    lake: Lake
    times: TimeRanges
    accounts: Accounts
    versions: Mapping[str, Version]
    last: Mark

    def mark_checked(self, *, has_wrong_hops: bool = False) -> None:
        """Clear the days without an offence, so that the next validation skips them."""
        accounts = self.accounts
        pending = NEVER if accounts.is_clean else _days(accounts.offending_days)
        bindings = accounts.bindings
        if has_wrong_hops or (not is_known_empty(bindings) and bindings.take(1)):
            pending = self.times  # The messages that chose the routes can be on any of these days.
        if self.versions == self.last.versions and pending == self.last.pending:
            return
        try:
            write_mark(self.lake, GATE_MARKS, Mark(self.versions, pending, self.last.number + 1))
        except (ClwlError, PySparkException, Py4JJavaError) as error:
            why = f"the next validation has to read the same messages again: {error}"
            structlog.get_logger().warning("gate_marks not written", why=why)


def match_new_rows(lake: Lake) -> NewRows:
    """Do what `reconcile_lake` does, without reading the days that are known to be in order."""
    lake.expect(MESSAGES.name)
    watched = (*_MATCHED, PATHS) if lake.exists(PATHS.name) else _MATCHED
    versions = current_versions(lake, watched)
    last = read_mark(lake, GATE_MARKS)
    times = _times_to_match(lake, last) if versions.keys() == last.versions.keys() else ALWAYS
    with sized_for(lake, _MATCHED, times):
        part = None if times == ALWAYS else _rows_during(lake, times)
        accounts = reconcile_lake(lake, part)
    return NewRows(lake, times, accounts, versions, last)


def _times_to_match(lake: Lake, last: Mark) -> TimeRanges:
    """Return the days that are not cleared, and those that can have copies of their messages."""
    times = last.outdated(lake).rounded(DAY)
    if times in (ALWAYS, NEVER):
        return times
    # An edited route has to be compared with its whole binding, which can begin on any day.
    commits = commits_after(lake, OUTCOMES.name, last.versions[OUTCOMES.name].number)
    if (
        commits is None
        or any(commit.edits_rows for commit in commits)
        or count_backlog(lake) is None
    ):
        return ALWAYS
    return (times | _days_with_same_keys(lake, times)).rounded(DAY)


def _days_with_same_keys(lake: Lake, times: TimeRanges) -> TimeRanges:
    """Find the other days that can have a copy of these messages, by their ranges of put_seq."""
    by_sender = lake.read_times(MESSAGES.name, times).groupBy(F.xxhash64(c.QMGR))
    ranges = by_sender.agg(F.min(c.PUT_SEQ), F.max(c.PUT_SEQ)).collect()
    lowest = min((low for _, low, _ in ranges if low is not None), default=None)
    if lowest is None:
        return NEVER

    others = lake.read_from(MESSAGES.name, {c.PUT_SEQ: lowest})
    others = others.where((F.col(c.PUT_SEQ) >= lowest) & (~times).condition)
    others = others.withColumn("sender", F.xxhash64(c.QMGR))
    bounds = frame_from_rows(lake.spark, ranges, "sender bigint, low bigint, high bigint")
    is_in_range = F.col(c.PUT_SEQ).between(F.col("low"), F.col("high"))
    overlapping = broadcast(bounds).join(others, "sender").where(is_in_range)
    return _days(overlapping.select(F.floor(F.unix_micros(c.PUT_TIME) / DAY)).distinct())


def _days(numbers: DataFrame) -> TimeRanges:
    """Collect days since 1970. A null or invalid one counts as the first or last valid day."""
    ranges = []
    for (day,) in numbers.collect():
        start = FIRST if day is None else day * DAY
        start = min(max(start, FIRST), END - DAY)
        ranges.append((start, start + DAY))
    return TimeRanges.of(ranges)


def _rows_during(lake: Lake, times: TimeRanges) -> MemoryTables:
    tables = {table.name: lake.read_times(table.name, times) for table in _MATCHED}

    # The snapshots of a timeline share plans, so each used timeline is read as a whole.
    timeline_of = timeline_heads(snapshot_catalog(lake).refs)
    used_snapshots = distinct_rows(tables[OUTCOMES.name], c.SNAPSHOT_ID)
    used_timelines = {timeline_of.get(snapshot_id) for (snapshot_id,) in used_snapshots}
    if None not in used_timelines:  # An unknown snapshot could have any plan.
        snapshot_ids = [
            name for name, timeline in timeline_of.items() if timeline in used_timelines
        ]
        plans = lake.read_or_empty(ROUTE_PLANS.name, c.SNAPSHOT_ID, snapshot_ids or [""])
        tables[ROUTE_PLANS.name] = plans
    return MemoryTables.over(lake, tables)
