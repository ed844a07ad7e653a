"""Check shares, standbys and loads in each hour of a period's routed messages.

Everything is read from the stored counts. Flows are predicted, and changes are looked up, only for
the hours that look wrong, so a healthy period costs a few queries.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import cache, cached_property, partial
from math import sqrt
from typing import Final, NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.checks.standbys import Standbys
from clwl_spark.errors import first_names
from clwl_spark.lakehouse.choice_changes.listing import ChoiceChange
from clwl_spark.lakehouse.counts.reading import read_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.sizing import sized_for_counts
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.lakehouse.views.frames import open_views
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, Bind
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import columns as c
from clwl_spark.tables.days import round_down_sql
from clwl_spark.tables.timestamps import HOUR, from_epoch_micros
from clwl_spark.tools.assertions.evaluate import (
    Measurement,
    Requirement,
    is_met,
    required_value,
    violation_size,
)
from clwl_spark.tools.assertions.intent_checks.flows import (
    bypassed_hosts,
    portion_of,
    reach_by_route,
)
from clwl_spark.tools.assertions.intent_checks.instance_history import instances_by_hour
from clwl_spark.tools.assertions.intent_checks.proposed import (
    load_name,
    loaded_groups,
    local_puts_text,
)
from clwl_spark.tools.assertions.intent_checks.targets import (
    Instances,
    NotEvaluatedError,
    Target,
    Targets,
)
from clwl_spark.tools.assertions.model import (
    Fact,
    LoadFact,
    ShareFact,
    StandbyFact,
    Statement,
    matches,
)
from clwl_spark.tools.shared.loads.scenarios import loads_during
from clwl_spark.tools.shared.loads.traffic import HourlyPuts, hourly_puts
from clwl_spark.tools.shared.route_counts import visited_flow_hops

_DEVIATIONS: Final = 4
"""Each turn that another put takes on the same channels rounds a rotation again, up or down. These
roundings add up to more than this many standard deviations in one hour of 15,000."""
_FEW_MESSAGES: Final = 10
"""Handles and groups of up to this size are rounded whole. A larger one is a cause of skew."""
_NEGLIGIBLE: Final = 1e-6


class BadHour(NamedTuple):
    """An hour in which an assertion does not hold for one target.

    Attributes:
        name: the queue and host, queue manager or channel.
        queue: the name or pattern whose changes of choice can be the cause.
        violation: greater is worse.
        is_explained_by: returns whether a change that was in force accounts for the figure.
        is_high: the host got too much; False if too little.
        is_by_design: the snapshots account for it. Otherwise bindings or the rotation do.
        reason: a sentence on what accounts for the figure if no change does; blank = unknown.
    """

    hour: datetime
    name: str
    queue: str | None
    host: str | None
    found: str
    violation: float
    is_explained_by: Callable[[ChoiceChange], bool]
    is_high: bool = True
    is_by_design: bool = True
    reason: str = ""


@dataclass(slots=True)
class _Path:
    """What the hops of one stored path have in common with an assertion's names.

    Attributes:
        sends: the queue manager and channel to which each hop leads.
        turns: the sender, destination and channel of each hop that is not bound.
    """

    names: set[str] = field(default_factory=set)
    sends: set[tuple[str, str | None]] = field(default_factory=set)
    turns: set[tuple[str, str, str]] = field(default_factory=set)
    is_bound: bool = False


class _Group(NamedTuple):
    """The messages of one hour that take one path. `host` and `queue` are set if they arrive."""

    hour: datetime
    snapshot_id: str
    put: Put
    path: _Path
    host: str | None
    queue: str | None
    messages: float

    def reaches(self, target: Target) -> bool:
        if target.is_final:
            return (self.queue, self.host) == (target.queue, target.host)
        return any(
            target.host in (None, dest) and target.channel in (None, channel)
            for dest, channel in self.path.sends
        )


class _Route(NamedTuple):
    """A sender, destination and channel, its share, and the part of that which reaches a target."""

    key: tuple[str, str, str]
    share: float
    reach: float


class _Rotation(NamedTuple):
    """The routes among which one queue manager takes turns. A new snapshot can interrupt that."""

    routes: tuple[_Route, ...]
    snapshot_id: str
    is_weighted: bool


def is_hourly(statement: Statement) -> bool:
    """Return whether real messages can show if a statement holds."""
    fact = statement.fact
    is_queue_share = isinstance(fact, ShareFact) and not fact.request.is_topic
    is_measurable = is_queue_share or isinstance(fact, StandbyFact | LoadFact)
    return is_measurable and not statement.is_hypothetical


class HourlyCheck:
    """Finds the bad hours of a lake's period. All `facts` share its queries."""

    def __init__(
        self, lake: Lake, rule_set: RuleSet, facts: Sequence[Fact], standbys: Standbys
    ) -> None:
        self._lake = lake
        self._facts = facts
        self._share_queues = [fact.request.object_name for fact in facts if fact.kind == "share"]
        self._standbys = standbys
        self._paths_of: Callable[[str], Paths] = cache(
            lambda snapshot_id: Paths(open_network(lake, snapshot_id), rule_set)
        )
        self._bypassed = cache(self._find_bypassed)
        self._traffic_under: Callable[[str], HourlyPuts | None] = cache(
            lambda snapshot_id: hourly_puts(lake, self._paths_of(snapshot_id))
        )
        self._expected_loads = cache(self._predict_loads)

    def bad_hours(self, statement: Statement, targets: Targets) -> list[BadHour]:
        """Return the hours in which a statement does not hold, for each name that it matches.

        Raises:
            NotEvaluatedError: it matches nothing, or the paths of the messages are not stored.
        """
        fact = statement.fact
        required = required_value(statement)
        if isinstance(fact, LoadFact):
            targets.check_load(fact)
            found = self._overloads(fact, required)
        elif isinstance(fact, StandbyFact):
            found = self._misuses(targets.of_standby(fact, self._standbys))
        else:
            assert isinstance(fact, ShareFact)  # noqa: S101
            found = self._skews(fact, self._targets_by_hour(fact, targets), required)
        if self._lacks_hops:
            raise NotEvaluatedError(
                "some messages were routed without their later hops. Run `clwl route --hops 8`"
            )
        return list(found)

    def _overloads(self, fact: LoadFact, required: Requirement) -> Iterator[BadHour]:
        loads: dict[tuple[datetime, str, str], int] = defaultdict(int)
        for row in () if fact.channel else self._host_loads:
            if fact.covers_queue(row["queue"], row["host"]):
                loads[row["hour"], row["host"], ""] += row["messages"]
        for row in () if fact.queue else self._channel_loads:
            if fact.covers_channel(row["channel"], row["qmgr"], row["dest_qmgr"]):
                loads[row["hour"], row["dest_qmgr"], row["channel"]] += row["messages"]
            elif not fact.channel and matches(fact.host, row["qmgr"]):
                loads[row["hour"], row["qmgr"], ""] += row["forwarded"]
        for (hour, host, channel), messages in loads.items():
            if not is_met(Measurement(messages, ""), required):
                name = load_name(fact, host, channel)
                found = counted(messages, "message")
                explains = partial(self._breaks_limit, fact, required, hour, name, messages)
                yield BadHour(hour, name, fact.queue, host, found, messages, explains)

    def _breaks_limit(
        self,
        fact: LoadFact,
        required: Requirement,
        hour: datetime,
        name: str,
        messages: int,
        change: ChoiceChange,
    ) -> bool:
        """Return whether an hour's traffic would have been within a limit but for a change."""

        def fits(load: float) -> bool:
            return is_met(Measurement(round(load), ""), required)

        before = self._expected_loads(change.previous_id, hour, fact).get(name, 0.0)
        after = self._expected_loads(change.snapshot_id, hour, fact).get(name, 0.0)
        # The real count can be over the limit while the expected one is just within it.
        return fits(before) and (not fits(after) or fits(messages - (after - before)))

    def _predict_loads(self, snapshot_id: str, hour: datetime, fact: LoadFact) -> dict[str, float]:
        """Return what each host or channel of a limit would get of an hour's puts in a snapshot."""
        traffic = self._traffic_under(snapshot_id)
        if traffic is None or hour not in traffic.hours:
            return {}
        index = traffic.hours.index(hour)
        puts = {put: by_hour[[index]] for put, by_hour in traffic.messages.items()}
        ((_, loads),) = loads_during(self._paths_of(snapshot_id), HourlyPuts([hour], puts))
        groups = loaded_groups(fact, loads)
        return {name: loads.peak(keys).messages for name, keys in groups.items()}

    def _misuses(self, standbys: Sequence[Target]) -> Iterator[BadHour]:
        for standby in standbys:
            for hour, groups in self._groups[standby.queue].items():
                # A handle that was bound during a rightful takeover stays with the standby. The
                # flow of its put no longer leads there, so it bypasses no host.
                wrong = []
                bypassed: set[str] = set()
                for group in groups:
                    if group.reaches(standby) and (
                        hosts := self._bypassed(group.snapshot_id, group.put, standby)
                    ):
                        wrong.append(group)
                        bypassed.update(hosts)
                if not wrong:
                    continue
                messages = _total(wrong)
                usable = first_names(sorted(bypassed))
                total = _total(groups)
                is_local = all(group.put.qmgr == standby.host for group in wrong)
                yield BadHour(
                    hour,
                    f"{standby.queue} on {standby.host}",
                    standby.queue,
                    standby.host,
                    f"{messages:,.0f} of {counted(total, 'message')} while {usable} could be used",
                    messages,
                    partial(self._moves, groups, standby, is_high=True),
                    reason=f"{local_puts_text(standby)}." if is_local else "",
                )

    def _moves(
        self, groups: Sequence[_Group], target: Target, change: ChoiceChange, *, is_high: bool
    ) -> bool:
        """Return whether a change sends more of some messages to a target, or fewer if not high."""
        if target.host in (change.gained if is_high else change.lost):
            return True

        def reached(snapshot_id: str) -> float:
            paths = self._paths_of(snapshot_id)
            return sum(
                group.messages * portion_of(paths, group.put, target).reached for group in groups
            )

        moved = reached(change.snapshot_id) - reached(change.previous_id)
        return (moved if is_high else -moved) > _NEGLIGIBLE

    def _find_bypassed(self, snapshot_id: str, put: Put, standby: Target) -> list[str]:
        return bypassed_hosts(self._paths_of(snapshot_id), put, standby, self._standbys)

    def _targets_by_hour(self, fact: ShareFact, newest: Targets) -> dict[datetime, list[Target]]:
        targets = newest.of_share(fact)
        if not (self._hours and "*" in f"{fact.request.object_name}{fact.to}{fact.over}"):
            return dict.fromkeys(self._hours, targets)
        by_hour = {}
        for hour, instances in self._instances.items():
            with suppress(NotEvaluatedError):  # All that it matches was defined later.
                by_hour[hour] = Targets(instances, newest.names).of_share(fact)
        return by_hour

    @cached_property
    def _hours(self) -> list[datetime]:
        return sorted(set().union(*self._groups.values()))

    @cached_property
    def _instances(self) -> dict[datetime, Instances]:
        return instances_by_hour(self._lake, self._hours, _matches_any(c.QUEUE, self._share_queues))

    def _skews(
        self, fact: ShareFact, by_hour: Mapping[datetime, Sequence[Target]], required: Requirement
    ) -> Iterator[BadHour]:
        request = fact.request
        for hour, targets in by_hour.items():
            for target in targets:
                covered = [
                    group
                    for group in self._groups[target.queue][hour]
                    if matches(request.sender, group.put.qmgr)
                    and matches(request.object_qmgr, group.put.object_qmgr)
                    and (group.queue == target.queue or not target.is_final)
                    and not self._is_takeover(group, target)
                ]
                if covered and (skew := self._skew(covered, target, required)):
                    yield skew

    def _is_takeover(self, group: _Group, target: Target) -> bool:
        """Return whether messages rightly went to a standby, so that they lower no other share."""
        if group.host == target.host or not self._standbys.has(group.queue, group.host):
            return False
        standby = Target(group.queue or "", group.host, is_final=True)
        return not self._bypassed(group.snapshot_id, group.put, standby)

    def _skew(
        self, groups: Sequence[_Group], target: Target, required: Requirement
    ) -> BadHour | None:
        """Return an hour's share as bad, unless it is right but for rounding."""

        def holds(messages: float) -> bool:
            return is_met(Measurement(messages / total, ""), required)

        total = _total(groups)
        reached = sum(group.messages for group in groups if group.reaches(target))
        measured = Measurement(reached / total, "")
        violation = violation_size(measured, required)
        if holds(reached) or 0 < violation * total < 1:
            return None

        shares = [(group, self._expected_share(group, target)) for group in groups]
        expected = sum(group.messages * share for group, share in shares)
        is_by_design = not holds(expected)
        if not is_by_design and not self._leaves_rotation(shares, target):
            return None
        found = f"{reached / total:.1%} ({reached:,.0f} of {counted(total, 'message')})"
        is_high = reached / total > required.target

        def is_explained_by(change: ChoiceChange) -> bool:
            # A change is no cause if the share would have been nearly as wrong without it.
            earlier = [group._replace(snapshot_id=change.previous_id) for group in groups]
            without = sum(each.messages * self._expected_share(each, target) for each in earlier)
            is_old_fault = not holds(without) and abs(reached - without) < violation * total / 2
            return not is_old_fault and self._moves(groups, target, change, is_high=is_high)

        reason = ""
        free = [(group, share) for group, share in shares if not group.path.is_bound]
        bound = total - sum(group.messages for group, _ in free)
        if bound and not is_by_design and not self._leaves_rotation(free, target):
            reason = (
                f"{bound:,.0f} of them followed a handle or group that is bound to one host, as "
                "with DEFBIND(OPEN)."
            )
        return BadHour(
            groups[0].hour,
            target.text,
            target.queue,
            target.host,
            found,
            violation,
            is_explained_by,
            is_high,
            is_by_design,
            reason,
        )

    def _leaves_rotation(self, shares: Sequence[tuple[_Group, float]], target: Target) -> bool:
        """Return whether an hour's messages miss their expected shares by more than rounding."""
        groups = [group for group, _ in shares]
        deviation = sum(group.messages * (group.reaches(target) - share) for group, share in shares)
        opens_at = self._rotations((group for group in groups if not group.path.is_bound), target)

        own_turns: Counter[tuple[str, str, str]] = Counter()
        for group in groups:
            own_turns.update(dict.fromkeys(group.path.turns, group.messages))
        rounding = variance = 0.0
        # Each queue manager has its own rotation, and all of them can be off the same way.
        for rotation, passing in self._rotations(groups, target).items():
            # One sender can have handles while another has none, so each has its own size.
            # Without an open in this hour, its messages follow a handle of an earlier one.
            opens = opens_at.get(rotation, 1.0)
            is_rounded_whole = opens < passing <= opens * _FEW_MESSAGES + _NEGLIGIBLE
            size = passing / opens if is_rounded_whole else 1.0
            expected = sum(route.share * route.reach for route in rotation.routes)
            offsets = [route.reach - expected for route in rotation.routes]
            # An hour can begin and end anywhere in a rotation. With equal weights and single
            # messages, it is whole rotations and one part of another.
            parts = 2 if rotation.is_weighted or is_rounded_whole else 1
            farthest = passing * (max(offsets) if deviation > 0 else -min(offsets))
            rounding += min(size * parts * sum(map(abs, offsets)) / 2, farthest)

            keys = {route.key for route in rotation.routes}
            turns = sum(self._turns[groups[0].hour, key] for key in keys)
            others = 1 - sum(own_turns[key] for key in keys) / turns if turns else 0
            spread = sum(route.share * (route.reach - expected) ** 2 for route in rotation.routes)
            variance += size**2 * opens * spread * max(others, 0)
        return abs(deviation) > rounding + _DEVIATIONS * sqrt(variance) + _NEGLIGIBLE

    def _rotations(self, groups: Iterable[_Group], target: Target) -> dict[_Rotation, float]:
        """Return the rotations that some messages pass, with the expected number at each."""
        passing: dict[_Rotation, float] = defaultdict(float)
        for group in groups:
            paths = self._paths_of(group.snapshot_id)
            for flow_hop, visits in visited_flow_hops(paths.flow(group.put)):
                qmgr = flow_hop.hop.place.qmgr
                rows = [
                    (branch.route, branch.share, reach)
                    for branch, reach in reach_by_route(paths, flow_hop, target)
                    if branch.route
                ]
                if len(rows) > 1:
                    routes = tuple(
                        _Route((qmgr, row[c.DEST_QMGR], row[c.CHANNEL]), share, reach)
                        for row, share, reach in rows
                    )
                    is_weighted = any(row[c.CLWLWGHT] != DEFAULT_WEIGHT for row, _, _ in rows)
                    rotation = _Rotation(routes, group.snapshot_id, is_weighted)
                    passing[rotation] += group.messages * visits
        return passing

    def _expected_share(self, group: _Group, target: Target) -> float:
        """Return the share that the snapshot of some messages gives their put in the long run."""
        paths = self._paths_of(group.snapshot_id)
        takeovers = frozenset(
            ending.qmgr
            for ending in paths.flow(group.put).eventual
            if self._is_takeover(group._replace(queue=ending.queue, host=ending.qmgr), target)
        )
        portion = portion_of(paths, group.put, target, takeovers)
        return portion.reached / portion.total if portion.total else float(group.reaches(target))

    @cached_property
    def _groups(self) -> dict[str, dict[datetime, list[_Group]]]:
        patterns = [fact.queue for fact in self._facts if isinstance(fact, StandbyFact)]
        patterns += self._share_queues
        is_named = _matches_any("object_name", patterns) | _matches_any("dest_object", patterns)
        hour = F.expr(round_down_sql("first_put", HOUR, lake_zone(self._lake))).alias("hour")

        def select(hop_traffic: DataFrame, traffic: DataFrame) -> list[DataFrame]:
            named = hop_traffic.where(is_named).select("path_id").distinct()
            hops = hop_traffic.join(named, "path_id").select(
                "path_id", "at_qmgr", "object_name", "dest_object", "dest_qmgr", "channel", "bound"
            )
            accepted = traffic.where("disposition <> 'refused'").join(named, "path_id")
            ends = accepted.groupBy(
                hour,
                *("path_id", "snapshot_id", "qmgr", "object_type", "object_name", "object_qmgr"),
                *("bind", "has_arrived", "final_qmgr", "final_queue"),
            )
            return [hops.distinct(), ends.agg(F.sum("messages").alias("messages"))]

        hops, ends = self._read(("hop_traffic", "traffic"), select)
        paths: dict[int, _Path] = defaultdict(_Path)
        for hop in hops:
            path = paths[hop["path_id"]]
            path.names |= {hop["object_name"], hop["dest_object"]}
            path.sends.add((hop["dest_qmgr"], hop["channel"]))
            path.is_bound |= bool(hop["bound"])
            if hop["channel"] and not hop["bound"]:
                path.turns.add((hop["at_qmgr"], hop["dest_qmgr"], hop["channel"]))

        groups: dict[str, dict[datetime, list[_Group]]] = defaultdict(lambda: defaultdict(list))
        for end in ends:
            group = _group_of(end, paths[end["path_id"]])
            for name in group.path.names if group.messages > 0 else ():
                groups[name][group.hour].append(group)
        return groups

    @cached_property
    def _turns(self) -> Counter[tuple[datetime, tuple[str, str, str]]]:
        """The choices for all queues, by hour, and by sender, destination and channel."""
        hour = F.expr(round_down_sql("first_put", HOUR, lake_zone(self._lake))).alias("hour")

        def select(hop_traffic: DataFrame) -> list[DataFrame]:
            chosen = hop_traffic.where("channel IS NOT NULL AND NOT coalesce(bound, false)")
            groups = chosen.groupBy(hour, "at_qmgr", "dest_qmgr", "channel")
            return [groups.agg(F.sum("messages").alias("messages"))]

        turns: Counter[tuple[datetime, tuple[str, str, str]]] = Counter()
        for row in self._read(["hop_traffic"], select)[0]:
            key = (row["at_qmgr"], row["dest_qmgr"], row["channel"])
            turns[from_epoch_micros(row["hour"]), key] = row["messages"]
        return turns

    @cached_property
    def _host_loads(self) -> list[Row]:
        limits = [fact for fact in self._facts if isinstance(fact, LoadFact) and not fact.channel]
        is_limited = _matches_any("host", [fact.host or "*" for fact in limits])
        is_limited &= _matches_any("queue", [fact.queue or "*" for fact in limits])
        return self._read(["host_load"], lambda view: [view.where(is_limited)])[0]

    @cached_property
    def _channel_loads(self) -> list[Row]:
        channels = [fact.channel for fact in self._facts if fact.kind == "load" and fact.channel]
        is_limited = _matches_any("channel", channels)
        columns = ("hour", "channel", "qmgr", "dest_qmgr", "messages", "forwarded")

        def select(view: DataFrame) -> list[DataFrame]:
            return [view.where(is_limited | (F.col("forwarded") > 0)).select(*columns)]

        return self._read(["channel_load"], select)[0]

    @cached_property
    def _lacks_hops(self) -> bool:
        def select(traffic: DataFrame) -> list[DataFrame]:
            return [traffic.where("path_id IS NULL AND disposition = 'unknown'").limit(1)]

        return bool(self._read(["traffic"], select)[0])

    def _read(
        self, views: Sequence[str], select: Callable[..., Sequence[DataFrame]]
    ) -> list[list[Row]]:
        """Collect the results that `select` derives from some views of the period's counts."""
        queries = [f"SELECT * FROM {name}" for name in views]  # noqa: S608  (our views)
        lake = self._lake
        with sized_for_counts(lake), open_views(read_counts(lake, HOUR), queries) as opened:
            frames = select(*map(opened.query, queries))
            return [to_arrow(frame).to_pylist() for frame in frames]


def _total(groups: Iterable[_Group]) -> float:
    return sum(group.messages for group in groups)


def _group_of(end: Row, path: _Path) -> _Group:
    put = Put(
        end["qmgr"],
        end["object_name"],
        end["object_qmgr"],
        object_type=end["object_type"],
        bind=end["bind"] or Bind.AS_Q_DEF.value,
    )
    host, queue = (end["final_qmgr"], end["final_queue"]) if end["has_arrived"] else (None, None)
    hour = from_epoch_micros(end["hour"])
    return _Group(hour, end["snapshot_id"], put, path, host, queue, end["messages"])


def _matches_any(column: str, patterns: Iterable[str]) -> Column:
    expressions = [".*".join(map(re.escape, pattern.split("*"))) for pattern in patterns]
    return F.col(column).rlike(f"^({'|'.join(expressions)})$")
