"""List the outages of a cluster, and follow puts during each.

- A stopped cluster channel: the CLUSSDR of that name is STOPPED on every queue manager, or on one.
- A stopped sender or server channel: it no longer serves its transmission queue.
- A queue manager that is down: every channel to it is RETRYING, and nothing is put on it.
- A cluster that is down: all its channels are STOPPED.

An outage only makes channel statuses worse. So a case shares every hop that it does not affect
with the normal paths, and one pass of the rules per hop adjusts the other hops for all cases. A
case also affects the hops of every member that it leaves without a full repository.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cached_property
from itertools import chain
from operator import attrgetter
from typing import Final

from clwl_spark.errors import InputError
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.routing.paths.changes.operations import SENDING, channel_ends
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import MAX_HOPS, Put, StatusOverride
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.routing.paths.put_plans import PutPlan, Statuses, replan_with_statuses
from clwl_spark.routing.paths.repositories import is_isolated, isolated_by_outage
from clwl_spark.rows import Row, group_by, pick, without_empty
from clwl_spark.tables import columns as c

_STOPPED: Final = "STOPPED"
_RETRYING: Final = "RETRYING"


class OutageKind(StrEnum):
    CHANNEL = "channel"
    QMGR = "queue manager"
    CLUSTER = "cluster"


class UnknownOutageError(InputError):
    """An outage names something that the snapshot does not have."""


@dataclass(frozen=True, slots=True, order=True)
class Outage:
    """The failure of one channel, queue manager or cluster.

    For a channel, `to` is the queue manager that it leads to and `on` its sender; '' = any.
    """

    part: OutageKind
    name: str
    to: str = ""
    on: str = ""

    def __str__(self) -> str:
        to = f" to {self.to}" if self.to else ""
        on = f" on {self.on}" if self.on else ""
        verb = "stopped" if self.part is OutageKind.CHANNEL else "down"
        return f"{self.part} {self.name}{to}{on} {verb}"


OutageCase = tuple[Outage, ...]
"""Outages that happen at the same time."""


@dataclass(frozen=True)
class Components:
    """The channels, queue managers and clusters of a snapshot that can fail.

    Attributes:
        rows: (queue manager, channel, cluster) of the CLUSRCVRs, in any view.
        defined: queue managers whose own definitions are known, even those without a CLUSRCVR.
        senders: the outage of each sender and server channel.
    """

    rows: frozenset[tuple[str, str, str]]
    defined: frozenset[str] = frozenset()
    senders: frozenset[Outage] = frozenset()

    def outages(self, parts: Iterable[OutageKind] = tuple(OutageKind)) -> list[Outage]:
        """List every possible outage of one channel, queue manager or cluster, of given kinds."""
        outages = {*self.senders, *(Outage(OutageKind.QMGR, qmgr) for qmgr in self.defined)}
        for qmgr, channel, cluster in self.rows:
            outages.add(Outage(OutageKind.CHANNEL, channel, to=qmgr))
            outages.add(Outage(OutageKind.QMGR, qmgr))
            outages.add(Outage(OutageKind.CLUSTER, cluster))
        kinds = set(parts)
        return sorted(outage for outage in outages if outage.part in kinds and outage.name)

    def hits(self, case: Sequence[Outage]) -> list[StatusOverride]:
        """Return the worst status that simultaneous outages give each cluster channel.

        Raises:
            UnknownOutageError: an outage names something that the snapshot does not have.
        """
        worst: dict[tuple[str, str, str], StatusOverride] = {}
        for outage in case:
            for override in self._overrides_for(outage):
                key = (override.on, override.dest_qmgr, override.channel)
                if key not in worst or worst[key].tier < override.tier:
                    worst[key] = override
        return [worst[key] for key in sorted(worst)]

    def stopped_senders(self, case: Sequence[Outage]) -> frozenset[tuple[str, str]]:
        """Return (queue manager, channel) of the SDR and SVR channels that outages stop."""
        return frozenset(
            (sender.on, sender.name)
            for outage in case
            for sender in self.senders
            if outage.part == sender.part
            and outage.name == sender.name
            and outage.to in ("", sender.to)
            # The channel can be stopped at either end.
            and outage.on in ("", sender.on, sender.to)
        )

    @cached_property
    def _receivers(self) -> dict[tuple[OutageKind, str], list[tuple[str, str]]]:
        receivers = defaultdict(list)
        for qmgr, channel, cluster in self.rows:
            receivers[OutageKind.CHANNEL, channel].append((qmgr, channel))
            receivers[OutageKind.QMGR, qmgr].append((qmgr, channel))
            receivers[OutageKind.CLUSTER, cluster].append((qmgr, channel))
        return receivers

    def _overrides_for(self, outage: Outage) -> list[StatusOverride]:
        status = _RETRYING if outage.part is OutageKind.QMGR else _STOPPED
        overrides = [
            StatusOverride(outage.on, qmgr, channel, status)
            for qmgr, channel in self._receivers.get((outage.part, outage.name), ())
            if outage.to in ("", qmgr) and outage.on != qmgr
        ]
        is_known_qmgr = outage.part is OutageKind.QMGR and outage.name in self.defined
        if overrides or is_known_qmgr or self.stopped_senders([outage]):
            return overrides
        names = sorted({valid.name for valid in self.outages([outage.part])})
        shown = [name for name in names if name.upper() == outage.name.upper()] or names[:8]
        ellipsis = ", ..." if len(names) > len(shown) else ""
        raise UnknownOutageError(
            f"cannot simulate the outage {outage}: the snapshot has no such {outage.part} "
            f"(names are case-sensitive). Available: {', '.join(shown) or 'none'}{ellipsis}"
        )


def down_qmgrs(case: Sequence[Outage]) -> frozenset[str]:
    return frozenset(outage.name for outage in case if outage.part is OutageKind.QMGR)


@cached_per_network
def list_components(network: Network) -> Components:
    """Return the channels, queue managers and clusters whose outage can be simulated."""
    receivers = network.snapshot.distinct("cluster_channels", (c.QMGR, c.CHANNEL, c.CLUSTER))
    rows = frozenset((qmgr, channel, cluster or "") for qmgr, channel, cluster in receivers)
    senders = set()
    for (qmgr, channel), end in channel_ends(network.snapshot).items():
        if end.chltype in SENDING and end.xmitq:
            dest = network.other_end(qmgr, end.xmitq, meant_for="") or ""
            senders.add(Outage(OutageKind.CHANNEL, channel, to=dest, on=qmgr))
    return Components(rows, network.defined, frozenset(senders))


_NETPRTY: Final = 12
"""The number of the workload rule that applies NETPRTY."""
_PAIRS_AT_ONCE: Final = 20_000
"""Pairs of case and put whose flows are in memory together."""


class _CasePaths:
    """The paths during one case of outages.

    Attributes:
        overrides: the statuses that the outages give cluster channels.
        down: the queue managers that are down.
        stopped: (queue manager, channel) of the sender channels that are stopped.
        isolated: the members that reach no full repository.
    """

    def __init__(self, base: Paths, case: OutageCase) -> None:
        components = list_components(base.network)
        worst_last = sorted(components.hits(case), key=attrgetter("tier"))
        self.overrides = group_by(worst_last, attrgetter("dest_qmgr", "channel"))
        self.down = down_qmgrs(case)
        self.stopped = components.stopped_senders(case)
        network = replace(base.network, failed=self.down, stopped=self.stopped, hits=self.overrides)
        self.isolated = isolated_by_outage(network)
        self._base = base
        self.paths = Paths(
            network, base.rule_set, self._plan_requests, subscribers=base.subscribers
        )

    @property
    def affected_names(self) -> set[str]:
        channels = {channel for _, channel in (*self.overrides, *self.stopped)}
        return channels | self.down | self.isolated

    def worsened_statuses(self, qmgr: str, candidates: Iterable[Row]) -> Statuses:
        statuses = {}
        for candidate in candidates:
            receiver = (candidate[c.DEST_QMGR], candidate[c.CHANNEL])
            for override in self.overrides.get(receiver, ()):
                applies = override.on in ("", qmgr) and not candidate[c.IS_LOCAL]
                if applies and override.tier > candidate[c.STATUS_TIER]:
                    statuses[receiver] = override.status
        return statuses

    def interrupts(self, flow_hop: FlowHop) -> bool:
        """Return whether a hop loses a channel, a queue manager or its full repositories."""
        if flow_hop.hop.place.qmgr in self.isolated:
            return True
        return any(
            link.qmgr in self.down
            or link.dest in self.down
            or (link.qmgr, link.channel) in self.stopped
            for link in flow_hop.links
        )

    def is_absorbed(self, flow_hop: FlowHop) -> bool:
        """Return whether the outages only move a put's messages to routes that it already uses."""
        hop = flow_hop.hop
        qmgr = hop.place.qmgr
        if not hop.candidates or qmgr in self.isolated:
            return not self.interrupts(flow_hop)
        worsened = self.worsened_statuses(qmgr, hop.candidates)
        if not worsened:
            return True
        # A running channel may be the only sign that the name is cached.
        if hop.plan["choices"] != 1 or is_isolated(self._base.network, qmgr):
            return False
        # An unaffected route keeps the best status and priority. Only CLWLMRUC, and NETPRTY,
        # which compares the channels of one queue manager, can then admit a new route.
        is_limited_by_clwlmruc = len(hop.branches) != len(hop.routes)
        is_limited_by_netprty = any(row[c.ELIMINATED_BY] == _NETPRTY for row in hop.candidates)
        if is_limited_by_clwlmruc or is_limited_by_netprty:
            return False
        return any((route[c.DEST_QMGR], route[c.CHANNEL]) not in worsened for route in hop.routes)

    def explore(self, puts: Collection[Put], usual_flow_hops: Mapping[Put, FlowHop]) -> set[Put]:
        """Cache the hops of some planned puts, and return the puts that follow and have none."""
        flow_hops = self.paths.flow_hops
        for put in puts:
            usual = usual_flow_hops[put]
            if not (
                self.worsened_statuses(put.qmgr, usual.hop.candidates) or self.interrupts(usual)
            ):
                flow_hops[put] = usual
        explored = self.paths.flow_hops_at(puts).values()
        return {put for flow_hop in explored for put in flow_hop.next_puts}.difference(flow_hops)

    def _plan_requests(self, requests: Collection[Request]) -> dict[Request, PutPlan]:
        _plan_for_cases(self._base, [(self, request) for request in requests])
        return pick(self.paths.plans, requests)


def _plan_for_cases(base: Paths, requests: Collection[tuple[_CasePaths, Request]]) -> None:
    """Work out and cache the routes of each request during its case of outages, in one pass."""
    usual_plans = base.plans_of({request for _, request in requests})
    variants = {}
    for case, request in requests:
        if request in case.paths.plans:
            continue
        # The usual plan holds, unless an outage worsens the status of a candidate.
        plan = usual_plans[request]
        case.paths.plans[request] = plan
        if statuses := case.worsened_statuses(request.qmgr, plan.candidates):
            variants[case, request] = (plan, statuses)
    replanned = replan_with_statuses(list(variants.values()), base.network.snapshot, base.rule_set)
    for (case, request), plan in zip(variants, replanned, strict=True):
        case.paths.plans[request] = plan


def paths_during(base: Paths, puts: Mapping[OutageCase, Iterable[Put]]) -> dict[OutageCase, Paths]:
    """Return the paths during each set of simultaneous outages.

    The routes of the given puts are worked out in advance. Tracing other puts is slow.

    Raises:
        UnknownOutageError: an outage names something that the snapshot does not have.
    """
    snapshot_id = base.network.snapshot_id
    cases = {outages: _CasePaths(base, outages) for outages in puts}
    # All cases advance one hop at a time, so that each hop takes one planning pass.
    pending = {cases[outages]: set(first_puts) for outages, first_puts in puts.items()}
    for _ in range(MAX_HOPS):
        usual_flow_hops = base.flow_hops_at(set().union(*pending.values()))
        requests = [(case, put.request(snapshot_id)) for case in pending for put in pending[case]]
        _plan_for_cases(base, requests)
        following = {case: case.explore(pending[case], usual_flow_hops) for case in pending}
        pending = without_empty(following)
        if not pending:
            break
    return {outages: case.paths for outages, case in cases.items()}


def flow_hops_during(
    base: Paths, flow_hops: Mapping[Put, FlowHop], cases: Sequence[OutageCase]
) -> Iterator[tuple[OutageCase, dict[Put, FlowHop]]]:
    """Yield each case in order, with the `flow_hops` that it alters, and any new later ones.

    The hops on a queue manager that is down are left as they are, because no message gets there.
    """
    puts_by_name: dict[str, set[Put]] = defaultdict(set)
    for put, flow_hop in flow_hops.items():
        for name in _names_at(flow_hop):
            puts_by_name[name].add(put)

    altered: dict[OutageCase, dict[Put, FlowHop]] = {}
    to_plan: dict[OutageCase, list[Put]] = {}
    for number, case in enumerate(cases, 1):
        during = _CasePaths(base, case)
        altered[case] = {}
        to_plan[case] = []
        for put in set().union(*(puts_by_name[name] for name in during.affected_names)):
            flow_hop = flow_hops[put]
            if put.qmgr in during.down:
                continue
            if base.rule_set.exit_function or not during.is_absorbed(flow_hop):
                to_plan[case].append(put)
            elif worsened := during.worsened_statuses(put.qmgr, flow_hop.hop.candidates):
                altered[case][put] = _without_routes(flow_hop, worsened)

        pairs = sum(len(altered[case]) + len(to_plan[case]) for case in altered)
        if pairs < _PAIRS_AT_ONCE and number < len(cases):
            continue
        planned = paths_during(base, without_empty(to_plan))
        for done, changes in altered.items():
            found = planned[done].flow_hops if done in planned else {}
            yield (
                done,
                {put: new for put, new in found.items() if new is not flow_hops.get(put)} | changes,
            )
        altered = {}
        to_plan = {}


def _without_routes(flow_hop: FlowHop, lost: Collection[tuple[str, str]]) -> FlowHop:
    """Divide the messages of some (queue manager, channel) among a hop's other routes.

    This needs no planning, and is right if the hop absorbs the loss.
    """
    kept = [
        branch
        for branch in flow_hop.hop.branches
        if not branch.route or (branch.route[c.DEST_QMGR], branch.route[c.CHANNEL]) not in lost
    ]
    total = sum(branch.share for branch in kept)
    branches = {id(branch): branch._replace(share=branch.share / total) for branch in kept}
    transfers = []
    for transfer in flow_hop.transfers:
        if transfer.branch is None:
            transfers.append(transfer)
        elif branch := branches.get(id(transfer.branch)):
            transfers.append(transfer._replace(share=transfer.share / total, branch=branch))
    return FlowHop(
        replace(flow_hop.hop, branches=list(branches.values())), transfers, flow_hop.doubts
    )


def flow_changes_during(
    base: Paths,
    flows: Mapping[Put, Flow],
    cases: Sequence[OutageCase],
    watched: Collection[Put] = (),
) -> Iterator[tuple[OutageCase, list[FlowChange]]]:
    """Yield each set of outages that may harm some puts, with their paths before and during it.

    The puts of a queue manager that is down are left out. The `watched` puts are included even if
    an outage only moves their messages to routes that they already use.
    """
    stream_puts = {
        put: [copy for copy, _ in base.streams(flow)]
        for put, flow in flows.items()
        if flow.streamed
    }
    puts_by_component = _puts_by_component(base, flows, stream_puts)
    # These cannot be harmed by moving messages between their existing routes. An exit can react to
    # any status, and losing one route can close a loop.
    simple_puts = set()
    if not base.rule_set.exit_function:
        simple_puts = {
            put
            for put, flow in flows.items()
            if not flow.problems and not flow.streamed and _leads_forward(flow)
        }.difference(watched)

    def puts_at_risk(case: OutageCase) -> list[Put]:
        during = _CasePaths(base, case)
        users = set().union(*(puts_by_component[name] for name in during.affected_names))
        return sorted(
            put
            for put in users
            if put.qmgr not in during.down
            and not (put in simple_puts and all(map(during.is_absorbed, flows[put].flow_hops)))
        )

    for batch in _in_batches((case, puts_at_risk(case)) for case in cases):
        with_copies = {
            case: chain(puts, *(stream_puts.get(put, ()) for put in puts))
            for case, puts in batch.items()
        }
        for case, paths in paths_during(base, with_copies).items():
            yield (
                case,
                [FlowChange(flows[put], flow) for put, flow in paths.flows(batch[case]).items()],
            )


def _puts_by_component(
    base: Paths, flows: Mapping[Put, Flow], stream_puts: Mapping[Put, list[Put]]
) -> dict[str, set[Put]]:
    copy_flows = base.flows(chain.from_iterable(stream_puts.values()))
    puts: dict[str, set[Put]] = defaultdict(set)
    for put, flow in flows.items():
        of_copies = (copy_flows[copy].flow_hops for copy in stream_puts.get(put, ()))
        for flow_hop in chain(flow.flow_hops, *of_copies):
            for name in _names_at(flow_hop):
                puts[name].add(put)
    return puts


def _in_batches(
    cases: Iterable[tuple[OutageCase, list[Put]]],
) -> Iterator[dict[OutageCase, list[Put]]]:
    batch: dict[OutageCase, list[Put]] = {}
    for case, puts in cases:
        if puts:
            batch[case] = puts
        if sum(map(len, batch.values())) >= _PAIRS_AT_ONCE:
            yield batch
            batch = {}
    if batch:
        yield batch


def _leads_forward(flow: Flow) -> bool:
    """Return whether each hop of a put leads only to later hops, which rules out a loop."""
    positions = {flow_hop.hop.place: position for position, flow_hop in enumerate(flow.flow_hops)}
    return all(
        positions.get(next_put, 0) > position
        for position, flow_hop in enumerate(flow.flow_hops)
        for next_put in flow_hop.next_puts
    )


def _names_at(flow_hop: FlowHop) -> Iterator[str]:
    for candidate in flow_hop.hop.candidates:
        yield candidate[c.CHANNEL]
    for link in flow_hop.links:
        yield from (link.qmgr, link.channel, link.dest)


def single_points_of_failure(paths: Paths, puts: Iterable[Put]) -> dict[Put, list[Outage]]:
    """Return, for each put, the channels and remote queue managers whose outage stops messages."""
    flows = paths.flows(puts)
    outages = list_components(paths.network).outages([OutageKind.CHANNEL, OutageKind.QMGR])
    single_outages = [(outage,) for outage in outages]
    harmful: dict[Put, list[Outage]] = {put: [] for put in flows}
    for case, changes in flow_changes_during(paths, flows, single_outages):
        for change in changes:
            if change.new_harm:
                harmful[change.put] += case
    return harmful
