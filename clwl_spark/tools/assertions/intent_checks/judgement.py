"""The one judgement on a share or a load, in the daily job and against a proposed topology.

A figure is its expected value, plus a *swing* for each choice that the input leaves open: the host
of a handle, the start of a rotation, or whether a host catches up.

Source: SEMANTICS 11.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import product
from math import ceil, floor, inf
from typing import Final, NamedTuple

from clwl_spark.routing.paths.readings import Extent, verdict_on_readings
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.tools.assertions.evaluate import Measurement, Requirement, is_met, violation_size

NEGLIGIBLE: Final = 1e-6
"""A number of messages that is only the error of floating-point sums."""
_DIGITS: Final = 6
_MAX_PARTS: Final = 256
"""The gaps between more parts than this are too small to matter."""


class Swing(NamedTuple):
    """The messages by which one open choice can take a figure away from its expected value.

    Attributes:
        reason: says what is open, without a full stop.
        parts: returns the parts of `extent` that can occur. A handle of 50 messages adds 25 or
            takes 25 away, but nothing in between. None = all of it can occur.
    """

    extent: Extent
    reason: str
    parts: Callable[[], Sequence[Extent]] | None = None

    @classmethod
    def among(cls, parts: Sequence[Extent], reason: str) -> "Swing":
        return cls(hull(parts), reason, lambda: parts)

    def possible(self) -> Sequence[Extent]:
        return self.parts() if self.parts else [self.extent]

    def narrowed(self, find_parts: Callable[[], Sequence[Extent] | None]) -> "Swing":
        """Return the swing with the parts that a function finds, or with its own if it has none."""
        least, most = self.extent

        def parts() -> Sequence[Extent]:
            found = find_parts() or self.possible()
            return [Extent(*(min(max(end, least), most) for end in part)) for part in found]

        return self._replace(parts=parts)


@dataclass(frozen=True)
class Figure:
    """The messages that reach a host or a channel, under every reading.

    Attributes:
        total: the messages of which it is a share; None for a load.
    """

    expected: float
    swings: Sequence[Swing] = ()
    total: float | None = None

    @cached_property
    def extent(self) -> Extent:
        """The least and the most of the share, or of the load."""
        least = sum(swing.extent.least for swing in self.swings)
        most = sum(swing.extent.most for swing in self.swings)
        return self._values(Extent(least, most))

    @cached_property
    def parts(self) -> list[Extent]:
        """The parts of `extent` that can occur, in ascending order."""
        offsets = [Extent(0.0, 0.0)]
        for swing in self.swings:
            offsets = sum_of(offsets, swing.possible())
        return _joined(map(self._values, offsets))

    @property
    def reason(self) -> str:
        """The reason of the swing that goes farthest; blank if there is none."""
        sizes = [(max(map(abs, swing.extent)), swing.reason) for swing in self.swings]
        size, reason = max(sizes, default=(0.0, ""))
        return reason if size > NEGLIGIBLE else ""

    def verdict(self, required: Requirement, *, is_rounded: bool = False) -> Verdict:
        """Return the verdict on a requirement. A share that `is_rounded` may miss by a fraction."""

        def holds(value: float) -> bool:
            measured = Measurement(value, "")
            missed = violation_size(measured, required) * (self.total or 1)
            return is_met(measured, required) or (is_rounded and 0 < missed < 1 - NEGLIGIBLE)

        def verdict_on(parts: Sequence[Extent]) -> Verdict:
            # A requirement can only change between a part's ends at its own target.
            results = [
                holds(value)
                for least, most in parts
                for value in (least, most, min(max(float(required.target), least), most))
            ]
            return verdict_on_readings(holds_in_all=all(results), holds_in_some=any(results))

        # Finding the parts can take a query, so they are only asked for if they can decide.
        verdict = verdict_on([self.extent])
        return verdict_on(self.parts) if verdict == Verdict.UNKNOWN else verdict

    def _values(self, offsets: Extent) -> Extent:
        least, most = (min(max(self.expected + each, 0.0), self.total or inf) for each in offsets)
        if self.total:
            return Extent(least / self.total, most / self.total)
        # A load is a whole number of messages.
        return Extent(*sorted((ceil(round(least, _DIGITS)), floor(round(most, _DIGITS)))))


def together(swings: Sequence[Swing]) -> Swing:
    """Return one swing for some that depend on each other, so that their parts do not add up."""
    least = sum(swing.extent.least for swing in swings)
    most = sum(swing.extent.most for swing in swings)
    return Swing(Extent(least, most), Figure(0.0, swings).reason)


def hull(parts: Sequence[Extent]) -> Extent:
    return Extent(min(part.least for part in parts), max(part.most for part in parts))


def sum_of(ones: Sequence[Extent], others: Sequence[Extent]) -> list[Extent]:
    """Return what two independent amounts can add up to, given the parts of each."""
    pairs = product(ones, others)
    sums = _joined(Extent(one.least + other.least, one.most + other.most) for one, other in pairs)
    return sums if len(sums) <= _MAX_PARTS else [hull(sums)]


def _joined(parts: Iterable[Extent]) -> list[Extent]:
    joined: list[Extent] = []
    for part in sorted(parts):
        if joined and part.least <= joined[-1].most + NEGLIGIBLE:
            joined[-1] = hull([joined[-1], part])
        else:
            joined.append(part)
    return joined
