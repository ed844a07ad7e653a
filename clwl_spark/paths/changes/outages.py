"""List the outages of a cluster, and follow puts during each.

- A stopped cluster channel: the CLUSSDR of that name is STOPPED on every queue manager, or on one.
- A stopped sender or server channel: it no longer serves its transmission queue.
- A queue manager that is down: every channel to it is RETRYING, and nothing is put on it.
- A cluster that is down: all its channels are STOPPED.

An outage only makes channel statuses worse. So a case shares every step that it does not affect
with the normal paths, and one pass of the rules per hop patches the other steps for all cases. A
case also affects the steps of every member that it leaves without a full repository.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cached_property
from typing import Final

from clwl_spark.errors import InputError
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.paths.changes.mqsc import SENDING, channel_ends
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import Flow, Step
from clwl_spark.paths.model import MAX_HOPS, Put, StatusOverride
from clwl_spark.paths.network import Network, cached_per_network
from clwl_spark.paths.opens import is_isolated, isolated_by_outage
from clwl_spark.paths.put_plans import PutPlan, Statuses, replan_with_statuses
from clwl_spark.rows import Row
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
        to, on = f" to {self.to}" if self.to else "", f" on {self.on}" if self.on else ""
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
        outages = set[Outage]()
        others = {*self.senders, *(Outage(OutageKind.QMGR, x) for x in self.defined)}
        for part in parts:
            outages |= {x for x in others if x.part is part}
            for qmgr, channel, cluster in self.rows:
                if part is OutageKind.CHANNEL:
                    outages.add(Outage(part, channel, to=qmgr))
                elif part is OutageKind.QMGR:
                    outages.add(Outage(part, qmgr))
                elif cluster:
                    outages.add(Outage(part, cluster))
        return sorted(outages)

    def hits(self, case: Sequence[Outage]) -> list[StatusOverride]:
        """Return the worst status that simultaneous outages give each cluster channel.

        Raises:
            UnknownOutageError: an outage names something that the snapshot does not have.
        """
        worst: dict[tuple[str, str, str], StatusOverride] = {}
        for outage in case:
            for hit in self._overrides_for(outage):
                key = (hit.on, hit.dest_qmgr, hit.channel)
                if key not in worst or worst[key].tier < hit.tier:
                    worst[key] = hit
        return sorted(worst.values(), key=lambda hit: (hit.on, hit.dest_qmgr, hit.channel))

    def stopped_senders(self, case: Sequence[Outage]) -> frozenset[tuple[str, str]]:
        """Return (queue manager, channel) of the SDR and SVR channels that outages stop."""
        return frozenset(
            (x.on, x.name)
            for outage in case
            for x in self.senders
            if (x.part, x.name) == (outage.part, outage.name)
            and outage.to in ("", x.to)
            and outage.on in ("", x.on, x.to)
        )

    @cached_property
    def _receivers(self) -> dict[tuple[OutageKind, str], list[tuple[str, str]]]:
        """The CLUSRCVRs that each outage of a channel, queue manager or cluster would disable."""
        found = defaultdict(list)
        for qmgr, channel, cluster in self.rows:
            found[OutageKind.CHANNEL, channel].append((qmgr, channel))
            found[OutageKind.QMGR, qmgr].append((qmgr, channel))
            found[OutageKind.CLUSTER, cluster].append((qmgr, channel))
        return found

    def _overrides_for(self, outage: Outage) -> list[StatusOverride]:
        """Return the statuses that one outage gives cluster channels; fail if it is unknown."""
        hits = [
            StatusOverride(
                outage.on, qmgr, channel, _RETRYING if outage.part is OutageKind.QMGR else _STOPPED
            )
            for qmgr, channel in self._receivers.get((outage.part, outage.name), ())
            if outage.to in ("", qmgr) and outage.on != qmgr
        ]
        is_known = outage.part is OutageKind.QMGR and outage.name in self.defined
        if not (hits or is_known or self.stopped_senders([outage])):
            raise UnknownOutageError(
                f"cannot simulate the outage {outage}: the snapshot has no such "
                f"{self._suggest_names(outage)}"
            )
        return hits

    def _suggest_names(self, outage: Outage) -> str:
        """Return the end of the error for an unknown outage, which suggests valid names."""
        names = sorted({x.name for x in self.outages([outage.part])})
        near = [x for x in names if x.upper() == outage.name.upper()] or names[:8]
        more = ", ..." if len(names) > len(near) else ""
        return (
            f"{outage.part} (names are case-sensitive). Available: "
            f"{', '.join(near) or 'none'}{more}"
        )


def down_qmgrs(case: Sequence[Outage]) -> frozenset[str]:
    """Return the names of the queue managers that are down in a set of simulated outages."""
    return frozenset(x.name for x in case if x.part is OutageKind.QMGR)


@cached_per_network
def list_components(network: Network) -> Components:
    """Return the channels, queue managers and clusters whose outage can be simulated."""
    receivers = network.snapshot.distinct("cluster_channels", (c.QMGR, c.CHANNEL, c.CLUSTER))
    senders = (
        Outage(OutageKind.CHANNEL, name, network.other_end(qmgr, xmitq, "") or "", qmgr)
        for (qmgr, name), (kind, xmitq) in channel_ends(network.snapshot).items()
        if kind in SENDING and xmitq
    )
    rows = frozenset((qmgr, name, cluster or "") for qmgr, name, cluster in receivers)
    return Components(rows, network.defined, frozenset(senders))


_NETPRTY: Final = 12
_PAIRS_AT_ONCE: Final = 20_000
"""Pairs of case and put whose flows are in memory together."""


class _CasePaths:
    """The paths during one case of outages."""

    def __init__(self, base: Paths, case: OutageCase) -> None:
        components = list_components(base.network)
        self.hits: dict[tuple[str, str], list[StatusOverride]] = defaultdict(list)
        for hit in sorted(components.hits(case), key=lambda x: x.tier):
            self.hits[hit.dest_qmgr, hit.channel].append(hit)
        self.down, self.stopped = down_qmgrs(case), components.stopped_senders(case)
        network = replace(base.network, failed=self.down, stopped=self.stopped, hits=self.hits)
        self.isolated = isolated_by_outage(network)
        self._base = base
        self.paths = Paths(
            network, base.rule_set, self._plan_requests, subscribers=base.subscribers
        )

    def statuses(self, qmgr: str, candidates: Iterable[Row]) -> Statuses:
        """Return, by channel, the worse status that simulated outages give a put's routes."""
        return {
            (hit.dest_qmgr, hit.channel): hit.status
            for row in candidates
            for hit in self.hits.get((row[c.DEST_QMGR], row[c.CHANNEL]), ())
            if hit.on in ("", qmgr) and not row[c.IS_LOCAL] and hit.tier > row[c.STATUS_TIER]
        }

    def cuts(self, step: Step) -> bool:
        """Return whether simulated outages stop a channel or queue manager that a hop uses.

        Losing contact with the full repositories also counts.
        """
        links = (x.link for x in step.crossings)
        return step.hop.place.qmgr in self.isolated or any(
            {x.qmgr, x.dest} & self.down or (x.qmgr, x.channel) in self.stopped for x in links
        )

    def is_absorbed(self, step: Step) -> bool:
        """Return whether simulated outages only move a put's messages to routes it already uses."""
        hop = step.hop
        if not hop.candidates or hop.place.qmgr in self.isolated:
            return not self.cuts(step)
        if not (hit := self.statuses(hop.place.qmgr, hop.candidates)):
            return True
        # A route that is not hit keeps the best status and priority. Only CLWLMRUC, and NETPRTY,
        # which compares the channels of one queue manager, can then admit a new route.
        return (
            hop.plan["choices"] == 1
            # A running channel may be the only sign that the name is cached.
            and not is_isolated(self._base.network, hop.place.qmgr)
            and len(hop.branches) == len(hop.routes)
            and all(x[c.ELIMINATED_BY] != _NETPRTY for x in hop.candidates)
            and any((x[c.DEST_QMGR], x[c.CHANNEL]) not in hit for x in hop.routes)
        )

    def _plan_requests(self, requests: Collection[Request]) -> dict[Request, PutPlan]:
        """Compute the routes that puts can take during these outages."""
        _plan_for_cases(self._base, [(self, x) for x in requests])
        return {x: self.paths.plans[x] for x in requests}


def _plan_for_cases(base: Paths, requests: Collection[tuple[_CasePaths, Request]]) -> None:
    """Work out and cache each put's possible routes during a given set of simulated outages."""
    plans, variants = base.plans_of({x for _, x in requests}), {}
    for case, request in requests:
        if request not in case.paths.plans:
            plan = case.paths.plans[request] = plans[request]
            if statuses := case.statuses(request.qmgr, plan.candidates):
                variants[case, request] = (plan, statuses)
    patched = replan_with_statuses([*variants.values()], base.network.snapshot, base.rule_set)
    for (case, request), plan in zip(variants, patched, strict=True):
        case.paths.plans[request] = plan


def paths_during(base: Paths, puts: Mapping[OutageCase, Iterable[Put]]) -> dict[OutageCase, Paths]:
    """Return, for each set of simultaneous outages, an object that traces puts during it.

    The routes of the given puts are worked out in advance. Tracing other puts is slow.

    Raises:
        UnknownOutageError: an outage names something that the snapshot does not have.
    """
    cases, name = {x: _CasePaths(base, x) for x in puts}, base.network.snapshot_id
    level = {cases[x]: {*case_puts} for x, case_puts in puts.items()}
    for _ in range(MAX_HOPS):
        usual = base.steps_at(set().union(*level.values()))
        _plan_for_cases(
            base, [(case, x.request(name)) for case, case_puts in level.items() for x in case_puts]
        )
        following = {}
        for case, reached in level.items():
            steps = case.paths.steps
            for put in reached:
                step = usual[put]
                if not (case.statuses(put.qmgr, step.hop.candidates) or case.cuts(step)):
                    steps[put] = step
            onward = (x for y in case.paths.steps_at(reached).values() for x in y.next_puts)
            following[case] = {x for x in onward if x not in steps}
        if not (level := {x: case_puts for x, case_puts in following.items() if case_puts}):
            break
    return {x: case.paths for x, case in cases.items()}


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
    streams = {put: [x for x, _ in base.streams(y)] for put, y in flows.items() if y.streamed}
    copies = base.flows(x for group in streams.values() for x in group)
    users: dict[str, set[Put]] = defaultdict(set)
    for put, flow in flows.items():
        for name in _component_names([flow, *(copies[x] for x in streams.get(put, ()))]):
            users[name].add(put)
    # Losing one route can close a loop, and an exit can react to any status.
    plain = {x for x, y in flows.items() if not (y.problems or y.streamed) and _leads_forward(y)}
    plain = set() if base.rule_set.exit_function else plain.difference(watched)
    batch: dict[OutageCase, list[Put]] = {}
    for number, case in enumerate(cases, 1):
        during = _CasePaths(base, case)
        channels = (channel for _, channel in (*during.hits, *during.stopped))
        names = {*during.down, *during.isolated, *channels}
        if puts := sorted(
            put
            for put in set().union(*(users[x] for x in names))
            if put.qmgr not in during.down
            and not (put in plain and all(map(during.is_absorbed, flows[put].steps)))
        ):
            batch[case] = puts
        if number == len(cases) or sum(map(len, batch.values())) >= _PAIRS_AT_ONCE:
            case_puts = {
                x: [z for y in group for z in (y, *streams.get(y, ()))]
                for x, group in batch.items()
            }
            for done, paths in paths_during(base, case_puts).items():
                yield done, [FlowChange(flows[x], y) for x, y in paths.flows(batch[done]).items()]
            batch = {}


def _leads_forward(flow: Flow) -> bool:
    """Return whether each hop of a put leads only to later hops, which rules out a loop."""
    order = {x.hop.place: at for at, x in enumerate(flow.steps)}
    return all(order.get(to, 0) > at for at, x in enumerate(flow.steps) for to in x.next_puts)


def _component_names(flows: Iterable[Flow]) -> Iterator[str]:
    """Yield the names of the channels and queue managers that traced puts use or choose among."""
    for step in (x for flow in flows for x in flow.steps):
        yield from (x[c.CHANNEL] for x in step.hop.candidates)
        for link in (x.link for x in step.crossings):
            yield from (link.qmgr, link.channel, link.dest)


def single_points_of_failure(paths: Paths, puts: Iterable[Put]) -> dict[Put, list[Outage]]:
    """Return, for each put, the channels and remote queue managers whose outage stops messages."""
    flows = paths.flows(puts)
    found: dict[Put, list[Outage]] = {x: [] for x in flows}
    outages = list_components(paths.network).outages([OutageKind.CHANNEL, OutageKind.QMGR])
    for case, changes in flow_changes_during(paths, flows, [(x,) for x in outages]):
        for change in changes:
            found[change.put] += case if change.new_harm else ()
    return found
