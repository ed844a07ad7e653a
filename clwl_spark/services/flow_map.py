"""Select the flows of a cause, an object or a change, for the map of flows."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from clwl_spark.checks.findings import Finding
from clwl_spark.errors import UsageError
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import entry_points
from clwl_spark.render.diagrams import MOST_NODES, Weighted, flow_map, queue_split
from clwl_spark.rows import Row
from clwl_spark.services.cached import TRAFFIC_TABLES, cached, recorded_puts
from clwl_spark.services.context import Context
from clwl_spark.services.dependents import flows_through
from clwl_spark.services.diagnose import DiagnoseOptions, diagnose
from clwl_spark.services.path import paths_in
from clwl_spark.services.what_if import WhatIfOptions, change_effect
from clwl_spark.tables import columns as c

_MOST_POSSIBLE: Final = 2_000
"""Without traffic, a large cluster allows millions of puts. This many take a few seconds."""
_MOST_UNFOLDED: Final = 150


@dataclass(frozen=True, slots=True)
class Selection:
    """Some flows, each with its recorded messages or else with the weight 1.

    Attributes:
        flows: the flows and their weights.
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
        """Keep the flows that have recorded messages, or all if none has any."""
        recorded = [(flow, traffic[put]) for put, flow in flows.items() if put in traffic]
        return cls(recorded or [(x, 1.0) for x in flows.values()], bool(recorded), not_followed)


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
        most: int = MOST_NODES,
    ) -> "FlowMap":
        """Draw a selection. `before` has its flows before a change, and `queue` gets its split."""
        flows = selection.flows
        facts = {
            "snapshot_id": paths.network.snapshot_id,
            "unit": "message" if selection.is_recorded else "flow",
            "not_followed": selection.not_followed,
            "split": queue_split(queue, flows, paths.ladder.algorithm) if queue else [],
        }
        return cls(flow_map(paths.network, flows, before, most) | facts)

    def to_json(self) -> Row:
        """Return the document of /api/flows."""
        return self.document


def selected_flows(
    context: Context,
    kind: str = "",
    name: str = "",
    snapshot: str | None = None,
    change: Sequence[str] = (),
    *,
    unfold: bool = False,
) -> FlowMap:
    """Draw all flows, or those of one object or cause.

    Args:
        context: the lake.
        kind: `queue`, `topic`, `channel`, `qmgr`, `cluster`, `reason` or `cause`; blank for all.
        name: the object's name, the reason code, or the cause's number in `clwl diagnose`.
        snapshot: by default, the latest valid one.
        change: draw the flows after these changes; without a `kind`, only those that differ.
        unfold: name more nodes, rather than combining them by cluster.
    """
    snapshot_id, most = context.snapshot(snapshot), _MOST_UNFOLDED if unfold else MOST_NODES
    queue = name if kind == c.QUEUE else ""

    def draw() -> FlowMap:
        paths = paths_in(context, snapshot_id)
        traffic = paths.merged_by_persistence(recorded_puts(context, by_persistence=True))
        if not change:
            selection = _select(context, paths, traffic, kind, name)
            return FlowMap.of(paths, selection, (), queue, most)
        effect = change_effect(context, WhatIfOptions(change=tuple(change), snapshot=snapshot_id))
        if kind:
            selection = _select(context, paths, traffic, kind, name)
            weights, left_out = {x.put: y for x, y in selection.flows}, selection.not_followed
            changes, is_recorded = effect.comparison(weights).changes, selection.is_recorded
        else:
            weights, left_out = _sample(effect.possible_puts()) if not traffic else (traffic, 0)
            changes = [x for x in effect.comparison(weights).changes if x.is_changed]
            is_recorded = bool(traffic)
        after = Selection([(x.after, x.messages) for x in changes], is_recorded, left_out)
        before = [(x.before, x.messages) for x in changes]
        return FlowMap.of(paths, after, before, queue, most)

    if kind or change:
        return draw()
    settings = context.settings
    key = ("flows", snapshot_id, unfold, settings.exit, settings.algorithm)
    return cached(context, key, TRAFFIC_TABLES, draw)


def all_flows(paths: Paths, traffic: Mapping[Put, float]) -> Selection:
    """Select the recorded flows, or a sample of the possible ones if there are none."""
    if traffic:
        return Selection.of(paths.flows(traffic), traffic)
    puts, left_out = _sample(entry_points(paths.network, addressed=False))
    return Selection.of(paths.flows(puts), traffic, left_out)


def flows_of_cause(paths: Paths, traffic: Mapping[Put, float], cause: Finding) -> Selection:
    """Select the flows that a finding affects, with each of their lengths and options."""
    names = {x[:4] for x in cause.flows}
    puts = [x for x in traffic if (x.qmgr, x.object_name, x.object_qmgr, x.object_type) in names]
    return Selection.of(paths.flows(puts or [x.put for x in cause.flows]), traffic)


def _select(
    context: Context, paths: Paths, traffic: Mapping[Put, float], kind: str, name: str
) -> Selection:
    network = paths.network
    if kind == "cause":
        causes = diagnose(context, DiagnoseOptions(snapshot=network.snapshot_id)).causes
        if not (cause := {str(at): x for at, x in enumerate(causes, 1)}.get(name)):
            raise UsageError(f"snapshot {network.snapshot_id} has no cause number {name}")
        return flows_of_cause(paths, traffic, cause)
    if kind == c.TOPIC:
        topic = (ObjectType.TOPIC.value, name)
        puts = [x for x in traffic if (x.object_type, x.object_name) == topic]
        possible = entry_points(network, select=lambda *x: x[3] if x[:2] == topic else ())
        return Selection.of(paths.flows(puts or possible), traffic)
    if kind in (c.QUEUE, c.CHANNEL, c.QMGR):
        flows, _, left_out = flows_through(paths, traffic, kind, name)
        return Selection.of(flows, traffic, left_out)
    every = all_flows(paths, traffic)
    if not kind:
        return every

    def is_selected(flow: Flow) -> bool:
        if kind == c.REASON:
            return any(str(x.reason) == name for x in flow.problems)
        qmgrs = {flow.put.qmgr, *(x.qmgr for x in flow.endings)}
        return any(name in network.snapshot.clusters(x) for x in qmgrs)

    return replace(every, flows=[x for x in every.flows if is_selected(x[0])])


def _sample(puts: Sequence[Put]) -> tuple[dict[Put, float], int]:
    """Return evenly spaced puts, each with the weight 1, and the number of the others."""
    count = min(len(puts), _MOST_POSSIBLE)
    return {puts[at * len(puts) // count]: 1.0 for at in range(count)}, len(puts) - count
