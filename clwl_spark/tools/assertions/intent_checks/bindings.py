"""Find how far bound messages can take a share or a load, whichever hosts their opens chose."""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from clwl_spark.checks.binding_notes import keeps_its_choice
from clwl_spark.mq.vocabulary import Via
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Branch, Hop, Put
from clwl_spark.routing.paths.readings import Extent
from clwl_spark.tools.assertions.intent_checks.flows import Portion, load_by_route, load_of
from clwl_spark.tools.assertions.intent_checks.judgement import NEGLIGIBLE, Swing, sum_of
from clwl_spark.tools.assertions.model import LoadFact
from clwl_spark.tools.shared.loads.handles import Handles, channel_reason
from clwl_spark.tools.shared.route_counts import visited_flow_hops


class Visit(NamedTuple):
    """A hop of a flow, and how often a message makes it.

    Attributes:
        is_bound: a handle or a group can keep one of its several routes.
    """

    flow_hop: FlowHop
    times: float
    is_by_channel: bool
    is_bound: bool


class HandlesInHour(NamedTuple):
    """The applications' handles, and the index of one of their hours."""

    handles: Handles
    hour: int = 0


class Stream(NamedTuple):
    """The messages of one put in one hour. Without `handles`, nothing is known about those.

    Attributes:
        kept: the hops at which older handles can have other routes, with those routes.
    """

    paths: Paths
    put: Put
    messages: float
    handles: HandlesInHour | None
    kept: Sequence[FlowHop] = ()


class Reach(NamedTuple):
    """A route's share of the choices, and how much a message on it adds.

    Attributes:
        least, most: differ if a later gateway's channel binds the route's messages again.
    """

    share: float
    least: float
    most: float


ByRoute = Callable[[FlowHop], Iterable[tuple[Branch, Portion]]]
"""Returns what one message adds on each route of a hop, in the long run."""


def leeway(
    paths: Paths, branch: Branch, by_route: ByRoute, known: dict[Put, Extent] | None = None
) -> Extent:
    """Return how far the handles of later channels can take a route from its long-run reach."""
    known = {} if known is None else known
    if branch.to is None or branch.to not in paths.flow_hops:
        return Extent(0.0, 0.0)
    if branch.to in known:
        return known[branch.to]
    known[branch.to] = Extent(0.0, 0.0)  # This ends a loop.
    later = paths.flow_hops[branch.to]
    if not keeps_its_choice(later.hop, is_by_channel=True):
        onward = [(each.share, leeway(paths, each, by_route, known)) for each in later.hop.branches]
        least = sum(share * extent.least for share, extent in onward)
        known[branch.to] = Extent(least, sum(share * extent.most for share, extent in onward))
    elif reaches := reaches_of(paths, later, by_route, known):
        usual = long_run_reach(by_route(later))
        least = min(reach.least for reach in reaches)
        known[branch.to] = Extent(least - usual, max(reach.most for reach in reaches) - usual)
    return known[branch.to]


def reaches_of(
    paths: Paths, flow_hop: FlowHop, by_route: ByRoute, known: dict[Put, Extent] | None = None
) -> list[Reach]:
    """Return the reach of each route of a hop whose messages count."""
    reaches = []
    for branch, (reached, total) in by_route(flow_hop):
        if branch.share * total > 0:
            least, most = leeway(paths, branch, by_route, known)
            reaches.append(Reach(branch.share, reached / total + least, reached / total + most))
    return reaches


def long_run_reach(routes: Iterable[tuple[Branch, Portion]]) -> float:
    """Return how much one message of a hop adds on average."""
    reached = total = 0.0
    for branch, portion in routes:
        reached += branch.share * portion.reached
        total += branch.share * portion.total
    return reached / total if total else 0.0


def has_a_stake(reaches: Collection[Reach]) -> bool:
    """Return whether it can matter which of some routes a message takes."""
    _, least, most = zip(*reaches, strict=True)
    return bool(max(max(ends) - min(ends) for ends in (least, most)) > NEGLIGIBLE)


def visits_of(flow: Flow, put: Put) -> Iterator[Visit]:
    for position, (flow_hop, times) in enumerate(visited_flow_hops(flow)):
        is_by_channel = position > 0 or put.via == Via.CLUSTER
        is_bound = keeps_its_choice(flow_hop.hop, is_by_channel=is_by_channel)
        yield Visit(flow_hop, times, is_by_channel, is_bound)


def binding_swing(
    hop: Hop,
    reaches: Collection[Reach],
    messages: float,
    own: HandlesInHour | None,
    *,
    is_competing: bool,
    is_rounded: bool,
) -> Swing:
    """Return the swing of the messages that a hop binds.

    A later channel's swing is for the messages that are expected there. So the messages that this
    hop moves count with the extreme that the later one allows, and the swings add up.

    Args:
        own: the application's handles; None if it is a channel that binds, with one handle.
        is_competing: puts with other routes interrupt the hop's rotation.
        is_rounded: small handles may be rounded whole, as they are for a share.
    """
    lows = [reach.least for reach in reaches]
    highs = [reach.most for reach in reaches]
    lowest, highest = min(lows), max(highs)
    expected_low = sum(reach.share * reach.least for reach in reaches)
    expected_high = sum(reach.share * reach.most for reach in reaches)
    movable, rounding = 1.0, 0.0
    if own:
        movable = own.handles.movable(hop, is_competing=is_competing)[own.hour]
        rounding = own.handles.rounding(hop)[own.hour] if is_rounded else 0.0
    moved = max(movable - rounding, 0.0)
    down = messages * min(moved * (max(lows) - lowest), expected_low - lowest)
    up = messages * min(moved * (highest - min(highs)), highest - expected_high)
    extent = Extent(-down, up)

    def parts() -> Sequence[Extent]:
        has_middle = any(lowest + NEGLIGIBLE < each < highest - NEGLIGIBLE for each in lows)
        if rounding or has_middle or lows != highs:
            return [extent]
        span = highest - lowest
        sizes = own.handles.sizes(hop, own.hour, among=messages) if own else [messages]
        start = messages * (lowest - expected_low)
        possible = [Extent(start, start + (messages - sum(sizes)) * span)]
        for size in sizes:
            possible = sum_of(possible, [Extent(0.0, 0.0), Extent(size * span, size * span)])
        # `movable` leaves out the one message by which any rotation is rounded.
        within = [part for part in possible if part.most >= -down - 1 and part.least <= up + 1]
        return [Extent(*(min(max(end, -down), up) for end in part)) for part in within] or [extent]

    return Swing(extent, own.handles.reason(hop) if own else channel_reason(hop.place.qmgr), parts)


def binds_twice(paths: Paths, bound: Sequence[Visit]) -> bool:
    """Return whether one of a put's bindings decides how many messages reach another."""
    places = {visit.flow_hop.hop.place for visit in bound}
    onward = (later for visit in bound for later in visit.flow_hop.next_hops)
    return any(hop.place in places for later in onward for hop in paths.flow(later).hops)


def parts_of_chain(
    paths: Paths, first: Visit, by_route: ByRoute, messages: float, own: HandlesInHour | None
) -> list[Extent] | None:
    """Return what all bindings of a put can add together; None if it can be anything.

    Each channel on the way keeps one route, so a handle's messages all end in the same place.
    """
    hop = first.flow_hop.hop
    sizes = [messages]
    if len(hop.branches) > 1 and not (first.is_bound and first.is_by_channel):
        if not (first.is_bound and own) or own.handles.rounding(hop)[own.hour]:
            return None
        sizes = own.handles.sizes(hop, own.hour, among=messages)
    ends = _ends_of(paths, first.flow_hop, by_route)
    if not ends:
        return None
    usual = long_run_reach(by_route(first.flow_hop))
    gains = [end - usual for end in ends]
    rest = messages - sum(sizes)
    possible = [Extent(rest * min(gains), rest * max(gains))]
    for size in sizes:
        possible = sum_of(possible, [Extent(size * gain, size * gain) for gain in gains])
    return possible


def _ends_of(
    paths: Paths, flow_hop: FlowHop, by_route: ByRoute, passed: tuple[Put, ...] = ()
) -> set[float] | None:
    """Return what a message can add on each chain of bound routes; None if some hop splits them."""
    ends = set()
    for branch, (reached, total) in by_route(flow_hop):
        if branch.share * total <= 0:
            continue
        if branch.to is None or leeway(paths, branch, by_route) == (0.0, 0.0):
            ends.add(reached / total)
            continue
        later = paths.flow_hops[branch.to]
        splits = len(later.hop.branches) > 1 and not keeps_its_choice(later.hop, is_by_channel=True)
        if splits or branch.to in passed:
            return None
        onward = _ends_of(paths, later, by_route, (*passed, branch.to))
        if onward is None:
            return None
        on_this_hop = reached / total - long_run_reach(by_route(later))
        ends.update(on_this_hop + end for end in onward)
    return ends


def certain_overload(fact: LoadFact, streams: Iterable[Stream]) -> tuple[list[str], float] | None:
    """Return some names of a limit and a load over it that one of them gets, wherever messages go.

    No single host need be certain to get too much. But 90 messages do not fit on two hosts that
    may take 40 each, and neither does one handle of 50.
    """
    confined: list[tuple[frozenset[str], float]] = []
    least: dict[frozenset[str], float] = {}
    for paths, put, messages, own, kept in streams:
        load = load_of(paths, put, put.qmgr, fact)
        older = [each for hop in kept for _, each in load_by_route(paths, hop, put.qmgr, fact)]
        names = frozenset(load).union(*older)
        can_escape = any(sum(each.values()) < 1 - NEGLIGIBLE for each in (load, *older))
        if can_escape or len(names) < 2:  # noqa: PLR2004
            continue
        confined.append((names, messages))
        kept_at = {flow_hop.hop.place for flow_hop in kept}
        for visit in visits_of(paths.flow(put), put):
            is_bound = visit.is_bound or visit.flow_hop.hop.place in kept_at
            routes = load_by_route(paths, visit.flow_hop, put.qmgr, fact) if is_bound else []
            loads = [*(each for _, each in routes), *older]
            if not routes or any(max(each.values(), default=0) < 1 for each in loads):
                continue
            passing = messages * visit.times
            sizes: Sequence[float] = [passing] if visit.is_by_channel else []
            if own and not visit.is_by_channel:
                sizes = own.handles.sizes(visit.flow_hop.hop, own.hour, among=passing)
            least[names] = max(least.get(names, 0.0), *sizes, 0.0)

    for names in {names for names, _ in confined}:
        total = sum(messages for own_names, messages in confined if own_names <= names)
        least[names] = max(least.get(names, 0.0), total / len(names))
    found = max(((load, sorted(names)) for names, load in least.items()), default=None)
    return (found[1], found[0]) if found and found[0] > fact.most + NEGLIGIBLE else None
