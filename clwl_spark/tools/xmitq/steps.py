"""The two steps of a transmission queue switch, as a kernel over arrays.

Step 1 moves messages from the old queue to the new one, in order and in transactions, while new
messages still go to the old queue. When none are left, step 2 begins, and new messages go straight
to the new queue. An interruption rolls back only the current transaction, and the step resumes
when the channel starts again. All times are in microseconds.

A message's code says how it is placed: LEFT on the old queue, SWITCHED to the new one, REBALANCED
to another channel by reallocation, or PUT_ON_NEW in step 2.

Source: IBM's page on transmission queues, "How the process to switch ..." and "Multiple
cluster-sender channels ...".
"""

from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.compiled import compiled
from clwl_spark.tables.timestamps import SECOND

Longs = NDArray[np.int64]
Codes = NDArray[np.int8]

NEVER: Final = 2**62
LEFT: Final = 0
SWITCHED: Final = 1
REBALANCED: Final = 2
PUT_ON_NEW: Final = 3


class Pace(NamedTuple):
    """When a switch starts, and how many messages it moves per second and per transaction."""

    start: int
    per_second: int
    batch: int


class Interruptions(NamedTuple):
    """The times at which the channel stops and restarts, sorted and without overlap.

    A start of NEVER means that the channel stays stopped.
    """

    stops: Longs
    starts: Longs


@compiled
def switch_in_steps(
    arrived: Longs, taken_at: Longs, pace: Pace, stopped: Interruptions
) -> tuple[Longs, Codes, int, int]:
    """Simulate a CLUSSDR's switch of transmission queue; return when and how each message moves.

    If the channel restarts while reallocation is still running, both work on the same queue.
    Reallocation takes a message at its time in `taken_at`, unless the switch has or had it by then.

    Args:
        arrived: (messages,) when it was put on the old queue, not decreasing after `pace.start`.
        taken_at: (messages,) when reallocation would take it; NEVER = it would not.

    Returns:
        Each message's time and its code (LEFT to PUT_ON_NEW); the start of step 2, or NEVER; and
        the number of moves that were rolled back.
    """
    placed = arrived.copy()
    how = np.zeros(arrived.shape[0], dtype=np.int8)
    # Reallocation passes over a message that is in the switch's open transaction.
    skipped = np.zeros(arrived.shape[0], dtype=np.bool_)
    batch = np.empty(min(pace.batch, arrived.shape[0]), dtype=np.int64)
    clock = pace.start
    first = 0
    rolled_back = 0
    while True:
        clock, next_stop = _next_running_period(clock, stopped)
        if clock >= NEVER:
            break
        size, unexamined = _fill_batch(
            clock, first, (arrived, taken_at, placed), how, skipped, batch
        )
        # The old queue is empty, so step 2 begins and all later messages go to the new queue.
        if size == 0:
            how[unexamined:] = PUT_ON_NEW
            return placed, how, clock, rolled_back
        commit = clock + max(size * SECOND // pace.per_second, 1)
        # The channel stops before the commit, so the transaction is rolled back. Reallocation has
        # already passed the messages that it reached by then, and does not come back for them.
        if next_stop < commit:
            rolled_back += size
            for message in batch[:size]:
                skipped[message] |= taken_at[message] <= next_stop
            clock = next_stop
            continue
        for message in batch[:size]:
            how[message] = SWITCHED
            placed[message] = commit
        clock = commit
        first = unexamined
    # The channel stays stopped, so only reallocation can still take the remaining messages.
    for message in range(first, arrived.shape[0]):
        if taken_at[message] < NEVER and not skipped[message]:
            how[message] = REBALANCED
            placed[message] = taken_at[message]
    return placed, how, NEVER, rolled_back


@compiled
def _next_running_period(clock: int, stopped: Interruptions) -> tuple[int, int]:
    """Return the first time from `clock` on at which the channel runs, and its next stop."""
    for interruption in range(stopped.stops.shape[0]):
        if stopped.stops[interruption] > clock:
            return clock, stopped.stops[interruption]
        clock = max(clock, stopped.starts[interruption])
    return clock, NEVER


@compiled
def _fill_batch(
    clock: int,
    first: int,
    times: tuple[Longs, Longs, Longs],
    how: Codes,
    skipped: NDArray[np.bool_],
    batch: Longs,
) -> tuple[int, int]:
    """Pick the messages that an xmitq switch moves in one transaction, skipping reallocated ones.

    It examines the messages from index `first` on that have arrived by `clock`, and writes their
    indexes to `batch`. A message that reallocation has taken by then gets its code in `how` and its
    time in `placed` instead, unless reallocation has `skipped` it.

    Returns the batch size and the index of the first message that was not examined.
    """
    arrived, taken_at, placed = times
    size = 0
    message = first
    while message < arrived.shape[0] and size < batch.shape[0] and arrived[message] <= clock:
        if taken_at[message] <= clock and not skipped[message]:
            how[message] = REBALANCED
            placed[message] = taken_at[message]
        else:
            batch[size] = message
            size += 1
        message += 1
    return size, message


def reallocation_times(arrived: Longs, stop: int, per_second: int) -> Longs:
    """Return the time at which a reallocation that starts at `stop` reaches each message.

    It works through the queue in order. Messages that arrive after the stop get NEVER.
    """
    is_queued = arrived <= stop
    position = np.cumsum(is_queued)
    return np.where(is_queued, stop + position * SECOND // per_second, NEVER).astype(np.int64)


def greatest_depth(arrived: Longs, placed: Longs, start: int) -> tuple[int, int, int]:
    """Return the old xmitq's depth when a switch starts, its later peak, and the time of the peak.

    `placed` is when each message left the queue, or NEVER.
    """
    times = np.unique(np.append(arrived[arrived >= start], start))
    arrivals = np.searchsorted(np.sort(arrived), times, side="right")
    departures = np.searchsorted(np.sort(placed), times, side="right")
    depth = arrivals - departures
    at = int(np.argmax(depth))
    return int(depth[0]), int(depth[at]), int(times[at])
