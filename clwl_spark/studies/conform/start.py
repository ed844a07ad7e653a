"""The least start of a history that the first choices fit.

A choice says of each route that was not taken that its channel stood behind the one taken. For
channels that were not used since, that is said of the numbers they began with; where weights count,
of the factors, less what was added since. Such differences have a least solution, if any: counters
grow from 0 until all is fulfilled.

Factors may have been equal, as after a reset, so that the numbers decided. Where factors alone fit
fewer choices, the numbers are taken to be in the order in which the channels were first used.

A choice that was not seen counted all the same. Each way that it may have taken is followed on,
until a later choice does not fit it; of many, those that ask least of the start.

Source: SEMANTICS 5 (rule 15, the choice).
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

import numpy as np

from clwl_spark.mq.algorithm.choose import Ints
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, LARGEST_STEP
from clwl_spark.studies.conform.observed_sender import Longs, ObservedSender
from clwl_spark.studies.conform.trial import Start

_LOOKED_AT: Final = 5_000
_PASTS: Final = 32
"""Ways of the choices that were not seen, which are followed side by side."""
_TRIED: Final = 20_000
"""Choices that are tried, of all pasts together; those that come after are not looked at."""
_FREE: Final = np.iinfo(np.int64).min // 4
"""A difference that says nothing."""
_UNUSED: Final = -1


def least_start(sender: ObservedSender) -> Start | None:
    """The least start that as many of the first choices fit as can be; None = the known, empty one.

    Args:
        sender: with what was seen of its messages.
    """
    choices = list(_choices(sender))
    while choices and not choices[-1].is_seen:
        choices.pop()
    left, best = _furthest(choices, len(sender.channels), has_ties=False)
    if left:
        left_with_ties, with_ties = _furthest(choices, len(sender.channels), has_ties=True)
        best = with_ties if left_with_ties < left else best
    return best if best.counters or sender.evidence.memory.balance else None


class _Choice(NamedTuple):
    """One choice.

    Attributes:
        channels: (routes,) those that it chose from, in route order.
        steps: (routes,) what a factor grows by.
        by_factor: whether factors count.
        taken: places of the routes that it may have taken, one for each channel.
        is_seen: a record tells of it.
    """

    channels: Ints
    steps: Longs
    by_factor: bool
    taken: list[int]
    is_seen: bool


def _choices(sender: ObservedSender) -> Iterator[_Choice]:
    """The choices up to the first reset, but those that were seen to take none of their routes."""
    choices = sender.choices
    for message in range(sender.resets_before(min(len(sender.plan), _LOOKED_AT))):
        if sender.is_bound[message]:
            continue
        plan, pattern = sender.plan[message], sender.pattern[message]
        for choice in range(choices.choice_start[plan], choices.choice_start[plan + 1]):
            routes = slice(*choices.route_start[choice : choice + 2])
            channels, weights = choices.channel[routes], choices.weight[routes]
            may = sender.fits[pattern, routes] if pattern >= 0 else np.ones(len(channels), np.bool_)
            taken = sorted({channels[x]: x for x in np.flatnonzero(may)[::-1].tolist()}.values())
            by_factor = sender.by_factor_of(0) or bool((weights != DEFAULT_WEIGHT).any())
            if taken:
                yield _Choice(channels, LARGEST_STEP // weights, by_factor, taken, pattern >= 0)


def _furthest(choices: list[_Choice], channels: int, *, has_ties: bool) -> tuple[int, Start]:
    """How many choices are left behind those that a start fits, and the least such start."""
    zeros = np.zeros(channels, np.int64)
    pasts = [
        _StartCounters(_Counters(zeros, {}), _Counters(zeros, {}), zeros + _UNUSED, zeros, has_ties)
    ]
    done = tried = 0
    for at, choice in enumerate(choices):
        tried += len(pasts) * len(choice.taken)
        if tried > _TRIED:
            break
        each = (x.after(at, choice, taken) for x in pasts for taken in choice.taken)
        fitting = [x for x in each if x is not None]
        if not fitting:
            break
        pasts, done = sorted(fitting, key=_StartCounters.asked)[:_PASTS], at + 1
    return len(choices) - done, Start(pasts[0].numbers.least, pasts[0].factors.least)


@dataclass(frozen=True, slots=True)
class _Counters:
    """Numbers, or factors, at the start.

    Attributes:
        least: (channels,) the least of which all that is said holds.
        gaps: by channel, (channels,) by how much each other one's is greater at the least.
    """

    least: Longs
    gaps: Mapping[int, Longs]

    def with_behind(self, one: int, others: Ints, by: Longs) -> "_Counters | None":
        """These, where others are greater than one by so much at the least; None = never."""
        before = self.gaps.get(one)
        if before is not None and (before[others] >= by).all():
            return self
        row = np.full(len(self.least), _FREE) if before is None else before.copy()
        np.maximum.at(row, others, by)
        gaps, least, grown = {**self.gaps, one: row}, self.least, [one]
        while grown:
            required = np.max([least, *(least[x] + gaps[x] for x in grown)], axis=0)
            if required[one] > least[one]:  # it would have to be greater than itself
                return None
            grown = [x for x in np.flatnonzero(required > least).tolist() if x in gaps]
            least = required
        return _Counters(least, gaps)


@dataclass(frozen=True, slots=True)
class _StartCounters:
    """What one way of the choices so far says of the channels' counters at the start.

    Attributes:
        numbers: at the start.
        factors: at the start.
        used: (channels,) the place of each one's last choice, or `_UNUSED`.
        added: (channels,) what its factor has grown by.
        has_ties: equal factors are supposed, between which numbers decided.
    """

    numbers: _Counters
    factors: _Counters
    used: Longs
    added: Longs
    has_ties: bool

    def asked(self) -> int:
        """How much it asks of the start."""
        return int(self.numbers.least.sum() + self.factors.least.sum())

    def after(self, at: int, choice: _Choice, taken: int) -> "_StartCounters | None":
        """The past after one more choice, which took that route; None = no start leads to it."""
        one = int(choice.channels[taken])
        places = np.flatnonzero(choice.channels != one)
        others, in_order = choice.channels[places], (places < taken).astype(np.int64)
        # What was used since has a greater number than anything had at the start.
        is_older = self.used[others] < self.used[one]
        is_open = self.used[others] == self.used[one]
        numbers: _Counters | None = self.numbers
        factors: _Counters | None = self.factors
        if self.has_ties or not choice.by_factor:
            numbers = self.numbers.with_behind(one, others[is_open], in_order[is_open])
        if choice.by_factor:
            ahead = is_older if self.has_ties else np.where(is_open, in_order, is_older)
            by = self.added[one] - self.added[others] + ahead
            factors = self.factors.with_behind(one, others, by)
        if numbers is None or factors is None or (is_older.any() and not choice.by_factor):
            return None
        used, added = self.used.copy(), self.added.copy()
        used[one] = at
        added[one] += choice.steps[taken]
        return _StartCounters(numbers, factors, used, added, self.has_ties)
