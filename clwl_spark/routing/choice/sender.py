"""Choose routes for one queue manager's messages, in order.

A message exit can override choices. Each choice depends on all earlier ones, and the exit's answer
may depend on the balancing factors. So a chunk of messages is routed, the exit is asked about all
its choices at once, and the chunk is routed again until the answers stay the same. Each round fixes
everything before the first changed answer, so this ends.

An exit that agrees with the algorithm is called once. Another may be called more than twice, even
if it ignores numbers and factors: a choice that it accepted goes to the algorithm again, which may
then choose differently.

Source: SEMANTICS 5, 6, C1, P15, P21.
"""

import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import Final, NamedTuple, Protocol

import numpy as np
from numpy.typing import NDArray

from clwl_spark.errors import ExitFunctionError
from clwl_spark.mq.algorithm.choose import (
    NO_KEY,
    NOT_CHOSEN,
    Choices,
    History,
    Longs,
    Puts,
    Routed,
    apply_resets,
    choose_with_overrides,
)
from clwl_spark.mq.algorithm.records import NO_RECORDS, Records
from clwl_spark.mq.vocabulary import LARGEST_STEP
from clwl_spark.routing.plans.bucket_plans import BucketPlans
from clwl_spark.routing.state import Forwarded, RoutingState, Span, balance_array
from clwl_spark.tables.timestamps import DAY, FIRST, LAST, SECOND, WRONG_CLOCK

EXIT_CHUNK_MESSAGES: Final = 4096
"""The most messages that an exit is asked about in one call."""

NOT_DETERMINISTIC: Final = (
    "your message exit (the Python function given with --message-exit) gave different answers "
    "for the same messages. Change it so that its result depends only on its argument"
)


class ChoiceRows(NamedTuple):
    """The destinations on offer: one row for each, by choice and in route order.

    Attributes:
        message: the message's index among its sender's.
        copy: which of the message's choices.
        route: the sender's route number.
        number: dest_seq_number of its channel before the choice; 0 = never chosen.
        factor: dest_seq_factor of its channel before the choice.
        is_default: the algorithm chose it.
    """

    message: Longs
    copy: Longs
    route: Longs
    number: Longs
    factor: Longs
    is_default: NDArray[np.bool_]


class Chooser(Protocol):
    """Overrides the algorithm's choices, as a message exit does."""

    def __call__(self, offered: ChoiceRows) -> NDArray[np.bool_]:
        """Return whether each destination is taken; exactly one of each choice."""


@dataclass(frozen=True, slots=True)
class Balancing:
    """A sender's arguments of the kernel. The history and `recorded` are changed in place."""

    choices: Choices
    history: History
    ttl: int
    records: Records = NO_RECORDS
    recorded: NDArray[np.bool_] = field(default_factory=lambda: np.empty(0, np.bool_))


def choose_with_exit(
    puts: Puts, balancing: Balancing, chooser: Chooser, chosen: Longs, bound: NDArray[np.bool_]
) -> None:
    """Route one sender's messages in order, letting a message exit override each choice.

    The results are written to `chosen` and `bound`, as in `choose_in_order`.

    Raises:
        ExitFunctionError: the chooser gives different answers for the same rows.
    """
    copies = np.diff(balancing.choices.choice_start)[puts.plan]
    for part in _chunk_slices(puts):
        first = int(puts.first[part.start])
        end = int(puts.first[part.stop - 1] + copies[part.stop - 1])
        chunk = Puts(
            puts.plan[part],
            puts.snapshot[part],
            puts.key[part],
            puts.put_time[part],
            puts.first[part] - first,
        )
        results = chosen[first:end], bound[first:end]
        records = balancing.records
        records = records._replace(record=records.record[first:], is_open=records.is_open[first:])
        own = replace(balancing, records=records, recorded=balancing.recorded[first:end])
        _route_until_stable(_MessageChunk(chunk, part.start, copies[part], own), chooser, *results)


def _chunk_slices(puts: Puts) -> Iterator[slice]:
    """Yield the index ranges of messages to give a message exit at once, cut at new snapshots."""
    begins = np.flatnonzero(np.diff(np.maximum.accumulate(puts.snapshot))) + 1
    bounds = [0, *begins.tolist(), len(puts.plan)]
    for start, end in pairwise(bounds):
        for at in range(start, end, EXIT_CHUNK_MESSAGES):
            yield slice(at, min(at + EXIT_CHUNK_MESSAGES, end))


@dataclass(frozen=True, slots=True)
class _MessageChunk:
    """Messages that an exit is asked about in one call.

    Attributes:
        puts: their outcomes count from 0.
        first_message: the first one's index among its sender's messages.
        copies: (messages,) the number of choices that each makes.
    """

    puts: Puts
    first_message: int
    copies: NDArray[np.int32]
    balancing: Balancing


def _route_until_stable(
    part: _MessageChunk, chooser: Chooser, chosen: Longs, bound: NDArray[np.bool_]
) -> None:
    """Route messages repeatedly until the user's exit accepts every route; fills `chosen`."""
    history = part.balancing.history
    _apply_pending_resets(part)
    before = _SavedHistory(history, part.puts.key)
    overrides = np.full(len(chosen), NOT_CHOSEN, dtype=np.int64)
    for _ in range(len(chosen) + 2):
        default = np.full(len(chosen), NOT_CHOSEN, dtype=np.int64)
        bound[:] = False
        chosen[:] = NOT_CHOSEN
        balancing = part.balancing
        routed = Routed(chosen, bound, overrides, default, balancing.records, balancing.recorded)
        choose_with_overrides(part.puts, balancing.choices, history, balancing.ttl, routed)
        offered = np.flatnonzero(default != NOT_CHOSEN)
        if not len(offered):
            return
        rows, choice = _offered_routes(part, before, offered, chosen, default)
        taken = chooser(rows)
        answers = np.full(len(chosen), NOT_CHOSEN, dtype=np.int64)
        answers[offered[choice[taken]]] = rows.route[taken]
        recorded = np.flatnonzero(balancing.recorded)  # MQ's own exit has already decided these.
        answers[recorded] = chosen[recorded]
        if np.array_equal(answers[offered], chosen[offered]):
            return
        # A choice that the exit accepted goes to the algorithm again in the next round.
        overrides = np.where(answers == default, NOT_CHOSEN, answers)
        before.restore(history)
    raise ExitFunctionError(NOT_DETERMINISTIC)


def _apply_pending_resets(part: _MessageChunk) -> None:
    """Reset the workload balancing history as the snapshots up to these messages' first require."""
    history, snapshot = part.balancing.history, part.puts.snapshot[0]
    if snapshot > history.brought[0]:
        apply_resets(history.brought[0], snapshot, history.pending, history.balance)
        history.brought[0] = snapshot


class _SavedHistory:
    """A copy of the parts of a sender's history that some messages can change."""

    def __init__(self, history: History, keys: NDArray[np.int32]) -> None:
        self.counter = int(history.counter[0])
        self.balance = history.balance.copy()
        self._keys = np.unique(keys[keys != NO_KEY])
        self._bound = history.key_route[self._keys], history.key_time[self._keys]

    def restore(self, history: History) -> None:
        """Roll a sender's balancing history and bindings back to this copy."""
        history.counter[0] = self.counter
        history.balance[:] = self.balance
        history.key_route[self._keys], history.key_time[self._keys] = self._bound


def _offered_routes(
    part: _MessageChunk, before: _SavedHistory, offered: Longs, chosen: Longs, default: Longs
) -> tuple[ChoiceRows, Longs]:
    """Return the rows that a message exit chooses from: one per message and possible route.

    Also return, for each row, the index of the decision that it belongs to.
    """
    choices = part.balancing.choices
    message = np.repeat(np.arange(len(part.copies)), part.copies)[offered]
    copy = offered - part.puts.first[message]
    at = choices.choice_start[part.puts.plan[message]] + copy
    begins, sizes = choices.route_start[at], np.diff(choices.route_start)[at]
    choice = np.repeat(np.arange(len(offered)), sizes)
    within = np.arange(len(choice)) - np.repeat(np.cumsum(sizes) - sizes, sizes)
    route = begins[choice] + within
    number, factor = _balance_before(choices, before, chosen[offered], choice, route)
    rows = ChoiceRows(
        message=part.first_message + message[choice],
        copy=copy[choice],
        route=route,
        number=number,
        factor=factor,
        is_default=route == default[offered][choice],
    )
    return rows, choice


def _balance_before(
    choices: Choices, before: _SavedHistory, chosen: Longs, choice: Longs, route: Longs
) -> tuple[Longs, Longs]:
    """Return each offered channel's DestSeqNumber and DestSeqFactor before a message's choice.

    Args:
        before: the history before the first choice.
        chosen: (choices,) the routes that were taken.
        choice: (rows,) each row's choice.
        route: (rows,) each row's route.
    """
    taken_channel = choices.channel[chosen]
    steps = LARGEST_STEP // choices.weight[chosen]
    row_channel = choices.channel[route]
    number, factor = (before.balance[row_channel, x].copy() for x in (0, 1))
    for channel in np.unique(row_channel):
        uses = np.flatnonzero(taken_channel == channel)
        rows = np.flatnonzero(row_channel == channel)
        done = np.searchsorted(uses, choice[rows])
        added = np.concatenate([[0], np.cumsum(steps[uses])])
        factor[rows] += added[done]
        has = done > 0
        number[rows[has]] = before.counter + uses[done[has] - 1] + 1
    return number, factor


_BEFORE_ALL: Final = -(2**63)


class Sender:
    """A queue manager during one batch, with its plans and its routing state as arrays.

    Attributes:
        oldest: the earliest put_time of the batch.
        newest: the latest one.
        reached: the same without the puts of a clock that is far ahead.
        overtaken_from: the earliest time of a put that should have come before one of an earlier
            batch: by its put_seq, or by its turn among forwarded puts.
    """

    def __init__(
        self, plans: BucketPlans, at: int, state: RoutingState, snapshots: Sequence[str]
    ) -> None:
        """Start sender number `at` of a bucket from its state. `snapshots` are all valid ones."""
        self.newest, self.reached = _BEFORE_ALL, FIRST
        self._credible_until: int | None = None
        self.oldest = self.overtaken_from = LAST
        self._before = (state.highest_put_seq, state.own_newest, state.forwarded)
        self._choices = plans.choices_of(at)
        self._state = state
        self._snapshots = snapshots
        self._channels = list(dict.fromkeys([*plans.channels_of(at), *state.balance]))
        self._counter = np.array([state.counter], dtype=np.int64)
        self._balance = balance_array(state, self._channels)
        self._brought = np.array([-1], dtype=np.int64)
        self._pending = np.zeros(len(snapshots), dtype=np.bool_)
        due = plans.resets[at] - state.brought
        self._pending[[plans.position[x] for x in due if x in plans.position]] = True

    @property
    def has_routed(self) -> bool:
        """Whether the queue manager has routed any message of this batch."""
        return self.newest > _BEFORE_ALL

    @property
    def history(self) -> History:
        """The arrays of its history, without any bindings."""
        none = np.empty(0, np.int64)
        return History(self._counter, self._balance, self._brought, self._pending, none, none)

    def turns(self, put_seq: Longs, put_time: Longs) -> Longs:
        """Return the greatest put_time that sorted messages reach with each put_seq."""
        reached: Longs = np.maximum.accumulate(self._credible_times(put_time))
        if np.any(put_seq[1:] == put_seq[:-1]):
            reached = reached[np.searchsorted(put_seq, put_seq, side="right") - 1]
        return reached

    def note_arrivals(
        self, first: int, last: int, first_choice: int, last_choice: int, newest: int
    ) -> None:
        """Track the times of forwarded puts. The arguments are a row of `Histories.turns`."""
        state, (_, own_before, before) = self._state, self._before
        now, span = state.forwarded, state.span
        latest = map(max, (last, last_choice, newest), (now.last_turn, now.last_choice, now.newest))
        state.forwarded = Forwarded._make((now.arrivals, *latest, state.own_newest))
        state.span = Span(span.after, min(span.oldest, first), max(span.newest, last))
        self.newest, self.reached = max(self.newest, last), max(self.reached, last)
        for turn, passed in ((first, before.last_turn), (first_choice, own_before)):
            if FIRST < turn < passed:
                self.overtaken_from = min(self.overtaken_from, turn)

    def day_starts(self, put_seq: Longs, put_time: Longs) -> list[int]:
        """Return the indexes of the next messages that are the first to reach a new UTC day."""
        state, put_time = self._state, self._credible_times(put_time)
        if put_time.max() // DAY <= state.span.newest // DAY:
            return []
        reached = np.maximum.accumulate(np.append(state.span.newest, put_time) // DAY)
        # A restatement finds the messages after a state by put_seq, so a tie is never split.
        return [
            at
            for at in np.flatnonzero(np.diff(reached)).tolist()
            if put_seq[at] > state.highest_put_seq and (not at or put_seq[at] > put_seq[at - 1])
        ]

    def _credible_times(self, put_time: Longs) -> Longs:
        """Return put times with those from a clock that seems far ahead set to the lowest value.

        A time counts as wrong if it is far ahead of both today and the other puts. Otherwise one
        such put would stop the daily saved states, and drop all stored bindings.
        """
        if self._credible_until is None:
            newest = self._state.span.newest
            usual = newest if newest > FIRST else np.quantile(put_time, 0.5, method="lower")
            self._credible_until = max(int(usual), int(time.time()) * SECOND) + WRONG_CLOCK
        if put_time.max() <= self._credible_until:
            return put_time
        # A simulation's puts may go on for years, but without such a gap between them.
        for ahead in np.unique(put_time[put_time > self._credible_until - WRONG_CLOCK]).tolist():
            if ahead <= self._credible_until:
                self._credible_until = ahead + WRONG_CLOCK
        return np.where(put_time > self._credible_until, FIRST, put_time)

    def note_times(self, put_seq: Longs, put_time: Longs) -> None:
        """Track a queue manager's oldest, newest and out-of-order put times as messages arrive."""
        (after, oldest, newest), first = self._state.span, int(put_time.min())
        last = int(self._credible_times(put_time).max())
        self._state.span = Span(after, min(oldest, first), max(newest, last))
        self.reached = max(self.reached, last if last > FIRST else newest)
        self.oldest = min(self.oldest, first)
        self.newest = max(self.newest, int(put_time.max()))
        if (own := self._state.forwarded.own_newest) is not None:
            self._state.forwarded = self._state.forwarded._replace(own_newest=max(own, last))
        passed_seq, passed_time, forwarded = self._before
        overtaken = put_time[: np.searchsorted(put_seq, passed_seq, side="right")]
        self.overtaken_from = int(overtaken.min(initial=self.overtaken_from))
        if (turn := max(passed_time, int(put_time[0]))) < forwarded.last_choice:
            self.overtaken_from = min(self.overtaken_from, turn)

    def late(self, put_seq: Longs) -> NDArray[np.bool_]:
        """Return which sorted messages are out of order, as a higher put_seq was already routed.

        This also records the queue manager's highest put_seq.
        """
        highest = self._state.highest_put_seq
        late = put_seq < highest
        self._state.highest_put_seq = max(highest, int(put_seq[-1]))
        return late

    def choose(  # noqa: PLR0913
        self,
        puts: Puts,
        bound_to: tuple[Longs, Longs],
        ttl: int,
        chosen: Longs,
        bound: NDArray[np.bool_],
        chooser: Chooser | None = None,
        *,
        records: Records = NO_RECORDS,
        recorded: NDArray[np.bool_] = NO_RECORDS.is_open,
    ) -> None:
        """Balance one queue manager's messages in order; write the routes to `chosen` and `bound`.

        Args:
            bound_to: the route and time of each binding key, changed in place.
            ttl: `binding_ttl`, in microseconds.
            chooser: may override the algorithm's choices.
            records: as in `Routed`, and so is `recorded`.
        """
        self.newest = max(self.newest, int(puts.put_time.max()))
        history = History(self._counter, self._balance, self._brought, self._pending, *bound_to)
        if chooser is None:
            routed = Routed(chosen, bound, chosen[:0], chosen[:0], records, recorded)
            choose_with_overrides(puts, self._choices, history, ttl, routed)
        else:
            balancing = Balancing(self._choices, history, ttl, records, recorded)
            choose_with_exit(puts, balancing, chooser, chosen, bound)

    def write_back_history(self) -> None:
        """Copy channels' DestSeqNumber and DestSeqFactor into the queue manager's routing state."""
        self._state.counter = int(self._counter[0])
        self._state.balance = {
            channel: (number, factor)
            for channel, (number, factor) in zip(
                self._channels, self._balance.tolist(), strict=True
            )
        }
        passed = self._snapshots[: int(self._brought[0]) + 1]
        brought = frozenset(self._state.brought)
        self._state.brought = brought if brought.issuperset(passed) else brought.union(passed)
