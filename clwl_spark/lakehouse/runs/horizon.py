"""The horizon: the put time before which a lake's messages were expired or deleted.

A sender's *chain* lists its saved routing states in order, one for each day. Each has a *span*,
with the `oldest` and `newest` put time since the previous state. Times are in microseconds. FIRST
is before all times and also stands for an unknown one, and LAST is after all.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.runs.intake.pending import count_backlog
from clwl_spark.lakehouse.runs.runs import count_new
from clwl_spark.lakehouse.runs.staleness import recorded_changes
from clwl_spark.lakehouse.runs.state import Chain, state_chains
from clwl_spark.lakehouse.store.lake import Lake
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
    expiries = recorded_changes(lake, ChangeKind.EXPIRED)
    expired = max((to_epoch_micros(change.put_time) for change in expiries), default=FIRST)
    chains = state_chains(lake) if states is None else states
    deleted = _deleted_before(lake, expired, chains)
    oldest_kept = max(expired, deleted)
    return None if oldest_kept == FIRST else from_epoch_micros(oldest_kept)


class _ExpectedPuts(NamedTuple):
    """What the saved states know about the puts that must still exist.

    Attributes:
        first_puts: the time of each sender's first put of each day.
        has_unknown_times: some puts were routed without saving their times.
    """

    spans: list[Span]
    first_puts: set[int]
    has_unknown_times: bool


class _OldestRows(NamedTuple):
    """The earliest put times that a lake still has; LAST = it has none.

    Attributes:
        message: that of `messages`, or of a message that clwl itself has unloaded.
        outcome: that of the outcomes that were routed in order.
        unloaded_times: the put times from which clwl has unloaded messages.
    """

    message: int
    outcome: int
    unloaded_times: list[int]

    @property
    def kept_from(self) -> int:
        """The time from which all puts still exist, with both their message and their outcome."""
        # The oldest message is not enough. It may have arrived late, after those around it were
        # deleted.
        return max(self.message, self.outcome)


def _deleted_before(lake: Lake, expired: int, states: Mapping[str, Chain]) -> int:
    """Return the put time before which a user deleted messages by hand; FIRST if nobody did.

    Such a deletion leaves no record. But the saved `states` know the time of each sender's first
    put of each day, so it shows when those puts are missing. `expired` is the time before which
    clwl itself has deleted the messages.
    """
    expected = _expected_puts(lake, expired, states)
    if not _may_lack_puts(lake, expected):
        return FIRST
    oldest = _oldest_rows(lake, expected)
    if not _shows_deletion(lake, expected, oldest):
        return FIRST
    if oldest.kept_from < LAST:
        return oldest.kept_from
    return max(span.newest for span in expected.spans) + 1  # Everything was deleted.


def _expected_puts(lake: Lake, expired: int, states: Mapping[str, Chain]) -> _ExpectedPuts:
    """Return the put times that `messages` must still have, unless somebody deleted rows by hand.

    They are those of each sender's first put of each day, according to the saved `states`. Times
    before `expired` are left out, because clwl itself has deleted those messages.
    """
    # A chain's first item is before any put.
    spans = [state.span for chain in states.values() for state in chain[1:]]
    first_puts = {span.oldest for span in spans if span.oldest > FIRST and span.oldest >= expired}
    if not spans and lake.count(OUTCOMES.name):
        spans = [Span()]  # Outcomes without a state count as one span of unknown times.
    # Puts without saved times matter only if nothing has expired. After an expiry, they are taken
    # to be among the messages that clwl has deleted.
    has_unknown_times = expired == FIRST and any(span.oldest == FIRST for span in spans)
    return _ExpectedPuts(spans, first_puts, has_unknown_times)


def _may_lack_puts(lake: Lake, expected: _ExpectedPuts) -> bool:
    """Return whether messages may have been deleted by hand. This cheap test often saves a scan."""
    # Known puts need to be looked for only if the row count of `messages` is no longer right.
    return expected.has_unknown_times or bool(expected.first_puts and not _are_intact(lake))


def _oldest_rows(lake: Lake, expected: _ExpectedPuts) -> _OldestRows:
    """Return the earliest put times that `messages` and `outcomes` still have.

    Messages that clwl itself has unloaded count as present, so that they are not mistaken for a
    deletion by hand.
    """
    # An unload is logged as a STALE change, with the earliest put time that it removed.
    stale_changes = recorded_changes(lake, ChangeKind.STALE)
    unloaded_times = [to_epoch_micros(change.put_time) for change in stale_changes]
    first_known_put = min(expected.first_puts, default=LAST)
    first_message = _first_time(lake, MESSAGES.name, F.lit(True), first_known_put)
    first_outcome = _first_time(lake, OUTCOMES.name, ~F.col(c.OUT_OF_ORDER), first_known_put)
    return _OldestRows(min([first_message, *unloaded_times]), first_outcome, unloaded_times)


def _shows_deletion(lake: Lake, expected: _ExpectedPuts, oldest: _OldestRows) -> bool:
    """Return whether old messages were deleted by hand.

    There are three signs: outcomes that are older than any message, an expected put that is
    missing, and wrong row counts. The cheapest is tried first.
    """
    have_outcomes_outlived_messages = oldest.outcome < oldest.message
    # Only the start of the lake is checked: up to where its rows now begin, or to the first unload.
    checked_until = min([oldest.kept_from, *oldest.unloaded_times])
    earlier_puts = sorted(time for time in expected.first_puts if time < checked_until)
    messages = lake.read_or_empty(MESSAGES.name)
    if have_outcomes_outlived_messages or _lacks_any(messages, earlier_puts):
        return True
    # Without put times to look for, the only sign is that both tables have the wrong size.
    return expected.has_unknown_times and not (
        _are_intact(lake) or _are_intact(lake, OUTCOMES.name)
    )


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
