"""Check each part of a period by the assertions and the maintenance windows of its own time."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from functools import cache, cached_property

from clwl_spark.checks.standbys import Standbys
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.store.time_ranges import TimeRanges, micros_or
from clwl_spark.routing.plans.snapshot_paths import SnapshotPaths
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables.timestamps import FIRST, LAST
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.assertions.answering import SnapshotAnswers
from clwl_spark.tools.assertions.intent import Intent, declared_standbys
from clwl_spark.tools.assertions.intent_checks.breaches import (
    Breach,
    Causes,
    breach_of_result,
    excuse_of,
    not_evaluated,
)
from clwl_spark.tools.assertions.intent_checks.draws import Draws
from clwl_spark.tools.assertions.intent_checks.hourly import BadHour, HourlyCheck, is_hourly
from clwl_spark.tools.assertions.intent_checks.maintenance import (
    can_be_excused,
    cut_at,
    in_whole_hours,
    parts_within,
    times_of_windows,
    windows_of_whole,
)
from clwl_spark.tools.assertions.intent_checks.participants import PutSelection
from clwl_spark.tools.assertions.intent_checks.proposed import check_assertions, expiry_problem
from clwl_spark.tools.assertions.intent_checks.queue_names import QueueNames
from clwl_spark.tools.assertions.intent_checks.routed import RoutedCounts
from clwl_spark.tools.assertions.intent_checks.targets import (
    Instances,
    NotEvaluatedError,
    Target,
    Targets,
)
from clwl_spark.tools.assertions.model import (
    Assertion,
    LoadFact,
    MaintenanceWindow,
    ShareFact,
    StandbyFact,
    Statement,
    is_about_traffic,
)


def snapshot_before(context: Context, time: int | None) -> Snapshot | None:
    """Return the snapshot that was in force just before a time in microseconds, if any."""
    snapshot_id = None if time is None else snapshot_catalog(context.source).in_force(time - 1)
    return Snapshot.of(context.source, snapshot_id) if snapshot_id else None


class PeriodCheck:
    """Finds the breaches among all puts of a period, whichever feed they belong to.

    Args:
        context: its period has whole hours, since a part of one can hide an overload.
        known: the part of the period that the lake has data about. It has both limits.
        is_judged: returns whether an hour is to be checked.
    """

    def __init__(
        self,
        context: Context,
        intent: Intent,
        known: TimeSpan,
        is_judged: Callable[[datetime], bool],
    ) -> None:
        self._context = context
        self._intent = intent
        self._known = known
        self._is_judged = is_judged
        self._rule_set = context.routed_rule_set()
        self._causes = Causes(context)
        self._windows = [each for each in intent.windows if self._parts(intent.times_of(each))]
        self._used_windows: dict[MaintenanceWindow, Assertion] = {}
        self._paths = cache(SnapshotPaths(context.lake, self._rule_set))
        self._targets = cache(self._open_targets)
        self._hourly = cache(self._open_hourly)

    def breaches(self, assertions: Sequence[Assertion]) -> dict[Assertion, list[Breach]]:
        """Return the breaches of each assertion that applies at some time of the period."""
        found: dict[Assertion, list[Breach]] = {}
        on_snapshots: dict[TimeSpan, list[Assertion]] = defaultdict(list)
        for assertion in assertions:
            statement = assertion.statement
            for span in self._spans_of(assertion):
                found[assertion] = []
                if is_hourly(statement):
                    found[assertion] += self._of_real_messages(assertion, span)
                    continue
                for part in self._outside_windows(assertion, span):
                    is_traffic = is_about_traffic(statement.fact)
                    for each in [part] if is_traffic else self._by_snapshot(part):
                        on_snapshots[each].append(assertion)

        for span, of_span in on_snapshots.items():
            for assertion, breach in self._on_last_snapshot(of_span, span):
                earlier = found[assertion]
                # A fault that outlasts a snapshot is still one finding.
                if earlier and _continues(earlier[-1], breach):
                    finding = replace(earlier[-1].finding, until=span.until)
                    earlier[-1] = replace(earlier[-1], finding=finding)
                else:
                    earlier.append(breach)
        for window, assertion in self._used_windows.items():
            (span,) = self._intent.times_of(window).spans()
            found[assertion].append(excuse_of(window, span, self._intent.zone))
        return found

    @cached_property
    def queues(self) -> QueueNames:
        """The queues before and after the period. Maintenance can remove one for a while."""
        period = self._context.lake.span
        last = self._paths(self._last_snapshot(period)).network.snapshot
        return QueueNames([*filter(None, [self._snapshot_before(period)]), last])

    def _parts(self, times: TimeRanges) -> list[TimeSpan]:
        """Return the parts of the period within some times, if the lake knows anything of them."""
        parts = parts_within(times, self._context.lake.span)
        return [part for part in parts if part.overlaps(self._known)]

    def _spans_of(self, assertion: Assertion) -> list[TimeSpan]:
        """Return when an assertion applies in the period; an empty list if it does not."""
        spans = self._parts(self._intent.times_of(assertion))
        if isinstance(assertion.statement.fact, LoadFact):
            return [in_whole_hours(span, self._intent.zone) for span in spans]
        return spans

    def _outside_windows(self, assertion: Assertion, span: TimeSpan) -> list[TimeSpan]:
        fact = assertion.statement.fact
        if not (self._windows and can_be_excused(fact)):
            return [span]
        windows = windows_of_whole(fact, self._windows_during(span), self.queues)
        self._used_windows = dict.fromkeys(windows, assertion) | self._used_windows
        parts = parts_within(~times_of_windows(self._intent, windows), span)
        return [part for part in parts if part.overlaps(self._known)]

    def _windows_during(self, span: TimeSpan) -> list[MaintenanceWindow]:
        return [each for each in self._windows if parts_within(self._intent.times_of(each), span)]

    def _by_snapshot(self, span: TimeSpan) -> Iterator[TimeSpan]:
        starts = (ref.valid_from for ref in snapshot_catalog(self._context.source).refs)
        return cut_at(span, (TimeRanges.of([(start, LAST + 1)]) for start in starts))

    def _on_last_snapshot(
        self, assertions: Sequence[Assertion], span: TimeSpan
    ) -> Iterator[tuple[Assertion, Breach]]:
        """Check what real messages cannot show, with the traffic of a span if it needs any."""
        snapshot_id = self._last_snapshot(span)
        report = check_assertions(
            assertions,
            self._paths(snapshot_id),
            self._snapshot_before(self._context.lake.span),
            context=self._context.during(span),
            standbys=self._standbys(span),
            may_be_idle=True,
        )
        for result in report.results:
            breach = breach_of_result(result, span)
            if breach and result.puts:
                puts = PutSelection.of_puts(span, result.puts, self.queues)
                yield result.assertion, replace(breach, puts=puts)
            elif breach:
                yield result.assertion, self._with_possible_puts(result.assertion, breach, span)

    def _with_possible_puts(self, assertion: Assertion, breach: Breach, span: TimeSpan) -> Breach:
        statement = assertion.statement
        if not (is_hourly(statement) or is_about_traffic(statement.fact)):
            return breach
        names = self._targets(self._last_snapshot(span)).names
        return replace(breach, puts=PutSelection.of_fact(span, statement.fact, self.queues, names))

    def _of_real_messages(self, assertion: Assertion, span: TimeSpan) -> list[Breach]:
        targets = self._targets(self._last_snapshot(span))
        problem = expiry_problem(self._context.lake)
        try:
            hours = list(self._bad_hours(assertion, span, targets))
        except NotEvaluatedError as error:
            hours = []
            problem = str(error)
        breaches = [*self._causes.breaches_of(assertion, hours, self.queues)] if hours else []
        if problem:
            breach = not_evaluated(assertion, problem, span)
            breaches.append(self._with_possible_puts(assertion, breach, span))
        return breaches

    def _bad_hours(
        self, assertion: Assertion, span: TimeSpan, targets: Targets
    ) -> Iterator[BadHour]:
        statement = assertion.statement
        fact = statement.fact
        if isinstance(fact, LoadFact):
            yield from self._hourly(span).bad_hours(statement, targets)
            return
        # A host that becomes a standby, or stops being one, changes what counts for a share.
        standbys = [
            each for each in self._intent.assertions if each.statement.fact.kind == "standby"
        ]
        for part in cut_at(span, map(self._intent.times_of, standbys)):
            yield from self._outside_maintenance(assertion, part, targets)
            if isinstance(fact, StandbyFact):
                yield from _within(self._hourly(part).takeovers(fact, targets), part)

    def _outside_maintenance(
        self, assertion: Assertion, span: TimeSpan, targets: Targets
    ) -> Iterator[BadHour]:
        """Yield the bad hours of a share or a standby, except for the messages that are excused."""
        statement = assertion.statement
        times_of = self._intent.times_of
        windows = self._windows_during(span)
        rivals = []
        if windows:
            instances = _instances(statement, targets, self._standbys(span))
            rivals = [self.queues.rivals(each.queue, each.host) for each in instances]
            windows = [each for each in windows if any(each.qmgr in hosts for hosts in rivals)]
            self._used_windows = dict.fromkeys(windows, assertion) | self._used_windows
        touched = _hours_touched(times_of_windows(self._intent, windows), self._intent)
        yield from _within(self._hourly(span).bad_hours(statement, targets, touched), span)

        # The rest of an hour that a window cuts is judged by itself, and so are the other queues.
        for hours in parts_within(touched, span):
            for piece in cut_at(hours, map(times_of, windows)):
                away = {window.qmgr for window in self._windows_during(piece)}
                if all(away & hosts for hosts in rivals):
                    continue
                bad_hours = self._hourly(piece).bad_hours(statement, targets)
                for bad in _within(bad_hours, piece):
                    if away.isdisjoint(self.queues.rivals(bad.queue or "", bad.host)):
                        yield bad

    def _open_hourly(self, span: TimeSpan) -> HourlyCheck:
        """Return the check of a span's messages. All assertions share its queries."""
        facts = [
            each.statement.fact
            for each in self._intent.assertions
            if is_hourly(each.statement)
            and (can_be_excused(each.statement.fact) or span in self._spans_of(each))
        ]
        context = self._context.during(span)
        counts = RoutedCounts(context.lake, facts)
        draws = Draws(context, self._rule_set, counts, self._causes.returned_at, self._paths)
        return HourlyCheck(context, draws, facts, self._standbys(span), is_judged=self._is_judged)

    def _standbys(self, span: TimeSpan) -> Standbys:
        times_of = self._intent.times_of
        known = span & self._known
        in_force = [x for x in self._intent.assertions if parts_within(times_of(x), known)]
        return declared_standbys(None, in_force)

    def _last_snapshot(self, span: TimeSpan) -> str:
        return self._context.during(span).snapshot()

    def _snapshot_before(self, span: TimeSpan) -> Snapshot | None:
        return snapshot_before(self._context, micros_or(span.since, FIRST))

    def _open_targets(self, snapshot_id: str) -> Targets:
        network = self._paths(snapshot_id).network
        names = SnapshotAnswers(network, self._rule_set).network()
        return Targets(Instances.of([network.snapshot]), names)


def _instances(statement: Statement, targets: Targets, standbys: Standbys) -> list[Target]:
    fact = statement.fact
    if isinstance(fact, StandbyFact):
        return targets.of_standby(fact, standbys)
    assert isinstance(fact, ShareFact)  # noqa: S101
    return targets.of_share(fact)


def _hours_touched(times: TimeRanges, intent: Intent) -> TimeRanges:
    spans = (in_whole_hours(span, intent.zone) for span in times.spans())
    return TimeRanges.of((micros_or(x.since, FIRST), micros_or(x.until, LAST + 1)) for x in spans)


def _within(bad_hours: Sequence[BadHour], span: TimeSpan) -> Iterator[BadHour]:
    """Shorten the hours that a span cuts to the part that was judged."""
    for bad in bad_hours:
        hour = max(bad.hour, span.since or bad.hour)
        yield bad._replace(hour=hour, end=min(bad.end, span.until or bad.end))


def _continues(earlier: Breach, later: Breach) -> bool:
    is_same = earlier.finding.key == later.finding.key and earlier.rows == later.rows
    return is_same and earlier.puts is None and earlier.finding.until == later.finding.since
