"""One queue manager during a batch: its balancing history, its put times and its choices.

Source: SEMANTICS 5, 6, C1, P15, P21.
"""

import time
from collections.abc import Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.choose import History, Longs, Puts, Routed, choose_with_overrides
from clwl_spark.mq.algorithm.records import NO_RECORDS, Records
from clwl_spark.routing.choice.exit_rounds import Balancing, Chooser, choose_with_exit
from clwl_spark.routing.plans.bucket_plans import BucketPlans
from clwl_spark.routing.state import Forwarded, RoutingState, balance_array
from clwl_spark.tables.timestamps import DAY, FIRST, LAST, SECOND, WRONG_CLOCK

_BEFORE_ALL: Final = -(2**63)


class Sender:
    """A queue manager during one batch, with its plans and its routing state as arrays.

    Attributes:
        oldest: the earliest put_time of the batch.
        newest: the latest one.
        reached: the same without the puts of a clock that is far ahead.
        overtaken_from: the earliest time of a put that should have come before one of an earlier
            batch: by its put_seq, or by its turn among forwarded puts.
        history: the arrays that the kernel changes, without any bindings.
    """

    def __init__(
        self, plans: BucketPlans, index: int, state: RoutingState, snapshots: Sequence[str]
    ) -> None:
        """Start a bucket's sender from its state. `snapshots` are the IDs of all valid ones."""
        self._state = state
        self._snapshots = snapshots
        self._choices = plans.choices_of(index)

        self.oldest = LAST
        self.newest = _BEFORE_ALL
        self.reached = FIRST
        self.overtaken_from = LAST
        self._credible_until = FIRST

        # How far earlier batches got. The state itself changes during this one.
        self._earlier_put_seq = state.highest_put_seq
        self._earlier_turn = state.own_newest
        self._earlier_forwarded = state.forwarded

        # Channels that only the state knows follow those of the plans.
        self._channels = list(dict.fromkeys([*plans.channels_of(index), *state.balance]))
        self.history = History(
            counter=np.array([state.counter], dtype=np.int64),
            balance=balance_array(state, self._channels),
            newest_snapshot=np.array([-1], dtype=np.int64),
            pending=np.zeros(len(snapshots), dtype=np.bool_),
            key_route=np.empty(0, np.int64),
            key_time=np.empty(0, np.int64),
        )
        for snapshot_id in plans.position.keys() & (plans.resets[index] - state.brought):
            self.history.pending[plans.position[snapshot_id]] = True

    @property
    def has_routed(self) -> bool:
        return self.newest > _BEFORE_ALL

    def turns(self, put_seq: Longs, put_time: Longs) -> Longs:
        """Return, for each of some sorted messages, the greatest put_time up to its put_seq."""
        reached: Longs = np.maximum.accumulate(self._credible_times(put_time))
        has_ties = np.any(put_seq[1:] == put_seq[:-1])
        if has_ties:
            last_with_same_seq = np.searchsorted(put_seq, put_seq, side="right") - 1
            reached = reached[last_with_same_seq]
        return reached

    def note_arrivals(
        self, first_turn: int, last_turn: int, first_choice: int, last_choice: int, newest: int
    ) -> None:
        """Track the times of forwarded puts. The arguments are a row of `Histories.turns`."""
        state = self._state
        forwarded = state.forwarded
        state.forwarded = Forwarded(
            arrivals=forwarded.arrivals,
            last_turn=max(last_turn, forwarded.last_turn),
            last_choice=max(last_choice, forwarded.last_choice),
            newest=max(newest, forwarded.newest),
            own_newest=state.own_newest,
        )
        state.span = state.span.including(first_turn, last_turn)
        self.newest = max(self.newest, last_turn)
        self.reached = max(self.reached, last_turn)

        # An arrival is overtaken if an earlier batch had a later one. If it made a choice, the
        # queue manager's own later puts overtake it too.
        if FIRST < first_turn < self._earlier_forwarded.last_turn:
            self.overtaken_from = min(self.overtaken_from, first_turn)
        if FIRST < first_choice < self._earlier_turn:
            self.overtaken_from = min(self.overtaken_from, first_choice)

    def day_starts(self, put_seq: Longs, put_time: Longs) -> list[int]:
        """Return the indexes of the next messages that are the first to reach a new UTC day."""
        put_time = self._credible_times(put_time)
        newest = self._state.span.newest
        if put_time.max() // DAY <= newest // DAY:
            return []

        day_reached = np.maximum.accumulate(np.append(newest, put_time) // DAY)
        starts = []
        for row in np.flatnonzero(np.diff(day_reached)).tolist():
            # A restatement finds the messages after a state by put_seq, so a tie is never split.
            follows_state = put_seq[row] > self._state.highest_put_seq
            follows_previous = row == 0 or put_seq[row] > put_seq[row - 1]
            if follows_state and follows_previous:
                starts.append(row)
        return starts

    def _credible_times(self, put_time: Longs) -> Longs:
        """Return put times with those from a clock that seems far ahead set to the lowest value.

        Otherwise one such put would stop the daily saved states, and drop all stored bindings.
        """
        self.judge_clock(put_time)
        if put_time.max() <= self._credible_until:
            return put_time
        return np.where(put_time > self._credible_until, FIRST, put_time)

    def judge_clock(self, put_time: Longs, counts: Longs | None = None) -> None:
        """Extend the credible times by some puts'. `counts` has how many puts each stands for."""
        if self._credible_until == FIRST:
            newest = self._state.span.newest
            usual = newest if newest > FIRST else _lower_median(put_time, counts)
            self._credible_until = max(usual + WRONG_CLOCK, always_credible_until())
        if put_time.max() <= self._credible_until:
            return

        # A simulation's puts may go on for years, but without such a gap between them. So each
        # credible time moves the limit on.
        future_times = np.unique(put_time[put_time > self._credible_until - WRONG_CLOCK])
        for future_time in future_times.tolist():
            if future_time <= self._credible_until:
                self._credible_until = future_time + WRONG_CLOCK

    def advance(self, put_seq: Longs, put_time: Longs) -> NDArray[np.bool_]:
        """Track the times and the highest put_seq, given the next sorted messages.

        Return which of them are out of order, as a higher put_seq was already routed.
        """
        state = self._state
        newest_before = state.span.newest
        oldest = int(put_time.min())
        newest_credible = int(self._credible_times(put_time).max())  # FIRST if none is credible

        state.span = state.span.including(oldest, newest_credible)
        if state.forwarded.own_newest is not None:
            own_newest = max(state.forwarded.own_newest, newest_credible)
            state.forwarded = state.forwarded._replace(own_newest=own_newest)

        self.oldest = min(self.oldest, oldest)
        self.newest = max(self.newest, int(put_time.max()))
        reached = newest_credible if newest_credible > FIRST else newest_before
        self.reached = max(self.reached, reached)

        late_count = np.searchsorted(put_seq, self._earlier_put_seq, side="right")
        self.overtaken_from = int(put_time[:late_count].min(initial=self.overtaken_from))
        # A forwarded put with a later turn may already have used the balancing history.
        first_turn = max(self._earlier_turn, int(put_time[0]))
        if first_turn < self._earlier_forwarded.last_choice:
            self.overtaken_from = min(self.overtaken_from, first_turn)

        is_late = put_seq < state.highest_put_seq
        state.highest_put_seq = max(state.highest_put_seq, int(put_seq[-1]))
        return is_late

    def choose(  # noqa: PLR0913, PLR0917
        self,
        puts: Puts,
        bound_to: tuple[Longs, Longs],
        ttl: int,
        chosen: Longs,
        bound: NDArray[np.bool_],
        chooser: Chooser | None = None,
        records: Records = NO_RECORDS,
        recorded: NDArray[np.bool_] = NO_RECORDS.is_open,
    ) -> None:
        """Balance one queue manager's messages in order; write the routes to `chosen` and `bound`.

        Args:
            bound_to: the route and time of each binding key, changed in place.
            ttl: `binding_ttl`, in microseconds.
            chooser: may override the algorithm's choices.
            records: the routes that MQ recorded for the messages.
            recorded: receives whether each outcome has its recorded route.
        """
        self.newest = max(self.newest, int(puts.put_time.max()))
        key_route, key_time = bound_to
        history = self.history._replace(key_route=key_route, key_time=key_time)
        if chooser is None:
            no_overrides = chosen[:0]
            routed = Routed(chosen, bound, no_overrides, no_overrides, records, recorded)
            choose_with_overrides(puts, self._choices, history, ttl, routed)
        else:
            balancing = Balancing(self._choices, history, ttl, records, recorded)
            choose_with_exit(puts, balancing, chooser, chosen, bound)

    def write_back_history(self) -> None:
        """Copy the kernel's arrays back into the queue manager's routing state."""
        state = self._state
        state.counter = int(self.history.counter[0])
        by_channel = zip(self._channels, self.history.balance.tolist(), strict=True)
        state.balance = {channel: (number, factor) for channel, (number, factor) in by_channel}

        passed_snapshots = self._snapshots[: int(self.history.newest_snapshot[0]) + 1]
        applied = frozenset(state.brought)
        # Queue managers share one set as long as it is unchanged, so avoid a needless copy.
        if not applied.issuperset(passed_snapshots):
            applied = applied.union(passed_snapshots)
        state.brought = applied


def always_credible_until() -> int:
    """Return the time up to which no clock counts as wrong, whatever the other puts are."""
    return int(time.time()) * SECOND + WRONG_CLOCK


def _lower_median(values: Longs, counts: Longs | None) -> int:
    """Return the lower median of values that occur once each, or `counts` times."""
    if counts is None:
        return int(np.quantile(values, 0.5, method="lower"))
    order = np.argsort(values)
    up_to = np.cumsum(counts[order])
    return int(values[order[np.searchsorted(up_to, (up_to[-1] + 1) // 2)]])
