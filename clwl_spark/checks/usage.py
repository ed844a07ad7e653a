"""The flows that a diagnosis examines, and which of them applications really use."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from clwl_spark.checks.standbys import NO_STANDBYS, Standbys
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import (
    AffectedFlow,
    Applications,
    Impact,
    put_names,
    summed_flows,
)
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Ending, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.rows import sum_by

Shares = list[tuple[Put, float]]
"""Puts, each with a share of its messages."""


@dataclass(frozen=True)
class History:
    """What a lake knows about parts of the traffic. The rest is rated by its expected shares.

    Attributes:
        other_times: the messages that were not put under the examined snapshot.
        routed: those that were routed under it.
        endings: the first puts and numbers of the routed messages that are lost or not read.
        applications: who put those.
        is_all_routed: messages were routed under the snapshot, and none of its time is left.
    """

    other_times: Mapping[Put, float] = field(default_factory=dict)
    routed: Mapping[Put, float] = field(default_factory=dict)
    endings: Mapping[Ending, Sequence[tuple[Put, float]]] = field(default_factory=dict)
    applications: Applications = field(default_factory=Applications)
    is_all_routed: bool = False


@dataclass(frozen=True)
class FlowUsage:
    """Flows through a network, and the messages of each put. Without traffic, every put counts.

    `asked` is the put that the user asks about. It counts even if the traffic does not have it.
    """

    paths: Paths
    flows: Mapping[Put, Flow]
    traffic: Mapping[Put, float]
    asked: Put | None = None
    history: History = field(default_factory=History)
    standbys: Standbys = NO_STANDBYS

    @property
    def network(self) -> Network:
        return self.paths.network

    def affected(
        self, shares: Iterable[tuple[Put, float]], ending: Ending | None = None
    ) -> tuple[AffectedFlow, ...]:
        """Return the share and number of messages that a fault affects, per sender and target.

        `shares` has (put, affected share). If there is recorded traffic, puts that are not in it
        are left out. With the `ending` that the shares lead to, routed messages are left to
        `routed_flows`.
        """
        totals: dict[Put, float] = defaultdict(float)
        for put, share in shares:
            is_asked = put == self.asked and put_names(put) not in self._recorded
            if put in self.traffic or not self.traffic or is_asked:
                totals[put] = min(totals[put] + share, 1.0)
        return summed_flows(
            self._affected_flow(put, share, ending) for put, share in totals.items()
        )

    def _affected_flow(self, put: Put, share: float, ending: Ending | None) -> AffectedFlow:
        # Messages that were put under other snapshots only would have met the fault.
        estimated = self.history.other_times.get(put, 0.0)
        recorded = self.traffic.get(put, 0.0) - estimated
        routed = self.history.routed.get(put)
        if ending and routed:
            recorded -= routed  # `routed_flows` counts those.
            # Routing records neither STREAMQ copies nor a fault behind a channel that is down.
            if ending not in self.flows[put].endings:
                estimated += routed

        # Puts that differ only in their options are one flow.
        names = put_names(put)
        share_of_flow = share * self.traffic.get(put, 1.0) / self._recorded.get(names, 1.0)
        return AffectedFlow(*names, share_of_flow, share * recorded, share * estimated)

    def routed_flows(
        self, counts: Iterable[tuple[Put, float]], expected: Sequence[AffectedFlow] = ()
    ) -> tuple[AffectedFlow, ...]:
        """Add numbers of routed messages to the flows that a fault is expected to affect."""
        flows = list(expected)
        already_counted = {put_names(flow.put) for flow in expected}
        for put, messages in counts:
            names = put_names(put)
            # An expected flow already has its share, and gets only the number of messages.
            share = (
                0.0 if names in already_counted else messages / self._recorded.get(names, messages)
            )
            flows.append(AffectedFlow(*names, share, messages))
        return summed_flows(flows)

    @cached_property
    def _recorded(self) -> dict[tuple[str, str, str, str], float]:
        """The number of messages in the recorded traffic, by sender and target."""
        return sum_by((put_names(put), messages) for put, messages in self.traffic.items())

    @cached_property
    def flow_hops(self) -> list[tuple[FlowHop, Shares]]:
        """Each distinct hop of all traced puts, with the puts that reach it and their shares."""
        flow_hops: dict[Put, tuple[FlowHop, Shares]] = {}
        for put, flow in self.flows.items():
            for flow_hop, visits in zip(flow.flow_hops, flow.visits, strict=True):
                _, shares = flow_hops.setdefault(flow_hop.hop.place, (flow_hop, []))
                shares.append((put, min(visits, 1.0)))  # A loop visits a hop more than once.
        return list(flow_hops.values())


def impact_if_used(impact: Impact, is_used: object) -> Impact:
    return impact if is_used else Impact.UNUSED
