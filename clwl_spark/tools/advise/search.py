"""Search for the weights with the most headroom.

SciPy finds the best rates as if any were possible. MQ has only some sixty steps, so those rates are
then rounded at every scale, and improved by changing a few channels at a time.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import combinations
from math import comb
from typing import Final

import numpy as np
from numpy.typing import NDArray
from scipy.optimize import minimize

from clwl_spark.mq.algorithm.shares import distinct_weights
from clwl_spark.mq.vocabulary import LARGEST_STEP
from clwl_spark.tools.advise.headroom import Floats, Headroom, Indexes

Weights = tuple[int, ...]
"""A CLWLWGHT for each of `Headroom.channels`."""
Flags = NDArray[np.bool_]

_WEIGHTS: Final = np.array(distinct_weights())
_RATES: Final = 1 / (LARGEST_STEP // _WEIGHTS)
_LOG_RATES: Final = np.log(_RATES)
_RANDOM_STARTS: Final = 24
_RESOLUTION: Final = 1e-3
"""Weights whose headroom differs by less are equally good, and the smaller change is preferred."""
_NEARLY: Final = 1e-4
_SAME: Final = 1e-12
_DIFFERENCE: Final = 1e-6
_MOST_ITERATIONS: Final = 40
_MOST_PASSES: Final = 10
_LARGEST_BLOCK: Final = 3
_WORK_TO_IMPROVE: Final = 10_000_000
_WORK_TO_REPAIR: Final = 300_000_000
"""The operations for one pass over the channels, while the bounds are broken but could hold."""


def rates_of(weights: Sequence[Weights]) -> Floats:
    return np.asarray(1 / (LARGEST_STEP // np.array(weights).T))


class WeightSearch:
    """Finds weights for the channels in the rows `free`. The others keep their `current` ones.

    Attributes:
        can_vary: by bound, whether those channels affect it. The search ignores the others.
    """

    def __init__(self, headroom: Headroom, current: Weights, free: Indexes) -> None:
        self.headroom = headroom
        self.current = current
        self._free = free
        self._rates = rates_of([current])
        chance = np.random.default_rng(0)  # The same question must get the same answer.
        self._starts = self._rates.repeat(_RANDOM_STARTS + 2, axis=1)
        self._starts[free, 1] = np.median(_RATES)
        self._starts[free, 2:] = chance.choice(_RATES, (len(free), _RANDOM_STARTS))
        self.can_vary: Flags = np.ptp(headroom.at(self._starts), axis=1) > _DIFFERENCE

    def best(self, corrections: Floats | None = None, refuted: Sequence[Weights] = ()) -> Weights:
        """Return the weights whose least headroom is greatest, other than the `refuted` ones.

        `corrections` are added to the estimate of each bound's headroom.
        """
        if not self.can_vary.any():
            return self.current
        headroom = self.headroom
        if corrections is None:
            corrections = np.zeros(len(headroom.bounds))
        is_exact = np.array([bound.is_exact for bound in headroom.bounds])
        is_error = np.array([not bound.assertion.is_warning for bound in headroom.bounds])
        # If not everything can hold, the warnings give way first. Then the limits do, and what
        # they lack is the missing capacity.
        priorities = [is_exact, is_error, is_error & headroom.is_share]
        if is_error.all():
            del priorities[1]
        seen = headroom.at(rates_of(refuted)) if refuted else np.zeros((len(corrections), 0))
        rates = self._rates
        for position, is_firm in enumerate(priorities):
            if position and np.array_equal(is_firm[self.can_vary], is_exact[self.can_vary]):
                continue
            goal = _Goal(headroom, self.can_vary, is_firm, corrections, seen, self._rates)
            rates = self._optimize(goal)
            room = goal.room(rates)
            if (room[goal.firm] if position else room).min(initial=0) >= 0:
                break

        is_kept = rates[:, 0] == self._rates[:, 0]
        weights = _WEIGHTS[_nearest_level(np.log(rates[:, 0]))]
        return tuple(np.where(is_kept, self.current, weights).tolist())

    @property
    def is_exhaustive(self) -> bool:
        """Whether `best` tries all weights before it gives up."""
        size = len(self._free)
        work = len(_RATES) ** size * self.headroom.cost
        return size <= _LARGEST_BLOCK and work <= _WORK_TO_REPAIR

    def could_hold(self) -> bool:
        """Return whether the estimate would keep all but the warnings, if any rate had a weight."""
        bounds = self.headroom.bounds
        is_error = np.array([not bound.assertion.is_warning for bound in bounds], np.bool_)
        rates = self._rates
        if (can_vary := self.can_vary & is_error).any():
            is_exact = np.array([bound.is_exact for bound in bounds])
            zeros = np.zeros(len(bounds))
            rates = self._ideal(
                _Goal(self.headroom, can_vary, is_exact, zeros, np.zeros((len(bounds), 0)), rates)
            )
        return bool(self.headroom.at(rates)[is_error].min(initial=0) > -_RESOLUTION)

    def _ideal(self, goal: "_Goal") -> Floats:
        ideal = self._relax(goal, goal.best_of(self._starts))
        if goal.room(ideal).min() < 0:
            # A queue that competes can be crowded out of a channel, and then shows no slope.
            ideal = goal.best_of(np.hstack([ideal, self._relax(goal, self._starts[:, 1:2])]))
        return ideal

    def _optimize(self, goal: "_Goal") -> Floats:
        ideal = self._ideal(goal)
        could_hold = goal.room(ideal).min() > -_NEARLY

        rates = ideal
        for group in self.headroom.groups:
            if len(rows := np.intersect1d(group, self._free)):
                rates = goal.best_of(self._roundings(rates, rows))
        rates = goal.best_of(np.hstack([self._rates, rates]))
        for size in range(1, _LARGEST_BLOCK + 1):
            needs_repair = could_hold and goal.room(rates).min() < 0
            work = _WORK_TO_REPAIR if needs_repair else _WORK_TO_IMPROVE
            for _ in range(_MOST_PASSES):
                before = rates
                for candidates in self._neighbours(rates, size, work):
                    rates = goal.best_of(np.hstack([rates, candidates]))
                if np.array_equal(before, rates) or size == len(self._free):
                    break
        return rates

    def _relax(self, goal: "_Goal", start: Floats) -> Floats:
        """Return the best rates near `start`, which need not be those of any weights."""
        free = self._free
        is_soft = ~goal.firm

        # A point has the logarithms of the free rates, and then the headroom that is claimed.
        def rates_at(points: Floats) -> Floats:
            rates = self._rates.repeat(points.shape[1], axis=1)
            rates[free] = np.exp(points[:-1])
            return rates

        def slack(points: Floats) -> Floats:
            return np.asarray(goal.room(rates_at(points)) - np.outer(is_soft, points[-1]))

        def slopes(point: Floats) -> Floats:
            steps = _DIFFERENCE * np.eye(len(point), len(point) + 1, 1)
            around = slack(point[:, None] + steps)
            return np.asarray((around[:, 1:] - around[:, :1]) / _DIFFERENCE)

        first = np.append(np.log(start[free, 0]), goal.room(start)[is_soft].min(initial=1))
        result = minimize(
            lambda point: -point[-1],
            first,
            jac=lambda point: -np.eye(len(point))[-1],
            method="SLSQP",
            bounds=[*[(_LOG_RATES[0], _LOG_RATES[-1])] * len(free), (None, 1)],
            constraints={"type": "ineq", "fun": lambda x: slack(x[:, None])[:, 0], "jac": slopes},
            options={"maxiter": _MOST_ITERATIONS, "ftol": _DIFFERENCE},
        )
        return rates_at(result.x[:, None]) if np.isfinite(result.x).all() else start

    def _roundings(self, rates: Floats, rows: Indexes) -> Floats:
        """Round some rates at many scales, since only their ratios matter within a group."""
        logs = np.log(rates[rows])
        keeping_one = np.log(self._rates[rows, 0]) - logs[:, 0]
        shifts = np.hstack([0, keeping_one, _LOG_RATES - logs.max(), _LOG_RATES - logs.min()])
        candidates = rates.repeat(len(shifts), axis=1)
        candidates[rows] = _RATES[_nearest_level(logs + shifts)]
        return candidates

    def _neighbours(self, rates: Floats, size: int, work: int) -> Iterator[Floats]:
        """Yield the rates that differ in up to `size` channels, by as much as `work` allows."""
        blocks = comb(len(self._free), size)
        choices = int((work / self.headroom.cost / max(blocks, 1)) ** (1 / size))
        if not blocks or (size > 1 and choices < _LARGEST_BLOCK):
            return
        choices = min(max(choices, _LARGEST_BLOCK), len(_RATES))
        levels = _nearest_level(np.log(rates[:, 0]))
        lowest = (levels - choices // 2).clip(0, len(_RATES) - choices)
        offsets = np.indices([choices] * size).reshape(size, -1)
        batch = []
        for block in map(list, combinations(self._free.tolist(), size)):
            batch.append(rates.repeat(offsets.shape[1], axis=1))
            batch[-1][block] = _RATES[lowest[block, None] + offsets]
            if len(batch) * offsets.shape[1] * self.headroom.cost > _WORK_TO_IMPROVE:
                yield np.hstack(batch)
                batch = []
        if batch:
            yield np.hstack(batch)


@dataclass(frozen=True)
class _Goal:
    """The firm bounds must hold, and the others should have the most headroom.

    Attributes:
        refuted: the estimated headroom of the weights that have failed the check.
    """

    headroom: Headroom
    can_vary: Flags
    is_firm: Flags
    corrections: Floats
    refuted: Floats
    current: Floats

    @property
    def firm(self) -> Flags:
        """`is_firm`, for the rows of `room`."""
        return self.is_firm[self.can_vary]

    def room(self, rates: Floats) -> Floats:
        return self._corrected(self.headroom.at(rates))

    def best_of(self, candidates: Floats) -> Floats:
        """Return the best column of some rates. Of equal ones, it is the first."""
        estimates = self.headroom.at(candidates)
        room = self._corrected(estimates)
        shortfall = (-room).clip(min=0)
        # Other weights in the same ratio would fail in the same way.
        is_refuted = np.zeros(candidates.shape[1], np.bool_)
        for refuted in self.refuted.T:
            is_refuted |= np.abs(estimates - refuted[:, None]).max(axis=0) < _SAME
        least_important_first = (
            np.abs(np.log(candidates / self.current)).sum(axis=0),
            (candidates != self.current).sum(axis=0),
            np.ceil(shortfall.sum(axis=0) / _RESOLUTION),
            -np.floor(room[~self.firm].min(axis=0, initial=1) / _RESOLUTION),
            np.ceil(shortfall[self.firm].sum(axis=0) / _RESOLUTION),
            is_refuted,
        )
        return candidates[:, np.lexsort(least_important_first)[:1]]

    def _corrected(self, estimates: Floats) -> Floats:
        return np.asarray((estimates + self.corrections[:, None])[self.can_vary])


def _nearest_level(log_rates: Floats) -> Indexes:
    return np.searchsorted((_LOG_RATES[1:] + _LOG_RATES[:-1]) / 2, log_rates)
