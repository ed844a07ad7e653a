"""Let `assert` judge the lake's handles and MQ's records as the daily job does.

A snapshot alone shows only where new opens go. In the hours whose puts had the routes that it
gives them, the stored rows also show the older handles, their order, and the recorded routes.
If a put has not been made since its routes changed, its handles can stay where they are.

Source: SEMANTICS 11.
"""

from collections.abc import Callable, Hashable, Sequence
from dataclasses import replace
from datetime import datetime
from functools import cache, cached_property
from itertools import takewhile
from operator import attrgetter
from typing import Final

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.runs.intake.pending import count_backlog
from clwl_spark.lakehouse.runs.runs import newest_run
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import group_by
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import HOPS
from clwl_spark.tables import columns as c
from clwl_spark.tools.assertions.answering import SnapshotAnswers
from clwl_spark.tools.assertions.intent import declared_standbys
from clwl_spark.tools.assertions.intent_checks.breaches import Causes
from clwl_spark.tools.assertions.intent_checks.draws import Draws
from clwl_spark.tools.assertions.intent_checks.hourly import BadHour, HourlyCheck, is_hourly
from clwl_spark.tools.assertions.intent_checks.proposed import hour_text
from clwl_spark.tools.assertions.intent_checks.routed import Group, RoutedCounts
from clwl_spark.tools.assertions.intent_checks.staying import StayingHandles
from clwl_spark.tools.assertions.intent_checks.targets import Instances, NotEvaluatedError, Targets
from clwl_spark.tools.assertions.model import Fact, LoadFact, ShareFact, StandbyFact, matches
from clwl_spark.tools.assertions.results import (
    AssertionReport,
    AssertionResult,
    AssertionVerdict,
    CaseResult,
)

_BY_SEVERITY: Final = (AssertionVerdict.PASSED, AssertionVerdict.UNKNOWN, AssertionVerdict.FAILED)


def with_real_handles(report: AssertionReport, paths: Paths, context: Context) -> AssertionReport:
    """Correct the results on a snapshot and the lake's messages by what the routed rows show."""
    measured = [
        result
        for result in report.results
        if is_hourly(result.assertion.statement) and result.verdict in _BY_SEVERITY
    ]
    if not (measured and context.lake.exists(HOPS.name)):
        return report
    # With another exit, the stored rows say nothing about the routes that are being checked.
    if ((newest_run(context.lake) or {}).get("exit_function") or "") != context.settings.exit:
        return report
    check = _RealHandles(context, paths, report, measured)
    corrected = {result.assertion: check.corrected(result) for result in measured}
    results = tuple(corrected.get(result.assertion, result) for result in report.results)
    return replace(report, results=results)


class _RealHandles:
    def __init__(
        self,
        context: Context,
        paths: Paths,
        report: AssertionReport,
        measured: Sequence[AssertionResult],
    ) -> None:
        self._context = context
        self._paths = paths
        self._facts = [result.assertion.statement.fact for result in measured]
        self._standbys = declared_standbys(None, [result.assertion for result in report.results])
        counts = RoutedCounts(context.lake, self._facts)
        self._draws = Draws(context, paths.rule_set, counts, Causes(context).returned_at)
        self._has_same_routes = cache(self._compare_routes)
        self._are_all_routed = cache(lambda: count_backlog(context.for_all_time().lake) == 0)
        self._staying = StayingHandles(self._draws, paths, self._standbys, self._before_change())

    def corrected(self, result: AssertionResult) -> AssertionResult:
        found = self._in_stored_hours(result)
        if found.verdict != AssertionVerdict.PASSED:
            return found
        statement = result.assertion.statement
        groups = _groups_of(statement.fact, self._draws.counts.groups)
        doubt = self._staying.doubt(statement, groups, result.figures, self._targets)
        if doubt is None:
            return found
        case = CaseResult(result.worst.case if result.worst else "", doubt)
        return replace(found, verdict=AssertionVerdict.UNKNOWN, worst=case, failing=(case,))

    def _before_change(self) -> list[Group]:
        """Return the groups with each put's last routes before the checked snapshot applies."""
        order = snapshot_catalog(self._context.lake).ordered
        checked = self._paths.network.snapshot_id
        # A snapshot without a start is a proposal, which would follow all others.
        dated = (head.snapshot_id for head in order if head.valid_from is not None)
        earlier = takewhile(lambda name: name != checked, dated)
        positions = {name: position for position, name in enumerate(earlier)}
        groups = []
        for put, own in group_by(self._draws.counts.groups, attrgetter("put")).items():
            names = {group.snapshot_id for group in own}
            if put.object_type != ObjectType.QUEUE or not names <= positions.keys():
                continue
            last = max(names, key=positions.__getitem__)
            if not self._has_same_routes(last, put):
                routes = {name: _routes(self._draws.paths_of(name), put) for name in names}
                groups += [group for group in own if routes[group.snapshot_id] == routes[last]]
        return groups

    @cached_property
    def _targets(self) -> Targets:
        network = self._paths.network
        names = SnapshotAnswers(network, self._paths.rule_set).network()
        return Targets(Instances.of([network.snapshot]), names)

    def _in_stored_hours(self, result: AssertionResult) -> AssertionResult:
        groups = _groups_of(result.assertion.statement.fact, self._draws.counts.groups)
        has_records = any(group.path.recorded_on or group.confirmed for group in groups)
        # Only the draw shows whether the rotation keeps some handles apart.
        needs_order = result.verdict == AssertionVerdict.UNKNOWN and any(
            group.path.is_bound for group in groups
        )
        kept = self._draws.kept
        cells = {(group.hour, group.snapshot_id, group.put) for group in groups}
        has_older = any(kept.of(*cell) or kept.earlier_opens(*cell) for cell in cells)
        if not (has_records or needs_order or has_older):
            return result

        by_hour = group_by(groups, attrgetter("hour"))
        hours = {
            hour
            for hour, own in by_hour.items()
            if all(self._has_same_routes(group.snapshot_id, group.put) for group in own)
        }
        try:
            found = self._as_in_the_job(result, hours.__contains__)
        except NotEvaluatedError:  # The later hops are not stored.
            return result
        change = _BY_SEVERITY.index(found.verdict) - _BY_SEVERITY.index(result.verdict)
        if change >= 0:
            return found if change else result
        # The job's allowances for rounding must not excuse weights that miss a share.
        may_improve = has_records or result.verdict == AssertionVerdict.UNKNOWN
        covers_all = hours == by_hour.keys() and self._are_all_routed()
        return found if may_improve and covers_all else result

    def _as_in_the_job(
        self, result: AssertionResult, is_judged: Callable[[datetime], bool]
    ) -> AssertionResult:
        check = HourlyCheck(
            self._context, self._draws, self._facts, self._standbys, is_judged=is_judged
        )
        bad_hours = check.bad_hours(result.assertion.statement, self._targets)
        case = result.worst.case if result.worst else ""
        if not bad_hours:
            found = CaseResult(case, "it holds in each hour, for the real handles and routes")
            passed = AssertionVerdict.PASSED
            return replace(result, verdict=passed, worst=found, failing=(), violation=0.0)
        worst = max(bad_hours, key=lambda bad: (bad.verdict == Verdict.HARM, bad.violation))
        found = CaseResult(case, self._text_of(worst))
        is_certain = worst.verdict == Verdict.HARM
        verdict = AssertionVerdict.FAILED if is_certain else AssertionVerdict.UNKNOWN
        return replace(result, verdict=verdict, worst=found, failing=(found,))

    def _text_of(self, bad: BadHour) -> str:
        zone = self._context.zone
        text = f"{bad.claim} from {hour_text(bad.hour, zone)} to {hour_text(bad.end, zone)}"
        return f"{text}, because {bad.reason}" if bad.reason else text

    def _compare_routes(self, snapshot_id: str, put: Put) -> bool:
        """Return whether a put had the routes that the snapshot which is checked gives it."""
        if snapshot_id == self._paths.network.snapshot_id:
            return True
        return _routes(self._draws.paths_of(snapshot_id), put) == _routes(self._paths, put)


def _routes(paths: Paths, put: Put) -> set[Hashable]:
    flow = paths.flow(put)
    routes: set[Hashable] = {(each.qmgr, each.queue, each.disposition) for each in flow.endings}
    for hop in flow.hops:
        routes.update(
            (hop.place, hop.plan[c.BIND_DEFAULT], branch.route[c.CHANNEL], branch.share)
            for branch in hop.branches
            if branch.route
        )
    return routes


def _groups_of(fact: Fact, groups: Sequence[Group]) -> list[Group]:
    """Return the messages that can count for a share, a standby or a limit."""
    assert isinstance(fact, ShareFact | StandbyFact | LoadFact)  # noqa: S101
    queue = fact.request.object_name if isinstance(fact, ShareFact) else fact.queue
    return [group for group in groups if any(matches(queue, name) for name in group.path.names)]
