"""The flows that a diagnosis examines, and which of them applications really use."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property

from clwl_spark.checks.findings import AffectedFlow, Impact, put_names
from clwl_spark.paths.flows import Flow, Step
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import Network

Shares = list[tuple[Put, float]]
"""Puts, each with a share of its messages."""


@dataclass(frozen=True)
class FlowUsage:
    """Flows through a network, and the messages of each put. Without traffic, every put counts.

    `asked` is the put that the user asks about. It counts even if the traffic does not have it.
    """

    network: Network
    flows: Mapping[Put, Flow]
    traffic: Mapping[Put, float]
    asked: Put | None = None

    def affected(self, shares: Iterable[tuple[Put, float]]) -> tuple[AffectedFlow, ...]:
        """Return the affected flows among some (put, share), leaving out puts that nobody makes."""
        totals: dict[Put, float] = defaultdict(float)
        for put, share in shares:
            is_asked = put == self.asked and put_names(put) not in self._recorded
            if put in self.traffic or not self.traffic or is_asked:
                totals[put] = min(totals[put] + share, 1.0)
        weights: dict[tuple[str, str, str, str], float] = defaultdict(float)
        for put, share in totals.items():
            weights[put_names(put)] += share * self.traffic.get(put, 1.0)
        return tuple(
            AffectedFlow(*names, x / self._recorded.get(names, 1.0), x * (names in self._recorded))
            for names, x in weights.items()
        )

    @cached_property
    def _recorded(self) -> dict[tuple[str, str, str, str], float]:
        """The recorded messages of each put, summed over its options and lengths."""
        totals: dict[tuple[str, str, str, str], float] = defaultdict(float)
        for put, messages in self.traffic.items():
            totals[put_names(put)] += messages
        return totals

    @cached_property
    def steps(self) -> list[tuple[Step, Shares]]:
        """Each hop once, with the puts whose messages get there."""
        steps: dict[Put, tuple[Step, Shares]] = {}
        for put, flow in self.flows.items():
            for step, visits in zip(flow.steps, flow.visits, strict=True):
                steps.setdefault(step.hop.place, (step, []))[1].append((put, min(visits, 1.0)))
        return [*steps.values()]


def impact_if_used(impact: Impact, use: object) -> Impact:
    """Return the impact of a fault, unless there is no sign that anything uses the object."""
    return impact if use else Impact.UNUSED
