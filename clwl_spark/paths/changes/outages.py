"""List the outages of a cluster, and follow puts during each."""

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
from clwl_spark.paths.model import MOST_HOPS, Hit, Put
from clwl_spark.paths.network import Network, per_network
from clwl_spark.paths.opens import is_isolated, isolated_by_outage
from clwl_spark.paths.put_plans import PutPlan, Statuses, with_statuses
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c

# MERGED outages:
# What can fail in a cluster, and which channels senders then see in which state.
#
# - A channel that is stopped: the CLUSSDR of that name is STOPPED on every queue manager, or on
# one.
# - A sender or server channel that is stopped: its transmission queue is no longer served by it.
# - A queue manager that is down: every channel to it is RETRYING, and nothing is put on it.
# - A cluster that is down: every channel of it is STOPPED.
#
# A failure never betters a channel: one that is STOPPED stays so.


_STOPPED: Final = "STOPPED"
_RETRYING: Final = "RETRYING"


class OutageKind(StrEnum):
    """What kind of thing fails."""

    CHANNEL = "channel"
    QMGR = "queue manager"
    CLUSTER = "cluster"


class UnknownOutageError(InputError):
    """A failure of something that the snapshot does not have."""


@dataclass(frozen=True, slots=True, order=True)
class Outage:
    """One failure.

    Attributes:
        part: what kind of thing it is.
        name: its name.
        to: of a channel, the queue manager that it leads to; '' = any.
        on: of a channel, the queue manager whose CLUSSDR it is; '' = every one.
    """

    part: OutageKind
    name: str
    to: str = ""
    on: str = ""

    def __str__(self) -> str:
        """As an administrator says it."""
        to, on = f" to {self.to}" if self.to else "", f" on {self.on}" if self.on else ""
        verb = "stopped" if self.part is OutageKind.CHANNEL else "down"
        return f"{self.part} {self.name}{to}{on} {verb}"


Case = tuple[Outage, ...]
"""Failures at the same time."""


@dataclass(frozen=True)
class Channels:
    """The channels and queue managers of a snapshot.

    Attributes:
        rows: (queue manager, channel, cluster) of the CLUSRCVRs, by any view.
        defined: queue managers whose own definitions are known; one of them may have none.
        senders: the outage of each sender and server channel.
    """

    rows: frozenset[tuple[str, str, str]]
    defined: frozenset[str] = frozenset()
    senders: frozenset[Outage] = frozenset()

    def outages(self, parts: Iterable[OutageKind] = tuple(OutageKind)) -> list[Outage]:
        """Every single failure of these kinds, in order."""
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

    def hits(self, case: Sequence[Outage]) -> list[Hit]:
        """The channels that a case hits, each once for a sender, in the worst of its states.

        Raises:
            UnknownOutageError: the snapshot has no such thing.
        """
        worst: dict[tuple[str, str, str], Hit] = {}
        for outage in case:
            for hit in self._hits_of(outage):
                key = (hit.on, hit.dest_qmgr, hit.channel)
                if key not in worst or worst[key].tier < hit.tier:
                    worst[key] = hit
        return sorted(worst.values(), key=lambda hit: (hit.on, hit.dest_qmgr, hit.channel))

    def stopped_senders(self, case: Sequence[Outage]) -> frozenset[tuple[str, str]]:
        """Return (queue manager, channel) of the sender and server channels that a case stops."""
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
        """The CLUSRCVRs that depend on each channel name, queue manager and cluster."""
        found = defaultdict(list)
        for qmgr, channel, cluster in self.rows:
            found[OutageKind.CHANNEL, channel].append((qmgr, channel))
            found[OutageKind.QMGR, qmgr].append((qmgr, channel))
            found[OutageKind.CLUSTER, cluster].append((qmgr, channel))
        return found

    def _hits_of(self, outage: Outage) -> list[Hit]:
        hits = [
            Hit(outage.on, qmgr, channel, _RETRYING if outage.part is OutageKind.QMGR else _STOPPED)
            for qmgr, channel in self._receivers.get((outage.part, outage.name), ())
            if outage.to in ("", qmgr) and outage.on != qmgr
        ]
        is_known = outage.part is OutageKind.QMGR and outage.name in self.defined
        if not (hits or is_known or self.stopped_senders([outage])):
            raise UnknownOutageError(
                f"cannot simulate the outage {outage}: the snapshot has no such "
                f"{self._near(outage)}"
            )
        return hits

    def _near(self, outage: Outage) -> str:
        """What there is of an outage's kind: of its name in other letters, or some."""
        names = sorted({x.name for x in self.outages([outage.part])})
        near = [x for x in names if x.upper() == outage.name.upper()] or names[:8]
        more = ", ..." if len(names) > len(near) else ""
        return (
            f"{outage.part} (names are case-sensitive). Available: "
            f"{', '.join(near) or 'none'}{more}"
        )


def down_qmgrs(case: Sequence[Outage]) -> frozenset[str]:
    """The queue managers that are down, on which nothing is put."""
    return frozenset(x.name for x in case if x.part is OutageKind.QMGR)


@per_network
def components_of(network: Network) -> Channels:
    """Return everything that can fail in a network."""
    receivers = network.snapshot.distinct("cluster_channels", (c.QMGR, c.CHANNEL, c.CLUSTER))
    senders = (
        Outage(OutageKind.CHANNEL, name, network.other_end(qmgr, xmitq, "") or "", qmgr)
        for (qmgr, name), (kind, xmitq) in channel_ends(network.snapshot).items()
        if kind in SENDING and xmitq
    )
    rows = frozenset((qmgr, name, cluster or "") for qmgr, name, cluster in receivers)
    return Channels(rows, network.defined, frozenset(senders))


# MERGED outage_flows:
# Follow puts during many cases of outages, with one pass of the rules per hop for all cases.
#
# An outage only makes channel statuses worse. So a case shares every step that it does not hit with
# the paths as they are, and the other steps need only the candidate patch. A case also hits the
# steps of every member that it leaves without a full repository.


_NETPRTY: Final = 12
_PAIRS_AT_ONCE: Final = 20_000
"""Pairs of case and put whose flows are in memory together."""


class _During:
    """The paths during one case."""

    def __init__(self, base: Paths, case: Case) -> None:
        components = components_of(base.network)
        self.hits: dict[tuple[str, str], list[Hit]] = defaultdict(list)
        for hit in sorted(components.hits(case), key=lambda x: x.tier):
            self.hits[hit.dest_qmgr, hit.channel].append(hit)
        self.down, self.stopped = down_qmgrs(case), components.stopped_senders(case)
        network = replace(base.network, failed=self.down, stopped=self.stopped, hits=self.hits)
        self.isolated = isolated_by_outage(network)
        self._base = base
        self.paths = Paths(network, base.ladder, self._plans, subscribers=base.subscribers)

    def statuses(self, qmgr: str, candidates: Iterable[Row]) -> Statuses:
        """Return the statuses that the case makes worse among a sender's candidates."""
        return {
            (hit.dest_qmgr, hit.channel): hit.status
            for row in candidates
            for hit in self.hits.get((row[c.DEST_QMGR], row[c.CHANNEL]), ())
            if hit.on in ("", qmgr) and not row[c.IS_LOCAL] and hit.tier > row[c.STATUS_TIER]
        }

    def cuts(self, step: Step) -> bool:
        """Return whether a step uses a stopped sender, or a failed or isolated queue manager."""
        links = (x.crossing.link for x in step.transfers if x.crossing)
        return step.hop.place.qmgr in self.isolated or any(
            {x.qmgr, x.dest} & self.down or (x.qmgr, x.channel) in self.stopped for x in links
        )

    def is_absorbed(self, step: Step) -> bool:
        """Return whether a step's messages only move among the routes that they take already."""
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

    def _plans(self, requests: Collection[Request]) -> dict[Request, PutPlan]:
        _plan(self._base, [(self, x) for x in requests])
        return {x: self.paths.plans[x] for x in requests}


def _plan(base: Paths, asked: Collection[tuple[_During, Request]]) -> None:
    """Give the paths of each case the plans of its requests."""
    plans, variants = base.plans_of({x for _, x in asked}), {}
    for case, request in asked:
        if request not in case.paths.plans:
            plan = case.paths.plans[request] = plans[request]
            if statuses := case.statuses(request.qmgr, plan.candidates):
                variants[case, request] = (plan, statuses)
    patched = with_statuses([*variants.values()], base.network.snapshot, base.ladder)
    for (case, request), plan in zip(variants, patched, strict=True):
        case.paths.plans[request] = plan


def paths_during(base: Paths, puts: Mapping[Case, Iterable[Put]]) -> dict[Case, Paths]:
    """Return the paths during each case, with its puts planned. Other puts work too, but slowly.

    Raises:
        UnknownOutageError: a case names something that the snapshot does not have.
    """
    cases, name = {x: _During(base, x) for x in puts}, base.network.snapshot_id
    level = {cases[x]: {*own} for x, own in puts.items()}
    for _ in range(MOST_HOPS):
        usual = base.steps_at(set().union(*level.values()))
        _plan(base, [(case, x.request(name)) for case, own in level.items() for x in own])
        following = {}
        for case, places in level.items():
            steps = case.paths.steps
            for place in places:
                step = usual[place]
                if not (case.statuses(place.qmgr, step.hop.candidates) or case.cuts(step)):
                    steps[place] = step
            onward = (x for y in case.paths.steps_at(places).values() for x in y.next_puts)
            following[case] = {x for x in onward if x not in steps}
        if not (level := {x: own for x, own in following.items() if own}):
            break
    return {x: case.paths for x, case in cases.items()}


def changes_during(
    base: Paths, flows: Mapping[Put, Flow], cases: Sequence[Case]
) -> Iterator[tuple[Case, list[FlowChange]]]:
    """Yield the cases that can harm some of these flows, each with those flows before and after.

    The puts of a queue manager that is down are left out.
    """
    streams = {put: [x for x, _ in base.streams(y)] for put, y in flows.items() if y.streamed}
    copies = base.flows(x for own in streams.values() for x in own)
    users: dict[str, set[Put]] = defaultdict(set)
    for put, flow in flows.items():
        for name in _components([flow, *(copies[x] for x in streams.get(put, ()))]):
            users[name].add(put)
    # Losing one route can close a loop, and an exit can react to any status.
    plain = {x for x, y in flows.items() if not (y.problems or y.streamed) and _leads_forward(y)}
    plain = set() if base.ladder.exit_function else plain
    batch: dict[Case, list[Put]] = {}
    for number, case in enumerate(cases, 1):
        during = _During(base, case)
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
            asked = {
                x: [z for y in own for z in (y, *streams.get(y, ()))] for x, own in batch.items()
            }
            for done, paths in paths_during(base, asked).items():
                yield done, [FlowChange(flows[x], y) for x, y in paths.flows(batch[done]).items()]
            batch = {}


def _leads_forward(flow: Flow) -> bool:
    """Return whether each step leads only to later ones, which rules out a loop."""
    order = {x.hop.place: at for at, x in enumerate(flow.steps)}
    return all(order.get(to, 0) > at for at, x in enumerate(flow.steps) for to in x.next_puts)


def _components(flows: Iterable[Flow]) -> Iterator[str]:
    """Yield the names of the channels and queue managers that flows use or choose among."""
    for step in (x for flow in flows for x in flow.steps):
        yield from (x[c.CHANNEL] for x in step.hop.candidates)
        for link in (x.crossing.link for x in step.transfers if x.crossing):
            yield from (link.qmgr, link.channel, link.dest)


def single_points_of_failure(paths: Paths, puts: Iterable[Put]) -> dict[Put, list[Outage]]:
    """Return, for each put, the channels and other queue managers that it cannot do without."""
    flows = paths.flows(puts)
    found: dict[Put, list[Outage]] = {x: [] for x in flows}
    outages = components_of(paths.network).outages([OutageKind.CHANNEL, OutageKind.QMGR])
    for case, changes in changes_during(paths, flows, [(x,) for x in outages]):
        for change in changes:
            found[change.put] += case if change.new_harm else ()
    return found
