"""Let a message exit override a queue manager's choices, without calling it for each message.

Each choice depends on all earlier ones, and the exit's answer may depend on the balancing factors.
So a chunk of messages is routed, the exit is asked about all its choices at once, and the chunk is
routed again until the answers stay the same. Each round fixes everything before the first changed
answer, so this ends.

An exit that agrees with the algorithm is called once. Another may be called more than twice, even
if it ignores numbers and factors: a choice that it accepted goes to the algorithm again, which may
then choose differently.

Source: SEMANTICS 5, 6, C1, P15, P21.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import Final, NamedTuple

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


Chooser = Callable[[ChoiceRows], NDArray[np.bool_]]
"""Returns whether a message exit takes each destination; exactly one of each choice."""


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
    for messages in _chunk_slices(puts):
        last_message = messages.stop - 1
        first_outcome = int(puts.first[messages.start])
        outcomes = slice(first_outcome, int(puts.first[last_message] + copies[last_message]))

        # The kernel sees only the chunk, so everything that is indexed by outcome starts with it.
        chunk_puts = Puts(
            plan=puts.plan[messages],
            snapshot=puts.snapshot[messages],
            key=puts.key[messages],
            put_time=puts.put_time[messages],
            first=puts.first[messages] - first_outcome,
        )
        records = balancing.records._replace(
            record=balancing.records.record[first_outcome:],
            is_open=balancing.records.is_open[first_outcome:],
        )
        chunk_balancing = replace(balancing, records=records, recorded=balancing.recorded[outcomes])
        chunk = _MessageChunk(chunk_puts, messages.start, copies[messages], chunk_balancing)
        _route_until_stable(chunk, chooser, chosen[outcomes], bound[outcomes])


def _chunk_slices(puts: Puts) -> Iterator[slice]:
    """Yield the ranges to give a message exit at once. A newer snapshot may reset the history."""
    newest_snapshot = np.maximum.accumulate(puts.snapshot)
    snapshot_starts = np.flatnonzero(np.diff(newest_snapshot)) + 1
    for start, end in pairwise([0, *snapshot_starts.tolist(), len(puts.plan)]):
        for chunk_start in range(start, end, EXIT_CHUNK_MESSAGES):
            yield slice(chunk_start, min(chunk_start + EXIT_CHUNK_MESSAGES, end))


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
    chunk: _MessageChunk, chooser: Chooser, chosen: Longs, bound: NDArray[np.bool_]
) -> None:
    """Route a chunk repeatedly until the exit accepts every route. Fills `chosen` and `bound`."""
    balancing = chunk.balancing
    history = balancing.history
    snapshot = chunk.puts.snapshot[0]
    if snapshot > history.newest_snapshot[0]:
        apply_resets(history.newest_snapshot[0], snapshot, history.pending, history.balance)
        history.newest_snapshot[0] = snapshot
    before = _SavedHistory(history, chunk.puts.key)
    overrides = np.full(len(chosen), NOT_CHOSEN, dtype=np.int64)

    for _ in range(len(chosen) + 2):
        default = np.full(len(chosen), NOT_CHOSEN, dtype=np.int64)
        bound[:] = False
        chosen[:] = NOT_CHOSEN
        routed = Routed(chosen, bound, overrides, default, balancing.records, balancing.recorded)
        choose_with_overrides(chunk.puts, balancing.choices, history, balancing.ttl, routed)

        # The exit is asked only about the outcomes for which the algorithm made a choice.
        offered = np.flatnonzero(default != NOT_CHOSEN)
        if not len(offered):
            return
        rows, choice = _offered_routes(chunk, before, offered, chosen, default)
        is_selected = chooser(rows)
        answers = np.full(len(chosen), NOT_CHOSEN, dtype=np.int64)
        answers[offered[choice[is_selected]]] = rows.route[is_selected]
        recorded = np.flatnonzero(balancing.recorded)  # MQ's own exit has already decided these.
        answers[recorded] = chosen[recorded]
        if np.array_equal(answers[offered], chosen[offered]):
            return

        # A choice that the exit accepted goes to the algorithm again in the next round.
        overrides = np.where(answers == default, NOT_CHOSEN, answers)
        before.restore(history)
    raise ExitFunctionError(NOT_DETERMINISTIC)


class _SavedHistory:
    """A copy of the parts of a sender's history that some messages can change."""

    def __init__(self, history: History, keys: NDArray[np.int32]) -> None:
        self.counter = int(history.counter[0])
        self.balance = history.balance.copy()
        self._keys = np.unique(keys[keys != NO_KEY])
        self._key_route = history.key_route[self._keys]
        self._key_time = history.key_time[self._keys]

    def restore(self, history: History) -> None:
        history.counter[0] = self.counter
        history.balance[:] = self.balance
        history.key_route[self._keys] = self._key_route
        history.key_time[self._keys] = self._key_time


def _offered_routes(
    chunk: _MessageChunk, before: _SavedHistory, offered: Longs, chosen: Longs, default: Longs
) -> tuple[ChoiceRows, Longs]:
    """Return the rows that a message exit chooses from: one per choice and possible route.

    `offered` has the outcomes for which a choice was made. Also return each row's index into it.
    """
    choices = chunk.balancing.choices

    # These arrays have an item per offered outcome.
    message = np.repeat(np.arange(len(chunk.copies)), chunk.copies)[offered]
    copy = offered - chunk.puts.first[message]
    planned_choice = choices.choice_start[chunk.puts.plan[message]] + copy
    first_route = choices.route_start[planned_choice]
    route_counts = np.diff(choices.route_start)[planned_choice]
    first_row = np.cumsum(route_counts) - route_counts

    # These have an item per row.
    choice = np.repeat(np.arange(len(offered)), route_counts)
    row_within_choice = np.arange(len(choice)) - first_row[choice]
    route = first_route[choice] + row_within_choice
    number, factor = _balance_before(choices, before, chosen[offered], choice, route)
    rows = ChoiceRows(
        message=chunk.first_message + message[choice],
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
    chosen_channel = choices.channel[chosen]
    factor_steps = LARGEST_STEP // choices.weight[chosen]
    row_channel = choices.channel[route]
    number = before.balance[row_channel, 0]
    factor = before.balance[row_channel, 1]

    for channel in np.unique(row_channel):
        uses = np.flatnonzero(chosen_channel == channel)
        rows = np.flatnonzero(row_channel == channel)
        earlier_uses = np.searchsorted(uses, choice[rows])

        # Each use of the channel raises its factor by a step.
        increase_after = np.concatenate([[0], np.cumsum(factor_steps[uses])])
        factor[rows] += increase_after[earlier_uses]

        # Its number is the count of all choices at its latest use.
        was_used = earlier_uses > 0
        latest_use = uses[earlier_uses[was_used] - 1]
        number[rows[was_used]] = before.counter + latest_use + 1
    return number, factor
