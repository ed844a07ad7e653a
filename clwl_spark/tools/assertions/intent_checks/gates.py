"""Evaluate assertions as gates, so that a validation stores and reports them like any other.

An assertion never quarantines a snapshot: the configuration is real, however wrong it is.
"""

import time
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime
from functools import cached_property
from typing import Final, NamedTuple

from pyspark.sql import functions as F

from clwl_spark.errors import did_you_mean
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.findings.gates import read_gate_findings
from clwl_spark.lakehouse.findings.model import PeriodFinding
from clwl_spark.lakehouse.runs.runs import finished_runs
from clwl_spark.lakehouse.store.time_ranges import ALWAYS
from clwl_spark.lakehouse.stored_snapshots.repeats import last_confirmed
from clwl_spark.lakehouse.validate.results import KEPT_ROWS, GateFinding, GateResult, Severity
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.snapshots.catalog import MissingSnapshotError, snapshot_catalog
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import MESSAGES, TABLE_CAPTURES
from clwl_spark.tables import columns as c
from clwl_spark.tables.days import date_sql
from clwl_spark.tables.gates import ASSERTION_SUITE
from clwl_spark.tables.runs import NEWEST_PUT_TIME
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.assertions.intent import Intent
from clwl_spark.tools.assertions.intent_checks.breaches import (
    UNPROVEN,
    Breach,
    breach_of_result,
    not_evaluated,
)
from clwl_spark.tools.assertions.intent_checks.hourly import is_hourly
from clwl_spark.tools.assertions.intent_checks.maintenance import (
    can_be_excused,
    due_at,
    in_whole_hours,
    last_instant,
)
from clwl_spark.tools.assertions.intent_checks.participants import PutCounts
from clwl_spark.tools.assertions.intent_checks.period import PeriodCheck, snapshot_before
from clwl_spark.tools.assertions.intent_checks.proposed import check_assertions
from clwl_spark.tools.assertions.intent_checks.queue_names import QueueNames
from clwl_spark.tools.assertions.model import Assertion, is_about_traffic, statement_text
from clwl_spark.tools.assertions.screen import advice_for

_REMEDY: Final = "Remove the cause, or correct the assertion."


class _Owned(NamedTuple):
    """A breach, the feeds that it concerns (None = all), and whether it is the job's own."""

    breach: Breach
    feeds: Sequence[str | None] = (None,)
    is_own: bool = True


@dataclass
class AssertionGates:
    """The user's assertions as the gates of a validation.

    Attributes:
        puts: the traffic for a snapshot, instead of the lake's.
        is_divided: as in the daily job, those that depend on traffic run only with the outcomes,
            and the others with each new snapshot. Otherwise, each validation runs all of them.
        feed: that of the job.
        accepted: the values of --accept.
        keeps_accepted: a breach that an earlier job has accepted stays so.
    """

    context: Context
    intent: Intent
    puts: Sequence[PutVolume] = ()
    is_divided: bool = False
    feed: str = ""
    accepted: Collection[str] = ()
    keeps_accepted: bool = False

    def of_snapshot(
        self, snapshot_id: str, repeated_at: int | None, *, is_valid: bool
    ) -> list[GateResult]:
        """Check the assertions against a snapshot, with the lake's traffic or the stated puts.

        `repeated_at` is the time of a later capture with the same rows, if that is to be checked.
        """
        started = time.monotonic()
        context = self.context
        start = repeated_at or snapshot_catalog(context.source).whole(snapshot_id).valid_from or 0
        assertions = self._due_for(snapshot_id, start)
        if not is_valid:
            why = "the snapshot has failed other gates, so its paths are not reliable"
            return self._not_evaluated(assertions, why, started)
        found: dict[Assertion, list[_Owned]] = {}
        if assertions:
            paths = Paths(open_network(context.source, snapshot_id), context.routed_rule_set())
            before = snapshot_before(context, start)
            report = check_assertions(assertions, paths, before, context=context, puts=self.puts)
            for result in report.results:
                breach = breach_of_result(result)
                found[result.assertion] = [_Owned(breach)] if breach else []
        return [*self._as_gates(found, started), *self._unknown_hosts(snapshot_id, start)]

    def of_outcomes(self) -> list[GateResult]:
        """Check each hour of the period. What assumes a failure is checked on its last snapshot."""
        started = time.monotonic()
        assertions = [
            each
            for each in self.intent.assertions
            if not self.is_divided or _needs_traffic(each) or self._depends_on_time(each)
        ]
        if not assertions:
            return []
        period = in_whole_hours(self.context.lake.span, self.intent.zone)
        all_puts = self.context.for_all_time().during(period)
        try:
            all_puts.snapshot()
        except MissingSnapshotError as error:
            return self._not_evaluated(assertions, str(error), started)

        check = PeriodCheck(all_puts, self.intent, self._known_part(period), self._is_judged)
        breaches = check.breaches(assertions)
        selections = [each.puts for found in breaches.values() for each in found if each.puts]
        if not selections:
            owned = {assertion: [*map(_Owned, found)] for assertion, found in breaches.items()}
            return self._as_gates(owned, started)

        everyone = own = PutCounts(all_puts.lake, selections)
        if self.context.lake.leaves_out_puts or self.context.lake.span != period:
            own = PutCounts(self.context.lake, selections)
        owned = {
            assertion: [
                self._with_owners(assertion, breach, everyone, own, check.queues)
                for breach in found
            ]
            for assertion, found in breaches.items()
        }
        return self._as_gates(owned, started)

    def of_outcomes_again(self) -> list[GateResult]:
        """Check a period that is not the job's own, and keep what its jobs have accepted."""
        return replace(self, keeps_accepted=True).of_outcomes()

    def _due_for(self, snapshot_id: str, start: int) -> list[Assertion]:
        """Return the assertions that a snapshot's validation checks."""
        source = self.context.source
        assertions = self.intent.assertions
        if not self.is_divided:
            at = last_instant(source, snapshot_id, start)
            return due_at(self.intent, at, Snapshot.of(source, snapshot_id))

        assertions = [each for each in assertions if not _needs_traffic(each)]
        if not any(map(self._depends_on_time, assertions)):
            return assertions
        catalog = snapshot_catalog(source)
        head = catalog.whole(snapshot_id)
        at = from_epoch_micros(start)
        if head == catalog.whole(None):
            at = max(at, self._last_capture)
        # Up to the newest put, the jobs' periods have the times at which a snapshot is in force.
        is_covered = self._newest_put is not None and at <= self._newest_put
        due = [] if is_covered else due_at(self.intent, at, Snapshot.of(source, snapshot_id))
        return [each for each in assertions if each in due or not self._depends_on_time(each)]

    def _depends_on_time(self, assertion: Assertion) -> bool:
        may_be_excused = bool(self.intent.windows) and can_be_excused(assertion.statement.fact)
        return may_be_excused or self.intent.times_of(assertion) != ALWAYS

    @cached_property
    def _newest_put(self) -> datetime | None:
        runs = finished_runs(self.context.lake, NEWEST_PUT_TIME)
        return max(filter(None, (run[NEWEST_PUT_TIME] for run in runs)), default=None)

    @cached_property
    def _last_capture(self) -> datetime:
        """The latest time at which the newest snapshot is known to have been in force."""
        newest = snapshot_catalog(self.context.source).whole(None)
        lake = self.context.lake
        captures = lake.in_memory(TABLE_CAPTURES.name, c.SNAPSHOT_ID, [newest.snapshot_id])
        times = [*filter(None, captures["captured_at"].to_pylist())]
        if captures.num_rows and not any(captures["fingerprint"].to_pylist()):
            return datetime.now(UTC)  # Tables without a time are the current configuration.
        return max([from_epoch_micros(last_confirmed(lake, newest.valid_from or 0)), *times])

    def _known_part(self, period: TimeSpan) -> TimeSpan:
        """Close a period's open ends, so that it meets no assertion of a time without any data."""
        first = from_epoch_micros(snapshot_catalog(self.context.source).refs[0].valid_from)
        if period.until:
            return TimeSpan(period.since or min(first, period.until), period.until)
        since = period.since or first
        return TimeSpan.including(since, max(since, self._last_capture, self._newest_put or since))

    def _is_judged(self, hour: datetime) -> bool:
        """Return whether an hour is on a day of this job. One that corrects an old day has gaps."""
        days = self._own_days
        return not days or hour.astimezone(self.intent.zone).date() in days

    @cached_property
    def _own_days(self) -> set[date]:
        lake = self.context.lake
        if not lake.leaves_out_puts:
            return set()
        day = F.expr(date_sql(c.PUT_TIME, self.intent.zone))
        return set(to_arrow(lake.read(MESSAGES.name).select(day).distinct()).column(0).to_pylist())

    def _with_owners(
        self,
        assertion: Assertion,
        breach: Breach,
        everyone: PutCounts,
        own: PutCounts,
        queues: QueueNames,
    ) -> _Owned:
        """Find whose puts take part in a breach, and which queue overloads a host."""
        if breach.puts is None:
            return _Owned(breach)
        feeds = everyone.feeds_of(breach.puts)
        is_own = bool(own.feeds_of(breach.puts))
        is_limit = assertion.statement.fact.kind == "load"
        if not breach.is_evaluated:
            # No put takes part in a misspelled assertion, so it fails the feed that stated it.
            if not assertion.feed:
                return _Owned(breach)
            feeds.add(assertion.feed)
            is_own |= assertion.feed in (self.feed, *own.feeds)
        elif is_limit:
            names = map(queues.balanced_behind, everyone.busiest_names(breach.puts))
            balanced_queue = next(filter(None, names), None)
            # No weights prove a limit that depends on an open choice.
            if balanced_queue and breach.verdict == Verdict.HARM:
                fix = f"{breach.finding.fix} {advice_for(balanced_queue)}"
                breach = replace(breach, finding=replace(breach.finding, fix=fix))
            if not feeds:  # Some messages are over the limit, whichever name they have used.
                return _Owned(breach)
        return _Owned(breach, sorted(feeds), is_own)

    def _not_evaluated(
        self, assertions: Sequence[Assertion], why: str, started: float
    ) -> list[GateResult]:
        found = {each: [_Owned(not_evaluated(each, why))] for each in assertions}
        return self._as_gates(found, started)

    def _as_gates(
        self, found: Mapping[Assertion, Sequence[_Owned]], started: float
    ) -> list[GateResult]:
        seconds = round((time.monotonic() - started) / max(len(found), 1), 4)
        # A gate's ID is a key of its stored results, but names repeat in other files and dates.
        names = Counter(assertion.name for assertion in self.intent.assertions)
        gates = []
        for assertion, breaches in found.items():
            where = f" ({assertion.file}:{assertion.line})" if names[assertion.name] > 1 else ""
            gate = self._as_gate(assertion, [*map(self._with_acceptance, breaches)])
            gates.append(replace(gate, gate=assertion.name + where, seconds=seconds))
        return gates

    def _with_acceptance(self, owned: _Owned) -> _Owned:
        finding = owned.breach.finding
        if {finding.key, finding.key.removesuffix(UNPROVEN)}.isdisjoint(self.accepted):
            return owned
        accepted = replace(finding, is_accepted=True)
        return owned._replace(breach=replace(owned.breach, finding=accepted))

    def _copy_for(self, feed: str | None, owned: _Owned) -> PeriodFinding:
        """Return a feed's copy of a finding. What another feed has accepted is up to its jobs."""
        finding = replace(owned.breach.finding, feed=feed)
        is_own = feed is None or (owned.is_own and self.feed in ("", feed))
        if is_own and (finding.is_accepted or not self.keeps_accepted):
            return finding
        is_accepted = any(
            (earlier.key, earlier.feed) == (finding.key, feed)
            and earlier.span.overlaps(finding.span)
            for earlier in self._accepted_earlier
        )
        return replace(finding, is_accepted=is_accepted)

    @cached_property
    def _accepted_earlier(self) -> list[PeriodFinding]:
        stored = read_gate_findings(self.context.lake)
        return [each.finding for each in stored if each.finding.is_accepted]

    def _as_gate(self, assertion: Assertion, breaches: Sequence[_Owned]) -> GateResult:
        own = [
            each.breach for each in breaches if each.is_own and each.breach.verdict != Verdict.OK
        ]
        own.sort(key=lambda breach: breach.verdict != Verdict.HARM)
        failing = [x for x in own if not (assertion.is_warning or x.finding.is_accepted)]
        rows = [row for breach in failing or own for row in breach.rows]
        found = GateFinding(
            len(rows),
            tuple(rows[:KEPT_ROWS]),
            findings=tuple(self._copy_for(feed, each) for each in breaches for feed in each.feeds),
        )
        remedy = own[0].finding.fix if own else _REMEDY
        if failing:
            worst = failing[0]
            assessment = Assessment(worst.verdict, worst.finding.text.removesuffix("."))
            is_unproven = all(x.is_evaluated and x.verdict == Verdict.UNKNOWN for x in failing)
            found = replace(found, assessment=assessment, is_unproven=is_unproven)
            remedy = worst.finding.fix
        is_warning = assertion.is_warning or (own and not failing)
        return GateResult(
            gate=assertion.name,
            suite=ASSERTION_SUITE,
            table="",
            severity=Severity.WARN if is_warning else Severity.ERROR,
            found=found,
            engine=ASSERTION_SUITE,
            seconds=0.0,
            title=statement_text(assertion.statement),
            why=assertion.why,
            remedy=remedy,
            quarantine=False,
        )

    def _unknown_hosts(self, snapshot_id: str, start: int) -> list[GateResult]:
        """Warn of a window that would excuse nothing, before its night comes."""
        if not self.intent.windows:
            return []
        ahead = [each for each in self.intent.windows if self.intent.times_of(each).end > start]
        qmgrs = Snapshot.of(self.context.source, snapshot_id).qmgrs() if ahead else ()
        rows = tuple(
            {
                c.QMGR: window.qmgr,
                "detail": f"{window.file}:{window.line}: a maintenance window names an unknown "
                f"queue manager: {did_you_mean(window.qmgr, qmgrs)}",
            }
            for window in ahead
            if window.qmgr not in qmgrs
        )
        gate = GateResult(
            gate="maintenance-of-unknown-host",
            suite=ASSERTION_SUITE,
            table="",
            severity=Severity.WARN,
            found=GateFinding(len(rows), rows),
            engine=ASSERTION_SUITE,
            seconds=0.0,
            title="Each maintenance window names a queue manager",
            why="The window excuses nothing.",
            remedy="Correct its qmgr.",
            quarantine=False,
        )
        return [gate] if rows else []


def _needs_traffic(assertion: Assertion) -> bool:
    return is_hourly(assertion.statement) or is_about_traffic(assertion.statement.fact)
