"""Check shares, standbys and loads in each hour of a period's routed messages.

The stored counts are one simulated draw, so each figure is judged by all of its readings. A share
must also hold over the whole period, where the rounding of single hours does not add up.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cache, cached_property, partial
from math import ceil
from operator import attrgetter
from typing import Final, NamedTuple

from clwl_spark.checks.standbys import Standbys
from clwl_spark.errors import first_names
from clwl_spark.lakehouse.choice_changes.listing import ChoiceChange
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.model import Branch, Put
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import group_by, pick
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.tools.assertions.evaluate import (
    Measurement,
    Requirement,
    is_met,
    required_value,
    violation_size,
)
from clwl_spark.tools.assertions.intent_checks.bindings import certain_overload
from clwl_spark.tools.assertions.intent_checks.draws import Draws
from clwl_spark.tools.assertions.intent_checks.flows import (
    Portion,
    bypassed_hosts,
    is_for_queue,
    load_by_route,
    load_name,
    load_of,
    load_of_send,
    portion_of,
    portions_by_route,
)
from clwl_spark.tools.assertions.intent_checks.instance_history import instances_by_hour
from clwl_spark.tools.assertions.intent_checks.judgement import NEGLIGIBLE, Figure, hull
from clwl_spark.tools.assertions.intent_checks.proposed import loaded_groups, local_puts_text
from clwl_spark.tools.assertions.intent_checks.routed import (
    Group,
    matches_any,
    total_of,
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
from clwl_spark.tools.shared.loads.handles import FEW_MESSAGES
from clwl_spark.tools.shared.loads.scenarios import loads_during
from clwl_spark.tools.shared.loads.traffic import HourlyPuts

_HOUR: Final = timedelta(hours=1)
_NARROW: Final = 0.1
"""If a broken figure's readings differ by less than this part of it, the stored one is shown."""
_STAYS: Final = "a handle stays on the standby, which was not needed when it was opened"
_OPEN_UNKNOWN: Final = "nothing shows whether the standby was needed when each handle was opened"


class BadHour(NamedTuple):
    """An hour in which an assertion does not hold for one target, or is not proven to.

    Attributes:
        end: an hour after `hour`, unless a share fails only over the whole period.
        name: the queue and host, queue manager or channel.
        queue: the name or pattern whose changes of choice can be the cause.
        host: None for an overload of which it is open which host has it.
        found: the figure, to follow "`name` had".
        claim: the same for the first line of a job, such as "LDN1 got 71% of PAY.IN".
        violation: greater is worse.
        is_explained_by: returns whether a change that was in force accounts for the figure. None
            if the snapshots do not account for it, but bindings or the rotation.
        is_high: the host got too much; False if too little.
        reason: what is open, or what accounts for the figure if no change does; blank = unknown.
        actual: the share or the messages. If the readings differ much, it is the worst of them.
        groups: the messages that take part.
    """

    hour: datetime
    end: datetime
    name: str
    queue: str | None
    host: str | None
    found: str
    claim: str
    violation: float
    is_explained_by: Callable[[ChoiceChange], bool] | None
    verdict: Verdict = Verdict.HARM
    is_high: bool = True
    reason: str = ""
    actual: float | None = None
    groups: Sequence[Group] = ()


def is_hourly(statement: Statement) -> bool:
    """Return whether real messages can show if a statement holds."""
    fact = statement.fact
    is_queue_share = isinstance(fact, ShareFact) and not fact.request.is_topic
    is_measurable = is_queue_share or isinstance(fact, StandbyFact | LoadFact)
    return is_measurable and not statement.is_hypothetical


class _Flows:
    """What the meters need to know about each snapshot's flows. Each answer is worked out once."""

    def __init__(self, paths_of: Callable[[str], Paths], standbys: Standbys) -> None:
        self.paths_of = paths_of
        self._standbys = standbys
        self.bypassed = cache(self._find_bypassed)
        self.takeovers = cache(self._find_takeovers)
        self.portion = cache(self._find_portion)
        self.load = cache(self._find_load)

    def is_takeover(self, snapshot_id: str, put: Put, instance: Target, target: Target) -> bool:
        """Return whether messages rightly go to a standby, so that they lower no other share."""
        if instance.host == target.host or not self._standbys.has(instance.queue, instance.host):
            return False
        return not self.bypassed(snapshot_id, put, instance)

    def _find_bypassed(self, snapshot_id: str, put: Put, standby: Target) -> list[str]:
        return bypassed_hosts(self.paths_of(snapshot_id), put, standby, self._standbys)

    def _find_takeovers(self, snapshot_id: str, put: Put, target: Target) -> frozenset[str]:
        endings = self.paths_of(snapshot_id).flow(put).eventual
        instances = (Target(ending.queue or "", ending.qmgr, is_final=True) for ending in endings)
        return frozenset(
            instance.host or ""
            for instance in instances
            if self.is_takeover(snapshot_id, put, instance, target)
        )

    def _find_portion(self, snapshot_id: str, put: Put, target: Target) -> Portion:
        ignored = self.takeovers(snapshot_id, put, target)
        return portion_of(self.paths_of(snapshot_id), put, target, ignored)

    def _find_load(self, snapshot_id: str, put: Put, fact: LoadFact) -> Mapping[str, float]:
        return load_of(self.paths_of(snapshot_id), put, put.qmgr, fact)


@dataclass(frozen=True)
class _ShareMeter:
    flows: _Flows
    target: Target

    def of_group(self, group: Group) -> float:
        return group.reaches(self.target)

    def of_put(self, snapshot_id: str, put: Put) -> float:
        reached, total = self.flows.portion(snapshot_id, put, self.target)
        return reached / total if total else 0.0

    def by_route(
        self, snapshot_id: str, put: Put, flow_hop: FlowHop
    ) -> list[tuple[Branch, Portion]]:
        # An older handle can have a route to a standby that the put's flow no longer reaches.
        hosts = (branch.route[c.DEST_QMGR] for branch in flow_hop.hop.branches if branch.route)
        instances = (Target(self.target.queue, host, is_final=True) for host in hosts)
        ignored = self.flows.takeovers(snapshot_id, put, self.target).union(
            instance.host or ""
            for instance in instances
            if self.flows.is_takeover(snapshot_id, put, instance, self.target)
        )
        return portions_by_route(self.flows.paths_of(snapshot_id), flow_hop, self.target, ignored)


@dataclass(frozen=True)
class _LoadMeter:
    flows: _Flows
    fact: LoadFact
    name: str

    def of_group(self, group: Group) -> float:
        return _names_loaded_by(group, self.fact).count(self.name)

    def of_put(self, snapshot_id: str, put: Put) -> float:
        return self.flows.load(snapshot_id, put, self.fact).get(self.name, 0.0)

    def by_route(
        self, snapshot_id: str, put: Put, flow_hop: FlowHop
    ) -> list[tuple[Branch, Portion]]:
        routes = load_by_route(self.flows.paths_of(snapshot_id), flow_hop, put.qmgr, self.fact)
        return [(branch, Portion(load.get(self.name, 0.0), 1.0)) for branch, load in routes]


class HourlyCheck:
    """Finds the bad hours of a lake's period. All `facts` share its queries.

    Args:
        draws: its counts must be those of `facts`.
        is_judged: returns whether an hour is to be checked.
    """

    def __init__(
        self,
        context: Context,
        draws: Draws,
        facts: Sequence[Fact],
        standbys: Standbys,
        *,
        is_judged: Callable[[datetime], bool],
    ) -> None:
        self._lake = context.lake
        self._share_queues = [fact.request.object_name for fact in facts if fact.kind == "share"]
        self._standbys = standbys
        self._is_judged = is_judged
        self._draws = draws
        self._counts = draws.counts
        self._flows = _Flows(self._draws.paths_of, standbys)
        self._expected_loads = cache(self._predict_loads)

    def bad_hours(
        self, statement: Statement, targets: Targets, left_out: TimeRanges = NEVER
    ) -> list[BadHour]:
        """Return the hours in which a statement is not proven, for each name that it matches.

        The hours that start in `left_out` do not count, even for the share of the whole period.

        Raises:
            NotEvaluatedError: it matches nothing, or the paths of the messages are not stored.
        """

        def is_judged(hour: datetime) -> bool:
            return self._is_judged(hour) and to_epoch_micros(hour) not in left_out

        fact = statement.fact
        required = required_value(statement)
        if isinstance(fact, LoadFact):
            targets.check_load(fact)
            found = self._overloads(fact, required)
        elif isinstance(fact, StandbyFact):
            found = self._misuses(targets.of_standby(fact, self._standbys))
        else:
            assert isinstance(fact, ShareFact)  # noqa: S101
            by_hour = self._targets_by_hour(fact, targets)
            found = self._skews(fact, pick(by_hour, [*filter(is_judged, by_hour)]), required)
        if self._counts.lacks_hops:
            raise NotEvaluatedError(
                "some messages were routed without their later hops. Run `clwl route --hops 8`"
            )
        return [bad for bad in found if is_judged(bad.hour)]

    def takeovers(self, fact: StandbyFact, targets: Targets) -> list[BadHour]:
        """Return the hours in which a standby rightly got messages. Their verdict is OK."""
        found = []
        for standby in targets.of_standby(fact, self._standbys):
            name = f"{standby.queue} on {standby.host}"
            for hour, groups in self._counts.by_name[standby.queue].items():
                taken = [group for group in groups if group.reaches(standby)]
                if taken and self._is_judged(hour) and not self._misuse(hour, groups, standby):
                    takeover = BadHour(
                        *(hour, hour + _HOUR, name, standby.queue, standby.host, "", "", 0.0),
                        is_explained_by=partial(self._moves, groups, standby, is_high=True),
                        verdict=Verdict.OK,
                        actual=total_of(taken),
                        groups=taken,
                    )
                    found.append(takeover)
        return found

    def _overloads(self, fact: LoadFact, required: Requirement) -> Iterator[BadHour]:
        drawn, hosts = self._stored_loads(fact)
        named = [
            group
            for group in self._counts.groups
            if any(matches(fact.queue, name) for name in group.path.names)
        ]
        by_hour = group_by(named, attrgetter("hour"))
        for hour in sorted({*drawn, *by_hour}):
            groups = by_hour.get(hour, [])
            loads = drawn[hour]
            if all(_holds(load, required) for load in (0, total_of(groups), *loads.values())):
                continue  # Even all messages fit, wherever they go.
            of_name = self._groups_by_load(groups, fact)
            bad_hours = []
            for name in sorted({*loads, *of_name}):
                meter = _LoadMeter(self._flows, fact, name)
                figure = self._draws.readings(of_name[name], meter, loads[name]).every
                verdict = figure.verdict(required)
                if verdict == Verdict.OK:
                    continue
                amount = _amount_text(figure, loads[name], verdict, "{:,.0f}")
                found = counted(loads[name], "message") if amount is None else f"{amount} messages"
                explains = partial(self._breaks_limit, fact, required, hour, name, figure.expected)
                is_by_design = not _holds(figure.expected, required)
                is_open = verdict == Verdict.UNKNOWN or not is_by_design
                bad_hours.append(
                    BadHour(
                        *(hour, hour + _HOUR, name, fact.queue, hosts.get(name), found),
                        claim=f"{name} got {found} per hour",
                        violation=figure.extent.most,
                        is_explained_by=explains if is_by_design else None,
                        verdict=verdict,
                        reason=figure.reason if is_open else "",
                        actual=loads[name] if amount is None else figure.extent.most,
                        groups=of_name[name],
                    )
                )
            yield from self._with_certain_overload(fact, groups, bad_hours)

    def _stored_loads(
        self, fact: LoadFact
    ) -> tuple[dict[datetime, dict[str, int]], dict[str, str]]:
        """Return the stored messages of a limit by hour and name, and the host of each name."""
        rows = [
            (row["hour"], row["host"], "", row["messages"])
            for row in (() if fact.channel else self._counts.host_loads)
            if fact.covers_queue(row["queue"], row["host"])
        ]
        for row in () if fact.queue else self._counts.channel_loads:
            if fact.covers_channel(row["channel"], row["qmgr"], row["dest_qmgr"]):
                rows.append((row["hour"], row["dest_qmgr"], row["channel"], row["messages"]))
            elif not fact.channel and matches(fact.host, row["qmgr"]):
                rows.append((row["hour"], row["qmgr"], "", row["forwarded"]))

        loads: dict[datetime, dict[str, int]] = defaultdict(lambda: defaultdict(int))
        hosts = {}
        for hour, host, channel, messages in rows:
            name = load_name(fact, host, channel)
            loads[hour][name] += messages
            hosts[name] = host
        return loads, hosts

    def _groups_by_load(self, groups: Sequence[Group], fact: LoadFact) -> dict[str, list[Group]]:
        """Return for each name of a limit the groups of an hour whose puts can add to it."""
        of_name: dict[str, list[Group]] = defaultdict(list)
        for put, of_put in group_by(groups, attrgetter("put")).items():
            names = {name for group in of_put for name in _names_loaded_by(group, fact)}
            for hour, snapshot_id in {(group.hour, group.snapshot_id) for group in of_put}:
                names.update(self._flows.load(snapshot_id, put, fact))
                paths = self._flows.paths_of(snapshot_id)
                for kept in self._draws.kept.of(hour, snapshot_id, put):
                    names.update(
                        *(load for _, load in load_by_route(paths, kept.then, put.qmgr, fact))
                    )
            for name in names:
                of_name[name] += of_put
        return of_name

    def _with_certain_overload(
        self, fact: LoadFact, groups: Sequence[Group], bad_hours: list[BadHour]
    ) -> list[BadHour]:
        """Replace an hour's unproven loads, if one of them is certain to be over the limit."""
        if {bad.verdict for bad in bad_hours} != {Verdict.UNKNOWN}:
            return bad_hours
        overload = certain_overload(fact, self._draws.streams(groups))
        if overload is None:
            return bad_hours
        names, load = overload
        name = f"one of {first_names(names)}"
        found = f"at least {counted(ceil(load), 'message')}"
        worst = max(bad_hours, key=attrgetter("violation"))
        fields = {"name": name, "found": found, "claim": f"{name} got {found} per hour"}
        # A host that gets too much under the weights does so for another reason than the open one.
        reason = "" if worst.is_explained_by else worst.reason
        worst = worst._replace(**fields, violation=load, verdict=Verdict.HARM, reason=reason)  # type: ignore[arg-type]
        all_groups = [group for bad in bad_hours for group in bad.groups]
        return [worst._replace(actual=ceil(load), groups=all_groups)]

    def _breaks_limit(
        self,
        fact: LoadFact,
        required: Requirement,
        hour: datetime,
        name: str,
        messages: float,
        change: ChoiceChange,
    ) -> bool:
        """Return whether an hour's traffic would have been within a limit but for a change."""

        def fits(load: float) -> bool:
            return _holds(round(load), required)

        before = self._expected_loads(change.previous_id, hour, fact).get(name, 0.0)
        after = self._expected_loads(change.snapshot_id, hour, fact).get(name, 0.0)
        # The real count can be over the limit while the expected one is just within it.
        return fits(before) and (not fits(after) or fits(messages - (after - before)))

    def _predict_loads(self, snapshot_id: str, hour: datetime, fact: LoadFact) -> dict[str, float]:
        """Return what each host or channel of a limit would get of an hour's puts in a snapshot."""
        traffic = self._draws.traffic
        if traffic is None or hour not in traffic.hours:
            return {}
        index = traffic.hours.index(hour)
        puts = {put: by_hour[[index]] for put, by_hour in traffic.messages.items()}
        ((_, loads),) = loads_during(self._flows.paths_of(snapshot_id), HourlyPuts([hour], puts))
        groups = loaded_groups(fact, loads)
        return {name: loads.peak(keys).messages for name, keys in groups.items()}

    def _misuses(self, standbys: Sequence[Target]) -> Iterator[BadHour]:
        for standby in standbys:
            for hour, groups in self._counts.by_name[standby.queue].items():
                if misuse := self._misuse(hour, groups, standby):
                    yield misuse
            for group in self._left_out_of(standby.queue):
                bypassed = self._flows.bypassed(group.snapshot_id, group.put, standby)
                cell = (group.hour, group.snapshot_id, group.put)
                if bypassed or any(self._bypassed_earlier(*cell, standby)):
                    yield _uncounted(group, standby)

    def _left_out_of(self, queue: str) -> list[Group]:
        """Return a group for each hour and put that only another reading takes to a queue."""
        groups = {}
        for group in self._counts.by_possible_name[queue]:
            hour, snapshot_id, put = group.hour, group.snapshot_id, group.put
            starts = [put]
            for kept in self._draws.kept.of(hour, snapshot_id, put):
                starts += kept.then.next_hops
                routes = (branch.route for branch in kept.then.hop.branches)
                names = {route[c.DEST_OBJECT] for route in routes if route}
                drawn = kept.cohort.route
                if queue in names and not (drawn and drawn.dest_object == queue):
                    groups[hour, put] = group

            # A rotation that takes some of a put's messages there takes as many from any start.
            is_counted = any(each.put == put for each in self._counts.by_name[queue].get(hour, ()))
            is_open = group.host and group.recorded_on(put.qmgr) < group.messages
            if is_open and (not is_counted or self._draws.may_be_bound(hour, snapshot_id, put)):
                flows = self._flows.paths_of(snapshot_id).flows(starts).values()
                if any(is_for_queue(flow, queue) for flow in flows):
                    groups[hour, put] = group
        return list(groups.values())

    def _misuse(self, hour: datetime, groups: Sequence[Group], standby: Target) -> BadHour | None:
        wrong: list[Group] = []
        bypassed: set[str] = set()
        only_stays = True
        may_be_needed = False
        for (snapshot_id, put), cell in group_by(groups, attrgetter("snapshot_id", "put")).items():
            hosts = self._flows.bypassed(snapshot_id, put, standby)
            only_stays &= not hosts
            by_open = [hosts] if hosts else self._bypassed_earlier(hour, snapshot_id, put, standby)
            if any(by_open):
                wrong += cell
                bypassed.update(*by_open)
                may_be_needed |= not all(by_open)
        if not wrong:
            return None
        messages = total_of(group for group in wrong if group.reaches(standby))
        figure = self._draws.readings(wrong, _ShareMeter(self._flows, standby), messages).every
        verdict = figure.extent.verdict(at_most=0)
        if verdict == Verdict.OK:
            return None
        if may_be_needed and only_stays:
            verdict = Verdict.UNKNOWN

        amount = _amount_text(figure, messages, verdict, "{:,.0f}")
        found = f"{amount or f'{messages:,.0f}'} of {counted(total_of(groups), 'message')}"
        found += f" while {first_names(sorted(bypassed))} could be used"
        is_local = all(group.put.qmgr == standby.host for group in wrong)
        reason = local_puts_text(standby) if is_local else ""
        if verdict == Verdict.UNKNOWN:
            reason = figure.reason or _OPEN_UNKNOWN
        elif only_stays:
            reason = _STAYS
        name = f"{standby.queue} on {standby.host}"
        return BadHour(
            *(hour, hour + _HOUR, name, standby.queue, standby.host, found),
            claim=f"the standby {name} got {found}",
            violation=figure.extent.most,
            is_explained_by=partial(self._moves, groups, standby, is_high=True),
            verdict=verdict,
            reason=reason,
            actual=figure.extent.most if amount else messages,
            groups=wrong,
        )

    def _bypassed_earlier(
        self, hour: datetime, snapshot_id: str, put: Put, standby: Target
    ) -> list[list[str]]:
        """Return the hosts that each earlier open bypassed, if it can have chosen a standby.

        An open during a rightful takeover bypassed none, so its handle may stay. The same goes for
        the messages that still need the standby.
        """

        def reaches(name: str, place: Put) -> bool:
            return self._flows.portion(name, place, standby).reached > 0

        by_open = [
            self._flows.bypassed(opened_under, place, standby)
            for opened_under, place in self._draws.kept.earlier_opens(hour, snapshot_id, put)
            if reaches(opened_under, place) and not reaches(snapshot_id, place)
        ]
        return [*by_open, []] if by_open and reaches(snapshot_id, put) else by_open

    def _moves(
        self, groups: Sequence[Group], target: Target, change: ChoiceChange, *, is_high: bool
    ) -> bool:
        """Return whether a change sends more of some messages to a target, or fewer if not high."""
        if target.host in (change.gained if is_high else change.lost):
            return True

        def reached(snapshot_id: str) -> float:
            paths = self._flows.paths_of(snapshot_id)
            return sum(
                group.messages * portion_of(paths, group.put, target).reached for group in groups
            )

        moved = reached(change.snapshot_id) - reached(change.previous_id)
        return (moved if is_high else -moved) > NEGLIGIBLE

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
        return sorted({group.hour for group in self._counts.groups})

    @cached_property
    def _instances(self) -> dict[datetime, Instances]:
        return instances_by_hour(self._lake, self._hours, matches_any(c.QUEUE, self._share_queues))

    def _skews(
        self, fact: ShareFact, by_hour: Mapping[datetime, Sequence[Target]], required: Requirement
    ) -> Iterator[BadHour]:
        covered: dict[Target, list[list[Group]]] = defaultdict(list)
        for hour in by_hour:
            for target in by_hour[hour]:
                of_hour = self._counts.by_name[target.queue][hour]
                if groups := [group for group in of_hour if self._covers(fact, target, group)]:
                    covered[target].append(groups)

        for target, hours in covered.items():
            skews = [*filter(None, (self._skew(groups, target, required) for groups in hours))]
            if len(hours) > 1 and all(skew.verdict != Verdict.HARM for skew in skews):
                whole = self._skew(
                    [group for groups in hours for group in groups], target, required
                )
                if whole and (whole.verdict == Verdict.HARM or not skews):
                    skews = [whole]
            yield from skews

        for target in dict.fromkeys(target for targets in by_hour.values() for target in targets):
            for group in self._left_out_of(target.queue):
                # The few messages that a rotation has sent elsewhere are only rounding.
                cell = (group.hour, group.snapshot_id, group.put)
                elsewhere = self._counts.by_possible_name[target.queue]
                messages = total_of(
                    x for x in elsewhere if (x.hour, x.put) == (group.hour, group.put)
                )
                matters = messages > FEW_MESSAGES or self._draws.may_be_bound(*cell)
                if matters and matches(fact.request.sender, group.put.qmgr):
                    yield _uncounted(group, target)

    def _covers(self, fact: ShareFact, target: Target, group: Group) -> bool:
        """Return whether some messages count for a share."""
        instance = Target(group.queue or "", group.host, is_final=True)
        return (
            matches(fact.request.sender, group.put.qmgr)
            and matches(fact.request.object_qmgr, group.put.object_qmgr)
            and (group.queue == target.queue or not target.is_final)
            and not self._flows.is_takeover(group.snapshot_id, group.put, instance, target)
        )

    def _skew(
        self, groups: Sequence[Group], target: Target, required: Requirement
    ) -> BadHour | None:
        """Return the share of an hour or of the period as bad, unless it holds but for rounding."""
        first, last = min(group.hour for group in groups), max(group.hour for group in groups)
        total = total_of(groups)
        reached = total_of(group for group in groups if group.reaches(target))
        meter = _ShareMeter(self._flows, target)
        readings = self._draws.readings(groups, meter, reached, total=total, is_period=first < last)
        # Without a choice there is nothing to round, so a host that the rules eliminate has 0%.
        if readings.rounded.verdict(required, is_rounded=readings.has_choice) == Verdict.OK:
            return None
        figure = readings.every
        verdict = figure.verdict(required, is_rounded=readings.has_choice)
        if verdict == Verdict.OK:
            return None

        def expected_under(snapshot_id: str | None = None) -> float:
            shares = (meter.of_put(snapshot_id or each.snapshot_id, each.put) for each in groups)
            return sum(each.messages * share for each, share in zip(groups, shares, strict=True))

        expected = expected_under()
        is_by_design = not _holds(expected / total, required)
        is_high = expected / total > required.target

        def is_explained_by(change: ChoiceChange) -> bool:
            # A change is no cause if the share would have been nearly as wrong without it.
            without = expected_under(change.previous_id)
            missed = violation_size(Measurement(expected / total, ""), required) * total
            is_old_fault = not _holds(without / total, required)
            is_old_fault &= abs(expected - without) < missed / 2
            return not is_old_fault and self._moves(groups, target, change, is_high=is_high)

        amount = _amount_text(figure, reached / total, verdict, "{:.1%}")
        found = f"{amount} of {counted(total, 'message')}"
        actual = max(figure.extent, key=lambda end: violation_size(Measurement(end, ""), required))
        violation = violation_size(Measurement(actual, ""), required)
        if amount is None:
            actual = reached / total
            amount = f"{reached / total:.1%}"
            found = f"{amount} ({reached:,.0f} of {counted(total, 'message')})"
        receiver = f"channel {target.channel}" if target.channel else target.host
        return BadHour(
            *(first, last + _HOUR, target.text, target.queue, target.host, found),
            claim=f"{receiver} got {amount.replace('.0%', '%')} of {target.queue}",
            violation=violation,
            is_explained_by=is_explained_by if is_by_design else None,
            verdict=verdict,
            is_high=is_high,
            reason=figure.reason if verdict == Verdict.UNKNOWN or not is_by_design else "",
            actual=actual,
            groups=groups,
        )


def _uncounted(group: Group, target: Target) -> BadHour:
    """Return an hour as unproven, because another reading may add messages that the draw lacks."""
    found = "an unknown number of messages"
    puts = f"{group.put.target} on {group.put.qmgr}"
    return BadHour(
        *(group.hour, group.hour + _HOUR, target.text, target.queue, target.host, found),
        claim=f"{target.text} got {found}",
        violation=0.0,
        is_explained_by=None,
        verdict=Verdict.UNKNOWN,
        reason=(
            f"the puts to {puts} can reach {target.queue} through another gateway, or through a "
            "handle from when their name led there. A recorded route would settle it. For an "
            "application's old handle, so would an open_id or null_open_id=own"
        ),
        groups=[group],
    )


def _holds(value: float, required: Requirement) -> bool:
    return is_met(Measurement(value, ""), required)


def _names_loaded_by(group: Group, fact: LoadFact) -> list[str]:
    names = [
        load_of_send(fact, group.put.qmgr, sender, dest, channel)
        for sender, dest, channel in group.path.routes
        if channel
    ]
    if group.host and fact.covers_queue(group.queue or "", group.host):
        names.append(load_name(fact, group.host))
    return [*filter(None, names)]


def _amount_text(figure: Figure, drawn: float, verdict: Verdict, form: str) -> str | None:
    """Describe a figure's readings, such as "0 or 50"; None if the stored one can stand for all."""
    narrow = _NARROW * drawn if verdict == Verdict.HARM else 0
    if figure.extent.most - figure.extent.least <= narrow:
        return None
    least, most = hull(figure.parts)
    if most - least <= narrow:
        return None
    is_either = figure.parts == [(least, least), (most, most)]
    ends = (form.format(least), form.format(most))
    return " or ".join(ends) if is_either else f"between {' and '.join(ends)}"
