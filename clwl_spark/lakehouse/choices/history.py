"""The routes that a put had in a lake's snapshots."""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from clwl_spark.lakehouse.choices.uses import RouteKey, Turn, route_key
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, TIER_OF_WAITING
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.put_plans import PutPlan, replan_with_statuses, surviving
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.snapshot_paths import SnapshotPaths, Subject
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource, column_tuples
from clwl_spark.tables import TABLE_CAPTURES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import LAST

_COMPARED_AT_ONCE: Final = 512

Routes = Mapping[RouteKey, Row]
"""Rows of `route_candidates`, one for each route."""


class Open(NamedTuple):
    """The routes of an open under one snapshot; None = before the lake's first."""

    snapshot_id: str | None
    routes: Routes

    def to(self, hosts: Collection[str]) -> "Open":
        routes = {key: row for key, row in self.routes.items() if key.host in hosts}
        return self._replace(routes=routes)


def merged(opens: Iterable[Open]) -> Routes:
    return {key: row for each in opens for key, row in each.routes.items()}


def as_routes(candidates: Sequence[Row]) -> Routes:
    """Index candidates by route. Of several over one channel, only the first is ever chosen."""
    by_turn: dict[Turn, Row] = {}
    for candidate in candidates:
        by_turn.setdefault(route_key(candidate).turn, candidate)
    return {route_key(candidate): candidate for candidate in by_turn.values()}


def _is_down(candidate: Row) -> bool:
    return bool((candidate[c.STATUS_TIER] or 0) >= TIER_OF_WAITING)


class History:
    """A lake's valid snapshots, with the microseconds in which each is in force."""

    def __init__(self, source: TableSource, rule_set: RuleSet) -> None:
        self._source = source
        self.paths = SnapshotPaths(source, rule_set)
        self._originals: dict[str, str] = {}
        refs = snapshot_catalog(source).refs
        bounds = pairwise([*(ref.valid_from for ref in refs), LAST])
        self.periods = {
            ref.snapshot_id: range(start, end)
            for ref, (start, end) in zip(refs, bounds, strict=True)
            if start < end
        }

    def original(self, name: str) -> str:
        """Return an early snapshot that has the same rows as one and all those in between.

        Each hour's poll of a status table is a snapshot, and opening them all would be slow.
        """
        if name not in self._originals and name in self.periods:
            names = list(self.periods)
            start = names.index(name) // _COMPARED_AT_ONCE * _COMPARED_AT_ONCE
            self._compare(names[start : start + _COMPARED_AT_ONCE])
        return self._originals.get(name, name)

    def _compare(self, names: Sequence[str]) -> None:
        """Find the series of some consecutive snapshots that were built from equal tables."""
        columns = [c.SNAPSHOT_ID, c.TABLE, "digest", "absence"]
        rows = self._source.in_memory(TABLE_CAPTURES.name, c.SNAPSHOT_ID, names, names=columns)
        captures = defaultdict(set)
        for name, *capture in column_tuples(rows, *columns):
            captures[name].add(tuple(capture))
        self._originals[names[0]] = names[0]
        for earlier, later in pairwise(names):
            is_equal = captures[later] and captures[later] == captures[earlier]
            self._originals[later] = self._originals[earlier] if is_equal else later

    def stand_in(self, name: str, subjects: tuple[Subject, ...]) -> str:
        """Return one snapshot for those with equal definitions and some equal channel statuses."""
        return self.original(self.paths.stand_in(name, subjects))

    def during(self, since: int, until: int) -> list[str]:
        """List the snapshots that are in force at some time from `since` up to `until`."""
        return [
            name
            for name, period in self.periods.items()
            if period.stop > since and period.start <= until
        ]

    def in_force(self, times: Iterable[int]) -> list[str]:
        """List the snapshot of each time, unless that is before the first one."""
        names = list(self.periods)
        starts = [period.start for period in self.periods.values()]
        return [names[bisect_right(starts, time) - 1] for time in times if time >= starts[0]]

    def plans(self, name: str, places: Collection[Put]) -> dict[Put, PutPlan]:
        """Return the plans of some puts under the snapshot `name`."""
        # Most steps of a timeline leave a sender's channels as they were in an earlier one.
        by_stand_in = group_by(places, lambda place: self.stand_in(name, ((c.QMGR, place.qmgr),)))
        plans: dict[Put, PutPlan] = {}
        for stand_in, own in by_stand_in.items():
            planned = self.paths(stand_in).plans_of([place.request(stand_in) for place in own])
            plans |= {place: planned[place.request(stand_in)] for place in own}
        return plans

    def open_routes(self, opens: Collection[tuple[str, Put]]) -> dict[tuple[str, Put], Routes]:
        """Return the routes among which each put chooses under each snapshot.

        That includes those which CLWLMRUC drops, because it keeps the ones that were used last.
        """
        places_by_snapshot = defaultdict(list)
        for name, place in opens:
            places_by_snapshot[name].append(place)
        # Only a few snapshots stay open, so they are visited in order.
        return {
            (name, place): as_routes(surviving(plan.candidates) if plan.routes else ())
            for name in self.periods
            for place, plan in self.plans(name, places_by_snapshot[name]).items()
        }

    def routes_without_outages(self, name: str, places: Collection[Put]) -> dict[Put, Routes]:
        """Return the routes that some puts would have if a snapshot had no channel down."""
        recovered = {
            place: (plan, {(row[c.DEST_QMGR], row[c.CHANNEL]): DEFAULT_STATUS for row in down})
            for place, plan in self.plans(name, places).items()
            if (down := list(filter(_is_down, plan.candidates)))
        }
        paths = self.paths(name)
        snapshot = paths.network.snapshot
        healthy = replan_with_statuses(list(recovered.values()), snapshot, paths.rule_set)
        return {
            place: as_routes(surviving(plan.candidates))
            for place, plan in zip(recovered, healthy, strict=True)
        }
