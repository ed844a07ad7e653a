"""Find how far bound messages can take a share or a load, whichever hosts their opens chose."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from clwl_spark.checks.binding_notes import keeps_its_choice
from clwl_spark.mq.vocabulary import Via
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Hop, Put
from clwl_spark.routing.paths.readings import Extent
from clwl_spark.tools.assertions.intent_checks.flows import load_by_route, load_of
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
    """The messages of one put in one hour. Without `handles`, nothing is known about those."""

    paths: Paths
    put: Put
    messages: float
    handles: HandlesInHour | None


def visits_of(flow: Flow, put: Put) -> Iterator[Visit]:
    for position, (flow_hop, times) in enumerate(visited_flow_hops(flow)):
        is_by_channel = position > 0 or put.via == Via.CLUSTER
        is_bound = keeps_its_choice(flow_hop.hop, is_by_channel=is_by_channel)
        yield Visit(flow_hop, times, is_by_channel, is_bound)


def binding_swing(  # noqa: PLR0913
    hop: Hop,
    reaches: Collection[float],
    expected: float,
    messages: float,
    own: HandlesInHour | None,
    *,
    is_competing: bool,
    is_rounded: bool,
) -> Swing:
    """Return the swing of the messages that a hop binds.

    Args:
        reaches: for each route, how much a message on it adds. On average, that is `expected`.
        own: the application's handles; None if it is a channel that binds, with one handle.
        is_competing: puts with other routes interrupt the hop's rotation.
        is_rounded: small handles may be rounded whole, as they are for a share.
    """
    lowest, highest = min(reaches), max(reaches)
    span = highest - lowest
    movable, rounding = 1.0, 0.0
    if own:
        movable = own.handles.movable(hop, is_competing=is_competing)[own.hour]
        rounding = own.handles.rounding(hop)[own.hour] if is_rounded else 0.0
    moved = span * max(movable - rounding, 0.0)
    down = messages * min(moved, expected - lowest)
    up = messages * min(moved, highest - expected)
    extent = Extent(-down, up)

    def parts() -> Sequence[Extent]:
        if rounding or any(lowest + NEGLIGIBLE < each < highest - NEGLIGIBLE for each in reaches):
            return [extent]
        sizes = own.handles.sizes(hop, own.hour, among=messages) if own else [messages]
        start = messages * (lowest - expected)
        possible = [Extent(start, start + (messages - sum(sizes)) * span)]
        for size in sizes:
            possible = sum_of(possible, [Extent(0.0, 0.0), Extent(size * span, size * span)])
        # `movable` leaves out the one message by which any rotation is rounded.
        within = [part for part in possible if part.most >= -down - 1 and part.least <= up + 1]
        return [Extent(*(min(max(end, -down), up) for end in part)) for part in within] or [extent]

    return Swing(extent, own.handles.reason(hop) if own else channel_reason(hop.place.qmgr), parts)


def certain_overload(fact: LoadFact, streams: Iterable[Stream]) -> tuple[list[str], float] | None:
    """Return some names of a limit and a load over it that one of them gets, wherever messages go.

    No single host need be certain to get too much. But 90 messages do not fit on two hosts that
    may take 40 each, and neither does one handle of 50.
    """
    confined: list[tuple[frozenset[str], float]] = []
    least: dict[frozenset[str], float] = {}
    for paths, put, messages, own in streams:
        load = load_of(paths, put, put.qmgr, fact)
        if sum(load.values()) < 1 - NEGLIGIBLE or len(load) < 2:  # noqa: PLR2004
            continue
        names = frozenset(load)
        confined.append((names, messages))
        for visit in visits_of(paths.flow(put), put):
            routes = load_by_route(paths, visit.flow_hop, put.qmgr, fact) if visit.is_bound else []
            if not routes or any(max(each.values(), default=0) < 1 for _, each in routes):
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
