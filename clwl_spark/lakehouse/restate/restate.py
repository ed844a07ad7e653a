"""Restate: route past messages again, so that the results equal those of a fresh lake.

A restatement is a batch like any other, with a row in `runs`, so any run resumes it after a kill.
It starts from `saved_states`, and replaces a `Period` of the results. Adding hops to messages that
were routed without them is a restatement too, because forwarded puts change later choices.
It takes in the messages that wait to be routed, so that a corrected day is routed once, and is
never stored next to the one that it replaces. `restate` in `lakehouse/derived.py` calls this
module.

A *straggler* is a put that is dated before the period, but that its sender routed after the state
from which it starts again.

A sender's *chain* lists its saved routing states in order, one for each day. A *cause* says from
which put time results are stale, and why. Integer times are in microseconds. FIRST is before all
times and also stands for an unknown one, and LAST is after all.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from typing import NamedTuple

import pyarrow as pa
import structlog
from deltalake.exceptions import DeltaError
from pyspark.errors import PySparkException
from pyspark.sql import functions as F

from clwl_spark.errors import EngineError, LakeStateError
from clwl_spark.lakehouse.backlogs.release import replacing_hops
from clwl_spark.lakehouse.coverage.captures import newest_put
from clwl_spark.lakehouse.restate.waiting import survey_waiting
from clwl_spark.lakehouse.route.hops.coverage import HOP_TABLES, hop_limit, hops_missing_from
from clwl_spark.lakehouse.route.run import check_restatable, route_again
from clwl_spark.lakehouse.runs.horizon import horizon
from clwl_spark.lakehouse.runs.intake.pending import count_backlog
from clwl_spark.lakehouse.runs.journal import record_changed
from clwl_spark.lakehouse.runs.progress import mark_before, newest_mark
from clwl_spark.lakehouse.runs.run_record import IntakeMark, NewPuts, RunSummary
from clwl_spark.lakehouse.runs.runs import (
    begin_run,
    imported_before,
    is_running,
    newest_run,
    with_period_settings,
)
from clwl_spark.lakehouse.runs.staleness import (
    StaleCause,
    credible_from,
    credible_until,
    delete_changes,
    record_stale,
    recorded_changes,
    stale_causes,
)
from clwl_spark.lakehouse.runs.state import (
    Chain,
    Position,
    earliest_after,
    initial_states,
    last_before,
    state_chains,
)
from clwl_spark.lakehouse.store.history import commits_after
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import PERIOD_COLUMNS, Period
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges, micros_or
from clwl_spark.lakehouse.store.unpublished import keep_previous_rows
from clwl_spark.logs import OnProgress
from clwl_spark.routing.options import RouteOptions
from clwl_spark.tables import DATA_CHANGES, LOADS, MESSAGES, OUTCOMES, RUNS, loading
from clwl_spark.tables import columns as c
from clwl_spark.tables.changes import RESULT_TABLES
from clwl_spark.tables.counts import BUCKET
from clwl_spark.tables.portable import make_valid_utf8
from clwl_spark.tables.runs import ChangeKind
from clwl_spark.tables.timestamps import (
    DAY,
    FIRST,
    LAST,
    WRONG_CLOCK,
    format_micros,
    format_timestamp,
    from_epoch_micros,
    to_epoch_micros,
)


@dataclass(frozen=True, slots=True)
class Restatement:
    """What was restated, or would be in a dry run.

    Attributes:
        period: the puts that are routed again; None if nothing needs restating.
        summary: the run's counts; None if nothing was routed again.
        new_messages: messages that were waiting to be routed.
    """

    causes: Sequence[StaleCause] = ()
    period: Period | None = None
    messages: int = 0
    summary: RunSummary | None = None
    new_messages: int = 0

    def followed_by(self, later: "Restatement") -> "Restatement":
        """Combine this with a later restatement of the same command."""
        periods = filter(None, (self.period, later.period))
        return Restatement(
            causes=sorted({*self.causes, *later.causes}),
            period=min(periods, key=lambda period: period.start or FIRST, default=None),
            messages=max(self.messages, later.messages),
            summary=later.summary or self.summary,
            new_messages=self.new_messages + later.new_messages,
        )


@dataclass(frozen=True, slots=True)
class RestateRequest:
    """What to route again besides the stale puts, and how.

    Attributes:
        since: include all puts from this time on.
        clears: the kinds of `data_changes` to delete afterwards.
    """

    options: RouteOptions
    since: datetime | None
    clears: Sequence[ChangeKind]


def preview(lake: Lake, since: datetime | None = None) -> Restatement:
    """Return which past messages `clwl restate` would route again and why; write nothing."""
    lake.expect(MESSAGES.name)
    causes, period = _what_to_restate(lake, since, hop_limit(lake))
    count = 0 if period is None else lake.read_period(MESSAGES.name, period).count()
    return Restatement(causes, period, count, new_messages=count_backlog(lake) or 0)


def has_replaced_puts(lake: Lake) -> bool:
    """Return whether clwl has deleted or changed messages since the last run.

    An ordinary run would then store their replacements next to their old results.
    """
    if not (recorded_changes(lake, ChangeKind.STALE) and lake.count(RUNS.name)):
        return False
    taken = mark_before(lake, begin_run(lake))
    commits = commits_after(lake, MESSAGES.name, taken.version) if taken else None
    return commits is None or any(
        commit.changes_rows and not commit.is_append for commit in commits
    )


def mark_late_loads(lake: Lake) -> None:
    """Mark the results as stale if a new load has lower put_seq than its senders have reached.

    Routing would find that too, but the puts would then be routed twice. A load that clwl has
    numbered marks its late puts itself.
    """
    last_run = newest_run(lake)
    if not last_run or is_running(lake):
        return
    # The small tables show that an ordinary night needs no look at its messages.
    first_puts = [
        to_epoch_micros(load[loading.FIRST_RECORD])
        for load in lake.in_memory(LOADS.name, c.TABLE, [MESSAGES.name]).to_pylist()
        if load[loading.FIRST_RECORD] and load[c.LOADED_AT] and not load[loading.NUMBERED]
        if load[c.LOADED_AT] > last_run["started_at"]
    ]
    routed_until = micros_or(newest_put(lake), FIRST)
    first_put = min(first_puts, default=LAST)
    waiting = survey_waiting(lake, first_put) if first_put < routed_until else None
    if not waiting:
        return
    reached = {qmgr: chain[-1].put_seq for qmgr, chain in state_chains(lake).items()}
    # Routing itself deals with a put that a wrong clock has dated before all snapshots.
    credible = credible_from(lake, None)
    late_times = {
        day.first
        for day in waiting.days
        if day.first is not None and day.lowest_put_seq is not None and day.qmgr in reached
        if day.lowest_put_seq < reached[day.qmgr] and day.first >= credible
    }
    if late_times:
        record_stale(lake, late_times, "messages arrived after later puts were routed")


def route_stale_puts(lake: Lake, request: RestateRequest, progress: OnProgress) -> Restatement:
    """Route past messages again with the waiting ones, and replace their stored results.

    The caller has finished any killed run, and routes what is still waiting after.
    """
    if not lake.count(RUNS.name):  # No result can be stale yet.
        delete_changes(lake, recorded_changes(lake, *request.clears))
        return Restatement()
    causes, period = _what_to_restate(lake, request.since, request.options.hops)
    if period is None:
        return Restatement()
    period, upto, new_puts = _with_waiting_puts(lake, request, period)
    as_routed = with_period_settings(lake, request.options, period)
    check_restatement(lake)
    record_changed(lake, TimeRanges.of([(_first_change(causes, request.since, period), END)]))

    # The counts are stored by buckets of time, so whole buckets are replaced. `replacing_hops`
    # deletes the records of the messages of those times that waited for a channel.
    times = TimeRanges.of([(period.start or FIRST, END)]).rounded(BUCKET)
    keep_previous_rows(lake, RESULT_TABLES, times)
    with replacing_hops(lake, times):
        summary = route_again(lake, as_routed, period, upto, new_puts, progress)
    delete_changes(lake, recorded_changes(lake, *request.clears))
    # A waiting message may have been deleted again.
    new_messages = min(new_puts.messages or 0, summary.messages)
    return Restatement(causes, period, summary.messages, summary, new_messages)


def _with_waiting_puts(
    lake: Lake, request: RestateRequest, period: Period
) -> tuple[Period, IntakeMark, NewPuts]:
    """Extend a period to the waiting messages. Also return the run's end mark and its new puts."""
    waiting = survey_waiting(lake, period.start or FIRST)
    days = waiting.days if waiting else ()
    since = period.since or FIRST
    credible = credible_from(lake, None)
    earlier = [day.first for day in days if day.first and credible <= day.first < since]
    if earlier:
        cause = StaleCause(from_epoch_micros(min(earlier)), "a new message is that old")
        with suppress(LakeStateError):  # It is before the horizon.
            period = _widened_period(lake, [cause], None, request.options.hops) or period

    inside = [day for day in days if day.is_within(period)]
    upto = waiting.upto if waiting else newest_mark(lake) or IntakeMark()
    if not waiting or len(inside) < len(days):
        # No period has a put without a time, or one from before the horizon. The mark is therefore
        # that of no table, after which the next run finds the remaining messages by their keys.
        upto = replace(upto, table_id="")
    times = [time for day in inside for time in (day.first, day.last) if time is not None]
    if not times:
        return period, upto, NewPuts()
    limits = (from_epoch_micros(min(times)), from_epoch_micros(max(times)))
    return period, upto, NewPuts(sum(day.messages for day in inside), *limits)


def _first_change(causes: Sequence[StaleCause], since: datetime | None, period: Period) -> int:
    """Return the put time from which a restatement can change results, for the job's verdict.

    A period begins at the midnight before its first cause, only because states are saved then.
    The puts in between get the same results again, and their failures were reported already.
    """
    times = [*(cause.since for cause in causes), *([since] if since else [])]
    first_cause = min(map(to_epoch_micros, times))
    if period.start == first_cause // DAY * DAY:
        return first_cause
    # It has stragglers or no start, so any of its puts can take another turn.
    return FIRST if period.start is None else period.start


def check_restatement(lake: Lake) -> None:
    """Raise unless every table that `clwl restate` replaces rows in can be written."""
    check_restatable(lake)
    lake.check_deletable([DATA_CHANGES.name])
    lake.check_writable([table.name for table in HOP_TABLES])


def _what_to_restate(
    lake: Lake, since: datetime | None, hops: int
) -> tuple[list[StaleCause], Period | None]:
    """Return why results are stale, and the period of puts to route again; None if there are none.

    `since` is the start that the user has asked for, if any, and `hops` the hop limit.
    """
    causes = sorted(filter(None, [*stale_causes(lake), missing_hops(lake, hops)]))
    return causes, _widened_period(lake, causes, since, hops)


def _widened_period(
    lake: Lake, causes: Sequence[StaleCause], since: datetime | None, hops: int
) -> Period | None:
    """Return the period to restate, extended back to a midnight without stragglers for `hops`.

    With later hops, each queue manager's state depends on the others' puts, so all senders should
    restart at the same time.
    """
    period = _period_to_restate(lake, causes, since)
    # A period's `start` is before its midnight, `since`, if it has stragglers. If the horizon
    # prevents going back further, the last period that was possible is used.
    with suppress(LakeStateError):
        while hops and period and period.start is not None and period.start != period.since:
            period = _period_to_restate(lake, (), from_epoch_micros(period.start))
    return period


def missing_hops(lake: Lake, hops: int) -> StaleCause | None:
    """Return a cause for restating if some messages were routed with fewer than `hops` hops.

    The result is None if none were. It is also None, with a warning, if the routing state from
    before them is no longer stored.
    """
    missing_from = hops_missing_from(lake, hops) if hops else LAST
    if missing_from == LAST:
        return None

    possible_starts = [missing_from]
    oldest = horizon(lake)
    if oldest is not None:
        # A restatement begins at the midnight before its start. If the horizon is within a day,
        # that can need deleted puts, so a start on the next day is tried as well.
        kept_from = to_epoch_micros(oldest)
        possible_starts = [max(missing_from, kept_from), max(missing_from, kept_from + DAY - 1)]
    for since in map(from_epoch_micros, possible_starts):
        with suppress(LakeStateError):
            _period_to_restate(lake, (), since)  # It raises if no restatement can start there.
            return StaleCause(since, "messages were routed without all of their hops")
    why = (
        "some earlier messages were routed without all of their hops, and the routing state from "
        "before them is not stored. Their endings stay unknown"
    )
    structlog.get_logger().warning("no saved state", why=why)
    return None


def _period_to_restate(
    lake: Lake, causes: Sequence[StaleCause], since: datetime | None
) -> Period | None:
    """Return the period of puts to route again; None if there is nothing to restate.

    It covers all the `causes`, and the time `since` that the user has asked for, if any. It raises
    `LakeStateError` if that would need messages from before the horizon.
    """
    if (since is None and not causes) or not lake.count(RUNS.name):
        return None
    states = state_chains(lake)
    horizon_time = horizon(lake, states)
    start = _start_to_restate(causes, since, horizon_time)
    return _period_from(lake, states, start, horizon_time, is_forced=since is not None)


def _start_to_restate(
    causes: Sequence[StaleCause], since: datetime | None, horizon_time: datetime | None
) -> int:
    """Return the earliest put time to route again: that of the first cause, or the user's `since`.

    It raises `LakeStateError` if that is before the horizon's day, whose messages are deleted.
    """
    horizon_day = micros_or(horizon_time, FIRST) // DAY * DAY
    times = [to_epoch_micros(cause.since) for cause in causes]
    if since is not None:  # The user accepts that causes before the horizon cannot be corrected.
        times = [to_epoch_micros(since), *(time for time in times if time >= horizon_day)]
    start = min(times)
    if horizon_time is not None and start < horizon_day:
        reason = causes[0].reason if since is None else ""
        raise _before_horizon_error(start, horizon_time, reason)
    return start


def _period_from(
    lake: Lake,
    states: Mapping[str, Chain],
    time: int,
    oldest: datetime | None,
    *,
    is_forced: bool,
) -> Period:
    """Return the range of puts to route again so as to cover everything from `time` on.

    It is widened to begin where each queue manager has a saved round-robin state.

    Args:
        time: in microseconds.
        oldest: the horizon.
        is_forced: leave out stragglers from before the horizon's day, instead of failing.
    """
    # An unknown time requires all puts to be routed again. So does a lake without states.
    if time < FIRST + DAY or not states:
        if oldest is not None and lake.count(OUTCOMES.name):
            raise _before_horizon_error(time or FIRST, oldest, "there is no saved routing state")
        return _whole_period(lake)

    # States are saved by day, so the period begins at a midnight.
    since = time // DAY * DAY
    kept_from = micros_or(oldest, FIRST)
    restarts = []
    for restart in _restarts(states, since, _first_put_seqs(lake, since)):
        # The sender may have routed a put from before the horizon after the state it restarts from.
        if (
            oldest is not None
            and restart.earliest_put < kept_from
            and not _may_leave_out(
                restart.earliest_put, restart.later_positions[0], kept_from, is_forced=is_forced
            )
        ):
            reason = f"{restart.qmgr} has no later saved routing state"
            raise _before_horizon_error(time, oldest, reason)
        if restart.earliest_put == FIRST:  # The state does not know which puts followed it.
            return _whole_period(lake)
        restarts.append(restart)
    return _period_of(restarts, since, horizon_day=kept_from // DAY * DAY)


class _Restart(NamedTuple):
    """The saved state from which a sender is routed again.

    Attributes:
        position: that of the state in the sender's chain.
        later_positions: the rest of the chain.
        earliest_put: the earliest time of the puts that it routed after the state.
        includes_put_dated_ahead: the state includes a put that a wrong clock dated far ahead.
    """

    qmgr: str
    position: Position
    later_positions: Sequence[Position]
    earliest_put: int
    includes_put_dated_ahead: bool


def _restarts(
    states: Mapping[str, Chain], since: int, first_put_seqs: "_FirstPutSeqs"
) -> Iterator[_Restart]:
    """Yield each sender's last saved state before its puts from `since` on."""
    ahead = first_put_seqs.ahead
    for qmgr, chain in sorted(states.items()):
        index = last_before(chain, since, first_put_seqs.credible.get(qmgr))
        yield _Restart(
            qmgr,
            position=chain[index],
            later_positions=chain[index + 1 :],
            earliest_put=earliest_after(chain, index),
            includes_put_dated_ahead=qmgr in ahead and ahead[qmgr] <= chain[index].put_seq,
        )


def _period_of(restarts: Sequence[_Restart], since: int, horizon_day: int) -> Period:
    """Return the period that selects exactly the puts which each sender routed after its restart.

    It begins at the midnight `since`. Exceptions are listed by sender and put_seq: stragglers are
    added, and puts that a wrong clock dated far ahead are excluded. No straggler from before
    `horizon_day` is included.
    """
    stragglers = []
    dated_ahead = []
    earliest_straggler = since
    for restart in restarts:
        after_state = (restart.qmgr, restart.position.put_seq)
        # Stragglers are dated before `since`, so the period selects them by their put_seq.
        if restart.earliest_put < since:
            stragglers.append(after_state)
            earliest_straggler = min(earliest_straggler, max(restart.earliest_put, horizon_day))
        # This put is dated within the period, but was routed before the restart. So it keeps its
        # result.
        if restart.includes_put_dated_ahead:
            dated_ahead.append(after_state)
    return Period(
        since,
        stragglers=tuple(stragglers),
        earliest=earliest_straggler if stragglers else None,
        kept=tuple(dated_ahead),
    )


def _may_leave_out(put_time: int, following: Position, kept_from: int, *, is_forced: bool) -> bool:
    """Return whether a restatement may skip a straggler that is dated before the horizon's day.

    The put, at `put_time`, may have been deleted. It may be skipped if the user has chosen the
    start (`is_forced`), or if its time comes from a wrong clock. `kept_from` is the horizon.
    `following` is the saved state after the one from which the sender starts again.
    """
    first_day = kept_from // DAY * DAY
    # It is a straggler only if it was routed among puts that still exist, which `following` shows
    # by reaching the horizon's day. FIRST is an unknown time.
    is_straggler = FIRST < put_time < first_day <= following.span.newest
    # A time more than WRONG_CLOCK, a year, before the horizon is blamed on the clock.
    return is_straggler and (is_forced or put_time < kept_from - WRONG_CLOCK)


class _FirstPutSeqs(NamedTuple):
    """By queue manager, the lowest put_seq of credible puts, and of those dated far ahead."""

    credible: dict[str, int]
    ahead: dict[str, int]


def _first_put_seqs(lake: Lake, since: int) -> _FirstPutSeqs:
    """Return each queue manager's lowest put_seq among the puts that are dated `since` or later.

    A restatement has to start from a state before that put_seq. Puts that a wrong clock dated far
    ahead are reported separately, because they may have been routed long ago. `outcomes` is read
    too, as it still shows the puts whose messages were deleted.
    """
    messages = lake.read_period(MESSAGES.name, Period(since)).select(*PERIOD_COLUMNS)
    outcomes = lake.read_period(OUTCOMES.name, Period(since)).select(*PERIOD_COLUMNS)
    # A put counts as dated far ahead if it is over a year after both now and the newest routed put.
    has_wrong_clock = F.unix_micros(c.PUT_TIME) > max(credible_until(lake), since + DAY)
    by_sender = messages.union(outcomes).groupBy(make_valid_utf8(c.QMGR), has_wrong_clock)

    first = _FirstPutSeqs(credible={}, ahead={})
    for qmgr, is_ahead, put_seq in by_sender.agg(F.min(c.PUT_SEQ)).collect():
        if put_seq is not None:
            put_seqs = first.ahead if is_ahead else first.credible
            put_seqs[qmgr] = put_seq
    return first


def _whole_period(lake: Lake) -> Period:
    """Return the period of all puts, after checking that they can all be routed again.

    That needs the routing state from before the first put. It raises `LakeStateError` if a state
    was imported after the first batch, or if the one imported before it is no longer readable.
    """
    try:
        initial_states(lake)  # It raises if clean-up has deleted them.
        # An import before the lake's first batch is no obstacle, but a later one is.
        is_known = not imported_before(lake)
    except (EngineError, DeltaError, PySparkException, OSError, pa.ArrowException):
        is_known = False
    if not is_known:
        raise LakeStateError(
            f"cannot restate lake {lake.root} that far back, because its routing state was "
            "imported and the state at that time is not stored. Route the messages in a new lake"
        )
    return Period()


def _before_horizon_error(time: int, oldest: datetime, reason: str) -> LakeStateError:
    """Build the error that `clwl restate` would need old messages which were deleted.

    `time` is the start that was needed, in microseconds, and `oldest` the horizon.
    """
    why = f" ({reason})" if reason else ""
    return LakeStateError(
        f"cannot restate from {format_micros(time)}{why}: that needs "
        f"messages from before the lake's horizon, {format_timestamp(oldest)}, which were expired "
        "or deleted. Specify a later time with --from, or load all the messages into a new lake"
    )
