"""Validate a snapshot or the outcomes, record the results, and publish or quarantine the snapshot.

The report of an earlier snapshot with the same content, gates and release is reused.

Source: CONTRACT, `clwl validate`; the gates are in `conf/gates`.
"""

import hashlib
import json
import time
import uuid
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import pyarrow as pa
from pyarrow import csv
from pydantic import TypeAdapter, ValidationError
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.checks.gates.batch import Batch
from clwl_spark.checks.gates.coverage import Coverage
from clwl_spark.checks.gates.evaluate import (
    IN_MEMORY_ROWS,
    GateInput,
    ranked_causes,
    run_rules,
    snapshot_gate_input,
)
from clwl_spark.checks.gates.expectations import (
    NativeResults,
    TableRows,
    check_expectation_arguments,
    run_expectations,
    selects_no_rows,
    with_parameters,
)
from clwl_spark.checks.gates.gx_project import GxProject
from clwl_spark.checks.gates.gx_suites import GxSuite
from clwl_spark.checks.gates.library import gx
from clwl_spark.checks.gates.new_rows import match_new_rows
from clwl_spark.checks.gates.outcomes import (
    OUTCOME_INDEXES,
    OUTCOME_VIEWS,
    outcome_tables,
    reconcile_lake,
    reconcile_messages,
)
from clwl_spark.checks.gates.progress import miscounted_messages
from clwl_spark.checks.gates.replanned import replan_for_gates
from clwl_spark.checks.gates.results import (
    Arrivals,
    GateResult,
    GateScope,
    GateVerdict,
    ValidationReport,
)
from clwl_spark.checks.gates.suites import (
    PATH_TABLE_COLUMNS,
    VALIDATION_VIEWS,
    Gates,
    load_gates,
    reads_paths,
)
from clwl_spark.checks.gates.traffic import (
    disposition_counts,
    reads_detail,
    reads_summaries,
    table_reader,
)
from clwl_spark.checks.gates.views import (
    TABLE_KEYS,
    SnapshotRows,
    collect_if_small,
    read_gate_tables,
)
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.pipeline.counts.reading import Counts, read_counts
from clwl_spark.pipeline.covered_period import covered_period
from clwl_spark.pipeline.snapshots.listing import (
    automatic_steps,
    checked_snapshots,
    unchecked_among,
)
from clwl_spark.planning.plans import RuleSet
from clwl_spark.snapshots.catalog import SnapshotHead, lake_semantics, snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import frame_from_arrow, is_known_empty
from clwl_spark.spark.materialize import frame_at_hand
from clwl_spark.store.lake import Lake
from clwl_spark.store.sizing import sized_for, sized_for_counts
from clwl_spark.store.time_ranges import ALWAYS, TimeRanges
from clwl_spark.tables import (
    GATE_FAILURES,
    GATE_RESULTS,
    MESSAGES,
    SNAPSHOTS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.gates import DIGEST, REPORT
from clwl_spark.tables.timestamps import DAY
from clwl_spark.version import __version__

_ARRIVED: Final = "outcomes.arrived"
_ON_CHOICES: Final = {"outcomes.eliminated", "outcomes.plan", "outcomes.ends", "outcomes.shares"}
_ENDS: Final = "disposition_counts"
_VIEW_KEYS: Final = (c.QMGR, c.PUT_SEQ, c.OBJECT_NAME, c.DEST_QMGR)
"""The columns that identify a failing row of a view, as far as it has them."""
_REPORTS: Final = TypeAdapter(ValidationReport)


def validation_digest(lake: TableSource, rows: SnapshotRows, gates: Gates) -> str | None:
    """Hash a snapshot's rows, quality gates and versions, as a cache key for its validation.

    It is None if the rows are not in memory, or if the user has added gates. Those can read the
    clock, the snapshot's name or other tables, so they always run.
    """
    if gates.user_gates or not rows.arrow:
        return None
    definitions = [(x.words, x.severity) for x in gates.expectations]
    rules = [(x.words, x.severity) for x in gates.rules]
    setup = (__version__, gx.__version__, lake_semantics(lake), definitions, rules)
    digest = hashlib.sha256(repr(setup).encode())
    for name, table in sorted(rows.arrow.items()):
        # Arrow's own buffers can differ for equal values.
        text = pa.BufferOutputStream()
        csv.write_csv(table.select([x for x in table.column_names if x != c.SNAPSHOT_ID]), text)
        digest.update(f"{name} {table.num_rows}\n".encode())
        digest.update(text.getvalue())
    return digest.hexdigest()


def stored_report(lake: TableSource, digest: str | None) -> ValidationReport | None:
    """Return the validation report cached in `gate_results` under a content hash, if any."""
    if digest is None:
        return None
    for text in lake.in_memory(GATE_RESULTS.name, DIGEST, [digest], names=[REPORT])[0].to_pylist():
        if (report := _parse_report(text or "")) is not None:
            return report
    return None


def serialize_reusable_report(report: ValidationReport) -> str | None:
    """Serialize a validation report for reuse on identical snapshots; None if not reusable."""
    anonymous = replace(report, subject="", status=None, used=None)
    text = _REPORTS.dump_json(anonymous).decode()
    is_named = json.dumps(report.subject, ensure_ascii=False)[1:-1] in text
    return None if report.broken or is_named or _parse_report(text) != anonymous else text


def _parse_report(text: str) -> ValidationReport | None:
    """Parse a cached validation report from JSON; None if it is not valid."""
    try:
        return _REPORTS.validate_json(text)
    except ValidationError:
        return None


class _Subject(NamedTuple):
    """What `gate_results` records about a validated snapshot."""

    snapshot_id: str | None = None
    loaded_at: datetime | None = None
    digest: str | None = None
    report: str | None = None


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
    """

    gates: tuple[Path | GxSuite, ...] = ()
    in_memory_rows: int = IN_MEMORY_ROWS
    project: GxProject = field(default_factory=GxProject)
    least_agreement: float = 0.99
    suite_table: str | None = None
    rule_set: Callable[[], RuleSet] | None = None
    is_daily: bool = False

    def load_gates(self, scope: GateScope, *, has_batch: bool = False) -> Gates:
        """Load a validation's gates, and check the arguments of its expectations."""
        gates = load_gates(
            scope, self.gates, self.suite_table, has_batch=has_batch, is_daily=self.is_daily
        )
        own, parameters = gates.user_gates, self.project.parameters
        ready = [with_parameters(x, parameters) if x in own else x for x in gates.expectations]
        check_expectation_arguments(ready)
        return replace(gates, expectations=tuple(ready))


def validate_unchecked(
    lake: Lake, options: ValidationSettings = ValidationSettings()
) -> ValidationReport:
    """Validate the newest snapshot and all unchecked ones, and publish or quarantine each.

    Returns:
        The newest report that quarantines, or else with a broken gate, or else with a failed
        policy, or else the newest of all. The remaining reports are its `others`.
    """
    newest, checked = snapshot_catalog(lake).whole(None).snapshot_id, checked_snapshots(lake)
    derived = automatic_steps(lake)
    newest, checked = derived.get(newest, newest), checked | derived.keys()
    reports: dict[str, ValidationReport] = {}
    # A quarantine can bring a replaced snapshot back, so the list is computed again each time.
    while waiting := [
        x for x in (*unchecked_among(snapshot_catalog(lake), checked), newest) if x not in reports
    ]:
        reports[waiting[0]] = validate_snapshot(lake, waiting[0], options)
        checked.add(waiting[0])
    catalog = snapshot_catalog(lake)
    heads = [x for x in catalog.ordered if x.snapshot_id in reports]
    done = [
        replace(report, used=catalog.fallback_for(x)) if report.quarantines else report
        for x in heads
        for report in [reports[x.snapshot_id]]
    ]
    worst = max(reversed(done), key=lambda each: (each.quarantines, bool(each.broken), each.failed))
    return replace(worst, others=tuple(x for x in done if x is not worst))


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
    name = snapshot_catalog(lake).whole(snapshot_id).snapshot_id
    # This is read before the rows, so that a concurrent ingest leaves the snapshot unchecked.
    loaded_at = lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, [name])[0][c.LOADED_AT]
    report, digest = _run_or_reuse_gates(lake, name, options)
    text = serialize_reusable_report(report) if digest and not report.reused_from else None
    report = _publish_or_quarantine(lake, snapshot_catalog(lake).whole(name), report)
    return record_report(lake, report, _Subject(name, loaded_at, text and digest, text))


def run_snapshot_gates(
    source: TableSource, snapshot_id: str | None, options: ValidationSettings
) -> ValidationReport:
    """Run the quality gates on a snapshot and return the report, without changing the lake."""
    return _run_or_reuse_gates(source, snapshot_id, options)[0]


def _run_or_reuse_gates(
    source: TableSource, snapshot_id: str | None, options: ValidationSettings
) -> tuple[ValidationReport, str | None]:
    """Run a snapshot's quality gates, or reuse cached results; return the report and cache key."""
    gates = options.load_gates(GateScope.TOPOLOGY)
    name = snapshot_catalog(source).whole(snapshot_id).snapshot_id
    started = time.monotonic()
    rows = read_gate_tables(source, name, options.in_memory_rows)
    is_reusable = isinstance(source, Lake) and not options.project.wants_results
    digest = validation_digest(source, rows, gates) if is_reusable else None
    if (earlier := stored_report(source, digest)) is not None:
        report = build_report(GateScope.TOPOLOGY, name, earlier.results, started, gates.notes)
        report = replace(report, skipped=gates.skipped, reused_from=earlier.validation_id)
        return replace(report, causes=earlier.causes), digest
    inputs = snapshot_gate_input(source, rows, gates)
    report = evaluate_gates((GateScope.TOPOLOGY, name), gates, rows, inputs, options, started)
    return replace(report, causes=ranked_causes(rows, gates.rules, report.results)), digest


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
    is_literal = reads_summaries(gates)
    new = None if is_literal or lake.span else match_new_rows(lake)
    with sized_for(lake, [] if new else [MESSAGES], TimeRanges.during(lake.span)):
        accounts = new.accounts if new else reconcile_lake(lake)
    # Offences, and the order of a period's puts, are read from the messages themselves.
    has_offences = not (accounts.is_clean and is_known_empty(accounts.bindings))
    detail = [MESSAGES] if has_offences or lake.span or reads_detail(gates) else []
    with sized_for_counts(lake, *detail):
        counts = Counts.of_detail(lake) if is_literal else read_counts(lake, DAY)
        replanned, notes = replan_for_gates(counts, new.times if new else ALWAYS, options.rule_set)
        gates = replace(gates, notes=(*gates.notes, *notes))
        frames = outcome_tables(lake, accounts, counts, replanned)
        frames["miscounted_messages"] = miscounted_messages(counts)
        frames[_ENDS], arrivals = disposition_counts(counts, options.rule_set)
        report = _run_outcome_gates(lake, frames, gates, options, started, arrivals)
    if new:
        unmet = {x.gate for x in report.results if x.verdict != GateVerdict.PASSED}
        new.mark_checked(has_wrong_hops=bool(replanned and unmet & _ON_CHOICES))
    return record_report(lake, report)


def run_gates_on_batch(batch: Batch, options: ValidationSettings) -> ValidationReport:
    """Run the quality gates on outcomes or hops, and report those that cannot be evaluated."""
    gates = options.load_gates(GateScope.OUTCOMES, has_batch=True)
    started = time.monotonic()
    batch = batch.as_routed()
    source, left_out = batch.tables(), batch.left_out()
    accounts = reconcile_messages(
        source,
        batch.router.semantics,
        F.lit(True),
        has_horizon=batch.has_history,
        may_lack_copies=batch.may_lack_rows,
    )
    skipped = {x: left_out[x] for x in gates.ids if left_out.get(x)}
    notes = [
        f"Not evaluated: {', '.join(x for x in skipped if skipped[x] == why)}. {why}"
        for why in dict.fromkeys(skipped.values())
    ]
    rules = tuple(x for x in gates.rules if x.words.id not in left_out)
    gates = replace(gates, rules=rules, notes=(*gates.notes, *notes, *batch.notes()))
    frames = outcome_tables(source, accounts) | {"differences": batch.differences()}
    source = batch.with_endings(source)
    if summaries := batch.summaries(source):
        frames |= {x: frame_at_hand(source.spark, y) for x, y in summaries.tables.items()}
        arrivals = summaries.arrivals
    else:
        frames[_ENDS], arrivals = disposition_counts(Counts.of_detail(Lake.of(source)), None)
    if any(map(reads_paths, gates.user_gates)):
        source = batch.with_later_plans(source)
    source = batch.with_own_columns(source)
    report = _run_outcome_gates(source, frames, gates, options, started, arrivals)
    return replace(report, skipped=(*skipped, *report.skipped))


def _run_outcome_gates(
    source: TableSource,
    frames: Mapping[str, DataFrame],
    gates: Gates,
    options: ValidationSettings,
    started: float,
    arrivals: Arrivals,
) -> ValidationReport:
    """Run the quality gates on the summaries of routing outcomes, and on how messages end."""
    rows = SnapshotRows(collect_if_small(frames, options.in_memory_rows), frames)
    inputs = GateInput(source, rows.arrow, frames, OUTCOME_VIEWS, OUTCOME_INDEXES)
    report = evaluate_gates((GateScope.OUTCOMES, "outcomes"), gates, rows, inputs, options, started)
    if not arrivals.messages:
        report = report.without(_ARRIVED, "there are no routed messages to check")
    elif arrivals.unknown == arrivals.messages:
        why = "no path is known to its end. Route with hops, and ingest every queue manager"
        report = report.without(_ARRIVED, why)
    return replace(report, period=covered_period(Lake.of(source), MESSAGES.name), arrivals=arrivals)


def evaluate_gates(
    subject: tuple[GateScope, str],
    gates: Gates,
    rows: SnapshotRows,
    inputs: GateInput,
    options: ValidationSettings,
    started: float,
) -> ValidationReport:
    """Run expectations on `rows` and rules on `inputs`; report those that checked nothing."""
    source, paths = inputs.lake, inputs.user_paths
    snapshot_id = subject[1] if subject[0] == GateScope.TOPOLOGY else ""
    with table_reader(source, options.rule_set) as read:

        def read_any(name: str) -> DataFrame:
            if paths and name in PATH_TABLE_COLUMNS:
                return frame_from_arrow(source.spark, paths.table(name))
            return read(name)

        gates = gates.without_other_data(lambda table: read_any(table).columns)
        tables = tables_for_expectations(read_any, rows, gates)
        inputs = inputs if snapshot_id else replace(inputs, read_table=read)
        if options.project.wants_results:
            tables = {x: replace(y, is_published=True) for x, y in tables.items()}
        native: NativeResults = {}
        results = run_expectations_and_rules(gates, tables, inputs, native)
        report = build_report(*subject, results, started, gates.notes)
        options.project.keep(report.validation_id, gates, native)
        coverage = Coverage(source, read, partial(selects_no_rows, tables), paths, snapshot_id)
        return coverage.applied_to(report, gates)


def run_gates_on_rows(lake: TableSource, rows: SnapshotRows, gates: Gates) -> list[GateResult]:
    """Run the expectations and SQL quality rules on a snapshot's tables, and store nothing."""
    return run_expectations_and_rules(
        gates,
        tables_for_expectations(rows.spark.__getitem__, rows, gates),
        snapshot_gate_input(lake, rows),
        {},
    )


def run_expectations_and_rules(
    gates: Gates, tables: Mapping[str, TableRows], gate_input: GateInput, native: NativeResults
) -> list[GateResult]:
    """Run Great Expectations and SQL quality checks, and return the result of each.

    The SQL engines of `gate_input` are closed afterwards.
    """
    try:
        return [
            *run_expectations(gates.expectations, tables, native),
            *run_rules(gates.rules, gate_input),
        ]
    finally:
        gate_input.close()


def build_report(
    scope: GateScope,
    subject: str,
    results: Sequence[GateResult],
    started: float,
    notes: Sequence[str] = (),
) -> ValidationReport:
    """Build a validation report with a new ID. `started` is a `time.monotonic()` value."""
    seconds = round(time.monotonic() - started, 3)
    return ValidationReport(
        uuid.uuid4().hex,
        scope,
        subject,
        datetime.now(UTC),
        tuple(results),
        seconds=seconds,
        notes=tuple(notes),
    )


def record_report(
    lake: Lake, report: ValidationReport, subject: _Subject | None = None
) -> ValidationReport:
    """Append a validation report to the tables `gate_results` and `gate_failures`; return it."""
    subject = subject or _Subject()
    lake.create([GATE_RESULTS, GATE_FAILURES])
    lake.append(GATE_RESULTS.name, _gate_result_rows(lake, report, subject))
    lake.append(GATE_FAILURES.name, _gate_failure_rows(lake, report, subject.snapshot_id))
    return report


def tables_for_expectations(
    read: Callable[[str], DataFrame], rows: SnapshotRows, gates: Gates
) -> dict[str, TableRows]:
    """Return the tables that the expectations check, in pandas where they fit in memory."""
    parsers = {(x.table, x.words.arguments.get("condition_parser")) for x in gates.expectations}

    def on_spark(name: str) -> DataFrame:
        return rows.spark[name] if name in rows.spark else read(name)

    def in_memory(name: str, table: pa.Table, keys: tuple[str, ...]) -> TableRows:
        return replace(TableRows.in_memory(table, keys), on_spark=partial(on_spark, name))

    def table_rows(name: str) -> TableRows:
        keys = (TABLE_KEYS | VALIDATION_VIEWS).get(name, ())
        # A row condition in the dialect of one engine runs only there.
        if name in rows.arrow and (name, "spark") not in parsers:
            return in_memory(name, rows.arrow[name], keys)
        frame = on_spark(name)
        keys = keys or tuple(x for x in _VIEW_KEYS if x in frame.columns)
        if (name, "pandas") in parsers and (few := collect_if_small({name: frame}, IN_MEMORY_ROWS)):
            return in_memory(name, few[name], keys)
        return TableRows(frame, keys, frame.schema)

    return {name: table_rows(name) for name in dict.fromkeys(x.table for x in gates.expectations)}


def _publish_or_quarantine(
    lake: Lake, head: SnapshotHead, report: ValidationReport
) -> ValidationReport:
    """Mark a snapshot valid or quarantined in the lake, and return its report with that status.

    A gate that could not be evaluated might have quarantined it, so that publishes nothing.
    """
    if report.broken and not report.quarantines:
        return replace(report, status=head.status)
    status = SnapshotStatus.QUARANTINED if report.quarantines else SnapshotStatus.VALID
    _set_status(lake, head, status)
    used = snapshot_catalog(lake).fallback_for(head) if report.quarantines else None
    return replace(report, status=status.value, used=used)


def _set_status(lake: Lake, head: SnapshotHead, status: SnapshotStatus) -> None:
    """Store a snapshot's status, such as quarantined, in the table `snapshots` if it differs."""
    if head.status == status.value:
        return
    lake.create([SNAPSHOTS])  # adds the columns that a table of an earlier release lacks
    rows = lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, [head.snapshot_id])
    updated = [[*(row | {c.STATUS: status.value}).values()] for row in rows]
    lake.merge(SNAPSHOTS.name, lake.arrow_rows(SNAPSHOTS.name, updated))


def _gate_result_rows(lake: Lake, report: ValidationReport, subject: _Subject) -> pa.Table:
    """Convert a validation report to rows of the table `gate_results`, one per quality gate."""
    rows = [
        (
            report.validation_id,
            x.gate,
            report.scope.value,
            subject.snapshot_id,
            x.suite,
            x.severity.value,
            x.verdict.value,
            x.found.checked,
            x.found.failing,
            x.title,
            x.why,
            x.remedy,
            x.found.error,
            x.engine,
            float(x.seconds),
            report.judged_at,
            subject.loaded_at,
            *((None, None) if at else (subject.digest, subject.report)),
        )
        for at, x in enumerate(report.results)
    ]
    return lake.arrow_rows(GATE_RESULTS.name, rows)


def _gate_failure_rows(lake: Lake, report: ValidationReport, snapshot_id: str | None) -> pa.Table:
    """Convert a validation report's sample of failing rows to rows of the table `gate_failures`."""
    rows = [
        (
            report.validation_id,
            x.gate,
            number,
            snapshot_id,
            x.severity.value,
            str(row.get("detail") or ""),
            json.dumps(row, ensure_ascii=False, default=str),
        )
        for x in report.results
        for number, row in enumerate(x.found.rows, 1)
    ]
    return lake.arrow_rows(GATE_FAILURES.name, rows)
