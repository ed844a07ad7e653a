"""Compare channels as workload balancing does: by balancing factor, then by sequence number.

A balancing history keeps the two numbers of each channel in a row of `balance`. For long runs of
choices they are packed into one integer, the channel's *standing*. One comparison then decides, and
the processor has no branch to predict:

    standing = factor << number_bits | sequence number

Source: SEMANTICS 5 (balancing).
"""

from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from clwl_spark.mq.algorithm.compiled import inlined, internal
from clwl_spark.mq.vocabulary import LARGEST_STEP

SEQ_NUMBER = 0
FACTOR = 1
"""The columns of `balance`: MQ's dest_seq_number and dest_seq_factor."""
ALL_BITS = -1
"""The mask that keeps a whole standing, including its factor."""


class Standings(NamedTuple):
    """The packed factors and sequence numbers of one queue manager's channels.

    Attributes:
        current: (channels,) each one's standing, changed in place.
        initial: (channels,) the standings when they were last packed.
        number_bits: how many of the low bits hold the sequence number.
        number_mask: selects those bits.
        capacity: the number of choices after which the standings must be packed again.
    """

    current: NDArray[np.int64]
    initial: NDArray[np.int64]
    number_bits: int
    number_mask: int
    capacity: int


@inlined
def is_preferred(channel: int, other: int, balance: NDArray[np.int64], is_weighted: bool) -> bool:  # noqa: FBT001
    """Return whether balancing takes a channel before another, in a history that is not packed."""
    if is_weighted:
        factor_gap = balance[other, FACTOR] - balance[channel, FACTOR]
        if factor_gap != 0:
            return bool(factor_gap > 0)
    return bool(balance[other, SEQ_NUMBER] > balance[channel, SEQ_NUMBER])


@internal
def allocate_standings(channel_count: int) -> Standings:
    """Return unfilled standings, whose bits are divided to suit this many channels.

    A standing is below 2**63 for up to 2**18 channels, because all packed factors lie within
    (channel_count + 1) * (LARGEST_STEP * capacity + 1).
    """
    channel_bits = 0
    while channel_count >> channel_bits:
        channel_bits += 1
    capacity_bits = min(20, (48 - channel_bits) // 2)
    # Sequence numbers go up to channel_count + capacity.
    number_bits = max(capacity_bits, channel_bits) + 1
    return Standings(
        current=np.empty(channel_count, np.int64),
        initial=np.empty(channel_count, np.int64),
        number_bits=number_bits,
        number_mask=(1 << number_bits) - 1,
        capacity=1 << capacity_bits,
    )


@internal
def pack_standings(balance: NDArray[np.int64], standings: Standings) -> int:
    """Fill the standings from a history, and return the highest sequence number that is taken.

    Both numbers are made small enough to fit, without changing any of the next `capacity` choices.
    """
    # Only the order of sequence numbers matters, so they become ranks.
    rank = 0
    previous_number = 0
    for channel in np.argsort(balance[:, SEQ_NUMBER]):
        if balance[channel, SEQ_NUMBER] != previous_number:
            rank += 1
        previous_number = balance[channel, SEQ_NUMBER]
        standings.current[channel] = rank

    # A gap between factors that `capacity` choices cannot close need not be any wider than that.
    widest_gap = LARGEST_STEP * standings.capacity + 1
    packed_factor = 0
    previous_factor = -1
    for channel in np.argsort(balance[:, FACTOR]):
        if previous_factor >= 0:
            packed_factor += min(balance[channel, FACTOR] - previous_factor, widest_gap)
        previous_factor = balance[channel, FACTOR]
        standings.current[channel] |= packed_factor << standings.number_bits
        standings.initial[channel] = standings.current[channel]
    return len(balance)


@inlined
def count_choice(standings: Standings, channel: int, packed_step: int, seq_number: int) -> None:
    """Raise a chosen channel's factor by `packed_step`, and give it a new sequence number."""
    packed_factor = standings.current[channel] & ~standings.number_mask
    standings.current[channel] = (packed_factor + packed_step) | seq_number


@internal
def unpack_standings(
    standings: Standings, last_number: int, counter: NDArray[np.int64], balance: NDArray[np.int64]
) -> None:
    """Write the choices made since the standings were packed back to the history."""
    # Numbers up to the count of channels are ranks. Each higher one stands for a new choice.
    channel_count = len(balance)
    for channel in range(channel_count):
        number = standings.current[channel] & standings.number_mask
        if number > channel_count:
            factor = standings.current[channel] >> standings.number_bits
            initial_factor = standings.initial[channel] >> standings.number_bits
            balance[channel, SEQ_NUMBER] = counter[0] + number - channel_count
            balance[channel, FACTOR] += factor - initial_factor
    counter[0] += last_number - channel_count
