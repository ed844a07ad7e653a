"""The explorer's queries on flows: one put's path, an object's dependents, and the flow map.

A flow's `eventual` endings are those once all waiting messages have been sent.
`tools.report.flow_map` defines recorded and possible puts.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final, Generic, TypeVar

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.context import TRAFFIC_TABLES, Context
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.routing.paths.changes.apply import NO_EFFECT
from clwl_spark.routing.paths.changes.blocks import (
    behind_blocks,
    blocked_links,
    with_blocked_channels,
)
from clwl_spark.routing.paths.changes.effect import Effect
from clwl_spark.routing.paths.changes.operations import NothingHitError
from clwl_spark.routing.paths.changes.outages import (
    Outage,
    OutageKind,
    list_components,
    paths_during,
)
from clwl_spark.routing.paths.channels import Link
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import ARRIVED, Ending, Put, rank_endings
from clwl_spark.routing.paths.verdicts import assess
from clwl_spark.routing.plans.class_counts import merged_by_class
from clwl_spark.rows import Row
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.tables import columns as c
from clwl_spark.tools.diagnose.estate import diagnose_snapshot
from clwl_spark.tools.explain import command as explain
from clwl_spark.tools.explain.command import ExplainOptions
from clwl_spark.tools.explain.explain import Explanation, explain_with_paths
from clwl_spark.tools.explain.explain import explain as explain_uncached
from clwl_spark.tools.explorer.change_effect import change_effect
from clwl_spark.tools.explorer.queries import RoutedFlows
from clwl_spark.tools.explorer.routed import Subject, draw_subject
from clwl_spark.tools.report.diagrams import MAX_NODES, ending_state, path_diagram
from clwl_spark.tools.report.estate import Document
from clwl_spark.tools.report.flow_map import (
    FlowMap,
    Selection,
    all_flows,
    flows_of_cause,
    sample_puts,
)
from clwl_spark.tools.report.history import MAX_ROUTED_NODES
from clwl_spark.tools.report.lake_paths import eventual_flow_hops, flows_through, snapshot_paths
from clwl_spark.tools.report.traffic import period_history
from clwl_spark.tools.shared.put_counts import recorded_puts
from clwl_spark.tools.trace import command as trace
from clwl_spark.tools.trace.command import TraceOptions
from clwl_spark.tools.trace.trace import Trace
from clwl_spark.tools.what_if.simulate import Proposal, apply_proposal, lake_version

_Answer = TypeVar("_Answer", Explanation, Trace)
_MAX_LISTED: Final = 2_000
_MAX_UNFOLDED: Final = 150
_OUTAGES: Final = {c.CHANNEL: OutageKind.CHANNEL, c.QMGR: OutageKind.QMGR}
_OUTAGE_EFFECTS: Final = ("stops", "unread", "failing", "unknown", "rerouted", "not_put", None)
"""What an outage does to a flow, worst first.

`unread` flows lose their only reader, and `failing` ones fail already. `not_put` flows start on the
queue manager that is down.
"""


def _put_json(put: Put) -> Row:
    return put.to_json() | {"via": put.via, "bind": put.bind, "length": put.length}


@dataclass(frozen=True, slots=True)
class PutPath:
    """The path of one put.

    Attributes:
        paths: the engine that followed it.
        flow: its flow, after any changes.
        before: its flow before them; None without changes.
        replies: as `Paths.replies` returns them.
        reply_queues: the queue and queue manager names of recorded replies to the sender.
        failing_variants: recorded puts to the same name that fail in a further way, because of
            their length or options.
    """

    paths: Paths
    flow: Flow
    before: Flow | None
    replies: Sequence[tuple[Flow, float]]
    reply_queues: Sequence[tuple[str, str]]
    failing_variants: Sequence[Flow]

    def to_json(self) -> Row:
        paths = self.paths
        flow = self.flow
        return {
            **assess(flow, self.replies).to_json(),
            **flow.to_json(),
            "before": self.before and self.before.to_json()["dispositions"],
            "request": path_diagram(paths, [(flow, 1.0)]),
            "reply": path_diagram(paths, self.replies) if self.replies else None,
            "reply_queues": [
                {"reply_to": queue, "reply_to_qmgr": qmgr} for queue, qmgr in self.reply_queues
            ],
            "failing_variants": [
                _put_json(variant.put) | assess(variant).to_json()
                for variant in self.failing_variants
            ],
        }


def put_path(context: Context, options: TraceOptions, changes: Sequence[str] = ()) -> PutPath:
    """Follow a put and its replies for the web page's path diagram, after any what-if changes."""
    put = options.put()
    unchanged_paths = snapshot_paths(context, options.snapshot)
    paths = snapshot_paths(context, options.snapshot, changes) if changes else unchanged_paths
    check_qmgr(put.qmgr, paths.network.defined, paths.network.snapshot_id)
    # These recorded puts differ from this one only in their bind option or length.
    variants = [
        other
        for other in recorded_puts(context)
        if other.qmgr == put.qmgr and replace(put, bind=other.bind, length=other.length) == other
    ]
    flows = paths.flows([put, *variants])
    before = None
    blocked: Mapping[Link, Ending] = {}
    if changes:
        # As in the effect on all traffic, which the same page shows, the put waits at a channel
        # that a recorded one blocks.
        effect, traffic = _effect_and_traffic(context, options.snapshot, changes)
        recorded = effect.comparison(traffic).changes
        blocked_before = blocked_links(change.before for change in recorded)
        [before] = behind_blocks(unchanged_paths, [unchanged_paths.flow(put)], blocked_before)
        blocked = blocked_links(change.after for change in recorded)
        flows = {held.put: held for held in behind_blocks(paths, [*flows.values()], blocked)}
    flow = flows[put]
    reply_queues = _reply_queues(context, unchanged_paths, put.qmgr, flow)
    # The same put can fail with another length or bind option. Keep the variants that have a
    # problem which this put does not have.
    failing = [
        variant for variant in flows.values() if variant.problems.keys() - flow.problems.keys()
    ]
    replies: Sequence[tuple[Flow, float]] = []
    if options.reply_to:
        replies = paths.replies(flow, options.reply_to, options.reply_to_qmgr)
        held_replies = behind_blocks(paths, [reply for reply, _ in replies], blocked)
        replies = [(held, share) for held, (_, share) in zip(held_replies, replies, strict=True)]
    return PutPath(paths, flow, before, replies, reply_queues, failing_variants=failing)


def _effect_and_traffic(
    context: Context, snapshot: str | None, changes: Sequence[str]
) -> tuple[Effect, Mapping[Put, float]]:
    """Apply changes to a snapshot, and count the messages of each recorded put."""
    paths = snapshot_paths(context, snapshot)
    _, effect = apply_proposal(context, Proposal(changes, snapshot=snapshot))
    # To follow fewer puts, merge those that are routed alike, such as the puts to dynamic queues.
    # Names that the changed snapshot treats differently stay apart.
    named = recorded_puts(context, by_persistence=True)
    by_class = merged_by_class(named, paths, effect.changed.snapshot)
    return effect, paths.merged_by_persistence(by_class, effect.changed)


def _reply_queues(context: Context, paths: Paths, sender: str, flow: Flow) -> list[tuple[str, str]]:
    """Guess the reply queues of a request, as (queue, queue manager), for the page to suggest.

    They are the targets of the recorded puts that go from the request's destinations back to its
    `sender`. `flow` is the request's path.
    """
    hosts = {
        ending.qmgr for ending in flow.eventual if ending.has_arrived and not flow.is_publication
    }
    # A reply names its queue manager, so only such puts are candidates.
    addressed = (
        put for put in recorded_puts(context, paths) if put.qmgr in hosts and put.object_qmgr
    )
    targets = set()
    for reply, reply_flow in paths.flows(addressed).items():
        ends = {ending.qmgr for ending in reply_flow.eventual}
        if sender == reply.object_qmgr or sender in ends:
            targets.add((reply.object_name, reply.object_qmgr))
    return sorted(targets)


@dataclass(frozen=True, slots=True)
class BeforeAndAfter(Generic[_Answer]):
    """The explanation or trace of one put, before and after a change."""

    before: _Answer
    after: _Answer

    def to_json(self) -> dict[str, Any]:
        return {"before": self.before.to_json(), "after": self.after.to_json()}


def explain_change(
    context: Context, proposal: Proposal, put: ExplainOptions
) -> BeforeAndAfter[Explanation]:
    sides, effect = apply_proposal(context, proposal)
    original = sides.original
    changed = sides.changed
    before = explain.run(context, replace(put, snapshot=original.snapshot_id, at=None))
    request = replace(before.request, snapshot_id=changed.snapshot_id)
    # An exit may answer differently each time, so the comparison's cached plans are not used.
    if request.exit_function is not None:
        return BeforeAndAfter(before, explain_uncached(changed, request))
    return BeforeAndAfter(
        before, explain_with_paths(effect.after, lake_version(context).catalog, request)
    )


def trace_change(context: Context, proposal: Proposal, put: TraceOptions) -> BeforeAndAfter[Trace]:
    sides, _ = apply_proposal(context, proposal)
    before, after = (
        trace.run(Context(side, context.settings), replace(put, snapshot=side.snapshot_id, at=None))
        for side in (sides.original, sides.changed)
    )
    return BeforeAndAfter(before, after)


@dataclass(frozen=True, slots=True)
class Dependents:
    """The flows through one object.

    Attributes:
        flows: those that an outage stops come first, then the busiest.
        includes_possible: puts without recorded messages were followed too.
        not_followed: the possible puts that were left out, because there are too many.
    """

    flows: Sequence[Row]
    includes_possible: bool
    not_followed: int

    def to_json(self) -> Row:
        return {
            "flows": self.flows[:_MAX_LISTED],
            "flow_count": len(self.flows),
            "sender_count": len({row[c.QMGR] for row in self.flows}),
            "recorded_count": sum(row["messages"] > 0 for row in self.flows),
            "outage": Counter(row["outage"] for row in self.flows if row["outage"]),
            "includes_possible": self.includes_possible,
            "not_followed": self.not_followed,
        }


def find_dependents(
    context: Context, kind: str, name: str, snapshot: str | None = None, *, possible: bool = False
) -> Dependents:
    """List the puts that use an MQ object, and what a channel or qmgr outage does to each.

    Args:
        kind: `queue`, `channel` or `qmgr`.
        name: the object's name, on any queue manager.
        snapshot: by default, the latest valid one.
        possible: follow every put that the definitions allow, and not only the recorded ones.
            This is also done if no recorded put uses the object.
    """
    paths = snapshot_paths(context, snapshot)
    recorded = recorded_puts(context, paths)
    flows, possible, not_followed = flows_through(paths, recorded, kind, name, possible=possible)
    # The outage of a queue is not simulated.
    effects = (
        _outage_effects(paths, flows, Outage(_OUTAGES[kind], name)) if kind in _OUTAGES else {}
    )
    rows: list[Row] = [
        _flow_row(paths, flow) | {"messages": recorded.get(put, 0), "outage": effects.get(put)}
        for put, flow in flows.items()
    ]
    rows.sort(
        key=lambda row: (
            _OUTAGE_EFFECTS.index(row["outage"]),
            -row["messages"],
            row["state"] != "harm",
            row[c.QMGR],
        )
    )
    return Dependents(rows, possible, not_followed)


def _outage_effects(paths: Paths, flows: Mapping[Put, Flow], outage: Outage) -> dict[Put, str]:
    # The outage of an object that the snapshot does not have cannot be simulated.
    known_outages = list_components(paths.network).outages([outage.part])
    if all(known.name != outage.name for known in known_outages):
        return dict.fromkeys(flows, "unknown")
    # The puts on a queue manager that is down keep this effect. All others are followed again.
    effects = dict.fromkeys(flows, "not_put")
    puts = [put for put in flows if (OutageKind.QMGR, put.qmgr) != (outage.part, outage.name)]
    outages = (outage,)
    during = paths_during(paths, {outages: puts})[outages]
    for put, after in during.flows(puts).items():
        effects[put] = _worst_effect(FlowChange(flows[put], after))
    return effects


def _worst_effect(change: FlowChange) -> str:
    """Return the worst effect of an outage on one put; "rerouted" if nothing worse applies."""
    # The effects are in order, worst first. "stops" needs some messages to have arrived before the
    # outage. Otherwise the put is "failing" already.
    applies = {
        "stops": change.new_harm and change.before.share(*ARRIVED),
        "unread": change.newly_unread,
        "failing": change.new_harm or change.old_problems,
        "unknown": change.unknowns,
    }
    return next((effect for effect, is_met in applies.items() if is_met), "rerouted")


def _flow_row(paths: Paths, flow: Flow) -> Row:
    """Return a JSON row for a put: the queue managers that relay it, and its worst result.

    `share` is the fraction of its messages, or of its copies, that have this result.
    """
    endings = [ending for ending, _ in rank_endings({**flow.endings, **flow.problems})]
    # Take the highest-ranked ending that is not ok, or else the first.
    worst = min(endings, key=lambda ending: ending_state(ending) == "ok")
    # The relays are the queue managers after the first hop that send the messages over a channel.
    later = eventual_flow_hops(paths, flow)[1:]
    relays = {flow_hop.hop.place.qmgr for flow_hop in later if flow_hop.crossings}
    # The worst result can be a mere doubt about the path, which has no share among the endings. It
    # is then shown as 1. `assumed` means that a channel's status is missing, so that even a
    # delivery is unconfirmed.
    return _put_json(flow.put) | {
        "through": sorted(relays),
        "disposition": worst.disposition.value,
        "share": round(flow.share(worst.disposition) / sum(flow.endings.values()), 6) or 1.0,
        "state": "unknown" if flow.assumed and ending_state(worst) == "ok" else ending_state(worst),
    }


def draw_routed(context: Context, query: RoutedFlows) -> FlowMap:
    max_nodes = _MAX_UNFOLDED if query.unfold else MAX_ROUTED_NODES
    if not query.kind:
        history = period_history(context)
        return history.flow_map(query.cause, estimate=query.estimate, max_nodes=max_nodes)
    if query.cause or query.estimate:
        raise UsageError("kind cannot be combined with cause or estimate; /api/flows estimates")
    subject = Subject(query.kind, query.name, query.qmgr, query.object_qmgr)
    return draw_subject(context, subject, max_nodes)


@dataclass(frozen=True)
class Applicability(Document):
    """Whether changes alter a snapshot. If not, there is nothing to estimate under it."""

    has_effect: bool


def check_changes(context: Context, proposal: Proposal) -> Applicability:
    """Return whether some changes would alter a snapshot.

    Changes that the snapshot already has are not an error here. Any other failure to apply them is
    raised.
    """
    try:
        apply_proposal(context, proposal)
    except NothingHitError as error:
        # The same error is raised for an object that does not exist, and only its text differs.
        if not str(error).startswith(NO_EFFECT):
            raise
        return Applicability(has_effect=False)
    return Applicability(has_effect=True)


def draw_flows(
    context: Context,
    kind: str = "",
    name: str = "",
    snapshot: str | None = None,
    change: Sequence[str] = (),
    *,
    unfold: bool = False,
) -> FlowMap:
    """Build the diagram of senders, queues and hosts, for all puts or those of an object or fault.

    Args:
        kind: `queue`, `topic`, `channel`, `qmgr`, `cluster`, `reason` or `cause`; blank for all.
        name: the object's name, the reason code, or the cause's number in `clwl diagnose`.
        snapshot: by default, the latest valid one.
        change: draw the flows after these changes; without a `kind`, only those that differ.
        unfold: name more nodes, rather than combining them by cluster.
    """
    max_nodes = _MAX_UNFOLDED if unfold else MAX_NODES
    snapshot_id = context.snapshot(snapshot)
    queue = name if kind == c.QUEUE else ""
    if change:
        paths = snapshot_paths(context, snapshot_id)
        selection, changes = _changed_flows(context, paths, change, kind, name)
        before = [(compared.before, compared.messages) for compared in changes]
        after = [(compared.after, compared.messages) for compared in changes]
        drawn = FlowMap.of(paths, replace(selection, flows=after), before, queue, max_nodes)
        return FlowMap(drawn.document | {"effect": change_effect(changes)})

    def draw() -> FlowMap:
        paths = snapshot_paths(context, snapshot_id)
        # Puts that differ only in persistence are merged, unless that affects how they end.
        traffic = paths.merged_by_persistence(recorded_puts(context, paths, by_persistence=True))
        selection = _select_flows(context, paths, traffic, kind, name)
        return FlowMap.of(paths, selection, (), queue, max_nodes)

    # Only the map of all flows is cached.
    key = ("flows", snapshot_id, unfold, context.settings.exit, context.settings.algorithm)
    return draw() if kind else context.cached(key, TRAFFIC_TABLES, draw)


def _changed_flows(
    context: Context, paths: Paths, change: Sequence[str], kind: str, name: str
) -> tuple[Selection, Sequence[FlowChange]]:
    """Compare the flows of an object or a cause, or else all that a what-if change alters."""
    effect, traffic = _effect_and_traffic(context, paths.network.snapshot_id, change)
    if kind:
        selection = _select_flows(context, paths, traffic, kind, name)
        weights = {flow.put: messages for flow, messages in selection.flows}
        return selection, _compare(effect, weights, traffic)

    # Without traffic, a sample of the possible puts that the change can affect is compared.
    puts, left_out = (traffic, 0) if traffic else sample_puts(effect.possible_puts())
    altered = [compared for compared in _compare(effect, puts, traffic) if compared.is_changed]
    # The caller fills in the selection's flows.
    return Selection((), is_recorded=bool(traffic), not_followed=left_out), altered


def _compare(
    effect: Effect, weights: Mapping[Put, float], traffic: Mapping[Put, float]
) -> Sequence[FlowChange]:
    """Compare the flows of some puts. Any of the recorded `traffic` can block their channels."""
    recorded = effect.comparison(traffic)
    compared = recorded if weights is traffic else effect.comparison(weights)
    return with_blocked_channels(effect, compared, recorded).changes


def _select_flows(
    context: Context, paths: Paths, traffic: Mapping[Put, float], kind: str, name: str
) -> Selection:
    """Return the traced puts for a diagram: all, or those of one object, fault or reason code.

    `kind` and `name` are as in `draw_flows`. `traffic` has the messages of each recorded put.
    """
    if not kind:
        return all_flows(paths, traffic)
    if kind == "cause":
        snapshot_id = paths.network.snapshot_id
        for number, cause in enumerate(diagnose_snapshot(context, snapshot_id).causes, 1):
            if str(number) == name:
                return flows_of_cause(paths, traffic, cause)
        raise UsageError(f"snapshot {snapshot_id} has no cause number {name}")
    if kind == c.TOPIC:
        return _flows_of_topic(paths, traffic, name)
    if kind in (c.QUEUE, c.CHANNEL, c.QMGR):
        flows, _, left_out = flows_through(paths, traffic, kind, name)
        return Selection.of(flows, traffic, left_out)

    def is_wanted(flow: Flow) -> bool:
        """Return whether a flow meets the reason code, or starts or ends in the cluster."""
        if kind == c.REASON:
            return any(str(ending.reason) == name for ending in flow.problems)
        qmgrs = {flow.put.qmgr, *(ending.qmgr for ending in flow.endings)}
        return any(name in paths.network.snapshot.clusters(qmgr) for qmgr in qmgrs)

    every = all_flows(paths, traffic)
    return replace(every, flows=[(flow, weight) for flow, weight in every.flows if is_wanted(flow)])


def _flows_of_topic(paths: Paths, traffic: Mapping[Put, float], name: str) -> Selection:
    topic = (ObjectType.TOPIC.value, name)
    recorded = [put for put in traffic if (put.object_type, put.object_name) == topic]

    def senders_of_topic(
        object_type: str, object_name: str, _object_qmgr: str, senders: Iterable[str]
    ) -> Iterable[str]:
        """Keep this topic's senders, and none for other names, so that only its puts are listed."""
        return senders if (object_type, object_name) == topic else ()

    possible = entry_points(paths.network, select=senders_of_topic)
    return Selection.of(paths.flows(recorded or possible), traffic)
