"""Check a file of assertions against one topology, with the stored traffic or with stated puts."""

import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from functools import cached_property
from zoneinfo import ZoneInfo

from clwl_spark.analyses.assertions.answering import SnapshotAnswers, outage_case
from clwl_spark.analyses.assertions.evaluate import (
    CaseOutcome,
    Measurement,
    case_outcome,
    evaluate_assertions,
    expand_cases,
    precise_percent,
    required_value,
    result_of_cases,
)
from clwl_spark.analyses.assertions.model import (
    AnyDown,
    Assertion,
    CaseClauses,
    LoadFact,
    ShareFact,
    StandbyFact,
    Statement,
    case_text,
    is_about_traffic,
    matches,
)
from clwl_spark.analyses.assertions.results import (
    AssertionReport,
    AssertionResult,
    AssertionVerdict,
)
from clwl_spark.analyses.intent import declared_standbys
from clwl_spark.analyses.intent_checks.flows import bypassed_hosts, is_for_queue, portion_of
from clwl_spark.analyses.intent_checks.targets import NotEvaluatedError, Target, Targets
from clwl_spark.analyses.load.scenarios import (
    ChannelFrom,
    Intake,
    Loaded,
    Loads,
    Peak,
    QueueOn,
    loads_during,
)
from clwl_spark.analyses.load.traffic import HourlyPuts, hourly_puts
from clwl_spark.analyses.shares.expected import PutVolume
from clwl_spark.checks.binding_notes import keeps_its_choice
from clwl_spark.checks.standbys import Standbys
from clwl_spark.errors import first_names
from clwl_spark.mq.vocabulary import Disposition, reason_text
from clwl_spark.paths.changes.outages import down_qmgrs, paths_during
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Put
from clwl_spark.snapshots.views import UnknownQueueManagerError
from clwl_spark.store.lake import Lake
from clwl_spark.store.zone import lake_zone
from clwl_spark.tables import columns as c

_Mix = Mapping[Put, float]
"""Puts whose messages are added up, with the number of messages of each."""


def check_assertions(
    assertions: Sequence[Assertion],
    paths: Paths,
    lake: Lake,
    puts: Sequence[PutVolume] = (),
    *,
    standbys: Standbys | None = None,
    may_be_idle: bool = False,
) -> AssertionReport:
    """Check assertions of every kind, in order.

    Args:
        lake: its period supplies the traffic, unless there are `puts`.
        standbys: all that are declared, if `assertions` are only some of the user's.
        may_be_idle: a period without messages has the load 0, instead of an unknown one.
    """
    started = time.monotonic()
    answers = SnapshotAnswers(paths.network, paths.rule_set)
    of_one_put = [each for each in assertions if not is_about_traffic(each.statement.fact)]
    results = {}
    if of_one_put:
        report = evaluate_assertions(of_one_put, answers)
        results = {result.assertion: result for result in report.results}

    def read_traffic() -> HourlyPuts | None:
        idle = HourlyPuts([], {}) if may_be_idle else None
        return hourly_puts(lake, paths, puts) or idle

    of_traffic = [assertion for assertion in assertions if assertion not in results]
    if of_traffic:
        targets = Targets(paths.network.snapshot, answers.network())
        standbys = standbys or declared_standbys(None, assertions)
        check = _TrafficCheck(paths, targets, standbys, read_traffic, lake_zone(lake))
        results |= {assertion: check.result_of(assertion) for assertion in of_traffic}
    in_order = tuple(results[assertion] for assertion in assertions)
    return AssertionReport(in_order, datetime.now(UTC), round(time.monotonic() - started, 3))


def hour_text(hour: datetime, zone: ZoneInfo) -> str:
    return f"{hour.astimezone(zone):%Y-%m-%d %H:%M %Z}"


class _TrafficCheck:
    """Measures shares, standbys and loads on one topology, in each case of outages."""

    def __init__(
        self,
        paths: Paths,
        targets: Targets,
        standbys: Standbys,
        read_traffic: Callable[[], HourlyPuts | None],
        zone: ZoneInfo,
    ) -> None:
        self._paths = paths
        self._targets = targets
        self._standbys = standbys
        self._read_traffic = read_traffic
        self._zone = zone

    @cached_property
    def _traffic(self) -> HourlyPuts | None:
        traffic = self._read_traffic()
        flows = self._paths.flows(traffic.messages if traffic else ())
        # A misspelled --put would give every host the load 0, which is within every limit.
        for put, flow in flows.items() if traffic and traffic.hours == [None] else ():
            reason = flow.steps[0].hop.plan[c.REASON]
            if reason and put.qmgr not in self._paths.network.down:
                failure = f"the stated put to {put.target} on {put.qmgr} fails"
                raise NotEvaluatedError(f"{failure} with {reason_text(reason)}")
        return traffic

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
            for case, measurement in measured:
                outcomes[case].append(case_outcome(measurement, requirement, case_text(case)))
        except (NotEvaluatedError, UnknownQueueManagerError) as error:
            return AssertionResult(assertion, AssertionVerdict.ERROR, error=str(error))
        if not outcomes:
            why = "no queue manager that is up can put to it"
            return AssertionResult(assertion, AssertionVerdict.ERROR, error=why)
        worst_of_each = [
            min(of_case, key=lambda outcome: (outcome.holds, -outcome.violation))
            for of_case in outcomes.values()
        ]
        return result_of_cases(assertion, worst_of_each)

    def _shares(
        self, fact: ShareFact | StandbyFact, cases: Sequence[CaseClauses]
    ) -> Iterator[tuple[CaseClauses, Measurement]]:
        """Measure each target's share in each case, or whether a standby is left alone."""
        if isinstance(fact, ShareFact):
            targets = self._targets.of_share(fact)
        else:
            targets = self._targets.of_standby(fact, self._standbys)
        queues = {target.queue for target in targets}
        mixes = {queue: self._mixes_for(queue, fact) for queue in queues}
        puts = {put for of_queue in mixes.values() for mix in of_queue for put in mix}
        outages = {case: outage_case(case) for case in cases}
        during = paths_during(self._paths, dict.fromkeys(outages.values(), puts))

        for case, outage in outages.items():
            down = down_qmgrs(outage) | self._paths.network.down
            for target in targets:
                for mix in mixes[target.queue]:
                    sent = {put: count for put, count in mix.items() if put.qmgr not in down}
                    if not sent:
                        continue
                    if isinstance(fact, ShareFact):
                        for share in _possible_shares(during[outage], sent, target):
                            yield case, share
                    else:
                        yield case, _is_idle(during[outage], sent, target, self._standbys)

    def _mixes_for(self, queue: str, fact: ShareFact | StandbyFact) -> list[_Mix]:
        """Return a queue's traffic as one mix. Without any, each possible sender is its own."""
        sender = fact.request.sender if isinstance(fact, ShareFact) else ""
        object_qmgr = fact.request.object_qmgr if isinstance(fact, ShareFact) else ""
        traffic = {
            put: float(by_hour.sum())
            for put, by_hour in (self._traffic.messages if self._traffic else {}).items()
            if matches(sender, put.qmgr)
            and matches(object_qmgr, put.object_qmgr)
            and (put.object_name == queue or is_for_queue(self._paths.flow(put), queue))
        }
        if traffic:
            return [traffic]

        senders = sorted(qmgr for qmgr in self._paths.network.defined if matches(sender, qmgr))
        flows = self._paths.flows([Put(qmgr, queue, object_qmgr) for qmgr in senders])
        possible = [
            put
            for put, flow in flows.items()
            if any(ending.disposition != Disposition.REFUSED for ending in flow.endings)
        ]
        # A host usually keeps its own puts, which says nothing about the balance.
        remote = [put for put in possible if put.qmgr not in self._targets.hosts[queue]]
        return [{put: 1.0} for put in remote or possible]

    def _loads(
        self, statement: Statement, fact: LoadFact, cases: Sequence[CaseClauses]
    ) -> Iterator[tuple[CaseClauses, Measurement]]:
        """Measure the busiest hour of each matching host or channel in each case."""
        self._targets.check_load(fact)
        traffic = self._traffic
        if traffic is None:
            raise NotEvaluatedError(
                "a load needs traffic. Load messages into the lake, or state an hour's puts with "
                "--put QM:QUEUE=COUNT"
            )
        if all(isinstance(condition, AnyDown) for condition in statement.conditions):
            # Each failure may silence the sender or the host, so the load without one counts too.
            cases = list(dict.fromkeys([(), *cases]))
        if not traffic.messages:
            yield (), Measurement(0.0, "there are no messages")
            return
        factor = statement.traffic_factor
        during = loads_during(self._paths, traffic, [outage_case(case) for case in cases], factor)
        for case, (_, loads) in zip(cases, during, strict=True):
            yield case, Measurement(0.0, "it gets no messages")
            for name, keys in loaded_groups(fact, loads).items():
                yield case, self._measured(name, loads.peak(keys))

    def _measured(self, name: str, peak: Peak) -> Measurement:
        messages = round(peak.messages)  # As in the sweep's grid.
        when = f"in the hour from {hour_text(peak.hour, self._zone)}" if peak.hour else "per hour"
        estimates = "; ".join(sorted(peak.estimates))
        caveat = f" (an estimate: {estimates})" if estimates else ""
        if self._traffic and self._traffic.expired:
            caveat += f" ({self._traffic.expired})"
        return Measurement(messages, f"{name} gets {messages:,} messages {when}{caveat}")


def load_name(fact: LoadFact, host: str, channel: str = "") -> str:
    """Name one of the hosts or channels that a limit covers."""
    if channel:
        return f"channel {channel} to {host}"
    return f"{fact.queue} on {host}" if fact.queue else host


def loaded_groups(fact: LoadFact, loads: Loads) -> dict[str, list[Loaded]]:
    """Return what counts for each host or channel of a limit, by its `load_name`."""
    groups: dict[str, list[Loaded]] = defaultdict(list)
    for key in loads.messages:
        match key:
            case QueueOn(queue, host) if fact.covers_queue(queue, host):
                groups[load_name(fact, host)].append(key)
            case Intake(host) if not fact.queue and fact.covers_queue("", host):
                groups[load_name(fact, host)].append(key)
            case ChannelFrom(channel, sender, dest) if fact.covers_channel(channel, sender, dest):
                groups[load_name(fact, dest, channel)].append(key)
    return groups


def local_puts_text(standby: Target) -> str:
    """Explain why a standby gets its own applications' messages. It ends without a full stop."""
    return (
        f"Applications on {standby.host} put to it, and MQ prefers a local instance unless it has "
        "CLWLUSEQ(ANY)"
    )


def _possible_shares(paths: Paths, mix: _Mix, target: Target) -> Iterator[Measurement]:
    """Yield a target's expected share, and the nearest ones that a channel's binding allows."""
    reached = total = 0.0
    for put, messages in mix.items():
        portion = portion_of(paths, put, target, frozenset())
        reached += messages * portion.reached
        total += messages * portion.total
    senders = first_names(sorted({put.qmgr for put in mix}))
    if not total:
        yield Measurement(None, f"no message from {senders} reaches {target.queue}")
        return
    share = reached / total
    name = f"the share of {target.text}"
    yield Measurement(share, f"{name} is {precise_percent(share)} (from {senders})")

    # The target gets either all of a channel's messages or none. Other channels may even that out.
    for (sender, gateway), messages in _bound_by_channels(paths, mix, target).items():
        why = f"{gateway} binds all messages from {sender} to one host, because of DEFBIND(OPEN)"
        part = min(messages / total, 1.0)
        for bound in {max(share, part), min(share, 1 - part)} - {share}:
            yield Measurement(bound, f"{name} can be {precise_percent(bound)}: {why}")


def _bound_by_channels(paths: Paths, mix: _Mix, target: Target) -> dict[tuple[str, str], float]:
    """Count the messages whose binding on a gateway may choose a target, by sender and gateway."""
    bound: dict[tuple[str, str], float] = defaultdict(float)
    for put, messages in mix.items():
        flow = paths.flow(put)
        for step, visits in zip(flow.steps[1:], flow.visits[1:], strict=True):
            if keeps_its_choice(step.hop, is_by_channel=True):
                portion = portion_of(paths, step.hop.place, target, frozenset())
                if 0 < portion.reached < portion.total:
                    bound[put.qmgr, step.hop.place.qmgr] += messages * visits * portion.total
    return bound


def _is_idle(paths: Paths, mix: _Mix, standby: Target, standbys: Standbys) -> Measurement:
    """Return 1 if a standby gets nothing that another host could take, or else less."""
    name = f"{standby.queue} on {standby.host}"
    bypassed = {put: bypassed_hosts(paths, put, standby, standbys) for put in mix}
    wrong = [put for put, hosts in bypassed.items() if hosts]
    if not wrong:
        return Measurement(1.0, f"{name} gets nothing while another host can be used")
    reached = sum(mix[put] * portion_of(paths, put, standby, frozenset()).reached for put in wrong)
    share = reached / sum(mix.values())
    senders = first_names(sorted({put.qmgr for put in wrong}))
    hosts = first_names(sorted({host for put in wrong for host in bypassed[put]}))
    text = f"{name} gets {precise_percent(share)} of the messages (from {senders})"
    text += f", although {hosts} can be used"
    if all(put.qmgr == standby.host for put in wrong):
        text += f". {local_puts_text(standby)}"
    return Measurement(-share, text)
