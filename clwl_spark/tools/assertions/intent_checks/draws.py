"""Turn the stored rows, which are one simulated draw, into a figure that covers every reading.

The messages are pooled at each queue manager that chooses for them. What the draw made of such a
choice is taken out of the stored figure, and the choice's swing takes its place. So the result is
the same wherever the simulated rotations started.

Source: SEMANTICS 11.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cache, cached_property, partial
from math import ceil, floor, sqrt
from operator import attrgetter
from typing import Final, NamedTuple, Protocol

import numpy as np
from numpy.typing import NDArray

from clwl_spark.checks.binding_notes import effective_bind
from clwl_spark.lakehouse.context import Context
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, Bind, ObjectType, Persistence
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.model import Branch, Hop, Put
from clwl_spark.routing.paths.readings import Extent
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.snapshot_paths import SnapshotPaths
from clwl_spark.rows import group_by
from clwl_spark.tables import columns as c
from clwl_spark.tools.assertions.intent_checks.bindings import (
    HandlesInHour,
    Reach,
    Stream,
    Visit,
    binding_swing,
    binds_twice,
    has_a_stake,
    leeway,
    long_run_reach,
    parts_of_chain,
    reaches_of,
    visits_of,
)
from clwl_spark.tools.assertions.intent_checks.flows import Portion
from clwl_spark.tools.assertions.intent_checks.judgement import (
    NEGLIGIBLE,
    Figure,
    Swing,
    together,
)
from clwl_spark.tools.assertions.intent_checks.kept_routes import KeptChoice, KeptRoutes
from clwl_spark.tools.assertions.intent_checks.routed import Group, RoutedCounts, RouteKey, total_of
from clwl_spark.tools.shared.loads.handles import FEW_MESSAGES, Handles, channel_reason
from clwl_spark.tools.shared.loads.scenarios import (
    ORDER_REASON,
    ROTATION_REASON,
    Loads,
    loads_during,
)
from clwl_spark.tools.shared.loads.traffic import HourlyPuts, hourly_puts

_DEVIATIONS: Final = 4
"""Each turn that another put takes on the same channels rounds a rotation again, up or down. These
roundings add up to more than this many standard deviations in one hour of 15,000."""
_COMPETITION_REASON: Final = "other queues take turns on the same channels"
_RECORDED_REASON: Final = "MQ's records show these routes"
_ByRoute = NDArray[np.float64]


class Meter(Hashable, Protocol):
    """Says which messages count for a share or a load."""

    def of_group(self, group: Group) -> float:
        """Return how much one message of a stored group adds."""

    def of_put(self, snapshot_id: str, put: Put) -> float:
        """Return how much one message of a put adds in the long run."""

    def by_route(
        self, snapshot_id: str, put: Put, flow_hop: FlowHop
    ) -> Iterable[tuple[Branch, Portion]]:
        """Return what one message adds on each route of a hop of a put's flow."""


class Readings(NamedTuple):
    """The figures for some stored messages.

    Attributes:
        every: covers all readings.
        rounded: leaves out what a share is excused for, which is rounding and chance.
        has_choice: some message could have gone elsewhere, so that there is something to round.
    """

    every: Figure
    rounded: Figure
    has_choice: bool


class _Route(NamedTuple):
    """A route, its share of the choices, and how much a message on it adds.

    Attributes:
        leeway: how far later channels that bind can take that; 0 if the choice binds nothing.
    """

    key: RouteKey
    share: float
    reach: float
    leeway: Extent

    def as_reach(self) -> Reach:
        return Reach(self.share, self.reach + self.leeway.least, self.reach + self.leeway.most)


class _Choice(NamedTuple):
    visit: Visit
    routes: tuple[_Route, ...]


@dataclass
class _Pool:
    """The messages for which one queue manager chooses among the same routes.

    Attributes:
        choice, snapshot_id, put: those of its first messages.
        times: the hours and snapshots of all of them.
        passing: the messages that are expected here. Another draw can bring more than `counts`.
        astray: what bound messages on other routes add, less what is expected of them.
    """

    choice: _Choice
    snapshot_id: str
    put: Put
    is_bound: bool
    times: set[tuple[datetime, str]] = field(default_factory=set)
    counts: Counter[RouteKey] = field(default_factory=Counter)
    passing: float = 0.0
    messages: float = 0.0
    recorded: float = 0.0
    astray: float = 0.0

    @property
    def hop(self) -> Hop:
        return self.choice.visit.flow_hop.hop

    @cached_property
    def shares(self) -> _ByRoute:
        return np.array([route.share for route in self.choice.routes])

    @cached_property
    def reaches(self) -> _ByRoute:
        return np.array([route.reach for route in self.choice.routes])

    @property
    def expected(self) -> float:
        return float(self.shares @ self.reaches)

    @property
    def drawn(self) -> _ByRoute:
        return np.array([self.counts[route.key] for route in self.choice.routes], np.float64)

    @property
    def excess(self) -> _ByRoute:
        """By route, the messages that the draw gave it beyond its share."""
        return np.asarray(self.drawn - self.drawn.sum() * self.shares)

    @property
    def deviation(self) -> float:
        """What the draw added to the figure at this choice."""
        return float(self.excess @ self.reaches) + self.astray

    @property
    def open_part(self) -> float:
        """The fraction of the messages whose route MQ has not recorded."""
        return 1 - self.recorded / self.messages if self.messages else 1.0

    def add(self, group: Group, meter: Meter) -> None:
        qmgr = self.hop.place.qmgr
        taken = [route.key for route in self.choice.routes if route.key in group.path.routes]
        if taken and not _has_earlier_target(group, self.hop):
            self.counts[taken[0]] += group.messages  # type: ignore[assignment]
        elif self.is_bound and any(sender == qmgr for sender, _, _ in group.path.routes):
            self.astray += group.messages * (meter.of_group(group) - self.expected)
        else:
            return
        self.messages += group.messages
        self.recorded += group.recorded_on(qmgr)


class Draws:
    """Finds the readings of a period's stored messages.

    Args:
        returned_at: given a host and an hour, says when the host last came back into use without a
            reset of the balancing; None if it did not. `is_thorough` looks through all history.
        snapshot_paths: opens a snapshot, if other draws have planned its puts already.
    """

    def __init__(
        self,
        context: Context,
        rule_set: RuleSet,
        counts: RoutedCounts,
        returned_at: Callable[..., str | None],
        snapshot_paths: Callable[[str], Paths] | None = None,
    ) -> None:
        self._context = context
        self._rule_set = rule_set
        self.counts = counts
        self._returned_at = returned_at
        # Snapshots that differ only in channel status share most of their plans.
        self._snapshot_paths = snapshot_paths or SnapshotPaths(context.lake, rule_set)
        self.paths_of: Callable[[str], Paths] = cache(self._open_paths)
        self.kept = KeptRoutes(context, rule_set, counts, self.paths_of)
        self._visits = cache(self._find_visits)
        self._choices = cache(self._find_choices)
        self._handles = cache(self._open_handles)
        self._loads_under = cache(self._predict_loads)

    def readings(
        self,
        groups: Sequence[Group],
        meter: Meter,
        drawn: float,
        *,
        total: float | None = None,
        is_period: bool = False,
    ) -> Readings:
        """Return the readings of a figure that is `drawn` in the stored rows.

        Args:
            groups: the messages that can count, all of one hour unless `is_period`.
            total: the messages of which the figure is a share; None for a load.
        """
        is_share = total is not None
        pools = self._pools(groups, meter)
        expected = drawn - sum(pool.deviation for pool in pools)
        swings = [
            swing
            for cell in _cells(groups).values()
            if (swing := self._older_choices(cell, meter, is_share=is_share))
        ]
        bound = group_by((pool for pool in pools if pool.is_bound), lambda pool: pool.put.qmgr)
        for sender, own in bound.items():
            sent = [group for group in groups if group.put.qmgr == sender]
            swings += self._bindings(own, sent, meter, is_share=is_share, is_period=is_period)
        by_chance = []
        for pool in pools:
            if reason := self._catching_up(pool):
                swings.append(self._catch_up_swing(pool, reason, is_share=is_share))
            elif pool.is_bound:
                swings.append(_recorded_binding(pool, is_share=is_share))
            elif self._has_pattern(pool):
                swings.append(self._pattern(pool))
            else:
                by_chance.append(pool)

        # Each queue manager has its own rotation, and all of them can be off the same way.
        limits = [self._allowance(pool, pool.reaches) for pool in by_chance]
        rounding = sum(rounding for rounding, _ in limits)
        variance = sum(variance for _, variance in limits)
        is_excused = _is_within(sum(pool.deviation for pool in by_chance), rounding, variance)
        every = Figure(expected, [*swings, *map(_other_starts, by_chance)], total)
        return Readings(
            every, Figure(expected, swings, total) if is_excused else every, bool(pools)
        )

    def streams(self, groups: Iterable[Group]) -> Iterator[Stream]:
        """Yield one hour's messages by snapshot and put."""
        for (hour, snapshot_id, put), cell in _cells(groups).items():
            if put.object_type == ObjectType.QUEUE:
                own = self._handles_in(snapshot_id, hour)
                kept = [each.then for each in self.kept.of(hour, snapshot_id, put)]
                yield Stream(self.paths_of(snapshot_id), put, total_of(cell), own, kept)

    def may_be_bound(self, hour: datetime, snapshot_id: str, put: Put) -> bool:
        """Return whether some of an hour's messages may follow an earlier one on any hop."""
        binds = (self._binds(visit, snapshot_id, hour) for visit in self._visits(snapshot_id, put))
        return any(binds) or bool(self.kept.of(hour, snapshot_id, put))

    def _pools(self, groups: Iterable[Group], meter: Meter) -> list[_Pool]:
        pools: dict[Hashable, _Pool] = {}
        for (hour, snapshot_id, put), cell in _cells(groups).items():
            for choice in self._choices(snapshot_id, put, meter):
                is_bound = self._binds(choice.visit, snapshot_id, hour)
                # Puts share a rotation, but each has its own handles, as has each sender's channel.
                handles = (put.qmgr, choice.visit.flow_hop.hop.place) if is_bound else None
                new_pool = _Pool(choice, snapshot_id, put, is_bound)
                pool = pools.setdefault((choice.routes, handles), new_pool)
                pool.times.add((hour, snapshot_id))
                pool.passing += total_of(cell) * choice.visit.times
                for group in cell:
                    pool.add(group, meter)
        return list(pools.values())

    def _find_choices(self, snapshot_id: str, put: Put, meter: Meter) -> list[_Choice]:
        """Return the choices in a put's flow that matter to a meter."""
        choices = []
        paths = self.paths_of(snapshot_id)
        by_route = partial(meter.by_route, snapshot_id, put)
        for visit in self._visits(snapshot_id, put):
            hop = visit.flow_hop.hop
            if len(hop.branches) <= 1 or hop.plan["choices"] != 1:
                continue
            reached: dict[RouteKey, float] = defaultdict(float)
            counted: dict[RouteKey, float] = defaultdict(float)
            leeways: dict[RouteKey, Extent] = defaultdict(lambda: Extent(0.0, 0.0))
            for branch, portion in by_route(visit.flow_hop):
                # The messages of a route that counts for nothing are not among the groups.
                if (key := _key_of(hop, branch)) and branch.share * portion.total > 0:
                    if visit.is_bound:
                        leeways[key] = leeway(paths, branch, by_route)
                    reached[key] += branch.share * portion.reached
                    counted[key] += branch.share * portion.total
            whole = sum(counted.values())
            routes = [
                _Route(key, part / whole, reached[key] / part, leeways[key])
                for key, part in counted.items()
            ]
            if routes and has_a_stake([route.as_reach() for route in routes]):
                choices.append(_Choice(visit, tuple(routes)))
        return choices

    def _binds(self, visit: Visit, snapshot_id: str, hour: datetime) -> bool:
        """Return whether some of an hour's messages may follow an earlier one at a hop."""
        if not visit.is_bound or visit.is_by_channel:
            return visit.is_bound
        hop = visit.flow_hop.hop
        own = self._handles_in(snapshot_id, hour)
        if own is None:
            return True
        # The counts show that each message made its own choice, so the messages need not be read.
        is_stated = own.handles.is_stated or effective_bind(hop) == Bind.ON_GROUP
        if is_stated and hop.place not in self._bound_puts:
            return False
        return bool(own.handles.movable(hop)[own.hour])

    def _bindings(
        self,
        pools: Sequence[_Pool],
        groups: Sequence[Group],
        meter: Meter,
        *,
        is_share: bool,
        is_period: bool,
    ) -> list[Swing]:
        """Return the swings of one sender's bound pools. `groups` has that sender's messages."""
        swings = [self._binding(pool, is_share=is_share, is_period=is_period) for pool in pools]
        cells = _cells(groups)

        def is_chain(hour: datetime, snapshot_id: str, put: Put) -> bool:
            visits = self._visits(snapshot_id, put)
            bound = [visit for visit in visits if self._binds(visit, snapshot_id, hour)]
            return binds_twice(self.paths_of(snapshot_id), bound)

        has_channel = any(pool.choice.visit.is_by_channel for pool in pools)
        if not (has_channel and any(is_chain(*cell) for cell in cells)):
            return swings

        def find_parts() -> list[Extent] | None:
            hour, snapshot_id, put = min(cells)
            choices = {(*self._routes_of(name, each, meter), each) for _, name, each in cells}
            if len(choices) > 1 or any(pool.recorded or pool.astray for pool in pools):
                return None
            return parts_of_chain(
                self.paths_of(snapshot_id),
                self._visits(snapshot_id, put)[0],
                partial(meter.by_route, snapshot_id, put),
                total_of(groups),
                self._handles_in(snapshot_id, None if is_period else hour),
            )

        return [together(swings).narrowed(find_parts)]

    def _routes_of(self, snapshot_id: str, put: Put, meter: Meter) -> list[tuple[_Route, ...]]:
        return [choice.routes for choice in self._choices(snapshot_id, put, meter)]

    def _binding(self, pool: _Pool, *, is_share: bool, is_period: bool) -> Swing:
        own = None
        if not pool.choice.visit.is_by_channel:
            own = self._handles_in(pool.snapshot_id, None if is_period else min(pool.times)[0])
        if own and (host := self._only_host_at_open(pool)):
            puts = f"{pool.put.target} on {pool.put.qmgr}"
            reason = f"the handles for {puts} were opened while only {host} could be chosen"
            return Swing(Extent(pool.deviation, pool.deviation), f"{reason}, and stay bound to it")
        swing = binding_swing(
            pool.hop,
            [route.as_reach() for route in pool.choice.routes],
            pool.passing * pool.open_part,
            own,
            is_competing=bool(own) and self._is_competing(pool),
            is_rounded=is_share,
        )
        return swing.narrowed(partial(self._exchanged_hosts, pool)) if own else swing

    def _only_host_at_open(self, pool: _Pool) -> str | None:
        """Return the host of all handles of a pool, if their opens had no other to choose."""
        taken = [route for route in pool.choice.routes if pool.counts[route.key]]
        # A later channel's swing is only for the messages that are expected on it.
        binds_again = any(route.leeway != (0.0, 0.0) for route in pool.choice.routes)
        if len(taken) != 1 or binds_again or pool.recorded or pool.astray:
            return None
        return taken[0].key[1] if self.kept.had_one_route(pool.put, pool.times) else None

    def _exchanged_hosts(self, pool: _Pool) -> Sequence[Extent] | None:
        """Return what handles can add if their rotation keeps them apart, as in the draw."""
        routes = pool.choice.routes
        binds_again = any(route.leeway != (0.0, 0.0) for route in routes)
        if binds_again or pool.recorded or pool.astray or self._is_by_factor(pool):
            return None
        turns = frozenset((host, channel or "") for (_, host, channel), *_ in routes)
        is_whole = pool.drawn.sum() == pool.passing
        if is_whole and self.kept.were_opened_in_turn(pool.put, pool.times, turns):
            return _other_starts(pool).possible()
        return None

    def _older_choices(
        self, cell: Sequence[Group], meter: Meter, *, is_share: bool
    ) -> Swing | None:
        """Return the swing of the handles that can be on a route which new opens no longer get.

        `cell` has the messages of one put, hour and snapshot.
        """
        hour, snapshot_id, put = cell[0].hour, cell[0].snapshot_id, cell[0].put
        kept_choices = self.kept.of(hour, snapshot_id, put)
        if not kept_choices:
            return None
        paths = self.paths_of(snapshot_id)
        by_route = partial(meter.by_route, snapshot_id, put)
        pooled = {
            choice.visit.flow_hop.hop.place
            for choice in self._choices(snapshot_id, put, meter)
            if self._binds(choice.visit, snapshot_id, hour)
        }
        messages = total_of(cell)
        down = up = moved = 0.0
        astray: dict[Put, float] = {}
        reason = ""
        parts: list[Extent] = []
        for kept in kept_choices:
            hop = kept.now.hop
            usual = long_run_reach(by_route(kept.now))
            reaches = reaches_of(paths, kept.then, by_route)
            # The swings of the routes that new opens get are there already.
            current = reaches_of(paths, kept.now, by_route)
            if not (reaches and current and has_a_stake([*reaches, *current])):
                continue
            least = min(reach.least for reach in current)
            most = max(reach.most for reach in current)
            if hop.place not in pooled:
                least = sum(reach.share * reach.least for reach in current)
                most = sum(reach.share * reach.most for reach in current)
                astray[hop.place] = _astray(cell, hop, meter, usual)
            count = self._messages_of(kept, cell, kept_choices)
            down += count * max(least - min(reach.least for reach in reaches), 0.0)
            up += count * max(max(reach.most for reach in reaches) - most, 0.0)
            moved += count
            own = None if kept.is_by_channel else self._handles_in(snapshot_id, hour)
            reason = reason or (own.handles.reason(hop) if own else channel_reason(hop.place.qmgr))
            if kept.is_only_handle and len(kept_choices) == 1 and not pooled:
                parts = [
                    Extent(count * (each.least - usual), count * (each.most - usual))
                    for each in reaches
                ]
        if not reason:
            return None

        drawn = sum(astray.values())
        # A few messages of a handle from the hour before are rounded away, like a small handle.
        if is_share and max(moved, abs(drawn)) <= FEW_MESSAGES < messages:
            parts = [Extent(0.0, 0.0)]
        room = messages * max(1 - meter.of_put(snapshot_id, put), 0.0)
        # The draw is a reading too, and can have other handles whose open had only a lost route.
        parts = parts or [Extent(min(-min(down, messages), drawn), max(min(up, room), drawn))]
        return Swing.among([Extent(low - drawn, high - drawn) for low, high in parts], reason)

    def _messages_of(
        self, kept: KeptChoice, cell: Sequence[Group], kept_choices: Iterable[KeptChoice]
    ) -> float:
        """Return the most messages of a cell that can follow a kept choice."""
        messages = kept.messages_among(cell)
        hour, snapshot_id, put = cell[0].hour, cell[0].snapshot_id, cell[0].put
        place = kept.now.hop.place
        visits = self._visits(snapshot_id, put)
        places = [visit.flow_hop.hop.place for visit in visits]
        if not kept.is_by_channel or place not in places:
            return messages
        # A gateway gets only its share, unless a handle before it can send it everything.
        position = places.index(place)
        kept_at = {each.now.hop.place for each in kept_choices}
        is_fed_by_handle = any(
            visit.flow_hop.hop.place in kept_at or self._binds(visit, snapshot_id, hour)
            for visit in visits[:position]
            if visit is visits[0] or place in visit.flow_hop.next_hops
        )
        return messages if is_fed_by_handle else ceil(messages * visits[position].times)

    def _has_pattern(self, pool: _Pool) -> bool:
        """Return whether some route of a pool misses its share by more than rounding and chance."""
        return not all(
            _is_within(excess, *self._allowance(pool, only_this))
            for excess, only_this in zip(pool.excess, np.eye(len(pool.shares)), strict=True)
        )

    def _pattern(self, pool: _Pool) -> Swing:
        """Return the swing of a pool whose messages clearly do not follow the weights."""
        as_drawn = Extent(pool.deviation, pool.deviation)
        if self._rule_set.exit_function:
            return Swing(as_drawn, "the workload exit chooses so")
        if pool.open_part <= NEGLIGIBLE:
            return Swing(as_drawn, _RECORDED_REASON)
        if self._is_competing(pool):
            return Swing(as_drawn, _COMPETITION_REASON)
        if np.ptp(pool.shares) <= NEGLIGIBLE:
            return _other_starts(pool)._replace(reason=ORDER_REASON)
        # Routes with different weights cannot just change places. As many messages as keep to the
        # pattern in this draw can take any one route in another.
        messages = pool.drawn.sum()
        room = messages * np.where(pool.excess > 0, 1 - pool.shares, pool.shares)
        in_step = messages * float((np.abs(pool.excess) / room).max())
        ends = [in_step * (reach - pool.expected) for reach in pool.reaches]
        return Swing.among(_points(pool, [pool.deviation, *ends]), ORDER_REASON)

    def _catching_up(self, pool: _Pool) -> str:
        """Explain that a route of a pool catches up on turns that it missed; blank if none does."""
        if pool.open_part <= NEGLIGIBLE or not self._is_by_factor(pool):
            return ""
        # The order of the puts leaves each channel's total as it is, and catching up does not.
        turns = self._all_turns(pool)
        excess = turns - turns.sum() * pool.shares
        ahead = int(excess.argmax())
        rounding, _ = self._allowance(pool, np.eye(len(turns))[ahead])
        if excess[ahead] <= rounding + NEGLIGIBLE:
            return ""
        host = pool.choice.routes[ahead].key[1]
        last_hour, _ = max(pool.times)
        time = self._returned_at(host, last_hour, is_thorough=False)
        if time is None and not self._is_competing(pool):
            time = self._returned_at(host, last_hour, is_thorough=True)
        if time is None:
            return ""
        return (
            f"clwl assumes that {host} catches up on the turns that it missed before {time}, as "
            "after RESUME QMGR or PUT(ENABLED). MQ may instead restart its balancing. MQ's records "
            "of the routes would show which it did"
        )

    def _catch_up_swing(self, pool: _Pool, reason: str, *, is_share: bool) -> Swing:
        """Return the swing between catching up and a reset. A share counts only the reset."""
        loads = self._loads_under(pool.snapshot_id)
        sampled = loads.competing_shares(pool.hop.place) if loads else {}
        shares = [
            sampled.get((key[1], key[2] or ""), share) for key, share, *_ in pool.choice.routes
        ]
        reset = pool.drawn.sum() * float((np.array(shares) - pool.shares) @ pool.reaches)
        if is_share:
            return Swing(Extent(reset, reset), _COMPETITION_REASON)
        return Swing.among([Extent(each, each) for each in (reset, pool.deviation)], reason)

    def _allowance(self, pool: _Pool, reaches: _ByRoute) -> tuple[float, float]:
        """Return the messages by which a rotation is rounded, and the variance that chance adds."""
        offsets = reaches - pool.shares @ reaches
        # An hour can begin and end anywhere in a rotation. With equal weights, it is whole
        # rotations and one part of another. A new snapshot can interrupt it.
        parts = 2 if self._is_by_factor(pool) else 1
        parts *= len({snapshot_id for _, snapshot_id in pool.times})
        messages = pool.drawn.sum()
        turns = self._all_turns(pool).sum()
        others = max(1 - messages / turns, 0.0) if turns else 0.0
        variance = messages * float(pool.shares @ offsets**2) * others
        return parts * float(np.abs(offsets).sum()) / 2, variance

    def _all_turns(self, pool: _Pool) -> _ByRoute:
        """Return the choices of each route for all queues. Only remote routes have such counts."""
        turns = self.counts.turns
        return np.array(
            [
                sum(turns[*time, key] for time in pool.times) if key[2] else pool.counts[key]
                for key, *_ in pool.choice.routes
            ],
            np.float64,
        )

    def _is_by_factor(self, pool: _Pool) -> bool:
        weights = {branch.route[c.CLWLWGHT] for branch in pool.hop.branches if branch.route}
        return weights != {DEFAULT_WEIGHT} or self._rule_set.semantics.by_factor

    def _is_competing(self, pool: _Pool) -> bool:
        loads = self._loads_under(pool.snapshot_id)
        return bool(loads and loads.is_competing(pool.hop.place))

    def _open_paths(self, snapshot_id: str) -> Paths:
        paths = self._snapshot_paths(snapshot_id)
        paths.explore(self.snapshots)  # One planning pass is much faster than one for each put.
        return paths

    def _find_visits(self, snapshot_id: str, put: Put) -> list[Visit]:
        return list(visits_of(self.paths_of(snapshot_id).flow(put), put))

    @cached_property
    def _bound_puts(self) -> set[Put]:
        return {group.put for group in self.counts.groups if group.path.is_bound}

    @cached_property
    def snapshots(self) -> dict[Put, set[str]]:
        """The snapshots under which each put was made."""
        snapshots = defaultdict(set)
        for group in self.counts.groups:
            snapshots[group.put].add(group.snapshot_id)
        return snapshots

    @cached_property
    def traffic(self) -> HourlyPuts | None:
        """All puts of the period. Like the stored groups, they have no length or persistence."""
        if not self.counts.groups:
            return None
        context = self._context
        paths = self.paths_of(self.counts.groups[0].snapshot_id)
        traffic = hourly_puts(context.lake, paths, null_open_id=context.settings.null_open_id)
        if traffic is None:
            return None
        messages: dict[Put, NDArray[np.float64]] = {}
        for put, by_hour in traffic.messages.items():
            plain = replace(put, length=0, persistence=Persistence.UNKNOWN)
            messages[plain] = messages.get(plain, 0) + by_hour
        return replace(traffic, messages=messages)

    def _open_handles(self, snapshot_id: str, *, is_period: bool = False) -> Handles | None:
        traffic = self.traffic
        if not (traffic and traffic.handles):
            return None
        return replace(
            traffic.handles,
            paths=self.paths_of(snapshot_id),
            puts=traffic.messages,
            hours=[None] if is_period else traffic.hours,
        )

    def _handles_in(self, snapshot_id: str, hour: datetime | None) -> HandlesInHour | None:
        """Return the handles of an hour, or of the whole period for None."""
        handles = self._handles(snapshot_id, is_period=hour is None)
        if handles is None or hour not in handles.hours:
            return None
        return HandlesInHour(handles, handles.hours.index(hour))

    def _predict_loads(self, snapshot_id: str) -> Loads | None:
        if self.traffic is None:
            return None
        traffic = replace(self.traffic, handles=self._handles(snapshot_id, is_period=False))
        ((_, loads),) = loads_during(self.paths_of(snapshot_id), traffic)
        return loads


def _cells(groups: Iterable[Group]) -> dict[tuple[datetime, str, Put], list[Group]]:
    return group_by(groups, attrgetter("hour", "snapshot_id", "put"))


def _key_of(hop: Hop, branch: Branch) -> RouteKey | None:
    route = branch.route
    if not route:
        return None
    return hop.place.qmgr, route[c.DEST_QMGR], None if route[c.IS_LOCAL] else route[c.CHANNEL]


def _astray(cell: Iterable[Group], hop: Hop, meter: Meter, usual: float) -> float:
    """Return what the draw added by binding messages to routes that a hop no longer has."""
    qmgr = hop.place.qmgr
    current = {_key_of(hop, branch) for branch in hop.branches}
    return sum(
        (group.messages - group.recorded_on(qmgr)) * (meter.of_group(group) - usual)
        for group in cell
        if group.path.is_bound
        and (current.isdisjoint(group.path.routes) or _has_earlier_target(group, hop))
        and any(sender == qmgr for sender, _, _ in group.path.routes)
    )


def _has_earlier_target(group: Group, hop: Hop) -> bool:
    """Return whether some messages are bound to a queue that their alias no longer names."""
    names = {branch.route[c.DEST_OBJECT] for branch in hop.branches if branch.route}
    return group.path.is_bound and names.isdisjoint(group.path.used_names)


def _is_within(deviation: float, rounding: float, variance: float) -> bool:
    return abs(deviation) <= rounding + _DEVIATIONS * sqrt(variance) + NEGLIGIBLE


def _recorded_binding(pool: _Pool, *, is_share: bool) -> Swing:
    """Return what the bindings that MQ has recorded add. That is a fact, and not a reading."""
    added = pool.deviation * (1 - pool.open_part)
    if is_share and abs(added) <= FEW_MESSAGES / 2:  # A small handle is rounded whole.
        added = 0.0
    return Swing(Extent(added, added), f"{_RECORDED_REASON}, which handles or groups are bound to")


def _other_starts(pool: _Pool) -> Swing:
    """Return the swing of a rotation: another start gives each route what another one had."""
    excess = np.sort(pool.excess)
    reaches = np.sort(pool.reaches)
    ends = [float(excess[::-1] @ reaches), float(excess @ reaches)]
    values, routes = np.unique(reaches.round(9), return_counts=True)
    if len(values) == 2 and routes.min() == 1:  # noqa: PLR2004
        # One route differs from all others, so only its own messages matter.
        sign = 1 if routes[1] == 1 else -1
        parts = _points(pool, sign * excess * (values[1] - values[0]))
    else:
        least, most = _points(pool, ends)
        parts = [Extent(least.least, most.most)]
    if np.abs(excess).max() < 1 and np.isin(reaches, (0, 1)).all():
        # With weights, a start can round up what this one has rounded down on every route.
        expected = round(pool.drawn.sum() * pool.expected, 6)
        parts += _points(pool, [floor(expected) - expected, ceil(expected) - expected])
    return Swing.among(parts, ROTATION_REASON)


def _points(pool: _Pool, deviations: Iterable[float]) -> list[Extent]:
    """Return what other starts can add, given what they would add if no route were recorded."""
    lowest, highest = pool.drawn.sum() * (np.sort(pool.reaches)[[0, -1]] - pool.expected)
    possible = (min(max(each, lowest), highest) for each in deviations)
    moved = (pool.deviation + pool.open_part * (each - pool.deviation) for each in possible)
    return [Extent(float(each), float(each)) for each in moved]
