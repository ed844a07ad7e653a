"""Validate a snapshot or the outcomes, record the results, and publish or quarantine the snapshot.

The report of an earlier snapshot with the same content, gates and release is reused.

Source: CONTRACT, `clwl validate`; the gates are in `conf/gates`.
"""

# `expectations` imports Great Expectations, which takes seconds. Most nights do without.
# ruff: noqa: PLC0415

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from functools import cache, partial
from operator import attrgetter
from pathlib import Path
from typing import TYPE_CHECKING, Final, Protocol

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.checks.standbys import NO_STANDBYS, Standbys
from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
from clwl_spark.lakehouse.counts.reading import TOTAL_TIMES, Counts, read_counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.read_ahead import ReadAhead
from clwl_spark.lakehouse.store.sizing import sized_for, sized_for_counts
from clwl_spark.lakehouse.store.time_ranges import ALWAYS, TimeRanges
from clwl_spark.lakehouse.stored_snapshots.listing import (
    automatic_patches,
    checked_snapshots,
    unchecked_among,
    unchecked_repeats,
)
from clwl_spark.lakehouse.stored_snapshots.repeats import Repeat, find_repeat, repeats_by_snapshot
from clwl_spark.lakehouse.stored_snapshots.restoring import restore_displaced, restore_repeats
from clwl_spark.lakehouse.validate.arrow_expectations import passing_results
from clwl_spark.lakehouse.validate.batch import Batch
from clwl_spark.lakehouse.validate.batch_differences import BatchComparison
from clwl_spark.lakehouse.validate.batch_traffic import batch_endings, counted_paths
from clwl_spark.lakehouse.validate.coverage import Coverage
from clwl_spark.lakehouse.validate.evaluate import (
    IN_MEMORY_ROWS,
    GateInput,
    run_rules,
    snapshot_gate_input,
)
from clwl_spark.lakehouse.validate.findings import ranked_causes
from clwl_spark.lakehouse.validate.gx_project import GxProject
from clwl_spark.lakehouse.validate.gx_suites import GxSuite
from clwl_spark.lakehouse.validate.kept_findings import hold_snapshot_failures
from clwl_spark.lakehouse.validate.new_rows import match_new_rows
from clwl_spark.lakehouse.validate.outcomes import (
    MESSAGE_WORDS,
    OUTCOME_INDEXES,
    OUTCOME_VIEWS,
    outcome_tables,
    put_tables,
)
from clwl_spark.lakehouse.validate.progress import miscounted_messages, open_totals
from clwl_spark.lakehouse.validate.reconcile import reconcile_lake, reconcile_messages
from clwl_spark.lakehouse.validate.replanned import replan_for_gates
from clwl_spark.lakehouse.validate.report_store import (
    ValidatedSnapshot,
    record_report,
    record_reports,
    serialize_reusable_report,
    stored_report,
    validation_digest,
)
from clwl_spark.lakehouse.validate.results import (
    Arrivals,
    GateResult,
    GateScope,
    GateVerdict,
    Subject,
    ValidationReport,
)
from clwl_spark.lakehouse.validate.scopes import PATH_TABLE_COLUMNS, VALIDATION_VIEWS
from clwl_spark.lakehouse.validate.suites import Expectation, Gates, load_gates, reads_paths
from clwl_spark.lakehouse.validate.traffic import (
    disposition_counts,
    open_endings,
    reads_detail,
    reads_summaries,
    table_reader,
)
from clwl_spark.lakehouse.validate.views import (
    TABLE_KEYS,
    SnapshotRows,
    collect_if_small,
    fetch_together,
    ordered_messages_table,
    read_gate_tables,
)
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import group_by
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import MemoryTables, TableSource, column_tuples
from clwl_spark.spark.frames import frame_from_arrow, is_known_empty, to_arrow
from clwl_spark.spark.materialize import frame_at_hand
from clwl_spark.tables import MESSAGES, SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import FIRST_PUT, LAST_PUT
from clwl_spark.tables.timestamps import DAY, optional_datetime

if TYPE_CHECKING:
    from clwl_spark.lakehouse.validate.expectations import NativeResults, TableRows

_ARRIVED: Final = "outcomes.arrived"
_GATES_ON_CHOICES: Final = {
    "outcomes.eliminated",
    "outcomes.plan",
    "outcomes.ends",
    "outcomes.shares",
}
_DISPOSITION_COUNTS: Final = "disposition_counts"
_VIEW_KEYS: Final = (c.QMGR, c.PUT_SEQ, c.OBJECT_NAME, c.DEST_QMGR)
"""The columns that identify a failing row of a view, as far as it has them."""


class Assertions(Protocol):
    def of_snapshot(
        self, snapshot_id: str, repeated_at: int | None, *, is_valid: bool
    ) -> list[GateResult]: ...

    def of_outcomes(self) -> list[GateResult]: ...

    def of_outcomes_again(self) -> list[GateResult]: ...


@dataclass(frozen=True, slots=True)
class ValidationSettings:
    """The settings of a validation.

    Attributes:
        gates: the user's own suites, and files and folders of them.
        in_memory_rows: a snapshot is validated in memory if no table has more rows than this.
        project: supplies the suites' parameters, and keeps the results for `publish`.
        least_agreement: the share of a queue manager's compared records, 0 to 1, that must agree
            with the outcomes.
        suite_table: the table that Great Expectations' own suite files check.
        rule_set: returns the rules for planning later hops; None = do not plan them.
        is_daily: the same command validates both the snapshots and the outcomes.
        may_wait: a snapshot that passes can be recorded with the outcomes' results.
        assertions: evaluates those among `gates`; None = they are reported as not evaluated.
        standbys: the instances that no gate warns of for being idle.
    """

    gates: tuple[Path | GxSuite, ...] = ()
    in_memory_rows: int = IN_MEMORY_ROWS
    project: GxProject = field(default_factory=GxProject)
    least_agreement: float = 0.99
    suite_table: str | None = None
    rule_set: Callable[[], RuleSet] | None = None
    is_daily: bool = False
    may_wait: bool = False
    assertions: Assertions | None = None
    standbys: Standbys = NO_STANDBYS

    def load_gates(
        self, scope: GateScope, *, has_batch: bool = False, has_lake: bool = True
    ) -> Gates:
        gates = load_gates(
            scope,
            self.gates,
            self.suite_table,
            has_batch=has_batch,
            has_lake=has_lake,
            is_daily=self.is_daily,
            runs_assertions=self.assertions is not None,
        )
        return self.with_checked_arguments(gates)

    def with_checked_arguments(self, gates: Gates) -> Gates:
        """Fill in the parameters of the user's expectations, and check all arguments."""
        user_gates = gates.user_gates
        if not any(isinstance(gate, Expectation) for gate in user_gates):
            return gates
        from clwl_spark.lakehouse.validate.expectations import (
            check_expectation_arguments,
            with_parameters,
        )

        expectations = tuple(
            with_parameters(gate, self.project.parameters) if gate in user_gates else gate
            for gate in gates.expectations
        )
        check_expectation_arguments(expectations)
        return replace(gates, expectations=expectations)


def validate_unchecked(
    lake: Lake, options: ValidationSettings = ValidationSettings(), snapshot_id: str | None = None
) -> ValidationReport:
    """Validate one snapshot, by default the newest, and all unchecked ones, with one commit.

    Returns:
        The newest report that quarantines, or else with a broken gate, or else with a failed
        policy, or else the newest of all. The remaining reports are its `others`.
    """
    reports: list[ValidationReport] = []
    while True:
        validation = _validate_waiting(lake, options, snapshot_id, reports)
        reports += validation.reports
        if not validation.restore_failing_repeats():
            break

    # The snapshot that stands in for a quarantined one is known only now that all are checked.
    catalog = snapshot_catalog(lake)
    by_subject = group_by(reports, attrgetter("subject"))
    in_order = [
        replace(report, used=catalog.fallback_for(head)) if report.quarantines else report
        for head in catalog.ordered
        for report in by_subject.get(head.snapshot_id, ())
    ]
    worst = max(
        reversed(in_order),
        key=lambda report: (report.quarantines, bool(report.broken), report.failed),
    )
    return replace(worst, others=tuple(report for report in in_order if report is not worst))


def _validate_waiting(
    lake: Lake, options: ValidationSettings, capture: str | None, done: Sequence[ValidationReport]
) -> _SnapshotValidation:
    """Validate and store a capture and all unchecked ones, apart from those that are `done`."""
    catalog = snapshot_catalog(lake)
    # A snapshot that events created is covered by the validation of the one that it starts from.
    origins = automatic_patches(lake)
    if capture is None:
        newest = catalog.whole(None).snapshot_id
        capture = origins.get(newest, newest)
        if series := repeats_by_snapshot(lake).get(capture):
            capture = series[-1].name
    repeat = find_repeat(lake, capture)
    requested = [] if repeat else [capture]
    checked = checked_snapshots(lake) | origins.keys()
    validated = {name for report in done for name in report.captures}
    repeats = unchecked_repeats(lake)
    if repeat and repeat not in repeats:
        repeats = sorted([*repeats, repeat], key=attrgetter("start"))

    waiting = [*unchecked_among(catalog, checked), *requested]
    validation = _SnapshotValidation(lake, waiting, options)
    while waiting:
        name, *waiting = waiting
        if name in validated:
            continue
        validation.validate(name)
        validated.add(name)
        checked.add(name)
        # A quarantine can bring a replaced snapshot back.
        if validation.new_statuses:
            waiting = [*unchecked_among(snapshot_catalog(validation.lake), checked), *requested]
    # A snapshot's repeats are all alike, and so take one validation.
    valid = {head.snapshot_id for head in snapshot_catalog(validation.lake).valid}
    remaining = (each for each in repeats if each.name not in validated)
    for name, series in group_by(remaining, attrgetter("snapshot_id")).items():
        if name in valid:
            validation.validate(name, series)
    validation.store()
    return validation


def validate_snapshot(
    lake: Lake, snapshot_id: str | None = None, options: ValidationSettings = ValidationSettings()
) -> ValidationReport:
    """Validate a snapshot, and quarantine or publish it.

    The default is the newest complete snapshot. If a gate could not be evaluated and none failed,
    the snapshot keeps its status. The results are appended to `gate_results` and `gate_failures`.

    Raises:
        SettingsError: a suite is wrong, with file and line.
        InputError: there is no such snapshot, or it is half written.
        MissingColumnsError: a table lacks columns.
    """
    repeat = find_repeat(lake, snapshot_id) if snapshot_id else None
    name = repeat.snapshot_id if repeat else snapshot_catalog(lake).whole(snapshot_id).snapshot_id
    validation = _SnapshotValidation(lake, [name], options)
    validation.validate(name, [repeat] if repeat else ())
    validation.store()
    validation.restore_failing_repeats()
    if not validation.reports:
        return validate_snapshot(lake, snapshot_id, options)
    return validation.reports[0]


class _SnapshotValidation:
    """Validates snapshots one after another, and then stores all statuses and results at once.

    Attributes:
        lake: shows each snapshot with its new status, because the next is compared with the last
            valid one.
    """

    def __init__(
        self, lake: Lake, snapshot_ids: Sequence[str], options: ValidationSettings
    ) -> None:
        self.lake = ReadAhead.over(lake, snapshot_ids)
        # This is read before the rows, so that a concurrent ingest leaves a snapshot unchecked.
        self.lake.held[SNAPSHOTS.name] = lake.in_memory(SNAPSHOTS.name)
        self.new_statuses: dict[str, str] = {}
        self._stored = lake
        self._options = options
        self._gates = options.load_gates(GateScope.TOPOLOGY)
        self._ordered_messages = cache(partial(ordered_messages_table, lake))
        self._reusable: dict[str, ValidationReport | None] = {}
        self._validations: list[tuple[ValidationReport, ValidatedSnapshot]] = []
        self._failing_repeats: list[Repeat] = []

    @property
    def reports(self) -> list[ValidationReport]:
        return [report for report, _ in self._validations]

    def validate(self, name: str, repeats: Sequence[Repeat] = ()) -> None:
        """Validate a snapshot, or else some of its `repeats`."""
        loaded_at = self.lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, [name])[0][c.LOADED_AT]
        report, digest = self._run_or_reuse_gates(name, is_repeat=bool(repeats))
        if repeats and report.quarantines:
            # A new gate must not quarantine the days before these captures.
            self._failing_repeats += repeats
            return
        serialized = None
        if digest and not report.reused_from:
            serialized = serialize_reusable_report(report)
            self._reusable[digest] = report if serialized else None

        # Assertions depend on the traffic, so they are not part of a reusable report.
        if self._options.assertions:
            start = repeats[-1].valid_from if repeats else None
            checked = self._options.assertions.of_snapshot(
                name, start, is_valid=not report.quarantines
            )
            report = _with_results(report, checked)
        report = replace(report, repeats=tuple(repeat.name for repeat in repeats))
        report = self._publish_or_quarantine(report)
        snapshot = ValidatedSnapshot(name, loaded_at, digest if serialized else None, serialized)
        self._validations.append((report, snapshot))

    def restore_failing_repeats(self) -> bool:
        """Give snapshots to the repeats that need quarantining; return whether there are any."""
        restore_repeats(self._stored, self._failing_repeats, unchecked=True)
        follow_quarantine = bool(self.new_statuses) and restore_displaced(self._stored)
        return follow_quarantine or bool(self._failing_repeats)

    def _run_or_reuse_gates(
        self, name: str, *, is_repeat: bool
    ) -> tuple[ValidationReport, str | None]:
        """Return a new or reused report, and the key under which it can be cached, if any."""
        options = self._options
        gates = self._gates
        subject = Subject(GateScope.TOPOLOGY, name)
        started = time.monotonic()
        rows = read_gate_tables(
            self.lake,
            name,
            options.in_memory_rows,
            options.standbys,
            self._ordered_messages,
            is_repeat=is_repeat,
        )

        # A cached report lacks the results of Great Expectations, which a project wants to store.
        digest = (
            None if options.project.wants_results else validation_digest(self.lake, rows, gates)
        )
        if digest and not self._reusable:  # The lake is searched only once.
            self._reusable[digest] = stored_report(self._stored, digest)
        earlier = self._reusable.get(digest or "")
        if earlier is None:
            report = _evaluate_snapshot(self.lake, subject, gates, rows, options, started)
            return report, digest
        report = ValidationReport.of(subject, earlier.results, started, gates.notes)
        report = replace(
            report, skipped=gates.skipped, reused_from=earlier.validation_id, causes=earlier.causes
        )
        return replace(report, user_suites=gates.user_suites), digest

    def _publish_or_quarantine(self, report: ValidationReport) -> ValidationReport:
        """Give a snapshot its status, and return its report with that.

        A gate that could not be evaluated might have quarantined it, so that publishes nothing.
        """
        head = snapshot_catalog(self.lake).whole(report.subject)
        if report.broken and not report.quarantines:
            return replace(report, status=head.status)
        status = SnapshotStatus.QUARANTINED if report.quarantines else SnapshotStatus.VALID
        if head.status != status.value:
            change = {head.snapshot_id: status.value}
            self.new_statuses |= change
            self.lake.held[SNAPSHOTS.name] = _with_statuses(self.lake.held[SNAPSHOTS.name], change)
        used = snapshot_catalog(self.lake).fallback_for(head) if report.quarantines else None
        return replace(report, status=status.value, used=used)

    def store(self) -> None:
        """Write the statuses before the results, because those mark a snapshot as checked."""
        lake = self._stored
        if self.new_statuses:
            lake.create([SNAPSHOTS])  # Another program may have left out optional columns.
            heads = lake.in_memory(SNAPSHOTS.name, c.SNAPSHOT_ID, list(self.new_statuses))
            lake.merge(SNAPSHOTS.name, _with_statuses(heads, self.new_statuses))
        hold_snapshot_failures(lake, [report for report, _ in self._validations])
        # After a kill, a snapshot without results is checked again. Only a pass can be left to
        # that, and only if it does not depend on the user's severities or on the day's puts.
        has_passed = not any(report.failed or report.broken for report, _ in self._validations)
        is_repeatable = not (self.new_statuses or self._gates.adjusted or self._options.assertions)
        may_wait = self._options.may_wait and has_passed and is_repeatable
        record_reports(lake, self._validations, may_wait=may_wait)


def _with_statuses(heads: pa.Table, statuses: Mapping[str, str]) -> pa.Table:
    stored = column_tuples(heads, c.SNAPSHOT_ID, c.STATUS)
    column = heads.field(c.STATUS)
    values = pa.array([statuses.get(name, status) for name, status in stored], column.type)
    return heads.set_column(heads.column_names.index(c.STATUS), column, values)


def _with_results(report: ValidationReport, results: Sequence[GateResult]) -> ValidationReport:
    seconds = round(report.seconds + sum(result.seconds for result in results), 3)
    return replace(report, results=(*report.results, *results), seconds=seconds)


def run_snapshot_gates(
    source: TableSource, snapshot_id: str | None, gates: Gates, options: ValidationSettings
) -> ValidationReport:
    """Run gates on a snapshot. No report is stored or reused."""
    started = time.monotonic()
    name = snapshot_catalog(source).whole(snapshot_id).snapshot_id
    rows = read_gate_tables(source, name, options.in_memory_rows, options.standbys)
    subject = Subject(GateScope.TOPOLOGY, name)
    return _evaluate_snapshot(source, subject, gates, rows, options, started)


def _evaluate_snapshot(
    source: TableSource,
    subject: Subject,
    gates: Gates,
    rows: SnapshotRows,
    options: ValidationSettings,
    started: float,
) -> ValidationReport:
    inputs = snapshot_gate_input(source, rows, gates)
    report = evaluate_gates(subject, gates, rows, inputs, options, started)
    return replace(report, causes=ranked_causes(rows, gates.rules, report.results))


def validate_outcomes(
    lake: Lake, options: ValidationSettings = ValidationSettings()
) -> ValidationReport:
    """Run the quality gates on a lake's messages and routing outcomes, and store the results.

    Only the lake's period is checked, and only aggregates are collected on the driver.

    Raises:
        SettingsError: a suite is wrong, with file and line.
        MissingLakeError: there is no table `messages`.
    """
    gates = options.load_gates(GateScope.OUTCOMES)
    started = time.monotonic()

    # All puts of a period take turns in the same choices, so routing is checked with all of them.
    judged = lake
    lake = replace(judged, left_out=None)

    # Match messages with outcomes. If possible, skip the days that an earlier validation cleared.
    needs_all_messages = reads_summaries(gates)
    new_rows = None if needs_all_messages or lake.span else match_new_rows(lake)
    with sized_for(lake, [] if new_rows else [MESSAGES], TimeRanges.during(lake.span)):
        accounts = new_rows.accounts if new_rows else reconcile_lake(lake)

    # Offences, and the order of a period's puts, are read from the messages themselves.
    has_offences = not (accounts.is_clean and is_known_empty(accounts.bindings))
    large_tables = [MESSAGES] if has_offences or lake.span or reads_detail(gates) else []
    with sized_for_counts(lake, *large_tables):
        counts = Counts.of_detail(lake) if needs_all_messages else read_counts(lake, DAY)
        times = new_rows.times if new_rows else ALWAYS
        replanned, notes = replan_for_gates(counts, times, options.rule_set)
        gates = replace(gates, notes=(*gates.notes, *notes))

        frames = outcome_tables(lake, accounts, counts, replanned)
        if judged.leaves_out_puts:
            frames |= put_tables(judged)
        with open_totals(lake) as totals, open_endings(judged) as endings:
            frames = fetch_together({**frames, "totals": totals, "endings": endings})
            scanned = None if new_rows else accounts.outcomes
            frames["miscounted_messages"] = miscounted_messages(lake, frames.pop("totals"), scanned)
            frames[_DISPOSITION_COUNTS], arrivals = disposition_counts(frames.pop("endings"))
        report = _run_outcome_gates(judged, frames, gates, options, started, arrivals)

    if new_rows:
        not_passed = {gate.gate for gate in report.results if gate.verdict != GateVerdict.PASSED}
        new_rows.mark_checked(has_wrong_hops=bool(replanned and not_passed & _GATES_ON_CHOICES))
    if options.assertions:
        report = _with_results(report, options.assertions.of_outcomes())
    return record_report(lake, report)


def run_gates_on_batch(batch: Batch, options: ValidationSettings) -> ValidationReport:
    """Run the quality gates on outcomes or hops, and report those that cannot be evaluated."""
    gates = options.load_gates(GateScope.OUTCOMES, has_batch=True)
    started = time.monotonic()
    batch = batch.as_routed()
    source = batch.tables()
    left_out = batch.left_out()
    accounts = reconcile_messages(
        source,
        batch.router.semantics,
        is_kept=F.lit(True),
        has_horizon=batch.has_history,
        may_lack_copies=batch.may_lack_rows,
    )

    # A gate that is left out without a reason does not apply to this batch, and is not reported.
    skipped = {gate_id: left_out[gate_id] for gate_id in gates.ids if left_out.get(gate_id)}
    rules = tuple(rule for rule in gates.rules if rule.id not in left_out)
    comparison = BatchComparison(batch)
    by_reason = group_by(skipped, skipped.__getitem__)
    notes = [f"Not evaluated: {', '.join(ids)}. {reason}" for reason, ids in by_reason.items()]
    if not batch.facts.rows:
        notes.append("There are no outcomes to check.")
    gates = replace(gates, rules=rules, notes=(*gates.notes, *notes, *comparison.notes()))

    frames = outcome_tables(source, accounts)
    frames["differences"] = comparison.differences()
    source = batch.with_endings(source)
    summaries = batch.summaries(source)
    if summaries:
        for name, table in summaries.tables.items():
            frames[name] = frame_at_hand(source.spark, table)
        arrivals = summaries.arrivals
    else:
        endings = batch_endings(Counts.of_detail(Lake.of(source)), has_hops=batch.has_hops)
        frames[_DISPOSITION_COUNTS], arrivals = disposition_counts(endings)

    counted = {}
    if any(reads_paths(gate) for gate in gates.user_gates):
        source = batch.with_later_plans(source)
        counted = counted_paths(source, has_hops=batch.has_hops)
    source = MemoryTables.over(batch.with_own_columns(source), counted)
    report = _run_outcome_gates(source, fetch_together(frames), gates, options, started, arrivals)
    return replace(report, skipped=(*skipped, *report.skipped))


def _run_outcome_gates(
    source: TableSource,
    frames: Mapping[str, DataFrame],
    gates: Gates,
    options: ValidationSettings,
    started: float,
    arrivals: Arrivals,
) -> ValidationReport:
    arrow = collect_if_small(frames, options.in_memory_rows)
    # The put times are only for the report, so the gates do not see them.
    words = frames[MESSAGE_WORDS]
    frames = {**frames, MESSAGE_WORDS: words.drop(*TOTAL_TIMES)}
    if arrow:
        times = arrow[MESSAGE_WORDS]
        arrow[MESSAGE_WORDS] = times.drop_columns(TOTAL_TIMES)
    else:
        times = to_arrow(
            words.agg(F.min(FIRST_PUT).alias(FIRST_PUT), F.max(LAST_PUT).alias(LAST_PUT))
        )
    first_put = optional_datetime(pc.min(times[FIRST_PUT]).as_py())
    last_put = optional_datetime(pc.max(times[LAST_PUT]).as_py())
    period = CoveredPeriod(Lake.of(source).span, first_put, last_put)

    rows = SnapshotRows(arrow, frames)
    inputs = GateInput(source, rows.arrow, frames, OUTCOME_VIEWS, OUTCOME_INDEXES)
    subject = Subject(GateScope.OUTCOMES, "outcomes")
    report = evaluate_gates(subject, gates, rows, inputs, options, started)

    if not arrivals.messages:
        report = report.without(_ARRIVED, "there are no routed messages to check")
    elif arrivals.unknown == arrivals.messages:
        why = "no path is known to its end. Route with hops, and ingest every queue manager"
        report = report.without(_ARRIVED, why)
    return replace(report, period=period, arrivals=arrivals)


def evaluate_gates(
    subject: Subject,
    gates: Gates,
    rows: SnapshotRows,
    inputs: GateInput,
    options: ValidationSettings,
    started: float,
) -> ValidationReport:
    """Run expectations on `rows` and rules on `inputs`; report those that checked nothing."""
    source = inputs.lake
    paths = inputs.user_paths
    snapshot_id = subject.name if subject.scope == GateScope.TOPOLOGY else ""
    with table_reader(source) as read_from_lake:

        def read_table(name: str) -> DataFrame:
            if paths and name in PATH_TABLE_COLUMNS:
                return frame_from_arrow(source.spark, paths.table(name))
            return read_from_lake(name)

        gates = gates.without_other_data(lambda name: read_table(name).columns)
        passed = {}
        if not (snapshot_id or options.project.wants_results):
            passed = passing_results(gates, rows.arrow)
        others = tuple(gate for gate in gates.expectations if gate.id not in passed)
        remaining = replace(gates, expectations=others)
        tables = tables_for_expectations(read_table, rows, remaining)
        if options.project.wants_results:
            tables = {name: replace(table, is_published=True) for name, table in tables.items()}
        if not snapshot_id:  # The rules on a snapshot must see only that snapshot's rows.
            inputs = replace(inputs, read_table=read_from_lake)

        gx_results: NativeResults = {}
        evaluated = run_expectations_and_rules(remaining, tables, inputs, gx_results)
        by_gate = passed | {result.gate: result for result in evaluated}
        results = [by_gate[gate.id] for gate in gates.expectations]
        results += [by_gate[rule.id] for rule in gates.rules]
        report = ValidationReport.of(subject, results, started, gates.notes)
        report = replace(
            report,
            user_suites=gates.user_suites,
            binding_suites=gates.binding_suites,
            user_gates_digest=gates.user_gates_digest,
        )
        options.project.keep(report.validation_id, gates, gx_results)

        def has_no_rows(gate: Expectation) -> bool:
            from clwl_spark.lakehouse.validate.expectations import selects_no_rows

            return selects_no_rows(tables, gate)

        coverage = Coverage(source, read_from_lake, has_no_rows, paths, snapshot_id)
        return coverage.applied_to(report, gates)


def run_expectations_and_rules(
    gates: Gates, tables: Mapping[str, TableRows], gate_input: GateInput, native: NativeResults
) -> list[GateResult]:
    """Run Great Expectations and SQL quality checks, and return the result of each.

    Great Expectations' own results are added to `native`. The SQL engines are closed afterwards.
    """
    with closing(gate_input):
        results = []
        if gates.expectations:
            from clwl_spark.lakehouse.validate.expectations import run_expectations

            results = run_expectations(gates.expectations, tables, native)
        return results + run_rules(gates.rules, gate_input)


def tables_for_expectations(
    read: Callable[[str], DataFrame], rows: SnapshotRows, gates: Gates
) -> dict[str, TableRows]:
    """Return the tables that the expectations check, in pandas where they fit in memory."""
    by_table = group_by(gates.expectations, attrgetter("table"))
    return {name: _table_for_expectations(name, own, read, rows) for name, own in by_table.items()}


def _table_for_expectations(
    name: str, gates: Sequence[Expectation], read: Callable[[str], DataFrame], rows: SnapshotRows
) -> TableRows:
    from clwl_spark.lakehouse.validate.expectations import TableRows

    def read_frame() -> DataFrame:
        return rows.spark[name] if name in rows.spark else read(name)

    # A row condition in the dialect of pandas or Spark runs only there.
    parsers = {gate.words.arguments.get("condition_parser") for gate in gates}
    keys = (TABLE_KEYS | VALIDATION_VIEWS).get(name, ())
    if name in rows.arrow and "spark" not in parsers:
        return TableRows.in_memory(rows.arrow[name], keys, read_frame)

    frame = read_frame()
    keys = keys or tuple(column for column in _VIEW_KEYS if column in frame.columns)
    if "pandas" in parsers and (collected := collect_if_small({name: frame}, IN_MEMORY_ROWS)):
        return TableRows.in_memory(collected[name], keys, read_frame)
    return TableRows(frame, keys, frame.schema)
