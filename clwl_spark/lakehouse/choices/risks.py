"""Find the puts whose messages arrive under some readings of the unknown choices, but not all.

Reading handles and planning earlier snapshots is costly. So every route that a cohort might have
had is tried first, and only the puts that can fail on one are examined exactly.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from clwl_spark.lakehouse.backlogs.routes import plan_privately
from clwl_spark.lakehouse.choices.certainty import Outlook, doomed_targets
from clwl_spark.lakehouse.choices.cohorts import Chooser, Cohort, Draw
from clwl_spark.lakehouse.choices.fates import Fate, Fates, Trip
from clwl_spark.lakehouse.choices.history import History, Open, Routes, as_routes, merged
from clwl_spark.lakehouse.choices.past import Past, read_past
from clwl_spark.lakehouse.choices.uses import (
    PutKind,
    RouteKey,
    Use,
    read_candidates,
    read_put_kinds,
    read_uses,
    usable,
)
from clwl_spark.lakehouse.counts.dispositions import EndingCount
from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import Disposition, NullOpenId
from clwl_spark.routing.links.hops import HopReader
from clwl_spark.routing.paths.model import Ending, Put
from clwl_spark.routing.paths.put_plans import surviving
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import FIRST

_TOO_LONG: Final = frozenset({2030, 2031, 2218})
_SURE_MESSAGES: Final = 2
"""A route that expects this many messages gets at least one, wherever its rotation starts."""

_Drawn = Mapping[tuple[Put, Put, str], Mapping[RouteKey | None, bool]]
"""By target, place and snapshot, the routes of the draw, and whether messages wait on each."""
_RoutesOf = Callable[[History, Sequence[Cohort]], list[Routes]]


class Risk(NamedTuple):
    """A way in which a cohort's messages fail, or have an unknown end, if they take one route.

    Attributes:
        is_drawn: the stored rows take that route too, and so show what really follows from it.
        is_doomed: some messages of the cohort's target fail under every reading.
    """

    cohort: Cohort
    route: RouteKey
    ending: Ending
    is_drawn: bool
    is_doomed: bool

    def as_failure(self) -> EndingCount:
        cohort = self.cohort
        return EndingCount(cohort.snapshot_id, self.ending, cohort.target, cohort.messages)

    def explains(self, failure: EndingCount) -> bool:
        """Return whether a stored failure may be due to the choice that the draw has made."""
        is_same_cause = failure.ending.stored_cause == self.ending.stored_cause
        # Any put's messages can wait behind one that blocks their channel.
        is_behind_block = (
            self.ending.disposition == Disposition.BLOCKING
            and failure.ending.disposition == Disposition.WAITING
        )
        is_own = failure.put == self.cohort.target
        is_certain = self.is_doomed or self.cohort.is_partly_shown
        return is_same_cause and (is_own or is_behind_block) and not is_certain


def find_risks(
    counts: Counts, lake: Lake, rule_set: RuleSet, null_open_id: NullOpenId | None
) -> list[Risk]:
    """Return the risks of some counted messages.

    Args:
        lake: has the snapshots and messages of all time.
        null_open_id: what the user has stated; None = nothing.
    """
    history = History(lake, rule_set)
    uses, failed = read_uses(counts)
    uses = [use for use in uses if use.snapshot_id in history.periods]
    if not uses:
        return []
    candidates = read_candidates(counts.lake, uses)
    may_be_kept = [
        use
        for use in uses
        if use.is_bound
        or use.has_channel_handle
        or (use.hop == 1 and null_open_id != NullOpenId.OWN)
    ]
    places = {use.place for use in may_be_kept}
    definitions = read_past(lake, history, places, is_complete=False)
    places = set(filter(definitions.may_have_lost_route, places))
    shrunk = {
        use.target for use in may_be_kept if use.place in places or use.is_on_lost_route(candidates)
    }
    choosing = {plan_id for plan_id, own in candidates.items() if len(own) > 1}
    targets = shrunk | {use.target for use in uses if use.plan[c.PLAN_ID] in choosing}
    if not targets:
        return []

    uses = [use for use in uses if use.happens and use.target in targets]
    kinds = _without_harmless_lengths(read_put_kinds(counts.lake, targets), lake, history, uses)
    draw = Draw(counts, lake, uses, kinds, null_open_id)
    drawn = _drawn_routes(uses)
    rough = draw.rough_cohorts()
    suspects = targets & failed.keys()
    suspects |= shrunk & {cohort.target for cohort in rough if cohort.is_bound}
    unproven = {
        cohort: routes
        for cohort, use in zip(rough, uses, strict=True)
        if cohort.target not in suspects
        and use.plan[c.PLAN_ID] in choosing
        and (routes := _untried_routes(cohort, candidates[use.plan[c.PLAN_ID]], drawn))
    }
    if unproven:
        suspects |= plan_privately(partial(_screen, unproven, drawn, rule_set), lake, rule_set)
    if not suspects:
        return []
    cohorts = draw.only(suspects).cohorts()
    past = read_past(lake, history, {cohort.place for cohort in cohorts})
    return plan_privately(partial(_examine, cohorts, past, drawn, failed, rule_set), lake, rule_set)


def _without_harmless_lengths(
    kinds: Mapping[Put, Sequence[PutKind]], lake: Lake, history: History, uses: Sequence[Use]
) -> Mapping[Put, Sequence[PutKind]]:
    """Treat the lengths below every MAXMSGL as unknown, so that fewer routes need to be tried."""
    if not any(kind.longest for own in kinds.values() for kind in own):
        return kinds
    heads = sorted({history.original(history.paths.heads[use.snapshot_id]) for use in uses})
    harmless = min(HopReader(lake, history.paths).length_limits(heads), default=0)
    return {
        target: [kind._replace(longest=0) if kind.longest <= harmless else kind for kind in own]
        for target, own in kinds.items()
    }


def _untried_routes(cohort: Cohort, candidates: Sequence[Row], drawn: _Drawn) -> Routes:
    """Return the routes that a cohort may have had, and on which the draw proves nothing."""
    routes = as_routes(usable(candidates) if cohort.is_bound else surviving(candidates))
    # The longest message need not have been among those on a route of the draw.
    tried = () if cohort.put.length and len(routes) > 1 else drawn.get(_choice_of(cohort), {})
    return {key: row for key, row in routes.items() if key not in tried}


def _drawn_routes(uses: Sequence[Use]) -> _Drawn:
    drawn: dict[tuple[Put, Put, str], dict[RouteKey | None, bool]] = defaultdict(dict)
    for use in uses:
        routes = drawn[use.target, use.place, use.snapshot_id]
        routes[use.route] = routes.get(use.route, False) or use.waits
    return dict(drawn)


class _Examined(NamedTuple):
    """A cohort's routes, the fate on each, and those of the draw with whether messages wait."""

    cohort: Cohort
    routes: Routes
    fates: Mapping[RouteKey, Fate]
    drawn: Mapping[RouteKey | None, bool]


def _screen(
    untried: Mapping[Cohort, Routes], drawn: _Drawn, rule_set: RuleSet, source: TableSource
) -> set[Put]:
    """Return the puts that may be at risk, among some whose messages all arrive in the draw."""

    def untried_routes(history: History, cohorts: Sequence[Cohort]) -> list[Routes]:
        by_cohort = dict(untried)
        # Only the gateways that the draw avoids have no stored plan.
        unplanned = (cohort for cohort in cohorts if cohort not in untried)
        for name, own in group_by(unplanned, lambda cohort: cohort.snapshot_id).items():
            plans = history.plans(name, {cohort.place for cohort in own})
            for cohort in own:
                by_cohort[cohort] = _untried_routes(cohort, plans[cohort.place].candidates, drawn)
        return [by_cohort[cohort] for cohort in cohorts]

    in_order = sorted(untried, key=lambda cohort: cohort.first_put)
    return {
        examined.cohort.target
        for examined in _follow(History(source, rule_set), in_order, drawn, untried_routes)
        if any(fate.problems or fate.backlogs for fate in examined.fates.values())
    }


def _examine(
    cohorts: Sequence[Cohort],
    past: Past,
    drawn: _Drawn,
    failed: Mapping[Put, float],
    rule_set: RuleSet,
    source: TableSource,
) -> list[Risk]:
    """Return the risks of some cohorts. `failed` counts the draw's harm by target."""

    def routes_at_open(history: History, cohorts: Sequence[Cohort]) -> list[Routes]:
        return [merged(opens) for opens in possible_opens(history, past, cohorts)]

    followed = _follow(History(source, rule_set), cohorts, drawn, routes_at_open)
    followed = _with_overflows(followed)
    doomed = doomed_targets([_outlook(examined, failed) for examined in followed])
    return [
        risk
        for examined in followed
        for risk in _risks(examined, is_doomed=examined.cohort.target in doomed)
    ]


def _choice_of(cohort: Cohort) -> tuple[Put, Put, str]:
    return cohort.target, cohort.place, cohort.snapshot_id


def _follow(
    history: History, cohorts: Sequence[Cohort], drawn: _Drawn, routes_of: _RoutesOf
) -> list[_Examined]:
    """Find the fates on all routes of some cohorts, and of the gateways that the draw avoids."""
    fates = Fates(history)
    followed: list[_Examined] = []
    seen = set(drawn)
    while cohorts:
        routes = routes_of(history, cohorts)
        trips = [_trips(*pair) for pair in zip(cohorts, routes, strict=True)]
        by_snapshot: dict[str, dict[Trip, None]] = defaultdict(dict)
        for cohort, own_trips in zip(cohorts, trips, strict=True):
            by_snapshot[cohort.snapshot_id] |= dict.fromkeys(own_trips)
        found = fates.follow(by_snapshot)

        at_gateways = []
        for cohort, own_routes, own_trips in zip(cohorts, routes, trips, strict=True):
            own_fates = {trip.route: found[cohort.snapshot_id, trip] for trip in own_trips}
            own_drawn = drawn.get(_choice_of(cohort), {})
            followed.append(_Examined(cohort, own_routes, own_fates, own_drawn))
            for route, fate in own_fates.items():
                for put in () if route in own_drawn or fate.stops else fate.handles:
                    at_gateway = on_gateway(cohort, put)
                    if _choice_of(at_gateway) not in seen:
                        seen.add(_choice_of(at_gateway))
                        at_gateways.append(at_gateway)
        cohorts = at_gateways
    return followed


def _trips(cohort: Cohort, routes: Routes) -> list[Trip]:
    reopens = cohort.chooser == Chooser.CHANNEL
    trip = Trip(cohort.put, RouteKey("", "", ""), "", cohort.in_group, cohort.is_bound, reopens)
    return [trip.over(key, route) for key, route in routes.items()]


def on_gateway(cohort: Cohort, put: Put) -> Cohort:
    """Return a cohort as it would be on a gateway whose channel's handle the draw does not show."""
    return cohort._replace(
        place=Put.of(put.request("")),
        put=put,
        hop=cohort.hop + 1,
        route=None,
        chooser=Chooser.CHANNEL,
        opened_under=None,
        choices=0,
        shown=frozenset(),
        recorded_at=None,
    )


def possible_opens(history: History, past: Past, cohorts: Sequence[Cohort]) -> list[list[Open]]:
    """Return the snapshots under which each cohort can have chosen, with its routes in each.

    The routes to other hosts than those that MQ has recorded are left out.
    """
    pairs = [(cohort, _snapshots_at_open(history, past, cohort)) for cohort in cohorts]
    at_opens = history.open_routes({(name, each.place) for each, names in pairs for name in names})

    # A handle of unknown age can also be older than an outage whose start the lake lacks.
    ends: dict[Cohort, list[str]] = {}
    places: dict[str, set[Put]] = defaultdict(set)
    for cohort, names in pairs:
        if cohort.opened_under not in history.periods and cohort.recorded_at is None:
            with_routes = [name for name in names if at_opens[name, cohort.place]]
            ends[cohort] = with_routes[:1] + with_routes[-1:]
            for name in ends[cohort]:
                places[name].add(cohort.place)
    healthy = {name: history.routes_without_outages(name, own) for name, own in places.items()}

    all_opens = []
    for cohort, names in pairs:
        before_outages = (healthy[name].get(cohort.place) for name in ends.get(cohort, ()))
        opens = [Open(None, routes) for routes in before_outages if routes]
        opens += [Open(name, at_opens[name, cohort.place]) for name in names]
        all_opens.append([each.to(cohort.shown) if cohort.shown else each for each in opens])
    return all_opens


def _snapshots_at_open(history: History, past: Past, cohort: Cohort) -> list[str]:
    """Return the snapshots under which a cohort can have chosen, in order."""
    if cohort.opened_under in history.periods:
        return [cohort.opened_under]
    times = past.last_times(cohort.place, cohort.recorded_at or FIRST, cohort.first_put)
    return list(dict.fromkeys(map(history.original, history.in_force(times))))


def _with_overflows(followed: Sequence[_Examined]) -> list[_Examined]:
    """Add the failures of bound messages that wait, and are more than their queue can hold."""
    waiting: Counter[Ending] = Counter()
    for cohort, _, fates, _ in followed:
        overflows = {backlog.overflow for fate in fates.values() for backlog in fate.backlogs}
        waiting.update(dict.fromkeys(overflows, cohort.messages * cohort.is_bound))

    def with_overflow(fate: Fate) -> Fate:
        full = [overflow for depth, overflow in fate.backlogs if waiting[overflow] > depth]
        return fate._replace(problems=(*fate.problems, *full), harmed=1.0) if full else fate

    return [
        examined._replace(fates={key: with_overflow(fate) for key, fate in examined.fates.items()})
        for examined in followed
    ]


def _outlook(examined: _Examined, failed: Mapping[Put, float]) -> Outlook:
    cohort = examined.cohort

    def fails(route: RouteKey, fate: Fate) -> bool:
        # The draw has its own cohorts for the later choices, unless the messages wait first.
        together = cohort.messages if examined.drawn.get(route) else 1
        if cohort.is_bound and cohort.choices:
            together = max(together, cohort.messages // cohort.choices)
        return fate.always_fails or (not fate.handles and together * fate.harmed >= _SURE_MESSAGES)

    fatal = {route: fate for route, fate in examined.fates.items() if fails(route, fate)}
    # A handle of unknown age can have had either target of its alias on the same turn.
    spared = {route.turn for route in examined.fates if route not in fatal}
    failing = frozenset(route.turn for route in fatal) - spared
    by_turn = {key.turn: row[c.CLWLWGHT] for key, row in examined.routes.items()}
    weights = tuple(sorted(by_turn.items()))
    reasons = {ending.reason for fate in fatal.values() for ending in fate.problems}
    # The fates are those of the longest message. Only the draw shows whether others are as long.
    if reasons <= _TOO_LONG and failed.get(cohort.target, 0) < _SURE_MESSAGES:
        return Outlook(cohort._replace(choices=0), weights, failing)
    return Outlook(cohort, weights, failing)


def _risks(examined: _Examined, *, is_doomed: bool) -> Iterator[Risk]:
    cohort = examined.cohort
    for route, fate in examined.fates.items():
        waits = examined.drawn.get(route, False)
        # A message that is not bound can leave a backlog in which a bound one stays.
        is_drawn = route == cohort.route if waits and cohort.is_bound else route in examined.drawn
        # The uses do not show the choices that follow a wait, because its release makes them.
        chooses_later = (waits or not is_drawn) and fate.harmed > 0 and not fate.always_fails
        for ending in fate.problems if len(examined.routes) > 1 or chooses_later else ():
            is_shown = is_drawn and not chooses_later and ending.reason not in _TOO_LONG
            yield Risk(cohort, route, ending, is_shown, is_doomed)
