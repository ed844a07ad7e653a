"""The horizon: the put time before which a lake's messages were expired or deleted."""

from collections.abc import Mapping, Sequence
from datetime import datetime

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.runs.intake.pending import count_backlog
from clwl_spark.lakehouse.runs.runs import count_new
from clwl_spark.lakehouse.runs.staleness import expired_before, recorded_changes
from clwl_spark.lakehouse.runs.state import Chain, state_chains
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import micros_or
from clwl_spark.routing.state import Span
from clwl_spark.spark.frames import where_in
from clwl_spark.tables import MESSAGES, OUTCOMES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import NEW_MESSAGES, RESTATES, ChangeKind
from clwl_spark.tables.timestamps import FIRST, LAST, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan


def horizon(lake: Lake, states: Mapping[str, Chain] | None = None) -> datetime | None:
    """Return the put time before which messages were deleted; None if the lake has them all.

    `states` are the lake's `state_chains`, if the caller has read them.
    """
    expired = micros_or(expired_before(lake), FIRST)
    chains = state_chains(lake) if states is None else states
    deleted = _deleted_before(lake, expired, chains)
    oldest_kept = max(expired, deleted)
    return None if oldest_kept == FIRST else from_epoch_micros(oldest_kept)


def _deleted_before(lake: Lake, expired: int, states: Mapping[str, Chain]) -> int:
    """Return the put time before which a user deleted messages by hand; FIRST if nobody did.

    Such a deletion leaves no record. But the saved `states` know the time of each sender's first
    put of each day, so it shows when those puts are missing. `expired` is the time before which
    clwl itself has deleted the messages.
    """
    # A chain's first item is before any put.
    spans = [state.span for chain in states.values() for state in chain[1:]]
    first_puts = {span.oldest for span in spans if span.oldest > FIRST and span.oldest >= expired}
    if not spans and lake.count(OUTCOMES.name):
        spans = [Span()]  # Outcomes without a state count as one span of unknown times.
    # After an expiry, puts without saved times are taken to be among those that clwl has deleted.
    has_unknown_times = expired == FIRST and any(span.oldest == FIRST for span in spans)
    # Known puts need to be looked for only if the row count of `messages` is no longer right.
    if not has_unknown_times and (not first_puts or _are_intact(lake)):
        return FIRST

    # Messages that clwl has unloaded count as present. A STALE change has their earliest put time.
    stale_changes = recorded_changes(lake, ChangeKind.STALE)
    unloaded = min((to_epoch_micros(change.put_time) for change in stale_changes), default=LAST)
    first_known = min(first_puts, default=LAST)
    first_message = min(_first_time(lake, MESSAGES.name, F.lit(True), first_known), unloaded)
    first_outcome = _first_time(lake, OUTCOMES.name, ~F.col(c.OUT_OF_ORDER), first_known)
    # The oldest message is not enough. It may have arrived after those around it were deleted.
    kept_from = max(first_message, first_outcome)
    # Only the start of the lake is checked: up to where its rows now begin, or to the first unload.
    earlier_puts = sorted(time for time in first_puts if time < min(kept_from, unloaded))
    # The cheapest sign comes first. Without put times, the only one is the size of both tables.
    shows_deletion = (
        first_outcome < first_message
        or _lacks_any(lake.read_or_empty(MESSAGES.name), earlier_puts)
        or (has_unknown_times and not (_are_intact(lake) or _are_intact(lake, OUTCOMES.name)))
    )
    if not shows_deletion:
        return FIRST
    if kept_from < LAST:
        return kept_from
    return max(span.newest for span in spans) + 1  # Everything was deleted.


def _lacks_any(messages: DataFrame, put_times: Sequence[int]) -> bool:
    """Return whether any of some distinct put times, in microseconds, has no message."""
    if not put_times:
        return False
    times = messages.select(F.unix_micros(c.PUT_TIME).alias(c.PUT_TIME))
    return where_in(times, c.PUT_TIME, put_times).distinct().count() < len(put_times)


def _first_time(lake: Lake, table: str, condition: Column, expected: int) -> int:
    """Return the earliest put time of a table's rows that meet a condition; LAST if none does.

    `expected` is a guess at the result. The rows up to that time are read first, which usually
    saves a scan of the whole table.
    """
    early = lake.during(TimeSpan.including(None, from_epoch_micros(expected)))
    first = first_put_time(early.read_or_empty(table).where(condition))
    return first if first < LAST else first_put_time(lake.read_or_empty(table).where(condition))


def first_put_time(rows: DataFrame) -> int:
    """Return the earliest put_time in microseconds; LAST if there is none."""
    ((first,),) = rows.agg(F.unix_micros(F.min(c.PUT_TIME))).collect()
    return LAST if first is None else int(first)


def _are_intact(lake: Lake, table: str = MESSAGES.name) -> bool:
    """Return whether `messages` or `outcomes` has as many rows as `runs` says it should.

    For `messages`, that includes the rows that are not routed yet. If their number is unknown, the
    result is false.
    """
    # `runs` counts the rows of each of these tables in a column of the table's name.
    runs = lake.in_memory(RUNS.name, names=[table, RESTATES, NEW_MESSAGES])
    routed = sum(count_new(run, table) for run in runs.to_pylist())
    waiting = count_backlog(lake) if table == MESSAGES.name else 0
    return waiting is not None and lake.count(table) == routed + waiting
