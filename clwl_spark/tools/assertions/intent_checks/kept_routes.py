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
from clwl_spark.lakehouse.choices.history import HANDLE_AGE, History, Routes, as_routes, merged
from clwl_spark.lakehouse.choices.past import Past, read_past
from clwl_spark.lakehouse.choices.risks import on_gateway, possible_opens
from clwl_spark.lakehouse.choices.rotations import is_plain_rotation
from clwl_spark.lakehouse.choices.uses import (
    RouteKey,
    Turn,
    read_put_kinds,
    read_uses,
    resolved_names,
)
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
from clwl_spark.tables.timestamps import HOUR, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.assertions.intent_checks.routed import Group, RoutedCounts

_WITHOUT_OPEN_ID: Final = (Chooser.SHARED, Chooser.UNSTATED)
_Key = tuple[str, Put]
"""A snapshot, and an application's put under it."""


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
        self.were_opened_in_turn = cache(self._find_if_in_turn)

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

    def _find_if_in_turn(self, put: Put, turns: frozenset[Turn]) -> bool:
        """Return whether an application's handles all got their hosts from one plain rotation."""
        cohorts = [each for each in self._read_cohorts([_without_options(put)]) if each.hop == 1]
        periods = [self._history.periods.get(cohort.opened_under or "") for cohort in cohorts]
        known = [period for period in periods if period]
        if not known or len(known) < len(periods) or any(each.is_partly_shown for each in cohorts):
            return False
        since = from_epoch_micros(max(min(period.start for period in known), 0))
        until = from_epoch_micros(min(max(period.stop for period in known), self._period.stop))
        counts = read_counts(self._whole_lake.during(TimeSpan(since, until)))
        return is_plain_rotation(counts, put.qmgr, turns)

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
        self._add_keeping(cohorts, kept)

        # A handle can also be on a gateway that the draw does not use, whose channel has its own.
        unused = {
            key: [*self._at_unused_gateways(key, cohorts[key], kept.choices[key])] for key in keys
        }
        self._add_keeping(unused, kept)
        return kept

    @cached_property
    def _bindable(self) -> dict[_Key, Sequence[Hop]]:
        """The hops of the puts that can be bound."""
        groups = [each for each in self._counts.groups if each.put.object_type == ObjectType.QUEUE]
        bound = {group.put for group in groups if group.path.is_bound}
        hops: dict[_Key, Sequence[Hop]] = {}
        for snapshot_id, put in dict.fromkeys((each.snapshot_id, each.put) for each in groups):
            if put in bound or self._null_open_id != NullOpenId.OWN:
                of_put = self._paths_of(snapshot_id).flow(put).hops
                if put in bound or effective_bind(of_put[0]) == Bind.ON_OPEN:
                    hops[snapshot_id, put] = of_put
        return hops

    @cached_property
    def _period(self) -> range:
        hours = [to_epoch_micros(group.hour) for group in self._counts.groups]
        return range(min(hours), max(hours) + HOUR)

    @cached_property
    def _past(self) -> Past:
        places = {_without_options(hop.place) for hops in self._bindable.values() for hop in hops}
        return read_past(self._whole_lake, self._history, places, self._period.stop)

    def _suspects(self) -> list[_Key]:
        """Return the puts that can be bound, and can have had a route that they now lack."""
        if not self._bindable:
            return []
        hops = [hop for of_put in self._bindable.values() for hop in of_put]
        names = {name for hop in hops for name in resolved_names(hop.plan)}
        shrunk = self._history.names_that_lose_hosts(
            self._whole_lake, names, self._period.start - HANDLE_AGE, self._period.stop
        )

        def is_suspect(hop: Hop) -> bool:
            had = [each.route for each in self._past.get(_without_options(hop.place), ())]
            routes = [*as_routes(hop.candidates), *had]
            return _lost(hop, routes) or not shrunk.isdisjoint(resolved_names(hop.plan))

        return [key for key, of_put in self._bindable.items() if any(map(is_suspect, of_put))]

    def _read_cohorts(self, targets: Collection[Put]) -> list[Cohort]:
        counts = read_counts(self._context.lake)
        uses = [
            use
            for use in read_uses(counts)[0]
            if use.happens and use.target in targets and use.snapshot_id in self._history.periods
        ]
        kinds = read_put_kinds(counts.lake, targets)
        return Draw(counts, self._whole_lake, uses, kinds, self._null_open_id, self._past).cohorts()

    def _add_keeping(self, cohorts: Mapping[_Key, Sequence[Cohort]], kept: _Kept) -> None:
        """Add the cohorts that can be on a lost route. Those added before lead to more gateways."""
        open_cohorts = [
            (key, cohort)
            for key, own in cohorts.items()
            for cohort in own
            if cohort.is_bound and cohort.opened_under != cohort.snapshot_id
        ]
        all_opens = possible_opens(self._history, [cohort for _, cohort in open_cohorts])
        at_places = Counter((key, each.place) for key, own in cohorts.items() for each in own)
        flow_hops = {key: self._flow_hops(key, kept.choices[key]) for key in cohorts}
        for (key, cohort), opens in zip(open_cohorts, all_opens, strict=True):
            now = flow_hops[key].get(cohort.place)
            if now is None or (cohort.hop == 1 and effective_bind(now.hop) == Bind.NOT_FIXED):
                continue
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
            plan = flow_hop.hop.plan
            binds = binds_channel(place.request(""), plan[c.KIND], plan[c.BIND_DEFAULT])
            if binds and place not in used and flow_hop.next_hops:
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
