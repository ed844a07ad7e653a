"""Find the routes that a period's handles may have kept, although new opens no longer get them.

The draw binds each handle to one route. In MQ, it can be on any that its open could have chosen,
such as a host that has since been suspended, outranked or cut off.

Source: SEMANTICS P53.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from functools import cache, cached_property
from typing import Final, NamedTuple

from clwl_spark.checks.binding_notes import effective_bind
from clwl_spark.lakehouse.choices.cohorts import Chooser, Cohort, Draw
from clwl_spark.lakehouse.choices.history import History, Open, Routes, as_routes, merged
from clwl_spark.lakehouse.choices.past import Past, read_past
from clwl_spark.lakehouse.choices.risks import on_gateway, possible_opens
from clwl_spark.lakehouse.choices.rotations import is_plain_rotation
from clwl_spark.lakehouse.choices.uses import RouteKey, Turn, read_put_kinds, read_uses
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.runs.stated_handles import stated_handles
from clwl_spark.mq.algorithm.resolution import binds_channel
from clwl_spark.mq.algorithm.transmit import current_xmitq
from clwl_spark.mq.vocabulary import Bind, NullOpenId, ObjectType
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop, evaluate_hop
from clwl_spark.routing.paths.hops import build_hop
from clwl_spark.routing.paths.model import Hop, Put
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE, surviving
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import group_by
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import HOUR, LAST, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.assertions.intent_checks.routed import Group, RoutedCounts

_WITHOUT_OPEN_ID: Final = (Chooser.SHARED, Chooser.UNSTATED)
_Key = tuple[str, Put]
"""A snapshot, and an application's put under it."""
_Times = Collection[tuple[datetime, str]]
"""Some hours, each with a snapshot that is in force in it."""


class KeptChoice(NamedTuple):
    """Some handles whose open had a route that a new open does not get.

    Attributes:
        now: the hop of a new open.
        then: the same hop, under the same snapshot, with the routes that their open had.
        is_only_handle: they are one handle, which has all bound messages of the hop.
    """

    cohort: Cohort
    now: FlowHop
    then: FlowHop
    is_only_handle: bool

    @property
    def is_by_channel(self) -> bool:
        return self.cohort.chooser == Chooser.CHANNEL

    def messages_among(self, groups: Iterable[Group]) -> float:
        """Return the most that the handles can have of one put's messages in an hour."""
        cohort = self.cohort
        needs_binding = not self.is_by_channel and cohort.chooser not in _WITHOUT_OPEN_ID
        messages = sum(
            group.messages - group.recorded_on(cohort.place.qmgr)
            for group in groups
            if group.path.is_bound or not needs_binding
        )
        # Another reading can bring a gateway more messages than the draw does.
        return messages if self.is_by_channel else min(messages, cohort.messages)


class Staying(NamedTuple):
    """A choice that would be kept under a later snapshot, and those under which it can be made."""

    kept: KeptChoice
    opened_under: Collection[str]

    def is_in_use(self, hour: datetime, snapshot_id: str, put: Put) -> bool:
        cohort = self.kept.cohort
        is_own = (cohort.snapshot_id, cohort.target) == (snapshot_id, _without_options(put))
        return is_own and _is_in_use(cohort, hour)


class _Kept(NamedTuple):
    """The kept choices, and each cohort with the snapshots under which it had a lost route."""

    choices: dict[_Key, list[KeptChoice]]
    opens: dict[_Key, list[tuple[Cohort, str]]]


class KeptRoutes:
    """The kept choices of a period. Its handles are read only if some host can have been lost."""

    def __init__(
        self,
        context: Context,
        rule_set: RuleSet,
        counts: RoutedCounts,
        paths_of: Callable[[str], Paths],
    ) -> None:
        self._context = context
        self._rule_set = rule_set
        self._counts = counts
        self._paths_of = paths_of
        self._whole_lake = context.for_all_time().lake
        self._cohorts_of = cache(lambda target: self._read_cohorts([target]))
        self._is_plain_rotation = cache(self._find_if_plain)

    def of(self, hour: datetime, snapshot_id: str, put: Put) -> list[KeptChoice]:
        """Return the kept choices that have messages of a put in an hour."""
        choices = self._kept.choices.get((snapshot_id, put), ())
        return [kept for kept in choices if _is_in_use(kept.cohort, hour)]

    def earlier_opens(self, hour: datetime, snapshot_id: str, put: Put) -> set[tuple[str, Put]]:
        """Return the snapshots and places at which an hour's handles can have got a lost route."""
        return {
            (opened_under, cohort.place)
            for cohort, opened_under in self._kept.opens.get((snapshot_id, put), ())
            if _is_in_use(cohort, hour)
        }

    def staying_under(self, snapshot_id: str, puts: Collection[Put]) -> list[Staying]:
        """Return the handles of some puts that can keep a route which a later snapshot lacks."""
        paths = self._paths_of(snapshot_id)
        cohorts = self._read_cohorts({_without_options(put) for put in puts})
        by_target = group_by(cohorts, lambda cohort: cohort.target)
        for put in puts:
            own = by_target.get(_without_options(put), [])
            for of_snapshot in group_by(own, lambda cohort: cohort.snapshot_id).values():
                cohorts += self._at_unused_gateways((snapshot_id, put), of_snapshot, ())
        bound = [cohort for cohort in dict.fromkeys(cohorts) if cohort.is_bound]
        if not bound:
            return []
        past = read_past(self._whole_lake, self._history, {cohort.place for cohort in bound})
        # A handle of unknown age can also have been opened since its last put.
        until = self._history.periods.get(snapshot_id, range(LAST - 1, LAST)).start
        waiting = [cohort._replace(first_put=until) for cohort in bound]
        all_opens = possible_opens(self._history, past, waiting)

        flows = paths.flows({cohort.put for cohort in bound})
        staying = []
        for cohort, possible in zip(bound, all_opens, strict=True):
            now = flows[cohort.put].flow_hops[0]
            opens = [
                each
                for each in _still_open(cohort, possible, now.hop)
                if _lost(now.hop, each.routes)
            ]
            if opens:
                then = _with_routes(paths, now.hop, merged(opens))
                names = {each.snapshot_id for each in opens if each.snapshot_id}
                staying.append(Staying(KeptChoice(cohort, now, then, is_only_handle=False), names))
        return staying

    def were_opened_in_turn(self, put: Put, times: _Times, turns: frozenset[Turn]) -> bool:
        """Return whether some hours' handles all got their hosts from one plain rotation."""
        cohorts = self._dated_handles(put, times)
        if not cohorts or any(cohort.is_partly_shown for cohort in cohorts):
            return False
        periods = [self._history.periods[cohort.opened_under or ""] for cohort in cohorts]
        since = max(min(period.start for period in periods), 0)
        until = min(max(period.stop for period in periods), self._period.stop)
        return self._is_plain_rotation(put.qmgr, range(since, until), turns)

    def had_one_route(self, put: Put, times: _Times) -> bool:
        """Return whether each of some hours' handles was opened while it had only one route."""
        cohorts = self._dated_handles(put, times)
        if not cohorts or any(each.opened_under == each.snapshot_id for each in cohorts):
            return False
        all_opens = possible_opens(self._history, Past(), cohorts)
        return all(len(merged(opens)) == 1 for opens in all_opens)

    def _dated_handles(self, put: Put, times: _Times) -> list[Cohort]:
        """Return an application's cohorts in some hours; none unless the lake has every open."""
        cohorts = [
            cohort
            for cohort in self._cohorts_of(_without_options(put))
            if cohort.hop == 1
            and any(name == cohort.snapshot_id and _is_in_use(cohort, hour) for hour, name in times)
        ]
        is_dated = all(cohort.opened_under in self._history.periods for cohort in cohorts)
        return cohorts if is_dated else []

    def _find_if_plain(self, qmgr: str, period: range, turns: frozenset[Turn]) -> bool:
        span = TimeSpan(from_epoch_micros(period.start), from_epoch_micros(period.stop))
        return is_plain_rotation(read_counts(self._whole_lake.during(span)), qmgr, turns)

    @cached_property
    def _kept(self) -> _Kept:
        kept = _Kept(defaultdict(list), defaultdict(list))
        keys = self._suspects()
        if not keys:
            return kept
        by_target = group_by(
            self._read_cohorts({_without_options(put) for _, put in keys}),
            lambda cohort: (cohort.snapshot_id, cohort.target),
        )
        cohorts = {key: by_target.get((key[0], _without_options(key[1])), []) for key in keys}
        hops = (hop for key in keys for hop in self._bindable[key])
        past = read_past(self._whole_lake, self._history, {hop.place for hop in hops})
        self._add_keeping(cohorts, past, kept)

        # A handle can also be on a gateway that the draw does not use, whose channel has its own.
        unused = {
            key: [*self._at_unused_gateways(key, cohorts[key], kept.choices[key])] for key in keys
        }
        self._add_keeping(unused, past, kept)
        return kept

    @cached_property
    def _bindable(self) -> dict[_Key, Sequence[Hop]]:
        """The hops of the puts that can be bound."""
        groups = [each for each in self._counts.groups if each.put.object_type == ObjectType.QUEUE]
        bound = {group.put for group in groups if group.path.is_bound}
        hops: dict[_Key, Sequence[Hop]] = {}
        for snapshot_id, put in dict.fromkeys((each.snapshot_id, each.put) for each in groups):
            first, *later = self._paths_of(snapshot_id).flow(put).hops
            may_share = (
                self._null_open_id != NullOpenId.OWN and effective_bind(first) == Bind.ON_OPEN
            )
            has_channel = any(map(_binds_channel, later))
            if put in bound or may_share or has_channel:
                hops[snapshot_id, put] = [first, *later]
        return hops

    @cached_property
    def _period(self) -> range:
        hours = [to_epoch_micros(group.hour) for group in self._counts.groups]
        return range(min(hours), max(hours) + HOUR)

    def _suspects(self) -> list[_Key]:
        """Return the puts that can be bound, and can have had a route that they now lack."""
        if not self._bindable:
            return []
        places = {hop.place for of_put in self._bindable.values() for hop in of_put}
        definitions = read_past(self._whole_lake, self._history, places, is_complete=False)
        shrunk = set(filter(definitions.may_have_lost_route, places))

        def is_suspect(hop: Hop) -> bool:
            return hop.place in shrunk or _lost(hop, as_routes(hop.candidates))

        return [key for key, of_put in self._bindable.items() if any(map(is_suspect, of_put))]

    def _read_cohorts(self, targets: Collection[Put]) -> list[Cohort]:
        counts = read_counts(self._context.lake)
        uses = [
            use
            for use in read_uses(counts)[0]
            if use.happens and use.target in targets and use.snapshot_id in self._history.periods
        ]
        kinds = read_put_kinds(counts.lake, targets)
        return Draw(counts, self._whole_lake, uses, kinds, self._null_open_id).cohorts()

    def _add_keeping(
        self, cohorts: Mapping[_Key, Sequence[Cohort]], past: Past, kept: _Kept
    ) -> None:
        """Add the cohorts that can be on a lost route. Those added before lead to more gateways."""
        open_cohorts = [
            (key, cohort)
            for key, own in cohorts.items()
            for cohort in own
            if cohort.is_bound and cohort.opened_under != cohort.snapshot_id
        ]
        all_opens = possible_opens(self._history, past, [cohort for _, cohort in open_cohorts])
        at_places = Counter((key, each.place) for key, own in cohorts.items() for each in own)
        flow_hops = {key: self._flow_hops(key, kept.choices[key]) for key in cohorts}
        for (key, cohort), possible in zip(open_cohorts, all_opens, strict=True):
            now = flow_hops[key].get(cohort.place)
            if now is None or (cohort.hop == 1 and effective_bind(now.hop) == Bind.NOT_FIXED):
                continue
            opens = _still_open(cohort, possible, now.hop)
            kept.opens[key] += [
                (cohort, self._history.original(each.snapshot_id))
                for each in opens
                if each.snapshot_id and _lost(now.hop, each.routes)
            ]
            routes = merged(opens)
            if not cohort.shown and len(routes) > 1 and _lost(now.hop, routes):
                then = _with_routes(self._paths_of(key[0]), now.hop, routes)
                is_only = cohort.choices == 1 and at_places[key, cohort.place] == 1
                kept.choices[key].append(KeptChoice(cohort, now, then, is_only))

    def _at_unused_gateways(
        self, key: _Key, cohorts: Sequence[Cohort], known: Sequence[KeptChoice]
    ) -> Iterator[Cohort]:
        """Yield a cohort of unknown age for each channel that binds, and is not in the draw."""
        first_hops = [cohort for cohort in cohorts if cohort.hop == 1 and not cohort.shown]
        if not first_hops:
            return
        whole = first_hops[0]._replace(
            first_put=min(cohort.first_put for cohort in first_hops),
            last_put=max(cohort.last_put for cohort in first_hops),
        )
        used = {cohort.place for cohort in cohorts}
        for place, flow_hop in self._flow_hops(key, known).items():
            if _binds_channel(flow_hop.hop) and place not in used and flow_hop.next_hops:
                yield on_gateway(whole, place)

    def _flow_hops(self, key: _Key, known: Iterable[KeptChoice]) -> dict[Put, FlowHop]:
        """Return the hops that a put can make, also beyond its kept routes, by place."""
        snapshot_id, put = key
        starts = [put, *(later for kept in known for later in kept.then.next_hops)]
        return {
            _without_options(flow_hop.hop.place): flow_hop
            for flow in self._paths_of(snapshot_id).flows(starts).values()
            for flow_hop in flow.flow_hops
        }

    @cached_property
    def _history(self) -> History:
        return History(self._whole_lake, self._rule_set)

    @cached_property
    def _null_open_id(self) -> NullOpenId | None:
        setting = self._context.settings.null_open_id
        return NullOpenId(setting) if setting else stated_handles(self._whole_lake)


def _binds_channel(hop: Hop) -> bool:
    return binds_channel(hop.place.request(""), hop.plan[c.KIND], hop.plan[c.BIND_DEFAULT])


def _still_open(cohort: Cohort, opens: Sequence[Open], now: Hop) -> Sequence[Open]:
    """Replace a channel's routes that are gone, because it then opens the queue again (P51)."""
    turns = {route.turn for route in as_routes(now.candidates)}
    if cohort.chooser != Chooser.CHANNEL or all(key.turn in turns for key in merged(opens)):
        return opens
    remaining = [
        Open(name, {key: row for key, row in routes.items() if key.turn in turns})
        for name, routes in opens
    ]
    return [*remaining, Open(cohort.snapshot_id, as_routes(surviving(now.candidates)))]


def _is_in_use(cohort: Cohort, hour: datetime) -> bool:
    start = to_epoch_micros(hour)
    return cohort.first_put < start + HOUR and cohort.last_put >= start


def _without_options(put: Put) -> Put:
    return Put.of(put.request(""))


def _lost(hop: Hop, routes: Iterable[RouteKey]) -> bool:
    """Return whether a new open lacks one of some routes."""
    return not set(routes) <= as_routes(surviving(hop.candidates)).keys()


def _with_routes(paths: Paths, hop: Hop, candidates: Routes) -> FlowHop:
    """Return what becomes of a hop's messages if they are bound to some candidates, evenly."""
    network = paths.network
    request = hop.place.request(network.snapshot_id)
    queues = paths.plans_of([request])[request].xmitqs
    routes = [
        row
        | {
            c.CLUSTER: row[c.CHANNEL_CLUSTER],
            c.XMITQ: current_xmitq(channel, host, queues) if channel else None,
            c.PUT_REASON: None,
            EXPECTED_SHARE: 1 / len(candidates),
        }
        for (host, channel, _), row in candidates.items()
    ]
    bound = build_hop(hop.place, hop.plan, routes, network, hop.candidates)
    if all(branch.route for branch in bound.branches):
        # A handle keeps its queue, even if its alias now names another.
        plans = (hop.plan | {c.RESOLVED_OBJECT: route[c.DEST_OBJECT]} for route in routes)
        alone = (
            build_hop(hop.place, plan, [route], network)
            for plan, route in zip(plans, routes, strict=True)
        )
        bound = replace(bound, branches=[branch for each in alone for branch in each.branches])
    flow_hop = evaluate_hop(network, bound, {}, has_exit=False)
    paths.explore(flow_hop.next_hops)
    return flow_hop
