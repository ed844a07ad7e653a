"""Check a file of assertions against one topology, with the stored traffic or with stated puts."""

import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import cached_property, partial
from itertools import chain, repeat
from math import ceil
from typing import Final, NamedTuple, cast
from zoneinfo import ZoneInfo

import numpy as np

from clwl_spark.checks.standbys import Standbys
from clwl_spark.errors import first_names
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.mq.algorithm.shares import ChannelKey
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import Disposition, reason_text
from clwl_spark.routing.paths.changes.outages import down_qmgrs, paths_during
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Branch, Put
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.routing.paths.readings import Extent
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.snapshots.snapshot import Memo, Snapshot
from clwl_spark.snapshots.views import UnknownQueueManagerError
from clwl_spark.tables import columns as c
from clwl_spark.tools.assertions.answering import SnapshotAnswers, outage_case
from clwl_spark.tools.assertions.evaluate import (
    CaseOutcome,
    Measurement,
    Requirement,
    case_outcome,
    evaluate_assertions,
    expand_cases,
    precise_percent,
    required_value,
    result_of_cases,
    worst_first,
)
from clwl_spark.tools.assertions.intent import declared_standbys
from clwl_spark.tools.assertions.intent_checks.bindings import (
    ByRoute,
    HandlesInHour,
    Reach,
    Stream,
    binding_swing,
    binds_twice,
    certain_overload,
    has_a_stake,
    leeway,
    parts_of_chain,
    visits_of,
)
from clwl_spark.tools.assertions.intent_checks.flows import (
    bypassed_hosts,
    is_for_queue,
    load_name,
    portion_of,
    portions_by_route,
)
from clwl_spark.tools.assertions.intent_checks.judgement import (
    NEGLIGIBLE,
    Figure,
    Swing,
    hull,
    together,
)
from clwl_spark.tools.assertions.intent_checks.targets import (
    Instances,
    NotEvaluatedError,
    Target,
    Targets,
    limited_gauge,
)
from clwl_spark.tools.assertions.model import (
    AnyDown,
    Assertion,
    CaseClauses,
    LoadFact,
    ShareFact,
    SnapshotNames,
    StandbyFact,
    Statement,
    case_text,
    is_about_traffic,
    matches,
)
from clwl_spark.tools.assertions.results import (
    AssertionReport,
    AssertionResult,
    AssertionVerdict,
    CaseFigure,
    CaseResult,
)
from clwl_spark.tools.shared.loads.handles import Handles
from clwl_spark.tools.shared.loads.scenarios import (
    ORDER_REASON,
    ROTATION_REASON,
    Estimate,
    Loaded,
    Loads,
    Stake,
    loads_during,
)
from clwl_spark.tools.shared.loads.traffic import HourlyPuts, expired_part, hourly_puts

_KEPT_CONDITIONS: Final = 4
_MOST_KEPT_COUNTS: Final = 200_000
"""Loads are kept for the next assertion if cases times puts times hours are at most this."""

_Mix = Mapping[Put, float]
"""Puts whose messages are added up, with the number of messages of each."""


class _Measured(NamedTuple):
    """What is found for one name in one case.

    Attributes:
        values: the expected value, and then the extremes that the readings allow.
        figure: the readings; None if there is only one.
        is_unproven: a standby may or may not get messages.
        name: of a share's target, or of a limit's host or channel.
        puts: those whose messages count for it. A load that is within its limit has none.
    """

    case: CaseClauses
    values: Sequence[Measurement]
    figure: Figure | None = None
    is_unproven: bool = False
    name: str = ""
    puts: Collection[Put] = ()


class _NoTrafficError(NotEvaluatedError):
    """A load was asked for, with neither messages nor stated puts."""


def check_assertions(  # noqa: PLR0913
    assertions: Sequence[Assertion],
    paths: Paths,
    before: Snapshot | None = None,
    *,
    context: Context,
    puts: Sequence[PutVolume] = (),
    standbys: Standbys | None = None,
    may_be_idle: bool = False,
    traffic: HourlyPuts | None = None,
) -> AssertionReport:
    """Check assertions of every kind, in order.

    Args:
        before: the topology that `paths` replace. A share's wildcards match its instances too.
        context: its period supplies the traffic, unless there are `puts`.
        standbys: all that are declared, if `assertions` are only some of the user's.
        may_be_idle: a period without messages has the load 0, instead of an unknown one.
        traffic: what `hourly_puts` has returned already for `context` and `puts`.
    """
    started = time.monotonic()
    answers = SnapshotAnswers(paths.network, paths.rule_set)
    of_one_put = [each for each in assertions if not is_about_traffic(each.statement.fact)]
    results = {}
    if of_one_put:
        report = evaluate_assertions(of_one_put, answers)
        results = {result.assertion: result for result in report.results}

    def read_traffic() -> HourlyPuts | None:
        if traffic:
            return traffic
        idle = HourlyPuts([], {}) if may_be_idle else None
        return hourly_puts(context.lake, paths, puts, context.settings.null_open_id) or idle

    of_traffic = [assertion for assertion in assertions if assertion not in results]
    if of_traffic:
        names = answers.network()
        standbys = standbys or declared_standbys(None, assertions)
        check = _TrafficCheck(paths, before, names, standbys, read_traffic, lake_zone(context.lake))
        expiry = "" if puts else expiry_problem(context.lake)
        for assertion in of_traffic:
            results[assertion] = check.result_of(assertion)
            if expiry and results[assertion].verdict != AssertionVerdict.FAILED:
                results[assertion] = AssertionResult(
                    assertion, AssertionVerdict.ERROR, error=expiry
                )
    in_order = tuple(results[assertion] for assertion in assertions)
    return AssertionReport(in_order, datetime.now(UTC), round(time.monotonic() - started, 3))


def expiry_problem(lake: Lake) -> str:
    """Explain why the stored messages cannot clear the user's period; blank if they can."""
    expired = expired_part(lake) if lake.span.since or lake.span.until else None
    return f"{expired}. Choose a later period" if expired and expired.is_asked_for else ""


def hour_text(hour: datetime, zone: ZoneInfo) -> str:
    return f"{hour.astimezone(zone):%Y-%m-%d %H:%M %Z}"


class _TrafficCheck:
    """Measures shares, standbys and loads on one topology, in each case of outages."""

    def __init__(
        self,
        paths: Paths,
        before: Snapshot | None,
        names: SnapshotNames,
        standbys: Standbys,
        read_traffic: Callable[[], HourlyPuts | None],
        zone: ZoneInfo,
    ) -> None:
        self._paths = paths
        snapshot = paths.network.snapshot
        self._targets = Targets(Instances.of([snapshot]), names)
        self._before = before or snapshot
        self._standbys = standbys
        self._read_traffic = read_traffic
        self._zone = zone
        self._kept_loads = Memo(_KEPT_CONDITIONS)

    @cached_property
    def _traffic(self) -> HourlyPuts | None:
        traffic = self._read_traffic()
        if not traffic:
            return None
        flows = self._paths.flows(traffic.messages)
        # A misspelled --put would give every host the load 0, which is within every limit.
        for put, flow in flows.items() if traffic.hours == [None] else ():
            reason = flow.flow_hops[0].hop.plan[c.REASON]
            if reason and put.qmgr not in self._paths.network.down:
                failure = f"the stated put to {put.target} on {put.qmgr} fails"
                raise NotEvaluatedError(f"{failure} with {reason_text(reason)}")
        return traffic

    @cached_property
    def _handles(self) -> Handles | None:
        """The traffic's handles, with the whole period as one hour."""
        handles = self._traffic.handles if self._traffic else None
        return handles and replace(handles, hours=[None])

    def result_of(self, assertion: Assertion) -> AssertionResult:
        statement = assertion.statement
        cases, problems = expand_cases(statement, self._targets.names)
        if problems:
            return AssertionResult(assertion, AssertionVerdict.ERROR, error="; ".join(problems))
        fact = statement.fact
        try:
            if isinstance(fact, LoadFact):
                measured = self._loads(statement, fact, cases)
            else:
                assert isinstance(fact, ShareFact | StandbyFact)  # noqa: S101
                measured = self._shares(fact, cases)
            requirement = required_value(statement)
            outcomes: dict[CaseClauses, list[CaseOutcome]] = defaultdict(list)
            figures = []
            puts: set[Put] = set()
            for found in measured:
                outcome = _outcome(found, requirement)
                outcomes[found.case].append(outcome)
                if not outcome.holds:
                    puts.update(found.puts)
                values = [each.value for each in found.values if each.value is not None]
                if found.name:
                    extent = (min(values), max(values))
                    figures.append(CaseFigure(found.case, found.name, values[0], *extent))
        except (NotEvaluatedError, UnknownQueueManagerError) as error:
            return AssertionResult(
                assertion,
                AssertionVerdict.ERROR,
                error=str(error),
                lacks_traffic=isinstance(error, _NoTrafficError),
            )
        if not outcomes:
            why = "no queue manager that is up can put to it"
            return AssertionResult(assertion, AssertionVerdict.ERROR, error=why)
        worst_of_each = [min(of_case, key=worst_first) for of_case in outcomes.values()]
        return replace(result_of_cases(assertion, worst_of_each), figures=figures, puts=puts)

    def _loads_during(
        self, traffic: HourlyPuts, cases: Sequence[CaseClauses], factor: float = 1.0
    ) -> Iterator[Loads]:
        """Yield the loads of each case. A limit for each host often repeats the same failures."""
        outages = tuple(map(outage_case, cases))
        loads = (of_case for _, of_case in loads_during(self._paths, traffic, outages, factor))
        if len(cases) * len(traffic.messages) * len(traffic.hours) > _MOST_KEPT_COUNTS:
            return loads
        return iter(self._kept_loads.get((outages, factor), lambda: list(loads)))

    def _shares(
        self, fact: ShareFact | StandbyFact, cases: Sequence[CaseClauses]
    ) -> Iterator[_Measured]:
        """Measure each target's share in each case, or whether a standby is left alone."""
        if isinstance(fact, ShareFact):
            instances = Instances.of([self._before, self._paths.network.snapshot])
            targets = Targets(instances, self._targets.names).of_share(fact)
        else:
            targets = self._targets.of_standby(fact, self._standbys)
        queues = {target.queue for target in targets}
        mixes = {
            queue: mixes_for(self._paths, self._traffic, queue, fact, self._targets.hosts[queue])
            for queue in queues
        }
        puts = {put for mix in chain.from_iterable(mixes.values()) for put in mix}
        outages = {case: outage_case(case) for case in cases}
        during = paths_during(self._paths, dict.fromkeys(outages.values(), puts))
        loads: Iterator[Loads | None] = repeat(None)
        if isinstance(fact, ShareFact) and self._traffic and self._traffic.messages:
            loads = self._loads_during(self._traffic, cases)

        for (case, outage), of_case in zip(outages.items(), loads, strict=False):
            down = down_qmgrs(outage) | self._paths.network.down
            for target in targets:
                for mix in mixes[target.queue]:
                    sent = {put: count for put, count in mix.items() if put.qmgr not in down}
                    if not sent:
                        continue
                    if isinstance(fact, ShareFact):
                        shifts = _shifts(during[outage], sent, target, of_case, self._handles)
                        found = _possible_shares(case, during[outage], sent, target, [*shifts])
                    else:
                        found = self._idleness(case, during[outage], sent, target)
                    yield found._replace(puts=sent.keys())

    def _idleness(self, case: CaseClauses, paths: Paths, mix: _Mix, standby: Target) -> _Measured:
        """Measure 1 if a standby gets nothing that another host could take, or else less."""
        name = f"{standby.queue} on {standby.host}"
        bypassed = {put: bypassed_hosts(paths, put, standby, self._standbys) for put in mix}
        wrong = {put: mix[put] for put, hosts in bypassed.items() if hosts}
        if not wrong:
            text = f"{name} gets nothing while another host can be used"
            return _Measured(case, [Measurement(1.0, text)])
        expected = {put: mix[put] * portion_of(paths, put, standby).reached for put in wrong}
        reached = sum(expected.values())
        share = reached / sum(mix.values())
        senders = first_names(sorted({put.qmgr for put in wrong}))
        hosts = first_names(sorted(set(chain.from_iterable(bypassed.values()))))
        text = f"{name} gets {precise_percent(share)} of the messages (from {senders})"
        text += f", although {hosts} can be used"
        if all(put.qmgr == standby.host for put in wrong):
            text += f". {local_puts_text(standby)}"

        # Without traffic, the question is whether some put can reach the standby.
        is_unproven = False
        if self._traffic and self._handles and all(put in self._handles.puts for put in wrong):
            ((_, loads),) = loads_during(self._paths, self._traffic, [outage_case(case)])
            shifts = [*_shifts(paths, wrong, standby, loads, self._handles, is_rounded=False)]
            swings = [shift.swing for shift in shifts if shift.swing]
            least = reached + sum(shift.competing for shift in shifts)
            least += sum(swing.extent.least for swing in swings)
            # Less than one message of a sender can be rounded down to none.
            is_unproven = min(least, max(expected.values())) < 1 - NEGLIGIBLE
            if is_unproven:
                reason = Figure(reached, swings).reason or ROTATION_REASON
                text += f", but that is not certain: {reason}"
        return _Measured(case, [Measurement(-share, text)], is_unproven=is_unproven)

    def _loads(
        self, statement: Statement, fact: LoadFact, cases: Sequence[CaseClauses]
    ) -> Iterator[_Measured]:
        self._targets.check_load(fact)
        traffic = self._traffic
        if traffic is None:
            raise _NoTrafficError(
                "a load needs traffic. Load messages into the lake, or state an hour's puts with "
                "--put QM:QUEUE=COUNT"
            )
        if all(isinstance(condition, AnyDown) for condition in statement.conditions):
            # Each failure may silence the sender or the host, so the load without one counts too.
            cases = list(dict.fromkeys([(), *cases]))
        if not traffic.messages:
            yield _Measured((), [Measurement(0.0, "there are no messages")])
            return
        factor = statement.traffic_factor
        during = self._loads_during(traffic, cases, factor)
        required = required_value(statement)
        is_broken = False
        for case, loads in zip(cases, during, strict=True):
            yield _Measured(case, [Measurement(0.0, "it gets no messages")])
            unproven_hours = set()
            for name, keys in loaded_groups(fact, loads).items():
                values, figure = self._possible_loads(fact, name, loads, keys)
                verdict = figure.verdict(required)
                puts = () if verdict == Verdict.OK else loads.puts_behind(keys)
                yield _Measured(case, values, figure, name=name, puts=puts)
                is_broken |= verdict == Verdict.HARM
                if verdict == Verdict.UNKNOWN:
                    unproven_hours.add(loads.peak(keys).hour)
            if unproven_hours and not (is_broken or statement.is_negated):
                for overload in self._certain_overloads(statement, fact, case, unproven_hours):
                    is_broken = True
                    yield _Measured(case, [overload])

    def _certain_overloads(
        self,
        statement: Statement,
        fact: LoadFact,
        case: CaseClauses,
        hours: Collection[datetime | None],
    ) -> Iterator[Measurement]:
        """Yield the loads over a limit that some host gets, although it is open which one."""
        traffic = cast("HourlyPuts", self._traffic)
        outage = outage_case(case)
        down = down_qmgrs(outage) | self._paths.network.down
        puts = [put for put in traffic.messages if put.qmgr not in down]
        paths = paths_during(self._paths, {outage: puts})[outage]
        for index, hour in enumerate(traffic.hours):
            own = HandlesInHour(traffic.handles, index) if traffic.handles else None
            counts = {put: traffic.messages[put][index] * statement.traffic_factor for put in puts}
            streams = (Stream(paths, put, count, own) for put, count in counts.items() if count)
            if hour in hours and (overload := certain_overload(fact, streams)):
                names, load = overload
                text = f"one of {first_names(names)} gets at least {counted(ceil(load), 'message')}"
                yield Measurement(load, f"{text} {self._when(hour)}")

    def _when(self, hour: datetime | None) -> str:
        return f"in the hour from {hour_text(hour, self._zone)}" if hour else "per hour"

    def _possible_loads(
        self, fact: LoadFact, name: str, loads: Loads, keys: Sequence[Loaded]
    ) -> tuple[list[Measurement], Figure]:
        peak = loads.peak(keys)
        messages = round(peak.messages)  # As in the sweep's grid.
        when = self._when(peak.hour)
        estimates = "; ".join(sorted(peak.estimates))
        caveat = f" (an estimate: {estimates})" if estimates else ""
        if self._traffic and self._traffic.expired:
            caveat += f" ({self._traffic.expired})"
        text = f"{name} gets {counted(messages, 'message')} {when}{caveat}"
        values = [Measurement(messages, text)]
        most = ceil(peak.messages)
        reason = ROTATION_REASON
        if risk := loads.risk(keys, fact.most, rounds=True):
            most, reason = risk
        if most > messages:
            text = f"{name} can get {counted(most, 'message')} in an hour: {reason}"
            values.append(Measurement(most, text))
        least = messages
        if most > fact.most:
            least, why_less = loads.floor(keys, fact.most)
            reason = (why_less if messages > fact.most else "") or reason
        extent = Extent(min(least, most) - messages, most - messages)
        return values, Figure(messages, [Swing(extent, reason)])


def mixes_for(
    paths: Paths,
    traffic: HourlyPuts | None,
    queue: str,
    fact: ShareFact | StandbyFact,
    hosts: Collection[str],
) -> list[_Mix]:
    """Return a queue's traffic as one mix. Without any, each possible sender is its own."""
    sender = object_qmgr = ""
    if isinstance(fact, ShareFact):
        sender = fact.request.sender
        object_qmgr = fact.request.object_qmgr
    mix = {
        put: float(by_hour.sum())
        for put, by_hour in (traffic.messages if traffic else {}).items()
        if matches(sender, put.qmgr)
        and matches(object_qmgr, put.object_qmgr)
        and (put.object_name == queue or is_for_queue(paths.flow(put), queue))
    }
    if mix:
        return [mix]

    senders = sorted(qmgr for qmgr in paths.network.defined if matches(sender, qmgr))
    flows = paths.flows([Put(qmgr, queue, object_qmgr) for qmgr in senders])
    possible = [
        put
        for put, flow in flows.items()
        if any(ending.disposition != Disposition.REFUSED for ending in flow.endings)
    ]
    # A host usually keeps its own puts, which says nothing about the balance.
    remote = [put for put in possible if put.qmgr not in hosts]
    return [{put: 1.0} for put in remote or possible]


def _outcome(found: _Measured, required: Requirement) -> CaseOutcome:
    """Return the outcome of an expected value, or of an extreme if only that fails."""
    case = case_text(found.case)
    expected, *extremes = (case_outcome(value, required, case) for value in found.values)
    if found.is_unproven:
        return expected._replace(holds=False, is_unproven=True)
    if found.figure is None:
        return expected
    verdict = found.figure.verdict(required)
    if verdict == Verdict.OK:
        return expected._replace(holds=True)
    outcome = max((expected, *extremes), key=lambda each: (not each.holds, each.violation))
    if not expected.holds:
        # A review must see a change that makes it worse, even if the extreme stays as it was.
        outcome = expected._replace(violation=expected.violation + outcome.violation)
    if verdict == Verdict.UNKNOWN and outcome.result == expected.result:
        text = f"{expected.result.found}, but that is not certain: {found.figure.reason}"
        outcome = outcome._replace(result=CaseResult(case, text))
    return outcome._replace(holds=False, is_unproven=verdict == Verdict.UNKNOWN)


def loaded_groups(fact: LoadFact, loads: Loads) -> dict[str, list[Loaded]]:
    """Return what counts for each host or channel of a limit, by its `load_name`."""
    groups: dict[str, list[Loaded]] = defaultdict(list)
    for key in loads.with_messages(fact, lambda key: limited_gauge(fact, key) is not None):
        if gauge := limited_gauge(fact, key):
            groups[load_name(fact, gauge.host, gauge.channel)].append(key)
    return groups


def local_puts_text(standby: Target) -> str:
    """Explain why a standby gets its own applications' messages. It ends without a full stop."""
    return (
        f"Applications on {standby.host} put to it, and MQ prefers a local instance unless it has "
        "CLWLUSEQ(ANY)"
    )


class _Shift(NamedTuple):
    """The messages by which one hop takes a target away from its share by the weights.

    Attributes:
        competing: those that it gains, or loses if negative, because other queues take turns.
        swing: those that bindings, or the order of the puts, can add to that or take away.
        caveat: what the expected share assumes.
    """

    competing: float
    swing: Swing | None = None
    caveat: str = ""


def _possible_shares(
    case: CaseClauses, paths: Paths, mix: _Mix, target: Target, shifts: Sequence[_Shift]
) -> _Measured:
    """Measure a target's expected share, and the highest and the lowest that are possible."""
    reached = total = 0.0
    for put, messages in mix.items():
        portion = portion_of(paths, put, target)
        reached += messages * portion.reached
        total += messages * portion.total
    senders = first_names(sorted({put.qmgr for put in mix}))
    if not total:
        text = f"no message from {senders} reaches {target.queue}"
        return _Measured(case, [Measurement(None, text)])
    competing = sum(shift.competing for shift in shifts)
    share = min(max((reached + competing) / total, 0.0), 1.0)
    name = f"the share of {target.text}"
    why = ", because other queues take turns on the same channels" if competing else ""
    if caveat := max((shift.caveat for shift in shifts), default=""):
        why += f" (an estimate: {caveat})"
    values = [Measurement(share, f"{name} is {precise_percent(share)} (from {senders}){why}")]
    figure = Figure(share * total, [shift.swing for shift in shifts if shift.swing], total)
    for extreme in reversed(figure.extent) if figure.reason else ():
        text = f"{name} can be {precise_percent(extreme)}: {figure.reason}"
        values.append(Measurement(extreme, text))
    return _Measured(case, values, figure, name=target.text)


def _shifts(
    paths: Paths,
    mix: _Mix,
    target: Target,
    loads: Loads | None,
    handles: Handles | None,
    *,
    is_rounded: bool = True,
) -> Iterator[_Shift]:
    stakes: list[tuple[Put, Stake]] = []
    by_route = partial(portions_by_route, paths, target=target)
    for put, messages in mix.items():
        # Without traffic, the share of an application's put is that of its opens.
        own_handles = handles if handles and put in handles.puts else None
        swings = []
        for flow_hop, visits, is_by_channel, is_bound in visits_of(paths.flow(put), put):
            hop = flow_hop.hop
            sampled = loads.competing_shares(hop.place) if loads and own_handles else {}
            takes_turns = bool(loads and own_handles and loads.takes_turns(hop.place))
            if not (takes_turns or (is_bound and (is_by_channel or own_handles))):
                continue
            routes = [(branch, portion.reached) for branch, portion in by_route(flow_hop)]
            reaches = []
            for branch, part in routes:
                least, most = leeway(paths, branch, by_route) if is_bound else (0.0, 0.0)
                reaches.append(Reach(_share_of(branch, sampled), part + least, part + most))
            if not has_a_stake(reaches):
                continue
            by_weights = sum(branch.share * part for branch, part in routes)
            expected = sum(_share_of(branch, sampled) * part for branch, part in routes)
            passing = messages * visits
            competing = passing * (expected - by_weights)
            if loads and takes_turns:
                stakes.append((hop.place, _stake(routes, sampled, passing, loads, hop.place)))
            yield _Shift(competing)
            if not is_bound:
                continue
            swing = binding_swing(
                hop,
                reaches,
                passing,
                HandlesInHour(own_handles) if own_handles and not is_by_channel else None,
                is_competing=bool(loads and loads.is_competing(hop.place)),
                is_rounded=is_rounded,
            )
            swings.append(swing)

        swings = swings and _joined_if_chained(swings, paths, put, by_route, messages, own_handles)
        yield from (_Shift(0.0, swing) for swing in swings)

    if loads and stakes:
        yield _Shift(0.0, caveat=Estimate.STATED if loads.hours == [None] else "")
        for trials in loads.shifts_by_order(stakes):
            # What the order does wherever the rotation stands is part of the expected share.
            least, most = hull(trials)
            certain = min(max(0.0, least), most)
            rest = [Extent(trial.least - certain, trial.most - certain) for trial in trials]
            yield _Shift(certain, Swing.among(rest, ORDER_REASON))


def _joined_if_chained(
    swings: list[Swing],
    paths: Paths,
    put: Put,
    by_route: ByRoute,
    messages: float,
    handles: Handles | None,
) -> list[Swing]:
    """Return the swings of a put's bindings as one, if one of them leads to another."""
    visits = list(visits_of(paths.flow(put), put))
    bound = [
        visit
        for visit in visits
        if visit.is_bound
        and (visit.is_by_channel or (handles and handles.movable(visit.flow_hop.hop).any()))
    ]
    if not binds_twice(paths, bound):
        return swings
    own = HandlesInHour(handles) if handles else None
    find_parts = partial(parts_of_chain, paths, visits[0], by_route, messages, own)
    return [together(swings).narrowed(find_parts)]


def _stake(
    routes: Sequence[tuple[Branch, float]],
    sampled: Mapping[ChannelKey, float],
    passing: float,
    loads: Loads,
    place: Put,
) -> Stake:
    """Describe a hop's routes to `Loads.shifts_by_order`. `passing` of its messages count."""
    fraction = passing / (loads.messages_at(place) or 1)
    rows = [[part * fraction, _share_of(branch, sampled)] for branch, part in routes]
    parts, shares = np.array(rows).T[:, :, None].repeat(len(loads.hours), axis=2)
    return Stake(parts, shares)


def _share_of(branch: Branch, sampled: Mapping[ChannelKey, float]) -> float:
    route = branch.route
    return (
        sampled.get((route[c.DEST_QMGR], route[c.CHANNEL]), branch.share) if route else branch.share
    )
