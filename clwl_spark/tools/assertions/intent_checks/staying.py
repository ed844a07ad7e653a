"""Check a snapshot's shares, standbys and limits for handles that are older than the snapshot.

Nothing shows yet whether an application or a channel closes the queue when its routes change. So
the messages of the lake's last handles can stay on a route that a new open no longer gets.

Source: SEMANTICS 11.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from datetime import datetime
from functools import cached_property, partial
from operator import attrgetter
from typing import NamedTuple

from clwl_spark.checks.standbys import Standbys
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.model import Branch, Put
from clwl_spark.routing.paths.readings import Extent
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import group_by
from clwl_spark.tools.assertions.evaluate import Requirement, precise_percent, required_value
from clwl_spark.tools.assertions.intent_checks.bindings import ByRoute, reaches_of
from clwl_spark.tools.assertions.intent_checks.draws import Draws
from clwl_spark.tools.assertions.intent_checks.flows import (
    Portion,
    bypassed_hosts,
    load_by_route,
    portion_of,
    portions_by_route,
)
from clwl_spark.tools.assertions.intent_checks.judgement import NEGLIGIBLE, Figure, Swing
from clwl_spark.tools.assertions.intent_checks.kept_routes import Staying
from clwl_spark.tools.assertions.intent_checks.routed import Group, total_of
from clwl_spark.tools.assertions.intent_checks.targets import Target, Targets
from clwl_spark.tools.assertions.model import LoadFact, ShareFact, StandbyFact, Statement, matches
from clwl_spark.tools.assertions.results import CaseFigure
from clwl_spark.tools.shared.loads.handles import channel_reason


class _Stay(NamedTuple):
    """The messages of one put and hour that can stay on their routes at one hop.

    Attributes:
        rounding: those of them that a share is excused for.
        reason: says why they are bound, without a full stop.
    """

    hour: datetime
    put: Put
    choices: Sequence[Staying]
    messages: float
    rounding: float
    reason: str

    def shift(self, paths: Paths, by_route: ByRoute) -> Extent:
        """Return how far one message can take a figure beyond the extremes of a new open."""
        now = reaches_of(paths, self.choices[0].kept.now, by_route)
        then = [
            reach for kept, _ in self.choices for reach in reaches_of(paths, kept.then, by_route)
        ]
        least = min((reach.least for reach in now), default=1.0)
        most = max((reach.most for reach in now), default=0.0)
        down = min([0.0, *(reach.least - least for reach in then)])
        return Extent(down, max([0.0, *(reach.most - most for reach in then)]))


class StayingHandles:
    """Finds what the handles of some stored `groups` can break under the later `paths`."""

    def __init__(
        self, draws: Draws, paths: Paths, standbys: Standbys, groups: Sequence[Group]
    ) -> None:
        self._draws = draws
        self._paths = paths
        self._standbys = standbys
        self._groups = groups

    def doubt(
        self,
        statement: Statement,
        groups: Sequence[Group],
        figures: Sequence[CaseFigure],
        targets: Targets,
    ) -> str | None:
        """Say how a statement that holds for new opens can fail; None if it cannot.

        Args:
            groups: the stored messages that can count for it.
            figures: those of the new opens.
        """
        puts = {group.put for group in groups}
        stays = [stay for stay in self._stays if stay.put in puts]
        if not stays:
            return None
        fact = statement.fact
        required = required_value(statement)
        if isinstance(fact, LoadFact):
            found = self._overloads(fact, required, stays, figures)
        elif isinstance(fact, StandbyFact):
            found = self._misuses(targets.of_standby(fact, self._standbys), stays)
        else:
            assert isinstance(fact, ShareFact)  # noqa: S101
            own = [group for group in groups if _is_named_by(fact, group.put)]
            found = (
                skew
                for target in targets.of_share(fact)
                for skew in self._skews(target, required, stays, own, figures)
            )
        for claim, stay in found:
            return (
                f"{claim}, because handles from before this snapshot can stay on their hosts: "
                f"{stay.reason}. To check only new opens, use --put QM:QUEUE=COUNT"
            )
        return None

    def _overloads(
        self,
        fact: LoadFact,
        required: Requirement,
        stays: Sequence[_Stay],
        figures: Sequence[CaseFigure],
    ) -> Iterator[tuple[str, _Stay]]:
        def by_route(name: str, put: Put, flow_hop: FlowHop) -> list[tuple[Branch, Portion]]:
            routes = load_by_route(self._paths, flow_hop, put.qmgr, fact)
            return [(branch, Portion(load.get(name, 0.0), 1.0)) for branch, load in routes]

        peaks = {figure.name: figure.most for figure in figures}
        added: Counter[tuple[datetime, str]] = Counter()
        for stay in stays:
            routes = (
                route
                for kept, _ in stay.choices
                for route in load_by_route(self._paths, kept.then, stay.put.qmgr, fact)
            )
            for name in sorted({name for _, load in routes for name in load}):
                shift = stay.shift(self._paths, partial(by_route, name, stay.put))
                added[stay.hour, name] += round(stay.messages * shift.most)
                load = peaks.get(name, 0.0) + added[stay.hour, name]
                if Figure(load).verdict(required) != Verdict.OK:
                    yield f"{name} can get {counted(load, 'message')} in an hour", stay

    def _skews(
        self,
        target: Target,
        required: Requirement,
        stays: Sequence[_Stay],
        groups: Sequence[Group],
        figures: Sequence[CaseFigure],
    ) -> Iterator[tuple[str, _Stay]]:
        """Yield the shares that a target can have, with all of the period's messages."""
        groups = [group for group in groups if target.queue in group.path.names]
        puts = {group.put for group in groups}
        by_route = partial(portions_by_route, self._paths, target=target)
        shifts = {
            position: (stay.messages - stay.rounding, stay.shift(self._paths, by_route))
            for position, stay in enumerate(stays)
            if stay.put in puts
        }
        down = sum(messages * shift.least for messages, shift in shifts.values())
        up = sum(messages * shift.most for messages, shift in shifts.values())
        if up - down <= NEGLIGIBLE:
            return
        stay = stays[max(shifts, key=lambda at: shifts[at][1].most - shifts[at][1].least)]
        hours = {stays[position].hour for position in shifts}
        total = total_of(group for group in groups if group.hour in hours)
        for figure in figures:
            extent = Extent(figure.least * total + down, figure.most * total + up)
            share = Figure(0.0, [Swing(extent, stay.reason)], total)
            if figure.name == target.text and share.verdict(required) != Verdict.OK:
                ends = " to ".join(map(precise_percent, share.extent))
                yield f"the share of {target.text} can be {ends}", stay

    def _misuses(
        self, standbys: Collection[Target], stays: Sequence[_Stay]
    ) -> Iterator[tuple[str, _Stay]]:
        """Yield the standbys that an open can have chosen, although they were not needed then."""
        by_open = {
            (name, kept.cohort.put): stay
            for stay in stays
            for kept, opened_under in stay.choices
            for name in sorted(opened_under)
        }
        for (name, put), stay in by_open.items():
            paths = self._draws.paths_of(name)
            for standby in standbys:
                is_reached = portion_of(paths, put, standby).reached > 0
                if is_reached and bypassed_hosts(paths, put, standby, self._standbys):
                    yield f"the standby {standby.queue} on {standby.host} can get messages", stay

    @cached_property
    def _stays(self) -> list[_Stay]:
        if not self._groups:
            return []
        puts = {group.put for group in self._groups}
        staying = self._draws.kept.staying_under(self._paths.network.snapshot_id, puts)
        stays = []
        cells = group_by(self._groups, attrgetter("hour", "snapshot_id", "put")) if staying else {}
        for (hour, snapshot_id, put), cell in cells.items():
            in_use = (each for each in staying if each.is_in_use(hour, snapshot_id, put))
            for place, choices in group_by(in_use, lambda each: each.kept.cohort.place).items():
                (stream,) = self._draws.streams(cell)
                stay = _Stay(hour, put, choices, stream.messages, 0.0, channel_reason(place.qmgr))
                if stream.handles and not choices[0].kept.is_by_channel:
                    # Short-lived handles and groups have few messages when a change comes.
                    handles, index = stream.handles
                    hop = stream.paths.flow(put).hops[0]
                    messages = stream.messages * handles.movable(hop)[index]
                    rounding = min(stream.messages * handles.rounding(hop)[index], messages)
                    stay = _Stay(hour, put, choices, messages, rounding, handles.reason(hop))
                stays += [stay] if stay.messages else []
        return stays


def _is_named_by(fact: ShareFact, put: Put) -> bool:
    request = fact.request
    return matches(request.sender, put.qmgr) and matches(request.object_qmgr, put.object_qmgr)
