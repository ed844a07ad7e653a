"""Choose routes for one queue manager's messages, in order."""

import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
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
    bring_resets,
    route_as_wanted,
    route_in_turn,
)
from clwl_spark.mq.vocabulary import LARGEST_STEP
from clwl_spark.routing.bucket_plans import BucketPlans
from clwl_spark.routing.history import RoutingState, Span, balance_array
from clwl_spark.tables.timestamps import DAY, FIRST, LAST, SECOND, WRONG_CLOCK

# MERGED choosers:
# Choices that somebody may want otherwise, one message after another; no Spark.
#
# Each choice depends on all before it, and an answer may depend on the factors. So a part of the
# messages is chosen for, all of its choices are asked about at once, and it is chosen for anew with
# the answers until they stay as they are: what comes before the first answer that differs is
# settled
# each time, so it ends. Who agrees with the algorithm is asked once. Others may be asked more than
# twice, even if they look at no number or factor: an answer that was the algorithm's choice is left
# to it again, and it may choose otherwise then.


AT_ONCE: Final = 4096
"""Messages that are asked about at once, at the most."""

_PURE: Final = (
    "your message exit (the Python function given with --message-exit) gave different answers "
    "for the same messages. Change it so that its result depends only on its argument"
)


class ChoiceRows(NamedTuple):
    """Destinations that choices are between, a row for each, choice by choice in route order.

    Attributes:
        message: place of the message among those of the queue manager.
        copy: which of the message's choices.
        route: index of the route.
        number: dest_seq_number of its channel before the choice; 0 = never chosen.
        factor: dest_seq_factor of its channel before the choice.
        is_default: the algorithm's choice.
    """

    message: Longs
    copy: Longs
    route: Longs
    number: Longs
    factor: Longs
    is_default: NDArray[np.bool_]


class Chooser(Protocol):
    """Says which destinations are taken."""

    def __call__(self, standing: ChoiceRows) -> NDArray[np.bool_]:
        """(rows,) whether a destination is taken: one of each choice."""


@dataclass(frozen=True, slots=True)
class Balancing:
    """What a queue manager's choices depend on.

    Attributes:
        choices: as `mq.algorithm.choose.route_in_turn`.
        history: as there, changed in place.
        ttl: as there, `binding_ttl`.
    """

    choices: Choices
    history: History
    ttl: int


def choose_asking(
    puts: Puts, balancing: Balancing, asks: Chooser, chosen: Longs, bound: NDArray[np.bool_]
) -> None:
    """Choose for messages in turn, each time as it is wanted.

    Args:
        puts: the messages of one queue manager, in order; their outcomes follow one another.
        balancing: the queue manager.
        asks: who wants other routes.
        chosen: as `mq.algorithm.choose.route_in_turn`.
        bound: as `mq.algorithm.choose.route_in_turn`.

    Raises:
        ExitFunctionError: answers to the same rows differ.
    """
    copies = np.diff(balancing.choices.choice_start)[puts.plan]
    for part in _parts(puts):
        first = int(puts.first[part.start])
        end = int(puts.first[part.stop - 1] + copies[part.stop - 1])
        own = Puts(
            puts.plan[part],
            puts.snapshot[part],
            puts.key[part],
            puts.put_time[part],
            puts.first[part] - first,
        )
        results = chosen[first:end], bound[first:end]
        _settle(_MessageChunk(own, part.start, copies[part], balancing), asks, *results)


def _parts(puts: Puts) -> Iterator[slice]:
    """Messages that are asked about at once: a reset is brought by the first of a part."""
    begins = np.flatnonzero(np.diff(np.maximum.accumulate(puts.snapshot))) + 1
    bounds = [0, *begins.tolist(), len(puts.plan)]
    for start, end in pairwise(bounds):
        for at in range(start, end, AT_ONCE):
            yield slice(at, min(at + AT_ONCE, end))


@dataclass(frozen=True, slots=True)
class _MessageChunk:
    """Messages that are asked about at once.

    Attributes:
        puts: they; their outcomes count from 0.
        first_message: place of the first among those of the queue manager.
        copies: (messages,) choices that each makes.
        balancing: the queue manager.
    """

    puts: Puts
    first_message: int
    copies: NDArray[np.int32]
    balancing: Balancing


def _settle(part: _MessageChunk, asks: Chooser, chosen: Longs, bound: NDArray[np.bool_]) -> None:
    """Choose until the answers to all choices are the ones that were chosen by."""
    history = part.balancing.history
    _bring_resets(part)
    before = _SavedHistory(history, part.puts.key)
    wanted = np.full(len(chosen), NOT_CHOSEN, dtype=np.int64)
    for _ in range(len(chosen) + 2):
        default = np.full(len(chosen), NOT_CHOSEN, dtype=np.int64)
        bound[:] = False
        chosen[:] = NOT_CHOSEN
        balancing = part.balancing
        routed = Routed(chosen, bound, wanted, default)
        route_as_wanted(part.puts, balancing.choices, history, balancing.ttl, routed)
        offered = np.flatnonzero(default != NOT_CHOSEN)
        if not len(offered):
            return
        standing, choice = _standing(part, before, offered, chosen, default)
        taken = asks(standing)
        answers = np.full(len(chosen), NOT_CHOSEN, dtype=np.int64)
        answers[offered[choice[taken]]] = standing.route[taken]
        if np.array_equal(answers[offered], chosen[offered]):
            return
        # What is left to the algorithm is left to it again, after all that is wanted otherwise.
        wanted = np.where(answers == default, NOT_CHOSEN, answers)
        before.restore(history)
    raise ExitFunctionError(_PURE)


def _bring_resets(part: _MessageChunk) -> None:
    """Bring the resets that the first message brings, so that its factors are those after them."""
    history, snapshot = part.balancing.history, part.puts.snapshot[0]
    if snapshot > history.brought[0]:
        bring_resets(history.brought[0], snapshot, history.pending, history.balance)
        history.brought[0] = snapshot


class _SavedHistory:
    """A history as it was, as far as some messages change it."""

    def __init__(self, history: History, keys: NDArray[np.int32]) -> None:
        self.counter = int(history.counter[0])
        self.balance = history.balance.copy()
        self._keys = np.unique(keys[keys != NO_KEY])
        self._bound = history.key_route[self._keys], history.key_time[self._keys]

    def restore(self, history: History) -> None:
        """Make it so again."""
        history.counter[0] = self.counter
        history.balance[:] = self.balance
        history.key_route[self._keys], history.key_time[self._keys] = self._bound


def _standing(
    part: _MessageChunk, before: _SavedHistory, offered: Longs, chosen: Longs, default: Longs
) -> tuple[ChoiceRows, Longs]:
    """The destinations of choices, and of which choice each is."""
    choices = part.balancing.choices
    message = np.repeat(np.arange(len(part.copies)), part.copies)[offered]
    copy = offered - part.puts.first[message]
    at = choices.choice_start[part.puts.plan[message]] + copy
    begins, sizes = choices.route_start[at], np.diff(choices.route_start)[at]
    choice = np.repeat(np.arange(len(offered)), sizes)
    within = np.arange(len(choice)) - np.repeat(np.cumsum(sizes) - sizes, sizes)
    route = begins[choice] + within
    number, factor = _balance_before(choices, before, chosen[offered], choice, route)
    standing = ChoiceRows(
        message=part.first_message + message[choice],
        copy=copy[choice],
        route=route,
        number=number,
        factor=factor,
        is_default=route == default[offered][choice],
    )
    return standing, choice


def _balance_before(
    choices: Choices, before: _SavedHistory, chosen: Longs, choice: Longs, route: Longs
) -> tuple[Longs, Longs]:
    """(rows,) number and factor of each row's channel before its choice.

    Args:
        choices: of the queue manager.
        before: the history before the first choice.
        chosen: (choices,) the routes that were taken.
        choice: (rows,) of which choice each row is.
        route: (rows,) its route.
    """
    taken_channel = choices.channel[chosen]
    steps = LARGEST_STEP // choices.weight[chosen]
    row_channel = choices.channel[route]
    number, factor = (before.balance[row_channel, x].copy() for x in (0, 1))
    for channel in np.unique(row_channel):
        places = np.flatnonzero(taken_channel == channel)
        rows = np.flatnonzero(row_channel == channel)
        done = np.searchsorted(places, choice[rows])
        added = np.concatenate([[0], np.cumsum(steps[places])])
        factor[rows] += added[done]
        has = done > 0
        number[rows[has]] = before.counter + places[done[has] - 1] + 1
    return number, factor


# MERGED sender:
# One queue manager that chooses, message after message of one batch; no Spark.
#
# Source: SEMANTICS 5, 6, C1, P15, P21.


_BEFORE_ALL: Final = -(2**63)


class Sender:
    """A queue manager, with its plans and its memory as arrays.

    Attributes:
        oldest: the earliest put_time of the batch.
        newest: the latest one.
        reached: the same without the puts of a clock that is far ahead.
        overtaken_from: the earliest put_time of a message whose put_seq earlier batches had passed.
        backdated_from: the same for a message whose put_time they had passed.
    """

    def __init__(
        self, plans: BucketPlans, at: int, memory: RoutingState, snapshots: Sequence[str]
    ) -> None:
        """Start with the memory of earlier batches.

        Args:
            plans: of the bucket.
            at: place of the queue manager in it.
            memory: of it, changed by `remember`.
            snapshots: all valid snapshots, in order.
        """
        self.newest, self.reached = _BEFORE_ALL, FIRST
        self._credible_until: int | None = None
        self.oldest = self.overtaken_from = self.backdated_from = LAST
        self._before = (memory.highest_put_seq, memory.span.newest)
        self._choices = plans.choices_of(at)
        self._state = memory
        self._snapshots = snapshots
        self._channels = list(dict.fromkeys([*plans.channels_of(at), *memory.balance]))
        self._counter = np.array([memory.counter], dtype=np.int64)
        self._balance = balance_array(memory, self._channels)
        self._brought = np.array([-1], dtype=np.int64)
        self._pending = np.zeros(len(snapshots), dtype=np.bool_)
        due = plans.resets[at] - memory.brought
        self._pending[[plans.position[x] for x in due if x in plans.position]] = True

    @property
    def has_routed(self) -> bool:
        """Whether it has chosen for a message of the batch."""
        return self.newest > _BEFORE_ALL

    def day_starts(self, put_seq: Longs, put_time: Longs) -> list[int]:
        """Return the indexes of the next messages that are the first to reach a new UTC day."""
        memory, put_time = self._state, self._credible(put_time)
        if put_time.max() // DAY <= memory.span.newest // DAY:
            return []
        reached = np.maximum.accumulate(np.append(memory.span.newest, put_time) // DAY)
        # A restatement finds the messages after a state by put_seq, so a tie is never split.
        return [
            at
            for at in np.flatnonzero(np.diff(reached)).tolist()
            if put_seq[at] > memory.highest_put_seq and (not at or put_seq[at] > put_seq[at - 1])
        ]

    def _credible(self, put_time: Longs) -> Longs:
        """Replace the times that are far ahead of both today and the other puts with FIRST.

        Otherwise one such put would stop the daily saved states, and drop all stored bindings.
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
        """Record the times of the next messages."""
        (after, oldest, newest), first = self._state.span, int(put_time.min())
        last = int(self._credible(put_time).max())
        self._state.span = Span(after, min(oldest, first), max(newest, last))
        self.reached = max(self.reached, last if last > FIRST else newest)
        self.oldest = min(self.oldest, first)
        passed_seq, passed_time = self._before
        overtaken = put_time[: np.searchsorted(put_seq, passed_seq, side="right")]
        self.overtaken_from = int(overtaken.min(initial=self.overtaken_from))
        if first < passed_time:
            self.backdated_from = min(self.backdated_from, first)

    def late(self, put_seq: Longs) -> NDArray[np.bool_]:
        """(messages,) whether each was overtaken: put_seqs, ascending, are routed from here on."""
        highest = self._state.highest_put_seq
        late = put_seq <= highest
        late[1:] |= put_seq[1:] == put_seq[:-1]
        self._state.highest_put_seq = max(highest, int(put_seq[-1]))
        return late

    def choose(
        self,
        puts: Puts,
        bound_to: tuple[Longs, Longs],
        ttl: int,
        chosen: Longs,
        bound: NDArray[np.bool_],
        asks: Chooser | None = None,
    ) -> None:
        """Choose for messages in turn.

        Args:
            puts: the messages, in order.
            bound_to: route and time of each binding key, changed in place.
            ttl: `binding_ttl`, microseconds.
            chosen: as `mq.algorithm.choose.route_in_turn`.
            bound: as `mq.algorithm.choose.route_in_turn`.
            asks: who may want other routes; None = nobody.
        """
        self.newest = max(self.newest, int(puts.put_time.max()))
        history = History(self._counter, self._balance, self._brought, self._pending, *bound_to)
        if asks is None:
            route_in_turn(puts, self._choices, history, ttl, chosen, bound)
        else:
            balancing = Balancing(self._choices, history, ttl)
            choose_asking(puts, balancing, asks, chosen, bound)

    def remember(self) -> None:
        """Write the arrays back into the memory; bindings are not here."""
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
