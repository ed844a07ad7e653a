"""Select flows and draw their map, for the explorer and the report.

`traffic` maps each *recorded* put to its number of messages. The *possible* puts are those that the
definitions allow.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.findings import Finding, put_names
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Put
from clwl_spark.rows import Row
from clwl_spark.tools.report.diagrams import MAX_NODES, Weighted, build_flow_map, queue_split

_MAX_POSSIBLE: Final = 2_000
"""Without traffic, a large cluster allows millions of puts. This many take a few seconds."""


@dataclass(frozen=True, slots=True)
class Selection:
    """Some flows, each with its recorded messages or else with the weight 1.

    Attributes:
        is_recorded: the weights are messages.
        not_followed: the possible puts that were left out, because there are too many.
    """

    flows: Weighted
    is_recorded: bool
    not_followed: int = 0

    @classmethod
    def of(
        cls, flows: Mapping[Put, Flow], traffic: Mapping[Put, float], not_followed: int = 0
    ) -> "Selection":
        """Choose the puts for a diagram: those with recorded messages, or else all of them.

        Each is weighted by its message count, or else by 1.
        """
        recorded = [(flow, traffic[put]) for put, flow in flows.items() if put in traffic]
        return cls(
            recorded or [(flow, 1.0) for flow in flows.values()], bool(recorded), not_followed
        )


@dataclass(frozen=True, slots=True)
class FlowMap:
    """A map that has been drawn, so that it can be cached without its flows."""

    document: Row

    @classmethod
    def of(
        cls,
        paths: Paths,
        selection: Selection,
        before: Weighted = (),
        queue: str = "",
        max_nodes: int = MAX_NODES,
    ) -> "FlowMap":
        """Build the diagram of message volumes from senders to queues to their hosts.

        With `queue`, it adds each host's share of that queue. `before` has the same puts' paths
        before a change.
        """
        flows = selection.flows
        facts = {
            "snapshot_id": paths.network.snapshot_id,
            "unit": "message" if selection.is_recorded else "flow",
            "is_routed": False,
            "not_followed": selection.not_followed,
            "split": queue_split(queue, flows, paths.rule_set.algorithm) if queue else [],
        }
        return cls(build_flow_map(paths, flows, before, max_nodes) | facts)

    def to_json(self) -> Row:
        return self.document


def all_flows(paths: Paths, traffic: Mapping[Put, float]) -> Selection:
    """Trace all recorded puts for a diagram; if there are none, a sample of the possible puts."""
    if traffic:
        return Selection.of(paths.flows(traffic), traffic)
    # `addressed=False` leaves out the puts that name only a queue manager, as replies do.
    puts, left_out = sample_puts(entry_points(paths.network, addressed=False))
    return Selection.of(paths.flows(puts), traffic, left_out)


def flows_of_cause(paths: Paths, traffic: Mapping[Put, float], cause: Finding) -> Selection:
    """Return the paths of the puts that a diagnosed problem affects, for a diagram.

    Recorded puts are preferred, because they have real options and message counts. If `traffic` has
    none of them, the puts that the diagnosis itself lists are drawn.
    """
    names = {flow.names for flow in cause.flows}
    puts = [put for put in traffic if put_names(put) in names]
    return Selection.of(paths.flows(puts or [flow.put for flow in cause.flows]), traffic)


def sample_puts(puts: Sequence[Put]) -> tuple[dict[Put, float], int]:
    """Return an evenly spaced sample of up to 2,000 puts, weighted 1, and the number omitted."""
    count = min(len(puts), _MAX_POSSIBLE)
    sample = [puts[index * len(puts) // count] for index in range(count)]
    return dict.fromkeys(sample, 1.0), len(puts) - count
