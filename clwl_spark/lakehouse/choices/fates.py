"""Follow a message on a route that the draw need not have taken, until any wait has ended."""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from math import isfinite
from typing import Final, NamedTuple

from clwl_spark.lakehouse.choices.history import History, as_routes
from clwl_spark.lakehouse.choices.uses import RouteKey, route_key
from clwl_spark.mq.algorithm.resolution import binds_channel
from clwl_spark.mq.algorithm.transmit import current_xmitq
from clwl_spark.mq.vocabulary import Disposition, FailedStep, Reason
from clwl_spark.routing.links.legs import (
    NO_STATUS,
    SETTLED,
    Leg,
    LegEnding,
    LegResult,
    evaluate_legs,
)
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Ending, Put, refused_ending
from clwl_spark.routing.paths.put_plans import PutPlan, alter_queue, surviving
from clwl_spark.routing.paths.queues import max_depth, overflow_ending
from clwl_spark.routing.plans.snapshot_paths import Subject
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import DAY

_HELD_UP: Final = (Disposition.WAITING, Disposition.BLOCKING)
_LONGEST_WAIT: Final = 7 * DAY
_NEGLIGIBLE: Final = 1e-6


class Trip(NamedTuple):
    """A put on one route.

    Attributes:
        reopens: the handle is a channel's, which opens the queue again if the route is gone (P51).
    """

    put: Put
    route: RouteKey
    cluster: str
    in_group: bool
    is_bound: bool
    reopens: bool

    def over(self, key: RouteKey, route: Row) -> "Trip":
        return self._replace(route=key, cluster=route[c.CHANNEL_CLUSTER])

    def candidate_in(self, plan: PutPlan) -> Row | None:
        """Return a plan's candidate on the same channel. It can be for another queue."""
        candidates = (row for row in plan.candidates if route_key(row).turn == self.route.turn)
        return next(candidates, None)


class Backlog(NamedTuple):
    """A transmission queue on which messages wait, and the failure of those that do not fit."""

    max_depth: float
    overflow: Ending


class Fate(NamedTuple):
    """What becomes of the messages of a trip, whatever the later hops choose.

    Attributes:
        problems: the ways in which they can fail, or in which their arrival is unknown.
        harmed: the share of them that fails in the long run.
        backlogs: the queues with a limit on which they wait, even if they arrive afterwards.
        handles: the later puts whose channel keeps the route that it has chosen.
        stops: the messages wait or end on this hop, so no older handle of a later one applies.
    """

    problems: tuple[Ending, ...] = ()
    harmed: float = 0.0
    backlogs: tuple[Backlog, ...] = ()
    handles: tuple[Put, ...] = ()
    stops: bool = False

    @property
    def is_held_up(self) -> bool:
        return any(ending.disposition in _HELD_UP for ending in self.problems)

    @property
    def always_fails(self) -> bool:
        # A channel's handle can keep a route that a new open would not take.
        return self.harmed > 1 - _NEGLIGIBLE and (self.stops or not self.handles)

    def followed_by(self, later: "Fate") -> "Fate":
        """Return the fate of held-up messages that try again under a later snapshot."""
        failed = [ending for ending in self.problems if ending.disposition not in _HELD_UP]
        problems = tuple(dict.fromkeys((*failed, *later.problems)))
        return self._replace(problems=problems, harmed=later.harmed)


class _Known(NamedTuple):
    """A fate, which holds in all snapshots that agree with one on the status of some channels."""

    fate: Fate
    subjects: tuple[Subject, ...]
    stand_in: str


class Fates:
    """Follows trips through a lake's snapshots."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._known: dict[tuple[Trip, bool], list[_Known]] = defaultdict(list)

    def follow(self, trips: Mapping[str, Collection[Trip]]) -> dict[tuple[str, Trip], Fate]:
        """Return the fate of each snapshot's trips. A wait must end within a week."""
        periods = self._history.periods
        if not trips:
            return {}
        since = min(periods[name].start for name in trips)
        until = max(periods[name].stop for name in trips) + _LONGEST_WAIT

        fates: dict[tuple[str, Trip], Fate] = {}
        held_since: dict[Trip, list[str]] = defaultdict(list)
        for name in self._history.during(since, until):
            for trip, later in self._retry(name, list(held_since)).items():
                for origin in held_since[trip]:
                    fates[origin, trip] = fates[origin, trip].followed_by(later)
                if not later.is_held_up:
                    del held_since[trip]
            for trip, fate in self._under(name, trips.get(name, ()), is_queued=False).items():
                fates[name, trip] = fate
                if fate.is_held_up:
                    held_since[trip].append(name)
        return fates

    def _retry(self, name: str, trips: Sequence[Trip]) -> dict[Trip, Fate]:
        """Return the fates of held-up messages. Those that are not bound can be reallocated."""
        plans = self._history.plans(name, {trip.put for trip in trips if not trip.is_bound})
        next_trips = {trip: [trip] for trip in trips}
        for trip in trips:
            routes = {} if trip.is_bound else as_routes(surviving(plans[trip.put].candidates))
            if routes and all(key.turn != trip.route.turn for key in routes):
                next_trips[trip] = [trip.over(key, route) for key, route in routes.items()]
        fates = self._under(name, set().union(*next_trips.values()), is_queued=True)
        return {
            trip: Fate(
                problems=tuple(ending for other in others for ending in fates[other].problems),
                harmed=sum(fates[other].harmed for other in others) / len(others),
            )
            for trip, others in next_trips.items()
        }

    def _under(self, name: str, trips: Collection[Trip], *, is_queued: bool) -> dict[Trip, Fate]:
        """Return the fates of some trips under one snapshot, before any wait has ended."""
        name = self._history.original(name)
        stand_in = self._history.stand_in
        fates = {
            trip: known.fate
            for trip in trips
            for known in self._known[trip, is_queued]
            if stand_in(name, known.subjects) == known.stand_in
        }
        new_trips = [trip for trip in trips if trip not in fates]
        if not new_trips:
            return fates

        paths = self._history.paths(name)
        plans = self._history.plans(name, {trip.put for trip in new_trips})
        legs = [_leg(name, number, trip, plans[trip.put]) for number, trip in enumerate(new_trips)]
        by_leg = {
            number: replace(plans[trip.put], plan=plans[trip.put].plan | {c.SNAPSHOT_ID: name})
            for number, trip in enumerate(new_trips)
        }
        results = evaluate_legs(
            paths, legs, by_leg, is_last=False, expects=True, is_queued=is_queued
        )
        # The hops after a wait have not been planned yet, and one pass is enough for all.
        paths.explore(result.to for result in results if result.to)
        for trip, result in zip(new_trips, results, strict=True):
            fates[trip], qmgrs = _fate(paths, trip, plans[trip.put], result)
            subjects = tuple((c.QMGR, qmgr) for qmgr in sorted(qmgrs))
            known = _Known(fates[trip], subjects, stand_in(name, subjects))
            self._known[trip, is_queued].append(known)
        return fates


def _leg(snapshot_id: str, number: int, trip: Trip, plan: PutPlan) -> Leg:
    dest_qmgr, channel, dest_object = trip.route
    candidate = trip.candidate_in(plan) or {}
    return Leg(
        snapshot_id=snapshot_id,
        plan_id=number,
        at_qmgr=trip.put.qmgr,
        reason=candidate.get(c.PUT_REASON) or 0,
        dest_qmgr=dest_qmgr,
        dest_object=dest_object,
        channel=channel or None,
        cluster=trip.cluster,
        xmitq=current_xmitq(channel, dest_qmgr, plan.xmitqs) if channel else None,
        is_local=not channel,
        bound=trip.is_bound,
        bind=trip.put.bind,
        in_group=trip.in_group,
        persistence=trip.put.persistence,
        arrival="",
        msg_length=trip.put.length or None,
    )


def _fate(paths: Paths, trip: Trip, plan: PutPlan, result: LegResult) -> tuple[Fate, set[str]]:
    """Return a trip's fate, and the queue managers whose channel status it depends on."""
    network = paths.network
    later_hops = paths.flow(result.to).hops if result.to else []
    qmgrs = {trip.put.qmgr, trip.route.host, *(hop.place.qmgr for hop in later_hops)}
    if trip.reopens and trip.candidate_in(plan) is None:
        return Fate(), qmgrs

    endings: Sequence[LegEnding] = result.endings
    if not trip.route.channel:
        # The plan does not list the earlier target of an alias.
        instance = as_routes(plan.candidates).get(trip.route)
        instance = instance or network.queue(trip.put.qmgr, trip.route.dest_object)
        if instance.get(c.PUT_ENABLED) is False:
            endings = [LegEnding(_refused_locally(paths, trip))]
    problems = tuple(
        # A diagnosis can be a function of the network, which cannot leave a private session.
        replace(ending, diagnosis=ending.detail_and_fix(), root=None, plan=None)
        for ending, _, _ in endings
        if (ending.is_harm or ending.is_unknown) and ending.cause != NO_STATUS
    )
    waiting = [ending for ending in problems if ending.disposition == Disposition.WAITING]
    fate = Fate(
        problems,
        harmed=sum(copies for ending, copies, _ in endings if ending.is_harm),
        backlogs=tuple(
            Backlog(depth, overflow_ending(network, ending.qmgr, ending.queue))
            for ending in waiting
            if isfinite(depth := max_depth(network, ending.qmgr, ending.queue))
        ),
        handles=tuple(
            hop.place
            for hop in later_hops
            if len(hop.candidates) > 1
            and binds_channel(hop.place.request(""), hop.plan[c.KIND], hop.plan[c.BIND_DEFAULT])
            and not all(route[c.IS_LOCAL] for route in hop.routes)
        ),
        stops=result.arrival == SETTLED,
    )
    return fate, qmgrs


def _refused_locally(paths: Paths, trip: Trip) -> Ending:
    """Return the ending of a put that is bound to its own queue manager's disabled queue (P46)."""
    qmgr = trip.put.qmgr
    name = trip.route.dest_object
    queue = paths.network.queue(qmgr, name)
    text = f"{name} on {qmgr} has PUT(DISABLED)"
    fix = f"{alter_queue(queue, PUT=True)} on {qmgr}" if queue else ""
    cause = FailedStep.LOCAL_QUEUE.value
    return refused_ending(qmgr, Reason.PUT_INHIBITED, cause, name, (text, fix))
