"""The one rule for a verdict on input that leaves something open.

A *reading* is one way in which the open facts could have been: the host that a handle chose, the
start of a rotation, the zone of a time, or whether a resumed host catches up. A result is OK if it
holds under every reading, harm if it holds under none, and otherwise unknown.

Source: SEMANTICS 11.
"""

from math import inf
from typing import NamedTuple

from clwl_spark.routing.paths.verdicts import Verdict


def verdict_on_readings(*, holds_in_all: bool, holds_in_some: bool) -> Verdict:
    """Return the verdict on a result, given the readings under which it holds."""
    if holds_in_all:
        return Verdict.OK
    return Verdict.UNKNOWN if holds_in_some else Verdict.HARM


class Extent(NamedTuple):
    """The least and the most that a figure can be, over all readings."""

    least: float
    most: float

    def verdict(self, at_least: float = -inf, at_most: float = inf) -> Verdict:
        """Return the verdict on the requirement that the figure is within these limits."""
        return verdict_on_readings(
            holds_in_all=at_least <= self.least and self.most <= at_most,
            holds_in_some=at_least <= self.most and self.least <= at_most,
        )
