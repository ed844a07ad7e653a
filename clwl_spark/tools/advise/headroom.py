"""Estimate the headroom of every bound, for many sets of weights at once.

A channel's *rate* is the inverse of its step, 1000 div CLWLWGHT, and a choice divides its messages
in proportion to the rates. An array has a row for each channel, leg or bound, and a column for each
set of weights.

The estimate only guides the search. It leaves out bindings, rounding and the order of the puts.

Source: SEMANTICS 5.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from typing import Final, TypeVar

import numpy as np
from numpy.typing import NDArray
from scipy.sparse import csr_array
from scipy.sparse.csgraph import connected_components

from clwl_spark.mq.algorithm.shares import ChannelKey
from clwl_spark.tools.advise.bounds import Bound, Bounds, Legs, Terms

Floats = NDArray[np.float64]
Indexes = NDArray[np.int64]
_Key = TypeVar("_Key")

_MOST_HOURS: Final = 8
_BALANCING_ROUNDS: Final = 20
_TINY: Final = 1e-12
_CELLS_AT_ONCE: Final = 1_000_000


class Headroom:
    """The bounds that the advised queue's channels can affect, directly or through other queues.

    Attributes:
        channels: all that have a rate, in the order of the rows.
        groups: the rows of the channels that share choices with each other, and with the queue's.
        cost: about the number of operations for one set of weights.
    """

    def __init__(self, traced: Bounds) -> None:
        self.channels = sorted({channel for _, channel in traced.legs})
        rows = {channel: row for row, channel in enumerate(self.channels)}
        choices = _numbered(choice for choice, _ in traced.legs)
        self._channel_of = np.array([rows[channel] for _, channel in traced.legs], np.int64)
        self._choice_of = np.array([choices[choice] for choice, _ in traced.legs], np.int64)
        self._by_choice = _adding(self._choice_of)

        choosing = self._by_choice @ _adding(self._channel_of).T
        _, labels = connected_components(choosing.T @ choosing)
        own_labels = sorted({labels[rows[channel]] for channel in traced.own_channels})
        self.groups: list[Indexes] = [np.flatnonzero(labels == label) for label in own_labels]
        is_linked = np.isin(labels, own_labels)[self._channel_of].tolist()
        affected = traced.own_assertions | {
            bound.assertion
            for bound in traced.bounds
            if any(is_linked[leg] for terms in bound.sums for legs in terms for leg in legs)
        }
        self.bounds = [bound for bound in traced.bounds if bound.assertion in affected]
        self.is_share = np.array([bound.is_share for bound in self.bounds], np.bool_)
        self._limits = np.array([bound.limit for bound in self.bounds])
        self._slopes = np.array([(1 if b.is_upper else -1) / b.scale for b in self.bounds])

        # A counter is what a sender keeps for one channel, and all of its puts share.
        competing = {leg: number for leg, number in traced.legs.items() if leg[0].rotation}
        rivals = _numbered(choice for choice, _ in competing)
        counters = _numbered((choice.rotation, channel) for choice, channel in competing)
        self._competing = np.array(list(competing.values()), np.int64)
        self._rival_of = np.array([rivals[choice] for choice, _ in competing], np.int64)
        self._counter_of = np.array(
            [counters[choice.rotation, channel] for choice, channel in competing], np.int64
        )
        self._by_rival = _adding(self._rival_of)
        self._by_counter = _adding(self._counter_of)

        sums = [bound.sums[side] for side in (0, 1) for bound in self.bounds]
        turns = [traced.turns[choice] for choice in rivals]
        paths = _numbered(legs for terms in (*sums, *turns) for legs in terms)
        # A short path is filled up with an extra leg, whose share is 1.
        self._paths = np.full((max(map(len, paths), default=0), len(paths)), len(traced.legs))
        for legs, number in paths.items():
            self._paths[: len(legs), number] = legs
        # Loads are needed in their busiest hours, and shares in the whole period, which is None.
        hours: list[int | None] = [*_busiest_hours(self.bounds), None]
        self._sums = [_matrix(sums, paths, hour) for hour in hours]
        self._turns = [_matrix(turns, paths, hour) for hour in hours]
        per_hour = self._sums[0].nnz + len(sums) + _BALANCING_ROUNDS * len(competing)
        self.cost: int = len(traced.legs) + len(hours) * per_hour + 1

    def rows_of(self, channels: Collection[ChannelKey]) -> Indexes:
        return np.flatnonzero([channel in channels for channel in self.channels])

    def at(self, rates: Floats) -> Floats:
        """Return each bound's distance from its limit, as a fraction; negative if it is broken."""
        parts = 1 + rates.shape[1] * self.cost // _CELLS_AT_ONCE
        batches = np.array_split(rates, min(parts, rates.shape[1]), axis=1)
        return self.of_values(np.hstack([self.values(batch) for batch in batches]))

    def of_values(self, values: Floats) -> Floats:
        return np.asarray((self._limits[:, None] - values) * self._slopes[:, None])

    def values(self, rates: Floats) -> Floats:
        """Return each bound's share, or its load in the busiest hour."""
        leg_rates = rates[self._channel_of]
        shares = leg_rates / (self._by_choice @ leg_rates)[self._choice_of]
        by_weights = self._by_path(shares)
        peaks = np.zeros((len(self.bounds), rates.shape[1]))
        first = second = peaks
        for sums, turns in zip(self._sums, self._turns, strict=True):
            peaks = np.maximum(peaks, np.maximum(first, second))
            by_path = by_weights
            if len(self._competing):
                by_path = self._by_path(self._balanced(shares, leg_rates, turns @ by_weights))
            first, second = np.split(sums @ by_path, 2)
        # The last sums are those of the whole period.
        return np.where(self.is_share[:, None], first / second.clip(min=_TINY), peaks)

    def _by_path(self, shares: Floats) -> Floats:
        padded = np.vstack([shares, np.ones(shares.shape[1])])
        return np.asarray(padded[self._paths].prod(axis=0))

    def _balanced(self, shares: Floats, leg_rates: Floats, turns: Floats) -> Floats:
        """Move competing puts away from the channels that other puts use.

        MQ takes the channel that has had the least for its weight, whichever queue used it. So each
        round favours those channels, until the totals follow the weights as far as they can.
        """
        rates = leg_rates[self._competing]
        turns = turns[self._rival_of]
        own = shares[self._competing]
        for _ in range(_BALANCING_ROUNDS):
            used = self._by_counter @ (turns * own)
            own *= rates / (used[self._counter_of] + _TINY)
            own /= (self._by_rival @ own)[self._rival_of]
        balanced = shares.copy()
        balanced[self._competing] = own
        return balanced


def _numbered(keys: Iterable[_Key]) -> dict[_Key, int]:
    return {key: number for number, key in enumerate(dict.fromkeys(keys))}


def _adding(groups: Indexes) -> csr_array:
    """Return the matrix that adds up the rows of each group."""
    shape = (groups.max(initial=-1) + 1, len(groups))
    return csr_array((np.ones(len(groups)), (groups, np.arange(len(groups)))), shape=shape)


def _matrix(sums: Sequence[Terms], paths: dict[Legs, int], hour: int | None) -> csr_array:
    """Return the messages of each sum on each path, in one hour or in the whole period."""
    rows = [row for row, terms in enumerate(sums) for _ in terms]
    columns = [paths[legs] for terms in sums for legs in terms]
    # A put that is not part of the traffic has only one hour, and counts only for a share.
    messages = [
        by_hour.sum() if hour is None else by_hour[hour % len(by_hour)]
        for terms in sums
        for by_hour in terms.values()
    ]
    return csr_array((messages, (rows, columns)), shape=(len(sums), len(paths)), dtype=np.float64)


def _busiest_hours(bounds: Iterable[Bound]) -> list[int]:
    """Return the hours in which the most loads, or terms of a load, are at their peak."""
    hours = Counter[int]()
    for bound in bounds:
        for terms in () if bound.is_share else filter(None, bound.sums):
            messages = np.array(list(terms.values()))
            hours.update(messages.argmax(axis=1).tolist())
            hours[int(messages.sum(axis=0).argmax())] += len(terms)
    return [hour for hour, _ in hours.most_common(_MOST_HOURS)]
